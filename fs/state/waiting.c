#include "fs/state/waiting.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "fs/transport/request.h"
#include "fs/process/workers.h"

/* Less than the threads of a pool, so that the answers to the jobs find some too. */
#define SERVERS_MAX 28U

struct waiting {
    struct waiting_list *list;
    struct fs *fs;
    struct workers *workers;
    bool (*serve)(struct waiting_read *read);
    struct service_watch *watch;
    struct waiting *prev; /* in the list of all, guarded by its mutex */
    struct waiting *next;
    pthread_mutex_t mutex; /* guards all below */
    unsigned reference_count;
    struct waiting_read *reads;
    struct waiting_read *aside;
    struct waiting_poll *polls; /* that are to be told */
    unsigned server_count;      /* workers that serve it, with the one that `work` is queued for */
    unsigned width;             /* so many may serve at a time, and at least one */
    uint32_t source;            /* of the first read that found the list idle */
    bool is_mixed;              /* a read of another source has come since */
    bool is_queued;             /* `work` waits for a worker */
    uint64_t change_count;      /* goes up whenever there may be something new */
    int cancel_status;          /* 0: not cancelled */
    struct work work;
};

void waiting_list_init(struct waiting_list *list)
{
    *list = (struct waiting_list){0};
    pthread_mutex_init(&list->mutex, NULL);
}

void waiting_list_fini(struct waiting_list *list)
{
    pthread_mutex_destroy(&list->mutex);
}

static void release(struct waiting *waiting)
{
    pthread_mutex_lock(&waiting->mutex);
    bool last = --waiting->reference_count == 0;
    pthread_mutex_unlock(&waiting->mutex);
    if (last) {
        pthread_mutex_destroy(&waiting->mutex);
        free(waiting);
    }
}

/* ---- a worker serves ---- */

static struct waiting_read *take_first(struct waiting *waiting, struct waiting_read **queue)
{
    pthread_mutex_lock(&waiting->mutex);
    struct waiting_read *read = *queue;
    if (read != NULL) {
        DL_DELETE(*queue, read);
        read->queue = NULL;
    }
    pthread_mutex_unlock(&waiting->mutex);
    return read;
}

/* False if the read must be answered now, with *status. That is 0 for the end of the file. */
static bool may_wait_locked(const struct waiting *waiting, const struct waiting_read *read, int *status)
{
    *status = waiting->cancel_status;
    if (*status == 0 && waiting_is_interrupted(read)) {
        *status = EINTR;
    }
    return *status == 0 && (read->is_stopped == NULL || !atomic_load(read->is_stopped));
}

/* True: it waits on. False: it has been interrupted, cancelled or stopped, and is answered. */
static bool put_back(struct waiting *waiting, struct waiting_read **queue, struct waiting_read *read)
{
    pthread_mutex_lock(&waiting->mutex);
    int status = 0;
    const bool waits = may_wait_locked(waiting, read, &status);
    if (waits) {
        read->queue = queue;
        DL_PREPEND(*queue, read);
    }
    pthread_mutex_unlock(&waiting->mutex);
    if (!waits) {
        waiting_answer(read, status, NULL, 0);
    }
    return waits;
}

static void arm_poll_locked(struct waiting *waiting, struct waiting_poll *poll)
{
    if (poll->handle != NULL && !poll->armed) {
        poll->armed = true;
        DL_APPEND(waiting->polls, poll);
    }
}

static void disarm_poll_locked(struct waiting *waiting, struct waiting_poll *poll)
{
    if (poll->armed) {
        poll->armed = false;
        DL_DELETE(waiting->polls, poll);
    }
}

static void notify_polls_locked(struct waiting *waiting)
{
    while (waiting->polls != NULL) {
        struct waiting_poll *poll = waiting->polls;
        fuse_lowlevel_notify_poll(poll->handle);
        disarm_poll_locked(waiting, poll);
    }
}

static void add_server_locked(struct waiting *waiting)
{
    if (!waiting->is_queued && (waiting->server_count == 0 || waiting->server_count < waiting->width)) {
        waiting->is_queued = true;
        waiting->server_count++;
        waiting->reference_count++;
        workers_submit_or_follow(waiting->workers, &waiting->work);
    }
}

