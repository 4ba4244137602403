/*
 * test_overtaken.c - seeks and reads whose entries are freed in the middle of the call: a trim comes before the first
 * time that the call locks the topic, before the second, and so on. The answer is right, or WALRUS_E_RANGE.
 */
#include "temp_log.h"

#include <pthread.h>

#include "store/log/log.h"

#define ENTRY_BYTES 999u /* three to a block */
#define LINE_BYTES ((uint64_t)ENTRY_BYTES + 1)
#define WANTED 10u
#define TRIMMED_TO 30u

static _Thread_local struct {
    struct walrus_topic *topic; /* NULL once it is trimmed */
    unsigned locks_left;
} trap;

int __real_pthread_mutex_lock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);

int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    struct walrus_topic *topic = trap.topic;
    if (topic && mutex == &topic->lock && trap.locks_left-- == 0) {
        trap.topic = NULL;
        OK(walrus_topic_trim(topic, TRIMMED_TO, &failure));
    }
    return __real_pthread_mutex_lock(mutex);
}

/* `call` compares what it gets. */
static void overtake_everywhere(struct temp_log *temp, enum walrus_code (*call)(struct walrus_topic *topic))
{
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    unsigned locks = 0;
    for (bool trimmed = true; trimmed; locks++) {
        char name[16];
        snprintf(name, sizeof name, "t%u", locks);
        struct walrus_topic *topic = line_topic(temp, name);
        append_keyed(topic, ENTRY_BYTES, 40);
        trap.locks_left = locks;
        trap.topic = topic;
        enum walrus_code code = call(topic);
        trimmed = trap.topic == NULL;
        trap.topic = NULL;
        if (!trimmed || code != WALRUS_E_RANGE)
            OK(code);
        walrus_topic_close(topic);
    }
    assert_true(locks > 2); /* else no trim came in between */
    temp_log_close(temp);
}

static enum walrus_code is_at_wanted(enum walrus_code code, const struct walrus_position *position)
{
    if (code == WALRUS_OK) {
        assert_int_equal(position->sequence, WANTED);
        assert_int_equal(position->offset, WANTED * LINE_BYTES);
    }
    return code;
}

static enum walrus_code seek_sequence(struct walrus_topic *topic)
{
    struct walrus_position position = {0};
    return is_at_wanted(walrus_seek_sequence(topic, WANTED, &position, &failure), &position);
}

static enum walrus_code seek_offset(struct walrus_topic *topic)
{
    struct walrus_position position = {0};
    return is_at_wanted(walrus_seek_offset(topic, WANTED * LINE_BYTES + 5, &position, &failure), &position);
}

/* An entry that is older than was asked for is never the answer, be it freed or not. */
static enum walrus_code seek_time(struct walrus_topic *topic)
{
    struct walrus_position position = {.sequence = WANTED};
    struct walrus_entries entries = {0};
    trap.topic = NULL;
    OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &entries, &failure));
    uint64_t time_ns = entries.items[0].time_ns + 1;
    walrus_entries_free(&entries);
    trap.topic = topic;
    OK(walrus_seek_time(topic, time_ns, &position, &failure));
    assert_true(position.sequence > WANTED);
    assert_int_equal(position.offset, position.sequence * LINE_BYTES);
    return WALRUS_OK;
}

static void assert_payload(const void *data, uint64_t sequence)
{
    uint8_t wanted[ENTRY_BYTES];
    payload_fill(wanted, sizeof wanted, sequence);
    assert_memory_equal(data, wanted, sizeof wanted);
}

static enum walrus_code read_entries(struct walrus_topic *topic)
{
    struct walrus_position position = {.sequence = WANTED};
    struct walrus_entries entries = {0};
    const struct walrus_read_limits limits = {.max_bytes = 12 * LINE_BYTES};
    enum walrus_code code = walrus_read_entries(topic, &position, &limits, &entries, &failure);
    assert_int_equal(entries.count > 0, code == WALRUS_OK);
    for (size_t i = 0; i < entries.count; i++) {
        assert_int_equal(entries.items[i].offset, (WANTED + i) * LINE_BYTES);
        assert_payload(entries.items[i].data, WANTED + i);
    }
    assert_int_equal(position.sequence, WANTED + entries.count);
    walrus_entries_free(&entries);
    return code;
}

static enum walrus_code read_stream(struct walrus_topic *topic)
{
    struct walrus_position position = {0};
    uint8_t bytes[12 * LINE_BYTES];
    size_t got = 0;
    enum walrus_code code =
        walrus_read_stream(topic, &position, WANTED * LINE_BYTES, bytes, sizeof bytes, &got, &failure);
    assert_int_equal(got > 0, code == WALRUS_OK); /* no bytes would be the end of the topic */
    assert_int_equal(got % LINE_BYTES, 0);
    for (size_t i = 0; i < got / LINE_BYTES; i++)
        assert_payload(bytes + i * LINE_BYTES, WANTED + i);
    return code;
}

static void a_seek_by_sequence(void **state)
{
    overtake_everywhere(*state, seek_sequence);
}

static void a_seek_by_offset(void **state)
{
    overtake_everywhere(*state, seek_offset);
}

static void a_seek_by_time(void **state)
{
    overtake_everywhere(*state, seek_time);
}

static void a_read_of_entries(void **state)
{
    overtake_everywhere(*state, read_entries);
}

static void a_read_of_the_stream(void **state)
{
    overtake_everywhere(*state, read_stream);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_seek_by_sequence), LOG_TEST(a_seek_by_offset),     LOG_TEST(a_seek_by_time),
        LOG_TEST(a_read_of_entries),  LOG_TEST(a_read_of_the_stream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
