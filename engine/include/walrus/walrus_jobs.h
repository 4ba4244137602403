/*
 * walrus_jobs.h - seeing and steering the single jobs of a group.
 *
 * A job is an entry that a group has not finished. Each change is durable on return, and concerns one group only.
 */
#ifndef WALRUS_JOBS_H
#define WALRUS_JOBS_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* A job has the first state that applies, in the order held, delayed, later, waiting, ready. */
enum walrus_job_state {
    WALRUS_JOB_READY = 1 << 0,
    WALRUS_JOB_HELD = 1 << 1,    /* a handle has taken it */
    WALRUS_JOB_DELAYED = 1 << 2, /* it was given back for later, snoozed or rescheduled */
    WALRUS_JOB_LATER = 1 << 3,   /* its header WALRUS_NOT_BEFORE is ahead */
    WALRUS_JOB_WAITING = 1 << 4  /* an earlier job of its key is unfinished in an ordered group */
};

#define WALRUS_NO_JOB UINT64_MAX /* in place of a sequence */
#define WALRUS_MACHINE_MAX 64U   /* bytes of a machine's name */

/* One job. It is valid during the call that hands it out. */
struct walrus_job {
    uint64_t sequence;
    enum walrus_job_state state;
    uint32_t deliveries; /* including the present one */
    uint64_t due_ns;     /* since the epoch: when a delayed or later job is due, or a held one times out; otherwise 0 */
    uint64_t waits_for;  /* the earliest unfinished job of its key, if that is another one; otherwise WALRUS_NO_JOB */
    uint64_t taken_ns;   /* since the epoch: when a held job was taken, up to a second too early; otherwise 0 */
    uint32_t worker_pid; /* of a held job, from walrus_cursor_set_worker(); otherwise 0 */
    const char *worker_machine;       /* likewise; otherwise "" */
    const struct walrus_entry *entry; /* NULL if it is damaged, or was trimmed while it was held */
    const char *progress;             /* what the worker of a held job has last said about it; otherwise "" */
};

/* Which jobs to list. All zero: every job. */
struct walrus_job_filter {
    uint64_t from;   /* the first sequence */
    uint64_t limit;  /* the call ends when it has looked at so many entries, runs or KiB; 0: no limit */
    uint32_t states; /* enum walrus_job_state; 0: all */
};

/*
 * Calls visit for each job of a group (NULL: "default") in the order of their sequences, and changes nothing. visit may
 * call the library, and a non-zero return ends the walk. Consumers go on meanwhile, so the result is no snapshot. A
 * group without a cursor has all retained entries as its jobs. `filter` may be NULL.
 *
 * `*next` (may be NULL) is the `from` of a call that goes on, or WALRUS_NO_JOB at the end. A call knows the keys of the
 * jobs that it has looked at, and of those that consumers have reached. So if it starts in the middle, it can show a
 * job as ready that waits for an earlier one.
 */
enum walrus_code walrus_jobs_list(struct walrus_topic *topic, const char *group, const struct walrus_job_filter *filter,
                                  int (*visit)(const struct walrus_job *job, void *context), void *context,
                                  uint64_t *next, struct walrus_error *error);

/* Says which process works on the jobs that this handle takes. A longer name of the machine is cut, and NULL is "". */
void walrus_cursor_set_worker(struct walrus_cursor *cursor, uint32_t pid, const char *machine);

/* One open handle. It is valid during the call that hands it out. */
struct walrus_worker {
    uint32_t pid;        /* from walrus_cursor_set_worker(); otherwise 0 */
    const char *machine; /* likewise; otherwise "" */
    bool is_busy;
    uint64_t held_entries;
    uint64_t first_held; /* WALRUS_NO_JOB if it holds none */
    uint64_t held_ns;    /* since it took the oldest of them, up to a second too high */
};

/* Calls visit for each worker, oldest first. visit may call the library. Fails as walrus_cursor_find() does. */
enum walrus_code walrus_workers_list(struct walrus_topic *topic, const char *group,
                                     int (*visit)(const struct walrus_worker *worker, void *context), void *context,
                                     struct walrus_error *error);

/*
 * Finishes the jobs in `runs` without running them. Their holders lose them, and get WALRUS_E_RANGE for an answer.
 * Sequences that are no jobs are ignored, so {0, UINT64_MAX} cancels all. `*cancelled` (may be NULL) is the number of
 * jobs, also on failure. WALRUS_E_INVALID unless the runs ascend without overlap.
 *
 * Cancelling the oldest jobs needs no space on the disk. After a failure, a crash may still cancel the others.
 *
 * A log opens even if it has no memory for a cursor's waiting jobs. Calls on that cursor then give WALRUS_E_NO_MEMORY
 * until all those jobs are cancelled in one run, or trimmed. The count may then include jobs that were finished.
 */
enum walrus_code walrus_cursor_cancel(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                      uint64_t *cancelled, struct walrus_error *error);

/*
 * Makes the jobs in `runs` due at `due_ns`, in nanoseconds since the epoch (0: now), in place of their delay and their
 * header WALRUS_NOT_BEFORE. Held jobs are left alone, and a job still waits for its key. `*rescheduled` (may be NULL)
 * is the number of jobs. WALRUS_E_INVALID for runs as above, and for a time more than 3,660 days ahead. After
 * another failure, such as a full disk, some of the jobs may get the new time when the log is opened again.
 */
enum walrus_code walrus_cursor_reschedule(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                          uint64_t due_ns, uint64_t *rescheduled, struct walrus_error *error);

/*
 * Gives back `count` jobs from `sequence` on for delay_ms, without counting their delivery. WALRUS_E_RANGE, with
 * nothing done, unless the handle holds them all. On a full disk it succeeds, and a crash can then shorten the delay.
 */
enum walrus_code walrus_cursor_snooze(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                      uint32_t delay_ms, struct walrus_error *error);

/*
 * The first header of a redriven job. The value is the name of the only group that gets the job, and after a slash the
 * topic and sequence of the dead letter. Cursors hand the entry out without the header. It counts only together with a
 * mark that appends remove, so an entry that a producer gives this header is a job of every group.
 */
#define WALRUS_REDRIVE "walrus.redrive"

/*
 * A header of a dead letter, if there is room: when the job was appended, in nanoseconds. A rotation changes the name
 * of the job's topic, so only this time tells the job from one with the same sequence in another topic.
 */
#define WALRUS_APPENDED "walrus.appended"

/*
 * The second header of a redriven job, if there is room, which cursors leave out too. The value is TOPIC/SEQUENCE/TIME:
 * where the job was when it failed, and its letter's WALRUS_APPENDED.
 */
#define WALRUS_ORIGIN "walrus.origin"

/*
 * Gives dead letters back to the groups in which they failed. `cursor` is on the dead-letter topic, and need not take
 * the letters first. Each unfinished entry in `runs`, which must ascend without overlap, is finished and copied to the
 * end of `target`, atomically. The copy has the header WALRUS_REDRIVE in place of the letter's own headers, and is
 * due at once. `target` must exist, and is usually the letters' header walrus.topic. `*moved` (may be NULL) is the
 * number of copies, also on failure.
 *
 * The call ends at the first letter that has to stay: WALRUS_E_BUSY if it is held, WALRUS_E_INVALID if it is no dead
 * letter, WALRUS_E_NOT_FOUND if its group is gone, and WALRUS_E_TOO_LARGE if its metadata has no room for the header.
 */
enum walrus_code walrus_cursor_redrive(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                       const char *target, uint64_t *moved, struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
