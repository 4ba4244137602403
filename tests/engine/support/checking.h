/*
 * checking.h - what `walrus check` finds in a test's log, and its repair, on the simulated disk.
 */
#ifndef WALRUS_TESTS_CHECKING_H
#define WALRUS_TESTS_CHECKING_H

#include "temp_log.h"

#include <walrus/walrus_inspect.h>
#include <walrus/walrus_repair.h>

#include "store/check/inspect.h"
#include "store/check/repair.h"

#define CHECKED_MAX 2000u

struct checked {
    struct walrus_inspect_summary summary;
    struct walrus_item items[CHECKED_MAX]; /* all, without names and payloads */
    char files[CHECKED_MAX][32];
    size_t count;
};

HELPER int keep_item(const struct walrus_item *item, void *context)
{
    struct checked *checked = context;
    assert_true(checked->count < CHECKED_MAX);
    snprintf(checked->files[checked->count], sizeof(checked->files[0]), "%s", item->file);
    checked->items[checked->count] = *item;
    checked->items[checked->count].file = checked->files[checked->count];
    checked->items[checked->count].topic_name = NULL;
    checked->items[checked->count++].payload = NULL;
    return 0;
}

HELPER void check_log(struct temp_log *temp, struct checked *checked)
{
    struct io *io = memory_disk_open(temp->disk);
    checked->count = 0;
    OK(inspect_on(io, 0, keep_item, checked, &checked->summary, &failure));
    io->ops->destroy(io);
}

HELPER bool is_damage(const struct walrus_item *item)
{
    return item->verdict == WALRUS_VERDICT_DAMAGED || item->verdict == WALRUS_VERDICT_MISSING;
}

/* The number of steps. Nothing is damaged then, and a second repair finds nothing to do. */
HELPER uint64_t repair_log(struct temp_log *temp)
{
    struct walrus_repair_summary first, second;
    struct io *io = memory_disk_open(temp->disk);
    OK(repair_on(io, 0, NULL, NULL, &first, &failure));
    assert_int_equal(first.after.damaged + first.after.missing, 0);
    io->ops->destroy(io);
    io = memory_disk_open(temp->disk);
    OK(repair_on(io, 0, NULL, NULL, &second, &failure));
    assert_int_equal(second.steps, 0);
    io->ops->destroy(io);
    return first.steps;
}

/* Which of the entries first .. end - 1, payload_fill(key = sequence), can be read, past what is damaged. */
HELPER void read_keyed(struct walrus_topic *topic, bool *there, uint64_t end)
{
    struct walrus_position position = {.sequence = info_of(topic).first_sequence};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = 1u << 20};
    memset(there, 0, end * sizeof(*there));
    do {
        uint64_t skipped;
        enum walrus_code code = walrus_read_entries(topic, &position, &limits, &entries, &failure);
        if (code == WALRUS_E_DAMAGED) {
            OK(walrus_skip_damage(topic, &position, &skipped, &failure));
            continue;
        }
        assert_int_equal(code, WALRUS_OK);
        for (size_t i = 0; i < entries.count; i++) {
            const struct walrus_entry *entry = &entries.items[i];
            assert_true(entry->sequence < end && payload_is(entry->data, entry->length, entry->sequence));
            there[entry->sequence] = true;
        }
    } while (position.sequence < info_of(topic).next_sequence);
    walrus_entries_free(&entries);
}

#endif
