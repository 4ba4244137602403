#include "fs/daemon/serve.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/data_dir.h"
#include "fs/daemon/extension.h"
#include "fs/daemon/metrics_http.h"
#include "fs/daemon/mounted.h"
#include "fs/process/daemon.h"
#include "fs/process/log_file.h"
#include "fs/process/notify.h"
#include "fs/process/spawn.h"
#include "fs/reclaim.h"
#include "fs/reload.h"
#include "fs/daemon/remote.h"
#include "fs/daemon/restart.h"
#include "fs/revive/ledger.h"
#include "fs/daemon/server.h"
#include "fs/views/held_entries.h"
#include "fs/views/late_close.h"
#include "fs/views/left_lines.h"
#include "fs/views/line_note.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/backup.h"
#include "service/core/refusals.h"
#include "service/core/retention_change.h"
#include "service/host/budget.h"

struct daemon {
    struct server server;
    struct mounted *mounted; /* NULL without a mount */
    struct metrics_http metrics;
    struct restart restart;
    const struct extension *unprepared; /* the first extension that was not prepared; NULL: all were */
    struct handover *restoring;         /* the state to continue from; NULL at a first start, and once it is used */
    struct handover *saved;             /* the state for a successor */
    bool is_local;                      /* the log is neither remote nor replicated */
    bool serving;                       /* the mount's open files are this process's to close */
};

static void note_error(struct daemon *daemon, int error_number, const char *text)
{
    if (daemon->mounted != NULL) {
        fs_note_error(&daemon->mounted->fs, error_number, text);
    }
}

/* ---- signals ---- */

static void announce(struct daemon *daemon, bool is_first)
{
    const struct fs_options *options = daemon->server.options;
    char transport[256];
    char text[PATH_MAX + 2 * sizeof transport];
    if (daemon->mounted != NULL) {
        transport_describe(&daemon->mounted->fs.transport, transport, sizeof transport);
        /* Scripts match these words, which alone read as if the mount were off. */
        const char *remark = strstr(transport, "(switched off") != NULL ? "; only io_uring is off" : "";
        snprintf(text, sizeof text, "serving %s through %s%s", options->mountpoint, transport, remark);
    } else {
        snprintf(text, sizeof text, "serving %s without a mount", options->data_dir);
    }
    if (is_first && options->foreground) {
        report_ready(text);
    } else if (is_first && options_extra(options, "serve") != NULL) {
        (void)dprintf(STDOUT_FILENO, "%ld\n", (long)getpid());
    }
    if (is_first) {
        daemon_ready();
        log_file_reopen();
    }
    notify_ready(text);
}

static void on_hangup(void *context)
{
    struct daemon *daemon = context;
    char errors[ERROR_TEXT_BYTES];
    notify_reloading();
    log_file_reopen();
    reload_options(daemon->server.service, daemon->server.node_options, daemon->server.options, errors, sizeof errors);
    if (errors[0] != '\0') {
        note_error(daemon, EINVAL, errors);
    }
    announce(daemon, false);
}

static void on_stop(void *context)
{
    struct daemon *daemon = context;
    server_stop(&daemon->server, 0);
}

static void on_tick(void *context)
{
    struct daemon *daemon = context;
    /* A replica looks by itself, and gets what it has lost from its peers. */
    if (daemon->is_local && server_find_lost_files(&daemon->server)) {
        note_error(daemon, EIO, daemon->server.loss);
    }
    if (daemon->mounted != NULL) {
        held_entries_report_overdue(&daemon->mounted->fs);
    }
    reclaim_log_memory(daemon->server.service);
}

/* ---- while the log is open ---- */

/* Everything except the walrus command works without the socket, so a failure is only reported. */
static void start_control(struct daemon *daemon)
{
    struct server *server = &daemon->server;
    char directory[PATH_MAX];
    bool read_only = server->options->read_only;
    if (server->options->is_remote) {
        return;
    }
    data_dir_log_path(&server->options->log, directory);
    control_server_delay_clients(late_close_await_all);
    int status =
        daemon->restoring != NULL && !mounted_is_revival(daemon->restoring)
            ? control_server_take_over(&server->control, server->service, directory, read_only, daemon->restoring)
            : control_server_start(&server->control, server->service, directory, read_only);
    if (status != 0) {
        report("cannot create the control socket in %s: %s; the walrus command cannot use this log while the daemon "
               "runs",
               directory, strerror(status));
    }
}

