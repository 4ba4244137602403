#include "tools/server/local_nodes.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "service/base/shell_word.h"
#include "service/base/signals.h"
#include "service/control/socket_calls.h"
#include "service/host/replace_file.h"
#include "service/parse/config_file.h"
#include "service/net/log_url.h"

#define PORTS_FILE "ports"
#define NEW_PORTS_FILE "ports.new"
/* Below the range that Linux uses for outgoing connections, so that none takes a port while its node is down. */
#define PORT_FIRST 20000
#define PORT_RANGE 12000
#define LONGEST_NAME 32
#define STOP_NOTE_MS 15000

static int fail(const struct local_nodes *local, const char *action, const char *name)
{
    int reason = errno;
    return cli_error(local->cli, reason == EACCES ? CLI_PERMISSION : CLI_IO, "cannot %s '%s': %s", action, name,
                     strerror(reason));
}

/* ---- ports ---- */

/* Each node has two indexes. */
static unsigned *port_at(struct local_nodes *local, unsigned index, char key[LONGEST_NAME])
{
    struct local_node *node = &local->nodes[index / 2];
    (void)snprintf(key, LONGEST_NAME, "node%u_%s_port", node->id, index % 2 == 0 ? "client" : "raft");
    return index % 2 == 0 ? &node->client_port : &node->raft_port;
}

static bool port_is_taken(const struct local_nodes *local, unsigned port)
{
    for (const struct local_node *node = local->nodes; node < local->nodes + local->count; node++) {
        if (node->client_port == port || node->raft_port == port)
            return true;
    }
    return false;
}

static bool port_is_free(unsigned port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_free = fd >= 0 && bind(fd, (const struct sockaddr *)&address, sizeof address) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return is_free;
}

