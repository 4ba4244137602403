#include "fs/views/held_entries.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/state/entry_runs.h"
#include "fs/state/fs_state.h"
#include "fs/views/consuming.h"
#include "fs/views/job_rules.h"
#include "service/consumer/consumer.h"
#include "service/core/handover.h"
#include "fs/transport/request.h"
#include "service/parse/words.h"

struct held_entries {
    struct service_cursor *cursor;
    struct entry_runs runs; /* in the order of taking, which is theirs but for what was given back by others */
    uint64_t after_highest; /* no entry in `runs` has this sequence or a higher one */
    uint64_t deadline_ms;   /* of the last entry that was taken, on the monotonic clock; 0: none */
    bool lost_some;         /* before a restart; the next ack or nack reports it */
    struct caller opener;
};

static uint64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static int open_cursor(struct fs *fs, struct open_file *file, const struct node *node)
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
        code = service_group_find(fs->log, node->group, &group, &error);
    }
    if (code != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    return group.id == node->group_id ? 0 : ENOENT;
}

int held_entries_open(struct request *request, struct open_file *file, const struct node *node)
{
    int status = open_cursor(request->fs, file, node);
    struct held_entries *held = file->state;
    return status == 0 ? caller_init(&held->opener, request->req) : status;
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
        caller_fini(&held->opener);
        free(held);
    }
}

/* ---- taking ---- */

static enum walrus_code read_rules(struct fs *fs, struct open_file *file, struct job_rules *rules,
                                   struct walrus_error *error)
{
    const struct held_entries *held = file->state;
    return job_rules_read(fs->log, file->consuming->group, service_topic_name(file->topic), &held->opener, rules,
                          error);
}

static void note_moved(struct fs *fs, struct open_file *file, const struct job_rules *rules, uint64_t moved)
{
    if (moved > 0) {
        consuming_note(fs, file, ECANCELED, "%s: group '%s' moved %" PRIu64 " %s to '%s' after %" PRIu32 " deliveries",
                       service_topic_name(file->topic), file->consuming->group, moved, moved == 1 ? "entry" : "entries",
                       rules->settings.dead_letter, rules->settings.max_deliveries);
    }
}

/* An entry that has reached the limit is never delivered again, even if this user cannot move it. */
static enum walrus_code check_forbidden_limit(struct fs *fs, struct open_file *file, const struct job_rules *rules,
                                              uint64_t sequence, struct walrus_error *error)
{
    struct held_entries *held = file->state;
    uint32_t deliveries = 0;
    if (service_cursor_deliveries(held->cursor, sequence, &deliveries, error) != WALRUS_OK ||
        deliveries <= rules->forbidden_limit) {
        return WALRUS_OK;
    }
    (void)service_cursor_release(held->cursor, sequence, 1, error);
    (void)service_fail(error, WALRUS_E_INVALID, EACCES,
                       "%s: entry %" PRIu64 " has reached the delivery limit, but uid %u may not write the dead-letter "
                       "topic '%s'; create that topic and grant write access",
                       service_topic_name(file->topic), sequence, (unsigned)held->opener.uid,
                       rules->settings.dead_letter);
    consuming_note(fs, file, EACCES, "%s", error->message);
    return error->code;
}

static enum walrus_code take_locked(struct fs *fs, struct open_file *file, const struct job_rules *rules,
                                    struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct held_entries *held = file->state;
    uint64_t moved = 0;
    if (rules->settings.job_timeout_ms == 0 && rules->settings.max_deliveries == 0 && rules->forbidden_limit == 0) {
        return service_cursor_take(held->cursor, &one, 0, 0, entries, error);
    }
    enum walrus_code code = service_cursor_take_jobs(held->cursor, &one, 0, &rules->settings, entries, &moved, error);
    note_moved(fs, file, rules, moved);
    if (code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE) {
        consuming_note(fs, file, error->system_errno, "%s: cannot move an entry to the dead-letter topic: %s",
                       service_topic_name(file->topic), error->message);
    }
    if (code == WALRUS_OK && entries->count > 0 && rules->forbidden_limit > 0) {
        code = check_forbidden_limit(fs, file, rules, entries->items[0].sequence, error);
    }
    return code;
}

/* A file can take an entry again that it lost to the job timeout. */
static void remember(struct held_entries *held, uint64_t sequence)
{
    for (size_t i = 0; sequence < held->after_highest && i < held->runs.count; i++) {
        const struct entry_run *run = entry_runs_get(&held->runs, i);
        if (sequence - run->first < run->count) {
            return;
        }
    }
    entry_runs_add(&held->runs, sequence);
    if (sequence >= held->after_highest) {
        held->after_highest = sequence + 1;
    }
}

