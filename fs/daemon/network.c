#include "fs/daemon/network.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <unistd.h>

#include "build_features.h"
#include "fs/daemon/kafka.h"
#include "fs/daemon/network_options.h"
#include "fs/node_options.h"
#include "fs/process/option_values.h"
#include "fs/process/workers.h"
#include "fs/reclaim.h"
#include "fs/daemon/serve_settings.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/machine/segments.h"
#include "network/cluster/node/cluster_node.h"
#include "network/cluster/node/shard_metrics.h"
#include "service/net/listener.h"
#include "service/net/local_user.h"

#define CONFIGURE_RETRY_MS 250U

/* A daemon serves one log, so it has one of these. */
static struct network {
    struct serve_settings settings;
    struct link_key *key;
    struct cluster_node *node; /* NULL without a cluster */
    struct node_options options;
    struct text_server *text;
    pthread_t configurer;
    bool has_configurer;
    atomic_bool stopping;
} network;

static bool is_enabled(const struct fs_options *options)
{
    return options_extra(options, "serve") != NULL;
}

/* ---- before the sandbox ---- */

static int check_build(const struct fs_options *options)
{
#ifndef WALRUS_CLUSTER
    bool is_node = options_extra(options, "node-id") != NULL;
    if (is_node || options_extra(options, "cluster-key") != NULL) {
        report("cannot use %s: walrus was built without clusters and TLS; build it with libraft 0.22.1, libuv and "
               "OpenSSL",
               is_node ? "--node-id" : "--cluster-key");
        return EX_UNAVAILABLE;
    }
#endif
    return kafka_check_build(options);
}

static int open_port(const char *what, const char *flag, const char *address, int *fd, bool *is_loopback)
{
    struct walrus_error error;
    if (address_listen(address, fd, is_loopback, &error) != WALRUS_OK) {
        report("%s; choose another address for the %s port with --%s-port or --%s-host", error.message, what, flag,
               flag);
        return EX_UNAVAILABLE;
    }
    if (*is_loopback || network.key != NULL || network.settings.insecure)
        return 0;
    report("other machines can reach the %s port %s; use --cluster-key FILE to protect it, or --insecure to leave it "
           "open to anyone",
           what, address);
    return EX_USAGE;
}

static int prepare(struct server *server, struct sandbox_rules *rules)
{
    struct serve_settings *settings = &network.settings;
    struct walrus_error error;
    struct rlimit files;
    bool is_loopback = false;
    enum walrus_code code = serve_settings_read(server->options, settings, &error);
    settings->text.fd = settings->cluster.listen_fd = -1;
    if (code == WALRUS_OK && settings->key_path != NULL)
        code = link_key_load(settings->key_path, &network.key, &error);
    if (code != WALRUS_OK) {
        report("%s", error.message);
        return code == WALRUS_E_INVALID ? EX_USAGE : server_exit_code(&error);
    }
    say_configure(getenv("RUST_LOG"));
    (void)signal(SIGPIPE, SIG_IGN);
    /* Clients must not use up the descriptors that the log needs. */
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
        if (settings->text.connections_max > files.rlim_max / 2)
            settings->text.connections_max = (unsigned)(files.rlim_max / 2);
    }
    local_users_admit(rules->data_dir, option_has_fuse_flag(server->options, "allow_other"));
    const char *problem = local_users_open();
    if (problem != nullptr && !settings->insecure && !settings->requires_credential) {
        report("cannot tell the users of local clients: %s, or use --cluster-key and --require-credential", problem);
        return EX_UNAVAILABLE;
    }
    int status = open_port("client", "client", settings->client_address, &settings->text.fd, &is_loopback);
    if (status == 0)
        settings->text.twin_fd = listener_open_twin(settings->text.fd, options_extra(server->options, "client-host"));
    settings->text.key = network.key;
    settings->text.admits_plain = (is_loopback || settings->insecure) && !settings->requires_credential;
    settings->text.checks_local_users = settings->text.admits_plain && !settings->insecure;
    settings->text.explains_refusal = settings->requires_credential;
    if (status == 0)
        status = kafka_prepare(settings, network.key);
    if (status != 0 || settings->cluster.node_id == 0)
        return status;
    rules->connects = true;
    rules->moves_files = true;
    /* All replicas share libuv's pool, and a sync occupies one of its threads. */
    (void)setenv("UV_THREADPOOL_SIZE", "16", 0);
    settings->cluster.key = network.key;
    settings->cluster.checks_local_users = network.key == NULL && !settings->insecure;
    status = open_port("Raft", "raft", settings->raft_address, &settings->cluster.listen_fd, &is_loopback);
    if (status == 0)
        address_warn_if_unreachable(settings->cluster.listen_fd, settings->raft_address, settings->cluster.address,
                                    "--raft-host");
    return status;
}

