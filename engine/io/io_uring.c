/*
 * io_uring.c - the writes of a batch, or the reads of many blocks, as one submission.
 *
 * What can fail, and what then: no ring (forbidden, no memory): the pool is not made and system calls serve instead. A
 * request comes back short or with an error: its raw result goes to the caller, which finishes or reports it. A
 * submission is not atomic and is not taken to be: the batch's commit mark makes it so.
 */
#include "io/io_fd.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <liburing.h>

#include "base/clock.h"

#define RING_ENTRIES 64u
#define POOL_RINGS 16
#define SPIN_NS 100000u

struct uring_pool {
    pthread_mutex_t lock;
    /* lock */
    struct io_uring *idle[POOL_RINGS];
    int idle_count;
};

/* The library maps a ring's memory by system calls that the thread sanitizer does not see: it must be told that a new
 * ring's memory is no longer the old one's. The key is any address that all agree on. */
#if defined(__SANITIZE_THREAD__)
void __tsan_acquire(void *address);
void __tsan_release(void *address);
static void ring_memory_comes(void)
{
    __tsan_acquire((void *)(uintptr_t)ring_memory_comes);
}
static void ring_memory_goes(void)
{
    __tsan_release((void *)(uintptr_t)ring_memory_comes);
}
#else
static void ring_memory_comes(void)
{
}
static void ring_memory_goes(void)
{
}
#endif

/* From here on the ring reads and writes, and nothing else, whoever comes to submit to it. 0 or a negated errno. */
static int ring_restrict(struct io_uring *ring)
{
    struct io_uring_restriction allowed[] = {
        {.opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_READV},
        {.opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_WRITEV},
    };
    /* Not by the library, which does not show its calls for it (2.3). */
    int fd = ring->ring_fd;
    if (syscall(SYS_io_uring_register, fd, IORING_REGISTER_RESTRICTIONS, allowed, 2) < 0 ||
        syscall(SYS_io_uring_register, fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0) < 0)
        return -errno;
    return 0;
}

/* A ring of its own kind of restriction needs Linux 5.10: 0, or a negated errno with no ring made. */
static int ring_init(struct io_uring *ring, unsigned flags)
{
    int rc = io_uring_queue_init(RING_ENTRIES, ring, flags | IORING_SETUP_R_DISABLED);
    if (rc < 0)
        return rc;
    rc = ring_restrict(ring);
    if (rc < 0)
        io_uring_queue_exit(ring);
    return rc;
}

struct io_uring *uring_ring_create(int *error)
{
    struct io_uring *ring = calloc(1, sizeof(*ring));
    if (!ring) {
        *error = ENOMEM;
        return NULL;
    }
    /* A ring moves between threads (never two at once), which SINGLE_ISSUER would forbid. COOP_TASKRUN spares the
     * interrupt, and with TASKRUN_FLAG a peek still finds each completion. */
    int rc = ring_init(ring, IORING_SETUP_COOP_TASKRUN | IORING_SETUP_TASKRUN_FLAG);
    if (rc == -EINVAL)
        rc = ring_init(ring, 0);
    if (rc == -EINVAL)
        rc = io_uring_queue_init(RING_ENTRIES, ring, 0);
    if (rc < 0) {
        free(ring);
        *error = -rc;
        return NULL;
    }
    ring_memory_comes();
    return ring;
}

void uring_ring_destroy(struct io_uring *ring)
{
    ring_memory_goes();
    io_uring_queue_exit(ring);
    free(ring);
}

struct uring_pool *uring_pool_create(char *reason, size_t reason_size)
{
    int error = ENOMEM;
    struct uring_pool *pool = calloc(1, sizeof(*pool));
    struct io_uring *ring = pool ? uring_ring_create(&error) : NULL;
    if (!ring) {
        char text[80];
        snprintf(reason, reason_size, "io_uring_setup: %s", strerror_r(error, text, sizeof(text)));
        free(pool);
        return NULL;
    }
    pthread_mutex_init(&pool->lock, NULL);
    pool->idle[pool->idle_count++] = ring;
    return pool;
}

