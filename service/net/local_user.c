#include "service/net/local_user.h"

#include <errno.h>
#include <grp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>

#include "service/core/operation.h"

/* A process serves one log. */
static struct {
    int diag_fd;
    int open_errno;
    _Atomic uid_t directory_uid;
    _Atomic bool allows_others;
    pthread_mutex_t mutex; /* pairs each question to the kernel with its answer */
} users = {.diag_fd = -1, .open_errno = EBADF, .mutex = PTHREAD_MUTEX_INITIALIZER};

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

void local_users_admit(const char *data_dir, bool allows_others)
{
    struct stat directory;
    users.directory_uid = data_dir != NULL && stat(data_dir, &directory) == 0 ? directory.st_uid : geteuid();
    users.allows_others = allows_others;
}

int local_users_open(void)
{
    if (users.diag_fd < 0) {
        users.diag_fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
        users.open_errno = users.diag_fd < 0 ? errno : 0;
    }
    return users.open_errno;
}

static void copy_end(const union socket_address *address, __be32 host[4], __be16 *port)
{
    if (address->any.sa_family == AF_INET6) {
        memcpy(host, &address->v6.sin6_addr, sizeof address->v6.sin6_addr);
        *port = address->v6.sin6_port;
    } else {
        host[0] = address->v4.sin_addr.s_addr;
        *port = address->v4.sin_port;
    }
}

/* Asks for the socket whose two ends are the reverse of ours. Returns 0 or an errno. */
static int find_uid(int fd, uid_t *uid)
{
    union socket_address own = {0};
    union socket_address peer = {0};
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } question = {{.nlmsg_len = sizeof question, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
                  {.sdiag_protocol = IPPROTO_TCP, .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}};
    struct {
        struct nlmsghdr header;
        union {
            struct inet_diag_msg socket;
            struct nlmsgerr failure;
        };
    } answer = {0};
    if (users.open_errno != 0)
        return users.open_errno;
    if (getsockname(fd, &own.any, &(socklen_t){sizeof own}) != 0 ||
        getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) != 0)
        return errno;
    question.body.sdiag_family = (uint8_t)peer.any.sa_family;
    copy_end(&peer, question.body.id.idiag_src, &question.body.id.idiag_sport);
    copy_end(&own, question.body.id.idiag_dst, &question.body.id.idiag_dport);
    pthread_mutex_lock(&users.mutex);
    /* The kernel answers before send() returns. */
    bool is_answered = send(users.diag_fd, &question, sizeof question, 0) >= 0 &&
                       recv(users.diag_fd, &answer, sizeof answer, MSG_DONTWAIT) >= 0;
    int status = is_answered ? 0 : errno;
    pthread_mutex_unlock(&users.mutex);
    if (status != 0)
        return status;
    if (answer.header.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return answer.failure.error < 0 ? -answer.failure.error : EPROTO;
    /* A closed socket has no inode, and may be reported as root's. If it is gone, the kernel may find a listener. */
    if ((answer.socket.idiag_inode == 0 && answer.socket.idiag_uid == 0) || answer.socket.idiag_state == TCP_LISTEN)
        return ENOTCONN;
    *uid = answer.socket.idiag_uid;
    return 0;
}

/* The kernel names no groups, so they come from the user database. */
static void find_groups(struct local_user *user)
{
    struct passwd entry;
    struct passwd *found = NULL;
    char strings[4096];
    int count = LOCAL_USER_GROUPS_MAX;
    if (getpwuid_r(user->credential.uid, &entry, strings, sizeof strings, &found) != 0 || found == NULL)
        return;
    (void)getgrouplist(entry.pw_name, entry.pw_gid, user->groups, &count);
    user->credential.gid = entry.pw_gid;
    user->credential.groups = user->groups;
    user->credential.group_count = (size_t)MIN(count, LOCAL_USER_GROUPS_MAX);
}

void local_user_find(int fd, struct local_user *user)
{
    uid_t uid = CREDENTIAL_NO_ID;
    int status = find_uid(fd, &uid);
    *user = (struct local_user){.credential = {.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID}};
    if (status != 0) {
        (void)snprintf(user->refusal, sizeof user->refusal,
                       "the kernel does not name the user of this connection (%s); a client must wait for its reply, "
                       "and needs a credential or the server's --insecure if it is not on this machine",
                       strerror(status));
    } else if (uid == 0 || uid == geteuid() || uid == users.directory_uid) {
        user->standing = LOCAL_OWNER;
    } else if (users.allows_others) {
        user->standing = LOCAL_GUEST;
        user->credential.uid = uid;
        find_groups(user);
    } else {
        (void)snprintf(user->refusal, sizeof user->refusal,
                       "permission denied for the user %u; other users need a credential, or a server with "
                       "-o allow_other or --insecure",
                       (unsigned)uid);
    }
}
