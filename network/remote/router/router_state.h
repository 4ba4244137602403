/* router_state.h - what the files of the router share. */
#ifndef WALRUS_ROUTER_ROUTER_STATE_H
#define WALRUS_ROUTER_ROUTER_STATE_H

#include "service/request/connection.h"
#include "service/core/backend.h"
#include "network/remote/router/router.h"

#define ROUTER_HINTS 4096U
#define BACKUP_REQUESTS 4U

/* Takes a name and its shard, twice. The advice comes first, because long names are cut. */
#define ACROSS_SHARDS_FORMAT                                                                                           \
    "a batch cannot span shards; keep its topics in one namespace, or create them with 'walrus topic create --with': " \
    "'%.60s' is on shard %u, and '%.60s' on shard %u"

/* One way to a shard. A shard has two only while it changes from one to the other. */
struct route {
    struct routed_shard *shard;
    struct service *service; /* NULL until a call needs the client */
    unsigned side;           /* its place in the shard, and in each handle */
    uint16_t generation;     /* marks the hints in positions */
    bool is_local;
    atomic_bool may_lag; /* behind what callers have seen on the previous route */
    unsigned user_count; /* guarded by the shard's mutex, as is the next */
    unsigned change_count;
};

struct routed_shard {
    struct router *router;
    uint64_t id;
    pthread_mutex_t mutex; /* for the rest, and for the inner handles; never held while a service may wait */
    pthread_cond_t changed;
    struct route routes[2];
    unsigned side;       /* of the route for new calls */
    bool is_switching;   /* one thread replaces the route, or renews watches */
    bool holds_changes;  /* that thread keeps changes and cursors from being used */
    bool lacks_watches;  /* some could not be renewed */
    unsigned idle_ticks; /* of the sweeper, since the last call */
    struct service_topic *topics;
    struct routed_watch *watches;
    struct routed_cursor *cursors;
    struct service *spare_client; /* of an interrupted switch, while cursors may have their jobs there */
    unsigned spare_count;         /* of the cursors' handles that are not on the current route */
};

struct routed_topic {
    struct service_topic face; /* first */
    struct routed_shard *shard;
    struct service_topic *_Atomic inner[2]; /* by side; NULL until a call needs it */
};

struct passed_request {
    struct router *router;
    const char *name;
};

struct router {
    struct connection face; /* first, for service_connection_fd() and service_is_cut_off() */
    struct router_config config;
    struct service *service;
    struct passed_request backup_requests[BACKUP_REQUESTS];
    atomic_bool is_sharded;
    atomic_bool is_converted;             /* the directory has answered */
    _Atomic uint64_t epoch;               /* this node's last as the coordinator of Kafka groups */
    _Atomic uint64_t hints[ROUTER_HINTS]; /* where names were last found: a hash, with the shard in its low byte */
    pthread_mutex_t mutex;                /* for the sweeper's three fields; taken after a shard's */
    pthread_cond_t closing;
    pthread_t sweeper;
    bool has_sweeper;
    bool is_closing;
    struct routed_shard shards[SHARDS_MAX + 1];
};

/* ---- routes.c ---- */

enum route_use {
    USE_READ,
    USE_CHANGE /* also any use of a cursor. It waits during a switch, so a thread must not have two */
};

bool router_has_shards(struct router *router);

/* True if a local service answers for the shard at the moment. */
bool shard_is_local(struct routed_shard *shard);

enum walrus_code route_enter(struct routed_shard *shard, enum route_use use, struct route **route,
                             struct walrus_error *error);
void route_leave(struct route *route, enum route_use use);

/* Passes the barrier, and has the route's service answer. The query has that service's handles. */
enum walrus_code route_ask(struct route *route, struct query *query, enum barrier_reason reason,
                           struct walrus_error *error);

/* For a query without an answer. Only a replica in this process gets it, and it never waits for another node. */
void shard_tell_local(struct routed_shard *shard, const struct query *query);

/* The shard whose change this thread is telling listeners of, or NULL. Such a thread must not wait. */
struct routed_shard *route_telling(void);

