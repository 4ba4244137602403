#include "store/block/frame_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include "base/bytes.h"

/* The reader of an unfinished frame counts as gone once so much has been added since its last read. */
#define ABANDONED_BYTES (2 * FRAME_CACHE_BYTES_MAX)
#define SPARES_MAX FRAME_AHEAD_JOBS /* all jobs may be collected at once */

struct cached_part {
    struct frame_key key;
    UT_hash_handle hh;
    struct cached_part *prev, *next;
    struct part_list *list; /* NULL unless the part can be found */
    uint64_t used_at;       /* the cache's added_bytes */
    unsigned references;    /* the cache has one while the part can be found */
    size_t capacity;
    _Alignas(max_align_t) uint8_t bytes[];
};

void frame_cache_init(struct frame_cache *cache)
{
    *cache = (struct frame_cache){0};
    pthread_mutex_init(&cache->lock, NULL);
    pthread_cond_init(&cache->decoder_returned, NULL);
    frame_ahead_init(&cache->ahead);
}

static void release_locked(struct frame_cache *cache, struct cached_part *part)
{
    if (--part->references > 0)
        return;
    if (part->capacity != FRAME_PLAIN_MAX || cache->spare_count == SPARES_MAX) {
        free(part);
        return;
    }
    part->next = cache->spares;
    cache->spares = part;
    cache->spare_count++;
}

static size_t charge_of(const struct cached_part *part)
{
    return sizeof(*part) + part->capacity;
}

static void unlist_locked(struct part_list *list, struct cached_part *part)
{
    DL_DELETE(list->parts, part);
    list->bytes -= charge_of(part);
    part->list = NULL;
}

/* Makes the part the most recently used one of the list. */
static void enlist_locked(struct frame_cache *cache, struct cached_part *part, struct part_list *list)
{
    DL_APPEND(list->parts, part);
    list->bytes += charge_of(part);
    part->list = list;
    part->used_at = cache->added_bytes;
}

static void move_locked(struct frame_cache *cache, struct cached_part *part, struct part_list *list)
{
    unlist_locked(part->list, part);
    enlist_locked(cache, part, list);
}

static void evict_locked(struct frame_cache *cache, struct part_list *list, struct cached_part *part)
{
    unlist_locked(list, part);
    HASH_DELETE(hh, cache->by_key, part);
    release_locked(cache, part);
}

/* Returns false if the list is empty. */
static bool evict_oldest_locked(struct frame_cache *cache, struct part_list *list)
{
    struct cached_part *part = list->parts;
    if (!part || !cache->by_key)
        return false;
    evict_locked(cache, list, part);
    return true;
}

static bool has_abandoned_frame_locked(const struct frame_cache *cache)
{
    const struct cached_part *oldest = cache->unfinished.parts;
    return oldest && cache->added_bytes - oldest->used_at > ABANDONED_BYTES;
}

static void shrink_locked(struct frame_cache *cache)
{
    while (cache->unfinished.bytes > FRAME_UNFINISHED_BYTES || has_abandoned_frame_locked(cache)) {
        if (!evict_oldest_locked(cache, &cache->unfinished))
            return;
    }
    const size_t most = min_u64(FRAME_CACHE_BYTES, FRAME_CACHE_BYTES_MAX - cache->unfinished.bytes);
    while (cache->others.bytes > most && evict_oldest_locked(cache, &cache->others))
        continue;
}

static void destroy_decoder(struct frame_decoder *decoder)
{
    if (decoder)
        frame_coder_destroy(decoder->coder);
    free(decoder);
}

static void free_spares_locked(struct frame_cache *cache)
{
    while (cache->spares) {
        struct cached_part *part = cache->spares;
        cache->spares = part->next;
        free(part);
    }
    cache->spare_count = 0;
    while (cache->idle_decoders) {
        struct frame_decoder *decoder = cache->idle_decoders;
        cache->idle_decoders = decoder->next_idle;
        destroy_decoder(decoder);
    }
}

