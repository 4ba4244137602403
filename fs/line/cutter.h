/*
 * cutter.h - cuts the bytes of one write into entries, and keeps the bytes after the last delimiter.
 *
 * cutter_prepare() changes nothing that a later write would see, so a write that fails leaves no trace. It also
 * reserves all memory, so that cutter_commit() cannot fail after the entries were appended.
 */
#ifndef WALRUSFS_CUTTER_H
#define WALRUSFS_CUTTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

struct budget_share;

/* The accepted bytes of a line that has no delimiter yet. */
struct line_start {
    uint8_t *bytes;
    size_t length;
    size_t capacity;
};

struct cutter {
    struct budget_share *share; /* that each line_start counts in; NULL: no limit */
    /* The entries of the prepared write. They point into its data, or into the start that it continues. */
    struct walrus_slice *entries;
    size_t entry_count;
    size_t entry_capacity;
    bool has_text;            /* an element of `entries` has several lines, as for service_append_lines() */
    struct walrus_slice tail; /* of the prepared write, after its last delimiter */
    size_t skipped_bytes;     /* at its beginning */
    bool still_skips;         /* it is skipped as a whole, and has no delimiter */
};

uint8_t cutter_delimiter(enum walrus_framing framing);

/*
 * Lists the entries that `data` completes, or leaves them together as text if they are many lines.
 * With `skips`, the bytes up to the first delimiter are left out. Returns 0,
 * ENOMEM, or EMSGSIZE for an entry over WALRUS_ENTRY_MAX. `data` must stay valid until the commit.
 */
int cutter_prepare(struct cutter *cutter, struct line_start *start, struct walrus_slice data,
                   enum walrus_framing framing, bool skips);

/* The prepared entries were appended. `start` then has the bytes that still lack a delimiter. */
void cutter_commit(const struct cutter *cutter, struct line_start *start);

/* Sets a start to these bytes, even beyond the share's limit. False without memory. */
bool cutter_restore(const struct cutter *cutter, struct line_start *start, struct walrus_slice data);

/* Frees what a large write has left allocated, so that it does not stay with an idle file. */
void cutter_trim(struct cutter *cutter, struct line_start *start);

void cutter_free_start(const struct cutter *cutter, struct line_start *start);
void cutter_fini(struct cutter *cutter);

#endif
