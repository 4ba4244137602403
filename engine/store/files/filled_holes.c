#include "store/files/filled_holes.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "format/block_header.h"
#include "store/files/must.h"

#define PIECE_BYTES_MAX ((uint64_t)1 << 20)
/* A file system counts its own map of a file as part of the file. */
#define MAP_BYTES_MIN 8192U
#define BYTES_PER_MAP_BYTE 4096U
/* Bytes that are not zero stay, so every open would read them again. A file with more of them is left as it is. */
#define REMAINS_BYTES_MAX ((uint64_t)8 << 20)

struct search {
    const struct segment *segment;
    struct io_file *file;
    uint8_t *piece;
    uint64_t piece_bytes; /* starts small, so that a file system without holes costs only one page */
    uint64_t remains_bytes;
};

void filled_holes_note_block(struct segment *segment, uint64_t segment_offset, uint64_t bytes)
{
    struct found_space *found = &segment->found;
    uint64_t from = max_u64(found->end, SEGMENT_FIRST_BLOCK);

    if (segment_offset > from && ARRAY_RESERVE(&found->holes, &found->hole_capacity, found->hole_count + 1))
        found->holes[found->hole_count++] = (struct segment_range){from, segment_offset};
    found->end = max_u64(from, segment_offset + bytes);
    segment->live_bytes += bytes;
}

bool filled_holes_has_no_block_at(const struct segment *segment, uint64_t offset)
{
    const struct found_space *found = &segment->found;
    size_t low = LOWER_BOUND(i, found->hole_count, found->holes[i].end <= offset);
    if (low < found->hole_count)
        return found->holes[low].from <= offset;
    return offset >= max_u64(found->end, SEGMENT_FIRST_BLOCK);
}

static int punch(const struct search *search, uint64_t from, uint64_t end)
{
    if (from >= end)
        return 0;
    MUST(filled_holes_has_no_block_at(search->segment, from) && filled_holes_has_no_block_at(search->segment, end - 1));
    return search->file->ops->unreserve(search->file, from, end - from);
}

/*
 * Punches the zeros of a piece. *zeros_from is where the zeros before the piece begin. Each punch starts there, because
 * a file system whose blocks are larger than a page frees only those that one punch covers.
 */
static int free_piece(struct search *search, uint64_t at, uint64_t bytes, uint64_t *zeros_from)
{
    int rc = io_read_padded(search->file, search->piece, (size_t)bytes, at);

    for (uint64_t page = 0; rc == 0 && page < bytes; page += BLOCK_ALIGNMENT) {
        if (bytes_are_zero(search->piece + page, BLOCK_ALIGNMENT))
            continue;
        rc = punch(search, *zeros_from, at + page);
        *zeros_from = at + page + BLOCK_ALIGNMENT;
        search->remains_bytes += BLOCK_ALIGNMENT;
    }
    return rc == 0 ? punch(search, *zeros_from, at + bytes) : rc;
}

static int free_hole(struct search *search, struct segment_range hole)
{
    uint64_t zeros_from = hole.from;
    int rc = 0;

    for (uint64_t at = hole.from; rc == 0 && at < hole.end && search->remains_bytes < REMAINS_BYTES_MAX;) {
        uint64_t data = 0;

        rc = search->file->ops->next_data(search->file, at, &data);
        if (rc < 0 || data >= hole.end)
            break;
        at = max_u64(at, data / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT);
        uint64_t bytes = min_u64(search->piece_bytes, hole.end - at);
        rc = free_piece(search, at, bytes, &zeros_from);
        at += bytes;
        search->piece_bytes = min_u64(2 * search->piece_bytes, PIECE_BYTES_MAX);
    }
    return rc == -ENXIO ? 0 : rc;
}

static bool takes_too_much(const struct segment *segment)
{
    struct io_file *file = segment->file;
    uint64_t disk_bytes = 0;
    uint64_t map_bytes = MAP_BYTES_MIN + segment->live_bytes / BYTES_PER_MAP_BYTE;

    return file->ops->disk_bytes && file->ops->disk_bytes(file, &disk_bytes) == 0 &&
           disk_bytes > SEGMENT_FIRST_BLOCK + segment->live_bytes + map_bytes;
}

static int free_file(struct segment *segment)
{
    const struct found_space *found = &segment->found;
    struct search search = {
        .segment = segment, .file = segment->file, .piece = malloc(PIECE_BYTES_MAX), .piece_bytes = BLOCK_ALIGNMENT};
    uint64_t size = 0;
    int rc = search.piece ? segment->file->ops->size(segment->file, &size) : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < found->hole_count; i++)
        rc = free_hole(&search, found->holes[i]);
    /* A crash leaves the reserved space, which need not be read: it is given back as usual. */
    if (segment_has_leftovers(segment))
        size = min_u64(size, segment->used_end);
    struct segment_range last = {max_u64(found->end, SEGMENT_FIRST_BLOCK), size / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT};
    if (rc == 0)
        rc = free_hole(&search, last);
    free(search.piece);
    return rc;
}

static bool visit(struct segment *segment, void *context)
{
    bool *has_holes = context;

    if (*has_holes && !segment->holds_damage && takes_too_much(segment))
        *has_holes = free_file(segment) != -EOPNOTSUPP;
    free(segment->found.holes);
    segment->found = (struct found_space){0};
    return true;
}

void filled_holes_free(struct segment_set *set)
{
    bool has_holes = true; /* the file system */

    segment_set_each(set, visit, &has_holes);
}
