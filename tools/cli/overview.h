/* overview.h - the list of commands that `walrus --help` prints, and an example for each daily command. */
#ifndef WALRUS_TOOLS_OVERVIEW_H
#define WALRUS_TOOLS_OVERVIEW_H

#include <stdbool.h>
#include <stdio.h>

struct command;

/* Prints an example, the daily commands and one line for each family; or else a line for every command. */
void overview_print(FILE *stream, bool every_command);

/* The example to add to a command's help, or NULL. */
const char *overview_example(const struct command *command);

#endif
