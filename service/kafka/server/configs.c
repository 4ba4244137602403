/*
 * configs.c - retention and flushing have settings in walrus. Configs that only tune Kafka's storage are accepted and
 * dropped, because many applications set them. A config that would change what clients read is refused.
 */
#include "service/kafka/server/configs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/kafka/wire/topics.h"

#define WEEK_MS ((int64_t)7 * 24 * 3600 * 1000)
#define AGE_MS_MAX (WEEK_MS * 5200) /* a longer retention means for ever */
#define SYNC_MS_MAX 3600000
#define UNLIMITED (-1)
#define NOT_GIVEN INT64_MIN
#define NUMBER_BYTES 24

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4 };
enum { OPERATION_SET, OPERATION_DELETE };
enum { SOURCE_TOPIC = 1, SOURCE_DEFAULT = 5 };
enum { TYPE_STRING = 2, TYPE_LONG = 5 };

static const char *const dropped_names[] = {"compression.type",
                                            "delete.retention.ms",
                                            "file.delete.delay.ms",
                                            "index.interval.bytes",
                                            "max.compaction.lag.ms",
                                            "max.message.bytes",
                                            "message.format.version",
                                            "min.cleanable.dirty.ratio",
                                            "min.compaction.lag.ms",
                                            "min.insync.replicas",
                                            "preallocate",
                                            "segment.bytes",
                                            "segment.index.bytes",
                                            "segment.jitter.ms",
                                            "segment.ms",
                                            "unclean.leader.election.enable"};

struct walrus_topic_settings kafka_default_settings(void)
{
    struct walrus_topic_settings settings;
    walrus_topic_settings_init(&settings);
    settings.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, WEEK_MS};
    return settings;
}

/* ---- reading ---- */

#define REFUSE(configs, ...)                                                                                           \
    ((configs)->error = KAFKA_E_INVALID_CONFIG,                                                                        \
     (void)service_fail(&(configs)->failure, WALRUS_E_INVALID, EINVAL, __VA_ARGS__))

/* Gives `fallback` for a config that is deleted. */
static int64_t parse_number(struct kafka_configs *configs, const char *name, const char *value, int64_t fallback)
{
    char *end = NULL;
    if (value == NULL)
        return fallback;
    errno = 0;
    int64_t number = strtoll(value, &end, 10);
    if (errno != 0 || end == value || *end != '\0' || number < UNLIMITED)
        REFUSE(configs, "%s must be a number from -1 up", name);
    return number;
}

static void set_sync(struct kafka_configs *configs, struct walrus_sync_policy sync)
{
    if (!configs->has_sync || configs->sync.mode == WALRUS_SYNC_INHERIT || sync.mode == WALRUS_SYNC_EACH)
        configs->sync = sync;
    configs->has_sync = true;
}

static bool is_dropped(const char *name)
{
    for (size_t i = 0; i < sizeof dropped_names / sizeof dropped_names[0]; i++) {
        if (strcmp(name, dropped_names[i]) == 0)
            return true;
    }
    return false;
}

static void set_config(struct kafka_configs *configs, const char *name, const char *value)
{
    if (strcmp(name, "retention.ms") == 0) {
        configs->retention_ms = parse_number(configs, name, value, WEEK_MS);
    } else if (strcmp(name, "retention.bytes") == 0) {
        configs->retention_bytes = parse_number(configs, name, value, UNLIMITED);
    } else if (strcmp(name, "flush.ms") == 0) {
        int64_t ms = parse_number(configs, name, value, UNLIMITED);
        set_sync(configs, ms == 0                       ? (struct walrus_sync_policy){WALRUS_SYNC_EACH}
                          : ms > 0 && ms <= SYNC_MS_MAX ? (struct walrus_sync_policy){WALRUS_SYNC_EVERY, (uint32_t)ms}
                                                        : (struct walrus_sync_policy){WALRUS_SYNC_INHERIT});
    } else if (strcmp(name, "flush.messages") == 0) {
        bool is_each = parse_number(configs, name, value, UNLIMITED) == 1;
        set_sync(configs, (struct walrus_sync_policy){is_each ? WALRUS_SYNC_EACH : WALRUS_SYNC_INHERIT});
    } else if (strcmp(name, "cleanup.policy") == 0) {
        if (value != NULL && strcmp(value, "delete") != 0)
            REFUSE(configs, "walrus does not support compaction; cleanup.policy must be 'delete'");
    } else if (strcmp(name, "message.timestamp.type") == 0) {
        if (value != NULL && strcmp(value, "CreateTime") != 0)
            REFUSE(configs, "walrus returns the producer's time; message.timestamp.type must be 'CreateTime'");
    } else if (!is_dropped(name)) {
        REFUSE(configs, "walrus does not support the topic config '%s'", name);
    }
}

