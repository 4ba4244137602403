/*
 * file_take.c - .drain, .consume and .work: one entry per read(2). The first two are seekable within it. A reader that
 * asked for more than it used (head -n1, read -r) seeks back or not, and either way takes no entry that it did not see.
 *
 * Only cat takes several entries at once, a *batch* (cat_batch.h). The file treats it as a single entry with the
 * delimiters inside, so seeking, a restart and a revival have no second case.
 *
 * .consume opened for reading and writing takes entries without moving the durable cursor (held_entries.h): writing
 * `ack` acknowledges them; `nack` and closing give them back.
 *
 * .work is the same for one entry at a time: the next read waits for that `ack` or `nack`, also if the job has timed
 * out. So an answer never reaches another job than the one that it was meant for, however far a library reads ahead.
 * The file is a stream, and `read_end` stands in for the position. A worker can ask for several jobs at a time, and
 * can let that next read be its `ack` (worker_options.h).
 *
 * When nothing is there, .drain ends; the others wait (waiting.h), or with O_NONBLOCK say EAGAIN. A topic that is
 * deleted ends all of them, once its entries are read.
 *
 * After a rotation, what the group has left under the name comes first (predecessors.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "fs/consuming/cat_batch.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/consuming/consuming_life.h"
#include "fs/consuming/predecessors.h"
#include "fs/views/held_entries.h"
#include "fs/views/worker_options.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "fs/state/refusal.h"
#include "fs/state/waiting.h"
#include "service/base/clock.h"
#include "service/core/handover.h"

/* Of memory for an entry that was read, kept for the next one. */
#define KEPT_BYTES ((size_t)4 << 20)

/* The most bytes of jobs that are copied in order to reply without the lock. */
#define COPIED_BYTES 16384

/* Of one read, from a topic to another. More would mean that the log's answers do not settle. */
#define MOVES_MAX 1000

/* What a read gets. */
struct part {
    struct iovec parts[2];
    int count; /* 0: end of file */
};

/* Neither an errno nor success. */
#define NOTHING_THERE (-1)
#define NOT_AT_HAND (-2) /* a worker may wait for it */

static int status_at_end(const struct fs *fs, const struct open_file *file, enum read_mode mode)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    enum walrus_code code = service_topic_info_with(file->topic, &info, mode, &error);
    if (code != WALRUS_OK) {
        /* After a move of its shard or a catch-up, the handle may not find a deleted topic at all. */
        return code == WALRUS_E_DELETED ? 0 : fs_errno(fs, &error);
    }
    return info.deleted ? 0 : NOTHING_THERE;
}

static bool holds_entries(const struct open_file *file)
{
    return file->kind == &file_kind_hold || file->kind == &file_kind_work;
}

static uint64_t position_of(const struct open_file *file, uint64_t offset)
{
    return file->kind->is_stream ? atomic_load(&file->read_end) : offset;
}

/* True if .work has handed out all of a job that has no answer yet. */
static bool awaits_answer(const struct open_file *file)
{
    const struct consuming *consuming = file->consuming;
    return file->kind->is_stream && consuming->last_start != consuming->last_end &&
           atomic_load(&file->read_end) == consuming->last_end;
}

static enum walrus_code take_one(struct fs *fs, struct open_file *file, struct take_read read,
                                 struct walrus_entries *entries, struct walrus_error *error)
{
    if (!read.may_wait && (file->consuming->options.shows_metadata || worker_options_batch(file) > 1)) {
        return WALRUS_E_WOULD_BLOCK;
    }
    if (holds_entries(file) && !read.may_wait) {
        return held_entries_take_at_hand(file, entries) ? WALRUS_OK : WALRUS_E_WOULD_BLOCK;
    }
    if (holds_entries(file)) {
        return held_entries_take(fs, file, read.size, entries, error);
    }
    return cat_batch_take(fs, file, read, entries, error);
}

