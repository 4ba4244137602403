/*
 * letters.h - forwards dead letters and results from a shard's transit topics, each once and in order.
 *
 * A transit topic is an idempotent producer, and a letter's sequence is its number. So any node that takes the work
 * over repeats the same batches. Each batch is one letter, and the topic is trimmed before more are sent than the
 * target remembers. A target forgets a producer after a day, so a letter that is old and in doubt is looked for there
 * first.
 */
#ifndef WALRUS_SHARDS_LETTERS_H
#define WALRUS_SHARDS_LETTERS_H

#include "service/core/service.h"

/* What one thread knows of one transit topic. Starts zeroed. */
struct letter_line {
    uint64_t sure_sequence; /* nobody else has sent this letter or a later one, as far as is known; 0: in doubt */
    uint64_t generation;    /* of the producer; it grows after either shard was restored or recovered */
    char target[WALRUS_NAME_MAX + 1]; /* of the last attempt, for messages */
    bool has_results;                 /* likewise: that letter was a job's results */
};

/* The shard of a transit topic. */
struct letter_source {
    /* Tells whether the shard was ever restored or recovered. It is rarely called, and may wait. */
    enum walrus_code (*was_set_back)(void *context, bool *answer, struct walrus_error *error);
    void *context;
};

/* Forwards the next few letters of `transit` through `router`, and trims them. A failure loses none. */
enum walrus_code letters_forward(struct service_topic *transit, struct letter_source source, struct service *router,
                                 struct letter_line *line, struct walrus_error *error);

/* Visits the transit topics in this node's copy of a shard, without waiting. `visit` may call the service. */
typedef void transit_visitor(struct service_topic *transit, const struct walrus_topic_info *info, void *context);
void letters_walk(struct service *replica, transit_visitor *visit, void *context);

struct letter_backlog {
    uint64_t count;
    uint64_t oldest_ns; /* when the oldest was moved; 0 if there is none */
};

/* The letters that wait in this node's copy of a shard. It does not wait for other nodes. */
struct letter_backlog letters_backlog(struct service *replica);

#endif
