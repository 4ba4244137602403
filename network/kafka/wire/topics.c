#include "network/kafka/wire/topics.h"

#include <stdio.h>

#include "service/base/own_topic.h"
#include "service/partitions/partitions.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "network/kafka/wire/topic_ids.h"
#include "network/tcp/utf8.h"

static void describe(const struct walrus_node *node, struct kafka_topic *topic)
{
    topic->is_directory = node->kind == WALRUS_NODE_NAMESPACE;
    topic->partition_count = topic->is_directory ? node->partitions : 1;
    topic->error = topic->partition_count > 0 ? KAFKA_E_NONE : KAFKA_E_INVALID_TOPIC;
    topic->id = node->id;
    topic_id_of_node(node, topic->uuid);
}

enum kafka_error kafka_partition_of(struct service *service, const char *name, size_t *length, int32_t *partition,
                                    enum read_mode mode)
{
    char directory[WALRUS_NAME_MAX + 1];
    struct walrus_node node = {0};
    size_t directory_length = 0;
    uint32_t index = 0;
    *length = strlen(name);
    *partition = 0;
    if (!partitions_parse_name(name, &directory_length, &index))
        return KAFKA_E_NONE;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)directory_length, name);
    enum walrus_code code = service_lookup_with(service, directory, &node, mode, NULL);
    if (code == WALRUS_OK && index < node.partitions) {
        *length = directory_length;
        *partition = (int32_t)index;
    }
    return kafka_error_of(code);
}

/* With READ_FRESH this is service_lookup_current(). Another mode passes no barrier on this node's own copies. */
static enum walrus_code look_up(struct service *service, const char *name, struct walrus_node *node,
                                enum read_mode mode)
{
    struct query lookup = {QUERY_LOOKUP_CURRENT, .name = name, .row = node};
    enum walrus_code code = service_query(service, &lookup, mode, NULL);
    node->name = NULL; /* it may point into a reply */
    return code;
}

static bool is_current(struct service *service)
{
    return service_lookup_current(service, "", &(struct walrus_node){0}, NULL) == WALRUS_OK;
}

/* The other partitions go on while the shard of a topic's directory is unavailable. A copy has another id. */
static void find_copy(struct service *service, struct kafka_topic *topic, enum read_mode mode)
{
    struct walrus_node node = {0};
    if (look_up(service, "", &node, mode) != WALRUS_OK)
        return;
    if (service_lookup_with(service, topic->name, &node, mode, NULL) != WALRUS_OK || node.partitions == 0)
        return;
    describe(&node, topic);
    memset(topic->uuid, 0, sizeof topic->uuid);
    topic->is_copy = true;
}

static enum kafka_error find(struct service *service, struct walrus_slice name, struct kafka_topic *topic,
                             enum read_mode mode)
{
    struct walrus_node node = {0};
    size_t length = 0;
    int32_t partition = 0;
    *topic = (struct kafka_topic){.error = KAFKA_E_INVALID_TOPIC};
    if (!kafka_copy_string(name, topic->name, sizeof topic->name) || !walrus_name_is_valid(topic->name))
        return topic->error;
    enum walrus_code code = look_up(service, topic->name, &node, mode);
    topic->error = kafka_error_of(code);
    if (code == WALRUS_OK)
        topic->error = kafka_partition_of(service, topic->name, &length, &partition, mode);
    /* A partition's file is no topic of its own. Otherwise its offsets would have two names. */
    if (topic->error == KAFKA_E_NONE && length != name.length)
        topic->error = KAFKA_E_INVALID_TOPIC;
    if (topic->error == KAFKA_E_NONE)
        describe(&node, topic);
    else if (code == WALRUS_E_TIMED_OUT || code == WALRUS_E_IO)
        find_copy(service, topic, mode);
    return topic->error;
}

enum kafka_error kafka_topic_find(const struct kafka_request *request, struct walrus_slice name,
                                  struct kafka_topic *topic)
{
    return find(request->site->service, name, topic, READ_FRESH);
}

enum kafka_error kafka_topic_find_with(const struct kafka_request *request, struct walrus_slice name,
                                       struct kafka_topic *topic, enum read_mode mode)
{
    return find(request->site->service, name, topic, mode);
}

