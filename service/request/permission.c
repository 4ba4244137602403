#include "service/request/permission.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "service/base/buffer.h"
#include "service/base/escape.h"
#include "service/base/outage.h"
#include "service/core/holders.h"
#include "service/core/job_rules.h"
#include "service/core/points.h"
#include "service/core/result_list.h"

/* ---- modes ---- */

static bool is_member(const struct user *user, gid_t gid)
{
    for (size_t i = 0; i < user->group_count; i++) {
        if (user->groups[i] == gid)
            return true;
    }
    return user->gid != PERMISSION_NO_GROUP && user->gid == gid;
}

bool permission_grants(const struct user *user, const struct walrus_attributes *attributes, unsigned wanted)
{
    unsigned granted = attributes->mode;
    if (user->uid == 0)
        return true;
    if (user->uid == attributes->uid)
        granted >>= 6;
    else if (is_member(user, attributes->gid))
        granted >>= 3;
    return (granted & wanted) == wanted;
}

unsigned permission_on_topic(enum operation_permission permission)
{
    switch (permission) {
    case PERMIT_READ:
    case PERMIT_SURVEY:
        return R_OK;
    case PERMIT_WRITE:
        return W_OK;
    case PERMIT_CONSUME:
        return R_OK | W_OK;
    default:
        return 0;
    }
}

/* `right` is what others need of the node. Members of a group get only the group's rights, even if those are fewer. */
static void limit_by(struct walrus_attributes *limited, const struct walrus_attributes *node, uint32_t right)
{
    const bool admits_group = (node->mode & (right << 3)) != 0;
    if (!admits_group || (node->mode & right) == 0)
        limited->mode &= admits_group && node->gid == limited->gid ? 0770 : 0700;
}

enum walrus_code permission_limit_readers(struct service *log, struct service_topic *source,
                                          struct walrus_attributes *limited, struct walrus_error *error)
{
    char path[WALRUS_NAME_MAX + 1];
    struct walrus_topic_info info;
    struct walrus_node directory;
    enum walrus_code code = service_topic_info(source, &info, error);
    if (code != WALRUS_OK)
        return code;
    limit_by(limited, &info.settings.attributes, R_OK);
    (void)snprintf(path, sizeof path, "%s", service_topic_name(source));
    for (char *slash; (slash = strrchr(path, '/')) != nullptr;) {
        *slash = '\0';
        /* A credential may lack the right to look at a directory. */
        if (service_lookup(log, path, &directory, nullptr) == WALRUS_OK)
            limit_by(limited, &directory.attributes, X_OK);
    }
    return WALRUS_OK;
}

/* ---- names ---- */

/* A shard also has names that the whole log does not show: transit topics, and copies that wait for their removal. */
static enum walrus_code look_up(struct permission_scope scope, const char *name, struct walrus_node *node,
                                struct walrus_error *error)
{
    enum walrus_code code = service_lookup_with(scope.log, name, node, scope.mode, error);
    if (code == WALRUS_OK || mutation_failed_locally(code) || scope.shard == scope.log)
        return code;
    return service_lookup_with(scope.shard, name, node, scope.mode, error);
}

enum walrus_code permission_find(struct permission_scope scope, const struct user *user, const char *name,
                                 struct found_name *found, struct walrus_error *error)
{
    char prefix[WALRUS_NAME_MAX + 2]; /* a name that is too long stays too long */
    *found = (struct found_name){.is_reachable = true};
    for (size_t end = 0; found->is_reachable; end += 1 + strcspn(name + end + 1, "/")) {
        (void)snprintf(prefix, sizeof prefix, "%.*s", (int)(end < sizeof prefix ? end : sizeof prefix - 1), name);
        enum walrus_code code = look_up(scope, prefix, &found->node, error);
        if (code != WALRUS_OK)
            return mutation_failed_locally(code) ? code : WALRUS_OK;
        found->exists = name[end] == '\0';
        if (found->exists)
            break;
        /* The next lookup fails below a topic, and the operation says why. */
        if (found->node.kind == WALRUS_NODE_NAMESPACE) {
            found->parent = found->node.attributes;
            found->is_reachable = permission_grants(user, &found->parent, X_OK);
        }
    }
    return WALRUS_OK;
}

