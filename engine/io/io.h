/*
 * io.h - the one door to the operating system: a table of operations on files in one directory.
 *
 * Everything the engine reads or writes goes through here, so that a simulated disk can stand in for the real one. A
 * backend reports raw results (short counts, EINTR, errors); io_full_*() below turn them into all-or-error once for
 * all. Results below zero are negated errno values. All operations are thread-safe; on one file too.
 */
#ifndef WALRUS_IO_IO_H
#define WALRUS_IO_IO_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

struct ballast;
struct io;
struct io_file;

enum io_open_flags {
    IO_CREATE = 1 << 0, /* make the file; -EEXIST if it is there */
    IO_READ_ONLY = 1 << 1,
    IO_MAPPABLE = 1 << 2, /* much is read and written at many places: a backend that maps files maps this one */
};

#define IO_KEEPS_SPACE 1 /* a result of punch */

enum io_direction { IO_WRITE = 0, IO_READ };

/* One write or read of a submission: as pwritev or preadv(file, iov, iov_count, offset). */
struct io_request {
    enum io_direction direction;
    struct io_file *file;
    const struct iovec *iov;
    int iov_count;
    uint64_t offset;
    bool use_ring;  /* through io_uring wherever it works, even where a system call would be faster */
    ssize_t result; /* set by submit: bytes written or read, maybe short, or a negated errno */
};

struct io_ops {
    /* Names have no slash. Only a regular file is opened (else -ELOOP, -EISDIR, or -EMEDIUMTYPE for a FIFO and the
     * like), and no stranger's file with a second name (-EMLINK). */
    int (*open)(struct io *io, const char *name, unsigned flags, struct io_file **file);
    void (*close)(struct io_file *file);
    ssize_t (*read)(struct io_file *file, void *buffer, size_t size, uint64_t offset); /* 0 at the end of the file */
    /* As read, but for what is in the page cache only: -EAGAIN when it would wait for the disk. NULL: it always would.
     */
    ssize_t (*read_cached)(struct io_file *file, void *buffer, size_t size, uint64_t offset);
    ssize_t (*write)(struct io_file *file, const struct iovec *iov, int iov_count, uint64_t offset);
    /* Says that small writes, not synced one by one, are about to fill the range. True: the backend has its pages
     * ready, so writing zeros first would gain nothing. NULL: it never has. Does not wait for the disk. */
    bool (*expect_writes)(struct io_file *file, uint64_t offset, uint64_t length);
    /* Carries out all requests, in any order, and returns when all are done: 0, or a negated errno when none was
     * started. */
    int (*submit)(struct io *io, struct io_request *requests, size_t request_count);
    /* Starts to write what the cache holds of the range, which promises nothing: it is what the system does by itself
     * at any time, and what fails is told by the next sync. NULL: it has no way to. */
    void (*write_back)(struct io_file *file, uint64_t offset, uint64_t length);
    int (*sync)(struct io_file *file); /* fdatasync: data, and the metadata needed to read it */
    /* Reserves space so that later writes cannot run out of it; the range reads as zeros until written; extends the
     * size. */
    int (*allocate)(struct io_file *file, uint64_t offset, uint64_t length);
    /* Whether it pays to allocate more than is needed (reserve_ahead.h). NULL: it always does. */
    bool (*should_reserve_ahead)(struct io_file *file);
    /* Gives space back; reads as zeros. IO_KEEPS_SPACE: only that, since the file system frees nothing but whole files.
     */
    int (*punch)(struct io_file *file, uint64_t offset, uint64_t length);
    /* The same for what is zero already: nothing is written where the file system cannot do it (-EOPNOTSUPP). */
    int (*unreserve)(struct io_file *file, uint64_t offset, uint64_t length);
    /* First byte >= offset that may hold data (holes read as zeros); -ENXIO when there is none. */
    int (*next_data)(struct io_file *file, uint64_t offset, uint64_t *data);
    /* The same for a file that shows a filler, which is not zero, in place of lost bytes (a view of a pack): the first
     * byte >= offset that is no filler. NULL: the file has none. */
    int (*next_readable)(struct io_file *file, uint64_t offset, uint64_t *readable);
    int (*size)(struct io_file *file, uint64_t *size);
    /* What the file takes of the disk. NULL: it is not known. */
    int (*disk_bytes)(struct io_file *file, uint64_t *bytes);
    /* False if the file has holes, or shares blocks with another file. NULL: it is not known. */
    bool (*has_own_space)(struct io_file *file);
    /* Whether another file uses blocks of the range. It may be NULL unless the file system copies on write. */
    bool (*is_shared)(struct io_file *file, uint64_t offset, uint64_t length);
    int (*truncate)(struct io_file *file, uint64_t size);
    /* Forgets at least the clean cached pages of the range (length 0: to the end of the file): what is read of it next
     * comes from the disk. */
    int (*drop_cache)(struct io_file *file, uint64_t offset, uint64_t length);
    int (*rename)(struct io *io, const char *from, const char *to);
    int (*unlink)(struct io *io, const char *name);
    /* Fills the holes of a file, and copies the blocks that it shares with another, as far as there is space. No byte
     * changes, and the file need not exist. NULL: files always have their space. */
    void (*own_space)(struct io *io, const char *name);
    int (*list)(struct io *io, void (*visit)(const char *name, void *context), void *context);
    int (*free_bytes)(struct io *io, uint64_t *bytes); /* that the file system has left for who is not root */
    uint64_t (*total_bytes)(struct io *io);            /* the size of the file system; 0 or NULL: unknown */
    /* Whether somebody keeps something of his own under a name that list() told: a file, or a directory that is not
     * empty and has no file `member`. NULL: there is nothing but a log's files. */
    bool (*is_foreign)(struct io *io, const char *name, const char *member);
    /* True if somebody else has deleted or replaced a file that is open, whose name is copied. NULL: nobody can. */
    bool (*find_lost)(struct io *io, char *name, size_t size);
    /* If the directory's path now leads to another one, reads the start of the file `name` there. Returns the count of
     * bytes, or -1. NULL if `find_lost` is. */
    ssize_t (*read_replacement)(struct io *io, const char *name, void *buffer, size_t size);
    int (*sync_directory)(struct io *io); /* names created, renamed and removed before are durable on return */
    /* Locks the directory for this opener: 0, or -EBUSY after wait_ms with `holder` (NUL-terminated) saying who has it.
     */
    int (*lock)(struct io *io, uint32_t wait_ms, char *holder, size_t holder_size);
    void (*destroy)(struct io *io); /* releases the lock; no file may be open */
};

