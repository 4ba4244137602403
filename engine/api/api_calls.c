/* api_calls.c - the calls of walrus_calls.h. */
#include <walrus/walrus_calls.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <walrus/walrus_replica.h>

#include "api/api_consume.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/metadata.h"
#include "store/consume/acknowledge.h"
#include "store/consume/cursor.h"
#include "store/consume/cursor_table.h"
#include "store/consume/dead_letter.h"
#include "store/jobs/job_list.h"
#include "store/state/log_state.h"
#include "store/topic/key_filters.h"
#include "store/topic/topic_table.h"
#include "store/topic/watch.h"

#define ANSWERS_KEPT_MS 3600000U
#define ANSWERS_MODE 0600
#define PAGE_BYTES (1U << 20)

/* The key of an answer: the ids of the job's topic and group, and its sequence. */
enum { AT_TOPIC = 0, AT_GROUP = 8, AT_JOB = 16, KEY_BYTES = 24 };

/* An answer also has the id of its job, unless that is longer than any of `walrus produce`. */
enum { ID_BYTES_MAX = 1056, LABEL_BYTES = ID_BYTES_MAX + 128 };
#define JOB_ID "walrus.job-id"

/* The answer of a redriven call has the call's first sequence in this header, as eight bytes. */
#define FIRST_JOB "walrus.first-job"

enum walrus_code walrus_job_outcome(struct walrus_topic *topic, const char *group, uint64_t sequence,
                                    struct walrus_ended_jobs *ended, struct walrus_error *error)
{
    return jobs_outcome(topic, api_group_name(group), sequence, ended, error);
}

enum walrus_code walrus_job_watch_create(struct walrus_topic *topic, const struct walrus_awaited_job *job,
                                         void (*wake)(void *context), void *context, struct walrus_watch **watch,
                                         struct walrus_error *error)
{
    struct {
        struct walrus_watch watch; /* first, because walrus_watch_destroy() frees it */
        struct walrus_awaited_job job;
    } *made = malloc(sizeof(*made));
    if (made)
        made->job = *job;
    if (!made || !watch_add(&made->watch, topic, &made->job, wake, context)) {
        free(made);
        return error_system(error, -ENOMEM, "wait for a job");
    }
    /* The job may have ended already. Each unlock of a cursor looks for that. */
    size_t count = 0;
    struct group_cursor **cursors = cursors_snapshot(topic, &count);
    for (size_t i = 0; cursors && i < count; i++) {
        pthread_mutex_lock(&cursors[i]->lock);
        group_cursor_settle_locked(cursors[i]);
        group_cursor_unlock(cursors[i]);
        group_cursor_release(cursors[i]);
    }
    free(cursors);
    *watch = &made->watch;
    return WALRUS_OK;
}

static bool awaits_progress(const struct walrus_awaited_job *job, void *context)
{
    const struct walrus_awaited_job *first = context;
    return job->until_change && job->sequence >= first->sequence && strcmp(job->group, first->group) == 0;
}

enum walrus_code walrus_cursor_set_progress(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                            const char *text, struct walrus_error *error)
{
    struct group_cursor *shared = cursor->shared;
    struct walrus_awaited_job first = {.sequence = sequence};
    if (count == 0 || count > WALRUS_BATCH_ENTRIES_MAX)
        return error_set(error, WALRUS_E_INVALID, EINVAL,
                         "cannot report the progress of %" PRIu64 " jobs; the limit is %u", count,
                         WALRUS_BATCH_ENTRIES_MAX);
    enum walrus_code code = cursor_lock(cursor, 0, error);
    if (code != WALRUS_OK)
        return code;
    group_cursor_expire_locked(shared);
    code = cursor_check_held_locked(cursor, sequence, count, error);
    /* A text that finds no memory is left out, because a failure would stop a replica. */
    for (uint64_t i = 0; code == WALRUS_OK && i < count; i++)
        (void)progress_set(&shared->progress, &shared->claims.outstanding, sequence + i, text);
    (void)snprintf(first.group, sizeof(first.group), "%s", shared->group->name);
    if (code == WALRUS_OK)
        topic_wake_jobs(shared->topic, sequence + count, awaits_progress, &first);
    group_cursor_unlock(shared);
    return code;
}

bool walrus_entry_is_call(const struct walrus_entry *entry, const char *group)
{
    return dead_letter_has_caller(entry, group);
}

