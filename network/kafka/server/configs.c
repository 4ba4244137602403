/* configs.c - each partition stores the configs of its topic. Those of partition 0 are described, and change last. */
#include "network/kafka/server/configs.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "service/base/say.h"
#include "service/core/broker.h"
#include "service/core/retention_change.h"

#define RULE_NAME "walrus.retention" /* a config of our own, which can only be read */
#define CHANGE_ATTEMPTS 50           /* each one that fails means that another change has succeeded */
#define LIMIT_FRESH_MS 1000

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4 };
enum { SOURCE_TOPIC = 1, SOURCE_DEFAULT = 5 };

/* ---- reading a request ---- */

#define REFUSE(configs, code, ...)                                                                                     \
    ((configs)->error = (code), (void)service_fail(&(configs)->failure, WALRUS_E_INVALID, EINVAL, __VA_ARGS__))

static void take_config(const struct kafka_request *request, struct kafka_configs *configs, struct walrus_slice name,
                        int operation, struct walrus_slice value)
{
    enum kafka_config config = kafka_config_find(name);
    bool creates = request->key == KAFKA_CREATE_TOPICS;
    char text[128];
    (void)kafka_copy_string(name, text, sizeof text);
    if (operation < CONFIG_SET || operation > CONFIG_SUBTRACT) {
        REFUSE(configs, KAFKA_E_INVALID_REQUEST, "unknown operation %d for the config '%s'", operation, text);
    } else if (config == CONFIG_NONE) {
        /* As in Kafka, deleting an unknown config is no error. Tools write our own one back with all the others. */
        if (strcmp(text, RULE_NAME) == 0)
            configs->changes.names_rule |= operation == CONFIG_SET;
        else if (operation != CONFIG_DELETE)
            REFUSE(configs, KAFKA_E_INVALID_CONFIG, "walrus does not support the topic config '%s'", text);
    } else if (operation != CONFIG_DELETE && value.data == NULL) {
        REFUSE(configs, creates ? KAFKA_E_INVALID_CONFIG : KAFKA_E_INVALID_REQUEST, "the config '%s' has no value",
               text);
    } else if (configs->changes.of[config].is_named && !creates) {
        REFUSE(configs, KAFKA_E_INVALID_REQUEST, "the config '%s' is given twice", text);
    } else {
        configs->changes.of[config].is_named = true;
        configs->changes.of[config].operation = (enum kafka_config_operation)operation;
        configs->changes.of[config].value = value;
    }
}

void kafka_configs_read(struct kafka_request *request, struct kafka_configs *configs)
{
    struct kafka_reader *in = &request->in;
    *configs = (struct kafka_configs){.changes.resets_others = request->key == KAFKA_ALTER_CONFIGS};
    for (int32_t count = kafka_get_array(in); count > 0; count--) {
        struct walrus_slice name = kafka_get_string(in);
        int operation = request->key == KAFKA_INCREMENTAL_ALTER_CONFIGS ? kafka_get_i8(in) : CONFIG_SET;
        struct walrus_slice value = kafka_get_string(in);
        kafka_get_tags(in);
        if (configs->error == KAFKA_E_NONE)
            take_config(request, configs, name, operation, value);
    }
}

/* ---- the limit of a batch ---- */

enum walrus_code kafka_slot_read_limit(struct kafka_slot *slot, struct walrus_error *error)
{
    uint64_t changes = slot->client->shared->config_changes;
    if (slot->used_ms < slot->limit_until_ms && slot->config_changes == changes)
        return WALRUS_OK;
    struct walrus_topic_info info;
    struct walrus_topic_extras extras;
    struct kafka_topic_configs configs;
    /* A barrier for each partition would hold up a producer's pipeline. */
    enum walrus_code code = service_topic_info_with(slot->topic, &info, READ_NO_WAIT, error);
    if (code == WALRUS_OK && info.has_annotation)
        code = service_topic_get_extras_with(slot->topic, &extras, READ_NO_WAIT, error);
    if (code != WALRUS_OK)
        return code;
    slot->batch_bytes_max = SIZE_MAX;
    if (info.has_annotation) {
        kafka_configs_load(&configs, &info, &extras);
        slot->batch_bytes_max = (size_t)kafka_configs_number(&configs, CONFIG_MAX_MESSAGE_BYTES);
    }
    slot->config_changes = changes;
    slot->limit_until_ms = slot->used_ms + LIMIT_FRESH_MS;
    return WALRUS_OK;
}

