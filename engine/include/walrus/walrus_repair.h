/*
 * walrus_repair.h - makes a damaged log whole again: what is good stays where it is, what is lost is put on record.
 *
 * Nothing is renumbered: entries that are lost keep their sequences and stream offsets, are on record as gone from then
 * on, and readers go on behind them. docs/durability.md, "Repair", says what is done about which damage.
 */
#ifndef WALRUS_REPAIR_H
#define WALRUS_REPAIR_H

#include <walrus/walrus_inspect.h>

#ifdef __cplusplus
extern "C" {
#endif

enum walrus_repair_kind {
    WALRUS_REPAIR_FILE_MOVED = 1, /* a file with the wrong name is renamed or set aside */
    WALRUS_REPAIR_FILE_HEADER,    /* a file header is rebuilt */
    WALRUS_REPAIR_FILE_GONE,      /* a missing segment file is recorded as removed */
    WALRUS_REPAIR_BLOCK_HEADER,   /* a block header is rebuilt, so its entries are readable again */
    WALRUS_REPAIR_BLOCK_DROPPED,  /* a block header that cannot be rebuilt is cleared */
    WALRUS_REPAIR_ENTRIES_GONE,   /* unreadable entries are recorded as gone */
    WALRUS_REPAIR_CATALOG,        /* the catalog is rewritten without its invalid records */
    WALRUS_REPAIR_CURSOR,         /* a cursor slot or queue.state is rewritten, or a slot's loss is recorded */
    WALRUS_REPAIR_MARK,           /* the clean mark is removed, so the next open scans the log */
    WALRUS_REPAIR_TAIL_CLEARED,   /* damage in an uncommitted batch at a topic's end is cleared */
    WALRUS_REPAIR_FILE_LENGTHENED, /* a truncated or missing segment file is extended for the journal's data */
    WALRUS_REPAIR_PACK,            /* damage is corrected from a pack's checksums or copies, which loses no entry */
    WALRUS_REPAIR_NOTES            /* the file .notes is rewritten without its invalid records and its producers */
};

/* One step of a repair. */
struct walrus_repair_step {
    enum walrus_repair_kind kind;
    const char *file;                       /* name inside the log's directory */
    uint64_t file_offset;                   /* position of the dropped bytes */
    uint64_t file_bytes;                    /* number of dropped bytes */
    const char *topic_name;                 /* NULL if there is none or it is unknown */
    uint64_t first_sequence, next_sequence; /* the entries given up, from the first to before the next */
    char note[200];                         /* the step as text */
};

struct walrus_repair_summary {
    uint64_t steps;
    uint64_t dropped_bytes; /* saved with the report */
    uint64_t gone_entries;
    bool looked_on;                      /* dry run: some steps must be taken first, so more steps may follow */
    char report[64];                     /* name of the report in the log's directory; empty: nothing was dropped */
    struct walrus_inspect_summary after; /* what an inspection finds afterwards (dry run: now) */
};

enum walrus_repair_flags {
    WALRUS_REPAIR_DRY_RUN = 1 << 0 /* say what would be done, and change nothing */
};

/*
 * Repairs a log that is not open, and calls visit (may be NULL) for each step. Pointers in the step are valid during
 * the call. WALRUS_E_BUSY if the log stays open for a second, and WALRUS_E_VERSION if a newer version wrote part of it.
 * After a disk error, the next repair finishes the work. A log without damage is not changed.
 *
 * The bytes to be dropped are first saved durably in `repair-N.bytes` and listed in `repair-N.report`, in the log's
 * directory. The caller may keep or remove these files. A repair that fails before its first change removes them.
 */
enum walrus_code walrus_repair(const char *data_dir, const char *instance_key, unsigned flags,
                               int (*visit)(const struct walrus_repair_step *step, void *context), void *context,
                               struct walrus_repair_summary *summary, struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
