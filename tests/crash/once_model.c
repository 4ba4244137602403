#include "once_model.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_calls.h>

#include "base/bytes.h"
#include "store/log/log.h"

#define HOUR_MS 3600000U
#define HOUR_NS (HOUR_MS * UINT64_C(1000000))
#define FIRST_HOUR 400000U /* since the epoch */
#define KEPT_HOURS 2U
#define FEW_NUMBERS 24U /* most entries have one of these, so that they are often repeats */
#define NUMBERS 600U    /* a bulk append has any, so that ids fill several chunks */
#define RESULTS_MAX 4U
#define FINISHED_RUNS_MAX 3U

static const char *const names[ONCE_TOPICS] = {"jobs", "a", "b", "c"};
static struct walrus_error failure;

__attribute__((format(printf, 2, 3))) static void differ(struct once_model *model, const char *format, ...)
{
    va_list arguments;
    if (model->difference[0] != '\0')
        return;
    va_start(arguments, format);
    (void)vsnprintf(model->difference, sizeof model->difference, format, arguments);
    va_end(arguments);
}

static bool succeeds(struct once_model *model, enum walrus_code code)
{
    if (code != WALRUS_OK)
        differ(model, "a call fails: %s", failure.message);
    return code == WALRUS_OK;
}

static void use_clock(struct once_model *model)
{
    model->stamp.time_ns = (FIRST_HOUR + model->hour) * HOUR_NS;
    (void)walrus_stamp_use(&model->stamp);
}

/* ---- the rules ---- */

/* Adds the entry unless it is a repeat. */
static void offer(struct once_model *model, struct once_topic *topic, uint16_t number)
{
    for (size_t i = topic->count; topic->is_unique && i-- > topic->ids_from;) {
        if (topic->entries[i].hour + KEPT_HOURS < model->hour)
            break;
        if (topic->entries[i].number != number)
            continue;
        topic->needed_count = max_u64(topic->needed_count, i + 1);
        model->repeats++;
        return;
    }
    topic->entries[topic->count].number = number;
    topic->entries[topic->count++].hour = model->hour;
    topic->needed_count = topic->count;
}

static void end_call(struct once_model *model, bool is_durable)
{
    for (size_t t = 0; t < ONCE_TOPICS; t++) {
        struct once_topic *topic = &model->topics[t];
        struct walrus_topic_info info;
        if (succeeds(model, walrus_topic_info(topic->handle, &info, &failure)) && info.next_sequence != topic->count)
            differ(model, "%s has %s: it ends at %" PRIu64 ", not %zu", names[t],
                   info.next_sequence > topic->count ? "stored a REPEAT" : "LEFT OUT an entry", info.next_sequence,
                   topic->count);
        if (is_durable)
            topic->durable_count = max_u64(topic->durable_count, topic->needed_count);
        topic->changes_setting = false;
        topic->first = topic->trims_to;
        topic->count_before = topic->count;
        topic->needed_count = 0;
    }
}

/* ---- calls; each returns whether it has made its entries durable ---- */

static size_t some_target(struct once_model *model)
{
    return random_between(&model->random, 1, ONCE_TOPICS - 1);
}

static bool is_call(uint16_t number)
{
    return number % 3 == 0;
}

static enum walrus_code append_jobs(struct once_model *model, const struct walrus_slice *jobs, size_t count,
                                    unsigned flags)
{
    const struct walrus_field header = {WALRUS_FIELD_HEADER, {WALRUS_CALL, strlen(WALRUS_CALL)}, {"", 0}};
    struct walrus_slice metadata[NUMBERS];
    uint8_t bytes[32];
    size_t length = 0;
    (void)succeeds(model, walrus_metadata_add(bytes, sizeof bytes, &length, &header, &failure));
    for (size_t i = 0; i < count; i++)
        metadata[i] = (struct walrus_slice){bytes, is_call(*(const uint16_t *)jobs[i].data) ? length : 0};
    return walrus_append_with_metadata(model->topics->handle, jobs, metadata, count, flags, NULL, NULL, &failure);
}

