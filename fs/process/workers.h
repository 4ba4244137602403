/*
 * workers.h - threads that run what may wait, so that the loop never does.
 */
#ifndef WALRUSFS_WORKERS_H
#define WALRUSFS_WORKERS_H

#include <pthread.h>
#include <sched.h>
#include <stdbool.h>

/* Something to run; part of what it works on, which is the caller's. */
struct work {
    struct work *next;
    void (*run)(struct work *work); /* the work is not touched any more when it begins */
};

#define WORKERS_THREADS_MAX 32
#define WORKERS_STUCK_MS 100 /* work that has waited so long should call workers_relieve() */

struct workers {
    pthread_mutex_t mutex;
    pthread_cond_t wanted;
    struct work *first; /* queue, guarded by mutex as all below */
    struct work *last;
    unsigned queued_count;
    unsigned idle_count;
    unsigned thread_count;
    unsigned thread_limit; /* constant, as the next */
    cpu_set_t cpus;        /* where whoever started them may run */
    bool stopping;
    bool is_elastic;       /* work that has been queued for 100 ms gets a thread above the limit; set it at the start */
    bool is_watched;       /* a thread is looking for such work */
    unsigned begun_count;  /* of works, ever; it wraps */
    unsigned relief_count; /* threads above the limit, and the one that watches */
    pthread_cond_t relieved;
    pthread_t threads[WORKERS_THREADS_MAX];
    /* during workers_shrink() */
    pthread_cond_t shrunk;
    unsigned surplus_count; /* of threads that are still to leave */
    unsigned left_count;
    pthread_t left[WORKERS_THREADS_MAX]; /* to be joined */
};

/*
 * Starts the first thread; more come, up to the limit (at most WORKERS_THREADS_MAX), when work waits and none is idle.
 * 0 or an errno.
 */
int workers_start(struct workers *workers, unsigned thread_limit);

/* Queues work that is not queued. Never blocks. The queue holds what callers wait for. */
void workers_submit(struct workers *workers, struct work *work);

/*
 * This thread's work will not wait any more once it has made other work due. So the thread can run that next, and no
 * other has to wake. It holds until the work ends, and does nothing on a thread that is no worker.
 */
void workers_offer_thread(void);

/* As workers_submit(), but the first such work after workers_offer_thread() follows on this thread. */
void workers_submit_or_follow(struct workers *workers, struct work *work);

/*
 * Ends the threads that are idle, but for the last one, and waits until they are gone; work that comes meanwhile keeps
 * the rest. One caller at a time, and none beside workers_stop().
 */
void workers_shrink(struct workers *workers);

/*
 * For work that is stuck: if other work is queued in this thread's pool and no thread is idle, a thread above the limit
 * runs it. False if this thread is no worker.
 */
bool workers_relieve(void);

/* Runs what is queued, then ends the threads. */
void workers_stop(struct workers *workers);

#endif
