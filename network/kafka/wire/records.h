/* records.h - converts between Kafka's record batches (format 2) and entries with metadata. */
#ifndef WALRUS_KAFKA_RECORDS_H
#define WALRUS_KAFKA_RECORDS_H

#include "service/base/wire.h"
#include "network/kafka/wire/errors.h"

#define KAFKA_BATCH_BYTES_MAX ((size_t)64 << 20) /* of a batch's records, without compression */
#define KAFKA_BATCH_RECORDS_MAX (1 << 20)

/* Zero it once, decode any number of batches into it, and end it with kafka_batch_free(). */
struct kafka_batch {
    int64_t producer_id; /* negative if the producer is not idempotent */
    int16_t producer_epoch;
    int32_t first_number;
    size_t count;
    struct walrus_slice *values; /* point into the decoded bytes or into `plain` */
    struct walrus_slice *metadata;
    const char *problem; /* after a failure, a sentence for the client */
    struct buffer plain, slices, fields;
};

/* `bytes` must hold exactly one batch. Allocates nothing for a record, and copies no value. */
enum kafka_error kafka_batch_decode(struct kafka_batch *batch, struct walrus_slice bytes);

/* Reads only the head, and checks nothing. False unless the batch is from an idempotent producer. */
bool kafka_batch_peek_producer(struct walrus_slice bytes, uint64_t *id, uint32_t *first_number);

/* The memory that the batch holds. */
size_t kafka_batch_bytes(const struct kafka_batch *batch);
void kafka_batch_free(struct kafka_batch *batch);

/*
 * Appends one uncompressed batch with the first of `count` entries, and with those after it that keep the batch within
 * `bytes_max`. Returns how many it has taken, or 0 without memory. An entry without a producer's time gets the time of
 * its append. A redriven job is for one group only, so it gets no record. The batch still covers its offset, as after a
 * compaction. One without any record is a *gap*: a control batch, which moves the client past its offsets.
 */
size_t kafka_batch_encode(const struct walrus_entry *entries, size_t count, size_t bytes_max, struct buffer *to);

bool kafka_batch_is_gap(const uint8_t *batch);

/* In milliseconds, as kafka_batch_encode() gives it. */
int64_t kafka_entry_time(const struct walrus_entry *entry);

/* The CRC32C of a batch's bytes from its attributes on. */
uint32_t kafka_batch_checksum(const uint8_t *batch, size_t size);

#endif
