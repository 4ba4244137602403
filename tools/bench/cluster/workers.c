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
#define EMIT "emit results\t"
#define ACK "ack\n"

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
    const char *options = "-oauto_unmount,compress=on"; /* the default, which `walrus bench` has turned off */
    return server_start(bench, server,
                        (const char *[]){setsid, walrusfs, server->dir, server->mount, "-f", options, NULL});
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
    const struct bench_options *options = bench->options;
    int fd = open_in_mount(bench, "jobs", O_WRONLY | O_APPEND | O_CREAT);
    bool is_written = fd >= 0;

    for (size_t place = 0; is_written && count > 0;) {
        const char *start = options->jobs + place;
        size_t bytes = 0;

        do {
            bytes += bench_next_line(options->jobs, options->jobs_bytes, &place).length;
        } while (--count % FILL_JOBS != 0 && place != 0);
        is_written = write(fd, start, bytes) == (ssize_t)bytes;
    }
    int status = is_written && fsync(fd) == 0 ? CLI_OK : fail_in_mount(bench, "fill the queue");
    if (fd >= 0)
        close(fd);
    return status;
}

static int create_results(struct bench *bench)
{
    int fd = open_in_mount(bench, "results", O_WRONLY | O_APPEND | O_CREAT);

    return fd >= 0 && close(fd) == 0 ? CLI_OK : fail_in_mount(bench, "create the topic of the results");
}

/* Sets the group up with the command that a user would run. */
static int configure_group(struct bench *bench)
{
    const struct bench_options *options = bench->options;
    char walrus[PATH_MAX];

    (void)program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, walrus);
    return clients_run(bench, "\"$2\" -D \"$1\" group config default $3 ${4:+--consistency \"$4\"}",
                       (const char *[4]){mounted(bench)->mount, walrus, options->has_retries ? BENCH_RETRIES : "",
                                         options->consistency},
                       NULL);
}

static void close_files(struct bench *bench)
{
    for (unsigned i = 0; i < bench->threads; i++) {
        if (bench->files[i] >= 0)
            close(bench->files[i]);
        bench->files[i] = -1;
    }
}

static bool set_options(const struct bench *bench, int fd)
{
    return dprintf(fd, "%sbatch %u\n", bench->options->acks_on_read ? "ack-on-read\n" : "", jobs_batch(bench)) > 0;
}