/* As take_one(), from the topic of the name that comes first. */
static enum walrus_code take_by_name(struct fs *fs, struct open_file *file, struct take_read read,
                                     struct walrus_entries *entries, struct walrus_error *error)
{
    bool has_moved = true;
    bool has_stayed = false;
    enum walrus_code code = WALRUS_OK;
    if (predecessors_topic(file) == file->topic) {
        code = read.may_wait ? predecessors_advance(fs, file, &has_moved, error) : WALRUS_E_WOULD_BLOCK;
    }
    for (int moves = 0; code == WALRUS_OK; moves++) {
        code = take_one(fs, file, read, entries, error);
        const bool is_exhausted = code == WALRUS_OK ? entries->count == 0 : code == WALRUS_E_DELETED;
        if (!is_exhausted || predecessors_topic(file) == file->topic || moves == MOVES_MAX) {
            break;
        }
        if (!read.may_wait) {
            return WALRUS_E_WOULD_BLOCK;
        }
        /* It still comes first, though it has nothing: a later job may have to wait for one that runs there. */
        if (has_stayed && code == WALRUS_OK) {
            break;
        }
        if (code == WALRUS_E_DELETED) {
            predecessors_leave(fs, file);
        }
        code = predecessors_advance(fs, file, &has_moved, error);
        has_stayed = !has_moved;
    }
    return code;
}

/*
 * Makes the next entry the last one that was handed out, at this offset of the file. 0 with *taken false: the topic is
 * deleted, and at its end.
 */
static int take_next(struct fs *fs, struct open_file *file, uint64_t offset, struct take_read read, bool *taken)
{
    struct walrus_error error;
    struct walrus_entries *next = &file->consuming->spare_entries;
    *taken = false;
    int status = consuming_check_share(fs, file);
    if (status != 0) {
        return status;
    }
    do {
        enum walrus_code code = (file->consuming->predecessors != NULL ? take_by_name : take_one)(fs, file, read, next, &error);
        if (code == WALRUS_E_DELETED && status_at_end(fs, file, read.mode) == 0) {
            return 0; /* a cluster closes the cursors of a deleted topic */
        }
        if (code != WALRUS_OK) {
            return code == WALRUS_E_WOULD_BLOCK && !read.may_wait ? NOT_AT_HAND : fs_errno(fs, &error);
        }
        if (read.may_wait) {
            consuming_note_missed(fs, file, predecessors_topic(file));
        }
        if (next->count == 0) {
            return status_at_end(fs, file, read.mode);
        }
        file->consuming->job_sequence = next->items[0].sequence;
        if (!file->framing_is_final) {
            open_file_refresh_settings(file, read.mode); /* the entry is taken, so a failure would lose it */
        }
        if (file->kind->is_stream && worker_options_join(file, next, read.size, &error) != WALRUS_OK) {
            return fs_errno(fs, &error);
        }
        /* An empty entry without a delimiter shows no byte, which a reader would take for the end. */
    } while (consuming_shown_length(file, &next->items[0]) == 0);
    struct walrus_entries last = file->consuming->entries;
    file->consuming->entries = *next;
    *next = last;
    if (next->buffer_capacity > KEPT_BYTES) {
        walrus_entries_free(next);
    }
    file->consuming->last_start = offset;
    file->consuming->last_end = offset + consuming_shown_length(file, &file->consuming->entries.items[0]);
    /* After the last wait for the log, because the time from here on counts as the reader's. */
    read_pace_took(&file->consuming->reader.pace, (size_t)(file->consuming->last_end - offset), monotonic_ns());
    *taken = true;
    return 0;
}

static bool is_within_last(const struct open_file *file, uint64_t offset)
{
    return offset >= file->consuming->last_start && offset < file->consuming->last_end;
}

/* Finds what a read gets, taking an entry if it has to. The file stays locked until that is sent. */
static int find_part(struct fs *fs, struct open_file *file, uint64_t offset, struct take_read read, struct part *part)
{
    *part = (struct part){0};
    if (awaits_answer(file)) {
        return NOTHING_THERE;
    }
    offset = position_of(file, offset);
    if (!is_within_last(file, offset)) {
        bool taken;
        /* Elsewhere reads who only wants to seek (fseek(3) does), and would throw the entry away. */
        bool is_next = offset == file->consuming->last_end;
        int status = is_next ? take_next(fs, file, offset, read, &taken) : EINVAL;
        if (status != 0 || !taken) {
            return status;
        }
    }
    size_t size = cat_batch_send(file, offset, read);
    part->count = consuming_entry_parts(file, &file->consuming->entries.items[0],
                                        (size_t)(offset - file->consuming->last_start), size, part->parts);
    atomic_store(&file->read_end, offset + size);
    return 0;
}

