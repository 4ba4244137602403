/* walrus grep in a program that was built without PCRE2. */
#include "tools/cmd/commands.h"

#define ADVICE "walrus was built without PCRE2; use `walrus cat TOPIC | grep PATTERN` instead"

static int run_grep(struct cli *cli, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return cli_error(cli, CLI_UNAVAILABLE, ADVICE);
}

const struct command cmd_grep = {.name = "grep", .summary = "(not in this build)", .doc = ADVICE ".", .run = run_grep};
