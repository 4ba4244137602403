/* healths.c - what a node remembers of its troubles, and what it tells its peers. */
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/health.h"
#include "tests/cluster/watch/watch.h"

/* As a peer reads it. */
static struct report report_of_node(struct roster *roster)
{
    struct status status = {0};
    struct buffer bytes = {0};
    struct report report;
    status_gather(&rig.replica, 2, 0, &status);
    status.client_address = "";
    status_encode(&status, &bytes);
    assert_true(status_decode((struct walrus_slice){bytes.bytes, bytes.length}, &report, roster));
    buffer_free(&bytes);
    return report;
}

static void test_no_damage_and_no_needed_index_is_forgotten(void **state)
{
    const struct repair_state *repair = &rig.replica.repair;
    (void)state;
    for (uint64_t segment = 0; segment <= SUSPECTS_MAX; segment++) {
        health_report_damage(&rig.replica, &(struct walrus_error){.segment = segment});
        for (uint64_t earlier = 0; earlier <= segment; earlier++)
            assert_true(suspects_include(&repair->suspects, earlier));
    }
    rig_reset();
    health_report_damage(&rig.replica, &(struct walrus_error){.segment = WALRUS_NOWHERE});
    assert_true(repair->suspects.all && rig.replica.repair_pending);
    rig_reset();
    health_lose_state(&rig.replica, 20, NULL);
    health_lose_state(&rig.replica, 10, NULL);
    assert_int_equal(repair->required_index, 20);
    assert_true(repair->suspects.all && rig.replica.repair_pending);
}

static void test_a_node_that_cannot_apply_is_unfit_to_lead(void **state)
{
    struct replica *replica = &rig.replica;
    atomic_bool *const troubles[] = {&replica->is_full, &replica->space.is_starved, &replica->has_wrong_clock,
                                     &replica->state.progress.is_stalled};
    (void)state;
    assert_false(report_of_node(NULL).is_unfit);
    for (size_t i = 0; i < COUNT_OF(troubles); i++) {
        *troubles[i] = true;
        assert_true(report_of_node(NULL).is_unfit);
        *troubles[i] = false;
    }
    replica->state.copy = COPY_BLOCKED;
    assert_true(report_of_node(NULL).is_unfit);
    replica->state.copy = COPY_ABSENT;
    replica->machine.applied_index = 20;
    const struct report report = report_of_node(NULL);
    assert_true(report.is_unfit && !report.is_sound && !report.is_loaded);
    assert_int_equal(report.state_index, 0);
}

static void test_a_stalled_leader_that_was_deposed_says_so(void **state)
{
    struct replica *replica = &rig.replica;
    (void)state;
    rig_set_voters(3);
    replica->view = (struct replica_view){.role = ROLE_LEADER, .leader = 1, .term = 5};
    replica->state.progress.is_stalled = true;
    replica->reports[2].is_leader = true;
    replica->reports[2].term = 4;
    replica->reports[3].term = 6;
    assert_true(report_of_node(NULL).is_leader);
    struct replica_view view = replica->view;
    health_correct_leader(replica, &view);
    assert_int_equal(view.leader, 1);
    replica->reports[2].term = 6;
    assert_false(report_of_node(NULL).is_leader);
}

static void test_peers_hear_only_what_a_crash_would_not_take_back(void **state)
{
    struct replica *replica = &rig.replica;
    (void)state;
    replica->identity.promised = replica->identity.generation.number = 2;
    replica->stored_identity.promised = replica->stored_identity.generation.number = 1;
    replica->stored_identity.in_doubt = true;
    const struct report report = report_of_node(NULL);
    assert_int_equal(report.promised, 1);
    assert_int_equal(report.generation.number, 1);
    assert_true(report.in_doubt);
}

static void test_a_report_shows_the_latest_roster_and_who_answers(void **state)
{
    struct replica *replica = &rig.replica;
    struct roster roster;
    (void)state;
    rig_set_voters(3);
    replica->reports[2].answers = false;
    replica->view.members_index = MEMBERS_INDEX - 1;
    replica->config.recover_from = GROUP_ID;
    replica->identity.copied_index = 20;
    const struct report report = report_of_node(&roster);
    assert_true(roster_equals(&roster, &replica->identity.roster));
    assert_true(report.answers && report.refounds && !report.is_empty);
    assert_int_equal(report.copied_index, 20);
    assert_int_equal(report.heard_count, 1);
    assert_int_equal(report.heard[0], 3);
    replica->state.phase = PHASE_STOPPING;
    assert_false(report_of_node(NULL).answers);
}

int run_healths(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_no_damage_and_no_needed_index_is_forgotten),
        WATCH_TEST(test_a_node_that_cannot_apply_is_unfit_to_lead),
        WATCH_TEST(test_a_stalled_leader_that_was_deposed_says_so),
        WATCH_TEST(test_peers_hear_only_what_a_crash_would_not_take_back),
        WATCH_TEST(test_a_report_shows_the_latest_roster_and_who_answers),
    };
    return cmocka_run_group_tests_name("healths", tests, NULL, NULL);
}