/* Returns true if a restart is due. */
static bool run(struct daemon *daemon)
{
    struct server *server = &daemon->server;
    struct signal_watch watch;
    /* A daemon in the foreground of a terminal ends with the terminal. */
    bool has_terminal = server->options->foreground && server->options->log_file == NULL && isatty(STDERR_FILENO) != 0;
    int status = signals_watch(&watch, on_stop, has_terminal ? NULL : on_hangup, on_tick, daemon);
    if (status != 0) {
        report("cannot start a thread: %s", strerror(status));
        server_stop(server, EX_OSERR);
        return false;
    }
    bool interrupted = false;
    if (metrics_http_start(&daemon->metrics, server, daemon->mounted != NULL ? &daemon->mounted->fs : NULL)) {
        announce(daemon, true);
        if (daemon->mounted != NULL) {
            interrupted = mounted_run(daemon->mounted);
        } else {
            server_wait(server);
        }
        metrics_http_stop(&daemon->metrics);
    } else {
        server_stop(server, EX_OSERR);
    }
    signals_unwatch(&watch);
    left_lines_stop();
    return interrupted && !server_is_stopping(server) && restart_is_due(&daemon->restart);
}

static void tell_recovery(struct daemon *daemon)
{
    const struct fs_options *options = daemon->server.options;
    struct walrus_log_info info;
    char text[ERROR_TEXT_BYTES];
    if (options->is_remote || service_log_info(daemon->server.service, &info, NULL) != WALRUS_OK ||
        info.recovery_note[0] == '\0') {
        return;
    }
    if (!options->log.quiet) {
        report("%s: %s", options->data_dir, info.recovery_note);
    }
    snprintf(text, sizeof text, "recovery: %s", info.recovery_note);
    note_error(daemon, info.recovered_damages > 0 ? EBADMSG : EUCLEAN, text);
}

static int serve_mount(struct daemon *daemon)
{
    struct mounted *mounted = daemon->mounted;
    int code = 0;
    if (daemon->restoring == NULL) {
        daemon->serving = true;
        start_control(daemon);
        code = mounted_connect(mounted, NULL);
        if (code == 0 && daemon->server.options->revive && !server_is_stopping(&daemon->server)) {
            mounted_replay(mounted, NULL);
            code = restart_enlist(&daemon->restart) ? 0 : EX_OSERR;
        }
    } else {
        code = mounted_connect(mounted, daemon->restoring);
        daemon->serving = code == 0 && restart_commit(&daemon->restart, daemon->restoring);
        if (daemon->serving) {
            start_control(daemon);
            mounted_replay(mounted, daemon->restoring);
        }
        handover_free(daemon->restoring);
        daemon->restoring = NULL;
    }
    if (code == 0 && !daemon->serving) {
        code = EX_UNAVAILABLE;
    }
    if (code == 0 && !server_is_stopping(&daemon->server) && run(daemon)) {
        daemon->saved = restart_save(&daemon->restart);
        daemon->serving = daemon->saved == NULL;
        code = daemon->saved != NULL ? 0 : EX_OSERR;
    }
    if (daemon->saved == NULL) {
        if (code == 0) {
            notify_stopping();
        }
        restart_dismiss(&daemon->restart);
        mounted_disconnect(mounted);
    }
    return code;
}

static int serve_front_ends(struct daemon *daemon)
{
    int code = daemon->mounted != NULL ? mounted_open(daemon->mounted) : 0;
    if (code != 0) {
        return code;
    }
    tell_recovery(daemon);
    restart_offer(&daemon->restart);
    (void)service_offer_backup(daemon->server.service, NULL);
    if (daemon->mounted != NULL) {
        code = serve_mount(daemon);
    } else {
        start_control(daemon);
        (void)run(daemon);
        notify_stopping();
    }
    late_close_admit(); /* if the mount has not run */
    control_server_stop(&daemon->server.control);
    if (daemon->mounted != NULL) {
        mounted_close(daemon->mounted, !daemon->serving);
    }
    return code;
}

/* Starts `extension` and those after it, serves, and stops them in reverse order. */
static int serve_extensions(struct daemon *daemon, const struct extension *extension) /* NOLINT(misc-no-recursion) */
{
    struct server *server = &daemon->server;
    if (extension == NULL) {
        return serve_front_ends(daemon);
    }
    int code = extension->start != NULL ? extension->start(server) : 0;
    if (code == 0) {
        code = serve_extensions(daemon, extension_next(server->options, extension));
        if (extension->stop != NULL) {
            extension->stop(server);
        }
    }
    return code;
}

/* ---- the log ---- */

static void on_waiting(void *restart)
{
    restart_take_messages(restart);
}

