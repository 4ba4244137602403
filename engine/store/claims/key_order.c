#include "store/claims/key_order.h"

static bool is_before(const struct outstanding_range *a, const struct outstanding_range *b)
{
    return a->key != b->key ? a->key < b->key : a->first < b->first;
}

struct outstanding_range *key_order_first(struct outstanding_range *root, uint64_t key)
{
    struct outstanding_range *found = NULL;
    for (struct outstanding_range *node = root; node; node = node->key < key ? node->key_right : node->key_left)
        if (node->key == key)
            found = node;
    return found;
}

void key_order_insert(struct outstanding_range **root, struct outstanding_range *range)
{
    struct outstanding_range **link = root;
    while (*link && (*link)->priority > range->priority)
        link = is_before(*link, range) ? &(*link)->key_right : &(*link)->key_left;
    /* The range takes this place, and the subtree that was here is split into its two children. */
    struct outstanding_range *node = *link;
    struct outstanding_range **before = &range->key_left;
    struct outstanding_range **after = &range->key_right;
    *link = range;
    while (node) {
        if (is_before(node, range)) {
            *before = node;
            before = &node->key_right;
            node = *before;
        } else {
            *after = node;
            after = &node->key_left;
            node = *after;
        }
    }
    *before = NULL;
    *after = NULL;
}

void key_order_remove(struct outstanding_range **root, const struct outstanding_range *range)
{
    struct outstanding_range **link = root;
    while (*link != range)
        link = is_before(*link, range) ? &(*link)->key_right : &(*link)->key_left;
    struct outstanding_range *before = range->key_left;
    struct outstanding_range *after = range->key_right;
    while (before && after) {
        if (before->priority > after->priority) {
            *link = before;
            link = &before->key_right;
            before = *link;
        } else {
            *link = after;
            link = &after->key_left;
            after = *link;
        }
    }
    *link = before ? before : after;
}
