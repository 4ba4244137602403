/* test_replica.c - stamps, and a log that leaves every decision to its caller. */
#include <walrus/walrus_backup.h>
#include <walrus/walrus_replica.h>

#include "store/files/rollback.h"
#include "undoing.h"

#define BLOCK UINT64_C(4096)

static void open_replica(struct temp_log *temp)
{
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    temp->options.block_bytes_max = BLOCK;
    if (temp->disk)
        OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    else
        OK(walrus_open_replica(&temp->options, &temp->log, &failure));
}

static struct walrus_node node_of(struct temp_log *temp, const char *name)
{
    struct walrus_node node;
    OK(walrus_lookup(temp->log, name, &node, &failure));
    return node;
}

static void a_stamp_supplies_time_ids_and_owner(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = 5000, .first_id = 40, .uid = 7, .gid = 8};
    struct walrus_topic *topic;
    temp_log_open(temp);
    assert_null(walrus_stamp_use(&stamp));
    OK(walrus_topic_open(temp->log, "a/t", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &failure));
    assert_int_equal(node_of(temp, "a").id, 40);
    assert_int_equal(node_of(temp, "a").attributes.gid, 8);
    assert_int_equal(node_of(temp, "a/t").id, 41);
    assert_int_equal(node_of(temp, "a/t").attributes.uid, 7);
    assert_int_equal(node_of(temp, "a/t").created_ns, 5000);

    static const uint64_t given_and_stored[][2] = {{4000, 5000}, {9000, 9000}, {6000, 9000}, {7000, 9000}};
    for (size_t i = 0; i < 4; i++) {
        if (i == 3)
            topic = reopen_topic(temp, topic, "a/t");
        stamp.time_ns = given_and_stored[i][0];
        append_text(topic, "x");
        assert_int_equal(info_of(topic).appended_ns, given_and_stored[i][1]);
    }
    assert_ptr_equal(walrus_stamp_use(NULL), &stamp);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_failed_creation_uses_no_id(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic;
    NEEDS_FAULTS(temp);
    temp_log_open(temp);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_topic_open(temp->log, "t", WALRUS_CREATE, NULL, &topic, &failure));
    OK(walrus_namespace_create(temp->log, "n", NULL, &failure));
    assert_int_equal(node_of(temp, "n").id, ROOT_NODE_ID + 1);
    temp_log_close(temp);
}

static int carry_out(const struct walrus_expiry *expiry, void *context)
{
    struct temp_log *temp = context;
    if (expiry->kind == WALRUS_EXPIRY_PURGE) {
        OK(walrus_topic_purge(temp->log, NULL, expiry->topic_id, NULL, &failure));
    } else {
        struct walrus_topic *topic = line_topic(temp, expiry->topic);
        OK(walrus_topic_trim(topic, expiry->sequence, &failure));
        walrus_topic_close(topic);
    }
    return 0;
}

static void expire_after_hours(struct temp_log *temp, unsigned hours)
{
    OK(walrus_expiry_list(temp->log, clock_realtime_ns() + hours * HOUR_NS, carry_out, temp, &failure));
}

static struct walrus_topic *topic_with(struct temp_log *temp, const char *name, struct walrus_retention retention)
{
    struct walrus_topic *topic = filled_topic(temp, name, 30);
    OK(walrus_topic_configure(topic, &(struct walrus_topic_settings){.retention = retention}, WALRUS_SET_RETENTION,
                              &failure));
    consume_to(topic, 15);
    return topic;
}

