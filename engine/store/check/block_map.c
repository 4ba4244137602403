#include "store/check/block_map.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "store/block/frame_cache.h"

static int read_pack(const struct block_map *map, void *bytes, size_t size, uint64_t position)
{
    return io_read_padded(map->block->segment->file, bytes, size, map->block->segment_offset + position);
}

static uint64_t header_copy_position(const struct block_map *map)
{
    return map->block->disk_bytes - PACK_FOOTER_BYTES - map->block->first_place;
}

static uint32_t index_bytes(const struct block_map *map)
{
    return pack_index_bytes(map->header.pack.frame_count);
}

/* A header with a valid checksum can still claim more frames than its pack has room for. */
static bool has_room_for_index(const struct block_map *map)
{
    return map->block->first_place + (uint64_t)2 * index_bytes(map) <= header_copy_position(map);
}

/* Reads the header from where the search for blocks found it. */
static int load_header(struct block_map *map, uint64_t log_id)
{
    const struct found_block *block = map->block;
    uint8_t *bytes = map->header_bytes;
    int rc = read_pack(map, bytes, block->first_place, block->lacks_header ? header_copy_position(map) : 0);
    if (rc < 0)
        return rc;
    bool is_valid = block_header_decode(bytes, block->first_place, &map->header) ||
                    block_header_mend(bytes, block->first_place, log_id, &map->header);
    is_valid = is_valid && block_header_is_pack(&map->header) &&
               block_header_bytes(map->header.name_bytes) == block->first_place;
    return is_valid ? 0 : -EAGAIN;
}

static int load_index(struct block_map *map)
{
    const uint32_t size = index_bytes(map);
    const uint64_t positions[] = {map->block->first_place, header_copy_position(map) - size};
    uint8_t *bytes = malloc(size);
    int rc = bytes ? 0 : -ENOMEM;
    for (size_t i = 0; rc == 0 && i < 2; i++) {
        rc = read_pack(map, bytes, size, positions[i]);
        if (rc < 0)
            break;
        if (map->index) {
            map->is_index_valid[i] = memcmp(bytes, map->index, size) == 0;
        } else if (pack_index_decode(&map->header, bytes, map->frames)) {
            map->is_index_valid[i] = true;
            map->index = malloc(size);
            if (map->index)
                memcpy(map->index, bytes, size);
            else
                rc = -ENOMEM;
        }
    }
    free(bytes);
    return rc;
}

int block_map_load(struct block_map *map, const struct found_block *block, uint64_t log_id)
{
    *map = (struct block_map){.block = block};
    if (!block->is_pack)
        return 0;
    int rc = load_header(map, log_id);
    if (rc < 0)
        return rc;
    map->frames = calloc(map->header.pack.frame_count, sizeof(*map->frames));
    if (!map->frames)
        return -ENOMEM;
    return has_room_for_index(map) ? load_index(map) : 0;
}

void block_map_free(struct block_map *map)
{
    free(map->index);
    free(map->frames);
}

/* ---- places ---- */

/* The last frame that begins at or before the place. */
static const struct pack_frame *frame_at(const struct block_map *map, uint64_t place)
{
    size_t after = LOWER_BOUND(i, map->header.pack.frame_count, map->frames[i].place <= place);
    return &map->frames[after > 0 ? after - 1 : 0];
}

struct file_extent block_map_extent(const struct block_map *map, uint64_t place, uint64_t bytes)
{
    const struct found_block *block = map->block;
    if (!block->is_pack || place < block->first_place)
        return (struct file_extent){block->segment_offset + place, bytes};
    if (!map->index) {
        uint64_t position = min_u64(block->first_place + index_bytes(map), block->disk_bytes);
        return (struct file_extent){block->segment_offset + position, bytes > 0 ? block->disk_bytes - position : 0};
    }
    const struct pack_frame *first = frame_at(map, place);
    struct file_extent extent = {block->segment_offset + first->position, 0};
    if (bytes > 0 && place < first->place + first->plain_bytes) {
        const struct pack_frame *last = frame_at(map, place + bytes - 1);
        extent.bytes = last->position + last->stored_bytes - first->position;
    }
    return extent;
}

/* ---- faults ---- */

struct fault_search {
    const struct block_map *map;
    void (*visit)(const struct pack_fault *fault, void *context);
    void *context;
};

static void report(const struct fault_search *search, enum pack_fault_kind kind, uint64_t position, uint64_t bytes,
                   const uint8_t *right_bytes)
{
    const struct pack_fault fault = {kind, {search->map->block->segment_offset + position, bytes}, right_bytes};
    search->visit(&fault, search->context);
}

static int find_wrong_bits(const struct fault_search *search, struct frame_cache *cache)
{
    const struct block_map *map = search->map;
    const struct frame_origin origin = {map->block->seed, map->header.framing, map->header.first_sequence};
    struct frame_decoder *decoder = frame_cache_take_decoder(cache);
    uint8_t *plain = malloc(min_u64(map->block->bytes, FRAME_PLAIN_MAX));
    int rc = decoder && plain ? 0 : -ENOMEM;
    for (uint32_t i = 0; rc >= 0 && i < map->header.pack.frame_count; i++) {
        const struct pack_frame *frame = &map->frames[i];
        size_t wrong_byte = 0;
        rc = read_pack(map, decoder->stored, frame->stored_bytes, frame->position);
        if (rc == 0)
            rc = frame_decode(decoder->coder, &origin, frame, decoder->stored, plain, &wrong_byte);
        if (rc == FRAME_MENDED)
            report(search, PACK_FAULT_BIT, frame->position + wrong_byte, 1, decoder->stored + wrong_byte);
    }
    free(plain);
    if (decoder)
        frame_cache_give_decoder(cache, decoder);
    return rc < 0 ? rc : 0;
}

static int compare_header_copy(const struct fault_search *search)
{
    const struct block_map *map = search->map;
    const uint32_t size = map->block->first_place + PACK_FOOTER_BYTES;
    uint8_t found[BLOCK_HEADER_MAX + PACK_FOOTER_BYTES];
    uint8_t *trailer = malloc(index_bytes(map) + size);
    if (!trailer)
        return -ENOMEM;
    pack_trailer_encode(&map->header, map->frames, trailer);
    uint8_t *right = trailer + index_bytes(map);
    memcpy(right, map->header_bytes, map->block->first_place); /* with its reserved bytes */
    int rc = read_pack(map, found, size, header_copy_position(map));
    if (rc == 0 && memcmp(found, right, size) != 0)
        report(search, PACK_FAULT_HEADER_COPY, header_copy_position(map), size, right);
    free(trailer);
    return rc;
}

int block_map_find_faults(const struct block_map *map, struct frame_cache *cache,
                          void (*visit)(const struct pack_fault *fault, void *context), void *context)
{
    const struct fault_search search = {map, visit, context};
    const struct found_block *block = map->block;
    if (block->lacks_header)
        report(&search, PACK_FAULT_HEADER, 0, block->first_place, map->header_bytes);
    if (!map->is_index_valid[0])
        report(&search, PACK_FAULT_INDEX, block->first_place, index_bytes(map), map->index);
    int rc = map->index ? find_wrong_bits(&search, cache) : 0;
    if (rc < 0)
        return rc;
    if (!map->is_index_valid[1] && has_room_for_index(map))
        report(&search, PACK_FAULT_INDEX_COPY, header_copy_position(map) - index_bytes(map), index_bytes(map),
               map->index);
    return compare_header_copy(&search);
}
