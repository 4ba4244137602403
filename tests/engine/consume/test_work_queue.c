/* test_work_queue.c - job timeouts, delivery counts, dead letters, missed entries and their statistics. */
#include "queueing.h"
#include "../../support/short_calls.h"

static const struct walrus_queue_settings twice = {.max_deliveries = 2, .dead_letter = "dead/jobs"};

static void assert_dead_letters(struct temp_log *temp, const uint64_t *keys, size_t count)
{
    struct walrus_topic *topic = NULL;
    struct walrus_entries entries = {0};
    OK(walrus_topic_open(temp->log, twice.dead_letter, 0, NULL, &topic, &failure));
    OK(walrus_read_entries(topic, &(struct walrus_position){0}, &(struct walrus_read_limits){.max_bytes = SIZE_MAX},
                           &entries, &failure));
    assert_int_equal(entries.count, count);
    for (size_t i = 0; i < count; i++)
        assert_true(payload_is(entries.items[i].data, entries.items[i].length, keys[i]));
    assert_int_equal(info_of(topic).durable_sequence, count);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
}

static void settings_are_checked_and_stored(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_queue_settings wanted = {.job_timeout_ms = 7, .max_deliveries = 3}, got;
    temp_log_open(temp);
    FAILS(WALRUS_E_INVALID, walrus_group_set_queue(temp->log, NULL, &wanted, &failure));
    memset(wanted.dead_letter, 'x', sizeof(wanted.dead_letter));
    FAILS(WALRUS_E_NAME_TOO_LONG, walrus_group_set_queue(temp->log, NULL, &wanted, &failure));
    for (size_t i = 200; i < WALRUS_NAME_MAX; i += 200)
        wanted.dead_letter[i] = '/';
    wanted.dead_letter[WALRUS_NAME_MAX] = '\0';
    FAILS(WALRUS_E_NOT_FOUND, walrus_group_set_queue(temp->log, "g", &wanted, &failure));
    OK(walrus_group_create(temp->log, "g", NULL, &failure));
    OK(walrus_group_set_queue(temp->log, "g", &wanted, &failure));
    OK(walrus_group_set_queue(temp->log, NULL, &twice, &failure));
    /* So many changes make the next open rewrite the catalog. */
    OK(group_set_consistency(temp->log, "g", &strict, &failure));
    OK(walrus_namespace_create(temp->log, "n", NULL, &failure));
    for (unsigned i = 0; i < 1100; i++)
        OK(walrus_set_attributes(temp->log, "n", &(struct walrus_attributes){.mode = 0700 + i % 2},
                                 WALRUS_SET_ALL_ATTRIBUTES, &failure));
    uint64_t catalog_bytes = catalog_end(temp);
    for (unsigned opens = 0; opens < 2; opens++) {
        temp_log_close(temp);
        temp_log_open(temp);
        OK(walrus_group_get_queue(temp->log, "g", &got, &failure));
        assert_memory_equal(&got, &wanted, sizeof(got));
        OK(walrus_group_get_queue(temp->log, "default", &got, &failure));
        assert_memory_equal(&got, &twice, sizeof(got));
    }
    assert_true(catalog_end(temp) < catalog_bytes);
    OK(walrus_group_set_queue(temp->log, "g", &no_settings, &failure));
    temp_log_close(temp);
    temp_log_open(temp);
    OK(walrus_group_get_queue(temp->log, "g", &got, &failure));
    assert_memory_equal(&got, &no_settings, sizeof(got));
    temp_log_close(temp);
}

static void count_wake(void *wakes)
{
    atomic_fetch_add((_Atomic unsigned *)wakes, 1);
}

static void a_late_acknowledgement_fails(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    struct walrus_entries entries = {0};
    _Atomic unsigned wakes = 0;
    struct walrus_watch *watcher = watch(jobs.topic, count_wake, &wakes);
    OK(walrus_group_set_queue(temp->log, NULL, &(struct walrus_queue_settings){.job_timeout_ms = 1}, &failure));
    take_expect(jobs.cursor, 1, 0, 0, 1); /* a plain take has no timeout */
    OK(walrus_cursor_take_jobs(jobs.cursor, &one, 0, NULL, &entries, NULL, &failure));
    EVENTUALLY(wakes > 0);
    refused(jobs.cursor, 1, 1);
    struct walrus_queue_info queue = queue_of(jobs.topic);
    assert_int_equal(queue.in_flight, 1);
    assert_int_equal(queue.waiting_again, 1);
    assert_true(queue.oldest_age_ns >= 1000000);
    take_job(jobs.cursor, &no_settings, 1, 2);
    acknowledge(jobs.cursor, 0, 2);
    assert_int_equal(queue_of(jobs.topic).oldest_age_ns, 0);
    assert_int_equal(queue_of(jobs.topic).redeliveries, 1);
    walrus_entries_free(&entries);
    walrus_watch_destroy(watcher);
    close_jobs(temp, jobs);
}

