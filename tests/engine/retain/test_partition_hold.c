/* test_partition_hold.c - a group with a cursor in one partition holds back all partitions of that topic. */
#include "grouping.h"

#include <walrus/walrus_broker.h>

#include "store/retain/partition_hold.h"
#include "store/retain/retention.h"

#define ENTRY_BYTES 999U
#define BLOCK_BYTES 4096U /* three entries each */
#define ENTRY_COUNT 30U
#define LAST_BLOCK 27U /* its first entry */

static void open_log(struct temp_log *temp)
{
    temp->options.block_bytes_max = BLOCK_BYTES;
    temp->options.segment_bytes = 256 << 10;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_CONSUMED, 0};
    temp_log_open(temp);
}

static uint64_t first_of(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = line_topic(temp, name);
    uint64_t first = info_of(topic).first_sequence;
    walrus_topic_close(topic);
    return first;
}

static void set_cursor(struct temp_log *temp, const char *name, const char *group, uint64_t sequence)
{
    struct walrus_topic *topic = line_topic(temp, name);
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, group, NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, sequence, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
}

/* Only the group "default" consumes the entries. */
static void fill_and_consume(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = line_topic(temp, name);
    append_keyed(topic, ENTRY_BYTES, ENTRY_COUNT);
    walrus_topic_close(topic);
    set_cursor(temp, name, NULL, ENTRY_COUNT);
}

/* The janitor looks at topics in order, so it has seen all earlier ones when it has freed this one. */
static void await_janitor(struct temp_log *temp, const char *unused_name)
{
    fill_and_consume(temp, unused_name);
    EVENTUALLY(first_of(temp, unused_name) == LAST_BLOCK);
}

/* Makes "orders/0" for `group`, and then the consumed partition "orders/1" in which the group has no cursor. */
static void grow_behind(struct temp_log *temp, const char *group, bool commits)
{
    open_log(temp);
    OK(walrus_partitions_create(temp->log, "orders", NULL, 1, &failure));
    if (commits) {
        struct walrus_commit commit = {.topic = line_topic(temp, "orders/0")};
        bool keeps_more = false;
        OK(walrus_offsets_commit(temp->log, group, 0, &commit, 1, &keeps_more, &failure));
        walrus_topic_close(commit.topic);
    } else {
        OK(walrus_group_create(temp->log, group, NULL, &failure));
        set_cursor(temp, "orders/0", group, 0);
    }
    OK(walrus_partitions_grow(temp->log, "orders", 2, &failure));
    fill_and_consume(temp, "orders/1");
    await_janitor(temp, "other");
    assert_int_equal(first_of(temp, "orders/1"), 0);
}

static void a_new_partition_waits_for_the_group(void **state)
{
    struct temp_log *temp = *state;
    grow_behind(temp, "slow", false);
    temp_log_close(temp);
    temp_log_open(temp);
    await_janitor(temp, "after-restart");
    assert_int_equal(first_of(temp, "orders/1"), 0);
    set_cursor(temp, "orders/1", "slow", 9);
    EVENTUALLY(first_of(temp, "orders/1") == 9);
    temp_log_close(temp);
}

static void a_kafka_group_holds_until_it_is_deleted(void **state)
{
    struct temp_log *temp = *state;
    grow_behind(temp, "kafka", true);
    OK(walrus_group_delete(temp->log, "kafka", &failure));
    EVENTUALLY(first_of(temp, "orders/1") == LAST_BLOCK);
    temp_log_close(temp);
}

static void the_hold_ends_with_the_last_cursor(void **state)
{
    struct temp_log *temp = *state;
    grow_behind(temp, "slow", false);
    struct walrus_topic *topic = line_topic(temp, "orders/0");
    OK(walrus_cursor_delete(topic, "slow", &failure));
    walrus_topic_close(topic);
    EVENTUALLY(first_of(temp, "orders/1") == LAST_BLOCK);
    temp_log_close(temp);
}

static void a_plain_namespace_holds_nothing(void **state)
{
    struct temp_log *temp = *state;
    open_log(temp);
    OK(walrus_namespace_create(temp->log, "years", NULL, &failure));
    OK(walrus_group_create(temp->log, "slow", NULL, &failure));
    set_cursor(temp, "years/0", "slow", 0);
    await_janitor(temp, "years/1");
    temp_log_close(temp);
}

