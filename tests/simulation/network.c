/*
 * network.c - stream sockets, eventfds and poll(), in memory. No real socket is ever opened.
 *
 * A connection keeps its bytes in order, as TCP does. A cut holds them back, and may end in a reset.
 */
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <utlist.h>

#include "service/base/failure.h"
#include "tests/simulation/remote/callers.h"
#include "tests/simulation/kernel.h"

#define FIRST_FD (1 << 20) /* above every real descriptor */
#define DESCRIPTORS_MAX (1 << 18)
#define LATENCY_NS 100000
#define GIVE_UP_NS (6000 * MS_NS) /* the product's TCP_USER_TIMEOUT */

enum socket_kind { SOCKET_STREAM, SOCKET_LISTENER, SOCKET_EVENT };

/* Without bytes, it is the end of the stream. */
struct packet {
    struct packet *prev, *next;
    uint64_t due_ns;
    size_t size;
    size_t taken;
    uint8_t bytes[];
};

struct socket {
    struct event delivery;      /* of the first packet in `sent`; first, so that deliver() finds the rest */
    struct socket *prev, *next; /* in `listeners`, or in a listener's `backlog` */
    enum socket_kind kind;
    const struct sim_node *node;
    const struct caller *caller; /* on both ends of its connections */
    unsigned descriptor_count;
    struct fiber *poller;
    const char *address; /* of a listener, or of the listener that a stream has dialled */
    struct socket *backlog;
    uint64_t counter;
    struct socket *peer;
    struct packet *sent;
    struct packet *received;
    bool ends_input, ends_output, is_reset;
};

static struct socket *descriptors[DESCRIPTORS_MAX];
static int descriptor_count;
static struct socket *listeners;
static bool is_cut[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1]; /* by node id; 0 is the clients' machine */
static uint64_t held_until_ns[SIM_NODES_MAX + 1][SIM_NODES_MAX + 1];

/* ---- the wires ---- */

static uint64_t id_of(const struct sim_node *node)
{
    return node != NULL ? node->id : 0;
}

static bool can_pass(const struct sim_node *from, const struct sim_node *to)
{
    return !is_cut[id_of(from)][id_of(to)] && (from == NULL || !from->is_unplugged) &&
           (to == NULL || !to->is_unplugged);
}

void network_cut(const struct sim_node *from, const struct sim_node *to)
{
    is_cut[id_of(from)][id_of(to)] = from != to;
}

void network_hold(const struct sim_node *from, const struct sim_node *to, uint64_t ms)
{
    held_until_ns[id_of(from)][id_of(to)] = sim.now_ns + ms * MS_NS;
}

static bool is_held_by_caller(const struct socket *sender)
{
    if (sender->caller == NULL)
        return false;
    return sender->node == NULL ? sender->caller->is_mute : sender->caller->is_deaf;
}

void network_heal(void)
{
    sim_note("the network is whole");
    memset(is_cut, 0, sizeof is_cut);
}

static uint64_t latency_ns(const struct sim_node *from, const struct sim_node *to)
{
    uint64_t ns = LATENCY_NS + sim_below(LATENCY_NS);
    if (sim.is_calm || from == to)
        return ns;
    if (sim_percent(sim.settings.spike_percent))
        ns += sim_spread(sim.settings.config.election_timeout_ms * MS_NS);
    return ns + (from != NULL ? from->extra_lag_ns : 0) + (to != NULL ? to->extra_lag_ns : 0);
}

/* When TCP would try again. */
static uint64_t retry_ns(void)
{
    return (1 + sim_below(sim.settings.config.election_timeout_ms)) * MS_NS;
}

static void tell(const struct socket *socket)
{
    if (socket->poller != NULL)
        sim_wake(socket->poller);
}

static void drop_packets(struct packet **packets)
{
    while (*packets != NULL) {
        struct packet *packet = *packets;
        DL_DELETE(*packets, packet);
        free(packet);
    }
}

static void reset(struct socket *socket)
{
    event_cancel(&socket->delivery);
    drop_packets(&socket->sent);
    socket->is_reset = socket->ends_input = true;
    tell(socket);
}

