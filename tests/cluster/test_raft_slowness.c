/* Real libraft meets slow peers. No entry or chunk may be sent or stored twice for that, and none may be lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/raft/leader.h"
#include "network/cluster/raft/patience.h"
#include "tests/cluster/scripted_peers.h"

#define HEARTBEAT_MS (SCRIPT_ELECTION_MS / 10)
#define PAYLOAD_BYTES 8

static const struct raft_append_entries *const sent = &script.sent.append_entries;
static const struct raft_append_entries_result *const answer = &script.sent.append_entries_result;

/* With this roster, the node stamps its chunks without a report of another clock. */
static void trust_own_clock(void)
{
    script.replica.identity.roster = (struct roster){.count = 1, .members = {{.id = 1, .is_voter = true}}};
}

static void begin_to_lead(void)
{
    begin("12");
    lead();
    trust_own_clock();
    script.replica.machine.level = LEVEL_NEWEST;
}

static void fill_chunk(uint8_t *bytes, uint64_t epoch, uint64_t serial)
{
    memset(bytes, 0, chunk_size(PAYLOAD_BYTES));
    chunk_finish(bytes, &(struct origin){.node = 2, .epoch = epoch, .session = 7}, serial, PAYLOAD_BYTES);
}

/* Node 2 forwards a chunk. Returns by how many entries the log grows. */
static raft_index forward(uint64_t epoch, uint64_t serial)
{
    const raft_index last = raft_last_index(raft);
    struct buffer chunk = {0};
    fill_chunk(buffer_extend(&chunk, chunk_size(PAYLOAD_BYTES)), epoch, serial);
    replica_receive_chunk(&script.replica, &chunk);
    work_as_leader();
    return raft_last_index(raft) - last;
}

/* ---- chunks ---- */

static void a_repeated_chunk_is_not_stored_again(void **state)
{
    (void)state;
    begin_to_lead();
    assert_int_equal(forward(1, 5) + forward(1, 6), 2);
    assert_int_equal(forward(1, 5) + forward(1, 6), 0);
    assert_int_equal(forward(1, 7), 1);
    assert_int_equal(forward(2, 7), 1);
}

/* The state machine ignores a chunk that comes before its turn. */
static void a_chunk_that_came_too_early_is_stored_again(void **state)
{
    (void)state;
    begin_to_lead();
    assert_int_equal(forward(1, 4) + forward(1, 6), 2);
    assert_int_equal(forward(1, 5) + forward(1, 6), 2);
}

static void a_later_leader_knows_the_chunks_that_its_log_still_has(void **state)
{
    (void)state;
    begin_to_lead();
    assert_int_equal(forward(1, 5), 1);
    APPEND(.term = 3, .after = raft_last_index(raft), .after_term = 2);
    elect();
    work_as_leader();
    assert_int_equal(forward(1, 5), 0);

    assert_int_equal(forward(1, 6), 1);
    APPEND(.term = 5, .after = raft_last_index(raft) - 1, .after_term = 4, .entries = "-");
    elect();
    work_as_leader();
    assert_int_equal(forward(1, 6), 1);
}

static void a_chunk_waits_until_the_leader_can_take_it(void **state)
{
    (void)state;
    begin_to_lead();
    const raft_index last = raft_last_index(raft);
    receive_result(2, 0, last, 0);
    assert_int_equal(forward(1, 5) + forward(1, 6), 0);
    acknowledge(2);
    work_as_leader();
    assert_int_equal(raft_last_index(raft), last + 2);
    assert_int_equal(forward(1, 5) + forward(1, 6), 0);
}

static void a_leader_that_waits_for_its_first_commit_adds_no_entries(void **state)
{
    (void)state;
    begin("12");
    elect();
    work_as_leader();
    const raft_index last = raft_last_index(raft);
    (void)leader_work(&script.node, monotonic_ms() + UINT64_C(10) * SCRIPT_ELECTION_MS);
    assert_int_equal(raft_last_index(raft), last);
}

/* ---- entries ---- */

static void a_slow_follower_gets_an_entry_again_only_after_a_refusal(void **state)
{
    (void)state;
    begin_to_lead();
    const raft_index stored = raft_last_index(raft);
    assert_int_equal(forward(1, 1), 1);
    assert_int_equal(sent->n_entries, 1);
    for (unsigned i = 0; i < 4; i++) {
        script_tick(HEARTBEAT_MS);
        assert_int_equal(sent->n_entries, 0);
        assert_int_equal(sent->prev_log_index, stored + 1);
        assert_int_equal(sent->prev_log_term, raft_current_term(raft));
    }
    assert_int_equal(forward(1, 2), 1);
    if (sent->n_entries == 0)
        script_tick(HEARTBEAT_MS);
    assert_int_equal(sent->n_entries, 1);
    assert_int_equal(sent->prev_log_index, stored + 1);

    receive_result(2, stored + 1, stored, UINT16_MAX);
    script_tick(HEARTBEAT_MS);
    assert_int_equal(sent->n_entries, 2);
    assert_int_equal(sent->prev_log_index, stored);
}

