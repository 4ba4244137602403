#include "simulation.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define TIMEOUT_MS 2500
#define RESEND_MS 400
#define SEGMENT_ENTRIES 7
#define TICKET_BYTES 16
#define SNAPSHOT_ENTRIES 40
#define TRAILING_ENTRIES 10
#define COMMITTED_BYTES_MAX ((size_t)32 << 20)

static struct walrus_error error;

#define OK(call)                                                                                                       \
    do {                                                                                                               \
        if ((call) != WALRUS_OK)                                                                                       \
            fail_msg("%s", error.message);                                                                             \
    } while (0)

struct simulation simulation;

static uint64_t below(uint64_t bound)
{
    return random_below(&simulation.random, bound);
}

static unsigned number_of(const struct node *node)
{
    return (unsigned)(node - simulation.nodes);
}

static struct raft *raft_of(unsigned number)
{
    return raft_fixture_get(&simulation.fixture, number);
}

uint64_t simulation_now_ms(void)
{
    return raft_fixture_time(&simulation.fixture);
}

/* ---- nodes ------------------------------------------------------------------------------------------------------- */

static void on_stop(void *context)
{
    struct node *node = context;
    outbox_stop(node->outbox);
    image_release(node->image);
    node->image = NULL;
    machine_fini(&node->machine);
    outbox_destroy(node->outbox);
}

static void create_service(struct node *node)
{
    const struct outbox_config outbox = {
        .origin = {.node = number_of(node) + 1, .epoch = ++node->epoch, .session = random_next(&simulation.random) | 1},
        .timeout_ms = TIMEOUT_MS,
        .resend_ms = RESEND_MS};
    struct replicated_config config = {.outbox = outbox_create(&outbox), .stop = on_stop, .context = node};
    walrus_options_defaults(&config.options);
    config.options.data_dir = node->directory;
    config.options.block_bytes_max = 4096U << (4 * number_of(node));
    node->outbox = config.outbox;
    OK(replicated_create(&config, &node->service, &error));
    machine_init(&node->machine, node->service, node->outbox);
}

static void store(struct node *node, const struct buffer *bytes)
{
    node->stored.length = 0;
    buffer_append(&node->stored, bytes->bytes, bytes->length);
}

static void load_stored(struct node *node)
{
    struct buffer bytes = {0};
    struct image *image = NULL;
    buffer_append(&bytes, node->stored.bytes, node->stored.length);
    OK(image_wrap(&bytes, &image, &error));
    OK(machine_load(&node->machine, image, simulation_now_ms(), &error));
    image_release(node->image);
    node->image = image;
    for (size_t i = 0; simulation.flaw == FLAW_DROPS_PARTIAL && i < node->machine.session_count; i++)
        buffer_free(&node->machine.sessions[i].partial);
    if (simulation.flaw == FLAW_FORGETS_POLICY && node->machine.policy_version > 0)
        node->machine.policy_version--;
}

/* The image also stands for the Raft entries up to `index` that are not chunks. */
static void save_at(struct node *node, uint64_t index)
{
    struct image *image = NULL;
    OK(machine_save(&node->machine, index > node->machine.applied_index ? index : node->machine.applied_index, &image,
                    &error));
    OK(walrus_sync(node->service->log, &error));
    store(node, &image->bytes);
    image_release(node->image);
    node->image = image;
}

static void save(struct node *node)
{
    save_at(node, node->image != NULL ? node->image->index : 0);
}

static void copy_image(struct node *node, const struct node *peer)
{
    struct walrus_copy copy = {.manifest = peer->image->manifest, .destination = node->directory};
    OK(walrus_point_source_open(peer->directory, NULL, &copy.source, &error));
    OK(walrus_point_stage(&copy, node->image != NULL ? node->image->manifest : (struct walrus_slice){0}, &error));
    walrus_point_source_close(&copy.source);
    store(node, &peer->stored);
}

static void start_node(struct node *node)
{
    create_service(node);
    load_stored(node);
    node->applied_count = 0;
    node->is_up = true;
}

static void stop_node(struct node *node)
{
    node->is_up = false;
    OK(service_close(node->service, &error));
}

