/* pipe_stage.h - what `walrus pipe` adds to the state of the worker of `walrus consume`. */
#ifndef WALRUS_TOOLS_PIPE_STAGE_H
#define WALRUS_TOOLS_PIPE_STAGE_H

#include "tools/consume/output_group.h"
#include "tools/pipe/pipe_value.h"

#define PIPE_FIRST_BATCH_ENTRIES 100U

/* What a pipe remembers of its command and its output (pipe_record.h). */
struct pipe_record {
    uint64_t command;      /* a hash of its words; 0 if there is no record */
    uint64_t seen_lines;   /* that the command has finished in its trial */
    uint64_t tried_lines;  /* those of them that have given output */
    uint64_t output_id;    /* of the topic or partitioned topic */
    uint64_t result_count; /* that the pipe has stored there */
    bool has_succeeded;    /* this command, at least once */
    bool is_binding;       /* a command has succeeded, and no run has failed since */
    bool is_redoing;       /* --redo has begun, and the next run must finish it */
};

/* The batch after the running one (pipe_ahead.h). */
struct pipe_ahead {
    struct walrus_entries entries; /* their count is 0 if there is none; only the first is filled */
    struct job_input input;
    struct worker_slot *slot; /* once its command runs */
    bool has_looked;          /* for the running batch */
    unsigned chain_length;    /* batches since the last take */
    struct walrus_entries read;
    struct buffer text;
};

/* Zero-initialize. */
struct pipe_stage {
    struct consume consume; /* first, so that the hooks can convert it */

    /* The command line */
    char group[PIPE_GROUP_BYTES_MAX + 1]; /* of the pair of topics */
    uint32_t batch_entries;               /* of --batch, or 0 */
    uint64_t batch_wait_ns;
    uint64_t tick_ns;
    bool has_state;
    bool needs_trial;
    bool is_changed; /* --changed; it and the next apply only to the start */
    bool redoes;
    uint64_t command; /* as in the record */

    struct pipe_value state;
    struct walrus_slice given_state; /* to the next command */
    struct pipe_value record_value;
    struct pipe_record record;
    bool lacks_record; /* the user may not create its topic */
    struct pipe_ahead ahead;
    bool overlaps; /* the log lets it claim a batch ahead */

    char tick_name[WALRUS_NAME_MAX + 1];
    uint64_t input_ns;  /* when it last had entries of the input */
    uint64_t ticked_ns; /* when it last had those or a tick */

    bool awaits_input;        /* the user knows that the input does not exist yet */
    bool has_started;         /* its input has been open; a follower may open the log again and again */
    bool is_proven;           /* the command has succeeded, perhaps only in a probe */
    bool has_held_back;       /* a line that has failed before that */
    uint64_t fastest_ns;      /* the shortest run of the command so far */
    size_t timed_state_bytes; /* in that run */
    uint64_t most_entries;    /* that the command handles in its time */
    uint64_t rests_until_ns;  /* because its state is large */
    int refusal;              /* the exit code, if it has refused the command */
};

static inline struct pipe_stage *pipe_of(struct consume *consume)
{
    return (struct pipe_stage *)consume;
}

#endif
