#include "store/files/cursor_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/file_header.h"
#include "store/files/must.h"

#define GROW_MIN_BYTES 4096u
#define GROW_MAX_BYTES 65536u
#define SLOTS_AHEAD 16u    /* the file grows before they are used */
#define WINDOW_SLOTS 4096u /* read at once when a log is opened: memory does not grow with the file */

void cursor_file_init(struct cursor_file *file, struct io *io, uint64_t log_id, struct sync_figures *figures)
{
    memset(file, 0, sizeof(*file));
    file->io = io;
    file->log_id = log_id;
    file->figures = figures;
    pthread_mutex_init(&file->lock, NULL);
}

void cursor_file_fini(struct cursor_file *file)
{
    if (file->file) {
        file->file->ops->close(file->file);
    }
    free(file->free_slots);
    free(file->unowned);
    pthread_mutex_destroy(&file->lock);
}

/* What says that there was a cursor: no copy of a slot looks like this, since its generation would have to be even and
 * odd. */
static int write_loss(struct io_file *file, uint64_t slot)
{
    uint8_t bytes[CURSOR_SLOT_BYTES];
    memset(bytes, 0xff, sizeof(bytes));
    return io_full_write_bytes(file, bytes, sizeof(bytes), cursor_slot_place(slot));
}

/* The file with its name is durable before a cursor in it counts. lost: it comes after one that was lost, and says so.
 */
static enum walrus_code create_locked(struct cursor_file *file, bool lost, struct walrus_error *error)
{
    static const uint8_t room[GROW_MIN_BYTES];
    struct io_file *made = NULL;
    int rc = file->io->ops->open(file->io, CURSOR_FILE_NAME, IO_CREATE, &made);
    if (rc < 0)
        return error_system(error, rc, "create %s", CURSOR_FILE_NAME);
    uint8_t header[FILE_HEADER_BYTES];
    file_header_encode(&(struct file_header){.kind = FILE_CURSORS,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = FORMAT_INCOMPATIBLE,
                                             .log_id = file->log_id,
                                             .created_ns = clock_realtime_ns()},
                       header);
    rc = io_full_write_bytes(made, header, sizeof(header), 0);
    if (rc == 0 && lost)
        rc = io_full_write_bytes(made, room, sizeof(room), cursor_slot_place(0));
    if (rc == 0 && lost)
        rc = write_loss(made, 0);
    if (rc == 0)
        rc = sync_figures_note_error(file->figures, made->ops->sync(made));
    if (rc == 0)
        rc = sync_figures_note_error(file->figures, file->io->ops->sync_directory(file->io));
    if (rc < 0) {
        made->ops->close(made);
        file->io->ops->unlink(file->io, CURSOR_FILE_NAME);
        return error_system(error, rc, "create %s", CURSOR_FILE_NAME);
    }
    file->file = made;
    file->next_slot = lost ? 1 : 0;
    file->slot_count = lost ? GROW_MIN_BYTES / CURSOR_SLOT_BYTES : 0;
    sync_point_init(&file->sync, made, file->figures);
    return file->created(file->context, error);
}

static enum walrus_code add_free_locked(struct cursor_file *file, uint64_t slot, uint64_t generation,
                                        struct walrus_error *error)
{
    if (!ARRAY_RESERVE(&file->free_slots, &file->free_capacity, file->free_count + 1))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "%s: out of memory", CURSOR_FILE_NAME);
    file->free_slots[file->free_count++] = (struct free_slot){slot, generation};
    return WALRUS_OK;
}

bool cursor_file_add_unowned(struct cursor_file *file, uint64_t slot)
{
    size_t count = atomic_load(&file->unowned_count);
    if (!ARRAY_RESERVE(&file->unowned, &file->unowned_capacity, count + 1))
        return false;
    file->unowned[count] = slot;
    atomic_store(&file->unowned_count, count + 1);
    return true;
}

struct loading {
    struct cursor_file *file;
    const struct cursor_witness *witness;
    cursor_slot_visit *visit;
    void *context;
};

/* Nobody can be found for the slot. Where it does not say so by itself, or will not go on saying so (what tells that a
 * blank one was written, or one that is cut off, is a mark), it says from now on that there was a cursor. */
static enum walrus_code keep_unowned(struct cursor_file *file, uint64_t slot, bool tells, struct walrus_error *error)
{
    if (!cursor_file_add_unowned(file, slot))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "%s: out of memory", CURSOR_FILE_NAME);
    int rc = tells ? 0 : write_loss(file->file, slot);
    return rc < 0 ? error_system(error, rc, "record a lost cursor in %s", CURSOR_FILE_NAME) : WALRUS_OK;
}

