/*
 * request.h - one request of the kernel, with the memory it came in.
 *
 * A handler is tried on the thread that received the request with may_wait = false. It answers (exactly once) and
 * returns true; or it would have to wait, and returns false having changed nothing: then the request, memory and all,
 * moves to a worker, which calls the handler again with may_wait = true. So there is one body per operation and no copy
 * of what was received. A request that waits for something that may never come holds no thread: see request_park().
 */
#ifndef WALRUSFS_REQUEST_H
#define WALRUSFS_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

#include <fuse_lowlevel.h>

#include <walrus/walrus.h>

#include "fs/process/workers.h"
#include "fs/transport/requester.h"
#include "service/core/service.h"

struct fs; /* the file system's state, which the transport only passes on */
struct open_file;
struct request;
struct ring_entry;

/* What the transport needs from the file system that it serves. Constant. */
struct request_host {
    struct fuse_session *session;
    struct fs *fs;
    struct workers *workers; /* run a handler that has to wait, unless it names others */
    /* Both may be NULL. Any thread calls them, and they must not wait for a request. */
    void (*on_activity)(void *context); /* memory may have been used */
    void (*on_failure)(void *context);  /* the session cannot go on: call transport_interrupt() */
    void *context;
    bool always_waits; /* the log is on another machine, so no handler is tried on the receiving thread */
    bool lookups_wait; /* for other machines, so one name must not hold up the others */
};

/* Where a request came from: the loop or a ring. */
struct request_source {
    const struct request_host *host;
    bool (*park)(struct request *request);
    void (*release)(struct request *request);
    /* Only the source's thread uses these. */
    bool has_pending_ack;  /* the last request is an `ack` that waits for its sync, and its worker seems alone */
    uintptr_t acking_file; /* the address of the last such request's file, which may be closed */
};

static inline void request_note_activity(const struct request_host *host)
{
    if (host->on_activity != NULL) {
        host->on_activity(host->context);
    }
}

struct request {
    struct request *next; /* among the spare ones, or those in a queue of durable writes */
    struct work work;     /* in a queue of workers */
    struct fs *fs;
    struct request_source *source;

    /* memory; stays as it is when the next request comes */
    struct fuse_buf buffer;        /* what was received; names and data below point into it */
    void *reply;                   /* fs->read_bytes_max bytes for an answer; may overlap names and data */
    struct ring_entry *ring_entry; /* where it came in, or NULL: the device */

    fuse_req_t req;
    uint32_t opcode;
    struct requester requester;
    /* The mode for the handler's reads: READ_NO_WAIT on the receiving thread, and READ_FRESH on a worker. */
    enum read_mode read_mode;
    bool (*handler)(struct request *request, bool may_wait);
    struct workers *workers; /* who runs it if it has to wait; the host's unless set */

    /* for fs/views/late_close.c: the closes that have begun before it, and the handler that runs after them */
    uint64_t closes_before;
    bool (*after_closes)(struct request *request, bool may_wait);

    uint64_t resize_number; /* for fs/cache/page_cache.c */

    fuse_ino_t node_id;
    struct fuse_file_info file_info;
    struct open_file *file; /* that file_info.fh names, or NULL */
    const char *name;
    fuse_ino_t new_parent_id; /* of a rename, as is `new_name` */
    const char *new_name;
    const void *data;
    size_t size;
    off_t offset;
    mode_t mode;
    int to_set;
    struct stat attributes;
    struct fuse_pollhandle *poll_handle;

    struct walrus_pending pending; /* a write that waits until it is durable: durable_writes.h */
    void (*complete)(struct request *request);
};

/* ---- for operations ---- */

/* The request that this thread is processing, cleared of the last one's fields. */
struct request *request_begin(fuse_req_t req);

/* Of `name`. Never 0. */
uint64_t request_name_hash(const struct request *request);

/* The request has waited in vain since `began_ms`. Call it before the answer: see queued_calls.h. */
void request_note_failed_wait(const struct request *request, uint64_t began_ms);

/* Runs the handler here, or on a worker if it would have to wait. Ends the caller's hold on the request. */
void request_run(struct request *request, bool (*handler)(struct request *request, bool may_wait));

/* Runs the handler on a worker. As above. */
void request_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait));

/*
 * The request that this thread is processing will be answered after its handler has returned, by any thread. To be
 * called before another thread can know of it; what the answer needs of the request must be copied. False: answer EINTR
 * now, since nobody will tell of the signal that whoever asks has got already.
 */
bool request_park(void);

/*
 * This thread is done with the request that it is processing, which is somebody else's now: he answers it and calls
 * request_release().
 */
void request_leave(void);

/* ---- for those who receive and run them ---- */

/* Says which request this thread is processing; NULL: none. */
void request_set_current(struct request *request);

/* NULL after request_defer() and request_leave(): the request is somebody else's now. */
struct request *request_current(void);

/* Gives the memory of a request whose handler is done back. Any thread. */
void request_release(struct request *request);

/* Answers a write: all of its bytes were taken if `status` is 0, and otherwise it fails with that errno. */
void request_reply_write(const struct request *request, int status);

#endif
