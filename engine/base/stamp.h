/* stamp.h - the time, ids and owner of the change that this thread is making. See walrus_stamp_use(). */
#ifndef WALRUS_BASE_STAMP_H
#define WALRUS_BASE_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus_replica.h>

#include "base/clock.h"

/* NULL: none. Every append reads it, so the shared library must not call __tls_get_addr() for it. */
extern _Thread_local const struct walrus_stamp *stamp_in_use __attribute__((tls_model("initial-exec")));

static inline bool stamp_has_time(void)
{
    return stamp_in_use && stamp_in_use->time_ns != 0;
}

/* The time of the change: the stamp's, or else the clock's. */
static inline uint64_t stamp_time_ns(void)
{
    return stamp_has_time() ? stamp_in_use->time_ns : clock_realtime_ns();
}

/* The id for something new, in a log whose lowest unused id is `next_id`. */
static inline uint64_t stamp_id(uint64_t next_id)
{
    return stamp_in_use && stamp_in_use->first_id > next_id ? stamp_in_use->first_id : next_id;
}

/* `mode`, owned by the stamp's user or else by the process's. */
struct walrus_attributes stamp_attributes(uint32_t mode);

#endif