const char *walrus_answers_name(const struct walrus_log *log)
{
    return log->is_replica ? WALRUS_TRANSIT_NAMESPACE "/" WALRUS_ANSWERS_TOPIC : WALRUS_ANSWERS_TOPIC;
}

/* A user who may create topics could create this one first, and would then read the answers of all others. */
static bool may_hold_answers(const struct walrus_node *node, const struct walrus_node *root)
{
    return node->kind == WALRUS_NODE_TOPIC &&
           (node->attributes.uid == 0 || node->attributes.uid == root->attributes.uid);
}

static enum walrus_code ensure_transit(struct walrus_log *log, struct walrus_error *error)
{
    const enum walrus_code code =
        walrus_namespace_create(log, WALRUS_TRANSIT_NAMESPACE, &(struct walrus_attributes){.mode = 0700}, error);
    return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
}

static enum walrus_code ensure_topic(struct walrus_log *log, bool may_create, struct walrus_node *node,
                                     struct walrus_error *error)
{
    const char *name = walrus_answers_name(log);
    struct walrus_topic *topic = NULL;
    struct walrus_node root = {0};
    (void)walrus_lookup(log, "", &root, NULL);
    enum walrus_code code = walrus_lookup(log, name, node, error);
    if (code == WALRUS_OK && !may_hold_answers(node, &root))
        return error_set(error, WALRUS_E_INVALID, EACCES,
                         "the name '%s' is reserved for the answers of jobs; rename or remove what has it", name);
    if (code != WALRUS_E_NOT_FOUND || !may_create)
        return code;
    const struct walrus_topic_settings settings = {
        .attributes = {.uid = root.attributes.uid, .gid = root.attributes.gid, .mode = ANSWERS_MODE},
        .framing = WALRUS_FRAMING_WRITE,
        .retention = {WALRUS_RETAIN_AGE, ANSWERS_KEPT_MS}};
    code = log->is_replica ? ensure_transit(log, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = walrus_topic_open(log, name, WALRUS_CREATE, &settings, &topic, error);
    walrus_topic_close(topic);
    return code;
}

/* The time of the last answer in the topic. 0 if it has none, or is no topic of answers. */
static uint64_t last_answer_ns(struct walrus_log *log, const char *name)
{
    struct walrus_node root = {};
    struct walrus_node node = {};
    struct walrus_topic *topic = nullptr;
    struct walrus_topic_info info = {};
    struct walrus_entries entries = {};
    struct walrus_field key;
    uint64_t time_ns = 0;
    (void)walrus_lookup(log, "", &root, nullptr);
    if (walrus_lookup(log, name, &node, nullptr) == WALRUS_OK && may_hold_answers(&node, &root) &&
        walrus_topic_open(log, name, 0, nullptr, &topic, nullptr) == WALRUS_OK &&
        walrus_topic_info(topic, &info, nullptr) == WALRUS_OK && info.next_sequence > info.first_sequence &&
        walrus_read_entries(topic, &(struct walrus_position){.sequence = info.next_sequence - 1},
                            &(struct walrus_read_limits){.max_entries = 1}, &entries, nullptr) == WALRUS_OK &&
        entries.count > 0 &&
        walrus_metadata_find(walrus_entry_metadata(entries.items), WALRUS_FIELD_KEY, nullptr, &key) &&
        key.value.length == KEY_BYTES)
        time_ns = entries.items->time_ns;
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    return time_ns;
}

/* A log that has been both single and a replica has both topics. The one that it used last stays in use. */
enum walrus_code walrus_answers_take_over(struct walrus_log *log, struct walrus_error *error)
{
    const char *name = walrus_answers_name(log);
    bool is_kept = false;
    if (last_answer_ns(log, WALRUS_ANSWERS_TOPIC) <= last_answer_ns(log, name))
        return WALRUS_OK;
    const enum walrus_code code = ensure_transit(log, error);
    return code == WALRUS_OK ? names_rename_topic(log, WALRUS_ANSWERS_TOPIC, name, RENAME_DELETES, &is_kept, error)
                             : code;
}

/* A recursive chmod of the mount also opens this topic, which would show the answers of queues that are private. */
static enum walrus_code ensure_private_topic(struct walrus_log *log, bool may_wait, struct walrus_error *error)
{
    const char *name = walrus_answers_name(log);
    struct walrus_node node = {0};
    enum walrus_code code = ensure_topic(log, may_wait, &node, error);
    if (code != WALRUS_OK || (node.attributes.mode & (S_IRWXG | S_IRWXO)) == 0)
        return code;
    if (!may_wait)
        return error_set(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the mode of '%s' has to change first", name);
    return walrus_set_attributes(log, name, &(struct walrus_attributes){.mode = ANSWERS_MODE}, WALRUS_SET_MODE, error);
}

static bool is_answer(const struct walrus_result *result)
{
    return strcmp(result->topic, WALRUS_ANSWER) == 0;
}

static enum walrus_code check_count(const struct walrus_run *runs, size_t run_count, size_t answer_count,
                                    struct walrus_error *error)
{
    uint64_t job_count = 0;
    enum walrus_code code = api_check_runs(runs, run_count, error);
    for (size_t i = 0; i < run_count; i++)
        job_count += runs[i].end - runs[i].first;
    if (code != WALRUS_OK || job_count == answer_count)
        return code;
    return error_set(error, WALRUS_E_INVALID, EINVAL,
                     "each job needs exactly one answer (jobs: %" PRIu64 ", answers: %zu); write an answer of several "
                     "lines as answer=LENGTH",
                     job_count, answer_count);
}

/* The sequence that a redriven call first had in this topic, or WALRUS_NO_JOB. */
static uint64_t first_sequence_of(const struct walrus_topic *topic, const struct walrus_entry *job)
{
    const struct walrus_slice metadata = walrus_entry_metadata(job);
    struct walrus_field field;
    char text[sizeof "18446744073709551615@18446744073709551615"] = "";
    char *end = nullptr;
    if (!log_has_level(topic->log, 9) || !metadata_is_redriven(metadata) ||
        !walrus_metadata_find(metadata, WALRUS_FIELD_HEADER, WALRUS_FIRST_CALL, &field) || field.value.length == 0 ||
        field.value.length >= sizeof(text))
        return WALRUS_NO_JOB;
    memcpy(text, field.value.data, field.value.length);
    const uint64_t sequence = strtoull(text, &end, 10);
    return *end == '@' && strtoull(end + 1, nullptr, 10) == topic->id ? sequence : WALRUS_NO_JOB;
}

static void label_first_sequence(uint64_t sequence, uint8_t label[LABEL_BYTES], size_t *length)
{
    uint8_t value[sizeof(uint64_t)];
    const struct walrus_field field = {
        .kind = WALRUS_FIELD_HEADER, .name = {FIRST_JOB, strlen(FIRST_JOB)}, .value = {value, sizeof(value)}};
    store_le64(value, sequence);
    if (sequence != WALRUS_NO_JOB)
        (void)metadata_add(label, LABEL_BYTES, length, &field);
}

/* Leaves answer->topic NULL if the job is no call. One that was trimmed while it was held may be one. */
static enum walrus_code label_answer(const struct group_cursor *cursor, uint64_t job, struct walrus_result *answer,
                                     uint8_t label[LABEL_BYTES], struct walrus_error *error)
{
    struct entry_window window = {0};
    const struct walrus_entry *entry = NULL;
    uint8_t key[KEY_BYTES];
    enum walrus_code code = entry_window_get(&window, cursor->topic, job, 1, &entry, error);
    const bool is_call = code != WALRUS_OK || !entry || walrus_entry_is_call(entry, cursor->group->name);
    struct walrus_field id;
    answer->metadata = (struct walrus_slice){label, 0};
    if (code == WALRUS_OK && entry && log_has_level(cursor->topic->log, 8) &&
        walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, WALRUS_ID, &id) &&
        id.value.length <= ID_BYTES_MAX) {
        id.name = (struct walrus_slice){JOB_ID, strlen(JOB_ID)};
        (void)metadata_add(label, LABEL_BYTES, &answer->metadata.length, &id);
    }
    if (code == WALRUS_OK && entry)
        label_first_sequence(first_sequence_of(cursor->topic, entry), label, &answer->metadata.length);
    entry_window_free(&window);
    if (code != WALRUS_OK && code != WALRUS_E_RANGE)
        return code;
    store_le64(key + AT_TOPIC, cursor->topic->id);
    store_le64(key + AT_GROUP, cursor->group->id);
    store_le64(key + AT_JOB, job);
    answer->topic = is_call ? walrus_answers_name(cursor->topic->log) : NULL;
    return walrus_metadata_add(label, LABEL_BYTES, &answer->metadata.length,
                               &(struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {key, sizeof(key)}}, error);
}

enum walrus_code walrus_answers_prepare(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                        struct walrus_result *results, size_t *result_count, bool may_wait,
                                        void **labels, struct walrus_error *error)
{
    struct walrus_log *log = cursor->shared->topic->log;
    size_t answer_count = 0;
    for (size_t i = 0; i < *result_count; i++)
        answer_count += is_answer(&results[i]);
    *labels = NULL;
    if (answer_count == 0 || !log_has_level(log, 7)) /* below that level, each replica refuses the name */
        return WALRUS_OK;
    enum walrus_code code = check_count(runs, run_count, answer_count, error);
    if (code != WALRUS_OK)
        return code;
    uint8_t *label = *labels = reallocarray(nullptr, answer_count, LABEL_BYTES);
    if (!label)
        return error_system(error, -ENOMEM, "store the answers");
    size_t kept_count = 0;
    uint64_t job = runs->first;
    for (size_t i = 0; code == WALRUS_OK && i < *result_count; i++) {
        if (is_answer(&results[i])) {
            while (job == runs->end)
                job = (++runs)->first;
            code = label_answer(cursor->shared, job++, &results[i], label, error);
            label += results[i].topic ? results[i].metadata.length : 0;
        }
        if (results[i].topic)
            results[kept_count++] = results[i];
    }
    *result_count = kept_count;
    return code == WALRUS_OK && label != *labels ? ensure_private_topic(log, may_wait, error) : code;
}

/* ---- searching ---- */

struct search {
    bool (*matches)(const struct walrus_entry *entry, struct search *search);
    struct cursor_key wanted;
    struct walrus_answer_page *page;
    const char *id;
    uint64_t job;              /* of the last match */
    struct key_filter *filter; /* gets the key of each answer that is read; or nullptr */
};

/* Reads one page from `*position` on and before `end`. Sets *is_found if an entry matches. */
static enum walrus_code search_page(struct walrus_topic *topic, struct walrus_position *position, uint64_t end,
                                    struct search *search, bool *is_found, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {
        .max_entries = min_u64(end - position->sequence, WALRUS_BATCH_ENTRIES_MAX), .max_bytes = PAGE_BYTES};
    struct walrus_entries entries = {0};
    enum walrus_code code = walrus_read_entries(topic, position, &limits, &entries, error);
    for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
        *is_found |= search->matches(&entries.items[i], search);
    if (code == WALRUS_OK && entries.count == 0)
        position->sequence = end;
    walrus_entries_free(&entries);
    return code;
}

/* Goes back through `run` in doubling steps, so the time depends only on how recent the match is. */
static enum walrus_code search_back(struct walrus_topic *topic, struct walrus_run run, struct search *search,
                                    bool *is_found, struct walrus_error *error)
{
    for (uint64_t end = run.end, step = 4; !*is_found; step *= 2) {
        const uint64_t first =
            max_u64(max_u64(run.first, atomic_load(&topic->first.sequence)), end - min_u64(step, end));
        enum walrus_code code = WALRUS_OK;
        if (first >= end)
            break;
        for (struct walrus_position at = {.sequence = first}; code == WALRUS_OK && at.sequence < end;)
            code = search_page(topic, &at, end, search, is_found, error);
        if (code == WALRUS_OK)
            end = first;
        else if (code != WALRUS_E_RANGE || first >= atomic_load(&topic->first.sequence)) /* else retention has come */
            return code;
    }
    return WALRUS_OK;
}

static enum walrus_code search_from_end(struct walrus_topic *topic, struct search *search, struct walrus_error *error)
{
    struct topic_view view;
    topic_view(topic, &view);
    return search_back(topic, (struct walrus_run){0, view.end_sequence}, search, &(bool){false}, error);
}

/* nullptr unless the entry answers a job of the topic. */
static const uint8_t *key_of_answer(const struct walrus_entry *entry, uint64_t topic_id)
{
    struct walrus_field key;
    if (!walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_KEY, nullptr, &key) ||
        key.value.length != KEY_BYTES)
        return nullptr;
    return load_le64((const uint8_t *)key.value.data + AT_TOPIC) == topic_id ? key.value.data : nullptr;
}

