/* kafka_brokers.h - Kafka's brokers, the groups that they reserve, and their coordinator's epoch, all in the notes. */
#ifndef WALRUS_STORE_KAFKA_BROKERS_H
#define WALRUS_STORE_KAFKA_BROKERS_H

#include <walrus/walrus_broker.h>

#include "store/consume/group_table.h"

/* The calls of walrus_broker.h, arguments checked. */
enum walrus_code brokers_fence(struct walrus_log *log, uint64_t epoch, struct walrus_error *error);
enum walrus_code brokers_reserve_group(struct walrus_log *log, const char *group, uint32_t lease_ms,
                                       struct walrus_error *error);
enum walrus_code brokers_announce(struct walrus_log *log, uint64_t node, const char *address, uint32_t lease_ms,
                                  uint64_t *epoch, struct walrus_error *error);
enum walrus_code brokers_list(struct walrus_log *log,
                              int (*visit)(uint64_t node, const char *address, uint64_t epoch, void *context),
                              void *context, struct walrus_error *error);

/* WALRUS_E_BUSY if the group is reserved. It removes a lease that has ended, so that no step of the clock revives it.
 */
enum walrus_code brokers_check_group_free(struct walrus_log *log, const char *group, struct walrus_error *error);

/* Changes nothing, so one replica may ask alone. */
bool brokers_group_is_reserved(struct walrus_log *log, const char *group);

/* WALRUS_E_BUSY if the group has open handles. */
enum walrus_code brokers_check_no_handles(const struct group *group, struct walrus_error *error);

/* Notes that a temporary group is in use, at most once an hour, and returns whether it did. It does not sync. */
bool brokers_note_group_use(struct walrus_log *log, const struct group *group);

/* The same for a commit, which from level 8 on also notes a group that is not temporary. */
void brokers_note_commit(struct walrus_log *log, const struct group *group);

/* Whether a Kafka client has created the group, or has committed for it within a week. */
bool brokers_group_is_kafkas(struct walrus_log *log, const struct walrus_group_info *group);

/* Whether the group is temporary, and was not used for `idle_ms`. */
bool brokers_group_is_idle(struct walrus_log *log, const struct group *group, uint32_t idle_ms);

/* Removes the reservations that have ended. False without memory. */
bool brokers_sweep(struct walrus_log *log);

/* walrus_members_store() and walrus_members_load(), arguments checked. */
enum walrus_code brokers_store_members(struct walrus_log *log, struct walrus_slice bytes, struct walrus_error *error);
enum walrus_code brokers_load_members(struct walrus_log *log, uint8_t *bytes, size_t room, size_t *size,
                                      struct walrus_error *error);

#endif