static bool has_rights_on_directory(struct permission_scope scope, const struct user *user, const char *directory,
                                    unsigned rights)
{
    struct found_name found;
    return permission_find(scope, user, directory, &found, &(struct walrus_error){0}) == WALRUS_OK &&
           found.is_reachable && found.exists && permission_grants(user, &found.node.attributes, rights);
}

/* Whether a listing of its directory would show the user that topic. Cuts `topic` down to the directory. */
static bool may_list(struct permission_scope scope, const struct user *user, char *topic)
{
    char *slash = strrchr(topic, '/');
    *(slash != nullptr ? slash : topic) = '\0';
    return has_rights_on_directory(scope, user, topic, R_OK | X_OK);
}

void permission_hide_names(struct permission_scope scope, const struct user *user, char **names, size_t count)
{
    static char hidden[] = "";
    char directory[WALRUS_NAME_MAX + 1];
    bool may_search = false;
    for (size_t i = 0; i < count; i++) {
        const char *slash = strrchr(names[i], '/');
        const size_t length = slash != NULL ? (size_t)(slash - names[i]) : 0;
        if (i == 0 || strlen(directory) != length || strncmp(directory, names[i], length) != 0) {
            (void)snprintf(directory, sizeof directory, "%.*s", (int)length, names[i]);
            may_search = length < sizeof directory && has_rights_on_directory(scope, user, directory, X_OK);
        }
        names[i] = may_search ? names[i] : hidden;
    }
}

bool permission_ends_of_pipe(const char *group, struct pipe_ends *ends)
{
    if (sscanf(group, "pipe:%255[^:]:%255[^\n]", ends->from, ends->to) != 2)
        return false;
    unescape_percent(ends->from);
    unescape_percent(ends->to);
    return true;
}

bool permission_shows_group(struct permission_scope scope, const struct user *user, const char *group)
{
    struct pipe_ends ends;
    if (user->uid == 0 || strstr(group, "%2F") == nullptr || !permission_ends_of_pipe(group, &ends))
        return true;
    return may_list(scope, user, ends.from) && may_list(scope, user, ends.to);
}

enum walrus_code permission_may_append(struct permission_scope scope, const struct user *user, const char *name,
                                       bool *is_allowed, struct walrus_error *error)
{
    struct found_name found;
    *is_allowed = user->uid == 0;
    if (*is_allowed)
        return WALRUS_OK;
    enum walrus_code code = permission_find(scope, user, name, &found, error);
    /* The caller's own shard may work, and a timeout would have a client repeat the request without end. */
    if (code != WALRUS_OK && error_is_outage(error) && error->system_errno != EINTR)
        return service_fail(error, WALRUS_E_IO, EIO, "the topic '%.200s' " OUTAGE_OF_SHARD, name);
    *is_allowed = code == WALRUS_OK && found.is_reachable &&
                  permission_grants(user, found.exists ? &found.node.attributes : &found.parent, W_OK);
    return code;
}

/* Whether the user may create names in any directory above `name`. */
static enum walrus_code may_create_above(struct permission_scope scope, const struct user *user, const char *name,
                                         bool *may_create, struct walrus_error *error)
{
    char prefix[WALRUS_NAME_MAX + 1];
    struct found_name found;
    enum walrus_code code = WALRUS_OK;
    *may_create = false;
    for (size_t end = 0; code == WALRUS_OK && !*may_create && name[end] != '\0';) {
        end += 1 + strcspn(name + end + 1, "/");
        (void)snprintf(prefix, sizeof prefix, "%.*s", (int)end, name);
        code = permission_find(scope, user, prefix, &found, error);
        *may_create = found.is_reachable && permission_grants(user, &found.parent, W_OK);
    }
    return code;
}

