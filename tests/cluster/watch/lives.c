/* lives.c - the start and the stop of a replica whose parts are stand-ins, and the port at which its peers greet it. */
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "network/cluster/calls/peer_port.h"
#include "network/cluster/calls/replica_life.h"
#include "network/cluster/monitor/discover.h"
#include "network/cluster/monitor/monitor_thread.h"
#include "network/cluster/raft/enroll.h"
#include "network/cluster/raft/raft_loop.h"
#include "network/cluster/replica/applier.h"
#include "service/net/listener.h"
#include "network/remote/router/directory_calls.h"
#include "tests/cluster/watch/watch.h"

/* A stand-in needs few of its parameters. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters,readability-non-const-parameter,bugprone-reserved-identifier) */

#define LIFE_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* The letters of the steps of a start. The last one always fails, so no thread begins. */
#define START_STEPS "ilsdarpmj"

static struct life {
    struct cluster_config config;
    char folder[PATH_MAX];
    struct peer_port *port;
    struct listener_config listening;
    struct raft_transport transport;
    unsigned voter_count;
    bool has_leader;
    bool is_sharded;
    bool leads;
    bool stays_unloaded;
    unsigned false_starts;
    char failing_step;
    char steps[64];
    struct walrus_error error;

    /* What the stand-ins have seen. */
    bool keeps_files;
    bool (*may_roll_back)(struct replica *replica);
    uint64_t first_id;
    uint64_t transfer_id;
    struct replica *served;
} life;

static enum walrus_code step(char letter, struct walrus_error *error)
{
    assert_true(strlen(life.steps) + 1 < sizeof life.steps);
    life.steps[strlen(life.steps)] = letter;
    if (letter == life.failing_step || letter == 'j')
        return service_fail(error, WALRUS_E_IO, EIO, "%c", letter);
    return WALRUS_OK;
}

/* ---- the parts ---- */

STAND_IN(enum walrus_code, enroll_identify, struct replica *replica, struct origin *origin, struct walrus_error *error)
{
    replica->group_id = GROUP_ID;
    replica->identity.roster = rig_roster(life.voter_count, MEMBERS_INDEX);
    return step('i', error);
}

STAND_IN(enum walrus_code, raft_loop_create, struct replica *replica, struct raft_loop **loop,
         struct walrus_error *error)
{
    life.transport.replica = replica;
    return step('l', error);
}

STAND_IN(struct raft_transport *, raft_loop_transport, struct raft_loop *loop)
{
    return &life.transport;
}

STAND_IN(enum walrus_code, enroll_settle, struct replica *replica, struct walrus_error *error)
{
    return step('s', error);
}

__typeof__(discover_standing) __real_discover_standing;

STAND_IN(enum walrus_code, discover_standing, struct replica *replica, struct standing_probe **probe, bool *has_leader,
         struct walrus_error *error)
{
    if (life.port == NULL)
        return __real_discover_standing(replica, probe, has_leader, error);
    *has_leader = life.has_leader;
    return step('d', error);
}

STAND_IN(enum walrus_code, applier_create, struct replica *replica, struct walrus_error *error)
{
    life.keeps_files = replica->keeps_files;
    life.may_roll_back = replica->may_roll_back;
    life.first_id = replica->machine.first_id;
    if (!life.stays_unloaded)
        (void)replica_note(replica, COPY_LOADED);
    return step('a', error);
}

STAND_IN(enum walrus_code, raft_loop_start, struct raft_loop *loop, struct walrus_error *error)
{
    life.transport.replica->leading_term = life.leads;
    life.transport.replica->view = (struct replica_view){.id = 1, .leader = 1, .member_count = life.voter_count};
    return step('r', error);
}

STAND_IN(enum walrus_code, applier_start, struct applier *applier, struct walrus_error *error)
{
    return step('p', error);
}

STAND_IN(enum walrus_code, monitor_start, struct replica *replica, struct monitor_thread **thread,
         struct walrus_error *error)
{
    return step('m', error);
}

STAND_IN(enum walrus_code, enroll_join, struct replica *replica, struct walrus_error *error)
{
    if (life.false_starts > 0) {
        life.false_starts--;
        replica->identity.given_up_by = 30;
    }
    return step('j', error);
}

STAND_IN(void, monitor_stop, struct monitor_thread *thread)
{
    assert_true(replica_is_stopping(life.transport.replica) && outbox_is_stalled(life.transport.replica->outbox));
    life.transfer_id = life.transport.replica->leader_requests.transfer_id;
    (void)step('M', NULL);
}

