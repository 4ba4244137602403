/*
 * file_peek.c - .peek: the entries that the group gets next. It consumes nothing.
 *
 * Usually these are all entries from one place on, and the file is a replay from there. If entries were given back,
 * held or acknowledged ones may lie in between, and entries with metadata may be due later. After a rotation, the
 * entries lie in several topics. The file then shows one window of whole entries after the other. A read before the
 * window starts again at the group's next entry.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/transport/request.h"
#include "fs/consuming/consuming_life.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "service/core/handover.h"

#define WINDOW_BYTES ((size_t)256 << 10)

/* The file's state, or NULL for a replay. */
struct window {
    uint64_t start; /* in the file */
    size_t length;
    uint8_t *bytes;
    size_t capacity;
};

static int grow_window(struct fs *fs, struct open_file *file, size_t length)
{
    struct window *window = file->state;
    if (length > window->capacity && !budget_grow(&file->share, &window->bytes, &window->capacity, length, false)) {
        fs_note_error(fs, ENOMEM, "cannot peek at the next entry: " BUDGET_REFUSAL);
        return ENOMEM;
    }
    window->length = length;
    return 0;
}

/* Moves the window until it contains `offset`. At the end of the topic it is empty. */
static int move_window(struct fs *fs, struct open_file *file, uint64_t offset)
{
    struct window *window = file->state;
    struct consuming *consuming = file->consuming;
    struct walrus_error error;
    int status = 0;
    if (offset < window->start) {
        consuming->peek = (struct consumer_peek){0};
        if (follower_rewind(consuming->follower) && consuming_begin_peek(file, &error) != WALRUS_OK) {
            return fs_errno(fs, &error);
        }
        window->start = window->length = 0;
    }
    for (bool has_more = true; status == 0 && has_more && offset - window->start >= window->length;) {
        const struct consumer_peek before = consuming->peek;
        const struct consumer *consumer = consuming->consumer;
        window->start += window->length;
        window->length = 0;
        status = consuming_peek(file, WINDOW_BYTES, &error) == WALRUS_OK ? 0 : fs_errno(fs, &error);
        if (status == 0 && consuming_update_framing(file, READ_FRESH, &error) != WALRUS_OK) {
            status = fs_errno(fs, &error);
        }
        has_more = consuming->entries.count > 0;
        if (status == 0) {
            status = grow_window(fs, file, consuming_shown_length_of_all(file, &file->consuming->entries));
        }
        if (status == 0) {
            consuming_show_all(file, &file->consuming->entries, (char *)window->bytes);
        } else {
            consuming->peek = consuming->consumer == consumer ? before : (struct consumer_peek){0};
        }
    }
    walrus_entries_free(&consuming->entries);
    return status;
}

static bool peek_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    const struct window *window = file->state;
    if (window == NULL) {
        return file_topic_read(request, may_wait);
    }
    if (!may_wait || !open_file_lock_or_answer(request, true)) {
        return may_wait;
    }
    int status = move_window(request->fs, file, (uint64_t)request->offset);
    uint64_t skip = (uint64_t)request->offset - window->start;
    if (status != 0) {
        fuse_reply_err(request->req, status);
    } else if (skip >= window->length) {
        fuse_reply_buf(request->req, NULL, 0);
    } else {
        size_t left = window->length - (size_t)skip;
        file->read_end = (uint64_t)request->offset + (left < request->size ? left : request->size);
        fuse_reply_buf(request->req, (char *)window->bytes + skip, left < request->size ? left : request->size);
    }
    open_file_unlock(file);
    return true;
}

/* Looks at one window only, so that an open costs the same for any lag. */
static bool begins_with_metadata(struct open_file *file, struct walrus_position position)
{
    const struct walrus_read_limits limits = {.max_bytes = WINDOW_BYTES};
    struct walrus_entries entries = {0};
    struct walrus_position second;
    bool found = false;
    if (service_seek_sequence(file->topic, position.sequence + 1, &second, NULL) == WALRUS_OK &&
        second.offset - position.offset <= WINDOW_BYTES &&
        service_read_entries(file->topic, &position, &limits, &entries, NULL) == WALRUS_OK) {
        for (size_t i = 0; i < entries.count; i++) {
            found |= walrus_entry_metadata(&entries.items[i]).length > 0;
        }
    }
    walrus_entries_free(&entries);
    return found;
}

static int peek_open(struct request *request, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    struct walrus_position position;
    int status =
        consuming_attach(request, file, node, (struct consuming_use){.style = CONSUMER_SHARES, .only_looks = true});
    if (status != 0) {
        return status;
    }
    const struct consumer_peek *peek = &file->consuming->peek;
    const bool is_one_topic =
        !follower_rewind(file->consuming->follower) && !follower_is_in_former(file->consuming->follower);
    if (consuming_begin_peek(file, &error) != WALRUS_OK ||
        (is_one_topic && file_topic_seek(file, peek->position.sequence, &position, &error) != WALRUS_OK)) {
        return fs_errno(request->fs, &error);
    }
    if (is_one_topic) {
        file->base_offset = position.offset;
    }
    if (is_one_topic && peek->run.end == UINT64_MAX && !begins_with_metadata(file, position)) {
        return 0;
    }
    file->state = calloc(1, sizeof(struct window));
    return file->state != NULL ? 0 : ENOMEM;
}

static void peek_save(struct open_file *file, struct handover *state)
{
    const struct window *window = file->state;
    if (window != NULL) {
        handover_put_number(state, "has_window", true);
        handover_put_number(state, "window_start", window->start);
        handover_put_bytes(state, "window", window->bytes, window->length);
    }
    consuming_save(file, state);
}

static int peek_restore(struct fs *fs, struct open_file *file, const struct node *node,
                        const struct handover_record *record)
{
    size_t length = 0;
    const void *bytes = handover_bytes(record, "window", &length);
    int status = consuming_restore(fs, file, node, record);
    if (status != 0 || handover_number(record, "has_window") == 0) {
        return status;
    }
    struct window *window = calloc(1, sizeof *window);
    file->state = window;
    if (window == NULL || grow_window(fs, file, length) != 0) {
        return ENOMEM;
    }
    window->start = handover_number(record, "window_start");
    if (length > 0) {
        memcpy(window->bytes, bytes, length);
    }
    return 0;
}

static void peek_close(struct fs *fs, struct open_file *file)
{
    struct window *window = file->state;
    if (window != NULL) {
        budget_shrink(&file->share, &window->bytes, &window->capacity, 0);
        free(window);
    }
    consuming_close(fs, file);
}

const struct file_kind file_kind_peek = {
    .open_waits = true,
    .open = peek_open,
    .save = peek_save,
    .restore = peek_restore,
    .read = peek_read,
    .sync = file_topic_sync,
    .close_waits = open_file_close_waits,
    .close = peek_close,
};
