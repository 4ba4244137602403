/*
 * test_meanwhile.c - calls that come while others are at work on what they are concerned with: retention that is about
 * to free entries (the test does what the janitor does, step by step), the deletion of a cursor, and appends
 * that outrun a sync.
 */
#include "grouping.h"

#include <pthread.h>

#include "store/retain/retention.h"

#define ENTRY_BYTES 999u /* three to a block */

/* A topic of 100 entries, and a group that has come to the log but not to this topic. */
static struct walrus_topic *ready_topic(struct temp_log *temp)
{
    temp->options.block_bytes_max = 4096;
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t"), *elsewhere = line_topic(temp, "u");
    append_keyed(topic, ENTRY_BYTES, 100);
    append_keyed(elsewhere, 10, 1);
    create_group(temp, "late");
    struct walrus_cursor *cursor = open_cursor(elsewhere, "late");
    read_expect(cursor, 0, 1);
    close_cursor(cursor);
    walrus_topic_close(elsewhere);
    return topic;
}

/* The default group is done with the entries below `sequence`, and it is decided that they go. */
static struct head_move begin_freeing(struct walrus_topic *topic, uint64_t sequence)
{
    struct head_move move;
    pthread_mutex_lock(&topic->trim_lock); /* the janitor waits */
    struct walrus_cursor *cursor = open_cursor(topic, NULL);
    OK(walrus_cursor_set(cursor, sequence, &failure));
    close_cursor(cursor);
    assert_true(retention_decide(topic, 0, 0, UINT64_MAX, &move));
    assert_int_equal(move.sequence, sequence);
    return move;
}

static void end_freeing(struct walrus_topic *topic, struct head_move *move)
{
    uint64_t look_ns;
    head_move_up(topic->log, move, 1);
    assert_int_equal(move->code, WALRUS_OK);
    retention_done(topic, false, &look_ns);
    pthread_mutex_unlock(&topic->trim_lock);
    assert_int_equal(info_of(topic).first_sequence, move->sequence);
}

/* It gets what stays, or all there was, but never a part of what goes. */
static void a_group_that_comes_meanwhile_misses_nothing_in_between(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = ready_topic(temp);
    struct head_move move = begin_freeing(topic, 60);
    struct walrus_cursor *late = open_cursor(topic, "late");
    uint64_t next;
    OK(walrus_cursor_get(late, &next, &failure));
    assert_int_equal(next, 60);
    assert_int_equal(info_of(topic).first_sequence, 0);
    read_expect(late, 60, 1);
    end_freeing(topic, &move);
    read_expect(late, 61, 39);
    read_nothing(late);
    assert_int_equal(cursor_info(topic, "late").overtaken_entries, 0);
    close_cursor(late);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Nor is its cursor set into what goes. */
static void a_new_cursor_is_not_set_to_what_goes(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = ready_topic(temp);
    struct head_move move = begin_freeing(topic, 60);
    struct walrus_cursor *late = open_cursor(topic, "late");
    FAILS(WALRUS_E_RANGE, walrus_cursor_set(late, 30, &failure));
    OK(walrus_cursor_set(late, 70, &failure));
    end_freeing(topic, &move);
    read_expect(late, 70, 30);
    close_cursor(late);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

struct change {
    struct walrus_topic *topic;
    bool of_log;
    uint64_t first_sequence; /* when it was in force */
};

static void *keep_all_from_now_on(void *argument)
{
    struct change *change = argument;
    const struct walrus_topic_settings all = {.retention = {WALRUS_RETAIN_ALL, 0}};
    struct walrus_topic_info info;
    struct walrus_error error;
    if (change->of_log)
        REQUIRE(walrus_log_configure(change->topic->log, NULL, &all.retention, &error) == WALRUS_OK);
    else
        REQUIRE(walrus_topic_configure(change->topic, &all, WALRUS_SET_RETENTION, &error) == WALRUS_OK);
    REQUIRE(walrus_topic_info(change->topic, &info, &error) == WALRUS_OK);
    change->first_sequence = info.first_sequence;
    return NULL;
}

/* Who has said that all is to be kept, and looks what there is, finds it there later. */
static void nothing_goes_once_all_is_to_be_kept(void **state)
{
    struct temp_log *temp = *state;
    for (int of_log = 0; of_log < 2; of_log++) {
        temp_log_erase(temp);
        struct change change = {.topic = ready_topic(temp), .of_log = of_log};
        struct head_move move = begin_freeing(change.topic, 60);
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, keep_all_from_now_on, &change), 0);
        EVENTUALLY(other_threads_sleep());
        end_freeing(change.topic, &move);
        pthread_join(thread, NULL);
        assert_int_equal(change.first_sequence, 60);
        walrus_topic_close(change.topic);
        temp_log_close(temp);
    }
}

