/* The sides of `walrus bench cluster` that run `walrus serve`. Node 1 founds the cluster and so leads it. */
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/control/socket_backend.h"
#include "tools/bench/cluster/clients.h"
#include "tools/bench/cluster/sides.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"
#include "tools/cli/programs.h"

#define TOPIC "topic-0"
#define PUT "PUT " TOPIC " "
#define CATCH_UP_S 3600u

static struct server *node(const struct bench *bench, unsigned index)
{
    return &((struct servers *)bench->context)->list[index];
}

/* ---- the text protocol ---- */

static bool queue_request(struct wire *wire, const char *words, const void *payload, size_t length)
{
    uint32_t frame = htole32((uint32_t)(strlen(words) + length));

    return wire_queue(wire, &frame, sizeof(frame)) && wire_queue(wire, words, strlen(words)) &&
           wire_queue(wire, payload, length);
}

static bool take_reply(struct wire *wire, char answer[PEER_ANSWER_BYTES])
{
    uint32_t frame = 0;

    errno = EMSGSIZE;
    if (!wire_read(wire, &frame, sizeof(frame)) || le32toh(frame) >= PEER_ANSWER_BYTES ||
        !wire_read(wire, answer, le32toh(frame))) {
        snprintf(answer, PEER_ANSWER_BYTES, "%s", strerror(errno));
        return false;
    }
    answer[le32toh(frame)] = '\0';
    return true;
}

static bool ask(const struct server *server, const char *request, char answer[PEER_ANSWER_BYTES])
{
    struct wire *wire = wire_connect_loopback(server->client_port);
    bool answered = wire != NULL && queue_request(wire, request, "", 0) && wire_send(wire) && take_reply(wire, answer);

    wire_close(wire);
    return answered;
}

static bool says_ok(const struct server *server, const char *request)
{
    char answer[PEER_ANSWER_BYTES];

    return ask(server, request, answer) && strcmp(answer, "OK") == 0;
}

/* ---- the control socket ---- */

static enum walrus_code open_topic(const struct server *server, struct service **log, struct service_topic **topic,
                                   struct walrus_error *error)
{
    struct walrus_options options;
    enum walrus_code code = walrus_options_init(&options, error);

    options.data_dir = server->dir;
    options.instance_key = NULL;
    if (code == WALRUS_OK)
        code = service_open_served(&options, log, error);
    if (code != WALRUS_OK)
        return code;
    code = service_topic_open(*log, TOPIC, 0, NULL, topic, error);
    if (code != WALRUS_OK)
        (void)service_close(*log, NULL);
    return code;
}

static void close_topic(struct service *log, struct service_topic *topic)
{
    service_topic_close(topic);
    (void)service_close(log, NULL);
}

/* 0 while the node does not answer. */
static uint64_t entries_on(const struct server *server)
{
    struct walrus_topic_info info = {0};
    struct walrus_error error;
    struct service_topic *topic;
    struct service *log;

    if (open_topic(server, &log, &topic, &error) != WALRUS_OK)
        return 0;
    enum walrus_code code = service_topic_info(topic, &info, &error);
    close_topic(log, topic);
    return code == WALRUS_OK ? info.next_sequence : 0;
}

/* ---- starting and stopping ---- */

/* Starts `walrus serve` with these flags, which end with NULL. */
static int serve(struct bench *bench, struct server *server, const char *const *flags)
{
    char walrus[PATH_MAX];
    char port[32];
    const char *words[16] = {walrus, "serve", "-D", server->dir, port};
    size_t count = 5;

    (void)program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, walrus);
    snprintf(port, sizeof(port), "--port=%u", server->client_port);
    if (server->mount[0] != '\0') {
        words[count++] = "--mount";
        words[count++] = server->mount;
        words[count++] = "-oauto_unmount";
    }
    if (((struct servers *)bench->context)->key[0] != '\0') {
        words[count++] = "--cluster-key";
        words[count++] = ((struct servers *)bench->context)->key;
    }
    while (*flags != NULL)
        words[count++] = *flags++;
    return server_start(bench, server, words);
}

