/* repair.h - `walrus check --repair`: each step of walrus_repair() on stdout. */
#ifndef WALRUS_TOOLS_REPAIR_H
#define WALRUS_TOOLS_REPAIR_H

#include "tools/cli/cli.h"
#include "tools/cli/output.h"

/* Returns an exit code, having printed the reason if it is not CLI_OK. */
int repair_log(const struct cli *cli, struct out *out, const struct walrus_options *options, bool dry_run);

#endif
