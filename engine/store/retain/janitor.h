/*
 * janitor.h - the log's thread that gives disk space back, so that nobody who appends, reads or deletes waits for it.
 *
 * It looks at topics that may have blocks which no policy keeps (retention.h) and moves their heads up, many with one
 * sync; it clears blocks that have left their topic and that no reader holds any more; and it removes segment files
 * that have no block left. What fails is tried again a second later; blocks and files by the next open at the latest,
 * since a block leaves its topic only after something durable says that it counts no more.
 *
 * It also gives back the space that idle segment files have reserved (files/idle_space.h).
 * It moves overdue jobs to their dead-letter topics (consume/overdue.h).
 * And it stores the state of consumers that a full disk has left in memory (consume/unsaved.h).
 *
 * After a round that freed much, the thread rests for a moment if the disk has plenty of room.
 *
 * The thread is made with its first work. Where it cannot be, the next work tries again, and closing clears.
 */
#ifndef WALRUS_STORE_JANITOR_H
#define WALRUS_STORE_JANITOR_H

#include <walrus/walrus.h>

#include "store/state/janitor_queue.h"

void janitor_init(struct janitor *janitor, struct walrus_log *log);
/* The log is whole: the thread may be made from here on. Without threads (io.h) blocks and files are cleared by whom
 * they come from, and topics are looked at by janitor_look() only. */
void janitor_start(struct janitor *janitor);
/* The thread frees nothing from the return of the call until it is resumed. */
void janitor_pause(struct janitor *janitor, bool paused);
/* Ends the thread, if there is one, and clears what was handed over. */
void janitor_stop(struct janitor *janitor);
void janitor_fini(struct janitor *janitor);

/* Clears what was handed over, in the calling thread. */
void janitor_clear(struct janitor *janitor);

/* What janitor_free_now() frees beyond what retention no longer keeps. */
struct janitor_errand {
    bool ends_lingering;
    uint64_t undo_bytes; /* of what undo keeps, or else of what the budgets keep */
    uint64_t releases;   /* if log_undo.releases differs, another thread has made room, and undo keeps all */
};

/* Does a round in the calling thread, which must hold no lock. */
void janitor_free_now(struct janitor *janitor, const struct janitor_errand *errand);

/* Has the thread free up to `kept_bytes` of what lingers, of finished last blocks, or of what undo keeps. */
void janitor_want_room(struct janitor *janitor, uint64_t kept_bytes);

/* The same, after it has stored the cursors. */
void janitor_ask_for_room(struct janitor *janitor, uint64_t kept_bytes);

/* Whether work that may free space is queued or under way. It does not wait. */
bool janitor_is_freeing(struct janitor *janitor);

/* Looks at all topics that are noted, or whose date has come by `now_ns` (of the clock of entries). For logs without
 * threads. */
void janitor_look(struct janitor *janitor, uint64_t now_ns);

#endif
