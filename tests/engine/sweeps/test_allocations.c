/*
 * test_allocations.c - every allocation of every kind of call fails, once and for good: the caller is told that memory
 * is short, nothing acknowledged is lost, nothing that failed appears, and the log opens again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus.h>
#include <walrus/walrus_jobs.h>

#include "allocation_faults.h"
#include "fault_sweeps.h"
#include "file_work.h"
#include "store/files/catalog.h"
#include "store/check/inspect.h"
#include "store/log/log.h"
#include "support/some_sites.h"
#include "../../support/short_calls.h"

/* Less would mean that the sweeps do not reach what they should. */
#define SITES_MIN 1200u

static struct some_sites some;
static uint64_t sites_tried;

/* ---- on the simulated disk: the sweeps of test_faults.c, and what only looks ------------------------------------- */

static int visit_node(const struct walrus_node *node, void *context)
{
    (void)node;
    (void)context;
    return 0;
}

static int visit_group(const struct walrus_group_info *group, void *context)
{
    (void)group;
    (void)context;
    return 0;
}

static int visit_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    (void)cursor;
    (void)context;
    return 0;
}

static void wake(void *context)
{
    (void)context;
}

static void looks(struct rig *rig)
{
    struct walrus_error error = {0};
    struct walrus_topic *topic = NULL;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct walrus_watch *watch = NULL;
    const struct walrus_read_limits limits = {.max_bytes = 100000};
    char buffer[4000];
    size_t got;
    rig_checked(rig, walrus_list(rig->log, "", visit_node, NULL, &error), &error);
    rig_checked(rig, walrus_list_topics(rig->log, visit_node, NULL, &error), &error);
    rig_checked(rig, walrus_group_list(rig->log, visit_group, NULL, &error), &error);
    if (rig_checked(rig, walrus_topic_open(rig->log, "a", 0, NULL, &topic, &error), &error) != WALRUS_OK)
        return;
    rig_checked(rig, walrus_cursor_list(topic, visit_cursor, NULL, &error), &error);
    rig_checked(rig, walrus_seek_sequence(topic, 3, &position, &error), &error);
    rig_checked(rig, walrus_seek_offset(topic, 300, &position, &error), &error);
    rig_checked(rig, walrus_seek_time(topic, 1, &position, &error), &error);
    position = (struct walrus_position){0};
    rig_checked(rig, walrus_read_entries(topic, &position, &limits, &entries, &error), &error);
    walrus_entries_free(&entries);
    position = (struct walrus_position){0};
    rig_checked(rig, walrus_read_stream(topic, &position, 0, buffer, sizeof buffer, &got, &error), &error);
    if (rig_checked(rig, walrus_watch_create(topic, wake, NULL, &watch, &error), &error) == WALRUS_OK)
        walrus_watch_destroy(watch);
    walrus_topic_close(topic);
    if (rig_checked(rig, walrus_topic_open(rig->log, "a.1", 0, NULL, &topic, &error), &error) == WALRUS_OK) {
        rig_checked(rig, walrus_cursor_list(topic, visit_cursor, NULL, &error), &error); /* there are none */
        walrus_topic_close(topic);
    }
}

static void looks_at_an_empty_log(struct rig *rig)
{
    struct memory_disk *disk = memory_disk_create();
    struct walrus_error error = {0};
    struct walrus_log *log = NULL;
    if (rig_checked(rig, log_open_on(memory_disk_open(disk), &rig->options, &log, &error), &error) == WALRUS_OK &&
        rig_checked(rig, walrus_close(log, &error), &error) == WALRUS_OK) {
        struct io *io = memory_disk_open(disk);
        rig_checked(rig, inspect_on(io, 0, NULL, NULL, NULL, &error), &error);
        io->ops->destroy(io);
    }
    memory_disk_destroy(disk);
}

/* Whose clean mark has more to say of them than of topics. */
static void closes_with_many_segments(struct rig *rig)
{
    for (unsigned i = 0; i < 12; i++)
        rig_append(rig, RIG_NONE, 60000, 0);
    if (rig_close(rig) == WALRUS_OK)
        rig_open(rig);
}

