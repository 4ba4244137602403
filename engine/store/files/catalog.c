#include "store/files/catalog.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/error.h"
#include "io/ballast.h"
#include "io/replace.h"

#define CATALOG_BYTES_MAX ((uint64_t)1 << 32)
#define SECTOR_BYTES 512u
#define PAGE_BYTES 4096u   /* what a file system writes at once of the file's end */
#define LOST_BYTES_MIN 16u /* no record has so many zeros in a row */

#define AHEAD_BYTES 4096u /* the file grows before they are used */
#define GROWTH_PAGES_MIN 2u
#define GROWTH_PAGES_MAX 16u

static void set_up(struct catalog *catalog, struct io *io, struct io_file *file, uint64_t log_id,
                   struct sync_figures *figures)
{
    memset(catalog, 0, sizeof(*catalog));
    catalog->io = io;
    catalog->file = file;
    catalog->log_id = log_id;
    catalog->end = catalog->room_end = FILE_HEADER_BYTES;
    catalog->next_number = 1;
    sync_point_init(&catalog->sync, file, figures);
    pthread_mutex_init(&catalog->lock, NULL);
}

/* A file with only a header, under the working name. */
static int create_new_file(struct io *io, uint64_t log_id, uint64_t created_ns, uint32_t features,
                           struct io_file **file)
{
    int rc = replace_begin(io, CATALOG_NEW_NAME, file);
    if (rc < 0)
        return rc;
    uint8_t header[FILE_HEADER_BYTES];
    file_header_encode(&(struct file_header){.kind = FILE_CATALOG,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = features,
                                             .log_id = log_id,
                                             .created_ns = created_ns},
                       header);
    rc = io_full_write_bytes(*file, header, sizeof(header), 0);
    if (rc < 0) {
        (*file)->ops->close(*file);
        (void)io->ops->unlink(io, CATALOG_NEW_NAME);
    }
    return rc;
}

static int write_first_record(struct io_file *file, uint64_t log_id, struct catalog_record *record)
{
    uint8_t bytes[CATALOG_RECORD_MAX];
    record->number = 1;
    return io_full_write_bytes(file, bytes, catalog_record_encode(record, log_id, bytes), FILE_HEADER_BYTES);
}

enum walrus_code catalog_create(struct io *io, uint64_t log_id, uint32_t features, struct catalog_record *first,
                                struct walrus_error *error)
{
    struct io_file *file = NULL;
    int rc = create_new_file(io, log_id, clock_realtime_ns(), FORMAT_INCOMPATIBLE | features, &file);
    if (rc == 0) {
        rc = first ? write_first_record(file, log_id, first) : 0;
        if (rc == 0)
            rc = replace_finish(io, file, CATALOG_NEW_NAME, CATALOG_NAME);
        file->ops->close(file);
    }
    return rc < 0 ? error_system(error, rc, "create %s", CATALOG_NAME) : WALRUS_OK;
}

/* What a sector has of a record lies in [from, to): whether a part of it at an edge of the sector is gone. */
static bool piece_is_lost(const uint8_t *bytes, uint64_t begin, uint64_t from, uint64_t to, uint64_t gap_end)
{
    uint64_t padded = round_up(to, 8), sector_end = min_u64(round_up(to, SECTOR_BYTES), gap_end);
    bool first_gone = from > begin && bytes_are_zero(bytes + from, (size_t)min_u64(8, to - from));
    /* Where a valid record stands right behind it, no edge says how far the zeros are its own. */
    bool is_followed = padded == gap_end && padded % SECTOR_BYTES != 0;
    uint64_t last = is_followed ? to - min_u64(LOST_BYTES_MIN, to - from) : (to - 1) / 8 * 8;
    return first_gone || bytes_are_zero(bytes + last, (size_t)(sector_end - last));
}

