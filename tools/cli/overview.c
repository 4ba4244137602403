#include "tools/cli/overview.h"

#include <string.h>

#include "tools/cli/command.h"
#include "tools/cli/daily_commands.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* The first words of commands that have two. */
static const char *const families[][2] = {
    {"topic", "list, create, configure, rename, delete and restore topics"},
    {"job", "list, cancel, reschedule and wait for jobs; replay dead letters"},
    {"group", "list, create, configure and pause consumer groups"},
    {"cursor", "print or move the position of a group in a topic"},
    {"cluster", "start, inspect, change and repair a cluster"},
    {"credential", "create, show and revoke credentials for remote clients"},
};

static void print_row(FILE *stream, const char *name, const char *summary)
{
    (void)fprintf(stream, "  %-18s %s\n", name, summary);
}

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < command_count; i++) {
        if (strcmp(commands[i]->name, name) == 0)
            return commands[i];
    }
    return NULL;
}

static bool is_in_family(const struct command *command)
{
    for (size_t i = 0; i < COUNT(families); i++) {
        size_t length = strlen(families[i][0]);

        if (strncmp(command->name, families[i][0], length) == 0 && command->name[length] == ' ')
            return true;
    }
    return false;
}

static void print_for_reader(FILE *stream)
{
    (void)fputs("Example:\n"
                "  $ echo cat.png | walrus -D data produce pictures\n"
                "  $ walrus -D data consume pictures -- echo resize {}\n",
                stream);
    for (size_t i = 0; i < daily_command_count; i++) {
        const struct command *command = find_command(daily_commands[i].name);

        if (daily_commands[i].heading != NULL)
            (void)fprintf(stream, "\n%s:\n", daily_commands[i].heading);
        if (command != NULL)
            print_row(stream, command->name, command->summary);
    }
    (void)fputs("\nThese have more subcommands, which `walrus COMMAND --help` lists:\n", stream);
    for (size_t i = 0; i < COUNT(families); i++)
        print_row(stream, families[i][0], families[i][1]);
    (void)fputs("\nOther commands:\n ", stream);
    for (size_t i = 0; i < command_count; i++) {
        if (!commands[i]->hidden && daily_command_find(commands[i]) == NULL && !is_in_family(commands[i]))
            (void)fprintf(stream, " %s", commands[i]->name);
    }
    (void)fputc('\n', stream);
}

static void print_every_command(FILE *stream)
{
    for (size_t i = 0; i < command_count; i++) {
        if (!commands[i]->hidden)
            print_row(stream, commands[i]->name, commands[i]->summary);
    }
}

void overview_print(FILE *stream, bool every_command)
{
    (void)fputs("Usage: walrus [-D DIR] [-k KEY] [--json] COMMAND [OPTION...] [ARGUMENT...]\n"
                "walrus is a message log whose topics are files. Commands work with or without a mount.\n"
                "The log is in -D DIR, or else $WALRUS_DATA_DIR, or else ./wal_files, or the mount that you are in.\n"
                "If you may have meant another log, such as one mounted below this directory, a command asks for -D.\n"
                "DIR may be a mount point, and a TOPIC may be a path in a mount, such as ./mnt/jobs.\n\n",
                stream);
    if (every_command)
        print_every_command(stream);
    else
        print_for_reader(stream);
    (void)fputs("\nRun `walrus COMMAND --help` for the options of a command.\n"
                "Exit codes: 0 success, 1 nothing to consume, 64 usage error, 65 damaged or invalid data,\n"
                "66 no such topic, group or log, 69 unavailable, 74 I/O error, 75 locked, 77 permission denied, "
                "124 timeout.\n",
                stream);
}
