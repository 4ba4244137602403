/*
 * test_unread_mark.c - a clean mark that cannot be read is not a missing one. Only the mark tells a catalog that has
 * lost a record from one that a power cut has torn.
 */
#include "checking.h"
#include "failing_opens.h"

#include "format/catalog_record.h"
#include "store/files/file_names.h"

static const enum memory_disk_kind read_kinds[] = {MEMORY_DISK_OPEN, MEMORY_DISK_READ};
constexpr size_t READ_KINDS = sizeof(read_kinds) / sizeof(read_kinds[0]);

/* The log may delete entries, and the record that says otherwise could be the lost one. */
static void lose_a_catalog_record(struct temp_log *temp)
{
    static const uint8_t zeros[CATALOG_RECORD_MAX];
    static struct checked whole;
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "t0"));
    walrus_topic_close(line_topic(temp, "t1"));
    temp_log_close(temp);
    check_log(temp, &whole);
    assert_true(whole.items[0].kind == WALRUS_ITEM_CATALOG && whole.items[1].kind == WALRUS_ITEM_CATALOG);
    file_write(temp, CATALOG_NAME, zeros, whole.items[0].file_bytes, whole.items[0].file_offset);
}

/* Runs `work` on copies of the disk, until each open and each read has failed once. `judge` follows each run. */
static void fail_each_read(struct temp_log *temp, enum walrus_code (*work)(struct io *io),
                           void (*judge)(struct temp_log *temp))
{
    struct memory_disk *damaged = temp->disk;
    for (size_t i = 0; i < READ_KINDS; i++) {
        bool has_failed = true;
        for (uint64_t nth = 1; has_failed; nth++) {
            temp->disk = memory_disk_clone(damaged);
            struct io *io = memory_disk_open(temp->disk);
            memory_disk_fail(temp->disk, read_kinds[i], nth, EIO, MEMORY_FAULT_ONCE);
            const enum walrus_code code = work(io);
            has_failed = memory_disk_fault_hits(temp->disk, read_kinds[i]) > 0;
            memory_disk_clear_faults(temp->disk);
            io->ops->destroy(io);
            assert_true(code == WALRUS_OK || (has_failed && code == WALRUS_E_IO));
            if (judge != nullptr)
                judge(temp);
            memory_disk_destroy(temp->disk);
        }
    }
    temp->disk = damaged;
}

/* An open drops a mark that it cannot read, and reports that as damage instead. */
static void assert_damage_is_known(struct temp_log *temp, void *)
{
    assert_true(log_info_of(temp).recovered_damages > 0);
    assert_true(temp->log->catalog_damaged || !file_exists(temp, MARK_NAME));
}

static void an_open_misses_no_lost_record(void **state)
{
    struct temp_log *temp = *state;
    lose_a_catalog_record(temp);
    for (size_t i = 0; i < READ_KINDS; i++)
        fail_every(temp, read_kinds[i], assert_damage_is_known, nullptr);
}

/* A bad sector in the mark must not lock the user out of the log. */
static void a_log_opens_if_its_mark_can_never_be_read(void **state)
{
    struct temp_log *temp = *state;
    bool has_dropped_mark = false;
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "t0"));
    temp_log_close(temp);
    struct memory_disk *whole = temp->disk;
    for (uint64_t first = 1; first < 8 && !has_dropped_mark; first++) {
        temp->disk = memory_disk_clone(whole);
        /* The open reads the mark's head, the catalog, and then the whole mark. */
        memory_disk_fail(temp->disk, MEMORY_DISK_READ, first, EIO, MEMORY_FAULT_ONCE);
        memory_disk_fail(temp->disk, MEMORY_DISK_READ, first + 2, EIO, MEMORY_FAULT_ONCE);
        if (temp_log_try_open(temp, &temp->log, &failure) == WALRUS_OK) {
            has_dropped_mark =
                memory_disk_fault_hits(temp->disk, MEMORY_DISK_READ) == 2 && !file_exists(temp, MARK_NAME);
            memory_disk_clear_faults(temp->disk);
            temp_log_close(temp);
        }
        memory_disk_destroy(temp->disk);
    }
    temp->disk = whole;
    assert_true(has_dropped_mark);
}

static enum walrus_code check(struct io *io)
{
    struct walrus_inspect_summary summary;
    const enum walrus_code code = inspect_on(io, 0, nullptr, nullptr, &summary, nullptr);
    assert_true(code != WALRUS_OK || (summary.damaged > 0 && summary.torn == 0));
    return code;
}

static void a_check_misses_no_lost_record(void **state)
{
    lose_a_catalog_record(*state);
    fail_each_read(*state, check, nullptr);
}

static enum walrus_code repair(struct io *io)
{
    return repair_on(io, 0, nullptr, nullptr, nullptr, nullptr);
}

static void assert_repair_keeps_all(struct temp_log *temp)
{
    (void)repair_log(temp);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).retention.mode, WALRUS_RETAIN_ALL);
    temp_log_close(temp);
}

static void a_repair_misses_no_lost_record(void **state)
{
    lose_a_catalog_record(*state);
    fail_each_read(*state, repair, assert_repair_keeps_all);
}

/* The mark describes only a catalog whose header has the date that it knows. */
static void a_rebuilt_header_hides_no_lost_record(void **state)
{
    lose_a_catalog_record(*state);
    file_write(*state, CATALOG_NAME, "overwritten header", 18, 0);
    fail_each_read(*state, repair, assert_repair_keeps_all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_open_misses_no_lost_record),         LOG_TEST(a_log_opens_if_its_mark_can_never_be_read),
        LOG_TEST(a_check_misses_no_lost_record),         LOG_TEST(a_repair_misses_no_lost_record),
        LOG_TEST(a_rebuilt_header_hides_no_lost_record),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
