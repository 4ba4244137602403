/* Runs the conformance tests on the follower of a cluster of two nodes, both in this process. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "tests/service/conformance/cases.h"
#include "tests/service/conformance/conformance.h"
#include "network/cluster/node/cluster_node.h"
#include "service/net/listener.h"
#include "service/base/say.h"

static struct cluster_config configs[2];
static struct cluster_node *nodes[2];
static struct service *founder;
static char founder_directory[300];

static void on_failed(void *context, const struct walrus_error *failure)
{
    (void)context;
    (void)fprintf(stderr, "a node failed: %s\n", failure->message);
    abort();
}

/* A node keeps its address when it is opened again. */
static void configure(struct cluster_config *config, uint64_t id)
{
    bool is_loopback;
    *config = (struct cluster_config){.node_id = id,
                                      .election_timeout_ms = 100,
                                      .write_timeout_ms = 100000,
                                      .claim_timeout_ms = 100000,
                                      .retention_interval_ms = 100000,
                                      .raft_log_bytes = 1 << 20,
                                      .failed = on_failed};
    OK(address_listen("127.0.0.1:0", &config->listen_fd, &is_loopback, &error));
    address_of(config->listen_fd, false, config->address);
}

static struct service *open_node(struct cluster_config *config, const struct walrus_options *options,
                                 const char *directory)
{
    struct service *opened = NULL;
    static const atomic_bool read_only;
    const struct gateway_config gateway = {.read_only = &read_only};
    (void)mkdir(directory, 0700);
    config->log = *options;
    config->log.data_dir = directory;
    OK(cluster_node_open(config, &gateway, &opened, &nodes[config - configs], &error));
    return opened;
}

static struct service *open_follower(const struct walrus_options *options)
{
    static char directory[300];
    (void)snprintf(founder_directory, sizeof founder_directory, "%s/1", options->data_dir);
    (void)snprintf(directory, sizeof directory, "%s/2", options->data_dir);
    founder = open_node(&configs[0], options, founder_directory);
    return open_node(&configs[1], options, directory);
}

static void hang_up(int fd, void *context)
{
    (void)fd;
    (void)context;
}

/* The follower's socket stays open, so somebody must answer there, or the founder's last call waits for its timeout. */
static void close_both(struct service *follower)
{
    const struct listener_config absent = {.fd = configs[1].listen_fd, .name = "absent", .serve = hang_up};
    struct listener *listener = NULL;
    OK(service_close(follower, &error));
    OK(listener_start(&absent, &listener, &error));
    OK(service_close(founder, &error));
    listener_stop(listener);
    cluster_node_free(nodes[0]);
    cluster_node_free(nodes[1]);
}

int main(void)
{
    static const struct conformance_backend backend = {"cluster", open_follower, close_both, NULL};
    (void)signal(SIGPIPE, SIG_IGN);
    say_configure(getenv("RUST_LOG") != NULL ? getenv("RUST_LOG") : "error");
    configure(&configs[0], 1);
    configure(&configs[1], 2);
    configs[1].seeds[0] = configs[0].address;
    configs[1].seed_count = 1;
    return conformance_run(&backend) != 0;
}
