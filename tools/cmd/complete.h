/* complete.h - what could stand at a place of a command line: for the shells' completion. */
#ifndef WALRUS_TOOLS_COMPLETE_H
#define WALRUS_TOOLS_COMPLETE_H

#include "tools/cli/cli.h"

/*
 * Prints what words[current], of which some may be typed already, could become: a line for each, "WORD TAB
 * DESCRIPTION", all of them beginning with what is typed. Where names of files are wanted: a line "TAB files" or "TAB
 * directories" for the shell to see to. words[0] is the program; `current` may be word_count: nothing is typed.
 *
 * Topics and groups come from the log that the words before name, or its daemon; none, if it is somebody else's.
 */
void complete_print(char **words, unsigned word_count, unsigned current);

#endif
