#include "network/cluster/runner/reconciler_rounds.h"

#include "network/cluster/shards/reconciler.h"
#include "network/cluster/shards/registration.h"
#include "network/cluster/shards/restored_part.h"

static enum walrus_code declare_ready(struct layout *layout, void *context, struct walrus_error *error)
{
    (void)context, (void)error;
    if (layout->is_ready)
        return WALRUS_E_EXISTS;
    layout->is_ready = true;
    return WALRUS_OK;
}

/*
 * Copies the first shard's settings, revoked credentials and names to the directory. The shard's fence is closed, so it
 * gets no new setting or top-level name meanwhile. Once the conversion has ended, users change the settings in the
 * directory, and another copy would undo that. So a current lookup of any name first checks that the directory still
 * refuses it as not ready.
 */
enum walrus_code reconciler_end_conversion(struct cluster_node *node, struct replica *replica, uint64_t *old_ticket,
                                           struct walrus_error *error)
{
    struct replica *directory = node->directory;
    struct assignment unused;
    if (directory_find(directory->service, "x", true, &unused, error) != WALRUS_E_WOULD_BLOCK)
        return WALRUS_OK;
    enum walrus_code code = reconciler_copy_settings(replica->service, directory->service, error);
    if (code == WALRUS_OK)
        code = reconciler_copy_revocations(replica, directory, error);
    if (code == WALRUS_OK)
        code = reconciler_check_names(node, replica, true, old_ticket, error);
    return code == WALRUS_OK ? layout_update(directory->service, declare_ready, NULL, error) : code;
}

/* A group that only the shard has would be invisible, and would still keep entries. So the directory gets it too. */
enum walrus_code reconciler_run_round(struct cluster_node *node, struct replica *replica,
                                      const uint64_t generation_ids[2], uint64_t *old_ticket,
                                      struct walrus_error *error)
{
    struct service *directory = node->directory->service;
    bool is_noted[2] = {false};
    enum walrus_code code = reconciler_copy_revocations(replica, node->directory, error);
    for (unsigned i = 0; code == WALRUS_OK && i < 2; i++)
        code = registration_find(directory, replica->id, generation_ids[i], &is_noted[i], READ_FRESH, error);
    if (code == WALRUS_OK && !is_noted[1])
        code = restored_part_skip_ids(node, replica, error);
    if (code == WALRUS_OK && !(is_noted[0] && is_noted[1]))
        code = reconciler_copy_missing_groups(replica->service, directory, error);
    /* Before the names, so that an attempt that fails there uses up no further ids. */
    if (code == WALRUS_OK && !is_noted[1])
        code = registration_note(directory, replica->id, generation_ids[1], error);
    if (code == WALRUS_OK)
        code = reconciler_check_names(node, replica, false, old_ticket, error);
    /* This note lets the directory assign names again, so it must follow the registration of the shard's names. */
    if (code == WALRUS_OK && !is_noted[0])
        code = registration_note(directory, replica->id, generation_ids[0], error);
    return code;
}