static void take_all_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    REQUIRE(walrus_topic_open(temp->log, "jobs", 0, NULL, &topic, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_open(topic, NULL, NULL, &cursor, NULL) == WALRUS_OK);
    REQUIRE(walrus_cursor_take_jobs(cursor, &all, 0, &twice, &entries, NULL, NULL) == WALRUS_OK);
    REQUIRE(entries.count == *(size_t *)context);
    walrus_entries_free(&entries);
}

/* The second delivery comes alone, so the jobs taken with the poisonous one keep a delivery. */
static void a_job_that_kills_its_worker_is_put_aside(void **state)
{
    struct temp_log *temp = *state;
    close_jobs(temp, open_jobs(temp, 3));
    in_child(temp, take_all_and_die, &(size_t){3});
    in_child(temp, take_all_and_die, &(size_t){1});
    struct jobs jobs = open_jobs(temp, 0);
    assert_int_equal(take_job(jobs.cursor, &twice, 1, 2), 1);
    assert_dead_letters(temp, (uint64_t[]){0}, 1);
    assert_int_equal(durable(jobs.topic), 1);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    assert_int_equal(queue_of(jobs.topic).dead_letters, 1);
    assert_int_equal(queue_of(jobs.topic).redeliveries, 2);
    /* A rewind resets the counts and keeps the totals. */
    OK(walrus_cursor_set(jobs.cursor, 0, &failure));
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_job(jobs.cursor, &twice, 0, 1);
    take_job(jobs.cursor, &twice, 1, 1);
    assert_int_equal(queue_of(jobs.topic).dead_letters, 1);
    close_cursor(jobs.cursor);
    OK(walrus_cursor_delete(jobs.topic, NULL, &failure));
    jobs.cursor = open_cursor(jobs.topic, &strict);
    take_job(jobs.cursor, &twice, 0, 1);
    assert_int_equal(queue_of(jobs.topic).dead_letters, 0);
    close_jobs(temp, jobs);
}

static void rejecting_counts_and_releasing_does_not(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    struct walrus_node node;
    uint64_t moved = 9;
    OK(walrus_set_attributes(temp->log, "jobs", &(struct walrus_attributes){0640, 7, 8}, WALRUS_SET_ALL_ATTRIBUTES,
                             &failure));
    take_job(jobs.cursor, &twice, 0, 1);
    OK(walrus_cursor_release(jobs.cursor, 0, 1, &failure));
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    take_job(jobs.cursor, &twice, 0, 1);
    OK(walrus_cursor_reject(jobs.cursor, 0, 1, &twice, &moved, &failure));
    assert_int_equal(moved, 0);
    FAILS(WALRUS_E_NOT_FOUND, walrus_lookup(temp->log, twice.dead_letter, &node, &failure));
    take_job(jobs.cursor, &twice, 0, 2);
    take_job(jobs.cursor, &twice, 1, 1);
    OK(walrus_cursor_reject(jobs.cursor, 0, 2, &twice, &moved, &failure));
    assert_int_equal(moved, 1);
    assert_dead_letters(temp, (uint64_t[]){0}, 1);
    OK(walrus_lookup(temp->log, twice.dead_letter, &node, &failure));
    assert_memory_equal(&node.attributes, &((struct walrus_attributes){0640, 7, 8}), sizeof(node.attributes));
    take_job(jobs.cursor, &twice, 1, 2);
    close_jobs(temp, jobs);
}

