/* janitor_settings.c - the copies of janitor.h. The target is read first, so an older value never replaces a newer. */
#include "service/cluster/shards/janitor.h"

#include "service/core/rows.h"

struct copy {
    struct service *from;
    struct service *to;
    struct walrus_error *error;
};

static enum walrus_code change(const struct copy *copy, struct mutation mutation)
{
    mutation.ticket = TICKET_FOR_SETTINGS;
    return service_submit(copy->to, &mutation, copy->error);
}

/* ---- the whole log ---- */

struct log_settings {
    struct walrus_node root;
    struct walrus_retention retention;
    struct walrus_undo_info undo;
};

/* Only the first read has a barrier. */
static enum walrus_code read_log(struct service *service, struct log_settings *settings, struct walrus_error *error)
{
    struct walrus_log_info info;
    enum walrus_code code = service_lookup(service, "", &settings->root, error);
    if (code == WALRUS_OK)
        code = service_undo_info(service, &settings->undo, error);
    if (code == WALRUS_OK && (code = service_log_info(service, &info, error)) == WALRUS_OK)
        settings->retention = settings->undo.default_retention
                                  ? (struct walrus_retention){.mode = WALRUS_RETAIN_DEFAULT}
                                  : info.retention;
    return code;
}

static enum walrus_code copy_log(const struct copy *copy)
{
    struct log_settings has;
    struct log_settings wanted;
    enum walrus_code code = read_log(copy->to, &has, copy->error);
    if (code != WALRUS_OK || (code = read_log(copy->from, &wanted, copy->error)) != WALRUS_OK)
        return code;
    if (has.retention.mode != wanted.retention.mode || has.retention.limit != wanted.retention.limit)
        code = change(copy, (struct mutation){MUTATION_LOG_CONFIGURE, .flags = WALRUS_SET_RETENTION,
                                              .settings.retention = wanted.retention});
    if (code == WALRUS_OK && wanted.undo.configured &&
        (!has.undo.configured || memcmp(&has.undo.settings, &wanted.undo.settings, sizeof has.undo.settings) != 0))
        code = change(copy, (struct mutation){MUTATION_UNDO_CONFIGURE, .undo = wanted.undo.settings});
    if (code == WALRUS_OK && memcmp(&has.root.attributes, &wanted.root.attributes, sizeof has.root.attributes) != 0)
        code = change(copy, (struct mutation){MUTATION_SET_ATTRIBUTES, .name = "", .has_settings = true,
                                              .flags = WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID,
                                              .settings.attributes = wanted.root.attributes});
    return code;
}

/* ---- groups ---- */

struct group_settings {
    struct walrus_group_info info;
    struct walrus_queue_settings queue;
    uint32_t backoff_ms;
    bool is_ordered;
};

static enum walrus_code read_group(struct service *service, const char *name, struct group_settings *group,
                                   enum read_mode mode, struct walrus_error *error)
{
    *group = (struct group_settings){0};
    enum walrus_code code = service_group_find_with(service, name, &group->info, mode, error);
    if (code == WALRUS_OK)
        code = service_group_get_queue_with(service, name, &group->queue, mode, error);
    if (code == WALRUS_OK)
        code = service_group_get_ordered_with(service, name, &group->is_ordered, mode, error);
    return code == WALRUS_OK ? service_group_get_backoff_with(service, name, &group->backoff_ms, mode, error) : code;
}

static bool has_same_consistency(const struct walrus_group_info *a, const struct walrus_group_info *b)
{
    return a->consistency_inherited == b->consistency_inherited &&
           (a->consistency_inherited || (a->consistency.mode == b->consistency.mode &&
                                         a->consistency.interval_entries == b->consistency.interval_entries));
}

static bool has_same_queue(const struct walrus_queue_settings *a, const struct walrus_queue_settings *b)
{
    return a->job_timeout_ms == b->job_timeout_ms && a->max_deliveries == b->max_deliveries &&
           strcmp(a->dead_letter, b->dead_letter) == 0;
}

