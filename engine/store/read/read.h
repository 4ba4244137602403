/*
 * read.h - the read path: position → block → place → bytes → records, verified → caller. Sealed blocks and the tail are
 * read alike; what readers may see is decided once, by the view taken at the start.
 */
#ifndef WALRUS_STORE_READ_H
#define WALRUS_STORE_READ_H

#include <stdbool.h>

#include <walrus/walrus.h>
#include <walrus/walrus_lines.h>

#include "format/metadata.h"
#include "format/record_header.h"
#include "store/topic/topic.h"

/* Where an entry stands on disk. Zero-initialised it is nowhere; read_leave() ends its use. */
struct entry_place {
    struct block *block; /* held while it is set */
    uint64_t block_end;  /* sequence at which the next block goes on */
    uint64_t place;      /* of its record, or of the damage that took it */
    bool misplaced;      /* a record that holds stands there all the same, but does not belong there (block_runs.c) */
};

/*
 * Finds the entry position->sequence (below the topic's end), with the position's hints or by walking its block; the
 * place before is left. WALRUS_E_DAMAGED when no block has it, WALRUS_E_RANGE when it is not retained any more.
 */
enum walrus_code read_locate(struct walrus_topic *topic, const struct walrus_position *position, struct entry_place *at,
                             struct walrus_error *error);

/* The same for an entry whose place the position knows, or that is the first of its block; false: it is not. Reads
 * nothing. */
bool read_locate_known(struct walrus_topic *topic, const struct walrus_position *position, struct entry_place *at);

/* The reader's next entry is `sequence`. If that is after its pack, the cache need not keep the pack's last frame. */
void read_note_progress(const struct entry_place *at, const struct topic_view *view, uint64_t sequence);

/* Lets go of the block. */
void read_leave(struct walrus_topic *topic, struct entry_place *at);

/*
 * How much to read from the place on, which is at `offset` of the stream, for so many bytes of it. What the block holds
 * before it tells: headers are much or little, as entries are short or long. Too little costs another small read, too
 * much is copied for nothing.
 */
uint64_t read_room(const struct entry_place *at, uint64_t offset, uint64_t stream_bytes);

/* Each fills the error for an entry that is not retained, damaged or unreadable. */
enum walrus_code read_out_of_range(struct walrus_topic *topic, uint64_t sequence, const struct topic_view *view,
                                   struct walrus_error *error);
enum walrus_code read_damaged(struct walrus_topic *topic, const struct block *block, uint64_t place, uint64_t sequence,
                              const char *what, struct walrus_error *error);
enum walrus_code read_failed(struct walrus_topic *topic, const struct block *block, uint64_t place, uint64_t sequence,
                             int rc, struct walrus_error *error);

/* As the next, but the metadata keeps the field of a producer. */
enum walrus_code topic_read_with_producers(struct walrus_topic *topic, struct walrus_position *position,
                                           const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                           struct walrus_error *error);

/* walrus_read_entries(), arguments checked. */
enum walrus_code topic_read_entries(struct walrus_topic *topic, struct walrus_position *position,
                                    const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                    struct walrus_error *error);

/* walrus_read_lines(), likewise. */
enum walrus_code topic_read_lines(struct walrus_topic *topic, struct walrus_position *position,
                                  const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                  struct walrus_error *error);

/* walrus_read_stream(); with `cached`, walrus_read_stream_cached() */
enum walrus_code topic_read_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset,
                                   void *buffer, size_t size, bool cached, size_t *got, struct walrus_error *error);

/* While entries are collected, items[].data are offsets in the buffer, which may move; entries_settle() makes them
 * pointers. */
void entries_reset(struct walrus_entries *entries);
/* Returns the code of a call, which hands out nothing if it failed. NULL is allowed. */
static inline enum walrus_code entries_outcome(struct walrus_entries *entries, enum walrus_code code)
{
    if (code != WALRUS_OK && entries)
        entries_reset(entries);
    return code;
}
/* Their length in the stream, without the last delimiter. */
static inline uint64_t entries_stream_bytes(const struct walrus_entries *entries)
{
    if (entries->count == 0)
        return 0;
    const struct walrus_entry *last = &entries->items[entries->count - 1];
    return last->offset + last->length - entries->items[0].offset;
}
bool entries_reserve(struct walrus_entries *entries, size_t more_bytes);
bool entries_grow_items(struct walrus_entries *entries);
static inline bool entries_add(struct walrus_entries *entries, size_t buffer_offset, size_t length, uint64_t sequence,
                               uint64_t offset, uint64_t time_ns)
{
    if (entries->count == entries->items_capacity && !entries_grow_items(entries))
        return false;
    entries->items[entries->count++] = (struct walrus_entry){.data = (const void *)buffer_offset,
                                                             .length = length,
                                                             .sequence = sequence,
                                                             .offset = offset,
                                                             .time_ns = time_ns};
    return true;
}
bool entries_add_copy(struct walrus_entries *entries, const struct walrus_entry *entry);
void entries_settle(struct walrus_entries *entries);

/* How many entries at most. */
static inline size_t read_limits_entries(const struct walrus_read_limits *limits)
{
    return limits->max_entries ? limits->max_entries : WALRUS_BATCH_ENTRIES_MAX;
}

/*
 * max_bytes counts only payloads, so metadata has a limit of its own: a read ends with the entry that takes its metadata
 * over this many bytes.
 */
static inline size_t read_limits_metadata(const struct walrus_read_limits *limits)
{
    return (size_t)max_u64(limits->max_bytes, (size_t)1 << 20);
}

/* Whether that limit has ended the read of these settled entries. */
bool entries_have_most_metadata(const struct walrus_entries *entries, const struct walrus_read_limits *limits);

/* Whether one more entry of this length may join. */
static inline bool read_limits_allow(const struct walrus_read_limits *limits, uint32_t delimiter_bytes,
                                     const struct walrus_entries *entries, size_t length)
{
    if (entries->count == 0)
        return true;
    /* The entries are consecutive, so their sequences and offsets tell how much they are, also if lines are joined. */
    const struct walrus_entry *first = &entries->items[0];
    const struct walrus_entry *last = &entries->items[entries->count - 1];
    const uint64_t count = last->sequence + 1 - first->sequence;
    if (count >= read_limits_entries(limits))
        return false;
    uint64_t used = last->offset - first->offset + last->length;
    if (limits->count_delimiters)
        return used + delimiter_bytes + length + delimiter_bytes <= limits->max_bytes;
    return used - (count - 1) * delimiter_bytes + length <= limits->max_bytes;
}

#endif
