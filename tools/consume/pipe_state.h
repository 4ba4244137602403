/*
 * pipe_state.h - the state of `walrus pipe --state`, which is one more result of each batch that changes it.
 *
 * The result goes to the topic GROUP.state, and has a version. Only a result for its job's own shard can be read as
 * soon as the job is acknowledged. So further shards of the input get the topics GROUP.state.2 and so on, and the
 * highest version in any of them is the state.
 *
 * Two batches must never both build on one version. The group's max-running keeps most copies of a stage apart, but not
 * those on other shards or on a rotated topic. So a copy first takes its batch, then checks that the group holds no
 * other entry anywhere, and only then reads the state. Of two copies that hold a batch, the later one sees the earlier
 * one, and steps back. A copy that has lost its batch, as to a timeout, cannot store results at all.
 */
#ifndef WALRUS_TOOLS_PIPE_STATE_H
#define WALRUS_TOOLS_PIPE_STATE_H

#include "service/base/buffer.h"
#include "service/core/service.h"

#define STATE_VERSION_BYTES 64

/* Zero-initialize it, set the first group of members, and end it with pipe_state_free(). */
struct pipe_state {
    struct service *log;
    const char *group;
    bool is_replicated;

    struct walrus_slice stored; /* the latest state; it points into `read` */
    uint64_t version;           /* of that; 0 if there is none */
    struct walrus_entries read;
    char home[WALRUS_NAME_MAX + 1]; /* the topic for the result of the present batch */
    struct buffer changed;          /* the payload of that result */
    uint8_t metadata[STATE_VERSION_BYTES];
};

/* Reads the latest state. It is empty if there is none. */
enum walrus_code pipe_state_read(struct pipe_state *state, struct walrus_error *error);

/*
 * Call it once `count` entries of `input` are taken. If `*is_alone` is true on return, the state is read. Otherwise
 * release the entries, and call pipe_state_await_turn().
 */
enum walrus_code pipe_state_begin(struct pipe_state *state, struct service_topic *input, uint64_t count, bool *is_alone,
                                  struct walrus_error *error);

/* Returns when the group holds no entry, or the command is told to stop. */
enum walrus_code pipe_state_await_turn(const struct pipe_state *state, struct walrus_error *error);

/* Reads the command's file. result->topic stays NULL if the state is unchanged. Returns 0 or an errno. */
int pipe_state_collect(struct pipe_state *state, struct walrus_result *result);

/* Frees the space of all versions but the latest. After a failure the next call does that. */
void pipe_state_trim(struct pipe_state *state);

/* Deletes the topics, so that undo can bring them back. */
enum walrus_code pipe_state_reset(const struct pipe_state *state, struct walrus_error *error);

void pipe_state_free(struct pipe_state *state);

#endif
