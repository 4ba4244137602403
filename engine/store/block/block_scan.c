#include "store/block/block_scan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/line_run.h"

#define SECTOR_BYTES 512u
/* A valid header whose payload does not hold is damage, once or twice in a block. Where there are thousands, somebody
 * has put them there, so that each is read to the end of the block: then nothing is found in it any more. */
#define IN_VAIN_BLOCKS 8u
#define IN_VAIN_BYTES ((uint64_t)64 << 20)

void block_scan_init(struct block_scan *scan, struct io_file *file, uint64_t segment_offset, uint64_t bytes,
                     uint32_t seed, struct scan_window *window)
{
    *scan = (struct block_scan){.file = file,
                                .segment_offset = segment_offset,
                                .bytes = bytes,
                                .seed = seed,
                                .window = window,
                                .read_bytes = SCAN_WINDOW_BYTES};
}

/* Makes the window hold at least `size` bytes from `place` (both inside the block). */
static int look(struct block_scan *scan, uint64_t place, size_t size, const uint8_t **bytes)
{
    size_t wanted = (size_t)min_u64(scan->bytes - place, max_u64(size, scan->read_bytes));
    return scan_window_look(scan->window, scan->file, scan->segment_offset + place, size, wanted, bytes);
}

int block_scan_copy(struct block_scan *scan, uint64_t place, void *bytes, size_t size)
{
    size_t inside = place < scan->bytes ? (size_t)min_u64(size, scan->bytes - place) : 0;
    const uint8_t *held;
    memset((uint8_t *)bytes + inside, 0, size - inside);
    if (scan_window_held(scan->window, scan->file, scan->segment_offset + place, &held) < inside)
        return io_read_padded(scan->file, bytes, inside, scan->segment_offset + place);
    if (inside > 0)
        memcpy(bytes, held, inside);
    return 0;
}

int block_scan_header(struct block_scan *scan, uint64_t place, struct record_header *header)
{
    const uint8_t *bytes;
    if (place + RECORD_HEADER_BYTES > scan->bytes)
        return 0;
    int rc = look(scan, place, RECORD_HEADER_BYTES, &bytes);
    if (rc < 0)
        return rc;
    return record_header_decode(bytes, scan->seed, header) && place + record_total_bytes(header) <= scan->bytes;
}

int block_scan_run(struct block_scan *scan, uint64_t place, const struct record_header *run, const uint8_t **payload)
{
    int rc = look(scan, place + RECORD_HEADER_BYTES, run->payload_bytes, payload);
    return rc < 0 ? rc : line_run_holds(run, *payload);
}

int block_scan_payload(struct block_scan *scan, uint64_t place, const struct record_header *header)
{
    const uint8_t *bytes;
    if (header->more_entries > 0)
        return block_scan_run(scan, place, header, &bytes);
    uint64_t at = place + RECORD_HEADER_BYTES;
    uint64_t left = (uint64_t)header->extension_words * 8 + header->payload_bytes;
    uint32_t crc = 0;
    while (left > 0) {
        size_t part = (size_t)min_u64(left, SCAN_WINDOW_BYTES);
        int rc = look(scan, at, part, &bytes);
        if (rc < 0)
            return rc;
        crc = crc32c(crc, bytes, part);
        at += part;
        left -= part;
    }
    return crc == header->payload_crc;
}

/* The first place from `place` on where a record's header may stand; or, where the window shows none, the place from
 * which on it does not show enough. */
static uint64_t next_plausible(const struct block_scan *scan, uint64_t place)
{
    const uint8_t *bytes = NULL;
    size_t held = scan_window_held(scan->window, scan->file, scan->segment_offset + place, &bytes);
    uint64_t end = place + min_u64(held, scan->bytes - place);
    while (place + RECORD_HEADER_BYTES <= end && !record_header_plausible(bytes)) {
        place += RECORD_ALIGNMENT;
        bytes += RECORD_ALIGNMENT;
    }
    return place;
}

