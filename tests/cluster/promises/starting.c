/* A start of Raft on files that are incomplete, mixed or new. The scripted node writes the files. */
#include "network/cluster/monitor/discover.h"
#include "network/cluster/replica/identity_store.h"
#include "tests/cluster/promises/rig.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_loop.h"
#include "network/cluster/raft/raft_start.h"
#include "network/cluster/raft_log/raft_check.h"
#include "tests/cluster/scripted_peers.h"

#define LAST_INDEX 3

static struct replica *const replica = &rig.replica;
static struct raft_node node;

static const struct raft_position exact = {.last_index = LAST_INDEX, .term = 1, .group_id = RIG_GROUP, .node_id = 1};
static const struct raft_position further = {.last_index = LAST_INDEX + 1, .term = 2};

static struct seeds {
    const char *members; /* that they know, or NULL */
    enum walrus_code code;
} seeds;

static struct outcome {
    raft_index last_index;
    bool leads;
    unsigned member_count;
    char first_address[ADDRESS_MAX];
} started;

STAND_IN(enum walrus_code, discover_later_roster, struct replica *asker, struct walrus_error *error)
{
    const struct seeds answer = seeds;
    (void)error;
    if (answer.members != NULL)
        asker->identity.roster = rig_roster(answer.members);
    return answer.code;
}

static int refuse_to_dial(struct raft_uv_transport *transport, struct raft_uv_connect *request, raft_id id,
                          const char *address, raft_uv_connect_cb connected)
{
    (void)transport, (void)request, (void)id, (void)address, (void)connected;
    return RAFT_NOCONNECTION;
}

static void note_outcome(void)
{
    const struct raft_configuration *members = &node.raft.configuration;
    started = (struct outcome){raft_last_index(&node.raft), raft_state(&node.raft) == RAFT_LEADER, members->n};
    if (members->n > 0)
        (void)snprintf(started.first_address, ADDRESS_MAX, "%s", members->servers[0].address);
}

/* Starts Raft, and stops it before its first turn. */
static enum walrus_code start(void)
{
    node = (struct raft_node){.replica = replica, .witness.fd = -1};
    assert_int_equal(uv_loop_init(&node.loop), 0);
    raft_transport_init(&node.transport, replica, &node.loop);
    node.transport.uv.connect = refuse_to_dial;
    const enum walrus_code code = raft_node_start(&node, &rig.error);
    seeds = (struct seeds){0};
    if (code == WALRUS_OK)
        note_outcome();
    replica->state.phase = PHASE_STOPPING;
    if (node.has_raft)
        raft_close(&node.raft, NULL);
    (void)uv_run(&node.loop, UV_RUN_DEFAULT);
    raft_hooks_finish(&node);
    witness_close(&node.witness);
    if (node.has_io)
        raft_uv_close(&node.io);
    assert_int_equal(uv_loop_close(&node.loop), 0);
    replica->state.phase = PHASE_OPENING;
    return code;
}

static void put_witness(struct raft_position position)
{
    struct witness witness = {.fd = -1, .stored = position};
    assert_int_equal(witness_create(&witness, &replica->files, NULL), WALRUS_OK);
    witness_close(&witness);
    replica->identity.has_witness = true;
}

/* The log ends at LAST_INDEX, in term 1. */
static void put_log(const char *members, struct raft_position witnessed)
{
    begin(members);
    APPEND(.term = 1, .after = 1, .after_term = 1, .entries = "- -");
    script_stop();
    (void)snprintf(replica->files.raft_path, sizeof replica->files.raft_path, "%s", script.path);
    rig_set_members(members);
    put_witness(witnessed);
    assert_int_equal(replica_store_identity(replica, NULL), WALRUS_OK);
}

/* A repair for the witness `further` would store its term. */
static void assert_no_repair(void)
{
    assert_true(raft_check_vote(script.path, &(struct raft_position){.term = 1}));
}

static void the_only_node_goes_on_after_a_loss_only_with_recover(void **state)
{
    (void)state;
    put_log("1", further);
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(start(), WALRUS_E_DAMAGED);
        assert_non_null(strstr(rig.error.message, "--recover"));
        assert_no_repair();
        replica->config.recover_from = RIG_GROUP + 1;
    }
    replica->config.recover_from = RIG_GROUP;
    assert_int_equal(start(), WALRUS_OK);
    assert_true(started.leads);
}

/* The Raft log has a member that the roster lacks, so the doubt must outlast the new witness. */
static void a_copy_of_the_only_node_starts_and_stores_its_doubt(void **state)
{
    (void)state;
    put_log("12s", exact);
    rig_set_members("1");
    assert_int_equal(unlinkat(replica->files.shard_fd, "witness", 0), 0);
    assert_int_equal(start(), WALRUS_OK);
    assert_false(started.leads);
    assert_true(rig_read_identity().in_doubt);
}

