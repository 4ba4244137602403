/* walrus top in a program that was built without ncurses. */
#include "tools/cmd/commands.h"

static int run_top(struct cli *cli, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return cli_error(cli, CLI_UNAVAILABLE,
                     "this program was built without ncurses; `walrus stat --watch` prints the same as lines");
}

const struct command cmd_top = {
    .name = "top",
    .summary = "(not in this build: use stat --watch)",
    .arguments = "[FILTER]",
    .arguments_max = 1,
    .doc = "This program was built without ncurses: use `walrus stat --watch`.",
    .run = run_top,
};
