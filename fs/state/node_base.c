#include "fs/state/node_base.h"

#include "fs/state/node_entry.h"
#include "fs/state/node_table.h"

void node_base_move(struct node_table *table, uint64_t node_id, uint64_t first_offset)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->node.base_offset < first_offset && entry->reader_count == 0 &&
        (entry->writer_count == 0 || entry->follows_head)) {
        entry->node.base_offset = first_offset;
        entry->told_size = entry->peak_size = entry->sure_size = entry->write_end = 0;
        entry->node.last_write.end = 0;
        node_entry_keep_locked(entry);
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_base_follow_head(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        entry->follows_head = true;
    }
    pthread_mutex_unlock(&table->mutex);
}
