#include "tools/bench/common/live.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "tools/cli/output.h"
#include "tools/bench/common/gnuplot.h"

#define POINTS 150u /* half a minute */

struct live {
    FILE *script;
    bool in_characters;
    double rates[POINTS]; /* the latest ones, in order */
    unsigned count;
    char title[160];
};

static bool has_window(void)
{
    const char *display = getenv("DISPLAY");
    const char *wayland = getenv("WAYLAND_DISPLAY");

    return (display != NULL && display[0] != '\0') || (wayland != NULL && wayland[0] != '\0');
}

static bool has_terminal(void)
{
    const char *kind = getenv("TERM");

    return isatty(STDERR_FILENO) && kind != NULL && strcmp(kind, "dumb") != 0;
}

struct live *live_begin(const struct cli *cli)
{
    struct live *live;
    struct winsize size = {.ws_col = 80, .ws_row = 24};

    if (!has_window() && !has_terminal()) {
        cli_note(cli, "ignoring --live: there is no window and no terminal to draw in");
        return NULL;
    }
    if (!gnuplot_is_there()) {
        cli_note(cli, "ignoring --live: no gnuplot found (apt-get install gnuplot-nox)");
        return NULL;
    }
    live = calloc(1, sizeof(*live));
    if (live == NULL)
        return NULL;
    live->script = popen("exec gnuplot 1>&2", "we");
    if (live->script == NULL) {
        free(live);
        return NULL;
    }
    live->in_characters = !has_window();
    ioctl(STDERR_FILENO, TIOCGWINSZ, &size);
    /* A gnuplot without windows draws in characters even so. */
    fprintf(live->script,
            "characters = %d\nif (!characters && strstrt(GPVAL_TERMINALS, ' qt ')) { set terminal qt noraise } else { "
            "if (!characters && strstrt(GPVAL_TERMINALS, ' x11 ')) { set terminal x11 noraise } else { "
            "characters = 1; set terminal dumb size %u,%u } }\n"
            "set print '-'\nset yrange [0:*]\nset format y '%%.0s%%c'\nset xlabel 'seconds'\nset ylabel 'entries per "
            "second'\nunset key\n",
            live->in_characters, size.ws_col, size.ws_row - 2u);
    fflush(live->script);
    return live;
}

void live_add(struct live *live, const char *scenario, const char *side, double per_second)
{
    char title[160];
    char text[NUMBER_TEXT_MAX];

    if (live == NULL)
        return;
    snprintf(title, sizeof(title), "%s: %s", scenario, side);
    if (strcmp(title, live->title) != 0) {
        snprintf(live->title, sizeof(live->title), "%s", title);
        live->count = 0;
    }
    if (live->count == POINTS)
        memmove(live->rates, live->rates + 1, --live->count * sizeof(live->rates[0]));
    live->rates[live->count++] = per_second;
    fprintf(live->script, "set title '%s, %s/s' noenhanced\n$rates << EOD\n", live->title,
            number_text(per_second, text));
    for (unsigned i = 0; i < live->count; i++)
        fprintf(live->script, "%.1f %.1f\n", -(double)(live->count - 1 - i) * LIVE_SAMPLE_NS / 1e9, live->rates[i]);
    /* From the corner, over what was there before. */
    fprintf(live->script, "EOD\nif (characters) print \"\\033[H\"\nset xrange [%.1f:0]\nplot $rates with lines\n",
            -(double)(live->count > 1 ? live->count - 1 : 1) * LIVE_SAMPLE_NS / 1e9);
    fflush(live->script);
}

void live_end(struct live *live)
{
    if (live == NULL)
        return;
    pclose(live->script);
    fputs("\n", stderr);
    free(live);
}
