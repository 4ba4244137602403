#include "service/core/outcomes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/core/query.h"

#define ENDED_ROWS_MAX 16U

static void pass_answer(uint64_t job, struct walrus_slice answer, void *context)
{
    const struct query *query = context;
    (void)query->visit(&(struct outcome_row){.kind = ROW_ANSWER, .first = job, .text = answer}, query->context);
}

/* The outcomes are read first, because a job may get its answer and end at any moment. */
enum walrus_code outcomes_answer(struct walrus_topic *topic, const struct query *query, struct walrus_error *error)
{
    const struct walrus_run jobs = {query->start, query->start + query->flags};
    struct walrus_answer_page page = {jobs, query->count, .visit = pass_answer, .context = (void *)query};
    struct walrus_ended_jobs *ended = malloc(ENDED_ROWS_MAX * sizeof *ended);
    enum walrus_code code = WALRUS_OK;
    size_t count = 0;
    if (ended == NULL)
        return service_fail_memory(error, "tell how jobs have ended");
    for (uint64_t at = jobs.first; at < jobs.end && count < ENDED_ROWS_MAX; at = ended[count++].run.end) {
        code = walrus_job_outcome(topic, query->name, at, &ended[count], error);
        if (code != WALRUS_OK || ended[count].outcome == WALRUS_UNFINISHED)
            break;
    }
    if (code == WALRUS_OK && page.from != OUTCOMES_WITHOUT_ANSWERS)
        code = walrus_answers_read(topic, query->name, &page, error);
    for (size_t i = 0; code == WALRUS_OK && !page.has_more && i < count; i++) {
        const struct outcome_row row = {ROW_ENDED,
                                        ended[i].outcome,
                                        ended[i].run.first,
                                        MIN(ended[i].run.end, jobs.end),
                                        {ended[i].reason, strlen(ended[i].reason)}};
        (void)query->visit(&row, query->context);
    }
    const struct outcome_row last = {.kind = ROW_LAST,
                                     .first = page.from,
                                     .has_more = page.has_more || count == ENDED_ROWS_MAX,
                                     .has_expired = page.has_expired};
    if (code == WALRUS_OK)
        (void)query->visit(&last, query->context);
    free(ended);
    return code;
}

const char *outcome_text(enum walrus_outcome outcome)
{
    switch (outcome) {
    case WALRUS_BECAME_LETTER:
        return "became a dead letter";
    case WALRUS_CANCELLED:
        return "was cancelled";
    case WALRUS_SKIPPED:
        return "was skipped by a move of the cursor";
    case WALRUS_REMOVED:
        return "was trimmed, or freed by retention, before it was done";
    case WALRUS_GIVEN_UP:
        return "may not have run; it was damaged, and a repair has given it up";
    default:
        return "may have failed; the log has forgotten it, after many later failures or after damage";
    }
}
