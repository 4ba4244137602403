#include "fs/daemon/kafka.h"

#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "service/base/say.h"
#include "network/cluster/node/cluster_node.h"
#include "network/kafka/server/port.h"
#include "service/net/listener.h"
#include "service/net/tls.h"
#include "service/report/prometheus.h"

/* A daemon has one Kafka port. */
static struct {
    struct kafka_port_config config;
    struct link_key *certificate;
    struct kafka_port *port;
} kafka = {.config.fd = -1};

int kafka_check_build(const struct fs_options *options)
{
    (void)options;
    return 0;
}

/* A port that listens on all addresses goes by the host that peers use, or else by the machine's name. */
static int choose_advertised(const struct serve_settings *settings)
{
    const struct kafka_settings *own = &settings->kafka;
    struct kafka_broker *self = &kafka.config.site.self;
    struct kafka_broker peers = {0};
    char address[ADDRESS_MAX];
    char machine[HOST_NAME_MAX + 1] = "";
    uint64_t node = MAX(settings->cluster.node_id, 1);
    const char *host = own->advertised_host != NULL ? own->advertised_host : own->host;
    address_of(kafka.config.fd, false, address);
    if (!kafka_broker_parse(node, address, self)) {
        report("--kafka-port needs a --node-id below 2147483648");
        return EX_USAGE;
    }
    if (own->advertised_host == NULL && address_check_reachable(address, NULL) != WALRUS_OK) {
        bool is_node = settings->cluster.node_id != 0 && kafka_broker_parse(node, settings->cluster.address, &peers);
        (void)gethostname(machine, sizeof machine - 1);
        host = is_node ? peers.host : machine;
    }
    address_join(host, (unsigned)self->port, address);
    const char *chosen = address_check_reachable(address, NULL) == WALRUS_OK ? address : host;
    if (address_check_reachable(chosen, NULL) == WALRUS_OK && kafka_broker_parse(node, chosen, self)) {
        address_warn_if_unreachable(kafka.config.fd, own->address, chosen, "--kafka-host");
        return 0;
    }
    report("Kafka clients cannot connect to '%s'; give this machine's DNS name or IP address as --kafka-advertise-host",
           host);
    return EX_USAGE;
}

int kafka_prepare(const struct serve_settings *settings, const struct link_key *cluster_key)
{
    const struct kafka_settings *own = &settings->kafka;
    struct kafka_port_config *config = &kafka.config;
    struct walrus_error error;
    struct rlimit files = {.rlim_cur = RLIM_INFINITY};
    bool is_loopback = false;
    if (own->address[0] == '\0')
        return 0;
    if (own->certificate_path != NULL &&
        tls_key_load_certificate(own->certificate_path, own->key_path, &kafka.certificate, &error) != WALRUS_OK) {
        report("%s", error.message);
        return server_exit_code(&error);
    }
    if (address_listen(own->address, &config->fd, &is_loopback, &error) != WALRUS_OK) {
        report("%s; choose another address for the Kafka port with --kafka-port or --kafka-host", error.message);
        return EX_UNAVAILABLE;
    }
    config->twin_fd = listener_open_twin(config->fd, own->is_default_host ? NULL : own->host);
    bool is_open = is_loopback || settings->insecure;
    if (!is_open && (kafka.certificate == NULL || cluster_key == NULL)) {
        report("other machines can reach the Kafka port %s; use --kafka-cert, --kafka-key and --cluster-key to protect "
               "it, or --insecure to leave it open to anyone",
               own->address);
        return EX_USAGE;
    }
    config->site.is_cluster = settings->cluster.node_id != 0;
    config->site.partitions = (uint32_t)own->partitions;
    config->certificate = kafka.certificate;
    config->cluster_key = cluster_key;
    config->requires_login = !is_open || settings->requires_credential;
    config->checks_local_users = !config->requires_login && !settings->insecure;
    config->idle_timeout_ms = settings->text.idle_timeout_ms;
    config->request_timeout_ms = settings->text.request_timeout_ms;
    /* A connection has two descriptors. The client port may take half of all, and the log needs the last quarter. */
    (void)getrlimit(RLIMIT_NOFILE, &files);
    config->connections_max = (unsigned)MIN(settings->text.connections_max, files.rlim_cur / 8);
    return choose_advertised(settings);
}

static size_t find_holders(void *node, uint64_t shard, uint64_t *nodes)
{
    return cluster_node_holders(node, shard, nodes);
}

int kafka_start(struct server *server, struct cluster_node *node, struct gateway *gateway)
{
    struct kafka_port_config *config = &kafka.config;
    struct walrus_error error;
    struct stat directory = {0};
    char address[ADDRESS_MAX];
    if (config->fd < 0)
        return 0;
    (void)fstat(server->directory_fd, &directory);
    config->cluster_id = node != NULL ? cluster_node_cluster_id(node) : directory.st_ino;
    config->site.find_holders = find_holders;
    config->site.context = node;
    config->site.service = server->service;
    config->gateway = gateway;
    config->read_only = &server->options->read_only;
    if (kafka_port_start(config, &kafka.port, &error) != WALRUS_OK) {
        report("%s", error.message);
        return EX_OSERR;
    }
    address_of(config->fd, false, address);
    say(SAY_INFO, "listening for Kafka clients on %s%s", address, config->certificate != NULL ? " with TLS" : "");
    return 0;
}

void kafka_add_metrics(struct buffer *text)
{
    if (kafka.port == NULL)
        return;
    prometheus_add_head(text, "walrus_kafka_connections", "Open connections of Kafka clients.");
    buffer_printf(text, "walrus_kafka_connections %u\n", kafka_port_connections(kafka.port));
}

void kafka_stop(void)
{
    kafka_port_stop(kafka.port);
    kafka.port = NULL;
}

void kafka_finish(void)
{
    if (kafka.config.fd >= 0)
        close(kafka.config.fd);
    if (kafka.config.twin_fd > 0)
        close(kafka.config.twin_fd);
    link_key_free(kafka.certificate);
}
