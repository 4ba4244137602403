#include "store/claims/outstanding.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/random.h"
#include "store/claims/backoff.h"
#include "store/claims/key_order.h"

/* ---- the tree ---- */

static void enter_key(struct outstanding *set, struct outstanding_range *node)
{
    struct outstanding_range *head = key_order_first(set->by_key, node->key);
    node->waits = head && head->first < node->first;
    if (head && !node->waits) {
        head->waits = true;
        range_tree_sum_up_to(set->root, head);
    }
    set->key_count += head == NULL;
    set->keyed_ranges++;
    key_order_insert(&set->by_key, node);
}

static void leave_key(struct outstanding *set, struct outstanding_range *node)
{
    key_order_remove(&set->by_key, node);
    set->keyed_ranges--;
    if (node->waits)
        return;
    struct outstanding_range *head = key_order_first(set->by_key, node->key);
    set->key_count -= head == NULL;
    if (head) {
        head->waits = false;
        range_tree_sum_up_to(set->root, head);
    }
}

static void insert(struct outstanding *set, struct outstanding_range *node)
{
    node->waits = false;
    if (node->key != NO_KEY)
        enter_key(set, node);
    range_tree_insert(&set->root, node);
    set->range_count++;
}

/* Takes the node that begins at `first` out of the tree. */
static struct outstanding_range *extract(struct outstanding *set, uint64_t first)
{
    struct outstanding_range *node = range_tree_extract(&set->root, first);
    set->range_count--;
    if (node->key != NO_KEY)
        leave_key(set, node);
    return node;
}

/* ---- ranges and their holders ---- */

static void link_holder(struct outstanding_range *range, struct holder *holder)
{
    range->holder = holder;
    range->prev = NULL;
    range->next = holder ? holder->first : NULL;
    if (range->next)
        range->next->prev = range;
    if (holder) {
        holder->first = range;
        holder->backs_off |= range->backoff_ms != 0;
    }
}

static void unlink_holder(struct outstanding_range *range)
{
    if (!range->holder)
        return;
    if (range->next)
        range->next->prev = range->prev;
    if (range->prev)
        range->prev->next = range->next;
    else
        range->holder->first = range->next;
    range->holder = NULL;
}

static bool is_orphaned(const struct outstanding_range *range)
{
    return range->is_last && !range->holder;
}

static void note_orphan(struct outstanding *set, const struct outstanding_range *range)
{
    bool is_only = set->orphans_first >= set->orphans_end;
    set->orphans_first = is_only ? range->first : min_u64(set->orphans_first, range->first);
    set->orphans_end = is_only ? range->end : max_u64(set->orphans_end, range->end);
    set->has_new_orphan = true;
}

static void count(struct outstanding *set, const struct outstanding_range *range, int sign)
{
    uint64_t entries = (range->end - range->first) * (uint64_t)(int64_t)sign;
    if (range->holder)
        set->held_entries += entries;
    else
        set->given_back_entries += entries;
    if (outstanding_is_delayed(range))
        set->delayed_entries += entries;
    if (range->is_later)
        set->later_entries += entries;
    if (range->key != NO_KEY)
        set->keyed_entries += entries;
    if (range->is_last)
        set->last_entries += entries;
    if (sign > 0 && is_orphaned(range))
        note_orphan(set, range);
    set->has_rescheduled |= range->is_rescheduled;
}

/* Takes a range out of the set, because its entries are finished. */
static struct outstanding_range *finish(struct outstanding *set, uint64_t first)
{
    struct outstanding_range *range = extract(set, first);
    count(set, range, -1);
    set->has_released |= range->key != NO_KEY && !range->waits && outstanding_has_key_before(set, range->key, UINT64_MAX);
    return range;
}

static struct outstanding_range *make(struct outstanding *set, const struct outstanding_span *span)
{
    struct outstanding_range *range = set->spare ? set->spare : malloc(sizeof(*range));
    if (!range)
        return NULL;
    set->spare = NULL;
    *range = (struct outstanding_range){0};
    range->first = span->first;
    range->end = span->end;
    range->first_offset = span->first_offset;
    range->end_offset = span->end_offset;
    range->lease_end_ns = NO_LEASE;
    range->priority = (uint32_t)random_mix(set->random += RANDOM_STEP);
    return range;
}