/* The log creates a queue's own dead-letter topic for the queue's owner. Another user may have taken any name first. */
static enum walrus_code is_letters_of_owner(struct permission_scope scope, const struct group_rules *queue,
                                            bool *is_owners, struct walrus_error *error)
{
    struct walrus_node node;
    const enum walrus_code code = look_up(scope, queue->queue.dead_letter, &node, error);
    *is_owners = code == WALRUS_OK ? node.attributes.uid == queue->owner
                                   : code == WALRUS_E_NOT_FOUND && (queue->has_own_letters || queue->owner == 0);
    return mutation_failed_locally(code) ? code : WALRUS_OK;
}

enum walrus_code permission_may_move(struct permission_scope scope, const struct user *user,
                                     struct service_cursor *cursor, const char *group, const char *target,
                                     bool *is_allowed, struct walrus_error *error)
{
    struct group_rules rules;
    bool may_create = false;
    enum walrus_code code = permission_may_append(scope, user, target, is_allowed, error);
    if (code != WALRUS_OK || *is_allowed || group == NULL)
        return code;
    code = job_rules_of_cursor(cursor, group, GROUP_RULES_QUEUE | RULE_BIT(GROUP_OWNER), &rules, scope.mode, error);
    if (code != WALRUS_OK || strcmp(rules.queue.dead_letter, target) != 0)
        return code;
    if (rules.is_of_queue)
        return is_letters_of_owner(scope, &rules, is_allowed, error);
    /* The group's owner may have chosen the name before another user took it, or took a directory on the way to it. */
    if (rules.owner != 0 && rules.owner != GROUP_OWNER_CLIENTS)
        code = may_create_above(scope, user, target, &may_create, error);
    *is_allowed = code == WALRUS_OK && !may_create;
    return code;
}

/* A search of all names below a directory, which ends at the first match. */
struct search {
    const struct user *user;
    bool (*matches)(const struct user *user, const struct walrus_node *node);
    bool is_found;
    char directory[WALRUS_NAME_MAX + 1];
    struct buffer waiting; /* directories; each ends with a NUL */
};

static int search_node(const struct walrus_node *node, void *context)
{
    struct search *search = context;
    search->is_found = search->matches(search->user, node);
    if (node->kind == WALRUS_NODE_NAMESPACE && node->partitions == 0) {
        buffer_printf(&search->waiting, "%s%s%s", search->directory, search->directory[0] != '\0' ? "/" : "",
                      node->name);
        buffer_append(&search->waiting, "", 1);
    }
    return search->is_found;
}

static enum walrus_code search_below(struct service *log, const char *top, struct search *search,
                                     struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    buffer_append(&search->waiting, top, strlen(top) + 1);
    for (size_t at = 0; code == WALRUS_OK && !search->is_found && at < search->waiting.length;) {
        (void)snprintf(search->directory, sizeof search->directory, "%s", search->waiting.chars + at);
        at += strlen(search->waiting.chars + at) + 1;
        code = service_list(log, search->directory, search_node, search, error);
        if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE)
            code = WALRUS_OK;
        if (search->waiting.failed)
            break;
    }
    if (search->waiting.failed)
        code = service_fail_memory(error, "check the permissions");
    buffer_free(&search->waiting);
    return code;
}

/* ---- one operation ---- */

struct check {
    struct permission_scope scope;
    const struct user *user;
    unsigned number;
    const struct operation_type *operation;
    struct mutation *arguments;
    struct walrus_error *error;
};

/* A refusal repeats the request's name, since a command may go through many topics. */
static enum walrus_code decide(const struct check *check, bool is_allowed)
{
    if (is_allowed)
        return WALRUS_OK;
    const struct mutation *arguments = check->arguments;
    const char *name = arguments->topic != NULL ? service_topic_name(arguments->topic) : arguments->name;
    if (name != NULL && name[0] != '\0')
        return service_fail(check->error, WALRUS_E_PERMISSION, EACCES,
                            "cannot %s ('%.100s'): permission denied for user %u", check->operation->name, name,
                            (unsigned)check->user->uid);
    return service_fail(check->error, WALRUS_E_PERMISSION, EACCES, "cannot %s: permission denied for user %u",
                        check->operation->name, (unsigned)check->user->uid);
}

