/* partitions_restore.c - restores or purges what partitions_remove.c has left in undo. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/partitions/partitions.h"
#include "service/partitions/partitions_kept.h"
#include "service/partitions/partitions_private.h"
#include "service/core/backend.h"
#include "service/core/partition_guard.h"

/*
 * Chooses between the plain topics and the last partitioned one. An older partitioned topic is never chosen, because
 * the repeat of an interrupted call could not tell which of the two to continue.
 */
static bool prefers_plain(const struct kept *kept, bool has_directory)
{
    if (kept->count == 0 || kept->plain_ns == 0)
        return kept->count == 0;
    /* After an interruption, the partitions with entries may be those in the directory. */
    if (kept->is_used || has_directory)
        return kept->used_plain_ns > kept->partitioned_ns;
    return kept->used_plain_ns != 0 || kept->plain_ns > kept->partitioned_ns;
}

/* A shard gives out its ids in ascending order, so this needs no clock. */
static bool is_older_id(uint64_t id, uint64_t other)
{
    return id < other && id / SHARD_IDS == other / SHARD_IDS;
}

static bool is_older_than_a_kept_one(const struct kept *kept, const struct walrus_node *node)
{
    for (uint32_t i = 0; i < kept->count; i++) {
        if (is_older_id(node->id, kept->partitions[i].id))
            return true;
    }
    return false;
}

static bool is_newer_than_the_deletion(const struct kept *kept, const struct walrus_node *node)
{
    const struct kept_partition creation = {.id = node->id, .deleted_ns = node->created_ns};

    for (uint32_t i = 0; i < kept->count; i++) {
        if (kept->partitions[i].id != 0 && !went_before(&kept->partitions[i], &creation))
            return false;
    }
    return !is_older_than_a_kept_one(kept, node);
}

static bool is_restorable(const struct kept_partition *partition)
{
    return partition->id != 0 && !partition->is_stand_in;
}

enum presence { MISSING, STAND_IN, PRESENT };

/* The partitioned topic that a restore fills. An interrupted deletion or restore has left a part of it. */
struct target {
    struct partitions partitions; /* the count is 0 if there is none */
    struct walrus_node directory;
    bool is_being_restored;      /* a restore has created the directory, and has not finished */
    bool has_older_partition;    /* than the deletion; a restored one keeps its id and its time of creation */
    bool has_restored_partition; /* one that had its name before this directory existed */
    bool has_taken_place;        /* another partition stands where one that undo keeps belongs */
    enum presence presence[PARTITIONS_MAX];
};

static uint32_t count_of(const struct target *target, enum presence presence)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < target->partitions.count; i++)
        count += target->presence[i] == presence;
    return count;
}

/* False where the records cannot tell the kept partition from that of an older topic. */
static bool takes_place(const struct kept *kept, uint32_t index, const struct walrus_node *node)
{
    const struct kept_partition *partition = &kept->partitions[index];

    return index < kept->count && is_restorable(partition) && partition->id != node->id &&
           (partition->directory_ns != 0 || is_newer_than_the_deletion(kept, node));
}

static enum walrus_code read_presence(const struct kept *kept, struct target *target, uint32_t index,
                                      struct walrus_error *error)
{
    const struct partitions *partitions = &target->partitions;
    char name[WALRUS_NAME_MAX + 1];
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    struct walrus_node node;
    enum walrus_code code = service_lookup(partitions->service, partitions_name(partitions, index, name), &node, error);

    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    target->presence[index] = PRESENT;
    target->has_older_partition |= !is_newer_than_the_deletion(kept, &node);
    target->has_restored_partition |=
        went_before(&(struct kept_partition){.id = node.id, .deleted_ns = node.changed_ns},
                    &(struct kept_partition){.id = target->directory.id, .deleted_ns = target->directory.created_ns});
    if (node.attributes.mode != 0) {
        target->has_taken_place |= takes_place(kept, index, &node);
        return WALRUS_OK;
    }
    code = partitions_open(partitions, index, 0, &topic, error);
    if (code == WALRUS_OK)
        code = service_topic_info_current(topic, &info, error);
    if (code == WALRUS_OK && info.next_sequence == 0)
        target->presence[index] = STAND_IN;
    service_topic_close(topic);
    return code;
}

