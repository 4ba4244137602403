#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A Bloom filter of 2^19 bits: a new name is looked for in vain first, and each link of a chain is a cache miss. */
#define HASH_BLOOM 19
#define HASH_NONFATAL_OOM 1 /* a failed insertion leaves the handle without a table */
#include <uthash.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/stamp.h"
#include "format/catalog_record.h"
#include "format/name.h"
#include "store/state/log_state.h"
#include "store/topic/budget_table.h"
#include "store/topic/former_names.h"
#include "store/topic/table_node.h"
#include "store/topic/topic_table.h"

enum walrus_code topic_table_init(struct topic_table *table, struct walrus_error *error)
{
    memset(table, 0, sizeof(*table));
    pthread_mutex_init(&table->lock, NULL);
    pthread_cond_init(&table->rename_ended, NULL);
    table->next_id = ROOT_NODE_ID + 1;
    struct table_node *root = table_node_create("", NULL);
    if (root) {
        root->id = ROOT_NODE_ID;
        root->attributes = (struct walrus_attributes){0755, getuid(), getgid()};
        HASH_ADD_KEYPTR(hh, table->nodes, root->name, strlen(root->name), root);
    }
    if (!root || !root->hh.tbl) {
        free(root);
        table->nodes = NULL;
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
    }
    table->root = root;
    return WALRUS_OK;
}

void topic_table_keep_unlinked(struct topic_table *table)
{
    for (struct walrus_topic *topic = table->unlinked; topic; topic = topic->undo.next)
        topic_set_deleted(topic, false);
}

static void count_below(struct table_node *parent, struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    directory_space_enter_locked(topic, parent ? &parent->space : NULL);
    pthread_mutex_unlock(&topic->lock);
}

void topic_table_fini(struct topic_table *table)
{
    former_names_fini(table);
    HASH_CLEAR(by_id, table->ids);
    topic_table_keep_unlinked(table);
    while (table->unlinked) {
        struct walrus_topic *topic = table->unlinked;
        table->unlinked = topic->undo.next;
        topic_release(topic);
    }
    struct table_node *node, *next;
    for (node = table->nodes; node; node = node->hh.next) {
        if (node->topic)
            count_below(NULL, node->topic);
    }
    HASH_ITER(hh, table->nodes, node, next)
    {
        HASH_DEL(table->nodes, node);
        free(node->budget.notes);
        if (node->topic)
            topic_release(node->topic);
        free(node);
    }
    pthread_cond_destroy(&table->rename_ended);
    pthread_mutex_destroy(&table->lock);
}

struct table_node *table_node_create(const char *name, struct walrus_topic *topic)
{
    size_t size = strlen(name) + 1;
    struct table_node *node = calloc(1, sizeof(*node) + size);
    if (!node)
        return NULL;
    memcpy(node->name, name, size);
    const char *slash = strrchr(node->name, '/');
    node->last_component = slash ? (size_t)(slash - node->name) + 1 : 0;
    node->topic = topic;
    return node;
}

struct table_node *table_find(struct topic_table *table, const char *name, size_t size)
{
    struct table_node *node;
    HASH_FIND(hh, table->nodes, name, size, node);
    return node && !node->is_reserved ? node : NULL;
}

/* The index of ids is complete or empty. So it is dropped when memory runs out, and the next lookup builds it again. */
static bool index_node(struct topic_table *table, struct table_node *node)
{
    HASH_ADD(by_id, table->ids, id, sizeof(node->id), node);
    if (node->by_id.tbl)
        return true;
    HASH_CLEAR(by_id, table->ids);
    return false;
}

void table_unindex(struct topic_table *table, struct table_node *node)
{
    if (table->ids)
        HASH_DELETE(by_id, table->ids, node);
}

bool table_find_id(struct topic_table *table, uint64_t id, struct walrus_topic **topic)
{
    struct table_node *node;
    if (!table->ids) {
        for (node = table->nodes; node; node = node->hh.next) {
            if (node->topic && !index_node(table, node))
                return false;
        }
    }
    HASH_FIND(by_id, table->ids, &id, sizeof(id), node);
    *topic = node ? node->topic : NULL;
    return true;
}

struct table_node *table_parent(struct topic_table *table, const struct table_node *node)
{
    return table_find(table, node->name, node->last_component > 0 ? node->last_component - 1 : 0);
}

struct table_node *table_above(struct topic_table *table, const char *name)
{
    struct table_node *found = NULL;
    for (size_t size = strlen(name); !found;) {
        const char *slash = memrchr(name, '/', size);
        size = slash ? (size_t)(slash - name) : 0;
        found = table_find(table, name, size);
    }
    return found;
}

