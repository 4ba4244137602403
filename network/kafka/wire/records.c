/*
 * records.c - a batch is a fixed head and its records. A record's numbers are zigzag varints, and its time and offset
 * are differences from the head's.
 */
#include "network/kafka/wire/records.h"

#include <stdckdint.h>
#include <sys/param.h>

#include <isa-l/crc.h>
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>

#include "network/kafka/wire/codec.h"
#include "network/kafka/wire/compression.h"

/* Places in the head. The length counts the bytes from AT_LEADER_EPOCH on. */
enum {
    AT_LENGTH = 8,
    AT_LEADER_EPOCH = 12,
    AT_FORMAT = 16,
    AT_CHECKSUM = 17,
    AT_ATTRIBUTES = 21,
    AT_LAST_OFFSET = 23,
    AT_FIRST_TIME = 27,
    AT_LAST_TIME = 35,
    AT_PRODUCER = 43,
    AT_FIRST_NUMBER = 53,
    AT_COUNT = 57,
    HEAD_BYTES = 61
};

#define FORMAT 2
#define ATTRIBUTE_COMPRESSION 0x07
#define ATTRIBUTE_TRANSACTION 0x30 /* part of a transaction, or its control record */
#define RECORD_BYTES_MIN 7
#define RECORD_OVERHEAD_MAX 48 /* of a record's numbers, without those of its headers */
#define NS_PER_MS 1000000
#define NO_TIME (-1)
#define NOT_PLAIN INT64_MIN
#define AS_PREVIOUS SIZE_MAX /* in place of the length of a record's metadata, while its batch is decoded */

uint32_t kafka_batch_checksum(const uint8_t *batch, size_t size)
{
    return ~crc32_iscsi((uint8_t *)batch + AT_ATTRIBUTES, (int)(size - AT_ATTRIBUTES), ~0U);
}

/* ---- decoding ---- */

static inline void skip(struct wire_reader *in, size_t size)
{
    in->at += size;
    in->left -= size;
}

/* Only a copy of the reader goes to another function, so that the reader can stay in registers. */
__attribute__((always_inline)) static inline int64_t get_zigzag(struct wire_reader *in)
{
    uint64_t value;
    if (in->left >= 1 && in->at[0] < 0x80) {
        value = in->at[0];
        skip(in, 1);
    } else if (in->left >= 2 && in->at[1] < 0x80) {
        value = (in->at[0] & 0x7fU) | (uint64_t)in->at[1] << 7;
        skip(in, 2);
    } else {
        struct wire_reader copy = *in;
        value = wire_varint(&copy);
        skip(in, in->left - copy.left);
        in->failed = copy.failed;
    }
    return (int64_t)(value >> 1) ^ -(int64_t)(value & 1);
}

__attribute__((always_inline)) static inline struct walrus_slice get_field(struct wire_reader *in)
{
    int64_t length = get_zigzag(in);
    if (length < 0 || (uint64_t)length > in->left) {
        in->failed |= length != -1;
        return (struct walrus_slice){NULL, 0};
    }
    skip(in, (size_t)length);
    return (struct walrus_slice){in->at - length, (size_t)length};
}

static enum kafka_error refuse(struct kafka_batch *batch, enum kafka_error error, const char *problem)
{
    batch->problem = problem;
    batch->count = 0;
    return error;
}

static enum kafka_error refuse_malformed(struct kafka_batch *batch)
{
    return refuse(batch, KAFKA_E_INVALID_RECORD, "the record batch is malformed");
}

/* After MESSAGE_TOO_LARGE, Java's producer splits a batch by its batch.size, and may send the same batch for ever. */
static enum kafka_error refuse_size(struct kafka_batch *batch)
{
    return refuse(batch, KAFKA_E_RECORD_LIST_TOO_LARGE,
                  "a batch holds at most 1,048,576 records and 64 MiB without compression; lower batch.size");
}

static enum kafka_error refuse_memory(struct kafka_batch *batch)
{
    return refuse(batch, KAFKA_E_REQUEST_TIMED_OUT, "the server is out of memory");
}

static inline bool add_field(uint8_t *metadata, size_t room, size_t *length, struct walrus_field field)
{
    return walrus_metadata_add(metadata, room, length, &field, NULL) == WALRUS_OK;
}

/*
 * A plain record has a value, and no key or header. Most have the time of the record before them, and then share its
 * metadata. *plain_ms is the time of the previous record, or NOT_PLAIN.
 */
