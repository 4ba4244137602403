/*
 * The control socket without a mount: clients that behave, and clients that do not. test_control_fuzz.c has those that
 * know no better.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/sockios.h>

#include <cmocka.h>

#include "control_rig.h"
#include "service/control/socket_backend.h"
#include "service/request/handles.h"

/* ---- clients that behave ----------------------------------------------------------------------------------------- */

static void send_read(int fd, uint64_t cursor, uint64_t most)
{
    const struct walrus_read_limits limits = {.max_bytes = 1000, .max_entries = most};
    struct buffer request = {0};
    client_begin(&request, MUTATION_CURSOR_READ, FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS);
    wire_put_number(&request, cursor);
    wire_put_number(&request, 0);
    row_put(&request, &row_limits, &limits);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    buffer_free(&request);
}

/* How many entries have come; the sequence of the first. */
static uint64_t receive_entries(int fd, uint64_t *first)
{
    struct wire_reader reply;
    uint8_t *body;
    assert_int_equal(client_receive(fd, &body, &reply), WALRUS_OK);
    uint64_t count = wire_number(&reply);
    if (count > 0) {
        (void)wire_number(&reply);
        *first = wire_number(&reply);
    }
    free(body);
    return count;
}

static uint64_t consume(int fd, uint64_t cursor, uint64_t most, uint64_t *first)
{
    send_read(fd, cursor, most);
    return receive_entries(fd, first);
}

