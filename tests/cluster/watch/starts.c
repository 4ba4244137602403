/* starts.c - a starting node must not found or refound a cluster beside one that may be running. */
#include "network/cluster/monitor/discover.h"
#include "network/cluster/monitor/refound_check.h"
#include "tests/cluster/watch/watch.h"

#define OTHER_GROUP 8

enum seed {
    REFUSES, /* the connection */
    EMPTY,
    UNDECIDED, /* it is empty, but may found a cluster itself */
    HAS_LOG,
    MEMBER,
    STRANGER, /* a member of another group */
    IN_DOUBT,
    LEADS,
    REFOUNDS,
    RECOVERED,
    FROZEN,
    HANGS,
    OTHER_KEY,
    REPLACED,
    REFOUNDED
};

static void make_peer(uint64_t id, enum seed seed)
{
    const bool is_empty = seed == EMPTY || seed == UNDECIDED || seed == HAS_LOG;
    const uint64_t group_id = seed == STRANGER ? OTHER_GROUP : GROUP_ID;
    struct report *report = &rig_answer(id, is_empty ? 0 : group_id)->report;
    report->is_empty = seed == EMPTY || seed == HAS_LOG;
    report->has_log = seed == HAS_LOG;
    report->in_doubt = seed == IN_DOUBT;
    report->is_leader = seed == LEADS || seed == STRANGER;
    report->refounds = seed == REFOUNDS;
    report->generation.number = seed == RECOVERED;
    report->promised = seed == FROZEN;
    if (seed == REFUSES || seed == HANGS)
        rig_fail(id, WALRUS_E_IO, seed == HANGS ? ETIMEDOUT : ECONNREFUSED);
    else if (seed == OTHER_KEY)
        rig_fail(id, WALRUS_E_PERMISSION, EACCES);
    else if (seed == REPLACED || seed == REFOUNDED)
        rig_fail(id, WALRUS_E_PERMISSION, seed == REPLACED ? PEER_REPLACED : PEER_REFOUNDED);
}

/* The nodes 2 and 3. */
static void begin_with_seeds(enum seed second, enum seed third)
{
    rig_reset();
    make_peer(2, second);
    make_peer(3, third);
    rig_add_seed(2);
    rig_add_seed(3);
}

/* ---- an empty node ---- */

enum outcome { FOUNDS, JOINS, NEITHER };

static enum outcome discover(bool may_found)
{
    struct discovery found = {0};
    struct walrus_error error;
    rig.replica.group_id = 0;
    if (discover_cluster(&rig.replica, may_found, &found, &error) != WALRUS_OK)
        return NEITHER;
    return found.group_id == 0 ? FOUNDS : JOINS;
}

static void test_a_node_founds_only_if_no_seed_can_have_a_cluster(void **state)
{
    static const struct {
        enum seed second, third;
        enum outcome outcome;
    } rows[] = {{EMPTY, EMPTY, FOUNDS},      {EMPTY, MEMBER, JOINS},       {HANGS, MEMBER, JOINS},
                {EMPTY, REFUSES, FOUNDS},    {EMPTY, HANGS, NEITHER},      {REFUSES, REFUSES, NEITHER},
                {EMPTY, UNDECIDED, NEITHER}, {EMPTY, HAS_LOG, NEITHER},    {HAS_LOG, EMPTY, NEITHER},
                {EMPTY, OTHER_KEY, NEITHER}, {UNDECIDED, REFUSES, NEITHER}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        begin_with_seeds(rows[i].second, rows[i].third);
        if (discover(true) != rows[i].outcome)
            fail_msg("row %zu has the wrong outcome", i);
    }
    begin_with_seeds(EMPTY, EMPTY);
    assert_int_equal(discover(false), NEITHER);
}

static void start_third_late(void)
{
    if (rig_waited_ms() >= 4000)
        make_peer(3, MEMBER);
}

static void stop_third(void)
{
    make_peer(3, REFUSES);
}

