/*
 * topic_configs.h - one partition's settings as Kafka's configs, and back. No I/O.
 *
 * The engine's retention and sync policy are the truth, and the mount, the command line and older versions change them
 * too. The annotation has the values that Kafka clients have set. One that contradicts the engine no longer counts.
 */
#ifndef WALRUS_KAFKA_TOPIC_CONFIGS_H
#define WALRUS_KAFKA_TOPIC_CONFIGS_H

#include "network/kafka/server/config_table.h"

enum kafka_config_origin {
    ORIGIN_DEFAULT,
    ORIGIN_SETTING, /* it follows from a setting of the topic that no annotation explains */
    ORIGIN_CLIENT   /* a Kafka client has set it */
};

/* The rule that a topic has without retention.ms and retention.bytes. */
struct kafka_default_rule {
    bool is_inherited; /* `retention` is the log's, as it was last seen */
    struct walrus_retention retention;
};

struct kafka_topic_configs {
    struct {
        enum kafka_config_origin origin;
        char value[KAFKA_CONFIG_VALUE_BYTES];
    } of[CONFIG_END];
    struct kafka_default_rule default_rule;
    bool frees_consumed; /* the rule in force */
    unsigned changed;    /* WALRUS_SET_RETENTION and WALRUS_SET_SYNC, if their configs have changed */
};

/* The numbers are those of IncrementalAlterConfigs. */
enum kafka_config_operation { CONFIG_SET, CONFIG_DELETE, CONFIG_APPEND, CONFIG_SUBTRACT };

/* What a request asks for one topic. The values point into the request. */
struct kafka_config_changes {
    struct {
        bool is_named;
        enum kafka_config_operation operation;
        struct walrus_slice value;
        bool is_shown;       /* the value is what the topic shows; see kafka_configs_compare() */
        bool is_from_client; /* a client has set the value that the topic shows */
    } of[CONFIG_END];
    bool resets_others;  /* as AlterConfigs does */
    bool names_rule;     /* it sets walrus.retention, so it comes from the description of a topic */
    bool shows_consumed; /* the topic shows the rule that frees consumed entries */
};

/* For a topic that a Kafka client creates. It follows the log's retention. */
void kafka_configs_init(struct kafka_topic_configs *configs, struct service *service);

/* The log's rule, or the default retention if the service cannot tell. */
struct kafka_default_rule kafka_rule_of_log(struct service *service);

void kafka_configs_load(struct kafka_topic_configs *configs, const struct walrus_topic_info *info,
                        const struct walrus_topic_extras *extras);

/* The value that DescribeConfigs shows. It is safe to set on any topic, also on another broker. */
const char *kafka_configs_shown(const struct kafka_topic_configs *configs, enum kafka_config config);

/* Notes which of the changes only repeat what the topic shows. `first` has the configs of partition 0. */
void kafka_configs_compare(const struct kafka_topic_configs *first, struct kafka_config_changes *changes);

/* WALRUS_E_INVALID for a bad value. `configs` is then of no further use. */
enum walrus_code kafka_configs_change(struct kafka_topic_configs *configs, const struct kafka_config_changes *changes,
                                      struct walrus_error *error);

/* Sets the sync policy, the retention, and the extras except their version. WALRUS_E_INVALID if they do not fit. */
enum walrus_code kafka_configs_store(const struct kafka_topic_configs *configs, struct walrus_topic_settings *settings,
                                     struct walrus_topic_extras *extras, struct walrus_error *error);

/* True if cleanup.policy lacks `delete`. */
bool kafka_configs_keep_everything(const struct kafka_topic_configs *configs);

int64_t kafka_configs_number(const struct kafka_topic_configs *configs, enum kafka_config config);

#endif
