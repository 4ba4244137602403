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
 * can let that next read be its `ack` (worker_options.h). After `hold N`, replies name their jobs, so a read waits for
 * them only while N jobs are open (many_jobs.h).
 *
 * When nothing is there, .drain ends; the others wait (waiting.h), or with O_NONBLOCK say EAGAIN. A topic that is
 * deleted ends all of them, once its entries are read.
 *
 * The file follows the name under which it was opened through rotations (service/consumer/follower.h).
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
#include "fs/views/held_entries.h"
#include "fs/views/many_jobs.h"
#include "fs/views/worker_options.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "fs/state/refusal.h"
#include "fs/state/waiting.h"
#include "service/base/clock.h"
#include "service/core/handover.h"

/* Of memory for an entry that was read, kept for the next one. */
#define KEPT_BYTES ((size_t)4 << 20)

/* The most bytes that are copied in order to reply without the lock. */
#define COPIED_BYTES 16384

/* What a read gets. */
struct part {
    struct iovec parts[2];
    int count; /* 0: end of file */
};

/* Neither an errno nor success. */
#define NOTHING_THERE (-1)
#define NOT_AT_HAND (-2) /* a worker may wait for it */

static bool holds_entries(const struct open_file *file)
{
    return file->kind == &file_kind_hold || file->kind == &file_kind_work;
}

static uint64_t position_of(const struct open_file *file, uint64_t offset)
{
    return file->kind->is_stream ? atomic_load(&file->read_end) : offset;
}

/* True if .work has handed out all of a job that has no answer yet. */
static bool has_unanswered(const struct open_file *file)
{
    const struct consuming *consuming = file->consuming;
    return file->kind->is_stream && consuming->last_start != consuming->last_end &&
           atomic_load(&file->read_end) == consuming->last_end;
}

