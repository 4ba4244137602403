/* What follows from the nodes' answers to a census. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/shards/census.h"

#define SHARD 1
#define GROUP_ID 77
#define SOUND "{\"replicas\": [{\"shard\": 1, \"group\": 77, \"votes\": true}]}"

static struct census census = {.roster = {.count = 3, .members = {{1}, {2}, {3}}},
                               .facts.shards[SHARD] = {.voter_count = 3, .voters = {1, 2, 3}}};

/* Nodes 2 and 3 have sound copies. NULL: node 1 is silent. */
static bool needs_third(const char *first_answer)
{
    const char *const answers[] = {first_answer, SOUND, SOUND};
    for (unsigned i = 0; i < 3; i++)
        assert_true(node_report_read(answers[i] != NULL ? json_loads(answers[i], 0, NULL) : NULL, &census.reports[i]));
    bool is_needed = census_needs_node(&census, SHARD, GROUP_ID, 3);
    for (unsigned i = 0; i < 3; i++)
        node_report_free(&census.reports[i]);
    return is_needed;
}

static void only_a_copy_that_can_vote_counts_for_a_majority(void **state)
{
    (void)state;
    assert_false(needs_third(SOUND));
    assert_true(needs_third(NULL));
    assert_true(needs_third("{\"replicas\": []}"));
    assert_true(needs_third("{\"replicas\": [{\"shard\": 1, \"group\": 78, \"votes\": true}]}"));
    assert_true(needs_third("{\"replicas\": [{\"shard\": 1, \"group\": 77, \"votes\": false}]}"));
    assert_true(needs_third("{\"replicas\": [{\"shard\": 1, \"group\": 77, \"peer\": {\"starting\": true}}]}"));
}

static void a_malformed_answer_names_no_copy(void **state)
{
    (void)state;
    assert_true(needs_third("[]"));
    assert_true(needs_third("{\"replicas\": [1, null, {\"shard\": \"1\"}], \"stored\": [[], {}], \"zone\": 1}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_copy_that_can_vote_counts_for_a_majority),
        cmocka_unit_test(a_malformed_answer_names_no_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
