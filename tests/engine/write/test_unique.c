/* test_unique.c - topics that store no entry twice. tests/crash/once_model.h tries all power cuts. */
#include <pthread.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>
#include <walrus/walrus_replica.h>

#include "backing_up.h"
#include "base/bytes.h"
#include "store/write/derived.h"
#include "store/write/id_table.h"
#include "unique_topics.h"
#include "../../support/short_calls.h"

/* ---- appends ---- */

static void repeats_in_a_batch_are_left_out(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = unique_topic(temp, "t");
    struct walrus_topic *plain = line_topic(temp, "plain");
    const struct walrus_slice slices[] = {{"a", 1}, {"b", 1}, {"a", 1}};
    const struct walrus_batch_entry entries[] = {{topic, "b", 1}, {plain, "b", 1}, {topic, "c", 1}, {topic, "c", 1}};
    struct walrus_receipt receipts[4];
    OK(walrus_append_batch(topic, slices, 3, 0, receipts, &failure));
    assert_int_equal(receipts[0].sequence, WALRUS_REPEATED);
    for (uint64_t round = 0; round < 2; round++) {
        OK(walrus_append_batch_topics(temp->log, entries, 4, 0, receipts, &failure));
        assert_int_equal(receipts[0].sequence, WALRUS_REPEATED);
        assert_int_equal(receipts[1].sequence, round);
        assert_int_equal(receipts[2].sequence, round == 0 ? 2 : WALRUS_REPEATED);
        assert_int_equal(receipts[2].offset, round == 0 ? 4 : WALRUS_REPEATED);
        assert_int_equal(receipts[3].sequence, WALRUS_REPEATED);
    }
    assert_int_equal(info_of(topic).next_sequence, 3);
    assert_int_equal(unique_of(topic).ids, 3);
    assert_int_equal(unique_of(topic).repeats, 6);
    walrus_topic_close(plain);
    finish(temp, topic);
}

static void a_durable_repeat_waits_for_the_first_entry(void **state)
{
    struct walrus_topic *topic = unique_topic(*state, "t");
    append_text(topic, "a");
    assert_int_equal(info_of(topic).durable_sequence, 0);
    OK(walrus_append(topic, "a", 1, WALRUS_DURABLE, NULL, &failure));
    assert_int_equal(info_of(topic).durable_sequence, 1);
    finish(*state, topic);
}

static void a_failed_append_takes_its_ids_back(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 1), 1);
    for (size_t count = 1; count < BATCH; count += 2 * CHUNK_IDS) {
        const uint64_t end = info_of(topic).next_sequence;
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_FOR_GOOD);
        memory_disk_fail(temp->disk, MEMORY_DISK_REQUEST, 1, EIO, MEMORY_FAULT_FOR_GOOD);
        FAILS(WALRUS_E_IO, offer(topic, end, count, &failure));
        memory_disk_clear_faults(temp->disk);
        assert_int_equal(unique_of(topic).ids, end);
        assert_int_equal(stored(topic, 0, end + count), count);
    }
    finish(temp, topic);
}

static void the_limit_fails_the_append_and_forgets_nothing(void **state)
{
    set_clock(0);
    unique_ids_max = 500;
    struct walrus_topic *topic = unique_topic(*state, "t");
    assert_int_equal(stored(topic, 0, 499), 499);
    FAILS(WALRUS_E_TOO_MANY, offer(topic, 498, 3, &failure));
    assert_int_equal(failure.system_errno, EDQUOT);
    assert_non_null(strstr(failure.message, "500 ids"));
    assert_int_equal(stored(topic, 0, 500), 1);
    FAILS(WALRUS_E_TOO_MANY, offer(topic, 500, 1, &failure));
    assert_int_equal(stored(topic, 0, 500), 0);
    set_clock(61);
    assert_int_equal(stored(topic, 500, 500), 500);
    finish(*state, topic);
}

