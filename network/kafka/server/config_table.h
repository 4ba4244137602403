/* config_table.h - the topic configs that Kafka has, with their types, defaults and valid values. */
#ifndef WALRUS_KAFKA_CONFIG_TABLE_H
#define WALRUS_KAFKA_CONFIG_TABLE_H

#include "service/core/service.h"

#define KAFKA_CONFIG_VALUE_BYTES 256 /* with its NUL */

/* Annotations store these numbers: never change or reuse one. Only the configs with an effect have a name here. */
enum kafka_config {
    CONFIG_NONE = 0,
    CONFIG_CLEANUP_POLICY = 1,
    CONFIG_RETENTION_MS = 2,
    CONFIG_RETENTION_BYTES = 3,
    CONFIG_FLUSH_MS = 4,
    CONFIG_FLUSH_MESSAGES = 5,
    CONFIG_MAX_MESSAGE_BYTES = 6,
    CONFIG_MIN_COMPACTION_LAG = 7,
    CONFIG_MAX_COMPACTION_LAG = 8,
    CONFIG_END = 37
};

/* The numbers are those of DescribeConfigs. */
enum kafka_config_type {
    CONFIG_TYPE_BOOLEAN = 1,
    CONFIG_TYPE_STRING = 2,
    CONFIG_TYPE_INT = 3,
    CONFIG_TYPE_LONG = 5,
    CONFIG_TYPE_DOUBLE = 6,
    CONFIG_TYPE_LIST = 7
};

struct kafka_config_row {
    const char *name;
    enum kafka_config_type type;
    const char *fallback; /* the value of a topic that has not set it */
    int64_t least;
    int64_t most;
    const char *choices;                /* of a text or of a list's items, separated by commas */
    bool (*is_valid)(const char *item); /* a further check of those, or of a number */
};

extern const struct kafka_config_row kafka_config_rows[CONFIG_END];

/* CONFIG_NONE for an unknown name. */
enum kafka_config kafka_config_find(struct walrus_slice name);

/* Checks a value as a client gave it, and writes it as Kafka would describe it. */
enum walrus_code kafka_config_check(enum kafka_config config, struct walrus_slice given,
                                    char value[KAFKA_CONFIG_VALUE_BYTES], struct walrus_error *error);

/* These take checked lists. Adding returns false if the result is too long. */
bool kafka_list_has(const char *list, const char *item);
bool kafka_list_add(char list[KAFKA_CONFIG_VALUE_BYTES], const char *items);
void kafka_list_remove(char list[KAFKA_CONFIG_VALUE_BYTES], const char *items);

#endif