struct walrus_directory_settings table_settings_at(struct topic_table *table, const struct table_node *node)
{
    struct walrus_directory_settings found = {0};
    for (; node->name[0] != '\0'; node = table_parent(table, node)) {
        const struct walrus_directory_settings *own = &node->settings;
        if (found.sync_directory == 0 && own->sync.mode != WALRUS_SYNC_INHERIT) {
            found.sync = own->sync;
            found.sync_directory = (uint32_t)strlen(node->name);
        }
        if (found.retention_directory == 0 && own->retention.mode != WALRUS_RETAIN_INHERIT) {
            found.retention = own->retention;
            found.retention_bytes = own->retention_bytes;
            found.total_bytes = own->total_bytes;
            found.retention_directory = (uint32_t)strlen(node->name);
        }
    }
    return found;
}

/* Never goes back, so that whoever looks for changes since a moment misses none when the clock is set. */
static void note_change(struct table_node *parent, uint64_t time_ns)
{
    if (time_ns > parent->changed_ns)
        parent->changed_ns = time_ns;
}

bool table_add(struct topic_table *table, struct table_node *parent, struct table_node *node)
{
    HASH_ADD_KEYPTR(hh, table->nodes, node->name, strlen(node->name), node);
    if (!node->hh.tbl)
        return false;
    if (node->topic && table->ids)
        (void)index_node(table, node);
    DL_APPEND(parent->children, node);
    node->space.above = &parent->space;
    note_change(parent, node->topic ? node->topic->created_ns : node->created_ns);
    if (node->topic) {
        atomic_store(&node->topic->partition_of, parent->partitions != 0 ? parent->id : 0);
        topic_inherit(node->topic, table_settings_at(table, parent));
        count_below(parent, node->topic);
        table->topic_count++;
    } else {
        table->namespace_count++;
    }
    return true;
}

void table_drop(struct topic_table *table, struct table_node *node)
{
    struct table_node *parent = table_parent(table, node);
    DL_DELETE(parent->children, node);
    note_change(parent, stamp_time_ns());
    HASH_DEL(table->nodes, node);
    if (node->topic) {
        table->topic_count--;
        table_unindex(table, node);
        topic_set_deleted(node->topic, true);
        topic_release(node->topic);
    } else {
        table->namespace_count--;
        budget_table_set_locked(table, node, 0);
    }
    free(node);
}

void table_await_rename_locked(struct topic_table *table)
{
    while (table->is_renaming)
        pthread_cond_wait(&table->rename_ended, &table->lock);
}

struct table_node *table_reserve(struct topic_table *table, const char *name)
{
    struct table_node *node = table_node_create(name, NULL);
    if (!node)
        return NULL;
    node->is_reserved = true;
    HASH_ADD_KEYPTR(hh, table->nodes, node->name, strlen(node->name), node);
    if (node->hh.tbl)
        return node;
    free(node);
    return NULL;
}

void table_unreserve(struct topic_table *table, struct table_node *node)
{
    if (!node)
        return;
    HASH_DEL(table->nodes, node);
    free(node);
}

static void follow_new_place(struct topic_table *table, struct table_node *node)
{
    struct table_node *parent = table_parent(table, node);
    node->space.above = &parent->space;
    topic_inherit(node->topic, table_settings_at(table, parent));
    count_below(parent, node->topic);
}

void table_move(struct topic_table *table, struct table_node *from, struct table_node *to, struct table_node *parent)
{
    struct table_node *former_parent = table_parent(table, from);
    uint64_t now_ns = stamp_time_ns();
    to->topic = from->topic;
    to->id = from->id;
    to->is_reserved = false;
    DL_APPEND(parent->children, to);
    note_change(parent, now_ns);
    DL_DELETE(former_parent->children, from);
    note_change(former_parent, now_ns);
    if (table->ids)
        (void)index_node(table, to);
    table_unindex(table, from);
    HASH_DEL(table->nodes, from);
    free(from);
    follow_new_place(table, to);
}

static void put_topic(struct topic_table *table, struct table_node *node, struct walrus_topic *topic)
{
    table_unindex(table, node);
    node->topic = topic;
    node->id = topic->id;
    /* If that has emptied the index, the next lookup builds it again. */
    if (table->ids)
        (void)index_node(table, node);
    note_change(table_parent(table, node), stamp_time_ns());
}

void table_exchange(struct topic_table *table, struct table_node *a, struct table_node *b)
{
    struct walrus_topic *of_a = a->topic;
    put_topic(table, a, b->topic);
    put_topic(table, b, of_a);
    follow_new_place(table, b);
}