/* For an operation without handles. They wrap the topic that it opens. */
enum walrus_code shard_ask(struct router *router, uint64_t shard, const struct query *query, enum barrier_reason reason,
                           struct walrus_error *error);
enum walrus_code shard_submit(struct router *router, uint64_t shard, const struct mutation *mutation, uint64_t ticket,
                              struct walrus_error *error);

void routes_init(struct router *router);
void routes_fini(struct router *router);

/* ---- routed_topics.c ---- */

static inline struct routed_topic *routed(const struct service_topic *topic)
{
    return (struct routed_topic *)topic;
}

/* Makes the router's handle for one of the route's service. Closes that on failure. */
enum walrus_code routed_topic_wrap(struct route *route, struct service_topic *inner, struct service_topic **topic,
                                   struct walrus_error *error);

/* A further handle, which is not open on any route yet. NULL without memory. */
struct service_topic *routed_topic_clone(const struct service_topic *topic);

/* The handle on this route. WALRUS_E_DELETED if it must be opened, and its name stands for none or another. */
enum walrus_code routed_topic_on_route(struct service_topic *topic, struct route *route, struct service_topic **inner,
                                       struct walrus_error *error);

enum walrus_code routed_topic_ask(const struct query *query, enum barrier_reason reason, struct walrus_error *error);

/* For a mutation with a topic, or with a batch that is not empty. */
enum submit_outcome routed_topic_submit(struct mutation *mutation);
/* Submits `own` in place of `outer`. If the outcome is pending, its completion leaves the route. */
enum submit_outcome route_submit_deferred(struct route *route, const struct mutation *own, struct mutation *outer);

void routed_topic_close(struct service_topic *topic);
void routed_topic_linger(struct service_topic *topic, enum walrus_linger linger);

/* Closes the inner handles of a route that has no user. */
void routed_topics_leave_route(struct route *route);

/* ---- routed_watches.c ---- */

enum walrus_code routed_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
enum walrus_code routed_watch_job(struct service_topic *topic, const struct walrus_awaited_job *job,
                                  void (*wake)(void *context), void *context, void **own, struct walrus_error *error);
void routed_watch_destroy(void *own);

/* For the thread that switches: puts each watch that is not on the current route there, and wakes it. */
void routed_watches_renew(struct routed_shard *shard);

/* ---- routed_cursors.c ---- */

enum walrus_code routed_cursor_ask(const struct query *query, enum barrier_reason reason, struct walrus_error *error);
enum walrus_code routed_cursor_submit(const struct mutation *mutation, struct walrus_error *error);
/* For a deferred acknowledgement. It would wait unless the shard is on this node. */
enum submit_outcome routed_cursor_defer(struct mutation *mutation);

/*
 * The steps of a switch, for its thread while it holds the changes. A step fails only in an outage.
 *
 * - settle: completes an earlier switch that an outage has interrupted. `current` is the local route then.
 * - prepare: opens a spare handle for each cursor on the other route.
 * - exchange: moves the jobs there. After a failure, each cursor's jobs are in either of its two handles.
 * - commit: makes the spare handles the current ones. With `keeps_old`, the old ones become the spares.
 * - drop_spares: closes the spare handles, with all that they hold.
 */
enum walrus_code routed_cursors_settle(struct route *current, struct walrus_error *error);
enum walrus_code routed_cursors_prepare(struct route *fresh, struct walrus_error *error);
enum walrus_code routed_cursors_exchange(struct route *old, struct route *fresh, struct walrus_error *error);
void routed_cursors_commit(struct routed_shard *shard, bool keeps_old);
void routed_cursors_drop_spares(struct routed_shard *shard);

/* Frees the handles that were left open. The service of the shard closes its own. */
void routed_cursors_free(struct routed_shard *shard);

/* From here on the cluster is sharded, except for dispatch.c, and `error` is never NULL. */

/* ---- units.c: the directory. WALRUS_E_WOULD_BLOCK means that the conversion has not ended. ---- */

enum walrus_code units_find(struct router *router, const char *name, bool is_current, struct assignment *assignment,
                            struct walrus_error *error);
enum walrus_code units_assign(struct router *router, const struct assignment_wish *wish, struct assignment *assignment,
                              struct walrus_error *error);
