/*
 * directory_calls.h - what a router asks the directory of a sharded cluster. docs/internals/shards.md has the design.
 *
 * `directory` is the service of shard 0, local or remote. Each call is one named request.
 *
 * A unit is what the directory assigns to a shard: a top-level name with everything below it, or one partition of a
 * top-level partitioned topic, such as "orders/3". A shard creates a unit only for a mutation with the unit's ticket.
 * It refuses an outdated ticket with WALRUS_E_DELETED and the errno EREMCHG.
 */
#ifndef WALRUS_ROUTER_DIRECTORY_CALLS_H
#define WALRUS_ROUTER_DIRECTORY_CALLS_H

#include "service/base/wire.h"
#include "service/core/service.h"

#define DIRECTORY_SHARD 0
#define SHARDS_MAX 128
#define SHARD_ID_BITS 28 /* shard s gives out the ids from (s - 1) << SHARD_ID_BITS */

#define DIRECTORY_FIND_REQUEST "directory.find"
#define DIRECTORY_ASSIGN_REQUEST "directory.assign"
#define DIRECTORY_LIST_REQUEST "directory.list"
#define DIRECTORY_SHARDS_REQUEST "directory.shards"
#define DIRECTORY_SPREAD_REQUEST "directory.spread"

/* For a change of a group or of a setting of the whole log. It says only that the sender knows of the shards. */
#define TICKET_FOR_SETTINGS 1

struct assignment {
    uint64_t shard;
    uint64_t ticket;   /* for mutation.ticket */
    bool is_partition; /* the unit has two components */
};

/*
 * Finds the unit that holds `name`: its first two components if they are assigned, or else its first.
 * WALRUS_E_NOT_FOUND if neither is. Without `is_current` the answer comes at once and may be out of date, so trust it
 * only if that shard then has the name.
 *
 * This call and the next two fail with WALRUS_E_WOULD_BLOCK while the cluster is being converted. All names are on the
 * first shard until then.
 */
enum walrus_code directory_find(struct service *directory, const char *name, bool is_current,
                                struct assignment *assignment, struct walrus_error *error);

struct assignment_wish {
    const char *unit;    /* a partition needs the assignment of its topic first */
    uint64_t shard;      /* for a unit that has none yet; 0: the directory chooses */
    uint64_t old_ticket; /* that a shard has refused, or 0 */
};

/* Gives the unit's assignment, and makes one if there is none. The result may differ from `wish->shard`. */
enum walrus_code directory_assign(struct service *directory, const struct assignment_wish *wish,
                                  struct assignment *assignment, struct walrus_error *error);

/* A unit may be assigned without existing. */
typedef int assignment_visitor(const char *unit, const struct assignment *assignment, void *context);

/* Lists the top-level units if `topic` is "", or else that topic's partitions. `is_current` is as above. */
enum walrus_code directory_list(struct service *directory, const char *topic, bool is_current,
                                assignment_visitor *visit, void *context, struct walrus_error *error);

/* The shards 1 to `*count` may hold names. The count only grows. `is_current` is as above. */
enum walrus_code directory_shards(struct service *directory, bool is_current, unsigned *count,
                                  struct walrus_error *error);

/* Has a node call router_spread_group(), for a client that may not commit offsets. */
enum walrus_code directory_spread(struct service *directory, const char *group, uint64_t shard,
                                  struct walrus_error *error);

#endif
