#include "fs/remote/root_lock.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <linux/fuse.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "service/base/clock.h"

#define SILENCE_MS 500U  /* enough if a blocked caller has a signal, or if the holder is no mkdir */
#define RETURN_MS 2000U  /* for a visitor to reach the lock */
#define RETRY_MS 5000U   /* for a caller that has given way to send its next request */
#define QUEUE_MS 600000U /* the same if it first needs the lock, which others may keep for long on a slow link */
#define VISITOR_COUNT 512U
#define RETRY_COUNT 256U
#define CACHED_COUNT 4096U
#define DIRECTORY_BIT ((uint64_t)1 << 63) /* with a node id */

/* A thread that has passed the permission check of the root, and has sent no request since. */
struct visitor {
    pid_t thread_id; /* 0: the slot is free */
    uint64_t came_ms;
    bool was_asleep; /* at the last look */
};

enum retry_stage {
    RETRY_LOOKS_UP, /* a revalidation has given way, so the real lookup follows */
    RETRY_WALKS,    /* the kernel walks the path again */
    RETRY_IS_SPENT  /* a further ESTALE would reach the program */
};

/* A call that has given way. */
struct retry {
    pid_t thread_id;
    enum retry_stage stage;
    uint64_t began_ms;
    uint64_t kept_until_ms;
    char name[WALRUS_NAME_COMPONENT_MAX + 1];
};

struct blocked_callers {
    bool exist;
    bool one_has_signal;
};

/* A daemon has one mount. */
static struct root_lock {
    _Atomic uint64_t watched_until_ms;     /* until then, the kernel does not cache the root's attributes */
    _Atomic uint64_t retries_until_ms;     /* after that, `retries` is empty */
    _Atomic uint64_t cached[CACHED_COUNT]; /* by the hash of a name: the node that the kernel last got for it */
    pthread_mutex_t mutex;                 /* guards the rest, and the flags of holders */
    unsigned stuck_count;                  /* of holders that do not revalidate */
    unsigned next_visitor;
    struct visitor visitors[VISITOR_COUNT];
    struct retry retries[RETRY_COUNT];
    struct blocked_callers blocked;
    uint64_t looked_ms;
} root = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static bool is_watched(void)
{
    return monotonic_ms() < root.watched_until_ms;
}

static bool may_know_caller(void)
{
    return is_watched() || monotonic_ms() <= root.retries_until_ms;
}

static bool applies(const struct request *request)
{
    return request->node_id == NODE_ROOT_ID && request->requester.thread_id != 0 && wait_scope_current() != NULL;
}

/* ---- callers that may be blocked ---- */

static void forget_visitor_locked(pid_t thread_id)
{
    for (unsigned i = 0; i < VISITOR_COUNT; i++) {
        if (root.visitors[i].thread_id == thread_id) {
            root.visitors[i].thread_id = 0;
        }
    }
}

static void look_at_locked(struct visitor *visitor, uint64_t now_ms)
{
    struct requester_state state;
    bool is_asleep = requester_read_state(visitor->thread_id, &state) && state.is_uninterruptible;
    if (is_asleep && visitor->was_asleep) {
        root.blocked.exist = true;
        root.blocked.one_has_signal = root.blocked.one_has_signal || state.must_end;
    }
    if (!is_asleep && !visitor->was_asleep && now_ms > visitor->came_ms + RETURN_MS) {
        visitor->thread_id = 0;
    }
    visitor->was_asleep = is_asleep;
}

static struct blocked_callers find_blocked_locked(void)
{
    uint64_t now_ms = monotonic_ms();
    if (now_ms >= root.looked_ms + WAIT_LOOK_MS / 2) {
        root.looked_ms = now_ms;
        root.blocked = (struct blocked_callers){0};
        for (unsigned i = 0; i < VISITOR_COUNT; i++) {
            if (root.visitors[i].thread_id != 0) {
                look_at_locked(&root.visitors[i], now_ms);
            }
        }
    }
    return root.blocked;
}