static void the_socket_is_for_its_owner(void **state)
{
    (void)state;
    struct stat st;
    char path[200];
    snprintf(path, sizeof path, "%s/%s", rig_directory, CONTROL_SOCKET_NAME);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
    if (geteuid() != 0) {
        printf("skipped: needs root to connect as another user\n");
        return;
    }
    /* Even where modes let another user in, the daemon does not. */
    assert_int_equal(chmod(rig_directory, 0755), 0);
    assert_int_equal(chmod(path, 0666), 0);
    pid_t child = fork();
    if (child == 0) {
        uint8_t head[CONTROL_HEADER_BYTES];
        struct control_header header;
        struct buffer request = {0};
        wire_put_number(&request, CONTROL_VERSION);
        if (setgid(65534) != 0 || setuid(65534) != 0) {
            _exit(2);
        }
        int fd = client_try_to_connect();
        if (fd < 0) {
            _exit(3);
        }
        (void)client_send(fd, CONTROL_HELLO, &request);
        if (!client_receive_bytes(fd, head, sizeof head)) {
            _exit(4);
        }
        control_header_decode(head, &header);
        _exit(header.kind == WALRUS_E_PERMISSION ? 0 : 5);
    }
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static void a_killed_client_loses_nothing_at_least_once(void **state)
{
    (void)state;
    uint64_t first;
    int fd = client_greet();
    uint64_t topic = client_open_topic(fd, "t");
    for (unsigned i = 0; i < 10; i++) {
        client_append(fd, topic, "entry");
    }
    uint64_t cursor = client_open_cursor(fd, topic, WALRUS_AT_LEAST_ONCE);
    assert_int_equal(consume(fd, cursor, 3, &first), 3);
    assert_int_equal(first, 0);
    assert_int_equal(consume(fd, cursor, 3, &first), 3);
    assert_int_equal(first, 3);
    close(fd); /* without a word: entries 3 to 5 may never have arrived */
    rig_wait_until_alone();

    fd = client_greet();
    topic = client_open_topic(fd, "t");
    cursor = client_open_cursor(fd, topic, WALRUS_AT_LEAST_ONCE);
    assert_int_equal(consume(fd, cursor, 2, &first), 2);
    assert_int_equal(first, 3);
    struct buffer request = {0};
    client_begin(&request, MUTATION_CURSOR_CLOSE, FIELD_CURSOR);
    wire_put_number(&request, cursor);
    assert_int_equal(client_ask(fd, CONTROL_OPERATE, &request, NULL), WALRUS_OK);
    cursor = client_open_cursor(fd, topic, WALRUS_STRICTLY_AT_ONCE);
    assert_int_equal(consume(fd, cursor, 1, &first), 1);
    assert_int_equal(first, 5);
    close(fd);
    rig_wait_until_alone();

    /* Strictly at once, what was on its way is gone. */
    fd = client_greet();
    topic = client_open_topic(fd, "t");
    cursor = client_open_cursor(fd, topic, WALRUS_STRICTLY_AT_ONCE);
    assert_int_equal(consume(fd, cursor, 1, &first), 1);
    assert_int_equal(first, 6);
    buffer_free(&request);
    close(fd);
}

/* at-least-once:100: what a killed client had comes again, and that is 100 entries at most. */
static void no_more_comes_again_than_the_consistency_says(void **state)
{
    (void)state;
    uint64_t first;
    int fd = client_greet();
    uint64_t topic = client_open_topic(fd, "t");
    for (unsigned i = 0; i < 250; i++) {
        client_append(fd, topic, "entry");
    }
    uint64_t cursor = client_open_cursor(fd, topic, WALRUS_AT_LEAST_ONCE);
    assert_int_equal(consume(fd, cursor, 2000, &first), 100);
    assert_int_equal(consume(fd, cursor, 0, &first), 100);
    assert_int_equal(first, 100);
    close(fd);
}

static void put_wait(struct buffer *request, uint64_t topic, uint64_t sequence, uint64_t timeout_ms)
{
    client_begin(request, READ_OPERATION(QUERY_TOPIC_WAIT), FIELD_TOPIC | FIELD_START | FIELD_MILLISECONDS);
    wire_put_number(request, topic);
    wire_put_number(request, sequence);
    wire_put_number(request, timeout_ms);
}

static void waiting_ends(void **state)
{
    (void)state;
    struct buffer request = {0};
    struct wire_reader reply;
    uint8_t *body;
    int waiter = client_greet();
    int other = client_greet();
    uint64_t topic = client_open_topic(waiter, "t");
    uint64_t others_topic = client_open_topic(other, "t");

    put_wait(&request, topic, 0, 1);
    assert_int_equal(client_ask(waiter, CONTROL_OPERATE, &request, NULL), WALRUS_E_TIMED_OUT);

    /* by an entry */
    put_wait(&request, topic, 0, UINT32_MAX);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    client_append(other, others_topic, "entry");
    assert_int_equal(client_receive(waiter, &body, &reply), WALRUS_OK);
    free(body);

    /* by another request */
    put_wait(&request, topic, 1, UINT32_MAX);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    client_begin(&request, MUTATION_SYNC, 0);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    assert_int_equal(client_receive(waiter, &body, &reply), WALRUS_E_TIMED_OUT);
    free(body);
    assert_int_equal(client_receive(waiter, &body, &reply), WALRUS_OK);
    free(body);

    /* by the client's end */
    put_wait(&request, topic, 1, UINT32_MAX);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    close(waiter);
    close(other);
    rig_wait_until_alone();

    /* by the daemon's end: rig_stop() would hang here */
    waiter = client_greet();
    put_wait(&request, client_open_topic(waiter, "t"), 1, UINT32_MAX);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    control_server_stop(&rig_server);
    close(waiter);
    buffer_free(&request);
}

/* ---- clients that do not ----------------------------------------------------------------------------------------- */

static void expect_end(int fd)
{
    struct wire_reader reply;
    uint8_t *body;
    int code = client_receive(fd, &body, &reply);
    free(body);
    if (code >= 0) {
        assert_int_equal(code, WALRUS_E_INVALID);
        assert_int_equal(client_receive(fd, &body, &reply), -1);
    }
    close(fd);
}

static void what_is_no_request_ends_the_connection(void **state)
{
    (void)state;
    struct buffer request = {0};
    int fd = client_connect();
    assert_true(client_send_bytes(fd, "GET / HTTP/1.1\r\n\r\n", 18));
    expect_end(fd);

    fd = client_connect(); /* without a greeting */
    client_begin(&request, MUTATION_SYNC, 0);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    expect_end(fd);

    fd = client_greet(); /* handles that are not open, and of the other kind */
    client_begin(&request, READ_OPERATION(QUERY_TOPIC_INFO), FIELD_TOPIC);
    wire_put_number(&request, 1);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    expect_end(fd);

    fd = client_greet();
    uint64_t topic = client_open_topic(fd, "t");
    client_begin(&request, READ_OPERATION(QUERY_CURSOR_GET), FIELD_CURSOR);
    wire_put_number(&request, topic);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    expect_end(fd);

    fd = client_greet(); /* more than the call takes */
    client_begin(&request, MUTATION_SYNC, 0);
    wire_put_number(&request, 1);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    expect_end(fd);

    fd = client_greet(); /* more entries than there are bytes */
    topic = client_open_topic(fd, "t");
    client_begin(&request, MUTATION_APPEND, FIELD_TOPIC | FIELD_FLAGS | FIELD_ENTRIES);
    wire_put_number(&request, topic);
    wire_put_number(&request, 0);
    wire_put_number(&request, UINT64_MAX / 8);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    expect_end(fd);

    fd = client_greet(); /* a program that is too old is told so */
    request.length = 0;
    assert_int_equal(client_ask(fd, CONTROL_HELLO + 1, &request, NULL), WALRUS_E_VERSION);
    close(fd);

    fd = client_connect(); /* and so is another version */
    request.length = 0;
    wire_put_number(&request, CONTROL_VERSION + 1);
    assert_int_equal(client_ask(fd, CONTROL_HELLO, &request, NULL), WALRUS_E_VERSION);
    close(fd);
    buffer_free(&request);
    rig_still_serves();
}

/* The announcement of a gigabyte takes no memory, and a client that stops in the middle holds nobody up. */
static void promises_cost_nothing(void **state)
{
    (void)state;
    int fds[16];
    uint8_t head[CONTROL_HEADER_BYTES];
    struct control_header header = {.body_bytes = (uint32_t)CONTROL_BODY_MAX, .kind = CONTROL_OPERATE};
    control_header_encode(&header, head);
    for (unsigned i = 0; i < 16; i++) {
        fds[i] = client_greet();
        assert_true(client_send_bytes(fds[i], head, i == 0 ? 5 : sizeof head));
        assert_true(i == 0 || client_send_bytes(fds[i], "some of the bytes", 17));
    }
    for (unsigned i = 0; i < 16; i++) {
        for (int unread = 1; unread != 0;) {
            assert_int_equal(ioctl(fds[i], SIOCOUTQ, &unread), 0); /* until the daemon has all that was sent */
        }
    }
    rig_still_serves();
    assert_int_equal(atomic_load(&rig_server.large_bytes), 0);
    control_server_stop(&rig_server); /* and keeps nobody from ending */
    for (unsigned i = 0; i < 16; i++) {
        close(fds[i]);
    }
}

static void a_client_that_never_reads_holds_nobody_up(void **state)
{
    (void)state;
    const struct walrus_read_limits limits = {.max_bytes = REQUEST_READ_BYTES_MAX};
    struct buffer request = {0};
    char *large = malloc(600001);
    assert_non_null(large);
    memset(large, 'x', 600000);
    large[600000] = '\0';
    int fd = client_greet();
    uint64_t topic = client_open_topic(fd, "t");
    client_append(fd, topic, large);
    client_begin(&request, READ_OPERATION(QUERY_ENTRIES), FIELD_TOPIC | FIELD_POSITION | FIELD_LIMITS);
    wire_put_number(&request, topic);
    wire_put_number(&request, 0);
    wire_put_number(&request, 0);
    row_put(&request, &row_limits, &limits);
    for (unsigned i = 0; i < 20; i++) {
        assert_true(client_send(fd, CONTROL_OPERATE, &request));
    }
    rig_still_serves();
    control_server_stop(&rig_server);
    close(fd);
    free(large);
    buffer_free(&request);
}

/* A guess would be wrong for a repaired topic. */
static void no_offset_is_guessed_without_the_daemon(void **state)
{
    (void)state;
    const struct walrus_options options = rig_log_options();
    struct service *service = NULL;
    struct service_topic *topic = NULL;
    uint64_t answer = 0;
    assert_int_equal(service_open_served(&options, &service, NULL), WALRUS_OK);
    assert_int_equal(service_topic_open(service, "t", WALRUS_CREATE, NULL, &topic, NULL), WALRUS_OK);
    control_server_stop(&rig_server);
    assert_int_not_equal(service_stream_after(topic, 0, 1, &answer, NULL), WALRUS_OK);
    assert_int_not_equal(service_stream_gone(topic, 0, 1, &answer, NULL), WALRUS_OK);
    service_topic_close(topic);
    (void)service_close(service, NULL);
}

static void *stop_server(void *argument)
{
    control_server_stop(argument);
    return NULL;
}

/* The daemon is told to end while it answers: what was consumed by the request is not lost with it. */
static void the_last_request_is_answered(void **state)
{
    (void)state;
    const struct walrus_read_limits limits = {.max_entries = 1};
    const size_t length = 4000000; /* more than a socket holds */
    struct buffer request = {0};
    struct control_header header;
    uint8_t head[CONTROL_HEADER_BYTES];
    pthread_t stopper;
    char *large = malloc(length + 1);
    assert_non_null(large);
    memset(large, 'x', length);
    large[length] = '\0';
    int fd = client_greet();
    uint64_t topic = client_open_topic(fd, "t");
    client_append(fd, topic, large);
    client_begin(&request, MUTATION_CURSOR_READ, FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS);
    wire_put_number(&request, client_open_cursor(fd, topic, WALRUS_STRICTLY_AT_ONCE));
    wire_put_number(&request, 0);
    row_put(&request, &row_limits, &limits);
    assert_true(client_send(fd, CONTROL_OPERATE, &request));
    assert_true(client_receive_bytes(fd, head, sizeof head));
    control_header_decode(head, &header);
    assert_int_equal(header.kind, WALRUS_OK);
    assert_true(header.body_bytes > length);
    assert_int_equal(pthread_create(&stopper, NULL, stop_server, &rig_server), 0);
    while (client_send_bytes(fd, "", 1)) { /* until it listens no more */
        usleep(1000);
    }
    uint8_t *body = malloc(header.body_bytes);
    assert_non_null(body);
    assert_true(client_receive_bytes(fd, body, header.body_bytes));
    assert_memory_equal(body + header.body_bytes - length, large, length);
    pthread_join(stopper, NULL);
    close(fd);
    free(body);
    free(large);
    buffer_free(&request);
}

/* As after `umount`: a command that has reached the daemon finishes, and one that comes later finds no daemon. */
static void a_new_client_finishes_before_the_daemon_stops(void **state)
{
    (void)state;
    struct buffer request = {0};
    pthread_t stopper;
    int late = client_connect();
    int fd = client_greet();
    rig_server.finish_ms = 600000;
    assert_int_equal(pthread_create(&stopper, NULL, stop_server, &rig_server), 0);
    while (!rig_server.stopping) {
        usleep(1000);
    }
    wire_put_number(&request, CONTROL_VERSION);
    assert_int_equal(client_ask(late, CONTROL_HELLO, &request, NULL), -1);
    client_append(fd, client_open_topic(fd, "t"), "entry");
    close(late);
    close(fd);
    pthread_join(stopper, NULL);
    buffer_free(&request);
}

/* main() lowers the limit of descriptors. Both ends of a connection are in this process, so a test raises it again. */
#define CLIENTS 200U
#define FILES (5 * CLIENTS)

static void limit_files(rlim_t count)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){count, limit.rlim_max}), 0);
}

