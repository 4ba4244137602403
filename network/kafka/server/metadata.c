/* metadata.c - Metadata and DescribeCluster: the live brokers, and the topics with their leaders. */
#include "network/kafka/server/metadata.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/core/broker.h"
#include "network/kafka/groups/brokers.h"
#include "network/kafka/server/leaders.h"
#include "network/kafka/server/topic_admin.h"

#define NO_OPERATIONS INT32_MIN /* the list of authorized operations is not given */
#define PORTABLE_NAME_MAX 249
#define PORTABLE_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* Kafka's operations as bits. */
enum {
    MAY_READ = 1 << 3,
    MAY_WRITE = 1 << 4,
    MAY_CREATE = 1 << 5,
    MAY_DELETE = 1 << 6,
    MAY_ALTER = 1 << 7,
    MAY_DESCRIBE = 1 << 8,
    MAY_DESCRIBE_CONFIGS = 1 << 10,
    MAY_ALTER_CONFIGS = 1 << 11,
    MAY_WRITE_IDEMPOTENTLY = 1 << 12
};

struct metadata {
    struct kafka_request *request;
    struct kafka_groups *groups;
    bool wants_topic_operations;
    size_t topic_count;
    size_t broker_count;
    struct kafka_broker brokers[KAFKA_BROKERS_MAX + 1];
    struct kafka_leaders leaders;
};

/* A node that is cut off would name itself as the only broker, and the client would forget the others. */
static bool find_brokers(struct metadata *metadata)
{
    const struct kafka_site *site = metadata->request->site;
    struct walrus_error error;
    struct walrus_node root;
    size_t own = 0;
    if (site->is_cluster && service_lookup_current(site->service, "", &root, &error) != WALRUS_OK) {
        kafka_log_refusal(metadata->request, "%s", error.message);
        return false;
    }
    metadata->broker_count = site->is_cluster ? kafka_brokers_list(site->service, metadata->brokers) : 0;
    while (own < metadata->broker_count && metadata->brokers[own].id != site->self.id)
        own++;
    metadata->brokers[own] = site->self;
    metadata->broker_count += own == metadata->broker_count;
    kafka_leaders_init(&metadata->leaders, site, metadata->brokers, metadata->broker_count);
    return true;
}

bool kafka_find_leaders(struct kafka_request *request, struct kafka_leaders *leaders)
{
    struct metadata metadata = {.request = request};
    bool is_found = find_brokers(&metadata);
    *leaders = metadata.leaders;
    return is_found;
}

static void put_brokers(const struct metadata *metadata, bool has_racks)
{
    struct kafka_writer *out = &metadata->request->out;
    kafka_put_array(out, (int32_t)metadata->broker_count);
    for (size_t i = 0; i < metadata->broker_count; i++) {
        kafka_put_i32(out, metadata->brokers[i].id);
        kafka_put_text(out, metadata->brokers[i].host);
        kafka_put_i32(out, metadata->brokers[i].port);
        if (has_racks)
            kafka_put_text(out, NULL);
        kafka_put_tags(out);
    }
}

/* Kafka's ids have 22 characters, and librdkafka fails on a very short reply. */
static void put_cluster_id(const struct kafka_client *client, struct kafka_writer *out)
{
    char text[24];
    (void)snprintf(text, sizeof text, "walrus%016" PRIx64, client->shared->config.cluster_id);
    kafka_put_text(out, text);
}

/* These follow from the credential's rights. A topic's mode may allow less. */
static void put_operations(struct kafka_request *request, bool is_wanted, bool of_topic)
{
    unsigned rights = request->user->rights;
    int32_t bits = MAY_DESCRIBE | MAY_DESCRIBE_CONFIGS;
    if ((rights & RIGHT_WRITE) != 0)
        bits |= MAY_CREATE | (of_topic ? MAY_WRITE : MAY_WRITE_IDEMPOTENTLY);
    if (of_topic && (rights & RIGHT_READ) != 0)
        bits |= MAY_READ;
    if (of_topic && (rights & RIGHT_ADMIN) != 0)
        bits |= MAY_DELETE | MAY_ALTER | MAY_ALTER_CONFIGS;
    kafka_put_i32(&request->out, is_wanted ? bits : NO_OPERATIONS);
}

