/* commands_missing.c - takes the place of this folder, except for cmd_backup.c, in a build without network/. */
#include <errno.h>

#include "tools/cli/network_missing.h"
#include "tools/server/backup_shards.h"
#include "tools/server/commands.h"

NETWORK_COMMAND(cmd_serve, "serve");
NETWORK_COMMAND(cmd_cluster_up, "cluster up");
NETWORK_COMMAND(cmd_cluster_down, "cluster down");
NETWORK_COMMAND(cmd_cluster_status, "cluster status");
NETWORK_COMMAND(cmd_cluster_remove, "cluster remove");
NETWORK_COMMAND(cmd_cluster_transfer, "cluster transfer");
NETWORK_COMMAND(cmd_cluster_move, "cluster move");
NETWORK_COMMAND(cmd_cluster_upgrade, "cluster upgrade");
NETWORK_COMMAND(cmd_cluster_verify, "cluster verify");
NETWORK_COMMAND(cmd_cluster_shards, "cluster shards");
NETWORK_COMMAND(cmd_cluster_balance, "cluster balance");
NETWORK_COMMAND(cmd_cluster_drain, "cluster drain");
NETWORK_COMMAND(cmd_cluster_restore, "cluster restore");
NETWORK_COMMAND(cmd_cluster_recover, "cluster recover");
NETWORK_COMMAND(cmd_cluster_abandon, "cluster abandon");
NETWORK_COMMAND(cmd_cluster_key, "cluster key");
NETWORK_COMMAND(cmd_credential_create, "credential create");
NETWORK_COMMAND(cmd_credential_show, "credential show");
NETWORK_COMMAND(cmd_credential_revoke, "credential revoke");

enum walrus_code backup_shards(const struct cli *cli, struct service *log, const struct service_backup *request,
                               struct walrus_error *error)
{
    (void)cli, (void)log, (void)request;
    return service_fail(error, WALRUS_E_IO, ENOSYS, "the log has shards, and " NETWORK_MISSING);
}