static void consumers_leave_room_for_other_clients(void **state)
{
    (void)state;
    enum { CONSUMERS = CLIENTS - CLIENTS / 8 };
    const struct walrus_options options = rig_log_options();
    struct service *services[CONSUMERS + 1];
    struct service_topic *topics[CONSUMERS + 1];
    struct service_cursor *cursors[CONSUMERS + 1];
    for (unsigned i = 0; i <= CONSUMERS; i++) {
        assert_int_equal(service_open_served(&options, &services[i], NULL), WALRUS_OK);
        assert_int_equal(service_topic_open(services[i], "t", WALRUS_CREATE, NULL, &topics[i], NULL), WALRUS_OK);
        assert_int_equal(service_cursor_open(topics[i], NULL, NULL, &cursors[i], NULL),
                         i < CONSUMERS ? WALRUS_OK : WALRUS_E_NO_MEMORY);
    }
    close(client_greet());
    for (unsigned i = 0; i <= CONSUMERS; i++) {
        if (i < CONSUMERS)
            assert_int_equal(service_cursor_close(cursors[i], NULL), WALRUS_OK);
        service_topic_close(topics[i]);
        (void)service_close(services[i], NULL);
    }
    rig_wait_until_alone();
    assert_int_equal(rig_server.consumers, 0);
}

