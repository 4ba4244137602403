/*
 * catalog.h - the file that names topics and namespaces: records appended, rewritten only at open.
 *
 * Behind its end there is room: zeros, written ahead. What makes something new keeps out of the last of it unless the
 * file can grow, so that on a full disk there is still room to say that something was deleted or trimmed.
 *
 * A deletion is durable before its call returns and before any block is freed. A creation is durable with the first
 * sync of the topic; should a crash lose it while blocks survived, they carry the name and recovery writes it anew.
 */
#ifndef WALRUS_STORE_CATALOG_H
#define WALRUS_STORE_CATALOG_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#include "format/catalog_record.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "io/io.h"
#include "store/files/sync_point.h"

#define CATALOG_NAME "catalog"
#define CATALOG_NEW_NAME "catalog.new"

struct catalog {
    struct io *io;
    struct io_file *file;
    uint64_t log_id;
    struct sync_point sync;
    pthread_mutex_t lock;
    /* lock */
    uint64_t end;
    uint64_t room_end;   /* up to here the file takes records without taking space: zeros from `end` on */
    uint64_t failed_end; /* up to here a failed write may have left something behind `end`; 0: none has */
    uint64_t next_number;
    uint32_t crc; /* of what stands between the file header and `end` */
    uint64_t created_ns;
    _Atomic uint32_t features; /* the incompatible ones in its header; may be read without the lock */
    bool damaged; /* constant: the file has places that hold no valid record though they did */
};

/* What reading the file found. */
struct catalog_contents {
    uint64_t record_count;
    uint64_t damages;      /* places that hold no valid record though valid ones follow */
    uint64_t damage_place; /* of the first */
};

/*
 * Whether a power cut may have left the gap [from, to) of a catalogue's bytes between valid records, which then said
 * nothing that anybody was told. Of a sector that was being written the disk has what is behind some byte, or before
 * one, and zeros are what was there: so the record's beginning is zero, or what a sector has of it begins or ends with
 * zeros. A record that but one bit keeps from being valid has lost nothing: that is damage.
 */
bool catalog_gap_is_lost(const uint8_t *bytes, uint64_t from, uint64_t to, uint64_t log_id);

/*
 * By the clean mark all of a catalogue up to some place was durable. Returns that place if what stands before it is no
 * longer what stood there: then no gap before it is one that a power cut left. Else 0; also for `said` NULL, and where
 * the catalogue was written anew since. `bytes`: the file, with its header.
 */
uint64_t catalog_changed_before(const uint8_t *bytes, uint64_t size, const struct file_header *header,
                                const struct mark_summary *said);

/* Whether the record changes settings: a later one then overrules it. */
static inline bool catalog_record_changes(const struct catalog_record *record)
{
    return record->type == CATALOG_CHANGED || record->type == CATALOG_GROUP_CHANGED ||
           record->type == CATALOG_LOG_CHANGED || record->type == CATALOG_TOPIC_UNLINKED ||
           record->type == CATALOG_TOPIC_RESTORED || record->type == CATALOG_ENTRIES_UNREAD;
}

/* Makes the catalogue of a new log under its final name, durably, with further `features` and a record or NULL. */
enum walrus_code catalog_create(struct io *io, uint64_t log_id, uint32_t features, struct catalog_record *first,
                                struct walrus_error *error);

/* Opens it and hands every valid record to visit, in their order. said: the clean mark's word, or NULL. */
enum walrus_code
catalog_open(struct catalog *catalog, struct io *io, struct sync_figures *figures, const struct mark_summary *said,
             enum walrus_code (*visit)(const struct catalog_record *record, void *context, struct walrus_error *error),
             void *context, struct catalog_contents *contents, struct walrus_error *error);
void catalog_close(struct catalog *catalog);

/* Writes room ahead if there is too little. A disk that has no space for it is nobody's error. */
void catalog_keep_room(struct catalog *catalog);

/* The same for a file that is being made, whose last record ends at `end`. 0 or a negated errno. */
int catalog_add_room(struct io_file *file, uint64_t end);

/*
 * After a crash, before anything is appended: makes durable what was read, and takes away what stands behind it. There
 * may be records of before the crash that did not count, because the size of the file did not reach the disk with them;
 * else they could show after the next crash, should that keep the size of an append and not its bytes. Zeros stay: they
 * are room.
 */
enum walrus_code catalog_clear_tail(struct catalog *catalog, struct walrus_error *error);

/* Appends a record (its number is set here); in the kernel on return. The ticket says what to wait for to have it
 * durable. */
[[nodiscard]] enum walrus_code catalog_append(struct catalog *catalog, struct catalog_record *record, uint64_t *ticket,
                                              struct walrus_error *error);

[[nodiscard]] enum walrus_code catalog_wait(struct catalog *catalog, uint64_t ticket, struct walrus_error *error);

/*
 * Puts an incompatible feature into the header, durably, so that older versions refuse the log. A header is never
 * overwritten, so the first call copies the file. Other threads may use the catalog meanwhile.
 */
[[nodiscard]] enum walrus_code catalog_require(struct catalog *catalog, uint32_t feature, struct walrus_error *error);

static inline bool catalog_has(const struct catalog *catalog, uint32_t feature)
{
    return (atomic_load(&catalog->features) & feature) != 0;
}

/*
 * Replaces the file by one that `emit` fills through catalog_append(), atomically. On failure the old one goes on, and
 * nothing is left of the new one.
 * Nobody else may use the catalogue meanwhile (recovery).
 */
[[nodiscard]] enum walrus_code catalog_rewrite(struct catalog *catalog, uint32_t features,
                                               enum walrus_code (*emit)(struct catalog *into, void *context,
                                                                        struct walrus_error *error),
                                               void *context, struct walrus_error *error);

#endif
