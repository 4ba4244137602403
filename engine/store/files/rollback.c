#include "store/files/rollback.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "io/ballast.h"
#include "io/drawing.h"
#include "store/files/cut_extents.h"
#include "store/files/must.h"
#include "store/files/segment_set.h"

#define SEGMENT_DIGITS 16U          /* at the end of the name of an incoming file */
#define PREPARED_SEGMENT UINT64_MAX /* in the name of the incoming file that holds a prepared manifest */
#define PAGE_BYTES 4096U
#define PIECE_BYTES (UINT64_C(512) << 10)
#define MARGIN_BYTES (UINT64_C(128) << 10)
#define LONG_WRITE_BYTES (UINT64_C(256) << 10)
#define NEARLY_FULL_BYTES (UINT64_C(16) << 20)

const char *const rollback_small_files[] = {"catalog", "cursors", "queue.state", HISTORY_NAME, ".notes", NULL};

/* Files that describe another state of the log. The open needs none of them. */
static const char *const stale_files[] = {"mark",       "mark.new",     "catalog.new", "queue.state.new",
                                          ".notes.new", "acknowledged", NULL};

void rollback_incoming_name(uint64_t point_id, uint64_t segment, char name[INCOMING_NAME_BYTES])
{
    (void)snprintf(name, INCOMING_NAME_BYTES, INCOMING_PREFIX "%016" PRIx64 "-%016" PRIx64, point_id, segment);
}

enum walrus_code rollback_decode(struct walrus_slice bytes, struct manifest *manifest, struct walrus_error *error)
{
    int rc = manifest_decode(bytes.data, bytes.length, manifest);
    if (rc == -EBADMSG)
        return error_set(error, WALRUS_E_DAMAGED, 0, "the manifest of the point is damaged");
    if (rc == -ENOTSUP)
        return error_set(error, WALRUS_E_VERSION, 0, "the manifest of the point needs a newer version of walrus");
    return rc < 0 ? error_system(error, rc, "read the manifest of the point") : WALRUS_OK;
}

int rollback_read_file(struct io *io, const char *name, uint8_t **bytes, uint64_t *size)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, name, IO_READ_ONLY, &file);
    if (rc < 0)
        return rc;
    rc = file->ops->size(file, size);
    uint8_t *read = rc == 0 ? malloc(*size + 1) : NULL;
    if (rc == 0)
        rc = read ? io_read_padded(file, read, *size, 0) : -ENOMEM;
    file->ops->close(file);
    if (rc < 0)
        free(read);
    else
        *bytes = read;
    return rc;
}

static int remove_file(struct io *io, const char *name)
{
    int rc = io->ops->unlink(io, name);
    return rc == -ENOENT ? 0 : rc;
}

/*
 * On btrfs even an overwrite needs space, so a full disk is spared those that change nothing. Elsewhere they also
 * replace what the page cache shows after a failed sync. NULL stands for zeros.
 */
static bool may_skip(const struct io *io, struct io_file *file, uint64_t offset, const uint8_t *bytes, size_t size)
{
    static const uint8_t zeros[PAGE_BYTES];
    uint8_t page[PAGE_BYTES];
    bool is_equal = io->ballast && io->copies_on_write;
    for (size_t at = 0; is_equal && at < size; at += PAGE_BYTES) {
        const size_t count = min_u64(PAGE_BYTES, size - at);
        is_equal =
            io_full_read(file, page, count, offset + at) == 0 && memcmp(page, bytes ? bytes + at : zeros, count) == 0;
    }
    return is_equal;
}

