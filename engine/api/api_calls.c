/* api_calls.c - the calls of walrus_calls.h. */
#include <walrus/walrus_calls.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <walrus/walrus_replica.h>

#include "api/api_consume.h"
#include "base/bytes.h"
#include "base/error.h"
#include "store/consume/dead_letter.h"
#include "store/jobs/job_list.h"
#include "store/state/log_state.h"

#define ANSWERS_KEPT_MS 3600000U
#define ANSWERS_MODE 0600
#define PAGE_BYTES (1U << 20)

/* The key of an answer: the ids of the job's topic and group, and its sequence. */
enum { AT_TOPIC = 0, AT_GROUP = 8, AT_JOB = 16, KEY_BYTES = 24, LABEL_BYTES = 32 };

enum walrus_code walrus_job_outcome(struct walrus_topic *topic, const char *group, uint64_t sequence,
                                    struct walrus_ended_jobs *ended, struct walrus_error *error)
{
    return jobs_outcome(topic, api_group_name(group), sequence, ended, error);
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
static enum walrus_code ensure_topic(struct walrus_log *log, bool may_create, struct walrus_node *node,
                                     struct walrus_error *error)
{
    const char *name = walrus_answers_name(log);
    struct walrus_topic *topic = NULL;
    struct walrus_node root = {0};
    (void)walrus_lookup(log, "", &root, NULL);
    enum walrus_code code = walrus_lookup(log, name, node, error);
    const bool has_other_owner = node->attributes.uid != 0 && node->attributes.uid != root.attributes.uid;
    if (code == WALRUS_OK && (node->kind != WALRUS_NODE_TOPIC || has_other_owner))
        return error_set(error, WALRUS_E_INVALID, EACCES,
                         "the name '%s' is reserved for the answers of jobs; rename or remove what has it", name);
    if (code != WALRUS_E_NOT_FOUND || !may_create)
        return code;
    const struct walrus_topic_settings settings = {
        .attributes = {.uid = root.attributes.uid, .gid = root.attributes.gid, .mode = ANSWERS_MODE},
        .framing = WALRUS_FRAMING_WRITE,
        .retention = {WALRUS_RETAIN_AGE, ANSWERS_KEPT_MS}};
    if (log->is_replica)
        code = walrus_namespace_create(log, WALRUS_TRANSIT_NAMESPACE, &(struct walrus_attributes){.mode = 0700}, error);
    if (!log->is_replica || code == WALRUS_OK || code == WALRUS_E_EXISTS)
        code = walrus_topic_open(log, name, WALRUS_CREATE, &settings, &topic, error);
    walrus_topic_close(topic);
    return code;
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

/* Leaves answer->topic NULL if the job is no call. One that was trimmed while it was held may be one. */
static enum walrus_code label_answer(const struct group_cursor *cursor, uint64_t job, struct walrus_result *answer,
                                     uint8_t label[LABEL_BYTES], struct walrus_error *error)
{
    struct entry_window window = {0};
    const struct walrus_entry *entry = NULL;
    uint8_t key[KEY_BYTES];
    enum walrus_code code = entry_window_get(&window, cursor->topic, job, 1, &entry, error);
    const bool is_call = code != WALRUS_OK || !entry || walrus_entry_is_call(entry, cursor->group->name);
    entry_window_free(&window);
    if (code != WALRUS_OK && code != WALRUS_E_RANGE)
        return code;
    store_le64(key + AT_TOPIC, cursor->topic->id);
    store_le64(key + AT_GROUP, cursor->group->id);
    store_le64(key + AT_JOB, job);
    answer->topic = is_call ? walrus_answers_name(cursor->topic->log) : NULL;
    answer->metadata = (struct walrus_slice){label, 0};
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
    uint8_t *label = *labels = calloc(answer_count, LABEL_BYTES);
    if (!label)
        return error_system(error, -ENOMEM, "store the answers");
    size_t kept_count = 0;
    uint64_t job = runs->first;
    for (size_t i = 0; code == WALRUS_OK && i < *result_count; i++) {
        if (is_answer(&results[i])) {
            while (job == runs->end)
                job = (++runs)->first;
            code = label_answer(cursor->shared, job++, &results[i], label, error);
            label += results[i].topic ? LABEL_BYTES : 0;
        }
        if (results[i].topic)
            results[kept_count++] = results[i];
    }
    *result_count = kept_count;
    return code == WALRUS_OK && label != *labels ? ensure_private_topic(log, may_wait, error) : code;
}

static enum walrus_code read_page(struct walrus_topic *answers, struct cursor_key wanted,
                                  struct walrus_answer_page *page, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_entries = WALRUS_BATCH_ENTRIES_MAX, .max_bytes = PAGE_BYTES};
    struct walrus_entries entries = {0};
    struct walrus_topic_info info = {0};
    enum walrus_code code = walrus_topic_info(answers, &info, error);
    if (page->from == WALRUS_NO_JOB)
        page->from = info.next_sequence;
    /* A place beyond the end is in a topic that was deleted. */
    page->has_expired = page->from < info.first_sequence || page->from > info.next_sequence;
    struct walrus_position position = {.sequence = page->has_expired ? info.first_sequence : page->from};
    if (code == WALRUS_OK && position.sequence < info.next_sequence)
        code = walrus_read_entries(answers, &position, &limits, &entries, error);
    for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++) {
        const struct walrus_entry *entry = &entries.items[i];
        struct walrus_field field;
        if (!walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_KEY, NULL, &field) ||
            field.value.length != KEY_BYTES)
            continue;
        const uint8_t *key = field.value.data;
        const uint64_t job = load_le64(key + AT_JOB);
        if (load_le64(key + AT_TOPIC) == wanted.topic_id && load_le64(key + AT_GROUP) == wanted.group_id &&
            job >= page->jobs.first && job < page->jobs.end)
            page->visit(job, (struct walrus_slice){entry->data, entry->length}, page->context);
    }
    page->from = position.sequence;
    page->has_more = entries.count > 0 && position.sequence < info.next_sequence;
    walrus_entries_free(&entries);
    return code;
}

enum walrus_code walrus_answers_read(struct walrus_topic *topic, const char *group, struct walrus_answer_page *page,
                                     struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    struct walrus_topic *answers = NULL;
    if (!log_has_level(log, 7))
        return error_set(error, WALRUS_E_VERSION, EPROTO,
                         "answers need cluster level 7; upgrade all nodes, and run `walrus cluster upgrade`");
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (!found)
        return group_not_found(group, error);
    const struct cursor_key wanted = {topic->id, found->id};
    group_release(found);
    enum walrus_code code = ensure_topic(log, false, &(struct walrus_node){0}, error);
    if (code == WALRUS_OK)
        code = walrus_topic_open(log, walrus_answers_name(log), 0, NULL, &answers, error);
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
