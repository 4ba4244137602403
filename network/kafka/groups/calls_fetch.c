/*
 * calls_fetch.c - OffsetFetch. A consumer that is wrongly told "no offset" skips or repeats entries. So every read here
 * is current, and any failure is an error that clients retry.
 */
#include <stdlib.h>

#include "service/core/broker.h"
#include "network/kafka/groups/calls.h"
#include "network/kafka/groups/offset_text.h"
#include "network/kafka/wire/topics.h"
#include "network/remote/router/router.h"

struct row {
    int64_t offset;
    struct walrus_slice metadata;
    bool is_listed;      /* these three are set only for a request for all topics */
    size_t topic_length; /* of the start of `file` that names Kafka's topic */
    int32_t partition;
    char file[];
};

struct listing {
    struct buffer memory;
    struct row **rows;
    size_t count;
};

static int add_row(const struct service_offset *offset, void *context)
{
    struct listing *listing = context;
    size_t file_size = strlen(offset->topic) + 1;
    size_t text_size = strlen(offset->text) + 1;
    struct row *row = malloc(sizeof *row + file_size + text_size);
    if (row != NULL) {
        *row = (struct row){.offset = offset->offset};
        memcpy(row->file, offset->topic, file_size);
        row->metadata = offset_text_decode(memcpy(row->file + file_size, offset->text, text_size));
        buffer_append(&listing->memory, &row, sizeof(struct row *));
    }
    if (row == NULL || listing->memory.failed) {
        free(row);
        listing->memory.failed = true;
        return 1;
    }
    listing->rows = (struct row **)(void *)listing->memory.bytes;
    listing->count++;
    return 0;
}

static void free_listing(struct listing *listing)
{
    for (size_t i = 0; i < listing->count; i++)
        free(listing->rows[i]);
    buffer_free(&listing->memory);
}

static bool may_see(const struct kafka_request *request, const char *file)
{
    return kafka_may(request, READ_OPERATION(QUERY_LIST), &(struct mutation){.name = file});
}

/*
 * The Java client acts on the group's error. But librdkafka gives a partition up after that error, until its next
 * rebalance, unless the partition has this code.
 */
static enum kafka_error for_partition(const struct kafka_request *request, enum kafka_error error)
{
    bool may_pass = error == KAFKA_E_NOT_COORDINATOR || error == KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    if (may_pass && request->version >= 7)
        return KAFKA_E_UNSTABLE_OFFSET_COMMIT;
    return kafka_error_for(KAFKA_OFFSET_FETCH, error);
}

/*
 * If its assignment has changed since the request, librdkafka does not retry UNSTABLE_OFFSET_COMMIT. It starts at the
 * offset beside the error. With -1 it would apply auto.offset.reset. With its own RD_KAFKA_OFFSET_STORED it asks again.
 */
static int64_t missing_offset(enum kafka_error error)
{
    return error == KAFKA_E_UNSTABLE_OFFSET_COMMIT ? -1000 : -1;
}

static void put_partition(struct kafka_request *request, int32_t index, const struct row *row, enum kafka_error error)
{
    struct kafka_writer *out = &request->out;
    error = for_partition(request, error);
    kafka_put_i32(out, index);
    kafka_put_i64(out, row != NULL ? row->offset : missing_offset(error));
    if (request->version >= 5)
        kafka_put_i32(out, -1); /* the leader's epoch */
    kafka_put_string(out, row != NULL ? row->metadata : slice_of_text(""));
    put_error(request, error);
    kafka_put_tags(out);
}

/* ---- the partitions that the request names ----------------------------------------------------------------------- */

struct reading {
    struct visit *visit;
    enum kafka_error error; /* of the group; once it is set, nothing more is read */
    bool is_fenced[SHARDS_MAX + 1];
};

/*
 * After the fence, the shard takes no commit of a former coordinator. The fence also follows every commit of this node
 * that has timed out. So no commit that the caller's answer lacks can arrive later.
 */
static enum walrus_code fence(struct reading *reading, struct service_topic *topic, struct walrus_error *error)
{
    bool *is_fenced = &reading->is_fenced[service_topic_shard(topic)];
    if (*is_fenced || reading->visit->epoch == 0)
        return WALRUS_OK;
    *is_fenced = true;
    return service_offsets_fence(topic, reading->visit->epoch, error);
}