static void there_is_an_end_to_clients(void **state)
{
    (void)state;
    int fds[CLIENTS];
    struct wire_reader reply;
    uint8_t *body;
    for (unsigned i = 0; i < CLIENTS; i++) {
        fds[i] = client_greet();
    }
    int fd = client_connect();
    assert_int_equal(client_receive(fd, &body, &reply), WALRUS_E_NO_MEMORY);
    free(body);
    close(fd);
    close(fds[7]);
    for (int code = -1; code != WALRUS_OK; usleep(1000)) {
        struct buffer request = {0};
        fds[7] = client_connect();
        wire_put_number(&request, CONTROL_VERSION);
        if (client_send(fds[7], CONTROL_HELLO, &request)) {
            code = client_receive(fds[7], &body, &reply);
            free(body);
        }
        if (code != WALRUS_OK) {
            close(fds[7]);
        }
        buffer_free(&request);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
}

static void ignore_change(void *context)
{
    (void)context;
}

static void watches_take_no_place_of_a_client(void **state)
{
    (void)state;
    const struct walrus_options options = rig_log_options();
    struct service_watch *watches[CLIENTS + 1];
    struct service *service = NULL;
    struct service_topic *topic = NULL;
    int fds[CLIENTS - 2]; /* the refused watch may not have left yet */
    unsigned count = 0;
    limit_files((rlim_t)2 * FILES);
    assert_int_equal(service_open_served(&options, &service, NULL), WALRUS_OK);
    assert_int_equal(service_topic_open(service, "t", WALRUS_CREATE, NULL, &topic, NULL), WALRUS_OK);
    for (; count < CLIENTS; count++)
        assert_int_equal(service_watch_create(topic, ignore_change, NULL, &watches[count], NULL), WALRUS_OK);
    assert_int_equal(service_watch_create(topic, ignore_change, NULL, &watches[count], NULL), WALRUS_E_TOO_MANY);
    for (unsigned i = 0; i < CLIENTS - 2; i++)
        fds[i] = client_greet();
    for (unsigned i = 0; i < CLIENTS - 2; i++)
        close(fds[i]);
    while (count > 0)
        service_watch_destroy(watches[--count]);
    service_topic_close(topic);
    (void)service_close(service, NULL);
    rig_wait_until_alone();
    assert_int_equal(rig_server.watches, 0);
    limit_files(FILES);
}

static void there_is_an_end_to_handles(void **state)
{
    (void)state;
    struct buffer request = {0};
    uint64_t number = 0;
    int code = WALRUS_OK;
    unsigned count = 0;
    int fd = client_greet();
    (void)client_open_topic(fd, "t");
    for (; code == WALRUS_OK && count <= HANDLES_MAX; count++) {
        code = client_try_topic(fd, "t", 0, &number);
    }
    assert_int_equal(code, WALRUS_E_TOO_MANY);
    assert_int_equal(count, HANDLES_MAX);
    client_begin(&request, READ_OPERATION(QUERY_TOPIC_CLOSE), FIELD_TOPIC);
    wire_put_number(&request, 17);
    assert_int_equal(client_ask(fd, CONTROL_OPERATE, &request, NULL), WALRUS_OK);
    assert_int_equal(client_try_topic(fd, "t", 0, &number), WALRUS_OK);
    assert_int_equal(number, 17);
    buffer_free(&request);
    close(fd);
}

static void a_stale_socket_is_replaced_and_nothing_else(void **state)
{
    (void)state;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat st;
    control_server_stop(&rig_server);
    snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", rig_directory, CONTROL_SOCKET_NAME);
    assert_int_equal(stat(address.sun_path, &st), -1);
    int stale = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(stale, (struct sockaddr *)&address, sizeof address), 0);
    close(stale);
    assert_int_equal(client_try_to_connect(), -1);
    assert_int_equal(control_server_start(&rig_server, rig_log, rig_directory, false), 0);
    rig_still_serves();
    control_server_stop(&rig_server);

    int file = open(address.sun_path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    assert_true(file >= 0);
    close(file);
    assert_int_equal(control_server_start(&rig_server, rig_log, rig_directory, false), EEXIST);
    assert_int_equal(stat(address.sun_path, &st), 0);
    assert_true(S_ISREG(st.st_mode));
    control_server_stop(&rig_server); /* of what did not start: nothing */
}

static int read_cursor_with(int fd, uint64_t cursor, unsigned flags)
{
    const struct walrus_read_limits limits = {.max_entries = 10};
    struct buffer request = {0};
    client_begin(&request, flags == WALRUS_PEEK ? READ_OPERATION(QUERY_CURSOR_PEEK) : MUTATION_CURSOR_READ,
                 FIELD_CURSOR | FIELD_FLAGS | FIELD_LIMITS);
    wire_put_number(&request, cursor);
    wire_put_number(&request, flags);
    row_put(&request, &row_limits, &limits);
    int code = client_ask(fd, CONTROL_OPERATE, &request, NULL);
    buffer_free(&request);
    return code;
}

/* The daemon refuses these before it looks at their fields, so zeros will do. */
static void assert_changes_are_refused(int fd, uint64_t topic)
{
    static const unsigned changes[] = {
        MUTATION_TOPIC_DELETE, MUTATION_TOPIC_TRIM,      MUTATION_TOPIC_CONFIGURE, MUTATION_APPEND,
        MUTATION_APPEND_TOPICS, MUTATION_GROUP_CREATE,   MUTATION_GROUP_CONFIGURE, MUTATION_GROUP_DELETE,
        MUTATION_CURSOR_TAKE,  MUTATION_CURSOR_SET,      MUTATION_CURSOR_SKIP,     MUTATION_CURSOR_DELETE,
        MUTATION_ACKNOWLEDGE,  MUTATION_FORGET_DAMAGED,  MUTATION_NAMESPACE_REMOVE};
    struct service_topic named = {.number = topic};
    struct service_cursor cursor = {.number = client_open_cursor(fd, topic, WALRUS_STRICTLY_AT_ONCE)};
    struct buffer bytes = {0};
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        struct operation_request request;
        request_from_mutation(&request, &(struct mutation){changes[i], .topic = &named, .cursor = &cursor,
                                                           .holder.number = 1, .name = "t", .has_settings = true});
        request_encode(&bytes, &request);
        assert_int_equal(client_ask(fd, CONTROL_OPERATE, &bytes, NULL), WALRUS_E_READ_ONLY);
    }
    buffer_free(&bytes);
}

