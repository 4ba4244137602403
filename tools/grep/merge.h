/* merge.h - searches several topics side by side, and prints their results by the times of the entries. */
#ifndef WALRUS_GREP_MERGE_H
#define WALRUS_GREP_MERGE_H

#include "tools/grep/search.h"

/* Zero-initialize it, and end it with merge_free(). */
struct merge {
    size_t topic_count; /* how many will be added, roughly */
    uint64_t unwanted;  /* so many of the oldest results are not printed */
    struct buffer inputs;
    size_t open_count;
    struct service *log;
    struct replay replay;
};

/* Entries of one topic whose times do not fall. */
struct merge_range {
    struct source *source;
    struct source *whole; /* that of the topic's last range */
    uint64_t topic_id;
    uint64_t to;
};

/* Adds the range that begins at the replay's position. It does not keep the replay's handle. Returns an exit code. */
int merge_add(struct merge *merge, struct search *search, struct service *log, const struct replay *replay,
              struct merge_range range);

/* Adds all results of a topic, and takes their memory. Returns false, having freed them, if they are too large. */
bool merge_add_results(struct merge *merge, struct source *source, struct kept *results);

/* Returns an exit code. A topic that fails ends there, and the others go on. */
int merge_print(struct merge *merge, struct search *search);

void merge_free(struct merge *merge);

#endif
