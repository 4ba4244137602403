#include "store/write/copy_place.h"

#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/state/log_state.h"
#include "store/topic/eras.h"
#include "store/topic/sync.h"

#define STILL_OPEN UINT64_MAX

/* The numbers of a NOTE_COPY. */
enum { AT_CREATED, AT_VERSION, AT_START, AT_END, AT_FLOOR, NUMBER_COUNT };

static struct note_key key_of(uint64_t topic_id)
{
    return (struct note_key){NOTE_COPY, topic_id};
}

/* The numbers are 0 if there is no place. A note may be left from another topic with this id. */
static struct note get_note(struct walrus_topic *topic, char text[NOTE_TEXT_MAX + 1])
{
    struct note note = {0};
    if (!notes_get(&topic->log->notes, key_of(topic->id), &note, text) || note.count < NUMBER_COUNT ||
        note.numbers[AT_CREATED] != topic->created_ns) {
        note = (struct note){.key = key_of(topic->id), .count = NUMBER_COUNT};
        text[0] = '\0';
    }
    note.text = (struct walrus_slice){text, strlen(text)};
    return note;
}

static uint64_t count_copied(const struct note *note, uint64_t next_sequence)
{
    const uint64_t end = min_u64(note->numbers[AT_END], next_sequence);
    return end - min_u64(note->numbers[AT_START], end);
}

/* The first entry may be older than its topic. Needs append_lock. */
static uint64_t earliest_time_ns(struct walrus_topic *topic)
{
    const struct topic_blocks *blocks = &topic->blocks;
    pthread_mutex_lock(&topic->lock);
    uint64_t time_ns = blocks->count > 0 ? blocks->items[blocks->count - 1]->created_ns : 0;
    if (topic->writer.next_sequence > 0)
        time_ns = topic->log->is_replica ? topic_newest_ns_locked(topic) : topic->writer.append_ns;
    pthread_mutex_unlock(&topic->lock);
    return time_ns;
}

/* A note counts the entries before it, so they and the topic's name become durable first. Needs append_lock. */
static enum walrus_code put_note(struct walrus_topic *topic, const struct note *note, struct walrus_error *error)
{
    enum walrus_code code = topic->log->is_replica ? WALRUS_OK : topic_await_writes(topic, NULL, 0, error);
    if (code == WALRUS_OK)
        code = notes_put(&topic->log->notes, note, error);
    if (code != WALRUS_OK)
        return code;
    topic->writer.copy_version = note->numbers[AT_END] == STILL_OPEN ? note->numbers[AT_VERSION] : 0;
    topic->writer.has_unsaved_place = true;
    return WALRUS_OK;
}

static enum walrus_code save(struct walrus_topic *topic, struct walrus_error *error)
{
    enum walrus_code code = topic->writer.has_unsaved_place ? notes_sync(&topic->log->notes, error) : WALRUS_OK;
    topic->writer.has_unsaved_place = code != WALRUS_OK;
    return code;
}

enum walrus_code copy_place_admit(struct walrus_topic *topic, bool is_copy, struct walrus_error *error)
{
    if (topic->writer.must_not_wait && !topic->log->is_replica)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "append to the copy '%s' would wait for a sync", topic->name);
    if (is_copy && topic->writer.next_sequence == 0)
        topic->writer.append_ns = earliest_time_ns(topic);
    if (is_copy || topic->writer.copy_version == 0)
        return save(topic, error);
    char text[NOTE_TEXT_MAX + 1];
    struct note note = get_note(topic, text);
    note.numbers[AT_END] = topic->writer.next_sequence;
    enum walrus_code code = put_note(topic, &note, error);
    return code == WALRUS_OK ? save(topic, error) : code;
}

