/*
 * partitions_remove.c - deletes, unlinks, restores and purges a partitioned topic as a whole.
 *
 * Undo keeps topics, but no directory, so the count must follow from the kept partitions. They are unlinked from 0
 * upwards, and undo frees the oldest first, so the highest index stays longest. A partition that undo cannot keep
 * leaves a stand-in: an empty topic without permissions. The stand-in preserves the count, and hides the partition of
 * an older topic of that name.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/consumer/partitions.h"
#include "service/consumer/partitions_private.h"
#include "service/core/backend.h"

#define REMOVE_ROUNDS 3 /* a producer may create a partition again before the directory is gone */

/* Each shard of a cluster gives out its own range of ids, and dates a deletion by its own clock. */
#define SHARD_IDS ((uint64_t)1 << 28)
#define SHARD_SKEW_NS UINT64_C(2000000000)

/* ---- deleting ---- */

/* Bypasses service_topic_delete() and service_topic_unlink(), which refuse a partition. */
static enum walrus_code submit_removal(struct service *service, enum mutation_kind kind, const char *name, bool *kept,
                                       struct walrus_error *error)
{
    uint64_t number = 0;
    struct mutation removal = {
        .kind = kind, .name = name, .result.number = kind == MUTATION_TOPIC_UNLINK ? &number : NULL};
    enum walrus_code code = service_submit(service, &removal, error);

    *kept = number != 0;
    return code;
}

static void leave_stand_in(struct service *service, const char *name, struct walrus_attributes attributes)
{
    const struct walrus_topic_settings settings = {.attributes = {.uid = attributes.uid, .gid = attributes.gid}};
    struct service_topic *topic = NULL;
    struct walrus_undo_info undo;
    struct walrus_error ignored; /* on a full disk nothing can be kept */
    bool kept;

    if (service_undo_info(service, &undo, &ignored) != WALRUS_OK || undo.settings.time_ms == 0 ||
        undo.settings.bytes == 0 ||
        service_topic_open(service, name, WALRUS_CREATE | WALRUS_EXCLUSIVE, &settings, &topic, &ignored) != WALRUS_OK)
        return;
    service_topic_close(topic);
    (void)submit_removal(service, MUTATION_TOPIC_UNLINK, name, &kept, &ignored);
}

/* A restore derives the directory's mode from the partitions, so they take over what the directory forbids. */
static enum walrus_code unlink_partition(const struct partitions *partitions, const char *name, bool *all_kept,
                                         struct walrus_error *error)
{
    struct service *service = partitions->service;
    struct walrus_node directory;
    struct walrus_node node = {0};
    bool kept = false;
    enum walrus_code code = service_lookup(service, partitions->name, &directory, error);

    if (code == WALRUS_OK)
        code = service_lookup(service, name, &node, error);
    if (code != WALRUS_OK)
        return code;
    uint32_t hidden =
        ((directory.attributes.mode & 0010) == 0 ? 0070 : 0) | ((directory.attributes.mode & 0001) == 0 ? 0007 : 0);
    if ((node.attributes.mode & hidden) != 0) {
        node.attributes.mode &= ~hidden;
        code = service_change_attributes(service, name, node.id, &node.attributes, WALRUS_SET_MODE, error);
    }
    if (code == WALRUS_OK)
        code = submit_removal(service, MUTATION_TOPIC_UNLINK, name, &kept, error);
    if (code == WALRUS_OK && !kept) {
        *all_kept = false;
        leave_stand_in(service, name, node.attributes);
    }
    return code;
}

static enum walrus_code remove_once(const struct partitions *partitions, bool *all_kept, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    bool kept;

    for (uint32_t i = 0; i < partitions->count; i++) {
        partitions_name(partitions, i, name);
        enum walrus_code code = all_kept != NULL
                                    ? unlink_partition(partitions, name, all_kept, error)
                                    : submit_removal(partitions->service, MUTATION_TOPIC_DELETE, name, &kept, error);
        if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
            return code;
    }
    return service_namespace_remove(partitions->service, partitions->name, error);
}