enum walrus_code held_entries_take(struct fs *fs, struct open_file *file, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    struct held_entries *held = file->state;
    struct job_rules rules;
    if (!entry_runs_reserve(&held->runs, &file->share)) {
        return service_fail(error, WALRUS_E_NO_MEMORY, ENOMEM,
                            "cannot hold another unacknowledged entry: " BUDGET_REFUSAL);
    }
    enum walrus_code code = read_rules(fs, file, &rules, error);
    if (code != WALRUS_OK) {
        return code;
    }
    entries->count = 0;
    if (consumer_lock_for(file->consuming->consumer, file)) {
        code = take_locked(fs, file, &rules, entries, error);
    }
    consumer_unlock(file->consuming->consumer);
    if (code == WALRUS_OK && entries->count > 0) {
        remember(held, entries->items[0].sequence);
        held->deadline_ms = rules.settings.job_timeout_ms > 0 ? monotonic_ms() + rules.settings.job_timeout_ms : 0;
    }
    return code;
}

/* ---- ack and nack ---- */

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
    struct job_rules rules;
    uint64_t moved = 0;
    enum walrus_code code = read_rules(fs, file, &rules, error);
    if (code == WALRUS_OK) {
        code = service_cursor_reject(held->cursor, first, count, &rules.settings, &moved, error);
        note_moved(fs, file, &rules, moved);
    }
    return code;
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
    if (held->runs.count == 0 && !held->lost_some) {
        return refuse(request, ENODATA, word, "no entry was read since the last ack or nack");
    }
    if (settle_all(request->fs, file, is_ack ? acknowledge : reject, &lost, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    if (lost > 0 || held->lost_some) {
        held->lost_some = false;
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

/* ---- restart ---- */

/* A timeout or a moved cursor takes the older entries first, so the lost ones are at the start of the run. */
static uint64_t count_lost(const struct held_entries *held, const struct entry_run *run)
{
    uint64_t low = 0;
    uint64_t high = run->count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct walrus_error error;
        uint32_t deliveries;
        if (service_cursor_deliveries(held->cursor, run->first + middle, &deliveries, &error) == WALRUS_OK) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

void held_entries_save(struct open_file *file, struct handover *state)
{
    const struct held_entries *held = file->state;
    handover_put_number(state, "held_deadline_ms", held->deadline_ms);
    handover_put_number(state, "held_lost_some", held->lost_some);
    handover_put_number(state, "opener_gid", held->opener.gid);
    handover_put_bytes(state, "opener_groups", held->opener.groups, (size_t)held->opener.group_count * sizeof(gid_t));
    for (size_t i = 0; i < held->runs.count; i++) {
        const struct entry_run *run = entry_runs_get(&held->runs, i);
        uint64_t lost = count_lost(held, run);
        handover_begin(state, "held_run");
        handover_put_number(state, "first", run->first + lost);
        handover_put_number(state, "count", run->count - lost);
        handover_put_number(state, "lost", lost);
    }
}

static int restore_opener(struct caller *opener, uid_t uid, const struct handover_record *record)
{
    size_t length = 0;
    const void *groups = handover_bytes(record, "opener_groups", &length);
    *opener = (struct caller){.uid = uid, .gid = (gid_t)handover_number(record, "opener_gid")};
    if (length == 0) {
        return 0;
    }
    opener->groups = malloc(length);
    if (opener->groups == NULL) {
        return ENOMEM;
    }
    memcpy(opener->groups, groups, length);
    opener->group_count = (int)(length / sizeof(gid_t));
    return 0;
}

static enum walrus_code claim(struct fs *fs, struct open_file *file, uint64_t first, uint64_t count,
                              struct walrus_error *error)
{
    struct held_entries *held = file->state;
    uint64_t now_ms = monotonic_ms();
    uint64_t left_ms = held->deadline_ms > now_ms ? held->deadline_ms - now_ms : 1;
    (void)fs;
    enum walrus_code code =
        service_cursor_claim(held->cursor, first, count, held->deadline_ms > 0 ? (uint32_t)left_ms : 0, error);
    for (uint64_t i = 0; code == WALRUS_OK && i < count; i++) {
        if (!entry_runs_reserve(&held->runs, &file->share)) {
            return service_fail_memory(error, "restore the held entries");
        }
        remember(held, first + i);
    }
    return code;
}

int held_entries_restore(struct fs *fs, struct open_file *file, const struct node *node,
                         const struct handover_record *record)
{
    struct walrus_error error;
    int status = open_cursor(fs, file, node);
    if (status != 0) {
        return status;
    }
    struct held_entries *held = file->state;
    uint64_t lost = handover_number(record, "held_lost_some");
    held->deadline_ms = handover_number(record, "held_deadline_ms");
    for (const struct handover_record *saved = handover_following(record, "held_run"); saved != NULL;
         saved = handover_following(saved, "held_run")) {
        struct entry_run run = {.first = handover_number(saved, "first"), .count = handover_number(saved, "count")};
        lost += handover_number(saved, "lost");
        if (settle_run(fs, file, &run, claim, &lost, &error) != WALRUS_OK) {
            return fs_errno(fs, &error);
        }
    }
    held->lost_some = lost > 0;
    return restore_opener(&held->opener, file->uid, record);
}
