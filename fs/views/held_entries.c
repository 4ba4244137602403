#include "fs/views/held_entries.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/consuming.h"
#include "service/base/outage.h"
#include "service/core/backend.h"
#include "service/core/handover.h"
#include "service/parse/job_answer.h"
#include "service/remote/router/router.h"

/* ---- the opener ---- */

int held_entries_open(struct request *request, struct open_file *file)
{
    file->state = calloc(1, sizeof(struct caller));
    return file->state != NULL ? caller_init(file->state, request->req) : ENOMEM;
}

void held_entries_save(struct open_file *file, struct handover *state)
{
    const struct caller *opener = file->state;
    handover_put_number(state, "opener_gid", opener->gid);
    handover_put_bytes(state, "opener_groups", opener->groups, (size_t)opener->group_count * sizeof(gid_t));
}

int held_entries_restore(struct open_file *file, const struct handover_record *record)
{
    size_t length = 0;
    const void *groups = handover_bytes(record, "opener_groups", &length);
    struct caller *opener = calloc(1, sizeof *opener);
    file->state = opener;
    if (opener == NULL || (opener->groups = malloc(length + 1)) == NULL) {
        return ENOMEM;
    }
    if (length > 0) {
        memcpy(opener->groups, groups, length);
    }
    opener->uid = file->uid;
    opener->gid = (gid_t)handover_number(record, "opener_gid");
    opener->group_count = (int)(length / sizeof(gid_t));
    return 0;
}

void held_entries_close(struct open_file *file)
{
    if (file->state != NULL) {
        caller_fini(file->state);
        free(file->state);
    }
}

/* ---- the group's rules, as they apply to one user ---- */

/* The daemon moves entries to the dead-letter topic on behalf of the opener, so only if this user may write it. */
static enum walrus_code job_rules_read(struct service *service, const char *group, const char *topic,
                                const struct caller *caller, struct consumer_rules *rules, struct walrus_error *error)
{
    *rules = (struct consumer_rules){.uid = caller->uid};
    struct walrus_queue_settings *settings = &rules->settings;
    enum walrus_code code = service_group_get_queue(service, group, settings, error);
    bool allowed = true;
    if (code == WALRUS_E_NOT_FOUND) { /* the cursor reports that its group was deleted */
        *settings = (struct walrus_queue_settings){0};
        return WALRUS_OK;
    }
    if (code == WALRUS_OK && settings->max_deliveries > 0 && strcmp(settings->dead_letter, topic) != 0) {
        code = access_may_append(service, caller, settings->dead_letter, &allowed, error);
        rules->is_target_down = code == WALRUS_E_IO && error_is_outage(error);
        code = rules->is_target_down ? WALRUS_OK : code;
    }
    if (!allowed) {
        rules->forbidden_limit = settings->max_deliveries;
        settings->max_deliveries = 0;
    }
    return code;
}

/* ---- taking and settling ---- */

static enum walrus_code read_rules(struct fs *fs, struct open_file *file, struct consumer_rules *rules,
                                   struct walrus_error *error)
{
    return job_rules_read(fs->log, consumer_group(file->consuming->consumer), service_topic_name(file->topic),
                          file->state, rules, error);
}

static void note_moved(struct fs *fs, struct open_file *file, const struct consumer_rules *rules, uint64_t moved)
{
    if (moved > 0) {
        consuming_note(fs, file, ECANCELED, "%s: group '%s' moved %" PRIu64 " %s to '%s' after %" PRIu32 " deliveries",
                       service_topic_name(file->topic), consumer_group(file->consuming->consumer), moved,
                       moved == 1 ? "entry" : "entries", rules->settings.dead_letter, rules->settings.max_deliveries);
    }
}

/*
 * Reading the rules before a take waits for another machine. So a file takes with the rules of its last take, and checks
 * them afterwards. The cursor's shard has applied the take by then, and a client has got the answers with its reply.
 */

/* With NULL, the next take reads the rules first. */
static void remember_rules(struct fs *fs, struct consuming *consuming, const struct consumer_rules *rules)
{
    if (rules == NULL) {
        free(consuming->last_queue);
        consuming->last_queue = NULL;
        return;
    }
    if (consuming->last_queue == NULL && service_lookups_wait(fs->log)) {
        consuming->last_queue = malloc(sizeof *consuming->last_queue);
    }
    if (consuming->last_queue != NULL) {
        *consuming->last_queue = rules->settings;
        consuming->last_queue->max_deliveries += rules->forbidden_limit;
    }
}

/* False if the rules must be read first. A take with guessed rules moves no entry, except on behalf of root. */
static bool guess_rules(struct fs *fs, const struct open_file *file, struct consumer_rules *rules)
{
    const struct consuming *consuming = file->consuming;
    if (consuming->last_queue == NULL || consumer_has_unsettled(consuming->consumer)) {
        return false;
    }
    *rules = (struct consumer_rules){.settings = *consuming->last_queue, .uid = file->uid};
    if (rules->settings.max_deliveries == 0) {
        return true;
    }
    rules->follows_group = file->uid == 0;
    if (!rules->follows_group) {
        rules->settings.max_deliveries = UINT32_MAX; /* any limit makes the delivery count durable */
    }
    return fs->options->is_remote || router_is_far(fs->log, file->topic_id);
}