int nodes_start_one(struct bench *bench, unsigned index)
{
    struct server *server = node(bench, index);
    char id[32], raft_port[32], election[64], join[32];

    snprintf(id, sizeof(id), "--node-id=%u", index + 1);
    snprintf(raft_port, sizeof(raft_port), "--raft-port=%u", server->peer_port);
    snprintf(election, sizeof(election), "--election-timeout=%" PRIu64 "ms",
             ((struct servers *)bench->context)->election_ms);
    snprintf(join, sizeof(join), "--join=127.0.0.1:%u", node(bench, 0)->peer_port);
    return serve(bench, server, (const char *[]){id, raft_port, election, index > 0 ? join : NULL, NULL});
}

static bool has_topic(struct bench *bench, void *server)
{
    (void)bench;
    return says_ok(server, "REGISTER " TOPIC);
}

static bool all_vote(struct bench *bench, void *unused)
{
    char answer[PEER_ANSWER_BYTES];
    json_t *metrics = ask(node(bench, 0), "METRICS", answer) ? json_loads(answer, 0, NULL) : NULL;
    json_t *voters = NULL;

    (void)unused;
    (void)json_unpack(metrics, "{s:{s:{s:[o]}}}", "membership_config", "membership", "configs", &voters);
    bool all = json_array_size(voters) == REPLICAS;
    json_decref(metrics);
    return all;
}

int nodes_start(struct bench *bench, int status)
{
    for (unsigned i = 0; status == CLI_OK && i < REPLICAS; i++) {
        status = nodes_start_one(bench, i);
        if (status == CLI_OK)
            status = servers_await(bench, "a walrus node to start", SERVERS_START_S, has_topic, node(bench, i));
    }
    if (status == CLI_OK)
        status = servers_await(bench, "the walrus nodes to become voters", SERVERS_START_S, all_vote, NULL);
    return status == CLI_OK ? CLI_OK : servers_end(bench, status);
}

static int start(struct bench *bench)
{
    return nodes_start(bench, servers_begin(bench));
}

static bool has_caught_up(struct bench *bench, void *server)
{
    return entries_on(server) >= peer_acknowledged(bench);
}

static int check_replica(struct bench *bench, unsigned index, unsigned limit_s)
{
    int status = servers_await(bench, "a replica to hold all entries", limit_s, has_caught_up, node(bench, index));

    return status == CLI_OK ? peer_check_count(bench, "walrus", entries_on(node(bench, index))) : status;
}

static int finish(struct bench *bench)
{
    int status = CLI_OK;

    for (unsigned i = 0; status == CLI_OK && i < REPLICAS; i++)
        status = check_replica(bench, i, SERVERS_START_S);
    return servers_end(bench, status);
}

/* ---- PUT ---- */

static bool put(struct bench_load *load, size_t length)
{
    memset(load->payload, '#', BENCH_PAYLOAD_MIN); /* in place of the entry's binary number: a request is UTF-8 */
    return queue_request(load->wire, PUT, load->payload, length);
}

static const char *take_ok(struct bench_load *load, char *answer)
{
    return take_reply(load->wire, answer) && strcmp(answer, "OK") == 0 ? NULL : answer;
}

static int put_window(struct bench_load *load, uint64_t window)
{
    static const struct peer_protocol text = {.name = "walrus serve", .put = put, .take = take_ok};

    load->wire = wire_connect_loopback(node(load->bench, 0)->client_port);
    return load->wire != NULL ? peer_exchange(load, window, &text) : bench_system_error(load, "cannot reach node 1");
}

static int put_each(struct bench_load *load)
{
    return put_window(load, 1);
}

static int put_many(struct bench_load *load)
{
    return put_window(load, load->bench->options->batch_entries);
}

