/* rounds.c - what a leader's upkeep sends as time passes. */
#include "network/cluster/monitor/upkeep.h"
#include "network/cluster/replica/clocks.h"
#include "tests/cluster/watch/watch.h"

#define RETENTION_MS 60000
#define DIGEST_MS 10000

static struct upkeep upkeep;
static struct upkeep_event event; /* the result of each action */

/* The only voter, so that its own clock is the agreed one. */
static void begin(void)
{
    struct replica *replica = &rig.replica;
    rig_set_voters(1);
    replica->view = (struct replica_view){.id = 1, .role = ROLE_LEADER, .member_count = 1, .members = {{.id = 1}}};
    replica->view.members[0].is_voter = true;
    replica->leading_term = 1;
    replica->machine.level = LEVEL_NEWEST;
    replica->config.retention_interval_ms = RETENTION_MS;
    upkeep_init(&upkeep, replica, rig.now_ms);
    event = (struct upkeep_event){.done = UPKEEP_WAIT, .lease_end_ns = UINT64_MAX};
    do
        event.done = upkeep_step(&upkeep, &event, clocks_own()).kind;
    while (event.done != UPKEEP_WAIT);
}

/* A letter for each change that the next round sends: leases, expiries, a digest or a barrier. */
static const char *round_after(uint64_t ms)
{
    static char letters[10];
    size_t count = 0;
    rig.now_ms += ms;
    do {
        const struct upkeep_action action = upkeep_step(&upkeep, &event, clocks_own());
        assert_true(count + 1 < sizeof letters);
        if (action.kind == UPKEEP_END_LEASES)
            letters[count++] = 'l';
        else if (action.kind == UPKEEP_SEND_EXPIRIES)
            letters[count++] = 'e';
        else if (action.kind == UPKEEP_SEND)
            letters[count++] = action.command == COMMAND_DIGEST ? 'd' : 'b';
        event.done = action.kind;
    } while (event.done != UPKEEP_WAIT);
    letters[count] = '\0';
    return letters;
}

static void test_a_digest_follows_changes(void **state)
{
    struct machine *machine = &rig.replica.machine;
    (void)state;
    begin();
    assert_string_equal(round_after(DIGEST_MS), "");
    machine->applied_index = 20;
    assert_string_equal(round_after(DIGEST_MS - 1), "");
    assert_string_equal(round_after(1), "d");
}

static void test_a_follower_asks_for_one_digest_after_it_has_loaded_a_copy(void **state)
{
    (void)state;
    begin();
    rig.replica.leading_term = 0;
    rig.replica.identity.copied_index = 20;
    assert_string_equal(round_after(0), "");
    rig.replica.machine.applied_index = 20;
    assert_string_equal(round_after(0), "d");
    assert_string_equal(round_after(0), "");
}

static void test_expiries_are_applied_before_the_next_listing_and_hurry_on_a_full_disk(void **state)
{
    (void)state;
    begin();
    assert_string_equal(round_after(RETENTION_MS - 1), "");
    assert_string_equal(round_after(1), "e");
    assert_string_equal(round_after(1000), "");
    rig.replica.space.reserve_bytes = 1;
    event.has_sent = true;
    assert_string_equal(round_after(0), "eb");
}

static void test_a_lease_ends_on_time_and_learns_that_the_clocks_were_set_back(void **state)
{
    (void)state;
    begin();
    event.lease_end_ns = (rig.now_ms + 1000) * 1000000;
    assert_string_equal(round_after(999), "");
    assert_string_equal(round_after(1), "l");
    rig.replica.stamp_ns = event.lease_end_ns += 3 * TIME_STEP_NS;
    assert_string_equal(round_after(0), "b");
    event.lease_end_ns = UINT64_MAX;
    assert_string_equal(round_after(0), "");
}

int run_rounds(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_a_digest_follows_changes),
        WATCH_TEST(test_a_follower_asks_for_one_digest_after_it_has_loaded_a_copy),
        WATCH_TEST(test_expiries_are_applied_before_the_next_listing_and_hurry_on_a_full_disk),
        WATCH_TEST(test_a_lease_ends_on_time_and_learns_that_the_clocks_were_set_back),
    };
    return cmocka_run_group_tests_name("rounds", tests, NULL, NULL);
}