static void copy_terms(struct outstanding_range *to, const struct outstanding_range *from)
{
    to->available = from->available;
    to->lease_end_ns = from->lease_end_ns;
    to->taken_ns = from->taken_ns;
    to->deliveries = from->deliveries;
    to->revocable = from->revocable;
    to->backoff_ms = from->backoff_ms;
    to->key = from->key;
    to->is_later = from->is_later;
    to->is_last = from->is_last;
    to->is_apart = from->is_apart;
    to->is_as_loaded = from->is_as_loaded;
    to->is_rescheduled = from->is_rescheduled;
    link_holder(to, from->holder);
}

static void note_holder(struct outstanding *set, const struct holder *holder, uint64_t end)
{
    if (holder)
        set->untouched_first = max_u64(set->untouched_first, end);
}

/* Puts a range that is in no tree and has no holder into the set. */
static void hand_over(struct outstanding *set, struct outstanding_range *range, const struct claim_terms *claim)
{
    range->available = !claim->holder && claim->lease_end_ns == NO_LEASE;
    range->is_later = false;
    range->backoff_ms = claim->backoff_ms;
    range->lease_end_ns = claim->lease_end_ns;
    range->taken_ns = claim->taken_ns;
    range->revocable = claim->revocable;
    range->is_last = claim->is_last;
    range->is_apart = claim->holder && (claim->is_apart || range->is_apart);
    range->deliveries = deliveries_changed(range->deliveries, claim->deliveries);
    link_holder(range, claim->holder);
    note_holder(set, claim->holder, range->end);
    count(set, range, 1);
    insert(set, range);
}

static bool same_second(uint64_t a_ns, uint64_t b_ns)
{
    return a_ns == b_ns || a_ns / 1000000000u == b_ns / 1000000000u;
}

static bool same_kind(const struct outstanding_range *a, const struct outstanding_range *b)
{
    return a->end == b->first && a->holder == b->holder && a->available == b->available &&
           a->lease_end_ns == b->lease_end_ns && a->deliveries == b->deliveries && a->revocable == b->revocable &&
           a->backoff_ms == b->backoff_ms && same_second(a->taken_ns, b->taken_ns) && a->key == b->key &&
           a->is_rescheduled == b->is_rescheduled && a->is_last == b->is_last && !a->is_later && !b->is_later &&
           a->is_apart == b->is_apart && ((!is_orphaned(a) && !a->is_apart) || a->taken_ns == b->taken_ns);
}

/* Joins the range that ends at `sequence` with the one that begins there, if they are of a kind. */
static void join_at(struct outstanding *set, uint64_t sequence)
{
    if (sequence == 0)
        return;
    struct outstanding_range *before = outstanding_from(set, sequence - 1);
    if (!before || before->end != sequence)
        return;
    struct outstanding_range *behind = outstanding_from(set, sequence);
    if (!behind || !same_kind(before, behind))
        return;
    behind = extract(set, sequence);
    before->end = behind->end;
    before->end_offset = behind->end_offset;
    before->taken_ns = min_u64(before->taken_ns, behind->taken_ns);
    unlink_holder(behind);
    free(behind);
}

/* ---- finding ---- */

struct outstanding_range *outstanding_first(const struct outstanding *set)
{
    struct outstanding_range *node = set->root;
    while (node && node->left)
        node = node->left;
    return node;
}

struct outstanding_range *outstanding_from(const struct outstanding *set, uint64_t sequence)
{
    struct outstanding_range *node = set->root, *found = NULL;
    while (node) {
        if (node->end > sequence) {
            found = node;
            node = node->left;
        } else {
            node = node->right;
        }
    }
    return found;
}

struct outstanding_range *outstanding_first_available(const struct outstanding *set)
{
    return set->root && set->root->any_ready ? range_tree_ready_from(set->root, 0) : NULL;
}