static bool serve(struct waiting_read *read)
{
    struct open_file *file = read->file;
    struct part part;
    if (waiting_is_interrupted(read)) {
        return false;
    }
    open_file_lock(file, true);
    if (awaits_answer(file)) {
        waiting_set_aside(read);
        open_file_unlock(file);
        return true;
    }
    const struct take_read take = {read->requester.thread_id, read->size, true, READ_FRESH};
    int status = find_part(waiting_fs(file->waiting), file, read->offset, take, &part);
    if (status == 0 && file->consuming->take_waited) {
        waiting_widen(file->waiting);
    }
    if (status != NOTHING_THERE) {
        waiting_answer(read, status, part.parts, part.count);
    }
    open_file_unlock(file);
    return status != NOTHING_THERE;
}

static bool may_block(const struct request *request, const struct open_file *file)
{
    return file->waiting != NULL && (request->file_info.flags & O_NONBLOCK) == 0;
}

/* False: not without waiting. */
static bool read_now(struct request *request, struct open_file *file, bool may_wait)
{
    struct part part;
    const struct take_read take = {request->requester.thread_id, request->size, may_wait, request->read_mode};
    int status = find_part(request->fs, file, (uint64_t)request->offset, take, &part);
    if (status == NOT_AT_HAND) {
        return false;
    }
    if (status != 0 && take_hooks_missed(request, status != NOTHING_THERE)) {
        status = 0;
    }
    if (status == NOTHING_THERE) {
        status = file->waiting != NULL ? EAGAIN : 0;
    }
    if (status != 0) {
        fuse_reply_err(request->req, status);
    } else {
        fuse_reply_iov(request->req, part.parts, part.count);
    }
    return true;
}

/* Whether a read that takes an entry may be answered here and now, if the entry is at hand. */
static bool overtakes_nobody(const struct open_file *file)
{
    return !awaits_answer(file) && (file->waiting == NULL || waiting_is_idle(file->waiting));
}

static enum take_place place_of(const struct open_file *file, uint64_t offset)
{
    if (is_within_last(file, offset)) {
        return TAKE_WITHIN_LAST;
    }
    return offset == file->consuming->last_end ? TAKE_NEXT : TAKE_ELSEWHERE;
}

static bool handle_read(struct request *request, bool may_wait);

/*
 * Unlocks the file, if possible before the reply. A quick worker's next read would otherwise find the file locked, and
 * have to wake another thread.
 */
static void reply_with_jobs(struct request *request, struct open_file *file, const struct part *part)
{
    char copy[COPIED_BYTES];
    char *end = copy;
    if (file->consuming->last_end - file->consuming->last_start > sizeof copy) {
        fuse_reply_iov(request->req, part->parts, part->count);
        open_file_unlock(file);
        return;
    }
    for (int i = 0; i < part->count; i++) {
        end = mempcpy(end, part->parts[i].iov_base, part->parts[i].iov_len);
    }
    kept_file_note_taken(&file->kept, request->requester.unique, (size_t)(end - copy));
    open_file_unlock(file);
    fuse_reply_buf(request->req, copy, (size_t)(end - copy));
}

/*
 * The second step of a read that acknowledges. The thread that has synced also takes the next jobs, so that no other
 * thread has to wake. On a cluster a take waits for a commit, which the workers can share only if the reads are parked.
 */
static void complete_read(struct request *request)
{
    struct open_file *file = open_file_of(request);
    const struct take_read take = {request->requester.thread_id, request->size, true, READ_FRESH};
    struct part part;
    open_file_lock(file, true);
    int status = held_entries_complete_read(request, file);
    if (status == 0) {
        const bool takes_here = !service_lookups_wait(request->fs->log) && overtakes_nobody(file);
        status = takes_here ? find_part(request->fs, file, 0, take, &part) : NOTHING_THERE;
    }
    if (status == 0) {
        reply_with_jobs(request, file, &part);
        return;
    }
    if (status != NOTHING_THERE) {
        fuse_reply_err(request->req, status);
    }
    open_file_unlock(file);
    if (status == NOTHING_THERE && may_block(request, file)) {
        waiting_park_read(file->waiting, request, file);
    } else if (status == NOTHING_THERE) {
        request_defer(request, handle_read);
    }
}

