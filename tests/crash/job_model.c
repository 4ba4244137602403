#include "job_model.h"

#include "crash/packing.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_calls.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>

#include "base/clock.h"
#include "cursor_state.h"
#include "store/log/log.h"
#include "../support/short_calls.h"

#define KEYS 5U
#define HOUR_MS 3600000U
#define HOUR_NS (HOUR_MS * UINT64_C(1000000))
#define LATEST_HOURS 4U
#define RUN_MAX 4U
#define KEEPER (JOB_HANDLES - 1) /* this handle keeps the keys of the jobs that it loses */

/* ---- time ---- */

static _Thread_local unsigned added_hours;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses the names */
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = __real_clock_gettime(clock, now);
    now->tv_sec += (time_t)added_hours * 3600;
    return rc;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

void job_model_use_clock(const struct job_model *model)
{
    added_hours = model != NULL ? model->hour : 0;
}

static void pass_an_hour(struct job_model *model)
{
    model->hour++;
    model->used_tokens = 0;
    job_model_use_clock(model);
}

/* ---- the rules ---- */

__attribute__((format(printf, 2, 3))) static void differ(struct job_model *model, const char *format, ...)
{
    va_list arguments;
    if (model->difference[0] != '\0')
        return;
    va_start(arguments, format);
    (void)vsnprintf(model->difference, sizeof model->difference, format, arguments);
    va_end(arguments);
}

static _Thread_local struct walrus_error failure;

static bool succeeds(struct job_model *model, enum walrus_code code)
{
    if (code != WALRUS_OK)
        differ(model, "a call fails: %s", failure.message);
    return code == WALRUS_OK;
}

static bool is_due(const struct job_model *model, const struct model_job *job)
{
    return job->back_hour <= model->hour &&
           (job->deliveries > 0 || job->is_rescheduled || job->due_hour <= model->hour);
}

static bool has_expired(const struct job_model *model, const struct model_job *job)
{
    return job->state == JOB_WAITING && job->expiry_hour != 0 && job->expiry_hour <= model->hour;
}

static bool is_kept(const struct job_model *model, unsigned key)
{
    for (size_t i = 0; key != 0 && i < model->count; i++)
        if (model->keeps_key[i] && model->jobs[i].key == key)
            return true;
    return false;
}

/* Call it before the model changes, for the jobs that a cancel or a move takes from their holders. */
static void take_away(struct job_model *model, size_t first, size_t end)
{
    for (size_t i = first; model->is_ordered && i < end; i++) {
        const struct model_job *job = &model->jobs[i];
        model->keeps_key[i] |= job->state == JOB_HELD && job->holder == KEEPER && job->key != 0;
    }
}

static void forget_kept_keys(struct job_model *model)
{
    memset(model->keeps_key, 0, sizeof model->keeps_key);
}

static bool is_ready(const struct job_model *model, size_t sequence)
{
    const struct model_job *job = &model->jobs[sequence];
    for (size_t earlier = model->first; model->is_ordered && job->key != 0 && earlier < sequence; earlier++)
        if (model->jobs[earlier].key == job->key && model->jobs[earlier].state != JOB_FINISHED)
            return false;
    return job->state == JOB_WAITING && is_due(model, job) && !is_kept(model, job->key);
}

/* model->count if there is none. */
static size_t first_ready(const struct job_model *model)
{
    size_t sequence = model->first;
    while (sequence < model->count && !is_ready(model, sequence))
        sequence++;
    return sequence;
}

static size_t first_in_state(const struct job_model *model, size_t from, enum job_state state)
{
    while (from < model->count && model->jobs[from].state != state)
        from++;
    return from;
}

/* A delivery whose middle has ended counts as two. */
static uint32_t running_deliveries(const struct job_model *model)
{
    uint32_t running = 0;
    for (size_t i = 0; i < model->count; i++) {
        const struct model_job *job = &model->jobs[i];
        running += job->state == JOB_HELD && (i == 0 || job[-1].state != JOB_HELD || job[-1].take != job->take);
    }
    return running;
}

/* How many jobs the group's limits allow now. The rate's period is below an hour, so each hour begins with a burst. */
static size_t allowed_jobs(const struct job_model *model)
{
    if (model->limits.max_running != 0 && running_deliveries(model) >= model->limits.max_running)
        return 0;
    return model->limits.rate_entries != 0 ? model->limits.rate_entries - model->used_tokens : SIZE_MAX;
}