static void deliver(struct event *event)
{
    struct socket *socket = (struct socket *)event;
    struct socket *peer = socket->peer;
    struct packet *packet = socket->sent;
    const uint64_t held_ns = held_until_ns[id_of(socket->node)][id_of(peer->node)];
    if (sim.now_ns < held_ns) {
        event_schedule(event, held_ns);
        return;
    }
    if (!can_pass(socket->node, peer->node) || is_held_by_caller(socket)) {
        if (sim.now_ns < packet->due_ns + GIVE_UP_NS) {
            event_schedule(event, sim.now_ns + retry_ns());
        } else {
            reset(socket);
            reset(peer);
        }
        return;
    }
    if (packet->size > 0 && peer->ends_input && peer->ends_output) {
        reset(socket);
        return;
    }
    DL_DELETE(socket->sent, packet);
    peer->ends_input |= packet->size == 0;
    if (packet->size > 0)
        DL_APPEND(peer->received, packet);
    else
        free(packet);
    tell(peer);
    if (socket->sent != NULL)
        event_schedule(event, socket->sent->due_ns);
}

static void transmit(struct socket *socket, const void *bytes, size_t size)
{
    struct packet *packet = malloc(sizeof *packet + size);
    SIM_CHECK(packet != NULL, "out of memory");
    *packet = (struct packet){.due_ns = sim.now_ns + latency_ns(socket->node, socket->peer->node), .size = size};
    if (size > 0)
        memcpy(packet->bytes, bytes, size);
    sim_trace(size);
    if (socket->sent == NULL)
        event_schedule(&socket->delivery, packet->due_ns);
    DL_APPEND(socket->sent, packet);
}

void network_reset(const struct sim_node *one, const struct sim_node *other)
{
    for (int i = 0; i < descriptor_count; i++) {
        struct socket *socket = descriptors[i];
        if (socket == NULL || socket->peer == NULL)
            continue;
        if ((socket->node == one && socket->peer->node == other) ||
            (socket->node == other && socket->peer->node == one)) {
            reset(socket);
            reset(socket->peer);
        }
    }
}

void network_reset_caller(const struct caller *caller)
{
    for (int i = 0; i < descriptor_count; i++) {
        struct socket *socket = descriptors[i];
        if (socket != NULL && socket->caller == caller) {
            reset(socket);
            reset(socket->peer);
        }
    }
}

void network_divide(uint64_t side, bool is_one_way)
{
    bool resets = sim_percent(50);
    sim_note("the nodes in the mask %#x are cut off%s", (uint16_t)side, is_one_way ? " in one direction" : "");
    memset(is_cut, 0, sizeof is_cut);
    for (uint64_t a = 0; a <= sim.settings.node_count; a++) {
        for (uint64_t b = 0; b <= sim.settings.node_count; b++) {
            if ((side >> a & 1) == 0 || (side >> b & 1) != 0)
                continue;
            is_cut[a][b] = true;
            is_cut[b][a] = !is_one_way;
            if (resets)
                network_reset(a != 0 ? &sim.nodes[a - 1] : NULL, b != 0 ? &sim.nodes[b - 1] : NULL);
        }
    }
}

/* ---- descriptors ---- */

/* A socket is never freed, because its peer may still point to it. */
static struct socket *create(enum socket_kind kind, const struct sim_node *node)
{
    struct socket *socket = sim_allocate(sizeof *socket);
    *socket = (struct socket){.delivery.fire = deliver, .kind = kind, .node = node};
    return socket;
}

static int describe(struct socket *socket)
{
    SIM_CHECK(descriptor_count < DESCRIPTORS_MAX, "too many sockets");
    socket->descriptor_count++;
    descriptors[descriptor_count] = socket;
    return FIRST_FD + descriptor_count++;
}

/* No number is used twice, so any use after a close shows. */
static struct socket *socket_of(int fd)
{
    bool is_open = fd >= FIRST_FD && fd < FIRST_FD + descriptor_count && descriptors[fd - FIRST_FD] != NULL;
    SIM_CHECK(is_open, "descriptor %d is no open socket", fd);
    return descriptors[fd - FIRST_FD];
}

static void end_output(struct socket *socket)
{
    if (socket->peer != NULL && !socket->ends_output && !socket->is_reset)
        transmit(socket, NULL, 0);
    socket->ends_output = true;
}

static void hang_up(struct socket *socket)
{
    end_output(socket);
    socket->ends_input = true;
    drop_packets(&socket->received);
}

static void release(int fd)
{
    struct socket *socket = socket_of(fd);
    descriptors[fd - FIRST_FD] = NULL;
    if (--socket->descriptor_count > 0)
        return;
    hang_up(socket);
    if (socket->kind == SOCKET_LISTENER)
        DL_DELETE(listeners, socket);
    for (struct socket *waiting = socket->backlog; waiting != NULL; waiting = waiting->next)
        hang_up(waiting);
}

