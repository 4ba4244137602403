#include "network/cluster/machine/replica_handles.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>
#include <walrus/walrus_calls.h>

#include "service/base/invariant.h"
#include "service/base/outage.h"
#include "service/core/local.h"
#include "service/core/points.h"
#include "service/core/query.h"
#include "service/core/topic_history.h"

#define WAIT_STEP_MS 100U
#define HEAL_ATTEMPTS 3
#define GENERATION_SHIFT 48

struct replica_watch {
    struct service_topic *topic; /* a handle of its own */
    struct walrus_watch *engine;
    void (*wake)(void *context);
    void *context;
    const struct walrus_awaited_job *job; /* nullptr: it watches the topic, as each does after a reload */
    struct replica_watch *prev, *next;
};

static struct replica_handles *handles_of(const struct service *service)
{
    return service->own;
}

void replica_handles_init(struct replica_handles *handles, replica_damage_handler *report_damage, void *context)
{
    *handles = (struct replica_handles){.report_damage = report_damage, .context = context};
    pthread_mutex_init(&handles->topics_mutex, NULL);
    pthread_mutex_init(&handles->watches_mutex, NULL);
}

void replica_handles_fini(struct replica_handles *handles)
{
    pthread_mutex_destroy(&handles->topics_mutex);
    pthread_mutex_destroy(&handles->watches_mutex);
}

enum walrus_code replica_enter(struct service *service, const struct service_topic *topic, struct walrus_error *error)
{
    points_use_log(service->points);
    if (service->log == NULL)
        return service_fail(error, WALRUS_E_IO, EIO, "this node " OUTAGE_OF_COPY "; try again or use another node");
    if (topic != NULL && topic->engine == NULL)
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", topic->name);
    return WALRUS_OK;
}

static enum walrus_code leave(struct service *service, enum walrus_code code)
{
    points_leave_log(service->points);
    return code;
}

/* Evaluates `call` while the log stays in place. */
#define WITH_LOG(service, topic, error, call)                                                                          \
    __extension__({                                                                                                    \
        enum walrus_code entered = replica_enter(service, topic, error);                                               \
        leave(service, entered == WALRUS_OK ? (call) : entered);                                                       \
    })

/* ---- topics and watches ---- */

void replica_topic_opened(struct service_topic *topic)
{
    struct replica_handles *handles = handles_of(topic->service);
    pthread_mutex_lock(&handles->topics_mutex);
    DL_APPEND(handles->topics, topic);
    pthread_mutex_unlock(&handles->topics_mutex);
}

static void topic_close(struct service_topic *topic)
{
    struct service *service = topic->service;
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->topics_mutex);
    DL_DELETE(handles->topics, topic);
    pthread_mutex_unlock(&handles->topics_mutex);
    local_reads.topic_close(topic);
    points_leave_log(service->points);
}

static void topic_linger(struct service_topic *topic, enum walrus_linger linger)
{
    points_use_log(topic->service->points);
    local_reads.topic_linger(topic, linger);
    points_leave_log(topic->service->points);
}

static void watch_destroy(void *own)
{
    struct replica_watch *watch = own;
    struct service *service = watch->topic->service;
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->watches_mutex);
    DL_DELETE(handles->watches, watch);
    pthread_mutex_unlock(&handles->watches_mutex);
    walrus_watch_destroy(watch->engine);
    topic_close(watch->topic);
    points_leave_log(service->points);
    free(watch);
}