static enum walrus_code open_service(struct daemon *daemon, struct walrus_error *error)
{
    struct server *server = &daemon->server;
    enum walrus_code code = WALRUS_OK;
    server->service = NULL;
    if (server->options->is_remote && daemon->restoring != NULL) {
        bool is_revival = mounted_is_revival(daemon->restoring);
        const struct remote_takeover takeover = {.state = daemon->restoring,
                                                 .may_fail = daemon->restart.predecessor_fd >= 0 && !is_revival,
                                                 .is_revival = is_revival,
                                                 .predecessor_fd = daemon->restart.predecessor_fd,
                                                 .waits = on_waiting,
                                                 .context = &daemon->restart};
        return remote_take_over(server, &takeover, error);
    }
    for (const struct extension *extension = extension_next(server->options, NULL);
         extension != NULL && code == WALRUS_OK && server->service == NULL;
         extension = extension_next(server->options, extension)) {
        code = extension->open_service != NULL ? extension->open_service(server, &server->service, error) : WALRUS_OK;
    }
    daemon->is_local = code == WALRUS_OK && server->service == NULL;
    if (daemon->is_local) {
        const bool before = walrus_compress_new_logs(server->options->compression.setting != WALRUS_COMPRESSION_OFF);
        walrus_open_paused(true); /* a stored setting that the options have dropped must free nothing more */
        struct walrus_options of_open = server->options->log;
        if (server->options->total_bytes != 0) { /* an open would store the rule without it; reload_start() has both */
            of_open.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
        }
        code = service_open_local(&of_open, &server->service, error);
        walrus_open_paused(false);
        (void)walrus_compress_new_logs(before);
        if (code == WALRUS_OK) {
            retention_start_reports(server->service);
            reload_start(server->service, server->options);
        }
    }
    return code;
}

static int open_log(struct daemon *daemon)
{
    struct server *server = &daemon->server;
    struct fs_options *options = server->options;
    struct walrus_error error;
    struct walrus_log_info info;
    char path[PATH_MAX];
    bool adds_log = data_dir_key_adds_log(&options->log);
    /* A read-only mount changes no file, but it may become writable later. */
    options->log.access = options->read_only ? WALRUS_READ_UNTIL_CHANGED : WALRUS_READ_WRITE;
    if (open_service(daemon, &error) != WALRUS_OK) {
        bool readable = !options->read_only && (error.code == WALRUS_E_READ_ONLY || error.code == WALRUS_E_NO_SPACE);
        const char *advice = readable ? "; use -o ro to read the log" : "";
        if (error.code == WALRUS_E_BUSY && strstr(error.message, "(walrusfs)") != NULL) {
            advice = "; that is a mount, or 'walrus serve', which mounts its log with --mount";
        }
        report("%s%s", error.message, advice);
        return options->is_remote && error.code == WALRUS_E_IO ? EX_UNAVAILABLE : server_exit_code(&error);
    }
    data_dir_log_path(&options->log, path);
    if (adds_log && !options->log.quiet) {
        report_note("created a new log in %s; key= selects a separate log, and %s already holds another one", path,
                    options->data_dir);
    }
    struct retention_change freed = {0};
    retention_change_of_open(&freed, server->service, &options->log.retention);
    retention_change_report(&freed, NULL);
    server->log_read_only = service_log_info(server->service, &info, NULL) == WALRUS_OK && info.read_only;
    service_pause_retention(server->service, options->read_only);
    server->started_ns = realtime_ns();
    server->has_lost_files = false;
    if (options->is_remote) {
        return 0;
    }
    server->directory_fd = data_dir_open_log(&options->log);
    if (server->directory_fd < 0) {
        report("cannot open the directory %s: %s", path, strerror(errno));
        (void)service_close(server->service, NULL);
        return EX_NOINPUT;
    }
    return 0;
}

/* Call it before the ports open, so that no append gets ahead of a line that a predecessor has left. */
static void start_closed_lines(struct daemon *daemon)
{
    const struct server *server = &daemon->server;
    const bool is_read_only = server->options->read_only || server->log_read_only;
    late_close_start(server->service);
    if (server->directory_fd >= 0) {
        line_notes_open(server->directory_fd, is_read_only);
    }
    if (daemon->restoring == nullptr && !is_read_only) {
        left_lines_start(server->service);
    }
    if (daemon->mounted == nullptr) {
        late_close_admit();
    }
}

static void give_up_closed_lines(const struct fs_options *options)
{
    const int directory_fd = options->is_remote ? -1 : data_dir_open_log(&options->log);
    if (directory_fd >= 0) {
        line_notes_give_up(directory_fd);
        close(directory_fd);
    }
}