static struct io_file *open_catalogue(struct io *io)
{
    struct io_file *file = NULL;
    assert_int_equal(io->ops->open(io, CATALOG_NAME, 0, &file), 0);
    return file;
}

/* The catalogue becomes what it was: records that came since are lost. */
static void bring_back_catalogue(struct io *io, struct memory_disk *earlier)
{
    static uint8_t bytes[64 << 10];
    struct io *earlier_io = memory_disk_open(earlier);
    struct io_file *from = open_catalogue(earlier_io), *to = open_catalogue(io);
    assert_int_equal(io_read_padded(from, bytes, sizeof bytes, 0), 0);
    uint64_t size;
    assert_int_equal(to->ops->size(to, &size), 0);
    assert_in_range(size, 1, sizeof bytes);
    assert_int_equal(io_full_write_bytes(to, bytes, size, 0), 0);
    from->ops->close(from);
    to->ops->close(to);
    earlier_io->ops->destroy(earlier_io);
}

/* Opens what a crash leaves: every page was written by somebody who never closed it. */
static void recover_copy(struct rig *rig, struct memory_disk *earlier)
{
    struct memory_disk *after = memory_disk_crash_as(rig->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    struct walrus_error error = {0};
    struct walrus_log *log = NULL;
    struct io *io = memory_disk_open(after);
    if (earlier)
        bring_back_catalogue(io, earlier);
    struct walrus_options reading = rig->options;
    reading.access = WALRUS_READ_ONLY;
    if (rig_checked(rig, log_open_on(memory_disk_open(after), &reading, &log, &error), &error) == WALRUS_OK)
        rig_checked(rig, walrus_close(log, &error), &error);
    if (rig_checked(rig, log_open_on(io, &rig->options, &log, &error), &error) == WALRUS_OK)
        rig_checked(rig, walrus_close(log, &error), &error);
    memory_disk_destroy(after);
}

static void recovery_after_a_crash(struct rig *rig)
{
    /* Some slots of the cursor file are taken, and one is free again. */
    if (rig_make_group(rig, 1) == WALRUS_OK && rig_take(rig, RIG_EACH, 1, 1) == WALRUS_OK)
        rig_remove_group(rig, 1);
    rig_shared(rig, 6, 800, WALRUS_DURABLE);
    for (unsigned i = 0; i < 6; i++)
        rig_append(rig, RIG_NONE, 3000, 0);
    rig_sync(rig);
    recover_copy(rig, NULL);
}

static void recovery_from_the_journal(struct rig *rig)
{
    appends_together(rig);
    recover_copy(rig, NULL);
}

static void recovery_of_packs(struct rig *rig)
{
    packing(rig);
    recover_copy(rig, NULL);
}

/* A topic is known by its blocks, and the namespace above it by the topic. */
static void recovery_without_their_records(struct rig *rig)
{
    struct memory_disk *earlier = memory_disk_clone(rig->disk);
    if (rig_create(rig, RIG_NEW, WALRUS_SYNC_EACH) == WALRUS_OK && rig_append(rig, RIG_NEW, 100, 0) == WALRUS_OK)
        recover_copy(rig, earlier);
    memory_disk_destroy(earlier);
}

static const struct fault_sweep more_sweeps[] = {
    {"looking", looks},
    {"looking at an empty log", looks_at_an_empty_log},
    {"closing with many segments", closes_with_many_segments},
    {"recovery after a crash", recovery_after_a_crash},
    {"recovery from the journal", recovery_from_the_journal},
    {"recovery of packs", recovery_of_packs},
    {"recovery without records of the catalogue", recovery_without_their_records},
};

static void check_error(struct rig *rig)
{
    if (rig->failures > 0 && rig->error.code == WALRUS_E_NO_MEMORY && rig->error.system_errno != ENOMEM)
        rig_complain(rig, "out of memory is errno %d", rig->error.system_errno);
}

static uint64_t count_allocations(const struct fault_sweep *sweep)
{
    struct rig rig;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "%s without faults", sweep->name);
    allocation_faults_arm(0, false);
    sweep->act(&rig);
    uint64_t count = allocation_faults_disarm();
    if (rig.failures)
        rig_complain(&rig, "a call failed");
    rig_teardown(&rig);
    return count;
}

