#include "fs/cache/shared_node.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cache/cached_reads.h"
#include "fs/callers/programs/intent.h"
#include "fs/state/fs_state.h"
#include "fs/state/node_base.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/view.h"
#include "service/base/clock.h"

#define THREAD_SLOTS 4096U
#define RETRY_PATIENCE_MS 60000 /* a caller that has not returned by then is taken to be gone */
#define UNKNOWN_RETRY_MS 1000   /* the same for a caller without a thread id, which never ends its retry */

#define DELETED_SUFFIX " (deleted)"

/* An open that was answered with ESTALE. */
struct retry {
    pid_t thread; /* 0: the slot is free */
    bool only_reads;
    uint64_t until_ms;
};

/* A daemon serves one mount. */
static pthread_mutex_t retry_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct retry retries[THREAD_SLOTS];
static _Atomic uint64_t unknown_retry_until_ms;

static pid_t caller_of(const struct request *request)
{
    return fuse_req_ctx(request->req)->pid;
}

static bool only_reads(const struct request *request)
{
    return !view_wants_write(request->file_info.flags);
}

/* ---- repeated opens ---- */

/* Its `thread` is 0 unless the caller repeats an open. */
static struct retry find_retry(pid_t caller, bool ends)
{
    struct retry *slot = &retries[(unsigned)caller % THREAD_SLOTS];
    struct retry found = {0};
    pthread_mutex_lock(&retry_mutex);
    if (slot->thread == caller) {
        found = *slot;
        slot->thread = ends ? 0 : caller;
    }
    pthread_mutex_unlock(&retry_mutex);
    return found;
}

/* A second ESTALE would reach the program. So this is false if the repeat could not be recognized. */
static bool begin_retry(const struct request *request)
{
    const pid_t caller = caller_of(request);
    struct retry *slot = &retries[(unsigned)caller % THREAD_SLOTS];
    const uint64_t now_ms = monotonic_ms();
    pthread_mutex_lock(&retry_mutex);
    const bool begins = caller != 0 && slot->thread != caller && (slot->thread == 0 || now_ms > slot->until_ms);
    if (begins) {
        *slot = (struct retry){caller, only_reads(request), now_ms + RETRY_PATIENCE_MS};
    }
    pthread_mutex_unlock(&retry_mutex);
    return begins;
}

/* Callers in another PID namespace cannot be told apart, so only one of them at a time repeats an open. */
static bool begin_unknown_retry(const struct request *request)
{
    const uint64_t now_ms = monotonic_ms();
    uint64_t until_ms = unknown_retry_until_ms;
    return caller_of(request) == 0 && now_ms > until_ms &&
           atomic_compare_exchange_strong(&unknown_retry_until_ms, &until_ms, now_ms + UNKNOWN_RETRY_MS);
}

void shared_node_note_stale(const struct request *request)
{
    (void)(begin_retry(request) || begin_unknown_retry(request));
}

/* ---- Fluent Bit ---- */

/* Copies the request's name without the suffix that /proc adds. False unless Fluent Bit asks for such a name. */
static bool strip_suffix(const struct request *request, char stripped[WALRUS_NAME_MAX + 1])
{
    const size_t length = strlen(request->name);
    const size_t suffix_length = strlen(DELETED_SUFFIX);
    if (length <= suffix_length || strcmp(request->name + length - suffix_length, DELETED_SUFFIX) != 0) {
        return false;
    }
    (void)snprintf(stripped, WALRUS_NAME_MAX + 1, "%.*s", (int)(length - suffix_length), request->name);
    return intent_needs_path(request);
}

static void take_name_away(struct fs *fs, const struct node *node)
{
    const char *name = node->name;
    const char *slash = strrchr(name, '/');
    const char *last = slash != NULL ? slash + 1 : name;
    char parent_name[WALRUS_NAME_MAX + 1];
    struct walrus_node parent = {.id = NODE_ROOT_ID};
    struct node_ids parents = {0};
    (void)snprintf(parent_name, sizeof parent_name, "%.*s", slash != NULL ? (int)(slash - name) : 0, name);
    if (slash != NULL && service_lookup(fs->log, parent_name, &parent, NULL) != WALRUS_OK) {
        return;
    }
    (void)node_table_retire(&fs->nodes, node->node_id);
    node_table_find_namespace(&fs->nodes, parent.id, parent_name, &parents);
    transport_note_lock_holder(&fs->transport); /* any lookup is one */
    if (parents.count > 0 && transport_begin_notice(&fs->transport)) {
        (void)fuse_lowlevel_notify_inval_entry(fs->session, parents.items[0], last, strlen(last));
        transport_end_notice(&fs->transport);
    }
    free(parents.items);
}

