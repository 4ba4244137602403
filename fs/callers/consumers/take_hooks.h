/*
 * take_hooks.h - the hooks of a consuming file for the program that reads it.
 *
 * They give a `tail -f` the ends of the file that it needs (fs/callers/tail_reader.h), and stop one that cannot write
 * (tail_output.h). They need the file's lock.
 */
#ifndef WALRUSFS_TAKE_HOOKS_H
#define WALRUSFS_TAKE_HOOKS_H

#include "fs/callers/consumers/tail_output.h"

struct request;

/* Zero-initialize. */
struct take_hooks {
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

/* The read gets no bytes, because there is no entry or because of an error. True: answer with the end of the file. */
bool take_hooks_missed(const struct request *request, bool has_error);

#endif
