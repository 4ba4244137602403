#include "store/pack/pack_encoder.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/thread.h"

#define LOOK_NS UINT64_C(20000000) /* how often the waiting thread looks whether the round is to be cut short */

struct pack_encoder {
    struct pack_builder *builder;
    struct worker_thread worker;
    pthread_cond_t finished;
    /* the worker's lock */
    const struct pack_source *source; /* NULL: there is no work */
    int result;
};

struct pack_encoder *pack_encoder_create(void)
{
    struct pack_encoder *encoder = calloc(1, sizeof(*encoder));
    if (!encoder)
        return NULL;
    encoder->builder = pack_builder_create();
    if (!encoder->builder) {
        free(encoder);
        return NULL;
    }
    worker_thread_init(&encoder->worker, "walrus-encoder");
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&encoder->finished, &attributes);
    pthread_condattr_destroy(&attributes);
    return encoder;
}

static void set_policy_locked(struct pack_encoder *encoder, int policy)
{
    if (encoder->worker.running)
        (void)pthread_setschedparam(encoder->worker.thread, policy, &(struct sched_param){0});
}

/*
 * On a busy machine, the thread can take seconds to notice that it should stop. The kernel lets only a privileged
 * process raise its priority again.
 */
static void hurry_locked(struct pack_encoder *encoder)
{
    set_policy_locked(encoder, SCHED_OTHER);
}

void pack_encoder_destroy(struct pack_encoder *encoder)
{
    if (!encoder)
        return;
    pthread_mutex_lock(&encoder->worker.lock);
    hurry_locked(encoder);
    pthread_mutex_unlock(&encoder->worker.lock);
    worker_thread_end(&encoder->worker);
    worker_thread_fini(&encoder->worker);
    pthread_cond_destroy(&encoder->finished);
    pack_builder_destroy(encoder->builder);
    free(encoder);
}

struct pack_builder *pack_encoder_builder(struct pack_encoder *encoder)
{
    return encoder->builder;
}

static void *run(void *argument)
{
    struct pack_encoder *encoder = argument;
    struct worker_thread *worker = &encoder->worker;
    pthread_mutex_lock(&worker->lock);
    while (!worker->ending) {
        const struct pack_source *source = encoder->source;
        if (!source) {
            worker_thread_sleep_locked(worker, UINT64_MAX);
            continue;
        }
        pthread_mutex_unlock(&worker->lock);
        int result = pack_builder_encode(encoder->builder, source);
        pthread_mutex_lock(&worker->lock);
        encoder->result = result;
        encoder->source = NULL;
        pthread_cond_signal(&encoder->finished);
    }
    pthread_mutex_unlock(&worker->lock);
    return NULL;
}

int pack_encoder_run(struct pack_encoder *encoder, const struct pack_source *source, bool in_background)
{
    struct worker_thread *worker = &encoder->worker;
    pthread_mutex_lock(&worker->lock);
    if (!in_background || !worker_thread_ready_locked(worker, run, encoder)) {
        pthread_mutex_unlock(&worker->lock);
        return pack_builder_encode(encoder->builder, source);
    }
    set_policy_locked(encoder, SCHED_IDLE);
    encoder->source = source;
    pthread_cond_signal(&worker->wake);
    while (encoder->source) {
        uint64_t until_ns = clock_monotonic_ns() + LOOK_NS;
        const struct timespec until = {(time_t)(until_ns / 1000000000U), (long)(until_ns % 1000000000U)};
        (void)pthread_cond_timedwait(&encoder->finished, &worker->lock, &until);
        if (source->stops && atomic_load(source->stops) != 0)
            hurry_locked(encoder);
    }
    int result = encoder->result;
    pthread_mutex_unlock(&worker->lock);
    return result;
}
