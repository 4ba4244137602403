/*
 * op_poll.c - poll, select and epoll. A file that can wait says whether it is ready; if it is not, the kernel is told
 * when there is something new, and asks again. Others are always ready, as regular files are.
 */
#include <errno.h>
#include <poll.h>

#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/ops/fs_handover.h"
#include "fs/ops/operations.h"
#include "fs/transport/request.h"
#include "fs/state/waiting.h"

#define READABLE (POLLIN | POLLRDNORM)
#define WRITABLE (POLLOUT | POLLWRNORM)

/* Somebody wants to be told: from now on. Before looking, so that nothing is missed. Takes over the handle. */
static int arrange(struct request *request, struct open_file *file)
{
    if (file->waiting == NULL) {
        file->waiting = waiting_open(&request->fs->waitings, request->fs, file->topic, &request->fs->readers, NULL);
    }
    if (file->waiting == NULL) {
        fuse_pollhandle_destroy(request->poll_handle);
        return ENOMEM;
    }
    waiting_poll_set(file->waiting, &file->poll, request->poll_handle);
    atomic_store(&file->polled, true);
    return 0;
}

static int check(struct request *request, struct open_file *file, unsigned *events)
{
    int status = request->poll_handle != NULL ? arrange(request, file) : 0;
    /* Who waits for a mount that has gone would keep the daemon for ever. */
    bool gone = status == 0 && file->waiting != NULL && waiting_is_cancelled(file->waiting);
    if (status == 0 && (gone || file->kind->ready(request, file))) {
        *events |= gone ? READABLE | POLLERR | POLLHUP : READABLE;
    }
    return status;
}

static bool handle_poll(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    unsigned events = WRITABLE;
    if (file->kind->ready_waits && !may_wait) {
        return false;
    }
    if (!open_file_lock_or_answer(request, may_wait)) {
        if (may_wait && request->poll_handle != NULL) {
            fuse_pollhandle_destroy(request->poll_handle);
        }
        return may_wait;
    }
    int status = check(request, file, &events);
    open_file_unlock(file);
    if (status == 0) {
        fuse_reply_poll(request->req, events);
    } else {
        fuse_reply_err(request->req, status);
    }
    return true;
}

void op_poll(fuse_req_t req, fuse_ino_t node_id, struct fuse_file_info *file_info, struct fuse_pollhandle *handle)
{
    struct request *request = operation_begin_on_file(req, node_id, file_info);
    if (request != NULL && open_file_of(request)->kind->ready != NULL && (file_info->poll_events & READABLE) != 0) {
        request->poll_handle = handle;
        operation_run(request, handle_poll);
        return;
    }
    if (handle != NULL) {
        fuse_pollhandle_destroy(handle);
    }
    if (request != NULL) {
        /* By POLLRDHUP a worker on the mount learns that a crash has taken its jobs away. */
        fuse_reply_poll(req, READABLE | WRITABLE | (fs_file_is_lost(open_file_of(request)) ? POLLRDHUP : 0));
    }
}
