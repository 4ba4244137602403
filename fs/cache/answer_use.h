/* answer_use.h - how long a thread may be using an answer, for the files behind node_size.h. */
#ifndef WALRUSFS_ANSWER_USE_H
#define WALRUSFS_ANSWER_USE_H

#include "fs/state/node_entry.h"
#include "fs/state/node_table.h"

/* A thread needs microseconds to use an answer. These times allow for one that has to wait for a CPU. */
#define SHORT_PAGE_USE_MS 100
#define WRITE_USE_MS 20

/* The limit of each wait for the answer to another request, and for a thread that gets no CPU. */
#define ANSWER_WAIT_MS 5000

static inline uint64_t now_ms(const struct node_table *table)
{
    return table->clock_ns() / 1000000;
}

static inline void end_use_locked(struct node_table *table, struct answer_use *use)
{
    if (use->until_ms != 0) {
        *use = (struct answer_use){0};
        pthread_cond_broadcast(&table->answer_used);
    }
}

static inline void begin_use_locked(struct node_table *table, const struct node_entry *entry, struct answer_use *use,
                                    pid_t caller, uint64_t until_ms)
{
    *use = (struct answer_use){caller, until_ms};
    table->used_nodes[(unsigned)caller % NODE_USE_SLOTS] = entry->node.node_id;
}

static inline bool may_use_cache(const struct node_entry *entry)
{
    return entry->is_cached || entry->new_reader_count > 0;
}

static inline size_t watched_slots(const struct node_entry *entry)
{
    return entry != NULL && entry->watched != NULL ? WATCHED_SLOTS : 0;
}

#endif
