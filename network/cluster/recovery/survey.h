/* survey.h - asks every member of the cluster about its copies. */
#ifndef WALRUS_RECOVERY_SURVEY_H
#define WALRUS_RECOVERY_SURVEY_H

#include "network/cluster/recovery/recovery_calls.h"
#include "network/cluster/recovery/recovery_plan.h"

/*
 * The members are those that the most advanced node knows. A node that runs but refuses is a failure, so that it is
 * never taken for lost. survey_clear() must follow in any case.
 */
enum walrus_code survey_take(const struct recovery_host *host, struct survey *survey, struct walrus_error *error);
void survey_clear(struct survey *survey);

#endif
