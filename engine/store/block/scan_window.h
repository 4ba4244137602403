/*
 * scan_window.h - what was last read of a file, for whoever walks through it. The scans of neighbouring blocks may
 * share a window: where blocks are small, one read then serves many. Not thread-safe.
 */
#ifndef WALRUS_STORE_SCAN_WINDOW_H
#define WALRUS_STORE_SCAN_WINDOW_H

#include <stddef.h>
#include <stdint.h>

#include "io/io.h"

#define SCAN_WINDOW_BYTES (256u << 10)

struct scan_window {
    uint8_t *bytes;   /* SCAN_WINDOW_BYTES; NULL: made by the first read. The caller frees them. */
    size_t ahead_max; /* a read that goes on where the one before ended is twice as long, up to about this, which is
                         well below SCAN_WINDOW_BYTES; 0: it is not */
    const struct io_file *file;
    uint64_t offset;
    size_t size; /* 0: nothing is in it */
};

/*
 * Makes the window hold at least `size` bytes of the file from `offset` on; where it has to read, it takes `wanted`
 * (not less). Both are at most SCAN_WINDOW_BYTES. Behind the end of the file there are zeros. 0 or a negated errno.
 */
int scan_window_look(struct scan_window *window, struct io_file *file, uint64_t offset, size_t size, size_t wanted,
                     const uint8_t **bytes);

/* How many bytes from `offset` on the window holds already. */
size_t scan_window_held(const struct scan_window *window, const struct io_file *file, uint64_t offset,
                        const uint8_t **bytes);

/* The files are about to change. */
void scan_window_forget(struct scan_window *window);

#endif
