/*
 * test_cursor_worker.c - many cursors that want something of the one thread that works for them: each gets it, whoever
 * comes before it or goes away.
 */
#include "acknowledging.h"

#include "store/consume/checkpoint.h"

#define CURSORS (CHECKPOINTS_AT_ONCE + 5)
#define INTERVAL 1000u

struct consumers {
    struct walrus_topic *topic;
    struct walrus_cursor *cursors[CURSORS];
};

static void open_consumers(struct temp_log *temp, struct consumers *consumers, size_t count,
                           const struct walrus_consistency *consistency)
{
    consumers->topic = line_topic(temp, "t");
    for (size_t i = 0; i < count; i++) {
        char group[16];
        snprintf(group, sizeof(group), "g%zu", i);
        OK(walrus_group_create(temp->log, group, NULL, &failure));
        OK(walrus_cursor_open(consumers->topic, group, consistency, &consumers->cursors[i], &failure));
    }
}

static void close_consumers(struct consumers *consumers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        close_cursor(consumers->cursors[i]);
    walrus_topic_close(consumers->topic);
}

static uint64_t durable_of(const struct walrus_cursor *cursor)
{
    return atomic_load(&cursor->shared->durable_sequence);
}

/* They ask for their checkpoints while the worker is kept from its work, and more of them than it makes in one go. */
static void all_that_wait_get_their_checkpoints(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency sometimes = at_least_once(INTERVAL);
    struct consumers consumers;
    temp_log_open(temp);
    struct walrus_topic *other = line_topic(temp, "other");
    append_keyed(other, 10, 1);
    struct walrus_cursor *busy = open_cursor(other, &strict);
    open_consumers(temp, &consumers, CURSORS, &sometimes);
    append_keyed(consumers.topic, 10, 2 * INTERVAL);
    for (size_t i = 0; i < CURSORS; i++)
        read_expect(consumers.cursors[i], 1, 0, 1); /* makes the cursor, durably */
    struct group_cursor *in_use = occupy_worker(busy);
    for (size_t i = 0; i < CURSORS; i++) {
        read_expect(consumers.cursors[i], INTERVAL * 3 / 4, 1, INTERVAL * 3 / 4);
        read_expect(consumers.cursors[i], 1, 1 + INTERVAL * 3 / 4, 1); /* asks */
        assert_true(durable_of(consumers.cursors[i]) <= 1);
    }
    pthread_mutex_unlock(&in_use->lock);
    for (size_t i = 0; i < CURSORS; i++) {
        EVENTUALLY(atomic_load(&consumers.cursors[i]->shared->checkpoint.ahead_state) != AHEAD_UNDER_WAY);
        read_expect(consumers.cursors[i], 1, 2 + INTERVAL * 3 / 4, 1);
        assert_true(durable_of(consumers.cursors[i]) >= INTERVAL / 2);
    }
    close_consumers(&consumers, CURSORS);
    close_cursor(busy);
    walrus_topic_close(other);
    temp_log_close(temp);
}

static void count_wake(void *context)
{
    atomic_fetch_add((_Atomic unsigned *)context, 1);
}

/* Leases end by themselves, whichever of the others were given up before: the first, the last or one between. */
static void a_lease_ends_whoever_leaves_before(void **state)
{
    enum { LEASES = 4, LONG_MS = 600000 };
    static const size_t leaving[][LEASES - 1] = {{0, 1, 2}, {3, 2, 1}, {1, 2, 0}, {2, 0, 3}};
    struct temp_log *temp = *state;
    struct consumers consumers;
    _Atomic unsigned wakes = 0;
    temp_log_open(temp);
    open_consumers(temp, &consumers, LEASES, &strict);
    append_keyed(consumers.topic, 10, 1);
    struct walrus_watch *watching = watch(consumers.topic, count_wake, &wakes);
    for (size_t way = 0; way < 4; way++) {
        size_t left = 0 + 1 + 2 + 3;
        for (size_t i = 0; i < LEASES; i++)
            take_expect(consumers.cursors[i], 1, LONG_MS, 0, 1);
        for (size_t i = 0; i < LEASES - 1; i++) {
            OK(walrus_cursor_give_back(consumers.cursors[leaving[way][i]], 0, 1, &failure));
            left -= leaving[way][i];
        }
        OK(walrus_cursor_give_back(consumers.cursors[left], 0, 1, &failure));
        unsigned before = atomic_load(&wakes);
        take_expect(consumers.cursors[left], 1, 1, 0, 1);
        EVENTUALLY(atomic_load(&wakes) > before); /* nobody but the worker has looked */
    }
    walrus_watch_destroy(watching);
    close_consumers(&consumers, LEASES);
    temp_log_close(temp);
}

/* Whoever waits for the worker has given the cursor's lock up; when he goes on, the group may be gone. */
static void a_group_deleted_meanwhile_gets_no_cursor(void **state)
{
    struct temp_log *temp = *state;
    struct consumers consumers;
    temp_log_open(temp);
    open_consumers(temp, &consumers, 1, &strict);
    append_keyed(consumers.topic, 10, 3);
    struct walrus_cursor *handle = consumers.cursors[0];
    read_expect(handle, 1, 0, 1);
    OK(walrus_group_delete(temp->log, "g0", &failure));
    pthread_mutex_lock(&handle->shared->lock);
    FAILS(WALRUS_E_DELETED, checkpoint_locked(handle->shared, (struct cursor_place){.sequence = 2}, &failure));
    assert_false(atomic_load(&handle->shared->exists));
    assert_false(handle->shared->has_slot);
    pthread_mutex_unlock(&handle->shared->lock);
    close_consumers(&consumers, 1);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(all_that_wait_get_their_checkpoints),
        LOG_TEST(a_lease_ends_whoever_leaves_before),
        LOG_TEST(a_group_deleted_meanwhile_gets_no_cursor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
