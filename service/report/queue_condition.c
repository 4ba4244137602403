#include "service/report/queue_condition.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/shell_word.h"
#include "service/core/copy.h"

#define SECOND_NS UINT64_C(1000000000)
#define STUCK_AFTER_NS (30 * SECOND_NS)
#define STUCK_AFTER_JOBS 3U            /* and only after so many times the longest recent job */
#define WORKING_FOR_NS (3 * SECOND_NS) /* after the last job, so that a queue that keeps up does not look idle */
#define FAILING_FOR_NS (300 * SECOND_NS)
#define FAILING_FROM 3U /* failures among the recent answers; they must also be half of them */

static bool begins_with(const char *name, const char *start)
{
    return name != NULL && strncmp(name, start, strlen(start)) == 0;
}

enum queue_kind queue_kind_of(const struct service_cursor_report *report)
{
    if (begins_with(report->cursor.group, "pipe:"))
        return QUEUE_OF_PIPE;
    if (begins_with(report->cursor.group, "copy:") && report->activity.workers == 0)
        return QUEUE_OF_COPY;
    return report->activity.has_kafka_members ? QUEUE_OF_KAFKA : QUEUE_OF_WORKERS;
}

/* A pipe with -g has a group of any name, which runs one job at a time. */
static bool may_be_pipe(const struct service_cursor_report *report)
{
    return queue_kind_of(report) == QUEUE_OF_PIPE || report->limits.is_serial;
}

/* The second input of a pipe with --tick. A tick that a stopped pipe has left is nobody's job. */
static bool has_ticks(const struct service_cursor_report *report)
{
    const char *dot = report->topic != NULL ? strrchr(report->topic, '.') : NULL;

    return dot != NULL && strcmp(dot, ".tick") == 0 && begins_with(basename(report->topic), report->cursor.group);
}

uint64_t queue_ready_jobs(const struct service_cursor_report *report)
{
    const uint64_t others =
        report->queue.in_flight + report->backlog.delayed_entries + report->schedule.waiting_for_key;

    return report->cursor.lag_entries - MIN(others, report->cursor.lag_entries);
}

static uint64_t patience_ns(const struct service_cursor_report *report)
{
    return MAX(STUCK_AFTER_NS, report->activity.longest_job_ns * STUCK_AFTER_JOBS);
}

static bool has_hung_job(const struct service_cursor_report *report)
{
    return report->queue.in_flight > 0 && report->queue.oldest_age_ns > patience_ns(report);
}

/* The oldest job may be one that nobody is meant to take yet. */
static uint64_t waited_ns(const struct service_cursor_report *report)
{
    return report->backlog.delayed_entries > 0 ? report->ready_ns : report->backlog.lag_ns;
}

/* Workers that are there, but take nothing. The limits stop them on purpose. */
static bool has_hung_workers(const struct service_cursor_report *report)
{
    return report->queue.in_flight == 0 && queue_ready_jobs(report) > 0 && !report->schedule.is_at_limit &&
           !report->limits.is_limited && (report->activity.workers > 0 || report->activity.has_kafka_members) &&
           MIN(report->activity.quiet_ns, report->ready_ns > 0 ? report->ready_ns : report->backlog.lag_ns) >
               patience_ns(report);
}

static bool is_failing(const struct walrus_activity_info *activity)
{
    return activity->recent_failures >= FAILING_FROM && activity->recent_failures * 2 >= activity->recent_answers &&
           activity->last_failure_age_ns < FAILING_FOR_NS;
}

/*
 * A pipe does not go past a line that fails, so one failure is enough. If its command has never succeeded, it gives its
 * lines back without blaming them, and waits for others.
 */
static bool has_stopped_at_failure(const struct service_cursor_report *report)
{
    const bool rests = report->cursor.handle_count > 0 && report->activity.quiet_ns > WORKING_FOR_NS;

    if (!may_be_pipe(report) || report->cursor.lag_entries == 0 || report->queue.in_flight > 0)
        return false;
    if (report->activity.has_just_failed)
        return rests || report->cursor.handle_count == 0;
    return rests && queue_kind_of(report) == QUEUE_OF_PIPE && report->queue.waiting_again > 0 &&
           !report->limits.is_limited;
}

/* One job at a time is how a pipe keeps the order. That holds back only a second worker, which a pipe does not need. */
static bool waits_for_limit(const struct service_cursor_report *report)
{
    return report->limits.is_limited &&
           (!report->limits.is_serial || (report->activity.workers > 1 && queue_kind_of(report) != QUEUE_OF_PIPE));
}