bool catalog_gap_is_lost(const uint8_t *bytes, uint64_t from, uint64_t to, uint64_t log_id)
{
    for (uint64_t at = from; at < to; at += 8) {
        if (catalog_record_is_near(bytes + at, (size_t)(to - at), log_id))
            return false;
    }
    if (bytes_are_zero(bytes + from, 8))
        return true;
    uint64_t end = min_u64(to, from + max_u64(catalog_record_claimed_bytes(bytes + from), 8));
    for (uint64_t at = from; at < end;) {
        uint64_t piece_end = min_u64(end, (at / SECTOR_BYTES + 1) * SECTOR_BYTES);
        if (piece_is_lost(bytes, from, at, piece_end, to))
            return true;
        at = piece_end;
    }
    return false;
}

/* ---- room ---- */

/* As what the record draws on the ballast. */
static enum ballast_use use_of(enum catalog_record_type type)
{
    switch (type) {
    case CATALOG_TOPIC_DELETED:
    case CATALOG_NAMESPACE_REMOVED:
    case CATALOG_SEGMENT_REMOVED:
    case CATALOG_CURSORS_CREATED:
    case CATALOG_GROUP_DELETED:
    case CATALOG_TOPIC_TRIMMED:
    case CATALOG_NAME_LEFT: /* these two can precede a deletion */
    case CATALOG_ENTRIES_UNREAD:
        return BALLAST_FOR_REMOVAL;
    case CATALOG_SEGMENT_CREATED: /* the file may be for a pack */
    case CATALOG_CHANGED:
    case CATALOG_LOG_CHANGED:
    case CATALOG_TOPIC_RESTORED:
    case CATALOG_GROUP_CHANGED:
        return BALLAST_FOR_CONSUMER;
    default:
        return BALLAST_FOR_NAME;
    }
}

/* Written, not reserved: an append then overwrites, and what it overwrites are zeros. */
static int grow_locked(struct catalog *catalog, uint64_t pages)
{
    static const uint8_t zeros[PAGE_BYTES];
    struct iovec iov[GROWTH_PAGES_MAX + 1];
    uint64_t until = round_up(catalog->room_end, PAGE_BYTES) + pages * PAGE_BYTES;
    int count = 0;
    for (uint64_t at = catalog->room_end; at < until;) {
        size_t part = (size_t)(PAGE_BYTES - at % PAGE_BYTES);
        iov[count++] = (struct iovec){.iov_base = (void *)(uintptr_t)zeros, .iov_len = part};
        at += part;
    }
    int rc = io_full_write(catalog->file, iov, count, catalog->room_end);
    if (rc == 0)
        catalog->room_end = until;
    return rc;
}

int catalog_add_room(struct io_file *file, uint64_t end)
{
    static const uint8_t zeros[AHEAD_BYTES + PAGE_BYTES];
    int rc = io_full_write_bytes(file, zeros, (size_t)(round_up(end + AHEAD_BYTES, PAGE_BYTES) - end), end);
    return io_lacks_room(rc) ? 0 : rc;
}

static int grow_ahead_locked(struct catalog *catalog, size_t bytes)
{
    if (catalog->end + bytes + AHEAD_BYTES <= catalog->room_end)
        return 0;
    return grow_locked(catalog, max_u64(GROWTH_PAGES_MIN, min_u64(catalog->end / PAGE_BYTES, GROWTH_PAGES_MAX)));
}

/*
 * Succeeds if the record fits afterwards. What is written ahead is for the more urgent uses, so a record that makes the
 * log grow must leave it.
 */
