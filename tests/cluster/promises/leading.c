/* What a leader does with requests: changes of members, promotions and transfers. The test sets the time. */
#include "tests/cluster/promises/rig.h"

#include "tests/cluster/scripted_peers.h"

static struct leader_requests *const requests = &script.replica.leader_requests;
static struct leadership *const leadership = &script.node.leadership;

/* One turn of the loop, so many milliseconds after the leadership began. */
static void work_at(uint64_t ms)
{
    (void)leader_work(&script.node, leadership->since_ms + ms);
    script_settle();
}

/* Node 3 has every entry too, so that there is a majority among up to five voters. */
static void lead_members(const char *members)
{
    begin(members);
    script_tick(2 * SCRIPT_ELECTION_MS);
    const struct raft_request_vote_result vote = {.version = 2, .term = raft_current_term(raft), .vote_granted = true};
    for (raft_id id = 2; raft_state(raft) != RAFT_LEADER && id <= 3; id++)
        script_receive(
            (struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT, .server_id = id, .request_vote_result = vote});
    work_as_leader();
    acknowledge(2);
    acknowledge(3);
    assert_int_equal(leadership->state, LEADER_READY);
}

static void ask_to_remove(uint64_t id, uint64_t keeps)
{
    *requests = (struct leader_requests){.remove_id = id, .remove_keeps = keeps};
    work_at(0);
}

static void two_removals_together_leave_enough_copies(void **state)
{
    (void)state;
    lead_members("12345s");
    ask_to_remove(4, 3);
    assert_members("1235s");
    acknowledge(2);
    ask_to_remove(3, 3);
    assert_members("1235s");
    ask_to_remove(1, 0);
    ask_to_remove(4, 0);
    assert_members("1235s");
    ask_to_remove(3, 2);
    assert_members("125s");
}

static void a_change_waits_until_the_one_before_is_committed(void **state)
{
    (void)state;
    lead_members("1234");
    ask_to_remove(4, 0);
    ask_to_remove(3, 0);
    assert_members("123");
    /* As after a callback of libraft that belongs to an earlier change. */
    leadership->state = LEADER_READY;
    ask_to_remove(3, 0);
    assert_members("123");
    acknowledge(2);
    ask_to_remove(3, 0);
    assert_members("12");
}

/* Its caller has checked it once, and may have given up since. */
static void a_refused_removal_is_not_carried_out_later(void **state)
{
    (void)state;
    lead_members("1234s");
    ask_to_remove(3, 3);
    assert_int_equal(requests->remove_id, 0);
}

static void a_new_leader_drops_the_requests_of_an_earlier_term(void **state)
{
    (void)state;
    begin("123");
    *requests = (struct leader_requests){.remove_id = 3, .transfer_id = 2};
    lead();
    work_at(0);
    assert_members("123");
    assert_int_equal(leadership->state, LEADER_READY);
}

static void ask_to_add(uint64_t id, bool moves)
{
    *requests = (struct leader_requests){.add_id = id, .moves = moves, .add_address = "elsewhere"};
    work_at(0);
}

static void only_a_move_changes_an_address_and_only_a_join_adds_a_member(void **state)
{
    (void)state;
    lead_members("123");
    const raft_index last_index = raft_last_index(raft);
    ask_to_add(3, false);
    ask_to_add(4, true);
    ask_to_add(1, true);
    assert_int_equal(raft_last_index(raft), last_index);
    ask_to_add(3, true);
    assert_members("123s");
    assert_string_equal(raft->configuration.servers[2].address, "elsewhere");
}

static void a_standby_votes_only_once_it_can_be_relied_on(void **state)
{
    struct report *report = &script.replica.reports[0];
    (void)state;
    lead_members("1234s");
    *report = (struct report){.id = 4, .answers = true};
    work_at(0);
    assert_int_equal(leadership->state, LEADER_READY); /* it has no entry */
    script.replica.stored_index = 100;
    work_at(0);
    acknowledge(2);
    receive_result(4, 0, 2, UINT16_MAX);
    work_at(0);
    assert_int_equal(leadership->state, LEADER_READY); /* it is far behind */
    acknowledge(4);
    script.node.silences[0] = (struct peer_silence){4, SCRIPT_ELECTION_MS};
    work_at(0);
    assert_int_equal(leadership->state, LEADER_READY);
    acknowledge(4); /* which ends its silence */
    report->answers = false;
    work_at(0);
    assert_int_equal(leadership->state, LEADER_READY);
    *report = (struct report){.id = 4, .answers = true, .in_doubt = true};
    work_at(0);
    assert_int_equal(leadership->state, LEADER_READY);
    report->in_doubt = false;
    work_at(0);
    assert_members("1234");
}

enum flaw { FLAW_NONE, FLAW_UNFIT, FLAW_DOUBT, FLAW_SILENCE, FLAW_LOST_ENTRIES, FLAWS };

