#include "fs/state/fs_state.h"

#include <errno.h>
#include <stdio.h>
#include <sys/uio.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/transport/request.h"
#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/base/say.h"

/* Protocol 7.45, which the headers that we build with lack: FUSE_NOTIFY_PRUNE, struct fuse_notify_prune_out. */
#define NOTIFY_PRUNE 9
struct prune_notice {
    struct fuse_out_header header;
    uint32_t count; /* of the node ids that follow */
    uint32_t padding;
    uint64_t spare;
};

void fs_note_error(const struct fs *fs, int error_number, const char *text)
{
    struct request *request = request_current();
    uint64_t topic_id = 0;
    uid_t uid = getuid();
    if (request != NULL && request->req != NULL) {
        struct node *node = node_table_find(&request->fs->nodes, request->node_id);
        if (node != NULL && node->kind == WALRUS_NODE_TOPIC) {
            topic_id = node->id; /* 0 for a file such as .batch */
        }
        uid = fuse_req_ctx(request->req)->uid;
    }
    error_list_add(fs->errors, realtime_ns(), topic_id, uid, error_number, text);
}

void fs_note_refusal(const struct request *request, int error_number, const char *text)
{
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    char line[ERROR_TEXT_BYTES];
    if (node != NULL) {
        bool grouped = node->group != NULL;
        /* The start of a long name says enough, and leaves room for the reason. */
        (void)snprintf(line, sizeof line, "%s%s%.64s%s%.128s: %s", request->fs->view_name(node->view),
                       grouped ? "/@" : "", grouped ? node->group : "", node->view != VIEW_TOPICS ? "/" : "",
                       node->name, text);
    }
    fs_note_error(request->fs, error_number, node != NULL ? line : text);
}

/* Whether somebody may want to know of it later; what a caller did wrong, its errno says. */
static bool is_worth_noting(enum walrus_code code)
{
    switch (code) {
    case WALRUS_E_NO_MEMORY:
    case WALRUS_E_NO_SPACE:
    case WALRUS_E_TOO_MANY:
    case WALRUS_E_IO:
    case WALRUS_E_DAMAGED:
    case WALRUS_E_VERSION:
    case WALRUS_E_REFUSED:
    case WALRUS_E_READ_ONLY:
    case WALRUS_E_PERMISSION:
    case WALRUS_E_TIMED_OUT:
        return true;
    default:
        return false;
    }
}

int fs_errno(const struct fs *fs, const struct walrus_error *error)
{
    if (fs->options->debug) {
        report("%s: %s", walrus_code_name(error->code), error->message);
    }
    const struct wait_scope *scope = wait_scope_current();
    if (scope != NULL && error_is_outage(error)) {
        if (scope->is_optional || error->system_errno == ESTALE) {
            return error->system_errno; /* no program sees this failure */
        }
        if (request_current() != NULL) {
            request_note_failed_wait(request_current(), scope->began_ms);
        }
    }
    /* EPERM alone does not tell which rule has refused. */
    if (is_worth_noting(error->code) || error->system_errno == EPERM) {
        fs_note_error(fs, error->system_errno, error->message);
    }
    return error->system_errno;
}

int fs_lock(const struct fs *fs, pthread_mutex_t *mutex)
{
    struct walrus_error error;
    int status = wait_scope_lock(mutex);
    if (status == 0) {
        return 0;
    }
    (void)service_fail(&error, WALRUS_E_TIMED_OUT, status, "an earlier call on the same file still waits for a node");
    return fs_errno(fs, &error);
}

void fs_prune_nodes(const struct fs *fs, const uint64_t *node_ids, size_t count)
{
    size_t bytes = count * sizeof *node_ids;
    struct prune_notice notice = {.header = {.len = (uint32_t)(sizeof notice + bytes), .error = NOTIFY_PRUNE},
                                  .count = (uint32_t)count};
    const struct iovec parts[] = {{&notice, sizeof notice}, {(void *)node_ids, bytes}};
    (void)!writev(fuse_session_fd(fs->session), parts, 2);
}
