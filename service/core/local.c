/* local.c - the back end for a log that this process has open: reads go to the engine, mutations apply inline. */
#include "service/core/local.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_era.h>
#include <walrus/walrus_group_topics.h>
#include <walrus/walrus_lines.h>
#include <walrus/walrus_logged.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_nonblock.h>
#include <walrus/walrus_queue.h>

#include "service/base/clock.h"
#include "service/base/disk_space.h"
#include "service/core/compression.h"
#include "service/core/copy.h"
#include "service/core/excerpts.h"
#include "service/core/outcomes.h"
#include "service/core/frames.h"
#include "service/core/holders.h"
#include "service/core/refusals.h"
#include "service/core/waiting_jobs.h"
#include "service/host/mount_mark.h"

#define LOCAL_SESSION 1

/* A page of jobs ends at either limit, so that one request takes little time and memory. */
#define JOB_PAGE_STEPS 16384U
#define JOB_PAGE_BYTES ((size_t)1 << 20)

/* ---- topics ------------------------------------------------------------------------------------------------------ */

static enum walrus_code wrap_topic(struct service *service, struct walrus_topic *engine, const char *name,
                                   struct service_topic **topic, struct walrus_error *error)
{
    struct walrus_topic_info info;
    size_t name_bytes = strlen(name) + 1;
    struct service_topic *made = malloc(sizeof *made + name_bytes);
    if (made == NULL) {
        walrus_topic_close(engine);
        return service_fail_memory(error, "open a topic");
    }
    (void)walrus_topic_info(engine, &info, NULL);
    *made = (struct service_topic){.service = service,
                                   .id = info.id,
                                   .created_ns = info.created_ns,
                                   .name = memcpy(made + 1, name, name_bytes),
                                   .engine = engine};
    if (service->backend->topic_opened != NULL)
        service->backend->topic_opened(made);
    *topic = made;
    return WALRUS_OK;
}

enum walrus_code local_wrap_topic(struct service *service, struct walrus_topic *engine, struct service_topic **topic,
                                  struct walrus_error *error)
{
    return wrap_topic(service, engine, walrus_topic_name(engine), topic, error);
}

static enum walrus_code fail_deleted(const struct service_topic *topic, struct walrus_error *error)
{
    (void)service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", topic->name);
    return WALRUS_E_DELETED;
}

enum walrus_code local_find_topic(struct walrus_log *log, const struct service_topic *topic,
                                  struct walrus_topic **engine, struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct walrus_topic *found = NULL;
    enum walrus_code code = walrus_topic_open_by_id(log, topic->id, &found, error);
    if (code != WALRUS_OK)
        return mutation_failed_locally(code) ? code : fail_deleted(topic, error);
    if (topic->created_ns != 0 &&
        (walrus_topic_info(found, &info, NULL) != WALRUS_OK || info.created_ns != topic->created_ns)) {
        walrus_topic_close(found);
        return fail_deleted(topic, error);
    }
    *engine = found;
    return WALRUS_OK;
}

/*
 * A restore can also take a topic to NAME/0, and replicas of level 2 do not follow it there. Only a split gives the
 * namespace the topic's own creation time.
 */
enum walrus_code local_find_topic_by_name(struct walrus_log *log, const struct service_topic *topic,
                                          struct walrus_topic **engine, struct walrus_error *error)
{
    char first[WALRUS_NAME_MAX + 1];
    struct walrus_topic_info info;
    struct walrus_node above = {0};
    struct walrus_topic *found = NULL;
    enum walrus_code code = walrus_topic_open(log, topic->name, 0, NULL, &found, error);
    if (code == WALRUS_E_NOT_TOPIC && walrus_lookup(log, topic->name, &above, NULL) == WALRUS_OK &&
        above.partitions != 0)
        code = walrus_topic_open(log, split_topic_name(topic->name, first), 0, NULL, &found, error);
    if (code == WALRUS_OK)
        code = walrus_topic_info(found, &info, error);
    if (code == WALRUS_OK && info.id == topic->id && (above.partitions == 0 || above.created_ns == info.created_ns)) {
        *engine = found;
        return WALRUS_OK;
    }
    walrus_topic_close(found);
    return mutation_failed_locally(code) ? code : fail_deleted(topic, error);
}