static void an_old_copy_of_the_only_voter_asks_its_seeds(void **state)
{
    (void)state;
    put_log("1", further);
    seeds.code = WALRUS_E_PERMISSION;
    assert_int_equal(start(), WALRUS_E_PERMISSION);
    assert_no_repair();
    seeds.members = "123";
    assert_int_equal(start(), WALRUS_OK);
    assert_false(started.leads);
    assert_true(rig_read_identity().in_doubt);
    assert_int_equal(rig_read_identity().roster.count, 3);
}

static void nothing_is_repaired_unless_the_doubt_is_stored(void **state)
{
    struct raft_position witnessed;
    (void)state;
    put_log("123", further);
    rig_block_identity();
    assert_int_not_equal(start(), WALRUS_OK);
    assert_no_repair();
    (void)witness_read(&replica->files, &witnessed);
    assert_int_equal(witnessed.last_index, further.last_index);
}

static void mixed_files_do_not_start(void **state)
{
    static const uint8_t manifest[24] = {[16] = 5}; /* the id of the log */
    static struct image image = {.manifest = {manifest, sizeof manifest}};
    const struct raft_position strangers[] = {{.group_id = RIG_GROUP, .node_id = 2},
                                              {.group_id = RIG_GROUP + 1, .node_id = 1},
                                              {.group_id = RIG_GROUP, .node_id = 1, .log_id = 6}};
    struct raft_position witnessed;
    (void)state;
    put_log("123", exact);
    replica->image = &image;
    for (size_t i = 0; i < COUNT_OF(strangers); i++) {
        put_witness(strangers[i]);
        assert_int_equal(start(), WALRUS_E_DAMAGED);
    }
    /* A crash has come right after --recover. */
    replica->identity.former_id = RIG_GROUP + 1;
    put_witness(strangers[1]);
    assert_int_equal(start(), WALRUS_OK);
    assert_int_equal(witness_read(&replica->files, &witnessed), WITNESS_SOUND);
    assert_true(witnessed.group_id == RIG_GROUP && witnessed.node_id == 1 && witnessed.log_id == 5);
    assert_true(witnessed.last_index == LAST_INDEX && witnessed.snapshot_limit == 1);
}

static void recover_needs_a_state_and_a_raft_log(void **state)
{
    (void)state;
    replica->config.recover_from = RIG_GROUP;
    assert_int_equal(start(), WALRUS_E_DAMAGED);
    put_log("123", exact);
    replica->state.copy = COPY_ABSENT;
    assert_int_equal(start(), WALRUS_E_DAMAGED);
    assert_int_equal(rig_read_identity().group_id, RIG_GROUP);
}

static void recover_shuts_the_old_members_out(void **state)
{
    (void)state;
    put_log("123", exact);
    replica->id = 0; /* the directory */
    replica->identity.generation = (struct generation){.number = 1, .id = 77, .term = 9};
    replica->identity.promised = 2;
    replica->config.recover_from = RIG_GROUP;
    assert_int_equal(start(), WALRUS_OK);
    const struct identity stored = rig_read_identity();
    assert_true(started.leads && started.member_count == 1 && stored.roster.count == 1);
    assert_true(stored.group_id != RIG_GROUP && stored.former_id == RIG_GROUP && stored.replaced_id == RIG_GROUP);
    assert_true(stored.promised == 0 && stored.generation.term == 0);
}

static void recover_fails_unless_the_new_id_is_stored(void **state)
{
    (void)state;
    put_log("123", exact);
    replica->config.recover_from = RIG_GROUP;
    rig_block_identity();
    assert_int_not_equal(start(), WALRUS_OK);
}

static void only_the_only_node_takes_a_new_address_by_itself(void **state)
{
    (void)state;
    for (unsigned is_alone = 0; is_alone < 2; is_alone++) {
        rig_reset();
        put_log(is_alone ? "1" : "12s", exact);
        (void)snprintf(replica->config.address, sizeof replica->config.address, "elsewhere");
        assert_int_equal(start(), WALRUS_OK);
        assert_string_equal(started.first_address, is_alone ? "elsewhere" : "node-1");
    }
}

static void a_crash_in_a_truncation_is_no_loss(void **state)
{
    (void)state;
    put_log("123", exact);
    rig_put_file(script.path, "0000000000000006-0000000000000009", "replaced entries");
    assert_int_equal(node_files_write_truncation(&replica->files, LAST_INDEX + 1, NULL), WALRUS_OK);
    assert_int_equal(start(), WALRUS_OK);
    assert_false(replica_in_doubt(replica));
    assert_int_equal(started.last_index, LAST_INDEX);
}

