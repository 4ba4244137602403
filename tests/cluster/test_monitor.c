/* The monitor's step, for node 1 of three voters: when it asks its peers, and what it concludes from their answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/monitor/monitor.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/peer.h"

#define ELECTION_MS 1000
#define HEARTBEAT_MS (ELECTION_MS / HEARTBEATS_PER_ELECTION)
#define MS_NS INT64_C(1000000)
#define HOUR_NS (3600000 * MS_NS)
#define TERM 5
#define MEMBERS_INDEX 10
#define BOTH_SLOTS 3

static struct {
    struct replica replica;
    struct monitor monitor;
    struct monitor_actions actions;
    struct clock_pair now;
    bool has_left;
} rig;

static void note_end(void *context, const struct walrus_error *error)
{
    (void)context;
    rig.has_left = error == NULL;
}

static void wake_after(uint64_t ms)
{
    rig.now.monotonic_ns += (int64_t)ms * MS_NS;
    rig.now.wall_ns += (int64_t)ms * MS_NS;
    monitor_step(&rig.monitor, &(struct monitor_event){.kind = MONITOR_WAKE}, rig.now, &rig.actions);
}

/* Node 2 is in slot 0, and node 3 in slot 1. */
static int set_up(void **state)
{
    struct replica *replica = &rig.replica;
    (void)state;
    memset(&rig, 0, sizeof rig);
    rig.now = (struct clock_pair){.monotonic_ns = HOUR_NS, .wall_ns = 1000 * HOUR_NS};
    replica->id = 1;
    replica->config = (struct cluster_config){
        .node_id = 1, .address = "node1", .election_timeout_ms = ELECTION_MS, .failed = note_end};
    replica->wake_fd = -1;
    replica->outbox = outbox_create(&(struct outbox_config){.origin = {1, 1, 1}});
    replica->term = TERM;
    replica->identity.joined = true;
    replica->view = (struct replica_view){.members_index = MEMBERS_INDEX, .member_count = 3};
    for (unsigned i = 0; i < 3; i++) {
        replica->view.members[i] = (struct member){.id = i + 1, .is_voter = true};
        (void)snprintf(replica->view.members[i].address, ADDRESS_MAX, "node%u", i + 1);
    }
    monitor_init(&rig.monitor, replica);
    wake_after(0);
    return rig.actions.probed_slots == BOTH_SLOTS ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    outbox_destroy(rig.replica.outbox);
    return 0;
}

static struct report usual_report(void)
{
    return (struct report){.answers = true, .level = LEVEL_NEWEST, .term = TERM, .wall_ns = (uint64_t)rig.now.wall_ns};
}

static void answer(unsigned slot, struct report report, const struct roster *roster)
{
    const struct monitor_event event = {.kind = MONITOR_ANSWER, .slot = slot, .report = &report, .roster = roster};
    monitor_step(&rig.monitor, &event, rig.now, &rig.actions);
}

static void stay_silent(unsigned slot)
{
    monitor_step(&rig.monitor, &(struct monitor_event){.kind = MONITOR_SILENCE, .slot = slot}, rig.now, &rig.actions);
}

static void test_a_peer_that_hangs_delays_no_other(void **state)
{
    (void)state;
    answer(1, usual_report(), &rig.replica.identity.roster);
    wake_after(HEARTBEAT_MS - 1);
    assert_int_equal(rig.actions.probed_slots, 0);
    assert_int_equal(monitor_deadline_ms_locked(&rig.monitor, rig.now), clocks_ms(rig.now) + 1);
    wake_after(1);
    assert_int_equal(rig.actions.probed_slots, 1U << 1);
}

static void test_many_followers_ask_each_other_less_often(void **state)
{
    struct replica_view *view = &rig.replica.view;
    const unsigned all_slots = (1U << 8) - 1;
    (void)state;
    view->leader = 2;
    view->members_index++;
    for (; view->member_count < 9; view->member_count++)
        view->members[view->member_count] = (struct member){.id = view->member_count + 1, .is_voter = true};
    wake_after(0);
    for (unsigned slot = 0; slot < 8; slot++)
        answer(slot, usual_report(), &rig.replica.identity.roster);
    wake_after(HEARTBEAT_MS);
    assert_int_equal(rig.actions.probed_slots, 1U << 0);
    view->leader = 0;
    wake_after(0);
    assert_int_equal(rig.actions.probed_slots, all_slots - 1);
}

