#include "service/core/waiting_jobs.h"

#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"
#include "service/core/copy.h"

#define LOOK_STEPS 256U   /* for walrus_job_filter.limit, because every report pays for the look */
#define LATER_STEPS 4096U /* a look that ends at the first ready job is seldom long */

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
    const bool expires = info->settings.retention.mode == WALRUS_RETAIN_AGE;
    if (activity.workers > 0 || (expires && count.has_other_cursor && !count.has_default_cursor))
        return 0;
    (void)walrus_jobs_list(topic, NULL, &(struct walrus_job_filter){.limit = LOOK_STEPS}, count_letter, &count, NULL,
                           NULL);
    /* The jobs beyond the look are taken to be like the first ones. */
    return count.letters > 0 ? MAX(count.jobs, count.seen) * count.letters / count.seen : 0;
}

struct first_jobs {
    uint64_t later; /* before the first one that is ready */
    bool has_ready;
};

static int note_first_job(const struct walrus_job *job, void *context)
{
    struct first_jobs *first = context;
    first->has_ready = job->state == WALRUS_JOB_READY;
    first->later += !first->has_ready;
    return first->has_ready;
}

static struct first_jobs find_first_jobs(struct walrus_topic *topic, const char *group)
{
    const struct walrus_job_filter filter = {.limit = LATER_STEPS, .states = WALRUS_JOB_READY | WALRUS_JOB_LATER};
    struct first_jobs first = {0};
    (void)walrus_jobs_list(topic, group, &filter, note_first_job, &first, NULL, NULL);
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

/* The engine's quiet time begins only with the first report, while each commit of a copy is a checkpoint. */
static void describe_copy(struct walrus_topic *topic, struct service_cursor_report *report)
{
    const uint64_t now_ns = realtime_ns();
    struct walrus_offset offset;

    if (walrus_offset_find(topic, report->cursor.group, &offset, nullptr) == WALRUS_OK)
        report->copier_state = copier_state_read(offset.text);
    if (report->cursor.checkpointed_ns != 0)
        report->activity.quiet_ns = now_ns - MIN(report->cursor.checkpointed_ns, now_ns);
}

void waiting_complete_report(struct walrus_topic *topic, struct service_cursor_report *report)
{
    const char *group = report->cursor.group;
    struct walrus_topic_info info;
    if (report->cursor.lag_entries > 0 && report->activity.workers == 0 && !report->activity.has_kafka_members) {
        const uint64_t later = find_first_jobs(topic, group).later;
        const uint64_t unreached = later - MIN(report->schedule.due_later, later);
        report->schedule.due_later += unreached;
        report->backlog.delayed_entries += unreached;
        report->has_letters = strcmp(group, "default") == 0 && walrus_topic_has_dead_letters(topic) &&
                              walrus_topic_info(topic, &info, NULL) == WALRUS_OK && waiting_letters(topic, &info) > 0;
    }
    report->ready_ns = find_ready_ns(topic, report);
    if (strncmp(group, "copy:", strlen("copy:")) == 0)
        describe_copy(topic, report);
}
