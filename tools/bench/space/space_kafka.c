/* space_kafka.c - a librdkafka producer with its default settings sends the lines as records without keys. */
#include "tools/bench/kafka/librdkafka.h"
#include "tools/bench/space/space.h"

#define POLL_MS 10

struct producer {
    struct rdkafka_client *client;
    struct rdkafka_topic *topic;
    uint64_t answered;
    int error; /* the first one */
};

static void on_delivery(struct rdkafka_client *client, const struct rdkafka_message *message, void *context)
{
    struct producer *producer = context;

    (void)client;
    producer->answered++;
    if (producer->error == 0)
        producer->error = message->error;
}

static bool may_continue(const struct producer *producer)
{
    return producer->error == 0 && cli_stop_signal() == 0;
}

static void send_line(struct producer *producer, struct walrus_slice line)
{
    while (may_continue(producer) &&
           rdkafka.produce(producer->topic, 0, 0, (void *)line.data, line.length - 1, NULL, 0, NULL) != 0) {
        if (rdkafka.last_error() == RDKAFKA_E_QUEUE_FULL)
            (void)rdkafka.poll(producer->client, POLL_MS);
        else
            producer->error = rdkafka.last_error();
    }
}

static void send_lines(const struct space *space, struct producer *producer)
{
    uint64_t count = space->repeats * space->line_count;
    size_t place = 0;

    for (uint64_t i = 0; i < count && may_continue(producer); i++)
        send_line(producer, space_next_line(space, &place));
    while (producer->answered < count && may_continue(producer))
        (void)rdkafka.poll(producer->client, POLL_MS);
}

int space_produce(struct space *space, const struct server *server)
{
    struct rdkafka_config *config = rdkafka.conf_new();
    struct producer producer = {0};
    char address[32];
    char problem[256];

    (void)snprintf(address, sizeof(address), "127.0.0.1:%u", server->peer_port);
    rdkafka.conf_set_opaque(config, &producer);
    rdkafka.conf_set_dr_msg_cb(config, on_delivery);
    /* The timeout ends the row if the server has exited. */
    if (rdkafka.conf_set(config, "bootstrap.servers", address, problem, sizeof(problem)) == 0 &&
        rdkafka.conf_set(config, "message.timeout.ms", "60000", problem, sizeof(problem)) == 0 &&
        rdkafka.conf_set(config, "log_level", "3", problem, sizeof(problem)) == 0)
        producer.client = rdkafka.create(RDKAFKA_PRODUCER, config, problem, sizeof(problem));
    if (producer.client == NULL) {
        rdkafka.conf_destroy(config);
        return cli_error(space->bench.cli, CLI_UNAVAILABLE, "the Kafka client failed: %s", problem);
    }
    producer.topic = rdkafka.topic_new(producer.client, SPACE_TOPIC, NULL);
    if (producer.topic == NULL) {
        producer.error = rdkafka.last_error();
    } else {
        const struct rdkafka_metadata *metadata = NULL;

        /* Without this, the client looks for the topic only after a second. */
        producer.error = rdkafka.metadata(producer.client, 0, producer.topic, &metadata, SERVERS_START_S * 1000);
        if (producer.error == 0)
            rdkafka.metadata_destroy(metadata);
        send_lines(space, &producer);
        rdkafka.topic_destroy(producer.topic);
    }
    rdkafka.destroy(producer.client);
    if (producer.error != 0)
        return cli_error(space->bench.cli, CLI_IO, "the Kafka client failed: %s", rdkafka.err2str(producer.error));
    return cli_stop_signal() == 0 ? CLI_OK : CLI_TIMEOUT;
}
