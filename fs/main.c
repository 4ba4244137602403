/*
 * main.c - walrusfs: reads the options, checks the directories, and goes into the background.
 *
 * Everything that a person should hear of is tried, and reported on stderr, before the command returns: options, data
 * directory, mount point, lock, recovery, mount. The log is opened in the process that serves, since the engine starts
 * a thread.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <unistd.h>

#include <fuse_lowlevel.h>

#include "fs/daemon/data_dir.h"
#include "fs/daemon/extension.h"
#include "fs/process/command_line.h"
#include "fs/process/daemon.h"
#include "fs/process/guard.h"
#include "fs/process/inherited.h"
#include "fs/process/log_file.h"
#include "fs/process/mountpoint.h"
#include "fs/process/notify.h"
#include "fs/process/spawn.h"
#include "fs/reclaim.h"
#include "fs/revive/keeper.h"
#include "fs/daemon/serve.h"
#include "service/base/say.h"

/* What is opened must never get number 0, 1 or 2, which the daemon turns to /dev/null. */
static void keep_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) < 0) {
            _exit(EX_OSERR);
        }
    }
}

/* What a shell allows is meant for programs that use select(2). */
static void allow_many_descriptors(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static int prepare_mountpoint(struct fs_options *options)
{
    int code = mountpoint_prepare(&options->mountpoint, options->data_dir, &options->replaces_dead_mount);
    if (code != 0) {
        return code;
    }
    if (options->replaces_dead_mount) {
        options->guard = guard_begin(options->mountpoint, options->guard_mountpoint);
    } else if (options->guard_mountpoint) {
        guard_set(options->mountpoint);
    } else {
        guard_clear(options->mountpoint);
    }
    return 0;
}

static int check_revive(struct fs_options *options)
{
    const struct extension *extension = extension_against_successor(options);
    struct rlimit file_size;
    char why[160] = "";
    bool is_surprise = false; /* the other reasons follow from the user's own options */
    if (!options->revive || options->is_successor) {
        return 0;
    }
    if (options->mountpoint == NULL) {
        (void)snprintf(why, sizeof why, "without a mount; let a service manager restart the daemon");
    } else if (extension != NULL) {
        (void)snprintf(why, sizeof why, "with %s: a new daemon cannot take its connections over", extension->name);
    } else if (options->transport == TRANSPORT_URING) {
        (void)snprintf(why, sizeof why, "with -o transport=uring: the kernel ends such a mount when its daemon dies");
    } else if (getrlimit(RLIMIT_FSIZE, &file_size) == 0 && file_size.rlim_cur != RLIM_INFINITY) {
        (void)snprintf(why, sizeof why, "under a file size limit (ulimit -f): it also limits the daemon's saved state");
        is_surprise = true;
    } else {
        return 0;
    }
    options->revive = false;
    if (!options->revive_is_optional) {
        report("cannot use -o revive %s", why);
        return EX_USAGE;
    }
    if (is_surprise) {
        report_note("the mount cannot be revived %s", why);
    }
    return 0;
}

static int start(struct fs_options *options)
{
    if (options->remount) {
        return mountpoint_remount(options->mountpoint, options->read_only);
    }
    bool created = false;
    int code = extension_check_build(options);
    code = code == 0 ? check_revive(options) : code;
    if (code != 0) {
        return code;
    }
    code = data_dir_prepare(options, &created);
    if (code == 0 && options->mountpoint != NULL && !options->is_successor) {
        code = prepare_mountpoint(options);
        if (code != 0 && created) {
            (void)rmdir(options->data_dir); /* else somebody takes it for a log some day */
        }
    }
    if (code != 0) {
        return code;
    }
    if (options_add_mount_options(options) != 0) {
        report("cannot read the options: out of memory");
        return EX_OSERR;
    }
    /* A node may wait for its cluster without end, and nobody knows its process id yet. */
    bool stays = options->foreground || options->is_successor;
    int status = daemon_start(stays, options_extra(options, "serve") != NULL);
    if (status == 0 && !stays) {
        inherited_close(options);
    }
    if (status == 0 && options->revive && !options->is_successor) {
        status = keeper_start(options);
    }
    if (status != 0) {
        report("cannot start in the background: %s", strerror(status));
        return EX_OSERR;
    }
    code = log_file_begin(options->log_file, options->mountpoint);
    if (code == 0) {
        code = serve(options);
    }
    log_file_end();
    return code;
}

/* `walrus serve` puts this option first. Messages about the other options already need its name. */
static bool is_server(int argc, char **argv)
{
    for (int i = 1; i + 1 < argc; i++) {
        if (strcmp(argv[i], "-o") == 0) {
            return strcmp(argv[i + 1], "serve") == 0 || strncmp(argv[i + 1], "serve,", strlen("serve,")) == 0;
        }
    }
    return false;
}

int main(int argc, char **argv)
{
    struct options_source source = {.argument_count = argc, .arguments = argv, .is_extra = extension_has_option};
    struct fs_options options;
    int code = 0;
    keep_standard_descriptors();
    reclaim_tune_malloc();
    allow_many_descriptors();
    say_to_stderr();
    if (is_server(argc, argv)) {
        say_as_server();
    }
    notify_init();
    spawn_init();
    switch (options_parse(&options, &source)) {
    case OPTIONS_OK:
        code = start(&options);
        break;
    case OPTIONS_HELP:
        options_print_help();
        break;
    case OPTIONS_VERSION:
        printf("walrusfs %s, libfuse %s\n", walrus_version(), fuse_pkgversion());
        break;
    default:
        code = EX_USAGE;
        break;
    }
    options_fini(&options);
    return code;
}