static void test_a_change_of_members_gets_one_new_report_of_each_peer(void **state)
{
    (void)state;
    answer(0, usual_report(), &rig.replica.identity.roster);
    rig.replica.reports_due_ms = clocks_ms(rig.now) + 1;
    wake_after(1);
    assert_int_equal(rig.actions.probed_slots, 1U << 0);
    stay_silent(1); /* it was asked before the change */
    assert_int_equal(monitor_deadline_ms_locked(&rig.monitor, rig.now), clocks_ms(rig.now));
    wake_after(0);
    assert_int_equal(rig.actions.probed_slots, 1U << 1);
    answer(0, usual_report(), &rig.replica.identity.roster);
    stay_silent(1);
    wake_after(1);
    assert_int_equal(rig.actions.probed_slots, 0);
}

static void test_an_answer_from_an_old_address_does_not_count(void **state)
{
    (void)state;
    (void)snprintf(rig.replica.view.members[1].address, ADDRESS_MAX, "elsewhere");
    wake_after(1);
    answer(0, usual_report(), &rig.replica.identity.roster);
    assert_false(rig.replica.reports[0].answers);
    wake_after(0);
    assert_int_equal(rig.actions.probed_slots, 1U << 0);
    assert_string_equal(rig.monitor.peers[0].probe.address, "elsewhere");
}

static bool gives_way_to(unsigned slot)
{
    monitor_step(&rig.monitor, &(struct monitor_event){.kind = MONITOR_REPLACED, .slot = slot}, rig.now, &rig.actions);
    return rig.actions.gives_up;
}

static void test_a_replaced_directory_gives_way_after_a_timeout_but_not_in_a_stop(void **state)
{
    (void)state;
    outbox_stall(rig.replica.outbox);
    assert_true(gives_way_to(0));
    outbox_stop(rig.replica.outbox);
    assert_false(gives_way_to(1));
}

static void test_there_is_no_stamp_until_a_majority_has_reported_its_clocks(void **state)
{
    struct report report = usual_report();
    (void)state;
    stay_silent(0);
    stay_silent(1);
    assert_int_equal(clocks_stamp_at(&rig.replica, rig.now), 0);
    report.wall_ns -= HOUR_NS;
    wake_after(HEARTBEAT_MS);
    answer(0, report, &rig.replica.identity.roster);
    assert_int_equal(clocks_stamp_at(&rig.replica, rig.now), report.wall_ns);
}

/* Each of these answers lacks one of the things that prove a removal. */
static void test_only_a_current_leaders_committed_roster_removes_the_node(void **state)
{
    struct roster roster = {
        .index = MEMBERS_INDEX + 1, .count = 2, .members = {{2, true, "node2"}, {3, true, "node3"}}};
    struct report proof = usual_report();
    (void)state;
    proof.is_leader = proof.is_settled = true;
    struct report reports[] = {proof, proof, proof};
    reports[0].is_leader = false;
    reports[1].is_settled = false;
    reports[2].term = TERM - 1;
    for (size_t i = 0; i < sizeof reports / sizeof reports[0]; i++) {
        answer(0, reports[i], &roster);
        wake_after(HEARTBEAT_MS);
    }
    roster.index = MEMBERS_INDEX - 1;
    answer(0, proof, &roster);
    roster.index = MEMBERS_INDEX + 1;
    rig.replica.identity.joined = false;
    wake_after(HEARTBEAT_MS);
    rig.replica.identity.joined = true;
    answer(0, proof, &roster);
    assert_false(rig.has_left);
    wake_after(HEARTBEAT_MS);
    answer(0, proof, &roster);
    assert_true(rig.has_left);
}

static void test_a_removed_candidate_leaves_whatever_its_term(void **state)
{
    struct roster roster = {.index = MEMBERS_INDEX, .count = 2, .members = {{2, true, "node2"}, {3, true, "node3"}}};
    struct report proof = usual_report();
    (void)state;
    proof.is_leader = proof.is_settled = true;
    proof.term = TERM - 1;
    rig.replica.view.role = ROLE_CANDIDATE;
    answer(0, proof, &roster);
    assert_false(rig.has_left);
    wake_after(HEARTBEAT_MS);
    roster.index++;
    answer(0, proof, &roster);
    assert_true(rig.has_left);
}

/* Node 2 shows the roster, and says that these nodes answer it. Returns the node that the monitor then asks, or 0. */
static uint64_t inquiry_after(const struct roster *roster, uint64_t heard, uint64_t also_heard)
{
    struct report report = usual_report();
    report.heard_count = 2;
    report.heard[0] = heard;
    report.heard[1] = also_heard;
    answer(0, report, roster);
    wake_after(ELECTION_MS);
    return rig.actions.inquiry.id;
}

