/* cursor_list.h - the cursors of a log, in an order that is the same on every replica. */
#ifndef WALRUS_STORE_CURSOR_LIST_H
#define WALRUS_STORE_CURSOR_LIST_H

#include "store/consume/group_cursor.h"

struct cursor_list {
    struct group_cursor **items; /* sorted by key, each with a reference to it and to its topic */
    size_t count;
};

/* Lists the cursors that `is_wanted` accepts (NULL: all), which must take no lock. False when out of memory. */
bool cursor_list_fill(struct walrus_log *log, bool (*is_wanted)(const struct group_cursor *cursor),
                      struct cursor_list *list);

/* NULL if the list lacks it. */
struct group_cursor *cursor_list_find(const struct cursor_list *list, struct cursor_key key);

void cursor_list_free(struct cursor_list *list);

#endif
