/* network_missing.h - a subcommand that needs network/, in a build without it. */
#ifndef WALRUS_TOOLS_NETWORK_MISSING_H
#define WALRUS_TOOLS_NETWORK_MISSING_H

#include "service/net/log_url.h"
#include "tools/cli/cli.h"

/* Refuses, whatever the arguments are. Only --help works. */
int network_missing_run(struct cli *cli, int argc, char **argv);

#define NETWORK_COMMAND(symbol, words)                                                                                 \
    const struct command symbol = {                                                                                    \
        .name = (words), .summary = "(not in this build)", .doc = NETWORK_MISSING ".", .run = network_missing_run}

#endif