static void start_again(struct job_model *model, size_t sequence)
{
    for (size_t i = 0; i < model->count; i++) {
        struct model_job *job = &model->jobs[i];
        *job = (struct model_job){.key = job->key,
                                  .due_hour = job->due_hour,
                                  .expiry_hour = job->expiry_hour,
                                  .state = i < sequence ? JOB_FINISHED : JOB_WAITING,
                                  .is_promised = i < sequence};
    }
}

/* Only a call that has found nothing has met every job that is due later. */
static void check_figures(struct job_model *model, bool has_met_all)
{
    struct walrus_schedule_info schedule = {0};
    uint64_t of_key[KEYS + 1] = {0};
    uint64_t waiting = 0;
    uint64_t later = 0;
    uint64_t kept = 0;
    for (size_t i = model->first; i < model->count; i++) {
        const struct model_job *job = &model->jobs[i];
        if (job->state == JOB_FINISHED)
            continue;
        kept += of_key[job->key] == 0 && is_kept(model, job->key);
        waiting += model->is_ordered && job->key != 0 && of_key[job->key]++ > 0;
        later += job->state == JOB_WAITING && job->deliveries == 0 && !job->is_rescheduled && !is_due(model, job);
    }
    enum walrus_code code =
        walrus_cursor_find(model->topic, NULL, NULL, &(struct walrus_cursor_parts){.schedule = &schedule}, &failure);
    /* A peek creates no cursor. */
    if ((code == WALRUS_E_NOT_FOUND && !has_met_all) || !succeeds(model, code))
        return;
    /* A job that waits for its key may not have been asked for its time yet. */
    if (schedule.waiting_for_key != waiting || schedule.due_later > later ||
        (has_met_all && schedule.due_later + waiting + kept < later))
        differ(model, "%" PRIu64 " jobs wait for their key and %" PRIu64 " are due later, not %" PRIu64 " and %" PRIu64,
               schedule.waiting_for_key, schedule.due_later, waiting, later);
}

/* ---- handing out ---- */

enum way { BY_TAKE, BY_TAKE_JOBS, BY_READ, BY_PEEK };

/* A read is durable if the group is ordered, or if the earlier jobs are all finished or due later. */
static bool is_read_promised(const struct job_model *model, size_t sequence)
{
    for (size_t i = model->first; !model->is_ordered && i < sequence; i++)
        if (model->jobs[i].state != JOB_FINISHED &&
            (model->jobs[i].deliveries > 0 || model->jobs[i].is_rescheduled || model->jobs[i].due_hour <= model->hour))
            return false;
    return true;
}

static enum walrus_code fetch(struct walrus_cursor *handle, enum way way, size_t most, struct walrus_entries *entries)
{
    const struct walrus_read_limits limits = {.max_entries = most, .max_bytes = SIZE_MAX};
    if (way == BY_TAKE)
        return walrus_cursor_take(handle, &limits, 0, 0, entries, &failure);
    if (way == BY_TAKE_JOBS)
        return walrus_cursor_take_jobs(handle, &limits, 0, NULL, entries, NULL, &failure);
    return walrus_cursor_read(handle, &limits, way == BY_PEEK ? WALRUS_PEEK : 0, entries, &failure);
}

static void note_handed_out(struct job_model *model, size_t sequence, enum way way, unsigned holder)
{
    struct model_job *job = &model->jobs[sequence];
    uint32_t deliveries = 0;
    if (has_expired(model, job))
        differ(model, "job %zu is handed out though it has EXPIRED", sequence);
    model->handed_out++;
    model->used_tokens++;
    if (way == BY_READ) {
        job->is_promised = is_read_promised(model, sequence);
        job->state = JOB_FINISHED;
        return;
    }
    job->state = JOB_HELD;
    job->holder = holder;
    job->take = model->takes;
    job->deliveries++;
    if (succeeds(model, walrus_cursor_deliveries(model->handles[holder], sequence, &deliveries, &failure)) &&
        deliveries != job->deliveries)
        differ(model, "job %zu has %u deliveries, not %u", sequence, deliveries, job->deliveries);
}

static uint64_t count_expired_letters(struct job_model *model)
{
    struct walrus_topic *letters = NULL;
    struct walrus_topic_info info = {0};
    if (walrus_topic_open(model->log, "expired", 0, NULL, &letters, NULL) == WALRUS_OK)
        (void)succeeds(model, walrus_topic_info(letters, &info, &failure));
    walrus_topic_close(letters);
    return info.next_sequence;
}

