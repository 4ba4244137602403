#include "store/write/derived.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/error.h"
#include "store/read/logged_index.h"
#include "store/read/read.h"
#include "store/read/seek.h"
#include "store/state/log_state.h"
#include "store/topic/sync.h"
#include "store/topic/topic_table.h"
#include "store/write/copy_place.h"
#include "store/write/producers.h"
#include "store/write/unique.h"

#define READ_BYTES ((size_t)1 << 20)

static struct note_key key_of(const struct walrus_topic *topic)
{
    return (struct note_key){NOTE_REPLAY, topic->id};
}

static bool is_unique(const struct walrus_topic *topic)
{
    return atomic_load(&topic->unique.time_ms) != 0;
}

/* ---- the list of topics ---- */

static enum walrus_code put_replay(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    const struct note note = {.key = key_of(topic), .count = 1, .numbers = {sequence}};
    return notes_put(&topic->log->notes, &note, error);
}

static void list_topic(struct walrus_topic *topic, uint64_t from)
{
    struct producer_table *table = topic->log->producers;
    pthread_mutex_lock(&table->lock);
    DL_APPEND2(table->topics, topic, replay.prev, replay.next);
    topic->replay.from = from;
    pthread_mutex_unlock(&table->lock);
    topic->replay.is_listed = true;
}

/* A crash may take back the topic itself, and then reuse its id. */
static enum walrus_code begin_replay(struct walrus_topic *topic, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    uint64_t from = max_u64(atomic_load(&topic->durable_sequence), atomic_load(&topic->first.sequence));
    enum walrus_code code = catalog_wait(&log->catalog, atomic_load(&topic->catalog_ticket), error);
    if (code == WALRUS_OK)
        code = put_replay(topic, from, error);
    if (code == WALRUS_OK)
        code = notes_sync(&log->notes, error);
    if (code == WALRUS_OK)
        list_topic(topic, from);
    else
        (void)notes_remove(&log->notes, key_of(topic));
    return code;
}

enum walrus_code derived_include(struct walrus_topic *topic, struct walrus_error *error)
{
    if (topic->replay.is_listed)
        return WALRUS_OK;
    if (topic->log->is_replica) {
        if (is_unique(topic))
            list_topic(topic, 0);
        return WALRUS_OK;
    }
    if (topic->writer.must_not_wait)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "the topic's first id would wait for a sync");
    return begin_replay(topic, error);
}

void derived_detach(struct walrus_topic *topic)
{
    struct producer_table *table = topic->log->producers;
    unique_forget(topic);
    if (!topic->replay.is_listed)
        return;
    pthread_mutex_lock(&table->lock);
    DL_DELETE2(table->topics, topic, replay.prev, replay.next);
    pthread_mutex_unlock(&table->lock);
    (void)notes_remove(&topic->log->notes, key_of(topic));
}

/* ---- checkpoints ---- */

struct saved_topic {
    struct walrus_topic *topic; /* with a reference */
    uint64_t end;
    struct unique_changes ids;
};

struct saving {
    struct walrus_log *log;
    struct saved_topic *topics;
    size_t topic_count;
    struct producer_changes producers;
};

/* False without memory. */
static bool copy_topics(struct saving *saving)
{
    struct producer_table *table = saving->log->producers;
    struct walrus_topic *topic = NULL;
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    DL_COUNT2(table->topics, topic, count, replay.next);
    saving->topics = count > 0 ? calloc(count, sizeof(*saving->topics)) : NULL;
    for (topic = table->topics; saving->topics && topic; topic = topic->replay.next) {
        if (topic_try_acquire(topic))
            saving->topics[saving->topic_count++].topic = topic;
    }
    pthread_mutex_unlock(&table->lock);
    bool has_memory = count == 0 || saving->topics;
    for (size_t i = 0; has_memory && i < saving->topic_count; i++) {
        topic = saving->topics[i].topic;
        pthread_mutex_lock(&topic->append_lock);
        saving->topics[i].end = topic->writer.next_sequence;
        has_memory = unique_copy_changes(topic, &saving->topics[i].ids);
        pthread_mutex_unlock(&topic->append_lock);
    }
    return has_memory;
}

