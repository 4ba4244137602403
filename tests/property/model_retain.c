/*
 * model_retain.c - what may have been freed, and what must have been.
 */
#include "model.h"

#include <time.h>
#include <unistd.h>

#include "../support/block_sum.h"
#include "store/log/log.h"

#define MS_NS UINT64_C(1000000)
#define HOUR_NS (3600000 * MS_NS)
#define DATES_NS (200 * MS_NS) /* a topic is not looked at twice within half of this for the sake of time alone */

uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

/* ---- what a policy lets go ---- */

static struct walrus_retention in_force(const struct run *run, const struct model_topic *topic)
{
    return settings_in_force(run, topic).retention;
}

/* Whether a group was made and never stood on a topic: for it everything is held. */
static bool has_unused_group(const struct run *run)
{
    for (unsigned g = 1; g < GROUPS; g++) {
        bool used = !run->groups[g].exists || run->groups[g].has_stood;
        for (size_t t = 0; t < TOPICS && !used; t++)
            used = run->topics[t].exists && run->topics[t].cursors[g].exists;
        if (!used)
            return true;
    }
    return false;
}

/* Without a cursor of the group "default", the first dead letter that may be there, or surely is, ends what is consumed. */
static uint64_t before_letters(const struct model_topic *topic, uint64_t end, bool surely)
{
    if (topic->cursors[0].exists)
        return end;
    for (uint64_t at = surely ? topic->first : topic->first_high; at < end && at < topic->count; at++) {
        if (topic->places[at].is_dead_letter)
            return at;
    }
    return end;
}

/* The lowest position of the cursors that there are: as far as it may be durable, or as far as it is. */
static uint64_t consumed(const struct run *run, const struct model_topic *topic, bool surely)
{
    uint64_t lowest = UINT64_MAX;
    if (surely && has_unused_group(run))
        return 0;
    for (unsigned g = 0; g < GROUPS; g++) {
        const struct model_cursor *cursor = &topic->cursors[g];
        if (surely && !cursor->exists && model_has_handles(cursor))
            return 0; /* who is there and has not read yet is to get everything */
        uint64_t at = surely ? cursor->durable : model_low(cursor, topic->first);
        if (cursor->exists && at < lowest)
            lowest = at;
    }
    return lowest == UINT64_MAX ? 0 : before_letters(topic, lowest, surely);
}

static bool has_worker(const struct run *run, const struct model_topic *topic)
{
    for (unsigned g = 0; g < GROUPS; g++) {
        if (topic->cursors[g].exists && !run->groups[g].is_reader)
            return true;
    }
    return false;
}

/* The last entry with at least so many bytes of the stream from its beginning to the end. */
static uint64_t before_newest_bytes(const struct model_topic *topic, uint64_t bytes)
{
    uint64_t low = 0, high = topic->count;
    while (low < high) {
        uint64_t middle = low + (high - low + 1) / 2;
        if (topic->end_offset - model_offset(topic, middle) >= bytes)
            low = middle;
        else
            high = middle - 1;
    }
    return low;
}

