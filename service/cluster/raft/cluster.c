/* cluster.c - starts and stops the parts of one replica. */
#include "service/cluster/raft/cluster.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "service/cluster/raft/admin.h"
#include "service/cluster/replica/applier.h"
#include "service/cluster/replica/current.h"
#include "service/cluster/raft/enroll.h"
#include "service/cluster/replica/health.h"
#include "service/cluster/replica/monitor.h"
#include "service/cluster/raft/overview.h"
#include "service/cluster/raft/scrub.h"
#include "service/cluster/replica/space.h"
#include "service/cluster/replica/forwarder.h"
#include "service/cluster/raft/peer_port.h"
#include "service/cluster/raft/raft_loop.h"
#include "service/cluster/replica/upkeep.h"
#include "service/remote/router/directory_calls.h"
#include "service/base/clock.h"
#include "service/base/say.h"

struct node {
    struct shard shard; /* first, so that the node can stand for it */
    struct raft_loop *loop;
    struct peer_port *port;
    struct monitor *monitor;
    pthread_t threads[3];
    unsigned thread_count;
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
    current_destroy(shard->current);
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
    while (node->thread_count > 0)
        pthread_join(node->threads[--node->thread_count], NULL);
    monitor_stop(node->monitor);
    raft_loop_join(node->loop);
    peer_port_remove(node->port, shard);
    raft_loop_free(node->loop);
    applier_stop(shard->applier);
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
    const char *node_dir = config->order.is_placed ? config->order.node_dir : config->log.data_dir;
    enum walrus_code code = node_files_open(&shard->files, node_dir, shard->id, config->log.data_dir, error);
    if (code == WALRUS_OK)
        code = enroll_identify(shard, &outbox.origin, error);
    if (code == WALRUS_OK)
        code = current_create(shard, error);
    if (code != WALRUS_OK)
        return code;
    space_init(shard);
    shard->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (shard->wake_fd < 0)
        return service_fail(error, WALRUS_E_IO, errno, "cannot start the node: %s", strerror(errno));
    shard->outbox = outbox_create(&outbox);
    if (shard->outbox == NULL)
        return service_fail_memory(error, "start the node");
    const struct replica_config replica = {.options = config->log,
                                           .outbox = shard->outbox,
                                           .stop = stop,
                                           .await_current = current_await,
                                           .check_stale = current_check_stale,
                                           .check_space = space_admit,
                                           .report_damage = health_await_repair,
                                           .context = node,
                                           .reserve_bytes = shard->space.reserve_bytes,
                                           .level = &shard->machine.level};
    return replica_create(&replica, &shard->service, error);
}

/* Up to here the node takes part in Raft and answers its peers, but may have no state yet. */
static enum walrus_code start_member(struct node *node, struct walrus_error *error)
{
    struct shard *shard = &node->shard;
    enum walrus_code code = raft_loop_create(shard, &node->loop, error);
    if (code == WALRUS_OK)
        peer_port_add(node->port, raft_loop_transport(node->loop));
    if (code == WALRUS_OK)
        code = enroll_settle(shard, error);
    if (code == WALRUS_OK)
        code = applier_create(shard, error);
    if (code == WALRUS_OK)
        space_check(shard);
    if (code == WALRUS_OK)
        code = raft_loop_start(node->loop, error);
    if (code == WALRUS_OK)
        code = applier_start(shard->applier, error);
    return code == WALRUS_OK ? monitor_start(shard, &node->monitor, error) : code;
}

static enum walrus_code await_state(struct shard *shard, struct walrus_error *error)
{
    while (!shard->is_loaded && !shard_is_cancelled(shard))
        (void)shard_wait(shard, 100);
    if (!shard->is_loaded && !shard->stopping)
        return service_fail(error, WALRUS_E_TIMED_OUT, EINTR, "the copy from a peer was interrupted");
    pthread_mutex_lock(&shard->mutex);
    const struct walrus_error failure = shard->failure;
    pthread_mutex_unlock(&shard->mutex);
    if (!shard->is_loaded)
        return service_fail(error, failure.code, failure.system_errno, "%s", failure.message);
    pthread_mutex_lock(&shard->machine.mutex);
    uint64_t size = shard->machine.segments.size;
    pthread_mutex_unlock(&shard->machine.mutex);
    if (shard->config.segment_entries != 0 && shard->config.segment_entries != size)
        say(SAY_WARN, "ignoring the segment size %" PRIu64 ": the cluster was founded with %" PRIu64,
            shard->config.segment_entries, size);
    return WALRUS_OK;
}

static enum walrus_code add_thread(struct node *node, const char *name, void *(*run)(void *),
                                   struct walrus_error *error)
{
    enum walrus_code code = shard_start_thread(&node->threads[node->thread_count], name, run, &node->shard, error);
    node->thread_count += code == WALRUS_OK;
    return code;
}

static enum walrus_code start(struct node *node, struct walrus_error *error)
{
    struct shard *shard = &node->shard;
    enum walrus_code code = admin_offer(shard, error);
    if (code == WALRUS_OK)
        code = overview_offer(shard, error);
    if (code == WALRUS_OK)
        code = start_member(node, error);
    if (code == WALRUS_OK)
        code = await_state(shard, error);
    if (code == WALRUS_OK)
        code = enroll_join(shard, error);
    if (code == WALRUS_OK)
        code = add_thread(node, "walrus-forward", forwarder_run, error);
    if (code == WALRUS_OK)
        code = add_thread(node, "walrus-upkeep", upkeep_run, error);
    if (code == WALRUS_OK && shard->config.scrub_interval_ms != 0)
        code = add_thread(node, "walrus-scrub", scrub_run, error);
    return code;
}

enum walrus_code cluster_open(const struct cluster_config *config, struct peer_port *port, struct shard **shard,
                              struct walrus_error *error)
{
    struct node *node = calloc(1, sizeof *node);
    if (node == NULL)
        return service_fail_memory(error, "start the node");
    struct shard *own = &node->shard;
    node->port = port;
    own->id = config->order.is_placed ? config->order.shard_id : FIRST_SHARD;
    own->config = *config;
    own->wake_fd = -1;
    pthread_mutex_init(&own->mutex, NULL);
    pthread_mutex_init(&own->identity_mutex, NULL);
    pthread_cond_init(&own->changed, NULL);
    pthread_cond_init(&own->applied, NULL);
    pthread_cond_init(&own->to_forward, NULL);
    enum walrus_code code = create_service(node, error);
    if (code != WALRUS_OK) {
        free_node(node);
        return code;
    }
    machine_init(&own->machine, own->service, own->outbox);
    own->machine.first_id = own->id > FIRST_SHARD ? (own->id - 1) << SHARD_ID_BITS : 0;
    code = start(node, error);
    if (code != WALRUS_OK) {
        (void)service_close(own->service, NULL);
        return code;
    }
    if (own->id == DIRECTORY_SHARD || !config->order.is_placed)
        say(SAY_INFO, "node %" PRIu64 " of cluster %016" PRIx64 " is running; peers reach it at %s", config->node_id,
            own->cluster_id, config->address);
    *shard = own;
    return WALRUS_OK;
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
