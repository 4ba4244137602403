/*
 * entry_ids.h - refuses an id for a topic that is not unique, because its writer would believe that a repeat is safe.
 *
 * Front ends check what a user writes. An entry that only moves, such as a dead letter, keeps its id in any topic.
 */
#ifndef WALRUS_SERVICE_ENTRY_IDS_H
#define WALRUS_SERVICE_ENTRY_IDS_H

#include "service/core/service.h"

/* True if one of the entries has a header WALRUS_ID that is not empty. `metadata` may be NULL. */
bool entry_ids_are_given(const struct walrus_slice *metadata, size_t count);

/* WALRUS_E_INVALID unless the topic is unique. `topic` is NULL if the topic `name` does not exist yet. */
enum walrus_code entry_ids_check_topic(struct service_topic *topic, const char *name, struct walrus_error *error);

/* The same for the topic of each entry that has an id. */
enum walrus_code entry_ids_check_batch(const struct service_batch_entry *entries, const struct walrus_slice *metadata,
                                       size_t count, struct walrus_error *error);

#endif
