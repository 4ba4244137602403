/*
 * reconciler_settings.c - copies groups, settings and revoked credentials between the directory and a shard.
 *
 * A user may change a setting during the copy. That change goes to the directory first, and then to the shard. So the
 * reconciler reads its target first and its source second. In the other order, it could read the old value from the
 * directory and the new one from the shard, take that for a difference, and undo the change on the shard.
 */
#include "network/cluster/shards/reconciler.h"

#include "service/base/invariant.h"
#include "service/core/rows.h"

struct copy {
    struct service *from;
    struct service *to;
    struct walrus_error *error;
    const char *created_group; /* the last one that this copy has created in `to`, or NULL */
};

static enum walrus_code change(struct copy *copy, struct mutation mutation)
{
    /* A group's cursors go with it, so the reconciler may delete only the group that it has just created. */
    if (mutation.kind == MUTATION_GROUP_DELETE)
        INVARIANT(copy->created_group != NULL && strcmp(copy->created_group, mutation.name) == 0);
    mutation.ticket = TICKET_FOR_SETTINGS;
    enum walrus_code code = service_submit(copy->to, &mutation, copy->error);
    if (code == WALRUS_OK && mutation.kind == MUTATION_GROUP_CREATE)
        copy->created_group = mutation.name;
    return code;
}

/* ---- the whole log ---- */

struct log_settings {
    struct walrus_node root;
    struct walrus_retention retention;
    struct walrus_undo_info undo;
    enum walrus_compression compression;
};

/* Only the first read has a barrier. */
static enum walrus_code read_log(struct service *service, struct log_settings *settings, struct walrus_error *error)
{
    struct walrus_log_info info;
    struct service_space space = {0};
    enum walrus_code code = service_lookup(service, "", &settings->root, error);
    if (code == WALRUS_OK)
        code = service_space_info(service, &space, error);
    settings->undo = space.undo;
    settings->compression = space.compression;
    if (code == WALRUS_OK && (code = service_log_info(service, &info, error)) == WALRUS_OK)
        settings->retention = settings->undo.default_retention
                                  ? (struct walrus_retention){.mode = WALRUS_RETAIN_DEFAULT}
                                  : info.retention;
    return code;
}

static enum walrus_code copy_compression(struct copy *copy, enum walrus_compression has, enum walrus_compression wanted)
{
    bool is_wanted = wanted == WALRUS_COMPRESSION_ON;
    if ((has == WALRUS_COMPRESSION_ON) == is_wanted)
        return WALRUS_OK;
    return change(copy, (struct mutation){MUTATION_COMPRESSION_SET, .flags = is_wanted});
}

static enum walrus_code copy_log(struct copy *copy)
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
    if (code == WALRUS_OK)
        code = copy_compression(copy, has.compression, wanted.compression);
    if (code == WALRUS_OK && memcmp(&has.root.attributes, &wanted.root.attributes, sizeof has.root.attributes) != 0)
        code = change(copy, (struct mutation){MUTATION_SET_ATTRIBUTES, .name = "", .has_settings = true,
                                              .flags = WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID,
                                              .settings.attributes = wanted.root.attributes});
    return code;
}

/* ---- groups ---- */

/* With `writes` false, WALRUS_E_EXISTS says that the two differ. */
static enum walrus_code copy_group(struct copy *copy, const char *name, bool writes)
{
    const enum read_mode mode = writes ? READ_FRESH : READ_STALE;
    struct group_rules has;
    struct group_rules wanted;
    struct walrus_group_info info;
    enum walrus_code code = service_group_get_rules(copy->to, name, GROUP_RULES_ALL, &has, mode, copy->error);
    bool is_new = code == WALRUS_E_NOT_FOUND;
    if (code == WALRUS_OK || is_new)
        code = service_group_get_rules(copy->from, name, GROUP_RULES_ALL, &wanted, mode, copy->error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    if (is_new) /* as it will be once it is created */
        has = (struct group_rules){.consistency = wanted.consistency,
                                   .is_reader = walrus_group_begins_as_reader(name, false)};
    unsigned differing = group_rules_with_companions(rules_differing(&group_rule_table, &has, &wanted));
    if (!writes)
        return is_new || differing != 0 ? WALRUS_E_EXISTS : WALRUS_OK;
    if (is_new)
        code = change(
            copy, (struct mutation){MUTATION_GROUP_CREATE, .name = name, .has_consistency = wanted.consistency.is_own,
                                    .consistency = wanted.consistency.policy, .has_settings = wanted.owner != 0,
                                    .settings.attributes.uid = wanted.owner});
    if (code == WALRUS_OK)
        code =
            service_group_set_rules_with_ticket(copy->to, name, &wanted, differing, TICKET_FOR_SETTINGS, copy->error);
    /*
     * A user may have deleted the group after it was read from the source. If that deletion reached the target before
     * the creation above, the target now has a group that nobody lists, and that would keep entries for ever. So look
     * at the source again, and take the creation back if the group is gone.
     */
    if (code == WALRUS_OK && is_new && service_group_find(copy->from, name, &info, NULL) == WALRUS_E_NOT_FOUND)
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

enum walrus_code reconciler_copy_settings(struct service *from, struct service *to, struct walrus_error *error)
{
    struct copy copy = {from, to, error};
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

enum walrus_code reconciler_copy_missing_groups(struct service *from, struct service *to, struct walrus_error *error)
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

enum walrus_code reconciler_copy_revocations(struct replica *from, struct replica *to, struct walrus_error *error)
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
