/*
 * file_ledger.h - what `walrus copy --files` decides from: the ledger, a listing of files, and their texts.
 * The result is a plan.
 *
 * A *log* is a path whose lines go to one topic. The *ledger* has a *row* for each file of a log. A file is known by
 * its identity and its bytes, and its name only chooses the log that it joins. See docs/internals/copy.md.
 */
#ifndef WALRUS_TOOLS_FILE_LEDGER_H
#define WALRUS_TOOLS_FILE_LEDGER_H

#include <uthash.h>

#include "service/core/copy.h"

constexpr uint64_t FILE_SECOND_NS = 1'000'000'000;
constexpr uint64_t FILE_REST_NS = FILE_SECOND_NS;         /* after which nobody is expected to be at work on a file */
constexpr uint64_t FILE_DAY_NS = 86'400 * FILE_SECOND_NS; /* after which a log is idle */
constexpr uint64_t FILE_SHORT_BYTES = 1024;               /* so few bytes may well begin another file too */
constexpr uint64_t FILE_SMALL_BYTES = 64 << 10;           /* so many are compared in full at each change */

/* A time in the future counts like one in the past, so that a wrong clock makes nothing wait for good. */
static inline bool file_has_rested(uint64_t time_ns, uint64_t now_ns, uint64_t rest_ns)
{
    return (now_ns > time_ns ? now_ns - time_ns : time_ns - now_ns) >= rest_ns;
}

/* A place in a text, and how to know the bytes before it. Offsets count the text, also in an archive. */
struct file_mark {
    uint64_t start;       /* of the first line, after any zeros */
    uint64_t first_bytes; /* of that line, FILE_SHORT_BYTES at most; 0: the text had no line */
    uint64_t first_sum;
    uint64_t offset;   /* of the next line */
    uint64_t tail_sum; /* of up to FILE_SHORT_BYTES before that */
    uint64_t sum;      /* of all bytes before that, except zeros */
    bool has_sum;      /* false if the mark was set without reading them */
};

/* ---- the ledger ---- */

/* These values are stored. */
enum row_state : uint8_t {
    ROW_LIVE,     /* the file has the log's path, so more lines are expected */
    ROW_IDLE,     /* likewise, but it has rested for a day */
    ROW_ROTATED,  /* it has another name */
    ROW_COPY,     /* its text was the start of another file's, so nothing of it is sent */
    ROW_LEFT_OUT, /* a rotation from before the first start, which no argument has matched */
    ROW_STATE_COUNT
};

struct ledger_row {
    uint64_t serial; /* from 1, in the order in which the log's files are sent */
    uint64_t id;     /* of the file */
    struct file_mark mark;
    uint64_t uncounted;         /* lines after the mark that the target has too */
    uint64_t size, modified_ns; /* that the file had when it was last compared or read */
    uint64_t gone_s;            /* when the file was found to be gone, or 0 */
    enum row_state state;
    bool is_finished; /* nothing of that size is left to send */
    uint64_t seen_s;  /* when the copy last saw the file's end, so that later lines are not much older; or 0 */
    bool is_guest;    /* the file has got a name of another log, so its archive will have one too */

    /* The rest is not stored. */
    struct file_mark ahead; /* if it has an offset: a later place, which the uncounted lines were on their way to */
    size_t file;            /* its number in the listing of the last plan; 0: it was not there */
    unsigned page;          /* for file_store.c */
    uint64_t page_sum;
    uint64_t earlier_write_ns; /* modified_ns before a plan changed it, until the file is read; or 0 */
};

/* What a plan notes about a log for the next plan. It is not stored. */
struct log_notes {
    uint64_t doubt_ns;    /* since when a file is missing without an explanation, or 0 */
    uint64_t listing_sum; /* of what the listing has shown of its files */
    unsigned retries;     /* how many plans in a row have asked for another listing */
    bool needs_search;    /* the next listing must have the directories below the log's */
};

struct ledger_log {
    const char *path;
    const char *other_paths[2]; /* or null: where a link at `path` points, and its name in logrotate's olddir */
    const char *directory;      /* the last other one in which a file of the log was found, with a slash; or "" */
    const struct ledger_row *rows;
    size_t row_count;
    enum : uint8_t {
        LOG_UNREAD,  /* the target has not said what it has */
        LOG_NEW,     /* it has nothing, so this is only a name that a file may get */
        LOG_FOREIGN, /* it has rows from another machine or path, which count only if their files are found here */
        LOG_OURS,
    } standing;
    enum : uint8_t { FROM_START, FROM_NEW_FILES, FROM_END } begins; /* with --from-end: at a later or the first start */
    uint64_t since_ns;  /* the first start. For a place of 0.4.0, the time up to which its rotations are dealt with */
    uint64_t old_shape; /* for such a place, the name_shape() of its rotations, or 1 */
    uint64_t olddir_ns; /* when the log's olddir was last changed, as read after the listing; or 0 */
    struct log_notes notes;
    bool is_refused;  /* it is unread because of a conflict, so waiting for it is of no use */
    bool is_searched; /* the listing has the directories below the log's */
};

/* ---- the listing ---- */

struct file_status {
    uint64_t id; /* a checksum of the inode's number and birth time */
    uint64_t device;
    uint64_t size;
    uint64_t born_ns; /* 0: unknown */
    uint64_t modified_ns;
    uint64_t changed_ns;
};