static void what_is_served_read_only_stays_as_it_is(void **state)
{
    (void)state;
    uint64_t topic;
    int fd = client_greet();
    client_append(fd, client_open_topic(fd, "t"), "entry");
    close(fd);
    control_server_stop(&rig_server);
    assert_int_equal(control_server_start(&rig_server, rig_log, rig_directory, true), 0);
    fd = client_greet();
    assert_int_equal(client_try_topic(fd, "new", WALRUS_CREATE, &topic), WALRUS_E_READ_ONLY);
    assert_int_equal(client_try_topic(fd, "t", WALRUS_CREATE | WALRUS_EXCLUSIVE, &topic), WALRUS_E_READ_ONLY);
    assert_int_equal(client_try_topic(fd, "t", 0, &topic), WALRUS_OK);
    assert_changes_are_refused(fd, topic);
    for (int mode = WALRUS_STRICTLY_AT_ONCE; mode <= WALRUS_AT_LEAST_ONCE; mode++) {
        uint64_t cursor = client_open_cursor(fd, topic, (enum walrus_consistency_mode)mode);
        assert_int_equal(read_cursor_with(fd, cursor, 0), WALRUS_E_READ_ONLY);
        assert_int_equal(read_cursor_with(fd, cursor, WALRUS_PEEK), WALRUS_OK);
    }
    close(fd);
    rig_wait_until_alone();
    struct walrus_log_info info;
    assert_int_equal(service_log_info(rig_log, &info, NULL), WALRUS_OK);
    assert_int_equal(info.topic_count, 1);
    assert_int_equal(info.appended_entries, 1);
    assert_int_equal(info.checkpoints, 0);
}

