#include "store/files/notes.h"

#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/file_header.h"
#include "io/ballast.h"
#include "io/drawing.h"
#include "store/files/rollback.h"

#define CHANGE_BYTES_MAX ((size_t)1 << 20)
#define COMPACT_MIN_BYTES 65536U
#define COMPACT_FACTOR 3U

struct stored_note {
    struct note_key key;
    UT_hash_handle hh;
    uint8_t record[];
};

void notes_init(struct notes *notes, struct io *io, struct sync_figures *figures, bool is_replica)
{
    *notes = (struct notes){.io = io, .figures = figures, .is_replica = is_replica, .has_all_changes = !is_replica};
    pthread_mutex_init(&notes->sync_lock, NULL);
    pthread_mutex_init(&notes->lock, NULL);
}

static void close_file(struct notes *notes)
{
    if (notes->file)
        notes->file->ops->close(notes->file);
    notes->file = NULL;
}

void notes_fini(struct notes *notes)
{
    struct stored_note *stored = notes->table;
    HASH_CLEAR(hh, notes->table);
    while (stored) {
        struct stored_note *next = stored->hh.next;
        free(stored);
        stored = next;
    }
    close_file(notes);
    free(notes->changes);
    pthread_mutex_destroy(&notes->lock);
    pthread_mutex_destroy(&notes->sync_lock);
}

/* ---- the table ---- */

static struct stored_note *find_locked(const struct notes *notes, const struct note_key *key)
{
    struct stored_note *stored = NULL;
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, notes->table, key, sizeof(*key), stored);
    return stored;
}

static void drop_locked(struct notes *notes, struct stored_note *stored)
{
    notes->table_bytes -= note_record_length(stored->record);
    if (stored->key.kind != NOTE_IDS)
        notes->bytes_without_ids -= note_record_length(stored->record);
    HASH_DEL(notes->table, stored);
    free(stored);
}

static bool has_ids_locked(const struct notes *notes)
{
    return notes->table_bytes > notes->bytes_without_ids;
}

/* Adds, replaces or removes. False without memory, and then nothing has changed. */
static bool apply_locked(struct notes *notes, const struct note *note)
{
    struct stored_note *old = find_locked(notes, &note->key);
    if (note->count > 0) {
        struct stored_note *stored = calloc(1, sizeof(*stored) + note_record_bytes(note));
        if (!stored)
            return false;
        stored->key = note->key;
        note_record_encode(note, stored->record);
        HASH_ADD(hh, notes->table, key, sizeof(stored->key), stored);
        if (!stored->hh.tbl) {
            free(stored);
            return false;
        }
        notes->table_bytes += note_record_bytes(note);
        if (note->key.kind != NOTE_IDS)
            notes->bytes_without_ids += note_record_bytes(note);
    }
    if (old)
        drop_locked(notes, old);
    return true;
}

/* Leases end with the process, unless replicas share them. */
static bool is_stored(const struct notes *notes, const struct note_key *key)
{
    return notes->is_replica || (key->kind != NOTE_RESERVATION && key->kind != NOTE_BROKER);
}

static void log_change_locked(struct notes *notes, const struct note *note)
{
    size_t needed = notes->change_bytes + note_record_bytes(note);
    if (!is_stored(notes, &note->key))
        return;
    notes->has_changed = true;
    if (notes->has_all_changes && needed > notes->change_room) {
        bool is_worth_it = needed <= max_u64(CHANGE_BYTES_MAX, notes->table_bytes / 2);
        uint8_t *grown = is_worth_it ? realloc(notes->changes, 2 * needed) : NULL;
        notes->has_all_changes = grown != NULL;
        notes->changes = grown ? grown : notes->changes;
        notes->change_room = grown ? 2 * needed : notes->change_room;
    }
    if (!notes->has_all_changes)
        return;
    note_record_encode(note, notes->changes + notes->change_bytes);
    notes->change_bytes = needed;
}

