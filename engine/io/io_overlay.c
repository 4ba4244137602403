#include "io/io_overlay.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "io/io_changes.h"

/* Bytes [from, to) of a file that are not those below. */
struct patch {
    uint64_t from, to;
    const uint8_t *bytes; /* NULL: zeros */
};

/* One for all who open it, and kept until the overlay goes. */
struct overlay_file {
    struct io_file file;
    struct overlay *overlay;
    struct overlay_file *next;
    struct io_file *below; /* NULL: it was made here */
    struct changed_file changed;
    bool renamed;
    unsigned openers; /* the overlay's lock */
    uint64_t size;
    struct patch *patches; /* ascending and apart; they cover all from the end of the file below up to UINT64_MAX */
    size_t patch_count, patch_capacity;
};

/* A name that was asked for: what the directory below says of it counts no more. */
struct overlay_name {
    struct overlay_name *next;
    struct overlay_file *file; /* NULL: there is none */
    char text[];
};

struct overlay {
    struct io io;
    struct io *below;
    bool frozen;
    _Atomic bool thawed; /* every operation goes to the directory below */
    pthread_mutex_t lock; /* held to open or close a file, and to thaw */
    struct overlay_name *names;
    struct overlay_file *files;
    struct io_change *changes; /* patches point into their bytes */
};

static struct overlay *of(struct io *io)
{
    return (struct overlay *)io;
}

static struct overlay_file *file_of(struct io_file *file)
{
    return (struct overlay_file *)file;
}

static bool is_thawed(struct io *io)
{
    return atomic_load(&of(io)->thawed);
}

/* The file to which an operation goes once the overlay is thawed. NULL before that. */
static struct io_file *real_file(struct io_file *base)
{
    struct overlay_file *file = file_of(base);
    if (!is_thawed(&file->overlay->io))
        return NULL;
    return file->changed.opened ? file->changed.opened : file->below;
}

static int note(struct overlay *overlay, struct io_change change)
{
    if (overlay->frozen)
        return -EROFS;
    return io_changes_add(&overlay->changes, change) ? 0 : -ENOMEM;
}

static int note_range(struct overlay_file *file, enum change_kind kind, uint64_t offset, uint64_t length)
{
    return note(file->overlay,
                (struct io_change){.kind = kind, .file = &file->changed, .offset = offset, .length = length});
}

/* ---- patches ---- */

/* The number of the first one that ends behind the offset. */
static size_t patch_at(const struct overlay_file *file, uint64_t offset)
{
    return LOWER_BOUND(i, file->patch_count, file->patches[i].to <= offset);
}

/* Lays a patch over those that are there, of which two at most stick out. */
static int lay(struct overlay_file *file, struct patch patch)
{
    if (patch.from >= patch.to)
        return 0;
    if (!ARRAY_RESERVE(&file->patches, &file->patch_capacity, file->patch_count + 2))
        return -ENOMEM;
    struct patch *all = file->patches, pieces[3];
    size_t first = patch_at(file, patch.from), end = patch_at(file, patch.to), count = 0;
    if (first < file->patch_count && all[first].from < patch.from)
        pieces[count++] = (struct patch){all[first].from, patch.from, all[first].bytes};
    pieces[count++] = patch;
    if (end < file->patch_count && all[end].from < patch.to) {
        const struct patch *cut = &all[end++];
        pieces[count++] = (struct patch){patch.to, cut->to, cut->bytes ? cut->bytes + (patch.to - cut->from) : NULL};
    }
    memmove(all + first + count, all + end, (file->patch_count - end) * sizeof(*all));
    memcpy(all + first, pieces, count * sizeof(*all));
    file->patch_count = first + count + (file->patch_count - end);
    return 0;
}

/* ---- operations on files ---- */

/* Short where a patch begins or ends. */
static ssize_t read_piece(struct overlay_file *file, void *buffer, size_t size, uint64_t offset, bool cached)
{
    if (offset >= file->size)
        return 0;
    const struct patch *patch = &file->patches[patch_at(file, offset)];
    bool is_below = offset < patch->from;
    size = (size_t)min_u64(size, min_u64(is_below ? patch->from : patch->to, file->size) - offset);
    if (is_below && !cached)
        return file->below->ops->read(file->below, buffer, size, offset);
    if (is_below)
        return io_read_cached(file->below, buffer, size, offset) < 0 ? -EAGAIN : (ssize_t)size;
    if (patch->bytes)
        memcpy(buffer, patch->bytes + (offset - patch->from), size);
    else
        memset(buffer, 0, size);
    return (ssize_t)size;
}

