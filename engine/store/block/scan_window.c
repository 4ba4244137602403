#include "store/block/scan_window.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "store/files/sabotage.h"

/* A read that begins so far behind the end of the last one goes on where that ended: headers are looked at, and what is
 * between them is not. */
#define GAP_BYTES 16384u
#define PAGE_BYTES 4096u

size_t scan_window_held(const struct scan_window *window, const struct io_file *file, uint64_t offset,
                        const uint8_t **bytes)
{
    if (window->size == 0 || window->file != file || offset < window->offset || offset >= window->offset + window->size)
        return 0;
    *bytes = window->bytes + (offset - window->offset);
    return (size_t)(window->offset + window->size - offset);
}

static bool goes_on(const struct scan_window *window, const struct io_file *file, uint64_t offset)
{
    return window->size > 0 && window->file == file && offset >= window->offset &&
           offset <= window->offset + window->size + GAP_BYTES;
}

int scan_window_look(struct scan_window *window, struct io_file *file, uint64_t offset, size_t size, size_t wanted,
                     const uint8_t **bytes)
{
    if (scan_window_held(window, file, offset, bytes) >= size)
        return 0;
    if (goes_on(window, file, offset)) {
        uint64_t ahead = min_u64(2 * window->size, window->ahead_max);
        if (ahead > wanted) /* up to where a block may end: half of one is of no use */
            wanted = (size_t)(round_up(offset + ahead, PAGE_BYTES) - offset);
    }
    window->size = 0;
    if (!window->bytes && !(window->bytes = malloc(SCAN_WINDOW_BYTES)))
        return -ENOMEM;
    int rc = io_read_padded(file, window->bytes, wanted, offset);
    if (rc < 0 && SABOTAGED(errors_are_nothing))
        memset(window->bytes, 0, wanted);
    else if (rc < 0)
        return rc;
    window->file = file;
    window->offset = offset;
    window->size = wanted;
    *bytes = window->bytes;
    return 0;
}

void scan_window_forget(struct scan_window *window)
{
    window->size = 0;
}
