/* No reply is taken for that of another request, and no read goes on from the position of another one. */
#include <errno.h>
#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "network/remote/client/client_state.h"
#include "network/remote/gateway/positions.h"
#include "tests/network/gateway/single_server.h"

#define HOUR_MS 3600000
#define LONG_BYTES ((size_t)1 << 20)

struct dialog {
    size_t request_bytes;
    struct gateway_header reply;
    int ends_with; /* EPIPE: the client has gone on until the node closed the connection */
    bool is_answered;
};

struct node {
    int fd;
    struct gateway_header reply;
};

/* It reads only the header of the request. */
static void *answer(void *argument)
{
    const struct node *node = argument;
    uint8_t header[GATEWAY_HEADER_BYTES];
    if (recv(node->fd, header, sizeof header, MSG_WAITALL) == (ssize_t)sizeof header) {
        gateway_header_store(header, node->reply);
        (void)send(node->fd, header, sizeof header, MSG_NOSIGNAL);
    }
    (void)shutdown(node->fd, SHUT_WR);
    return NULL;
}

static void check_dialog(const struct dialog *dialog)
{
    struct client client = {.mutex = PTHREAD_MUTEX_INITIALIZER, .ping_ms = HOUR_MS, .patience_ms = HOUR_MS};
    struct walrus_error error;
    const int buffer_bytes = 4096;
    pthread_t thread;
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    assert_int_equal(setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes), 0);
    assert_int_equal(fcntl(fds[0], F_SETFL, O_NONBLOCK), 0);
    client.link.fd = fds[0];
    client.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    struct call *call = call_create(GATEWAY_PING);
    memset(buffer_extend(&call->message, dialog->request_bytes), 0, dialog->request_bytes);
    call_start_locked(&client, call);

    struct node node = {fds[1], dialog->reply};
    assert_int_equal(pthread_create(&thread, NULL, answer, &node), 0);
    (void)traffic_carry(&client, &error);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(error.system_errno, dialog->ends_with);
    assert_int_equal(call->is_done, dialog->is_answered);
    call_free(call);
    close(client.wake_fd);
    close(fds[0]);
    close(fds[1]);
}

static void a_reply_that_does_not_fit_its_request_ends_the_connection(void **state)
{
    static const struct dialog dialogs[] = {
        {1, {.kind = WALRUS_E_INVALID, .number = 1}, EPIPE, true},
        {LONG_BYTES, {.kind = WALRUS_E_INVALID, .number = 1}, EPROTO, true}, /* the request is half written */
        {1, {.number = 2}, EPROTO, false},
        {1, {.body_bytes = GATEWAY_BODY_MAX + 1, .number = 1}, EPROTO, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof dialogs / sizeof dialogs[0]; i++)
        check_dialog(&dialogs[i]);
}

/* Returns the sequence that the read was given. Unless it fails, it ends at the sequence `start + 10`. */
static uint64_t read_ten(struct positions *positions, uint64_t topic_id, uint64_t start, bool fails)
{
    struct walrus_position position;
    struct kept_position *own = positions_begin(positions, topic_id, start, 10, &position);
    positions_end(positions, own, fails ? NULL : &(struct walrus_position){.sequence = start + 10});
    return position.sequence;
}

static void a_read_goes_on_only_from_a_whole_read_of_its_topic(void **state)
{
    struct positions positions = POSITIONS_INITIALIZER;
    struct walrus_position position;
    (void)state;
    assert_int_equal(read_ten(&positions, 1, 0, false), 0);
    assert_int_equal(read_ten(&positions, 2, 10, false), 0);
    assert_int_equal(read_ten(&positions, 1, 11, false), 0);
    assert_int_equal(read_ten(&positions, 1, 10, true), 10);
    assert_int_equal(read_ten(&positions, 1, 20, false), 0);
    assert_int_equal(read_ten(&positions, 3, UINT64_MAX - 4, false), 0);
    assert_int_equal(read_ten(&positions, 3, 5, false), 0);

    /* A slow read keeps its place, or it would leave its position under the name of a later one. */
    struct kept_position *slow = positions_begin(&positions, 4, 0, 10, &position);
    for (uint64_t i = 0; i < 2 * (uint64_t)POSITIONS_KEPT; i++)
        (void)read_ten(&positions, 5, 10 * i, false);
    positions_end(&positions, slow, &(struct walrus_position){.sequence = 7});
    assert_int_equal(read_ten(&positions, 4, 10, false), 7);
}

int run_reply_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reply_that_does_not_fit_its_request_ends_the_connection),
        cmocka_unit_test(a_read_goes_on_only_from_a_whole_read_of_its_topic),
    };
    return cmocka_run_group_tests_name("replies", tests, NULL, NULL);
}
