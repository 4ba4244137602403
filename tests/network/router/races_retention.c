/* The leader of shard 1 must keep a partition's entries for a group that so far reads only on other shards. */
#include <string.h>

#include <walrus/walrus_shard.h>

#include "races.h"
#include "network/cluster/monitor/upkeep.h"
#include "network/cluster/shards/shared_retention.h"
#include "service/partitions/partitions.h"
#include "service/core/broker.h"
#include "tests/support/comes_true.h"

#define CONSUMED 10
#define NO_SHARD UINT64_MAX

static uint64_t consumed; /* by the cursors that the partition has; it grows during a round */
static uint64_t trimmed;

STAND_IN(void, upkeep_trim_partitions, struct replica *replica, upkeep_trim_filter *filter, void *context)
{
    (void)replica;
    const uint64_t sequence = filter("orders/0", consumed++, context);
    trimmed = sequence > trimmed ? sequence : trimmed;
}

/* Returns the sequence up to which the round has freed entries. */
static uint64_t run_round(void)
{
    struct shared_retention retention = {0};
    near->copies[1].replica.leading_term = 1;
    consumed = CONSUMED;
    trimmed = 0;
    shared_retention_tend(&near->node, &near->copies[1].replica, &retention);
    assert_true(retention.has_thread);
    assert_true(COMES_TRUE(retention.has_ended));
    shared_retention_end(&retention);
    return trimmed;
}

static void consume(const char *name, const char *group)
{
    struct service_topic *partition = NULL;
    struct service_cursor *cursor = NULL;
    assert_true(put_letter(far, name, 'x'));
    OK(service_topic_open(far->router, name, 0, NULL, &partition, &error));
    OK(service_cursor_open(partition, group, NULL, &cursor, &error));
    OK(service_cursor_set(cursor, 1, &error));
    OK(service_cursor_close(cursor, &error));
    service_topic_close(partition);
}