static bool may_use(const struct check *check, const struct walrus_attributes *attributes)
{
    if (check->operation->permission == PERMIT_OWNER)
        return attributes->uid == check->user->uid;
    return permission_grants(check->user, attributes, permission_on_topic(check->operation->permission));
}

static bool may_delete(const struct user *user, const struct found_name *found)
{
    bool is_protected = (found->parent.mode & S_ISVTX) != 0 && found->parent.uid != user->uid &&
                        found->node.attributes.uid != user->uid;
    return permission_grants(user, &found->parent, W_OK) && !is_protected;
}

static bool may_set_attributes(const struct user *user, const struct walrus_attributes *own,
                               const struct mutation *change)
{
    const struct walrus_attributes *wanted = &change->settings.attributes;
    return own->uid == user->uid && ((change->flags & WALRUS_SET_UID) == 0 || wanted->uid == user->uid) &&
           ((change->flags & WALRUS_SET_GID) == 0 || wanted->gid == own->gid || is_member(user, wanted->gid));
}

static bool may_use_name(const struct check *check, const struct found_name *found)
{
    enum operation_permission permission = check->operation->permission;
    if (!found->is_reachable)
        return false;
    if (!found->exists)
        return permission != PERMIT_CREATE || permission_grants(check->user, &found->parent, W_OK);
    if (permission == PERMIT_DELETE || permission == PERMIT_RENAME)
        return may_delete(check->user, found);
    if (permission == PERMIT_ATTRIBUTES)
        return may_set_attributes(check->user, &found->node.attributes, check->arguments);
    return may_use(check, &found->node.attributes);
}

/* A read sees only its shard's names, and that shard has the namespaces above them. */
static enum walrus_code check_name(const struct check *check, bool is_read)
{
    const char *name = check->arguments->name != NULL ? check->arguments->name : "";
    struct permission_scope scope = check->scope;
    struct found_name found;
    if (is_read)
        scope.log = scope.shard;
    enum walrus_code code = permission_find(scope, check->user, name, &found, check->error);
    return code == WALRUS_OK ? decide(check, may_use_name(check, &found)) : code;
}

static enum walrus_code check_rename(const struct check *check)
{
    const char *new_name = check->arguments->other_name != NULL ? check->arguments->other_name : "";
    struct found_name found;
    enum walrus_code code = check_name(check, false);
    if (code == WALRUS_OK)
        code = permission_find(check->scope, check->user, new_name, &found, check->error);
    if (code != WALRUS_OK)
        return code;
    /* A plain rename itself refuses a new name that exists. */
    if (found.exists && check->arguments->kind == MUTATION_TOPIC_REPLACE)
        return decide(check, may_use_name(check, &found));
    return decide(check, found.is_reachable && permission_grants(check->user, &found.parent, W_OK));
}

/* The mode is the topic's own. A deleted topic has no path. WALRUS_E_DELETED if `name` is not the topic's any more. */
static enum walrus_code check_topic_at(const struct check *check, const struct walrus_topic_info *info,
                                       const char *name)
{
    const struct permission_scope shard = {check->scope.shard, check->scope.shard, check->scope.mode};
    struct found_name found = {.is_reachable = true};
    if (!info->deleted) {
        enum walrus_code code = permission_find(shard, check->user, name, &found, check->error);
        if (code != WALRUS_OK)
            return code;
        if (found.is_reachable && (!found.exists || found.node.id != info->id))
            return service_fail(check->error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", name);
    }
    return decide(check, found.is_reachable && may_use(check, &info->settings.attributes));
}

void permission_topic_name(struct service_topic *topic, char name[WALRUS_NAME_MAX + 1])
{
    points_use_log(topic->service->points);
    (void)snprintf(name, WALRUS_NAME_MAX + 1, "%s",
                   topic->engine != NULL ? walrus_topic_name(topic->engine) : topic->name);
    points_leave_log(topic->service->points);
}

static enum walrus_code check_topic(const struct check *check, struct service_topic *topic)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info_with(topic, &info, check->scope.mode, check->error);
    if (code != WALRUS_OK)
        return code;
    permission_topic_name(topic, name);
    return check_topic_at(check, &info, name);
}

