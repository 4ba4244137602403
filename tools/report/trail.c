#include "tools/report/trail.h"

#include <sys/param.h>

/* Thinning leaves fewer than 1500 steps, also if they span all 64 bits. */
#define STEPS_MAX 2048
/* A gap that thinning makes is at most this share of its distance from the last step. */
#define GAP_SHARE 16

/* The entry before `sequence` had this time. */
struct step {
    uint64_t sequence;
    uint64_t time_ns;
};

static struct step *steps_of(const struct trail *trail)
{
    return (void *)trail->steps.bytes;
}

static size_t count_of(const struct trail *trail)
{
    return trail->steps.length / sizeof(struct step);
}

static void thin(struct trail *trail)
{
    struct step *steps = steps_of(trail);
    const size_t last = count_of(trail) - 1;
    size_t kept = 1;

    for (size_t i = 1; i < last; i++) {
        const uint64_t next = steps[i + 1].sequence;
        const bool is_last_confirmed = steps[i].sequence <= trail->confirmed && next > trail->confirmed;

        if (is_last_confirmed || next - steps[kept - 1].sequence > (steps[last].sequence - next) / GAP_SHARE)
            steps[kept++] = steps[i];
    }
    steps[kept++] = steps[last];
    trail->steps.length = kept * sizeof *steps;
}

static void add(struct trail *trail, struct step step)
{
    const size_t count = count_of(trail);

    if (count > 0 && steps_of(trail)[count - 1].sequence >= step.sequence)
        return;
    if (count == STEPS_MAX)
        thin(trail);
    buffer_append(&trail->steps, &step, sizeof step);
}

void trail_add(struct trail *trail, const struct walrus_entries *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        const struct walrus_entry *entry = &entries->items[i];

        /* The entries of one append have the same time, and one step serves them all. */
        if (i + 1 == entries->count || entry[1].time_ns != entry->time_ns)
            add(trail, (struct step){entry->sequence + 1, entry->time_ns});
    }
}

void trail_confirm(struct trail *trail, struct topic_mark mark, uint64_t sequence)
{
    if (mark.sequence == sequence)
        add(trail, (struct step){mark.sequence, mark.time_ns});
    trail->confirmed = sequence;
}

/* A step before the first retained entry counts as kept, because no entry can be skipped there. */
static enum walrus_code check(struct service_topic *topic, const struct walrus_topic_info *info, struct step step,
                              bool *is_kept, struct walrus_error *error)
{
    struct walrus_position position = {.sequence = step.sequence - 1};
    struct walrus_entries entries = {0};

    *is_kept = step.sequence <= info->first_sequence;
    if (*is_kept || step.sequence > info->next_sequence)
        return WALRUS_OK;
    enum walrus_code code =
        service_read_entries(topic, &position, &(struct walrus_read_limits){.max_entries = 1}, &entries, error);
    *is_kept = code == WALRUS_OK && entries.count > 0 && entries.items[0].sequence + 1 == step.sequence &&
               entries.items[0].time_ns == step.time_ns;
    walrus_entries_free(&entries);
    return code == WALRUS_E_DAMAGED || code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

enum walrus_code trail_go_back(struct trail *trail, struct service_topic *topic, const struct walrus_topic_info *info,
                               uint64_t *sequence, struct walrus_error *error)
{
    const struct step *steps = steps_of(trail);
    size_t kept = 0;

    for (size_t end = count_of(trail); kept < end;) {
        const size_t middle = kept + (end - kept) / 2;
        bool is_kept = false;

        if (steps[middle].sequence <= trail->confirmed &&
            check(topic, info, steps[middle], &is_kept, error) != WALRUS_OK)
            return error->code;
        if (is_kept)
            kept = middle + 1;
        else
            end = middle;
    }
    trail->steps.length = kept * sizeof *steps;
    trail->confirmed = kept > 0 ? steps[kept - 1].sequence : 0;
    *sequence = MAX(trail->confirmed, info->first_sequence);
    return WALRUS_OK;
}

void trail_free(struct trail *trail)
{
    buffer_free(&trail->steps);
    *trail = (struct trail){0};
}
