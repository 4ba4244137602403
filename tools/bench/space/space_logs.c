/* space_logs.c - the mounts that the rows fill, and how a row prints its runs. */
#include <signal.h>
#include <sys/wait.h>

#include "service/base/signals.h"
#include "tools/bench/cluster/clients.h"
#include "tools/bench/space/space.h"
#include "tools/cli/programs.h"

int space_mount(struct space *space, struct server *server, bool is_compressed)
{
    const char *options = is_compressed ? "-oauto_unmount,compress=on" : "-oauto_unmount,compress=off";
    char walrusfs[PATH_MAX];
    int status = server->mount[0] == '\0' ? server_add_mount(&space->bench, server) : CLI_OK;

    if (status != CLI_OK)
        return status;
    if (!program_find("walrusfs", "../../fs", BINDIR_FROM_PRIVATE_DIR, walrusfs))
        return cli_error(space->bench.cli, CLI_UNAVAILABLE, "cannot find walrusfs; install it together with walrus");
    status = server_start(&space->bench, server,
                          (const char *[]){walrusfs, "-f", options, server->dir, server->mount, NULL});
    return status == CLI_OK ? clients_await_mount(&space->bench, server->mount) : status;
}

int space_stop(struct space *space, struct server *server)
{
    char last[LAST_MESSAGE_BYTES];
    int result = 0;

    (void)signal_process(server->pid, SIGTERM);
    if (waitpid(server->pid, &result, 0) < 0)
        return CLI_TIMEOUT;
    server->pid = 0;
    if (result == 0)
        return CLI_OK;
    return cli_error(space->bench.cli, CLI_IO, "a server did not close its log: %s",
                     last_message(server->log_path, last));
}

int space_compress(struct space *space, const struct server *server)
{
    return clients_run(&space->bench, "\"$1\" -D \"$2\" compress", (const char *[4]){space->walrus, server->dir}, NULL);
}

int space_fill(struct space *space, struct server *server, bool is_compressed, uint64_t copies, bool is_bulk)
{
    char path[sizeof(server->mount) + sizeof("/" SPACE_TOPIC)];
    size_t place = 0;
    int status = space_mount(space, server, is_compressed);

    (void)snprintf(path, sizeof(path), "%s/" SPACE_TOPIC, server->mount);
    return status == CLI_OK ? space_write_lines(space, path, &place, copies * space->line_count, is_bulk) : status;
}

double space_seconds(const struct space *space)
{
    return (double)space->duration_ns / 1e9;
}

void space_report_runs(struct space *space, const char *what, const double *values, const char *unit,
                       const char *detail)
{
    char text[256];
    double low = 0;
    double high = 0;
    double median = bench_median(values, space->options.runs, &low, &high);

    (void)snprintf(text, sizeof(text), "(%.2f .. %.2f) %s", low, high, detail);
    bench_report_figure(&space->bench, what, median, unit, text);
}
