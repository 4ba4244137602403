/* Real libraft takes, sends and installs snapshots. docs/internals/libraft.md names the defect of each test. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/cluster/scripted_peers.h"

static void a_snapshot_is_dropped_while_the_node_takes_its_own(void **state)
{
    (void)state;
    begin("123");
    script.holds_image = true;
    script_want_snapshot();
    script_tick(0);
    assert_true(script.node.own_snapshot.taking);
    script.holds_image = false;
    script_receive(script_snapshot(1, 9, "123", 1));
    assert_int_equal(raft_last_index(raft), 1);
    script_receive(script_snapshot(1, 9, "123", 1));
    assert_int_equal(raft_last_index(raft), 9);
}

static void a_snapshot_with_the_term_of_another_is_dropped(void **state)
{
    (void)state;
    begin("123");
    struct raft_message message = script_snapshot(2, 9, "123", 1);
    message.install_snapshot.last_term = 1;
    script_receive(message);
    assert_int_equal(raft_last_index(raft), 1);
}

/* The leader commits 100 entries with node 2 and takes a snapshot. They count as four times the budget of its log. */
static void write_and_take_snapshot(void)
{
    static uint32_t entry_bytes[RAFT_ENTRIES_MAX];
    static struct raft_barrier requests[100];
    script.node.entry_bytes = entry_bytes;
    for (size_t i = 0; i < 100; i++) {
        entry_bytes[script.node.log_entries++] = (uint32_t)script.replica.config.raft_log_bytes / 25;
        assert_int_equal(raft_barrier(raft, &requests[i], NULL), 0);
    }
    script_settle();
    acknowledge(2);
    script_want_snapshot();
    script_tick(0);
    work_as_leader();
    assert_int_equal(script.node.snapshot_index, raft_last_index(raft));
}

/* Node 3 has an empty log, and begins to copy the state. Returns the index of the snapshot that it holds back. */
static raft_index offer_snapshot(void)
{
    begin("123");
    script.replica.space.own_room_bytes = UINT64_C(1) << 40;
    script.replica.reports[0] = (struct report){.id = 3, .answers = true};
    lead();
    write_and_take_snapshot();
    script_tick(raft->heartbeat_timeout);
    receive_result(3, script.node.snapshot_index, 0, UINT16_MAX);
    while (script.sent.type != RAFT_INSTALL_SNAPSHOT)
        script_settle();
    return script.sent.install_snapshot.last_index;
}

static bool has_entry(raft_index index)
{
    return index > raft->trail.offset;
}

static void the_leader_keeps_the_entries_after_an_offered_snapshot(void **state)
{
    (void)state;
    raft_index offered = offer_snapshot();
    write_and_take_snapshot();
    write_and_take_snapshot();
    receive_result(3, 0, offered, UINT16_MAX);
    write_and_take_snapshot();
    assert_true(has_entry(offered + 1));
    raft_index last = raft_last_index(raft);
    acknowledge(3);
    work_as_leader();
    write_and_take_snapshot();
    assert_false(has_entry(last));
}

static void the_entries_for_a_catch_up_are_bounded(void **state)
{
    (void)state;
    raft_index offered = offer_snapshot();
    for (unsigned i = 0; i < 20; i++)
        write_and_take_snapshot();
    assert_false(has_entry(offered + 1));
    raft_index last = raft_last_index(raft);
    script.replica.space.reserve_bytes = script.replica.space.own_room_bytes;
    write_and_take_snapshot();
    assert_false(has_entry(last));
}

/* Asks for a rotation late in a long term. */
static bool rotates(void)
{
    script.replica.leader_requests.rotate = true;
    (void)leader_work(&script.node, monotonic_ms() + UINT64_C(1000) * SCRIPT_ELECTION_MS);
    return script.node.leadership.state == LEADER_TRANSFERRING;
}

static void a_rotation_waits_for_the_end_of_a_catch_up(void **state)
{
    (void)state;
    raft_index offered = offer_snapshot();
    write_and_take_snapshot();
    assert_false(rotates());
    receive_result(3, 0, offered, UINT16_MAX);
    assert_false(rotates());
    acknowledge(3);
    assert_true(rotates());
}

static void a_rotation_does_not_wait_for_a_silent_member(void **state)
{
    (void)state;
    (void)offer_snapshot();
    script.node.silences[0] = (struct peer_silence){3, UINT64_C(100) * SCRIPT_ELECTION_MS};
    assert_true(rotates());
}

/* After a recovery. The state machine would skip a chunk at any of these indexes. */
static void a_leader_passes_a_state_that_is_not_stored(void **state)
{
    (void)state;
    begin("123");
    script.replica.machine.applied_index = 9;
    elect();
    work_as_leader();
    assert_true(raft_last_index(raft) >= 9);
}

/* Installs a snapshot over the entries 1 to 4, and puts their segment back, as after a crash. */
static void crash_in_install(raft_index index)
{
    static const char name[] = "0000000000000001-0000000000000004";
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- - 1234");
    script_restart();
    int directory = open(script.path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(linkat(directory, name, directory, "kept", 0), 0);
    script_receive(script_snapshot(2, index, "123", 1));
    script_stop();
    assert_int_equal(renameat(directory, "kept", directory, name), 0);
    assert_int_equal(script_start(), 0);
    assert_int_equal(faccessat(directory, name, F_OK, 0), -1);
    close(directory);
    assert_int_equal(raft_last_index(raft), index);
    assert_members("123");
    APPEND(.term = 2, .after = index, .after_term = 2, .entries = "-");
    script_restart();
    assert_int_equal(raft_last_index(raft), index + 1);
}

static void a_crash_in_an_install_leaves_no_shorter_log(void **state)
{
    (void)state;
    crash_in_install(9);
}

static void a_crash_in_an_install_leaves_no_longer_log(void **state)
{
    (void)state;
    crash_in_install(3);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_snapshot_is_dropped_while_the_node_takes_its_own),
        TEST(a_snapshot_with_the_term_of_another_is_dropped),
        TEST(the_leader_keeps_the_entries_after_an_offered_snapshot),
        TEST(the_entries_for_a_catch_up_are_bounded),
        TEST(a_rotation_waits_for_the_end_of_a_catch_up),
        TEST(a_rotation_does_not_wait_for_a_silent_member),
        TEST(a_leader_passes_a_state_that_is_not_stored),
        TEST(a_crash_in_an_install_leaves_no_shorter_log),
        TEST(a_crash_in_an_install_leaves_no_longer_log),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
