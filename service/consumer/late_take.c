#include "service/consumer/late_take.h"

#include <sys/param.h>

#include "service/consumer/consumer_state.h"

/* The first unsettled run that ends after `sequence`. Without one, an empty run at the highest sequence. */
static struct walrus_run find_unsettled(const struct consumer *consumer, uint64_t sequence)
{
    struct walrus_run next = {UINT64_MAX, UINT64_MAX};
    for (size_t i = 0; i < consumer->unsettled.count; i++) {
        const struct sequence_run run = consumer->unsettled.items[i];
        if (run.first + run.count > sequence && run.first < next.first)
            next = (struct walrus_run){run.first, run.first + run.count};
    }
    return next;
}

static enum walrus_code release_gaps(struct consumer *consumer, struct walrus_run held, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && held.first < held.end) {
        const struct walrus_run seen = find_unsettled(consumer, held.first);
        const struct walrus_run late = {held.first, MIN(seen.first, held.end)};
        if (late.first < late.end)
            code = consumer_settle_run(consumer, late, CONSUMER_RELEASE, NULL, &(struct consumer_tally){0}, error);
        held.first = seen.end;
    }
    return code;
}

enum walrus_code consumer_release_late_takes(struct consumer *consumer, struct walrus_error *error)
{
    struct walrus_run held = {0};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && held.end != UINT64_MAX) {
        code = service_cursor_find_run(consumer->cursor, WALRUS_RUN_HELD, held.end, &held, error);
        if (code == WALRUS_OK && held.end != UINT64_MAX)
            code = release_gaps(consumer, held, error);
    }
    return code;
}