static struct outstanding_range *orphan_from(const struct outstanding *set, uint64_t sequence)
{
    struct outstanding_range *range = NULL;
    for (; sequence < set->orphans_end && (range = outstanding_from(set, sequence)); sequence = range->end) {
        if (is_orphaned(range))
            return range;
    }
    return NULL;
}

static struct outstanding_range *first_orphan(struct outstanding *set)
{
    struct outstanding_range *range = orphan_from(set, set->orphans_first);
    set->orphans_first = range ? range->first : set->orphans_end;
    return range;
}

struct outstanding_range *outstanding_first_overdue(struct outstanding *set, uint64_t now_ns)
{
    struct outstanding_range *range = first_orphan(set);
    while (range && range->taken_ns > now_ns)
        range = orphan_from(set, range->end);
    return range;
}

uint64_t outstanding_overdue_from(struct outstanding *set)
{
    uint64_t from_ns = NO_LEASE;
    const struct outstanding_range *range = first_orphan(set);
    for (; range && from_ns > 0; range = orphan_from(set, range->end))
        from_ns = min_u64(from_ns, range->taken_ns);
    return from_ns;
}

bool outstanding_has_key_before(const struct outstanding *set, uint64_t key, uint64_t sequence)
{
    const struct outstanding_range *head = key != NO_KEY ? key_order_first(set->by_key, key) : NULL;
    return head && head->first < sequence;
}

uint64_t outstanding_available_end(const struct outstanding *set, uint64_t first, uint64_t limit)
{
    uint64_t end = first;
    while (end < limit) {
        const struct outstanding_range *range = outstanding_from(set, end);
        if (!range || range->first > end || !range->available)
            break;
        end = range->end;
    }
    return min_u64(end, limit);
}

uint64_t outstanding_low_without(const struct outstanding *set, uint64_t first, uint64_t end, uint64_t otherwise)
{
    const struct outstanding_range *range = outstanding_first(set);
    if (range && range->first >= first && range->first < end) {
        range = outstanding_from(set, end);
        if (range && range->first < end)
            return end;
    }
    return range ? range->first : otherwise;
}

bool outstanding_holds(const struct outstanding *set, const struct holder *holder, uint64_t first, uint64_t end)
{
    while (first < end) {
        const struct outstanding_range *range = outstanding_from(set, first);
        if (!range || range->first > first || range->holder != holder)
            return false;
        first = range->end;
    }
    return true;
}

/* ---- changing ---- */

static void clear(struct outstanding_range *node)
{
    if (!node)
        return;
    clear(node->left);
    clear(node->right);
    unlink_holder(node);
    free(node);
}

void outstanding_clear(struct outstanding *set)
{
    clear(set->root);
    free(set->spare);
    set->root = set->spare = set->by_key = NULL;
    set->held_entries = set->given_back_entries = set->later_entries = set->range_count = 0;
    set->keyed_entries = set->key_count = set->keyed_end = set->keyed_ranges = set->last_entries = 0;
    set->untouched_first = set->untouched_end = 0;
    set->delayed_entries = 0; /* by an atomic store, which assigning the struct is not */
}

bool outstanding_add(struct outstanding *set, const struct outstanding_span *span, const struct claim_terms *claim)
{
    struct outstanding_range *before = span->first > 0 ? outstanding_from(set, span->first - 1) : NULL;
    uint32_t deliveries = deliveries_changed(0, claim->deliveries);
    set->keyed_end = min_u64(set->keyed_end, span->first);
    if (before && before->end == span->first && before->key == NO_KEY && before->holder == claim->holder &&
        before->lease_end_ns == claim->lease_end_ns && before->available == !claim->holder &&
        before->deliveries == deliveries && before->revocable == claim->revocable &&
        before->backoff_ms == claim->backoff_ms && same_second(before->taken_ns, claim->taken_ns) &&
        !before->is_rescheduled && !before->is_last && !claim->is_last && !before->is_apart && !claim->is_apart) {
        before->end = span->end;
        before->end_offset = span->end_offset;
        note_holder(set, claim->holder, span->end);
        *(claim->holder ? &set->held_entries : &set->given_back_entries) += span->end - span->first;
        return true;
    }
    struct outstanding_range *range = make(set, span);
    if (!range)
        return false;
    hand_over(set, range, claim);
    return true;
}

