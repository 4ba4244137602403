#include "network/cluster/shards/directory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/base/invariant.h"
#include "service/core/rows.h"
#include "network/remote/router/router.h"

#define NAMES "names"
#define PARTITIONS "partitions"
#define SKIPPED "skipped"
#define PATH_BYTES (sizeof PARTITIONS + UNIT_BYTES)
#define ATTEMPTS_MAX 8
/* Below this size, the number of names matters more than the bytes. */
#define SMALL_SHARD_BYTES ((double)(256 << 20))

/* ---- the map ---- */

static void path_of(const char *unit, char path[PATH_BYTES])
{
    (void)snprintf(path, PATH_BYTES, "%s/%s", strchr(unit, '/') != NULL ? PARTITIONS : NAMES, unit);
}

enum walrus_code directory_get(struct service *directory, const char *unit, struct assignment *assignment,
                               enum read_mode mode, struct walrus_error *error)
{
    char path[PATH_BYTES];
    struct walrus_node entry;
    path_of(unit, path);
    enum walrus_code code = service_lookup_with(directory, path, &entry, mode, error);
    if (code == WALRUS_OK)
        *assignment = (struct assignment){entry.attributes.uid, entry.id, strchr(unit, '/') != NULL};
    return code == WALRUS_E_NOT_FOUND ? service_fail(error, code, ENOENT, "'%s' does not exist", unit) : code;
}

static enum walrus_code create(struct service *directory, const char *path, uint64_t shard, uint64_t least_ticket,
                               struct walrus_error *error)
{
    struct mutation create = {.kind = MUTATION_NAMESPACE_CREATE,
                              .name = path,
                              .stamp.first_id = least_ticket,
                              .has_settings = true,
                              .settings.attributes = {.mode = 0700, .uid = (uint32_t)shard}};
    return service_submit(directory, &create, error);
}

enum walrus_code directory_put(struct service *directory, const char *unit, uint64_t shard, uint64_t least_ticket,
                               struct walrus_error *error)
{
    char path[PATH_BYTES];
    path_of(unit, path);
    enum walrus_code code = create(directory, path, shard, least_ticket, error);
    for (unsigned attempt = 0; code == WALRUS_E_NOT_FOUND && attempt < ATTEMPTS_MAX; attempt++) {
        for (char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
            *slash = '\0';
            (void)create(directory, path, DIRECTORY_SHARD, 0, NULL);
            *slash = '/';
        }
        code = create(directory, path, shard, least_ticket, error);
    }
    return code;
}

static enum walrus_code ask_to_retire(struct service *shard, const char *unit, uint64_t ticket, uint64_t *least_ticket,
                                      struct walrus_error *error)
{
    struct mutation retire = {.kind = MUTATION_RETIRE, .name = unit, .ticket = ticket};
    retire.result.number = least_ticket;
    return service_submit(shard, &retire, error);
}

