#include "format/catalog_record.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum {
    AT_CRC = 0,
    AT_BODY_BYTES = 4,
    AT_NUMBER = 8,
    AT_TYPE = 16,
    AT_BODY = CATALOG_RECORD_HEADER,
    AT_NODE_ID = AT_BODY,
    AT_TIME_NS = AT_BODY + 8,
    AT_FIELDS = AT_BODY + 16,
};

enum {
    FIELD_NAME = 1,
    FIELD_MODE = 2,
    FIELD_UID = 3,
    FIELD_GID = 4,
    FIELD_FRAMING = 5,
    FIELD_SYNC_MODE = 6,
    FIELD_SYNC_INTERVAL_MS = 7,
    FIELD_RETENTION_MODE = 8,
    FIELD_RETENTION_LIMIT = 9,
    FIELD_CONSISTENCY_MODE = 10,
    FIELD_CONSISTENCY_INTERVAL = 11,
    FIELD_GAP_FIRST_SEQUENCE = 12,
    FIELD_GAP_FIRST_OFFSET = 13,
    FIELD_GAP_NEXT_SEQUENCE = 14,
    FIELD_GAP_NEXT_OFFSET = 15,
    FIELD_HAS_STOOD = 16,
    FIELD_JOB_TIMEOUT_MS = 17,
    FIELD_MAX_DELIVERIES = 18,
    FIELD_UNDO_MS = 19,
    FIELD_UNDO_BYTES = 20,
    FIELD_HELD = 21,
    FIELD_BACKOFF_MS = 22,
    FIELD_DROPS_UNFINISHED = 23,
    FIELD_PARTITIONS = 24,
    FIELD_TEMPORARY = 25,
    FIELD_ORDERED = 26,
    FIELD_RETENTION_BYTES = 40,
    FIELD_ANNOTATION = 41,
    FIELD_NAMESPACE_ID = 42,
};

static uint32_t checksum(const uint8_t *bytes, size_t size, uint64_t log_id)
{
    uint8_t id[8];
    store_le64(id, log_id);
    return crc32c(crc32c(0, id, sizeof(id)), bytes + AT_BODY_BYTES, size - AT_BODY_BYTES);
}

static uint8_t *put(uint8_t *p, uint16_t tag, const void *value, size_t size)
{
    store_le16(p, tag);
    store_le16(p + 2, (uint16_t)size);
    memcpy(p + 4, value, size);
    return p + 4 + size;
}

static uint8_t *put_u32(uint8_t *p, uint16_t tag, uint32_t value)
{
    uint8_t bytes[4];
    store_le32(bytes, value);
    return put(p, tag, bytes, sizeof(bytes));
}

static uint8_t *put_u64(uint8_t *p, uint16_t tag, uint64_t value)
{
    uint8_t bytes[8];
    store_le64(bytes, value);
    return put(p, tag, bytes, sizeof(bytes));
}