static int write_start(struct io *io, struct io_file *file, const void *bytes, size_t size, bool is_empty)
{
    if (may_skip(io, file, 0, bytes, size))
        return 0;
    struct ballast_draw draw = {io->ballast, BALLAST_FOR_REMOVAL, size, 0};
    int rc;
    do {
        /* During a long write, another program would take the space that the ballast has released. */
        if (draw.tries > 0 && is_empty && size >= LONG_WRITE_BYTES)
            (void)file->ops->allocate(file, 0, size);
        rc = io_full_write_bytes(file, bytes, size, 0);
    } while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

static int fill_and_close(struct io *io, struct io_file *file, const void *bytes, size_t size)
{
    uint64_t old_size = 0;
    int rc = file->ops->size(file, &old_size);
    if (rc == 0 && size > 0)
        rc = write_start(io, file, bytes, size, old_size == 0);
    if (rc == 0 && old_size > size)
        rc = file->ops->truncate(file, size);
    if (rc == 0)
        rc = file->ops->sync(file);
    file->ops->close(file);
    return rc;
}

static int write_file(struct io *io, const char *name, const void *bytes, size_t size)
{
    struct io_file *file = NULL;
    int rc = remove_file(io, name);
    if (rc == 0)
        rc = drawing_open(io, name, IO_CREATE, &file);
    return rc == 0 ? fill_and_close(io, file, bytes, size) : rc;
}

/*
 * A new file would need space, and on a full disk another program can take what the removal of the old one frees. But a
 * file with a bad block can only be replaced.
 */
static int overwrite_file(struct io *io, const char *name, const void *bytes, size_t size)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, name, 0, &file);
    if (rc == 0)
        rc = fill_and_close(io, file, bytes, size);
    /* With a ballast, the caller can make room and try again. */
    return rc == 0 || (io->ballast && io_lacks_room(rc)) ? rc : write_file(io, name, bytes, size);
}

int rollback_replace_file(struct io *io, const char *name, const char *new_name, struct walrus_slice bytes)
{
    int rc = write_file(io, new_name, bytes.data, bytes.length);
    if (rc == 0)
        rc = drawing_rename(io, new_name, name);
    return rc == 0 ? io->ops->sync_directory(io) : rc;
}

enum walrus_code rollback_decide(struct io *io, struct walrus_slice manifest, struct walrus_error *error)
{
    int rc = rollback_replace_file(io, ROLLBACK_NAME, ROLLBACK_NEW_NAME, manifest);
    return rc < 0 ? error_system(error, rc, "write %s", ROLLBACK_NAME) : WALRUS_OK;
}

enum walrus_code rollback_prepare(struct io *io, uint64_t point_id, struct walrus_slice manifest,
                                  struct walrus_error *error)
{
    char name[INCOMING_NAME_BYTES];
    rollback_incoming_name(point_id, PREPARED_SEGMENT, name);
    int rc = rollback_replace_file(io, name, ROLLBACK_NEW_NAME, manifest);
    return rc < 0 ? error_system(error, rc, "write %s", name) : WALRUS_OK;
}

uint64_t rollback_point_id(struct io *io, const char *name)
{
    struct io_file *file = NULL;
    uint8_t id[8];
    if (io->ops->open(io, name, IO_READ_ONLY, &file) < 0)
        return 0;
    int rc = io_full_read(file, id, sizeof(id), MANIFEST_POINT_ID_AT);
    file->ops->close(file);
    return rc == 0 ? load_le64(id) : 0;
}

enum walrus_code rollback_decide_prepared(struct io *io, uint64_t point_id, struct walrus_error *error)
{
    char name[INCOMING_NAME_BYTES];
    rollback_incoming_name(point_id, PREPARED_SEGMENT, name);
    int rc = io->ops->rename(io, name, ROLLBACK_NAME); /* rollback_finish() begins with a sync of the directory */
    if (rc != -ENOENT)
        return rc < 0 ? error_system(error, rc, "write %s", ROLLBACK_NAME) : WALRUS_OK;
    uint64_t decided_id = rollback_point_id(io, ROLLBACK_NAME);
    if (decided_id == 0)
        decided_id = rollback_point_id(io, ROLLBACK_DONE_NAME);
    if (decided_id != 0 && decided_id == point_id)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_NOT_FOUND, 0, "the prepared state was discarded");
}

static void offer(struct rollback_heir *heir)
{
    if (heir && heir->untaken_bytes > 0)
        heir->untaken_bytes -= min_u64(heir->take(heir->context, heir->untaken_bytes), heir->untaken_bytes);
}

