#include "fs/cache/cached_reads.h"

#include <fcntl.h>

#include "fs/cache/node_size.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/kinds.h"
#include "service/base/clock.h"

/* A smaller topic takes too few requests to gain much. */
static constexpr uint64_t CACHED_BYTES_MIN = 1 << 20;

static bool may_be_cached(const struct request *request, const struct node *node, const struct file_kind *kind,
                          const struct walrus_topic_info *info)
{
    return node->view == VIEW_TOPICS && kind == &file_kind_topic &&
           (request->file_info.flags & (O_ACCMODE | O_NONBLOCK | O_DIRECT)) == O_RDONLY &&
           !service_lookups_wait(request->fs->log) && info->next_offset >= CACHED_BYTES_MIN &&
           info->first_offset == 0 && info->gone_entries == 0 && info->damages == 0;
}

static int find_worker(const struct walrus_cursor_info *cursor, void *context)
{
    bool *has_worker = context;
    *has_worker = !cursor->is_reader;
    return *has_worker;
}

/* A cached reader cannot skip freed entries, so nothing but a later command may free any. May wait for a cursor. */
static bool keeps_all(struct fs *fs, struct service_topic *topic, const struct walrus_topic_info *info)
{
    struct walrus_undo_info undo;
    bool has_worker = false;
    if (info->retention_bytes > 0 || info->settings.retention.mode == WALRUS_RETAIN_ALL) {
        return info->retention_bytes == 0;
    }
    return info->retention_inherited && info->retention_directory == 0 &&
           service_undo_info(fs->log, &undo, nullptr) == WALRUS_OK && undo.default_retention &&
           service_cursor_list(topic, find_worker, &has_worker, nullptr) == WALRUS_OK && !has_worker;
}

/* Filling the cache costs cat more than its few requests, so it pays only for a topic that is read again. */
static bool gains(const struct request *request, bool is_unchanged)
{
    return (caller_kinds_of(request->req) & (CALLER_READS_PIECES | (is_unchanged ? CALLER_READS_ALL : 0))) != 0;
}

bool cached_reads_open_waits(const struct request *request, const struct node *node, const struct file_kind *kind,
                             const struct walrus_topic_info *info)
{
    return may_be_cached(request, node, kind, info) && node->open_count == 0 &&
           gains(request, node->opened_size == info->next_offset);
}

void cached_reads_choose(struct request *request, struct node *node, struct open_file *file,
                         const struct walrus_topic_info *info, bool may_wait)
{
    struct fs *fs = request->fs;
    const pid_t caller = fuse_req_ctx(request->req)->pid;
    const uint64_t size = may_be_cached(request, node, file->kind, info) ? info->next_offset : 0;
    const bool is_unchanged = atomic_exchange(&node->opened_size, size) == size;
    if (node->open_count > 1) {
        node->opened_size = 0;
        return;
    }
    const bool caches = may_wait && size > 0 && gains(request, is_unchanged) && keeps_all(fs, file->topic, info);
    const bool was_cached = atomic_exchange(&node->reads_cached, caches);
    /* Count again after setting the flag. Another open has either been counted by now, or will see the flag. */
    if (!caches || node->open_count > 1) {
        node->reads_cached = false;
        return;
    }
    const uint64_t told_size = node_size_use_cache(&fs->nodes, node->node_id, &file->uses);
    request->file_info.direct_io = 0;
    /* The kept pages end with a short one, which a later size has to drop. */
    request->file_info.keep_cache =
        was_cached && is_unchanged && told_size == size &&
        node_size_end_page(&fs->nodes, node->node_id, size, caller, monotonic_ms()) == SHORT_PAGE_IS_SAFE;
    /* A first read does this for other files, but it may never reach the daemon. */
    topic_uses_add(&fs->uses, file->topic_id, file->topic_created_ns, caller, TOPIC_READ);
}

bool cached_reads_disturbs(const struct node *node)
{
    return node->reads_cached && node->open_count > 1;
}

uint64_t cached_reads_size_for_touch(const struct node *node, uint64_t size)
{
    const uint64_t opened_size = node->opened_size;
    return node->reads_cached && node->open_count > 0 && opened_size > 0 ? opened_size : size;
}
