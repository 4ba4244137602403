/*
 * access.c - the rights come from the table of operations. A credential with a uid other than 0 is also held to the
 * modes of topics and namespaces, as the kernel holds that user on a mount. It is checked at each request, not once at
 * an open. A name that does not exist passes, so that the operation itself reports it.
 */
#include "service/remote/gateway/access.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/core/holders.h"

#define OWNS 8U /* beside R_OK, W_OK and X_OK */

struct path {
    struct walrus_attributes parent; /* the last namespace that exists */
    struct walrus_attributes own;
    bool exists;
    bool is_reachable;
};

static bool is_limited(const struct credential *user)
{
    return user->uid != CREDENTIAL_NO_ID && user->uid != 0;
}

static bool grants(const struct credential *user, struct walrus_attributes attributes, unsigned wanted)
{
    bool is_member = user->gid != CREDENTIAL_NO_ID && attributes.gid == user->gid;
    unsigned granted =
        attributes.uid == user->uid ? OWNS | (attributes.mode >> 6 & 7) : attributes.mode >> (is_member ? 3 : 0) & 7;
    return (wanted & ~granted) == 0;
}

static struct path walk(struct service *service, const struct credential *user, const char *name)
{
    char prefix[WALRUS_NAME_MAX + 1];
    struct path path = {.is_reachable = true};
    struct walrus_node node;
    size_t length = strlen(name);
    for (size_t end = 0;; end += 1 + strcspn(name + end + 1, "/")) {
        (void)snprintf(prefix, sizeof prefix, "%.*s", (int)(end < sizeof prefix ? end : sizeof prefix - 1), name);
        enum walrus_code code = service_lookup(service, prefix, &node, NULL);
        if (code != WALRUS_OK) {
            path.is_reachable = !mutation_failed_locally(code);
            return path;
        }
        if (end == length) {
            path.own = node.attributes;
            path.exists = true;
            return path;
        }
        path.parent = node.attributes;
        path.is_reachable = grants(user, path.parent, X_OK);
        if (!path.is_reachable)
            return path;
    }
}

static bool may_use(struct service *service, const struct credential *user, const char *name, unsigned wanted)
{
    struct path path = walk(service, user, name);
    return path.is_reachable && (!path.exists || grants(user, path.own, wanted));
}

/* `wanted` applies if the name exists. */
static bool may_create(struct service *service, const struct credential *user, const char *name, unsigned wanted)
{
    struct path path = walk(service, user, name);
    return path.is_reachable && (path.exists ? grants(user, path.own, wanted) : grants(user, path.parent, W_OK));
}

static bool may_delete(struct service *service, const struct credential *user, const char *name)
{
    struct path path = walk(service, user, name);
    bool is_sticky = (path.parent.mode & S_ISVTX) != 0 && path.parent.uid != user->uid && path.own.uid != user->uid;
    return path.is_reachable && (!path.exists || (grants(user, path.parent, W_OK) && !is_sticky));
}

static bool may_set_attributes(struct service *service, const struct credential *user, const struct mutation *change)
{
    const struct walrus_attributes *wanted = &change->settings.attributes;
    struct path path = walk(service, user, change->name);
    return path.is_reachable && (!path.exists || path.own.uid == user->uid) &&
           ((change->flags & WALRUS_SET_UID) == 0 || wanted->uid == user->uid) &&
           ((change->flags & WALRUS_SET_GID) == 0 || wanted->gid == user->gid || wanted->gid == path.own.gid);
}

/* An open handle of a deleted topic has no name any more, but still its mode. */
static bool may_use_topic(struct service *service, const struct credential *user, struct service_topic *topic,
                          unsigned wanted)
{
    struct walrus_topic_info info;
    if (topic->service != NULL && service_topic_info(topic, &info, NULL) == WALRUS_OK && info.deleted)
        return grants(user, info.settings.attributes, wanted);
    return may_use(service, user, topic->name, wanted);
}