void frame_cache_fini(struct frame_cache *cache)
{
    frame_ahead_fini(&cache->ahead);
    for (size_t i = 0; i < FRAME_AHEAD_JOBS; i++)
        free(cache->job_parts[i]);
    while (evict_oldest_locked(cache, &cache->unfinished) || evict_oldest_locked(cache, &cache->others))
        continue;
    free_spares_locked(cache);
    pthread_cond_destroy(&cache->decoder_returned);
    pthread_mutex_destroy(&cache->lock);
}

static struct cached_part *find_locked(struct frame_cache *cache, const struct frame_key *key)
{
    struct cached_part *part = NULL;
    HASH_FIND(hh, cache->by_key, key, sizeof(*key), part);
    return part;
}

/* The cache gets a reference of its own, unless it has such a part already or is out of memory. */
static void add_locked(struct frame_cache *cache, struct cached_part *part)
{
    if (find_locked(cache, &part->key))
        return;
    HASH_ADD(hh, cache->by_key, key, sizeof(part->key), part);
    if (!part->hh.tbl)
        return;
    part->references++;
    cache->added_bytes += charge_of(part);
    enlist_locked(cache, part, &cache->others);
    shrink_locked(cache);
}

static struct cached_part *allocate(size_t capacity)
{
    struct cached_part *part = malloc(sizeof(*part) + capacity);
    if (part)
        *part = (struct cached_part){.references = 1, .capacity = capacity};
    return part;
}

/* Takes a part for which frame_decode_stream() has returned `result`. Returns the part to keep, or NULL. */
static struct cached_part *accept_stream_locked(struct frame_cache *cache, struct cached_part *part, int result)
{
    const struct frame_key key = part->key;
    const struct frame_stream *stream = cached_part_bytes(part);
    if (stream->size > 0) {
        atomic_fetch_add(&cache->decoded_frames, 1);
        return part;
    }
    release_locked(cache, part);
    if (result < 0)
        return NULL;
    /* A small part remembers that the frame has no stream. */
    part = allocate(sizeof(*stream));
    if (!part)
        return NULL;
    part->key = key;
    memset(part->bytes, 0, sizeof(*stream));
    return part;
}

/* Returns NULL for a frame that is not sound. Its reader then decodes it again, and deals with the damage. */
static struct cached_part *accept_records_locked(struct frame_cache *cache, struct cached_part *part, int verdict)
{
    if (verdict == FRAME_SOUND) {
        atomic_fetch_add(&cache->decoded_frames, 1);
        return part;
    }
    release_locked(cache, part);
    return nullptr;
}

/* Adds the frames that have been decoded ahead, and frees their jobs. */
static void collect_jobs_locked(struct frame_cache *cache)
{
    for (size_t i = 0; i < FRAME_AHEAD_JOBS; i++) {
        struct frame_job *job = &cache->ahead.jobs[i];
        if (atomic_load(&job->state) != FRAME_JOB_DONE)
            continue;
        struct cached_part *part = job->is_stream ? accept_stream_locked(cache, cache->job_parts[i], job->result)
                                                  : accept_records_locked(cache, cache->job_parts[i], job->result);
        cache->job_parts[i] = NULL;
        atomic_store(&job->state, FRAME_JOB_IDLE);
        if (part) {
            add_locked(cache, part);
            release_locked(cache, part);
        }
    }
}

static bool is_frame(const struct frame_key *key)
{
    return key->part != FRAME_KEY_INDEX && key->part != FRAME_KEY_PIECES;
}

/* The other parts are small, and the checksums of a long entry take long to get again. */
static void evict_frames_locked(struct frame_cache *cache, struct part_list *list)
{
    struct cached_part *part;
    struct cached_part *next;
    DL_FOREACH_SAFE(list->parts, part, next)
    {
        if (cache->by_key && is_frame(&part->key))
            evict_locked(cache, list, part);
    }
}

void frame_cache_free_if_idle(struct frame_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    if (!cache->is_in_use) {
        collect_jobs_locked(cache);
        evict_frames_locked(cache, &cache->unfinished);
        evict_frames_locked(cache, &cache->others);
        free_spares_locked(cache);
        for (size_t i = 0; i < FRAME_AHEAD_JOBS; i++) {
            if (!cache->job_parts[i]) {
                free(cache->ahead.jobs[i].stored);
                cache->ahead.jobs[i].stored = nullptr;
            }
        }
    }
    cache->is_in_use = false;
    pthread_mutex_unlock(&cache->lock);
}

