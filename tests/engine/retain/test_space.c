/* test_space.c - a log gives back the disk space that holds no entries: reserved space, filled holes, the ballast.
 */
#include "temp_log.h"

#include <walrus/walrus_consume.h>

#include "base/clock.h"
#include <walrus/walrus_compress.h>
#include <walrus/walrus_metadata.h>

#include "store/files/idle_space.h"
#include "store/queue/queue_file.h"
#include "store/state/log_state.h"
#include "../../support/short_calls.h"

#define SEGMENT "segment-0000000000000001"
#define ENTRY_BYTES 30000U
#define ENTRIES 100U
#define KEPT_FROM 90U
#define HOUR_NS UINT64_C(3600000000000)
#define MOMENT_NS UINT64_C(1000000)
#define SLACK_BYTES 32768U /* a file's header, and the file system's map of it */
#define HOLE_PLACE 409600U

static struct walrus_topic *open_with_idle_time(struct temp_log *temp, uint64_t idle_ns)
{
    temp->options.block_bytes_max = 65536;
    temp_log_open(temp);
    pthread_mutex_lock(&temp->log->segments.lock);
    temp->log->segments.idle_ns = idle_ns;
    pthread_mutex_unlock(&temp->log->segments.lock);
    return line_topic(temp, "t");
}