void copy_place_find(struct walrus_topic *topic, struct walrus_copy_place *place)
{
    char text[NOTE_TEXT_MAX + 1];
    pthread_mutex_lock(&topic->append_lock);
    const struct note note = get_note(topic, text);
    *place = (struct walrus_copy_place){.log_id = topic->log->notes.log_id,
                                        .version = note.numbers[AT_VERSION],
                                        .copied = count_copied(&note, topic->writer.next_sequence),
                                        .floor_ns = note.numbers[AT_FLOOR],
                                        .is_open = topic->writer.copy_version != 0,
                                        .takes_logged_times = log_has_level(topic->log, 9)};
    if (eras_last(topic) > 0) /* an era rounds times up */
        place->floor_ns = UINT64_MAX;
    pthread_mutex_lock(&topic->lock);
    /* An open that finds no entry falls back on the time of the creation. */
    if (place->is_open && topic->visible.sequence == topic->writer.next_sequence &&
        topic->visible.time_ns != topic->created_ns)
        place->last_ns = eras_to_clock_locked(topic, topic->visible.time_ns);
    pthread_mutex_unlock(&topic->lock);
    pthread_mutex_unlock(&topic->append_lock);
    memcpy(place->text, text, min_u64(note.text.length, WALRUS_COPY_TEXT_MAX));
}

enum walrus_code copy_place_refuse(const struct walrus_topic *topic, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_RANGE, 0, "the copy '%s' is at another place", topic->name);
}

enum walrus_code copy_place_move(struct walrus_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                 struct walrus_error *error)
{
    char old_text[NOTE_TEXT_MAX + 1];
    enum walrus_code code = log_check_writable(topic->log, error);
    if (code != WALRUS_OK)
        return code;
    pthread_mutex_lock(&topic->append_lock);
    const struct note old = get_note(topic, old_text);
    const struct note note = {.key = old.key,
                              .count = NUMBER_COUNT,
                              .numbers = {[AT_CREATED] = topic->created_ns,
                                          [AT_VERSION] = version + 1,
                                          [AT_START] = topic->writer.next_sequence,
                                          [AT_END] = STILL_OPEN,
                                          [AT_FLOOR] = earliest_time_ns(topic)},
                              .text = {text, strlen(text)}};
    if (atomic_load(&topic->deleted))
        code = error_set(error, WALRUS_E_DELETED, 0, "copy to '%s': the topic was deleted", topic->name);
    else if (old.numbers[AT_VERSION] == version + 1 && strcmp(old_text, text) == 0) /* a repeat */
        code = save(topic, error);
    else if (old.numbers[AT_VERSION] != version || count_copied(&old, topic->writer.next_sequence) != copied)
        code = copy_place_refuse(topic, error);
    else if ((code = put_note(topic, &note, error)) == WALRUS_OK)
        code = save(topic, error);
    pthread_mutex_unlock(&topic->append_lock);
    return code;
}

enum walrus_code copy_place_progress(struct walrus_topic *topic, uint64_t version, uint64_t copied,
                                     struct copy_progress *progress, struct walrus_error *error)
{
    char text[NOTE_TEXT_MAX + 1];
    pthread_mutex_lock(&topic->append_lock);
    const struct note note = get_note(topic, text);
    const uint64_t sequence = topic->writer.next_sequence;
    *progress = (struct copy_progress){sequence, count_copied(&note, sequence),
                                       eras_to_clock_locked(topic, earliest_time_ns(topic))};
    const bool fits = version != 0 && topic->writer.copy_version == version && copied <= progress->copied;
    pthread_mutex_unlock(&topic->append_lock);
    return fits ? WALRUS_OK : copy_place_refuse(topic, error);
}

void copy_place_load(struct walrus_log *log, uint64_t topic_id, struct walrus_topic *topic)
{
    char text[NOTE_TEXT_MAX + 1];
    if (!topic) {
        (void)notes_remove(&log->notes, key_of(topic_id));
        return;
    }
    const struct note note = get_note(topic, text);
    if (note.numbers[AT_END] == STILL_OPEN)
        topic->writer.copy_version = note.numbers[AT_VERSION];
}
