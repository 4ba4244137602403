/*
 * The least that replication with libraft costs: three processes on its libuv back end. The leader makes the payloads
 * itself, and applying an entry does nothing. An entry counts once it is durable on a majority.
 */
#include <errno.h>
#include <fcntl.h>
#include <raft.h>
#include <raft/uv.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/cluster/sides.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"

/* As walrus packs its commands. */
#define PACKED_BYTES ((size_t)256 << 10)
#define PACKED_IN_FLIGHT 4u
#define SEGMENT_BYTES ((size_t)16 << 20)

#define FIRST_ELECTION_MS 100u
#define NO_ELECTION_MS 60000u

enum phase { PHASE_STARTING, PHASE_READY, PHASE_WORKING, PHASE_STOPPING, PHASE_DONE };

/* Shared between the benchmark and the leader's process. */
struct shared {
    _Atomic enum phase phase;
    struct bench_load load;
};

struct node {
    struct uv_loop_s loop;
    struct uv_timer_s timer;
    struct raft_uv_transport transport;
    struct raft_io io;
    struct raft_fsm fsm;
    struct raft raft;
    struct shared *shared;
    bool many;
    unsigned in_flight;
    uint64_t submitted;
};

struct request {
    struct raft_apply apply;
    struct node *node;
    uint64_t entries, bytes, begin_ns;
};

/* ---- in a node's process ---- */

static void require(int status)
{
    if (status != 0) {
        dprintf(STDERR_FILENO, "libraft: %s\n", raft_strerror(status));
        _exit(1);
    }
}

static void *allocated(void *memory)
{
    require(memory != NULL ? 0 : RAFT_NOMEM);
    return memory;
}

static int apply_nothing(struct raft_fsm *fsm, const struct raft_buffer *entry, void **result)
{
    (void)fsm;
    (void)entry;
    *result = NULL;
    return 0;
}

static int snapshot_nothing(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    (void)fsm;
    *buffers = allocated(raft_malloc(sizeof(**buffers)));
    **buffers = (struct raft_buffer){.base = allocated(raft_calloc(1, 8)), .len = 8};
    *count = 1;
    return 0;
}

static int restore_nothing(struct raft_fsm *fsm, struct raft_buffer *snapshot)
{
    (void)fsm;
    raft_free(snapshot->base);
    return 0;
}

static struct raft_buffer pack(struct node *node, struct request *request)
{
    struct bench_load *load = &node->shared->load;
    size_t largest = sizeof(uint32_t) + load->bench->options->max_bytes + 8;
    size_t room = node->many ? PACKED_BYTES : largest;
    uint8_t *bytes = allocated(raft_malloc(room));
    size_t used = 0;

    do {
        uint32_t length = (uint32_t)bench_next_size(load);

        memcpy(bytes + used, &length, sizeof(length));
        memcpy(bytes + used + sizeof(length), load->payload, length);
        used += sizeof(length) + length;
        request->entries++;
        request->bytes += length;
    } while (used + largest <= room && node->submitted + request->entries < load->limit);
    while (used % 8 != 0)
        bytes[used++] = 0;
    return (struct raft_buffer){.base = bytes, .len = used};
}

static void submit(struct node *node);

static void on_applied(struct raft_apply *apply, int status, void *result)
{
    struct request *request = apply->data;
    struct node *node = request->node;
    struct bench_load *load = &node->shared->load;

    (void)result;
    require(status);
    histogram_add(&load->latency, monotonic_ns() - request->begin_ns);
    bench_count(load, load->entries + request->entries, load->bytes + request->bytes);
    free(request);
    node->in_flight--;
    submit(node);
}

static bool has_more(const struct node *node)
{
    return node->shared->phase == PHASE_WORKING && node->submitted < node->shared->load.limit;
}

static void submit(struct node *node)
{
    while (has_more(node) && node->in_flight < (node->many ? PACKED_IN_FLIGHT : 1)) {
        struct request *request = allocated(malloc(sizeof(*request)));

        *request = (struct request){.apply.data = request, .node = node, .begin_ns = monotonic_ns()};
        struct raft_buffer entry = pack(node, request);
        uint64_t entries = request->entries;
        int status = raft_apply(&node->raft, &request->apply, &entry, 1, on_applied);
        if (status == RAFT_NOSPACE) { /* the followers have not reported their space yet; the timer tries again */
            raft_free(entry.base);
            free(request);
            return;
        }
        require(status);
        node->submitted += entries;
        node->in_flight++;
    }
    if (node->in_flight == 0 && !has_more(node))
        node->shared->phase = PHASE_DONE;
}

static void send_at_once(uv_handle_t *handle, void *argument)
{
    (void)argument;
    if (handle->type == UV_TCP && !uv_is_closing(handle))
        (void)uv_tcp_nodelay((uv_tcp_t *)handle, 1);
}

static bool all_follow(struct node *node)
{
    for (raft_id id = 2; id <= REPLICAS; id++) {
        raft_index match = 0;

        if (raft_match_index(&node->raft, id, &match) != 0 || match < raft_last_index(&node->raft))
            return false;
    }
    return true;
}

