#include "network/kafka/server/topic_admin.h"

#include <errno.h>
#include <string.h>

#include "service/partitions/partitions.h"
#include "service/core/broker.h"
#include "network/remote/gateway/access.h"

#define BY_DEFAULT (-1) /* as a number of partitions or replicas */
#define TO_THE_END (-1)

static enum kafka_error refuse(struct walrus_error *failure, enum kafka_error error, const char *sentence)
{
    (void)service_fail(failure, WALRUS_E_INVALID, EINVAL, "%s", sentence);
    return error;
}

static enum kafka_error refuse_count(struct walrus_error *failure)
{
    (void)service_fail(failure, WALRUS_E_INVALID, EINVAL, "a topic has 1 to %u partitions", PARTITIONS_MAX);
    return KAFKA_E_INVALID_PARTITIONS;
}

static enum kafka_error check(const struct kafka_request *request, unsigned operation, struct mutation *arguments,
                              struct walrus_error *failure)
{
    return kafka_error_of(access_check(request->site->service, request->user, operation, arguments, failure));
}

static void put_outcome(struct kafka_request *request, enum kafka_error error, const struct walrus_error *failure,
                        bool has_message)
{
    kafka_put_i16(&request->out, error);
    if (has_message)
        kafka_put_text(&request->out, error != KAFKA_E_NONE && failure->code != WALRUS_OK ? failure->message : NULL);
}

/* ---- CreateTopics ---- */

bool kafka_topic_is_internal(const char *name)
{
    return strcmp(name, "__consumer_offsets") == 0 || strcmp(name, "__transaction_state") == 0;
}

/* Everything that is known before the topic is created. This fills in the settings and the extras. */
static enum kafka_error prepare(const struct kafka_request *request, const struct kafka_topic_configs *configs,
                                struct mutation *create, struct walrus_topic_extras *extras,
                                struct walrus_error *failure)
{
    if (kafka_topic_is_internal(create->name))
        return refuse(failure, KAFKA_E_INVALID_TOPIC,
                      "walrus does not have Kafka's internal topics; use ListGroups and OffsetFetch for offsets");
    create->has_settings = true;
    walrus_topic_settings_init(&create->settings);
    if (kafka_configs_store(configs, &create->settings, extras, failure) != WALRUS_OK)
        return KAFKA_E_INVALID_CONFIG;
    create->has_extras = extras->annotation[0] != '\0';
    create->retention_bytes = extras->retention_bytes;
    create->annotation = extras->annotation;
    return check(request, MUTATION_TOPIC_CREATE, create, failure);
}

static enum walrus_code create_partitions(struct service *service, const struct mutation *create, uint32_t partitions,
                                          const struct walrus_topic_extras *extras, struct walrus_error *failure)
{
    struct topic_template template;
    topic_template_from_settings(&template, &create->settings, extras);
    if (partitions > 1)
        return partitions_create_from(service, create->name, partitions, &template, failure);
    return service_topic_create(service, create->name, WALRUS_CREATE_PARENTS, &template, failure);
}

enum kafka_error kafka_topic_create(const struct kafka_request *request, const char *name, uint32_t partitions,
                                    struct kafka_topic_configs *configs, struct walrus_error *failure)
{
    struct service *service = request->site->service;
    struct mutation create = {.name = name};
    struct walrus_topic_extras extras = {0};
    struct kafka_topic_configs defaults;
    if (configs == NULL) {
        kafka_configs_init(&defaults, service);
        configs = &defaults;
    }
    enum kafka_error error = prepare(request, configs, &create, &extras, failure);
    if (error != KAFKA_E_NONE)
        return error;
    enum walrus_code code = access_create_parents(service, request->user, name, failure);
    if (code == WALRUS_OK)
        code = create_partitions(service, &create, partitions, create.has_extras ? &extras : NULL, failure);
    return code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE ? KAFKA_E_INVALID_TOPIC : kafka_error_of(code);
}

static enum kafka_error create_topic(struct kafka_client *client, struct kafka_request *request,
                                     struct walrus_slice name, int32_t partitions, struct kafka_topic_configs *configs,
                                     struct kafka_topic *topic, struct walrus_error *failure)
{
    if (partitions < 1 || partitions > (int32_t)PARTITIONS_MAX)
        return refuse_count(failure);
    enum kafka_error error = kafka_topic_find(request, name, topic);
    if (error == KAFKA_E_INVALID_TOPIC)
        return refuse(failure, error, "the name is invalid, or belongs to a directory or a partition");
    /* For a directory, partitions_create_from() decides, because it also finishes an interrupted creation. */
    if (error == KAFKA_E_NONE && (client->only_validates || !topic->is_directory || partitions == 1))
        return refuse(failure, KAFKA_E_TOPIC_ALREADY_EXISTS, "the topic already exists");
    if (error != KAFKA_E_NONE && error != KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION)
        return error;
    if (client->only_validates)
        return prepare(request, configs, &(struct mutation){.name = topic->name}, &(struct walrus_topic_extras){0},
                       failure);
    error = kafka_topic_create(request, topic->name, (uint32_t)partitions, configs, failure);
    if (error == KAFKA_E_NONE)
        (void)kafka_topic_find(request, name, topic);
    return error;
}