static int make_room_locked(struct catalog *catalog, size_t bytes, enum ballast_use use)
{
    struct ballast_draw draw = {catalog->io->ballast, use, PAGE_BYTES, 0};
    int rc = grow_ahead_locked(catalog, bytes);
    if (rc == 0)
        return rc;
    const uint64_t end = catalog->end + bytes + (use == BALLAST_FOR_NAME ? AHEAD_BYTES : 0);
    do
        rc = end > catalog->room_end ? grow_locked(catalog, round_up(end - catalog->room_end, PAGE_BYTES) / PAGE_BYTES) : 0;
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

void catalog_keep_room(struct catalog *catalog)
{
    pthread_mutex_lock(&catalog->lock);
    if (sync_point_failed(&catalog->sync) == 0)
        (void)grow_ahead_locked(catalog, 0);
    pthread_mutex_unlock(&catalog->lock);
}

/* ---- opening ---- */

uint64_t catalog_changed_before(const uint8_t *bytes, uint64_t size, const struct file_header *header,
                                const struct mark_summary *said)
{
    if (!said || said->catalog_created_ns != header->created_ns || said->catalog_bytes < FILE_HEADER_BYTES)
        return 0;
    bool same =
        size >= said->catalog_bytes &&
        crc32c(0, bytes + FILE_HEADER_BYTES, (size_t)(said->catalog_bytes - FILE_HEADER_BYTES)) == said->catalog_crc;
    return same ? 0 : said->catalog_bytes;
}

/* Hands out valid records wherever they stand: each says a thing of its own, so one damaged record hides no other.
 * durable_end: no gap before it is a power cut's. */
static enum walrus_code read_records(struct catalog *catalog, const uint8_t *bytes, uint64_t size, uint64_t durable_end,
                                     enum walrus_code (*visit)(const struct catalog_record *record, void *context,
                                                               struct walrus_error *error),
                                     void *context, struct catalog_contents *contents, struct walrus_error *error)
{
    struct catalog_record record;
    uint64_t gap = 0; /* where the valid records stopped, while they have */
    for (uint64_t at = FILE_HEADER_BYTES; at + CATALOG_RECORD_HEADER <= size;) {
        size_t taken = catalog_record_decode(bytes + at, (size_t)(size - at), catalog->log_id, &record);
        if (taken == 0) {
            gap = gap ? gap : at;
            at += 8;
            continue;
        }
        if (gap && (gap < durable_end || !catalog_gap_is_lost(bytes, gap, at, catalog->log_id))) {
            contents->damage_place = contents->damages++ == 0 ? gap : contents->damage_place;
        }
        gap = 0;
        contents->record_count++;
        /* One that stood elsewhere: what it changed may have changed again since. */
        bool misplaced = record.number < catalog->next_number;
        if (misplaced)
            contents->damage_place = contents->damages++ == 0 ? at : contents->damage_place;
        catalog->next_number = max_u64(catalog->next_number, record.number + 1);
        enum walrus_code code =
            misplaced && catalog_record_changes(&record) ? WALRUS_OK : visit(&record, context, error);
        if (code != WALRUS_OK)
            return code;
        at += taken;
        catalog->end = at;
    }
    catalog->crc = crc32c(0, bytes + FILE_HEADER_BYTES, (size_t)(catalog->end - FILE_HEADER_BYTES));
    /* Each record holds, and yet they are not those that the mark tells of. That they end too soon is another matter.
     */
    if (contents->damages == 0 && durable_end > 0 && catalog->end >= durable_end) {
        contents->damages = 1;
        contents->damage_place = FILE_HEADER_BYTES;
    }
    return WALRUS_OK;
}

/* A write that failed before the log was closed may have left something where the next record goes. */
static void note_leftovers(struct catalog *catalog, const uint8_t *bytes, uint64_t size)
{
    uint64_t until = min_u64(size, catalog->end + CATALOG_RECORD_MAX);
    if (until > catalog->end && !bytes_are_zero(bytes + catalog->end, (size_t)(until - catalog->end)))
        catalog->failed_end = until;
}

enum walrus_code
catalog_open(struct catalog *catalog, struct io *io, struct sync_figures *figures, const struct mark_summary *said,
             enum walrus_code (*visit)(const struct catalog_record *record, void *context, struct walrus_error *error),
             void *context, struct catalog_contents *contents, struct walrus_error *error)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, CATALOG_NAME, 0, &file);
    if (rc == -ENOENT)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "no %s", CATALOG_NAME);
    if (rc < 0)
        return error_system(error, rc, "open %s", CATALOG_NAME);

    memset(contents, 0, sizeof(*contents));
    enum walrus_code code = WALRUS_OK;
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    struct file_header header;
    (void)file->ops->drop_cache(file, 0, 0);
    rc = file->ops->size(file, &size);
    if (rc == 0 && size > CATALOG_BYTES_MAX)
        code = error_set(error, WALRUS_E_DAMAGED, 0, "%s is damaged: its size of %" PRIu64 " bytes is impossible",
                         CATALOG_NAME, size);
    if (rc == 0 && code == WALRUS_OK) {
        size = round_up(max_u64(size, FILE_HEADER_BYTES), 8); /* the last record may lack what only fills it up */
        bytes = malloc(size);
        rc = bytes ? io_read_padded(file, bytes, size, 0) : -ENOMEM;
    }
    if (rc < 0)
        code = error_system(error, rc, "read %s", CATALOG_NAME);
    if (code == WALRUS_OK) {
        switch (file_header_decode(bytes, FILE_CATALOG, &header)) {
        case FILE_HEADER_OK:
            set_up(catalog, io, file, header.log_id, figures);
            catalog->room_end = size;
            catalog->created_ns = header.created_ns;
            catalog->features = header.incompatible;
            code = read_records(catalog, bytes, size, catalog_changed_before(bytes, size, &header, said), visit,
                                context, contents, error);
            catalog->damaged = contents->damages > 0;
            note_leftovers(catalog, bytes, size);
            if (code != WALRUS_OK)
                catalog_close(catalog);
            file = code == WALRUS_OK ? file : NULL;
            break;
        case FILE_HEADER_VERSION:
            code = error_set(error, WALRUS_E_VERSION, 0,
                             "%s was written by a newer version of walrus; upgrade to use this log", CATALOG_NAME);
            break;
        default:
            code = error_set(error, WALRUS_E_DAMAGED, 0, "%s: damaged file header; run `walrus check --repair`",
                             CATALOG_NAME);
            break;
        }
    }
    free(bytes);
    if (code != WALRUS_OK && file)
        file->ops->close(file);
    return code;
}