void uring_pool_destroy(struct uring_pool *pool)
{
    if (!pool)
        return;
    while (pool->idle_count > 0)
        uring_ring_destroy(pool->idle[--pool->idle_count]);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

static struct io_uring *take_ring(struct uring_pool *pool, int *error)
{
    struct io_uring *ring = NULL;
    pthread_mutex_lock(&pool->lock);
    if (pool->idle_count > 0)
        ring = pool->idle[--pool->idle_count];
    pthread_mutex_unlock(&pool->lock);
    return ring ? ring : uring_ring_create(error);
}

static void give_ring(struct uring_pool *pool, struct io_uring *ring)
{
    pthread_mutex_lock(&pool->lock);
    if (pool->idle_count < POOL_RINGS) {
        pool->idle[pool->idle_count++] = ring;
        ring = NULL;
    }
    pthread_mutex_unlock(&pool->lock);
    if (ring)
        uring_ring_destroy(ring);
}

static unsigned take_completions(struct io_uring *ring)
{
    struct io_uring_cqe *cqe;
    unsigned taken = 0;
    for (; io_uring_peek_cqe(ring, &cqe) == 0; taken++) {
        struct io_request *request = io_uring_cqe_get_data(cqe);
        request->result = cqe->res;
        io_uring_cqe_seen(ring, cqe);
    }
    return taken;
}

/* Without a call that could be refused. The kernel uses the caller's memory until the last of them has ended, and would
 * write again what somebody else has written since. */
static void await_stragglers(struct io_uring *ring, unsigned count)
{
    while ((count -= take_completions(ring)) > 0)
        usleep(100);
}

/* A thread of the kernel carries out a buffered write, and that takes less time than waking this thread would. */
static unsigned spin_for_completions(struct io_uring *ring, unsigned count)
{
    unsigned taken = take_completions(ring);
    for (uint64_t end_ns = clock_monotonic_ns() + SPIN_NS; taken < count && clock_monotonic_ns() < end_ns;)
        taken += take_completions(ring);
    return taken;
}

/* Submits up to RING_ENTRIES requests and waits for all of them. 0, or a negated errno: the ring is unusable then. */
static int submit_round(struct io_uring *ring, struct io_request *requests, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct io_uring_sqe *sqe = io_uring_get_sqe(ring);
        const struct io_fd_file *file = (const struct io_fd_file *)requests[i].file;
        if (requests[i].direction == IO_READ)
            io_uring_prep_readv(sqe, file->fd, requests[i].iov, (unsigned)requests[i].iov_count, requests[i].offset);
        else
            io_uring_prep_writev(sqe, file->fd, requests[i].iov, (unsigned)requests[i].iov_count, requests[i].offset);
        io_uring_sqe_set_data(sqe, &requests[i]);
    }
    /* After a failure, the loop below submits again. */
    int first_rc = requests[0].use_ring ? io_uring_submit(ring) : 0;
    unsigned submitted = first_rc > 0 ? (unsigned)first_rc : 0;
    unsigned completed = submitted > 0 ? spin_for_completions(ring, submitted) : 0;
    while (completed < count) {
        int rc = io_uring_submit_and_wait(ring, 1);
        if (rc < 0 && rc != -EINTR && rc != -EAGAIN && rc != -EBUSY) {
            await_stragglers(ring, submitted - completed);
            return rc;
        }
        submitted += rc > 0 ? (unsigned)rc : 0;
        completed += take_completions(ring);
        if (rc == -EAGAIN && submitted == completed && completed < count)
            return rc; /* nothing is on its way that would give the memory back which it lacks */
    }
    return 0;
}

int uring_pool_submit(struct uring_pool *pool, struct io_request *requests, size_t request_count, int *refused)
{
    int error = 0;
    struct io_uring *ring = take_ring(pool, &error);
    if (!ring)
        return -error;
    for (size_t i = 0; i < request_count; i++)
        requests[i].result = -EIO;
    size_t done = 0;
    while (done < request_count) {
        unsigned part = request_count - done < RING_ENTRIES ? (unsigned)(request_count - done) : RING_ENTRIES;
        int rc = submit_round(ring, requests + done, part);
        if (rc < 0) {
            /* What it has not taken stands in its queue: it ends rather than being used again. */
            uring_ring_destroy(ring);
            *refused = rc == -EAGAIN ? 0 : -rc;
            return rc;
        }
        done += part;
    }
    give_ring(pool, ring);
    return 0;
}
