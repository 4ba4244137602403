/*
 * sample_metadata.h - metadata that follows from an entry's payload, so that a model needs no record of it.
 *
 * About half of all payloads have none. The others have a key, and some also headers, a time or the null mark. A few
 * have more than a sector of it, or more than the 2,040 bytes that one byte of a record's header can count.
 */
#ifndef WALRUS_TESTS_SAMPLE_METADATA_H
#define WALRUS_TESTS_SAMPLE_METADATA_H

#include <stdlib.h>

#include <walrus/walrus_metadata.h>

#include "append_lines.h"
#include "../support/payload.h"
#include "../support/short_calls.h"

#define SAMPLE_METADATA_BYTES 6000U

/* Until a test sets this, no payload has metadata. Weak, so that all files of a program share it. */
extern bool sample_metadata_is_on;
__attribute__((weak)) bool sample_metadata_is_on;

static inline void sample_add_field(uint8_t *buffer, size_t *length, struct walrus_field field)
{
    if (walrus_metadata_add(buffer, SAMPLE_METADATA_BYTES, length, &field, NULL) != WALRUS_OK)
        abort();
}

/* Builds the payload's metadata in `buffer`, which has SAMPLE_METADATA_BYTES. */
static inline struct walrus_slice sample_metadata(struct walrus_slice payload, uint8_t *buffer)
{
    static const size_t longest[] = {0, 10, 10, 40, 40, 200, 700, 5000};
    uint8_t bytes[5000];
    uint64_t seed = 0;
    size_t length = 0;
    if (payload.length > 0)
        memcpy(&seed, payload.data, payload.length < sizeof seed ? payload.length : sizeof seed);
    struct random_source random = {seed ^ payload.length};
    if (!sample_metadata_is_on || (payload.length > 0 && random_percent(&random, 50)))
        return (struct walrus_slice){buffer, 0};
    size_t key_length = random_below(&random, longest[random_below(&random, 8)] + 1);
    payload_fill(bytes, key_length + 40 < sizeof bytes ? key_length + 40 : sizeof bytes, seed);
    sample_add_field(buffer, &length, (struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {bytes, key_length}});
    for (size_t i = random_below(&random, 4); i > 0; i--) {
        struct walrus_field header = {.kind = WALRUS_FIELD_HEADER, .name = {bytes, random_below(&random, 12)}};
        if (random_percent(&random, 80))
            header.value = (struct walrus_slice){bytes, random_below(&random, 40)};
        sample_add_field(buffer, &length, header);
    }
    if (random_percent(&random, 30))
        sample_add_field(buffer, &length,
                         (struct walrus_field){.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = seed >> 1});
    if (payload.length == 0)
        sample_add_field(buffer, &length, (struct walrus_field){.kind = WALRUS_FIELD_NULL});
    return (struct walrus_slice){buffer, length};
}

/* Whether the entry has its payload's metadata, followed by nothing or by the six headers of a dead letter. */
static inline bool sample_metadata_matches(const struct walrus_entry *entry)
{
    uint8_t buffer[SAMPLE_METADATA_BYTES];
    struct walrus_slice wanted = sample_metadata((struct walrus_slice){entry->data, entry->length}, buffer);
    struct walrus_slice found = walrus_entry_metadata(entry);
    struct walrus_field field;
    unsigned added = 0;
    if (found.length < wanted.length || memcmp(found.data, wanted.data, wanted.length) != 0)
        return false;
    found = (struct walrus_slice){(const uint8_t *)found.data + wanted.length, found.length - wanted.length};
    for (; walrus_metadata_next(&found, &field); added++) {
        if (field.name.length < 7 || memcmp(field.name.data, "walrus.", 7) != 0)
            return false;
    }
    return found.length == 0 && (added == 0 || added == 6);
}

/* A list for `count` entries, followed by a buffer for each. End it with free(). */
static inline struct walrus_slice *sample_metadata_list(size_t count, uint8_t **buffers)
{
    struct walrus_slice *list = malloc(count * (sizeof *list + SAMPLE_METADATA_BYTES) + 1);
    if (list == NULL)
        abort();
    *buffers = (uint8_t *)(list + count);
    return list;
}

/* walrus_append_batch(), or with `pending` walrus_append_start(), with each payload's metadata. */
static inline enum walrus_code sample_append(struct walrus_topic *topic, const struct walrus_slice *entries,
                                             size_t count, unsigned flags, struct walrus_pending *pending,
                                             struct walrus_receipt *receipt, struct walrus_error *error)
{
    uint8_t *buffers;
    if (payload_is_line && !sample_metadata_is_on && count > 1)
        return append_as_lines(topic, entries, count, flags, pending, receipt, error);
    if (!sample_metadata_is_on)
        return pending != NULL ? walrus_append_start(topic, entries, count, flags, pending, receipt, error)
                               : walrus_append_batch(topic, entries, count, flags, receipt, error);
    struct walrus_slice *metadata = sample_metadata_list(count, &buffers);
    for (size_t i = 0; i < count; i++)
        metadata[i] = sample_metadata(entries[i], buffers + i * SAMPLE_METADATA_BYTES);
    enum walrus_code code =
        walrus_append_with_metadata(topic, entries, metadata, count, flags, pending, receipt, error);
    free(metadata);
    return code;
}

/* walrus_append() likewise. */
static inline enum walrus_code sample_append_one(struct walrus_topic *topic, const void *data, size_t length,
                                                 unsigned flags, struct walrus_receipt *receipt,
                                                 struct walrus_error *error)
{
    return sample_metadata_is_on
               ? sample_append(topic, &(struct walrus_slice){data, length}, 1, flags, NULL, receipt, error)
               : walrus_append(topic, data, length, flags, receipt, error);
}

/* walrus_append_batch_topics() likewise. */
static inline enum walrus_code sample_append_topics(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                                    size_t count, unsigned flags, struct walrus_receipt *receipts,
                                                    struct walrus_error *error)
{
    uint8_t *buffers;
    if (payload_is_line && !sample_metadata_is_on && count > 1 && receipts != NULL)
        return append_topics_as_lines(log, entries, count, flags, receipts, error);
    if (!sample_metadata_is_on)
        return walrus_append_batch_topics(log, entries, count, flags, receipts, error);
    struct walrus_slice *metadata = sample_metadata_list(count, &buffers);
    for (size_t i = 0; i < count; i++)
        metadata[i] = sample_metadata((struct walrus_slice){entries[i].data, entries[i].length},
                                      buffers + i * SAMPLE_METADATA_BYTES);
    enum walrus_code code = append_topics_with_metadata(log, entries, metadata, count, flags, receipts, error);
    free(metadata);
    return code;
}

#endif