static int serve_log(struct daemon *daemon)
{
    struct server *server = &daemon->server;
    struct walrus_error error;
    if (daemon->restoring != NULL) {
        restart_adopt(&daemon->restart, daemon->restoring);
    }
    int code = open_log(daemon);
    restart_drop_locks(&daemon->restart);
    if (code != 0) {
        return code;
    }
    if (daemon->is_local) {
        reload_start_compression(server->service, server->options);
    }
    start_closed_lines(daemon);
    code = serve_extensions(daemon, extension_next(server->options, NULL));
    left_lines_stop();
    late_close_stop();
    line_notes_close();
    if (server->directory_fd >= 0) {
        close(server->directory_fd);
    }
    if (service_close(server->service, &error) != WALRUS_OK) {
        report("%s", error.message);
        code = code != 0 ? code : server_exit_code(&error);
    }
    return code;
}

/* Returns true if the mount is another process's. */
static bool serve_across_restarts(struct daemon *daemon, int *code)
{
    if (daemon->server.options->is_successor) {
        daemon->restoring = restart_receive(&daemon->restart);
        if (daemon->restoring == NULL) {
            *code = EX_UNAVAILABLE;
            return false;
        }
    }
    bool handed_over = false;
    do {
        *code = restart_open_ledger(&daemon->restart, daemon->restoring) ? serve_log(daemon) : EX_OSERR;
        ledger_detach();
        handover_free(daemon->restoring);
        daemon->restoring = daemon->saved;
        daemon->saved = NULL;
        handed_over = daemon->restoring != NULL && restart_hand_over(&daemon->restart, daemon->restoring);
    } while (daemon->restoring != NULL && !handed_over);
    handover_free(daemon->restoring);
    if (handed_over) {
        give_up_closed_lines(daemon->server.options);
    }
    return handed_over;
}

/* ---- the process ---- */

static int prepare_and_confine(struct daemon *daemon)
{
    struct server *server = &daemon->server;
    struct fs_options *options = server->options;
    struct sandbox_rules rules = {.data_dir = options->data_dir, .gives_away = data_dir_is_foreign(&options->log)};
    int code = metrics_http_prepare(&daemon->metrics, options->metrics_address);
    while (code == 0 && daemon->unprepared != NULL) {
        const struct extension *extension = daemon->unprepared;
        daemon->unprepared = extension_next(options, extension);
        code = extension->prepare != NULL ? extension->prepare(server, &rules) : 0;
    }
    if (code == 0 && sandbox_enter(&server->sandbox, options->sandbox, &rules) != 0) {
        report("cannot apply -o sandbox=on: %s", server->sandbox.description);
        code = EX_UNAVAILABLE;
    }
    return code;
}

int serve(struct fs_options *options)
{
    struct mounted mounted;
    bool inherits_socket = options->is_successor && fcntl(SPAWN_FD_METRICS, F_GETFD) >= 0;
    struct daemon daemon = {.mounted = options->mountpoint != NULL ? &mounted : NULL,
                            .metrics = {.fd = inherits_socket ? SPAWN_FD_METRICS : -1},
                            .unprepared = extension_next(options, NULL)};
    server_init(&daemon.server, options);
    refusals_watch(monotonic_ms);
    budget_limit_requests(&options->batch_bytes_max);
    int code = daemon.mounted != NULL ? mounted_prepare(&mounted, &daemon.server, options->is_successor) : 0;
    if (code == 0) {
        code = prepare_and_confine(&daemon);
    }
    restart_init(&daemon.restart, &daemon.server, daemon.mounted, daemon.metrics.fd);
    bool handed_over = false;
    if (code == 0) {
        say_server_runs();
        signals_block();
        handed_over = serve_across_restarts(&daemon, &code);
    }
    for (const struct extension *extension = extension_next(options, NULL);
         extension != NULL && extension != daemon.unprepared; extension = extension_next(options, extension)) {
        if (extension->finish != NULL) {
            extension->finish(&daemon.server);
        }
    }
    metrics_http_finish(&daemon.metrics);
    if (!handed_over) {
        restart_dismiss(&daemon.restart);
    }
    if (daemon.mounted != NULL) {
        mounted_finish(&mounted, handed_over || daemon.restart.predecessor_fd >= 0);
    }
    code = restart_finish(&daemon.restart, handed_over, code != 0 ? code : daemon.server.exit_code);
    server_fini(&daemon.server);
    return code;
}
