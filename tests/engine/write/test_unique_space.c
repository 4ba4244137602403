/* test_unique_space.c - unique topics on a full disk. */
#include <walrus/walrus_broker.h>

#include "store/files/rollback.h"
#include "store/write/derived.h"
#include "store/write/id_table.h"
#include "unique_topics.h"

#define MANY_IDS 20000U /* they need more space than the other shares of the ballast have */
#define PAGE_IDS 196U   /* the notes then have no room for another record in their first page */

static struct walrus_topic *topic_with_many_ids(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, MANY_IDS), MANY_IDS);
    return topic;
}

/* Trims all entries on a disk without a free page, and then cuts the power. */
static void assert_trim_keeps_ids(struct temp_log *temp, struct walrus_topic *topic)
{
    const uint64_t end = info_of(topic).next_sequence;
    OK(walrus_sync(temp->log, &failure));
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    OK(walrus_topic_trim(topic, end, &failure));
    assert_int_equal(info_of(topic).first_sequence, end);
    temp_limit_disk(temp, 0);
    cut_power(temp->disk, MEMORY_DISK_ANY, &(struct cuts){temp, .count = end + 1, .wanted = 1});
}

static void a_trim_on_a_full_disk_keeps_the_ids(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    assert_trim_keeps_ids(temp, topic);
    assert_in_range(ballast_offers(&temp->log->room.ballast, BALLAST_FOR_PACK), MANY_IDS * ID_BYTES, UINT32_MAX);
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, MANY_IDS, BATCH), BATCH);
    assert_trim_keeps_ids(temp, topic);
    finish(temp, topic);
}

/* A new block could take more entries than the ballast has room for ids. */
static void appends_that_fill_the_disk_leave_room_for_their_ids(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    uint64_t end = MANY_IDS;
    for (const uint64_t before = temp->log->block_bytes; temp->log->block_bytes == before;)
        end += stored(topic, end, BATCH);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    while (offer(topic, end, BATCH, &failure) == WALRUS_OK)
        end += BATCH;
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    assert_non_null(strstr(failure.message, "space for the ids"));
    assert_int_equal(unique_of(topic).ids, end);
    assert_int_equal(temp->log->segments.reserved_bytes, 0);
    assert_in_range(memory_disk_file_bytes(temp->disk, BALLAST_NAME), 2 * end * ID_BYTES, UINT32_MAX);
    assert_int_equal(stored(topic, 0, BATCH), 0);
    assert_trim_keeps_ids(temp, topic);
    finish(temp, topic);
}

static void take_space_before_writes(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)context;
    if (kind == MEMORY_DISK_WRITE)
        memory_disk_knobs(disk)->capacity_bytes = memory_disk_used_bytes(disk);
}

static void another_program_gets_no_space_while_the_ids_are_written(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    assert_int_equal(stored(topic, MANY_IDS, 1), 1); /* begins the chunk for the next ids */
    memory_disk_knobs(temp->disk)->on_operation = take_space_before_writes;
    for (uint64_t round = 1; round < 30; round++) {
        assert_int_equal(stored(topic, MANY_IDS + round, 1), 1);
        OK(derived_save(temp->log, false, &failure));
    }
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_trim_keeps_ids(temp, topic);
    finish(temp, topic);
}

static void forgotten_ids_need_no_ballast(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(walrus_topic_set_unique(topic, 0, &failure));
    assert_in_range(memory_disk_file_bytes(temp->disk, BALLAST_NAME), 0, MANY_IDS * ID_BYTES / 2);
    finish(temp, topic);
}

