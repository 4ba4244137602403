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
    FIELD_PAUSED = 27,
    FIELD_UNIQUE_MS = 28,
    FIELD_MAX_RUNNING = 29,
    FIELD_RATE = 30,
    FIELD_OWNER = 31,
    FIELD_RETENTION_DIRECTORY = 32,
    FIELD_GROUP_KIND = 33,
    FIELD_TOTAL_BYTES = 39,
    FIELD_RETENTION_BYTES = 40,
    FIELD_ANNOTATION = 41,
    FIELD_NAMESPACE_ID = 42,
    FIELD_NAMED_NS = 43,
    FIELD_COMPRESSION = 44,
    FIELD_NAMESPACE_NS = 45,
    FIELD_SUCCESSOR_ID = 46,
    FIELD_SUCCESSOR_NS = 47,
    FIELD_ENTRY_COUNT = 48,
    FIELD_GROUP_ID = 49,
    FIELD_CLOSED = 50,
    FIELD_HAS_SETTINGS = 51,
    FIELD_FRAMING_GUESSED = 52,
    FIELD_STRICT_TURN = 53,
    FIELD_QUEUE = 60,
    FIELD_QUEUE_ORDERED = 61,
    FIELD_QUEUE_PAUSED = 62,
    FIELD_QUEUE_JOB_TIMEOUT_MS = 63,
    FIELD_QUEUE_MAX_DELIVERIES = 64,
    FIELD_QUEUE_BACKOFF_MS = 65,
    FIELD_QUEUE_MAX_RUNNING = 66,
    FIELD_QUEUE_RATE = 67,
    FIELD_QUEUE_DEAD_LETTER = 68,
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

static uint8_t *put_queue(uint8_t *p, const struct catalog_record *record)
{
    const struct catalog_queue *queue = &record->queue;
    p = put(p, FIELD_QUEUE, &queue->kind, 1);
    p = put(p, FIELD_QUEUE_ORDERED, &queue->is_ordered, 1);
    p = put(p, FIELD_QUEUE_PAUSED, &queue->is_paused, 1);
    p = put_u32(p, FIELD_QUEUE_JOB_TIMEOUT_MS, queue->job_timeout_ms);
    p = put_u32(p, FIELD_QUEUE_MAX_DELIVERIES, queue->max_deliveries);
    p = put_u32(p, FIELD_QUEUE_BACKOFF_MS, queue->backoff_ms);
    p = put_u32(p, FIELD_QUEUE_MAX_RUNNING, queue->max_running);
    p = put_u64(p, FIELD_QUEUE_RATE, queue->rate);
    return put(p, FIELD_QUEUE_DEAD_LETTER, record->dead_letter, strlen(record->dead_letter));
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
        record->type == CATALOG_CHANGED || record->has_settings) {
        if (record->has_settings)
            p = put(p, FIELD_HAS_SETTINGS, &record->has_settings, 1);
        else if (record->name[0])
            p = put(p, FIELD_NAME, record->name, strlen(record->name));
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put(p, FIELD_FRAMING, &record->framing, 1);
        p = put(p, FIELD_SYNC_MODE, &record->sync_mode, 1);
        p = put_u32(p, FIELD_SYNC_INTERVAL_MS, record->sync_interval_ms);
        if (record->is_framing_guessed)
            p = put(p, FIELD_FRAMING_GUESSED, &record->is_framing_guessed, 1);
        if (record->drops_unfinished)
            p = put(p, FIELD_DROPS_UNFINISHED, &record->drops_unfinished, 1);
        if (record->unique_ms)
            p = put_u32(p, FIELD_UNIQUE_MS, record->unique_ms);
        if (record->partitions)
            p = put_u32(p, FIELD_PARTITIONS, record->partitions);
        if (record->retention_bytes)
            p = put_u64(p, FIELD_RETENTION_BYTES, record->retention_bytes);
        if (record->annotation[0])
            p = put(p, FIELD_ANNOTATION, record->annotation, strlen(record->annotation));
        if (record->queue.kind != CATALOG_NO_QUEUE)
            p = put_queue(p, record);
    }
    if (record->retention_mode != 0) {
        p = put(p, FIELD_RETENTION_MODE, &record->retention_mode, 1);
        p = put_u64(p, FIELD_RETENTION_LIMIT, record->retention_limit);
    }
    if (record->total_bytes != 0)
        p = put_u64(p, FIELD_TOTAL_BYTES, record->total_bytes);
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
        if (record->is_paused)
            p = put(p, FIELD_PAUSED, &record->is_paused, 1);
        if (record->max_running)
            p = put_u32(p, FIELD_MAX_RUNNING, record->max_running);
        if (record->rate)
            p = put_u64(p, FIELD_RATE, record->rate);
        if (record->owner)
            p = put_u32(p, FIELD_OWNER, record->owner);
        if (record->group_kind)
            p = put(p, FIELD_GROUP_KIND, &record->group_kind, 1);
    }
    if (record->type == CATALOG_ENTRIES_GONE) {
        p = put_u64(p, FIELD_GAP_FIRST_SEQUENCE, record->gap.first_sequence);
        p = put_u64(p, FIELD_GAP_FIRST_OFFSET, record->gap.first_offset);
        p = put_u64(p, FIELD_GAP_NEXT_SEQUENCE, record->gap.next_sequence);
        p = put_u64(p, FIELD_GAP_NEXT_OFFSET, record->gap.next_offset);
    }
    if (record->type == CATALOG_NAME_LEFT || record->type == CATALOG_ENTRIES_UNREAD) {
        p = put(p, FIELD_NAME, record->name, strlen(record->name));
        p = put_u64(p, FIELD_ENTRY_COUNT, record->entry_count);
        if (record->group_id)
            p = put_u64(p, FIELD_GROUP_ID, record->group_id);
        if (record->is_closed)
            p = put(p, FIELD_CLOSED, &record->is_closed, 1);
        if (record->is_strict_turn)
            p = put(p, FIELD_STRICT_TURN, &record->is_strict_turn, 1);
    }
    if (record->compression != 0)
        p = put(p, FIELD_COMPRESSION, &record->compression, 1);
    if (record->has_undo) {
        p = put_u64(p, FIELD_UNDO_MS, record->undo_ms);
        p = put_u64(p, FIELD_UNDO_BYTES, record->undo_bytes);
    }
    if (record->type == CATALOG_TOPIC_UNLINKED) {
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put(p, FIELD_HELD, &record->held, 1);
        if (record->retention_directory) {
            p = put_u32(p, FIELD_RETENTION_DIRECTORY, record->retention_directory);
            p = put_u64(p, FIELD_RETENTION_BYTES, record->retention_bytes);
        }
        if (record->partitions) {
            p = put_u32(p, FIELD_PARTITIONS, record->partitions);
            p = put_u64(p, FIELD_NAMESPACE_NS, record->namespace_ns);
        }
    }
    if (record->type == CATALOG_TOPIC_RESTORED || record->successor_id)
        p = put(p, FIELD_NAME, record->name, strlen(record->name));
    if (record->successor_id) {
        p = put_u64(p, FIELD_SUCCESSOR_ID, record->successor_id);
        p = put_u64(p, FIELD_SUCCESSOR_NS, record->successor_ns);
    }
    if (record->type == CATALOG_TOPIC_RESTORED && record->namespace_id) {
        p = put_u64(p, FIELD_NAMESPACE_ID, record->namespace_id);
        p = put_u32(p, FIELD_MODE, record->mode);
        p = put_u32(p, FIELD_UID, record->uid);
        p = put_u32(p, FIELD_GID, record->gid);
        p = put_u32(p, FIELD_PARTITIONS, record->partitions);
    }
    if (record->named_ns)
        p = put_u64(p, FIELD_NAMED_NS, record->named_ns);
    size_t body = (size_t)(p - bytes) - AT_BODY;
    size_t total = round_up(AT_BODY + body, 8);
    memset(p, 0, total - AT_BODY - body);
    store_le32(bytes + AT_BODY_BYTES, (uint32_t)body);
    store_le32(bytes + AT_CRC, checksum(bytes, AT_BODY + body, log_id));
    return total;
}

