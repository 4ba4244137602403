/* packer_queue.h - the topics that the packer has to look at. The packer itself is in pack/packer.h. */
#ifndef WALRUS_STORE_PACKER_QUEUE_H
#define WALRUS_STORE_PACKER_QUEUE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus_compress.h>

#include "base/thread.h"
#include "store/state/topic_state.h"

struct pack_builder;

struct packer {
    struct walrus_log *log;
    void *(*run)(void *packer); /* the body of the thread; NULL: the log has no threads */
    _Atomic(enum walrus_compression) setting;
    _Atomic uint64_t delay_ns;
    _Atomic unsigned stops;       /* callers that wait for the thread to cut its round short */
    pthread_mutex_t round_lock;   /* held over a round, by the thread or by a caller */
    struct pack_builder *builder; /* round_lock; NULL while there is nothing to pack */
    uint64_t backlog_bytes_max;   /* with more in finished blocks, the thread trades size for speed */
    bool is_far_behind;           /* round_lock; that was so when the round began */
    bool was_out_of_turn;         /* round_lock; the last round packed only the largest topic */
    uint64_t out_of_turn_ns;      /* round_lock; after a failure, no pack out of turn before this monotonic time */
    struct worker_thread worker;
    /* its lock */
    bool started;
    struct walrus_topic *due; /* to be looked at now */
    size_t due_count;
    struct walrus_topic *dated; /* to be looked at when their packing.due_ns has come */
    uint64_t earliest_ns;       /* at or before all those dates */
};

static inline bool packer_is_on(const struct packer *packer)
{
    return atomic_load(&packer->setting) == WALRUS_COMPRESSION_ON;
}

/* The topic may have blocks that wait to be packed. Takes no lock but the packer's. */
void packer_note_topic(struct packer *packer, struct walrus_topic *topic);
/* The same from a date on. An earlier date stays. */
void packer_note_date(struct packer *packer, struct walrus_topic *topic, uint64_t due_ns);
/* Nobody refers to the topic any more. */
void packer_forget_topic(struct packer *packer, struct walrus_topic *topic);

/* These need the packer's lock. */
void packer_queue_due_locked(struct packer *packer, uint64_t now_ns);
/* Takes the first topic out of the list of due ones, with a reference. NULL: there is none. */
struct walrus_topic *packer_next_locked(struct packer *packer, bool (*try_acquire)(struct walrus_topic *topic));
void packer_wake_locked(struct packer *packer);

#endif
