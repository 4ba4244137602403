/*
 * settings.c - groups, and the settings of the whole log.
 *
 * The directory's log holds them. A change goes there first, and then to each shard that answers; the directory's
 * leader brings the others up to date. A commit of offsets creates a temporary group on its own shard only. The
 * directory gets such a group when somebody changes its settings.
 */
#include "network/remote/router/router_state.h"

#include "service/consumer/consumer.h"

/*
 * An inode number has 20 bits for a group's id. Before the conversion the ids were the first shard's, from 1 up. The
 * directory's get a range of their own. A temporary group has other ids on each shard, so its name gives it one.
 */
#define DIRECTORY_GROUP_IDS ((uint64_t)1 << GROUP_ID_ORIGIN_SHIFT | 2 << 18)
#define TEMPORARY_GROUP_IDS ((uint64_t)2 << GROUP_ID_ORIGIN_SHIFT | 3 << 18)
#define TEMPORARY_HASH_MASK UINT64_C(0x3fffff003ffff) /* all below the origin, except bits 18 to 27 */

static void give_id(struct walrus_group_info *group, const char *name, bool is_temporary)
{
    if (is_temporary)
        group->id = TEMPORARY_GROUP_IDS | (units_hash(name, strlen(name)) & TEMPORARY_HASH_MASK);
    else if (group->id != 0)
        group->id += DIRECTORY_GROUP_IDS;
}

/* ---- reads ---- */

/* Leaves `error` alone if no shard that answers has the group. */
static enum walrus_code ask_shards(struct router *router, const struct query *query, enum barrier_reason reason,
                                   struct walrus_error *error)
{
    struct gathering shards = {router, query, reason, .is_hasty = true};
    enum walrus_code code = gather_all(&shards, error);
    size_t i = 0;
    while (i < shards.count && shards.answers[i].code != WALRUS_OK)
        i++;
    if (i < shards.count)
        memcpy(query->row, &shards.answers[i].row, operation_of(READ_OPERATION(query->kind))->row->bytes);
    else if (code == WALRUS_OK)
        code = WALRUS_E_NOT_FOUND;
    gather_free(&shards);
    return code;
}

enum walrus_code settings_ask_group(struct router *router, const struct query *query, enum barrier_reason reason,
                                    struct walrus_error *error)
{
    enum walrus_code code = shard_ask(router, DIRECTORY_SHARD, query, reason, error);
    bool is_temporary = code == WALRUS_E_NOT_FOUND;
    if (is_temporary)
        code = ask_shards(router, query, reason, error);
    if (code == WALRUS_OK && query->kind == QUERY_GROUP_FIND)
        give_id(query->row, query->name, is_temporary);
    return code;
}

/* Only the shards on which a group has had a cursor know that. The tree `used` points into the answers. */
static enum walrus_code find_used(const struct gathering *shards, void **used, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; i < shards->count; i++) {
        for (struct wire_reader from = rows_of(&shards->answers[i]); code == WALRUS_OK && from.left > 0;) {
            struct walrus_group_info group;
            bool is_new = false;
            row_get(&from, &row_group, &group);
            if (group.was_used)
                code = units_see(used, group.name, &is_new, error);
        }
    }
    return code;
}

enum walrus_code settings_list_groups(struct router *router, const struct query *list, enum barrier_reason reason,
                                      struct walrus_error *error)
{
    struct gathering directory = {router, list, reason, .wanted[DIRECTORY_SHARD] = true};
    struct gathering shards = {router, list, reason, .is_hasty = true};
    void *seen = NULL;
    void *used = NULL;
    bool has_ended = false;
    enum walrus_code code = gather_all(&shards, error);
    if (code == WALRUS_OK)
        code = gather(&directory, error);
    if (code == WALRUS_OK)
        code = gather_failure(&directory, WALRUS_OK, error);
    if (code == WALRUS_OK)
        code = find_used(&shards, &used, error);
    for (size_t i = 0; code == WALRUS_OK && i <= shards.count; i++) {
        struct wire_reader from = rows_of(i == 0 ? directory.answers : &shards.answers[i - 1]);
        while (code == WALRUS_OK && !has_ended && from.left > 0) {
            struct walrus_group_info group;
            bool is_new = false;
            row_get(&from, &row_group, &group);
            give_id(&group, group.name, i > 0);
            group.was_used |= units_have_seen(used, group.name);
            code = units_see(&seen, group.name, &is_new, error);
            has_ended = is_new && list->visit(&group, list->context) != 0;
        }
    }
    units_forget(seen);
    units_forget(used);
    gather_free(&directory);
    gather_free(&shards);
    return code;
}

