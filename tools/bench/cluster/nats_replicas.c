/* NATS JetStream with a stream of three replicas in files. It acknowledges without a sync. */
#include <errno.h>
#include <sys/socket.h>

#include "tools/bench/cluster/sides.h"
#include "tools/bench/compare/peers.h"
#include "tools/bench/compare/wire.h"

#define STREAM "{\"name\":\"topic-0\",\"subjects\":[\"topic-0\"],\"storage\":\"file\",\"num_replicas\":3}"
#define OWN_INBOX BENCH_THREADS_MAX

static int start_server(struct bench *bench, unsigned index)
{
    struct server *list = ((struct servers *)bench->context)->list;
    char program[BENCH_PATH_BYTES];
    char name[16], port[16], address[32], routes[64];

    if (!wire_find_program("nats-server", program, sizeof(program)))
        return cli_error(bench->cli, CLI_UNAVAILABLE, "cannot find nats-server any more; was it removed?");
    snprintf(name, sizeof(name), "%u", index);
    snprintf(port, sizeof(port), "%u", list[index].client_port);
    snprintf(address, sizeof(address), "nats://127.0.0.1:%u", list[index].peer_port);
    snprintf(routes, sizeof(routes), "nats://127.0.0.1:%u,nats://127.0.0.1:%u", list[(index + 1) % REPLICAS].peer_port,
             list[(index + 2) % REPLICAS].peer_port);
    return server_start(bench, &list[index],
                        (const char *[]){program, "-n", name, "-a", "127.0.0.1", "-p", port, "-js", "-sd",
                                         list[index].dir, "--cluster_name", "bench", "--cluster", address, "--routes",
                                         routes, NULL});
}

/* A cluster without a leader does not answer, so each question gets a connection of its own and little time. */
static json_t *ask(const struct bench *bench, const char *subject, const char *body)
{
    struct wire *wire = peer_nats_connect(((struct servers *)bench->context)->list[0].client_port, OWN_INBOX);
    struct timeval patience = {.tv_sec = 1};
    char answer[PEER_ANSWER_BYTES];

    if (wire == NULL)
        return NULL;
    (void)setsockopt(wire->fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    json_t *object = peer_nats_ask(wire, OWN_INBOX, subject, body, answer);
    wire_close(wire);
    return object;
}

static bool has_stream(struct bench *bench, void *leader)
{
    json_t *info = ask(bench, "STREAM.CREATE.topic-0", STREAM);
    const char *name = json_string_value(json_object_get(json_object_get(info, "cluster"), "leader"));
    bool known = name != NULL && cli_parse_u64(name, leader) && *(uint64_t *)leader < REPLICAS;

    json_decref(info);
    return known;
}

static int prepare(struct bench *bench)
{
    struct servers *servers = bench->context;
    uint64_t leader = 0;
    int status = servers_begin(bench);

    for (unsigned i = 0; status == CLI_OK && i < REPLICAS; i++)
        status = start_server(bench, i);
    if (status == CLI_OK)
        status = servers_await(bench, "NATS to create its stream", SERVERS_START_S, has_stream, &leader);
    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        bench->loads[i].wire = peer_nats_connect(servers->list[leader].client_port, i);
        if (bench->loads[i].wire == NULL)
            status = cli_error(bench->cli, CLI_UNAVAILABLE, "cannot reach nats-server: %s", strerror(errno));
    }
    return status == CLI_OK ? CLI_OK : servers_end(bench, status);
}

static bool tells_length(struct bench *bench, void *held)
{
    json_t *info = ask(bench, "STREAM.INFO.topic-0", "");

    *(uint64_t *)held = (uint64_t)json_integer_value(json_object_get(json_object_get(info, "state"), "messages"));
    json_decref(info);
    return info != NULL;
}

static int finish(struct bench *bench)
{
    uint64_t held = 0;
    int status = servers_await(bench, "NATS to report its stream's length", SERVERS_START_S, tells_length, &held);

    return servers_end(bench, status == CLI_OK ? peer_check_count(bench, "NATS", held) : status);
}

struct bench_side nats_replicas_side(const struct bench *bench, bool many)
{
    return (struct bench_side){.name = "NATS JetStream, 3 replicas, no sync",
                               .prepare = prepare,
                               .work = peer_nats_side(bench, many).work,
                               .finish = finish};
}
