#include "service/net/local_user.h"

#include <errno.h>
#include <grp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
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
    const char *problem; /* why no user can be found, or NULL */
    uid_t unmapped_uid;  /* which the kernel shows for all users outside our user namespace */
    _Atomic uid_t directory_uid;
    _Atomic bool allows_others;
    pthread_mutex_t mutex; /* pairs each question to the kernel with its answer */
} users = {.diag_fd = -1, .problem = "the daemon has not prepared for that", .mutex = PTHREAD_MUTEX_INITIALIZER};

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

/* Asks about TCP sockets. Returns 0 or an errno. `ret_socket` is zeroed if the answer is an empty list. */
static int ask_kernel(struct inet_diag_req_v2 body, uint16_t flags, struct inet_diag_msg *ret_socket)
{
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } question = {
        {.nlmsg_len = sizeof question, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST | flags}, body};
    struct {
        struct nlmsghdr header;
        union {
            struct inet_diag_msg socket;
            int error; /* of NLMSG_ERROR and NLMSG_DONE */
        };
    } answer = {};
    question.body.sdiag_protocol = IPPROTO_TCP;
    pthread_mutex_lock(&users.mutex);
    /* The kernel answers before send() returns. */
    // NOLINTBEGIN(clang-analyzer-unix.BlockInCriticalSection)
    bool is_answered = send(users.diag_fd, &question, sizeof question, 0) >= 0 &&
                       recv(users.diag_fd, &answer, sizeof answer, MSG_DONTWAIT) >= 0;
    // NOLINTEND(clang-analyzer-unix.BlockInCriticalSection)
    int status = is_answered ? 0 : errno;
    pthread_mutex_unlock(&users.mutex);
    *ret_socket = answer.socket;
    return status == 0 && answer.header.nlmsg_type != SOCK_DIAG_BY_FAMILY ? -answer.error : status;
}

/* Returns the number with the index `column` in a file of numbers, or `otherwise`. */
static unsigned long read_column(const char *path, unsigned column, unsigned long otherwise)
{
    char line[100] = "";
    char *at = line;
    FILE *file = fopen(path, "re");
    if (file == nullptr)
        return otherwise;
    (void)!fgets(line, sizeof line, file);
    (void)fclose(file);
    while (column-- > 0)
        (void)strtoul(at, &at, 10);
    return strtoul(at, nullptr, 10);
}

/* CREDENTIAL_NO_ID if our user namespace maps every uid. A kernel without namespaces has no map, but has /proc/self. */
static uid_t find_unmapped_uid(void)
{
    const unsigned long without_map = access("/proc/self", F_OK) == 0 ? UINT32_MAX : 0;
    if (read_column("/proc/self/uid_map", 2, without_map) == UINT32_MAX)
        return CREDENTIAL_NO_ID;
    return (uid_t)read_column("/proc/sys/kernel/overflowuid", 0, 65534);
}

const char *local_users_open(void)
{
    if (users.diag_fd >= 0)
        return users.problem;
    users.unmapped_uid = find_unmapped_uid();
    users.diag_fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (users.diag_fd < 0)
        users.problem = "the daemon cannot open an AF_NETLINK socket; allow that";
    else if (ask_kernel((struct inet_diag_req_v2){.sdiag_family = AF_INET}, NLM_F_DUMP, &(struct inet_diag_msg){}) != 0)
        users.problem = "the kernel lacks the module tcp_diag; load that";
    else if (geteuid() == users.unmapped_uid)
        users.problem = "in its user namespace, the daemon has the uid of all unmapped users; give it another one";
    else
        users.problem = nullptr;
    return users.problem;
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
    struct inet_diag_req_v2 question = {.id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
    struct inet_diag_msg socket;
    if (users.problem != nullptr)
        return EOPNOTSUPP;
    if (getsockname(fd, &own.any, &(socklen_t){sizeof own}) != 0 ||
        getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) != 0)
        return errno;
    question.sdiag_family = (uint8_t)peer.any.sa_family;
    copy_end(&peer, question.id.idiag_src, &question.id.idiag_sport);
    copy_end(&own, question.id.idiag_dst, &question.id.idiag_dport);
    int status = ask_kernel(question, 0, &socket);
    if (status != 0)
        return status;
    /* A closed socket has no inode, and may be reported as root's. If it is gone, the kernel may find a listener. */
    if ((socket.idiag_inode == 0 && socket.idiag_uid == 0) || socket.idiag_state == TCP_LISTEN)
        return ENOTCONN;
    *uid = socket.idiag_uid;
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
    } else if (uid == users.unmapped_uid) {
        (void)snprintf(user->refusal, sizeof user->refusal,
                       "permission denied for a user from outside the server's user namespace; such users need a "
                       "credential, or a server with --insecure");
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