struct expected_record block_scan_behind(const struct block_scan *scan, uint64_t place,
                                         const struct record_header *header)
{
    struct expected_record behind = {place + record_total_bytes(header), header->index, header->stream_offset};
    if (header->kind == RECORD_ENTRY) {
        behind.index += record_entry_count(header);
        behind.stream_offset += (uint64_t)header->payload_bytes + scan->delimiter_bytes;
    }
    return behind;
}

/* Steps over what the window holds from *place on. False: it is not all zero. */
static bool held_is_zero(const struct block_scan *scan, uint64_t *place)
{
    const uint8_t *bytes = NULL;
    size_t held = scan_window_held(scan->window, scan->file, scan->segment_offset + *place, &bytes);
    held = (size_t)min_u64(held, scan->bytes - *place);
    *place += held;
    return bytes_are_zero(bytes, held);
}

/*
 * Moves *place, where no header stands, to the next place where one may. Holes, the file's end and the unreadable parts
 * of a pack are not read.
 */
static int step_to_plausible(const struct block_scan *scan, uint64_t *place)
{
    const struct io_ops *ops = scan->file->ops;
    uint64_t held_end = *place;
    uint64_t data = 0;
    int rc = 0;
    const bool is_zero = held_is_zero(scan, &held_end);
    *place = next_plausible(scan, *place);
    if (held_end >= scan->bytes)
        return 0;
    if (is_zero)
        rc = ops->next_data(scan->file, scan->segment_offset + held_end, &data);
    else if (ops->next_readable && *place + RECORD_HEADER_BYTES > held_end)
        rc = ops->next_readable(scan->file, scan->segment_offset + *place, &data);
    else
        return 0;
    if (rc < 0 && rc != -ENXIO)
        return rc;
    /* A header may begin with zeros, or with the filler's bytes. */
    const uint64_t next = rc < 0 ? scan->bytes : (data - scan->segment_offset) / RECORD_ALIGNMENT * RECORD_ALIGNMENT;
    *place = max_u64(*place, next - min_u64(next, RECORD_HEADER_BYTES - RECORD_ALIGNMENT));
    return 0;
}

int block_scan_search(struct block_scan *scan, uint64_t place, uint32_t least_index, uint64_t *found,
                      struct record_header *header)
{
    place = round_up(place, RECORD_ALIGNMENT);
    while (place + RECORD_HEADER_BYTES <= scan->bytes) {
        const uint8_t *bytes;
        int rc = look(scan, place, RECORD_HEADER_BYTES, &bytes);
        if (rc < 0)
            return rc;
        if (!record_header_plausible(bytes)) {
            rc = step_to_plausible(scan, &place);
            if (rc < 0)
                return rc;
            continue;
        }
        /* A header can look valid inside a payload only if somebody knew the block's salt; the whole record must hold.
         */
        rc = block_scan_header(scan, place, header);
        if (rc > 0 && header->index >= least_index) {
            rc = block_scan_payload(scan, place, header);
            scan->in_vain += rc == 0 ? record_extension_bytes(header) + header->payload_bytes : 0;
        } else if (rc > 0) {
            rc = 0;
        }
        if (rc < 0)
            return rc;
        if (rc > 0) {
            *found = place;
            return 1;
        }
        if (scan->in_vain > IN_VAIN_BYTES + IN_VAIN_BLOCKS * scan->bytes)
            return 0;
        place += RECORD_ALIGNMENT;
    }
    return 0;
}

int block_scan_is_zero(struct block_scan *scan, uint64_t place)
{
    while (place < scan->bytes) {
        uint64_t data;
        if (!held_is_zero(scan, &place))
            return 0;
        if (place >= scan->bytes)
            return 1;
        int rc = scan->file->ops->next_data(scan->file, scan->segment_offset + place, &data);
        if (rc == -ENXIO)
            return 1;
        if (rc < 0)
            return rc;
        place = max_u64(place, data - min_u64(data, scan->segment_offset));
        if (place >= scan->bytes)
            return 1;
        const uint8_t *bytes;
        rc = look(scan, place, (size_t)min_u64(scan->bytes - place, SCAN_WINDOW_BYTES), &bytes);
        if (rc < 0)
            return rc;
    }
    return 1;
}

