#include "fs/inotify/tail_events.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/helpers/notify_process.h"
#include "fs/state/fs_state.h"
#include "fs/views/view.h"

struct search {
    const struct node_ids *changed;
    struct node_ids nodes;
    bool must_repeat;
};

static bool has_id(const struct node_ids *ids, uint64_t id)
{
    for (size_t i = 0; i < ids->count; i++) {
        if (ids->items[i] == id) {
            return true;
        }
    }
    return false;
}

static bool add_if_waiting(struct open_file *file, void *context)
{
    struct search *search = context;
    enum tail_events events = file->tail.events;
    if (events == TAIL_REGULARLY || (events == TAIL_AFTER_APPENDS && has_id(search->changed, file->topic_id))) {
        (void)node_ids_add(&search->nodes, file->node_id);
    }
    search->must_repeat |= events == TAIL_REGULARLY;
    return false;
}

static int touch_by_path(struct fs *fs, uint64_t node_id, int stop_fd)
{
    struct node_names names;
    char path[PATH_MAX];
    if (!node_table_copy_names(&fs->nodes, node_id, &names)) {
        return 0;
    }
    view_path(names.view, names.group[0] != '\0' ? names.group : NULL, names.name, path);
    return notify_process_touch_path(path, stop_fd);
}

int tail_events_raise(struct fs *fs, const struct node_ids *changed, int stop_fd, bool *must_repeat)
{
    struct search search = {.changed = changed};
    int failure = 0;
    if (fs->tail_count > 0) {
        (void)file_table_any(&fs->files, add_if_waiting, &search);
    }
    for (size_t i = 0; i < search.nodes.count && failure != ECANCELED; i++) {
        int status = touch_by_path(fs, search.nodes.items[i], stop_fd);
        failure = status != 0 ? status : failure;
    }
    free(search.nodes.items);
    *must_repeat = search.must_repeat;
    return failure;
}
