/*
 * mutation_codec.c - the bytes of a mutation in a cluster's Raft log.
 *
 * The node that is asked encodes the mutation, and every node decodes and applies it, also nodes of other versions and
 * after a restart. So the bytes of a mutation never change, and the decoder accepts fields that the kind does not use.
 * A version, kind or field from a newer program gives WALRUS_E_VERSION. Any other bad input gives WALRUS_E_INVALID.
 */
#include "service/core/mutation_codec.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* ---- the fields -------------------------------------------------------------------------------------------------- */

struct number_field {
    uint16_t offset;
    uint8_t bytes; /* 1 is a bool */
};

#define NUMBER(field)                                                                                                  \
    {                                                                                                                  \
        offsetof(struct mutation, field), sizeof(((struct mutation *)NULL)->field)                                     \
    }

/* The position in this table is part of the encoding: add new fields at the end. */
static const struct number_field numbers[] = {
    NUMBER(session),
    NUMBER(serial),
    NUMBER(stamp.time_ns),
    NUMBER(count),
    NUMBER(flags),
    NUMBER(holder.session),
    NUMBER(holder.number),
    NUMBER(sequence),
    NUMBER(lease_ms),
    NUMBER(limits.max_bytes),
    NUMBER(limits.max_entries),
    NUMBER(limits.count_delimiters),
    NUMBER(has_consistency),
    NUMBER(consistency.mode),
    NUMBER(consistency.interval_entries),
    NUMBER(has_settings),
    NUMBER(settings.attributes.mode),
    NUMBER(settings.attributes.uid),
    NUMBER(settings.attributes.gid),
    NUMBER(settings.sync.mode),
    NUMBER(settings.sync.interval_ms),
    NUMBER(settings.framing),
    NUMBER(settings.retention.mode),
    NUMBER(settings.retention.limit),
    NUMBER(id),
    NUMBER(stamp.first_id),
    NUMBER(stamp.uid),
    NUMBER(stamp.gid),
    NUMBER(undo.time_ms),
    NUMBER(undo.bytes),
    NUMBER(has_queue),
    NUMBER(max_deliveries),
    NUMBER(delay_ms),
    NUMBER(has_metadata),
    NUMBER(partitions),
    NUMBER(has_producer),
    NUMBER(producer.id),
    NUMBER(producer.epoch),
    NUMBER(producer.first_number),
    NUMBER(ticket),
    NUMBER(has_extras),
    NUMBER(retention_bytes),
    NUMBER(extras_version),
    NUMBER(worker_pid),
    NUMBER(has_detail),
    NUMBER(has_choice),
    NUMBER(keeps_keys),
    NUMBER(namespace_ns),
};

#define NUMBER_COUNT (sizeof numbers / sizeof numbers[0])

/* The set of fields that are present: these bits, then one for each number that is not 0. */
enum { HAS_TOPIC = 1 << 0, HAS_NAME = 1 << 1, HAS_OTHER_NAME = 1 << 2, FIRST_NUMBER_BIT = 3 };

_Static_assert(FIRST_NUMBER_BIT + NUMBER_COUNT < 64, "the set of fields is one word");

static uint64_t load_number(const struct mutation *mutation, const struct number_field *field)
{
    if (field->offset == offsetof(struct mutation, flags))
        return mutation->flags & ~mutation_haste_flags(mutation);
    return row_load_number((const char *)mutation + field->offset, field->bytes);
}

/* ---- encoding ---------------------------------------------------------------------------------------------------- */

/* Without bytes, the buffer only counts. */
static void put_bytes(struct buffer *output, const void *data, size_t length)
{
    if (output->bytes != NULL)
        buffer_append(output, data, length);
    else
        output->length += length;
}

static void put_number(struct buffer *output, uint64_t number)
{
    if (output->bytes != NULL)
        wire_put_varint(output, number);
    else
        output->length += (size_t)(70 - __builtin_clzll(number | 1)) / 7;
}

static void put_text(struct buffer *output, const char *text)
{
    put_bytes(output, text, strlen(text) + 1);
}

static void put_topic(struct buffer *output, const struct service_topic *topic)
{
    put_number(output, topic->id);
    put_text(output, topic->name);
}

static void put_payload(struct buffer *output, const void *data, size_t length)
{
    put_number(output, length);
    put_bytes(output, data, length);
}

