/*
 * room.h - how a log gets out of a full disk or quota.
 *
 * A call that would make the log grow, and finds no space, asks room_make() to free what is due. The writes that such
 * freeing needs draw on the log's ballast (io/ballast.h), whose size is decided here.
 */
#ifndef WALRUS_STORE_ROOM_H
#define WALRUS_STORE_ROOM_H

#include <walrus/walrus.h>

#include "io/io.h"

/* A log with fewer bytes of blocks has little to free. Without another reason it keeps no ballast. */
#define ROOM_SMALL_LOG_BYTES (UINT64_C(1) << 20)

/* Gives the log a ballast in `directory`, which is the log's io or the one below its overlay. */
void room_init(struct walrus_log *log, struct io *directory);
void room_fini(struct walrus_log *log);

/* The log is whole and writable: gives the small files space of their own, and fills the ballast. */
void room_settle(struct walrus_log *log);

/* Call it before the log takes a block of `bytes`, so that the ballast gets its space first. */
void room_before_growth(struct walrus_log *log, uint64_t bytes);

/* For the close: keeps only the ballast that the closed log needs. */
void room_close(struct walrus_log *log);

/* A call that failed for lack of space, over all its tries. Zero the fields that do not apply. */
struct room_wanted {
    uint64_t bytes;
    unsigned flags; /* WALRUS_NONBLOCK */
    /* private */
    unsigned tries;
    unsigned packings; /* further tries, each after packing has made room */
    uint64_t gains;    /* log_room.gains before the last try */
    uint64_t releases; /* log_undo.releases, likewise */
};

/*
 * Answers `error`, which is WALRUS_E_NO_SPACE, and returns whether to try the call again. It stores the cursors that
 * lag, frees what retention no longer keeps and what lingers, and then some of what undo or a budget keeps. With
 * WALRUS_NONBLOCK it leaves that to the janitor, and changes *code and `error` to WALRUS_E_WOULD_BLOCK if there is
 * anything to free. The caller must hold no lock.
 */
bool room_make(struct walrus_log *log, struct room_wanted *wanted, enum walrus_code *code, struct walrus_error *error);

/* An append has failed for good because the disk is full. The second call is walrus_log_lacks_room(). */
void room_note_refusal(struct walrus_log *log);
bool room_is_lacking(struct walrus_log *log);

#endif