enum walrus_code catalog_clear_tail(struct catalog *catalog, struct walrus_error *error)
{
    static const uint8_t zeros[PAGE_BYTES];
    uint64_t size = 0;
    struct io_file *file = catalog->file;
    int rc = file->ops->size(file, &size);
    uint64_t until = round_up(max_u64(size, catalog->end), PAGE_BYTES);
    catalog->room_end = until;
    for (uint64_t at = catalog->end; rc == 0 && at < until;) {
        size_t part = (size_t)min_u64(PAGE_BYTES - at % PAGE_BYTES, until - at);
        rc = io_full_write_bytes(file, zeros, part, at);
        if (io_lacks_room(rc)) {
            rc = 0; /* a hole, so nothing stands there; and a full disk can be opened */
            catalog->room_end = min_u64(catalog->room_end, at);
        }
        at += part;
    }
    if (rc < 0)
        return error_system(error, rc, "clear the end of %s", CATALOG_NAME);
    enum walrus_code code = catalog_wait(catalog, sync_point_note_write(&catalog->sync), error);
    if (code != WALRUS_OK)
        return code;
    catalog->failed_end = 0;
    uint64_t enough = round_up(catalog->end + AHEAD_BYTES, PAGE_BYTES);
    if (until <= enough)
        return WALRUS_OK;
    catalog->room_end = min_u64(catalog->room_end, enough);
    rc = file->ops->truncate(file, enough);
    if (rc == 0 || io_lacks_room(rc)) /* a btrfs quota refuses even this, and the zeros do no harm */
        return WALRUS_OK;
    return error_system(error, rc, "truncate %s", CATALOG_NAME);
}

