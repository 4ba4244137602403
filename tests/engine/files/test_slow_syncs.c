/* test_slow_syncs.c - when a sync waits for the callers of the last one. The tests set the syncs' times themselves. */
#include "temp_log.h"

#include <pthread.h>

#include "base/clock.h"
#include "store/files/gathering.h"

#define CALLERS 8U
#define SECOND_NS UINT64_C(1000000000)

/* A sync has just answered CALLERS. It and the one before it have taken so long. */
static void sync_twice(struct gathering *gathering, uint64_t first_ns, uint64_t second_ns)
{
    *gathering = (struct gathering){.ended_ns = first_ns};
    for (unsigned i = 0; i < CALLERS; i++)
        gathering_arrive(gathering);
    gathering_begin(gathering);
    gathering->began_ns = clock_monotonic_ns() - second_ns;
    gathering_end(gathering);
}

static void *come_back(void *gathering)
{
    for (unsigned i = 0; i < CALLERS; i++) {
        usleep(1000);
        gathering_arrive(gathering);
    }
    return NULL;
}

static void a_slow_sync_waits_for_all_its_callers(void **state)
{
    struct gathering gathering;
    pthread_t thread;
    (void)state;
    sync_twice(&gathering, 3600 * SECOND_NS, 3600 * SECOND_NS);
    assert_int_equal(pthread_create(&thread, NULL, come_back, &gathering), 0);
    gathering_begin(&gathering);
    assert_int_equal(gathering.answered, CALLERS);
    assert_int_equal(gathering.rest, 0);
    pthread_join(thread, NULL);
}

/* Nobody comes back, so a wait would be in vain. */
static bool waits_in_vain(uint64_t first_ns, uint64_t second_ns)
{
    struct gathering gathering;
    sync_twice(&gathering, first_ns, second_ns);
    gathering_begin(&gathering);
    return gathering.rest > 0;
}

static void one_slow_sync_is_no_reason_to_wait(void **state)
{
    (void)state;
    assert_false(waits_in_vain(100000, SECOND_NS));
}

static void a_wait_in_vain_spares_the_next_syncs(void **state)
{
    (void)state;
    EVENTUALLY(waits_in_vain(2000000, 2000000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_sync_waits_for_all_its_callers),
        cmocka_unit_test(one_slow_sync_is_no_reason_to_wait),
        cmocka_unit_test(a_wait_in_vain_spares_the_next_syncs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
