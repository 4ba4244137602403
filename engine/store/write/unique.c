#include "store/write/unique.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_once.h>

#include "base/array.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/entry_id.h"
#include "format/metadata.h"
#include "store/files/must.h"
#include "store/state/log_state.h"
#include "store/topic/eras.h"
#include "store/topic/topic_table.h"
#include "store/write/id_table.h"

#define MILLISECOND_NS UINT64_C(1000000)
#define IDS_AT_ONCE 32U       /* so many searches wait for memory together */
#define CLOCK_SLACK_MS 60000U /* a clock that is further behind the newest id was set back */

/* The numbers of a NOTE_IDS. */
enum { AT_BASE, AT_END_SEQUENCE, NUMBER_COUNT };

_Static_assert(sizeof(((struct id_chunk *)NULL)->ids) <= NOTE_TEXT_MAX, "a chunk fits a note");

uint64_t unique_ids_max = WALRUS_UNIQUE_IDS_MAX;

struct topic_ids {
    struct id_table table;
    uint64_t admitted_at; /* the topic's end at the last unique_admit() */
    size_t admitted_count;
    uint64_t *expired_keys; /* of chunks that the notes may still have */
    size_t expired_count;
    size_t expired_room;
    uint64_t counted_chunks; /* this topic's part of log_room.id_chunks */
};

static struct note_key key_of(const struct walrus_topic *topic, uint64_t chunk_key)
{
    return (struct note_key){NOTE_IDS, topic->id, chunk_key};
}

/* NULL without memory. */
static struct topic_ids *ids_of(struct walrus_topic *topic)
{
    if (!topic->unique.ids && (topic->unique.ids = calloc(1, sizeof(struct topic_ids))))
        topic->unique.ids->table.changed_from = NO_CHUNK;
    return topic->unique.ids;
}

static void note_due(struct walrus_log *log, uint64_t due_ms)
{
    uint64_t old_ms = atomic_load(&log->room.ids_due_ms);
    while ((old_ms == 0 || due_ms < old_ms) && !atomic_compare_exchange_weak(&log->room.ids_due_ms, &old_ms, due_ms))
        continue;
}

static void note_next_expiry(struct walrus_topic *topic)
{
    struct id_table *table = &topic->unique.ids->table;
    const uint64_t time_ms = atomic_load(&topic->unique.time_ms);
    if (table->first < table->end)
        note_due(topic->log, id_chunk_newest_ms(id_table_chunk(table, table->first)) + time_ms);
}

void unique_note_spare_ballast(struct walrus_log *log)
{
    const uint64_t long_ago_ms = 1;
    if (atomic_load(&log->room.id_chunks) > 0)
        note_due(log, long_ago_ms);
}

bool unique_may_spare_ballast(struct walrus_log *log)
{
    const uint64_t due_ms = atomic_load(&log->room.ids_due_ms);
    return !log->is_replica && due_ms != 0 && due_ms < stamp_time_ns() / MILLISECOND_NS;
}

static void count_chunks(struct walrus_topic *topic)
{
    struct topic_ids *ids = topic->unique.ids;
    const uint64_t chunks = ids->table.end - ids->table.first;
    if (chunks == ids->counted_chunks)
        return;
    /* The difference wraps around when the table shrinks. */
    atomic_fetch_add(&topic->log->room.id_chunks, chunks - ids->counted_chunks);
    ids->counted_chunks = chunks;
    note_next_expiry(topic);
}

static void show_count(struct walrus_topic *topic)
{
    count_chunks(topic);
    atomic_store_explicit(&topic->unique.id_count, topic->unique.ids->table.count, memory_order_relaxed);
}

/* An id's time is rounded up and the start of the window down, so that no id is forgotten early. */
static uint64_t id_time_ms(uint64_t time_ns)
{
    return time_ns / MILLISECOND_NS + 1;
}

static uint64_t window_start_ms(const struct walrus_topic *topic, uint64_t time_ns)
{
    const uint64_t time_ms = time_ns / MILLISECOND_NS;
    return time_ms - min_u64(time_ms, atomic_load(&topic->unique.time_ms));
}

static struct id_arrival arrival_at(const struct walrus_topic *topic, uint64_t time_ns, uint64_t sequence)
{
    return (struct id_arrival){.time_ms = max_u64(id_time_ms(time_ns), id_table_newest_ms(&topic->unique.ids->table)),
                               .since_ms = window_start_ms(topic, time_ns),
                               .sequence = sequence};
}

/* ---- appending ---- */