/* A call must finish the expired jobs in its way, and may finish others. A caller hears of each in any case. */
static void note_expired(struct job_model *model, const struct walrus_entries *entries, uint64_t letters_before)
{
    uint64_t finished = 0;
    for (size_t i = model->first; i < model->count; i++) {
        struct model_job *job = &model->jobs[i];
        struct walrus_ended_jobs ended;
        if (!has_expired(model, job) || (entries->count > 0 && i - entries->items->sequence < entries->count))
            continue;
        if (succeeds(model, walrus_job_outcome(model->topic, NULL, i, &ended, &failure)) &&
            ended.outcome != WALRUS_EXPIRED)
            differ(model, "job %zu has expired, but has the outcome %d", i, ended.outcome);
        if (cursor_state_of(model->handles[0], i).finished) {
            job->state = JOB_FINISHED;
            job->is_promised = true;
            finished++;
        }
    }
    const uint64_t letters = count_expired_letters(model) - letters_before;
    if (letters != (model->keeps_expired ? finished : 0))
        differ(model, "%" PRIu64 " jobs have expired, and %" PRIu64 " became dead letters", finished, letters);
}

/* Returns the number of jobs. A call may end before the last one that is ready, but must begin with the first. */
static size_t hand_out(struct job_model *model, enum way way, unsigned holder, size_t most)
{
    struct walrus_entries entries = {0};
    size_t first = first_ready(model);
    model->held_back += first_in_state(model, model->first, JOB_WAITING) < first;
    const uint64_t letters = count_expired_letters(model);
    size_t left = way == BY_READ ? most : 0;
    bool may_skip = false; /* an expired job, after which a read goes on with the next ready one */
    for (size_t i = first; way != BY_PEEK && i < model->count; i++) {
        struct model_job *job = &model->jobs[i];
        may_skip |= i == first && has_expired(model, job);
        job->may_finish = has_expired(model, job) || (job->state == JOB_WAITING && left > 0);
        left -= left > 0 && !may_skip;
    }
    const size_t allowed = allowed_jobs(model);
    /* The rate stops a peek from a refused take on, until the log's thread has seen the next token. */
    const bool is_open = allowed > 0 && (way != BY_PEEK || model->limits.rate_entries == 0);
    size_t count = succeeds(model, fetch(model->handles[holder], way, most, &entries)) ? entries.count : 0;
    model->takes++;
    note_expired(model, &entries, letters);
    first = first_ready(model);
    if (count > allowed && way != BY_PEEK)
        differ(model, "%zu jobs are handed out, but the group's limits allow %zu", count, allowed);
    if (count == 0 && first < model->count && is_open)
        differ(model, "job %zu is ready, but nothing is handed out", first);
    for (size_t i = 0; i < (way == BY_PEEK ? count > 0 : count) && model->difference[0] == '\0'; i++) {
        uint64_t sequence = entries.items[i].sequence;
        if (sequence != first + i || sequence >= model->count || !is_ready(model, sequence))
            differ(model, "job %" PRIu64 " is handed out OUT OF TURN; the first that was ready is %zu", sequence,
                   first);
        else if (way != BY_PEEK)
            note_handed_out(model, sequence, way, holder);
    }
    if (is_open && (count == 0 || way == BY_PEEK))
        check_figures(model, way != BY_PEEK);
    walrus_entries_free(&entries);
    return count;
}

static void take(struct job_model *model)
{
    enum way way = random_percent(&model->random, 50) ? BY_TAKE : BY_TAKE_JOBS;
    unsigned holder = (unsigned)random_below(&model->random, JOB_HANDLES);
    (void)hand_out(model, way, holder, random_between(&model->random, 1, RUN_MAX));
}

static void read_or_peek(struct job_model *model)
{
    enum way way = random_percent(&model->random, 40) ? BY_READ : BY_PEEK;
    (void)hand_out(model, way, 0, random_between(&model->random, 1, RUN_MAX));
}

/* ---- answers ---- */

static void finish(struct job_model *model, size_t sequence, bool moves)
{
    struct model_job *job = &model->jobs[sequence];
    struct walrus_cursor *handle = model->handles[job->holder];
    job->may_finish = true;
    (void)succeeds(model, moves ? walrus_cursor_dead_letter(handle, sequence, "dead", "why", &failure)
                                : walrus_cursor_acknowledge(handle, sequence, 1, &failure));
    job->state = JOB_FINISHED;
    job->is_promised = moves || model->is_ordered || job->holder == 0;
}

