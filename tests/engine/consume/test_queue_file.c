/* test_queue_file.c - the queue file stays small, and neither damage nor a failing disk makes it lose an entry. */
#include "checking.h"
#include "queueing.h"

#include <walrus/walrus_replica.h>

#include "base/clock.h"
#include "format/file_header.h"

static uint64_t lag_of(struct jobs jobs)
{
    return state_of(jobs.topic).lag_entries;
}

/* Goes on with what a power cut leaves now. */
static struct jobs cut_power(struct temp_log *temp, struct jobs jobs)
{
    struct memory_disk *left = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL);
    (void)walrus_cursor_close(jobs.cursor, NULL);
    walrus_topic_close(jobs.topic);
    (void)walrus_close(temp->log, NULL);
    memory_disk_destroy(temp->disk);
    temp->log = NULL;
    temp->disk = left;
    return open_jobs(temp, 0);
}

static void consuming_in_order_needs_no_file(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 400);
    struct walrus_consistency lazy = at_least_once(50);
    take_expect(jobs.cursor, 2, 0, 0, 2);
    acknowledge(jobs.cursor, 0, 2);
    close_cursor(jobs.cursor);
    /* Nor do workers that take turns under at-least-once. */
    jobs.cursor = open_cursor(jobs.topic, &lazy);
    for (uint64_t at = 2; at < 400; at += 2) {
        take_expect(jobs.cursor, 2, 0, at, 2);
        acknowledge(jobs.cursor, at + 1, 1);
        acknowledge(jobs.cursor, at, 1);
    }
    close_jobs(temp, jobs);
    assert_false(file_exists(temp, QUEUE_FILE_NAME));
}

struct cuts {
    struct temp_log *temp;
    uint64_t unfinished; /* before the acknowledgement that is under way */
    unsigned count;
};

/* Cuts the power at each operation, from the start of a compaction to the end of the call. */
static void cut_in_compaction(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct cuts *cuts = context;
    if (kind != MEMORY_DISK_SYNC_DIRECTORY && !file_exists(cuts->temp, QUEUE_FILE_NEW_NAME))
        return;
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
        struct temp_log crashed = {.options = cuts->temp->options};
        crashed.disk = memory_disk_crash_as(disk, ++cuts->count, mode);
        struct jobs jobs = open_jobs(&crashed, 0);
        assert_in_range(lag_of(jobs), cuts->unfinished - 1, cuts->unfinished);
        take_job(jobs.cursor, &no_settings, 0, 2);
        close_jobs(&crashed, jobs);
        memory_disk_destroy(crashed.disk);
    }
}

static void memory_and_disk_grow_with_the_gaps(void **state)
{
    enum { JOBS = 3000, HUNG_EVERY = 1000 };
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct jobs jobs = open_jobs(temp, JOBS);
    struct cuts cuts = {.temp = temp, .unfinished = JOBS};
    OK(walrus_topic_sync(jobs.topic, &failure));
    take_job(jobs.cursor, &(struct walrus_queue_settings){.max_deliveries = 1, .dead_letter = "dead"}, 0, 1);
    memory_disk_knobs(temp->disk)->on_operation = cut_in_compaction;
    memory_disk_knobs(temp->disk)->on_operation_context = &cuts;
    for (uint64_t job = 1; job < JOBS; job++) {
        take_expect(jobs.cursor, 1, 0, job, 1);
        if (job % HUNG_EVERY == 0)
            continue;
        acknowledge(jobs.cursor, job, 1);
        cuts.unfinished--;
    }
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_true(cuts.count > 0);
    assert_int_equal(jobs.cursor->shared->claims.outstanding.range_count, JOBS / HUNG_EVERY);
    assert_true(file_size(temp, QUEUE_FILE_NAME) <= QUEUE_COMPACT_MIN_BYTES + 32768); /* with the room that it keeps */
    jobs = cut_power(temp, jobs);
    assert_int_equal(lag_of(jobs), JOBS / HUNG_EVERY);
    close_jobs(temp, jobs);
}

/* A take under a limit syncs its count without the lock, so another call can compact the file in between. */
static void no_sync_succeeds_after_a_compaction_whose_name_is_not_durable(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2000);
    enum walrus_code code = WALRUS_OK;
    OK(walrus_topic_sync(jobs.topic, &failure));
    take_job(jobs.cursor, &no_settings, 0, 1);
    take_expect(jobs.cursor, 1999, 0, 1, 1999);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC_DIRECTORY, 1, EIO, MEMORY_FAULT_ONCE);
    for (uint64_t job = 1; code == WALRUS_OK; job++)
        code = walrus_cursor_acknowledge(jobs.cursor, job, 1, NULL);
    assert_int_equal(code, WALRUS_E_IO);
    FAILS(WALRUS_E_IO, queue_file_sync(&log_groups(temp->log)->queue, &failure));
    close_jobs(temp, cut_power(temp, jobs));
}

