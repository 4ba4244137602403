#include "fs/remote/listed_stats.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fs/cache/shared_node.h"
#include "fs/views/late_close.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/view.h"
#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/core/excerpts.h"

#define LISTINGS_MAX 16U
#define DIRECTORIES_MAX 8U
#define BATCH_MIN 32U
#define BATCH_MAX 512U
#define AGE_MS_MAX 1000U

/* Of the time just before a question. */
struct moment {
    uint64_t ms;
    uint64_t name_changes;
};

struct directory {
    uint64_t node_id;
    char name[WALRUS_NAME_MAX + 1];
    struct stat st;
    struct moment asked;
};

struct batch {
    struct moment asked;
    size_t count;
    size_t taken;
    struct topic_excerpt rows[BATCH_MAX]; /* the id is 0 for a directory, and for whatever the log has left out */
};

struct listing {
    pid_t thread;
    uint64_t node_id;
    const struct buffer *names;
    size_t next;          /* the offset in `names` of the name that is expected */
    const char *last;     /* the name before it, which ls may ask for again; or NULL */
    struct batch *batch;  /* may be NULL */
    struct moment missed; /* the thread's last request that got no answer here */
    unsigned directory_count;
    struct directory directories[DIRECTORIES_MAX];
};

/* A daemon serves one mount. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct listing *listings[LISTINGS_MAX];
static atomic_uint listing_count;

static struct moment now(void)
{
    return (struct moment){monotonic_ms(), attributes_name_changes()};
}

static bool is_recent(struct moment asked)
{
    return asked.name_changes == attributes_name_changes() && monotonic_ms() - asked.ms < AGE_MS_MAX;
}

/* Returns the caller's listing with the mutex locked, or NULL. */
static struct listing *lock_listing(const struct request *request)
{
    if (listing_count == 0) {
        return NULL;
    }
    pthread_mutex_lock(&mutex);
    for (unsigned i = 0; i < listing_count; i++) {
        if (listings[i]->thread == fuse_req_ctx(request->req)->pid) {
            return listings[i];
        }
    }
    pthread_mutex_unlock(&mutex);
    return NULL;
}

/* Of these names, or of this thread. */
static void end_listings(const struct buffer *names, pid_t thread)
{
    if (listing_count == 0) {
        return;
    }
    pthread_mutex_lock(&mutex);
    for (unsigned i = listing_count; i-- > 0;) {
        if (listings[i]->names == names || listings[i]->thread == thread) {
            free(listings[i]->batch);
            free(listings[i]);
            listings[i] = listings[--listing_count];
        }
    }
    pthread_mutex_unlock(&mutex);
}

void listed_stats_end(const struct buffer *names)
{
    end_listings(names, 0);
}

bool listed_stats_begin(const struct request *request, const struct node *directory, const struct buffer *names,
                        size_t first)
{
    const pid_t thread = fuse_req_ctx(request->req)->pid;
    end_listings(names, thread); /* the last one may not be closed yet, and has older answers */
    if (!service_lookups_wait(request->fs->log) || directory->view != VIEW_TOPICS || thread == 0 ||
        (caller_kinds_of(request->req) & CALLER_ONLY_LISTS) == 0) {
        return false;
    }
    pthread_mutex_lock(&mutex);
    struct listing *listing = listing_count < LISTINGS_MAX ? malloc(sizeof *listing) : NULL;
    if (listing != NULL) {
        *listing = (struct listing){.thread = thread, .node_id = directory->node_id, .names = names, .next = first};
        listings[listing_count++] = listing;
    }
    pthread_mutex_unlock(&mutex);
    return listing != NULL;
}

/* ---- topics ---- */

static bool is_next(const struct listing *listing, const struct request *request)
{
    return request->node_id == listing->node_id && listing->next < listing->names->length &&
           strcmp(listing->names->chars + listing->next, request->name) == 0;
}

static bool has_next(const struct listing *listing)
{
    return listing->batch != NULL && listing->batch->taken < listing->batch->count && is_recent(listing->batch->asked);
}

static int keep(const void *row, void *context)
{
    const struct topic_excerpt *excerpt = row;
    struct batch *batch = context;
    if (excerpt->index < batch->count) {
        batch->rows[excerpt->index] = *excerpt;
    }
    return 0;
}

/* A batch grows with the use of the last one, so frequent changes of names waste little. */
static size_t list_next_names(const struct listing *listing, const struct node *parent, struct buffer *texts)
{
    const size_t wanted = MIN(BATCH_MIN + (listing->batch != NULL ? 8 * listing->batch->taken : 0), BATCH_MAX);
    const struct buffer *names = listing->names;
    char joined[WALRUS_NAME_MAX + 1];
    size_t count = 0;
    for (size_t at = listing->next; at < names->length && count < wanted; at += strlen(names->chars + at) + 1) {
        if (name_join(parent, names->chars + at, joined) != 0) {
            joined[0] = '\0';
        }
        buffer_append(texts, joined, strlen(joined) + 1);
        count++;
    }
    return texts->failed ? 0 : count;
}

