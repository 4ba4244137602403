/*
 * threads.c - POSIX threads, clocks and random numbers for the fibers.
 *
 * A lock keeps its state in the caller's own struct, in which zeros mean that it is free.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <linux/openat2.h>
#include <semaphore.h>
#include <stdarg.h>
#include <sys/syscall.h>

#include "tests/simulation/holds.h"

#define WALL_START_NS UINT64_C(1700000000000000000)
#define CLOCK_READ_NS 40
#define SPIN_READS UINT64_C(200000)
#define YIELD_NS 20000
#define CALLER __builtin_return_address(0)

struct mutex {
    struct fiber *owner;
    bool is_wanted;
    bool is_watched; /* a held thread waits until another one has had the mutex */
};

struct shared_lock {
    struct fiber *writer;
    unsigned reader_count;
    unsigned waiting_writer_count;
    bool prefers_writers;
};

static _Thread_local unsigned lock_count; /* of all kinds, that the fiber has */
static _Thread_local bool was_held;       /* since its last wait */
static _Thread_local bool must_wait_again;

/* ---- clocks and chance ---- */

static uint64_t wall_less_monotonic_ns(void)
{
    const struct sim_node *node = sim_own_node();
    return WALL_START_NS + (uint64_t)(node != NULL ? node->wall_offset_ns : 0);
}

static uint64_t ns_of(const struct timespec *time)
{
    if (time->tv_sec > (time_t)(UINT64_MAX / 2000000000))
        return SIM_NEVER;
    return (uint64_t)time->tv_sec * 1000000000 + (uint64_t)time->tv_nsec;
}

/* No two readings of a fiber are the same, as on a real machine. */
REPLACE(int, clock_gettime, clockid_t clock, struct timespec *time)
{
    bool is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    if (fiber_self() != NULL) {
        sim.now_ns += CLOCK_READ_NS;
        SIM_CHECK(sim.now_ns < fiber_resumed_ns() + SPIN_READS * CLOCK_READ_NS, "a thread spins without waiting");
    }
    uint64_t ns = sim.now_ns + (is_wall ? wall_less_monotonic_ns() : 0);
    *time = (struct timespec){.tv_sec = (time_t)(ns / 1000000000), .tv_nsec = (long)(ns % 1000000000)};
    return 0;
}

REPLACE(int, nanosleep, const struct timespec *duration, struct timespec *left)
{
    (void)left;
    fiber_sleep_ns(ns_of(duration));
    return 0;
}

REPLACE(int, usleep, unsigned microseconds)
{
    fiber_sleep_ns((uint64_t)microseconds * 1000);
    return 0;
}

REPLACE(int, sched_yield, void)
{
    fiber_sleep_ns(YIELD_NS);
    return 0;
}

/* Before a run has begun, the program needs a real one for its first seed. */
REPLACE(ssize_t, getrandom, void *bytes, size_t size, unsigned flags)
{
    if (sim.scenario == NULL)
        return REAL(getrandom)(bytes, size, flags);
    for (size_t i = 0; i < size; i++)
        ((uint8_t *)bytes)[i] = (uint8_t)sim_below(256);
    return (ssize_t)size;
}

/* The engine gives its helper threads more to do on a machine with several CPUs. */
REPLACE(int, sched_getaffinity, pid_t process, size_t size, cpu_set_t *cpus)
{
    (void)process;
    CPU_ZERO_S(size, cpus);
    CPU_SET_S(0, size, cpus);
    CPU_SET_S(1, size, cpus);
    return 0;
}

/* ---- threads ---- */

static struct fiber *fiber_of(pthread_t thread)
{
    return (struct fiber *)thread; /* NOLINT(performance-no-int-to-ptr) */
}

REPLACE(int, pthread_create, pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument)
{
    if (fiber_self() == NULL)
        return EAGAIN;
    (void)attributes;
    *thread = (pthread_t)fiber_start(sim_own_node(), "thread", run, argument);
    return 0;
}

REPLACE(int, pthread_join, pthread_t thread, void **result)
{
    SIM_CHECK(result == NULL, "a fiber has no result");
    fiber_join(fiber_of(thread));
    return 0;
}

REPLACE(int, pthread_detach, pthread_t thread)
{
    (void)thread;
    return 0;
}

REPLACE(pthread_t, pthread_self, void)
{
    return fiber_self() != NULL ? (pthread_t)fiber_self() : REAL(pthread_self)();
}

REPLACE(int, pthread_setname_np, pthread_t thread, const char *name)
{
    fiber_set_name(fiber_of(thread), name);
    return 0;
}

REPLACE(int, pthread_setschedparam, pthread_t thread, int policy, const struct sched_param *parameters)
{
    (void)thread, (void)policy, (void)parameters;
    return 0;
}

