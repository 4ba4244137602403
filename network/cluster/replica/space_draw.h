/* space_draw.h - a write that may draw on the node's ballast (ballast.h). */
#ifndef WALRUS_CLUSTER_SPACE_DRAW_H
#define WALRUS_CLUSTER_SPACE_DRAW_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

struct replica;

static inline bool space_is_lacking(int error_number)
{
    return error_number == ENOSPC || error_number == EDQUOT;
}

/* One write, over all its tries. Set the first field, and zero the others. */
struct space_draw {
    struct replica *replica;
    uint64_t bytes;       /* released so far */
    uint64_t size_before; /* of the ballast, as is the next */
    uint64_t size_after;
};

#endif
