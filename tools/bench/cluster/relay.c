#include "tools/bench/cluster/relay.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "service/base/clock.h"

#define CHUNK_BYTES ((size_t)64 << 10)
#define IDLE_NS UINT64_C(1000000000)

struct chunk {
    uint64_t due_ns;
    size_t length;
    size_t sent;
    struct chunk *prev;
    struct chunk *next;
    char bytes[CHUNK_BYTES];
};

/* One end of the connection, with the bytes that are on their way to it. */
struct end {
    int fd;
    struct chunk *chunks;
};

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static void drop_first(struct end *end)
{
    struct chunk *chunk = end->chunks;

    DL_DELETE(end->chunks, chunk);
    free(chunk);
}

/* These two return false when the connection is over. */

static bool receive(const struct end *from, struct end *to, uint64_t due_ns)
{
    struct chunk *chunk = malloc(sizeof(*chunk));
    ssize_t got = chunk != NULL ? recv(from->fd, chunk->bytes, CHUNK_BYTES, MSG_DONTWAIT) : 0;

    if (got <= 0) {
        bool goes_on = got < 0 && errno == EAGAIN;

        free(chunk);
        return goes_on;
    }
    chunk->due_ns = due_ns;
    chunk->length = (size_t)got;
    chunk->sent = 0;
    DL_APPEND(to->chunks, chunk);
    return true;
}

static bool send_due(struct end *to, uint64_t now_ns)
{
    while (to->chunks != NULL && to->chunks->due_ns <= now_ns) {
        struct chunk *chunk = to->chunks;
        ssize_t sent =
            send(to->fd, chunk->bytes + chunk->sent, chunk->length - chunk->sent, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (sent < 0)
            return errno == EAGAIN;
        chunk->sent += (size_t)sent;
        if (chunk->sent == chunk->length)
            drop_first(to);
    }
    return true;
}

static bool pass_some(const struct relay *relay, struct end ends[2])
{
    struct pollfd fds[] = {{ends[0].fd, POLLIN}, {ends[1].fd, POLLIN}, {relay->stop_fd, POLLIN}};
    uint64_t now_ns = monotonic_ns();
    uint64_t wait_ns = IDLE_NS;

    for (size_t i = 0; i < 2; i++) {
        if (ends[i].chunks != NULL && ends[i].chunks->due_ns <= now_ns)
            fds[i].events |= POLLOUT;
        else if (ends[i].chunks != NULL)
            wait_ns = MIN(wait_ns, ends[i].chunks->due_ns - now_ns);
    }
    const struct timespec timeout = timespec_of(wait_ns);
    (void)ppoll(fds, 3, &timeout, NULL);
    now_ns = monotonic_ns();
    for (size_t i = 0; i < 2; i++) {
        if ((fds[i].revents & ~POLLOUT) != 0 && !receive(&ends[i], &ends[1 - i], now_ns + relay->one_way_ns))
            return false;
        if (!send_due(&ends[i], now_ns))
            return false;
    }
    return fds[2].revents == 0;
}

static void serve(const struct relay *relay, int client)
{
    struct end ends[2] = {{client}, {socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)}};
    const struct sockaddr_in target = loopback(relay->target_port);
    bool goes_on = ends[1].fd >= 0 && connect(ends[1].fd, (const struct sockaddr *)&target, sizeof(target)) == 0;

    for (size_t i = 0; goes_on && i < 2; i++)
        (void)setsockopt(ends[i].fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    while (goes_on)
        goes_on = pass_some(relay, ends);
    for (size_t i = 0; i < 2; i++) {
        while (ends[i].chunks != NULL)
            drop_first(&ends[i]);
        if (ends[i].fd >= 0)
            (void)close(ends[i].fd);
    }
}

static void *relay_main(void *argument)
{
    const struct relay *relay = argument;
    struct pollfd fds[] = {{relay->listener, POLLIN}, {relay->stop_fd, POLLIN}};

    while (poll(fds, 2, -1) < 0 || fds[1].revents == 0) {
        int client = accept4(relay->listener, NULL, NULL, SOCK_CLOEXEC);

        if (client >= 0)
            serve(relay, client);
    }
    return NULL;
}

static void close_descriptors(const struct relay *relay)
{
    if (relay->listener >= 0)
        (void)close(relay->listener);
    if (relay->stop_fd >= 0)
        (void)close(relay->stop_fd);
}

int relay_start(struct relay *relay, uint16_t target_port, uint64_t round_trip_ns)
{
    struct sockaddr_in address = loopback(0);
    socklen_t size = sizeof(address);

    *relay = (struct relay){.target_port = target_port,
                            .one_way_ns = round_trip_ns / 2,
                            .listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                            .stop_fd = eventfd(0, EFD_CLOEXEC)};
    bool listens = relay->listener >= 0 && relay->stop_fd >= 0 &&
                   bind(relay->listener, (const struct sockaddr *)&address, size) == 0 &&
                   listen(relay->listener, 1) == 0 &&
                   getsockname(relay->listener, (struct sockaddr *)&address, &size) == 0;
    relay->port = ntohs(address.sin_port);
    int status = listens ? pthread_create(&relay->thread, NULL, relay_main, relay) : errno;
    if (status != 0)
        close_descriptors(relay);
    return status;
}

void relay_stop(struct relay *relay)
{
    (void)eventfd_write(relay->stop_fd, 1);
    (void)pthread_join(relay->thread, NULL);
    close_descriptors(relay);
}
