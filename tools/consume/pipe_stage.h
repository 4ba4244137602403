/* pipe_stage.h - what `walrus pipe` adds to the state of the worker, and how large its batches are. */
#ifndef WALRUS_TOOLS_PIPE_STAGE_H
#define WALRUS_TOOLS_PIPE_STAGE_H

#include "tools/consume/consume_turn.h"
#include "tools/consume/pipe_state.h"

#define PIPE_GROUP_BYTES_MAX 200 /* this leaves room for the names of its state */
#define PIPE_FIRST_BATCH_ENTRIES 100U

/* Zero-initialize. */
struct pipe_stage {
    char group[PIPE_GROUP_BYTES_MAX + 1]; /* of the pair of topics */
    uint32_t batch_entries;               /* of --batch, or 0 */
    uint64_t batch_wait_ns;
    bool has_state;
    struct pipe_state state;

    bool awaits_input;   /* the user knows that the input does not exist yet */
    bool has_started;    /* its input has been open; a follower may open the log again and again */
    uint64_t fastest_ns; /* the shortest run of the command so far */
};

/* True while --batch-wait leaves the lane's entries in the topic. */
bool pipe_lets_batch_fill(struct consume *consume);

/* Call it for a batch that has succeeded. Chooses the size of the next one. */
void pipe_size_batches(struct consume *consume, const struct worker_slot *slot);

#endif
