/* walrus restart - asks the daemon of a mount to hand over to the installed program; see fs/daemon/restart.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/level.h"
#include "service/net/log_url.h"
#include "service/control/socket_backend.h"
#include "service/host/mount_table.h"
#include "service/mounted/request_file.h"
#include "tools/cmd/commands.h"

#define NS_PER_SECOND 1000000000ULL
#define TIMEOUT_SECONDS_DEFAULT 30
#define TIMEOUT_SECONDS_MAX 86400
#define CLOSING_SECONDS 300 /* the old daemon first makes everything durable */
#define FAREWELL_SECONDS 8  /* a remote mount only ends its sessions */
#define POLL_US 5000
#define VERSION_BYTES 32

enum { OPTION_TIMEOUT = 0x400 };

struct restart {
    struct cli *cli;
    bool all;
    uint64_t timeout_ns;
    struct mount_entry *mounts;
    size_t mount_count;
    bool out_of_memory;
};

/* Sends one request over a connection of its own. Copies the reply into `text`. */
static enum walrus_code ask(const char *directory, const char *name, const char *argument, char *text, size_t size,
                            struct walrus_error *error)
{
    struct walrus_options options;
    struct service *service;
    struct service_reply reply = {NULL, 0};
    walrus_options_defaults(&options);
    options.data_dir = directory;
    enum walrus_code code = service_open_served(&options, &service, error);
    if (code == WALRUS_OK) {
        code = service_request(service, name, &(struct walrus_slice){argument, strlen(argument)}, &reply, error);
        (void)service_close(service, NULL);
    }
    snprintf(text, size, "%s", code == WALRUS_OK && reply.data != NULL ? (const char *)reply.data : "");
    free(reply.data);
    return code;
}

/* As ask(), for a remote mount, which has no control socket. WALRUS_E_IO means that asking again may help. */
static enum walrus_code ask_mount(const char *path, const char *name, const char *argument, char *text, size_t size,
                                  struct walrus_error *error)
{
    char file[2 * PATH_MAX];
    struct request_frame frame = {0};
    frame.length = (uint64_t)snprintf((char *)frame.bytes, sizeof frame.bytes, "%s%c%s", name, '\0', argument);
    snprintf(file, sizeof file, "%s/.walrus/requests", path);
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    int status = fd < 0 || ioctl(fd, REQUEST_FILE_DAEMON_IOCTL, &frame) != 0 ? errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    /* ENOTTY: a crash has lost the open file. */
    if (status != 0) {
        return service_fail(error, status == EIO || status == ENOTTY ? WALRUS_E_IO : WALRUS_E_INVALID, status, "%s",
                            status == EACCES ? "only the user who mounted it may do that" : strerror(status));
    }
    if (frame.code != WALRUS_OK) {
        return service_fail(error, (enum walrus_code)frame.code, EIO, "%.400s", (const char *)frame.bytes);
    }
    snprintf(text, size, "%.400s", (const char *)frame.bytes);
    return WALRUS_OK;
}

static int refuse_old_daemon(const struct cli *cli, const struct mount_entry *mount)
{
    return cli_error(cli, CLI_UNAVAILABLE,
                     "cannot restart %s: its daemon is older than " LAST_RELEASE "; unmount and mount it again",
                     mount->path);
}

/* The mount names its data directory, which may hold several logs. Each daemon knows its mount's device. */
static int find_log(const struct cli *cli, const struct mount_entry *mount, char *directory, size_t size)
{
    DIR *data_dir = opendir(mount->source);
    if (data_dir == NULL) {
        int status = errno;
        return cli_error(cli, status == EACCES ? CLI_PERMISSION : CLI_UNAVAILABLE,
                         "cannot restart %s: cannot read its data directory %s: %s", mount->path, mount->source,
                         strerror(status));
    }
    bool found = false;
    bool too_old = false;
    bool forbidden = false;
    for (const struct dirent *item = readdir(data_dir); item != NULL && !found; item = readdir(data_dir)) {
        struct walrus_error error;
        char device[32];
        if (strcmp(item->d_name, "..") == 0) {
            continue;
        }
        snprintf(directory, size, "%s/%s", mount->source, item->d_name); /* "." is the log without a key */
        enum walrus_code code = ask(directory, "mount.device", "", device, sizeof device, &error);
        found = code == WALRUS_OK && strtoull(device, NULL, 10) == mount->device;
        too_old = too_old || code == WALRUS_E_VERSION;
        forbidden = forbidden || (code != WALRUS_OK && error.system_errno == EACCES);
    }
    closedir(data_dir);
    if (found) {
        return CLI_OK;
    }
    if (too_old) {
        return refuse_old_daemon(cli, mount);
    }
    if (forbidden) {
        return cli_error(cli, CLI_PERMISSION, "cannot restart %s: only root and the owner of the log may do that",
                         mount->path);
    }
    return cli_error(cli, CLI_UNAVAILABLE,
                     "cannot restart %s: no daemon answers in %s; if it has died, mount the log again", mount->path,
                     mount->source);
}

