/*
 * coordinator.h - the groups that this node coordinates: their table, their timers and their reservations in the log.
 *
 * Lock order: an entry's turn, then the mutex. No thread calls the service while it holds the mutex.
 */
#ifndef WALRUS_KAFKA_COORDINATOR_H
#define WALRUS_KAFKA_COORDINATOR_H

#include <pthread.h>
#include <stdatomic.h>

#include "network/kafka/groups/group.h"
#include "network/kafka/wire/request.h"

#define LIVE_GROUPS_MAX 4096U    /* that have members */
#define STORED_GROUPS_MAX 16384U /* a commit creates no group in a log that has so many */

/* A group that has members or a request under way. */
struct group_entry {
    char name[WALRUS_NAME_COMPONENT_MAX + 1];
    /*
     * Commits share the turn from their check until they are stored. Whatever reads the offsets or changes the
     * reservation takes it alone, so a partition's next owner sees every commit of its former owner.
     */
    pthread_rwlock_t turn;
    atomic_bool may_repeat; /* a cursor has finished entries after its offset, so each join is checked */
    /* The mutex guards the rest. */
    struct group group;
    uint32_t uid;         /* of the login that joined first */
    uint64_t offsets_sum; /* on a single server: as it was at the last stop */
    unsigned visits;
    bool is_reserved;
    uint64_t renew_ms;
    UT_hash_handle hh;
};

struct coordinator_thread {
    pthread_t id;
    pthread_cond_t wake;
    bool is_started;
};

struct kafka_groups {
    const struct kafka_site *site;
    pthread_mutex_t mutex; /* guards all that follows */
    struct group_pool pool;
    struct group_entry *entries;
    struct missed_topic *missed;
    uint64_t epoch;        /* 0 on a single server, and on a node that is not the coordinator */
    uint64_t lease_end_ms; /* this node coordinates until then */
    uint64_t timer_due_ms; /* the earliest due_ms of a group */
    size_t stored_count;   /* of the log's groups at counted_ms, plus those that commits have created since */
    uint64_t counted_ms;
    bool must_resign;      /* the epoch is of no more use */
    bool has_renewer_work; /* a group has become empty */
    bool is_stopping;
    struct coordinator_thread timer;     /* applies the timeouts, and never waits for the log */
    struct coordinator_thread renewer;   /* renews and ends reservations, and deletes idle groups */
    struct coordinator_thread announcer; /* only in a cluster */
    struct coordinator_thread watcher;   /* likewise; checks the missed topics */
};

/* One request's use of a group. */
struct visit {
    struct kafka_groups *groups;
    const struct kafka_request *request; /* NULL for the renewer */
    struct group_entry *entry;
    uint64_t epoch;
};

enum walrus_code coordinator_start(const struct kafka_site *site, struct kafka_groups **groups,
                                   struct walrus_error *error);
void coordinator_stop(struct kafka_groups *groups);

/* The watcher's thread, in missed.c. It rebalances groups when their missed topics are back. */
void *missed_topics_watch(void *context);

/* Where clients find the coordinator. Fails while there is none. */
enum kafka_error coordinator_locate(struct kafka_groups *groups, struct kafka_broker *broker);

/* Checks the name, that the login has one of `rights`, and that this node coordinates. After success, end the visit. */
enum kafka_error visit_begin(struct visit *visit, struct kafka_groups *groups, const struct kafka_request *request,
                             struct walrus_slice name, unsigned rights);
void visit_end(struct visit *visit);

/*
 * Takes the mutex, also when it fails. It fails if the node no longer coordinates, or if the members belong to another
 * user. visit_unlock() lets the timer see what has changed.
 */
enum kafka_error visit_lock(struct visit *visit);
void visit_unlock(struct visit *visit);

/* The two calls below need the turn, held alone. This one keeps the mount's consumers out. BUSY: they came first. */
enum walrus_code visit_reserve(struct visit *visit, struct walrus_error *error);

/* Ends the reservation if the group has no members. */
void visit_release(struct visit *visit);

/* The group's error for the result of a call of the service. It gives up the epoch if the log has refused that. */
enum kafka_error visit_error(struct visit *visit, enum walrus_code code, const struct walrus_error *error);

#endif
