#include "store/consume/acknowledged_file.h"

#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/acknowledged_record.h"
#include "format/file_header.h"
#include "store/consume/group_cursor.h"
#include "store/log/recovery.h"

#define RECORDS_MAX ((size_t)1 << 20) /* what is more comes again */
#define FILE_BYTES_MAX (FILE_HEADER_BYTES + RECORDS_MAX * ACKNOWLEDGED_RECORD_BYTES)

/* ---- writing ---- */

struct writer {
    uint64_t log_id;
    uint8_t *bytes;
    size_t used, capacity;
    struct acknowledged_record next; /* from next.first on nothing is outstanding, as far as is known; 0: not begun */
};

static void add_until(struct writer *writer, uint64_t end)
{
    writer->next.end = end;
    if (writer->next.first == 0 || writer->next.first >= end)
        return;
    if (writer->used + ACKNOWLEDGED_RECORD_BYTES > writer->capacity) {
        size_t capacity = writer->capacity * 2;
        uint8_t *grown = capacity <= 2 * FILE_BYTES_MAX ? realloc(writer->bytes, capacity) : NULL;
        if (!grown)
            return;
        writer->bytes = grown;
        writer->capacity = capacity;
    }
    if (writer->used + ACKNOWLEDGED_RECORD_BYTES > FILE_BYTES_MAX)
        return;
    acknowledged_record_encode(&writer->next, writer->log_id, writer->bytes + writer->used);
    writer->used += ACKNOWLEDGED_RECORD_BYTES;
}

static void pass_outstanding(struct outstanding_range *range, void *context)
{
    struct writer *writer = context;
    add_until(writer, range->first);
    writer->next.first = range->end;
}

static enum walrus_code add_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct writer *writer = context;
    (void)error;
    for (struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next) {
        if (!cursor->outstanding.root || !atomic_load(&cursor->exists) || atomic_load(&cursor->group->deleted))
            continue;
        writer->next = (struct acknowledged_record){
            .topic_id = topic->id, .group_id = cursor->group->id, .generation = cursor->generation};
        outstanding_each(&cursor->outstanding, pass_outstanding, writer);
        add_until(writer, cursor->position.sequence);
    }
    return WALRUS_OK;
}

static int write_file(struct walrus_log *log, const struct writer *writer)
{
    struct io *io = log->io;
    struct io_file *file = NULL;
    int rc = io->ops->open(io, ACKNOWLEDGED_NAME, IO_CREATE, &file);
    if (rc < 0)
        return rc;
    rc = io_full_write_bytes(file, writer->bytes, writer->used, 0);
    if (rc == 0)
        rc = sync_figures_note_error(&log->syncs, file->ops->sync(file));
    file->ops->close(file);
    return rc == 0 ? sync_figures_note_error(&log->syncs, io->ops->sync_directory(io)) : rc;
}

void acknowledged_file_write(struct walrus_log *log)
{
    struct writer writer = {.log_id = log->log_id, .used = FILE_HEADER_BYTES, .capacity = 4096};
    writer.bytes = malloc(writer.capacity);
    if (!writer.bytes)
        return;
    file_header_encode(&(struct file_header){.kind = FILE_ACKNOWLEDGED,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = FORMAT_INCOMPATIBLE,
                                             .log_id = log->log_id,
                                             .created_ns = clock_realtime_ns()},
                       writer.bytes);
    (void)topic_table_each(&log->names, add_topic, &writer, NULL);
    if (writer.used > FILE_HEADER_BYTES && write_file(log, &writer) < 0)
        (void)log->io->ops->unlink(log->io, ACKNOWLEDGED_NAME);
    free(writer.bytes);
}

/* ---- taking ---- */

static struct group_cursor *cursor_of(struct recovery *recovery, const struct acknowledged_record *record)
{
    const struct found_node *node = recovery_find_node(recovery, record->topic_id);
    struct group_cursor *cursor = node && node->topic ? node->topic->cursors : NULL;
    while (cursor && cursor->group->id != record->group_id)
        cursor = cursor->next;
    return cursor;
}

