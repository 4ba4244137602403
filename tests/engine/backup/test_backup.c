/* test_backup.c - points of an open log, copied to another directory. */
#include <pthread.h>

#include <walrus/walrus_replica.h>

#include "backing_up.h"

/* A source log and the directory of its copy. */
struct pair {
    struct temp_log *source;
    struct temp_log copy;
    char directory[300];
    struct walrus_copy_progress last;
};

static void begin(void **state, struct pair *pair)
{
    ((struct temp_log *)*state)->options.segment_bytes = 64 << 10;
    *pair = (struct pair){.source = undo_log(state, 1 << 20)};
    snprintf(pair->directory, sizeof(pair->directory), "%s/copy", pair->source->dir);
    pair->copy.options = pair->source->options;
    pair->copy.options.data_dir = pair->directory;
}

static enum walrus_code note_progress(void *context, const struct walrus_copy_progress *progress,
                                      struct walrus_error *error)
{
    (void)error;
    ((struct pair *)context)->last = *progress;
    return WALRUS_OK;
}

/* With `present`, only stages the point. */
static enum walrus_code transfer(struct pair *pair, struct walrus_point *point, const struct walrus_slice *present)
{
    struct walrus_copy copy = {.manifest = walrus_point_manifest(point),
                               .destination = pair->directory,
                               .progress = note_progress,
                               .context = pair};
    assert_int_equal(walrus_point_source_open(pair->source->options.data_dir, NULL, &copy.source, NULL), WALRUS_OK);
    enum walrus_code code =
        present ? walrus_point_stage(&copy, *present, &failure) : walrus_point_copy(&copy, &failure);
    walrus_point_source_close(&copy.source);
    return code;
}

static enum walrus_code back_up(struct pair *pair)
{
    struct walrus_point *point = NULL;
    assert_int_equal(walrus_point_create(pair->source->log, &point, NULL), WALRUS_OK);
    enum walrus_code code = transfer(pair, point, NULL);
    walrus_point_release(point);
    return code;
}

static void each_update_has_the_acknowledgements_that_were_in_memory(void **state)
{
    const struct walrus_consistency lazy = {.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = 1000};
    const struct walrus_read_limits three = {.max_bytes = SIZE_MAX, .max_entries = 3};
    struct pair pair;
    struct walrus_entries entries = {0};
    struct walrus_cursor *worker = NULL;
    begin(state, &pair);
    struct walrus_topic *topic = filled_topic(pair.source, "t", 10);
    OK(walrus_cursor_open(topic, NULL, &lazy, &worker, &failure));
    for (uint64_t end = 3; end < 10; end += 3) {
        uint64_t next = 0;
        OK(walrus_cursor_take(worker, &three, 0, 0, &entries, &failure));
        OK(walrus_cursor_acknowledge(worker, end - 3, 3, &failure));
        OK(back_up(&pair));
        pair.copy.options.access = WALRUS_READ_ONLY;
        temp_log_open(&pair.copy);
        struct walrus_topic *copied = NULL;
        OK(walrus_topic_open(pair.copy.log, "t", 0, NULL, &copied, &failure));
        struct walrus_cursor *cursor = cursor_on(copied, NULL);
        OK(walrus_cursor_get(cursor, &next, &failure));
        assert_int_equal(next, end);
        OK(walrus_cursor_close(cursor, &failure));
        walrus_topic_close(copied);
        temp_log_close(&pair.copy);
    }
    OK(walrus_cursor_close(worker, &failure));
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
}

