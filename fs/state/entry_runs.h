/*
 * entry_runs.h - which entries of a topic, as runs of sequences that follow each other: those that were taken in their
 * order are one run, however many they are. Not thread-safe.
 */
#ifndef WALRUSFS_ENTRY_RUNS_H
#define WALRUSFS_ENTRY_RUNS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "service/host/budget.h"

struct entry_run {
    uint64_t first;
    uint64_t count;
};

/* Zero-initialised there are none. */
struct entry_runs {
    uint8_t *memory; /* of `count` runs, in the order of adding */
    size_t capacity; /* in bytes */
    size_t count;
};

/* Makes room for one more entry, wherever it is. False: no memory, or none left in the share (NULL: without limit). */
bool entry_runs_reserve(struct entry_runs *runs, struct budget_share *share);

/* After entry_runs_reserve(). */
void entry_runs_add(struct entry_runs *runs, uint64_t sequence);

struct entry_run *entry_runs_get(const struct entry_runs *runs, size_t index);

/* Forgets the first `count` runs. */
void entry_runs_drop(struct entry_runs *runs, size_t count);

void entry_runs_free(struct entry_runs *runs, struct budget_share *share);

#endif
