/* gnuplot.h - pictures: a script for gnuplot, which draws it into a file. */
#ifndef WALRUS_BENCH_GNUPLOT_H
#define WALRUS_BENCH_GNUPLOT_H

#include <stdbool.h>
#include <stdio.h>

#include "tools/cli/cli.h"

bool gnuplot_is_there(void);

/* For an option that asks for a picture: exits if gnuplot is missing, before anything is measured. */
void gnuplot_require(struct argp_state *state);

/*
 * Begins a picture of so many pixels in `path`, as PNG where it ends in .png, else as SVG. What is written to the
 * stream is the rest of the script; gnuplot_end() waits for gnuplot, and returns an exit code, having printed the
 * reason. NULL: it could not be begun, and the reason has been printed. Write no text of the user's into the script.
 */
FILE *gnuplot_begin(const struct cli *cli, const char *path, unsigned width, unsigned height);
int gnuplot_end(const struct cli *cli, const char *path, FILE *script);

#endif