/* ---- changes ---- */

/* WALRUS_E_NOT_FOUND, with `error` as it was, unless the group is a temporary one. */
static enum walrus_code find_temporary(struct router *router, const char *name, struct walrus_group_info *group,
                                       struct walrus_error *error)
{
    const struct query find = {QUERY_GROUP_FIND, .name = name, .row = group};
    struct walrus_error own;
    enum walrus_code code = shard_ask(router, DIRECTORY_SHARD, &find, BARRIER_NAMES, &own);
    if (code == WALRUS_E_NOT_FOUND)
        return ask_shards(router, &find, BARRIER_NAMES, error);
    if (is_silence(code))
        *error = own;
    return is_silence(code) ? code : WALRUS_E_NOT_FOUND;
}

bool settings_spread_group(struct router *router, const char *group, uint64_t shard)
{
    struct walrus_group_info info;
    struct walrus_error ignored;
    struct route *directory;
    if (find_temporary(router, group, &info, &ignored) != WALRUS_OK)
        return false;
    enum walrus_code code =
        shard_submit(router, shard, &(struct mutation){.kind = MUTATION_OFFSETS_COMMIT, .name = group}, 0, &ignored);
    if (code != WALRUS_E_PERMISSION || !router->config.is_remote)
        return code == WALRUS_OK;
    /* A read-only credential may look at a group's cursors, but may not commit. */
    if (route_enter(&router->shards[DIRECTORY_SHARD], USE_READ, &directory, &ignored) != WALRUS_OK)
        return false;
    code = directory_spread(directory->service, group, shard, &ignored);
    route_leave(directory, USE_READ);
    return code == WALRUS_OK;
}

bool router_spread_group(struct service *router, const char *group, uint64_t shard)
{
    return settings_spread_group(router->own, group, shard);
}

/* A shard that returns serves its workers before it has caught up with the directory, so the order is not sure yet. */
static enum walrus_code check_ordered(const struct gathering *shards, struct walrus_error *error)
{
    for (size_t i = 0; i < shards->count; i++) {
        if (is_silence(shards->answers[i].code))
            return service_fail(error, WALRUS_E_IO, EIO,
                                "group '%s' is ordered, but shard %u is unavailable and may start jobs out of order "
                                "when it returns; keep the workers stopped until 'group config --ordered' succeeds",
                                shards->mutation->name, (unsigned)shards->answers[i].shard);
    }
    return gather_failure(shards, WALRUS_E_NOT_FOUND, error); /* such a shard gets the group with its settings */
}

static enum walrus_code change_everywhere(struct router *router, struct mutation change, struct walrus_error *error)
{
    struct gathering shards = {router, .mutation = &change, .is_hasty = true};
    struct walrus_error ignored;
    change.ticket = TICKET_FOR_SETTINGS;
    enum walrus_code code = shard_submit(router, DIRECTORY_SHARD, &change, change.ticket, error);
    if (code == WALRUS_OK && change.kind == MUTATION_GROUP_SET_ORDERED && change.flags != 0) {
        code = gather_all(&shards, error);
        if (code == WALRUS_OK)
            code = check_ordered(&shards, error);
    } else if (code == WALRUS_OK) {
        (void)gather_all(&shards, &ignored);
    }
    gather_free(&shards);
    return code;
}

enum walrus_code settings_change(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    if (mutation_get_total(mutation) != 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "a cluster with shards cannot have a total for the whole log, because no node has all "
                            "topics; set it on directories");
    struct walrus_group_info group = {0};
    bool names_group = mutation->name != NULL && mutation->kind != MUTATION_SET_ATTRIBUTES;
    enum walrus_code code = names_group ? find_temporary(router, mutation->name, &group, error) : WALRUS_E_NOT_FOUND;
    if (code == WALRUS_OK && mutation->kind == MUTATION_GROUP_CREATE)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "group '%s' already exists", mutation->name);
    if (code == WALRUS_OK)
        code = change_everywhere(router,
                                 (struct mutation){.kind = MUTATION_GROUP_CREATE,
                                                   .name = mutation->name,
                                                   .has_consistency = !group.consistency_inherited,
                                                   .consistency = group.consistency},
                                 error);
    /* A temporary group is a reader by its origin, but the copies that were just created are not. */
    if (group.is_temporary && (code == WALRUS_OK || code == WALRUS_E_EXISTS)) {
        const struct mutation reads = {MUTATION_GROUP_SET_RULE, .name = mutation->name, .id = GROUP_READER,
                                       .sequence = 1};
        code = change_everywhere(router, reads, error);
    }
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND && code != WALRUS_E_VERSION)
        return code;
    return change_everywhere(router, *mutation, error);
}

