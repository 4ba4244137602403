#include "store/claims/claims.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"

void queue_records_add(struct queue_records *records, const struct queue_record *record)
{
    if (!ARRAY_RESERVE(&records->items, &records->capacity, records->count + 1)) {
        records->failed = true;
        return;
    }
    records->items[records->count++] = *record;
}

void queue_records_add_range(struct queue_records *records, enum queue_record_kind kind, uint64_t first, uint64_t end,
                             uint32_t deliveries)
{
    if (first < end)
        queue_records_add(records, &(struct queue_record){.kind = kind, .range = {first, end, deliveries}});
}

void queue_records_free(struct queue_records *records)
{
    free(records->items);
    *records = (struct queue_records){0};
}

static bool delays_new_jobs(const struct queue_record *record)
{
    return record->kind == QUEUE_DELIVERIES && record->range.due_ns != 0 && record->range.deliveries == 0 &&
           !record->range.is_rescheduled;
}

bool queue_record_join_delays(struct queue_record *record, const struct queue_record *next)
{
    if (!delays_new_jobs(record) || !delays_new_jobs(next) || record->range.end != next->range.first)
        return false;
    record->range.end = next->range.end;
    record->range.due_ns = min_u64(record->range.due_ns, next->range.due_ns);
    return true;
}

void queue_records_join_delays(struct queue_records *records)
{
    size_t kept = 0;
    for (size_t i = 0; i < records->count; i++)
        if (kept == 0 || !queue_record_join_delays(&records->items[kept - 1], &records->items[i]))
            records->items[kept++] = records->items[i];
    records->count = kept;
}

bool claims_extend(struct claims *claims, uint64_t end)
{
    struct outstanding_span span = {claims->position.sequence, end, OFFSET_UNKNOWN, OFFSET_UNKNOWN};
    if (span.first >= end)
        return true;
    if (!outstanding_add(&claims->outstanding, &span, &CLAIM_NONE))
        return false;
    claims->position = (struct walrus_position){.sequence = end};
    return true;
}

static bool finish(struct claims *claims, uint64_t first, uint64_t end)
{
    if (!outstanding_cut(&claims->outstanding, first, end))
        return false;
    outstanding_remove(&claims->outstanding, first, end);
    return true;
}

bool claims_drop_gaps(struct claims *claims, const struct gap_list *gaps)
{
    for (size_t i = 0; i < gaps->count; i++) {
        const struct entry_gap *gap = &gaps->items[i];
        if (gap->first_sequence < gap->next_sequence && !finish(claims, gap->first_sequence, gap->next_sequence))
            return false;
    }
    return true;
}

uint64_t claims_overtake(struct claims *claims, struct walrus_position begin, bool forgets_delayed)
{
    uint64_t overtaken = outstanding_forget_before(&claims->outstanding, begin.sequence);
    if (forgets_delayed)
        overtaken += outstanding_forget_delayed_before(&claims->outstanding, begin.sequence);
    if (claims->position.sequence < begin.sequence) {
        overtaken += begin.sequence - claims->position.sequence;
        claims->position = begin;
    }
    return overtaken;
}

uint64_t claims_count_unfinished(const struct claims *claims, const struct gap_list *gaps, uint64_t first, uint64_t end)
{
    uint64_t count = outstanding_count(&claims->outstanding, first, end);
    uint64_t first_new = max_u64(first, claims->position.sequence);
    if (first_new < end)
        count += end - first_new - gaps_entries_between(gaps, first_new, end);
    return count;
}

bool claims_apply(struct claims *claims, const struct queue_record *record)
{
    uint64_t first = record->range.first, end = record->range.end;
    if (!claims_extend(claims, end))
        return false;
    if (record->kind != QUEUE_DELIVERIES)
        return finish(claims, first, end);
    if (!outstanding_cut(&claims->outstanding, first, end))
        return false;
    outstanding_set_rescheduled(&claims->outstanding, first, end, record->range.is_rescheduled);
    outstanding_set_deliveries(&claims->outstanding, first, end, record->range.deliveries);
    uint64_t due_ns = record->range.due_ns != 0 ? record->range.due_ns : NO_LEASE;
    struct claim_terms terms = {.lease_end_ns = due_ns};
    if (record->range.is_last)
        terms = (struct claim_terms){.lease_end_ns = NO_LEASE, .taken_ns = NO_LEASE, .is_last = true};
    else if (due_ns == NO_LEASE && claims->outstanding.delayed_entries == 0 && claims->outstanding.last_entries == 0)
        return true;
    if (!outstanding_cut(&claims->outstanding, first, end)) /* the new count may have joined neighbors */
        return false;
    outstanding_pass(&claims->outstanding, first, end, &terms);
    return true;
}

void claims_list_done(const struct claims *claims, uint64_t first, uint64_t end, struct queue_records *records)
{
    end = min_u64(end, claims->position.sequence);
    while (first < end) {
        const struct outstanding_range *range = outstanding_from(&claims->outstanding, first);
        queue_records_add_range(records, QUEUE_DONE, first, range ? min_u64(range->first, end) : end, 0);
        first = range ? range->end : end;
    }
}

static uint64_t due_time(const struct outstanding_range *range, struct claims_clock clock)
{
    if (!outstanding_is_delayed(range))
        return 0;
    uint64_t due_ns = range->lease_end_ns + clock.offset_ns;
    due_ns -= range->is_later || range->is_rescheduled ? clock.jump_ns : clock.slept_ns;
    return min_u64(due_ns, INT64_MAX);
}

void claims_list_new_deliveries(const struct claims *claims, uint64_t first, uint64_t end, struct claims_clock clock,
                                struct queue_records *records)
{
    const struct outstanding_range *range;
    for (; first < end && (range = outstanding_from(&claims->outstanding, first)); first = range->end)
        if (!range->is_later || !range->is_as_loaded)
            claims_list_deliveries(claims, first, min_u64(range->end, end), 0, clock, records);
}

void claims_list_deliveries(const struct claims *claims, uint64_t first, uint64_t end, int change,
                            struct claims_clock clock, struct queue_records *records)
{
    const struct outstanding_range *range;
    while (first < end && (range = outstanding_from(&claims->outstanding, first)) && range->first < end) {
        struct queue_record record = {.kind = QUEUE_DELIVERIES,
                                      .range = {max_u64(range->first, first), min_u64(range->end, end),
                                                deliveries_changed(range->deliveries, change), due_time(range, clock)}};
        record.range.is_rescheduled = range->is_rescheduled;
        record.range.is_last = claims->stores_last && range->is_last && change == 0;
        if (range->deliveries > 0 || change != 0 || record.range.due_ns != 0 || range->is_rescheduled)
            queue_records_add(records, &record);
        first = range->end;
    }
}
