/* remote.h - the extension that mounts a log of another machine: walrusfs walrus://HOST:PORT MOUNTPOINT. */
#ifndef WALRUSFS_REMOTE_H
#define WALRUSFS_REMOTE_H

#include "fs/daemon/extension_hooks.h"

extern const struct extension remote_extension;

struct handover;

/* False, with the reason in `problem`, if no node answers. Never waits. */
bool remote_is_healthy(struct server *server, struct buffer *problem);

/* Asks every shard, and fails if one is silent for a second. */
enum walrus_code remote_check_nodes(struct server *server, struct walrus_error *error);

/* Tells a successor which log the mount stays with. */
void remote_save(struct handover *state);

struct remote_takeover {
    const struct handover *state; /* from the keeper or from restart_save() */
    bool may_fail;                /* the predecessor still runs, and goes on if no node answers */
    bool is_revival;
    int predecessor_fd;           /* the wait ends if it closes; or -1 */
    void (*waits)(void *context); /* before the first message that no node answers */
    void *context;
};

/*
 * Opens the service for a mount that exists already. Unless it may fail, it waits for a node until the credential is
 * refused, the mount is gone, or a signal asks the daemon to end.
 */
enum walrus_code remote_take_over(struct server *server, const struct remote_takeover *takeover,
                                  struct walrus_error *error);

#endif
