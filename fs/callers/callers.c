#include "fs/callers/callers.h"

#include <errno.h>
#include <fcntl.h>

#include "fs/cache/page_cache.h"
#include "fs/cache/shared_node.h"
#include "fs/callers/tail_file.h"
#include "fs/callers/tail_hold.h"
#include "fs/callers/tail_reader.h"
#include "fs/consuming/consuming.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/kinds.h"
#include "fs/views/view.h"

int callers_look_up(struct request *request, const struct node *parent, char joined[WALRUS_NAME_MAX + 1],
                    struct node_place *place, struct stat *st)
{
    int status = attributes_find(request->fs, parent, request->name, joined, place, st);
    return shared_node_find(request, parent, status, joined, place, st);
}

bool callers_need_fresh_stat(const struct request *request)
{
    return tail_may_wait_for_events(fuse_req_ctx(request->req)->pid);
}

/*
 * The first READ normally shows that the caller has read the topic. But busybox's mv copies with sendfile(2), for which
 * the kernel sends none if the file is empty or cached.
 */
static void note_reader(const struct request *request, struct open_file *file, unsigned caller_kinds)
{
    const pid_t caller = fuse_req_ctx(request->req)->pid;
    if ((caller_kinds & CALLER_OPENS_SOURCE) != 0) {
        topic_uses_add(&request->fs->uses, file->topic_id, file->topic_created_ns, caller, TOPIC_READ);
    } else if ((request->file_info.flags & O_ACCMODE) != O_WRONLY) {
        atomic_store(&file->reader, caller);
    }
}

static bool takes_plainly(const struct open_file *file)
{
    return file->kind == &file_kind_drain || file->kind == &file_kind_take;
}

void callers_open(struct request *request, const struct node *node, struct open_file *file, unsigned caller_kinds)
{
    if (takes_plainly(file)) {
        file->consuming->may_probe = (caller_kinds & CALLER_PROBES) != 0;
    }
    note_reader(request, file, caller_kinds);
    tail_reader_open(request, node, file, caller_kinds);
    if ((caller_kinds & CALLER_MAY_FOLLOW) != 0 && file->only_reads && node->view == VIEW_TOPICS) {
        tail_hold_open(request, file);
    }
}

enum callers_stat callers_stat(struct request *request, const struct node *node, struct stat *st, bool may_wait)
{
    return tail_reader_tell_size(request, node, st, may_wait) ? tail_hold_stat(request, st, may_wait)
                                                              : CALLERS_STAT_MUST_WAIT;
}

/*
 * A control file has no size, and tac would take a part of it for the whole. Other programs are not refused: they may
 * only want to know how much is left, and take an error badly.
 *
 * A tail that the daemon cannot see would take every entry, and print none. It ignores a failed seek, so its reads
 * fail.
 */
bool callers_seek_end(struct request *request, const struct node *node)
{
    struct open_file *file = open_file_of(request);
    tail_reader_check(request, file);
    if (takes_plainly(file) && atomic_load(&file->read_end) == 0 && !caller_is_seen(request->req)) {
        atomic_store(&file->consuming->may_be_unseen_tail, true);
        return false;
    }
    return node->kind != WALRUS_NODE_TOPIC || view_of(node)->size != NULL ||
           (caller_kinds_of(request->req) & CALLER_READS_BACKWARDS) == 0;
}

/*
 * Not at the open, because bzip2 and zstd open what they are about to replace. The read counts for the thread that
 * opened the file, although another one may make it.
 */
static void remember_reader(struct fs *fs, struct open_file *file)
{
    pid_t reader = atomic_load(&file->reader) != 0 ? atomic_exchange(&file->reader, 0) : 0;
    if (reader != 0) {
        topic_uses_add(&fs->uses, file->topic_id, file->topic_created_ns, reader, TOPIC_READ);
    }
}

/*
 * Kernels such as 6.18 do not advance the position of a read through io_uring. After a short read they ask for exactly
 * the rest at the same offset, and would join the two answers. Failing that request ends the read with the right bytes.
 * A program that relies on the file's position would then ask for that offset for ever, so those reads fail too. In a
 * topic, which programs read at random, the pattern could be chance.
 */
static bool is_repeated_by_io_uring(struct request *request, struct open_file *file, size_t size)
{
    const uint64_t offset = (uint64_t)request->offset;
    uint32_t last_size = atomic_load_explicit(&file->asked_size, memory_order_relaxed);
    bool repeats = offset == atomic_load_explicit(&file->asked_offset, memory_order_relaxed) && size < last_size &&
                   (last_size == UINT32_MAX || offset + last_size - size == file->read_end) && !file->kind->is_stream;
    if (repeats) {
        const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
        repeats = node != NULL && view_of(node)->size == NULL;
    }
    atomic_store_explicit(&file->asked_offset, offset, memory_order_relaxed);
    atomic_store_explicit(&file->asked_size, repeats ? UINT32_MAX : (uint32_t)size, memory_order_relaxed);
    return repeats;
}

bool callers_read(struct request *request, struct open_file *file, size_t size)
{
    remember_reader(request->fs, file);
    if (page_cache_asks(request)) {
        return false;
    }
    if (takes_plainly(file) && atomic_load(&file->consuming->may_be_unseen_tail)) {
        fuse_reply_err(request->req,
                       refusal(request, NULL, ESPIPE,
                               "cannot consume after a seek to the end: the daemon cannot see the caller, and a tail "
                               "would skip entries; use cat"));
        return true;
    }
    if (is_repeated_by_io_uring(request, file, size)) {
        fuse_reply_err(
            request->req,
            refusal(request, NULL, EIO, "this kernel repeats bytes in reads through io_uring; use read(2) instead"));
        return true;
    }
    if (tail_reader_note_read(request, file)) {
        fuse_reply_buf(request->req, NULL, 0);
        return true;
    }
    return false;
}

void callers_forget(struct fs *fs, struct open_file *file)
{
    tail_hold_close(file);
    tail_end(&file->tail, &fs->tail_count);
}

void callers_save(const struct open_file *file, struct handover *state)
{
    tail_save(&file->tail, state);
    tail_hold_save(file, state);
}

void callers_restore(struct fs *fs, struct open_file *file, const struct handover_record *record)
{
    tail_restore(&file->tail, &fs->tail_count, record);
    tail_hold_restore(file, record);
    /* A revival may not know the position in a file that consumes nothing, so a tail must get the large size. */
    file->tail.has_begun = file->kind->has_next == NULL;
}