static void a_replica_frees_only_what_it_is_told_to(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp);
    set_undo(temp, HOUR_MS, 1 << 20);
    struct walrus_topic *topics[] = {
        topic_with(temp, "default", (struct walrus_retention){WALRUS_RETAIN_INHERIT, 0}),
        topic_with(temp, "consumed", (struct walrus_retention){WALRUS_RETAIN_CONSUMED, 0}),
        topic_with(temp, "bytes", (struct walrus_retention){WALRUS_RETAIN_BYTES, 3000}),
        topic_with(temp, "age", (struct walrus_retention){WALRUS_RETAIN_AGE, HOUR_MS}),
    };
    static const uint64_t first_now[] = {0, 15, 27, 0};
    static const uint64_t first_later[] = {0, 15, 27, 30};
    walrus_topic_close(filled_topic(temp, "gone", 3));
    assert_true(unlink_topic(temp, "gone"));
    look_after_hours(temp, 2);
    for (size_t i = 0; i < 4; i++)
        assert_keyed(topics[i], 0, 30);

    expire_after_hours(temp, 0);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(info_of(topics[i]).first_sequence, first_now[i]);
    assert_int_equal(undo_of(temp).deleted_topics, 1);
    expire_after_hours(temp, 2);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(info_of(topics[i]).first_sequence, first_later[i]);
    }
    assert_int_equal(undo_of(temp).deleted_topics, 0);

    /* One full node takes only what exceeds the byte limit. A full cluster takes the rest. */
    set_undo(temp, HOUR_MS, UINT64_C(3) * 4096);
    walrus_replica_set_room(temp->log, UINT64_MAX, 0);
    expire_after_hours(temp, 0);
    assert_int_equal(info_of(topics[0]).first_sequence, 6);
    walrus_replica_set_room(temp->log, 0, 0);
    expire_after_hours(temp, 0);
    assert_int_equal(info_of(topics[0]).first_sequence, 15);
    for (size_t i = 0; i < 4; i++)
        walrus_topic_close(topics[i]);
    temp_log_close(temp);
}

static size_t count_ranges_of_point(struct temp_log *temp)
{
    struct walrus_point *point = NULL;
    struct manifest manifest = {0};
    OK(walrus_point_create(temp->log, &point, &failure));
    OK(rollback_decode(walrus_point_manifest(point), &manifest, &failure));
    size_t count = manifest.range_count;
    manifest_free(&manifest);
    walrus_point_release(point);
    return count;
}

