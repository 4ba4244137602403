/*
 * holds.h - finds the groups that hold back retention=consumed without a cursor, and so have no report of their own.
 *
 * A group with a cursor in one partition holds back the partitions in which it has none. That follows from the reports
 * of topics and cursors.
 */
#ifndef WALRUS_SERVICE_HOLDS_H
#define WALRUS_SERVICE_HOLDS_H

#include "service/core/service.h"

/* Partitions times groups can be millions, so only this many pairs are named. The totals count all. */
#define HOLDS_NAMED_MAX 1000U

struct holds;

struct hold_lag {
    uint64_t entries;
    uint64_t bytes;
};

struct hold_totals {
    uint64_t missing_cursors; /* pairs of a partition and a group that holds it back without a cursor */
    struct hold_lag lag;      /* the sum over these pairs */
    uint64_t lost_positions;  /* cursors that are damaged */
};

struct hold_reader {
    void (*missing_cursor)(const char *partition, const char *group, struct hold_lag lag, void *context);
    /*
     * Only with shards, where the cursors of other partitions may be in another node's reports. It is called for each
     * partition that has a block to free.
     */
    void (*shard_partition)(const char *partition, const char *parent, uint64_t cursors, void *context);
    void *context;
};

/* NULL without memory. */
struct holds *holds_create(void);
void holds_destroy(struct holds *holds);

/* Add the topics in the order of their names, each followed by its cursors. These calls do not use the service. */
void holds_add_topic(struct holds *holds, const char *name, const struct walrus_topic_info *info);
void holds_add_cursor(struct holds *holds, const struct walrus_cursor_info *cursor);

/* Hands out the holds. It leaves out those about which the service cannot answer. False without memory. */
bool holds_read(struct holds *holds, struct service *service, enum read_mode mode, const struct hold_reader *reader,
                struct hold_totals *totals);

#endif