enum walrus_code units_count_shards(struct router *router, bool is_current, unsigned *count,
                                    struct walrus_error *error);

struct unit {
    const char *name; /* the last component */
    uint64_t shard;
};

/* Starts zeroed. End it with units_free(), also after a failure. */
struct unit_list {
    struct unit *units; /* sorted by name */
    size_t count;
    struct buffer bytes;
};

/* Lists the current top-level units if `topic` is "", or else that topic's partitions. */
enum walrus_code units_list(struct router *router, const char *topic, struct unit_list *list,
                            struct walrus_error *error);
void units_free(struct unit_list *list);

/* 0 if the name is not in the list. */
uint64_t units_shard_of(const struct unit_list *list, const char *name);

/* A set of names, which starts as NULL and borrows them. End it with units_forget(). */
enum walrus_code units_see(void **seen, const char *name, bool *is_new, struct walrus_error *error);
bool units_have_seen(void *seen, const char *name);
void units_forget(void *seen);

/* Copies the first component of a valid name. True if the name has further ones. */
bool units_top(const char *name, char top[WALRUS_NAME_COMPONENT_MAX + 1]);
enum walrus_code units_check_name(const char *name, struct walrus_error *error);
uint64_t units_hash(const char *name, size_t length);

/* ---- gather.c: one operation on several shards at once ---- */

/* NOLINTNEXTLINE(bugprone-tagged-union-member-count): the query chooses the member, and the code does not */
struct shard_answer {
    struct gathering *gathering;
    uint64_t shard;
    enum walrus_code code;
    struct walrus_error error;
    union any_row row;  /* of RESULT_ROW; for a mutation, its number */
    struct buffer rows; /* of RESULT_ROWS or RESULT_REPORTS */
};

/* Fill in the first group of fields. End it with gather_free(), also after a failure. */
struct gathering {
    struct router *router;
    const struct query *query; /* or NULL, for `mutation` */
    enum barrier_reason reason;
    const struct mutation *mutation;
    bool is_hasty; /* the caller can do without a shard, so it waits only briefly for an unreachable one */
    bool wanted[SHARDS_MAX + 1];

    struct wait_scope *scope;     /* of the caller, for the threads */
    struct shard_answer *answers; /* in the order of the shards */
    size_t count;
};

/* The tags of the records that RESULT_REPORTS has in `rows`. A topic is its name and info; a cursor is its report. */
enum report_tag { REPORT_TOPIC = 1, REPORT_CURSOR = 2 };

/* True if this thread wants only the local shards. */
bool gather_is_local(const struct router *router);

/* These fail only if no shard could be asked. The second asks all shards other than the directory, or the local ones.
 */
enum walrus_code gather(struct gathering *gathering, struct walrus_error *error);
enum walrus_code gather_all(struct gathering *gathering, struct walrus_error *error);
void gather_free(struct gathering *gathering);

/* The first failure, apart from the code `accepted`. */
enum walrus_code gather_failure(const struct gathering *gathering, enum walrus_code accepted,
                                struct walrus_error *error);

/* As gather_failure() for a report, where a failed shard gives SERVICE_INCOMPLETE. */
enum walrus_code gather_shortfall(const struct gathering *gathering, struct walrus_error *error);

/* True if the shard gave no answer, as opposed to a refusal. */
static inline bool is_silence(enum walrus_code code)
{
    return code == WALRUS_E_IO || code == WALRUS_E_TIMED_OUT || code == WALRUS_E_WOULD_BLOCK;
}

static inline struct wire_reader rows_of(const struct shard_answer *answer)
{
    return (struct wire_reader){.at = answer->rows.bytes, .left = answer->code == WALRUS_OK ? answer->rows.length : 0};
}

/* Copies the error of a failure, and returns its code. */
static inline enum walrus_code answer_failure(const struct shard_answer *answer, struct walrus_error *error)
{
    *error = answer->error;
    return answer->code;
}

/* ---- names.c: operations on one name that may exist ---- */

/* For a lookup or an open. `*shard` is the one that answered; it may be NULL. */
enum walrus_code names_ask(struct router *router, const struct query *query, enum barrier_reason reason,
                           uint64_t *shard, struct walrus_error *error);

