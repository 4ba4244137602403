#include "network/cluster/node/cluster_node.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/recovery/recovery.h"
#include "service/report/json_value.h"
#include "network/remote/router/router.h"
#include "network/cluster/shards/backup_cut.h"
#include "network/cluster/runner/balancer.h"
#include "network/cluster/shards/census.h"
#include "network/cluster/shards/conversion.h"
#include "network/cluster/runner/replica_runner.h"
#include "network/cluster/runner/manager.h"
#include "network/cluster/shards/node_calls.h"
#include "network/cluster/node/node_requests.h"
#include "network/cluster/replica/replica_files.h"

#define AWAIT_STEP_MS 10
#define STOP_ELECTIONS 3 /* timeouts after which a stopping node gives its requests up */

/* ---- peers ---- */

static void serve_peer(void *context, struct link *link)
{
    const struct cluster_node *node = context;
    const struct credential all = {.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
    gateway_serve(node->gateway, link, &all);
}

static enum walrus_code answer_peer(void *context, const uint64_t arguments[4], struct buffer *reply,
                                    struct walrus_error *error)
{
    if (arguments[0] != NODE_DESCRIBE)
        return node_answer_for_replica(context, arguments, reply, error);
    json_add(reply, census_describe_node(context));
    return WALRUS_OK;
}

static json_t *describe_node(void *context)
{
    return census_describe_node(context);
}

static enum walrus_code answer_recovery(void *context, const struct peer_call *call, struct buffer *reply,
                                        struct walrus_error *error)
{
    return recovery_answer(&((struct cluster_node *)context)->recovery, call, reply, error);
}

/* ---- stopping ---- */

/* Without a majority, each thread that is stopping would wait for the write timeout, one after another. */
static void *limit_stop(void *argument)
{
    struct cluster_node *node = argument;
    uint64_t end_ms = monotonic_ms() + STOP_ELECTIONS * node->config.election_timeout_ms;
    pthread_mutex_lock(&node->mutex);
    while (!node->has_stopped && wait_until_ms(&node->changed, &node->mutex, end_ms) == 0) {
    }
    pthread_mutex_unlock(&node->mutex);
    node->gives_up = true;
    for (uint64_t id = 0; id <= SHARDS_MAX; id++) {
        struct peer_visit visit;
        struct replica *replica = peer_port_borrow(node->port, id, &visit);
        if (replica != NULL) {
            outbox_stop(replica->outbox);
            outbox_stall(replica->outbox);
        }
        peer_port_return(node->port, &visit);
    }
    return NULL;
}

void cluster_node_begin_stop(struct cluster_node *node)
{
    if (node != NULL && node->port != NULL && !node->has_stop_limit)
        node->has_stop_limit =
            replica_start_thread(&node->stop_limit, "walrus-stop", limit_stop, node, NULL) == WALRUS_OK;
}

static enum walrus_code stop(void *context, struct walrus_error *error)
{
    struct cluster_node *node = context;
    enum walrus_code code = WALRUS_OK;
    cluster_node_begin_stop(node);
    node->stopping = true;
    node_tell(node);
    node_wake_manager(node);
    while (node->thread_count > 0)
        pthread_join(node->threads[--node->thread_count], NULL);
    gateway_stop(node->gateway);
    for (unsigned id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        enum walrus_code closed = runner_free(node->runners[id], code == WALRUS_OK ? error : NULL);
        code = code != WALRUS_OK ? code : closed;
        node->runners[id] = NULL;
    }
    conversion_close_directory(node);
    node->has_stopped = true;
    node_tell(node);
    if (node->has_stop_limit)
        pthread_join(node->stop_limit, NULL);
    return code;
}

/* The router's clients dial through the port until they are closed. */
static void close_port(void *context)
{
    struct cluster_node *node = context;
    peer_port_stop(node->port);
    node->port = NULL;
}

void cluster_node_free(struct cluster_node *node)
{
    if (node == NULL)
        return;
    gateway_free(node->gateway);
    free(node);
}

/* ---- starting ---- */

/* Only the start may recover, so that a later pause of the shard's leader cannot cause it. */
static enum walrus_code recover_shard(struct cluster_node *node, struct walrus_error *error)
{
    uint64_t wanted = node->config.recover_from;
    for (uint64_t id = DIRECTORY_SHARD; wanted != 0 && id <= SHARDS_MAX; id++) {
        struct replica_files files;
        replica_files_examine(node->dir, id, &files);
        if (files.identity.former_id == wanted)
            return WALRUS_OK;
        if (files.identity.group_id != wanted)
            continue;
        enum walrus_code code = runner_create(node, id, error);
        return code == WALRUS_OK ? runner_recover(node->runners[id], error) : code;
    }
    if (wanted != 0)
        say(SAY_WARN, "ignoring --recover: this node has no replica in the Raft group %016" PRIx64, wanted);
    return WALRUS_OK;
}

/* A shard whose folder only a cluster with shards has, or 0. */
static uint64_t find_placed_shard(const char *dir)
{
    for (uint64_t id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        struct replica_files files;
        char log_dir[PATH_MAX];
        replica_files_examine(dir, id, &files);
        replica_files_log_dir(dir, id, log_dir);
        if (files.has_folder && strcmp(log_dir, dir) != 0)
            return id;
    }
    return 0;
}

/* Returns with `*is_sharded` if the node must begin with the directory instead. */
static enum walrus_code open_first(struct cluster_node *node, bool *is_sharded, struct walrus_error *error)
{
    struct replica_files files;
    replica_files_examine(node->dir, DIRECTORY_SHARD, &files);
    node->has_directory = files.identity.group_id != 0;
    const bool has_begun_conversion = files.has_folder || replica_files_are_marked(node->dir);
    bool has_only_directory = files.has_log;
    replica_files_examine(node->dir, FIRST_SHARD, &files);
    has_only_directory &= !files.has_folder;
    const uint64_t placed = find_placed_shard(node->dir);
    /* The mark cannot be taken back, so a folder from elsewhere must not cause it. */
    if (!has_begun_conversion && files.identity.joined && placed > FIRST_SHARD)
        return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                            "'%s' belongs to a cluster without shards, but has the folder .shard-%" PRIu64
                            "; move that folder away",
                            node->dir, placed);
    *is_sharded = replica_files_are_marked(node->dir) || has_only_directory || placed != 0;
    if (*is_sharded)
        return WALRUS_OK;
    enum walrus_code code = runner_create(node, FIRST_SHARD, error);
    if (code == WALRUS_OK)
        code = runner_open_first(node->runners[FIRST_SHARD], error);
    if (code == WALRUS_OK || error->system_errno != EXDEV)
        return code;
    replica_files_examine(node->dir, FIRST_SHARD, &files);
    if (files.has_log && !files.was_member)
        return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                            "cannot join a cluster: '%s' already holds a log; use an empty directory", node->dir);
    *is_sharded = true;
    code = replica_files_mark(node->dir, error);
    return code == WALRUS_OK && !files.has_log ? replica_files_delete(node->dir, FIRST_SHARD, error) : code;
}

