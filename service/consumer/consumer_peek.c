/* consumer_peek.c - reads the entries that a group gets next, without consuming them. */
#include "service/consumer/consumer_state.h"

#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"

/* A daemon before 0.2.2 cannot list runs. It shows every entry from `fallback` on. */
static enum walrus_code find_run(struct consumer *consumer, uint64_t from, uint64_t fallback, struct walrus_run *run,
                                 struct walrus_error *error)
{
    enum walrus_code code = service_cursor_find_run(consumer->cursor, WALRUS_RUN_NEXT, from, run, error);
    if (code != WALRUS_E_VERSION)
        return code;
    *run = (struct walrus_run){fallback, UINT64_MAX};
    return WALRUS_OK;
}

enum walrus_code consumer_peek_begin(struct consumer *consumer, struct consumer_peek *peek, struct walrus_error *error)
{
    uint64_t sequence = 0;
    struct walrus_run run = {0};
    enum walrus_code code = service_cursor_get(consumer->cursor, &sequence, error); /* waits for the other nodes */
    /* Jobs that wait for their key can lie before the cursor, so the search starts at 0. */
    if (code == WALRUS_OK)
        code = find_run(consumer, 0, sequence, &run, error);
    *peek = (struct consumer_peek){.position = {.sequence = run.first}, .run = run};
    return code;
}

/* The runs leave out only those entries that a take has already passed over. */
static bool is_due(const struct walrus_entry *entry)
{
    uint64_t due_ns = 0;
    (void)walrus_metadata_not_before(walrus_entry_metadata(entry), entry->time_ns, &due_ns, NULL);
    return due_ns == 0 || due_ns <= realtime_ns();
}

/* Drops the entries that are held, acknowledged or not due. Reading past a short gap costs less than a seek. */
static enum walrus_code keep_next(struct consumer *consumer, struct walrus_run *run, struct walrus_entries *entries,
                                  struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    size_t kept = 0;
    for (size_t i = 0; i < entries->count && code == WALRUS_OK; i++) {
        uint64_t sequence = entries->items[i].sequence;
        if (sequence >= run->end)
            code = find_run(consumer, sequence, sequence, run, error);
        if (sequence >= run->first && is_due(&entries->items[i]))
            entries->items[kept++] = entries->items[i];
    }
    entries->count = kept;
    return code;
}

enum walrus_code consumer_peek(struct consumer *consumer, struct service_topic *topic, struct consumer_peek *peek,
                               const struct walrus_read_limits *limits, struct walrus_entries *entries,
                               struct walrus_error *error)
{
    for (;;) {
        enum walrus_code code = WALRUS_OK;
        if (peek->position.sequence >= peek->run.end)
            code = find_run(consumer, peek->position.sequence, peek->position.sequence, &peek->run, error);
        if (code != WALRUS_OK)
            return code;
        if (peek->position.sequence < peek->run.first)
            peek->position = (struct walrus_position){.sequence = peek->run.first};
        struct consumer_peek after = *peek;
        code = service_read_entries(topic, &after.position, limits, entries, error);
        bool is_end = code != WALRUS_OK || entries->count == 0;
        if (!is_end && (code = keep_next(consumer, &after.run, entries, error)) != WALRUS_OK)
            return code;
        *peek = after;
        if (is_end || entries->count > 0)
            return code;
    }
}

/* A group without a cursor starts at the first retained entry. */
static enum walrus_code find_reported(struct service_topic *topic, const char *group, uint64_t *sequence,
                                      struct walrus_error *error)
{
    struct service_cursor_report report = {0};
    struct walrus_topic_info info = {0};
    enum walrus_code code = service_cursor_find(topic, group, &report, error);
    *sequence = report.cursor.sequence;
    if (code == WALRUS_E_NOT_FOUND && (code = service_topic_info(topic, &info, error)) == WALRUS_OK)
        *sequence = info.first_sequence;
    return code;
}

enum walrus_code consumer_position(struct service_topic *topic, const char *group, uint64_t *sequence,
                                   struct walrus_error *error)
{
    struct service_cursor *cursor = NULL;
    enum walrus_code code = service_cursor_open(topic, group, NULL, &cursor, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_BUSY ? find_reported(topic, group, sequence, error) : code;
    code = service_cursor_get(cursor, sequence, error);
    enum walrus_code closed = service_cursor_close(cursor, code == WALRUS_OK ? error : NULL);
    return code == WALRUS_OK ? closed : code;
}