static void put_topic(struct metadata *metadata, struct walrus_slice name, const struct kafka_topic *topic)
{
    struct kafka_writer *out = &metadata->request->out;
    int16_t version = metadata->request->version;
    uint32_t count = topic->error == KAFKA_E_NONE ? topic->partition_count : 0;
    kafka_put_i16(out, kafka_error_may_pass(topic->error) ? KAFKA_E_LEADER_NOT_AVAILABLE : topic->error);
    kafka_put_string(out, name);
    if (version >= 10)
        kafka_put_raw(out, topic->uuid, KAFKA_UUID_BYTES);
    if (version >= 1)
        kafka_put_bool(out, kafka_topic_is_internal(topic->name));
    uint8_t chosen[WALRUS_PARTITIONS_MAX];
    if (count > 0)
        kafka_leaders_choose(&metadata->leaders, topic, chosen);
    kafka_put_array(out, (int32_t)count);
    for (uint32_t i = 0; i < count && !out->buffer->failed; i++) {
        int32_t leader = (int32_t)metadata->leaders.ids[chosen[i]];
        kafka_put_i16(out, KAFKA_E_NONE);
        kafka_put_i32(out, (int32_t)i);
        kafka_put_i32(out, leader);
        if (version >= 7)
            kafka_put_i32(out, -1);            /* the leader's epoch */
        for (int list = 0; list < 2; list++) { /* the replicas, and those in sync */
            kafka_put_array(out, 1);
            kafka_put_i32(out, leader);
        }
        if (version >= 5)
            kafka_put_array(out, 0); /* offline replicas */
        kafka_put_tags(out);
    }
    if (version >= 8)
        put_operations(metadata->request, metadata->wants_topic_operations, true);
    kafka_put_tags(out);
    metadata->topic_count++;
}

static void put_listed(const struct kafka_topic *topic, void *context)
{
    put_topic(context, (struct walrus_slice){topic->name, strlen(topic->name)}, topic);
}

static bool may_list(const struct kafka_request *request)
{
    return kafka_may(request, READ_OPERATION(QUERY_LIST), &(struct mutation){0});
}

static void put_by_uuid(struct metadata *metadata, const uint8_t *uuid)
{
    struct kafka_request *request = metadata->request;
    struct kafka_topic topic;
    (void)kafka_topic_find_uuid(request, uuid, &topic);
    bool has_name = topic.name[0] != '\0' || request->version < 12;
    put_topic(metadata, (struct walrus_slice){has_name ? topic.name : NULL, strlen(topic.name)}, &topic);
}

/* A credential with a directory can create no name without it, so only the rest must be portable. */
static const char *name_in_own_directory(const struct credential *credential, const char *name)
{
    const size_t length = strlen(credential->into);
    const bool is_inside = length > 0 && strncmp(name, credential->into, length) == 0 && name[length] == '/';
    return is_inside ? name + length + 1 : name;
}

/* The topic stays unknown, not invalid, because a consumer may wait until it is created in another way. */
static bool check_portable(const struct kafka_request *request, const char *name)
{
    const char *rest = name_in_own_directory(request->user, name);
    if (strlen(name) <= PORTABLE_NAME_MAX && strspn(rest, PORTABLE_CHARACTERS) == strlen(rest))
        return true;
    kafka_log_refusal(request,
                      "topic '%s' does not exist, and is not created on demand; that needs a name of at most %d "
                      "letters, digits, '.', '_' and '-'",
                      name, PORTABLE_NAME_MAX);
    return false;
}

