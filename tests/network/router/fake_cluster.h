/*
 * fake_cluster.h - a router over logs in this process, with a directory in memory. Each shard has the real fence. A
 * shard that is not attached is reached through a real client and gateway.
 */
#ifndef WALRUS_TESTS_FAKE_CLUSTER_H
#define WALRUS_TESTS_FAKE_CLUSTER_H

#include "network/cluster/machine/fence.h"
#include "network/remote/router/router.h"

#define FAKE_SHARDS 3

struct fake_shard {
    uint64_t id;
    struct service *service;
    struct fence fence;
    atomic_bool is_down; /* it has no majority */
    atomic_bool may_lag; /* until a barrier that waits */
    uint64_t clock_lead_ns;
    atomic_bool parks;               /* the next change in two steps stays pending */
    struct mutation *_Atomic parked; /* that change, which is applied by fake_complete() */
    /* Called once, before the next mutation of this kind. */
    enum mutation_kind hooked_kind;
    void (*hook)(void);
    atomic_uint connections; /* open ones */
};

/* What becomes of an exchange of cursor handles. The last three time out. */
enum fake_exchange {
    EXCHANGE_IS_UNKNOWN,
    EXCHANGE_WORKS,
    EXCHANGE_IS_LOST,
    EXCHANGE_IS_UNANSWERED,
    EXCHANGE_IS_LATE /* it stays in the node's outbox until the next change that works; no barrier waits for it */
};

extern struct fake_cluster {
    enum fake_exchange exchange;
    struct fake_shard shards[FAKE_SHARDS + 1];
    atomic_bool is_sharded;
    atomic_bool is_converting;
    _Atomic uint64_t next_shard;  /* for a new unit; 0: they take turns */
    _Atomic uint64_t stale_shard; /* the answer to every find that is not current; 0: the right one */
} fake;

/* All shards are attached. With `keeps_units`, the directory is that of the last cluster. */
struct service *fake_open(const struct walrus_options *options, bool keeps_units);
void fake_close(struct service *router);

/* Closes the fences, and assigns the first shard's top-level names. */
void fake_convert(void);

void fake_complete(struct fake_shard *shard);

/* Ends an assignment, as the directory's leader does for a unit that is gone. */
void fake_retire(const char *unit);

#endif