bool outstanding_restore(struct outstanding *set, const struct outstanding_range *range)
{
    struct outstanding_range *copy =
        make(set, &(struct outstanding_span){range->first, range->end, OFFSET_UNKNOWN, OFFSET_UNKNOWN});
    if (!copy)
        return false;
    copy_terms(copy, range);
    count(set, copy, 1);
    insert(set, copy);
    return true;
}

static bool cut_at(struct outstanding *set, uint64_t sequence)
{
    struct outstanding_range *range = outstanding_from(set, sequence);
    if (!range || range->first >= sequence)
        return true;
    struct outstanding_range *rest =
        make(set, &(struct outstanding_span){sequence, range->end, OFFSET_UNKNOWN, range->end_offset});
    if (!rest)
        return false;
    copy_terms(rest, range);
    range->end = sequence;
    range->end_offset = OFFSET_UNKNOWN;
    insert(set, rest);
    return true;
}

bool outstanding_cut(struct outstanding *set, uint64_t first, uint64_t end)
{
    if (!cut_at(set, first))
        return false;
    if (!cut_at(set, end)) {
        join_at(set, first);
        return false;
    }
    return true;
}

void outstanding_pass(struct outstanding *set, uint64_t first, uint64_t end, const struct claim_terms *claim)
{
    for (uint64_t at = first; at < end;) {
        struct outstanding_range *range = outstanding_from(set, at);
        if (!range || range->first >= end)
            break;
        at = range->end;
        range = extract(set, range->first);
        count(set, range, -1);
        unlink_holder(range);
        hand_over(set, range, claim);
        join_at(set, range->first);
    }
    join_at(set, end);
}

void outstanding_set_deliveries(struct outstanding *set, uint64_t first, uint64_t end, uint32_t deliveries)
{
    struct outstanding_range *range;
    while ((range = outstanding_from(set, first)) && range->first < end) {
        first = range->end;
        range->deliveries = deliveries;
        join_at(set, range->first);
    }
    join_at(set, end);
}

void outstanding_set_rescheduled(struct outstanding *set, uint64_t first, uint64_t end, bool is_rescheduled)
{
    struct outstanding_range *range;
    for (; (range = outstanding_from(set, first)) && range->first < end; first = range->end)
        range->is_rescheduled = is_rescheduled;
    set->has_rescheduled |= is_rescheduled;
}

void outstanding_note_untouched(struct outstanding *set, uint64_t first, uint64_t end)
{
    if (first >= end)
        return;
    if (first != set->untouched_end)
        set->untouched_first = first;
    set->untouched_end = end;
}

uint64_t outstanding_delivered(const struct outstanding *set, uint64_t first, uint64_t end)
{
    const struct outstanding_range *range;
    uint64_t delivered = 0;
    while (first < end && (range = outstanding_from(set, first)) && range->first < end) {
        if (range->deliveries > 0)
            delivered += min_u64(range->end, end) - max_u64(range->first, first);
        first = range->end;
    }
    return delivered;
}

void outstanding_remove(struct outstanding *set, uint64_t first, uint64_t end)
{
    struct outstanding_range *range;
    while ((range = outstanding_from(set, first)) && range->first < end) {
        range = finish(set, range->first);
        unlink_holder(range);
        if (set->spare)
            free(range);
        else
            set->spare = range;
    }
}

bool outstanding_release(struct outstanding *set, struct holder *holder)
{
    bool had_some = holder->first != NULL;
    while (holder->first)
        outstanding_pass(set, holder->first->first, holder->first->end, &CLAIM_NONE);
    return had_some;
}

