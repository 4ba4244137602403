#include "format/position_record.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum {
    AT_CRC = 0,
    AT_COVERED = 4,
    AT_CACHE_TAG = 4,
    AT_CACHE_ID = 8,
    AT_SEQUENCE = 16,
    AT_OFFSET = 24,
    AT_OLDER = 32,
    AT_NEWER = 48,
};

static uint32_t checksum(const uint8_t bytes[POSITION_RECORD_BYTES], uint64_t log_id, uint64_t slot)
{
    uint8_t owner[16];
    store_le64(owner, log_id);
    store_le64(owner + 8, slot);
    return crc32c(crc32c(0, owner, sizeof(owner)), bytes + AT_COVERED, POSITION_RECORD_BYTES - AT_COVERED);
}

static void store_version(uint8_t *bytes, struct slot_version version)
{
    store_le64(bytes, version.generation);
    store_le64(bytes + 8, version.time_ns);
}

static struct slot_version load_version(const uint8_t *bytes)
{
    return (struct slot_version){load_le64(bytes), load_le64(bytes + 8)};
}

void position_record_encode(const struct position_record *record, uint64_t log_id, uint64_t slot,
                            uint8_t bytes[POSITION_RECORD_BYTES])
{
    memset(bytes, 0, POSITION_RECORD_BYTES);
    store_le32(bytes + AT_CACHE_TAG, record->cache_tag);
    store_le64(bytes + AT_CACHE_ID, record->cache_id);
    store_le64(bytes + AT_SEQUENCE, record->sequence);
    store_le64(bytes + AT_OFFSET, record->offset);
    store_version(bytes + AT_OLDER, record->older);
    store_version(bytes + AT_NEWER, record->newer);
    store_le32(bytes + AT_CRC, checksum(bytes, log_id, slot));
}

bool position_record_decode(const uint8_t bytes[POSITION_RECORD_BYTES], uint64_t log_id, uint64_t slot,
                            struct position_record *record)
{
    if (load_le32(bytes + AT_CRC) != checksum(bytes, log_id, slot))
        return false;
    *record = (struct position_record){.cache_id = load_le64(bytes + AT_CACHE_ID),
                                       .cache_tag = load_le32(bytes + AT_CACHE_TAG),
                                       .sequence = load_le64(bytes + AT_SEQUENCE),
                                       .offset = load_le64(bytes + AT_OFFSET),
                                       .older = load_version(bytes + AT_OLDER),
                                       .newer = load_version(bytes + AT_NEWER)};
    return true;
}

static bool is_version(struct slot_version version, const struct cursor_record *copy)
{
    return version.generation != 0 && version.generation == copy->generation && version.time_ns == copy->time_ns;
}

bool position_record_corrects(const struct position_record *record, const struct cursor_record *copy)
{
    return (is_version(record->older, copy) || is_version(record->newer, copy)) && record->sequence < copy->sequence;
}
