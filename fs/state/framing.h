/*
 * framing.h - cuts the byte stream of one open file into entries. Knows nothing of FUSE and writes nothing.
 *
 * A write is prepared (which lists the entries it completes), appended by the caller, then committed or abandoned:
 * an abandoned write leaves no trace. Not thread-safe: the owner's mutex guards it.
 *
 * A line of which a part was refused never becomes an entry. If the next write repeats the refused bytes, the line goes
 * on as if nothing had happened. Otherwise the line is dropped: its held start, and its rest up to the next delimiter.
 */
#ifndef WALRUSFS_FRAMING_H
#define WALRUSFS_FRAMING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "service/host/budget.h"

struct handover;
struct handover_record;

/* The last write, if it was refused. */
struct framing_refusal {
    int status;    /* its errno; 0: the last write was not refused */
    bool reported; /* by framing_end_refused() */
    bool ends_line;
    bool lacks_start; /* of the line that it continued, so a repeat must fail too */
    size_t length; /* of its bytes up to the first delimiter, by which a repeat is recognized */
    uint64_t hash;
};

struct framing {
    enum walrus_framing mode;
    struct budget_share *share; /* that `held` counts in; not owned. NULL, until the owner sets it: none */
    /* the partial entry at the end of what was written */
    uint8_t *held;
    size_t held_length;
    size_t held_capacity;
    /* the entries that the prepared write completes; valid until commit or abandon. The first may lie in `held`, the
       rest lie in the caller's data */
    struct walrus_slice *slices;
    size_t slice_count;
    size_t slice_capacity;
    /* private: what of the prepared write is to be held after it */
    const uint8_t *tail;
    size_t tail_length;
    bool still_skips; /* `skips` after the prepared write */
    size_t skipped_length;

    /* private: see framing_keep_start() */
    uint8_t *start;
    size_t start_length;
    size_t start_capacity;
    bool lacks_start;

    struct framing_refusal refusal;
    bool skips;           /* the bytes up to the next delimiter are the rest of a dropped line */
    bool is_lost;         /* a crash has dropped the start of that line, and the writer was not told yet */
    size_t dropped_bytes; /* that were accepted, of such lines; the owner reports and resets this */
};

void framing_init(struct framing *framing, enum walrus_framing mode);
void framing_fini(struct framing *framing);

/*
 * Lists in slices[] the entries that `data` completes. 0, or ENOMEM (also where the share may not grow) or EMSGSIZE (an
 * entry over WALRUS_ENTRY_MAX) with nothing changed. `data` must stay until the commit.
 */
int framing_prepare(struct framing *framing, const void *data, size_t length);

/* Makes the held partial entry an entry of its own: slice_count is 1, or 0 if nothing is held. 0 or ENOMEM. */
int framing_prepare_held(struct framing *framing);

/*
 * Call it before the commit of a write that can still fail. The commit overwrites the start of the line that the write
 * ends, so this keeps a copy for framing_fail_committed(). Without room for the copy, a repeat of that write gets EIO.
 */
void framing_keep_start(struct framing *framing);

/* The prepared entries are appended: holds the rest. Cannot fail. */
void framing_commit(struct framing *framing);

/* The prepared entries were not appended: everything is as before the prepare. */
void framing_abandon(struct framing *framing);

/*
 * After an abandoned or failed prepare: the caller of write(2) is told `status` for these bytes. With length 0, the
 * refused bytes belonged elsewhere: any next write continues the line, but a close does not end it.
 */
void framing_refuse(struct framing *framing, const void *data, size_t length, int status);

/*
 * The writer ends its line by close(2) or fsync(2). Returns 0 if the held bytes may become an entry, or none are held.
 * Else they are the start of a refused line, and the first call returns the errno of the refusal. Use
 * framing_holds_entry() to tell whether to append.
 */
int framing_end_refused(struct framing *framing);

/* Whether bytes are held that may become an entry. */
bool framing_holds_entry(const struct framing *framing);

/* framing_refuse() for the last committed write, which has failed after all. */
void framing_fail_committed(struct framing *framing, const void *data, size_t length, int status,
                            bool continued_a_line);

/* The writer ends its line. Returns EIO once if a crash has dropped that line, as framing_prepare() does; else 0. */
int framing_end_lost(struct framing *framing);

/* Forgets the held partial entry. */
void framing_drop_held(struct framing *framing);

/* For a restart: fields of the open file's record. Restoring returns 0 or ENOMEM. */
void framing_save(const struct framing *framing, struct handover *state);
int framing_restore(struct framing *framing, const struct handover_record *record);

#endif
