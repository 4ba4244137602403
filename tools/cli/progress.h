/*
 * progress.h - how far long work has come, how fast it goes and how long it will take: a line on standard error that
 * overwrites itself, if that is a terminal; nothing otherwise. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_PROGRESS_H
#define WALRUS_TOOLS_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct progress {
    bool visible;     /* there is a terminal for it */
    bool drawn;       /* there is a line to take away */
    bool bytes;       /* what is counted; else steps */
    const char *what; /* "check", ... */
    uint64_t total;   /* 0: not known */
    uint64_t begun_ns;
    uint64_t drawn_ns;
};

/* Ended by progress_end(), before anything else goes to the terminal. */
void progress_begin(struct progress *progress, const char *what, bool bytes, uint64_t total);

/* Cheap: draws five times a second, from the first second on. */
void progress_update(struct progress *progress, uint64_t done);

/* Takes the line away, if there is one; the next update draws it again. */
void progress_hide(struct progress *progress);
void progress_end(struct progress *progress);

#endif
