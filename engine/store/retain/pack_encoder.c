#include "store/retain/pack_encoder.h"

#include <stdlib.h>

#include "base/thread.h"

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
    pthread_cond_init(&encoder->finished, NULL);
    return encoder;
}

void pack_encoder_destroy(struct pack_encoder *encoder)
{
    if (!encoder)
        return;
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
    (void)pthread_setschedparam(pthread_self(), SCHED_IDLE, &(struct sched_param){0});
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
    encoder->source = source;
    pthread_cond_signal(&worker->wake);
    while (encoder->source)
        pthread_cond_wait(&encoder->finished, &worker->lock);
    int result = encoder->result;
    pthread_mutex_unlock(&worker->lock);
    return result;
}
