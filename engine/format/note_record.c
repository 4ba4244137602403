#include "format/note_record.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum { AT_CRC = 0, AT_KIND = 4, AT_COUNT = 5, AT_TEXT_BYTES = 6, AT_FIRST = 8, AT_SECOND = 16, AT_NUMBERS = 24 };

static size_t length_of(size_t count, size_t text_bytes)
{
    return (size_t)round_up(AT_NUMBERS + count * sizeof(uint64_t) + text_bytes, NOTE_ALIGNMENT);
}

size_t note_record_bytes(const struct note *note)
{
    return length_of(note->count, note->text.length);
}

size_t note_record_length(const uint8_t *bytes)
{
    return length_of(bytes[AT_COUNT], load_le16(bytes + AT_TEXT_BYTES));
}

void note_record_encode(const struct note *note, uint8_t *bytes)
{
    memset(bytes, 0, note_record_bytes(note));
    bytes[AT_KIND] = (uint8_t)note->key.kind;
    bytes[AT_COUNT] = (uint8_t)note->count;
    store_le16(bytes + AT_TEXT_BYTES, (uint16_t)note->text.length);
    store_le64(bytes + AT_FIRST, note->key.first);
    store_le64(bytes + AT_SECOND, note->key.second);
    for (size_t i = 0; i < note->count; i++)
        store_le64(bytes + AT_NUMBERS + i * sizeof(uint64_t), note->numbers[i]);
    if (note->text.length > 0)
        memcpy(bytes + AT_NUMBERS + note->count * sizeof(uint64_t), note->text.data, note->text.length);
}

void note_record_read(const uint8_t *bytes, struct note *note)
{
    *note = (struct note){.key = {bytes[AT_KIND], load_le64(bytes + AT_FIRST), load_le64(bytes + AT_SECOND)},
                          .count = bytes[AT_COUNT]};
    for (size_t i = 0; i < note->count; i++)
        note->numbers[i] = load_le64(bytes + AT_NUMBERS + i * sizeof(uint64_t));
    note->text =
        (struct walrus_slice){bytes + AT_NUMBERS + note->count * sizeof(uint64_t), load_le16(bytes + AT_TEXT_BYTES)};
}

/* With the place in it, a text that imitates a record is none to the search after damage. */
static uint32_t checksum(const uint8_t *bytes, size_t length, uint64_t log_id, uint64_t place)
{
    uint8_t seed[2 * sizeof(uint64_t)];
    store_le64(seed, log_id);
    store_le64(seed + sizeof(uint64_t), place);
    return crc32c(crc32c(0, seed, sizeof(seed)), bytes + AT_KIND, length - AT_KIND);
}

void note_records_seal(uint8_t *bytes, size_t size, uint64_t log_id, uint64_t place)
{
    for (size_t at = 0; at < size; at += note_record_length(bytes + at))
        store_le32(bytes + at + AT_CRC, checksum(bytes + at, note_record_length(bytes + at), log_id, place + at));
}

size_t note_record_decode(const uint8_t *bytes, size_t size, uint64_t log_id, uint64_t place, struct note *note)
{
    if (size < AT_NUMBERS || bytes[AT_KIND] == 0 || bytes[AT_COUNT] > NOTE_NUMBERS_MAX ||
        load_le16(bytes + AT_TEXT_BYTES) > NOTE_TEXT_MAX)
        return 0;
    size_t length = note_record_length(bytes);
    if (length > size || load_le32(bytes + AT_CRC) != checksum(bytes, length, log_id, place))
        return 0;
    note_record_read(bytes, note);
    return length;
}