/* `near` has not heard of the late group's cursor in `partition`, and cannot reach the shard `cut_off`. */
static void start_late_group(uint64_t home, const char *partition, uint64_t cut_off)
{
    (void)lagging_open(NULL);
    lagging_choose_shard(near, home);
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    OK(service_group_create(near->router, "late", NULL, &error));
    lagging_choose_shard(near, 1);
    assert_true(put_letter(near, "orders/0", 'x'));
    consume("orders/0", "default");
    const bool grows = strcmp(partition, "orders/2") == 0;
    lagging_choose_shard(far, grows ? 1 : 2);
    consume("orders/1", "default");
    lagging_choose_shard(far, 2);
    assert_int_equal(run_round(), CONSUMED);

    if (grows)
        OK(partitions_grow(far->router, "orders", 3, &error));
    consume(partition, "late");
    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        near->copies[shard].is_cut_off = shard == cut_off;
    assert_int_equal(run_round(), 0);

    for (uint64_t shard = DIRECTORY_SHARD; shard <= LAGGING_SHARDS; shard++)
        near->copies[shard].is_cut_off = false;
    consume("orders/0", "late");
    assert_int_equal(run_round(), CONSUMED);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_partitions_wait_for_every_group(void **state)
{
    (void)state;
    for (uint64_t home = FIRST_SHARD; home <= LAGGING_SHARDS; home++) {
        start_late_group(home, "orders/1", NO_SHARD);
        start_late_group(home, "orders/1", 2);
        start_late_group(home, "orders/2", NO_SHARD);
    }
    start_late_group(2, "orders/2", 2); /* the count of partitions is stale */
}

/* The group's only cursor is in a partition that `near` has not heard of, because one of its copies is cut off. */
static void start_group_in_unknown_partition(uint64_t cut_off)
{
    (void)lagging_open(NULL);
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    OK(service_group_create(near->router, "late", NULL, &error));
    assert_true(put_letter(near, "orders/0", 'x'));
    consume("orders/0", "default");
    assert_int_equal(run_round(), CONSUMED); /* a partition that does not exist keeps nothing */

    consume("orders/1", "late");
    near->copies[cut_off].is_cut_off = true;
    assert_int_equal(run_round(), 0);
    near->copies[cut_off].is_cut_off = false;
    lagging_hide_shard(near, 2);
    assert_int_equal(run_round(), 0);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_partitions_wait_for_one_that_seems_missing(void **state)
{
    (void)state;
    start_group_in_unknown_partition(2);
    start_group_in_unknown_partition(DIRECTORY_SHARD);
}

/* ---- a topic that grows during the check ---- */

static uint64_t home_shard;
static uint64_t trimmed_before_growth;
static bool has_missed_growth; /* in the previous trial */

static void set_up_consumed_topic(void)
{
    lagging_choose_shard(near, home_shard);
    OK(service_partitions_create(near->router, "orders", NULL, 1, &error));
    OK(service_group_create(near->router, "late", NULL, &error));
    lagging_choose_shard(near, 1);
    assert_true(put_letter(near, "orders/0", 'x'));
    consume("orders/0", "default");
}

static void free_entries(struct lagging_node *node)
{
    (void)node;
    (void)run_round();
}

static void start_group_in_new_partition(struct lagging_node *node)
{
    trimmed_before_growth = trimmed;
    OK(partitions_grow(node->router, "orders", 2, &error));
    consume("orders/1", "late");
}

/*
 * Each trial lets the topic grow one call later. The round may miss the growth only if that comes during its last read,
 * which is the case if the next trial has the growth after the round.
 */
static void judge_trims(void)
{
    if (has_missed_growth)
        assert_int_equal(trimmed_before_growth, CONSUMED);
    has_missed_growth = trimmed > trimmed_before_growth;
}

void test_partitions_wait_for_a_group_in_a_new_one(void **state)
{
    (void)state;
    for (home_shard = FIRST_SHARD; home_shard <= LAGGING_SHARDS; home_shard++) {
        race_run((struct race){MISHAP_PAUSE, set_up_consumed_topic, free_entries, start_group_in_new_partition,
                               judge_trims});
        assert_int_equal(trimmed, CONSUMED); /* in the last trial, the topic grows after the round */
    }
}

/* ---- groups that are new ---- */

static bool is_reported_as_used(const char *group)
{
    struct service_reply reply = {0};
    const bool is_used = service_request(copy_of(near, 2), "shard.used-groups", NULL, &reply, &error) == WALRUS_OK &&
                         reply.length > 0 && memmem(reply.data, reply.length, group, strlen(group)) != NULL;
    free(reply.data);
    return is_used;
}

void test_a_new_group_is_not_taken_for_used(void **state)
{
    (void)state;
    OK(shared_retention_offer(&near->copies[2].replica, &error));
    OK(service_group_create(far->router, "late", NULL, &error));
    assert_false(is_reported_as_used("late"));
    consume("t", "late");
    assert_true(is_reported_as_used("late"));

    OK(service_group_delete(far->router, "late", &error));
    OK(service_group_create(far->router, "late", NULL, &error));
    near->copies[2].is_cut_off = true;
    assert_false(is_reported_as_used("late"));
    near->copies[2].is_cut_off = false;
    assert_false(is_reported_as_used("late"));
}

static bool is_new_on_first_shard(const char *name)
{
    struct walrus_group_info group;
    OK(service_group_find(copy_of(near, 1), name, &group, &error));
    return walrus_group_is_unused(copy_of(near, 1)->log, group.id);
}

/* A new group keeps all entries until it reads somewhere. */
void test_a_group_stays_new_until_some_shard_has_seen_it(void **state)
{
    static const char payload[1 << 16];
    struct service_topic *large = NULL;
    (void)state;
    OK(shared_retention_offer(&near->copies[2].replica, &error));
    near->node.layout.shards[2].group_id = 2;
    OK(service_group_create(near->router, "reader", NULL, &error));
    OK(service_group_create(near->router, "read", NULL, &error));
    OK(service_topic_open(near->router, "large", WALRUS_CREATE, NULL, &large, &error));
    while (info_of(large).block_count < 2)
        OK(service_append(large, payload, sizeof payload, 0, NULL, &error));
    service_topic_close(large);
    consume("t", "reader");

    near->copies[2].is_cut_off = true;
    (void)run_round();
    assert_true(is_new_on_first_shard("reader"));
    near->copies[2].is_cut_off = false;
    (void)run_round();
    assert_false(is_new_on_first_shard("reader"));
    assert_true(is_new_on_first_shard("read"));
}