/* Leaves entries 1, 3 and 5 of 6 acknowledged, in three records. */
static void make_gaps(struct jobs jobs)
{
    take_expect(jobs.cursor, 6, 0, 0, 6);
    for (uint64_t job = 1; job < 6; job += 2)
        acknowledge(jobs.cursor, job, 1);
}

/* Takes everything, and returns the sequences as bits. */
static unsigned take_rest(struct jobs jobs)
{
    struct walrus_entries entries = {0};
    unsigned taken = 0;
    do {
        OK(walrus_cursor_take(jobs.cursor, &one, 0, 0, &entries, &failure));
        taken |= entries.count > 0 ? 1u << entries.items[0].sequence : 0;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    return taken;
}

static void damage_is_reported_and_only_repeats_entries(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    struct jobs jobs = open_jobs(temp, 6);
    make_gaps(jobs);
    close_jobs(temp, jobs);
    image_take(temp, &image);
    for (uint64_t at = 0; at < FILE_HEADER_BYTES + 3 * QUEUE_RECORD_BYTES; at += 23) {
        image_put(temp, &image);
        file_flip(temp, QUEUE_FILE_NAME, at, (unsigned)(at % 8));
        for (unsigned opens = 0; opens < 2; opens++) {
            jobs = open_jobs(temp, 0);
            assert_int_equal(log_info_of(temp).recovered_damages, opens == 0);
            assert_int_equal(take_rest(jobs) & 0x15, 0x15);
            close_jobs(temp, jobs);
        }
    }
    image_put(temp, &image);
    file_remove(temp, QUEUE_FILE_NAME);
    jobs = open_jobs(temp, 0);
    assert_int_equal(take_rest(jobs), 0x3f);
    close_jobs(temp, jobs);
    image_free(&image);
}

static void damage_is_reported_if_a_segment_differs_from_the_mark(void **state)
{
    static const char segment[] = "segment-0000000000000001";
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 6);
    make_gaps(jobs);
    close_jobs(temp, jobs);
    file_flip(temp, QUEUE_FILE_NAME, FILE_HEADER_BYTES + 20, 0);
    file_truncate(temp, segment, file_size(temp, segment) + 4096);
    jobs = open_jobs(temp, 0);
    assert_non_null(strstr(log_info_of(temp).recovery_note, QUEUE_FILE_NAME));
    close_jobs(temp, jobs);
}

/* The valid records must survive the repair. In these tests, they have all acknowledgements. */
static void expect_complete_repair(struct temp_log *temp)
{
    static struct checked checked;
    (void)repair_log(temp);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.torn, 0);
    struct jobs jobs = open_jobs(temp, 0);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_int_equal(take_rest(jobs), 0x15);
    close_jobs(temp, jobs);
}

static void cut_in_repair(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct cuts *cuts = context;
    (void)kind;
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
        struct temp_log crashed = {.options = cuts->temp->options};
        static struct checked checked;
        crashed.disk = memory_disk_crash_as(disk, ++cuts->count, mode);
        (void)repair_log(&crashed);
        check_log(&crashed, &checked);
        for (size_t i = 0; i < checked.count; i++)
            assert_string_not_equal(checked.items[i].file, QUEUE_FILE_NAME);
        memory_disk_destroy(crashed.disk);
    }
}

static void a_repair_leaves_no_damage_that_looks_torn(void **state)
{
    struct temp_log *temp = *state;
    struct cuts cuts = {.temp = temp};
    struct image image;
    struct jobs jobs = open_jobs(temp, 6);
    make_gaps(jobs);
    close_jobs(temp, jobs);
    image_take(temp, &image);
    file_flip(temp, QUEUE_FILE_NAME, 20, 0);
    expect_complete_repair(temp);

    uint8_t damaged[FILE_HEADER_BYTES + 3 * QUEUE_RECORD_BYTES];
    image_put(temp, &image);
    file_flip(temp, QUEUE_FILE_NAME, FILE_HEADER_BYTES + 20, 0);
    file_read(temp, QUEUE_FILE_NAME, damaged, sizeof(damaged), 0);
    memory_disk_knobs(temp->disk)->on_operation = cut_in_repair;
    memory_disk_knobs(temp->disk)->on_operation_context = &cuts;
    assert_int_not_equal(repair_log(temp), 0);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_int_equal(file_find(temp, "repair-1.bytes", damaged, sizeof(damaged)), 0);
    memset(damaged + FILE_HEADER_BYTES, 0, QUEUE_RECORD_BYTES); /* nothing else may change */
    assert_int_equal(file_find(temp, QUEUE_FILE_NAME, damaged, sizeof(damaged)), 0);
    expect_complete_repair(temp);
    image_free(&image);
}

