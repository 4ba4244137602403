/* outcomes.h - asks how jobs have ended, and for the answers of calls (walrus_calls.h). */
#ifndef WALRUS_SERVICE_OUTCOMES_H
#define WALRUS_SERVICE_OUTCOMES_H

#include <walrus/walrus_calls.h>

#include "service/core/service.h"

struct query;

enum outcome_row_kind { ROW_ANSWER, ROW_ENDED, ROW_LAST };

/* A row of QUERY_OUTCOMES. The answers come first, so a job's answer never comes after its outcome. */
struct outcome_row {
    uint32_t kind;
    uint32_t outcome;         /* enum walrus_outcome */
    uint64_t first;           /* a job; in the last row, the next place in the answers */
    uint64_t end;             /* of the jobs with that outcome */
    struct walrus_slice text; /* the answer, or the reason */
    bool has_more;            /* in the last row: ask again at once */
    bool has_expired;         /* in the last row: see struct walrus_answer_page */
};

#define OUTCOMES_WITHOUT_ANSWERS (UINT64_MAX - 1)

struct outcome_request {
    const char *group;
    struct walrus_run jobs;                       /* the outcomes end before the first of them that is unfinished */
    uint64_t answers_from;                        /* as in struct walrus_answer_page, or OUTCOMES_WITHOUT_ANSWERS */
    int (*visit)(const void *row, void *context); /* gets each struct outcome_row, and returns 0 */
    void *context;
};

enum walrus_code service_outcomes(struct service_topic *topic, const struct outcome_request *request,
                                  struct walrus_error *error);

/* The same for the local back end. */
enum walrus_code outcomes_answer(struct walrus_topic *topic, const struct query *query, struct walrus_error *error);

/* Completes "job 7 of 't' ...", for an outcome other than a success. */
const char *outcome_text(enum walrus_outcome outcome);

#endif