static enum kafka_error decode_record(struct kafka_batch *batch, struct wire_reader in, int64_t first_ms, size_t index,
                                      int64_t *plain_ms)
{
    /* A header grows from at least 2 bytes to 5. */
    size_t room = MIN(3 * in.left + RECORD_OVERHEAD_MAX, WALRUS_METADATA_MAX);
    size_t length = 0;
    int64_t time_ms = 0;
    if (in.left < RECORD_BYTES_MIN - 1)
        return refuse_malformed(batch);
    skip(&in, 1); /* attributes */
    bool has_bad_time = ckd_add(&time_ms, first_ms, get_zigzag(&in));
    (void)get_zigzag(&in);
    struct walrus_slice key = get_field(&in);
    struct walrus_slice value = get_field(&in);
    int64_t headers = get_zigzag(&in);
    if (in.failed || headers < 0)
        return refuse_malformed(batch);
    if (has_bad_time || time_ms < NO_TIME || time_ms > INT64_MAX / NS_PER_MS)
        return refuse(batch, KAFKA_E_INVALID_TIMESTAMP, "a timestamp must be in milliseconds, from 1970 to 2262");
    batch->values[index] = value;
    bool is_plain = key.data == NULL && value.data != NULL && headers == 0;
    if (is_plain && time_ms == *plain_ms && in.left == 0) {
        batch->metadata[index].length = AS_PREVIOUS;
        return KAFKA_E_NONE;
    }
    *plain_ms = is_plain ? time_ms : NOT_PLAIN;
    uint8_t *metadata = buffer_reserve(&batch->fields, room);
    if (metadata == NULL)
        return refuse_memory(batch);
    bool fits =
        key.data == NULL || add_field(metadata, room, &length, (struct walrus_field){WALRUS_FIELD_KEY, .value = key});
    for (; fits && headers > 0; headers--) {
        struct walrus_field header = {WALRUS_FIELD_HEADER, .name = get_field(&in)};
        header.value = get_field(&in);
        if (in.failed || header.name.data == NULL)
            return refuse_malformed(batch);
        fits = add_field(metadata, room, &length, header);
    }
    if (fits && time_ms != NO_TIME)
        fits = add_field(metadata, room, &length,
                         (struct walrus_field){WALRUS_FIELD_PRODUCER_TIME, .time_ns = (uint64_t)time_ms * NS_PER_MS});
    if (fits && value.data == NULL)
        fits = add_field(metadata, room, &length, (struct walrus_field){WALRUS_FIELD_NULL});
    if (!fits)
        return refuse(batch, KAFKA_E_INVALID_RECORD, "the key and headers of a record exceed 60 KiB");
    if (in.left != 0)
        return refuse_malformed(batch);
    batch->metadata[index].length = length;
    batch->fields.length += length;
    return batch->fields.length <= KAFKA_BATCH_BYTES_MAX ? KAFKA_E_NONE : refuse_size(batch);
}

static enum kafka_error decode_records(struct kafka_batch *batch, struct walrus_slice bytes, int64_t first_ms)
{
    struct wire_reader in = {.at = bytes.data, .left = bytes.length};
    if (batch->count == 0 || batch->count > bytes.length / RECORD_BYTES_MIN)
        return refuse_malformed(batch);
    if (batch->count > KAFKA_BATCH_RECORDS_MAX || bytes.length > KAFKA_BATCH_BYTES_MAX)
        return refuse_size(batch);
    buffer_clear(&batch->slices);
    buffer_clear(&batch->fields);
    batch->values = buffer_extend(&batch->slices, 2 * batch->count * sizeof *batch->values);
    if (batch->values == NULL)
        return refuse_memory(batch);
    batch->metadata = batch->values + batch->count;
    int64_t plain_ms = NOT_PLAIN;
    for (size_t i = 0; i < batch->count; i++) {
        struct walrus_slice record = get_field(&in);
        enum kafka_error error =
            decode_record(batch, (struct wire_reader){record.data, record.length, in.failed}, first_ms, i, &plain_ms);
        if (error != KAFKA_E_NONE)
            return error;
    }
    /* The buffer may have moved while it grew. */
    struct walrus_slice latest = {batch->fields.bytes, 0};
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->metadata[i].length != AS_PREVIOUS)
            latest = (struct walrus_slice){(const uint8_t *)latest.data + latest.length, batch->metadata[i].length};
        batch->metadata[i] = latest;
    }
    return in.left == 0 ? KAFKA_E_NONE : refuse_malformed(batch);
}

