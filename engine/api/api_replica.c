/* api_replica.c - the calls of walrus_replica.h. */
#include <walrus/walrus_replica.h>

#include "base/stamp.h"

const struct walrus_stamp *walrus_stamp_use(const struct walrus_stamp *stamp)
{
    const struct walrus_stamp *before = stamp_in_use;
    stamp_in_use = stamp;
    return before;
}
