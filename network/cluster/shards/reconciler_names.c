/* reconciler_names.c - compares the names that a shard holds with those that the directory has assigned to it. */
#include "network/cluster/shards/reconciler.h"

#include <stdio.h>
#include <stdlib.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "service/base/invariant.h"
#include "network/cluster/shards/directory.h"

#define REGISTRARS 16 /* threads, so that the assignments of a conversion share Raft entries */

enum holding {
    HELD_DELETED_BELOW, /* a deleted topic has this prefix, which may be a partition */
    HELD_DELETED,       /* a deleted topic has this top-level name */
    HELD_LIVE,
    HELD_PARTITIONED, /* a namespace, which may be a copy of one on another shard */
};

struct unit {
    UT_hash_handle hh;
    enum holding holding;
    uint64_t id;
    uint64_t shard;      /* that the directory names, or 0 */
    bool has_partitions; /* some are assigned to this shard, and are held or new */
    char name[];
};

struct check {
    struct replica *directory;
    struct replica *replica;
    struct unit *units;
    const char *parent; /* that is being listed */
    uint64_t old_ticket;
    uint64_t newest_ticket;
    bool has_abandoned;
    bool has_removed_copies; /* remove_copies() has run */
    pthread_mutex_t mutex;   /* guards the rest while names are registered */
    struct unit *next;
    enum walrus_code code;
    struct walrus_error *error;
};

/* ---- what the shard holds ---- */

static struct unit *find_unit(const struct check *check, const char *name, size_t length)
{
    struct unit *unit = NULL;
    HASH_FIND(hh, check->units, name, length, unit);
    return unit;
}

static int add_unit(struct check *check, const char *name, size_t length, enum holding holding, uint64_t id)
{
    struct unit *unit = find_unit(check, name, length);
    if (unit == NULL && (unit = calloc(1, sizeof *unit + length + 1)) != NULL) {
        memcpy(unit->name, name, length);
        HASH_ADD_KEYPTR(hh, check->units, unit->name, length, unit);
        if (unit->hh.tbl == NULL) {
            free(unit);
            unit = NULL;
        }
    }
    if (unit == NULL) {
        check->code = service_fail_memory(check->error, "list the names of a shard");
    } else if (holding >= unit->holding) {
        unit->holding = holding;
        unit->id = id;
    }
    return unit == NULL;
}

static int add_live(const struct walrus_node *node, void *context)
{
    struct check *check = context;
    char name[WALRUS_NAME_MAX + 1];
    bool is_top = check->parent[0] == '\0';
    int length = snprintf(name, sizeof name, "%s%s%s", check->parent, is_top ? "" : "/", node->name);
    return add_unit(check, name, (size_t)length, is_top && node->partitions != 0 ? HELD_PARTITIONED : HELD_LIVE,
                    node->id);
}

static int add_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    size_t length = strcspn(topic->name, "/");
    return add_unit(context, topic->name, length, HELD_DELETED, 0) ||
           (topic->name[length] != '\0' && add_unit(context, topic->name, strlen(topic->name), HELD_DELETED_BELOW, 0));
}

static void keep_failure(struct check *check, enum walrus_code code)
{
    check->code = check->code != WALRUS_OK ? check->code : code;
}

/* A topic that is deleted or restored meanwhile is in one of the three listings. The first passes the barrier. */
static void list_shard(struct check *check)
{
    struct service *service = check->replica->service;
    keep_failure(check, service_deleted_list(service, add_deleted, check, check->error));
    check->parent = "";
    keep_failure(check, service_list_with(service, "", add_live, check, READ_STALE, check->error));
    for (const struct unit *unit = check->units; unit != NULL && check->code == WALRUS_OK; unit = unit->hh.next) {
        check->parent = unit->name;
        enum walrus_code code = unit->holding == HELD_PARTITIONED
                                    ? service_list_with(service, unit->name, add_live, check, READ_STALE, check->error)
                                    : WALRUS_OK;
        keep_failure(check, code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code);
    }
    keep_failure(check, service_deleted_list_with(service, add_deleted, check, READ_STALE, check->error));
}