void simulation_reload(unsigned number)
{
    struct node *node = &simulation.nodes[number];
    save(node);
    stop_node(node);
    start_node(node);
}

/* ---- Raft -------------------------------------------------------------------------------------------------------- */

static struct committed *add_committed(struct node *node, uint64_t index)
{
    struct committed *grown = reallocarray(node->committed, node->committed_count + 1, sizeof *grown);
    if (grown == NULL)
        abort();
    node->committed = grown;
    grown[node->committed_count] = (struct committed){.index = index};
    return &grown[node->committed_count++];
}

static void drop_committed(struct node *node)
{
    for (size_t i = 0; i < node->committed_count; i++)
        buffer_free(&node->committed[i].bytes);
    node->committed_count = 0;
    node->applied_count = 0;
}

static int on_committed(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct node *node = fsm->data;
    struct committed *entry = add_committed(node, raft_last_applied(raft_of(number_of(node))) + 1);
    buffer_append(&entry->bytes, buffer->base, buffer->len);
    node->committed_bytes += buffer->len;
    *result = NULL;
    return 0;
}

static void apply_up_to(struct node *node, uint64_t count);

/* From here on, the node's image is its only record of the earlier entries. */
static int on_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    struct node *node = fsm->data;
    uint64_t index = raft_last_applied(raft_of(number_of(node)));
    if (node->is_up)
        apply_up_to(node, UINT64_MAX);
    if (!node->is_up || node->applied_count < node->committed_count)
        return RAFT_BUSY;
    save_at(node, index > node->image->index ? index : node->image->index);
    drop_committed(node);
    struct raft_buffer *ticket = raft_malloc(sizeof *ticket + TICKET_BYTES);
    if (ticket == NULL)
        abort();
    *ticket = (struct raft_buffer){.base = ticket + 1, .len = TICKET_BYTES};
    *buffers = ticket;
    *count = 1;
    node->takes_snapshot = true;
    simulation.seen.snapshots++;
    return 0;
}

static int on_snapshot_stored(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    ((struct node *)fsm->data)->takes_snapshot = false;
    raft_free(*buffers);
    *buffers = NULL;
    *count = 0;
    return 0;
}

static int on_ticket(struct raft_fsm *fsm, struct raft_buffer *ticket)
{
    if (simulation.flaw != FLAW_IGNORES_TICKET)
        (void)add_committed(fsm->data, wire_load64(ticket->base));
    raft_free(ticket->base);
    return 0;
}

static struct node *node_of(const struct raft_io *io)
{
    return &simulation.nodes[((const struct raft *)io->data)->id - 1];
}

static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    wire_store64(snapshot->bufs[0].base, snapshot->index);
    wire_store64((uint8_t *)snapshot->bufs[0].base + 8, snapshot->term);
    return node_of(io)->unguarded.snapshot_put(io, trailing, request, snapshot, stored);
}

/* The guards that a real node has against the defects of libraft; see docs/internals/libraft.md. */
static void on_receive(struct raft_io *io, struct raft_message *message)
{
    struct node *node = node_of(io);
    struct raft *raft = io->data;
    struct raft_install_snapshot *install = &message->install_snapshot;
    struct raft_append_entries *append = &message->append_entries;
    if (message->type == RAFT_INSTALL_SNAPSHOT &&
        (node->takes_snapshot || raft->snapshot.installing || wire_load64(install->data.base) != install->last_index ||
         wire_load64((uint8_t *)install->data.base + 8) != install->last_term)) {
        raft_configuration_close(&install->conf);
        raft_free(install->data.base);
        return;
    }
    if (message->type == RAFT_APPEND_ENTRIES && append->prev_log_index + append->n_entries < raft_commit_index(raft) &&
        append->leader_commit > raft_commit_index(raft))
        append->leader_commit = raft_commit_index(raft);
    node->receive(io, message);
}

/* The fixture's disk overruns its array when it truncates after a snapshot. Nothing reads that disk again. */
static int truncate_nothing(struct raft_io *io, raft_index index)
{
    (void)io;
    (void)index;
    return 0;
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    node_of(io)->receive = receive;
    return node_of(io)->unguarded.start(io, tick_ms, tick, on_receive);
}

