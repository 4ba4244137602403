#include "store/retain/unlinked.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/bytes.h"
#include "base/stamp.h"
#include "store/consume/successor.h"
#include "store/retain/undo.h"
#include "store/topic/former_names.h"
#include "store/topic/topic.h"
#include "store/write/shared_batch.h"

#define PURGE_TOGETHER_MAX 256u /* deletions that share one sync */

void unlinked_add_locked(struct walrus_topic *topic, bool held)
{
    struct walrus_log *log = topic->log;
    topic_set_deleted(topic, true);
    pthread_mutex_lock(&topic->lock);
    undo_mark_locked(topic, 0, 0);
    topic->undo.since_ns = held ? UNDO_HELD_NS : min_u64(max_u64(topic->undo.deleted_ns, 1), INT64_MAX);
    /* An empty topic still has its records in the catalog. */
    topic->undo.bytes = max_u64(topic->blocks.bytes, BLOCK_ALIGNMENT);
    pthread_mutex_unlock(&topic->lock);
    atomic_fetch_add(held ? &log->undo.held_bytes : &log->undo.deleted_bytes, topic->undo.bytes);
    atomic_fetch_add(&log->undo.deleted_count, !held);
    DL_APPEND2(log->names.unlinked, topic, undo.prev, undo.next);
    log->names.unlinked_count++;
    janitor_note_topic(&log->janitor, topic);
}

void unlinked_remove_locked(struct walrus_topic *topic)
{
    struct walrus_log *log = topic->log;
    bool held = topic->undo.since_ns == UNDO_HELD_NS;
    DL_DELETE2(log->names.unlinked, topic, undo.prev, undo.next);
    log->names.unlinked_count--;
    atomic_fetch_sub(held ? &log->undo.held_bytes : &log->undo.deleted_bytes, topic->undo.bytes);
    atomic_fetch_sub(&log->undo.deleted_count, !held);
    pthread_mutex_lock(&topic->lock);
    topic->undo.since_ns = 0;
    pthread_mutex_unlock(&topic->lock);
}

static int by_record(const struct walrus_topic *a, const struct walrus_topic *b)
{
    return (a->undo.record_number > b->undo.record_number) - (a->undo.record_number < b->undo.record_number);
}

void unlinked_sort(struct topic_table *table)
{
    DL_SORT2(table->unlinked, by_record, undo.prev, undo.next);
}

static bool matches_locked(struct walrus_topic *topic, const struct unlinked_match *match)
{
    return !topic->undo.purging && (match->id == 0 || topic->id == match->id) &&
           (!match->name || strcmp(topic->name, match->name) == 0) &&
           undo_is_due(topic, match->horizon_ns, match->takes_too_large);
}

static bool has_had_entries(struct walrus_topic *topic)
{
    struct topic_view view;
    topic_view(topic, &view);
    return view.end_sequence > 0;
}

struct walrus_topic *unlinked_find_locked(struct topic_table *table, const struct unlinked_match *match)
{
    struct walrus_topic *best = NULL;
    for (struct walrus_topic *topic = table->unlinked; topic; topic = topic->undo.next) {
        /* A program that fails to replace a topic often leaves an empty one, and unlinks that too. */
        if (matches_locked(topic, match) && (!best || has_had_entries(topic) || !has_had_entries(best)))
            best = topic;
    }
    return best;
}

/* Reserves matching topics for this purge, so that nobody restores or purges them meanwhile. */
static size_t begin_purge(struct topic_table *table, const struct unlinked_match *match, struct walrus_topic **topics)
{
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    for (struct walrus_topic *topic = table->unlinked; topic && count < PURGE_TOGETHER_MAX; topic = topic->undo.next) {
        if (matches_locked(topic, match)) {
            topic->undo.purging = true;
            topics[count++] = topic;
        }
    }
    pthread_mutex_unlock(&table->lock);
    return count;
}