static bool has_changed(const struct saving *saving)
{
    for (size_t i = 0; i < saving->topic_count; i++) {
        const struct saved_topic *saved = &saving->topics[i];
        if (saved->end != saved->topic->replay.from || saved->ids.count > 0)
            return true;
    }
    return saving->producers.count > 0;
}

static enum walrus_code move_replays(const struct saving *saving, bool is_last, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < saving->topic_count; i++) {
        struct walrus_topic *topic = saving->topics[i].topic;
        if (is_last)
            (void)notes_remove(&saving->log->notes, key_of(topic));
        else if (saving->topics[i].end != topic->replay.from)
            code = put_replay(topic, saving->topics[i].end, error);
    }
    if (code == WALRUS_OK)
        code = notes_sync(&saving->log->notes, error);
    for (size_t i = 0; code == WALRUS_OK && i < saving->topic_count; i++)
        saving->topics[i].topic->replay.from = saving->topics[i].end;
    return code;
}

/* The order matters: the entries, then the state that follows from them, then the places from which to replay. */
static enum walrus_code save(struct saving *saving, bool is_last, struct walrus_error *error)
{
    struct walrus_log *log = saving->log;
    if (!copy_topics(saving) || !producers_copy_changes(log, &saving->producers))
        return error_system(error, -ENOMEM, "save the producers and ids");
    if (!has_changed(saving) && !(is_last && saving->topic_count > 0))
        return WALRUS_OK;
    enum walrus_code code = log->is_replica ? WALRUS_OK : log_sync(log, error);
    if (code == WALRUS_OK)
        code = producers_put_changes(log, &saving->producers, error);
    for (size_t i = 0; code == WALRUS_OK && i < saving->topic_count; i++)
        code = unique_put_changes(saving->topics[i].topic, &saving->topics[i].ids, saving->topics[i].end, error);
    if (code != WALRUS_OK || log->is_replica)
        return code;
    code = notes_sync(&log->notes, error);
    if (code != WALRUS_OK)
        return code;
    unique_note_spare_ballast(log);
    return move_replays(saving, is_last, error);
}

enum walrus_code derived_save(struct walrus_log *log, bool is_last, struct walrus_error *error)
{
    struct saving saving = {.log = log};
    pthread_mutex_lock(&log->producers->save_lock);
    enum walrus_code code = save(&saving, is_last, error);
    for (size_t i = 0; i < saving.topic_count; i++)
        unique_end_changes(saving.topics[i].topic, &saving.topics[i].ids);
    pthread_mutex_unlock(&log->producers->save_lock);
    for (size_t i = 0; i < saving.topic_count; i++)
        topic_release(saving.topics[i].topic);
    free(saving.topics);
    free(saving.producers.notes);
    return code;
}

void derived_before_trim(struct walrus_topic *topic, uint64_t sequence)
{
    if (!topic->log->is_replica && topic->replay.is_listed && sequence > topic->replay.from)
        (void)derived_save(topic->log, false, NULL);
}

static enum walrus_code drop_expired(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context, (void)error;
    if (!is_unique(topic))
        return WALRUS_OK;
    pthread_mutex_lock(&topic->log->producers->save_lock);
    pthread_mutex_lock(&topic->append_lock);
    unique_drop_expired(topic);
    pthread_mutex_unlock(&topic->append_lock);
    pthread_mutex_unlock(&topic->log->producers->save_lock);
    return WALRUS_OK;
}