/* A node that was down during the conversion would show only the names of the first shard. */
static void await_conversion(struct cluster_node *node)
{
    uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
    for (bool is_current = false; !is_current && node->has_directory && !node->is_marked && monotonic_ms() < end_ms;
         sleep_ms(AWAIT_STEP_MS)) {
        struct peer_visit visit;
        struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
        is_current = first == NULL || outbox_has_begun(first->outbox);
        peer_port_return(node->port, &visit);
    }
}

static enum walrus_code add_thread(struct cluster_node *node, const char *name, void *(*run)(void *),
                                   struct walrus_error *error)
{
    enum walrus_code code = replica_start_thread(&node->threads[node->thread_count], name, run, node, error);
    node->thread_count += code == WALRUS_OK;
    return code;
}

static struct replica *borrow_widest(struct cluster_node *node, struct peer_visit *visit)
{
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, visit);
    if (!node->is_marked)
        return first;
    peer_port_return(node->port, visit);
    return peer_port_borrow(node->port, DIRECTORY_SHARD, visit);
}

static bool has_joined(const char *dir)
{
    struct replica_files files;
    replica_files_examine(dir, DIRECTORY_SHARD, &files);
    if (!files.identity.joined)
        replica_files_examine(dir, FIRST_SHARD, &files);
    return files.identity.joined;
}

/*
 * A client that comes once a new node serves must hear of that node, because its own may fail at once. Only a node that
 * has just joined can count on a leader. For the others, and after a failure, session_upkeep.h announces the address.
 */
static void announce_address(struct cluster_node *node)
{
    const struct session_command announcement = {SESSION_ADDRESS, node->config.node_id,
                                                 .text = node->config.client_address};
    struct buffer command = {0};
    struct peer_visit visit;
    struct replica *replica = borrow_widest(node, &visit);
    session_command_encode(&announcement, &command);
    if (replica != NULL && !command.failed)
        (void)replica_for_gateway(replica).send(replica, &command, &(struct walrus_error){0});
    peer_port_return(node->port, &visit);
    buffer_free(&command);
}

static enum walrus_code open_replicas(struct cluster_node *node, struct walrus_error *error)
{
    const bool is_new = !has_joined(node->dir);
    bool is_sharded = false;
    enum walrus_code code = open_first(node, &is_sharded, error);
    if (code == WALRUS_OK && is_sharded)
        code = replica_files_mark(node->dir, error);
    if (code == WALRUS_OK && is_sharded)
        code = conversion_resume(node, error);
    if (code == WALRUS_OK && is_sharded)
        code = replica_files_tidy(node->dir, error); /* under the directory's lock */
    if (code == WALRUS_OK && is_sharded)
        code = recover_shard(node, error);
    if (code == WALRUS_OK)
        code = manager_prepare(node, error);
    if (code == WALRUS_OK)
        code = add_thread(node, "walrus-manager", manager_run, error);
    if (code == WALRUS_OK)
        code = add_thread(node, "walrus-balancer", balancer_run, error);
    if (code == WALRUS_OK)
        await_conversion(node);
    if (code == WALRUS_OK && is_new && node->config.key != NULL)
        announce_address(node);
    return code;
}

