/*
 * partitions_remove.c - deletes or unlinks a partitioned topic as a whole.
 *
 * Undo keeps topics, but no directory. The record of each unlinked partition has the count, and the time at which the
 * directory was created. That time identifies the topic, so it comes from the directory's home and not from the copy on
 * the partition's shard. Records stored before 0.2.5 have neither, and those of a cluster below level 5 no time.
 *
 * For such records the count must follow from the kept partitions. They are unlinked from 0 upwards, and undo frees the
 * oldest first, so on one shard the highest index stays longest. A partition that undo cannot keep leaves a stand-in:
 * an empty topic without permissions. The stand-in preserves the count, and hides the partition of an older topic of
 * that name.
 */
#include <errno.h>

#include "service/partitions/partitions.h"
#include "service/core/backend.h"
#include "service/core/broker.h"

#define REMOVE_ROUNDS 3 /* a producer may create a partition again before the directory is gone */

/* Bypasses service_topic_unlink(), which refuses a partition. */
static enum walrus_code submit_unlink(struct service *service, const char *name, uint64_t directory_ns, bool *kept,
                                      struct walrus_error *error)
{
    uint64_t number = 0;
    struct mutation unlink = {
        .kind = MUTATION_TOPIC_UNLINK, .name = name, .namespace_ns = directory_ns, .result.number = &number};
    enum walrus_code code = service_submit(service, &unlink, error);

    *kept = number != 0;
    return code;
}

static bool is_undo_on(struct service *service)
{
    struct walrus_undo_info undo;

    return service_undo_info(service, &undo, &(struct walrus_error){0}) == WALRUS_OK && undo.settings.time_ms > 0 &&
           undo.settings.bytes > 0;
}

static void leave_stand_in(struct service *service, const char *name, uint64_t directory_ns,
                           struct walrus_attributes attributes)
{
    const struct walrus_topic_settings settings = {.attributes = {.uid = attributes.uid, .gid = attributes.gid}};
    struct service_topic *topic = NULL;
    struct walrus_error ignored; /* on a full disk nothing can be kept */
    bool kept;

    if (service_topic_open(service, name, WALRUS_CREATE | WALRUS_EXCLUSIVE, &settings, &topic, &ignored) != WALRUS_OK)
        return;
    service_topic_close(topic);
    (void)submit_unlink(service, name, directory_ns, &kept, &ignored);
}

/* A restore derives the directory's mode from the partitions, so they take over what the directory forbids. */
static enum walrus_code unlink_partition(const struct partitions *partitions, const char *name, bool *all_kept,
                                         struct walrus_error *error)
{
    struct service *service = partitions->service;
    struct walrus_node directory;
    struct walrus_node node = {0};
    bool kept = false;
    /* A plain lookup would accept a copy while the home does not answer. */
    enum walrus_code code = service_lookup_current(service, partitions->name, &directory, error);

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
        code = submit_unlink(service, name, directory.created_ns, &kept, error);
    if (code != WALRUS_OK || kept)
        return code;
    *all_kept = false;
    if (is_undo_on(service))
        leave_stand_in(service, name, directory.created_ns, node.attributes);
    return code;
}

static enum walrus_code remove_once(const struct partitions *partitions, bool *all_kept, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];

    for (uint32_t i = 0; i < partitions->count; i++) {
        /* service_topic_delete() would refuse a partition. */
        struct mutation deletion = {.kind = MUTATION_TOPIC_DELETE, .name = partitions_name(partitions, i, name)};
        enum walrus_code code = all_kept != NULL ? unlink_partition(partitions, name, all_kept, error)
                                                 : service_submit(partitions->service, &deletion, error);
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
