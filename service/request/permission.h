/*
 * permission.h - may a user do this? The rules are those of the kernel on a mount, and the table of operations says
 * which one applies.
 *
 * A refusal is WALRUS_E_PERMISSION with EACCES. A lookup that fails gives its own error, never a verdict.
 */
#ifndef WALRUS_REQUEST_PERMISSION_H
#define WALRUS_REQUEST_PERMISSION_H

#include <sys/types.h>

#include "service/core/backend.h"

#define PERMISSION_NO_GROUP ((gid_t)-1)

struct user {
    uid_t uid;
    gid_t gid;
    const gid_t *groups; /* supplementary */
    size_t group_count;
};

/* Where and how a check looks. Without shards, and for a front end on the router, both are the same service. */
struct permission_scope {
    struct service *shard; /* has the request's handles */
    struct service *log;   /* has all names */
    enum read_mode mode;   /* of every read that the check makes */
};

/* What a user finds on the way to a name. */
struct found_name {
    struct walrus_attributes parent; /* of the last namespace that exists */
    struct walrus_node node;
    bool exists;
    bool is_reachable;
};

/* `wanted` has R_OK, W_OK and X_OK. */
bool permission_grants(const struct user *user, const struct walrus_attributes *attributes, unsigned wanted);

/* The R_OK and W_OK that a permission needs of the topic which a request names by a handle. */
unsigned permission_on_topic(enum operation_permission permission);

/* If a reachable name does not exist, `error` says why, although the call succeeds. */
enum walrus_code permission_find(struct permission_scope scope, const struct user *user, const char *name,
                                 struct found_name *found, struct walrus_error *error);

/* Replaces by "" each name that the user is not known to reach. Neighbours in one directory share a check. */
void permission_hide_names(struct permission_scope scope, const struct user *user, char **names, size_t count);

/* The present name of a topic, which a rename may have changed. A router's handle has only its first name. */
void permission_topic_name(struct service_topic *topic, char name[WALRUS_NAME_MAX + 1]);

struct pipe_ends {
    char from[WALRUS_NAME_COMPONENT_MAX + 1];
    char to[WALRUS_NAME_COMPONENT_MAX + 1];
};

/* The group of a pipe is named pipe:FROM:TO, where %2F stands for a slash. False for any other name. */
bool permission_ends_of_pipe(const char *group, struct pipe_ends *ends);

/* False for the group of a pipe, if its name would show the user a topic in a directory that the user cannot list. */
bool permission_shows_group(struct permission_scope scope, const struct user *user, const char *group);

/* Whether the user may append to the topic `name` or, if it is missing, create it. An outage is WALRUS_E_IO. */
enum walrus_code permission_may_append(struct permission_scope scope, const struct user *user, const char *name,
                                       bool *is_allowed, struct walrus_error *error);

/*
 * Whether a worker of `group` may move a job of its cursor to `target`. It needs no permission on the dead-letter topic
 * that the log's owner has set for the group, or on that of a queue if the queue's owner has it. Without a group, this
 * is permission_may_append().
 */
enum walrus_code permission_may_move(struct permission_scope scope, const struct user *user,
                                     struct service_cursor *cursor, const char *group, const char *target,
                                     bool *is_allowed, struct walrus_error *error);

/*
 * Whether the user may choose this dead-letter topic, for a group or for a queue. Any worker may then append there,
 * even with the rights of root.
 */
enum walrus_code permission_check_new_target(struct permission_scope scope, const struct user *user, const char *target,
                                             struct walrus_error *error);
enum walrus_code permission_check_queue_target(struct permission_scope scope, const struct user *user,
                                               struct service_topic *topic, const char *target,
                                               struct walrus_error *error);

/* Narrows the mode of a new topic for results, so that nobody may read it who may not read `source`. */
[[nodiscard]] enum walrus_code permission_limit_readers(struct service *log, struct service_topic *source,
                                                        struct walrus_attributes *limited, struct walrus_error *error);

/* Fails unless each topic that the results of a MUTATION_FINISH name exists, and the user may append to it. */
enum walrus_code permission_check_results(struct permission_scope scope, const struct user *user,
                                          const struct mutation *finish, struct walrus_error *error);

/*
 * The dead-letter topic to which a change may move entries, or NULL. `groups` are the settings of the cursor's group,
 * and `source` is the present name of its topic, or NULL.
 */
const char *permission_letter_target(const struct mutation *change, const struct walrus_queue_settings *groups,
                                     const char *source);

/* Has the change move no entry to a dead-letter topic. Returns the limit that it had. */
uint32_t permission_stop_letters(struct mutation *change, const struct walrus_queue_settings *groups);

/*
 * Checks an operation by the names and topics as they are now. A name that does not exist passes, so that the operation
 * itself reports it. A job that the user gives back stays in the queue unless the user is known to be allowed to move
 * it. A new group gets the user as its owner. The uid GROUP_OWNER_CLIENTS may manage every group that has an owner.
 */
enum walrus_code permission_check(struct permission_scope scope, const struct user *user, unsigned number,
                                  struct mutation *arguments, struct walrus_error *error);

#endif
