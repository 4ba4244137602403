#include "tools/report/top_screen.h"

#include <curses.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <wchar.h>

#include "service/base/escape.h"

#define LINE_BYTES 2048
#define NAME_COLUMNS_MIN 17
#define WIDE_COLUMNS 120
#define CONDITION_COLUMNS 12

/* Draws at most `columns` cells of `text`. A character that the locale cannot show becomes '?'. */
static void draw_clipped(int y, int x, int columns, const char *text)
{
    char shown[LINE_BYTES];
    const char *at = escape_string(text, shown, sizeof shown);
    size_t left = strlen(at);
    move(y, x);
    while (left > 0) {
        size_t length = utf8_character_length(at, left);
        mbstate_t state = {0};
        wchar_t character;
        int width = mbrtowc(&character, at, length, &state) == length ? wcwidth(character) : -1;
        columns -= width < 0 ? 1 : width;
        if (columns < 0) {
            return;
        }
        addnstr(width < 0 ? "?" : at, width < 0 ? 1 : (int)length);
        at += length;
        left -= length;
    }
}

void top_line(int y, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    draw_clipped(y, 0, COLS, line);
}

int top_wrapped_line(int y, const char *text)
{
    char shown[4 * PATH_MAX];
    mvaddstr(y, 0, escape_string(text, shown, sizeof shown));
    return getcury(stdscr) + (getcurx(stdscr) > 0 || getcury(stdscr) == y);
}

void top_draw_title(const char *log, const char *state)
{
    static const char title[] = "walrus top  ";
    static const char dots[] = "...";
    int room = COLS - (int)strlen(title) - (int)strlen("  ") - (int)strlen(state);
    int length = (int)strlen(log); /* a character never has more columns than bytes */
    if (length <= room) {
        top_line(0, "%s%s  %s", title, log, state);
        return;
    }
    if (room <= (int)strlen(dots)) {
        top_line(0, "%s", state);
        return;
    }
    const char *end = log + length - (room - (int)strlen(dots));
    while (((unsigned char)*end & 0xc0U) == 0x80U) {
        end++; /* to the start of a UTF-8 character */
    }
    top_line(0, "%s%s%s  %s", title, dots, end, state);
}

/* The width of each column, with the space after it. 0: left out. The slot of TOP_NAME is for the group. */
static void lay_out(enum top_column sorted, int widths[TOP_COLUMNS])
{
    static const enum top_column dropped_first[] = {TOP_WAITING, TOP_UNSYNCED, TOP_BYTES, TOP_DISK,     TOP_AGE,
                                                    TOP_NAME,    TOP_OUT,      TOP_IN,    TOP_CONDITION};
    int used = 0;
    for (int i = 0; i < TOP_COLUMNS; i++) {
        widths[i] = (COLS >= WIDE_COLUMNS && i != TOP_AGE) || i == TOP_UNSYNCED || i == TOP_WAITING ? 10 : 7;
        if (i == TOP_NAME) {
            widths[i] = COLS >= WIDE_COLUMNS ? 15 : 11;
        } else if (i == TOP_CONDITION) {
            widths[i] = CONDITION_COLUMNS;
        }
        used += widths[i];
    }
    for (size_t i = 0; i < sizeof dropped_first / sizeof dropped_first[0] && COLS - used < NAME_COLUMNS_MIN; i++) {
        enum top_column column = dropped_first[i];
        if (column != sorted || column == TOP_NAME) {
            used -= widths[column];
            widths[column] = 0;
        }
    }
}

/* cells[TOP_NAME] is the group. */
static void draw_cells(int y, const char *const cells[TOP_COLUMNS], const char *name, enum top_column sorted)
{
    int widths[TOP_COLUMNS];
    int x = 0;
    lay_out(sorted, widths);
    for (int i = TOP_IN; i < TOP_COLUMNS; i++) {
        int start = x + widths[i] - 1 - (int)strlen(cells[i]);
        x += widths[i];
        if (widths[i] > 0 && x <= COLS) {
            mvaddstr(y, start > 0 ? start : 0, cells[i]);
        }
    }
    if (widths[TOP_NAME] > 0) {
        draw_clipped(y, x, widths[TOP_NAME] - 1, cells[TOP_NAME]);
    }
    x += widths[TOP_NAME];
    draw_clipped(y, x, COLS - x, name);
}

