/* walrus top in a program that was built without ncurses. */
#include "tools/cmd/commands.h"

static int run_top(struct cli *cli, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return cli_error(cli, CLI_UNAVAILABLE, "walrus was built without ncurses; use `walrus stat --watch` instead");
}

const struct command cmd_top = {
    .name = "top",
    .summary = "(not in this build: use stat --watch)",
    .arguments = "[FILTER]",
    .arguments_max = 1,
    .doc = "walrus was built without ncurses. Use `walrus stat --watch` instead.",
    .run = run_top,
};