static void test_a_removed_node_finds_a_leader_that_it_does_not_know(void **state)
{
    const struct roster roster = {
        .index = MEMBERS_INDEX + 1,
        .count = 4,
        .members = {{2, true, "node2"}, {4, true, "node4"}, {5, true, "node5"}, {3, true, "elsewhere"}}};
    uint64_t asked = 0;
    (void)state;
    for (unsigned i = 0; i < roster.count; i++)
        asked |= 1U << inquiry_after(&roster, 4, 5);
    assert_int_equal(asked, 1U << 4 | 1U << 5);
    assert_int_equal(inquiry_after(&roster, 3, 0), 3);
    assert_string_equal(rig.actions.inquiry.address, "elsewhere");
    struct report proof = usual_report();
    proof.is_leader = proof.is_settled = true;
    monitor_check_membership(&rig.replica, &proof, &roster);
    assert_true(rig.has_left);
}

static void test_only_a_later_roster_after_the_join_leads_to_an_inquiry(void **state)
{
    struct roster roster = {.index = MEMBERS_INDEX, .count = 2, .members = {{2, true, "node2"}, {4, true, "node4"}}};
    (void)state;
    assert_int_equal(inquiry_after(&roster, 4, 0), 0);
    roster.index++;
    rig.replica.identity.joined = false;
    assert_int_equal(inquiry_after(&roster, 4, 0), 4); /* this answer was asked for as a member */
    rig.replica.identity.joined = true;
    assert_int_equal(inquiry_after(&roster, 4, 0), 0);
    assert_int_equal(inquiry_after(&roster, 4, 0), 4);
    wake_after(ELECTION_MS);
    assert_int_equal(rig.actions.inquiry.id, 0);
}

static void test_a_node_stops_but_keeps_its_copy_if_it_is_expected_elsewhere(void **state)
{
    struct roster roster = rig.replica.identity.roster;
    struct report proof = usual_report();
    (void)state;
    proof.is_leader = proof.is_settled = true;
    proof.id = 2;
    (void)snprintf(roster.members[0].address, ADDRESS_MAX, "elsewhere");
    answer(0, proof, &roster);
    assert_true(replica_has_failed(&rig.replica) && !rig.has_left);
}

/* The node has moved in a later term, and has lost the files that said so. */
static void test_a_deposed_leader_does_not_stop_a_node_that_has_moved(void **state)
{
    struct roster roster = rig.replica.identity.roster;
    struct report deposed = usual_report();
    struct report third = usual_report();
    (void)state;
    deposed.id = 2;
    deposed.is_leader = deposed.is_settled = true;
    (void)snprintf(roster.members[0].address, ADDRESS_MAX, "old-address");
    rig.replica.state.vote = VOTE_IN_DOUBT;
    monitor_check_membership(&rig.replica, &deposed, &roster);
    for (third.term = TERM + 1; third.term >= TERM; third.term--) {
        assert_false(replica_has_failed(&rig.replica));
        answer(1, third, &roster);
        answer(0, deposed, &roster);
        wake_after(HEARTBEAT_MS);
    }
    assert_true(replica_has_failed(&rig.replica)); /* the third voter has confirmed the leader */
}

static void test_a_leader_is_backed_only_if_a_majority_answers_it(void **state)
{
    struct report leader = usual_report();
    (void)state;
    leader.id = 2;
    leader.is_leader = true;
    leader.heard[leader.heard_count++] = 9; /* no voter */
    monitor_check_membership(&rig.replica, &leader, &rig.replica.identity.roster);
    assert_false(rig.replica.has_backed_leader);
    leader.heard[leader.heard_count++] = 3;
    monitor_check_membership(&rig.replica, &leader, &rig.replica.identity.roster);
    assert_true(rig.replica.has_backed_leader);
}

static void test_a_survivor_stores_a_generation_before_it_counts_the_peer(void **state)
{
    struct report report = usual_report();
    (void)state;
    report.generation = (struct generation){.number = 1, .id = 77, .survivor_count = 2, .survivors = {1, 2}};
    rig.replica.identity.promised = 1;
    answer(0, report, &rig.replica.identity.roster);
    assert_true(rig.actions.follows && !rig.actions.gives_up && !rig.replica.reports[0].answers);
    assert_int_equal(monitor_deadline_ms_locked(&rig.monitor, rig.now), clocks_ms(rig.now));
    report.generation.survivors[0] = 3;
    answer(1, report, &rig.replica.identity.roster);
    assert_true(rig.actions.gives_up && !rig.actions.follows && !rig.replica.reports[1].answers);
    assert_int_equal(rig.actions.given_up_by, 77);
}

