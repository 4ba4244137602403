#include "format/cursor_slot.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum {
    AT_CRC = 0,
    AT_EPOCH = 4,
    AT_TOPIC_ID = 8,
    AT_GROUP_ID = 16,
    AT_GENERATION = 24,
    AT_SEQUENCE = 32,
    AT_OFFSET = 40,
    AT_TIME_NS = 48,
    AT_TRIMMED_NS = 56,
};

/* No slot is written so often. */
#define GENERATION_MAX (UINT64_C(1) << 48)
/* What a slot that was blank begins with is 2, and one more for each write that failed; ids grow from 1 on. So bytes
 * of something else are not taken for it. */
#define FIRST_GENERATION_MAX 8u
#define FIRST_TOPIC_ID_MAX UINT32_MAX

/* In the place of the trimmed time, which only a head has. */
#define WORKER_MARK 1u

#define COVERED_BYTES (CURSOR_COPY_BYTES - 4u) /* by the checksum, which comes first */

static uint32_t checksum(const uint8_t bytes[CURSOR_COPY_BYTES], uint64_t log_id, uint64_t slot)
{
    uint8_t place[16];
    store_le64(place, log_id);
    store_le64(place + 8, slot);
    return crc32c(crc32c(0, place, sizeof(place)), bytes + AT_CRC + 4, COVERED_BYTES);
}

void cursor_copy_encode(const struct cursor_record *record, uint64_t log_id, uint64_t slot,
                        uint8_t bytes[CURSOR_COPY_BYTES])
{
    memset(bytes, 0, CURSOR_COPY_BYTES);
    store_le32(bytes + AT_EPOCH, record->epoch);
    store_le64(bytes + AT_TOPIC_ID, record->topic_id);
    store_le64(bytes + AT_GROUP_ID, record->group_id);
    store_le64(bytes + AT_GENERATION, record->generation);
    store_le64(bytes + AT_SEQUENCE, record->sequence);
    store_le64(bytes + AT_OFFSET, record->offset);
    store_le64(bytes + AT_TIME_NS, record->time_ns);
    store_le64(bytes + AT_TRIMMED_NS, record->has_workers ? WORKER_MARK : record->trimmed_ns);
    store_le32(bytes + AT_CRC, checksum(bytes, log_id, slot));
}

void cursor_slot_encode(const struct cursor_record *record, uint64_t log_id, uint64_t slot,
                        uint8_t bytes[CURSOR_SLOT_BYTES])
{
    struct cursor_record copy = *record;
    copy.trimmed_ns = 0; /* see is_plausible() and is_unfinished() */
    copy.has_workers = record->has_workers && !record->first;
    for (unsigned i = 0; i < 2; i++, copy.generation--)
        cursor_copy_encode(&copy, log_id, slot, bytes + copy.generation % 2 * CURSOR_COPY_BYTES);
}

bool cursor_copy_decode(const uint8_t bytes[CURSOR_COPY_BYTES], uint64_t log_id, uint64_t slot,
                        struct cursor_record *record)
{
    if (load_le32(bytes + AT_CRC) != checksum(bytes, log_id, slot))
        return false;
    memset(record, 0, sizeof(*record));
    record->epoch = load_le32(bytes + AT_EPOCH);
    record->topic_id = load_le64(bytes + AT_TOPIC_ID);
    record->group_id = load_le64(bytes + AT_GROUP_ID);
    record->generation = load_le64(bytes + AT_GENERATION);
    record->sequence = load_le64(bytes + AT_SEQUENCE);
    record->offset = load_le64(bytes + AT_OFFSET);
    record->time_ns = load_le64(bytes + AT_TIME_NS);
    const uint64_t last_word = load_le64(bytes + AT_TRIMMED_NS);
    record->has_workers = record->group_id != CURSOR_GROUP_RETAINED && last_word == WORKER_MARK;
    record->trimmed_ns = record->has_workers ? 0 : last_word;
    return true;
}

/* Puts right a single wrong bit, which the checksum tells: one of what it covers, or its own. */
static bool mend(const uint8_t copy[CURSOR_COPY_BYTES], uint64_t log_id, uint64_t slot, struct cursor_record *record)
{
    uint8_t bytes[CURSOR_COPY_BYTES];
    memcpy(bytes, copy, sizeof(bytes));
    uint32_t right = checksum(bytes, log_id, slot), difference = load_le32(bytes + AT_CRC) ^ right;
    size_t bit = crc32c_wrong_bit(difference, COVERED_BYTES);
    if (bit < COVERED_BYTES * 8)
        bytes[CURSOR_COPY_BYTES - COVERED_BYTES + bit / 8] ^= (uint8_t)(1u << (bit % 8));
    else if (__builtin_popcount(difference) == 1)
        store_le32(bytes + AT_CRC, right);
    return cursor_copy_decode(bytes, log_id, slot, record);
}

