/*
 * local_user.h - the user at the other end of a loopback connection. The kernel names that user, so a port without
 * credentials can admit the same users as the mount.
 */
#ifndef WALRUS_SERVICE_LOCAL_USER_H
#define WALRUS_SERVICE_LOCAL_USER_H

#include "service/net/credential.h"

#define LOCAL_USER_GROUPS_MAX 256

enum local_standing {
    LOCAL_STRANGER, /* is not admitted, or the kernel names nobody */
    LOCAL_GUEST,    /* is admitted by allow_other, with the permissions of the files */
    LOCAL_OWNER,    /* root, the daemon's user or the data directory's owner, who could all open the log directly */
};

struct local_user {
    enum local_standing standing;
    struct credential credential; /* of a guest or an owner; it points to `groups` */
    gid_t groups[LOCAL_USER_GROUPS_MAX];
    char refusal[200]; /* why a stranger is not admitted, and what would admit one */
};

/*
 * Call it before the sandbox, which forbids its socket. Returns NULL, or the cause and remedy of a problem after which
 * everybody is a stranger.
 */
const char *local_users_open(void);

/* Says whom to admit besides root and the daemon's user. `data_dir` may be NULL. */
void local_users_admit(const char *data_dir, bool allows_others);

/* Call it right after accept(), because the kernel soon forgets the user of a socket that was closed. Any thread. */
void local_user_find(int fd, struct local_user *user);

#endif
