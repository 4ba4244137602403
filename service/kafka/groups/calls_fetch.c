/*
 * calls_fetch.c - OffsetFetch. A consumer that is wrongly told "no offset" skips or repeats entries. So the answer
 * comes from one current listing of the group's cursors, is matched by name without a lookup, and any failure is an
 * error.
 */
#include <stdio.h>
#include <stdlib.h>

#include "service/core/broker.h"
#include "service/kafka/groups/calls.h"
#include "service/kafka/wire/topics.h"

struct row {
    int64_t offset;
    const char *text;
    bool is_listed;      /* these three are set only for a request for all topics */
    size_t topic_length; /* of the start of `file` that names Kafka's topic */
    int32_t partition;
    char file[];
};

struct listing {
    struct buffer memory;
    struct row **rows; /* by file */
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
        row->text = memcpy(row->file + file_size, offset->text, text_size);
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

static int compare_files(const void *left, const void *right)
{
    return strcmp((*(struct row *const *)left)->file, (*(struct row *const *)right)->file);
}

static int compare_with_file(const void *file, const void *row)
{
    return strcmp(file, (*(struct row *const *)row)->file);
}

static enum kafka_error list_offsets(struct kafka_groups *groups, const struct kafka_request *request,
                                     struct walrus_slice name, struct listing *listing)
{
    struct visit visit;
    struct walrus_error failure;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_READ);
    if (error != KAFKA_E_NONE)
        return error;
    pthread_rwlock_wrlock(&visit.entry->turn);
    enum walrus_code code = visit_fence(&visit, &failure);
    if (code == WALRUS_OK)
        code = service_offsets_list(groups->site->service, visit.entry->name, NULL, add_row, listing, &failure);
    pthread_rwlock_unlock(&visit.entry->turn);
    error = listing->memory.failed ? KAFKA_E_COORDINATOR_NOT_AVAILABLE : visit_error(&visit, code, &failure);
    visit_end(&visit);
    if (listing->count > 0)
        qsort(listing->rows, listing->count, sizeof(struct row *), compare_files);
    return error;
}

static void free_listing(struct listing *listing)
{
    for (size_t i = 0; i < listing->count; i++)
        free(listing->rows[i]);
    buffer_free(&listing->memory);
}

static bool may_see(const struct kafka_request *request, const struct row *row)
{
    return kafka_may(request, READ_OPERATION(QUERY_LIST), &(struct mutation){.name = row->file});
}

static void put_partition(struct kafka_request *request, int32_t index, const struct row *row, enum kafka_error error)
{
    struct kafka_writer *out = &request->out;
    kafka_put_i32(out, index);
    kafka_put_i64(out, row != NULL ? row->offset : -1);
    if (request->version >= 5)
        kafka_put_i32(out, -1); /* the leader's epoch */
    kafka_put_text(out, row != NULL ? row->text : "");
    put_error(request, error);
    kafka_put_tags(out);
}

/* ---- the partitions that the request names ----------------------------------------------------------------------- */

static const struct row *find_file(const struct listing *listing, const char *file)
{
    struct row **found = listing->count > 0
                             ? bsearch(file, listing->rows, listing->count, sizeof(struct row *), compare_with_file)
                             : NULL;
    return found != NULL ? *found : NULL;
}

/* A name is a file or a directory, so at most one of the two forms has a cursor. */
static const struct row *find_partition(const struct listing *listing, const char *topic, int32_t index)
{
    char file[WALRUS_NAME_MAX + 16];
    const struct row *row = index == 0 ? find_file(listing, topic) : NULL;
    (void)snprintf(file, sizeof file, "%s/%d", topic, (int)index);
    return row != NULL ? row : find_file(listing, file);
}

static void put_named(struct kafka_request *request, struct kafka_reader *in, int32_t topics,
                      const struct listing *listing, enum kafka_error error)
{
    char topic[WALRUS_NAME_MAX + 1];
    kafka_put_array(&request->out, topics);
    for (; topics > 0; topics--) {
        struct walrus_slice name = not_null(kafka_get_string(in));
        bool is_usable = error == KAFKA_E_NONE && kafka_copy_string(name, topic, sizeof topic);
        int32_t count = get_count(in);
        kafka_put_string(&request->out, name);
        kafka_put_array(&request->out, count);
        for (; count > 0; count--) {
            int32_t index = kafka_get_i32(in);
            const struct row *row = is_usable ? find_partition(listing, topic, index) : NULL;
            if (row != NULL && !may_see(request, row))
                put_partition(request, index, NULL, KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
            else
                put_partition(request, index, row, error);
        }
        kafka_get_tags(in);
        kafka_put_tags(&request->out);
    }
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

static enum kafka_error put_all(struct kafka_request *request, struct listing *listing, enum kafka_error error)
{
    struct row **rows = listing->rows;
    size_t count = 0;
    size_t topics = 0;
    for (size_t i = 0; i < listing->count && error == KAFKA_E_NONE; i++) {
        enum kafka_error found =
            kafka_partition_of(request->site->service, rows[i]->file, &rows[i]->topic_length, &rows[i]->partition);
        if (found != KAFKA_E_NONE && found != KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION)
            error = KAFKA_E_COORDINATOR_NOT_AVAILABLE;
        rows[i]->is_listed = found == KAFKA_E_NONE && may_see(request, rows[i]);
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

/* ---- the request ------------------------------------------------------------------------------------------------- */

static void answer_group(struct kafka_groups *groups, struct kafka_request *request, struct kafka_reader *in)
{
    struct listing listing = {0};
    struct walrus_slice name = not_null(kafka_get_string(in));
    int32_t topics = kafka_get_array(in);
    enum kafka_error error = list_offsets(groups, request, name, &listing);
    if (request->version >= 8)
        kafka_put_string(&request->out, name);
    if (topics >= 0)
        put_named(request, in, topics, &listing, error);
    else
        error = put_all(request, &listing, error);
    if (request->version >= 2)
        put_error(request, error);
    if (request->version >= 8) {
        kafka_get_tags(in);
        kafka_put_tags(&request->out);
    }
    free_listing(&listing);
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