/* The first entry that is not, or may not be, older than that. */
static uint64_t before_age(const struct model_topic *topic, uint64_t age_ms, uint64_t now, bool surely)
{
    uint64_t low = topic->first, high = topic->count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        const struct place *place = &topic->places[middle];
        if ((surely ? place->until_ns : place->from_ns) + age_ms * MS_NS < now)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static uint64_t before_both_limits(const struct run *run, const struct model_topic *topic, uint64_t age_ms,
                                   uint64_t now, bool surely)
{
    uint64_t by_age = before_age(topic, age_ms, now, surely);
    uint64_t size_limit = settings_in_force(run, topic).retention_bytes;
    uint64_t by_size = size_limit != 0 ? before_newest_bytes(topic, size_limit) : 0;
    return by_size > by_age ? by_size : by_age;
}

enum workers workers_of(const struct run *run, const struct model_topic *topic, unsigned group)
{
    const struct model_cursor *cursor = &topic->cursors[group];
    if (run->groups[group].is_reader || cursor->workers == NO_WORKERS)
        return NO_WORKERS;
    return cursor->exists ? cursor->workers : PERHAPS_WORKERS;
}

static bool has_had_letters(const struct model_topic *topic)
{
    for (uint64_t at = 0; at < topic->count; at++) {
        if (topic->places[at].is_dead_letter)
            return true;
    }
    return false;
}

uint64_t before_any_jobs(const struct run *run, const struct model_topic *topic, uint64_t end, bool surely)
{
    for (unsigned g = 0; g < GROUPS; g++) {
        const struct model_cursor *cursor = &topic->cursors[g];
        const bool may_hold = workers_of(run, topic, g) != NO_WORKERS || (g == 0 && has_had_letters(topic));
        const bool holds = surely ? may_hold && cursor->exists : workers_of(run, topic, g) == WORKERS;
        const uint64_t at = surely ? cursor->durable : model_low(cursor, topic->first);
        if (holds && at < end)
            end = at;
    }
    return before_letters(topic, end, surely);
}

/* A limit that the topic only inherits ends at the first unfinished job or dead letter. */
static uint64_t before_jobs(const struct run *run, const struct model_topic *topic, uint64_t end, bool surely)
{
    return topic->retention.mode == WALRUS_RETAIN_INHERIT ? before_any_jobs(run, topic, end, surely) : end;
}

static uint64_t rule_limit(const struct run *run, const struct model_topic *topic, uint64_t now, bool surely)
{
    struct walrus_retention retention = in_force(run, topic);
    switch (retention.mode) {
    case WALRUS_RETAIN_DEFAULT:
        return has_worker(run, topic) ? consumed(run, topic, surely) : 0;
    case WALRUS_RETAIN_CONSUMED:
        return consumed(run, topic, surely);
    case WALRUS_RETAIN_BYTES:
        return before_jobs(run, topic, before_newest_bytes(topic, retention.limit), surely);
    case WALRUS_RETAIN_AGE:
        return before_jobs(run, topic, before_both_limits(run, topic, retention.limit, now, surely), surely);
    default:
        return 0;
    }
}

/* Entries before this one go, as far as they fill blocks. */
static uint64_t policy_limit(const struct run *run, const struct model_topic *topic, uint64_t now, bool surely)
{
    const uint64_t by_rule = rule_limit(run, topic, now, surely);
    const uint64_t by_totals = surely ? 0 : before_totals(run, topic, false);
    return by_rule > by_totals ? by_rule : by_totals;
}

/* ---- what is gone ---- */

/* An append that gets far ahead of a total does the janitor's work itself. */
static bool frees_at_any_moment(const struct run *run)
{
    return run->threads || has_totals(run);
}

void note_limit(struct run *run, struct model_topic *topic)
{
    uint64_t limit = frees_at_any_moment(run) ? policy_limit(run, topic, now_ns(), false) : 0;
    if (limit > topic->first_high)
        topic->first_high = limit;
}

void note_limits(struct run *run)
{
    for (size_t t = 0; t < TOPICS; t++) {
        if (run->topics[t].exists)
            note_limit(run, &run->topics[t]);
    }
}

void lower_limit(struct run *run, struct model_topic *topic, uint64_t sequence)
{
    if (!frees_at_any_moment(run))
        return;
    topic->first_high = sequence;
    note_limit(run, topic);
}

uint64_t first_now(struct run *run, const struct model_topic *topic)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    must(run, walrus_topic_info(topic->handle, &info, &error), &error, "topic info");
    return info.first_sequence;
}

uint64_t learn_first(struct run *run, struct model_topic *topic)
{
    uint64_t first = first_now(run, topic);
    note_limit(run, topic);
    if (first < topic->first || first > topic->first_high)
        differ(run, "%s: begins at %" PRIu64 ", not in %" PRIu64 "..%" PRIu64 " (retention %u %" PRIu64 ")",
               name_of(run, topic), first, topic->first, topic->first_high, in_force(run, topic).mode,
               in_force(run, topic).limit);
    run->tally.freed += first - topic->first;
    topic->first = first;
    if (topic->durable < first)
        topic->durable = first;
    if (first > 0)
        topic->name_durable = true;
    return first;
}