/* The first step. True: the read goes on. Otherwise the file is unlocked, and *is_done is the handler's result. */
static bool acknowledge_first(struct request *request, struct open_file *file, bool may_wait, bool *is_done)
{
    const int status = held_entries_ack_by_read(request, file, may_wait, complete_read);
    *is_done = status != 0 && status != HELD_ACK_WOULD_WAIT;
    if (status > 0) {
        fuse_reply_err(request->req, status);
    }
    if (status != 0 && status != HELD_ACK_IS_QUEUED) {
        open_file_unlock(file);
    }
    return status == 0;
}

static bool handle_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock_or_answer(request, may_wait)) {
        return may_wait;
    }
    bool done = false;
    if (awaits_answer(file) && held_entries_acks_on_read(file) && !acknowledge_first(request, file, may_wait, &done)) {
        return done;
    }
    uint64_t offset = position_of(file, (uint64_t)request->offset);
    const enum take_place place = place_of(file, offset);
    const enum take_verdict verdict = take_hooks_read(&file->consuming->hooks, request, offset, place, may_wait);
    if (verdict == TAKE_IS_ANSWERED || verdict == TAKE_NEEDS_WORKER) {
        open_file_unlock(file);
        return verdict == TAKE_IS_ANSWERED;
    }
    const bool waits_for_entries = may_block(request, file) && verdict != TAKE_NEVER_WAITS;
    int status = awaits_answer(file) ? held_entries_check_early_read(request, file) : 0;
    if (status != 0) {
        fuse_reply_err(request->req, status);
        done = true;
    } else if (place == TAKE_ELSEWHERE) {
        fuse_reply_err(request->req, refusal(request, NULL, EINVAL,
                                             "cannot read at another offset: a consuming file can seek only within its "
                                             "last entry; read the topic or .peek instead"));
        done = true;
    } else if (place == TAKE_WITHIN_LAST || (may_wait && !waits_for_entries)) {
        done = read_now(request, file, true);
    } else if (overtakes_nobody(file)) {
        done = read_now(request, file, false);
    }
    open_file_unlock(file);
    if (!done && waits_for_entries) {
        /* All those that may have to wait are answered by the consumer's worker, in their order. */
        waiting_park_read(file->waiting, request, file);
        done = true;
    }
    return done;
}

static void *open_waiters(struct service_topic *topic, void *context)
{
    struct fs *fs = context;
    return waiting_open(&fs->waitings, fs, topic, &fs->changers, serve);
}

static void wake_waiters(void *list)
{
    waiting_wake(list);
}

static void close_waiters(void *list)
{
    waiting_close(list);
}

static int attach_waiting(struct fs *fs, struct open_file *file, const struct node *node,
                          const struct service_worker *worker, const struct handover_record *record)
{
    static const struct consumer_waiters waiters = {open_waiters, wake_waiters, close_waiters};
    struct walrus_error error;
    void *list = NULL;
    int status =
        consuming_attach(fs, file, node, holds_entries(file) ? CONSUMER_HOLDS : CONSUMER_SHARES, worker, record);
    if (status == 0 && consumer_join_waiters(file->consuming->consumer, &waiters, fs, &list, &error) != WALRUS_OK) {
        status = fs_errno(fs, &error);
    }
    file->waiting = list;
    return status;
}

/* Opens the file with `attach`, and gives it the predecessors of its topic. */
static int open_by_name(struct request *request, struct open_file *file, const struct node *node,
                        int (*attach)(struct request *request, struct open_file *file, const struct node *node))
{
    struct predecessors *found = NULL;
    /* It may ask for more before it acknowledges, but can hold the entries of one topic only. */
    const bool stays = file->kind == &file_kind_hold;
    int status = predecessors_find(request, file, node, stays ? NULL : &found);
    if (status == 0) {
        status = attach(request, file, node);
    }
    if (status == 0) {
        file->consuming->predecessors = found;
    } else {
        predecessors_free(found);
    }
    return status;
}

static int open_drain(struct request *request, struct open_file *file, const struct node *node)
{
    return open_by_name(request, file, node, consuming_open);
}

