/*
 * file_consume.c - a topic that was opened with O_NONBLOCK for reading: each read takes (or, with -o nonblock=peek,
 * shows) as many whole entries as fit; 0 bytes when there is none, so that dd and cat end.
 */
#include <errno.h>
#include <string.h>

#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "fs/state/fs_state.h"
#include "fs/state/nonblock_consumer.h"
#include "fs/views/consuming.h"
#include "service/consumer/consumer.h"
#include "fs/transport/request.h"

static void reply_whole(struct request *request, const struct open_file *file)
{
    /* The memory that the request came in is free for the answer, and the entries were chosen to fit. */
    char *reply = request->reply;
    size_t used = 0;
    for (size_t i = 0; i < file->consuming->entries.count; i++) {
        const struct walrus_entry *entry = &file->consuming->entries.items[i];
        if (entry->length > 0) {
            memcpy(reply + used, entry->data, entry->length);
            used += entry->length;
        }
        if (file->delimiter_length > 0) {
            reply[used++] = (char)file->delimiter;
        }
    }
    fuse_reply_buf(request->req, reply, used);
}

static size_t shown_length_of_all(const struct open_file *file)
{
    size_t sum = 0;
    for (size_t i = 0; i < file->consuming->entries.count; i++) {
        sum += consuming_shown_length(file, &file->consuming->entries.items[i]);
    }
    return sum;
}

/* The next piece of an entry larger than the reader's buffer. With the last one the cursor moves, before it is handed
 * out. */
static void reply_piece(struct request *request, struct open_file *file)
{
    const struct walrus_entry *entry = &file->consuming->entries.items[0];
    struct walrus_error error;
    size_t left = consuming_shown_length(file, entry) - file->consuming->piece_done;
    size_t size = left < request->size ? left : request->size;
    if (size == left && file->kind == &file_kind_nonblock &&
        consumer_take_claimed(file->consuming->consumer, file, &file->consuming->delivers, &error) != WALRUS_OK) {
        fuse_reply_err(request->req, fs_errno(request->fs, &error));
        return;
    }
    if (file->consuming->delivers) {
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

static enum walrus_code next_entries(struct request *request, struct open_file *file, bool *oversized,
                                     struct walrus_error *error)
{
    if (file->kind == &file_kind_nonblock) {
        consuming_end_delivery(file);
        const struct consumer_reader reader = {file, request->size, file->delimiter_length};
        struct consuming *consuming = file->consuming;
        enum walrus_code code = consumer_take_fitting(consuming->consumer, &reader, &consuming->entries,
                                                      &consuming->delivers, oversized, error);
        if (code == WALRUS_OK && consuming->delivers) {
            nonblock_consumer_note(request, file, consuming->entries.items[0].sequence);
        }
        consuming_note_missed(request->fs, file);
        return code;
    }
    const struct walrus_read_limits limits = {.max_bytes = request->size, .count_delimiters = true};
    enum walrus_code code =
        file_topic_read_entries(file, &file->consuming->peek_position, &limits, &file->consuming->entries, error);
    *oversized = code == WALRUS_OK && file->consuming->entries.count == 1 &&
                 consuming_shown_length(file, &file->consuming->entries.items[0]) > request->size;
    return code;
}

static void reply_next(struct request *request, struct open_file *file)
{
    struct walrus_error error;
    bool oversized = false;
    enum walrus_code code;
    int status = consuming_check_share(request->fs, file);
    if (status != 0) {
        fuse_reply_err(request->req, status);
        return;
    }
    do {
        code = next_entries(request, file, &oversized, &error);
        /* Empty entries without a delimiter show no byte, which a reader would take for the end. */
    } while (code == WALRUS_OK && file->consuming->entries.count > 0 && shown_length_of_all(file) == 0);
    if (code != WALRUS_OK) {
        fuse_reply_err(request->req, fs_errno(request->fs, &error));
    } else if (oversized) {
        file->consuming->piece_active = true;
        file->consuming->piece_done = 0;
        reply_piece(request, file);
    } else {
        reply_whole(request, file);
    }
}

static bool handle_nonblock_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (request->file_info.lock_owner == 0) {
        /* The page cache asks (splice, mmap, readahead), not read(2): it may ask for anything, twice, and throw it
         * away. */
        return file_topic_read(request, may_wait);
    }
    if (!may_wait) {
        return false;
    }
    open_file_lock(file, true);
    open_file_update_framing(file);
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
    uint64_t sequence;
    int status = consuming_open(request, file, node);
    if (status == 0 && file->kind == &file_kind_nonblock_peek &&
        (consumer_position(file->consuming->consumer, &sequence, &error) != WALRUS_OK ||
         file_topic_seek(file, sequence, &file->consuming->peek_position, &error) != WALRUS_OK)) {
        status = fs_errno(request->fs, &error);
    }
    return status;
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
