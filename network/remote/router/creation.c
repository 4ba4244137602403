/*
 * creation.c - gives a new name its shard, and creates, restores or renames a topic there.
 *
 * A name inside an existing plain namespace goes without a ticket, so the shard refuses it if that namespace has gone
 * or become a partitioned topic meanwhile. Any refusal of a ticket starts the whole creation again.
 */
#include "network/remote/router/router_state.h"

#include <stdio.h>
#include <stdlib.h>

#define ATTEMPTS_MAX 16

struct creation {
    struct router *router;
    struct mutation mutation;
    const char *name;
    uint64_t shard;      /* where it must be; 0: anywhere */
    uint64_t old_ticket; /* that a shard has refused */
    struct home home;
};

static enum walrus_code start_again(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_DELETED, EREMCHG, "the directory of the shards keeps changing; try again");
}

static enum walrus_code look_up(struct router *router, uint64_t shard, const char *name, struct walrus_error *error)
{
    struct walrus_node node;
    return shard_ask(router, shard, &(struct query){QUERY_LOOKUP, .name = name, .row = &node}, BARRIER_NAMES, error);
}

static enum walrus_code require_shard(const struct creation *creation, uint64_t shard, struct walrus_error *error)
{
    if (creation->shard == 0 || creation->shard == shard)
        return WALRUS_OK;
    const bool renames = mutation_renames(creation->mutation.kind);
    const char *verb = renames ? "rename" : "restore";
    const bool exists = look_up(creation->router, shard, creation->name, error) == WALRUS_OK;
    if (exists && creation->mutation.kind == MUTATION_TOPIC_REPLACE)
        return service_fail(error, WALRUS_E_INVALID, EXDEV,
                            "a topic of shard %u cannot replace '%.80s' on shard %u in one step; keep both topics in "
                            "one directory",
                            (unsigned)creation->shard, creation->name, (unsigned)shard);
    if (exists)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot %s the topic: '%s' exists", verb, creation->name);
    return service_fail(error, WALRUS_E_INVALID, EXDEV,
                        "cannot %s a topic of shard %u %s '%.80s', which belongs to shard %u; choose an unused "
                        "top-level name",
                        verb, (unsigned)creation->shard, renames ? "to" : "as", creation->name, (unsigned)shard);
}

static enum walrus_code assign(struct creation *creation, const char *unit, struct assignment *assignment,
                               struct walrus_error *error)
{
    struct assignment_wish wish = {unit, creation->shard, creation->old_ticket};
    enum walrus_code code = units_assign(creation->router, &wish, assignment, error);
    /* An assignment outlasts its name for a while. The other shard gives it up now if it holds nothing of the unit. */
    if (code == WALRUS_OK && mutation_renames(creation->mutation.kind) && assignment->shard != wish.shard) {
        wish.old_ticket = assignment->ticket;
        code = units_assign(creation->router, &wish, assignment, error);
    }
    if (code != WALRUS_OK)
        return code;
    creation->old_ticket = assignment->ticket;
    return require_shard(creation, assignment->shard, error);
}

static enum walrus_code submit_unit(struct creation *creation, const struct mutation *mutation,
                                    struct walrus_error *error)
{
    struct assignment assignment = {0};
    enum walrus_code code = assign(creation, creation->home.name, &assignment, error);
    return code == WALRUS_OK ? shard_submit(creation->router, assignment.shard, mutation, assignment.ticket, error)
                             : code;
}

static enum walrus_code submit_at_home(const struct creation *creation, struct walrus_error *error)
{
    enum walrus_code code = require_shard(creation, creation->home.shard, error);
    return code == WALRUS_OK ? shard_submit(creation->router, creation->home.shard, &creation->mutation, 0, error)
                             : code;
}

static bool names_partition(const struct home *home, const char *name)
{
    const char *number = name + strlen(home->name) + 1;
    size_t digits = strspn(number, "0123456789");
    return digits > 0 && digits < 10 && number[digits] == '\0' && (number[0] != '0' || digits == 1) &&
           strtoul(number, NULL, 10) < home->node.partitions;
}

