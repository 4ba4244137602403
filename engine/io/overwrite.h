/*
 * overwrite.h - overwrites a log's small files on a full disk.
 *
 * An overwrite usually needs no space. It does if a copy has left holes in the file or shares its blocks, and the
 * ballast then provides that space once. On btrfs every overwrite needs a new block, which would soon use the ballast
 * up. So the file is replaced by a copy with the attribute No_COW. That happens only on a full disk, because btrfs
 * keeps no checksums of such a file, and cannot clone it.
 */
#ifndef WALRUS_IO_OVERWRITE_H
#define WALRUS_IO_OVERWRITE_H

#include "io/fd_state.h"

struct overwrite {
    struct io_fd_file *file;
    const struct iovec *iov;
    int iov_count;
    uint64_t offset;
    ssize_t (*write)(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset);
};

/*
 * Tries a write again that has failed with `rc` for lack of space. Returns the count of bytes or a negated errno, which
 * is `rc` unless the write lies within one of the files that the ballast's owner has named.
 */
ssize_t overwrite_on_full_disk(const struct overwrite *failed, ssize_t rc);

#endif
