/*
 * letter_targets.h - refuses a move to another shard that one log would refuse.
 *
 * A shard cannot see a target on another shard. It acknowledges the job and keeps the letter in transit, where a letter
 * for an unfit target would wait for ever. So the router looks first. Without an answer, the move goes on.
 */
#ifndef WALRUS_ROUTER_LETTER_TARGETS_H
#define WALRUS_ROUTER_LETTER_TARGETS_H

#include "service/remote/router/router_state.h"

/* What a cursor remembers of its last look, if that found no obstacle. Starts zeroed. */
struct target_memo {
    _Atomic uint64_t key; /* of the settings and of the router's count of changes */
    _Atomic uint64_t until_ms;
};

struct target_verdict {
    struct walrus_error refusal; /* its code is WALRUS_OK if the mutation may move letters */
    uint32_t max_deliveries;     /* the limit that a refused take must obey by itself */
};

/*
 * For any mutation of a cursor of `group` in the router's topic `source`. Fails if the mutation is nothing but a
 * refused move. A take or a return with a refused target is changed so that it moves nothing.
 */
enum walrus_code letter_targets_check(struct service_topic *source, const char *group, struct target_memo *memo,
                                      struct mutation *change, struct target_verdict *verdict,
                                      struct walrus_error *error);

/* After such a take on `inner`: gives a job back that should have moved, and fails with the refusal. */
enum walrus_code letter_targets_end_take(struct service_cursor *inner, struct walrus_entries *taken,
                                         const struct target_verdict *verdict, struct walrus_error *error);

#endif