void kafka_configs_read(struct kafka_reader *in, bool has_operations, struct kafka_configs *configs)
{
    *configs = (struct kafka_configs){.retention_ms = NOT_GIVEN, .retention_bytes = NOT_GIVEN};
    for (int32_t count = kafka_get_array(in); count > 0; count--) {
        char name[128];
        char text[128];
        (void)kafka_copy_string(kafka_get_string(in), name, sizeof name);
        int operation = has_operations ? kafka_get_i8(in) : OPERATION_SET;
        struct walrus_slice value = kafka_get_string(in);
        kafka_get_tags(in);
        (void)kafka_copy_string(value, text, sizeof text);
        if (configs->error != KAFKA_E_NONE)
            continue;
        if (operation != OPERATION_SET && operation != OPERATION_DELETE && strcmp(name, "cleanup.policy") != 0)
            REFUSE(configs, "the config '%s' is not a list", name);
        else
            set_config(configs, name, value.data != NULL && operation != OPERATION_DELETE ? text : NULL);
    }
    if (configs->error == KAFKA_E_NONE && configs->retention_bytes >= 0 && configs->retention_ms >= 0 &&
        configs->retention_ms <= AGE_MS_MAX)
        REFUSE(configs, "a walrus topic has one retention limit; set retention.ms or retention.bytes to -1");
}

/* A new limit replaces the other one. Lifting a limit that the topic does not have changes nothing. */
void kafka_configs_apply(const struct kafka_configs *configs, struct walrus_topic_settings *settings)
{
    struct walrus_retention *retention = &settings->retention;
    if (configs->retention_bytes >= 0)
        *retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, (uint64_t)MAX(configs->retention_bytes, 1)};
    else if (configs->retention_ms >= 0 && configs->retention_ms <= AGE_MS_MAX)
        *retention = (struct walrus_retention){WALRUS_RETAIN_AGE, (uint64_t)MAX(configs->retention_ms, 1)};
    else if ((retention->mode == WALRUS_RETAIN_BYTES ? configs->retention_bytes : configs->retention_ms) != NOT_GIVEN)
        *retention = (struct walrus_retention){WALRUS_RETAIN_ALL};
    if (configs->has_sync)
        settings->sync = configs->sync;
}

/* ---- describing ---- */

struct description {
    struct kafka_request *request;
    struct kafka_reader keys; /* at the array of the names that are wanted */
    size_t count;
};

static void put_config(struct description *description, const char *name, const char *value, int type, bool is_default)
{
    struct kafka_writer *out = &description->request->out;
    int16_t version = description->request->version;
    struct kafka_reader keys = description->keys;
    int32_t count = kafka_get_array(&keys);
    bool is_wanted = count <= 0;
    for (; count > 0 && !is_wanted; count--)
        is_wanted = kafka_string_is(kafka_get_string(&keys), name);
    if (!is_wanted)
        return;
    description->count++;
    kafka_put_text(out, name);
    kafka_put_text(out, value);
    kafka_put_bool(out, false); /* read-only */
    kafka_put_i8(out, (int8_t)(version == 0 ? is_default : is_default ? SOURCE_DEFAULT : SOURCE_TOPIC));
    kafka_put_bool(out, false); /* sensitive */
    if (version >= 1)
        kafka_put_array(out, 0); /* synonyms */
    if (version >= 3) {
        kafka_put_i8(out, (int8_t)type);
        kafka_put_text(out, NULL);
    }
    kafka_put_tags(out);
}

static void put_number(struct description *description, const char *name, int64_t value, bool is_default)
{
    char text[NUMBER_BYTES];
    (void)snprintf(text, sizeof text, "%" PRId64, value);
    put_config(description, name, text, TYPE_LONG, is_default);
}

static void put_topic_configs(struct description *description, const struct walrus_topic_info *info)
{
    const struct walrus_retention *retention = &info->settings.retention;
    const struct walrus_sync_policy *sync = &info->settings.sync;
    int64_t ms = retention->mode == WALRUS_RETAIN_AGE ? (int64_t)retention->limit : UNLIMITED;
    int64_t bytes = retention->mode == WALRUS_RETAIN_BYTES ? (int64_t)retention->limit : UNLIMITED;
    put_config(description, "cleanup.policy", "delete", TYPE_STRING, true);
    put_number(description, "flush.ms", sync->mode == WALRUS_SYNC_NONE ? INT64_MAX : sync->interval_ms,
               info->sync_inherited);
    put_number(description, "max.message.bytes", KAFKA_BATCH_BYTES_MAX, true);
    put_config(description, "message.timestamp.type", "CreateTime", TYPE_STRING, true);
    put_number(description, "retention.bytes", bytes, info->retention_inherited || bytes == UNLIMITED);
    put_number(description, "retention.ms", ms, info->retention_inherited || ms == WEEK_MS);
}

static void put_broker_configs(struct description *description)
{
    put_config(description, "auto.create.topics.enable", "true", TYPE_STRING, true);
    put_config(description, "log.cleanup.policy", "delete", TYPE_STRING, true);
    put_number(description, "log.retention.ms", WEEK_MS, true);
    put_number(description, "message.max.bytes", KAFKA_BATCH_BYTES_MAX, true);
    put_number(description, "num.partitions", 1, true);
}