REPLACE(int, pthread_setaffinity_np, pthread_t thread, size_t size, const cpu_set_t *cpus)
{
    (void)thread, (void)size, (void)cpus;
    return 0;
}

/* ---- mutexes ---- */

/* The mutex may be freed during the hold. NULL stands for another kind of lock. */
static void hold(struct mutex *mutex)
{
    if (mutex == NULL) {
        holds_wait(NULL, lock_count > 0);
        return;
    }
    was_held = true;
    mutex->is_watched = true;
    holds_wait(&mutex->is_watched, lock_count > 0);
}

/* What a thread has read under a lock may be out of date as soon as it has unlocked. */
static void after_unlock(struct mutex *mutex, const void *caller)
{
    if (holds_choose(caller))
        hold(mutex);
}

/* A real thread can lose its CPU anywhere. So it is held at a chosen site, and pauses by chance at any other. */
static void before_lock(struct mutex *mutex, const void *caller)
{
    if (holds_choose(caller))
        hold(mutex);
    else if (!sim.is_calm && sim.settings.pause_odds != 0 && sim_below(sim.settings.pause_odds) == 0)
        fiber_sleep_ns(sim_spread(sim.settings.config.election_timeout_ms * MS_NS / 2));
}

/* The nodes share the product's few global mutexes, so the death of an owner must free one. */
static bool is_free(const struct mutex *mutex)
{
    return mutex->owner == NULL || fiber_has_ended(mutex->owner);
}

static int lock(struct mutex *mutex, uint64_t deadline_ns)
{
    SIM_CHECK(mutex->owner != fiber_self(), "a thread locks a mutex that it holds");
    while (!is_free(mutex)) {
        if (sim.now_ns >= deadline_ns)
            return ETIMEDOUT;
        mutex->is_wanted = true;
        /* Nobody wakes this fiber if the owner is killed. */
        uint64_t look_ns = sim.now_ns + 20 * MS_NS;
        (void)fiber_wait(mutex, look_ns < deadline_ns ? look_ns : deadline_ns);
    }
    mutex->owner = fiber_self();
    lock_count++;
    return 0;
}

static void unlock(struct mutex *mutex)
{
    SIM_CHECK(mutex->owner == fiber_self(), "a thread unlocks a mutex that it does not hold");
    mutex->owner = NULL;
    lock_count--;
    if (mutex->is_wanted)
        sim_wake(mutex);
    if (mutex->is_watched)
        sim_wake(&mutex->is_watched);
    mutex->is_wanted = mutex->is_watched = false;
}

REPLACE(int, pthread_mutex_lock, pthread_mutex_t *mutex)
{
    if (fiber_self() == NULL)
        return 0;
    before_lock((struct mutex *)mutex, CALLER);
    return lock((struct mutex *)mutex, SIM_NEVER);
}

REPLACE(int, pthread_mutex_trylock, pthread_mutex_t *mutex)
{
    if (fiber_self() == NULL)
        return 0;
    return is_free((struct mutex *)mutex) ? lock((struct mutex *)mutex, SIM_NEVER) : EBUSY;
}

REPLACE(int, pthread_mutex_timedlock, pthread_mutex_t *mutex, const struct timespec *until)
{
    return lock((struct mutex *)mutex, ns_of(until) - wall_less_monotonic_ns());
}

REPLACE(int, pthread_mutex_unlock, pthread_mutex_t *mutex)
{
    if (fiber_self() == NULL)
        return 0;
    SIM_CHECK(!must_wait_again,
              "a thread waits without a look at its condition under the lock, and can miss a wake-up");
    unlock((struct mutex *)mutex);
    after_unlock((struct mutex *)mutex, CALLER);
    return 0;
}

/* ---- conditions and semaphores ---- */

static int await_signal(pthread_cond_t *condition, pthread_mutex_t *mutex, uint64_t deadline_ns, const void *caller)
{
    folders_check_idle();
    const bool is_chosen = holds_choose(caller);
    const bool is_spurious = is_chosen && sim_percent(50); /* POSIX lets a wait end without a signal */
    unlock((struct mutex *)mutex);
    bool was_woken = is_spurious || fiber_wait(condition, deadline_ns);
    if (is_chosen)
        hold((struct mutex *)mutex);
    (void)lock((struct mutex *)mutex, SIM_NEVER);
    return was_woken ? 0 : ETIMEDOUT;
}

/* The two clocks are decades apart, so the time itself tells which one the condition has. */
static uint64_t deadline_of(const struct timespec *until)
{
    uint64_t ns = ns_of(until);
    return ns == SIM_NEVER || ns < WALL_START_NS / 2 ? ns : ns - wall_less_monotonic_ns();
}

