#include "store/pack/pack_pace.h"

#include <time.h>

#include "base/bytes.h"
#include "format/record_header.h"
#include "store/state/log_state.h"

/* About four times what the encoding takes, or 21 ms for a whole frame. */
#define REST_NS_PER_BYTE 40U
/*
 * For each appended byte, the encoder does this many before it rests again, so a backlog shrinks. The bytes that wait
 * are no measure of that: they grow by whole blocks, and retention hides their growth.
 */
#define LEAD_FACTOR 2U

/* Keys and headers count neither in what is appended nor in what is encoded. */
static uint64_t weight(uint64_t entry_count, uint64_t stream_bytes)
{
    return entry_count * RECORD_HEADER_BYTES + stream_bytes;
}

void pack_pace_begin(struct pack_pace *pace, struct walrus_log *log)
{
    *pace = (struct pack_pace){.log = log,
                               .consumer_writes = atomic_load(&log->checkpoints) + atomic_load(&log->syncs.count)};
    for (size_t i = 0; i < LOG_COUNTER_STRIPES; i++)
        pace->appended_bytes +=
            weight(atomic_load(&log->appended[i].entries), atomic_load(&log->appended[i].stream_bytes));
}

uint64_t pack_pace_rest_ns(struct pack_pace *pace, const struct pack_progress *frame)
{
    const struct pack_pace before = *pace;
    pack_pace_begin(pace, before.log);
    uint64_t arrived_bytes = pace->appended_bytes - before.appended_bytes;
    uint64_t owed_bytes = before.owed_bytes + LEAD_FACTOR * arrived_bytes;
    pace->owed_bytes = owed_bytes - min_u64(owed_bytes, weight(frame->entry_count, frame->stream_bytes));
    bool is_in_use = arrived_bytes > 0 || pace->consumer_writes != before.consumer_writes;
    return is_in_use && pace->owed_bytes == 0 ? (uint64_t)frame->plain_bytes * REST_NS_PER_BYTE : 0;
}

void pack_pace_after_frame(void *pace, const struct pack_progress *frame)
{
    uint64_t rest_ns = pack_pace_rest_ns(pace, frame);
    if (rest_ns > 0)
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)rest_ns}, NULL);
}