/* Frees the data of a range that is about to go, in pieces that the heir takes at once. A failure only ends that. */
static void hand_over(struct rollback_heir *heir, struct io_file *file, uint64_t from, uint64_t to)
{
    uint64_t data = 0;
    while (heir && from < to && file->ops->next_data(file, from, &data) == 0 && data < to) {
        from = min_u64(round_up(data + 1, PIECE_BYTES), to);
        if (file->ops->punch(file, data, from - data) != 0)
            return;
        heir->untaken_bytes += from - data;
        offer(heir);
    }
}

static int clear(struct io *io, struct rollback_heir *heir, struct io_file *file, uint64_t from, uint64_t to)
{
    uint64_t data = from;
    MUST(FILE_HEADER_BYTES <= from && from <= to);
    const uint64_t page_end = min_u64(round_up(from, PAGE_BYTES), to);
    if (may_skip(io, file, from, NULL, page_end - from))
        from = page_end;
    int rc = from < to ? file->ops->next_data(file, from, &data) : -ENXIO;
    if (rc == 0 && data < to) {
        hand_over(heir, file, data, to);
        rc = file->ops->punch(file, data, to - data);
        offer(heir); /* btrfs frees an extent only with its unwritten end */
    }
    return rc == -ENXIO || rc > 0 ? 0 : rc;
}

/* `cuts` may be NULL. */
static int clear_behind(struct io *io, struct rollback_heir *heir, struct cut_extents *cuts, struct io_file *file,
                        const struct manifest_range *range, uint64_t to)
{
    uint64_t before = 0, after = 0;
    const bool is_measured = cuts && file->ops->disk_bytes(file, &before) == 0;
    int rc = clear(io, heir, file, range->offset + range->length, to);
    if (is_measured && file->ops->disk_bytes(file, &after) == 0 && after < before)
        cut_extents_note(cuts, range, before - after);
    return rc;
}

static int cut_to_ranges(struct io *io, struct rollback_heir *heir, struct cut_extents *cuts, struct io_file *file,
                         const struct manifest_segment *segment, const struct manifest_range *ranges, size_t count)
{
    uint64_t size = 0;
    uint64_t kept_end = count > 0 ? ranges[count - 1].offset + ranges[count - 1].length : 0;
    int rc = file->ops->size(file, &size);
    /* The truncation below would extend the file with zeros, and so hide that entries are missing. */
    if (rc == 0 && size < kept_end)
        return -ENODATA;
    MUST(kept_end <= segment->size);
    if (rc == 0)
        rc = write_start(io, file, segment->header, FILE_HEADER_BYTES, false);
    if (rc == 0) {
        hand_over(heir, file, segment->size, size);
        rc = file->ops->truncate(file, segment->size);
        offer(heir);
    }
    if (rc == 0)
        rc = clear(io, heir, file, FILE_HEADER_BYTES, count > 0 ? ranges[0].offset : segment->size);
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = clear_behind(io, heir, cuts, file, &ranges[i], i + 1 < count ? ranges[i + 1].offset : segment->size);
    return rc == 0 ? file->ops->sync(file) : rc;
}

static enum walrus_code restore_segment(struct io *io, struct rollback_heir *heir, struct cut_extents *cuts,
                                        const struct manifest *manifest, const struct manifest_segment *segment,
                                        struct walrus_error *error)
{
    char name[SEGMENT_NAME_BYTES], incoming[INCOMING_NAME_BYTES];
    struct io_file *file = NULL;
    size_t count = 0;
    const struct manifest_range *ranges = manifest_ranges_of(manifest, segment->id, &count);
    segment_name(segment->id, name);
    rollback_incoming_name(manifest->point_id, segment->id, incoming);
    int rc = io->ops->rename(io, incoming, name);
    if (rc == 0 || rc == -ENOENT)
        rc = io->ops->open(io, name, 0, &file);
    /* A point cannot hold a file without blocks, so the log may have removed it. */
    if (rc == -ENOENT && count == 0)
        rc = drawing_open(io, name, IO_CREATE, &file);
    if (rc == 0) {
        rc = cut_to_ranges(io, heir, cuts, file, segment, ranges, count);
        file->ops->close(file);
    }
    if (rc == -ENOENT || rc == -ENODATA)
        return error_set(error, WALRUS_E_DAMAGED, 0, "cannot restore the point: %s is missing or too short", name);
    return rc < 0 ? error_system(error, rc, "restore %s", name) : WALRUS_OK;
}

