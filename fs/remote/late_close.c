#include "fs/remote/late_close.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <linux/fuse.h>
#include <utlist.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/file_append.h"
#include "fs/views/kinds.h"
#include "fs/views/view.h"
#include "service/base/clock.h"

#define PROTOCOL_MINOR_OF_LINUX_6_16 44U

/* A RELEASE that has a line to append. */
struct closing {
    const struct request *request;
    uint64_t number;
    struct closing *prev;
    struct closing *next;
    char topic[WALRUS_NAME_MAX + 1];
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
    return request->fs->closes_late && file->kind != &file_kind_batch && !steers;
}

void late_close_begin(struct request *request)
{
    const struct open_file *file = open_file_of(request);
    struct closing *closing = request->fs->closes_late && file_append_holds_line(file) ? malloc(sizeof *closing) : NULL;
    if (closing == NULL) {
        return;
    }
    closing->request = request;
    (void)snprintf(closing->topic, sizeof closing->topic, "%s", service_topic_name(file->topic));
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

/* The name of the topic that the request may be about, or NULL. */
static const char *topic_of(const struct request *request, char joined[WALRUS_NAME_MAX + 1])
{
    if (request->file != NULL) {
        return request->file->topic != NULL ? service_topic_name(request->file->topic) : NULL;
    }
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    if (node == NULL || request->opcode != FUSE_LOOKUP) {
        return node != NULL ? node->name : NULL;
    }
    return name_join(node, request->name, joined) == 0 ? joined : NULL;
}

static bool must_wait_locked(const struct request *request, const char *topic)
{
    const struct closing *closing = closings.list;
    for (; closing != NULL && closing->number <= request->closes_before; closing = closing->next) {
        if (closing->request == request) {
            return false;
        }
        if (strcmp(closing->topic, topic) == 0) {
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

static bool run_after_closes(struct request *request, bool may_wait)
{
    char joined[WALRUS_NAME_MAX + 1];
    const char *topic = topic_of(request, joined);
    for (bool waits = topic != NULL; waits && !gives_up(request);) {
        pthread_mutex_lock(&closings.mutex);
        waits = must_wait_locked(request, topic);
        if (waits) {
            wait_ms(&closings.ended, &closings.mutex, WAIT_LOOK_MS);
        }
        pthread_mutex_unlock(&closings.mutex);
        if (waits) {
            (void)workers_relieve();
        }
    }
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
