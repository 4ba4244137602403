#include "tools/bench/common/gnuplot.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

bool gnuplot_is_there(void)
{
    return system("command -v gnuplot >/dev/null 2>&1") == 0;
}

bool gnuplot_takes_path(const char *path)
{
    return strpbrk(path, "'\\\n") == NULL;
}

void gnuplot_require(struct argp_state *state, const char *path)
{
    if (!gnuplot_takes_path(path))
        argp_error(state, "no quotes and backslashes, please, in the path of a picture: '%s'", path);
    if (!gnuplot_is_there())
        argp_failure(state, CLI_UNAVAILABLE, 0, "no gnuplot, which draws the pictures (apt-get install gnuplot-nox)");
}

FILE *gnuplot_begin(const struct cli *cli, const char *path, unsigned width, unsigned height)
{
    const char *ending = strrchr(path, '.');
    /* Its words only where it fails: an axis of one point is worth a warning to it. */
    FILE *script = popen("words=$(gnuplot 2>&1) || { code=$?; printf '%s\\n' \"$words\" >&2; exit $code; }", "we");

    if (script == NULL) {
        cli_error(cli, 0, "gnuplot: %s", strerror(errno));
        return NULL;
    }
    /* On a dark page black lines need a ground of their own. */
    fprintf(script, "set terminal %s size %u,%u background 'white'\nset output '%s'\n",
            ending != NULL && strcmp(ending, ".png") == 0 ? "pngcairo" : "svg", width, height, path);
    return script;
}

int gnuplot_end(const struct cli *cli, const char *path, FILE *script)
{
    if (pclose(script) == 0)
        return CLI_OK;
    return cli_error(cli, CLI_UNAVAILABLE, "gnuplot did not draw %s", path);
}
