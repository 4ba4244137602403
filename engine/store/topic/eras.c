#include "store/topic/eras.h"

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"

/* The numbers of a NOTE_ERA. */
enum { AT_CLOCK, AT_SEQUENCE, NUMBER_COUNT };

static uint64_t distance(uint64_t from_ns, uint64_t to_ns)
{
    return to_ns - min_u64(from_ns, to_ns);
}

uint64_t eras_to_clock_locked(const struct walrus_topic *topic, uint64_t stored_ns)
{
    const size_t index = LOWER_BOUND(i, eras_last(topic), topic->eras.items[i].stored_ns <= stored_ns);
    if (index == 0)
        return stored_ns;
    const struct topic_era *era = &topic->eras.items[index - 1];
    const uint64_t passed_ns = stored_ns - era->stored_ns;
    return passed_ns < distance(era->clock_ns, era->stored_ns) ? era->clock_ns + 2 * passed_ns : stored_ns;
}

uint64_t eras_to_stored_locked(const struct walrus_topic *topic, size_t index, uint64_t clock_ns)
{
    if (index == 0)
        return clock_ns;
    const struct topic_era *era = &topic->eras.items[index - 1];
    const uint64_t passed_ns = distance(era->clock_ns, clock_ns);
    return max_u64(clock_ns, era->stored_ns + passed_ns - passed_ns / 2);
}

/*
 * Nothing tells whether the clock was wrong before an era or in it. So an entry goes only if those of earlier eras are
 * old enough too. While an era's end lies in the future, its age is the time that has passed since the next one began.
 */
uint64_t eras_expired_before_locked(const struct walrus_topic *topic, uint64_t clock_ns, uint64_t limit_ns)
{
    size_t index = eras_last(topic);
    uint64_t before_ns = eras_to_stored_locked(topic, index, distance(limit_ns, clock_ns));
    while (index-- > 0 && topic->first.sequence < topic->eras.items[index].sequence) {
        const struct topic_era *next = &topic->eras.items[index];
        const uint64_t end_ns = eras_to_clock_locked(topic, next->stored_ns - 1);
        if (distance(clock_ns, end_ns) > ERA_STEP_NS)
            clock_ns = end_ns + distance(next->clock_ns, clock_ns);
        if (distance(limit_ns, clock_ns) <= end_ns)
            before_ns = eras_to_stored_locked(topic, index, distance(limit_ns, clock_ns));
    }
    return before_ns;
}

void eras_show(struct walrus_topic *topic, struct walrus_entries *entries)
{
    if (eras_last(topic) == 0)
        return;
    pthread_mutex_lock(&topic->lock);
    for (size_t i = 0; i < entries->count; i++)
        entries->items[i].time_ns = eras_to_clock_locked(topic, entries->items[i].time_ns);
    pthread_mutex_unlock(&topic->lock);
}

bool eras_is_due_locked(const struct walrus_topic *topic, uint64_t stored_ns, uint64_t clock_ns)
{
    return clock_ns >= ERA_PLAUSIBLE_NS && stored_ns < INT64_MAX &&
           (!topic->log->is_replica || log_has_level(topic->log, 7)) &&
           distance(clock_ns, eras_to_clock_locked(topic, stored_ns)) > ERA_STEP_NS;
}

static bool add_locked(struct walrus_topic *topic, const struct note *note)
{
    const size_t count = eras_last(topic);
    if (!ARRAY_RESERVE(&topic->eras.items, &topic->eras.capacity, count + 1))
        return false;
    topic->eras.items[count] =
        (struct topic_era){note->key.second, note->numbers[AT_CLOCK], note->numbers[AT_SEQUENCE]};
    atomic_store(&topic->eras.count, count + 1);
    return true;
}

void eras_begin(struct walrus_topic *topic, uint64_t stored_ns, uint64_t clock_ns)
{
    const struct note note = {.key = {NOTE_ERA, topic->id, stored_ns},
                              .count = NUMBER_COUNT,
                              .numbers = {[AT_CLOCK] = clock_ns, [AT_SEQUENCE] = topic->writer.next_sequence}};
    const size_t last = eras_last(topic);
    if ((last > 0 && topic->eras.items[last - 1].stored_ns >= stored_ns) ||
        notes_put(&topic->log->notes, &note, NULL) != WALRUS_OK)
        return;
    pthread_mutex_lock(&topic->lock);
    const bool is_added = add_locked(topic, &note);
    atomic_store(&topic->slow_since_ns, 0);
    pthread_mutex_unlock(&topic->lock);
    if (!is_added)
        (void)notes_remove(&topic->log->notes, note.key);
    (void)notes_sync(&topic->log->notes, NULL); /* the next sync tries again */
}

struct loading {
    struct note_key *keys; /* in order; a key that has found its topic loses its kind */
    size_t count;
};

static int by_topic_and_time(const void *left, const void *right)
{
    const struct note_key *a = left, *b = right;
    if (a->first != b->first)
        return a->first < b->first ? -1 : 1;
    return (a->second > b->second) - (a->second < b->second);
}

static enum walrus_code load_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct loading *loading = context;
    size_t at = LOWER_BOUND(i, loading->count, loading->keys[i].first < topic->id);
    for (; at < loading->count && loading->keys[at].first == topic->id; at++) {
        struct note note;
        if (!notes_get(&topic->log->notes, loading->keys[at], &note, NULL) || note.count < NUMBER_COUNT)
            continue;
        if (!add_locked(topic, &note))
            return error_system(error, -ENOMEM, "load the corrections of the clock");
        loading->keys[at].kind = 0;
    }
    return WALRUS_OK;
}

enum walrus_code eras_load(struct walrus_log *log, struct walrus_error *error)
{
    struct loading loading = {0};
    loading.keys = notes_keys(&log->notes, NOTE_ERA, &loading.count);
    if (!loading.keys)
        return error_system(error, -ENOMEM, "load the corrections of the clock");
    qsort(loading.keys, loading.count, sizeof(*loading.keys), by_topic_and_time);
    enum walrus_code code = loading.count > 0 ? topic_table_each(&log->names, load_topic, &loading, error) : WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < loading.count; i++) {
        if (loading.keys[i].kind != 0)
            (void)notes_remove(&log->notes, loading.keys[i]);
    }
    free(loading.keys);
    return code;
}