enum walrus_code notes_put(struct notes *notes, const struct note *note, struct walrus_error *error)
{
    pthread_mutex_lock(&notes->lock);
    bool applied = apply_locked(notes, note);
    if (applied)
        log_change_locked(notes, note);
    pthread_mutex_unlock(&notes->lock);
    return applied ? WALRUS_OK : error_system(error, -ENOMEM, "change %s", NOTES_NAME);
}

static void remove_locked(struct notes *notes, struct stored_note *stored)
{
    const struct note removal = {.key = stored->key};
    drop_locked(notes, stored);
    log_change_locked(notes, &removal);
}

bool notes_remove(struct notes *notes, struct note_key key)
{
    pthread_mutex_lock(&notes->lock);
    struct stored_note *stored = find_locked(notes, &key);
    bool found = stored != NULL;
    if (found)
        remove_locked(notes, stored);
    pthread_mutex_unlock(&notes->lock);
    return found;
}

void notes_remove_kind(struct notes *notes, enum note_kind kind)
{
    pthread_mutex_lock(&notes->lock);
    for (struct stored_note *stored = notes->table, *next = NULL; stored; stored = next) {
        next = stored->hh.next;
        if (stored->key.kind == kind)
            remove_locked(notes, stored);
    }
    pthread_mutex_unlock(&notes->lock);
}

bool notes_get(struct notes *notes, struct note_key key, struct note *note, char *text)
{
    pthread_mutex_lock(&notes->lock);
    const struct stored_note *stored = find_locked(notes, &key);
    if (stored) {
        note_record_read(stored->record, note);
        if (text) {
            memcpy(text, note->text.data, note->text.length);
            text[note->text.length] = '\0';
        }
        note->text = (struct walrus_slice){text, text ? note->text.length : 0};
    }
    pthread_mutex_unlock(&notes->lock);
    return stored != NULL;
}

struct note_key *notes_keys(struct notes *notes, enum note_kind kind, size_t *count)
{
    *count = 0;
    pthread_mutex_lock(&notes->lock);
    struct note_key *keys = reallocarray(NULL, HASH_COUNT(notes->table) + 1, sizeof(*keys));
    for (const struct stored_note *stored = notes->table; keys && stored; stored = stored->hh.next) {
        if (stored->key.kind == kind)
            keys[(*count)++] = stored->key;
    }
    pthread_mutex_unlock(&notes->lock);
    return keys;
}

uint64_t notes_digest(struct notes *notes)
{
    uint64_t sum = 0;
    pthread_mutex_lock(&notes->lock);
    for (const struct stored_note *stored = notes->table; stored; stored = stored->hh.next) {
        if (stored->key.kind != NOTE_IDS && stored->key.kind != NOTE_COPY && stored->key.kind != NOTE_WORKERS &&
            stored->key.kind != NOTE_FAILURES && stored->key.kind != NOTE_ERA && stored->key.kind != NOTE_NONBLOCK &&
            stored->key.kind != NOTE_LOGGED)
            sum += crc32c(0, stored->record, note_record_length(stored->record));
    }
    pthread_mutex_unlock(&notes->lock);
    return sum;
}

/* ---- writing ---- */

static uint8_t *copy_locked(const struct notes *notes, bool has_members, size_t *size)
{
    uint8_t *bytes = malloc(FILE_HEADER_BYTES + notes->table_bytes);
    if (!bytes)
        return NULL;
    file_header_encode(&(struct file_header){.kind = FILE_NOTES, .log_id = notes->log_id}, bytes);
    *size = FILE_HEADER_BYTES;
    for (const struct stored_note *stored = notes->table; stored; stored = stored->hh.next) {
        bool is_copied = is_stored(notes, &stored->key) && (has_members || stored->key.kind != NOTE_MEMBERS);
        size_t length = is_copied ? note_record_length(stored->record) : 0;
        memcpy(bytes + *size, stored->record, length);
        *size += length;
    }
    note_records_seal(bytes + FILE_HEADER_BYTES, *size - FILE_HEADER_BYTES, notes->log_id, FILE_HEADER_BYTES);
    return bytes;
}