enum kafka_error kafka_batch_decode(struct kafka_batch *batch, struct walrus_slice bytes)
{
    const uint8_t *head = bytes.data;
    if (bytes.length > AT_FORMAT && head[AT_FORMAT] != FORMAT)
        return refuse(batch, KAFKA_E_UNSUPPORTED_FOR_MESSAGE_FORMAT,
                      "only record format 2 is accepted; set the client's broker version to 0.11 or later");
    if (bytes.length < HEAD_BYTES || kafka_load32(head + AT_LENGTH) != bytes.length - AT_LEADER_EPOCH)
        return refuse(batch, KAFKA_E_INVALID_RECORD, "a partition must get exactly one whole record batch");
    if (kafka_load32(head + AT_CHECKSUM) != kafka_batch_checksum(head, bytes.length))
        return refuse(batch, KAFKA_E_CORRUPT_MESSAGE, "the record batch has a wrong checksum");
    struct kafka_reader in = {.wire = {.at = head + AT_ATTRIBUTES, .left = HEAD_BYTES - AT_ATTRIBUTES}};
    unsigned attributes = (uint16_t)kafka_get_i16(&in);
    (void)kafka_get_i32(&in);
    int64_t first_ms = kafka_get_i64(&in);
    (void)kafka_get_i64(&in);
    batch->producer_id = kafka_get_i64(&in);
    batch->producer_epoch = kafka_get_i16(&in);
    batch->first_number = kafka_get_i32(&in);
    batch->count = (uint32_t)kafka_get_i32(&in);
    if ((attributes & ATTRIBUTE_TRANSACTION) != 0)
        return refuse(batch, KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "walrus does not support transactions");
    if (batch->producer_id >= 0 && (batch->producer_epoch < 0 || batch->first_number < 0))
        return refuse_malformed(batch);
    struct walrus_slice records = {head + HEAD_BYTES, bytes.length - HEAD_BYTES};
    unsigned compression = attributes & ATTRIBUTE_COMPRESSION;
    if (compression == KAFKA_UNCOMPRESSED)
        return decode_records(batch, records, first_ms);
    enum kafka_error error = kafka_decompress(compression, records, KAFKA_BATCH_BYTES_MAX, &batch->plain);
    if (error == KAFKA_E_NONE)
        return decode_records(batch, (struct walrus_slice){batch->plain.bytes, batch->plain.length}, first_ms);
    return error == KAFKA_E_MESSAGE_TOO_LARGE   ? refuse_size(batch)
           : error == KAFKA_E_REQUEST_TIMED_OUT ? refuse_memory(batch)
                                                : refuse(batch, error, "the record batch cannot be decompressed");
}

bool kafka_batch_peek_producer(struct walrus_slice bytes, uint64_t *id, uint32_t *first_number)
{
    const uint8_t *head = bytes.data;
    if (bytes.length < HEAD_BYTES)
        return false;
    *id = __builtin_bswap64(wire_load64(head + AT_PRODUCER));
    *first_number = kafka_load32(head + AT_FIRST_NUMBER);
    return *id <= INT64_MAX;
}

size_t kafka_batch_bytes(const struct kafka_batch *batch)
{
    return batch->plain.capacity + batch->slices.capacity + batch->fields.capacity;
}

void kafka_batch_free(struct kafka_batch *batch)
{
    buffer_free(&batch->plain);
    buffer_free(&batch->slices);
    buffer_free(&batch->fields);
    batch->count = 0;
}

/* ---- encoding ---- */

struct record {
    struct walrus_slice key;
    struct walrus_slice value;
    int64_t time_ms;
    size_t header_count;
    size_t header_bytes;
};

static inline uint64_t zigzag(int64_t value)
{
    return (uint64_t)value << 1 ^ (uint64_t)(value >> 63);
}

static inline size_t zigzag_bytes(int64_t value)
{
    return (size_t)(63 - __builtin_clzll(zigzag(value) | 1)) / 7 + 1;
}

static inline uint8_t *put_zigzag(uint8_t *at, int64_t value)
{
    uint64_t rest = zigzag(value);
    for (; rest > 0x7f; rest >>= 7)
        *at++ = (uint8_t)(rest | 0x80);
    *at++ = (uint8_t)rest;
    return at;
}

static inline size_t field_bytes(struct walrus_slice field)
{
    return zigzag_bytes((int64_t)field.length) + field.length;
}

static inline uint8_t *put_field(uint8_t *at, struct walrus_slice field)
{
    if (field.data == NULL)
        return put_zigzag(at, -1);
    return mempcpy(put_zigzag(at, (int64_t)field.length), field.data, field.length);
}

static inline struct record record_of(const struct walrus_entry *entry)
{
    struct record record = {.value = {entry->length > 0 ? entry->data : "", entry->length},
                            .time_ms = (int64_t)(entry->time_ns / NS_PER_MS)};
    struct walrus_field field;
    for (struct walrus_slice rest = walrus_entry_metadata(entry);
         rest.length > 0 && walrus_metadata_next(&rest, &field);) {
        if (field.kind == WALRUS_FIELD_KEY) {
            record.key = field.value;
        } else if (field.kind == WALRUS_FIELD_PRODUCER_TIME) {
            record.time_ms = (int64_t)(field.time_ns / NS_PER_MS);
        } else if (field.kind == WALRUS_FIELD_NULL) {
            record.value = (struct walrus_slice){NULL, 0};
        } else if (field.kind == WALRUS_FIELD_HEADER) {
            record.header_count++;
            record.header_bytes += field_bytes(field.name) + field_bytes(field.value);
        }
    }
    return record;
}

