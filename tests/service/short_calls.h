/* short_calls.h - calls of the service that only tests make. */
#ifndef WALRUS_TESTS_SHORT_CALLS_H
#define WALRUS_TESTS_SHORT_CALLS_H

#include "service/core/backend.h"
#include "service/partitions/partitions.h"

static inline enum walrus_code service_append_batch_topics(struct service *service,
                                                           const struct service_batch_entry *entries,
                                                           size_t entry_count, unsigned flags,
                                                           struct walrus_receipt *receipts, struct walrus_error *error)
{
    return service_append_topics_with_metadata(service, entries, NULL, entry_count, flags, receipts, error);
}

static inline enum walrus_code service_cursor_dead_letter(struct service_cursor *cursor, uint64_t sequence,
                                                          const char *dead_letter, struct walrus_error *error)
{
    return service_cursor_fail(cursor, sequence, dead_letter, NULL, error);
}

static inline enum walrus_code service_cursor_delay(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                                    uint32_t delay_ms, const struct walrus_queue_settings *settings,
                                                    uint64_t *dead_letters, struct walrus_error *error)
{
    return service_cursor_reject_with_detail(cursor, sequence, count, &delay_ms, settings, NULL, dead_letters, error);
}

static inline enum walrus_code service_cursor_reject(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                                     const struct walrus_queue_settings *settings,
                                                     uint64_t *dead_letters, struct walrus_error *error)
{
    return service_cursor_reject_with_detail(cursor, sequence, count, NULL, settings, NULL, dead_letters, error);
}

static inline enum walrus_code service_cursor_skip_damage(struct service_cursor *cursor, uint64_t *skipped_entries,
                                                          struct walrus_error *error)
{
    struct mutation skip = {.kind = MUTATION_CURSOR_SKIP};
    skip.result.number = skipped_entries;
    return service_submit_held(cursor, &skip, error);
}

static inline enum walrus_code service_sync(struct service *service, struct walrus_error *error)
{
    return service_submit(service, &(struct mutation){.kind = MUTATION_SYNC}, error);
}

static inline enum walrus_code partitions_create(struct service *service, const char *name, uint32_t count,
                                                 const struct walrus_topic_settings *settings,
                                                 struct walrus_error *error)
{
    struct topic_template template;
    topic_template_from_settings(&template, settings, NULL);
    return partitions_create_from(service, name, count, &template, error);
}

#endif
