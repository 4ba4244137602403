/*
 * cut_off.h - the note that a plain reader of .drain or .consume leaves if it may have lost entries.
 *
 * Such a reader consumes what it reads, and the daemon cannot see what becomes of it. So when the file is closed,
 * .walrus/errors names the entries and the command that gets them again, if one of these holds:
 *
 * - Bytes were consumed that no read got, and they cannot go back to the group.
 * - The reader is a cat, and has not come back after its last answer. A cat stops early only if it fails.
 * - The reader is a tail that follows, and may still hold entries.
 * - The reader may still hold entries, and exits with a signal or an error while it has the file open.
 * - The reader's output is broken: SIGPIPE ends it, or it is a tail whose writes fail (tail_output.h).
 *
 * A reader may hold entries from each answer on. That ends when it waits for the next entry. A reader that gets the end
 * of the file instead may only then begin to write, so it holds them until it has paused and asked again.
 *
 * Any other reader that stops early, such as `head -n 1`, has all that it wanted.
 */
#ifndef WALRUSFS_CUT_OFF_H
#define WALRUSFS_CUT_OFF_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include <walrus/walrus.h>

struct buffer;
struct handover;
struct handover_record;
struct request;

/* Zeroed, it describes a new file. The file's lock guards all that is not atomic, except the last two members. */
struct cut_off {
    /* Sequences of the entries that the file has taken. Jobs that come again make them go back. */
    uint64_t first;
    uint64_t end;    /* after the highest; 0: none was taken */
    uint64_t latest; /* the lowest of the last answer, or of its batch */
    uint64_t older;  /* the lowest in each of two spans of bytes, which together cover a full pipe */
    uint64_t newer;
    uint64_t newer_bytes;
    uint64_t unwritten; /* a tail that has closed the file has written all before this; 0: unknown */
    uint64_t at_end_ms; /* when the reader was first seen at the end after its last answer; 0: not yet */

    atomic_bool is_tail;    /* the last reader is a tail that follows */
    atomic_bool may_hold;   /* the reader may have entries that it has not written yet */
    _Atomic pid_t process;  /* of the first reader */
    _Atomic pid_t reader;   /* the thread that got the last answer; 0: none, or an unknown one */
    _Atomic pid_t answered; /* the same, but 0 once it has come back */
    atomic_bool has_failed; /* set after the members below */
    bool may_hold_all;      /* it has failed in a way that can lose everything that it took */
    char program[16];
};

/* A read has consumed `count` entries, which show as `bytes`. */
void cut_off_took(struct cut_off *state, const struct walrus_entry *entries, size_t count, size_t bytes);

/* Call it before a read gets bytes. */
void cut_off_answered(struct cut_off *state, pid_t thread_id);

/* A reader other than a tail asks for the next entry, or polls in vain. `would_wait`: the file has no end. */
void cut_off_came_back(struct cut_off *state, bool would_wait);

/* A read has found the end of the file. For a tail: it calls fstat(2), or reads again after the end. */
void cut_off_at_end(struct cut_off *state);

/* The group has got back every entry that the file took. */
void cut_off_gave_back_all(struct cut_off *state);

/* The maker of the request has lost entries. `may_hold_all`: perhaps all that it took. */
void cut_off_note_failure(struct cut_off *state, const struct request *request, bool may_hold_all);

/* For each close(2) of the file, without its lock. False: it would have to wait. */
bool cut_off_look_at_closer(struct cut_off *state, const struct request *request, bool may_wait);

/* What else is known at the last close. */
struct cut_off_facts {
    const char *topic;       /* its present name; NULL if that is unknown */
    const char *former_name; /* under which it was opened */
    const char *group;       /* may be NULL for the default one */
    bool has_end;            /* else no reader can put off its output until it has read everything */
    bool is_cat;
    bool writes_to_file; /* so a cat has lost nothing before its last answer */
    bool has_unsent_bytes;
};

bool cut_off_note_is_due(const struct cut_off *state, const struct cut_off_facts *facts);
void cut_off_write_note(const struct cut_off *state, const struct cut_off_facts *facts, struct buffer *note);

/* For a restart. `record` may be NULL. */
void cut_off_save(const struct cut_off *state, struct handover *handover);
void cut_off_restore(struct cut_off *state, const struct handover_record *record);

#endif