/* ---- what the directory says ---- */

/*
 * Whether the reconciler should retire an assignment. Only its own shard can tell that the unit is unused. A ticket
 * that is newer than the last round is spared, because its router is probably about to create the name and would have
 * to ask again. The listing may be out of date, so the shard checks again when it applies the retirement.
 */
static bool is_abandoned(const struct check *check, const char *name, const struct assignment *assignment)
{
    return assignment->shard == check->replica->id && assignment->ticket < check->old_ticket &&
           find_unit(check, name, strlen(name)) == NULL;
}

static int compare(const char *name, const struct assignment *assignment, void *context)
{
    struct check *check = context;
    struct unit *unit = find_unit(check, name, strlen(name));
    struct unit *topic = assignment->is_partition ? find_unit(check, name, strcspn(name, "/")) : NULL;
    check->newest_ticket = assignment->ticket > check->newest_ticket ? assignment->ticket : check->newest_ticket;
    if (unit != NULL)
        unit->shard = assignment->shard;
    if (is_abandoned(check, name, assignment))
        check->has_abandoned = true;
    else if (topic != NULL && assignment->shard == check->replica->id)
        topic->has_partitions = true;
    return 0;
}

static int retire_if_abandoned(const char *name, const struct assignment *assignment, void *context)
{
    struct check *check = context;
    if (!is_abandoned(check, name, assignment))
        return 0;
    /* This shard would agree to retire another shard's name, and the directory would forget where that name is. */
    INVARIANT(assignment->shard == check->replica->id);
    /* A copy of a partitioned topic's namespace must go before the assignments that lead to it. */
    INVARIANT(check->has_removed_copies);
    enum walrus_code code = directory_retire(check->directory->service, check->replica->service, name,
                                             assignment->ticket, NULL, check->error);
    keep_failure(check, code == WALRUS_E_BUSY ? WALRUS_OK : code);
    return check->code != WALRUS_OK;
}

/*
 * The removal of a partitioned topic finds the copies of its namespace by the assignments of its partitions. So a copy
 * must go before the last of these does. An empty copy without any assignment would bring a removed topic back.
 */
static void remove_copies(struct check *check, bool converts)
{
    for (struct unit *unit = check->units; unit != NULL && check->code == WALRUS_OK; unit = unit->hh.next) {
        struct mutation remove = {.kind = MUTATION_NAMESPACE_REMOVE, .name = unit->name, .id = unit->id};
        /* During the conversion the directory has no assignments yet, so a topic's home would look like a copy. */
        if (converts || unit->holding != HELD_PARTITIONED)
            continue;
        bool is_home = unit->shard == check->replica->id;
        if (is_home || unit->has_partitions)
            continue;
        /* A removal with the id 0 would also match a namespace that got this name after the listing. */
        INVARIANT(unit->id != 0);
        enum walrus_code code = service_submit(check->replica->service, &remove, check->error);
        if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED)
            unit->holding = HELD_DELETED_BELOW;
        else if (code != WALRUS_E_NOT_EMPTY)
            keep_failure(check, code);
    }
    check->has_removed_copies = true;
}

static bool lacks_assignment(const struct unit *unit)
{
    return unit->shard == 0 && unit->holding != HELD_DELETED_BELOW;
}

static void *register_units(void *argument)
{
    struct check *check = argument;
    struct walrus_error error;
    pthread_mutex_lock(&check->mutex);
    for (const struct unit *unit; check->code == WALRUS_OK && (unit = check->next) != NULL;) {
        check->next = unit->hh.next;
        if (!lacks_assignment(unit))
            continue;
        pthread_mutex_unlock(&check->mutex);
        enum walrus_code code = directory_put(check->directory->service, unit->name, check->replica->id, 0, &error);
        pthread_mutex_lock(&check->mutex);
        if (code != WALRUS_OK && code != WALRUS_E_EXISTS) {
            check->code = code;
            *check->error = error;
        }
    }
    pthread_mutex_unlock(&check->mutex);
    return NULL;
}