size_t catalog_record_encode(const struct catalog_record *record, uint64_t log_id, uint8_t bytes[CATALOG_RECORD_MAX])
{
    memset(bytes, 0, AT_FIELDS);
    store_le64(bytes + AT_NUMBER, record->number);
    store_le16(bytes + AT_TYPE, (uint16_t)record->type);
    store_le64(bytes + AT_NODE_ID, record->node_id);
    store_le64(bytes + AT_TIME_NS, record->time_ns);
    uint8_t *p = bytes + AT_FIELDS;
    if (record->type == CATALOG_TOPIC_CREATED || record->type == CATALOG_NAMESPACE_CREATED ||
        record->type == CATALOG_CHANGED) {
        if (record->name[0])
            p = put(p, FIELD_NAME, record->name, strlen(record->name));
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put(p, FIELD_FRAMING, &record->framing, 1);
        p = put(p, FIELD_SYNC_MODE, &record->sync_mode, 1);
        p = put_u32(p, FIELD_SYNC_INTERVAL_MS, record->sync_interval_ms);
        if (record->drops_unfinished)
            p = put(p, FIELD_DROPS_UNFINISHED, &record->drops_unfinished, 1);
        if (record->partitions)
            p = put_u32(p, FIELD_PARTITIONS, record->partitions);
        if (record->retention_bytes)
            p = put_u64(p, FIELD_RETENTION_BYTES, record->retention_bytes);
        if (record->annotation[0])
            p = put(p, FIELD_ANNOTATION, record->annotation, strlen(record->annotation));
    }
    if (record->retention_mode != 0) {
        p = put(p, FIELD_RETENTION_MODE, &record->retention_mode, 1);
        p = put_u64(p, FIELD_RETENTION_LIMIT, record->retention_limit);
    }
    if (record->type == CATALOG_GROUP_CREATED || record->type == CATALOG_GROUP_CHANGED) {
        if (record->name[0])
            p = put(p, FIELD_NAME, record->name, strlen(record->name));
        p = put(p, FIELD_CONSISTENCY_MODE, &record->consistency_mode, 1);
        p = put_u32(p, FIELD_CONSISTENCY_INTERVAL, record->consistency_interval);
        if (record->has_stood)
            p = put(p, FIELD_HAS_STOOD, &record->has_stood, 1);
        if (record->is_temporary)
            p = put(p, FIELD_TEMPORARY, &record->is_temporary, 1);
        if (record->job_timeout_ms)
            p = put_u32(p, FIELD_JOB_TIMEOUT_MS, record->job_timeout_ms);
        if (record->max_deliveries)
            p = put_u32(p, FIELD_MAX_DELIVERIES, record->max_deliveries);
        if (record->backoff_ms)
            p = put_u32(p, FIELD_BACKOFF_MS, record->backoff_ms);
        if (record->is_ordered)
            p = put(p, FIELD_ORDERED, &record->is_ordered, 1);
    }
    if (record->type == CATALOG_ENTRIES_GONE) {
        p = put_u64(p, FIELD_GAP_FIRST_SEQUENCE, record->gap.first_sequence);
        p = put_u64(p, FIELD_GAP_FIRST_OFFSET, record->gap.first_offset);
        p = put_u64(p, FIELD_GAP_NEXT_SEQUENCE, record->gap.next_sequence);
        p = put_u64(p, FIELD_GAP_NEXT_OFFSET, record->gap.next_offset);
    }
    if (record->has_undo) {
        p = put_u64(p, FIELD_UNDO_MS, record->undo_ms);
        p = put_u64(p, FIELD_UNDO_BYTES, record->undo_bytes);
    }
    if (record->type == CATALOG_TOPIC_UNLINKED) {
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put(p, FIELD_HELD, &record->held, 1);
    }
    if (record->type == CATALOG_TOPIC_RESTORED)
        p = put(p, FIELD_NAME, record->name, strlen(record->name));
    if (record->type == CATALOG_TOPIC_RESTORED && record->namespace_id) {
        p = put_u64(p, FIELD_NAMESPACE_ID, record->namespace_id);
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put_u32(p, FIELD_PARTITIONS, record->partitions);
    }
    size_t body = (size_t)(p - bytes) - AT_BODY;
    size_t total = round_up(AT_BODY + body, 8);
    memset(p, 0, total - AT_BODY - body);
    store_le32(bytes + AT_BODY_BYTES, (uint32_t)body);
    store_le32(bytes + AT_CRC, checksum(bytes, AT_BODY + body, log_id));
    return total;
}

