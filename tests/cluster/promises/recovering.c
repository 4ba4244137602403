/* The course of a recovery in which calls fail, nodes drop out, and another operator interferes. */
#include "tests/cluster/promises/rig.h"

#include "network/cluster/recovery/recovery_step.h"

#define NODE_COUNT 5
#define WINNER 2
#define STEPS_MAX 10000

static const struct cluster_config config = {.election_timeout_ms = 1000, .write_timeout_ms = 5000};
static struct recovery recovery;

/* Nodes 1 and 2 have survived, and the operator has agreed to give the others up. */
static struct world {
    struct surveyed_copy copies[NODE_COUNT + 1];
    bool answers[NODE_COUNT + 1];
    uint64_t now_ms;
    uint64_t frozen_ms; /* of the first freeze */
    uint64_t leads_ms;  /* from then on node 1 leads all nodes; 0: never */
    unsigned call_counts[RECOVERY_FOLLOW + 1];
    uint64_t failing_verb;
    enum walrus_code failure;
    void (*after_freeze)(void); /* of both survivors; it is called once */
} world;

static void begin(void)
{
    recovery = (struct recovery){&config, &rig.error, .allowed_count = 3, .allowed = {3, 4, 5}};
    world = (struct world){.answers = {[1] = true, [2] = true}, .now_ms = 1};
    for (uint64_t id = 1; id <= NODE_COUNT; id++) {
        struct surveyed_copy *copy = &world.copies[id];
        *copy = (struct surveyed_copy){1, RIG_GROUP, .is_running = true, .voter_count = 5, .voters = {1, 2, 3, 4, 5}};
        copy->report = (struct report){.id = id, .is_loaded = true, .term = 2, .last_term = 2, .last_index = 10 + id};
    }
}

static void take_survey(void)
{
    const bool has_returned = world.leads_ms != 0 && world.now_ms >= world.leads_ms;
    const struct generation *generation = &world.copies[WINNER].report.generation;
    struct survey *survey = &recovery.survey;
    *survey = (struct survey){.widest_shard = 1, .widest_id = RIG_GROUP};
    world.copies[1].report.is_leader = has_returned;
    for (uint64_t id = 1; id <= NODE_COUNT; id++) {
        const bool answers = world.answers[id] || has_returned;
        if (generation->id == 0 || generation_lists(generation, id))
            survey->nodes[survey->node_count++] = (struct surveyed_node){{id}, answers, answers, &world.copies[id]};
    }
}

static enum walrus_code call(uint64_t id, const struct peer_call *call)
{
    struct surveyed_copy *copy = &world.copies[id];
    const uint64_t verb = call->arguments[0];
    world.call_counts[verb]++;
    if (verb == world.failing_verb)
        return service_fail(&rig.error, world.failure, EIO, "a planted failure");
    if (verb != RECOVERY_FREEZE) {
        assert_int_equal(id == WINNER, verb == RECOVERY_LEAD);
        assert_int_equal(call->generation.number, copy->report.promised);
        assert_int_equal(call->arguments[3], world.copies[WINNER].report.last_index);
        copy->report.generation = call->generation;
        copy->report.is_leader = verb == RECOVERY_LEAD;
        world.copies[1].voter_count = world.copies[2].voter_count = 2;
        return WALRUS_OK;
    }

    copy->report.promised = call->arguments[3];
    world.frozen_ms = world.frozen_ms != 0 ? world.frozen_ms : world.now_ms;
    if (id == 2 && world.after_freeze != NULL) {
        world.after_freeze();
        world.after_freeze = NULL;
    }
    return WALRUS_OK;
}

static enum walrus_code recover(void)
{
    struct recovery_event event = {.random = 77};
    for (unsigned count = 0; count < STEPS_MAX; count++) {
        const struct recovery_action *action = recovery_step(&recovery, &event, world.now_ms);
        event.code = WALRUS_OK;
        if (action->deed == RECOVER_END)
            return action->code;
        if (action->deed == RECOVER_SLEEP)
            world.now_ms += action->sleep_ms;
        if (action->deed == RECOVER_SURVEY)
            take_survey();
        if (action->deed == RECOVER_CALL)
            event.code = call(action->member->id, &action->call);
    }
    fail_msg("the recovery does not end");
    return WALRUS_E_TIMED_OUT;
}

static void a_recovery_gives_an_election_its_time(void **state)
{
    (void)state;
    begin();
    world.leads_ms = 2 * config.election_timeout_ms;
    assert_int_equal(recover(), WALRUS_OK);
    assert_int_equal(world.call_counts[RECOVERY_FREEZE], 0);

    begin();
    assert_int_equal(recover(), WALRUS_OK);
    assert_true(world.call_counts[RECOVERY_LEAD] == 1 && world.call_counts[RECOVERY_FOLLOW] == 1);
}

