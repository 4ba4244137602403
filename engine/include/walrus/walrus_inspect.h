/*
 * walrus_inspect.h - a read-only walk over the files of a log, for dump and check.
 *
 * Opens nothing for writing, repairs nothing, and trusts nothing: every item comes with a verdict. Works on a log that
 * cannot be opened. See docs/internals/format.md for what the items are.
 */
#ifndef WALRUS_INSPECT_H
#define WALRUS_INSPECT_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

enum walrus_item_kind {
    WALRUS_ITEM_CATALOG = 1, /* one record of the catalog */
    WALRUS_ITEM_CURSOR,      /* one cursor slot in use */
    WALRUS_ITEM_SEGMENT,     /* header of a segment file */
    WALRUS_ITEM_BLOCK,       /* header of a block or pack */
    WALRUS_ITEM_ENTRY,       /* one entry */
    WALRUS_ITEM_MARK,        /* a batch commit mark or a durable mark */
    WALRUS_ITEM_GAP,         /* invalid bytes where one of these was expected */
    WALRUS_ITEM_HEAD         /* the slot of the cursor file that says where a trimmed topic begins */
};

enum walrus_verdict {
    WALRUS_VERDICT_OK = 0,
    WALRUS_VERDICT_TORN,        /* an unfinished write that recovery drops; nothing in it was called durable */
    WALRUS_VERDICT_UNCOMMITTED, /* entry of a batch without its commit mark: dropped by recovery */
    WALRUS_VERDICT_SUPERSEDED,  /* never visible: a failed entry whose sequence was reused, or a replaced block */
    WALRUS_VERDICT_DAMAGED,     /* bytes changed after they were written; entries may be lost or unreadable */
    WALRUS_VERDICT_MISSING,     /* missing, although later data proves that it existed */
    WALRUS_VERDICT_UNKNOWN,     /* a version or kind that this library does not know */
    WALRUS_VERDICT_TRIMMED,     /* before the topic's first retained entry; its space will be freed */
    WALRUS_VERDICT_GONE         /* damaged or missing, and given up by a repair (walrus_repair.h) */
};

struct walrus_item {
    enum walrus_item_kind kind;
    enum walrus_verdict verdict;
    const char *file; /* name inside the log's directory */
    uint64_t file_offset;
    uint64_t file_bytes;    /* extent of the item in the file; in a pack, that of the frames that hold it */
    uint64_t segment;       /* WALRUS_NOWHERE outside segments */
    uint64_t topic_id;      /* 0 if none or unknown */
    const char *topic_name; /* NULL if unknown */
    uint64_t block_index;   /* number of the block in its topic */
    uint64_t sequence;      /* entry: its own; block: its first; cursor, head: its position; gap: first one missing */
    uint64_t offset;        /* stream offset that belongs to `sequence` */
    uint64_t time_ns;
    uint64_t payload_bytes; /* entries */
    const void *payload;    /* entries with a valid checksum; else NULL */
    bool in_batch;
    char note[200]; /* the kind of record, or the reason for the verdict, as text. May be empty */
};

/* The note of a damaged gap contains this text if the fault is corrected for reading, or is in a spare copy. */
#define WALRUS_NOTE_NO_LOSS "no entry is lost"

struct walrus_inspect_summary {
    uint64_t segments, blocks, topics, entries, payload_bytes, cursors;
    uint64_t torn, uncommitted, superseded; /* items that a crash may leave */
    uint64_t trimmed;                       /* items before their topic's first retained entry */
    uint64_t damaged, missing, unknown;     /* items that mean the log is damaged */
    uint64_t gone;                          /* items that a repair has given up */
};

enum walrus_inspect_flags {
    WALRUS_INSPECT_UNLOCKED =
        1 << 0 /* do not lock the log, which may then change during the walk */
};

/*
 * Calls visit (may be NULL) for every item: the catalog, the cursors, then each segment file in byte order. Pointers in
 * the item are valid during the call. A non-zero return ends the walk. Without WALRUS_INSPECT_UNLOCKED, WALRUS_E_BUSY
 * if the log stays open elsewhere for a second. Damage does not fail the call; it shows in the verdicts and in
 * `summary` (may be NULL).
 */
enum walrus_code walrus_inspect(const char *data_dir, const char *instance_key, unsigned flags,
                                int (*visit)(const struct walrus_item *item, void *context), void *context,
                                struct walrus_inspect_summary *summary, struct walrus_error *error);

enum walrus_name_kind {
    WALRUS_NAME_TOPIC = 1,
    WALRUS_NAME_NAMESPACE,
    WALRUS_NAME_GROUP
}; /* the kinds of names */

/*
 * Calls visit with the whole name of each topic, namespace and group, in no order. It reads only the catalog and takes
 * no lock, so it is fast enough for shell completion. A topic whose record a crash lost appears after the next open. A
 * non-zero return ends the walk.
 */
enum walrus_code walrus_inspect_names(const char *data_dir, const char *instance_key,
                                      int (*visit)(enum walrus_name_kind kind, const char *name, void *context),
                                      void *context, struct walrus_error *error);

/*
 * For a log that is open. Writes and syncs go on succeeding when somebody deletes its files or moves them to another
 * disk, so a program that runs for long should call this every few seconds. It takes two stat(2) calls for each file.
 *
 * WALRUS_E_REFUSED if a file that the log has open was deleted, replaced or moved out of its directory, or if a copy
 * of the log now has the directory's path. From then on the log refuses changes, as after a failed sync. Its entries
 * stay readable until it is closed. Renaming the directory is harmless, and so is a new log at its former path. For a
 * replica, any other log there counts as a copy. Its lost file is WALRUS_E_DAMAGED instead, and refuses nothing, so
 * that it can be repaired.
 */
enum walrus_code walrus_log_check_files(struct walrus_log *log, struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