static enum walrus_code submit_partition(struct creation *creation, struct walrus_error *error)
{
    struct router *router = creation->router;
    const struct home *home = &creation->home;
    struct mutation mutation = creation->mutation;
    struct assignment assignment = {0};
    struct walrus_error ignored;
    if (mutation.kind == MUTATION_NAMESPACE_CREATE || mutation_renames(mutation.kind) ||
        !names_partition(home, creation->name))
        return service_fail(error, WALRUS_E_INVALID, EPERM,
                            "'%s' is a partitioned topic, and holds only the topics 0 to %u", home->name,
                            home->node.partitions - 1);
    /* A plain namespace that got a count has its topics at home, without assignments. */
    enum walrus_code code = look_up(router, home->shard, creation->name, error);
    if (code != WALRUS_E_NOT_FOUND)
        return code == WALRUS_OK ? submit_at_home(creation, error) : code;
    code = assign(creation, creation->name, &assignment, error);
    if (code == WALRUS_OK && assignment.shard != home->shard)
        code = names_copy_home(router, home, &assignment, error);
    if (mutation.kind == MUTATION_TOPIC_CREATE)
        mutation.flags &= ~(uint32_t)WALRUS_CREATE_PARENTS;
    if (code == WALRUS_OK)
        code = shard_submit(router, assignment.shard, &mutation, assignment.ticket, error);
    if (code == WALRUS_OK && assignment.shard != home->shard)
        (void)names_keep_home(router, home, &ignored);
    /* The namespace was removed meanwhile. */
    return code == WALRUS_E_NOT_FOUND && mutation.kind == MUTATION_TOPIC_CREATE ? start_again(error) : code;
}

static enum walrus_code attempt(struct creation *creation, struct walrus_error *error)
{
    const struct mutation *mutation = &creation->mutation;
    struct home *home = &creation->home;
    if (!units_top(creation->name, home->name))
        return submit_unit(creation, mutation, error);
    enum walrus_code code = names_find_home(creation->router, creation->name, home, error);
    if (code != WALRUS_OK)
        return code;
    if (home->exists)
        return home->node.partitions != 0 ? submit_partition(creation, error) : submit_at_home(creation, error);
    if (mutation->kind == MUTATION_TOPIC_RESTORE)
        return submit_unit(creation, mutation, error);
    if (mutation->kind != MUTATION_TOPIC_CREATE || (mutation->flags & WALRUS_CREATE_PARENTS) == 0)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no namespace '%s'", home->name);
    /* By itself, because its ticket must not create a partition. */
    code = submit_unit(creation, &(struct mutation){.kind = MUTATION_NAMESPACE_CREATE, .name = home->name}, error);
    if (code != WALRUS_OK && code != WALRUS_E_EXISTS)
        return code;
    creation->old_ticket = 0;
    return start_again(error);
}

