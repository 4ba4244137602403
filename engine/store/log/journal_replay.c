#include "store/log/journal_replay.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/block_header.h"
#include "io/ballast.h"
#include "io/drawing.h"
#include "store/files/journal.h"
#include "store/files/sabotage.h"
#include "store/files/segment_set.h"
#include "store/log/block_spans.h"
#include "store/queue/queue_file.h"

/* ---- on disk ---- */

/* A segment file that the journal names. */
struct home {
    uint64_t segment_id;
    struct io_file *file; /* NULL: it is gone, or another one */
    uint64_t size;
    struct block_spans blocks; /* loaded only on a full disk */
};

struct replay {
    struct io *io;
    struct journal_contents *contents;
    struct home *homes;
    size_t home_count;
    struct replayed_pages *pages; /* NULL: for a repair */
};

static int open_home(const struct replay *replay, struct home *home)
{
    char name[SEGMENT_NAME_BYTES];
    uint8_t header[FILE_HEADER_BYTES];
    segment_name(home->segment_id, name);
    int rc = replay->io->ops->open(replay->io, name, 0, &home->file);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc; /* removed since, so nothing in it counts */
    rc = io_read_padded(home->file, header, sizeof(header), 0);
    if (rc == 0)
        rc = home->file->ops->size(home->file, &home->size);
    if (rc < 0 || !journal_contents_are_of(replay->contents, home->segment_id, header)) {
        home->file->ops->close(home->file);
        home->file = NULL;
    }
    return rc;
}

static int find_home(struct replay *replay, uint64_t segment_id, struct home **home)
{
    for (size_t i = replay->home_count; i-- > 0;) {
        if (replay->homes[i].segment_id == segment_id) {
            *home = &replay->homes[i];
            return 0;
        }
    }
    struct home *grown = realloc(replay->homes, (replay->home_count + 1) * sizeof(*grown));
    if (!grown)
        return -ENOMEM;
    replay->homes = grown;
    *home = &grown[replay->home_count++];
    **home = (struct home){.segment_id = segment_id};
    return open_home(replay, *home);
}

static int note_zero_pages(struct replayed_pages *pages, struct io_file *file, const struct kept_range *range)
{
    uint8_t bytes[BLOCK_ALIGNMENT];
    for (uint64_t at = range->offset / sizeof(bytes) * sizeof(bytes); at < range->offset + range->length;
         at += sizeof(bytes)) {
        /* The replay may mend a page that cannot be read. */
        if (io_read_padded(file, bytes, sizeof(bytes), at) < 0 || !bytes_are_zero(bytes, sizeof(bytes)))
            continue;
        if (!ARRAY_RESERVE(&pages->items, &pages->capacity, pages->count + 1))
            return -ENOMEM;
        pages->items[pages->count++] = (struct replayed_page){range->segment_id, at};
    }
    return 0;
}

/* Also what the file seems to have: the cache may show what the disk does not have (after a failed sync). */
static int put_range(struct replay *replay, const struct kept_range *range)
{
    struct home *home;
    int rc = find_home(replay, range->segment_id, &home);
    if (rc < 0 || !home->file)
        return rc;
    rc = kept_range_applies(replay->contents, range, home->file, home->size);
    if (rc <= 0)
        return rc;
    if (replay->pages && (rc = note_zero_pages(replay->pages, home->file, range)) < 0)
        return rc;
    rc = io_full_write_bytes(home->file, range->bytes, range->length, range->offset);
    if (!io_lacks_room(rc) || !replay->pages)
        return rc;
    /* A freed block needs no room, so that a full disk can be opened. */
    int load_rc = 0;
    if (!home->blocks.is_loaded)
        load_rc = block_spans_load(&home->blocks, home->file, replay->contents, home->segment_id);
    if (load_rc < 0)
        return load_rc;
    if (!block_spans_contain(&home->blocks, range->offset))
        return 0;
    struct ballast_draw draw = {replay->io->ballast, BALLAST_FOR_REMOVAL, range->length, 0};
    while (ballast_retry(&draw, io_lacks_room(rc)))
        rc = io_full_write_bytes(home->file, range->bytes, range->length, range->offset);
    return rc;
}

