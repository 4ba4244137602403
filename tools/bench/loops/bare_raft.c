/*
 * walrus-raft-loop node=N place=PORT,PORT,PORT [NAME=VALUE...] - one of three nodes that do the least that replication
 * with libraft costs. Node 1 leads, makes the entries itself, and reports as plan.h says. Applying an entry does
 * nothing, and it counts once it is durable on a majority. The log is in the directory raftN.
 */
#include <err.h>
#include <raft.h>
#include <raft/uv.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "tools/bench/loops/plan.h"

constexpr unsigned NODES = 3;

/* With batches, the loop packs its entries as walrus packs its commands. */
constexpr size_t PACKED_BYTES = 256 << 10;
constexpr unsigned PACKED_IN_FLIGHT = 4;
constexpr size_t SEGMENT_BYTES = 16 << 20;

constexpr unsigned FIRST_ELECTION_MS = 100;
constexpr unsigned NO_ELECTION_MS = 60'000;

static struct plan plan;
static struct uv_loop_s events;
static struct raft node;

static struct {
    uint64_t begin_ns; /* 0 until all follow */
    uint64_t seed;
    uint64_t done;
    unsigned in_flight;
} leader;

struct request {
    struct raft_apply apply;
    uint64_t entries;
};

static void require(int status)
{
    if (status != 0)
        errx(EX_IOERR, "libraft: %s", raft_strerror(status));
}

static int apply_nothing(struct raft_fsm *, const struct raft_buffer *, void **result)
{
    *result = nullptr;
    return 0;
}

static int snapshot_nothing(struct raft_fsm *, struct raft_buffer *buffers[], unsigned *count)
{
    *buffers = allocate(sizeof(**buffers));
    **buffers = (struct raft_buffer){.base = allocate(8), .len = 8};
    *count = 1;
    return 0;
}

static int restore_nothing(struct raft_fsm *, struct raft_buffer *snapshot)
{
    raft_free(snapshot->base);
    return 0;
}

static struct raft_buffer pack(struct request *request)
{
    const size_t largest = sizeof(uint32_t) + plan.max_bytes + 8;
    const size_t room = plan.batch > 1 && largest < PACKED_BYTES ? PACKED_BYTES : largest;
    uint8_t *bytes = raft_malloc(room);
    size_t used = 0;

    if (bytes == nullptr)
        errx(EX_OSERR, "out of memory");
    do {
        const uint32_t length = (uint32_t)plan_next_bytes(&plan, &leader.seed);

        memcpy(bytes + used, &length, sizeof(length));
        memcpy(bytes + used + sizeof(length), payload, length);
        used += sizeof(length) + length;
        request->entries++;
    } while (used + largest <= room);
    while (used % 8 != 0)
        bytes[used++] = 0;
    return (struct raft_buffer){.base = bytes, .len = used};
}

static void submit(void);

static void on_applied(struct raft_apply *apply, int status, void *)
{
    struct request *request = apply->data;
    const uint64_t elapsed_ns = now_ns() - leader.begin_ns;

    require(status);
    leader.done += request->entries;
    leader.in_flight--;
    free(request);
    if (elapsed_ns >= plan.duration_ms * 1'000'000) {
        report(leader.done, elapsed_ns, 0);
        _Exit(0);
    }
    submit();
}

static void submit(void)
{
    while (leader.in_flight < (plan.batch > 1 ? PACKED_IN_FLIGHT : 1)) {
        struct request *request = allocate(sizeof(*request));
        const struct raft_buffer entry = pack(request);

        request->apply.data = request;
        const int status = raft_apply(&node, &request->apply, &entry, 1, on_applied);
        if (status == RAFT_NOSPACE) { /* the followers have not reported their space yet; the timer tries again */
            raft_free(entry.base);
            free(request);
            if (leader.done == 0 && leader.in_flight == 0)
                leader.begin_ns = 0;
            return;
        }
        require(status);
        leader.in_flight++;
    }
}

static void send_at_once(uv_handle_t *handle, void *)
{
    if (handle->type == UV_TCP && !uv_is_closing(handle))
        (void)uv_tcp_nodelay((uv_tcp_t *)handle, 1);
}

static bool all_follow(void)
{
    for (raft_id id = 2; id <= NODES; id++) {
        raft_index match = 0;

        if (raft_match_index(&node, id, &match) != 0 || match < raft_last_index(&node))
            return false;
    }
    return true;
}

static void on_timer(uv_timer_t *)
{
    uv_walk(&events, send_at_once, nullptr); /* libraft's transport leaves Nagle's algorithm on */
    if (raft_state(&node) != RAFT_LEADER)
        return;
    raft_set_election_timeout(&node, NO_ELECTION_MS);
    if (leader.begin_ns == 0 && all_follow())
        leader.begin_ns = now_ns();
    if (leader.begin_ns != 0)
        submit();
}

int main(int argc, char **argv)
{
    static struct raft_uv_transport transport = {.version = 1};
    static struct raft_fsm fsm = {
        .version = 1, .apply = apply_nothing, .snapshot = snapshot_nothing, .restore = restore_nothing};
    static struct raft_io io;
    static struct uv_timer_s timer;
    struct raft_configuration members;
    char addresses[NODES][32];
    char directory[32];

    plan = plan_read(argc, argv);
    if (plan.node < 1 || plan.node > NODES || plan.duration_ms == 0)
        errx(EX_USAGE, "this program is for `walrus bench`, which names a node and a duration");
    (void)signal(SIGPIPE, SIG_IGN);
    raft_configuration_init(&members);
    const char *ports = plan.place;
    for (unsigned i = 0; i < NODES; i++) {
        char *end = nullptr;

        (void)snprintf(addresses[i], sizeof(addresses[i]), "127.0.0.1:%u", (uint16_t)strtoul(ports, &end, 10));
        ports = end + (*end == ',');
        require(raft_configuration_add(&members, i + 1, addresses[i], RAFT_VOTER));
    }
    (void)snprintf(directory, sizeof(directory), "raft%u", (unsigned)plan.node);
    require(uv_loop_init(&events) == 0 ? 0 : RAFT_IOERR);
    require(raft_uv_tcp_init(&transport, &events));
    require(raft_uv_init(&io, &events, directory, &transport));
    raft_uv_set_segment_size(&io, SEGMENT_BYTES);
    raft_uv_set_connect_retry_delay(&io, 10);
    require(raft_init(&node, &io, &fsm, plan.node, addresses[plan.node - 1]));
    require(raft_bootstrap(&node, &members));
    raft_set_election_timeout(&node, plan.node == 1 ? FIRST_ELECTION_MS : NO_ELECTION_MS);
    raft_set_heartbeat_timeout(&node, FIRST_ELECTION_MS / 4);
    raft_set_snapshot_threshold(&node, plan.batch > 1 ? 256 : 65536);
    raft_set_snapshot_trailing(&node, plan.batch > 1 ? 256 : 65536);
    require(raft_start(&node));
    (void)uv_timer_init(&events, &timer);
    (void)uv_timer_start(&timer, on_timer, 0, 5);
    return uv_run(&events, UV_RUN_DEFAULT);
}
