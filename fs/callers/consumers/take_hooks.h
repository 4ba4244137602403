/*
 * take_hooks.h - the hooks of a consuming file for the program that reads it.
 *
 * They find out whether the reader may have lost entries (cut_off.h, tail_output.h). They also give a `tail -f` the
 * ends of the file that it needs (fs/callers/tail_reader.h). The first three need the file's lock.
 */
#ifndef WALRUSFS_TAKE_HOOKS_H
#define WALRUSFS_TAKE_HOOKS_H

#include "fs/callers/consumers/cut_off.h"
#include "fs/callers/consumers/tail_output.h"

/* Zero-initialize. */
struct take_hooks {
    struct cut_off cut_off;
    struct tail_output tail_output;
};

/* Where a read is, compared with the last entry that the file took. */
enum take_place { TAKE_WITHIN_LAST, TAKE_NEXT, TAKE_ELSEWHERE };

enum take_verdict {
    TAKE_GOES_ON,
    TAKE_NEVER_WAITS, /* the read goes on, but must not wait for an entry */
    TAKE_IS_ANSWERED,
    TAKE_NEEDS_WORKER /* repeat the call with `may_wait` */
};

/* Call before each read. */
enum take_verdict take_hooks_read(struct take_hooks *hooks, struct request *request, uint64_t offset,
                                  enum take_place place, bool may_wait);

/* A read has consumed `count` entries. They show as `bytes`, from `position` of the file on. */
void take_hooks_took(struct take_hooks *hooks, const struct walrus_entry *entries, size_t count, uint64_t position,
                     size_t bytes);

/* The read gets no bytes, because there is no entry or because of an error. True: answer with the end of the file. */
bool take_hooks_missed(struct take_hooks *hooks, const struct request *request, bool has_error);

/* A poll has found no entry. */
void take_hooks_polled(struct take_hooks *hooks, const struct request *request);

/* Call for each close(2). False: it would have to wait. */
bool take_hooks_close(struct take_hooks *hooks, const struct request *request, bool may_wait);

#endif
