/* commands.h - the subcommands that run, copy and manage servers. */
#ifndef WALRUS_TOOLS_SERVER_COMMANDS_H
#define WALRUS_TOOLS_SERVER_COMMANDS_H

#include "tools/cli/cli.h"

extern const struct command cmd_backup;
extern const struct command cmd_serve;
extern const struct command cmd_cluster_status;
extern const struct command cmd_cluster_remove;
extern const struct command cmd_cluster_transfer;
extern const struct command cmd_cluster_move;
extern const struct command cmd_cluster_upgrade;
extern const struct command cmd_cluster_verify;
extern const struct command cmd_cluster_shards;
extern const struct command cmd_cluster_balance;
extern const struct command cmd_cluster_drain;
extern const struct command cmd_cluster_restore;
extern const struct command cmd_cluster_recover;
extern const struct command cmd_cluster_abandon;
extern const struct command cmd_cluster_key;
extern const struct command cmd_credential_create;
extern const struct command cmd_credential_show;
extern const struct command cmd_credential_revoke;

#endif
