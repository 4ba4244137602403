/*
 * fuzz_control.c - requests of the control socket, on a log on the simulated disk: each begins with the number of the
 * call and the length of its body. The socket itself is tests/fs/test_control's, the messages fuzz_request.c's.
 */
#include <string.h>
#include <unistd.h>

#include "service/control/control_server.h"
#include "service/control/control_session.h"
#include "service/core/local.h"
#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "store/log/log.h"

/* A log with a topic, closed. */
static struct memory_disk *make_disk(void)
{
    struct memory_disk *disk = memory_disk_create();
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    struct walrus_error error;
    MUST(sample_open(disk, &log, &error) == WALRUS_OK);
    MUST(walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, &error) == WALRUS_OK);
    for (unsigned i = 0; i < 5; i++) {
        MUST(walrus_append(topic, "entry", i, 0, NULL, &error) == WALRUS_OK);
    }
    walrus_topic_close(topic);
    MUST(walrus_close(log, &error) == WALRUS_OK);
    return disk;
}

static struct service *open_service(struct memory_disk *disk)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    struct walrus_log *log = NULL;
    struct service *service = NULL;
    struct walrus_error error;
    MUST(sample_open(disk, &log, &error) == WALRUS_OK);
    MUST(service_create(&backend, NULL, log, 1, &service, &error) == WALRUS_OK);
    return service;
}

/* A wait would find no end here. */
static bool waits(uint8_t call, const uint8_t *body, size_t length)
{
    uint64_t number = call == CONTROL_OPERATE && length >= 8 ? wire_load64(body) : 0;
    return call == CONTROL_WATCH_LOG || call == CONTROL_AWAIT_JOB || number == READ_OPERATION(QUERY_TOPIC_WAIT) ||
           number == READ_OPERATION(QUERY_TOPIC_WATCH);
}

static enum walrus_code ask(struct control_session *session, uint8_t call, const void *body, size_t length)
{
    struct walrus_error error = {0};
    buffer_free(&session->body);
    session->body = (struct buffer){.bytes = malloc(length > 0 ? length : 1), .length = length, .capacity = length};
    MUST(session->body.bytes);
    memcpy(session->body.bytes, body, length);
    buffer_clear(&session->reply);
    session->payload = (struct walrus_slice){0};
    return waits(call, body, length) ? WALRUS_OK : control_execute(session, call, &error);
}

/* A topic and a cursor on it, as numbers 1 and 2. */
static void open_handles(struct control_session *session)
{
    static const uint8_t topic[34] = {READ_OPERATION(QUERY_TOPIC_OPEN), [8] = FIELD_NAME | FIELD_FLAGS, [16] = 1, [24] = 't'};
    static const uint8_t cursor[40] = {
        MUTATION_CURSOR_OPEN, [8] = FIELD_TOPIC | FIELD_NAME, [16] = 1, [24] = 7, [32] = 'd', 'e', 'f', 'a', 'u', 'l', 't'};
    MUST(ask(session, CONTROL_OPERATE, topic, sizeof topic) == WALRUS_OK);
    MUST(ask(session, CONTROL_OPERATE, cursor, sizeof cursor) == WALRUS_OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct memory_disk *base;
    base = base ? base : make_disk();
    struct memory_disk *disk = memory_disk_clone(base);
    struct control_server server = {.service = open_service(disk), .directory_fd = -1, .listen_fd = -1, .stop_fd = -1};
    struct control_session *session = control_session_create(&server, -1);
    struct walrus_error error;
    MUST(session);
    session->greeted = true;
    open_handles(session);
    while (size >= 2) {
        size_t length = data[1] < size - 2 ? data[1] : size - 2;
        (void)ask(session, data[0], data + 2, length);
        data += 2 + length;
        size -= 2 + length;
    }
    control_session_end(session);
    (void)service_close(server.service, &error);
    memory_disk_destroy(disk);
    return 0;
}
