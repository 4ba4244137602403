#include "tools/bench/common/gnuplot.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

bool gnuplot_is_there(void)
{
    return system("command -v gnuplot >/dev/null 2>&1") == 0;
}

void gnuplot_require(struct argp_state *state)
{
    if (!gnuplot_is_there())
        argp_failure(state, CLI_UNAVAILABLE, 0,
                     "cannot draw a picture: no gnuplot found (apt-get install gnuplot-nox)");
}

FILE *gnuplot_begin(const struct cli *cli, const char *path, unsigned width, unsigned height)
{
    const char *ending = strrchr(path, '.');
    bool png = ending != NULL && strcmp(ending, ".png") == 0;
    FILE *picture = fopen(path, "we");
    FILE *script = NULL;

    /*
     * The path stays out of the script, where quotes would end it and a leading | would run it. gnuplot's messages are
     * shown only if it fails, because it warns about harmless things such as an axis with one point.
     */
    if (picture != NULL && fclose(picture) == 0 && setenv("WALRUS_PICTURE", path, 1) == 0)
        script =
            popen("words=$(gnuplot 2>&1 >\"$WALRUS_PICTURE\") || { printf '%s\\n' \"$words\" >&2; exit 1; }", "we");
    if (script == NULL) {
        cli_error(cli, 0, "gnuplot did not draw %s: %s", path, strerror(errno));
        return NULL;
    }
    /* On a dark page black lines need a ground of their own. */
    fprintf(script, "set terminal %s size %u,%u font 'sans,%d' background 'white'\n", png ? "pngcairo" : "svg", width,
            height, png ? 10 : 14);
    fputs("do for [i=1:7] { set linetype i lw 2 pt 7 lc rgb word('#1b6ca8 #d55e00 #009e73 #cc79a7 #e69f00 #56b4e9 #000000', i) }\n",
          script);
    return script;
}

int gnuplot_end(const struct cli *cli, const char *path, FILE *script)
{
    if (pclose(script) == 0)
        return CLI_OK;
    return cli_error(cli, CLI_UNAVAILABLE, "gnuplot did not draw %s", path);
}
