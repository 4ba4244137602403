/* loop.c - as much of libuv as raft_loop.c and raft_transport.c use, and the start and end of a libraft on it. */
#include <unistd.h>

#include <utlist.h>

#include "tests/simulation/checks.h"
#include "tests/simulation/raft_io.h"

#define CLOSING_MAX 8
#define CAPACITY_KIB 8192

struct loop {
    uv_poll_t *poll;
    uv_poll_cb on_poll; /* NULL: the handle is not active; likewise the next two */
    int poll_fd;
    uv_check_t *check;
    uv_check_cb on_check;
    uv_timer_t *timer;
    uv_timer_cb on_timer;
    uint64_t timer_ns;
    struct {
        uv_handle_t *handle;
        uv_close_cb closed;
    } closing[CLOSING_MAX];
    unsigned closing_count;
    uv_pipe_t *pipes[RAFT_STREAMS_MAX];
    raft_io_tick_cb tick; /* NULL: libraft does not run */
    uint64_t tick_interval_ns;
    uint64_t tick_ns;
    raft_io_close_cb io_closed;
};

static struct loop *loop_of(const void *handle)
{
    return ((struct sim_replica *)((const uv_handle_t *)handle)->loop->data)->loop;
}

struct sim_replica *sim_replica_of(const struct raft_io *io)
{
    return io->impl;
}

/* ---- handles ---- */

REPLACE(int, uv_loop_init, uv_loop_t *uv)
{
    struct sim_replica *own = sim_allocate(sizeof *own);
    own->node = sim_own_node();
    own->raft = CONTAINER_OF(uv, struct raft_node, loop);
    own->replica = own->raft->replica;
    own->loop = sim_allocate(sizeof *own->loop);
    uv->data = own;
    DL_APPEND(sim.replicas, own);
    return 0;
}

REPLACE(int, uv_loop_close, uv_loop_t *uv)
{
    struct sim_replica *own = uv->data;
    DL_DELETE(sim.replicas, own);
    return 0;
}

static int init(uv_loop_t *uv, void *handle, uv_handle_type type)
{
    ((uv_handle_t *)handle)->loop = uv;
    ((uv_handle_t *)handle)->type = type;
    return 0;
}

REPLACE(int, uv_poll_init, uv_loop_t *uv, uv_poll_t *poll, int fd)
{
    ((struct sim_replica *)uv->data)->loop->poll_fd = fd;
    return init(uv, poll, UV_POLL);
}

REPLACE(int, uv_check_init, uv_loop_t *uv, uv_check_t *check)
{
    return init(uv, check, UV_CHECK);
}

REPLACE(int, uv_timer_init, uv_loop_t *uv, uv_timer_t *timer)
{
    return init(uv, timer, UV_TIMER);
}

REPLACE(int, uv_idle_init, uv_loop_t *uv, uv_idle_t *idle)
{
    return init(uv, idle, UV_IDLE);
}

REPLACE(int, uv_pipe_init, uv_loop_t *uv, uv_pipe_t *pipe, int passes_handles)
{
    (void)passes_handles;
    return init(uv, pipe, UV_NAMED_PIPE);
}

REPLACE(int, uv_poll_start, uv_poll_t *poll, int events, uv_poll_cb on_poll)
{
    (void)events;
    loop_of(poll)->poll = poll;
    loop_of(poll)->on_poll = on_poll;
    return 0;
}

REPLACE(int, uv_check_start, uv_check_t *check, uv_check_cb on_check)
{
    loop_of(check)->check = check;
    loop_of(check)->on_check = on_check;
    return 0;
}

REPLACE(int, uv_timer_start, uv_timer_t *timer, uv_timer_cb on_timer, uint64_t ms, uint64_t repeat_ms)
{
    struct loop *loop = loop_of(timer);
    SIM_CHECK(repeat_ms == 0 && (loop->timer == NULL || loop->timer == timer), "a loop has only one simple timer");
    loop->timer = timer;
    loop->on_timer = on_timer;
    loop->timer_ns = sim.now_ns + ms * MS_NS;
    return 0;
}

static void replace_pipe(struct loop *loop, const void *before, uv_pipe_t *after)
{
    size_t i = 0;
    while (i < RAFT_STREAMS_MAX && loop->pipes[i] != before)
        i++;
    SIM_CHECK(i < RAFT_STREAMS_MAX, "a loop has too many streams");
    loop->pipes[i] = after;
}

REPLACE(int, uv_pipe_open, uv_pipe_t *pipe, uv_file fd)
{
    pipe->u.fd = fd;
    replace_pipe(loop_of(pipe), NULL, pipe);
    return 0;
}

REPLACE(int, uv_fileno, const uv_handle_t *handle, uv_os_fd_t *fd)
{
    *fd = handle->u.fd;
    return 0;
}

REPLACE(void, uv_walk, uv_loop_t *uv, uv_walk_cb visit, void *context)
{
    const struct loop *loop = ((struct sim_replica *)uv->data)->loop;
    for (size_t i = 0; i < RAFT_STREAMS_MAX; i++) {
        if (loop->pipes[i] != NULL)
            visit((uv_handle_t *)loop->pipes[i], context);
    }
}

