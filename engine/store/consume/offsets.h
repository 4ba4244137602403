/* offsets.h - committing offsets, which sets cursors, and the expiry of the groups that commits have created. */
#ifndef WALRUS_STORE_OFFSETS_H
#define WALRUS_STORE_OFFSETS_H

#include <walrus/walrus_broker.h>

/* The calls of walrus_broker.h, arguments checked. */
[[nodiscard]] enum walrus_code offsets_commit(struct walrus_log *log, const char *group,
                                              const struct walrus_commit *commits, size_t count, unsigned flags,
                                              bool *keeps_more, struct walrus_error *error);
/* With `repeats`, this is walrus_offset_resume(). */
enum walrus_code offsets_find(struct walrus_topic *topic, const char *group, struct walrus_offset *offset,
                              uint64_t *repeats, struct walrus_error *error);
enum walrus_code offsets_expire_groups(struct walrus_log *log, uint32_t idle_ms,
                                       void (*deleted)(const char *group, void *context), void *context,
                                       struct walrus_error *error);

#endif
