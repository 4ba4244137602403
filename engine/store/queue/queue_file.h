/*
 * queue_file.h - the file that holds what a cursor's slot has no room for: acknowledgements out of order, delivery
 * counts, moves to a dead-letter topic, and totals. See docs/internals/format-queue.md.
 *
 * Records are appended. When most of the file is obsolete, the writer that notices replaces it with a compact one. The
 * file is created with the first record, so a log whose consumers acknowledge in order never has one.
 *
 * Consumers must be able to work on a full disk. The file grows ahead of its records. When it cannot, it is compacted
 * inside the space that it has, and draws on the log's ballast only for records that a compaction keeps.
 *
 * A caller may hold a cursor's lock or a topic's append_lock. The file takes no lock but its own.
 */
#ifndef WALRUS_STORE_QUEUE_FILE_H
#define WALRUS_STORE_QUEUE_FILE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#include "io/io.h"
#include "store/claims/claims.h"
#include "store/files/sync_point.h"

#define QUEUE_FILE_NAME "queue.state"
#define QUEUE_FILE_NEW_NAME "queue.state.new"
#define QUEUE_COMPACT_MIN_BYTES 65536U
#define QUEUE_COMPACT_FACTOR 3U
#define QUEUE_COMPACT_LATE_BYTES (16U * QUEUE_COMPACT_MIN_BYTES)

/* The records of one cursor in one epoch. Compaction drops records that belong to no stream. */
struct queue_stream;

/* What rounds know of the file (queue_round.h). Guarded by its lock. */
struct queue_rounds {
    struct journal_home home;
    uint64_t edition;        /* in the header; the journal's ranges count only for the edition that they name */
    bool is_in_journal;      /* the journal may have ranges of this edition */
    bool has_unsure_header;  /* writing a new edition has failed, so the journal is of no use */
    uint64_t durable_end;    /* the records appended before it are durable, in the file or in the journal */
    uint64_t durable_ticket; /* likewise */
    uint64_t durable_size;   /* only a sync of the file makes its growth durable */
};

struct queue_file {
    struct io *io;
    uint64_t log_id;
    struct sync_figures *figures;
    bool is_replica;               /* its records are synced only when the log is closed */
    atomic_bool expects_jobs;      /* the log is used as a queue, so its ballast must cover records */
    pthread_rwlock_t replace_lock; /* shared from a write until its sync, exclusive to replace the file */
    struct io_file *file;          /* replace_lock; NULL until there is one */
    struct sync_point sync;
    _Atomic uint64_t moves; /* unfinished moves; the file is not replaced while there are any */
    pthread_mutex_t lock;   /* taken after replace_lock; guards the rest */
    pthread_cond_t move_ended;
    bool has_open_move; /* one that only the next open can settle */
    struct queue_stream *streams;
    uint32_t last_epoch;
    uint64_t end;           /* where the next record goes */
    uint64_t size;          /* zeros are written up to here */
    uint64_t compact_at;    /* value of `end` at which the file is compacted */
    uint64_t reuse_wait;    /* bytes to be offered before the next compaction inside the file */
    uint64_t grow_wait;     /* the same before the next attempt to grow ahead of the records */
    uint64_t compact_bytes; /* what a compaction inside the file would have left after the last one, or the open */
    struct queue_rounds rounds;
};

void queue_file_init(struct queue_file *file);
void queue_file_fini(struct queue_file *file);

/* Call it when a log shows that it is used as a queue. It has the ballast cover the records to come, durably. */
void queue_file_keep_room(struct queue_file *file);

/* Takes that back, for the close of a log that is no longer used so. */
void queue_file_drop_room(struct queue_file *file);

/*
 * Keeps compactions away. A compaction drops the records that a slot has passed, so a backup must copy the slots and
 * this file without one in between. The caller must not write records meanwhile.
 */
void queue_file_hold(struct queue_file *file);
void queue_file_release(struct queue_file *file);

/* The held file without most of its unused space, which the caller frees. Returns 0 or a negated errno.
 * The copy has every count, so it leaves out the present reservations. */
