/* file_names.h - what the names of files decide: the log that each joins, and the order of a log's new files. */
#ifndef WALRUS_TOOLS_FILE_NAMES_H
#define WALRUS_TOOLS_FILE_NAMES_H

#include <limits.h>

#include "tools/copy/file_ledger.h"

constexpr unsigned FILE_LEVELS_MAX = 3; /* of directories between a log and its rotation */

/* From the weakest to the strongest. */
enum kinship : uint8_t {
    KIN_NONE,
    KIN_DISTANT, /* a rotation's name in a directory below, or NAME.tmp. Another program may own such a file */
    KIN_ROTATED,
    KIN_LIVE,
};

struct file_tie {
    enum kinship kin;
    size_t log; /* an index, unless KIN_NONE */
};

struct file_ties {
    struct file_tie near;     /* the log that the file's names point to */
    struct file_tie apart;    /* the same without KIN_DISTANT */
    struct file_tie namesake; /* the log whose path begins the file's, as with NAME.bak */
    bool is_matched;          /* by an argument */
};

/* Fills ties[N - 1] for the file with the number N. False without memory. */
[[nodiscard]] bool file_names_tie(const struct plan_input *input, struct file_ties *ties);

/* Whether it is NAME-DATE.backup, as which logrotate keeps a file that an interrupted run has left in its way. */
bool file_name_is_put_aside(const char *path);

/* Whether a processor of svlogd, multilog or s6-log writes to a file of this name, which is then renamed. */
bool file_name_is_of_processor(const char *path);

/* A checksum of the base name, without what a compressor or such a processor changes. */
uint64_t file_name_stem_sum(const char *path);

/* Whether loggers keep an empty file of this name beside their logs. */
bool file_name_is_lock(const char *path);

/* Writes the next path of which `path` is a rotation, the longest first. Begin with *cut = 0. False at the end. */
bool file_name_next_base(const char *path, size_t *cut, char base[PATH_MAX]);

/* False also if one of the two has no date that begins with the year. */
bool file_name_has_earlier_date(const struct listed_file *file, const struct listed_file *other);

/*
 * Sorts rotated files of one log, oldest first. `known` is the rotation before them, or null. False if
 * nothing tells which way their numbers run.
 */
bool file_names_order(const struct listed_file **files, size_t count, const struct listed_file *known,
                      uint64_t live_born_ns);

#endif