static void on_proposed(struct raft_apply *request, int status, void *result)
{
    (void)status;
    (void)result;
    free(request);
}

static void propose(unsigned number, const struct buffer *chunk)
{
    if (!simulation.nodes[number].is_up || raft_state(raft_of(number)) != RAFT_LEADER)
        return;
    struct raft_apply *request = malloc(sizeof *request);
    struct raft_buffer buffer = {.base = raft_malloc(chunk->length), .len = chunk->length};
    if (request == NULL || buffer.base == NULL)
        abort();
    memcpy(buffer.base, chunk->bytes, chunk->length);
    /* The leaders' clocks are seconds apart. */
    chunk_stamp(buffer.base, number + 1,
                (UINT64_C(1000000000000) + simulation_now_ms() + number * UINT64_C(2000)) * 1000000);
    assert_int_equal(raft_apply(raft_of(number), request, &buffer, 1, on_proposed), 0);
}

/* ---- forwarding and applying ------------------------------------------------------------------------------------- */

static void forward(unsigned from, unsigned to, const struct buffer *chunk)
{
    unsigned copies = 1;
    if (!simulation.is_calm && below(8) == 0)
        copies = below(2) == 0 ? 0 : 2;
    if (raft_fixture_saturated(&simulation.fixture, from, to))
        return;
    simulation.seen.repeats += copies > 1;
    for (; copies > 0 && simulation.packet_count < PACKETS_MAX; copies--) {
        struct packet *packet = &simulation.packets[simulation.packet_count++];
        uint64_t delay_ms = simulation.is_calm ? 0 : below(below(10) == 0 ? 3000 : 40);
        *packet = (struct packet){.to = to, .due_ms = simulation_now_ms() + delay_ms};
        buffer_append(&packet->bytes, chunk->bytes, chunk->length);
    }
}

static void deliver_packets(void)
{
    size_t kept = 0;
    for (size_t i = 0; i < simulation.packet_count; i++) {
        struct packet *packet = &simulation.packets[i];
        if (packet->due_ms > simulation_now_ms()) {
            simulation.packets[kept++] = *packet;
        } else {
            propose(packet->to, &packet->bytes);
            buffer_free(&packet->bytes);
        }
    }
    simulation.packet_count = kept;
}

static void send_chunks(unsigned number)
{
    struct raft *raft = raft_of(number);
    struct buffer chunk = {0};
    const char *address;
    raft_id leader = 0;
    raft_leader(raft, &leader, &address);
    while (leader != 0 &&
           outbox_next(simulation.nodes[number].outbox, raft_current_term(raft), simulation_now_ms(), &chunk)) {
        if (leader == number + 1)
            propose(number, &chunk);
        else
            forward(number, (unsigned)leader - 1, &chunk);
    }
    buffer_free(&chunk);
}

/* Copies an image that includes `index`, unless the node has come so far. False while no running peer has one. */
static bool redeem_ticket(struct node *node, uint64_t index)
{
    if (index <= node->machine.applied_index)
        return true;
    for (const struct node *peer = simulation.nodes; peer < simulation.nodes + NODES; peer++) {
        if (peer != node && peer->is_up && peer->image->index >= index) {
            copy_image(node, peer);
            load_stored(node);
            simulation.seen.tickets++;
            return true;
        }
    }
    return false;
}

/* Whether the node has just applied the beginning of a command that another node sends. */
static bool is_within_command(const struct node *node, const struct committed *entry, uint64_t partial_before)
{
    struct chunk chunk;
    return node->machine.partial_bytes > partial_before &&
           chunk_decode(entry->bytes.bytes, entry->bytes.length, &chunk) && chunk.origin.node != number_of(node) + 1;
}

