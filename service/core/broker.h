/*
 * broker.h - what partitioned topics and a Kafka port keep in a log: partition counts, producers, committed offsets and
 * the brokers of a cluster. The calls work on every back end. On a cluster the changes need level 2.
 *
 * Except for service_offsets_commit(), a call without a topic concerns one log. See docs/internals/broker-state.md.
 */
#ifndef WALRUS_SERVICE_BROKER_H
#define WALRUS_SERVICE_BROKER_H

#include "service/core/service.h"

/* The calls of this header return these two codes for no other reason. Nothing has changed. */
#define SERVICE_E_FENCED WALRUS_E_EXISTS      /* the log has seen a newer epoch */
#define SERVICE_E_OUT_OF_ORDER WALRUS_E_RANGE /* a producer's batch is neither its next one nor a recent one */

/* ---- partitions: walrus_node.partitions has the count, in every lookup and listing ---- */

/*
 * As service_namespace_create(), with a count from 1 to WALRUS_PARTITIONS_MAX. It creates no topic. Such a
 * namespace takes only the topics "0" to its count - 1: any other name is WALRUS_E_INVALID with EPERM.
 */
enum walrus_code service_partitions_create(struct service *service, const char *name,
                                           const struct walrus_attributes *attributes, uint32_t partitions,
                                           struct walrus_error *error);

/*
 * Raises the count of a namespace, which may have none so far; durable on return. The present count succeeds, and a
 * lower one is WALRUS_E_INVALID. service_namespace_remove() removes the count with the namespace.
 */
enum walrus_code service_partitions_grow(struct service *service, const char *name, uint32_t partitions,
                                         struct walrus_error *error);

/* As walrus_topic_split(). Open handles keep the old name, and go on to reach the topic. Needs cluster level 3. */
enum walrus_code service_topic_split(struct service *service, const char *name, uint32_t partitions,
                                     struct walrus_error *error);

/* Where a split takes the topic `name`. Returns `first`, which is no valid name if that would be too long. */
const char *split_topic_name(const char *name, char first[WALRUS_NAME_MAX + 1]);

/* ---- reads that are never stale ---- */

/*
 * As service_lookup() and service_topic_info(), after every change that any node has acknowledged. A node that reaches
 * no majority fails with WALRUS_E_TIMED_OUT, where the plain calls answer from its copy.
 */
enum walrus_code service_lookup_current(struct service *service, const char *name, struct walrus_node *node,
                                        struct walrus_error *error);
enum walrus_code service_topic_info_current(struct service_topic *topic, struct walrus_topic_info *info,
                                            struct walrus_error *error);

/* Likewise, but it waits for a lost majority as long as a write does. `error` must not be NULL. */
enum walrus_code service_topic_info_awaited(struct service_topic *topic, struct walrus_topic_info *info,
                                            struct walrus_error *error);

/* ---- producers ---- */

struct service_producer {
    uint64_t id;           /* below 2^63 */
    uint32_t epoch;        /* below 2^31 */
    uint32_t first_number; /* of the batch's first entry; each entry takes one, and 0 follows 2^31 - 1 */
};

/*
 * Gives an id that no producer has had. It is 63 random bits, because a counter would repeat after a restore from a
 * backup, and shards would have to share it. Two of a million live producers collide with a chance of 1 in 18 million.
 */
enum walrus_code service_producer_id(uint64_t *id, struct walrus_error *error);

/* Whether the topic remembers the producer. It passes no barrier, and is false if the log does not answer. */
bool service_producer_is_known(struct service_topic *topic, uint64_t id);

/* One atomic batch. The struct must not move between service_batch_start() and service_batch_complete(). */
struct service_batch {
    struct service_topic *topic;
    const struct walrus_slice *entries;
    const struct walrus_slice *metadata; /* NULL, or an element for each entry */
    size_t count;
    /* WALRUS_DURABLE, and WALRUS_NONBLOCK for both steps. With a producer, WALRUS_REDRIVEN and WALRUS_KEEP_REPEATS. */
    unsigned flags;
    bool has_producer;
    struct service_producer producer;

    struct walrus_receipt receipt; /* valid once service_batch_complete() has succeeded */
    struct walrus_pending pending; /* private */
};

/*
 * Appends in two steps. Batches that one thread starts keep their order, and one sync covers all that were started.
 * `entries` and `metadata` are needed only during the start. After a successful start, call service_batch_complete()
 * once, before the topic is closed. Either step may report any failure. After WALRUS_E_TIMED_OUT the outcome is
 * unknown.
 *
 * With a producer, the topic compares the batch with that producer's last five. A repeat appends nothing, and succeeds
 * with the first receipt, as durably as `flags` ask. Otherwise the batch must have the next number, or a higher epoch
 * and the number 0. An unknown producer may start anywhere. See SERVICE_E_FENCED and SERVICE_E_OUT_OF_ORDER.
 */
enum walrus_code service_batch_start(struct service_batch *batch, struct walrus_error *error);
enum walrus_code service_batch_complete(struct service_batch *batch, struct walrus_error *error);

