#include "io/io_mirror.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

#define NAME_BYTES 32
#define COMPARE_BYTES 4096U

/* One for all who open the file. It lives while it has a name or a user. */
struct mirrored {
    struct io_file file;
    struct mirror *mirror;
    struct mirrored *next;
    struct io_file *below;
    char name[NAME_BYTES]; /* empty: unlinked or replaced */
    unsigned users;
    uint8_t *bytes; /* zero from `size` to `capacity` */
    uint64_t size;
    uint64_t capacity;
};

struct mirror {
    struct io io;
    struct io *below;
    pthread_mutex_t lock; /* guards the list and the files; held over writes, but not over syncs */
    struct mirrored *files;
};

static struct mirror *lock_mirror(struct io *io)
{
    pthread_mutex_lock(&((struct mirror *)io)->lock);
    return (struct mirror *)io;
}

static struct mirrored *lock_file(struct io_file *file)
{
    pthread_mutex_lock(&((struct mirrored *)file)->mirror->lock);
    return (struct mirrored *)file;
}

static int unlock(struct mirror *mirror, int rc)
{
    pthread_mutex_unlock(&mirror->lock);
    return rc;
}

static int reserve_locked(struct mirrored *file, uint64_t end)
{
    if (file->bytes && end <= file->capacity)
        return 0;
    uint64_t capacity = end + end / 4 + COMPARE_BYTES;
    uint8_t *grown = realloc(file->bytes, capacity);
    if (!grown)
        return -ENOMEM;
    memset(grown + file->capacity, 0, capacity - file->capacity);
    file->bytes = grown;
    file->capacity = capacity;
    return 0;
}

static void clear_locked(struct mirrored *file, uint64_t from, uint64_t to)
{
    if (from < min_u64(to, file->size))
        memset(file->bytes + from, 0, min_u64(to, file->size) - from);
}

/* ---- files ---- */

static ssize_t mirror_read(struct io_file *base, void *buffer, size_t size, uint64_t offset)
{
    struct mirrored *file = lock_file(base);
    size = offset < file->size ? min_u64(size, file->size - offset) : 0;
    if (size > 0)
        memcpy(buffer, file->bytes + offset, size);
    (void)unlock(file->mirror, 0);
    return (ssize_t)size;
}

static ssize_t mirror_write(struct io_file *base, const struct iovec *iov, int iov_count, uint64_t offset)
{
    struct mirrored *file = lock_file(base);
    uint64_t end = offset;
    for (int i = 0; i < iov_count; i++)
        end += iov[i].iov_len;
    ssize_t written = reserve_locked(file, end);
    if (written == 0)
        written = file->below->ops->write(file->below, iov, iov_count, offset);
    for (size_t left = written > 0 ? (size_t)written : 0; left > 0; iov++) {
        size_t part = min_u64(left, iov->iov_len);
        if (part > 0)
            memcpy(file->bytes + offset, iov->iov_base, part);
        left -= part;
        offset += part;
        file->size = max_u64(file->size, offset);
    }
    (void)unlock(file->mirror, 0);
    return written;
}

static int mirror_sync(struct io_file *base)
{
    struct io_file *below = ((struct mirrored *)base)->below;
    return below->ops->sync(below);
}

static int mirror_allocate(struct io_file *base, uint64_t offset, uint64_t length)
{
    struct mirrored *file = lock_file(base);
    int rc = reserve_locked(file, offset + length);
    if (rc == 0)
        rc = file->below->ops->allocate(file->below, offset, length);
    if (rc == 0)
        file->size = max_u64(file->size, offset + length);
    return unlock(file->mirror, rc);
}

static int mirror_punch(struct io_file *base, uint64_t offset, uint64_t length)
{
    struct mirrored *file = lock_file(base);
    int rc = file->below->ops->punch(file->below, offset, length);
    if (rc >= 0)
        clear_locked(file, offset, offset + length);
    return unlock(file->mirror, rc);
}

static int mirror_unreserve(struct io_file *base, uint64_t offset, uint64_t length)
{
    struct io_file *below = ((struct mirrored *)base)->below;
    return below->ops->unreserve(below, offset, length);
}

static int mirror_size(struct io_file *base, uint64_t *size)
{
    struct mirrored *file = lock_file(base);
    *size = file->size;
    return unlock(file->mirror, 0);
}

static int mirror_next_data(struct io_file *base, uint64_t offset, uint64_t *data)
{
    (void)mirror_size(base, data);
    if (offset >= *data)
        return -ENXIO;
    *data = offset;
    return 0;
}

static int mirror_truncate(struct io_file *base, uint64_t size)
{
    struct mirrored *file = lock_file(base);
    int rc = reserve_locked(file, size);
    if (rc == 0)
        rc = file->below->ops->truncate(file->below, size);
    if (rc == 0) {
        clear_locked(file, size, UINT64_MAX);
        file->size = size;
    }
    return unlock(file->mirror, rc);
}

static int mirror_drop_cache(struct io_file *base, uint64_t offset, uint64_t length)
{
    (void)base, (void)offset, (void)length;
    return 0;
}

/* ---- names ---- */

static struct mirrored *find_locked(const struct mirror *mirror, const char *name)
{
    struct mirrored *file = mirror->files;
    while (file && strcmp(file->name, name) != 0)
        file = file->next;
    return file;
}

static void free_unused_locked(struct mirror *mirror)
{
    for (struct mirrored **link = &mirror->files; *link;) {
        struct mirrored *file = *link;
        if (file->name[0] != '\0' || file->users > 0) {
            link = &file->next;
            continue;
        }
        *link = file->next;
        file->below->ops->close(file->below);
        free(file->bytes);
        free(file);
    }
}