/* The cluster decides where a topic's copies are, so the replication factor and the assignments have no effect. */
static void create_one(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    struct kafka_topic topic = {0};
    struct kafka_configs configs;
    struct kafka_topic_configs wanted;
    struct walrus_slice name = kafka_echo_string(request);
    int32_t partitions = kafka_get_i32(in);
    int16_t replicas = kafka_get_i16(in);
    int32_t assignments = kafka_get_array(in);
    for (int32_t i = 0; i < assignments; i++) {
        (void)kafka_get_i32(in);
        kafka_skip_numbers(in);
        kafka_get_tags(in);
    }
    kafka_configs_read(request, &configs);
    kafka_configs_init(&wanted, request->site->service);
    if (configs.error == KAFKA_E_NONE && kafka_configs_change(&wanted, &configs.changes, &configs.failure) != WALRUS_OK)
        configs.error = KAFKA_E_INVALID_CONFIG;
    if (partitions == BY_DEFAULT)
        partitions = assignments > 0 ? assignments : (int32_t)kafka_default_partitions(request->site);
    enum kafka_error error = configs.error;
    if (replicas < 1 && replicas != BY_DEFAULT)
        error = refuse(&configs.failure, KAFKA_E_INVALID_REPLICATION_FACTOR, "the replication factor must be positive");
    if (error == KAFKA_E_NONE && !client->is_trial)
        error = create_topic(client, request, name, partitions, &wanted, &topic, &configs.failure);
    if (error == KAFKA_E_INVALID_CONFIG && !client->is_trial)
        kafka_log_refusal(request, "%s", configs.failure.message);
    if (request->version >= 7) {
        kafka_topic_identify(request->site, &topic);
        kafka_put_raw(&request->out, topic.uuid, KAFKA_UUID_BYTES);
    }
    put_outcome(request, error, &configs.failure, request->version >= 1);
    if (request->version >= 5) {
        kafka_put_i32(&request->out, error == KAFKA_E_NONE ? partitions : -1);
        kafka_put_i16(&request->out, error == KAFKA_E_NONE ? 1 : -1);
        if (error == KAFKA_E_NONE && !client->is_trial)
            kafka_configs_put(request, &wanted);
        else
            kafka_put_array(&request->out, 0);
    }
    kafka_echo_tags(request);
}

void kafka_create_topics(struct kafka_client *client, struct kafka_request *request)
{
    if (request->version >= 2)
        kafka_put_i32(&request->out, 0);
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--)
        create_one(client, request);
    (void)kafka_get_i32(&request->in); /* the timeout */
    client->only_validates = request->version >= 1 && kafka_get_bool(&request->in);
    kafka_echo_tags(request);
}

/* ---- DeleteTopics ---- */

/* As `rm` does, this leaves the topic to undo. */
static enum kafka_error delete_topic(struct kafka_request *request, const struct kafka_topic *topic,
                                     struct walrus_error *failure)
{
    char first[WALRUS_NAME_MAX + 1];
    bool is_restorable = false;
    enum kafka_error error = kafka_partition_name(topic, 0, first);
    if (error == KAFKA_E_NONE)
        error = check(request, MUTATION_TOPIC_UNLINK, &(struct mutation){.name = topic->name}, failure);
    if (error == KAFKA_E_NONE && topic->is_directory)
        error = check(request, MUTATION_TOPIC_UNLINK, &(struct mutation){.name = first}, failure);
    if (error == KAFKA_E_NONE)
        error = kafka_error_of(partitions_unlink(request->site->service, topic->name, &is_restorable, failure));
    return error;
}

/* From version 6 on, a topic without a name is given by its uuid. */
static void delete_one(struct kafka_client *client, struct kafka_request *request)
{
    struct walrus_error failure = {0};
    struct kafka_topic topic = {0};
    struct walrus_slice name = kafka_get_string(&request->in);
    const uint8_t *uuid = request->version >= 6 ? kafka_get_uuid(&request->in) : NULL;
    if (request->version >= 6)
        kafka_get_tags(&request->in);
    request->in.wire.failed |= name.data == NULL && uuid == NULL;
    if (client->is_trial)
        return;
    if (name.data != NULL || uuid == NULL) {
        (void)kafka_topic_find(request, name, &topic);
        kafka_topic_identify(request->site, &topic);
    } else if (kafka_topic_find_uuid(request, uuid, &topic) == KAFKA_E_NONE) {
        name = (struct walrus_slice){topic.name, strlen(topic.name)};
    }
    enum kafka_error error = delete_topic(request, &topic, &failure);
    kafka_put_string(&request->out, name);
    if (request->version >= 6)
        kafka_put_raw(&request->out, topic.uuid, KAFKA_UUID_BYTES);
    put_outcome(request, error, &failure, request->version >= 5);
    kafka_put_tags(&request->out);
}