static ssize_t overlay_read(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    struct io_file *real = real_file(file);
    return real ? real->ops->read(real, buffer, size, offset) : read_piece(file_of(file), buffer, size, offset, false);
}

static ssize_t overlay_read_cached(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    struct io_file *real = real_file(file);
    if (real)
        return real->ops->read_cached ? real->ops->read_cached(real, buffer, size, offset) : -EAGAIN;
    return read_piece(file_of(file), buffer, size, offset, true);
}

static ssize_t overlay_write(struct io_file *base, const struct iovec *iov, int iov_count, uint64_t offset)
{
    struct overlay_file *file = file_of(base);
    struct io_file *real = real_file(base);
    size_t size = 0, at = 0;
    if (real)
        return real->ops->write(real, iov, iov_count, offset);
    for (int i = 0; i < iov_count; i++)
        size += iov[i].iov_len;
    int rc = note_range(file, CHANGE_WRITE, offset, size);
    if (rc < 0 || size == 0)
        return rc;
    uint8_t *bytes = file->overlay->changes->prev->bytes;
    for (int i = 0; i < iov_count; at += iov[i++].iov_len) {
        if (iov[i].iov_len > 0)
            memcpy(bytes + at, iov[i].iov_base, iov[i].iov_len);
    }
    rc = lay(file, (struct patch){offset, offset + size, bytes});
    if (rc < 0)
        return rc;
    file->size = max_u64(file->size, offset + size);
    return (ssize_t)size;
}

static int overlay_submit(struct io *io, struct io_request *requests, size_t request_count)
{
    struct io *below = of(io)->below;
    struct io_request *passed = is_thawed(io) && request_count > 0 ? calloc(request_count, sizeof(*passed)) : NULL;
    if (!passed)
        return io_submit_in_turn(io, requests, request_count);
    for (size_t i = 0; i < request_count; i++) {
        passed[i] = requests[i];
        if (requests[i].file->ops == io->ops) /* files that were opened after the thaw are those below */
            passed[i].file = real_file(requests[i].file);
    }
    int rc = below->ops->submit(below, passed, request_count);
    for (size_t i = 0; i < request_count; i++)
        requests[i].result = passed[i].result;
    free(passed);
    io->uring_error = below->uring_error;
    return rc;
}

static bool overlay_expect_writes(struct io_file *file, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(file);
    return real && real->ops->expect_writes && real->ops->expect_writes(real, offset, length);
}

static void overlay_write_back(struct io_file *file, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(file);
    if (real && real->ops->write_back)
        real->ops->write_back(real, offset, length);
}

/* What a killed process left in the page cache goes to the disk if it can. If not, it is to be read all the same. */
static int overlay_sync(struct io_file *base)
{
    struct overlay_file *file = file_of(base);
    struct io_file *real = real_file(base);
    if (real)
        return real->ops->sync(real);
    if (file->below)
        (void)file->below->ops->sync(file->below);
    return file->overlay->frozen ? 0 : note_range(file, CHANGE_SYNC, 0, 0);
}

static int clear(struct overlay_file *file, enum change_kind kind, uint64_t offset, uint64_t length)
{
    int rc = note_range(file, kind, offset, length);
    return rc < 0 ? rc : lay(file, (struct patch){offset, offset + length, NULL});
}

static int overlay_punch(struct io_file *file, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(file);
    return real ? real->ops->punch(real, offset, length) : clear(file_of(file), CHANGE_PUNCH, offset, length);
}

static int overlay_unreserve(struct io_file *file, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(file);
    return real ? real->ops->unreserve(real, offset, length) : clear(file_of(file), CHANGE_UNRESERVE, offset, length);
}

static int resize(struct overlay_file *file, uint64_t size)
{
    int rc = lay(file, (struct patch){size, UINT64_MAX, NULL});
    if (rc == 0)
        file->size = size;
    return rc;
}

static int overlay_truncate(struct io_file *file, uint64_t size)
{
    struct io_file *real = real_file(file);
    if (real)
        return real->ops->truncate(real, size);
    int rc = note_range(file_of(file), CHANGE_TRUNCATE, size, 0);
    return rc < 0 ? rc : resize(file_of(file), size);
}

static int overlay_allocate(struct io_file *file, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(file);
    if (real)
        return real->ops->allocate(real, offset, length);
    int rc = note_range(file_of(file), CHANGE_ALLOCATE, offset, length);
    return rc < 0 ? rc : resize(file_of(file), max_u64(file_of(file)->size, offset + length));
}

