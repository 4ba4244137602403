/* The monitor of node 1, which is in doubt, hears from node 2. That node has not noticed that it no longer leads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "service/cluster/monitor/monitor.h"

#define OLD_TERM 5

static void note_end(void *context, const struct walrus_error *error)
{
    (void)context;
    (void)error;
}

/* The node has moved in a later term, and has lost the files that said so. No other voter confirms the old leader. */
static void an_old_address_does_not_stop_the_node(void **state)
{
    static struct replica replica;
    const struct roster old_roster = {
        .index = 10, .count = 3, .members = {{1, true, "old-address"}, {2, true, "node2"}, {3, true, "node3"}}};
    const struct report deposed = {
        .answers = true, .level = LEVEL_NEWEST, .term = OLD_TERM, .is_leader = true, .is_settled = true};

    (void)state;
    replica.id = 1;
    replica.config = (struct cluster_config){.node_id = 1, .address = "new-address", .failed = note_end};
    replica.wake_fd = -1;
    replica.outbox = outbox_create(&(struct outbox_config){.origin = {1, 1, 1}});
    replica.identity.joined = true;
    replica.state.vote = VOTE_IN_DOUBT;
    monitor_check_membership(&replica, &deposed, &old_roster);
    outbox_destroy(replica.outbox);
    if (replica_has_failed(&replica))
        fail_msg("a deposed leader has stopped the node: %s", replica.failure.message);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_old_address_does_not_stop_the_node)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
