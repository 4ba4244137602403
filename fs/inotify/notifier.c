#include "fs/inotify/notifier.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fs/state/fs_state.h"
#include "fs/cache/node_size.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"
#include "fs/views/view.h"
#include "service/core/mutation.h"

#define GATHER_MS 100 /* appends within this time share one event */
#define CLOSE_MS 100  /* for short-lived readers to close their files */
#define REPEAT_MS 150 /* before GATHER_MS, while a tail needs events without appends */
#define RECENT_SLOTS 1024u

struct notifier {
    struct fs *fs;
    notifier_hook *hook;
    int wake_fd;
    int stop_fd;
    pthread_t thread;
    int noted_errno; /* the last failure that was reported; the thread's own */
    /* Topics that are in `changed`, so that further appends to them take no lock. Changed under the mutex. */
    _Atomic uint64_t recent[RECENT_SLOTS];
    pthread_mutex_t mutex;
    struct node_ids changed; /* topic ids, some perhaps repeated; guarded by the mutex */
};

void notifier_note(struct notifier *notifier, uint64_t topic_id)
{
    _Atomic uint64_t *slot = &notifier->recent[topic_id % RECENT_SLOTS];
    if (topic_id != 0 && atomic_load_explicit(slot, memory_order_relaxed) == topic_id) {
        return;
    }
    pthread_mutex_lock(&notifier->mutex);
    bool first = notifier->changed.count == 0;
    /* Topics that share a slot are added again and again. This bounds the list while the thread is held up. */
    if (notifier->changed.count == notifier->changed.capacity && notifier->changed.count >= RECENT_SLOTS) {
        node_ids_remove_repeats(&notifier->changed);
        (void)node_ids_reserve(&notifier->changed, 2 * notifier->changed.count);
    }
    if (node_ids_add(&notifier->changed, topic_id)) {
        atomic_store_explicit(slot, topic_id, memory_order_relaxed);
    }
    pthread_mutex_unlock(&notifier->mutex);
    if (first) {
        (void)eventfd_write(notifier->wake_fd, 1);
    }
}

static struct node_ids take_changed(struct notifier *notifier)
{
    pthread_mutex_lock(&notifier->mutex);
    struct node_ids changed = notifier->changed;
    notifier->changed = (struct node_ids){0};
    for (size_t i = 0; i < changed.count; i++) {
        atomic_store_explicit(&notifier->recent[changed.items[i] % RECENT_SLOTS], 0, memory_order_relaxed);
    }
    pthread_mutex_unlock(&notifier->mutex);
    node_ids_remove_repeats(&changed);
    return changed;
}