static void dead_letters_and_redrives_are_always_stored(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *jobs = unique_topic(temp, "jobs");
    struct walrus_topic *dead = unique_topic(temp, "dead");
    struct walrus_cursor *worker = cursor_on(jobs, NULL);
    struct walrus_cursor *letters = cursor_on(dead, NULL);
    struct walrus_entries entries = {0};
    append_text(jobs, "job");
    for (uint64_t round = 0; round < 2; round++) {
        OK(walrus_cursor_take(worker, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
        OK(walrus_cursor_dead_letter(worker, round, "dead", NULL, &failure));
        assert_int_equal(info_of(dead).next_sequence, round + 1);
        OK(redrive_range(letters, round, 1, "jobs", NULL, &failure));
        append_text(jobs, "job");
        assert_int_equal(info_of(jobs).next_sequence, round + 2);
    }
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(worker, &failure));
    OK(walrus_cursor_close(letters, &failure));
    walrus_topic_close(dead);
    finish(temp, jobs);
}

/* A program that copies dead letters, as a Kafka client can, is an ordinary producer. */
static void only_the_flag_lets_a_numbered_batch_keep_repeats(void **state)
{
    struct walrus_topic *topic = unique_topic(*state, "dead");
    const char *const names[] = {"walrus.topic", "walrus.group"};
    uint8_t bytes[128];
    struct walrus_slice metadata = {bytes, 0};
    for (size_t i = 0; i < 2; i++) {
        const struct walrus_field field = {
            .kind = WALRUS_FIELD_HEADER, .name = {names[i], strlen(names[i])}, .value = {"jobs", 4}};
        OK(walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &field, &failure));
    }
    append_text(topic, "job");
    struct walrus_numbered_batch batch = {
        .producer.id = 1, .entries = &(struct walrus_slice){"job", 3}, .metadata = &metadata, .entry_count = 1};
    OK(walrus_append_once(topic, &batch, 0, NULL, NULL, &failure));
    assert_int_equal(info_of(topic).next_sequence, 1);
    batch.producer.id = 2;
    OK(walrus_append_once(topic, &batch, WALRUS_KEEP_REPEATS, NULL, NULL, &failure));
    assert_int_equal(info_of(topic).next_sequence, 2);
    finish(*state, topic);
}

#define THREADS 3U
#define THREAD_IDS 1500U

static void *offer_all(void *topic)
{
    for (uint64_t first = 0; first < THREAD_IDS; first++)
        REQUIRE(offer(topic, first, min_u64(1 + first % 3, THREAD_IDS - first), NULL) == WALRUS_OK);
    return NULL;
}

static void threads_race_with_trims_and_checkpoints(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = unique_topic(temp, "t");
    pthread_t threads[THREADS];
    for (size_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, offer_all, topic), 0);
    for (int i = 0; i < 20; i++)
        OK(walrus_topic_trim(topic, info_of(topic).next_sequence, &failure));
    for (size_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    assert_int_equal(info_of(topic).next_sequence, THREAD_IDS);
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, 0, THREAD_IDS + 1), 1);
    finish(temp, topic);
}

/* ---- what ids outlast ---- */

static void append_trim_and_append(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = unique_topic(temp, "t");
    (void)context;
    REQUIRE(stored(topic, 0, 450) == 450);
    REQUIRE(walrus_topic_trim(topic, 450, NULL) == WALRUS_OK);
    REQUIRE(stored(topic, 0, 500) == 50);
    if (temp->disk)
        walrus_topic_close(topic);
}

/* The topic knows exactly the numbers below its end. It stores one more. */
static void assert_ids_of(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = NULL;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    assert_true(info_of(topic).is_unique);
    assert_in_range(info_of(topic).next_sequence, 500, UINT32_MAX);
    assert_int_equal(stored(topic, 0, info_of(topic).next_sequence + 1), 1);
    walrus_topic_close(topic);
}

