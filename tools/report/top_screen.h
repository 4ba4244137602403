/* top_screen.h - draws the lines of `walrus top` with curses. A line is clipped to the screen. */
#ifndef WALRUS_TOOLS_TOP_SCREEN_H
#define WALRUS_TOOLS_TOP_SCREEN_H

#include "tools/report/top_rows.h"

/* The color pairs, which the caller defines. */
enum { TOP_COLOR_BROKEN = 1, TOP_COLOR_ATTENTION };

/* Draws text from the left edge of row `y`, with control characters escaped. */
void top_line(int y, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Goes on in the next rows instead of clipping the text. Returns the row after it. */
int top_wrapped_line(int y, const char *text);

/* Draws the first line. Where it is too long, the log's name loses its beginning, so that `state` stays whole. */
void top_draw_title(const char *log, const char *state);

/* On a narrow screen these leave out columns to make room for topic names, but never the column `sorted`. */
void top_draw_heading(int y, enum top_column sorted);
void top_draw_row(int y, const struct top_row *row, enum top_column sorted, bool is_chosen);

#endif