static bool stalls_within(uint64_t ms, enum progress_kind moving)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += HEARTBEAT_MS) {
        if (moving != PROGRESS_KINDS)
            rig.replica.state.progress.marks[moving]++;
        wake_after(HEARTBEAT_MS);
    }
    return health_is_stalled(&rig.replica);
}

static void test_work_that_stands_still_is_a_stall_until_it_moves(void **state)
{
    const uint64_t limit_ms = stalls_limit_ms(&rig.replica.config);
    (void)state;
    rig.replica.state.copy = COPY_SERVING;
    for (enum progress_kind kind = 0; kind < PROGRESS_KINDS; kind++) {
        assert_false(stalls_within(2 * limit_ms, kind));
        assert_false(stalls_within(limit_ms - HEARTBEAT_MS, PROGRESS_KINDS));
        assert_true(stalls_within(HEARTBEAT_MS, PROGRESS_KINDS));
        assert_false(stalls_within(HEARTBEAT_MS, kind));
        rig.replica.state.progress.marks[kind] = 0;
    }
    assert_false(stalls_within(2 * limit_ms, PROGRESS_KINDS));
}

static void test_a_stalled_node_gives_way_only_to_a_fit_majority(void **state)
{
    struct replica *replica = &rig.replica;
    struct report report = usual_report();
    (void)state;
    replica->state.copy = COPY_SERVING;
    replica->state.progress.marks[PROGRESS_LOOP] = 1;
    assert_false(stalls_within(4 * ELECTION_MS, PROGRESS_KINDS)); /* short timeouts do not shorten the limit */
    assert_true(stalls_within(2 * ELECTION_MS, PROGRESS_KINDS));
    for (unsigned fit_count = 0; fit_count <= 2; fit_count++) {
        for (unsigned slot = 0; slot < 2; slot++) {
            report.id = slot + 2;
            report.is_unfit = slot >= fit_count;
            replica->reports[slot] = report;
        }
        health_set_stalled(replica, true);
        assert_int_equal(health_gives_way(replica), fit_count == 2);
        assert_int_equal(health_is_unfit(replica), fit_count == 2);
    }
    replica->reports[1].answers = false;
    health_set_stalled(replica, true);
    assert_false(health_gives_way(replica));
    replica->view.member_count = 1;
    health_set_stalled(replica, true);
    assert_false(health_gives_way(replica));
}

static void test_a_suspend_a_repair_and_a_full_disk_are_no_stall(void **state)
{
    struct replica *replica = &rig.replica;
    (void)state;
    assert_false(stalls_within(HEARTBEAT_MS, PROGRESS_LOOP));
    wake_after(HOUR_NS / MS_NS);
    assert_false(health_is_stalled(replica));
    replica->state.copy = COPY_BLOCKED;
    replica->space.segment_bytes = 1;
    replica->state.progress.marks[PROGRESS_APPLIER] = replica->state.progress.marks[PROGRESS_RAFT_LOG] = 1;
    assert_false(stalls_within(2 * stalls_limit_ms(&replica->config), PROGRESS_LOOP));
}

/* A chunk may have several digest commands, and only the last one counts. */
static void test_a_digest_counts_only_after_its_chunk(void **state)
{
    struct status status;
    struct report report = usual_report();
    (void)state;
    rig.replica.machine.applied_index = 19;
    rig.replica.machine.digests[0] = (struct digest){20, 111};
    report.digests[0] = (struct digest){20, 222};
    answer(0, report, &rig.replica.identity.roster);
    answer(1, report, &rig.replica.identity.roster);
    wake_after(1);
    assert_false(rig.replica.repair.has_diverged);
    status_gather(&rig.replica, 2, 0, &status);
    assert_int_equal(status.report.digests[0].index, 0);
    rig.replica.machine.applied_index = 20;
    wake_after(1);
    assert_true(rig.replica.repair.has_diverged);
    status_gather(&rig.replica, 2, 0, &status);
    assert_int_equal(status.report.digests[0].index, 20);
}

/* This node has the sum 1 at the index, and its peers have these. The node `copy` has taken a peer's state. */
static void compare_sums(uint64_t index, uint64_t second, uint64_t third, uint64_t copy)
{
    const uint64_t sums[] = {second, third};
    rig.replica.machine.applied_index = index;
    rig.replica.machine.digests[0] = (struct digest){index, 1};
    for (unsigned slot = 0; slot < 2; slot++) {
        struct report report = usual_report();
        report.digests[0] = (struct digest){sums[slot] != 0 ? index : 0, sums[slot]};
        report.copied_index = slot + 2 == copy ? MEMBERS_INDEX : 0;
        answer(slot, report, &rig.replica.identity.roster);
    }
    wake_after(HEARTBEAT_MS);
}