static void append_numbers(struct once_model *model, struct once_topic *topic, const uint16_t *numbers, size_t count,
                           bool is_durable)
{
    struct walrus_slice slices[NUMBERS];
    const unsigned flags = is_durable ? WALRUS_DURABLE : 0;
    for (size_t i = 0; i < count; i++) {
        offer(model, topic, numbers[i]);
        slices[i] = (struct walrus_slice){&numbers[i], sizeof *numbers};
    }
    if (topic == model->topics)
        (void)succeeds(model, append_jobs(model, slices, count, flags));
    else if (count == 1)
        (void)succeeds(model, walrus_append(topic->handle, numbers, sizeof *numbers, flags, NULL, &failure));
    else
        (void)succeeds(model, walrus_append_batch(topic->handle, slices, count, flags, NULL, &failure));
}

static bool append(struct once_model *model)
{
    uint16_t numbers[NUMBERS];
    struct once_topic *topic = &model->topics[random_below(&model->random, ONCE_TOPICS)];
    const bool is_bulk = topic->is_unique && random_percent(&model->random, 10);
    const bool is_durable = random_percent(&model->random, 25);
    const size_t count = random_between(&model->random, 1, is_bulk ? NUMBERS / 2 : 3);
    for (size_t i = 0; i < count; i++)
        numbers[i] = (uint16_t)random_below(&model->random, is_bulk ? NUMBERS : FEW_NUMBERS);
    append_numbers(model, topic, numbers, count, is_durable);
    return is_durable;
}

/* Returns the number of entries. Their payloads are in `numbers`. */
static size_t draw_entries(struct once_model *model, uint16_t *numbers, size_t *targets)
{
    const size_t count = random_below(&model->random, RESULTS_MAX + 1);
    for (size_t i = 0; i < count; i++) {
        numbers[i] = (uint16_t)random_below(&model->random, FEW_NUMBERS);
        targets[i] = some_target(model);
        offer(model, &model->topics[targets[i]], numbers[i]);
    }
    return count;
}

static bool append_to_several(struct once_model *model)
{
    uint16_t numbers[RESULTS_MAX];
    size_t targets[RESULTS_MAX];
    struct walrus_batch_entry entries[RESULTS_MAX];
    const bool is_durable = random_percent(&model->random, 40);
    const size_t count = draw_entries(model, numbers, targets);
    for (size_t i = 0; i < count; i++)
        entries[i] = (struct walrus_batch_entry){model->topics[targets[i]].handle, &numbers[i], sizeof *numbers};
    (void)succeeds(
        model, walrus_append_batch_topics(model->log, entries, count, is_durable ? WALRUS_DURABLE : 0, NULL, &failure));
    return is_durable;
}

/* Takes all jobs that the log hands out, and marks them in `is_taken`. */
static void take_all(struct once_model *model, bool is_taken[ONCE_ENTRIES_MAX])
{
    const struct walrus_read_limits limits = {.max_bytes = SIZE_MAX};
    struct walrus_entries entries = {0};
    while (succeeds(model, walrus_cursor_take(model->cursor, &limits, 0, 0, &entries, &failure)) && entries.count > 0) {
        for (size_t i = 0; i < entries.count; i++)
            is_taken[entries.items[i].sequence] = true;
    }
    walrus_entries_free(&entries);
}

static void compare_jobs(struct once_model *model, const bool is_taken[ONCE_ENTRIES_MAX])
{
    for (size_t job = 0; job < model->topics->count; job++) {
        if (is_taken[job] != (model->jobs[job] == ONCE_WAITING))
            differ(model, "job %zu %s", job, is_taken[job] ? "CAME BACK" : "is LOST");
        if (is_taken[job])
            model->jobs[job] = ONCE_HELD;
    }
}

static bool take(struct once_model *model)
{
    bool is_taken[ONCE_ENTRIES_MAX] = {false};
    take_all(model, is_taken);
    compare_jobs(model, is_taken);
    return false;
}