static void take(struct catalog_record *record, uint16_t tag, const uint8_t *value, size_t size)
{
    switch (tag) {
    case FIELD_NAME:
        if (size < sizeof(record->name)) {
            memcpy(record->name, value, size);
            record->name[size] = '\0';
        }
        break;
    case FIELD_MODE:
        record->mode = size == 4 ? load_le32(value) : record->mode;
        break;
    case FIELD_UID:
        record->uid = size == 4 ? load_le32(value) : record->uid;
        break;
    case FIELD_GID:
        record->gid = size == 4 ? load_le32(value) : record->gid;
        break;
    case FIELD_FRAMING:
        record->framing = size == 1 ? value[0] : record->framing;
        break;
    case FIELD_SYNC_MODE:
        record->sync_mode = size == 1 ? value[0] : record->sync_mode;
        break;
    case FIELD_SYNC_INTERVAL_MS:
        record->sync_interval_ms = size == 4 ? load_le32(value) : record->sync_interval_ms;
        break;
    case FIELD_RETENTION_MODE:
        record->retention_mode = size == 1 ? value[0] : record->retention_mode;
        break;
    case FIELD_RETENTION_LIMIT:
        record->retention_limit = size == 8 ? load_le64(value) : record->retention_limit;
        break;
    case FIELD_RETENTION_BYTES:
        record->retention_bytes = size == 8 ? load_le64(value) : record->retention_bytes;
        break;
    case FIELD_NAMESPACE_ID:
        record->namespace_id = size == 8 ? load_le64(value) : record->namespace_id;
        break;
    case FIELD_ANNOTATION:
        if (size < sizeof(record->annotation)) {
            memcpy(record->annotation, value, size);
            record->annotation[size] = '\0';
        }
        break;
    case FIELD_CONSISTENCY_MODE:
        record->consistency_mode = size == 1 ? value[0] : record->consistency_mode;
        break;
    case FIELD_CONSISTENCY_INTERVAL:
        record->consistency_interval = size == 4 ? load_le32(value) : record->consistency_interval;
        break;
    case FIELD_GAP_FIRST_SEQUENCE:
        record->gap.first_sequence = size == 8 ? load_le64(value) : record->gap.first_sequence;
        break;
    case FIELD_GAP_FIRST_OFFSET:
        record->gap.first_offset = size == 8 ? load_le64(value) : record->gap.first_offset;
        break;
    case FIELD_GAP_NEXT_SEQUENCE:
        record->gap.next_sequence = size == 8 ? load_le64(value) : record->gap.next_sequence;
        break;
    case FIELD_GAP_NEXT_OFFSET:
        record->gap.next_offset = size == 8 ? load_le64(value) : record->gap.next_offset;
        break;
    case FIELD_JOB_TIMEOUT_MS:
        record->job_timeout_ms = size == 4 ? load_le32(value) : record->job_timeout_ms;
        break;
    case FIELD_MAX_DELIVERIES:
        record->max_deliveries = size == 4 ? load_le32(value) : record->max_deliveries;
        break;
    case FIELD_BACKOFF_MS:
        record->backoff_ms = size == 4 ? load_le32(value) : record->backoff_ms;
        break;
    case FIELD_DROPS_UNFINISHED:
        record->drops_unfinished = size == 1 ? value[0] : record->drops_unfinished;
        break;
    case FIELD_PARTITIONS:
        record->partitions = size == 4 ? load_le32(value) : record->partitions;
        break;
    case FIELD_UNDO_MS:
        record->has_undo = record->has_undo || size == 8;
        record->undo_ms = size == 8 ? load_le64(value) : record->undo_ms;
        break;
    case FIELD_UNDO_BYTES:
        record->undo_bytes = size == 8 ? load_le64(value) : record->undo_bytes;
        break;
    case FIELD_HELD:
        record->held = size == 1 ? value[0] : record->held;
        break;
    case FIELD_TEMPORARY:
        record->is_temporary = size == 1 ? value[0] : record->is_temporary;
        break;
    case FIELD_ORDERED:
        record->is_ordered = size == 1 ? value[0] : record->is_ordered;
        break;
    case FIELD_HAS_STOOD:
        record->has_stood = size == 1 ? value[0] : record->has_stood;
        break;
    default:
        break;
    }
}

size_t catalog_record_claimed_bytes(const uint8_t bytes[8])
{
    uint32_t body = load_le32(bytes + AT_BODY_BYTES);
    return body < AT_FIELDS - AT_BODY || body > CATALOG_BODY_MAX ? 0 : AT_BODY + body;
}

size_t catalog_record_decode(const uint8_t *bytes, size_t size, uint64_t log_id, struct catalog_record *record)
{
    if (size < AT_FIELDS)
        return 0;
    size_t claimed = catalog_record_claimed_bytes(bytes);
    if (claimed == 0 || claimed > size || load_le32(bytes + AT_CRC) != checksum(bytes, claimed, log_id))
        return 0;
    memset(record, 0, sizeof(*record));
    record->type = load_le16(bytes + AT_TYPE);
    record->number = load_le64(bytes + AT_NUMBER);
    record->node_id = load_le64(bytes + AT_NODE_ID);
    record->time_ns = load_le64(bytes + AT_TIME_NS);
    size_t at = AT_FIELDS;
    while (at + 4 <= claimed) {
        size_t value_bytes = load_le16(bytes + at + 2);
        if (at + 4 + value_bytes > claimed)
            break;
        take(record, load_le16(bytes + at), bytes + at + 4, value_bytes);
        at += 4 + value_bytes;
    }
    return min_u64(round_up(claimed, 8), size);
}

bool catalog_record_is_near(const uint8_t *bytes, size_t size, uint64_t log_id)
{
    uint8_t copy[CATALOG_RECORD_MAX];
    struct catalog_record record;
    size = min_u64(size, sizeof(copy));
    if (size < AT_FIELDS || bytes_are_zero(bytes, AT_NUMBER))
        return false;
    memcpy(copy, bytes, size);
    /* Where the length cannot be, the wrong bit is in it. */
    size_t end = min_u64(size, max_u64(catalog_record_claimed_bytes(bytes), AT_NUMBER));
    for (size_t bit = 0; bit < end * 8; bit++) {
        uint8_t mask = (uint8_t)(1u << (bit % 8));
        copy[bit / 8] ^= mask;
        if (catalog_record_decode(copy, size, log_id, &record) > 0)
            return true;
        copy[bit / 8] ^= mask;
    }
    return false;
}
