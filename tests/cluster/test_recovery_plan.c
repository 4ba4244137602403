/* The decisions of a recovery, from made-up answers of the nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/recovery/recovery_plan.h"

#define NODES 5
#define DIRECTORY_ID 100
#define SHARD_ID 101

static struct surveyed_copy copies[NODES + 1][2];
static struct survey survey;
static struct layout layout;
static struct recovery_plan plan;

/* Five nodes of which none answers yet. Shard 1 is on the nodes 3 to 5. */
static int reset(void **state)
{
    (void)state;
    survey = (struct survey){.widest_id = DIRECTORY_ID, .node_count = NODES};
    layout = (struct layout){.shard_count = 1, .shards[1].group_id = SHARD_ID};
    for (unsigned id = 1; id <= NODES; id++)
        survey.nodes[id - 1] = (struct surveyed_node){.member.id = id, .copies = copies[id]};
    return 0;
}

static struct report *add(uint64_t id, uint64_t shard, uint64_t last_term, uint64_t last_index)
{
    struct surveyed_node *node = &survey.nodes[id - 1];
    struct surveyed_copy *copy = &node->copies[node->copy_count++];
    node->answers = true;
    *copy = (struct surveyed_copy){
        .shard = shard,
        .group_id = DIRECTORY_ID + shard,
        .is_running = true,
        .report = {.id = id, .is_loaded = true, .term = last_term, .last_term = last_term, .last_index = last_index}};
    for (uint64_t voter = shard == 0 ? 1 : 3; voter <= NODES; voter++)
        copy->voters[copy->voter_count++] = voter;
    return &copy->report;
}

static enum walrus_code make(const struct layout *with)
{
    return recovery_plan_make(&survey, with, &plan, NULL);
}

static void assert_winner(unsigned group, uint64_t id, unsigned survivor_count)
{
    assert_int_equal(plan.groups[group].need, GROUP_NEEDS_RECOVERY);
    assert_int_equal(plan.groups[group].winner->report.id, id);
    assert_int_equal(plan.groups[group].next.survivor_count, survivor_count);
}

static void a_later_term_beats_a_longer_log(void **state)
{
    (void)state;
    add(1, 0, 3, 90)->term = 7;
    add(2, 0, 4, 50);
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 2, 2);
    assert_int_equal(plan.groups[0].next.term, 8);
    assert_int_equal(plan.given_up_count, 3);
}

static void a_working_cluster_gives_up_no_node(void **state)
{
    (void)state;
    add(1, 0, 1, 9)->is_leader = true;
    add(2, 0, 1, 9);
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_true(plan.has_work); /* the leader has no majority */
    add(3, 0, 1, 9);
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_false(plan.has_work);
    assert_int_equal(plan.given_up_count, 0);
}

static void a_majority_that_can_elect_a_leader_gives_up_no_node(void **state)
{
    (void)state;
    add(1, 0, 1, 9);
    add(2, 0, 1, 8);
    struct report *third = add(3, 0, 1, 7);
    assert_int_equal(make(NULL), WALRUS_E_WOULD_BLOCK);
    third->in_doubt = true; /* it supports nobody while a voter is silent */
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_int_equal(plan.given_up_count, 2);
    third->in_doubt = false;
    /* The winner of a recovery has crashed before it has stored its entry. */
    for (unsigned id = 1; id <= 3; id++)
        copies[id][0].report.generation = (struct generation){.number = 1, .id = 7, .term = 2, 3, {1, 2, 3}};
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 1, 3);
}

static void a_frozen_copy_needs_a_recovery_with_a_higher_number(void **state)
{
    (void)state;
    add(1, 0, 1, 9)->is_leader = true;
    add(2, 0, 1, 9);
    add(3, 0, 1, 9)->promised = 4;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 1, 3);
    assert_int_equal(plan.groups[0].next.number, 5);
    assert_int_equal(plan.groups[0].frozen_for, 0);
    copies[1][0].report.promised = copies[2][0].report.promised = 4;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_int_equal(plan.groups[0].frozen_for, 4);
}

static void a_copy_that_was_given_up_never_wins(void **state)
{
    (void)state;
    struct report *recovered = add(1, 0, 2, 9);
    recovered->generation = (struct generation){.number = 1, .id = 7, .term = 6, 3, {1, 2, 4}};
    add(2, 0, 2, 9)->promised = 1;
    add(3, 0, 5, 99)->promised = 1;
    add(4, 0, 5, 99); /* a copy of its directory from before the freeze */
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 1, 2);
    assert_int_equal(plan.groups[0].next.term, 7);
    assert_int_equal(plan.given_up_count, 3);
    copies[3][0].report.generation = (struct generation){.number = 1, .id = 8};
    assert_int_equal(make(NULL), WALRUS_E_INVALID);
}

static void only_a_descendant_replaces_a_generation(void **state)
{
    (void)state;
    const struct generation first = {.number = 1, .id = 7, .survivor_count = 1, .survivors = {1}};
    struct generation apart = {.number = 2, .id = 8, .survivor_count = 1, .survivors = {3}};
    assert_false(generation_replaces(&apart, &first));
    assert_true(generation_replaces(&apart, &(struct generation){0}));
    add(2, 0, 1, 9)->generation = first;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_true(generation_replaces(&plan.groups[0].next, &first));
    add(3, 0, 1, 9)->generation = apart;
    assert_int_equal(make(NULL), WALRUS_E_INVALID);
    apart.survivors[apart.survivor_count++] = 1;
    assert_true(generation_replaces(&apart, &first));
}

