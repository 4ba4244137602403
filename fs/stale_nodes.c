#include "fs/stale_nodes.h"

#include <stdlib.h>

#include "fs/state/fs_state.h"

#define NODES_MIN 1024u /* so many are not worth looking */

static bool is_stale(struct fs *fs, uint64_t node_id)
{
    struct node_names names;
    struct walrus_node node;
    struct walrus_group_info group;
    if (!node_table_copy_names(&fs->nodes, node_id, &names)) {
        return false;
    }
    if (names.name[0] != '\0' &&
        (service_lookup(fs->log, names.name, &node, NULL) != WALRUS_OK || node.id != names.id)) {
        return true;
    }
    return names.group[0] != '\0' &&
           (service_group_find(fs->log, names.group, &group, NULL) != WALRUS_OK || group.id != names.group_id);
}

void stale_nodes_prune(struct stale_nodes *stale, struct fs *fs)
{
    struct walrus_log_info info = {0};
    (void)service_log_info(fs->log, &info, NULL);
    size_t count = node_table_count(&fs->nodes);
    stale->fewest_nodes = count < stale->fewest_nodes ? count : stale->fewest_nodes;
    stale->most_topics = info.topic_count > stale->most_topics ? info.topic_count : stale->most_topics;
    bool due = count >= 2 * stale->fewest_nodes || 2 * info.topic_count < stale->most_topics;
    uint64_t *node_ids = due && count >= NODES_MIN ? node_table_list(&fs->nodes, &count) : NULL;
    if (node_ids == NULL) {
        return;
    }
    uint32_t stale_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (is_stale(fs, node_ids[i])) {
            node_ids[stale_count++] = node_ids[i];
        }
    }
    if (stale_count > 0) {
        fs_prune_nodes(fs, node_ids, stale_count);
    }
    free(node_ids);
    *stale = (struct stale_nodes){.fewest_nodes = count, .most_topics = info.topic_count};
}
