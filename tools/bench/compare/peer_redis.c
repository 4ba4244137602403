/* Redis streams: a server of ours on a socket in the bench's directory, with an append-only file; XADD from each
 * thread. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "tools/bench/compare/jobs.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"

#define FILL_JOBS 1000U /* in flight while the queue is filled */
#define RESULTS_TOPIC 1U /* the jobs are in topic 0 */

/* ---- its protocol ------------------------------------------------------------------------------------------------ */

static bool put_entry(struct wire *wire, unsigned topic, const void *payload, size_t length)
{
    char name[32];
    int name_length = snprintf(name, sizeof(name), "topic-%u", topic);

    return wire_queuef(wire, "*5\r\n$4\r\nXADD\r\n$%d\r\n%s\r\n$1\r\n*\r\n$1\r\np\r\n$%zu\r\n", name_length, name,
                       length) &&
           wire_queue(wire, payload, length) && wire_queue(wire, "\r\n", 2);
}

static bool put_xadd(struct bench_load *load, size_t length)
{
    return put_entry(load->wire, peer_topic(load), load->payload, length);
}

/* One reply to XADD, the new entry's name. NULL, or what is wrong. */
static const char *take_id(struct bench_load *load, char *answer)
{
    struct wire *wire = load->wire;
    char *line = wire_line(wire);
    uint64_t length;

    (void)answer;
    if (line == NULL)
        return strerror(errno);
    if (line[0] != '$' || !cli_parse_u64(line + 1, &length))
        return line; /* -ERR and the reason */
    return wire_take_answer(wire, (size_t)length, NULL, 0) ? NULL : strerror(errno);
}

/* ---- its life ---------------------------------------------------------------------------------------------------- */

static struct wire *connect_when_up(const char *socket)
{
    struct wire *wire = NULL;

    for (unsigned waited = 0; waited < WIRE_START_MS; waited++) {
        char *line;

        wire = wire_connect_unix(socket);
        if (wire != NULL && wire_queuef(wire, "*1\r\n$4\r\nPING\r\n") && wire_send(wire) &&
            (line = wire_line(wire)) != NULL && strcmp(line, "+PONG") == 0)
            return wire;
        wire_close(wire);
        if (peer_server_has_ended() || cli_stop_signal() != 0)
            break;
        usleep(1000);
    }
    return NULL;
}

static int prepare(struct bench *bench)
{
    char dir[PEER_PATH_BYTES];
    char program[BENCH_PATH_BYTES];
    char socket[64];
    const char *fsync = bench->sync.mode == WALRUS_SYNC_EACH ? "always" : "everysec";
    /* No copy of the whole in between, neither as a snapshot nor as a shorter append-only file. */
    char *argv[] = {program,
                    "--port",
                    "0",
                    "--unixsocket",
                    "socket", /* Redis changes to --dir first */
                    "--dir",
                    dir,
                    "--save",
                    "",
                    "--appendonly",
                    "yes",
                    "--appendfsync",
                    (char *)fsync,
                    "--auto-aof-rewrite-percentage",
                    "0",
                    "--daemonize",
                    "no",
                    NULL};

    peer_directory(bench, PEER_REDIS, dir);
    int status = peer_server_start(bench, PEER_REDIS, dir, argv);
    if (status != CLI_OK)
        return peer_server_end(bench, PEER_REDIS, status);
    /* A socket's address has room for 107 bytes, which the path of the directory may exceed. */
    int dir_fd = open(dir, O_PATH | O_CLOEXEC);
    bool connected = dir_fd >= 0;
    snprintf(socket, sizeof(socket), "/proc/self/fd/%d/socket", dir_fd);
    for (unsigned i = 0; connected && i < bench->threads; i++) {
        bench->loads[i].wire = i == 0 ? connect_when_up(socket) : wire_connect_unix(socket);
        connected = bench->loads[i].wire != NULL;
    }
    if (dir_fd >= 0)
        close(dir_fd);
    if (!connected)
        status = cli_error(bench->cli, CLI_UNAVAILABLE, "%s does not answer on %s/socket", program, dir);
    return connected ? CLI_OK : peer_server_end(bench, PEER_REDIS, status);
}

/* The streams from `first` on must hold what was acknowledged. */
static int finish_from(struct bench *bench, unsigned first)
{
    struct wire *wire = bench->loads[0].wire;
    uint64_t held = 0;
    int status = CLI_OK;

    for (unsigned i = 0; status == CLI_OK && i < bench->topic_count; i++) {
        char name[32];
        int length = snprintf(name, sizeof(name), "topic-%u", first + i);
        char *line = NULL;
        uint64_t entries;

        if (wire_queuef(wire, "*2\r\n$4\r\nXLEN\r\n$%d\r\n%s\r\n", length, name) && wire_send(wire))
            line = wire_line(wire);
        if (line == NULL || line[0] != ':' || !cli_parse_u64(line + 1, &entries))
            status = cli_error(bench->cli, CLI_IO, "Redis did not report the length of %s: %s", name,
                               line != NULL ? line : strerror(errno));
        else
            held += entries;
    }
    return peer_server_end(bench, PEER_REDIS, status == CLI_OK ? peer_check_count(bench, "Redis", held) : status);
}

