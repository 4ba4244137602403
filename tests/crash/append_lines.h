/* append_lines.h - appends a batch as text, so that a topic of lines stores it in runs. */
#ifndef WALRUS_TESTS_APPEND_LINES_H
#define WALRUS_TESTS_APPEND_LINES_H

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>
#include <walrus/walrus_metadata.h>

#include "store/write/shared_batch.h"

/* No entry may have a newline. With an odd count, the first one gets a slice of its own, as a mount gives it. */
static inline enum walrus_code append_as_lines(struct walrus_topic *topic, const struct walrus_slice *entries,
                                               size_t count, unsigned flags, struct walrus_pending *pending,
                                               struct walrus_receipt *receipt, struct walrus_error *error)
{
    struct walrus_slice slices[2] = {};
    size_t slice_count = 0;
    size_t size = 1;
    for (size_t i = 0; i < count; i++)
        size += entries[i].length + 1;
    char *text = malloc(size);
    if (text == nullptr)
        abort();
    char *at = text;
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || i == count % 2)
            slices[slice_count++].data = at;
        if (entries[i].length > 0)
            at = mempcpy(at, entries[i].data, entries[i].length);
        slices[slice_count - 1].length = (size_t)(at - (const char *)slices[slice_count - 1].data);
        *at++ = '\n';
    }
    const enum walrus_code code =
        walrus_append_with_metadata(topic, slices, nullptr, slice_count, flags | WALRUS_LINES, pending, receipt, error);
    free(text);
    return code;
}

/* As walrus_append_batch_topics(), with the entries for the first topic as one text, as the results of a pipe come. */
static inline enum walrus_code append_topics_as_lines(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                                      size_t count, unsigned flags, struct walrus_receipt *receipts,
                                                      struct walrus_error *error)
{
    struct walrus_batch_entry *joined = calloc(count, sizeof *joined);
    size_t joined_count = 1;
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += entries[i].length + 1;
    char *text = malloc(size);
    char *at = text;
    if (joined == nullptr || text == nullptr)
        abort();
    for (size_t i = 0; i < count; i++) {
        struct walrus_topic_info info = {};
        (void)walrus_topic_info(entries[i].topic, &info, nullptr);
        receipts[i] = (struct walrus_receipt){info.next_sequence, info.next_offset};
        for (size_t before = 0; before < i; before++) {
            const bool is_same = entries[before].topic == entries[i].topic;
            receipts[i].sequence += is_same;
            receipts[i].offset += is_same * (entries[before].length + (info.settings.framing != WALRUS_FRAMING_WRITE));
        }
        if (entries[i].topic != entries->topic) {
            joined[joined_count++] = entries[i];
            continue;
        }
        at = entries[i].length > 0 ? mempcpy(at, entries[i].data, entries[i].length) : at;
        *at++ = '\n';
    }
    joined[0] = (struct walrus_batch_entry){entries->topic, text, (size_t)(at - text) - 1};
    const enum walrus_code code =
        log_append_batch(log, joined, nullptr, joined_count, nullptr, flags | WALRUS_LINES, nullptr, error);
    free(joined);
    free(text);
    return code;
}

#endif