REPLACE(void, uv_close, uv_handle_t *handle, uv_close_cb closed)
{
    struct loop *loop = loop_of(handle);
    if (handle->type == UV_POLL)
        loop->on_poll = NULL;
    if (handle->type == UV_CHECK)
        loop->on_check = NULL;
    if (handle->type == UV_TIMER)
        loop->on_timer = NULL;
    if (handle->type == UV_NAMED_PIPE) {
        replace_pipe(loop, handle, NULL);
        close(handle->u.fd);
    }
    if (closed == NULL)
        return;
    SIM_CHECK(loop->closing_count < CLOSING_MAX, "too many handles are closing");
    loop->closing[loop->closing_count].handle = handle;
    loop->closing[loop->closing_count++].closed = closed;
}

/* ---- libraft ---- */

static int init_io(struct raft_io *io, raft_id id, const char *address)
{
    (void)io, (void)id, (void)address;
    return 0;
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    struct sim_replica *own = sim_replica_of(io);
    own->loop->tick = tick;
    own->loop->tick_interval_ns = tick_ms * MS_NS;
    own->loop->tick_ns = sim.now_ns + own->loop->tick_interval_ns;
    own->runs_raft = true;
    raft_links_start(own->links, receive);
    return 0;
}

static void finish_io(struct raft_uv_transport *transport)
{
    struct sim_replica *own = CONTAINER_OF(transport, struct raft_node, transport.uv)->loop.data;
    while (raft_links_work(own->links) || raft_disk_work(own->disk, true)) {
    }
    own->loop->io_closed(&own->raft->io);
}

static void close_io(struct raft_io *io, raft_io_close_cb closed)
{
    struct sim_replica *own = sim_replica_of(io);
    own->runs_raft = false;
    own->loop->tick = NULL;
    own->loop->io_closed = closed;
    raft_links_close(own->links, finish_io);
}

static raft_time tell_time(struct raft_io *io)
{
    (void)io;
    return sim_now_ms();
}

static int choose(struct raft_io *io, int least, int bound)
{
    (void)io;
    return least + (int)sim_below((uint64_t)bound - (uint64_t)least);
}

REPLACE(int, raft_uv_init, struct raft_io *io, uv_loop_t *uv, const char *path, struct raft_uv_transport *transport)
{
    *io = (struct raft_io){.version = 2,
                           .capacity = CAPACITY_KIB,
                           .impl = uv->data,
                           .init = init_io,
                           .start = start_io,
                           .close = close_io,
                           .time = tell_time,
                           .random = choose};
    raft_disk_open(uv->data, io, path);
    raft_links_open(uv->data, io, transport);
    return 0;
}

REPLACE(void, raft_uv_close, struct raft_io *io)
{
    (void)io;
}

REPLACE(void, raft_uv_set_segment_size, struct raft_io *io, size_t size)
{
    (void)io, (void)size;
}

REPLACE(void, raft_uv_set_auto_recovery, struct raft_io *io, bool recovers)
{
    (void)io, (void)recovers;
}

REPLACE(void, raft_uv_set_disk_retry, struct raft_io *io, unsigned ms)
{
    (void)io, (void)ms;
}

REPLACE(void, raft_uv_set_tracer, struct raft_io *io, struct raft_tracer *tracer)
{
    (void)io, (void)tracer;
}

/* ---- running ---- */

static uint64_t earlier(uint64_t a_ns, uint64_t b_ns)
{
    return a_ns < b_ns ? a_ns : b_ns;
}

/* Returns true if the product's own descriptor is readable. */
static bool await_work(struct sim_replica *own)
{
    const struct loop *loop = own->loop;
    struct pollfd fds[RAFT_STREAMS_MAX + 1] = {{.fd = loop->poll_fd, .events = POLLIN}};
    uint64_t due_ns = earlier(raft_disk_due_ns(own->disk), raft_links_due_ns(own->links));
    due_ns = earlier(due_ns, earlier(loop->tick_ns, loop->on_timer != NULL ? loop->timer_ns : SIM_NEVER));
    (void)network_poll(fds, 1 + raft_links_list(own->links, fds + 1), due_ns);
    return fds[0].revents != 0;
}

/* libraft's state is whole only between its callbacks, so that is where it is checked. */
static void run_libraft(struct sim_replica *own)
{
    struct loop *loop = own->loop;
    if (sim.now_ns >= loop->tick_ns) {
        loop->tick_ns = sim.now_ns + loop->tick_interval_ns;
        loop->tick(&own->raft->io);
    }
    do
        check_raft(own);
    while (raft_disk_work(own->disk, false) || raft_links_work(own->links));
}

static void turn(struct sim_replica *own)
{
    struct loop *loop = own->loop;
    LegacyFireCompletedRequests(&own->raft->raft);
    bool is_woken = await_work(own);
    run_libraft(own);
    if (is_woken)
        loop->on_poll(loop->poll, 0, UV_READABLE);
    LegacyFireCompletedRequests(&own->raft->raft);
    if (loop->on_check != NULL)
        loop->on_check(loop->check);
    if (loop->on_timer != NULL && sim.now_ns >= loop->timer_ns) {
        uv_timer_cb on_timer = loop->on_timer;
        loop->on_timer = NULL;
        on_timer(loop->timer);
    }
    if (own->runs_raft)
        check_raft(own);
}

REPLACE(int, uv_run, uv_loop_t *uv, uv_run_mode mode)
{
    struct sim_replica *own = uv->data;
    struct loop *loop = own->loop;
    (void)mode;
    while (loop->tick != NULL)
        turn(own);
    while (loop->closing_count > 0) {
        unsigned last = --loop->closing_count;
        loop->closing[last].closed(loop->closing[last].handle);
    }
    return 0;
}
