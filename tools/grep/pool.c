#include "tools/grep/pool.h"

#include <sched.h>
#include <signal.h>
#include <sys/param.h>

static void search_next_locked(struct pool *pool, struct matcher *matcher)
{
    struct chunk *chunk = &pool->chunks[pool->begun++ % pool->size];

    pthread_mutex_unlock(&pool->lock);
    chunk_search(chunk, pool->selection, matcher);
    pthread_mutex_lock(&pool->lock);
    chunk->is_searched = true;
    pthread_cond_signal(&pool->was_searched);
}

static void *help(void *argument)
{
    struct pool *pool = argument;
    struct matcher matcher = {&pool->selection->pattern};

    pthread_mutex_lock(&pool->lock);
    while (!pool->is_ending) {
        if (pool->begun < pool->added)
            search_next_locked(pool, &matcher);
        else
            pthread_cond_wait(&pool->was_added, &pool->lock);
    }
    pthread_mutex_unlock(&pool->lock);
    matcher_free(&matcher);
    return NULL;
}

/* Signals must interrupt the main thread. If a helper cannot start, the search is only slower. */
void pool_begin(struct pool *pool, const struct selection *selection)
{
    cpu_set_t cpus;
    sigset_t all;
    sigset_t before;
    const unsigned threads = sched_getaffinity(0, sizeof(cpus), &cpus) == 0
                                 ? MIN((unsigned)CPU_COUNT(&cpus), POOL_THREADS_MAX)
                                 : POOL_THREADS_MAX;

    *pool = (struct pool){.selection = selection,
                          .matcher = {&selection->pattern},
                          .size = threads * POOL_CHUNKS_PER_THREAD,
                          .lock = PTHREAD_MUTEX_INITIALIZER,
                          .was_added = PTHREAD_COND_INITIALIZER,
                          .was_searched = PTHREAD_COND_INITIALIZER};
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    while (pool->helper_count + 1 < threads &&
           pthread_create(&pool->helpers[pool->helper_count], NULL, help, pool) == 0)
        pool->helper_count++;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void pool_end(struct pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    pool->is_ending = true;
    pthread_cond_broadcast(&pool->was_added);
    pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < pool->helper_count; i++)
        pthread_join(pool->helpers[i], NULL);
    for (unsigned i = 0; i < pool->size; i++)
        chunk_free(&pool->chunks[i]);
    matcher_free(&pool->matcher);
}

struct chunk *pool_vacant(struct pool *pool)
{
    struct chunk *chunk = &pool->chunks[pool->added % pool->size];

    if (pool->added - pool->returned == pool->size)
        return NULL;
    buffer_clear(&chunk->text);
    return chunk;
}

void pool_add(struct pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    pool->chunks[pool->added++ % pool->size].is_searched = false;
    pthread_cond_signal(&pool->was_added);
    pthread_mutex_unlock(&pool->lock);
}

struct chunk *pool_take(struct pool *pool)
{
    struct chunk *chunk = &pool->chunks[pool->returned % pool->size];

    if (pool->returned == pool->added)
        return NULL;
    pthread_mutex_lock(&pool->lock);
    while (!chunk->is_searched) {
        if (pool->begun < pool->added)
            search_next_locked(pool, &pool->matcher);
        else
            pthread_cond_wait(&pool->was_searched, &pool->lock);
    }
    pthread_mutex_unlock(&pool->lock);
    pool->returned++;
    return chunk;
}
