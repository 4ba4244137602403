#include "tools/pipe/pipe_ahead.h"

#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_metadata.h>

#include "service/base/invariant.h"
#include "service/core/request.h"
#include "service/core/result_list.h"

#define CHAIN_MAX 16U      /* then other partitions and copies get their turn, and the record is read again */
#define ENTRIES_MIN 1000U  /* fewer are left for a take, by when more may have come */
#define BYTES_PER_STATE 8U /* a batch may be so many times as large as the state */
#define GROWTH_MAX 6U      /* times the limits of a take; the results of a batch have limits too */

_Static_assert(REQUEST_TAKE_ENTRIES_MAX *GROWTH_MAX < RESULTS_MAX, "each entry must be able to have a result");

/* The number of entries that the group would get next in any case. */
static uint64_t count_following(const struct pipe_stage *stage, const struct worker_slot *slot)
{
    const struct consume *consume = &stage->consume;
    const struct walrus_queue_settings *queue = &slot->origin.source->rules;
    const struct walrus_run run = job_run_of(&slot->entries);
    const unsigned which =
        RULE_BIT(GROUP_ORDERED) | RULE_BIT(GROUP_PAUSED) | RULE_BIT(GROUP_MAX_RUNNING) | RULE_BIT(GROUP_RATE);
    struct service_cursor_report report;
    struct group_rules rules;

    if (queue->job_timeout_ms > 0 || queue->max_deliveries > 0 ||
        service_cursor_find(slot->origin.topic, consume->group, &report, NULL) != WALRUS_OK ||
        report.next_sequence <= run.end || report.queue.in_flight != slot->entries.count ||
        report.queue.waiting_again > 0 || report.backlog.delayed_entries > 0 ||
        service_group_get_rules(consume->look.log, consume->group, which, &rules, READ_FRESH, NULL) != WALRUS_OK)
        return 0;
    return rules.is_ordered || rules.is_paused || rules.max_running != 1 || rules.rate != 0
               ? 0
               : report.next_sequence - run.end;
}

/* Those before the first one that is due later, or meant for one group. Both are headers of walrus. */
static size_t count_plain(const struct walrus_entries *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        struct walrus_slice rest = walrus_entry_metadata(&entries->items[i]);
        struct walrus_field field;

        while (rest.length > 0 && walrus_metadata_next(&rest, &field)) {
            if (field.kind == WALRUS_FIELD_HEADER && memmem(field.name.data, field.name.length, "walrus.", 7) != NULL &&
                (field.name.length != strlen(WALRUS_ID) || memcmp(field.name.data, WALRUS_ID, field.name.length) != 0))
                return i;
        }
    }
    return entries->count;
}

/* Fills ahead->text and the first entry, and returns the number of entries. A take reports what has gone wrong. */
static size_t read_batch(struct pipe_ahead *ahead, const struct job_origin *origin, uint64_t first, size_t most_entries,
                         size_t most_bytes)
{
    struct walrus_position position;
    size_t count = 0;

    buffer_clear(&ahead->text);
    if (service_seek_sequence(origin->topic, first, &position, NULL) != WALRUS_OK)
        return 0;
    while (count < most_entries && ahead->text.length < most_bytes) {
        struct walrus_entries *read = count == 0 ? &ahead->entries : &ahead->read;
        const struct walrus_read_limits limits = {.max_bytes = most_bytes - ahead->text.length,
                                                  .max_entries = MIN(most_entries - count, WALRUS_BATCH_ENTRIES_MAX)};

        if (service_read_entries(origin->topic, &position, &limits, read, NULL) != WALRUS_OK)
            break;
        const size_t plain_count = count_plain(read);
        worker_print(&ahead->text, origin->printer, read->items, plain_count);
        count += plain_count;
        if (plain_count == 0 || plain_count < read->count)
            break;
    }
    return count;
}