/* True if a read must wait for the worker's own reply. */
static bool awaits_answer(const struct open_file *file)
{
    const bool has_room = worker_options_hold_many(file) && many_jobs_room(file) > 0;
    return has_unanswered(file) && !has_room && !file->is_stopped;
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

struct taking {
    struct fs *fs;
    struct open_file *file;
    struct take_read read;
    bool is_deferred; /* the topic that comes next must wait for the replies to another one's jobs */
};

static enum walrus_code take_from_topic(void *context, bool *has_found, struct walrus_error *error)
{
    struct taking *taking = context;
    struct walrus_entries *entries = &taking->file->consuming->spare_entries;
    if (!many_jobs_may_take(taking->file)) {
        *has_found = taking->is_deferred = true; /* otherwise the follower would take the topic for drained */
        return WALRUS_OK;
    }
    enum walrus_code code = take_one(taking->fs, taking->file, taking->read, entries, error);
    if (code == WALRUS_OK && taking->read.may_wait) {
        consuming_note_missed(taking->fs, taking->file);
    }
    *has_found = entries->count > 0;
    return code;
}

/* Returns 0 if `taken` still has jobs for a file after `hold`. */
static int admit_many(struct fs *fs, struct open_file *file, const struct taking *taking, struct walrus_entries *taken)
{
    struct walrus_error error;
    if (taking->is_deferred) {
        follower_return_to_unsettled(file->consuming->follower);
        return NOTHING_THERE;
    }
    if (many_jobs_admit(file, taken, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    if (taken->count > 0) {
        return 0;
    }
    /* Later jobs may be ready. The next attempt comes after the lock was free, so that replies get their turn. */
    waiting_wake(file->waiting);
    return NOTHING_THERE;
}

/*
 * Makes the next entry the last one that was handed out, at this offset of the file. 0 with *taken false: the topic is
 * deleted, and at its end.
 */
static int take_next(struct fs *fs, struct open_file *file, uint64_t offset, struct take_read read, bool *taken)
{
    struct walrus_error error;
    struct walrus_entries *next = &file->consuming->spare_entries;
    struct taking taking = {fs, file, read};
    const struct follower_attempt attempt = {
        .run = take_from_topic, .context = &taking, .may_wait = read.may_wait, .checks_end = true, .mode = read.mode};
    *taken = false;
    int status = consuming_check_share(fs, file);
    if (status != 0) {
        return status;
    }
    do {
        enum follower_result result;
        enum walrus_code code = follower_next(file->consuming->follower, &attempt, &result, &error);
        if (code != WALRUS_OK) {
            return code == WALRUS_E_WOULD_BLOCK && !read.may_wait ? NOT_AT_HAND : fs_errno(fs, &error);
        }
        if (result != FOLLOWER_FOUND) {
            return result == FOLLOWER_ENDED ? 0 : NOTHING_THERE;
        }
        if (worker_options_hold_many(file) && (status = admit_many(fs, file, &taking, next)) != 0) {
            return status;
        }
        file->consuming->job_sequence = next->items[0].sequence;
        if (consuming_update_framing(file, read.mode, nullptr) != WALRUS_OK) {
            (void)consuming_update_framing(file, READ_NO_WAIT, nullptr); /* a failure would lose the taken entry */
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
    struct batch_reader *reader = &file->consuming->reader;
    read_pace_took(&reader->pace, (size_t)(file->consuming->last_end - offset), !reader->writes_to_file, monotonic_ns());
    *taken = true;
    return 0;
}

static bool is_within_last(const struct open_file *file, uint64_t offset)
{
    return offset >= file->consuming->last_start && offset < file->consuming->last_end;
}

/* What a read gets at an offset within the last entry. It counts as read. */
static struct part part_of_last(struct open_file *file, uint64_t offset, struct take_read read)
{
    struct part part = {};
    size_t size = cat_batch_send(file, offset, read);
    part.count = consuming_entry_parts(file, &file->consuming->entries.items[0],
                                       (size_t)(offset - file->consuming->last_start), size, part.parts);
    atomic_store(&file->read_end, offset + size);
    return part;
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
        if (file->is_stopped) {
            return 0;
        }
        /* Elsewhere reads who only wants to seek (fseek(3) does), and would throw the entry away. */
        bool is_next = offset == file->consuming->last_end;
        int status = is_next ? take_next(fs, file, offset, read, &taken) : EINVAL;
        if (status != 0 || !taken) {
            return status;
        }
    }
    *part = part_of_last(file, offset, read);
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
    const struct take_read take = {read->requester.thread_id, read->size, true, READ_FRESH};
    int status = find_part(waiting_fs(file->waiting), file, read->offset, take, &part);
    if (status == NOTHING_THERE && awaits_answer(file)) {
        waiting_set_aside(read);
        open_file_unlock(file);
        return true;
    }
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
 * Unlocks the file, if possible before the reply. A quick reader's next read would otherwise find the file locked, and
 * have to wake another thread. Not for entries that must arrive before their group goes on (consumer_sent()).
 */
static void unlock_and_reply(struct request *request, struct open_file *file, const struct part *part, bool has_taken)
{
    char copy[COPIED_BYTES];
    char *end = copy;
    const size_t size = part->parts[0].iov_len + part->parts[1].iov_len;
    if ((has_taken ? file->consuming->last_end - file->consuming->last_start : size) > sizeof copy) {
        fuse_reply_iov(request->req, part->parts, part->count);
        open_file_unlock(file);
        return;
    }
    for (int i = 0; i < part->count; i++) {
        end = mempcpy(end, part->parts[i].iov_base, part->parts[i].iov_len);
    }
    if (has_taken) {
        kept_file_note_taken(&file->kept, request->requester.unique, size);
    } else {
        kept_file_note_position(&file->kept, atomic_load(&file->read_end));
    }
    open_file_unlock(file);
    fuse_reply_buf(request->req, copy, size);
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
        unlock_and_reply(request, file, &part, true);
        return;
    }
    if (status != NOTHING_THERE) {
        fuse_reply_err(request->req, status);
    }
    open_file_unlock(file);
    if (status == NOTHING_THERE && may_block(request, file)) {
        waiting_park_read(file->waiting, request, file, file->consuming->source, &file->is_stopped);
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
    if (has_unanswered(file) && held_entries_acks_on_read(file) && !acknowledge_first(request, file, may_wait, &done)) {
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
    const bool has_stored_batch = cat_batch_is_by_taker(file, request->requester.thread_id);
    if (has_stored_batch && place == TAKE_WITHIN_LAST) {
        const struct part part = part_of_last(file, offset, (struct take_read){request->requester.thread_id, request->size});
        unlock_and_reply(request, file, &part, false);
        return true;
    }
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
        file->kept.is_unchanged |= has_stored_batch && !done; /* spares the ledger another copy of the batch */
    } else if (waits_for_entries && awaits_answer(file)) {
        waiting_park_aside(file->waiting, request, file, file->consuming->source, &file->is_stopped);
        done = true;
    }
    open_file_unlock(file);
    if (!done && waits_for_entries) {
        /* All those that may have to wait are answered by the consumer's worker, in their order. */
        waiting_park_read(file->waiting, request, file, file->consuming->source, &file->is_stopped);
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

static int join_waiters(struct fs *fs, struct open_file *file)
{
    static const struct consumer_waiters waiters = {open_waiters, wake_waiters, close_waiters};
    struct consuming *consuming = file->consuming;
    struct walrus_error error;
    void *list = NULL;
    if (consumer_join_waiters(consuming->consumer, &waiters, fs, &list, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    file->waiting = list;
    consuming->waiters = consumer_keep_waiters(consuming->consumer);
    follower_set_waker(consuming->follower, wake_waiters, list);
    return 0;
}

static struct consuming_use use_of(const struct open_file *file)
{
    return (struct consuming_use){.style = holds_entries(file) ? CONSUMER_HOLDS : CONSUMER_SHARES, .waits = true};
}

static int restore_waiting(struct fs *fs, struct open_file *file, const struct node *node,
                           const struct handover_record *record)
{
    int status = consuming_reattach(fs, file, node, use_of(file), record);
    return status == 0 ? join_waiters(fs, file) : status;
}

/* The kernel names the thread, but an operator looks for the process. */
static struct service_worker worker_of(const struct request *request)
{
    pid_t thread_id = fuse_req_ctx(request->req)->pid;
    struct requester_state state;
    return service_worker_here((uint32_t)(requester_read_state(thread_id, &state) ? state.process : thread_id));
}

static int open_waiting(struct request *request, struct open_file *file, const struct node *node)
{
    struct consuming_use use = use_of(file);
    if (holds_entries(file)) {
        use.worker = worker_of(request);
    }
    int status = consuming_attach(request, file, node, use);
    return status == 0 ? join_waiters(request->fs, file) : status;
}

static enum walrus_code look_in_topic(void *context, bool *has_found, struct walrus_error *error)
{
    const struct open_file *file = context;
    return consumer_has_next(file->consuming->consumer, has_found, error);
}

/* What a read would get. An error counts as an entry, because it is for the read to report. */
static enum follower_result foresee(struct open_file *file, bool checks_end, enum read_mode mode)
{
    const struct follower_attempt attempt = {
        .run = look_in_topic, .context = file, .may_wait = true, .checks_end = checks_end, .mode = mode};
    enum follower_result result;
    struct walrus_error error;
    if (atomic_load(&file->read_end) < file->consuming->last_end ||
        follower_next(file->consuming->follower, &attempt, &result, &error) != WALRUS_OK) {
        return FOLLOWER_FOUND;
    }
    if (worker_options_hold_many(file)) {
        follower_return_to_unsettled(file->consuming->follower);
    }
    return result;
}

static bool has_next(struct open_file *file)
{
    return foresee(file, false, READ_FRESH) == FOLLOWER_FOUND;
}

static bool ready(struct request *request, struct open_file *file)
{
    if (file->is_stopped) {
        return true;
    }
    if (awaits_answer(file)) {
        return held_entries_acks_on_read(file); /* a worker that polls first would never acknowledge */
    }
    const enum follower_result result = foresee(file, true, request->read_mode);
    return result == FOLLOWER_FOUND || result == FOLLOWER_ENDED;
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
    .open = consuming_open,
    .save = consuming_save,
    .restore = consuming_restore,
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