/* The sequence that the caller knows. It differs from that in the key if the call was redriven. */
static uint64_t first_job_of_answer(const struct walrus_entry *entry, const uint8_t *key)
{
    struct walrus_field field;
    if (walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, FIRST_JOB, &field) &&
        field.value.length == sizeof(uint64_t))
        return load_le64(field.value.data);
    return load_le64(key + AT_JOB);
}

static bool visit_job(const struct walrus_answer_page *page, uint64_t job, const struct walrus_entry *answer)
{
    if (job < page->jobs.first || job >= page->jobs.end)
        return false;
    page->visit(job, (struct walrus_slice){answer->data, answer->length}, page->context);
    return true;
}

static bool visit_if_wanted(const struct walrus_entry *entry, struct search *search)
{
    const struct walrus_answer_page *page = search->page;
    const uint8_t *key = key_of_answer(entry, search->wanted.topic_id);
    if (!key || load_le64(key + AT_GROUP) != search->wanted.group_id)
        return false;
    const uint64_t job = load_le64(key + AT_JOB);
    const uint64_t first_job = first_job_of_answer(entry, key);
    const bool has_visited_first = first_job != job && visit_job(page, first_job, entry);
    return visit_job(page, job, entry) || has_visited_first;
}

static uint64_t filter_key(struct cursor_key cursor, uint64_t job)
{
    constexpr uint64_t MULTIPLIER = 0x9e3779b97f4a7c15;
    return (cursor.topic_id * MULTIPLIER + cursor.group_id) * MULTIPLIER + job;
}

