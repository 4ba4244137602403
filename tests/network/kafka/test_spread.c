/* The leaders of partitions, against a search of all choices. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "network/kafka/server/spread.h"
#include "support/random.h"

#define NODES 5
#define ALL_NODES ((UINT64_C(1) << NODES) - 1)
#define PARTITIONS_MAX 7

/* The sum of the squares of the loads is smallest for the most even spread. */
static unsigned least_cost(const uint64_t *holders, size_t count, unsigned *loads)
{
    unsigned least = count > 0 ? UINT32_MAX : 0;
    for (unsigned node = 0; count > 0 && node < NODES; node++) {
        if ((holders[0] >> node & 1) == 0)
            continue;
        unsigned cost = 2 * loads[node]++ + 1;
        cost += least_cost(holders + 1, count - 1, loads);
        loads[node]--;
        least = cost < least ? cost : least;
    }
    return least;
}

static void spread(const uint64_t *holders, uint64_t live, uint64_t seed, uint8_t *leaders, size_t count)
{
    uint64_t copy[PARTITIONS_MAX];
    memcpy(copy, holders, count * sizeof *copy);
    spread_leaders(copy, live, seed, leaders, count);
    for (size_t i = 0; i < count; i++)
        assert_true((((holders[i] & live) != 0 ? holders[i] & live : live) >> leaders[i] & 1) != 0);
}

static void test_random_holders(void **state)
{
    struct random_source random = {test_seed()};
    (void)state;
    print_message("seed %llu\n", (unsigned long long)random.state);
    for (uint64_t round = 0; round < 3000; round++) {
        uint64_t holders[PARTITIONS_MAX];
        uint8_t leaders[PARTITIONS_MAX];
        uint8_t later[PARTITIONS_MAX];
        unsigned loads[NODES] = {0};
        unsigned cost = 0;
        size_t count = 1 + random_below(&random, PARTITIONS_MAX);
        for (size_t i = 0; i < count; i++)
            holders[i] = 1 + random_below(&random, ALL_NODES);
        spread(holders, ALL_NODES, round, leaders, count);
        for (size_t i = 0; i < count; i++)
            cost += 2 * loads[leaders[i]]++ + 1;
        assert_int_equal(cost, least_cost(holders, count, (unsigned[NODES]){0}));
        uint64_t live = 1 + random_below(&random, ALL_NODES);
        spread(holders, live, round, later, count);
        for (size_t i = 0; i < count; i++)
            assert_true(later[i] == leaders[i] || (live >> leaders[i] & 1) == 0);
    }
}

static void test_single_partitions_use_every_node(void **state)
{
    unsigned loads[NODES] = {0};
    (void)state;
    for (uint64_t seed = 0; seed < 1000; seed++) {
        uint8_t leader = 0;
        spread(&(uint64_t){ALL_NODES}, ALL_NODES, seed, &leader, 1);
        loads[leader]++;
    }
    for (size_t node = 0; node < NODES; node++)
        assert_in_range(loads[node], 150, 250);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_random_holders),
                                       cmocka_unit_test(test_single_partitions_use_every_node)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