static int put_all(struct io *io, struct journal_contents *contents, struct replayed_pages *pages)
{
    struct replay replay = {.io = io, .contents = contents, .pages = pages};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < contents->range_count; i++)
        rc = put_range(&replay, &contents->ranges[i]);
    for (size_t i = 0; i < replay.home_count; i++) {
        struct io_file *file = replay.homes[i].file;
        if (file && rc == 0)
            rc = file->ops->sync(file);
        if (file)
            file->ops->close(file);
        free(replay.homes[i].blocks.items);
    }
    free(replay.homes);
    return rc;
}

/* A blank place is left alone, because the outcome of a move may have been written there since. */
static int put_queue_range(struct io_file *file, const struct kept_range *range)
{
    int rc = 0;
    for (uint32_t at = 0, end = 0; rc == 0 && at < range->length; at = end + QUEUE_RECORD_BYTES) {
        end = at;
        while (end < range->length && !bytes_are_zero(range->bytes + end, QUEUE_RECORD_BYTES))
            end += QUEUE_RECORD_BYTES;
        if (end > at)
            rc = io_full_write_bytes(file, range->bytes + at, end - at, range->offset + at);
    }
    return rc;
}

/*
 * A file of another edition needs nothing, because it was synced before its header changed. That also goes for a torn
 * header. A header that is damaged as well as the power cut loses these records, so their jobs run again.
 */
static int put_queue_ranges(struct io *io, const struct journal_contents *contents)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    struct io_file *file = NULL;
    int rc = contents->queue_range_count > 0 ? io->ops->open(io, QUEUE_FILE_NAME, 0, &file) : -ENOENT;
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    rc = io_read_padded(file, bytes, sizeof(bytes), 0);
    const bool is_ours =
        rc == 0 && file_header_decode(bytes, FILE_QUEUE, &header) == FILE_HEADER_OK && header.log_id == contents->log_id;
    uint64_t size = 0;
    if (is_ours)
        rc = file->ops->size(file, &size);
    for (size_t i = 0; is_ours && rc == 0 && i < contents->queue_range_count; i++) {
        const struct kept_range *range = &contents->queue_ranges[i];
        if (range->segment_id == header.file_id && range->offset + range->length <= size)
            rc = put_queue_range(file, range);
    }
    if (rc == 0)
        rc = file->ops->sync(file);
    file->ops->close(file);
    return rc;
}

static bool is_there(struct io *io, const char *name)
{
    struct io_file *file;
    int rc = io->ops->open(io, name, IO_READ_ONLY, &file);
    if (rc == 0)
        file->ops->close(file);
    return rc != -ENOENT;
}

/* Damaged, it is all that is left of what it held, for people to look at. */
int journal_put_aside(struct io *io)
{
    char name[sizeof(JOURNAL_DAMAGED_NAME) + 4] = JOURNAL_DAMAGED_NAME;
    for (unsigned n = 2; n < 100 && is_there(io, name); n++)
        snprintf(name, sizeof(name), JOURNAL_DAMAGED_NAME "-%u", n);
    int rc = drawing_rename(io, JOURNAL_NAME, name);
    return rc == 0 ? journal_make_empty(io) : rc;
}

static int make_it_empty(struct io *io)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, JOURNAL_NAME, 0, &file);
    if (rc < 0)
        return rc;
    rc = drawing_truncate(io, file, 0);
    if (rc == 0)
        rc = file->ops->sync(file);
    file->ops->close(file);
    return rc;
}

enum walrus_code journal_replay(struct io *io, struct journal_damage *damage, bool *there, struct walrus_error *error)
{
    return journal_replay_noting(io, damage, there, NULL, error);
}