void derived_free_ballast(struct walrus_log *log)
{
    if (!unique_may_spare_ballast(log))
        return;
    atomic_store(&log->room.ids_due_ms, 0); /* each topic notes its next time */
    if (topic_table_each(&log->names, drop_expired, NULL, NULL) != WALRUS_OK)
        unique_note_spare_ballast(log);
    notes_free_space(&log->notes);
    log_fit_ballast(log);
    log_note_gain(log);
}

/* No checkpoint may run between the two steps of turning it off, or it would put the ids back. */
static enum walrus_code store_setting(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error)
{
    pthread_mutex_lock(&topic->log->producers->save_lock);
    enum walrus_code code = topic_configure_unique(topic, time_ms, error);
    if (code == WALRUS_OK && !topic->log->is_replica)
        code = catalog_wait(&topic->log->catalog, atomic_load(&topic->catalog_ticket), error);
    if (!is_unique(topic)) {
        pthread_mutex_lock(&topic->append_lock);
        unique_forget(topic);
        pthread_mutex_unlock(&topic->append_lock);
    }
    pthread_mutex_unlock(&topic->log->producers->save_lock);
    return code;
}

enum walrus_code derived_set_unique(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error)
{
    const bool was_unique = is_unique(topic);
    /* A replay would apply the new setting to the entries before it too. */
    if (time_ms != atomic_load(&topic->unique.time_ms) && !topic->log->is_replica) {
        (void)topic_sync_all(topic, NULL);
        (void)derived_save(topic->log, false, NULL);
    }
    enum walrus_code code = store_setting(topic, time_ms, error);
    /* A failure only leaves a crash with more ids than it needs, all of them of stored entries. */
    if (code == WALRUS_OK && was_unique != (time_ms != 0) && derived_save(topic->log, false, NULL) == WALRUS_OK)
        (void)notes_sync(&topic->log->notes, NULL);
    unique_note_spare_ballast(topic->log);
    if (was_unique && !is_unique(topic) && !topic->log->is_replica)
        log_fit_ballast(topic->log);
    return code;
}

/* ---- loading ---- */

struct loading {
    struct walrus_topic **topics; /* by id; the table keeps them alive during recovery */
    struct note_key *pages;       /* of NOTE_LOGGED */
    size_t page_count;
    size_t topic_count;
    struct walrus_topic **incomplete;
    struct note_key *places; /* of copy_place.h */
    size_t place_count;
};

static void note_missing_entries(const struct loading *loading, struct walrus_topic *topic)
{
    producers_forget_topic(topic);
    if (is_unique(topic))
        *loading->incomplete = topic;
}

static bool replay_entries(struct walrus_topic *topic, const struct walrus_entries *entries)
{
    bool has_memory = true;
    for (size_t i = 0; has_memory && i < entries->count; i++)
        has_memory = (is_unique(topic) ? unique_replay : producers_replay)(topic, &entries->items[i]);
    return has_memory;
}

static enum walrus_code replay(const struct loading *loading, struct walrus_topic *topic, uint64_t from,
                               struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_entries entries = {0};
    struct walrus_position position = {.sequence = from};
    struct walrus_error own;
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && position.sequence < topic->writer.next_sequence) {
        uint64_t before = position.sequence;
        code = topic_read_with_producers(topic, &position, &limits, &entries, &own);
        if (code == WALRUS_OK && !replay_entries(topic, &entries))
            code = error_system(&own, -ENOMEM, "load the producers and ids");
        if (code == WALRUS_E_DAMAGED) {
            uint64_t skipped = 0;
            note_missing_entries(loading, topic);
            code = topic_skip_damage(topic, &position, &skipped, &own);
        }
        if (position.sequence == before)
            break;
    }
    walrus_entries_free(&entries);
    if (code == WALRUS_E_NO_MEMORY)
        return error_pass(error, code, &own);
    if (position.sequence < topic->writer.next_sequence)
        note_missing_entries(loading, topic);
    return WALRUS_OK;
}

static enum walrus_code collect(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct loading *loading = context;
    (void)error;
    loading->topics[loading->topic_count++] = topic;
    return WALRUS_OK;
}