void catalog_close(struct catalog *catalog)
{
    catalog->file->ops->close(catalog->file);
    catalog->file = NULL; /* who closes the log after a failed open looks here */
    pthread_mutex_destroy(&catalog->lock);
}

/* What a failed write left goes durably before anything stands behind it. Else a power cut could show it again beneath
 * a record that was torn there, and a gap with other things than zeros in it is damage. */
static int clear_failed_locked(struct catalog *catalog)
{
    static const uint8_t zeros[CATALOG_RECORD_MAX];
    uint64_t size = 0;
    if (catalog->failed_end == 0)
        return 0;
    int rc = catalog->file->ops->size(catalog->file, &size);
    uint64_t until = min_u64(size, catalog->failed_end);
    if (rc == 0 && until > catalog->end)
        rc = io_full_write_bytes(catalog->file, zeros, (size_t)(until - catalog->end), catalog->end);
    if (rc == 0)
        rc = sync_point_wait(&catalog->sync, sync_point_note_write(&catalog->sync));
    if (rc == 0)
        catalog->failed_end = 0;
    return rc;
}

enum walrus_code catalog_append(struct catalog *catalog, struct catalog_record *record, uint64_t *ticket,
                                struct walrus_error *error)
{
    uint8_t bytes[CATALOG_RECORD_MAX];
    enum ballast_use use = use_of(record->type);
    if (use == BALLAST_FOR_NAME)
        ballast_fill(catalog->io->ballast);
    pthread_mutex_lock(&catalog->lock);
    int rc = sync_point_failed(&catalog->sync);
    if (rc < 0) {
        pthread_mutex_unlock(&catalog->lock);
        return error_set(error, WALRUS_E_REFUSED, 0, "%s: cannot change names or settings: %s", CATALOG_NAME,
                         sync_figures_refusal(catalog->sync.figures));
    }
    record->number = catalog->next_number;
    size_t size = catalog_record_encode(record, catalog->log_id, bytes);
    rc = make_room_locked(catalog, size, use);
    if (rc < 0) {
        pthread_mutex_unlock(&catalog->lock);
        return error_system(error, rc, "grow %s", CATALOG_NAME);
    }
    rc = clear_failed_locked(catalog);
    if (rc == 0) {
        rc = io_full_write_bytes(catalog->file, bytes, size, catalog->end);
        catalog->failed_end = rc < 0 ? catalog->end + size : 0;
    }
    if (rc == 0) {
        catalog->end += size;
        catalog->crc = crc32c(catalog->crc, bytes, size);
        catalog->room_end = max_u64(catalog->room_end, catalog->end);
        catalog->next_number++;
        *ticket = sync_point_note_write(&catalog->sync);
    } else {
        /* Nor may the next open find it whole, if this is the last that happens to the file: it was refused. */
        static const uint8_t nothing[CATALOG_RECORD_HEADER];
        (void)io_full_write_bytes(catalog->file, nothing, sizeof(nothing), catalog->end);
    }
    pthread_mutex_unlock(&catalog->lock);
    return rc < 0 ? error_system(error, rc, "write %s", CATALOG_NAME) : WALRUS_OK;
}

enum walrus_code catalog_wait(struct catalog *catalog, uint64_t ticket, struct walrus_error *error)
{
    int rc = sync_point_wait(&catalog->sync, ticket);
    return rc < 0 ? error_system(error, rc, "sync %s", CATALOG_NAME) : WALRUS_OK;
}

/* Copies the records, and writes as much room after them as the old file has. */
static int copy_locked(struct catalog *catalog, struct io_file *to)
{
    uint8_t page[PAGE_BYTES];
    int rc = 0;
    for (uint64_t at = FILE_HEADER_BYTES; rc == 0 && at < catalog->room_end;) {
        size_t size = (size_t)min_u64(PAGE_BYTES - at % PAGE_BYTES, catalog->room_end - at);
        memset(page, 0, size);
        if (at < catalog->end)
            rc = io_read_padded(catalog->file, page, (size_t)min_u64(size, catalog->end - at), at);
        if (rc == 0)
            rc = io_full_write_bytes(to, page, size, at);
        at += size;
    }
    return rc == 0 ? to->ops->sync(to) : rc;
}

