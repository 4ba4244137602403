/* overview.h - the list of commands that `walrus --help` prints. */
#ifndef WALRUS_TOOLS_OVERVIEW_H
#define WALRUS_TOOLS_OVERVIEW_H

#include <stdbool.h>
#include <stdio.h>

/* Prints an example, the daily commands and one line for each family; or else a line for every command. */
void overview_print(FILE *stream, bool every_command);

#endif
