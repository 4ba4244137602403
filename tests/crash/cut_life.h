/*
 * cut_life.h - one log, its processes, and the end of them again and again: by SIGKILL, or by cutting the power of the
 * file system under it.
 */
#ifndef WALRUS_TESTS_CUT_LIFE_H
#define WALRUS_TESTS_CUT_LIFE_H

#include <stdbool.h>
#include <stdint.h>

#include "../support/random.h"
#include "cut_access.h"
#include "cut_disk.h"
#include "cut_ledger.h"

struct cut_case {
    struct cut_disk *disk; /* NULL: processes are killed, in a directory like any other */
    bool mount;
    enum walrus_sync_mode sync;
    enum cut_way way;
    uint64_t cuts, entries_compared; /* so far */
};

struct cut_run {
    struct cut_ledger *ledger;
    struct random_source random;
    const char *directory;          /* for the mount point, and for the log where there is no disk */
    const char *daemon;             /* program */
    const char *preload;            /* library for it, or NULL */
    bool flusher_off, lazy_cursors; /* as in cut_setup */
    bool is_timely;                 /* --timely */
    bool reserves_unagreed;         /* likewise */
    bool only_fast_readers;         /* otherwise every eighth life has one; see cut_setup */
    bool packs;                     /* every third life then packs blocks without a delay */
    bool loses_positions;           /* the position file is removed after each life */
    bool disk_lies;                 /* a volatile one does not flush */
    unsigned failing_percent;       /* so many lives meet a failing disk, if it is a volatile one */
    bool flushes_fail;              /* not only writes do */
    uint64_t life;
    uint64_t spoiled;      /* file systems that met an error of their own */
    uint64_t failing_life; /* the last in which a disk failed; 0: none */
};

/* "ext4, library, every, posix" */
const char *cut_case_name(const struct cut_case *one, char text[80]);

/* A log from nothing to so many cuts, and a last look. False: ledger->finding. */
bool cut_case_run(struct cut_run *run, struct cut_case *one, unsigned cuts);

#endif