enum walrus_code directory_retire(struct service *directory, struct service *shard, const char *unit, uint64_t ticket,
                                  uint64_t *least_ticket, struct walrus_error *error)
{
    char path[PATH_BYTES];
    /* A removal with the id 0 would match any assignment of the unit, also a newer one that is in use. */
    INVARIANT(ticket != 0);
    path_of(unit, path);
    /*
     * The shard goes first. Once it has retired the ticket, no delayed request can create the unit there. Only then may
     * the directory give the name to another shard.
     */
    enum walrus_code code = ask_to_retire(shard, unit, ticket, least_ticket, error);
    if (code != WALRUS_OK)
        return code;
    /* Another node may have assigned the unit again meanwhile. The id limits the removal to the retired assignment. */
    code = service_submit(directory, &(struct mutation){.kind = MUTATION_NAMESPACE_REMOVE, .name = path, .id = ticket},
                          error);
    if (code == WALRUS_OK && strchr(unit, '/') != NULL) {
        *strrchr(path, '/') = '\0';
        (void)service_namespace_remove(directory, path, NULL); /* unless it has further partitions */
    }
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

struct listing {
    const char *topic;
    struct buffer *rows;
};

void directory_put_row(struct buffer *to, const struct assignment *assignment)
{
    wire_put_number(to, assignment->shard);
    wire_put_number(to, assignment->ticket);
    wire_put_number(to, assignment->is_partition);
}

static int put_row(const struct walrus_node *entry, void *context)
{
    const struct listing *listing = context;
    char unit[UNIT_BYTES];
    bool is_partition = listing->topic[0] != '\0';
    (void)snprintf(unit, sizeof unit, "%s%s%s", listing->topic, is_partition ? "/" : "", entry->name);
    row_put_text(listing->rows, unit);
    directory_put_row(listing->rows, &(struct assignment){entry->attributes.uid, entry->id, is_partition});
    return 0;
}

static enum walrus_code list_path(struct service *directory, const char *path, struct listing listing,
                                  enum read_mode mode, struct walrus_error *error)
{
    enum walrus_code code = service_list_with(directory, path, put_row, &listing, mode, error);
    if (code == WALRUS_OK && listing.rows->failed)
        return service_fail_memory(error, "list the names of the shards");
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

enum walrus_code directory_list_rows(struct service *directory, const char *topic, struct buffer *rows,
                                     enum read_mode mode, struct walrus_error *error)
{
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, topic[0] != '\0' ? PARTITIONS "/%s" : NAMES "%s", topic);
    return list_path(directory, path, (struct listing){topic, rows}, mode, error);
}

static bool next_row(struct wire_reader *rows, const char **unit, struct assignment *assignment)
{
    *unit = row_get_text(rows);
    assignment->shard = row_get_bounded(rows, SHARDS_MAX);
    assignment->ticket = wire_number(rows);
    assignment->is_partition = wire_number(rows) != 0;
    return !rows->failed;
}

enum walrus_code directory_walk(struct service *directory, assignment_visitor *visit, void *context,
                                enum read_mode mode, struct walrus_error *error)
{
    struct buffer topics = {0};
    struct buffer rows = {0};
    struct assignment assignment;
    const char *unit = NULL;
    enum walrus_code code = directory_list_rows(directory, "", &rows, mode, error);
    /* The first listing has passed the barrier for the others too. */
    if (code == WALRUS_OK)
        code = list_path(directory, PARTITIONS, (struct listing){"", &topics}, READ_STALE, error);
    for (struct wire_reader from = {topics.bytes, topics.length};
         code == WALRUS_OK && next_row(&from, &unit, &assignment);)
        code = directory_list_rows(directory, unit, &rows, READ_STALE, error);
    for (struct wire_reader from = {rows.bytes, rows.length};
         code == WALRUS_OK && next_row(&from, &unit, &assignment) && visit(unit, &assignment, context) == 0;) {
    }
    buffer_free(&topics);
    buffer_free(&rows);
    return code;
}

/* ---- ids that a restore has skipped ---- */

enum walrus_code directory_get_skipped_ids(struct service *directory, uint64_t shard, uint32_t *count,
                                           struct walrus_error *error)
{
    char path[PATH_BYTES];
    struct walrus_node entry;
    (void)snprintf(path, sizeof path, SKIPPED "/%" PRIu64, shard);
    enum walrus_code code = service_lookup(directory, path, &entry, error);
    *count = code == WALRUS_OK ? entry.attributes.uid : 0;
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

enum walrus_code directory_set_skipped_ids(struct service *directory, uint64_t shard, uint32_t count,
                                           struct walrus_error *error)
{
    char path[PATH_BYTES];
    const struct walrus_attributes attributes = {.mode = 0700, .uid = count};
    (void)snprintf(path, sizeof path, SKIPPED "/%" PRIu64, shard);
    enum walrus_code code = create(directory, SKIPPED, DIRECTORY_SHARD, 0, error);
    if (code == WALRUS_OK || code == WALRUS_E_EXISTS)
        code = service_namespace_create(directory, path, &attributes, error);
    return code == WALRUS_E_EXISTS ? service_set_attributes(directory, path, &attributes, error) : code;
}

/* ---- choosing a shard ---- */

static void hear_change(const struct mutation *mutation, void *context)
{
    struct name_counts *names = context;
    if (mutation->kind == MUTATION_NAMESPACE_REMOVE || mutation->kind == MUTATION_RELOADED)
        names->are_known = false;
    else if (mutation->kind == MUTATION_NAMESPACE_CREATE && mutation->settings.attributes.uid <= SHARDS_MAX)
        names->of_shard[mutation->settings.attributes.uid]++;
}

enum walrus_code directory_count_names(struct cluster_node *node, struct service *directory, struct walrus_error *error)
{
    node->names.are_known = false;
    return service_listen(directory, CHANGE_NAME | CHANGE_RELOAD, hear_change, &node->names, error);
}

static int count_unit(const char *unit, const struct assignment *assignment, void *counts)
{
    (void)unit;
    ((uint64_t *)counts)[assignment->shard]++;
    return 0;
}

static void count_names(struct cluster_node *node, struct service *directory)
{
    uint64_t counts[SHARDS_MAX + 1] = {0};
    pthread_mutex_lock(&node->names.mutex);
    if (!atomic_exchange(&node->names.are_known, true) &&
        directory_walk(directory, count_unit, counts, READ_STALE, NULL) == WALRUS_OK) {
        for (unsigned id = 0; id <= SHARDS_MAX; id++)
            node->names.of_shard[id] = counts[id];
    }
    pthread_mutex_unlock(&node->names.mutex);
}

static void count_siblings(struct service *directory, const char *unit, uint64_t counts[SHARDS_MAX + 1])
{
    char topic[UNIT_BYTES];
    struct buffer rows = {0};
    struct assignment assignment;
    (void)snprintf(topic, sizeof topic, "%.*s", (int)strcspn(unit, "/"), unit);
    if (strchr(unit, '/') != NULL)
        (void)directory_list_rows(directory, topic, &rows, READ_STALE, NULL);
    for (struct wire_reader from = {rows.bytes, rows.length}; next_row(&from, &unit, &assignment);)
        counts[assignment.shard]++;
    buffer_free(&rows);
}

/* Whether most of the shard's nodes answer and have room. */
static bool is_usable(const struct layout_shard *shard, const struct neighbors *neighbors)
{
    unsigned count = 0;
    for (unsigned i = 0; i < shard->wanted_count; i++) {
        int index = neighbors_find(neighbors, shard->wanted[i]);
        count += index >= 0 && neighbors->answers[index] && neighbors->room_bytes[index] > 0;
    }
    return 2 * count > shard->wanted_count;
}

/* The usable shard with the fewest partitions of the same topic, and then with the least data and fewest names. */
static uint64_t choose_shard(struct cluster_node *node, struct service *directory, const char *unit)
{
    uint64_t siblings[SHARDS_MAX + 1] = {0};
    struct neighbors neighbors;
    double all_names = 0;
    double all_bytes = 0;
    double best_cost = 0;
    uint64_t best = 0;
    count_names(node, directory);
    count_siblings(directory, unit, siblings);
    node_neighbors(node, &neighbors);
    pthread_mutex_lock(&node->mutex);
    const struct layout *layout = &node->layout;
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        all_names += (double)node->names.of_shard[id] + 1;
        all_bytes += (double)layout->shards[id].bytes + SMALL_SHARD_BYTES;
    }
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        const struct layout_shard *shard = &layout->shards[id];
        double cost = (is_usable(shard, &neighbors) ? 0 : 4.0 * WALRUS_PARTITIONS_MAX) + 2.0 * (double)siblings[id] +
                      (double)node->names.of_shard[id] / all_names + (double)shard->bytes / all_bytes;
        if (shard->takes_names && (best == 0 || cost < best_cost)) {
            best = id;
            best_cost = cost;
        }
    }
    pthread_mutex_unlock(&node->mutex);
    return best != 0 ? best : FIRST_SHARD;
}