static void *delete_cursor(void *argument)
{
    struct walrus_error error;
    enum walrus_code *code = calloc(1, sizeof(*code));
    *code = walrus_cursor_delete(argument, NULL, &error);
    return code;
}

/* Else who reads through it would get what he has had. */
static void a_cursor_that_is_opened_meanwhile_is_not_deleted(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = ready_topic(temp);
    struct walrus_cursor *handle = open_cursor(topic, NULL);
    struct group_cursor *shared = handle->shared;
    read_expect(handle, 0, 10);
    close_cursor(handle);

    pthread_t thread;
    void *code;
    uint32_t references = atomic_load(&shared->references);
    pthread_mutex_lock(&shared->lock);
    assert_int_equal(pthread_create(&thread, NULL, delete_cursor, topic), 0);
    EVENTUALLY(atomic_load(&shared->references) > references); /* nobody had it open when he looked */
    handle = open_cursor(topic, NULL);
    pthread_mutex_unlock(&shared->lock);
    pthread_join(thread, &code);
    assert_int_equal(*(enum walrus_code *)code, WALRUS_E_BUSY);
    free(code);
    read_expect(handle, 10, 10);
    close_cursor(handle);
    OK(walrus_cursor_delete(topic, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void *delete_group(void *argument)
{
    struct walrus_error error;
    REQUIRE(walrus_group_delete(argument, "g", &error) == WALRUS_OK);
    return NULL;
}

/* Of a cursor that could not be made durable and whose last handle is closed while its group is deleted. */
static void a_slot_is_given_back_once(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = ready_topic(temp);
    OK(walrus_topic_sync(topic, &failure));
    for (int round = 0; round < 100; round++) {
        create_group(temp, "g");
        struct walrus_cursor *cursor = open_cursor(topic, "g");
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
        FAILS(WALRUS_E_IO, walrus_cursor_read(cursor, &one, 0, &entries, &failure));
        assert_true(cursor->shared->has_slot);
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, delete_group, temp->log), 0);
        close_cursor(cursor);
        pthread_join(thread, NULL);
        const struct cursor_file *file = &temp->log->cursors;
        for (size_t i = 0; i < file->free_count; i++)
            for (size_t j = 0; j < i; j++)
                assert_int_not_equal(file->free_slots[i].slot, file->free_slots[j].slot);
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

#define OUTRUN_MAX 100u

/* Somebody who fills another segment file during each sync of others. */
struct fast_writer {
    struct walrus_topic *topic;
    bool is_writing;
    unsigned rounds;
};

static void outrun(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct fast_writer *writer = context;
    (void)disk;
    if (kind != MEMORY_DISK_SYNC || writer->is_writing || writer->rounds == OUTRUN_MAX)
        return;
    writer->is_writing = true;
    writer->rounds++;
    append_keyed(writer->topic, 70000, 1);
    writer->is_writing = false;
}

static int outrun_piece(void *context)
{
    outrun(NULL, MEMORY_DISK_SYNC, context);
    return 0;
}

/* Else walrus_sync() would not return, nor a clean mark be written, for as long as the writer goes on. */
static void nothing_follows_a_fast_writer_from_file_to_file(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.segment_bytes = 65536;
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    struct fast_writer writer = {.topic = line_topic(temp, "t")};
    append_keyed(writer.topic, 70000, 3);
    uint64_t files = log_info_of(temp).segment_count;
    assert_int_equal(segment_set_write_back(&temp->log->segments, 1u << 20, outrun_piece, &writer), 0);
    assert_int_equal(writer.rounds, files);

    writer.rounds = 0;
    files = log_info_of(temp).segment_count;
    memory_disk_knobs(temp->disk)->on_operation_context = &writer;
    memory_disk_knobs(temp->disk)->on_operation = outrun;
    enum walrus_code code = segment_set_sync(&temp->log->segments, &failure);
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_int_equal(code, WALRUS_OK);
    assert_int_equal(writer.rounds, files);
    walrus_topic_close(writer.topic);
    temp_log_close(temp);
}

/* A disk on which the marker's thread does not get anywhere until it is let. */
struct slow_marker {
    struct walrus_topic *topic;
    _Atomic bool stuck, let_go, appended;
};

static _Thread_local bool is_writer;

static void hold_marker(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct slow_marker *slow = context;
    (void)disk;
    while (kind == MEMORY_DISK_SYNC && !is_writer && !slow->let_go) {
        slow->stuck = true;
        usleep(1000);
    }
}

static void *append_one(void *context)
{
    struct slow_marker *slow = context;
    is_writer = true;
    REQUIRE(walrus_append(slow->topic, "x", 1, 0, NULL, NULL) == WALRUS_OK);
    slow->appended = true;
    return NULL;
}

/* Else an open after a kill has to walk all that a fast writer ever wrote. */
static void appends_wait_for_a_mark_that_is_far_behind(void **state)
{
    static struct slow_marker slow;
    struct temp_log *temp = *state;
    pthread_t thread;
    NEEDS_FAULTS(temp);
    is_writer = true;
    memory_disk_knobs(temp->disk)->threads = true;
    memory_disk_knobs(temp->disk)->on_operation_context = &slow;
    memory_disk_knobs(temp->disk)->on_operation = hold_marker;
    temp->options.block_bytes_max = 4096;
    temp->options.mark_bytes = 10 * (4096 + MARKER_BLOCK_BYTES);
    temp_log_open(temp);
    struct walrus_topic *topic = slow.topic = line_topic(temp, "t"), *other = line_topic(temp, "u");
    append_keyed(other, 3000, 1); /* a block each */
    append_keyed(topic, 3000, 9);
    EVENTUALLY(slow.stuck);
    append_keyed(topic, 3000, 10 * MARKER_BEHIND_MAX);

    const struct walrus_slice slices[] = {{"a", 1}, {"b", 1}};
    const struct walrus_batch_entry batch[] = {{topic, "a", 1}, {other, "b", 1}};
    enum walrus_code codes[] = {walrus_append(topic, "a", 1, WALRUS_NONBLOCK, NULL, NULL),
                                walrus_append_batch(topic, slices, 2, WALRUS_NONBLOCK, NULL, NULL),
                                walrus_append_batch_topics(temp->log, batch, 2, WALRUS_NONBLOCK, NULL, NULL)};
    assert_int_equal(pthread_create(&thread, NULL, append_one, &slow), 0);
    EVENTUALLY(slow.appended || temp->log->marker.caught_up.sleepers > 0);
    bool waited = !slow.appended;
    slow.let_go = true;
    pthread_join(thread, NULL);
    walrus_topic_close(topic);
    walrus_topic_close(other);
    temp_log_close(temp);
    assert_true(waited);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(codes[i], WALRUS_E_WOULD_BLOCK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_group_that_comes_meanwhile_misses_nothing_in_between),
        LOG_TEST(a_new_cursor_is_not_set_to_what_goes),
        LOG_TEST(nothing_goes_once_all_is_to_be_kept),
        LOG_TEST(a_cursor_that_is_opened_meanwhile_is_not_deleted),
        LOG_TEST(a_slot_is_given_back_once),
        LOG_TEST(nothing_follows_a_fast_writer_from_file_to_file),
        LOG_TEST(appends_wait_for_a_mark_that_is_far_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