static int finish(struct bench *bench)
{
    return finish_from(bench, 0);
}

/* ---- the work ---------------------------------------------------------------------------------------------------- */

static const struct peer_protocol redis = {.name = "Redis", .put = put_xadd, .take = take_id};

static int add_each(struct bench_load *load)
{
    return peer_exchange(load, 1, &redis);
}

static int add_pipelined(struct bench_load *load)
{
    return peer_exchange(load, load->bench->options->batch_entries, &redis);
}

struct bench_side peer_redis_side(const struct bench *bench, bool many)
{
    bool each = bench->sync.mode == WALRUS_SYNC_EACH;

    return (struct bench_side){.name = many ? each ? "Redis XADD, pipelined, always" : "Redis XADD, pipelined, everysec"
                                       : each ? "Redis XADD, always"
                                              : "Redis XADD, everysec",
                               .prepare = prepare,
                               .work = many ? add_pipelined : add_each,
                               .finish = finish};
}

/* ---- jobs -------------------------------------------------------------------------------------------------------- */

/* Sends what is queued, and returns the first line of the reply, or why there is none. */
static const char *ask(struct wire *wire, bool is_queued)
{
    const char *line = is_queued && wire_send(wire) ? wire_line(wire) : NULL;

    return line != NULL ? line : strerror(errno);
}

/* NULL, or what is wrong. */
static const char *fill_stream(struct bench_load *load, uint64_t count)
{
    const struct bench_options *options = load->bench->options;
    const char *wrong = NULL;
    size_t place = 0;

    for (uint64_t done = 0; wrong == NULL && done < count; done += FILL_JOBS) {
        uint64_t window = count - done < FILL_JOBS ? count - done : FILL_JOBS;
        bool is_queued = true;

        for (uint64_t i = 0; is_queued && i < window; i++) {
            struct walrus_slice line = bench_next_line(options->jobs, options->jobs_bytes, &place);

            is_queued = put_entry(load->wire, 0, line.data, line.length - 1);
        }
        if (!is_queued || !wire_send(load->wire))
            return strerror(errno);
        for (uint64_t i = 0; wrong == NULL && i < window; i++)
            wrong = take_id(load, NULL);
    }
    if (wrong != NULL)
        return wrong;
    const char *reply = ask(load->wire, wire_queuef(load->wire, "XGROUP CREATE topic-0 workers 0 MKSTREAM\r\n"));
    return strcmp(reply, "+OK") == 0 ? NULL : reply;
}

static int prepare_jobs(struct bench *bench)
{
    int status = prepare(bench);
    const char *wrong = status == CLI_OK ? fill_stream(&bench->loads[0], jobs_queued(bench)) : NULL;

    jobs_begin_live(bench);
    if (wrong != NULL) {
        status = cli_error(bench->cli, CLI_IO, "cannot fill the stream of Redis: %s", wrong);
        (void)peer_server_end(bench, PEER_REDIS, status);
    }
    return status;
}

/* Commands are arrays, as every client library sends them. Redis takes longer to parse a line of words. */
static bool put_xreadgroup(struct bench_load *load)
{
    bool waits = load->bench->options->has_producers;
    char count[16];
    const int count_length = snprintf(count, sizeof(count), "%u", jobs_batch(load->bench));

    return wire_queuef(load->wire,
                       "*%u\r\n$10\r\nXREADGROUP\r\n$5\r\nGROUP\r\n$7\r\nworkers\r\n$4\r\nw%03u\r\n%s"
                       "$5\r\nCOUNT\r\n$%d\r\n%s\r\n$7\r\nSTREAMS\r\n$7\r\ntopic-0\r\n$1\r\n>\r\n",
                       waits ? 11 : 9, load->index, waits ? "$5\r\nBLOCK\r\n$1\r\n0\r\n" : "", count_length, count);
}

/* Begins an XACK, whose ids follow. */
static bool put_xack(struct wire *wire, uint64_t count)
{
    return wire_queuef(wire, "*%u\r\n$4\r\nXACK\r\n$7\r\ntopic-0\r\n$7\r\nworkers\r\n", 3 + (unsigned)count);
}