int notes_copy(struct notes *notes, uint8_t **bytes, uint64_t *size)
{
    size_t length = 0;
    pthread_mutex_lock(&notes->lock);
    bool is_empty = notes->table == NULL;
    /* By the time that a backup is restored, the members have read on. */
    *bytes = is_empty ? NULL : copy_locked(notes, notes->is_replica, &length);
    pthread_mutex_unlock(&notes->lock);
    *size = length;
    if (is_empty)
        return -ENOENT;
    return *bytes ? 0 : -ENOMEM;
}

static int replace_file(struct notes *notes, const uint8_t *bytes, size_t size)
{
    struct io_file *file = NULL;
    close_file(notes);
    int rc = rollback_replace_file(notes->io, NOTES_NAME, NOTES_NEW_NAME, (struct walrus_slice){bytes, size});
    if (rc != 0)
        (void)notes->io->ops->unlink(notes->io, NOTES_NEW_NAME);
    else if (notes->io->ops->open(notes->io, NOTES_NAME, 0, &file) == 0)
        notes->file = file;
    notes->end = size;
    return rc;
}

/*
 * A new file with many ids takes long to write, and another program may get the space of the old one. So an append
 * draws on the ballast, unless a new file fits now and would then no longer fit its share.
 */
static bool append_may_draw(struct notes *notes, size_t size)
{
    struct ballast *ballast = notes->io->ballast;
    pthread_mutex_lock(&notes->lock);
    const bool has_ids = has_ids_locked(notes);
    const uint64_t new_file_bytes = FILE_HEADER_BYTES + notes->table_bytes;
    pthread_mutex_unlock(&notes->lock);
    return has_ids && (ballast_offers(ballast, BALLAST_FOR_PACK) >= new_file_bytes + size ||
                       ballast_offers(ballast, BALLAST_FOR_REMOVAL) < new_file_bytes);
}

static int sync_file(struct notes *notes)
{
    uint64_t begin_ns = clock_monotonic_ns();
    int rc = notes->file->ops->sync(notes->file);
    sync_figures_note(notes->figures, clock_monotonic_ns() - begin_ns, rc);
    return rc;
}

static int append_to_file(struct notes *notes, uint8_t *bytes, size_t size)
{
    note_records_seal(bytes, size, notes->log_id, notes->end);
    struct ballast_draw draw = {notes->io->ballast, BALLAST_FOR_PACK, size, 0};
    int rc;
    do {
        if (draw.tries > 0) /* before another program takes the space */
            (void)notes->file->ops->allocate(notes->file, notes->end, size);
        rc = io_full_write_bytes(notes->file, bytes, size, notes->end);
    } while (ballast_retry(&draw, io_lacks_room(rc) && append_may_draw(notes, size)));
    if (rc != 0)
        return rc;
    notes->end += size;
    return sync_file(notes);
}

/*
 * A power cut can leave records beyond the file's size, and a second one during an append would bring them back. A
 * truncation clears them. A btrfs quota may refuse it, but btrfs stores the size together with the data.
 */
static bool clear_behind_end(struct notes *notes)
{
    const int rc = notes->file->ops->truncate(notes->file, notes->end);
    const struct io *directory = notes->io->ballast ? notes->io->ballast->io : notes->io; /* below any overlay */
    return rc == 0 || (io_lacks_room(rc) && directory->copies_on_write);
}

/*
 * Opens the loaded file for appends, if all of it is on the disk. The last process may have ended before a sync, and
 * after a failed one the cache can show what the disk does not have.
 */
static void resume_file(struct notes *notes)
{
    struct io *io = notes->io;
    struct io_file *file = NULL;
    uint64_t invalid = 0;
    (void)io->ops->unlink(io, NOTES_NEW_NAME); /* one that a crash left */
    if (io->ops->open(io, NOTES_NAME, 0, &file) != 0)
        return;
    notes->file = file;
    const bool is_durable = clear_behind_end(notes) && sync_file(notes) == 0 && io->ops->sync_directory(io) == 0 &&
                            file->ops->drop_cache(file, 0, 0) == 0 &&
                            notes_inspect(io, notes->log_id, &invalid, NULL) == WALRUS_OK && invalid == 0;
    if (!is_durable)
        close_file(notes);
}