/* Removes the part of a range that lies before `sequence`, and returns the number of its entries. */
static uint64_t forget_part(struct outstanding *set, uint64_t first, uint64_t sequence)
{
    struct outstanding_range *range = finish(set, first);
    uint64_t forgotten = min_u64(range->end, sequence) - range->first;
    if (range->end <= sequence) {
        unlink_holder(range);
        free(range);
        return forgotten;
    }
    range->first = sequence;
    range->first_offset = OFFSET_UNKNOWN;
    count(set, range, 1);
    insert(set, range);
    return forgotten;
}

uint64_t outstanding_forget_before(struct outstanding *set, uint64_t sequence)
{
    uint64_t forgotten = 0;
    const struct outstanding_range *range;
    while ((range = range_tree_first_forgettable(set->root)) && range->first < sequence)
        forgotten += forget_part(set, range->first, sequence);
    return forgotten;
}

uint64_t outstanding_forget_delayed_before(struct outstanding *set, uint64_t sequence)
{
    uint64_t forgotten = 0;
    const struct outstanding_range *range;
    for (uint64_t at = 0; (range = outstanding_from(set, at)) && range->first < sequence;) {
        at = range->end;
        if (!range->holder)
            forgotten += forget_part(set, range->first, sequence);
    }
    return forgotten;
}

uint64_t outstanding_count(const struct outstanding *set, uint64_t first, uint64_t end)
{
    uint64_t entries = 0;
    const struct outstanding_range *range;
    while (first < end && (range = outstanding_from(set, first)) && range->first < end) {
        entries += min_u64(range->end, end) - max_u64(range->first, first);
        first = range->end;
    }
    return entries;
}

static void expire(struct outstanding *set, struct outstanding_range *node, uint64_t now_ns)
{
    if (range_tree_next_lease_end(node) > now_ns)
        return;
    expire(set, node->left, now_ns);
    expire(set, node->right, now_ns);
    if (node->lease_end_ns <= now_ns) {
        count(set, node, -1);
        if (node->revocable) {
            set->timed_out_entries += node->end - node->first;
            unlink_holder(node);
            if (node->backoff_ms != 0)
                node->lease_end_ns = backoff_due_ns(node->backoff_ms, node->deliveries, node->lease_end_ns);
            node->revocable = node->is_apart = false;
            node->taken_ns = node->backoff_ms = 0;
        }
        node->available = node->lease_end_ns <= now_ns;
        node->is_later = false;
        if (node->available)
            node->lease_end_ns = NO_LEASE;
        count(set, node, 1);
    }
    range_tree_sum_up(node);
}

bool outstanding_expire(struct outstanding *set, uint64_t now_ns)
{
    if (range_tree_next_lease_end(set->root) > now_ns)
        return false;
    expire(set, set->root, now_ns);
    return true;
}

uint64_t outstanding_next_lease_end(const struct outstanding *set)
{
    return range_tree_next_lease_end(set->root);
}

static uint64_t due_entries(const struct outstanding_range *node, uint64_t now_ns)
{
    if (range_tree_next_lease_end(node) > now_ns)
        return 0;
    uint64_t own = outstanding_is_delayed(node) && node->lease_end_ns <= now_ns ? node->end - node->first : 0;
    return own + due_entries(node->left, now_ns) + due_entries(node->right, now_ns);
}

uint64_t outstanding_delayed_at(const struct outstanding *set, uint64_t now_ns)
{
    return set->delayed_entries - due_entries(set->root, now_ns);
}

static void change_all(struct outstanding *set, struct outstanding_range *node,
                       void (*change)(struct outstanding_range *range, const void *context), const void *context)
{
    if (!node)
        return;
    change_all(set, node->left, change, context);
    change_all(set, node->right, change, context);
    count(set, node, -1);
    change(node, context);
    count(set, node, 1);
    range_tree_sum_up(node);
}

struct rescheduling {
    uint64_t (*due)(const struct outstanding_range *range, const void *context);
    const void *context;
};

static void reschedule(struct outstanding_range *range, const void *context)
{
    const struct rescheduling *rescheduling = context;
    range->lease_end_ns = rescheduling->due(range, rescheduling->context);
    range->available = range->lease_end_ns == NO_LEASE;
}