static enum kafka_error read_settings(struct kafka_request *request, const struct kafka_topic *topic,
                                      struct walrus_topic_info *info)
{
    struct service_topic *first = NULL;
    enum kafka_error error = kafka_partition_open(request, topic, 0, &first);
    if (error == KAFKA_E_NONE &&
        !kafka_may(request, READ_OPERATION(QUERY_TOPIC_INFO), &(struct mutation){.topic = first}))
        error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    if (error == KAFKA_E_NONE)
        error = kafka_error_of(service_topic_info(first, info, NULL));
    service_topic_close(first);
    return error;
}

static void describe_resource(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_writer *out = &request->out;
    struct walrus_topic_info info = {0};
    struct kafka_topic topic;
    int8_t type = kafka_get_i8(&request->in);
    struct walrus_slice name = kafka_get_string(&request->in);
    struct description description = {.request = request, .keys = request->in};
    for (int32_t keys = kafka_get_array(&request->in); keys > 0; keys--)
        (void)kafka_get_string(&request->in);
    enum kafka_error error = type == RESOURCE_BROKER ? KAFKA_E_NONE : KAFKA_E_INVALID_REQUEST;
    if (type == RESOURCE_TOPIC && !client->is_trial) {
        (void)kafka_topic_find(request, name, &topic);
        error = read_settings(request, &topic, &info);
    }
    kafka_put_i16(out, error);
    kafka_put_text(out, error == KAFKA_E_INVALID_REQUEST ? "only topics and brokers have configs" : NULL);
    kafka_put_i8(out, type);
    kafka_put_string(out, name);
    size_t mark = kafka_begin_length(out);
    if (error == KAFKA_E_NONE && type == RESOURCE_TOPIC)
        put_topic_configs(&description, &info);
    else if (error == KAFKA_E_NONE)
        put_broker_configs(&description);
    kafka_end_length(out, mark, description.count);
    kafka_echo_tags(request);
}

void kafka_describe_configs(struct kafka_client *client, struct kafka_request *request)
{
    kafka_put_i32(&request->out, 0);
    for (int32_t resources = kafka_echo_array(request); resources > 0; resources--)
        describe_resource(client, request);
    (void)wire_take(&request->in.wire, (unsigned)(request->version >= 1) + (request->version >= 3));
    kafka_echo_tags(request);
}

/* ---- altering ---- */

static enum kafka_error alter_partition(struct kafka_request *request, struct service_topic *topic,
                                        struct kafka_configs *configs, bool only_checks)
{
    struct walrus_topic_info info;
    if (!kafka_may(request, MUTATION_TOPIC_CONFIGURE, &(struct mutation){.topic = topic}))
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    /* AlterConfigs replaces all configs, so what it does not name returns to its default. */
    bool replaces = request->key == KAFKA_ALTER_CONFIGS;
    bool sets_retention = configs->retention_ms != NOT_GIVEN || configs->retention_bytes != NOT_GIVEN;
    unsigned which =
        (replaces || sets_retention ? WALRUS_SET_RETENTION : 0) | (replaces || configs->has_sync ? WALRUS_SET_SYNC : 0);
    enum walrus_code code = service_topic_info(topic, &info, &configs->failure);
    if (code != WALRUS_OK || only_checks || which == 0)
        return kafka_error_of(code);
    if (replaces)
        info.settings = kafka_default_settings();
    kafka_configs_apply(configs, &info.settings);
    return kafka_error_of(service_topic_configure(topic, &info.settings, which, &configs->failure));
}

static void alter_resource(struct kafka_client *client, struct kafka_request *request, bool only_checks)
{
    struct kafka_configs configs;
    struct kafka_topic topic = {0};
    int8_t type = kafka_get_i8(&request->in);
    struct walrus_slice name = kafka_get_string(&request->in);
    kafka_configs_read(&request->in, request->key == KAFKA_INCREMENTAL_ALTER_CONFIGS, &configs);
    if (type != RESOURCE_TOPIC)
        REFUSE(&configs, "only the configs of a topic can change");
    enum kafka_error error = configs.error;
    if (error == KAFKA_E_NONE && !client->is_trial)
        error = kafka_topic_find(request, name, &topic);
    for (uint32_t i = 0; error == KAFKA_E_NONE && i < topic.partition_count; i++) {
        struct service_topic *opened = NULL;
        error = kafka_partition_open(request, &topic, (int32_t)i, &opened);
        if (error == KAFKA_E_NONE)
            error = alter_partition(request, opened, &configs, only_checks);
        service_topic_close(opened);
    }
    kafka_put_i16(&request->out, error);
    kafka_put_text(&request->out, configs.failure.code != WALRUS_OK ? configs.failure.message : NULL);
    kafka_put_i8(&request->out, type);
    kafka_put_string(&request->out, name);
    kafka_echo_tags(request);
}

void kafka_alter_configs(struct kafka_client *client, struct kafka_request *request)
{
    kafka_put_i32(&request->out, 0);
    for (int32_t resources = kafka_echo_array(request); resources > 0; resources--)
        alter_resource(client, request, client->only_validates);
    client->only_validates = kafka_get_bool(&request->in);
    kafka_echo_tags(request);
}
