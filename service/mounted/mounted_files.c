#include "service/mounted/mounted_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "service/control/control_message.h"
#include "service/mounted/request_file.h"
#include "service/parse/batch_parser.h"
#include "service/parse/words.h"

/* The kernel's answers once the daemon is gone. */
static bool is_gone(int status)
{
    return status == ENOTCONN || status == ECONNABORTED;
}

static enum walrus_code code_of(int status)
{
    switch (status) {
    case ENOENT:
    case ESTALE:
        return WALRUS_E_NOT_FOUND;
    case EEXIST:
        return WALRUS_E_EXISTS;
    case EISDIR:
        return WALRUS_E_NOT_TOPIC;
    case ENOTDIR:
        return WALRUS_E_NOT_NAMESPACE;
    case ENOTEMPTY:
        return WALRUS_E_NOT_EMPTY;
    case EACCES:
    case EPERM:
        return WALRUS_E_PERMISSION;
    case EROFS:
        return WALRUS_E_READ_ONLY;
    case ENOSPC:
    case EDQUOT:
        return WALRUS_E_NO_SPACE;
    case ENOMEM:
        return WALRUS_E_NO_MEMORY;
    case E2BIG:
    case EFBIG:
    case EMSGSIZE:
        return WALRUS_E_TOO_LARGE;
    case ETIMEDOUT:
        return WALRUS_E_TIMED_OUT;
    default:
        return status == EINVAL ? WALRUS_E_INVALID : WALRUS_E_IO;
    }
}

enum walrus_code mounted_fail(struct mounted *mounted, int status, const char *action, const char *name,
                              struct walrus_error *error)
{
    if (is_gone(status))
        return connection_break(&mounted->connection, ECONNRESET, error);
    /* EACCES would mean that the log's own files are out of reach. */
    return service_fail(error, code_of(status), status == EACCES ? EPERM : status, "cannot %s '%s' on the mount: %s",
                        action, name, strerror(status));
}

enum walrus_code mounted_check_name(const char *name, struct walrus_error *error)
{
    if (walrus_name_is_valid(name))
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid name '%s': %s", name, word_name_problem(name));
}

/* ---- requests ---------------------------------------------------------------------------------------------------- */

/* A request file gives EIO only after a revival. The log's own errors come in the reply. */
static int status_of_connection(int status)
{
    return is_gone(status) || status == EIO ? ECONNRESET : status;
}