void network_close_all(const struct sim_node *node)
{
    for (int i = 0; i < descriptor_count; i++) {
        if (descriptors[i] == NULL || descriptors[i]->node != node)
            continue;
        if (node->is_unplugged) {
            event_cancel(&descriptors[i]->delivery);
            drop_packets(&descriptors[i]->sent);
        }
        release(FIRST_FD + i);
    }
}

REPLACE(int, close, int fd)
{
    if (fd < FIRST_FD)
        return REAL(close)(fd);
    release(fd);
    return 0;
}

REPLACE(int, fcntl64, int fd, int command, ...)
{
    va_list arguments;
    va_start(arguments, command);
    long argument = va_arg(arguments, long);
    va_end(arguments);
    if (fd < FIRST_FD)
        return REAL(fcntl64)(fd, command, argument);
    return command == F_DUPFD_CLOEXEC ? describe(socket_of(fd)) : 0;
}

/* ---- connecting ---- */

int network_listen(const char *address)
{
    struct socket *listener = create(SOCKET_LISTENER, sim_own_node());
    listener->address = address;
    DL_APPEND(listeners, listener);
    return describe(listener);
}

static struct socket *find_listener(const char *address)
{
    struct socket *listener = listeners;
    while (listener != NULL && strcmp(listener->address, address) != 0)
        listener = listener->next;
    return listener;
}

/* Node N has the host name "nodeN". Returns 0 or an errno. */
static int dial(const char *address, uint64_t deadline_ns, int *fd)
{
    const struct sim_node *from = sim_own_node();
    uint64_t id = strncmp(address, "node", 4) == 0 ? strtoull(address + 4, NULL, 10) : 0;
    if (id == 0 || id > SIM_NODES_MAX)
        return EHOSTUNREACH;
    const struct sim_node *to = &sim.nodes[id - 1];
    fiber_sleep_ns(latency_ns(from, to));
    while (!can_pass(from, to) || !can_pass(to, from)) {
        if (sim.now_ns >= deadline_ns)
            return ETIMEDOUT;
        fiber_sleep_ns(retry_ns());
    }
    struct socket *listener = find_listener(address);
    if (listener == NULL)
        return ECONNREFUSED;
    struct socket *near = create(SOCKET_STREAM, from);
    near->address = listener->address;
    near->peer = create(SOCKET_STREAM, to);
    near->peer->peer = near;
    DL_APPEND(listener->backlog, near->peer);
    tell(listener);
    *fd = describe(near);
    return 0;
}

REPLACE(enum walrus_code, address_connect, const char *address, uint32_t timeout_ms, int *fd,
        struct walrus_error *error)
{
    *fd = -1;
    int status = dial(address, sim.now_ns + timeout_ms * MS_NS, fd);
    if (status != 0)
        return service_fail(error, WALRUS_E_IO, status, "cannot connect to %s: %s", address, strerror(status));
    return WALRUS_OK;
}

/* A node needs a key to serve remote clients, but TLS would only cost time here. */
REPLACE(enum walrus_code, link_connect, struct link *link, const char *address, const struct link_key *key,
        uint32_t timeout_ms, struct walrus_error *error)
{
    (void)key;
    return REAL(link_connect)(link, address, NULL, timeout_ms, error);
}

REPLACE(enum walrus_code, link_connect_unless, struct link *link, const char *address, const struct link_key *key,
        uint32_t timeout_ms, const int *stop_fd, struct walrus_error *error)
{
    const struct caller *caller = (const struct caller *)key;
    enum walrus_code code =
        REAL(link_connect)(link, caller != NULL && caller->is_offline ? "nowhere:1" : address, NULL, timeout_ms, error);
    link->stop_fd = stop_fd;
    if (code == WALRUS_OK)
        socket_of(link->fd)->caller = socket_of(link->fd)->peer->caller = caller;
    return code;
}

const struct caller *network_caller(int fd)
{
    return socket_of(fd)->caller;
}

REPLACE(int, link_begin, struct link *link, int fd, const struct link_key *key, bool is_server, uint64_t deadline_ms)
{
    (void)key;
    return REAL(link_begin)(link, fd, NULL, is_server, deadline_ms);
}

REPLACE(void, address_of, int fd, bool peer, char address[ADDRESS_MAX])
{
    const struct socket *socket = socket_of(fd);
    (void)peer;
    (void)snprintf(address, ADDRESS_MAX, "%s", socket->address != NULL ? socket->address : "caller:1");
}

REPLACE(int, getaddrinfo, const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found)
{
    (void)host, (void)port, (void)hints, (void)found;
    return EAI_NONAME;
}

