/* How a node finds out at its start which cluster it belongs to. */
#include "tests/cluster/promises/rig.h"

#include <unistd.h>

#include "network/cluster/machine/replicated.h"
#include "network/cluster/monitor/discover.h"
#include "network/cluster/monitor/refound_check.h"
#include "network/cluster/raft/enroll.h"

static struct replica *const replica = &rig.replica;
static struct discovery cluster; /* without an id, no seed answers */
static bool may_have_founded;
static enum walrus_code join_code;
static bool is_given_up_in_join;

STAND_IN(enum walrus_code, discover_cluster, struct replica *asker, bool may_found, struct discovery *found,
         struct walrus_error *error)
{
    (void)asker;
    may_have_founded = may_found;
    *found = cluster;
    return cluster.group_id != 0 ? WALRUS_OK : service_fail(error, WALRUS_E_TIMED_OUT, EINTR, "no answer");
}

STAND_IN(enum walrus_code, discover_none, struct replica *asker, struct walrus_error *error)
{
    (void)asker;
    may_have_founded = true;
    return service_fail(error, WALRUS_E_EXISTS, EEXIST, "a seed has a cluster");
}

STAND_IN(enum walrus_code, refound_check, struct replica *asker, struct walrus_error *error)
{
    (void)asker;
    return service_fail(error, WALRUS_E_BUSY, EBUSY, "the cluster works");
}

STAND_IN(enum walrus_code, peer_call_leader, struct replica *caller, const char *address, const struct peer_call *call,
         struct walrus_error *error)
{
    (void)address, (void)call;
    caller->identity.given_up_by = is_given_up_in_join;
    return join_code == WALRUS_OK ? WALRUS_OK : service_fail(error, join_code, EINVAL, "refused");
}

/* Reads the identity from the files, as a new run does. */
static enum walrus_code identify(void)
{
    struct origin origin;
    may_have_founded = false;
    cluster = (struct discovery){0};
    return enroll_identify(replica, &origin, &rig.error);
}

static enum walrus_code restart(void)
{
    assert_int_equal(node_files_write_identity(&replica->files, &replica->identity, NULL), WALRUS_OK);
    return identify();
}

static enum walrus_code settle(void)
{
    return enroll_settle(replica, &rig.error);
}

static void find_cluster(const char *members)
{
    cluster = (struct discovery){.group_id = RIG_GROUP, .roster = rig_roster(members)};
}

static void a_run_follows_the_last_one_and_keeps_its_doubt(void **state)
{
    const uint64_t epoch = UINT64_MAX / 2; /* the clock was far ahead */
    (void)state;
    replica->identity.epoch = epoch;
    replica->identity.in_doubt = true;
    assert_int_equal(restart(), WALRUS_OK);
    assert_int_equal(replica->previous_epoch, epoch);
    assert_int_equal(settle(), WALRUS_OK);
    assert_true(rig_read_identity().epoch > epoch && rig_read_identity().in_doubt);
}

static void the_files_of_another_node_or_of_a_given_up_one_do_not_start(void **state)
{
    (void)state;
    replica->identity.node_id = 2;
    assert_int_equal(restart(), WALRUS_E_INVALID);
    replica->identity.node_id = 1;
    replica->identity.given_up_by = 77;
    assert_int_not_equal(restart(), WALRUS_OK);
}

enum past { PAST_NONE, PAST_MEMBER, PAST_FALSE_START, PAST_TOLD_TO_JOIN, PAST_PLACED, PAST_FOUNDER, PASTS };

static void a_node_that_has_had_a_cluster_founds_no_second_one(void **state)
{
    (void)state;
    for (enum past past = PAST_NONE; past < PASTS; past++) {
        rig_reset();
        replica->config.must_join = past == PAST_TOLD_TO_JOIN;
        replica->config.order.is_placed = past == PAST_PLACED || past == PAST_FOUNDER;
        replica->config.order.founds = past == PAST_FOUNDER;
        if (past == PAST_MEMBER || past == PAST_FOUNDER)
            rig_put_file(replica->files.raft_path, "metadata1", "");
        replica->identity.joined = false;
        replica->identity.given_up_by = 77;
        assert_int_equal(past == PAST_FALSE_START ? restart() : identify(), WALRUS_OK);
        assert_int_not_equal(settle(), WALRUS_OK);
        assert_int_equal(may_have_founded, past == PAST_NONE);
    }
}

static void a_backup_founds_no_cluster_beside_a_running_one(void **state)
{
    (void)state;
    replica->config.order.founds = true;
    assert_int_equal(identify(), WALRUS_OK);
    assert_int_equal(settle(), WALRUS_E_EXISTS);
}

static void a_log_is_not_given_up_for_a_join(void **state)
{
    (void)state;
    rig_put_file(rig.dir, "catalog", "");
    assert_int_equal(identify(), WALRUS_OK);
    find_cluster("123");
    assert_int_equal(settle(), WALRUS_E_NOT_EMPTY);
    assert_false(rig_has_file(rig.dir, REPLICA_MARKER));
}

