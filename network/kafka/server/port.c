#include "network/kafka/server/port.h"

#include <stdlib.h>

#include "network/kafka/server/connection.h"
#include "network/kafka/wire/topic_ids.h"
#include "service/net/listener.h"

#define STACK_BYTES ((size_t)256 << 10)
#define DRAIN_MS 2000
#define DECODERS 4

/* budget.h adds 32 MiB. So one user's connections hold 128 MiB, and those of all users 256 MiB. */
static const _Atomic uint64_t budget_bytes = (uint64_t)96 << 20;

static const struct time_limits time_limits = {
    .span_bytes = (uint64_t)256 << 10, .spans_max = 16384, .memory_bytes = (size_t)32 << 20};

struct kafka_port {
    struct kafka_shared shared;
    struct listener *listener;
    struct topic_id_cache id_cache;
};

void kafka_port_serve(struct kafka_port *port, int fd)
{
    kafka_connection_serve(&port->shared, fd);
}

static void serve(int fd, void *context)
{
    kafka_port_serve(context, fd);
}

static void refuse(int fd, void *context)
{
    char address[ADDRESS_MAX];
    (void)context;
    address_of(fd, true, address);
    kafka_log_refusal(&(struct kafka_request){.key = KAFKA_API_KEY_END, .host = address},
                      "there are too many connections; raise --max-connections and the limit of open files");
}

enum walrus_code kafka_port_start(const struct kafka_port_config *config, struct kafka_port **port,
                                  struct walrus_error *error)
{
    struct kafka_port *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the Kafka port");
    made->shared.config = *config;
    made->shared.config.site.id_cache = &made->id_cache;
    topic_id_cache_init(&made->id_cache);
    budget_init(&made->shared.budget, &budget_bytes);
    time_indexes_init(&made->shared.times, &time_limits);
    sem_init(&made->shared.decoders, 0, DECODERS);
    const struct listener_config listening = {.fd = config->fd,
                                              .twin_fd = config->twin_fd,
                                              .name = "walrus-kafka",
                                              .connections_max = config->connections_max,
                                              .stack_bytes = STACK_BYTES,
                                              .serve = serve,
                                              .refuse = refuse,
                                              .context = made};
    enum walrus_code code = kafka_groups_start(&made->shared.config.site, &made->shared.groups, error);
    if (code == WALRUS_OK && config->fd >= 0)
        code = listener_start(&listening, &made->listener, error);
    if (code == WALRUS_OK)
        *port = made;
    else
        kafka_port_stop(made);
    return code;
}

void kafka_port_stop(struct kafka_port *port)
{
    if (port == NULL)
        return;
    port->shared.is_stopping = true;
    if (port->listener != NULL)
        listener_drain(port->listener, true, DRAIN_MS);
    listener_stop(port->listener);
    if (port->shared.groups != NULL)
        kafka_groups_stop(port->shared.groups);
    topic_id_cache_fini(&port->id_cache);
    time_indexes_fini(&port->shared.times);
    sem_destroy(&port->shared.decoders);
    budget_fini(&port->shared.budget);
    free(port);
}

unsigned kafka_port_connections(struct kafka_port *port)
{
    return port->listener != NULL ? listener_count(port->listener) : 0;
}