int64_t kafka_entry_time(const struct walrus_entry *entry)
{
    return record_of(entry).time_ms;
}

static uint8_t *put_headers(uint8_t *at, const struct walrus_entry *entry)
{
    struct walrus_field field;
    for (struct walrus_slice rest = walrus_entry_metadata(entry); walrus_metadata_next(&rest, &field);) {
        if (field.kind == WALRUS_FIELD_HEADER)
            at = put_field(put_field(at, field.name), field.value);
    }
    return at;
}

#define GAP_ATTRIBUTES 0x20 /* a control batch */

bool kafka_batch_is_gap(const uint8_t *batch)
{
    return batch[AT_ATTRIBUTES + 1] == GAP_ATTRIBUTES;
}

/*
 * librdkafka takes a batch without records for one that was too large, and gives up after a few. So a gap gets the
 * marker of a commit, which clients pass without a delivery. False without memory.
 */
static bool put_gap_marker(struct buffer *to, uint64_t distance)
{
    static const uint8_t key[] = {0, 0, 0, 1};         /* version 0, a commit */
    static const uint8_t value[] = {0, 0, 0, 0, 0, 0}; /* version 0, the coordinator's epoch */
    const struct record marker = {.key = {key, sizeof key}, .value = {value, sizeof value}};
    size_t size = 3 + zigzag_bytes((int64_t)distance) + field_bytes(marker.key) + field_bytes(marker.value);
    uint8_t *at = buffer_extend(to, zigzag_bytes((int64_t)size) + size);
    if (at == NULL)
        return false;
    at = put_zigzag(at, (int64_t)size);
    *at++ = 0;
    at = put_zigzag(put_zigzag(at, 0), (int64_t)distance);
    (void)put_zigzag(put_field(put_field(at, marker.key), marker.value), 0);
    return true;
}

size_t kafka_batch_encode(const struct walrus_entry *entries, size_t count, size_t bytes_max, struct buffer *to)
{
    size_t start = to->length;
    size_t taken = 0;
    uint32_t record_count = 0;
    int64_t first_ms = kafka_entry_time(entries);
    int64_t last_ms = first_ms;
    if (buffer_extend(to, HEAD_BYTES) == NULL)
        return 0;
    for (; taken < count; taken++) {
        struct record record = record_of(&entries[taken]);
        uint64_t distance = entries[taken].sequence - entries->sequence;
        size_t size = 1 + zigzag_bytes(record.time_ms - first_ms) + zigzag_bytes((int64_t)distance) +
                      field_bytes(record.key) + field_bytes(record.value) + zigzag_bytes((int64_t)record.header_count) +
                      record.header_bytes;
        size_t whole = zigzag_bytes((int64_t)size) + size;
        if ((record_count > 0 && to->length - start + whole > bytes_max) || distance > INT32_MAX)
            break;
        if (walrus_metadata_is_redriven(walrus_entry_metadata(&entries[taken])))
            continue;
        record_count++;
        uint8_t *at = buffer_extend(to, whole);
        if (at == NULL)
            return 0;
        at = put_zigzag(at, (int64_t)size);
        *at++ = 0;
        at = put_zigzag(put_zigzag(at, record.time_ms - first_ms), (int64_t)distance);
        at = put_zigzag(put_field(put_field(at, record.key), record.value), (int64_t)record.header_count);
        if (record.header_count > 0)
            (void)put_headers(at, &entries[taken]);
        last_ms = MAX(last_ms, record.time_ms);
    }
    uint64_t last_distance = entries[taken - 1].sequence - entries->sequence;
    bool is_gap = record_count == 0;
    if (is_gap && !put_gap_marker(to, last_distance))
        return 0;
    uint8_t *head = to->bytes + start;
    memset(head, 0xff, HEAD_BYTES); /* no leader epoch and no producer */
    kafka_store64(head, entries->sequence);
    kafka_store32(head + AT_LENGTH, (uint32_t)(to->length - start - AT_LEADER_EPOCH));
    head[AT_FORMAT] = FORMAT;
    kafka_store16(head + AT_ATTRIBUTES, is_gap ? GAP_ATTRIBUTES : 0);
    kafka_store32(head + AT_LAST_OFFSET, (uint32_t)last_distance);
    kafka_store64(head + AT_FIRST_TIME, (uint64_t)first_ms);
    kafka_store64(head + AT_LAST_TIME, (uint64_t)last_ms);
    kafka_store32(head + AT_COUNT, is_gap ? 1 : record_count);
    kafka_store32(head + AT_CHECKSUM, kafka_batch_checksum(head, to->length - start));
    return taken;
}
