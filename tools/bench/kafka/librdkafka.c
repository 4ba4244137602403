#include "tools/bench/kafka/librdkafka.h"

#include <dlfcn.h>
#include <stddef.h>

struct rdkafka_calls rdkafka;

static const struct {
    const char *name;
    void **function;
} symbols[] = {
    {"rd_kafka_new", (void **)&rdkafka.create},
    {"rd_kafka_version_str", (void **)&rdkafka.version_str},
    {"rd_kafka_err2str", (void **)&rdkafka.err2str},
    {"rd_kafka_last_error", (void **)&rdkafka.last_error},
    {"rd_kafka_conf_new", (void **)&rdkafka.conf_new},
    {"rd_kafka_conf_destroy", (void **)&rdkafka.conf_destroy},
    {"rd_kafka_conf_set", (void **)&rdkafka.conf_set},
    {"rd_kafka_conf_set_opaque", (void **)&rdkafka.conf_set_opaque},
    {"rd_kafka_conf_set_dr_msg_cb", (void **)&rdkafka.conf_set_dr_msg_cb},
    {"rd_kafka_destroy", (void **)&rdkafka.destroy},
    {"rd_kafka_topic_new", (void **)&rdkafka.topic_new},
    {"rd_kafka_topic_destroy", (void **)&rdkafka.topic_destroy},
    {"rd_kafka_metadata", (void **)&rdkafka.metadata},
    {"rd_kafka_metadata_destroy", (void **)&rdkafka.metadata_destroy},
    {"rd_kafka_produce", (void **)&rdkafka.produce},
    {"rd_kafka_poll", (void **)&rdkafka.poll},
    {"rd_kafka_consume_start", (void **)&rdkafka.consume_start},
    {"rd_kafka_consume_stop", (void **)&rdkafka.consume_stop},
    {"rd_kafka_consume_batch", (void **)&rdkafka.consume_batch},
    {"rd_kafka_message_latency", (void **)&rdkafka.message_latency},
    {"rd_kafka_message_destroy", (void **)&rdkafka.message_destroy},
};

const char *rdkafka_load(void)
{
    void *library = dlopen("librdkafka.so.1", RTLD_NOW | RTLD_LOCAL);

    if (library == NULL)
        return dlerror();
    for (size_t i = 0; i < sizeof(symbols) / sizeof(symbols[0]); i++) {
        *symbols[i].function = dlsym(library, symbols[i].name);
        if (*symbols[i].function == NULL)
            return dlerror();
    }
    return NULL;
}
