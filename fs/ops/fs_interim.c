/*
 * fs_interim.c - a failed write changes its file, which must not join the rest of a line to an earlier start. The same
 * holds for a failed close, whose line must not appear later, and for whatever the dead daemon had started. Such
 * requests stay in the ledger as abandoned, and the revival applies their failure. Others are forgotten with their
 * answer.
 */
#include "fs/ops/fs_interim.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ops/fs_revival.h"
#include "fs/ops/known_directories.h"
#include "fs/revive/pending.h"
#include "fs/transport/queued_calls.h"
#include "service/base/buffer.h"
#include "service/base/clock.h"

#define QUIET_MS 200 /* a node usually answers sooner, and the kernel keeps the requests until then */
#define LOOK_MS 100
#define RECEIVED_MAX 2048U /* requests that stay in the ledger; further ones wait in the kernel */

struct waiter {
    struct pending *request;
    uint64_t since_ms; /* from when its timeout counts */
    bool is_inherited;
    uint64_t arrived_ms;
};

struct interim {
    int device_fd;
    int stop_fd;
    uint64_t timeout_ms;
    const char *mountpoint;
    pthread_t thread;
    struct waiter *waiters;
    size_t count;
    size_t received_count;
    struct buffer owners;     /* fs_revival_list_owners(), and those of later writes */
    struct node_table *nodes; /* known_directories_load() */
};