#define IO_LOCK_NAME "lock" /* what lock() makes in a real directory, and leaves there */

/* Backends embed these as their first member. */
struct io {
    const struct io_ops *ops;
    bool no_threads; /* what is else done in the background is done by whom it comes from: a simulated disk then sees
                        the same operations in the same order each time */
    bool only_read;      /* set by an overlay above: destroy() gives the lock file its earlier text back */
    bool only_looks;     /* set by an overlay above that never thaws: lock() leaves hard links in place */
    bool refuses_writes; /* set by lock(): the file system is read-only, and the lock may not have been taken */
    bool copies_on_write; /* the file system needs space even to overwrite */
    uint32_t name_bytes;  /* the free space that it wants to see before it creates a file, if that is much */
    struct ballast *ballast; /* set by the log that uses this directory; else NULL */
    bool uring_active;
    _Atomic int uring_error; /* errno of a submission that was refused: from then on system calls serve */
    char uring_reason[120];  /* why io_uring is not used, or not for all; or empty */
    _Atomic int map_error;   /* errno of a file that was to be mapped and could not: it is read and written instead */
    /* Small writes to new space are cheaper when it was filled with zeros before, by writes of this size; 0: not so. */
    size_t zeros_ahead_bytes;
    uint64_t cache_id;  /* cache_id.h; 0: unknown */
    uint32_t cache_tag; /* likewise */
};
struct io_file {
    const struct io_ops *ops;
};

/* Whether an operation failed for want of room: of the disk, or of a quota. */
static inline bool io_lacks_room(int rc)
{
    return rc == -ENOSPC || rc == -EDQUOT;
}

/* All of it or an error: repeat after EINTR and short results. A read that meets the end of the file is -ENODATA. */
[[nodiscard]] int io_full_read(struct io_file *file, void *buffer, size_t size, uint64_t offset);
/* As above, but the end of the file is not an error: the rest of the buffer is zeroed. */
int io_read_padded(struct io_file *file, void *buffer, size_t size, uint64_t offset);
/* Without waiting: -EAGAIN unless the page cache has all of it. */
int io_read_cached(struct io_file *file, void *buffer, size_t size, uint64_t offset);
/* The iovec array is changed while a short write is resumed. */
[[nodiscard]] int io_full_write(struct io_file *file, struct iovec *iov, int iov_count, uint64_t offset);
[[nodiscard]] int io_full_write_bytes(struct io_file *file, const void *buffer, size_t size, uint64_t offset);
/*
 * Submits all requests and finishes those that came back short or interrupted; the iovec arrays are changed then. What
 * a read asks for behind the end of the file is zeroed. The first error of any request is the result.
 */
[[nodiscard]] int io_full_submit(struct io *io, struct io_request *requests, size_t request_count);

/* For backends: carries out one request by the operations of its file. The raw result. */
ssize_t io_carry_out(const struct io_request *request);
/* The same for each of a submission: an io_ops.submit for who has no better one. */
[[nodiscard]] int io_submit_in_turn(struct io *io, struct io_request *requests, size_t request_count);

/*
 * The real thing: files in a directory, reached through one descriptor. With `key`, the directory of that name in
 * `directory`, which must not be a link. `create` makes what is missing (0700) and syncs its parent. What root makes in
 * a directory of somebody else belongs to that one. io_uring carries submissions when `uring_wanted` and the kernel
 * allows it.
 */
int io_fd_open(const char *directory, const char *key, bool create, bool uring_wanted, struct io **io);

/* The same files, those opened with IO_MAPPABLE through mappings. Installs a handler for SIGBUS (io_sigbus.h). */
int io_mmap_open(const char *directory, const char *key, bool create, struct io **io);

/*
 * For who is about to write to the directory of one of these two: -EPERM where everybody may write there, and so remove
 * or plant files; *mode is its mode then. With `make` an empty directory of the caller's own is first closed to writes
 * of group and others, as if it had been made here. One with the sticky bit is meant for many, and stays as it is.
 */
int io_fd_keep_others_out(struct io *io, bool make, unsigned *mode);

/* Replaces the files that have a second name by copies, as lock() does. For a writer whose lock a reader holds. */
int io_fd_separate_links(struct io *io);

#endif