/* Of a blot (record_header.h) a power cut may have left a part, at either edge. No time ends so. */
static bool is_partly_blotted(const uint8_t bytes[RECORD_HEADER_BYTES])
{
    return bytes[RECORD_HEADER_BYTES - 1] == RECORD_BLOT_BYTE ||
           (bytes[0] == RECORD_BLOT_BYTE && bytes[1] == RECORD_BLOT_BYTE);
}

/* Nothing of a header is lost if it lies in one sector and neither of its edges is zero: the checksum, the kind, the
 * time's top. */
static bool header_is_whole(const struct block_scan *scan, uint64_t place, const uint8_t bytes[RECORD_HEADER_BYTES])
{
    uint64_t at = scan->segment_offset + place;
    bool one_sector = at / SECTOR_BYTES == (at + RECORD_HEADER_BYTES - 1) / SECTOR_BYTES;
    return one_sector && bytes[0] != 0 && bytes[1] != 0 && bytes[RECORD_HEADER_BYTES - 1] != 0 &&
           record_header_plausible(bytes) && !is_partly_blotted(bytes);
}

int block_scan_may_be_lost(struct block_scan *scan, uint64_t place, uint64_t payload_bytes)
{
    const uint8_t *bytes;
    if (place + RECORD_HEADER_BYTES > scan->bytes)
        return 1;
    if (payload_bytes == 0) {
        int rc = look(scan, place, RECORD_HEADER_BYTES, &bytes);
        return rc < 0 ? rc : !header_is_whole(scan, place, bytes);
    }
    /* What is gone of a sector is a part at its edge, or at the end of what was written into it. */
    uint64_t at = place + RECORD_HEADER_BYTES, end = at + payload_bytes;
    while (at < end) {
        uint64_t in_sector = (scan->segment_offset + at) % SECTOR_BYTES;
        size_t part = (size_t)min_u64(end - at, SECTOR_BYTES - in_sector);
        int rc = look(scan, at, part, &bytes);
        if (rc < 0)
            return rc;
        if (bytes[part - 1] == 0 || (in_sector == 0 && bytes[0] == 0))
            return 1;
        at += part;
    }
    return 0;
}

int block_scan_find_index(const struct block *block, uint32_t index, uint64_t *place)
{
    struct scan_window window = {.bytes = malloc(SCAN_WINDOW_BYTES)};
    if (!window.bytes)
        return -ENOMEM;
    struct block_scan scan;
    struct record_header header;
    block_scan_init(&scan, block_file(block), block->segment_offset, block->bytes, block->seed, &window);
    uint64_t at = block->first_place;
    int rc;
    for (;;) {
        rc = block_scan_header(&scan, at, &header);
        if (rc <= 0 || (header.kind == RECORD_ENTRY && header.index == index))
            break;
        at += record_total_bytes(&header);
    }
    if (rc > 0)
        *place = at;
    free(window.bytes);
    return rc > 0 ? 0 : rc < 0 ? rc : -ENOENT;
}

int block_scan_may_be_whole(const struct block *block, uint64_t place, uint64_t record_bytes)
{
    struct io_file *file = block_file(block);
    uint8_t last;
    int rc = io_full_read(file, &last, 1, block->segment_offset + place + record_bytes - 1);
    if (rc != -ENODATA)
        return 1;
    /* The bytes that the file lacks may have been zeros. */
    struct scan_window window = {0};
    struct block_scan scan;
    struct record_header header;
    block_scan_init(&scan, file, block->segment_offset, block->bytes, block->seed, &window);
    rc = block_scan_header(&scan, place, &header);
    if (rc > 0)
        rc = block_scan_payload(&scan, place, &header);
    free(window.bytes);
    return rc;
}
