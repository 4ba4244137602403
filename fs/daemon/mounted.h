/*
 * mounted.h - the mount as a part of the daemon: its FUSE session, its state and its helper threads. The daemon calls
 * these in the order of this file. A function that returns int returns 0, or reports and returns an exit code.
 */
#ifndef WALRUSFS_MOUNTED_H
#define WALRUSFS_MOUNTED_H

#include <stdbool.h>
#include <stddef.h>

#include "fs/mount_watch.h"
#include "fs/process/mounter.h"
#include "fs/reclaim.h"
#include "fs/daemon/server.h"
#include "fs/state/fs_state.h"

struct handover;

struct mounted {
    struct server *server;
    struct mounter mounter;
    struct fs fs;
    struct error_list errors;
    struct reclaim reclaim;
    struct mount_watch watch;
    bool owns_mount;  /* this process must unmount at its end */
    bool has_threads; /* between fs_start() and fs_stop() */
};

/* Once, before the sandbox. A successor gets its mounter with the saved state instead. */
int mounted_prepare(struct mounted *mounted, struct server *server, bool is_successor);

/* Creates the session and the state for the open log. mounted_close() follows a success. */
int mounted_open(struct mounted *mounted);

/* True if `state` comes from the keeper, after a crash. NULL is allowed. */
bool mounted_is_revival(const struct handover *state);

/* Mounts, or continues the mount that `state` describes if that is not NULL. The mount answers afterwards. */
int mounted_connect(struct mounted *mounted, const struct handover *state);

/* This daemon serves from now on. Handles the requests that its predecessor left, if `state` is not NULL. */
void mounted_replay(struct mounted *mounted, const struct handover *state);

/* Serves. Returns true if it was interrupted and the mount is still there. A failure stops the server. */
bool mounted_run(struct mounted *mounted);

/* Saves what stays the same for the life of the mount. */
void mounted_save_connection(struct mounted *mounted, struct handover *state);

/* Ends the threads and saves the state. The callers of blocked requests go on waiting. */
void mounted_save(struct mounted *mounted, struct handover *state);

/* Ends the threads, and unmounts if the mount is this process's. */
void mounted_disconnect(struct mounted *mounted);

/* Frees the state. If `handed_over` is false, files that are still open are closed, which appends unfinished lines. */
void mounted_close(struct mounted *mounted, bool handed_over);

/* Once. The mounter ends too, unless another process has taken the mount over. */
void mounted_finish(struct mounted *mounted, bool handed_over);

#endif
