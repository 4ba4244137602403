/*
 * recovery_windows.c - how recovery reads the segment files. First it goes through each file for the headers of blocks,
 * then through the topics for their records, which mostly stand in the order in which the topics were made, over as
 * many files as are filled side by side: a window for each, so that a read serves many small blocks both times.
 */
#include <stdlib.h>

#include "store/log/recovery.h"

#define AHEAD_MAX (64u << 10) /* what was read and what is made of it fit the processor's cache */

void recovery_init_windows(struct recovery *recovery)
{
    for (size_t i = 0; i < RECOVERY_WINDOWS; i++)
        recovery->windows[i] = (struct scan_window){.ahead_max = AHEAD_MAX};
}

void recovery_free_windows(struct recovery *recovery)
{
    for (size_t i = 0; i < RECOVERY_WINDOWS; i++)
        free(recovery->windows[i].bytes);
}

struct scan_window *recovery_window(struct recovery *recovery, const struct segment *segment)
{
    return &recovery->windows[segment->id % RECOVERY_WINDOWS];
}

void recovery_forget_windows(struct recovery *recovery)
{
    for (size_t i = 0; i < RECOVERY_WINDOWS; i++)
        scan_window_forget(&recovery->windows[i]);
}

void recovery_scan(struct recovery *recovery, struct block_scan *scan, const struct found_block *block)
{
    block_scan_init(scan, found_block_file(block), block->segment_offset, block->bytes, block->seed,
                    recovery_window(recovery, block->segment));
    scan->delimiter_bytes = block->framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    scan->features = recovery->log->catalog.features;
}