static void on_timer(uv_timer_t *timer)
{
    struct node *node = timer->data;
    enum phase phase = node->shared->phase;

    uv_walk(&node->loop, send_at_once, NULL); /* libraft's transport leaves Nagle's algorithm on */
    if (raft_state(&node->raft) != RAFT_LEADER)
        return;
    raft_set_election_timeout(&node->raft, NO_ELECTION_MS);
    if (phase == PHASE_STARTING && all_follow(node))
        node->shared->phase = PHASE_READY;
    else if (phase == PHASE_WORKING || phase == PHASE_STOPPING)
        submit(node);
}

static void run_node(struct node *node, const struct servers *servers, unsigned index)
{
    struct raft_configuration members;
    char addresses[REPLICAS][32];

    raft_configuration_init(&members);
    for (unsigned i = 0; i < REPLICAS; i++) {
        snprintf(addresses[i], sizeof(addresses[i]), "127.0.0.1:%u", servers->list[i].peer_port);
        require(raft_configuration_add(&members, i + 1, addresses[i], RAFT_VOTER));
    }
    node->transport.version = 1;
    node->fsm = (struct raft_fsm){
        .version = 1, .apply = apply_nothing, .snapshot = snapshot_nothing, .restore = restore_nothing};
    require(uv_loop_init(&node->loop) == 0 ? 0 : RAFT_IOERR);
    require(raft_uv_tcp_init(&node->transport, &node->loop));
    require(raft_uv_init(&node->io, &node->loop, servers->list[index].dir, &node->transport));
    raft_uv_set_segment_size(&node->io, SEGMENT_BYTES);
    raft_uv_set_connect_retry_delay(&node->io, 10);
    require(raft_init(&node->raft, &node->io, &node->fsm, index + 1, addresses[index]));
    require(raft_bootstrap(&node->raft, &members));
    raft_set_election_timeout(&node->raft, index == 0 ? FIRST_ELECTION_MS : NO_ELECTION_MS);
    raft_set_heartbeat_timeout(&node->raft, FIRST_ELECTION_MS / 4);
    raft_set_snapshot_threshold(&node->raft, node->many ? 256 : 65536);
    raft_set_snapshot_trailing(&node->raft, node->many ? 256 : 65536);
    require(raft_start(&node->raft));
    (void)uv_timer_init(&node->loop, &node->timer);
    node->timer.data = node;
    (void)uv_timer_start(&node->timer, on_timer, 0, 5);
    (void)uv_run(&node->loop, UV_RUN_DEFAULT);
}

/* ---- in the benchmark's process ---- */

static int start_node(struct bench *bench, unsigned index, bool many)
{
    struct servers *servers = bench->context;
    struct server *server = &servers->list[index];
    pid_t parent = getpid();

    server->pid = fork();
    if (server->pid == 0) {
        static struct node node;
        int log_fd = open(server->log_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

        node = (struct node){.shared = servers->side, .many = many};
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent && log_fd >= 0 &&
            dup2(log_fd, STDERR_FILENO) >= 0)
            run_node(&node, servers, index);
        _exit(1);
    }
    return server->pid > 0 ? CLI_OK : cli_error(bench->cli, CLI_UNAVAILABLE, "cannot fork: %s", strerror(errno));
}

static bool is_ready(struct bench *bench, void *shared)
{
    (void)bench;
    return ((struct shared *)shared)->phase == PHASE_READY;
}

static int finish(struct bench *bench)
{
    struct servers *servers = bench->context;

    munmap(servers->side, sizeof(struct shared));
    return servers_end(bench, CLI_OK);
}

static int prepare(struct bench *bench, bool many)
{
    struct servers *servers = bench->context;
    struct shared *shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (shared == MAP_FAILED)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "out of memory");
    servers->side = shared;
    int status = servers_begin(bench);
    for (unsigned i = 0; status == CLI_OK && i < REPLICAS; i++)
        status = start_node(bench, i, many);
    if (status == CLI_OK)
        status = servers_await(bench, "the libraft loop to start", SERVERS_START_S, is_ready, shared);
    if (status != CLI_OK)
        (void)finish(bench);
    return status;
}

static int prepare_single(struct bench *bench)
{
    return prepare(bench, false);
}

static int prepare_packed(struct bench *bench)
{
    return prepare(bench, true);
}

/* The first thread lets the leader do the work of all threads. */
static int work(struct bench_load *load)
{
    struct servers *servers = load->bench->context;
    struct shared *shared = servers->side;

    if (load->index > 0)
        return CLI_OK;
    shared->load =
        (struct bench_load){.bench = load->bench, .limit = load->limit, .seed = load->seed, .payload = load->payload};
    shared->phase = PHASE_WORKING;
    while (shared->phase != PHASE_DONE) {
        enum phase working = PHASE_WORKING;

        if (bench_stopped_with_result(&shared->load) || cli_stop_signal() != 0)
            atomic_compare_exchange_strong(&shared->phase, &working, PHASE_STOPPING);
        for (unsigned i = 0; i < REPLICAS; i++) {
            if (wire_has_ended(servers->list[i].pid))
                return peer_error(load, "libraft", "a node exited during the run; is the disk full?");
        }
        usleep(5000);
    }
    load->latency = shared->load.latency;
    bench_count(load, shared->load.entries, shared->load.bytes);
    return CLI_OK;
}

bool bare_raft_side(bool many, struct bench_side *side)
{
    *side = (struct bench_side){
        .name = "bare libraft loop", .prepare = many ? prepare_packed : prepare_single, .work = work, .finish = finish};
    return true;
}
