#include "network/cluster/raft/laggards.h"

void laggards_add(struct raft_node *node, uint64_t id)
{
    uint64_t *place = NULL;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        uint64_t *laggard = &node->leadership.laggards[i];
        if (*laggard == id)
            return;
        if (*laggard == 0)
            place = laggard;
    }
    if (place != NULL && node->leadership.state != LEADER_NONE)
        *place = id;
}

bool laggards_exist(const struct raft_node *node)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (node->leadership.laggards[i] != 0)
            return true;
    }
    return false;
}

int laggards_keep_snapshot(struct raft_node *node, const struct raft_snapshot *snapshot)
{
    struct newest_snapshot *newest = &node->newest_snapshot;
    int status = raft_members_restore(&newest->members, snapshot);
    if (status == 0) {
        newest->index = snapshot->index;
        newest->term = snapshot->term;
    }
    return status;
}

/*
 * Guard: libraft reads the snapshot's files on another thread. If that fails, it frees pointers that it has never set.
 * Otherwise it sends the snapshot later, to an address that a change of members may have freed, and even after its
 * close.
 */
int laggards_get_snapshot(struct raft_node *node, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb got)
{
    const struct newest_snapshot *newest = &node->newest_snapshot;
    struct raft_snapshot *snapshot = raft_malloc(sizeof *snapshot);
    struct raft_buffer *buffer = raft_malloc(sizeof *buffer);
    uint8_t *content = raft_malloc(SNAPSHOT_BYTES);
    int status = RAFT_NOMEM;
    RAFT_INVARIANT(node, newest->index > 0 && newest->index >= node->raft.trail.snapshot.index);
    if (snapshot != NULL && buffer != NULL && content != NULL) {
        *snapshot = (struct raft_snapshot){.index = newest->index, .term = newest->term, .bufs = buffer, .n_bufs = 1};
        status =
            raft_members_at(&newest->members, newest->index, &snapshot->configuration, &snapshot->configuration_index);
    }
    if (status != 0) {
        raft_free(content);
        raft_free(buffer);
        raft_free(snapshot);
        return status;
    }
    wire_store64(content, newest->index);
    wire_store64(content + 8, newest->term);
    *buffer = (struct raft_buffer){.base = content, .len = SNAPSHOT_BYTES};
    got(request, snapshot, 0);
    return 0;
}