/* Takes one entry of XREADGROUP's reply, and queues its part of the answer. Returns an exit code. */
static int take_entry(struct bench_load *load, uint64_t *bytes)
{
    enum { ID_LINE = 3, LENGTH_LINE = 7 }; /* an entry of one field is nested arrays in 7 lines, and its payload */
    struct wire *wire = load->wire;
    const char *line = NULL;
    char id[48];
    char job[JOB_BYTES_MAX + 2];
    uint64_t length;

    for (unsigned number = 1; number <= LENGTH_LINE; number++) {
        if ((line = wire_line(wire)) == NULL)
            return bench_system_error(load, "cannot take a job from Redis");
        if (number == ID_LINE)
            (void)snprintf(id, sizeof(id), "%s", line);
    }
    if (line[0] != '$' || !cli_parse_u64(line + 1, &length) || length > JOB_BYTES_MAX)
        return peer_error(load, "Redis", line);
    bool is_queued = wire_read(wire, job, length + 2) && wire_queuef(wire, "$%zu\r\n%s\r\n", strlen(id), id);
    if (is_queued && load->bench->options->has_results)
        is_queued = put_entry(wire, RESULTS_TOPIC, job, length) && wire_queuef(wire, "*1\r\n$4\r\nEXEC\r\n");
    *bytes += length + 1;
    return is_queued ? CLI_OK : bench_system_error(load, "cannot take a job from Redis");
}

/* Takes the reply to an answer, whose first line is `line`. Returns an exit code. */
static int take_answer(struct bench_load *load, const char *line)
{
    /* How the lines of a transaction begin: MULTI, its two commands, EXEC's array, XACK's count and the result's id. */
    static const char *const starts[] = {"+OK", "+QUEUED", "+QUEUED", "*2", ":1", "$"};
    uint64_t count = 0;

    if (!load->bench->options->has_results) {
        const bool is_right = line[0] == ':' && cli_parse_u64(line + 1, &count) && count == jobs_batch(load->bench);
        return is_right ? CLI_OK : peer_error(load, "Redis", line);
    }
    for (size_t i = 0; i < sizeof(starts) / sizeof(starts[0]); i++) {
        if (strncmp(line, starts[i], strlen(starts[i])) != 0)
            return peer_error(load, "Redis", line);
        if ((line = wire_line(load->wire)) == NULL)
            return bench_system_error(load, "cannot acknowledge a job to Redis");
    }
    return CLI_OK;
}

/* A worker sends each answer together with its next XREADGROUP, so that a job costs Redis one round trip and one sync. */
static int take_and_acknowledge(struct bench_load *load, uint64_t *bytes)
{
    enum { COUNT_LINE = 5 }; /* of the reply, after the stream's name */
    struct wire *wire = load->wire;
    bool has_answer = wire->put.length > 0;
    const char *line = ask(wire, put_xreadgroup(load));
    uint64_t count = 0;

    if (has_answer && take_answer(load, line) != CLI_OK)
        return CLI_IO;
    if (has_answer && (line = wire_line(wire)) == NULL)
        return bench_system_error(load, "cannot take a job from Redis");
    if (strcmp(line, "*1") != 0)
        return peer_error(load, "Redis", line);
    for (unsigned number = 2; number <= COUNT_LINE; number++) {
        if ((line = wire_line(wire)) == NULL)
            return bench_system_error(load, "cannot take a job from Redis");
    }
    if (line[0] != '*' || !cli_parse_u64(line + 1, &count) || count != jobs_batch(load->bench))
        return peer_error(load, "Redis", line);
    if ((load->bench->options->has_results && !wire_queuef(wire, "*1\r\n$5\r\nMULTI\r\n")) || !put_xack(wire, count))
        return bench_system_error(load, "cannot acknowledge a job to Redis");
    int status = CLI_OK;
    for (uint64_t i = 0; i < count && status == CLI_OK; i++)
        status = take_entry(load, bytes);
    return status;
}

static int add_job(struct bench_load *load, uint64_t *bytes)
{
    if (!put_entry(load->wire, 0, load->bench->options->jobs, JOB_BYTES - 1) || !wire_send(load->wire))
        return bench_system_error(load, "cannot add a job to Redis");
    const char *wrong = take_id(load, NULL);
    *bytes += JOB_BYTES;
    return wrong == NULL ? CLI_OK : peer_error(load, "Redis", wrong);
}

static int run_worker(struct bench_load *load)
{
    struct wire *wire = load->wire;
    int status = jobs_work(load, take_and_acknowledge, add_job);

    if (status != CLI_OK || wire->put.length == 0)
        return status;
    return take_answer(load, ask(wire, true)); /* of the last job */
}

/* Each XACK has reported its entry, so only the results are left to count. */
static int finish_jobs(struct bench *bench)
{
    if (bench->options->has_results)
        return finish_from(bench, RESULTS_TOPIC);
    return peer_server_end(bench, PEER_REDIS, CLI_OK);
}

struct bench_side jobs_redis_side(const struct bench *bench)
{
    static const char *const names[2][2] = {{"Redis XREADGROUP, XACK, everysec", "Redis XREADGROUP, XACK, always"},
                                            {"Redis MULTI, XADD, XACK, everysec", "Redis MULTI, XADD, XACK, always"}};

    return (struct bench_side){
        .name = names[bench->options->has_results][bench->sync.mode == WALRUS_SYNC_EACH],
        .prepare = prepare_jobs,
        .work = run_worker,
        .finish = finish_jobs};
}