static void find_target(struct service *service, const char *name, struct target *target)
{
    struct walrus_node directory;

    *target = (struct target){.partitions = {.service = service, .name = name, .is_directory = true}};
    /* The restore itself reports a name that is taken, invalid or out of reach. */
    if (service_lookup(service, name, &directory, NULL) != WALRUS_OK || directory.partitions == 0 ||
        directory.partitions > PARTITIONS_MAX)
        return;
    target->partitions.count = directory.partitions;
    target->directory = directory;
    target->is_being_restored = (directory.attributes.mode & PARTITIONS_RESTORING) != 0;
}

static bool is_own_directory(const struct kept *kept, const struct target *target)
{
    return kept->directory_ns != 0 && kept->directory_ns == target->directory.created_ns;
}

/* The clock may have been set back, so it does not count if the target has only partitions that undo lacks. */
static bool is_older_than_the_deletion(const struct kept *kept, const struct target *target)
{
    const struct kept_partition creation = {.id = target->directory.id, .deleted_ns = target->directory.created_ns};
    bool fits = target->partitions.count == kept->full_count && count_of(target, PRESENT) > 0;

    for (uint32_t i = 0; fits && i < kept->count; i++)
        fits = target->presence[i] == MISSING || kept->partitions[i].id == 0;
    return is_older_than_a_kept_one(kept, &target->directory) ||
           (!fits && went_before(&creation, &kept->partitions[kept->count - 1]));
}

static bool is_another_topic(const struct kept *kept, const struct target *target)
{
    const bool is_renamed = strcmp(target->partitions.name, kept->name) != 0;
    const struct kept_partition *last = &kept->partitions[kept->count - 1];
    bool keeps_any = false;
    bool fits_an_older_topic = false;

    /* Only a restore can have begun the topic under another name. */
    if (is_renamed && (!target->is_being_restored || target->has_taken_place))
        return true;
    if (is_own_directory(kept, target))
        return false;
    if (kept->directory_ns != 0 && !target->is_being_restored)
        return true;
    if (is_dated_restore(&target->directory) &&
        (kept->has_target ||
         !may_have_lost_time(last->directory_count, last->deleted_ns, target->directory.created_ns)))
        return true;
    /* The records or the restore are undated. */
    if (is_renamed && is_older_than_the_deletion(kept, target))
        return true;
    if (target->has_older_partition || is_older_than_a_kept_one(kept, &target->directory))
        return false;
    for (uint32_t i = 0; i < kept->full_count; i++)
        keeps_any |= is_restorable(&kept->partitions[i]);
    for (uint32_t i = kept->full_count; i < target->partitions.count; i++)
        fits_an_older_topic |= target->presence[i] == MISSING && kept->has_index[i];
    /* If undo has lost all partitions, the new ones may come from an interrupted restore. */
    return (keeps_any && count_of(target, PRESENT) > 0) || target->partitions.count < kept->full_count ||
           fits_an_older_topic;
}

static enum walrus_code restore_directory(const struct kept *kept, struct target *target, struct walrus_error *error)
{
    struct walrus_attributes attributes = kept->partitions[kept->count - 1].attributes;

    for (uint32_t i = 0; i < kept->count && attributes.mode == 0; i++)
        attributes.mode = kept->partitions[i].attributes.mode;
    target->partitions.count = kept->full_count;
    return partitions_create_directory(target->partitions.service, target->partitions.name, kept->full_count,
                                       attributes, PARTITIONS_RESTORING, kept->directory_ns, error);
}

static enum walrus_code check_may_continue(const struct kept *kept, const struct target *target,
                                           struct walrus_error *error)
{
    if (count_of(target, MISSING) == 0)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot restore '%s': the topic '%s' exists", kept->name,
                            target->partitions.name);
    if (is_another_topic(kept, target) && target->is_being_restored)
        return service_fail(
            error, WALRUS_E_EXISTS, EEXIST,
            "cannot restore '%s': '%s' may be the unfinished restore of another topic; repeat that restore, or choose "
            "a new name with --as; otherwise restore the partitions one by one, then run `walrus topic grow`",
            kept->name, target->partitions.name);
    if (is_another_topic(kept, target))
        return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                            "cannot restore '%s': '%s' is another, incomplete topic; choose a new name with --as, or "
                            "complete it with `walrus topic grow`",
                            kept->name, target->partitions.name);
    return WALRUS_OK;
}