static bool filter_and_visit(const struct walrus_entry *entry, struct search *search)
{
    struct walrus_field field;
    if (search->filter && walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_KEY, nullptr, &field) &&
        field.value.length == KEY_BYTES) {
        const uint8_t *key = field.value.data;
        const struct cursor_key cursor = {load_le64(key + AT_TOPIC), load_le64(key + AT_GROUP)};
        key_filter_add(search->filter, filter_key(cursor, load_le64(key + AT_JOB)));
        key_filter_add(search->filter, filter_key(cursor, first_job_of_answer(entry, key)));
    }
    return visit_if_wanted(entry, search);
}

/* Reads a span that the topic has filled, unless its filter lacks the job. */
static enum walrus_code search_span(struct walrus_topic *answers, uint64_t span, struct search search, bool *is_found,
                                    struct walrus_error *error)
{
    const enum span_verdict verdict =
        key_filters_ask(answers, span, filter_key(search.wanted, search.page->jobs.first));
    const uint64_t end = (span + 1) * FILTER_SPAN;
    if (verdict == SPAN_LACKS_KEY)
        return WALRUS_OK;
    struct key_filter filter = {};
    search.matches = filter_and_visit;
    search.filter = verdict == SPAN_HAS_NO_FILTER ? &filter : nullptr;
    for (struct walrus_position at = {.sequence = span * FILTER_SPAN}; at.sequence < end;) {
        const uint64_t first = atomic_load(&answers->first.sequence);
        if (at.sequence < first) {
            at = (struct walrus_position){.sequence = first};
            continue;
        }
        const enum walrus_code code = search_page(answers, &at, end, &search, is_found, error);
        const bool has_retention_come = code == WALRUS_E_RANGE && at.sequence < atomic_load(&answers->first.sequence);
        if (code != WALRUS_OK && !has_retention_come)
            return code;
    }
    if (search.filter)
        key_filters_put(answers, span, &filter);
    return WALRUS_OK;
}

