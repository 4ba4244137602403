#include "fs/remote/listing_walk.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/view.h"
#include "service/base/clock.h"
#include "service/base/wait_scope.h"

#define WALKS_MAX 64U

struct walk {
    const struct buffer *names; /* NULL: the slot is free */
    size_t next;                /* the offset in `names` of the name that is expected */
    pid_t thread;
    uint64_t node_id;
    char path[WALRUS_NAME_MAX + 1];
    unsigned view;
    uint64_t group_id;
    bool has_begun;    /* the thread has looked a listed name up, so the kernel keeps no attributes of the directory */
    bool is_in_order;  /* its last lookup was the expected one */
    bool may_recall;   /* `st` may answer one lookup of the directory */
    struct stat st;    /* st_mode is 0 until a GETATTR has filled it in */
    uint64_t changes;  /* attributes_namespace_changes() before that GETATTR */
    uint64_t asked_ns; /* when the thread's last GETATTR asked for the next name; or 0 */
};

/* A daemon serves one mount. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct walk walks[WALKS_MAX];
static atomic_uint walk_count;

static pid_t thread_of(const struct request *request)
{
    return fuse_req_ctx(request->req)->pid;
}

static void end_locked(struct walk *walk)
{
    if (walk->names != NULL) {
        walk->names = NULL;
        walk_count--;
    }
}

static struct walk *find_locked(pid_t thread, uint64_t node_id)
{
    for (struct walk *walk = walks; walk < walks + WALKS_MAX; walk++) {
        if (walk->names != NULL && walk->thread == thread && walk->node_id == node_id) {
            return walk;
        }
    }
    return NULL;
}

/* NULL at the end of the listing. */
static const char *next_name(const struct walk *walk)
{
    return walk->next < walk->names->length ? walk->names->chars + walk->next : NULL;
}

void listing_walk_begin(const struct request *request, const struct node *directory, const struct buffer *names,
                        size_t first)
{
    /* The root needs no lookup. The threads of another PID namespace all have the number 0. */
    if (!request->fs->options->is_remote || view_is_root(directory) || view_of(directory)->shape != VIEW_TREE ||
        thread_of(request) == 0) {
        return;
    }
    pthread_mutex_lock(&mutex);
    struct walk *walk = find_locked(thread_of(request), directory->node_id);
    for (unsigned i = 0; walk == NULL && i < WALKS_MAX; i++) {
        walk = walks[i].names == NULL ? &walks[i] : NULL;
    }
    if (walk != NULL) {
        end_locked(walk);
        *walk = (struct walk){.names = names,
                              .next = first,
                              .thread = thread_of(request),
                              .node_id = directory->node_id,
                              .view = directory->view,
                              .group_id = directory->group_id};
        (void)snprintf(walk->path, sizeof walk->path, "%s", directory->name);
        walk_count++;
    }
    pthread_mutex_unlock(&mutex);
}

void listing_walk_end(const struct buffer *names)
{
    if (walk_count == 0) {
        return;
    }
    pthread_mutex_lock(&mutex);
    for (struct walk *walk = walks; walk < walks + WALKS_MAX; walk++) {
        if (walk->names == names) {
            end_locked(walk);
        }
    }
    pthread_mutex_unlock(&mutex);
}

/* ---- lookups ---- */

/* Returns true if the walk has just begun. */
static bool pass_name_locked(struct walk *walk, const char *name)
{
    const char *expected = next_name(walk);
    bool had_begun = walk->has_begun;
    if (walk->asked_ns != 0 && wait_scope_current() != NULL) {
        wait_scope_current()->fresh_ns = walk->asked_ns;
    }
    walk->asked_ns = 0;
    walk->is_in_order = expected != NULL && strcmp(expected, name) == 0;
    if (walk->is_in_order) {
        walk->next += strlen(name) + 1;
        walk->has_begun = true;
    }
    walk->may_recall = walk->is_in_order && walk->st.st_mode != 0 && next_name(walk) != NULL;
    return walk->has_begun && !had_begun;
}

static bool is_directory_of(const struct walk *walk, const struct node *parent, const char *name)
{
    char joined[WALRUS_NAME_MAX + 1];
    if (walk->path[0] == '\0') {
        return walk->group_id == 0 && view_find(parent, name) == walk->view;
    }
    return parent->view == walk->view && parent->group_id == walk->group_id && name_join(parent, name, joined) == 0 &&
           strcmp(joined, walk->path) == 0;
}

/* The node id of the directory that the request looks up, or 0. */
static uint64_t recall_locked(const struct request *request, const struct node *parent, struct stat *st)
{
    for (struct walk *walk = walks; walk < walks + WALKS_MAX; walk++) {
        if (walk->names != NULL && walk->thread == thread_of(request) && walk->may_recall &&
            walk->changes == attributes_namespace_changes() && is_directory_of(walk, parent, request->name)) {
            walk->may_recall = false;
            *st = walk->st;
            return walk->node_id;
        }
    }
    return 0;
}

struct node *listing_walk_look_up(const struct request *request, const struct node *parent, struct stat *st)
{
    if (walk_count == 0) {
        return NULL;
    }
    pthread_mutex_lock(&mutex);
    struct walk *walk = find_locked(thread_of(request), parent->node_id);
    bool begins = walk != NULL && pass_name_locked(walk, request->name);
    uint64_t node_id = recall_locked(request, parent, st);
    pthread_mutex_unlock(&mutex);
    if (begins) {
        attributes_withdraw(request->fs, parent->node_id);
    }
    return node_id != 0 ? node_table_look_up_again(&request->fs->nodes, node_id) : NULL;
}

bool listing_walk_is_in(uint64_t node_id)
{
    bool is_in = false;
    if (walk_count == 0) {
        return false;
    }
    pthread_mutex_lock(&mutex);
    for (const struct walk *walk = walks; walk < walks + WALKS_MAX && !is_in; walk++) {
        is_in = walk->names != NULL && walk->has_begun && walk->node_id == node_id;
    }
    pthread_mutex_unlock(&mutex);
    return is_in;
}

/* ---- the directory's attributes ---- */

void listing_walk_ask(const struct request *request)
{
    char name[WALRUS_NAME_MAX + 1];
    if (walk_count == 0) {
        return;
    }
    const struct node *directory = node_table_find(&request->fs->nodes, request->node_id);
    pthread_mutex_lock(&mutex);
    struct walk *walk = directory != NULL ? find_locked(thread_of(request), request->node_id) : NULL;
    bool asks = walk != NULL && walk->is_in_order && next_name(walk) != NULL &&
                name_join(directory, next_name(walk), name) == 0;
    if (walk != NULL) {
        walk->changes = attributes_namespace_changes();
        walk->asked_ns = asks ? monotonic_ns() : 0;
    }
    pthread_mutex_unlock(&mutex);
    if (asks) {
        service_look_early(request->fs->log, name, attributes_expects_namespace(name));
    }
}

void listing_walk_note(const struct request *request, const struct stat *st)
{
    if (walk_count == 0) {
        return;
    }
    pthread_mutex_lock(&mutex);
    struct walk *walk = find_locked(thread_of(request), request->node_id);
    if (walk != NULL && st != NULL) {
        walk->st = *st;
    } else if (walk != NULL) {
        end_locked(walk); /* the kernel looks the name up again, and must then get a node's answer */
    }
    pthread_mutex_unlock(&mutex);
}