/* The partition stays missing if undo no longer keeps it. */
static enum walrus_code restore_partition(const struct kept *kept, struct target *target, uint32_t index,
                                          struct walrus_error *error)
{
    const struct partitions former = {.name = kept->name, .is_directory = true};
    const struct kept_partition *partition = &kept->partitions[index];
    char old_name[WALRUS_NAME_MAX + 1];
    char new_name[WALRUS_NAME_MAX + 1];

    if (target->presence[index] != MISSING || !is_restorable(partition))
        return WALRUS_OK;
    enum walrus_code code =
        service_topic_restore(target->partitions.service, partitions_name(&former, index, old_name), partition->id,
                              partitions_name(&target->partitions, index, new_name), error);
    if (code == WALRUS_OK)
        target->presence[index] = PRESENT;
    /* Another restore may have been faster. */
    return code == WALRUS_E_NOT_FOUND ? read_presence(kept, target, index, error) : code;
}

static void purge_stand_ins(const struct kept *kept, const struct target *target)
{
    const struct partitions former = {.name = kept->name, .is_directory = true};
    char name[WALRUS_NAME_MAX + 1];

    for (uint32_t i = 0; i < target->partitions.count; i++) {
        if (target->presence[i] == MISSING && kept->partitions[i].is_stand_in)
            (void)service_topic_purge(target->partitions.service, partitions_name(&former, i, name),
                                      kept->partitions[i].id, NULL, &(struct walrus_error){0});
    }
}

static enum walrus_code create_lost(const struct target *target, uint32_t *lost, struct walrus_error *error)
{
    const uint32_t count = target->partitions.count;
    uint32_t model_index = 0;
    enum walrus_code code = WALRUS_OK;

    while (model_index < count && target->presence[model_index] != PRESENT)
        model_index++;
    for (uint32_t i = 0; code == WALRUS_OK && i < count; i++) {
        if (target->presence[i] != PRESENT) {
            ++*lost;
            code = partitions_imitate(&target->partitions, i, model_index, error);
        }
    }
    return code;
}

static enum walrus_code restore_partitions(const struct kept *kept, struct target *target, uint32_t *lost,
                                           struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < target->partitions.count; i++)
        code = restore_partition(kept, target, i, error);
    if (code == WALRUS_OK)
        code = create_lost(target, lost, error);
    if (code != WALRUS_OK)
        return code;
    /* Until now, the stand-ins had to hide older partitions from the repeat of an interrupted call. */
    purge_stand_ins(kept, target);
    partitions_end_restore(&target->partitions);
    if (target->has_taken_place)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                            "restored '%s' in part: a partition was created again; `walrus topic ls --deleted` lists "
                            "the old one, which you can restore with --as",
                            kept->name);
    return WALRUS_OK;
}

/*
 * Finishes a dated restore that was interrupted after its last kept partition. Nothing tells the former name of that
 * topic any more, so under another name the caller may mean a topic that is not restored.
 */
static enum walrus_code finish_dated(const struct kept *kept, const struct target *target, uint32_t *lost,
                                     struct walrus_error *error)
{
    enum walrus_code code = create_lost(target, lost, error);

    if (code != WALRUS_OK)
        return code;
    partitions_end_restore(&target->partitions);
    if (strcmp(target->partitions.name, kept->name) == 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                        "'%s' exists, and its interrupted restore is now finished; undo no longer kept %" PRIu32
                        " of its partitions, so they are empty; for another topic, choose a new name with --as",
                        target->partitions.name, *lost);
}