void outstanding_reschedule(struct outstanding *set,
                            uint64_t (*due)(const struct outstanding_range *range, const void *context),
                            const void *context)
{
    change_all(set, set->root, reschedule, &(struct rescheduling){due, context});
}

static void each(struct outstanding_range *node, void (*visit)(struct outstanding_range *range, void *context),
                 void *context)
{
    if (!node)
        return;
    each(node->left, visit, context);
    visit(node, context);
    each(node->right, visit, context);
}

void outstanding_each(const struct outstanding *set, void (*visit)(struct outstanding_range *range, void *context),
                      void *context)
{
    each(set->root, visit, context);
}

/* ---- jobs that are passed over ---- */

static bool takes_in(const struct outstanding_range *before, uint64_t key, uint64_t due_ns, bool may_join)
{
    if (before->key != key || !range_obeys_header(before))
        return false;
    if (due_ns == NO_LEASE)
        return before->available;
    return may_join && key == NO_KEY && before->is_later && before->end - before->first < LATER_RANGE_MAX;
}

bool outstanding_pass_over(struct outstanding *set, const struct outstanding_span *span, uint64_t key, uint64_t due_ns,
                           bool may_join)
{
    if (!outstanding_cut(set, span->first, span->end))
        return false;
    outstanding_remove(set, span->first, span->end); /* if it was there, its node is the spare one now */
    struct outstanding_range *range = span->first > 0 ? outstanding_from(set, span->first - 1) : NULL;
    if (range && range->end == span->first && takes_in(range, key, due_ns, may_join)) {
        count(set, range, -1);
        range->end = span->end;
        range->end_offset = span->end_offset;
        range->lease_end_ns = min_u64(range->lease_end_ns, due_ns);
        range->is_as_loaded = false;
        count(set, range, 1);
        range_tree_sum_up_to(set->root, range);
        return true;
    }
    range = make(set, span);
    if (!range)
        return false;
    range->key = key;
    range->lease_end_ns = due_ns;
    range->is_later = due_ns != NO_LEASE;
    range->available = !range->is_later;
    count(set, range, 1);
    insert(set, range);
    return true;
}

bool outstanding_set_key(struct outstanding *set, const struct outstanding_span *span, uint64_t key)
{
    if (!outstanding_cut(set, span->first, span->end))
        return false;
    struct outstanding_range *range = extract(set, span->first);
    count(set, range, -1);
    range->key = key;
    range->first_offset = span->first_offset;
    range->end_offset = span->end_offset;
    count(set, range, 1);
    insert(set, range);
    join_at(set, span->first);
    return true;
}

static void drop_key(struct outstanding_range *range, const void *context)
{
    (void)context;
    range->key = NO_KEY;
    range->waits = false;
}

void outstanding_drop_keys(struct outstanding *set)
{
    if (set->by_key)
        change_all(set, set->root, drop_key, NULL);
    set->by_key = NULL;
    set->key_count = set->keyed_end = set->keyed_ranges = 0;
}

static void mark_later(struct outstanding_range *range, const void *context)
{
    (void)context;
    range->is_later = outstanding_is_delayed(range) && range_obeys_header(range);
    range->is_as_loaded = range->is_later;
}

void outstanding_mark_later(struct outstanding *set)
{
    if (set->delayed_entries > 0)
        change_all(set, set->root, mark_later, NULL);
}

struct jump {
    uint64_t jump_ns, slept_ns;
};

static void follow_jump(struct outstanding_range *range, const void *context)
{
    const struct jump *jump = context;
    if (range->is_later) {
        range->is_later = false;
        range->available = true;
        range->lease_end_ns = NO_LEASE;
    } else if (outstanding_is_delayed(range)) {
        range->lease_end_ns -= min_u64(range->is_rescheduled ? jump->jump_ns : jump->slept_ns, range->lease_end_ns - 1);
    }
}

void outstanding_follow_jump(struct outstanding *set, uint64_t jump_ns, uint64_t slept_ns)
{
    change_all(set, set->root, follow_jump, &(struct jump){jump_ns, slept_ns});
}