static void the_leadership_passes_over_a_voter_that_should_not_lead(void **state)
{
    (void)state;
    for (enum flaw flaw = FLAW_NONE; flaw < FLAWS; flaw++) {
        rig_reset();
        lead_members("123");
        script.replica.reports[0] =
            (struct report){.id = 2, .answers = true, .is_unfit = flaw == FLAW_UNFIT, .in_doubt = flaw == FLAW_DOUBT};
        script.node.silences[0] = (struct peer_silence){2, flaw == FLAW_SILENCE ? SCRIPT_ELECTION_MS : 0};
        leadership->forgetful = flaw == FLAW_LOST_ENTRIES ? 2 : 0;
        requests->transfer_id = ANY_VOTER;
        work_at(0);
        assert_int_equal(raft_transferee(raft), flaw == FLAW_NONE ? 2 : 3);
    }
}

static void an_unfit_leader_hands_over_to_a_voter(void **state)
{
    (void)state;
    lead_members("12s3");
    work_at(SCRIPT_ELECTION_MS);
    assert_int_equal(raft_transferee(raft), 0);
    script.replica.is_full = true;
    work_at(0);
    assert_int_equal(raft_transferee(raft), 0); /* or unfit nodes would elect each other without a pause */
    work_at(SCRIPT_ELECTION_MS);
    assert_int_equal(raft_transferee(raft), 3);
}

static void a_transfer_holds_writes_only_for_a_while(void **state)
{
    (void)state;
    lead_members("123");
    script.replica.stored_index = raft_last_index(raft) + 1;
    work_at(0);
    acknowledge(2);
    requests->transfer_id = 3;
    work_at(0);
    assert_int_equal(leadership->state, LEADER_DRAINING);
    work_at(SCRIPT_ELECTION_MS);
    assert_int_equal(leadership->state, LEADER_READY);
    assert_int_equal(raft_transferee(raft), 0);
    requests->transfer_id = 3;
    work_at(0);
    acknowledge(3);
    work_at(0);
    assert_int_equal(raft_transferee(raft), 3);
}

/* The state machine skips an entry whose index its state includes. */
static void no_new_entry_gets_an_index_that_the_state_includes(void **state)
{
    (void)state;
    begin("123");
    script.replica.stored_index = 9;
    elect();
    work_as_leader();
    assert_true(raft_last_index(raft) >= 9);
    script.replica.machine.applied_index = 20;
    work_at(0);
    assert_int_equal(raft_last_index(raft), 20);
}

static void a_follower_that_has_its_entries_again_is_trusted_again(void **state)
{
    (void)state;
    lead_members("123");
    const raft_index last_index = raft_last_index(raft);
    receive_result(3, last_index - 1, 0, UINT16_MAX);
    assert_int_equal(leadership->forgetful, 0); /* the rejected message is an old one */
    receive_result(3, last_index, last_index - 1, UINT16_MAX);
    assert_int_equal(leadership->forgetful, 3);
    script.replica.stored_index = last_index + 1;
    work_at(0);
    acknowledge(2);
    receive_result(3, 0, last_index, UINT16_MAX);
    assert_int_equal(leadership->forgetful, 3);
    acknowledge(3);
    assert_int_equal(leadership->forgetful, 0);
}

static void a_leader_shows_whether_its_disk_makes_progress(void **state)
{
    const _Atomic uint64_t *marks = script.replica.state.progress.marks;
    (void)state;
    lead_members("123");
    work_at(5);
    assert_int_equal(marks[PROGRESS_LOOP], leadership->since_ms + 5);
    assert_int_equal(marks[PROGRESS_RAFT_LOG], 0);
    script.replica.stored_index = raft_last_index(raft) + 1;
    work_at(6);
    assert_int_equal(marks[PROGRESS_RAFT_LOG], script.replica.stored_index);
}

int test_leading(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(two_removals_together_leave_enough_copies),
        RIG_TEST(a_change_waits_until_the_one_before_is_committed),
        RIG_TEST(a_refused_removal_is_not_carried_out_later),
        RIG_TEST(a_new_leader_drops_the_requests_of_an_earlier_term),
        RIG_TEST(only_a_move_changes_an_address_and_only_a_join_adds_a_member),
        RIG_TEST(a_standby_votes_only_once_it_can_be_relied_on),
        RIG_TEST(the_leadership_passes_over_a_voter_that_should_not_lead),
        RIG_TEST(an_unfit_leader_hands_over_to_a_voter),
        RIG_TEST(a_transfer_holds_writes_only_for_a_while),
        RIG_TEST(no_new_entry_gets_an_index_that_the_state_includes),
        RIG_TEST(a_follower_that_has_its_entries_again_is_trusted_again),
        RIG_TEST(a_leader_shows_whether_its_disk_makes_progress),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
