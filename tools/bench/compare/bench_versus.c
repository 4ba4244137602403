/* bench peers: walrus and other logs, one entry at a time and many, the same payloads in the same call. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "service/base/clock.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"

const char *const peer_names[PEER_COUNT] = {"rocksdb", "redis", "nats"};
const char *const peer_packages[PEER_COUNT] = {"librocksdb-dev", "redis-server", "nats-server"};

static const struct {
    struct bench_side (*side)(const struct bench *bench, bool many);
    bool syncs; /* it can make each append durable */
} kinds[PEER_COUNT] = {
    [PEER_ROCKSDB] = {peer_rocksdb_side, true},
    [PEER_REDIS] = {peer_redis_side, true},
    [PEER_NATS] = {peer_nats_side, false},
};

static pid_t server; /* the peer that is being measured, if it is a server */

bool peer_is_there(enum peer peer)
{
    char path[BENCH_PATH_BYTES];

    return peer == PEER_ROCKSDB ? peer_rocksdb_is_there() : wire_find_program(peer_packages[peer], path, sizeof(path));
}

void peer_directory(const struct bench *bench, enum peer peer, char dir[PEER_PATH_BYTES])
{
    snprintf(dir, PEER_PATH_BYTES, "%s/%s", bench->dir, peer_names[peer]);
}

int peer_server_start(struct bench *bench, enum peer peer, const char *dir, char *const argv[])
{
    char log_path[PEER_PATH_BYTES + 16];

    if (!wire_find_program(peer_packages[peer], argv[0], BENCH_PATH_BYTES))
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot find %s any more; was it removed?", peer_packages[peer]);
    if (mkdir(dir, 0700) != 0)
        return cli_error(bench->cli, CLI_IO, "cannot write %s: %s", dir, strerror(errno));
    snprintf(log_path, sizeof(log_path), "%s/log", dir);
    int error = wire_start_daemon(argv, log_path, &server);
    if (error != 0)
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot start %s: %s", argv[0], strerror(error));
    return CLI_OK;
}

bool peer_server_has_ended(void)
{
    return wire_has_ended(server);
}

int peer_server_end(struct bench *bench, enum peer peer, int status)
{
    char dir[PEER_PATH_BYTES];

    for (unsigned i = 0; i < bench->threads; i++) {
        wire_close(bench->loads[i].wire);
        bench->loads[i].wire = NULL;
    }
    wire_stop(server);
    server = 0;
    peer_directory(bench, peer, dir);
    bench_remove_tree(dir);
    return status;
}

uint64_t peer_acknowledged(const struct bench *bench)
{
    uint64_t entries = 0;

    for (unsigned i = 0; i < bench->threads; i++)
        entries += bench->loads[i].entries;
    return entries;
}

int peer_check_count(struct bench *bench, const char *name, uint64_t held)
{
    uint64_t acknowledged = peer_acknowledged(bench);

    if (held == acknowledged)
        return CLI_OK;
    return cli_error(bench->cli, CLI_DATA, "%s acknowledged %" PRIu64 " entries but holds %" PRIu64, name, acknowledged,
                     held);
}

int peer_error(struct bench_load *load, const char *name, const char *what)
{
    load->error.code = WALRUS_E_IO;
    snprintf(load->error.message, sizeof(load->error.message), "%s: %.200s", name, what);
    return CLI_IO;
}

int peer_exchange(struct bench_load *load, uint64_t window, const struct peer_protocol *protocol)
{
    char answer[PEER_ANSWER_BYTES];
    uint64_t entries = 0;
    uint64_t bytes = 0;

    while (entries < load->limit && !bench_stopped_with_result(load)) {
        bool sampled = window > 1 || (entries & load->sample_mask) == 0;
        uint64_t begin_ns = sampled ? monotonic_ns() : 0;
        uint64_t count = load->limit - entries < window ? load->limit - entries : window;

        for (uint64_t i = 0; i < count; i++) {
            size_t length = bench_next_size(load);
            uint64_t number = entries + i;

            memcpy(load->payload, &number, sizeof(number));
            if (!protocol->put(load, length))
                return peer_error(load, protocol->name, strerror(errno));
            bytes += length;
        }
        if (!wire_send(load->wire))
            return peer_error(load, protocol->name, strerror(errno));
        for (uint64_t i = 0; i < count; i++) {
            const char *problem = protocol->take(load, answer);

            if (problem != NULL)
                return peer_error(load, protocol->name, problem);
        }
        entries += count;
        bench_count(load, entries, bytes);
        if (sampled)
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    return CLI_OK;
}

void peer_note_version(const struct bench *bench, enum peer peer)
{
    char program[BENCH_PATH_BYTES];
    char path[BENCH_PATH_BYTES + 16];
    char version[256];

    snprintf(path, sizeof(path), "%s/version", bench->dir);
    if (!wire_find_program(peer_packages[peer], program, sizeof(program)) ||
        wire_run((char *[]){program, "--version", NULL}, path) < 0)
        return;
    FILE *output = fopen(path, "re");
    if (output == NULL)
        return;
    if (fgets(version, sizeof(version), output) != NULL)
        cli_note(bench->cli, "%s is %.*s", program, (int)strcspn(version, "\n"), version);
    fclose(output);
}

int bench_peers_look(struct bench *bench)
{
    for (unsigned i = 0; i < PEER_COUNT; i++) {
        if ((bench->options->peers & 1u << i) == 0)
            continue;
        if (peer_is_there(i)) {
            bench->peers_there |= 1u << i;
        } else {
            cli_note(bench->cli, "%s is not installed (apt-get install %s); skipping it", peer_names[i],
                     peer_packages[i]);
        }
    }
    if (bench->peers_there != 0)
        return CLI_OK;
    return cli_error(bench->cli, CLI_UNAVAILABLE, "nothing to measure against; install at least one of the other logs");
}

static int run_scenario(struct bench *bench, bool many)
{
    bool synced = bench->sync.mode == WALRUS_SYNC_EACH;
    char name[64];

    snprintf(name, sizeof(name), "peers, %" PRIu64 " at a time", bench->options->batch_entries);
    struct bench_scenario scenario = {.name = many ? name : "peers, one at a time",
                                      .latency_of = many ? "batch, pipeline or window" : "entry",
                                      .sample_mask = synced ? 0 : 15,
                                      .duration_ns = bench->options->write_duration_ns};
    scenario.sides[scenario.side_count++] = many ? bench_side_batches() : bench_side_append("walrus append");
    for (unsigned i = 0; i < PEER_COUNT; i++) {
        if ((bench->peers_there & 1u << i) != 0 && (!synced || kinds[i].syncs))
            scenario.sides[scenario.side_count++] = kinds[i].side(bench, many);
    }
    if (scenario.side_count > 1)
        return bench_scenario_run(bench, &scenario);
    cli_note(bench->cli, "skipping --fsync=each: none of the peers syncs before it acknowledges");
    return CLI_OK;
}

int bench_versus(struct bench *bench)
{
    int status = run_scenario(bench, false);

    return status == CLI_OK ? run_scenario(bench, true) : status;
}