static enum walrus_code add_watch(struct service_topic *topic, const struct replica_watch *model, void **own,
                                  struct walrus_error *error)
{
    struct replica_handles *handles = handles_of(topic->service);
    size_t name_bytes = strlen(topic->name) + 1;
    struct replica_watch *watch = malloc(sizeof *watch);
    struct service_topic *copy = malloc(sizeof *copy + name_bytes);
    enum walrus_code code = WALRUS_E_NO_MEMORY;
    if (watch != NULL && copy != NULL) {
        *watch = *model;
        code =
            watch->job != nullptr
                ? walrus_job_watch_create(topic->engine, watch->job, watch->wake, watch->context, &watch->engine, error)
                : walrus_watch_create(topic->engine, watch->wake, watch->context, &watch->engine, error);
    }
    if (code != WALRUS_OK) {
        free(watch);
        free(copy);
        return code == WALRUS_E_NO_MEMORY ? service_fail_memory(error, "watch a topic") : code;
    }
    *copy = (struct service_topic){.service = topic->service,
                                   .id = topic->id,
                                   .created_ns = topic->created_ns,
                                   .name = memcpy(copy + 1, topic->name, name_bytes)};
    replica_topic_opened(copy);
    watch->topic = copy;
    pthread_mutex_lock(&handles->watches_mutex);
    DL_APPEND(handles->watches, watch);
    pthread_mutex_unlock(&handles->watches_mutex);
    *own = watch;
    return WALRUS_OK;
}

static enum walrus_code watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    const struct replica_watch model = {.wake = wake, .context = context};
    return WITH_LOG(topic->service, topic, error, add_watch(topic, &model, own, error));
}

static enum walrus_code watch_job(struct service_topic *topic, const struct walrus_awaited_job *job,
                                  void (*wake)(void *context), void *context, void **own, struct walrus_error *error)
{
    const struct replica_watch model = {.wake = wake, .context = context, .job = job};
    return WITH_LOG(topic->service, topic, error, add_watch(topic, &model, own, error));
}

void replica_handles_detach(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next) {
        walrus_watch_destroy(watch->engine);
        watch->engine = NULL;
    }
    for (struct service_topic *topic = handles->topics; topic != NULL; topic = topic->next) {
        if (topic->engine != NULL)
            walrus_topic_linger(topic->engine, topic->linger, WALRUS_LINGER_NONE);
        walrus_topic_close(topic->engine);
        topic->engine = NULL;
    }
    handles->generation++;
}

void replica_handles_attach(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    topic_history_announce_change();
    for (struct service_topic *topic = handles->topics; topic != NULL; topic = topic->next) {
        INVARIANT(topic->engine == NULL); /* it would point into the log that was closed */
        topic->is_detached = local_find_topic(service->log, topic, &topic->engine, NULL) != WALRUS_OK;
        if (!topic->is_detached)
            walrus_topic_linger(topic->engine, WALRUS_LINGER_NONE, topic->linger);
    }
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next) {
        if (watch->topic->engine != NULL)
            (void)walrus_watch_create(watch->topic->engine, watch->wake, watch->context, &watch->engine, NULL);
        if (watch->job != nullptr)
            watch->wake(watch->context);
    }
}

/* The topic may have been restored since. */
static enum walrus_code check_detached(struct service *service, const struct service_topic *topic,
                                       struct walrus_error *error)
{
    struct walrus_topic *found = NULL;
    if (topic == NULL || !topic->is_detached)
        return WALRUS_OK;
    enum walrus_code code = replica_enter(service, NULL, error);
    if (code == WALRUS_OK)
        code = local_find_topic(service->log, topic, &found, error);
    walrus_topic_close(found);
    return leave(service, code);
}

enum walrus_code replica_check_topics(struct service *service, const struct mutation *mutation)
{
    enum walrus_code code = check_detached(service, mutation->topic, mutation->result.error);
    for (size_t i = 0; code == WALRUS_OK && mutation->batch != NULL && i < mutation->count; i++)
        code = check_detached(service, mutation->batch[i].topic, mutation->result.error);
    return code;
}

void replica_handles_wake(struct service *service)
{
    struct replica_handles *handles = handles_of(service);
    points_use_log(service->points);
    pthread_mutex_lock(&handles->watches_mutex);
    for (struct replica_watch *watch = handles->watches; watch != NULL; watch = watch->next)
        watch->wake(watch->context);
    pthread_mutex_unlock(&handles->watches_mutex);
    points_leave_log(service->points);
}

