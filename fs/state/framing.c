#include "fs/state/framing.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "service/core/handover.h"

/* Memory above these is given back after use, so that one big write does not stay with an idle open file. */
#define HELD_KEEP_BYTES ((size_t)64 << 10)
#define SLICES_KEEP_COUNT ((size_t)256)

void framing_init(struct framing *framing, enum walrus_framing mode)
{
    *framing = (struct framing){.mode = mode};
}

void framing_fini(struct framing *framing)
{
    budget_shrink(framing->share, &framing->held, &framing->held_capacity, 0);
    budget_shrink(framing->share, &framing->start, &framing->start_capacity, 0);
    free(framing->slices);
    *framing = (struct framing){.mode = framing->mode};
}

/* With `finishes`, for the end of an entry that was begun. */
static bool reserve_held(struct framing *framing, size_t needed, bool finishes)
{
    return budget_grow(framing->share, &framing->held, &framing->held_capacity, needed, finishes);
}

static bool add_slice(struct framing *framing, const void *data, size_t length)
{
    if (framing->slice_count == framing->slice_capacity) {
        size_t capacity = framing->slice_capacity > 0 ? framing->slice_capacity * 2 : 64;
        struct walrus_slice *slices = realloc(framing->slices, capacity * sizeof *slices);
        if (slices == NULL) {
            return false;
        }
        framing->slices = slices;
        framing->slice_capacity = capacity;
    }
    framing->slices[framing->slice_count++] = (struct walrus_slice){.data = data, .length = length};
    return true;
}

static int delimiter_of(const struct framing *framing)
{
    return framing->mode == WALRUS_FRAMING_NUL ? '\0' : '\n';
}

