#include "fs/callers/tail_name.h"

#include <errno.h>
#include <string.h>

#include "fs/callers/tail_file.h"
#include "fs/helpers/notify_process.h"
#include "fs/state/fs_state.h"
#include "fs/callers/tail_arguments.h"
#include "fs/transport/request.h"
#include "fs/views/attributes.h"

static pid_t caller_of(const struct request *request)
{
    return fuse_req_ctx(request->req)->pid;
}

void tail_name_begin(const struct request *request, struct open_file *file)
{
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    if (node == NULL || file->topic == NULL)
        return;
    file->tail.follows_name = tail_arguments_of(caller_of(request)) == TAIL_FOLLOWS_NAME;
    tail_watch_name(&file->tail, node->name);
}

struct search {
    struct fs *fs;
    pid_t thread_id;         /* 0: any tail */
    const struct node *near; /* in the same view and group */
    const char *name;
    uint64_t topic_id; /* that has the name now; 0: none */
    /* The results. */
    struct topic_identity followed;
    bool has_seen_other;
};

static bool is_candidate(const struct search *search, const struct open_file *file)
{
    struct node_names names;
    if (file->tail.events == TAIL_POLLS || tail_watched_name(&file->tail) == NULL)
        return false;
    if (search->thread_id != 0 && !tail_is(&file->tail, search->thread_id))
        return false;
    return node_table_copy_names(&search->fs->nodes, file->node_id, &names) && names.view == search->near->view &&
           strcmp(names.group, search->near->group != NULL ? search->near->group : "") == 0;
}

static bool has_lost_name(const struct search *search, const struct open_file *file)
{
    return file->topic_id != search->topic_id && strcmp(tail_watched_name(&file->tail), search->name) == 0;
}

/* A tail that has seen the events of a rename goes on under the new name. */
static bool find_renamed(struct open_file *file, void *context)
{
    struct search *search = context;
    if (!is_candidate(search, file) || file->tail.follows_name)
        return false;
    if (file->topic_id == search->topic_id)
        tail_watch_name(&file->tail, search->name);
    search->followed = (struct topic_identity){file->topic_id, file->topic_created_ns, search->name};
    return has_lost_name(search, file);
}

/* As attributes_find() for a topic in any namespace of the parent's tree. */
static int find_by_full_name(struct fs *fs, const struct node *parent, char *name, char joined[WALRUS_NAME_MAX + 1],
                             struct node_place *place, struct stat *st)
{
    char *slash = strrchr(name, '/');
    if (slash != NULL)
        *slash = '\0';
    const struct node directory = {.view = parent->view,
                                   .kind = WALRUS_NODE_NAMESPACE,
                                   .name = slash != NULL ? name : "",
                                   .group = parent->group,
                                   .group_id = parent->group_id};
    return attributes_find(fs, &directory, slash != NULL ? slash + 1 : name, joined, place, st);
}

int tail_name_find(const struct request *request, const struct node *parent, int status,
                   char joined[WALRUS_NAME_MAX + 1], struct node_place *place, struct stat *st)
{
    struct fs *fs = request->fs;
    const pid_t caller = caller_of(request);
    const bool raises_event = status == ENOENT && notify_process_is(caller);
    const bool is_topic = status == 0 && place->kind == WALRUS_NODE_TOPIC;
    if (!raises_event && (!tail_may_wait_for_events(caller) || (!is_topic && status != ENOENT)))
        return status;
    char name[WALRUS_NAME_MAX + 1];
    char present[WALRUS_NAME_MAX + 1];
    struct search search = {.fs = fs,
                            .thread_id = raises_event ? 0 : caller,
                            .near = parent,
                            .name = name,
                            .topic_id = is_topic ? place->id : 0};
    if (name_join(parent, request->name, name) != 0 || !file_table_any(&fs->files, find_renamed, &search))
        return status;
    if (service_topic_locate(fs->log, &search.followed, present, request->read_mode, NULL) != WALRUS_OK)
        return status;
    status = find_by_full_name(fs, parent, present, joined, place, st);
    return status == 0 && place->id != search.followed.id ? ENOENT : status;
}

static bool find_replaced(struct open_file *file, void *context)
{
    struct search *search = context;
    if (!is_candidate(search, file) || !file->tail.follows_name || !has_lost_name(search, file))
        return false;
    search->has_seen_other = atomic_exchange(&file->tail.has_seen_other, true);
    return true;
}

bool tail_name_tell_replaced(const struct request *request, const struct node *node, struct stat *st)
{
    struct fs *fs = request->fs;
    struct search search = {
        .fs = fs, .thread_id = caller_of(request), .near = node, .name = node->name, .topic_id = node->id};
    if (!tail_may_wait_for_events(search.thread_id) || node->kind != WALRUS_NODE_TOPIC ||
        open_file_of(request) != NULL || !file_table_any(&fs->files, find_replaced, &search))
        return false;
    /* It counts as a truncation only if the time has changed too. */
    st->st_size = search.has_seen_other ? 0 : INT64_MAX;
    if (!search.has_seen_other)
        st->st_mtim = (struct timespec){0};
    attributes_withdraw(fs, node->node_id);
    return true;
}