static void results_and_dead_letters_need_no_ballast(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    struct walrus_topic *jobs = line_topic(temp, "jobs");
    struct walrus_cursor *worker = cursor_on(jobs, NULL);
    struct walrus_entries entries = {0};
    uint64_t end = MANY_IDS;
    OK(catalog_require(&temp->log->catalog, FORMAT_METADATA, &failure)); /* as after an earlier letter */
    assert_int_equal(stored(jobs, UINT32_MAX, BATCH), BATCH);
    for (const uint64_t before = temp->log->block_bytes; temp->log->block_bytes == before;)
        end += stored(topic, end, BATCH);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    while (offer(topic, end, 1, &failure) == WALRUS_OK)
        end++;
    assert_non_null(strstr(failure.message, "space for the ids"));
    for (uint64_t job = 0; job <= CHUNK_IDS; job++, end++) { /* the first and the last begin a chunk */
        const struct walrus_result result = {"t", {&end, sizeof(end)}};
        OK(walrus_cursor_take(worker, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
        if (job < CHUNK_IDS)
            OK(walrus_cursor_finish(worker, &(struct walrus_run){job, job + 1}, 1, &result, 1, &failure));
        else
            OK(walrus_cursor_dead_letter(worker, job, "t", NULL, &failure));
    }
    assert_int_equal(unique_of(topic).ids, end);
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(worker, &failure));
    walrus_topic_close(jobs);
    finish(temp, topic);
}

/* Appends to a plain topic, and does the janitor's work if a call asks for it. Returns how many bytes fit. */
static uint64_t fill_disk(struct temp_log *temp, unsigned flags)
{
    static const char payload[4000];
    struct walrus_topic *plain = line_topic(temp, "plain");
    uint64_t bytes = 0;
    append_text(plain, "a");
    segment_set_unreserve(&temp->log->segments);
    janitor_look(&temp->log->janitor, stamp.time_ns);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    for (unsigned waits = 0; waits < 10;) {
        const enum walrus_code code = walrus_append(plain, payload, sizeof(payload), flags, NULL, &failure);
        if (code == WALRUS_E_WOULD_BLOCK)
            janitor_look(&temp->log->janitor, stamp.time_ns);
        bytes += code == WALRUS_OK ? sizeof(payload) : 0;
        waits += code != WALRUS_OK;
    }
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    temp_limit_disk(temp, 0);
    walrus_topic_close(plain);
    return bytes;
}

static void expired_ids_give_their_ballast_to_other_topics(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = reopen_topic(temp, topic_with_many_ids(temp), "t");
    set_clock(60);
    (void)fill_disk(temp, 0);
    assert_int_equal(unique_of(topic).ids, MANY_IDS);
    set_clock(61);
    assert_in_range(fill_disk(temp, 0), MANY_IDS * ID_BYTES / 2, UINT32_MAX);
    assert_in_range(temp->log->notes.table_bytes, 0, CHUNK_IDS * ID_BYTES);
    finish(temp, topic);
}

static void expired_ids_leave_the_file_on_a_full_disk(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    set_clock(30);
    assert_int_equal(stored(topic, MANY_IDS, BATCH), BATCH);
    OK(walrus_topic_trim(topic, MANY_IDS + BATCH, &failure));
    set_clock(61);
    (void)fill_disk(temp, 0);
    assert_in_range(memory_disk_file_bytes(temp->disk, NOTES_NAME), BATCH * ID_BYTES, 2 * BATCH * ID_BYTES);
    cut_power(temp->disk, MEMORY_DISK_ANY, &(struct cuts){temp, MANY_IDS + BATCH, .wanted = MANY_IDS, .minutes = 61});
    finish(temp, topic);
}

static void an_append_that_must_not_wait_gets_spare_ballast(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(derived_save(temp->log, false, &failure));
    assert_in_range(fill_disk(temp, WALRUS_NONBLOCK), MANY_IDS * ID_BYTES / 2, UINT32_MAX);
    OK(walrus_topic_set_unique(topic, 1, &failure));
    set_clock(1);
    assert_in_range(fill_disk(temp, WALRUS_NONBLOCK), MANY_IDS * ID_BYTES / 2, UINT32_MAX);
    finish(temp, topic);
}

static void a_few_ids_need_no_new_file_on_a_full_disk(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(derived_save(temp->log, false, &failure));
    assert_int_equal(stored(topic, MANY_IDS, BATCH), BATCH);
    memory_disk_fail(temp->disk, MEMORY_DISK_RENAME, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
    OK(derived_save(temp->log, false, &failure));
    memory_disk_clear_faults(temp->disk);
    assert_trim_keeps_ids(temp, topic);
    finish(temp, topic);
}

static void a_restart_needs_no_new_file(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(derived_save(temp->log, false, &failure));
    struct temp_log crashed = {.options = temp->options};
    crashed.disk = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    finish(temp, topic);
    struct temp_log *const logs[] = {temp, &crashed};
    for (size_t i = 0; i < 2; i++) {
        memory_disk_knobs(logs[i]->disk)->threads = false;
        memory_disk_fail(logs[i]->disk, MEMORY_DISK_RENAME, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
        temp_log_open(logs[i]);
        topic = line_topic(logs[i], "t");
        assert_int_equal(stored(topic, 0, MANY_IDS + BATCH), BATCH);
        assert_trim_keeps_ids(logs[i], topic);
        memory_disk_clear_faults(logs[i]->disk);
        finish(logs[i], topic);
    }
    memory_disk_destroy(crashed.disk);
}

static void a_restart_stores_ids_that_only_the_cache_has(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(derived_save(temp->log, false, &failure));
    uint8_t *bytes = NULL;
    uint64_t size = 0;
    struct io_file *file = temp->log->notes.file;
    assert_int_equal(rollback_read_file(temp->log->io, NOTES_NAME, &bytes, &size), 0);
    assert_int_equal(file->ops->truncate(file, 0), 0);
    assert_int_equal(file->ops->sync(file), 0);
    assert_int_equal(io_full_write_bytes(file, bytes, size, 0), 0);
    free(bytes);
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    assert_int_equal(file->ops->sync(file), -EIO);

    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, 0, MANY_IDS + BATCH), BATCH);
    assert_trim_keeps_ids(temp, topic);
    finish(temp, topic);
}

static void a_restart_removes_an_unfinished_file(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = topic_with_many_ids(temp);
    OK(derived_save(temp->log, false, &failure));
    struct io_file *file = NULL;
    assert_int_equal(temp->log->io->ops->open(temp->log->io, NOTES_NEW_NAME, IO_CREATE, &file), 0);
    assert_int_equal(io_full_write_bytes(file, "a", 1, 0), 0);
    file->ops->close(file);
    struct temp_log crashed = {.options = temp->options};
    crashed.disk = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    finish(temp, topic);
    temp_log_open(&crashed);
    assert_int_equal(memory_disk_file_bytes(crashed.disk, NOTES_NEW_NAME), 0);
    temp_log_close(&crashed);
    memory_disk_destroy(crashed.disk);
}

/* Opens what a power cut leaves, adds ids, and cuts the power again at each step of their checkpoint. */
static void cut_power_twice(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    const struct temp_log *temp = context;
    for (uint64_t seed = 0; kind == MEMORY_DISK_SYNC && seed < 8; seed++) {
        struct temp_log crashed = {.options = temp->options};
        crashed.disk = memory_disk_crash_as(disk, seed, MEMORY_CRASH_ALL_BUT_ONE);
        struct memory_disk_knobs *knobs = memory_disk_knobs(crashed.disk);
        knobs->threads = false;
        temp_log_open(&crashed);
        struct walrus_topic *topic = line_topic(&crashed, "t");
        assert_int_equal(stored(topic, 0, 2), 1);
        OK(walrus_sync(crashed.log, &failure));
        knobs->on_operation_context = &(struct cuts){&crashed, .count = 2};
        knobs->on_operation = cut_power;
        OK(derived_save(crashed.log, false, &failure));
        knobs->on_operation = NULL;
        finish(&crashed, topic);
        memory_disk_destroy(crashed.disk);
    }
}

/* A close removes the replay note. The first cut can leave that record beyond the file's size. */
static void two_power_cuts_bring_no_lost_note_back(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    knobs->threads = false;
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 1), 1);
    OK(derived_save(temp->log, false, &failure));
    knobs->on_operation_context = temp;
    knobs->on_operation = cut_power_twice;
    finish(temp, topic);
    knobs->on_operation = NULL;
}

