#include "network/cluster/shards/node_state.h"

#include "service/base/clock.h"
#include "network/cluster/replica/replica_files.h"

void node_tell(struct cluster_node *node)
{
    pthread_mutex_lock(&node->mutex);
    node->news++;
    pthread_cond_broadcast(&node->changed);
    pthread_mutex_unlock(&node->mutex);
}

void node_wake_manager(struct cluster_node *node)
{
    pthread_mutex_lock(&node->mutex);
    node->wakes_manager = true;
    pthread_cond_signal(&node->manager_due);
    pthread_mutex_unlock(&node->mutex);
}

void node_wait_until(struct cluster_node *node, uint64_t *seen, uint64_t end_ms)
{
    pthread_mutex_lock(&node->mutex);
    if (node->news == *seen && !node->stopping)
        (void)wait_until_ms(&node->changed, &node->mutex, end_ms);
    *seen = node->news;
    pthread_mutex_unlock(&node->mutex);
}

struct replica *node_directory(struct cluster_node *node)
{
    return node->is_marked ? node->directory : NULL;
}

bool node_place(struct cluster_node *node, uint64_t id, struct layout_shard *place)
{
    pthread_mutex_lock(&node->mutex);
    bool is_known = node->layout_is_current && id <= node->layout.shard_count;
    *place = is_known ? node->layout.shards[id] : (struct layout_shard){0};
    pthread_mutex_unlock(&node->mutex);
    return is_known;
}

bool node_is_sharded(void *context)
{
    struct cluster_node *node = context;
    struct peer_visit visit;
    if (node->is_marked)
        return true;
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
    bool is_fenced = first != NULL && first->machine.fence.floor != 0;
    peer_port_return(node->port, &visit);
    return is_fenced || node->is_marked;
}

void node_neighbors(struct cluster_node *node, struct neighbors *neighbors)
{
    struct peer_visit visit;
    struct replica *replica = peer_port_borrow(node->port, node->is_marked ? DIRECTORY_SHARD : FIRST_SHARD, &visit);
    neighbors->roster.count = 0;
    if (replica != NULL) {
        pthread_mutex_lock(&replica->mutex);
        roster_of_view(&replica->view, &neighbors->roster);
        if (replica->identity.roster.index > neighbors->roster.index || neighbors->roster.count == 0)
            neighbors->roster = replica->identity.roster;
        for (unsigned i = 0; i < neighbors->roster.count; i++) {
            bool is_self = neighbors->roster.members[i].id == node->config.node_id;
            const struct report *report = replica_report_locked(replica, neighbors->roster.members[i].id);
            neighbors->answers[i] = is_self || report->answers || !report->is_asked;
            neighbors->room_bytes[i] = is_self ? replica->space.own_room_bytes : report->room_bytes;
        }
        pthread_mutex_unlock(&replica->mutex);
    }
    peer_port_return(node->port, &visit);
}

void node_configure_replica(struct cluster_node *node, uint64_t id, char log_dir[PATH_MAX],
                            struct cluster_config *config)
{
    *config = node->config;
    config->order = (struct replica_order){
        .is_placed = true, .shard_id = id, .node_dir = node->dir, .replica_count = &node->replica_count};
    replica_files_log_dir(node->dir, id, log_dir);
    config->log.data_dir = log_dir;
    config->log.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
    config->recover_from = 0;
    config->segment_entries = 0;
    config->must_join = false;
    config->lists_self = false;
}

void node_copy_rules(struct replica *model, struct cluster_config *config)
{
    config->level = model->machine.level;
    points_use_log(model->service->points);
    config->log.consistency = model->machine.rules.consistency;
    config->log.batch_entries_max = model->machine.rules.batch_entries_max;
    points_leave_log(model->service->points);
    pthread_mutex_lock(&model->machine.mutex);
    config->segment_entries = model->machine.segments.size;
    pthread_mutex_unlock(&model->machine.mutex);
}
