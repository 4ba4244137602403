/*
 * fuzz_kafka.c - a connection to the Kafka port. Any bytes get whole replies, in the order of the requests.
 * An input that starts with MEMBERS_MARK has a frame with the groups of a former coordinator before its requests.
 *
 * Each input gets a new server, unless FUZZ_INPUTS_PER_SERVER says otherwise. Long runs need that variable, because a
 * start is slow, and ASan keeps memory for each thread that has ended. A fault may then need the inputs before it too.
 */
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/broker.h"
#include "service/core/local.h"
#include "network/kafka/server/port.h"
#include "service/net/link.h"
#include "service/net/tls.h"
#include "support/random.h"

#define INPUT_MAX 65536 /* fits into the socket */
#define MEMBERS_MARK (-1)
#define LENGTH_BYTES 4
#define INPUTS_MIN 100 /* a server that has had fewer stays, and the groups of an input are left out */
#define TOPICS_MAX 32  /* a server with more is replaced, because each list of topics would be slow */

static struct {
    struct memory_disk *disk;
    struct service *service;
    struct kafka_port *port;
    unsigned long inputs;
} server;

static struct {
    int fd;
    struct buffer replies;
} client;

/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl*, readability-identifier-naming): the linker wants these names */
__typeof__(link_write_some) __real_link_write_some, __wrap_link_write_some;
__typeof__(kafka_wait) __real_kafka_wait, __wrap_kafka_wait;

/* The client reads after each write of the server, so it needs no thread. */
int __wrap_link_write_some(struct link *link, const void *bytes, size_t size, size_t *done, uint64_t deadline_ms)
{
    int status = __real_link_write_some(link, bytes, size, done, deadline_ms);
    MUST(status == 0);
    void *place = buffer_extend(&client.replies, *done);
    MUST(place != NULL && recv(client.fd, place, *done, MSG_WAITALL) == (ssize_t)*done);
    return status;
}

/* The client has closed its end, which cuts each wait short. But a commit, which only looks, would store nothing. */
enum kafka_wakeup __wrap_kafka_wait(struct kafka_waiter *waiter, uint64_t deadline_ms)
{
    return deadline_ms == 0 ? KAFKA_TIMED_OUT : __real_kafka_wait(waiter, deadline_ms);
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl*, readability-identifier-naming) */

static struct kafka_reader next_frame(struct kafka_reader *stream)
{
    struct walrus_slice frame = kafka_get_bytes(stream);
    return (struct kafka_reader){.wire = {frame.data, frame.length, stream->wire.failed}};
}

/* A request may go without a reply. After a SASL handshake, frames may be bare tokens. */
static void check_replies(const uint8_t *data, size_t size, const struct buffer *bytes)
{
    struct kafka_reader requests = {.wire = {.at = data, .left = size}};
    struct kafka_reader replies = {.wire = {.at = bytes->bytes, .left = bytes->length}};
    bool has_headers = true;
    while (replies.wire.left > 0) {
        struct kafka_reader reply = next_frame(&replies);
        int32_t number = kafka_get_i32(&reply);
        MUST(!replies.wire.failed);
        for (bool is_found = !has_headers; !is_found;) {
            struct kafka_reader request = next_frame(&requests);
            has_headers &= kafka_get_i16(&request) != KAFKA_SASL_HANDSHAKE;
            (void)kafka_get_i16(&request);
            is_found = kafka_get_i32(&request) == number;
            MUST(!request.wire.failed && !reply.wire.failed);
        }
    }
}

static void store_members(struct walrus_slice groups)
{
    struct buffer bytes = {0};
    wire_put_number(&bytes, 1);
    wire_put_number(&bytes, realtime_ns() / 1000000);
    buffer_append(&bytes, groups.data, groups.length);
    MUST(service_members_store(server.service, 0, (struct walrus_slice){bytes.bytes, bytes.length}, NULL) == WALRUS_OK);
    buffer_free(&bytes);
}

/* As the mount leaves them: the topic "u" follows the log's settings, and the group "jobs" has finished its second job.
 */
static void fill_log(struct walrus_log *log)
{
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries taken = {0};
    MUST(walrus_topic_open(log, "u", WALRUS_CREATE, NULL, &topic, NULL) == WALRUS_OK);
    MUST(walrus_group_create(log, "jobs", NULL, NULL) == WALRUS_OK);
    MUST(walrus_cursor_open(topic, "jobs", NULL, &cursor, NULL) == WALRUS_OK);
    for (int i = 0; i < 2; i++) {
        MUST(walrus_append(topic, "entry", 5, 0, NULL, NULL) == WALRUS_OK);
        MUST(walrus_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &taken, NULL) == WALRUS_OK);
    }
    MUST(walrus_cursor_acknowledge(cursor, 1, 1, NULL) == WALRUS_OK && walrus_cursor_close(cursor, NULL) == WALRUS_OK);
    walrus_entries_free(&taken);
    walrus_topic_close(topic);
}