/* Serves a read, with the mutex given up. False: it has found nothing, and waits on. */
static bool serve_locked(struct waiting *waiting, struct waiting_read *read)
{
    DL_DELETE(waiting->reads, read);
    read->queue = NULL;
    if (waiting->reads != NULL) {
        add_server_locked(waiting);
    }
    pthread_mutex_unlock(&waiting->mutex);
    struct requester_scope scope;
    requester_enter(&scope, read->requester);
    bool waits_on = !waiting->serve(read) && put_back(waiting, &waiting->reads, read);
    requester_leave();
    pthread_mutex_lock(&waiting->mutex);
    return !waits_on;
}

/* The first read that may find something, or null. */
static struct waiting_read *find_hopeful_locked(const struct waiting *waiting)
{
    struct waiting_read *read = waiting->reads;
    while (read != nullptr && waiting->change_count < read->empty_until) {
        read = read->next;
    }
    return read;
}

static void note_empty_source_locked(struct waiting *waiting, uint32_t source, uint64_t change_count)
{
    for (struct waiting_read *read = waiting->reads; read != nullptr; read = read->next) {
        if (read->source == source) {
            read->empty_until = change_count + 1;
        }
    }
}

/*
 * A worker that finds nothing leaves, unless it is the last one and something has changed since it looked. Each of the
 * others makes the same check before it leaves, so no change is missed.
 */
static void run(struct work *work)
{
    struct waiting *waiting = (struct waiting *)((char *)work - offsetof(struct waiting, work));
    pthread_mutex_lock(&waiting->mutex);
    waiting->is_queued = false;
    for (struct waiting_read *read; (read = find_hopeful_locked(waiting)) != nullptr;) {
        const uint64_t change_count = waiting->change_count;
        const uint32_t source = read->source;
        if (serve_locked(waiting, read)) {
            continue;
        }
        waiting->width = 0;
        if (waiting->is_mixed) {
            note_empty_source_locked(waiting, source, change_count);
        } else if (waiting->change_count == change_count || waiting->server_count > 1) {
            break;
        }
    }
    if (waiting->reads == NULL || waiting->is_mixed) {
        notify_polls_locked(waiting);
    }
    waiting->server_count--;
    pthread_mutex_unlock(&waiting->mutex);
    release(waiting);
}

static void schedule_locked(struct waiting *waiting)
{
    waiting->change_count++;
    if (waiting->reads != NULL || waiting->polls != NULL) {
        add_server_locked(waiting);
    }
}

void waiting_widen(struct waiting *waiting)
{
    pthread_mutex_lock(&waiting->mutex);
    if (waiting->width < SERVERS_MAX) {
        waiting->width++;
    }
    pthread_mutex_unlock(&waiting->mutex);
}

void waiting_wake(struct waiting *waiting)
{
    pthread_mutex_lock(&waiting->mutex);
    if (waiting->cancel_status == 0) {
        schedule_locked(waiting);
    }
    pthread_mutex_unlock(&waiting->mutex);
}

/* Called by whoever appends: it must be quick. */
static void on_change(void *context)
{
    waiting_wake(context);
}

/* ---- coming and going ---- */

struct waiting *waiting_open(struct waiting_list *list, struct fs *fs, struct service_topic *topic,
                             struct workers *workers, bool (*serve)(struct waiting_read *read))
{
    struct waiting *waiting = calloc(1, sizeof *waiting);
    if (waiting == NULL) {
        return NULL;
    }
    *waiting = (struct waiting){
        .list = list, .fs = fs, .workers = workers, .serve = serve, .reference_count = 1, .work = {.run = run}};
    pthread_mutex_init(&waiting->mutex, NULL);
    if (topic != NULL && service_watch_create(topic, on_change, waiting, &waiting->watch, NULL) != WALRUS_OK) {
        release(waiting);
        return NULL;
    }
    pthread_mutex_lock(&list->mutex);
    if (list->cancelled) {
        waiting->cancel_status = ENOTCONN;
    }
    DL_APPEND(list->head, waiting);
    pthread_mutex_unlock(&list->mutex);
    return waiting;
}