static void finish(struct server *server)
{
    (void)server;
    if (network.settings.text.fd >= 0)
        close(network.settings.text.fd);
    if (network.settings.text.twin_fd > 0)
        close(network.settings.text.twin_fd);
    if (network.settings.cluster.listen_fd >= 0)
        close(network.settings.cluster.listen_fd);
    kafka_finish();
    if (network.node == NULL)
        gateway_free(network.settings.text.gateway);
    cluster_node_free(network.node);
    link_key_free(network.key);
}

/* ---- the cluster ---- */

static void on_failed(void *context, const struct walrus_error *error)
{
    server_stop(context, error != NULL ? server_exit_code(error) : 0);
}

/* The signals are blocked, and nothing waits for them until the log is open. */
static bool is_cancelled(void *context)
{
    sigset_t pending;
    (void)context;
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1);
}

/* A shard without a majority must not use up the mount's workers. */
static void on_waiting(void *context)
{
    (void)context;
    (void)workers_relieve();
}

/* A port that listens on all addresses is shown with the host by which peers know the node. */
static void describe_client_port(struct cluster_config *cluster)
{
    char bound[ADDRESS_MAX];
    address_of(network.settings.text.fd, false, bound);
    const char *port = strrchr(bound, ':');
    const char *host = address_check_reachable(bound, NULL) == WALRUS_OK ? bound : cluster->address;
    (void)snprintf(cluster->client_address, ADDRESS_MAX, "%.*s%s", (int)(strrchr(host, ':') - host), host,
                   port != NULL ? port : "");
}

static struct gateway_config gateway_limits(struct server *server)
{
    return (struct gateway_config){.directory_fd = -1,
                                   .read_only = &server->options->read_only,
                                   .claim_timeout_ms = network.settings.cluster.claim_timeout_ms,
                                   .request_timeout_ms = network.settings.text.request_timeout_ms};
}

static enum walrus_code open_service(struct server *server, struct service **service, struct walrus_error *error)
{
    struct cluster_config *cluster = &network.settings.cluster;
    if (cluster->node_id == 0)
        return WALRUS_OK;
    describe_client_port(cluster);
    cluster->has_mount = server->options->mountpoint != NULL;
    cluster->failed = on_failed;
    cluster->is_cancelled = is_cancelled;
    cluster->waits = on_waiting;
    cluster->context = server;
    cluster->note_new_node = option_record_begin;
    reclaim_tune_malloc_for_cluster();
    const struct gateway_config gateway = gateway_limits(server);
    enum walrus_code code = cluster_node_open(cluster, &gateway, service, &network.node, error);
    if (code != WALRUS_OK)
        return code;
    node_options_init(&network.options, *service, server->options);
    server->node_options = &network.options;
    return WALRUS_OK;
}

/* The replicated log stores retention, undo and compression, so these options take effect once there is a majority. */
static void *configure_log(void *argument)
{
    struct replica_view view;
    struct walrus_error error;
    unsigned changed = 0;
    uint64_t due_ms = 0;
    (void)argument;
    for (; !network.stopping; sleep_ms(20)) {
        cluster_node_view(network.node, &view);
        if (view.leader == 0 || view.stale || monotonic_ms() < due_ms)
            continue;
        if (node_options_apply(&network.options, &changed, &error))
            break;
        due_ms = monotonic_ms() + CONFIGURE_RETRY_MS;
    }
    return NULL;
}

