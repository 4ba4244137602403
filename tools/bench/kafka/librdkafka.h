/* librdkafka.h - the part of librdkafka that the benchmark uses. It is loaded on demand, so walrus does not need it. */
#ifndef WALRUS_BENCH_LIBRDKAFKA_H
#define WALRUS_BENCH_LIBRDKAFKA_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { RDKAFKA_PRODUCER = 0, RDKAFKA_CONSUMER = 1 };
#define RDKAFKA_COPY_VALUE 2
#define RDKAFKA_E_QUEUE_FULL (-184)

struct rdkafka_client;
struct rdkafka_config;
struct rdkafka_metadata;
struct rdkafka_topic;

struct rdkafka_message {
    int error;
    struct rdkafka_topic *topic;
    int32_t partition;
    void *value;
    size_t value_bytes;
    void *key;
    size_t key_bytes;
    int64_t offset;
    void *private_data;
};

typedef void rdkafka_delivered(struct rdkafka_client *client, const struct rdkafka_message *message, void *context);

/* Each member is the function rd_kafka_NAME. `create` is rd_kafka_new. */
extern struct rdkafka_calls {
    const char *(*version_str)(void);
    const char *(*err2str)(int error);
    int (*last_error)(void);
    struct rdkafka_config *(*conf_new)(void);
    void (*conf_destroy)(struct rdkafka_config *config);
    int (*conf_set)(struct rdkafka_config *config, const char *name, const char *value, char *problem, size_t size);
    void (*conf_set_opaque)(struct rdkafka_config *config, void *context);
    void (*conf_set_dr_msg_cb)(struct rdkafka_config *config, rdkafka_delivered *delivered);
    struct rdkafka_client *(*create)(int type, struct rdkafka_config *config, char *problem, size_t size);
    void (*destroy)(struct rdkafka_client *client);
    struct rdkafka_topic *(*topic_new)(struct rdkafka_client *client, const char *name, void *config);
    void (*topic_destroy)(struct rdkafka_topic *topic);
    int (*metadata)(struct rdkafka_client *client, int all_topics, struct rdkafka_topic *topic,
                    const struct rdkafka_metadata **metadata, int timeout_ms);
    void (*metadata_destroy)(const struct rdkafka_metadata *metadata);
    int (*produce)(struct rdkafka_topic *topic, int32_t partition, int flags, void *value, size_t value_bytes,
                   const void *key, size_t key_bytes, void *context);
    int (*poll)(struct rdkafka_client *client, int timeout_ms);
    int (*consume_start)(struct rdkafka_topic *topic, int32_t partition, int64_t offset);
    int (*consume_stop)(struct rdkafka_topic *topic, int32_t partition);
    ssize_t (*consume_batch)(struct rdkafka_topic *topic, int32_t partition, int timeout_ms,
                             struct rdkafka_message **messages, size_t count);
    int64_t (*message_latency)(const struct rdkafka_message *message); /* microseconds */
    void (*message_destroy)(struct rdkafka_message *message);
} rdkafka;

/* Fills `rdkafka`. Returns NULL, or the loader's reason for failing. */
const char *rdkafka_load(void);

#endif