static enum walrus_code delete_on_shards(struct gathering *shards, bool *was_there, struct walrus_error *error)
{
    enum walrus_code code = gather_all(shards, error);
    for (size_t i = 0; i < shards->count; i++)
        *was_there |= shards->answers[i].code == WALRUS_OK;
    if (code == WALRUS_OK)
        code = gather_failure(shards, WALRUS_E_NOT_FOUND, error);
    gather_free(shards);
    return code;
}

/*
 * Nobody finishes a deletion for a shard that missed it, so all must answer first. The second round removes the copies
 * that the directory's leader made meanwhile.
 */
enum walrus_code settings_delete_group(struct router *router, const struct mutation *deletion,
                                       struct walrus_error *error)
{
    struct mutation own = *deletion;
    struct gathering check = {router, &(struct query){QUERY_LOOKUP_CURRENT, .name = ""}, BARRIER_STRICT};
    struct gathering shards = {router, .mutation = &own};
    struct walrus_error missing = {0};
    bool was_there = false;
    own.ticket = TICKET_FOR_SETTINGS;
    enum walrus_code code = gather_all(&check, error);
    for (size_t i = 0; code == WALRUS_OK && i < check.count; i++) {
        if (check.answers[i].code != WALRUS_OK)
            code = service_fail(error, WALRUS_E_IO, EIO, "cannot delete a group while shard %u is unavailable",
                                (unsigned)check.answers[i].shard);
    }
    gather_free(&check);
    if (code == WALRUS_OK)
        code = delete_on_shards(&shards, &was_there, error);
    if (code != WALRUS_OK)
        return code;
    code = shard_submit(router, DIRECTORY_SHARD, &own, own.ticket, &missing);
    if (code == WALRUS_OK)
        return delete_on_shards(&shards, &was_there, error);
    *error = missing;
    return code == WALRUS_E_NOT_FOUND && was_there ? WALRUS_OK : code;
}

/* An unavailable shard gets the reservation when it is next extended. */
enum walrus_code settings_reserve_group(struct router *router, const struct mutation *reserve,
                                        struct walrus_error *error)
{
    struct mutation own = *reserve;
    struct gathering shards = {router, .mutation = &own, .is_hasty = true};
    struct walrus_error ignored;
    enum walrus_code code = shard_submit(router, DIRECTORY_SHARD, reserve, 0, error);
    if (code != WALRUS_OK)
        return code;
    code = gather_all(&shards, error);
    for (size_t i = 0; code == WALRUS_OK && i < shards.count; i++) {
        if (shards.answers[i].code != WALRUS_OK && !is_silence(shards.answers[i].code))
            code = answer_failure(&shards.answers[i], error);
    }
    if (code == WALRUS_E_BUSY && own.lease_ms != 0) {
        own.lease_ms = 0;
        shards.wanted[DIRECTORY_SHARD] = true;
        (void)gather(&shards, &ignored);
    }
    gather_free(&shards);
    return code;
}

/* A new coordinator has reserved no group yet, so ending a reservation only raises each shard's epoch. */
enum walrus_code settings_announce_broker(struct router *router, const struct mutation *announcement,
                                          struct walrus_error *error)
{
    struct mutation own = *announcement;
    struct mutation fence = {.kind = MUTATION_GROUP_RESERVE, .name = "default"};
    struct gathering shards = {router, .mutation = &fence, .is_hasty = true};
    struct walrus_error ignored;
    own.result.number = &fence.sequence;
    enum walrus_code code = shard_submit(router, DIRECTORY_SHARD, &own, 0, error);
    if (code == WALRUS_OK && fence.sequence != 0 && atomic_exchange(&router->epoch, fence.sequence) != fence.sequence)
        (void)gather_all(&shards, &ignored);
    if (code == WALRUS_OK && announcement->result.number != NULL)
        *announcement->result.number = fence.sequence;
    gather_free(&shards);
    return code;
}
