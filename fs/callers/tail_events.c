#include "fs/callers/tail_events.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/callers/tail_file.h"
#include "fs/helpers/notify_process.h"
#include "fs/state/fs_state.h"
#include "fs/views/view.h"
#include "service/base/array.h"
#include "service/base/wait_scope.h"

/* A tail that waits for events. */
struct waiter {
    uint64_t node_id;
    bool is_due;
    bool follows_name;
    char watched[WALRUS_NAME_MAX + 1]; /* "": unknown */
};

struct search {
    const struct node_ids *changed;
    struct waiter *waiters;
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
    const char *watched = tail_watched_name(&file->tail);
    bool is_due = events == TAIL_REGULARLY || has_id(search->changed, file->topic_id);
    bool follows_name = file->tail.follows_name && watched != NULL;
    search->must_repeat |= events == TAIL_REGULARLY || follows_name;
    if ((is_due || follows_name) && ARRAY_RESERVE(&search->waiters, &search->capacity, search->count + 1)) {
        struct waiter *waiter = &search->waiters[search->count++];
        *waiter = (struct waiter){.node_id = file->node_id, .is_due = is_due, .follows_name = follows_name};
        (void)snprintf(waiter->watched, sizeof waiter->watched, "%s", watched != NULL ? watched : "");
    }
    return false;
}

/* A remote mount does not hear of a new topic, so this asks. An event in vain would also wake other watchers. */
static bool has_other_topic(struct fs *fs, const char *name, uint64_t topic_id)
{
    struct walrus_node found;
    struct wait_optional optional;
    wait_optional_begin(&optional);
    enum walrus_code code = service_lookup_with(fs->log, name, &found, READ_NO_WAIT, NULL);
    wait_optional_end(&optional);
    return code == WALRUS_OK && found.kind == WALRUS_NODE_TOPIC && found.id != topic_id;
}

static int touch_by_path(const struct node_names *names, const char *name, int stop_fd)
{
    char path[PATH_MAX];
    view_path(names->view, names->group[0] != '\0' ? names->group : NULL, name, path);
    return notify_process_touch_path(path, stop_fd);
}

/* After a rename the tail watches the new name or still the old one, depending on the events that it has seen. */
static int wake(struct fs *fs, const struct waiter *waiter, int stop_fd)
{
    struct node_names names;
    if (!node_table_copy_names(&fs->nodes, waiter->node_id, &names)) {
        return 0;
    }
    if (!waiter->is_due && !has_other_topic(fs, waiter->watched, names.id)) {
        return 0;
    }
    bool knows_name = waiter->watched[0] != '\0';
    int status = touch_by_path(&names, knows_name ? waiter->watched : names.name, stop_fd);
    if (status == ECANCELED || !knows_name || waiter->follows_name || strcmp(waiter->watched, names.name) == 0) {
        return status;
    }
    return touch_by_path(&names, names.name, stop_fd);
}

int tail_events_raise(struct fs *fs, const struct node_ids *changed, int stop_fd, bool *must_repeat)
{
    struct search search = {.changed = changed};
    int failure = 0;
    if (fs->tail_count > 0) {
        (void)file_table_any(&fs->files, add_if_waiting, &search);
    }
    for (size_t i = 0; i < search.count && failure != ECANCELED; i++) {
        int status = wake(fs, &search.waiters[i], stop_fd);
        failure = status != 0 && status != EINPROGRESS ? status : failure;
    }
    free(search.waiters);
    *must_repeat = search.must_repeat;
    return failure;
}
