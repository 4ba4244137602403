/*
 * groups.c - groups as directories: `mkdir .drain/@billing` makes the group "billing", rmdir removes it with its
 * cursors. The views share the groups, so it is then in all of them.
 */
#include <errno.h>

#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/view.h"

static int check_place(const struct request *request, const struct node *parent, const char *name, bool creates)
{
    if (view_holds_groups(parent) && name[0] == '@') {
        return 0;
    }
    if (view_holds_groups(parent) && creates) {
        return refusal(request, name, EPERM, "a group's directory must start with @; try @%.200s", name);
    }
    return refusal(request, name, EPERM,
                   "cannot create or remove a namespace in a control directory; do that outside this directory");
}

static int make_group(struct request *request, const struct node *parent, const char *name)
{
    struct walrus_error error;
    int status = check_place(request, parent, name, true);
    if (status == 0 && service_group_create(request->fs->log, name + 1, NULL, &error) != WALRUS_OK) {
        status = error.code == WALRUS_E_INVALID ? refusal(request, name, EINVAL, "%s", error.message)
                                                : fs_errno(request->fs, &error);
    }
    return status;
}

static int remove_group(struct request *request, const struct node *parent, const char *name)
{
    struct walrus_group_info group;
    struct walrus_error error;
    int status = check_place(request, parent, name, false);
    if (status == 0 && service_group_find(request->fs->log, name + 1, &group, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
        return status == EINVAL ? ENOENT : status;
    }
    if (status == 0 && group.id == 0) {
        status = refusal(request, name, EPERM, "cannot remove the default group; write to .cursor to move it instead");
    }
    if (status == 0 && service_group_delete(request->fs->log, name + 1, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
    }
    if (status == 0) {
        const struct node_place place = {
            .view = parent->view, .id = parent->id, .name = "", .group = name + 1, .group_id = group.id};
        node_table_note_removed(&request->fs->nodes, &place);
    }
    return status;
}

const struct view_names view_names_groups = {
    .make_directory = make_group,
    .remove_directory = remove_group,
};