static void start_server(struct walrus_slice groups)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    static const atomic_bool read_only;
    static struct link_key *key;
    struct walrus_log *log = NULL;
    say_configure("error");
    MUST(key != NULL || tls_key_create("no input knows this", 19, &key, NULL) == WALRUS_OK);
    server.disk = memory_disk_create();
    MUST(sample_open(server.disk, &log, NULL) == WALRUS_OK);
    fill_log(log);
    MUST(service_create(&backend, NULL, log, 1, &server.service, NULL) == WALRUS_OK);
    if (groups.length > 0)
        store_members(groups);
    const struct kafka_port_config config = {.site = {.service = server.service, .self = {1, 9092, "localhost"}},
                                             .fd = -1,
                                             .cluster_key = key,
                                             .read_only = &read_only,
                                             .request_timeout_ms = 30000};
    MUST(kafka_port_start(&config, &server.port, NULL) == WALRUS_OK);
}

static void stop_server(void)
{
    if (server.port == NULL)
        return;
    kafka_port_stop(server.port);
    MUST(service_close(server.service, NULL) == WALRUS_OK);
    memory_disk_destroy(server.disk);
    memset(&server, 0, sizeof server);
}

static bool is_server_used_up(void)
{
    const char *inputs_max = getenv("FUZZ_INPUTS_PER_SERVER");
    struct walrus_log_info info;
    MUST(service_log_info(server.service, &info, NULL) == WALRUS_OK);
    return inputs_max == NULL || server.inputs >= strtoul(inputs_max, NULL, 10) || info.topic_count > TOPICS_MAX;
}

static void serve(const uint8_t *data, size_t size)
{
    int fds[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0);
    MUST(write(fds[0], data, size) == (ssize_t)size && shutdown(fds[0], SHUT_WR) == 0);
    client.fd = fds[0];
    kafka_port_serve(server.port, fds[1]);
    server.inputs++;
    check_replies(data, size, &client.replies);
    close(fds[0]);
    close(fds[1]);
    buffer_free(&client.replies);
}

/* Leaves `input` at the first request. */
static struct walrus_slice take_groups(struct kafka_reader *input)
{
    struct kafka_reader rest = *input;
    int32_t mark = kafka_get_i32(&rest);
    struct walrus_slice groups = kafka_get_bytes(&rest);
    if (mark != MEMBERS_MARK || groups.length == 0 || rest.wire.failed)
        return (struct walrus_slice){0};
    *input = rest;
    return groups;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kafka_reader input = {.wire = {.at = data, .left = size < INPUT_MAX ? size : INPUT_MAX}};
    struct walrus_slice groups = take_groups(&input);
    if (groups.length > 0 && server.inputs >= INPUTS_MIN)
        stop_server();
    if (server.port == NULL)
        start_server(groups);
    serve(input.wire.at, input.wire.left);
    if (is_server_used_up())
        stop_server();
    return 0;
}

/* ---- mutations ---- */

/* Only libFuzzer has the first of these, and calls the second. */
__attribute__((weak)) size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t size_max);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed);

/* A wrong length ends the connection before any handler runs. So most mutations change one frame, and fix its length.
 */
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    static uint8_t body[INPUT_MAX];
    struct random_source random = {seed};
    struct kafka_reader input = {.wire = {.at = data, .left = size}};
    struct walrus_slice chosen = {0};
    for (uint64_t count = 0; input.wire.left >= LENGTH_BYTES && !input.wire.failed;) {
        struct walrus_slice frame = kafka_get_bytes(&input);
        if (frame.length > 0 && random_below(&random, ++count) == 0)
            chosen = frame;
    }
    if (chosen.length == 0 || size > size_max || size_max > INPUT_MAX || random_percent(&random, 10))
        return LLVMFuzzerMutate(data, size, size_max);
    size_t start = (size_t)((const uint8_t *)chosen.data - data);
    size_t others = size - chosen.length;
    memcpy(body, chosen.data, chosen.length);
    size_t length = LLVMFuzzerMutate(body, chosen.length, size_max - others);
    memmove(data + start + length, data + start + chosen.length, others - start);
    memcpy(data + start, body, length);
    kafka_store32(data + start - LENGTH_BYTES, (uint32_t)length);
    return others + length;
}