static void apply_up_to(struct node *node, uint64_t count)
{
    uint64_t now_ms = simulation_now_ms();
    while (now_ms >= node->paused_until_ms && count > 0 && node->applied_count < node->committed_count) {
        const struct committed *entry = &node->committed[node->applied_count];
        uint64_t partial_before = node->machine.partial_bytes;
        count -= entry->index > node->machine.applied_index;
        if (entry->bytes.length > 0)
            OK(machine_apply(&node->machine, entry->index, entry->bytes.bytes, entry->bytes.length, now_ms, &error));
        else if (!redeem_ticket(node, entry->index))
            return;
        node->applied_count++;
        if (number_of(node) == simulation.splitter && is_within_command(node, entry, partial_before)) {
            simulation_reload(simulation.splitter);
            simulation.seen.splits++;
        }
    }
}

void simulation_advance(unsigned ms)
{
    raft_fixture_step_until_elapsed(&simulation.fixture, ms);
    deliver_packets();
    for (unsigned i = 0; i < NODES; i++) {
        struct node *node = &simulation.nodes[i];
        if (raft_current_term(raft_of(i)) > simulation.seen.terms)
            simulation.seen.terms = (unsigned)raft_current_term(raft_of(i));
        if (node->committed_bytes > COMMITTED_BYTES_MAX)
            fail_msg("chunks are sent again without end");
        if (!node->is_up)
            continue;
        apply_up_to(node, below(12));
        outbox_expire(node->outbox, simulation_now_ms());
        send_chunks(i);
    }
}

bool simulation_is_settled(void)
{
    bool is_settled = simulation.packet_count == 0;
    for (unsigned i = 0; i < NODES; i++) {
        const struct node *node = &simulation.nodes[i];
        is_settled = is_settled && node->applied_count == node->committed_count &&
                     raft_last_applied(raft_of(i)) == raft_last_index(raft_of(0));
    }
    return is_settled;
}

/* ---- faults ------------------------------------------------------------------------------------------------------ */

static void restart(struct node *node)
{
    raft_fixture_revive(&simulation.fixture, number_of(node));
    start_node(node);
    simulation.seen.restarts++;
}

static void install(struct node *node, struct node *peer)
{
    if (!peer->is_up || peer->machine.applied_index <= node->machine.applied_index)
        return;
    save(peer);
    copy_image(node, peer);
    load_stored(node);
    simulation.seen.installs++;
}

static void connect_all(void)
{
    for (unsigned from = 0; from < NODES; from++) {
        for (unsigned to = 0; to < NODES; to++) {
            if (from != to)
                raft_fixture_desaturate(&simulation.fixture, from, to);
        }
    }
}

/* Drops what the node sends, what it receives, or both. */
static void cut_off(unsigned number, uint64_t directions)
{
    for (unsigned other = 0; other < NODES; other++) {
        if (other != number && (directions & 1) != 0)
            raft_fixture_saturate(&simulation.fixture, number, other);
        if (other != number && (directions & 2) != 0)
            raft_fixture_saturate(&simulation.fixture, other, number);
    }
}

void simulation_disturb(void)
{
    unsigned leader = raft_fixture_leader_index(&simulation.fixture);
    unsigned number = leader < NODES && below(3) == 0 ? leader : (unsigned)below(NODES);
    struct node *node = &simulation.nodes[number];
    uint64_t choice = below(12);
    for (unsigned i = 0; i < NODES; i++) {
        if (!simulation.nodes[i].is_up && below(2) == 0)
            restart(&simulation.nodes[i]);
    }
    if (choice < 4) {
        connect_all();
    } else if (choice < 6) {
        connect_all();
        cut_off(number, 1 + below(3));
    } else if (!node->is_up) {
        restart(node);
    } else if (choice < 8) {
        stop_node(node);
        raft_fixture_kill(&simulation.fixture, number);
    } else if (choice < 9) {
        save(node);
    } else {
        node->paused_until_ms = simulation_now_ms() + below(4000);
    }
    for (unsigned i = 0; i < NODES; i++) {
        struct node *slow = &simulation.nodes[i];
        if (slow->is_up && slow->paused_until_ms > simulation_now_ms() && below(3) == 0)
            install(slow, &simulation.nodes[(i + 1 + below(NODES - 1)) % NODES]);
    }
}

