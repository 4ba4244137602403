#include "fs/ops/page_cache.h"

#include <errno.h>

#include <linux/fuse.h>

#include "fs/state/fs_state.h"
#include "fs/state/node_size.h"
#include "fs/process/notify_process.h"
#include "fs/state/refusal.h"
#include "fs/state/replay.h"
#include "fs/transport/request.h"
#include "fs/views/file_absolute.h"
#include "fs/views/file_topic.h"
#include "fs/views/view.h"

/* Past any position of a reader. FIONREAD shows the low 32 bits of the size, so those are 0. */
#define HIDDEN_END ((off_t)1 << 47)

/* The kernel names the calling process only in a direct read. */
bool page_cache_asks(const struct request *request)
{
    return request->file_info.lock_owner == 0;
}

static int fill(struct request *request, const struct view *view, size_t *got)
{
    struct open_file *file = open_file_of(request);
    struct replay *replay = open_file_replay(file);
    int status = replay != NULL ? fs_lock(request->fs, &replay->mutex) : ENOMEM;
    if (status == 0) {
        status = (view->is_absolute ? file_absolute_fill_locked : file_topic_fill_locked)(request, file, got);
        pthread_mutex_unlock(&replay->mutex);
    }
    return status;
}

bool page_cache_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    if (node == NULL || view_of(node)->size == NULL) {
        fuse_reply_err(request->req, EINVAL);
        return true;
    }
    if (file->topic == NULL) { /* a restart has lost the file, and its kind says why */
        return file->kind->read(request, may_wait);
    }
    if (!may_wait) {
        return false;
    }
    /* Such a reader cannot go on at the first entry left, because its offsets would shift under a mapping. */
    service_topic_linger(file->topic, WALRUS_LINGER_TRIMS);
    uint64_t told_size = node_size_use_cache(&request->fs->nodes, node->node_id);
    size_t got = 0;
    int status = fill(request, view_of(node), &got);
    if (status == 0 && got < request->size && (uint64_t)request->offset + got < told_size) {
        status = refusal(request, NULL, ESTALE, "the topic has become shorter since it was opened; open it again");
    }
    if (status == 0) {
        fuse_reply_buf(request->req, request->reply, got);
    } else {
        fuse_reply_err(request->req, status);
    }
    return true;
}

/* Storing a byte raises the inode's size to include it. */
static void store_byte(struct fs *fs, uint64_t node_id, off_t offset, char byte)
{
    struct fuse_bufvec bytes = FUSE_BUFVEC_INIT(1);
    bytes.buf[0].mem = &byte;
    (void)fuse_lowlevel_notify_store(fs->session, node_id, offset, &bytes, 0);
}

void page_cache_hide_end(struct fs *fs, uint64_t node_id)
{
    store_byte(fs, node_id, HIDDEN_END - 1, 0);
}

/*
 * The kernel passes every answer on to stat(2), but leaves the inode as it is if an invalidation has overtaken that
 * answer. A request that names the open file is for SEEK_END, which must find 0, so its answer takes effect.
 */
static void keep_end_hidden(struct request *request, const struct node *node)
{
    if (open_file_of(request) == NULL && node->open_count > 0 &&
        node_size_has_reader(&request->fs->nodes, node->node_id)) {
        (void)fuse_lowlevel_notify_inval_inode(request->fs->session, node->node_id, -1, 0);
        page_cache_hide_end(request->fs, node->node_id);
    }
}

/*
 * lseek(2) holds the inode's lock, so a touch would wait for it, and none can overwrite the size meanwhile. Storing the
 * last byte raises the size. The cached pages must then go, because the one with the old end has zeros after that.
 * If the last byte cannot be read, the seek may find an earlier end.
 */
static void deliver_size_to_seek(struct request *request, const struct node *node, off_t size)
{
    const struct open_file *file = open_file_of(request);
    struct walrus_position position = {0};
    uint64_t last = (uint64_t)size - 1;
    size_t got = 0;
    char byte = 0;
    if (size == 0 || file->topic == NULL ||
        (!view_of(node)->is_absolute &&
         service_stream_after(file->topic, file->base_offset, last, &last, NULL) != WALRUS_OK)) {
        return;
    }
    if (service_read_stream(file->topic, &position, last, &byte, 1, &got, NULL) == WALRUS_OK && got == 1) {
        store_byte(request->fs, node->node_id, size - 1, byte);
        (void)fuse_lowlevel_notify_inval_inode(request->fs->session, node->node_id, 0, 0);
    }
}

bool page_cache_tell_size(struct request *request, const struct node *node, struct stat *st, bool may_wait)
{
    struct node_table *nodes = &request->fs->nodes;
    if (node->kind != WALRUS_NODE_TOPIC) {
        return true;
    }
    if (view_of(node)->size == NULL) {
        keep_end_hidden(request, node);
        return true;
    }
    pid_t caller = fuse_req_ctx(request->req)->pid;
    if (open_file_of(request) != NULL) {
        open_file_of(request)->seen_end = (uint64_t)st->st_size;
    }
    if (notify_process_is(caller)) {
        st->st_size = (off_t)node_size_for_touch(nodes, node->node_id, (uint64_t)st->st_size);
        return true;
    }
    if (request->opcode == FUSE_SETATTR) {
        /* The caller holds the inode's lock, so a touch would wait for it. The kernel never ignores this answer. */
        (void)node_size_tell(nodes, node->node_id, (uint64_t)st->st_size, caller, true);
        st->st_size = (off_t)node_size_to_deliver(nodes, node->node_id, (uint64_t)st->st_size);
        return true;
    }
    enum size_answer answer = node_size_tell(nodes, node->node_id, (uint64_t)st->st_size, caller, may_wait);
    if (answer == SIZE_MAY_BE_LOST && open_file_of(request) != NULL) {
        uint64_t size = node_size_to_deliver(nodes, node->node_id, (uint64_t)st->st_size);
        deliver_size_to_seek(request, node, (off_t)size);
        node_size_end_delivery(nodes, node->node_id, size);
    } else if (answer == SIZE_MAY_BE_LOST) {
        node_size_deliver(nodes, node->node_id);
    }
    return answer != SIZE_MUST_WAIT;
}