/* Waits until `fd` (-1: none) is readable or the time is over. False: it is time to stop. */
static bool wait_for(const struct notifier *notifier, int fd, int timeout_ms)
{
    struct pollfd events[] = {{.fd = notifier->stop_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    while (poll(events, 2, timeout_ms) < 0 && errno == EINTR) {
    }
    return events[0].revents == 0;
}

static void find_watchable(struct fs *fs, const struct node_ids *topics, bool settled, struct node_ids *nodes)
{
    const struct view *view;
    nodes->count = 0;
    for (unsigned number = 0; (view = view_by_number(number)) != NULL; number++) {
        for (size_t i = 0; i < topics->count && view->size != NULL; i++) {
            node_table_find_watchable(&fs->nodes, number, topics->items[i], settled, nodes);
        }
    }
}

static void note_failure(struct notifier *notifier, int status)
{
    char text[ERROR_TEXT_BYTES];
    if (status == notifier->noted_errno || (status != EPERM && status != EACCES && status != ESRCH)) {
        return; /* other errors mean that the event comes later, or that the node or the mount has gone */
    }
    notifier->noted_errno = status;
    (void)snprintf(text, sizeof text, "inotify watches may miss appends: %s",
                   status == ESRCH ? "the process walrus-notify is not running; run walrus restart"
                                   : "the daemon's user may not set the times of other users' topics; start it as "
                                     "root or with CAP_FOWNER, or let watchers poll");
    fs_note_error(notifier->fs, status, text);
}

/*
 * Asks by storing no bytes, which changes nothing. An invalidation would make the kernel discard the reply to a
 * concurrent stat, and sendfile() would then stop at the old size.
 */
static bool kernel_has_node(struct fs *fs, uint64_t node_id)
{
    struct fuse_bufvec nothing = FUSE_BUFVEC_INIT(0);
    return fuse_lowlevel_notify_store(fs->session, node_id, 0, &nothing, 0) != -ENOENT;
}

/* Has the kernel drop the nodes that it only caches, and keeps the rest in the list: those that are watched or open. */
static void keep_pinned(struct fs *fs, struct node_ids *nodes)
{
    size_t kept = 0;
    if (nodes->count > 0) {
        fs_prune_nodes(fs, nodes->items, nodes->count);
    }
    for (size_t i = 0; i < nodes->count; i++) {
        if (kernel_has_node(fs, nodes->items[i])) {
            nodes->items[kept++] = nodes->items[i];
        }
    }
    nodes->count = kept;
}

/* A touch costs several requests, and without a clone it keeps the mount busy. So it is left out wherever possible. */
static bool tell_watchers(struct notifier *notifier, const struct node_ids *topics)
{
    struct node_ids nodes = {0};
    bool goes_on = true;
    find_watchable(notifier->fs, topics, false, &nodes);
    keep_pinned(notifier->fs, &nodes);
    if (nodes.count > 0) {
        goes_on = wait_for(notifier, -1, CLOSE_MS);
        find_watchable(notifier->fs, topics, true, &nodes); /* a watch that saw the append is older by now */
        keep_pinned(notifier->fs, &nodes);
    }
    for (size_t i = 0; i < nodes.count; i++) { /* before any touch, during which a reader could close its node */
        node_table_note_pinned(&notifier->fs->nodes, nodes.items[i]);
    }
    for (size_t i = 0; i < nodes.count && goes_on; i++) {
        int status = node_size_touch(&notifier->fs->nodes, nodes.items[i], notifier->stop_fd);
        goes_on = status != ECANCELED;
        note_failure(notifier, status);
    }
    free(nodes.items);
    return goes_on;
}

static void *notifier_main(void *argument)
{
    struct notifier *notifier = argument;
    bool goes_on = true;
    bool must_repeat = false;
    pthread_setname_np(pthread_self(), "walrus-notifier");
    while (goes_on && wait_for(notifier, notifier->wake_fd, must_repeat ? REPEAT_MS : -1) &&
           wait_for(notifier, -1, GATHER_MS)) {
        eventfd_t wakes;
        (void)eventfd_read(notifier->wake_fd, &wakes);
        struct node_ids topics = take_changed(notifier);
        int status = notifier->hook(notifier->fs, &topics, notifier->stop_fd, &must_repeat);
        note_failure(notifier, status);
        goes_on = status != ECANCELED && tell_watchers(notifier, &topics);
        free(topics.items);
    }
    return NULL;
}

static void withdraw_namespace(struct fs *fs, const char *name)
{
    struct walrus_node found;
    struct node_ids nodes = {0};
    /*
     * On a remote mount the kernel keeps only the root's attributes. Withdrawing others would make it ignore a reply
     * that is under way, and check a permission against the old mode.
     */
    if (fs->options->is_remote && name[0] != '\0') {
        return;
    }
    bool exists = service_lookup_with(fs->log, name, &found, READ_NO_WAIT, NULL) == WALRUS_OK;
    if (!exists || found.kind == WALRUS_NODE_NAMESPACE) {
        node_table_find_namespace(&fs->nodes, exists ? found.id : 0, name, &nodes);
    }
    for (size_t i = 0; i < nodes.count; i++) {
        attributes_withdraw(fs, nodes.items[i]);
    }
    free(nodes.items);
}

static void withdraw_parent(struct fs *fs, const char *name)
{
    char parent[WALRUS_NAME_MAX + 1];
    const char *slash = strrchr(name, '/');
    (void)snprintf(parent, sizeof parent, "%.*s", slash != NULL ? (int)(slash - name) : 0, name);
    withdraw_namespace(fs, parent);
}

/* Anything may have changed. */
static void note_all_topics(struct notifier *notifier)
{
    struct node_table *nodes = &notifier->fs->nodes;
    struct node_names names;
    size_t count = 0;
    uint64_t *node_ids = node_table_list(nodes, &count);
    for (size_t i = 0; i < count; i++) {
        if (node_table_copy_names(nodes, node_ids[i], &names)) {
            notifier_note(notifier, names.id);
        }
    }
    free(node_ids);
}

static void on_append(const struct mutation *mutation, void *context)
{
    if (mutation->kind == MUTATION_RELOADED) {
        note_all_topics(context);
        return;
    }
    if (mutation->kind == MUTATION_APPEND) {
        notifier_note(context, service_topic_id(mutation->topic));
        return;
    }
    for (uint64_t i = 0; i < mutation->count; i++) {
        if (i == 0 || mutation->batch[i].topic != mutation->batch[i - 1].topic) {
            notifier_note(context, service_topic_id(mutation->batch[i].topic));
        }
    }
}

static void on_name_change(const struct mutation *mutation, void *context)
{
    struct notifier *notifier = context;
    const struct request *request = request_current();
    attributes_note_name_change();
    /* The kernel knows what it asked for itself. It does not know of the topics that a write to .batch creates. */
    if (request != NULL && request->data == NULL) {
        return;
    }
    if (mutation->kind == MUTATION_SET_ATTRIBUTES || mutation->kind == MUTATION_NAMESPACE_REMOVE) {
        attributes_note_namespace_change();
        withdraw_namespace(notifier->fs, mutation->name);
    }
    if (mutation->kind != MUTATION_SET_ATTRIBUTES && mutation->name != NULL) {
        withdraw_parent(notifier->fs, mutation->name);
    }
    if (mutation->other_name != NULL && mutation->other_name[0] != '\0') {
        withdraw_parent(notifier->fs, mutation->other_name);
    }
}

static int listen_and_run(struct notifier *notifier)
{
    struct walrus_error error;
    notifier->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    notifier->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (notifier->wake_fd < 0 || notifier->stop_fd < 0) {
        return errno;
    }
    if (service_listen(notifier->fs->log, CHANGE_APPEND | CHANGE_RELOAD, on_append, notifier, &error) != WALRUS_OK ||
        service_listen(notifier->fs->log, CHANGE_NAME | CHANGE_MOVE, on_name_change, notifier, &error) != WALRUS_OK) {
        return error.system_errno;
    }
    return pthread_create(&notifier->thread, NULL, notifier_main, notifier);
}

int notifier_start(struct fs *fs, notifier_hook *hook, struct notifier **made)
{
    struct notifier *notifier = calloc(1, sizeof *notifier);
    if (notifier == NULL) {
        return ENOMEM;
    }
    notifier->fs = fs;
    notifier->hook = hook;
    pthread_mutex_init(&notifier->mutex, NULL);
    *made = notifier;
    return listen_and_run(notifier);
}

void notifier_stop(struct notifier *notifier)
{
    (void)eventfd_write(notifier->stop_fd, 1);
    pthread_join(notifier->thread, NULL);
}

void notifier_free(struct notifier *notifier)
{
    if (notifier == NULL) {
        return;
    }
    service_unlisten(notifier->fs->log, on_append, notifier);
    service_unlisten(notifier->fs->log, on_name_change, notifier);
    if (notifier->wake_fd >= 0) {
        close(notifier->wake_fd);
    }
    if (notifier->stop_fd >= 0) {
        close(notifier->stop_fd);
    }
    pthread_mutex_destroy(&notifier->mutex);
    free(notifier->changed.items);
    free(notifier);
}