static bool is_stopped_within(const struct interim *interim, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = interim->stop_fd, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* The request waits for an entry or a lock, not for a node. */
static bool has_no_deadline(const struct waiter *waiter)
{
    uint32_t opcode = waiter->request->header.opcode;
    bool was_parked = waiter->is_inherited && waiter->request->starts == 0 && opcode == FUSE_READ;
    return was_parked || opcode == FUSE_SETLKW || opcode == FUSE_POLL;
}

/* 0, or the errno with which the wait ends. */
static int reason_to_fail(const struct interim *interim, const struct waiter *waiter, uint64_t now_ms)
{
    const struct pending *request = waiter->request;
    uint32_t opcode = request->header.opcode;
    if (opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR || request->is_abandoned) {
        return 0; /* nobody waits */
    }
    if (interim->timeout_ms != 0 && now_ms - waiter->since_ms >= interim->timeout_ms && !has_no_deadline(waiter)) {
        return ETIMEDOUT;
    }
    return requester_interruption(
        &(struct requester){.thread_id = (pid_t)request->header.pid,
                            .unique = request->header.unique,
                            .cannot_repeat = request->starts > 0 || opcode == FUSE_WRITE || opcode == FUSE_FLUSH});
}

/* The length of a lookup stands in for a hash of its name. */
static struct queued_call queued_call_of(const struct waiter *waiter)
{
    const struct fuse_in_header *header = &waiter->request->header;
    return (struct queued_call){.requester = {.thread_id = (pid_t)header->pid, .arrived_ms = waiter->arrived_ms},
                                .node_id = header->nodeid,
                                .opcode = header->opcode,
                                .lookup_hash = header->opcode == FUSE_LOOKUP ? header->len : 0};
}

static bool failure_changes_file(const struct waiter *waiter)
{
    uint32_t opcode = waiter->request->header.opcode;
    return waiter->is_inherited || opcode == FUSE_WRITE || opcode == FUSE_FLUSH;
}

/* Nobody hears that an exiting process's close has failed. The revival counts it as successful and keeps its line. */
static void note_unheard_close(struct pending *request)
{
    if (request->header.opcode == FUSE_FLUSH && request->verdict == PENDING_REPEAT &&
        requester_is_exiting((pid_t)request->header.pid)) {
        request->verdict = 0;
    }
}

/* The kernel keeps a name after EINTR. After a timeout, a directory leaves the failure to its GETATTR. */
static void fail(const struct interim *interim, const struct waiter *waiter, int status)
{
    const uint64_t directory_id =
        status == ETIMEDOUT ? known_directories_confirm(interim->nodes, interim->device_fd, waiter->request) : 0;
    const struct queued_call call = queued_call_of(waiter);
    queued_calls_note_failure(&call, waiter->since_ms);
    if (directory_id != 0) {
        queued_calls_note_postponed(directory_id, waiter->since_ms);
        return;
    }
    note_unheard_close(waiter->request); /* before the answer lets the caller go on */
    pending_abandon(interim->device_fd, waiter->request, status);
}

static void fail_those_who_give_up(struct interim *interim, uint64_t now_ms)
{
    for (size_t i = interim->count; i-- > 0;) {
        struct waiter *waiter = &interim->waiters[i];
        int status = reason_to_fail(interim, waiter, now_ms);
        if (status == 0) {
            continue;
        }
        fail(interim, waiter, status);
        if (!failure_changes_file(waiter)) {
            pending_forget(waiter->request);
            interim->received_count--;
        }
        *waiter = interim->waiters[--interim->count];
    }
}

static void note_writer(struct interim *interim, const struct pending *request)
{
    const struct fuse_write_in *in = (const struct fuse_write_in *)(&request->header + 1);
    if (request->header.opcode == FUSE_WRITE) {
        buffer_append(&interim->owners, &in->lock_owner, sizeof in->lock_owner);
    }
}

/* Every child that starts a program closes its parent's files, and must not wait for a node. */
static bool is_idle_close(const struct interim *interim, const struct pending *request)
{
    const struct fuse_flush_in *in = (const struct fuse_flush_in *)(&request->header + 1);
    const uint64_t *owners = (const uint64_t *)interim->owners.bytes;
    bool is_idle = request->header.opcode == FUSE_FLUSH && !interim->owners.failed;
    for (size_t i = 0; i < interim->owners.length / sizeof *owners && is_idle; i++) {
        is_idle = owners[i] != in->lock_owner;
    }
    return is_idle;
}

/* The kernel still has the attributes that the dead daemon gave it, and shows them without a request. */
static bool answer_for_root(const struct interim *interim, const struct pending *request)
{
    struct statx st;
    if (request->header.opcode != FUSE_GETATTR || request->header.nodeid != FUSE_ROOT_ID ||
        statx(AT_FDCWD, interim->mountpoint, AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &st) != 0) {
        return false;
    }
    /* Another file system may cover this one, or the kernel may never have asked. */
    if (st.stx_ino != FUSE_ROOT_ID || st.stx_nlink != 1 || (st.stx_mode & ALLPERMS) == 0) {
        return false;
    }
    const struct {
        struct fuse_out_header header;
        struct fuse_attr_out body;
    } answer = {.header = {.len = sizeof answer, .unique = request->header.unique},
                .body.attr = {.ino = st.stx_ino,
                              .atime = (uint64_t)st.stx_atime.tv_sec,
                              .mtime = (uint64_t)st.stx_mtime.tv_sec,
                              .ctime = (uint64_t)st.stx_ctime.tv_sec,
                              .atimensec = st.stx_atime.tv_nsec,
                              .mtimensec = st.stx_mtime.tv_nsec,
                              .ctimensec = st.stx_ctime.tv_nsec,
                              .mode = st.stx_mode,
                              .nlink = st.stx_nlink,
                              .uid = st.stx_uid,
                              .gid = st.stx_gid,
                              .blksize = st.stx_blksize}};
    (void)!write(interim->device_fd, &answer, sizeof answer);
    return true;
}

static void add_waiter(struct interim *interim, struct pending *request)
{
    struct waiter *waiter = &interim->waiters[interim->count++];
    *waiter = (struct waiter){.request = request, .arrived_ms = monotonic_ms()};
    const struct queued_call call = queued_call_of(waiter);
    waiter->since_ms = queued_calls_began_ms(&call);
    note_writer(interim, request);
    interim->received_count++;
}

/* False if no further request can be read. */
static bool receive(struct interim *interim)
{
    struct pending *request = NULL;
    uint64_t interrupted = 0;
    int status = pending_receive_unstarted(interim->device_fd, &request, &interrupted);
    if (interrupted != 0) {
        requester_note_interrupt(interrupted);
    }
    if (request != NULL && is_idle_close(interim, request)) {
        pending_abandon(interim->device_fd, request, 0);
        pending_forget(request);
    } else if (request != NULL && answer_for_root(interim, request)) {
        pending_forget(request);
    } else if (request != NULL) {
        add_waiter(interim, request);
    }
    return status == 0 || status == EAGAIN || status == EINTR || status == ENOENT;
}

static bool inherit(struct interim *interim, uint64_t since_ms)
{
    size_t count = 0;
    struct pending **requests = pending_list(interim->device_fd, &count);
    interim->waiters = requests != NULL ? calloc(count + RECEIVED_MAX, sizeof *interim->waiters) : NULL;
    for (size_t i = 0; i < count && interim->waiters != NULL; i++) {
        note_writer(interim, requests[i]);
        interim->waiters[interim->count++] = (struct waiter){requests[i], since_ms, true, since_ms};
    }
    free(requests);
    interim->nodes = known_directories_load();
    return interim->waiters != NULL && fs_revival_list_owners(&interim->owners);
}

/* A call that has queued in the kernel may have no time left, and the next one waits behind it. */
static bool is_last_overdue(const struct interim *interim)
{
    const struct waiter *last = interim->count > 0 ? &interim->waiters[interim->count - 1] : NULL;
    return last != NULL && last->since_ms < last->arrived_ms;
}

static void *interim_main(void *argument)
{
    struct interim *interim = argument;
    uint64_t looked_ms = monotonic_ms();
    pthread_setname_np(pthread_self(), "walrus-interim");
    if (is_stopped_within(interim, QUIET_MS) || !inherit(interim, looked_ms)) {
        return NULL;
    }
    for (bool reads = true; !is_stopped_within(interim, 0);) {
        bool has_room = reads && interim->received_count < RECEIVED_MAX;
        struct pollfd inputs[] = {{.fd = has_room ? interim->device_fd : -1, .events = POLLIN},
                                  {.fd = interim->stop_fd, .events = POLLIN}};
        if (poll(inputs, 2, LOOK_MS) > 0 && inputs[0].revents != 0) {
            reads = receive(interim);
        }
        if (monotonic_ms() >= looked_ms + LOOK_MS || is_last_overdue(interim)) {
            looked_ms = monotonic_ms();
            fail_those_who_give_up(interim, looked_ms);
        }
    }
    return NULL;
}

struct interim *interim_start(int device_fd, const char *mountpoint, uint64_t timeout_ms)
{
    struct interim *interim = malloc(sizeof *interim);
    if (interim == NULL) {
        return NULL;
    }
    *interim = (struct interim){
        .device_fd = device_fd, .stop_fd = eventfd(0, EFD_CLOEXEC), .timeout_ms = timeout_ms, .mountpoint = mountpoint};
    if (interim->stop_fd >= 0 && pthread_create(&interim->thread, NULL, interim_main, interim) == 0) {
        return interim;
    }
    if (interim->stop_fd >= 0) {
        close(interim->stop_fd);
    }
    free(interim);
    return NULL;
}

void interim_stop(struct interim *interim)
{
    if (interim != NULL) {
        (void)eventfd_write(interim->stop_fd, 1);
        pthread_join(interim->thread, NULL);
        close(interim->stop_fd);
        free(interim->waiters);
        buffer_free(&interim->owners);
        known_directories_free(interim->nodes);
        free(interim);
    }
}