static bool overlay_should_reserve_ahead(struct io_file *file)
{
    struct io_file *real = real_file(file);
    return real && (!real->ops->should_reserve_ahead || real->ops->should_reserve_ahead(real));
}

static int overlay_next_data(struct io_file *base, uint64_t offset, uint64_t *data)
{
    const struct overlay_file *file = file_of(base);
    struct io_file *real = real_file(base);
    uint64_t found = 0;
    if (real)
        return real->ops->next_data(real, offset, data);
    int rc = file->below ? file->below->ops->next_data(file->below, offset, &found) : -ENXIO;
    if (rc == -ENXIO)
        found = file->size;
    else if (rc < 0)
        return rc;
    for (size_t i = patch_at(file, offset); i < file->patch_count && file->patches[i].from < found; i++) {
        if (file->patches[i].bytes)
            found = max_u64(offset, file->patches[i].from);
    }
    if (found >= file->size)
        return -ENXIO;
    *data = found;
    return 0;
}

static int overlay_size(struct io_file *file, uint64_t *size)
{
    struct io_file *real = real_file(file);
    if (real)
        return real->ops->size(real, size);
    *size = file_of(file)->size;
    return 0;
}

static int overlay_disk_bytes(struct io_file *file, uint64_t *bytes)
{
    struct io_file *real = real_file(file);
    return real && real->ops->disk_bytes ? real->ops->disk_bytes(real, bytes) : -EOPNOTSUPP;
}

static int overlay_drop_cache(struct io_file *base, uint64_t offset, uint64_t length)
{
    struct io_file *real = real_file(base), *below = real ? real : file_of(base)->below;
    return below ? below->ops->drop_cache(below, offset, length) : 0;
}

static void close_below(struct overlay_file *file)
{
    if (file->below)
        file->below->ops->close(file->below);
    if (file->changed.opened)
        file->changed.opened->ops->close(file->changed.opened);
    file->below = file->changed.opened = NULL;
}

/* A thawed overlay keeps no file open that is not in use, because a deleted file would keep its disk space. */
static void overlay_close(struct io_file *base)
{
    struct overlay_file *file = file_of(base);
    pthread_mutex_lock(&file->overlay->lock);
    if (--file->openers == 0 && is_thawed(&file->overlay->io))
        close_below(file);
    pthread_mutex_unlock(&file->overlay->lock);
}

/* ---- names ---- */

/* Becomes the owner of `below` (NULL: an empty file), also on failure. */
static int add_file(struct overlay *overlay, struct io_file *below, struct overlay_file **added)
{
    struct overlay_file *file = malloc(sizeof(*file));
    if (!file) {
        if (below)
            below->ops->close(below);
        return -ENOMEM;
    }
    *file =
        (struct overlay_file){.file.ops = overlay->io.ops, .overlay = overlay, .next = overlay->files, .below = below};
    overlay->files = file;
    int rc = below ? below->ops->size(below, &file->size) : 0;
    if (rc == 0)
        rc = resize(file, file->size);
    if (rc == 0)
        *added = file;
    return rc;
}

static struct overlay_name *known_name(const struct overlay *overlay, const char *text)
{
    struct overlay_name *name = overlay->names;
    while (name && strcmp(name->text, text) != 0)
        name = name->next;
    return name;
}

static int add_name(struct overlay *overlay, const char *text, struct overlay_file *file, struct overlay_name **added)
{
    struct overlay_name *name = malloc(sizeof(*name) + strlen(text) + 1);
    if (!name)
        return -ENOMEM;
    name->next = overlay->names;
    name->file = file;
    strcpy(name->text, text);
    *added = overlay->names = name;
    return 0;
}

static int note_open(struct overlay *overlay, const struct overlay_name *name, unsigned flags)
{
    return note(overlay, (struct io_change){
                             .kind = CHANGE_OPEN, .file = &name->file->changed, .name = name->text, .open_flags = flags});
}

/* Asks the directory below the first time. */
static int look_up(struct overlay *overlay, const char *text, unsigned flags, struct overlay_name **found)
{
    if (overlay->frozen)
        return -EROFS;
    *found = known_name(overlay, text);
    if (*found)
        return 0;
    struct io_file *below = NULL;
    struct overlay_file *file = NULL;
    int rc = overlay->below->ops->open(overlay->below, text, IO_READ_ONLY | (flags & IO_MAPPABLE), &below);
    if (rc == 0)
        rc = add_file(overlay, below, &file);
    if (rc == 0 || rc == -ENOENT)
        rc = add_name(overlay, text, file, found);
    return rc == 0 && file ? note_open(overlay, *found, flags & IO_MAPPABLE) : rc;
}