bool kafka_topic_is_unavailable(const struct kafka_site *site, const char *name)
{
    struct kafka_topic topic;
    return kafka_error_may_pass(find(site->service, (struct walrus_slice){name, strlen(name)}, &topic, READ_FRESH));
}

void kafka_topic_identify(const struct kafka_site *site, struct kafka_topic *topic)
{
    if (topic->error != KAFKA_E_NONE || !topic->is_directory || topic->is_copy)
        return;
    struct topic_ids ids = topic_ids_of_directory(site->service, site->id_cache, topic->name, topic->uuid);
    memcpy(topic->uuid, ids.shown, KAFKA_UUID_BYTES);
    memcpy(topic->other_uuid, ids.other, KAFKA_UUID_BYTES);
}

bool kafka_topic_is_known_as(const struct kafka_topic *topic, const uint8_t *uuid)
{
    if (topic->error != KAFKA_E_NONE || topic_id_is_zero(uuid))
        return false;
    return memcmp(topic->uuid, uuid, KAFKA_UUID_BYTES) == 0 || memcmp(topic->other_uuid, uuid, KAFKA_UUID_BYTES) == 0;
}

static enum kafka_error check_partition(const struct kafka_topic *topic, int32_t partition)
{
    if (topic->error != KAFKA_E_NONE)
        return topic->error;
    if ((uint32_t)partition < topic->partition_count)
        return KAFKA_E_NONE;
    return topic->is_copy ? KAFKA_E_REQUEST_TIMED_OUT : KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
}

static struct partitions partitions_of(struct service *service, const struct kafka_topic *topic)
{
    return (struct partitions){
        .service = service, .name = topic->name, .count = topic->partition_count, .is_directory = topic->is_directory};
}

enum kafka_error kafka_partition_name(const struct kafka_topic *topic, int32_t partition,
                                      char name[WALRUS_NAME_MAX + 1])
{
    const struct partitions partitions = partitions_of(NULL, topic);
    enum kafka_error error = check_partition(topic, partition);
    if (error == KAFKA_E_NONE)
        (void)partitions_name(&partitions, (uint32_t)partition, name);
    return error;
}

/* The search for the topic has had a barrier, so most opens need no further one. */
enum kafka_error kafka_partition_open(const struct kafka_request *request, const struct kafka_topic *topic,
                                      int32_t partition, struct service_topic **opened)
{
    const struct partitions partitions = partitions_of(request->site->service, topic);
    struct walrus_error error;
    char name[WALRUS_NAME_MAX + 1];
    enum kafka_error refusal = kafka_partition_name(topic, partition, name);
    if (refusal != KAFKA_E_NONE)
        return refusal;
    enum walrus_code code = service_topic_open_with(partitions.service, name, 0, NULL, opened, READ_STALE, &error);
    /* A producer finishes a creation that was interrupted. */
    bool creates = topic->is_directory && request->key == KAFKA_PRODUCE &&
                   kafka_may(request, MUTATION_TOPIC_CREATE, &(struct mutation){.name = topic->name});
    if (code != WALRUS_OK)
        code = partitions_open(&partitions, (uint32_t)partition, creates ? WALRUS_CREATE : 0, opened, &error);
    return kafka_error_of(code);
}

struct listing {
    kafka_topic_visitor *visit;
    void *context;
    bool wants_uuids;
    char parent[WALRUS_NAME_MAX + 1];
    struct buffer queue;       /* the namespaces to list, each with a NUL */
    struct buffer bare;        /* likewise, the names that came without their facts, from a shard that is unavailable */
    struct buffer directories; /* for each partitioned topic: its struct walrus_node, and its name with a NUL */
};

static int list_node(const struct walrus_node *node, void *context)
{
    struct listing *listing = context;
    struct kafka_topic topic = {0};
    int length = snprintf(topic.name, sizeof topic.name, "%s%s%s", listing->parent,
                          listing->parent[0] != '\0' ? "/" : "", node->name);
    /* Some clients fail on a whole reply if one name in it is not UTF-8. */
    if (length >= (int)sizeof topic.name ||
        utf8_valid_prefix((const uint8_t *)topic.name, (size_t)length) < (size_t)length)
        return 0;
    if (node->kind == WALRUS_NODE_TOPIC && is_own_topic(topic.name))
        return 0;
    describe(node, &topic);
    if (node->kind == WALRUS_NODE_TOPIC && node->created_ns == 0) {
        buffer_append(&listing->bare, topic.name, (size_t)length + 1);
    } else if (topic.error != KAFKA_E_NONE) {
        buffer_append(&listing->queue, topic.name, (size_t)length + 1);
    } else if (topic.is_directory && listing->wants_uuids) {
        buffer_append(&listing->directories, node, sizeof *node);
        buffer_append(&listing->directories, topic.name, (size_t)length + 1);
    } else {
        listing->visit(&topic, listing->context);
    }
    return 0;
}

