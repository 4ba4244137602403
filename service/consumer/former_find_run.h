/* former_find_run.h - finds runs in a log of this process, until the service has a query for them. */
#ifndef WALRUS_SERVICE_FORMER_FIND_RUN_H
#define WALRUS_SERVICE_FORMER_FIND_RUN_H

#include "service/core/holders.h"

static inline enum walrus_code former_find_run(struct service_cursor *cursor, enum walrus_run_kind kind, uint64_t from,
                                               struct walrus_run *run, struct walrus_error *error)
{
    struct holder_view view;
    if (cursor->service->log == NULL)
        return WALRUS_E_VERSION;
    enum walrus_code code = holders_enter(cursor->service->holders, cursor->holder, &view, error);
    if (code == WALRUS_OK) {
        code = walrus_cursor_find_run(view.cursor, kind, from, run, error);
        holders_leave(cursor->service->holders);
    }
    return code;
}

#define service_cursor_find_run former_find_run

#endif
