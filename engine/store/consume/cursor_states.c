#include "store/consume/cursor_states.h"

#define AVAILABLE (ENTRY_WAITING | ENTRY_LAPSED)
#define OF_A_HANDLE (ENTRY_HELD | ENTRY_LAPSED)
#define NOT_SETTLING (ENTRY_NEW | ENTRY_WAITING | ENTRY_HELD | ENTRY_LAPSED | ENTRY_FINISHED)

static const struct transition {
    unsigned from, to;
} transitions[] = {
    /* also for skipping a damaged entry, or a job of another group */
    [EVENT_READ] = {ENTRY_NEW | AVAILABLE, ENTRY_FINISHED},
    /* the entry is due later, or waits for its key */
    [EVENT_PASS_OVER] = {ENTRY_NEW | AVAILABLE, ENTRY_WAITING},
    [EVENT_TAKE] = {ENTRY_NEW | AVAILABLE, ENTRY_HELD},
    /* by its sequence, after an open */
    [EVENT_CLAIM] = {AVAILABLE, ENTRY_HELD},
    /* a reader gives back what it could not pass on (kept.h) */
    [EVENT_UNREAD] = {ENTRY_FINISHED, ENTRY_HELD},
    [EVENT_EXTEND] = {OF_A_HANDLE, ENTRY_HELD},
    /* also for a rejection, a snooze or a close */
    [EVENT_GIVE_BACK] = {OF_A_HANDLE, ENTRY_WAITING},
    /* it gets another due time, or stops being overdue */
    [EVENT_RESCHEDULE] = {AVAILABLE, ENTRY_WAITING},
    /* without a round */
    [EVENT_ACKNOWLEDGE] = {OF_A_HANDLE, ENTRY_FINISHED},
    [EVENT_BEGIN_ROUND] = {OF_A_HANDLE, ENTRY_SETTLING},
    /* a move to a dead-letter topic, or back from one */
    [EVENT_BEGIN_LETTER] = {ENTRY_WAITING | OF_A_HANDLE, ENTRY_SETTLING},
    /* the sync of a round or a move has succeeded, or has failed */
    [EVENT_SETTLE] = {ENTRY_SETTLING, ENTRY_FINISHED | ENTRY_HELD | ENTRY_WAITING},
    [EVENT_CANCEL] = {NOT_SETTLING, ENTRY_FINISHED},
    /* of the cursor; the entries from its new position on then become new */
    [EVENT_MOVE] = {NOT_SETTLING, ENTRY_FINISHED},
};

static enum entry_state state_of(const struct outstanding_range *range)
{
    if (!range->holder)
        return ENTRY_WAITING;
    if (!range->holder->is_handle)
        return ENTRY_SETTLING;
    return range->available ? ENTRY_LAPSED : ENTRY_HELD;
}

/* The states that occur among first .. end - 1. */
static unsigned states_of(const struct claims *claims, uint64_t first, uint64_t end)
{
    unsigned states = 0;
    while (first < end) {
        const struct outstanding_range *range = outstanding_from(&claims->outstanding, first);
        const uint64_t gap_end = range && range->first < end ? range->first : end;
        if (first < gap_end && first < claims->position.sequence)
            states |= ENTRY_FINISHED;
        if (first < gap_end && gap_end > claims->position.sequence)
            states |= ENTRY_NEW;
        if (!range || gap_end == end)
            break;
        states |= state_of(range);
        first = range->end;
    }
    return states;
}

bool cursor_allows_locked(const struct group_cursor *cursor, enum cursor_event event, uint64_t first, uint64_t end,
                          enum entry_state to)
{
    const struct transition *row = &transitions[event];
    return (row->to & to) != 0 && (states_of(&cursor->claims, first, end) & ~row->from) == 0;
}