static void add_metrics(struct server *server, struct buffer *text)
{
    (void)server;
    kafka_add_metrics(text);
    if (network.node != NULL)
        shard_metrics_add(network.node, text);
}

static bool is_healthy(struct server *server, struct buffer *problem)
{
    (void)server;
    return network.node == NULL || shard_metrics_is_healthy(network.node, problem);
}

static void add_nodes(struct server *server, json_t *nodes)
{
    (void)server;
    if (network.node != NULL)
        shard_metrics_add_nodes(network.node, nodes);
}

/* ---- the TCP port ---- */

static void report_state(void *context, uint64_t topic_id, uint64_t next_sequence, struct buffer *json)
{
    uint64_t size = network.settings.cluster.segment_entries;
    const struct segments alone = {.size = size != 0 ? size : SEGMENT_ENTRIES_DEFAULT, .founder = 1};
    (void)context;
    if (network.node != NULL)
        cluster_node_describe_topic(network.node, topic_id, next_sequence, json);
    else
        segments_describe(&alone, topic_id, next_sequence, 1, json);
}

/* A server without a cluster describes itself as the leader of one node. */
static void report_metrics(void *context, struct buffer *json)
{
    struct replica_view view = {
        .id = 1, .role = ROLE_LEADER, .leader = 1, .member_count = 1, .members = {{.id = 1, .is_voter = true}}};
    (void)context;
    if (network.node != NULL)
        cluster_node_view(network.node, &view);
    else
        address_of(network.settings.text.fd, false, view.members[0].address);
    view_describe(&view, json);
}

static enum walrus_code refuse_revocation(const struct walrus_slice *argument, struct service_reply *reply,
                                          void *context, struct walrus_error *error)
{
    (void)argument, (void)reply, (void)context;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "this server has no --cluster-key, so it admits no credential");
}

static enum walrus_code start_gateway(struct server *server, struct walrus_error *error)
{
    struct gateway_config config = gateway_limits(server);
    if (network.node != NULL) {
        network.settings.text.gateway = network.key != NULL ? cluster_node_gateway(network.node) : NULL;
        return WALRUS_OK;
    }
    if (network.key == NULL)
        return service_offer(server->service,
                             &(struct service_offer){GATEWAY_REVOKE_REQUEST, .handle = refuse_revocation}, error);
    config.service = server->service;
    config.directory_fd = server->directory_fd;
    return gateway_start(&config, &network.settings.text.gateway, error);
}

static int start(struct server *server)
{
    struct text_server_config *text = &network.settings.text;
    struct walrus_error error;
    char address[ADDRESS_MAX];
    text->service = server->service;
    text->reports = (struct text_reports){.state = report_state, .metrics = report_metrics};
    if (start_gateway(server, &error) != WALRUS_OK || text_server_start(text, &network.text, &error) != WALRUS_OK) {
        gateway_stop(text->gateway);
        report("%s", error.message);
        return EX_OSERR;
    }
    int status = kafka_start(server, network.node, text->gateway);
    if (status != 0) {
        text_server_stop(network.text);
        gateway_stop(text->gateway);
        return status;
    }
    network.has_configurer =
        network.node != NULL && pthread_create(&network.configurer, NULL, configure_log, NULL) == 0;
    address_of(text->fd, false, address);
    say(SAY_INFO, "listening for clients on %s%s", address,
        text->key != NULL && !text->admits_plain ? " with TLS" : "");
    return 0;
}

static void stop(struct server *server)
{
    (void)server;
    network.stopping = true;
    cluster_node_begin_stop(network.node);
    kafka_stop();
    text_server_stop(network.text);
    gateway_stop(network.settings.text.gateway);
    if (network.has_configurer)
        pthread_join(network.configurer, NULL);
}

const struct extension network_extension = {
    .name = "a TCP port",
    .options = serve_option_names,
    .is_enabled = is_enabled,
    .check_build = check_build,
    .prepare = prepare,
    .open_service = open_service,
    .start = start,
    .add_metrics = add_metrics,
    .is_healthy = is_healthy,
    .add_nodes = add_nodes,
    .stop = stop,
    .finish = finish,
};
