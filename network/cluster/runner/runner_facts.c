#include "network/cluster/runner/runner_facts.h"

void runner_facts_of_node(struct cluster_node *node, uint64_t shard, struct runner_facts *facts)
{
    facts->is_stopping = node->stopping;
    facts->has_place = node_place(node, shard, &facts->place);
    /* After the place, because only a marked node has one. */
    facts->is_marked = node->is_marked;
    facts->has_directory = node->has_directory && !node->has_left_directory;
    facts->copies = facts->node_count = facts->neighbors.roster.count = 0;
    facts->directory = (struct directory_facts){0};
    if (!facts->has_place)
        return;
    pthread_mutex_lock(&node->mutex);
    facts->copies = node->layout.copies;
    facts->node_count = node->layout.node_count;
    pthread_mutex_unlock(&node->mutex);
    struct replica *directory = node->directory;
    facts->directory = (struct directory_facts){.is_ready = node->is_ready,
                                                .is_stalled = outbox_is_stalled(directory->outbox),
                                                .level = directory->machine.level,
                                                .generation_id = directory->recovery.generation_id,
                                                .settings_version = directory->machine.policy_version};
    node_neighbors(node, &facts->neighbors);
}

void runner_facts_of_replica(struct replica *replica, struct replica_facts *facts)
{
    facts->group_id = replica->group_id;
    facts->generation_id = replica->recovery.generation_id;
    facts->has_begun = outbox_has_begun(replica->outbox);
    replica_view(replica, &facts->view);
    pthread_mutex_lock(&replica->mutex);
    facts->former_id = replica->identity.former_id;
    facts->is_founder = replica->identity.is_founder;
    facts->roster_count = replica->identity.roster.count;
    for (unsigned i = 0; i < facts->view.member_count; i++) {
        const struct report *report = replica_report_locked(replica, facts->view.members[i].id);
        facts->health[i] = (struct member_health){report->answers, report->in_doubt, report->is_sound};
    }
    pthread_mutex_unlock(&replica->mutex);
}
