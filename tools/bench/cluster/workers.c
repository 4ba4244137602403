#include "tools/bench/cluster/workers.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/bench/cluster/clients.h"
#include "tools/bench/cluster/sides.h"
#include "tools/bench/compare/jobs.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"
#include "tools/cli/programs.h"

#define FILL_JOBS 2000U /* in one write */

/* The server whose mount the threads use. */
static struct server *mounted(const struct bench *bench)
{
    return ((struct servers *)bench->context)->side;
}

static int open_in_mount(const struct bench *bench, const char *name, int flags)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/%s", mounted(bench)->mount, name);
    return open(path, flags | O_CLOEXEC, 0644);
}

static int fail_in_mount(const struct bench *bench, const char *action)
{
    return cli_error(bench->cli, CLI_IO, "cannot %s in %s: %s", action, mounted(bench)->mount, strerror(errno));
}

/* ---- starting ---- */

/* In a session of its own, as a daemon is. In the caller's session the scheduler makes a mount look faster. */
static int start_single(struct bench *bench)
{
    struct server *server = mounted(bench);
    char setsid[PATH_MAX];
    char walrusfs[PATH_MAX];
    int status = servers_begin(bench);

    if (status == CLI_OK)
        status = server_add_mount(bench, server);
    if (status != CLI_OK)
        return status;
    if (!wire_find_program("setsid", setsid, sizeof(setsid)))
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot find setsid; install util-linux");
    (void)program_find("walrusfs", "../../fs", BINDIR_FROM_PRIVATE_DIR, walrusfs);
    return server_start(bench, server,
                        (const char *[]){setsid, walrusfs, server->dir, server->mount, "-f", "-oauto_unmount", NULL});
}

static int start_nodes(struct bench *bench)
{
    int status = servers_begin(bench);

    return nodes_start(bench, status == CLI_OK ? server_add_mount(bench, mounted(bench)) : status);
}

static void make_lines(char *lines, size_t count)
{
    memset(lines, 'x', count * JOB_BYTES);
    for (size_t i = 1; i <= count; i++)
        lines[i * JOB_BYTES - 1] = '\n';
}

static int fill_queue(struct bench *bench, uint64_t count)
{
    static char lines[FILL_JOBS * JOB_BYTES];
    int fd = open_in_mount(bench, "jobs", O_WRONLY | O_APPEND | O_CREAT);
    bool is_written = fd >= 0;

    make_lines(lines, FILL_JOBS);
    for (uint64_t done = 0; is_written && done < count; done += FILL_JOBS) {
        size_t bytes = (size_t)(count - done < FILL_JOBS ? count - done : FILL_JOBS) * JOB_BYTES;

        is_written = write(fd, lines, bytes) == (ssize_t)bytes;
    }
    int status = is_written && fsync(fd) == 0 ? CLI_OK : fail_in_mount(bench, "fill the queue");
    if (fd >= 0)
        close(fd);
    return status;
}

static void close_files(struct bench *bench)
{
    for (unsigned i = 0; i < bench->threads; i++) {
        if (bench->files[i] >= 0)
            close(bench->files[i]);
        bench->files[i] = -1;
    }
}

/* Gives each thread its own descriptor. `status` is that of starting the servers. */
static int open_files(struct bench *bench, int status, bool are_workers)
{
    if (status == CLI_OK)
        status = clients_await_mount(bench, mounted(bench)->mount);
    if (status == CLI_OK)
        status = fill_queue(bench, are_workers ? jobs_queued(bench) : 0);
    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        bench->files[i] = are_workers ? open_in_mount(bench, ".work/jobs", O_RDWR)
                                      : open_in_mount(bench, "jobs", O_WRONLY | O_APPEND);
        if (bench->files[i] < 0)
            status = fail_in_mount(bench, "open the queue");
    }
    if (status == CLI_OK)
        return CLI_OK;
    close_files(bench);
    return servers_end(bench, status);
}

static int prepare_single(struct bench *bench)
{
    return open_files(bench, start_single(bench), true);
}

static int prepare_workers(struct bench *bench)
{
    return open_files(bench, start_nodes(bench), true);
}

static int prepare_writers(struct bench *bench)
{
    return open_files(bench, start_nodes(bench), false);
}

/* ---- the work ---- */

static int take_and_acknowledge(struct bench_load *load)
{
    char job[2 * JOB_BYTES];
    int fd = load->bench->files[load->index];

    errno = EBADMSG; /* for a job of another length */
    if (read(fd, job, sizeof(job)) != JOB_BYTES)
        return bench_system_error(load, "cannot take a job");
    return write(fd, "ack\n", 4) == 4 ? CLI_OK : bench_system_error(load, "cannot acknowledge a job");
}