struct cached_part *frame_cache_find(struct frame_cache *cache, const struct frame_key *key)
{
    pthread_mutex_lock(&cache->lock);
    cache->is_in_use |= is_frame(key);
    struct cached_part *part = find_locked(cache, key);
    if (!part) {
        collect_jobs_locked(cache);
        part = find_locked(cache, key);
    }
    if (part) {
        part->references++;
        move_locked(cache, part, part->list);
    }
    pthread_mutex_unlock(&cache->lock);
    return part;
}

static struct cached_part *allocate_locked(struct frame_cache *cache, size_t size)
{
    if (size <= FRAME_PLAIN_MAX / 2 || size > FRAME_PLAIN_MAX)
        return allocate(size);
    struct cached_part *part = cache->spares;
    if (!part)
        return allocate(FRAME_PLAIN_MAX);
    cache->spares = part->next;
    cache->spare_count--;
    *part = (struct cached_part){.references = 1, .capacity = FRAME_PLAIN_MAX};
    return part;
}

struct cached_part *frame_cache_allocate(struct frame_cache *cache, size_t size)
{
    pthread_mutex_lock(&cache->lock);
    struct cached_part *part = allocate_locked(cache, size);
    pthread_mutex_unlock(&cache->lock);
    return part;
}

void frame_cache_add(struct frame_cache *cache, const struct frame_key *key, struct cached_part *part)
{
    pthread_mutex_lock(&cache->lock);
    part->key = *key;
    add_locked(cache, part);
    pthread_mutex_unlock(&cache->lock);
}

void frame_cache_release(struct frame_cache *cache, struct cached_part *part)
{
    pthread_mutex_lock(&cache->lock);
    release_locked(cache, part);
    pthread_mutex_unlock(&cache->lock);
}

void frame_cache_release_frame(struct frame_cache *cache, struct cached_part *part, bool is_finished)
{
    struct part_list *list = is_finished ? &cache->others : &cache->unfinished;
    pthread_mutex_lock(&cache->lock);
    if (part->list && part->list != list) {
        move_locked(cache, part, list);
        shrink_locked(cache);
    }
    release_locked(cache, part);
    pthread_mutex_unlock(&cache->lock);
}

void frame_cache_finish(struct frame_cache *cache, const struct frame_key *key)
{
    pthread_mutex_lock(&cache->lock);
    struct cached_part *part = find_locked(cache, key);
    if (part && part->list == &cache->unfinished) {
        move_locked(cache, part, &cache->others);
        shrink_locked(cache);
    }
    pthread_mutex_unlock(&cache->lock);
}

void *cached_part_bytes(struct cached_part *part)
{
    return part->bytes;
}

