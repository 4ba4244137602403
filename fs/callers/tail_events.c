#include "fs/callers/tail_events.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>

#include "fs/helpers/notify_process.h"
#include "fs/state/fs_state.h"
#include "fs/views/view.h"
#include "service/base/array.h"

struct search {
    const struct node_ids *changed;
    uint64_t *node_ids; /* of the tails to wake */
    size_t count;
    size_t capacity;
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
    if (events == TAIL_POLLS) {
        return false;
    }
    search->must_repeat |= events == TAIL_REGULARLY;
    if ((events == TAIL_REGULARLY || has_id(search->changed, file->topic_id)) &&
        ARRAY_RESERVE(&search->node_ids, &search->capacity, search->count + 1)) {
        search->node_ids[search->count++] = file->node_id;
    }
    return false;
}

static int wake(struct fs *fs, uint64_t node_id, int stop_fd)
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
    for (size_t i = 0; i < search.count && failure != ECANCELED; i++) {
        int status = wake(fs, search.node_ids[i], stop_fd);
        failure = status != 0 && status != EINPROGRESS ? status : failure;
    }
    free(search.node_ids);
    *must_repeat = search.must_repeat;
    return failure;
}