void pipe_ahead_read(struct pipe_stage *stage)
{
    struct pipe_ahead *ahead = &stage->ahead;
    const struct worker_slot *slot = stage->consume.worker.slots;

    slot += slot->state == SLOT_FREE;
    if (!stage->overlaps || ahead->has_looked || slot->state != SLOT_RUNNING)
        return;
    ahead->has_looked = true;
    if (!stage->is_proven || slot->origin.is_empty || slot->origin.search->most > 0 ||
        ahead->chain_length >= CHAIN_MAX || cli_stop_signal() != 0)
        return;
    const uint64_t growth =
        MIN(1 + BYTES_PER_STATE * stage->given_state.length / REQUEST_TAKE_BYTES_MAX, (uint64_t)GROWTH_MAX);
    const uint64_t most =
        stage->batch_entries > 0 ? stage->batch_entries : MIN(stage->most_entries, growth * REQUEST_TAKE_ENTRIES_MAX);
    const uint64_t least = stage->batch_wait_ns > 0 ? most : MIN(most, ENTRIES_MIN);
    /* A single entry may need retries, for which its input is gone. */
    if (most < 2 || count_following(stage, slot) < least)
        return;
    struct mutation claim = {.kind = MUTATION_CLAIM, .sequence = job_run_of(&slot->entries).end};
    claim.count = read_batch(ahead, &slot->origin, claim.sequence, most, growth * REQUEST_TAKE_BYTES_MAX);
    ahead->entries.count = 0;
    if (claim.count < 2)
        return;
    enum walrus_code code = job_input_open(&ahead->input, JOB_INPUT_FILE, &ahead->text, 0) == 0
                                ? consumer_submit(slot->origin.consumer, &claim, &(struct walrus_error){0})
                                : WALRUS_E_NO_MEMORY;
    stage->overlaps = code == WALRUS_OK || code == WALRUS_E_RANGE; /* the files of a mount offer no claim */
    if (code == WALRUS_OK)
        ahead->entries.count = claim.count;
    else
        job_input_close(&ahead->input);
}

void pipe_ahead_start(struct pipe_stage *stage, const struct worker_slot *slot)
{
    struct pipe_ahead *ahead = &stage->ahead;
    struct worker *worker = &stage->consume.worker;
    struct job_origin origin = slot->origin;

    if (ahead->entries.count == 0 || cli_stop_signal() != 0)
        return;
    INVARIANT(worker->busy_count == 1 && ahead->entries.items[0].sequence == job_run_of(&slot->entries).end);
    stage->given_state = (struct walrus_slice){stage->state.changed.bytes, stage->state.changed.length};
    origin.input = &ahead->input;
    ahead->slot = worker->slots + (slot == worker->slots);
    (void)worker_start(worker, &origin, &ahead->entries);
    job_input_close(&ahead->input);
    ahead->entries.count = 0;
}

enum walrus_code pipe_ahead_settle(struct pipe_stage *stage, const struct worker_slot *slot, struct walrus_error *error)
{
    struct pipe_ahead *ahead = &stage->ahead;
    struct worker_slot *started = ahead->slot;
    struct walrus_run run = {0};

    ahead->slot = NULL;
    ahead->has_looked = false;
    ahead->chain_length = started != NULL && slot->is_stored ? ahead->chain_length + 1 : 0;
    if (started != NULL && !slot->is_stored) {
        run = job_run_of(&started->entries);
        worker_abandon(&stage->consume.worker, started);
    } else if (ahead->entries.count > 0) {
        run = job_run_of(&ahead->entries);
        job_input_close(&ahead->input);
        ahead->entries.count = 0;
    }
    return run.first == run.end ? WALRUS_OK
                                : consumer_settle_run(slot->origin.consumer, run, CONSUMER_RELEASE, NULL,
                                                      &(struct consumer_tally){0}, error);
}

void pipe_ahead_free(struct pipe_ahead *ahead)
{
    walrus_entries_free(&ahead->entries);
    walrus_entries_free(&ahead->read);
    buffer_free(&ahead->text);
}
