#include "service/cluster/raft/laggards.h"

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
