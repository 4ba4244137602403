/*
 * cache_id.h - identifies the page cache that a file system is using.
 *
 * A write that was not synced outlives its process, but only while the kernel keeps the file system mounted. The id
 * tells the next process whether that was so. It changes when the machine restarts, and when the file system is mounted
 * anew, as after its disk was unplugged. It is the same in every container and mount namespace that knows it.
 */
#ifndef WALRUS_IO_CACHE_ID_H
#define WALRUS_IO_CACHE_ID_H

#include <stdint.h>

/*
 * The id for the file system of `fd`, or 0. It is known for ext4, XFS, btrfs, F2FS and tmpfs, given /sys and the
 * kernel's own boot id in /proc.
 */
uint64_t cache_id_of(int fd);

#endif
