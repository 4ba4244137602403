/*
 * groups.c - groups as directories: `mkdir .drain/@billing` makes the group "billing", rmdir removes it with its
 * cursors. The views share the groups, so it is then in all of them.
 */
#include <errno.h>
#include <stdio.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/view.h"

static int check_place(const struct node *parent, const char *name)
{
    return view_holds_groups(parent) && name[0] == '@' ? 0 : EPERM;
}

static int make_group(struct request *request, const struct node *parent, const char *name)
{
    struct walrus_error error;
    int status = check_place(parent, name);
    if (view_holds_groups(parent) && name[0] != '@') {
        char text[WALRUS_NAME_MAX + 100];
        snprintf(text, sizeof text, "mkdir: a group's directory must start with @; try @%.*s", WALRUS_NAME_MAX, name);
        fs_note_error(request->fs, EPERM, text);
    }
    if (status == 0 && service_group_create(request->fs->log, name + 1, NULL, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
    }
    return status;
}

static int remove_group(struct request *request, const struct node *parent, const char *name)
{
    struct walrus_group_info group;
    struct walrus_error error;
    int status = check_place(parent, name);
    if (status == 0 && service_group_find(request->fs->log, name + 1, &group, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
        return status == EINVAL ? ENOENT : status;
    }
    if (status == 0 && group.id == 0) {
        status = EPERM; /* "default" is always there */
    }
    if (status == 0 && service_group_delete(request->fs->log, name + 1, &error) != WALRUS_OK) {
        status = fs_errno(request->fs, &error);
    }
    return status;
}

const struct view_names view_names_groups = {
    .make_directory = make_group,
    .remove_directory = remove_group,
};
