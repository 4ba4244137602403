/*
 * merge_state.h - what the steps of a merge share.
 *
 * A merge builds a point in a replica's directory from three inputs. The wanted state says which topics there are, and
 * where each begins and ends. The directory has blocks, which are kept where they are sound. A donor, which is another
 * replica's point, has the entries for the holes between them, in blocks of its own layout.
 *
 * 1. merge_find.c reads the wanted state, and the block headers of the directory and of the donor.
 * 2. merge.c chooses the blocks to keep, which leaves the holes.
 * 3. merge_fill.c verifies the donor's entries and writes them into new blocks or packs, in incoming segment files.
 * 4. merge.c writes the manifest. Its catalog is the wanted one, with records for this directory's segment files.
 *
 * No existing byte changes, so a failure or a crash loses nothing. The exception is a full disk, if the caller agrees.
 */
#ifndef WALRUS_STORE_MERGE_STATE_H
#define WALRUS_STORE_MERGE_STATE_H

#include <walrus/walrus_replica.h>

#include "format/manifest.h"
#include "store/backup/entry_walk.h"
#include "store/backup/pack_reader.h"

/* Grows as items are added. */
struct array {
    void *items;
    size_t count;
    size_t capacity;
};

/* Adds a zeroed item. NULL without memory. */
void *array_add(struct array *array, size_t item_bytes);

struct merge_block {
    uint64_t topic_id;
    uint64_t index;
    uint64_t previous_index;
    uint64_t first_sequence;
    uint64_t first_offset;
    uint64_t durable_sequence;
    uint64_t created_ns;
    uint64_t segment;
    uint64_t segment_offset;
    uint64_t bytes;           /* on the disk */
    uint64_t length;          /* the bytes that exist, and later those that are kept */
    struct pack_summary pack; /* all zero: the block is plain */
    uint32_t first_place;
    uint32_t seed;
    uint8_t framing;
    bool superseded;
    bool kept;
};

static inline bool merge_block_is_pack(const struct merge_block *block)
{
    return block->pack.plain_bytes != 0;
}

/* How many bytes a walk through the block may read. */
static inline uint64_t merge_block_plain_bytes(const struct merge_block *block)
{
    return merge_block_is_pack(block) ? block->pack.plain_bytes : block->length;
}

/* The blocks of one topic, by index. Of twins, the pack comes last and supersedes the others. */
struct merge_blocks {
    struct merge_block *items;
    size_t count;
};

struct merge_topic {
    uint64_t id;
    uint64_t first_sequence;
    uint64_t first_offset;
    uint64_t trimmed_ns; /* the time of the entry before the first, or 0 */
    uint64_t next_sequence;
    struct gap_list gaps;
    char *name;
};

/* Entries that must come from the donor. A hole without entries becomes an empty block. */
struct merge_hole {
    const struct merge_topic *topic;
    const struct merge_block *model; /* some block of the topic, for its framing; NULL if the directory has none */
    uint64_t from;
    uint64_t from_offset;
    uint64_t until;
    uint64_t time_ns;        /* of the entry before the hole, or 0 */
    uint64_t previous_index; /* of the kept block before the hole, or else `first_index` */
    uint64_t first_index;    /* the indexes for new blocks */
    uint64_t last_index;     /* a kept block names this one as its predecessor; UINT64_MAX if none follows */
};

/* A segment file of the donor. */
struct donor_file {
    struct io_file file;
    struct merge *merge;
    uint64_t segment;
    uint64_t size;
};

struct merge {
    const struct walrus_merge *request;
    struct walrus_error *error;
    enum walrus_code source_code; /* of a failed read from the donor, which has filled `error` */
    struct io *io;
    bool may_pack;     /* the result's catalog has FORMAT_PACKS */
    bool stores_steps; /* it has FORMAT_LOGGED_TIMES too */
    bool compresses;   /* and compression is on */
    struct manifest wanted;
    struct manifest donor;
    struct merge_topic *topics; /* as in `wanted` */
    struct array own;           /* struct merge_block, by topic and index */
    struct array donated;       /* likewise */
    struct array holes;         /* struct merge_hole */
    struct array segments;      /* struct manifest_segment, of the result */
    struct array ranges;        /* struct manifest_range, of the result */
    uint64_t point_id;
    uint64_t next_segment;
    struct io_file *own_file; /* of the segment that was read last */
    uint64_t own_segment;
    struct donor_file donor_file;
    struct pack_reader pack;
    struct scan_window window;
    struct walrus_copy_progress progress;
};

enum walrus_code merge_no_memory(struct merge *merge);

/* Calls the caller's progress function. */
enum walrus_code merge_report(struct merge *merge);

/* The file stays open until the next call. NULL if it cannot be opened. */
struct io_file *merge_own_file(struct merge *merge, uint64_t segment);

enum walrus_code merge_find_topics(struct merge *merge);
enum walrus_code merge_find_own(struct merge *merge);
enum walrus_code merge_find_donated(struct merge *merge);
struct merge_blocks merge_blocks_of(const struct array *blocks, uint64_t topic_id);

/* The first block after `block` that counts, or NULL. With NULL for `block`, the first one. */
struct merge_block *merge_next_block(struct merge_blocks blocks, const struct merge_block *block);

/* Begins a walk through the entries from `from` up to `until`. `file` is NULL for a block of the donor. */
void merge_walk(struct merge *merge, struct io_file *file, const struct merge_block *block,
                const struct merge_topic *topic, uint64_t from, uint64_t until, struct entry_walk *walk);

/* Adds a block to the result. The segment must be added separately. */
enum walrus_code merge_add_range(struct merge *merge, const struct merge_block *block);

/* An estimate of the bytes that the holes need. */
uint64_t merge_hole_bytes(const struct merge *merge);

/* An estimate of what is needed besides, for the one plain block that is being packed. */
uint64_t merge_working_bytes(const struct merge *merge);

/* Writes and syncs the new blocks, and adds them to the result. */
enum walrus_code merge_fill(struct merge *merge);

#endif