/* With `writes` false, WALRUS_E_EXISTS says that the two differ. */
static enum walrus_code copy_group(const struct copy *copy, const char *name, bool writes)
{
    const enum read_mode mode = writes ? READ_FRESH : READ_STALE;
    struct group_settings has;
    struct group_settings wanted;
    enum walrus_code code = read_group(copy->to, name, &has, mode, copy->error);
    bool is_new = code == WALRUS_E_NOT_FOUND;
    if (code == WALRUS_OK || is_new)
        code = read_group(copy->from, name, &wanted, mode, copy->error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    bool sets_group = is_new || !has_same_consistency(&has.info, &wanted.info);
    bool sets_queue = !has_same_queue(&has.queue, &wanted.queue);
    bool sets_order = has.is_ordered != wanted.is_ordered;
    bool sets_backoff = has.backoff_ms != wanted.backoff_ms;
    if (!writes)
        return sets_group || sets_order || sets_queue || sets_backoff ? WALRUS_E_EXISTS : WALRUS_OK;
    if (sets_group)
        code = change(copy, (struct mutation){is_new ? MUTATION_GROUP_CREATE : MUTATION_GROUP_CONFIGURE, .name = name,
                                              .has_consistency = !wanted.info.consistency_inherited,
                                              .consistency = wanted.info.consistency});
    if (code == WALRUS_OK && sets_order)
        code = change(copy, (struct mutation){MUTATION_GROUP_SET_ORDERED, .name = name, .flags = wanted.is_ordered});
    if (code == WALRUS_OK && sets_queue)
        code = change(copy, (struct mutation){
                                MUTATION_GROUP_SET_QUEUE, .name = name, .has_queue = true,
                                .lease_ms = wanted.queue.job_timeout_ms, .max_deliveries = wanted.queue.max_deliveries,
                                .other_name = wanted.queue.dead_letter[0] != '\0' ? wanted.queue.dead_letter : NULL});
    if (code == WALRUS_OK && sets_backoff)
        code = change(copy, (struct mutation){MUTATION_GROUP_SET_BACKOFF, .name = name, .delay_ms = wanted.backoff_ms});
    /* A deletion may have passed the target just before. */
    if (code == WALRUS_OK && is_new && service_group_find(copy->from, name, &wanted.info, NULL) == WALRUS_E_NOT_FOUND)
        code = change(copy, (struct mutation){MUTATION_GROUP_DELETE, .name = name});
    return code;
}

/* A temporary group exists only on the shards that have its commits. */
static int put_group(const struct walrus_group_info *group, void *names)
{
    if (!group->is_temporary)
        row_put_text(names, group->name);
    return 0;
}

enum walrus_code janitor_copy_settings(struct service *from, struct service *to, struct walrus_error *error)
{
    const struct copy copy = {from, to, error};
    struct buffer names = {0};
    enum walrus_code code = copy_log(&copy);
    if (code == WALRUS_OK)
        code = service_group_list(from, put_group, &names, error);
    if (code == WALRUS_OK && names.failed)
        code = service_fail_memory(error, "copy the groups");
    for (struct wire_reader list = {names.bytes, names.length}; code == WALRUS_OK && list.left > 0;) {
        const char *name = row_get_text(&list);
        /* Most groups are the same, and a look at this node's copies shows that. */
        code = copy_group(&copy, name, false);
        if (code == WALRUS_E_EXISTS)
            code = copy_group(&copy, name, true);
    }
    buffer_free(&names);
    return code;
}

enum walrus_code janitor_copy_missing_groups(struct service *from, struct service *to, struct walrus_error *error)
{
    struct buffer names = {0};
    enum walrus_code code = service_group_list(from, put_group, &names, error);
    if (code == WALRUS_OK && names.failed)
        code = service_fail_memory(error, "copy the groups");
    for (struct wire_reader list = {names.bytes, names.length}; code == WALRUS_OK && list.left > 0;) {
        const char *name = row_get_text(&list);
        struct walrus_group_info group;
        code = service_group_find(to, name, &group, error);
        if (code == WALRUS_E_NOT_FOUND)
            code = copy_group(&(struct copy){from, to, error}, name, true);
        code = code == WALRUS_E_EXISTS ? WALRUS_OK : code; /* another shard was first */
    }
    buffer_free(&names);
    return code;
}

/* ---- credentials ---- */

static void put_name(const char *name, void *names)
{
    row_put_text(names, name);
}

enum walrus_code janitor_copy_revocations(struct replica *from, struct replica *to, struct walrus_error *error)
{
    struct buffer names = {0};
    sessions_list_revoked(&from->machine.clients, put_name, &names);
    enum walrus_code code = names.failed ? service_fail_memory(error, "copy the revoked credentials") : WALRUS_OK;
    for (struct wire_reader list = {names.bytes, names.length}; code == WALRUS_OK && list.left > 0;) {
        const struct session_command revoke = {SESSION_REVOKE, .text = row_get_text(&list)};
        struct buffer command = {0};
        if (sessions_is_revoked(&to->machine.clients, revoke.text))
            continue;
        session_command_encode(&revoke, &command);
        code = command.failed ? service_fail_memory(error, "copy a revoked credential")
                              : replicated_command(to->service, COMMAND_CLIENTS, command.bytes, command.length, error);
        buffer_free(&command);
    }
    buffer_free(&names);
    return code;
}