static bool is_behind(const struct service_cursor_report *report)
{
    return queue_ready_jobs(report) > 0 && waited_ns(report) > 2 * patience_ns(report);
}

static bool has_just_worked(const struct walrus_activity_info *activity)
{
    return activity->busy_workers > 0 ||
           (activity->workers > 0 && activity->acknowledged > 0 && activity->quiet_ns < WORKING_FOR_NS);
}

/* A copy has no handle, and takes entries whatever their due time. It commits its progress about once a second. */
static enum queue_condition condition_of_copy(const struct service_cursor_report *report)
{
    if (report->copier_state == COPIER_CONFLICT || report->copier_state == COPIER_FAILS)
        return QUEUE_FAILING;
    if (report->cursor.lag_entries == 0)
        return QUEUE_IDLE;
    if (report->copier_state != COPIER_RUNS || MIN(report->activity.quiet_ns, report->backlog.lag_ns) > STUCK_AFTER_NS)
        return QUEUE_STUCK;
    return report->backlog.lag_ns > 2 * STUCK_AFTER_NS ? QUEUE_BEHIND : QUEUE_WORKING;
}

enum queue_condition queue_condition_of(const struct service_cursor_report *report)
{
    const struct walrus_activity_info *activity = &report->activity;
    const bool has_work = queue_ready_jobs(report) > 0;

    if (queue_kind_of(report) == QUEUE_OF_COPY)
        return condition_of_copy(report);
    if (report->is_paused)
        return QUEUE_PAUSED;
    if (report->has_letters)
        return QUEUE_WAITING;
    if (has_stopped_at_failure(report))
        return QUEUE_FAILING;
    if (has_work && report->cursor.handle_count == 0 && !activity->has_kafka_members)
        return has_ticks(report) ? QUEUE_IDLE : QUEUE_NO_WORKERS;
    if (has_hung_job(report) || has_hung_workers(report))
        return QUEUE_STUCK;
    if (is_failing(activity))
        return QUEUE_FAILING;
    if (has_work && waits_for_limit(report))
        return QUEUE_LIMITED;
    if (is_behind(report))
        return QUEUE_BEHIND;
    if (has_work || report->queue.in_flight > 0 || has_just_worked(activity))
        return QUEUE_WORKING;
    return report->cursor.lag_entries > 0 ? QUEUE_WAITING : QUEUE_IDLE;
}

const char *queue_condition_name(enum queue_condition condition)
{
    static const char *const names[QUEUE_CONDITION_COUNT] = {
        [QUEUE_IDLE] = "idle",       [QUEUE_WAITING] = "waiting",       [QUEUE_WORKING] = "working",
        [QUEUE_LIMITED] = "limited", [QUEUE_BEHIND] = "behind",         [QUEUE_FAILING] = "failing",
        [QUEUE_STUCK] = "stuck",     [QUEUE_NO_WORKERS] = "no workers", [QUEUE_PAUSED] = "paused"};

    return names[condition];
}

static void add_time(struct buffer *text, uint64_t time_ns)
{
    const uint64_t seconds = time_ns / SECOND_NS;

    if (seconds < 120)
        buffer_printf(text, "%" PRIu64 " seconds", seconds);
    else if (seconds < 7200)
        buffer_printf(text, "%" PRIu64 " minutes", seconds / 60);
    else
        buffer_printf(text, "%" PRIu64 " hours", seconds / 3600);
}

static void explain_stuck(struct buffer *text, const struct service_cursor_report *report)
{
    if (report->queue.in_flight == 0) {
        buffer_printf(text, "jobs are ready, but no worker has taken one for ");
        add_time(text, report->activity.quiet_ns);
        return;
    }
    buffer_printf(text, queue_kind_of(report) == QUEUE_OF_PIPE
                            ? "the pipe's command hangs, or fails and is retried; it has had one batch for "
                            : "a worker has held a job for ");
    add_time(text, report->queue.oldest_age_ns);
    if (report->schedule.waiting_for_key > 0)
        buffer_printf(text, "; jobs that wait for their key: %" PRIu64, report->schedule.waiting_for_key);
}