/* ---- lookups ---- */

int shared_node_find(struct request *request, const struct node *parent, int status, char joined[WALRUS_NAME_MAX + 1],
                     struct node_place *place, struct stat *st)
{
    struct fs *fs = request->fs;
    char stripped[WALRUS_NAME_MAX + 1];
    if (status == ENOENT && view_of(parent)->size != NULL && strip_suffix(request, stripped) &&
        view_find(parent, stripped) == VIEW_NONE) {
        status = attributes_find(fs, parent, stripped, joined, place, st);
    }
    if (status != 0 || place->kind != WALRUS_NODE_TOPIC || view_by_number(place->view)->size == NULL) {
        return status;
    }
    const struct retry retry = find_retry(caller_of(request), false);
    place->is_repeat = retry.thread != 0;
    place->is_for_reader = place->is_repeat && retry.only_reads;
    place->rights = (struct node_rights){st->st_mode, st->st_uid, st->st_gid};
    place->rights_may_change = !fs->options->is_remote;
    return 0;
}

/* ---- opens ---- */

/* A node that has a reader cannot move to the head. */
int shared_node_check_base(struct request *request, const struct node *node, const struct walrus_topic_info *info)
{
    struct node_table *nodes = &request->fs->nodes;
    const bool reads = (request->file_info.flags & O_ACCMODE) != O_WRONLY;
    if (node->view != VIEW_TOPICS || !reads || node->base_offset >= info->first_offset || !begin_retry(request)) {
        return 0;
    }
    node_base_follow_head(nodes, node->node_id);
    return ESTALE;
}

bool shared_node_open_waits(const struct node *node, unsigned caller_kinds)
{
    return node->view == VIEW_TOPICS && intent_of_opener_needs_path(caller_kinds);
}

static bool is_crowded(const struct request *request, const struct node_company *company)
{
    if (!company->has_plain_reader || company->writer_count == 0) {
        return false;
    }
    /*
     * In an outage a write holds the inode's lock, which a seek needs, and on some kernels a close. Each open of a
     * shared node also asks for the attributes once more.
     */
    if (service_lookups_wait(request->fs->log)) {
        return true;
    }
    /* A splice would hold up the writer, and could fail at an unfinished line. Any new reader may splice. */
    if (only_reads(request) || company->has_other_reader) {
        return true;
    }
    /* Each write and each fsync(2) holds the inode's lock, so two writers would take turns and share no sync. */
    return company->writer_count > 1;
}

/* A store into a shared mapping would reach the readers through the page cache. */
static bool may_spoil_cache(const struct request *request, const struct node_company *company)
{
    return company->has_plain_reader && (request->file_info.flags & O_ACCMODE) == O_RDWR;
}

int shared_node_admit(struct request *request, const struct node *node, const struct walrus_topic_info *info,
                      unsigned caller_kinds)
{
    struct node_table *nodes = &request->fs->nodes;
    const bool is_repeat = find_retry(caller_of(request), true).thread != 0;
    if (view_of(node)->size == NULL) {
        return 0;
    }
    const uint64_t gone_bytes = node->view == VIEW_TOPICS ? info->gone_bytes : 0;
    const struct node_company company = node_table_company(nodes, node->node_id, gone_bytes);
    const bool is_unsafe =
        company.has_other_offsets || may_spoil_cache(request, &company) || cached_reads_disturbs(node);
    if (is_unsafe && node_table_retire(nodes, node->node_id) && begin_unknown_retry(request)) {
        return ESTALE;
    }
    const bool must_leave = is_unsafe || is_crowded(request, &company);
    const bool has_lost_name = only_reads(request) && !company.has_name;
    if ((must_leave || has_lost_name) && company.was_looked_up && !is_repeat && begin_retry(request)) {
        if (is_unsafe || (must_leave && service_lookups_wait(request->fs->log))) {
            (void)node_table_retire(nodes, node->node_id); /* the next such open would have to leave too */
        } else if (must_leave) {
            node_table_note_crowd(nodes, node->node_id);
        }
        return ESTALE;
    }
    if (company.was_looked_up && shared_node_open_waits(node, caller_kinds)) {
        take_name_away(request->fs, node);
    }
    return 0;
}
