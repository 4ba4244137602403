#include "service/jobs/job_steer.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/core/broker.h"

#define PIECE_RUNS 2048U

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
            code = change_runs(steering, runs, count, error);
            if (code != WALRUS_OK)
                return code;
            count = 0;
        }
        runs[count++] = (struct walrus_run){job.sequence, job.sequence + 1};
    }
    /* Also without a job, so that a user who may not steer is told. */
    return code == WALRUS_OK ? change_runs(steering, runs, count, error) : code;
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
