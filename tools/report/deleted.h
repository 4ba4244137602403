/* deleted.h - lists the topics that were deleted through a mount and can be restored. */
#ifndef WALRUS_TOOLS_DELETED_H
#define WALRUS_TOOLS_DELETED_H

#include "tools/cli/cli.h"

/* Prints them oldest first; `name_space` may be NULL. Returns an exit code, having printed the reason. */
int deleted_topics_print(const struct cli *cli, struct service *log, const char *name_space, bool detailed);

#endif