static enum walrus_code open_topic(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct walrus_topic *engine;
    assert((query->flags & WALRUS_CREATE) == 0); /* a topic that a read creates would exist on one replica only */
    enum walrus_code code = walrus_topic_open(service->log, query->name, query->flags, query->settings, &engine, error);
    return code == WALRUS_OK ? wrap_topic(service, engine, query->name, query->opened, error) : code;
}

static void topic_linger(struct service_topic *topic, enum walrus_linger linger)
{
    enum walrus_linger before = atomic_exchange(&topic->linger, linger);
    if (topic->engine != NULL && before != linger)
        walrus_topic_linger(topic->engine, before, linger);
}

static void topic_close(struct service_topic *topic)
{
    topic_linger(topic, WALRUS_LINGER_NONE);
    walrus_topic_close(topic->engine);
    free(topic);
}

static enum walrus_code watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    struct walrus_watch *watch = NULL;
    enum walrus_code code = walrus_watch_create(topic->engine, wake, context, &watch, error);
    *own = watch;
    return code;
}

static enum walrus_code watch_job(struct service_topic *topic, const struct walrus_awaited_job *job,
                                  void (*wake)(void *context), void *context, void **own, struct walrus_error *error)
{
    struct walrus_watch *watch = nullptr;
    enum walrus_code code = walrus_job_watch_create(topic->engine, job, wake, context, &watch, error);
    *own = watch;
    return code;
}

static void watch_destroy(void *own)
{
    walrus_watch_destroy(own);
}

/* ---- rows -------------------------------------------------------------------------------------------------------- */

static int pass_node(const struct walrus_node *node, void *context)
{
    const struct query *query = context;
    return query->visit(node, query->context);
}

/* A shard's backup is a plain log, and shows the names in transit. */
static bool hides_transit(const struct service *service)
{
    return !service->backend->applies_inline;
}

static int pass_unless_transit(const struct walrus_node *node, void *context)
{
    return name_is_transit(node->name) ? 0 : pass_node(node, context);
}

static enum walrus_code list_names(struct service *service, struct query *query, struct walrus_error *error)
{
    bool hides = hides_transit(service) && (query->name == NULL || query->name[0] == '\0');
    int (*visit)(const struct walrus_node *node, void *context) = hides ? pass_unless_transit : pass_node;
    return query->name != NULL ? walrus_list(service->log, query->name, visit, query, error)
                               : walrus_list_topics(service->log, visit, query, error);
}

static enum walrus_code locate_topic(struct walrus_log *log, const struct query *query, struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct walrus_topic *topic = NULL;
    enum walrus_code code = walrus_topic_open_by_id(log, query->start, &topic, error);
    if (code == WALRUS_OK)
        code = walrus_topic_info(topic, &info, error);
    if (code == WALRUS_OK && info.deleted)
        code = service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no topic has this id");
    if (code == WALRUS_OK) {
        const struct walrus_node node = {.kind = WALRUS_NODE_TOPIC,
                                         .id = info.id,
                                         .name = walrus_topic_name(topic),
                                         .attributes = info.settings.attributes,
                                         .created_ns = info.created_ns};
        (void)query->visit(&node, query->context);
    }
    walrus_topic_close(topic);
    return code;
}

static int count_node(const struct walrus_node *node, void *count)
{
    (void)node;
    ++*(uint64_t *)count;
    return 0;
}

static enum walrus_code get_log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error)
{
    uint64_t hidden = 0;
    bool hides = hides_transit(service) &&
                 walrus_list(service->log, WALRUS_TRANSIT_NAMESPACE, count_node, &hidden, NULL) == WALRUS_OK;
    enum walrus_code code = walrus_log_info(service->log, info, error);
    if (code == WALRUS_OK && hides) {
        info->namespace_count--;
        info->topic_count -= hidden < info->topic_count ? hidden : info->topic_count;
    }
    return code;
}

static int pass_deleted(const struct walrus_deleted_topic *details, void *context)
{
    const struct query *query = context;
    return query->visit(details, query->context);
}

static int pass_budget(const struct walrus_budget *budget, void *context)
{
    const struct query *query = context;
    return query->visit(budget, query->context);
}

