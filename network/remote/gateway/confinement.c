#include "network/remote/gateway/confinement.h"

#include <errno.h>
#include <stdio.h>

#include <walrus/walrus_calls.h>
#include <walrus/walrus_directories.h>

#include "service/core/copy.h"
#include "service/core/holders.h"
#include "service/core/job_rules.h"
#include "service/core/result_list.h"

struct check {
    struct permission_scope scope;
    const struct credential *credential;
    const struct operation_type *operation;
    unsigned number;
    struct mutation *arguments;
    struct walrus_error *error;
};

static bool has_directory(const struct credential *credential)
{
    return credential->into[0] != '\0';
}

static bool is_sender(const struct credential *credential)
{
    return credential->rights == RIGHT_WRITE;
}

bool confinement_applies(const struct credential *credential)
{
    return has_directory(credential) || is_sender(credential);
}

/* ---- names ---- */

static bool begins_with_path(const char *name, const char *directory)
{
    const size_t length = strlen(directory);
    return strncmp(name, directory, length) == 0 && name[length] == '/';
}

static bool is_inside(const struct credential *credential, const char *name)
{
    return !has_directory(credential) || (walrus_name_is_valid(name) && begins_with_path(name, credential->into));
}

static bool is_on_the_way(const struct credential *credential, const char *name)
{
    return strcmp(name, credential->into) == 0 || begins_with_path(credential->into, name);
}

static enum walrus_code refuse_place(const struct credential *credential, const char *action, const char *name,
                                     struct walrus_error *error)
{
    if (name == nullptr)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "cannot %s: the credential '%s' may write only in the directory '%s'", action,
                            credential->name, credential->into);
    return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                        "cannot %s ('%.100s'): the credential '%s' may write only in the directory '%s'", action, name,
                        credential->name, credential->into);
}

static enum walrus_code check_place(const struct check *check, const char *name)
{
    if (is_inside(check->credential, name))
        return WALRUS_OK;
    return refuse_place(check->credential, check->operation->name, name, check->error);
}

/* The other operations on a name would take the directory's name for a topic, which is not in the directory. */
static bool is_for_directories(unsigned number)
{
    return number == MUTATION_NAMESPACE_CREATE || number == MUTATION_NAMESPACE_REMOVE ||
           number == MUTATION_DIRECTORY_CONFIGURE || number == MUTATION_PARTITIONS_GROW ||
           number == MUTATION_SET_ATTRIBUTES;
}

static enum walrus_code check_names(const struct check *check)
{
    struct mutation *change = check->arguments;
    const char *name = change->name != nullptr ? change->name : "";
    if (is_for_directories(check->number) && strcmp(name, check->credential->into) == 0)
        return WALRUS_OK;
    /* Other clients will share such a directory, so it gets the defaults. */
    if (check->number == MUTATION_NAMESPACE_CREATE && change->partitions == 0 &&
        begins_with_path(check->credential->into, name)) {
        change->has_settings = false;
        return WALRUS_OK;
    }
    const enum walrus_code code = check_place(check, name);
    return code == WALRUS_OK && change->other_name != nullptr ? check_place(check, change->other_name) : code;
}

enum walrus_code confinement_check_unit(const struct credential *credential, const char *unit,
                                        struct walrus_error *error)
{
    if (is_inside(credential, unit) || is_on_the_way(credential, unit))
        return WALRUS_OK;
    return refuse_place(credential, "create a name", unit, error);
}

/* A topic that has been renamed counts where it is now. */
static enum walrus_code check_topic(const struct check *check, struct service_topic *topic)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_topic_info info;
    struct walrus_node node;
    if (!has_directory(check->credential))
        return WALRUS_OK;
    permission_topic_name(topic, name);
    enum walrus_code code = check_place(check, name);
    if (code != WALRUS_OK || topic->engine != nullptr)
        return code;
    /* A router's handle knows only the name by which it was opened. */
    code = service_topic_info_with(topic, &info, check->scope.mode, check->error);
    if (code != WALRUS_OK || info.deleted)
        return code;
    code = service_lookup_with(check->scope.shard, name, &node, check->scope.mode, check->error);
    if (code == WALRUS_E_NOT_FOUND || (code == WALRUS_OK && node.id != info.id))
        return service_fail(check->error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", name);
    return code;
}

static enum walrus_code check_letter_topic(const struct check *check, const char *target)
{
    if (target == nullptr || target[0] == '\0' || is_inside(check->credential, target))
        return WALRUS_OK;
    return refuse_place(check->credential, "use this dead-letter topic", target, check->error);
}

/* ---- groups ---- */

/* A credential may be named "pipe" or "copy", but the groups of all pipes and copies are not its own for that. */
static bool is_named_after(const struct credential *credential, const char *group)
{
    const size_t length = strlen(credential->name);
    return strncmp(group, credential->name, length) == 0 && group[length] == ':' &&
           !walrus_group_begins_as_reader(group, false);
}

static bool is_pipe_inside(const struct credential *credential, const char *group)
{
    struct pipe_ends ends;
    return has_directory(credential) && (credential->rights & RIGHT_READ) != 0 &&
           permission_ends_of_pipe(group, &ends) && is_inside(credential, ends.from) && is_inside(credential, ends.to);
}

