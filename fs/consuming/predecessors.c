#include "fs/consuming/predecessors.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/consuming/consuming.h"
#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/core/handover.h"
#include "service/request/permission.h"

/* A restart saves these bytes. */
struct topic_key {
    uint64_t id;
    uint64_t created_ns;
};

struct predecessor {
    struct predecessor *next;
    struct topic_key key;
    bool is_unfinished; /* at the last look, as the next two */
    bool comes_first;
    char path[WALRUS_NAME_MAX + 1];
    struct service_topic *topic; /* NULL until it is needed */
    struct service_watch *watch; /* wakes the file's reads, as when a job is given back */
};

struct predecessors {
    struct predecessor *topics; /* oldest first; those that the open has allowed */
    struct predecessor *active; /* consuming->consumer is of this one; NULL: of the file's own topic */
    struct consumer *own;       /* the latter, while one is active */
    uint64_t group_id;          /* 0 if the path names no group */
    bool is_growing;            /* a look adds the topics that it finds */
    bool lacks_memory;
    char name[WALRUS_NAME_MAX + 1];
};

/* ---- the list ---- */

static struct predecessors *create_list(const char *name, const struct node *node)
{
    struct predecessors *list = calloc(1, sizeof *list);
    if (list != NULL) {
        list->group_id = node->group != NULL ? node->group_id : 0;
        (void)snprintf(list->name, sizeof list->name, "%s", name);
    }
    return list;
}

static struct predecessor *add(struct predecessors *list, struct topic_key key)
{
    struct predecessor *added = calloc(1, sizeof *added);
    list->lacks_memory |= added == NULL;
    if (added != NULL) {
        added->key = key;
        LL_APPEND(list->topics, added);
    }
    return added;
}

static void close_topic(struct predecessor *former)
{
    if (former->watch != NULL) {
        service_watch_destroy(former->watch);
    }
    service_topic_close(former->topic);
    former->watch = NULL;
    former->topic = NULL;
}

static void drop_finished(struct predecessors *list)
{
    for (struct predecessor **link = &list->topics, *former; (former = *link) != NULL;) {
        if (former->is_unfinished || former == list->active) {
            link = &former->next;
        } else {
            *link = former->next;
            close_topic(former);
            free(former);
        }
    }
}

void predecessors_free(struct predecessors *list)
{
    for (struct predecessor *former; list != NULL && (former = list->topics) != NULL;) {
        list->topics = former->next;
        close_topic(former);
        free(former);
    }
    free(list);
}

static int note_holder(const struct walrus_name_holder *row, void *context)
{
    struct predecessors *list = context;
    struct predecessor *former = list->topics;
    if (row->is_current || row->is_finished || row->name[0] == '\0') {
        return 0;
    }
    while (former != NULL && (former->key.id != row->id || former->key.created_ns != row->created_ns)) {
        former = former->next;
    }
    if (former == NULL && list->is_growing) {
        former = add(list, (struct topic_key){row->id, row->created_ns});
    }
    if (former != NULL) {
        former->is_unfinished = true;
        former->comes_first = row->comes_first;
        (void)snprintf(former->path, sizeof former->path, "%s", row->name);
    }
    return 0;
}

/* Asks the log, which alone decides what is unfinished and what comes first. */
static enum walrus_code look(struct fs *fs, struct predecessors *list, const char *group, struct walrus_error *error)
{
    for (struct predecessor *former = list->topics; former != NULL; former = former->next) {
        former->is_unfinished = former->comes_first = false;
    }
    enum walrus_code code = service_name_holders(fs->log, list->name, group, UINT64_MAX, note_holder, list, error);
    if (list->lacks_memory) {
        return service_fail_memory(error, "list the topics of a name");
    }
    /* A cluster that is being upgraded has recorded no rotation. */
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_VERSION ? WALRUS_OK : code;
}

static enum walrus_code open_topic(struct fs *fs, struct predecessor *former, struct walrus_error *error)
{
    const struct topic_identity wanted = {former->key.id, former->key.created_ns, former->path};
    return former->topic != NULL ? WALRUS_OK
                                 : service_topic_reopen(fs->log, &wanted, &former->topic, READ_FRESH, error);
}

/* ---- opening ---- */