/* These two return 0 or an errno. */
static int write_message(int fd, const struct buffer *message)
{
    for (size_t done = 0; done < message->length;) {
        ssize_t count = pwrite(fd, message->bytes + done, message->length - done, (off_t)done);
        if (count < 0 && errno != EINTR)
            return errno;
        done += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

static int read_reply(int fd, const struct request_frame *frame, struct buffer *body)
{
    buffer_clear(body);
    if (frame->length > CONTROL_BODY_MAX)
        return EPROTO;
    if (buffer_reserve(body, frame->length + 1) == NULL)
        return ENOMEM;
    buffer_append(body, frame->bytes, MIN(frame->length, sizeof frame->bytes));
    while (body->length < frame->length) {
        ssize_t count = pread(fd, body->bytes + body->length, frame->length - body->length, (off_t)body->length);
        if (count == 0 || (count < 0 && errno != EINTR))
            return count == 0 ? EPROTO : errno;
        body->length += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

int mounted_exchange(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                     size_t payload_count, uint32_t *reply_code)
{
    struct mounted *mounted = (struct mounted *)connection;
    struct buffer *request = &connection->request;
    (void)call; /* always CONTROL_OPERATE */
    for (size_t i = 0; i < payload_count; i++)
        buffer_append(request, payloads[i].data, payloads[i].length);
    struct request_frame frame = {.length = request->length};
    int status = request->failed ? ENOMEM : 0;
    if (status == 0 && request->length > sizeof frame.bytes)
        status = write_message(mounted->request_fd, request);
    else if (status == 0 && request->length > 0)
        memcpy(frame.bytes, request->bytes, request->length);
    if (status == EBADF || status == EFBIG) {
        struct walrus_error refusal;
        (void)service_fail(&refusal, status == EBADF ? WALRUS_E_PERMISSION : WALRUS_E_TOO_LARGE,
                           status == EBADF ? EPERM : EFBIG, "cannot append through the mount: %s",
                           status == EBADF ? "no write permission on the topic"
                                           : "the entries exceed its limit; raise the mount option batch_bytes");
        buffer_clear(&connection->body);
        row_put(&connection->body, &row_error, &refusal);
        *reply_code = refusal.code;
        return 0;
    }
    if (status == 0 && ioctl(mounted->request_fd, REQUEST_FILE_IOCTL, &frame) != 0)
        status = errno;
    /* The kernel has not sent the request, or a crash has lost the file. ECONNABORTED would leave the effect open. */
    if (status == ENOTCONN || status == ENOTTY)
        return EPIPE;
    if (status != 0)
        return status_of_connection(status);
    mounted->daemon = (pid_t)frame.daemon;
    mounted->is_replica = (frame.flags & REQUEST_FILE_REPLICA) != 0;
    *reply_code = frame.code;
    return status_of_connection(read_reply(mounted->request_fd, &frame, &connection->body));
}

/* ---- names ------------------------------------------------------------------------------------------------------- */

enum walrus_code mounted_create_parents(struct mounted *mounted, const char *name, struct walrus_error *error)
{
    char parent[WALRUS_NAME_MAX + 1];
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
        if (mkdirat(mounted->root_fd, parent, 0777) != 0 && errno != EEXIST)
            return mounted_fail(mounted, errno, "create the namespace", parent, error);
    }
    return WALRUS_OK;
}

#define PROC_PATH_MAX (WALRUS_NAME_MAX + 40)

/* The calls for extended attributes take no directory descriptor. */
static const char *path_of(const struct mounted *mounted, const char *name, char path[PROC_PATH_MAX])
{
    (void)snprintf(path, PROC_PATH_MAX, "/proc/self/fd/%d/%s", mounted->root_fd, name);
    return path;
}

enum walrus_code mounted_lookup(struct mounted *mounted, const char *name, struct walrus_node *node,
                                struct walrus_error *error)
{
    char path[PROC_PATH_MAX];
    char count[16] = "";
    struct stat st;
    if (name[0] != '\0' && mounted_check_name(name, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    if (fstatat(mounted->root_fd, name[0] != '\0' ? name : ".", &st, 0) != 0)
        return mounted_fail(mounted, errno, "find", name, error);
    if (S_ISDIR(st.st_mode) && getxattr(path_of(mounted, name, path), PARTITIONS_XATTR, count, sizeof count - 1) < 0 &&
        errno != ENODATA && errno != EACCES)
        return mounted_fail(mounted, errno, "count the partitions of", name, error);
    *node = (struct walrus_node){.kind = S_ISDIR(st.st_mode) ? WALRUS_NODE_NAMESPACE : WALRUS_NODE_TOPIC,
                                 .id = S_ISDIR(st.st_mode) ? 0 : st.st_ino, /* a topic's inode number is its id */
                                 .attributes = {.mode = st.st_mode & 07777, .uid = st.st_uid, .gid = st.st_gid},
                                 .partitions = (uint32_t)strtoul(count, NULL, 10)};
    return WALRUS_OK;
}

static int set_partitions(const struct mounted *mounted, const char *name, uint32_t partitions)
{
    char path[PROC_PATH_MAX];
    char count[16];
    int length = snprintf(count, sizeof count, "%u", (unsigned)partitions);
    return setxattr(path_of(mounted, name, path), PARTITIONS_XATTR, count, (size_t)length, 0) == 0 ? 0 : errno;
}

/* The daemon creates the partitions with the directory's mode, so they stay private until they have their settings. */
static int create_partitioned(const struct mounted *mounted, const char *name, mode_t mode, uint32_t partitions)
{
    if (mkdirat(mounted->root_fd, name, 0700) != 0)
        return errno;
    int status = set_partitions(mounted, name, partitions);
    if (status != 0)
        (void)unlinkat(mounted->root_fd, name, AT_REMOVEDIR);
    return status != 0 || fchmodat(mounted->root_fd, name, mode, 0) == 0 ? status : errno;
}

enum walrus_code mounted_shape(struct mounted *mounted, const struct mutation *mutation)
{
    const char *name = mutation->name;
    mode_t mode = mutation->has_settings ? mutation->settings.attributes.mode : 0755;
    const char *action = "create";
    int status;
    if (mounted_check_name(name, mutation->result.error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    if (mutation->kind == MUTATION_PARTITIONS_GROW || mutation->kind == MUTATION_TOPIC_SPLIT) {
        action = "add partitions to";
        status = set_partitions(mounted, name, mutation->partitions);
    } else if (mutation->kind == MUTATION_SET_ATTRIBUTES) {
        action = "set the mode of";
        status = (mutation->flags & WALRUS_SET_MODE) == 0 || fchmodat(mounted->root_fd, name, mode, 0) == 0 ? 0 : errno;
    } else if (mutation->partitions > 0) {
        status = create_partitioned(mounted, name, mode, mutation->partitions);
    } else {
        status = mkdirat(mounted->root_fd, name, mode) == 0 ? 0 : errno;
    }
    return status == 0 ? WALRUS_OK : mounted_fail(mounted, status, action, name, mutation->result.error);
}

void mounted_begin_removal(struct mounted *mounted, const char *name)
{
    const char *slash = strrchr(name, '/');
    char directory[WALRUS_NAME_MAX + 1];
    if (slash == NULL || slash[1] < '0' || slash[1] > '9')
        return;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)(slash - name), name);
    int fd = openat(mounted->root_fd, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        (void)getdents64(fd, directory, sizeof directory);
        close(fd);
    }
}

enum walrus_code mounted_list(struct mounted *mounted, const struct query *query, struct walrus_error *error)
{
    const bool is_root = query->name[0] == '\0';
    struct dirent **items = NULL;
    if (!is_root && mounted_check_name(query->name, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    int count = scandirat(mounted->root_fd, is_root ? "." : query->name, &items, NULL, NULL);
    enum walrus_code code = count < 0 ? mounted_fail(mounted, errno, "list", query->name, error) : WALRUS_OK;
    bool has_ended = false;
    for (int i = 0; i < count; i++) {
        char name[WALRUS_NAME_MAX + NAME_MAX + 2];
        struct walrus_node node;
        (void)snprintf(name, sizeof name, "%s%s%s", query->name, is_root ? "" : "/", items[i]->d_name);
        if (code == WALRUS_OK && !has_ended && items[i]->d_name[0] != '.') {
            code = mounted_lookup(mounted, name, &node, error);
            node.name = items[i]->d_name;
            has_ended = code == WALRUS_OK && query->visit(&node, query->context) != 0;
            code = code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        }
        free(items[i]);
    }
    free((void *)items);
    return code;
}

struct walk {
    int root_fd;
    int (*visit)(const void *node, void *context);
    void *context;
    bool ended;
    char name[WALRUS_NAME_MAX + 2];
};

/* Walks the namespace whose name and slash are the first `length` bytes of walk->name. Returns 0 or an errno. */
static int walk_namespace(struct walk *walk, size_t length) /* NOLINT(misc-no-recursion): names are short */
{
    struct dirent **items = NULL;
    int count = scandirat(walk->root_fd, length > 0 ? walk->name : ".", &items, NULL, NULL);
    int status = count >= 0 || (length > 0 && (errno == EACCES || errno == ENOENT)) ? 0 : errno;
    for (int i = 0; i < count; i++) {
        const struct dirent *item = items[i];
        size_t end = length + strlen(item->d_name);
        if (status == 0 && !walk->ended && item->d_name[0] != '.' && end <= WALRUS_NAME_MAX) {
            (void)snprintf(walk->name + length, sizeof walk->name - length, "%s%s", item->d_name,
                           item->d_type == DT_DIR ? "/" : "");
            const struct walrus_node node = {.kind = WALRUS_NODE_TOPIC, .id = item->d_ino, .name = walk->name};
            if (item->d_type == DT_DIR)
                status = walk_namespace(walk, end + 1);
            else
                walk->ended = walk->visit(&node, walk->context) != 0;
        }
        free(items[i]);
    }
    free((void *)items);
    return status;
}

enum walrus_code mounted_list_topics(struct mounted *mounted, int (*visit)(const void *node, void *context),
                                     void *context, struct walrus_error *error)
{
    struct walk walk = {.root_fd = mounted->root_fd, .visit = visit, .context = context};
    int status = walk_namespace(&walk, 0);
    if (status == 0)
        return WALRUS_OK;
    return mounted_fail(mounted, status, "list", walk.name[0] ? walk.name : "/", error);
}

/* ---- batches ----------------------------------------------------------------------------------------------------- */

/* .batch would take a name that starts with # for a comment, and drop white space around a name. */
static bool batch_can_name(const char *name)
{
    size_t length = strlen(name);
    return name[0] != '#' && word_trim(name, &length) == name && length == strlen(name);
}

enum walrus_code mounted_append_topics(struct mounted *mounted, const struct mutation *append)
{
    struct walrus_error *error = append->result.error;
    struct buffer text = {0};
    for (size_t i = 0; i < append->count; i++) {
        if (!batch_can_name(append->batch[i].topic->name))
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "a batch on the mount cannot name the topic '%s'",
                                append->batch[i].topic->name);
        if (append->result.receipts != NULL)
            append->result.receipts[i] = (struct walrus_receipt){WALRUS_NOWHERE, WALRUS_NOWHERE};
    }
    for (size_t i = 0; i < append->count; i++) {
        if (append->has_metadata && !batch_add_metadata_lines(&text, append->metadata[i])) {
            buffer_free(&text);
            return service_fail(error, WALRUS_E_INVALID, EINVAL,
                                "a batch on the mount cannot have a header whose name is empty or contains '='");
        }
        buffer_printf(&text, "%s =%zu\n", append->batch[i].topic->name, append->batch[i].length);
        buffer_append(&text, append->batch[i].data, append->batch[i].length);
        buffer_append(&text, "\n", 1);
    }
    buffer_printf(&text, append->count > 0 ? "COMMIT\n" : "ABORT\n"); /* an empty COMMIT fails */
    int fd = text.failed ? -1 : openat(mounted->root_fd, ".batch", O_WRONLY | O_CLOEXEC);
    int status = 0;
    if (fd < 0)
        status = text.failed ? ENOMEM : errno;
    for (size_t done = 0; status == 0 && done < text.length;) {
        ssize_t count = write(fd, text.bytes + done, text.length - done);
        status = count < 0 && errno != EINTR ? errno : 0;
        done += count > 0 ? (size_t)count : 0;
    }
    if (fd >= 0)
        close(fd);
    buffer_free(&text);
    enum walrus_code code = status == 0 ? WALRUS_OK : mounted_fail(mounted, status, "write", ".batch", error);
    for (size_t i = 0; code == WALRUS_OK && (append->flags & WALRUS_DURABLE) != 0 && i < append->count; i++) {
        if (i == 0 || append->batch[i].topic != append->batch[i - 1].topic)
            code = service_topic_sync(append->batch[i].topic, error);
    }
    return code;
}