uint64_t first_to_stay(struct run *run, struct model_topic *topic)
{
    pthread_mutex_lock(&topic->handle->lock);
    uint64_t next = topic->handle->first.planned;
    pthread_mutex_unlock(&topic->handle->lock);
    uint64_t first = learn_first(run, topic);
    if (next > topic->first_high)
        differ(run, "%s: is about to begin at %" PRIu64 ", behind %" PRIu64, name_of(run, topic), next,
               topic->first_high);
    return next > first ? next : first;
}

/* ---- what must be gone ---- */

/* Whether a block is there still that lies wholly before the limit; by age the last one goes, too. */
static bool has_too_much(const struct run *run, const struct model_topic *topic, uint64_t limit)
{
    struct walrus_topic *handle = topic->handle;
    bool all = limit > 0 && limit == topic->count && in_force(run, topic).mode == WALRUS_RETAIN_AGE;
    pthread_mutex_lock(&handle->lock);
    bool too_much = (handle->blocks.count > 1 && handle->blocks.items[1]->first_sequence <= limit) ||
                    (all && handle->first.sequence < limit);
    pthread_mutex_unlock(&handle->lock);
    return too_much;
}

static void look_at_one(struct run *run, struct model_topic *topic, uint64_t limit)
{
    if (run->threads ? !COMES_TRUE(!has_too_much(run, topic, limit)) : has_too_much(run, topic, limit))
        differ(run, "%s: a block before entry %" PRIu64 " is still there (retention %u %" PRIu64 ")",
               name_of(run, topic), limit, in_force(run, topic).mode, in_force(run, topic).limit);
    learn_first(run, topic);
    if (!block_bytes_add_up(topic->handle))
        differ(run, "%s: the bytes of its blocks are not what info says", name_of(run, topic));
}

/*
 * Nothing tells the janitor when jobs stop holding a limit back, and its next look may be a minute away. It hears of
 * reserving reads at the next checkpoint, which only a thread writes when the reader pauses.
 */
static bool may_look_late(const struct run *run, const struct model_topic *topic)
{
    for (unsigned g = 0; g < GROUPS && !run->threads; g++) {
        if (topic->cursors[g].reserving_reads > 0)
            return true;
    }
    return topic->has_had_jobs && topic->retention.mode == WALRUS_RETAIN_INHERIT;
}

void look_at_retention(struct run *run)
{
    uint64_t limits[TOPICS] = {0};
    /* The clock is the test's where nobody else looks at it. */
    if (run->clock_ns < now_ns())
        run->clock_ns = now_ns();
    if (run->repeats)
        run->clock_ns = now_ns() + HOUR_NS;
    else if (random_percent(&run->random, 30))
        run->clock_ns += random_below(&run->random, 2000000) * MS_NS;
    for (size_t t = 0; t < TOPICS; t++) {
        struct model_topic *topic = &run->topics[t];
        if (!topic->exists)
            continue;
        uint64_t now = run->threads ? now_ns() : run->clock_ns;
        limits[t] = policy_limit(run, topic, now, true);
        /* Where no policy frees anything, a block that a trim to the end left as the last one stays for now. */
        if (limits[t] <= topic->first)
            limits[t] = 0;
        uint64_t high = policy_limit(run, topic, now + DATES_NS, false);
        if (high > topic->first_high)
            topic->first_high = high;
        if (topic->handle && may_look_late(run, topic))
            janitor_note_topic(&run->log->janitor, topic->handle);
    }
    if (!run->threads) {
        janitor_look(&run->log->janitor, run->clock_ns + DATES_NS);
        look_at_totals(run, run->clock_ns + DATES_NS);
    }
    for (size_t t = 0; t < TOPICS; t++) {
        if (run->topics[t].handle)
            look_at_one(run, &run->topics[t], limits[t]);
    }
    if (run->threads)
        return;
    /* Nothing goes between two looks. */
    for (size_t t = 0; t < TOPICS; t++) {
        if (run->topics[t].handle)
            run->topics[t].first_high = run->topics[t].first;
    }
}