struct sweep {
    const struct manifest *manifest; /* NULL: all segment files stay */
    uint64_t point_id;
    struct rollback_heir *heir;
    char (*names)[INCOMING_NAME_BYTES];
    size_t count;
    size_t capacity;
    bool failed;
};

static bool is_prepared_manifest(const char *name)
{
    char model[INCOMING_NAME_BYTES];
    rollback_incoming_name(0, PREPARED_SEGMENT, model);
    const size_t at = strlen(model) - SEGMENT_DIGITS;
    return strlen(name) == strlen(model) && strcmp(name + at, model + at) == 0;
}

/* Incoming files of other points are unwanted, and so are the segment files that the manifest lacks. */
static bool is_unwanted(const struct sweep *sweep, const char *name)
{
    char kept[INCOMING_NAME_BYTES];
    uint64_t id = 0;
    rollback_incoming_name(sweep->point_id, 0, kept);
    if (strncmp(name, INCOMING_PREFIX, strlen(INCOMING_PREFIX)) == 0 && strlen(name) == strlen(kept))
        return strncmp(name, kept, strlen(kept) - SEGMENT_DIGITS) != 0;
    if (!sweep->manifest || !segment_name_parse(name, &id))
        return false;
    return !manifest_find_segment(sweep->manifest, id);
}

static void note_unwanted(const char *name, void *context)
{
    struct sweep *sweep = context;
    if (!is_unwanted(sweep, name))
        return;
    if (!ARRAY_RESERVE(&sweep->names, &sweep->capacity, sweep->count + 1)) {
        sweep->failed = true;
        return;
    }
    (void)snprintf(sweep->names[sweep->count++], INCOMING_NAME_BYTES, "%s", name);
}

static void hand_over_file(struct io *io, struct rollback_heir *heir, const char *name)
{
    struct io_file *file = NULL;
    if (!heir || io->ops->open(io, name, 0, &file) != 0)
        return;
    uint64_t size = 0;
    if (file->ops->size(file, &size) == 0)
        hand_over(heir, file, 0, size);
    file->ops->close(file);
}

static int remove_unwanted(struct io *io, struct sweep *sweep)
{
    int rc = io->ops->list(io, note_unwanted, sweep);
    if (rc == 0 && sweep->failed)
        rc = -ENOMEM;
    /* A prepared manifest goes first and durably, because it promises that the bytes of its point are there. */
    for (size_t i = 0; rc == 0 && i < sweep->count; i++) {
        if (is_prepared_manifest(sweep->names[i]) && (rc = remove_file(io, sweep->names[i])) == 0)
            rc = io->ops->sync_directory(io);
    }
    for (size_t i = 0; rc == 0 && i < sweep->count; i++) {
        hand_over_file(io, sweep->heir, sweep->names[i]);
        rc = remove_file(io, sweep->names[i]);
        offer(sweep->heir);
    }
    free(sweep->names);
    return rc;
}

int rollback_remove_incoming(struct io *io, uint64_t kept_point_id)
{
    return remove_unwanted(io, &(struct sweep){.point_id = kept_point_id});
}

static int restore_small_file(struct io *io, const struct manifest *manifest, const char *name)
{
    for (size_t i = 0; i < manifest->file_count; i++) {
        if (strcmp(manifest->files[i].name, name) == 0)
            return overwrite_file(io, name, manifest->files[i].bytes, manifest->files[i].size);
    }
    return remove_file(io, name);
}

