#include "network/kafka/server/config_table.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/failure.h"
#include "network/kafka/wire/codec.h"

#define DIGITS "0123456789"
#define NEVER "9223372036854775807"

#define INT(fallback, least) CONFIG_TYPE_INT, (fallback), (least), INT32_MAX
#define LONG(fallback, least) CONFIG_TYPE_LONG, (fallback), (least), INT64_MAX
#define BOOLEAN(fallback) CONFIG_TYPE_BOOLEAN, (fallback), .choices = "true,false"

static bool is_not_zero(const char *item)
{
    return strcmp(item, "0") != 0;
}

/* Such as "2.8" or "3.0-IV1". */
static bool is_release(const char *item)
{
    size_t length = strspn(item, DIGITS ".");
    const char *rest = item + length;
    if (!isdigit((unsigned char)item[0]) || memchr(item, '.', length) == NULL || rest[-1] == '.')
        return false;
    return *rest == '\0' ||
           (strncmp(rest, "-IV", 3) == 0 && rest[3] != '\0' && rest[3 + strspn(rest + 3, DIGITS)] == '\0');
}

/* "*" or PARTITION:BROKER. */
static bool is_replica(const char *item)
{
    const char *colon = item + strspn(item, DIGITS);
    return strcmp(item, "*") == 0 || (*colon == ':' && colon[1 + strspn(colon + 1, DIGITS)] == '\0');
}

/* A default is Kafka's, unless that would be untrue here. LogAppendTime and remote storage are no choices. */
const struct kafka_config_row kafka_config_rows[CONFIG_END] = {
    [CONFIG_CLEANUP_POLICY] = {"cleanup.policy", CONFIG_TYPE_LIST, "delete", .choices = "compact,delete"},
    [CONFIG_RETENTION_MS] = {"retention.ms", LONG("604800000", -1)},
    [CONFIG_RETENTION_BYTES] = {"retention.bytes", LONG("-1", INT64_MIN)},
    [CONFIG_FLUSH_MS] = {"flush.ms", LONG(NEVER, 0)},
    [CONFIG_FLUSH_MESSAGES] = {"flush.messages", LONG(NEVER, 1)},
    [CONFIG_MAX_MESSAGE_BYTES] = {"max.message.bytes", INT("67108864", 0)},
    [CONFIG_MIN_COMPACTION_LAG] = {"min.compaction.lag.ms", LONG("0", 0)},
    [CONFIG_MAX_COMPACTION_LAG] = {"max.compaction.lag.ms", LONG(NEVER, 1)},
    [9] = {"compression.gzip.level", CONFIG_TYPE_INT, "-1", -1, 9, .is_valid = is_not_zero},
    [10] = {"compression.lz4.level", CONFIG_TYPE_INT, "9", 1, 17},
    [11] = {"compression.type", CONFIG_TYPE_STRING, "uncompressed",
            .choices = "uncompressed,producer,gzip,snappy,lz4,zstd"},
    [12] = {"compression.zstd.level", CONFIG_TYPE_INT, "3", -131072, 22},
    [13] = {"delete.retention.ms", LONG("86400000", 0)},
    [14] = {"file.delete.delay.ms", LONG("60000", 0)},
    [15] = {"follower.replication.throttled.replicas", CONFIG_TYPE_LIST, "", .is_valid = is_replica},
    [16] = {"index.interval.bytes", INT("4096", 0)},
    [17] = {"leader.replication.throttled.replicas", CONFIG_TYPE_LIST, "", .is_valid = is_replica},
    [18] = {"local.retention.bytes", LONG("-2", -2)},
    [19] = {"local.retention.ms", LONG("-2", -2)},
    [20] = {"message.downconversion.enable", BOOLEAN("true")},
    [21] = {"message.format.version", CONFIG_TYPE_STRING, "3.0-IV1", .is_valid = is_release},
    [22] = {"message.timestamp.after.max.ms", LONG(NEVER, 0)},
    [23] = {"message.timestamp.before.max.ms", LONG(NEVER, 0)},
    [24] = {"message.timestamp.difference.max.ms", LONG(NEVER, 0)},
    [25] = {"message.timestamp.type", CONFIG_TYPE_STRING, "CreateTime", .choices = "CreateTime"},
    [26] = {"min.cleanable.dirty.ratio", CONFIG_TYPE_DOUBLE, "0.5", 0, 1},
    [27] = {"min.insync.replicas", INT("1", 1)},
    [28] = {"preallocate", BOOLEAN("false")},
    [29] = {"remote.log.copy.disable", BOOLEAN("false")},
    [30] = {"remote.log.delete.on.disable", BOOLEAN("false")},
    [31] = {"remote.storage.enable", CONFIG_TYPE_BOOLEAN, "false", .choices = "false"},
    [32] = {"segment.bytes", INT("1073741824", 14)},
    [33] = {"segment.index.bytes", INT("10485760", 4)},
    [34] = {"segment.jitter.ms", LONG("0", 0)},
    [35] = {"segment.ms", LONG("604800000", 1)},
    [36] = {"unclean.leader.election.enable", BOOLEAN("false")},
};

