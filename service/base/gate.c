/*
 * gate.c - pauses the mutations of a log, at almost no cost while there is no pause.
 *
 * A mutation counts itself in, and then looks whether the gate is closed. The closer closes the gate, and then waits
 * until all counts are 0. If a slow mutation keeps it waiting, the closer opens the gate for a moment and tries again,
 * so that the other mutations are not held up for as long.
 */
#include "service/base/gate.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/clock.h"

#define LANE_BITS 6
#define LANES (1U << LANE_BITS)
#define LOOK_PAUSE_NS 100000L
#define FIRST_LOOKS 50 /* about 5 ms */
#define REOPEN_MS 20   /* for the mutations that queued up behind a slow mutation */

/* Threads count themselves on different cache lines. */
struct lane {
    _Alignas(64) atomic_uint inside;
};

struct gate {
    struct lane lanes[LANES];
    atomic_bool closed;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool has_closer; /* guarded by mutex */
};

/* Thread ids are addresses at equal distances, which a product with the golden ratio spreads evenly. */
static atomic_uint *own_count(struct gate *gate)
{
    uint64_t hash = ((uint64_t)pthread_self() >> 12) * UINT64_C(0x9e3779b97f4a7c15);
    return &gate->lanes[hash >> (64 - LANE_BITS)].inside;
}

struct gate *gate_create(void)
{
    struct gate *gate = aligned_alloc(_Alignof(struct gate), sizeof *gate);
    if (gate != NULL) {
        memset(gate, 0, sizeof *gate);
        pthread_mutex_init(&gate->mutex, NULL);
        pthread_cond_init(&gate->changed, NULL);
    }
    return gate;
}

void gate_destroy(struct gate *gate)
{
    if (gate == NULL)
        return;
    pthread_cond_destroy(&gate->changed);
    pthread_mutex_destroy(&gate->mutex);
    free(gate);
}

bool gate_enter(struct gate *gate, bool may_wait)
{
    atomic_uint *inside = own_count(gate);
    for (;;) {
        /* Both sequentially consistent: either this thread sees the gate closed, or the closer sees this thread. */
        ++*inside;
        if (!gate->closed)
            return true;
        --*inside;
        if (!may_wait)
            return false;
        pthread_mutex_lock(&gate->mutex);
        while (gate->closed)
            pthread_cond_wait(&gate->changed, &gate->mutex);
        pthread_mutex_unlock(&gate->mutex);
    }
}

void gate_leave(struct gate *gate)
{
    unsigned inside = atomic_fetch_sub_explicit(own_count(gate), 1, memory_order_release);
    assert(inside > 0); /* otherwise a later pause could miss a mutation */
}

static bool becomes_empty(struct gate *gate, unsigned long looks)
{
    size_t lane = 0;
    while (lane < LANES) {
        if (gate->lanes[lane].inside == 0)
            lane++;
        else if (looks-- > 0)
            nanosleep(&(struct timespec){.tv_nsec = LOOK_PAUSE_NS}, NULL);
        else
            return false;
    }
    return true;
}

static void let_through(struct gate *gate, bool keeps_closer)
{
    pthread_mutex_lock(&gate->mutex);
    gate->closed = false;
    gate->has_closer = keeps_closer;
    pthread_cond_broadcast(&gate->changed);
    pthread_mutex_unlock(&gate->mutex);
}

void gate_close(struct gate *gate)
{
    pthread_mutex_lock(&gate->mutex);
    while (gate->has_closer)
        pthread_cond_wait(&gate->changed, &gate->mutex);
    gate->has_closer = true;
    pthread_mutex_unlock(&gate->mutex);
    /* Each attempt is a little longer, so that the gate closes even if every mutation is slow. */
    for (unsigned long looks = FIRST_LOOKS;; looks += looks / 8) {
        gate->closed = true;
        if (becomes_empty(gate, looks))
            return;
        let_through(gate, true);
        sleep_ms(REOPEN_MS);
    }
}

void gate_open(struct gate *gate)
{
    let_through(gate, false);
}