static enum walrus_code restore(struct io *io, struct rollback_heir *heir, struct cut_extents *cuts,
                                const struct manifest *manifest, struct walrus_error *error)
{
    /* The process that decided may have died before its decision was durable. */
    int rc = io->ops->sync_directory(io);
    if (rc == 0)
        rc = remove_unwanted(io, &(struct sweep){.manifest = manifest, .point_id = manifest->point_id, .heir = heir});
    for (size_t i = 0; rc == 0 && i < manifest->segment_count; i++) {
        enum walrus_code code = restore_segment(io, heir, cuts, manifest, &manifest->segments[i], error);
        if (code != WALRUS_OK)
            return code;
    }
    for (const char *const *name = stale_files; rc == 0 && *name; name++)
        rc = remove_file(io, *name);
    for (const char *const *name = rollback_small_files; rc == 0 && *name; name++)
        rc = restore_small_file(io, manifest, *name);
    /* The catalog may say that there is a journal. The ranges contain all that it held. */
    if (rc == 0)
        rc = overwrite_file(io, "journal", NULL, 0);
    /*
     * An open repeats all these steps as long as it finds ROLLBACK_NAME. So that name goes last, once the rest is
     * durable.
     */
    if (rc == 0)
        rc = io->ops->sync_directory(io);
    if (rc == 0)
        rc = io->ops->rename(io, ROLLBACK_NAME, ROLLBACK_DONE_NAME);
    if (rc == 0)
        rc = io->ops->sync_directory(io);
    return rc < 0 ? error_system(error, rc, "restore the point") : WALRUS_OK;
}

static enum walrus_code finish(struct io *io, struct rollback_heir *heir, struct cut_extents *cuts,
                               struct walrus_error *error)
{
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    struct manifest manifest;
    int rc = rollback_read_file(io, ROLLBACK_NAME, &bytes, &size);
    if (rc < 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "read %s", ROLLBACK_NAME);
    enum walrus_code code = rollback_decode((struct walrus_slice){bytes, size}, &manifest, error);
    if (code == WALRUS_OK)
        code = restore(io, heir, cuts, &manifest, error);
    manifest_free(&manifest);
    free(bytes);
    return code;
}

enum walrus_code rollback_finish(struct io *io, struct walrus_error *error)
{
    return finish(io, NULL, NULL, error);
}

static struct ballast_shares shares_of_rollback(void *context)
{
    return *(const struct ballast_shares *)context;
}

/*
 * A rollback takes long enough for another program to take whatever is free at its start. So on a nearly full disk that
 * space first goes into the log's ballast, and each write draws on it. A caller that makes room and repeats the call
 * loses nothing of what the ballast has gathered. The open log later fits the ballast to its needs.
 */
enum walrus_code rollback_run(struct io *io, struct walrus_slice manifest, struct rollback_heir heir,
                              struct walrus_error *error)
{
    static const char *const none[] = {NULL};
    const uint64_t needed_bytes = manifest.length + 2 * (uint64_t)io->name_bytes + MARGIN_BYTES;
    uint64_t free_bytes = 0;
    struct ballast_shares shares = {0};
    const struct ballast_owner owner = {.shares = shares_of_rollback, .context = &shares, .overwritten = none};
    struct ballast ballast;
    ballast_init(&ballast, io, &owner);
    if (io->ops->free_bytes(io, &free_bytes) == 0 && free_bytes < needed_bytes + NEARLY_FULL_BYTES) {
        ballast_adopt(&ballast);
        shares.bytes[BALLAST_FOR_REMOVAL] = max_u64(needed_bytes, ballast.held_bytes);
        ballast_fill(&ballast);
        io->ballast = &ballast;
    }
    struct cut_extents cuts = {0};
    enum walrus_code code = rollback_decide(io, manifest, error);
    if (code == WALRUS_OK)
        code = finish(io, io->ballast && heir.take ? &heir : NULL, io->copies_on_write ? &cuts : NULL, error);
    io->ballast = NULL;
    ballast_fini(&ballast);
    int rc = code == WALRUS_OK ? cut_extents_move(&cuts, io) : 0;
    free(cuts.ranges);
    return rc < 0 ? error_system(error, rc, "sync a segment file") : code;
}
