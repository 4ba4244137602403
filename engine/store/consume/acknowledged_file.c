#include "store/consume/acknowledged_file.h"

#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/acknowledged_record.h"
#include "format/file_header.h"
#include "store/consume/queue_state.h"
#include "store/state/log_state.h"

#define RECORDS_MAX ((size_t)1 << 20) /* what is more comes again */
#define FILE_BYTES_MAX (FILE_HEADER_BYTES + RECORDS_MAX * ACKNOWLEDGED_RECORD_BYTES)

static void apply(struct walrus_log *log, const struct acknowledged_record *record)
{
    struct cursor_key key = {record->topic_id, record->group_id};
    struct group_cursor *cursor = (struct group_cursor *)group_table_find_cursor(log_groups(log), key);
    if (!cursor || !atomic_load(&cursor->exists) || cursor->checkpoint.generation != record->generation ||
        record->end > cursor->topic->writer.next_sequence)
        return;
    struct queue_record done = {.kind = QUEUE_DONE, .range = {record->first, record->end, 0}};
    if (!claims_apply(&cursor->claims, &done))
        return;
    queue_state_note_done_locked(cursor, record->first, record->end);
    cursor->queue.claims_changed = true;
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

enum walrus_code acknowledged_file_load(struct walrus_log *log, struct walrus_error *error)
{
    struct io *io = log->io;
    uint64_t log_id = log->log_id, size = 0;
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
    if (rc == -ENOENT) { /* the open failed before it could find that there is no file */
        free(bytes);
        return WALRUS_OK;
    }
    if (rc == 0)
        rc = io->ops->sync_directory(io);
    if (rc == 0 && size >= FILE_HEADER_BYTES &&
        file_header_decode(bytes, FILE_ACKNOWLEDGED, &header) == FILE_HEADER_OK && header.log_id == log_id) {
        for (uint64_t at = FILE_HEADER_BYTES; at + ACKNOWLEDGED_RECORD_BYTES <= size; at += ACKNOWLEDGED_RECORD_BYTES) {
            if (!acknowledged_record_decode(bytes + at, log_id, &record))
                break;
            apply(log, &record);
        }
    }
    free(bytes);
    return rc < 0 ? error_system(error, rc, "remove %s", ACKNOWLEDGED_NAME) : WALRUS_OK;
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
