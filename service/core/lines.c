#include "service/core/lines.h"

#include <stdlib.h>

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

/* A version that does not know WALRUS_LINES and a level that lacks it both refuse at once, and store nothing. */
static bool may_lack_lines(enum walrus_code code)
{
    return code == WALRUS_E_INVALID || code == WALRUS_E_VERSION;
}

/* Returns a slice for each line, or NULL without memory. End it with free(). */
static struct walrus_slice *split_lines(const struct walrus_slice *slices, size_t slice_count, size_t *count)
{
    struct walrus_slice *entries = calloc(count_lines(slices, slice_count) + 1, sizeof *entries);
    *count = 0;
    for (size_t i = 0; entries != nullptr && i < slice_count; i++) {
        struct splitter splitter = splitter_of(slices[i].data, slices[i].length, '\n');
        const char *start = splitter.at;
        for (const char *end; (end = splitter_next(&splitter)) != nullptr; start = end + 1)
            entries[(*count)++] = (struct walrus_slice){start, (size_t)(end - start)};
        entries[(*count)++] = (struct walrus_slice){start, (size_t)(splitter.end - start)};
    }
    return entries;
}

enum walrus_code service_append_lines(struct service_topic *topic, const struct walrus_slice *slices,
                                      size_t slice_count, unsigned flags, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error)
{
    enum walrus_code code =
        service_append_start(topic, slices, slice_count, flags | WALRUS_LINES, pending, receipt, error);
    if (!may_lack_lines(code))
        return code;
    size_t count;
    struct walrus_slice *entries = split_lines(slices, slice_count, &count);
    if (entries == nullptr)
        return service_fail_memory(error, "append");
    code = service_append_start(topic, entries, count, flags, pending, receipt, error);
    free(entries);
    return code;
}

static enum walrus_code start_and_complete(struct service_batch *batch, struct walrus_error *error)
{
    const enum walrus_code code = service_batch_start(batch, error);
    return code == WALRUS_OK ? service_batch_complete(batch, error) : code;
}

enum walrus_code service_batch_append(struct service_batch *batch, struct walrus_error *error)
{
    enum walrus_code code = start_and_complete(batch, error);
    if ((batch->flags & WALRUS_LINES) == 0 || !may_lack_lines(code))
        return code;
    struct service_batch single = *batch;
    struct walrus_slice *entries = split_lines(batch->entries, batch->count, &single.count);
    if (entries == nullptr)
        return service_fail_memory(error, "append");
    single.entries = entries;
    single.flags &= ~WALRUS_LINES;
    code = start_and_complete(&single, error);
    batch->receipt = single.receipt;
    free(entries);
    return code;
}

enum walrus_code service_read_lines(struct service_topic *topic, struct walrus_position *position,
                                    const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    struct query read = {QUERY_LINES, .topic = topic, .position = position, .limits = limits, .entries = entries};
    return service_query(topic->service, &read, READ_FRESH, error);
}