/* False without memory. */
static bool expire(struct topic_ids *ids, uint64_t since_ms)
{
    struct id_table *table = &ids->table;
    while (table->first < table->end && id_chunk_newest_ms(id_table_chunk(table, table->first)) < since_ms) {
        if (!ARRAY_RESERVE(&ids->expired_keys, &ids->expired_room, ids->expired_count + 1))
            return false;
        ids->expired_keys[ids->expired_count++] = id_table_chunk(table, table->first)->key;
        id_table_drop_first(table);
    }
    return true;
}

/* Hashes the entries from `first` up to `end`, at most SIPHASH_LANES. Their slots load while the next are hashed. */
static void hash_some(const struct walrus_topic *topic, const struct unique_offer *offer, size_t first, size_t end,
                      struct bits128 *hashes)
{
    struct siphash_input inputs[SIPHASH_LANES] = {0};
    for (size_t i = first; i < end; i++) {
        const struct walrus_slice metadata = offer->metadata ? offer->metadata[i] : NO_METADATA;
        inputs[i - first] = entry_id_input(topic->log->log_id, offer->entries[i], metadata);
    }
    siphash_many(inputs, end - first, hashes);
    for (size_t i = 0; i < end - first; i++)
        id_table_prefetch(&topic->unique.ids->table, hashes[i]);
}

/* Adds the entries from `first` on, as many as IDS_AT_ONCE. False without memory. */
static bool admit_some(struct walrus_topic *topic, struct unique_offer *offer, size_t first, struct id_arrival *arrival)
{
    struct topic_ids *ids = topic->unique.ids;
    struct bits128 hashes[IDS_AT_ONCE];
    const size_t count = min_u64(IDS_AT_ONCE, offer->count - first);
    for (size_t i = 0; i < count; i += SIPHASH_LANES)
        hash_some(topic, offer, first + i, first + min_u64(i + SIPHASH_LANES, count), hashes + i);
    for (size_t i = 0; i < count; i++) {
        const enum id_outcome outcome = id_table_add(&ids->table, hashes[i], arrival);
        if (outcome == ID_NO_MEMORY)
            return false;
        const bool is_repeat = outcome == ID_KNOWN && !offer->keeps_repeats;
        offer->is_repeat[first + i] = is_repeat;
        offer->repeat_count += is_repeat;
        ids->admitted_count += outcome == ID_ADDED;
        arrival->sequence += !is_repeat;
    }
    return true;
}

/*
 * The ballast must grow with the ids, or a trim on a full disk could not store them. But finishing jobs may be the only
 * way to free space, so that goes on while the topic's last block has room.
 */
static enum walrus_code reserve_space(struct walrus_topic *topic, bool finishes_jobs, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    const struct topic_ids *ids = topic->unique.ids;
    if (log->is_replica || ids->table.end - ids->table.first <= ids->counted_chunks)
        return WALRUS_OK;
    count_chunks(topic);
    if (!io_lacks_room(ballast_fill(&log->room.ballast)))
        return WALRUS_OK;
    if (atomic_load(&log->segments.reserved_bytes) > 0) {
        if (topic->writer.must_not_wait)
            return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "reserved space must be freed for the ids first");
        segment_set_unreserve(&log->segments);
    }
    const int rc = ballast_fill(&log->room.ballast);
    return io_lacks_room(rc) && !finishes_jobs ? error_system(error, rc, "reserve space for the ids") : WALRUS_OK;
}

/*
 * An empty id mostly comes from a variable that is not set, and would make repeats of all later entries. A replica must
 * give the result of older versions, so in a cluster the node that is asked refuses it.
 */
static bool refuses_empty_id(const struct walrus_topic *topic, const struct unique_offer *offer)
{
    if (!offer->metadata || offer->keeps_repeats || topic->log->is_replica)
        return false;
    for (size_t i = 0; i < offer->count; i++) {
        if (entry_id_is_empty(offer->metadata[i]))
            return true;
    }
    return false;
}