/* False if this user cannot read it. */
static bool read_version(const struct mount_entry *mount, char version[VERSION_BYTES])
{
    char path[2 * PATH_MAX];
    snprintf(path, sizeof path, "%s/.walrus/version", mount->path);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    bool is_known = fscanf(file, "walrusfs %31[^,\n]", version) == 1;
    (void)fclose(file);
    return is_known;
}

/* A daemon starts its successor from its own path, so it misses a version that was installed elsewhere. */
static void note_other_version(const struct cli *cli, const struct mount_entry *mount, const char *pid)
{
    char path[2 * PATH_MAX];
    char program[PATH_MAX] = "";
    char version[VERSION_BYTES];
    if (!read_version(mount, version) || strcmp(version, walrus_version()) == 0) {
        return;
    }
    snprintf(path, sizeof path, "/proc/%s/exe", pid);
    bool is_known = readlink(path, program, sizeof program - 1) > 0;
    cli_note(cli, "the daemon runs %s, version %s, but this command is version %s", is_known ? program : "walrusfs",
             version, walrus_version());
    (void)fputs(
        "  hint: a restart uses the daemon's original path; install walrusfs there, or unmount and mount again\n",
        stderr);
}

static int restart_mount(const struct restart *restart, const struct mount_entry *mount)
{
    char directory[PATH_MAX + NAME_MAX + 2];
    char timeout[32];
    char outcome[512] = "pending";
    struct walrus_error error;
    bool is_remote = client_is_url(mount->source);
    __typeof__(ask) *send_request = is_remote ? ask_mount : ask;
    char version[VERSION_BYTES];
    if (read_version(mount, version) && version_is_too_old(version)) {
        return refuse_old_daemon(restart->cli, mount);
    }
    snprintf(directory, sizeof directory, "%s", mount->path);
    int status = is_remote ? CLI_OK : find_log(restart->cli, mount, directory, sizeof directory);
    if (status != CLI_OK) {
        return status;
    }
    snprintf(timeout, sizeof timeout, "%lluns", (unsigned long long)restart->timeout_ns);
    enum walrus_code code = send_request(directory, "restart", timeout, outcome, sizeof outcome, &error);
    if (code != WALRUS_OK) {
        return cli_error(restart->cli, code == WALRUS_E_BUSY ? cli_exit_code(code) : CLI_UNAVAILABLE,
                         "cannot restart %s: %s", mount->path, error.message);
    }
    /* The socket stays, so whichever daemon goes on answers. The hand-over may end a connection. */
    bool again;
    do {
        usleep(POLL_US);
        code = send_request(directory, "restart.status", "", outcome, sizeof outcome, &error);
        again = code == WALRUS_OK ? strcmp(outcome, "pending") == 0 : code == WALRUS_E_IO;
    } while (again);
    if (code != WALRUS_OK) {
        return cli_error(restart->cli, CLI_UNAVAILABLE,
                         "%s: the daemon exited during the restart; see the system log, and mount the log again",
                         mount->path);
    }
    if (strncmp(outcome, "serving ", strlen("serving ")) != 0) {
        return cli_error(restart->cli, CLI_UNAVAILABLE, "cannot restart %s: %s (the old daemon is still serving)",
                         mount->path, outcome + strcspn(outcome, " ") + (strchr(outcome, ' ') != NULL));
    }
    cli_note(restart->cli, "restarted %s; the daemon is now process %s", mount->path, outcome + strlen("serving "));
    note_other_version(restart->cli, mount, outcome + strlen("serving "));
    return CLI_OK;
}

