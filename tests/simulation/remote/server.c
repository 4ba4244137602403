/* server.c - a server without a cluster. Its machine comes after the run's nodes, so no common check looks at it. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>

#include "service/base/crc.h"
#include "service/net/listener.h"
#include "network/remote/gateway/session_file.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/remote/remote.h"

#define RECORD_HEADER_BYTES 16
#define TABLE_BYTES_MAX 65536
#define AT_BOOT_ID 44 /* a byte in the middle of it */

static struct sim_node *const machine = &sim.nodes[SIM_NODES_MAX - 1];
static enum server_stop next_stop;
static bool has_stopped;
static const struct walrus_announcer *session_file_announcer;

/* ---- stops ---- */

static void pass(enum server_stop stop)
{
    has_stopped = has_stopped || stop == next_stop;
    while (stop == next_stop)
        (void)sim_wait(&next_stop, SIM_NEVER);
}

static void hear_change(const struct mutation *mutation, void *context)
{
    (void)mutation, (void)context;
    pass(STOP_AFTER_CHANGE);
}

static enum walrus_code announce(const struct walrus_append_place *place, void *context, struct walrus_error *error)
{
    (void)context;
    enum walrus_code code = session_file_announcer->announce(place, session_file_announcer->context, error);
    if (place->is_last)
        pass(STOP_AFTER_INTENT);
    return code;
}

REPLACE(const struct walrus_announcer *, walrus_announcer_use, const struct walrus_announcer *announcer)
{
    static const struct walrus_announcer stopping = {announce};
    if (announcer == NULL || next_stop != STOP_AFTER_INTENT)
        return REAL(walrus_announcer_use)(announcer);
    session_file_announcer = announcer;
    return REAL(walrus_announcer_use)(&stopping);
}

static void pause_changes(struct sim_node *node, void *argument)
{
    (void)argument;
    service_pause(node->service);
}

void server_stop_at(enum server_stop stop)
{
    next_stop = stop;
    has_stopped = false;
    if (stop == STOP_BEFORE_CHANGE)
        (void)node_run(machine, pause_changes, NULL);
}

bool server_has_stopped(void)
{
    return has_stopped;
}

/* ---- the process ---- */

static void serve_client(int fd, void *gateway)
{
    struct link link = {.fd = fd};
    char magic[GATEWAY_MAGIC_BYTES];
    if (link_read(&link, magic, sizeof magic, LINK_NEVER) == 0)
        gateway_serve(gateway, &link, &network_caller(fd)->credential);
}

static void serve(void)
{
    static const atomic_bool read_only;
    struct gateway *gateway = NULL;
    struct listener *listener = NULL;
    struct walrus_error error;
    const struct gateway_config config = {.service = machine->service,
                                          .directory_fd = open(machine->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                                          .read_only = &read_only,
                                          .claim_timeout_ms = REMOTE_CLAIM_MS,
                                          .request_timeout_ms = 10000};
    SIM_CHECK(gateway_start(&config, &gateway, &error) == WALRUS_OK &&
                  service_listen(machine->service, CHANGE_ANY, hear_change, NULL, &error) == WALRUS_OK,
              "the server does not start: %s", error.message);
    const struct listener_config listening = {.fd = network_listen(machine->config.client_address),
                                              .name = "walrus-client",
                                              .connections_max = 64,
                                              .serve = serve_client,
                                              .context = gateway};
    SIM_CHECK(listener_start(&listening, &listener, &error) == WALRUS_OK, "%s", error.message);
}

static void run_process(void *serves)
{
    struct walrus_error error;
    (void)mkdir(machine->dir, 0700);
    SIM_CHECK(service_open_local(&machine->config.log, &machine->service, &error) == WALRUS_OK,
              "the server cannot open its log: %s", error.message);
    if (serves != NULL)
        serve();
    machine->state = NODE_RUNNING;
    for (;;)
        (void)sim_wait(&next_stop, SIM_NEVER);
}

static void start(bool serves)
{
    sim_note("the single server starts");
    next_stop = STOP_NOWHERE;
    machine->state = NODE_STARTING;
    sim_spawn(machine, "main", run_process, serves ? machine : NULL);
    DRILL_AWAIT(machine->state == NODE_RUNNING, CALLER_BOUND_MS, "the server does not start");
}

void server_start(void)
{
    start(true);
}

void server_start_local(void)
{
    start(false);
}

struct sim_node *server_create(void)
{
    *machine = (struct sim_node){.id = SIM_NODES_MAX,
                                 .config = sim.settings.config,
                                 .free_bytes = sim.nodes[0].free_bytes,
                                 .sync_ns = sim.settings.sync_ns};
    (void)snprintf(machine->dir, sizeof machine->dir, "%s/server", sim.dir);
    (void)snprintf(machine->config.client_address, ADDRESS_MAX, "node%d:2", SIM_NODES_MAX);
    machine->config.log.data_dir = machine->dir;
    return machine;
}

/* The boot id is the real machine's, so this changes the one that the file has stored. */
void server_reboot(void)
{
    static uint8_t bytes[TABLE_BYTES_MAX];
    char path[sizeof machine->dir + sizeof "/" SESSION_FILE_NAME];
    (void)snprintf(path, sizeof path, "%s/" SESSION_FILE_NAME, machine->dir);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    SIM_CHECK(read(fd, bytes, sizeof bytes) > AT_BOOT_ID, "the server has no session file");
    const size_t size = RECORD_HEADER_BYTES + wire_load64(bytes);
    SIM_CHECK(size <= sizeof bytes, "the session file's table is too large");
    bytes[AT_BOOT_ID] = '!';
    wire_store64(bytes + 8, crc64_sum(0, bytes + RECORD_HEADER_BYTES, size - RECORD_HEADER_BYTES));
    SIM_CHECK(pwrite(fd, bytes, size, 0) == (ssize_t)size && ftruncate(fd, (off_t)size) == 0, "cannot change %s", path);
    close(fd);
}
