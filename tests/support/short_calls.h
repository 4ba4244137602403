/* short_calls.h - the library's calls that take a struct, for tests that set or read one member of it. */
#ifndef TESTS_SHORT_CALLS_H
#define TESTS_SHORT_CALLS_H

#include <stdlib.h>

#include <walrus/walrus.h>
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_jobs.h>

static inline enum walrus_code group_set_consistency(struct walrus_log *log, const char *group,
                                                     const struct walrus_consistency *own, struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.consistency = own ? *own : (struct walrus_consistency){0},
                                                   .consistency_inherited = !own};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_CONSISTENCY, error);
}

static inline enum walrus_code group_set_backoff(struct walrus_log *log, const char *group, uint32_t value,
                                                 struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.backoff_ms = value};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_BACKOFF, error);
}

static inline enum walrus_code group_get_backoff(struct walrus_log *log, const char *group, uint32_t *value,
                                                 struct walrus_error *error)
{
    struct walrus_group_settings settings = {0};
    enum walrus_code code = walrus_group_find(log, group, NULL, &settings, error);
    *value = settings.backoff_ms;
    return code;
}

static inline enum walrus_code group_set_ordered(struct walrus_log *log, const char *group, bool value,
                                                 struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.is_ordered = value};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_ORDERED, error);
}

static inline enum walrus_code group_get_ordered(struct walrus_log *log, const char *group, bool *value,
                                                 struct walrus_error *error)
{
    struct walrus_group_settings settings = {0};
    enum walrus_code code = walrus_group_find(log, group, NULL, &settings, error);
    *value = settings.is_ordered;
    return code;
}

static inline enum walrus_code group_set_paused(struct walrus_log *log, const char *group, bool value,
                                                struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.is_paused = value};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_PAUSED, error);
}

static inline enum walrus_code group_get_paused(struct walrus_log *log, const char *group, bool *value,
                                                struct walrus_error *error)
{
    struct walrus_group_settings settings = {0};
    enum walrus_code code = walrus_group_find(log, group, NULL, &settings, error);
    *value = settings.is_paused;
    return code;
}

static inline enum walrus_code group_set_max_running(struct walrus_log *log, const char *group, uint32_t value,
                                                     struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.limits.max_running = value};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_MAX_RUNNING, error);
}

static inline enum walrus_code group_get_limits(struct walrus_log *log, const char *group, struct walrus_limits *value,
                                                struct walrus_error *error)
{
    struct walrus_group_settings settings = {0};
    enum walrus_code code = walrus_group_find(log, group, NULL, &settings, error);
    *value = settings.limits;
    return code;
}

static inline enum walrus_code group_set_rate(struct walrus_log *log, const char *group, uint32_t entries,
                                              uint32_t period_ms, struct walrus_error *error)
{
    const struct walrus_group_settings settings = {.limits = {.rate_entries = entries, .rate_period_ms = period_ms}};
    return walrus_group_configure(log, group, &settings, WALRUS_SET_RATE, error);
}

static inline enum walrus_code retry_after(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                           uint32_t delay_ms, const struct walrus_queue_settings *settings,
                                           uint64_t *dead_letters, struct walrus_error *error)
{
    const struct walrus_retry retry = {.settings = settings, .has_delay = true, .delay_ms = delay_ms};
    return walrus_cursor_retry(cursor, sequence, count, &retry, dead_letters, error);
}

static inline enum walrus_code redrive_range(struct walrus_cursor *cursor, uint64_t first, uint64_t count,
                                             const char *target, uint64_t *moved, struct walrus_error *error)
{
    return walrus_cursor_redrive(cursor, &(struct walrus_run){first, first + count}, count > 0, target, moved, error);
}

static inline enum walrus_code configure_with_extras(struct walrus_topic *topic,
                                                     const struct walrus_topic_settings *settings,
                                                     const struct walrus_topic_extras *extras, unsigned which,
                                                     struct walrus_error *error)
{
    struct walrus_topic_settings all = *settings;
    all.extras = extras;
    return walrus_topic_configure(topic, &all, which, error);
}

static inline enum walrus_code append_topics_with_metadata(struct walrus_log *log,
                                                           const struct walrus_batch_entry *entries,
                                                           const struct walrus_slice *metadata, size_t count,
                                                           unsigned flags, struct walrus_receipt *receipts,
                                                           struct walrus_error *error)
{
    struct walrus_batch_entry *all = calloc(count + 1, sizeof(*all));
    if (!all)
        abort();
    for (size_t i = 0; i < count; i++) {
        all[i] = entries[i];
        all[i].metadata = metadata[i];
    }
    enum walrus_code code = walrus_append_batch_topics(log, all, count, flags | WALRUS_WITH_METADATA, receipts, error);
    free(all);
    return code;
}

static inline struct walrus_topic_info topic_info_now(struct walrus_topic *topic)
{
    struct walrus_topic_info info;
    if (walrus_topic_info(topic, &info, NULL) != WALRUS_OK)
        abort();
    return info;
}

/* For a strict group, whose acknowledgements always wait. */
static inline enum walrus_code start_acknowledging(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                                   struct walrus_error *error)
{
    bool waits = false;
    enum walrus_code code = walrus_cursor_acknowledge_start(cursor, sequence, count, &waits, error);
    if (code == WALRUS_OK && !waits)
        abort();
    return code;
}

#endif
