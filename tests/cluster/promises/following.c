/* What the Raft loop of any node does for its files, for the scrub and for a recovery. */
#include "tests/cluster/promises/rig.h"

#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/takeover.h"
#include "network/cluster/raft_log/raft_check.h"
#include "tests/cluster/scripted_peers.h"

#define FIRST_SEGMENT "0000000000000001-0000000000000003"

static struct raft_node *const node = &script.node;
static struct replica *const replica = &script.replica;

/* Entry 1 of 3 is committed. The node keeps its witness in the rig's folder. */
static void begin_with_folder(void)
{
    begin("123");
    replica->files.shard_fd = rig.replica.files.shard_fd;
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- -");
}

static void the_next_start_knows_where_entries_were_replaced(void **state)
{
    (void)state;
    begin_with_folder();
    assert_int_equal(node_files_read_truncation(&replica->files), 0);
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 1, .entries = "-");
    assert_int_equal(node_files_read_truncation(&replica->files), 3);
    APPEND(.term = 2, .after = 3, .after_term = 2, .commit = 1, .entries = "-");
    assert_int_equal(node_files_read_truncation(&replica->files), 3);
}

static void a_state_from_before_the_snapshot_is_not_used(void **state)
{
    (void)state;
    begin("123");
    script_receive(script_snapshot(1, 9, "123", 1));
    script_restart();
    assert_true(replica_is_loaded(replica));
    replica->stored_index = 8;
    script_restart();
    assert_false(replica_is_loaded(replica));
    assert_int_equal(replica->repair.required_index, 9);
}

static void a_node_that_is_behind_with_its_snapshots_takes_no_entries(void **state)
{
    (void)state;
    begin("123");
    script.skips_settling = true;
    node->log_bytes = UINT64_C(1) << 30;
    APPEND(.term = 1, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(raft_last_index(raft), 1);
    /* No snapshot can free the beginning of a large command, so its end must still get in. */
    replica->machine.partial_bytes = node->log_bytes;
    APPEND(.term = 1, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(raft_last_index(raft), 2);
    script_settle();
}

static bool wants_snapshot_after(uint64_t ms)
{
    raft_set_snapshot_threshold(raft, RAFT_ENTRIES_MAX);
    raft_hooks_work(node, node->snapshot_ms + ms);
    return raft->legacy.snapshot_threshold == 1;
}

static void a_snapshot_frees_space_in_time(void **state)
{
    (void)state;
    begin("123");
    assert_false(wants_snapshot_after(60000));
    node->log_bytes = 1;
    assert_false(wants_snapshot_after(1000));
    assert_true(wants_snapshot_after(60000));
    replica->space.reserve_bytes = 1;
    assert_true(wants_snapshot_after(1000));
    replica->space.free_bytes = 0; /* it would close the open segment */
    assert_false(wants_snapshot_after(60000));
    node->log_bytes = replica->config.raft_log_bytes;
    assert_true(wants_snapshot_after(0));
}

/* Commits up to the index, and takes the snapshot that the scrub waits for. */
static void commit_for_scrub(raft_index index)
{
    script_settle();
    /* libraft looks at its threshold before it applies the entries of a message. */
    for (unsigned i = 0; i < 2; i++)
        APPEND(.term = 1, .after = raft_last_index(raft), .after_term = 1, .commit = index);
    script_settle();
    assert_int_equal(node->snapshot_index, index);
}

static void a_damaged_segment_stays_until_a_snapshot_covers_it(void **state)
{
    (void)state;
    begin_with_folder();
    script_restart();
    replica->scrub.drops_raft_until = 3;
    commit_for_scrub(2);
    assert_true(rig_has_file(script.path, FIRST_SEGMENT));
    assert_int_equal(replica->scrub.drops_raft_until, 3);
    commit_for_scrub(3);
    assert_false(rig_has_file(script.path, FIRST_SEGMENT));
    assert_int_equal(replica->scrub.drops_raft_until, 0);
}

static void a_scrub_repairs_both_files_of_the_vote_and_the_witness(void **state)
{
    static const char *const names[] = {"metadata1", "metadata2"};
    struct raft_position witnessed;
    (void)state;
    begin_with_folder();
    for (unsigned i = 0; i < COUNT_OF(names); i++) {
        rig_put_file(script.path, names[i], "thirty-two bytes of other things");
        rig_put_file(rig.dir, ".shard-1/witness", "damaged");
        replica->scrub.renews_raft_files = 1;
        script_settle();
        assert_int_equal(replica->scrub.renews_raft_files, i == 0); /* the last round's snapshot is still current */
        commit_for_scrub(2);
        assert_int_equal(replica->scrub.renews_raft_files, 0);
        assert_true(raft_check_vote(script.path, &(struct raft_position){.term = 1}));
        assert_int_equal(witness_read(&replica->files, &witnessed), WITNESS_SOUND);
        assert_int_equal(witnessed.last_index, 3);
        assert_int_equal(replica->repair.repairs, 2 * (i + 1));
    }
    witness_close(&node->witness);
}

static int fail_to_store(struct raft_io *io, raft_id vote)
{
    (void)io, (void)vote;
    return RAFT_IOERR;
}

static void a_vote_that_cannot_be_stored_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    node->unguarded.set_vote = fail_to_store;
    assert_int_not_equal(node->io.set_vote(&node->io, 2), 0);
    assert_true(replica_has_failed(replica));
}

static void a_winner_keeps_its_entries_and_only_the_survivors_that_it_knows(void **state)
{
    (void)state;
    begin("1234");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- -");
    (void)snprintf(replica->config.address, sizeof replica->config.address, "node-1");
    replica->stored_identity.generation = (struct generation){1, 77, 5, 3, {1, 3, 5}};
    replica->recovery.generation_id = replica->recovery.leads_in = 77;
    for (unsigned turn = 0; turn < 5; turn++) {
        takeover_work(node);
        script_settle();
    }
    assert_false(takeover_is_frozen(node));
    assert_members("13s");
    assert_int_equal(raft_commit_index(raft), 4);
    assert_int_equal(node->last_term, 5);
    assert_int_equal(leader_of_term(node), 0);
}

/* Version 0.2.2 could give a snapshot the members of a change that was dropped later. */
static void the_log_corrects_a_snapshot_with_later_members(void **state)
{
    (void)state;
    begin("123");
    script_receive(script_snapshot(1, 9, "1234", 11));
    APPEND(.term = 2, .after = 9, .after_term = 1, .commit = 10, .entries = "12");
    script_restart();
    assert_members("12");
}

static int fail_to_truncate(struct raft_io *io, raft_index index)
{
    (void)io, (void)index;
    return RAFT_IOERR;
}

static void a_truncation_that_cannot_begin_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    node->unguarded.truncate = fail_to_truncate;
    assert_int_not_equal(node->io.truncate(&node->io, 2), 0);
    assert_true(replica_has_failed(replica));
}