/* The groups of a user serve only that user's topics, but those may lie outside a credential's directory. */
static bool has_groups_of_user(const struct credential *credential)
{
    return credential->uid != CREDENTIAL_NO_ID && credential->uid != 0 && !has_directory(credential);
}

enum walrus_code confinement_check_group(struct permission_scope scope, const struct credential *credential,
                                         const char *group, struct walrus_error *error)
{
    if (!confinement_applies(credential) || is_named_after(credential, group) || is_pipe_inside(credential, group))
        return WALRUS_OK;
    if (has_groups_of_user(credential)) {
        struct group_rules rules;
        const enum walrus_code code =
            service_group_get_rules(scope.log, group, RULE_BIT(GROUP_OWNER), &rules, scope.mode, error);
        if (code == WALRUS_OK ? rules.owner == credential->uid : code != WALRUS_E_NOT_FOUND)
            return code;
    }
    return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                        "the group '%.100s' does not belong to the credential '%s', whose groups begin with '%s:'",
                        group, credential->name, credential->name);
}

static enum walrus_code check_group_change(const struct check *check)
{
    const struct mutation *change = check->arguments;
    if (has_groups_of_user(check->credential)) /* permission_check() compares the owner */
        return WALRUS_OK;
    const enum walrus_code code = confinement_check_group(check->scope, check->credential,
                                                          change->name != nullptr ? change->name : "", check->error);
    return code == WALRUS_OK ? check_letter_topic(check, change->other_name) : code;
}

/* A worker shares its group with others. Kafka's port names no group here, because it has checked that before. */
static enum walrus_code check_group_use(const struct check *check, const char *group)
{
    if (!is_sender(check->credential) || group == nullptr)
        return WALRUS_OK;
    return confinement_check_group(check->scope, check->credential, group, check->error);
}

/* ---- cursors ---- */

/* Whoever holds a job may answer it. */
static enum walrus_code check_results(const struct check *check)
{
    struct result_list list;
    enum walrus_code code = result_list_outline(check->arguments, &list, check->error);
    for (size_t i = 0; code == WALRUS_OK && i < list.topic_count; i++) {
        if (strcmp(list.topics[i], WALRUS_ANSWER) != 0)
            code = check_place(check, list.topics[i]);
    }
    result_list_free(&list);
    return code;
}

/* The log moves an overdue job by the group's settings, whatever the request that took it has said. */
static enum walrus_code check_letters(const struct check *check, const char *group)
{
    const struct mutation *change = check->arguments;
    struct service_cursor cursor = {.service = check->scope.shard, .holder = change->holder};
    struct group_rules rules;
    if (check->number == MUTATION_REDRIVE)
        return check_place(check, change->other_name);
    enum walrus_code code = check_letter_topic(check, change->other_name);
    if (code != WALRUS_OK || check->number == MUTATION_DEAD_LETTER)
        return code;
    code = job_rules_of_cursor(&cursor, group, GROUP_RULES_QUEUE, &rules, check->scope.mode, check->error);
    return code == WALRUS_OK ? check_letter_topic(check, rules.queue.dead_letter) : code;
}

static enum walrus_code check_cursor(const struct check *check)
{
    char name[WALRUS_NAME_MAX + 1];
    char group[WALRUS_NAME_MAX + 1];
    struct holder_view holder;
    struct holder_table *holders = check->scope.shard->holders;
    enum walrus_code code = holders_enter(holders, check->arguments->holder, &holder, check->error);
    if (code != WALRUS_OK)
        return code;
    (void)snprintf(name, sizeof name, "%s", walrus_topic_name(holder.topic));
    (void)snprintf(group, sizeof group, "%s", holder.group);
    holders_leave(holders);
    if ((code = check_place(check, name)) != WALRUS_OK || (code = check_group_use(check, group)) != WALRUS_OK ||
        !has_directory(check->credential))
        return code;
    if (check->number == MUTATION_FINISH)
        return check_results(check);
    const bool may_make_letters = check->number == MUTATION_CURSOR_TAKE || operation_moves_letters(check->operation);
    return may_make_letters ? check_letters(check, group) : WALRUS_OK;
}

/* ---- the settings of a new topic ---- */

static struct topic_rules rules_of_creation(const struct mutation *create)
{
    struct topic_template template;
    struct walrus_topic_extras extras;
    topic_template_from_settings(&template, create->has_settings ? &create->settings : nullptr,
                                 mutation_get_extras(create, &extras));
    template.rules.is_queue = (create->flags & WALRUS_CREATE_QUEUE) != 0;
    return template.rules;
}

/* Names a setting that frees entries, or loses them in a power cut. Kafka's configs can hold a later retention. */
static const char *risky_setting_of(const struct mutation *create)
{
    const struct topic_rules rules = rules_of_creation(create);
    if (rules.is_queue)
        return "as a queue";
    /* A copy limits the topic of its signs of life. Its ledger is not in the entries. */
    if (rules.retention.is_own && !copy_is_record(create->name))
        return "with a retention";
    if (rules.sync.is_own && rules.sync.policy.mode != WALRUS_SYNC_EACH)
        return "with this sync policy";
    return create->has_extras && create->annotation[0] != '\0' ? "with configs" : nullptr;
}