/* ---- describing ---- */

struct description {
    struct kafka_request *request;
    struct kafka_reader keys; /* for DescribeConfigs: at the array of the names that are wanted */
    size_t count;
};

static bool is_wanted(const struct description *description, const char *name)
{
    struct kafka_reader keys = description->keys;
    int32_t count = description->request->key == KAFKA_DESCRIBE_CONFIGS ? kafka_get_array(&keys) : 0;
    bool is_found = count <= 0;
    for (; count > 0 && !is_found; count--)
        is_found = kafka_string_is(kafka_get_string(&keys), name);
    return is_found;
}

static void put_config(struct description *description, const char *name, const char *value,
                       enum kafka_config_type type, bool is_default)
{
    struct kafka_writer *out = &description->request->out;
    int16_t version = description->request->version;
    bool describes = description->request->key == KAFKA_DESCRIBE_CONFIGS;
    bool is_read_only = strcmp(name, RULE_NAME) == 0;
    if (!is_wanted(description, name))
        return;
    description->count++;
    kafka_put_text(out, name);
    kafka_put_text(out, value);
    kafka_put_bool(out, is_read_only);
    if (version == 0)
        kafka_put_bool(out, is_default);
    else
        kafka_put_i8(out, is_default ? SOURCE_DEFAULT : SOURCE_TOPIC);
    kafka_put_bool(out, false); /* sensitive */
    if (describes && version >= 1)
        kafka_put_array(out, 0); /* synonyms */
    if (describes && version >= 3) {
        kafka_put_i8(out, (int8_t)type);
        kafka_put_text(out, NULL);
    }
    kafka_put_tags(out);
}

static void put_topic_configs(struct description *description, const struct kafka_topic_configs *configs)
{
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++) {
        const struct kafka_config_row *row = &kafka_config_rows[config];
        const char *value = kafka_configs_shown(configs, config);
        put_config(description, row->name, value, row->type, configs->of[config].origin == ORIGIN_DEFAULT);
    }
    if (configs->frees_consumed)
        put_config(description, RULE_NAME, "consumed", CONFIG_TYPE_STRING, true);
}

void kafka_configs_put(struct kafka_request *request, const struct kafka_topic_configs *configs)
{
    struct description description = {.request = request};
    size_t mark = kafka_begin_length(&request->out);
    put_topic_configs(&description, configs);
    kafka_end_length(&request->out, mark, description.count);
}

uint32_t kafka_default_partitions(const struct kafka_site *site)
{
    return site->partitions != 0 ? site->partitions : 1;
}

static void put_broker_default(struct description *description, const char *name, enum kafka_config config)
{
    put_config(description, name, kafka_config_rows[config].fallback, kafka_config_rows[config].type, true);
}

static void put_broker_configs(struct description *description)
{
    char partitions[16];
    struct kafka_topic_configs fresh;
    kafka_configs_init(&fresh, description->request->site->service);
    (void)snprintf(partitions, sizeof partitions, "%u", (unsigned)kafka_default_partitions(description->request->site));
    put_config(description, "auto.create.topics.enable", "true", CONFIG_TYPE_BOOLEAN, true);
    put_broker_default(description, "log.cleanup.policy", CONFIG_CLEANUP_POLICY);
    put_config(description, "log.retention.bytes", fresh.of[CONFIG_RETENTION_BYTES].value, CONFIG_TYPE_LONG, true);
    put_config(description, "log.retention.ms", fresh.of[CONFIG_RETENTION_MS].value, CONFIG_TYPE_LONG, true);
    put_broker_default(description, "message.max.bytes", CONFIG_MAX_MESSAGE_BYTES);
    put_config(description, "min.insync.replicas", "1", CONFIG_TYPE_INT, true);
    put_config(description, "num.partitions", partitions, CONFIG_TYPE_INT, true);
}