static bool finish(struct once_model *model)
{
    struct walrus_run runs[FINISHED_RUNS_MAX];
    size_t run_count = 0;
    for (size_t job = 0; job < model->topics->count && run_count < FINISHED_RUNS_MAX; job++) {
        if (model->jobs[job] != ONCE_HELD || random_percent(&model->random, 40))
            continue;
        runs[run_count++] = (struct walrus_run){job, job + 1};
        model->jobs[job] = ONCE_FINISHING;
        model->topics->needed_count = job + 1;
    }
    if (run_count == 0)
        return take(model);
    uint16_t numbers[RESULTS_MAX];
    size_t targets[RESULTS_MAX];
    struct walrus_result results[RESULTS_MAX + FINISHED_RUNS_MAX];
    void *labels = NULL;
    size_t count = draw_entries(model, numbers, targets);
    for (size_t i = 0; i < count; i++)
        results[i] = (struct walrus_result){names[targets[i]], {&numbers[i], sizeof *numbers}};
    const bool cancels = count == 0 && model->results % 3 == 0;
    const bool answers = !cancels && model->results % 2 == 0;
    for (size_t i = 0; i < run_count; i++) {
        model->ends[runs[i].first].is_cancelled = cancels;
        model->ends[runs[i].first].has_answer = answers && is_call(model->topics->entries[runs[i].first].number);
        if (answers)
            results[count++] = (struct walrus_result){WALRUS_ANSWER, {&runs[i].first, sizeof runs[i].first}};
    }
    (void)succeeds(model,
                   walrus_answers_prepare(model->cursor, runs, run_count, results, &count, true, &labels, &failure));
    const bool is_started = !cancels && run_count == 1 && random_percent(&model->random, 50) &&
                            walrus_cursor_finish_start(model->cursor, runs[0], results, count, NULL) == WALRUS_OK;
    if (cancels)
        (void)succeeds(model, walrus_cursor_cancel(model->cursor, runs, run_count, NULL, &failure));
    else if (is_started && runs[0].first % 2 == 0)
        (void)succeeds(model, walrus_cursor_finish_complete(model->cursor, &failure));
    else if (!is_started && run_count == 1 && count == 0 && model->journal_bytes > 0)
        (void)succeeds(model, walrus_cursor_acknowledge(model->cursor, runs[0].first, 1, &failure));
    else
        (void)succeeds(model, walrus_cursor_finish(model->cursor, runs, run_count, results, count, &failure));
    for (size_t i = 0; i < run_count; i++)
        model->jobs[runs[i].first] = ONCE_FINISHED;
    free(labels);
    model->results += count;
    return true;
}

/* A worker that keeps up with its queue, so that its job is not durable yet. */
static bool finish_new_job(struct once_model *model)
{
    const uint16_t number = (uint16_t)random_below(&model->random, FEW_NUMBERS);
    append_numbers(model, model->topics, &number, 1, false);
    (void)take(model);
    return finish(model);
}

static bool trim(struct once_model *model)
{
    struct once_topic *topic = &model->topics[some_target(model)];
    topic->trims_to = topic->needed_count = random_between(&model->random, topic->first, topic->count);
    (void)succeeds(model, walrus_topic_trim(topic->handle, topic->trims_to, &failure));
    return true;
}

static void set_unique(struct once_model *model, struct once_topic *topic, bool is_unique)
{
    topic->changes_setting = true;
    (void)succeeds(
        model, walrus_topic_set_unique(topic->handle, is_unique ? KEPT_HOURS * HOUR_MS + HOUR_MS / 2 : 0, &failure));
    if (is_unique != topic->is_unique)
        topic->ids_from = topic->count;
    topic->is_unique = is_unique;
}

static bool change_setting(struct once_model *model)
{
    struct once_topic *topic = &model->topics[some_target(model)];
    set_unique(model, topic, random_percent(&model->random, 60));
    return false;
}

static bool write_mark(struct once_model *model)
{
    model->log->marker.write_mark(model->log);
    return false;
}

static bool pass_an_hour(struct once_model *model)
{
    model->hour++;
    use_clock(model);
    return false;
}

void once_model_call(struct once_model *model)
{
    static const struct {
        unsigned share;
        bool (*call)(struct once_model *model);
        const char *name;
    } calls[] = {{35, append, "append"},  {10, append_to_several, "append to several"},
                 {5, take, "take"},       {25, finish, "finish"},
                 {6, trim, "trim"},       {6, change_setting, "change the setting"},
                 {3, write_mark, "mark"}, {10, pass_an_hour, "wait"}};
    for (size_t t = 0; t < ONCE_TOPICS; t++) {
        if (model->topics[t].count + (size_t)2 * NUMBERS > ONCE_ENTRIES_MAX)
            return;
    }
    uint64_t drawn = random_below(&model->random, 100);
    size_t i = 0;
    while (drawn >= calls[i].share)
        drawn -= calls[i++].share;
    model->call = calls[i].name;
    const bool adds_job = calls[i].call == finish && model->journal_bytes > 0 && drawn % 2 == 0;
    end_call(model, adds_job ? finish_new_job(model) : calls[i].call(model));
}

