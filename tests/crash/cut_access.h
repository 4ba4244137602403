/*
 * cut_access.h - the two ways to a log that is going to crash: the library (cut_library.c), and the files of a mount
 * (cut_mount.c). Calls come from many threads.
 */
#ifndef WALRUS_TESTS_CUT_ACCESS_H
#define WALRUS_TESTS_CUT_ACCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "cut_ledger.h"

#define CUT_NOT_TOLD UINT64_MAX
#define CUT_BACKLOG 300u
#define CUT_PIECES_MAX 24u /* entries of a batch */

enum cut_way { CUT_WAY_URING, CUT_WAY_POSIX, CUT_WAY_MMAP };

struct cut_setup {
    struct walrus_sync_policy sync;
    enum cut_way way;
    bool reserves; /* strict consumers read with WALRUS_RESERVE, as the mount does */
    bool has_fast_reader; /* consumer 0 is strict and has CUT_BACKLOG entries to read, and the cut comes meanwhile */
    bool packs;           /* blocks are packed without a delay */
    /* broken on purpose: */
    bool flusher_off;  /* `every` syncs as `none` */
    bool lazy_cursors; /* cursors are made durable more seldom than was agreed */
    bool reserves_unagreed; /* a power cut is expected to lose no reserved entry */
    char data_dir[300];
    char mount_point[300];
    uint32_t margins[CUT_CONSUMERS]; /* at-least-once by so many; 0: strictly at once */
};

struct cut_piece {
    unsigned topic;
    const char *data;
    size_t length;
    uint64_t sequence; /* of the entry, or CUT_NOT_TOLD; set by the call */
};

/* Two thirds of the batches that have one topic are appended as text, and so are stored in runs. */
static inline bool cut_goes_as_lines(const struct cut_piece *pieces, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        if (pieces[i].topic != pieces[0].topic)
            return false;
    }
    return count % 3 != 0;
}

enum { CUT_CONSUME_STRICT = 0, CUT_CONSUME_LEAST, CUT_ACKNOWLEDGE };

/* Through a mount, this consumer is a cat. A read gives it up to so many bytes, whatever `most` is. */
#define CUT_CAT CUT_ACKNOWLEDGE
#define CUT_CAT_BYTES 80001u

/* Results: true, or false with `why` filled. */
struct cut_access {
    const struct cut_access_ops *ops;
    const struct cut_setup *setup;
};

struct cut_access_ops {
    const char *name;
    bool has_cat;
    bool (*append)(struct cut_access *access, struct cut_piece *piece, bool durable, char why[200]);
    bool (*batch)(struct cut_access *access, struct cut_piece *pieces, size_t count, bool durable, char why[200]);
    bool (*sync)(struct cut_access *access, unsigned topic, char why[200]);
    bool (*sync_all)(struct cut_access *access, char why[200]); /* may be NULL */
    uint64_t (*told_durable)(struct cut_access *access, unsigned topic);
    /* Durable on return. */
    bool (*make_name)(struct cut_access *access, const char *name, char why[200]);
    bool (*remove_name)(struct cut_access *access, const char *name, char why[200]);
    bool (*name_exists)(struct cut_access *access, const char *name);
    /* Each entry of the topic, in order, until `visit` returns false. */
    bool (*read_all)(struct cut_access *access, unsigned topic,
                     bool (*visit)(const void *data, size_t length, void *context), void *context, char why[200]);
    bool (*cursor)(struct cut_access *access, unsigned consumer, uint64_t *sequence, char why[200]);
    /* Up to `most` entries; *count of them, the first of which has the sequence *first if that is told. */
    bool (*consume)(struct cut_access *access, unsigned consumer, size_t most, uint64_t *first, size_t *count,
                    char why[200]);
    bool (*acknowledge)(struct cut_access *access, unsigned consumer, uint64_t first, uint64_t count, char why[200]);
    /* Of an entry that the consumer which acknowledges has taken, under a limit. */
    bool (*deliveries)(struct cut_access *access, uint64_t sequence, uint32_t *deliveries, char why[200]);
    /* What recovery met that no crash explains: "" if nothing. */
    void (*damage)(struct cut_access *access, char text[200]);
};

/* The margin that a consumer is opened with. */
static inline uint32_t cut_margin(const struct cut_setup *setup, unsigned consumer)
{
    return setup->margins[consumer] + (setup->lazy_cursors ? 20 : 0);
}

/* Which topic a consumer reads. */
static inline unsigned cut_consumer_topic(unsigned consumer)
{
    return consumer;
}

struct cut_access *cut_library_open(const struct cut_setup *setup, char why[200]);

/* By the daemon that is mounted at setup->mount_point. */
struct cut_access *cut_mount_open(const struct cut_setup *setup, char why[200]);

#endif
