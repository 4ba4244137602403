/*
 * access.c - the rights come from the table of operations. A credential with a uid other than 0 is also held to the
 * modes of topics and namespaces, at each request (service/request/permission.h). confinement.h has the limits of a
 * credential with a directory, and of one that may only write.
 */
#include "network/remote/gateway/access.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/remote/gateway/confinement.h"
#include "service/core/broker.h"

static bool is_limited(const struct credential *credential)
{
    return credential->uid != CREDENTIAL_NO_ID && credential->uid != 0;
}

static struct user user_of(const struct credential *credential)
{
    return (struct user){credential->uid, credential->gid != CREDENTIAL_NO_ID ? credential->gid : PERMISSION_NO_GROUP,
                         credential->groups, credential->group_count};
}

struct user access_credentials_user(const struct credential *credential)
{
    return is_limited(credential) ? user_of(credential) : (struct user){0};
}

/* ---- the owner of a new name ---- */

/*
 * A new partition has the owner and mode of partition 0, and the first one has the group of its directory. A user who
 * may not write partition 0 keeps the new one, because it could not copy the remaining settings otherwise.
 */
static enum walrus_code follow_first_partition(struct permission_scope scope, const struct user *user,
                                               struct mutation *create, struct walrus_error *error)
{
    char directory[WALRUS_NAME_MAX + 1];
    char first[WALRUS_NAME_MAX + 1];
    struct found_name found;
    const char *slash = strrchr(create->name, '/');
    if (slash == NULL)
        return WALRUS_OK;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)(slash - create->name), create->name);
    enum walrus_code code = permission_find(scope, user, directory, &found, error);
    if (code != WALRUS_OK || !found.exists || found.node.partitions == 0)
        return code;
    const uint32_t directory_gid = found.node.attributes.gid;
    code = permission_find(scope, user, split_topic_name(directory, first), &found, error);
    if (code == WALRUS_OK && !found.exists)
        create->settings.attributes.gid = directory_gid;
    else if (code == WALRUS_OK && permission_grants(user, &found.node.attributes, W_OK))
        create->settings.attributes = found.node.attributes;
    return code;
}

static enum walrus_code set_owner(struct permission_scope scope, const struct credential *credential, unsigned number,
                                  struct mutation *create, struct walrus_error *error)
{
    const struct user user = user_of(credential);
    struct walrus_attributes *attributes = &create->settings.attributes;
    struct found_name found;
    enum walrus_code code = permission_find(scope, &user, create->name, &found, error);
    if (code != WALRUS_OK)
        return code;
    if (!create->has_settings) {
        walrus_topic_settings_init(&create->settings);
        attributes->mode = number == MUTATION_NAMESPACE_CREATE ? 0755 : attributes->mode;
    }
    create->has_settings = true;
    attributes->uid = user.uid;
    attributes->gid = user.gid != PERMISSION_NO_GROUP ? user.gid : user.uid;
    if ((found.parent.mode & S_ISGID) != 0)
        attributes->gid = found.parent.gid;
    /* A router copies the namespace of a partitioned topic to each shard of a partition. The copy is not the user's. */
    if (number == MUTATION_NAMESPACE_CREATE && found.exists && found.node.partitions != 0)
        *attributes = found.node.attributes;
    return number == MUTATION_TOPIC_CREATE && !found.exists ? follow_first_partition(scope, &user, create, error)
                                                            : WALRUS_OK;
}

enum walrus_code access_create_parents(struct service *service, const struct credential *credential, const char *name,
                                       struct walrus_error *error)
{
    char parent[WALRUS_NAME_MAX + 1];
    if (!is_limited(credential) || !walrus_name_is_valid(name))
        return WALRUS_OK;
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        struct mutation create = {.name = parent};
        struct walrus_node node;
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
        enum walrus_code code = service_lookup(service, parent, &node, error);
        if (code == WALRUS_E_NOT_FOUND) {
            code = access_check(service, credential, MUTATION_NAMESPACE_CREATE, &create, error);
            if (code == WALRUS_OK)
                code = service_namespace_create(service, parent, &create.settings.attributes, error);
        }
        if (code != WALRUS_OK && code != WALRUS_E_EXISTS)
            return code;
    }
    return WALRUS_OK;
}

