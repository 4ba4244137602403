/*
 * fuzz_records.c - Kafka's record batches. The input's length and checksum are corrected first. A batch that is
 * accepted must be valid for an append, and must be the same after it was encoded and decoded again.
 */
#include <walrus/walrus_metadata.h>

#include "format/metadata.h"
#include "fuzz.h"
#include "network/kafka/wire/codec.h"
#include "network/kafka/wire/records.h"

#define HEAD_BYTES 61
#define TIME_FIELD_BYTES 11

static bool is_same(struct walrus_slice a, struct walrus_slice b)
{
    return a.length == b.length && (a.length == 0 || memcmp(a.data, b.data, a.length) == 0);
}

/* Lays the entries out as a read does: the metadata, its length and the payload. */
static struct walrus_entry *make_entries(const struct kafka_batch *batch, struct buffer *bytes)
{
    struct walrus_entry *entries = calloc(batch->count, sizeof *entries);
    MUST(entries != NULL);
    for (size_t i = 0; i < batch->count; i++) {
        uint8_t length[METADATA_LENGTH_BYTES];
        MUST(walrus_metadata_check(batch->metadata[i], batch->values[i].length, NULL) == WALRUS_OK);
        store_le16(length, (uint16_t)batch->metadata[i].length);
        buffer_append(bytes, batch->metadata[i].data, batch->metadata[i].length);
        buffer_append(bytes, length, sizeof length);
        entries[i] = (struct walrus_entry){.length = batch->values[i].length, .sequence = i, .offset = bytes->length};
        buffer_append(bytes, batch->values[i].data, batch->values[i].length);
    }
    for (size_t i = 0; i < batch->count; i++)
        entries[i].data = bytes->bytes + entries[i].offset;
    return entries;
}

static void check_round_trip(const struct kafka_batch *batch)
{
    struct buffer bytes = {0};
    struct buffer encoded = {0};
    struct kafka_batch again = {0};
    struct walrus_entry *entries = make_entries(batch, &bytes);
    MUST(kafka_batch_encode(entries, batch->count, SIZE_MAX, &encoded) == batch->count);
    /* A record without a time gets one, and can grow beyond a limit. */
    enum kafka_error error = kafka_batch_decode(&again, (struct walrus_slice){encoded.bytes, encoded.length});
    MUST(error == KAFKA_E_MESSAGE_TOO_LARGE || (error == KAFKA_E_NONE && again.count == batch->count));
    for (size_t i = 0; i < again.count; i++) {
        struct walrus_field time;
        MUST(is_same(again.values[i], batch->values[i]));
        MUST(walrus_metadata_find(batch->metadata[i], WALRUS_FIELD_PRODUCER_TIME, NULL, &time)
                 ? is_same(again.metadata[i], batch->metadata[i])
                 : again.metadata[i].length == batch->metadata[i].length + TIME_FIELD_BYTES);
    }
    kafka_batch_free(&again);
    buffer_free(&encoded);
    buffer_free(&bytes);
    free(entries);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kafka_batch batch = {0};
    uint8_t *copy = malloc(size > 0 ? size : 1);
    MUST(copy != NULL);
    memcpy(copy, data, size);
    if (size >= HEAD_BYTES) {
        kafka_store32(copy + 8, (uint32_t)size - 12);
        kafka_store32(copy + 17, kafka_batch_checksum(copy, size));
    }
    if (kafka_batch_decode(&batch, (struct walrus_slice){copy, size}) == KAFKA_E_NONE)
        check_round_trip(&batch);
    else
        MUST(batch.problem != NULL && batch.count == 0);
    kafka_batch_free(&batch);
    free(copy);
    return 0;
}