static void put_by_name(struct metadata *metadata, struct walrus_slice name, bool creates)
{
    struct kafka_request *request = metadata->request;
    struct kafka_topic topic;
    struct walrus_error failure;
    /* A failed creation is not noted. The client has not seen that topic before, so it notices when it appears. */
    if (kafka_error_may_pass(kafka_topic_find(request, name, &topic)))
        kafka_groups_note_missed(metadata->groups, topic.name);
    if (topic.error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION && creates && check_portable(request, topic.name)) {
        uint32_t partitions = kafka_default_partitions(request->site);
        enum kafka_error error = kafka_topic_create(request, topic.name, partitions, NULL, &failure);
        if (error == KAFKA_E_NONE || error == KAFKA_E_TOPIC_ALREADY_EXISTS) {
            (void)kafka_topic_find(request, name, &topic);
        } else if ((request->user->rights & RIGHT_WRITE) != 0) { /* a reader waits for the topic instead */
            kafka_log_refusal(request, "%s", failure.message);
            topic.error = error;
        }
    }
    if (topic.error != KAFKA_E_INVALID_TOPIC &&
        !kafka_may(request, READ_OPERATION(QUERY_LOOKUP), &(struct mutation){.name = topic.name}))
        topic = (struct kafka_topic){.error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED};
    if (request->version >= 10)
        kafka_topic_identify(request->site, &topic);
    put_topic(metadata, name, &topic);
}

static struct walrus_slice get_topic(struct kafka_reader *in, int16_t version, const uint8_t **uuid)
{
    *uuid = version >= 10 ? kafka_get_uuid(in) : NULL;
    struct walrus_slice name = kafka_get_string(in);
    in->wire.failed |= name.data == NULL && *uuid == NULL;
    kafka_get_tags(in);
    return name;
}

static void put_topics(struct metadata *metadata, struct kafka_reader topics, int32_t count, bool creates)
{
    struct kafka_request *request = metadata->request;
    const uint8_t *uuid = NULL;
    size_t mark = kafka_begin_length(&request->out);
    if ((count < 0 || (count == 0 && request->version == 0)) && may_list(request) &&
        kafka_topics_list(request->site, request->version >= 10, put_listed, metadata) != KAFKA_E_NONE)
        request->out.buffer->failed = true; /* a part of the list would say that the rest does not exist */
    for (; count > 0 && !request->out.buffer->failed; count--) {
        struct walrus_slice name = get_topic(&topics, request->version, &uuid);
        if (name.length == 0 && uuid != NULL && wire_load64(uuid + 8) != 0)
            put_by_uuid(metadata, uuid);
        else
            put_by_name(metadata, name.data != NULL ? name : (struct walrus_slice){"", 0}, creates);
    }
    kafka_end_length(&request->out, mark, metadata->topic_count);
}

void kafka_metadata(struct kafka_client *client, struct kafka_request *request)
{
    struct metadata metadata = {.request = request, .groups = client->shared->groups};
    struct kafka_writer *out = &request->out;
    const uint8_t *uuid = NULL;
    int32_t count = kafka_get_array(&request->in);
    const struct kafka_reader topics = request->in;
    for (int32_t i = 0; i < count; i++)
        (void)get_topic(&request->in, request->version, &uuid);
    bool creates = request->version < 4 || kafka_get_bool(&request->in);
    bool has_cluster_operations = request->version >= 8 && request->version <= 10;
    bool wants_operations = has_cluster_operations && kafka_get_bool(&request->in);
    metadata.wants_topic_operations = request->version >= 8 && kafka_get_bool(&request->in);
    if (!kafka_end_request(request) || client->is_trial)
        return;
    out->buffer->failed |= !find_brokers(&metadata);
    if (request->version >= 3)
        kafka_put_i32(out, 0);
    put_brokers(&metadata, request->version >= 1);
    if (request->version >= 2)
        put_cluster_id(client, out);
    if (request->version >= 1)
        kafka_put_i32(out, request->site->self.id); /* the controller */
    if (!out->buffer->failed)
        put_topics(&metadata, topics, count, creates);
    if (has_cluster_operations)
        put_operations(request, wants_operations, false);
    kafka_put_tags(out);
}

void kafka_describe_cluster(struct kafka_client *client, struct kafka_request *request)
{
    struct metadata metadata = {.request = request};
    struct kafka_writer *out = &request->out;
    bool wants_operations = kafka_get_bool(&request->in);
    if (!kafka_end_request(request) || client->is_trial)
        return;
    out->buffer->failed |= !find_brokers(&metadata);
    kafka_put_i32(out, 0);
    kafka_put_i16(out, KAFKA_E_NONE);
    kafka_put_text(out, NULL);
    put_cluster_id(client, out);
    kafka_put_i32(out, request->site->self.id);
    put_brokers(&metadata, true);
    put_operations(request, wants_operations, false);
    kafka_put_tags(out);
}