static void the_copy_has_the_state_of_the_point(void **state)
{
    struct pair pair;
    struct walrus_entries entries = {0};
    struct walrus_read_limits three = {.max_bytes = SIZE_MAX, .max_entries = 3};
    begin(state, &pair);
    struct walrus_topic *topic = filled_topic(pair.source, "dir/t", 100);
    OK(walrus_topic_trim(topic, 10, &failure));
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    OK(walrus_cursor_take(cursor, &three, 0, 0, &entries, &failure));
    OK(walrus_cursor_acknowledge(cursor, 11, 1, &failure));
    add_entries(pair.source, "unlinked", 20);
    assert_true(unlink_topic(pair.source, "unlinked"));
    add_entries(pair.source, "empty", 0);
    struct walrus_point *point = point_of(pair.source);

    OK(walrus_cursor_close(cursor, &failure));
    append_keyed(topic, ENTRY_BYTES, 10);
    OK(walrus_topic_trim(topic, 110, &failure));
    walrus_topic_close(topic);
    OK(walrus_topic_delete(pair.source->log, "dir/t", &failure));
    OK(walrus_topic_purge(pair.source->log, NULL, 0, NULL, &failure));
    add_entries(pair.source, "later", 50);
    look_after_hours(pair.source, 2);
    OK(transfer(&pair, point, NULL));
    uint64_t freed = log_info_of(pair.source).freed_blocks;
    walrus_point_release(point);
    EVENTUALLY(log_info_of(pair.source).freed_blocks >= freed + 30);
    temp_log_close(pair.source);

    check_and_open(&pair.copy);
    assert_int_equal(log_info_of(&pair.copy).topic_count, 2);
    assert_topic(&pair.copy, "dir/t", 10, 100);
    OK(walrus_topic_restore(pair.copy.log, "unlinked", 0, NULL, &failure));
    assert_topic(&pair.copy, "unlinked", 0, 20);
    topic = line_topic(&pair.copy, "dir/t");
    cursor = cursor_on(topic, NULL);
    for (uint64_t sequence = 10; sequence <= 12; sequence += 2) {
        OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
        assert_int_equal(entries.items[0].sequence, sequence);
    }
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    walrus_entries_free(&entries);
    temp_log_close(&pair.copy);
}

static void a_later_copy_reads_only_new_bytes(void **state)
{
    struct pair pair;
    begin(state, &pair);
    struct walrus_topic *topic = filled_topic(pair.source, "t", 200);
    add_entries(pair.source, "gone", 200);
    OK(back_up(&pair));
    assert_true(pair.last.complete);
    assert_int_equal(pair.last.copied_bytes, pair.last.total_bytes);
    OK(back_up(&pair));
    assert_int_equal(pair.last.copied_bytes, 0);

    check_and_open(&pair.copy); /* reading a backup must not spoil it */
    temp_log_close(&pair.copy);
    append_keyed(topic, ENTRY_BYTES, 6);
    OK(walrus_topic_trim(topic, 150, &failure));
    OK(walrus_topic_delete(pair.source->log, "gone", &failure));
    OK(back_up(&pair));
    assert_in_range(pair.last.copied_bytes, 6 * ENTRY_BYTES, 3 * 4096);
    check_and_open(&pair.copy);
    assert_topic(&pair.copy, "t", 150, 206);
    assert_int_equal(log_info_of(&pair.copy).block_count, info_of(topic).block_count);
    temp_log_close(&pair.copy);
    walrus_topic_close(topic);
    temp_log_close(pair.source);
}

