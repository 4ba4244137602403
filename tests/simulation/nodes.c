/* nodes.c - the process of a node: what the daemon and its service manager do around cluster_node_open(). */
#include "tests/simulation/nodes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include <utlist.h>

#include "service/net/listener.h"
#include "network/remote/protocol/protocol.h"
#include "tests/simulation/kernel.h"

#define CLIENTS_MAX 64
#define REQUEST_TIMEOUT_MS 10000
#define FREE_BYTES ((uint64_t)32 << 30)

static bool is_founded;

/* ---- the end of a process ---- */

static void end_process(struct sim_node *node)
{
    struct sim_replica *next = NULL;
    fibers_kill(node);
    network_close_all(node);
    files_unlock_all(node);
    for (struct sim_replica *own = sim.replicas; own != NULL; own = next) {
        next = own->next;
        if (own->node == node)
            DL_DELETE(sim.replicas, own);
    }
    node->state = NODE_DOWN;
    node->node = NULL;
    node->service = NULL;
    node->user_count = 0;
    node->end_count++;
    node->paused_until_ms = 0;
    node->restart_at_ms = sim_now_ms() + sim_spread(8 * sim_election_ms());
    sim_wake(node);
    sim_wake(sim.nodes);
}

void node_crash(struct sim_node *node)
{
    if (node->state == NODE_DOWN)
        return;
    sim_note("node %" PRIu64 " crashes", node->id);
    end_process(node);
}

void node_stop(struct sim_node *node)
{
    node->wants_stop = true;
    sim_wake(node);
}

void node_wipe(struct sim_node *node)
{
    node_crash(node);
    sim_note("node %" PRIu64 " is emptied", node->id);
    power_sync_all(node); /* a power cut must not bring a file back */
    files_remove_tree(node->dir);
}

/* What an operator does with the message of a node that has ended by itself. */
static void handle_failure(struct sim_node *node)
{
    const struct walrus_error *failure = &node->failure;
    if (strstr(failure->message, "was removed") != NULL) {
        SIM_CHECK(node->may_be_removed, "node %" PRIu64 " leaves, but nobody has removed it", node->id);
        node_wipe(node);
        node->is_retired = true;
    } else if (node->may_refuse_start && strstr(failure->message, "empty") != NULL) {
        node_wipe(node);
    } else if (!node->wants_stop && !peer_may_recover(failure->code)) {
        sim_fail("node %" PRIu64 " has failed: %s", node->id, failure->message);
    }
}

/* ---- a process ---- */

static void on_failed(void *context, const struct walrus_error *error)
{
    struct sim_node *node = context;
    if (error != NULL)
        node->failure = *error;
    else
        (void)service_fail(&node->failure, WALRUS_E_INVALID, EINVAL, "it was removed");
    sim_wake(node);
}

static bool is_cancelled(void *context)
{
    return ((struct sim_node *)context)->wants_stop;
}