static void explain_copy(struct buffer *text, enum queue_condition condition,
                         const struct service_cursor_report *report)
{
    if (condition == QUEUE_FAILING && report->copier_state == COPIER_CONFLICT) {
        buffer_printf(text,
                      "the copy has a conflict: the target's topic has other entries, or the source was restored; "
                      "its messages name the remedy");
    } else if (condition == QUEUE_FAILING) {
        buffer_printf(text, "the copy reaches its target, but this topic fails; its messages say why");
    } else if (condition == QUEUE_STUCK) {
        buffer_printf(text, report->copier_state == COPIER_UNREACHABLE
                                ? "the copy runs, but cannot reach its target; check that log and the link to it"
                                : "the copy has stopped; start walrus copy again");
    } else if (condition == QUEUE_BEHIND) {
        buffer_printf(text, "the copy has not caught up; if the lag grows, its link or its target is too slow");
    } else {
        buffer_printf(text, condition == QUEUE_IDLE ? "the target has all entries" : "entries wait to be copied");
    }
}

static void explain_failing(struct buffer *text, const struct service_cursor_report *report)
{
    if (!has_stopped_at_failure(report))
        buffer_printf(text, "%" PRIu32 " of the last %" PRIu32 " attempts have failed",
                      report->activity.recent_failures, report->activity.recent_answers);
    else if (queue_kind_of(report) == QUEUE_OF_PIPE)
        buffer_printf(text, "the pipe has failed or was refused; read its messages, correct it, and start it again");
    else
        buffer_printf(text,
                      "its pipe or worker has failed; read that program's messages, correct it, and start it again");
}

/* No text suggests `walrus consume`, because by itself that takes the jobs and only prints them. */
static const char *sentence_of(enum queue_condition condition, const struct service_cursor_report *report)
{
    const bool is_pipe = queue_kind_of(report) == QUEUE_OF_PIPE;

    switch (condition) {
    case QUEUE_PAUSED:
        return report->is_of_queue ? "the queue is paused, so no job starts" : "the group is paused, so no job starts";
    case QUEUE_NO_WORKERS:
        return is_pipe ? "lines wait, but the pipe is not running; restart the pipe"
                       : "jobs are ready, but no worker is running; start the program that works on them";
    case QUEUE_BEHIND:
        if (may_be_pipe(report))
            return is_pipe
                       ? "the pipe has not caught up; if the lag grows, add -j N or make its command faster"
                       : "the group runs one job at a time, and has not caught up; if the lag grows, make jobs faster";
        return "the workers have not caught up; if the lag grows, start more";
    case QUEUE_LIMITED:
        return "jobs wait for the group's --rate or --max-running, so more workers would not help";
    case QUEUE_WORKING:
        return is_pipe ? "the pipe is taking lines" : "workers are taking jobs";
    case QUEUE_WAITING:
        return report->has_letters ? "its dead letters wait for a redrive or a cancel" : "all jobs are due later";
    default:
        return "there are no jobs";
    }
}

void queue_explain(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report)
{
    if (queue_kind_of(report) == QUEUE_OF_COPY)
        explain_copy(text, condition, report);
    else if (condition == QUEUE_STUCK)
        explain_stuck(text, report);
    else if (condition == QUEUE_FAILING)
        explain_failing(text, report);
    else
        buffer_printf(text, "%s", sentence_of(condition, report));
}

/* Any user may choose a name, and an operator may paste the command into a root shell. */
void advice_add_word(struct buffer *text, const char *word)
{
    buffer_printf(text, " %s", SHELL_WORD(word));
}

void advice_add_operand(struct buffer *text, const char *word)
{
    buffer_printf(text, " %s", SHELL_OPERAND(word));
}

void advice_add_job_list(struct buffer *text, const char *options, const char *group, const char *topic)
{
    buffer_printf(text, " job ls%s", options);
    if (strcmp(group, "default") != 0) {
        buffer_printf(text, " -g");
        advice_add_word(text, group);
    }
    advice_add_operand(text, topic);
}

void queue_advise(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report)
{
    const char *group = report->cursor.group;

    if (queue_kind_of(report) == QUEUE_OF_COPY && queue_needs_attention(condition)) {
        buffer_printf(text, " group describe");
        advice_add_operand(text, group);
    } else if (condition == QUEUE_STUCK && report->queue.in_flight > 0) {
        advice_add_job_list(text, may_be_pipe(report) ? " -n 10 --state held" : " --state held", group, report->topic);
    } else if (condition == QUEUE_NO_WORKERS || (condition == QUEUE_FAILING && report->cursor.lag_entries > 0)) {
        advice_add_job_list(text, may_be_pipe(report) ? " -n 10" : "", group, report->topic);
    } else if (condition == QUEUE_PAUSED && report->is_of_queue) {
        buffer_printf(text, " topic config --resumed");
        advice_add_operand(text, report->topic);
    } else if (queue_needs_attention(condition)) {
        buffer_printf(text, condition == QUEUE_PAUSED ? " group resume" : " group describe");
        advice_add_operand(text, group);
    }
}
