#include "control_rig.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/net/listener.h"

char rig_directory[80];
struct service *rig_log;
struct control_server rig_server;

/* WALRUS_TEST_SEED repeats a run. */
struct random_source rig_seed(void)
{
    uint64_t seed = test_seed();
    print_message("WALRUS_TEST_SEED=%llu\n", (unsigned long long)seed);
    return (struct random_source){.state = seed};
}

static void remove_directory(void)
{
    char command[200];
    snprintf(command, sizeof command, "rm -rf '%s'", rig_directory);
    assert_int_equal(system(command), 0);
}

struct walrus_options rig_log_options(void)
{
    struct walrus_options options;
    assert_int_equal(walrus_options_init(&options, NULL), WALRUS_OK);
    options.data_dir = rig_directory;
    options.instance_key = NULL;
    options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    return options;
}

int rig_start(void **state)
{
    (void)state;
    const char *parent = getenv("TMPDIR");
    bool is_short = parent != NULL && strlen(parent) < 50; /* an address of a socket has room for 107 bytes */
    snprintf(rig_directory, sizeof rig_directory, "%s/walrus-control.XXXXXX", is_short ? parent : "/tmp");
    assert_non_null(mkdtemp(rig_directory));
    struct walrus_options options = rig_log_options();
    struct walrus_error error;
    assert_int_equal(service_open_local(&options, &rig_log, &error), WALRUS_OK);
    assert_int_equal(control_server_start(&rig_server, rig_log, rig_directory, false), 0);
    rig_server.finish_ms = 0;
    return 0;
}

int rig_stop(void **state)
{
    (void)state;
    struct walrus_error error;
    control_server_stop(&rig_server);
    assert_int_equal(atomic_load(&rig_server.large_bytes), 0);
    assert_int_equal(service_close(rig_log, &error), WALRUS_OK);
    remove_directory();
    return 0;
}

/* ---- a client ---------------------------------------------------------------------------------------------------- */

void control_header_encode(const struct control_header *header, uint8_t bytes[CONTROL_HEADER_BYTES])
{
    wire_store32(bytes, header->body_bytes);
    wire_store32(bytes + 4, header->kind);
    wire_store32(bytes + 8, header->flags);
}

void control_header_decode(const uint8_t bytes[CONTROL_HEADER_BYTES], struct control_header *header)
{
    *header = (struct control_header){wire_load32(bytes), wire_load32(bytes + 4), wire_load32(bytes + 8)};
}

