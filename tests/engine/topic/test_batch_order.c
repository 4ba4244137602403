/* test_batch_order.c - batches that settle in another order than they were written in. */
#include "temp_log.h"

#include <pthread.h>
#include <stdatomic.h>

#include "store/state/batch_order.h"

#define TICKETS 4u

/* Each of the 24 orders. */
static void each_is_settled_when_it_has(void **state)
{
    (void)state;
    for (unsigned permutation = 0; permutation < 24; permutation++) {
        struct batch_order order = {0};
        struct batch_ticket tickets[TICKETS] = {0};
        bool settled[TICKETS] = {false};
        batch_order_init(&order);
        for (unsigned i = 0; i < TICKETS; i++)
            batch_order_enter(&order, &tickets[i]);
        for (unsigned left = TICKETS, rest = permutation; left > 0; rest /= left, left--) {
            unsigned next = 0, nth = rest % left;
            while (settled[next] || nth-- > 0)
                next++;
            batch_order_settle(&order, &tickets[next]);
            settled[next] = true;
            for (unsigned i = 0; i < TICKETS; i++)
                assert_int_equal(batch_order_is_settled(&order, tickets[i].number), settled[i]);
            assert_true(batch_order_is_settled(&order, 0));
        }
        batch_order_fini(&order);
    }
}

struct waiting {
    struct batch_order *order;
    uint64_t number;
    _Atomic bool over;
};

static void *await(void *argument)
{
    struct waiting *waiting = argument;
    batch_order_wait(waiting->order, waiting->number);
    atomic_store(&waiting->over, true);
    return NULL;
}

static void who_waits_for_one_is_not_woken_by_another(void **state)
{
    (void)state;
    struct batch_order order = {0};
    struct batch_ticket tickets[3] = {0};
    pthread_t thread;
    batch_order_init(&order);
    for (unsigned i = 0; i < 3; i++)
        batch_order_enter(&order, &tickets[i]);
    struct waiting waiting = {.order = &order, .number = tickets[1].number};
    assert_int_equal(pthread_create(&thread, NULL, await, &waiting), 0);
    batch_order_settle(&order, &tickets[2]);
    batch_order_settle(&order, &tickets[0]);
    EVENTUALLY(other_threads_sleep());
    assert_false(atomic_load(&waiting.over));
    batch_order_settle(&order, &tickets[1]);
    pthread_join(thread, NULL);
    batch_order_wait(&order, tickets[2].number);
    batch_order_fini(&order);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_is_settled_when_it_has),
        cmocka_unit_test(who_waits_for_one_is_not_woken_by_another),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
