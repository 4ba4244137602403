/* Something comes while real libraft truncates its files. docs/internals/libraft.md names the defect of each test. */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_receive.h"
#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/replica/spares.h"
#include "tests/cluster/scripted_peers.h"
#include "tests/cluster/scripted_pool.h"

#define TEN_ENTRIES "- - - - - - - - - -"

static unsigned closes;

/* The oldest job is the last to end. */
static void run_jobs(void)
{
    (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
    while (pool_jobs() > 0) {
        pool_advance(pool_jobs() - 1);
        (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
    }
}

/* Entries 1 and 2 are committed, and entry 3 is stored. */
static void begin_with_pool(void)
{
    script.skips_settling = true;
    script_prepare();
    script_set_segment_bytes(4096);
    assert_int_equal(raft_start(raft), 0);
    APPEND(.term = 1, .commit = 2, .entries = "12345 - -");
    run_jobs();
}

/* Leaves the truncation as the oldest job. The two before it close a segment, and prepare another. */
static void replace_entry_3(void)
{
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 2, .entries = "-");
    assert_int_equal(pool_jobs(), 2);
    for (unsigned i = 0; i < 4; i++)
        pool_advance(0);
}

static void count_close(struct raft *closed)
{
    (void)closed;
    closes++;
}

static void assert_clean_stop(void)
{
    closes = 0;
    script_close(count_close);
    run_jobs();
    assert_int_equal(closes, 1);
    script_stop();
}

/* After a failed assertion the node still runs, and its stop would wait for the pool's jobs for ever. */
static int tear_down(void **state)
{
    spares_end(&script.replica);
    if (script.node.has_raft && !raft->legacy.closing)
        script_close(NULL);
    if (script.node.has_raft)
        run_jobs();
    return script_tear_down(state);
}

#define POOL_TEST(name) cmocka_unit_test_setup_teardown(name, script_set_up, tear_down)

static void a_stop_ends_after_two_replacements(void **state)
{
    (void)state;
    begin_with_pool();
    replace_entry_3();
    APPEND(.term = 3, .after = 2, .after_term = 1, .entries = "-");
    assert_clean_stop();
}

static void a_stop_ends_after_a_replacement_and_many_entries(void **state)
{
    (void)state;
    begin_with_pool();
    replace_entry_3();
    for (raft_index last = 3; last < 103; last += 10)
        APPEND(.term = 2, .after = last, .after_term = 2, .entries = TEN_ENTRIES);
    assert_clean_stop();
}

static void a_stop_ends_once_after_a_replacement_and_an_install(void **state)
{
    (void)state;
    begin_with_pool();
    replace_entry_3();
    script_receive(script_snapshot(2, 9, "12345", 1));
    assert_clean_stop();
}

static void a_stop_ends_once_after_a_replacement_and_an_own_snapshot(void **state)
{
    (void)state;
    begin_with_pool();
    script_want_snapshot();
    replace_entry_3();
    assert_true(script.node.own_snapshot.taking);
    raft_hooks_work(&script.node, 0);
    assert_clean_stop();
}

static void an_entry_returns_while_it_is_being_written(void **state)
{
    const struct script_entries returned = {.term = 3, .old_term = 1, .after = 3, .after_term = 1, .entries = "-"};
    (void)state;
    begin_with_pool();
    APPEND(.term = 1, .after = 3, .after_term = 1, .entries = "-");
    APPEND(.term = 2, .after = 3, .after_term = 1, .entries = "-");
    for (unsigned i = 0; i < 2; i++) {
        script_append(returned);
        run_jobs();
    }
    assert_false(replica_has_failed(&script.replica));
    assert_int_equal(raft->last_stored, 4);
    assert_int_equal(raft_term_at(raft, 4), 1);
    assert_clean_stop();
}

/* Advances the oldest job while the process has none of this resource. */
static void advance_without(int resource)
{
    struct rlimit usual;
    assert_int_equal(getrlimit(resource, &usual), 0);
    assert_ptr_not_equal(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    assert_int_equal(setrlimit(resource, &(struct rlimit){0, usual.rlim_max}), 0);
    pool_advance(0);
    assert_int_equal(setrlimit(resource, &usual), 0);
}

static void assert_stop_and_doubt(void)
{
    struct raft_verdict verdict;
    unsigned sent_count = script.sent_count;
    run_jobs();
    assert_true(replica_has_failed(&script.replica));
    assert_int_equal(script.sent_count, sent_count);
    assert_clean_stop();
    assert_int_equal(raft_check(script.path, 1, &script.node.witness.stored, WITNESS_SOUND, true, &verdict), 0);
    assert_string_not_equal(verdict.loss, "");
    assert_true(verdict.last_index <= 3);
}

/* The disk fills just before the shorter copy of a segment is written, but the next segment has its space already. */
static void a_failed_truncation_stops_the_node(void **state)
{
    (void)state;
    begin_with_pool();
    replace_entry_3();
    advance_without(RLIMIT_FSIZE);
    assert_stop_and_doubt();
}

/* libraft truncates only closed segments. */
static void a_segment_that_stays_open_stops_the_node(void **state)
{
    (void)state;
    begin_with_pool();
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 2, .entries = "-");
    advance_without(RLIMIT_NOFILE);
    assert_stop_and_doubt();
}

static void a_full_node_replaces_entries_only_when_it_has_room(void **state)
{
    (void)state;
    begin_with_pool();
    script.replica.space.free_bytes = 2 * script.replica.space.segment_bytes + (1 << 20) - 1;
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 3, .entries = "-");
    run_jobs();
    assert_int_equal(raft_current_term(raft), 2);
    assert_int_equal(raft_term_at(raft, 3), 1);
    assert_int_equal(raft_commit_index(raft), 2);
    assert_int_equal(script.sent.append_entries_result.last_log_index, 2);
    script.replica.space.free_bytes++;
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 3, .entries = "-");
    run_jobs();
    assert_false(replica_has_failed(&script.replica));
    assert_int_equal(raft_term_at(raft, 3), 2);
    assert_int_equal(raft->last_stored, 3);
    assert_clean_stop();
}