/* The shard on which a name was last found or listed, or 0. It may be wrong. */
uint64_t names_recall_shard(struct router *router, const char *name);
void names_note_listed(struct router *router, const char *parent, const char *name, uint64_t shard);

enum walrus_code names_change(struct router *router, const struct mutation *mutation, struct walrus_error *error);
enum walrus_code names_purge(struct router *router, const struct mutation *purge, struct walrus_error *error);

/* Wants the shards that may keep a deleted topic with this id, or if that is 0, with this name. */
enum walrus_code names_want_owners(struct gathering *gathering, const char *name, uint64_t id,
                                   struct walrus_error *error);

/* A top-level name, as the shard of its assignment has it now. */
struct home {
    char name[WALRUS_NAME_COMPONENT_MAX + 1];
    uint64_t shard; /* 0: it has no assignment */
    bool exists;
    struct walrus_node node; /* zeros unless it exists */
};

/* Finds the home of the first component of `name`. A missing one is no failure. */
enum walrus_code names_find_home(struct router *router, const char *name, struct home *home,
                                 struct walrus_error *error);

/* Creates the namespace of a partitioned topic on a shard, as `home` describes it. */
enum walrus_code names_copy_home(struct router *router, const struct home *home, const struct assignment *where,
                                 struct walrus_error *error);

/* Creates the namespace again if it was removed while a partition came. */
enum walrus_code names_keep_home(struct router *router, const struct home *home, struct walrus_error *error);

/* ---- creation.c ---- */

/* For creating a topic or a namespace, and for restoring a topic. */
enum walrus_code creation_submit(struct router *router, const struct mutation *mutation, struct walrus_error *error);
enum walrus_code creation_keep_together(struct router *router, char *const *names, size_t count,
                                        struct walrus_error *error);

/* ---- listings.c ---- */

enum walrus_code listings_of_namespace(struct router *router, const struct query *list, enum barrier_reason reason,
                                       struct walrus_error *error);

/* For the rows of all shards: all topics, deleted topics, cursor reports and offsets. */
enum walrus_code listings_of_all(struct router *router, const struct query *query, enum barrier_reason reason,
                                 struct walrus_error *error);
enum walrus_code listings_of_reports(struct router *router, const struct query *query, enum barrier_reason reason,
                                     struct walrus_error *error);

/* For QUERY_LOG_INFO and QUERY_SPACE. */
enum walrus_code listings_sum(struct router *router, const struct query *query, enum barrier_reason reason,
                              struct walrus_error *error);

/* ---- packing.c ---- */

/* Lets a node's router answer COMPRESS_STEP_REQUEST. */
enum walrus_code packing_offer(struct router *router, struct walrus_error *error);

/* ---- settings.c: groups and the settings of the whole log ---- */

enum walrus_code settings_ask_group(struct router *router, const struct query *query, enum barrier_reason reason,
                                    struct walrus_error *error);
enum walrus_code settings_list_groups(struct router *router, const struct query *list, enum barrier_reason reason,
                                      struct walrus_error *error);
enum walrus_code settings_change(struct router *router, const struct mutation *mutation, struct walrus_error *error);
enum walrus_code settings_delete_group(struct router *router, const struct mutation *deletion,
                                       struct walrus_error *error);
enum walrus_code settings_reserve_group(struct router *router, const struct mutation *reserve,
                                        struct walrus_error *error);
enum walrus_code settings_announce_broker(struct router *router, const struct mutation *announcement,
                                          struct walrus_error *error);

/* Gives a shard a group that only other shards have. False if there is no such group. */
bool settings_spread_group(struct router *router, const char *group, uint64_t shard);

/* ---- dispatch.c: the operations without a handle ---- */

enum walrus_code dispatch_query(struct router *router, const struct query *query, enum barrier_reason reason,
                                struct walrus_error *error);
enum walrus_code dispatch_mutation(struct router *router, const struct mutation *mutation, struct walrus_error *error);
enum walrus_code dispatch_keep_together(struct router *router, char *const *names, size_t count,
                                        struct walrus_error *error);

#endif