/* ---- assigning ---- */

enum walrus_code directory_look_on(struct cluster_node *node, uint64_t shard, const char *name,
                                   struct walrus_node *found, enum read_mode mode, struct walrus_error *error)
{
    struct service *service = NULL;
    enum walrus_code code = router_enter(node->router, shard, &service, error);
    if (code != WALRUS_OK)
        return code;
    code = service_lookup_with(service, name, found, mode, error);
    router_leave(node->router, shard, service);
    return code;
}

/* A plain namespace can become a partitioned topic. The topics in it then stay where they are. */
static enum walrus_code find_at_home(struct cluster_node *node, const char *unit, uint64_t *shard,
                                     struct walrus_error *error)
{
    char topic[UNIT_BYTES];
    struct assignment home = {0};
    struct service *service = NULL;
    (void)snprintf(topic, sizeof topic, "%.*s", (int)strcspn(unit, "/"), unit);
    enum walrus_code code = directory_get(node->directory->service, topic, &home, READ_FRESH, error);
    if (code == WALRUS_OK)
        code = router_enter(node->router, home.shard, &service, error);
    if (code != WALRUS_OK)
        return code;
    /*
     * The shard refuses a retirement while it holds the unit, live or deleted, so this asks whether it does. A success
     * retires only the lowest ticket, which is harmless.
     */
    code = ask_to_retire(service, unit, TICKET_FOR_SETTINGS, NULL, error);
    router_leave(node->router, home.shard, service);
    if (code == WALRUS_E_BUSY)
        *shard = home.shard;
    return code == WALRUS_E_BUSY ? WALRUS_OK : code;
}

