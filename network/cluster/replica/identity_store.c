#include "network/cluster/replica/identity_store.h"

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "network/cluster/replica/ballast.h"

/* The identity holds promises to other nodes, so a new one may take none back. Only --recover leaves a Raft group. */
static void check_identity_follows(const struct identity *next, const struct identity *stored)
{
    INVARIANT(next->group_id != 0);
    if (stored->group_id == 0)
        return;
    INVARIANT(next->node_id == stored->node_id);
    INVARIANT(next->epoch >= stored->epoch);
    INVARIANT(next->given_up_by != 0 || stored->given_up_by == 0);
    INVARIANT(next->joined || !stored->joined);
    INVARIANT(next->group_id == stored->group_id || next->former_id == stored->group_id);
    INVARIANT(next->group_id != stored->group_id || next->promised >= stored->promised);
}

enum walrus_code replica_store_identity(struct replica *replica, struct walrus_error *error)
{
    pthread_mutex_lock(&replica->identity_mutex);
    pthread_mutex_lock(&replica->mutex);
    if (replica->identity.group_id != replica->stored_identity.group_id)
        replica->identity.joined_ns = realtime_ns();
    struct identity identity = replica->identity;
    identity.in_doubt = replica_in_doubt(replica);
    pthread_mutex_unlock(&replica->mutex);
    check_identity_follows(&identity, &replica->stored_identity);
    struct space_draw draw = {.replica = replica};
    enum walrus_code code;
    do
        code = node_files_write_identity(&replica->files, &identity, error);
    while (space_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&replica->mutex);
        replica->stored_identity = identity;
        pthread_mutex_unlock(&replica->mutex);
        replica->group_id = identity.group_id;
        replica->recovery.generation_term = identity.generation.term;
        replica->recovery.generation_id = identity.generation.id;
        replica->recovery.frozen_for = identity.promised > identity.generation.number ? identity.promised : 0;
    }
    pthread_mutex_unlock(&replica->identity_mutex);
    return code;
}
