/*
 * waiting.h - those who wait for a topic to have something for them: reads that are parked (request_park()), and polls.
 * They hold no thread.
 *
 * A struct waiting belongs to whoever knows what they wait for: the consumer of a group on a topic, or one open file.
 * It watches the topic. Each time there may be something new, a worker serves the reads, first come, first served,
 * until one finds nothing; so an entry costs one read's work, however many wait. If no read is left waiting, polls are
 * told to ask again. No wake-up is lost: a read is put into the list first, and served as if the topic had changed
 * then.
 *
 * Where a take waits for a commit or a sync, several workers serve at once, so that the takes share it. Their number
 * grows with each job that is found (waiting_widen()), and falls back to one when a read finds nothing.
 *
 * Reads that follow different names, or belong to different users, may get different entries after a rotation. They
 * differ in their *source*, and a read that finds nothing stops only those of its own source.
 *
 * A read that cannot use an entry for now is set aside, so that those after it get their turn.
 *
 * A read ends without being served when it is interrupted (EINTR) and when the session ends (waiting_cancel_all()).
 *
 * Locks: the list's mutex, then a waiting's; the mutex of an open file, or of a consumer, before the latter. libfuse
 * calls on_interrupt() under a mutex of the request's, which answering takes too: no answer under a waiting's mutex.
 */
#ifndef WALRUSFS_WAITING_H
#define WALRUSFS_WAITING_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <fuse_lowlevel.h>

#include "fs/transport/requester.h"
#include "service/core/service.h"

struct fs;
struct open_file;
struct request;
struct waiting;
struct workers;

/* A read that is parked. Its open file stays: the kernel closes no file that is being read. */
struct waiting_read {
    struct open_file *file;
    uint64_t offset;
    size_t size;
    struct requester requester;
    fuse_req_t req;
    struct stat stat; /* the answer, for waiting_park_stat(); else st_mode is 0 */
    /* private */
    struct waiting *waiting;
    uint32_t source;
    const atomic_bool *is_stopped;
    uint64_t empty_until; /* a read of its source has found nothing, which holds below this change_count */
    atomic_bool interrupted;
    struct waiting_read **queue; /* that it is in, or NULL; guarded by the waiting's mutex, as the next */
    struct waiting_read *prev;
    struct waiting_read *next;
};

/* The poll state of one open file. Zero-initialize. The mutex of the file's struct waiting guards it. */
struct waiting_poll {
    struct fuse_pollhandle *handle;
    bool armed;
    struct waiting_poll *prev;
    struct waiting_poll *next;
};

struct waiting_list {
    pthread_mutex_t mutex;
    struct waiting *head;
    bool cancelled;
};

void waiting_list_init(struct waiting_list *list);
void waiting_list_fini(struct waiting_list *list);

/* The session ends: every read that waits, or would from now on, is answered with `status`. */
void waiting_cancel_all(struct waiting_list *list, int status);

/* Whether reads of it end at once, since the mount has gone. */
bool waiting_is_cancelled(struct waiting *waiting);

/*
 * `serve` answers a read (waiting_answer()) and returns true, or finds nothing for it, has done nothing and returns
 * false. It runs on one of `workers`, one at a time until waiting_widen(); NULL if only polls wait. What waits for no
 * sync belongs on fs->readers, or it stands in line behind the syncs of other topics. NULL without memory. Ended by
 * waiting_close(). Without a `topic`, only the calls of this header wake it.
 */
struct waiting *waiting_open(struct waiting_list *list, struct fs *fs, struct service_topic *topic,
                             struct workers *workers, bool (*serve)(struct waiting_read *read));

/* No read waits any more. Hold no lock of this module. NULL is allowed. */
void waiting_close(struct waiting *waiting);

/* There may be something for them, though the topic has not changed. */
void waiting_wake(struct waiting *waiting);

struct fs *waiting_fs(const struct waiting *waiting);

/* Whether no read waits or is being served: who comes now overtakes nobody. */
bool waiting_is_idle(struct waiting *waiting);

/* The request, a read, will be answered by `serve`, now or later. `is_stopped` is for waiting_end_reads(), or null. */
void waiting_park_read(struct waiting *waiting, struct request *request, struct open_file *file, uint32_t source,
                       const atomic_bool *is_stopped);

/* The same, and then waiting_set_aside(), without waking a worker for that. The caller holds the file's mutex. */
void waiting_park_aside(struct waiting *waiting, struct request *request, struct open_file *file, uint32_t source,
                        const atomic_bool *is_stopped);

/* As waiting_park_read(), for a GETATTR. However it ends, it gets `stat`, because programs do not repeat stat(2). */
void waiting_park_stat(struct waiting *waiting, struct request *request, struct open_file *file, const struct stat *st);

/*
 * For `serve`, which then returns true: the read waits outside the queue until waiting_resume(). The caller holds the
 * file's mutex for both calls, so no resume is missed.
 */
void waiting_set_aside(struct waiting_read *read);

/* For `serve`, before it answers: the read had to wait for its entry, so one more may be served at a time. */
void waiting_widen(struct waiting *waiting);

/* Puts the file's reads that were set aside at the end of the queue. */
void waiting_resume(struct waiting *waiting, const struct open_file *file);

/* Ends the file's parked reads as at the end of a file. Set its `is_stopped` first, which ends the later ones. */
void waiting_end_reads(struct waiting *waiting, const struct open_file *file);

/* True: nobody will see what the read gets, so it must not take anything; let `serve` return false. */
bool waiting_is_interrupted(const struct waiting_read *read);

/* Answers a read that is being served, and ends it: an errno, or (0) what the parts hold. False: not delivered. */
bool waiting_answer(struct waiting_read *read, int status, const struct iovec *parts, int part_count);

/*
 * Tells the kernel once to ask again when there is something new for who polls this file. Takes the handle, which
 * replaces the file's last one; NULL: nobody wants to be told any more.
 */
void waiting_poll_set(struct waiting *waiting, struct waiting_poll *poll, struct fuse_pollhandle *handle);

/*
 * The same once more, with the handle that is there, if any. For edge-triggered epoll: it asks once, reads until
 * nothing is left, and then expects to be woken without asking again. So each read does this, before it looks for
 * entries; and a poll that finds something leaves it as it is, since somebody else may poll the same file.
 */
void waiting_poll_arm(struct waiting *waiting, struct waiting_poll *poll);

/* Makes the kernel poll the file again, whether the poll is armed or not. */
void waiting_poll_notify(struct waiting *waiting, struct waiting_poll *poll);

#endif
