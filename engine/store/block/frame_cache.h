/*
 * frame_cache.h - decoded frames and indexes of packs, which all readers of a log share. It also keeps the
 * checksums of long entries (read/long_entry.h).
 *
 * The cache bounds the memory that reading takes, whatever the number of topics and readers: it keeps at most
 * FRAME_CACHE_BYTES, and lets only a few threads decode at once. Its locks are leaves, and are never held over I/O.
 */
#ifndef WALRUS_STORE_FRAME_CACHE_H
#define WALRUS_STORE_FRAME_CACHE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/thread.h"
#include "format/pack_frame.h"

#define FRAME_CACHE_BYTES ((size_t)16 << 20)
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

enum frame_ahead_state { FRAME_AHEAD_IDLE, FRAME_AHEAD_RESERVED, FRAME_AHEAD_ASKED, FRAME_AHEAD_UNDER_WAY };

/*
 * A thread that decodes the stream which a sequential reader needs next. The reader brings the stored bytes, so the
 * thread does no I/O and holds no block.
 */
struct frame_ahead {
    struct worker_thread worker;
    pthread_cond_t done;
    /* worker.lock; until the state is FRAME_AHEAD_IDLE again, only the reader and then the thread use the decoder */
    enum frame_ahead_state state;
    struct frame_key key;
    struct frame_origin origin;
    struct pack_frame frame;
    struct frame_decoder *decoder;
};

struct frame_cache {
    struct frame_ahead ahead;
    _Atomic uint64_t decoded_frames; /* since the open */
    pthread_mutex_t lock;
    pthread_cond_t decoder_returned;
    /* lock */
    struct cached_part *by_key;
    struct cached_part *by_use; /* the least recently used comes first */
    size_t bytes;
    struct cached_part *spare; /* the memory of a whole frame, kept to save page faults */
    struct frame_decoder *idle_decoders;
    unsigned busy_decoders;
};

void frame_cache_init(struct frame_cache *cache);
void frame_cache_fini(struct frame_cache *cache);

/* Returns the part with a reference, or NULL. */
struct cached_part *frame_cache_find(struct frame_cache *cache, const struct frame_key *key);
/* Returns a part of `size` bytes with a reference, which the caller fills. NULL when out of memory. */
struct cached_part *frame_cache_allocate(struct frame_cache *cache, size_t size);
/* Lets others find a filled part. The caller keeps its reference. */
void frame_cache_add(struct frame_cache *cache, const struct frame_key *key, struct cached_part *part);
void frame_cache_release(struct frame_cache *cache, struct cached_part *part);
void *cached_part_bytes(struct cached_part *part);

/* Waits while FRAME_DECODERS_MAX are in use. NULL when out of memory. */
struct frame_decoder *frame_cache_take_decoder(struct frame_cache *cache);
void frame_cache_give_decoder(struct frame_cache *cache, struct frame_decoder *decoder);

/* Decodes decoder->stored. Returns a part with a struct frame_stream and a reference, or NULL when out of memory. */
struct cached_part *frame_cache_decode_stream(struct frame_cache *cache, struct frame_decoder *decoder,
                                              const struct frame_origin *origin, const struct pack_frame *frame);

/* Returns the buffer for the stored bytes of a frame, or NULL if the thread is busy or cannot be started. */
uint8_t *frame_ahead_reserve(struct frame_cache *cache);
/* One of these two must follow. After the first, the thread adds the frame's stream to the cache. */
void frame_ahead_ask(struct frame_cache *cache, const struct frame_key *key, const struct frame_origin *origin,
                     const struct pack_frame *frame);
void frame_ahead_cancel(struct frame_cache *cache);
/* For a reader that needs the part now: waits if the thread is decoding it, and withdraws it if that has not begun. */
void frame_ahead_settle(struct frame_cache *cache, const struct frame_key *key);

#endif