static void test_a_copy_of_a_peers_state_gives_nobody_a_majority(void **state)
{
    const struct repair_state *repair = &rig.replica.repair;
    (void)state;
    compare_sums(20, 2, 2, 3);
    assert_true(repair->is_disputed && !repair->has_diverged);
    compare_sums(21, 2, 1, 3);
    assert_true(repair->is_disputed);
    compare_sums(22, 2, 1, 0);
    assert_false(repair->is_disputed);
    compare_sums(23, 2, 2, 0);
    assert_true(repair->has_diverged);
}

static void test_a_copy_is_confirmed_by_a_later_digest_that_the_others_share(void **state)
{
    struct status status;
    (void)state;
    rig.replica.identity.copied_index = 10;
    compare_sums(19, 1, 1, 0); /* it has not caught up, so this digest may be long before the entries that differ */
    assert_int_equal(rig.replica.identity.copied_index, 10);
    rig.replica.state.vote = VOTE_TRUSTED;
    rig.replica.identity.copied_index = 20;
    compare_sums(20, 1, 1, 0);
    compare_sums(21, 1, 0, 0);
    compare_sums(22, 1, 2, 0);
    assert_true(rig.replica.repair.is_disputed);
    status_gather(&rig.replica, 2, 0, &status);
    assert_int_equal(status.report.copied_index, 20);
    compare_sums(23, 1, 1, 3);
    assert_int_equal(rig.replica.identity.copied_index, 0);
}

/* The monitor's one thread must not wait for the rest of an answer. */
static void test_answers_may_arrive_byte_by_byte(void **state)
{
    int fds[2];
    uint8_t head[4];
    struct buffer reply = {0};
    struct walrus_slice result = {0};
    enum walrus_code code = WALRUS_E_INVALID;
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    struct peer peer = {.link.fd = fds[0]};
    for (size_t size = 2; size > 0; size--) {
        peer_reply_begin(&reply);
        buffer_append(&reply, "ab", size);
        wire_store32(head, (uint32_t)reply.length);
        for (size_t i = 0; i < sizeof head + reply.length; i++) {
            assert_false(peer_try_receive(&peer, &code, &result));
            assert_int_equal(write(fds[1], i < sizeof head ? head + i : reply.bytes + i - sizeof head, 1), 1);
        }
        assert_true(peer_try_receive(&peer, &code, &result));
        assert_int_equal(code, WALRUS_OK);
        assert_int_equal(result.length, size);
        assert_memory_equal(result.data, "ab", size);
    }
    close(fds[1]);
    assert_true(peer_try_receive(&peer, &code, &result));
    assert_int_equal(code, WALRUS_E_IO);
    peer_close(&peer);
    buffer_free(&reply);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_peer_that_hangs_delays_no_other),
        TEST(test_many_followers_ask_each_other_less_often),
        TEST(test_a_change_of_members_gets_one_new_report_of_each_peer),
        TEST(test_an_answer_from_an_old_address_does_not_count),
        TEST(test_a_replaced_directory_gives_way_after_a_timeout_but_not_in_a_stop),
        TEST(test_there_is_no_stamp_until_a_majority_has_reported_its_clocks),
        TEST(test_work_that_stands_still_is_a_stall_until_it_moves),
        TEST(test_a_stalled_node_gives_way_only_to_a_fit_majority),
        TEST(test_a_suspend_a_repair_and_a_full_disk_are_no_stall),
        TEST(test_only_a_current_leaders_committed_roster_removes_the_node),
        TEST(test_a_removed_candidate_leaves_whatever_its_term),
        TEST(test_a_removed_node_finds_a_leader_that_it_does_not_know),
        TEST(test_only_a_later_roster_after_the_join_leads_to_an_inquiry),
        TEST(test_a_node_stops_but_keeps_its_copy_if_it_is_expected_elsewhere),
        TEST(test_a_deposed_leader_does_not_stop_a_node_that_has_moved),
        TEST(test_a_leader_is_backed_only_if_a_majority_answers_it),
        TEST(test_a_survivor_stores_a_generation_before_it_counts_the_peer),
        TEST(test_a_digest_counts_only_after_its_chunk),
        TEST(test_a_copy_of_a_peers_state_gives_nobody_a_majority),
        TEST(test_a_copy_is_confirmed_by_a_later_digest_that_the_others_share),
        cmocka_unit_test(test_answers_may_arrive_byte_by_byte),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
