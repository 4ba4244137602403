#include "fs/callers/tail_reader.h"

#include <fcntl.h>

#include "fs/callers/tail_arguments.h"
#include "fs/callers/tail_file.h"
#include "fs/inotify/notifier.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/view.h"

/* GNU tail reads up to the size or the end of the file, so this only has to exceed any entry. */
#define MORE_BYTES (UINT64_C(1) << 32)

#define STAT_SLOTS 256u

/*
 * The threads that have not read since their stat(2) of an open control file. A tail that inherits a descriptor is not
 * its first reader, but it does that call. To check each new thread instead would slow those who share a descriptor.
 */
static _Atomic pid_t stat_callers[STAT_SLOTS];

static _Atomic pid_t *stat_slot_of(pid_t caller)
{
    return &stat_callers[(unsigned)caller % STAT_SLOTS];
}

static bool is_on_control_file(const struct request *request)
{
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    return node != NULL && view_of(node)->size == NULL;
}

static bool is_following_tail(const struct request *request)
{
    return (caller_kinds_of(request->req) & CALLER_MAY_FOLLOW) != 0 &&
           tail_arguments_of(fuse_req_ctx(request->req)->pid) != TAIL_FOLLOWS_NOTHING;
}

void tail_reader_check(struct request *request, struct open_file *file)
{
    struct fs *fs = request->fs;
    pid_t caller = fuse_req_ctx(request->req)->pid;
    if (!file->only_reads || tail_is(&file->tail, caller) || !is_following_tail(request)) {
        return;
    }
    bool is_control_file = is_on_control_file(request);
    enum tail_events events = TAIL_POLLS;
    if (caller_has_threads(caller)) { /* the second one waits for the events */
        events = is_control_file ? TAIL_REGULARLY : TAIL_AFTER_APPENDS;
    } else if (!is_control_file) {
        return;
    }
    tail_start(&file->tail, &fs->tail_count, caller, events);
    fs->keep_file_again(file);
    if (events == TAIL_REGULARLY) {
        notifier_note(fs->notifier, file->topic_id);
    }
}

/* When `tail -F` opens a name again, it does not seek to the end, by which the daemon otherwise knows it. */
static bool may_be_reopened_by_tail(const struct request *request, const struct node *node, unsigned caller_kinds)
{
    if (view_of(node)->size != NULL) {
        return (caller_kinds & CALLER_MAY_FOLLOW) != 0; /* uutils then waits for events */
    }
    return (request->file_info.flags & O_NONBLOCK) != 0; /* GNU then reads only if the size says so */
}

void tail_reader_open(struct request *request, const struct node *node, struct open_file *file, unsigned caller_kinds)
{
    if (may_be_reopened_by_tail(request, node, caller_kinds)) {
        tail_reader_check(request, file);
    }
}

bool tail_reader_note_read(struct request *request, struct open_file *file)
{
    struct tail_state *tail = &file->tail;
    pid_t caller = fuse_req_ctx(request->req)->pid;
    bool follows_stat = caller != 0 && atomic_load_explicit(stat_slot_of(caller), memory_order_relaxed) == caller;
    if (follows_stat) {
        *stat_slot_of(caller) = 0;
    }
    if (follows_stat || !atomic_load_explicit(&tail->is_checked, memory_order_relaxed)) {
        tail->is_checked = true;
        if (is_on_control_file(request)) {
            tail_reader_check(request, file);
        }
    }
    if (!tail_is(tail, caller)) {
        return false;
    }
    tail->read_mark = tail->offered_mark; /* once it reads, it reads to the end */
    return !atomic_exchange(&tail->has_begun, true) && file->kind->has_next != NULL;
}

struct tail_search {
    uint64_t node_id;
    pid_t caller;
    uint64_t position;
    struct open_file *locked; /* NULL if somebody else has the lock */
};

/* A close waits for the file's lock, so the lock keeps the file after the search. */
static bool lock_if_followed(struct open_file *file, void *context)
{
    struct tail_search *search = context;
    if (!tail_is(&file->tail, search->caller) || file->node_id != search->node_id) {
        return false;
    }
    search->position = file->read_end;
    search->locked = pthread_mutex_trylock(&file->mutex) == 0 ? file : NULL;
    return true;
}

/* A wrong yes costs one read. But `tail -F` looks at the name again only while the answer is no. */
static bool may_have_more(struct open_file *file)
{
    struct walrus_topic_info info;
    if (file->kind->has_next != NULL) {
        return file->kind->has_next(file);
    }
    if (file->topic == NULL || service_topic_info(file->topic, &info, NULL) != WALRUS_OK) {
        return true;
    }
    file->tail.offered_mark = info.next_sequence + 1;
    return file->tail.offered_mark != file->tail.read_mark;
}

static uint64_t bytes_ahead(struct open_file *file)
{
    /* A tail that has yet to find its last lines would search a large file backwards. */
    if (!file->tail.has_begun) {
        return 1;
    }
    return may_have_more(file) ? MORE_BYTES : 0;
}

bool tail_reader_tell_size(struct request *request, const struct node *node, struct stat *st, bool may_wait)
{
    struct fs *fs = request->fs;
    struct tail_search search = {.node_id = node->node_id, .caller = fuse_req_ctx(request->req)->pid};
    if (node->open_count == 0 || view_of(node)->size != NULL || open_file_of(request) != NULL) {
        return true;
    }
    if (fs->tail_count == 0 || !file_table_any(&fs->files, lock_if_followed, &search)) {
        *stat_slot_of(search.caller) = search.caller;
        return true;
    }
    uint64_t ahead = 1;
    if (search.locked != NULL) {
        ahead = may_wait ? bytes_ahead(search.locked) : 0;
        pthread_mutex_unlock(&search.locked->mutex);
    }
    st->st_size = (off_t)(search.position + ahead);
    return may_wait;
}
