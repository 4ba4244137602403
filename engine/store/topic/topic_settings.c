/*
 * topic_settings.c - what a topic has of its own and what it takes from its log: sync policy, retention, framing.
 *
 * A change is one record of the catalogue that carries all settings and attributes, so that it happens whole or not at
 * all. It is in force when the call returns, and durable with the topic's next sync.
 */
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_names.h>

#include "base/checksum.h"
#include "base/error.h"
#include "base/random.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"
#include "store/topic/table_node.h"
#include "store/topic/topic.h"
#include "store/topic/topic_queue.h"

_Static_assert(WALRUS_ANNOTATION_MAX == CATALOG_ANNOTATION_MAX, "an annotation is one field of a catalog record");

/* One word, so that an append reads mode and interval as one without a lock. */
void topic_set_sync(struct walrus_topic *topic, struct walrus_sync_policy policy)
{
    atomic_store(&topic->sync, (uint64_t)policy.mode << 32 | policy.interval_ms);
    if (policy.mode == WALRUS_SYNC_EVERY)
        flusher_note_interval(&topic->log->flusher, policy.interval_ms);
}

void topic_inherit(struct walrus_topic *topic, struct walrus_directory_settings settings)
{
    atomic_store(&topic->inherited_sync, (uint64_t)settings.sync.mode << 32 | settings.sync.interval_ms);
    if (settings.sync.mode == WALRUS_SYNC_EVERY)
        flusher_note_interval(&topic->log->flusher, settings.sync.interval_ms);
    pthread_mutex_lock(&topic->lock);
    topic->inherited = settings;
    retention_note_settings_locked(topic);
    pthread_mutex_unlock(&topic->lock);
}

static struct walrus_sync_policy load_sync(const _Atomic uint64_t *place)
{
    uint64_t word = atomic_load_explicit(place, memory_order_relaxed);
    return (struct walrus_sync_policy){.mode = (enum walrus_sync_mode)(word >> 32), .interval_ms = (uint32_t)word};
}

struct walrus_sync_policy topic_own_sync(const struct walrus_topic *topic)
{
    return load_sync(&topic->sync);
}

struct walrus_sync_policy topic_sync_policy(const struct walrus_topic *topic)
{
    struct walrus_sync_policy policy = load_sync(&topic->sync);
    if (policy.mode == WALRUS_SYNC_INHERIT)
        policy = load_sync(&topic->inherited_sync);
    return policy.mode == WALRUS_SYNC_INHERIT ? log_sync_policy(topic->log) : policy;
}

void topic_set_framing(struct walrus_topic *topic, enum walrus_framing framing)
{
    topic->framing = framing;
    topic->delimiter_bytes = framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    topic->delimiter = framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
}

void topic_settings_to_record(const struct walrus_topic *topic, struct catalog_record *record)
{
    struct walrus_sync_policy sync = topic_own_sync(topic);
    record->framing = (uint8_t)topic->framing;
    record->is_framing_guessed = topic->is_framing_guessed;
    record->drops_unfinished = topic->drops_unfinished;
    record->unique_ms = atomic_load(&topic->unique.time_ms);
    record->sync_mode = (uint8_t)sync.mode;
    record->sync_interval_ms = sync.interval_ms;
    record->retention_mode = (uint8_t)topic->retention.mode;
    record->retention_limit = topic->retention.limit;
    record->retention_bytes = topic->retention_bytes;
    strcpy(record->annotation, topic->annotation ? topic->annotation : "");
    record->queue = topic->queue.stored;
    strcpy(record->dead_letter, topic->queue.dead_letter ? topic->queue.dead_letter : "");
}

void topic_take_settings(struct walrus_topic *topic, struct walrus_sync_policy sync, struct walrus_retention retention)
{
    /* What a newer version wrote and this one does not know is as if it was never set. */
    if (sync.mode <= WALRUS_SYNC_NONE && (sync.mode != WALRUS_SYNC_EVERY || sync.interval_ms > 0))
        topic_set_sync(topic, sync);
    if (retention.mode <= WALRUS_RETAIN_AGE)
        topic->retention = retention;
}

