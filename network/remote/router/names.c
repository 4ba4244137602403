/*
 * names.c - finds the shard of a name, for the operations that create nothing.
 *
 * A name exists on one shard only, so a hit needs no confirmation, however old the hint that led to it. A miss counts
 * only on the shard that the current directory names. The exception is the namespace of a partitioned topic: each shard
 * with a partition has a copy of it, and the home, on the shard of its own assignment, is the original.
 */
#include "network/remote/router/router_state.h"

#include <stdio.h>

#include "service/core/partition_guard.h"

#define HINT_SHARD_MASK UINT64_C(0xff)

_Static_assert(SHARDS_MAX <= HINT_SHARD_MASK, "a hint has the shard in its low byte");

/* ---- reads ---- */

static uint64_t hint_key(const char *name)
{
    size_t length = strcspn(name, "/");
    if (name[length] != '\0')
        length += 1 + strcspn(name + length + 1, "/");
    return units_hash(name, length) & ~HINT_SHARD_MASK;
}

static _Atomic uint64_t *hint_place(struct router *router, uint64_t key)
{
    return &router->hints[(key >> 8) % ROUTER_HINTS];
}

uint64_t names_recall_shard(struct router *router, const char *name)
{
    uint64_t key = hint_key(name);
    uint64_t hint = *hint_place(router, key);
    return (hint & ~HINT_SHARD_MASK) == key ? hint & HINT_SHARD_MASK : 0;
}

void names_note_listed(struct router *router, const char *parent, const char *name, uint64_t shard)
{
    char joined[WALRUS_NAME_MAX + 1];
    (void)snprintf(joined, sizeof joined, "%s%s%s", parent, parent[0] != '\0' ? "/" : "", name);
    uint64_t key = hint_key(joined);
    *hint_place(router, key) = key | shard;
}

/* 0 if there is no guess. */
static uint64_t guess_shard(struct router *router, const char *name)
{
    struct assignment assignment;
    struct walrus_error ignored;
    uint64_t shard = names_recall_shard(router, name);
    /* A remote directory costs a round trip either way. */
    if (shard != 0 || router->config.is_remote)
        return shard;
    return units_find(router, name, false, &assignment, &ignored) == WALRUS_OK ? assignment.shard : 0;
}

static bool may_be_copy(const struct query *query)
{
    return (query->kind == QUERY_LOOKUP || query->kind == QUERY_LOOKUP_CURRENT) && strchr(query->name, '/') == NULL &&
           ((const struct walrus_node *)query->row)->partitions != 0;
}

/* Partitions stay within reach while their home is not, because a copy stands in for it. */
static bool ask_copy(struct router *router, const struct query *query, enum barrier_reason reason, uint64_t *shard,
                     enum walrus_code *code, struct walrus_error *error)
{
    struct unit_list partitions = {0};
    struct walrus_error own;
    bool is_tried[SHARDS_MAX + 1] = {0};
    bool has_answer = false;
    is_tried[*shard] = true;
    (void)units_list(router, query->name, &partitions, &own);
    for (size_t i = 0; i < partitions.count && !has_answer; i++) {
        uint64_t other = partitions.units[i].shard;
        if (is_tried[other])
            continue;
        is_tried[other] = true;
        enum walrus_code found = shard_ask(router, other, query, reason, &own);
        has_answer = found == WALRUS_OK || found == WALRUS_E_NOT_TOPIC;
        if (has_answer)
            *code = found;
        if (found == WALRUS_E_NOT_TOPIC)
            *error = own;
    }
    units_free(&partitions);
    return has_answer;
}

/* The shard of the name's first component, unless that is `other`; otherwise 0. */
static enum walrus_code find_other_home(struct router *router, const char *name, uint64_t other, uint64_t *shard,
                                        struct walrus_error *error)
{
    char top[WALRUS_NAME_COMPONENT_MAX + 1];
    struct assignment home = {0};
    struct walrus_error own;
    (void)units_top(name, top);
    enum walrus_code code = units_find(router, top, true, &home, &own);
    *shard = code == WALRUS_OK && home.shard != other ? home.shard : 0;
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND)
        return WALRUS_OK;
    *error = own;
    return code;
}