void kafka_delete_topics(struct kafka_client *client, struct kafka_request *request)
{
    if (request->version >= 1)
        kafka_put_i32(&request->out, 0);
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--)
        delete_one(client, request);
    (void)kafka_get_i32(&request->in); /* the timeout */
    kafka_echo_tags(request);
}

/* ---- CreatePartitions ---- */

static enum kafka_error grow_topic(struct kafka_client *client, struct kafka_request *request, struct walrus_slice name,
                                   int32_t count, struct walrus_error *failure)
{
    struct kafka_topic topic;
    enum kafka_error error = kafka_topic_find(request, name, &topic);
    if (error == KAFKA_E_NONE)
        error = check(request, MUTATION_PARTITIONS_GROW, &(struct mutation){.name = topic.name}, failure);
    if (error != KAFKA_E_NONE)
        return error;
    if (count > (int32_t)PARTITIONS_MAX)
        return refuse_count(failure);
    if (count <= (int32_t)topic.partition_count)
        return refuse(failure, KAFKA_E_INVALID_PARTITIONS, "the topic already has that many partitions, or more");
    if (client->only_validates)
        return KAFKA_E_NONE;
    enum walrus_code code = partitions_grow(request->site->service, topic.name, (uint32_t)count, failure);
    return code == WALRUS_E_VERSION ? KAFKA_E_INVALID_PARTITIONS : kafka_error_of(code);
}

void kafka_create_partitions(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    kafka_put_i32(&request->out, 0);
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--) {
        struct walrus_error failure = {0};
        struct walrus_slice name = kafka_echo_string(request);
        int32_t count = kafka_get_i32(in);
        for (int32_t assignments = kafka_get_array(in); assignments > 0; assignments--) {
            kafka_skip_numbers(in);
            kafka_get_tags(in);
        }
        put_outcome(request, client->is_trial ? KAFKA_E_NONE : grow_topic(client, request, name, count, &failure),
                    &failure, true);
        kafka_echo_tags(request);
    }
    (void)kafka_get_i32(in); /* the timeout */
    client->only_validates = kafka_get_bool(in);
    kafka_echo_tags(request);
}

/* ---- DeleteRecords ---- */

static enum kafka_error trim(struct kafka_request *request, struct service_topic *topic, int64_t offset, int64_t *first)
{
    struct walrus_topic_info info;
    struct kafka_topic_configs configs;
    if (!kafka_may(request, MUTATION_TOPIC_TRIM, &(struct mutation){.topic = topic}))
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    if (offset < TO_THE_END)
        return KAFKA_E_OFFSET_OUT_OF_RANGE;
    enum walrus_code code = kafka_configs_of(topic, &configs);
    if (code == WALRUS_OK)
        code = service_topic_info_current(topic, &info, NULL);
    if (code != WALRUS_OK)
        return kafka_error_of(code);
    if (kafka_configs_keep_everything(&configs))
        return KAFKA_E_POLICY_VIOLATION;
    uint64_t sequence = offset == TO_THE_END ? info.next_sequence : (uint64_t)offset;
    code = service_topic_trim(topic, sequence, NULL);
    if (code == WALRUS_OK)
        *first = (int64_t)(sequence > info.first_sequence ? sequence : info.first_sequence);
    return kafka_error_of(code);
}

void kafka_delete_records(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_topic topic = {.error = KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION};
    kafka_put_i32(&request->out, 0);
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--) {
        struct walrus_slice name = kafka_echo_string(request);
        if (!client->is_trial)
            (void)kafka_topic_find(request, name, &topic);
        for (int32_t partitions = kafka_echo_array(request); partitions > 0; partitions--) {
            struct service_topic *opened = NULL;
            int32_t partition = kafka_get_i32(&request->in);
            int64_t offset = kafka_get_i64(&request->in);
            int64_t first = -1;
            enum kafka_error error = kafka_partition_open(request, &topic, partition, &opened);
            if (error == KAFKA_E_NONE)
                error = trim(request, opened, offset, &first);
            service_topic_close(opened);
            kafka_put_i32(&request->out, partition);
            kafka_put_i64(&request->out, first);
            kafka_put_i16(&request->out, error);
            kafka_echo_tags(request);
        }
        kafka_echo_tags(request);
    }
    (void)kafka_get_i32(&request->in); /* the timeout */
    kafka_echo_tags(request);
}
