#include "fs/callers/tail_hold.h"

#include <stdlib.h>
#include <string.h>

#include <linux/fuse.h>

#include "fs/cache/page_cache.h"
#include "fs/callers/pipe_watch.h"
#include "fs/callers/tail_arguments.h"
#include "fs/helpers/output_probe.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/file_topic.h"
#include "service/base/clock.h"
#include "service/core/handover.h"

#define THREAD_SLOTS 1024U
#define OPENING_STATS 2U /* before tail follows; one that waited would let it skip lines */
#define SLEEP_MS_MIN 500U
#define WAIT_MS_MAX 60000U

/* The tail makes one call at a time, and that call alone changes this. */
struct tail_hold {
    pid_t thread_id;
    bool follows_name;
    bool is_terminal;
    bool is_file; /* or a terminal */
    struct pipe_watch pipe;
    atomic_bool is_closing;
    struct waiting *_Atomic waiting; /* NULL until the output is known */
    unsigned stat_count;             /* up to OPENING_STATS */
    uint64_t end;                    /* the size at the last call that found nothing new */
    uint64_t asked_ms;               /* the time of that call */
};

/* How many files have a hold: in all, and by the thread's id. */
static atomic_uint hold_count;
static atomic_uint thread_counts[THREAD_SLOTS];

static atomic_uint *count_of(pid_t thread_id)
{
    return &thread_counts[(unsigned)thread_id % THREAD_SLOTS];
}

static void add_hold(struct open_file *file, pid_t thread_id, bool follows_name)
{
    struct tail_hold *hold = malloc(sizeof *hold);
    if (hold != NULL) {
        *hold = (struct tail_hold){.thread_id = thread_id, .follows_name = follows_name, .end = WALRUS_NOWHERE};
        file->tail.hold = hold;
        atomic_fetch_add(count_of(thread_id), 1);
        hold_count++;
    }
}

/*
 * Whether the path spells out the mount point, or at least its last component, and then the topic's name. Any other
 * path may lead through a symbolic link.
 */
static bool is_direct(const char *path, const char *mountpoint, const char *name)
{
    char whole[PATH_MAX + WALRUS_NAME_MAX + 2];
    const size_t whole_bytes = (size_t)snprintf(whole, sizeof whole, "%s/%s", mountpoint, name);
    path += strncmp(path, "./", 2) == 0 ? 2 : 0;
    const size_t bytes = strlen(path);
    if (whole_bytes >= sizeof whole || bytes > whole_bytes || bytes <= strlen(name) + 1) {
        return false;
    }
    const char *end = whole + whole_bytes - bytes;
    return strcmp(end, path) == 0 && (end == whole || end[-1] == '/');
}

void tail_hold_open(const struct request *request, struct open_file *file)
{
    const struct fs_options *options = request->fs->options;
    const pid_t caller = fuse_req_ctx(request->req)->pid;
    char path[PATH_MAX] = "";
    const enum tail_follows follows = tail_arguments_of_only_file(caller, path);
    /* A tail with threads waits for events. */
    if (follows == TAIL_FOLLOWS_NOTHING || file->tail.events != TAIL_POLLS) {
        return;
    }
    /* Nothing tells the daemon that a link has changed, and a remote mount may not hear that a name has. */
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    if (follows == TAIL_FOLLOWS_FILE ||
        (!options->is_remote && node != nullptr && is_direct(path, options->mountpoint, node->name))) {
        add_hold(file, caller, follows == TAIL_FOLLOWS_NAME);
    }
}

void tail_hold_close(struct open_file *file)
{
    if (file->tail.hold == NULL) {
        return;
    }
    open_file_lock(file, true);
    struct tail_hold *hold = file->tail.hold;
    hold->is_closing = true;
    open_file_unlock(file);
    pipe_watch_end(&hold->pipe);
    /* A stat(2) of the path can overtake the close. */
    while (hold->waiting != NULL && !waiting_is_idle(hold->waiting)) {
        waiting_wake(hold->waiting);
        sleep_ms(1);
    }
    waiting_close(hold->waiting);
    atomic_fetch_sub(count_of(hold->thread_id), 1);
    hold_count--;
    file->tail.hold = NULL;
    free(hold);
}

static bool must_go_on(struct open_file *file)
{
    const struct tail_hold *hold = file->tail.hold;
    return hold->is_closing || (!hold->is_file && !hold->pipe.is_on) ||
           monotonic_ms() - hold->asked_ms >= WAIT_MS_MAX ||
           (hold->follows_name && service_topic_has_lost_name(file->topic));
}

