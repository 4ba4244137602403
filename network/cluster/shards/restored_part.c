#include "network/cluster/shards/restored_part.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/registration.h"
#include "network/cluster/shards/restored_names.h"

#define PROBE_GROUP "walrus-probe-5d1c7e40"
#define NO_UNIT WALRUS_TRANSIT_NAMESPACE "/none"
#define SHARD_IDS ((uint64_t)1 << SHARD_ID_BITS)
/* A restore skips this fraction of the unused ids: about four million at first, and never all of them. */
#define SKIP_DIVISOR 64

enum walrus_code restored_part_check(struct cluster_node *node, const struct cluster_config *config,
                                     const struct layout_shard *place, struct backup_part *part,
                                     struct walrus_error *error)
{
    const char *folder = config->log.data_dir;
    pthread_mutex_lock(&node->mutex);
    uint64_t cluster_id = node->layout.cluster_id;
    pthread_mutex_unlock(&node->mutex);
    enum walrus_code code = backup_part_check(folder, config->order.shard_id, part, error);
    if (code != WALRUS_OK)
        return code;
    if (part->cluster_id != 0 && part->cluster_id != cluster_id)
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "'%s' is from a backup of another cluster: %016" PRIx64 ", not %016" PRIx64, folder,
                            part->cluster_id, cluster_id);
    if (part->backup_id != 0 && place->backup_id != 0 && part->backup_id != place->backup_id)
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "'%s' is from another backup than shard 0: %016" PRIx64 ", not %016" PRIx64, folder,
                            part->backup_id, place->backup_id);
    return WALRUS_OK;
}

/* ---- ids ---- */

/* Uses up the log's next id that is at least `least`. Groups and names share their ids, and no group is a unit. */
static enum walrus_code take_id(struct walrus_log *log, uint64_t least, uint64_t *id, struct walrus_error *error)
{
    const struct walrus_stamp stamp = {.first_id = least, .uid = geteuid(), .gid = getegid()};
    struct walrus_group_info group = {0};
    (void)walrus_group_delete(log, PROBE_GROUP, NULL); /* of an interrupted attempt */
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    enum walrus_code code = walrus_group_create(log, PROBE_GROUP, NULL, error);
    (void)walrus_stamp_use(before);
    if (code == WALRUS_OK)
        code = walrus_group_find(log, PROBE_GROUP, &group, NULL, error);
    *id = group.id;
    return code == WALRUS_OK ? walrus_group_delete(log, PROBE_GROUP, error) : code;
}

static uint32_t count_after_skip(uint64_t used)
{
    return (uint32_t)(used + (SHARD_IDS - used) / SKIP_DIVISOR);
}

/*
 * The lost shard gave out ids after the backup, and open handles and inode numbers still have them. A new topic must
 * not get one. The directory remembers the last skip, because the same backup may be restored again.
 */
static enum walrus_code skip_ids(struct cluster_node *node, const struct cluster_config *config, struct walrus_log *log,
                                 bool *has_skipped, uint64_t *last_id, struct walrus_error *error)
{
    const uint64_t shard = config->order.shard_id;
    const uint64_t first_id = (shard - FIRST_SHARD) * SHARD_IDS;
    uint32_t skipped = 0;
    enum walrus_code code = directory_get_skipped_ids(node->directory->service, shard, &skipped, error);
    if (code == WALRUS_OK)
        code = take_id(log, first_id + skipped, last_id, error);
    if (code == WALRUS_OK && *last_id - first_id >= SHARD_IDS)
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "'%s' holds the part of shard %" PRIu64 ", not of shard %" PRIu64, config->log.data_dir,
                            FIRST_SHARD + *last_id / SHARD_IDS, shard);
    if (code != WALRUS_OK || *has_skipped)
        return code;
    skipped = count_after_skip(*last_id - first_id);
    code = directory_set_skipped_ids(node->directory->service, shard, skipped, error);
    *has_skipped = code == WALRUS_OK;
    return code == WALRUS_OK ? take_id(log, first_id + skipped, last_id, error) : code;
}

static enum walrus_code remove_probe(struct service *shard, struct walrus_error *error)
{
    struct mutation remove = {MUTATION_GROUP_DELETE, .name = PROBE_GROUP, .ticket = TICKET_FOR_SETTINGS};
    return service_submit(shard, &remove, error);
}

/* As take_id(), in a running shard. */
static enum walrus_code take_replicated_id(struct service *shard, uint64_t least, uint64_t *id,
                                           struct walrus_error *error)
{
    struct mutation create = {MUTATION_GROUP_CREATE, .name = PROBE_GROUP, .ticket = TICKET_FOR_SETTINGS,
                              .stamp.first_id = least};
    struct walrus_group_info group = {0};
    (void)remove_probe(shard, NULL);
    enum walrus_code code = service_submit(shard, &create, error);
    if (code == WALRUS_OK)
        code = service_group_find(shard, PROBE_GROUP, &group, error);
    *id = group.id;
    return code == WALRUS_OK ? remove_probe(shard, error) : code;
}