static void a_congested_follower_refuses_only_when_it_has_room(void **state)
{
    (void)state;
    begin("12");
    script.backlog_bytes = UINT64_MAX;
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- -");
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 3);
    assert_int_equal(raft_last_index(raft), 1);
    assert_int_equal(raft_commit_index(raft), 1);
    assert_int_equal(answer->rejected, 0);
    assert_int_equal(answer->last_log_index, 1);

    script.backlog_bytes = 0;
    script_settle();
    assert_int_equal(answer->rejected, 3);
    assert_int_equal(answer->last_log_index, 1);
    const unsigned sent_count = script.sent_count;
    script_settle();
    assert_int_equal(script.sent_count, sent_count);
}

/* The node would forward its chunks to the former leader, and would not repeat them in this term. */
static void a_dropped_message_does_not_renew_the_former_leader(void **state)
{
    const struct raft_append_entries heartbeat = {.term = 2, .prev_log_index = 1, .prev_log_term = 1};
    const struct raft_request_vote request = {
        .term = 3, .candidate_id = 2, .last_log_index = 1, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("123");
    script_receive((struct raft_message){.type = RAFT_APPEND_ENTRIES, .server_id = 3, .append_entries = heartbeat});
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    script.backlog_bytes = UINT64_MAX;
    script.node.throttled_ms = UINT64_MAX / 2;
    APPEND(.term = 3, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(leader_of_term(&script.node), 0);
    APPEND(.term = 3, .after = 1, .after_term = 1);
    assert_int_equal(leader_of_term(&script.node), 2);
}

/* ---- elections ---- */

/* Returns how long the node waits for its next election. */
static unsigned await_election(void)
{
    const raft_term term = raft_current_term(raft);
    unsigned waited_ms = 0;
    for (; raft_current_term(raft) == term; waited_ms += HEARTBEAT_MS) {
        patience_work(&script.node, leader_of_term(&script.node) != 0);
        script_tick(HEARTBEAT_MS);
    }
    return waited_ms;
}

static void a_node_that_stood_still_does_not_blame_its_leader(void **state)
{
    (void)state;
    begin("12");
    patience_begin(&script.node);
    script_tick(100 * SCRIPT_ELECTION_MS);
    assert_int_equal(raft_state(raft), RAFT_FOLLOWER);
    assert_in_range(await_election(), SCRIPT_ELECTION_MS / 2, 3 * SCRIPT_ELECTION_MS / 2);
}

static void grant_vote(raft_term term)
{
    const struct raft_request_vote_result vote = {.version = 2, .term = term, .vote_granted = true};
    script_receive(
        (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT, .server_id = 2, .request_vote_result = vote});
}

static void a_candidate_waits_longer_only_after_a_late_vote(void **state)
{
    (void)state;
    begin("12");
    for (unsigned i = 0; i < 4; i++)
        assert_in_range(await_election(), SCRIPT_ELECTION_MS, 2 * SCRIPT_ELECTION_MS);
    for (unsigned factor = 2; factor <= 4; factor *= 2) {
        grant_vote(raft_current_term(raft) - 1);
        grant_vote(raft_current_term(raft) - 1);
        assert_in_range(await_election(), factor * SCRIPT_ELECTION_MS, 2 * factor * SCRIPT_ELECTION_MS);
    }
    APPEND(.term = raft_current_term(raft), .after = 1, .after_term = 1);
    for (unsigned i = 0; i < 2; i++)
        assert_in_range(await_election(), SCRIPT_ELECTION_MS, 2 * SCRIPT_ELECTION_MS);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_chunk_is_not_stored_again),
        TEST(a_chunk_that_came_too_early_is_stored_again),
        TEST(a_later_leader_knows_the_chunks_that_its_log_still_has),
        TEST(a_chunk_waits_until_the_leader_can_take_it),
        TEST(a_leader_that_waits_for_its_first_commit_adds_no_entries),
        TEST(a_slow_follower_gets_an_entry_again_only_after_a_refusal),
        TEST(a_congested_follower_refuses_only_when_it_has_room),
        TEST(a_dropped_message_does_not_renew_the_former_leader),
        TEST(a_node_that_stood_still_does_not_blame_its_leader),
        TEST(a_candidate_waits_longer_only_after_a_late_vote),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