/*
 * A lost wake-up shows seldom, because the next signal usually makes up for it. So a thread that was held at a lock
 * first returns at once. Nothing has changed meanwhile, so it must wait again before it unlocks. Otherwise it has
 * decided to wait by what it had read before the hold. This relies on each such wait being in a loop under its lock.
 */
REPLACE(int, pthread_cond_wait, pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    must_wait_again = was_held;
    was_held = false;
    if (must_wait_again)
        return 0;
    return await_signal(condition, mutex, SIM_NEVER, CALLER);
}

REPLACE(int, pthread_cond_timedwait, pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *until)
{
    return await_signal(condition, mutex, deadline_of(until), CALLER);
}

REPLACE(int, pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
        const struct timespec *until)
{
    (void)clock;
    return await_signal(condition, mutex, deadline_of(until), CALLER);
}

REPLACE(int, pthread_cond_signal, pthread_cond_t *condition)
{
    fiber_wake_one(condition);
    return 0;
}

REPLACE(int, pthread_cond_broadcast, pthread_cond_t *condition)
{
    sim_wake(condition);
    return 0;
}

/* No thread ever waits in the C library, so its own count never blocks. */
REPLACE(int, sem_wait, sem_t *semaphore)
{
    while (sem_trywait(semaphore) != 0)
        (void)fiber_wait(semaphore, SIM_NEVER);
    return 0;
}

REPLACE(int, sem_post, sem_t *semaphore)
{
    sim_wake(semaphore);
    return REAL(sem_post)(semaphore);
}

/* The engine opens its files in this way, and creates them with O_EXCL. */
long REAL(syscall)(long number, ...);
static long open_file(const long values[6])
{
    const char *path = (const char *)values[1];                      /* NOLINT(performance-no-int-to-ptr) */
    const struct open_how *how = (const struct open_how *)values[2]; /* NOLINT(performance-no-int-to-ptr) */
    long fd = REAL(syscall)(SYS_openat2, values[0], path, how, values[3]);
    if (fd >= 0 && (how->flags & O_EXCL) != 0)
        folders_note_creation((int)values[0], path);
    return fd;
}

REPLACE(long, syscall, long number, ...)
{
    long values[6];
    va_list arguments;
    va_start(arguments, number);
    for (size_t i = 0; i < 6; i++)
        values[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_pwrite64)
        power_note_write((int)values[0], values[3], (size_t)values[2]);
    if (number == SYS_openat2)
        return open_file(values);
    if (number != SYS_futex)
        return REAL(syscall)(number, values[0], values[1], values[2], values[3], values[4], values[5]);
    const uint32_t *word = (const uint32_t *)values[0]; /* NOLINT(performance-no-int-to-ptr) */
    if ((int)values[1] == FUTEX_WAKE_PRIVATE)
        sim_wake(word);
    else if (*word == (uint32_t)values[2])
        (void)fiber_wait(word, SIM_NEVER);
    return 0;
}

/* ---- read-write locks ---- */

REPLACE(int, pthread_rwlock_init, pthread_rwlock_t *rwlock, const pthread_rwlockattr_t *attributes)
{
    int kind = PTHREAD_RWLOCK_DEFAULT_NP;
    if (attributes != NULL)
        (void)pthread_rwlockattr_getkind_np(attributes, &kind);
    *(struct shared_lock *)rwlock =
        (struct shared_lock){.prefers_writers = kind == PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP};
    return 0;
}

REPLACE(int, pthread_rwlock_rdlock, pthread_rwlock_t *rwlock)
{
    struct shared_lock *shared = (struct shared_lock *)rwlock;
    if (fiber_self() == NULL)
        return 0;
    before_lock(NULL, CALLER);
    while (shared->writer != NULL || (shared->prefers_writers && shared->waiting_writer_count > 0))
        (void)fiber_wait(shared, SIM_NEVER);
    shared->reader_count++;
    lock_count++;
    return 0;
}

REPLACE(int, pthread_rwlock_wrlock, pthread_rwlock_t *rwlock)
{
    struct shared_lock *shared = (struct shared_lock *)rwlock;
    before_lock(NULL, CALLER);
    shared->waiting_writer_count++;
    while (shared->writer != NULL || shared->reader_count > 0)
        (void)fiber_wait(shared, SIM_NEVER);
    shared->waiting_writer_count--;
    shared->writer = fiber_self();
    lock_count++;
    return 0;
}

REPLACE(int, pthread_rwlock_unlock, pthread_rwlock_t *rwlock)
{
    struct shared_lock *shared = (struct shared_lock *)rwlock;
    if (fiber_self() == NULL)
        return 0;
    if (shared->writer != NULL)
        shared->writer = NULL;
    else
        shared->reader_count--;
    if (shared->reader_count == 0)
        sim_wake(shared);
    lock_count--;
    after_unlock(NULL, CALLER);
    return 0;
}