static uint64_t sharded_cluster_id(void *context)
{
    struct cluster_node *node = context;
    pthread_mutex_lock(&node->mutex);
    uint64_t id = node->layout.version != 0 ? node->layout.cluster_id : 0;
    pthread_mutex_unlock(&node->mutex);
    return id;
}

static enum walrus_code start(struct cluster_node *node, struct gateway_config gateway, struct walrus_error *error)
{
    const struct peer_guests guests = {serve_peer, answer_peer, answer_recovery, node_is_sharded, node};
    gateway.service = node->router;
    gateway.locate = node_locate;
    gateway.is_sharded = node_is_sharded;
    gateway.cluster_id = sharded_cluster_id;
    gateway.context = node;
    gateway.lacks_key = node->config.key == NULL;
    enum walrus_code code = gateway_start(&gateway, &node->gateway, error);
    if (code == WALRUS_OK)
        code = node_requests_offer(node, error);
    if (code == WALRUS_OK)
        code = backup_cut_offer(node, error);
    if (code == WALRUS_OK)
        code = recovery_offer(&node->recovery, node->router, error);
    if (code == WALRUS_OK)
        code = peer_port_start(&node->config, &guests, &node->port, error);
    return code == WALRUS_OK ? open_replicas(node, error) : code;
}

enum walrus_code cluster_node_open(const struct cluster_config *config, const struct gateway_config *gateway,
                                   struct service **service, struct cluster_node **result, struct walrus_error *error)
{
    struct cluster_node *node = malloc(sizeof *node);
    if (node == NULL)
        return service_fail_memory(error, "start the node");
    *node = (struct cluster_node){.config = *config,
                                  .dir = config->log.data_dir,
                                  .conversion_mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .names.mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .changed = PTHREAD_COND_INITIALIZER,
                                  .manager_due = PTHREAD_COND_INITIALIZER};
    node->recovery = (struct recovery_host){.config = &node->config,
                                            .port = &node->port,
                                            .is_sharded = &node->is_marked,
                                            .stopping = &node->gives_up,
                                            .describe = describe_node,
                                            .context = node};
    *result = node;
    const struct router_config router = {.connect = node_connect,
                                         .is_sharded = node_is_sharded,
                                         .exchange_holders = replicated_exchange_holders,
                                         .close = stop,
                                         .closed = close_port,
                                         .context = node,
                                         .timeout_ms = config->write_timeout_ms,
                                         .gets_listeners = config->has_mount};
    enum walrus_code code = router_open(&router, &node->router, error);
    if (code != WALRUS_OK)
        return code;
    code = start(node, *gateway, error);
    if (code == WALRUS_OK)
        *service = node->router;
    else
        (void)service_close(node->router, NULL);
    return code;
}

/* ---- reports ---- */

struct gateway *cluster_node_gateway(struct cluster_node *node)
{
    return node->gateway;
}

uint64_t cluster_node_cluster_id(struct cluster_node *node)
{
    struct peer_visit visit;
    const struct replica *replica = borrow_widest(node, &visit);
    uint64_t id = replica != NULL ? replica->group_id : 0;
    peer_port_return(node->port, &visit);
    uint64_t sharded_id = sharded_cluster_id(node);
    return sharded_id != 0 ? sharded_id : id;
}

void cluster_node_view(struct cluster_node *node, struct replica_view *view)
{
    struct peer_visit visit;
    struct replica *replica = borrow_widest(node, &visit);
    *view = (struct replica_view){0};
    if (replica != NULL)
        replica_view(replica, view);
    peer_port_return(node->port, &visit);
}

size_t cluster_node_holders(struct cluster_node *node, uint64_t shard, uint64_t *nodes)
{
    size_t count = 0;
    if (shard == DIRECTORY_SHARD) {
        struct replica_view view;
        cluster_node_view(node, &view);
        for (; count < view.member_count; count++)
            nodes[count] = view.members[count].id;
        return count;
    }
    pthread_mutex_lock(&node->mutex);
    for (; shard <= node->layout.shard_count && count < node->layout.shards[shard].wanted_count; count++)
        nodes[count] = node->layout.shards[shard].wanted[count];
    pthread_mutex_unlock(&node->mutex);
    return count;
}

void cluster_node_describe_topic(struct cluster_node *node, uint64_t topic_id, uint64_t next_sequence,
                                 struct buffer *json)
{
    uint64_t shard = node_is_sharded(node) ? FIRST_SHARD + (topic_id >> SHARD_ID_BITS) : FIRST_SHARD;
    json->failed |=
        node_call_shard(node, (uint64_t[4]){NODE_STATE, shard, topic_id, next_sequence}, json, NULL) != WALRUS_OK;
}