/* The handle was opened with the permission to read. */
static bool may_use_cursor(struct service *service, const struct credential *user, struct holder_id id, unsigned wanted)
{
    char name[WALRUS_NAME_MAX + 1];
    struct holder_view holder;
    if (holders_enter(service->holders, id, &holder, NULL) != WALRUS_OK)
        return false;
    (void)snprintf(name, sizeof name, "%s", walrus_topic_name(holder.topic));
    holders_leave(service->holders);
    return may_use(service, user, name, wanted);
}

static bool may_append_all(struct service *service, const struct credential *user, const struct mutation *append)
{
    for (size_t i = 0; i < append->count; i++) {
        if ((i == 0 || append->batch[i].topic != append->batch[i - 1].topic) &&
            !may_use_topic(service, user, append->batch[i].topic, W_OK))
            return false;
    }
    return true;
}

static bool is_permitted(struct service *service, const struct credential *user, unsigned number,
                         const struct mutation *arguments)
{
    const struct operation_type *operation = operation_of(number);
    switch (number) {
    case MUTATION_APPEND:
    case MUTATION_TOPIC_TRIM:
        return may_use_topic(service, user, arguments->topic, W_OK);
    case MUTATION_APPEND_TOPICS:
    case MUTATION_OFFSETS_COMMIT:
        return may_append_all(service, user, arguments);
    case MUTATION_TOPIC_CREATE:
    case MUTATION_NAMESPACE_CREATE:
        return may_create(service, user, arguments->name, 0);
    case MUTATION_TOPIC_DELETE:
    case MUTATION_TOPIC_UNLINK:
    case MUTATION_NAMESPACE_REMOVE:
        return may_delete(service, user, arguments->name);
    case MUTATION_SET_ATTRIBUTES:
        return may_set_attributes(service, user, arguments);
    case MUTATION_PARTITIONS_GROW:
        return may_use(service, user, arguments->name, OWNS);
    case MUTATION_CURSOR_OPEN:
        return may_use_topic(service, user, arguments->topic, R_OK);
    case READ_OPERATION(QUERY_LOOKUP):
    case READ_OPERATION(QUERY_LOOKUP_CURRENT):
    case READ_OPERATION(QUERY_TOPIC_OPEN):
        return may_use(service, user, arguments->name, 0);
    case READ_OPERATION(QUERY_LIST):
        return may_use(service, user, arguments->name != NULL ? arguments->name : "", R_OK);
    default:
        break;
    }
    if (arguments->other_name != NULL && arguments->other_name[0] != '\0' &&
        !may_create(service, user, arguments->other_name, W_OK))
        return false; /* a dead-letter topic */
    unsigned wanted = operation->rights == RIGHT_ADMIN   ? OWNS
                      : operation->rights == RIGHT_WRITE ? R_OK | W_OK
                      : operation->rights == RIGHT_READ  ? R_OK
                                                         : 0;
    if (arguments->topic != NULL)
        return may_use_topic(service, user, arguments->topic, wanted);
    if ((operation->fields & FIELD_CURSOR) != 0)
        return wanted == 0 || may_use_cursor(service, user, arguments->holder, wanted);
    return wanted != OWNS; /* the log and its groups belong to root */
}

static void set_owner(const struct credential *user, unsigned number, struct mutation *create)
{
    if (!create->has_settings) {
        walrus_topic_settings_init(&create->settings);
        create->settings.attributes.mode =
            number == MUTATION_NAMESPACE_CREATE ? 0755 : create->settings.attributes.mode;
    }
    create->has_settings = true;
    create->settings.attributes.uid = user->uid;
    create->settings.attributes.gid = user->gid != CREDENTIAL_NO_ID ? user->gid : user->uid;
}

enum walrus_code access_check(struct service *service, const struct credential *credential, unsigned number,
                              struct mutation *arguments, struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(number);
    if ((operation->rights & credential->rights) == 0)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' has no right to %s",
                            credential->name, operation->name);
    if (!is_limited(credential))
        return WALRUS_OK;
    bool may_wait = service_thread_may_wait(false);
    bool is_allowed = is_permitted(service, credential, number, arguments);
    (void)service_thread_may_wait(may_wait);
    if (!is_allowed)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "cannot %s: permission denied for user %u of the credential '%s'", operation->name,
                            credential->uid, credential->name);
    if (number == MUTATION_TOPIC_CREATE || number == MUTATION_NAMESPACE_CREATE)
        set_owner(credential, number, arguments);
    return WALRUS_OK;
}