/* Makes the namespaces above `name` that are missing. NULL when out of memory. */
static struct table_node *ready_parent(struct topic_table *table, const char *name)
{
    const char *slash = strrchr(name, '/');
    size_t size = slash ? (size_t)(slash - name) : 0;
    struct table_node *parent = table_find(table, name, size);
    if (parent)
        return parent;
    char above[NAME_MAX_BYTES + 1];
    memcpy(above, name, size);
    above[size] = '\0';
    struct table_node *grandparent = ready_parent(table, above);
    struct table_node *made = grandparent ? table_node_create(above, NULL) : NULL;
    if (!made)
        return NULL;
    made->id = table->next_id++;
    made->attributes = grandparent->attributes;
    made->created_ns = clock_realtime_ns();
    made->unrecorded = table->has_unrecorded = true;
    if (!table_add(table, grandparent, made)) {
        free(made);
        return NULL;
    }
    return made;
}

static enum walrus_code insert(struct topic_table *table, struct table_node *node, bool *added,
                               struct walrus_error *error)
{
    if (!node)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
    *added = false;
    if (table_find(table, node->name, strlen(node->name)) || table_above(table, node->name)->topic) {
        free(node);
        return WALRUS_OK;
    }
    struct table_node *parent = ready_parent(table, node->name);
    if (!parent || !table_add(table, parent, node)) {
        free(node);
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
    }
    if (node->id >= table->next_id)
        table->next_id = node->id + 1;
    *added = true;
    return WALRUS_OK;
}

enum walrus_code topic_table_insert_topic(struct topic_table *table, struct walrus_topic *topic, bool *added,
                                          struct walrus_error *error)
{
    struct table_node *node = table_node_create(topic->name, topic);
    if (node)
        node->id = topic->id;
    return insert(table, node, added, error);
}

struct walrus_topic *topic_table_settle_name(struct topic_table *table, struct walrus_topic *topic)
{
    struct table_node *node = table_find(table, topic->name, strlen(topic->name));
    struct walrus_topic *other = node ? node->topic : NULL;
    if (!other || other->id > topic->id)
        return other ? topic : NULL;
    node->topic = topic;
    node->id = topic->id;
    topic_inherit(topic, other->inherited);
    count_below(table_parent(table, node), topic);
    return other;
}

struct walrus_topic *topic_table_holder(struct topic_table *table, const char *name)
{
    const struct table_node *node = table_find(table, name, strlen(name));
    return node ? node->topic : NULL;
}

enum walrus_code topic_table_insert_namespace(struct topic_table *table, const char *name, uint64_t id,
                                              const struct walrus_attributes *attributes, uint32_t partitions,
                                              uint64_t created_ns, bool *added, struct walrus_error *error)
{
    struct table_node *node = table_node_create(name, NULL);
    if (node) {
        node->id = id;
        node->attributes = *attributes;
        node->partitions = partitions;
        node->created_ns = created_ns;
    }
    return insert(table, node, added, error);
}

void topic_table_set_root(struct topic_table *table, const struct walrus_attributes *attributes)
{
    table_find(table, "", 0)->attributes = *attributes;
}

void table_record(const struct table_node *node, enum catalog_record_type type, struct catalog_record *record)
{
    const struct walrus_attributes *attributes = node->topic ? &node->topic->attributes : &node->attributes;
    *record = (struct catalog_record){
        .type = type,
        .node_id = node->id,
        .time_ns = node->topic ? node->topic->created_ns : node->created_ns,
        .mode = attributes->mode,
        .uid = attributes->uid,
        .gid = attributes->gid,
        .partitions = node->partitions,
        .sync_mode = (uint8_t)node->settings.sync.mode,
        .sync_interval_ms = node->settings.sync.interval_ms,
        .retention_mode = (uint8_t)node->settings.retention.mode,
        .retention_limit = node->settings.retention.limit,
        .retention_bytes = node->settings.retention_bytes,
        .total_bytes = node->settings.total_bytes,
        .named_ns = node->topic && type == CATALOG_TOPIC_CREATED ? node->topic->named_ns : 0,
    };
    if (node->topic)
        topic_settings_to_record(node->topic, record);
    if (type == CATALOG_TOPIC_CREATED || type == CATALOG_NAMESPACE_CREATED)
        snprintf(record->name, sizeof(record->name), "%s", node->topic ? node->topic->name : node->name);
}

struct catalog_record table_unlink_record(const struct walrus_topic *topic)
{
    return (struct catalog_record){.type = CATALOG_TOPIC_UNLINKED,
                                   .node_id = topic->id,
                                   .time_ns = topic->undo.deleted_ns,
                                   .mode = topic->undo.parent.mode,
                                   .uid = topic->undo.parent.uid,
                                   .gid = topic->undo.parent.gid,
                                   .partitions = topic->undo.partitions,
                                   .namespace_ns = topic->undo.namespace_ns,
                                   .retention_mode = (uint8_t)topic->inherited.retention.mode,
                                   .retention_limit = topic->inherited.retention.limit,
                                   .retention_bytes = topic->inherited.retention_bytes,
                                   .total_bytes = topic->inherited.total_bytes,
                                   .retention_directory = topic->inherited.retention_directory,
                                   .held = topic->undo.since_ns == UNDO_HELD_NS};
}