void waiting_close(struct waiting *waiting)
{
    if (waiting == NULL) {
        return;
    }
    service_watch_destroy(waiting->watch);
    pthread_mutex_lock(&waiting->list->mutex);
    DL_DELETE(waiting->list->head, waiting);
    pthread_mutex_unlock(&waiting->list->mutex);
    release(waiting);
}

struct fs *waiting_fs(const struct waiting *waiting)
{
    return waiting->fs;
}

static int reply(fuse_req_t req, const struct stat *st, int status, const struct iovec *parts, int part_count)
{
    if (st->st_mode != 0) {
        return fuse_reply_attr(req, st, 0);
    }
    return status != 0 ? fuse_reply_err(req, status) : fuse_reply_iov(req, parts, part_count);
}

/* Runs under a mutex of the request's: see op_lock.c. */
static void on_interrupt(fuse_req_t req, void *data)
{
    struct waiting_read *read = data;
    struct waiting *waiting = read->waiting;
    pthread_mutex_lock(&waiting->mutex);
    bool was_queued = read->queue != NULL;
    atomic_store(&read->interrupted, true);
    if (was_queued) {
        DL_DELETE(*read->queue, read);
        read->queue = NULL;
    }
    pthread_mutex_unlock(&waiting->mutex);
    if (was_queued) {
        (void)reply(req, &read->stat, EINTR, NULL, 0);
        free(read);
    }
}

static void park(struct waiting *waiting, struct request *request, struct open_file *file, const struct stat *st,
                 uint32_t source, const atomic_bool *is_stopped, struct waiting_read **queue)
{
    struct waiting_read *read = calloc(1, sizeof *read);
    if (read == NULL || !request_park()) {
        (void)reply(request->req, st, read == NULL ? ENOMEM : EINTR, NULL, 0);
        free(read);
        return;
    }
    *read = (struct waiting_read){.waiting = waiting,
                                  .req = request->req,
                                  .requester = request->requester,
                                  .file = file,
                                  .offset = (uint64_t)request->offset,
                                  .size = request->size,
                                  .stat = *st,
                                  .source = source,
                                  .is_stopped = is_stopped};
    /* Before it waits: afterwards it may be answered and gone at any moment. */
    fuse_req_interrupt_func(read->req, on_interrupt, read);
    pthread_mutex_lock(&waiting->mutex);
    int status = 0;
    const bool waits = may_wait_locked(waiting, read, &status);
    if (waits) {
        if (waiting->reads == nullptr && waiting->aside == nullptr && waiting->server_count == 0) {
            waiting->source = source;
            waiting->is_mixed = false;
        }
        waiting->is_mixed |= source != waiting->source;
        read->queue = queue;
        DL_APPEND(*queue, read);
        if (queue == &waiting->reads) {
            schedule_locked(waiting);
        }
    }
    pthread_mutex_unlock(&waiting->mutex);
    if (!waits) {
        waiting_answer(read, status, NULL, 0);
    }
}

void waiting_park_read(struct waiting *waiting, struct request *request, struct open_file *file, uint32_t source,
                       const atomic_bool *is_stopped)
{
    park(waiting, request, file, &(struct stat){0}, source, is_stopped, &waiting->reads);
}

void waiting_park_aside(struct waiting *waiting, struct request *request, struct open_file *file, uint32_t source,
                        const atomic_bool *is_stopped)
{
    park(waiting, request, file, &(struct stat){0}, source, is_stopped, &waiting->aside);
}

void waiting_park_stat(struct waiting *waiting, struct request *request, struct open_file *file, const struct stat *st)
{
    park(waiting, request, file, st, 0, NULL, &waiting->reads);
}

void waiting_set_aside(struct waiting_read *read)
{
    (void)put_back(read->waiting, &read->waiting->aside, read);
}

