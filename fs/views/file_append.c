/*
 * file_append.c - a topic that is open for writing.
 *
 * The path of a write: handle_write, framing_prepare (the entries point into the request), service_append_start,
 * framing_commit. A write that must be durable first then waits in durable_writes.c, which calls complete_write.
 */
#include "fs/views/file_append.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/revive/pending.h"
#include "fs/state/framing.h"
#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "fs/views/view.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/base/wait_scope.h"
#include "service/core/handover.h"

/* An open makes the node current. A second barrier within this time would only slow down `printf x >>topic`. */
#define OPEN_IS_CURRENT_MS 20U

/* The file's mutex guards it. */
struct appending {
    struct framing framing;
    uint64_t last_writer;       /* the lock owner of the last write; 0 after forget_writer() */
    pid_t last_thread;          /* of the last write; the kernel soon gives a dead process's lock owner to another */
    pid_t line_process;         /* with fs->closes_late: the process of `last_thread`; 0 if it is not known */
    bool continued_a_line;      /* the last write ended a line that earlier ones had begun */
    bool was_left;              /* the last writer has closed the file within a line, and no write has got past it */
    bool positioned;            /* constant: it was opened without O_APPEND, so the kernel sends a position */
    _Atomic uint64_t write_end; /* that position, unless somebody has moved it */
    uint64_t opened_ms;         /* constant: when the open arrived; 0 if the log is local, and after a restart */
    /* A writer whose write has failed because the left line could not be ended. Its framing holds only the refusal. */
    uint64_t next_writer;
    struct framing next_framing;
};

static struct appending *attach(struct open_file *file)
{
    struct appending *appending = calloc(1, sizeof *appending);
    if (appending != NULL) {
        framing_init(&appending->framing, file->framing);
        appending->framing.share = &file->share;
    }
    file->state = appending;
    return appending;
}

static int open_append(struct request *request, struct open_file *file, const struct node *node)
{
    (void)node;
    struct appending *appending = attach(file);
    if (appending == NULL) {
        return ENOMEM;
    }
    appending->positioned = (request->file_info.flags & O_APPEND) == 0;
    appending->opened_ms = request->requester.arrived_ms;
    return 0;
}

bool file_append_ends_at(const struct open_file *file, uint64_t size)
{
    const struct appending *appending = file->kind == &file_kind_append ? file->state : NULL;
    return appending != NULL && appending->positioned && size == atomic_load(&appending->write_end);
}

bool file_append_holds_line(const struct open_file *file)
{
    const struct appending *appending = file->kind == &file_kind_append ? file->state : NULL;
    return appending != NULL && framing_holds_entry(&appending->framing);
}

/*
 * Appends what is prepared and settles the framing. With `pending`, the caller waits for durability later, in
 * service_append_complete().
 */
static enum walrus_code append_prepared(struct open_file *file, unsigned flags, struct walrus_pending *pending,
                                        struct walrus_error *error)
{
    struct framing *framing = &((struct appending *)file->state)->framing;
    enum walrus_code code = WALRUS_OK;
    if (pending != NULL && framing->slice_count > 0) {
        code = service_append_start(file->topic, framing->slices, framing->slice_count, flags, pending, NULL, error);
        if (code == WALRUS_OK && pending->waits) {
            framing_keep_start(framing);
        }
    } else if (framing->slice_count > 0) {
        assert(framing->slice_count == 1);
        code = service_append(file->topic, framing->slices[0].data, framing->slices[0].length, flags, NULL, error);
    }
    if (code == WALRUS_OK) {
        framing_commit(framing);
    } else {
        framing_abandon(framing);
    }
    return code;
}

static bool open_is_current(const struct open_file *file)
{
    const struct appending *appending = file->state;
    return appending->opened_ms != 0 && monotonic_ms() - appending->opened_ms < OPEN_IS_CURRENT_MS;
}

