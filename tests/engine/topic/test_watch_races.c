/* test_watch_races.c - waiting for a topic to grow while others append, make watches and end them: nothing is lost. */
#include "temp_log.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "store/topic/topic.h"

/* ---- nothing is lost ---- */

enum { RACE_ENTRIES = 4000, RACE_WRITERS = 3 };

struct race {
    struct walrus_topic *topic;
    uint64_t entries; /* of each writer */
};

static void *write_one_by_one(void *argument)
{
    struct race *race = argument;
    struct walrus_error error;
    const struct walrus_slice pair[2] = {{"a", 1}, {"b", 1}};
    for (uint64_t i = 0; i < race->entries;) {
        if (i % 16 == 0) {
            REQUIRE(walrus_append_batch(race->topic, pair, 2, 0, NULL, &error) == WALRUS_OK);
            i += 2;
        } else {
            REQUIRE(walrus_append(race->topic, "x", 1, 0, NULL, &error) == WALRUS_OK);
            i++;
        }
        if (i % 64 == 0)
            usleep(50); /* lets the reader come to the end and wait */
    }
    return NULL;
}

static void post(void *context)
{
    sem_post(context);
}

/* Reads to the end and waits, without any time-out: a single lost wake-up and it never returns. With `renew`, it waits
 * on a watch made anew each time. */
static void follow(struct walrus_topic *topic, uint64_t total, bool renew)
{
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = 4096};
    sem_t woken;
    sem_init(&woken, 0, 0);
    struct walrus_watch *made = renew ? NULL : watch(topic, post, &woken);
    uint64_t got = 0;
    while (got < total) {
        if (renew)
            made = watch(topic, post, &woken);
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        if (entries.count == 0)
            sem_wait(&woken);
        got += entries.count;
        if (renew) {
            walrus_watch_destroy(made);
            while (sem_trywait(&woken) == 0)
                ;
        }
    }
    if (!renew)
        walrus_watch_destroy(made);
    assert_int_equal(got, total);
    walrus_entries_free(&entries);
    sem_destroy(&woken);
}

static void race_with(struct temp_log *temp, enum walrus_sync_mode sync, uint64_t entries_each, bool renew)
{
    pthread_t threads[RACE_WRITERS];
    temp_log_open(temp);
    struct walrus_topic *topic = open_topic(temp, renew ? "renewed" : "kept", WALRUS_FRAMING_LINE, sync);
    struct race race = {.topic = topic, .entries = entries_each};
    for (size_t i = 0; i < RACE_WRITERS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, write_one_by_one, &race), 0);
    follow(topic, RACE_WRITERS * entries_each, renew);
    for (size_t i = 0; i < RACE_WRITERS; i++)
        pthread_join(threads[i], NULL);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void no_wake_up_is_lost(void **state)
{
    race_with(*state, WALRUS_SYNC_NONE, RACE_ENTRIES, false);
    race_with(*state, WALRUS_SYNC_NONE, RACE_ENTRIES, true);
}

static void no_wake_up_of_a_synced_topic_is_lost(void **state)
{
    race_with(*state, WALRUS_SYNC_EACH, 160, false);
    race_with(*state, WALRUS_SYNC_EACH, 160, true);
}

/* Two answer each other, each waiting for the other's entry: whoever begins to wait does so while the entry comes. */
enum { PING_PONG_ROUNDS = 20000 };

struct ping_pong {
    struct walrus_topic *mine, *other;
    bool begins;
};

static void *answer_each(void *argument)
{
    struct ping_pong *side = argument;
    struct walrus_error error;
    for (uint64_t i = 0; i < PING_PONG_ROUNDS; i++) {
        if (side->begins)
            REQUIRE(walrus_append(side->mine, "x", 1, 0, NULL, &error) == WALRUS_OK);
        REQUIRE(walrus_topic_wait(side->other, i, UINT32_MAX, &error) == WALRUS_OK);
        if (!side->begins)
            REQUIRE(walrus_append(side->mine, "x", 1, 0, NULL, &error) == WALRUS_OK);
    }
    return NULL;
}

static void waiting_loses_nothing(void **state)
{
    struct temp_log *temp = *state;
    pthread_t threads[2];
    temp_log_open(temp);
    struct walrus_topic *ping = line_topic(temp, "ping"), *pong = line_topic(temp, "pong");
    struct ping_pong sides[2] = {{ping, pong, true}, {pong, ping, false}};
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, answer_each, &sides[i]), 0);
    for (size_t i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    walrus_topic_close(ping);
    walrus_topic_close(pong);
    temp_log_close(temp);
}

struct churn {
    struct walrus_topic *topic;
    _Atomic bool stop;
    uint64_t seed;
};

struct counted {
    _Atomic bool alive;
    _Atomic uint64_t calls;
};

static void count_call(void *context)
{
    struct counted *counted = context;
    REQUIRE(atomic_load(&counted->alive));
    atomic_fetch_add(&counted->calls, 1);
}

static void *make_and_destroy(void *argument)
{
    enum { SLOTS = 16 };
    struct churn *churn = argument;
    struct walrus_watch *watches[SLOTS] = {NULL};
    struct counted counted[SLOTS] = {0};
    struct walrus_error error;
    uint64_t random = churn->seed;
    while (!atomic_load(&churn->stop)) {
        size_t i = random_next(&random) % SLOTS;
        if (watches[i]) {
            walrus_watch_destroy(watches[i]);
            atomic_store(&counted[i].alive, false);
            watches[i] = NULL;
        } else {
            atomic_store(&counted[i].alive, true);
            REQUIRE(walrus_watch_create(churn->topic, count_call, &counted[i], &watches[i], &error) == WALRUS_OK);
        }
        if (random_next(&random) % 8 == 0)
            REQUIRE(walrus_topic_wait(churn->topic, UINT64_MAX, 1, &error) == WALRUS_E_TIMED_OUT);
    }
    for (size_t i = 0; i < SLOTS; i++)
        walrus_watch_destroy(watches[i]);
    return NULL;
}

static void watches_come_and_go_beside_appends(void **state)
{
    struct temp_log *temp = *state;
    struct churn churn[3];
    pthread_t threads[3], writers[RACE_WRITERS];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "a");
    struct race race = {.topic = topic, .entries = RACE_ENTRIES};
    uint64_t seed = random_seed("watches_come_and_go_beside_appends");
    for (size_t i = 0; i < 3; i++) {
        churn[i] = (struct churn){.topic = topic, .seed = seed + i};
        assert_int_equal(pthread_create(&threads[i], NULL, make_and_destroy, &churn[i]), 0);
    }
    for (size_t i = 0; i < RACE_WRITERS; i++)
        assert_int_equal(pthread_create(&writers[i], NULL, write_one_by_one, &race), 0);
    for (size_t i = 0; i < RACE_WRITERS; i++)
        pthread_join(writers[i], NULL);
    for (size_t i = 0; i < 3; i++) {
        atomic_store(&churn[i].stop, true);
        pthread_join(threads[i], NULL);
    }
    assert_int_equal(topic->references, 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(no_wake_up_is_lost),
        LOG_TEST(no_wake_up_of_a_synced_topic_is_lost),
        LOG_TEST(waiting_loses_nothing),
        LOG_TEST(watches_come_and_go_beside_appends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
