#include "store/topic/budget_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/bytes.h"
#include "base/clock.h"

constexpr uint64_t NOTICE_PAUSE_NS = UINT64_C(3600) * 1'000'000'000;
/* A budget that has this part of its limit free no longer decides what its topics keep. */
constexpr uint64_t RELIEF_SHARE = 8;

struct budget_notes {
    struct budget_outcome outcome;
    uint64_t used_bytes;                           /* when it was recorded */
    uint64_t notice_ns[WALRUS_BUDGET_STATE_COUNT]; /* monotonic; no further notice before this time */
};

void budget_table_set_locked(struct topic_table *table, struct table_node *node, uint64_t limit_bytes)
{
    const uint64_t before = atomic_exchange(&node->space.limit_bytes, limit_bytes);
    if (before == limit_bytes)
        return;
    atomic_store(&node->space.ceiling_bytes, 0);
    free(node->budget.notes);
    node->budget.notes = nullptr;
    if (before == 0) {
        DL_APPEND2(table->budgets, node, budget.prev, budget.next);
        atomic_fetch_add(&table->budget_count, 1);
    } else if (limit_bytes == 0) {
        DL_DELETE2(table->budgets, node, budget.prev, budget.next);
        atomic_fetch_sub(&table->budget_count, 1);
    }
}

uint64_t budget_table_total_of_log(struct walrus_log *log)
{
    return atomic_load(&log->names.root->space.limit_bytes);
}

void budget_table_set_total_of_log(struct walrus_log *log, uint64_t limit_bytes)
{
    pthread_mutex_lock(&log->names.lock);
    budget_table_set_locked(&log->names, log->names.root, limit_bytes);
    pthread_mutex_unlock(&log->names.lock);
}

static bool still_holds(const struct budget_notes *notes, const struct budget_view *view)
{
    if (!budget_state_has_cuts(notes->outcome.state))
        return view->used_bytes > view->limit_bytes;
    const uint64_t relief_bytes = notes->used_bytes / RELIEF_SHARE;
    const bool has_found_room =
        notes->outcome.state == WALRUS_BUDGET_SHRINKS && view->settled_bytes > notes->used_bytes + relief_bytes;
    return !has_found_room && view->used_bytes >= notes->used_bytes - relief_bytes;
}

static void view_locked(struct walrus_log *log, const struct table_node *node, struct budget_view *view)
{
    *view = (struct budget_view){.node_id = node->id,
                                 .limit_bytes = atomic_load(&node->space.limit_bytes),
                                 .used_bytes = atomic_load(&node->space.bytes),
                                 .settled_bytes = directory_space_settled_bytes(log, &node->space),
                                 .ceiling_bytes = atomic_load(&node->space.ceiling_bytes)};
    (void)snprintf(view->directory, sizeof view->directory, "%s", node->name);
    if (node->budget.notes && still_holds(node->budget.notes, view))
        view->outcome = node->budget.notes->outcome;
}

/* A name comes after each of its prefixes, so this puts it before them. */
static int by_name_reversed(const void *a, const void *b)
{
    return strcmp(((const struct budget_view *)b)->directory, ((const struct budget_view *)a)->directory);
}

bool budget_table_list(struct walrus_log *log, struct budget_view **views, size_t *count)
{
    *count = 0;
    pthread_mutex_lock(&log->names.lock);
    *views = malloc((atomic_load(&log->names.budget_count) + 1) * sizeof **views);
    for (const struct table_node *node = log->names.budgets; *views && node; node = node->budget.next)
        view_locked(log, node, &(*views)[(*count)++]);
    pthread_mutex_unlock(&log->names.lock);
    if (*count > 1)
        qsort(*views, *count, sizeof **views, by_name_reversed);
    return *views != nullptr;
}

bool budget_table_has_excess(struct walrus_log *log)
{
    bool has_excess = false;
    pthread_mutex_lock(&log->names.lock);
    for (const struct table_node *node = log->names.budgets; node && !has_excess; node = node->budget.next) {
        const uint64_t ceiling = atomic_load(&node->space.ceiling_bytes);
        has_excess =
            directory_space_settled_bytes(log, &node->space) > max_u64(atomic_load(&node->space.limit_bytes), ceiling);
    }
    pthread_mutex_unlock(&log->names.lock);
    return has_excess;
}

struct table_node *budget_table_find_locked(struct topic_table *table, const struct budget_view *view)
{
    struct table_node *node = table_find(table, view->directory, strlen(view->directory));
    const bool is_same =
        node && node->id == view->node_id && atomic_load(&node->space.limit_bytes) == view->limit_bytes;
    return is_same ? node : nullptr;
}

/* Returns whether a notice is due. */
static bool record_locked(struct table_node *node, const struct budget_view *view)
{
    atomic_store(&node->space.ceiling_bytes, view->ceiling_bytes);
    if (!node->budget.notes && !(node->budget.notes = calloc(1, sizeof *node->budget.notes)))
        return false;
    struct budget_notes *notes = node->budget.notes;
    const uint64_t now_ns = clock_monotonic_ns();
    notes->outcome = view->outcome;
    notes->used_bytes = view->settled_bytes;
    if (view->outcome.state == WALRUS_BUDGET_SUFFICES || now_ns < notes->notice_ns[view->outcome.state])
        return false;
    notes->notice_ns[view->outcome.state] = now_ns + NOTICE_PAUSE_NS;
    return true;
}

void budget_table_record(struct walrus_log *log, const struct budget_view *view)
{
    walrus_budget_notice *const notice = atomic_load(&log->budgets.notice);
    pthread_mutex_lock(&log->names.lock);
    struct table_node *node = budget_table_find_locked(&log->names, view);
    const bool is_due = node && record_locked(node, view);
    if (is_due && !notice) /* the daemon sets it only after the open */
        node->budget.notes->notice_ns[view->outcome.state] = 0;
    pthread_mutex_unlock(&log->names.lock);
    if (is_due && notice) {
        const struct walrus_budget budget = budget_table_describe(view);
        notice(&budget);
    }
}

struct walrus_budget budget_table_describe(const struct budget_view *view)
{
    return (struct walrus_budget){.directory = view->directory,
                                  .limit_bytes = view->limit_bytes,
                                  .used_bytes = view->used_bytes,
                                  .state = view->outcome.state,
                                  .topic = view->outcome.topic,
                                  .oldest_ns = view->outcome.oldest_ns,
                                  .age_limit_ms = view->outcome.age_limit_ms};
}