static void answer(struct job_model *model)
{
    size_t sequence = first_in_state(model, random_between(&model->random, model->first, model->count), JOB_HELD);
    if (sequence == model->count)
        sequence = first_in_state(model, model->first, JOB_HELD);
    if (sequence == model->count)
        return;
    struct model_job *job = &model->jobs[sequence];
    struct walrus_cursor *handle = model->handles[job->holder];
    uint64_t choice = random_below(&model->random, 11);
    if (choice < 7) {
        finish(model, sequence, choice == 0);
        return;
    }
    job->state = JOB_WAITING;
    if (choice == 7) {
        (void)succeeds(model, walrus_cursor_give_back(handle, sequence, 1, &failure));
    } else if (choice == 8) {
        job->deliveries--;
        (void)succeeds(model, walrus_cursor_release(handle, sequence, 1, &failure));
    } else if (choice == 9) {
        job->may_be_rescheduled = true;
        (void)succeeds(model, walrus_cursor_snooze(handle, sequence, 1, HOUR_MS * 3 / 2, &failure));
        job->deliveries--;
        job->back_hour = model->hour + 2;
        job->is_rescheduled = true;
    } else {
        job->back_hour = model->hour + 2;
        (void)succeeds(model, retry_after(handle, sequence, 1, HOUR_MS * 3 / 2, NULL, NULL, &failure));
    }
}

/* Releases the first lost job from `from` on. False if there is none. */
static bool release_lost_from(struct job_model *model, size_t from)
{
    while (from < model->count && !model->keeps_key[from])
        from++;
    if (from == model->count)
        return false;
    model->keeps_key[from] = false;
    if (walrus_cursor_release(model->handles[KEEPER], from, 1, NULL) != WALRUS_E_RANGE)
        differ(model, "job %zu is still held, though it was taken away", from);
    return true;
}

static void release_lost(struct job_model *model)
{
    if (!release_lost_from(model, random_between(&model->random, 0, model->count)))
        (void)release_lost_from(model, 0);
}

/* ---- other calls ---- */

static void add_hour(struct job_model *model, const char *name, unsigned hour, uint8_t *bytes, size_t size,
                     size_t *length)
{
    char time[32];
    struct walrus_field header = {.kind = WALRUS_FIELD_HEADER, .name = {name, strlen(name)}};
    uint64_t time_ns = model->start_ns + hour * HOUR_NS - HOUR_NS / 2;
    header.value = (struct walrus_slice){time, (size_t)snprintf(time, sizeof time, "@%" PRIu64, time_ns / 1000000000)};
    if (hour != 0)
        (void)succeeds(model, walrus_metadata_add(bytes, size, length, &header, &failure));
}

static void append_job(struct job_model *model, unsigned key, unsigned due_hour, unsigned expiry_hour)
{
    uint8_t bytes[128];
    struct walrus_slice metadata = {bytes, 0};
    const struct walrus_field as_key = {.kind = WALRUS_FIELD_KEY, .value = {&key, sizeof key}};
    if (key != 0)
        (void)succeeds(model, walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &as_key, &failure));
    add_hour(model, WALRUS_NOT_BEFORE, due_hour, bytes, sizeof bytes, &metadata.length);
    add_hour(model, WALRUS_EXPIRES, expiry_hour, bytes, sizeof bytes, &metadata.length);
    model->jobs[model->count++] = (struct model_job){.key = key, .due_hour = due_hour, .expiry_hour = expiry_hour};
    (void)succeeds(model, walrus_append_with_metadata(model->topic, &(struct walrus_slice){"job", 3}, &metadata, 1, 0,
                                                      NULL, NULL, &failure));
}

/* Neighbors are often alike, so that they share a range. */
static void append(struct job_model *model)
{
    struct random_source *random = &model->random;
    unsigned key = (unsigned)random_below(random, KEYS + 1);
    bool is_later = random_percent(random, 30);
    unsigned expiry_hour = random_percent(random, 20) ? model->hour + (unsigned)random_below(random, 3) : 0;
    for (uint64_t left = random_between(random, 1, 3); left > 0 && model->count < JOBS_MAX; left--)
        append_job(model, key, is_later ? model->hour + (unsigned)random_below(random, LATEST_HOURS + 1) : 0,
                   expiry_hour);
}

static void change_order(struct job_model *model)
{
    bool is_ordered = random_percent(&model->random, 70);
    model->changes_order = true;
    (void)succeeds(model, group_set_ordered(model->log, NULL, is_ordered, &failure));
    model->is_ordered = is_ordered;
    if (!is_ordered)
        forget_kept_keys(model);
}

static void move_cursor(struct job_model *model)
{
    model->moves_to = random_between(&model->random, model->first, model->count);
    (void)succeeds(model, walrus_cursor_set(model->handles[0], model->moves_to, &failure));
    take_away(model, 0, model->count);
    start_again(model, model->moves_to);
}