static bool ask_after_take(struct consumer *consumer, enum query_kind kind, void *row)
{
    struct service_cursor *cursor = consumer_cursor(consumer);
    struct query query = {kind, .cursor = cursor, .name = consumer_group(consumer), .row = row};
    struct walrus_error error;
    return service_query(cursor->service, &query, READ_NO_WAIT, &error) == WALRUS_OK;
}

/* True if the limit would have changed the take: it moves an entry beyond it, and gives the last delivery no backoff. */
static bool has_reached_limit(const struct open_file *file, uint64_t sequence, const struct walrus_queue_settings *queue)
{
    struct consumer *consumer = file->consuming->consumer;
    uint32_t deliveries = 0;
    uint64_t backoff_ms = 0;
    if (queue->max_deliveries == 0 || strcmp(queue->dead_letter, service_topic_name(file->topic)) == 0) {
        return false;
    }
    if (service_cursor_deliveries(consumer_cursor(consumer), sequence, &deliveries, NULL) != WALRUS_OK) {
        return true;
    }
    if (deliveries != queue->max_deliveries) {
        return deliveries > queue->max_deliveries;
    }
    return !ask_after_take(consumer, QUERY_GROUP_BACKOFF, &backoff_ms) || backoff_ms != 0;
}

/* True if a take with the present rules would have had the same effect. `rules` gets the present settings. */
static bool was_guess_right(struct open_file *file, const struct walrus_entries *entries, struct consumer_rules *rules)
{
    struct consumer *consumer = file->consuming->consumer;
    const struct walrus_queue_settings *last = file->consuming->last_queue;
    struct walrus_queue_settings *now = &rules->settings;
    struct walrus_error error;
    if (!ask_after_take(consumer, QUERY_GROUP_QUEUE, now)) {
        *now = *last; /* the entry is taken, and giving it back could fail likewise */
    }
    if (entries->count == 0) {
        return true;
    }
    bool has_same_timeout = now->job_timeout_ms == last->job_timeout_ms;
    if (rules->follows_group) { /* the consumer must only learn the deadline */
        return has_same_timeout ||
               consumer_extend(consumer, now->job_timeout_ms, &(struct consumer_tally){0}, &error) == WALRUS_OK;
    }
    return has_same_timeout && (now->max_deliveries == 0) == (last->max_deliveries == 0) &&
           !has_reached_limit(file, entries->items[0].sequence, now);
}

static enum walrus_code take_by_rules(struct fs *fs, struct open_file *file, struct consumer_rules *rules,
                                      struct walrus_entries *entries, struct consumer_tally *tally,
                                      struct walrus_error *error)
{
    struct consumer *consumer = file->consuming->consumer;
    enum walrus_code code = WALRUS_OK;
    if (guess_rules(fs, file, rules)) {
        code = consumer_take(consumer, rules, entries, tally, error);
        if (code != WALRUS_OK || was_guess_right(file, entries, rules)) {
            return code;
        }
        entries->count = 0;
        code = consumer_release_unseen(consumer, error);
    }
    if (code == WALRUS_OK) {
        code = read_rules(fs, file, rules, error);
    }
    return code == WALRUS_OK ? consumer_take(consumer, rules, entries, tally, error) : code;
}

enum walrus_code held_entries_take(struct fs *fs, struct open_file *file, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    struct consumer_rules rules = {0};
    struct consumer_tally tally = {0};
    enum walrus_code code = take_by_rules(fs, file, &rules, entries, &tally, error);
    remember_rules(fs, file->consuming, code == WALRUS_OK ? &rules : NULL);
    file->consuming->take_waited = service_lookups_wait(fs->log) || rules.settings.max_deliveries > 0;
    note_moved(fs, file, &rules, tally.dead_letters);
    if (code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE) {
        consuming_note(fs, file, error->system_errno, "%s: cannot move an entry to the dead-letter topic: %s",
                       service_topic_name(file->topic), error->message);
    } else if (code == WALRUS_E_INVALID && error->system_errno == EACCES) {
        consuming_note(fs, file, EACCES, "%s", error->message);
    }
    return code;
}

