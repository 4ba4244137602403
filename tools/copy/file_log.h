/* file_log.h - what the copier keeps in memory for one plain log. */
#ifndef WALRUS_TOOLS_FILE_LOG_H
#define WALRUS_TOOLS_FILE_LOG_H

#include "tools/copy/file_ledger.h"
#include "tools/copy/file_patterns.h"
#include "tools/copy/file_times.h"

constexpr size_t FILE_DIRECTORY_BYTES = 240;

/* See file_pages.h. Zero it. */
struct file_pages {
    uint64_t key; /* in the names of the topics; 0 for the index */
    struct file_page {
        uint64_t version; /* 0: it was never written */
        char *text;
    } *items;
    size_t count, capacity;
};

struct file_log {
    UT_hash_handle hh; /* by the path, for file_scan.c */
    struct route *route;
    /* file_store_take(), for copy_target.c to call whenever it has read the place. */
    enum walrus_code (*take_place)(struct route *route, const struct walrus_copy_place *stored,
                                   struct walrus_error *error);
    struct ledger_log ledger; /* its rows and other paths are from malloc() */
    uint64_t active;          /* the serial of the row for which the target counts entries */
    char directory[FILE_DIRECTORY_BYTES];
    bool is_dirty; /* a plan has changed the rows since they were stored */
    bool is_indexed;
    bool is_unplanned;   /* the rows were read since the last plan */
    bool has_lost_topic; /* it was stored, and is no longer */

    /* For file_store.c. */
    uint64_t place_sum; /* of the text that the rows follow; 0: the target has no ledger */
    uint64_t copied;    /* entries after that text, which they include */
    struct file_pages pages;
    size_t paged_count; /* of the rows in them */

    /* For file_scan.c and file_route.c. */
    struct file_match match;
    /* The last scan with a file that may belong to it. The route has the last one with a file of its path. */
    uint64_t wanted_scan;
    bool is_tried; /* the target was asked for its place */
    bool was_planned;
    unsigned refill_doubts;
    struct file_times times;
    bool is_held, is_unsure;
    uint64_t waits_ms;          /* since when a half line or a zero holds up the next lines, or 0 */
    uint64_t doubted_size;      /* of the file then */
    char ending[sizeof ".zst"]; /* with which an argument matches the path */
    char path[];
};

static inline struct ledger_row *file_log_rows(struct file_log *log)
{
    return (struct ledger_row *)log->ledger.rows;
}

static inline bool file_log_is_stored(const struct file_log *log)
{
    return log->place_sum != 0;
}

static inline bool file_log_sends_times(const struct file_log *log)
{
    return log->route->takes_logged_times && !log->route->copier->keeps_arrival;
}

/* Whether it has neither rows nor files, and so is to leave the index. */
static inline bool file_log_is_retired(const struct file_log *log)
{
    return log->ledger.standing != LOG_UNREAD && log->ledger.row_count == 0 && !log->is_dirty &&
           log->wanted_scan != log->route->copier->scan;
}

static inline bool file_log_awaits_index(const struct file_log *log)
{
    return !log->is_indexed && log->ledger.standing == LOG_OURS && !file_log_is_retired(log);
}

#endif
