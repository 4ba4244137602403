#include "base/thread.h"

#include <signal.h>
#include <time.h>

static int thread_start(pthread_t *thread, void *(*run)(void *argument), void *argument)
{
    static const int own[] = {SIGBUS, SIGSEGV, SIGFPE, SIGILL, SIGTRAP, SIGSYS};
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
        sigdelset(&blocked, own[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before); /* a thread begins with its maker's mask */
    int rc = pthread_create(thread, NULL, run, argument);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc;
}

/* Else it would go by the name of whoever brought its first work. */
static void *name_and_run(void *argument)
{
    const struct worker_thread *worker = argument;
    (void)pthread_setname_np(pthread_self(), worker->name);
    return worker->run(worker->argument);
}

void worker_thread_init(struct worker_thread *worker, const char *name)
{
    *worker = (struct worker_thread){.name = name};
    (void)sched_getaffinity(0, sizeof(worker->cpus), &worker->cpus);
    pthread_mutex_init(&worker->lock, NULL);
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&worker->wake, &attributes);
    pthread_condattr_destroy(&attributes);
}

bool worker_thread_ready_locked(struct worker_thread *worker, void *(*run)(void *argument), void *argument)
{
    if (worker->running || worker->ending)
        return worker->running;
    worker->run = run;
    worker->argument = argument;
    worker->running = thread_start(&worker->thread, name_and_run, worker) == 0;
    if (worker->running) /* refused where none of them is allowed any more: then it stays where it is */
        (void)pthread_setaffinity_np(worker->thread, sizeof(worker->cpus), &worker->cpus);
    return worker->running;
}

void worker_thread_end(struct worker_thread *worker)
{
    pthread_mutex_lock(&worker->lock);
    bool running = worker->running;
    worker->ending = true;
    worker->running = false;
    pthread_cond_signal(&worker->wake);
    pthread_mutex_unlock(&worker->lock);
    if (running)
        pthread_join(worker->thread, NULL);
}

void worker_thread_fini(struct worker_thread *worker)
{
    pthread_cond_destroy(&worker->wake);
    pthread_mutex_destroy(&worker->lock);
}

void worker_thread_sleep_locked(struct worker_thread *worker, uint64_t until_ns)
{
    struct timespec until = {.tv_sec = (time_t)(until_ns / 1000000000u), .tv_nsec = (long)(until_ns % 1000000000u)};
    if (until_ns == UINT64_MAX)
        pthread_cond_wait(&worker->wake, &worker->lock);
    else
        (void)pthread_cond_timedwait(&worker->wake, &worker->lock, &until);
}