/* ---- committed offsets ---- */

#define SERVICE_COMMIT_TEXT_MAX 4096U /* bytes, without the NUL */

struct service_commit {
    struct service_topic *topic;
    int64_t offset;        /* the group's next entry; the cursor gets the nearest retained sequence */
    const char *text;      /* NULL is "" */
    enum walrus_code code; /* the result for this topic */
};

/*
 * Sets the group's cursors, with one mutation and one sync for each log; durable on return. Sets every `code`, and
 * returns the first failure. A deleted topic fails only its own element. A missing group is created as a temporary one,
 * also if `count` is 0. WALRUS_E_BUSY while the group has open cursor handles. A negative offset is stored but moves no
 * cursor. Below cluster level 4, it moves the cursor to the first entry.
 *
 * `epoch` is the coordinator's. Each log remembers the highest, and refuses a lower one with SERVICE_E_FENCED. The
 * epoch 0 always passes: it is for a single server.
 */
enum walrus_code service_offsets_commit(struct service *service, const char *group, uint64_t epoch,
                                        struct service_commit *commits, size_t count, struct walrus_error *error);

/* Checks and remembers `epoch` as a commit does, in the log that has the topic, and changes nothing else. */
enum walrus_code service_offsets_fence(struct service_topic *topic, uint64_t epoch, struct walrus_error *error);

/* Pointers are valid during the call that hands the row out. */
struct service_offset {
    const char *topic;
    int64_t offset;   /* as it was committed, unless a consumer has moved the cursor: see walrus_offset_resume() */
    const char *text; /* likewise; otherwise "" */
};

typedef int service_offset_visitor(const struct service_offset *offset, void *context);

/*
 * Calls `visit` for the group's cursor on `topic`, or for all its cursors if `topic` is NULL. A missing group or cursor
 * gives no row. Never stale, like service_lookup_current().
 */
enum walrus_code service_offsets_list(struct service *service, const char *group, struct service_topic *topic,
                                      service_offset_visitor *visit, void *context, struct walrus_error *error);

/*
 * Calls `visit` for each cursor of the group that has finished entries after its offset. It leaves out the shards that
 * do not answer soon.
 */
enum walrus_code service_repeats_list(struct service *service, const char *group, service_offset_visitor *visit,
                                      void *context, enum read_mode mode, struct walrus_error *error);

/*
 * Reserves a group, which need not exist, for `lease_ms` from now; 0 ends the reservation. Meanwhile
 * service_cursor_open() and service_group_delete() fail for it with WALRUS_E_BUSY, on every node. The call fails with
 * WALRUS_E_BUSY while the group has open cursor handles. It checks `epoch` as a commit does. Call it again to extend
 * the lease. A crash of a single server may end the lease early.
 */
enum walrus_code service_group_reserve(struct service *service, const char *group, uint64_t epoch, uint32_t lease_ms,
                                       struct walrus_error *error);

#define SERVICE_GROUP_IDLE_MS ((uint32_t)7 * 24 * 3600 * 1000)

/*
 * Deletes the temporary groups that have had no commit, reservation or open handle for `idle_ms`, and counts them
 * (`deleted` may be NULL). A use is noted at most once an hour. The coordinator calls this now and then.
 */
enum walrus_code service_groups_expire(struct service *service, uint32_t idle_ms, uint64_t *deleted,
                                       struct walrus_error *error);

/* ---- brokers ---- */

/*
 * Says that `node` (not 0) serves Kafka clients at `address` (at most 300 bytes) for `lease_ms` from now; 0 withdraws
 * it. If no coordinator has a running lease, the node becomes the coordinator with a higher epoch. `*epoch` is the
 * node's epoch if it is the coordinator, and otherwise 0. Epochs grow with the clock, so they also grow from one log
 * to a later one.
 */
enum walrus_code service_broker_announce(struct service *service, uint64_t node, const char *address, uint32_t lease_ms,
                                         uint64_t *epoch, struct walrus_error *error);

struct service_broker {
    uint64_t node;
    const char *address; /* valid during the call that hands the row out */
    uint64_t epoch;      /* 0 unless it is the coordinator */
};

typedef int service_broker_visitor(const struct service_broker *broker, void *context);

/* Calls `visit` for each broker with a running lease, in no order. A node answers from its own copy. */
enum walrus_code service_broker_list(struct service *service, service_broker_visitor *visit, void *context,
                                     enum read_mode mode, struct walrus_error *error);

/*
 * Keeps up to WALRUS_MEMBERS_BYTES_MAX for the next coordinator; empty `bytes` remove them. It checks `epoch` as a
 * commit does, and needs cluster level 3. These two calls work only on a server's own service.
 */
enum walrus_code service_members_store(struct service *service, uint64_t epoch, struct walrus_slice bytes,
                                       struct walrus_error *error);

/* `bytes` has room for that limit. `*size` is 0 if nothing is stored. Never stale. */
enum walrus_code service_members_load(struct service *service, void *bytes, size_t *size, struct walrus_error *error);

#endif
