#include "service/core/waiting_jobs.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"
#include "service/core/copy.h"

constexpr uint64_t RESTS_AFTER_NS = 1'000'000'000; /* a busy group is spared the look at its rotations */

#define LOOK_STEPS 256U   /* for walrus_job_filter.limit, because every report pays for the look */
#define LATER_STEPS 4096U /* a look that ends at the first ready job is seldom long */

constexpr unsigned FOREIGN_LOOKS = 16; /* of LATER_STEPS each, while they meet only the jobs of other groups */

struct letter_count {
    uint64_t jobs; /* that the group "default" has not finished */
    bool has_default_cursor;
    bool has_other_cursor;
    uint64_t seen;
    uint64_t letters; /* among those seen */
};

static int note_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct letter_count *count = context;
    if (strcmp(cursor->group, "default") != 0) {
        count->has_other_cursor = true;
        return 0;
    }
    count->has_default_cursor = true;
    count->jobs = cursor->lag_entries;
    return 1;
}

static int count_letter(const struct walrus_job *job, void *context)
{
    struct letter_count *count = context;
    struct walrus_field field;
    count->seen++;
    count->letters += job->entry != NULL && walrus_metadata_find(walrus_entry_metadata(job->entry), WALRUS_FIELD_HEADER,
                                                                 "walrus.reason", &field);
    return 0;
}

uint64_t waiting_letters(struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    struct letter_count count = {.jobs = info->next_sequence - info->first_sequence};
    struct walrus_activity_info activity = {0};
    if (!walrus_topic_has_dead_letters(topic) || walrus_cursor_list(topic, note_cursor, &count, NULL) != WALRUS_OK)
        return 0;
    (void)walrus_cursor_find(topic, NULL, NULL, &(struct walrus_cursor_parts){.activity = &activity}, NULL);
    /* A topic of retries is a queue like any other. If only other groups work on it, its letters expire. */
    const bool expires = info->settings.retention.mode == WALRUS_RETAIN_AGE && !info->retention_inherited;
    if (activity.workers > 0 || (expires && count.has_other_cursor && !count.has_default_cursor))
        return 0;
    (void)walrus_jobs_list(topic, NULL, &(struct walrus_job_filter){.limit = LOOK_STEPS}, count_letter, &count, NULL,
                           NULL);
    /* The jobs beyond the look are taken to be like the first ones. */
    return count.letters > 0 ? MAX(count.jobs, count.seen) * count.letters / count.seen : 0;
}

struct first_jobs {
    uint64_t count; /* before the first one that is ready */
    uint64_t later; /* among those */
    bool has_ready;
    bool are_all; /* the group has no further job */
};

static int note_first_job(const struct walrus_job *job, void *context)
{
    struct first_jobs *first = context;
    first->has_ready = job->state == WALRUS_JOB_READY;
    first->count += !first->has_ready;
    first->later += job->state == WALRUS_JOB_LATER;
    return first->has_ready;
}

static struct first_jobs find_first_jobs(struct walrus_topic *topic, const char *group)
{
    struct walrus_job_filter filter = {.limit = LATER_STEPS};
    struct first_jobs first = {0};
    for (unsigned i = 0; i < FOREIGN_LOOKS && !first.has_ready && !first.are_all && first.count == 0; i++) {
        uint64_t next = 0;
        if (walrus_jobs_list(topic, group, &filter, note_first_job, &first, &next, nullptr) != WALRUS_OK)
            break;
        first.are_all = !first.has_ready && next == WALRUS_NO_JOB;
        filter.from = next;
    }
    return first;
}

bool waiting_for_first_worker(struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    struct letter_count count = {0};
    const bool is_queue = info->settings.retention.mode == WALRUS_RETAIN_CONSUMED &&
                          (!info->retention_inherited || info->retention_directory > 0);
    return is_queue && info->next_sequence > info->first_sequence && !walrus_topic_has_dead_letters(topic) &&
           walrus_cursor_list(topic, note_cursor, &count, NULL) == WALRUS_OK && !count.has_default_cursor &&
           !count.has_other_cursor && find_first_jobs(topic, NULL).has_ready;
}

