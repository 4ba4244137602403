/* kafka.h - the Kafka port of `walrus serve`. Without --kafka-port, the calls do nothing. */
#ifndef WALRUSFS_KAFKA_H
#define WALRUSFS_KAFKA_H

#include "fs/daemon/serve_settings.h"
#include "fs/daemon/server.h"

struct cluster_node;
struct gateway;

/* These follow the hooks of extension_hooks.h, and return what those do. */
int kafka_check_build(const struct fs_options *options);

/* `cluster_key` may be NULL. */
int kafka_prepare(const struct serve_settings *settings, const struct link_key *cluster_key);

/* `node` is NULL without a cluster, and `gateway` is NULL without a cluster key. */
int kafka_start(struct server *server, struct cluster_node *node, struct gateway *gateway);

void kafka_add_metrics(struct buffer *text);
void kafka_stop(void);
void kafka_finish(void);

#endif
