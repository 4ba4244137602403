/* The classic group protocol, without a server or a clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "network/kafka/groups/group.h"
#include "support/random.h"

#define SESSION_MS 1000
#define REBALANCE_MS 5000
#define GATHER_MS 100
#define TEXT(literal) ((struct walrus_slice){literal, sizeof(literal) - 1})

struct client {
    struct member_protocol protocols[3];
    struct member_profile profile;
    char id[MEMBER_ID_SIZE];
    int32_t generation;
    struct group_answer answer;
};

static struct group_pool pool;
static struct group group;
static struct client clients[6];
static struct client *const a = &clients[0], *const b = &clients[1], *const c = &clients[2];
static uint64_t now_ms;

static int set_up(void **state)
{
    (void)state;
    pool = (struct group_pool){.group_members_max = 5, .members_max = 9, .bytes_max = 1 << 16, .gather_ms = GATHER_MS};
    group = (struct group){.pool = &pool};
    now_ms = 1;
    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++) {
        clients[i] = (struct client){.protocols = {{TEXT("range"), TEXT("\0\0\0\0\0\1\0\1t")}}};
        clients[i].profile = (struct member_profile){.client_id = TEXT("client"),
                                                     .protocol_type = TEXT("consumer"),
                                                     .protocols = clients[i].protocols,
                                                     .protocol_count = 1,
                                                     .session_timeout_ms = SESSION_MS,
                                                     .rebalance_timeout_ms = REBALANCE_MS};
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    group_clear(&group, KAFKA_E_NOT_COORDINATOR);
    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++) {
        assert_null(clients[i].answer.member);
        group_answer_free(&clients[i].answer);
    }
    assert_int_equal(group.state, GROUP_EMPTY);
    assert_int_equal(pool.members, 0);
    assert_int_equal(pool.bytes, 0);
    return 0;
}

/* Ticks only when the group asks for it, so a wrong due_ms fails the tests. */
static void pass_ms(uint64_t ms)
{
    for (; ms > 0; ms--) {
        if (++now_ms >= group.due_ms)
            group_tick(&group, now_ms);
    }
}

static void note_identity(struct group_answer *answer)
{
    struct client *client = (struct client *)((char *)answer - offsetof(struct client, answer));
    if (answer->error != KAFKA_E_NONE)
        return;
    (void)snprintf(client->id, sizeof client->id, "%.*s", (int)answer->member_id.length,
                   (const char *)answer->member_id.data);
    client->generation = answer->generation;
}

static struct group_answer *new_answer(struct client *client)
{
    assert_null(client->answer.member);
    group_answer_free(&client->answer);
    client->answer = (struct group_answer){.wake = note_identity};
    return &client->answer;
}

static struct group_caller caller_of(const struct client *client)
{
    return (struct group_caller){slice_of_text(client->id), client->profile.instance_id, client->generation};
}

static void join(struct client *client)
{
    group_join(&group, slice_of_text(client->id), &client->profile, new_answer(client), now_ms);
}

/* A leader assigns each member its own id. */
static void send_sync(struct client *client)
{
    struct group_assignment assignments[8];
    struct group_sync request = {.caller = caller_of(client), .assignments = assignments};
    for (struct group_member *member = group.members; member != NULL; member = member->hh.next)
        assignments[request.assignment_count++] =
            (struct group_assignment){slice_of_text(member->id), slice_of_text(member->id)};
    group_sync(&group, &request, new_answer(client), now_ms);
}

static enum kafka_error heartbeat(const struct client *client)
{
    struct group_caller caller = caller_of(client);
    return group_heartbeat(&group, &caller, now_ms);
}

static enum kafka_error commit(const struct client *client)
{
    struct group_caller caller = caller_of(client);
    return group_check_commit(&group, &caller, now_ms);
}

static enum kafka_error leave(const struct client *client)
{
    struct group_caller caller = caller_of(client);
    return group_leave(&group, &caller, now_ms);
}

static int outcome(const struct client *client)
{
    return client->answer.is_done ? (int)client->answer.error : INT16_MAX;
}

#define assert_waits(client) assert_false((client)->answer.is_done)
#define assert_answered(client) assert_int_equal(outcome(client), KAFKA_E_NONE)
#define assert_slice(slice, text) assert_true(slices_equal(slice, slice_of_text(text)))

static void form(size_t count)
{
    for (size_t i = 0; i < count; i++)
        join(&clients[i]);
    pass_ms(GATHER_MS);
    for (size_t i = 0; i < count; i++)
        send_sync(&clients[i]);
    assert_int_equal(group.state, GROUP_STABLE);
}

static void beat_for(const struct client *client, uint64_t ms)
{
    for (; ms > 0; ms--) {
        (void)heartbeat(client);
        pass_ms(1);
    }
}

