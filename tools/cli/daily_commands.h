/* daily_commands.h - the commands that `walrus --help` shows first, each with the example of its own help. */
#ifndef WALRUS_TOOLS_DAILY_COMMANDS_H
#define WALRUS_TOOLS_DAILY_COMMANDS_H

#include "tools/cli/command.h"

struct daily_command {
    const char *heading; /* begins a section, or is NULL */
    const char *name;
    const char *example; /* NULL if the command's own text has one */
};

extern const struct daily_command daily_commands[];
extern const size_t daily_command_count;

/* NULL for any other command. */
const struct daily_command *daily_command_find(const struct command *command);

#endif