static bool serve(struct waiting_read *read)
{
    struct fs *fs = waiting_fs(read->waiting);
    struct request request = {.fs = fs,
                              .req = read->req,
                              .opcode = FUSE_GETATTR,
                              .requester = read->requester,
                              .node_id = read->file->node_id};
    struct file_rest rest;
    struct stat st;
    if (file_topic_rest(fs, read->file, (uint64_t)read->stat.st_size, READ_FRESH, &rest) == 0 && rest.bytes == 0 &&
        !rest.deleted && !must_go_on(read->file)) {
        return false;
    }
    const struct node *node = node_table_find(&fs->nodes, request.node_id);
    if (node != NULL && attributes_of_node(fs, node, &st) == 0 && page_cache_tell_size(&request, node, &st, true)) {
        read->stat = st;
    }
    waiting_answer(read, 0, NULL, 0);
    page_cache_note_sent(&request, request.node_id);
    return true;
}

struct search {
    const struct request *request;
    unsigned count;
    struct open_file *locked;
};

/* A close waits for the file's lock, so the lock keeps the file after the search. */
static bool lock_if_callers(struct open_file *file, void *context)
{
    struct search *search = context;
    const struct tail_hold *hold = file->tail.hold;
    if (hold != NULL && hold->thread_id == fuse_req_ctx(search->request->req)->pid && search->count++ == 0 &&
        file->node_id == search->request->node_id && pthread_mutex_trylock(&file->mutex) == 0) {
        search->locked = file;
    }
    return false;
}

static bool is_time_to_wait(const struct open_file *file, struct tail_hold *hold, uint64_t size)
{
    const uint64_t now_ms = monotonic_ms();
    const bool has_slept = size == hold->end && now_ms - hold->asked_ms >= SLEEP_MS_MIN;
    if (hold->stat_count < OPENING_STATS) {
        hold->stat_count++;
        return false;
    }
    if (size != 0 && size != file->read_end && size != file->seen_end) {
        return false;
    }
    hold->end = size;
    hold->asked_ms = now_ms;
    return (hold->is_terminal && file->delimiter_length == 1 && file->delimiter == '\n') ||
           (has_slept && (hold->is_file || hold->pipe.is_on));
}

static enum callers_stat hold_locked(struct request *request, struct open_file *file, const struct stat *st,
                                     bool may_wait)
{
    struct tail_hold *hold = file->tail.hold;
    if (hold->waiting == NULL && !may_wait) {
        return CALLERS_STAT_MUST_WAIT;
    }
    if (hold->waiting == NULL) {
        hold->is_terminal = output_probe_is_terminal(hold->thread_id);
        hold->waiting = waiting_open(&request->fs->waitings, request->fs, file->topic, &request->fs->readers, serve);
        hold->is_file = hold->is_terminal || output_probe_is_file(hold->thread_id);
        if (!hold->is_file && hold->waiting != NULL) {
            pipe_watch_begin(&hold->pipe, hold->thread_id, hold->waiting);
        }
    }
    if (hold->waiting == NULL || !is_time_to_wait(file, hold, (uint64_t)st->st_size)) {
        return CALLERS_STAT_GOES_ON;
    }
    waiting_park_stat(hold->waiting, request, file, st);
    return CALLERS_STAT_IS_PARKED;
}

enum callers_stat tail_hold_stat(struct request *request, const struct stat *st, bool may_wait)
{
    struct search search = {.request = request};
    if (*count_of(fuse_req_ctx(request->req)->pid) == 0 || request->opcode != FUSE_GETATTR ||
        open_file_of(request) != NULL) {
        return CALLERS_STAT_GOES_ON;
    }
    (void)file_table_any(&request->fs->files, lock_if_callers, &search);
    if (search.locked == NULL) {
        return CALLERS_STAT_GOES_ON;
    }
    /* With two files, tail -F is comparing the old one with what the name has now. */
    enum callers_stat told =
        search.count == 1 ? hold_locked(request, search.locked, st, may_wait) : CALLERS_STAT_GOES_ON;
    pthread_mutex_unlock(&search.locked->mutex);
    return told;
}

static bool wake(struct open_file *file, void *context)
{
    const struct tail_hold *hold = file->tail.hold;
    (void)context;
    if (hold != NULL && hold->waiting != NULL) {
        waiting_wake(hold->waiting);
    }
    return false;
}

bool tail_hold_tick(struct fs *fs)
{
    return hold_count > 0 && !file_table_any(&fs->files, wake, NULL);
}

void tail_hold_save(const struct open_file *file, struct handover *state)
{
    const struct tail_hold *hold = file->tail.hold;
    if (hold != NULL) {
        handover_put_number(state, "held_tail", (uint64_t)hold->thread_id);
        handover_put_number(state, "held_tail_follows_name", hold->follows_name);
    }
}

void tail_hold_restore(struct open_file *file, const struct handover_record *record)
{
    if (handover_number(record, "held_tail") != 0) {
        add_hold(file, (pid_t)handover_number(record, "held_tail"),
                 handover_number(record, "held_tail_follows_name") != 0);
    }
}