static void forget_locked(struct mirror *mirror, const char *name)
{
    struct mirrored *file = find_locked(mirror, name);
    if (file)
        file->name[0] = '\0';
    free_unused_locked(mirror);
}

static void mirror_close(struct io_file *base)
{
    struct mirrored *file = lock_file(base);
    struct mirror *mirror = file->mirror;
    file->users--;
    free_unused_locked(mirror);
    (void)unlock(mirror, 0);
}

static int load_locked(struct mirror *mirror, const char *name, unsigned flags)
{
    struct mirrored *file = calloc(1, sizeof(*file));
    int rc = file ? mirror->below->ops->open(mirror->below, name, flags & IO_CREATE, &file->below) : -ENOMEM;
    if (rc != 0) {
        free(file);
        return rc;
    }
    file->file.ops = mirror->io.ops;
    file->mirror = mirror;
    file->next = mirror->files;
    mirror->files = file;
    (void)file->below->ops->drop_cache(file->below, 0, 0); /* after a failed sync the cache may show too much */
    rc = file->below->ops->size(file->below, &file->size);
    if (rc == 0)
        rc = reserve_locked(file, file->size);
    if (rc == 0)
        rc = io_read_padded(file->below, file->bytes, file->size, 0);
    if (rc == 0)
        (void)snprintf(file->name, sizeof(file->name), "%s", name);
    free_unused_locked(mirror);
    return rc;
}

static int mirror_open(struct io *io, const char *name, unsigned flags, struct io_file **opened)
{
    struct mirror *mirror = lock_mirror(io);
    int rc = !find_locked(mirror, name) ? load_locked(mirror, name, flags) : flags & IO_CREATE ? -EEXIST : 0;
    struct mirrored *file = rc == 0 ? find_locked(mirror, name) : NULL;
    if (file) {
        file->users++;
        *opened = &file->file;
    }
    return unlock(mirror, rc);
}

static int mirror_rename(struct io *io, const char *from, const char *to)
{
    struct mirror *mirror = lock_mirror(io);
    int rc = mirror->below->ops->rename(mirror->below, from, to);
    if (rc == 0)
        forget_locked(mirror, to);
    struct mirrored *file = rc == 0 ? find_locked(mirror, from) : NULL;
    if (file)
        (void)snprintf(file->name, sizeof(file->name), "%s", to);
    return unlock(mirror, rc);
}

static int mirror_unlink(struct io *io, const char *name)
{
    struct mirror *mirror = lock_mirror(io);
    int rc = mirror->below->ops->unlink(mirror->below, name);
    if (rc == 0 || rc == -ENOENT)
        forget_locked(mirror, name);
    return unlock(mirror, rc);
}

static int mirror_list(struct io *io, void (*visit)(const char *name, void *context), void *context)
{
    struct io *below = ((struct mirror *)io)->below;
    return below->ops->list(below, visit, context);
}

static int mirror_free_bytes(struct io *io, uint64_t *bytes)
{
    struct io *below = ((struct mirror *)io)->below;
    return below->ops->free_bytes(below, bytes);
}

static int mirror_sync_directory(struct io *io)
{
    struct io *below = ((struct mirror *)io)->below;
    return below->ops->sync_directory(below);
}

static void mirror_destroy(struct io *io)
{
    struct mirror *mirror = (struct mirror *)io;
    for (struct mirrored *file = mirror->files; file; file = file->next)
        file->name[0] = '\0';
    free_unused_locked(mirror);
    pthread_mutex_destroy(&mirror->lock);
    free(mirror);
}

static const struct io_ops mirror_ops = {
    .open = mirror_open,
    .close = mirror_close,
    .read = mirror_read,
    .write = mirror_write,
    .submit = io_submit_in_turn,
    .sync = mirror_sync,
    .allocate = mirror_allocate,
    .punch = mirror_punch,
    .unreserve = mirror_unreserve,
    .next_data = mirror_next_data,
    .size = mirror_size,
    .truncate = mirror_truncate,
    .drop_cache = mirror_drop_cache,
    .rename = mirror_rename,
    .unlink = mirror_unlink,
    .list = mirror_list,
    .free_bytes = mirror_free_bytes,
    .sync_directory = mirror_sync_directory,
    .destroy = mirror_destroy,
};

struct io *io_mirror_open(struct io *below)
{
    struct mirror *mirror = malloc(sizeof(*mirror));
    if (mirror)
        *mirror = (struct mirror){.io = {.ops = &mirror_ops, .no_threads = below->no_threads},
                                  .below = below,
                                  .lock = PTHREAD_MUTEX_INITIALIZER};
    return (struct io *)mirror;
}

int io_mirror_matches(struct io *io, const char *name)
{
    uint8_t piece[COMPARE_BYTES];
    struct io_file *disk = NULL;
    struct mirror *mirror = lock_mirror(io);
    const struct mirrored *file = find_locked(mirror, name);
    int rc = file ? mirror->below->ops->open(mirror->below, name, IO_READ_ONLY, &disk) : 0;
    bool same = rc != -ENOENT;
    for (uint64_t at = 0; disk && same && at < file->size; at += sizeof(piece)) {
        size_t size = min_u64(file->size - at, sizeof(piece));
        same = io_full_read(disk, piece, size, at) == 0 && memcmp(piece, file->bytes + at, size) == 0;
    }
    if (disk)
        disk->ops->close(disk);
    return unlock(mirror, same);
}
