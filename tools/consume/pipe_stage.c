#include "tools/consume/pipe_stage.h"

#include <sys/param.h>

#include "service/base/clock.h"
#include "service/core/request.h"

#define BATCH_NS UINT64_C(1000000000) /* how long a batch should run */
#define STARTS_PER_BATCH 4U           /* but it may take as long as so many starts of a slow program */

bool pipe_lets_batch_fill(struct consume *consume)
{
    const struct pipe_stage *stage = consume->pipe;
    const uint64_t full_entries = stage->batch_entries > 0 ? stage->batch_entries : REQUEST_TAKE_ENTRIES_MAX;
    const uint64_t now_ns = monotonic_ns();
    struct consume_lane *lane = consume->lane;
    struct service_cursor_report report = {0};
    /* The first take cannot wait: it creates the cursor, and a group without one holds back all topics. */
    bool fills = stage->batch_wait_ns > 0 && consume->follow &&
                 (consume->topic->holder == NULL || !consume->topic->holder->is_former) &&
                 service_cursor_find(lane->topic, consume->group, &report, NULL) == WALRUS_OK &&
                 report.cursor.lag_entries < full_entries && report.cursor.lag_bytes < REQUEST_TAKE_BYTES_MAX;

    if (fills && report.cursor.lag_entries > 0) {
        if (lane->fills_until_ns == 0)
            lane->fills_until_ns = now_ns + stage->batch_wait_ns - MIN(report.backlog.lag_ns, stage->batch_wait_ns);
        consume->last_ns = now_ns; /* --timeout must not leave these entries behind */
        if (now_ns < lane->fills_until_ns)
            return true;
        fills = false;
    }
    lane->fills_until_ns = 0;
    return fills; /* also without entries, because a take would get one that has just arrived */
}

void pipe_size_batches(struct consume *consume, const struct worker_slot *slot)
{
    struct pipe_stage *stage = consume->pipe;
    const uint64_t took_ns = monotonic_ns() - slot->started_ns + 1;

    stage->fastest_ns = stage->fastest_ns > 0 ? MIN(stage->fastest_ns, took_ns) : took_ns;
    uint64_t wanted_ns = MAX(BATCH_NS, STARTS_PER_BATCH * stage->fastest_ns);
    if (slot->timeout_ns > 0)
        wanted_ns = MIN(wanted_ns, slot->timeout_ns / 2);
    uint64_t entries = slot->entries.count * wanted_ns / took_ns;
    if (stage->batch_entries == 0)
        consume->worker.batch_entries = (uint32_t)MIN(entries + 1, REQUEST_TAKE_ENTRIES_MAX);
}
