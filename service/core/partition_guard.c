#include "service/core/partition_guard.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/core/backend.h"

/* `directory` stays as it is unless the name is that of a partition. */
static enum walrus_code find_directory(struct service *service, const char *name, struct walrus_node *directory,
                                       struct walrus_error *error)
{
    const char *slash = name != NULL && walrus_name_is_valid(name) ? strrchr(name, '/') : NULL;
    char parent[WALRUS_NAME_MAX + 1];
    struct walrus_node node = {0};
    struct walrus_error own;
    if (slash == NULL || slash[1 + strspn(slash + 1, "0123456789")] != '\0')
        return WALRUS_OK;
    (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
    enum walrus_code code = service_lookup(service, parent, &node, &own);
    if (code == WALRUS_OK && strtoull(slash + 1, NULL, 10) < node.partitions)
        *directory = node;
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    if (error != NULL)
        *error = own;
    return code;
}

enum walrus_code partition_guard_removal(struct service *service, const char *name, struct walrus_error *error)
{
    struct walrus_node directory = {0};
    enum walrus_code code = find_directory(service, name, &directory, error);
    if (directory.partitions == 0)
        return code;
    return service_fail(error, WALRUS_E_INVALID, EPERM,
                        "cannot remove the single partition '%s'; trim it, or remove the whole topic", name);
}

struct namesake {
    const char *name;
    uint64_t directory_ns;
    bool is_kept;
};

static int find_namesake(const struct walrus_deleted_topic *topic, void *context)
{
    struct namesake *namesake = context;
    const uint64_t directory_ns = topic->namespace_ns;
    const bool is_of_another_topic = directory_ns != 0 && directory_ns != namesake->directory_ns;
    namesake->is_kept |= !is_of_another_topic && strcmp(topic->name, namesake->name) == 0;
    return namesake->is_kept;
}

static enum walrus_code check_not_kept(struct service *service, const char *name, uint64_t directory_ns,
                                       struct walrus_error *error)
{
    struct namesake namesake = {.name = name, .directory_ns = directory_ns};
    struct walrus_error own;
    enum walrus_code code = service_deleted_list(service, find_namesake, &namesake, &own);
    if (namesake.is_kept)
        return service_fail(error, WALRUS_E_DELETED, ESTALE,
                            "partition '%s' was deleted; finish with `walrus topic restore`, `rm` or `grow`", name);
    if (code == WALRUS_E_IO && own.system_errno == EREMOTEIO) /* the partition's own shard has just answered */
        return WALRUS_OK;
    if (code != WALRUS_OK && error != NULL)
        *error = own;
    return code;
}

enum walrus_code partition_guard_creation(struct service *service, const char *name, struct walrus_error *error)
{
    struct walrus_node directory = {0};
    enum walrus_code code = find_directory(service, name, &directory, error);
    if ((directory.attributes.mode & PARTITIONS_RESTORING) != 0)
        return service_fail(error, WALRUS_E_DELETED, ESTALE,
                            "partition '%s' is not restored yet; if `walrus topic restore` was interrupted, repeat it",
                            name);
    if (directory.partitions != 0)
        code = check_not_kept(service, name, directory.created_ns, error);
    return code == WALRUS_E_PERMISSION ? WALRUS_OK : code; /* only administrators see the deleted topics */
}