/* `all_kept` is NULL for a final deletion. */
static enum walrus_code remove_directory(struct service *service, const char *name, bool *all_kept,
                                         struct walrus_error *error)
{
    enum walrus_code code = WALRUS_E_NOT_EMPTY;

    for (int round = 0; code == WALRUS_E_NOT_EMPTY && round < REMOVE_ROUNDS; round++) {
        struct partitions partitions;

        code = partitions_find(service, name, &partitions, error);
        if (code == WALRUS_OK && !partitions.is_directory)
            return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted and created again", name);
        if (code == WALRUS_OK)
            code = remove_once(&partitions, all_kept, error);
    }
    return code;
}

enum walrus_code partitions_delete(struct service *service, const char *name, struct walrus_error *error)
{
    enum walrus_code code = service_topic_delete(service, name, error);

    return code == WALRUS_E_NOT_TOPIC ? remove_directory(service, name, NULL, error) : code;
}

enum walrus_code partitions_unlink(struct service *service, const char *name, bool *restorable,
                                   struct walrus_error *error)
{
    bool all_kept = true;
    enum walrus_code code = service_topic_unlink(service, name, &all_kept, error);

    if (code == WALRUS_E_NOT_TOPIC)
        code = remove_directory(service, name, &all_kept, error);
    if (code == WALRUS_OK && restorable != NULL)
        *restorable = all_kept;
    return code;
}

/* ---- restoring ---- */

/* What undo keeps under one name: for each index, the partition that was unlinked last. */
struct kept {
    const char *name;
    uint64_t plain_ns;       /* when a plain topic of the name was unlinked last; 0: none is kept */
    uint64_t used_plain_ns;  /* likewise, one that has had entries */
    uint64_t partitioned_ns; /* likewise, a partition */
    uint32_t count;          /* of the last partitioned topic; 0: none is kept */
    bool is_used;            /* that topic has had entries, or may have lost some */
    struct kept_partition {
        uint64_t id; /* 0: none */
        uint64_t deleted_ns;
        struct walrus_attributes attributes;
        bool is_stand_in;
        bool has_had_entries;
    } partitions[PARTITIONS_MAX];
};

static int note_kept(const struct walrus_deleted_topic *topic, void *context)
{
    struct kept *kept = context;
    size_t length;
    uint32_t index;

    if (strcmp(topic->name, kept->name) == 0 && topic->deleted_ns > kept->plain_ns)
        kept->plain_ns = topic->deleted_ns;
    if (strcmp(topic->name, kept->name) == 0 && topic->next_sequence > 0 && topic->deleted_ns > kept->used_plain_ns)
        kept->used_plain_ns = topic->deleted_ns;
    if (partitions_parse_name(topic->name, &length, &index) && length == strlen(kept->name) &&
        memcmp(topic->name, kept->name, length) == 0 && topic->deleted_ns >= kept->partitions[index].deleted_ns)
        kept->partitions[index] =
            (struct kept_partition){topic->id, topic->deleted_ns, topic->attributes,
                                    topic->attributes.mode == 0 && topic->next_sequence == 0, topic->next_sequence > 0};
    return 0;
}

static bool went_before(const struct kept_partition *partition, const struct kept_partition *first)
{
    bool is_same_clock = partition->id / SHARD_IDS == first->id / SHARD_IDS;

    return partition->deleted_ns + (is_same_clock ? 0 : SHARD_SKEW_NS) < first->deleted_ns;
}

/* The caller frees `*result`, also after a failure. Partitions that went before partition 0 are of an older topic. */
static enum walrus_code read_kept(struct service *service, const char *name, struct kept **result,
                                  struct walrus_error *error)
{
    struct kept *kept = *result = calloc(1, sizeof *kept);