enum walrus_code access_create_parents(struct service *service, const struct credential *credential, const char *name,
                                       struct walrus_error *error)
{
    char parent[WALRUS_NAME_MAX + 1];
    struct mutation create = {0};
    if (!is_limited(credential) || !walrus_name_is_valid(name))
        return WALRUS_OK;
    set_owner(credential, MUTATION_NAMESPACE_CREATE, &create);
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        struct walrus_node node;
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
        enum walrus_code code = service_lookup(service, parent, &node, error);
        if (code == WALRUS_E_NOT_FOUND)
            code = service_namespace_create(service, parent, &create.settings.attributes, error);
        if (code != WALRUS_OK && code != WALRUS_E_EXISTS)
            return code;
    }
    return WALRUS_OK;
}

bool access_is_for_directory(unsigned number, const struct mutation *arguments)
{
    switch (number) {
    case MUTATION_SET_ATTRIBUTES:
    case READ_OPERATION(QUERY_LOOKUP):
    case READ_OPERATION(QUERY_LOOKUP_CURRENT):
        return arguments->name[0] == '\0';
    case MUTATION_OFFSETS_COMMIT:
        return arguments->count == 0;
    case MUTATION_LOG_CONFIGURE:
    case MUTATION_UNDO_CONFIGURE:
    case MUTATION_GROUP_CREATE:
    case MUTATION_GROUP_CONFIGURE:
    case MUTATION_GROUP_DELETE:
    case MUTATION_GROUP_SET_QUEUE:
    case MUTATION_GROUP_SET_BACKOFF:
    case MUTATION_GROUP_RESERVE:
    case MUTATION_GROUPS_EXPIRE:
    case MUTATION_BROKER_ANNOUNCE:
    case READ_OPERATION(QUERY_LOG_INFO):
    case READ_OPERATION(QUERY_SPACE):
    case READ_OPERATION(QUERY_GROUP_FIND):
    case READ_OPERATION(QUERY_GROUP_LIST):
    case READ_OPERATION(QUERY_GROUP_QUEUE):
    case READ_OPERATION(QUERY_GROUP_BACKOFF):
    case READ_OPERATION(QUERY_BROKERS):
        return true;
    default:
        return false;
    }
}

/* A request that is not named here needs the right to administer, whatever its offer says. */
static const struct request_rule {
    const char *prefix;
    unsigned rights;
    bool allows_uid;
} request_rules[] = {{"cluster.status", RIGHT_READ, true},
                     {"backup.", RIGHT_READ, false},
                     {"directory.find", RIGHT_ANY, true},
                     {"directory.list", RIGHT_ANY, true},
                     {"directory.shards", RIGHT_ANY, true},
                     {"directory.assign", RIGHT_WRITE | RIGHT_ADMIN, true},
                     {"directory.", 0, false},
                     {"", RIGHT_ADMIN, false}};

enum walrus_code access_check_request(const struct credential *credential, const char *name, struct walrus_error *error)
{
    const struct request_rule *rule = request_rules;
    while (strncmp(name, rule->prefix, strlen(rule->prefix)) != 0)
        rule++;
    if ((credential->rights & rule->rights) != 0 && (rule->allows_uid || !is_limited(credential)))
        return WALRUS_OK;
    if (rule->rights == 0)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "no client may send the request '%s'", name);
    return service_fail(error, WALRUS_E_PERMISSION, EACCES, "this command needs a credential with the right '%s'%s",
                        (rule->rights & RIGHT_READ) != 0    ? "read"
                        : (rule->rights & RIGHT_WRITE) != 0 ? "write"
                                                            : "admin",
                        rule->allows_uid ? "" : " and without a uid");
}
