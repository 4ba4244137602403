/* api_jobs.c - the calls of walrus_jobs.h. */
#include <walrus/walrus_jobs.h>

#include <stdio.h>

#include "api/api_consume.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/not_before.h"
#include "store/consume/cursor_report.h"
#include "store/consume/cursor_table.h"
#include "store/jobs/job_list.h"
#include "store/jobs/job_steer.h"
#include "store/retain/letter_hold.h"
#include "store/state/log_state.h"
#include "store/topic/topic_faults.h"

#define DAY_NS (UINT64_C(86400) * 1000000000U)

enum walrus_code walrus_jobs_list(struct walrus_topic *topic, const char *group, const struct walrus_job_filter *filter,
                                  int (*visit)(const struct walrus_job *job, void *context), void *context,
                                  uint64_t *next, struct walrus_error *error)
{
    static const struct walrus_job_filter all = {0};
    struct walrus_error own;
    uint64_t unwanted = 0;
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    enum walrus_code code =
        jobs_list(topic, api_group_name(group), filter ? filter : &all, visit, context, next ? next : &unwanted, &own);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_workers_list(struct walrus_topic *topic, const char *group,
                                     int (*visit)(const struct walrus_worker *worker, void *context), void *context,
                                     struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    return cursors_workers(topic, api_group_name(group), visit, context, error);
}

void walrus_cursor_keep_keys(struct walrus_cursor *cursor)
{
    pthread_mutex_lock(&cursor->shared->lock);
    lost_jobs_join(&cursor->shared->lost_jobs, &cursor->key_keeper, &cursor->holder);
    pthread_mutex_unlock(&cursor->shared->lock);
}

void walrus_cursor_set_worker(struct walrus_cursor *cursor, uint32_t pid, const char *machine)
{
    pthread_mutex_lock(&cursor->shared->lock);
    cursor->worker_pid = pid;
    (void)snprintf(cursor->worker_machine, sizeof(cursor->worker_machine), "%s", machine ? machine : "");
    pthread_mutex_unlock(&cursor->shared->lock);
}

void walrus_cursor_set_away(struct walrus_cursor *cursor, bool is_away)
{
    atomic_store(&cursor->is_away, is_away);
}

bool walrus_topic_has_dead_letters(struct walrus_topic *topic)
{
    return letter_hold_has_letters(topic);
}

enum walrus_code api_check_runs(const struct walrus_run *runs, size_t run_count, struct walrus_error *error)
{
    if (!runs && run_count > 0)
        return error_set(error, WALRUS_E_INVALID, 0, "'runs' must not be NULL");
    for (size_t i = 0; i < run_count; i++) {
        if (runs[i].first >= runs[i].end || (i > 0 && runs[i].first < runs[i - 1].end))
            return error_set(error, WALRUS_E_INVALID, 0, "the runs of jobs must ascend, and none may be empty");
    }
    return WALRUS_OK;
}

static enum walrus_code check_runs(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                   struct walrus_error *error)
{
    enum walrus_code code = api_check_runs(runs, run_count, error);
    return code == WALRUS_OK ? log_check_writable(cursor->shared->topic->log, error) : code;
}

enum walrus_code walrus_cursor_cancel(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                      uint64_t *cancelled, struct walrus_error *error)
{
    struct walrus_error own;
    uint64_t count = 0;
    enum walrus_code code = check_runs(cursor, runs, run_count, error);
    if (code == WALRUS_OK)
        code = topic_note_fault(cursor->shared->topic, jobs_cancel(cursor, runs, run_count, &count, &own), &own, error);
    if (cancelled)
        *cancelled = count;
    return code;
}

enum walrus_code walrus_cursor_reschedule(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                          uint64_t due_ns, uint64_t *rescheduled, struct walrus_error *error)
{
    struct walrus_error own;
    uint64_t count = 0;
    enum walrus_code code = check_runs(cursor, runs, run_count, error);
    if (code == WALRUS_OK && due_ns > stamp_time_ns() + NOT_BEFORE_DAYS_MAX * DAY_NS)
        code = error_set(error, WALRUS_E_INVALID, 0, "a job can be due at most %u days ahead", NOT_BEFORE_DAYS_MAX);
    if (code == WALRUS_OK) {
        code = jobs_reschedule(cursor, runs, run_count, due_ns, &count, &own);
        code = topic_note_fault(cursor->shared->topic, code, &own, error);
    }
    if (rescheduled)
        *rescheduled = count;
    return code;
}

enum walrus_code walrus_cursor_snooze(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      uint32_t delay_ms, struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(cursor->shared->topic->log, error);
    if (code != WALRUS_OK || count == 0)
        return code;
    code = jobs_snooze(cursor, sequence, count, delay_ms, &own);
    return topic_note_fault(cursor->shared->topic, code, &own, error);
}