/* The log of such a key would have its directory where the socket is to be. */
static void no_log_has_the_sockets_name(void **state)
{
    (void)state;
    struct walrus_options options = rig_log_options();
    struct service *log = NULL;
    options.instance_key = CONTROL_SOCKET_NAME;
    assert_int_equal(service_open_local(&options, &log, NULL), WALRUS_E_INVALID);
}

#define SERVED(test) cmocka_unit_test_setup_teardown(test, rig_start, rig_stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SERVED(the_socket_is_for_its_owner),
        SERVED(a_killed_client_loses_nothing_at_least_once),
        SERVED(no_more_comes_again_than_the_consistency_says),
        SERVED(waiting_ends),
        SERVED(what_is_no_request_ends_the_connection),
        SERVED(promises_cost_nothing),
        SERVED(a_client_that_never_reads_holds_nobody_up),
        SERVED(no_offset_is_guessed_without_the_daemon),
        SERVED(the_last_request_is_answered),
        SERVED(a_new_client_finishes_before_the_daemon_stops),
        SERVED(there_is_an_end_to_clients),
        SERVED(consumers_leave_room_for_other_clients),
        SERVED(watches_take_no_place_of_a_client),
        SERVED(there_is_an_end_to_handles),
        SERVED(a_stale_socket_is_replaced_and_nothing_else),
        SERVED(no_log_has_the_sockets_name),
        SERVED(what_is_served_read_only_stays_as_it_is),
    };
    limit_files(FILES);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