static void a_later_copy_follows_renames_without_copying_again(void **state)
{
    struct pair pair;
    begin(state, &pair);
    add_entries(pair.source, "log", 200);
    OK(back_up(&pair));
    OK(walrus_topic_rename(pair.source->log, "log", "old/log.1", 0, NULL, &failure));
    add_entries(pair.source, "log", 2);
    struct walrus_point *point = point_of(pair.source);
    OK(walrus_topic_rename(pair.source->log, "log", "after-the-point", 0, NULL, &failure));
    OK(transfer(&pair, point, NULL));
    walrus_point_release(point);
    assert_in_range(pair.last.copied_bytes, 2 * ENTRY_BYTES, 3 * 4096);
    check_and_open(&pair.copy);
    assert_topic(&pair.copy, "old/log.1", 0, 200);
    assert_topic(&pair.copy, "log", 0, 2);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

struct load {
    struct walrus_log *log;
    struct walrus_topic *topics[2];
    pthread_mutex_t lock; /* held for each batch and for taking a point */
    _Atomic uint64_t batches;
    _Atomic uint64_t limit;
    _Atomic bool stop;
};

static void *write_batches(void *context)
{
    struct load *load = context;
    uint8_t data[300];
    struct walrus_batch_entry entries[] = {{load->topics[0], data, 300}, {load->topics[1], data, 300}};
    while (!atomic_load(&load->stop)) {
        if (atomic_load(&load->batches) >= atomic_load(&load->limit)) {
            usleep(500);
            continue;
        }
        payload_fill(data, sizeof(data), atomic_load(&load->batches));
        pthread_mutex_lock(&load->lock);
        REQUIRE(walrus_append_batch_topics(load->log, entries, 2, 0, NULL, NULL) == WALRUS_OK);
        atomic_fetch_add(&load->batches, 1);
        pthread_mutex_unlock(&load->lock);
    }
    return NULL;
}

static void batches_stay_whole_while_retention_frees(void **state)
{
    struct pair pair;
    pthread_t writer;
    begin(state, &pair);
    struct load load = {.log = pair.source->log,
                        .topics = {line_topic(pair.source, "a"), line_topic(pair.source, "b")},
                        .lock = PTHREAD_MUTEX_INITIALIZER};
    struct walrus_topic_settings small = {.retention = {WALRUS_RETAIN_BYTES, 10000}};
    OK(walrus_topic_configure(load.topics[0], &small, WALRUS_SET_RETENTION, &failure));
    assert_int_equal(pthread_create(&writer, NULL, write_batches, &load), 0);
    for (uint64_t round = 1; round <= 5; round++) {
        atomic_store(&load.limit, round * 300);
        EVENTUALLY(atomic_load(&load.batches) >= round * 300 - 200);
        pthread_mutex_lock(&load.lock);
        uint64_t batches = atomic_load(&load.batches);
        struct walrus_point *point = point_of(pair.source);
        pthread_mutex_unlock(&load.lock);
        OK(transfer(&pair, point, NULL));
        walrus_point_release(point);

        pair.copy.options.access = WALRUS_READ_ONLY;
        check_and_open(&pair.copy);
        assert_topic(&pair.copy, "b", 0, batches);
        struct walrus_topic *topic = line_topic(&pair.copy, "a");
        assert_keyed(topic, info_of(topic).first_sequence, batches);
        walrus_topic_close(topic);
        temp_log_close(&pair.copy);
    }
    atomic_store(&load.stop, true);
    pthread_join(writer, NULL);
    walrus_topic_close(load.topics[0]);
    walrus_topic_close(load.topics[1]);
    temp_log_close(pair.source);
}

static void other_directories_are_left_alone(void **state)
{
    struct pair pair;
    begin(state, &pair);
    add_entries(pair.source, "t", 5);
    assert_int_equal(mkdir(pair.directory, 0700), 0);
    file_put(&pair.copy, "notes", "mine", 4);
    FAILS(WALRUS_E_NOT_EMPTY, back_up(&pair));
    file_remove(&pair.copy, "notes");

    temp_log_open(&pair.copy);
    add_entries(&pair.copy, "t", 2);
    FAILS(WALRUS_E_BUSY, back_up(&pair));
    temp_log_close(&pair.copy);
    FAILS(WALRUS_E_EXISTS, back_up(&pair));
    check_and_open(&pair.copy);
    assert_topic(&pair.copy, "t", 0, 2);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

/* The copy was put to use, so it has the only copy of some entries. */
static void refuses_a_copy_with_an_entry_in(void **state, const char *name, size_t newer_entries)
{
    struct pair pair;
    begin(state, &pair);
    add_entries(pair.source, "t", 5);
    OK(back_up(&pair));
    temp_log_open(&pair.copy);
    struct walrus_topic *topic = line_topic(&pair.copy, name);
    append_text(topic, "only here");
    uint64_t end_offset = info_of(topic).next_offset;
    walrus_topic_close(topic);
    temp_log_close(&pair.copy);
    if (newer_entries > 0) {
        add_entries(pair.source, "t", newer_entries);
        add_entries(pair.source, "other", newer_entries);
    }
    enum walrus_code code = back_up(&pair);
    temp_log_close(pair.source);
    assert_int_equal(code, WALRUS_E_EXISTS);
    temp_log_open(&pair.copy);
    topic = line_topic(&pair.copy, name);
    assert_int_equal(info_of(topic).next_offset, end_offset);
    walrus_topic_close(topic);
    temp_log_close(&pair.copy);
}

static void a_copy_that_is_ahead_is_refused(void **state)
{
    refuses_a_copy_with_an_entry_in(state, "t", 0);
}

static void a_copy_with_other_entries_is_refused(void **state)
{
    refuses_a_copy_with_an_entry_in(state, "t", 10);
}

static void a_copy_with_another_topic_is_refused(void **state)
{
    refuses_a_copy_with_an_entry_in(state, "new", 10);
}

static void a_staged_point_replaces_a_log_that_was_open(void **state)
{
    struct pair pair;
    begin(state, &pair);
    add_entries(pair.source, "t", 200);
    OK(back_up(&pair));
    temp_log_open(&pair.copy);
    struct walrus_topic *topic = line_topic(&pair.copy, "t");
    append_text(topic, "discarded");
    walrus_topic_close(topic);
    add_entries(pair.source, "t", 10);

    struct walrus_point *wanted = point_of(pair.source);
    struct walrus_point *present = point_of(&pair.copy);
    struct walrus_slice present_manifest = walrus_point_manifest(present);
    OK(transfer(&pair, wanted, &present_manifest));
    assert_true(pair.last.copied_bytes < pair.last.total_bytes / 10);
    add_entries(&pair.copy, "also discarded", 1);
    walrus_point_preserve(pair.copy.log);
    walrus_point_release(present);
    temp_log_close(&pair.copy);

    /* A look at the point leaves the files as they are. */
    struct temp_log reader = pair.copy;
    OK(walrus_open_point(&reader.options, walrus_point_manifest(wanted), &reader.log, &failure));
    assert_topic(&reader, "t", 0, 210);
    temp_log_close(&reader);
    reader.options.access = WALRUS_READ_ONLY;
    temp_log_open(&reader);
    assert_int_equal(log_info_of(&reader).topic_count, 2);
    temp_log_close(&reader);

    OK(walrus_point_restore(pair.directory, walrus_point_manifest(wanted), &failure));
    check_and_open(&pair.copy);
    assert_topic(&pair.copy, "t", 0, 210);
    assert_int_equal(log_info_of(&pair.copy).topic_count, 1);
    temp_log_close(&pair.copy);
    walrus_point_release(wanted);
    temp_log_close(pair.source);
}

/* Both logs filled the same last block, each with other bytes. */
static void a_staged_point_replaces_a_last_block_that_differs(void **state)
{
    struct pair pair;
    begin(state, &pair);
    add_entries(pair.source, "t", 1);
    OK(back_up(&pair));
    temp_log_open(&pair.copy);
    struct walrus_topic *topic = line_topic(&pair.copy, "t");
    append_text(topic, "discarded");
    assert_int_equal(info_of(topic).block_count, 1);
    walrus_topic_close(topic);
    topic = filled_topic(pair.source, "t", 1);
    assert_int_equal(info_of(topic).block_count, 1);
    walrus_topic_close(topic);

    struct walrus_point *wanted = point_of(pair.source);
    struct walrus_point *present = point_of(&pair.copy);
    struct walrus_slice present_manifest = walrus_point_manifest(present);
    OK(transfer(&pair, wanted, &present_manifest));
    walrus_point_release(present);
    temp_log_close(&pair.copy);
    OK(walrus_point_restore(pair.directory, walrus_point_manifest(wanted), &failure));
    walrus_point_release(wanted);
    temp_log_close(pair.source);
    check_and_open(&pair.copy);
    assert_topic(&pair.copy, "t", 0, 2);
    temp_log_close(&pair.copy);
}

static void a_log_returns_to_its_own_preserved_point(void **state)
{
    struct pair pair;
    begin(state, &pair);
    struct walrus_topic *topic = filled_topic(pair.source, "t", 100);
    struct walrus_point *point = point_of(pair.source);
    struct walrus_slice manifest = walrus_point_manifest(point);
    void *saved = malloc(manifest.length);
    manifest.data = memcpy(saved, manifest.data, manifest.length);
    append_keyed(topic, ENTRY_BYTES, 50);
    OK(walrus_topic_trim(topic, 140, &failure));
    walrus_topic_close(topic);
    walrus_point_preserve(pair.source->log);
    walrus_point_release(point);
    temp_log_close(pair.source);

    OK(walrus_point_restore(pair.source->options.data_dir, manifest, &failure));
    check_and_open(pair.source);
    add_entries(pair.source, "t", 1);
    assert_topic(pair.source, "t", 0, 101);
    temp_log_close(pair.source);
    free(saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_copy_has_the_state_of_the_point),
        LOG_TEST(a_later_copy_reads_only_new_bytes),
        LOG_TEST(a_later_copy_follows_renames_without_copying_again),
        LOG_TEST(each_update_has_the_acknowledgements_that_were_in_memory),
        LOG_TEST(batches_stay_whole_while_retention_frees),
        LOG_TEST(other_directories_are_left_alone),
        LOG_TEST(a_copy_that_is_ahead_is_refused),
        LOG_TEST(a_copy_with_other_entries_is_refused),
        LOG_TEST(a_copy_with_another_topic_is_refused),
        LOG_TEST(a_staged_point_replaces_a_log_that_was_open),
        LOG_TEST(a_log_returns_to_its_own_preserved_point),
        LOG_TEST(a_staged_point_replaces_a_last_block_that_differs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
