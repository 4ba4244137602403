/* Races of two couriers that forward the results of jobs from shard 1 to 2. Each must arrive once, in order. */
#include <string.h>

#include "races_letters.h"
#include "network/cluster/shards/letters.h"

#define LISTS "ab ab c def a g hi ab j k lm"

/* Each word of `lists` is the results of one job. */
static void finish_jobs(struct lagging_node *node, const char *lists)
{
    struct service_topic *jobs = NULL;
    struct service_cursor *cursor = NULL;
    struct walrus_entries taken = {0};
    struct walrus_result results[sizeof LISTS];
    OK(service_topic_open(node->router, "jobs", 0, NULL, &jobs, &error));
    OK(service_cursor_open(jobs, NULL, NULL, &cursor, &error));
    for (size_t count = 0; (count = strcspn(lists, " ")) > 0; lists += count + (lists[count] == ' ')) {
        for (size_t i = 0; i < count; i++)
            results[i] = (struct walrus_result){"done", {lists + i, 1}};
        append_letters(jobs, "j");
        OK(service_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &taken, &error));
        const struct walrus_run run = {taken.items[0].sequence, taken.items[0].sequence + 1};
        OK(service_cursor_finish(cursor, &run, 1, results, count, &error));
    }
    OK(service_cursor_close(cursor, &error));
    walrus_entries_free(&taken);
    service_topic_close(jobs);
}

static void create_stage(uint32_t unique_ms)
{
    is_set_back = false;
    create_private_jobs();
    OK(service_topic_create(near->router, "done", 0,
                            &(struct topic_template){.attributes.mode = 0644, .rules.unique_ms = unique_ms}, &error));
}

static const char *wanted_results;

static void set_up_results(void)
{
    create_stage(0);
    finish_jobs(near, LISTS);
    wanted_results = "ababcdefaghiabjklm";
}

static void set_up_unique_results(void)
{
    create_stage(HOUR_MS);
    finish_jobs(near, LISTS);
    wanted_results = "abcdefghijklm";
}

static void judge_results(void)
{
    forward_all(far);
    assert_string_equal(read_letters(far->router, "done"), wanted_results);
    assert_int_equal(letters_backlog(copy_of(far, 1)).count, 0);
}

void test_each_result_arrives_once(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_results, forward_all, forward_all, judge_results});
    race_run((struct race){MISHAP_PAUSE, set_up_results, forward_all, forward_without_last_trim, judge_results});
    race_run((struct race){MISHAP_PAUSE, set_up_unique_results, forward_all, forward_without_last_trim, judge_results});
}

/* The source forgets the `lost` lists after they have arrived, and gives their numbers to the `later` ones. */
static void recover_results(uint32_t unique_ms, const char *lost, const char *later, const char *wanted)
{
    (void)lagging_open(NULL);
    create_stage(unique_ms);
    finish_jobs(near, "a");
    forward_all(near);
    finish_jobs(far, lost);
    forward_all(far);

    lagging_set_back(1);
    is_set_back = true;
    finish_jobs(near, later);
    forward_all(near);
    assert_string_equal(read_letters(near->router, "done"), wanted);
    assert_int_equal(letters_backlog(copy_of(near, 1)).count, 0);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_results_outlast_a_recovery_of_their_shard(void **state)
{
    (void)state;
    recover_results(0, "XY", "bc d", "aXYbcd");
    recover_results(0, "X", "bc d", "aXbcd");
    recover_results(0, "U V W X Y Z", "b c", "aUVWXYZbc");
    recover_results(0, "bc", "bc d", "abcd"); /* a job that runs again has the same results */
}

void test_results_that_begin_like_lost_ones_arrive(void **state)
{
    (void)state;
    recover_results(0, "hX", "hb c", "ahXhbc");
}

/* The target's receipt for the lost list names no entry, because that list had a repeat. */
void test_results_for_a_unique_topic_outlast_a_recovery(void **state)
{
    (void)state;
    recover_results(HOUR_MS, "aX", "bc da a", "aXbcd");
}

void test_results_create_no_topic(void **state)
{
    (void)state;
    create_stage(0);
    finish_jobs(near, "ab");
    OK(service_topic_delete(near->router, "done", &error));
    lead(near, 1);
    assert_false(has_name(near->router, "done"));
    assert_true(put_letter(near, "done", '0'));
    forward_all(near);
    assert_string_equal(read_letters(near->router, "done"), "0ab");
}
