/* fd_state.h - the state of the backend on real files (io_fd.h), and of its open files. */
#ifndef WALRUS_IO_FD_STATE_H
#define WALRUS_IO_FD_STATE_H

#include "io/held_files.h"
#include "io/io.h"
#include "io/lock_file.h"

struct uring_pool;

struct io_fd {
    struct io io;
    int directory_fd; /* everything is reached through it */
    char *path;       /* absolute, as it was at the open; NULL if it is unknown */
    struct held_files files;
    struct lock_file lock, directory_lock;
    char earlier_holder[128]; /* the text of the lock file before it was taken */
    ssize_t earlier_holder_bytes;
    unsigned births;          /* lock_file_births when it was made */
    struct uring_pool *rings; /* NULL: io_uring is not used */
    /* The file system has no buffered writes that do not wait: io_uring would hand each to a thread of the kernel. */
    bool uring_defers;
    pthread_rwlock_t replace_lock; /* shared to change a file that may be replaced, exclusive to replace one */
};

struct io_fd_file {
    struct io_file file;
    int fd;
    unsigned births;           /* as above */
    struct held_files *holder; /* NULL if a forked child has opened it */
    struct held_file held;
    struct io_fd *io;
    bool may_be_replaced;     /* by a copy, under the same descriptor (overwrite.h) */
    bool follows_copy;        /* it is only read, so it can go on with the copy that another user makes */
    _Atomic bool fails_syncs; /* a sync has failed during that, so writes may be lost */
};

#endif
