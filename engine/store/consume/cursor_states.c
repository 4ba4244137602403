#include "store/consume/cursor_states.h"

#include "store/files/must.h"
#include "store/files/sabotage.h"

void cursor_states_assert_locked(const struct group_cursor *cursor)
{
    const struct outstanding *set = &cursor->claims.outstanding;
    const struct first_deliveries *firsts = &cursor->first_deliveries;
    MUST(!outstanding_from(set, cursor->claims.position.sequence));
    MUST(!atomic_load(&cursor->exists) ||
         atomic_load(&cursor->durable_sequence) <= group_cursor_low_locked(cursor).sequence);
    MUST(!cursor->reservation.is_stored || set->held_entries == 0 || SABOTAGED(reserves_jobs));
    MUST(!cursor->checkpoint.stream || group_cursor_is_there(cursor));
    MUST(firsts->reserved.end <= firsts->written_end && (firsts->written_end == 0 || cursor->checkpoint.stream));
}
