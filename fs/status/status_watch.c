#include "fs/status/status_watch.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"

#define REST_MS 500U   /* between two reports, at least; and at least as long as the last one took */
#define REST_SHARE 9U  /* and so many times as long as it has computed, so that viewers cost little */
#define ANSWER_MS 300U /* a request waits so long for a new report */
#define KEEP_MS 30000U /* without a viewer; the report's memory is then freed */

struct status_watch {
    struct wait_scope waits; /* first, so that gives_up() finds the rest */
    struct service *log;
    pthread_t thread;
    atomic_bool is_stopping;

    pthread_mutex_t lock; /* guards the rest */
    pthread_cond_t changed;
    struct status_report *report;
    bool is_wanted;
    uint64_t next_ms; /* no report is begun before this time */
};

static int gives_up(struct wait_scope *waits, uint64_t silent_ms)
{
    const struct status_watch *watch = (const struct status_watch *)waits;

    return watch->is_stopping || silent_ms > WAIT_FAILOVER_MS ? ETIMEDOUT : 0;
}

/* False after that time. */
static bool await_change_locked(struct status_watch *watch, uint64_t until_ms)
{
    const struct timespec until = timespec_of_ms(until_ms);

    return pthread_cond_clockwait(&watch->changed, &watch->lock, CLOCK_MONOTONIC, &until) == 0;
}

static uint64_t computed_ms(void)
{
    struct timespec time = {0};

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (uint64_t)time.tv_sec * 1000U + (uint64_t)time.tv_nsec / 1000000U;
}

static void renew_locked(struct status_watch *watch)
{
    const uint64_t before_ms = computed_ms();

    pthread_mutex_unlock(&watch->lock);
    watch->waits.began_ms = monotonic_ms();
    struct status_report *report = status_report_read(watch->log, &watch->is_stopping);
    pthread_mutex_lock(&watch->lock);
    status_report_free(watch->report);
    watch->report = report;
    watch->is_wanted = false;
    const uint64_t now_ms = monotonic_ms();
    const uint64_t rest_ms = MAX(now_ms - watch->waits.began_ms, (computed_ms() - before_ms) * REST_SHARE);
    watch->next_ms = now_ms + MAX(REST_MS, rest_ms);
    pthread_cond_broadcast(&watch->changed);
}

static void *run(void *context)
{
    struct status_watch *watch = context;

    (void)pthread_setname_np(pthread_self(), "walrus-status");
    (void)wait_scope_enter(&watch->waits);
    pthread_mutex_lock(&watch->lock);
    while (!watch->is_stopping) {
        if (watch->is_wanted) {
            renew_locked(watch);
        } else if (watch->report == NULL) {
            pthread_cond_wait(&watch->changed, &watch->lock);
        } else if (!await_change_locked(watch, watch->next_ms + KEEP_MS) && !watch->is_wanted) {
            status_report_free(watch->report);
            watch->report = NULL;
        }
    }
    pthread_mutex_unlock(&watch->lock);
    return NULL;
}

struct status_watch *status_watch_start(struct service *log)
{
    struct status_watch *watch = calloc(1, sizeof *watch);

    if (watch == NULL) {
        return NULL;
    }
    watch->waits.gives_up = gives_up;
    watch->log = log;
    pthread_mutex_init(&watch->lock, NULL);
    pthread_cond_init(&watch->changed, NULL);
    if (pthread_create(&watch->thread, NULL, run, watch) == 0) {
        return watch;
    }
    free(watch);
    return NULL;
}

void status_watch_stop(struct status_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    pthread_mutex_lock(&watch->lock);
    watch->is_stopping = true;
    pthread_cond_broadcast(&watch->changed);
    pthread_mutex_unlock(&watch->lock);
    pthread_join(watch->thread, NULL);
    status_report_free(watch->report);
    pthread_cond_destroy(&watch->changed);
    pthread_mutex_destroy(&watch->lock);
    free(watch);
}

json_t *status_watch_json(struct status_watch *watch, const struct status_query *query)
{
    const uint64_t now_ms = monotonic_ms();

    pthread_mutex_lock(&watch->lock);
    if (!watch->is_wanted && now_ms >= watch->next_ms) {
        watch->is_wanted = true;
        pthread_cond_broadcast(&watch->changed);
        while (watch->is_wanted && await_change_locked(watch, now_ms + ANSWER_MS)) {
        }
    }
    json_t *object = watch->report != NULL ? status_report_json(watch->report, query) : json_null();
    pthread_mutex_unlock(&watch->lock);
    return object;
}
