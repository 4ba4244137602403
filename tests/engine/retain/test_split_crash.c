/* test_split_crash.c - a topic becomes partition 0, with a power cut or a disk error at every operation. */
#include <walrus/walrus_broker.h>
#include <walrus/walrus_replica.h>

#include "undoing.h"

#define ENTRIES 10
#define CURSOR 4
#define PARTITIONS 3
#define CUTS_PER_OPERATION 8

struct script {
    struct temp_log *temp;
    uint64_t id;
    bool is_split;
    uint64_t cuts;
};

static bool remembers_split(struct walrus_log *log, const char *name)
{
    struct walrus_node node;
    OK(walrus_lookup(log, name, &node, &failure));
    return node.changed_ns > node.created_ns;
}

/* The topic is whole, and is either "t" or partition 0 of a namespace that has its count. */
static void check_log(struct walrus_log *log, const struct script *script)
{
    struct walrus_node node;
    struct walrus_topic *topic;
    OK(walrus_lookup(log, "t", &node, &failure));
    bool is_split = node.kind == WALRUS_NODE_NAMESPACE;
    assert_true(is_split || !script->is_split);
    assert_int_equal(node.partitions, is_split ? PARTITIONS : 0);
    assert_int_equal(node.attributes.mode, is_split ? 0750 : 0640);
    assert_int_equal(node.attributes.uid, 7);
    OK(walrus_topic_open(log, is_split ? "t/0" : "t", 0, NULL, &topic, &failure));
    assert_int_equal(info_of(topic).id, script->id);
    assert_int_equal(info_of(topic).created_ns, node.created_ns);
    assert_int_equal(remembers_split(log, is_split ? "t/0" : "t"), is_split);
    assert_keyed(topic, 0, ENTRIES);
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    assert_int_equal(cursor_position(cursor), CURSOR);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)kind;
    struct script *script = context;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct memory_disk *after = memory_disk_crash(disk, ++script->cuts);
        struct walrus_log *log;
        struct walrus_log_info info;
        OK(log_open_on(memory_disk_open(after), &script->temp->options, &log, &failure));
        OK(walrus_log_info(log, &info, &failure));
        assert_int_equal(info.recovered_damages, 0);
        check_log(log, script);
        OK(walrus_close(log, &failure));
        memory_disk_destroy(after);
    }
}

static struct script prepare(struct temp_log *temp)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    undo_log((void **)&temp, 1 << 20);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    struct script script = {.temp = temp, .id = info_of(topic).id};
    consume_to(topic, CURSOR);
    walrus_topic_close(topic);
    OK(walrus_set_attributes(temp->log, "t", &(struct walrus_attributes){0640, 7, 8}, WALRUS_SET_ALL_ATTRIBUTES,
                             &failure));
    OK(walrus_sync(temp->log, &failure));
    return script;
}

/* Stops at the first failure. */
static void run_steps(struct script *script)
{
    struct walrus_topic *second;
    script->is_split = walrus_topic_split(script->temp->log, "t", PARTITIONS, NULL) == WALRUS_OK;
    if (!script->is_split ||
        walrus_topic_open(script->temp->log, "t/1", WALRUS_CREATE, NULL, &second, NULL) != WALRUS_OK)
        return;
    (void)walrus_append(second, "other", 5, WALRUS_DURABLE, NULL, NULL);
    walrus_topic_close(second);
}

static void a_power_cut_leaves_the_file_or_the_directory(void **state)
{
    struct script script = prepare(*state);
    struct memory_disk_knobs *knobs = memory_disk_knobs(script.temp->disk);
    knobs->on_operation = cut_power;
    knobs->on_operation_context = &script;
    run_steps(&script);
    assert_true(script.is_split);
    reopen(script.temp);
    check_log(script.temp->log, &script);
    temp_log_close(script.temp);
    knobs->on_operation = NULL;
}

static void only_a_dated_split_is_remembered(void **state)
{
    struct temp_log *temp = prepare(*state).temp;
    const struct walrus_stamp clock_set_back = {.time_ns = 1};
    walrus_topic_close(filled_topic(temp, "u", 1));
    FAILS(WALRUS_E_INVALID, walrus_topic_split_with(temp->log, "u", 2, 2, &failure));
    OK(walrus_topic_split_with(temp->log, "u", 2, WALRUS_SPLIT_UNDATED, &failure));
    (void)walrus_stamp_use(&clock_set_back);
    OK(walrus_topic_split(temp->log, "t", 2, &failure));
    (void)walrus_stamp_use(NULL);
    /* So many obsolete records make the log rewrite its catalog. */
    for (uint32_t i = 0; i < 3000; i++)
        OK(walrus_set_attributes(temp->log, "t/0", &(struct walrus_attributes){0640, i, 8}, WALRUS_SET_ALL_ATTRIBUTES,
                                 &failure));
    for (int round = 0; round < 2; round++) {
        reopen(temp);
        assert_true(remembers_split(temp->log, "t/0"));
        assert_false(remembers_split(temp->log, "u/0"));
    }
    assert_in_range(file_size(temp, "catalog"), 1, 100000);
    temp_log_close(temp);
}

static void a_disk_error_leaves_the_file_or_the_directory(void **state)
{
    struct temp_log *temp = *state;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        struct script script = prepare(temp);
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, EIO, MEMORY_FAULT_ONCE);
        run_steps(&script);
        hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(temp->disk);
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
        assert_true(hit || (nth > 10 && script.is_split));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_power_cut_leaves_the_file_or_the_directory),
                                       LOG_TEST(only_a_dated_split_is_remembered),
                                       LOG_TEST(a_disk_error_leaves_the_file_or_the_directory)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