/* The age of a job that has failed before includes its delays. */
static int note_first_ready(const struct walrus_job *job, void *context)
{
    uint64_t *ready_since_ns = context;
    if (job->deliveries > 0 || job->entry == NULL)
        return 0;
    (void)walrus_metadata_not_before(walrus_entry_metadata(job->entry), job->entry->time_ns, ready_since_ns, NULL);
    *ready_since_ns = MAX(*ready_since_ns, job->entry->time_ns);
    return 1;
}

static uint64_t find_ready_ns(struct walrus_topic *topic, const struct service_cursor_report *report)
{
    const struct walrus_job_filter filter = {report->cursor.sequence, LOOK_STEPS, WALRUS_JOB_READY};
    const uint64_t now_ns = realtime_ns();
    uint64_t ready_since_ns = now_ns;
    if (report->backlog.delayed_entries == 0)
        return report->backlog.lag_ns;
    if (report->cursor.sequence < report->next_sequence)
        (void)walrus_jobs_list(topic, report->cursor.group, &filter, note_first_ready, &ready_since_ns, NULL, NULL);
    return now_ns - MIN(ready_since_ns, now_ns);
}

static bool is_of_copy(const char *group)
{
    return strncmp(group, "copy:", strlen("copy:")) == 0;
}

/* The engine's quiet time begins only with the first report, while each commit of a copy is a checkpoint. */
static void describe_copy(struct walrus_topic *topic, struct service_cursor_report *report)
{
    const uint64_t now_ns = realtime_ns();
    uint64_t alive_ns = report->cursor.checkpointed_ns;
    struct walrus_offset offset;

    if (walrus_offset_find(topic, report->cursor.group, &offset, nullptr) == WALRUS_OK) {
        report->copier_state = copier_state_read(offset.text);
        alive_ns = MAX(alive_ns, copier_state_time_ns(offset.text));
    }
    if (alive_ns != 0)
        report->activity.quiet_ns = now_ns - MIN(alive_ns, now_ns);
}

/* A group passes the jobs that were redriven to another one only when it reads. Sizes are taken to be equal. */
static void drop_foreign_jobs(struct service_cursor_report *report, uint64_t own_count)
{
    report->cursor.lag_bytes = report->cursor.lag_bytes / report->cursor.lag_entries * own_count;
    report->cursor.lag_entries = own_count;
    report->queue.waiting_again = MIN(report->queue.waiting_again, own_count);
    if (own_count == 0)
        report->backlog = (struct walrus_backlog_info){};
}

static bool has_failed_pipe(struct walrus_topic *topic, const char *group)
{
    struct walrus_offset offset;

    return walrus_offset_find(topic, group, &offset, nullptr) == WALRUS_OK &&
           strcmp(offset.text, PIPE_FAILED_TEXT) == 0;
}

struct rotation_search {
    struct walrus_log *log;
    const char *group;
    uint64_t topic_id;              /* the search ends at this holder */
    char name[WALRUS_NAME_MAX + 1]; /* that the group reads */
    bool has_failed;                /* a pipe, in one of the earlier topics */
    uint64_t quiet_ns;              /* the least of theirs */
};

static int note_read_name(const struct walrus_name_holder *holder, void *context)
{
    struct rotation_search *search = context;

    search->topic_id = holder->id;
    (void)snprintf(search->name, sizeof search->name, "%s",
                   holder->rotation_of[0] != '\0' ? holder->rotation_of : holder->name);
    return 0;
}

