/*
 * confinement.h - keeps a client that should only deliver entries away from the data of other clients.
 *
 * A credential with a directory (--into) changes nothing outside it. A credential with only the right `write`, a
 * *sender*, gives its topics no setting that can cost entries, and uses no group but its own. Both limits are added to
 * the rights and to the permissions of a uid, and never replace them. Reads are not limited.
 *
 * A group is a credential's own by its name. An owner that the log stores would not do, because a client could then
 * create the group of somebody else's pipe first, and keep it paused.
 *
 * The node that a client talks to makes these checks before it submits a change, so they need no cluster level.
 */
#ifndef WALRUS_GATEWAY_CONFINEMENT_H
#define WALRUS_GATEWAY_CONFINEMENT_H

#include "service/net/credential.h"
#include "service/request/permission.h"

/* False if the calls below allow the credential everything. */
bool confinement_applies(const struct credential *credential);

/*
 * A refusal is WALRUS_E_PERMISSION with EACCES. A change whose place cannot be told from its fields is refused. A
 * directory above the credential's own loses the owner and mode that the request gives it.
 */
[[nodiscard]] enum walrus_code confinement_check(struct permission_scope scope, const struct credential *credential,
                                                 unsigned number, struct mutation *arguments,
                                                 struct walrus_error *error);

/* For what affects a group on all of its topics, such as joining it as a Kafka consumer. */
[[nodiscard]] enum walrus_code confinement_check_group(struct permission_scope scope,
                                                       const struct credential *credential, const char *group,
                                                       struct walrus_error *error);

/* For the request that assigns a name to a shard. */
[[nodiscard]] enum walrus_code confinement_check_unit(const struct credential *credential, const char *unit,
                                                      struct walrus_error *error);

#endif
