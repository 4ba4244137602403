#include "store/consume/offset_notes.h"

#include "base/bytes.h"
#include "store/state/log_state.h"

_Static_assert(WALRUS_COMMIT_TEXT_MAX == NOTE_TEXT_MAX, "a text fits a note, and a note's text fits the result");

/* The numbers of a NOTE_OFFSET. */
enum { AT_GENERATION, AT_SEQUENCE, AT_OFFSET, OFFSET_NUMBERS };

static struct note_key key_of(const struct group_cursor *cursor, unsigned twin)
{
    return (struct note_key){NOTE_OFFSET + twin, cursor->group->id, cursor->topic->id};
}

uint64_t offset_notes_sequence_locked(struct group_cursor *cursor)
{
    if (!atomic_load(&cursor->exists))
        return NO_SEQUENCE;
    group_cursor_settle_locked(cursor);
    return group_cursor_low_locked(cursor).sequence;
}

struct twins {
    struct note notes[2]; /* without texts; the count of a missing one is 0 */
};

static bool get_twins_from(struct notes *notes, const struct group_cursor *cursor, struct twins *twins)
{
    *twins = (struct twins){0};
    bool has_first = notes_get(notes, key_of(cursor, 0), &twins->notes[0], NULL);
    return notes_get(notes, key_of(cursor, 1), &twins->notes[1], NULL) || has_first;
}

static bool get_twins(const struct group_cursor *cursor, struct twins *twins)
{
    return get_twins_from(&cursor->topic->log->notes, cursor, twins);
}

/* The twin that counts for a cursor at `sequence`, or -1. */
static int valid_twin(const struct twins *twins, uint64_t sequence)
{
    const struct note *notes = twins->notes;
    bool first = notes[0].count > 0 && notes[0].numbers[AT_SEQUENCE] == sequence;
    bool second = notes[1].count > 0 && notes[1].numbers[AT_SEQUENCE] == sequence;
    if (first && second)
        return notes[1].numbers[AT_GENERATION] > notes[0].numbers[AT_GENERATION];
    if (first)
        return 0;
    return second ? 1 : -1;
}

void offset_notes_drop_stale_locked(struct group_cursor *cursor)
{
    struct twins twins;
    if (!get_twins(cursor, &twins))
        return;
    int valid = valid_twin(&twins, offset_notes_sequence_locked(cursor));
    for (int twin = 0; twin < 2; twin++) {
        if (twin != valid)
            (void)notes_remove(&cursor->topic->log->notes, key_of(cursor, (unsigned)twin));
    }
}

void offset_notes_read_locked(struct group_cursor *cursor, uint64_t sequence, uint64_t missed,
                              struct walrus_offset *offset)
{
    struct twins twins;
    struct note note;
    (void)get_twins(cursor, &twins);
    int valid = valid_twin(&twins, sequence);
    if (valid < 0)
        valid = valid_twin(&twins, sequence - missed);
    offset->offset = (int64_t)(sequence - missed);
    offset->text[0] = '\0';
    if (valid >= 0 && notes_get(&cursor->topic->log->notes, key_of(cursor, (unsigned)valid), &note, offset->text))
        offset->offset = (int64_t)note.numbers[AT_OFFSET];
}

static bool is_plain(const struct walrus_commit *commit, uint64_t sequence)
{
    return commit->text.length == 0 && (uint64_t)commit->offset == sequence;
}

/* Whether a note would give a cursor at `sequence` a text or another offset. */
static bool is_special(const struct group_cursor *cursor, const struct twins *twins, uint64_t sequence)
{
    char text[NOTE_TEXT_MAX + 1];
    struct note note;
    int valid = valid_twin(twins, sequence);
    return valid >= 0 && notes_get(&cursor->topic->log->notes, key_of(cursor, (unsigned)valid), &note, text) &&
           (note.text.length > 0 || note.numbers[AT_OFFSET] != sequence);
}

