/*
 * partitions_kept.c - chooses the topic that a restore means, among the partitions that undo keeps under one name.
 *
 * The partitions of one topic have the same directory time on record. A restore gives that time to the new directory,
 * so its repeat and a later deletion recognize the topic. That needs no clock, because the times must only be equal.
 * Older versions and levels write undated records, and for those the times of the deletions must do.
 */
#include "service/partitions/partitions_kept.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/array.h"
#include "service/core/backend.h"

#define SHARD_RANGES 128U /* of ids, one for each shard that a cluster can have */

/* The partitions of all topics with one name. Those of one shard are in the order of their deletion. */
struct records {
    struct kept *kept;
    uint64_t target_ns;
    struct kept_partition *items;
    size_t count;
    size_t capacity;
    bool lacks_memory;
    const struct kept_partition *last_dated[SHARD_RANGES]; /* on each shard */
};

static int note_kept(const struct walrus_deleted_topic *topic, void *context)
{
    struct records *records = context;
    struct kept *kept = records->kept;
    size_t length;
    uint32_t index;
    const bool is_partition = partitions_parse_name(topic->name, &length, &index);

    kept->has_target |= topic->namespace_ns == records->target_ns;
    kept->lacks_target &=
        !is_partition || !may_have_lost_time(topic->partitions, topic->deleted_ns, records->target_ns);
    if (strcmp(topic->name, kept->name) == 0 && topic->deleted_ns > kept->plain_ns)
        kept->plain_ns = topic->deleted_ns;
    if (strcmp(topic->name, kept->name) == 0 && topic->next_sequence > 0 && topic->deleted_ns > kept->used_plain_ns)
        kept->used_plain_ns = topic->deleted_ns;
    if (!is_partition || length != strlen(kept->name) || memcmp(topic->name, kept->name, length) != 0)
        return 0;
    records->lacks_memory =
        !array_reserve(&records->items, &records->capacity, records->count + 1, sizeof *records->items);
    if (records->lacks_memory)
        return 1;
    kept->has_index[index] = true;
    records->items[records->count++] = (struct kept_partition){
        .id = topic->id,
        .index = index,
        .deleted_ns = topic->deleted_ns,
        .attributes = topic->attributes,
        .is_stand_in = topic->attributes.mode == 0 && topic->next_sequence == 0,
        .has_had_entries = topic->next_sequence > 0,
        .named_ns = topic->named_ns,
        .directory_ns = topic->namespace_ns,
        .directory_count = MIN(topic->partitions, PARTITIONS_MAX),
    };
    return 0;
}

static size_t shard_of(const struct kept_partition *partition)
{
    return partition->id / SHARD_IDS % SHARD_RANGES;
}

/* True if some shard has unlinked a partition of another topic after all of this one. */
static bool has_successor(const struct records *records, uint64_t directory_ns)
{
    for (size_t i = 0; i < records->count; i++) {
        const struct kept_partition *record = &records->items[i];

        if (record->directory_ns == directory_ns && records->last_dated[shard_of(record)]->directory_ns != directory_ns)
            return true;
    }
    return false;
}

/*
 * The last record of the dated topic that was deleted last, or NULL. A partition's name stays on its shard while undo
 * keeps it, so topics of one name rarely lack a common shard. Only then does the order of the listing decide.
 */
static const struct kept_partition *find_last_dated(const struct records *records)
{
    const struct kept_partition *last = NULL;

    for (size_t i = records->count; i-- > 0;) {
        const struct kept_partition *record = &records->items[i];

        if (record != records->last_dated[shard_of(record)])
            continue;
        if (!has_successor(records, record->directory_ns))
            return record;
        last = last != NULL ? last : record;
    }
    return last;
}

/* True if an undated partition got its name after the deletion of the topic of `last`. */
static bool has_undated_successor(const struct records *records, const struct kept_partition *last)
{
    for (size_t i = 0; i < records->count; i++) {
        const struct kept_partition *record = &records->items[i];
        const struct kept_partition *neighbor = records->last_dated[shard_of(record)];
        const struct kept_partition naming = {.id = record->id, .deleted_ns = record->named_ns};

        if (record->directory_ns == 0 &&
            went_before(neighbor != NULL && neighbor->directory_ns == last->directory_ns ? neighbor : last, &naming))
            return true;
    }
    return false;
}

