/*
 * job_model.h - one queue whose jobs have keys, due times and expiries, as a list that is searched from its start each
 * time.
 *
 * The model test and the crash explorer make the same random calls with it, on a simulated disk. Time passes in whole
 * hours: the programs wrap clock_gettime(), and the model adds its hours to the clocks of its own thread. Every due
 * time and delay ends at half past, so the real time that a run takes changes nothing.
 */
#ifndef WALRUS_TESTS_JOB_MODEL_H
#define WALRUS_TESTS_JOB_MODEL_H

#include <walrus/walrus_jobs.h>

#include "../support/memory_disk.h"
#include "../support/random.h"

#define JOBS_MAX 600U
#define JOB_HANDLES 3U

enum job_state { JOB_WAITING, JOB_HELD, JOB_FINISHED };

struct model_job {
    unsigned key;         /* 0: none */
    unsigned due_hour;    /* by its header */
    unsigned expiry_hour; /* likewise; 0: none */
    unsigned back_hour;   /* by a delay */
    enum job_state state;
    unsigned holder;
    uint64_t take; /* the number of the call that has handed it out */
    uint32_t deliveries;
    bool is_rescheduled;     /* durably, so its header no longer counts */
    bool may_be_rescheduled; /* the call in flight may change that */
    bool is_promised;        /* it is finished durably */
    bool may_finish;         /* by the call in flight */
};

struct job_model {
    struct random_source random;
    struct walrus_log *log;
    struct walrus_topic *topic;
    struct walrus_cursor *handles[JOB_HANDLES]; /* the first is strict, the others are not */
    uint64_t start_ns;                          /* hour 0, since the epoch */
    unsigned hour;
    bool is_ordered;
    bool keeps_expired; /* as dead letters in the topic "expired" */
    size_t first;
    size_t count;
    size_t durable_count;
    uint64_t redriven_count; /* the dead letters before it have their copy */
    /* the call in flight */
    const char *call;
    bool changes_order;
    bool changes_pause;
    unsigned redrives; /* the call in flight adds copies of so many dead letters, or none */
    bool is_paused;
    struct walrus_limits limits;
    uint32_t used_tokens; /* in this hour */
    uint64_t takes;
    size_t moves_to; /* SIZE_MAX: it does not move the cursor */
    size_t trims_to;
    uint64_t handed_out;
    uint64_t held_back;   /* calls that had to leave out a job for its key or its time */
    char difference[200]; /* the first one; empty: none */
    struct model_job jobs[JOBS_MAX];
    bool keeps_key[JOBS_MAX]; /* the job was taken from the last handle, which has not released it yet */
};

/* Makes a log on an empty disk. */
void job_model_begin(struct job_model *model, struct memory_disk *disk, uint64_t seed);

/* One random call, compared with the model. */
void job_model_call(struct job_model *model);

/* Opens what a close, a kill or a power cut has left, compares it with the model, and goes on from there. */
void job_model_recover(struct job_model *model, struct memory_disk *disk);

/* Takes and finishes all jobs, and lets time pass as needed. */
void job_model_drain(struct job_model *model);

/* All that is finished is promised from then on. */
void job_model_close(struct job_model *model);

/* Sets the clocks of this thread to the model's hour, or with NULL to the real time. */
void job_model_use_clock(const struct job_model *model);

#endif