/* Unlike move_cursor(), it keeps the unfinished jobs before the cursor. */
static void move_and_keep(struct job_model *model)
{
    uint64_t from = 0;
    size_t to = random_between(&model->random, model->first, model->count);
    (void)succeeds(model, walrus_cursor_get(model->handles[0], &from, &failure));
    for (size_t i = from; i < to; i++)
        model->jobs[i].may_finish = true;
    for (size_t i = to; i < model->count; i++) {
        model->jobs[i].is_promised = false;
        model->jobs[i].may_be_rescheduled = true;
    }
    (void)succeeds(model, walrus_cursor_move(model->handles[0], from, to, NULL, &failure));
    take_away(model, from < to ? from : to, model->count);
    for (size_t i = from; i < to; i++) {
        model->jobs[i].state = JOB_FINISHED;
        model->jobs[i].is_promised = true;
    }
    for (size_t i = to; i < model->count; i++)
        model->jobs[i] = (struct model_job){
            .key = model->jobs[i].key, .due_hour = model->jobs[i].due_hour, .expiry_hour = model->jobs[i].expiry_hour};
}

static struct walrus_run draw_run(struct job_model *model)
{
    uint64_t first = random_between(&model->random, model->first, model->count);
    uint64_t end = first + random_between(&model->random, 1, RUN_MAX);
    return (struct walrus_run){first, end < model->count ? end : model->count};
}

static void cancel(struct job_model *model)
{
    const struct walrus_run run = draw_run(model);
    if (run.first == run.end)
        return;
    for (size_t i = run.first; i < run.end; i++)
        model->jobs[i].may_finish = true;
    (void)succeeds(model, walrus_cursor_cancel(model->handles[0], &run, 1, NULL, &failure));
    take_away(model, run.first, run.end);
    for (size_t i = run.first; i < run.end; i++) {
        model->jobs[i].is_promised |= model->jobs[i].state != JOB_FINISHED;
        model->jobs[i].state = JOB_FINISHED;
    }
}

static void reschedule(struct job_model *model)
{
    const struct walrus_run run = draw_run(model);
    unsigned hour = random_percent(&model->random, 50) ? model->hour + 2 : 0;
    uint64_t due_ns = hour != 0 ? model->start_ns + hour * HOUR_NS - HOUR_NS / 2 : 0;
    if (run.first == run.end)
        return;
    for (size_t i = run.first; i < run.end; i++)
        model->jobs[i].may_be_rescheduled = model->jobs[i].state == JOB_WAITING;
    (void)succeeds(model, walrus_cursor_reschedule(model->handles[0], &run, 1, due_ns, NULL, &failure));
    for (size_t i = run.first; i < run.end; i++) {
        if (model->jobs[i].state == JOB_WAITING) {
            model->jobs[i].is_rescheduled = true;
            model->jobs[i].back_hour = hour;
        }
    }
}

/* The key of a dead letter. False if there is no such letter. */
static bool read_letter(struct walrus_topic *dead, uint64_t sequence, unsigned *key)
{
    struct walrus_position position = {.sequence = sequence};
    struct walrus_entries entries = {0};
    struct walrus_field field;
    (void)walrus_read_entries(dead, &position, &(struct walrus_read_limits){.max_entries = 1}, &entries, NULL);
    bool exists = entries.count > 0;
    *key = 0;
    if (exists && walrus_metadata_find(walrus_entry_metadata(entries.items), WALRUS_FIELD_KEY, NULL, &field))
        memcpy(key, field.value.data, sizeof *key);
    walrus_entries_free(&entries);
    return exists;
}

/* It names all earlier letters too, so a letter that a crash has brought back gets a second copy and is noticed. */
static void redrive(struct job_model *model)
{
    struct walrus_topic *dead = NULL;
    struct walrus_cursor *cursor = NULL;
    unsigned key = 0;
    uint64_t moved = 0;
    for (unsigned i = 0; i < RUN_MAX; i++) { /* so that several letters go back in one move */
        size_t held = first_in_state(model, model->first, JOB_HELD);
        if (held < model->count)
            finish(model, held, true);
    }
    if (walrus_topic_open(model->log, "dead", 0, NULL, &dead, NULL) != WALRUS_OK)
        return;
    for (; model->count < JOBS_MAX && model->redrives < RUN_MAX &&
           read_letter(dead, model->redriven_count + model->redrives, &key);
         model->redrives++)
        model->jobs[model->count++] = (struct model_job){.key = key};
    if (model->redrives > 0 && succeeds(model, walrus_cursor_open(dead, NULL, NULL, &cursor, &failure))) {
        uint64_t end = model->redriven_count + model->redrives;
        (void)succeeds(model, redrive_range(cursor, 0, end, "jobs", &moved, &failure));
        if (moved != model->redrives)
            differ(model, "a redrive has copied %" PRIu64 " letters, not %u", moved, model->redrives);
        model->redrives = 0;
        model->redriven_count = end;
        model->durable_count = model->count;
        (void)succeeds(model, walrus_cursor_close(cursor, &failure));
    }
    walrus_topic_close(dead);
}

