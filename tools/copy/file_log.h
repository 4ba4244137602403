/*
 * file_log.h - a plain log: the file that has its path now, and the files into which it was rotated.
 *
 * file_log_look() finds these *parts*, and gives each mark of the place to the part that has its bytes. It changes
 * nothing but the log's shape, so a look that has met a rotation halfway is simply repeated. docs/internals/copy.md has
 * the rules.
 */
#ifndef WALRUS_TOOLS_FILE_LOG_H
#define WALRUS_TOOLS_FILE_LOG_H

#include "tools/copy/file_part.h"

constexpr unsigned FILE_HELD_MAX = 4;

struct file_log {
    struct file_place place;
    /* Files that stay open, so that they can be read to their end after a deletion or a move to anywhere. */
    struct held_file {
        bool is_live;
        int fd;
    } held[FILE_HELD_MAX];
    unsigned held_count;
    uint64_t look_sum;    /* of the last look's result */
    uint64_t told_sum;    /* of the parts that could not be read at the last visit */
    uint64_t looked_scan; /* the last scan before that visit */
    uint64_t waits_ms;    /* since when a half line holds up the next part, or 0 */
    uint64_t first_count; /* file_log_count() of the first place that this process has seen */
    bool has_seen_place;  /* it has looked for one in the target */
    bool has_half_line;   /* at the end of a part that the writer has left */

    /* From the scans. */
    struct file_mark first_end; /* where the file ended when the first scan found it */
    uint64_t scan_sum;          /* of the names, sizes and times that may belong to the log */
    uint64_t last_scan_sum;
    uint64_t changed_scan;
    uint64_t packed_ns; /* when an archive such as PATH.gz was modified, or 0 */
    char packed_ending[sizeof ".zst"];
    unsigned argument;     /* that has found it */
    bool is_early;         /* the first scan has found it */
    bool has_named_parts;  /* an argument also matches a rotated file */
    bool has_told_of_twin; /* another file would share its topic */
    char *path;            /* absolute */
    char *old_path;        /* the same name in logrotate's olddir, or null */
};

constexpr uint64_t FILE_COUNT_IDLE = UINT64_C(1) << 32;

/* What the log adds to the record's count of those that can grow. The idle ones are counted in the upper half. */
static inline uint64_t file_log_count(const struct file_log *log)
{
    if (!file_place_is_open(&log->place) || name_is_temporary(log->path))
        return 0;
    return log->place.is_idle ? FILE_COUNT_IDLE : 1;
}

/* Adds the directory's names to the buffer, each as its d_type, its bytes and a NUL. Returns 0 or an errno. */
int file_list(const char *directory, struct buffer *names);

void file_log_look(struct file_log *log, struct file_parts *parts);

/* Whether the file at `path` is a part of this log: by its name, or for a NAME.tmp by its inode. */
bool file_log_has(const struct file_log *log, const char *path);

#endif
