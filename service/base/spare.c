#include "service/base/spare.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>

#define LEAST_BYTES ((size_t)64 << 10)
#define MOST_BYTES ((size_t)3 << 20) /* enough for the frames of the largest read */

static void *_Atomic spare;

void *spare_allocate(size_t bytes)
{
    void *block = bytes >= LEAST_BYTES ? atomic_exchange(&spare, NULL) : NULL;
    if (block != NULL && malloc_usable_size(block) >= bytes)
        return block;
    free(block);
    return malloc(bytes);
}

void spare_free(void *block)
{
    const size_t bytes = malloc_usable_size(block);
    free(bytes >= LEAST_BYTES && bytes <= MOST_BYTES ? atomic_exchange(&spare, block) : block);
}

void spare_release(void)
{
    free(atomic_exchange(&spare, NULL));
}
