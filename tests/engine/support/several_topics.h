/*
 * several_topics.h - topics "t0", "t1", ... of one log and batches over them, for tests whose entries are
 * payload_fill(key = sequence).
 */
#ifndef WALRUS_TESTS_SEVERAL_TOPICS_H
#define WALRUS_TESTS_SEVERAL_TOPICS_H

#include "temp_log.h"

#define TOPICS_MAX 8
#define ENTRIES_MAX 64

/* Topics "t0", "t1", ... of a log, and how many entries each should have. */
struct several {
    size_t count;
    struct walrus_topic *topics[TOPICS_MAX];
    uint64_t next[TOPICS_MAX];
};

HELPER void open_several(struct temp_log *temp, struct several *several, size_t count)
{
    several->count = count;
    for (size_t i = 0; i < count; i++) {
        char name[] = {'t', (char)('0' + i), '\0'};
        several->topics[i] = line_topic(temp, name);
    }
}

HELPER void close_several(struct several *several)
{
    for (size_t i = 0; i < several->count; i++)
        walrus_topic_close(several->topics[i]);
}

HELPER void reopen_several(struct temp_log *temp, struct several *several)
{
    close_several(several);
    temp_log_close(temp);
    temp_log_open(temp);
    open_several(temp, several, several->count);
}

HELPER void assert_several(struct several *several)
{
    for (size_t i = 0; i < several->count; i++)
        assert_keyed(several->topics[i], 0, several->next[i]);
}

/* One batch: `to` says the topic of each entry, by digits; entry i has `length` + i bytes and is keyed by its sequence.
 */
HELPER enum walrus_code append_to(struct temp_log *temp, struct several *several, const char *to, size_t length,
                                  unsigned flags, struct walrus_receipt *receipts)
{
    struct walrus_batch_entry entries[ENTRIES_MAX] = {{0}};
    uint64_t next[TOPICS_MAX];
    size_t count = strlen(to);
    memcpy(next, several->next, sizeof(next));
    for (size_t i = 0; i < count; i++) {
        size_t topic = (size_t)(to[i] - '0');
        uint8_t *data = malloc(length + i + 1);
        payload_fill(data, length + i, next[topic]++);
        entries[i] = (struct walrus_batch_entry){several->topics[topic], data, length + i};
    }
    enum walrus_code code = walrus_append_batch_topics(temp->log, entries, count, flags, receipts, &failure);
    for (size_t i = 0; i < count; i++)
        free((void *)(uintptr_t)entries[i].data);
    if (code == WALRUS_OK)
        memcpy(several->next, next, sizeof(next));
    return code;
}

#endif
