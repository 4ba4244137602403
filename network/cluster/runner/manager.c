#include "network/cluster/runner/manager.h"

#include <stdlib.h>

#include "service/base/clock.h"
#include "network/cluster/placement/backup_part.h"
#include "network/cluster/replica/applier.h"
#include "network/cluster/shards/conversion.h"
#include "network/cluster/runner/own_copies.h"
#include "network/cluster/runner/replica_runner.h"
#include "network/cluster/replica/replica_files.h"

#define BUSY_TICK_MS 20
#define UNSHARDED_TICK_MS 200
#define IDLE_TICK_MS 5000

struct adoption {
    struct identity identity;
    struct backup_part part;
};

/* A directory that was founded on a backup has the layout of a cluster that is gone. */
static enum walrus_code adopt_layout(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct adoption *adoption = context;
    (void)error;
    if (layout->directory_id == adoption->identity.group_id)
        return WALRUS_E_EXISTS;
    layout->directory_id = adoption->identity.group_id;
    if (adoption->identity.former_id != 0)
        return WALRUS_OK;
    layout->node_count = 0;
    for (struct layout_shard *shard = layout->shards + 1; shard <= layout->shards + layout->shard_count; shard++) {
        uint64_t bytes = shard->bytes;
        layout_give_up_copies(shard);
        shard->bytes = bytes;
        shard->backup_id = shard->awaits_restore ? adoption->part.backup_id : 0;
    }
    return WALRUS_OK;
}

static void adopt_if_founder(struct replica *directory)
{
    struct adoption adoption = {0};
    struct walrus_error error;
    pthread_mutex_lock(&directory->mutex);
    adoption.identity = directory->identity;
    pthread_mutex_unlock(&directory->mutex);
    bool is_restored = adoption.identity.is_founder && adoption.identity.former_id == 0;
    if (is_restored && backup_part_read(directory->config.log.data_dir, &adoption.part, &error) != WALRUS_OK)
        replica_complain(directory, "%s", error.message);
    else if (is_restored || adoption.identity.former_id != 0)
        (void)layout_update(directory->service, adopt_layout, &adoption, NULL);
}

/* A runner that joins or founds a shard adds to the list, so the list must not be made while it does. */
static void list_own_copies(struct cluster_node *node)
{
    struct walrus_error error;
    if (own_copies_begin(node->dir, &error) != WALRUS_OK)
        replica_complain(node->directory, "%s", error.message);
}

/* Returns true once the layout is current. */
static bool read_layout(struct cluster_node *node)
{
    struct replica *directory = node->directory;
    if (node->layout.version == 0) /* only this thread changes it */
        list_own_copies(node);
    struct layout *layout = malloc(sizeof *layout);
    /*
     * Runners delete and found copies by a current layout. Until a command of this run is applied, the directory may
     * still be replaying old layouts. So this is read before the layout.
     */
    bool has_begun = outbox_has_begun(directory->outbox);
    bool is_read = layout != NULL && layout_read(directory->service, READ_STALE, layout, NULL) == WALRUS_OK &&
                   layout->version != 0;
    bool is_current = is_read && has_begun && layout->directory_id == directory->group_id;
    if (is_read && has_begun && !is_current)
        adopt_if_founder(directory);
    pthread_mutex_lock(&node->mutex);
    bool is_news = is_read && layout->version >= node->layout.version &&
                   (layout->version > node->layout.version || is_current != node->layout_is_current);
    if (is_news) {
        node->layout = *layout;
        node->layout_is_current = is_current;
        node->is_ready = layout->is_ready;
    }
    pthread_mutex_unlock(&node->mutex);
    free(layout);
    if (is_news)
        node_tell(node);
    /* After a restart without a majority, the status and the plan of a recovery have only the layout of the image. */
    if (is_news && is_current)
        applier_save(directory->applier, 0);
    return is_current;
}

static enum walrus_code start_runner(struct cluster_node *node, uint64_t id, struct walrus_error *error)
{
    enum walrus_code code = node->runners[id] == NULL ? runner_create(node, id, error) : WALRUS_OK;
    return code == WALRUS_OK ? runner_start(node->runners[id], error) : code;
}

static bool start_wanted(struct cluster_node *node)
{
    struct layout_shard place;
    struct walrus_error error;
    for (uint64_t id = FIRST_SHARD; node_place(node, id, &place); id++) {
        if (layout_wants(&place, node->config.node_id) && start_runner(node, id, &error) != WALRUS_OK) {
            replica_complain(node->directory, "%s", error.message);
            return false;
        }
    }
    return true;
}

enum walrus_code manager_prepare(struct cluster_node *node, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    if (node->is_marked)
        (void)read_layout(node);
    for (uint64_t id = FIRST_SHARD; code == WALRUS_OK && id <= SHARDS_MAX; id++) {
        struct replica_files files;
        replica_files_examine(node->dir, id, &files);
        if (files.has_folder)
            code = start_runner(node, id, error);
    }
    return code;
}

void *manager_run(void *argument)
{
    struct cluster_node *node = argument;
    while (!node->stopping) {
        uint64_t pause_ms = IDLE_TICK_MS;
        if (!node->is_marked)
            conversion_step(node);
        if (!node->is_marked) {
            pause_ms = node->has_directory ? BUSY_TICK_MS : UNSHARDED_TICK_MS;
        } else if (atomic_exchange(&node->has_new_layout, false) && !(read_layout(node) && start_wanted(node))) {
            node->has_new_layout = true;
            pause_ms = BUSY_TICK_MS;
        }
        pthread_mutex_lock(&node->mutex);
        if (!node->wakes_manager)
            wait_ms(&node->manager_due, &node->mutex, pause_ms);
        node->wakes_manager = false;
        pthread_mutex_unlock(&node->mutex);
    }
    return NULL;
}