void simulation_heal(void)
{
    connect_all();
    simulation.is_calm = true;
    for (unsigned i = 0; i < NODES; i++) {
        simulation.nodes[i].paused_until_ms = 0;
        if (!simulation.nodes[i].is_up)
            restart(&simulation.nodes[i]);
    }
}

/* ---- start and stop ---------------------------------------------------------------------------------------------- */

/* The first node's log has the topics "a" and "b". The others copy it, as they do when they join. */
static void found_cluster(void)
{
    const struct replica_rules rules = {{WALRUS_AT_LEAST_ONCE, 5}, WALRUS_BATCH_ENTRIES_MAX};
    struct node *founder = &simulation.nodes[0];
    create_service(founder);
    OK(machine_found(&founder->machine, &rules, SEGMENT_ENTRIES, LEVEL_NEWEST, &error));
    for (const char *name = "ab"; *name != '\0'; name++) {
        struct walrus_topic *topic = NULL;
        OK(walrus_topic_open(founder->service->log, (char[]){*name, '\0'}, WALRUS_CREATE, NULL, &topic, &error));
        walrus_topic_close(topic);
    }
    save(founder);
    stop_node(founder);
    for (unsigned i = 0; i < NODES; i++) {
        if (i > 0)
            copy_image(&simulation.nodes[i], founder);
        start_node(&simulation.nodes[i]);
    }
}

static void trace_nothing(struct raft_tracer *tracer, int type, const void *info)
{
    (void)tracer;
    (void)type;
    (void)info;
}

void simulation_start(uint64_t seed, enum flaw flaw)
{
    static struct raft_tracer silent = {.version = 2, .emit = trace_nothing};
    const char *parent = getenv("TMPDIR");
    struct raft_configuration members;
    simulation = (struct simulation){.random = {seed}, .splitter = seed % NODES, .flaw = flaw};
    (void)service_thread_may_wait(false);
    assert_int_equal(raft_fixture_init(&simulation.fixture), 0);
    for (unsigned i = 0; i < NODES; i++) {
        struct node *node = &simulation.nodes[i];
        (void)snprintf(node->directory, sizeof node->directory, "%s/walrus-node.XXXXXX",
                       parent != NULL ? parent : "/tmp");
        assert_non_null(mkdtemp(node->directory));
        node->fsm = (struct raft_fsm){.version = 2,
                                      .snapshot_finalize = on_snapshot_stored,
                                      .data = node,
                                      .apply = on_committed,
                                      .snapshot = on_snapshot,
                                      .restore = on_ticket};
        assert_int_equal(raft_fixture_grow(&simulation.fixture, &node->fsm), 0);
        raft_of(i)->tracer = &silent;
        node->unguarded = *raft_of(i)->io;
        raft_of(i)->io->start = start_io;
        raft_of(i)->io->truncate = truncate_nothing;
        raft_of(i)->io->snapshot_put = put_snapshot;
        raft_set_snapshot_threshold(raft_of(i), SNAPSHOT_ENTRIES);
        raft_set_snapshot_trailing(raft_of(i), TRAILING_ENTRIES);
        raft_set_pre_vote(raft_of(i), true);
    }
    assert_int_equal(raft_fixture_configuration(&simulation.fixture, NODES, &members), 0);
    assert_int_equal(raft_fixture_bootstrap(&simulation.fixture, &members), 0);
    raft_configuration_close(&members);
    assert_int_equal(raft_fixture_start(&simulation.fixture), 0);
    found_cluster();
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes;
    (void)type;
    (void)walk;
    return remove(path);
}

void simulation_stop(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (simulation.nodes[i].is_up)
            stop_node(&simulation.nodes[i]);
    }
    raft_fixture_close(&simulation.fixture);
    for (size_t i = 0; i < simulation.packet_count; i++)
        buffer_free(&simulation.packets[i].bytes);
    for (unsigned i = 0; i < NODES; i++) {
        struct node *node = &simulation.nodes[i];
        drop_committed(node);
        free(node->committed);
        buffer_free(&node->stored);
        assert_int_equal(nftw(node->directory, remove_file, 8, FTW_DEPTH | FTW_PHYS), 0);
    }
}