static enum walrus_code check_batch(const struct check *check)
{
    const struct service_batch_entry *batch = check->arguments->batch;
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < check->arguments->count; i++) {
        if (i == 0 || batch[i].topic != batch[i - 1].topic)
            code = check_topic(check, batch[i].topic);
    }
    return code;
}

/* ---- directories and groups ---- */

static bool is_foreign_directory(const struct user *user, const struct walrus_node *node)
{
    return node->kind == WALRUS_NODE_NAMESPACE && node->attributes.uid != user->uid;
}

/* A retention removes entries. The owner of a directory may remove its topics anyway, but not those further down. */
static enum walrus_code check_directory(const struct check *check)
{
    struct search search = {check->user, is_foreign_directory};
    enum walrus_code code = check_name(check, false);
    if (code == WALRUS_OK && check->arguments->name != NULL)
        code = search_below(check->scope.log, check->arguments->name, &search, check->error);
    if (code != WALRUS_OK || !search.is_found)
        return code;
    return service_fail(check->error, WALRUS_E_PERMISSION, EACCES,
                        "cannot configure '%.160s', which holds a directory of another user: permission denied for "
                        "user %u",
                        check->arguments->name, (unsigned)check->user->uid);
}

static bool is_place_of(const struct user *user, const struct walrus_node *node)
{
    return node->attributes.uid == user->uid ||
           (node->kind == WALRUS_NODE_NAMESPACE && permission_grants(user, &node->attributes, W_OK | X_OK));
}

/* All users share the names of groups, so only a user who can have topics may take one. */
static enum walrus_code check_new_group(const struct check *check)
{
    struct search search = {check->user, is_place_of};
    struct walrus_node root;
    enum walrus_code code = service_lookup_with(check->scope.log, "", &root, check->scope.mode, check->error);
    search.is_found = code == WALRUS_OK && is_place_of(check->user, &root);
    if (code == WALRUS_OK && !search.is_found)
        code = search_below(check->scope.log, "", &search, check->error);
    return code == WALRUS_OK ? decide(check, search.is_found) : code;
}

enum walrus_code permission_check_new_target(struct permission_scope scope, const struct user *user, const char *target,
                                             struct walrus_error *error)
{
    struct found_name found;
    enum walrus_code code = permission_find(scope, user, target, &found, error);
    const bool is_own =
        found.exists ? found.node.attributes.uid == user->uid : permission_grants(user, &found.parent, W_OK);
    if (code != WALRUS_OK || (found.is_reachable && is_own))
        return code;
    return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                        "the dead-letter topic '%.160s' must belong to the group's owner, or be in a directory that it "
                        "may write: permission denied for user %u",
                        target, (unsigned)user->uid);
}

enum walrus_code permission_check_queue_target(struct permission_scope scope, const struct user *user,
                                               struct service_topic *topic, const char *target,
                                               struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct group_rules present = {};
    if (user->uid == 0 || target[0] == '\0' || job_rules_are_own_letters(topic, target))
        return WALRUS_OK;
    enum walrus_code code = service_topic_info_with(topic, &info, scope.mode, error);
    if (code == WALRUS_OK)
        code = job_rules_of_topic(topic, nullptr, GROUP_RULES_QUEUE, &present, scope.mode, error);
    if (code != WALRUS_OK || (present.is_of_queue && strcmp(target, present.queue.dead_letter) == 0))
        return code;
    if (info.settings.attributes.uid != user->uid)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "only the owner of a queue may choose its dead-letter topic: permission denied for user %u",
                            (unsigned)user->uid);
    return permission_check_new_target(scope, user, target, error);
}