static void a_plan_or_a_refusal_freezes_nothing(void **state)
{
    (void)state;
    begin();
    recovery.only_plans = true;
    assert_int_equal(recover(), WALRUS_OK);
    assert_int_equal(world.frozen_ms, 0);
    begin();
    recovery.allowed_count = 2;
    assert_int_equal(recover(), WALRUS_E_INVALID);
    assert_int_equal(world.frozen_ms, 0);
}

static void lose_winner(void)
{
    world.answers[WINNER] = false;
}

static void a_node_that_drops_out_is_not_given_up_without_consent(void **state)
{
    (void)state;
    begin();
    world.after_freeze = lose_winner;
    assert_int_equal(recover(), WALRUS_E_INVALID);
    assert_int_equal(world.call_counts[RECOVERY_LEAD], 0);
    assert_non_null(strstr(rig.error.message, "writes may fail"));
}

static void freeze_for_rival(void)
{
    world.copies[1].report.promised++;
    world.copies[2].report.promised++;
}

static void a_recovery_does_not_conclude_the_freeze_of_another_one(void **state)
{
    (void)state;
    begin();
    world.after_freeze = freeze_for_rival;
    assert_int_equal(recover(), WALRUS_OK);
    assert_int_equal(world.copies[WINNER].report.generation.number, 3);
}

static void a_failed_call_ends_its_attempt(void **state)
{
    static const enum walrus_code failures[] = {WALRUS_E_IO, WALRUS_E_WOULD_BLOCK};
    (void)state;
    for (uint64_t verb = RECOVERY_FREEZE; verb <= RECOVERY_LEAD; verb++) {
        for (size_t i = 0; i < COUNT_OF(failures); i++) {
            begin();
            world.failing_verb = verb;
            world.failure = failures[i];
            assert_int_equal(recover(), failures[i]);
            assert_int_equal(world.call_counts[verb] > 1, failures[i] == WALRUS_E_WOULD_BLOCK);
            assert_int_equal(world.call_counts[verb + 1], 0);
        }
    }
}

static void a_shard_that_was_restored_meanwhile_is_not_marked_as_lost(void **state)
{
    struct layout *layout = &recovery.layout;
    (void)state;
    begin();
    recovery.plan.group_count = 3;
    recovery.plan.groups[1] = (struct group_plan){1, 11, GROUP_IS_LOST};
    recovery.plan.groups[2] = (struct group_plan){2, 12, GROUP_WORKS};
    layout->shard_count = 2;
    layout->shards[1] = (struct layout_shard){.group_id = 21, .takes_names = true};
    layout->shards[2] = (struct layout_shard){.group_id = 12, .takes_names = true};
    assert_int_equal(recovery_mark_lost(layout, &recovery.plan, NULL), WALRUS_E_EXISTS);
    layout->shards[1].group_id = 11;
    assert_int_equal(recovery_mark_lost(layout, &recovery.plan, NULL), WALRUS_OK);
    assert_true(layout->shards[1].group_id == 0 && layout->shards[2].group_id == 12);
}

/* A shard that was founded between a survey and a later read of the layout would look lost. */
static void lost_shards_are_found_by_a_survey_after_the_layout(void **state)
{
    const struct recovery_event event = {.random = 77};
    struct surveyed_copy *directory = &world.copies[1];
    (void)state;
    begin();
    *directory = (struct surveyed_copy){0, RIG_GROUP, .is_running = true, .voter_count = 1, .voters = {1}};
    directory->report = (struct report){.id = 1, .is_loaded = true, .is_leader = true};
    recovery.survey = (struct survey){0, RIG_GROUP, 1, {{{1}, true, 1, directory}}};
    recovery.layout.shard_count = 1;
    recovery.layout.shards[1].group_id = 11;

    enum recovery_deed last = RECOVER_BEGIN;
    const struct recovery_action *action;
    while ((action = recovery_step(&recovery, &event, world.now_ms += 100))->deed != RECOVER_MARK_LOST) {
        assert_int_not_equal(action->deed, RECOVER_END);
        assert_true(action->deed != RECOVER_READ_LAYOUT || action->is_current);
        last = action->deed;
    }
    assert_int_equal(last, RECOVER_SURVEY);
}

int test_recovering(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_recovery_gives_an_election_its_time),
        cmocka_unit_test(a_plan_or_a_refusal_freezes_nothing),
        cmocka_unit_test(a_node_that_drops_out_is_not_given_up_without_consent),
        cmocka_unit_test(a_recovery_does_not_conclude_the_freeze_of_another_one),
        cmocka_unit_test(a_failed_call_ends_its_attempt),
        cmocka_unit_test(a_shard_that_was_restored_meanwhile_is_not_marked_as_lost),
        cmocka_unit_test(lost_shards_are_found_by_a_survey_after_the_layout),
    };
    return cmocka_run_group_tests_name("recovering", tests, NULL, NULL);
}