/* The member of struct catalog_record that a tag fills. A stored number has the size of its member. */
struct tagged_member {
    uint16_t offset;
    uint16_t bytes; /* 0: the tag is unknown */
    bool is_text;
};

#define MEMBER(name) offsetof(struct catalog_record, name), sizeof(((struct catalog_record *)NULL)->name)
#define NUMBER(name) MEMBER(name), false
#define TEXT(name) MEMBER(name), true

static const struct tagged_member members[] = {
    [FIELD_NAME] = {TEXT(name)},
    [FIELD_MODE] = {NUMBER(mode)},
    [FIELD_UID] = {NUMBER(uid)},
    [FIELD_GID] = {NUMBER(gid)},
    [FIELD_FRAMING] = {NUMBER(framing)},
    [FIELD_SYNC_MODE] = {NUMBER(sync_mode)},
    [FIELD_SYNC_INTERVAL_MS] = {NUMBER(sync_interval_ms)},
    [FIELD_RETENTION_MODE] = {NUMBER(retention_mode)},
    [FIELD_RETENTION_LIMIT] = {NUMBER(retention_limit)},
    [FIELD_CONSISTENCY_MODE] = {NUMBER(consistency_mode)},
    [FIELD_CONSISTENCY_INTERVAL] = {NUMBER(consistency_interval)},
    [FIELD_GAP_FIRST_SEQUENCE] = {NUMBER(gap.first_sequence)},
    [FIELD_GAP_FIRST_OFFSET] = {NUMBER(gap.first_offset)},
    [FIELD_GAP_NEXT_SEQUENCE] = {NUMBER(gap.next_sequence)},
    [FIELD_GAP_NEXT_OFFSET] = {NUMBER(gap.next_offset)},
    [FIELD_HAS_STOOD] = {NUMBER(has_stood)},
    [FIELD_JOB_TIMEOUT_MS] = {NUMBER(job_timeout_ms)},
    [FIELD_MAX_DELIVERIES] = {NUMBER(max_deliveries)},
    [FIELD_UNDO_MS] = {NUMBER(undo_ms)},
    [FIELD_UNDO_BYTES] = {NUMBER(undo_bytes)},
    [FIELD_HELD] = {NUMBER(held)},
    [FIELD_BACKOFF_MS] = {NUMBER(backoff_ms)},
    [FIELD_DROPS_UNFINISHED] = {NUMBER(drops_unfinished)},
    [FIELD_PARTITIONS] = {NUMBER(partitions)},
    [FIELD_TEMPORARY] = {NUMBER(is_temporary)},
    [FIELD_ORDERED] = {NUMBER(is_ordered)},
    [FIELD_PAUSED] = {NUMBER(is_paused)},
    [FIELD_UNIQUE_MS] = {NUMBER(unique_ms)},
    [FIELD_MAX_RUNNING] = {NUMBER(max_running)},
    [FIELD_RATE] = {NUMBER(rate)},
    [FIELD_OWNER] = {NUMBER(owner)},
    [FIELD_RETENTION_DIRECTORY] = {NUMBER(retention_directory)},
    [FIELD_GROUP_KIND] = {NUMBER(group_kind)},
    [FIELD_TOTAL_BYTES] = {NUMBER(total_bytes)},
    [FIELD_RETENTION_BYTES] = {NUMBER(retention_bytes)},
    [FIELD_ANNOTATION] = {TEXT(annotation)},
    [FIELD_NAMESPACE_ID] = {NUMBER(namespace_id)},
    [FIELD_NAMED_NS] = {NUMBER(named_ns)},
    [FIELD_COMPRESSION] = {NUMBER(compression)},
    [FIELD_NAMESPACE_NS] = {NUMBER(namespace_ns)},
    [FIELD_SUCCESSOR_ID] = {NUMBER(successor_id)},
    [FIELD_SUCCESSOR_NS] = {NUMBER(successor_ns)},
    [FIELD_ENTRY_COUNT] = {NUMBER(entry_count)},
    [FIELD_GROUP_ID] = {NUMBER(group_id)},
    [FIELD_CLOSED] = {NUMBER(is_closed)},
    [FIELD_HAS_SETTINGS] = {NUMBER(has_settings)},
    [FIELD_FRAMING_GUESSED] = {NUMBER(is_framing_guessed)},
    [FIELD_STRICT_TURN] = {NUMBER(is_strict_turn)},
    [FIELD_QUEUE] = {NUMBER(queue.kind)},
    [FIELD_QUEUE_ORDERED] = {NUMBER(queue.is_ordered)},
    [FIELD_QUEUE_PAUSED] = {NUMBER(queue.is_paused)},
    [FIELD_QUEUE_JOB_TIMEOUT_MS] = {NUMBER(queue.job_timeout_ms)},
    [FIELD_QUEUE_MAX_DELIVERIES] = {NUMBER(queue.max_deliveries)},
    [FIELD_QUEUE_BACKOFF_MS] = {NUMBER(queue.backoff_ms)},
    [FIELD_QUEUE_MAX_RUNNING] = {NUMBER(queue.max_running)},
    [FIELD_QUEUE_RATE] = {NUMBER(queue.rate)},
    [FIELD_QUEUE_DEAD_LETTER] = {TEXT(dead_letter)},
};