/* Needs sync_lock too. */
static bool is_mostly_obsolete_locked(const struct notes *notes)
{
    return notes->end >= max_u64(COMPACT_MIN_BYTES, COMPACT_FACTOR * notes->table_bytes);
}

/* Needs sync_lock. */
static int try_to_write(struct notes *notes, bool *was_append)
{
    pthread_mutex_lock(&notes->lock);
    const bool has_changed = notes->has_changed, has_ids = has_ids_locked(notes);
    pthread_mutex_unlock(&notes->lock);
    if (!has_changed)
        return 0;
    /* Without ids, a new file is small. With them, each restart on a full disk would draw much of the ballast. */
    if (notes->may_resume && has_ids)
        resume_file(notes);
    notes->may_resume = false;

    pthread_mutex_lock(&notes->lock);
    bool appends = notes->file && notes->has_all_changes && !is_mostly_obsolete_locked(notes);
    size_t size = notes->change_bytes;
    uint8_t *bytes = appends ? notes->changes : copy_locked(notes, true, &size);
    if (!appends)
        free(notes->changes);
    notes->changes = NULL;
    notes->change_bytes = notes->change_room = 0;
    notes->has_changed = false;
    notes->has_all_changes = !notes->is_replica;
    pthread_mutex_unlock(&notes->lock);

    *was_append = appends;
    int rc = bytes || appends ? atomic_load(&notes->figures->broken) : -ENOMEM;
    if (rc == 0 && size > 0)
        rc = appends ? append_to_file(notes, bytes, size) : replace_file(notes, bytes, size);
    free(bytes);
    if (rc == 0)
        notes->file_bytes = notes->end;
    /* A new file may have drawn on the ballast, which must get the freed space before another program does. */
    if (!appends && !notes->is_replica)
        ballast_fill(notes->io->ballast);
    /* The file may lack these changes now. Closing it makes the next sync write the whole table to a new one. */
    if (rc != 0) {
        close_file(notes);
        pthread_mutex_lock(&notes->lock);
        notes->has_changed = true;
        pthread_mutex_unlock(&notes->lock);
    }
    return rc;
}

/* If an append finds no space, a new file may still fit. It has no obsolete records, and can use all of the ballast. */
static int write_changes(struct notes *notes)
{
    bool was_append = false;
    const int rc = try_to_write(notes, &was_append);
    return was_append && io_lacks_room(rc) ? try_to_write(notes, &was_append) : rc;
}

enum walrus_code notes_close(struct notes *notes, struct walrus_error *error)
{
    pthread_mutex_lock(&notes->sync_lock);
    int rc = write_changes(notes);
    pthread_mutex_unlock(&notes->sync_lock);
    return rc == 0 ? WALRUS_OK : error_system(error, rc, "write %s", NOTES_NAME);
}

enum walrus_code notes_sync(struct notes *notes, struct walrus_error *error)
{
    return notes->is_replica ? WALRUS_OK : notes_close(notes, error);
}

void notes_free_space(struct notes *notes)
{
    pthread_mutex_lock(&notes->sync_lock);
    pthread_mutex_lock(&notes->lock);
    const bool is_due = !notes->is_replica && is_mostly_obsolete_locked(notes);
    pthread_mutex_unlock(&notes->lock);
    if (is_due)
        (void)write_changes(notes);
    pthread_mutex_unlock(&notes->sync_lock);
}

/* ---- reading ---- */