void once_model_probe(struct once_model *model)
{
    uint16_t numbers[NUMBERS];
    for (size_t i = 0; i < NUMBERS; i++)
        numbers[i] = (uint16_t)i;
    for (struct once_topic *topic = model->topics + 1; topic < model->topics + ONCE_TOPICS; topic++)
        append_numbers(model, topic, numbers, topic->is_unique ? NUMBERS : 1, true);
    end_call(model, true);
}

/* ---- opening and closing ---- */

static bool open_log(struct once_model *model, struct memory_disk *disk)
{
    const struct walrus_options options = {.data_dir = "memory",
                                           .create = true,
                                           .sync.mode = WALRUS_SYNC_NONE,
                                           .consistency.mode = WALRUS_STRICTLY_AT_ONCE,
                                           .retention.mode = WALRUS_RETAIN_ALL,
                                           .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
                                           .journal_bytes = model->journal_bytes,
                                           .segment_bytes = 64 << 10,
                                           .block_bytes_max = 16 << 10};
    model->log = NULL;
    model->cursor = NULL;
    use_clock(model);
    bool is_open = succeeds(model, log_open_on(memory_disk_open(disk), &options, &model->log, &failure));
    for (size_t t = 0; t < ONCE_TOPICS; t++) {
        struct walrus_topic **handle = &model->topics[t].handle;
        *handle = NULL;
        is_open =
            is_open && succeeds(model, walrus_topic_open(model->log, names[t], WALRUS_CREATE, NULL, handle, &failure));
    }
    return is_open && succeeds(model, walrus_cursor_open(model->topics->handle, NULL, NULL, &model->cursor, &failure));
}

void once_model_begin(struct once_model *model, struct memory_disk *disk, uint64_t seed)
{
    *model = (struct once_model){.random = {seed}, .call = "begin"};
    /* Most logs have a journal, which is so small that it begins anew every few rounds. */
    model->journal_bytes = seed % 4 == 1 ? 0 : (2 + seed / 4 % 12) * 4096;
    if (!open_log(model, disk))
        return;
    set_unique(model, &model->topics[2], true);
    set_unique(model, &model->topics[3], true);
    end_call(model, false);
}

static void compare_entries(struct once_model *model, const struct once_topic *topic, const char *name)
{
    const struct walrus_read_limits limits = {.max_bytes = SIZE_MAX};
    struct walrus_position position = {.sequence = topic->first};
    struct walrus_entries entries = {0};
    while (succeeds(model, walrus_read_entries(topic->handle, &position, &limits, &entries, &failure)) &&
           entries.count > 0) {
        for (const struct walrus_entry *entry = entries.items; entry < entries.items + entries.count; entry++) {
            if (entry->length != sizeof(uint16_t) ||
                memcmp(entry->data, &topic->entries[entry->sequence].number, entry->length) != 0)
                differ(model, "entry %" PRIu64 " of %s is another one", entry->sequence, name);
        }
    }
    walrus_entries_free(&entries);
}

static void recover_topic(struct once_model *model, struct once_topic *topic, const char *name)
{
    struct walrus_topic_info info;
    if (!succeeds(model, walrus_topic_info(topic->handle, &info, &failure)))
        return;
    if (info.next_sequence < topic->durable_count || info.next_sequence > topic->count ||
        (info.first_sequence != topic->first && info.first_sequence != topic->trims_to)) {
        differ(model, "%s has the entries from %" PRIu64 " to %" PRIu64 ", but %zu of %zu were durable", name,
               info.first_sequence, info.next_sequence, topic->durable_count, topic->count);
        return;
    }
    if (info.is_unique != topic->is_unique && !topic->changes_setting)
        differ(model, "%s has lost a change of its setting", name);
    topic->first = topic->trims_to = info.first_sequence;
    topic->count = topic->durable_count = info.next_sequence;
    if (info.is_unique != topic->is_unique || topic->ids_from > topic->count)
        topic->ids_from = topic->count;
    topic->is_unique = info.is_unique;
    compare_entries(model, topic, name);
}

