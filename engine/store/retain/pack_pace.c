#include "store/retain/pack_pace.h"

#include <time.h>

#include "base/bytes.h"
#include "store/state/log_state.h"

/* About four times what the encoding takes, or 21 ms for a whole frame. */
#define REST_NS_PER_BYTE 40U
/* The encoder rests only while it has done this many times what was appended meanwhile, so a backlog shrinks. */
#define LEAD_FACTOR 2U

/* Changes with every append, and whenever a consumer's progress is stored. */
static uint64_t use_count(const struct walrus_log *log)
{
    uint64_t count = atomic_load(&log->checkpoints) + atomic_load(&log->syncs.count);
    for (size_t i = 0; i < LOG_COUNTER_STRIPES; i++)
        count += atomic_load(&log->appended_entries[i].value);
    return count;
}

void pack_pace_begin(struct pack_pace *pace, struct walrus_log *log)
{
    *pace =
        (struct pack_pace){.log = log, .waiting_bytes = atomic_load(&log->waiting_bytes), .use_count = use_count(log)};
}

uint64_t pack_pace_rest_ns(struct pack_pace *pace, uint32_t plain_bytes)
{
    uint64_t earlier_use_count = pace->use_count;
    pace->use_count = use_count(pace->log);
    pace->encoded_bytes += plain_bytes;
    if (pace->use_count == earlier_use_count)
        return 0;
    /* The blocks of this round count as waiting until it ends. */
    uint64_t waiting_bytes = atomic_load(&pace->log->waiting_bytes);
    uint64_t arrived_bytes = waiting_bytes - min_u64(waiting_bytes, pace->waiting_bytes);
    if (pace->encoded_bytes < LEAD_FACTOR * arrived_bytes)
        return 0;
    return (uint64_t)plain_bytes * REST_NS_PER_BYTE;
}

void pack_pace_after_frame(void *pace, uint32_t plain_bytes)
{
    uint64_t rest_ns = pack_pace_rest_ns(pace, plain_bytes);
    if (rest_ns > 0)
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)rest_ns}, NULL);
}
