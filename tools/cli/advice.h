/* advice.h - completes the commands that a message advises, so that they work when they are pasted. */
#ifndef WALRUS_TOOLS_ADVICE_H
#define WALRUS_TOOLS_ADVICE_H

#include "tools/cli/cli.h"

/*
 * Prints `prefix` and `text` as a line on stderr. If the command line has named the log, each `walrus ...` in the text
 * that needs a log gets the options that name it. Without them it would use the default log.
 */
void advice_print(const struct cli *cli, const char *prefix, const char *text);

#endif