/* In a child, so that a daemon that is stopped cannot hold up a package upgrade for ever. */
static int restart_with_deadline(const struct restart *restart, const struct mount_entry *mount)
{
    int status = 0;
    bool is_remote = client_is_url(mount->source);
    unsigned seconds = (unsigned)(restart->timeout_ns / NS_PER_SECOND);
    (void)signal(SIGCHLD, SIG_DFL);
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)signal(SIGALRM, SIG_DFL);
        alarm(is_remote ? seconds + FAREWELL_SECONDS : 2 * seconds + CLOSING_SECONDS);
        status = restart_mount(restart, mount);
        (void)fflush(NULL);
        _exit(status);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0) {
        return cli_error(restart->cli, CLI_UNAVAILABLE, "cannot restart %s: %s", mount->path, strerror(errno));
    }
    if (!WIFEXITED(status) && is_remote) {
        return cli_error(
            restart->cli, CLI_UNAVAILABLE,
            "the restart of %s has not ended in time: it waits for the server %s, or the daemon is stopped",
            mount->path, mount->source);
    }
    if (!WIFEXITED(status)) {
        return cli_error(restart->cli, CLI_UNAVAILABLE, "cannot restart %s: its daemon does not answer", mount->path);
    }
    return WEXITSTATUS(status);
}

static bool add_mount(const struct mount_entry *mount, void *context)
{
    struct restart *restart = context;
    bool wanted = mount->is_walrus;
    for (size_t i = 0; i < restart->mount_count && wanted; i++) {
        wanted = restart->mounts[i].device != mount->device;
    }
    if (wanted) {
        struct mount_entry *mounts = reallocarray(restart->mounts, restart->mount_count + 1, sizeof *mounts);
        restart->out_of_memory = mounts == NULL;
        if (mounts != NULL) {
            restart->mounts = mounts;
            mounts[restart->mount_count++] = *mount;
        }
    }
    return restart->out_of_memory;
}

static int restart_all(struct restart *restart)
{
    int status = CLI_OK;
    if (mount_table_walk(add_mount, restart) != ENOENT) {
        status = cli_error(restart->cli, CLI_UNAVAILABLE, "cannot read the list of mounts from " MOUNT_TABLE_PATH);
    }
    for (size_t i = 0; i < restart->mount_count; i++) {
        if (restart_with_deadline(restart, &restart->mounts[i]) != CLI_OK) {
            status = CLI_UNAVAILABLE;
        }
    }
    free(restart->mounts);
    return status;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct restart *restart = state->input;
    switch (key) {
    case 'a':
        restart->all = true;
        return 0;
    case OPTION_TIMEOUT:
        restart->timeout_ns = cli_duration_option(state, "--timeout", argument, 1, TIMEOUT_SECONDS_MAX * NS_PER_SECOND,
                                                  "a duration up to 1d, such as 30s");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct restart restart = {.cli = cli, .timeout_ns = TIMEOUT_SECONDS_DEFAULT * NS_PER_SECOND};
    struct mount_entry mount;
    char path[PATH_MAX];
    cli_parse(cli, argc, argv, &restart);
    if (restart.all == (cli->argument_count > 0)) {
        return cli_error(cli, CLI_USAGE, "give either a mount point or --all");
    }
    if (restart.all) {
        return restart_all(&restart);
    }
    if (realpath(cli->arguments[0], path) == NULL) {
        int status = errno;
        return cli_error(cli, status == ENOENT ? CLI_NO_INPUT : CLI_UNAVAILABLE, "cannot restart %s: %s",
                         cli->arguments[0], strerror(status));
    }
    if (!mount_table_find(path, &mount) || !mount.is_walrus) {
        return cli_error(cli, CLI_UNAVAILABLE, "cannot restart %s: no log is mounted there", cli->arguments[0]);
    }
    return restart_with_deadline(&restart, &mount);
}

static const struct argp_option options[] = {
    {"all", 'a', NULL, 0, "restart the daemon of every walrus mount", 0},
    {"timeout", OPTION_TIMEOUT, "DURATION", 0,
     "go on with the old daemon if the new one is not ready after this time (default 30s)", 0},
    {0},
};

const struct command cmd_restart = {
    .name = "restart",
    .summary = "replace a mount's daemon without closing any file",
    .parse = parse,
    .arguments = "[MOUNTPOINT]",
    .arguments_max = 1,
    .doc = "Replaces the daemon of MOUNTPOINT with the installed walrusfs while the mount stays up.\v"
           "Programs that use the mount see only a pause. The new daemon gets the same options and reads the "
           "configuration file again. If it fails to start, the old daemon goes on. The program is started "
           "from the same path as before, and a note says if its version is not this command's. A mount that uses "
           "FUSE-over-io_uring cannot be restarted; mount it with -o transport=plain. Neither can `walrus "
           "serve` or a cluster node.",
    .options = options,
    .run = run,
};