/* A waiter may block others that come later, so a stale answer starts the watch too. */
bool root_lock_admit(const struct request *request, bool is_fresh)
{
    if (!is_fresh) {
        root.watched_until_ms = monotonic_ms() + RETURN_MS;
    }
    if (!is_watched()) {
        return true;
    }
    pthread_mutex_lock(&root.mutex);
    forget_visitor_locked(request->requester.thread_id);
    for (unsigned tried = 0; tried < VISITOR_COUNT && root.visitors[root.next_visitor].thread_id != 0; tried++) {
        root.next_visitor = (root.next_visitor + 1) % VISITOR_COUNT;
    }
    root.visitors[root.next_visitor] = (struct visitor){request->requester.thread_id, monotonic_ms(), false};
    root.next_visitor = (root.next_visitor + 1) % VISITOR_COUNT;
    pthread_mutex_unlock(&root.mutex);
    return false;
}

/* ---- giving way ---- */

/* With the thread id 0, a free slot. NULL if there is none. */
static struct retry *find_retry_locked(pid_t thread_id)
{
    uint64_t now_ms = monotonic_ms();
    for (unsigned i = 0; i < RETRY_COUNT; i++) {
        struct retry *retry = &root.retries[i];
        if (now_ms > retry->kept_until_ms) {
            retry->thread_id = 0;
        }
        if (retry->thread_id == thread_id) {
            return retry;
        }
    }
    return NULL;
}

static bool keep_retry_locked(const struct request *request, enum retry_stage stage, const char *name, uint64_t kept_ms)
{
    const uint64_t until_ms = monotonic_ms() + kept_ms;
    struct retry *retry = find_retry_locked(request->requester.thread_id);
    if (retry == NULL && (retry = find_retry_locked(0)) == NULL) {
        return false;
    }
    *retry = (struct retry){request->requester.thread_id, stage, wait_scope_current()->began_ms, until_ms, ""};
    root.retries_until_ms = MAX(root.retries_until_ms, until_ms);
    (void)snprintf(retry->name, sizeof retry->name, "%s", name);
    return true;
}

static bool must_give_way_locked(const struct root_holder *holder, uint64_t silent_ms)
{
    /* Only older kernels revalidate under the lock. Another holder is the likelier cause. */
    if (!holder->may_give_way || silent_ms < WAIT_LOOK_MS || (holder->revalidates && root.stuck_count > 0)) {
        return false;
    }
    const struct blocked_callers blocked = find_blocked_locked();
    bool is_no_mkdir = holder->request->opcode == FUSE_CREATE;
    return blocked.exist && silent_ms >= (blocked.one_has_signal || is_no_mkdir ? SILENCE_MS : WAIT_FAILOVER_MS);
}

static bool gives_way(void *context, uint64_t silent_ms)
{
    struct root_holder *holder = context;
    const struct request *request = holder->request;
    uint64_t now_ms = monotonic_ms();
    if (atomic_exchange(&root.watched_until_ms, now_ms + RETURN_MS) <= now_ms) {
        attributes_withdraw(request->fs, NODE_ROOT_ID);
    }
    pthread_mutex_lock(&root.mutex);
    if (!holder->is_stuck && !holder->revalidates) {
        holder->is_stuck = true;
        root.stuck_count++;
    }
    if (!holder->has_given_way && !wait_scope_current()->has_sent_change && must_give_way_locked(holder, silent_ms)) {
        holder->has_given_way =
            keep_retry_locked(request, holder->revalidates ? RETRY_LOOKS_UP : RETRY_WALKS, request->name, RETRY_MS);
    }
    bool has_given_way = holder->has_given_way;
    pthread_mutex_unlock(&root.mutex);
    return has_given_way;
}

static _Atomic uint64_t *cached_node_of(const struct request *request)
{
    return &root.cached[request_name_hash(request) % CACHED_COUNT];
}

void root_lock_note_node(const struct request *request, const struct node *node)
{
    if (applies(request)) {
        *cached_node_of(request) = node->node_id | (node->kind == WALRUS_NODE_TOPIC ? 0 : DIRECTORY_BIT);
    }
}