static int pass_holder(const struct walrus_name_holder *holder, void *context)
{
    const struct query *query = context;
    return query->visit(holder, query->context);
}

static int pass_group(const struct walrus_group_info *group, void *context)
{
    const struct query *query = context;
    return query->visit(group, query->context);
}

static int pass_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    const struct query *query = context;
    return query->visit(cursor, query->context);
}

static int pass_broker(uint64_t node, const char *address, uint64_t epoch, void *context)
{
    const struct query *query = context;
    return query->visit(&(struct service_broker){node, address, epoch}, query->context);
}

static enum walrus_code get_space(struct service *service, struct service_space *space, struct walrus_error *error)
{
    struct statvfs disk;
    struct walrus_compression_info compression;
    walrus_compression_info(service->log, &compression);
    *space = (struct service_space){
        .compression = compression.setting, .may_have_packs = compression.may_have_packs, .blocks = compression.space};
    space->budget_bytes = walrus_log_total_bytes(service->log);
    space->lacks_room = walrus_log_lacks_room(service->log);
    if (service->directory_fd >= 0 && fstatvfs(service->directory_fd, &disk) == 0) {
        disk_space_correct(&disk);
        space->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
        space->total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    }
    return walrus_undo_info(service->log, &space->undo, error);
}

/* ---- jobs -------------------------------------------------------------------------------------------------------- */

static struct walrus_slice letter_header(const struct walrus_entry *entry, const char *name)
{
    struct walrus_field field;
    if (!walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, name, &field))
        return (struct walrus_slice){0};
    if (field.value.length > WALRUS_DETAIL_MAX)
        field.value.length = WALRUS_DETAIL_MAX;
    return field.value;
}

/* A move puts the detail after the reason. One that comes earlier is the producer's own header. */
static struct walrus_slice letter_detail(const struct walrus_entry *entry)
{
    const struct walrus_slice reason = letter_header(entry, "walrus.reason");
    const struct walrus_slice detail = letter_header(entry, WALRUS_DETAIL);
    if (reason.data == NULL || detail.data == NULL || detail.data < reason.data)
        return (struct walrus_slice){0};
    return detail;
}

static struct service_job row_of_job(const struct walrus_job *job)
{
    const struct walrus_entry *entry = job->entry;
    struct walrus_field key;
    struct service_job row = {.sequence = job->sequence,
                              .state = job->state,
                              .deliveries = job->deliveries,
                              .due_ns = job->due_ns,
                              .waits_for = job->waits_for,
                              .taken_ns = job->taken_ns,
                              .worker.pid = job->worker_pid,
                              .is_unreadable = entry == NULL,
                              .progress = {job->progress, strlen(job->progress)}};
    (void)snprintf(row.worker.machine, sizeof row.worker.machine, "%s", job->worker_machine);
    if (entry == NULL)
        return row;
    row.length = entry->length;
    row.start = (struct walrus_slice){entry->data, entry->length < JOB_START_BYTES ? entry->length : JOB_START_BYTES};
    row.has_key = walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_KEY, NULL, &key);
    if (row.has_key)
        row.key = key.value;
    row.failed_topic = letter_header(entry, "walrus.topic");
    if (row.failed_topic.length > 0) {
        row.failed_group = letter_header(entry, "walrus.group");
        row.reason = letter_header(entry, "walrus.reason");
        row.detail = letter_detail(entry);
    }
    return row;
}

struct job_walk {
    const struct query *query;
    uint64_t count;
    size_t bytes;
    bool ended;
};

static int pass_job(const struct walrus_job *job, void *context)
{
    struct job_walk *walk = context;
    const struct service_job row = row_of_job(job);
    walk->ended = walk->query->visit(&row, walk->query->context) != 0;
    walk->count++;
    walk->bytes += sizeof row + row.key.length + row.start.length + row.progress.length;
    walk->bytes += row.failed_topic.length + row.failed_group.length + row.reason.length + row.detail.length;
    return walk->ended || walk->count == walk->query->count || walk->bytes >= JOB_PAGE_BYTES;
}