enum walrus_code kafka_configs_of(struct service_topic *partition, struct kafka_topic_configs *configs)
{
    struct walrus_topic_info info;
    struct walrus_topic_extras extras = {0};
    enum walrus_code code = service_topic_info_current(partition, &info, NULL);
    if (code == WALRUS_OK && (info.has_annotation || info.has_size_limit))
        code = service_topic_get_extras(partition, &extras, NULL);
    if (code == WALRUS_OK)
        kafka_configs_load(configs, &info, &extras);
    return code;
}

static enum kafka_error read_configs(struct kafka_request *request, const struct kafka_topic *topic,
                                     struct kafka_topic_configs *configs)
{
    struct service_topic *first = NULL;
    enum kafka_error error = kafka_partition_open(request, topic, 0, &first);
    if (error == KAFKA_E_NONE &&
        !kafka_may(request, READ_OPERATION(QUERY_TOPIC_INFO), &(struct mutation){.topic = first}))
        error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    if (error == KAFKA_E_NONE)
        error = kafka_error_of(kafka_configs_of(first, configs));
    service_topic_close(first);
    return error;
}

static void describe_resource(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_writer *out = &request->out;
    struct kafka_topic_configs configs = {0};
    struct kafka_topic topic;
    int8_t type = kafka_get_i8(&request->in);
    struct walrus_slice name = kafka_get_string(&request->in);
    struct description description = {.request = request, .keys = request->in};
    for (int32_t keys = kafka_get_array(&request->in); keys > 0; keys--)
        (void)kafka_get_string(&request->in);
    enum kafka_error error = type == RESOURCE_BROKER ? KAFKA_E_NONE : KAFKA_E_INVALID_REQUEST;
    if (type == RESOURCE_TOPIC && !client->is_trial) {
        (void)kafka_topic_find(request, name, &topic);
        error = read_configs(request, &topic, &configs);
    }
    kafka_put_i16(out, error);
    kafka_put_text(out, error == KAFKA_E_INVALID_REQUEST ? "only topics and brokers have configs" : NULL);
    kafka_put_i8(out, type);
    kafka_put_string(out, name);
    size_t mark = kafka_begin_length(out);
    if (error == KAFKA_E_NONE && type == RESOURCE_TOPIC)
        put_topic_configs(&description, &configs);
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

/* One partition's settings after the change. */
struct plan {
    struct kafka_topic_configs configs;
    struct walrus_topic_settings settings;
    struct walrus_topic_extras extras;
};

/* A limit that is deleted gives way to the log's rule, unless the topic remembers another one. */
static void find_default_rule(struct service *service, struct kafka_topic_configs *configs)
{
    const struct kafka_default_rule *rule = &configs->default_rule;
    if (!rule->is_inherited && rule->retention.mode == WALRUS_RETAIN_AGE &&
        configs->of[CONFIG_RETENTION_MS].origin != ORIGIN_DEFAULT)
        configs->default_rule = kafka_rule_of_log(service);
}

/*
 * The extras are read first, so their version also reveals a change of the info. The client has seen partition 0, so
 * its request means the same for the others. That includes one that an older program has added without an annotation.
 */
static enum walrus_code make_plan(struct kafka_request *request, struct service_topic *topic, uint32_t index,
                                  struct kafka_configs *given, struct plan *plan)
{
    struct walrus_error *error = &given->failure;
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_get_extras(topic, &plan->extras, error);
    if (code == WALRUS_OK)
        code = service_topic_info_current(topic, &info, error);
    if (code != WALRUS_OK)
        return code;
    plan->settings = info.settings;
    if (index == 0)
        memcpy(given->first_annotation, plan->extras.annotation, sizeof given->first_annotation);
    else if (plan->extras.annotation[0] == '\0')
        memcpy(plan->extras.annotation, given->first_annotation, sizeof given->first_annotation);
    kafka_configs_load(&plan->configs, &info, &plan->extras);
    if (index == 0)
        kafka_configs_compare(&plan->configs, &given->changes);
    find_default_rule(request->site->service, &plan->configs);
    code = kafka_configs_change(&plan->configs, &given->changes, error);
    return code == WALRUS_OK ? kafka_configs_store(&plan->configs, &plan->settings, &plan->extras, error) : code;
}

static enum walrus_code apply_plan(struct kafka_request *request, struct service_topic *topic, const struct plan *plan,
                                   struct walrus_error *error)
{
    unsigned which = plan->configs.changed;
    const struct own_retention retention = {.is_own = plan->settings.retention.mode != WALRUS_RETAIN_INHERIT,
                                            .rule = plan->settings.retention,
                                            .size_limit = plan->extras.retention_bytes};
    struct retention_change freed = {0};
    if ((which & WALRUS_SET_RETENTION) != 0)
        retention_change_of_topic(&freed, request->site->service, topic, &retention);
    enum walrus_code code = service_topic_configure_with_extras(topic, &plan->settings, &plan->extras,
                                                                which | WALRUS_SET_ANNOTATION, error);
    if (code == WALRUS_OK)
        retention_change_report(&freed, service_topic_name(topic));
    /* A crash must not bring back a rule that deletes more. A replicated change is durable already. */
    return code == WALRUS_OK && !request->site->is_cluster ? service_topic_sync(topic, error) : code;
}

static enum kafka_error alter_partition(struct kafka_request *request, const struct kafka_topic *topic, uint32_t index,
                                        struct kafka_configs *given, bool only_checks)
{
    struct service_topic *opened = NULL;
    struct plan plan;
    enum walrus_code code = WALRUS_E_BUSY;
    enum kafka_error error = kafka_partition_open(request, topic, (int32_t)index, &opened);
    if (error == KAFKA_E_NONE && !kafka_may(request, MUTATION_TOPIC_CONFIGURE, &(struct mutation){.topic = opened}))
        error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    for (int attempt = 0; error == KAFKA_E_NONE && code == WALRUS_E_BUSY && attempt < CHANGE_ATTEMPTS; attempt++) {
        code = make_plan(request, opened, index, given, &plan);
        if (code == WALRUS_OK && !only_checks)
            code = apply_plan(request, opened, &plan, &given->failure);
    }
    service_topic_close(opened);
    if (error != KAFKA_E_NONE || code == WALRUS_OK) {
        given->failure.code = WALRUS_OK;
        return error;
    }
    return code == WALRUS_E_INVALID || code == WALRUS_E_VERSION ? KAFKA_E_INVALID_CONFIG : kafka_error_of(code);
}

/*
 * After an interruption, partition 0 still shows the old configs, so a tool repeats its request. Partitions that were
 * added meanwhile have copied those, and get the change afterwards.
 */
static enum kafka_error alter_topic(struct kafka_request *request, struct walrus_slice name,
                                    struct kafka_configs *given, bool only_checks)
{
    struct kafka_topic topic;
    enum kafka_error error = kafka_topic_find(request, name, &topic);
    uint32_t count = topic.partition_count;
    if (error == KAFKA_E_NONE && count > 1)
        error = alter_partition(request, &topic, 0, given, true);
    for (uint32_t left = count; error == KAFKA_E_NONE && left > 0; left--)
        error = alter_partition(request, &topic, left - 1, given, only_checks);
    if (error == KAFKA_E_NONE)
        error = kafka_topic_find(request, name, &topic);
    for (uint32_t index = count; error == KAFKA_E_NONE && index < topic.partition_count; index++)
        error = alter_partition(request, &topic, index, given, only_checks);
    return error;
}

static void alter_resource(struct kafka_client *client, struct kafka_request *request, bool only_checks)
{
    struct kafka_configs configs;
    int8_t type = kafka_get_i8(&request->in);
    struct walrus_slice name = kafka_get_string(&request->in);
    kafka_configs_read(request, &configs);
    if (type != RESOURCE_TOPIC)
        REFUSE(&configs, KAFKA_E_INVALID_CONFIG, "only the configs of a topic can change");
    enum kafka_error error = configs.error;
    if (error == KAFKA_E_NONE && !client->is_trial) {
        error = alter_topic(request, name, &configs, only_checks);
        client->shared->config_changes++;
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
