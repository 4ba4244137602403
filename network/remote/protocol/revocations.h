/*
 * revocations.h - copies the names of revoked credentials between a table of sessions and a log.
 *
 * The table answers whether a name is revoked. The log carries the names into backups and new clusters.
 */
#ifndef WALRUS_PROTOCOL_REVOCATIONS_H
#define WALRUS_PROTOCOL_REVOCATIONS_H

#include "network/remote/protocol/sessions.h"

/* Adds the table's names to the log. They are durable on return, unless the log is a replica. */
[[nodiscard]] enum walrus_code revocations_store(struct client_sessions *table, struct walrus_log *log,
                                                 struct walrus_error *error);

/* Revokes the log's names in the table. `effects` may be NULL if the table has no sessions. */
enum walrus_code revocations_load(struct client_sessions *table, struct walrus_log *log,
                                  const struct session_effects *effects, struct walrus_error *error);

#endif