/* `into` may be NULL. Records do not depend on the header: their checksums include the log's id. */
static enum walrus_code scan(const uint8_t *bytes, uint64_t size, uint64_t log_id, struct notes *into,
                             uint64_t *invalid, struct walrus_error *error)
{
    struct file_header header = {0};
    enum file_header_verdict verdict =
        size >= FILE_HEADER_BYTES ? file_header_decode(bytes, FILE_NOTES, &header) : FILE_HEADER_INVALID;
    if (verdict == FILE_HEADER_VERSION)
        return error_set(error, WALRUS_E_VERSION, 0, "%s was written by a newer version; upgrade walrus", NOTES_NAME);
    *invalid = verdict != FILE_HEADER_OK || header.log_id != log_id;
    bool was_valid = true;
    for (uint64_t at = FILE_HEADER_BYTES; at < size;) {
        struct note note;
        size_t length = note_record_decode(bytes + at, (size_t)(size - at), log_id, at, &note);
        if (length > 0 && into && is_stored(into, &note.key) && !apply_locked(into, &note))
            return error_system(error, -ENOMEM, "load %s", NOTES_NAME);
        *invalid += length == 0 && was_valid;
        was_valid = length > 0;
        at += length > 0 ? length : NOTE_ALIGNMENT;
    }
    return WALRUS_OK;
}

static enum walrus_code read_file(struct io *io, uint64_t log_id, struct notes *into, bool *exists, uint64_t *invalid,
                                  struct walrus_error *error)
{
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    int rc = rollback_read_file(io, NOTES_NAME, &bytes, &size);
    *invalid = 0;
    *exists = rc == 0;
    if (rc != 0)
        return rc == -ENOENT ? WALRUS_OK : error_system(error, rc, "read %s", NOTES_NAME);
    enum walrus_code code = scan(bytes, size, log_id, into, invalid, error);
    free(bytes);
    if (into)
        into->end = size;
    return code;
}

enum walrus_code notes_load(struct notes *notes, uint64_t log_id, bool is_clean, uint64_t *invalid,
                            struct walrus_error *error)
{
    bool exists = false;
    notes->log_id = log_id;
    enum walrus_code code = read_file(notes->io, log_id, notes, &exists, invalid, error);
    notes->file_bytes = notes->table_bytes;
    notes->may_resume = exists && *invalid == 0 && !notes->is_replica;
    /* What a killed process wrote may not be durable yet. */
    notes->has_changed = exists && (!is_clean || *invalid > 0);
    return code;
}

enum walrus_code notes_inspect(struct io *io, uint64_t log_id, uint64_t *invalid, struct walrus_error *error)
{
    bool exists = false;
    return read_file(io, log_id, NULL, &exists, invalid, error);
}

/* ---- damage ---- */

static int erase_producers(struct io *io, struct io_file *file, uint8_t *bytes, uint64_t size, uint64_t log_id)
{
    int rc = 0;
    for (uint64_t at = FILE_HEADER_BYTES; rc == 0 && at < size;) {
        struct note note;
        const size_t length = note_record_decode(bytes + at, (size_t)(size - at), log_id, at, &note);
        if (length > 0 && note.key.kind == NOTE_PRODUCER) {
            memset(bytes + at, 0, length);
            rc = drawing_write(io, file, bytes + at, length, at);
        }
        at += length > 0 ? length : NOTE_ALIGNMENT;
    }
    if (rc == 0)
        rc = file->ops->sync(file);
    if (rc != 0) /* the next open must not find zeros that only the cache has */
        (void)file->ops->drop_cache(file, 0, 0);
    return rc;
}

/* A new file would need space. Zeros are invalid too, so the load still finds damage and replaces the file. */
enum walrus_code notes_erase_damaged_producers(struct io *io, uint64_t log_id, struct walrus_error *error)
{
    struct io_file *file = NULL;
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    uint64_t invalid = 0;
    enum walrus_code code = notes_inspect(io, log_id, &invalid, error);
    if (code != WALRUS_OK || invalid == 0)
        return code;
    int rc = rollback_read_file(io, NOTES_NAME, &bytes, &size);
    if (rc == 0)
        rc = io->ops->open(io, NOTES_NAME, 0, &file);
    if (rc == 0) {
        rc = erase_producers(io, file, bytes, size, log_id);
        file->ops->close(file);
    }
    free(bytes);
    return rc == 0 || io_lacks_room(rc) ? WALRUS_OK : error_system(error, rc, "erase the producers in %s", NOTES_NAME);
}
