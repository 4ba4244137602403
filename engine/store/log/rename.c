/*
 * rename.c - gives a topic another name.
 *
 * One catalog record holds the new name, so a crash leaves the topic under exactly one name. The tree changes only when
 * that record is durable. Otherwise a new topic could take the old name, and a crash could leave two topics with it.
 *
 * To replace a topic, that one record is the removal of the replaced topic, which also names its successor.
 *
 * A record about the name that the topic leaves comes before both (former_names.h).
 *
 * The names lock is not held over the syncs. Lookups go on meanwhile, but other changes of names wait in
 * table_await_rename_locked(), so what was checked at the start stays true.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/stamp.h"
#include "store/consume/cursor_report.h"
#include "store/files/must.h"
#include "store/log/names.h"
#include "store/topic/former_names.h"
#include "store/topic/topic_table.h"
#include "store/topic/watch.h"
#include "store/write/shared_batch.h"

struct rename {
    enum rename_mode mode;
    struct table_node *from;
    struct table_node *to;         /* that of `replaced`, or else reserved in the table */
    struct table_node *parent;     /* of `to` */
    struct walrus_topic *replaced; /* a reference, or NULL */
    bool keeps;                    /* `replaced` stays restorable */
    bool may_be_stored;            /* the record may be on the disk, even after a failure */
    struct catalog_record record;
    struct topic_name *name;
    uint64_t named_ns;
};

static enum walrus_code check_source_locked(struct topic_table *table, const struct table_node *node,
                                            struct walrus_error *error)
{
    if (!node)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "no such topic");
    if (node->partitions != 0)
        return error_set(error, WALRUS_E_NOT_TOPIC, 0, "a partitioned topic cannot be renamed");
    if (!node->topic)
        return error_set(error, WALRUS_E_NOT_TOPIC, 0,
                         "a namespace cannot be renamed; rename each of its topics instead");
    if (node->leaving)
        return error_set(error, WALRUS_E_BUSY, 0, "the topic is being deleted or split");
    if (table_parent(table, node)->partitions != 0)
        return error_set(error, WALRUS_E_INVALID, EPERM, "a partition cannot be renamed");
    return WALRUS_OK;
}

static enum walrus_code check_target_locked(struct topic_table *table, const struct rename *rename, const char *name,
                                            struct walrus_error *error)
{
    const struct table_node *node = rename->to;
    if (node && rename->mode == RENAME_REFUSES)
        return error_set(error, WALRUS_E_EXISTS, 0, "the new name exists");
    if (node && !node->topic)
        return error_set(error, WALRUS_E_EXISTS, 0, "a namespace or a partitioned topic cannot be replaced");
    if (node == rename->from)
        return error_set(error, WALRUS_E_EXISTS, 0, "a topic cannot replace itself");
    if (node && node->leaving)
        return error_set(error, WALRUS_E_BUSY, 0, "the topic with the new name is being deleted or split");
    const struct table_node *above = table_above(table, name);
    if (above->topic)
        return error_set(error, WALRUS_E_NOT_NAMESPACE, 0, "'%s' is a topic, not a namespace", above->name);
    if (above->partitions != 0)
        return error_set(error, WALRUS_E_INVALID, EPERM, "a topic cannot move into the partitioned topic '%s'",
                         above->name);
    return WALRUS_OK;
}

/* On success, the caller must call end(). */
static enum walrus_code begin(struct topic_table *table, struct rename *rename, const char *name, const char *new_name,
                              struct walrus_error *error)
{
    pthread_mutex_lock(&table->lock);
    table_await_rename_locked(table);
    rename->from = table_find(table, name, strlen(name));
    rename->to = table_find(table, new_name, strlen(new_name));
    enum walrus_code code = check_source_locked(table, rename->from, error);
    if (code == WALRUS_OK)
        code = check_target_locked(table, rename, new_name, error);
    if (code == WALRUS_OK && rename->to) {
        rename->replaced = rename->to->topic;
        topic_acquire(rename->replaced);
    }
    table->is_renaming = code == WALRUS_OK;
    pthread_mutex_unlock(&table->lock);
    return code;
}

/* An open on a full disk may have left the topic without a record. */
static enum walrus_code record_source_locked(struct walrus_log *log, const struct table_node *node,
                                             struct walrus_error *error)
{
    struct catalog_record record;
    uint64_t ticket;
    if (!log->names.has_unrecorded)
        return WALRUS_OK;
    names_record_parents_locked(log, node);
    table_record(node, CATALOG_TOPIC_CREATED, &record);
    return catalog_append(&log->catalog, &record, &ticket, error);
}

