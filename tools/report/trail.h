/*
 * trail.h - the places to which a follower can go back after its log has lost entries.
 *
 * A seek by time cannot find the first new entry, because a clock that is behind makes new entries look old. So a
 * follower records the sequences and times that it has passed, and goes back to the last one that the log still has.
 * The record is bounded: older places are further apart.
 */
#ifndef WALRUS_TOOLS_TRAIL_H
#define WALRUS_TOOLS_TRAIL_H

#include "service/base/buffer.h"
#include "service/core/topic_history.h"

/* Starts zeroed. A lack of memory only makes the follower go back further. */
struct trail {
    struct buffer steps; /* by ascending sequence */
    uint64_t confirmed;  /* steps after this sequence may have been read from the new history */
};

/* Call it after each read. */
void trail_add(struct trail *trail, const struct walrus_entries *entries);

/* Call it when the log is known to have `mark`, and all reads so far were earlier. The follower is at `sequence`. */
void trail_confirm(struct trail *trail, struct topic_mark mark, uint64_t sequence);

/*
 * Finds the last confirmed place before which the log is unchanged, or else the first retained entry. Forgets all
 * later places.
 */
enum walrus_code trail_go_back(struct trail *trail, struct service_topic *topic, const struct walrus_topic_info *info,
                               uint64_t *sequence, struct walrus_error *error);

/* The trail is then empty, and can be used again. */
void trail_free(struct trail *trail);

#endif