static void look_at_earlier(struct walrus_topic *topic, bool is_finished, struct rotation_search *search)
{
    struct service_cursor_report report = {};

    search->has_failed |= !is_finished && has_failed_pipe(topic, search->group);
    if (walrus_cursor_find(topic, search->group, &report.cursor,
                           &(struct walrus_cursor_parts){.activity = &report.activity}, nullptr) != WALRUS_OK)
        return;
    report.cursor.group = search->group;
    if (is_of_copy(search->group))
        describe_copy(topic, &report);
    search->quiet_ns = report.cursor.queue.in_flight > 0 ? 0 : MIN(search->quiet_ns, report.activity.quiet_ns);
}

static int note_earlier_holder(const struct walrus_name_holder *holder, void *context)
{
    struct rotation_search *search = context;
    struct walrus_topic *topic = nullptr;

    if (holder->id == search->topic_id)
        return 1;
    if (walrus_topic_open(search->log, holder->name, 0, nullptr, &topic, nullptr) == WALRUS_OK) {
        look_at_earlier(topic, holder->is_finished, search);
        walrus_topic_close(topic);
    }
    return 0;
}

/* What the group is doing in the topics that had the name before this one. It finishes those first. */
static struct rotation_search search_rotations(struct walrus_log *log, const struct service_cursor_report *report)
{
    struct rotation_search search = {.log = log, .group = report->cursor.group, .quiet_ns = UINT64_MAX};

    if (walrus_name_holders(log, report->topic, nullptr, UINT64_MAX, note_read_name, &search, nullptr) == WALRUS_OK)
        (void)walrus_name_holders(log, search.name, search.group, UINT64_MAX, note_earlier_holder, &search, nullptr);
    return search;
}

static int note_rotation(const struct walrus_name_holder *holder, void *is_rotation)
{
    *(bool *)is_rotation = holder->rotation_of[0] != '\0';
    return 0;
}

bool waiting_is_rotation(struct walrus_log *log, struct walrus_topic *topic)
{
    bool is_rotation = false;

    (void)walrus_name_holders(log, walrus_topic_name(topic), nullptr, UINT64_MAX, note_rotation, &is_rotation, nullptr);
    return is_rotation;
}

void waiting_complete_report(struct walrus_log *log, struct walrus_topic *topic, struct service_cursor_report *report)
{
    const char *group = report->cursor.group;
    const bool is_copy = is_of_copy(group);
    const bool may_be_pipe = report->limits.is_serial || strncmp(group, "pipe:", strlen("pipe:")) == 0;
    struct walrus_topic_info info;
    if (report->cursor.lag_entries > 0 && report->activity.workers == 0 && !report->activity.has_kafka_members) {
        const struct first_jobs first = find_first_jobs(topic, group);
        const uint64_t unreached = first.later - MIN(report->schedule.due_later, first.later);
        report->schedule.due_later += unreached;
        report->backlog.delayed_entries += unreached;
        /* A copy takes every entry. */
        if (first.are_all && first.count < report->cursor.lag_entries && !is_copy && !report->cursor.damaged)
            drop_foreign_jobs(report, first.count);
        report->has_letters = strcmp(group, "default") == 0 && walrus_topic_has_dead_letters(topic) &&
                              walrus_topic_info(topic, &info, NULL) == WALRUS_OK && waiting_letters(topic, &info) > 0;
        /* A topic that has got the name since a pipe failed has no mark, but its lines wait for the same reason. */
        report->activity.has_just_failed |=
            has_failed_pipe(topic, group) || (may_be_pipe && search_rotations(log, report).has_failed);
    }
    report->ready_ns = find_ready_ns(topic, report);
    if (is_copy)
        describe_copy(topic, report);
    const bool seems_to_rest = report->cursor.lag_entries > 0 && report->queue.in_flight == 0 &&
                               report->activity.quiet_ns > RESTS_AFTER_NS && (is_copy || report->activity.workers > 0);
    if (seems_to_rest) {
        const uint64_t earlier_ns = search_rotations(log, report).quiet_ns;
        report->activity.quiet_ns = MIN(report->activity.quiet_ns, earlier_ns);
    }
}
