/* forwarding.c - how a follower reaches its leader, and what it shows of its shard. */
#include <jansson.h>
#include <stdio.h>

#include "network/cluster/replica/forwarder.h"
#include "network/cluster/replica/known_hosts.h"
#include "tests/cluster/watch/watch.h"

__typeof__(link_read_some) __real_link_read_some;     /* NOLINT(bugprone-reserved-identifier) */
__typeof__(link_write_frame) __real_link_write_frame; /* NOLINT(bugprone-reserved-identifier) */
__typeof__(replica_leader) __real_replica_leader;     /* NOLINT(bugprone-reserved-identifier) */

enum mishap { NO_MISHAP, REFUSES, HAS_CLOSED, WRITE_FAILS };

/* One chunk waits through all these rounds. */
static const struct round {
    uint64_t leader;
    uint64_t term;
    enum mishap mishap;
    bool dials;
    unsigned write_count;
    uint64_t after_ms;
} rounds[] = {
    {0, 1, NO_MISHAP, false, 0}, {1, 1, NO_MISHAP, false, 0},
    {2, 2, REFUSES, true, 0},    {2, 2, NO_MISHAP, true, 1},
    {2, 2, NO_MISHAP, false, 0}, {2, 2, NO_MISHAP, false, 0, 60000},
    {2, 2, HAS_CLOSED, true, 1}, {3, 3, NO_MISHAP, true, 1},
    {2, 4, NO_MISHAP, false, 1}, {2, 5, WRITE_FAILS, false, 1},
    {2, 5, NO_MISHAP, true, 1},  {2 + MEMBERS_MAX, 6, NO_MISHAP, true, 1}, /* it shares the place of node 2 */
};

static struct {
    bool is_running;
    size_t begun_count;
    unsigned write_count;
} course;

static void check_round(void)
{
    const struct round *round = &rounds[course.begun_count - 1];
    if ((rig.dialed_id != 0) == round->dials && course.write_count == round->write_count)
        return;
    course.is_running = false;
    fail_msg("round %zu has dialed %d and written %u chunks", course.begun_count, (int)rig.dialed_id,
             course.write_count);
}

/* The forwarder begins each round with this call. */
STAND_IN(uint64_t, replica_leader, struct replica *replica, uint64_t *term, char address[ADDRESS_MAX])
{
    if (!course.is_running)
        return __real_replica_leader(replica, term, address);
    if (course.begun_count > 0)
        check_round();
    const struct round *round = &rounds[course.begun_count++];
    if (course.begun_count == COUNT_OF(rounds))
        replica->state.phase = PHASE_STOPPING;
    rig_fail(2, round->mishap == REFUSES ? WALRUS_E_IO : WALRUS_OK, ECONNREFUSED);
    rig.now_ms += round->after_ms;
    rig.dialed_id = course.write_count = 0;
    replica->forward_due = true;
    *term = round->term;
    (void)snprintf(address, ADDRESS_MAX, "node2");
    return round->leader;
}

STAND_IN(int, link_read_some, struct link *link, void *buffer, size_t size, size_t *got, uint64_t deadline_ms)
{
    if (!course.is_running)
        return __real_link_read_some(link, buffer, size, got, deadline_ms);
    return rounds[course.begun_count - 1].mishap == HAS_CLOSED ? EPIPE : ETIMEDOUT;
}

STAND_IN(int, link_write_frame, struct link *link, const void *bytes, size_t size, uint64_t deadline_ms)
{
    if (!course.is_running)
        return __real_link_write_frame(link, bytes, size, deadline_ms);
    course.write_count++;
    return rounds[course.begun_count - 1].mishap == WRITE_FAILS ? ETIMEDOUT : 0;
}

static void test_a_chunk_is_sent_again_at_once_if_it_may_be_lost(void **state)
{
    struct replica *replica = &rig.replica;
    (void)state;
    outbox_destroy(replica->outbox);
    replica->outbox = outbox_create(&(struct outbox_config){.origin = {1, 1, 1}});
    outbox_add(replica->outbox, proposal_create(COMMAND_BARRIER, 0), NULL, true, rig.now_ms);
    rig_set_voters(3);
    course.is_running = true;
    (void)forwarder_run(replica);
    course.is_running = false;
    check_round();
    assert_true(rig_waited_ms() > 0); /* after the refusal */
}

static void check_host(const char *address, const char *expected)
{
    char resolved[ADDRESS_MAX];
    known_hosts_get(address, resolved);
    assert_string_equal(resolved, expected);
}

/* Nothing is looked up or dialed here. */
static void test_a_name_keeps_the_last_valid_address_at_which_it_answered(void **state)
{
    (void)state;
    check_host("first.invalid:1", "");
    known_hosts_put("first.invalid:1", "127.0.0.2:1");
    for (unsigned i = 0; i < 100; i++)
        known_hosts_put("second.invalid:1", "127.0.0.3:1");
    known_hosts_put("first.invalid:1", ""); /* as in an identity that an older version has stored */
    check_host("first.invalid:1", "127.0.0.2:1");
    known_hosts_put("first.invalid:1", "127.0.0.4:1");
    check_host("first.invalid:1", "127.0.0.4:1");
    check_host("second.invalid:1", "127.0.0.3:1");
    known_hosts_put("127.0.0.5:1", "127.0.0.5:1");
    check_host("127.0.0.5:1", "");
}

/* -1 for null. */
static json_int_t described(const struct replica_view *view, const char *key)
{
    struct buffer text = {0};
    view_describe(view, &text);
    json_t *all = json_loadb(text.chars, text.length, 0, NULL);
    const json_t *value = json_object_get(all, key);
    assert_non_null(value);
    const json_int_t number = json_is_null(value) ? -1 : json_integer_value(value);
    json_decref(all);
    buffer_free(&text);
    return number;
}

static void test_the_metrics_show_when_a_majority_of_voters_last_answered(void **state)
{
    static const uint64_t silences_ms[] = {0, 900, 300, 700, 10};
    struct replica_view view = {.id = 1, .role = ROLE_LEADER, .leader = 1, .member_count = COUNT_OF(silences_ms)};
    (void)state;
    for (unsigned i = 0; i < view.member_count; i++)
        view.members[i] = (struct member){.id = i + 1, .is_voter = i < 4, .silent_ms = silences_ms[i]};
    assert_int_equal(described(&view, "millis_since_quorum_ack"), 700);
    view.members[3].is_voter = false;
    assert_int_equal(described(&view, "millis_since_quorum_ack"), 300);
    view.role = ROLE_CANDIDATE;
    view.leader = 0;
    assert_int_equal(described(&view, "millis_since_quorum_ack"), -1);
    assert_int_equal(described(&view, "current_leader"), -1);
}

int run_forwarding(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_a_chunk_is_sent_again_at_once_if_it_may_be_lost),
        WATCH_TEST(test_a_name_keeps_the_last_valid_address_at_which_it_answered),
        WATCH_TEST(test_the_metrics_show_when_a_majority_of_voters_last_answered),
    };
    return cmocka_run_group_tests_name("forwarding", tests, NULL, NULL);
}
