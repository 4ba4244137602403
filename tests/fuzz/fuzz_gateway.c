/*
 * fuzz_gateway.c - what a remote client sends after its HELLO, served by the gateway on a log on the simulated disk.
 * The first byte chooses the credential. Each request then begins with its call and the length of its body, one byte
 * each. The call 0 stands for bytes without a header.
 */
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "service/core/local.h"
#include "network/remote/gateway/gateway.h"
#include "network/remote/gateway/session_file.h"
#include "network/remote/protocol/protocol.h"

#define INPUT_BYTES_MAX 8192 /* fits into the socket with its headers */

struct served {
    struct gateway *gateway;
    struct credential credential;
    int fd;
};

static struct service *open_service(struct memory_disk *disk)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    struct walrus_log *log = NULL;
    struct service *service = NULL;
    struct service_topic *topic = NULL;
    struct walrus_error error;
    MUST(sample_open(disk, &log, &error) == WALRUS_OK);
    MUST(service_create(&backend, NULL, log, 1, &service, &error) == WALRUS_OK);
    MUST(service_topic_open(service, "t", WALRUS_CREATE, NULL, &topic, &error) == WALRUS_OK);
    for (unsigned i = 0; i < 5; i++)
        MUST(service_append(topic, "entry", i, 0, NULL, &error) == WALRUS_OK);
    service_topic_close(topic);
    return service;
}

static void *serve(void *argument)
{
    struct served *served = argument;
    struct link link;
    MUST(link_begin(&link, served->fd, NULL, true, 0) == 0);
    gateway_serve(served->gateway, &link, &served->credential);
    link_close(&link);
    return NULL;
}

/* False once the server has ended the connection. Whatever it sends must be whole messages. */
static bool ask(struct link *link, uint8_t call, const void *body, size_t length)
{
    uint8_t bytes[GATEWAY_HEADER_BYTES];
    gateway_header_store(bytes, (struct gateway_header){(uint32_t)length, call, 0, 1});
    if (link_write(link, bytes, call != 0 ? sizeof bytes : 0, LINK_NEVER) != 0 ||
        link_write(link, body, length, LINK_NEVER) != 0 || call == 0)
        return false;
    for (struct gateway_header header = {0}; header.number == 0;) {
        if (link_read(link, bytes, sizeof bytes, LINK_NEVER) != 0)
            return false;
        header = gateway_header_load(bytes);
        uint8_t *reply = malloc((size_t)header.body_bytes + 1);
        MUST(reply != NULL && link_read(link, reply, header.body_bytes, LINK_NEVER) == 0);
        free(reply);
        if (header.number == 0 && header.kind == GATEWAY_PUSH_END)
            return false;
    }
    return true;
}

static void converse(struct gateway *gateway, const uint8_t *data, size_t size)
{
    static const uint8_t hello[136] = {
        GATEWAY_VERSION, [8] = 1, [24] = GATEWAY_IS_CURRENT | GATEWAY_HEAR_CHANGES | GATEWAY_HEAR_APPENDS,
        [32] = GATEWAY_FIRST_SHARD};
    struct served served = {gateway, {"app", RIGHT_ANY & ~data[0], (data[0] & 8) != 0 ? 1000 : CREDENTIAL_NO_ID}};
    struct link link;
    pthread_t thread;
    int fds[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0 && link_begin(&link, fds[0], NULL, false, 0) == 0);
    served.fd = fds[1];
    MUST(pthread_create(&thread, NULL, serve, &served) == 0);
    bool goes_on = ask(&link, GATEWAY_HELLO, hello, sizeof hello);
    MUST(goes_on);
    for (data++, size--; goes_on && size >= 2;) {
        size_t length = data[1] < size - 2 ? data[1] : size - 2;
        goes_on = ask(&link, data[0], data + 2, length);
        data += 2 + length;
        size -= 2 + length;
    }
    link_close(&link);
    MUST(pthread_join(thread, NULL) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const atomic_bool read_only;
    char directory[] = "/tmp/walrus-fuzz-gateway-XXXXXX";
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;
    MUST(mkdtemp(directory) != NULL);
    struct memory_disk *disk = memory_disk_create();
    const struct gateway_config config = {.service = open_service(disk),
                                          .directory_fd = open(directory, O_RDONLY | O_DIRECTORY),
                                          .read_only = &read_only,
                                          .claim_timeout_ms = 600000,
                                          .request_timeout_ms = 600000};
    struct gateway *gateway = NULL;
    struct session_file *sessions = NULL;
    struct walrus_error error;
    MUST(gateway_start(&config, &gateway, &error) == WALRUS_OK);
    converse(gateway, data, size);
    gateway_stop(gateway);
    /* A restart must accept whatever the client has left in the session file. */
    MUST(session_file_open(config.service, config.directory_fd, &sessions, &error) == WALRUS_OK);
    session_file_close(sessions);
    (void)service_close(config.service, &error);
    gateway_free(gateway);
    MUST(unlinkat(config.directory_fd, SESSION_FILE_NAME, 0) == 0 && close(config.directory_fd) == 0 &&
         rmdir(directory) == 0);
    memory_disk_destroy(disk);
    return 0;
}
