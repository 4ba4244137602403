/*
 * log_dirs.c - Metadata shows the leader of a partition as its only replica. So a broker reports the partitions that it
 * leads, and a tool that adds up all brokers counts each once.
 */
#include "network/kafka/server/log_dirs.h"

#include "network/kafka/server/metadata.h"

#define DIRECTORY_NAME "/walrus" /* clients need not know the path of the data directory */

struct report {
    struct kafka_request *request;
    struct kafka_leaders leaders;
    size_t topic_count;
};

/* False if the client may not see the partition, or if its shard does not answer. */
static bool put_partition(struct kafka_request *request, const struct kafka_topic *topic, uint32_t index)
{
    struct service_topic *opened = NULL;
    struct walrus_topic_info info;
    bool is_known = kafka_partition_open(request, topic, (int32_t)index, &opened) == KAFKA_E_NONE &&
                    kafka_may(request, READ_OPERATION(QUERY_TOPIC_INFO), &(struct mutation){.topic = opened}) &&
                    service_topic_info_with(opened, &info, READ_STALE, NULL) == WALRUS_OK;
    service_topic_close(opened);
    if (!is_known)
        return false;
    kafka_put_i32(&request->out, (int32_t)index);
    kafka_put_i64(&request->out, (int64_t)info.block_bytes);
    kafka_put_i64(&request->out, 0);      /* its lag */
    kafka_put_bool(&request->out, false); /* it is not being moved */
    kafka_put_tags(&request->out);
    return true;
}

/* `is_wanted` has an element for each partition, or is NULL for all. A topic without any to report is left out. */
static void put_topic(struct report *report, struct walrus_slice name, const bool *is_wanted)
{
    struct kafka_request *request = report->request;
    struct kafka_writer *out = &request->out;
    struct kafka_topic topic;
    uint8_t chosen[WALRUS_PARTITIONS_MAX];
    size_t start = out->buffer->length;
    size_t count = 0;
    if (out->buffer->failed || kafka_topic_find(request, name, &topic) != KAFKA_E_NONE)
        return;
    kafka_leaders_choose(&report->leaders, &topic, chosen);
    kafka_put_string(out, name);
    size_t mark = kafka_begin_length(out);
    for (uint32_t index = 0; index < topic.partition_count; index++) {
        bool is_led = report->leaders.ids[chosen[index]] == (uint64_t)request->site->self.id;
        if (is_led && (is_wanted == NULL || is_wanted[index]))
            count += put_partition(request, &topic, index);
    }
    kafka_end_length(out, mark, count);
    kafka_put_tags(out);
    if (count == 0)
        out->buffer->length = start;
    else
        report->topic_count++;
}

static void collect_name(const struct kafka_topic *topic, void *context)
{
    if (topic->error == KAFKA_E_NONE)
        buffer_append(context, topic->name, strlen(topic->name) + 1);
}

static void put_all_topics(struct report *report)
{
    struct buffer names = {0};
    if (kafka_topics_list(report->request->site, false, collect_name, &names) != KAFKA_E_NONE || names.failed)
        report->request->out.buffer->failed = true; /* a part of the list would say that the rest does not exist */
    for (size_t at = 0, length = 0; at < names.length; at += length + 1) {
        length = strlen(names.chars + at);
        put_topic(report, (struct walrus_slice){names.chars + at, length}, NULL);
    }
    buffer_free(&names);
}

static void put_named_topics(struct report *report, struct kafka_reader *in, int32_t count)
{
    for (; count > 0; count--) {
        bool is_wanted[WALRUS_PARTITIONS_MAX] = {0};
        struct walrus_slice name = kafka_get_string(in);
        for (int32_t partitions = kafka_get_array(in); partitions > 0; partitions--) {
            uint32_t index = (uint32_t)kafka_get_i32(in);
            if (index < WALRUS_PARTITIONS_MAX)
                is_wanted[index] = true;
        }
        kafka_get_tags(in);
        put_topic(report, name, is_wanted);
    }
}

static void put_space(struct kafka_request *request)
{
    struct service_space space;
    bool is_known = service_space_info_with(request->site->service, &space, READ_STALE, NULL) == WALRUS_OK &&
                    space.total_bytes != 0;
    kafka_put_i64(&request->out, is_known ? (int64_t)space.total_bytes : -1);
    kafka_put_i64(&request->out, is_known ? (int64_t)space.free_bytes : -1);
}

/* A `count` of -1 asks for all topics. */
static void put_directory(struct kafka_request *request, struct kafka_reader *topics, int32_t count)
{
    struct kafka_writer *out = &request->out;
    struct report report = {.request = request};
    if (!kafka_find_leaders(request, &report.leaders)) {
        out->buffer->failed = true;
        return;
    }
    kafka_put_i16(out, KAFKA_E_NONE);
    kafka_put_text(out, DIRECTORY_NAME);
    size_t mark = kafka_begin_length(out);
    if (count < 0)
        put_all_topics(&report);
    else
        put_named_topics(&report, topics, count);
    kafka_end_length(out, mark, report.topic_count);
    if (request->version >= 4)
        put_space(request);
    kafka_put_tags(out);
}

void kafka_describe_log_dirs(struct kafka_client *client, struct kafka_request *request)
{
    int32_t count = kafka_get_array(&request->in);
    struct kafka_reader topics = request->in;
    for (int32_t i = 0; i < count; i++) {
        (void)kafka_get_string(&request->in);
        kafka_skip_numbers(&request->in);
        kafka_get_tags(&request->in);
    }
    if (!kafka_end_request(request) || client->is_trial)
        return;
    bool may_list = kafka_may(request, READ_OPERATION(QUERY_LIST), &(struct mutation){0});
    kafka_put_i32(&request->out, 0);
    if (request->version >= 3)
        kafka_put_i16(&request->out, may_list ? KAFKA_E_NONE : KAFKA_E_CLUSTER_AUTHORIZATION_FAILED);
    kafka_put_array(&request->out, may_list ? 1 : 0); /* before version 3, clients take no directory for a refusal */
    if (may_list)
        put_directory(request, &topics, count);
    kafka_put_tags(&request->out);
}