static void put_batch(struct buffer *output, const struct service_batch_entry *batch, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        bool names_topic = i == 0 || batch[i].topic != batch[i - 1].topic;
        put_number(output, names_topic);
        if (names_topic)
            put_topic(output, batch[i].topic);
        put_payload(output, batch[i].data, batch[i].length);
    }
}

static size_t put_mutation(const struct mutation *mutation, void *bytes)
{
    struct buffer output = {.bytes = bytes, .capacity = SIZE_MAX}; /* the caller has made room */
    uint64_t values[NUMBER_COUNT];
    uint64_t present = (mutation->topic != NULL ? HAS_TOPIC : 0) | (mutation->name != NULL ? HAS_NAME : 0) |
                       (mutation->other_name != NULL ? HAS_OTHER_NAME : 0);
    for (size_t i = 0; i < NUMBER_COUNT; i++) {
        values[i] = load_number(mutation, &numbers[i]);
        present |= (uint64_t)(values[i] != 0) << (FIRST_NUMBER_BIT + i);
    }
    put_number(&output, MUTATION_VERSION);
    put_number(&output, mutation->kind);
    put_number(&output, present);
    if (mutation->topic != NULL)
        put_topic(&output, mutation->topic);
    if (mutation->name != NULL)
        put_text(&output, mutation->name);
    if (mutation->other_name != NULL)
        put_text(&output, mutation->other_name);
    for (size_t i = 0; i < NUMBER_COUNT; i++) {
        if (values[i] != 0)
            put_number(&output, values[i]);
    }
    if (mutation->has_extras)
        put_text(&output, mutation->annotation);
    if (mutation->worker_pid != 0)
        put_text(&output, mutation->worker_machine);
    if (mutation->has_detail)
        put_text(&output, mutation->detail);
    if (mutation->has_choice)
        put_text(&output, mutation->choice);
    if ((operation_of(mutation->kind)->fields & FIELD_ENTRIES) != 0) {
        for (uint64_t i = 0; i < mutation->count; i++)
            put_payload(&output, mutation->slices[i].data, mutation->slices[i].length);
    } else if ((operation_of(mutation->kind)->fields & FIELD_BATCH) != 0) {
        put_batch(&output, mutation->batch, mutation->count);
    }
    for (uint64_t i = 0; mutation->has_metadata && i < mutation->count; i++)
        put_payload(&output, mutation->metadata[i].data, mutation->metadata[i].length);
    return output.length;
}

size_t mutation_encoded_size(const struct mutation *mutation)
{
    assert(mutation_check(mutation, NULL) == WALRUS_OK); /* no replica could decode it, and it stays in the log */
    return put_mutation(mutation, NULL);
}

size_t mutation_encode(const struct mutation *mutation, void *bytes)
{
    return put_mutation(mutation, bytes);
}

/* ---- decoding ---------------------------------------------------------------------------------------------------- */

static const char *get_text(struct wire_reader *input)
{
    const uint8_t *end = input->left > 0 ? memchr(input->at, '\0', input->left) : NULL;
    const char *text = (const char *)wire_take(input, end != NULL ? (uint64_t)(end - input->at) + 1 : UINT64_MAX);
    return text != NULL ? text : "";
}

static void get_topic(struct wire_reader *input, struct service_topic *topic)
{
    uint64_t id = wire_varint(input);
    *topic = (struct service_topic){.id = id, .name = get_text(input)};
}

static struct walrus_slice get_payload(struct wire_reader *input)
{
    uint64_t length = wire_varint(input);
    const void *data = wire_take(input, length);
    return (struct walrus_slice){.data = data, .length = data != NULL ? (size_t)length : 0};
}

/* False without memory, as the next. */
static bool get_slices(struct wire_reader *input, struct decoded_mutation *decoded, size_t count)
{
    struct walrus_slice *slices = &decoded->only_slice;
    if (count > 1) {
        slices = decoded->storage = calloc(count, sizeof *slices);
        if (slices == NULL)
            return false;
    }
    for (size_t i = 0; i < count; i++)
        slices[i] = get_payload(input);
    decoded->mutation.slices = slices;
    return true;
}

