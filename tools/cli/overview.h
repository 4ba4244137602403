/* overview.h - the list of commands that `walrus help` prints. */
#ifndef WALRUS_TOOLS_OVERVIEW_H
#define WALRUS_TOOLS_OVERVIEW_H

#include <stdio.h>

/* A terminal gets the commands for a beginner first, and one line for each family. Anything else gets every command. */
void overview_print(FILE *stream);

#endif