enum walrus_code restored_part_skip_ids(struct cluster_node *node, struct replica *replica, struct walrus_error *error)
{
    struct service *directory = node->directory->service;
    const uint64_t first_id = (replica->id - FIRST_SHARD) * SHARD_IDS;
    uint64_t last_id = 0;
    uint32_t skipped = 0;
    enum walrus_code code = directory_get_skipped_ids(directory, replica->id, &skipped, error);
    if (code == WALRUS_OK)
        code = take_replicated_id(replica->service, first_id + skipped, &last_id, error);
    if (code != WALRUS_OK)
        return code;
    skipped = count_after_skip(last_id - first_id);
    code = directory_set_skipped_ids(directory, replica->id, skipped, error);
    return code == WALRUS_OK ? take_replicated_id(replica->service, first_id + skipped, &last_id, error) : code;
}

/* ---- groups ---- */

struct group_check {
    struct service *directory;
    struct walrus_log *log;
    uint64_t last_group;
    enum walrus_code code;
    struct walrus_error *error;
};

/* The directory never has a temporary group, so it cannot tell whether one was deleted. */
static int drop_if_deleted(const struct walrus_group_info *group, void *context)
{
    struct group_check *check = context;
    struct walrus_group_info current;
    if (group->id == 0 || group->is_temporary)
        return 0;
    check->code = service_group_find(check->directory, group->name, &current, check->error);
    /*
     * A group of that name with a higher id was created after the backup. It must not inherit the old cursors, or it
     * would skip the entries that the deleted group had read.
     */
    bool has_successor = check->code == WALRUS_OK && current.id > check->last_group;
    if (check->code == WALRUS_E_NOT_FOUND || has_successor) {
        say(SAY_INFO, "the group '%s' was deleted after the backup, so its cursors are not restored", group->name);
        check->code = walrus_group_delete(check->log, group->name, check->error);
    }
    return check->code != WALRUS_OK;
}

static enum walrus_code drop_deleted_groups(struct group_check check)
{
    enum walrus_code code = walrus_group_list(check.log, drop_if_deleted, &check, check.error);
    return code != WALRUS_OK ? code : check.code;
}

/* ---- the whole ---- */

/* As a replica, the log frees nothing by this machine's clock, and keeps every topic that is unlinked. */
static enum walrus_code open_log(const struct cluster_config *config, struct walrus_log **log,
                                 struct walrus_error *error)
{
    struct walrus_options options = config->log;
    options.access = WALRUS_READ_WRITE;
    options.create = true;
    options.journal_bytes = 0;
    return walrus_open_replica(&options, log, error);
}

enum walrus_code restored_part_prepare(struct cluster_node *node, const struct cluster_config *config,
                                       const struct layout_shard *place, bool has_log, bool *has_skipped_ids,
                                       struct walrus_error *error)
{
    const uint64_t shard = config->order.shard_id;
    struct backup_part part = {.last_group = UINT64_MAX};
    struct walrus_log *log = NULL;
    struct node_files files;
    uint64_t last_id = 0;
    enum walrus_code code = node_files_open(&files, node->dir, shard, config->log.data_dir, error);
    if (code == WALRUS_OK && has_log)
        code = restored_part_check(node, config, place, &part, error);
    if (code == WALRUS_OK)
        code = registration_await(node, error);
    if (code == WALRUS_OK)
        code = open_log(config, &log, error);
    if (code == WALRUS_OK)
        code = skip_ids(node, config, log, has_skipped_ids, &last_id, error);
    /*
     * The next steps delete groups and rename topics by the word of the directory. That is right only for a shard
     * without a Raft group, because nobody can retire its assignments meanwhile. The renaming also needs `last_id` to
     * tell which namespaces are new.
     */
    INVARIANT(place->group_id == 0);
    INVARIANT(code != WALRUS_OK || (*has_skipped_ids && last_id != 0));
    /* A part of the directory's own backup fits already, and must not wait for shards that are restored after it. */
    bool is_stale = part.backup_id == 0 || part.backup_id != place->backup_id;
    if (code == WALRUS_OK && is_stale)
        code =
            drop_deleted_groups((struct group_check){node->directory->service, log, part.last_group, WALRUS_OK, error});
    if (code == WALRUS_OK && is_stale)
        code = restored_names_settle(node, shard, log, last_id, error);
    if (log != NULL) {
        enum walrus_code closed = walrus_close(log, code == WALRUS_OK ? error : NULL);
        code = code != WALRUS_OK ? code : closed;
    }
    node_files_close(&files);
    return code;
}

static int note_ticket(const char *unit, const struct assignment *assignment, void *context)
{
    uint64_t *newest = context;
    (void)unit;
    if (assignment->ticket > *newest)
        *newest = assignment->ticket;
    return 0;
}

enum walrus_code restored_part_raise_floor(struct cluster_node *node, struct replica *replica,
                                           struct walrus_error *error)
{
    struct mutation retire = {.kind = MUTATION_RETIRE, .name = NO_UNIT, .ticket = TICKET_FOR_SETTINGS};
    enum walrus_code code = directory_walk(node->directory->service, note_ticket, &retire.ticket, READ_FRESH, error);
    return code == WALRUS_OK ? service_submit(replica->service, &retire, error) : code;
}