enum kafka_config kafka_config_find(struct walrus_slice name)
{
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++) {
        if (kafka_string_is(name, kafka_config_rows[config].name))
            return config;
    }
    return CONFIG_NONE;
}

/* ---- lists ---- */

/* Copies the next item and moves past it. False at the end. */
static bool next_item(const char **list, char item[KAFKA_CONFIG_VALUE_BYTES])
{
    size_t length = strcspn(*list, ",");
    if (**list == '\0')
        return false;
    (void)snprintf(item, KAFKA_CONFIG_VALUE_BYTES, "%.*s", (int)length, *list);
    *list += length + ((*list)[length] == ',');
    return true;
}

bool kafka_list_has(const char *list, const char *item)
{
    char other[KAFKA_CONFIG_VALUE_BYTES];
    while (next_item(&list, other)) {
        if (strcmp(other, item) == 0)
            return true;
    }
    return false;
}

bool kafka_list_add(char list[KAFKA_CONFIG_VALUE_BYTES], const char *items)
{
    char item[KAFKA_CONFIG_VALUE_BYTES];
    while (next_item(&items, item)) {
        size_t length = strlen(list);
        size_t room = KAFKA_CONFIG_VALUE_BYTES - length;
        if (!kafka_list_has(list, item) &&
            (size_t)snprintf(list + length, room, "%s%s", length > 0 ? "," : "", item) >= room)
            return false;
    }
    return true;
}

void kafka_list_remove(char list[KAFKA_CONFIG_VALUE_BYTES], const char *items)
{
    char rest[KAFKA_CONFIG_VALUE_BYTES] = "";
    char item[KAFKA_CONFIG_VALUE_BYTES];
    for (const char *at = list; next_item(&at, item);) {
        if (!kafka_list_has(items, item))
            (void)kafka_list_add(rest, item);
    }
    memcpy(list, rest, sizeof rest);
}

/* ---- checks ---- */

static char *trim(char *text)
{
    size_t length = strlen(text);
    while (length > 0 && (unsigned char)text[length - 1] <= ' ')
        text[--length] = '\0';
    while (*text != '\0' && (unsigned char)*text <= ' ')
        text++;
    return text;
}

static bool is_allowed(const struct kafka_config_row *row, const char *item)
{
    return (row->choices == NULL || kafka_list_has(row->choices, item)) &&
           (row->is_valid == NULL || row->is_valid(item));
}

static bool take_list(const struct kafka_config_row *row, char *text, char *value)
{
    for (char *rest = *text != '\0' ? text : NULL; rest != NULL;) {
        const char *item = trim(strsep(&rest, ","));
        if (!is_allowed(row, item) || !kafka_list_add(value, item))
            return false;
    }
    return true;
}

static bool take_whole_number(const struct kafka_config_row *row, const char *text, char *value)
{
    char *end = NULL;
    errno = 0;
    int64_t number = strtoll(text, &end, 10);
    bool is_number = errno == 0 && end != text && *end == '\0';
    (void)snprintf(value, KAFKA_CONFIG_VALUE_BYTES, "%" PRId64, number);
    return is_number && number >= row->least && number <= row->most && is_allowed(row, value);
}

static bool is_fraction(const struct kafka_config_row *row, const char *text)
{
    char *end = NULL;
    double number = strtod(text, &end);
    return end != text && *end == '\0' && number >= (double)row->least && number <= (double)row->most;
}

static bool take_value(const struct kafka_config_row *row, char *text, char *value)
{
    if (row->type == CONFIG_TYPE_LIST)
        return take_list(row, text, value);
    if (row->type == CONFIG_TYPE_INT || row->type == CONFIG_TYPE_LONG)
        return take_whole_number(row, text, value);
    for (char *letter = text; row->type == CONFIG_TYPE_BOOLEAN && *letter != '\0'; letter++)
        *letter = (char)tolower((unsigned char)*letter);
    (void)snprintf(value, KAFKA_CONFIG_VALUE_BYTES, "%s", text);
    return row->type == CONFIG_TYPE_DOUBLE ? is_fraction(row, text) : is_allowed(row, text);
}

enum walrus_code kafka_config_check(enum kafka_config config, struct walrus_slice given,
                                    char value[KAFKA_CONFIG_VALUE_BYTES], struct walrus_error *error)
{
    const struct kafka_config_row *row = &kafka_config_rows[config];
    char text[KAFKA_CONFIG_VALUE_BYTES];
    value[0] = '\0';
    if (!kafka_copy_string(given, text, sizeof text))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s needs a value of at most %d bytes, without a NUL",
                            row->name, KAFKA_CONFIG_VALUE_BYTES - 1);
    if (take_value(row, trim(text), value))
        return WALRUS_OK;
    if (row->choices != NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid value for %s; walrus supports: %s", row->name,
                            row->choices);
    if (row->is_valid != NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid value for %s", row->name);
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s must be a number from %" PRId64 " to %" PRId64, row->name,
                        row->least, row->most);
}
