#include "store/retain/job_hold.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/consume/worker_mark.h"
#include "store/retain/letter_hold.h"
#include "store/state/log_state.h"
#include "store/topic/retention_notes.h"

constexpr uint64_t NOTICE_PAUSE_NS = UINT64_C(3600) * 1'000'000'000;

static bool inherits_limit_locked(const struct walrus_topic *topic)
{
    const enum walrus_retention_mode mode = retention_in_force_locked(topic).mode;
    return topic->retention.mode == WALRUS_RETAIN_INHERIT && (mode == WALRUS_RETAIN_AGE || mode == WALRUS_RETAIN_BYTES);
}

/* Dead letters are the jobs of the group "default". Until somebody has looked, a topic may have some. */
static bool may_hold_letters(const struct group_cursor *cursor)
{
    return cursor->group->id == DEFAULT_GROUP_ID && group_cursor_is_there(cursor) &&
           letter_hold_may_have_letters(cursor->topic);
}

struct hold {
    uint64_t sequence;
    const char *group; /* that has the job; nullptr for a dead letter. Valid under the topic's lock. */
};

/* The oldest job that is known. Entries that nobody has searched for letters do not count here. */
static struct hold oldest_job_locked(const struct walrus_topic *topic)
{
    struct hold hold = {letter_hold_locked(topic), nullptr};
    bool lacks_own_group = topic_is_queue(topic);
    for (const struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next) {
        const bool has_jobs = worker_mark_has_jobs(cursor);
        if (!has_jobs && !may_hold_letters(cursor))
            continue;
        const uint64_t unfinished = atomic_load(&cursor->lost) ? 0
                                                               : min_u64(atomic_load(&cursor->durable_sequence),
                                                                         atomic_load(&cursor->kept_from));
        if (unfinished < hold.sequence)
            hold = (struct hold){unfinished, has_jobs ? cursor->group->name : nullptr};
        lacks_own_group &= cursor->group->id != DEFAULT_GROUP_ID;
    }
    return lacks_own_group ? (struct hold){0, DEFAULT_GROUP_NAME} : hold;
}

uint64_t job_hold_first_known_locked(const struct walrus_topic *topic)
{
    return oldest_job_locked(topic).sequence;
}

uint64_t job_hold_locked(const struct walrus_topic *topic)
{
    if (!inherits_limit_locked(topic))
        return UINT64_MAX;
    return min_u64(letter_hold_checked_end_locked(topic), oldest_job_locked(topic).sequence);
}

void job_hold_search_letters_locked(struct walrus_topic *topic, uint64_t end)
{
    if (!atomic_load(&topic->letters.has_read_last)) {
        pthread_mutex_unlock(&topic->lock);
        (void)letter_hold_has_letters(topic);
        pthread_mutex_lock(&topic->lock);
    }
    if (letter_hold_checked_end_locked(topic) >= end || letter_hold_locked(topic) != UINT64_MAX)
        return;
    const bool has_advanced = letter_hold_search_locked(topic, end);
    if (has_advanced && letter_hold_locked(topic) == UINT64_MAX && letter_hold_checked_end_locked(topic) < end)
        janitor_note_topic(&topic->log->janitor, topic); /* the next look reads on */
}

/* A forgotten worker would otherwise fill the disk unnoticed. */
static void give_notice_locked(struct walrus_topic *topic, uint64_t end)
{
    void (*const notice)(const char *, const char *) = atomic_load(&topic->log->hold_notice);
    const uint64_t now_ns = clock_monotonic_ns();
    if (!notice || now_ns < topic->hold_notice_ns || atomic_load(&topic->deleted) || !inherits_limit_locked(topic))
        return;
    const struct hold hold = oldest_job_locked(topic);
    if (max_u64(hold.sequence, topic->first.sequence) >= end)
        return;
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    (void)snprintf(group, sizeof group, "%s", hold.group ? hold.group : "");
    topic->hold_notice_ns = now_ns + NOTICE_PAUSE_NS;
    pthread_mutex_unlock(&topic->lock);
    notice(topic->name, group[0] != '\0' ? group : nullptr);
    pthread_mutex_lock(&topic->lock);
}

void job_hold_examine_locked(struct walrus_topic *topic, uint64_t end)
{
    if (job_hold_locked(topic) >= end)
        return;
    job_hold_search_letters_locked(topic, end);
    give_notice_locked(topic, end);
}