/* An open frees such a block, and a second rollback to the same point could then miss its file. */
static void a_point_names_no_block_that_is_wholly_trimmed(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", BLOCK_ENTRIES);
    OK(walrus_topic_trim(topic, BLOCK_ENTRIES, &failure));
    janitor_pause(&temp->log->janitor, true);
    append_keyed(topic, ENTRY_BYTES, 1);
    assert_int_equal(count_ranges_of_point(temp), 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The point that the log was restored from names the block, and nothing holds it before the next point. */
static void a_replica_frees_no_aged_block_before_its_first_point(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp);
    struct walrus_topic *topic = topic_with(temp, "t", (struct walrus_retention){WALRUS_RETAIN_AGE, HOUR_MS});
    OK(walrus_topic_trim(topic, info_of(topic).next_sequence, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);

    open_replica(temp);
    janitor_pause(&temp->log->janitor, true);
    look_after_hours(temp, 2);
    assert_int_equal(log_info_of(temp).block_count, 2);
    struct walrus_point *point = NULL;
    OK(walrus_point_create(temp->log, &point, &failure));
    look_after_hours(temp, 2);
    assert_int_equal(log_info_of(temp).block_count, 1);
    janitor_pause(&temp->log->janitor, false);
    janitor_clear(&temp->log->janitor);
    const uint64_t freed_blocks = log_info_of(temp).freed_blocks;
    walrus_point_release(point);
    janitor_clear(&temp->log->janitor);
    assert_int_equal(log_info_of(temp).freed_blocks, freed_blocks + 1);
    temp_log_close(temp);
}

static void a_replica_lists_deleted_topics_over_the_limit(void **state)
{
    struct temp_log *temp = *state;
    ONLY_IF(temp->disk, "a real disk takes too long for so many syncs");
    open_replica(temp);
    set_undo(temp, HOUR_MS, WALRUS_UNDO_BYTES_DEFAULT);
    churn_topics(temp, DELETED_TOPICS_DEFAULT + 1);
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, DELETED_TOPICS_DEFAULT + 1);
    expire_after_hours(temp, 0);
    assert_oldest_were_purged(temp, DELETED_TOPICS_DEFAULT + 1);
    temp_log_close(temp);
}

static void a_replica_reports_quotas_but_refuses_nothing(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topics_max = 1;
    temp->options.topic_bytes_max = 4 * BLOCK;
    open_replica(temp);
    OK(walrus_quota_check_create(temp->log, "t", &failure));
    FAILS(WALRUS_E_NO_SPACE, walrus_quota_check_create(temp->log, "a/t", &failure));
    struct walrus_topic *topic = filled_topic(temp, "t", 9);
    OK(walrus_quota_check_create(temp->log, "t", &failure));
    OK(walrus_quota_check_append(topic, 1, ENTRY_BYTES, &failure));
    FAILS(WALRUS_E_NO_SPACE, walrus_quota_check_append(topic, 5, 5000, &failure));
    assert_int_equal(failure.system_errno, EDQUOT);
    append_keyed(topic, ENTRY_BYTES, 30);
    walrus_topic_close(line_topic(temp, "a/t"));
    walrus_topic_close(topic);
    temp_log_close(temp);

    temp->options.topic_bytes_max = 0;
    temp->options.free_bytes_min = UINT64_MAX;
    open_replica(temp);
    topic = filled_topic(temp, "t", 30);
    FAILS(WALRUS_E_NO_SPACE, walrus_quota_check_append(topic, 1, 5000, &failure));
    assert_int_equal(failure.system_errno, ENOSPC);
    uint64_t syncs = log_info_of(temp).syncs;
    OK(walrus_append(topic, "x", 1, WALRUS_DURABLE, NULL, &failure));
    assert_int_equal(log_info_of(temp).syncs, syncs);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void only_a_replica_writes_to_a_cluster_directory(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FILES(temp, "the file is looked for by its path");
    assert_int_equal(mkdir(temp->options.data_dir, 0700), 0);
    file_put(temp, "replica", "1\n", 2);
    open_replica(temp);
    temp_log_close(temp);
    FAILS(WALRUS_E_READ_ONLY, walrus_open(&temp->options, &temp->log, &failure));
    assert_non_null(strstr(failure.message, "replica of a cluster node"));
    temp->options.access = WALRUS_READ_WRITE_IF_POSSIBLE;
    temp_log_open(temp);
    assert_true(log_info_of(temp).read_only);
    temp_log_close(temp);
}

static void a_topic_too_large_for_undo_pushes_nothing_out(void **state)
{
    struct temp_log *temp = *state;
    static const char *const names[] = {"oldest", "older", "large", "newest"};
    open_replica(temp);
    set_undo(temp, HOUR_MS, 100000);
    for (size_t i = 0; i < 4; i++) {
        walrus_topic_close(filled_topic(temp, names[i], i == 2 ? 120 : 30));
        assert_true(unlink_topic(temp, names[i]));
    }
    expire_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, 4);
    walrus_replica_set_room(temp->log, UINT64_MAX, 0);
    for (uint64_t left = 3; left >= 2; left--) {
        expire_after_hours(temp, 0);
        assert_int_equal(undo_of(temp).deleted_topics, left);
    }
    OK(walrus_topic_restore(temp->log, "older", 0, NULL, &failure));
    OK(walrus_topic_restore(temp->log, "newest", 0, NULL, &failure));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_stamp_supplies_time_ids_and_owner),
        LOG_TEST(a_failed_creation_uses_no_id),
        LOG_TEST(a_replica_frees_only_what_it_is_told_to),
        LOG_TEST(a_replica_reports_quotas_but_refuses_nothing),
        LOG_TEST(only_a_replica_writes_to_a_cluster_directory),
        LOG_TEST(a_replica_lists_deleted_topics_over_the_limit),
        LOG_TEST(a_topic_too_large_for_undo_pushes_nothing_out),
        LOG_TEST(a_point_names_no_block_that_is_wholly_trimmed),
        LOG_TEST(a_replica_frees_no_aged_block_before_its_first_point),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
