/* random_id.h - ids that no other process chooses. */
#ifndef WALRUS_SERVICE_RANDOM_ID_H
#define WALRUS_SERVICE_RANDOM_ID_H

#include <stdint.h>
#include <sys/random.h>

/* Never 0. */
static inline uint64_t random_id(void)
{
    uint64_t id = 0;
    while (getrandom(&id, sizeof id, 0) != sizeof id || id == 0) {
    }
    return id;
}

#endif
