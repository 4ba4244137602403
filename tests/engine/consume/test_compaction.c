/* test_compaction.c - compacted records give the same claims as the records that they replace. */
#include "temp_log.h"

#include "store/claims/compaction.h"

#define RECORDS_MAX 4000U

static int apply_all(struct queue_records *records, void *claims)
{
    for (size_t i = 0; i < records->count; i++)
        assert_true(claims_apply(claims, &records->items[i]));
    return 0;
}

static void assert_same_entry(const struct claims claims[2], uint64_t sequence)
{
    uint64_t states[2][4] = {{0}};
    for (size_t i = 0; i < 2; i++) {
        const struct outstanding_range *range = outstanding_from(&claims[i].outstanding, sequence);
        if (range == NULL || range->first > sequence) {
            states[i][0] = sequence < claims[i].position.sequence;
        } else {
            states[i][1] = range->deliveries;
            states[i][2] = outstanding_is_delayed(range) ? range->lease_end_ns : 0;
            states[i][3] = range->is_last;
        }
    }
    assert_memory_equal(states[0], states[1], sizeof states[0]);
}

static void compare(uint64_t *random, size_t count)
{
    static struct queue_record records[RECORDS_MAX];
    uint64_t span = count * 5;
    struct compaction compaction = {.floor = random_next(random) % span / 4,
                                    .ranges_max = count % 3 * (count / 20 + 1)};
    struct claims claims[2] = {{.position.sequence = compaction.floor}, {.position.sequence = compaction.floor}};
    for (size_t i = 0; i < count; i++) {
        uint64_t first = random_next(random) % span;
        records[i] = (struct queue_record){.kind = QUEUE_DONE, .range = {first, first + 1 + random_next(random) % 8}};
        if (random_next(random) % 2 == 0) {
            records[i].kind = QUEUE_DELIVERIES;
            records[i].range.deliveries = (uint32_t)(random_next(random) % 3);
            records[i].range.due_ns = random_next(random) % 3;
            records[i].range.is_last =
                records[i].range.deliveries > 0 && records[i].range.due_ns == 0 && random_next(random) % 2 == 0;
        }
        assert_true(claims_apply(&claims[0], &records[i]));
    }
    do {
        for (size_t i = 0; i < count; i++)
            assert_true(records[i].kind != QUEUE_DONE ||
                        compaction_add_done(&compaction, records[i].range.first, records[i].range.end));
        compaction_merge(&compaction);
        for (size_t i = 0; i < count; i++)
            assert_true(records[i].kind == QUEUE_DONE || compaction_add_deliveries(&compaction, &records[i]));
        assert_true(compaction.ranges_max == 0 || compaction.counted.range_count <= compaction.ranges_max);
        assert_int_equal(compaction_list(&compaction, apply_all, &claims[1]), 0);
    } while (compaction_next_pass(&compaction));
    for (uint64_t sequence = 0; sequence < span + 9; sequence++)
        assert_same_entry(claims, sequence);
    compaction_free(&compaction);
    outstanding_clear(&claims[0].outstanding);
    outstanding_clear(&claims[1].outstanding);
}

static void a_compaction_changes_no_entry(void **state)
{
    uint64_t random = random_seed(__func__);
    (void)state;
    for (size_t count = 1; count < 200; count++)
        compare(&random, count);
    compare(&random, RECORDS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_compaction_changes_no_entry)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
