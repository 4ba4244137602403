#include "fs/reclaim.h"

#include <errno.h>
#include <malloc.h>

#include "fs/callers/tail_hold.h"
#include "fs/state/fs_state.h"
#include "service/base/clock.h"
#include "service/base/spare.h"

#define ROUND_SECONDS 2

/* Of the C library's memory for threads, and from which size on a block goes back to the kernel when it is freed. */
#define ARENAS_MAX 4
#define LARGE_BLOCK_BYTES (256 << 10)
#define NODE_LARGE_BLOCK_BYTES (2 << 20)
#define NODE_FREE_BYTES (16 << 20)

/*
 * By default each of up to eight arenas per CPU keeps what its threads once needed, and blocks as large as the largest
 * that was ever freed stay in them: dozens of threads whose needs come one after another then hold several times what
 * is in use.
 */
void reclaim_tune_malloc(void)
{
#ifdef __GLIBC__
    (void)mallopt(M_ARENA_MAX, ARENAS_MAX);
    (void)mallopt(M_MMAP_THRESHOLD, LARGE_BLOCK_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, LARGE_BLOCK_BYTES);
    /* malloc_trim() merges the fast bins into the end of a thread's arena, and does not give that end back. */
    (void)mallopt(M_MXFAST, 0);
#endif
}

/* Raft entries are larger than LARGE_BLOCK_BYTES. Mapping each copy anew would cost a third of a busy node's time. */
void reclaim_tune_malloc_for_cluster(void)
{
#ifdef __GLIBC__
    (void)mallopt(M_MMAP_THRESHOLD, NODE_LARGE_BLOCK_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, NODE_FREE_BYTES);
#endif
}

void reclaim_log_memory(struct service *log)
{
    service_log_release_memory(log);
    spare_release();
#ifdef __GLIBC__
    (void)malloc_trim(0); /* free() gives back only what lies at the end of an arena */
#endif
}

static void give_back(struct reclaim *reclaim)
{
    struct fs *fs = reclaim->fs;
    workers_shrink(&fs->changers);
    workers_shrink(&fs->readers);
    workers_shrink(&fs->appenders);
    workers_shrink(&fs->cachers);
    loop_free_spares(&fs->transport.loop);
    stale_nodes_prune(&reclaim->stale_nodes, fs);
    topic_uses_forget_ended(&fs->uses);
}

/* False: it is time to stop. Nobody else posts meanwhile, since nothing listens. */
static bool wait_a_round(struct reclaim *reclaim)
{
    /* Not sem_clockwait(), which ThreadSanitizer does not know. */
    const struct timespec until = timespec_of(realtime_ns() + ROUND_SECONDS * UINT64_C(1000000000));
    while (!atomic_load(&reclaim->stopping) && sem_timedwait(&reclaim->wake, &until) != 0 && errno == EINTR) {
    }
    return !atomic_load(&reclaim->stopping);
}

static void *reclaim_main(void *argument)
{
    struct reclaim *reclaim = argument;
    pthread_setname_np(pthread_self(), "walrus-reclaim");
    for (;;) {
        while (sem_wait(&reclaim->wake) != 0) {
        }
        if (!wait_a_round(reclaim)) {
            return NULL;
        }
        atomic_store(&reclaim->listens, true);
        if (tail_hold_tick(reclaim->fs)) {
            reclaim_note(reclaim);
        }
        give_back(reclaim);
    }
}

void reclaim_start(struct reclaim *reclaim, struct fs *fs)
{
    reclaim->fs = fs;
    /* One round in any case, for what opening the log has used. */
    sem_init(&reclaim->wake, 0, 1);
    reclaim->has_thread = pthread_create(&reclaim->thread, NULL, reclaim_main, reclaim) == 0;
}

void reclaim_stop(struct reclaim *reclaim)
{
    if (reclaim->has_thread) {
        atomic_store(&reclaim->stopping, true);
        sem_post(&reclaim->wake);
        pthread_join(reclaim->thread, NULL);
        reclaim->has_thread = false;
    }
}
