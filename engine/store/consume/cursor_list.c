#include "store/consume/cursor_list.h"

#include <stdlib.h>

#include "store/state/log_state.h"

static int compare_keys(const void *key, const void *item)
{
    const struct cursor_key *one = key;
    const struct cursor_key *other = &(*(struct group_cursor *const *)item)->link.key;
    if (one->topic_id != other->topic_id)
        return one->topic_id < other->topic_id ? -1 : 1;
    return (one->group_id > other->group_id) - (one->group_id < other->group_id);
}

static int compare_cursors(const void *one, const void *other)
{
    return compare_keys(&(*(struct group_cursor *const *)one)->link.key, other);
}

bool cursor_list_fill(struct walrus_log *log, bool (*is_wanted)(const struct group_cursor *cursor),
                      struct cursor_list *list)
{
    struct group_table *groups = log_groups(log);
    pthread_mutex_lock(&groups->cursors_lock);
    *list = (struct cursor_list){.items = calloc(HASH_COUNT(groups->cursors) + 1, sizeof(struct group_cursor *))};
    for (struct cursor_link *link = groups->cursors; list->items && link; link = link->hh.next) {
        struct group_cursor *cursor = (struct group_cursor *)link;
        if ((is_wanted && !is_wanted(cursor)) || !topic_try_acquire(cursor->topic))
            continue;
        group_cursor_acquire(cursor);
        list->items[list->count++] = cursor;
    }
    pthread_mutex_unlock(&groups->cursors_lock);
    if (list->items)
        qsort(list->items, list->count, sizeof(struct group_cursor *), compare_cursors);
    return list->items != NULL;
}

struct group_cursor *cursor_list_find(const struct cursor_list *list, struct cursor_key key)
{
    struct group_cursor **found = bsearch(&key, list->items, list->count, sizeof(struct group_cursor *), compare_keys);
    return found ? *found : NULL;
}

void cursor_list_free(struct cursor_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        struct walrus_topic *topic = list->items[i]->topic;
        group_cursor_release(list->items[i]);
        topic_release(topic);
    }
    free(list->items);
}
