#include "store/block/frame_cache.h"

#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include "base/bytes.h"

struct cached_part {
    struct frame_key key;
    UT_hash_handle hh;
    struct cached_part *prev, *next;
    unsigned references; /* the cache has one while the part can be found */
    size_t capacity;
    _Alignas(max_align_t) uint8_t bytes[];
};

void frame_cache_init(struct frame_cache *cache)
{
    *cache = (struct frame_cache){0};
    pthread_mutex_init(&cache->lock, NULL);
    pthread_cond_init(&cache->decoder_returned, NULL);
    worker_thread_init(&cache->ahead.worker, "walrus-unpack");
    pthread_cond_init(&cache->ahead.done, NULL);
}

static void release_locked(struct frame_cache *cache, struct cached_part *part)
{
    if (--part->references > 0)
        return;
    if (part->capacity == FRAME_PLAIN_MAX && !cache->spare)
        cache->spare = part;
    else
        free(part);
}

static void evict_oldest_locked(struct frame_cache *cache)
{
    struct cached_part *part = cache->by_use;
    DL_DELETE(cache->by_use, part);
    HASH_DELETE(hh, cache->by_key, part);
    cache->bytes -= sizeof(*part) + part->capacity;
    release_locked(cache, part);
}

static void destroy_decoder(struct frame_decoder *decoder)
{
    if (decoder)
        frame_coder_destroy(decoder->coder);
    free(decoder);
}

void frame_cache_fini(struct frame_cache *cache)
{
    worker_thread_end(&cache->ahead.worker);
    worker_thread_fini(&cache->ahead.worker);
    pthread_cond_destroy(&cache->ahead.done);
    destroy_decoder(cache->ahead.decoder);
    while (cache->by_use && cache->by_key)
        evict_oldest_locked(cache);
    free(cache->spare);
    while (cache->idle_decoders) {
        struct frame_decoder *decoder = cache->idle_decoders;
        cache->idle_decoders = decoder->next_idle;
        destroy_decoder(decoder);
    }
    pthread_cond_destroy(&cache->decoder_returned);
    pthread_mutex_destroy(&cache->lock);
}

struct cached_part *frame_cache_find(struct frame_cache *cache, const struct frame_key *key)
{
    struct cached_part *part = NULL;
    pthread_mutex_lock(&cache->lock);
    HASH_FIND(hh, cache->by_key, key, sizeof(*key), part);
    if (part) {
        part->references++;
        DL_DELETE(cache->by_use, part);
        DL_APPEND(cache->by_use, part);
    }
    pthread_mutex_unlock(&cache->lock);
    return part;
}

struct cached_part *frame_cache_allocate(struct frame_cache *cache, size_t size)
{
    struct cached_part *part = NULL;
    bool is_whole_frame = size > FRAME_PLAIN_MAX / 2 && size <= FRAME_PLAIN_MAX;
    size_t capacity = is_whole_frame ? FRAME_PLAIN_MAX : size;
    if (is_whole_frame) {
        pthread_mutex_lock(&cache->lock);
        part = cache->spare;
        cache->spare = NULL;
        pthread_mutex_unlock(&cache->lock);
    }
    if (!part)
        part = malloc(sizeof(*part) + capacity);
    if (part)
        *part = (struct cached_part){.references = 1, .capacity = capacity};
    return part;
}

void frame_cache_add(struct frame_cache *cache, const struct frame_key *key, struct cached_part *part)
{
    struct cached_part *same = NULL;
    pthread_mutex_lock(&cache->lock);
    HASH_FIND(hh, cache->by_key, key, sizeof(*key), same);
    part->key = *key;
    if (!same)
        HASH_ADD(hh, cache->by_key, key, sizeof(*key), part);
    if (part->hh.tbl) {
        part->references++;
        DL_APPEND(cache->by_use, part);
        cache->bytes += sizeof(*part) + part->capacity;
    }
    while (cache->bytes > FRAME_CACHE_BYTES && cache->by_use && cache->by_key)
        evict_oldest_locked(cache);
    pthread_mutex_unlock(&cache->lock);
}

void frame_cache_release(struct frame_cache *cache, struct cached_part *part)
{
    pthread_mutex_lock(&cache->lock);
    release_locked(cache, part);
    pthread_mutex_unlock(&cache->lock);
}

void *cached_part_bytes(struct cached_part *part)
{
    return part->bytes;
}

static struct frame_decoder *create_decoder(void)
{
    struct frame_decoder *decoder = malloc(sizeof(*decoder));
    if (!decoder)
        return NULL;
    decoder->coder = frame_coder_create();
    if (decoder->coder)
        return decoder;
    free(decoder);
    return NULL;
}

