/*
 * guessed_rules.h - takes a job under the group's rules, usually without reading them first.
 *
 * On a cluster, reading the rules before a take waits for another machine. So a consumer takes with the rules of its
 * last take, and checks them afterwards. Reading them then does not wait: the cursor's shard has applied the take, and
 * a client has got the settings with its reply. If the present rules would have led to another result, the consumer
 * releases the job, reads the rules and takes again. The log counts each take of a repeated job, so a guess stops
 * before a job that is about to reach its limit.
 */
#ifndef WALRUS_SERVICE_GUESSED_RULES_H
#define WALRUS_SERVICE_GUESSED_RULES_H

#include "service/consumer/consumer.h"

struct rule_source {
    /* Reads the group's present rules, as they apply to the user. May wait. */
    enum walrus_code (*read)(void *context, struct consumer_rules *rules, struct walrus_error *error);
    void *context;
    uid_t uid;   /* the user for whom the consumer takes */
    bool is_far; /* another machine has the topic */
    /* As in struct consumer_rules. */
    uint32_t batch_entries;
    size_t batch_bytes;
};

/* As consumer_take(). `rules` gets the rules that have applied to the take. */
enum walrus_code consumer_take_by_rules(struct consumer *consumer, const struct rule_source *source,
                                        struct consumer_rules *rules, struct walrus_entries *entries,
                                        struct consumer_tally *tally, struct walrus_error *error);

#endif