int queue_file_copy(struct queue_file *file, uint8_t **bytes, uint64_t *size);

/* Makes all records durable. */
[[nodiscard]] enum walrus_code queue_file_sync(struct queue_file *file, struct walrus_error *error);

/* The ticket of the newest write, and whether the writes up to a ticket are durable. Neither call syncs. */
uint64_t queue_file_ticket(struct queue_file *file);
bool queue_file_is_durable(struct queue_file *file, uint64_t ticket);

/* Whether the next few records can be written without waiting for a compaction or for space. */
bool queue_file_is_at_hand(struct queue_file *file);

/* Starts a stream. key.epoch 0 picks an unused epoch. `floor` is the cursor's durable sequence. NULL: out of memory. */
struct queue_stream *queue_stream_open(struct queue_file *file, struct queue_key key, uint64_t floor);
/* NULL is allowed. */
void queue_stream_close(struct queue_file *file, struct queue_stream *stream);
/* 0 for NULL. */
uint32_t queue_stream_epoch(const struct queue_stream *stream);
/* Whether the open has read its records, and their delays are not stale. False for NULL. */
bool queue_stream_was_loaded(const struct queue_stream *stream);
/* The delays on record may differ from those in memory, so the close must write all of them. NULL is allowed. */
void queue_stream_note_stale_delays(struct queue_stream *stream);
/* False for NULL. */
bool queue_stream_has_stale_delays(const struct queue_stream *stream);
/* The cursor is durable at `floor`, so compaction may drop what lies below it. */
void queue_stream_set_floor(struct queue_stream *stream, uint64_t floor);

/* Appends the records, and with `sync` makes them durable. On failure they are overwritten if the disk allows it. */
enum walrus_code queue_file_append(struct queue_file *file, const struct queue_stream *stream,
                                   const struct queue_records *records, bool sync, struct walrus_error *error);

/* For takes that wait for no sync. A compaction holds them up for two, so the next one comes late. */
void queue_file_compact_late(struct queue_file *file);

/* For a close. Most of the deliveries that it restates are new, so they are no reason to replace the file. */
void queue_file_put_off_replacing(struct queue_file *file, const struct queue_records *records);

/*
 * Appends records that the file may have already, without a sync. On a full disk it joins their delays, and fails
 * rather than take the space of the next compaction. Some of the records may then have been written.
 */
enum walrus_code queue_file_restate(struct queue_file *file, struct queue_stream *stream, struct queue_records *records,
                                    struct walrus_error *error);

/*
 * Makes QUEUE_MOVING records durable. After success, exactly one of the next four calls must follow. After a failure,
 * *place is 0 unless a crash may still leave the records.
 */
enum walrus_code queue_file_begin_move(struct queue_file *file, const struct queue_stream *stream,
                                       const struct queue_record *records, size_t count, uint64_t *place,
                                       struct walrus_error *error);
/*
 * The same for the records of a round, which the caller syncs (queue_round.h). Records other than QUEUE_MOVING end with
 * queue_file_end_round().
 */
enum walrus_code queue_file_begin_round(struct queue_file *file, const struct queue_stream *stream,
                                        const struct queue_records *records, uint64_t *place,
                                        struct walrus_error *error);
/* Unless the `count` records are durable, they are overwritten if the disk allows it. */
void queue_file_end_round(struct queue_file *file, size_t count, uint64_t place, bool is_durable);
/* The copies are durable. If the file cannot record that, the next open does. */
void queue_file_commit_move(struct queue_file *file, const struct queue_stream *stream,
                            const struct queue_record *records, size_t count, uint64_t place);
/* The copies are certain not to appear. */
void queue_file_abandon_move(struct queue_file *file);
/* The same for results, whose records must go before their sequence is used again. False: they may have stayed. */
bool queue_file_erase_move(struct queue_file *file, size_t count, uint64_t place);
/* The next open has to decide. */
void queue_file_leave_move_open(struct queue_file *file);

/* Call it before a move, without any lock. Moves that overlap could otherwise keep a compaction away for good. */
void queue_file_await_compaction(struct queue_file *file);

#endif