static void set_paused(struct job_model *model, bool is_paused)
{
    model->changes_pause = true;
    (void)succeeds(model, group_set_paused(model->log, NULL, is_paused, &failure));
    model->is_paused = is_paused;
    model->changes_pause = false;
}

static void sync_log(struct job_model *model)
{
    (void)succeeds(model, walrus_sync(model->log, &failure));
    model->durable_count = model->count;
}

/* The sync gives a crash the chance to meet a paused group. */
static void pause_briefly(struct job_model *model)
{
    struct walrus_entries entries = {0};
    set_paused(model, true);
    append(model);
    sync_log(model);
    if (succeeds(model, fetch(model->handles[0], BY_TAKE, 1, &entries)) && entries.count > 0)
        differ(model, "a paused group hands out a job");
    walrus_entries_free(&entries);
    set_paused(model, false);
}

static void trim(struct job_model *model)
{
    model->trims_to = random_between(&model->random, model->first, first_in_state(model, model->first, JOB_HELD));
    (void)succeeds(model, walrus_topic_trim(model->topic, model->trims_to, &failure));
    model->first = model->trims_to;
}

static void open_handle(struct job_model *model, unsigned holder)
{
    const struct walrus_consistency lax = {WALRUS_AT_LEAST_ONCE, holder * 5};
    enum walrus_code code =
        walrus_cursor_open(model->topic, NULL, holder > 0 ? &lax : NULL, &model->handles[holder], &failure);
    if (succeeds(model, code) && holder == KEEPER)
        walrus_cursor_keep_keys(model->handles[holder]);
}

static void close_handle(struct job_model *model, unsigned holder)
{
    (void)succeeds(model, walrus_cursor_close(model->handles[holder], &failure));
    model->handles[holder] = NULL;
    if (holder == KEEPER)
        forget_kept_keys(model);
    for (size_t i = 0; i < model->count; i++)
        if (model->jobs[i].state == JOB_HELD && model->jobs[i].holder == holder)
            model->jobs[i].state = JOB_WAITING;
}

static void replace_worker(struct job_model *model)
{
    unsigned holder = (unsigned)random_below(&model->random, JOB_HANDLES);
    close_handle(model, holder);
    open_handle(model, holder);
}

/* A new rate starts with a full burst only after a time without one. */
static void set_limits(struct job_model *model, struct walrus_limits limits)
{
    (void)succeeds(model, group_set_max_running(model->log, NULL, limits.max_running, &failure));
    (void)succeeds(model, group_set_rate(model->log, NULL, 0, 0, &failure));
    if (limits.rate_entries != 0)
        (void)succeeds(model, group_set_rate(model->log, NULL, limits.rate_entries, HOUR_MS - 1, &failure));
    model->limits = limits;
    model->used_tokens = 0;
}

/* The engine tells two takes of neighbors apart only under a limit, so the workers start anew for a first one. */
static void change_limits(struct job_model *model)
{
    struct walrus_limits limits = {0};
    if (random_percent(&model->random, 40))
        limits.max_running = (uint32_t)random_between(&model->random, 1, 4);
    if (random_percent(&model->random, 40))
        limits.rate_entries = (uint32_t)random_between(&model->random, 1, 9);
    for (unsigned holder = 0; model->limits.max_running == 0 && limits.max_running != 0 && holder < JOB_HANDLES;
         holder++) {
        close_handle(model, holder);
        open_handle(model, holder);
    }
    set_limits(model, limits);
}

static void end_call(struct job_model *model)
{
    model->changes_order = false;
    model->moves_to = SIZE_MAX;
    model->trims_to = model->first;
    for (size_t i = 0; i < model->count; i++) {
        model->jobs[i].may_finish = false;
        model->jobs[i].may_be_rescheduled = false;
    }
}

