#include "store/retain/group_use.h"

bool group_use_is_unused(struct group_table *table, uint64_t id)
{
    struct group *group = group_table_find_id(table, id);
    if (!group)
        return false;
    pthread_mutex_lock(&table->use_lock);
    bool unused = group_is_unused_locked(group);
    pthread_mutex_unlock(&table->use_lock);
    group_release(group);
    return unused;
}

/* Only an unused group gets the mark. So the log of its first use still stores that use when its last cursor goes. */
void group_use_note_elsewhere(struct group_table *table, uint64_t id)
{
    struct group *group = group_table_find_id(table, id);
    if (!group)
        return;
    pthread_mutex_lock(&table->lock);
    pthread_mutex_lock(&table->use_lock);
    if (group_is_unused_locked(group)) {
        group->has_stood = true;
        atomic_fetch_sub(&table->unused_count, 1);
    }
    pthread_mutex_unlock(&table->use_lock);
    pthread_mutex_unlock(&table->lock);
    group_release(group);
}
