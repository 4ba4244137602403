/* test_copy.c - walrus_copy.h: repeats, times, other writers, and a power cut at every operation. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include <walrus/walrus_copy.h>

#include "checking.h"
#include "undoing.h"

#define LOAD 5U
#define SOURCE_ENTRIES 30U
#define LONG_ENTRIES 2000U
#define CUTS_PER_OPERATION 4

/* The source's entry n is its number. Each third one shares the time of the one before, and all are from 1970. */
static uint64_t time_of(uint64_t n)
{
    return 1000 * (1 + n - n / 3);
}

/* The text of a place is the source's next sequence. */
static uint64_t progress_of(const struct walrus_copy_place *place)
{
    return strtoull(place->text, NULL, 10) + place->copied;
}

static enum walrus_code send_load(struct walrus_topic *topic, uint64_t version, uint64_t copied, uint64_t first)
{
    uint64_t numbers[LOAD];
    uint64_t times_ns[LOAD];
    struct walrus_slice entries[LOAD];
    const struct walrus_slice metadata[LOAD] = {0};
    for (size_t i = 0; i < LOAD; i++) {
        numbers[i] = first + i;
        times_ns[i] = time_of(first + i);
        entries[i] = (struct walrus_slice){&numbers[i], sizeof numbers[i]};
    }
    return walrus_copy_append(topic, &(struct walrus_copies){version, copied, entries, metadata, times_ns, LOAD}, NULL);
}

/* One step of a copier that remembers nothing. Returns how far it has come. */
static uint64_t copy_some(struct walrus_topic *topic, bool moves)
{
    struct walrus_copy_place place;
    char text[32];
    walrus_copy_find(topic, &place);
    if (moves || !place.is_open) {
        (void)snprintf(text, sizeof text, "%llu", (unsigned long long)progress_of(&place));
        OK(walrus_copy_move(topic, place.version, place.copied, text, &failure));
        walrus_copy_find(topic, &place);
    }
    OK(send_load(topic, place.version, place.copied, progress_of(&place)));
    return progress_of(&place) + LOAD;
}

/* Entries of another size are another writer's. Returns the number of copies. */
static uint64_t expect_each_once(struct walrus_topic *topic)
{
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    uint64_t count = 0;
    uint64_t floor_ns = 0;
    OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, &entries, &failure));
    for (const struct walrus_entry *entry = entries.items; entry < entries.items + entries.count; entry++) {
        assert_true(entry->time_ns >= floor_ns);
        if (entry->length == sizeof count) {
            assert_memory_equal(entry->data, &count, sizeof count);
            /* The other writer begins in the second half, and its entries raise the time. */
            assert_true(entry->time_ns == time_of(count) ||
                        (count >= SOURCE_ENTRIES / 2 && entry->time_ns > time_of(count)));
            count++;
        }
        floor_ns = entry->time_ns;
    }
    walrus_entries_free(&entries);
    return count;
}

