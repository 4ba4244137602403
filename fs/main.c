/*
 * main.c - walrusfs: start, serve, end.
 *
 * Everything that a person should hear of is tried, and reported on stderr, before the command returns: options, data
 * directory, mount point, lock, recovery, mount. The log is opened in the process that serves, since the engine starts
 * a thread.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/process/daemon.h"
#include "fs/state/fs_state.h"
#include "fs/process/guard.h"
#include "fs/mount_watch.h"
#include "fs/process/mounter.h"
#include "fs/process/mountpoint.h"
#include "fs/process/notify.h"
#include "fs/ops/fs_life.h"
#include "fs/reclaim.h"
#include "fs/reload.h"
#include "fs/process/report.h"

/* How long to wait for the lock of a predecessor that is still closing the log after its mount is gone. */
#define LOCK_WAIT_MS 3000

static struct fs_options *changeable_options;
static struct mounter mounter;
static struct reclaim reclaim;

static int exit_code_of(const struct walrus_error *error)
{
    switch (error->code) {
    case WALRUS_E_BUSY:
        return EX_TEMPFAIL;
    case WALRUS_E_INVALID:
    case WALRUS_E_NOT_EMPTY:
        return EX_USAGE;
    case WALRUS_E_DAMAGED:
    case WALRUS_E_VERSION:
        return EX_DATAERR;
    case WALRUS_E_NOT_FOUND:
        return EX_NOINPUT;
    case WALRUS_E_PERMISSION:
    case WALRUS_E_READ_ONLY:
        return EX_NOPERM;
    case WALRUS_E_NO_MEMORY:
        return EX_OSERR;
    default:
        return EX_IOERR;
    }
}

/* *made: it was not there. */
static int prepare_data_dir(struct fs_options *options, bool *made)
{
    *made = mkdir(options->data_dir, 0700) == 0;
    if (!*made && errno != EEXIST) {
        report("data directory %s: %s", options->data_dir, strerror(errno));
        return errno == EACCES || errno == EPERM ? EX_NOPERM : EX_CANTCREAT;
    }
    struct stat st;
    char *path = realpath(options->data_dir, NULL);
    if (path == NULL || stat(path, &st) != 0) {
        report("data directory %s: %s", options->data_dir, strerror(errno));
        free(path);
        return EX_NOINPUT;
    }
    if (!S_ISDIR(st.st_mode)) {
        report("data directory %s: not a directory", path);
        free(path);
        return EX_NOINPUT;
    }
    free(options->data_dir);
    options->data_dir = path;
    options->log.data_dir = path;
    options->log.lock_wait_ms = LOCK_WAIT_MS;
    return 0;
}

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

/* Where the log's files are. */
static int open_log_directory(const struct walrus_options *options)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
    int fd = open(options->data_dir, flags);
    if (fd < 0 || options->instance_key == NULL) {
        return fd;
    }
    int instance_fd = openat(fd, options->instance_key, flags | O_NOFOLLOW);
    int saved = errno;
    close(fd);
    errno = saved;
    return instance_fd;
}

/* The log's directory, or the one in which it will be made. */
static bool is_somebody_elses(const struct walrus_options *options)
{
    struct stat st;
    int fd = open_log_directory(options);
    bool known = (fd >= 0 ? fstat(fd, &st) : stat(options->data_dir, &st)) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return known && st.st_uid != geteuid();
}

/* Nanoseconds since the epoch; when the file system does not say when it was made, of the last change. */
static uint64_t created_ns(int directory_fd)
{
    struct statx st;
    if (statx(directory_fd, "", AT_EMPTY_PATH, STATX_BTIME | STATX_MTIME, &st) != 0) {
        return fs_now_ns();
    }
    const struct statx_timestamp *time = (st.stx_mask & STATX_BTIME) != 0 ? &st.stx_btime : &st.stx_mtime;
    return (uint64_t)time->tv_sec * 1000000000u + time->tv_nsec;
}

/* To whoever starts the mount, and to whoever looks later. */
static void tell_recovery(struct fs *fs, const struct walrus_log_info *info)
{
    char text[ERROR_TEXT_BYTES];
    if (info->recovery_note[0] == '\0') {
        return;
    }
    if (!fs->options->log.quiet) {
        report("%s: %s", fs->options->data_dir, info->recovery_note);
    }
    snprintf(text, sizeof text, "recovery: %s", info->recovery_note);
    fs_note_error(fs, info->recovered_damages > 0 ? EBADMSG : EUCLEAN, text);
}