static void test_a_majority_founds_only_beside_seeds_that_have_never_listened(void **state)
{
    (void)state;
    begin_with_seeds(EMPTY, REFUSES);
    rig.on_wait = start_third_late;
    assert_int_equal(discover(true), JOINS);

    begin_with_seeds(EMPTY, HANGS);
    rig.on_wait = stop_third;
    assert_int_equal(discover(true), NEITHER);

    begin_with_seeds(EMPTY, UNDECIDED);
    rig.on_wait = stop_third;
    assert_int_equal(discover(true), NEITHER);

    /* Two of the four seeds are the same node. */
    begin_with_seeds(EMPTY, REFUSES);
    rig_add_seed(2);
    rig_add_seed(4);
    assert_int_equal(discover(true), NEITHER);
}

/* Node 4 is among its own seeds. */
static void begin_as_fourth(enum seed second, enum seed third)
{
    begin_with_seeds(second, third);
    rig.replica.config.node_id = 4;
    rig.replica.config.lists_self = true;
}

static void test_only_one_of_the_empty_nodes_founds(void **state)
{
    (void)state;
    begin_as_fourth(EMPTY, EMPTY);
    assert_int_equal(discover(true), NEITHER);
    assert_true(rig.replica.awaits_founder);

    begin_as_fourth(EMPTY, EMPTY);
    rig.replica.has_single_log = true;
    assert_int_equal(discover(true), FOUNDS);
    assert_false(rig.replica.awaits_founder);

    /* Only node 1 may do without a seed. */
    begin_as_fourth(EMPTY, REFUSES);
    rig.replica.has_single_log = true;
    assert_int_equal(discover(true), NEITHER);

    /* The other nodes may not know this one. */
    begin_as_fourth(EMPTY, EMPTY);
    rig.replica.has_single_log = true;
    rig.replica.config.lists_self = false;
    assert_int_equal(discover(true), NEITHER);

    /* Another node has the same id. */
    begin_with_seeds(EMPTY, EMPTY);
    rig.peers[3].report.id = rig.peers[3].report.run = 1;
    assert_int_equal(discover(true), NEITHER);
    assert_int_equal(rig_waited_ms(), 0);
}

static void call_from_fourth(void)
{
    strcpy(rig.replica.caller_address, "node4");
}

static void test_a_node_that_has_heard_of_a_cluster_lets_none_be_founded(void **state)
{
    (void)state;
    make_peer(4, MEMBER);
    rig.on_wait = call_from_fourth;
    assert_int_equal(discover(true), JOINS);

    begin_with_seeds(EMPTY, EMPTY);
    make_peer(4, EMPTY);
    call_from_fourth();
    assert_int_equal(discover(true), NEITHER);
    assert_false(rig.replica.awaits_founder);

    begin_as_fourth(EMPTY, EMPTY);
    rig.replica.has_lost_identity = true;
    assert_int_equal(discover(true), NEITHER);
    assert_false(rig.replica.awaits_founder);
}

static void test_after_a_false_start_a_node_joins_only_a_survivor(void **state)
{
    (void)state;
    begin_with_seeds(MEMBER, REFUSES);
    rig.replica.false_start = (struct false_start){.group_id = GROUP_ID, .roster = rig_roster(4, MEMBERS_INDEX)};
    assert_int_equal(discover(false), NEITHER);
    assert_false(rig.replica.awaits_founder);
    make_peer(4, RECOVERED);
    assert_int_equal(discover(false), JOINS);
    assert_int_equal(rig.dialed_id, 4);
}

/* ---- a node with a backup, or with old files ---- */

static void test_a_backup_founds_no_cluster_beside_a_running_one(void **state)
{
    static const struct {
        enum seed third;
        bool may_found;
    } rows[] = {{EMPTY, true}, {REFUSES, true}, {MEMBER, false}, {HANGS, false}, {OTHER_KEY, false}};
    struct walrus_error error;
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        begin_with_seeds(EMPTY, rows[i].third);
        rig.replica.config.order.node_dir = "backup";
        rig.replica.state.phase = PHASE_STOPPING; /* ends the wait for a seed that hangs */
        if ((discover_none(&rig.replica, &error) == WALRUS_OK) != rows[i].may_found)
            fail_msg("row %zu has the wrong outcome", i);
    }
    rig_fail(3, WALRUS_E_EXISTS, EEXIST);
    assert_int_equal(discover_none(&rig.replica, &error), WALRUS_E_NOT_EMPTY);
}