/* Leaves no free page, and only the urgent shares of the ballast. The next append to the notes needs a page. */
static void leave_room_only_for_new_notes(struct temp_log *temp)
{
    struct ballast *ballast = &temp->log->room.ballast;
    struct io_file *file = NULL;
    assert_in_range(temp->log->notes.end, 4096 - 24, 4096);
    segment_set_unreserve(&temp->log->segments);
    assert_int_equal(temp->log->io->ops->open(temp->log->io, BALLAST_NAME, 0, &file), 0);
    ballast->held_bytes -= ballast_offers(ballast, BALLAST_FOR_PACK);
    ballast->part_bytes[BALLAST_SMALL_PARTS] = ballast->held_bytes;
    assert_int_equal(file->ops->truncate(file, ballast->held_bytes), 0);
    file->ops->close(file);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
}

/* Stores `count` ids, and opens the log again. */
static struct walrus_topic *restart_with_ids(struct temp_log *temp, uint64_t count)
{
    memory_disk_knobs(temp->disk)->threads = false;
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, count), count);
    return reopen_topic(temp, topic, "t");
}

static void the_first_result_after_a_restart_is_stored_on_a_full_disk(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    const uint64_t count = PAGE_IDS;
    struct walrus_topic *topic = restart_with_ids(temp, count);
    struct walrus_topic *jobs = line_topic(temp, "jobs");
    struct walrus_cursor *worker = cursor_on(jobs, NULL);
    struct walrus_entries entries = {0};
    const struct walrus_result result = {"t", {&count, sizeof(count)}};
    append_text(jobs, "a");
    OK(walrus_cursor_take(worker, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
    leave_room_only_for_new_notes(temp);
    OK(walrus_cursor_finish(worker, &(struct walrus_run){0, 1}, 1, &result, 1, &failure));
    assert_int_equal(unique_of(topic).ids, count + 1);
    temp_limit_disk(temp, 0);
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(worker, &failure));
    walrus_topic_close(jobs);
    finish(temp, topic);
}

static void each_change_of_the_notes_gets_a_new_file_if_an_append_does_not_fit(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = restart_with_ids(temp, PAGE_IDS);
    leave_room_only_for_new_notes(temp);
    OK(walrus_revocation_add(temp->log, "name", &failure));
    temp_limit_disk(temp, 0);
    finish(temp, topic);
}

static void store_an_id(struct temp_log *temp, void *context)
{
    (void)context;
    assert_int_equal(stored(unique_topic(temp, "t"), 0, 1), 1);
    OK(derived_save(temp->log, false, &failure));
}

static void a_reader_becomes_a_writer_although_the_notes_cannot_be_truncated(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    set_clock(0);
    temp->options.journal_bytes = 0; /* its replay needs a truncation */
    in_child(temp, store_an_id, NULL);
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    memory_disk_fail(temp->disk, MEMORY_DISK_TRUNCATE, 2, EDQUOT, MEMORY_FAULT_FOR_GOOD); /* the catalog comes first */
    OK(walrus_topic_trim(topic, 1, &failure));
    assert_int_not_equal(memory_disk_fault_hits(temp->disk, MEMORY_DISK_TRUNCATE), 0);
    memory_disk_clear_faults(temp->disk);
    cut_power(temp->disk, MEMORY_DISK_ANY, &(struct cuts){temp, .count = 2, .wanted = 1});
    finish(temp, topic);
}

static void store_a_revocation(struct temp_log *temp, void *context)
{
    (void)context;
    append_text(line_topic(temp, "t"), "a");
    OK(walrus_sync(temp->log, &failure));
    OK(walrus_revocation_add(temp->log, "name", &failure));
}

/* After a crash, an open replaces notes without ids. This log is too small to have a ballast. */
static void a_reader_becomes_a_writer_although_new_notes_do_not_fit(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    in_child(temp, store_a_revocation, NULL);
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    temp_limit_disk(temp, 1);
    OK(walrus_topic_trim(topic, 1, &failure));
    temp_limit_disk(temp, 0);
    finish(temp, topic);
}

/* The ballast takes a directory that copies on write for a real one, so the flag lasts only until the next change. */
static void truncate_as_btrfs(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct io *directory = context;
    directory->copies_on_write = kind == MEMORY_DISK_TRUNCATE && memory_disk_fault_hits(disk, kind) == 0;
}

static void a_former_reader_needs_no_new_file_at_a_btrfs_quota(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    finish(temp, restart_with_ids(temp, 1));
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    walrus_log_pause_retention(temp->log, false); /* it counts as a change */
    memory_disk_fail(temp->disk, MEMORY_DISK_TRUNCATE, 1, EDQUOT, MEMORY_FAULT_ONCE);
    memory_disk_fail(temp->disk, MEMORY_DISK_RENAME, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    knobs->on_operation_context = temp->log->room.ballast.io;
    knobs->on_operation = truncate_as_btrfs;
    OK(walrus_revocation_add(temp->log, "name", &failure));
    knobs->on_operation = NULL;
    assert_int_equal(memory_disk_fault_hits(temp->disk, MEMORY_DISK_TRUNCATE), 1);
    memory_disk_clear_faults(temp->disk);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        UNIQUE_TEST(a_trim_on_a_full_disk_keeps_the_ids),
        UNIQUE_TEST(appends_that_fill_the_disk_leave_room_for_their_ids),
        UNIQUE_TEST(another_program_gets_no_space_while_the_ids_are_written),
        UNIQUE_TEST(forgotten_ids_need_no_ballast),
        UNIQUE_TEST(results_and_dead_letters_need_no_ballast),
        UNIQUE_TEST(expired_ids_give_their_ballast_to_other_topics),
        UNIQUE_TEST(expired_ids_leave_the_file_on_a_full_disk),
        UNIQUE_TEST(an_append_that_must_not_wait_gets_spare_ballast),
        UNIQUE_TEST(a_few_ids_need_no_new_file_on_a_full_disk),
        UNIQUE_TEST(a_restart_needs_no_new_file),
        UNIQUE_TEST(a_restart_stores_ids_that_only_the_cache_has),
        UNIQUE_TEST(a_restart_removes_an_unfinished_file),
        UNIQUE_TEST(two_power_cuts_bring_no_lost_note_back),
        UNIQUE_TEST(the_first_result_after_a_restart_is_stored_on_a_full_disk),
        UNIQUE_TEST(each_change_of_the_notes_gets_a_new_file_if_an_append_does_not_fit),
        UNIQUE_TEST(a_reader_becomes_a_writer_although_the_notes_cannot_be_truncated),
        UNIQUE_TEST(a_reader_becomes_a_writer_although_new_notes_do_not_fit),
        UNIQUE_TEST(a_former_reader_needs_no_new_file_at_a_btrfs_quota),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