/* Not inlined, like ask_log(). */
__attribute__((noinline)) static enum walrus_code list_jobs(struct walrus_topic *topic, const struct query *query,
                                                            struct walrus_error *error)
{
    const struct walrus_job_filter filter = {.from = query->start, .limit = JOB_PAGE_STEPS, .states = query->flags};
    struct job_walk walk = {.query = query};
    struct service_job last = {0};
    enum walrus_code code = walrus_jobs_list(topic, query->name, &filter, pass_job, &walk, &last.sequence, error);
    if (code == WALRUS_OK && !walk.ended)
        (void)query->visit(&last, query->context);
    return code;
}

static int pass_worker(const struct walrus_worker *worker, void *context)
{
    const struct query *query = context;
    struct service_worker_report row = {.worker.pid = worker->pid,
                                        .is_busy = worker->is_busy,
                                        .held_entries = worker->held_entries,
                                        .first_held = worker->first_held,
                                        .held_ns = worker->held_ns};
    (void)snprintf(row.worker.machine, sizeof row.worker.machine, "%s", worker->machine);
    return query->visit(&row, query->context);
}

static int note_held_job(const struct walrus_job *job, void *context)
{
    struct service_cursor_report *report = context;
    report->held_sequence = job->sequence;
    report->held_worker = row_of_job(job).worker;
    return 1;
}

/* The report is right without the job, so a failure only leaves it out. */
static void find_held_job(struct walrus_topic *topic, struct service_cursor_report *report)
{
    const struct walrus_job_filter filter = {.limit = JOB_PAGE_STEPS, .states = WALRUS_JOB_HELD};
    report->held_sequence = 0;
    report->held_worker = (struct service_worker){0};
    if (report->queue.in_flight > 0)
        (void)walrus_jobs_list(topic, report->cursor.group, &filter, note_held_job, report, NULL, NULL);
}

/* ---- reports ----------------------------------------------------------------------------------------------------- */

/* Succeeds with *topic NULL if the name is no topic: it may have been deleted since it was listed. */
static enum walrus_code open_if_topic(struct service *service, const char *name, struct walrus_topic **topic,
                                      struct walrus_error *error)
{
    struct walrus_error own;
    *topic = NULL;
    if (name != NULL && hides_transit(service) && name_is_transit(name))
        return WALRUS_OK;
    enum walrus_code code = walrus_topic_open(service->log, name, 0, NULL, topic, &own);
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    if (error != NULL)
        *error = own;
    return code;
}

struct report_walk {
    struct service *service;
    const struct query *query;
    struct walrus_error *error;
    struct walrus_topic *topic;
    uint64_t topic_id;
    struct service_cursor_report report;
    enum walrus_code code;
    bool ended;
};

static int report_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct report_walk *walk = context;
    struct service_cursor_report *report = &walk->report;
    const struct walrus_cursor_parts parts = {.backlog = cursor->lag_entries > 0 ? &report->backlog : NULL,
                                              .schedule = cursor->lag_entries > 0 ? &report->schedule : NULL,
                                              .activity = &report->activity,
                                              .limits = &report->limits};
    struct walrus_job_rules rules = {0};
    *report = (struct service_cursor_report){
        .topic = report->topic, .next_sequence = report->next_sequence, .cursor = *cursor, .queue = cursor->queue};
    /* The call fails only for a cursor that has just been deleted. */
    if (walrus_cursor_find(walk->topic, cursor->group, NULL, &parts, NULL) == WALRUS_OK)
        report->cursor.handle_count = report->activity.workers; /* without those that are away */
    waiting_complete_report(walk->service->log, walk->topic, report);
    find_held_job(walk->topic, report);
    (void)walrus_topic_job_rules(walk->topic, cursor->group, &rules, NULL);
    report->is_paused = rules.is_paused;
    report->is_of_queue = rules.is_queue;
    const struct walrus_nonblock_reader last = walrus_nonblock_find(walk->service->log, walk->topic_id, cursor->group);
    report->last_consumer = (struct service_last_consumer){"", last.pid, last.time_ns, last.first_sequence};
    static_assert(sizeof last.program == SERVICE_PROGRAM_MAX);
    memcpy(report->last_consumer.program, last.program, sizeof last.program);
    walk->ended = walk->query->visit(&walk->report, walk->query->context) != 0;
    return walk->ended;
}

