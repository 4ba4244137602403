/*
 * test_flusher.c - with the policy "every N ms", each kind of append is synced although no other call follows it.
 *
 * The interval is an hour until a test lets it pass, so no result depends on how fast the threads are.
 */
#include <walrus/walrus_broker.h>
#include <walrus/walrus_metadata.h>

#include "store/state/log_state.h"
#include "temp_log.h"

#define HOUR_MS 3600000U
#define LARGE_BYTES 100000U

static const struct walrus_slice lines[] = {{"one", 3}, {"two", 3}, {"three", 5}};

struct scene {
    struct temp_log *temp;
    struct walrus_topic *topic;    /* has the policy */
    struct walrus_topic *unsynced; /* has the policy "none" */
    size_t count;                  /* of `lines`, for each append */
};

typedef void append_kind(const struct scene *scene);

static void append_small(const struct scene *scene)
{
    OK(walrus_append(scene->topic, "one", 3, 0, NULL, &failure));
}

static void append_large(const struct scene *scene)
{
    append_keyed(scene->topic, LARGE_BYTES, 1);
}

static void append_batch(const struct scene *scene)
{
    OK(walrus_append_batch(scene->topic, lines, scene->count, 0, NULL, &failure));
}

/* The mount appends this way. */
static void append_started(const struct scene *scene)
{
    struct walrus_pending pending;
    OK(walrus_append_start(scene->topic, lines, scene->count, 0, &pending, NULL, &failure));
    assert_false(pending.waits);
}

static void append_with_keys(const struct scene *scene)
{
    uint8_t bytes[64];
    size_t length = 0;
    const struct walrus_field key = {.kind = WALRUS_FIELD_KEY, .value = {"key", 3}};
    OK(walrus_metadata_add(bytes, sizeof(bytes), &length, &key, &failure));
    const struct walrus_slice metadata[] = {{bytes, length}, {bytes, length}, {bytes, length}};
    OK(walrus_append_with_metadata(scene->topic, lines, metadata, scene->count, 0, NULL, NULL, &failure));
}

static void append_numbered(const struct scene *scene)
{
    struct walrus_numbered_batch batch = {
        .producer = {.id = 7, .first_number = (uint32_t)info_of(scene->topic).next_sequence},
        .entries = lines,
        .entry_count = scene->count};
    OK(walrus_append_once(scene->topic, &batch, 0, NULL, NULL, &failure));
}

static void append_to_both(const struct scene *scene, struct walrus_topic *first, struct walrus_topic *second)
{
    const struct walrus_batch_entry entries[] = {{first, "one", 3}, {second, "two", 3}};
    OK(walrus_append_batch_topics(scene->temp->log, entries, 2, 0, NULL, &failure));
}

static void append_before_another_topic(const struct scene *scene)
{
    append_to_both(scene, scene->topic, scene->unsynced);
}

static void append_after_another_topic(const struct scene *scene)
{
    append_to_both(scene, scene->unsynced, scene->topic);
}

static void append_twice_to_one_topic(const struct scene *scene)
{
    append_to_both(scene, scene->topic, scene->topic);
}

/* Lets the flusher do what it has been asked for, and nothing more. */
static void pass_the_interval(struct temp_log *temp)
{
    struct flusher *flusher = &temp->log->flusher;
    flusher_note_interval(flusher, 1);
    EVENTUALLY(!atomic_load(&flusher->due) && other_threads_sleep());
    pthread_mutex_lock(&flusher->worker.lock);
    flusher->interval_ms = HOUR_MS;
    pthread_mutex_unlock(&flusher->worker.lock);
}

static uint64_t entries_after_a_power_cut(const struct temp_log *temp)
{
    struct temp_log after = {.options = temp->options,
                             .disk = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL)};
    temp_log_open(&after);
    struct walrus_topic *topic = NULL;
    OK(walrus_topic_open(after.log, "synced", 0, NULL, &topic, &failure));
    const uint64_t count = info_of(topic).next_sequence;
    walrus_topic_close(topic);
    temp_log_close(&after);
    memory_disk_destroy(after.disk);
    return count;
}

/* The first append starts the flusher and a block. The second finds the flusher asleep. */
static void check_kind(struct temp_log *temp, append_kind *append, size_t count)
{
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EVERY, .interval_ms = HOUR_MS};
    temp_log_open(temp);
    const struct scene scene = {temp, open_topic(temp, "synced", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT),
                                open_topic(temp, "unsynced", WALRUS_FRAMING_WRITE, WALRUS_SYNC_NONE), count};
    OK(walrus_sync(temp->log, &failure));
    for (int round = 0; round < 2; round++) {
        pass_the_interval(temp);
        append(&scene);
        const uint64_t appended = info_of(scene.topic).next_sequence;
        assert_true(entries_after_a_power_cut(temp) < appended); /* so only the flusher can save them */
        pass_the_interval(temp);
        assert_int_equal(entries_after_a_power_cut(temp), appended);
    }
    walrus_topic_close(scene.topic);
    walrus_topic_close(scene.unsynced);
    temp_log_close(temp);
}

#define KIND(name, append, count)                                                                                      \
    static void name(void **state)                                                                                     \
    {                                                                                                                  \
        check_kind(*state, append, count);                                                                             \
    }

KIND(a_small_entry_is_synced, append_small, 1)
KIND(a_large_entry_is_synced, append_large, 1)
KIND(a_batch_of_one_is_synced, append_batch, 1)
KIND(a_batch_is_synced, append_batch, 3)
KIND(a_started_entry_is_synced, append_started, 1)
KIND(a_started_batch_is_synced, append_started, 3)
KIND(an_entry_with_a_key_is_synced, append_with_keys, 1)
KIND(a_batch_with_keys_is_synced, append_with_keys, 3)
KIND(a_numbered_entry_is_synced, append_numbered, 1)
KIND(a_numbered_batch_is_synced, append_numbered, 3)
KIND(the_first_part_of_a_shared_batch_is_synced, append_before_another_topic, 1)
KIND(the_last_part_of_a_shared_batch_is_synced, append_after_another_topic, 1)
KIND(a_shared_batch_of_one_topic_is_synced, append_twice_to_one_topic, 2)

static void the_default_interval_is_200_ms(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_options defaults;
    OK(walrus_options_init(&defaults, &failure));
    assert_int_equal(defaults.sync.mode, WALRUS_SYNC_EVERY);
    temp->options.sync = defaults.sync;
    temp_log_open(temp);
    assert_int_equal(temp->log->flusher.interval_ms, 200);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_small_entry_is_synced),
        LOG_TEST(a_large_entry_is_synced),
        LOG_TEST(a_batch_of_one_is_synced),
        LOG_TEST(a_batch_is_synced),
        LOG_TEST(a_started_entry_is_synced),
        LOG_TEST(a_started_batch_is_synced),
        LOG_TEST(an_entry_with_a_key_is_synced),
        LOG_TEST(a_batch_with_keys_is_synced),
        LOG_TEST(a_numbered_entry_is_synced),
        LOG_TEST(a_numbered_batch_is_synced),
        LOG_TEST(the_first_part_of_a_shared_batch_is_synced),
        LOG_TEST(the_last_part_of_a_shared_batch_is_synced),
        LOG_TEST(a_shared_batch_of_one_topic_is_synced),
        LOG_TEST(the_default_interval_is_200_ms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