static int look_up_file(struct overlay *overlay, const char *text, unsigned flags, struct overlay_name **found)
{
    int rc = look_up(overlay, text, flags, found);
    return rc == 0 && !(*found)->file ? -ENOENT : rc;
}

static int create_file(struct overlay *overlay, const char *text, unsigned flags, struct overlay_name **name)
{
    int rc = look_up(overlay, text, flags, name);
    if (rc == 0)
        rc = (*name)->file ? -EEXIST : add_file(overlay, NULL, &(*name)->file);
    return rc == 0 ? note_open(overlay, *name, flags) : rc;
}

static int open_locked(struct overlay *overlay, const char *text, unsigned flags, struct io_file **file)
{
    bool reads_frozen = overlay->frozen && (flags & IO_READ_ONLY) && !(flags & IO_CREATE);
    struct overlay_name *name = reads_frozen ? known_name(overlay, text) : NULL;
    int rc;
    if (is_thawed(&overlay->io) || (reads_frozen && !name))
        return overlay->below->ops->open(overlay->below, text, flags, file);
    if (reads_frozen)
        rc = name->file ? 0 : -ENOENT;
    else
        rc = flags & IO_CREATE ? create_file(overlay, text, flags, &name) : look_up_file(overlay, text, flags, &name);
    if (rc != 0)
        return rc;
    name->file->changed.is_wanted |= !(flags & IO_READ_ONLY);
    name->file->openers++;
    *file = &name->file->file;
    return 0;
}

static int overlay_open(struct io *io, const char *text, unsigned flags, struct io_file **file)
{
    pthread_mutex_lock(&of(io)->lock);
    int rc = open_locked(of(io), text, flags, file);
    pthread_mutex_unlock(&of(io)->lock);
    return rc;
}

static int overlay_rename(struct io *io, const char *from, const char *to)
{
    struct overlay_name *old_name = NULL, *new_name = NULL;
    if (is_thawed(io))
        return of(io)->below->ops->rename(of(io)->below, from, to);
    int rc = look_up_file(of(io), from, 0, &old_name);
    if (rc == 0)
        rc = look_up(of(io), to, 0, &new_name);
    if (rc == 0)
        rc = note(of(io), (struct io_change){.kind = CHANGE_RENAME, .name = old_name->text, .new_name = new_name->text});
    if (rc == 0 && new_name != old_name) {
        new_name->file = old_name->file;
        new_name->file->renamed = true;
        old_name->file = NULL;
    }
    return rc;
}

static int overlay_unlink(struct io *io, const char *text)
{
    struct overlay_name *name = NULL;
    if (is_thawed(io))
        return of(io)->below->ops->unlink(of(io)->below, text);
    int rc = look_up_file(of(io), text, 0, &name);
    if (rc == -EACCES || rc == -ELOOP || rc == -EMLINK || rc == -EMEDIUMTYPE) /* it is there, and need not be opened */
        rc = add_name(of(io), text, NULL, &name);
    if (rc == 0)
        rc = note(of(io), (struct io_change){.kind = CHANGE_UNLINK, .name = name->text});
    if (rc == 0)
        name->file = NULL;
    return rc;
}

static void overlay_own_space(struct io *io, const char *text)
{
    struct io *below = of(io)->below;
    if (is_thawed(io) && below->ops->own_space)
        below->ops->own_space(below, text);
}

struct listing {
    const struct overlay *overlay;
    void (*visit)(const char *name, void *context);
    void *context;
};

static void visit_unless_known(const char *text, void *context)
{
    const struct listing *listing = context;
    if (!known_name(listing->overlay, text))
        listing->visit(text, listing->context);
}

static int overlay_list(struct io *io, void (*visit)(const char *name, void *context), void *context)
{
    struct listing listing = {of(io), visit, context};
    if (is_thawed(io))
        return of(io)->below->ops->list(of(io)->below, visit, context);
    for (const struct overlay_name *name = of(io)->names; name; name = name->next) {
        if (name->file)
            visit(name->text, context);
    }
    return of(io)->below->ops->list(of(io)->below, visit_unless_known, &listing);
}

/* ---- the directory ---- */

static int overlay_free_bytes(struct io *io, uint64_t *bytes)
{
    return of(io)->below->ops->free_bytes(of(io)->below, bytes);
}