void job_model_call(struct job_model *model)
{
    static const struct {
        unsigned share;
        void (*call)(struct job_model *model);
        const char *name;
    } calls[] = {{150, append, "append"},
                 {255, take, "take"},
                 {312, answer, "answer"},
                 {8, change_limits, "change the limits"},
                 {10, release_lost, "release a lost job"},
                 {80, read_or_peek, "read or peek"},
                 {45, pass_an_hour, "wait"},
                 {15, change_order, "change the order"},
                 {5, move_cursor, "move"},
                 {10, trim, "trim"},
                 {20, replace_worker, "reconnect"},
                 {15, sync_log, "sync"},
                 {10, move_and_keep, "move and keep"},
                 {15, cancel, "cancel"},
                 {20, redrive, "redrive"},
                 {22, reschedule, "reschedule"},
                 {8, pause_briefly, "pause"}};
    uint64_t drawn = random_below(&model->random, 1000);
    size_t i = 0;
    while (drawn >= calls[i].share)
        drawn -= calls[i++].share;
    model->call = calls[i].name;
    calls[i].call(model);
    end_call(model);
    if (packing_is_forced && model->difference[0] == '\0' && random_percent(&model->random, 10)) {
        model->call = "pack";
        if (succeeds(model, packing_turn_on(model->log, &failure)))
            (void)succeeds(model, packing_finish(model->log, NULL, &failure));
    }
}

void job_model_drain(struct job_model *model)
{
    if (model->limits.max_running != 0 || model->limits.rate_entries != 0)
        set_limits(model, (struct walrus_limits){0});
    while (release_lost_from(model, 0))
        ;
    for (unsigned hours = 0; hours <= LATEST_HOURS; hours++, pass_an_hour(model)) {
        do {
            while (model->difference[0] == '\0' && hand_out(model, BY_TAKE, 0, RUN_MAX) > 0)
                ;
            size_t held = first_in_state(model, model->first, JOB_HELD);
            if (held == model->count)
                break;
            finish(model, held, false);
        } while (model->difference[0] == '\0');
    }
    if (first_in_state(model, model->first, JOB_WAITING) < model->count)
        differ(model, "job %zu is never delivered", first_in_state(model, model->first, JOB_WAITING));
}

/* ---- opening and closing ---- */

static bool open_log(struct job_model *model, struct memory_disk *disk)
{
    const struct walrus_options options = {.data_dir = "memory",
                                           .create = true,
                                           .sync.mode = WALRUS_SYNC_NONE,
                                           .consistency.mode = WALRUS_STRICTLY_AT_ONCE,
                                           .retention.mode = WALRUS_RETAIN_ALL,
                                           .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
                                           .segment_bytes = 64 << 10,
                                           .block_bytes_max = packing_is_forced ? 16 << 10 : 4 << 10};
    forget_kept_keys(model);
    model->log = NULL;
    model->topic = NULL;
    memset((void *)model->handles, 0, sizeof model->handles);
    job_model_use_clock(model);
    if (!succeeds(model, log_open_on(memory_disk_open(disk), &options, &model->log, &failure)) ||
        !succeeds(model, walrus_topic_open(model->log, "jobs", WALRUS_CREATE, NULL, &model->topic, &failure)))
        return false;
    for (unsigned holder = 0; holder < JOB_HANDLES; holder++)
        open_handle(model, holder);
    if (model->difference[0] != '\0')
        return false;
    model->handles[0]->shared->schedule.joins_from = 2;
    return true;
}

void job_model_begin(struct job_model *model, struct memory_disk *disk, uint64_t seed)
{
    job_model_use_clock(NULL);
    *model = (struct job_model){.random = {seed}, .start_ns = clock_realtime_ns(), .call = "begin"};
    if (!open_log(model, disk))
        return;
    model->keeps_expired = random_percent(&model->random, 50);
    if (model->keeps_expired)
        (void)succeeds(model,
                       walrus_group_set_queue(model->log, NULL,
                                              &(struct walrus_queue_settings){.dead_letter = "expired"}, &failure));
    change_order(model);
    sync_log(model);
    end_call(model);
}

/* The hour at which the engine ends the delay of a job. */
static unsigned back_hour_of(const struct job_model *model, size_t sequence)
{
    struct group_cursor *cursor = model->handles[0]->shared;
    pthread_mutex_lock(&cursor->lock);
    uint64_t end_ns = outstanding_from(&cursor->claims.outstanding, sequence)->lease_end_ns;
    pthread_mutex_unlock(&cursor->lock);
    return model->hour + 1 + (unsigned)((end_ns - clock_monotonic_ns()) / HOUR_NS);
}

