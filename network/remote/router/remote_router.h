/* remote_router.h - opens a log on other machines, for a remote mount or the command line. */
#ifndef WALRUS_ROUTER_REMOTE_ROUTER_H
#define WALRUS_ROUTER_REMOTE_ROUTER_H

#include "network/remote/client/client.h"

/*
 * Opens a router with a client for each shard that it needs. Connects to the first node that answers.
 * WALRUS_E_PERMISSION if the nodes refuse the credential, and WALRUS_E_IO if none answers. `error` must not be NULL
 * here. It sets `found_shards`, `ended` and `shard` of the configuration itself.
 */
enum walrus_code service_open_client(const struct client_config *config, struct service **service,
                                     struct walrus_error *error);

/* The sums over all clients so far, and the node of the one that every call needs. */
void remote_router_status(struct service *service, struct client_status *status);

#endif