/* Only a test that calls spares_begin() is affected. */
bool spares_reach_libraft(void)
{
    return true;
}

/* Until then, the files do not show how much space the shorter copy needs. */
static void a_node_that_draws_on_its_ballast_replaces_only_a_stored_entry(void **state)
{
    const struct script_entries replacement = {.term = 2, .after = 3, .after_term = 1, .commit = 2, .entries = "-"};
    struct replica *replica = &script.replica;
    (void)state;
    begin_with_pool();
    replica->files.shard_fd = open(script.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(symlinkat(".", replica->files.shard_fd, "raft"), 0);
    replica->space.free_bytes = 1;
    replica->space.held_bytes = 8 << 20;
    spares_begin(replica);
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 2, .entries = "-");
    script_append(replacement);
    assert_int_equal(raft_term_at(raft, 4), 1);
    run_jobs();
    script_append(replacement);
    assert_int_equal(raft_term_at(raft, 4), 2);
    spares_end(replica);
    run_jobs();
    assert_clean_stop();
    close(replica->files.shard_fd);
}

static void reserved_space_goes_back_after_the_next_append(void **state)
{
    (void)state;
    bool *has_copy = &script.replica.space.has_reserved_copy;
    begin_with_pool();
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 2, .entries = "-");
    *has_copy = true;
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 2, .entries = "-");
    assert_int_equal(raft->last_stored, 2);
    while (raft->last_stored < 3) { /* the earlier write ends first */
        assert_true(pool_jobs() > 0);
        assert_true(*has_copy);
        pool_advance(0);
        (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
    }
    run_jobs();
    assert_false(*has_copy);
    *has_copy = true; /* for a truncation that never comes */
    APPEND(.term = 2, .after = 3, .after_term = 2, .commit = 3, .entries = "-");
    run_jobs();
    assert_false(*has_copy);
    assert_clean_stop();
}

