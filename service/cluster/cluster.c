/* cluster.c - starts and stops the parts of a node. */
#include "service/cluster/cluster.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "service/cluster/admin.h"
#include "service/cluster/enroll.h"
#include "service/cluster/forwarder.h"
#include "service/cluster/peer_server.h"
#include "service/cluster/raft_loop.h"
#include "service/cluster/upkeep.h"
#include "service/base/clock.h"
#include "service/base/say.h"

#define FIRST_SHARD 1

struct node {
    struct shard shard;
    struct applier *applier;
    struct raft_loop *loop;
    struct listener *peers;
    pthread_t forwarder;
    pthread_t upkeep;
    bool has_forwarder;
    bool has_upkeep;
};

/* Spares the others an election timeout. */
static void resign(struct shard *shard)
{
    struct shard_view view;
    uint64_t deadline_ms = monotonic_ms() + shard->config.election_timeout_ms;
    shard_view(shard, &view);
    if (!shard->leads || view.member_count < 2)
        return;
    pthread_mutex_lock(&shard->mutex);
    shard->wishes.transfer_id = ANY_VOTER;
    pthread_mutex_unlock(&shard->mutex);
    shard_wake_loop(shard);
    do
        shard_view(shard, &view);
    while ((view.leader == view.id || view.leader == 0) && monotonic_ms() < deadline_ms && shard_wait(shard, 10));
}

static void free_node(struct node *node)
{
    struct shard *shard = &node->shard;
    outbox_destroy(shard->outbox);
    node_files_close(&shard->files);
    if (shard->wake_fd >= 0)
        close(shard->wake_fd);
    free(node);
}

static void stop(void *context)
{
    struct node *node = context;
    struct shard *shard = &node->shard;
    struct buffer chunk = {0};
    resign(shard);
    shard_begin_stop(shard);
    outbox_stop(shard->outbox);
    if (node->has_upkeep)
        pthread_join(node->upkeep, NULL);
    if (node->has_forwarder)
        pthread_join(node->forwarder, NULL);
    raft_loop_join(node->loop);
    listener_stop(node->peers);
    raft_loop_free(node->loop);
    applier_stop(node->applier);
    while (shard_next_chunk(shard, &chunk)) {
    }
    buffer_free(&chunk);
    /* A catch-up may have replaced the log since the service preserved it. */
    if (shard->service->log != NULL)
        walrus_point_preserve(shard->service->log);
    shard_set_image(shard, NULL);
    machine_fini(&shard->machine);
    free_node(node);
}

static enum walrus_code create_service(struct node *node, struct walrus_error *error)
{
    struct shard *shard = &node->shard;
    const struct cluster_config *config = &shard->config;
    struct outbox_config outbox = {.timeout_ms = config->write_timeout_ms,
                                   .resend_ms = 2 * config->election_timeout_ms,
                                   .wake = shard_wake_sender,
                                   .context = shard};
    enum walrus_code code = node_files_open(&shard->files, config->log.data_dir, shard->id, error);
    if (code == WALRUS_OK)
        code = enroll_identify(shard, &outbox.origin, error);
    if (code != WALRUS_OK)
        return code;
    shard->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (shard->wake_fd < 0)
        return service_fail(error, WALRUS_E_IO, errno, "cannot start the node: %s", strerror(errno));
    shard->outbox = outbox_create(&outbox);
    if (shard->outbox == NULL)
        return service_fail_memory(error, "start the node");
    const struct replica_config replica = {
        .options = config->log, .outbox = shard->outbox, .stop = stop, .context = node};
    return replica_create(&replica, &shard->service, error);
}

static enum walrus_code start(struct node *node, struct walrus_error *error)
{
    struct shard *shard = &node->shard;
    bool founds = false;
    enum walrus_code code = enroll_load(shard, &founds, error);
    if (code == WALRUS_OK)
        code = admin_offer(shard, error);
    if (code == WALRUS_OK)
        code = applier_start(shard, &node->applier, error);
    if (code == WALRUS_OK)
        code = raft_loop_start(shard, node->applier, founds, &node->loop, error);
    if (code == WALRUS_OK)
        code = peer_server_start(raft_loop_transport(node->loop), &node->peers, error);
    if (code == WALRUS_OK)
        code = enroll_join(shard, error);
    if (code == WALRUS_OK)
        code = shard_start_thread(&node->forwarder, "walrus-forward", forwarder_run, shard, error);
    node->has_forwarder = code == WALRUS_OK;
    if (code == WALRUS_OK)
        code = shard_start_thread(&node->upkeep, "walrus-upkeep", upkeep_run, shard, error);
    node->has_upkeep = code == WALRUS_OK;
    return code;
}

enum walrus_code cluster_open(const struct cluster_config *config, struct service **service, struct shard **shard,
                              struct walrus_error *error)
{
    struct node *node = calloc(1, sizeof *node);
    if (node == NULL)
        return service_fail_memory(error, "start the node");
    struct shard *own = &node->shard;
    own->id = FIRST_SHARD;
    own->config = *config;
    own->started_ns = realtime_ns();
    own->wake_fd = -1;
    pthread_mutex_init(&own->mutex, NULL);
    pthread_cond_init(&own->changed, NULL);
    pthread_cond_init(&own->to_forward, NULL);
    enum walrus_code code = create_service(node, error);
    if (code != WALRUS_OK) {
        free_node(node);
        return code;
    }
    machine_init(&own->machine, own->service, own->outbox);
    code = start(node, error);
    if (code != WALRUS_OK) {
        (void)service_close(own->service, NULL);
        return code;
    }
    say(SAY_INFO, "node %" PRIu64 " of cluster %016" PRIx64 " is running; peers reach it at %s", config->node_id,
        own->identity.cluster_id, config->address);
    *service = own->service;
    *shard = own;
    return WALRUS_OK;
}

void cluster_view(struct shard *shard, struct shard_view *view)
{
    shard_view(shard, view);
}

void cluster_describe_topic(struct shard *shard, uint64_t topic_id, uint64_t next_sequence, struct buffer *json)
{
    char address[ADDRESS_MAX];
    uint64_t term = 0;
    uint64_t deadline_ms = monotonic_ms() + shard->config.election_timeout_ms;
    uint64_t leader = shard_leader(shard, &term, address);
    /* A rotation leaves the shard without a leader for a moment. */
    while (leader == 0 && monotonic_ms() < deadline_ms && shard_wait(shard, 10))
        leader = shard_leader(shard, &term, address);
    pthread_mutex_lock(&shard->machine.mutex);
    segments_describe(&shard->machine.segments, topic_id, next_sequence, leader, json);
    pthread_mutex_unlock(&shard->machine.mutex);
}