/* Also those before the first entry, because the offsets of a file that stays open through a restart depend on them. */
static enum walrus_code emit_gaps(const struct walrus_topic *topic, struct catalog *into, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < topic->gaps.count; i++) {
        const struct entry_gap *gap = &topic->gaps.items[i];
        struct catalog_record record = {.type = CATALOG_ENTRIES_GONE, .node_id = topic->id, .gap = *gap};
        uint64_t ticket;
        code = catalog_append(into, &record, &ticket, error);
    }
    return code;
}

static enum walrus_code emit_node(const struct table_node *node, struct catalog *into, uint64_t *highest_id,
                                  struct walrus_error *error)
{
    struct catalog_record record;
    uint64_t ticket;
    table_record(node, node->topic ? CATALOG_TOPIC_CREATED : CATALOG_NAMESPACE_CREATED, &record);
    *highest_id = node->id > *highest_id ? node->id : *highest_id;
    enum walrus_code code = catalog_append(into, &record, &ticket, error);
    if (code == WALRUS_OK && node->topic && (node->topic->head.on_record || node->topic->head.has_slot)) {
        record = (struct catalog_record){.type = CATALOG_TOPIC_TRIMMED, .node_id = node->id};
        code = catalog_append(into, &record, &ticket, error);
    }
    if (code == WALRUS_OK && node->topic)
        code = emit_gaps(node->topic, into, error);
    return code;
}

static enum walrus_code emit_unlinked(struct walrus_topic *topic, struct catalog *into, uint64_t *highest_id,
                                      struct walrus_error *error)
{
    struct catalog_record record = table_unlink_record(topic);
    uint64_t ticket;
    enum walrus_code code = emit_node(&(struct table_node){.topic = topic, .id = topic->id}, into, highest_id, error);
    return code == WALRUS_OK ? catalog_append(into, &record, &ticket, error) : code;
}

static enum walrus_code emit_below(const struct table_node *parent, struct catalog *into, uint64_t *highest_id,
                                   struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    const struct table_node *node;
    DL_FOREACH(parent->children, node)
    {
        code = emit_node(node, into, highest_id, error);
        if (code == WALRUS_OK && !node->topic)
            code = emit_below(node, into, highest_id, error);
        if (code != WALRUS_OK)
            break;
    }
    return code;
}

enum walrus_code topic_table_emit(struct topic_table *table, struct catalog *into, uint64_t highest_id,
                                  struct walrus_error *error)
{
    const struct table_node *root = table_find(table, "", 0);
    struct catalog_record record;
    uint64_t ticket;
    table_record(root, CATALOG_CHANGED, &record);
    enum walrus_code code = catalog_append(into, &record, &ticket, error);
    if (code == WALRUS_OK)
        code = emit_below(root, into, &highest_id, error);
    for (struct walrus_topic *topic = table->unlinked; code == WALRUS_OK && topic; topic = topic->undo.next)
        code = emit_unlinked(topic, into, &highest_id, error);
    if (code == WALRUS_OK && highest_id + 1 < table->next_id) {
        /* Ids are never used twice: the highest one that was given out stays on record. */
        record = (struct catalog_record){.type = CATALOG_TOPIC_DELETED, .node_id = table->next_id - 1};
        code = catalog_append(into, &record, &ticket, error);
    }
    return code;
}

enum walrus_code topic_table_each(struct topic_table *table,
                                  enum walrus_code (*visit)(struct walrus_topic *topic, void *context,
                                                            struct walrus_error *error),
                                  void *context, struct walrus_error *error)
{
    struct table_node *node, *next;
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    struct walrus_topic **topics = malloc((table->topic_count + table->unlinked_count + 1) * sizeof(struct walrus_topic *));
    if (topics) {
        HASH_ITER(hh, table->nodes, node, next)
        {
            if (node->topic) {
                topic_acquire(node->topic);
                topics[count++] = node->topic;
            }
        }
        for (struct walrus_topic *topic = table->unlinked; topic; topic = topic->undo.next) {
            topic_acquire(topic);
            topics[count++] = topic;
        }
    }
    pthread_mutex_unlock(&table->lock);
    if (!topics)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; i < count; i++) {
        if (code == WALRUS_OK)
            code = visit(topics[i], context, error);
        topic_release(topics[i]);
    }
    free(topics);
    return code;
}