static int restore_drain(struct fs *fs, struct open_file *file, const struct node *node,
                         const struct handover_record *record)
{
    int status = consuming_restore(fs, file, node, record);
    return status == 0 ? predecessors_restore(fs, file, node, record) : status;
}

static int restore_waiting(struct fs *fs, struct open_file *file, const struct node *node,
                           const struct handover_record *record)
{
    int status = attach_waiting(fs, file, node, NULL, record);
    return status == 0 ? predecessors_restore(fs, file, node, record) : status;
}

/* The kernel names the thread, but an operator looks for the process. */
static struct service_worker worker_of(const struct request *request)
{
    pid_t thread_id = fuse_req_ctx(request->req)->pid;
    struct requester_state state;
    return service_worker_here((uint32_t)(requester_read_state(thread_id, &state) ? state.process : thread_id));
}

static int attach_opener(struct request *request, struct open_file *file, const struct node *node)
{
    const struct service_worker worker = holds_entries(file) ? worker_of(request) : (struct service_worker){0};
    return attach_waiting(request->fs, file, node, &worker, NULL);
}

static int open_waiting(struct request *request, struct open_file *file, const struct node *node)
{
    return open_by_name(request, file, node, attach_opener);
}

static bool has_next(struct open_file *file)
{
    bool found = false;
    if (atomic_load(&file->read_end) < file->consuming->last_end) {
        return true;
    }
    enum walrus_code code = consumer_has_next(file->consuming->consumer, &found, NULL);
    if (file->consuming->predecessors != NULL && !found) {
        struct walrus_error error;
        bool has_moved = false;
        if (code != WALRUS_OK || file->waiting == NULL ||
            predecessors_advance(waiting_fs(file->waiting), file, &has_moved, &error) != WALRUS_OK) {
            return true; /* the read finds out */
        }
        code = consumer_has_next(file->consuming->consumer, &found, NULL);
    }
    return code == WALRUS_OK ? found : code != WALRUS_E_DELETED;
}

/* An error is for the read to report. */
static bool ready(struct request *request, struct open_file *file)
{
    if (awaits_answer(file)) {
        return held_entries_acks_on_read(file); /* a worker that polls first would never acknowledge */
    }
    return has_next(file) || status_at_end(request->fs, file, request->read_mode) != NOTHING_THERE;
}

static void close_plain(struct fs *fs, struct open_file *file)
{
    if (file->consuming != NULL && !fs->abandoning) {
        cat_batch_close(file);
    }
    consuming_close(fs, file);
}

const struct file_kind file_kind_drain = {
    .open_waits = true,
    .open = open_drain,
    .save = consuming_save,
    .restore = restore_drain,
    .read = handle_read,
    .has_next = has_next,
    .flush = cat_batch_flush,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = close_plain,
};

const struct file_kind file_kind_take = {
    .open_waits = true,
    .open = open_waiting,
    .save = consuming_save,
    .restore = restore_waiting,
    .read = handle_read,
    .ready_waits = true,
    .ready = ready,
    .has_next = has_next,
    .flush = cat_batch_flush,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = close_plain,
};

static int open_hold(struct request *request, struct open_file *file, const struct node *node)
{
    int status = open_waiting(request, file, node);
    return status == 0 ? held_entries_open(request, file) : status;
}

static int restore_hold(struct fs *fs, struct open_file *file, const struct node *node,
                        const struct handover_record *record)
{
    int status = restore_waiting(fs, file, node, record);
    return status == 0 ? held_entries_restore(file, record) : status;
}

static void close_hold(struct fs *fs, struct open_file *file)
{
    held_entries_close(fs, file);
    consuming_close(fs, file);
}

const struct file_kind file_kind_hold = {
    .open_waits = true,
    .open = open_hold,
    .save = held_entries_save,
    .restore = restore_hold,
    .read = handle_read,
    .ready_waits = true,
    .ready = ready,
    .write = held_entries_write,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = close_hold,
};

const struct file_kind file_kind_work = {
    .nonseekable = true,
    .is_stream = true,
    .open_waits = true,
    .open = open_hold,
    .save = held_entries_save,
    .restore = restore_hold,
    .read = handle_read,
    .ready_waits = true,
    .ready = ready,
    .write = held_entries_write,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = close_hold,
};