/* ---- operations ---- */

static enum walrus_code lacks_right(const struct credential *credential, const char *action, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' has no right to %s", credential->name,
                        action);
}

static enum walrus_code check_rights(const struct credential *credential, unsigned number,
                                     const struct mutation *arguments, struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(number);
    if ((operation->rights & credential->rights) == 0)
        return lacks_right(credential, operation->name, error);
    /* A change that returns entries, such as consuming, is a read too. */
    if ((operation->results & RESULT_ENTRIES) != 0 && (credential->rights & RIGHT_READ) == 0)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "the credential '%s' has no right to %s; create one with --rights read,write",
                            credential->name, operation->name);
    const bool is_full_admin = (credential->rights & RIGHT_ADMIN) != 0 && !is_limited(credential);
    /* The time identifies a deleted topic, and one in the future would freeze the time of the namespace above. */
    if (number == MUTATION_NAMESPACE_CREATE && arguments->namespace_ns != 0 && !is_full_admin)
        return lacks_right(credential, "restore a topic", error);
    /*
     * A log remembers the highest epoch and refuses all lower ones, so a made-up one would block every Kafka group. A
     * real one comes from announcing a broker, which needs these rights.
     */
    const bool names_epoch =
        (number == MUTATION_OFFSETS_COMMIT || number == MUTATION_FENCE) && arguments->sequence != 0;
    if (names_epoch && !is_full_admin)
        return lacks_right(credential, "act as the coordinator of Kafka groups", error);
    return WALRUS_OK;
}

/* A change of a name is rare, and a stale copy could lack the name. So its check is always current. */
static bool changes_name(unsigned number)
{
    enum operation_route route = operation_of(number)->route;
    if (operation_of(number)->permission == PERMIT_GROUP)
        return true;
    return !operation_is_read(number) && (route == ROUTE_NAME || route == ROUTE_NEW_NAME);
}

/* Without a uid, the right to write covers all topics, but not the groups that the log's owner has made. */
static bool needs_user_check(const struct credential *credential, unsigned number)
{
    return is_limited(credential) ||
           (operation_of(number)->permission == PERMIT_GROUP && (credential->rights & RIGHT_ADMIN) == 0);
}

static enum walrus_code check_user(struct permission_scope scope, const struct credential *credential, unsigned number,
                                   struct mutation *arguments, struct walrus_error *error)
{
    const struct user user = is_limited(credential) ? user_of(credential) : (struct user){GROUP_OWNER_CLIENTS};
    struct walrus_error own;
    enum walrus_code code = permission_check(scope, &user, number, arguments, &own);
    if (code == WALRUS_E_PERMISSION && !is_limited(credential))
        return lacks_right(credential, operation_of(number)->name, error);
    if (code == WALRUS_OK && operation_of(number)->permission == PERMIT_CREATE)
        code = set_owner(scope, credential, number, arguments, &own);
    if (code == WALRUS_E_PERMISSION && credential->name[0] != '\0')
        return service_fail(error, code, EACCES, "%s of the credential '%s'", own.message, credential->name);
    if (code != WALRUS_OK && error != NULL)
        *error = own;
    return code;
}

static bool needs_more_than_rights(const struct credential *credential, unsigned number)
{
    return confinement_applies(credential) || needs_user_check(credential, number);
}

static enum walrus_code check_limits(struct permission_scope scope, const struct credential *credential,
                                     unsigned number, struct mutation *arguments, struct walrus_error *error)
{
    const enum walrus_code code = confinement_check(scope, credential, number, arguments, error);
    if (code != WALRUS_OK || !needs_user_check(credential, number))
        return code;
    return check_user(scope, credential, number, arguments, error);
}