/* A leader could append more entries before the truncation ends, and they would seem to follow the next one. */
static void assert_election_waits_for_truncation(void (*cause_election)(void))
{
    begin_with_pool();
    replace_entry_3();
    cause_election();
    assert_int_equal(raft_state(raft), RAFT_FOLLOWER);
    run_jobs();
    cause_election();
    assert_int_equal(raft_state(raft), RAFT_CANDIDATE);
    assert_clean_stop();
}

static void order_takeover(void)
{
    const struct raft_timeout_now order = {.term = 2, .last_log_index = 3, .last_log_term = 2};
    script_receive((struct raft_message){.type = RAFT_TIMEOUT_NOW, .server_id = 2, .timeout_now = order});
}

static void a_node_that_truncates_does_not_take_over(void **state)
{
    (void)state;
    assert_election_waits_for_truncation(order_takeover);
}

static void miss_heartbeats(void)
{
    script_tick(2 * SCRIPT_ELECTION_MS);
}

static void a_node_that_truncates_calls_no_election(void **state)
{
    (void)state;
    assert_election_waits_for_truncation(miss_heartbeats);
}

static int (*set_term)(struct raft_io *io, raft_term term);
static unsigned refusals;

/* Makes one of the two files for the term a link to a device that is always full, or puts the file back. */
static void set_vote_file_full(unsigned number, bool is_full)
{
    char path[PATH_MAX + 16];
    char aside[PATH_MAX + 16];
    (void)snprintf(path, sizeof path, "%s/metadata%u", script.path, number);
    (void)snprintf(aside, sizeof aside, "%s/aside%u", script.path, number);
    if (is_full) {
        assert_int_equal(rename(path, aside), 0);
        assert_int_equal(symlink("/dev/full", path), 0);
    } else {
        assert_int_equal(rename(aside, path), 0);
    }
}

/* The failure is libraft's own, because the node knows a full disk only by the text of the message. */
static int set_term_on_full_disk(struct raft_io *io, raft_term term)
{
    if (refusals == 0)
        return set_term(io, term);
    refusals--;
    set_vote_file_full(1, true);
    set_vote_file_full(2, true);
    int status = set_term(io, term);
    set_vote_file_full(1, false);
    set_vote_file_full(2, false);
    assert_int_not_equal(status, 0);
    return status;
}

static void a_full_node_waits_to_store_its_term(void **state)
{
    (void)state;
    begin_with_pool();
    APPEND(.term = 2, .after = 3, .after_term = 1);
    set_term = script.node.unguarded.set_term;
    script.node.unguarded.set_term = set_term_on_full_disk;
    refusals = 2;
    assert_int_equal(script.node.io.set_term(&script.node.io, 3), 0);
    assert_int_equal(refusals, 0);
    assert_false(replica_has_failed(&script.replica));
    assert_false(script.replica.is_full);
    assert_true(raft_check_vote(script.path, &(struct raft_position){.term = 3}));
    /* The applier has found the disk full, and a stored term does not show that its write would fit. */
    script.replica.is_full = true;
    refusals = 1;
    assert_int_equal(script.node.io.set_term(&script.node.io, 4), 0);
    assert_true(script.replica.is_full);
    assert_clean_stop();
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        POOL_TEST(a_stop_ends_after_two_replacements),
        POOL_TEST(a_stop_ends_after_a_replacement_and_many_entries),
        POOL_TEST(a_stop_ends_once_after_a_replacement_and_an_install),
        POOL_TEST(a_stop_ends_once_after_a_replacement_and_an_own_snapshot),
        POOL_TEST(an_entry_returns_while_it_is_being_written),
        POOL_TEST(a_failed_truncation_stops_the_node),
        POOL_TEST(a_segment_that_stays_open_stops_the_node),
        POOL_TEST(a_full_node_replaces_entries_only_when_it_has_room),
        POOL_TEST(a_node_that_draws_on_its_ballast_replaces_only_a_stored_entry),
        POOL_TEST(reserved_space_goes_back_after_the_next_append),
        POOL_TEST(a_node_that_truncates_does_not_take_over),
        POOL_TEST(a_node_that_truncates_calls_no_election),
        POOL_TEST(a_full_node_waits_to_store_its_term),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