static void a_repeat_stores_only_what_is_missing(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(send_load(topic, 0, 0, 0), WALRUS_E_RANGE);
    assert_int_equal(copy_some(topic, true), LOAD);
    OK(send_load(topic, 1, 0, 0));
    OK(send_load(topic, 1, 2, 2));
    assert_int_equal(send_load(topic, 1, LOAD + 3, LOAD + 3), WALRUS_E_RANGE);
    assert_int_equal(send_load(topic, 2, 0, 0), WALRUS_E_RANGE);
    assert_int_equal(walrus_copy_move(topic, 1, LOAD, "0", NULL), WALRUS_E_RANGE);
    assert_int_equal(walrus_copy_move(topic, 0, LOAD + 2, "7", NULL), WALRUS_E_RANGE);
    OK(walrus_copy_move(topic, 0, 0, "0", &failure));
    assert_int_equal(expect_each_once(topic), LOAD + 2);
    assert_int_equal(info_of(topic).last_error, WALRUS_OK);

    assert_int_equal(walrus_append(topic, "x", 1, WALRUS_NONBLOCK, NULL, NULL), WALRUS_E_WOULD_BLOCK);
    OK(walrus_append(topic, "x", 1, 0, NULL, &failure));
    OK(walrus_append(topic, "x", 1, WALRUS_NONBLOCK, NULL, &failure));
    assert_int_equal(send_load(topic, 1, LOAD + 2, LOAD + 2), WALRUS_E_RANGE);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void the_place_outlasts_the_entries_but_not_the_topic(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_copy_place place;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_topic_trim(topic, copy_some(topic, true), &failure));
    walrus_topic_close(topic);
    reopen(temp);
    topic = line_topic(temp, "t");
    assert_int_equal(copy_some(topic, false), 2 * LOAD);
    assert_int_equal(info_of(topic).appended_ns, time_of(2 * LOAD - 1));
    walrus_topic_close(topic);
    OK(walrus_topic_delete(temp->log, "t", &failure));
    topic = line_topic(temp, "t");
    walrus_copy_find(topic, &place);
    assert_int_equal(place.version, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Sends all of a long source whose times sometimes fall a little, through several blocks. */
static enum walrus_code send_long(struct walrus_topic *topic, uint64_t *times_ns)
{
    static uint64_t numbers[LONG_ENTRIES];
    static struct walrus_slice entries[LONG_ENTRIES];
    static const struct walrus_slice metadata[LONG_ENTRIES];
    for (size_t i = 0; i < LONG_ENTRIES; i++) {
        numbers[i] = i;
        times_ns[i] = time_of(i % 500 == 499 ? i - 9 : i);
        entries[i] = (struct walrus_slice){&numbers[i], 1 + i % sizeof numbers[i]};
    }
    return walrus_copy_append(topic, &(struct walrus_copies){1, 0, entries, metadata, times_ns, LONG_ENTRIES}, NULL);
}

static void expect_long(struct walrus_topic *topic, const uint64_t *times_ns)
{
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    assert_int_equal(info_of(topic).next_sequence, LONG_ENTRIES);
    while (position.sequence < LONG_ENTRIES) {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){SIZE_MAX}, &entries, &failure));
        for (const struct walrus_entry *entry = entries.items; entry < entries.items + entries.count; entry++) {
            const uint64_t n = entry->sequence;
            assert_int_equal(entry->length, 1 + n % sizeof n);
            assert_memory_equal(entry->data, &n, entry->length);
            assert_int_equal(entry->time_ns, times_ns[n % 500 == 499 ? n - 1 : n]);
        }
    }
    walrus_entries_free(&entries);
}

/* Each write in turn stays short and then fails, until one copy needs no repeat. */
static void many_times_share_a_write_that_may_fail(void **state)
{
    static uint64_t times_ns[LONG_ENTRIES];
    struct temp_log *temp = *state;
    enum walrus_code code = WALRUS_E_IO;
    temp_log_open(temp);
    for (unsigned nth = 1; code != WALRUS_OK || nth < 20; nth++) {
        struct walrus_topic *topic = line_topic(temp, "t");
        assert_true(nth < LONG_ENTRIES / 20);
        OK(walrus_copy_move(topic, 0, 0, "0", &failure));
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, nth, EIO, MEMORY_FAULT_SHORT_THEN_ERROR);
        code = send_long(topic, times_ns);
        memory_disk_clear_faults(temp->disk);
        OK(send_long(topic, times_ns));
        walrus_topic_close(topic);
        reopen(temp);
        topic = line_topic(temp, "t");
        expect_long(topic, times_ns);
        walrus_topic_close(topic);
        OK(walrus_topic_delete(temp->log, "t", &failure));
    }
    temp_log_close(temp);
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    static uint64_t seed;
    const struct temp_log *temp = context;
    (void)kind;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct temp_log after = {.options = temp->options, .disk = memory_disk_crash(disk, ++seed)};
        uint64_t count = 0;
        temp_log_open(&after);
        struct walrus_topic *topic = line_topic(&after, "t");
        while (count < SOURCE_ENTRIES)
            count = copy_some(topic, false);
        assert_int_equal(expect_each_once(topic), count);
        walrus_topic_close(topic);
        temp_log_close(&after);
        memory_disk_destroy(after.disk);
    }
}

static void a_power_cut_keeps_the_entries_with_their_place(void **state)
{
    struct temp_log *temp = *state;
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    temp_log_open(temp);
    knobs->on_operation = cut_power;
    knobs->on_operation_context = temp;
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned step = 0; step < SOURCE_ENTRIES / LOAD; step++) {
        if (copy_some(topic, step % 2 == 0) >= SOURCE_ENTRIES / 2 && step % 2 == 0)
            OK(walrus_append(topic, "x", 1, 0, NULL, &failure));
    }
    assert_int_equal(expect_each_once(topic), SOURCE_ENTRIES);
    walrus_topic_close(topic);
    temp_log_close(temp);
    knobs->on_operation = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_repeat_stores_only_what_is_missing),
        LOG_TEST(the_place_outlasts_the_entries_but_not_the_topic),
        LOG_TEST(many_times_share_a_write_that_may_fail),
        LOG_TEST(a_power_cut_keeps_the_entries_with_their_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
