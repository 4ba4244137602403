/* Races of two couriers that forward dead letters from shard 1 to shard 2. Each must arrive once, and in order. */
#include <stdio.h>
#include <string.h>

#include "races.h"
#include "service/cluster/shards/letters.h"

#define JOBS "abcdefghijk" /* more than twice what a target remembers of a producer */
#define ROUNDS_MAX 20
#define DAY_NS (UINT64_C(86400) * 1000 * 1000 * 1000)

static bool is_set_back;

struct courier {
    struct lagging_node *node;
    struct letter_line line;
};

static enum walrus_code was_set_back(void *context, bool *answer, struct walrus_error *cause)
{
    (void)context, (void)cause;
    *answer = is_set_back;
    return WALRUS_OK;
}

static void forward(struct service_topic *transit, const struct walrus_topic_info *info, void *context)
{
    struct courier *courier = context;
    struct walrus_error ignored;
    (void)info;
    (void)letters_forward(transit, (struct letter_source){was_set_back}, courier->node->router, &courier->line,
                          &ignored);
}

/* A new leader has applied all that was committed. */
static void lead(struct lagging_node *node, unsigned rounds)
{
    struct courier courier = {node};
    (void)service_barrier(copy_of(node, 1), BARRIER_STRICT, NULL);
    for (unsigned round = 0; round < rounds && letters_backlog(copy_of(node, 1)).count > 0; round++)
        letters_walk(copy_of(node, 1), forward, &courier);
}

static void forward_all(struct lagging_node *node)
{
    lead(node, ROUNDS_MAX);
}

static void fail_jobs(struct lagging_node *node, const char *letters)
{
    const struct walrus_queue_settings queue = {.max_deliveries = 1, .dead_letter = "dead"};
    const struct walrus_read_limits limits = {.max_bytes = 1 << 16};
    struct service_topic *jobs = NULL;
    struct service_cursor *cursor = NULL;
    struct walrus_entries taken = {0};
    OK(service_topic_open(node->router, "jobs", WALRUS_CREATE, NULL, &jobs, &error));
    append_letters(jobs, letters);

    OK(service_cursor_open(jobs, NULL, NULL, &cursor, &error));
    OK(service_cursor_take_jobs(cursor, &limits, 0, &queue, &taken, NULL, &error));
    assert_int_equal(taken.count, strlen(letters));
    OK(service_cursor_reject(cursor, taken.items[0].sequence, taken.count, &queue, NULL, &error));
    OK(service_cursor_close(cursor, &error));
    walrus_entries_free(&taken);
    service_topic_close(jobs);
}

static void set_up_letters(void)
{
    is_set_back = false;
    fail_jobs(near, JOBS);
    lagging_choose_shard(near, 2);
    assert_int_equal(letters_backlog(copy_of(near, 1)).count, strlen(JOBS));
}

static void judge_letters(void)
{
    forward_all(far);
    assert_string_equal(read_letters(far->router, "dead"), JOBS);
    assert_int_equal(letters_backlog(copy_of(far, 1)).count, 0);
}

static void forward_without_last_trim(struct lagging_node *node)
{
    lead(node, 2);
    node->copies[1].loses_trims = true;
    lead(node, 1);
    node->copies[1].loses_trims = false;
}

void test_each_letter_arrives_once(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_letters, forward_all, forward_all, judge_letters});
    race_run((struct race){MISHAP_PAUSE, set_up_letters, forward_all, forward_without_last_trim, judge_letters});
}

/* ---- the target has forgotten the producer ---- */

static void set_up_old_letters(void)
{
    lagging_age_ns = 3 * DAY_NS;
    set_up_letters();
}

static void forward_days_later(struct lagging_node *node)
{
    lagging_age_ns = 0;
    forward_all(node);
}

void test_old_letters_arrive_once(void **state)
{
    (void)state;
    race_run(
        (struct race){MISHAP_ANY & ~MISHAP_PAUSE, set_up_old_letters, forward_all, forward_days_later, judge_letters});
}

/* ---- the source gives old numbers to new letters ---- */

/* The target has "a", the `lost` letters, and the `later` entries of a user. It has freed its first entries. */
static void recover_source(const char *lost, const char *later, size_t freed_count)
{
    char expected[32];
    struct service_topic *target = NULL;
    (void)lagging_open(NULL);
    is_set_back = false;
    fail_jobs(near, "a");
    lagging_choose_shard(near, 2);
    forward_all(near);

    fail_jobs(far, lost);
    forward_all(far);
    OK(service_topic_open(far->router, "dead", 0, NULL, &target, &error));
    if (later[0] != '\0')
        append_letters(target, later);
    if (freed_count > 0)
        OK(service_topic_trim(target, freed_count, &error));
    service_topic_close(target);

    lagging_set_back(1);
    is_set_back = true;
    fail_jobs(near, "bc");
    forward_all(near);
    (void)snprintf(expected, sizeof expected, "a%s%sbc", lost, later);
    assert_string_equal(read_letters(near->router, "dead"), expected + freed_count);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_letters_outlast_a_recovery_of_their_shard(void **state)
{
    (void)state;
    /* The letter whose number comes again is the target's first entry, its last one, one in between, or freed. */
    for (const char *lost = "STUVWXYZ"; lost[0] != '\0'; lost++) {
        for (size_t freed_count = 0; freed_count <= 2; freed_count++) {
            recover_source(lost, "", freed_count);
            recover_source(lost, "u", freed_count);
        }
        recover_source(lost, "", 1 + strlen(lost));
    }
}