/* After a failed sync, the cache may show zeros where the disk has the damage. */
static void a_repair_after_a_failed_sync_erases_the_damage(void **state)
{
    struct temp_log *temp = *state;
    enum walrus_code code = WALRUS_E_IO;
    for (uint64_t nth = 1; code != WALRUS_OK; nth++) {
        for (uint64_t seed = 0; seed < 4; seed++) {
            struct cuts cuts = {.temp = temp};
            temp_log_erase(temp);
            struct jobs jobs = open_jobs(temp, 6);
            make_gaps(jobs);
            close_jobs(temp, jobs);
            file_flip(temp, QUEUE_FILE_NAME, FILE_HEADER_BYTES + 20, 0);
            memory_disk_knobs(temp->disk)->seed = seed;
            memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, nth, EIO, MEMORY_FAULT_ONCE);
            struct io *io = memory_disk_open(temp->disk);
            code = repair_on(io, 0, NULL, NULL, NULL, NULL);
            io->ops->destroy(io);
            memory_disk_clear_faults(temp->disk);
            file_flip(temp, CURSOR_FILE_NAME, 1, 0); /* so that the next repair removes the mark in any case */
            (void)repair_log(temp);
            cut_in_repair(temp->disk, MEMORY_DISK_ANY, &cuts);
        }
    }
}

/* The topic loses its last entries, and new ones get their sequences. */
static void counts_do_not_pass_to_other_entries(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct jobs jobs = open_jobs(temp, 1);
    struct walrus_entries entries = {0};
    OK(walrus_topic_sync(jobs.topic, &failure));
    append_keyed(jobs.topic, 10, 2);
    OK(walrus_cursor_take_jobs(jobs.cursor, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, 0, &no_settings,
                               &entries, NULL, &failure));
    walrus_entries_free(&entries);
    jobs = cut_power(temp, jobs);
    assert_int_equal(info_of(jobs.topic).next_sequence, 1);
    append_keyed(jobs.topic, 10, 2);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_job(jobs.cursor, &no_settings, 0, 2);
    take_job(jobs.cursor, &no_settings, 1, 1);
    close_jobs(temp, jobs);
}

static void a_kept_entry_that_is_given_back_survives(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct jobs jobs = open_jobs(temp, 4);
    struct walrus_cursor *reader = open_cursor(jobs.topic, &strict);
    struct walrus_consistency lazy = at_least_once(50);
    struct walrus_cursor *worker = open_cursor(jobs.topic, &lazy);
    struct walrus_entries entries = {0};
    take_expect(jobs.cursor, 1, 0, 0, 1);
    take_expect(worker, 1, 0, 1, 1);
    OK(walrus_cursor_read(reader, &one, WALRUS_KEEP, &entries, &failure));
    take_expect(worker, 1, 0, 3, 1);
    acknowledge(worker, 1, 1);
    acknowledge(worker, 3, 1);
    close_cursor(worker); /* records 1 to 3 as finished */
    OK(walrus_cursor_give_back(reader, 2, 1, &failure));
    close_cursor(reader);
    jobs = cut_power(temp, jobs);
    assert_int_equal(take_rest(jobs), 0x5);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void a_full_disk_can_be_drained(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct jobs jobs = open_jobs(temp, 7);
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    file_remove(temp, BALLAST_NAME); /* the disk had no space to set aside */
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    make_gaps(jobs);
    take_job(jobs.cursor, &no_settings, 6, 1);
    assert_false(file_exists(temp, QUEUE_FILE_NAME));
    temp_limit_disk(temp, 0);
    acknowledge(jobs.cursor, 6, 1);
    jobs = cut_power(temp, jobs);
    assert_int_equal(take_rest(jobs), 0x15);
    close_jobs(temp, jobs);
}

/* An acknowledgement that outlived its entry would finish the next entry with that sequence. */
static void an_entry_is_durable_before_its_acknowledgement(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    struct jobs jobs = open_jobs(temp, 1);
    take_expect(jobs.cursor, 1, 0, 0, 1);
    OK(walrus_topic_sync(jobs.topic, &failure));
    append_keyed(jobs.topic, 10, 1);
    take_expect(jobs.cursor, 1, 0, 1, 1);
    acknowledge(jobs.cursor, 1, 1);
    jobs = cut_power(temp, jobs);
    assert_int_equal(info_of(jobs.topic).next_sequence, 2);
    assert_int_equal(take_rest(jobs), 0x1);
    close_jobs(temp, jobs);
}

/* A call that fails leaves the entry with its holder, and a crash then leaves it in exactly one topic. */
static void every_operation_of_a_move_fails(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    for (unsigned way = 0; way < 4; way++) {
        for (uint64_t nth = 1, hits = 1; hits > 0; nth++) {
            uint32_t deliveries;
            struct jobs jobs = open_jobs(temp, 2);
            take_expect(jobs.cursor, 2, 0, 0, 2);
            OK(walrus_topic_sync(jobs.topic, &failure));
            memory_disk_fail(temp->disk, MEMORY_DISK_ANY, nth, way % 2 ? ENOSPC : EIO,
                             way < 2 ? MEMORY_FAULT_ONCE : MEMORY_FAULT_FOR_GOOD);
            bool moved = walrus_cursor_dead_letter(jobs.cursor, 1, "dead", NULL, NULL) == WALRUS_OK;
            hits = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY);
            assert_int_equal(walrus_cursor_deliveries(jobs.cursor, 1, &deliveries, NULL),
                             moved ? WALRUS_E_RANGE : WALRUS_OK);
            jobs = cut_power(temp, jobs);
            struct walrus_topic *dead = line_topic(temp, "dead");
            uint64_t copies = info_of(dead).next_sequence;
            assert_in_range(copies, moved, 1);
            assert_int_equal(take_rest(jobs), copies ? 0x1 : 0x3);
            walrus_topic_close(dead);
            close_jobs(temp, jobs);
            temp_log_erase(temp);
        }
    }
}

