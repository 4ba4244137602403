/* Workers come with the work, and go without it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/process/workers.h"

enum { THREADS = 8 };

/* None ends before all have begun and the test has come, too: so each needs a thread. */
struct meeting {
    struct work work;
    pthread_barrier_t *barrier;
};

static void meet(struct work *work)
{
    pthread_barrier_wait(((struct meeting *)work)->barrier);
}

static void submit_meetings(struct workers *workers, struct meeting *meetings, unsigned count,
                            pthread_barrier_t *barrier)
{
    for (unsigned i = 0; i < count; i++) {
        meetings[i] = (struct meeting){.work.run = meet, .barrier = barrier};
        workers_submit(workers, &meetings[i].work);
    }
}

/* The number of threads, when all but `busy_count` sleep. */
static unsigned count_at_rest(struct workers *workers, unsigned busy_count)
{
    for (;;) {
        pthread_mutex_lock(&workers->mutex);
        unsigned count = workers->thread_count;
        bool rests = workers->first == NULL && workers->idle_count + busy_count == count;
        pthread_mutex_unlock(&workers->mutex);
        if (rests) {
            return count;
        }
        usleep(1000);
    }
}

static void test_idle_ones_go(void **state)
{
    (void)state;
    struct workers workers;
    struct meeting slow[2], quick[THREADS - 2];
    pthread_barrier_t slow_barrier, quick_barrier;
    pthread_barrier_init(&slow_barrier, NULL, 2 + 1);
    pthread_barrier_init(&quick_barrier, NULL, THREADS - 2 + 1);
    assert_int_equal(workers_start(&workers, THREADS), 0);
    submit_meetings(&workers, slow, 2, &slow_barrier);
    submit_meetings(&workers, quick, THREADS - 2, &quick_barrier);
    pthread_barrier_wait(&quick_barrier);
    assert_int_equal(count_at_rest(&workers, 2), THREADS);
    workers_shrink(&workers);
    assert_int_equal(count_at_rest(&workers, 2), 2);
    pthread_barrier_wait(&slow_barrier);
    assert_int_equal(count_at_rest(&workers, 0), 2);
    for (unsigned i = 0; i < 2; i++) {
        workers_shrink(&workers);
        assert_int_equal(count_at_rest(&workers, 0), 1);
    }
    workers_stop(&workers);
}

static atomic_bool ended;
static atomic_uint shrink_count;

static void *shrink_all_the_time(void *workers)
{
    while (!atomic_load(&ended)) {
        workers_shrink(workers);
        atomic_fetch_add(&shrink_count, 1);
        sched_yield();
    }
    return NULL;
}

/* Neither waits for the other for ever: the work for a thread that has left, or the shrinking for the work. */
static void test_work_while_they_go(void **state)
{
    (void)state;
    struct workers workers;
    struct meeting meetings[THREADS];
    pthread_barrier_t barrier;
    pthread_t shrinker;
    pthread_barrier_init(&barrier, NULL, THREADS + 1);
    assert_int_equal(workers_start(&workers, THREADS), 0);
    assert_int_equal(pthread_create(&shrinker, NULL, shrink_all_the_time, &workers), 0);
    for (unsigned round = 0; round < 500; round++) {
        submit_meetings(&workers, meetings, THREADS, &barrier);
        for (unsigned before = atomic_load(&shrink_count); atomic_load(&shrink_count) == before;) {
            sched_yield();
        }
        pthread_barrier_wait(&barrier);
        usleep(round % 8 * 20);
    }
    atomic_store(&ended, true);
    pthread_join(shrinker, NULL);
    workers_stop(&workers);
}

static void test_an_elastic_pool_passes_stuck_work(void **state)
{
    (void)state;
    struct workers workers;
    struct meeting meetings[3 * THREADS];
    pthread_barrier_t barrier;
    pthread_barrier_init(&barrier, NULL, 3 * THREADS + 1);
    assert_int_equal(workers_start(&workers, THREADS), 0);
    workers.is_elastic = true;
    submit_meetings(&workers, meetings, 3 * THREADS, &barrier);
    pthread_barrier_wait(&barrier);
    workers_stop(&workers);
    assert_int_equal(workers.thread_count, THREADS);
}

struct noted {
    struct work work;
    pthread_t thread;
    unsigned place; /* among the works that have ended */
};

static struct workers others;
static struct noted giver, given[3];
static atomic_uint ended_count;

static void note(struct work *work)
{
    ((struct noted *)work)->thread = pthread_self();
    ((struct noted *)work)->place = ++ended_count;
}

static void give(struct work *work)
{
    workers_submit_or_follow(&others, &given[0].work);
    workers_offer_thread();
    workers_submit_or_follow(&others, &given[1].work);
    workers_submit_or_follow(&others, &given[2].work);
    note(work);
}

static void test_one_work_follows_on_an_offered_thread(void **)
{
    struct workers workers;
    giver.work.run = give;
    given[0].work.run = given[1].work.run = given[2].work.run = note;
    assert_int_equal(workers_start(&others, 1), 0);
    assert_int_equal(workers_start(&workers, 1), 0);
    workers_offer_thread(); /* this one is no worker, so it would never run the work */
    workers_submit_or_follow(&workers, &giver.work);
    workers_stop(&workers);
    workers_stop(&others);
    assert_int_equal(ended_count, 4);
    assert_true(given[1].place > giver.place);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(pthread_equal(given[i].thread, giver.thread) != 0, i == 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_idle_ones_go), cmocka_unit_test(test_work_while_they_go),
                                       cmocka_unit_test(test_an_elastic_pool_passes_stuck_work),
                                       cmocka_unit_test(test_one_work_follows_on_an_offered_thread)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