enum walrus_code access_check(struct service *service, const struct credential *credential, unsigned number,
                              struct mutation *arguments, struct walrus_error *error)
{
    enum walrus_code code = check_rights(credential, number, arguments, error);
    if (code != WALRUS_OK || !needs_more_than_rights(credential, number))
        return code;
    const struct permission_scope scope = {service, service, changes_name(number) ? READ_FRESH : READ_NO_WAIT};
    return check_limits(scope, credential, number, arguments, error);
}

enum walrus_code access_check_on_shard(struct permission_scope scope, const struct credential *credential,
                                       unsigned number, struct mutation *arguments, struct walrus_error *error)
{
    enum walrus_code code = check_rights(credential, number, arguments, error);
    if (code != WALRUS_OK || !needs_more_than_rights(credential, number))
        return code;
    if (!changes_name(number)) {
        const struct permission_scope own_copy = {scope.shard, scope.log, READ_NO_WAIT};
        code = check_limits(own_copy, credential, number, arguments, error);
        if (code != WALRUS_E_PERMISSION)
            return code;
        /* This node may not have applied the chmod or the rename that allows it. */
        code = service_barrier(scope.shard, BARRIER_NAMES, error);
    }
    return code == WALRUS_OK ? check_limits(scope, credential, number, arguments, error) : code;
}

bool access_may_join(struct service *service, const struct credential *credential, const char *group,
                     struct walrus_error *error)
{
    const struct permission_scope scope = {service, service, READ_NO_WAIT};
    return confinement_check_group(scope, credential, group, error) == WALRUS_OK;
}

bool access_is_for_directory(unsigned number, const struct mutation *arguments)
{
    switch (operation_of(number)->route) {
    case ROUTE_SETTING:
    case ROUTE_DIRECTORY:
    case ROUTE_SUM:
        return true;
    case ROUTE_NAME: /* the root namespace, which nobody can open, grow or remove */
        return arguments->name[0] == '\0';
    default:
        return number == MUTATION_GROUPS_EXPIRE || (number == MUTATION_OFFSETS_COMMIT && arguments->count == 0);
    }
}

/* ---- named requests ---- */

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
                     {"directory.spread", RIGHT_ANY, true},
                     {"directory.assign", RIGHT_WRITE | RIGHT_ADMIN, true},
                     {"directory.", 0, false},
                     {"", RIGHT_ADMIN, false}};

static enum walrus_code check_request_inside(const struct credential *credential, const struct request_rule *rule,
                                             struct wire_reader argument, struct walrus_error *error)
{
    if (credential->into[0] == '\0' || (rule->rights & RIGHT_READ) != 0)
        return WALRUS_OK;
    if (strcmp(rule->prefix, "directory.assign") == 0)
        return confinement_check_unit(credential, row_get_text(&argument), error);
    return service_fail(error, WALRUS_E_PERMISSION, EACCES, "this command needs a credential without --into");
}

enum walrus_code access_check_request(const struct credential *credential, const char *name,
                                      struct wire_reader argument, struct walrus_error *error)
{
    const struct request_rule *rule = request_rules;
    while (strncmp(name, rule->prefix, strlen(rule->prefix)) != 0)
        rule++;
    if ((credential->rights & rule->rights) != 0 && (rule->allows_uid || !is_limited(credential)))
        return check_request_inside(credential, rule, argument, error);
    if (rule->rights == 0)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "no client may send the request '%s'", name);
    const char *right = "admin";
    if ((rule->rights & RIGHT_READ) != 0)
        right = "read";
    else if ((rule->rights & RIGHT_WRITE) != 0)
        right = "write";
    return service_fail(error, WALRUS_E_PERMISSION, EACCES, "this command needs a credential with the right '%s'%s",
                        right, rule->allows_uid ? "" : " and without a uid");
}
