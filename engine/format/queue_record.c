#include "format/queue_record.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum {
    AT_CRC = 0,
    AT_EPOCH = 4,
    AT_TOPIC_ID = 8,
    AT_GROUP_ID = 16,
    AT_KIND = 24,
    AT_SMALL = 28,
    AT_A = 32,
    AT_B = 40,
    AT_C = 48,
    AT_D = 56,
};

/* The stored kind of a QUEUE_DELIVERIES with is_rescheduled. */
#define KIND_RESCHEDULED 6U
/* The stored kind of a QUEUE_MOVING with results. */
#define KIND_RESULTS 7U
/* A QUEUE_RESERVED is stored as totals of epoch 0, which older versions accept and ignore. Its epoch is in AT_SMALL. */
#define EPOCH_RESERVED 0U
/* In place of the time of a delay's record. */
#define MARK_LAST 1U

static uint32_t checksum(const uint8_t bytes[QUEUE_RECORD_BYTES], uint64_t log_id)
{
    uint8_t id[8];
    store_le64(id, log_id);
    return crc32c(crc32c(0, id, sizeof(id)), bytes + AT_EPOCH, QUEUE_RECORD_BYTES - AT_EPOCH);
}

void queue_record_encode(const struct queue_record *record, uint64_t log_id, uint8_t bytes[QUEUE_RECORD_BYTES])
{
    memset(bytes, 0, QUEUE_RECORD_BYTES);
    store_le32(bytes + AT_EPOCH, (uint32_t)record->key.epoch);
    store_le64(bytes + AT_TOPIC_ID, record->key.topic_id);
    store_le64(bytes + AT_GROUP_ID, record->key.group_id);
    bool is_rescheduled = record->kind == QUEUE_DELIVERIES && record->range.is_rescheduled;
    store_le32(bytes + AT_KIND, is_rescheduled ? KIND_RESCHEDULED : record->kind);
    if (record->kind == QUEUE_RESERVED) {
        store_le32(bytes + AT_EPOCH, EPOCH_RESERVED);
        store_le32(bytes + AT_KIND, QUEUE_TOTALS);
        store_le32(bytes + AT_SMALL, (uint32_t)record->key.epoch);
        store_le64(bytes + AT_A, record->range.first);
        store_le64(bytes + AT_B, record->range.end);
        store_le64(bytes + AT_C, record->range.cache_id);
    } else if (record->kind == QUEUE_TOTALS) {
        store_le64(bytes + AT_A, record->totals.redeliveries);
        store_le64(bytes + AT_B, record->totals.dead_letters);
        store_le64(bytes + AT_C, record->totals.missed);
        store_le64(bytes + AT_D, record->totals.counted_end);
    } else if (record->kind == QUEUE_MOVING && record->move.end != 0) {
        store_le32(bytes + AT_KIND, KIND_RESULTS);
        store_le64(bytes + AT_A, record->move.sequence);
        store_le64(bytes + AT_B, record->move.target_id);
        store_le64(bytes + AT_C, record->move.target_sequence);
        store_le64(bytes + AT_D, record->move.end);
    } else if (record->kind == QUEUE_MOVING) {
        store_le32(bytes + AT_SMALL, record->move.payload_crc);
        store_le64(bytes + AT_A, record->move.sequence);
        store_le64(bytes + AT_B, record->move.target_id);
        store_le64(bytes + AT_C, record->move.target_sequence);
        store_le64(bytes + AT_D, record->move.target_time_ns);
    } else {
        store_le32(bytes + AT_SMALL, record->range.deliveries);
        store_le64(bytes + AT_A, record->range.first);
        store_le64(bytes + AT_B, record->range.end);
        store_le64(bytes + AT_C, record->range.due_ns);
        bool is_last = record->range.is_last && record->range.due_ns == 0;
        store_le64(bytes + AT_D, is_last ? MARK_LAST : record->range.written_ns);
    }
    store_le32(bytes + AT_CRC, checksum(bytes, log_id));
}

bool queue_record_decode(const uint8_t bytes[QUEUE_RECORD_BYTES], uint64_t log_id, struct queue_record *record)
{
    uint32_t kind = load_le32(bytes + AT_KIND), small = load_le32(bytes + AT_SMALL);
    bool is_rescheduled = kind == KIND_RESCHEDULED;
    if (is_rescheduled)
        kind = QUEUE_DELIVERIES;
    bool has_results = kind == KIND_RESULTS;
    if (has_results)
        kind = QUEUE_MOVING;
    if (kind < QUEUE_DONE || kind > QUEUE_MOVED || load_le32(bytes + AT_CRC) != checksum(bytes, log_id))
        return false;
    uint64_t a = load_le64(bytes + AT_A), b = load_le64(bytes + AT_B), c = load_le64(bytes + AT_C);
    *record = (struct queue_record){
        .key = {load_le64(bytes + AT_TOPIC_ID), load_le64(bytes + AT_GROUP_ID), load_le32(bytes + AT_EPOCH)},
        .kind = kind};
    if (kind == QUEUE_TOTALS && record->key.epoch == EPOCH_RESERVED && small != 0) {
        record->kind = QUEUE_RESERVED;
        record->key.epoch = small;
        record->range.first = a;
        record->range.end = b;
        record->range.cache_id = c;
        return a <= b;
    }
    if (kind == QUEUE_TOTALS) {
        record->totals = (struct queue_totals){a, b, c, load_le64(bytes + AT_D)};
        return true;
    }
    if (has_results) {
        record->move = (struct queue_move){a, b, c, .end = load_le64(bytes + AT_D)};
        return a < record->move.end;
    }
    if (kind == QUEUE_MOVING) {
        record->move = (struct queue_move){a, b, c, load_le64(bytes + AT_D), small};
        return a < UINT64_MAX;
    }
    record->range.first = a;
    record->range.end = b;
    record->range.deliveries = small;
    record->range.due_ns = c;
    record->range.is_last = kind == QUEUE_DELIVERIES && c == 0 && load_le64(bytes + AT_D) == MARK_LAST;
    record->range.written_ns = record->range.is_last ? 0 : load_le64(bytes + AT_D);
    record->range.is_rescheduled = is_rescheduled;
    return a < b && c <= INT64_MAX;
}
