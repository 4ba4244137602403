/*
 * journal.h - one file that makes small appends to many topics durable at once. docs/internals/format.md, "Journal".
 *
 * What a sync costs is the pages that lie apart. So where appends to several topics wait for one, their bytes are
 * written side by side into the journal, with their places, and that is synced instead of the segment file. After a
 * crash the next open puts them into their places (journal_replay.h) before it looks at anything. When the journal is
 * full, the segment files themselves are synced, and it begins from the front.
 *
 * Once a log has one it keeps the file, empty where nothing is in it: one that is gone after a crash is noticed.
 *
 * For appends, only sync_point.c knows that a write may be durable in this way. A round of acknowledgements uses the
 * journal on purpose, to sync several files at once (journal_round.h).
 */
#ifndef WALRUS_STORE_JOURNAL_H
#define WALRUS_STORE_JOURNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#include "format/journal_frame.h"
#include "io/io.h"
#include "store/files/sync_figures.h"

#define JOURNAL_NAME "journal"
#define JOURNAL_DAMAGED_NAME "journal.damaged" /* what an open put aside; nothing looks at it */
#define JOURNAL_BYTES_MAX ((uint64_t)1 << 30)
#define JOURNAL_HOMES_MAX 16u

struct journal;
struct sync_point;

/* What a write put into the file, side by side. */
struct written_bytes {
    uint64_t offset;
    struct iovec parts[2];
};

/* Writes that wait for one sync, as a frame to be: whoever writes puts his bytes there, not who syncs for all. */
struct journal_pending {
    uint64_t writes;
    uint64_t first_offset; /* of them in the file */
    uint64_t end_offset;
    uint32_t bytes; /* of the frame so far */
    uint8_t *frame; /* NULL: not needed yet */
};

/* A file whose writes may go through the journal. The queue file uses only `sync` and `settle`. */
struct journal_home {
    struct journal *journal;
    struct sync_point *sync;
    int (*settle)(struct sync_point *sync);    /* sync_point_settle() */
    int (*sync_file)(struct sync_point *sync); /* sync_point_sync_file() */
    uint64_t segment_id;
    bool behind; /* some of it is durable in the journal only; changed by who syncs the file */
    pthread_mutex_t lock;
    /* lock */
    struct journal_pending *pending; /* takes what is written now; the other one is of who syncs the file */
    struct journal_pending both[2];
};

enum round_state { ROUND_OPEN, ROUND_UNFIT, ROUND_WAITING, ROUND_DURABLE };

/* What one round of acknowledgements puts into the journal (journal_round.h). Zero-initialise. */
struct journal_round {
    enum round_state state;
    uint8_t *frame; /* begins with room for the frame's header */
    uint32_t bytes;
    struct journal_home *homes[JOURNAL_HOMES_MAX];
    size_t home_count;
    struct journal_round *next;
};

struct journal_rounds {
    atomic_bool are_taken;
    _Atomic uint64_t asked; /* how often the journal would have served one before that */
    pthread_mutex_t lock;   /* a leaf; guards the rest */
    pthread_cond_t changed;
    struct journal_round *waiting;
    bool has_leader;
    unsigned unwritten; /* rounds in the journal that have yet to write their own files */
};

struct journal {
    struct io *io;
    uint64_t log_id;
    uint64_t bytes; /* of the file; 0: there is to be none */
    struct sync_figures *figures;
    pthread_mutex_t lock; /* over the file's sync: who finds it held syncs the segment file instead */
    enum walrus_code (*created)(void *context, struct walrus_error *error); /* puts the file on record, durably */
    void *context;
    struct journal_rounds rounds;
    /* lock */
    bool on_record;
    bool has_rounds_feature;
    struct io_file *file; /* NULL: not needed yet */
    uint64_t asked;       /* how often it would have served before it was there */
    bool given_up;        /* it cannot be made, or what it holds may be nowhere else: it takes no more */
    uint64_t journal_id;
    uint64_t next_number;
    uint64_t end;
    struct journal_home *homes[JOURNAL_HOMES_MAX]; /* that may be behind */
    size_t home_count;
};

void journal_init(struct journal *journal, struct io *io, uint64_t bytes, struct sync_figures *figures);
/* The file stays: what it holds is for the next open. */
void journal_fini(struct journal *journal);

/* NULL when out of memory: the file's writes then never go through the journal. */
struct journal_home *journal_home_create(struct journal *journal, struct sync_point *sync, uint64_t segment_id);
void journal_home_destroy(struct journal_home *home);
/* Frees what is not needed any more once the file is removed. */
void journal_home_retire(struct journal_home *home);

/* Keeps a copy of what was written. Needs home->lock. */
void journal_keep_locked(struct journal_home *home, const struct written_bytes *written);

/* What was kept since the last call, for who syncs the file, up to his next one. Needs home->lock. */
struct journal_pending *journal_take_locked(struct journal_home *home);

/* Makes that durable, or all of the file; *rc is the result. False: not now, the file is to be synced. For who syncs
 * it. */
[[nodiscard]] bool journal_make_durable(struct journal_home *home, const struct journal_pending *pending, int *rc);

/*
 * Whether a round that would need several syncs should use the journal. The first few do not, because a short life has
 * no use for the file. Nor do any if the file would leave less than `spare_bytes` and a margin free.
 */
bool journal_takes_rounds(struct journal *journal, uint64_t spare_bytes);

/* Makes the frame of `count` rounds durable, and counts them as unwritten. False: they must sync their files. */
[[nodiscard]] bool journal_write_rounds(struct journal *journal, const struct journal_round *rounds, unsigned count);

/* Makes the file, empty, durably: there was one. 0 or a negated errno. */
int journal_make_empty(struct io *io);

/* Makes all files whole without it, and empties it. It is filled again when it is needed. */
enum walrus_code journal_clear(struct journal *journal, struct walrus_error *error);

#endif
