#include "fs/state/node_name.h"

#include "fs/state/fs_state.h"
#include "fs/state/node_entry.h"

bool node_name_follow(struct fs *fs, const struct node *node, enum read_mode mode)
{
    struct node_table *table = &fs->nodes;
    char name[WALRUS_NAME_MAX + 1];
    if (node->kind != WALRUS_NODE_TOPIC) {
        return false;
    }
    pthread_mutex_lock(&table->mutex);
    const struct topic_identity wanted = {node->id, node->file->created_ns, node->name};
    pthread_mutex_unlock(&table->mutex);
    if (service_topic_locate(fs->log, &wanted, name, mode, NULL) != WALRUS_OK) {
        return false;
    }
    pthread_mutex_lock(&table->mutex);
    bool is_renamed = node_file_rename_locked(node->file, name);
    pthread_mutex_unlock(&table->mutex);
    return is_renamed;
}

const char *node_followed_name(const struct node *node)
{
    return node->file->followed_name;
}