/* tells: the slot's own bytes say that it is damaged, and not only what the clean mark knows. */
static enum walrus_code load_slot(const struct loading *loading, uint64_t slot, const struct cursor_slot *content,
                                  bool tells, struct walrus_error *error)
{
    enum cursor_slot_use use = SLOT_UNUSED;
    bool holds = content->state != CURSOR_SLOT_DAMAGED;
    enum walrus_code code = WALRUS_OK;
    if (!holds || content->record.topic_id != 0)
        code = loading->visit(slot, content, loading->context, &use, error);
    if (code != WALRUS_OK || use == SLOT_USED)
        return code;
    if (holds && use == SLOT_UNUSED)
        return add_free_locked(loading->file, slot, content->record.generation, error);
    return keep_unowned(loading->file, slot, tells, error);
}

/* The slots of one window: the damaged ones, or the others. *damaged: whether there are any. */
static enum walrus_code load_window(const struct loading *loading, const uint8_t *bytes, uint64_t first_slot,
                                    size_t count, bool damaged_ones, bool *damaged, struct walrus_error *error)
{
    struct cursor_file *file = loading->file;
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        struct cursor_slot content;
        cursor_slot_decode(bytes + i * CURSOR_SLOT_BYTES, file->log_id, first_slot + i, &content);
        bool tells = content.state == CURSOR_SLOT_DAMAGED;
        cursor_witness_judge(loading->witness, file->changed, first_slot + i, &content);
        /* Nobody gets one that a power cut took while it was first written: another cut could mix what is there. */
        if (content.state == CURSOR_SLOT_BLANK && !content.torn)
            continue;
        file->next_slot = max_u64(file->next_slot, first_slot + i + 1);
        bool is_damaged = content.state == CURSOR_SLOT_DAMAGED;
        *damaged |= is_damaged;
        if (content.state != CURSOR_SLOT_BLANK && is_damaged == damaged_ones)
            code = load_slot(loading, first_slot + i, &content, tells, error);
    }
    return code;
}

/* Whose a damaged slot may be is told by whose the others are: those come first. */
static enum walrus_code load_slots(const struct loading *loading, uint64_t slot_count, struct walrus_error *error)
{
    struct cursor_file *file = loading->file;
    enum walrus_code code = WALRUS_OK;
    bool damaged = false;
    uint8_t *window = malloc(WINDOW_SLOTS * (size_t)CURSOR_SLOT_BYTES);
    if (!window)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "%s: out of memory", CURSOR_FILE_NAME);
    for (unsigned round = 0; round < 2 && (round == 0 || damaged); round++) {
        for (uint64_t first = 0; code == WALRUS_OK && first < slot_count; first += WINDOW_SLOTS) {
            size_t count = (size_t)min_u64(WINDOW_SLOTS, slot_count - first);
            int rc = io_read_padded(file->file, window, count * CURSOR_SLOT_BYTES, cursor_slot_place(first));
            code = rc < 0 ? error_system(error, rc, "read %s", CURSOR_FILE_NAME)
                          : load_window(loading, window, first, count, round == 1, &damaged, error);
        }
    }
    free(window);
    return code;
}

/* Without a valid header the slots still speak for themselves: their checksums know the log. */
static enum walrus_code check_version(struct cursor_file *file, struct walrus_error *error)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    int rc = io_read_padded(file->file, bytes, sizeof(bytes), 0);
    if (rc < 0)
        return error_system(error, rc, "read %s", CURSOR_FILE_NAME);
    if (file_header_decode(bytes, FILE_CURSORS, &header) == FILE_HEADER_VERSION)
        return error_set(error, WALRUS_E_VERSION, 0,
                         "%s was written by a newer version of walrus; upgrade to use this log", CURSOR_FILE_NAME);
    return WALRUS_OK;
}

/* Up to the first blank slot, or as many as there are. */
static int look_at_slots(struct io_file *file, uint64_t slot_count, struct cursor_witness *witness)
{
    uint8_t *window = malloc(WINDOW_SLOTS * (size_t)CURSOR_SLOT_BYTES);
    int rc = window ? 0 : -ENOMEM;
    *witness = (struct cursor_witness){0};
    while (rc == 0 && witness->slots < slot_count) {
        size_t count = (size_t)min_u64(WINDOW_SLOTS, slot_count - witness->slots);
        rc = io_read_padded(file, window, count * CURSOR_SLOT_BYTES, cursor_slot_place(witness->slots));
        if (rc == 0 && !cursor_witness_add(witness, window, count))
            break;
    }
    free(window);
    return rc;
}

