/* api_room.h - retrying a call that failed for lack of space, after freeing what is due. */
#ifndef WALRUS_API_API_ROOM_H
#define WALRUS_API_API_ROOM_H

#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "store/retain/room.h"
#include "store/state/log_state.h"
#include "store/topic/directory_space.h"

/* The ballast is no help against the log's own limits, and a replica's caller makes room itself. */
static inline bool api_lacks_disk_space(struct walrus_log *log, enum walrus_code code, const struct walrus_error *error)
{
    return code == WALRUS_E_NO_SPACE && !log->is_replica && !log_is_quota_error(error) &&
           !atomic_load(&log->syncs.any_failed);
}

/* room_make(), but in a log with a budget it packs first. */
__attribute__((visibility("hidden"))) bool api_make_room(struct walrus_log *log, struct room_wanted *wanted,
                                                         enum walrus_code *code, struct walrus_error *error);

/* Packs and frees in the thread of a writer that has got far ahead of a budget. That slows it to their speed. */
__attribute__((visibility("hidden"))) void api_help_budgets(struct walrus_log *log, const struct room_wanted *wanted);

/*
 * Usage: `do code = call(&own); while (api_retry(log, &wanted, &code, &own));`. Returns whether to call again. With
 * WALRUS_NONBLOCK in wanted->flags it may turn the result into WALRUS_E_WOULD_BLOCK instead.
 */
static inline bool api_retry(struct walrus_log *log, struct room_wanted *wanted, enum walrus_code *code,
                             struct walrus_error *error)
{
    return *code == WALRUS_E_NO_SPACE && api_make_room(log, wanted, code, error);
}

/* The same for an append. One that lacks room must end a backup's rest, or a full restored log could take none. */
static inline bool api_retry_append(struct walrus_log *log, struct room_wanted *wanted, enum walrus_code *code,
                                    struct walrus_error *error)
{
    if (*code != WALRUS_E_NO_SPACE) {
        if (atomic_load_explicit(&log->names.budget_count, memory_order_relaxed) > 0 &&
            !(wanted->flags & WALRUS_NONBLOCK) && directory_space_take_overrun(log))
            api_help_budgets(log, wanted);
        return false;
    }
    log_note_use(log);
    if (api_make_room(log, wanted, code, error))
        return true;
    if (api_lacks_disk_space(log, *code, error))
        room_note_refusal(log);
    return false;
}

#endif
