#include "store/files/cut_extents.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "io/freed_space.h"
#include "store/files/segment_set.h"

#define PIECE_BYTES (UINT64_C(1) << 20)
#define KEPT_FREE_BYTES (UINT64_C(256) << 20) /* for the node's other shards, and other programs */
#define COPIED_PER_FREED_MAX 4U               /* a nearly full block is not worth the time */

void cut_extents_note(struct cut_extents *cuts, const struct manifest_range *range, uint64_t cut_bytes)
{
    /* Only the last block of a topic can have lost its end. */
    if (range->successor == 0 && range->length <= cut_bytes * COPIED_PER_FREED_MAX &&
        ARRAY_RESERVE(&cuts->ranges, &cuts->capacity, cuts->count + 1))
        cuts->ranges[cuts->count++] = *range;
}

/* No byte changes, so a failure only leaves the old extent in use. */
static void move_range(struct io_file *file, const struct manifest_range *range, uint64_t *spare_bytes)
{
    /* A snapshot or a copy would keep the old extent. */
    if (range->length > *spare_bytes || file->ops->is_shared(file, range->offset, range->length))
        return;
    uint8_t *piece = malloc(PIECE_BYTES);
    int rc = piece ? 0 : -ENOMEM;
    for (uint64_t at = 0; rc == 0 && at < range->length; at += PIECE_BYTES) {
        const size_t size = min_u64(PIECE_BYTES, range->length - at);
        rc = io_full_read(file, piece, size, range->offset + at);
        if (rc == 0)
            rc = io_full_write_bytes(file, piece, size, range->offset + at);
    }
    free(piece);
    *spare_bytes = rc == 0 ? *spare_bytes - range->length : 0;
}

int cut_extents_move(const struct cut_extents *cuts, struct io *io)
{
    uint64_t free_bytes = 0;
    if (cuts->count == 0 || freed_space_has_quotas(io) || io->ops->free_bytes(io, &free_bytes) != 0 ||
        free_bytes <= KEPT_FREE_BYTES)
        return 0;
    uint64_t spare_bytes = (free_bytes - KEPT_FREE_BYTES) / 2;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < cuts->count;) {
        const uint64_t segment = cuts->ranges[i].segment;
        char name[SEGMENT_NAME_BYTES];
        struct io_file *file = NULL;
        segment_name(segment, name);
        if (io->ops->open(io, name, 0, &file) != 0)
            break;
        for (; i < cuts->count && cuts->ranges[i].segment == segment; i++)
            move_range(file, &cuts->ranges[i], &spare_bytes);
        rc = file->ops->sync(file);
        file->ops->close(file);
    }
    freed_space_await(io);
    return io_lacks_room(rc) ? 0 : rc;
}