STAND_IN(void, raft_loop_join, struct raft_loop *loop)
{
    (void)step('R', NULL);
}

/* No peer may find the transport any more. */
STAND_IN(void, raft_loop_free, struct raft_loop *loop)
{
    struct peer_visit visit;
    assert_null(peer_port_borrow(life.port, life.transport.replica->id, &visit));
    (void)step('L', NULL);
}

STAND_IN(void, applier_stop, struct applier *applier)
{
    (void)step('A', NULL);
}

STAND_IN(enum walrus_code, listener_start, const struct listener_config *config, struct listener **listener,
         struct walrus_error *error)
{
    life.listening = *config;
    return WALRUS_OK;
}

STAND_IN(void, listener_stop, struct listener *listener)
{
}

STAND_IN(bool, peer_server_serve, struct raft_transport *transport, const struct peer_guests *guests, struct link *link,
         const struct greeting *greeting)
{
    life.served = transport->replica;
    return false;
}

static bool is_sharded(void *context)
{
    return life.is_sharded;
}

static bool cancel(void *context)
{
    return true;
}

static int remove_file(const char *path, const struct stat *status, int type, struct FTW *place)
{
    return remove(path);
}

/* NOLINTEND(misc-unused-parameters,readability-non-const-parameter,bugprone-reserved-identifier) */

/* ---- starts ---- */