static int replace_header_locked(struct catalog *catalog, uint32_t features)
{
    struct io *io = catalog->io;
    struct io_file *file = NULL;
    /* Until the rename is durable a crash leaves either file, so each must hold every record. */
    int rc = sync_point_wait_all(&catalog->sync);
    if (rc == 0)
        rc = create_new_file(io, catalog->log_id, catalog->created_ns, features, &file);
    if (rc < 0)
        return rc;
    rc = copy_locked(catalog, file);
    if (rc == 0)
        rc = io->ops->rename(io, CATALOG_NEW_NAME, CATALOG_NAME);
    if (rc < 0) {
        file->ops->close(file);
        (void)io->ops->unlink(io, CATALOG_NEW_NAME);
        return rc;
    }
    sync_point_replace_file(&catalog->sync, file);
    catalog->file->ops->close(catalog->file);
    catalog->file = file;
    catalog->failed_end = 0;
    rc = sync_figures_note_error(catalog->sync.figures, io->ops->sync_directory(io));
    if (rc < 0)
        atomic_store(&catalog->sync.failed, rc); /* a record in this file could vanish with its name */
    else
        catalog->features = features;
    return rc;
}

enum walrus_code catalog_require(struct catalog *catalog, uint32_t feature, struct walrus_error *error)
{
    pthread_mutex_lock(&catalog->lock);
    /* The copy frees the space of its original, so the ballast gets back what it lends. */
    struct ballast_draw draw = {catalog->io->ballast, BALLAST_FOR_CONSUMER, catalog->room_end, 0};
    int rc;
    do
        rc = (catalog->features & feature) ? 0 : replace_header_locked(catalog, catalog->features | feature);
    while (ballast_retry(&draw, io_lacks_room(rc) && sync_point_failed(&catalog->sync) == 0));
    pthread_mutex_unlock(&catalog->lock);
    return rc < 0 ? error_system(error, rc, "replace %s", CATALOG_NAME) : WALRUS_OK;
}

enum walrus_code catalog_rewrite(struct catalog *catalog, uint32_t features,
                                 enum walrus_code (*emit)(struct catalog *into, void *context,
                                                          struct walrus_error *error),
                                 void *context, struct walrus_error *error)
{
    struct io_file *file = NULL;
    uint64_t created_ns = max_u64(clock_realtime_ns(), catalog->created_ns + 1); /* tells it from the old one */
    int rc = create_new_file(catalog->io, catalog->log_id, created_ns, features, &file);
    if (rc < 0)
        return error_system(error, rc, "create %s", CATALOG_NEW_NAME);
    struct catalog fresh;
    set_up(&fresh, catalog->io, file, catalog->log_id, catalog->sync.figures);
    enum walrus_code code = emit(&fresh, context, error);
    if (code == WALRUS_OK) {
        rc = replace_finish(catalog->io, file, CATALOG_NEW_NAME, CATALOG_NAME);
        if (rc < 0)
            code = error_system(error, rc, "replace %s", CATALOG_NAME);
    }
    if (code != WALRUS_OK) {
        catalog_close(&fresh);
        (void)catalog->io->ops->unlink(catalog->io, CATALOG_NEW_NAME);
        return code;
    }
    catalog->file->ops->close(catalog->file);
    catalog->file = file;
    catalog->sync.file = file;
    catalog->end = fresh.end;
    catalog->room_end = fresh.room_end;
    catalog->next_number = fresh.next_number;
    catalog->failed_end = 0;
    catalog->crc = fresh.crc;
    catalog->created_ns = created_ns;
    catalog->features = features;
    catalog->damaged = false;
    pthread_mutex_destroy(&fresh.lock);
    return WALRUS_OK;
}