/* An empty text is NULL. False when out of memory. */
static bool copy_text(const char *text, char **copy)
{
    bool is_empty = !text || text[0] == '\0';
    *copy = is_empty ? NULL : strdup(text);
    return is_empty || *copy;
}

bool topic_take_extras(struct walrus_topic *topic, uint64_t retention_bytes, const char *annotation)
{
    topic->retention_bytes = topic->retention.mode == WALRUS_RETAIN_AGE ? retention_bytes : 0;
    return copy_text(annotation, &topic->annotation);
}

void topic_begin_as_queue(struct walrus_topic *topic)
{
    struct catalog_record record;
    topic_queue_begin_record(&record);
    if (topic_own_sync(topic).mode == WALRUS_SYNC_INHERIT)
        topic_set_sync(topic, (struct walrus_sync_policy){.mode = record.sync_mode});
    if (topic->retention.mode == WALRUS_RETAIN_INHERIT)
        topic->retention = (struct walrus_retention){.mode = record.retention_mode};
    topic->drops_unfinished = record.drops_unfinished;
    topic_queue_take_locked(topic, &record.queue, nullptr);
}

/* Replicas compare versions, so this uses only what the catalog stores, and may change only with a cluster level. */
static uint64_t version_locked(const struct walrus_topic *topic)
{
    struct walrus_sync_policy sync = topic_own_sync(topic);
    const char *annotation = topic->annotation ? topic->annotation : "";
    const uint64_t parts[] = {sync.mode,
                              sync.mode == WALRUS_SYNC_EVERY ? sync.interval_ms : 0,
                              topic->retention.mode,
                              topic->retention.mode >= WALRUS_RETAIN_BYTES ? topic->retention.limit : 0,
                              topic->retention_bytes,
                              crc32c(0, annotation, strlen(annotation))};
    uint64_t version = 0;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        version = random_mix(version + RANDOM_STEP) ^ parts[i];
    return random_mix(version) | 1;
}

void topic_get_extras(struct walrus_topic *topic, struct walrus_topic_extras *extras)
{
    pthread_mutex_lock(&topic->log->names.lock);
    *extras = (struct walrus_topic_extras){.retention_bytes = retention_second_limit_locked(topic),
                                           .version = version_locked(topic)};
    strcpy(extras->annotation, topic->annotation ? topic->annotation : "");
    pthread_mutex_unlock(&topic->log->names.lock);
}

static const struct queue_change queue_stays = {&(const struct walrus_job_rules){}, 0};