static int set_up(void **state)
{
    assert_int_equal(rig_set_up(state), 0);
    life = (struct life){.config = rig.replica.config, .voter_count = 3};
    (void)snprintf(life.folder, sizeof life.folder, "%s/walrus-life.XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    assert_non_null(mkdtemp(life.folder));
    walrus_options_defaults(&life.config.log);
    life.config.log.data_dir = life.config.order.node_dir = life.folder;
    return peer_port_start(&life.config, &(struct peer_guests){.is_sharded = is_sharded}, &life.port, NULL);
}

static int tear_down(void **state)
{
    peer_port_stop(life.port);
    life.port = NULL;
    return nftw(life.folder, remove_file, 8, FTW_DEPTH | FTW_PHYS) + rig_tear_down(state);
}

static void start(char failing_step)
{
    struct replica *replica = NULL;
    memset(life.steps, 0, sizeof life.steps);
    life.failing_step = failing_step;
    assert_int_not_equal(replica_open(&life.config, life.port, &replica, &life.error), WALRUS_OK);
}

/* The loop feeds the applier, and the monitor wakes the loop. So they end in the opposite order. */
static void test_a_start_ends_at_the_first_failure_and_stops_its_parts_in_order(void **state)
{
    (void)state;
    for (int count = 1; count <= (int)strlen(START_STEPS); count++) {
        char expected[sizeof life.steps];
        start(START_STEPS[count - 1]);
        (void)snprintf(expected, sizeof expected, "%.*s%s", count, START_STEPS, count > 1 ? "MRLA" : "");
        assert_string_equal(life.steps, expected);
        assert_int_equal(life.error.message[0], START_STEPS[count - 1]);
    }
}

static void test_a_start_changes_the_files_only_if_a_leader_is_certain(void **state)
{
    enum { NO_LEADER, LEADER, ALONE, RECOVERS, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        life.has_leader = i == LEADER;
        life.voter_count = i == ALONE ? 1 : 3;
        life.config.recover_from = i == RECOVERS ? GROUP_ID : GROUP_ID + 1;
        start('a');
        assert_int_equal(life.keeps_files, i == NO_LEADER);
    }
}

static void test_the_only_copy_of_a_shard_waits_for_the_directory(void **state)
{
    struct raft_transport directory = {.replica = &rig.replica};
    (void)state;
    life.voter_count = 1;
    life.config.order.is_placed = true;
    life.config.order.shard_id = 3;
    rig.replica.id = DIRECTORY_SHARD;
    peer_port_add(life.port, &directory);
    start('a');
    assert_true(life.keeps_files && life.may_roll_back != NULL);
    assert_int_equal(life.first_id >> SHARD_ID_BITS, 2);

    outbox_stall(rig.replica.outbox); /* the directory has no majority */
    start('a');
    assert_false(life.keeps_files);
    outbox_stop(rig.replica.outbox); /* the node stops, which proves nothing */
    start('a');
    assert_true(life.keeps_files);
}

static void test_a_leader_hands_over_before_it_stops_but_does_not_wait_for_ever(void **state)
{
    (void)state;
    start('j');
    assert_int_equal(life.transfer_id, 0);
    life.leads = true;
    start('j');
    assert_int_equal(life.transfer_id, ANY_VOTER);
    assert_in_range(rig_waited_ms(), 1, 2 * life.config.election_timeout_ms);
}

static void test_a_node_without_a_state_does_not_join(void **state)
{
    (void)state;
    life.stays_unloaded = true;
    life.config.is_cancelled = cancel;
    start('j');
    assert_null(strchr(life.steps, 'j'));
    assert_int_equal(life.error.system_errno, EINTR);
}

static void test_a_false_start_is_repeated_unless_it_is_cancelled(void **state)
{
    (void)state;
    life.false_starts = 1;
    start('j');
    assert_string_equal(life.steps, START_STEPS "MRLA" START_STEPS "MRLA");
    life.false_starts = 1;
    life.config.is_cancelled = cancel;
    start('j');
    assert_string_equal(life.steps, START_STEPS "MRLA");
}

/* ---- greetings ---- */

/* Returns the errno of the refusal, or 0. */
static int greet(uint64_t shard, uint64_t group_id)
{
    struct buffer bytes = {0};
    struct walrus_slice result;
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    struct link link = {.fd = fds[0]};
    greeting_encode(&(struct greeting){shard, PURPOSE_CALLS, group_id, 2, .address = "node2:1"}, &bytes);
    assert_int_equal(link_write_frame(&link, bytes.bytes, bytes.length, 0), 0);
    life.served = NULL;
    life.listening.serve(fds[1], life.listening.context);

    assert_int_equal(link_read_frame(&link, &bytes, 4096, 0), 0);
    const enum walrus_code code = peer_reply_decode(&bytes, &result, &life.error);
    assert_ptr_equal(life.served, code == WALRUS_OK ? &rig.replica : NULL);
    buffer_free(&bytes);
    close(fds[0]);
    close(fds[1]);
    return code == WALRUS_OK ? 0 : life.error.system_errno;
}

static void test_a_peer_reaches_only_the_shard_that_it_names(void **state)
{
    struct raft_transport own = {.replica = &rig.replica};
    struct peer_visit visit;
    (void)state;
    assert_int_equal(greet(FIRST_SHARD, GROUP_ID), EAGAIN);
    peer_port_add(life.port, &own);
    assert_int_equal(greet(FIRST_SHARD, GROUP_ID), 0);
    assert_int_equal(greet(FIRST_SHARD, GROUP_ID + 1), EPERM);
    assert_int_equal(greet(2, GROUP_ID), ENXIO);
    assert_int_equal(greet(2, 0), ENXIO);
    assert_null(peer_port_borrow(life.port, 2, &visit));
    assert_null(peer_port_borrow(life.port, UINT64_MAX / 2, &visit));
    peer_port_remove(life.port, &rig.replica);
    assert_int_equal(greet(FIRST_SHARD, GROUP_ID), EAGAIN);
}

/* Otherwise it would join only the first shard, or found a cluster of its own. */
static void test_a_new_node_hears_that_its_cluster_exists(void **state)
{
    struct raft_transport own = {.replica = &rig.replica};
    (void)state;
    peer_port_add(life.port, &own);
    assert_int_equal(greet(FIRST_SHARD, 0), 0);
    life.is_sharded = true;
    assert_int_equal(greet(FIRST_SHARD, 0), EXDEV);
    assert_int_equal(greet(FIRST_SHARD, GROUP_ID), 0);
}

int run_lives(void)
{
    const struct CMUnitTest tests[] = {
        LIFE_TEST(test_a_start_ends_at_the_first_failure_and_stops_its_parts_in_order),
        LIFE_TEST(test_a_start_changes_the_files_only_if_a_leader_is_certain),
        LIFE_TEST(test_the_only_copy_of_a_shard_waits_for_the_directory),
        LIFE_TEST(test_a_leader_hands_over_before_it_stops_but_does_not_wait_for_ever),
        LIFE_TEST(test_a_node_without_a_state_does_not_join),
        LIFE_TEST(test_a_false_start_is_repeated_unless_it_is_cancelled),
        LIFE_TEST(test_a_peer_reaches_only_the_shard_that_it_names),
        LIFE_TEST(test_a_new_node_hears_that_its_cluster_exists),
    };
    return cmocka_run_group_tests_name("lives", tests, NULL, NULL);
}