enum walrus_code unique_admit(struct walrus_topic *topic, struct unique_offer *offer, struct walrus_error *error)
{
    struct topic_ids *ids = ids_of(topic);
    const uint64_t time_ns = topic->log->is_replica ? stamp_time_ns() : eras_to_clock_locked(topic, offer->time_ns);
    if (!ids)
        return error_system(error, -ENOMEM, "check the ids");
    MUST(ids->admitted_count == 0);
    if (refuses_empty_id(topic, offer))
        return error_set(error, WALRUS_E_INVALID, EINVAL,
                         "the header " WALRUS_ID " is empty; give the entry an id, or leave the header out");
    /* Ids from the future would otherwise stay, and keep all later ones from expiring. */
    if (id_table_newest_ms(&ids->table) > id_time_ms(time_ns) + CLOCK_SLACK_MS)
        id_table_set_back(&ids->table, id_time_ms(time_ns));
    struct id_arrival arrival = arrival_at(topic, time_ns, topic->writer.next_sequence);
    ids->admitted_at = topic->writer.next_sequence;
    bool has_memory = expire(ids, arrival.since_ms) && id_table_reserve(&ids->table, offer->count);
    for (size_t first = 0; has_memory && first < offer->count; first += IDS_AT_ONCE)
        has_memory = admit_some(topic, offer, first, &arrival);
    if (!has_memory)
        return error_system(error, -ENOMEM, "check the ids");
    if (ids->admitted_count > 0 && ids->table.count > unique_ids_max)
        return error_set(error, WALRUS_E_TOO_MANY, EDQUOT,
                         "the topic has reached its limit of %" PRIu64
                         " ids; wait until some expire, or shorten its setting 'unique'",
                         unique_ids_max);
    return reserve_space(topic, offer->finishes_jobs, error);
}

void unique_settle(struct walrus_topic *topic)
{
    struct topic_ids *ids = topic->unique.ids;
    if (topic->writer.next_sequence == ids->admitted_at)
        id_table_take_back(&ids->table, ids->admitted_count);
    ids->admitted_count = 0;
    show_count(topic);
}

/* ---- checkpoints ---- */

static void remove_expired(struct walrus_topic *topic)
{
    struct topic_ids *ids = topic->unique.ids;
    for (size_t i = 0; i < ids->expired_count; i++)
        (void)notes_remove(&topic->log->notes, key_of(topic, ids->expired_keys[i]));
    free(ids->expired_keys);
    ids->expired_keys = NULL;
    ids->expired_count = ids->expired_room = 0;
}

void unique_drop_expired(struct walrus_topic *topic)
{
    struct topic_ids *ids = topic->unique.ids;
    if (!ids)
        return;
    /* A replica's table may change only with its appends, because the others save at other times. */
    if (!topic->log->is_replica)
        (void)expire(ids, window_start_ms(topic, stamp_time_ns()));
    show_count(topic);
    remove_expired(topic);
    note_next_expiry(topic);
}

bool unique_copy_changes(struct walrus_topic *topic, struct unique_changes *changes)
{
    struct topic_ids *ids = topic->unique.ids;
    *changes = (struct unique_changes){0};
    if (!ids)
        return true;
    unique_drop_expired(topic);
    const uint64_t from = max_u64(ids->table.changed_from, ids->table.first);
    if (from >= ids->table.end)
        return true;
    changes->chunks = reallocarray(NULL, ids->table.end - from, sizeof(*changes->chunks));
    if (!changes->chunks)
        return false;
    changes->from = from;
    for (uint64_t number = from; number < ids->table.end; number++)
        changes->chunks[changes->count++] = *id_table_chunk(&ids->table, number);
    ids->table.changed_from = NO_CHUNK;
    return true;
}

enum walrus_code unique_put_changes(struct walrus_topic *topic, struct unique_changes *changes, uint64_t end_sequence,
                                    struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < changes->count; i++) {
        const struct id_chunk *chunk = &changes->chunks[i];
        const struct note note = {.key = key_of(topic, chunk->key),
                                  .count = NUMBER_COUNT,
                                  .numbers = {[AT_BASE] = chunk->base_ms, [AT_END_SEQUENCE] = end_sequence},
                                  .text = {chunk->ids, (size_t)chunk->count * ID_BYTES}};
        code = notes_put(&topic->log->notes, &note, error);
    }
    if (code == WALRUS_OK) {
        free(changes->chunks);
        *changes = (struct unique_changes){0};
    }
    return code;
}

void unique_end_changes(struct walrus_topic *topic, struct unique_changes *changes)
{
    if (changes->count > 0) {
        pthread_mutex_lock(&topic->append_lock);
        struct id_table *table = &topic->unique.ids->table;
        table->changed_from = min_u64(table->changed_from, changes->from);
        pthread_mutex_unlock(&topic->append_lock);
    }
    free(changes->chunks);
}

