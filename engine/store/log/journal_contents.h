/*
 * journal_contents.h - what a crash left in the journal: bytes that belong into segment files, in memory.
 *
 * Whether a file has them already is not asked: what was journaled once is never written again with other bytes, but
 * for two cases. A blot (record_header.h) is left as it is. A block that was freed since gets some of its bytes back,
 * as if the crash had come before it was cleared, which recovery knows how to meet.
 *
 * The ranges of the queue file are listed apart. That file is rewritten, so they count only for one edition of it.
 */
#ifndef WALRUS_STORE_JOURNAL_CONTENTS_H
#define WALRUS_STORE_JOURNAL_CONTENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/file_header.h"
#include "io/io.h"

struct kept_range {
    uint64_t segment_id; /* or the edition of the queue file */
    uint64_t offset;
    uint32_t length;
    const uint8_t *bytes;
    uint64_t frame_at; /* in the journal */
};

/* What is wrong with a journal: the first thing that took entries with it, or else the first. */
struct journal_damage {
    const char *what; /* NULL: nothing. A text that stays */
    uint64_t at;      /* in the file */
    bool loses;       /* entries that stood there may be lost */
};

/* Zero-initialise. */
struct journal_contents {
    bool there;      /* there is a journal, whatever is in it */
    uint64_t log_id; /* that it says it is of */
    struct journal_damage damage;
    struct kept_range *ranges;
    size_t range_count;
    size_t range_capacity;
    struct kept_range *queue_ranges;
    size_t queue_range_count;
    size_t queue_range_capacity;
    uint8_t *bytes;
    uint64_t byte_count; /* of the file */
};

/* 0 or a negated errno; -ENOTSUP: a newer version made it, and what it holds is not known here. */
int journal_contents_read(struct io *io, struct journal_contents *contents);
void journal_contents_free(struct journal_contents *contents);

/* Whether the file is the one that the journal means. A header that does not hold says nothing against it. */
bool journal_contents_are_of(const struct journal_contents *contents, uint64_t segment_id,
                             const uint8_t header[FILE_HEADER_BYTES]);

/*
 * 1: the bytes belong into the file; 0: there is a blot, or the file is too short; below 0: negated errno. A file that
 * is too short is noted in contents->damage, because a block is durable before the journal takes any of its records.
 */
int kept_range_applies(struct journal_contents *contents, const struct kept_range *range, struct io_file *file,
                       uint64_t file_size);

#endif