/* The listing adds 1 to the identity of a file without a birth time, for each other device that has such a file too. */
static inline bool file_is_same(const struct file_status *listed, const struct file_status *now)
{
    return listed->id == now->id || (now->born_ns == 0 && listed->device == now->device && listed->id - now->id < 256);
}

struct listed_name {
    UT_hash_handle hh;
    struct listed_name *next; /* of the same file */
    struct listed_file *file; /* null for a link that leads nowhere */
    enum : uint8_t { NAME_NEAR, NAME_EXCLUDED, NAME_MATCHED } reason;
    bool is_link;
    bool is_former; /* the file had it when it was opened */
    char path[];    /* absolute */
};

struct listed_file {
    UT_hash_handle hh;
    struct file_status status;
    size_t number;              /* from 1 */
    struct listed_name *names;  /* at least one. A former one is last, and the only one of a file that is only open */
    struct file_mark sent;      /* of a deleted file that a row has sent: its end then, or zeros */
    struct file_mark first_end; /* with --from-end: where its lines ended at the start, or zeros */
};

struct file_listing {
    struct listed_file *files; /* by id */
    struct listed_name *names; /* by path, without the former ones */
};

/* Null if there is none. */
static inline struct listed_file *file_listing_find(const struct file_listing *listing, uint64_t id)
{
    struct listed_file *file = nullptr;

    HASH_FIND(hh, listing->files, &id, sizeof id, file);
    return file;
}

static inline const struct listed_name *file_listing_find_name(const struct file_listing *listing, const char *path)
{
    const struct listed_name *name = nullptr;

    HASH_FIND_STR(listing->names, path, name);
    return name;
}

static inline bool row_has_work(const struct ledger_row *row, const struct listed_file *file)
{
    return !row->is_finished || row->size != file->status.size;
}

/* All that was sent of a large file is compared whenever its size passes a power of two, which takes linear time. */
static inline bool row_has_doubled(const struct ledger_row *row, uint64_t size)
{
    return row->mark.offset > FILE_SMALL_BYTES && __builtin_clzll(size | 1) < __builtin_clzll(row->size | 1);
}

/* ---- texts ---- */

enum file_kind : uint8_t { FILE_HAS_NO_LINE, FILE_IS_TEXT, FILE_IS_BINARY, FILE_IS_WIDE, FILE_HAS_CR, FILE_HAS_NUL };
enum file_fit : uint8_t {
    FILE_DIFFERS,
    FILE_IS_SHORT /* it has the first line, but ends before the mark */,
    FILE_FITS
};

struct file_text {
    int error; /* an errno. ESTALE: the file has left its name. EBADMSG: an archive ends early, and the rest is valid */
    enum file_kind kind;
    bool is_packed;
    enum file_fit fit;
    struct file_mark mark;
};

/* Questions about the files as they are now, which may be later than the listing. */
struct file_texts {
    /* The mark is before the first line, or after the last byte. */
    struct file_text (*start)(const struct listed_file *file);
    struct file_text (*end)(const struct listed_file *file);
    /* Whether the file begins with what the row has sent. The mark is after the uncounted lines. */
    struct file_text (*compare)(const struct listed_file *file, const struct ledger_row *row, bool reads_all);
    /* Whether one of the last lines before the mark states a time within a day of `written_ns`. */
    bool (*is_timed)(const struct listed_file *file, const struct file_mark *mark, uint64_t written_ns);
};

/* ---- the plan ---- */

struct plan_input {
    const struct ledger_log *logs;
    size_t log_count;
    const struct file_listing *listing;
    const struct file_texts *texts;
    uint64_t now_ns;
    bool follows;
};

/* What is to be sent is the rest of each row that has a file and is not finished, in the order of the rows. */
struct log_plan {
    struct ledger_row *rows;
    size_t row_count, row_capacity;
    bool is_held;       /* the old rows stay, and nothing is sent */
    bool is_unsure;     /* a look in a moment may tell more */
    bool lacks_listing; /* that look need not wait */
    struct log_notes notes;
};

enum report_kind : uint8_t {
    REPORT_IDLE_GONE,
    REPORT_IDLE_REUSED,
    REPORT_WRITER_STAYED,
    REPORT_HOLE,
    REPORT_OLDEST_ROTATION,
    REPORT_MAY_HAVE_EXPIRED,
    REPORT_NEW_OR_COPY,
    REPORT_COPY,
    REPORT_SNAPSHOT,
    REPORT_TOUCHED,
    REPORT_EDITED,
    REPORT_OLDER,
    REPORT_NAMESAKE,
    REPORT_GONE, /* this and all after it fail a single run */
    REPORT_REWRITTEN,
    REPORT_STILL_EMPTY, /* but with a new time */
    REPORT_SAME_BYTES,
    REPORT_SAME_BANNER,
    REPORT_SHORT_COPY,
    REPORT_STRANGER,
    REPORT_OUT_OF_SIGHT, /* a follower has read the file to its end, but a later one may have gone unseen */
    REPORT_UNREADABLE,   /* or no text */
    REPORT_UNORDERED,    /* this and the next are about a log that is held */
    REPORT_FOREIGN,
};

struct plan_report {
    enum report_kind kind;
    size_t log;                     /* an index. The report does not count if that log is held for another reason */
    const struct listed_file *file; /* or null */
    struct file_text text;          /* of that file, or only the mark of the row */
};

struct file_plan {
    struct log_plan *logs; /* one for each of the input */
    size_t log_count;
    struct plan_report *reports;
    size_t report_count, report_capacity;
};

#endif