enum walrus_code journal_replay_noting(struct io *io, struct journal_damage *damage, bool *there,
                                       struct replayed_pages *pages, struct walrus_error *error)
{
    struct journal_contents contents = {0};
    int rc = journal_contents_read(io, &contents);
    bool holds_something = contents.byte_count > 0;
    *there = contents.there;
    if (rc == 0)
        rc = put_queue_ranges(io, &contents); /* first, because results must never stand without their record */
    if (rc == 0)
        rc = put_all(io, &contents, pages);
    *damage = contents.damage;
    journal_contents_free(&contents);
    bool awaits_report = damage->what && !pages;
    if (rc == 0 && holds_something && !awaits_report && !SABOTAGED(journal_kept))
        rc = damage->what ? journal_put_aside(io) : make_it_empty(io);
    if (rc == -ENOTSUP)
        return error_set(error, WALRUS_E_VERSION, 0,
                         "%s was written by a newer version of walrus; upgrade to use this log", JOURNAL_NAME);
    return rc < 0 ? error_system(error, rc, "replay the journal") : WALRUS_OK;
}

/* ---- in memory ---- */

struct overlaid_file {
    struct io_file file;
    struct io_file *below;
    size_t range_count;
    const struct kept_range *ranges[];
};

static ssize_t overlaid_read(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    const struct overlaid_file *overlaid = (struct overlaid_file *)file;
    ssize_t got = overlaid->below->ops->read(overlaid->below, buffer, size, offset);
    for (size_t i = 0; got > 0 && i < overlaid->range_count; i++) {
        const struct kept_range *range = overlaid->ranges[i];
        uint64_t from = max_u64(offset, range->offset);
        uint64_t to = min_u64(offset + (uint64_t)got, range->offset + range->length);
        if (from < to)
            memcpy((uint8_t *)buffer + (from - offset), range->bytes + (from - range->offset), to - from);
    }
    return got;
}

static int overlaid_next_data(struct io_file *file, uint64_t offset, uint64_t *data)
{
    const struct overlaid_file *overlaid = (struct overlaid_file *)file;
    int rc = overlaid->below->ops->next_data(overlaid->below, offset, data);
    for (size_t i = 0; (rc == 0 || rc == -ENXIO) && i < overlaid->range_count; i++) {
        const struct kept_range *range = overlaid->ranges[i];
        if (range->offset + range->length <= offset || (rc == 0 && *data <= range->offset))
            continue;
        *data = max_u64(offset, range->offset);
        rc = 0;
    }
    return rc;
}

static int overlaid_size(struct io_file *file, uint64_t *size)
{
    const struct overlaid_file *overlaid = (struct overlaid_file *)file;
    return overlaid->below->ops->size(overlaid->below, size);
}

static void overlaid_close(struct io_file *file)
{
    struct overlaid_file *overlaid = (struct overlaid_file *)file;
    overlaid->below->ops->close(overlaid->below);
    free(overlaid);
}

int journal_overlay(struct journal_contents *contents, uint64_t segment_id, struct io_file **file)
{
    static const struct io_ops ops = {
        .read = overlaid_read, .next_data = overlaid_next_data, .size = overlaid_size, .close = overlaid_close};
    uint8_t header[FILE_HEADER_BYTES];
    uint64_t size;
    if (contents->range_count == 0)
        return 0;
    int rc = io_read_padded(*file, header, sizeof(header), 0);
    if (rc == 0)
        rc = (*file)->ops->size(*file, &size);
    if (rc < 0 || !journal_contents_are_of(contents, segment_id, header))
        return rc;
    struct overlaid_file *made = malloc(sizeof(*made) + contents->range_count * sizeof(struct kept_range *));
    if (!made)
        return -ENOMEM;
    *made = (struct overlaid_file){.file.ops = &ops, .below = *file};
    for (size_t i = 0; rc >= 0 && i < contents->range_count; i++) {
        if (contents->ranges[i].segment_id != segment_id)
            continue;
        rc = kept_range_applies(contents, &contents->ranges[i], *file, size);
        if (rc > 0)
            made->ranges[made->range_count++] = &contents->ranges[i];
    }
    if (rc < 0) {
        free(made);
        return rc;
    }
    *file = &made->file;
    return 0;
}