/* The target's own topic comes first, because a call was interrupted then. NULL stands for the undated records. */
static const struct kept_partition *choose_topic(struct records *records)
{
    const struct kept_partition *own = NULL;

    for (size_t i = 0; i < records->count; i++) {
        const struct kept_partition *record = &records->items[i];

        if (record->directory_ns != 0)
            records->last_dated[shard_of(record)] = record;
        if (record->directory_ns != 0 && record->directory_ns == records->target_ns)
            own = record;
    }
    if (own != NULL)
        return own;
    const struct kept_partition *last = find_last_dated(records);
    return last != NULL && has_undated_successor(records, last) ? NULL : last;
}

/* Takes the last record of each index. Undated partitions that went before partition 0 do not add to the count. */
static void take_topic(struct kept *kept, const struct records *records)
{
    const bool is_dated = kept->directory_ns != 0;

    for (size_t i = 0; i < records->count; i++) {
        const struct kept_partition *record = &records->items[i];

        if (record->directory_ns == kept->directory_ns &&
            (is_dated || record->deleted_ns >= kept->partitions[record->index].deleted_ns))
            kept->partitions[record->index] = *record;
    }
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        if (kept->partitions[i].id != 0 && (is_dated || !went_before(&kept->partitions[i], &kept->partitions[0]))) {
            kept->count = i + 1;
            kept->full_count = MAX(kept->full_count, MAX(i + 1, kept->partitions[i].directory_count));
            kept->partitioned_ns = MAX(kept->partitioned_ns, kept->partitions[i].deleted_ns);
        }
    }
}

/*
 * An older version may have unlinked a part of a dated topic, or a partition was restored alone and unlinked again. So
 * an undated record fills a gap, unless it was unlinked before the topic had the name.
 */
static void add_undated(struct kept *kept, const struct records *records, const struct kept_partition *last)
{
    uint64_t named_ns = last->directory_ns;

    for (uint32_t i = 0; i < kept->count; i++) {
        if (kept->partitions[i].id != 0)
            named_ns = MIN(named_ns, kept->partitions[i].named_ns);
    }
    for (size_t i = 0; i < records->count; i++) {
        const struct kept_partition *record = &records->items[i];

        if (record->directory_ns != 0 || record->index >= kept->full_count ||
            kept->partitions[record->index].directory_ns != 0 ||
            (record->deleted_ns < named_ns && went_before(record, last)))
            continue;
        kept->partitions[record->index] = *record;
        kept->count = MAX(kept->count, record->index + 1);
        kept->partitioned_ns = MAX(kept->partitioned_ns, record->deleted_ns);
        kept->directory_ns = 0;
    }
}

enum walrus_code partitions_read_kept(struct service *service, const char *name, const struct walrus_node *target,
                                      struct kept **result, struct walrus_error *error)
{
    struct kept *kept = *result = calloc(1, sizeof *kept);
    struct records records = {.kept = kept, .target_ns = target->created_ns};

    if (kept == NULL) {
        (void)service_fail_memory(error, "list the deleted partitions");
        return WALRUS_E_NO_MEMORY;
    }
    kept->name = name;
    kept->lacks_target = true;
    enum walrus_code code = service_deleted_list(service, note_kept, &records, error);
    if (records.lacks_memory)
        code = service_fail_memory(error, "list the deleted partitions");
    kept->lacks_target &= code == WALRUS_OK && !kept->has_target;
    const struct kept_partition *last = choose_topic(&records);
    kept->directory_ns = last != NULL ? last->directory_ns : 0;
    take_topic(kept, &records);
    if (last != NULL && !is_dated_restore(target))
        add_undated(kept, &records, last);
    free(records.items);
    for (uint32_t i = 0; i < kept->full_count; i++)
        kept->is_used |= kept->partitions[i].has_had_entries || kept->partitions[i].is_stand_in;
    /* A plain topic needs no shard but its own. */
    if (code == WALRUS_E_IO && error->system_errno == EREMOTEIO && kept->plain_ns != 0 && kept->count == 0)
        return WALRUS_OK;
    return code;
}
