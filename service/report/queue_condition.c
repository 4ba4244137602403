#include "service/report/queue_condition.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/escape.h"
#include "service/base/shell_word.h"

#define SECOND_NS UINT64_C(1000000000)
#define STUCK_AFTER_NS (30 * SECOND_NS)
#define STUCK_AFTER_JOBS 3U            /* and only after so many times the longest recent job */
#define WORKING_FOR_NS (3 * SECOND_NS) /* after the last job, so that a queue that keeps up does not look idle */
#define FAILING_FOR_NS (300 * SECOND_NS)
#define FAILING_FROM 3U /* failures among the recent answers; they must also be half of them */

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

/* The oldest job may be one that nobody is meant to take yet. A daemon before 0.2.6 reports the age of no other. */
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

static bool is_behind(const struct service_cursor_report *report)
{
    return queue_ready_jobs(report) > 0 && waited_ns(report) > 2 * patience_ns(report);
}

static bool has_just_worked(const struct walrus_activity_info *activity)
{
    return activity->busy_workers > 0 ||
           (activity->workers > 0 && activity->acknowledged > 0 && activity->quiet_ns < WORKING_FOR_NS);
}

enum queue_condition queue_condition_of(const struct service_cursor_report *report)
{
    const struct walrus_activity_info *activity = &report->activity;
    const bool has_work = queue_ready_jobs(report) > 0;

    if (report->is_paused)
        return QUEUE_PAUSED;
    if (has_work && report->cursor.handle_count == 0 && !activity->has_kafka_members)
        return QUEUE_NO_WORKERS;
    if (has_hung_job(report) || has_hung_workers(report))
        return QUEUE_STUCK;
    if (is_failing(activity))
        return QUEUE_FAILING;
    if (has_work && report->limits.is_limited)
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
    buffer_printf(text, "a worker has held a job for ");
    add_time(text, report->queue.oldest_age_ns);
    if (report->schedule.waiting_for_key > 0)
        buffer_printf(text, "; jobs that wait for their key: %" PRIu64, report->schedule.waiting_for_key);
}

void queue_explain(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report)
{
    switch (condition) {
    case QUEUE_PAUSED:
        buffer_printf(text, "the group is paused, so no job starts");
        break;
    case QUEUE_NO_WORKERS:
        buffer_printf(text, "jobs are ready, but no worker is running; start one, as with walrus consume");
        break;
    case QUEUE_STUCK:
        explain_stuck(text, report);
        break;
    case QUEUE_FAILING:
        buffer_printf(text, "%" PRIu32 " of the last %" PRIu32 " attempts have failed",
                      report->activity.recent_failures, report->activity.recent_answers);
        break;
    case QUEUE_BEHIND:
        buffer_printf(text, "the workers have not caught up; if the lag grows, start more");
        break;
    case QUEUE_LIMITED:
        buffer_printf(text, "jobs wait for the group's --rate or --max-running, so more workers would not help");
        break;
    case QUEUE_WORKING:
        buffer_printf(text, "workers are taking jobs");
        break;
    case QUEUE_WAITING:
        buffer_printf(text, "all jobs are due later");
        break;
    default:
        buffer_printf(text, "there are no jobs");
    }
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

/* The letters say why their jobs have failed. Only a worker knows a dead-letter topic from its own command line. */
static bool advise_letters(struct buffer *text, struct service *log, const char *group)
{
    struct group_rules rules;

    if (service_group_get_rules(log, group, GROUP_RULES_QUEUE, &rules, READ_STALE, NULL) != WALRUS_OK ||
        rules.queue.dead_letter[0] == '\0')
        return false;
    buffer_printf(text, " job ls");
    advice_add_operand(text, rules.queue.dead_letter);
    return true;
}

void queue_advise(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report,
                  struct service *log)
{
    const char *group = report->cursor.group;

    if (!queue_needs_attention(condition) ||
        (condition == QUEUE_FAILING && report->queue.dead_letters > 0 && advise_letters(text, log, group)))
        return;
    if (condition == QUEUE_PAUSED || condition == QUEUE_BEHIND ||
        (condition == QUEUE_STUCK && report->queue.in_flight == 0)) {
        buffer_printf(text, condition == QUEUE_PAUSED ? " group resume" : " group describe");
        advice_add_operand(text, group);
        return;
    }
    buffer_printf(text, condition == QUEUE_STUCK ? " job ls --state held" : " job ls");
    if (strcmp(group, "default") != 0) {
        buffer_printf(text, " -g");
        advice_add_word(text, group);
    }
    advice_add_operand(text, report->topic);
}
