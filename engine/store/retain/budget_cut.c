#include "store/retain/budget_cut.h"

#include "base/array.h"
#include "base/bytes.h"
#include "store/files/must.h"
#include "store/retain/job_hold.h"
#include "store/retain/letter_hold.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"

void budget_cut_examine_locked(struct walrus_topic *topic)
{
    if (topic->share.cut_sequence != 0)
        job_hold_search_letters_locked(topic, topic->share.cut_sequence);
}

size_t budget_cut_take_locked(struct walrus_topic *topic)
{
    const struct topic_blocks *blocks = &topic->blocks;
    const uint64_t cut = topic->share.cut_sequence;
    topic->share.cut_sequence = 0;
    if (cut == 0 || !retention_yields_to_budget_locked(topic))
        return 0;
    MUST(topic->share.directory && cut < topic->visible.sequence);
    /* A worker may have come since the plan, and the plan has not searched for dead letters. */
    const uint64_t first_held = min_u64(job_hold_first_known_locked(topic), letter_hold_checked_end_locked(topic));
    const uint64_t end = min_u64(cut, first_held);
    const size_t count = LOWER_BOUND(i, blocks->count, blocks->items[i]->first_sequence <= end);
    return count > 0 ? count - 1 : 0;
}