struct frame_decoder *frame_cache_take_decoder(struct frame_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    while (cache->busy_decoders == FRAME_DECODERS_MAX)
        pthread_cond_wait(&cache->decoder_returned, &cache->lock);
    struct frame_decoder *decoder = cache->idle_decoders;
    if (decoder)
        cache->idle_decoders = decoder->next_idle;
    else
        decoder = create_decoder();
    if (decoder)
        cache->busy_decoders++;
    else
        pthread_cond_signal(&cache->decoder_returned); /* the next waiter may have more luck */
    pthread_mutex_unlock(&cache->lock);
    return decoder;
}

void frame_cache_give_decoder(struct frame_cache *cache, struct frame_decoder *decoder)
{
    pthread_mutex_lock(&cache->lock);
    decoder->next_idle = cache->idle_decoders;
    cache->idle_decoders = decoder;
    cache->busy_decoders--;
    pthread_cond_signal(&cache->decoder_returned);
    pthread_mutex_unlock(&cache->lock);
}

struct cached_part *frame_cache_decode_stream(struct frame_cache *cache, struct frame_decoder *decoder,
                                              const struct frame_origin *origin, const struct pack_frame *frame)
{
    const size_t capacity = min_u64(sizeof(struct frame_stream) + frame->plain_bytes, FRAME_PLAIN_MAX);
    struct cached_part *part = frame_cache_allocate(cache, capacity);
    if (!part)
        return NULL;
    struct frame_stream *stream = cached_part_bytes(part);
    int rc = frame_decode_stream(decoder->coder, origin, frame, decoder->stored, stream, capacity);
    if (stream->size > 0) {
        atomic_fetch_add(&cache->decoded_frames, 1);
        return part;
    }
    /* A small part remembers that the frame has no stream. */
    frame_cache_release(cache, part);
    part = rc == 0 ? frame_cache_allocate(cache, sizeof(*stream)) : NULL;
    if (part)
        memset(part->bytes, 0, sizeof(*stream));
    return part;
}

/* ---- decoding ahead ---- */

static void *run_ahead(void *argument)
{
    struct frame_cache *cache = argument;
    struct frame_ahead *ahead = &cache->ahead;
    pthread_mutex_lock(&ahead->worker.lock);
    while (!ahead->worker.ending) {
        if (ahead->state != FRAME_AHEAD_ASKED) {
            worker_thread_sleep_locked(&ahead->worker, UINT64_MAX);
            continue;
        }
        ahead->state = FRAME_AHEAD_UNDER_WAY;
        pthread_mutex_unlock(&ahead->worker.lock);
        struct cached_part *part = frame_cache_decode_stream(cache, ahead->decoder, &ahead->origin, &ahead->frame);
        if (part) {
            frame_cache_add(cache, &ahead->key, part);
            frame_cache_release(cache, part);
        }
        pthread_mutex_lock(&ahead->worker.lock);
        ahead->state = FRAME_AHEAD_IDLE;
        pthread_cond_broadcast(&ahead->done);
    }
    pthread_mutex_unlock(&ahead->worker.lock);
    return NULL;
}

uint8_t *frame_ahead_reserve(struct frame_cache *cache)
{
    struct frame_ahead *ahead = &cache->ahead;
    uint8_t *stored = NULL;
    pthread_mutex_lock(&ahead->worker.lock);
    if (!ahead->decoder)
        ahead->decoder = create_decoder();
    if (ahead->state == FRAME_AHEAD_IDLE && ahead->decoder &&
        worker_thread_ready_locked(&ahead->worker, run_ahead, cache)) {
        ahead->state = FRAME_AHEAD_RESERVED;
        stored = ahead->decoder->stored;
    }
    pthread_mutex_unlock(&ahead->worker.lock);
    return stored;
}

void frame_ahead_ask(struct frame_cache *cache, const struct frame_key *key, const struct frame_origin *origin,
                     const struct pack_frame *frame)
{
    struct frame_ahead *ahead = &cache->ahead;
    pthread_mutex_lock(&ahead->worker.lock);
    ahead->key = *key;
    ahead->origin = *origin;
    ahead->frame = *frame;
    ahead->state = FRAME_AHEAD_ASKED;
    pthread_mutex_unlock(&ahead->worker.lock);
    pthread_cond_signal(&ahead->worker.wake);
}

void frame_ahead_cancel(struct frame_cache *cache)
{
    pthread_mutex_lock(&cache->ahead.worker.lock);
    cache->ahead.state = FRAME_AHEAD_IDLE;
    pthread_mutex_unlock(&cache->ahead.worker.lock);
}

void frame_ahead_settle(struct frame_cache *cache, const struct frame_key *key)
{
    struct frame_ahead *ahead = &cache->ahead;
    pthread_mutex_lock(&ahead->worker.lock);
    while (ahead->state == FRAME_AHEAD_UNDER_WAY && memcmp(&ahead->key, key, sizeof(*key)) == 0)
        pthread_cond_wait(&ahead->done, &ahead->worker.lock);
    if (ahead->state == FRAME_AHEAD_ASKED && memcmp(&ahead->key, key, sizeof(*key)) == 0)
        ahead->state = FRAME_AHEAD_IDLE;
    pthread_mutex_unlock(&ahead->worker.lock);
}