static void a_stopping_node_neither_answers_nor_stands(void **state)
{
    (void)state;
    begin("123");
    const unsigned sent_count = script.sent_count;
    (void)replica_note(replica, PHASE_STOP_BEGAN);
    APPEND(.term = 2, .after = 1, .after_term = 1, .entries = "-");
    script_tick(2 * SCRIPT_ELECTION_MS);
    assert_int_equal(script.sent_count, sent_count);
    assert_int_equal(raft_current_term(raft), 1);
}

/* The applier's thread fetches the state, and the loop goes on meanwhile. */
static void a_snapshot_waits_for_its_state(void **state)
{
    (void)state;
    begin("123");
    for (raft_index index = 9; index <= 10; index++) {
        const struct raft_message offer = script_snapshot(1, index, "123", 1);
        replica->stored_index = 0;
        script_receive(offer);
        assert_true(node->catch_up.running && replica->repair_pending);
        assert_int_equal(replica->repair.offered_index, 9);
        assert_int_equal(raft_last_index(raft), 1);
    }
    replica->stored_index = 9;
    replica->repair.offered_index = 0;
    script_settle();
    assert_int_equal(raft_last_index(raft), 9);
}

/* The sender repeats it to the next leader. A chunk that stayed could be proposed long after its timeout. */
static void a_follower_keeps_no_forwarded_chunk(void **state)
{
    struct buffer chunk = {0};
    (void)state;
    begin("123");
    buffer_append(&chunk, "chunk", strlen("chunk"));
    replica_receive_chunk(replica, &chunk);
    work_as_leader();
    assert_int_equal(replica->inbox_count, 0);
}

int test_following(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(the_next_start_knows_where_entries_were_replaced),
        RIG_TEST(a_state_from_before_the_snapshot_is_not_used),
        RIG_TEST(a_node_that_is_behind_with_its_snapshots_takes_no_entries),
        RIG_TEST(a_snapshot_frees_space_in_time),
        RIG_TEST(a_damaged_segment_stays_until_a_snapshot_covers_it),
        RIG_TEST(a_scrub_repairs_both_files_of_the_vote_and_the_witness),
        RIG_TEST(a_vote_that_cannot_be_stored_stops_the_node),
        RIG_TEST(a_winner_keeps_its_entries_and_only_the_survivors_that_it_knows),
        RIG_TEST(the_log_corrects_a_snapshot_with_later_members),
        RIG_TEST(a_truncation_that_cannot_begin_stops_the_node),
        RIG_TEST(a_stopping_node_neither_answers_nor_stands),
        RIG_TEST(a_snapshot_waits_for_its_state),
        RIG_TEST(a_follower_keeps_no_forwarded_chunk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