/* A close or fsync reads the setting once, so that all its steps agree. After a failure it must not store the line. */
static enum walrus_code prepare_ending(const struct request *request, struct open_file *file,
                                       struct walrus_error *error)
{
    const struct framing *framing = &((struct appending *)file->state)->framing;
    if (framing_holds_entry(framing)) {
        /* The time is checked again, because the read may have waited for a silent node. */
        bool is_known = open_is_current(file) && open_file_read_settings(file, request->read_mode, NULL) == WALRUS_OK &&
                        open_is_current(file);
        return is_known ? WALRUS_OK : open_file_confirm_settings(file, request->fs->options->is_remote, error);
    }
    if (framing->skips || framing->refusal.status != 0) {
        struct wait_optional optional; /* the write has failed, and its close has nothing to send */
        wait_optional_begin(&optional);
        open_file_refresh_settings(file, request->read_mode);
        wait_optional_end(&optional);
    }
    return WALRUS_OK;
}

static bool withholds_line(const struct open_file *file)
{
    const struct appending *appending = file->state;
    return framing_holds_entry(&appending->framing) && file->drops_unfinished;
}

static void drop_unfinished(struct fs *fs, struct open_file *file)
{
    struct framing *framing = &((struct appending *)file->state)->framing;
    char text[ERROR_TEXT_BYTES];
    (void)snprintf(text, sizeof text, "%.200s: dropped an unfinished last line of %zu bytes (unfinished=drop)",
                   service_topic_name(file->topic), framing->held_length);
    error_list_add(fs->errors, realtime_ns(), file->topic_id, file->uid, ECANCELED, text);
    report("%s", text);
    framing_drop_held(framing);
}

/* Turns the unfinished line into an entry, unless the topic waits for its end. */
static enum walrus_code append_held(struct open_file *file, unsigned flags, struct walrus_error *error)
{
    struct appending *appending = file->state;
    if (!framing_holds_entry(&appending->framing) || withholds_line(file)) {
        return WALRUS_OK;
    }
    if (framing_prepare_held(&appending->framing) != 0) {
        return service_fail_memory(error, "append an unfinished line");
    }
    return append_prepared(file, flags, NULL, error);
}

/* Stores or drops a line that its writer has left, as the setting says. No caller is left to hear of a failure. */
static void settle_left_line(struct fs *fs, struct open_file *file)
{
    struct walrus_error error;
    struct framing *framing = &((struct appending *)file->state)->framing;
    char text[ERROR_TEXT_BYTES];
    if (withholds_line(file)) {
        drop_unfinished(fs, file);
        return;
    }
    if (append_held(file, 0, &error) == WALRUS_OK) {
        return;
    }
    (void)snprintf(text, sizeof text, "lost %zu bytes of an unfinished line: %.330s", framing->held_length,
                   error.message);
    error_list_add(fs->errors, realtime_ns(), file->topic_id, file->uid, error.system_errno, text);
    report("%s: %s", service_topic_name(file->topic), text);
    framing_drop_held(framing);
}

/*
 * A file that was opened before the topic's first entry may lack O_APPEND. Its position may ask for a hole (cp of a
 * sparse file) or for overwriting (a database). Appending those bytes would silently store something else.
 */
static int check_position(const struct request *request, struct open_file *file)
{
    const struct appending *appending = file->state;
    uint64_t offset = (uint64_t)request->offset;
    struct file_rest rest = {0};
    if (!appending->positioned || (request->file_info.flags & O_APPEND) != 0 ||
        offset == atomic_load(&appending->write_end)) {
        return 0;
    }
    /* The end that lseek(2) finds is allowed too. An unfinished line is not part of the file yet. */
    bool is_behind = file_topic_rest(request->fs, file, offset, request->read_mode, &rest) == 0 && rest.bytes == 0;
    if (is_behind && (offset == 0 || (file_topic_rest(request->fs, file, offset - 1, request->read_mode, &rest) == 0 &&
                                      rest.bytes == 1))) {
        return 0;
    }
    fs_note_refusal(request, EPERM,
                    "cannot write at an offset: a topic is append-only and has no holes; copy sparse files with "
                    "cp --sparse=never");
    return EPERM;
}