static int open_log(struct fs *fs)
{
    struct walrus_error error;
    const struct walrus_options *options = &fs->options->log;
    bool read_only = fs->options->read_only;
    /* Where it can be written, the mount may become writable later, and retention goes on. */
    changeable_options->log.access = read_only ? WALRUS_READ_WRITE_IF_POSSIBLE : WALRUS_READ_WRITE;
    if (walrus_open(options, &fs->log, &error) != WALRUS_OK) {
        bool readable = !read_only && (error.code == WALRUS_E_READ_ONLY || error.code == WALRUS_E_NO_SPACE);
        report("%s%s", error.message, readable ? " (-o ro reads what is there)" : "");
        return exit_code_of(&error);
    }
    struct walrus_log_info info;
    if (walrus_log_info(fs->log, &info, NULL) == WALRUS_OK) {
        fs->log_read_only = info.read_only;
        tell_recovery(fs, &info);
    }
    fs->data_dir_fd = open_log_directory(options);
    if (fs->data_dir_fd < 0) {
        report("data directory %s: %s", options->data_dir, strerror(errno));
        return EX_NOINPUT;
    }
    fs->log_created_ns = created_ns(fs->data_dir_fd);
    return 0;
}

/* Without it all works but `walrus` beside the mount, so its failure is only told. */
static void start_control(struct fs *fs)
{
    const struct walrus_options *options = &fs->options->log;
    char directory[PATH_MAX];
    bool has_key = options->instance_key != NULL && options->instance_key[0] != '\0';
    snprintf(directory, sizeof directory, "%s%s%s", options->data_dir, has_key ? "/" : "",
             has_key ? options->instance_key : "");
    int status = control_server_start(&fs->control, fs->log, &fs->consumers, directory, fs->options->read_only);
    if (status != 0) {
        report("control socket in %s: %s; the command line cannot work beside this mount", directory, strerror(status));
    }
}

static int close_log(struct fs *fs)
{
    struct walrus_error error;
    int code = 0;
    if (fs->data_dir_fd >= 0) {
        close(fs->data_dir_fd);
    }
    if (walrus_close(fs->log, &error) != WALRUS_OK) {
        report("%s", error.message);
        code = exit_code_of(&error);
    }
    return code;
}

static void describe(struct fs *fs, char *text, size_t size)
{
    char transport[256];
    transport_describe(&fs->transport, transport, sizeof transport);
    snprintf(text, size, "serving %s through %s", fs->options->mountpoint, transport);
}

static void on_ready(struct fs *fs)
{
    char text[512];
    describe(fs, text, sizeof text);
    if (fs->options->foreground) {
        report_note("%s", text);
    }
    daemon_ready();
    notify_ready(text);
}

static void on_hangup(void *context)
{
    struct fs *fs = context;
    char text[512];
    char errors[ERROR_TEXT_BYTES];
    notify_reloading();
    reload_options(fs->log, changeable_options, errors, sizeof errors);
    if (errors[0] != '\0') {
        fs_note_error(fs, EINVAL, errors);
    }
    describe(fs, text, sizeof text);
    notify_ready(text);
}

static void on_read_only(void *context, bool read_only)
{
    struct fs *fs = context;
    read_only = read_only || fs->log_read_only;
    atomic_store(&changeable_options->read_only, read_only);
    atomic_store(&fs->control.read_only, read_only);
}

static void on_stop(void *context)
{
    struct fs *fs = context;
    transport_interrupt(&fs->transport);
}

static void on_activity(void *context)
{
    (void)context;
    reclaim_note(&reclaim);
}

/* Mounted: serves until unmounted or told to end. 0 or an errno. */
static int serve_with_workers(struct fs *fs)
{
    struct signal_watch watch;
    struct mount_watch mount_watch;
    /* Where a terminal is the daemon's only master, its end is that of the mount. */
    bool has_terminal = fs->options->foreground && isatty(STDERR_FILENO);
    int status = signals_watch(&watch, on_stop, has_terminal ? NULL : on_hangup, fs);
    if (status == 0) {
        mount_watch_start(&mount_watch, fs->options->mountpoint, &fs->waitings, on_read_only, fs);
        if (!fs->options->no_colocation) {
            colocation_start(&fs->transport.colocation, mounter_restore_threads, &mounter);
        }
        reclaim_start(&reclaim, fs);
        status = transport_start(&fs->transport);
        if (status == 0) {
            on_ready(fs);
            status = transport_run(&fs->transport);
        }
        status = status == ESHUTDOWN || status == EINTR ? 0 : status;
        fuse_session_exit(fs->session);
        reclaim_stop(&reclaim);
        colocation_stop(&fs->transport.colocation);
        mount_watch_stop(&mount_watch);
        transport_drain(&fs->transport);
        waiting_cancel_all(&fs->waitings, ENOTCONN);
        signals_unwatch(&watch);
        notify_stopping();
    }
    return status;
}

/* Starts the workers, serves, and ends with nothing mounted and no thread of ours left. */
static int serve(struct fs *fs)
{
    int status = fs_start(fs);
    if (status == 0) {
        status = serve_with_workers(fs);
        fs_stop(fs);
    }
    file_lock_cancel_all(&fs->locks, ENOTCONN);
    consumer_table_settle(&fs->consumers);
    transport_stop(&fs->transport);
    mounter_unmount(&mounter, fs->session);
    if (status != 0) {
        report("serving %s ended: %s", fs->options->mountpoint, strerror(status));
        return EX_OSERR;
    }
    return 0;
}

