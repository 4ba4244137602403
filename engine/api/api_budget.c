/* api_budget.c - the calls of walrus_budget.h that need a log. api_options.c has those for text. */
#include <walrus/walrus_budget.h>

#include <errno.h>
#include <stdlib.h>

#include "store/retain/budget.h"
#include "store/retain/room.h"
#include "store/topic/budget_table.h"

uint64_t walrus_log_total_bytes(struct walrus_log *log)
{
    return budget_table_total_of_log(log);
}

enum walrus_code walrus_budget_list(struct walrus_log *log,
                                    int (*visit)(const struct walrus_budget *budget, void *context), void *context,
                                    struct walrus_error *error)
{
    struct budget_view *views;
    size_t count;
    if (!budget_table_list(log, &views, &count))
        return error_system(error, -ENOMEM, "list the budgets");
    for (bool goes_on = true; goes_on && count > 0;) {
        const struct walrus_budget budget = budget_table_describe(&views[--count]);
        goes_on = visit(&budget, context) == 0;
    }
    free(views);
    return WALRUS_OK;
}

void walrus_budget_set_notice(struct walrus_log *log, walrus_budget_notice *notice)
{
    atomic_store(&log->budgets.notice, notice);
}

enum walrus_budget_need walrus_replica_check_budgets(struct walrus_log *log, bool lacks_room)
{
    atomic_store(&log->budgets.cluster_lacks_room, lacks_room);
    if (atomic_load(&log->names.budget_count) == 0)
        return WALRUS_HAS_NO_BUDGET;
    return budget_is_due(log) ? WALRUS_BUDGET_IS_DUE : WALRUS_BUDGETS_ARE_MET;
}

bool walrus_log_lacks_room(struct walrus_log *log)
{
    return room_is_lacking(log);
}
