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

#define BOOT_ID_BYTES 36

/*
 * The id for the file system of `fd`, or 0. It is known for ext4, XFS, btrfs, F2FS and tmpfs, given /sys and the
 * kernel's own boot id in /proc.
 */
uint64_t cache_id_of(int fd);

/*
 * A shorter id that changes at the same events, or 0. It needs Linux 5.13 instead of the boot id, so it is also known
 * in LXC and systemd-nspawn.
 */
uint32_t cache_tag_of(int fd);

/* As walrus_boot_name(). */
void cache_id_name_boot(char name[BOOT_ID_BYTES + 1]);

#endif
