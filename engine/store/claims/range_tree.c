#include "store/claims/range_tree.h"

#include "base/bytes.h"

/* NOLINTBEGIN(misc-no-recursion): the depth is that of the tree */

static bool has_ready(const struct outstanding_range *node)
{
    return node && node->any_ready;
}

static bool has_forgettable(const struct outstanding_range *node)
{
    return node && node->any_forgettable;
}

void range_tree_sum_up(struct outstanding_range *node)
{
    node->any_ready = range_is_ready(node) || has_ready(node->left) || has_ready(node->right);
    node->any_forgettable = range_is_forgettable(node) || has_forgettable(node->left) || has_forgettable(node->right);
    uint64_t below = min_u64(range_tree_next_lease_end(node->left), range_tree_next_lease_end(node->right));
    node->next_lease_end_ns = min_u64(node->lease_end_ns, below);
}

void range_tree_sum_up_to(struct outstanding_range *root, const struct outstanding_range *changed)
{
    if (root != changed)
        range_tree_sum_up_to(changed->first < root->first ? root->left : root->right, changed);
    range_tree_sum_up(root);
}

/* Into the nodes that begin before `sequence`, and the others. */
static void split(struct outstanding_range *node, uint64_t sequence, struct outstanding_range **before,
                  struct outstanding_range **from)
{
    if (!node) {
        *before = NULL;
        *from = NULL;
    } else if (node->first < sequence) {
        split(node->right, sequence, &node->right, from);
        range_tree_sum_up(node);
        *before = node;
    } else {
        split(node->left, sequence, before, &node->left);
        range_tree_sum_up(node);
        *from = node;
    }
}

/* All of `a` lies before all of `b`. */
static struct outstanding_range *join(struct outstanding_range *a, struct outstanding_range *b)
{
    if (!a || !b)
        return a ? a : b;
    if (a->priority > b->priority) {
        a->right = join(a->right, b);
        range_tree_sum_up(a);
        return a;
    }
    b->left = join(a, b->left);
    range_tree_sum_up(b);
    return b;
}

void range_tree_insert(struct outstanding_range **root, struct outstanding_range *range)
{
    struct outstanding_range *node = *root;
    if (node && node->priority > range->priority) {
        range_tree_insert(range->first < node->first ? &node->left : &node->right, range);
        /* The subtree has only gained, so its other half need not be read. */
        node->any_ready = node->any_ready || range->any_ready;
        node->any_forgettable = node->any_forgettable || range->any_forgettable;
        node->next_lease_end_ns = min_u64(node->next_lease_end_ns, range->lease_end_ns);
        return;
    }
    split(node, range->first, &range->left, &range->right);
    range_tree_sum_up(range);
    *root = range;
}

struct outstanding_range *range_tree_extract(struct outstanding_range **root, uint64_t first)
{
    struct outstanding_range *node = *root;
    if (node->first == first) {
        *root = join(node->left, node->right);
        return node;
    }
    struct outstanding_range *found = range_tree_extract(first < node->first ? &node->left : &node->right, first);
    range_tree_sum_up(node);
    return found;
}

struct outstanding_range *range_tree_ready_from(struct outstanding_range *root, uint64_t sequence)
{
    if (!has_ready(root))
        return NULL;
    if (root->end <= sequence)
        return range_tree_ready_from(root->right, sequence);
    struct outstanding_range *found = range_tree_ready_from(root->left, sequence);
    if (found)
        return found;
    return range_is_ready(root) ? root : range_tree_ready_from(root->right, sequence);
}

/* NOLINTEND(misc-no-recursion) */

struct outstanding_range *range_tree_first_forgettable(struct outstanding_range *root)
{
    struct outstanding_range *node = root;
    while (has_forgettable(node)) {
        if (has_forgettable(node->left))
            node = node->left;
        else if (range_is_forgettable(node))
            return node;
        else
            node = node->right;
    }
    return NULL;
}
