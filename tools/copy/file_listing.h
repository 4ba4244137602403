/* file_listing.h - lists the files that the arguments match, and those near them. A follower also keeps them open. */
#ifndef WALRUS_TOOLS_FILE_LISTING_H
#define WALRUS_TOOLS_FILE_LISTING_H

#include "tools/copy/file_patterns.h"
#include "tools/copy/file_reader.h"

struct found_file {
    struct source_file source;
    struct route *route; /* in which it has a row by the last plan, or null */
    bool is_known;       /* it has a row with its size and time */
    bool is_refused;     /* it is no text, so a write to it is no news */

    /* The rest is private. */
    UT_hash_handle by_watch;
    int watch;
    struct listed_name *former;
};

struct file_lister {
    struct file_listing listing;
    struct file_patterns patterns;
    bool has_failed; /* for lack of memory */

    /* The rest is private. */
    struct copier *copier;
    bool has_missed_write;
    struct listed_directory *directories;
    struct found_file *watched;
};

/* False without memory. */
bool file_lister_init(struct file_lister *lister, struct copier *copier);
void file_lister_free(struct file_lister *lister);

/* A listing begins with what the arguments match. Add the directories near the logs, and then end it. */
void file_lister_begin(struct file_lister *lister);
void file_lister_add_near(struct file_lister *lister, const char *path, bool looks_below);
void file_lister_end(struct file_lister *lister);

/* Whether the listing has the directories below that of `path`. */
bool file_lister_has_searched(const struct file_lister *lister, const char *path);

/* Null if there is none. */
struct found_file *file_lister_find(const struct file_lister *lister, uint64_t id);

/* The file that the last plan has given to the row, or null. */
static inline struct found_file *file_lister_file_of(const struct file_lister *lister, const struct ledger_row *row)
{
    return row->file != 0 ? file_lister_find(lister, row->id) : nullptr;
}

/* A follower keeps the file open, so that it can read it to its end after a deletion or a move to anywhere. */
void file_lister_hold(struct file_lister *lister, struct found_file *file);
void file_lister_release(struct file_lister *lister, struct found_file *file);

/* Sets is_due for the routes whose files were written. True if anything else has changed. */
bool file_lister_read_events(struct file_lister *lister);

#endif