static enum walrus_code renew(struct cluster_node *node, const char *unit, const struct assignment *old,
                              uint64_t *least_ticket, struct walrus_error *error)
{
    struct service *shard = NULL;
    enum walrus_code code = router_enter(node->router, old->shard, &shard, error);
    if (code != WALRUS_OK)
        return code;
    code = directory_retire(node->directory->service, shard, unit, old->ticket, least_ticket, error);
    router_leave(node->router, old->shard, shard);
    return code;
}

static enum walrus_code assign_anew(struct cluster_node *node, const struct assignment_wish *wish,
                                    uint64_t least_ticket, struct walrus_error *error)
{
    struct service *directory = node->directory->service;
    uint64_t shard = wish->shard;
    enum walrus_code code = strchr(wish->unit, '/') != NULL ? find_at_home(node, wish->unit, &shard, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    shard = shard != 0 ? shard : choose_shard(node, directory, wish->unit);
    /* Counted meanwhile, so that names that are created at the same time spread too. */
    node->names.of_shard[shard]++;
    code = directory_put(directory, wish->unit, shard, least_ticket, error);
    if (atomic_fetch_sub(&node->names.of_shard[shard], 1) == 0) {
        node->names.of_shard[shard] = 0;
        node->names.are_known = false;
    }
    return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
}

enum walrus_code directory_settle(struct cluster_node *node, const struct assignment_wish *wish,
                                  struct assignment *assignment, struct walrus_error *error)
{
    struct assignment_wish next = *wish;
    uint64_t least_ticket = 0;
    for (unsigned attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        enum walrus_code code = directory_get(node->directory->service, wish->unit, assignment, READ_FRESH, error);
        if (code == WALRUS_OK && assignment->ticket != wish->old_ticket)
            return code;
        /* A new ticket is for the same shard, because a batch or `topic create --with` may rely on that place. */
        if (code == WALRUS_OK && wish->shard == 0)
            next.shard = assignment->shard;
        if (code == WALRUS_OK)
            code = renew(node, wish->unit, assignment, &least_ticket, error);
        else if (code == WALRUS_E_NOT_FOUND)
            code = assign_anew(node, &next, least_ticket, error);
        if (code != WALRUS_OK)
            return code == WALRUS_E_BUSY ? WALRUS_OK : code;
    }
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "cannot find a shard for '%s'; try again", wish->unit);
}
