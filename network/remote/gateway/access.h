/* access.h - what a credential may do. */
#ifndef WALRUS_GATEWAY_ACCESS_H
#define WALRUS_GATEWAY_ACCESS_H

#include "service/net/credential.h"
#include "service/request/permission.h"

/* The user whose permissions hold for the credential. That is root if it has no uid. */
struct user access_credentials_user(const struct credential *credential);

/*
 * Checks the rights for an operation, and with a uid also the permissions of the names that it uses. Makes that user
 * the owner of what the operation creates. A refusal is WALRUS_E_PERMISSION with EACCES. `service` has the whole log.
 * Only the check of a change by name waits until this node is current.
 */
enum walrus_code access_check(struct service *service, const struct credential *credential, unsigned number,
                              struct mutation *arguments, struct walrus_error *error);

/* The same for a request to one shard. It also waits before it refuses. */
enum walrus_code access_check_on_shard(struct permission_scope scope, const struct credential *credential,
                                       unsigned number, struct mutation *arguments, struct walrus_error *error);

/* Whether the credential may join a Kafka group, or change its offsets. It needs the rights for that too. */
bool access_may_join(struct service *service, const struct credential *credential, const char *group,
                     struct walrus_error *error);

/*
 * WALRUS_CREATE_PARENTS gives namespaces to the server's user. So call this between access_check() and such a creation:
 * for a credential with a uid, it creates the missing namespaces around `name` for that user. It may wait.
 */
enum walrus_code access_create_parents(struct service *service, const struct credential *credential, const char *name,
                                       struct walrus_error *error);

/* True for the operations on groups, on brokers and on the settings of the whole log. The directory allows no others.
 */
bool access_is_for_directory(unsigned number, const struct mutation *arguments);

/* As access_check(), for a named request. */
enum walrus_code access_check_request(const struct credential *credential, const char *name,
                                      struct wire_reader argument, struct walrus_error *error);

#endif