bool cached_part_is_empty(const struct cached_part *part)
{
    return part->capacity == 0;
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

/* Returns NULL if all decoders are busy, or when out of memory. */
static struct frame_decoder *try_decoder_locked(struct frame_cache *cache)
{
    if (cache->busy_decoders == FRAME_DECODERS_MAX)
        return NULL;
    struct frame_decoder *decoder = cache->idle_decoders;
    if (decoder)
        cache->idle_decoders = decoder->next_idle;
    else
        decoder = create_decoder();
    if (decoder)
        cache->busy_decoders++;
    return decoder;
}

struct frame_decoder *frame_cache_take_decoder(struct frame_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    while (cache->busy_decoders == FRAME_DECODERS_MAX)
        pthread_cond_wait(&cache->decoder_returned, &cache->lock);
    struct frame_decoder *decoder = try_decoder_locked(cache);
    if (!decoder)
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

static size_t stream_capacity(const struct pack_frame *frame)
{
    return min_u64(sizeof(struct frame_stream) + frame->plain_bytes, FRAME_PLAIN_MAX);
}

struct cached_part *frame_cache_decode_stream(struct frame_cache *cache, struct frame_decoder *decoder,
                                              const struct frame_origin *origin, const struct pack_frame *frame)
{
    const size_t capacity = stream_capacity(frame);
    struct cached_part *part = frame_cache_allocate(cache, capacity);
    if (!part)
        return NULL;
    int rc = frame_decode_stream(decoder->coder, origin, frame, decoder->stored, cached_part_bytes(part), capacity);
    pthread_mutex_lock(&cache->lock);
    part = accept_stream_locked(cache, part, rc);
    pthread_mutex_unlock(&cache->lock);
    return part;
}

/* ---- decoding ahead ---- */

unsigned frame_cache_ahead_depth(struct frame_cache *cache, const struct frame_run *frame)
{
    pthread_mutex_lock(&cache->lock);
    unsigned depth = frame_ahead_depth(&cache->ahead, frame);
    pthread_mutex_unlock(&cache->lock);
    return depth;
}

static struct frame_job *find_job_locked(struct frame_cache *cache, const struct frame_key *key)
{
    for (size_t i = 0; i < FRAME_AHEAD_JOBS; i++) {
        if (cache->job_parts[i] && memcmp(&cache->job_parts[i]->key, key, sizeof(*key)) == 0)
            return &cache->ahead.jobs[i];
    }
    return NULL;
}

/* Returns the number of a free job for the frame, -EEXIST or -EBUSY. */
static int choose_job_locked(struct frame_cache *cache, const struct frame_key *key)
{
    collect_jobs_locked(cache);
    if (find_locked(cache, key) || find_job_locked(cache, key))
        return -EEXIST;
    for (int i = 0; i < (int)FRAME_AHEAD_JOBS; i++) {
        if (!cache->job_parts[i])
            return i;
    }
    return -EBUSY;
}

int frame_cache_reserve_job(struct frame_cache *cache, const struct frame_key *key, const struct frame_origin *origin,
                            const struct pack_frame *frame, struct frame_job **job)
{
    const bool is_stream = (key->part & FRAME_KEY_STREAM) != 0;
    const size_t capacity = is_stream ? stream_capacity(frame) : frame->plain_bytes;
    pthread_mutex_lock(&cache->lock);
    const int number = choose_job_locked(cache, key);
    struct cached_part *part = number >= 0 ? allocate_locked(cache, capacity) : NULL;
    if (part) {
        part->key = *key;
        cache->job_parts[number] = part;
    }
    pthread_mutex_unlock(&cache->lock);
    if (number < 0)
        return number;
    if (!part)
        return -ENOMEM;
    *job = &cache->ahead.jobs[number];
    if (!frame_ahead_prepare(&cache->ahead, *job)) {
        frame_cache_cancel_job(cache, *job);
        return -ENOMEM;
    }
    (*job)->origin = *origin;
    (*job)->frame = *frame;
    (*job)->is_stream = is_stream;
    (*job)->decoded = cached_part_bytes(part);
    (*job)->capacity = capacity;
    return 0;
}

void frame_cache_cancel_job(struct frame_cache *cache, struct frame_job *job)
{
    struct cached_part **part = &cache->job_parts[job - cache->ahead.jobs];
    pthread_mutex_lock(&cache->lock);
    release_locked(cache, *part);
    *part = NULL;
    pthread_mutex_unlock(&cache->lock);
}

void frame_cache_catch_up(struct frame_cache *cache, const struct frame_key *key)
{
    pthread_mutex_lock(&cache->lock);
    struct frame_job *job = find_job_locked(cache, key);
    struct frame_decoder *decoder = job ? try_decoder_locked(cache) : NULL;
    pthread_mutex_unlock(&cache->lock);
    if (!decoder)
        return;
    /* The job may have passed to another frame meanwhile. Running it is then of use to that frame's reader. */
    if (!frame_job_try(job, decoder->coder) && atomic_load(&job->state) == FRAME_JOB_DECODING)
        (void)frame_ahead_run_next(&cache->ahead, decoder->coder);
    frame_cache_give_decoder(cache, decoder);
}
