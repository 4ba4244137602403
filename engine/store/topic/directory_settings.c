#include "store/topic/directory_settings.h"

#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "base/error.h"
#include "store/topic/budget_table.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_table.h"

static void renew_below_locked(struct topic_table *table, struct table_node *parent, uint64_t ticket)
{
    struct table_node *node;
    DL_FOREACH(parent->children, node)
    {
        if (!node->topic) {
            renew_below_locked(table, node, ticket);
            continue;
        }
        topic_raise_catalog_ticket(node->topic, ticket);
        topic_inherit(node->topic, table_settings_at(table, parent));
    }
}

static enum walrus_code change_locked(struct walrus_log *log, struct table_node *node,
                                      const struct walrus_directory_settings *settings, unsigned which,
                                      uint64_t *ticket, struct walrus_error *error)
{
    const struct walrus_directory_settings before = node->settings;
    struct catalog_record record;
    if (which & WALRUS_SET_SYNC) {
        node->settings.sync = settings->sync;
    }
    if (which & WALRUS_SET_RETENTION) {
        node->settings.retention = settings->retention;
        node->settings.retention_bytes = settings->retention_bytes;
        node->settings.total_bytes = settings->total_bytes;
    }
    table_record(node, node->unrecorded ? CATALOG_NAMESPACE_CREATED : CATALOG_CHANGED, &record);
    enum walrus_code code = catalog_append(&log->catalog, &record, ticket, error);
    if (code != WALRUS_OK) {
        node->settings = before;
        return code;
    }
    node->unrecorded = false;
    budget_table_set_locked(&log->names, node, node->settings.total_bytes);
    renew_below_locked(&log->names, node, *ticket);
    if (node->settings.total_bytes != 0) {
        janitor_note_budgets(&log->janitor);
    }
    return WALRUS_OK;
}

static enum walrus_code await_move(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context;
    (void)error;
    retention_await_move(topic);
    return WALRUS_OK;
}

enum walrus_code directory_configure(struct walrus_log *log, const char *name,
                                     const struct walrus_directory_settings *settings, unsigned which,
                                     struct walrus_error *error)
{
    uint64_t ticket = 0;
    enum walrus_code code = catalog_require(&log->catalog, FORMAT_DIRECTORIES, error);
    if (code != WALRUS_OK) {
        return code;
    }
    pthread_mutex_lock(&log->names.lock);
    table_await_rename_locked(&log->names);
    struct table_node *node = table_find(&log->names, name, strlen(name));
    if (!node || node->leaving) {
        code = error_set(error, WALRUS_E_NOT_FOUND, 0, "no such namespace");
    } else if (node->topic || node->partitions != 0) { /* partitions can be on several shards */
        code = error_set(error, WALRUS_E_NOT_NAMESPACE, 0, "it is a topic, not a directory");
    } else {
        code = change_locked(log, node, settings, which, &ticket, error);
    }
    pthread_mutex_unlock(&log->names.lock);
    if (code == WALRUS_OK) {
        code = catalog_wait(&log->catalog, ticket, error);
    }
    /* Nothing may be freed by the former retention once the call has returned. */
    if (code == WALRUS_OK && (which & WALRUS_SET_RETENTION)) {
        code = topic_table_each(&log->names, await_move, NULL, error);
    }
    return error_prefix(error, code, "configure '%s'", name);
}

struct walrus_directory_settings directory_in_force(struct walrus_log *log, const char *name)
{
    pthread_mutex_lock(&log->names.lock);
    struct table_node *node = table_find(&log->names, name, strlen(name));
    struct walrus_directory_settings settings =
        table_settings_at(&log->names, node ? node : table_above(&log->names, name));
    if (settings.retention_directory == 0) {
        settings.total_bytes = budget_table_total_of_log(log);
    }
    pthread_mutex_unlock(&log->names.lock);
    return settings;
}

size_t directory_lost_locked(const struct walrus_topic *topic, const char *new_name)
{
    const size_t bytes = topic->inherited.retention_directory;
    const bool is_above = bytes > 0 && bytes < strlen(topic->name) && topic->name[bytes] == '/' &&
                          strncmp(topic->name, new_name, bytes + 1) == 0;
    return is_above && !table_find(&topic->log->names, new_name, bytes) ? bytes : 0;
}

enum walrus_code directory_regain_locked(struct walrus_topic *topic, size_t name_bytes, struct walrus_error *error)
{
    uint64_t ticket;
    struct table_node *node = table_find(&topic->log->names, topic->name, name_bytes);
    return change_locked(topic->log, node, &topic->inherited, WALRUS_SET_RETENTION, &ticket, error);
}

void directory_take_settings(struct topic_table *table, const char *name, struct walrus_directory_settings settings)
{
    /* What a newer version wrote and this one does not know: no policy, and a retention that frees nothing. */
    if (settings.sync.mode > WALRUS_SYNC_NONE ||
        (settings.sync.mode == WALRUS_SYNC_EVERY && settings.sync.interval_ms == 0)) {
        settings.sync = (struct walrus_sync_policy){0};
    }
    if (settings.retention.mode > WALRUS_RETAIN_AGE) {
        settings.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    }
    if (settings.retention.mode != WALRUS_RETAIN_AGE) {
        settings.retention_bytes = 0;
    }
    struct table_node *node = table_find(table, name, strlen(name));
    node->settings = settings;
    budget_table_set_locked(table, node, settings.total_bytes);
}

void directories_keep_all(struct topic_table *table)
{
    for (struct table_node *node = table->nodes; node; node = node->hh.next) {
        if (node->settings.retention.mode != WALRUS_RETAIN_INHERIT) {
            node->settings.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
            node->settings.retention_bytes = node->settings.total_bytes = 0;
        }
        budget_table_set_locked(table, node, 0);
    }
    renew_below_locked(table, table_find(table, "", 0), 0);
}