static void test_members_that_start_together_share_a_generation(void **state)
{
    (void)state;
    join(a);
    pass_ms(GATHER_MS - 1);
    join(b);
    pass_ms(GATHER_MS - 1);
    assert_waits(a);
    pass_ms(1);
    assert_answered(a);
    assert_answered(b);
    assert_int_equal(a->generation, 1);
    assert_string_not_equal(a->id, b->id);
    assert_slice(b->answer.leader_id, a->id);
    assert_int_equal(a->answer.peer_count, 2);
    assert_int_equal(b->answer.peer_count, 0);
    assert_slice(a->answer.peers[1].member_id, b->id);
    assert_true(slices_equal(a->answer.peers[1].metadata, b->protocols[0].metadata));
    send_sync(b);
    assert_waits(b);
    send_sync(a);
    assert_slice(a->answer.assignment, a->id);
    assert_slice(b->answer.assignment, b->id);
    assert_int_equal(heartbeat(b), KAFKA_E_NONE);
}

static void test_commits_during_a_rebalance(void **state)
{
    (void)state;
    struct client outsider = {.generation = -1};
    assert_int_equal(commit(&outsider), KAFKA_E_NONE);
    form(1);
    assert_int_equal(commit(&outsider), KAFKA_E_UNKNOWN_MEMBER_ID);
    struct client before = *a;
    join(b);
    assert_int_equal(heartbeat(a), KAFKA_E_REBALANCE_IN_PROGRESS);
    assert_int_equal(commit(a), KAFKA_E_NONE);
    join(a);
    assert_int_equal(b->generation, 2);
    assert_int_equal(commit(a), KAFKA_E_REBALANCE_IN_PROGRESS);
    send_sync(a);
    assert_int_equal(commit(a), KAFKA_E_NONE);
    assert_int_equal(commit(&before), KAFKA_E_ILLEGAL_GENERATION);
    assert_int_equal(heartbeat(&before), KAFKA_E_ILLEGAL_GENERATION);
    assert_int_equal(leave(a), KAFKA_E_NONE);
    assert_int_equal(leave(b), KAFKA_E_NONE);
    assert_int_equal(commit(a), KAFKA_E_UNKNOWN_MEMBER_ID);
    assert_int_equal(commit(&outsider), KAFKA_E_NONE);
}

static void test_a_silent_member_is_removed(void **state)
{
    (void)state;
    form(2);
    beat_for(b, SESSION_MS - 1);
    assert_int_equal(heartbeat(b), KAFKA_E_NONE);
    pass_ms(1);
    assert_int_equal(heartbeat(b), KAFKA_E_REBALANCE_IN_PROGRESS);
    assert_int_equal(heartbeat(a), KAFKA_E_UNKNOWN_MEMBER_ID);
    join(b);
    assert_slice(b->answer.leader_id, b->id);
    pass_ms(SESSION_MS);
    assert_int_equal(group.state, GROUP_EMPTY);
}

static void test_a_rebalance_ends_without_a_late_member(void **state)
{
    (void)state;
    form(1);
    join(b);
    beat_for(a, REBALANCE_MS - 1);
    assert_waits(b); /* for longer than its session */
    pass_ms(1);
    assert_int_equal(b->answer.peer_count, 1);
    assert_int_equal(heartbeat(a), KAFKA_E_UNKNOWN_MEMBER_ID);
}

static void test_a_leader_that_never_assigns_is_removed(void **state)
{
    (void)state;
    join(a);
    join(b);
    pass_ms(GATHER_MS);
    send_sync(b);
    beat_for(a, REBALANCE_MS);
    assert_int_equal(outcome(b), KAFKA_E_REBALANCE_IN_PROGRESS);
    assert_int_equal(heartbeat(a), KAFKA_E_UNKNOWN_MEMBER_ID);
    join(b);
    assert_int_equal(b->answer.peer_count, 1);
}

static void test_which_joins_start_a_rebalance(void **state)
{
    (void)state;
    form(2);
    join(b);
    assert_answered(b);
    assert_int_equal(group.state, GROUP_STABLE);
    b->protocols[0].metadata = TEXT("other");
    join(b);
    assert_waits(b);
    join(a);
    join(a); /* the answer was lost */
    assert_int_equal(a->answer.peer_count, 2);
    assert_int_equal(a->generation, 2);
    send_sync(a);
    join(a);
    assert_int_equal(group.state, GROUP_JOINING);
    send_sync(b);
    assert_int_equal(outcome(b), KAFKA_E_REBALANCE_IN_PROGRESS);
}

static void offer(struct client *client, const char *first, const char *second, const char *third)
{
    const char *names[] = {first, second, third};
    client->profile.protocol_count = 3;
    for (size_t i = 0; i < 3; i++)
        client->protocols[i] = (struct member_protocol){slice_of_text(names[i]), slice_of_text(names[i])};
}

