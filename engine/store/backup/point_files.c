#include "store/backup/point_files.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "store/files/segment_set.h"
#include "store/log/log.h"

#define SOURCE_READ_BYTES_MAX ((size_t)1 << 20)

struct point_files {
    struct io io;
    const struct manifest *manifest;
    const struct walrus_point_source *source;
    struct walrus_error *source_error;
    pthread_mutex_t source_lock;
};

/* The first bytes come from the manifest, the ranges come from the source, and the rest is zero. */
struct point_file {
    struct io_file file;
    struct point_files *files;
    const uint8_t *head;
    uint64_t head_bytes;
    uint64_t size;
    const struct manifest_range *ranges;
    size_t range_count;
};

/* The first range that ends after the offset, or NULL. */
static const struct manifest_range *range_from(const struct point_file *file, uint64_t offset)
{
    size_t low = LOWER_BOUND(i, file->range_count, file->ranges[i].offset + file->ranges[i].length <= offset);
    return low < file->range_count ? &file->ranges[low] : NULL;
}

static ssize_t point_read(struct io_file *base, void *buffer, size_t size, uint64_t offset)
{
    const struct point_file *file = (struct point_file *)base;
    const struct manifest_range *range = range_from(file, offset);
    if (offset >= file->size)
        return 0;
    if (offset < file->head_bytes) {
        size = min_u64(size, file->head_bytes - offset);
        memcpy(buffer, file->head + offset, size);
        return (ssize_t)size;
    }
    if (!range || offset < range->offset) {
        size = min_u64(size, (range ? range->offset : file->size) - offset);
        memset(buffer, 0, size);
        return (ssize_t)size;
    }
    struct point_files *files = file->files;
    size = min_u64(min_u64(size, SOURCE_READ_BYTES_MAX), range->offset + range->length - offset);
    pthread_mutex_lock(&files->source_lock);
    enum walrus_code code =
        files->source->read(files->source->context, range->segment, offset, buffer, size, files->source_error);
    if (code != WALRUS_OK)
        files->source_error->code = code;
    pthread_mutex_unlock(&files->source_lock);
    return code == WALRUS_OK ? (ssize_t)size : -EIO;
}

static int point_next_data(struct io_file *base, uint64_t offset, uint64_t *data)
{
    const struct point_file *file = (struct point_file *)base;
    const struct manifest_range *range = range_from(file, offset);
    if (offset < file->head_bytes)
        *data = offset;
    else if (range)
        *data = max_u64(offset, range->offset);
    else
        return -ENXIO;
    return 0;
}

static bool find_file(const struct manifest *manifest, const char *name, struct point_file *file)
{
    uint64_t id = 0;
    const struct manifest_segment *segment = segment_name_parse(name, &id) ? manifest_find_segment(manifest, id) : NULL;
    if (segment) {
        file->head = segment->header;
        file->head_bytes = FILE_HEADER_BYTES;
        file->size = segment->size;
        file->ranges = manifest_ranges_of(manifest, id, &file->range_count);
        return true;
    }
    for (size_t i = 0; i < manifest->file_count; i++) {
        if (strcmp(manifest->files[i].name, name) == 0) {
            file->head = manifest->files[i].bytes;
            file->size = file->head_bytes = manifest->files[i].size;
            return true;
        }
    }
    return strcmp(name, "journal") == 0; /* it is empty, as after a rollback */
}

static int point_open(struct io *io, const char *name, unsigned flags, struct io_file **opened)
{
    struct point_file found = {.file.ops = io->ops, .files = (struct point_files *)io};
    if (!(flags & IO_READ_ONLY))
        return -EROFS;
    if (!find_file(found.files->manifest, name, &found))
        return -ENOENT;
    struct point_file *file = malloc(sizeof(*file));
    if (!file)
        return -ENOMEM;
    *file = found;
    *opened = &file->file;
    return 0;
}

static int point_list(struct io *io, void (*visit)(const char *name, void *context), void *context)
{
    const struct manifest *manifest = ((struct point_files *)io)->manifest;
    char name[SEGMENT_NAME_BYTES];
    for (size_t i = 0; i < manifest->file_count; i++)
        visit(manifest->files[i].name, context);
    visit("journal", context);
    for (size_t i = 0; i < manifest->segment_count; i++) {
        segment_name(manifest->segments[i].id, name);
        visit(name, context);
    }
    return 0;
}

static void point_close(struct io_file *file)
{
    free(file);
}

static int point_size(struct io_file *file, uint64_t *size)
{
    *size = ((struct point_file *)file)->size;
    return 0;
}

static int point_sync(struct io_file *file)
{
    (void)file;
    return 0;
}

static int point_drop_cache(struct io_file *file, uint64_t offset, uint64_t length)
{
    (void)file;
    (void)offset;
    (void)length;
    return 0;
}

static int point_sync_directory(struct io *io)
{
    (void)io;
    return 0;
}

static int point_free_bytes(struct io *io, uint64_t *bytes)
{
    (void)io;
    *bytes = UINT64_MAX;
    return 0;
}

/* A point never changes, so it has no holder. */
static int point_lock(struct io *io, uint32_t wait_ms, char *holder, size_t holder_size)
{
    (void)io;
    (void)wait_ms;
    memset(holder, 0, holder_size);
    return 0;
}

static void point_destroy(struct io *io)
{
    pthread_mutex_destroy(&((struct point_files *)io)->source_lock);
    free(io);
}

static const struct io_ops point_ops = {
    .open = point_open,
    .close = point_close,
    .read = point_read,
    .sync = point_sync,
    .next_data = point_next_data,
    .size = point_size,
    .drop_cache = point_drop_cache,
    .list = point_list,
    .free_bytes = point_free_bytes,
    .sync_directory = point_sync_directory,
    .lock = point_lock,
    .destroy = point_destroy,
};

struct io *point_files_open(const struct manifest *manifest, const struct walrus_point_source *source,
                            struct walrus_error *source_error)
{
    struct point_files *files = malloc(sizeof(*files));
    if (!files)
        return NULL;
    *files = (struct point_files){.io = {.ops = &point_ops, .no_threads = true},
                                  .manifest = manifest,
                                  .source = source,
                                  .source_error = source_error};
    pthread_mutex_init(&files->source_lock, NULL);
    return &files->io;
}

enum walrus_code point_log_open(const struct manifest *manifest, const struct walrus_point_source *source,
                                struct walrus_error *source_error, const struct walrus_options *options,
                                struct walrus_log **log, struct walrus_error *error)
{
    struct io *io = point_files_open(manifest, source, source_error);
    return io ? log_open_on(io, options, log, error) : error_system(error, -ENOMEM, "open a point");
}