/*
 * Finds the last answer to one job, from `from` on. Most jobs that are asked for have a recent one. But a job without
 * an answer would cost a scan of the whole hour, so the filters cover all spans that lie wholly after `from`.
 */
static enum walrus_code search_answer(struct walrus_topic *answers, uint64_t from, struct search *search,
                                      struct walrus_error *error)
{
    struct topic_view view;
    bool is_found = false;
    topic_view(answers, &view);
    const uint64_t first = atomic_load(&answers->first.sequence);
    const uint64_t first_span = from > first ? (from + FILTER_SPAN - 1) / FILTER_SPAN : first / FILTER_SPAN;
    uint64_t span = view.end_sequence / FILTER_SPAN;
    if (span <= first_span)
        return search_back(answers, (struct walrus_run){from, view.end_sequence}, search, &is_found, error);
    enum walrus_code code =
        search_back(answers, (struct walrus_run){span * FILTER_SPAN, view.end_sequence}, search, &is_found, error);
    while (code == WALRUS_OK && !is_found && span > first_span)
        code = search_span(answers, --span, *search, &is_found, error);
    if (code != WALRUS_OK || is_found)
        return code;
    return search_back(answers, (struct walrus_run){from, first_span * FILTER_SPAN}, search, &is_found, error);
}

