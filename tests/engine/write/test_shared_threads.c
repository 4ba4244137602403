/*
 * test_shared_threads.c - batches over several topics beside readers and other writers: all parts or none are seen; and
 * the option to fail rather than wait for a batch.
 */
#include "several_topics.h"

#include <pthread.h>

/* ---- visibility ---- */

struct looker {
    struct several *several;
    _Atomic bool stop;
    uint64_t looks;
};

/* Every batch has one entry for each topic: whoever sees n in one finds at least n in those he looks at later. */
static void *look_for_parts(void *argument)
{
    struct looker *looker = argument;
    do { /* at least once: the writers may be done before this thread has begun */
        for (size_t first = 0; first < looker->several->count; first++) {
            struct walrus_topic_info info;
            struct walrus_error error;
            REQUIRE(walrus_topic_info(looker->several->topics[first], &info, &error) == WALRUS_OK);
            uint64_t seen = info.next_sequence;
            for (size_t i = 1; i < looker->several->count; i++) {
                size_t next = (first + i) % looker->several->count;
                REQUIRE(walrus_topic_info(looker->several->topics[next], &info, &error) == WALRUS_OK);
                REQUIRE(info.next_sequence >= seen);
                seen = info.next_sequence;
            }
            looker->looks++;
        }
    } while (!atomic_load(&looker->stop));
    return NULL;
}

/* How many entries that are parts of a batch ("part") readers see in a topic. */
static uint64_t count_parts(struct walrus_topic *topic, struct walrus_entries *entries)
{
    struct walrus_position position = {0};
    struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_error error;
    uint64_t count = 0;
    do {
        REQUIRE(walrus_read_entries(topic, &position, &limits, entries, &error) == WALRUS_OK);
        for (size_t i = 0; i < entries->count; i++)
            count += entries->items[i].length == 4;
    } while (entries->count > 0);
    return count;
}

/* As above where other entries stand between. */
static void *look_for_parts_among_others(void *argument)
{
    struct looker *looker = argument;
    struct walrus_entries entries = {0};
    size_t first = 0;
    do {
        uint64_t seen = 0;
        for (size_t i = 0; i < looker->several->count; i++) {
            uint64_t count = count_parts(looker->several->topics[(first + i) % looker->several->count], &entries);
            REQUIRE(count >= seen);
            seen = count;
        }
        looker->looks++;
        first++;
    } while (!atomic_load(&looker->stop));
    walrus_entries_free(&entries);
    return NULL;
}

struct appender {
    struct temp_log *temp;
    struct several *several;
    uint32_t first; /* where its order of topics begins */
    uint32_t calls;
    unsigned flags;
};

/* In an order of topics that differs from thread to thread. */
static void *append_rounds(void *argument)
{
    struct appender *appender = argument;
    size_t count = appender->several->count;
    for (uint32_t call = 0; call < appender->calls; call++) {
        struct walrus_batch_entry entries[TOPICS_MAX];
        struct walrus_error error;
        for (size_t i = 0; i < count; i++) {
            size_t topic = appender->first % 2 ? (appender->first + i) % count : (appender->first + count - i) % count;
            entries[i] = (struct walrus_batch_entry){appender->several->topics[topic], "part", 4};
        }
        REQUIRE(walrus_append_batch_topics(appender->temp->log, entries, count, appender->flags, NULL, &error) ==
                WALRUS_OK);
    }
    return NULL;
}

static void run_crowd(struct temp_log *temp, enum walrus_sync_mode mode, unsigned flags, uint32_t calls)
{
    struct several several = {0};
    pthread_t appenders[6], lookers[2];
    struct appender works[6];
    temp->options.sync = (struct walrus_sync_policy){.mode = mode};
    temp_log_open(temp);
    open_several(temp, &several, 5);
    struct looker looks[2] = {{.several = &several}, {.several = &several}};
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&lookers[i], NULL, look_for_parts, &looks[i]), 0);
    for (uint32_t i = 0; i < 6; i++) {
        works[i] = (struct appender){temp, &several, i, calls, flags};
        assert_int_equal(pthread_create(&appenders[i], NULL, append_rounds, &works[i]), 0);
    }
    for (int i = 0; i < 6; i++)
        pthread_join(appenders[i], NULL);
    for (int i = 0; i < 2; i++) {
        atomic_store(&looks[i].stop, true);
        pthread_join(lookers[i], NULL);
        assert_true(looks[i].looks > 0);
    }
    for (size_t i = 0; i < 5; i++)
        assert_int_equal(info_of(several.topics[i]).next_sequence, 6 * calls);
    close_several(&several);
    temp_log_close(temp);
}

static void threads_with_opposite_orders_neither_hang_nor_show_halves(void **state)
{
    run_crowd(*state, WALRUS_SYNC_NONE, 0, 150);
}

static void nor_when_they_wait_for_syncs(void **state)
{
    run_crowd(*state, WALRUS_SYNC_EACH, 0, 40);
}

struct single {
    struct walrus_topic *topic;
    uint32_t calls;
    unsigned flags;
};

static void *append_singles(void *argument)
{
    struct single *single = argument;
    for (uint32_t call = 0; call < single->calls; call++) {
        struct walrus_receipt receipt;
        struct walrus_topic_info info;
        struct walrus_error error;
        REQUIRE(walrus_append(single->topic, "one", 3, single->flags, &receipt, &error) == WALRUS_OK);
        /* What was acknowledged is there to see, whatever stands before it. */
        REQUIRE(walrus_topic_info(single->topic, &info, &error) == WALRUS_OK);
        REQUIRE(info.next_sequence > receipt.sequence);
    }
    return NULL;
}

