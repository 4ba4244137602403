#include "store/files/position_file.h"

#include <errno.h>
#include <stdatomic.h>

#include "store/files/sabotage.h"

void position_file_init(struct position_file *positions, struct io *io, uint64_t log_id)
{
    *positions = (struct position_file){.io = io, .log_id = log_id};
    pthread_mutex_init(&positions->lock, NULL);
}

static bool close_file(struct position_file *positions)
{
    struct io_file *file = atomic_exchange(&positions->file, NULL);
    if (file)
        file->ops->close(file);
    return file != NULL;
}

void position_file_fini(struct position_file *positions)
{
    (void)close_file(positions);
    pthread_mutex_destroy(&positions->lock);
}

static int open_file(struct position_file *positions, unsigned flags)
{
    struct io_file *file = NULL;
    int rc = positions->io->ops->open(positions->io, POSITION_FILE_NAME, flags, &file);
    if (rc == 0)
        atomic_store(&positions->file, file);
    return rc;
}

int position_file_load(struct position_file *positions)
{
    int rc = open_file(positions, 0);
    return rc == -ENOENT ? 0 : rc;
}

/* A file that stays, or that a power cut brings back, does no harm: its records name slot versions that are gone. */
void position_file_remove(struct position_file *positions)
{
    if (close_file(positions))
        (void)positions->io->ops->unlink(positions->io, POSITION_FILE_NAME);
}

static struct io_file *create_file(struct position_file *positions)
{
    pthread_mutex_lock(&positions->lock);
    if (!atomic_load(&positions->file) && open_file(positions, IO_CREATE) == -EEXIST)
        (void)open_file(positions, 0);
    pthread_mutex_unlock(&positions->lock);
    return atomic_load(&positions->file);
}

bool position_file_put(struct position_file *positions, uint64_t slot, struct position_record record)
{
    uint8_t bytes[POSITION_RECORD_BYTES];
    struct io_file *file = atomic_load(&positions->file);
    if (!file)
        file = create_file(positions);
    record.cache_id = positions->io->cache_id;
    record.cache_tag = positions->io->cache_tag;
    position_record_encode(&record, positions->log_id, slot, bytes);
    return file && io_full_write_bytes(file, bytes, sizeof(bytes), slot * POSITION_RECORD_BYTES) == 0;
}

/* The tag decides only in a container that hides the kernel's boot id. */
static bool is_of_present_cache(const struct position_record *record, const struct io *io)
{
    if (io->cache_id != 0)
        return record->cache_id == io->cache_id;
    return io->cache_tag != 0 && record->cache_tag == io->cache_tag;
}

int position_file_correct(struct position_file *positions, uint64_t slot, struct cursor_record *copy)
{
    uint8_t bytes[POSITION_RECORD_BYTES];
    struct position_record record;
    struct io_file *file = atomic_load(&positions->file);
    if (!file || SABOTAGED(positions_ignored))
        return 0;
    int rc = io_read_padded(file, bytes, sizeof(bytes), slot * POSITION_RECORD_BYTES);
    if (rc < 0)
        return rc;
    if (!position_record_decode(bytes, positions->log_id, slot, &record) || !position_record_corrects(&record, copy))
        return 0;
    /*
     * The file is never synced. Once the page cache is lost, the record may be older than the last read, and going back
     * to it would deliver entries twice.
     */
    if (!is_of_present_cache(&record, positions->io) && !SABOTAGED(positions_outlive_cache))
        return 0;
    copy->sequence = record.sequence;
    copy->offset = record.offset;
    return 1;
}

int position_file_correct_all(struct position_file *positions, uint8_t *bytes, uint64_t size)
{
    for (uint64_t slot = 0; atomic_load(&positions->file) && cursor_slot_place(slot + 1) <= size; slot++) {
        struct cursor_slot content;
        uint8_t *place = bytes + cursor_slot_place(slot);
        cursor_slot_decode(place, positions->log_id, slot, &content);
        int rc = content.state == CURSOR_SLOT_VALID ? position_file_correct(positions, slot, &content.record) : 0;
        if (rc < 0)
            return rc;
        if (rc > 0)
            cursor_slot_encode(&content.record, positions->log_id, slot, place);
    }
    return 0;
}
