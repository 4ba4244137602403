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

static void ask(struct control_session *session, uint8_t call, const uint8_t *body, size_t length)
{
    struct walrus_error error = {0};
    control_function *function = control_call_function(call);
    if (!function || call == CONTROL_TOPIC_WAIT || call == CONTROL_TOPIC_WATCH) {
        return; /* these wait */
    }
    uint8_t *exact = malloc(length > 0 ? length : 1);
    MUST(exact);
    memcpy(exact, body, length);
    struct control_request request;
    if (control_request_decode(call, exact, length, &request) && control_session_has(session, &request)) {
        session->reply.used = 0;
        session->reply.failed = false;
        session->payload = (struct iovec){0};
        (void)function(session, &request, &error);
    }
    free(exact);
}

/* A topic and a cursor on it, as numbers 1 and 2. */
static void open_handles(struct control_session *session)
{
    struct walrus_error error;
    uint64_t number;
    struct control_handle *handle = control_handle_new(session, &number, &error);
    MUST(handle && service_topic_open(session->server->service, "t", 0, NULL, &handle->topic, &error) == WALRUS_OK);
    struct service_topic *topic = handle->topic;
    handle = control_handle_new(session, &number, &error);
    MUST(handle && service_cursor_open(topic, NULL, NULL, &handle->cursor, &error) == WALRUS_OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct memory_disk *base;
    base = base ? base : make_disk();
    struct memory_disk *disk = memory_disk_clone(base);
    struct control_server server = {.service = open_service(disk), .directory_fd = -1, .listen_fd = -1, .stop_fd = -1};
    struct control_session session = {.server = &server, .fd = -1, .greeted = true};
    struct walrus_error error;
    open_handles(&session);
    while (size >= 2) {
        size_t length = data[1] < size - 2 ? data[1] : size - 2;
        ask(&session, data[0], data + 2, length);
        data += 2 + length;
        size -= 2 + length;
    }
    for (size_t i = 0; i < session.handle_count; i++) {
        if (session.handles[i].topic || session.handles[i].cursor) {
            (void)control_handle_close(&session, &session.handles[i], &error);
        }
    }
    free(session.handles);
    free(session.body);
    control_writer_fini(&session.reply);
    walrus_entries_free(&session.entries);
    (void)service_close(server.service, &error);
    memory_disk_destroy(disk);
    return 0;
}