static enum walrus_code report_group(struct report_walk *walk, struct walrus_topic *topic, const char *group)
{
    struct walrus_cursor_info cursor;
    struct walrus_error own;
    enum walrus_code code = walrus_cursor_find(topic, group, &cursor, NULL, &own);
    if (code == WALRUS_OK) {
        cursor.group = group;
        (void)report_cursor(&cursor, walk);
    } else if (code != WALRUS_E_NOT_FOUND && walk->error != NULL) {
        *walk->error = own;
    }
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code report_offset(struct report_walk *walk, struct walrus_topic *topic)
{
    struct walrus_offset found;
    struct walrus_error own;
    uint64_t repeats = 0;
    enum walrus_code code = walrus_offset_resume(topic, walk->query->name, &found, &repeats, &own);
    if (code == WALRUS_OK && walk->query->kind == QUERY_REPEATS && repeats == 0)
        return WALRUS_OK;
    if (code == WALRUS_OK) {
        const struct service_offset row = {walrus_topic_name(topic), found.offset, found.text};
        walk->ended = walk->query->visit(&row, walk->query->context) != 0;
    } else if (code != WALRUS_E_NOT_FOUND && walk->error != NULL) {
        *walk->error = own;
    }
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code report_cursors(struct report_walk *walk, struct walrus_topic *topic)
{
    struct walrus_topic_info info;
    if (walk->query->kind == QUERY_OFFSETS || walk->query->kind == QUERY_REPEATS)
        return report_offset(walk, topic);
    enum walrus_code code = walrus_topic_info(topic, &info, walk->error);
    if (code != WALRUS_OK)
        return code;
    walk->topic = topic;
    walk->topic_id = info.id;
    walk->report.topic = walrus_topic_name(topic);
    walk->report.next_sequence = info.next_sequence;
    return walk->query->name != NULL ? report_group(walk, topic, walk->query->name)
                                     : walrus_cursor_list(topic, report_cursor, walk, walk->error);
}

static int report_node(const struct walrus_node *node, void *context)
{
    struct report_walk *walk = context;
    struct walrus_topic *topic;
    walk->code = open_if_topic(walk->service, node->name, &topic, walk->error);
    if (topic != NULL)
        walk->code = report_cursors(walk, topic);
    walrus_topic_close(topic);
    return walk->ended || walk->code != WALRUS_OK;
}

static int report_topic_of_group(struct walrus_topic *topic, void *context)
{
    struct report_walk *walk = context;
    if (!hides_transit(walk->service) || !name_is_transit(walrus_topic_name(topic)))
        walk->code = report_cursors(walk, topic);
    return walk->ended || walk->code != WALRUS_OK;
}

static enum walrus_code cursor_reports(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct report_walk walk = {.service = service, .query = query, .error = error};
    if (query->topic != NULL)
        return report_cursors(&walk, query->topic->engine);
    /* A pipe with state asks for its group's reports in each batch. */
    enum walrus_code code = query->kind == QUERY_CURSOR_REPORTS && query->name != NULL
                                ? walrus_group_topics(service->log, query->name, report_topic_of_group, &walk, error)
                                : walrus_list_topics(service->log, report_node, &walk, error);
    return code != WALRUS_OK ? code : walk.code;
}

static int pass_report(const void *row, void *context)
{
    return service_give_report(context, row);
}

/* Completes a report that has its info. */
static void describe_topic(struct walrus_log *log, struct walrus_topic *topic, struct service_topic_report *report)
{
    const uint32_t unique_ms = report->info.unique_ms;
    report->space = report->info.space;
    report->unique = report->info.unique;
    report->ids_have_expired = report->info.appended_ns + unique_ms * UINT64_C(1000000) < realtime_ns();
    report->refusal_errno = refusals_errno(report->info.id);
    report->waiting_letters = waiting_letters(topic, &report->info);
    report->awaits_worker = waiting_for_first_worker(topic, &report->info);
    report->is_rotation = report->awaits_worker && waiting_is_rotation(log, topic);
    report->ends_with_single_run = copy_ends_with_single_run(topic, &report->info);
}

static enum walrus_code topic_reports(struct service *service, char *const *names, size_t count,
                                      const struct service_report_reader *reader, struct walrus_error *error)
{
    const struct query query = {.visit = pass_report, .context = (void *)reader};
    struct report_walk walk = {.service = service, .query = &query, .error = error};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; i < count && code == WALRUS_OK; i++) {
        struct service_topic_report report;
        struct walrus_topic *topic;
        code = open_if_topic(service, names[i], &topic, error);
        if (topic == NULL)
            continue;
        code = walrus_topic_info(topic, &report.info, error);
        if (code == WALRUS_OK) {
            describe_topic(service->log, topic, &report);
            reader->topic(names[i], &report, reader->context);
            code = report_cursors(&walk, topic);
        }
        walrus_topic_close(topic);
    }
    return code;
}

/* ---- cursor handles ---------------------------------------------------------------------------------------------- */

static enum walrus_code ask_cursor(const struct query *query, const struct holder_view *holder,
                                   struct walrus_error *error)
{
    uint32_t deliveries = 0;
    if (query->kind == QUERY_CURSOR_PEEK) /* a read never consumes, whatever its flags are */
        return walrus_cursor_read(holder->cursor, query->limits, query->flags | WALRUS_PEEK, query->entries, error);
    if (query->kind == QUERY_JOB_RULES)
        return walrus_cursor_job_rules(holder->cursor, query->row, error);
    if (query->kind == QUERY_CURSOR_GET)
        return walrus_cursor_get(holder->cursor, query->number, error);
    if (query->kind == QUERY_CURSOR_RUN)
        return walrus_cursor_find_run(holder->cursor, (enum walrus_run_kind)query->flags, query->start, query->row,
                                      error);
    if (query->kind == QUERY_MISSED) { /* the cursor of a deleted group has missed nothing */
        if (walrus_cursor_count_missed(holder->cursor, query->row, NULL) != WALRUS_OK)
            *(uint64_t *)query->row = 0;
        return WALRUS_OK;
    }
    enum walrus_code code = walrus_cursor_deliveries(holder->cursor, query->start, &deliveries, error);
    *(uint64_t *)query->row = deliveries;
    return code;
}

static enum walrus_code ask_holder(struct service *service, const struct query *query, struct walrus_error *error)
{
    struct holder_view holder = {.cursor = query->cursor->engine};
    if (holder.cursor != NULL)
        return ask_cursor(query, &holder, error);
    enum walrus_code code = holders_enter(service->holders, query->cursor->holder, &holder, error);
    if (code != WALRUS_OK)
        return code;
    code = ask_cursor(query, &holder, error);
    holders_leave(service->holders);
    return code;
}

/* ---- all queries ------------------------------------------------------------------------------------------------- */

/* Not inlined, so that the frequent reads of a topic need no stack frame. */
__attribute__((noinline)) static enum walrus_code ask_log(struct service *service, struct query *query,
                                                          struct walrus_error *error)
{
    struct walrus_log *log = service->log;
    switch (query->kind) {
    case QUERY_LOG_INFO:
        return get_log_info(service, query->row, error);
    case QUERY_SPACE:
        return get_space(service, query->row, error);
    case QUERY_RELEASE_MEMORY:
        walrus_log_release_memory(log);
        return WALRUS_OK;
    case QUERY_LOOKUP:
    case QUERY_LOOKUP_CURRENT:
        return walrus_lookup(log, query->name, query->row, error);
    case QUERY_LIST:
        return list_names(service, query, error);
    case QUERY_DELETED:
        return walrus_deleted_list(log, pass_deleted, query, error);
    case QUERY_TOPIC_OPEN:
        return open_topic(service, query, error);
    case QUERY_TOPIC_LOCATE:
        return locate_topic(log, query, error);
    case QUERY_NAME_HOLDERS:
        return walrus_name_holders(log, query->name, query->other_name, query->start, pass_holder, query, error);
    case QUERY_DIRECTORY_SETTINGS:
        return walrus_directory_find(log, query->name, query->row, error);
    case QUERY_BUDGETS:
        return walrus_budget_list(log, pass_budget, query, error);
    case QUERY_GROUP_FIND:
        return walrus_group_find(log, query->name, query->row, NULL, error);
    case QUERY_GROUP_LIST:
        return walrus_group_list(log, pass_group, query, error);
    case QUERY_GROUP_QUEUE:
        return walrus_group_get_queue(log, query->name, query->row, error);
    case QUERY_GROUP_BACKOFF:
        return group_rule_get(log, query->name, GROUP_BACKOFF, query->row, error);
    case QUERY_GROUP_ORDERED:
        return group_rule_get(log, query->name, GROUP_ORDERED, query->row, error);
    case QUERY_GROUP_RULE:
        return group_rule_get(log, query->name, query->start, query->row, error);
    case QUERY_BROKERS:
        return walrus_broker_list(log, pass_broker, query, error);
    case QUERY_MEMBERS:
        return walrus_members_load(log, query->bytes, query->count, query->got, error);
    case QUERY_OFFSETS:
    case QUERY_REPEATS:
    case QUERY_CURSOR_REPORTS:
        return cursor_reports(service, query, error);
    case QUERY_EXCERPTS:
        excerpts_answer(log, query);
        return WALRUS_OK;
    case QUERY_TOPIC_REPORTS:
        return topic_reports(service, query->names, query->count, query->reader, error);
    case QUERY_CURSOR_PEEK:
    case QUERY_CURSOR_GET:
    case QUERY_CURSOR_RUN:
    case QUERY_DELIVERIES:
    case QUERY_MISSED:
        return ask_holder(service, query, error);
    default:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "query %d is unknown", (int)query->kind);
    }
}

