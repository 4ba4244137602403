/* io_fd.h - the backend on real files, for those that are built on it: io_uring.c, io_mmap.c. */
#ifndef WALRUS_IO_IO_FD_H
#define WALRUS_IO_IO_FD_H

#include "io/fd_state.h"

/* Writing in a forked child, which has no lock any more, is -ENOLCK. */
static inline bool io_fd_is_parents(const struct io_fd_file *file)
{
    return file->births != lock_file_births;
}

/* The table. Its operations on files take any struct that begins with an io_fd_file, and free() it at close. */
extern const struct io_ops io_fd_ops;

/* As io_fd_open() without io_uring, into a zeroed struct, which its destroy() frees. */
int io_fd_init(struct io_fd *self, const char *directory, const char *key, bool create);

/* Opens a file as io_ops.open says, and fills all of `file` except its table. 0 or a negated errno. */
int io_fd_open_file(struct io *io, const char *name, unsigned flags, struct io_fd_file *file);

/*
 * Rings kept for reuse, one per concurrent submitter. NULL when io_uring does not work here: `reason` says why.
 * Submitting carries out all requests (raw results in them) and returns 0, or a negated errno: then nothing of them is
 * under way any more, and all have to be carried out otherwise. *refused: the errno, if the kernel takes no
 * submissions.
 */
struct uring_pool *uring_pool_create(char *reason, size_t reason_size);
void uring_pool_destroy(struct uring_pool *pool);

/* For the pool: a ring that takes reads and writes and no other operation, where the kernel can (5.10). NULL: *error
 * says why. */
struct io_uring;
struct io_uring *uring_ring_create(int *error);
void uring_ring_destroy(struct io_uring *ring);

int uring_pool_submit(struct uring_pool *pool, struct io_request *requests, size_t request_count, int *refused);

#endif
