/*
 * test_gathering.c - how long the leader of a group commit waits for the other writers. Clock and scheduler are the
 * test's own (the linker's --wrap), so nothing is timed: each time the leader gives way, a turn passes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "store/files/sync_point.h"

#define TURN_US 10u

static struct sync_point point;
static uint64_t now_us, sync_us;
static unsigned turns, writers_to_come;

int __wrap_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_sched_yield(void);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    (void)clock;
    *now = (struct timespec){(time_t)(now_us / 1000000), (long)(now_us % 1000000 * 1000)};
    return 0;
}

int __wrap_sched_yield(void)
{
    now_us += TURN_US;
    assert_true(++turns < 10000);
    if (writers_to_come > 0) {
        writers_to_come--;
        sync_point_note_write(&point);
    }
    return 0;
}

static int take_time(struct io_file *file)
{
    (void)file;
    now_us += sync_us;
    return 0;
}

/* Writes and leads a sync, while so many others are about to write. Returns the writes that it made durable. */
static uint64_t lead(unsigned others)
{
    uint64_t before = atomic_load(&point.synced);
    turns = 0;
    writers_to_come = others;
    assert_int_equal(sync_point_wait(&point, sync_point_note_write(&point)), 0);
    return atomic_load(&point.synced) - before;
}

static void after_a_sync(uint64_t duration_us, uint32_t sleepers)
{
    static const struct io_ops ops = {.sync = take_time};
    static struct io_file file = {&ops};
    static struct sync_figures figures;
    sync_us = duration_us;
    sync_point_init(&point, &file, &figures);
    atomic_store(&point.round.sleepers, sleepers);
    lead(0);
    atomic_store(&point.round.sleepers, 0);
}

static void all_who_were_woken_share_the_next_sync(void **state)
{
    (void)state;
    after_a_sync(300, 9);
    assert_int_equal(lead(9), 10);
    assert_int_equal(turns, 9);
}

static void who_stays_away_is_awaited_once_for_half_a_sync(void **state)
{
    (void)state;
    after_a_sync(300, 9);
    assert_int_equal(lead(2), 3);
    assert_int_equal(turns * TURN_US, 150);
    assert_int_equal(lead(0), 1);
    assert_int_equal(turns, 0);
}

static void a_slow_disk_does_not_keep_the_processor_busy(void **state)
{
    (void)state;
    after_a_sync(20000, 9);
    lead(0);
    assert_int_equal(turns * TURN_US, 200);
}

static void who_comes_late_only_gives_way(void **state)
{
    (void)state;
    after_a_sync(300, 9);
    now_us += 150;
    lead(0);
    assert_int_equal(turns, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_who_were_woken_share_the_next_sync),
        cmocka_unit_test(who_stays_away_is_awaited_once_for_half_a_sync),
        cmocka_unit_test(a_slow_disk_does_not_keep_the_processor_busy),
        cmocka_unit_test(who_comes_late_only_gives_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