/* Whether what the copy's checksum does not vouch for may be what was written. */
static bool is_plausible(const uint8_t copy[CURSOR_COPY_BYTES], unsigned index, struct cursor_record *claim)
{
    claim->topic_id = load_le64(copy + AT_TOPIC_ID);
    claim->group_id = load_le64(copy + AT_GROUP_ID);
    claim->generation = load_le64(copy + AT_GENERATION);
    return claim->topic_id != 0 && claim->generation % 2 == index && claim->generation < GENERATION_MAX &&
           load_le64(copy + AT_TRIMMED_NS) <= WORKER_MARK;
}

static void look_at_damaged(const uint8_t bytes[CURSOR_SLOT_BYTES], uint64_t log_id, uint64_t slot,
                            struct cursor_slot *content)
{
    content->state = CURSOR_SLOT_DAMAGED;
    content->noted = bytes[0] == 0xff && memcmp(bytes, bytes + 1, CURSOR_SLOT_BYTES - 1) == 0;
    for (unsigned i = 0; i < 2; i++) {
        const uint8_t *copy = bytes + (size_t)i * CURSOR_COPY_BYTES;
        struct cursor_record found = {0};
        if (bytes_are_zero(copy, CURSOR_COPY_BYTES))
            continue;
        content->topic_ids[i] = load_le64(copy + AT_TOPIC_ID);
        if (mend(copy, log_id, slot, &found) &&
            (content->state == CURSOR_SLOT_DAMAGED || found.generation > content->record.generation)) {
            content->state = CURSOR_SLOT_MENDED;
            content->record = found;
        } else if (is_plausible(copy, i, &found)) {
            content->claims[content->claim_count++] = found;
        }
    }
    content->torn = content->state == CURSOR_SLOT_MENDED;
}

/*
 * Whether neither copy holds because a power cut took a part of the slot's first write. It went to both copies, and
 * what is gone lies before or behind some word: one copy is blank, and the other begins or ends with zeros, where the
 * checksum or the time was. The last word is zero in a first write, and not where 0xff notes a loss.
 */
static bool is_unfinished(const uint8_t bytes[CURSOR_SLOT_BYTES])
{
    const uint8_t *first = bytes, *second = bytes + CURSOR_COPY_BYTES;
    bool begun = bytes_are_zero(second, CURSOR_COPY_BYTES) && load_le64(first + AT_TIME_NS) == 0;
    bool ended = bytes_are_zero(first, CURSOR_COPY_BYTES) && load_le64(second + AT_CRC) == 0;
    const uint8_t *copy = begun ? first : second;
    return (begun || ended) && load_le32(copy + AT_CRC + 4) == 0 && load_le64(copy + AT_TRIMMED_NS) == 0 &&
           load_le64(copy + AT_GENERATION) <= FIRST_GENERATION_MAX &&
           load_le64(copy + AT_TOPIC_ID) <= FIRST_TOPIC_ID_MAX;
}

void cursor_slot_decode(const uint8_t bytes[CURSOR_SLOT_BYTES], uint64_t log_id, uint64_t slot,
                        struct cursor_slot *content)
{
    const uint8_t *first = bytes, *second = bytes + CURSOR_COPY_BYTES;
    struct cursor_record other;
    memset(content, 0, sizeof(*content));
    if (bytes_are_zero(bytes, CURSOR_SLOT_BYTES)) /* most of a file's slots: no need of checksums */
        return;
    bool first_holds = cursor_copy_decode(first, log_id, slot, &content->record);
    bool second_holds = cursor_copy_decode(second, log_id, slot, &other);
    if (second_holds && (!first_holds || other.generation > content->record.generation))
        content->record = other;
    if (!first_holds && !second_holds) {
        content->torn = true;
        if (!is_unfinished(bytes))
            look_at_damaged(bytes, log_id, slot, content);
        return;
    }
    content->state = CURSOR_SLOT_VALID;
    content->alone = first_holds != second_holds;
    const uint8_t *wrong = first_holds ? second : first;
    content->torn = content->alone && !bytes_are_zero(wrong, CURSOR_COPY_BYTES);
    if (content->torn && mend(wrong, log_id, slot, &other)) {
        content->state = CURSOR_SLOT_MENDED;
        content->alone = content->torn = false;
        if (other.generation > content->record.generation)
            content->record = other;
    }
}

bool cursor_witness_add(struct cursor_witness *witness, const uint8_t *slots, size_t count)
{
    size_t written = 0;
    while (written < count && !bytes_are_zero(slots + written * CURSOR_SLOT_BYTES, CURSOR_SLOT_BYTES))
        written++;
    witness->slots += written;
    witness->crc = crc32c(witness->crc, slots, written * CURSOR_SLOT_BYTES);
    return written == count;
}

void cursor_witness_judge(const struct cursor_witness *witness, bool changed, uint64_t slot,
                          struct cursor_slot *content)
{
    if (slot >= witness->slots)
        return;
    /* The remains of a first write that a crash tore stay where they are. */
    if (content->state == CURSOR_SLOT_BLANK && (!content->torn || changed)) {
        *content = (struct cursor_slot){.state = CURSOR_SLOT_DAMAGED};
    } else if (content->state == CURSOR_SLOT_VALID && content->alone && changed) {
        content->state = CURSOR_SLOT_OLD;
        content->torn = true;
    }
}