REPLACE(int, accept4, int fd, struct sockaddr *address, socklen_t *size, int flags)
{
    struct socket *listener = socket_of(fd);
    struct socket *accepted = listener->backlog;
    (void)address, (void)size, (void)flags;
    errno = EAGAIN;
    if (accepted == NULL)
        return -1;
    DL_DELETE(listener->backlog, accepted);
    return describe(accepted);
}

/* The product makes sockets without a peer only to show a hang-up. */
REPLACE(int, socket, int domain, int type, int protocol)
{
    (void)domain, (void)type, (void)protocol;
    return describe(create(SOCKET_STREAM, sim_own_node()));
}

REPLACE(int, setsockopt, int fd, int level, int name, const void *value, socklen_t size)
{
    (void)socket_of(fd), (void)level, (void)name, (void)value, (void)size;
    return 0;
}

/* ---- bytes and events ---- */

REPLACE(ssize_t, send, int fd, const void *bytes, size_t size, int flags)
{
    struct socket *socket = socket_of(fd);
    (void)flags;
    if (socket->is_reset || socket->ends_output) {
        errno = EPIPE;
        return -1;
    }
    if (size > 0)
        transmit(socket, bytes, size);
    return (ssize_t)size;
}

REPLACE(ssize_t, recv, int fd, void *bytes, size_t size, int flags)
{
    struct socket *socket = socket_of(fd);
    struct packet *packet = socket->received;
    SIM_CHECK((flags & MSG_PEEK) == 0, "the simulation cannot peek into a socket");
    if (packet == NULL) {
        errno = socket->is_reset ? ECONNRESET : EAGAIN;
        return socket->ends_input && !socket->is_reset ? 0 : -1;
    }
    size_t count = size < packet->size - packet->taken ? size : packet->size - packet->taken;
    memcpy(bytes, packet->bytes + packet->taken, count);
    packet->taken += count;
    if (packet->taken == packet->size) {
        DL_DELETE(socket->received, packet);
        free(packet);
    }
    return (ssize_t)count;
}

REPLACE(int, shutdown, int fd, int how)
{
    errno = EBADF;
    if (fd < 0)
        return -1;
    struct socket *socket = socket_of(fd);
    if (how != SHUT_RD)
        end_output(socket);
    socket->ends_input |= how != SHUT_WR;
    tell(socket);
    return 0;
}

REPLACE(int, eventfd, unsigned count, int flags)
{
    struct socket *socket = create(SOCKET_EVENT, sim_own_node());
    (void)flags;
    socket->counter = count;
    return describe(socket);
}

REPLACE(int, eventfd_write, int fd, eventfd_t count)
{
    struct socket *socket = socket_of(fd);
    socket->counter += count;
    tell(socket);
    return 0;
}

REPLACE(int, eventfd_read, int fd, eventfd_t *count)
{
    struct socket *socket = socket_of(fd);
    *count = socket->counter;
    socket->counter = 0;
    errno = EAGAIN;
    return *count > 0 ? 0 : -1;
}

static short events_of(const struct socket *socket)
{
    bool is_readable = socket->received != NULL || socket->ends_input || socket->backlog != NULL || socket->counter > 0;
    bool has_hung_up = socket->is_reset || (socket->ends_input && socket->ends_output);
    return (short)(POLLOUT | (is_readable ? POLLIN : 0) | (has_hung_up ? POLLHUP : 0));
}

/* Also names `poller` as the fiber that waits for these descriptors. */
static int look(struct pollfd *fds, size_t count, struct fiber *poller)
{
    int ready_count = 0;
    for (size_t i = 0; i < count; i++) {
        fds[i].revents = 0;
        if (fds[i].fd < 0)
            continue;
        struct socket *socket = socket_of(fds[i].fd);
        SIM_CHECK(socket->poller == NULL || socket->poller == fiber_self(), "two threads poll one descriptor");
        socket->poller = poller;
        fds[i].revents = (short)(events_of(socket) & (fds[i].events | POLLHUP));
        ready_count += fds[i].revents != 0;
    }
    return ready_count;
}

int network_poll(struct pollfd *fds, size_t count, uint64_t deadline_ns)
{
    folders_check_idle();
    while (look(fds, count, fiber_self()) == 0 && fiber_wait(fiber_self(), deadline_ns)) {
    }
    return look(fds, count, NULL);
}

REPLACE(int, poll, struct pollfd *fds, nfds_t count, int timeout_ms)
{
    return network_poll(fds, count, timeout_ms < 0 ? SIM_NEVER : sim.now_ns + (uint64_t)timeout_ms * MS_NS);
}
