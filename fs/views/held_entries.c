#include "fs/views/held_entries.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/entry_runs.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"

struct held_entries {
    struct walrus_cursor *cursor;
    struct entry_runs runs; /* in the order of taking, which is theirs but for what was given back by others */
};

int held_entries_open(struct request *request, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    struct walrus_group_info group = {0};
    struct held_entries *held = calloc(1, sizeof *held);
    if (held == NULL) {
        return ENOMEM;
    }
    file->state = held;
    enum walrus_code code = walrus_cursor_open(file->topic, node->group, NULL, &held->cursor, &error);
    /* As in consumer.c: the name must still stand for the group. */
    if (code == WALRUS_OK && node->group != NULL) {
        code = walrus_group_find(request->fs->log, node->group, &group, &error);
    }
    if (code != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    return group.id == node->group_id ? 0 : ENOENT;
}

void held_entries_close(struct open_file *file)
{
    struct held_entries *held = file->state;
    if (held != NULL) {
        /* What the cursor could not store is only that entries come again. */
        consumer_lock(file->consumer);
        (void)walrus_cursor_close(held->cursor, NULL);
        consumer_unlock(file->consumer);
        entry_runs_free(&held->runs, &file->share);
        free(held);
    }
}

enum walrus_code held_entries_take(struct open_file *file, struct walrus_entries *entries, struct walrus_error *error)
{
    struct held_entries *held = file->state;
    if (!entry_runs_reserve(&held->runs, &file->share)) {
        *error = (struct walrus_error){.code = WALRUS_E_NO_MEMORY,
                                       .system_errno = ENOMEM,
                                       .message = "what was read and not acknowledged finds " BUDGET_REFUSAL};
        return WALRUS_E_NO_MEMORY;
    }
    enum walrus_code code = consumer_take_held(file->consumer, file, held->cursor, entries, error);
    if (code == WALRUS_OK && entries->count > 0) {
        entry_runs_add(&held->runs, entries->items[0].sequence);
    }
    return code;
}

/* Acknowledges all, in runs. After a failure that another try may mend, the rest is still held. */
static enum walrus_code acknowledge(struct held_entries *held, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    size_t done = 0;
    while (done < held->runs.count && code == WALRUS_OK) {
        const struct entry_run *run = entry_runs_get(&held->runs, done);
        code = walrus_cursor_acknowledge(held->cursor, run->first, run->count, error);
        done += code == WALRUS_OK;
    }
    if (code == WALRUS_E_RANGE || code == WALRUS_E_DELETED) {
        done = held->runs.count; /* the cursor was moved, or the group is gone: they are the file's no more */
    }
    entry_runs_drop(&held->runs, done);
    return code;
}

static bool is_acknowledgement(const char *data, size_t size)
{
    while (size > 0 && isspace((unsigned char)data[size - 1])) {
        size--;
    }
    return size == 3 && memcmp(data, "ack", 3) == 0;
}

static int take_word(struct request *request, struct open_file *file)
{
    struct held_entries *held = file->state;
    struct walrus_error error;
    if (!is_acknowledgement(request->data, request->size)) {
        fs_note_refusal(request, EINVAL, "takes the word ack");
        return EINVAL;
    }
    if (held->runs.count == 0) {
        fs_note_refusal(request, ENODATA, "ack: no entry was read since the last one");
        return ENODATA;
    }
    consumer_lock(file->consumer);
    enum walrus_code code = acknowledge(held, &error);
    consumer_unlock(file->consumer);
    if (code == WALRUS_E_RANGE) {
        fs_note_refusal(request, error.system_errno,
                        "ack: the cursor was moved since the entry was read, and says now what comes next");
    }
    if (code != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    /* The entry is over, and so is what is left of it. The next one begins where this write leaves the position. */
    file->last_start = file->last_end = (uint64_t)request->offset + request->size;
    atomic_store(&file->read_end, file->last_end);
    return 0;
}

bool held_entries_write(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!may_wait) {
        return false;
    }
    open_file_lock(file, true);
    int status = take_word(request, file);
    open_file_unlock(file);
    if (status == 0) {
        fuse_reply_write(request->req, request->size);
    } else {
        fuse_reply_err(request->req, status);
    }
    return true;
}