/* The jobs of the call in flight are finished if one of its results is stored, and only if all are. */
static void recover_jobs(struct once_model *model)
{
    bool is_taken[ONCE_ENTRIES_MAX] = {false};
    bool has_some = false;
    bool has_all = true;
    for (size_t t = 1; t < ONCE_TOPICS; t++) {
        has_some |= model->topics[t].count > model->topics[t].count_before;
        has_all &= model->topics[t].count >= model->topics[t].needed_count;
    }
    take_all(model, is_taken);
    for (size_t job = 0; job < ONCE_ENTRIES_MAX; job++) {
        const bool is_finished = job < model->topics->count && !is_taken[job];
        if (model->jobs[job] == ONCE_FINISHING && (is_finished ? !has_all : has_some))
            differ(model, "job %zu is %s", job,
                   is_finished ? "finished WITHOUT its results" : "unfinished, but has results");
        if (model->jobs[job] != ONCE_FINISHED)
            model->jobs[job] = model->jobs[job] == ONCE_FINISHING && is_finished ? ONCE_FINISHED : ONCE_WAITING;
    }
    compare_jobs(model, is_taken);
}

static void count_answer(uint64_t job, struct walrus_slice answer, void *counts)
{
    ((uint8_t *)counts)[job] += answer.length == sizeof job && memcmp(answer.data, &job, sizeof job) == 0 ? 1 : 2;
}

static void compare_ends(struct once_model *model)
{
    uint8_t counts[ONCE_ENTRIES_MAX] = {0};
    struct walrus_answer_page page = {{0, ONCE_ENTRIES_MAX}, .visit = count_answer, .context = counts};
    while (succeeds(model, walrus_answers_read(model->topics->handle, NULL, &page, &failure)) && page.has_more)
        continue;
    for (size_t job = 0; job < model->topics->count; job++) {
        const bool is_finished = model->jobs[job] == ONCE_FINISHED;
        const enum walrus_outcome end = model->ends[job].is_cancelled ? WALRUS_CANCELLED : WALRUS_SUCCEEDED;
        struct walrus_ended_jobs ended;
        if (counts[job] != (is_finished && model->ends[job].has_answer) && (counts[job] > 0 || !page.has_expired))
            differ(model, "job %zu has %u ANSWERS", job, counts[job]);
        if (is_finished && succeeds(model, walrus_job_outcome(model->topics->handle, NULL, job, &ended, &failure)) &&
            ended.outcome != end)
            differ(model, "job %zu has the OUTCOME %u instead of %u", job, ended.outcome, end);
    }
}

/* A cut within a sector can leave a cursor slot that differs from a valid one in one bit. */
static bool reports_damage(const struct walrus_log_info *info)
{
    return info->recovered_damages > (strstr(info->recovery_note, "corrected one flipped bit in slot") ? 1 : 0);
}

void once_model_recover(struct once_model *model, struct memory_disk *disk)
{
    struct walrus_log_info info;
    if (!open_log(model, disk))
        return;
    if (succeeds(model, walrus_log_info(model->log, &info, &failure)) && reports_damage(&info))
        differ(model, "the open reports damage: %s", info.recovery_note);
    for (size_t t = 0; t < ONCE_TOPICS; t++)
        recover_topic(model, &model->topics[t], names[t]);
    if (model->difference[0] != '\0')
        return;
    recover_jobs(model);
    compare_ends(model);
    end_call(model, false);
}

void once_model_close(struct once_model *model)
{
    if (model->cursor != NULL)
        (void)succeeds(model, walrus_cursor_close(model->cursor, &failure));
    for (size_t t = 0; t < ONCE_TOPICS; t++)
        walrus_topic_close(model->topics[t].handle);
    if (model->log != NULL)
        (void)succeeds(model, walrus_close(model->log, &failure));
    for (size_t t = 0; t < ONCE_TOPICS; t++)
        model->topics[t].durable_count = model->topics[t].count;
    (void)walrus_stamp_use(NULL);
}
