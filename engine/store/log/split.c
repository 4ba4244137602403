/*
 * split.c - turns the topic NAME into partition 0 of a new namespace NAME.
 *
 * One catalog record renames the topic and creates the namespace, so a crash leaves both or neither. It is durable
 * before any name changes, because a partition whose record survived without it would lie inside a topic.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/name.h"
#include "store/state/log_state.h"
#include "store/topic/table_node.h"
#include "store/topic/topic.h"
#include "store/topic/topic_table.h"
#include "store/topic/watch.h"

struct split {
    struct table_node *node;  /* the topic's, which becomes the namespace's */
    struct table_node *first; /* of partition 0 */
    struct topic_name *name;  /* likewise */
    struct catalog_record record;
    uint64_t ticket;
    bool is_dated; /* the topic remembers the time of the split */
};

/* The group and the others may enter the namespace if they may use the topic. */
static uint32_t namespace_mode(uint32_t topic_mode)
{
    return 0700 | ((topic_mode & 0060) != 0 ? 0050 : 0) | ((topic_mode & 0006) != 0 ? 0005 : 0);
}

static enum walrus_code check_locked(struct walrus_log *log, const struct table_node *node, uint32_t partitions,
                                     struct walrus_error *error)
{
    char last[NAME_MAX_BYTES + 16];
    if (!node)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "no such topic");
    if (!node->topic)
        return error_set(error, WALRUS_E_NOT_TOPIC, 0, "it is a namespace already");
    if (node->leaving)
        return error_set(error, WALRUS_E_BUSY, 0, "it is being deleted or split");
    if (table_parent(&log->names, node)->partitions != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "it is a partition itself");
    (void)snprintf(last, sizeof(last), "%s/%" PRIu32, node->name, partitions - 1);
    if (name_check(last) != NAME_OK)
        return error_set(error, WALRUS_E_NAME_TOO_LONG, 0, "its name leaves no room for the numbers of its partitions");
    return WALRUS_OK;
}

/* On success the node is marked as leaving, so nobody else removes or splits it. */
static enum walrus_code begin_locked(struct walrus_log *log, struct split *split, uint32_t partitions,
                                     struct walrus_error *error)
{
    const struct walrus_topic *topic = split->node->topic;
    struct catalog_record *record = &split->record;
    /* The split replaces the topic's time of a rename, so the namespace keeps that as its time of creation. */
    *record = (struct catalog_record){.type = CATALOG_TOPIC_RESTORED,
                                      .node_id = topic->id,
                                      .time_ns = max_u64(topic->created_ns, topic->named_ns),
                                      .mode = namespace_mode(topic->attributes.mode),
                                      .uid = topic->attributes.uid,
                                      .gid = topic->attributes.gid,
                                      .partitions = partitions,
                                      .namespace_id = stamp_id(log->names.next_id)};
    /* Lookups show the split only by a time after the creation, so that must hold with any clock. */
    if (split->is_dated)
        record->named_ns = max_u64(stamp_time_ns(), topic->created_ns + 1);
    (void)snprintf(record->name, sizeof(record->name), "%s/0", split->node->name);
    split->name = topic_name_create(record->name);
    split->first = table_node_create(record->name, split->node->topic);
    if (!split->name || !split->first)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
    split->first->id = topic->id;
    enum walrus_code code = catalog_append(&log->catalog, record, &split->ticket, error);
    if (code == WALRUS_OK) {
        log->names.next_id = record->namespace_id + 1;
        split->node->leaving = true;
    }
    return code;
}

/* Takes over `first` and `name` on success. */
static enum walrus_code finish_locked(struct walrus_log *log, struct split *split, struct walrus_error *error)
{
    struct table_node *node = split->node;
    struct table_node *parent = table_parent(&log->names, node);
    struct catalog_record *record = &split->record;
    /* The node then stays marked until the next open, because the catalog has given its name away. */
    if (!table_add(&log->names, node, split->first))
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory; reopen the log to finish");
    topic_rename(node->topic, split->name);
    node->topic->named_ns = max_u64(node->topic->named_ns, record->named_ns);
    table_unindex(&log->names, node);
    node->topic = NULL;
    node->id = record->namespace_id;
    atomic_store(&split->first->topic->partition_of, node->id);
    node->attributes = (struct walrus_attributes){record->mode, record->uid, record->gid};
    node->partitions = record->partitions;
    node->created_ns = record->time_ns;
    node->changed_ns = stamp_time_ns();
    node->leaving = false;
    parent->changed_ns = max_u64(parent->changed_ns, node->changed_ns);
    log->names.topic_count--;
    log->names.namespace_count++;
    return WALRUS_OK;
}

static enum walrus_code check(struct walrus_log *log, const char *name, uint32_t partitions, struct walrus_error *error)
{
    pthread_mutex_lock(&log->names.lock);
    enum walrus_code code = check_locked(log, table_find(&log->names, name, strlen(name)), partitions, error);
    pthread_mutex_unlock(&log->names.lock);
    return code;
}

enum walrus_code names_split_topic(struct walrus_log *log, const char *name, uint32_t partitions, bool is_dated,
                                   struct walrus_error *error)
{
    struct split split = {.is_dated = is_dated};
    enum walrus_code code = check(log, name, partitions, error); /* a refusal must not change the format */
    if (code == WALRUS_OK)
        code = catalog_require(&log->catalog, FORMAT_UNLINKED, error);
    if (code == WALRUS_OK)
        code = catalog_require(&log->catalog, FORMAT_PARTITIONS, error);
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&log->names.lock);
        table_await_rename_locked(&log->names);
        split.node = table_find(&log->names, name, strlen(name));
        code = check_locked(log, split.node, partitions, error);
        if (code == WALRUS_OK)
            code = names_check_room_locked(log, 1, error);
        if (code == WALRUS_OK)
            code = begin_locked(log, &split, partitions, error);
        pthread_mutex_unlock(&log->names.lock);
    }
    if (code == WALRUS_OK)
        code = catalog_wait(&log->catalog, split.ticket, error);
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&log->names.lock);
        struct walrus_topic *topic = split.node->topic;
        topic_acquire(topic);
        code = finish_locked(log, &split, error);
        pthread_mutex_unlock(&log->names.lock);
        topic_wake(topic); /* an idle worker must find the new partitions */
        topic_release(topic);
    }
    if (code != WALRUS_OK) {
        free(split.first);
        free(split.name);
    }
    return error_prefix(error, code, "add partitions to '%s'", name);
}