__attribute__((noinline)) static enum walrus_code
get_part_of_info(struct walrus_topic *topic, const struct query *query, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = walrus_topic_info(topic, &info, error);
    if (code == WALRUS_OK && query->kind == QUERY_TOPIC_UNIQUE)
        *(struct walrus_unique_info *)query->row = info.unique;
    else if (code == WALRUS_OK)
        *(struct walrus_space *)query->row = info.space;
    return code;
}

static enum walrus_code local_query(struct service *service, struct query *query, struct walrus_error *error)
{
    struct walrus_topic *topic = query->topic != NULL ? query->topic->engine : NULL;
    switch (query->kind) {
    case QUERY_ENTRIES:
        return walrus_read_entries(topic, query->position, query->limits, query->entries, error);
    case QUERY_LINES:
        return walrus_read_lines(topic, query->position, query->limits, query->entries, error);
    case QUERY_STREAM:
        return (query->at_hand ? walrus_read_stream_cached : walrus_read_stream)(
            topic, query->position, query->start, query->bytes, query->count, query->got, error);
    case QUERY_FRAMES:
        *query->got = frames_copy(topic, query);
        return WALRUS_OK;
    case QUERY_TOPIC_INFO:
    case QUERY_TOPIC_INFO_CURRENT:
        return walrus_topic_info(topic, query->row, error);
    case QUERY_TOPIC_EXTRAS:
        return walrus_topic_get_extras(topic, query->row, error);
    case QUERY_COPY_PLACE:
        walrus_copy_find(topic, query->row);
        return WALRUS_OK;
    case QUERY_PRODUCER:
        *(uint64_t *)query->row = walrus_producer_is_known(topic, query->start);
        return WALRUS_OK;
    case QUERY_JOB_RULES:
        if (topic == NULL && query->cursor == NULL)
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot get the rules of jobs: no topic given");
        return topic != NULL ? walrus_topic_job_rules(topic, NULL, query->row, error)
                             : ask_holder(service, query, error);
    case QUERY_TOPIC_RULE:
        return topic_rule_get(topic, query->start, query->row, error);
    case QUERY_TOPIC_UNIQUE:
    case QUERY_TOPIC_SPACE:
        return get_part_of_info(topic, query, error);
    case QUERY_TOPIC_WAIT:
        return walrus_topic_wait(topic, query->start, query->timeout_ms, error);
    case QUERY_SEEK_SEQUENCE:
        return walrus_seek_sequence(topic, query->start, query->position, error);
    case QUERY_SEEK_OFFSET:
        return walrus_seek_offset(topic, query->start, query->position, error);
    case QUERY_SEEK_TIME:
        return walrus_seek_time(topic, query->start, query->position, error);
    case QUERY_SEEK_IN_ERA:
        return walrus_seek_in_era(topic, query->count, query->start, query->position, error);
    case QUERY_LOGGED:
        return walrus_logged_find(topic,
                                  (struct walrus_logged_search){query->start, query->count, query->id, query->flags},
                                  query->visit, query->context, error);
    case QUERY_SKIP_DAMAGE:
        return walrus_skip_damage(topic, query->position, query->number, error);
    case QUERY_STREAM_AFTER:
        *(uint64_t *)query->row = walrus_stream_after(topic, query->start, query->count);
        return WALRUS_OK;
    case QUERY_STREAM_GONE:
        *(uint64_t *)query->row = walrus_stream_gone(topic, query->start, query->count);
        return WALRUS_OK;
    case QUERY_JOBS:
        return list_jobs(topic, query, error);
    case QUERY_OUTCOMES:
        return outcomes_answer(topic, query, error);
    case QUERY_CALL_FIND:
        *(uint64_t *)query->row = query->start;
        return walrus_call_find(topic, query->name, query->row, error);
    case QUERY_WORKERS:
        return walrus_workers_list(topic, query->name, pass_worker, query, error);
    case QUERY_CURSOR_LIST:
        return walrus_cursor_list(topic, pass_cursor, query, error);
    default:
        return ask_log(service, query, error);
    }
}

