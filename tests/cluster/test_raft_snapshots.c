/* Real libraft takes, sends and installs snapshots. docs/internals/libraft.md names the defect of each test. */
#include <fcntl.h>
#include <glob.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_receive.h"
#include "network/cluster/raft_log/raft_check.h"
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

static atomic_bool holds_links;
static atomic_bool has_held_link;

/* libraft gives a snapshot's files their names with this call, on another thread. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
__attribute__((visibility("default"))) int linkat(int from_fd, const char *from, int to_fd, const char *to, int flags)
{
    for (; holds_links; usleep(1000))
        has_held_link = true;
    return (int)syscall(SYS_linkat, from_fd, from, to_fd, to, flags);
}

static void no_entry_is_replaced_while_the_node_stores_its_snapshot(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 3, .entries = "- -");
    script.holds_image = true;
    holds_links = true;
    script_want_snapshot();
    script_tick(0);
    script.replica.stored_index = 3;
    while (!has_held_link)
        script_settle();
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 3, .entries = "- - -");
    while (raft->last_stored < 6)
        script_settle();
    const struct script_entries replacement = {.term = 2, .after = 4, .after_term = 1, .commit = 5, .entries = "-"};
    script_append(replacement);
    raft_index commit_index = raft_commit_index(raft);
    raft_term term = raft_term_at(raft, 5);
    script.holds_image = false;
    holds_links = false;
    script_settle();
    script_append(replacement);
    assert_int_equal(script.sent.append_entries_result.last_log_index, 5);
    script_restart();
    assert_int_equal(raft_last_index(raft), 5);
    assert_int_equal(raft_term_at(raft, 5), 2);
    assert_true(commit_index < 5 || term == 2);
}

static int fail_to_store(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                         const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    (void)io, (void)trailing, (void)snapshot;
    stored(request, RAFT_IOERR);
    return 0;
}

static void a_failed_install_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    script.node.unguarded.snapshot_put = fail_to_store;
    script_receive(script_snapshot(1, 9, "123", 1));
    assert_true(replica_has_failed(&script.replica));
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
    assert_int_equal(script.sent.type, RAFT_INSTALL_SNAPSHOT);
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

/* Node 3 has an empty log. */
static void assert_offer(raft_index index, raft_term term, const char *members, raft_index members_index)
{
    const struct raft_install_snapshot *install = &script.sent.install_snapshot;
    receive_result(3, script.probed_index, 0, UINT16_MAX);
    assert_int_equal(script.sent.type, RAFT_INSTALL_SNAPSHOT);
    assert_int_equal(install->last_index, index);
    assert_int_equal(install->last_term, term);
    assert_string_equal(script.sent_members, members);
    assert_int_equal(install->conf_index, members_index);
}

static void harm_snapshots(int (*harm)(const char *path))
{
    char pattern[100];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/snapshot-*.meta", script.path);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++)
        assert_int_equal(harm(found.gl_pathv[i]), 0);
    globfree(&found);
}

static int cut_short(const char *path)
{
    return truncate(path, 10);
}

/* The node leads, and has installed a snapshot at index 9. */
static void lead_after_install(bool restarts)
{
    begin("123");
    script_receive(script_snapshot(2, 9, "1234s", 7));
    if (restarts)
        script_restart();
    lead();
}

static void an_installed_snapshot_is_sent_although_its_files_are_damaged(void **state)
{
    (void)state;
    lead_after_install(false);
    harm_snapshots(cut_short);
    assert_offer(9, 2, "1234s", 7);
}

static void a_loaded_snapshot_is_sent_although_its_files_are_gone(void **state)
{
    (void)state;
    lead_after_install(true);
    harm_snapshots(unlink);
    assert_offer(9, 2, "1234s", 7);
}

static void a_snapshot_that_is_being_stored_is_sent_with_its_own_term(void **state)
{
    (void)state;
    lead_after_install(false);
    script.holds_image = true;
    script_want_snapshot();
    script_tick(0);
    script.replica.stored_index = raft_commit_index(raft);
    raft_hooks_work(&script.node, 0);
    script.holds_image = false;
    assert_int_equal(raft->trail.snapshot.index, 9);
    assert_offer(10, 3, "1234s", 7);
}

static void a_waiting_message_keeps_entries_that_a_snapshot_drops(void **state)
{
    static const uint8_t zeros[32];
    (void)state;
    begin("123");
    for (raft_index last = 1; last < 61; last += 10)
        APPEND(.term = 1, .after = last, .after_term = 1, .entries = "- - - - - - - - - -");
    script_restart();
    lead();
    script.holds_entries = true;
    receive_result(3, script.probed_index, 1, UINT16_MAX);
    assert_int_equal(script.held.prev_log_index, 1);
    assert_in_range(script.held.n_entries, 1, 59);
    (void)mallopt(M_PERTURB, 0x55);
    write_and_take_snapshot();
    (void)mallopt(M_PERTURB, 0);
    assert_false(has_entry(61));
    for (unsigned i = 0; i < script.held.n_entries; i++)
        assert_memory_equal(script.held.entries[i].buf.base, zeros, sizeof zeros);
    script_release_entries();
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

/* libraft has deleted the segment that contradicts the snapshot. The next one then cannot be told from damage. */
static void a_crash_late_in_an_install_leaves_a_doubt(void **state)
{
    static const char name[] = "0000000000000004-0000000000000005";
    struct raft_verdict verdict;
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- -");
    script_restart();
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 1, .entries = "- -");
    script_restart();
    int directory = open(script.path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(linkat(directory, name, directory, "kept", 0), 0);
    script_receive(script_snapshot(2, 3, "123", 1));
    script_stop();
    assert_int_equal(renameat(directory, "kept", directory, name), 0);
    close(directory);
    assert_int_equal(raft_check(script.path, 1, &script.node.witness.stored, WITNESS_SOUND, true, &verdict), 0);
    assert_non_null(strstr(verdict.loss, "does not follow the segment before it"));
    assert_int_equal(script_start(), 0);
    assert_int_equal(raft_last_index(raft), 3);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_snapshot_is_dropped_while_the_node_takes_its_own),
        TEST(a_snapshot_with_the_term_of_another_is_dropped),
        TEST(no_entry_is_replaced_while_the_node_stores_its_snapshot),
        TEST(a_failed_install_stops_the_node),
        TEST(the_leader_keeps_the_entries_after_an_offered_snapshot),
        TEST(the_entries_for_a_catch_up_are_bounded),
        TEST(a_rotation_waits_for_the_end_of_a_catch_up),
        TEST(a_rotation_does_not_wait_for_a_silent_member),
        TEST(an_installed_snapshot_is_sent_although_its_files_are_damaged),
        TEST(a_loaded_snapshot_is_sent_although_its_files_are_gone),
        TEST(a_snapshot_that_is_being_stored_is_sent_with_its_own_term),
        TEST(a_waiting_message_keeps_entries_that_a_snapshot_drops),
        TEST(a_leader_passes_a_state_that_is_not_stored),
        TEST(a_crash_in_an_install_leaves_no_shorter_log),
        TEST(a_crash_in_an_install_leaves_no_longer_log),
        TEST(a_crash_late_in_an_install_leaves_a_doubt),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
