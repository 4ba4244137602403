/*
 * cut_jobs.h - one life of a log whose workers finish jobs with results. power_cut_jobs.c ends it by a crash.
 *
 * A life first compares the log with the ledger. A job must be finished if its acknowledgement has returned, and may be
 * only if one has begun for that very job. A job that has succeeded has all its results once, and its answer if it is a
 * call. Any other job has none. The log must know which of the finished jobs have failed.
 */
#ifndef WALRUS_TESTS_CUT_JOBS_H
#define WALRUS_TESTS_CUT_JOBS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define CUT_QUEUES 3U /* two groups on one topic, and one on another */
#define CUT_JOBS_MAX 20000U

/* Memory that all lives share with the process that ends them. A job's id is never 0, and never used twice. */
struct jobs_ledger {
    _Atomic uint64_t last_id;
    _Atomic uint64_t begun[CUT_QUEUES][CUT_JOBS_MAX];    /* by sequence: the id of the job, once its ack has begun */
    _Atomic uint64_t promised[CUT_QUEUES][CUT_JOBS_MAX]; /* likewise, once that has returned */
    _Atomic uint8_t outcomes[CUT_QUEUES][CUT_JOBS_MAX];  /* the enum walrus_outcome that `begun` is heading for */
    _Atomic uint64_t finished_count, result_count;
    _Atomic bool is_verified;
    _Atomic bool is_full;    /* the ledger has no room for more jobs */
    _Atomic bool is_cutting; /* from here on nothing is promised, and a failure is no finding */
    _Atomic bool has_finding;
    char finding[400];
};

/* Verifies the log, and then works on it until the process is killed. */
_Noreturn void cut_jobs_live(struct jobs_ledger *ledger, const char *data_dir, uint64_t seed);

#endif
