#include "fs/transport/uring_nudge.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

struct uring_nudge {
    char *mountpoint;
    atomic_uint owners;   /* the thread, and who started it: the last one frees */
    atomic_int thread_id; /* 0: does not run yet */
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    unsigned cpu_count;
    bool *wanted; /* by CPU; guarded by mutex, as the next */
    bool stopping;
};

static void let_go(struct uring_nudge *nudge)
{
    if (atomic_fetch_sub(&nudge->owners, 1) == 1) {
        pthread_cond_destroy(&nudge->changed);
        pthread_mutex_destroy(&nudge->mutex);
        free(nudge->wanted);
        free(nudge->mountpoint);
        free(nudge);
    }
}

static bool take_locked(struct uring_nudge *nudge, unsigned *cpu)
{
    for (unsigned i = 0; i < nudge->cpu_count; i++) {
        if (nudge->wanted[i]) {
            nudge->wanted[i] = false;
            *cpu = i;
            return true;
        }
    }
    return false;
}

/* The kernel chooses the entries by the CPU that a request is made on. Where we may not run, nobody helps. */
static void nudge_cpu(const struct uring_nudge *nudge, unsigned cpu)
{
    struct statfs unused;
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET(cpu, &set);
    if (pthread_setaffinity_np(pthread_self(), sizeof set, &set) == 0) {
        (void)statfs(nudge->mountpoint, &unused);
    }
}

static void *nudge_main(void *argument)
{
    struct uring_nudge *nudge = argument;
    unsigned cpu = 0;
    pthread_setname_np(pthread_self(), "walrus-nudge");
    atomic_store(&nudge->thread_id, gettid());
    pthread_mutex_lock(&nudge->mutex);
    while (!nudge->stopping) {
        if (!take_locked(nudge, &cpu)) {
            pthread_cond_wait(&nudge->changed, &nudge->mutex);
            continue;
        }
        pthread_mutex_unlock(&nudge->mutex);
        nudge_cpu(nudge, cpu);
        pthread_mutex_lock(&nudge->mutex);
    }
    pthread_mutex_unlock(&nudge->mutex);
    let_go(nudge);
    return NULL;
}

struct uring_nudge *uring_nudge_start(const char *mountpoint, unsigned cpu_count)
{
    pthread_t thread;
    struct uring_nudge *nudge = calloc(1, sizeof *nudge);
    if (nudge == NULL) {
        return NULL;
    }
    pthread_mutex_init(&nudge->mutex, NULL);
    pthread_cond_init(&nudge->changed, NULL);
    nudge->cpu_count = cpu_count;
    nudge->mountpoint = strdup(mountpoint);
    nudge->wanted = calloc(cpu_count, sizeof *nudge->wanted);
    atomic_init(&nudge->owners, 2);
    if (nudge->mountpoint == NULL || nudge->wanted == NULL || pthread_create(&thread, NULL, nudge_main, nudge) != 0) {
        atomic_store(&nudge->owners, 1);
        let_go(nudge);
        return NULL;
    }
    pthread_detach(thread);
    return nudge;
}

void uring_nudge_stop(struct uring_nudge *nudge)
{
    if (nudge != NULL) {
        pthread_mutex_lock(&nudge->mutex);
        nudge->stopping = true;
        pthread_cond_signal(&nudge->changed);
        pthread_mutex_unlock(&nudge->mutex);
    }
}

void uring_nudge_free(struct uring_nudge *nudge)
{
    if (nudge != NULL) {
        let_go(nudge);
    }
}

void uring_nudge_ask(struct uring_nudge *nudge, unsigned cpu)
{
    if (nudge != NULL) {
        pthread_mutex_lock(&nudge->mutex);
        if (cpu < nudge->cpu_count && !nudge->wanted[cpu]) {
            nudge->wanted[cpu] = true;
            pthread_cond_signal(&nudge->changed);
        }
        pthread_mutex_unlock(&nudge->mutex);
    }
}

bool uring_nudge_is(const struct uring_nudge *nudge, pid_t thread_id)
{
    return nudge != NULL && thread_id != 0 && atomic_load(&nudge->thread_id) == thread_id;
}