static void only_an_unused_founder_begins_a_raft_log(void **state)
{
    static const struct {
        const char *members;
        uint64_t image_index, witnessed_index;
        bool has_joined, lacks_state, in_doubt, begins;
    } rows[] = {{"1", .begins = true},        {"1", .in_doubt = true, .begins = true},
                {"1", .has_joined = true},    {"1", .lacks_state = true},
                {"1", .image_index = 1},      {"12s", .in_doubt = true},
                {"123", .witnessed_index = 1}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        rig_reset();
        rig_set_members(rows[i].members);
        replica->identity.is_founder = !rows[i].has_joined;
        replica->state.copy = rows[i].lacks_state ? COPY_ABSENT : COPY_SERVING;
        replica->state.vote = rows[i].in_doubt ? VOTE_IN_DOUBT : VOTE_CAUTIOUS;
        replica->stored_index = rows[i].image_index;
        if (rows[i].witnessed_index != 0)
            put_witness((struct raft_position){.last_index = rows[i].witnessed_index});
        assert_int_equal(start(), WALRUS_OK);
        assert_int_equal(started.last_index > 0, rows[i].begins);
        assert_true(rig_read_identity().has_witness);
    }
}

/* ---- the loop ---- */

STAND_IN(enum walrus_code, replica_start_thread, pthread_t *thread, const char *name, void *(*run)(void *),
         void *argument, struct walrus_error *error)
{
    (void)thread, (void)run, (void)argument;
    return service_fail(error, WALRUS_E_NO_MEMORY, EAGAIN, "cannot start %s", name);
}

/* The loop publishes its first view, and gets no thread. Returns the term in which the replica has led, or 0. */
static uint64_t start_and_close_loop(void)
{
    struct raft_loop *loop = NULL;
    replica->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    assert_int_equal(raft_loop_create(replica, &loop, &rig.error), WALRUS_OK);
    raft_loop_transport(loop)->uv.connect = refuse_to_dial;
    assert_int_equal(raft_loop_start(loop, &rig.error), WALRUS_E_NO_MEMORY);
    const uint64_t leading_term = replica->leading_term;
    replica_begin_stop(replica);
    raft_loop_join(loop);
    raft_loop_free(loop);
    close(replica->wake_fd);
    replica->wake_fd = -1;
    return leading_term;
}

static void the_first_view_has_the_members_of_the_raft_log(void **state)
{
    const struct replica_view *view = &replica->view;
    (void)state;
    put_log("123s", exact);
    replica->view.members[1].address[0] = 'x';
    replica->view.members[2].is_voter = true;
    replica->is_quiet = true;
    assert_int_equal(start_and_close_loop(), 0);
    assert_true(view->role == ROLE_FOLLOWER && view->leader == 0 && view->last_index == LAST_INDEX);
    assert_true(view->members[1].address[0] != 'x' && view->members[1].is_voter && !view->members[2].is_voter);
    assert_true(view->members_index > 0 && replica->members_index == view->members_index);
    assert_true(replica->forward_due && !replica->is_quiet);
}

/* A leader answers current reads, which a closed one must not do. */
static void a_closed_loop_does_not_lead(void **state)
{
    (void)state;
    put_log("1", exact);
    assert_int_not_equal(start_and_close_loop(), 0);
    assert_true(replica->view.role == ROLE_LEADER && replica->view.leader == 1);
    assert_false(replica_leads(replica));
}

int test_starting(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(the_only_node_goes_on_after_a_loss_only_with_recover),
        RIG_TEST(a_copy_of_the_only_node_starts_and_stores_its_doubt),
        RIG_TEST(an_old_copy_of_the_only_voter_asks_its_seeds),
        RIG_TEST(nothing_is_repaired_unless_the_doubt_is_stored),
        RIG_TEST(mixed_files_do_not_start),
        RIG_TEST(recover_needs_a_state_and_a_raft_log),
        RIG_TEST(recover_shuts_the_old_members_out),
        RIG_TEST(recover_fails_unless_the_new_id_is_stored),
        RIG_TEST(only_the_only_node_takes_a_new_address_by_itself),
        RIG_TEST(a_crash_in_a_truncation_is_no_loss),
        RIG_TEST(only_an_unused_founder_begins_a_raft_log),
        RIG_TEST(the_first_view_has_the_members_of_the_raft_log),
        RIG_TEST(a_closed_loop_does_not_lead),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