bool listed_stats_fetch(const struct request *request, const struct node *parent)
{
    struct listing *listing = lock_listing(request);
    struct buffer texts = {0};
    char *names[BATCH_MAX];
    if (listing == NULL) {
        return false;
    }
    const size_t count = is_next(listing, request) && !has_next(listing) ? list_next_names(listing, parent, &texts) : 0;
    pthread_mutex_unlock(&mutex);
    struct batch *batch = count > 0 ? calloc(1, sizeof *batch) : NULL;
    if (batch != NULL) {
        batch->asked = now();
        batch->count = count;
        for (size_t i = 0, at = 0; i < count; at += strlen(names[i++]) + 1) {
            names[i] = texts.chars + at;
        }
        /* Without answers, the ordinary lookups wait for a late close or for a node. */
        struct wait_optional optional;
        wait_optional_begin(&optional);
        if (late_close_find(request).topic_bits == 0) {
            (void)service_read_excerpts(request->fs->log, names, count, &(struct excerpt_choice){0}, keep, batch,
                                        &(struct walrus_error){0});
        }
        wait_optional_end(&optional);
    }
    buffer_free(&texts);
    if (batch != NULL && (listing = lock_listing(request)) != NULL) {
        free(listing->batch);
        listing->batch = batch;
        listing->last = NULL;
        batch = NULL;
        pthread_mutex_unlock(&mutex);
    }
    free(batch);
    return count > 0;
}

/* Leaves the id 0 if there is no answer. */
static void take_locked(struct listing *listing, const struct request *request, struct topic_excerpt *excerpt)
{
    struct batch *batch = listing->batch;
    if (batch == NULL) {
        return;
    }
    /* A batch that came too late still passes its first name, or ls would be out of order from there on. */
    if (is_next(listing, request) && batch->taken < batch->count && (batch->taken == 0 || is_recent(batch->asked))) {
        listing->last = listing->names->chars + listing->next;
        listing->next += strlen(request->name) + 1;
        batch->taken++;
    }
    if (listing->last != NULL && request->node_id == listing->node_id && strcmp(listing->last, request->name) == 0 &&
        is_recent(batch->asked)) {
        *excerpt = batch->rows[batch->taken - 1];
    }
}

/* ---- directories ---- */

/* By its name, or else by its node. */
static struct directory *find_directory_locked(struct listing *listing, const char *name, uint64_t node_id)
{
    for (unsigned i = 0; i < listing->directory_count; i++) {
        struct directory *directory = &listing->directories[i];
        if (name != NULL ? strcmp(directory->name, name) == 0 : directory->node_id == node_id) {
            return directory;
        }
    }
    return NULL;
}

/* Returns its node id, or 0. */
static uint64_t recall_directory_locked(struct listing *listing, const char *name, uint64_t node_id, struct stat *st)
{
    const struct directory *directory = find_directory_locked(listing, name, node_id);
    listing->missed = now();
    if (directory == NULL || !is_recent(directory->asked)) {
        return 0;
    }
    *st = directory->st;
    return directory->node_id;
}

void listed_stats_note(const struct request *request, const struct node *node, const struct stat *st)
{
    struct listing *listing = node->kind == WALRUS_NODE_NAMESPACE && node->view == VIEW_TOPICS && !view_is_root(node)
                                  ? lock_listing(request)
                                  : NULL;
    if (listing == NULL) {
        return;
    }
    struct directory *directory = find_directory_locked(listing, node->name, 0);
    if (directory == NULL && listing->directory_count < DIRECTORIES_MAX) {
        directory = &listing->directories[listing->directory_count++];
    }
    if (directory != NULL) {
        *directory = (struct directory){.node_id = node->node_id, .st = *st, .asked = listing->missed};
        (void)snprintf(directory->name, sizeof directory->name, "%s", node->name);
    }
    pthread_mutex_unlock(&mutex);
}

bool listed_stats_of_directory(const struct request *request, struct stat *st)
{
    struct listing *listing = lock_listing(request);
    if (listing == NULL) {
        return false;
    }
    const bool is_known = recall_directory_locked(listing, NULL, request->node_id, st) != 0;
    pthread_mutex_unlock(&mutex);
    return is_known;
}

struct node *listed_stats_look_up(struct request *request, struct stat *st)
{
    struct fs *fs = request->fs;
    const struct node *parent = listing_count > 0 ? node_table_find(&fs->nodes, request->node_id) : NULL;
    char name[WALRUS_NAME_MAX + 1];
    struct topic_excerpt excerpt = {0};
    struct node_place place;
    if (parent == NULL || parent->view != VIEW_TOPICS || name_join(parent, request->name, name) != 0) {
        return NULL;
    }
    struct listing *listing = lock_listing(request);
    if (listing == NULL) {
        return NULL;
    }
    take_locked(listing, request, &excerpt);
    const uint64_t directory_id = excerpt.id == 0 ? recall_directory_locked(listing, name, 0, st) : 0;
    pthread_mutex_unlock(&mutex);
    if (excerpt.id == 0) {
        return directory_id != 0 ? node_table_look_up_again(&fs->nodes, directory_id) : NULL;
    }
    attributes_of_excerpt(fs, name, &excerpt, &place, st);
    (void)shared_node_find(request, parent, 0, name, &place, st);
    return node_table_look_up(&fs->nodes, &place, fuse_req_ctx(request->req)->pid);
}
