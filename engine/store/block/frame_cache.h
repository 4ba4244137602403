/*
 * frame_cache.h - decoded frames and indexes of packs, which all readers of a log share. It also keeps the
 * checksums of long entries (read/long_entry.h).
 *
 * The cache bounds the memory that reading takes, whatever the number of topics and readers, and lets only a few
 * threads decode at once. Its lock is a leaf, and is never held over I/O.
 *
 * A frame is *unfinished* while a reader has stopped in its middle. Such frames have a budget of their own, because a
 * reader that loses its frame decodes it again for each small piece. One sequential reader thus needs
 * FRAME_CACHE_BYTES. Only reads at many places make the cache grow to FRAME_CACHE_BYTES_MAX.
 */
#ifndef WALRUS_STORE_FRAME_CACHE_H
#define WALRUS_STORE_FRAME_CACHE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/pack_frame.h"
#include "store/block/frame_ahead.h"

#define FRAME_CACHE_BYTES ((size_t)16 << 20)
#define FRAME_UNFINISHED_BYTES ((size_t)33 << 20) /* a whole frame for each of 64 readers */
#define FRAME_CACHE_BYTES_MAX ((size_t)40 << 20)
#define FRAME_DECODERS_MAX 4U

/* A place in a segment file is used only once, so a key never comes to mean other bytes. */
struct frame_key {
    uint64_t segment_id;
    uint64_t segment_offset;
    uint32_t seed;
    uint32_t part; /* the number of a frame, that number with FRAME_KEY_STREAM, FRAME_KEY_INDEX or FRAME_KEY_PIECES */
};

#define FRAME_KEY_STREAM 0x80000000U
#define FRAME_KEY_INDEX UINT32_MAX
#define FRAME_KEY_PIECES (UINT32_MAX - 1)

struct cached_part;

struct frame_decoder {
    struct frame_coder *coder;
    struct frame_decoder *next_idle;
    uint8_t stored[FRAME_STORED_MAX];
};

struct part_list {
    struct cached_part *parts; /* the least recently used comes first */
    size_t bytes;
};

struct frame_cache {
    struct frame_ahead ahead;
    _Atomic uint64_t decoded_frames; /* since the open */
    pthread_mutex_t lock;
    pthread_cond_t decoder_returned;
    /* lock */
    struct cached_part *by_key;
    struct part_list unfinished;
    struct part_list others;
    uint64_t added_bytes;                            /* since the open; the clock by which parts grow old */
    struct cached_part *job_parts[FRAME_AHEAD_JOBS]; /* what each job of `ahead` fills; NULL: the job is free */
    struct cached_part *spares;                      /* the memory of whole frames, kept to save page faults */
    unsigned spare_count;
    struct frame_decoder *idle_decoders;
    unsigned busy_decoders;
    bool is_in_use; /* a reader has looked for a frame since the last frame_cache_free_if_idle() */
};

void frame_cache_init(struct frame_cache *cache);
void frame_cache_fini(struct frame_cache *cache);

/* Frees the frames and the memory for decoding, unless a reader has looked for a frame since the last call. */
void frame_cache_free_if_idle(struct frame_cache *cache);

/* Returns the part with a reference, or NULL. */
struct cached_part *frame_cache_find(struct frame_cache *cache, const struct frame_key *key);
/* Returns a part of `size` bytes with a reference, which the caller fills. NULL when out of memory. */
struct cached_part *frame_cache_allocate(struct frame_cache *cache, size_t size);
/* Lets others find a filled part. The caller keeps its reference. */
void frame_cache_add(struct frame_cache *cache, const struct frame_key *key, struct cached_part *part);
void frame_cache_release(struct frame_cache *cache, struct cached_part *part);
/* Releases a frame after a read, and notes whether that reader is finished with it. */
void frame_cache_release_frame(struct frame_cache *cache, struct cached_part *part, bool is_finished);
/* Notes that a reader has gone on to the next frame. */
void frame_cache_finish(struct frame_cache *cache, const struct frame_key *key);
void *cached_part_bytes(struct cached_part *part);
/* Whether the part was allocated with a size of 0. */
bool cached_part_is_empty(const struct cached_part *part);

/* Waits while FRAME_DECODERS_MAX are in use. NULL when out of memory. */
struct frame_decoder *frame_cache_take_decoder(struct frame_cache *cache);
void frame_cache_give_decoder(struct frame_cache *cache, struct frame_decoder *decoder);

/* Decodes decoder->stored. Returns a part with a struct frame_stream and a reference, or NULL when out of memory. */
struct cached_part *frame_cache_decode_stream(struct frame_cache *cache, struct frame_decoder *decoder,
                                              const struct frame_origin *origin, const struct pack_frame *frame);

/* frame_ahead_depth(), for any thread. */
unsigned frame_cache_ahead_depth(struct frame_cache *cache, const struct frame_run *frame);

/*
 * Reserves a job that decodes a frame ahead. The caller reads the frame into job->stored, and then calls
 * frame_ahead_ask() or frame_cache_cancel_job(). Returns 0, -EEXIST if the frame is decoded or queued already, -EBUSY
 * or -ENOMEM.
 */
int frame_cache_reserve_job(struct frame_cache *cache, const struct frame_key *key, const struct frame_origin *origin,
                            const struct pack_frame *frame, struct frame_job **job);
void frame_cache_cancel_job(struct frame_cache *cache, struct frame_job *job);

/*
 * For a reader that needs the frame now: runs the frame's job, if it has one. If another thread is running that job,
 * the reader runs the next one instead. It never waits, so the frame may still be missing afterwards.
 */
void frame_cache_catch_up(struct frame_cache *cache, const struct frame_key *key);

#endif
