/*
 * notes.h - a small table of values by key, in memory and in the file ".notes". See docs/internals/broker-state.md.
 *
 * A change is made in memory and does no I/O. notes_sync() appends the changes to the file, or replaces the file when
 * most of it is obsolete. A crash may keep any subset of the changes that were not synced. The file is created by the
 * first sync with a change, and a replica writes it only when it is closed.
 *
 * All calls are thread-safe, and take no lock but the table's own.
 */
#ifndef WALRUS_STORE_NOTES_H
#define WALRUS_STORE_NOTES_H

#include <pthread.h>
#include <stdbool.h>

#include "format/note_record.h"
#include "io/io.h"
#include "store/files/sync_figures.h"

#define NOTES_NAME ".notes"
#define NOTES_NEW_NAME ".notes.new"

struct notes {
    struct io *io;
    struct sync_figures *figures;
    uint64_t log_id;
    bool is_replica;
    _Atomic uint64_t file_bytes;        /* the file has at least this size */
    _Atomic uint64_t bytes_without_ids; /* of the table's records */

    pthread_mutex_t sync_lock; /* held over I/O */
    struct io_file *file;      /* NULL: the next sync replaces the file, unless it can resume it */
    bool may_resume;           /* the loaded file was valid, and no sync has followed */
    uint64_t end;

    pthread_mutex_t lock; /* after sync_lock; guards the rest */
    struct stored_note *table;
    uint64_t table_bytes; /* of all its records */
    bool has_changed;     /* since the last sync began */
    bool has_all_changes; /* `changes` has the records of those */
    uint8_t *changes;
    size_t change_bytes;
    size_t change_room;
};

void notes_init(struct notes *notes, struct io *io, struct sync_figures *figures, bool is_replica);
void notes_fini(struct notes *notes);

/*
 * Reads the file, if there is one, before other threads use the log. `*invalid` is the number of torn or damaged
 * places. If there are any, the next sync replaces the file. Unless `is_clean`, it makes what was read durable.
 */
enum walrus_code notes_load(struct notes *notes, uint64_t log_id, bool is_clean, uint64_t *invalid,
                            struct walrus_error *error);

/* Counts those places, and changes nothing. */
enum walrus_code notes_inspect(struct io *io, uint64_t log_id, uint64_t *invalid, struct walrus_error *error);

/*
 * If the file has such places, durably overwrites its producers with zeros. Call it before the load, while the clean
 * mark still shows that the places are damage. A lack of space is no failure, because a full disk must open.
 */
enum walrus_code notes_erase_damaged_producers(struct io *io, uint64_t log_id, struct walrus_error *error);

/* Adds or replaces a note, which has at least one number. Fails only without memory. */
[[nodiscard]] enum walrus_code notes_put(struct notes *notes, const struct note *note, struct walrus_error *error);

/* Returns whether there was such a note. */
bool notes_remove(struct notes *notes, struct note_key key);

void notes_remove_kind(struct notes *notes, enum note_kind kind);

/* Copies a note. With `text`, which has room for NOTE_TEXT_MAX + 1 bytes, it also copies the text and adds a NUL. */
bool notes_get(struct notes *notes, struct note_key key, struct note *note, char *text);

/* Gives the keys of one kind, in an array for free(). NULL without memory. */
struct note_key *notes_keys(struct notes *notes, enum note_kind kind, size_t *count);

/* Makes all changes durable. After a failure the next call writes a new file. A replica does nothing. */
[[nodiscard]] enum walrus_code notes_sync(struct notes *notes, struct walrus_error *error);

/* The same for the end of a log, also on a replica. */
enum walrus_code notes_close(struct notes *notes, struct walrus_error *error);

/* For a full disk: syncs only if most of the file is obsolete. After a failure, the next sync tries again. */
void notes_free_space(struct notes *notes);

/* The bytes of a file for a backup or a snapshot, from malloc(). -ENOENT if there are no notes, or -ENOMEM. */
int notes_copy(struct notes *notes, uint8_t **bytes, uint64_t *size);

/* A checksum of the notes in any order. It leaves out the kinds that each replica changes in its own time. */
uint64_t notes_digest(struct notes *notes);

#endif