static bool has_id(const struct walrus_entry *entry, const char *header, const char *id)
{
    struct walrus_field field;
    return walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, header, &field) &&
           field.value.length == strlen(id) && field.value.length > 0 && memcmp(field.value.data, id, strlen(id)) == 0;
}

static bool is_job_with_id(const struct walrus_entry *entry, struct search *search)
{
    if (!has_id(entry, WALRUS_ID, search->id) || metadata_is_redriven(walrus_entry_metadata(entry)))
        return false;
    search->job = entry->sequence;
    return true;
}

static bool is_answer_with_id(const struct walrus_entry *entry, struct search *search)
{
    const uint8_t *key = key_of_answer(entry, search->wanted.topic_id);
    if (!key || !has_id(entry, JOB_ID, search->id))
        return false;
    search->job = first_job_of_answer(entry, key);
    return true;
}

/* WALRUS_E_NOT_FOUND before the first answer. */
static enum walrus_code open_answers(struct walrus_log *log, struct walrus_topic **answers, struct walrus_error *error)
{
    enum walrus_code code = ensure_topic(log, false, &(struct walrus_node){0}, error);
    return code == WALRUS_OK ? walrus_topic_open(log, walrus_answers_name(log), 0, NULL, answers, error) : code;
}

enum walrus_code walrus_call_find(struct walrus_topic *topic, const char *id, uint64_t *sequence,
                                  struct walrus_error *error)
{
    struct search search = {is_job_with_id, {topic->id}, .id = id, .job = WALRUS_NO_JOB};
    struct walrus_topic *answers = nullptr;
    enum walrus_code code = WALRUS_OK;
    bool is_found = false;
    if (*sequence != WALRUS_NO_JOB)
        (void)search_page(topic, &(struct walrus_position){*sequence}, *sequence + 1, &search, &is_found, nullptr);
    if (!is_found)
        code = search_from_end(topic, &search, error);
    /* Retention frees a job once it is done. */
    search.matches = is_answer_with_id;
    if (code == WALRUS_OK && search.job == WALRUS_NO_JOB &&
        (code = open_answers(topic->log, &answers, error)) == WALRUS_OK)
        code = search_from_end(answers, &search, error);
    walrus_topic_close(answers);
    *sequence = search.job;
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code read_page(struct walrus_topic *answers, struct cursor_key wanted,
                                  struct walrus_answer_page *page, struct walrus_error *error)
{
    struct search search = {visit_if_wanted, wanted, page};
    struct topic_view view;
    enum walrus_code code = WALRUS_OK;
    topic_view(answers, &view);
    if (page->from == WALRUS_NO_JOB)
        page->from = view.end_sequence;
    /* A place beyond the end is in a topic that was deleted. */
    const bool is_beyond = page->from > view.end_sequence;
    if (page->from_end)
        code = search_answer(answers, is_beyond ? 0 : page->from, &search, error);
    const uint64_t first = atomic_load(&answers->first.sequence);
    page->has_expired = page->from < first || is_beyond;
    page->has_more = false;
    if (page->from_end)
        return code;
    struct walrus_position position = {.sequence = page->has_expired ? first : page->from};
    if (position.sequence < view.end_sequence)
        code = search_page(answers, &position, view.end_sequence, &search, &(bool){false}, error);
    page->from = position.sequence;
    page->has_more = position.sequence < view.end_sequence;
    return code;
}

enum walrus_code walrus_answers_read(struct walrus_topic *topic, const char *group, struct walrus_answer_page *page,
                                     struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    struct walrus_topic *answers = NULL;
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (!found)
        return group_not_found(group, error);
    const struct cursor_key wanted = {topic->id, found->id};
    group_release(found);
    enum walrus_code code = open_answers(log, &answers, error);
    if (code == WALRUS_E_NOT_FOUND) {
        page->has_expired = page->from != WALRUS_NO_JOB && page->from > 0;
        page->from = 0;
        return WALRUS_OK;
    }
    if (code == WALRUS_OK)
        code = read_page(answers, wanted, page, error);
    walrus_topic_close(answers);
    return code;
}
