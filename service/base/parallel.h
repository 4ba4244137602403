/* parallel.h - makes several calls at once, so that a slow node or shard does not delay the questions to the others. */
#ifndef WALRUS_BASE_PARALLEL_H
#define WALRUS_BASE_PARALLEL_H

#include <stdbool.h>
#include <stddef.h>

struct parallel_calls {
    void *items; /* an array; each item has the arguments of one call, and room for its result */
    size_t item_bytes;
    size_t count;
    void (*call)(void *item);
    /* False if the item's call does not wait, or must run on the caller's thread. NULL: every item gets a thread. */
    bool (*needs_thread)(const void *item);
    const char *thread_name; /* at most 15 bytes; NULL: the name of the caller's thread */
};

/*
 * Makes the call once for each item, and returns when all calls have returned. It cannot fail: if a thread cannot be
 * started, the caller's thread makes that call.
 *
 * The messages of the new threads name the same shard as the caller's (say.h). They inherit no other thread-local
 * variable.
 */
void parallel_run(const struct parallel_calls *calls);

#endif
