#include "fs/state/partition_names.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/state/node_name.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "service/partitions/partitions.h"
#include "service/core/broker.h"

const char *partition_names_after_split(const struct node *node, char buffer[WALRUS_NAME_MAX + 1])
{
    /* A topic whose name has no room for the suffix cannot be split. */
    bool fits = strlen(node->name) + strlen("/0") <= WALRUS_NAME_MAX;
    (void)snprintf(buffer, WALRUS_NAME_MAX + 1, "%s%s", node->name, fits ? "/0" : "");
    return buffer;
}

enum walrus_code partition_names_open(struct fs *fs, const struct node *node, struct service_topic **topic,
                                      enum read_mode mode, struct walrus_error *error)
{
    const struct topic_identity wanted = {node->id, .name = node->name, .needs_name = true};
    enum walrus_code code = service_topic_reopen(fs->log, &wanted, topic, mode, error);
    for (int i = 0; code == WALRUS_E_DELETED && i < NODE_NAME_ATTEMPTS && node_name_follow(fs, node, mode); i++) {
        const struct topic_identity renamed = {node->id, .name = node->name, .needs_name = true};
        code = service_topic_reopen(fs->log, &renamed, topic, mode, error);
    }
    return code;
}

bool partition_names_unlink(struct request *request, const char *name, int *status)
{
    struct fs *fs = request->fs;
    pid_t caller = fuse_req_ctx(request->req)->pid;
    char directory[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    struct walrus_error error;
    size_t length;
    uint32_t index;
    if (!partitions_parse_name(name, &length, &index)) {
        return false;
    }
    (void)snprintf(directory, sizeof directory, "%.*s", (int)length, name);
    if (service_lookup(fs->log, directory, &node, &error) != WALRUS_OK) {
        *status = fs_errno(fs, &error);
        return true;
    }
    if (index >= node.partitions) {
        return false;
    }
    if (!topic_uses_has(&fs->uses, node.id, node.created_ns, caller, TOPIC_READ)) {
        *status = refusal(request, request->name, EPERM,
                          "cannot remove a single partition; remove the whole topic with rm -r or `walrus topic rm`, "
                          "or free entries with `walrus trim`");
    } else if (service_lookup(fs->log, name, &node, &error) != WALRUS_OK) {
        *status = fs_errno(fs, &error);
    } else {
        topic_uses_add(&fs->uses, node.id, node.created_ns, caller, TOPIC_UNLINKED);
        *status = 0;
    }
    return true;
}

struct children {
    struct request *request;
    bool has_wanted; /* the caller has not unlinked one of them */
};

static int find_wanted(const struct walrus_node *node, void *context)
{
    struct children *children = context;
    struct request *request = children->request;
    children->has_wanted |= !topic_uses_has(&request->fs->uses, node->id, node->created_ns,
                                            fuse_req_ctx(request->req)->pid, TOPIC_UNLINKED);
    return children->has_wanted;
}

int partition_names_rmdir(struct request *request, const char *name, bool *restorable)
{
    struct fs *fs = request->fs;
    struct children children = {.request = request};
    struct walrus_error error;
    enum walrus_code code = service_list(fs->log, name, find_wanted, &children, &error);
    if (code == WALRUS_OK && children.has_wanted) {
        return refusal(request, request->name, ENOTEMPTY,
                       "cannot remove a partitioned topic with rmdir; use rm -r or `walrus topic rm`");
    }
    if (code == WALRUS_OK) {
        code = partitions_unlink(fs->log, name, restorable, &error);
    }
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

int partition_names_set_count(struct request *request, const char *name, const struct walrus_node *directory,
                              uint32_t count)
{
    struct fs *fs = request->fs;
    uid_t uid = fuse_req_ctx(request->req)->uid;
    struct walrus_error error;
    enum walrus_code code = WALRUS_OK;
    if (uid != 0 && uid != directory->attributes.uid) {
        return refusal(request, NULL, EPERM, "cannot add partitions: only the owner may");
    }
    if (directory->kind == WALRUS_NODE_NAMESPACE && directory->partitions == 0) {
        code = service_partitions_grow(fs->log, name, count, &error);
    }
    if (code == WALRUS_OK) {
        code = partitions_grow(fs->log, name, count, &error);
    }
    if (code == WALRUS_E_INVALID || code == WALRUS_E_NOT_EMPTY) {
        return refusal(request, NULL, error.system_errno, "%s", error.message);
    }
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}