/* What lies between the cursor and a record is to be handed out again, but for what a repair has given up: nothing that
 * is outstanding has a gap in it. False, with nothing done: out of memory. */
static bool give_back(struct group_cursor *cursor, uint64_t first, uint64_t end)
{
    struct holder nobody = {0};
    const struct gap_list *gaps = &cursor->topic->gaps;
    uint64_t offset;
    for (uint64_t at = first; at < end;) {
        if (gaps_pass(gaps, &at, &offset))
            continue;
        const struct entry_gap *gap = gaps_behind(gaps, at);
        uint64_t until = gap ? min_u64(gap->first_sequence, end) : end;
        struct outstanding_span span = {at, until, OFFSET_UNKNOWN, OFFSET_UNKNOWN};
        if (!outstanding_add(&cursor->outstanding, &span, &nobody, NO_LEASE)) {
            outstanding_remove(&cursor->outstanding, first, end);
            return false;
        }
        at = until;
    }
    outstanding_release(&cursor->outstanding, &nobody);
    return true;
}

static void apply(struct group_cursor *cursor, const struct acknowledged_record *record)
{
    uint64_t at = cursor->position.sequence; /* the topic may begin later than it did */
    if (!atomic_load(&cursor->exists) || cursor->generation != record->generation || record->end <= at ||
        record->end > cursor->topic->next_sequence)
        return;
    if (give_back(cursor, at, record->first))
        cursor->position = (struct walrus_position){.sequence = record->end};
}

static int read_file(struct io *io, uint8_t **bytes, uint64_t *size)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, ACKNOWLEDGED_NAME, IO_READ_ONLY, &file);
    if (rc < 0)
        return rc;
    rc = file->ops->size(file, size);
    *size = min_u64(*size, FILE_BYTES_MAX);
    *bytes = rc == 0 ? malloc((size_t)*size + 1) : NULL;
    if (rc == 0)
        rc = *bytes ? io_read_padded(file, *bytes, (size_t)*size, 0) : -ENOMEM;
    file->ops->close(file);
    return rc;
}

enum walrus_code acknowledged_file_take(struct recovery *recovery, struct walrus_error *error)
{
    struct io *io = recovery->log->io;
    uint64_t log_id = recovery->log->log_id, size = 0;
    uint8_t *bytes = NULL;
    struct file_header header;
    struct acknowledged_record record;
    int rc = read_file(io, &bytes, &size);
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc < 0)
        size = 0; /* then it says nothing */
    /* Durably, since groups may be set back from now on. */
    rc = io->ops->unlink(io, ACKNOWLEDGED_NAME);
    if (rc == 0)
        rc = io->ops->sync_directory(io);
    if (rc == 0 && size >= FILE_HEADER_BYTES &&
        file_header_decode(bytes, FILE_ACKNOWLEDGED, &header) == FILE_HEADER_OK && header.log_id == log_id) {
        for (uint64_t at = FILE_HEADER_BYTES; at + ACKNOWLEDGED_RECORD_BYTES <= size; at += ACKNOWLEDGED_RECORD_BYTES) {
            if (!acknowledged_record_decode(bytes + at, log_id, &record))
                break;
            struct group_cursor *cursor = cursor_of(recovery, &record);
            if (cursor)
                apply(cursor, &record);
        }
    }
    free(bytes);
    return rc < 0 ? error_system(error, rc, "take %s", ACKNOWLEDGED_NAME) : WALRUS_OK;
}

enum walrus_code acknowledged_file_check(struct io *io, struct walrus_error *error)
{
    struct io_file *file = NULL;
    int rc = io->ops->open(io, ACKNOWLEDGED_NAME, IO_READ_ONLY, &file);
    if (rc == 0)
        file->ops->close(file);
    bool can_go = rc == 0 || rc == -ENOENT || rc == -ELOOP || rc == -EMLINK || rc == -EMEDIUMTYPE;
    return can_go ? WALRUS_OK : error_system(error, rc, "open %s", ACKNOWLEDGED_NAME);
}
