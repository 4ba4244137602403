/*
 * walrus_calls.h - how jobs have ended, and the answers of those that a caller waits for. Not installed.
 *
 * An answer is a result of its job (walrus_once.h). The answers of all topics share one private topic, which keeps them
 * for an hour. Callers read them through a handle of the job's topic, so that topic's permissions decide.
 * See docs/internals/workers.md.
 */
#ifndef WALRUS_CALLS_H
#define WALRUS_CALLS_H

#include <walrus/walrus_daemon.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>

#pragma GCC visibility push(hidden)

/* The header that makes a job a call. Its value is the group whose answer is awaited, or empty for any group. */
#define WALRUS_CALL "walrus.call"

/*
 * The header that a call's dead letter has in place of WALRUS_CALL. Its value is SEQUENCE@TOPIC_ID of the job that the
 * caller added. A redrive makes the job a call again, and its answer is then found under that sequence too.
 */
#define WALRUS_FIRST_CALL "walrus.first-call"

/*
 * The header with the time from which only a reader's group gets the entry. The value is as for WALRUS_NOT_BEFORE. A
 * take or read that comes to such a job moves it to the group's dead-letter topic, or else cancels it.
 */
#define WALRUS_EXPIRES "walrus.expires"

/* WALRUS_E_INVALID if an append would refuse that header. */
enum walrus_code walrus_metadata_check_expiry(struct walrus_slice metadata, uint64_t appended_ns,
                                              struct walrus_error *error);

/* Returns how many expired jobs the handle's plain takes and reads have made dead letters since the last call. */
uint64_t walrus_cursor_count_expired(struct walrus_cursor *cursor);

/* In place of the topic of a result. No topic can have this name. */
#define WALRUS_ANSWER ".answer"

/* The topic of answers. A replica has it in WALRUS_TRANSIT_NAMESPACE, so that each shard has its own. */
#define WALRUS_ANSWERS_TOPIC "walrus-answers"

/* Stored, and sent to clients: add new values at the end. */
enum walrus_outcome {
    WALRUS_SUCCEEDED,
    WALRUS_BECAME_LETTER,
    WALRUS_CANCELLED,
    WALRUS_SKIPPED,   /* by a move of the cursor */
    WALRUS_REMOVED,   /* by retention or a trim */
    WALRUS_FORGOTTEN, /* too many later jobs have failed since */
    WALRUS_UNFINISHED,
    WALRUS_GIVEN_UP, /* by a repair, so it is unknown whether the job has run; never stored */
    WALRUS_EXPIRED   /* also if no take has come to the job yet */
};

/* Neighbors with the same outcome. */
struct walrus_ended_jobs {
    struct walrus_run run;
    enum walrus_outcome outcome;
    char reason[WALRUS_DETAIL_MAX + 1]; /* of its last failure since the open; otherwise "" */
    char letters[WALRUS_NAME_MAX + 1];  /* with a reason: the dead-letter topic of that failure, or "" */
    uint32_t failures;                  /* deliveries that have ended; of a finished job, 0 means unknown */
    /* The rest describes a job that is WALRUS_UNFINISHED. */
    enum walrus_job_state state; /* 0: the topic has no such entry yet */
    uint64_t expires_in_ns;      /* until its outcome would be WALRUS_EXPIRED; 0: never, or it is held */
};

/* Tells how the job `sequence` has ended for a group, and how many of the next jobs have ended so. */
enum walrus_code walrus_job_outcome(struct walrus_topic *topic, const char *group, uint64_t sequence,
                                    struct walrus_ended_jobs *ended, struct walrus_error *error);

/* A job that a caller waits for. */
struct walrus_awaited_job {
    char group[WALRUS_NAME_COMPONENT_MAX + 1]; /* "": the wait ends once any workers' group has come to the job */
    uint64_t sequence;
    bool until_failure; /* a delivery that has failed ends the wait too */
    bool until_change;  /* so does new progress, and a job that is no longer as `is_held` says */
    bool is_held;
};

/*
 * As walrus_watch_create(), but `wake` is called only once, when the job has ended or a trim has removed it. That may
 * be at once. Other jobs do not wake the watch, and neither does the expiry of this one. `wake` runs under locks of the
 * library, so it must only signal.
 */
enum walrus_code walrus_job_watch_create(struct walrus_topic *topic, const struct walrus_awaited_job *job,
                                         void (*wake)(void *context), void *context, struct walrus_watch **watch,
                                         struct walrus_error *error);

/*
 * Finds the last job of the topic that has `id` as its header WALRUS_ID, by its entry or by its answer. `*sequence` is
 * where to look first, and becomes WALRUS_NO_JOB if both are gone.
 */
enum walrus_code walrus_call_find(struct walrus_topic *topic, const char *id, uint64_t *sequence,
                                  struct walrus_error *error);

/*
 * Gives the jobs a text for walrus_jobs_list(), which lasts until their delivery ends or the log is closed. "" removes
 * it. WALRUS_E_RANGE, with nothing done, unless the handle holds them all.
 */
enum walrus_code walrus_cursor_set_progress(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                            const char *text, struct walrus_error *error);

/* Whether a caller waits for the answer that `group` gives to this job. */
bool walrus_entry_is_call(const struct walrus_entry *entry, const char *group);

/* The name of the topic that has this log's answers. */
const char *walrus_answers_name(const struct walrus_log *log);

/* For a replica that founds a cluster: gives that name to the answers that the log has stored as a single log. */
enum walrus_code walrus_answers_take_over(struct walrus_log *log, struct walrus_error *error);

/*
 * Prepares the results for WALRUS_ANSWER for walrus_cursor_finish(). There must be none, or one for each job of `runs`
 * in their order. Those of jobs that are no calls are taken out of the list. The others then point into `*labels`,
 * which the caller frees in any case. Without `may_wait`, the call fails if it would have to create the topic.
 */
enum walrus_code walrus_answers_prepare(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                        struct walrus_result *results, size_t *result_count, bool may_wait,
                                        void **labels, struct walrus_error *error);

/* One page of answers. */
struct walrus_answer_page {
    struct walrus_run jobs; /* whose answers are wanted */
    uint64_t from;          /* in the topic of answers; the call moves it on. WALRUS_NO_JOB stands for the end */
    bool from_end;          /* for one job: the search goes back from the end to `from`, which it leaves alone */
    bool has_more;          /* a result */
    bool has_expired;       /* a result: answers from `from` on were freed, perhaps those of other jobs */
    void (*visit)(uint64_t job, struct walrus_slice answer, void *context);
    void *context;
};

/* Visits one page of the answers that `group` has given to the jobs of `topic`. */
enum walrus_code walrus_answers_read(struct walrus_topic *topic, const char *group, struct walrus_answer_page *page,
                                     struct walrus_error *error);

#pragma GCC visibility pop

#endif