void waiting_resume(struct waiting *waiting, const struct open_file *file)
{
    struct waiting_read *read;
    struct waiting_read *next;
    pthread_mutex_lock(&waiting->mutex);
    DL_FOREACH_SAFE(waiting->aside, read, next)
    {
        if (read->file == file && waiting->cancel_status == 0) {
            DL_DELETE(waiting->aside, read);
            read->queue = &waiting->reads;
            DL_APPEND(waiting->reads, read);
            schedule_locked(waiting);
        }
    }
    pthread_mutex_unlock(&waiting->mutex);
}

static struct waiting_read *take_read_of(struct waiting *waiting, struct waiting_read **queue, const struct open_file *file)
{
    struct waiting_read *read = NULL;
    pthread_mutex_lock(&waiting->mutex);
    DL_SEARCH_SCALAR(*queue, read, file, file);
    if (read != NULL) {
        DL_DELETE(*queue, read);
        read->queue = NULL;
    }
    pthread_mutex_unlock(&waiting->mutex);
    return read;
}

/* A read that is being served meanwhile ends when it is put back. */
void waiting_end_reads(struct waiting *waiting, const struct open_file *file)
{
    struct waiting_read *read;
    while ((read = take_read_of(waiting, &waiting->aside, file)) != NULL ||
           (read = take_read_of(waiting, &waiting->reads, file)) != NULL) {
        waiting_answer(read, 0, NULL, 0);
    }
}

bool waiting_is_idle(struct waiting *waiting)
{
    pthread_mutex_lock(&waiting->mutex);
    bool idle = waiting->reads == NULL && waiting->server_count == 0;
    pthread_mutex_unlock(&waiting->mutex);
    return idle;
}

bool waiting_is_cancelled(struct waiting *waiting)
{
    pthread_mutex_lock(&waiting->mutex);
    bool cancelled = waiting->cancel_status != 0;
    pthread_mutex_unlock(&waiting->mutex);
    return cancelled;
}

bool waiting_is_interrupted(const struct waiting_read *read)
{
    return atomic_load(&read->interrupted);
}

bool waiting_answer(struct waiting_read *read, int status, const struct iovec *parts, int part_count)
{
    /* Waits for a call of on_interrupt() that is under way, and there will be no other. */
    fuse_req_interrupt_func(read->req, NULL, NULL);
    int failed = reply(read->req, &read->stat, status, parts, part_count);
    free(read);
    return failed == 0;
}

void waiting_poll_set(struct waiting *waiting, struct waiting_poll *poll, struct fuse_pollhandle *handle)
{
    pthread_mutex_lock(&waiting->mutex);
    disarm_poll_locked(waiting, poll);
    if (poll->handle != NULL) {
        fuse_pollhandle_destroy(poll->handle);
    }
    poll->handle = handle;
    arm_poll_locked(waiting, poll);
    pthread_mutex_unlock(&waiting->mutex);
}

void waiting_poll_arm(struct waiting *waiting, struct waiting_poll *poll)
{
    pthread_mutex_lock(&waiting->mutex);
    arm_poll_locked(waiting, poll);
    pthread_mutex_unlock(&waiting->mutex);
}

void waiting_poll_notify(struct waiting *waiting, struct waiting_poll *poll)
{
    pthread_mutex_lock(&waiting->mutex);
    if (poll->handle != NULL) {
        fuse_lowlevel_notify_poll(poll->handle);
    }
    pthread_mutex_unlock(&waiting->mutex);
}

static void cancel(struct waiting *waiting, int status)
{
    struct waiting_read *read;
    pthread_mutex_lock(&waiting->mutex);
    waiting->cancel_status = status;
    notify_polls_locked(waiting);
    pthread_mutex_unlock(&waiting->mutex);
    while ((read = take_first(waiting, &waiting->reads)) != NULL ||
           (read = take_first(waiting, &waiting->aside)) != NULL) {
        waiting_answer(read, status, NULL, 0);
    }
}

void waiting_cancel_all(struct waiting_list *list, int status)
{
    struct waiting *waiting;
    pthread_mutex_lock(&list->mutex);
    list->cancelled = true;
    DL_FOREACH(list->head, waiting)
    {
        cancel(waiting, status);
    }
    pthread_mutex_unlock(&list->mutex);
}