void top_draw_heading(int y, enum top_column sorted)
{
    static const char *const marked[TOP_COLUMNS] = {
        [TOP_NAME] = "*TOPIC",          [TOP_IN] = "*IN/s", [TOP_BYTES] = "*B/s",
        [TOP_OUT] = "*OUT/s",           [TOP_LAG] = "*LAG", [TOP_UNSYNCED] = "*UNSYNCED",
        [TOP_DISK] = "*DISK",           [TOP_AGE] = "*AGE", [TOP_WAITING] = "*WAITING",
        [TOP_CONDITION] = "*CONDITION",
    };
    const char *cells[TOP_COLUMNS];
    for (unsigned i = 0; i < TOP_COLUMNS; i++) {
        cells[i] = i == sorted ? marked[i] : marked[i] + 1;
    }
    const char *name = cells[TOP_NAME];
    cells[TOP_NAME] = "GROUP";
    attron(A_REVERSE);
    mvhline(y, 0, ' ', COLS);
    draw_cells(y, cells, name, sorted);
    attroff(A_REVERSE);
}

static attr_t style_of(const struct top_row *row)
{
    const enum topic_trouble trouble = topic_troubles_worst(&row->topic->report.troubles);
    if (trouble <= TROUBLE_REFUSING || (row->group != NULL && row->group->cursor.damaged)) {
        return A_BOLD | COLOR_PAIR(TOP_COLOR_BROKEN);
    }
    bool needs_attention = (row->group == NULL && trouble != TROUBLE_COUNT) ||
                           (row->queue != NULL && queue_needs_attention(row->queue->condition));
    return needs_attention ? A_BOLD | COLOR_PAIR(TOP_COLOR_ATTENTION) : A_NORMAL;
}

void top_draw_row(int y, const struct top_row *row, enum top_column sorted, bool is_chosen)
{
    const struct walrus_topic_info *info = &row->topic->report.info;
    char texts[TOP_COLUMNS][NUMBER_TEXT_MAX];
    char name[LINE_BYTES];
    const char *cells[TOP_COLUMNS] = {"", "", "", "", "", "", "", "", "", ""};
    cells[TOP_NAME] = row->queue != NULL ? row->queue->name : "-";
    cells[TOP_CONDITION] = row->queue != NULL ? queue_condition_name(row->queue->condition) : "no group";
    cells[TOP_OUT] = number_text(row->rates.consumed, texts[TOP_OUT]);
    cells[TOP_LAG] = row->queue != NULL ? number_text((double)row->lag, texts[TOP_LAG]) : "-";
    cells[TOP_AGE] = row->lag_ns > 0 ? duration_text(row->lag_ns, texts[TOP_AGE]) : "-";
    if (row->group != NULL) {
        int widths[TOP_COLUMNS];
        lay_out(sorted, widths);
        (void)snprintf(name, sizeof name, " - %s%s", widths[TOP_NAME] > 0 ? row->topic->name : row->group->name,
                       row->group->cursor.damaged ? " (damaged cursor)" : "");
    } else {
        cells[TOP_IN] = number_text(row->rates.entries, texts[TOP_IN]);
        cells[TOP_BYTES] = bytes_text(row->rates.bytes, texts[TOP_BYTES]);
        cells[TOP_UNSYNCED] = number_text((double)row->unsynced, texts[TOP_UNSYNCED]);
        cells[TOP_DISK] = bytes_text((double)info->block_bytes, texts[TOP_DISK]);
        cells[TOP_WAITING] = bytes_text((double)row->topic->report.space.waiting_bytes, texts[TOP_WAITING]);
        (void)snprintf(name, sizeof name, "%s", row->topic->name);
        for (enum topic_trouble trouble = 0; trouble < TROUBLE_COUNT; trouble++) {
            size_t used = strlen(name);
            if (row->topic->report.troubles.has[trouble]) {
                (void)snprintf(name + used, sizeof name - used, " (%s)", topic_trouble_name(trouble));
            }
        }
    }
    if (row->delayed > 0) {
        size_t used = strlen(name);
        (void)snprintf(name + used, sizeof name - used, " (%llu delayed)", (unsigned long long)row->delayed);
    }
    if (row->waiting_for_key > 0) {
        size_t used = strlen(name);
        (void)snprintf(name + used, sizeof name - used, " (%llu behind a key)",
                       (unsigned long long)row->waiting_for_key);
    }
    attrset(style_of(row) | (is_chosen ? A_UNDERLINE : A_NORMAL));
    mvhline(y, 0, ' ', COLS);
    draw_cells(y, cells, name, sorted);
    mvaddstr(y, 0, is_chosen ? ">" : "");
    attrset(A_NORMAL);
}