/* The janitor asks for the hold before it takes the topic's locks, so cursors can change before it decides. */
static void a_cursor_that_is_deleted_meanwhile_frees_nothing(void **state)
{
    struct temp_log *temp = *state;
    grow_behind(temp, "slow", false);
    set_cursor(temp, "orders/1", "slow", 0);
    struct walrus_topic *topic = line_topic(temp, "orders/1");
    pthread_mutex_lock(&topic->trim_lock);
    uint64_t hold = partition_hold(topic);
    OK(walrus_cursor_delete(topic, "slow", &failure));
    struct head_move move;
    bool frees = retention_decide(topic, 0, 0, hold, &move);
    pthread_mutex_unlock(&topic->trim_lock);
    assert_false(frees);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- random steps against a model ---- */

#define MODEL_PARTITIONS 5U
#define MODEL_GROUPS 3U
#define MODEL_STEPS 150U
#define BLOCK_ENTRIES 3U

static const char *const partition_names[MODEL_PARTITIONS] = {"m/0", "m/1", "m/2", "m/3", "m/4"};
static const char *const group_names[MODEL_GROUPS] = {"default", "a", "b"};

struct model_partition {
    uint64_t first, end;
    bool has_cursor[MODEL_GROUPS];
    uint64_t cursors[MODEL_GROUPS];
};

struct model {
    uint64_t seed;
    uint32_t count;
    struct model_partition partitions[MODEL_PARTITIONS];
};

static void model_free_consumed(const struct model *model, struct model_partition *partition)
{
    uint64_t kept = partition->end > 0 ? partition->end - 1 : 0;
    bool is_consumed = false;
    for (unsigned group = 0; group < MODEL_GROUPS; group++) {
        bool uses_topic = false;
        for (uint32_t i = 0; i < model->count; i++)
            uses_topic |= model->partitions[i].has_cursor[group];
        uint64_t place = partition->has_cursor[group] ? partition->cursors[group] : 0;
        if (uses_topic && place < kept)
            kept = place;
        is_consumed |= partition->has_cursor[group];
    }
    if (is_consumed && kept - kept % BLOCK_ENTRIES > partition->first)
        partition->first = kept - kept % BLOCK_ENTRIES;
}

static void model_step(struct temp_log *temp, struct model *model)
{
    uint64_t index = random_next(&model->seed) % model->count;
    uint64_t group = random_next(&model->seed) % MODEL_GROUPS;
    uint64_t choice = random_next(&model->seed) % 20;
    struct model_partition *partition = &model->partitions[index];
    struct walrus_topic *topic = line_topic(temp, partition_names[index]);
    if (choice < 7) {
        append_keyed(topic, ENTRY_BYTES, BLOCK_ENTRIES);
        partition->end += BLOCK_ENTRIES;
    } else if (choice < 14) {
        set_cursor(temp, partition_names[index], group_names[group], partition->end);
        partition->cursors[group] = partition->end;
        partition->has_cursor[group] = true;
    } else if (choice < 18 && partition->has_cursor[group]) {
        OK(walrus_cursor_delete(topic, group_names[group], &failure));
        partition->has_cursor[group] = false;
    } else if (choice == 18 && model->count < MODEL_PARTITIONS) {
        OK(walrus_partitions_grow(temp->log, "m", ++model->count, &failure));
    }
    walrus_topic_close(topic);
    if (choice == 19) {
        temp_log_close(temp);
        temp_log_open(temp);
    }
}

static void each_partition_keeps_what_the_model_keeps(void **state)
{
    struct temp_log *temp = *state;
    struct model model = {.seed = random_seed("each_partition_keeps_what_the_model_keeps"), .count = 2};
    open_log(temp);
    OK(walrus_partitions_create(temp->log, "m", NULL, model.count, &failure));
    for (unsigned group = 1; group < MODEL_GROUPS; group++) {
        OK(walrus_group_create(temp->log, group_names[group], NULL, &failure));
        set_cursor(temp, "elsewhere", group_names[group], 0);
    }
    for (unsigned step = 0; step < MODEL_STEPS; step++) {
        model_step(temp, &model);
        for (uint32_t i = 0; i < model.count; i++) {
            model_free_consumed(&model, &model.partitions[i]);
            EVENTUALLY(first_of(temp, partition_names[i]) == model.partitions[i].first);
        }
    }
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_new_partition_waits_for_the_group),
        LOG_TEST(a_kafka_group_holds_until_it_is_deleted),
        LOG_TEST(the_hold_ends_with_the_last_cursor),
        LOG_TEST(a_plain_namespace_holds_nothing),
        LOG_TEST(a_cursor_that_is_deleted_meanwhile_frees_nothing),
        LOG_TEST(each_partition_keeps_what_the_model_keeps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