static int id_is(const void *id, const void *topic)
{
    uint64_t x = *(const uint64_t *)id;
    uint64_t y = (*(struct walrus_topic *const *)topic)->id;
    return (x > y) - (x < y);
}

static int by_id(const void *a, const void *b)
{
    return id_is(&(*(struct walrus_topic *const *)a)->id, b);
}

static struct walrus_topic *topic_with(const struct loading *loading, uint64_t id)
{
    struct walrus_topic **found = (struct walrus_topic **)bsearch(&id, (void *)loading->topics, loading->topic_count,
                                                                  sizeof(struct walrus_topic *), id_is);
    return found ? *found : NULL;
}

static uint64_t end_of_topic(uint64_t topic_id, void *loading)
{
    const struct walrus_topic *topic = topic_with(loading, topic_id);
    return topic ? topic->writer.next_sequence : UINT64_MAX;
}

static enum walrus_code replay_topic(const struct loading *loading, struct walrus_topic *topic,
                                     struct walrus_error *error)
{
    struct note note = {0};
    (void)notes_get(&topic->log->notes, key_of(topic), &note, NULL);
    uint64_t from = note.numbers[0];
    if (from < topic->first.sequence)
        note_missing_entries(loading, topic);
    /* A batch of repeats has left no entry with its numbers. The ids recognize it if it comes again. */
    if (is_unique(topic))
        producers_forget_topic(topic);
    if (topic->log->is_replica ? is_unique(topic) : from <= topic->writer.next_sequence)
        list_topic(topic, from);
    return replay(loading, topic, max_u64(from, topic->first.sequence), error);
}

static enum walrus_code replay_topics(struct walrus_log *log, struct loading *loading, const struct note_key *keys,
                                      size_t count, struct walrus_error *error)
{
    const size_t most = log->names.topic_count + log->names.unlinked_count + 1;
    loading->topics = (struct walrus_topic **)calloc(most, sizeof(struct walrus_topic *));
    if (!loading->topics)
        return error_system(error, -ENOMEM, "load the producers and ids");
    enum walrus_code code = topic_table_each(&log->names, collect, loading, error);
    qsort((void *)loading->topics, loading->topic_count, sizeof(struct walrus_topic *), by_id);
    producers_forget_lost(log, end_of_topic, loading);
    for (size_t i = 0; code == WALRUS_OK && i < loading->place_count; i++)
        copy_place_load(log, loading->places[i].first, topic_with(loading, loading->places[i].first));
    for (size_t i = 0; code == WALRUS_OK && i < loading->page_count; i++)
        code = logged_index_load(log, loading->pages[i], topic_with(loading, loading->pages[i].first), error);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        struct walrus_topic *topic = topic_with(loading, keys[i].first);
        if (topic)
            code = replay_topic(loading, topic, error);
        if (!topic || !topic->replay.is_listed || log->is_replica)
            (void)notes_remove(&log->notes, keys[i]);
    }
    free((void *)loading->topics);
    return code;
}

enum walrus_code derived_load(struct walrus_log *log, bool has_damage, struct walrus_topic **incomplete,
                              struct walrus_error *error)
{
    struct loading loading = {.incomplete = incomplete};
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_REPLAY, &count);
    loading.places = notes_keys(&log->notes, NOTE_COPY, &loading.place_count);
    loading.pages = notes_keys(&log->notes, NOTE_LOGGED, &loading.page_count);
    enum walrus_code code = keys && loading.places && loading.pages && producers_load(log, has_damage)
                                ? unique_load(log, error)
                                : error_system(error, -ENOMEM, "load the producers and ids");
    if (code == WALRUS_OK && (count > 0 || log->producers->by_use || loading.place_count + loading.page_count > 0))
        code = replay_topics(log, &loading, keys, count, error);
    free(keys);
    free(loading.places);
    free(loading.pages);
    return code;
}