enum difference { OTHER_PAYLOAD, OTHER_TIME, OTHER_TOPIC, DIFFERENCE_END };

/* Appends what the copy of entry 1 would have been, except for one property. False: the log takes no appends. */
static bool append_look_alike(struct temp_log *temp, enum difference difference, struct walrus_stamp *stamp)
{
    uint8_t payload[10];
    struct walrus_topic *topic = line_topic(temp, difference == OTHER_TOPIC ? "other" : "dead");
    struct walrus_receipt receipt;
    payload_fill(payload, sizeof(payload), difference == OTHER_PAYLOAD ? 7 : 1);
    stamp->time_ns += difference == OTHER_TIME;
    bool appended = walrus_append(topic, payload, sizeof(payload), WALRUS_DURABLE, &receipt, NULL) == WALRUS_OK;
    walrus_topic_close(topic);
    return appended && receipt.sequence == 0;
}

/* A move was announced and then failed. The entry that took the sequence of its copy must not pass for the copy. */
static void only_the_copy_itself_completes_a_move(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    for (enum difference difference = 0; difference < DIFFERENCE_END; difference++) {
        unsigned look_alikes = 0;
        bool moved = false;
        for (uint64_t nth = 1; !moved; nth++) {
            struct jobs jobs = open_jobs(temp, 2);
            walrus_topic_close(line_topic(temp, "dead"));
            walrus_topic_close(line_topic(temp, "other"));
            take_expect(jobs.cursor, 2, 0, 0, 2);
            OK(walrus_sync(temp->log, &failure));
            struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
            (void)walrus_stamp_use(&stamp);
            memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, nth, ENOSPC, MEMORY_FAULT_FOR_GOOD);
            moved = walrus_cursor_dead_letter(jobs.cursor, 1, "dead", NULL, NULL) == WALRUS_OK;
            memory_disk_clear_faults(temp->disk);
            bool replaced = !moved && append_look_alike(temp, difference, &stamp);
            (void)walrus_stamp_use(NULL);
            jobs = cut_power(temp, jobs);
            if (moved || replaced)
                assert_int_equal(take_rest(jobs), moved ? 0x1 : 0x3);
            look_alikes += replaced;
            close_jobs(temp, jobs);
            temp_log_erase(temp);
        }
        assert_true(look_alikes > 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(consuming_in_order_needs_no_file),
        LOG_TEST(memory_and_disk_grow_with_the_gaps),
        LOG_TEST(no_sync_succeeds_after_a_compaction_whose_name_is_not_durable),
        LOG_TEST(damage_is_reported_and_only_repeats_entries),
        LOG_TEST(damage_is_reported_if_a_segment_differs_from_the_mark),
        LOG_TEST(a_repair_leaves_no_damage_that_looks_torn),
        LOG_TEST(a_repair_after_a_failed_sync_erases_the_damage),
        LOG_TEST(counts_do_not_pass_to_other_entries),
        LOG_TEST(a_kept_entry_that_is_given_back_survives),
        LOG_TEST(a_full_disk_can_be_drained),
        LOG_TEST(an_entry_is_durable_before_its_acknowledgement),
        LOG_TEST(every_operation_of_a_move_fails),
        LOG_TEST(only_the_copy_itself_completes_a_move),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