static bool get_batch(struct wire_reader *input, struct decoded_mutation *decoded, size_t count)
{
    struct service_batch_entry *batch = calloc(count, sizeof *batch + sizeof(struct service_topic));
    if (batch == NULL)
        return false;
    struct service_topic *free_topic = (struct service_topic *)(batch + count);
    struct service_topic *topic = NULL;
    for (size_t i = 0; i < count; i++) {
        uint64_t names_topic = wire_varint(input);
        if (names_topic == 1) {
            topic = free_topic++;
            get_topic(input, topic);
        } else if (names_topic != 0) {
            input->failed = true;
        }
        struct walrus_slice payload = get_payload(input);
        batch[i] = (struct service_batch_entry){.topic = topic, .data = payload.data, .length = payload.length};
    }
    decoded->storage = batch;
    decoded->mutation.batch = batch;
    return true;
}

static bool get_metadata(struct wire_reader *input, struct decoded_mutation *decoded, size_t count)
{
    decoded->mutation.metadata = decoded->metadata = calloc(count, sizeof *decoded->metadata);
    for (size_t i = 0; decoded->metadata != NULL && i < count; i++)
        decoded->metadata[i] = get_payload(input);
    return decoded->metadata != NULL;
}

static bool get_entries(struct wire_reader *input, struct decoded_mutation *decoded)
{
    enum mutation_kind kind = decoded->mutation.kind;
    uint64_t count = decoded->mutation.count;
    if ((operation_of(kind)->fields & (FIELD_ENTRIES | FIELD_BATCH)) == 0 || count == 0)
        return true;
    if (input->failed || count > input->left) { /* each entry takes at least one byte */
        input->failed = true;
        return true;
    }
    bool has_memory = (operation_of(kind)->fields & FIELD_ENTRIES) != 0 ? get_slices(input, decoded, (size_t)count)
                                                                        : get_batch(input, decoded, (size_t)count);
    return has_memory && (!decoded->mutation.has_metadata || get_metadata(input, decoded, (size_t)count));
}

static void get_fields(struct wire_reader *input, uint64_t present, struct decoded_mutation *decoded)
{
    struct mutation *mutation = &decoded->mutation;
    if ((present & HAS_TOPIC) != 0) {
        get_topic(input, &decoded->topic);
        mutation->topic = &decoded->topic;
    }
    if ((present & HAS_NAME) != 0)
        mutation->name = get_text(input);
    if ((present & HAS_OTHER_NAME) != 0)
        mutation->other_name = get_text(input);
    for (size_t i = 0; i < NUMBER_COUNT; i++) {
        if (((present >> (FIRST_NUMBER_BIT + i)) & 1) != 0 &&
            !row_store_number((char *)mutation + numbers[i].offset, numbers[i].bytes, wire_varint(input)))
            input->failed = true;
    }
    if (mutation->has_extras)
        mutation->annotation = get_text(input);
    if (mutation->worker_pid != 0)
        mutation->worker_machine = get_text(input);
    if (mutation->has_detail)
        mutation->detail = get_text(input);
    if (mutation->has_choice)
        mutation->choice = get_text(input);
    /* Whether a call would wait differs between replicas. */
    if (mutation_haste_flags(mutation) != 0)
        input->failed = true;
}

enum walrus_code mutation_decode(const void *bytes, size_t length, struct decoded_mutation *decoded,
                                 struct walrus_error *error)
{
    struct wire_reader input = {.at = bytes, .left = length};
    uint64_t version = wire_varint(&input);
    uint64_t kind = wire_varint(&input);
    uint64_t present = wire_varint(&input);
    enum walrus_code code;
    *decoded = (struct decoded_mutation){0};
    if (!input.failed && (version != MUTATION_VERSION || (kind != 0 && !operation_is_change(kind)) ||
                          present >> (FIRST_NUMBER_BIT + NUMBER_COUNT) != 0))
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "cannot decode a change: a newer version of walrus made it; upgrade this one");
    decoded->mutation.kind = input.failed ? 0 : (enum mutation_kind)kind;
    get_fields(&input, present, decoded);
    if (!get_entries(&input, decoded))
        code = service_fail_memory(error, "decode a change");
    else if (input.failed || input.left != 0)
        code = service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot decode a change: its bytes are malformed");
    else
        code = mutation_check(&decoded->mutation, error);
    if (code != WALRUS_OK)
        decoded_mutation_free(decoded);
    return code;
}

void decoded_mutation_free(struct decoded_mutation *decoded)
{
    free(decoded->storage);
    free(decoded->metadata);
    decoded->storage = NULL;
    decoded->metadata = NULL;
}
