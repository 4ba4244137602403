/* sequence_runs.h - a set of entries as runs of consecutive sequences, in the order of adding. Not thread-safe. */
#ifndef WALRUS_SERVICE_SEQUENCE_RUNS_H
#define WALRUS_SERVICE_SEQUENCE_RUNS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "service/host/budget.h"

struct sequence_run {
    uint64_t first;
    uint64_t count;
};

/* Zero-initialize it. */
struct sequence_runs {
    union {
        struct sequence_run *items;
        uint8_t *memory;
    };
    size_t count;
    size_t capacity_bytes;
    struct budget_share *share; /* pays for the memory; NULL: no limit */
};

/* Makes room for `more` runs. False without memory, or if the share has none left. */
bool sequence_runs_reserve(struct sequence_runs *runs, size_t more);

/* Each of these two needs room for one more run. */
void sequence_runs_add(struct sequence_runs *runs, struct sequence_run run);
void sequence_runs_remove(struct sequence_runs *runs, struct sequence_run gone);

bool sequence_runs_contain(const struct sequence_runs *runs, uint64_t sequence);

/* Forgets the first `count` runs. */
void sequence_runs_drop(struct sequence_runs *runs, size_t count);

void sequence_runs_free(struct sequence_runs *runs);

#endif