static void serve_client(int fd, void *context)
{
    const struct credential all = {.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
    const struct sim_node *node = context;
    struct link link = {.fd = fd};
    char magic[GATEWAY_MAGIC_BYTES];
    if (link_read(&link, magic, sizeof magic, LINK_NEVER) == 0)
        gateway_serve(cluster_node_gateway(node->node), &link, &all);
}

static void run_scenario_part(void *argument)
{
    (void)argument;
    sim.scenario->on_start();
}

static void serve(struct sim_node *node)
{
    struct walrus_error error;
    struct listener *listener = NULL;
    const struct listener_config listening = {.fd = network_listen(node->config.client_address),
                                              .name = "walrus-client",
                                              .connections_max = CLIENTS_MAX,
                                              .serve = serve_client,
                                              .context = node};
    SIM_CHECK(listener_start(&listening, &listener, &error) == WALRUS_OK, "%s", error.message);
    node->state = NODE_RUNNING;
    is_founded = true;
    sim_wake(sim.nodes);
    clients_start_on(node);
    if (sim.scenario->on_start != NULL)
        sim_spawn(node, "scenario", run_scenario_part, NULL);
    while (!node->wants_stop && node->failure.code == WALRUS_OK)
        (void)sim_wait(node, SIM_NEVER);
    sim_note("the node stops");
    node->state = NODE_STOPPING;
    cluster_node_begin_stop(node->node);
    listener_stop(listener);
    while (node->user_count > 0)
        (void)sim_wait(node, SIM_NEVER);
    (void)service_close(node->service, NULL);
}

static void run_process(void *argument)
{
    static const atomic_bool read_only;
    struct sim_node *node = argument;
    struct service *service = NULL;
    struct walrus_error error;
    const struct gateway_config gateway = {.directory_fd = -1,
                                           .read_only = &read_only,
                                           .claim_timeout_ms = node->config.claim_timeout_ms,
                                           .request_timeout_ms = REQUEST_TIMEOUT_MS};
    (void)mkdir(node->dir, 0700);
    node->config.listen_fd = network_listen(node->config.address);
    if (cluster_node_open(&node->config, &gateway, &service, &node->node, &error) == WALRUS_OK) {
        node->service = service;
        serve(node);
    } else if (node->failure.code == WALRUS_OK) {
        node->failure = error;
    }
    sim_note("the node has ended: %s", node->failure.message);
    cluster_node_free(node->node);
    end_process(node);
    if (node->failure.code != WALRUS_OK)
        handle_failure(node);
}

/* Only the first node may found the cluster, until it has run once. */
static void choose_seeds(struct sim_node *node)
{
    struct cluster_config *config = &node->config;
    config->must_join = node->id != 1 || is_founded;
    config->seed_count = 0;
    FOR_EACH_NODE(other)
    {
        if (config->must_join && other != node && !other->is_retired)
            config->seeds[config->seed_count++] = other->config.address;
    }
}

void node_start(struct sim_node *node)
{
    SIM_CHECK(node->state == NODE_DOWN, "node %" PRIu64 " is started twice", node->id);
    sim_note("node %" PRIu64 " starts", node->id);
    sim_count("starts of a node");
    node->state = NODE_STARTING;
    node->is_retired = node->is_unplugged = node->wants_stop = false;
    node->failure = (struct walrus_error){0};
    if (!node->keeps_seeds)
        choose_seeds(node);
    sim_spawn(node, "main", run_process, node);
}

static void restart_nodes(void *argument)
{
    (void)argument;
    for (;;) {
        FOR_EACH_NODE(node)
        {
            if (node->state == NODE_DOWN && !node->is_retired && sim_now_ms() >= node->restart_at_ms)
                node_start(node);
        }
        (void)sim_wait(sim.nodes, sim_now_ms() + sim_election_ms() / 4);
    }
}

void nodes_create(void)
{
    FOR_EACH_NODE(node)
    {
        struct cluster_config *config = &node->config;
        node->id = (uint64_t)(node - sim.nodes) + 1;
        node->is_retired = true;
        node->free_bytes = FREE_BYTES;
        node->sync_ns = sim.settings.sync_ns;
        (void)snprintf(node->dir, sizeof node->dir, "%s/%" PRIu64, sim.dir, node->id);
        *config = sim.settings.config;
        config->node_id = node->id;
        config->log.data_dir = node->dir;
        config->log.block_bytes_max = 4096U
                                      << (2 * (node->id % 3)); /* replicas may lay their entries out differently */
        if (sim.settings.remote_client_count > 0)
            config->key = (const struct link_key *)node; /* any address will do, because network.c ignores it */
        config->failed = on_failed;
        config->is_cancelled = is_cancelled;
        config->context = node;
        (void)snprintf(config->address, ADDRESS_MAX, "node%" PRIu64 ":1", node->id);
        (void)snprintf(config->client_address, ADDRESS_MAX, "node%" PRIu64 ":2", node->id);
    }
    sim_spawn(NULL, "restarts", restart_nodes, NULL);
}

/* ---- using a node ---- */

bool node_enter(struct sim_node *node)
{
    SIM_CHECK(sim_own_node() == node, "only a fiber of node %" PRIu64 " may use it", node->id);
    if (node->state != NODE_RUNNING)
        return false;
    node->user_count++;
    return true;
}

void node_leave(struct sim_node *node)
{
    node->user_count--;
    sim_wake(node);
}

struct visit {
    void (*run)(struct sim_node *node, void *argument);
    void *argument;
    bool has_ended, has_run;
};

static void run_visit(void *argument)
{
    struct visit *visit = argument;
    struct sim_node *node = sim_own_node();
    if (node_enter(node)) {
        visit->run(node, visit->argument);
        visit->has_run = true;
        node_leave(node);
    }
    visit->has_ended = true;
    sim_wake(node);
}

bool node_run(struct sim_node *node, void (*run)(struct sim_node *node, void *argument), void *argument)
{
    struct visit visit = {run, argument};
    uint64_t end_count = node->end_count;
    SIM_CHECK(sim_own_node() == NULL, "a fiber that can die must not wait for another");
    if (node->state != NODE_RUNNING)
        return false;
    sim_spawn(node, "visit", run_visit, &visit);
    while (!visit.has_ended && node->end_count == end_count)
        (void)sim_wait(node, SIM_NEVER);
    return visit.has_run;
}

struct named_request {
    const char *name;
    struct walrus_slice argument;
    struct service_reply reply;
    struct walrus_error error;
    enum walrus_code code;
};

static void ask(struct sim_node *node, void *argument)
{
    struct named_request *request = argument;
    request->code = service_request(node->service, request->name, &request->argument, &request->reply, &request->error);
}

enum walrus_code node_request(struct sim_node *node, const char *name, const char *argument,
                              struct service_reply *reply, struct walrus_error *error)
{
    const char *text = argument != NULL ? argument : "";
    struct named_request request = {.name = name, .argument = {text, strlen(text)}};
    sim_note("node %" PRIu64 " is asked: %s %s", node->id, name, text);
    if (!node_run(node, ask, &request))
        request.code = service_fail(&request.error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "the node does not run");
    sim_note("node %" PRIu64 " answers %s %s: %s", node->id, name, text,
             request.code == WALRUS_OK ? "done" : request.error.message);
    if (request.code != WALRUS_OK && error != NULL)
        *error = request.error;
    if (reply != NULL)
        *reply = request.reply;
    else if (request.code == WALRUS_OK)
        free(request.reply.data);
    return request.code;
}

struct sim_node *node_pick_running(void)
{
    struct sim_node *chosen = NULL;
    unsigned count = 0;
    FOR_EACH_NODE(node)
    {
        if (node->state == NODE_RUNNING && sim_below(++count) == 0)
            chosen = node;
    }
    return chosen;
}
