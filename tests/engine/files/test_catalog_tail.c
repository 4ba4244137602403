/*
 * test_catalog_tail.c - a record of names that one power cut left behind the end of the catalogue does not show after
 * the next one, and what a cut tore is not told as damage. On the simulated disk, where the size of an append and its
 * bytes reach the disk apart, as on ext4.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include <walrus/walrus.h>

#include "support/memory_disk.h"
#include "store/log/log.h"

#define TRIES 60u

static const struct walrus_options options = {
    .data_dir = "memory",
    .sync = {.mode = WALRUS_SYNC_NONE},
    .create = true,
    .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
    .segment_bytes = 64 << 10,
    .block_bytes_max = 8 << 10,
};

static struct walrus_log *opened(struct memory_disk *disk)
{
    struct walrus_error error;
    struct walrus_log *log = NULL;
    assert_int_equal(log_open_on(memory_disk_open(disk), &options, &log, &error), WALRUS_OK);
    return log;
}

static void set_mode(struct walrus_log *log, uint32_t mode)
{
    struct walrus_error error;
    const struct walrus_attributes attributes = {.mode = mode};
    assert_int_equal(walrus_set_attributes(log, "t", &attributes, WALRUS_SET_ALL_ATTRIBUTES, &error), WALRUS_OK);
}

static uint32_t mode_of(struct walrus_log *log)
{
    struct walrus_error error;
    struct walrus_node node;
    assert_int_equal(walrus_lookup(log, "t", &node, &error), WALRUS_OK);
    return node.attributes.mode;
}

/* A log with the topic "t", mode 0600, durable; then 0640, which is not, and a power cut. */
static struct memory_disk *cut_once(uint64_t seed)
{
    struct walrus_error error;
    struct walrus_topic *topic;
    const struct walrus_topic_settings settings = {.attributes = {.mode = 0600}};
    struct memory_disk *disk = memory_disk_create();
    struct walrus_log *log = opened(disk);
    assert_int_equal(walrus_topic_open(log, "t", WALRUS_CREATE, &settings, &topic, &error), WALRUS_OK);
    assert_int_equal(walrus_topic_sync(topic, &error), WALRUS_OK);
    set_mode(log, 0640);
    struct memory_disk *after = memory_disk_crash_as(disk, seed, MEMORY_CRASH_RANDOM);
    walrus_topic_close(topic);
    assert_int_equal(walrus_close(log, &error), WALRUS_OK);
    memory_disk_destroy(disk);
    return after;
}

static void what_a_cut_left_behind_the_end_never_shows(void **state)
{
    (void)state;
    for (uint64_t first = 1; first <= TRIES; first++) {
        struct memory_disk *disk = cut_once(first);
        struct walrus_log *log = opened(disk);
        uint32_t seen = mode_of(log);
        set_mode(log, 0644); /* as long as the record that may stand there */
        for (uint64_t second = 1; second <= TRIES; second++) {
            struct memory_disk *after = memory_disk_crash_as(disk, second, MEMORY_CRASH_RANDOM);
            struct walrus_log *again = opened(after);
            if (mode_of(again) != seen && mode_of(again) != 0644)
                fail_msg("mode %o, which the first recovery (seed %u) had not found; seed %u", mode_of(again),
                         (unsigned)first, (unsigned)second);
            assert_int_equal(walrus_close(again, NULL), WALRUS_OK);
            memory_disk_destroy(after);
        }
        assert_int_equal(walrus_close(log, NULL), WALRUS_OK);
        memory_disk_destroy(disk);
    }
}

/* Records that are not durable; with `fails`, over and behind one whose write failed half-way. */
static struct memory_disk *cut_among_records(uint64_t seed, unsigned count, bool fails)
{
    struct walrus_error error;
    struct walrus_topic *topic;
    char name[256];
    struct memory_disk *disk = memory_disk_create();
    struct walrus_log *log = opened(disk);
    assert_int_equal(walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, &error), WALRUS_OK);
    assert_int_equal(walrus_topic_sync(topic, &error), WALRUS_OK);
    if (fails) {
        memset(name, 'n', sizeof(name));
        name[100 + seed % 150] = '\0';
        memory_disk_fail(disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_SHORT_THEN_ERROR);
        assert_int_equal(walrus_namespace_create(log, name, NULL, &error), WALRUS_E_IO);
    }
    if (seed % 2 == 0) {
        walrus_topic_close(topic);
        assert_int_equal(walrus_close(log, &error), WALRUS_OK);
        log = opened(disk);
        assert_int_equal(walrus_topic_open(log, "t", 0, NULL, &topic, &error), WALRUS_OK);
    }
    for (unsigned i = 0; i < count; i++)
        set_mode(log, 0600 + i % 8);
    struct memory_disk *after = memory_disk_crash_as(disk, seed, MEMORY_CRASH_RANDOM);
    walrus_topic_close(topic);
    assert_int_equal(walrus_close(log, &error), WALRUS_OK);
    memory_disk_destroy(disk);
    return after;
}

static void check_cuts(uint64_t count, bool fails)
{
    for (uint64_t seed = 1; seed <= count; seed++) {
        struct walrus_error error;
        struct walrus_log_info info;
        struct memory_disk *disk = cut_among_records(seed, 12, fails);
        struct walrus_log *log = opened(disk);
        assert_int_equal(walrus_log_info(log, &info, &error), WALRUS_OK);
        if (info.recovered_damages > 0)
            fail_msg("told as damage; seed %u", (unsigned)seed);
        assert_int_equal(walrus_close(log, NULL), WALRUS_OK);
        memory_disk_destroy(disk);
    }
}

static void what_a_cut_tore_is_no_damage(void **state)
{
    (void)state;
    check_cuts(3000, false);
}

static void nor_is_it_where_a_write_had_failed(void **state)
{
    (void)state;
    check_cuts(1000, true);
}

/* What is there of the file may have holes, which zeros would have to fill. */
static void a_disk_without_room_can_be_opened_after_a_cut(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct memory_disk *disk = cut_among_records(seed, 200, false);
        memory_disk_knobs(disk)->capacity_bytes = memory_disk_used_bytes(disk);
        memory_disk_knobs(disk)->is_quota = seed % 2 == 0;
        assert_int_equal(walrus_close(opened(disk), NULL), WALRUS_OK);
        memory_disk_destroy(disk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_a_cut_left_behind_the_end_never_shows),
        cmocka_unit_test(what_a_cut_tore_is_no_damage),
        cmocka_unit_test(nor_is_it_where_a_write_had_failed),
        cmocka_unit_test(a_disk_without_room_can_be_opened_after_a_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
