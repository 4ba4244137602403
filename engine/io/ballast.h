/*
 * ballast.h - a file that only holds disk space, for the writes that a log needs in order to free space.
 *
 * A write that finds the disk full draws on the ballast: the file is shortened by what that write needs, and the write
 * is tried again at once. Whatever has filled the disk may go on writing, so no space is released ahead of its use, and
 * what the write leaves is taken back. Everything that makes the log grow fills the ballast first.
 *
 * At a btrfs quota even shortening a file can be refused, and only a removal needs no space. So on btrfs the first
 * bytes of "the file" lie in small files of their own, and a draw that a kill interrupts loses only some of them. It
 * is a limit that a program which keeps writing under that quota gets much of each draw, and so uses the ballast up.
 *
 * The file has no content, so its loss harms no data. All calls are thread-safe, and accept NULL for the ballast. They
 * take no lock of the store.
 */
#ifndef WALRUS_IO_BALLAST_H
#define WALRUS_IO_BALLAST_H

#include <pthread.h>
#include <stdatomic.h>

#include "io/io.h"

#define BALLAST_NAME ".ballast"
#define BALLAST_SMALL_PARTS 16U /* BALLAST_NAME-0 and so on; control_server.c knows these names too */

/* The most urgent use comes first. A use must leave the shares of the uses before it. */
enum ballast_use {
    BALLAST_FOR_REMOVAL,  /* trims, deletions, settings, and overwrites that need space */
    BALLAST_FOR_CONSUMER, /* cursors, acknowledgements and expiry */
    BALLAST_FOR_PACK,
    BALLAST_FOR_NAME,    /* new topics, namespaces and groups, which a rotation or a filter's first run needs */
    BALLAST_FOR_RESULTS, /* of jobs whose acknowledgement frees their block */
    BALLAST_USES,
};

struct ballast_shares {
    uint64_t bytes[BALLAST_USES];
};

/* What the log tells its ballast. */
struct ballast_owner {
    struct ballast_shares (*shares)(void *context); /* may be called under any lock */
    void *context;
    uint64_t spare_bytes;           /* the ballast does not grow into this much of the free space */
    const char *const *overwritten; /* names of the files that must stay writable in place; the last is NULL */
};

struct ballast {
    struct io *io;
    struct ballast_owner owner;
    _Atomic uint64_t held_bytes; /* changed under the lock, as is the next */
    _Atomic unsigned draws;      /* that have released space which their writes have yet to take */
    pthread_mutex_t lock;
    pthread_cond_t drawn;
    uint64_t part_bytes[BALLAST_SMALL_PARTS + 1]; /* lock; their sum is held_bytes */

    bool is_adopted; /* lock */
    bool is_durable; /* lock */
};

/* `io` is the directory itself, below any overlay. */
void ballast_init(struct ballast *ballast, struct io *io, const struct ballast_owner *owner);
void ballast_fini(struct ballast *ballast);

/* Takes over the file of an earlier open. Until then the ballast leaves the disk alone. Needs the directory's lock. */
void ballast_adopt(struct ballast *ballast);

/*
 * Brings the file up to the sum of the shares, as far as the disk has space. It costs no I/O if nothing is missing.
 * Returns 0, or a negated errno that says why the file is still too short. A thread that is drawing gets 0.
 */
int ballast_fill(struct ballast *ballast);

/* The same, and gives back what the file holds beyond that sum. */
void ballast_fit(struct ballast *ballast);

/*
 * Whether a consumer's write that failed when the file held `held_bytes` is worth another try. The file tries to grow
 * well beyond that size, because the free space says nothing of a quota. It keeps what it gets, up to its shares.
 */
bool ballast_finds_space(struct ballast *ballast, uint64_t held_bytes);

/* For a close: writes a byte into each page of the shares before that of packs, so that a sparse copy keeps them. */
void ballast_stamp(struct ballast *ballast);

/* Makes the file's space survive a power cut. Returns 0 or the negated errno of a sync. */
[[nodiscard]] int ballast_sync(struct ballast *ballast);

/* How much a draw for this use can get. */
uint64_t ballast_offers(struct ballast *ballast, enum ballast_use use);

/* One write, over all its tries. Set the first three fields, and zero the last. */
struct ballast_draw {
    struct ballast *ballast;
    enum ballast_use use;
    uint64_t bytes; /* that the write needs */
    unsigned tries;
};

/* Usage: `do rc = write(); while (ballast_retry(&draw, io_lacks_room(rc)));`. Only the result false ends the draw. */
bool ballast_retry(struct ballast_draw *draw, bool lacks_room);

#endif