enum walrus_code cursor_file_load(struct cursor_file *file, const struct mark_state *mark, cursor_slot_visit *visit,
                                  void *context, struct walrus_error *error)
{
    struct loading loading = {.file = file, .witness = &mark->cursors, .visit = visit, .context = context};
    struct io_file *opened = NULL;
    int rc = file->io->ops->open(file->io, CURSOR_FILE_NAME, 0, &opened);
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc < 0)
        return error_system(error, rc, "open %s", CURSOR_FILE_NAME);
    file->file = opened;
    sync_point_init(&file->sync, opened, file->figures);

    uint64_t size = 0;
    (void)opened->ops->drop_cache(opened, 0, 0);
    rc = opened->ops->size(opened, &size);
    if (rc < 0)
        return error_system(error, rc, "size of %s", CURSOR_FILE_NAME);
    uint64_t slot_count = cursor_slots_in(size);
    if (slot_count > CURSOR_SLOTS_MAX)
        return error_set(error, WALRUS_E_DAMAGED, 0, "%s is damaged: its size of %" PRIu64 " bytes is impossible",
                         CURSOR_FILE_NAME, size);
    enum walrus_code code = check_version(file, error);
    slot_count = cursor_slots_to_judge(&mark->cursors, size);
    file->changed = cursor_witness_misses(&mark->cursors, size);
    if (code == WALRUS_OK && mark->clean) {
        struct cursor_witness now;
        rc = look_at_slots(opened, mark->cursors.slots, &now);
        file->changed = now.slots != mark->cursors.slots || now.crc != mark->cursors.crc;
        code = rc < 0 ? error_system(error, rc, "read %s", CURSOR_FILE_NAME) : WALRUS_OK;
    }
    if (code == WALRUS_OK)
        code = load_slots(&loading, slot_count, error);
    file->slot_count = slot_count;
    /* What a reader of the cursors builds on from here survives a second crash. */
    if (code == WALRUS_OK) {
        sync_point_note_write(&file->sync);
        rc = sync_point_wait_all(&file->sync);
        if (rc < 0)
            code = error_system(error, rc, "sync %s", CURSOR_FILE_NAME);
    }
    return code;
}

/* Written zeros, so that a checkpoint overwrites and its sync needs no journal. */
static int grow_locked(struct cursor_file *file, uint64_t bytes)
{
    static const uint8_t zeros[GROW_MAX_BYTES];
    int rc = io_full_write_bytes(file->file, zeros, (size_t)bytes, cursor_slot_place(file->slot_count));
    if (rc == 0)
        file->slot_count += bytes / CURSOR_SLOT_BYTES;
    return rc;
}

static uint64_t slots_left_locked(const struct cursor_file *file)
{
    return file->free_count + file->slot_count - file->next_slot;
}

/* Succeeds if a slot is free afterwards. The file grows ahead as far as the disk has space. */
static enum walrus_code grow_ahead_locked(struct cursor_file *file, struct walrus_error *error)
{
    enum walrus_code code = file->file ? WALRUS_OK : create_locked(file, cursor_file_has_unowned(file), error);
    if (code != WALRUS_OK || slots_left_locked(file) > SLOTS_AHEAD)
        return code;
    uint64_t have = cursor_slot_place(file->slot_count) - CURSOR_FILE_FIRST_SLOT;
    int rc = grow_locked(file, max_u64(GROW_MIN_BYTES, min_u64(have, GROW_MAX_BYTES)));
    if (io_lacks_room(rc) && have > GROW_MIN_BYTES)
        rc = grow_locked(file, GROW_MIN_BYTES);
    if (rc == 0 || slots_left_locked(file) > 0)
        return WALRUS_OK;
    return error_system(error, rc, "grow %s", CURSOR_FILE_NAME);
}

void cursor_file_keep_room(struct cursor_file *file)
{
    pthread_mutex_lock(&file->lock);
    (void)grow_ahead_locked(file, NULL);
    pthread_mutex_unlock(&file->lock);
}

enum walrus_code cursor_file_take_slot(struct cursor_file *file, enum ballast_use use, uint64_t *slot,
                                       uint64_t *generation, struct walrus_error *error)
{
    struct ballast_draw draw = {file->io->ballast, use, GROW_MIN_BYTES, 0};
    enum walrus_code code;
    pthread_mutex_lock(&file->lock);
    do
        code = grow_ahead_locked(file, error);
    while (ballast_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code == WALRUS_OK && file->free_count > 0) {
        struct free_slot taken = file->free_slots[--file->free_count];
        *slot = taken.slot;
        *generation = taken.generation;
    } else if (code == WALRUS_OK) {
        MUST(file->next_slot < file->slot_count);
        *slot = file->next_slot++;
        *generation = 0;
    }
    pthread_mutex_unlock(&file->lock);
    return code;
}

