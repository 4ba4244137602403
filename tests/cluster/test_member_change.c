/* The step that adds, moves and removes members. Node 1 leads the voters 1 to 3. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "network/cluster/raft/member_change.h"

#define ELECTION_MS 100
#define TIMEOUT_MS 1000

static struct replica_view view;
static struct member_change change;
static struct walrus_error error;

static void add_member(uint64_t id)
{
    struct member *member = &view.members[view.member_count++];
    *member = (struct member){.id = id, .is_voter = true, .match_index = 5};
    (void)snprintf(member->address, sizeof member->address, "node-%u:1", (unsigned)id);
}

static void begin(enum peer_operation operation, uint64_t id, uint64_t keeps)
{
    static const struct cluster_config config = {.election_timeout_ms = ELECTION_MS, .write_timeout_ms = TIMEOUT_MS};
    static const struct greeting caller = {.from_id = 4, .address = "node-4:1"};
    static struct peer_call call;
    call = (struct peer_call){.operation = operation, .arguments = {id, keeps}};
    view = (struct replica_view){.id = 1, .leader = 1, .role = ROLE_LEADER, .membership_settled = true, .level = 2};
    for (uint64_t member = 1; member <= 3; member++)
        add_member(member);
    change = member_change_of(&caller, &call, &config, 0);
}

static struct change_action look(uint64_t now_ms)
{
    return member_change_step(&change, &(struct change_event){.view = &view}, now_ms, &error);
}

static struct change_action answer_probe(uint64_t level, uint64_t now_ms)
{
    const struct report report = {.level = level};
    return member_change_step(&change, &(struct change_event){.view = &view, .report = &report}, now_ms, &error);
}

static void assert_reply(struct change_action action, enum walrus_code code)
{
    assert_int_equal(action.kind, CHANGE_REPLY);
    assert_int_equal(action.code, code);
}

static void a_join_is_probed_and_ends_once_it_is_committed(void **state)
{
    (void)state;
    begin(CALL_JOIN, 0, 0);
    assert_int_equal(look(0).kind, CHANGE_PROBE);
    assert_int_equal(answer_probe(2, 1).kind, CHANGE_ASK_LEADER);
    add_member(4);
    view.membership_settled = false;
    assert_int_equal(look(2).kind, CHANGE_ASK_LEADER);
    view.membership_settled = true;
    assert_reply(look(3), WALRUS_OK);
}

static void a_node_below_the_level_cannot_join(void **state)
{
    (void)state;
    begin(CALL_JOIN, 0, 0);
    assert_int_equal(look(0).kind, CHANGE_PROBE);
    assert_reply(answer_probe(1, 1), WALRUS_E_VERSION);
}

static void a_slow_probe_still_leads_to_one_request(void **state)
{
    (void)state;
    begin(CALL_JOIN, 0, 0);
    assert_int_equal(look(0).kind, CHANGE_PROBE);
    assert_int_equal(answer_probe(2, TIMEOUT_MS).kind, CHANGE_ASK_LEADER);
    assert_reply(look(TIMEOUT_MS + 1), WALRUS_E_WOULD_BLOCK);
}

static void a_removal_ends_when_it_would_cost_the_majority(void **state)
{
    (void)state;
    begin(CALL_REMOVE, 3, 0);
    assert_int_equal(look(0).kind, CHANGE_ASK_LEADER);
    view.members[1].silent_ms = 2 * ELECTION_MS;
    assert_reply(look(1), WALRUS_E_INVALID);
}

static void a_member_is_not_live_before_it_answers_a_new_leader(void **state)
{
    (void)state;
    begin(CALL_REMOVE, 3, 0);
    view.members[1].match_index = 0;
    assert_reply(look(0), WALRUS_E_WOULD_BLOCK);
}

static void a_removal_needs_new_reports_without_doubt(void **state)
{
    struct change_event event = {.view = &view};
    struct report report = {.answers = true};
    (void)state;
    begin(CALL_REMOVE, 3, 0);
    event.words[1] = member_change_word(&change, &report);
    assert_int_equal(member_change_step(&change, &event, 1, &error).kind, CHANGE_WAIT);
    report.asked_at.monotonic_ns = 2000000;
    event.words[1] = member_change_word(&change, &report);
    assert_int_equal(member_change_step(&change, &event, 3, &error).kind, CHANGE_ASK_LEADER);
    report.in_doubt = true;
    event.words[1] = member_change_word(&change, &report);
    assert_reply(member_change_step(&change, &event, 4, &error), WALRUS_E_WOULD_BLOCK);
    assert_non_null(strstr(error.message, "once it has caught up"));
}

static void a_copy_that_a_removal_keeps_has_reported_no_doubt(void **state)
{
    struct change_event event = {.view = &view, .words[3] = WORD_AWAITED};
    (void)state;
    begin(CALL_REMOVE, 3, 3);
    add_member(4);
    assert_int_equal(member_change_step(&change, &event, 1, &error).kind, CHANGE_WAIT);
    event.words[3] = WORD_IN_DOUBT;
    assert_reply(member_change_step(&change, &event, 2, &error), WALRUS_E_WOULD_BLOCK);
}

static void a_standby_is_not_a_copy_that_a_removal_keeps(void **state)
{
    (void)state;
    begin(CALL_REMOVE, 3, 3);
    add_member(4);
    assert_int_equal(look(0).kind, CHANGE_ASK_LEADER);
    view.members[3].is_voter = false;
    assert_reply(look(1), WALRUS_E_WOULD_BLOCK);
}

static void a_leader_hands_over_for_its_own_removal(void **state)
{
    struct leader_requests requests = {0};
    (void)state;
    begin(CALL_REMOVE, 1, 0);
    assert_int_equal(look(0).kind, CHANGE_ASK_LEADER);
    member_change_request(&change, 1, &requests);
    assert_true(requests.transfer_id == ANY_VOTER && requests.remove_id == 0);
    view.role = ROLE_FOLLOWER;
    view.leader = 0;
    assert_int_equal(look(1).kind, CHANGE_WAIT);
    view.leader = 2;
    const struct change_action action = look(2);
    assert_int_equal(action.kind, CHANGE_REDIRECT);
    assert_string_equal(action.leader_address, "node-2:1");
}

static void no_two_members_get_one_address(void **state)
{
    (void)state;
    begin(CALL_JOIN, 0, 0);
    change.address = "node-2:1";
    assert_reply(look(0), WALRUS_E_EXISTS);
    begin(CALL_MOVE, 3, 0);
    change.address = "node-2:1";
    assert_reply(look(0), WALRUS_E_EXISTS);
}

static void a_full_cluster_takes_no_member(void **state)
{
    (void)state;
    begin(CALL_JOIN, 0, 0);
    while (view.member_count < MEMBERS_MAX)
        add_member(10 + view.member_count);
    assert_reply(look(0), WALRUS_E_TOO_MANY);
}

static void a_move_needs_the_other_voters_and_ends_once_it_is_committed(void **state)
{
    const struct change_event unreported = {.view = &view, .words[1] = WORD_AWAITED};
    (void)state;
    begin(CALL_MOVE, 3, 0);
    change.address = "node-9:1";
    assert_int_equal(member_change_step(&change, &unreported, 0, &error).kind, CHANGE_WAIT);
    assert_int_equal(look(0).kind, CHANGE_ASK_LEADER);
    (void)snprintf(view.members[2].address, ADDRESS_MAX, "%s", change.address);
    view.membership_settled = false;
    assert_int_not_equal(look(1).kind, CHANGE_REPLY);
    view.membership_settled = true;
    view.role = ROLE_CANDIDATE;
    view.leader = 0;
    assert_int_equal(look(2).kind, CHANGE_WAIT);
    view.role = ROLE_LEADER;
    assert_reply(look(3), WALRUS_OK);
}

static void a_transfer_ends_only_once_its_node_leads(void **state)
{
    (void)state;
    begin(CALL_TRANSFER, 3, 0);
    view.role = ROLE_FOLLOWER;
    view.leader = 0;
    assert_int_equal(look(0).kind, CHANGE_WAIT);
    view.role = ROLE_LEADER;
    view.leader = 1;
    assert_int_equal(look(1).kind, CHANGE_ASK_LEADER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_join_is_probed_and_ends_once_it_is_committed),
        cmocka_unit_test(a_node_below_the_level_cannot_join),
        cmocka_unit_test(a_slow_probe_still_leads_to_one_request),
        cmocka_unit_test(a_removal_ends_when_it_would_cost_the_majority),
        cmocka_unit_test(a_member_is_not_live_before_it_answers_a_new_leader),
        cmocka_unit_test(a_removal_needs_new_reports_without_doubt),
        cmocka_unit_test(a_copy_that_a_removal_keeps_has_reported_no_doubt),
        cmocka_unit_test(a_standby_is_not_a_copy_that_a_removal_keeps),
        cmocka_unit_test(a_leader_hands_over_for_its_own_removal),
        cmocka_unit_test(no_two_members_get_one_address),
        cmocka_unit_test(a_full_cluster_takes_no_member),
        cmocka_unit_test(a_move_needs_the_other_voters_and_ends_once_it_is_committed),
        cmocka_unit_test(a_transfer_ends_only_once_its_node_leads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