/* A producer finishes an interrupted creation of partitions, and gives each the settings of partition 0. */
static bool follows_first_partition(const struct check *check)
{
    const struct mutation *create = check->arguments;
    const struct topic_rules wanted = rules_of_creation(create);
    const char *slash = strrchr(create->name, '/');
    char directory[WALRUS_NAME_MAX + 1];
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    struct walrus_topic_info info;
    struct walrus_topic_extras extras;
    struct topic_rules first;
    struct service_topic *topic = nullptr;
    struct walrus_error ignored;
    if (slash == nullptr)
        return false;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)(slash - create->name), create->name);
    const bool is_known =
        service_lookup(check->scope.log, directory, &node, &ignored) == WALRUS_OK && node.partitions > 0 &&
        service_topic_open(check->scope.log, split_topic_name(directory, name), 0, nullptr, &topic, &ignored) ==
            WALRUS_OK &&
        service_topic_info(topic, &info, &ignored) == WALRUS_OK &&
        service_topic_get_extras(topic, &extras, &ignored) == WALRUS_OK;
    service_topic_close(topic);
    if (!is_known)
        return false;
    topic_rules_from_info(&first, &info, &extras);
    return wanted.is_queue == info.is_queue &&
           strcmp(create->has_extras ? create->annotation : "", extras.annotation) == 0 &&
           (rules_differing(&topic_rule_table, &wanted, &first) & TOPIC_RULES_OF_DIRECTORY) == 0;
}

static enum walrus_code check_settings(const struct check *check)
{
    const char *setting = risky_setting_of(check->arguments);
    if (setting == nullptr || follows_first_partition(check))
        return WALRUS_OK;
    return service_fail(check->error, WALRUS_E_PERMISSION, EACCES,
                        "cannot create '%.100s' %s: the credential '%s' has only the right 'write'",
                        check->arguments->name, setting, check->credential->name);
}

/* ---- one operation ---- */

/* Such a change syncs, or lets go of what the client holds. A reader also opens cursors, to peek. */
static bool is_harmless(const struct check *check)
{
    if (check->number == MUTATION_CURSOR_OPEN)
        return (check->credential->rights & RIGHT_READ) != 0;
    return (check->operation->rights & RIGHT_READ) != 0;
}

static enum walrus_code check_batch(const struct check *check)
{
    const struct service_batch_entry *batch = check->arguments->batch;
    enum walrus_code code = check_group_use(check, check->arguments->name);
    for (size_t i = 0; code == WALRUS_OK && i < check->arguments->count; i++) {
        if (i == 0 || batch[i].topic != batch[i - 1].topic)
            code = check_topic(check, batch[i].topic);
    }
    return code;
}

/* Beside a topic, `name` is a group and `other_name` a dead-letter topic. */
static enum walrus_code check_change_of_topic(const struct check *check)
{
    enum walrus_code code = check_topic(check, check->arguments->topic);
    if (code == WALRUS_OK)
        code = check_group_use(check, check->arguments->name);
    return code == WALRUS_OK ? check_letter_topic(check, check->arguments->other_name) : code;
}

static enum walrus_code check_change(const struct check *check)
{
    const struct operation_type *operation = check->operation;
    const bool is_of_whole_log = operation->permission == PERMIT_ROOT;
    if (operation->permission == PERMIT_GROUP)
        return check_group_change(check);
    if (!is_of_whole_log && check->arguments->holder.number != 0 && (operation->fields & FIELD_CURSOR) != 0)
        return check_cursor(check);
    if (!is_of_whole_log && check->arguments->topic != nullptr)
        return check_change_of_topic(check);
    if (!is_of_whole_log && (operation->fields & FIELD_BATCH) != 0)
        return check_batch(check);
    if (!has_directory(check->credential))
        return WALRUS_OK;
    if (!is_of_whole_log && (operation->route == ROUTE_NAME || operation->route == ROUTE_NEW_NAME))
        return check_names(check);
    return refuse_place(check->credential, operation->name, nullptr, check->error);
}

enum walrus_code confinement_check(struct permission_scope scope, const struct credential *credential, unsigned number,
                                   struct mutation *arguments, struct walrus_error *error)
{
    const struct check check = {scope, credential, operation_of(number), number, arguments, error};
    if (!confinement_applies(credential))
        return WALRUS_OK;
    /* The ledger of another copy has its paths, and checksums of its lines. */
    if (number == READ_OPERATION(QUERY_COPY_PLACE) && (credential->rights & RIGHT_READ) == 0)
        return check_topic(&check, arguments->topic);
    if (operation_is_read(number) || is_harmless(&check))
        return WALRUS_OK;
    const enum walrus_code code = check_change(&check);
    return code == WALRUS_OK && number == MUTATION_TOPIC_CREATE && is_sender(credential) ? check_settings(&check)
                                                                                         : code;
}
