#include "format/pack_index.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/record_header.h"

enum {
    AT_PLAIN_BYTES = 0,
    AT_STORED_BYTES = 4,
    AT_INDEX = 8,
    AT_STREAM_OFFSET = 12,
    AT_TIME_NS = 16,
    AT_STORED_CRC = 24,
    AT_PLAIN_CRC = 28,
};

#define STARTS_ENTRY_BIT 0x80000000U /* in the field of the plain bytes */

static const uint8_t footer_magic[4] = {'W', 'E', 'N', 'D'};

/* The last 4 bytes of an index are the checksum of the others. */
static uint32_t index_crc(const struct block_header *pack, const uint8_t *bytes)
{
    return crc32c(record_seed(pack->salt), bytes, pack_index_bytes(pack->pack.frame_count) - 4);
}

void pack_index_encode(const struct block_header *pack, const struct pack_frame *frames, uint8_t *bytes)
{
    uint8_t *item = bytes;
    for (uint32_t i = 0; i < pack->pack.frame_count; i++, item += PACK_ITEM_BYTES) {
        const struct pack_frame *frame = &frames[i];
        store_le32(item + AT_PLAIN_BYTES, frame->plain_bytes | (frame->starts_entry ? STARTS_ENTRY_BIT : 0));
        store_le32(item + AT_STORED_BYTES, frame->stored_bytes);
        store_le32(item + AT_INDEX, frame->index);
        store_le32(item + AT_STREAM_OFFSET, frame->stream_offset);
        store_le64(item + AT_TIME_NS, frame->time_ns);
        store_le32(item + AT_STORED_CRC, frame->stored_crc);
        store_le32(item + AT_PLAIN_CRC, frame->plain_crc);
    }
    store_le32(item, 0);
    store_le32(item + 4, index_crc(pack, bytes));
}

bool pack_index_decode(const struct block_header *pack, const uint8_t *bytes, struct pack_frame *frames)
{
    uint32_t count = pack->pack.frame_count;
    uint32_t header_bytes = block_header_bytes(pack->name_bytes);
    if (load_le32(bytes + pack_index_bytes(count) - 4) != index_crc(pack, bytes))
        return false;
    uint64_t place = header_bytes;
    uint64_t position = header_bytes + pack_index_bytes(count);
    for (uint32_t i = 0; i < count; i++, bytes += PACK_ITEM_BYTES) {
        struct pack_frame *frame = &frames[i];
        *frame = (struct pack_frame){.place = (uint32_t)place,
                                     .plain_bytes = load_le32(bytes + AT_PLAIN_BYTES) & ~STARTS_ENTRY_BIT,
                                     .position = (uint32_t)position,
                                     .stored_bytes = load_le32(bytes + AT_STORED_BYTES),
                                     .index = load_le32(bytes + AT_INDEX),
                                     .stream_offset = load_le32(bytes + AT_STREAM_OFFSET),
                                     .time_ns = load_le64(bytes + AT_TIME_NS),
                                     .starts_entry = (load_le32(bytes + AT_PLAIN_BYTES) & STARTS_ENTRY_BIT) != 0,
                                     .stored_crc = load_le32(bytes + AT_STORED_CRC),
                                     .plain_crc = load_le32(bytes + AT_PLAIN_CRC)};
        place += frame->plain_bytes;
        position += frame->stored_bytes;
        if (frame->plain_bytes == 0 || frame->plain_bytes > FRAME_PLAIN_MAX || frame->stored_bytes == 0 ||
            frame->stored_bytes > FRAME_STORED_MAX)
            return false;
    }
    return place <= pack->pack.plain_bytes && position + pack_trailer_bytes(header_bytes, count) <= pack->block_bytes;
}

void pack_trailer_encode(const struct block_header *pack, const struct pack_frame *frames, uint8_t *bytes)
{
    uint8_t header[BLOCK_HEADER_MAX];
    uint32_t header_bytes = block_header_encode(pack, header);
    pack_index_encode(pack, frames, bytes);
    bytes += pack_index_bytes(pack->pack.frame_count);
    memcpy(bytes, header, header_bytes);
    memcpy(bytes + header_bytes, footer_magic, sizeof(footer_magic));
    store_le32(bytes + header_bytes + sizeof(footer_magic), header_bytes);
}

bool pack_trailer_decode(const uint8_t page[BLOCK_ALIGNMENT], struct block_header *pack)
{
    const uint8_t *footer = page + BLOCK_ALIGNMENT - PACK_FOOTER_BYTES;
    uint32_t header_bytes = load_le32(footer + sizeof(footer_magic));
    return memcmp(footer, footer_magic, sizeof(footer_magic)) == 0 && header_bytes <= BLOCK_HEADER_MAX &&
           block_header_decode(footer - header_bytes, header_bytes, pack) && block_header_is_pack(pack) &&
           block_header_bytes(pack->name_bytes) == header_bytes;
}