/* ---- the back end ------------------------------------------------------------------------------------------------ */

const struct service_reads local_reads = {local_query,   topic_close,  watch_create,
                                          watch_destroy, topic_linger, watch_job};

void local_set_directory(struct service *service, const char *directory)
{
    service->directory_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

static enum walrus_code on_compress_step(const struct walrus_slice *argument, struct service_reply *reply,
                                         void *service, struct walrus_error *error)
{
    return compress_answer(service, compress_step_here, argument, reply, error);
}

/* As a mutation, the moves of overdue jobs wait for a pause and reach the listeners. */
static enum walrus_code on_timer(void *service)
{
    return service_submit(service, &(struct mutation){.kind = MUTATION_EXPIRE}, NULL);
}

static enum walrus_code close_local(struct service *service, struct walrus_error *error)
{
    (void)error;
    walrus_consumers_set_timer(service->log, NULL, NULL);
    return WALRUS_OK;
}

static const struct service_backend local_backend = {
    .reads = &local_reads, .applies_inline = true, .close = close_local};

static bool would_create(const struct walrus_options *options)
{
    char catalog[PATH_MAX];
    const char *key = options->instance_key != nullptr ? options->instance_key : "";
    (void)snprintf(catalog, sizeof catalog, "%s/%s/catalog", options->data_dir, key);
    return options->create && access(catalog, F_OK) != 0;
}

enum walrus_code service_open_local(const struct walrus_options *options, struct service **service,
                                    struct walrus_error *error)
{
    struct walrus_log *log;
    char marker[PATH_MAX];
    if (options == NULL || options->data_dir == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot open a log: no directory given");
    if (snprintf(marker, sizeof marker, "%s/" SHARDED_MARKER, options->data_dir) < PATH_MAX &&
        access(marker, F_OK) == 0)
        return service_fail(
            error, WALRUS_E_INVALID, EINVAL,
            "'%s' belongs to a node of a cluster with shards, and holds only some of its topics; start the node",
            options->data_dir);
    enum walrus_code code = would_create(options) ? mount_mark_check(options->data_dir, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = walrus_open(options, &log, error);
    if (code != WALRUS_OK)
        return code;
    struct service *made;
    code = service_create(&local_backend, NULL, log, LOCAL_SESSION, &made, error);
    if (code != WALRUS_OK) {
        (void)walrus_close(log, NULL);
        return code;
    }
    local_set_directory(made, options->data_dir);
    walrus_consumers_set_timer(log, on_timer, made);
    const struct service_offer packing = {COMPRESS_STEP_REQUEST, .changes = true, .handle = on_compress_step,
                                          .context = made};
    code = service_offer(made, &packing, error);
    if (code == WALRUS_OK)
        *service = made;
    else
        (void)service_close(made, NULL);
    return code;
}