/* Whether a note would give a cursor at `sequence` an offset that is neither that sequence nor `offset`. */
static bool has_other_offset(const struct twins *twins, uint64_t sequence, int64_t offset)
{
    int valid = valid_twin(twins, sequence);
    if (valid < 0)
        return false;
    uint64_t noted = twins->notes[valid].numbers[AT_OFFSET];
    return noted != sequence && noted != (uint64_t)offset;
}

/* A replica needs no twin. It may repeat a commit that has failed, and must then end up like the others. */
static enum walrus_code put_on_replica(const struct group_cursor *cursor, const struct walrus_commit *commit,
                                       uint64_t sequence, struct walrus_error *error)
{
    struct notes *notes = &cursor->topic->log->notes;
    const struct note note = {.key = key_of(cursor, 0),
                              .count = OFFSET_NUMBERS,
                              .numbers = {0, sequence, (uint64_t)commit->offset},
                              .text = commit->text};
    (void)notes_remove(notes, key_of(cursor, 0));
    (void)notes_remove(notes, key_of(cursor, 1));
    return is_plain(commit, sequence) ? WALRUS_OK : notes_put(notes, &note, error);
}

enum walrus_code offset_notes_put_locked(struct group_cursor *cursor, const struct walrus_commit *commit,
                                         uint64_t sequence, struct offset_note_change *change,
                                         struct walrus_error *error)
{
    struct notes *notes = &cursor->topic->log->notes;
    struct twins twins;
    if (cursor->topic->log->is_replica)
        return put_on_replica(cursor, commit, sequence, error);
    (void)get_twins(cursor, &twins);
    /* A note for the same sequence is outdated by a newer one. Removing it could uncover its twin after a crash. */
    if (is_plain(commit, sequence) && !is_special(cursor, &twins, sequence))
        return WALRUS_OK;
    /*
     * The new note takes the place of the twin that does not count now. If a crash keeps the cursor from moving, the
     * previous commit still has its note.
     */
    uint64_t generation = max_u64(twins.notes[0].numbers[AT_GENERATION], twins.notes[1].numbers[AT_GENERATION]) + 1;
    unsigned twin = valid_twin(&twins, offset_notes_sequence_locked(cursor)) == 0;
    const struct note note = {.key = key_of(cursor, twin),
                              .count = OFFSET_NUMBERS,
                              .numbers = {generation, sequence, (uint64_t)commit->offset},
                              .text = commit->text};
    change->is_made = true;
    change->outdates_offset = has_other_offset(&twins, sequence, commit->offset);
    change->replaced = twins.notes[twin];
    change->replaced.key = note.key;
    return notes_put(notes, &note, error);
}

enum walrus_code offset_notes_load_stored(struct walrus_log *log, struct notes *stored, struct walrus_error *error)
{
    struct io *io = log->notes.io;
    struct io_file *file = NULL;
    uint64_t invalid = 0;
    /* A failed append may have written some of its records. They must not count here and be lost in a power cut. */
    if (io->ops->open(io, NOTES_NAME, 0, &file) == 0) {
        (void)file->ops->sync(file);
        file->ops->close(file);
    }
    notes_init(stored, io, log->notes.figures, false);
    return notes_load(stored, log->notes.log_id, true, &invalid, error);
}

bool offset_notes_contradict(struct notes *stored, const struct group_cursor *cursor, uint64_t sequence, int64_t offset)
{
    struct twins twins;
    return get_twins_from(stored, cursor, &twins) && has_other_offset(&twins, sequence, offset);
}

void offset_notes_undo_locked(struct group_cursor *cursor, const struct offset_note_change *change)
{
    struct notes *notes = &cursor->topic->log->notes;
    if (!change->is_made)
        return;
    if (change->replaced.count == 0 || notes_put(notes, &change->replaced, NULL) != WALRUS_OK)
        (void)notes_remove(notes, change->replaced.key);
}