static void a_move_that_fails_loses_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 2);
    struct walrus_entries entries = {0};
    struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "folder"};
    OK(walrus_namespace_create(temp->log, "folder", NULL, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_dead_letter(jobs.cursor, 0, "dead", NULL, &failure));
    take_job(jobs.cursor, &once, 0, 1);
    FAILS(WALRUS_E_INVALID, walrus_cursor_dead_letter(jobs.cursor, 0, "jobs", NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_dead_letter(jobs.cursor, 0, ".hidden", NULL, &failure));
    FAILS(WALRUS_E_NOT_TOPIC, walrus_cursor_dead_letter(jobs.cursor, 0, "folder", NULL, &failure));
    OK(walrus_cursor_reject(jobs.cursor, 0, 1, &once, NULL, &failure));
    FAILS(WALRUS_E_NOT_TOPIC, walrus_cursor_take_jobs(jobs.cursor, &one, 0, &once, &entries, NULL, &failure));
    /* A consumer of the dead-letter topic itself has no limit. */
    strcpy(once.dead_letter, "jobs");
    take_job(jobs.cursor, &once, 0, 2);
    OK(walrus_cursor_dead_letter(jobs.cursor, 0, twice.dead_letter, NULL, &failure));
    refused(jobs.cursor, 0, 1);
    assert_dead_letters(temp, (uint64_t[]){0}, 1);
    walrus_entries_free(&entries);
    close_jobs(temp, jobs);
}

static void entries_are_claimed_again_after_a_reopen(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 6);
    uint32_t deliveries = 0;
    take_job(jobs.cursor, &no_settings, 0, 1);
    OK(walrus_cursor_give_back(jobs.cursor, 0, 1, &failure));
    take_job(jobs.cursor, &no_settings, 0, 2);
    take_expect(jobs.cursor, 4, 0, 1, 4);
    acknowledge(jobs.cursor, 1, 1);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    FAILS(WALRUS_E_RANGE, walrus_cursor_claim(jobs.cursor, 0, 2, 0, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_claim(jobs.cursor, 5, UINT64_MAX, 0, &failure));
    OK(walrus_cursor_claim(jobs.cursor, 0, 1, 3600000, &failure));
    OK(walrus_cursor_claim(jobs.cursor, 4, 1, 0, &failure));
    FAILS(WALRUS_E_RANGE, walrus_cursor_claim(jobs.cursor, 4, 1, 0, &failure));
    OK(walrus_cursor_deliveries(jobs.cursor, 0, &deliveries, &failure));
    assert_int_equal(deliveries, 2);
    take_expect(jobs.cursor, 9, 0, 2, 2);
    take_expect(jobs.cursor, 9, 0, 5, 1);
    acknowledge(jobs.cursor, 2, 4);
    acknowledge(jobs.cursor, 0, 1);
    assert_int_equal(durable(jobs.topic), 6);
    close_jobs(temp, jobs);
}

static uint64_t missed(struct walrus_cursor *cursor)
{
    uint64_t count = UINT64_MAX;
    OK(walrus_cursor_missed(cursor, &count, &failure));
    return count;
}

static void an_overtaken_consumer_is_told_once(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 30);
    OK(walrus_topic_trim(jobs.topic, 1, &failure));
    read_expect(jobs.cursor, 1, 1, 1);
    assert_int_equal(missed(jobs.cursor), 0); /* the group came after the trim */
    OK(walrus_topic_trim(jobs.topic, 5, &failure));
    assert_int_equal(missed(jobs.cursor), 3);
    assert_int_equal(missed(jobs.cursor), 0);
    take_expect(jobs.cursor, 4, 0, 5, 4);
    acknowledge(jobs.cursor, 6, 2);
    close_jobs(temp, jobs);

    /* One process trims, the next only looks, and the third consumes. */
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "jobs");
    OK(walrus_topic_trim(topic, 20, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    jobs = open_jobs(temp, 0);
    assert_int_equal(queue_of(jobs.topic).missed_entries, 13);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    read_expect(jobs.cursor, 1, 20, 1);
    assert_int_equal(missed(jobs.cursor), 13);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    assert_int_equal(missed(jobs.cursor), 0);
    close_jobs(temp, jobs);
}

#define WORKERS 4u
#define JOBS 120u

struct crew {
    struct walrus_topic *topic;
    _Atomic unsigned runs[JOBS];
};

/* Every third job always fails. */
static void *work(void *argument)
{
    struct crew *crew = argument;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    REQUIRE(walrus_cursor_open(crew->topic, NULL, &strict, &cursor, NULL) == WALRUS_OK);
    for (;;) {
        REQUIRE(walrus_cursor_take_jobs(cursor, &one, 0, &twice, &entries, NULL, NULL) == WALRUS_OK);
        if (entries.count == 0)
            break;
        uint64_t job = entries.items[0].sequence;
        crew->runs[job]++;
        enum walrus_code code = job % 3 != 0   ? walrus_cursor_acknowledge(cursor, job, 1, NULL)
                                : job % 2 == 0 ? walrus_cursor_give_back(cursor, job, 1, NULL)
                                               : walrus_cursor_reject(cursor, job, 1, &twice, NULL, NULL);
        REQUIRE(code == WALRUS_OK);
    }
    walrus_entries_free(&entries);
    REQUIRE(walrus_cursor_close(cursor, NULL) == WALRUS_OK);
    return NULL;
}

static void workers_move_each_bad_job_once(void **state)
{
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, JOBS);
    struct crew crew = {.topic = jobs.topic};
    pthread_t threads[WORKERS];
    for (size_t i = 0; i < WORKERS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, work, &crew), 0);
    for (size_t i = 0; i < WORKERS; i++)
        pthread_join(threads[i], NULL);
    for (size_t job = 0; job < JOBS; job++)
        assert_int_equal(crew.runs[job], job % 3 == 0 ? 2 : 1);
    close_jobs(temp, jobs);
    jobs = open_jobs(temp, 0);
    struct walrus_topic *dead = line_topic(temp, twice.dead_letter);
    assert_int_equal(info_of(dead).next_sequence, JOBS / 3);
    assert_int_equal(queue_of(jobs.topic).dead_letters, JOBS / 3);
    assert_int_equal(durable(jobs.topic), JOBS);
    walrus_topic_close(dead);
    close_jobs(temp, jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(settings_are_checked_and_stored),          LOG_TEST(a_late_acknowledgement_fails),
        LOG_TEST(a_job_that_kills_its_worker_is_put_aside), LOG_TEST(rejecting_counts_and_releasing_does_not),
        LOG_TEST(a_move_that_fails_loses_nothing),          LOG_TEST(entries_are_claimed_again_after_a_reopen),
        LOG_TEST(an_overtaken_consumer_is_told_once),       LOG_TEST(workers_move_each_bad_job_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