void cursor_file_free_slot(struct cursor_file *file, uint64_t slot, uint64_t generation)
{
    pthread_mutex_lock(&file->lock);
    /* Out of memory: the slot stays unused until the next open. */
    (void)add_free_locked(file, slot, generation, NULL);
    pthread_mutex_unlock(&file->lock);
}

static int write_record(struct cursor_file *file, uint64_t slot, const struct cursor_record *record)
{
    uint8_t bytes[CURSOR_SLOT_BYTES];
    if (record->first) {
        cursor_slot_encode(record, file->log_id, slot, bytes);
        return io_full_write_bytes(file->file, bytes, sizeof(bytes), cursor_slot_place(slot));
    }
    cursor_copy_encode(record, file->log_id, slot, bytes);
    return io_full_write_bytes(file->file, bytes, CURSOR_COPY_BYTES,
                               cursor_slot_place(slot) + record->generation % 2 * CURSOR_COPY_BYTES);
}

bool cursor_file_put_back(struct cursor_file *file, uint64_t slot, const struct cursor_record *record)
{
    return write_record(file, slot, record) == 0;
}

enum walrus_code cursor_file_put(struct cursor_file *file, uint64_t slot, const struct cursor_record *record,
                                 uint64_t *ticket, struct walrus_error *error)
{
    int rc = sync_point_failed(&file->sync);
    if (rc == 0)
        rc = write_record(file, slot, record);
    if (rc < 0)
        return error_system(error, rc, "write %s", CURSOR_FILE_NAME);
    *ticket = sync_point_note_write(&file->sync);
    return WALRUS_OK;
}

enum walrus_code cursor_file_wait(struct cursor_file *file, uint64_t ticket, struct walrus_error *error)
{
    int rc = sync_point_wait(&file->sync, ticket);
    return rc < 0 ? error_system(error, rc, "write %s", CURSOR_FILE_NAME) : WALRUS_OK;
}

struct cursor_witness cursor_file_witness(struct cursor_file *file)
{
    struct cursor_witness witness = {0};
    pthread_mutex_lock(&file->lock);
    struct io_file *there = file->file;
    uint64_t slot_count = file->next_slot;
    pthread_mutex_unlock(&file->lock);
    if (!there || look_at_slots(there, slot_count, &witness) < 0)
        return (struct cursor_witness){0};
    /* Also what was seen, and is not counted among the writes yet. */
    sync_point_note_write(&file->sync);
    if (sync_point_wait_all(&file->sync) < 0)
        return (struct cursor_witness){0};
    return witness;
}

/* ---- what was lost ---- */

enum walrus_code cursor_file_note_loss(struct cursor_file *file, struct walrus_error *error)
{
    if (!cursor_file_add_unowned(file, 0))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "%s: out of memory", CURSOR_FILE_NAME);
    cursor_file_keep_room(file);
    return WALRUS_OK;
}

enum walrus_code cursor_file_forget_unowned(struct cursor_file *file, uint64_t *count, struct walrus_error *error)
{
    int rc = 0;
    pthread_mutex_lock(&file->lock);
    size_t unowned = atomic_load(&file->unowned_count);
    if (unowned > 0 && !file->file) {
        enum walrus_code code = create_locked(file, false, error);
        if (code == WALRUS_OK) {
            atomic_store(&file->unowned_count, 0);
            *count = unowned;
        }
        pthread_mutex_unlock(&file->lock);
        return code;
    }
    /* Free, and not blank: who finds it blank looks for the cursor that was there. */
    const struct cursor_record none = {.generation = 2, .first = true};
    for (size_t i = 0; rc == 0 && i < unowned; i++)
        rc = write_record(file, file->unowned[i], &none);
    if (rc == 0 && unowned > 0) {
        sync_point_note_write(&file->sync);
        rc = sync_point_wait_all(&file->sync);
    }
    if (rc == 0)
        atomic_store(&file->unowned_count, 0); /* the slots stay unused until the next open */
    pthread_mutex_unlock(&file->lock);
    if (rc < 0)
        return error_system(error, rc, "forget damaged cursors in %s", CURSOR_FILE_NAME);
    *count = unowned;
    return WALRUS_OK;
}
