/* Races of two couriers that forward dead letters from shard 1 to 2. Each must arrive once, in order. */
#include <stdio.h>
#include <string.h>

#include "tests/service/short_calls.h"
#include "races_letters.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/letter_courier.h"
#include "network/cluster/shards/letters.h"
#include "service/core/broker.h"
#include "tests/support/comes_true.h"

#define JOBS "abcdefghijk" /* more than twice what a target remembers of a producer */
#define ROUNDS_MAX 20
#define DAY_NS (UINT64_C(86400) * 1000 * 1000 * 1000)

bool is_set_back;

struct leader {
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
    struct leader *leader = context;
    struct walrus_error ignored;
    (void)info;
    (void)letters_forward(transit, (struct letter_source){was_set_back}, leader->node->router, &leader->line, &ignored);
}

static void run_rounds(struct leader *leader, unsigned rounds)
{
    for (unsigned round = 0; round < rounds && letters_backlog(copy_of(leader->node, 1)).count > 0; round++)
        letters_walk(copy_of(leader->node, 1), forward, leader);
}

/* A new leader has applied all that was committed. */
void lead(struct lagging_node *node, unsigned rounds)
{
    (void)service_barrier(copy_of(node, 1), BARRIER_STRICT, NULL);
    run_rounds(&(struct leader){node}, rounds);
}

void forward_all(struct lagging_node *node)
{
    lead(node, ROUNDS_MAX);
}

