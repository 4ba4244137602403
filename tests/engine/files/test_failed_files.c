/*
 * test_failed_files.c - segment files that the disk fails in part: one that cannot be synced for want of room after its
 * topics have gone on in the next one, one that cannot be removed, and files that are lost during a sync.
 */
#include "temp_log.h"

#include "store/log/clean_mark.h"
#include "store/files/segment_set.h"
#include "store/state/log_state.h"

#define ENTRY_BYTES 1000u

/* Nothing that comes behind a loss is acknowledged, whoever met the loss. */
static void a_topic_stops_though_it_writes_to_another_file_by_now(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.segment_bytes = 65536;
    temp->options.block_bytes_max = 8192;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 100);
    assert_true(log_info_of(temp).segment_count >= 2);
    /* After the catalogue's. */
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 2, ENOSPC, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_NO_SPACE, walrus_sync(temp->log, &failure));
    FAILS(WALRUS_E_REFUSED, walrus_append(topic, "x", 1, 0, NULL, &failure));
    assert_true(info_of(topic).refuses_appends);
    walrus_topic_close(topic);
    (void)walrus_close(temp->log, &failure);
    temp->log = NULL;
}

static void remove_segments(struct temp_log *temp)
{
    for (uint64_t id = 1; id < 9; id++) {
        char name[SEGMENT_NAME_BYTES];
        segment_name(id, name);
        if (file_exists(temp, name))
            file_remove(temp, name);
    }
}

/* The record of its removal is durable: a block that came into it would be missed by nobody. */
static void a_file_that_could_not_be_removed_takes_nothing_more(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.segment_bytes = 65536;
    temp->options.block_bytes_max = 8192;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "gone");
    append_keyed(topic, ENTRY_BYTES, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);

    temp_log_open(temp); /* no topic fills the file any more */
    memory_disk_fail(temp->disk, MEMORY_DISK_UNLINK, 1, EIO, MEMORY_FAULT_FOR_GOOD);
    OK(walrus_topic_delete(temp->log, "gone", &failure));
    EVENTUALLY(memory_disk_fault_hits(temp->disk, MEMORY_DISK_UNLINK) > 0);
    topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 10);
    walrus_topic_close(topic);
    memory_disk_clear_faults(temp->disk);
    (void)walrus_close(temp->log, &failure);
    temp->log = NULL;

    remove_segments(temp); /* an entry was in one: that is told */
    file_remove(temp, MARK_NAME);
    temp_log_open(temp);
    assert_true(log_info_of(temp).recovered_damages > 0);
    temp_log_close(temp);
}

/* As walrus_log_check_files() does on another thread. It finds nothing on a simulated disk. */
static void notice_loss_in_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct walrus_log *log = context;
    (void)disk;
    if (kind == MEMORY_DISK_SYNC)
        sync_figures_note_lost_files(&log->syncs);
}

/* An append to a new topic first waits for the catalog, and any other for its segment. */
static void an_append_that_waits_for_its_sync_blames_the_lost_files(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    for (unsigned i = 0; i < 4; i++) {
        const bool has_new_topics = i % 2 == 1;
        const size_t topic_count = 1 + i / 2;
        temp_log_open(temp);
        struct walrus_topic *left = line_topic(temp, "left");
        struct walrus_topic *right = line_topic(temp, "right");
        const struct walrus_batch_entry batch[] = {{left, "x", 1}, {right, "x", 1}};
        OK(walrus_append_batch_topics(temp->log, batch, topic_count, 0, NULL, &failure));
        if (!has_new_topics)
            OK(walrus_sync(temp->log, &failure));
        memory_disk_knobs(temp->disk)->on_operation_context = temp->log;
        memory_disk_knobs(temp->disk)->on_operation = notice_loss_in_sync;
        FAILS(WALRUS_E_IO, walrus_append_batch_topics(temp->log, batch, topic_count, WALRUS_DURABLE, NULL, &failure));
        memory_disk_knobs(temp->disk)->on_operation = NULL;
        if (!strstr(failure.message, "sync: the log's files were deleted"))
            fail_msg("case %u: %s", i, failure.message);
        walrus_topic_close(left);
        walrus_topic_close(right);
        (void)walrus_close(temp->log, &failure);
        temp->log = NULL;
        temp_log_erase(temp);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_topic_stops_though_it_writes_to_another_file_by_now),
        LOG_TEST(a_file_that_could_not_be_removed_takes_nothing_more),
        LOG_TEST(an_append_that_waits_for_its_sync_blames_the_lost_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