static void try_allocation(const struct fault_sweep *sweep, uint64_t nth, bool for_good)
{
    struct rig rig;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "%s: allocation %llu%s", sweep->name, (unsigned long long)nth,
             for_good ? " and all later ones" : "");
    allocation_faults_arm(nth, for_good);
    sweep->act(&rig);
    allocation_faults_disarm();
    check_error(&rig);
    if (rig.log)
        rig_check_live(&rig);
    rig_check_crashes(&rig, 1);
    rig_check_reopen(&rig);
    rig_teardown(&rig);
    sites_tried++;
}

static void sweep_allocations(const struct fault_sweep *sweep, bool for_good)
{
    uint64_t count = count_allocations(sweep);
    for (uint64_t nth = some_sites_begin(&some); nth <= count; nth += some.step)
        try_allocation(sweep, nth, for_good);
}

static void sweep_all(bool for_good)
{
    for (size_t i = 0; i < fault_sweep_count; i++)
        sweep_allocations(&fault_sweeps[i], for_good);
    for (size_t i = 0; i < sizeof more_sweeps / sizeof *more_sweeps; i++)
        sweep_allocations(&more_sweeps[i], for_good);
}

static void every_allocation_fails_once(void **state)
{
    (void)state;
    sweep_all(false);
}

static void every_allocation_fails_for_good(void **state)
{
    (void)state;
    sweep_all(true);
}

/* ---- on real files: what the backends themselves allocate -------------------------------------------------------- */

/* Returns how many allocations there were. */
static uint64_t try_on_files(struct file_work *work, uint64_t nth, bool for_good)
{
    snprintf(work->fault, sizeof work->fault, "allocation %llu%s", (unsigned long long)nth,
             for_good ? " and all later ones" : "");
    file_work_forget(work);
    allocation_faults_arm(nth, for_good);
    file_work_run(work);
    uint64_t count = allocation_faults_disarm();
    file_work_compare(work);
    sites_tried++;
    return count;
}

static void every_allocation_fails_on_real_files(void **state)
{
    struct file_work work;
    (void)state;
    file_work_begin(&work);
    work.was_hit = allocation_faults_hit;
    for (unsigned way = 0; way < FILE_WORK_WAYS; way++) {
        file_work_choose(&work, way);
        uint64_t count = try_on_files(&work, 0, false);
        /* Threads of the log make it a few more or less. */
        for (uint64_t nth = some_sites_begin(&some); nth <= count + 8; nth += some.step) {
            try_on_files(&work, nth, false);
            try_on_files(&work, nth, true);
        }
    }
    file_work_end(&work);
}

/* ---- a queue that is too large for the memory ---- */

#define DELAYED_JOBS 3000U

struct large_queue {
    struct walrus_log *log;
    struct walrus_topic *topic;
    struct walrus_cursor *cursor;
};

static struct large_queue open_queue(struct memory_disk *disk)
{
    const struct walrus_options options = {.data_dir = "memory",
                                           .create = true,
                                           .sync.mode = WALRUS_SYNC_NONE,
                                           .consistency.mode = WALRUS_STRICTLY_AT_ONCE,
                                           .retention.mode = WALRUS_RETAIN_ALL,
                                           .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
                                           .segment_bytes = 1 << 20,
                                           .block_bytes_max = 64 << 10};
    struct large_queue queue = {0};
    assert_int_equal(log_open_on(memory_disk_open(disk), &options, &queue.log, NULL), WALRUS_OK);
    assert_int_equal(walrus_topic_open(queue.log, "jobs", WALRUS_CREATE, NULL, &queue.topic, NULL), WALRUS_OK);
    assert_int_equal(walrus_cursor_open(queue.topic, NULL, NULL, &queue.cursor, NULL), WALRUS_OK);
    return queue;
}

