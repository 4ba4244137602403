/* cut_break.c - see cut_break.h. */
#include "cut_break.h"

#include <string.h>

#include "store/files/sabotage.h"

const char *const cut_break_names = "sync, sync-first, sync-retry, flusher, lazy-cursors, preload-sync, disk-lies, "
                                    "positions-lost, reserve-unagreed"
#ifdef WALRUS_SABOTAGE
                                    ", commit-mark, sync-order, cursor-before-data, shared-ring, shared-sync, "
                                    "mark-before-sync, taken, positions-trusted, reservation, round-sync"
#endif
    ;

static bool no_sync, sync_first, sync_retry;
/* Of others: cut_life.c looks at the name. */
static bool flusher, lazy_cursors, preload_sync, disk_lies, positions_lost, reserve_unagreed;
static const struct io_ops *real;
static struct io_ops broken;

/* ---- the I/O table ---- */

static int broken_open(struct io *io, const char *name, unsigned flags, struct io_file **file)
{
    int rc = real->open(io, name, flags, file);
    if (rc == 0)
        (*file)->ops = &broken;
    return rc;
}

static int no_sync_at_all(struct io_file *file)
{
    (void)file;
    return 0;
}

/* The kernel says ok to the second one, though it has given up the data. */
static int synced_at_last(struct io_file *file)
{
    int rc = real->sync(file);
    return rc < 0 ? real->sync(file) : rc;
}

static ssize_t synced_write(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset)
{
    (void)real->sync(file);
    return real->write(file, iov, iov_count, offset);
}

static int synced_submit(struct io *io, struct io_request *requests, size_t request_count)
{
    for (size_t i = 0; i < request_count; i++) {
        if (requests[i].direction == IO_WRITE)
            (void)real->sync(requests[i].file);
    }
    return real->submit(io, requests, request_count);
}

void cut_break_io(struct io *io)
{
    if (!no_sync && !sync_first && !sync_retry)
        return;
    real = io->ops;
    broken = *io->ops;
    broken.open = broken_open;
    broken.sync = sync_retry ? synced_at_last : no_sync_at_all;
    if (sync_first) {
        broken.write = synced_write;
        broken.submit = synced_submit;
    }
    io->ops = &broken;
}

/* ---- by name ---- */

bool cut_break(const char *what)
{
    struct {
        const char *name;
        bool *flag;
    } const known[] = {
        {"sync", &no_sync},
        {"sync-first", &sync_first},
        {"sync-retry", &sync_retry},
        {"disk-lies", &disk_lies},
        {"flusher", &flusher},
        {"lazy-cursors", &lazy_cursors},
        {"preload-sync", &preload_sync},
        {"positions-lost", &positions_lost},
        {"reserve-unagreed", &reserve_unagreed},
#ifdef WALRUS_SABOTAGE
        {"commit-mark", &store_sabotage.no_commit_mark_check},
        {"sync-order", &store_sabotage.newer_segment_only},
        {"cursor-before-data", &store_sabotage.cursor_before_data},
        {"shared-ring", &store_sabotage.no_ring_check},
        {"shared-sync", &store_sabotage.shared_parts_alone},
        {"mark-before-sync", &store_sabotage.mark_before_sync},
        {"round-sync", &store_sabotage.round_unsynced},
        {"taken", &store_sabotage.taken_is_done},
        {"positions-trusted", &store_sabotage.positions_outlive_cache},
        {"reservation", &store_sabotage.deliveries_unreserved},
#endif
    };
    for (size_t i = 0; i < sizeof(known) / sizeof(*known); i++) {
        if (strcmp(what, known[i].name) == 0) {
            *known[i].flag = true;
            return true;
        }
    }
    return false;
}