static int mount_and_serve(struct fs *fs)
{
    if (transport_prepare(&fs->transport) != 0) {
        report("-o transport=uring: %s", fs->transport.reason);
        return EX_UNAVAILABLE;
    }
    int code = mounter_mount(&mounter, fs->session);
    if (code != 0) {
        transport_stop(&fs->transport);
        return code;
    }
    if (fs->options->replaces_dead_mount) {
        report("%s: took away the mount of a daemon that had died", fs->options->mountpoint);
    }
    if (transport_attach(&fs->transport) != 0) {
        report("cannot take over the transport");
        transport_stop(&fs->transport);
        mounter_unmount(&mounter, fs->session);
        return EX_OSERR;
    }
    return serve(fs);
}

static int run(struct fs *fs)
{
    int code = EX_OSERR;
    struct request_host host = {fs->session, fs, &fs->changers, on_activity, on_stop, fs};
    transport_init(&fs->transport, &host, fs->options);
    consumer_table_init(&fs->consumers, fs, waiting_close, waiting_wake);
    if (fs_init(fs) != 0) {
        report("out of memory");
    } else {
        code = open_log(fs);
        if (code == 0) {
            start_control(fs);
            code = mount_and_serve(fs);
            control_server_stop(&fs->control);
        }
    }
    fs_fini(fs);
    int close_code = close_log(fs);
    consumer_table_fini(&fs->consumers);
    transport_fini(&fs->transport);
    return code != 0 ? code : close_code;
}

/* In the process that serves, while it has one thread. */
static int run_sandboxed(struct fs *fs)
{
    struct fs_options *options = changeable_options;
    int status = mounter_begin(&mounter, options, fs->session, colocation_restore);
    if (status != 0) {
        report("cannot make the process that mounts: %s", strerror(status));
        return EX_OSERR;
    }
    int code = EX_UNAVAILABLE;
    fs_prepare(fs);
    if (sandbox_enter(&fs->sandbox, options->sandbox, options->data_dir, is_somebody_elses(&options->log)) != 0) {
        report("-o sandbox=on: %s", fs->sandbox.description);
    } else {
        signals_block();
        code = run(fs);
    }
    mounter_end(&mounter);
    return code;
}

/* What libfuse has to say of options that it does not know, which comes in pieces. */
static char said_by_libfuse[1000];

static void keep_what_is_said(enum fuse_log_level level, const char *format, va_list arguments)
{
    size_t length = strlen(said_by_libfuse);
    (void)level;
    vsnprintf(said_by_libfuse + length, sizeof said_by_libfuse - length, format, arguments);
}

/* With what is left of the options for libfuse. What it says is for a person, in one line: where is told what there is.
 */
static struct fuse_session *create_session(struct fs *fs, struct fs_options *options)
{
    fuse_set_log_func(keep_what_is_said);
    struct fuse_session *session = fuse_session_new(&options->fuse, &fs_operations, sizeof fs_operations, fs);
    fuse_set_log_func(NULL);
    const char *text = said_by_libfuse;
    text += strncmp(text, "fuse: ", 6) == 0 ? 6 : 0;
    if (*text != '\0') {
        report("%.*s (see walrusfs --help)", (int)strcspn(text, "\n"), text);
    }
    return session;
}

static int start(struct fs_options *options)
{
    if (options->remount) {
        return mountpoint_remount(options->mountpoint, options->read_only);
    }
    bool made;
    int code = prepare_data_dir(options, &made);
    if (code != 0) {
        return code;
    }
    code = mountpoint_prepare(&options->mountpoint, options->data_dir, &options->replaces_dead_mount);
    if (code != 0) {
        if (made) {
            (void)rmdir(options->data_dir); /* else somebody takes it for a log some day */
        }
        return code;
    }
    if (options->replaces_dead_mount) {
        options->guard = guard_begin(options->mountpoint);
    } else {
        options->guard = -1;
        guard_clear(options->mountpoint);
    }
    struct error_list errors;
    changeable_options = options;
    struct fs fs = {.options = options,
                    .data_dir_fd = -1,
                    .started_ns = fs_now_ns(),
                    .errors = &errors};
    if (options_add_mount_options(options) != 0) {
        report("out of memory");
        return EX_OSERR;
    }
    fs.session = create_session(&fs, options);
    if (fs.session == NULL) {
        return EX_USAGE; /* libfuse named the option */
    }
    int status = daemon_start(options->foreground);
    if (status != 0) {
        report("cannot start in the background: %s", strerror(status));
        code = EX_OSERR;
    } else {
        code = run_sandboxed(&fs);
    }
    fuse_session_destroy(fs.session);
    return code;
}

int main(int argc, char **argv)
{
    struct fs_options options;
    int code;
    keep_standard_descriptors();
    reclaim_tune_malloc();
    allow_many_descriptors();
    report_init();
    notify_init();
    switch (options_parse(&options, argc, argv)) {
    case OPTIONS_OK:
        code = start(&options);
        break;
    case OPTIONS_DONE:
        code = 0;
        break;
    default:
        code = EX_USAGE;
        break;
    }
    options_fini(&options);
    return code;
}