/* A set also ends every new due time, so a job that still has one shows that the set did not happen. */
static bool stands_at(const struct job_model *model, size_t sequence)
{
    for (size_t i = model->first; i < model->count; i++) {
        const struct entry_state found = cursor_state_of(model->handles[0], i);
        if (found.finished != (i < sequence) || found.rescheduled)
            return false;
    }
    return true;
}

static void recover_job(struct job_model *model, size_t sequence)
{
    struct model_job *job = &model->jobs[sequence];
    const struct entry_state found = cursor_state_of(model->handles[0], sequence);
    if (found.finished && job->state != JOB_FINISHED && !job->may_finish)
        differ(model, "job %zu is LOST: nobody finished it", sequence);
    if (!found.finished && job->is_promised)
        differ(model, "job %zu CAME BACK though it was finished durably", sequence);
    if (!found.finished && job->state != JOB_FINISHED && found.rescheduled != job->is_rescheduled &&
        !job->may_be_rescheduled)
        differ(model, "job %zu has %s a new due time", sequence, found.rescheduled ? "gained" : "lost");
    job->is_rescheduled = found.rescheduled;
    job->state = found.finished ? JOB_FINISHED : JOB_WAITING;
    job->is_promised = found.finished;
    job->deliveries = found.deliveries;
    job->back_hour = found.delayed && (found.deliveries > 0 || found.rescheduled) ? back_hour_of(model, sequence) : 0;
}

/* A dead letter is finished if, and only if, its copy exists. */
static void check_letters(struct job_model *model)
{
    struct walrus_topic *dead = NULL;
    struct walrus_topic_info info = {0};
    struct walrus_cursor_info cursor;
    uint64_t finished = 0;
    if (walrus_topic_open(model->log, "dead", 0, NULL, &dead, NULL) == WALRUS_OK &&
        succeeds(model, walrus_topic_info(dead, &info, &failure)) &&
        walrus_cursor_find(dead, NULL, &cursor, NULL, NULL) == WALRUS_OK)
        finished = info.next_sequence - cursor.lag_entries;
    if (finished != model->redriven_count)
        differ(model, "%" PRIu64 " dead letters are finished, but %" PRIu64 " have a copy", finished,
               model->redriven_count);
    walrus_topic_close(dead);
}

void job_model_recover(struct job_model *model, struct memory_disk *disk)
{
    struct walrus_topic_info info = {0};
    bool is_ordered = false;
    if (!open_log(model, disk) || !succeeds(model, walrus_topic_info(model->topic, &info, &failure)) ||
        !succeeds(model, group_get_ordered(model->log, NULL, &is_ordered, &failure)))
        return;
    bool is_paused = false;
    if (succeeds(model, group_get_paused(model->log, NULL, &is_paused, &failure)) && is_paused != model->is_paused &&
        !model->changes_pause)
        differ(model, "the group's pause has changed");
    if (is_paused)
        set_paused(model, false);
    /* A crash may have cut a change of the limits short, and the open has used up the tokens. */
    if (succeeds(model, group_get_limits(model->log, NULL, &model->limits, &failure)) &&
        model->limits.rate_entries != 0)
        set_limits(model, model->limits);
    if (is_ordered != model->is_ordered && !model->changes_order)
        differ(model, "the group's order has changed");
    if (info.next_sequence < model->durable_count || info.next_sequence > model->count ||
        (info.first_sequence != model->first && info.first_sequence != model->trims_to)) {
        differ(model, "the topic has the jobs %" PRIu64 " to %" PRIu64, info.first_sequence, info.next_sequence);
        return;
    }
    for (size_t i = info.next_sequence; i < model->count; i++)
        if (model->jobs[i].is_promised)
            differ(model, "job %zu is gone, though it was finished durably", i);
    if (info.next_sequence + model->redrives > model->count)
        model->redriven_count += info.next_sequence + model->redrives - model->count;
    model->redrives = 0;
    check_letters(model);
    model->is_ordered = is_ordered;
    model->first = info.first_sequence;
    model->count = model->durable_count = info.next_sequence;
    if (model->moves_to != SIZE_MAX && stands_at(model, model->moves_to))
        start_again(model, model->moves_to);
    for (size_t i = model->first; i < model->count; i++)
        recover_job(model, i);
    end_call(model);
}

void job_model_close(struct job_model *model)
{
    model->call = "close";
    for (unsigned holder = 0; holder < JOB_HANDLES; holder++)
        close_handle(model, holder);
    walrus_topic_close(model->topic);
    (void)succeeds(model, walrus_close(model->log, &failure));
    model->durable_count = model->count;
    for (size_t i = 0; i < model->count; i++)
        model->jobs[i].is_promised = model->jobs[i].state == JOB_FINISHED;
}