/* A directory's uuid may need another node, for which the visitor of a listing must not wait. */
static void visit_directories(const struct kafka_site *site, const struct listing *listing)
{
    for (size_t at = 0; at < listing->directories.length;) {
        struct kafka_topic topic = {0};
        struct walrus_node node;
        memcpy(&node, listing->directories.bytes + at, sizeof node);
        (void)snprintf(topic.name, sizeof topic.name, "%s", listing->directories.chars + at + sizeof node);
        at += sizeof node + strlen(topic.name) + 1;
        describe(&node, &topic);
        kafka_topic_identify(site, &topic);
        listing->visit(&topic, listing->context);
    }
}

enum kafka_error kafka_topics_list(const struct kafka_site *site, bool wants_uuids, kafka_topic_visitor *visit,
                                   void *context)
{
    struct service *service = site->service;
    struct listing listing = {.visit = visit, .context = context, .wants_uuids = wants_uuids};
    enum walrus_code code = WALRUS_OK;
    buffer_append(&listing.queue, "", 1);
    for (size_t at = 0; code == WALRUS_OK && at < listing.queue.length; at += strlen(listing.parent) + 1) {
        (void)snprintf(listing.parent, sizeof listing.parent, "%s", listing.queue.chars + at);
        code = service_list(service, listing.parent, list_node, &listing, NULL);
        if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE)
            code = WALRUS_OK; /* it was removed meanwhile */
    }
    for (size_t at = 0, length = 0; code == WALRUS_OK && at < listing.bare.length; at += length + 1) {
        struct kafka_topic topic;
        length = strlen(listing.bare.chars + at);
        if (find(service, (struct walrus_slice){listing.bare.chars + at, length}, &topic, READ_FRESH) != KAFKA_E_NONE)
            topic.error = KAFKA_E_REQUEST_TIMED_OUT;
        if (wants_uuids)
            kafka_topic_identify(site, &topic);
        visit(&topic, context);
    }
    if (listing.queue.failed || listing.bare.failed || listing.directories.failed)
        code = WALRUS_E_NO_MEMORY;
    if (code == WALRUS_OK)
        visit_directories(site, &listing);
    buffer_free(&listing.directories);
    buffer_free(&listing.bare);
    buffer_free(&listing.queue);
    return kafka_error_of(code);
}

bool kafka_topic_has_uuid(const struct kafka_topic *topic)
{
    return topic->error == KAFKA_E_NONE && !topic_id_is_zero(topic->uuid);
}

static void copy_if_same_uuid(const struct kafka_topic *topic, void *context)
{
    struct kafka_topic *wanted = context;
    if (wanted->error == KAFKA_E_NONE)
        return;
    if (kafka_topic_is_known_as(topic, wanted->uuid))
        *wanted = *topic;
    else if (!kafka_topic_has_uuid(topic))
        wanted->error = KAFKA_E_REQUEST_TIMED_OUT;
}

enum kafka_error kafka_topic_find_uuid(const struct kafka_request *request, const uint8_t *uuid,
                                       struct kafka_topic *topic)
{
    *topic = (struct kafka_topic){.error = KAFKA_E_UNKNOWN_TOPIC_ID};
    memcpy(topic->uuid, uuid, KAFKA_UUID_BYTES);
    if (kafka_may(request, READ_OPERATION(QUERY_LIST), &(struct mutation){0}) &&
        kafka_topics_list(request->site, true, copy_if_same_uuid, topic) != KAFKA_E_NONE)
        topic->error = KAFKA_E_REQUEST_TIMED_OUT;
    if (topic->error == KAFKA_E_UNKNOWN_TOPIC_ID && !is_current(request->site->service))
        topic->error = KAFKA_E_REQUEST_TIMED_OUT;
    return topic->error;
}
