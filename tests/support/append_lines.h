/* append_lines.h - appends a batch as text, so that a topic of lines stores it in runs. */
#ifndef WALRUS_TESTS_APPEND_LINES_H
#define WALRUS_TESTS_APPEND_LINES_H

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>
#include <walrus/walrus_metadata.h>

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

#endif
