/* cluster_shard_text.h - the text of `walrus cluster status` for a cluster with shards. */
#ifndef WALRUS_TOOLS_CLUSTER_SHARD_TEXT_H
#define WALRUS_TOOLS_CLUSTER_SHARD_TEXT_H

#include <jansson.h>

/* Prints the nodes, the topics, the shards, and advice on what needs attention. */
void print_sharded_status(const json_t *status);

/* Says whether an upgrade is possible or unfinished. This also suits a cluster without shards. */
void advise_on_level(const json_t *status);

#endif