/* That a group with an owner serves only its owner's topics is checked when a cursor is opened. */
static enum walrus_code check_group(const struct check *check)
{
    struct mutation *change = check->arguments;
    const uid_t uid = check->user->uid;
    const bool is_client = uid == GROUP_OWNER_CLIENTS;
    struct group_rules rules;
    if (change->name == NULL)
        return decide(check, false);
    enum walrus_code code = service_group_get_rules(
        check->scope.log, change->name, GROUP_RULES_QUEUE | RULE_BIT(GROUP_OWNER), &rules, READ_FRESH, check->error);
    const bool is_own = code == WALRUS_OK && (is_client ? rules.owner != 0 : rules.owner == uid);
    if (check->number == MUTATION_GROUP_CREATE) {
        /* A client's machine is trusted for its users' ids. */
        if (!is_client || !change->has_settings || change->settings.attributes.uid == 0)
            change->settings = (struct walrus_topic_settings){.attributes.uid = uid};
        change->has_settings = true;
        if (code == WALRUS_E_NOT_FOUND)
            return is_client ? WALRUS_OK : check_new_group(check);
        /* A router sends the creation to the directory and then to each shard. */
        if (code == WALRUS_OK && !is_own)
            return service_fail(check->error, WALRUS_E_EXISTS, EEXIST, "group '%s' already exists", change->name);
        return code;
    }
    if (code != WALRUS_OK)
        return code;
    if (!is_own || (check->number == MUTATION_GROUP_SET_RULE && change->id == GROUP_OWNER))
        return decide(check, is_own && change->sequence == rules.owner);
    const char *target = check->number == MUTATION_GROUP_SET_QUEUE ? change->other_name : NULL;
    if (is_client || target == NULL || target[0] == '\0' || strcmp(target, rules.queue.dead_letter) == 0)
        return WALRUS_OK;
    return permission_check_new_target(check->scope, check->user, target, check->error);
}

/* ---- cursors and dead letters ---- */

const char *permission_letter_target(const struct mutation *change, const struct walrus_queue_settings *groups,
                                     const char *source)
{
    if (mutation_names_target(change))
        return change->other_name;
    const char *target = change->has_queue ? change->other_name : groups->dead_letter;
    uint32_t limit = change->has_queue ? change->max_deliveries : groups->max_deliveries;
    return limit == 0 || (source != NULL && strcmp(target, source) == 0) ? NULL : target;
}

uint32_t permission_stop_letters(struct mutation *change, const struct walrus_queue_settings *groups)
{
    uint32_t limit = change->has_queue ? change->max_deliveries : groups->max_deliveries;
    if (!change->has_queue) {
        change->has_queue = true;
        change->lease_ms = groups->job_timeout_ms;
        change->other_name = "";
    }
    change->max_deliveries = 0;
    return limit;
}

static enum walrus_code check_letters(const struct check *check, const char *source, const char *group)
{
    struct mutation *change = check->arguments;
    struct service_cursor cursor = {.service = check->scope.shard, .holder = change->holder};
    struct group_rules rules = {};
    bool is_allowed = true;
    enum walrus_code code = WALRUS_OK;
    if (change->kind == MUTATION_CLAIM && !change->has_queue) /* it does not follow the group's settings */
        return WALRUS_OK;
    if (!change->has_queue && !mutation_names_target(change))
        code = job_rules_of_cursor(&cursor, group, GROUP_RULES_QUEUE, &rules, check->scope.mode, check->error);
    const char *target = code == WALRUS_OK ? permission_letter_target(change, &rules.queue, source) : NULL;
    if (target != NULL)
        code = permission_may_move(check->scope, check->user, &cursor, change->kind == MUTATION_REDRIVE ? NULL : group,
                                   target, &is_allowed, check->error);
    /* The right to create a topic is not enough, because the copy could wait in transit for another user's topic. */
    if (code == WALRUS_OK && is_allowed && change->kind == MUTATION_REDRIVE)
        return look_up(check->scope, target, &(struct walrus_node){0}, check->error);
    if (is_allowed)
        return code;
    if ((change->kind == MUTATION_REJECT || change->kind == MUTATION_DELAY) &&
        (code == WALRUS_OK || error_is_outage(check->error))) {
        (void)permission_stop_letters(change, &rules.queue);
        return WALRUS_OK;
    }
    if (code != WALRUS_OK)
        return code;
    return service_fail(check->error, WALRUS_E_PERMISSION, EACCES,
                        "cannot move dead letters to '%s': permission denied for user %u", target,
                        (unsigned)check->user->uid);
}

