/* scripted_peers.h - the common steps of the tests with a scripted node. */
#ifndef WALRUS_TESTS_SCRIPTED_PEERS_H
#define WALRUS_TESTS_SCRIPTED_PEERS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "network/cluster/raft/leader.h"
#include "tests/cluster/scripted_node.h"

#define TEST(name) cmocka_unit_test_setup_teardown(name, script_set_up, script_tear_down)
#define APPEND(...) script_append((struct script_entries){__VA_ARGS__})
#define assert_members(text) assert_string_equal(script_members(&raft->configuration), text)

static struct raft *const raft = &script.node.raft;

/* Entry 1 lists the members, and is committed. */
static inline void begin(const char *members)
{
    assert_int_equal(script_start(), 0);
    APPEND(.term = 1, .commit = 1, .entries = members);
}

static inline void receive_result(raft_id from, raft_index rejected, raft_index last_index, unsigned short capacity)
{
    const struct raft_append_entries_result result = {.term = raft_current_term(raft),
                                                      .rejected = rejected,
                                                      .last_log_index = last_index,
                                                      .features = 1, /* it reports its capacity */
                                                      .capacity = capacity};
    script_receive(
        (struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = from, .append_entries_result = result});
}

static inline void acknowledge(raft_id from)
{
    receive_result(from, 0, raft_last_index(raft), UINT16_MAX);
}

static inline void work_as_leader(void)
{
    (void)leader_work(&script.node, monotonic_ms());
    script_settle();
}

static inline void elect(void)
{
    script_tick(2 * SCRIPT_ELECTION_MS);
    const struct raft_request_vote_result vote = {.version = 2, .term = raft_current_term(raft), .vote_granted = true};
    script_receive(
        (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT, .server_id = 2, .request_vote_result = vote});
    assert_int_equal(raft_state(raft), RAFT_LEADER);
}

/* Node 2 votes for the node, and stores the first entry of its term. */
static inline void lead(void)
{
    elect();
    work_as_leader();
    acknowledge(2);
    assert_int_equal(script.node.leadership.state, LEADER_READY);
}

#endif
