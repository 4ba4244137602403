#include "store/pack/pack_pace.h"

#include <sys/resource.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "format/record_header.h"
#include "store/state/log_state.h"

/* About four times what the encoding takes, or 21 ms for a whole frame. */
#define REST_NS_PER_BYTE 40U
/*
 * For each appended byte, the packer does this many before it rests again, so a backlog shrinks. The bytes that wait
 * are no measure of that: they grow by whole blocks, and retention hides their growth.
 */
#define LEAD_FACTOR 2U
/* The packer judges its waits over this long, which is several time slices. */
#define WINDOW_NS UINT64_C(20000000)
/* Beside one busy thread, the packer waits as long as it runs. With this factor it takes 3 % of their processor. */
#define YIELD_FACTOR_MAX 32U
#define YIELD_MAX_NS UINT64_C(500000000)
/* A rest is taken in pieces, so that it ends soon when the round is cut short. */
#define NAP_NS UINT64_C(25000000)

/* Keys and headers count neither in what is appended nor in what is encoded. */
static uint64_t weight(uint64_t entry_count, uint64_t stream_bytes)
{
    return entry_count * RECORD_HEADER_BYTES + stream_bytes;
}

static struct pack_clocks read_clocks(void)
{
    struct timespec cpu = {0};
    struct rusage usage = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    (void)getrusage(RUSAGE_THREAD, &usage);
    return (struct pack_clocks){.now_ns = clock_monotonic_ns(),
                                .cpu_ns = (uint64_t)cpu.tv_sec * 1000000000U + (uint64_t)cpu.tv_nsec,
                                .sleep_count = (uint64_t)usage.ru_nvcsw};
}

static void read_counters(struct pack_pace *pace)
{
    struct walrus_log *log = pace->log;
    pace->consumer_writes = atomic_load(&log->checkpoints) + atomic_load(&log->syncs.count);
    pace->appended_bytes = 0;
    for (size_t i = 0; i < LOG_COUNTER_STRIPES; i++)
        pace->appended_bytes +=
            weight(atomic_load(&log->appended[i].entries), atomic_load(&log->appended[i].stream_bytes));
}

void pack_pace_begin(struct pack_pace *pace, struct walrus_log *log)
{
    *pace = (struct pack_pace){.log = log, .clocks = read_clocks()};
    read_counters(pace);
}

uint64_t pack_pace_rest_ns(struct pack_pace *pace, const struct pack_progress *frame)
{
    const struct pack_pace before = *pace;
    read_counters(pace);
    if (pace->log->packer.is_far_behind) {
        pace->owed_bytes = 0; /* work without rests leaves no debt */
        return 0;
    }
    uint64_t arrived_bytes = pace->appended_bytes - before.appended_bytes;
    uint64_t owed_bytes = before.owed_bytes + LEAD_FACTOR * arrived_bytes;
    pace->owed_bytes = owed_bytes - min_u64(owed_bytes, weight(frame->entry_count, frame->stream_bytes));
    bool is_in_use = arrived_bytes > 0 || pace->consumer_writes != before.consumer_writes;
    return is_in_use && pace->owed_bytes == 0 ? (uint64_t)frame->plain_bytes * REST_NS_PER_BYTE : 0;
}

uint64_t pack_pace_yield_ns(struct pack_pace *pace, const struct pack_clocks *now)
{
    const struct pack_clocks before = pace->clocks;
    pace->clocks = *now;
    if (now->sleep_count != before.sleep_count)
        return 0; /* the time may have gone to the disk or to a lock */
    pace->passed_ns += now->now_ns - before.now_ns;
    pace->worked_ns += now->cpu_ns - before.cpu_ns;
    if (pace->passed_ns < WINDOW_NS)
        return 0;
    uint64_t waited_ns = pace->passed_ns - min_u64(pace->passed_ns, pace->worked_ns);
    /* Threads that want less than a third of the processor get all that they want anyway. */
    bool is_busy = waited_ns >= pace->worked_ns / 2;
    pace->passed_ns = pace->worked_ns = 0;
    if (!is_busy) {
        pace->yield_factor /= 2;
        return 0;
    }
    pace->yield_factor = min_u64(max_u64(2 * pace->yield_factor, 1), YIELD_FACTOR_MAX);
    return min_u64(min_u64(waited_ns, YIELD_MAX_NS) * pace->yield_factor, YIELD_MAX_NS);
}

/* Whether a large backlog takes more space than the disk has left. Packing then comes before the speed of others. */
static bool backlog_fills_disk(const struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    if (!log->packer.is_far_behind || log->io->ops->free_bytes(log->io, &free_bytes) < 0)
        return false;
    return free_bytes - min_u64(free_bytes, log->options.free_bytes_min) < atomic_load(&log->waiting_bytes);
}

void pack_pace_after_frame(void *context, const struct pack_progress *frame)
{
    struct pack_pace *pace = context;
    const struct pack_clocks now = read_clocks();
    uint64_t left_ns = max_u64(pack_pace_rest_ns(pace, frame), pack_pace_yield_ns(pace, &now));
    if (left_ns > 0 && backlog_fills_disk(pace->log))
        return;
    while (left_ns > 0 && atomic_load(&pace->log->packer.stops) == 0) {
        uint64_t nap_ns = min_u64(left_ns, NAP_NS);
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)nap_ns}, NULL);
        left_ns -= nap_ns;
        pace->clocks = read_clocks();
    }
}