/* `*shard` has given `code` already, unless it is 0. */
static enum walrus_code ask_current(struct router *router, const struct query *query, enum barrier_reason reason,
                                    uint64_t *shard, enum walrus_code code, struct walrus_error *error)
{
    struct assignment assignment;
    struct walrus_error own;
    uint64_t home = 0;
    enum walrus_code found = units_find(router, query->name, true, &assignment, &own);
    if (found != WALRUS_OK) {
        *error = own;
        return found;
    }
    if (assignment.shard != *shard)
        code = shard_ask(router, assignment.shard, query, reason, error);
    *shard = assignment.shard;
    if (is_silence(code) && error->system_errno != EINTR && query->kind != QUERY_LOOKUP_CURRENT &&
        strchr(query->name, '/') == NULL)
        (void)ask_copy(router, query, reason, shard, &code, error);
    if (code != WALRUS_E_NOT_FOUND || !assignment.is_partition)
        return code;
    /* The assignment of a partition can outlast its topic, and a plain namespace can take that name. */
    found = find_other_home(router, query->name, *shard, &home, error);
    if (found != WALRUS_OK || home == 0)
        return found != WALRUS_OK ? found : code;
    *shard = home;
    return shard_ask(router, home, query, reason, error);
}

enum walrus_code names_ask(struct router *router, const struct query *query, enum barrier_reason reason,
                           uint64_t *shard, struct walrus_error *error)
{
    enum walrus_code code = units_check_name(query->name, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t asked = route_telling() != NULL ? route_telling()->id : guess_shard(router, query->name);
    if (asked != 0)
        code = shard_ask(router, asked, query, reason, error);
    if (route_telling() == NULL && (asked == 0 || code != WALRUS_OK || may_be_copy(query))) {
        code = ask_current(router, query, reason, &asked, code, error);
        uint64_t key = hint_key(query->name);
        *hint_place(router, key) = code == WALRUS_OK ? key | asked : 0;
    }
    /* The name of a deleted topic has no assignment, but its id says where it is. */
    const uint64_t deleted_id = code == WALRUS_E_NOT_FOUND ? walrus_deleted_name_id(query->name) : 0;
    const uint64_t home = (deleted_id >> SHARD_ID_BITS) + FIRST_SHARD;
    unsigned count = 0;
    if (deleted_id != 0 && route_telling() == NULL &&
        units_count_shards(router, false, &count, &(struct walrus_error){0}) == WALRUS_OK && home <= count)
        code = shard_ask(router, asked = home, query, reason, error);
    if (shard != NULL)
        *shard = asked;
    return code;
}

/* ---- the home of a partitioned topic ---- */

enum walrus_code names_find_home(struct router *router, const char *name, struct home *home, struct walrus_error *error)
{
    struct assignment assignment = {0};
    *home = (struct home){0};
    (void)units_top(name, home->name);
    enum walrus_code code = units_find(router, home->name, true, &assignment, error);
    if (code == WALRUS_OK) {
        home->shard = assignment.shard;
        code = shard_ask(router, home->shard, &(struct query){QUERY_LOOKUP, .name = home->name, .row = &home->node},
                         BARRIER_NAMES, error);
    }
    home->exists = code == WALRUS_OK;
    if (!home->exists)
        home->node = (struct walrus_node){0};
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

enum walrus_code names_copy_home(struct router *router, const struct home *home, const struct assignment *where,
                                 struct walrus_error *error)
{
    struct walrus_node copy = {0};
    struct mutation change = {.kind = MUTATION_NAMESPACE_CREATE,
                              .name = home->name,
                              .partitions = home->node.partitions,
                              .has_settings = true,
                              .settings.attributes = home->node.attributes};
    struct walrus_attributes *wanted = &change.settings.attributes;
    /* A copy has a time of its own, and so has a home that is built again from a copy. */
    if ((wanted->mode & PARTITIONS_RESTORING) != 0)
        wanted->mode &= ~PARTITIONS_DATED;
    enum walrus_code code = shard_ask(
        router, where->shard, &(struct query){QUERY_LOOKUP, .name = home->name, .row = &copy}, BARRIER_NAMES, error);
    if (code == WALRUS_E_NOT_FOUND) {
        code = shard_submit(router, where->shard, &change, where->ticket, error);
        return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
    }
    /* The shard was away when the home changed. */
    if (code == WALRUS_OK && copy.partitions < home->node.partitions)
        code = shard_submit(
            router, where->shard,
            &(struct mutation){.kind = MUTATION_PARTITIONS_GROW, .name = home->name, .partitions = change.partitions},
            0, error);
    if (code == WALRUS_OK && memcmp(&copy.attributes, wanted, sizeof copy.attributes) != 0) {
        struct walrus_error ignored; /* the caller may lack the right */
        change.kind = MUTATION_SET_ATTRIBUTES;
        change.flags = WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID;
        change.partitions = 0;
        (void)shard_submit(router, where->shard, &change, 0, &ignored);
    }
    return code;
}

enum walrus_code names_keep_home(struct router *router, const struct home *home, struct walrus_error *error)
{
    struct home now;
    struct assignment assignment;
    struct assignment_wish wish = {.unit = home->name};
    enum walrus_code code = names_find_home(router, home->name, &now, error);
    if (code != WALRUS_OK || now.exists)
        return code;
    for (int attempt = 0; attempt < 2; attempt++) {
        code = units_assign(router, &wish, &assignment, error);
        if (code == WALRUS_OK)
            code = names_copy_home(router, home, &assignment, error);
        if (code != WALRUS_E_DELETED)
            break;
        wish.old_ticket = assignment.ticket;
    }
    return code;
}

/* Sends the operation to the shards other than the home that may have a copy. */
static enum walrus_code gather_copies(struct gathering *gathering, const char *name, uint64_t home,
                                      struct walrus_error *error)
{
    struct unit_list partitions = {0};
    enum walrus_code code = units_list(gathering->router, name, &partitions, error);
    for (size_t i = 0; i < partitions.count; i++)
        gathering->wanted[partitions.units[i].shard] = partitions.units[i].shard != home;
    units_free(&partitions);
    return code == WALRUS_OK || code == WALRUS_E_NOT_FOUND ? gather(gathering, error) : code;
}

/* A copy that misses the change gets it when a partition is next created there. */
static void update_copies(struct router *router, struct mutation change, uint64_t home)
{
    struct gathering copies = {router, .mutation = &change, .is_hasty = true};
    struct walrus_error ignored;
    change.id = 0;
    (void)gather_copies(&copies, change.name, home, &ignored);
    gather_free(&copies);
}

static enum walrus_code require_no_partition(struct router *router, const struct home *home, bool asks_home,
                                             struct walrus_error *error)
{
    struct gathering copies = {router, &(struct query){QUERY_LIST, .name = home->name}, BARRIER_NAMES};
    copies.wanted[home->shard] = asks_home;
    enum walrus_code code = gather_copies(&copies, home->name, asks_home ? 0 : home->shard, error);
    if (code == WALRUS_OK)
        code = gather_failure(&copies, WALRUS_E_NOT_FOUND, error);
    for (size_t i = 0; i < copies.count; i++) {
        if (rows_of(&copies.answers[i]).left > 0)
            code = service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY, "namespace '%s' is not empty", home->name);
    }
    gather_free(&copies);
    return code;
}

/* Whoever creates a partition looks at the home afterwards, and this looks at the copies again. One sees the other. */
static enum walrus_code remove_partitioned(struct router *router, const struct mutation *removal,
                                           const struct home *home, struct walrus_error *error)
{
    struct gathering copies = {router, .mutation = removal};
    struct walrus_error own;
    enum walrus_code code = require_no_partition(router, home, true, error);
    if (code == WALRUS_OK)
        code = gather_copies(&copies, home->name, home->shard, error);
    if (code == WALRUS_OK)
        code = gather_failure(&copies, WALRUS_E_NOT_FOUND, error);
    gather_free(&copies);
    if (code == WALRUS_OK)
        code = shard_submit(router, home->shard, removal, 0, error);
    if (code != WALRUS_OK || require_no_partition(router, home, false, &own) != WALRUS_E_NOT_EMPTY)
        return code;
    code = names_keep_home(router, home, error);
    if (code == WALRUS_OK)
        *error = own;
    return code == WALRUS_OK ? WALRUS_E_NOT_EMPTY : code;
}

/* ---- changes ---- */

enum walrus_code names_change(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    struct assignment assignment = {0};
    struct home home = {0};
    uint64_t other = 0;
    bool is_top = strchr(mutation->name, '/') == NULL;
    enum walrus_code code = units_check_name(mutation->name, error);
    if (code == WALRUS_OK && is_top && mutation->kind == MUTATION_NAMESPACE_REMOVE)
        code = names_find_home(router, mutation->name, &home, error);
    if (code == WALRUS_OK && home.node.partitions != 0)
        return remove_partitioned(router, mutation, &home, error);
    if (code == WALRUS_OK)
        code = units_find(router, mutation->name, true, &assignment, error);
    if (code != WALRUS_OK)
        return code;
    code = shard_submit(router, assignment.shard, mutation, 0, error);
    if (code == WALRUS_OK && is_top &&
        (mutation->kind == MUTATION_SET_ATTRIBUTES || mutation->kind == MUTATION_PARTITIONS_GROW))
        update_copies(router, *mutation, assignment.shard);
    if (code != WALRUS_E_NOT_FOUND || !assignment.is_partition)
        return code;
    enum walrus_code found = find_other_home(router, mutation->name, assignment.shard, &other, error);
    if (found != WALRUS_OK || other == 0)
        return found != WALRUS_OK ? found : code;
    return shard_submit(router, other, mutation, 0, error);
}

enum walrus_code names_want_owners(struct gathering *gathering, const char *name, uint64_t id,
                                   struct walrus_error *error)
{
    struct assignment assignment = {0};
    uint64_t home = 0;
    unsigned count = 0;
    enum walrus_code code =
        id != 0 ? units_count_shards(gathering->router, true, &count, error) : units_check_name(name, error);
    if (code == WALRUS_OK && id != 0) {
        assignment.shard = (id >> SHARD_ID_BITS) + FIRST_SHARD;
        code = assignment.shard <= count ? WALRUS_OK : WALRUS_E_NOT_FOUND;
    } else if (code == WALRUS_OK) {
        code = units_find(gathering->router, name, true, &assignment, error);
    }
    if (code == WALRUS_OK && assignment.is_partition)
        code = find_other_home(gathering->router, name, assignment.shard, &home, error);
    if (code == WALRUS_E_NOT_FOUND)
        return service_fail(error, code, ENOENT, "no such deleted topic");
    if (code == WALRUS_OK) {
        gathering->wanted[assignment.shard] = true;
        gathering->wanted[home] = home != 0;
    }
    return code;
}

enum walrus_code names_purge(struct router *router, const struct mutation *purge, struct walrus_error *error)
{
    struct gathering owners = {router, .mutation = purge};
    uint64_t purged = 0;
    bool is_all = purge->name == NULL && purge->id == 0;
    enum walrus_code code =
        is_all ? gather_all(&owners, error) : names_want_owners(&owners, purge->name, purge->id, error);
    if (code == WALRUS_OK && !is_all)
        code = gather(&owners, error);
    for (size_t i = 0; i < owners.count; i++)
        purged += owners.answers[i].code == WALRUS_OK ? owners.answers[i].row.number : 0;
    if (code == WALRUS_OK)
        code = gather_failure(&owners, purged > 0 ? WALRUS_E_NOT_FOUND : WALRUS_OK, error);
    if (purge->result.number != NULL)
        *purge->result.number = purged;
    gather_free(&owners);
    return code;
}