static void close_all(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static uint64_t janitor_date(struct temp_log *temp)
{
    struct janitor *janitor = &temp->log->janitor;

    pthread_mutex_lock(&janitor->round_lock);
    pthread_mutex_lock(&janitor->worker.lock);
    uint64_t date_ns = janitor->idle_at_ns;
    pthread_mutex_unlock(&janitor->worker.lock);
    pthread_mutex_unlock(&janitor->round_lock);
    return date_ns;
}

static bool wastes_nothing(struct temp_log *temp)
{
    return file_disk_bytes(temp, SEGMENT) <= log_info_of(temp).block_bytes + SLACK_BYTES;
}

/* ---- reserved space ---- */

static void an_idle_log_gives_back_and_then_sleeps(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_with_idle_time(temp, 20 * MOMENT_NS);

    for (uint64_t round = 1; round <= 2; round++) {
        append_keyed(topic, ENTRY_BYTES, ENTRIES);
        EVENTUALLY(log_info_of(temp).reserved_bytes < 65536 && janitor_date(temp) == UINT64_MAX);
        assert_true(file_disk_bytes(temp, SEGMENT) <=
                    log_info_of(temp).block_bytes + log_info_of(temp).reserved_bytes + SLACK_BYTES);
        assert_keyed(topic, 0, round * ENTRIES);
    }
    close_all(temp, topic);
}

static void a_new_block_keeps_the_reserved_space(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_with_idle_time(temp, HOUR_NS);
    struct segment_set *segments = &temp->log->segments;

    append_keyed(topic, ENTRY_BYTES, ENTRIES);
    uint64_t first_ns = idle_space_give_back(segments, clock_monotonic_ns());
    do {
        append_keyed(topic, ENTRY_BYTES, 3);
    } while (log_info_of(temp).reserved_bytes == 0);
    uint64_t second_ns = idle_space_give_back(segments, first_ns);
    assert_in_range(second_ns, first_ns + 1, UINT64_MAX - 1);
    assert_true(log_info_of(temp).reserved_bytes > 0);
    assert_int_equal(idle_space_give_back(segments, second_ns), UINT64_MAX);
    assert_int_equal(log_info_of(temp).reserved_bytes, 0);
    close_all(temp, topic);
}

static void reserve_much(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t");

    (void)context;
    while (log_info_of(temp).reserved_bytes < 8 * (uint64_t)SLACK_BYTES)
        append_keyed(topic, ENTRY_BYTES, 1);
    walrus_topic_close(topic);
}

static void what_a_killed_log_had_reserved_goes_too(void **state)
{
    struct temp_log *temp = *state;

    NEEDS_FILES(temp, "its copy of a disk has no reserved space");
    in_child(temp, reserve_much, NULL);
    temp_log_open(temp);
    assert_int_not_equal(janitor_date(temp), UINT64_MAX);
    assert_int_equal(idle_space_give_back(&temp->log->segments, clock_monotonic_ns() + HOUR_NS), UINT64_MAX);
    assert_true(wastes_nothing(temp));
    temp_log_close(temp);
}

/* ---- filled holes ---- */

/* The closed log has a hole before its blocks and one after them. */
static void make_trimmed_log(struct temp_log *temp)
{
    struct walrus_topic *topic = open_with_idle_time(temp, HOUR_NS);

    append_keyed(topic, ENTRY_BYTES, ENTRIES);
    while (log_info_of(temp).reserved_bytes < 8 * (uint64_t)SLACK_BYTES)
        append_keyed(topic, ENTRY_BYTES, 1);
    OK(walrus_topic_trim(topic, KEPT_FROM, &failure));
    close_all(temp, topic);
}

/* Returns the file's bytes. */
static uint8_t *fill_holes(struct temp_log *temp)
{
    uint64_t size = file_size(temp, SEGMENT);
    uint8_t *bytes = malloc(size);

    file_read(temp, SEGMENT, bytes, size, 0);
    file_write(temp, SEGMENT, bytes, size, 0);
    assert_true(file_disk_bytes(temp, SEGMENT) >= size);
    return bytes;
}

static void assert_unchanged(struct temp_log *temp, uint8_t *before)
{
    uint64_t size = file_size(temp, SEGMENT);
    uint8_t *bytes = malloc(size);

    file_read(temp, SEGMENT, bytes, size, 0);
    assert_int_equal(memcmp(bytes, before, size), 0);
    free(bytes);
    free(before);
}

static void an_open_frees_filled_holes_but_no_remains(void **state)
{
    struct temp_log *temp = *state;

    NEEDS_FILES(temp, "it does not tell what a file takes");
    make_trimmed_log(temp);
    file_write(temp, SEGMENT, "x", 1, HOLE_PLACE + 4095);
    for (int has_mark = 1; has_mark >= 0; has_mark--) {
        uint8_t *before = fill_holes(temp);

        if (!has_mark)
            file_remove(temp, "mark");
        temp_log_open(temp);
        uint64_t block_bytes = log_info_of(temp).block_bytes;
        if (has_mark) {
            assert_true(wastes_nothing(temp));
            assert_int_equal(log_info_of(temp).recovery_walked_bytes, 0);
        }
        temp_log_close(temp);
        assert_in_range(file_disk_bytes(temp, SEGMENT), block_bytes, block_bytes + SLACK_BYTES);
        assert_unchanged(temp, before);
    }
}

static void a_reader_frees_filled_holes_only_with_its_first_change(void **state)
{
    struct temp_log *temp = *state;

    NEEDS_FILES(temp, "it does not tell what a file takes");
    make_trimmed_log(temp);
    uint8_t *before = fill_holes(temp);
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    assert_false(wastes_nothing(temp));
    walrus_topic_close(line_topic(temp, "new"));
    assert_true(wastes_nothing(temp));
    temp_log_close(temp);
    assert_unchanged(temp, before);
}

/* ---- the ballast ---- */

static void a_small_log_keeps_the_room_only_for_consumers(void **state)
{
    struct temp_log *temp = *state;

    for (int has_consumer = 0; has_consumer <= 1; has_consumer++) {
        struct walrus_topic *topic = open_with_idle_time(temp, HOUR_NS);

        append_keyed(topic, ENTRY_BYTES, ENTRIES);
        close_all(temp, topic);
        assert_true(file_exists(temp, BALLAST_NAME));
        topic = open_with_idle_time(temp, HOUR_NS);
        if (has_consumer) {
            struct walrus_cursor *cursor = NULL;

            OK(walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
            OK(walrus_cursor_set(cursor, ENTRIES + 1, &failure));
            OK(walrus_cursor_close(cursor, &failure));
        }
        OK(walrus_topic_trim(topic, info_of(topic).next_sequence - 1, &failure));
        close_all(temp, topic);
        assert_int_equal(file_exists(temp, BALLAST_NAME), has_consumer);
        temp_log_open(temp);
        assert_int_equal(file_exists(temp, BALLAST_NAME), has_consumer);
        temp_log_close(temp);
    }
}

static bool keeps_room_after_packing(struct temp_log *temp, const struct walrus_field *field)
{
    static const char text[20000] = "a line that shrinks";
    const struct walrus_slice entry = {text, sizeof(text)};
    uint8_t bytes[64];
    struct walrus_slice metadata = {bytes, 0};
    struct walrus_packing packing = {0};
    struct walrus_topic *topic = open_with_idle_time(temp, HOUR_NS);

    OK(walrus_compression_set(temp->log, true, &failure));
    OK(walrus_metadata_add(bytes, sizeof(bytes), &metadata.length, field, &failure));
    OK(append_topics_with_metadata(temp->log, &(struct walrus_batch_entry){topic, entry.data, entry.length}, &metadata,
                                   1, 0, NULL, &failure));
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    assert_true(file_exists(temp, BALLAST_NAME));
    close_all(temp, topic);
    return file_exists(temp, BALLAST_NAME);
}

static const struct walrus_field producer_time = {.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = 1};

static void a_small_packed_log_keeps_the_room_for_a_key(void **state)
{
    assert_false(keeps_room_after_packing(*state, &producer_time));
    assert_true(keeps_room_after_packing(*state, &(struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {"k", 1}}));
    assert_true(keeps_room_after_packing(*state, &producer_time));
}

static void a_small_packed_log_keeps_the_room_for_a_due_time(void **state)
{
    const struct walrus_field due = {.kind = WALRUS_FIELD_HEADER,
                                     .name = {WALRUS_NOT_BEFORE, strlen(WALRUS_NOT_BEFORE)},
                                     .value = {"@1769860800", 11}};

    assert_true(keeps_room_after_packing(*state, &due));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(an_idle_log_gives_back_and_then_sleeps),
        LOG_TEST(a_new_block_keeps_the_reserved_space),
        LOG_TEST(what_a_killed_log_had_reserved_goes_too),
        LOG_TEST(an_open_frees_filled_holes_but_no_remains),
        LOG_TEST(a_reader_frees_filled_holes_only_with_its_first_change),
        LOG_TEST(a_small_log_keeps_the_room_only_for_consumers),
        LOG_TEST(a_small_packed_log_keeps_the_room_for_a_key),
        LOG_TEST(a_small_packed_log_keeps_the_room_for_a_due_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