static void a_node_without_its_identity_trusts_none_of_its_files(void **state)
{
    (void)state;
    rig_put_file(rig.dir, ".shard-1/identity", "damaged");
    rig_put_file(replica->files.raft_path, "open-1", "");
    assert_int_equal(identify(), WALRUS_OK);
    find_cluster("23");
    assert_int_equal(settle(), WALRUS_E_DAMAGED);
    find_cluster("123");
    cluster.roster.members[0].address[0] = 'x';
    assert_int_equal(settle(), WALRUS_E_DAMAGED);
    assert_true(rig_has_file(replica->files.raft_path, "open-1"));
    find_cluster("123");
    cluster.generation = (struct generation){.number = 1, .id = 77};
    cluster.replaced_id = 5;
    assert_int_equal(settle(), WALRUS_OK);
    const struct identity stored = rig_read_identity();
    assert_true(stored.in_doubt && stored.keeps_nothing && stored.generation.id == 77 && stored.replaced_id == 5);
    assert_false(rig_has_file(replica->files.raft_path, "open-1"));
    assert_true(rig_has_file(rig.dir, REPLICA_MARKER));
}

static void a_given_up_node_with_an_old_copy_does_not_join(void **state)
{
    struct node_files old;
    (void)state;
    assert_int_equal(node_files_open(&old, rig.dir, 2, rig.dir, NULL), WALRUS_OK);
    assert_int_equal(node_files_write_identity(&old, &replica->identity, NULL), WALRUS_OK);
    node_files_close(&old);
    replica->id = 0; /* the directory */
    assert_int_equal(identify(), WALRUS_OK);
    find_cluster("23");
    cluster.generation.number = 1;
    assert_int_equal(settle(), WALRUS_E_PERMISSION);
    cluster.roster = rig_roster("123");
    assert_int_equal(settle(), WALRUS_OK);
}

static void a_log_refuses_offline_writes_before_its_identity_is_stored(void **state)
{
    (void)state;
    rig_block_identity();
    assert_int_not_equal(settle(), WALRUS_OK);
    assert_true(rig_has_file(rig.dir, REPLICA_MARKER));
}

static void a_member_moves_only_with_the_word_of_the_cluster(void **state)
{
    (void)state;
    (void)snprintf(replica->config.address, sizeof replica->config.address, "elsewhere");
    rig.peers[2].roster = rig.peers[3].roster = rig_roster("123");
    assert_int_equal(settle(), WALRUS_E_INVALID);
    memcpy(rig.peers[3].roster.members[0].address, replica->config.address, ADDRESS_MAX);
    assert_int_equal(settle(), WALRUS_OK);
    const struct identity stored = rig_read_identity();
    assert_string_equal(stored.address, "elsewhere");
    assert_string_equal(stored.roster.members[0].address, "elsewhere");
}

static void the_only_survivor_can_lead_after_it_has_moved(void **state)
{
    (void)state;
    rig_set_members("1");
    replica->identity.generation = (struct generation){.number = 1, .id = 77, .term = 9};
    (void)snprintf(replica->config.address, sizeof replica->config.address, "elsewhere");
    assert_int_equal(settle(), WALRUS_OK);
    assert_int_equal(replica->recovery.generation_term, 0);
}

static void recover_is_checked_for_the_cluster_that_it_names(void **state)
{
    (void)state;
    replica->config.recover_from = RIG_GROUP;
    assert_int_equal(settle(), WALRUS_E_BUSY);
    replica->config.recover_from = RIG_GROUP + 1;
    assert_int_equal(settle(), WALRUS_OK);
    replica->group_id = 0;
    assert_int_equal(settle(), WALRUS_E_NOT_FOUND);
}

static void a_join_is_stored_only_if_it_counts(void **state)
{
    (void)state;
    replica->identity.joined = false;
    join_code = WALRUS_E_EXISTS;
    assert_int_equal(enroll_join(replica, &rig.error), WALRUS_E_EXISTS);
    join_code = WALRUS_OK;
    is_given_up_in_join = true;
    assert_int_not_equal(enroll_join(replica, &rig.error), WALRUS_OK);
    assert_false(replica->identity.joined);
    is_given_up_in_join = false;
    assert_int_equal(enroll_join(replica, &rig.error), WALRUS_OK);
    assert_true(rig_read_identity().joined);
}

int test_enrolling(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_run_follows_the_last_one_and_keeps_its_doubt),
        RIG_TEST(the_files_of_another_node_or_of_a_given_up_one_do_not_start),
        RIG_TEST(a_node_that_has_had_a_cluster_founds_no_second_one),
        RIG_TEST(a_backup_founds_no_cluster_beside_a_running_one),
        RIG_TEST(a_log_is_not_given_up_for_a_join),
        RIG_TEST(a_node_without_its_identity_trusts_none_of_its_files),
        RIG_TEST(a_given_up_node_with_an_old_copy_does_not_join),
        RIG_TEST(a_log_refuses_offline_writes_before_its_identity_is_stored),
        RIG_TEST(a_member_moves_only_with_the_word_of_the_cluster),
        RIG_TEST(the_only_survivor_can_lead_after_it_has_moved),
        RIG_TEST(recover_is_checked_for_the_cluster_that_it_names),
        RIG_TEST(a_join_is_stored_only_if_it_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
