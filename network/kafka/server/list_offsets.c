/* list_offsets.c - ListOffsets finds the ends of a partition, or a record by its time. */
#include "service/core/broker.h"
#include "network/kafka/server/fetch.h"
#include "network/kafka/wire/topics.h"

enum { TIME_LATEST = -1, TIME_LARGEST = -3, TIME_LATEST_TIERED = -5, TIME_PENDING_UPLOAD = -6 };

/* A first search may take longer than the client waits. The index keeps what was read, so a retry gets further. */
static bool goes_on(void *context)
{
    struct kafka_client *client = context;
    client->entries_bytes =
        client->entries.buffer_capacity + client->entries.items_capacity * sizeof(struct walrus_entry);
    return kafka_wait(&client->waiter, 0) != KAFKA_CANCELLED && !client->shared->is_stopping &&
           kafka_client_await_room(client);
}

static enum walrus_code find_offset(struct kafka_client *client, struct service_topic *topic, int64_t time_ms,
                                    struct timed_offset *found, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info_current(topic, &info, error);
    if (code != WALRUS_OK)
        return code;
    if (time_ms == TIME_LATEST_TIERED || time_ms == TIME_PENDING_UPLOAD) /* nothing is in remote storage */
        return WALRUS_OK;
    if (time_ms < 0 && time_ms != TIME_LARGEST) {
        found->offset = (int64_t)(time_ms == TIME_LATEST ? info.next_sequence : info.first_sequence);
        return WALRUS_OK;
    }
    const struct time_search search = {topic, &info, &client->entries, goes_on, client};
    code = time_index_find(&client->shared->times, &search, time_ms < 0 ? TIME_INDEX_LARGEST : time_ms, found, error);
    kafka_client_shrink(client);
    return code;
}

static void list_partition(struct kafka_client *client, struct kafka_request *request, const struct kafka_topic *topic)
{
    struct kafka_writer *out = &request->out;
    struct timed_offset found = {-1, -1};
    struct service_topic *opened = NULL;
    struct walrus_error failure;
    int32_t partition = kafka_get_i32(&request->in);
    if (request->version >= 4)
        (void)kafka_get_i32(&request->in); /* the leader's epoch */
    int64_t time_ms = kafka_get_i64(&request->in);
    if (request->version == 0)
        (void)kafka_get_i32(&request->in); /* how many offsets */
    enum kafka_error error = kafka_partition_open(request, topic, partition, &opened);
    if (error == KAFKA_E_NONE &&
        !kafka_may(request, READ_OPERATION(QUERY_SEEK_TIME), &(struct mutation){.topic = opened}))
        error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    if (error == KAFKA_E_NONE)
        error = kafka_error_of_read(request, find_offset(client, opened, time_ms, &found, &failure), &failure);
    service_topic_close(opened);
    kafka_put_i32(out, partition);
    kafka_put_i16(out, kafka_error_for(KAFKA_LIST_OFFSETS, error));
    if (request->version == 0)
        kafka_put_array(out, found.offset >= 0);
    else
        kafka_put_i64(out, found.time_ms);
    if (request->version > 0 || found.offset >= 0)
        kafka_put_i64(out, found.offset);
    if (request->version >= 4)
        kafka_put_i32(out, -1);
    kafka_echo_tags(request);
}

void kafka_list_offsets(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_topic topic = {.error = KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION};
    (void)kafka_get_i32(&request->in); /* the replica */
    if (request->version >= 2) {
        (void)kafka_get_i8(&request->in); /* the isolation level */
        kafka_put_i32(&request->out, 0);
    }
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--) {
        struct walrus_slice name = kafka_echo_string(request);
        if (!client->is_trial)
            (void)kafka_topic_find(request, name, &topic);
        for (int32_t partitions = kafka_echo_array(request); partitions > 0; partitions--)
            list_partition(client, request, &topic);
        kafka_echo_tags(request);
    }
    kafka_echo_tags(request);
}