static void fail_jobs_to(struct lagging_node *node, const char *letters, const char *target)
{
    struct walrus_queue_settings queue = {.max_deliveries = 1};
    const struct walrus_read_limits limits = {.max_bytes = 1 << 16};
    struct service_topic *jobs = NULL;
    struct service_cursor *cursor = NULL;
    struct walrus_entries taken = {0};
    (void)snprintf(queue.dead_letter, sizeof queue.dead_letter, "%s", target);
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

static void fail_jobs(struct lagging_node *node, const char *letters)
{
    fail_jobs_to(node, letters, "dead");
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

void forward_without_last_trim(struct lagging_node *node)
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

/* ---- the target is unique ---- */

static void set_up_equal_letters(void)
{
    is_set_back = false;
    fail_jobs(near, "aaa");
    lagging_choose_shard(near, 2);
    OK(service_topic_create(near->router, "dead", 0, &(struct topic_template){.attributes.mode = 0644}, &error));
}

static void set_up_equal_letters_at_level_4(void)
{
    lagging_level = LEVEL_4;
    set_up_equal_letters();
}

static void make_target_unique(struct lagging_node *node)
{
    struct service_topic *dead = NULL;
    OK(service_barrier(copy_of(near, 2), BARRIER_STRICT, &error));
    OK(service_barrier(copy_of(far, 2), BARRIER_STRICT, &error));
    lagging_level = LEVEL_5;
    OK(service_topic_open(node->router, "dead", 0, NULL, &dead, &error));
    OK(service_topic_set_rules(dead, &(struct topic_rules){.unique_ms = HOUR_MS}, RULE_BIT(TOPIC_RULE_UNIQUE), &error));
    append_letters(dead, "a");
    service_topic_close(dead);
}

static void judge_equal_letters(void)
{
    forward_all(far);
    assert_string_equal(read_letters(far->router, "dead"), "aaaa");
    assert_int_equal(letters_backlog(copy_of(far, 1)).count, 0);
}

static void forward_without_trim(struct lagging_node *node)
{
    node->copies[1].loses_trims = true;
    lead(node, 2);
    node->copies[1].loses_trims = false;
}

static void forward_and_leave_a_later_letter(struct lagging_node *node)
{
    struct leader leader = {node};
    run_rounds(&leader, ROUNDS_MAX);
    fail_jobs(node, "b");
    node->copies[1].loses_trims = true;
    run_rounds(&leader, 1);
    node->copies[1].loses_trims = false;
}

/* The rival's own "a" can come before or after the later letter. */
static void judge_later_letter(void)
{
    forward_all(far);
    const char *letters = read_letters(far->router, "dead");
    assert_string_equal(letters, strcmp(letters, "aaaba") == 0 ? "aaaba" : "aaaab");
}

void test_a_unique_target_leaves_no_letter_out(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_equal_letters, forward_all, make_target_unique, judge_equal_letters});
    race_run((struct race){MISHAP_PAUSE, set_up_equal_letters_at_level_4, forward_without_trim, make_target_unique,
                           judge_equal_letters});
    race_run((struct race){MISHAP_PAUSE, set_up_equal_letters_at_level_4, forward_and_leave_a_later_letter,
                           make_target_unique, judge_later_letter});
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

/* The first letter has arrived without a trim. The target's clock is then `behind_ns` behind the source's. */
static void forward_old_letters_again(const char *letters, uint64_t behind_ns)
{
    (void)lagging_open(NULL);
    is_set_back = false;
    lagging_age_ns = 3 * DAY_NS;
    fail_jobs(near, (char[]){letters[0], '\0'});
    lagging_choose_shard(near, 2);
    near->copies[1].loses_trims = true;
    lagging_age_ns += behind_ns;
    lead(near, 1);
    lagging_age_ns -= behind_ns;
    fail_jobs(near, letters + 1);

    forward_days_later(far);
    assert_string_equal(read_letters(far->router, "dead"), letters);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_the_search_for_an_old_letter_finds_only_its_copy(void **state)
{
    (void)state;
    forward_old_letters_again("aaa", 0);
    forward_old_letters_again("abc", DAY_NS / 48);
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

/* The recovered source has given the job's sequence to another job too, so only the payloads differ. */
void test_a_letter_with_the_headers_of_a_lost_one_arrives(void **state)
{
    (void)state;
    lagging_age_ns = 3 * DAY_NS;
    fail_jobs(near, "a");
    lagging_choose_shard(near, 2);
    forward_all(near);
    fail_jobs(far, "X");
    forward_all(far);

    lagging_set_back(1);
    is_set_back = true;
    fail_jobs(near, "b");
    forward_all(near);
    assert_string_equal(read_letters(near->router, "dead"), "aXb");
}

/* ---- targets ---- */

/* The recovered target lacks "b", so it refuses the number of "c" as a gap. */
void test_letters_go_on_after_a_recovery_of_their_target(void **state)
{
    (void)state;
    is_set_back = false;
    fail_jobs(near, "a");
    lagging_choose_shard(near, 2);
    forward_all(near);
    fail_jobs(far, "b");
    forward_all(far);

    lagging_set_back(2);
    fail_jobs(near, "cd");
    forward_all(near);
    assert_string_equal(read_letters(near->router, "dead"), "acd");
}

static void set_mode(const char *name, uint32_t mode)
{
    OK(service_change_attributes(far->router, name, 0, &(struct walrus_attributes){mode}, WALRUS_SET_MODE, &error));
}

static uint32_t mode_of(const char *name)
{
    struct walrus_node found;
    OK(service_lookup(far->router, name, &found, &error));
    return found.attributes.mode;
}

void create_private_jobs(void)
{
    struct service_topic *jobs = NULL;
    OK(service_topic_open(near->router, "jobs", WALRUS_CREATE, NULL, &jobs, &error));
    service_topic_close(jobs);
    set_mode("jobs", 0600);
    lagging_choose_shard(near, 2);
}

void test_a_letter_gets_no_more_readers_than_its_job(void **state)
{
    (void)state;
    create_private_jobs();
    fail_jobs(near, "a");
    forward_all(near);
    assert_int_equal(mode_of("dead") & 077, 0);

    /* `near` has not heard of the change, and is cut off from it at first. */
    set_mode("dead", 0644);
    fail_jobs(near, "b");
    near->copies[2].is_cut_off = true;
    lead(near, 1);
    near->copies[2].is_cut_off = false;
    lead(near, 1);
    assert_string_equal(read_letters(far->router, "dead"), "a");

    set_mode("dead", 0600);
    forward_all(near);
    assert_string_equal(read_letters(far->router, "dead"), "ab");
}

static void set_up_opened_target(void)
{
    create_private_jobs();
    fail_jobs(near, "a");
    forward_all(near);
    fail_jobs(near, "b");
    set_mode("dead", 0644);
    near->copies[2].is_cut_off = true;
}

static void forward_twice(struct lagging_node *node)
{
    lead(node, 2);
}

static void reconnect_target(struct lagging_node *node)
{
    (void)node;
    near->copies[2].is_cut_off = false;
}

static void judge_opened_target(void)
{
    assert_string_equal(read_letters(far->router, "dead"), "a");
}

/* The target's shard is back in time for the append, but not for the check of its mode. */
void test_an_old_mode_of_the_target_admits_no_letter(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_opened_target, forward_twice, reconnect_target, judge_opened_target});
}

void test_a_private_namespace_protects_its_letters(void **state)
{
    (void)state;
    create_private_jobs();
    assert_true(put_letter(far, "n/dead", '0'));
    set_mode("n/dead", 0644);
    set_mode("n", 0700);
    fail_jobs_to(near, "a", "n/dead");
    forward_all(near);
    set_mode("n", 0755);
    fail_jobs_to(near, "b", "n/dead");
    lead(near, 1);
    assert_string_equal(read_letters(far->router, "n/dead"), "0a");
    assert_int_equal(letters_backlog(copy_of(near, 1)).count, 1);
}

void test_letters_follow_a_split_and_no_other_partitions(void **state)
{
    (void)state;
    create_private_jobs();
    fail_jobs(near, "a");
    forward_all(near);
    fail_jobs(near, "b");
    OK(service_topic_split(far->router, "dead", 2, &error));
    forward_all(near);
    assert_string_equal(read_letters(far->router, "dead/0"), "ab");

    fail_jobs_to(near, "c", "other");
    OK(service_partitions_create(far->router, "other", NULL, 2, &error));
    assert_true(put_letter(far, "other/0", '0'));
    set_mode("other/0", 0600);
    lead(near, 1);
    assert_string_equal(read_letters(far->router, "other/0"), "0");
    assert_int_equal(letters_backlog(copy_of(near, 1)).count, 1);
}

void test_a_redriven_job_creates_no_topic(void **state)
{
    struct service_topic *dead = NULL;
    struct service_cursor *cursor = NULL;
    uint64_t moved = 0;
    (void)state;
    create_private_jobs();
    fail_jobs(near, "a");
    forward_all(near);
    OK(service_topic_open(near->router, "dead", 0, NULL, &dead, &error));
    OK(service_cursor_open(dead, NULL, NULL, &cursor, &error));
    OK(service_cursor_redrive(cursor, 0, 1, "jobs", &moved, &error));
    OK(service_cursor_close(cursor, &error));
    service_topic_close(dead);

    OK(service_topic_delete(near->router, "jobs", &error));
    letters_walk(copy_of(near, 2), forward, &(struct leader){near});
    assert_false(has_name(near->router, "jobs"));
    assert_int_equal(letters_backlog(copy_of(near, 2)).count, 1);
}

/* ---- the courier's thread ---- */

static struct {
    bool only_asks; /* the courier asks whether its shard was set back, and then stops leading */
    bool says_no;
    atomic_bool has_asked;
} question;

// NOLINTNEXTLINE(bugprone-reserved-identifier): the linker chooses this name
__typeof__(letters_forward) __real_letters_forward;

STAND_IN(enum walrus_code, letters_forward, struct service_topic *transit, struct letter_source source,
         struct service *router, struct letter_line *line, struct walrus_error *cause)
{
    bool answer = false;
    if (!question.only_asks)
        return __real_letters_forward(transit, source, router, line, cause);

    question.says_no = source.was_set_back(source.context, &answer, cause) == WALRUS_OK && !answer;
    near->copies[1].replica.leading_term = 0;
    question.has_asked = true;
    return WALRUS_OK;
}

static bool denies_setback(void)
{
    struct courier *courier = NULL;
    question.only_asks = true;
    question.has_asked = false;
    near->copies[1].replica.leading_term = 1;
    courier_send(&near->node, &near->copies[1].replica, &courier);
    assert_non_null(courier);
    assert_true(COMES_TRUE(question.has_asked));
    courier_end(&courier);
    question.only_asks = false;
    return question.says_no;
}

/* After a wrong "no", a new letter with an old number would be trimmed without having arrived. */
void test_the_courier_knows_every_kind_of_setback(void **state)
{
    struct identity *identity = &near->copies[1].replica.stored_identity;
    uint64_t *const traces[] = {&identity->generation.id, &identity->former_id, &near->node.layout.shards[1].former_id};
    (void)state;
    set_up_letters();
    for (size_t i = 0; i < sizeof traces / sizeof *traces; i++) {
        *traces[i] = 7;
        assert_false(denies_setback());
        *traces[i] = 0;
    }
    OK(directory_set_skipped_ids(copy_of(far, DIRECTORY_SHARD), 2, 100, &error));
    assert_true(denies_setback());

    OK(directory_set_skipped_ids(copy_of(far, DIRECTORY_SHARD), 1, 100, &error));
    near->copies[DIRECTORY_SHARD].is_cut_off = true;
    assert_false(denies_setback());
    near->copies[DIRECTORY_SHARD].is_cut_off = false;
    assert_false(denies_setback());
}

static void note_deletion(const struct mutation *deletion, void *is_deleted)
{
    if (deletion->kind == MUTATION_TOPIC_DELETE)
        *(atomic_bool *)is_deleted = true;
}

/* The next letters are in a new transit topic, whose numbers begin again. */
void test_letters_arrive_after_their_transit_topic_was_deleted(void **state)
{
    static atomic_bool is_deleted;
    struct courier *courier = NULL;
    (void)state;
    set_up_letters();
    is_deleted = false;
    OK(service_listen(copy_of(near, 1), CHANGE_NAME, note_deletion, &is_deleted, &error));
    near->copies[1].replica.leading_term = 1;
    courier_send(&near->node, &near->copies[1].replica, &courier);
    assert_non_null(courier);
    assert_true(COMES_TRUE(is_deleted));
    courier_end(&courier);

    fail_jobs(near, "z");
    lead(near, 1);
    assert_string_equal(read_letters(near->router, "dead"), JOBS "z");
}