/* Likewise for an undated one. If the name has changed, the gaps stay, because undo may keep their partitions. */
static enum walrus_code finish_without_undo(const struct kept *kept, struct target *target, uint32_t *lost,
                                            struct walrus_error *error)
{
    if (target->is_being_restored && !is_dated_restore(&target->directory) && target->has_restored_partition &&
        strcmp(target->partitions.name, kept->name) == 0)
        return restore_partitions(kept, target, lost, error);
    return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT,
                        "no restorable topic '%s'; if `walrus topic ls --deleted` lists the missing partitions of '%s' "
                        "under no other name, create them with `walrus topic grow`",
                        kept->name, target->partitions.name);
}

static bool is_on_several_shards(const struct kept *kept)
{
    uint64_t lowest = UINT64_MAX;
    uint64_t highest = 0;

    for (uint32_t i = 0; i < kept->full_count; i++) {
        if (is_restorable(&kept->partitions[i])) {
            lowest = MIN(lowest, kept->partitions[i].id / SHARD_IDS);
            highest = MAX(highest, kept->partitions[i].id / SHARD_IDS);
        }
    }
    return lowest < highest;
}

static enum walrus_code restore_kept(const struct kept *kept, struct target *target, const char *new_name,
                                     uint32_t *lost, struct walrus_error *error)
{
    const bool exists = target->partitions.count > 0;
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < target->partitions.count; i++)
        code = read_presence(kept, target, i, error);
    if (code != WALRUS_OK)
        return code;
    const bool has_gaps = count_of(target, MISSING) > 0;
    if (target->is_being_restored && !has_gaps)
        partitions_end_restore(&target->partitions);
    if (has_gaps && is_dated_restore(&target->directory) && kept->lacks_target)
        return finish_dated(kept, target, lost, error);
    if (has_gaps && kept->count == 0 && kept->plain_ns == 0)
        return finish_without_undo(kept, target, lost, error);
    if (!is_own_directory(kept, target) && prefers_plain(kept, exists))
        return service_topic_restore(target->partitions.service, kept->name, 0, new_name, error);
    /* A namespace is on one shard, so the restore would stop halfway. */
    if (strchr(kept->name, '/') == NULL && strchr(target->partitions.name, '/') != NULL && is_on_several_shards(kept))
        return service_fail(
            error, WALRUS_E_INVALID, EXDEV,
            "cannot restore '%s' into a namespace: its partitions are on several shards; choose a top-level name",
            kept->name);
    code = exists ? check_may_continue(kept, target, error) : restore_directory(kept, target, error);
    return code == WALRUS_OK ? restore_partitions(kept, target, lost, error) : code;
}

enum walrus_code partitions_restore(struct service *service, const char *name, const char *new_name, uint32_t *lost,
                                    struct walrus_error *error)
{
    struct target target;
    struct kept *kept;

    *lost = 0;
    find_target(service, new_name != NULL ? new_name : name, &target);
    enum walrus_code code = partitions_read_kept(service, name, &target.directory, &kept, error);
    if (code == WALRUS_OK)
        code = restore_kept(kept, &target, new_name, lost, error);
    free(kept);
    return code;
}

enum walrus_code partitions_purge(struct service *service, const char *name, uint64_t *purged,
                                  struct walrus_error *error)
{
    const struct partitions former = {.name = name, .is_directory = true};
    char partition[WALRUS_NAME_MAX + 1];
    struct kept *kept;
    enum walrus_code code = partitions_read_kept(service, name, &(struct walrus_node){0}, &kept, error);
    /* The topics of an ordinary namespace may have numbers for names. */
    bool has_partitions = code == WALRUS_OK && kept->count > 0 &&
                          partitions_find(service, name, &(struct partitions){0}, error) != WALRUS_E_NOT_TOPIC;

    *purged = 0;
    if (code == WALRUS_OK && (kept->plain_ns != 0 || !has_partitions))
        code = service_topic_purge(service, name, 0, purged, error);
    for (uint32_t i = 0; code == WALRUS_OK && has_partitions && i < PARTITIONS_MAX; i++) {
        uint64_t count = 0;

        if (kept->has_index[i])
            code = service_topic_purge(service, partitions_name(&former, i, partition), 0, &count, error);
        code = code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        *purged += count;
    }
    free(kept);
    return code;
}
