#include "store/consume/unsaved.h"

#include "store/state/log_state.h"

void unsaved_note(struct walrus_log *log)
{
    if (!log->is_replica)
        janitor_note_unsaved(&log->janitor, UNSAVED_LOOK_NS, atomic_load(&log->room.ballast.held_bytes));
}

void unsaved_note_cursor_locked(struct group_cursor *cursor)
{
    atomic_store(&cursor->queue.awaits_space, true);
    unsaved_note(cursor->topic->log);
}