/*
 * With framing=write, an entry must be a whole write(2). The first part of a write that the kernel has split looks like
 * a whole one, so every size that may be such a part is refused. The kernel then sends no further part.
 */
static int check_whole(const struct request *request, const struct open_file *file)
{
    char text[160];
    if (file->framing != WALRUS_FRAMING_WRITE || request->size <= request->fs->whole_write_bytes) {
        return 0;
    }
    (void)snprintf(text, sizeof text, "framing=write takes up to %zu bytes per write(2); use .batch for larger entries",
                   request->fs->whole_write_bytes);
    fs_note_refusal(request, EMSGSIZE, text);
    return EMSGSIZE;
}

static int prepare(const struct request *request, struct open_file *file)
{
    struct appending *appending = file->state;
    struct walrus_error error;
    if (open_file_update_framing(file, request->read_mode, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    appending->framing.mode = file->framing;
    int status = check_whole(request, file);
    if (status != 0) {
        return status;
    }
    status = framing_prepare(&appending->framing, request->data, request->size);
    if (status == ENOMEM) {
        fs_note_refusal(request, status, "cannot buffer an unfinished line: " BUDGET_REFUSAL);
    } else if (status == EIO && appending->framing.refusal.lacks_start) {
        fs_note_refusal(request, status, "the start of this line was lost with a failed write; write the line again");
    } else if (status == EIO) {
        fs_note_refusal(request, status, "a crash of the daemon lost the start of this line; write the line again");
    } else if (status == EMSGSIZE) {
        fs_note_refusal(request, status, "the line exceeds the limit of 1 GiB per entry; split it");
    }
    appending->continued_a_line = appending->framing.held_length > 0 || appending->framing.skips;
    return status;
}

static void note_dropped(struct fs *fs, const struct open_file *file, size_t bytes)
{
    char text[ERROR_TEXT_BYTES];
    if (bytes > 0) {
        (void)snprintf(text, sizeof text, "%.200s: dropped %zu bytes of a line because another part of it was refused",
                       service_topic_name(file->topic), bytes);
        error_list_add(fs->errors, realtime_ns(), 0, file->uid, ECANCELED, text);
    }
}

static void reply_write(struct request *request, int status)
{
    if (status == 0) {
        fuse_reply_write(request->req, request->size);
    } else {
        fuse_reply_err(request->req, status);
    }
}

/* The kernel gives a dead writer's lock owner to a new process, whose close must not fail and drop the line. */
static void forget_writer(struct appending *appending)
{
    appending->last_writer = 0;
}

static bool is_within_line(const struct framing *framing)
{
    return framing_holds_entry(framing) || framing->skips ||
           (framing->refusal.status != 0 && !framing->refusal.ends_line);
}

/* Before a revival fails a write. If that write begins a line, its writer's close or exit must end the line. */
static void adopt_writer(struct appending *appending, uint64_t lock_owner, pid_t thread)
{
    struct requester_state state;
    if (is_within_line(&appending->framing)) {
        return;
    }
    appending->last_writer = lock_owner;
    appending->last_thread = thread;
    if (requester_read_state(thread, &state)) { /* the thread may have ended while its process goes on */
        appending->line_process = state.process;
    }
}

static bool follows_left_line(const struct appending *appending, uint64_t lock_owner, pid_t thread)
{
    return appending->was_left && (appending->last_writer != lock_owner || appending->last_thread != thread);
}

/* The framing of a writer that comes after a left line. It has a refusal only if that writer's last write failed. */
static struct framing *next_framing_of(struct open_file *file, uint64_t lock_owner)
{
    struct appending *appending = file->state;
    if (appending->next_writer == 0 || appending->next_writer != lock_owner) {
        framing_init(&appending->next_framing, file->framing);
    }
    return &appending->next_framing;
}

void file_append_lose_write(struct open_file *file, const struct lost_write *write)
{
    struct appending *appending = file->state;
    struct framing *framing = &appending->framing;
    atomic_store(&appending->write_end, write->offset);
    if (!write->is_included && follows_left_line(appending, write->lock_owner, write->thread)) {
        if (write->was_busy) {
            file_append_lose_line(file);
        }
        framing_refuse(next_framing_of(file, write->lock_owner), write->data, write->size, EIO);
        appending->next_writer = write->lock_owner;
        return;
    }
    if (!write->is_included) {
        adopt_writer(appending, write->lock_owner, write->thread);
        framing_refuse(framing, write->data, write->size, EIO); /* settles an earlier refusal */
        appending->continued_a_line = framing->held_length > 0 || framing->skips;
    }
    framing_fail_committed(framing, write->data, write->size, EIO, appending->continued_a_line);
}

void file_append_lose_unknown_write(struct open_file *file, uint64_t lock_owner, pid_t thread)
{
    struct framing *framing = &((struct appending *)file->state)->framing;
    if (framing->mode != WALRUS_FRAMING_WRITE) {
        adopt_writer(file->state, lock_owner, thread);
        framing_drop_held(framing);
        framing->refusal = (struct framing_refusal){0};
        framing->skips = framing->is_lost = true;
    }
}

void file_append_lose_line(struct open_file *file)
{
    struct framing *framing = &((struct appending *)file->state)->framing;
    /* With unfinished=drop the writer may go on with the line, and its rest must not become an entry. */
    framing->skips = framing->skips || withholds_line(file);
    framing_drop_held(framing);
}

/* After a close by the last writer. If it has ended a left line, end_left_line() must still pass on the refusal. */
static void note_close(struct appending *appending)
{
    appending->was_left = is_within_line(&appending->framing) || (appending->was_left && appending->next_writer != 0);
}

void file_append_fail_close(struct open_file *file, uint64_t lock_owner, bool is_gone)
{
    struct appending *appending = file->state;
    if (appending->next_writer == lock_owner) {
        appending->next_writer = 0;
    }
    if (appending->last_writer != lock_owner) {
        return;
    }
    if (is_gone) {
        forget_writer(appending);
        (void)framing_end_lost(&appending->framing); /* the next writer has lost nothing */
    } else if (framing_holds_entry(&appending->framing) && !withholds_line(file)) {
        file_append_lose_line(file);
    }
    note_close(appending); /* another writer's first line must not count as the rest of this one */
}

/* True if nothing of earlier writes matters to the next one. */
static bool is_plain(const struct appending *appending, uint64_t writer)
{
    const struct framing *framing = &appending->framing;
    return framing->held_length == 0 && !framing->skips && framing->refusal.status == 0 && !appending->positioned &&
           !appending->continued_a_line && !appending->was_left && appending->last_writer == writer;
}

/* As framing_end_refused(). With unfinished=drop a close or fsync ends no line, so a dropped one goes on being skipped.
 */
static int end_refused(struct open_file *file)
{
    struct framing *framing = &((struct appending *)file->state)->framing;
    bool skipped = framing->skips;
    bool ended_line = framing->refusal.ends_line;
    int status = framing_end_refused(framing);
    if ((skipped || framing->refusal.status != 0) && file->drops_unfinished) {
        framing->skips = framing->skips || skipped;
        framing->refusal.ends_line = ended_line;
    }
    return status;
}

static void note_ending(const struct request *request, const struct appending *appending)
{
    if (appending->framing.held_length > 0 || appending->framing.is_lost) {
        pending_note_change(request->requester.unique);
    }
}

static void complete_write(struct request *request)
{
    struct open_file *file = open_file_of(request);
    struct appending *appending = file->state;
    struct walrus_error error;
    int status = 0;
    if (service_append_complete(file->topic, &request->pending, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
        open_file_lock(file, true);
        framing_fail_committed(&appending->framing, request->data, request->size, status, appending->continued_a_line);
        atomic_store(&appending->write_end, (uint64_t)request->offset); /* the kernel's position stays, too */
        kept_file_note_write(&file->kept, request->requester.unique, status);
        open_file_unlock(file);
    }
    reply_write(request, status);
}

/* What a close by the last writer does. 0, an errno, or EINPROGRESS if it would have to wait. */
static int end_line(const struct request *request, struct open_file *file, bool writer_is_gone, bool may_wait)
{
    struct appending *appending = file->state;
    struct walrus_error error;
    if (!may_wait && framing_holds_entry(&appending->framing) && service_lookups_wait(request->fs->log)) {
        return EINPROGRESS;
    }
    note_ending(request, appending);
    enum walrus_code code = prepare_ending(request, file, &error);
    int status = framing_end_lost(&appending->framing);
    (void)end_refused(file); /* the write has told of the failure */
    if (code == WALRUS_OK) {
        code = append_held(file, may_wait ? 0 : WALRUS_NONBLOCK, &error);
    } else if (writer_is_gone || requester_is_exiting(request->requester.thread_id)) {
        code = WALRUS_OK; /* the line stays, until the last close or another writer can learn the setting */
        forget_writer(appending);
    } else if (withholds_line(file)) {
        code = WALRUS_OK;
    }
    if (code == WALRUS_E_WOULD_BLOCK && !may_wait) {
        return EINPROGRESS;
    }
    if (code != WALRUS_OK) {
        /* close(2) reports these bytes as failed, so they must not appear later. */
        framing_drop_held(&appending->framing);
        status = fs_errno(request->fs, &error);
    }
    note_close(appending);
    return status;
}

/*
 * Without FLUSH, the daemon does not hear that a writer has exited. It checks when another thread writes, so that the
 * line of a dead process is not joined to the next one. The mount is remote, so the request may wait.
 */
static void end_line_of_exited_writer(const struct request *request, struct open_file *file, pid_t thread)
{
    struct appending *appending = file->state;
    struct requester_state state;
    pid_t last = appending->line_process;
    appending->line_process = requester_read_state(thread, &state) ? state.process : 0;
    bool has_open_line = !is_plain(appending, appending->last_writer);
    if (last == 0 || last == appending->line_process || (!has_open_line && appending->next_writer == 0)) {
        return;
    }
    if (!(requester_read_state(last, &state) ? state.has_exited : errno == ENOENT)) {
        return;
    }
    appending->next_writer = 0; /* the kernel may give its lock owner to the next process, which was not refused */
    if (has_open_line) {
        (void)end_line(request, file, true, true); /* .walrus/errors has a failure */
    }
}

/* Ends the left line before another writer's write. With an errno, the line stays and that write must fail. */
static int end_left_line(const struct request *request, struct open_file *file)
{
    struct appending *appending = file->state;
    struct framing *next = next_framing_of(file, request->file_info.lock_owner);
    struct walrus_error error;
    if (framing_holds_entry(&appending->framing)) {
        if (open_file_confirm_settings(file, request->fs->options->is_remote, &error) != WALRUS_OK) {
            int status = fs_errno(request->fs, &error);
            framing_refuse(next, request->data, request->size, status);
            appending->next_writer = request->file_info.lock_owner;
            return status;
        }
        settle_left_line(request->fs, file);
    }
    (void)framing_end_refused(&appending->framing);
    if (next->refusal.status != 0) { /* as after any refusal, the writer repeats it or loses that whole line */
        /* What is still held is the start of the last writer's refused line, which this repeat must not continue. */
        appending->framing.dropped_bytes += appending->framing.held_length;
        framing_drop_held(&appending->framing);
        appending->framing.refusal = next->refusal;
        appending->framing.skips = next->skips;
    }
    appending->next_writer = 0;
    return 0;
}

static bool handle_write(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    struct appending *appending = file->state;
    struct walrus_error error;
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    bool was_plain = is_plain(appending, request->file_info.lock_owner);
    /* A shell closes a copy of the descriptor after each command, and may go on with its line. No other process may. */
    pid_t thread = fuse_req_ctx(request->req)->pid;
    if (request->fs->closes_late && thread != appending->last_thread) {
        end_line_of_exited_writer(request, file, thread);
        was_plain = false;
    }
    if (follows_left_line(appending, request->file_info.lock_owner, thread)) {
        if (framing_holds_entry(&appending->framing) && !may_wait) {
            open_file_unlock(file);
            return false;
        }
        int left_status = end_left_line(request, file);
        if (left_status != 0) {
            file->kept.is_unchanged = false;
            kept_file_note_write(&file->kept, request->requester.unique, left_status);
            open_file_unlock(file);
            reply_write(request, left_status);
            return true;
        }
    }
    appending->was_left = false;
    appending->last_thread = thread;
    int misplaced = check_position(request, file);
    int status = misplaced != 0 ? misplaced : prepare(request, file);
    if (status == 0) {
        /* O_SYNC, O_DSYNC and RWF_DSYNC all arrive as O_DSYNC. */
        unsigned flags =
            ((request->file_info.flags & O_DSYNC) != 0 ? WALRUS_DURABLE : 0U) | (may_wait ? 0U : WALRUS_NONBLOCK);
        enum walrus_code code = append_prepared(file, flags, &request->pending, &error);
        if (code == WALRUS_E_WOULD_BLOCK && !may_wait) {
            open_file_unlock(file);
            return false;
        }
        status = code == WALRUS_OK ? 0 : fs_errno(request->fs, &error);
        if (code == WALRUS_E_DELETED) {
            (void)refusal(request, NULL, status, "cannot append: " VIEW_DELETED);
        }
    }
    if (status == 0) {
        atomic_store(&appending->write_end, (uint64_t)request->offset + request->size);
    } else {
        framing_refuse(&appending->framing, request->data, misplaced != 0 ? 0 : request->size, status);
    }
    appending->last_writer = request->file_info.lock_owner;
    if (appending->framing.dropped_bytes > 0 && !appending->framing.skips) {
        note_dropped(request->fs, file, appending->framing.dropped_bytes);
        appending->framing.dropped_bytes = 0;
    }
    file->kept.is_unchanged = was_plain && is_plain(appending, request->file_info.lock_owner);
    kept_file_note_write(&file->kept, request->requester.unique,
                         status == 0 && request->pending.waits ? EINPROGRESS : status);
    open_file_unlock(file);
    if (status == 0 && request->pending.waits) {
        request->complete = complete_write;
        /* A shard completes its appends in order. One without a majority must not hold up those of another. */
        uint64_t queue = service_is_sharded(request->fs->log) ? service_topic_shard(file->topic) : file->topic_id;
        durable_writes_add(&request->fs->durable_writes, queue, request);
    } else {
        reply_write(request, status);
    }
    return true;
}

/* A close by the last writer ends its line. Other processes close too, such as every child of a shell. */
static bool handle_flush(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    struct appending *appending = file->state;
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    bool ends_refusal = appending->next_writer == request->file_info.lock_owner;
    if (ends_refusal) {
        appending->next_writer = 0; /* the close ends its refused line */
    }
    bool has_work = appending->last_writer == request->file_info.lock_owner &&
                    (!is_plain(appending, appending->last_writer) || appending->framing.is_lost);
    file->kept.is_unchanged = !has_work && !ends_refusal;
    int status = has_work ? end_line(request, file, false, may_wait) : 0;
    open_file_unlock(file);
    if (status == EINPROGRESS) {
        return false;
    }
    fuse_reply_err(request->req, status);
    return true;
}

static bool handle_sync(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    struct appending *appending = file->state;
    struct walrus_error error;
    if (!may_wait) {
        return false;
    }
    open_file_lock(file, true);
    note_ending(request, appending);
    enum walrus_code code = prepare_ending(request, file, &error);
    int status = end_refused(file);
    status = framing_end_lost(&appending->framing) != 0 ? EIO : status;
    if (code == WALRUS_OK) {
        code = append_held(file, 0, &error);
    }
    open_file_unlock(file);
    if (code == WALRUS_OK) {
        code = service_topic_sync(file->topic, &error);
    }
    fuse_reply_err(request->req, code == WALRUS_OK ? status : fs_errno(request->fs, &error));
    return true;
}

static bool close_waits(struct open_file *file)
{
    const struct appending *appending = file->state;
    return framing_holds_entry(&appending->framing) || file_topic_close_waits(file);
}

static void end_last_line(struct fs *fs, struct open_file *file)
{
    const struct framing *framing = &((struct appending *)file->state)->framing;
    struct walrus_error error;
    note_dropped(fs, file, framing->dropped_bytes + (framing_holds_entry(framing) ? 0 : framing->held_length));
    if (framing_holds_entry(framing)) {
        /* The program's close(2) has succeeded. If the wait fails, the last known setting is better than a loss. */
        (void)open_file_await_settings(file, fs->options->is_remote, service_is_sharded(fs->log), &error);
        settle_left_line(fs, file);
    }
}

static void close_append(struct fs *fs, struct open_file *file)
{
    struct appending *appending = file->state;
    if (appending == NULL) {
        return;
    }
    if (!fs->abandoning) {
        end_last_line(fs, file);
    }
    framing_fini(&appending->framing);
    free(appending);
}

static void save_append(struct open_file *file, struct handover *state)
{
    const struct appending *appending = file->state;
    handover_put_number(state, "last_writer", appending->last_writer);
    handover_put_number(state, "last_thread", (uint64_t)appending->last_thread);
    handover_put_number(state, "line_process", (uint64_t)appending->line_process);
    handover_put_number(state, "line_was_left", appending->was_left);
    handover_put_number(state, "continued_a_line", appending->continued_a_line);
    handover_put_number(state, "positioned", appending->positioned);
    handover_put_number(state, "write_end", atomic_load(&appending->write_end));
    framing_save(&appending->framing, state);
    if (appending->next_writer != 0) {
        handover_begin(state, "next_writer");
        handover_put_number(state, "lock_owner", appending->next_writer);
        framing_save(&appending->next_framing, state);
    }
}

static int restore_append(struct fs *fs, struct open_file *file, const struct node *node,
                          const struct handover_record *record)
{
    (void)fs;
    (void)node;
    struct appending *appending = attach(file);
    if (appending == NULL) {
        return ENOMEM;
    }
    appending->last_writer = handover_number(record, "last_writer");
    appending->last_thread = (pid_t)handover_number(record, "last_thread");
    appending->line_process = (pid_t)handover_number(record, "line_process");
    appending->was_left = handover_number(record, "line_was_left") != 0;
    appending->continued_a_line = handover_number(record, "continued_a_line") != 0;
    appending->positioned = handover_number(record, "positioned") != 0;
    atomic_store(&appending->write_end, handover_number(record, "write_end"));
    const struct handover_record *next = handover_following(record, "next_writer");
    appending->next_writer = handover_number(next, "lock_owner");
    framing_init(&appending->next_framing, file->framing);
    int status = framing_restore(&appending->next_framing, next);
    return status != 0 ? status : framing_restore(&appending->framing, record);
}

const struct file_kind file_kind_append = {
    .lingers = true,
    .reads_on_readers = true,
    .appends = true,
    .open = open_append,
    .read = file_topic_read,
    .ready = file_topic_ready,
    .write = handle_write,
    .flush = handle_flush,
    .sync = handle_sync,
    .punch = file_topic_punch,
    .close_waits = close_waits,
    .close = close_append,
    .save = save_append,
    .restore = restore_append,
};