/* Adds nodes up to `count`. A random start keeps clusters apart that are not running at the same time. */
static int choose_ports(struct local_nodes *local, unsigned count)
{
    char key[LONGEST_NAME];
    unsigned start = (unsigned)getpid();
    unsigned found = 2 * local->count;
    local->count = count;
    (void)!getrandom(&start, sizeof start, GRND_NONBLOCK);
    for (unsigned i = 0; i < PORT_RANGE && found < 2 * count; i++) {
        unsigned port = PORT_FIRST + (start % PORT_RANGE + i) % PORT_RANGE;
        if (!port_is_taken(local, port) && port_is_free(port)) {
            *port_at(local, found++, key) = port;
        }
    }
    if (found < 2 * count) {
        return cli_error(local->cli, CLI_UNAVAILABLE, "cannot find free ports on 127.0.0.1: %s", strerror(errno));
    }
    int fd = openat(local->directory_fd, NEW_PORTS_FILE, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    bool written = fd >= 0 && dprintf(fd, "# Used by `walrus cluster up`. You may change the client ports.\n") > 0;
    for (unsigned i = 0; written && i < 2 * count; i++) {
        unsigned port = *port_at(local, i, key);
        written = dprintf(fd, "%s = %u\n", key, port) > 0;
    }
    written = written && replace_file(local->directory_fd, fd, NEW_PORTS_FILE, PORTS_FILE) == REPLACE_DONE;
    int status = written ? CLI_OK : fail(local, "save the ports in", local->directory);
    if (fd >= 0) {
        close(fd);
    }
    return status;
}

/* The last node that has a port or a log file sets the count. Stopping needs no valid ports. */
static int read_ports(struct local_nodes *local, int fd, bool needs_ports)
{
    char text[4096];
    char key[LONGEST_NAME];
    ssize_t length = read(fd, text, sizeof text);
    if (length < 0) {
        return fail(local, "read the ports in", local->directory);
    }
    local->count = 1;
    for (unsigned i = 0; i < 2 * LOCAL_NODES_MAX; i++) {
        struct config_reader reader;
        unsigned *port = port_at(local, i, key);
        bool is_known = access(local->nodes[i / 2].log_file, F_OK) == 0;
        config_begin(&reader, text, (size_t)length);
        while (config_next(&reader)) {
            uint64_t value = 0;
            if (strcmp(reader.key, key) != 0) {
                continue;
            }
            is_known = true;
            *port = reader.value != NULL && cli_parse_u64(reader.value, &value) && value <= UINT16_MAX ? (unsigned)value
                                                                                                       : 0;
        }
        local->count = is_known ? i / 2 + 1 : local->count;
    }
    for (unsigned i = 0; needs_ports && i < 2 * local->count; i++) {
        if (*port_at(local, i, key) == 0) {
            return cli_error(local->cli, CLI_DATA, "%s/" PORTS_FILE ": %s is missing or invalid (expected 1 to 65535)",
                             local->directory, key);
        }
    }
    return CLI_OK;
}

/* ---- the directory ---- */

static int no_cluster(const struct cli *cli, const char *directory)
{
    return cli_error(cli, CLI_NO_INPUT, "there is no cluster in '%s'; give the directory of `walrus cluster up`",
                     directory);
}

int local_nodes_open(struct local_nodes *local, const struct cli *cli, const char *directory, bool create,
                     unsigned count)
{
    *local = (struct local_nodes){.cli = cli, .directory_fd = -1};
    if (create && mistaken_url_check(directory, SUSPECT_LOG, NULL) != WALRUS_OK) {
        return cli_error(cli, CLI_USAGE,
                         "'%s' looks like an address, but the nodes choose their own ports; give a directory for their "
                         "data, such as demo or ./%s",
                         directory, SHELL_WORD(directory));
    }
    if (create && mkdir(directory, 0755) != 0 && errno != EEXIST) {
        return fail(local, "create", directory);
    }
    if (realpath(directory, local->directory) == NULL) {
        return errno == ENOENT ? no_cluster(cli, directory) : fail(local, "open", directory);
    }
    if (strlen(local->directory) + LONGEST_NAME >= PATH_MAX) {
        return cli_error(cli, CLI_USAGE, "the directory's path is longer than %d bytes", PATH_MAX - LONGEST_NAME - 1);
    }
    local->directory_fd = open(local->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (local->directory_fd < 0 || flock(local->directory_fd, LOCK_EX) != 0) {
        return fail(local, "open", directory);
    }
    for (unsigned i = 0; i < LOCAL_NODES_MAX; i++) {
        struct local_node *node = &local->nodes[i];
        node->id = i + 1;
        (void)snprintf(node->data_dir, PATH_MAX, "%s/data%u", local->directory, node->id);
        (void)snprintf(node->mount, PATH_MAX, "%s/mnt%u", local->directory, node->id);
        (void)snprintf(node->log_file, PATH_MAX, "%s/node%u.log", local->directory, node->id);
    }
    int fd = openat(local->directory_fd, PORTS_FILE, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) {
        if (!create) {
            return no_cluster(cli, directory);
        }
        return choose_ports(local, count != 0 ? count : LOCAL_NODES_DEFAULT);
    }
    if (fd < 0) {
        return fail(local, "read the ports in", directory);
    }
    int status = read_ports(local, fd, create);
    close(fd);
    if (status == CLI_OK && count != 0 && count < local->count) {
        return cli_error(cli, CLI_USAGE, "the cluster in '%s' has %u nodes; --nodes can only add to them", directory,
                         local->count);
    }
    return status == CLI_OK && count > local->count ? choose_ports(local, count) : status;
}

void local_nodes_close(struct local_nodes *local)
{
    if (local->directory_fd >= 0) {
        close(local->directory_fd);
    }
}

bool local_node_has_data(const struct local_node *node)
{
    char mark[PATH_MAX + LONGEST_NAME];
    char directory[PATH_MAX + LONGEST_NAME];
    (void)snprintf(mark, sizeof mark, "%s/replica", node->data_dir);
    (void)snprintf(directory, sizeof directory, "%s/.shard-0", node->data_dir);
    return access(mark, F_OK) == 0 || access(directory, F_OK) == 0;
}

/* ---- processes ---- */

/* Unlike a pid file, a lock cannot name a process that has exited. The socket finds a node that was started by hand. */
pid_t local_node_process(const struct local_node *node)
{
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open(node->log_file, O_RDONLY | O_CLOEXEC);
    bool is_locked = fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid > 0;
    if (fd >= 0) {
        close(fd);
    }
    return is_locked ? lock.l_pid : socket_find_daemon(node->data_dir);
}

/* The caller's descriptors are closed, or `$(walrus cluster up DIR)` would wait for the nodes. */
static void become_node(int log_fd, char *const argv[])
{
    int nothing = open("/dev/null", O_RDONLY);
    if (setsid() >= 0 && nothing >= 0 && dup2(nothing, STDIN_FILENO) >= 0 && dup2(log_fd, STDOUT_FILENO) >= 0 &&
        dup2(log_fd, STDERR_FILENO) >= 0) {
        closefrom(STDERR_FILENO + 1);
        (void)unsetenv("WALRUS_INSTANCE_KEY");
        (void)unsetenv("NOTIFY_SOCKET");
        if (fcntl(STDERR_FILENO, F_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0) {
            execv("/proc/self/exe", argv);
        }
    }
    dprintf(STDERR_FILENO, "cannot start the node: %s\n", strerror(errno));
    _exit(CLI_UNAVAILABLE);
}

pid_t local_node_start(const struct local_node *node, char *const argv[])
{
    /* The daemon deals with a dead mount that a killed node left, and reports a mount point that it cannot use. */
    (void)mkdir(node->mount, 0755);
    int log_fd = open(node->log_file, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
    if (log_fd < 0) {
        return -1;
    }
    pid_t child = fork();
    if (child == 0) {
        become_node(log_fd, argv);
    }
    int reason = errno;
    close(log_fd);
    errno = reason;
    return child;
}

int local_nodes_stop(const struct local_nodes *local, const pid_t processes[LOCAL_NODES_MAX])
{
    int status = CLI_OK;
    for (unsigned i = local->count; i-- > 0;) {
        struct pollfd exited = {.fd = -1, .events = POLLIN};
        if (processes[i] <= 0) {
            continue;
        }
        exited.fd = (int)syscall(SYS_pidfd_open, processes[i], 0);
        if (exited.fd >= 0 && signal_process(processes[i], SIGTERM) == 0) {
            (void)signal_process(processes[i], SIGCONT);
            if (poll(&exited, 1, STOP_NOTE_MS) == 0) {
                cli_note(local->cli, "still waiting for node %u to exit; if it hangs, run `kill -9 %d`", i + 1,
                         (int)processes[i]);
            }
            while (poll(&exited, 1, -1) < 0 && errno == EINTR) {
            }
        } else if (errno != ESRCH) {
            int reason = errno;
            status = cli_error(local->cli, reason == EPERM ? CLI_PERMISSION : CLI_UNAVAILABLE,
                               "cannot stop node %u (process %d): %s", i + 1, (int)processes[i], strerror(reason));
        }
        if (exited.fd >= 0) {
            close(exited.fd);
        }
    }
    return status;
}