/* The kernel has checked only the topic that has the name. Sets `is_unfinished` to false if the caller must skip it. */
static enum walrus_code admit(struct request *request, const struct open_file *file, const char *group,
                              struct predecessor *former, struct walrus_error *error)
{
    struct fs *fs = request->fs;
    struct service_cursor *cursor = NULL;
    struct walrus_topic_info info;
    struct found_name found = {0};
    struct caller caller;
    if (caller_init(&caller, request->req) != 0) {
        return service_fail_memory(error, "consume");
    }
    const struct user user = access_user(&caller);
    enum walrus_code code = open_topic(fs, former, error);
    if (code == WALRUS_OK) {
        code = service_topic_info(former->topic, &info, error);
    }
    if (code == WALRUS_OK) {
        const struct permission_scope scope = {fs->log, fs->log, READ_FRESH};
        code = permission_find(scope, &user, service_topic_name(former->topic), &found, error);
    }
    if (code == WALRUS_OK &&
        !(found.is_reachable && permission_grants(&user, &info.settings.attributes, R_OK | W_OK))) {
        code = WALRUS_E_PERMISSION;
    }
    caller_fini(&caller);
    /* A group begins at its oldest cursor, so a new group must get one here before it gets one on the file's topic. */
    if (code == WALRUS_OK && (code = service_cursor_open(former->topic, group, NULL, &cursor, error)) == WALRUS_OK) {
        code = service_cursor_close(cursor, error);
    }
    /* A user's group refuses the topics of other users. */
    const bool is_denied = code == WALRUS_E_PERMISSION || (code == WALRUS_E_INVALID && error->system_errno == EACCES);
    if (is_denied) {
        consuming_note(fs, file, EACCES, "%s: skipping a topic that had this name, which uid %u may not consume",
                       service_topic_name(file->topic), (unsigned)file->uid);
    }
    former->is_unfinished = code == WALRUS_OK;
    return is_denied || code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

int predecessors_find(struct request *request, struct open_file *file, const struct node *node,
                      struct predecessors **found)
{
    const char *group = node->group != NULL ? node->group : "default";
    struct predecessors *list = create_list(service_topic_name(file->topic), node);
    struct walrus_error error;
    if (list == NULL) {
        return ENOMEM;
    }
    list->is_growing = true;
    enum walrus_code code = look(request->fs, list, group, &error);
    list->is_growing = false;
    for (struct predecessor *former = list->topics; code == WALRUS_OK && former != NULL; former = former->next) {
        former->is_unfinished = false; /* the file's own topic may have been renamed since the lookup */
        code = former->key.id != file->topic_id ? admit(request, file, group, former, &error) : WALRUS_OK;
    }
    drop_finished(list);
    if (code == WALRUS_OK && list->topics != NULL && found != NULL) {
        *found = list;
        return 0;
    }
    if (code == WALRUS_OK && list->topics != NULL) {
        consuming_note(request->fs, file, ENODATA,
                       "%s: group '%s' has entries left in a topic that had this name, and .consume does not give them "
                       "to a reader that acknowledges; use .work",
                       list->name, group);
    }
    predecessors_free(list);
    return code == WALRUS_OK ? 0 : fs_errno(request->fs, &error);
}

/* ---- going from one topic to the next ---- */

/* What the file knows of its last answers is in sequences, which mean other entries in another topic. */
static void forget_answers(struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    consuming->batch = (struct batch){0};
    consuming->plain = (struct plain_reader){0};
    consuming->answered = 0;
}

static enum walrus_code enter(struct fs *fs, struct open_file *file, struct predecessor *former,
                              const struct handover_record *record, struct walrus_error *error)
{
    struct consuming *consuming = file->consuming;
    struct predecessors *list = consuming->predecessors;
    struct consumer_config config = consuming_config(fs, file, former->topic, former->key.created_ns);
    struct consumer *consumer = NULL;
    config.style = file->kind->is_stream ? CONSUMER_HOLDS : CONSUMER_SHARES;
    config.group = list->group_id != 0 ? consumer_group(consuming->consumer) : NULL;
    config.group_id = list->group_id;
    if (config.style == CONSUMER_HOLDS) {
        config.worker = service_worker_here(consuming->worker_pid);
    }
    enum walrus_code code = record != NULL ? consumer_restore(&config, &record, &consumer, error)
                                           : consumer_open(&config, &consumer, error);
    if (code == WALRUS_OK) {
        list->own = consuming->consumer;
        list->active = former;
        consuming->consumer = consumer;
    }
    return code;
}

void predecessors_leave(struct fs *fs, struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    struct predecessors *list = consuming->predecessors;
    if (list == NULL || list->active == NULL) {
        return;
    }
    consuming_close_consumer(fs, file, predecessors_topic(file));
    consuming->consumer = list->own;
    close_topic(list->active);
    list->active = NULL;
    forget_answers(file);
}

void predecessors_close(struct fs *fs, struct open_file *file)
{
    predecessors_leave(fs, file);
    predecessors_free(file->consuming->predecessors);
    file->consuming->predecessors = NULL;
}

static void wake(void *waiting)
{
    waiting_wake(waiting);
}

/* Opens the topic, and lets the file's reads wait for it. One that is gone for good counts as finished. */
static enum walrus_code prepare(struct fs *fs, const struct open_file *file, struct predecessor *former,
                                struct walrus_error *error)
{
    enum walrus_code code = open_topic(fs, former, error);
    if (code == WALRUS_E_DELETED) {
        former->is_unfinished = former->comes_first = false;
        return WALRUS_OK;
    }
    if (code == WALRUS_OK && former->watch == NULL && file->waiting != NULL) {
        code = service_watch_create(former->topic, wake, file->waiting, &former->watch, error);
        waiting_wake(file->waiting); /* for a change since the look */
    }
    return code;
}

enum walrus_code predecessors_advance(struct fs *fs, struct open_file *file, bool *has_moved,
                                      struct walrus_error *error)
{
    struct consuming *consuming = file->consuming;
    struct predecessors *list = consuming->predecessors;
    struct predecessor *first = NULL;
    *has_moved = false;
    if (list == NULL || consumer_has_unsettled(consuming->consumer)) {
        return WALRUS_OK;
    }
    consumer_sent(consuming->consumer, true); /* an entry that shows no byte has had no answer */
    enum walrus_code code = look(fs, list, consumer_group(consuming->consumer), error);
    for (struct predecessor *former = list->topics; code == WALRUS_OK && former != NULL; former = former->next) {
        code = former->is_unfinished ? prepare(fs, file, former, error) : WALRUS_OK;
        first = first == NULL && former->comes_first ? former : first;
    }
    if (code != WALRUS_OK) {
        return code;
    }
    *has_moved = first != list->active;
    if (*has_moved && list->active != NULL) {
        struct predecessor *left = list->active;
        consuming_note_missed(fs, file, predecessors_topic(file));
        predecessors_leave(fs, file);
        code = left->is_unfinished ? prepare(fs, file, left, error) : WALRUS_OK;
    }
    if (*has_moved && code == WALRUS_OK && first != NULL) {
        forget_answers(file);
        code = enter(fs, file, first, NULL, error);
    }
    drop_finished(list);
    if (list->topics == NULL) {
        predecessors_close(fs, file);
    }
    return code;
}

static const struct predecessor *active_of(const struct open_file *file)
{
    const struct predecessors *list = file->consuming->predecessors;
    return list != NULL ? list->active : NULL;
}

struct service_topic *predecessors_topic(const struct open_file *file)
{
    const struct predecessor *active = active_of(file);
    return active != NULL ? active->topic : file->topic;
}

struct topic_identity predecessors_identity(const struct open_file *file)
{
    const struct predecessor *active = active_of(file);
    const struct topic_key key =
        active != NULL ? active->key : (struct topic_key){file->topic_id, file->topic_created_ns};
    return (struct topic_identity){key.id, key.created_ns, service_topic_name(predecessors_topic(file))};
}

/* ---- restart ---- */

void predecessors_save(const struct open_file *file, struct handover *state)
{
    const struct predecessors *list = file->consuming->predecessors;
    struct buffer keys = {0};
    if (list == NULL) {
        return;
    }
    for (const struct predecessor *former = list->topics; former != NULL; former = former->next) {
        buffer_append(&keys, &former->key, sizeof former->key);
    }
    if (keys.failed) {
        handover_fail(state, ENOMEM);
    } else {
        handover_put_text(state, "predecessors_of", list->name);
        handover_put_bytes(state, "predecessors", keys.chars, keys.length);
        handover_put_number(state, "predecessor_id", list->active != NULL ? list->active->key.id : 0);
    }
    buffer_free(&keys);
}

bool predecessors_have_consumer(const struct handover_record *record)
{
    return handover_number(record, "predecessor_id") != 0;
}

int predecessors_restore(struct fs *fs, struct open_file *file, const struct node *node,
                         const struct handover_record *record)
{
    struct consuming *consuming = file->consuming;
    const char *name = handover_text(record, "predecessors_of");
    struct predecessor *active = NULL;
    struct walrus_error error;
    struct topic_key key;
    size_t length = 0;
    const char *keys = handover_bytes(record, "predecessors", &length);
    if (name == NULL) {
        return 0;
    }
    struct predecessors *list = consuming->predecessors = create_list(name, node);
    if (list == NULL) {
        return ENOMEM;
    }
    for (size_t at = 0; at + sizeof key <= length; at += sizeof key) {
        memcpy(&key, keys + at, sizeof key);
        struct predecessor *added = add(list, key);
        active = key.id == handover_number(record, "predecessor_id") ? added : active;
    }
    enum walrus_code code = look(fs, list, consumer_group(consuming->consumer), &error);
    if (code != WALRUS_OK || active == NULL) {
        return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
    }
    if (!active->is_unfinished) { /* the open then finds it by its id */
        memcpy(active->path, list->name, sizeof active->path);
    }
    code = open_topic(fs, active, &error);
    if (code == WALRUS_OK) {
        code = enter(fs, file, active, record, &error);
    }
    /* A worker's answer must not reach another topic. Any other reader goes on without the deleted one. */
    if (code == WALRUS_E_DELETED && !(file->kind->is_stream && consuming->last_start != consuming->last_end)) {
        forget_answers(file);
        return 0;
    }
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}
