/* queue_io.h - reads and writes the records of the queue file. It is private to this folder, and takes no lock. */
#ifndef WALRUS_STORE_QUEUE_IO_H
#define WALRUS_STORE_QUEUE_IO_H

#include <stdatomic.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->insert_failed = true)
#include <uthash.h>

#include "io/io.h"
#include "store/claims/compaction.h"

/* What a stream's QUEUE_RESERVED records say together. */
struct queue_reservations {
    struct walrus_run newest;
    uint64_t cache_id;           /* of the newest */
    struct walrus_run uncertain; /* covers the reservations that a power cut has ended */
};

struct queue_stream {
    struct queue_key key;
    _Atomic uint64_t floor;
    UT_hash_handle hh;
    bool insert_failed;
    bool was_loaded;
    atomic_bool has_stale_delays;
    /* What the file says. Filled only while it is loaded, or compacted. */
    struct claims claims;
    struct compaction compaction;
    struct queue_totals totals;
    struct queue_reservations reservations;
    uint64_t records_end; /* no record names an entry from here on */
    bool is_too_large;    /* its claims did not fit into memory */
};

struct queue_stream *queue_io_find_stream(struct queue_stream *streams, const struct queue_key *key);

/* Notes that the page cache is `cache_id` from here on. A reservation in another one has met a power cut. */
void queue_io_fold_cache(struct queue_stream *stream, uint64_t cache_id);

/* Adds the record to the totals or reservations of its stream. Returns that stream if the record changes its claims. */
struct queue_stream *queue_io_fold_totals(struct queue_stream *streams, const struct queue_record *record);

/* `record` is NULL for bytes that are neither a record nor blank. */
typedef int record_visit(const struct queue_record *record, uint64_t place, void *context);

/* These calls and `visit` return 0 or a negated errno. */
int queue_io_scan(struct io_file *from, uint64_t log_id, uint64_t first, uint64_t end, record_visit *visit,
                  void *context);
[[nodiscard]] int queue_io_write_header(struct io_file *to, uint64_t log_id, uint64_t edition);
int queue_io_write_zeros(struct io_file *to, uint64_t place, uint64_t end);
[[nodiscard]] int queue_io_write(struct io_file *to, uint64_t log_id, const struct queue_key *key,
                                 const struct queue_record *records, size_t count, uint64_t place);
/* Completes the move whose QUEUE_MOVING record is at `move_place`. */
int queue_io_write_moved(struct io_file *to, uint64_t log_id, const struct queue_key *key,
                         const struct queue_move *move, uint64_t move_place);
/* The source and the target must not overlap. */
int queue_io_copy(struct io_file *file, uint64_t from, uint64_t to, uint64_t bytes);

#endif
