/* batch_lines.c - turns the text of an append with WALRUS_LINES into the payloads of its records. */
#include "base/array.h"
#include "base/error.h"
#include "format/line_run.h"
#include "store/state/log_state.h"
#include "store/write/batch_plan.h"

static enum walrus_code allow_runs(struct walrus_log *log, unsigned flags, struct walrus_error *error)
{
    if (catalog_has(&log->catalog, FORMAT_RUNS))
        return WALRUS_OK;
    if (flags & WALRUS_NONBLOCK)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "the log's first run of lines would wait for a sync");
    return catalog_require(&log->catalog, FORMAT_RUNS, error);
}

static size_t first_line_bytes(struct walrus_slice lines)
{
    const uint8_t *end = lines.length > 0 ? memchr(lines.data, '\n', lines.length) : nullptr;
    return end ? (size_t)(end - (const uint8_t *)lines.data) : lines.length;
}

enum walrus_code batch_part_cut_lines(struct batch_part *part, unsigned flags, struct walrus_error *error)
{
    size_t count = 0;
    size_t capacity = 0;
    /* A unique topic judges each line by itself. */
    part->has_runs = part->topic->framing == WALRUS_FRAMING_LINE && !append_checks_ids(part->topic);
    const enum walrus_code code = part->has_runs ? allow_runs(part->topic->log, flags, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    for (size_t i = 0; i < part->entry_count; i++) {
        for (struct walrus_slice rest = part->entries[i];;) {
            const bool may_be_run = part->has_runs && (count > 0 || !part->metadata);
            const size_t length = may_be_run ? line_run_first_bytes(rest) : first_line_bytes(rest);
            if (!ARRAY_RESERVE(&part->cut, &capacity, count + 1))
                return error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
            part->cut[count++] = (struct walrus_slice){rest.data, length};
            if (length == rest.length)
                break;
            rest = (struct walrus_slice){(const uint8_t *)rest.data + length + 1, rest.length - length - 1};
        }
    }
    /* The only metadata is a producer's numbers, which belong to the first line. A run has none. */
    if (part->metadata) {
        if (!ARRAY_RESERVE(&part->cut, &capacity, 2 * count))
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
        memset(part->cut + count, 0, count * sizeof *part->cut);
        part->cut[count] = part->metadata[0];
        part->metadata = part->cut + count;
    }
    part->entries = part->cut;
    part->entry_count = count;
    return WALRUS_OK;
}