/* Finds the topic that a restore means, as the engine does: the last of that name, and rather one with entries. */
static enum walrus_code choose_deleted(struct creation *creation, char name[WALRUS_NAME_MAX + 1],
                                       struct walrus_error *error)
{
    struct mutation *restore = &creation->mutation;
    struct gathering owners = {creation->router, &(struct query){QUERY_DELETED}, BARRIER_NAMES};
    struct walrus_deleted_topic best = {0};
    if (restore->name == NULL && restore->id == 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot restore a topic: no name or id given");
    enum walrus_code code = names_want_owners(&owners, restore->name, restore->id, error);
    if (code == WALRUS_OK)
        code = gather(&owners, error);
    if (code == WALRUS_OK)
        code = gather_failure(&owners, WALRUS_OK, error);
    for (size_t i = 0; code == WALRUS_OK && i < owners.count; i++) {
        for (struct wire_reader from = rows_of(&owners.answers[i]); from.left > 0;) {
            struct walrus_deleted_topic topic;
            row_get(&from, &row_deleted, &topic);
            bool is_better = (topic.next_sequence > 0) != (best.next_sequence > 0)
                                 ? topic.next_sequence > 0
                                 : topic.deleted_ns >= best.deleted_ns;
            if (restore->id != 0 ? topic.id == restore->id : is_better && strcmp(topic.name, restore->name) == 0) {
                best = topic;
                creation->shard = owners.answers[i].shard;
                (void)snprintf(name, WALRUS_NAME_MAX + 1, "%s", topic.name);
            }
        }
    }
    gather_free(&owners);
    restore->id = best.id;
    creation->name = restore->other_name != NULL ? restore->other_name : name;
    return code == WALRUS_OK && best.id == 0 ? service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no such deleted topic")
                                             : code;
}

/* As the engine does, and before the new name is checked or assigned. */
static enum walrus_code check_renamed(struct router *router, const char *name, const struct walrus_node *node,
                                      struct walrus_error *error)
{
    struct home home = {0};
    if (node->partitions != 0)
        return service_fail(error, WALRUS_E_NOT_TOPIC, EISDIR, "rename '%s': a partitioned topic cannot be renamed",
                            name);
    if (node->kind != WALRUS_NODE_TOPIC)
        return service_fail(error, WALRUS_E_NOT_TOPIC, EISDIR,
                            "rename '%s': a namespace cannot be renamed; rename each of its topics instead", name);
    enum walrus_code code = units_top(name, home.name) ? names_find_home(router, name, &home, error) : WALRUS_OK;
    if (code == WALRUS_OK && home.node.partitions != 0)
        return service_fail(error, WALRUS_E_INVALID, EPERM, "rename '%s': a partition cannot be renamed", name);
    return code;
}

/* A topic stays on its shard, so the new name must belong there. */
static enum walrus_code choose_renamed(struct creation *creation, struct walrus_error *error)
{
    struct walrus_node node = {0};
    const struct query lookup = {QUERY_LOOKUP, .name = creation->mutation.name, .row = &node};
    creation->name = creation->mutation.other_name;
    enum walrus_code code = names_ask(creation->router, &lookup, BARRIER_NAMES, &creation->shard, error);
    return code == WALRUS_OK ? check_renamed(creation->router, lookup.name, &node, error) : code;
}

enum walrus_code creation_submit(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    char former_name[WALRUS_NAME_MAX + 1] = "";
    struct creation creation = {router, *mutation, mutation->name};
    enum walrus_code code = WALRUS_OK;
    if (mutation->kind == MUTATION_TOPIC_RESTORE)
        code = choose_deleted(&creation, former_name, error);
    else if (mutation_renames(mutation->kind))
        code = choose_renamed(&creation, error);
    if (code == WALRUS_OK)
        code = units_check_name(creation.name, error);
    if (code != WALRUS_OK)
        return code;
    int attempts = 0;
    do
        code = attempt(&creation, error);
    while (code == WALRUS_E_DELETED && error->system_errno == EREMCHG && ++attempts < ATTEMPTS_MAX);
    return code;
}

/* ---- names that belong together ---- */

struct company {
    uint64_t shard; /* 0: not known yet */
    const char *first;
};

/* Notes where the name is, and with `assigns` first gives it the company's shard if it has none. */
static enum walrus_code join(struct router *router, struct company *company, const char *name, bool assigns,
                             struct walrus_error *error)
{
    struct assignment assignment = {0};
    struct home home = {0};
    enum walrus_code code = units_check_name(name, error);
    if (code == WALRUS_OK && units_top(name, home.name))
        code = names_find_home(router, name, &home, error);
    bool is_partition = home.node.partitions != 0 && names_partition(&home, name) &&
                        look_up(router, home.shard, name, error) != WALRUS_OK;
    const struct assignment_wish wish = {is_partition ? name : home.name, company->shard};
    if (code == WALRUS_OK)
        code = assigns ? units_assign(router, &wish, &assignment, error)
                       : units_find(router, wish.unit, true, &assignment, error);
    if (!assigns && (code == WALRUS_E_NOT_FOUND || (code == WALRUS_OK && assignment.is_partition != is_partition)))
        return WALRUS_OK;
    if (code == WALRUS_OK && company->shard == 0)
        *company = (struct company){assignment.shard, name};
    if (code != WALRUS_OK || assignment.shard == company->shard)
        return code;
    return service_fail(error, WALRUS_E_INVALID, EXDEV, ACROSS_SHARDS_FORMAT, company->first, (unsigned)company->shard,
                        name, (unsigned)assignment.shard);
}

enum walrus_code creation_keep_together(struct router *router, char *const *names, size_t count,
                                        struct walrus_error *error)
{
    struct company company = {0};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < 2 * count; i++)
        code = join(router, &company, names[i % count], i >= count, error);
    return code;
}