static void fill_record_locked(struct walrus_log *log, struct rename *rename)
{
    struct catalog_record *record = &rename->record;
    if (rename->replaced) {
        names_removal_record_locked(log, rename->to, rename->keeps, 0, record);
        record->successor_id = rename->from->id;
        record->successor_ns = rename->named_ns;
    } else {
        *record = (struct catalog_record){.type = CATALOG_TOPIC_RESTORED,
                                          .node_id = rename->from->id,
                                          .time_ns = stamp_time_ns(),
                                          .named_ns = rename->named_ns};
    }
    (void)snprintf(record->name, sizeof(record->name), "%s", rename->to->name);
}

/* Does all that can fail for lack of memory or quota. */
static enum walrus_code prepare_locked(struct walrus_log *log, struct rename *rename, const char *new_name,
                                       struct walrus_error *error)
{
    const struct walrus_attributes attributes = names_path_attributes_locked(&log->names, rename->from);
    enum walrus_code code = record_source_locked(log, rename->from, error);
    if (code == WALRUS_OK)
        code = names_create_parents_locked(log, new_name, &attributes, &rename->parent, error);
    if (code != WALRUS_OK)
        return code;
    rename->named_ns = names_rename_time_locked(rename->from->topic);
    rename->name = topic_name_create(new_name);
    if (rename->name && !rename->replaced)
        rename->to = table_reserve(&log->names, new_name);
    if (!rename->name || !rename->to)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
    fill_record_locked(log, rename);
    return former_names_leave_locked(rename->from->topic, new_name, rename->named_ns, cursors_have_lag, error);
}

static enum walrus_code store(struct catalog *catalog, struct rename *rename, struct walrus_error *error)
{
    uint64_t ticket = 0;
    MUST(rename->record.node_id != rename->record.successor_id);
    /* A crash must not keep the new name and lose the records of the topic or of its new namespaces. */
    int rc = sync_point_wait_all(&catalog->sync);
    if (rc < 0)
        return error_system(error, rc, "sync %s", CATALOG_NAME);
    enum walrus_code code = catalog_append(catalog, &rename->record, &ticket, error);
    rename->may_be_stored = code != WALRUS_E_NO_SPACE;
    if (code == WALRUS_OK)
        code = catalog_wait(catalog, ticket, error);
    return code;
}

static void move_locked(struct walrus_log *log, const struct rename *rename)
{
    topic_rename(rename->from->topic, rename->name);
    rename->from->topic->named_ns = rename->named_ns;
    if (rename->replaced) {
        table_exchange(&log->names, rename->from, rename->to);
        names_drop_locked(log, rename->from, rename->keeps);
    } else {
        table_move(&log->names, rename->from, rename->to, rename->parent);
    }
}

static void end(struct walrus_log *log, struct rename *rename, bool is_stored)
{
    struct topic_table *table = &log->names;
    if (rename->replaced && !rename->may_be_stored)
        topic_stays(rename->replaced);
    pthread_mutex_lock(&table->lock);
    struct walrus_topic *moved = is_stored ? rename->from->topic : NULL;
    if (is_stored) {
        topic_acquire(moved);
        move_locked(log, rename);
    } else {
        free(rename->name);
        table_unreserve(table, rename->replaced ? NULL : rename->to);
    }
    table->is_renaming = false;
    pthread_cond_broadcast(&table->rename_ended);
    pthread_mutex_unlock(&table->lock);
    if (moved) {
        topic_wake(moved); /* for those who follow its former name */
        topic_release(moved);
    }
    if (rename->replaced) {
        topic_wake(rename->replaced);
        topic_release(rename->replaced);
    }
}

enum walrus_code names_rename_topic(struct walrus_log *log, const char *name, const char *new_name,
                                    enum rename_mode mode, bool *kept, struct walrus_error *error)
{
    struct rename rename = {.mode = mode};
    *kept = false;
    enum walrus_code code = begin(&log->names, &rename, name, new_name, error);
    if (code != WALRUS_OK)
        return code;
    code = catalog_require(&log->catalog, FORMAT_UNLINKED, error);
    if (code == WALRUS_OK && rename.replaced) {
        rename.keeps = mode == RENAME_UNLINKS;
        code = names_prepare_removal(rename.replaced, &rename.keeps, error);
        *kept = rename.keeps;
    }
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&log->names.lock);
        code = prepare_locked(log, &rename, new_name, error);
        pthread_mutex_unlock(&log->names.lock);
    }
    if (code == WALRUS_OK)
        code = store(&log->catalog, &rename, error);
    end(log, &rename, code == WALRUS_OK);
    return code;
}