static void test_the_members_vote_on_the_protocol(void **state)
{
    (void)state;
    offer(a, "own", "range", "sticky");
    offer(b, "sticky", "range", "x");
    offer(c, "own", "sticky", "range");
    form(3);
    assert_slice(a->answer.protocol, "sticky");
    assert_int_equal(leave(c), KAFKA_E_NONE);
    join(a);
    join(b);
    assert_slice(b->answer.protocol, "range");
    assert_slice(a->answer.peers[1].metadata, "range");
    c->id[0] = '\0';
    offer(c, "own", "x", "y");
    join(c);
    assert_int_equal(outcome(c), KAFKA_E_INCONSISTENT_GROUP_PROTOCOL);
    offer(c, "range", "x", "y");
    c->profile.protocol_type = TEXT("connect");
    join(c);
    assert_int_equal(outcome(c), KAFKA_E_INCONSISTENT_GROUP_PROTOCOL);
    assert_int_equal(group.state, GROUP_SYNCING);
}

static void test_a_static_member_restarts_without_a_rebalance(void **state)
{
    (void)state;
    a->profile.instance_id = c->profile.instance_id = TEXT("one");
    form(2);
    c->protocols[0].metadata = TEXT("\0\1\0\0\0\1\0\1t and what it owns");
    join(c);
    assert_answered(c);
    assert_slice(c->answer.leader_id, a->id);
    assert_int_equal(c->answer.peer_count, 0);
    send_sync(c);
    assert_slice(c->answer.assignment, a->id);
    assert_int_equal(heartbeat(b), KAFKA_E_NONE);
    assert_int_equal(heartbeat(a), KAFKA_E_FENCED_INSTANCE_ID);
    assert_int_equal(commit(a), KAFKA_E_FENCED_INSTANCE_ID);
    assert_int_equal(leave(a), KAFKA_E_FENCED_INSTANCE_ID);
    a->id[0] = '\0';
    a->protocols[0].metadata = TEXT("\0\0\0\0\0\1\0\1u");
    join(a);
    assert_int_equal(heartbeat(b), KAFKA_E_REBALANCE_IN_PROGRESS);
    c->id[0] = '\0';
    join(c);
    assert_int_equal(outcome(a), KAFKA_E_FENCED_INSTANCE_ID);
    assert_int_equal(leave(c), KAFKA_E_NONE); /* by the instance id alone */
    assert_int_equal(pool.members, 1);
}

static void test_a_static_member_outlasts_a_rebalance(void **state)
{
    (void)state;
    a->profile.instance_id = TEXT("one");
    a->profile.session_timeout_ms = 4 * REBALANCE_MS;
    form(1);
    join(b);
    pass_ms(REBALANCE_MS);
    assert_slice(b->answer.leader_id, b->id);
    assert_int_equal(b->answer.peer_count, 2);
    assert_int_equal(leave(b), KAFKA_E_NONE);
    pass_ms(2 * (uint64_t)REBALANCE_MS);
    assert_int_equal(group.state, GROUP_JOINING);
    pass_ms(REBALANCE_MS);
    assert_int_equal(group.state, GROUP_EMPTY);
}

static void test_a_client_that_hangs_up(void **state)
{
    (void)state;
    form(2);
    join(c);
    group_abandon(&group, &c->answer, now_ms);
    assert_int_equal(pool.members, 2);
    join(b);
    group_abandon(&group, &b->answer, now_ms);
    join(a);
    assert_waits(a);
    pass_ms(SESSION_MS);
    assert_int_equal(a->answer.peer_count, 1);
}

static void test_an_offered_id_adds_one_member(void **state)
{
    (void)state;
    member_id_offer(&pool.ids, &a->profile, a->id);
    member_id_offer(&pool.ids, &b->profile, b->id);
    assert_int_equal(pool.members, 0);
    join(a);
    pass_ms(GATHER_MS);
    join(a);
    assert_int_equal(outcome(a), KAFKA_E_NONE);
    assert_int_equal(a->answer.peer_count, 1);
    pass_ms(SESSION_MS);
    join(a); /* a removed member must learn that it has lost its partitions */
    assert_int_equal(outcome(a), KAFKA_E_UNKNOWN_MEMBER_ID);

    b->id[0] ^= 1;
    join(b);
    assert_int_equal(outcome(b), KAFKA_E_UNKNOWN_MEMBER_ID);
    b->id[0] ^= 1;
    b->profile.instance_id = b->profile.client_id;
    join(b);
    assert_int_equal(outcome(b), KAFKA_E_UNKNOWN_MEMBER_ID);
    b->profile.instance_id = TEXT("");

    while (pool.ids.issued < MEMBER_OFFERS_MAX + 1) /* the last of these has the bit of the first id */
        member_id_offer(&pool.ids, &c->profile, c->id);
    join(a);
    assert_int_equal(outcome(a), KAFKA_E_UNKNOWN_MEMBER_ID);
    join(b);
    join(c);
    assert_int_equal(pool.members, 2);
}