static bool overlay_find_lost(struct io *io, char *name, size_t size)
{
    struct io *below = of(io)->below;
    return below->ops->find_lost && below->ops->find_lost(below, name, size);
}

static ssize_t overlay_read_replacement(struct io *io, const char *name, void *buffer, size_t size)
{
    struct io *below = of(io)->below;
    return below->ops->read_replacement ? below->ops->read_replacement(below, name, buffer, size) : -1;
}

/* As overlay_sync(). */
static int overlay_sync_directory(struct io *io)
{
    bool thawed = is_thawed(io);
    int rc = of(io)->below->ops->sync_directory(of(io)->below);
    if (thawed)
        return rc;
    return of(io)->frozen ? 0 : note(of(io), (struct io_change){.kind = CHANGE_SYNC_DIRECTORY});
}

static int overlay_lock(struct io *io, uint32_t wait_ms, char *holder, size_t holder_size)
{
    int rc = of(io)->below->ops->lock(of(io)->below, wait_ms, holder, holder_size);
    io->refuses_writes = of(io)->below->refuses_writes;
    io->uring_active = of(io)->below->uring_active;
    memcpy(io->uring_reason, of(io)->below->uring_reason, sizeof(io->uring_reason));
    return rc;
}

static void overlay_destroy(struct io *io)
{
    struct overlay *overlay = of(io);
    for (struct overlay_name *name = overlay->names, *next; name; name = next) {
        next = name->next;
        free(name);
    }
    for (struct overlay_file *file = overlay->files, *next; file; file = next) {
        next = file->next;
        close_below(file);
        free(file->patches);
        free(file);
    }
    io_changes_free(overlay->changes);
    pthread_mutex_destroy(&overlay->lock);
    overlay->below->ops->destroy(overlay->below);
    free(overlay);
}

static const struct io_ops overlay_ops = {
    .open = overlay_open,
    .close = overlay_close,
    .read = overlay_read,
    .read_cached = overlay_read_cached,
    .write = overlay_write,
    .expect_writes = overlay_expect_writes,
    .submit = overlay_submit,
    .write_back = overlay_write_back,
    .sync = overlay_sync,
    .allocate = overlay_allocate,
    .should_reserve_ahead = overlay_should_reserve_ahead,
    .punch = overlay_punch,
    .unreserve = overlay_unreserve,
    .next_data = overlay_next_data,
    .size = overlay_size,
    .disk_bytes = overlay_disk_bytes,
    .truncate = overlay_truncate,
    .drop_cache = overlay_drop_cache,
    .rename = overlay_rename,
    .unlink = overlay_unlink,
    .own_space = overlay_own_space,
    .list = overlay_list,
    .free_bytes = overlay_free_bytes,
    .find_lost = overlay_find_lost,
    .read_replacement = overlay_read_replacement,
    .sync_directory = overlay_sync_directory,
    .lock = overlay_lock,
    .destroy = overlay_destroy,
};

struct io *io_overlay_open(struct io *below)
{
    struct overlay *overlay = malloc(sizeof(*overlay));
    if (!overlay) {
        below->ops->destroy(below);
        return NULL;
    }
    *overlay = (struct overlay){.io = {.ops = &overlay_ops,
                                       .no_threads = below->no_threads,
                                       .zeros_ahead_bytes = below->zeros_ahead_bytes,
                                       .cache_id = below->cache_id,
                                       .cache_tag = below->cache_tag},
                                .below = below};
    pthread_mutex_init(&overlay->lock, NULL);
    below->only_read = below->only_looks = true;
    return (struct io *)overlay;
}

void io_overlay_freeze(struct io *overlay)
{
    of(overlay)->frozen = true;
}

int io_overlay_thaw(struct io *io)
{
    struct overlay *overlay = of(io);
    pthread_mutex_lock(&overlay->lock);
    /* Readers can go on meanwhile: every byte that changes below is covered by a patch. */
    int rc = io_changes_carry_out(overlay->changes, overlay->below);
    if (rc == 0) {
        overlay->below->only_read = false;
        atomic_store(&overlay->thawed, true);
    }
    for (struct overlay_file *file = overlay->files; rc == 0 && file; file = file->next) {
        if (file->openers == 0)
            close_below(file);
    }
    pthread_mutex_unlock(&overlay->lock);
    return rc;
}

bool io_overlay_hides(struct io_file *base, uint64_t offset, uint64_t length)
{
    if (base->ops != &overlay_ops || real_file(base))
        return false;
    const struct overlay_file *file = file_of(base);
    return file->renamed || file->patches[patch_at(file, offset)].from < offset + length;
}