struct bench_side nodes_side_puts(bool many)
{
    return (struct bench_side){.name = many ? "walrus PUT, pipelined" : "walrus PUT",
                               .prepare = start,
                               .work = many ? put_many : put_each,
                               .finish = finish};
}

/* ---- batches ---- */

static int append_batches(struct bench_load *load)
{
    struct walrus_slice slices[WALRUS_BATCH_ENTRIES_MAX];
    struct service_topic *topic;
    struct service *log;
    enum walrus_code code = open_topic(node(load->bench, 0), &log, &topic, &load->error);

    if (code != WALRUS_OK)
        return cli_exit_code(code);
    while (code == WALRUS_OK && load->entries < load->limit && !bench_stopped_with_result(load)) {
        uint64_t begin_ns = monotonic_ns();
        uint64_t bytes = 0;
        size_t count = 0;

        for (; count < load->bench->options->batch_entries && load->entries + count < load->limit; count++) {
            slices[count] = (struct walrus_slice){.data = load->payload, .length = bench_next_size(load)};
            bytes += slices[count].length;
        }
        code = service_append_batch(topic, slices, count, 0, NULL, &load->error);
        if (code == WALRUS_OK)
            bench_count(load, load->entries + count, load->bytes + bytes);
        histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    close_topic(log, topic);
    return code == WALRUS_OK ? CLI_OK : cli_exit_code(code);
}

struct bench_side nodes_side_batches(void)
{
    return (struct bench_side){.name = "walrus batches", .prepare = start, .work = append_batches, .finish = finish};
}

/* ---- failover and memory ---- */

static bool takes_write(struct bench *bench, void *server)
{
    (void)bench;
    return says_ok(server, PUT "x");
}

int nodes_measure_failover(struct bench *bench, double *seconds)
{
    int status = start(bench);

    if (status != CLI_OK)
        return status;
    status = servers_await(bench, "a first write", SERVERS_START_S, takes_write, node(bench, 1));
    uint64_t begin_ns = monotonic_ns();
    server_kill(node(bench, 0));
    if (status == CLI_OK)
        status = servers_await(bench, "writes to resume", SERVERS_START_S, takes_write, node(bench, 1));
    *seconds = (double)(monotonic_ns() - begin_ns) / 1e9;
    return servers_end(bench, status);
}

uint64_t nodes_peak_bytes(const struct bench *bench, unsigned node_count)
{
    uint64_t highest = 0;

    for (unsigned i = 0; i < node_count; i++) {
        uint64_t bytes = server_statistic(node(bench, i), "status", "VmHWM:") << 10;

        highest = bytes > highest ? bytes : highest;
    }
    return highest;
}

int nodes_measure_memory(struct bench *bench, struct nodes_memory *memory)
{
    static struct bench_scenario scenario = {.name = "memory", .duration_ns = UINT64_MAX};
    double elapsed_s;
    int status = start(bench);

    if (status != CLI_OK)
        return status;
    scenario.sides[0] = nodes_side_batches();
    status = bench_work(bench, &scenario, &scenario.sides[0], &elapsed_s);
    for (unsigned i = 0; status == CLI_OK && i < REPLICAS; i++)
        status = check_replica(bench, i, CATCH_UP_S);
    *memory = (struct nodes_memory){.replicating_bytes = nodes_peak_bytes(bench, REPLICAS)};
    for (unsigned i = 0; i < bench->threads; i++)
        memory->payload_bytes += bench->loads[i].bytes;

    uint64_t begin_ns = monotonic_ns();
    if (status == CLI_OK)
        status = nodes_start_one(bench, REPLICAS);
    if (status == CLI_OK)
        status = check_replica(bench, REPLICAS, CATCH_UP_S);
    memory->catch_up_s = (double)(monotonic_ns() - begin_ns) / 1e9;
    memory->joining_bytes = nodes_peak_bytes(bench, REPLICAS + 1);
    return servers_end(bench, status);
}