static void a_state_beyond_every_log_wins_alone(void **state)
{
    (void)state;
    add(1, 0, 1, 90)->state_index = 90;
    struct report *image = add(2, 0, 0, 0);
    image->state_index = 90;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 1, 2);
    image->state_index = 91;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 2, 1);
}

static void a_state_that_the_winner_may_contradict_does_not_follow(void **state)
{
    (void)state;
    struct report *deposed = add(1, 0, 4, 120);
    deposed->state_index = 80;
    add(2, 0, 0, 0)->state_index = 100;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 1, 1);
}

static void the_newest_copy_is_not_dropped_for_a_full_disk(void **state)
{
    (void)state;
    add(1, 0, 1, 90)->is_loaded = false;
    assert_int_equal(make(NULL), WALRUS_E_WOULD_BLOCK);
    struct report *other = add(2, 0, 1, 80);
    assert_int_equal(make(NULL), WALRUS_E_WOULD_BLOCK);
    other->last_index = 90;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 2, 2);
}

static void the_only_voter_wins_a_tie(void **state)
{
    (void)state;
    add(1, 0, 1, 9);
    add(2, 0, 1, 9)->in_doubt = true; /* otherwise it needs no recovery */
    copies[2][0].voter_count = 1;
    copies[2][0].voters[0] = 2;
    assert_int_equal(make(NULL), WALRUS_OK);
    assert_winner(0, 2, 2);
}

static void a_node_that_a_survivor_hears_is_not_given_up(void **state)
{
    (void)state;
    add(1, 0, 1, 9);
    struct report *between = add(2, 0, 1, 9);
    between->heard[between->heard_count++] = 3;
    assert_int_equal(make(NULL), WALRUS_E_WOULD_BLOCK);
}

static void a_shard_is_lost_only_if_no_survivor_has_its_files(void **state)
{
    (void)state;
    add(1, 0, 1, 9)->is_leader = true;
    add(2, 0, 1, 9);
    add(3, 0, 1, 9);
    assert_int_equal(make(&layout), WALRUS_OK);
    assert_int_equal(plan.groups[1].need, GROUP_IS_LOST);
    assert_winner(0, 1, 3);
    add(3, 1, 1, 9);
    copies[3][1].is_running = false;
    assert_int_equal(make(&layout), WALRUS_E_WOULD_BLOCK);
    copies[3][1].is_running = true;
    assert_int_equal(make(&layout), WALRUS_OK);
    assert_winner(1, 3, 1);
}

static void a_copy_that_awaits_the_layout_is_planned_after_the_directory(void **state)
{
    (void)state;
    add(3, 0, 1, 9)->state_index = 9;
    add(4, 0, 1, 9);
    add(3, 1, 1, 5);
    add(4, 1, 0, 0);
    copies[4][1].is_running = false;
    copies[4][1].awaits_layout = true;
    assert_int_equal(make(&layout), WALRUS_OK);
    assert_winner(0, 3, 2);
    assert_int_equal(plan.group_count, 1);
    assert_true(recovery_plan_may_be_incomplete(&survey, &plan, 3));
    add(5, 0, 1, 9)->is_leader = true;
    assert_int_equal(make(&layout), WALRUS_E_WOULD_BLOCK);
}

static void a_plan_from_an_old_layout_may_be_incomplete(void **state)
{
    (void)state;
    add(3, 0, 1, 9)->state_index = 9;
    add(4, 0, 1, 8)->state_index = 8;
    add(3, 1, 1, 5);
    assert_int_equal(make(&layout), WALRUS_OK);
    assert_false(recovery_plan_may_be_incomplete(&survey, &plan, 3));
    assert_true(recovery_plan_may_be_incomplete(&survey, &plan, 4));
    layout.shard_count = 0;
    assert_int_equal(make(&layout), WALRUS_OK);
    assert_true(recovery_plan_may_be_incomplete(&survey, &plan, 3));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_later_term_beats_a_longer_log, reset),
        cmocka_unit_test_setup(a_working_cluster_gives_up_no_node, reset),
        cmocka_unit_test_setup(a_majority_that_can_elect_a_leader_gives_up_no_node, reset),
        cmocka_unit_test_setup(a_frozen_copy_needs_a_recovery_with_a_higher_number, reset),
        cmocka_unit_test_setup(a_copy_that_was_given_up_never_wins, reset),
        cmocka_unit_test_setup(only_a_descendant_replaces_a_generation, reset),
        cmocka_unit_test_setup(a_state_beyond_every_log_wins_alone, reset),
        cmocka_unit_test_setup(a_state_that_the_winner_may_contradict_does_not_follow, reset),
        cmocka_unit_test_setup(the_newest_copy_is_not_dropped_for_a_full_disk, reset),
        cmocka_unit_test_setup(the_only_voter_wins_a_tie, reset),
        cmocka_unit_test_setup(a_node_that_a_survivor_hears_is_not_given_up, reset),
        cmocka_unit_test_setup(a_shard_is_lost_only_if_no_survivor_has_its_files, reset),
        cmocka_unit_test_setup(a_copy_that_awaits_the_layout_is_planned_after_the_directory, reset),
        cmocka_unit_test_setup(a_plan_from_an_old_layout_may_be_incomplete, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
