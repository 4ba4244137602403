/* The state machine and its images: three nodes apply the same chunks, and restart from an image at exact moments. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/service/core/replica.h"
#include "network/cluster/machine/image.h"
#include "service/core/mutation_codec.h"

#define NODES 3
#define SEGMENT_ENTRIES 7
#define LARGE_BYTES (CHUNK_PAYLOAD_MAX + 3000)
#define TIMEOUT_MS 1000

#define OK(call)                                                                                                       \
    do {                                                                                                               \
        if ((call) != WALRUS_OK)                                                                                       \
            fail_msg("%s", error.message);                                                                             \
    } while (0)

struct node {
    char directory[200];
    uint64_t epoch;
    struct outbox *outbox;
    struct service *service;
    struct machine machine;
    struct image *image;
};

/* A mutation of the first node, with its results. */
struct change {
    struct mutation mutation; /* first, so that complete() finds the rest */
    bool is_complete;
    struct walrus_receipt receipt;
    struct walrus_entries entries;
    struct walrus_error error;
};

static struct node nodes[NODES];
static struct service_topic topic = {.name = "a"};
static struct change last;
static uint64_t last_index;
static struct walrus_error error;

/* ---- nodes ---- */

static void on_stop(void *context)
{
    struct node *node = context;
    outbox_stop(node->outbox);
    image_release(node->image);
    node->image = NULL;
    machine_fini(&node->machine);
    outbox_destroy(node->outbox);
}

/* A current read gives up. A command gets through before its caller looks, so the outbox is not stalled any more. */
static bool give_up_reading(void *context)
{
    const struct node *node = context;
    outbox_stall(node->outbox);
    (void)outbox_claim(node->outbox);
    return true;
}

static void create_service(struct node *node)
{
    uint64_t id = (uint64_t)(node - nodes) + 1;
    node->epoch++;
    const struct outbox_config outbox = {
        .origin = {.node = id, .epoch = node->epoch, .session = 1000 * id + node->epoch}, .timeout_ms = TIMEOUT_MS};
    struct replicated_config config = {.outbox = outbox_create(&outbox), .stop = on_stop, .context = node};
    config.await_current = give_up_reading;
    walrus_options_defaults(&config.options);
    config.options.data_dir = node->directory;
    config.options.block_bytes_max = 4096U << (4 * (id - 1));
    node->outbox = config.outbox;
    OK(replicated_create(&config, &node->service, &error));
    machine_init(&node->machine, node->service, node->outbox);
}

static void save(struct node *node, struct buffer *bytes)
{
    struct image *image = NULL;
    OK(machine_save(&node->machine, last_index, &image, &error));
    OK(walrus_sync(node->service->log, &error));
    buffer_append(bytes, image->bytes.bytes, image->bytes.length);
    image_release(node->image);
    node->image = image;
}

/* Takes the bytes over. */
static void start_from(struct node *node, struct buffer *bytes)
{
    create_service(node);
    OK(image_wrap(bytes, &node->image, &error));
    OK(machine_load(&node->machine, node->image, 0, &error));
}

static void restart(struct node *node)
{
    struct buffer bytes = {0};
    save(node, &bytes);
    OK(service_close(node->service, &error));
    start_from(node, &bytes);
}

static void join(struct node *node, struct node *peer)
{
    struct buffer bytes = {0};
    save(peer, &bytes);
    struct walrus_copy copy = {.manifest = peer->image->manifest, .destination = node->directory};
    OK(walrus_point_source_open(peer->directory, NULL, &copy.source, &error));
    OK(walrus_point_stage(&copy, (struct walrus_slice){0}, &error));
    walrus_point_source_close(&copy.source);
    start_from(node, &bytes);
}

/* ---- commands ---- */

/* Every node applies the first node's next chunk. False if there is none. */
static bool commit_chunk(void)
{
    struct buffer chunk = {0};
    bool has_chunk = outbox_next(nodes[0].outbox, 1, &chunk);
    if (has_chunk)
        chunk_stamp(chunk.bytes, 1, UINT64_C(1000000000000000000) + ++last_index);
    for (size_t i = 0; has_chunk && i < NODES; i++)
        OK(machine_apply(&nodes[i].machine, last_index, chunk.bytes, chunk.length, 0, &error));
    buffer_free(&chunk);
    return has_chunk;
}

static void commit_all(void)
{
    while (commit_chunk()) {
    }
}

static void complete(struct mutation *mutation)
{
    ((struct change *)mutation)->is_complete = true;
}

