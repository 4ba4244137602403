#include "fs/consuming/consuming.h"
#include "fs/remote/late_close.h"

#include <stdlib.h>

#include <linux/fuse.h>
#include <utlist.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/file_append.h"
#include "fs/views/kinds.h"
#include "fs/views/view.h"
#include "service/base/clock.h"

#define PROTOCOL_MINOR_OF_LINUX_6_16 44U

/* A RELEASE that has a line to append. */
struct closing {
    const struct request *request;
    uint64_t number;
    uint64_t topic_id;
    struct closing *prev;
    struct closing *next;
};

/* A daemon has one mount. */
static struct closings {
    pthread_mutex_t mutex;
    pthread_cond_t ended;
    struct closing *list; /* oldest first */
    uint64_t begun_count;
} closings = {.mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

bool late_close_is_needed(const struct fs_options *options, unsigned protocol_minor)
{
    return options->is_remote && !options->close_waits && protocol_minor < PROTOCOL_MINOR_OF_LINUX_6_16;
}

/* The close of .batch or .jobs can run a command, and the program has no other way to learn its result. */
bool late_close_applies(const struct request *request, const struct open_file *file)
{
    bool steers = file->kind == &file_kind_jobs && view_wants_write(request->file_info.flags);
    bool may_give_back = file->consuming != NULL && file->consuming->may_probe;
    return request->fs->closes_late && file->kind != &file_kind_batch && !steers && !may_give_back;
}

void late_close_begin(struct request *request)
{
    const struct open_file *file = open_file_of(request);
    struct closing *closing = request->fs->closes_late && file_append_holds_line(file) ? malloc(sizeof *closing) : NULL;
    if (closing == NULL) {
        return;
    }
    closing->request = request;
    closing->topic_id = file->topic_id;
    pthread_mutex_lock(&closings.mutex);
    closing->number = ++closings.begun_count;
    DL_APPEND(closings.list, closing);
    pthread_mutex_unlock(&closings.mutex);
}

void late_close_end(struct request *request)
{
    struct closing *closing = NULL;
    if (!request->fs->closes_late) {
        return;
    }
    pthread_mutex_lock(&closings.mutex);
    DL_SEARCH_SCALAR(closings.list, closing, request, request);
    if (closing != NULL) {
        DL_DELETE(closings.list, closing);
        pthread_cond_broadcast(&closings.ended);
    }
    pthread_mutex_unlock(&closings.mutex);
    free(closing);
}

/* The id of the request's topic or namespace, or 0. */
static uint64_t subject_of(const struct request *request)
{
    if (request->file != NULL) {
        return request->file->topic_id;
    }
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    return node != NULL ? node->id : 0;
}

static bool must_wait_locked(const struct request *request, uint64_t topic_id)
{
    const struct closing *closing = closings.list;
    for (; closing != NULL && closing->number <= request->closes_before; closing = closing->next) {
        if (closing->request == request) {
            return false;
        }
        if (closing->topic_id == topic_id) {
            return true;
        }
    }
    return false;
}

/*
 * Only an outage makes this wait long. The handler then meets the same timeout or signal, and fails in its own way. A
 * RELEASE has no caller, so it waits for its turn without a limit.
 */
static bool gives_up(const struct request *request)
{
    const struct wait_scope *scope = wait_scope_current();
    uint64_t waited_ms = monotonic_ms() - request->requester.arrived_ms;
    return request->opcode != FUSE_RELEASE && waited_ms >= WAIT_LOOK_MS &&
           ((scope->timeout_ms != 0 && waited_ms >= scope->timeout_ms) ||
            requester_interruption(&request->requester) != 0);
}

static void await_closes(const struct request *request, uint64_t topic_id)
{
    for (bool waits = true; waits && !gives_up(request);) {
        pthread_mutex_lock(&closings.mutex);
        waits = must_wait_locked(request, topic_id);
        if (waits) {
            wait_ms(&closings.ended, &closings.mutex, WAIT_LOOK_MS);
        }
        pthread_mutex_unlock(&closings.mutex);
        if (waits) {
            (void)workers_relieve();
        }
    }
}

static bool run_after_closes(struct request *request, bool may_wait)
{
    await_closes(request, subject_of(request));
    return request->after_closes(request, may_wait);
}

void late_close_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait))
{
    if (request->fs->closes_late) {
        pthread_mutex_lock(&closings.mutex);
        request->closes_before = closings.list != NULL ? closings.begun_count : 0;
        pthread_mutex_unlock(&closings.mutex);
    }
    request->after_closes = handler;
    request_defer(request, request->closes_before != 0 ? run_after_closes : handler);
}

static uint64_t bit_of(uint64_t topic_id)
{
    return (uint64_t)1 << (topic_id % 64);
}

struct late_closes late_close_find(const struct request *request)
{
    struct late_closes closes = {0};
    if (request->closes_before == 0) {
        return closes;
    }
    pthread_mutex_lock(&closings.mutex);
    const struct closing *closing = closings.list;
    for (; closing != NULL && closing->number <= request->closes_before; closing = closing->next) {
        closes.topic_bits |= bit_of(closing->topic_id);
    }
    pthread_mutex_unlock(&closings.mutex);
    return closes;
}

bool late_close_await(const struct request *request, struct late_closes closes, uint64_t topic_id)
{
    if ((closes.topic_bits & bit_of(topic_id)) == 0) {
        return false;
    }
    await_closes(request, topic_id);
    return true;
}
