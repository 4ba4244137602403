#include "service/jobs/job_steer.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/core/broker.h"

#define PIECE_RUNS 2048U
#define CHECKED_DELAY_MS_MIN 1000U

static enum walrus_code change_runs(struct job_steering *steering, const struct walrus_run *runs, size_t count,
                                    struct walrus_error *error)
{
    uint64_t changed = 0;
    enum walrus_code code;
    if (steering->action == JOB_CANCEL)
        code = service_cursor_cancel(steering->cursor, runs, count, &changed, error);
    else
        code = service_cursor_reschedule(steering->cursor, runs, count, steering->due_ns, &changed, error);
    steering->changed += changed;
    return code;
}

static void note_sequence(const struct service_job *job, void *sequence)
{
    *(uint64_t *)sequence = job->sequence;
}

static bool is_held(const struct job_steering *steering, uint64_t sequence)
{
    uint64_t found = WALRUS_NO_JOB;
    struct service_job_page page = {
        .from = sequence, .states = WALRUS_JOB_HELD, .max_jobs = 1, .visit = note_sequence, .context = &found};
    (void)service_jobs_list(steering->topic, steering->group, &page, NULL); /* it only chooses a message */
    return found != WALRUS_NO_JOB && found == sequence;
}

bool job_outlasts_age_limit(struct service_topic *topic, uint32_t delay_ms)
{
    struct walrus_topic_info info;
    /* A remote mount must ask its server, which is too slow for a quick retry. */
    if (delay_ms < CHECKED_DELAY_MS_MIN || service_topic_info_with(topic, &info, READ_STALE, NULL) != WALRUS_OK)
        return false;
    return info.settings.retention.mode == WALRUS_RETAIN_AGE && delay_ms >= info.settings.retention.limit;
}

enum walrus_code job_steer_one(struct job_steering *steering, uint64_t sequence, struct walrus_error *error)
{
    uint64_t before = steering->changed;
    enum walrus_code code = WALRUS_OK;
    if (sequence != WALRUS_NO_JOB)
        code = change_runs(steering, &(struct walrus_run){sequence, sequence + 1}, 1, error);
    if (code != WALRUS_OK || steering->changed > before)
        return code;
    if (steering->action == JOB_RUN && is_held(steering, sequence))
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "job %" PRIu64 " is running already: a worker holds it",
                            sequence);
    return service_fail(error, WALRUS_E_RANGE, ERANGE, "%" PRIu64 " is no unfinished job of group '%s' in '%s'",
                        sequence, steering->group, service_topic_name(steering->topic));
}

/*
 * On a full disk the oldest jobs are cancelled, and then the call fails. A daemon sends no count with a failure, so
 * this counts the jobs before the first one that is left. Each entry in `runs` was a job.
 */
static enum walrus_code change_piece(struct job_steering *steering, const struct walrus_run *runs, size_t count,
                                     struct walrus_error *error)
{
    const uint64_t before = steering->changed;
    enum walrus_code code = change_runs(steering, runs, count, error);
    if (code != WALRUS_E_NO_SPACE || steering->action != JOB_CANCEL || steering->changed > before || count == 0)
        return code;
    struct job_pager pager = {.topic = steering->topic, .group = steering->group, .next_page = runs[0].first};
    struct service_job left;
    if (job_pager_next(&pager, &left, &(struct walrus_error){0}) == WALRUS_OK && left.state != 0) {
        for (size_t i = 0; i < count && runs[i].end <= left.sequence; i++)
            steering->changed += runs[i].end - runs[i].first;
    }
    job_pager_reset(&pager);
    return code;
}

static enum walrus_code change_listed(struct job_steering *steering, struct job_pager *pager,
                                      struct walrus_error *error)
{
    struct walrus_run runs[PIECE_RUNS];
    struct service_job job;
    size_t count = 0;
    struct walrus_topic_info info; /* jobs that are appended meanwhile are left alone */
    enum walrus_code code = service_topic_info_current(steering->topic, &info, error);
    while (code == WALRUS_OK && (code = job_pager_next(pager, &job, error)) == WALRUS_OK && job.state != 0 &&
           job.sequence < info.next_sequence) {
        if (count > 0 && runs[count - 1].end == job.sequence) {
            runs[count - 1].end++;
            continue;
        }
        if (count == PIECE_RUNS) {
            code = change_piece(steering, runs, count, error);
            if (code != WALRUS_OK)
                return code;
            count = 0;
        }
        runs[count++] = (struct walrus_run){job.sequence, job.sequence + 1};
    }
    /* Also without a job, so that a user who may not steer is told. */
    return code == WALRUS_OK ? change_piece(steering, runs, count, error) : code;
}

enum walrus_code job_steer_matching(struct job_steering *steering, const struct job_filter *filter, bool is_ordered,
                                    struct walrus_error *error)
{
    /* A run also covers jobs that were redriven to other groups. Delayed, those would hold back retention unseen. */
    bool delays = steering->action == JOB_RUN && steering->due_ns > realtime_ns();
    if (filter->states == 0 && filter->key == NULL && !delays)
        return change_runs(steering, &(struct walrus_run){0, UINT64_MAX}, 1, error);
    struct job_pager pager = {
        .topic = steering->topic, .group = steering->group, .filter = *filter, .is_ordered = is_ordered};
    enum walrus_code code = change_listed(steering, &pager, error);
    job_pager_reset(&pager);
    return code;
}
