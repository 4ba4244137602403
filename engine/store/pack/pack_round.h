/*
 * pack_round.h - replaces finished blocks by packs. The blocks of a round share its two syncs.
 *
 *   step                                              after a crash there
 *   1. make the block's entries durable, and encode    nothing has changed
 *   2. write the pack without its header, and sync     the plain block counts, and the open frees the rest
 *   3. write the header, and sync                      a valid header proves that the pack is whole
 *   4. replace the block in its topic's list           both exist, and the open frees the plain one
 *   5. the janitor frees it after its last reference   likewise, but a part of the plain one may be gone
 *
 * The caller holds the packer's round_lock.
 */
#ifndef WALRUS_STORE_PACK_ROUND_H
#define WALRUS_STORE_PACK_ROUND_H

#include "store/pack/pack_pace.h"
#include "store/state/log_state.h"

struct pack_switch;

/* Set the first three fields, and zero the others. */
struct pack_round {
    struct walrus_log *log;
    struct pack_pace *pace; /* NULL: a caller waits for the round, so it does not run in the background */
    bool is_brief;          /* the caller is about to close the log, and another process may be waiting for it */
    uint64_t done_bytes;    /* as in struct walrus_packing */
    uint64_t saved_bytes;
    /* private */
    struct pack_switch *switches;
    size_t count;
    size_t capacity;
    bool is_prepared;
    bool is_short_of_space;
};

static inline bool pack_round_is_in_background(const struct pack_round *round)
{
    return round->pace != NULL;
}

/* Whether packing can free space here at all. After a failed sync, the cache may show what the disk does not have. */
enum walrus_code pack_round_check_log(struct walrus_log *log, struct walrus_error *error);

/* Call it before the block is sealed. It finds out whether the file system can free the block. */
enum walrus_code pack_round_prepare(struct pack_round *round, const struct block *block, struct walrus_error *error);

bool pack_round_is_full(const struct pack_round *round);

/* Whether so little is free that packs may need the ballast. */
bool pack_round_disk_is_full(const struct walrus_log *log);

/* Whether the disk and the ballast have room for a pack of any size that the block can need. */
bool pack_round_has_room(struct walrus_log *log, const struct block *block);

/*
 * Steps 1 and 2 for a block that takes no more entries. The caller holds a reference to it. A block that cannot be
 * packed is marked to stay plain, which is no failure. WALRUS_E_WOULD_BLOCK: try again later.
 */
enum walrus_code pack_round_add(struct pack_round *round, struct walrus_topic *topic, struct block *block,
                                uint64_t end_sequence, struct walrus_error *error);

/* The other steps. After a failure the plain blocks stay. */
enum walrus_code pack_round_finish(struct pack_round *round, struct walrus_error *error);

#endif