static void submit(struct mutation mutation)
{
    walrus_entries_free(&last.entries);
    last = (struct change){.mutation = mutation};
    last.mutation.complete = complete;
    last.mutation.result =
        (struct mutation_result){.error = &last.error, .receipts = &last.receipt, .entries = &last.entries};
    mutation_resolve(&mutation, 1);
    struct proposal *proposal = proposal_create(COMMAND_MUTATION, mutation_encoded_size(&mutation));
    assert_non_null(proposal);
    (void)mutation_encode(&mutation, proposal_body(proposal));
    outbox_add(nodes[0].outbox, proposal, &last.mutation, false, 0);
}

static void finish(void)
{
    commit_all();
    assert_true(last.is_complete);
    if (last.mutation.result.code != WALRUS_OK)
        fail_msg("%s: %s", mutation_name(last.mutation.kind), last.error.message);
}

static void change(struct mutation mutation)
{
    submit(mutation);
    finish();
}

static void append_small(unsigned count)
{
    const struct walrus_slice entry = {"small", 5};
    for (unsigned i = 0; i < count; i++)
        change((struct mutation){.kind = MUTATION_APPEND, .topic = &topic, .slices = &entry, .count = 1});
}

static struct walrus_topic_info info_on(const struct node *node)
{
    struct service_topic *opened = NULL;
    struct walrus_topic_info info;
    OK(service_topic_open_with(node->service, topic.name, 0, NULL, &opened, READ_NO_WAIT, &error));
    OK(service_topic_info_with(opened, &info, READ_NO_WAIT, &error));
    service_topic_close(opened);
    return info;
}

/* ---- around each test ---- */

static int set_up(void **state)
{
    const struct replica_rules rules = {{WALRUS_AT_LEAST_ONCE, 5}, WALRUS_BATCH_ENTRIES_MAX};
    const char *parent = getenv("TMPDIR");
    struct walrus_topic *created = NULL;
    (void)state;
    memset(nodes, 0, sizeof nodes);
    last_index = 0;
    for (struct node *node = nodes; node < nodes + NODES; node++) {
        (void)snprintf(node->directory, sizeof node->directory, "%s/walrus-node.XXXXXX",
                       parent != NULL ? parent : "/tmp");
        assert_non_null(mkdtemp(node->directory));
    }
    create_service(&nodes[0]);
    OK(machine_found(&nodes[0].machine, &rules, SEGMENT_ENTRIES, LEVEL_NEWEST, &error));
    OK(walrus_topic_open(nodes[0].service->log, topic.name, WALRUS_CREATE, NULL, &created, &error));
    walrus_topic_close(created);
    restart(&nodes[0]);
    for (size_t i = 1; i < NODES; i++)
        join(&nodes[i], &nodes[0]);
    topic.id = info_on(&nodes[0]).id;
    return 0;
}

/* The log as text, then what the state machine keeps beside it. */
static struct buffer describe(struct node *node)
{
    char *log = replica_describe(&(struct replica){.service = node->service});
    struct machine *machine = &node->machine;
    struct buffer all = {0};
    buffer_append(&all, log, strlen(log));
    free(log);
    wire_put_number(&all, machine->time_ns);
    wire_put_number(&all, machine->policy_version);
    segments_save(&machine->segments, &all);
    machine_save_handles(machine, 0, &all);
    for (size_t i = 0; i < machine->session_count; i++) {
        wire_put_number(&all, machine->sessions[i].origin.session);
        wire_put_number(&all, machine->sessions[i].serial);
        wire_put_number(&all, machine->sessions[i].commands);
        wire_put_number(&all, machine->sessions[i].state);
    }
    return all;
}

static void assert_equal_states(void)
{
    struct buffer first = describe(&nodes[0]);
    for (size_t i = 1; i < NODES; i++) {
        struct buffer other = describe(&nodes[i]);
        assert_int_equal(other.length, first.length);
        assert_memory_equal(other.bytes, first.bytes, first.length);
        buffer_free(&other);
    }
    buffer_free(&first);
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes, (void)type, (void)walk;
    return remove(path);
}

static int tear_down(void **state)
{
    (void)state;
    walrus_entries_free(&last.entries);
    for (struct node *node = nodes; node < nodes + NODES; node++) {
        OK(service_close(node->service, &error));
        assert_int_equal(nftw(node->directory, remove_file, 8, FTW_DEPTH | FTW_PHYS), 0);
    }
    return 0;
}

/* ---- the tests ---- */