static void close_queue(struct large_queue queue)
{
    assert_int_equal(walrus_cursor_close(queue.cursor, NULL), WALRUS_OK);
    walrus_topic_close(queue.topic);
    assert_int_equal(walrus_close(queue.log, NULL), WALRUS_OK);
}

static void expect_take(struct large_queue queue, enum walrus_code code, size_t count)
{
    struct walrus_entries entries = {0};
    assert_int_equal(walrus_cursor_take(queue.cursor, &(struct walrus_read_limits){0}, 0, 0, &entries, NULL), code);
    assert_int_equal(entries.count, count);
    walrus_entries_free(&entries);
}

/* Nearly all allocations of the open are for the delays. */
static struct large_queue open_without_memory(struct memory_disk *disk)
{
    allocation_faults_arm(DELAYED_JOBS * 2 / 3, false);
    struct large_queue queue = open_queue(disk);
    assert_true(allocation_faults_hit());
    (void)allocation_faults_disarm();
    expect_take(queue, WALRUS_E_NO_MEMORY, 0);
    return queue;
}

static void too_many_jobs_can_be_cancelled_or_trimmed(void **state)
{
    (void)state;
    struct memory_disk *disk = memory_disk_create();
    struct large_queue queue = open_queue(disk);
    for (uint32_t i = 0; i < DELAYED_JOBS; i++) {
        assert_int_equal(walrus_append(queue.topic, "job", 3, 0, NULL, NULL), WALRUS_OK);
        expect_take(queue, WALRUS_OK, 1);
        assert_int_equal(retry_after(queue.cursor, i, 1, 3600000 + i, NULL, NULL, NULL), WALRUS_OK);
    }
    close_queue(queue);
    close_queue(open_without_memory(disk));
    queue = open_queue(disk);
    expect_take(queue, WALRUS_OK, 0); /* the delays are still there */
    close_queue(queue);
    for (unsigned trims = 0; trims < 2; trims++) {
        struct memory_disk *copy = memory_disk_clone(disk);
        uint64_t count = 0;
        queue = open_without_memory(copy);
        assert_int_equal(walrus_cursor_cancel(queue.cursor, &(struct walrus_run){1, 2}, 1, NULL, NULL),
                         WALRUS_E_NO_MEMORY);
        if (trims) {
            assert_int_equal(walrus_topic_trim(queue.topic, DELAYED_JOBS, NULL), WALRUS_OK);
            assert_int_equal(walrus_cursor_missed(queue.cursor, &count, NULL), WALRUS_OK);
        } else {
            assert_int_equal(walrus_cursor_cancel(queue.cursor, &(struct walrus_run){0, UINT64_MAX}, 1, &count, NULL),
                             WALRUS_OK);
        }
        assert_int_equal(count, DELAYED_JOBS);
        assert_int_equal(walrus_append(queue.topic, "job", 3, 0, NULL, NULL), WALRUS_OK);
        expect_take(queue, WALRUS_OK, 1);
        close_queue(queue);
        memory_disk_destroy(copy);
    }
    memory_disk_destroy(disk);
}

static void the_sweeps_reach_what_they_should(void **state)
{
    size_t failed, places = allocation_faults_places(&failed);
    (void)state;
    print_message("%llu allocations failed in turn, at %zu of %zu places that allocated\n",
                  (unsigned long long)sites_tried, failed, places);
    if (some.step > 1)
        return;
    allocation_faults_print_spared();
    /* Some are met in preparation only; and the compiler has copies of what it inlines. */
    assert_true(failed * 10 >= places * 9);
    assert_true(sites_tried >= SITES_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_allocation_fails_once),
        cmocka_unit_test(every_allocation_fails_for_good),
        cmocka_unit_test(every_allocation_fails_on_real_files),
        cmocka_unit_test(too_many_jobs_can_be_cancelled_or_trimmed),
        cmocka_unit_test(the_sweeps_reach_what_they_should),
    };
    some = some_sites();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