static int append_line(struct bench_load *load)
{
    char line[JOB_BYTES];

    make_lines(line, 1);
    if (write(load->bench->files[load->index], line, sizeof(line)) != JOB_BYTES)
        return bench_system_error(load, "cannot append");
    return CLI_OK;
}

static int run_worker(struct bench_load *load)
{
    return jobs_work(load, take_and_acknowledge);
}

static int run_writer(struct bench_load *load)
{
    return jobs_work(load, append_line);
}

/* ---- checking ---- */

/* Compares a field of .stat, which `label` begins, and then ends the servers. */
static int finish_with(struct bench *bench, const char *label, uint64_t expected)
{
    char text[4096] = "\n";
    int fd = open_in_mount(bench, ".stat/jobs", O_RDONLY);
    const char *field = fd >= 0 && read(fd, text + 1, sizeof(text) - 2) > 0 ? strstr(text, label) : NULL;
    uint64_t found = field != NULL ? strtoull(field + strlen(label), NULL, 10) : 0;
    int status = CLI_OK;

    if (field == NULL)
        status = fail_in_mount(bench, "read .stat");
    else if (found != expected)
        status = cli_error(bench->cli, CLI_DATA, "walrus reports %s%" PRIu64 " instead of %" PRIu64, label + 1, found,
                           expected);
    if (fd >= 0)
        close(fd);
    close_files(bench);
    return servers_end(bench, status);
}

static int finish_workers(struct bench *bench)
{
    return finish_with(bench, "\ngroup.default.lag ", jobs_queued(bench) - peer_acknowledged(bench));
}

static int finish_writers(struct bench *bench)
{
    return finish_with(bench, "\nentries ", peer_acknowledged(bench));
}

/* ---- the rows ---- */

static void add_bars(struct bars *bars, unsigned workers, unsigned runs, const struct bench_scenario *scenario)
{
    char group[32];

    snprintf(group, sizeof(group), "%u worker%s", workers, workers == 1 ? "" : "s");
    for (unsigned i = 0; i < scenario->side_count; i++) {
        double low, high;
        double rate = bench_median(scenario->sides[i].rates, runs, &low, &high);

        (void)bars_add(bars, group, scenario->sides[i].name, "jobs per second", rate, low, high);
    }
}

/* `other` and `bars` may be NULL. */
static int compare(struct bench *bench, const char *name, unsigned node, int (*prepare)(struct bench *bench),
                   const struct bench_side *other, struct bars *bars)
{
    static struct bench_scenario scenario;
    const struct bench_options *given = bench->options;
    struct bench_options options = *given;
    struct servers *servers = bench->context;

    scenario = (struct bench_scenario){.name = name, .latency_of = "job", .duration_ns = given->write_duration_ns};
    scenario.sides[scenario.side_count++] =
        (struct bench_side){.name = "walrus .work", .prepare = prepare, .work = run_worker, .finish = finish_workers};
    if (other != NULL)
        scenario.sides[scenario.side_count++] = *other;
    servers->side = &servers->list[node];
    options.min_bytes = options.max_bytes = JOB_BYTES;
    bench->options = &options;
    int status = bench_scenario_run(bench, &scenario);
    bench->options = given;
    if (status == CLI_OK && bars != NULL)
        add_bars(bars, bench->threads, given->runs, &scenario);
    return status;
}

int workers_against_redis(struct bench *bench, struct bars *bars)
{
    const struct bench_side redis = jobs_redis_side();
    const unsigned most = bench->threads;
    bool has_redis = peer_redis_is_there();
    int status = CLI_OK;

    if (!has_redis)
        cli_note(bench->cli, "redis is not installed (apt-get install redis-server); skipping it");
    for (bench->threads = 1; status == CLI_OK && bench->threads <= most; bench->threads *= 8)
        status = compare(bench, "jobs, one server", 0, prepare_single, has_redis ? &redis : NULL, bars);
    bench->threads = most;
    return status;
}

int workers_against_writers(struct bench *bench)
{
    static const struct bench_side writers = {
        .name = "walrus appends", .prepare = prepare_writers, .work = run_writer, .finish = finish_writers};
    int status = compare(bench, "jobs, on the leader", 0, prepare_workers, &writers, NULL);

    return status == CLI_OK ? compare(bench, "jobs, on a follower", 1, prepare_workers, &writers, NULL) : status;
}
