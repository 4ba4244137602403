#include "fs/stale_nodes.h"

#include <stdlib.h>
#include <sys/uio.h>

#include <linux/fuse.h>

#include "fs/state/fs_state.h"

#define NODES_MIN 1024u /* so many are not worth looking */

/* Protocol 7.45, which the headers that we build with lack: FUSE_NOTIFY_PRUNE, struct fuse_notify_prune_out. */
#define NOTIFY_PRUNE 9
struct prune_notice {
    struct fuse_out_header header;
    uint32_t count; /* of the node ids that follow */
    uint32_t padding;
    uint64_t spare;
};

static bool is_stale(struct fs *fs, uint64_t node_id)
{
    struct node_names names;
    struct walrus_node node;
    struct walrus_group_info group;
    if (!node_table_copy_names(&fs->nodes, node_id, &names)) {
        return false;
    }
    if (names.name[0] != '\0' &&
        (walrus_lookup(fs->log, names.name, &node, NULL) != WALRUS_OK || node.id != names.id)) {
        return true;
    }
    return names.group[0] != '\0' &&
           (walrus_group_find(fs->log, names.group, &group, NULL) != WALRUS_OK || group.id != names.group_id);
}

/* The kernel answers with FORGET for those that nobody uses. One that does not know the notice refuses it. */
static void prune(struct fs *fs, uint64_t *node_ids, uint32_t count)
{
    size_t bytes = count * sizeof *node_ids;
    struct prune_notice notice = {.header = {.len = (uint32_t)(sizeof notice + bytes), .error = NOTIFY_PRUNE},
                                  .count = count};
    const struct iovec parts[] = {{&notice, sizeof notice}, {node_ids, bytes}};
    (void)!writev(fuse_session_fd(fs->session), parts, 2);
}

void stale_nodes_prune(struct stale_nodes *stale, struct fs *fs)
{
    struct walrus_log_info info = {0};
    (void)walrus_log_info(fs->log, &info, NULL);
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
        prune(fs, node_ids, stale_count);
    }
    free(node_ids);
    *stale = (struct stale_nodes){.fewest_nodes = count, .most_topics = info.topic_count};
}