static void test_bounds(void **state)
{
    (void)state;
    static char large[MEMBER_BYTES_MAX];
    struct client *last = &clients[5];
    form(5);
    join(last);
    assert_int_equal(outcome(last), KAFKA_E_GROUP_MAX_SIZE_REACHED);
    pool.group_members_max = 6;
    pool.members_max = 5;
    join(last);
    assert_int_equal(outcome(last), KAFKA_E_GROUP_MAX_SIZE_REACHED);
    b->protocols[0].metadata = (struct walrus_slice){large, pool.bytes_max};
    join(b);
    assert_int_equal(outcome(b), KAFKA_E_GROUP_MAX_SIZE_REACHED);
    b->protocols[0].metadata.length = sizeof large;
    join(b);
    assert_int_equal(outcome(b), KAFKA_E_INVALID_REQUEST);
    c->protocols[0].name = (struct walrus_slice){large, MEMBER_NAME_BYTES_MAX + 1};
    join(c);
    assert_int_equal(outcome(c), KAFKA_E_INVALID_REQUEST);
    last->profile.session_timeout_ms = -1;
    join(last);
    assert_int_equal(outcome(last), KAFKA_E_INVALID_SESSION_TIMEOUT);
    assert_int_equal(group.state, GROUP_STABLE);

    group_clear(&group, KAFKA_E_NOT_COORDINATOR);
    a->id[0] = '\0';
    join(a);
    pass_ms(GATHER_MS);
    struct group_assignment assignment = {slice_of_text(a->id), {large, pool.bytes_max}};
    group_sync(&group, &(struct group_sync){.caller = caller_of(a), .assignments = &assignment, .assignment_count = 1},
               new_answer(a), now_ms);
    assert_int_equal(outcome(a), KAFKA_E_GROUP_MAX_SIZE_REACHED);
}

static void act_at_random(struct client *client, struct random_source *random)
{
    static const char *const names[] = {"range", "sticky", "x", "y"};
    static const char *const instances[] = {"", "", "one", "two"};
    unsigned action = (unsigned)random_below(random, 12);
    if (client->answer.member != NULL) {
        if (action == 0)
            group_abandon(&group, &client->answer, now_ms);
    } else if (action == 0) {
        client->id[0] = '\0';
        client->profile.instance_id = slice_of_text(instances[random_below(random, 4)]);
    } else if (action == 1) {
        offer(client, names[random_below(random, 4)], names[random_below(random, 4)], names[random_below(random, 4)]);
    } else if (action == 2) {
        (void)leave(client);
    } else if (action < 6) {
        join(client);
    } else if (action < 10) {
        send_sync(client);
    } else if (heartbeat(client) == KAFKA_E_UNKNOWN_MEMBER_ID) {
        client->id[0] = '\0';
    }
}

/* Whatever clients do, none waits for ever, and the group ends when they fall silent. */
static void test_random_clients(void **state)
{
    (void)state;
    struct random_source random = {test_seed()};
    print_message("seed %llu\n", (unsigned long long)random.state);
    for (int round = 0; round < 40; round++) {
        for (int step = 0; step < 1000; step++) {
            act_at_random(&clients[random_below(&random, 6)], &random);
            pass_ms(random_below(&random, 40));
            assert_true(pool.members == HASH_COUNT(group.members) && pool.members <= pool.group_members_max);
            assert_true((group.state != GROUP_STABLE && group.state != GROUP_SYNCING) || group.leader != NULL);
            assert_true((group.state == GROUP_EMPTY) == (pool.members == 0));
        }
        pass_ms(REBALANCE_MS);
        assert_int_equal(group.state, GROUP_EMPTY);
        assert_int_equal(pool.bytes, 0);
    }
    assert_true(group.generation > 40);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_members_that_start_together_share_a_generation),
        TEST(test_commits_during_a_rebalance),
        TEST(test_a_silent_member_is_removed),
        TEST(test_a_rebalance_ends_without_a_late_member),
        TEST(test_a_leader_that_never_assigns_is_removed),
        TEST(test_which_joins_start_a_rebalance),
        TEST(test_the_members_vote_on_the_protocol),
        TEST(test_a_static_member_restarts_without_a_rebalance),
        TEST(test_a_static_member_outlasts_a_rebalance),
        TEST(test_a_client_that_hangs_up),
        TEST(test_an_offered_id_adds_one_member),
        TEST(test_bounds),
        TEST(test_random_clients),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