/* Gives each thread its own descriptor. `status` is that of starting the servers. */
static int open_files(struct bench *bench, int status, bool are_workers)
{
    if (status == CLI_OK)
        status = clients_await_mount(bench, mounted(bench)->mount);
    if (status == CLI_OK)
        status = fill_queue(bench, are_workers ? jobs_queued(bench) : 0);
    if (status == CLI_OK && bench->options->has_results)
        status = create_results(bench);
    if (status == CLI_OK && (bench->options->has_retries || bench->options->consistency != NULL))
        status = configure_group(bench);
    jobs_begin_live(bench);
    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        bool is_producer = jobs_is_producer(bench, i);
        int durably = is_producer && bench->sync.mode == WALRUS_SYNC_EACH ? O_DSYNC : 0;

        bench->files[i] = are_workers && !is_producer ? open_in_mount(bench, ".work/jobs", O_RDWR)
                                                      : open_in_mount(bench, "jobs", O_WRONLY | O_APPEND | durably);
        if (bench->files[i] < 0 || (are_workers && !is_producer && !set_options(bench, bench->files[i])))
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

/* The job is read into its place between EMIT and ACK, so that one write has the result and the answer. */
static int take_and_acknowledge(struct bench_load *load, uint64_t *bytes)
{
    const struct bench_options *options = load->bench->options;
    char text[sizeof(EMIT) + JOB_BYTES_MAX + sizeof(ACK)];
    char *job = mempcpy(text, EMIT, strlen(EMIT));
    int fd = load->bench->files[load->index];

    errno = EBADMSG; /* for a job of another length */
    const size_t most = options->max_bytes * jobs_batch(load->bench);
    ssize_t length = read(fd, job, most + 1);
    if (length < (ssize_t)options->min_bytes || length > (ssize_t)most)
        return bench_system_error(load, "cannot take a job");
    *bytes += (uint64_t)length;
    const char *answer = options->has_results ? text : job + length;
    ssize_t size = stpcpy(job + length, options->acks_on_read ? "" : ACK) - answer;
    if (size > 0 && write(fd, answer, (size_t)size) != size)
        return bench_system_error(load, "cannot acknowledge a job");
    return CLI_OK;
}

static int append_line(struct bench_load *load, uint64_t *bytes)
{
    char line[JOB_BYTES];

    make_lines(line, 1);
    if (write(load->bench->files[load->index], line, sizeof(line)) != JOB_BYTES)
        return bench_system_error(load, "cannot append");
    *bytes += JOB_BYTES;
    return CLI_OK;
}

static int run_worker(struct bench_load *load)
{
    const struct bench *bench = load->bench;
    int status = jobs_work(load, take_and_acknowledge, append_line);
    const bool holds_job = bench->options->acks_on_read && load->entries > 0;

    if (status == CLI_OK && holds_job && write(bench->files[load->index], ACK, strlen(ACK)) < 0)
        return bench_system_error(load, "cannot acknowledge the last job");
    return status;
}

static int run_writer(struct bench_load *load)
{
    return jobs_work(load, append_line, NULL);
}

/* ---- checking ---- */

/* Compares a field of a file in .stat, which `label` begins. */
static int check_stat(struct bench *bench, const char *name, const char *label, uint64_t expected)
{
    char text[4096] = "\n";
    int fd = open_in_mount(bench, name, O_RDONLY);
    const char *field = fd >= 0 && read(fd, text + 1, sizeof(text) - 2) > 0 ? strstr(text, label) : NULL;
    uint64_t found = field != NULL ? strtoull(field + strlen(label), NULL, 10) : 0;
    int status = CLI_OK;

    if (field == NULL)
        status = fail_in_mount(bench, "read .stat");
    else if (found != expected)
        status = cli_error(bench->cli, CLI_DATA, "walrus reports %s%" PRIu64 " in %s instead of %" PRIu64, label + 1,
                           found, name, expected);
    if (fd >= 0)
        close(fd);
    return status;
}

static int finish_with(struct bench *bench, int status)
{
    close_files(bench);
    return servers_end(bench, status);
}

static int finish_workers(struct bench *bench)
{
    uint64_t done = peer_acknowledged(bench);
    int status = check_stat(bench, ".stat/jobs", "\ngroup.default.lag ", jobs_added(bench) - done);

    if (status == CLI_OK && bench->options->has_results)
        status = check_stat(bench, ".stat/results", "\nentries ", done);
    return finish_with(bench, status);
}

static int finish_writers(struct bench *bench)
{
    return finish_with(bench, check_stat(bench, ".stat/jobs", "\nentries ", peer_acknowledged(bench)));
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

/* Makes up the jobs if there are none, and sets the sizes. Returns an exit code, having printed the reason. */
static int settle_jobs(const struct cli *cli, struct bench_options *options)
{
    static char lines[FILL_JOBS * JOB_BYTES];
    size_t place = 0;

    if (options->jobs == NULL) {
        make_lines(lines, FILL_JOBS);
        options->jobs = lines;
        options->jobs_bytes = sizeof(lines);
    }
    options->min_bytes = UINT64_MAX;
    options->max_bytes = 0;
    do {
        size_t length = bench_next_line(options->jobs, options->jobs_bytes, &place).length;

        options->min_bytes = length < options->min_bytes ? length : options->min_bytes;
        options->max_bytes = length > options->max_bytes ? length : options->max_bytes;
    } while (place != 0);
    if (options->max_bytes > JOB_BYTES_MAX)
        return cli_error(cli, CLI_DATA, "--lines has a line of over %u bytes; give shorter lines", JOB_BYTES_MAX);
    return CLI_OK;
}

/* `bars` may be NULL. */
static int compare(struct bench *bench, const char *name, unsigned node, int (*prepare)(struct bench *bench),
                   const struct bench_side *others, unsigned other_count, struct bars *bars)
{
    static struct bench_scenario scenario;
    static char title[160];
    char batch[32] = "";
    const struct bench_options *given = bench->options;
    struct bench_options options = *given;
    struct servers *servers = bench->context;

    if (given->batch_jobs > 1)
        (void)snprintf(batch, sizeof(batch), ", %u at a time", given->batch_jobs);
    snprintf(title, sizeof(title), "%s%s%s%s%s%s", name, batch, given->acks_on_read ? ", ack-on-read" : "",
             given->has_retries ? ", with retries" : "", given->consistency != NULL ? ", " : "",
             given->consistency != NULL ? given->consistency : "");
    scenario = (struct bench_scenario){.name = title, .latency_of = "job", .duration_ns = given->write_duration_ns};
    scenario.sides[scenario.side_count++] =
        (struct bench_side){.name = "walrus .work", .prepare = prepare, .work = run_worker, .finish = finish_workers};
    for (unsigned i = 0; i < other_count; i++)
        scenario.sides[scenario.side_count++] = others[i];
    servers->side = &servers->list[node];
    bench->options = &options;
    int status = settle_jobs(bench->cli, &options);
    if (status == CLI_OK)
        status = bench_scenario_run(bench, &scenario);
    bench->options = given;
    if (status == CLI_OK && bars != NULL)
        add_bars(bars, given->has_producers ? bench->threads / 2 : bench->threads, given->runs, &scenario);
    return status;
}

int workers_against_peers(struct bench *bench, unsigned only_workers, bool with_nats, struct bars *bars)
{
    const bool has_results = bench->options->has_results;
    const bool is_live = bench->options->has_producers;
    const char *name = is_live       ? "live jobs, a producer for each worker"
                       : has_results ? "jobs with results, one server"
                                     : "jobs, one server";
    const unsigned most = bench->threads;
    struct bench_side peers[PEER_COUNT];
    unsigned peer_count = 0;
    int status = CLI_OK;

    if (peer_is_there(PEER_REDIS)) {
        peer_note_version(bench, PEER_REDIS);
        peers[peer_count++] = jobs_redis_side(bench);
    } else {
        cli_note(bench->cli, "redis is not installed (apt-get install redis-server); skipping it");
    }
    if (with_nats && !has_results && !is_live && jobs_batch(bench) == 1) {
        peer_note_version(bench, PEER_NATS);
        peers[peer_count++] = jobs_nats_side();
    }
    const unsigned last = only_workers != 0 ? only_workers : WORKERS_MAX;
    for (unsigned workers = only_workers != 0 ? only_workers : 1; status == CLI_OK && workers <= last; workers *= 8) {
        bench->threads = is_live ? 2 * workers : workers;
        status = compare(bench, name, 0, prepare_single, peers, peer_count, bars);
    }
    bench->threads = most;
    return status;
}

int workers_against_writers(struct bench *bench)
{
    static const struct bench_side writers = {
        .name = "walrus appends", .prepare = prepare_writers, .work = run_writer, .finish = finish_writers};
    int status = compare(bench, "jobs, on the leader", 0, prepare_workers, &writers, 1, NULL);

    return status == CLI_OK ? compare(bench, "jobs, on a follower", 1, prepare_workers, &writers, 1, NULL) : status;
}