static enum walrus_code settle(struct fs *fs, struct open_file *file, const struct job_answer *answer,
                               struct consumer_tally *tally, struct walrus_error *error)
{
    struct consumer_rules rules;
    if (answer->verb == JOB_EXTEND) {
        return consumer_extend(file->consuming->consumer, answer->time_ms, tally, error);
    }
    if (answer->verb == JOB_ACK && file->consuming->owes_nack && consumer_has_unsettled(file->consuming->consumer)) {
        static const char text[] = "cannot acknowledge: an earlier nack has timed out; repeat it first";
        fs_note_error(fs, EINVAL, text);
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s", text);
    }
    if (answer->verb == JOB_ACK) {
        return consumer_settle(file->consuming->consumer, CONSUMER_ACKNOWLEDGE, NULL, tally, error);
    }
    enum walrus_code code = read_rules(fs, file, &rules, error);
    if (code == WALRUS_OK) {
        rules.has_delay = answer->has_time;
        rules.delay_ms = answer->time_ms;
        code = consumer_settle(file->consuming->consumer, CONSUMER_REJECT, &rules, tally, error);
        note_moved(fs, file, &rules, tally->dead_letters);
    }
    file->consuming->owes_nack = code == WALRUS_E_TIMED_OUT;
    return code;
}

static int refuse(struct request *request, int status, const char *word, const char *why)
{
    char text[ERROR_TEXT_BYTES];
    snprintf(text, sizeof text, "%s: %s", word, why);
    fs_note_refusal(request, status, text);
    return status;
}

/* The entry is over, and so is what is left of it. The next one begins at `position`. */
static void end_entry(struct open_file *file, uint64_t position)
{
    file->consuming->last_start = file->consuming->last_end = position;
    atomic_store(&file->read_end, position);
}

static int take_word(struct request *request, struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    struct walrus_error error;
    struct consumer_tally tally = {0};
    struct job_answer answer;
    const char *problem = job_answer_parse(request->data, request->size, &answer);
    const char *word = job_verb_name(answer.verb);
    if (problem != NULL) {
        return refuse(request, EINVAL, "invalid command", problem);
    }
    if (answer.verb != JOB_BLANK && !consumer_has_unsettled(consuming->consumer)) {
        return refuse(request, ENODATA, word, "no entry was read since the last ack or nack");
    }
    enum walrus_code code = answer.verb != JOB_BLANK ? settle(request->fs, file, &answer, &tally, &error) : WALRUS_OK;
    /* The worker is done with the job even if the write reports that it was lost. */
    if (file->kind->is_stream && !consumer_has_unsettled(consuming->consumer)) {
        end_entry(file, 0);
        waiting_resume(file->waiting, file);
        waiting_poll_notify(file->waiting, &file->poll);
    }
    if (code != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    if (tally.lost > 0) {
        return refuse(request, ERANGE, word,
                      "the cursor was moved or the job timeout passed, so this file no longer holds the entry");
    }
    if (answer.verb == JOB_BLANK || answer.verb == JOB_EXTEND) {
        /* These only move the file position. A blank line may be a newline that was written apart from its word. */
        consuming->last_start += request->size;
        consuming->last_end += request->size;
        atomic_fetch_add(&file->read_end, request->size);
    } else {
        end_entry(file, (uint64_t)request->offset + request->size);
    }
    return 0;
}

/* Unlocks the file. */
static void answer_write_locked(struct request *request, struct open_file *file)
{
    int status = take_word(request, file);
    kept_file_note_write(&file->kept, request->requester.unique, status);
    open_file_unlock(file);
    if (status == 0) {
        fuse_reply_write(request->req, request->size);
    } else {
        fuse_reply_err(request->req, status);
    }
}

static void complete_write(struct request *request)
{
    struct open_file *file = open_file_of(request);
    open_file_lock(file, true);
    answer_write_locked(request, file);
}

/*
 * Nothing may use the consumer until complete_write(). The kernel sends one write of a file at a time, and on .work no
 * read takes another job before the answer.
 */
static bool start_ack_locked(const struct request *request, struct open_file *file)
{
    struct job_answer answer;
    if (!file->kind->is_stream || file->consuming->owes_nack ||
        job_answer_parse(request->data, request->size, &answer) != NULL || answer.verb != JOB_ACK ||
        !consumer_start_acknowledging(file->consuming->consumer)) {
        return false;
    }
    kept_file_note_write(&file->kept, request->requester.unique, EINPROGRESS);
    return true;
}

/* The workers of a group on a topic use one queue. A shard without a majority must not hold up the others. */
static uint64_t ack_queue_of(struct fs *fs, const struct open_file *file)
{
    if (router_is_sharded(fs->log)) {
        return router_topic_shard(file->topic);
    }
    uint64_t queue = file->topic_id;
    for (const char *at = consumer_group(file->consuming->consumer); *at != '\0'; at++) {
        queue = queue * 31 + (unsigned char)*at;
    }
    return queue;
}

bool held_entries_write(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    if (start_ack_locked(request, file)) {
        open_file_unlock(file);
        request->complete = complete_write;
        durable_writes_add(&request->fs->durable_acks, ack_queue_of(request->fs, file), request);
        return true;
    }
    if (may_wait) {
        answer_write_locked(request, file);
    } else {
        open_file_unlock(file);
    }
    return may_wait;
}