static void test_old_files_take_the_latest_roster_of_their_own_group(void **state)
{
    struct walrus_error error;
    (void)state;
    begin_with_seeds(MEMBER, MEMBER);
    make_peer(4, STRANGER);
    rig_add_seed(4);
    rig.peers[2].roster = rig_roster(5, MEMBERS_INDEX + 2);
    rig.peers[3].roster = rig_roster(4, MEMBERS_INDEX + 1);
    rig.peers[4].roster = rig_roster(6, MEMBERS_INDEX + 3);
    assert_int_equal(discover_later_roster(&rig.replica, &error), WALRUS_OK);
    assert_int_equal(rig.replica.identity.roster.count, 5);
}

/* ---- --recover ---- */

static bool may_refound(void)
{
    struct walrus_error error;
    return refound_check(&rig.replica, &error) == WALRUS_OK;
}

static void test_a_node_refounds_only_a_group_that_cannot_go_on(void **state)
{
    static const struct {
        enum seed second, third;
        bool may_refound;
    } rows[] = {{REFUSES, HANGS, true},     {MEMBER, REFUSES, true},     {MEMBER, IN_DOUBT, true},
                {MEMBER, EMPTY, true},      {MEMBER, STRANGER, true},    {MEMBER, MEMBER, false},
                {REFUSES, LEADS, false},    {LEADS, REFUSES, false},     {REFUSES, REFOUNDS, false},
                {REFUSES, FROZEN, false},   {REFUSES, RECOVERED, false}, {REFUSES, OTHER_KEY, false},
                {REFUSES, REPLACED, false}, {REFUSES, REFOUNDED, false}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        begin_with_seeds(rows[i].second, rows[i].third);
        rig.replica.config.seed_count = 0;
        if (may_refound() != rows[i].may_refound)
            fail_msg("row %zu has the wrong outcome", i);
    }
}

static void test_a_refounding_node_asks_members_that_have_joined_since_it_stopped(void **state)
{
    struct roster nodes;
    (void)state;
    make_peer(4, LEADS);
    assert_true(may_refound());
    rig_add_seed(4);
    assert_false(may_refound());

    begin_with_seeds(MEMBER, REFUSES);
    rig.peers[2].roster = rig_roster(5, MEMBERS_INDEX + 1);
    make_peer(4, MEMBER);
    assert_true(may_refound()); /* two of five voters */
    make_peer(5, MEMBER);
    assert_false(may_refound());
    rig.peers[2].roster.members[4].is_voter = false;
    assert_true(may_refound()); /* two of four */
    refound_find_nodes(&rig.replica, &nodes);
    assert_int_equal(nodes.count, 5);
}

int run_starts(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_a_node_founds_only_if_no_seed_can_have_a_cluster),
        WATCH_TEST(test_a_majority_founds_only_beside_seeds_that_have_never_listened),
        WATCH_TEST(test_only_one_of_the_empty_nodes_founds),
        WATCH_TEST(test_a_node_that_has_heard_of_a_cluster_lets_none_be_founded),
        WATCH_TEST(test_after_a_false_start_a_node_joins_only_a_survivor),
        WATCH_TEST(test_a_backup_founds_no_cluster_beside_a_running_one),
        WATCH_TEST(test_old_files_take_the_latest_roster_of_their_own_group),
        WATCH_TEST(test_a_node_refounds_only_a_group_that_cannot_go_on),
        WATCH_TEST(test_a_refounding_node_asks_members_that_have_joined_since_it_stopped),
    };
    return cmocka_run_group_tests_name("starts", tests, NULL, NULL);
}
