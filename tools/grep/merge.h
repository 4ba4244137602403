/* merge.h - searches several topics side by side, and prints their results by the times of the entries. */
#ifndef WALRUS_GREP_MERGE_H
#define WALRUS_GREP_MERGE_H

#include "tools/grep/search.h"

/* Zero-initialize it, and end it with merge_free(). */
struct merge {
    uint64_t unwanted; /* so many of the oldest results are not printed */
    struct buffer inputs;
    struct service *log;
    struct replay replay;
};

/* Adds the range from the replay's position up to `to`, with a handle of its own. Returns an exit code. */
int merge_add(struct merge *merge, struct source *source, struct service *log, const struct replay *replay,
              uint64_t to);

/* Returns an exit code. A topic that fails ends there, and the others go on. */
int merge_print(struct merge *merge, struct search *search);

void merge_free(struct merge *merge);

#endif