void unique_forget(struct walrus_topic *topic)
{
    struct topic_ids *ids = topic->unique.ids;
    if (!ids)
        return;
    remove_expired(topic);
    for (uint64_t number = ids->table.first; number < ids->table.end; number++)
        (void)notes_remove(&topic->log->notes, key_of(topic, id_table_chunk(&ids->table, number)->key));
    atomic_fetch_sub(&topic->log->room.id_chunks, ids->counted_chunks);
    id_table_fini(&ids->table);
    free(ids);
    topic->unique.ids = NULL;
    atomic_store(&topic->unique.id_count, 0);
}

/* ---- loading ---- */

/* False if the note is malformed, or if the topic does not need it. */
static bool read_chunk(struct walrus_topic *topic, struct note_key key, struct id_chunk *chunk)
{
    char text[NOTE_TEXT_MAX + 1];
    struct note note = {0};
    if (atomic_load(&topic->unique.time_ms) == 0 || !notes_get(&topic->log->notes, key, &note, text))
        return false;
    const size_t bytes = note.text.length;
    if (note.count < NUMBER_COUNT || bytes == 0 || bytes % ID_BYTES != 0 || bytes > sizeof(chunk->ids))
        return false;
    /* Damage has taken entries that it names. Their producers must be able to send them again. */
    if (note.numbers[AT_END_SEQUENCE] > topic->writer.next_sequence)
        return false;
    chunk->key = key.second;
    chunk->base_ms = note.numbers[AT_BASE];
    chunk->count = (uint32_t)(bytes / ID_BYTES);
    memcpy(chunk->ids, text, bytes);
    return topic->log->is_replica || id_chunk_newest_ms(chunk) >= window_start_ms(topic, stamp_time_ns());
}

/*
 * A chunk from here on is of a checkpoint that a crash has interrupted, and earlier ones may be missing. The replay
 * would add their ids after it, with its later time, so it gets to rebuild them all.
 */
static uint64_t first_replayed(struct walrus_topic *topic)
{
    struct note note = {0};
    if (!notes_get(&topic->log->notes, (struct note_key){NOTE_REPLAY, topic->id}, &note, NULL))
        return UINT64_MAX;
    return max_u64(note.numbers[0], topic->first.sequence);
}

struct loading {
    struct note_key *keys; /* sorted; the kind of one that a topic has loaded is 0 */
    size_t count;
};

static int compare_keys(const void *a, const void *b)
{
    const struct note_key *x = a;
    const struct note_key *y = b;
    if (x->first != y->first)
        return x->first < y->first ? -1 : 1;
    return (x->second > y->second) - (x->second < y->second);
}

static size_t first_key_of(const struct loading *loading, uint64_t topic_id)
{
    return LOWER_BOUND(i, loading->count, loading->keys[i].first < topic_id);
}

static enum walrus_code load_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    const struct loading *loading = context;
    const uint64_t end_key = first_replayed(topic);
    struct id_chunk chunk;
    for (size_t i = first_key_of(loading, topic->id); i < loading->count && loading->keys[i].first == topic->id; i++) {
        if (loading->keys[i].second >= end_key || !read_chunk(topic, loading->keys[i], &chunk))
            continue;
        if (!ids_of(topic) || !id_table_load(&topic->unique.ids->table, &chunk))
            return error_system(error, -ENOMEM, "load the ids of '%s'", topic->name);
        loading->keys[i].kind = 0;
        show_count(topic);
    }
    return WALRUS_OK;
}

enum walrus_code unique_load(struct walrus_log *log, struct walrus_error *error)
{
    struct loading loading = {0};
    loading.keys = notes_keys(&log->notes, NOTE_IDS, &loading.count);
    if (!loading.keys)
        return error_system(error, -ENOMEM, "load the ids");
    qsort(loading.keys, loading.count, sizeof(*loading.keys), compare_keys);
    enum walrus_code code = loading.count > 0 ? topic_table_each(&log->names, load_topic, &loading, error) : WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < loading.count; i++) {
        if (loading.keys[i].kind != 0)
            (void)notes_remove(&log->notes, loading.keys[i]);
    }
    free(loading.keys);
    return code;
}

bool unique_replay(struct walrus_topic *topic, const struct walrus_entry *entry)
{
    struct topic_ids *ids = ids_of(topic);
    if (!ids || !id_table_reserve(&ids->table, 1))
        return false;
    const struct id_arrival arrival = arrival_at(topic, entry->time_ns, entry->sequence);
    const struct walrus_slice payload = {entry->data, entry->length};
    const struct bits128 id = entry_id(topic->log->log_id, payload, metadata_before(entry->data));
    const bool has_memory = expire(ids, arrival.since_ms) && id_table_add(&ids->table, id, &arrival) != ID_NO_MEMORY;
    show_count(topic);
    return has_memory;
}
