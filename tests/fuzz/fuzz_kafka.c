/*
 * fuzz_kafka.c - a connection to the Kafka port. Any bytes get whole replies, in the order of the requests.
 * An input that starts with MEMBERS_MARK has a frame with the groups of a former coordinator before its requests.
 */
#include <sys/socket.h>
#include <unistd.h>

#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/broker.h"
#include "service/core/local.h"
#include "service/kafka/server/port.h"
#include "service/net/tls.h"

#define INPUT_MAX 65536 /* fits into the socket */
#define MEMBERS_MARK (-1)

struct reader {
    int fd;
    struct buffer replies;
};

static void *read_replies(void *argument)
{
    struct reader *reader = argument;
    uint8_t bytes[4096];
    for (ssize_t got; (got = read(reader->fd, bytes, sizeof bytes)) > 0;)
        buffer_append(&reader->replies, bytes, (size_t)got);
    return NULL;
}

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

/* Returns the number of bytes that it has used. */
static size_t store_members(struct service *service, const uint8_t *data, size_t size)
{
    struct kafka_reader input = {.wire = {.at = data, .left = size}};
    struct buffer bytes = {0};
    int32_t mark = kafka_get_i32(&input);
    struct walrus_slice groups = kafka_get_bytes(&input);
    if (mark != MEMBERS_MARK || groups.length == 0 || input.wire.failed)
        return 0;
    wire_put_number(&bytes, 1);
    wire_put_number(&bytes, realtime_ns() / 1000000);
    buffer_append(&bytes, groups.data, groups.length);
    MUST(service_members_store(service, 0, (struct walrus_slice){bytes.bytes, bytes.length}, NULL) == WALRUS_OK);
    buffer_free(&bytes);
    return size - input.wire.left;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    static const atomic_bool read_only;
    static struct link_key *key;
    struct kafka_port_config config = {
        .site.self = {1, 9092, "localhost"}, .fd = -1, .read_only = &read_only, .request_timeout_ms = 30000};
    struct memory_disk *disk = memory_disk_create();
    struct walrus_log *log = NULL;
    struct kafka_port *port = NULL;
    struct walrus_error error;
    pthread_t thread;
    int fds[2];
    size = size < INPUT_MAX ? size : INPUT_MAX;
    say_configure("error");
    MUST(key != NULL || tls_key_create("no input knows this", 19, &key, &error) == WALRUS_OK);
    config.cluster_key = key;
    MUST(sample_open(disk, &log, &error) == WALRUS_OK &&
         service_create(&backend, NULL, log, 1, &config.site.service, &error) == WALRUS_OK);
    size_t used = store_members(config.site.service, data, size);
    data += used;
    size -= used;
    MUST(kafka_port_start(&config, &port, &error) == WALRUS_OK);
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0);
    MUST(write(fds[0], data, size) == (ssize_t)size && shutdown(fds[0], SHUT_WR) == 0);
    struct reader reader = {.fd = fds[0]};
    MUST(pthread_create(&thread, NULL, read_replies, &reader) == 0);
    kafka_port_serve(port, fds[1]);
    MUST(shutdown(fds[1], SHUT_WR) == 0 && pthread_join(thread, NULL) == 0);
    check_replies(data, size, &reader.replies);
    close(fds[0]);
    close(fds[1]);
    kafka_port_stop(port);
    MUST(service_close(config.site.service, &error) == WALRUS_OK);
    memory_disk_destroy(disk);
    buffer_free(&reader.replies);
    return 0;
}