/* The kernel forgets a node when it drops the name, unless a file is open. A view's first node has no name here. */
static bool is_cached(const struct request *request, uint64_t node_id)
{
    struct node_names names;
    return request->opcode == FUSE_LOOKUP && node_table_copy_names(&request->fs->nodes, node_id, &names) &&
           strcmp(names.name, request->name[0] != '.' ? request->name : "") == 0;
}

void root_lock_begin(struct root_holder *holder, struct request *request)
{
    *holder = (struct root_holder){0};
    if (!applies(request) || (request->opcode != FUSE_LOOKUP && request->opcode != FUSE_CREATE)) {
        return;
    }
    uint64_t cached = *cached_node_of(request);
    *holder = (struct root_holder){.request = request, .revalidates = is_cached(request, cached & ~DIRECTORY_BIT)};
    /* The kernel would take a directory away from the processes that are in it. */
    holder->may_give_way = !holder->revalidates || (cached & DIRECTORY_BIT) == 0;
    if (may_know_caller()) {
        pthread_mutex_lock(&root.mutex);
        forget_visitor_locked(request->requester.thread_id);
        struct retry *retry = find_retry_locked(request->requester.thread_id);
        if (retry != NULL && strcmp(retry->name, request->name) == 0) {
            holder->is_second_try = retry->stage != RETRY_LOOKS_UP;
            holder->may_give_way = !holder->is_second_try;
            holder->revalidates = false;
            wait_scope_current()->began_ms = retry->began_ms;
            retry->thread_id = 0;
        }
        pthread_mutex_unlock(&root.mutex);
    }
    requester_offer_way(gives_way, holder);
}

void root_lock_end(struct root_holder *holder, int status)
{
    const struct request *request = holder->request;
    if (request == NULL) {
        return;
    }
    requester_offer_way(NULL, NULL);
    if (status != 0) {
        *cached_node_of(request) = 0;
    }
    if (!holder->is_stuck && !holder->has_given_way && !holder->is_second_try) {
        return;
    }
    pthread_mutex_lock(&root.mutex);
    root.stuck_count -= holder->is_stuck ? 1 : 0;
    struct retry *retry = find_retry_locked(request->requester.thread_id);
    bool creation_may_follow = status == ENOENT && holder->is_second_try;
    if (creation_may_follow || (holder->has_given_way && status == ESTALE)) {
        enum retry_stage stage = holder->revalidates ? RETRY_LOOKS_UP : RETRY_WALKS;
        (void)keep_retry_locked(request, creation_may_follow ? RETRY_IS_SPENT : stage, request->name, RETRY_MS);
        root.watched_until_ms = monotonic_ms() + RETURN_MS;
    } else if (retry != NULL) {
        retry->thread_id = 0;
    }
    pthread_mutex_unlock(&root.mutex);
}

int root_lock_resume(struct request *request)
{
    struct retry own = {0};
    char joined[WALRUS_NAME_MAX + 1];
    struct node_place place;
    struct stat st;
    if (!applies(request) || !may_know_caller()) {
        return 0;
    }
    pthread_mutex_lock(&root.mutex);
    forget_visitor_locked(request->requester.thread_id);
    struct retry *retry = find_retry_locked(request->requester.thread_id);
    if (retry != NULL && retry->stage == RETRY_WALKS) {
        own = *retry;
        retry->thread_id = 0;
    }
    pthread_mutex_unlock(&root.mutex);
    if (own.thread_id == 0) {
        return 0;
    }
    wait_scope_current()->began_ms = own.began_ms;
    int status =
        attributes_find(request->fs, node_table_find(&request->fs->nodes, NODE_ROOT_ID), own.name, joined, &place, &st);
    if (status == EINTR || status == ETIMEDOUT || status == ENOTCONN || status == EIO) {
        return status;
    }
    pthread_mutex_lock(&root.mutex);
    (void)keep_retry_locked(request, RETRY_IS_SPENT, own.name, QUEUE_MS);
    root.watched_until_ms = monotonic_ms() + RETURN_MS;
    pthread_mutex_unlock(&root.mutex);
    return 0;
}
