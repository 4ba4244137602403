#include "service/core/lines.h"

#include <stdlib.h>

#include <walrus/walrus_lines.h>

#include "service/core/backend.h"

static size_t count_lines(const struct walrus_slice *slices, size_t slice_count)
{
    size_t count = slice_count;
    for (size_t i = 0; i < slice_count; i++)
        count += count_delimiters(slices[i].data, slices[i].length, '\n');
    return count;
}

uint64_t mutation_entry_count(const struct mutation *mutation)
{
    const bool has_lines = mutation->kind == MUTATION_APPEND && (mutation->flags & WALRUS_LINES) != 0;
    return has_lines ? count_lines(mutation->slices, mutation->count) : mutation->count;
}

static enum walrus_code append(struct service_topic *topic, const struct walrus_slice *slices, size_t count,
                               unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                               struct walrus_error *error)
{
    return pending != nullptr ? service_append_start(topic, slices, count, flags, pending, receipt, error)
                              : service_append_with_metadata(topic, slices, nullptr, count, flags, receipt, error);
}

enum walrus_code service_append_lines(struct service_topic *topic, const struct walrus_slice *slices,
                                      size_t slice_count, unsigned flags, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error)
{
    enum walrus_code code = append(topic, slices, slice_count, flags | WALRUS_LINES, pending, receipt, error);
    /* A version that does not know the flag and a level that lacks it both refuse at once, and store nothing. */
    if (code != WALRUS_E_INVALID && code != WALRUS_E_VERSION)
        return code;
    struct walrus_slice *entries = calloc(count_lines(slices, slice_count) + 1, sizeof *entries);
    if (entries == nullptr)
        return service_fail_memory(error, "append");
    size_t count = 0;
    for (size_t i = 0; i < slice_count; i++) {
        struct splitter splitter = splitter_of(slices[i].data, slices[i].length, '\n');
        const char *start = splitter.at;
        for (const char *end; (end = splitter_next(&splitter)) != nullptr; start = end + 1)
            entries[count++] = (struct walrus_slice){start, (size_t)(end - start)};
        entries[count++] = (struct walrus_slice){start, (size_t)(splitter.end - start)};
    }
    code = append(topic, entries, count, flags, pending, receipt, error);
    free(entries);
    return code;
}