/* In steps, so that a long wait does not keep the log from being replaced. */
static enum walrus_code topic_wait(struct service *service, struct query wait, struct walrus_error *error)
{
    for (uint32_t timeout_ms = wait.timeout_ms;;) {
        wait.timeout_ms = timeout_ms < WAIT_STEP_MS ? timeout_ms : WAIT_STEP_MS;
        enum walrus_code code = WITH_LOG(service, wait.topic, error, local_reads.query(service, &wait, error));
        timeout_ms -= timeout_ms == UINT32_MAX ? 0 : wait.timeout_ms;
        if (code != WALRUS_E_TIMED_OUT || timeout_ms == 0)
            return code;
    }
}

/* ---- positions: their hints name places in the blocks of one log, so they carry its generation ---- */

static void unmark(const struct service *service, struct walrus_position *position)
{
    if (position->hint_block >> GENERATION_SHIFT != (uint16_t)handles_of(service)->generation)
        *position = (struct walrus_position){
            .sequence = position->sequence, .offset = position->offset, .entry_end = position->entry_end};
    position->hint_block &= ((uint64_t)1 << GENERATION_SHIFT) - 1;
}

static enum walrus_code ask_at_position(struct service *service, struct query *query, struct walrus_error *error)
{
    bool seeks =
        query->kind == QUERY_SEEK_SEQUENCE || query->kind == QUERY_SEEK_OFFSET || query->kind == QUERY_SEEK_TIME;
    if (!seeks)
        unmark(service, query->position);
    enum walrus_code code = local_reads.query(service, query, error);
    if (!seeks || code == WALRUS_OK)
        query->position->hint_block |= handles_of(service)->generation << GENERATION_SHIFT;
    return code;
}

/* ---- the other reads: what is applied is durable in the Raft log ---- */

static void report_as_durable(const char *name, const struct service_topic_report *report, void *context)
{
    const struct service_report_reader *reader = context;
    struct service_topic_report durable = *report;
    durable.info.durable_sequence = durable.info.next_sequence;
    reader->topic(name, &durable, reader->context);
}

static int pass_report(const struct service_cursor_report *report, void *reader)
{
    return service_give_report(reader, report);
}

static enum walrus_code ask_log(struct service *service, struct query query, struct walrus_error *error)
{
    const struct service_report_reader durable = {
        .topic = report_as_durable, .report = pass_report, .context = (void *)query.reader};
    if (query.kind == QUERY_TOPIC_REPORTS)
        query.reader = &durable;
    enum walrus_code code =
        query.position != NULL ? ask_at_position(service, &query, error) : local_reads.query(service, &query, error);
    if (code == WALRUS_OK && query.kind == QUERY_TOPIC_INFO) {
        struct walrus_topic_info *info = query.row;
        info->durable_sequence = info->next_sequence;
    }
    /* A log that is read-only becomes writable before the first change is applied. */
    if (code == WALRUS_OK && query.kind == QUERY_LOG_INFO)
        ((struct walrus_log_info *)query.row)->read_only = false;
    return code;
}

/* A read that meets damage has it healed, and waits for that if it may. */
static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    const struct replica_handles *handles = handles_of(service);
    for (unsigned attempt = 1;; attempt++) {
        struct walrus_error own;
        enum walrus_code code = query->kind == QUERY_TOPIC_WAIT
                                    ? topic_wait(service, *query, &own)
                                    : WITH_LOG(service, query->topic, &own, ask_log(service, *query, &own));
        if (code == WALRUS_OK)
            return code;
        if ((code == WALRUS_E_DAMAGED || code == WALRUS_E_IO) && handles->report_damage != NULL) {
            if (query->at_hand)
                return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the read must wait for a repair");
            /* The reports that show the damage use no handle, and must go on meanwhile. */
            bool waits = query->may_block && (query->topic != NULL || query->cursor != NULL);
            if (handles->report_damage(handles->context, &own, waits && attempt < HEAL_ATTEMPTS))
                continue;
        }
        if (error != NULL)
            *error = own;
        return code;
    }
}

const struct service_reads replica_reads = {answer, topic_close, watch_create, watch_destroy, topic_linger, watch_job};