static void ids_outlast_a_kill_a_trim_and_new_names(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, append_trim_and_append, NULL);
    temp_log_open(temp);
    assert_ids_of(temp, "t");
    OK(walrus_topic_rename(temp->log, "t", "u", 0, NULL, &failure));
    assert_ids_of(temp, "u");
    set_undo(temp, HOUR_MS, 1 << 30);
    assert_true(unlink_topic(temp, "u"));
    reopen(temp);
    OK(walrus_topic_restore(temp->log, "u", 0, "v", &failure));
    assert_ids_of(temp, "v");
    OK(walrus_topic_split(temp->log, "v", 2, &failure));
    reopen(temp);
    assert_ids_of(temp, "v/0");
    temp_log_close(temp);
}

/* WALRUS_TEST_IDS=10000000 tries a topic at its limit. */
static void ids_outlast_a_backup(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "a backup goes to a directory");
    const char *wanted = getenv("WALRUS_TEST_IDS");
    const uint64_t count = wanted ? strtoull(wanted, NULL, 10) - 1 : 5000;
    char directory[300];
    struct walrus_point *point = NULL;
    struct walrus_copy copy = {.destination = directory};
    struct walrus_topic *topic = unique_topic(temp, "t");
    (void)snprintf(directory, sizeof(directory), "%s/copy", temp->dir);
    assert_int_equal(stored(topic, 0, count - 10), count - 10);
    OK(walrus_topic_trim(topic, count - 10, &failure));
    assert_int_equal(stored(topic, count - 10, 10), 10);
    OK(walrus_point_create_source(temp->log, &point, &copy.source, &failure));
    assert_int_equal(stored(topic, count, 1), 1);
    copy.manifest = walrus_point_manifest(point);
    OK(walrus_point_copy(&copy, &failure));
    walrus_point_release(point);
    finish(temp, topic);
    temp->options.data_dir = directory;
    check_and_open(temp);
    assert_ids_of(temp, "t");
    temp_log_close(temp);
    temp->options.data_dir = temp->data_dir;
}

static void ids_count_only_while_the_setting_is_on(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 5), 5);
    topic = reopen_topic(temp, topic, "t");
    OK(walrus_topic_set_unique(topic, 0, &failure));
    assert_int_equal(stored(topic, 0, 5), 5);
    OK(walrus_topic_set_unique(topic, HOUR_MS, &failure));
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, 0, 5), 5);
    finish(temp, topic);
}

/* ---- time ---- */

static void ids_expire_and_a_repeat_does_not_renew_them(void **state)
{
    struct temp_log *temp = *state;
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 450), 450);
    set_clock(60);
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, 0, 500), 50);
    set_clock(61);
    assert_int_equal(stored(topic, 0, 500), 450);
    assert_in_range(unique_of(topic).ids, 500, 500 + CHUNK_IDS);
    set_clock(122);
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(unique_of(topic).ids, 0);
    size_t note_count = 0;
    free(notes_keys(&temp->log->notes, NOTE_IDS, &note_count));
    assert_int_equal(note_count, 0);
    finish(temp, topic);
}

static void a_clock_that_is_set_back_forgets_nothing(void **state)
{
    struct temp_log *temp = *state;
    set_clock(600);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 300), 300);
    set_clock(0);
    assert_int_equal(stored(topic, 0, 400), 100);
    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(stored(topic, 0, 400), 0);
    set_clock(661);
    assert_int_equal(stored(topic, 0, 400), 400);
    finish(temp, topic);
}

static void a_replica_does_not_keep_ids_from_the_future(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    set_clock(600);
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 300), 300);
    set_clock(0);
    assert_int_equal(stored(topic, 0, 400), 100);
    set_clock(61);
    assert_int_equal(stored(topic, 0, 400), 400);
    finish(temp, topic);
}

static void an_interrupted_checkpoint_renews_no_id(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    struct cuts cuts = {temp, .count = 600, .wanted = 400, .minutes = 100};
    knobs->threads = false;
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 400), 400);
    set_clock(90);
    assert_int_equal(stored(topic, 400, 200), 200);
    OK(walrus_sync(temp->log, &failure));
    knobs->on_operation = cut_power;
    knobs->on_operation_context = &cuts;
    OK(derived_save(temp->log, false, &failure));
    knobs->on_operation = NULL;
    finish(temp, topic);
}