static void take_number(void *member, const uint8_t *value, size_t size)
{
    if (size == sizeof(uint8_t))
        *(uint8_t *)member = value[0];
    else if (size == sizeof(uint32_t))
        *(uint32_t *)member = load_le32(value);
    else if (size == sizeof(uint64_t))
        *(uint64_t *)member = load_le64(value);
}

/* Ignores a field with an unknown tag, or with a size that does not fit its member. */
static void take(struct catalog_record *record, uint16_t tag, const uint8_t *value, size_t size)
{
    if (tag >= sizeof(members) / sizeof(members[0]))
        return;
    const struct tagged_member *member = &members[tag];
    char *place = (char *)record + member->offset;
    if (member->is_text && size < member->bytes) {
        memcpy(place, value, size);
        place[size] = '\0';
    } else if (!member->is_text && size == member->bytes) {
        take_number(place, value, size);
        record->has_undo = record->has_undo || tag == FIELD_UNDO_MS;
    }
}

bool catalog_record_get_rename(const struct catalog_record *removal, struct catalog_record *rename)
{
    if (removal->successor_id == 0 ||
        (removal->type != CATALOG_TOPIC_DELETED && removal->type != CATALOG_TOPIC_UNLINKED))
        return false;
    *rename = (struct catalog_record){.type = CATALOG_TOPIC_RESTORED,
                                      .number = removal->number,
                                      .node_id = removal->successor_id,
                                      .time_ns = removal->time_ns,
                                      .named_ns = removal->successor_ns};
    memcpy(rename->name, removal->name, sizeof(rename->name));
    return true;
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
