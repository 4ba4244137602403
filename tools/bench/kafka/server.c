#include "tools/bench/kafka/server.h"

#include <limits.h>

#include "tools/bench/compare/wire.h"
#include "tools/cli/programs.h"

#define SPARE_CONNECTIONS 16U

struct server *kafka_server(const struct bench *bench)
{
    return &((struct servers *)bench->context)->list[0];
}

static bool is_listening(struct bench *bench, void *unused)
{
    struct wire *wire = wire_connect_loopback(kafka_server(bench)->peer_port);
    bool is_connected = wire != NULL;

    (void)unused;
    wire_close(wire);
    return is_connected;
}

int kafka_server_launch(struct bench *bench, unsigned connections)
{
    struct server *server = kafka_server(bench);
    char walrus[PATH_MAX], port[32], kafka_port[32], limit[32];

    (void)program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, walrus);
    snprintf(port, sizeof(port), "--port=%u", server->client_port);
    snprintf(kafka_port, sizeof(kafka_port), "--kafka-port=%u", server->peer_port);
    snprintf(limit, sizeof(limit), "--max-connections=%u", connections + SPARE_CONNECTIONS);
    int status = server_start(bench, server,
                              (const char *[]){walrus, "serve", "-D", server->dir, port, kafka_port, limit, NULL});
    return status == CLI_OK ? servers_await(bench, "the Kafka port", SERVERS_START_S, is_listening, NULL) : status;
}

int kafka_server_start(struct bench *bench, unsigned connections)
{
    int status = servers_begin(bench);

    return status == CLI_OK ? kafka_server_launch(bench, connections) : status;
}