static void a_longer_time_and_a_crash_forget_no_id(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    set_clock(0);
    struct walrus_topic *topic = unique_topic(temp, "t");
    assert_int_equal(stored(topic, 0, 1), 1);
    set_clock(120);
    assert_int_equal(stored(topic, 0, 1), 1);
    OK(walrus_topic_set_unique(topic, 3 * HOUR_MS, &failure));
    OK(walrus_sync(temp->log, &failure));
    cut_power(temp->disk, MEMORY_DISK_ANY, &(struct cuts){temp, .count = 1, .wanted = 0, .minutes = 240});
    finish(temp, topic);
}

/* ---- the table ---- */

/* An id is in its chunk, in the notes' copy of that chunk, and in the index. 96 bytes cover the heads of a note. */
static void assert_small(const struct id_table *table)
{
    const size_t chunk_bytes = 2 * sizeof(struct id_chunk) + 96;
    const size_t bytes = (table->end - table->first) * chunk_bytes + (table->slot_count + table->ring_size) * 8;
    assert_in_range(bytes, 0, 64 * table->count + 2 * chunk_bytes);
}

static void an_id_takes_at_most_64_bytes(void **state)
{
    struct id_table table = {.changed_from = NO_CHUNK};
    const struct id_arrival arrival = {.time_ms = 1};
    uint64_t seed = 1;
    (void)state;
    while (table.count < 100000) {
        const struct bits128 id = {random_next(&seed), table.count};
        assert_true(id_table_reserve(&table, 1));
        assert_int_equal(id_table_add(&table, id, &arrival), ID_ADDED);
        assert_small(&table);
    }
    while (table.count > 0) {
        id_table_drop_first(&table);
        assert_true(id_table_reserve(&table, 1));
        assert_small(&table);
    }
    id_table_fini(&table);
}

static void ids_that_differ_in_any_part_are_not_one(void **state)
{
    const struct bits128 ids[] = {{UINT32_MAX, 0}, {UINT32_MAX, 1}, {UINT64_MAX, 0}, {0, 0}};
    const struct id_arrival arrival = {.time_ms = 1};
    struct id_table table = {.changed_from = NO_CHUNK};
    (void)state;
    assert_true(id_table_reserve(&table, 4));
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(id_table_add(&table, ids[i], &arrival), ID_ADDED);
    id_table_take_back(&table, 2);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(id_table_add(&table, ids[i], &arrival), i < 2 ? ID_KNOWN : ID_ADDED);
    id_table_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        UNIQUE_TEST(repeats_in_a_batch_are_left_out),
        UNIQUE_TEST(a_durable_repeat_waits_for_the_first_entry),
        UNIQUE_TEST(a_failed_append_takes_its_ids_back),
        UNIQUE_TEST(the_limit_fails_the_append_and_forgets_nothing),
        UNIQUE_TEST(dead_letters_and_redrives_are_always_stored),
        UNIQUE_TEST(only_the_flag_lets_a_numbered_batch_keep_repeats),
        UNIQUE_TEST(threads_race_with_trims_and_checkpoints),
        UNIQUE_TEST(ids_outlast_a_kill_a_trim_and_new_names),
        UNIQUE_TEST(ids_outlast_a_backup),
        UNIQUE_TEST(ids_count_only_while_the_setting_is_on),
        UNIQUE_TEST(ids_expire_and_a_repeat_does_not_renew_them),
        UNIQUE_TEST(a_clock_that_is_set_back_forgets_nothing),
        UNIQUE_TEST(a_replica_does_not_keep_ids_from_the_future),
        UNIQUE_TEST(an_interrupted_checkpoint_renews_no_id),
        UNIQUE_TEST(a_longer_time_and_a_crash_forget_no_id),
        cmocka_unit_test(an_id_takes_at_most_64_bytes),
        cmocka_unit_test(ids_that_differ_in_any_part_are_not_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