/* Names lock and append_lock are held. */
static enum walrus_code change_locked(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                      const struct walrus_topic_extras *extras, unsigned which,
                                      const struct queue_change *queue, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    struct table_node *node = table_find(&log->names, topic->name, strlen(topic->name));
    if (!node || node->topic != topic)
        return error_set(error, WALRUS_E_DELETED, 0, "configure '%s': the topic was deleted", topic->name);
    if (extras->version != 0 && extras->version != version_locked(topic))
        return error_set(error, WALRUS_E_BUSY, 0, "configure '%s': its settings have changed since they were read",
                         topic->name);
    bool reframed = (which & WALRUS_SET_FRAMING) && settings->framing != topic->framing;
    if (reframed && topic->writer.next_sequence > 0)
        return error_set(error, WALRUS_E_NOT_EMPTY, 0,
                         "configure '%s': the framing cannot change once a topic has had entries; create a new topic",
                         topic->name);

    struct catalog_record record;
    uint64_t ticket;
    table_record(node, CATALOG_CHANGED, &record);
    const bool begins_queue = (queue->which & WALRUS_QUEUE_IS_QUEUE) && queue->rules->is_queue && !topic_is_queue(topic);
    if (begins_queue)
        topic_queue_begin_record(&record);
    if (which & WALRUS_SET_SYNC) {
        record.sync_mode = (uint8_t)settings->sync.mode;
        record.sync_interval_ms = settings->sync.interval_ms;
    }
    if (which & WALRUS_SET_RETENTION) {
        record.retention_mode = (uint8_t)settings->retention.mode;
        record.retention_limit = settings->retention.limit;
        record.retention_bytes = extras->retention_bytes;
    }
    if (which & WALRUS_SET_ANNOTATION)
        strcpy(record.annotation, extras->annotation);
    if (reframed)
        record.framing = (uint8_t)settings->framing;
    /* A guess that changes nothing leaves the user's choice standing. */
    if (reframed || (which & (WALRUS_SET_FRAMING | WALRUS_FRAMING_IS_GUESSED)) == WALRUS_SET_FRAMING)
        record.is_framing_guessed = (which & WALRUS_FRAMING_IS_GUESSED) != 0;
    if (which & (WALRUS_SET_UNFINISHED_APPEND | WALRUS_SET_UNFINISHED_DROP))
        record.drops_unfinished = (which & WALRUS_SET_UNFINISHED_DROP) != 0;
    char *annotation = nullptr, *dead_letter = nullptr;
    enum walrus_code code = topic_queue_change_record(topic, queue, &record, error);
    if (code == WALRUS_OK && !(copy_text(record.annotation, &annotation) && copy_text(record.dead_letter, &dead_letter)))
        code = error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
    if (code == WALRUS_OK)
        code = catalog_append(&log->catalog, &record, &ticket, error);
    if (code != WALRUS_OK) {
        free(annotation);
        free(dead_letter);
        return error_prefix(error, code, "configure '%s'", topic->name);
    }

    free(topic->annotation);
    topic->annotation = annotation;
    topic_raise_catalog_ticket(topic, ticket);
    topic->drops_unfinished = record.drops_unfinished;
    topic->is_framing_guessed = record.is_framing_guessed;
    if (begins_queue || (which & WALRUS_SET_SYNC))
        topic_set_sync(topic, (struct walrus_sync_policy){record.sync_mode, record.sync_interval_ms});
    pthread_mutex_lock(&topic->lock);
    topic_queue_take_locked(topic, &record.queue, dead_letter);
    if (begins_queue || (which & WALRUS_SET_RETENTION)) {
        topic->retention = (struct walrus_retention){record.retention_mode, record.retention_limit};
        topic->retention_bytes = record.retention_bytes;
        retention_note_settings_locked(topic);
    }
    pthread_mutex_unlock(&topic->lock);
    if (reframed) {
        topic_set_framing(topic, settings->framing);
        topic->writer.tail = NULL; /* a block without entries may be there, and says the old framing */
    }
    return WALRUS_OK;
}

static void lock_settings(struct walrus_topic *topic)
{
    struct topic_table *names = &topic->log->names;
    pthread_mutex_lock(&names->lock);
    while (pthread_mutex_trylock(&topic->append_lock) != 0) {
        /* Nobody who looks for a name should wait for an append. */
        pthread_mutex_unlock(&names->lock);
        pthread_mutex_lock(&topic->append_lock);
        pthread_mutex_unlock(&topic->append_lock);
        pthread_mutex_lock(&names->lock);
    }
}

static void unlock_settings(struct walrus_topic *topic)
{
    pthread_mutex_unlock(&topic->append_lock);
    pthread_mutex_unlock(&topic->log->names.lock);
}

enum walrus_code topic_configure(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                 const struct walrus_topic_extras *extras, unsigned which,
                                 const struct queue_change *queue, struct walrus_error *error)
{
    lock_settings(topic);
    enum walrus_code code = change_locked(topic, settings, extras, which, queue ? queue : &queue_stays, error);
    unlock_settings(topic);
    if (code == WALRUS_OK && (queue || (which & WALRUS_SET_RETENTION)))
        retention_await_move(topic);
    return code;
}

enum walrus_code topic_configure_unique(struct walrus_topic *topic, uint32_t time_ms, struct walrus_error *error)
{
    lock_settings(topic);
    const uint32_t before_ms = atomic_exchange(&topic->unique.time_ms, time_ms);
    /* A record has all settings, so a change of no other one stores this too. */
    enum walrus_code code = change_locked(topic, &(struct walrus_topic_settings){0}, &(struct walrus_topic_extras){0}, 0,
                                          &queue_stays, error);
    if (code != WALRUS_OK)
        atomic_store(&topic->unique.time_ms, before_ms);
    unlock_settings(topic);
    return code;
}