static void test_an_image_keeps_a_half_received_command(void **state)
{
    static uint8_t payload[LARGE_BYTES];
    const struct walrus_slice entry = {payload, sizeof payload};
    (void)state;
    for (size_t i = 0; i < sizeof payload; i++)
        payload[i] = (uint8_t)(i + (i >> 8));
    submit((struct mutation){.kind = MUTATION_APPEND, .topic = &topic, .slices = &entry, .count = 1});
    assert_true(commit_chunk());
    assert_true(nodes[1].machine.partial_bytes > 0);
    restart(&nodes[1]);
    finish();
    assert_int_equal(info_on(&nodes[1]).next_sequence, 1);
    assert_equal_states();
}

static void test_an_image_keeps_the_producers(void **state)
{
    const struct walrus_slice entry = {"once", 4};
    const struct mutation append = {
        .kind = MUTATION_APPEND, .topic = &topic, .slices = &entry, .count = 1, .has_producer = true, .producer.id = 7};
    (void)state;
    change(append);
    restart(&nodes[1]);
    change(append);
    assert_int_equal(info_on(&nodes[1]).next_sequence, 1);
    assert_equal_states();
}

/* Sends the trim of a leader that looked at this version of the policy. Returns how many nodes have trimmed. */
static unsigned expire(uint64_t policy_version, uint64_t sequence)
{
    const struct mutation trim = {.kind = MUTATION_TOPIC_TRIM, .topic = &topic, .sequence = sequence};
    struct proposal *proposal = proposal_create(COMMAND_EXPIRY, 8 + mutation_encoded_size(&trim));
    unsigned trimmed = 0;
    assert_non_null(proposal);
    wire_store64(proposal_body(proposal), policy_version);
    (void)mutation_encode(&trim, proposal_body(proposal) + 8);
    outbox_add(nodes[0].outbox, proposal, NULL, true, 0);
    commit_all();
    for (size_t i = 0; i < NODES; i++)
        trimmed += info_on(&nodes[i]).first_sequence == sequence;
    return trimmed;
}

/* Each change can make retention keep more, so a trim that was computed before the change must have no effect. */
static void test_a_stale_trim_is_dropped(void **state)
{
    const struct holder_id holder = {outbox_origin(nodes[0].outbox)->session, 1};
    const struct walrus_topic_settings keep_all = {.retention.mode = WALRUS_RETAIN_ALL};
    const uint8_t offset[COMMIT_OFFSET_BYTES] = {10};
    struct service_batch_entry commit = {&topic, offset, sizeof offset};
    const struct mutation changes[] = {
        {.kind = MUTATION_TOPIC_CONFIGURE,
         .topic = &topic,
         .has_settings = true,
         .settings = keep_all,
         .flags = WALRUS_SET_RETENTION},
        {.kind = MUTATION_LOG_CONFIGURE, .has_settings = true, .settings = keep_all, .flags = WALRUS_SET_RETENTION},
        {.kind = MUTATION_UNDO_CONFIGURE},
        {.kind = MUTATION_GROUP_CREATE, .name = "late"},
        {.kind = MUTATION_CURSOR_OPEN, .holder = holder, .topic = &topic, .name = "late"},
        {.kind = MUTATION_CURSOR_SET, .holder = holder, .sequence = 5},
        {.kind = MUTATION_OFFSETS_COMMIT, .name = "kafka", .batch = &commit, .count = 1},
    };
    (void)state;
    append_small(3);
    for (uint64_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        uint64_t before = nodes[0].machine.policy_version;
        change(changes[i]);
        restart(&nodes[1]);
        if (expire(before, i + 1) != 0)
            fail_msg("a stale trim was applied after '%s'", mutation_name(changes[i].kind));
        uint64_t current = nodes[0].machine.policy_version;
        append_small(3); /* appends cancel no trim */
        assert_int_equal(expire(current, i + 1), NODES);
    }
    assert_equal_states();
}

/* What a router does when its way to a shard changes. */
static void exchange_handles(struct holder_id one, struct holder_id other)
{
    const uint64_t numbers[] = {one.session, one.number, other.session, other.number};
    struct proposal *proposal = proposal_create(COMMAND_EXCHANGE, sizeof numbers);
    assert_non_null(proposal);
    for (size_t i = 0; i < 4; i++)
        wire_store64(proposal_body(proposal) + 8 * i, numbers[i]);
    outbox_add(nodes[0].outbox, proposal, NULL, false, 0);
    commit_all();
}

