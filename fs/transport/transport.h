/*
 * transport.h - how requests come from the kernel and answers go back: FUSE-over-io_uring where the kernel offers it,
 * else /dev/fuse, read by the loop. Chosen when the mount is made; nothing that fails on the way leaves a mount that
 * hangs:
 *
 *  - no such thing in the kernel, or switched off (/sys/module/fuse/parameters/enable_uring); io_uring forbidden, by
 * sysctl or seccomp, or out of memory: found out before mounting, and the device is used;
 *  - not offered when the mount is made, although the switch is on: likewise;
 *  - an entry refused, or no word from a thread within seconds, after we said yes: from then on the kernel holds back
 *    requests, so it is made to give up, and uses the device. If it does not, the session ends with an error.
 *
 * With TRANSPORT_URING each of these is an error at the start.
 */
#ifndef WALRUSFS_TRANSPORT_H
#define WALRUSFS_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/process/options.h"
#include "fs/transport/kernel_limits.h"
#include "fs/transport/loop.h"
#include "fs/transport/request.h"
#include "fs/transport/uring.h"

struct handover;
struct handover_record;

/* A process has one transport at a time. */
struct transport {
    struct request_host host;
    const struct fs_options *options;
    struct loop loop;
    bool prepared;    /* rings are there */
    bool active;      /* requests come by io_uring */
    char reason[160]; /* why they do not */
    bool accepted;    /* the kernel has offered io_uring, and we have said yes */
    size_t payload_bytes;
    struct uring_group group;

    uint64_t init_unique; /* of the INIT request until it is answered; else 0 */
    bool initialised;     /* the kernel and we agree */
    uint32_t offered_flags2;
    struct kernel_limits limits; /* set before the file system sees INIT */
    size_t init_bytes;
    unsigned char init[256]; /* the INIT request, for a successor */

    /* Called just before a WRITE is answered. May be NULL; set it before the first request. */
    void (*before_write_answer)(struct request *request);
    atomic_uint notice_count;     /* see transport_begin_notice() */
    atomic_bool has_lock_holders; /* see transport_note_lock_holder() */
    atomic_bool is_ending;

    /* after a restart: what is received before anything is read from the device */
    bool resumed;
    const struct handover_record *replayed;
};

/* Uses transport, mountpoint and no_busy_poll of the options. */
void transport_init(struct transport *transport, const struct request_host *host, const struct fs_options *options);
void transport_fini(struct transport *transport);

/* Before mounting. 0, or an errno if TRANSPORT_URING cannot be had; `reason` says why it is not. */
int transport_prepare(struct transport *transport);

/* After mounting: puts itself between libfuse and the device. */
void transport_attach(struct transport *transport);

/*
 * In place of the two calls above: continues the connection that transport_save() saved. `state` must stay until
 * transport_replay() returns. 0 or an errno.
 */
int transport_resume(struct transport *transport, const struct handover *state);

/* Handles INIT; requests may come afterwards. 0, ESHUTDOWN if it was unmounted meanwhile, or another errno. */
int transport_start(struct transport *transport);

/* Handles the requests that were parked when the state was saved. Returns as transport_start(). */
int transport_replay(struct transport *transport, const struct handover *state);

/* Serves. Returns ESHUTDOWN after an unmount, EINTR after transport_interrupt(), or the errno of a failure. */
int transport_run(struct transport *transport);

/* Ends transport_run() between two requests, and waits for that. Any thread. */
void transport_interrupt(struct transport *transport);

/*
 * Call these around a notification that takes a lock in the kernel. The holder of that lock may wait for a request, so
 * transport_run() goes on until the notification has ended. False: it is too late, so send none.
 */
bool transport_begin_notice(struct transport *transport);
void transport_end_notice(struct transport *transport);

/*
 * Says that the callers of this mount hold such locks. From then on a child sends these notifications, so that a killed
 * daemon can exit. That takes time, which a mount with only plain readers is spared.
 */
void transport_note_lock_holder(struct transport *transport);

/*
 * Saves the connection, which must not use io_uring. Call loop_settle() first, and then answer each parked request with
 * ERESTART: that answer does not reach the kernel.
 */
void transport_save(struct transport *transport, struct handover *state);

/* Was this request made by a thread of the transport itself (uring_nudge.h), which wants any answer, and at once? */
bool transport_asks_itself(const struct transport *transport, pid_t thread_id);

/* No handler is started any more by requests that come by io_uring. */
void transport_drain(struct transport *transport);

/* Before unmounting: answers that were given are sent. */
void transport_stop(struct transport *transport);

/* One line for a person, for example "io_uring, 2 queues" or "/dev/fuse (reason)". */
void transport_describe(const struct transport *transport, char *text, size_t size);

#endif