/* Finds no row for a partition that does not exist. Returns the partition's own error. */
static enum kafka_error read_partition(struct reading *reading, const struct kafka_topic *topic, int32_t index,
                                       struct listing *found)
{
    const struct kafka_request *request = reading->visit->request;
    struct service *service = request->site->service;
    char file[WALRUS_NAME_MAX + 1];
    struct walrus_error failure;
    struct walrus_node node;
    struct service_topic *opened = NULL;
    enum kafka_error error = kafka_partition_name(topic, index, file);
    if (error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_E_INVALID_TOPIC)
        return KAFKA_E_NONE;
    if (error == KAFKA_E_NONE && !may_see(request, file))
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    if (error == KAFKA_E_NONE)
        error = kafka_partition_open(request, topic, index, &opened);
    if (error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION &&
        service_lookup_current(service, file, &node, NULL) == WALRUS_E_NOT_FOUND)
        return KAFKA_E_NONE;
    if (error != KAFKA_E_NONE)
        return reading->error = KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    enum walrus_code code = fence(reading, opened, &failure);
    if (code == WALRUS_OK)
        code = service_offsets_list(service, reading->visit->entry->name, opened, add_row, found, &failure);
    service_topic_close(opened);
    reading->error =
        found->memory.failed ? KAFKA_E_COORDINATOR_NOT_AVAILABLE : visit_error(reading->visit, code, &failure);
    return reading->error;
}

static enum kafka_error put_topics(struct visit *visit, struct kafka_request *request, struct kafka_reader *in,
                                   int32_t topics, enum kafka_error error)
{
    struct reading reading = {.visit = visit, .error = error};
    struct kafka_topic topic = {0};
    kafka_put_array(&request->out, topics);
    for (; topics > 0 && !request->out.buffer->failed; topics--) {
        struct walrus_slice name = not_null(kafka_get_string(in));
        int32_t count = get_count(in);
        if (reading.error == KAFKA_E_NONE)
            (void)kafka_topic_find(request, name, &topic);
        kafka_put_string(&request->out, name);
        kafka_put_array(&request->out, count);
        for (; count > 0; count--) {
            struct listing found = {0};
            int32_t index = kafka_get_i32(in);
            error = reading.error != KAFKA_E_NONE ? reading.error : read_partition(&reading, &topic, index, &found);
            put_partition(request, index, error == KAFKA_E_NONE && found.count > 0 ? found.rows[0] : NULL, error);
            free_listing(&found);
        }
        kafka_get_tags(in);
        kafka_put_tags(&request->out);
    }
    return reading.error;
}

/* An error of the group also refuses the partitions that were read before it. Otherwise librdkafka may give them up. */
static enum kafka_error put_named(struct visit *visit, struct kafka_request *request, struct kafka_reader *in,
                                  int32_t topics, enum kafka_error error)
{
    struct kafka_reader again = *in;
    size_t start = request->out.buffer->length;
    enum kafka_error outcome = put_topics(visit, request, in, topics, error);
    if (outcome != error) {
        request->out.buffer->length = start;
        (void)put_topics(visit, request, &again, topics, outcome);
    }
    return outcome;
}

/* ---- all partitions ---------------------------------------------------------------------------------------------- */

static int compare_topics(const struct row *a, const struct row *b)
{
    int order = memcmp(a->file, b->file, a->topic_length < b->topic_length ? a->topic_length : b->topic_length);
    return order != 0 ? order : (a->topic_length > b->topic_length) - (a->topic_length < b->topic_length);
}

