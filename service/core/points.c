#include "service/core/points.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/core/service.h"

struct held_point {
    struct points *points;
    struct walrus_point *point; /* NULL once the log was replaced */
    struct walrus_point_source source;
    struct held_point *next;
};

struct points {
    pthread_rwlock_t log_lock; /* prefers readers, so they can nest */
    pthread_mutex_t turnstile; /* held while a replacement waits, so that steady reads cannot starve it */
    atomic_bool replacing;
    pthread_mutex_t mutex; /* guards the list */
    struct held_point *held;
};

static _Thread_local unsigned nesting;

struct points *points_create(void)
{
    struct points *points = calloc(1, sizeof *points);
    if (points != NULL) {
        pthread_rwlock_init(&points->log_lock, NULL);
        pthread_mutex_init(&points->mutex, NULL);
        pthread_mutex_init(&points->turnstile, NULL);
    }
    return points;
}

void points_destroy(struct points *points)
{
    if (points == NULL)
        return;
    pthread_rwlock_destroy(&points->log_lock);
    pthread_mutex_destroy(&points->mutex);
    pthread_mutex_destroy(&points->turnstile);
    free(points);
}

void points_use_log(struct points *points)
{
    if (nesting++ == 0 && points->replacing) {
        pthread_mutex_lock(&points->turnstile);
        pthread_mutex_unlock(&points->turnstile);
    }
    pthread_rwlock_rdlock(&points->log_lock);
}

void points_leave_log(struct points *points)
{
    pthread_rwlock_unlock(&points->log_lock);
    nesting--;
}

void points_replace_log(struct points *points)
{
    nesting++;
    pthread_mutex_lock(&points->turnstile);
    points->replacing = true;
    pthread_rwlock_wrlock(&points->log_lock);
    points->replacing = false;
    pthread_mutex_unlock(&points->turnstile);
}

void points_end_holds(struct points *points)
{
    for (struct held_point *held = points->held; held != NULL; held = held->next) {
        walrus_point_release(held->point);
        held->point = NULL;
    }
}

static enum walrus_code hold(struct points *points, struct walrus_log *log, bool with_source, struct held_point **held,
                             struct walrus_error *error)
{
    struct walrus_point *point = NULL;
    struct walrus_point_source source = {0};
    enum walrus_code code =
        with_source ? walrus_point_create_source(log, &point, &source, error) : walrus_point_create(log, &point, error);
    struct held_point *made = code == WALRUS_OK ? malloc(sizeof *made) : NULL;
    if (made == NULL) {
        walrus_point_release(point);
        return code != WALRUS_OK ? code : service_fail_memory(error, "capture a point");
    }
    *made = (struct held_point){.points = points, .point = point, .source = source};
    pthread_mutex_lock(&points->mutex);
    LL_PREPEND(points->held, made);
    pthread_mutex_unlock(&points->mutex);
    *held = made;
    return WALRUS_OK;
}

enum walrus_code points_hold(struct points *points, struct walrus_log *log, struct held_point **held,
                             struct walrus_error *error)
{
    return hold(points, log, false, held, error);
}

enum walrus_code points_hold_with_source(struct points *points, struct walrus_log *log, struct held_point **held,
                                         struct walrus_error *error)
{
    return hold(points, log, true, held, error);
}

const struct walrus_point_source *held_point_source(const struct held_point *held)
{
    return held != NULL && held->point != NULL && held->source.read != NULL ? &held->source : NULL;
}

struct walrus_slice held_point_manifest(const struct held_point *held)
{
    return walrus_point_manifest(held->point);
}

enum walrus_code held_point_check(struct held_point *held, struct walrus_error *error)
{
    points_use_log(held->points);
    bool ended = held->point == NULL;
    points_leave_log(held->points);
    return !ended ? WALRUS_OK
                  : service_fail(error, WALRUS_E_DELETED, ESTALE,
                                 "the node replaced its log from a peer during the copy; try again");
}

void held_point_release(struct held_point *held)
{
    if (held == NULL)
        return;
    struct points *points = held->points;
    points_use_log(points);
    pthread_mutex_lock(&points->mutex);
    LL_DELETE(points->held, held);
    pthread_mutex_unlock(&points->mutex);
    walrus_point_release(held->point);
    points_leave_log(points);
    free(held);
}
