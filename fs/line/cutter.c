#include "fs/line/cutter.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_lines.h>

#include "service/base/invariant.h"
#include "service/base/spare.h"
#include "service/core/lines.h"
#include "service/host/budget.h"

#define START_KEEP_BYTES ((size_t)64 << 10)
#define START_LEAST_BYTES ((size_t)256)
#define ENTRIES_FIRST_COUNT ((size_t)64)
#define ENTRIES_KEEP_COUNT ((size_t)256)
#define ENTRIES_MANY_COUNT ((size_t)32768)

uint8_t cutter_delimiter(enum walrus_framing framing)
{
    return framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
}

/* With `finishes`, the memory is for the end of a line that was begun, and the share's limit does not apply. */
static bool reserve(const struct cutter *cutter, struct line_start *start, size_t needed, bool finishes)
{
    return needed <= start->capacity || budget_grow(cutter->share, &start->bytes, &start->capacity, needed, finishes);
}

/* A large write of short lines gets its list in few steps, and pages that stay unused cost nothing. */
static bool grow_entries(struct cutter *cutter)
{
    const size_t count = cutter->entry_count;
    const size_t capacity =
        count < ENTRIES_KEEP_COUNT ? MAX(2 * count, ENTRIES_FIRST_COUNT) : MAX(2 * count, ENTRIES_MANY_COUNT);
    struct walrus_slice *entries = spare_allocate(capacity * sizeof *entries);
    if (entries == NULL) {
        return false;
    }
    if (count > 0) {
        memcpy(entries, cutter->entries, count * sizeof *entries);
    }
    free(cutter->entries);
    cutter->entries = entries;
    cutter->entry_capacity = capacity;
    return true;
}

static bool add_entry(struct cutter *cutter, const void *data, size_t length)
{
    if (cutter->entry_count == cutter->entry_capacity && !grow_entries(cutter)) {
        return false;
    }
    cutter->entries[cutter->entry_count++] = (struct walrus_slice){.data = data, .length = length};
    return true;
}

/* Copies the first entry behind the start. The length of the start stays, in case the append fails. */
static int join_first_entry(struct cutter *cutter, struct line_start *start)
{
    struct walrus_slice *first = &cutter->entries[0];
    size_t joined = start->length + first->length;
    if (joined > WALRUS_ENTRY_MAX) {
        return EMSGSIZE;
    }
    if (!reserve(cutter, start, joined, true)) {
        return ENOMEM;
    }
    memcpy(start->bytes + start->length, first->data, first->length);
    *first = (struct walrus_slice){.data = start->bytes, .length = joined};
    return 0;
}

static int prepare_lines(struct cutter *cutter, struct line_start *start, struct walrus_slice data, uint8_t delimiter,
                         bool skips)
{
    struct splitter splitter = splitter_of(data.data, data.length, (char)delimiter);
    const char *at = data.data;
    const char *stop = NULL;
    if (skips) {
        stop = splitter_next(&splitter);
        cutter->still_skips = stop == NULL;
        cutter->skipped_bytes = stop != NULL ? (size_t)(stop - at) + 1 : data.length;
        at += cutter->skipped_bytes;
    }
    while ((stop = splitter_next(&splitter)) != NULL) {
        if (!add_entry(cutter, at, (size_t)(stop - at))) {
            return ENOMEM;
        }
        at = stop + 1;
        if (delimiter == '\n' && (size_t)(splitter.end - at) >= LINES_BYTES_MIN) {
            stop = memrchr(at, '\n', (size_t)(splitter.end - at));
            cutter->has_text = stop != NULL;
            if (cutter->has_text && !add_entry(cutter, at, (size_t)(stop - at))) {
                return ENOMEM;
            }
            at = cutter->has_text ? stop + 1 : at;
            break;
        }
    }
    cutter->tail = (struct walrus_slice){.data = at, .length = (size_t)(splitter.end - at)};

    size_t held_after = cutter->tail.length + (cutter->entry_count == 0 ? start->length : 0);
    if (held_after > WALRUS_ENTRY_MAX) {
        return EMSGSIZE;
    }
    /* This may move the start, so it comes before the join. */
    if (!reserve(cutter, start, held_after, false)) {
        return ENOMEM;
    }
    return cutter->entry_count > 0 && start->length > 0 ? join_first_entry(cutter, start) : 0;
}

int cutter_prepare(struct cutter *cutter, struct line_start *start, struct walrus_slice data,
                   enum walrus_framing framing, bool skips)
{
    cutter->entry_count = 0;
    cutter->has_text = false;
    cutter->tail.length = 0;
    cutter->skipped_bytes = 0;
    cutter->still_skips = false;
    if (framing != WALRUS_FRAMING_WRITE) {
        return prepare_lines(cutter, start, data, cutter_delimiter(framing), skips);
    }
    /* A line that was begun before the framing was changed is an entry of its own. */
    if (start->length > 0 && !add_entry(cutter, start->bytes, start->length)) {
        return ENOMEM;
    }
    return add_entry(cutter, data.data, data.length) ? 0 : ENOMEM;
}

void cutter_commit(const struct cutter *cutter, struct line_start *start)
{
    if (cutter->entry_count > 0) {
        start->length = 0;
    }
    if (cutter->tail.length > 0) {
        INVARIANT(start->length + cutter->tail.length <= start->capacity);
        memcpy(start->bytes + start->length, cutter->tail.data, cutter->tail.length);
        start->length += cutter->tail.length;
    }
}

bool cutter_restore(const struct cutter *cutter, struct line_start *start, struct walrus_slice data)
{
    if (!reserve(cutter, start, data.length, true)) {
        return false;
    }
    if (data.length > 0) {
        memcpy(start->bytes, data.data, data.length);
    }
    start->length = data.length;
    return true;
}

void cutter_trim(struct cutter *cutter, struct line_start *start)
{
    if (cutter->entry_capacity > ENTRIES_KEEP_COUNT) {
        spare_free(cutter->entries);
        cutter->entries = NULL;
        cutter->entry_capacity = 0;
    }
    if (start->capacity > START_KEEP_BYTES && start->length < start->capacity / 8) {
        size_t size = start->length > START_LEAST_BYTES ? start->length : START_LEAST_BYTES;
        budget_shrink(cutter->share, &start->bytes, &start->capacity, size);
    }
}

void cutter_free_start(const struct cutter *cutter, struct line_start *start)
{
    if (start->capacity > 0) {
        budget_shrink(cutter->share, &start->bytes, &start->capacity, 0);
    }
    start->length = 0;
}

void cutter_fini(struct cutter *cutter)
{
    free(cutter->entries);
    *cutter = (struct cutter){0};
}
