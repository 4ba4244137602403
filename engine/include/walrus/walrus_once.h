/*
 * walrus_once.h - exactly once: topics that store no entry twice, and results that are stored with an acknowledgement.
 */
#ifndef WALRUS_ONCE_H
#define WALRUS_ONCE_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- unique entries ---------------------------------------------------------------------------------------------- */

/*
 * The header with an entry's id. If it is missing or null, the id is the entry's key and payload. If it is empty, an
 * append to a unique topic fails with WALRUS_E_INVALID.
 */
#define WALRUS_ID "walrus.id"

/* A topic remembers so many ids, in at most 64 bytes of memory each. */
#define WALRUS_UNIQUE_IDS_MAX 10000000U

/*
 * Both members of a receipt have this value if its entry was a repeat. A receipt for a whole batch has it if any of the
 * entries was.
 */
#define WALRUS_REPEATED (UINT64_MAX - 1)

/*
 * From now on, an append leaves out each entry whose id the topic has stored within the last `time_ms`, and succeeds.
 * It returns once the first entry with that id is as durable as the append asks. 0 ends this and forgets the ids. The
 * setting is durable on return.
 *
 * Ids outlast a trim, and a crash keeps or loses each together with its entry. Dead letters and redriven jobs are
 * always stored. An append that would exceed WALRUS_UNIQUE_IDS_MAX fails with WALRUS_E_TOO_MANY and EDQUOT.
 */
enum walrus_code walrus_topic_set_unique(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error);

/* Gets that time, or 0. Does no I/O. */
enum walrus_code walrus_topic_get_unique(struct walrus_topic *topic, uint32_t *time_ms, struct walrus_error *error);

struct walrus_unique_info {
    uint64_t ids;     /* that count for the limit; an append or an open drops those that have expired */
    uint64_t repeats; /* entries that were left out since the log was opened */
};

/* Never waits. */
enum walrus_code walrus_topic_unique_info(struct walrus_topic *topic, struct walrus_unique_info *info,
                                          struct walrus_error *error);

/* ---- results ----------------------------------------------------------------------------------------------------- */

/* An entry that a job has produced. */
struct walrus_result {
    const char *topic; /* it must exist */
    struct walrus_slice payload;
    struct walrus_slice metadata; /* as in walrus_metadata.h; may be empty */
};

/*
 * Acknowledges the jobs of `runs` and appends the results, as one batch. A crash keeps both or neither, and both are
 * durable on return, whatever the sync policy and the consistency say. The runs must ascend without overlap. The
 * results have the limits of a batch, and there may be none.
 *
 * WALRUS_E_RANGE unless the handle holds all of the jobs. After any failure nothing has changed, except that after a
 * failed sync the next open decides. Calls for one group and topic share their syncs.
 */
enum walrus_code walrus_cursor_finish(struct walrus_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                      const struct walrus_result *results, size_t result_count,
                                      struct walrus_error *error);

#define WALRUS_STARTED_RESULTS_MAX 65536U /* bytes of payloads and metadata */

/*
 * For a thread that serves many workers: announces the handle's next walrus_cursor_finish(), and never waits. Start
 * several, and then make each call with the same job and results; the first call syncs for all. The results are copied.
 * They can be stored at any time after the start, at the latest when the handle is closed, but only that call says
 * whether they were. After a failure nothing is started, and walrus_cursor_finish() works as usual.
 */
enum walrus_code walrus_cursor_finish_start(struct walrus_cursor *cursor, struct walrus_run run,
                                            const struct walrus_result *results, size_t result_count,
                                            struct walrus_error *error);

/* Makes that call without its arguments. WALRUS_E_INVALID if the handle has started none. */
enum walrus_code walrus_cursor_finish_complete(struct walrus_cursor *cursor, struct walrus_error *error);

/* A flag of walrus_append_once(), for a dead letter in transit: a unique topic stores the batch even with repeats. */
#define WALRUS_KEEP_REPEATS (1U << 22)

/* The `framing` of a struct walrus_letter whose payload is a list of results for one topic of another shard. */
#define WALRUS_LETTER_OF_RESULTS 255

/* Takes the first result off such a list, and leaves its `topic` alone. False at the end, and for malformed bytes. */
bool walrus_letter_next_result(struct walrus_slice *rest, struct walrus_result *result);

#ifdef __cplusplus
}
#endif
#endif
