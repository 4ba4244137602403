#include "fs/views/held_entries.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/state/entry_runs.h"
#include "fs/state/fs_state.h"
#include "fs/views/consuming.h"
#include "service/core/consumer.h"
#include "fs/transport/request.h"
#include "service/text/words.h"

struct held_entries {
    struct service_cursor *cursor;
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
    enum walrus_code code = service_cursor_open(file->topic, node->group, NULL, &held->cursor, &error);
    /* As in consumer.c: the name must still stand for the group. */
    if (code == WALRUS_OK && node->group != NULL) {
        code = service_group_find(request->fs->log, node->group, &group, &error);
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
        consumer_lock(file->consuming->consumer);
        (void)service_cursor_close(held->cursor, NULL);
        consumer_unlock(file->consuming->consumer);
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
                                       .message = "cannot hold another unacknowledged entry: " BUDGET_REFUSAL};
        return WALRUS_E_NO_MEMORY;
    }
    enum walrus_code code = consumer_take_held(file->consuming->consumer, file, held->cursor, entries, error);
    if (code == WALRUS_OK && entries->count > 0) {
        entry_runs_add(&held->runs, entries->items[0].sequence);
    }
    return code;
}

typedef enum walrus_code settle_call(struct fs *fs, struct open_file *file, uint64_t first, uint64_t count,
                                     struct walrus_error *error);

static enum walrus_code acknowledge(struct fs *fs, struct open_file *file, uint64_t first, uint64_t count,
                                    struct walrus_error *error)
{
    struct held_entries *held = file->state;
    (void)fs;
    return service_cursor_acknowledge(held->cursor, first, count, error);
}

static enum walrus_code reject(struct fs *fs, struct open_file *file, uint64_t first, uint64_t count,
                               struct walrus_error *error)
{
    struct held_entries *held = file->state;
    (void)fs;
    return service_cursor_give_back(held->cursor, first, count, error);
}

/* Settles the entries of a run that are still held, and counts the others in *lost. */
static enum walrus_code settle_run(struct fs *fs, struct open_file *file, struct entry_run *run, settle_call *settle,
                                   uint64_t *lost, struct walrus_error *error)
{
    uint64_t step = run->count;
    while (run->count > 0) {
        step = step < run->count ? step : run->count;
        enum walrus_code code = settle(fs, file, run->first, step, error);
        if (code == WALRUS_E_RANGE && step > 1) {
            step /= 2;
            continue;
        }
        if (code != WALRUS_OK && code != WALRUS_E_RANGE) {
            return code;
        }
        run->first += step;
        run->count -= step;
        *lost += code == WALRUS_E_RANGE;
        step *= code == WALRUS_OK ? 2 : 1;
    }
    return WALRUS_OK;
}

/* After a failure, the file still holds the rest, and the write can be repeated. */
static enum walrus_code settle_all(struct fs *fs, struct open_file *file, settle_call *settle, uint64_t *lost,
                                   struct walrus_error *error)
{
    struct held_entries *held = file->state;
    enum walrus_code code = WALRUS_OK;
    size_t done = 0;
    consumer_lock(file->consuming->consumer);
    while (done < held->runs.count && code == WALRUS_OK) {
        /* The run is shortened in place, so that a repeat does not take settled entries for lost ones. */
        code = settle_run(fs, file, (struct entry_run *)entry_runs_get(&held->runs, done), settle, lost, error);
        done += code == WALRUS_OK;
    }
    consumer_unlock(file->consuming->consumer);
    entry_runs_drop(&held->runs, code == WALRUS_E_DELETED ? held->runs.count : done);
    return code;
}

static int refuse(struct request *request, int status, const char *word, const char *why)
{
    char text[ERROR_TEXT_BYTES];
    snprintf(text, sizeof text, "%s: %s", word, why);
    fs_note_refusal(request, status, text);
    return status;
}

static int take_word(struct request *request, struct open_file *file)
{
    struct held_entries *held = file->state;
    struct consuming *consuming = file->consuming;
    struct walrus_error error;
    uint64_t lost = 0;
    if (word_is(request->data, request->size, "")) {
        /* A blank line, such as a newline written apart from its word, only moves the file position. */
        consuming->last_start += request->size;
        consuming->last_end += request->size;
        atomic_fetch_add(&file->read_end, request->size);
        return 0;
    }
    bool is_ack = word_is(request->data, request->size, "ack");
    const char *word = is_ack ? "ack" : "nack";
    if (!is_ack && !word_is(request->data, request->size, "nack")) {
        return refuse(request, EINVAL, "invalid command", "write ack or nack, one word for each write");
    }
    if (held->runs.count == 0) {
        return refuse(request, ENODATA, word, "no entry was read since the last ack or nack");
    }
    if (settle_all(request->fs, file, is_ack ? acknowledge : reject, &lost, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    if (lost > 0) {
        return refuse(request, ERANGE, word,
                      "the cursor was moved or the job timeout passed, so this file no longer holds the entry");
    }
    /* The entry is over, and so is what is left of it. The next one begins where this write leaves the position. */
    consuming->last_start = consuming->last_end = (uint64_t)request->offset + request->size;
    atomic_store(&file->read_end, consuming->last_end);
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