int client_try_to_connect(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", rig_directory, CONTROL_SOCKET_NAME);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

int client_connect(void)
{
    int fd = client_try_to_connect();
    assert_true(fd >= 0);
    return fd;
}

bool client_send_bytes(int fd, const void *bytes, size_t length)
{
    while (length > 0) {
        ssize_t sent = send(fd, bytes, length, MSG_NOSIGNAL);
        if (sent <= 0) {
            return false;
        }
        bytes = (const uint8_t *)bytes + sent;
        length -= (size_t)sent;
    }
    return true;
}

bool client_receive_bytes(int fd, void *bytes, size_t length)
{
    while (length > 0) {
        ssize_t got = recv(fd, bytes, length, 0);
        if (got <= 0) {
            return false;
        }
        bytes = (uint8_t *)bytes + got;
        length -= (size_t)got;
    }
    return true;
}

bool client_send(int fd, uint32_t call, const struct buffer *body)
{
    uint8_t head[CONTROL_HEADER_BYTES];
    struct control_header header = {.body_bytes = (uint32_t)body->length, .kind = call};
    control_header_encode(&header, head);
    return client_send_bytes(fd, head, sizeof head) && client_send_bytes(fd, body->bytes, body->length);
}

/* The last part of a reply, whose body is the caller's to free; -1: the daemon ended the connection. */
int client_receive(int fd, uint8_t **body, struct wire_reader *reply)
{
    struct control_header header;
    *body = NULL;
    do {
        uint8_t head[CONTROL_HEADER_BYTES];
        free(*body);
        *body = NULL;
        if (!client_receive_bytes(fd, head, sizeof head)) {
            return -1;
        }
        control_header_decode(head, &header);
        assert_true(header.body_bytes <= CONTROL_BODY_MAX);
        *body = malloc(header.body_bytes + 1u);
        assert_non_null(*body);
        if (!client_receive_bytes(fd, *body, header.body_bytes)) {
            free(*body);
            *body = NULL;
            return -1;
        }
    } while ((header.flags & CONTROL_MORE) != 0);
    *reply = (struct wire_reader){.at = *body, .left = header.body_bytes};
    return (int)header.kind;
}

/* Asks for what is in `request`, which is emptied. The code; the first number of the reply. */
int client_ask(int fd, uint32_t call, struct buffer *request, uint64_t *number)
{
    struct wire_reader reply;
    uint8_t *body;
    assert_true(client_send(fd, call, request));
    request->length = 0;
    int code = client_receive(fd, &body, &reply);
    if (number != NULL && code == WALRUS_OK) {
        *number = wire_number(&reply);
        assert_false(reply.failed);
    }
    free(body);
    return code;
}

int client_greet(void)
{
    struct buffer request = {0};
    uint64_t version;
    int fd = client_connect();
    wire_put_number(&request, CONTROL_VERSION);
    assert_int_equal(client_ask(fd, CONTROL_HELLO, &request, &version), WALRUS_OK);
    assert_int_equal(version, CONTROL_VERSION);
    buffer_free(&request);
    return fd;
}

void client_begin(struct buffer *request, unsigned operation, unsigned fields)
{
    request->length = 0;
    wire_put_number(request, operation);
    wire_put_number(request, fields);
}

int client_try_topic(int fd, const char *name, unsigned flags, uint64_t *topic)
{
    struct buffer request = {0};
    client_begin(&request, (flags & WALRUS_CREATE) != 0 ? MUTATION_TOPIC_CREATE : READ_OPERATION(QUERY_TOPIC_OPEN),
                 FIELD_NAME | FIELD_FLAGS);
    row_put_text(&request, name);
    wire_put_number(&request, flags);
    int code = client_ask(fd, CONTROL_OPERATE, &request, topic);
    buffer_free(&request);
    return code;
}

uint64_t client_open_topic(int fd, const char *name)
{
    uint64_t topic = 0;
    assert_int_equal(client_try_topic(fd, name, WALRUS_CREATE, &topic), WALRUS_OK);
    return topic;
}

uint64_t client_open_cursor(int fd, uint64_t topic, enum walrus_consistency_mode mode)
{
    const struct walrus_consistency consistency = {.mode = mode,
                                                   .interval_entries = mode == WALRUS_AT_LEAST_ONCE ? 100 : 0};
    struct buffer request = {0};
    uint64_t cursor;
    client_begin(&request, MUTATION_CURSOR_OPEN, FIELD_TOPIC | FIELD_NAME | FIELD_CONSISTENCY);
    wire_put_number(&request, topic);
    row_put_text(&request, "default");
    row_put(&request, &row_consistency, &consistency);
    assert_int_equal(client_ask(fd, CONTROL_OPERATE, &request, &cursor), WALRUS_OK);
    buffer_free(&request);
    return cursor;
}

void client_append(int fd, uint64_t topic, const char *text)
{
    struct buffer request = {0};
    client_begin(&request, MUTATION_APPEND, FIELD_TOPIC | FIELD_FLAGS | FIELD_ENTRIES);
    wire_put_number(&request, topic);
    wire_put_number(&request, 0);
    wire_put_number(&request, 1);
    wire_put_number(&request, strlen(text));
    buffer_append(&request, text, strlen(text));
    assert_int_equal(client_ask(fd, CONTROL_OPERATE, &request, NULL), WALRUS_OK);
    buffer_free(&request);
}

/* Until no client is left: the daemon notices in its own time that one has gone. */
void rig_wait_until_alone(void)
{
    while (listener_count(rig_server.listener) > 0) {
        usleep(1000);
    }
}

void rig_still_serves(void)
{
    int fd = client_greet();
    client_append(fd, client_open_topic(fd, "still"), "serves");
    close(fd);
}
