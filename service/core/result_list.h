/*
 * result_list.h - the one slice of a MUTATION_FINISH: the jobs, and their results.
 *
 * Results name their topics, as dead letters do, because a topic may be on another shard than the cursor. All numbers
 * are varints. The list has the number of runs, each run's first sequence and length, the number of results, and each
 * result. That is 1 and a name with its zero byte, or 0 for the name before; then the metadata and the payload, each
 * after its length. A last byte 1 says that the results for the first topic are text, which older versions refuse.
 */
#ifndef WALRUS_SERVICE_RESULT_LIST_H
#define WALRUS_SERVICE_RESULT_LIST_H

#include "service/base/buffer.h"
#include "service/core/mutation.h"

#define RESULT_RUNS_MAX (1U << 20) /* a run takes eight times as many bytes in memory as in the list */
#define RESULTS_MAX (1U << 20)     /* as in a write to a mount. Before cluster level 6, WALRUS_BATCH_ENTRIES_MAX */

/* As the metadata of the first result, this asks for walrus_cursor_finish_lines(). A cluster needs level 9. */
extern const struct walrus_slice results_are_text;

void result_list_put(struct buffer *to, const struct walrus_run *runs, size_t run_count,
                     const struct walrus_result *results, size_t result_count);

/* It points into the mutation's slice. */
struct result_list {
    struct walrus_run *runs;
    size_t run_count;
    struct walrus_result *results;
    size_t result_count;
    const char **topics; /* each name once */
    size_t topic_count;
    bool has_metadata; /* any result */
    bool has_text;
};

/* Takes any bytes. End the list with result_list_free(), also after a failure. */
enum walrus_code result_list_get(const struct mutation *finish, struct result_list *list, struct walrus_error *error);

/* The same, but `results` stays NULL. For short results, that array is larger than the list itself. */
enum walrus_code result_list_outline(const struct mutation *finish, struct result_list *list,
                                     struct walrus_error *error);

/* The number of entries that one of the list's results becomes. */
size_t result_list_count_entries(const struct result_list *list, const struct walrus_result *result);

void result_list_free(struct result_list *list);

#endif
