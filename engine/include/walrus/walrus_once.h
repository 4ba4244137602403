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

/* ---- numbered batches -------------------------------------------------------------------------------------------- */

/* A log remembers so many pairs of a topic and a producer. Beyond that, and after a day, it forgets the oldest. */
#define WALRUS_PRODUCERS_MAX 65536U

struct walrus_producer {
    uint64_t id;           /* below 2^63 */
    uint32_t epoch;        /* below 2^31 */
    uint32_t first_number; /* of the batch's first entry; each entry takes one, and 0 follows 2^31 - 1 */
};

struct walrus_numbered_batch {
    struct walrus_producer producer;
    const struct walrus_slice *entries;
    const struct walrus_slice *metadata; /* NULL, or an element for each entry */
    size_t entry_count;                  /* at least 1 */
    bool is_repeat;                      /* a result: nothing was appended */
};

/*
 * Appends as walrus_append_with_metadata() does, unless the batch is one of the producer's last five on this topic.
 * Such a repeat succeeds with the first receipt, once that batch is as durable as `flags` and the policy ask. A crash
 * keeps or loses a batch together with its numbers. A replica does not allow WALRUS_NONBLOCK.
 *
 * A new batch has the producer's next number, or a higher epoch and the number 0. An unknown producer may start
 * anywhere. WALRUS_E_EXISTS for a lower epoch, and WALRUS_E_RANGE for any other number.
 */
enum walrus_code walrus_append_once(struct walrus_topic *topic, struct walrus_numbered_batch *batch, unsigned flags,
                                    struct walrus_pending *pending, struct walrus_receipt *receipt,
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

#ifdef __cplusplus
}
#endif
#endif
