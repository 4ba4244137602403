/* What a removal leaves with the leader's loop. Node 1 leads the voters 1 to 3, and the loop takes no request up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "network/cluster/raft/admin.h"

#define HOUR_MS 3600000

static struct replica leader;
static struct report *const second = &leader.reports[0];
static void (*on_wait)(unsigned count);
static unsigned wait_count;
static uint64_t began_ms;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __wrap_replica_wait(struct replica *replica, uint64_t ms);

bool __wrap_replica_wait(struct replica *replica, uint64_t ms)
{
    (void)replica, (void)ms;
    on_wait(++wait_count);
    return true;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Node 2 has reported after the request. `script` must end the change with a refusal. */
static void change_third(enum peer_operation operation, void (*script)(unsigned count))
{
    struct buffer reply = {0};
    struct walrus_error error;
    memset(&leader, 0, sizeof leader);
    leader.config = (struct cluster_config){.node_id = 1, .election_timeout_ms = HOUR_MS, .write_timeout_ms = HOUR_MS};
    leader.wake_fd = -1;
    leader.outbox = outbox_create(&(struct outbox_config){0});
    leader.view = (struct replica_view){.id = 1, .leader = 1, .role = ROLE_LEADER, .member_count = 3};
    for (unsigned i = 0; i < 3; i++)
        leader.view.members[i] = (struct member){.id = i + 1, .is_voter = true, .match_index = 5};
    *second = (struct report){.id = 2, .answers = true, .asked_at.monotonic_ns = INT64_MAX};
    on_wait = script;
    wait_count = 0;
    const struct peer_call call = {.operation = operation, .arguments = {3}, .address = "node-9:1"};
    assert_int_equal(admin_change(&leader, &(struct greeting){0}, &call, &reply, &error), WALRUS_E_WOULD_BLOCK);
    outbox_destroy(leader.outbox);
}

static void fall_into_doubt(unsigned count)
{
    assert_int_equal(count, 1);
    assert_int_equal(leader.leader_requests.remove_id, 3);
    second->in_doubt = true;
}

static void a_refused_removal_is_withdrawn(void **state)
{
    (void)state;
    change_third(CALL_REMOVE, fall_into_doubt);
    assert_int_equal(leader.leader_requests.remove_id, 0);
}

static void return_without_files(unsigned count)
{
    assert_int_equal(leader.leader_requests.remove_id, count == 1 ? 3 : 0);
    second->answers = second->in_doubt = count > 1;
}

static void a_removal_is_withdrawn_while_a_needed_voter_does_not_answer(void **state)
{
    (void)state;
    change_third(CALL_REMOVE, return_without_files);
    assert_int_equal(wait_count, 2);
}

static void report_when_asked(unsigned count)
{
    (void)count;
    assert_true(leader.reports_due_ms > began_ms);
    second->in_doubt = true;
}

static void a_removal_asks_for_new_reports(void **state)
{
    (void)state;
    began_ms = monotonic_ms();
    change_third(CALL_REMOVE, report_when_asked);
}

static void let_leader_doubt(unsigned count)
{
    assert_int_equal(count, 1);
    assert_int_equal(leader.leader_requests.add_id, 3);
    leader.state.vote = VOTE_IN_DOUBT;
}

static void a_move_is_withdrawn_if_the_leader_itself_falls_into_doubt(void **state)
{
    (void)state;
    change_third(CALL_MOVE, let_leader_doubt);
    assert_int_equal(leader.leader_requests.add_id, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refused_removal_is_withdrawn),
        cmocka_unit_test(a_removal_is_withdrawn_while_a_needed_voter_does_not_answer),
        cmocka_unit_test(a_removal_asks_for_new_reports),
        cmocka_unit_test(a_move_is_withdrawn_if_the_leader_itself_falls_into_doubt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