enum walrus_code permission_check_results(struct permission_scope scope, const struct user *user,
                                          const struct mutation *finish, struct walrus_error *error)
{
    struct result_list list;
    enum walrus_code code = result_list_outline(finish, &list, error);
    for (size_t i = 0; code == WALRUS_OK && i < list.topic_count; i++) {
        struct walrus_node node = {0};
        bool is_allowed = false;
        if (strcmp(list.topics[i], WALRUS_ANSWER) == 0) /* whoever holds a job may answer it */
            continue;
        code = permission_may_append(scope, user, list.topics[i], &is_allowed, error);
        if (code == WALRUS_OK && !is_allowed)
            code = service_fail(error, WALRUS_E_PERMISSION, EACCES,
                                "cannot store results in '%.200s': permission denied for user %u", list.topics[i],
                                (unsigned)user->uid);
        /* The right to create a topic is not enough, because results could wait in transit for another user's. */
        if (code == WALRUS_OK)
            code = look_up(scope, list.topics[i], &node, error);
        if (code == WALRUS_OK && node.kind != WALRUS_NODE_TOPIC) /* they would wait in transit for ever */
            code = service_fail(error, WALRUS_E_NOT_TOPIC, EISDIR,
                                "cannot store results in '%.200s': it is a directory", list.topics[i]);
    }
    result_list_free(&list);
    return code;
}

static enum walrus_code check_cursor(const struct check *check)
{
    char name[WALRUS_NAME_MAX + 1];
    char group[WALRUS_NAME_MAX + 1];
    struct walrus_topic_info info;
    struct holder_view holder;
    struct holder_table *holders = check->scope.shard->holders;
    enum walrus_code code = holders_enter(holders, check->arguments->holder, &holder, check->error);
    if (code != WALRUS_OK)
        return code;
    (void)snprintf(name, sizeof name, "%s", walrus_topic_name(holder.topic));
    (void)snprintf(group, sizeof group, "%s", holder.group);
    code = walrus_topic_info(holder.topic, &info, check->error);
    holders_leave(holders);
    if (code == WALRUS_OK)
        code = check_topic_at(check, &info, name);
    if (code == WALRUS_OK && check->arguments->kind == MUTATION_FINISH)
        return permission_check_results(check->scope, check->user, check->arguments, check->error);
    return code == WALRUS_OK && operation_moves_letters(check->operation) ? check_letters(check, name, group) : code;
}

enum walrus_code permission_check(struct permission_scope scope, const struct user *user, unsigned number,
                                  struct mutation *arguments, struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(number);
    const struct check check = {scope, user, number, operation, arguments, error};
    if (user->uid == 0 || operation->permission == PERMIT_ANYONE)
        return WALRUS_OK;
    if (operation->permission == PERMIT_ROOT || operation->permission == PERMIT_UNSET)
        return decide(&check, false);
    if (operation->permission == PERMIT_GROUP)
        return check_group(&check);
    if (number == MUTATION_DIRECTORY_CONFIGURE)
        return check_directory(&check);
    if (number == MUTATION_TOPIC_SET_QUEUE && (arguments->id & WALRUS_QUEUE_DEAD_LETTER) != 0) {
        const enum walrus_code code = check_topic(&check, arguments->topic);
        return code == WALRUS_OK
                   ? permission_check_queue_target(scope, user, arguments->topic, arguments->other_name, error)
                   : code;
    }
    if (arguments->topic != NULL)
        return check_topic(&check, arguments->topic);
    if (operation->permission == PERMIT_SURVEY)
        return WALRUS_OK;
    if ((operation->fields & FIELD_CURSOR) != 0)
        return check_cursor(&check);
    if ((operation->fields & FIELD_BATCH) != 0)
        return check_batch(&check);
    if (operation->permission == PERMIT_RENAME)
        return check_rename(&check);
    return check_name(&check, operation_is_read(number));
}
