/* server.h - the server that `walrus bench kafka` measures. */
#ifndef WALRUS_BENCH_KAFKA_SERVER_H
#define WALRUS_BENCH_KAFKA_SERVER_H

#include "tools/bench/cluster/servers.h"

/* Its peer_port is the Kafka port. */
struct server *kafka_server(const struct bench *bench);

/*
 * Starts `walrus serve` with an empty log and room for `connections` clients. Returns an exit code, having printed the
 * reason. Call servers_end() in either case.
 */
int kafka_server_start(struct bench *bench, unsigned connections);

/* The same after servers_begin(). */
int kafka_server_launch(struct bench *bench, unsigned connections);

#endif