static void register_all(struct check *check)
{
    pthread_t threads[REGISTRARS];
    unsigned missing = 0;
    unsigned count = 0;
    for (const struct unit *unit = check->units; unit != NULL; unit = unit->hh.next)
        missing += lacks_assignment(unit);
    check->next = check->units;
    while (count < REGISTRARS && count + 1 < missing &&
           replica_start_thread(&threads[count], "walrus-names", register_units, check, NULL) == WALRUS_OK)
        count++;
    (void)register_units(check);
    while (count > 0)
        pthread_join(threads[--count], NULL);
}

/* A name that was deleted and assigned again since the listing is no stray, and must not be renamed. */
static bool still_holds(const struct check *check, const struct unit *unit)
{
    struct walrus_node node;
    return service_lookup(check->replica->service, unit->name, &node, NULL) == WALRUS_OK && node.id == unit->id;
}

/*
 * After a recovery from a lagging copy, the directory may name another shard for a unit. The unit comes back here if
 * that shard holds nothing of it. Otherwise it is set aside. Nothing of it is deleted.
 */
static enum walrus_code settle_stray(struct cluster_node *node, const struct check *check, const struct unit *unit)
{
    struct assignment_wish wish = {unit->name, check->replica->id};
    struct assignment now = {0};
    struct layout_shard place;
    struct walrus_node other;
    enum walrus_code code = directory_get(check->directory->service, unit->name, &now, READ_FRESH, check->error);
    if (code != WALRUS_OK || now.shard == wish.shard || !still_holds(check, unit))
        return code;
    wish.old_ticket = now.ticket;
    bool is_missing = node_place(node, now.shard, &place) && place.awaits_restore;
    if (!is_missing)
        code = directory_settle(node, &wish, &now, check->error);
    /* The assignment of a partition can outlast its topic. The home may then have that partition. */
    if (code == WALRUS_OK && now.is_partition && now.shard != wish.shard)
        code = is_missing ? WALRUS_E_NOT_FOUND
                          : directory_look_on(node, now.shard, unit->name, &other, READ_FRESH, check->error);
    if (code != WALRUS_OK || now.shard == wish.shard || !still_holds(check, unit))
        return code;
    return reconciler_set_aside(node, check->replica, unit->name, check->error);
}

static void settle_strays(struct cluster_node *node, struct check *check)
{
    for (const struct unit *unit = check->units; unit != NULL && check->code == WALRUS_OK; unit = unit->hh.next) {
        if (unit->shard == 0 || unit->shard == check->replica->id || unit->holding != HELD_LIVE)
            continue;
        enum walrus_code code = settle_stray(node, check, unit);
        keep_failure(check, code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code);
    }
}

enum walrus_code reconciler_check_names(struct cluster_node *node, struct replica *replica, bool converts,
                                        uint64_t *old_ticket, struct walrus_error *error)
{
    struct replica *directory = node->directory;
    struct check check = {directory, replica, .old_ticket = *old_ticket, .mutex = PTHREAD_MUTEX_INITIALIZER,
                          .error = error};
    list_shard(&check);
    if (check.code == WALRUS_OK)
        keep_failure(&check, directory_walk(directory->service, compare, &check, READ_FRESH, error));
    remove_copies(&check, converts);
    if (check.code == WALRUS_OK && check.has_abandoned)
        keep_failure(&check, directory_walk(directory->service, retire_if_abandoned, &check, READ_FRESH, error));
    if (check.code == WALRUS_OK)
        register_all(&check);
    settle_strays(node, &check);
    if (check.code == WALRUS_OK)
        *old_ticket = check.newest_ticket + 1;
    struct unit *unit = check.units;
    HASH_CLEAR(hh, check.units);
    while (unit != NULL) {
        struct unit *next = unit->hh.next;
        free(unit);
        unit = next;
    }
    return check.code;
}
