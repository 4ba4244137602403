/* thread.h - the library's own threads. */
#ifndef WALRUS_BASE_THREAD_H
#define WALRUS_BASE_THREAD_H

#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>

/*
 * A thread that is made with its first work, since most openings of a log never have any, and that sleeps while there
 * is none. The lock is for what it works on, too.
 *
 * It takes no signal that is sent to the process: those are for threads that the program knows of. (What a thread
 * causes itself, SIGBUS above all, cannot be put off, and is not.) And it may run where the caller of
 * worker_thread_init() could: who happens to bring the first work may be pinned to a CPU that he needs himself.
 */
struct worker_thread {
    pthread_t thread;
    const char *name;
    void *(*run)(void *argument); /* set before the thread is made */
    void *argument;
    cpu_set_t cpus; /* empty: not known */
    pthread_mutex_t lock;
    pthread_cond_t wake;
    /* lock */
    bool running;
    bool ending; /* run() is to return */
};

/* `name`: what ps(1) shows, up to 15 bytes; not copied. */
void worker_thread_init(struct worker_thread *worker, const char *name);
/* Makes the thread if there is none. False: none can be had, or its end has come. Who has work for it signals `wake`.
 * Needs the lock. */
bool worker_thread_ready_locked(struct worker_thread *worker, void *(*run)(void *argument), void *argument);
/* Waits until it ends. Without one: there will be none. */
void worker_thread_end(struct worker_thread *worker);
void worker_thread_fini(struct worker_thread *worker);

/* For run(): sleeps until it is woken or this moment of the monotonic clock has come, UINT64_MAX: never. Needs the
 * lock. */
void worker_thread_sleep_locked(struct worker_thread *worker, uint64_t until_ns);

#endif
