/* backend.h - what a back end of the service provides, and the inside of the handles. Not for front ends. */
#ifndef WALRUS_SERVICE_BACKEND_H
#define WALRUS_SERVICE_BACKEND_H

#include <pthread.h>
#include <stdatomic.h>

#include "service/core/mutation.h"
#include "service/core/query.h"

/* A topic in a decoded mutation has only `id` and `name`. */
struct service_topic {
    struct service *service;
    uint64_t id;
    const char *name;
    struct walrus_topic *engine; /* where the log is in this process */
    uint64_t number;             /* for a back end without one */
    struct service_topic *prev;  /* for a back end that lists its handles */
    struct service_topic *next;
};

struct service_cursor {
    struct service *service;
    struct holder_id holder;
    struct walrus_cursor *engine; /* only with an inline back end, where nobody else closes it */
    uint64_t number;              /* for a back end without a log in this process */
};

struct service_watch {
    struct service *service;
    void *own; /* the back end's */
};

enum seek_key { SEEK_BY_SEQUENCE, SEEK_BY_OFFSET, SEEK_BY_TIME };

/* The operations that change nothing. Each has the contract of the call in service.h with the same name. */
struct service_reads {
    enum walrus_code (*log_info)(struct service *service, struct walrus_log_info *info, struct walrus_error *error);
    enum walrus_code (*query)(struct service *service, struct query *query, struct walrus_error *error);
    /* `flags` never has WALRUS_CREATE. */
    enum walrus_code (*topic_open)(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct service_topic **topic,
                                   struct walrus_error *error);
    void (*topic_close)(struct service_topic *topic);
    enum walrus_code (*topic_info)(struct service_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error);
    enum walrus_code (*topic_wait)(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                   struct walrus_error *error);
    enum walrus_code (*watch_create)(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
    void (*watch_destroy)(void *own);
    enum walrus_code (*seek)(struct service_topic *topic, enum seek_key key, uint64_t value,
                             struct walrus_position *position, struct walrus_error *error);
    enum walrus_code (*read_entries)(struct service_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error);
    enum walrus_code (*skip_damage)(struct service_topic *topic, struct walrus_position *position,
                                    uint64_t *skipped_entries, struct walrus_error *error);
    enum walrus_code (*read_stream)(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, bool cached_only,
                                    struct walrus_error *error);
    enum walrus_code (*group_find)(struct service *service, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error);
    enum walrus_code (*group_list)(struct service *service, service_group_visitor *visit, void *context,
                                   struct walrus_error *error);
    /* service_cursor_read() with WALRUS_PEEK. */
    enum walrus_code (*cursor_peek)(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error);
    enum walrus_code (*cursor_get)(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error);
    enum walrus_code (*cursor_list)(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                    struct walrus_error *error);
    enum walrus_code (*topic_reports)(struct service *service, char *const *names, size_t count,
                                      const struct service_report_reader *reader, struct walrus_error *error);
};

enum submit_outcome {
    SUBMIT_DONE,       /* mutation->result is filled, with success or failure */
    SUBMIT_WOULD_WAIT, /* nothing changed; only for a mutation that must not wait */
    /*
     * The back end fills mutation->result later and then calls mutation->complete(), once, on any thread, possibly
     * before submit() returns. After submit() has returned it may use no other field: the arguments may be gone.
     */
    SUBMIT_PENDING
};

/* Why a barrier is asked for. */
enum barrier_reason {
    BARRIER_NAMES,  /* an open, a lookup or a listing */
    BARRIER_FIGURES /* the info of the log or of a topic, or the position of a cursor; these calls are frequent */
};

struct service_backend {
    const struct service_reads *reads;
    /* Submitting is mutation_apply() on the caller's thread, and submit() is not used. */
    bool applies_inline;
    /* Gets mutations that have passed mutation_check(). */
    enum submit_outcome (*submit)(struct service *service, struct mutation *mutation);
    /*
     * Waits until every acknowledged change is applied here. A failure fails the read. Not called on a thread that has
     * said service_thread_may_wait(false). May be NULL.
     */
    enum walrus_code (*barrier)(struct service *service, enum barrier_reason reason, struct walrus_error *error);
    /* Told of each handle that local_wrap_topic() makes. May be NULL. */
    void (*topic_opened)(struct service_topic *topic);
    /* Sends a named request elsewhere. NULL: the offers of this process answer. */
    enum walrus_code (*request)(struct service *service, const char *name, const struct walrus_slice *argument,
                                struct service_reply *reply, struct walrus_error *error);
    /* Stops and frees what the back end added. The service then closes its holders and its log. May be NULL. */
    enum walrus_code (*close)(struct service *service, struct walrus_error *error);
};

#define SERVICE_LISTENERS_MAX 8

struct service_listener {
    _Atomic uint64_t kinds; /* 0: the slot is free; written last */
    service_applied *applied;
    void *context;
};

struct offer_node {
    struct service_offer offer;
    struct offer_node *next;
};

struct caller_state {
    void (*release)(void *held);
    void *held;
    struct caller_state *next;
};

/* Who sends named requests: a connection, or this process. Starts zeroed. */
struct service_caller {
    struct caller_state *states;
};

struct service {
    const struct service_backend *backend;
    void *own;              /* the back end's */
    struct walrus_log *log; /* NULL where the log is in another process */
    int directory_fd;       /* on the log's file system, owned; -1 until local_set_directory() */
    /* Names the holders that are opened from now on. A back end may change it after its session was ended. */
    _Atomic uint64_t session;
    _Atomic uint64_t last_holder_number;
    struct holder_table *holders;
    struct last_consumers *last_consumers;
    _Atomic uint64_t heard_kinds; /* of all listeners together */
    pthread_mutex_t listen_mutex; /* held to change listeners, and to call them unless the back end is inline */
    struct service_listener listeners[SERVICE_LISTENERS_MAX];
    struct offer_node *_Atomic offers;
    struct service_caller caller; /* this process */
    struct gate *gate;
    struct points *points;
};

/* Makes a service. On success it owns `log`, which may be NULL; service_close() ends both. */
enum walrus_code service_create(const struct service_backend *backend, void *own, struct walrus_log *log,
                                uint64_t session, struct service **service, struct walrus_error *error);

/* Submits a mutation and waits for its outcome. For mutations that no call of service.h builds. */
enum walrus_code service_submit(struct service *service, struct mutation *mutation, struct walrus_error *error);

/* The same for a mutation on a cursor handle. */
enum walrus_code service_submit_held(struct service_cursor *cursor, struct mutation *mutation,
                                     struct walrus_error *error);

/* Copies the first row of the answer, if there is one, to `row`. Calls no barrier. */
enum walrus_code service_query_row(struct service *service, struct query query, void *row, size_t bytes,
                                   struct walrus_error *error);

/* Calls the barrier, then has the back end answer. */
enum walrus_code service_query(struct service *service, struct query *query, struct walrus_error *error);

/* Calls the back end's barrier, if it has one and this thread may wait. */
enum walrus_code service_barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error);

/* Tells the listeners of a mutation that has succeeded. mutation_apply() does this itself. */
void service_tell_applied(struct service *service, const struct mutation *mutation);

/* Calls reader->report, or else reader->cursor. */
static inline int service_give_report(const struct service_report_reader *reader,
                                      const struct service_cursor_report *report)
{
    return reader->report != NULL ? reader->report(report, reader->context)
                                  : reader->cursor(&report->cursor, reader->context);
}

/* The offer with this name, or NULL. */
const struct service_offer *service_find_offer(struct service *service, const char *name);

/* Has an offer of this process answer a request. reply->data is the caller's to free, also on failure. */
enum walrus_code service_answer(struct service *service, struct service_caller *caller, const char *name,
                                const struct walrus_slice *argument, struct service_reply *reply,
                                struct walrus_error *error);

/* Releases what offers hold for the caller. */
void service_caller_end(struct service_caller *caller);

#endif