/* Single appends of each kind behind batches that wait for their sync: they must show no part too soon. */
static void single_appends_between_show_no_halves(void **state)
{
    struct temp_log *temp = *state;
    struct several several = {.count = 3};
    static const enum walrus_sync_mode modes[] = {WALRUS_SYNC_NONE, WALRUS_SYNC_EACH, WALRUS_SYNC_NONE};
    pthread_t threads[6];
    struct looker looker = {.several = &several};
    temp_log_open(temp);
    for (size_t i = 0; i < 3; i++) {
        char name[] = {'t', (char)('0' + i), '\0'};
        several.topics[i] = open_topic(temp, name, WALRUS_FRAMING_LINE, modes[i]);
    }
    /* Batches over all, from two threads, and single appends to each. */
    struct appender batches[2] = {{temp, &several, 0, 60, 0}, {temp, &several, 1, 60, 0}};
    struct single singles[3] = {
        {several.topics[0], 150, 0}, {several.topics[1], 60, 0}, {several.topics[2], 60, WALRUS_DURABLE}};
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, append_rounds, &batches[i]), 0);
    for (int i = 0; i < 3; i++)
        assert_int_equal(pthread_create(&threads[2 + i], NULL, append_singles, &singles[i]), 0);
    assert_int_equal(pthread_create(&threads[5], NULL, look_for_parts_among_others, &looker), 0);
    for (int i = 0; i < 5; i++)
        pthread_join(threads[i], NULL);
    atomic_store(&looker.stop, true);
    pthread_join(threads[5], NULL);
    assert_true(looker.looks > 0);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(info_of(several.topics[i]).next_sequence, 120 + singles[i].calls);
    close_several(&several);
    temp_log_close(temp);
}

/* ---- fail fast ---- */

struct slow_batch {
    struct temp_log *temp;
    struct walrus_topic *topic;
    size_t length;
    _Atomic bool done;
};

static void *append_slowly(void *argument)
{
    struct slow_batch *slow = argument;
    uint8_t *data = calloc(1, slow->length);
    struct walrus_slice slices[400];
    struct walrus_error error;
    for (size_t i = 0; i < 400; i++)
        slices[i] = (struct walrus_slice){data, slow->length};
    enum walrus_code code;
    do
        code = walrus_append_batch(slow->topic, slices, 400, 0, NULL, &error);
    while (code == WALRUS_E_WOULD_BLOCK);
    REQUIRE(code == WALRUS_OK);
    free(data);
    atomic_store(&slow->done, true);
    return NULL;
}

/* A batch of many megabytes runs; what meets it is told so, or waits, as the option says. */
static void meet_a_batch(struct temp_log *temp, bool fail_fast)
{
    pthread_t thread;
    uint32_t denied = 0, written = 0, rounds = 0;
    temp->options.fail_fast = fail_fast;
    temp_log_open(temp);
    struct several several = {0};
    open_several(temp, &several, 2);
    /* Until one was met, or for long enough. */
    while ((fail_fast ? denied == 0 : rounds < 3) && rounds++ < 40) {
        struct slow_batch slow = {.temp = temp, .topic = several.topics[0], .length = 100000};
        assert_int_equal(pthread_create(&thread, NULL, append_slowly, &slow), 0);
        while (!atomic_load(&slow.done)) {
            enum walrus_code code = walrus_append(several.topics[0], "x", 1, 0, NULL, &failure);
            assert_true(code == WALRUS_OK || (code == WALRUS_E_WOULD_BLOCK && fail_fast));
            written += code == WALRUS_OK;
            denied += code == WALRUS_E_WOULD_BLOCK;
            struct walrus_batch_entry entries[] = {{several.topics[1], "y", 1}, {several.topics[0], "z", 1}};
            code = walrus_append_batch_topics(temp->log, entries, 2, 0, NULL, &failure);
            assert_true(code == WALRUS_OK || (code == WALRUS_E_WOULD_BLOCK && fail_fast));
            written += code == WALRUS_OK;
            several.next[1] += code == WALRUS_OK;
        }
        pthread_join(thread, NULL);
    }
    assert_true(fail_fast ? denied > 0 : denied == 0);
    assert_int_equal(info_of(several.topics[0]).next_sequence, 400 * rounds + written);
    assert_int_equal(info_of(several.topics[1]).next_sequence, several.next[1]);
    close_several(&several);
    temp_log_close(temp);
}

static void with_the_option_an_append_fails_rather_than_wait_for_a_batch(void **state)
{
    meet_a_batch(*state, true);
}

static void without_it_it_waits(void **state)
{
    meet_a_batch(*state, false);
}

/* With the option, too, appends that meet appends only wait. */
static void appends_wait_for_appends(void **state)
{
    struct temp_log *temp = *state;
    pthread_t threads[4];
    temp->options.fail_fast = true;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct single single = {topic, 2000, 0};
    for (int i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, append_singles, &single), 0);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(info_of(topic).next_sequence, 8000);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(threads_with_opposite_orders_neither_hang_nor_show_halves),
        LOG_TEST(nor_when_they_wait_for_syncs),
        LOG_TEST(single_appends_between_show_no_halves),
        LOG_TEST(with_the_option_an_append_fails_rather_than_wait_for_a_batch),
        LOG_TEST(without_it_it_waits),
        LOG_TEST(appends_wait_for_appends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
