/*
 * uring_answer.h - tells when an answer that went into a ring has reached the kernel.
 */
#ifndef WALRUSFS_URING_ANSWER_H
#define WALRUSFS_URING_ANSWER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct ring_entry;

/* An answer that may still be on its way to the kernel. Zero-initialised it has arrived. */
struct uring_answer {
    const struct ring_entry *entry;
    uint32_t number; /* of the entry's answers */
};

/* The last one that this thread gave. */
struct uring_answer uring_last_answer(void);

/* Whether it is the kernel's, so that it reaches who asked, whatever becomes of us. Ask before uring_group_stop(). */
bool uring_answer_has_arrived(const struct uring_answer *answer);

#endif
