/* queue_open.h - checks and loads the queue file when a log is opened. */
#ifndef WALRUS_STORE_QUEUE_OPEN_H
#define WALRUS_STORE_QUEUE_OPEN_H

#include "store/queue/queue_file.h"

/* What the file says about one cursor. */
struct queue_loaded {
    const struct claims *claims;
    const struct queue_totals *totals;
    uint64_t unloaded_end;       /* if not 0, the entries before it did not fit into memory, and `claims` is empty */
    struct walrus_run uncertain; /* a power cut may have lost the first delivery of these entries */
    bool has_reservation;        /* a kill has left one */
};

/* What loading asks about the recovered topics. */
struct queue_loader {
    /* The next sequence of the stream's topic. */
    uint64_t (*topic_end)(const struct queue_key *key, void *context);
    /* Whether the dead-letter topic has the copy. */
    enum walrus_code (*has_copy)(const struct queue_move *move, void *context, bool *found, struct walrus_error *error);
    /* Receives the stored state of each stream, and owns the ranges of its claims from then on. */
    void (*restore)(const struct queue_key *key, const struct queue_loaded *loaded, void *context);
    void *context;
};

/*
 * Opens the file if there is one, settles unfinished moves, erases invalid records and restores the open streams.
 * `*invalid` is the number of records that were torn or damaged. Call it once, before other threads use the log.
 */
enum walrus_code queue_file_load(struct queue_file *file, struct io *io, uint64_t log_id, struct sync_figures *figures,
                                 const struct queue_loader *loader, uint64_t *invalid, struct walrus_error *error);

/* Counts the torn or damaged records, the header included, and changes nothing. A log without the file has none. */
enum walrus_code queue_file_inspect(struct io *io, uint64_t log_id, uint64_t *invalid, struct walrus_error *error);

/* For a repair: durably erases those records, and rewrites an invalid header. The file must exist. */
enum walrus_code queue_file_erase_invalid(struct io *io, uint64_t log_id, struct walrus_error *error);

#endif