    if (kept == NULL) {
        (void)service_fail_memory(error, "list the deleted partitions");
        return WALRUS_E_NO_MEMORY;
    }
    kept->name = name;
    enum walrus_code code = service_deleted_list(service, note_kept, kept, error);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        if (kept->partitions[i].id != 0 && !went_before(&kept->partitions[i], &kept->partitions[0])) {
            kept->count = i + 1;
            kept->partitioned_ns = MAX(kept->partitioned_ns, kept->partitions[i].deleted_ns);
            kept->is_used |= kept->partitions[i].has_had_entries || kept->partitions[i].is_stand_in;
        }
    }
    /* A plain topic needs no shard but its own. */
    if (code == WALRUS_E_IO && error->system_errno == EREMOTEIO && kept->plain_ns != 0 && kept->count == 0)
        return WALRUS_OK;
    return code;
}

/*
 * Chooses between the plain topics and the last partitioned one. An older partitioned topic is never chosen, because
 * the repeat of an interrupted call could not tell which of the two to continue.
 */
static enum walrus_code choose_kind(struct service *service, const struct kept *kept, const char *target,
                                    bool *is_plain, struct walrus_error *error)
{
    *is_plain = kept->count == 0;
    if (kept->count == 0 || kept->plain_ns == 0)
        return WALRUS_OK;
    enum walrus_code code = service_lookup(service, target, &(struct walrus_node){0}, error);

    /* After an interruption, the partitions with entries may be those in the directory. */
    if (kept->is_used || code == WALRUS_OK)
        *is_plain = kept->used_plain_ns > kept->partitioned_ns;
    else
        *is_plain = kept->used_plain_ns != 0 || kept->plain_ns > kept->partitioned_ns;
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static bool is_newer_than_kept(const struct kept *kept, const struct walrus_node *node)
{
    const struct kept_partition creation = {.id = node->id, .deleted_ns = node->created_ns};

    for (uint32_t i = 0; i < kept->count; i++) {
        if (kept->partitions[i].id != 0 && !went_before(&kept->partitions[i], &creation))
            return false;
    }
    return true;
}

static bool keeps_any(const struct kept *kept, uint32_t first, uint32_t end)
{
    while (first < end && (kept->partitions[first].id == 0 || kept->partitions[first].is_stand_in))
        first++;
    return first < end;
}

/* A restored partition keeps its time of creation. So if all are newer than the deletion, none is of the kept topic. */
static bool is_another_with_gaps(const struct kept *kept, const struct partitions *partitions)
{
    char name[WALRUS_NAME_MAX + 1];
    bool has_foreign = false;
    bool would_get_older = false;
    uint32_t present = 0;

    for (uint32_t i = 0; i < partitions->count; i++) {
        struct walrus_node node;
        enum walrus_code code =
            service_lookup(partitions->service, partitions_name(partitions, i, name), &node, &(struct walrus_error){0});

        if (code == WALRUS_E_NOT_FOUND) {
            would_get_older |= i >= kept->count && keeps_any(kept, i, i + 1);
            continue;
        }
        if (code != WALRUS_OK || !is_newer_than_kept(kept, &node))
            return false;
        present++;
        has_foreign |= node.attributes.mode != 0; /* an interrupted unlink can leave a stand-in */
    }
    if (present == partitions->count)
        return false;
    /* If undo has lost all partitions, the new ones may come from an interrupted restore. */
    if (has_foreign && keeps_any(kept, 0, kept->count))
        return true;
    return partitions->count < kept->count || would_get_older;
}

/* Continues in a partitioned topic that lacks partitions, because a deletion or a restore was interrupted. */
static enum walrus_code restore_directory(struct service *service, const struct kept *kept, const char *name,
                                          struct partitions *partitions, struct walrus_error *error)
{
    struct walrus_attributes attributes = kept->partitions[kept->count - 1].attributes;
    struct walrus_error own;

    for (uint32_t i = 0; i < kept->count && attributes.mode == 0; i++)
        attributes.mode = kept->partitions[i].attributes.mode;
    enum walrus_code code = partitions_create_directory(service, name, kept->count, attributes, error);
    if (code != WALRUS_OK && code != WALRUS_E_EXISTS)
        return code;
    enum walrus_code found = partitions_find(service, name, partitions, code == WALRUS_OK ? error : &own);
    if (code == WALRUS_OK)
        return found;
    if (found != WALRUS_OK || !partitions->is_directory)
        return code;
    if (is_another_with_gaps(kept, partitions))
        return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                            "cannot restore '%s': '%s' is another, incomplete topic; choose a new name with --as",
                            kept->name, name);
    return WALRUS_OK;
}

