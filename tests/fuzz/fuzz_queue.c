/*
 * fuzz_queue.c - queue records with any ranges, counts and delays, as an open folds them and a compaction writes them.
 * Five bytes make one record. The claims must agree with a plain array, also after they were listed and applied again.
 */
#include "fuzz.h"
#include "store/claims/claims.h"

#define LOG_ID 7U
#define ENTRIES 300U

struct entry {
    bool is_done;
    uint32_t deliveries;
    uint64_t due_ns;
};

static void apply(struct claims *claims, const struct queue_record *record)
{
    uint8_t bytes[QUEUE_RECORD_BYTES];
    struct queue_record decoded;
    queue_record_encode(record, LOG_ID, bytes);
    MUST(queue_record_decode(bytes, LOG_ID, &decoded) && claims_apply(claims, &decoded));
}

static void compare(const struct claims *claims, const struct entry *entries, uint64_t now_ns)
{
    uint64_t delayed = 0;
    for (uint64_t i = 0; i < ENTRIES; i++) {
        const struct outstanding_range *range = outstanding_from(&claims->outstanding, i);
        bool is_there = range != NULL && range->first <= i;
        MUST(entries[i].is_done == (!is_there && i < claims->position.sequence));
        MUST(entries[i].is_done || entries[i].deliveries == (is_there ? range->deliveries : 0));
        MUST(entries[i].is_done || entries[i].due_ns == (is_there && !range->available ? range->lease_end_ns : 0));
        delayed += !entries[i].is_done && entries[i].due_ns > now_ns;
    }
    MUST(outstanding_delayed_at(&claims->outstanding, now_ns) == delayed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct entry entries[ENTRIES] = {0};
    struct claims claims = {0};
    struct claims compacted = {0};
    struct queue_records records = {0};
    for (; size >= 5; data += 5, size -= 5) {
        const struct queue_record record = {
            .kind = data[0] % 4 == 0 ? QUEUE_DONE : QUEUE_DELIVERIES,
            .range = {data[1], data[1] + 1U + data[2] % 32, data[3] % 4, data[4] % 2 ? data[4] : 0}};
        apply(&claims, &record);
        for (uint64_t i = record.range.first; i < record.range.end; i++)
            entries[i] = (struct entry){entries[i].is_done || record.kind == QUEUE_DONE, record.range.deliveries,
                                        record.range.due_ns};
    }
    compare(&claims, entries, 100);
    claims_list_done(&claims, 0, UINT64_MAX, &records);
    claims_list_deliveries(&claims, 0, UINT64_MAX, 0, (struct claims_clock){0}, &records);
    for (size_t i = 0; i < records.count; i++)
        apply(&compacted, &records.items[i]);
    compare(&compacted, entries, 0);
    (void)outstanding_expire(&compacted.outstanding, 128);
    for (size_t i = 0; i < ENTRIES; i++)
        entries[i].due_ns = entries[i].due_ns > 128 ? entries[i].due_ns : 0;
    compare(&compacted, entries, 0);
    queue_records_free(&records);
    outstanding_clear(&claims.outstanding);
    outstanding_clear(&compacted.outstanding);
    return 0;
}