/* `recorded` receives how many of the deletions are durable. A full disk may have room for only some. */
static enum walrus_code record_purge(struct walrus_log *log, struct walrus_topic **topics, size_t count,
                                     size_t *recorded, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t ticket = 0;
    size_t written = 0;
    while (code == WALRUS_OK && written < count) {
        struct catalog_record record = {
            .type = CATALOG_TOPIC_DELETED, .node_id = topics[written]->id, .time_ns = stamp_time_ns()};
        /* Recovery takes a deletion as proof that the topic's batches with other topics are durable. */
        code = topic_settle_batches(topics[written], true, error);
        if (code == WALRUS_OK)
            code = successor_record_losses(topics[written], error);
        if (code == WALRUS_OK)
            code = catalog_append(&log->catalog, &record, &ticket, error);
        written += code == WALRUS_OK;
    }
    enum walrus_code synced = written > 0 ? catalog_wait(&log->catalog, ticket, error) : WALRUS_OK;
    *recorded = synced == WALRUS_OK ? written : 0;
    return synced == WALRUS_OK ? code : synced;
}

static void end_purge(struct walrus_topic *topic, bool deleted)
{
    struct walrus_log *log = topic->log;
    if (!deleted)
        topic_stays(topic);
    pthread_mutex_lock(&log->names.lock);
    topic->undo.purging = false;
    if (deleted) {
        unlinked_remove_locked(topic);
        former_names_forget_locked(topic);
    }
    pthread_mutex_unlock(&log->names.lock);
    if (deleted) {
        pthread_mutex_lock(&topic->lock);
        for (size_t i = 0; i < topic->blocks.count; i++)
            log_note_leaving(log, topic->blocks.items[i]);
        pthread_mutex_unlock(&topic->lock);
        atomic_fetch_add(&log->undo.releases, 1);
        topic_release(topic);
    }
}

enum walrus_code unlinked_purge(struct walrus_log *log, const struct unlinked_match *match, uint64_t *purged,
                                struct walrus_error *error)
{
    struct walrus_topic *topics[PURGE_TOGETHER_MAX];
    enum walrus_code code = WALRUS_OK;
    size_t count = PURGE_TOGETHER_MAX;
    *purged = 0;
    while (code == WALRUS_OK && count == PURGE_TOGETHER_MAX) {
        size_t recorded;
        count = begin_purge(&log->names, match, topics);
        code = record_purge(log, topics, count, &recorded, error);
        for (size_t i = 0; i < count; i++)
            /*
             * Only a durable deletion frees the blocks. A crash could otherwise bring the topic back without entries.
             */
            end_purge(topics[i], i < recorded);
        *purged += recorded;
    }
    return code;
}

struct listed {
    struct walrus_topic *topic; /* a reference, which keeps the name valid */
    struct walrus_deleted_topic shown;
};

static struct listed describe_locked(struct walrus_topic *topic)
{
    struct topic_view view;
    topic_acquire(topic);
    topic_view(topic, &view);
    const struct walrus_deleted_topic shown = {.name = topic->name,
                                               .id = topic->id,
                                               .attributes = topic->attributes,
                                               .deleted_ns = topic->undo.deleted_ns,
                                               .expires_ns = undo_expiry_ns(topic->log, topic->undo.since_ns),
                                               .first_sequence = view.first_sequence,
                                               .next_sequence = view.end_sequence,
                                               .stream_bytes = view.end_offset - view.first_offset,
                                               .block_bytes = topic->undo.bytes,
                                               .named_ns = max_u64(topic->created_ns, topic->named_ns),
                                               .namespace_ns = topic->undo.namespace_ns,
                                               .partitions = topic->undo.partitions};
    return (struct listed){topic, shown};
}

enum walrus_code unlinked_list(struct walrus_log *log,
                               int (*visit)(const struct walrus_deleted_topic *details, void *context), void *context,
                               struct walrus_error *error)
{
    size_t count = 0;
    pthread_mutex_lock(&log->names.lock);
    struct listed *list = malloc((log->names.unlinked_count + 1) * sizeof(*list));
    for (struct walrus_topic *topic = log->names.unlinked; list && topic; topic = topic->undo.next)
        list[count++] = describe_locked(topic);
    pthread_mutex_unlock(&log->names.lock);
    if (!list)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "list deleted topics: out of memory");
    bool on = true;
    for (size_t i = 0; i < count; i++) {
        on = on && visit(&list[i].shown, context) == 0;
        topic_release(list[i].topic);
    }
    free(list);
    return WALRUS_OK;
}