static enum walrus_code restore_partitions(const struct kept *kept, const struct partitions *partitions, uint32_t *lost,
                                           struct walrus_error *error)
{
    const struct partitions former = {.name = kept->name, .is_directory = true};
    struct service *service = partitions->service;
    char old_name[WALRUS_NAME_MAX + 1];
    char new_name[WALRUS_NAME_MAX + 1];
    bool has_stand_in[PARTITIONS_MAX] = {0};
    uint32_t missing = 0;

    for (uint32_t i = 0; i < partitions->count; i++) {
        const struct kept_partition *partition = &kept->partitions[i];
        enum walrus_code code =
            service_lookup(service, partitions_name(partitions, i, new_name), &(struct walrus_node){0}, error);

        if (code == WALRUS_OK)
            continue;
        if (code != WALRUS_E_NOT_FOUND)
            return code;
        missing++;
        partitions_name(&former, i, old_name);
        has_stand_in[i] = partition->is_stand_in;
        if (partition->id != 0 && !partition->is_stand_in)
            code = service_topic_restore(service, old_name, partition->id, new_name, error);
        if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
            return code;
        *lost += code == WALRUS_E_NOT_FOUND;
    }
    if (missing == 0)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot restore '%s': the topic '%s' exists", kept->name,
                            partitions->name);
    enum walrus_code code = *lost > 0 ? partitions_create_missing(partitions, error) : WALRUS_OK;

    /* The stand-ins go last, so that they still hide older partitions from the repeat of an interrupted call. */
    for (uint32_t i = 0; code == WALRUS_OK && i < partitions->count; i++) {
        if (has_stand_in[i])
            (void)service_topic_purge(service, partitions_name(&former, i, old_name), kept->partitions[i].id, NULL,
                                      &(struct walrus_error){0});
    }
    return code;
}

enum walrus_code partitions_restore(struct service *service, const char *name, const char *new_name, uint32_t *lost,
                                    struct walrus_error *error)
{
    const char *target = new_name != NULL ? new_name : name;
    struct partitions partitions = {0};
    bool is_plain = false;
    struct kept *kept;
    enum walrus_code code = read_kept(service, name, &kept, error);

    *lost = 0;
    if (code == WALRUS_OK)
        code = choose_kind(service, kept, target, &is_plain, error);
    if (code == WALRUS_OK && is_plain) {
        code = service_topic_restore(service, name, 0, new_name, error);
    } else if (code == WALRUS_OK) {
        code = restore_directory(service, kept, target, &partitions, error);
        if (code == WALRUS_OK)
            code = restore_partitions(kept, &partitions, lost, error);
    }
    free(kept);
    return code;
}

enum walrus_code partitions_purge(struct service *service, const char *name, uint64_t *purged,
                                  struct walrus_error *error)
{
    const struct partitions former = {.name = name, .is_directory = true};
    char partition[WALRUS_NAME_MAX + 1];
    struct kept *kept;
    enum walrus_code code = read_kept(service, name, &kept, error);
    /* The topics of an ordinary namespace may have numbers for names. */
    bool has_partitions = code == WALRUS_OK && kept->count > 0 &&
                          partitions_find(service, name, &(struct partitions){0}, error) != WALRUS_E_NOT_TOPIC;

    *purged = 0;
    if (code == WALRUS_OK && (kept->plain_ns != 0 || !has_partitions))
        code = service_topic_purge(service, name, 0, purged, error);
    for (uint32_t i = 0; code == WALRUS_OK && has_partitions && i < PARTITIONS_MAX; i++) {
        uint64_t count = 0;

        if (kept->partitions[i].id != 0)
            code = service_topic_purge(service, partitions_name(&former, i, partition), 0, &count, error);
        code = code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        *purged += count;
    }
    free(kept);
    return code;
}
