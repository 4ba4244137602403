#include "tools/cli/progress.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/output.h"

#define PATIENCE_NS 1000000000u /* what is done by then needs no line */
#define REDRAW_NS 200000000u

void progress_begin(struct progress *progress, const char *what, bool bytes, uint64_t total)
{
    const char *terminal = getenv("TERM");

    *progress = (struct progress){.what = what, .bytes = bytes, .total = total, .begun_ns = monotonic_ns()};
    progress->visible = isatty(STDERR_FILENO) && terminal != NULL && strcmp(terminal, "dumb") != 0;
}

static const char *amount_text(const struct progress *progress, double amount, char text[NUMBER_TEXT_MAX])
{
    return progress->bytes ? bytes_text(amount, text) : number_text(amount, text);
}

static void draw(struct progress *progress, uint64_t done, uint64_t elapsed_ns)
{
    double rate = (double)done / ((double)elapsed_ns / 1e9);
    char texts[4][NUMBER_TEXT_MAX];
    char line[160];
    int length = snprintf(line, sizeof(line), "%s: %s", progress->what, amount_text(progress, (double)done, texts[0]));

    if (progress->total > 0)
        length += snprintf(line + length, sizeof(line) - (size_t)length, " of %s, %.0f%%",
                           amount_text(progress, (double)progress->total, texts[1]),
                           100.0 * (double)done / (double)progress->total);
    if (progress->bytes)
        length += snprintf(line + length, sizeof(line) - (size_t)length, ", %sB/s", bytes_text(rate, texts[2]));
    if (progress->total > done && rate > 0)
        snprintf(line + length, sizeof(line) - (size_t)length, ", %s left",
                 duration_text((uint64_t)((double)(progress->total - done) / rate * 1e9), texts[3]));
    dprintf(STDERR_FILENO, "\r%s\033[K", line);
    progress->drawn = true;
}

void progress_update(struct progress *progress, uint64_t done)
{
    uint64_t now_ns;

    if (!progress->visible)
        return;
    now_ns = monotonic_ns();
    if (now_ns - progress->begun_ns < PATIENCE_NS || now_ns - progress->drawn_ns < REDRAW_NS)
        return;
    progress->drawn_ns = now_ns;
    /* A file may have grown since its size was asked for. */
    if (progress->total > 0 && done > progress->total)
        progress->total = done;
    draw(progress, done, now_ns - progress->begun_ns);
}

void progress_hide(struct progress *progress)
{
    if (progress->drawn)
        dprintf(STDERR_FILENO, "\r\033[K");
    progress->drawn = false;
}

void progress_end(struct progress *progress)
{
    progress_hide(progress);
    progress->visible = false;
}
