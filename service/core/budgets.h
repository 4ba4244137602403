/* budgets.h - the limits total:SIZE of a log and its directories, through any back end, and what to tell a user of
 * them. */
#ifndef WALRUS_SERVICE_BUDGETS_H
#define WALRUS_SERVICE_BUDGETS_H

#include <walrus/walrus_budget.h>

#include "service/core/service.h"

struct budget_list {
    struct walrus_budget *items; /* it owns their texts */
    size_t count;
    size_t capacity;
};

/* The list is empty if the daemon has no budgets yet, or if the caller may not see them. */
void budgets_read(struct service *log, enum read_mode mode, struct budget_list *list);
void budgets_free(struct budget_list *list);

/* Sets the log's whole retention. A total needs a daemon of this version, and a cluster without shards. */
[[nodiscard]] enum walrus_code budgets_set_log_retention(struct service *log, const struct walrus_retention *rule,
                                                         uint64_t total_bytes, struct walrus_error *error);

/* The log's retention as a user would set it. `space` may be nullptr. */
struct walrus_retention_limits budgets_log_retention(const struct walrus_log_info *info,
                                                     const struct service_space *space);

/* A word or two for the budget's state. */
const char *budget_condition(const struct walrus_budget *budget);

/* Whether the budget is exceeded, or frees entries that an age limit would keep. */
bool budget_needs_attention(const struct walrus_budget *budget);

constexpr size_t BUDGET_NOTE_BYTES = (2 * WALRUS_NAME_MAX) + 300;

/* A sentence about a budget that frees entries or is exceeded. Returns `text`. */
const char *budget_note(const struct walrus_budget *budget, char text[BUDGET_NOTE_BYTES]);

#endif