/* The rows that are not listed go last. */
static int compare_partitions(const void *left, const void *right)
{
    const struct row *a = *(struct row *const *)left;
    const struct row *b = *(struct row *const *)right;
    int order = a->is_listed != b->is_listed ? b->is_listed - a->is_listed : compare_topics(a, b);
    return order != 0 ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

static enum kafka_error put_rows(struct kafka_request *request, struct listing *listing, enum kafka_error error)
{
    struct row **rows = listing->rows;
    size_t count = 0;
    size_t topics = 0;
    for (size_t i = 0; i < listing->count && error == KAFKA_E_NONE; i++) {
        enum kafka_error found = kafka_partition_of(request->site->service, rows[i]->file, &rows[i]->topic_length,
                                                    &rows[i]->partition, READ_FRESH);
        if (found != KAFKA_E_NONE && found != KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION)
            error = KAFKA_E_COORDINATOR_NOT_AVAILABLE;
        rows[i]->is_listed = found == KAFKA_E_NONE && is_utf8(rows[i]->file) && may_see(request, rows[i]->file);
        count += rows[i]->is_listed;
    }
    if (error != KAFKA_E_NONE)
        count = 0;
    if (count > 0)
        qsort(rows, listing->count, sizeof(struct row *), compare_partitions);
    size_t mark = kafka_begin_length(&request->out);
    for (size_t i = 0, end = 0; i < count; topics++) {
        for (end = i + 1; end < count && compare_topics(rows[i], rows[end]) == 0;)
            end++;
        kafka_put_string(&request->out, (struct walrus_slice){rows[i]->file, rows[i]->topic_length});
        kafka_put_array(&request->out, (int32_t)(end - i));
        for (; i < end; i++)
            put_partition(request, rows[i]->partition, rows[i], KAFKA_E_NONE);
        kafka_put_tags(&request->out);
    }
    kafka_end_length(&request->out, mark, topics);
    return error;
}

/* For tools that look at a group. A consumer names its partitions, so this needs no fence. */
static enum kafka_error put_all(struct visit *visit, struct kafka_request *request, enum kafka_error error)
{
    struct listing listing = {0};
    struct walrus_error failure;
    if (error == KAFKA_E_NONE) {
        enum walrus_code code =
            service_offsets_list(request->site->service, visit->entry->name, NULL, add_row, &listing, &failure);
        error = listing.memory.failed ? KAFKA_E_COORDINATOR_NOT_AVAILABLE : visit_error(visit, code, &failure);
    }
    error = put_rows(request, &listing, error);
    free_listing(&listing);
    return error;
}

/* ---- the request ------------------------------------------------------------------------------------------------- */

static void answer_group(struct kafka_groups *groups, struct kafka_request *request, struct kafka_reader *in)
{
    struct visit visit;
    struct walrus_slice name = not_null(kafka_get_string(in));
    int32_t topics = kafka_get_array(in);
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_READ);
    bool has_visit = error == KAFKA_E_NONE;
    if (has_visit) { /* waits for the commits that the group has accepted */
        pthread_rwlock_wrlock(&visit.entry->turn);
        pthread_rwlock_unlock(&visit.entry->turn);
    }
    if (request->version >= 8)
        kafka_put_string(&request->out, name);
    error = topics >= 0 ? put_named(&visit, request, in, topics, error) : put_all(&visit, request, error);
    if (has_visit)
        visit_end(&visit);
    if (request->version >= 2)
        put_error(request, kafka_error_for(KAFKA_OFFSET_FETCH, error));
    if (request->version >= 8) {
        kafka_get_tags(in);
        kafka_put_tags(&request->out);
    }
}

static void skip_group(struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    (void)kafka_get_string(in);
    for (int32_t topics = get_count(in); topics > 0; topics--) {
        (void)kafka_get_string(in);
        (void)wire_take(&in->wire, (uint64_t)get_count(in) * sizeof(int32_t));
        kafka_get_tags(in);
    }
    if (request->version >= 8)
        kafka_get_tags(in);
}

void handle_offset_fetch(struct kafka_groups *groups, struct kafka_request *request)
{
    int32_t count = request->version >= 8 ? get_count(&request->in) : 1;
    struct kafka_reader asked = request->in;
    for (int32_t i = 0; i < count; i++)
        skip_group(request);
    if (request->version >= 7)
        (void)kafka_get_bool(&request->in); /* without transactions, every offset is stable */
    if (!kafka_end_request(request))
        return;
    put_throttle_time(request, 3);
    if (request->version >= 8)
        kafka_put_array(&request->out, count);
    for (; count > 0 && !request->out.buffer->failed; count--)
        answer_group(groups, request, &asked);
    kafka_put_tags(&request->out);
}