static void test_an_exchange_keeps_held_entries(void **state)
{
    const struct holder_id before = {outbox_origin(nodes[0].outbox)->session, 1};
    const struct holder_id after = {1, 1};
    const struct holder_id rival = {2, 1};
    const struct holder_id all[] = {before, after, rival};
    (void)state;
    append_small(3);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = all[i], .topic = &topic, .name = "default"});
    change((struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = before, .limits.max_entries = 1});
    exchange_handles(before, after);
    /* The first node's new run closes the handles of its earlier session. */
    for (size_t i = 0; i < NODES; i++)
        restart(&nodes[i]);
    change((struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = rival, .limits.max_entries = 1});
    assert_int_equal(last.entries.count, 1);
    assert_int_equal(last.entries.items[0].sequence, 1);
    change((struct mutation){.kind = MUTATION_ACKNOWLEDGE, .holder = after, .count = 1});
    assert_equal_states();
}

static void end_session(enum command_type command, uint64_t session)
{
    struct proposal *proposal = proposal_create(command, sizeof session);
    assert_non_null(proposal);
    wire_store64(proposal_body(proposal), session);
    outbox_add(nodes[0].outbox, proposal, NULL, false, 0);
    commit_all();
}

static size_t take_one(struct holder_id holder)
{
    change((struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = holder, .limits.max_entries = 1});
    return last.entries.count;
}

/* A silent node may come back, so it keeps its handles. A removed one does not. */
static void test_an_ended_session_gives_back_only_its_own_jobs(void **state)
{
    const struct holder_id silent = {1, 1};
    const struct holder_id rival = {2, 1};
    struct buffer opens = {0};
    (void)state;
    append_small(1);
    change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = silent, .topic = &topic, .name = "default"});
    change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = rival, .topic = &topic, .name = "default"});
    assert_int_equal(take_one(silent), 1);
    end_session(COMMAND_RELEASE, rival.session);
    end_session(COMMAND_FORGET, 0);
    assert_int_equal(take_one(rival), 0);
    end_session(COMMAND_RELEASE, silent.session);
    restart(&nodes[1]);
    assert_int_equal(take_one(rival), 1);
    end_session(COMMAND_FORGET, rival.session);
    machine_save_handles(&nodes[0].machine, rival.session, &opens);
    assert_int_equal(opens.length, 0);
    assert_int_equal(take_one(silent), 1);
    assert_equal_states();
}

/* A release and a restart open handles again by name. The old consumer must not get the successor's entries. */
static void check_handle_stays_dead(struct mutation deletion, struct mutation creation)
{
    const struct holder_id old = {1, 1};
    const struct holder_id successor = {2, 1};
    change((struct mutation){.kind = MUTATION_GROUP_CREATE, .name = "workers"});
    change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = old, .topic = &topic, .name = "workers"});
    change(deletion);
    change(creation);
    topic.id = info_on(&nodes[0]).id;
    change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = successor, .topic = &topic, .name = "workers"});
    append_small(1);

    restart(&nodes[1]);
    end_session(COMMAND_RELEASE, old.session);
    submit((struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = old, .limits.max_entries = 1});
    commit_all();
    assert_true(last.is_complete);
    assert_int_not_equal(last.mutation.result.code, WALRUS_OK);
    assert_int_equal(take_one(successor), 1);
    assert_equal_states();
}

static void test_a_handle_ends_with_its_deleted_topic(void **state)
{
    (void)state;
    check_handle_stays_dead(
        (struct mutation){.kind = MUTATION_TOPIC_DELETE, .name = topic.name},
        (struct mutation){.kind = MUTATION_TOPIC_CREATE, .name = topic.name, .flags = WALRUS_CREATE});
}

static void test_a_handle_ends_with_its_deleted_group(void **state)
{
    (void)state;
    check_handle_stays_dead((struct mutation){.kind = MUTATION_GROUP_DELETE, .name = "workers"},
                            (struct mutation){.kind = MUTATION_GROUP_CREATE, .name = "workers"});
}

static void test_a_strict_barrier_fails_with_its_read(void **state)
{
    (void)state;
    assert_int_equal(service_barrier(nodes[1].service, BARRIER_STRICT, &error), WALRUS_E_TIMED_OUT);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_an_image_keeps_a_half_received_command),
        CASE(test_an_image_keeps_the_producers),
        CASE(test_an_ended_session_gives_back_only_its_own_jobs),
        CASE(test_a_handle_ends_with_its_deleted_topic),
        CASE(test_a_handle_ends_with_its_deleted_group),
        CASE(test_a_strict_barrier_fails_with_its_read),
        CASE(test_a_stale_trim_is_dropped),
        CASE(test_an_exchange_keeps_held_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
