#include "store/retain/partition_hold.h"

#include <stdlib.h>
#include <string.h>

#include "store/consume/group_cursor.h"
#include "store/consume/group_table.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"
#include "store/topic/table_node.h"

struct group_ids {
    uint64_t *items; /* sorted */
    size_t count;
};

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool shows_use(const struct group_cursor *cursor)
{
    return group_cursor_is_there(cursor) && !atomic_load(&cursor->group->deleted);
}

/* False when out of memory. Needs the topic's lock. */
static bool list_groups_locked(const struct walrus_topic *topic, struct group_ids *groups)
{
    size_t most = 0;
    for (const struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next)
        most++;
    *groups = (struct group_ids){.items = calloc(most + 1, sizeof(*groups->items))};
    for (const struct group_cursor *cursor = topic->cursors; groups->items && cursor; cursor = cursor->next) {
        if (shows_use(cursor))
            groups->items[groups->count++] = cursor->group->id;
    }
    if (groups->items)
        qsort(groups->items, groups->count, sizeof(*groups->items), compare_ids);
    return groups->items != NULL;
}

static bool has_other_group(struct walrus_topic *topic, const struct group_ids *groups)
{
    bool found = false;
    pthread_mutex_lock(&topic->lock);
    for (const struct group_cursor *cursor = topic->cursors; cursor && !found; cursor = cursor->next)
        found = shows_use(cursor) &&
                !bsearch(&cursor->group->id, groups->items, groups->count, sizeof(*groups->items), compare_ids);
    pthread_mutex_unlock(&topic->lock);
    return found;
}

static bool is_named_like_partition(const struct walrus_topic *topic)
{
    const char *slash = strrchr(topic->name, '/');
    return slash && slash[1 + strspn(slash + 1, "0123456789")] == '\0';
}

/*
 * The answer is used later, without the names lock. So it covers only the entries that are consumed now, by the groups
 * that the walk compares. What is consumed after a cursor has come or gone needs a new answer.
 */
static uint64_t hold_locked(struct walrus_topic *topic, size_t blocks_min)
{
    struct topic_table *names = &topic->log->names;
    const char *name = topic->name;
    const struct table_node *node = table_find(names, name, strlen(name));
    const struct table_node *parent = node && node->topic == topic ? table_parent(names, node) : NULL;
    if (!parent || parent->partitions == 0)
        return UINT64_MAX;
    struct group_ids own;
    uint64_t consumed = 0;
    /*
     * A group that has no cursor anywhere may get its first one during the walk below, in a partition that the walk has
     * passed. The walk would miss it. So undo keeps what this answer covers, or without undo nothing counts as
     * consumed.
     */
    pthread_mutex_lock(&topic->lock);
    topic->undo.awaits_group = atomic_load(&log_groups(topic->log)->unused_count) > 0;
    bool may_free = topic->blocks.count >= blocks_min &&
                    retention_in_force_locked(topic).mode == WALRUS_RETAIN_CONSUMED &&
                    topic_consumed_locked(topic, &consumed) && consumed > 0 && list_groups_locked(topic, &own);
    pthread_mutex_unlock(&topic->lock);
    if (!may_free)
        return 0;
    const struct table_node *other = parent->children;
    while (other && !(other->topic && has_other_group(other->topic, &own)))
        other = other->next;
    free(own.items);
    /* A group that reads another partition but has no cursor here has yet to read all of this one. */
    return other ? 0 : consumed;
}

static uint64_t hold_of(struct walrus_topic *topic, size_t blocks_min)
{
    if (!is_named_like_partition(topic))
        return UINT64_MAX;
    pthread_mutex_lock(&topic->log->names.lock);
    uint64_t sequence = hold_locked(topic, blocks_min);
    pthread_mutex_unlock(&topic->log->names.lock);
    return sequence;
}

/* A topic with one block frees nothing, so it saves the walk over the other partitions. */
uint64_t partition_hold(struct walrus_topic *topic)
{
    return hold_of(topic, 2);
}

uint64_t partition_hold_of_last_block(struct walrus_topic *topic)
{
    return hold_of(topic, 1);
}

bool partition_hold_try(struct walrus_topic *topic, uint64_t *sequence)
{
    *sequence = UINT64_MAX;
    if (!is_named_like_partition(topic))
        return true;
    if (pthread_mutex_trylock(&topic->log->names.lock) != 0)
        return false;
    *sequence = hold_locked(topic, 2);
    pthread_mutex_unlock(&topic->log->names.lock);
    return true;
}