/* FNV-1a. */
static uint64_t hash_of(const uint8_t *data, size_t length)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < length; i++) {
        hash = (hash ^ data[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

static void drop_line_unless_repeated(struct framing *framing, const uint8_t *data, size_t length)
{
    const struct framing_refusal *refusal = &framing->refusal;
    if (length < refusal->length || hash_of(data, refusal->length) != refusal->hash) {
        framing->dropped_bytes += framing->held_length;
        framing->held_length = 0;
        framing->skips = !refusal->ends_line;
        framing->refusal = (struct framing_refusal){0};
    }
}

static int prepare_lines(struct framing *framing, const uint8_t *data, size_t length)
{
    int delimiter = delimiter_of(framing);
    const uint8_t *at = data;
    const uint8_t *end = data + length;
    const uint8_t *stop;
    if (framing->skips) {
        stop = memchr(at, delimiter, length);
        at = stop != NULL ? stop + 1 : end;
        framing->still_skips = stop == NULL;
        framing->skipped_length = (size_t)(at - data);
    }
    while (at < end && (stop = memchr(at, delimiter, (size_t)(end - at))) != NULL) {
        if (!add_slice(framing, at, (size_t)(stop - at))) {
            return ENOMEM;
        }
        at = stop + 1;
    }
    framing->tail = at;
    framing->tail_length = (size_t)(end - at);

    if (framing->slice_count == 0) {
        size_t grown = framing->held_length + framing->tail_length;
        if (grown > WALRUS_ENTRY_MAX) {
            return EMSGSIZE;
        }
        return reserve_held(framing, grown, false) ? 0 : ENOMEM;
    }
    /* Reserved now because nothing may fail once the entries are appended. */
    struct walrus_slice *first = &framing->slices[0];
    size_t joined = framing->held_length > 0 ? framing->held_length + first->length : 0;
    if (joined > WALRUS_ENTRY_MAX) {
        return EMSGSIZE;
    }
    if (!reserve_held(framing, joined, true) || !reserve_held(framing, framing->tail_length, false)) {
        return ENOMEM;
    }
    if (joined > 0) {
        assert(joined <= framing->held_capacity);
        memcpy(framing->held + framing->held_length, first->data, first->length);
        *first = (struct walrus_slice){.data = framing->held, .length = joined};
    }
    return 0;
}

int framing_prepare(struct framing *framing, const void *data, size_t length)
{
    /* The last write was committed or abandoned; otherwise its bytes would vanish here. */
    assert(framing->slice_count == 0 && framing->tail_length == 0);
    int status;
    framing->start_length = 0;
    framing->lacks_start = false;
    if (framing->is_lost) {
        return EIO;
    }
    if (framing->refusal.status != 0) {
        drop_line_unless_repeated(framing, data, length);
    }
    /* Skipping the rest of the line would report success, although the topic is deleted. */
    if (framing->skips && framing->refusal.status == ESTALE) {
        return ESTALE;
    }
    if (framing->refusal.lacks_start) {
        return EIO;
    }
    if (framing->mode == WALRUS_FRAMING_WRITE) {
        /* A line that was begun before the framing was changed is an entry of its own. */
        status = framing_prepare_held(framing);
        if (status == 0 && !add_slice(framing, data, length)) {
            status = ENOMEM;
        }
    } else {
        status = prepare_lines(framing, data, length);
    }
    if (status != 0) {
        framing_abandon(framing);
    }
    return status;
}

int framing_prepare_held(struct framing *framing)
{
    framing->slice_count = 0;
    framing->tail_length = 0;
    return framing->held_length == 0 || add_slice(framing, framing->held, framing->held_length) ? 0 : ENOMEM;
}

static void trim(struct framing *framing)
{
    if (framing->slice_capacity > SLICES_KEEP_COUNT) {
        free(framing->slices);
        framing->slices = NULL;
        framing->slice_capacity = 0;
    }
    if (framing->held_capacity > HELD_KEEP_BYTES && framing->held_length < framing->held_capacity / 8) {
        budget_shrink(framing->share, &framing->held, &framing->held_capacity,
                      framing->held_length > 256 ? framing->held_length : 256);
    }
}

void framing_keep_start(struct framing *framing)
{
    size_t length = framing->slice_count > 0 ? framing->held_length : 0;
    if (length == 0) {
        return;
    }
    if (length > HELD_KEEP_BYTES ||
        !budget_grow(framing->share, &framing->start, &framing->start_capacity, length, false)) {
        framing->lacks_start = true;
        return;
    }
    memcpy(framing->start, framing->held, length);
    framing->start_length = length;
}

void framing_commit(struct framing *framing)
{
    if (framing->slice_count > 0) {
        framing->held_length = 0;
    }
    if (framing->tail_length > 0) {
        assert(framing->held_length + framing->tail_length <= framing->held_capacity);
        memcpy(framing->held + framing->held_length, framing->tail, framing->tail_length);
        framing->held_length += framing->tail_length;
    }
    framing->refusal.status = 0;
    framing->refusal.lacks_start = false;
    framing->skips = framing->still_skips;
    framing->dropped_bytes += framing->skipped_length;
    framing_abandon(framing);
}

void framing_abandon(struct framing *framing)
{
    framing->slice_count = 0;
    framing->tail_length = 0;
    framing->still_skips = false;
    framing->skipped_length = 0;
    trim(framing);
}

void framing_refuse(struct framing *framing, const void *data, size_t length, int status)
{
    const uint8_t *bytes = data;
    framing->is_lost = false;
    if (framing->mode == WALRUS_FRAMING_WRITE) {
        return;
    }
    if (length == 0) {
        if (framing->refusal.status == 0) {
            framing->refusal = (struct framing_refusal){.status = status, .hash = hash_of(bytes, 0)};
        }
        return;
    }
    /* A write that was refused before its prepare may be the second refused one in a row. */
    if (framing->refusal.status != 0) {
        drop_line_unless_repeated(framing, bytes, length);
    }
    const uint8_t *stop = memchr(bytes, delimiter_of(framing), length);
    size_t first_length = stop != NULL ? (size_t)(stop - bytes) + 1 : length;
    framing->refusal = (struct framing_refusal){.status = status,
                                                .ends_line = bytes[length - 1] == delimiter_of(framing),
                                                .lacks_start = framing->refusal.lacks_start,
                                                .length = first_length,
                                                .hash = hash_of(bytes, first_length)};
}

int framing_end_refused(struct framing *framing)
{
    struct framing_refusal *refusal = &framing->refusal;
    bool tells = refusal->status != 0 && !refusal->reported && framing->held_length > 0;
    refusal->reported = true;
    refusal->ends_line = true;
    if (refusal->status == 0) {
        framing->skips = false;
    } else if (framing->held_length > HELD_KEEP_BYTES) {
        /* A repeat is unlikely by now, and the last close reaches the daemon too late to free this for the writer. */
        framing->dropped_bytes += framing->held_length;
        framing->skips = true;
        refusal->lacks_start = true;
        framing_drop_held(framing);
    }
    return tells ? refusal->status : 0;
}

int framing_end_lost(struct framing *framing)
{
    bool was_lost = framing->is_lost;
    framing->is_lost = false;
    return was_lost ? EIO : 0;
}

bool framing_holds_entry(const struct framing *framing)
{
    return framing->held_length > 0 && framing->refusal.status == 0;
}

/* The two buffers change places, so it cannot fail. */
static void hold_start_again(struct framing *framing)
{
    const struct framing before = *framing;
    framing->held = before.start;
    framing->held_length = before.start_length;
    framing->held_capacity = before.start_capacity;
    framing->start = before.held;
    framing->start_length = 0;
    framing->start_capacity = before.held_capacity;
}

void framing_fail_committed(struct framing *framing, const void *data, size_t length, int status, bool continued_a_line)
{
    framing_drop_held(framing);
    framing_refuse(framing, data, length, status);
    if (framing->start_length > 0) {
        hold_start_again(framing);
    } else {
        /* The start of that line was overwritten, so a repeat cannot continue it. */
        framing->skips = continued_a_line;
        framing->refusal.lacks_start = framing->lacks_start && framing->refusal.status != 0;
    }
}

void framing_drop_held(struct framing *framing)
{
    framing->held_length = 0;
    framing_abandon(framing);
}

void framing_save(const struct framing *framing, struct handover *state)
{
    bool is_long = handover_is_brief(state) && framing->held_length > HANDOVER_BRIEF_BYTES;
    handover_put_bytes(state, "line", framing->held, is_long ? 0 : framing->held_length);
    handover_put_number(state, "line_skips", framing->skips || is_long);
    handover_put_number(state, "line_is_lost", framing->is_lost || is_long);
    handover_put_number(state, "refusal_errno", (uint64_t)framing->refusal.status);
    handover_put_number(state, "refusal_reported", framing->refusal.reported);
    handover_put_number(state, "refusal_ends_line", framing->refusal.ends_line);
    handover_put_number(state, "refusal_lacks_start", framing->refusal.lacks_start);
    handover_put_number(state, "refusal_length", framing->refusal.length);
    handover_put_number(state, "refusal_fnv1a", framing->refusal.hash);
}

int framing_restore(struct framing *framing, const struct handover_record *record)
{
    size_t length = 0;
    const void *held = handover_bytes(record, "line", &length);
    if (!reserve_held(framing, length, true)) {
        return ENOMEM;
    }
    if (length > 0) {
        memcpy(framing->held, held, length);
    }
    framing->held_length = length;
    framing->skips = handover_number(record, "line_skips") != 0;
    framing->is_lost = handover_number(record, "line_is_lost") != 0;
    framing->refusal = (struct framing_refusal){.status = (int)handover_number(record, "refusal_errno"),
                                                .reported = handover_number(record, "refusal_reported") != 0,
                                                .ends_line = handover_number(record, "refusal_ends_line") != 0,
                                                .lacks_start = handover_number(record, "refusal_lacks_start") != 0,
                                                .length = handover_number(record, "refusal_length"),
                                                .hash = handover_number(record, "refusal_fnv1a")};
    return 0;
}
