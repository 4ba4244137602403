/* budget_table.h - the namespaces that have a budget, and what each has last done. */
#ifndef WALRUS_STORE_BUDGET_TABLE_H
#define WALRUS_STORE_BUDGET_TABLE_H

#include <walrus/walrus_budget.h>

#include "store/topic/table_node.h"

#pragma GCC visibility push(hidden)

/* What a plan has found. The fields are those of struct walrus_budget. */
struct budget_outcome {
    enum walrus_budget_state state;
    uint64_t oldest_ns;
    uint64_t age_limit_ms;
    char topic[WALRUS_NAME_MAX + 1];
};

static inline bool budget_state_has_cuts(enum walrus_budget_state state)
{
    return state == WALRUS_BUDGET_FREES || state == WALRUS_BUDGET_SHRINKS;
}

/* A budget at one moment. */
struct budget_view {
    uint64_t node_id;
    uint64_t limit_bytes;
    uint64_t used_bytes;
    uint64_t settled_bytes;
    uint64_t ceiling_bytes;
    struct budget_outcome outcome;
    char directory[WALRUS_NAME_MAX + 1];
};

/* Puts a budget in force, or with 0 removes it. The root has that of the log. Needs the names lock. */
void budget_table_set_locked(struct topic_table *table, struct table_node *node, uint64_t limit_bytes);

/* The log's own budget, or 0. */
uint64_t budget_table_total_of_log(struct walrus_log *log);
void budget_table_set_total_of_log(struct walrus_log *log, uint64_t limit_bytes);

/* All budgets, each before those above it. The caller frees `*views`. False when out of memory. */
[[nodiscard]] bool budget_table_list(struct walrus_log *log, struct budget_view **views, size_t *count);

/* Whether a budget is beyond both its limit and its ceiling. */
bool budget_table_has_excess(struct walrus_log *log);

/* The namespace of that budget, or nullptr if its limit has changed. Needs the names lock. */
struct table_node *budget_table_find_locked(struct topic_table *table, const struct budget_view *view);

/* Stores the view's ceiling and outcome, and gives notice of the outcome. */
void budget_table_record(struct walrus_log *log, const struct budget_view *view);

struct walrus_budget budget_table_describe(const struct budget_view *view);

#pragma GCC visibility pop

#endif
