/*
 * file_consume.c - a topic that was opened with O_NONBLOCK for reading: each read takes (or, with -o nonblock=peek,
 * shows) as many whole entries as fit; 0 bytes when there is none, so that dd and cat end.
 */
#include <errno.h>

#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/consuming/nonblock_consumer.h"
#include "fs/consuming/consuming_life.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"

/* The next piece of an entry larger than the reader's buffer. With the last one the cursor moves, before it is handed
 * out. */
static void reply_piece(struct request *request, struct open_file *file)
{
    const struct walrus_entry *entry = &file->consuming->entries.items[0];
    struct walrus_error error;
    size_t left = consuming_shown_length(file, entry) - file->consuming->piece_done;
    size_t size = left < request->size ? left : request->size;
    if (size == left && file->kind == &file_kind_nonblock &&
        consumer_send_claimed(file->consuming->consumer, &error) != WALRUS_OK) {
        fuse_reply_err(request->req, fs_errno(request->fs, &error));
        return;
    }
    if (consumer_is_sending(file->consuming->consumer)) {
        nonblock_consumer_note(request, file, entry->sequence);
    }
    struct iovec parts[2];
    int count = consuming_entry_parts(file, entry, file->consuming->piece_done, size, parts);
    fuse_reply_iov(request->req, parts, count);
    file->consuming->piece_done += size;
    file->consuming->piece_active = size < left;
    if (!file->consuming->piece_active) {
        walrus_entries_free(&file->consuming->entries);
    }
}

static enum walrus_code take_fitting(void *context, bool *has_found, struct walrus_error *error)
{
    struct request *request = context;
    struct open_file *file = open_file_of(request);
    struct consuming *consuming = file->consuming;
    enum walrus_code code = consuming_update_framing(file, READ_FRESH, error);
    if (code != WALRUS_OK) {
        return code;
    }
    const struct consumer_room room = {.bytes = request->size, .delimiter_length = file->delimiter_length};
    code = consumer_send_fitting(consuming->consumer, consuming_topic(file), room, &consuming->entries, error);
    if (consumer_is_sending(consuming->consumer)) {
        nonblock_consumer_note(request, file, consuming->entries.items[0].sequence);
    }
    consuming_note_missed(request->fs, file);
    *has_found = consuming->entries.count > 0;
    return code;
}

static enum walrus_code next_entries(struct request *request, struct open_file *file, struct walrus_error *error)
{
    const struct follower_attempt attempt = {.run = take_fitting, .context = request, .may_wait = true};
    enum follower_result result;
    if (file->kind != &file_kind_nonblock) {
        enum walrus_code code = consuming_peek(file, request->size, error);
        return code == WALRUS_OK ? consuming_update_framing(file, READ_FRESH, error) : code;
    }
    enum walrus_code code = follower_next(file->consuming->follower, &attempt, &result, error);
    if (result != FOLLOWER_FOUND) {
        file->consuming->entries.count = 0;
    }
    return code;
}

/* Many programs set O_NONBLOCK out of habit, and a job that one of them took would never run. 0 or an errno. */
static int check_no_workers(const struct request *request, const struct open_file *file)
{
    struct service_cursor_report report;
    struct walrus_error error;
    if (file->kind != &file_kind_nonblock) {
        return 0;
    }
    enum walrus_code code = service_cursor_find(consuming_topic(file), "default", &report, &error);
    if (code != WALRUS_OK) { /* the read deals with a topic that is deleted */
        return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED ? 0 : fs_errno(request->fs, &error);
    }
    if (!report.activity.has_had_workers) {
        return 0;
    }
    return refusal(request, NULL, EBUSY,
                   "a read with O_NONBLOCK would take jobs from the workers of group 'default'; to read the topic, use "
                   "`cat TOPIC | PROGRAM`, and to consume it, read .drain");
}

static void reply_next(struct request *request, struct open_file *file)
{
    struct walrus_error error;
    size_t length;
    int status = consuming_check_share(request->fs, file);
    status = status == 0 ? check_no_workers(request, file) : status;
    if (status != 0) {
        fuse_reply_err(request->req, status);
        return;
    }
    do {
        if (next_entries(request, file, &error) != WALRUS_OK) {
            fuse_reply_err(request->req, fs_errno(request->fs, &error));
            return;
        }
        length = consuming_shown_length_of_all(file, &file->consuming->entries);
        /* Empty entries without a delimiter show no byte, which a reader would take for the end. */
    } while (file->consuming->entries.count > 0 && length == 0);
    if (length > request->size) { /* such an entry comes alone */
        file->consuming->piece_active = true;
        file->consuming->piece_done = 0;
        reply_piece(request, file);
    } else { /* the memory that the request came in is free for the answer */
        consuming_show_all(file, &file->consuming->entries, request->reply);
        fuse_reply_buf(request->req, request->reply, length);
    }
}

static bool handle_nonblock_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!may_wait || !open_file_lock_or_answer(request, true)) {
        return may_wait;
    }
    if (file->consuming->piece_active) {
        reply_piece(request, file);
    } else {
        reply_next(request, file);
    }
    open_file_unlock(file);
    return true;
}

static int open_nonblock(struct request *request, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    const struct consuming_use use = {.style = CONSUMER_SHARES, .only_looks = file->kind == &file_kind_nonblock_peek};
    int status = consuming_attach(request, file, node, use);
    if (status != 0 || !use.only_looks) {
        return status;
    }
    (void)follower_rewind(file->consuming->follower);
    return consuming_begin_peek(file, &error) == WALRUS_OK ? 0 : fs_errno(request->fs, &error);
}

const struct file_kind file_kind_nonblock = {
    .open_waits = true,
    .open = open_nonblock,
    .save = consuming_save,
    .restore = consuming_restore,
    .read = handle_nonblock_read,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = consuming_close,
};

const struct file_kind file_kind_nonblock_peek = {
    .open_waits = true,
    .open = open_nonblock,
    .save = consuming_save,
    .restore = consuming_restore,
    .read = handle_nonblock_read,
    .sync = file_topic_sync,
    .unlocking = consuming_unlocking,
    .close_waits = open_file_close_waits,
    .close = consuming_close,
};
