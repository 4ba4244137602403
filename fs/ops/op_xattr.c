/*
 * op_xattr.c - extended attributes: a topic's figures (figures.h) as user.walrus.<key>, to be read only.
 *
 * The directory of a partitioned topic has its count, which can be raised. It is not listed, so that copies leave it.
 * Nothing else is there, and nothing can be set, as with chattr +a on ext4. The kernel asks for attributes of its own
 * (security.capability, POSIX ACLs) all the time: those are answered at once, with one look at the name.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/state/refusal.h"
#include "service/report/figures.h"
#include "fs/state/fs_state.h"
#include "fs/ops/operations.h"
#include "fs/transport/request.h"
#include "fs/state/node_name.h"
#include "fs/state/partition_names.h"
#include "service/base/buffer.h"
#include "service/partitions/partitions.h"
#include "service/mounted/request_file.h"

#define PREFIX "user.walrus."
#define TRUNCATED PREFIX "truncated" /* listed last if the list is not complete */
#define LIST_BYTES_MAX 65536         /* XATTR_LIST_MAX: what the kernel takes */
#define NAME_BYTES_MAX 255           /* XATTR_NAME_MAX: of one name */

/* Opens the topic that the request's node stands for; *topic is NULL for what is not a topic. 0 or an errno. */
static int open_topic_of(struct request *request, struct service_topic **topic)
{
    struct fs *fs = request->fs;
    struct node *node = node_table_find(&fs->nodes, request->node_id);
    struct walrus_error error;
    *topic = NULL;
    if (node == NULL) {
        return ESTALE;
    }
    if (node->view != VIEW_TOPICS || node->kind != WALRUS_NODE_TOPIC) {
        return 0;
    }
    return partition_names_open(fs, node, topic, READ_FRESH, &error) == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

/* Finds the topic or namespace that the request's node stands for. 0, ENODATA for anything else, or another errno. */
static int find_name(struct request *request, char name[WALRUS_NAME_MAX + 1], struct walrus_node *found)
{
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    struct walrus_error error;
    if (node == NULL) {
        return ESTALE;
    }
    if (node->view != VIEW_TOPICS || node->name[0] == '\0') {
        return ENODATA;
    }
    (void)snprintf(name, WALRUS_NAME_MAX + 1, "%s", node->name);
    enum walrus_code code = service_lookup(request->fs->log, name, found, &error);
    if (code == WALRUS_OK && found->kind == WALRUS_NODE_NAMESPACE && node->kind == WALRUS_NODE_TOPIC) {
        code = service_lookup(request->fs->log, partition_names_after_split(node, name), found, &error);
    }
    if ((code != WALRUS_OK || found->id != node->id) && node_name_follow(request->fs, node, READ_FRESH)) {
        (void)snprintf(name, WALRUS_NAME_MAX + 1, "%s", node->name);
        code = service_lookup(request->fs->log, name, found, &error);
    }
    if (code != WALRUS_OK) {
        return error.code == WALRUS_E_NOT_FOUND ? ESTALE : fs_errno(request->fs, &error);
    }
    return found->id == node->id ? 0 : ESTALE;
}

static int describe_partitions(struct request *request, struct buffer *value)
{
    struct walrus_node directory = {0};
    char name[WALRUS_NAME_MAX + 1];
    int status = strcmp(request->name, PARTITIONS_XATTR) == 0 ? find_name(request, name, &directory) : ENODATA;
    buffer_printf(value, "%u", (unsigned)directory.partitions);
    return status == 0 && directory.partitions == 0 ? ENODATA : status;
}

/* request->size has the count. */
static bool handle_set_partitions(struct request *request, bool may_wait)
{
    struct walrus_node directory;
    char name[WALRUS_NAME_MAX + 1];
    (void)may_wait;
    int status = find_name(request, name, &directory);
    if (status == ENODATA) {
        status = refusal(request, NULL, EPERM, "cannot add partitions: only a topic or a directory can have them");
    } else if (status == 0) {
        status = partition_names_set_count(request, name, &directory, (uint32_t)request->size);
    }
    fuse_reply_err(request->req, status);
    return true;
}

static void set_partitions(struct request *request, const char *value, size_t size)
{
    size_t count = 0;
    for (size_t i = 0; i < size && count <= PARTITIONS_MAX; i++) {
        count = value[i] >= '0' && value[i] <= '9' ? count * 10 + (size_t)(value[i] - '0') : SIZE_MAX;
    }
    if (count == 0 || count > PARTITIONS_MAX) {
        fuse_reply_err(request->req, refusal(request, NULL, EINVAL, "invalid number of partitions: expected 1 to %u",
                                             PARTITIONS_MAX));
        return;
    }
    request->size = count;
    request_defer(request, handle_set_partitions);
}

/* Adds the names that the kernel takes, and counts the others. 0 or an errno. */
static int list_names(struct service *log, struct service_topic *topic, struct buffer *names, size_t *omitted)
{
    struct buffer figures = {0};
    struct walrus_error error;
    const char *key;
    const char *value;
    size_t key_length;
    size_t value_length;
    size_t at = 0;
    bool full = false;
    int status = figures_of_topic(log, topic, &figures, &error);
    *omitted = 0;
    while (status == 0 && figures_next(&figures, &at, &key, &key_length, &value, &value_length)) {
        full = full || names->length + sizeof PREFIX + key_length + sizeof TRUNCATED > LIST_BYTES_MAX;
        if (full || sizeof PREFIX - 1 + key_length > NAME_BYTES_MAX) {
            ++*omitted;
        } else {
            buffer_append(names, PREFIX, sizeof PREFIX - 1);
            buffer_append(names, key, key_length);
            buffer_append(names, "", 1);
        }
    }
    if (*omitted > 0) {
        buffer_append(names, TRUNCATED, sizeof TRUNCATED);
    }
    buffer_free(&figures);
    return status == 0 && names->failed ? ENOMEM : status;
}

static int describe_truncation(struct service *log, struct service_topic *topic, struct buffer *value)
{
    struct buffer names = {0};
    size_t omitted;
    int status = list_names(log, topic, &names, &omitted);
    buffer_free(&names);
    buffer_printf(value, "%zu attributes are omitted because of the kernel's limits; .stat shows all", omitted);
    return status == 0 && omitted == 0 ? ENODATA : status;
}

/* Answers with bytes, or with how many there are when the caller asks for that. */
static void reply_bytes(struct request *request, const char *bytes, size_t length)
{
    if (request->size == 0) {
        fuse_reply_xattr(request->req, length);
    } else if (request->size < length) {
        fuse_reply_err(request->req, ERANGE);
    } else {
        fuse_reply_buf(request->req, bytes, length);
    }
}

/*
 * ls -l asks for these on every file, and each question costs a lookup of the path. After EOPNOTSUPP it asks no more.
 */
static int absence_of(const struct request *request)
{
    bool is_label = strcmp(request->name, "security.selinux") == 0 ||
                    strncmp(request->name, "system.posix_acl_", sizeof "system.posix_acl_" - 1) == 0;
    return is_label ? EOPNOTSUPP : ENODATA;
}

static bool handle_getxattr(struct request *request, bool may_wait)
{
    if (strncmp(request->name, PREFIX, sizeof PREFIX - 1) != 0) {
        fuse_reply_err(request->req, absence_of(request));
        return true;
    }
    if (!may_wait) {
        return false;
    }
    struct service_topic *topic;
    struct walrus_error error;
    struct buffer value = {0};
    int status = open_topic_of(request, &topic);
    if (status == 0 && topic == NULL) {
        status = describe_partitions(request, &value);
    } else if (status == 0 && strcmp(request->name, TRUNCATED) == 0) {
        status = describe_truncation(request->fs->log, topic, &value);
    } else if (status == 0) {
        status = figures_value(request->fs->log, topic, request->name + sizeof PREFIX - 1, &value, &error);
    }
    if (status == 0 && topic != NULL && !value.failed) {
        sized_values_match(&request->fs->sized_values, request->requester.thread_id, service_topic_id(topic),
                           request->name, request->size, &value);
    }
    service_topic_close(topic);
    if (status == 0 && !value.failed) {
        reply_bytes(request, value.chars, value.length);
    } else {
        fuse_reply_err(request->req, status != 0 ? status : ENOMEM);
    }
    buffer_free(&value);
    return true;
}

void op_getxattr(fuse_req_t req, fuse_ino_t node_id, const char *name, size_t size)
{
    struct request *request = operation_begin(req, node_id);
    request->name = name;
    request->size = size;
    request->workers = &request->fs->readers;
    operation_run(request, handle_getxattr);
}

static bool handle_listxattr(struct request *request, bool may_wait)
{
    if (!may_wait) {
        return false;
    }
    struct service_topic *topic;
    struct buffer names = {0};
    size_t omitted;
    int status = open_topic_of(request, &topic);
    if (status == 0 && topic != NULL) {
        status = list_names(request->fs->log, topic, &names, &omitted);
    }
    service_topic_close(topic);
    if (status == 0) {
        reply_bytes(request, names.chars, names.length);
    } else {
        fuse_reply_err(request->req, status);
    }
    buffer_free(&names);
    return true;
}

void op_listxattr(fuse_req_t req, fuse_ino_t node_id, size_t size)
{
    struct request *request = operation_begin(req, node_id);
    request->size = size;
    request->workers = &request->fs->readers;
    operation_run(request, handle_listxattr);
}

/* There are no access control lists, and figures are not set: tools that copy permissions, or give back what they
 * copied from here (mv, cp -a), then do without. */
static int refusal_of(fuse_req_t req, fuse_ino_t node_id, const char *name)
{
    bool unsupported =
        strncmp(name, "system.", sizeof "system." - 1) == 0 || strncmp(name, PREFIX, sizeof PREFIX - 1) == 0;
    /* Those tools try it on every file. Without a path the notes are equal, and take one line of .walrus/errors. */
    return refusal(operation_begin(req, unsupported ? FUSE_ROOT_ID : node_id), NULL, unsupported ? EOPNOTSUPP : EPERM,
                   "cannot change extended attributes or ACLs; use chmod and chown, or .config for settings");
}

void op_setxattr(fuse_req_t req, fuse_ino_t node_id, const char *name, const char *value, size_t size, int flags)
{
    (void)flags;
    if (strcmp(name, PARTITIONS_XATTR) == 0) {
        set_partitions(operation_begin(req, node_id), value, size);
        return;
    }
    fuse_reply_err(req, refusal_of(req, node_id, name));
}

void op_removexattr(fuse_req_t req, fuse_ino_t node_id, const char *name)
{
    fuse_reply_err(req, refusal_of(req, node_id, name));
}
