/*
 * walrus_backup.h - copying an open log at one consistent point.
 *
 * A point consists of a manifest and a hold. The manifest contains the log's small files and lists the ranges of the
 * segment files that hold its entries. The hold keeps these ranges from being freed. The log can go on changing while
 * another thread, process or machine copies them.
 */
#ifndef WALRUS_BACKUP_H
#define WALRUS_BACKUP_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

struct walrus_point;

/*
 * Captures the present state of the log. No other thread may change the log during the call. It waits for a sync
 * only to store acknowledgements that were in memory.
 * Call walrus_sync() afterwards, before relying on the point. Release every point before walrus_close().
 * WALRUS_E_READ_ONLY if a read-only open has recovered entries in memory, so that the files differ from the point.
 * walrus_point_create_source() works in that case too.
 */
enum walrus_code walrus_point_create(struct walrus_log *log, struct walrus_point **point, struct walrus_error *error);

/* The manifest, valid until the point is released. */
struct walrus_slice walrus_point_manifest(const struct walrus_point *point);

/* Ends the hold and frees the point. NULL is allowed. */
void walrus_point_release(struct walrus_point *point);

/* Where a copy gets the bytes of segment files. Each function returns WALRUS_OK or fills `error`. */
struct walrus_point_source {
    /* Reads exactly `size` bytes, at most 1 MiB. */
    enum walrus_code (*read)(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                             struct walrus_error *error);
    /* Computes the CRC32C of a range. */
    enum walrus_code (*checksum)(void *context, uint64_t segment, uint64_t offset, uint64_t size, uint32_t *crc,
                                 struct walrus_error *error);
    void *context;
};

/* Opens a source that reads a log's directory. It takes no lock and is not thread-safe. `instance_key` may be NULL. */
enum walrus_code walrus_point_source_open(const char *data_dir, const char *instance_key,
                                          struct walrus_point_source *source, struct walrus_error *error);

/* Closes a source of walrus_point_source_open(). */
void walrus_point_source_close(struct walrus_point_source *source);

/*
 * Captures a point like walrus_point_create(), and fills `source` with functions that read it through the open log. The
 * source is not thread-safe. It ends with the point and must not be closed.
 */
enum walrus_code walrus_point_create_source(struct walrus_log *log, struct walrus_point **point,
                                            struct walrus_point_source *source, struct walrus_error *error);

struct walrus_copy_progress {
    uint64_t total_bytes;  /* of all ranges of the point */
    uint64_t done_bytes;   /* of these, how many the destination has */
    uint64_t copied_bytes; /* of these, how many came from the source */
    bool complete;         /* set in the last call, after all bytes were read and before they count */
};

struct walrus_copy {
    struct walrus_slice manifest;
    struct walrus_point_source source;
    const char *destination; /* a directory; it is created with mode 0700 if missing */
    /* Called after each MiB or so. A failure stops the copy. May be NULL. */
    enum walrus_code (*progress)(void *context, const struct walrus_copy_progress *progress,
                                 struct walrus_error *error);
    void *context;
};

/*
 * Makes the destination an ordinary log with the state of the point, durably. If it is an earlier copy of the same log,
 * only new bytes are read. After a failure or a crash it opens with its earlier state. WALRUS_E_EXISTS if it holds
 * another log, another history of this log or entries that the point lacks, WALRUS_E_NOT_EMPTY if it holds other files,
 * WALRUS_E_BUSY if it is open. WALRUS_E_DAMAGED if the point is damaged and would replace bytes of the destination.
 */
enum walrus_code walrus_point_copy(const struct walrus_copy *copy, struct walrus_error *error);

enum walrus_backup_flags {
    /*
     * Verifies every record of the source before anything is written, fetches again what differs in the destination,
     * and verifies the finished copy. WALRUS_E_DAMAGED if either has damage.
     */
    WALRUS_BACKUP_VERIFY = 1 << 0,
    /* The source's recovery found damage. The source is then verified before the destination gives up any block. */
    WALRUS_BACKUP_SUSPECT = 1 << 1,
    /* A success fills `error` too. Its message is empty, or warns of damage in the source that costs no entry. */
    WALRUS_BACKUP_WARN = 1 << 2
};

struct walrus_backup {
    struct walrus_copy copy;
    unsigned flags;
    /*
     * Called with copy.context after the bytes of a point were read, or after that failed. It leaves *manifest empty if
     * the point was held all the time. Otherwise it captures a new point and sets *manifest, which must stay valid
     * until it sets the next one. The backup then copies that point, and reuses the bytes that it has. May be NULL.
     */
    enum walrus_code (*renew)(void *context, struct walrus_slice *manifest, struct walrus_error *error);
};

struct walrus_backup_report {
    uint64_t verified_entries; /* 0 without WALRUS_BACKUP_VERIFY */
    uint64_t repaired_bytes;   /* of blocks that the destination had with other bytes than the source */
};

/* Copies like walrus_point_copy(), with verification, or from a source whose hold can end. `report` may be NULL. */
enum walrus_code walrus_backup_run(const struct walrus_backup *backup, struct walrus_backup_report *report,
                                   struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
