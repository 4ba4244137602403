/*
 * fs_interim.c - a failed write changes its file, which must not join the rest of a line to an earlier start. The same
 * holds for whatever the dead daemon had started. Such requests stay in the ledger as abandoned, and the revival
 * applies their failure. Others are forgotten with their answer.
 */
#include "fs/ops/fs_interim.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fs/ops/fs_revival.h"
#include "fs/revive/pending.h"
#include "fs/transport/requester.h"
#include "service/base/buffer.h"
#include "service/base/clock.h"

#define QUIET_MS 200 /* a node usually answers sooner, and the kernel keeps the requests until then */
#define LOOK_MS 100
#define RECEIVED_MAX 2048U /* requests that stay in the ledger; further ones wait in the kernel */

struct waiter {
    struct pending *request;
    uint64_t since_ms;
    bool is_inherited;
};

struct interim {
    int device_fd;
    int stop_fd;
    uint64_t timeout_ms;
    pthread_t thread;
    struct waiter *waiters;
    size_t count;
    size_t received_count;
    struct buffer owners; /* fs_revival_list_owners(), and those of later writes */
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

static void fail_those_who_give_up(struct interim *interim, uint64_t now_ms)
{
    for (size_t i = interim->count; i-- > 0;) {
        struct waiter *waiter = &interim->waiters[i];
        int status = reason_to_fail(interim, waiter, now_ms);
        if (status == 0) {
            continue;
        }
        pending_abandon(interim->device_fd, waiter->request, status);
        if (!waiter->is_inherited && waiter->request->header.opcode != FUSE_WRITE) {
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
    } else if (request != NULL) {
        note_writer(interim, request);
        interim->waiters[interim->count++] = (struct waiter){request, monotonic_ms(), false};
        interim->received_count++;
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
        interim->waiters[interim->count++] = (struct waiter){requests[i], since_ms, true};
    }
    free(requests);
    return interim->waiters != NULL && fs_revival_list_owners(&interim->owners);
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
        if (monotonic_ms() >= looked_ms + LOOK_MS) {
            looked_ms = monotonic_ms();
            fail_those_who_give_up(interim, looked_ms);
        }
    }
    return NULL;
}

struct interim *interim_start(int device_fd, uint64_t timeout_ms)
{
    struct interim *interim = malloc(sizeof *interim);
    if (interim == NULL) {
        return NULL;
    }
    *interim = (struct interim){.device_fd = device_fd, .stop_fd = eventfd(0, EFD_CLOEXEC), .timeout_ms = timeout_ms};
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
        free(interim);
    }
}
