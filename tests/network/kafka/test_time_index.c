/* The search by a record's own time, against a list of all times. The topic is a model that counts what is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/kafka/server/time_index.h"
#include "network/kafka/wire/records.h"
#include "support/random.h"

#define ENTRIES_MAX 20000
#define READ_MAX 7
#define SPAN_ENTRIES 10
#define LOST (-1) /* the time of an entry that a repair has given up */

static const struct time_limits limits = {
    .span_bytes = (uint64_t)64 * SPAN_ENTRIES, .spans_max = 64, .memory_bytes = 8192};
static struct time_indexes indexes;
static struct walrus_topic_info topic;
static int64_t times[ENTRIES_MAX];
static uint64_t appended_ns[ENTRIES_MAX];
static uint64_t entries_read;
static uint64_t reads_left;

/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl*, readability-identifier-naming): the linker wants these names */
__typeof__(service_topic_info) __wrap_service_topic_info;
__typeof__(service_seek_sequence) __wrap_service_seek_sequence;
__typeof__(service_read_entries) __wrap_service_read_entries;
__typeof__(kafka_entry_time) __wrap_kafka_entry_time;

enum walrus_code __wrap_service_topic_info(struct service_topic *handle, struct walrus_topic_info *info,
                                           struct walrus_error *error)
{
    (void)handle, (void)error;
    *info = topic;
    return WALRUS_OK;
}

enum walrus_code __wrap_service_seek_sequence(struct service_topic *handle, uint64_t sequence,
                                              struct walrus_position *position, struct walrus_error *error)
{
    (void)handle, (void)error;
    assert_in_range(sequence, topic.first_sequence, topic.next_sequence);
    position->sequence = sequence;
    return WALRUS_OK;
}

enum walrus_code __wrap_service_read_entries(struct service_topic *handle, struct walrus_position *position,
                                             const struct walrus_read_limits *wanted, struct walrus_entries *entries,
                                             struct walrus_error *error)
{
    static struct walrus_entry items[READ_MAX];
    (void)handle, (void)error;
    *entries = (struct walrus_entries){.items = items};
    for (uint64_t *at = &position->sequence;
         *at < topic.next_sequence && entries->count < READ_MAX && entries->count < wanted->max_entries; ++*at) {
        if (times[*at] != LOST)
            items[entries->count++] = (struct walrus_entry){.sequence = *at, .time_ns = appended_ns[*at]};
    }
    entries_read += entries->count;
    return WALRUS_OK;
}

int64_t __wrap_kafka_entry_time(const struct walrus_entry *entry)
{
    return times[entry->sequence];
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl*, readability-identifier-naming) */

static int set_up(void **state)
{
    (void)state;
    topic = (struct walrus_topic_info){0};
    reads_left = UINT64_MAX;
    time_indexes_init(&indexes, &limits);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    time_indexes_fini(&indexes);
    assert_int_equal(indexes.bytes, 0);
    return 0;
}

static void append(int64_t time_ms)
{
    static uint64_t now_ns;
    appended_ns[topic.next_sequence] = ++now_ns;
    times[topic.next_sequence++] = time_ms;
}

static bool goes_on(void *context)
{
    (void)context;
    return reads_left-- > 0;
}

/* Returns false if the search was interrupted. */
static bool check(int64_t time_ms)
{
    struct walrus_entries entries = {0};
    struct timed_offset expected = {-1, -1};
    struct timed_offset found;
    for (uint64_t at = topic.first_sequence; at < topic.next_sequence; at++) {
        if (time_ms == TIME_INDEX_LARGEST ? times[at] > expected.time_ms : expected.offset < 0 && times[at] >= time_ms)
            expected = (struct timed_offset){(int64_t)at, times[at]};
    }
    entries_read = 0;
    enum walrus_code code =
        time_index_find(&indexes, &(struct time_search){NULL, &topic, &entries, goes_on}, time_ms, &found, NULL);
    assert_in_range(indexes.bytes, 1, limits.memory_bytes);
    if (code == WALRUS_E_TIMED_OUT)
        return false;
    assert_int_equal(code, WALRUS_OK);
    assert_int_equal(found.offset, expected.offset);
    assert_int_equal(found.time_ms, expected.time_ms);
    return true;
}

static void change_at_random(struct random_source *random)
{
    uint64_t retained = topic.next_sequence - topic.first_sequence;
    uint64_t action = random_below(random, 100);
    if (action < 50) {
        for (uint64_t count = random_below(random, 20); count > 0; count--) {
            int64_t time_ms = (int64_t)(topic.next_sequence + random_below(random, 30));
            if (random_below(random, 20) == 0)
                time_ms = (int64_t)random_below(random, topic.next_sequence + 500) - 1;
            append(action == 0 ? LOST : time_ms);
        }
    } else if (action < 60) {
        topic.first_sequence += random_below(random, retained / 16 + 1);
    } else if (action == 60 && random_below(random, 4) == 0) { /* a recovery loses the tail */
        topic.next_sequence -= random_below(random, retained / 4 + 1);
        for (uint64_t count = random_below(random, 200); count > 0; count--)
            append((int64_t)random_below(random, topic.next_sequence + 500));
    } else if (action == 61 && random_below(random, 4) == 0) { /* an undo brings entries back */
        topic.first_sequence -= random_below(random, topic.first_sequence / 8 + 1);
    }
}

static void test_random_changes(void **state)
{
    struct random_source random = {test_seed()};
    (void)state;
    print_message("seed %llu\n", (unsigned long long)random.state);
    while (topic.next_sequence < ENTRIES_MAX - 200) {
        change_at_random(&random);
        reads_left = random_below(&random, 8) == 0 ? random_below(&random, 4) : UINT64_MAX;
        uint64_t time_ms =
            topic.first_sequence + random_below(&random, topic.next_sequence - topic.first_sequence + 600);
        (void)check(random_below(&random, 4) == 0 ? TIME_INDEX_LARGEST : (int64_t)time_ms);
    }
}

static void test_each_entry_is_read_once(void **state)
{
    (void)state;
    for (int64_t time_ms = 0; time_ms < ENTRIES_MAX; time_ms++)
        append(time_ms);
    assert_true(check(100));
    assert_in_range(entries_read, 100, 100 + READ_MAX);
    for (reads_left = 100; !check(TIME_INDEX_LARGEST); reads_left = 100)
        assert_in_range(entries_read, 1, 100 * READ_MAX);
    reads_left = UINT64_MAX;
    for (int64_t time_ms = TIME_INDEX_LARGEST; time_ms < ENTRIES_MAX + 1000; time_ms += 333) {
        assert_true(check(time_ms));
        assert_in_range(entries_read, 1, 4 * ENTRIES_MAX / limits.spans_max);
        topic.first_sequence += 50;
    }
}

static void test_the_oldest_index_is_dropped(void **state)
{
    (void)state;
    for (int64_t time_ms = 0; time_ms < 500; time_ms++)
        append(time_ms);
    for (uint64_t other = 1; other < 20; other++) {
        topic.id = other;
        assert_true(check(TIME_INDEX_LARGEST));
        topic.id = 0;
        assert_true(check(TIME_INDEX_LARGEST));
        assert_int_equal(entries_read, other == 1 ? 500 : 1);
    }
    topic.id = 1;
    assert_true(check(TIME_INDEX_LARGEST));
    assert_int_equal(entries_read, 500);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(test_random_changes), TEST(test_each_entry_is_read_once),
                                       TEST(test_the_oldest_index_is_dropped)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
