/*
 * pool.h - searches chunks on all cores, and gives them back in order.
 *
 * Only the main thread makes these calls, and only it uses the log. It searches too, whenever it would have to wait.
 */
#ifndef WALRUS_GREP_POOL_H
#define WALRUS_GREP_POOL_H

#include <pthread.h>

#include "tools/grep/chunk.h"

#define POOL_THREADS_MAX 16
#define POOL_CHUNKS_PER_THREAD 2

struct pool {
    const struct selection *selection;
    struct matcher matcher;                                         /* of the main thread */
    struct chunk chunks[POOL_THREADS_MAX * POOL_CHUNKS_PER_THREAD]; /* a ring of `size` */
    unsigned size;
    pthread_t helpers[POOL_THREADS_MAX];
    unsigned helper_count;
    uint64_t returned; /* chunks so far */

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t was_added;
    pthread_cond_t was_searched;
    uint64_t added;
    uint64_t begun;
    bool is_ending;
};

void pool_begin(struct pool *pool, const struct selection *selection);
void pool_end(struct pool *pool);

/* The chunk to fill next, with an empty text. NULL if all are in use. */
struct chunk *pool_vacant(struct pool *pool);

/* Has that chunk searched. */
void pool_add(struct pool *pool);

/* Waits for the oldest chunk, which is valid until the next call. NULL if there is none. */
struct chunk *pool_take(struct pool *pool);

#endif
