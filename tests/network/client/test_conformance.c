/* Runs the conformance tests against the client, which reaches a gateway in this process over TLS on loopback. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "network/remote/gateway/gateway.h"
#include "network/remote/protocol/protocol.h"
#include "service/net/listener.h"
#include "service/net/tls.h"
#include "network/remote/router/remote_router.h"
#include "tests/service/conformance/conformance.h"

#include "tests/service/conformance/cases.h"

#define PATIENCE_MS 60000

static struct link_key *key;
static struct service *served;
static struct gateway *gateway;
static struct listener *listener;
static int listen_fd;
static int directory_fd;

static void serve_client(int fd, void *context)
{
    struct credential credential;
    struct link link;
    char magic[GATEWAY_MAGIC_BYTES];
    (void)context;
    if (link_admit(&link, fd, key, monotonic_ms() + PATIENCE_MS) == 0 && credential_of_link(&link, &credential) &&
        link_read(&link, magic, sizeof magic, monotonic_ms() + PATIENCE_MS) == 0)
        gateway_serve(gateway, &link, &credential);
    link_end(&link);
}

static struct service *open_client(const struct walrus_options *options)
{
    static const atomic_bool read_only;
    static char url[ADDRESS_MAX + sizeof CLIENT_SCHEME];
    char address[ADDRESS_MAX];
    struct service *opened = NULL;
    bool is_loopback;
    OK(service_open_local(options, &served, &error));
    directory_fd = open(options->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct gateway_config config = {.service = served,
                                          .directory_fd = directory_fd,
                                          .read_only = &read_only,
                                          .claim_timeout_ms = PATIENCE_MS,
                                          .request_timeout_ms = PATIENCE_MS};
    OK(gateway_start(&config, &gateway, &error));
    OK(address_listen("127.0.0.1:0", &listen_fd, &is_loopback, &error));
    const struct listener_config port = {.fd = listen_fd, .name = "test", .connections_max = 4, .serve = serve_client};
    OK(listener_start(&port, &listener, &error));
    address_of(listen_fd, false, address);
    (void)snprintf(url, sizeof url, CLIENT_SCHEME "%s", address);
    OK(service_open_client(&(struct client_config){.url = url, .key = key, .timeout_ms = PATIENCE_MS}, &opened,
                           &error));
    return opened;
}

static void close_client(struct service *opened)
{
    OK(service_close(opened, &error));
    listener_stop(listener);
    gateway_stop(gateway);
    OK(service_close(served, &error));
    gateway_free(gateway);
    close(listen_fd);
    close(directory_fd);
}

static struct service *served_service(void)
{
    return served;
}

int main(void)
{
    static const char secret[] = "a cluster key that only this test uses";
    static const struct conformance_backend backend = {"client", open_client, close_client, served_service};
    (void)signal(SIGPIPE, SIG_IGN);
    if (tls_key_create(secret, sizeof secret, &key, NULL) != WALRUS_OK)
        return EXIT_FAILURE;
    int failed = conformance_run(&backend);
    link_key_free(key);
    return failed != 0;
}
