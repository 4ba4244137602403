/* stored.c - the layout and the labels of a backup read back as they were written. */
#include <stdio.h>
#include <stdlib.h>

#include "network/cluster/placement/backup_part.h"
#include "tests/cluster/node/mock_node.h"

static struct layout written;
static struct layout read_back;

static enum walrus_code write_layout(struct layout *layout, void *context, struct walrus_error *error)
{
    (void)context, (void)error;
    *layout = written;
    return WALRUS_OK;
}

static void fill_layout(void)
{
    written = (struct layout){.directory_id = 11, .cluster_id = 12, .is_ready = true, .copies = COPIES_MAX};
    for (; written.node_count < MEMBERS_MAX; written.node_count++) {
        const unsigned i = written.node_count;
        written.nodes[i] = (struct layout_node){i + 1, i % (DUTY_LEAVING + 1), "zone", "host:1"};
    }
    while (written.shard_count < SHARDS_MAX) {
        const uint64_t id = ++written.shard_count;
        struct layout_shard *place = &written.shards[id];
        *place = (struct layout_shard){1000 + id, 2000 + id, id << 33, id % 2 == 0, id % 3 == 0};
        place->backup_id = id % 3 == 0 || id == SHARDS_MAX ? 3000 + id : 0;
        for (; place->wanted_count < id % (COPIES_MAX + 1); place->wanted_count++)
            place->wanted[place->wanted_count] = id + place->wanted_count;
    }
}

static void check_same_layout(void)
{
    assert_true(read_back.directory_id == written.directory_id && read_back.cluster_id == written.cluster_id);
    assert_true(read_back.is_ready && read_back.copies == written.copies);
    assert_true(read_back.node_count == MEMBERS_MAX && read_back.shard_count == SHARDS_MAX);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        assert_true(read_back.nodes[i].id == written.nodes[i].id && read_back.nodes[i].duty == written.nodes[i].duty);
        assert_string_equal(read_back.nodes[i].zone, "zone");
        assert_string_equal(read_back.nodes[i].client_address, "host:1");
    }
    for (unsigned id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        const struct layout_shard *got = &read_back.shards[id];
        const struct layout_shard *due = &written.shards[id];
        assert_true(got->group_id == due->group_id && got->former_id == due->former_id && got->bytes == due->bytes);
        assert_true(got->takes_names == due->takes_names && got->awaits_restore == due->awaits_restore);
        assert_true(got->backup_id == due->backup_id && got->wanted_count == due->wanted_count);
        assert_memory_equal(got->wanted, due->wanted, sizeof due->wanted);
    }
}

static void every_field_of_a_layout_is_stored_and_marks_the_log_as_a_directory(void **state)
{
    char dir[] = "/tmp/walrus-mock-node.XXXXXX";
    char command[64];
    struct walrus_options options;
    struct service *log = NULL;
    struct backup_part part;
    (void)state;
    (void)mock_end(NULL); /* a real log has threads, and needs the real clock */
    assert_non_null(mkdtemp(dir));
    OK(walrus_options_init(&options, NULL));
    options.data_dir = dir;
    OK(service_open_local(&options, &log, NULL));
    OK(service_close(log, NULL));
    assert_int_equal(backup_part_check(dir, DIRECTORY_SHARD, &part, &mock.error), WALRUS_E_DAMAGED);
    OK(backup_part_check(dir, 2, &part, &mock.error));

    OK(service_open_local(&options, &log, NULL));
    fill_layout();
    OK(layout_update(log, write_layout, NULL, NULL));
    OK(layout_read(log, READ_FRESH, &read_back, NULL));
    OK(service_close(log, NULL));
    check_same_layout();

    OK(backup_part_check(dir, DIRECTORY_SHARD, &part, &mock.error));
    assert_int_equal(backup_part_check(dir, FIRST_SHARD, &part, &mock.error), WALRUS_E_DAMAGED);
    OK(backup_part_read_directory(dir, &part, &mock.error));
    assert_int_equal(part.cluster_id, written.cluster_id);
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
}

static void a_label_names_the_last_group_only_for_its_own_backup(void **state)
{
    static const char *const damaged[] = {"", "ab cd 12\n", "ab cd 12 34x\n", "ab cd 1f 34\n"};
    struct backup_part part;
    (void)state;
    mock_begin();
    mock_write_file(PART_ID_FILE, "00000000000000ab\n");
    mock_write_file(PART_LABEL_FILE, "00000000000000ab 00000000000000cd 12 34\n");
    OK(backup_part_read(mock.dir, &part, &mock.error));
    assert_true(part.backup_id == 0xab && part.cluster_id == 0xcd && part.shard == 12 && part.last_group == 34);
    mock_write_file(PART_ID_FILE, "00000000000000ac\n");
    OK(backup_part_read(mock.dir, &part, &mock.error));
    assert_true(part.backup_id == 0xac && part.shard == 12 && part.last_group == UINT64_MAX);
    for (size_t i = 0; i < COUNT_OF(damaged); i++) {
        mock_write_file(PART_LABEL_FILE, damaged[i]);
        assert_int_equal(backup_part_read(mock.dir, &part, &mock.error), WALRUS_E_DAMAGED);
    }
}

static void a_label_of_another_shard_refuses_a_part(void **state)
{
    char dir[] = "/tmp/walrus-mock-node.XXXXXX";
    char path[64];
    struct backup_part part;
    (void)state;
    (void)mock_end(NULL);
    assert_non_null(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/" PART_LABEL_FILE, dir);
    FILE *label = fopen(path, "we");
    assert_non_null(label);
    assert_true(fputs("ab cd 3 0\n", label) >= 0 && fclose(label) == 0);
    assert_int_equal(backup_part_check(dir, 2, &part, &mock.error), WALRUS_E_DAMAGED);
    assert_non_null(strstr(mock.error.message, "of shard 3"));
    assert_true(remove(path) == 0 && remove(dir) == 0);
}

static void fill_log(const char *dir, bool has_topic)
{
    struct walrus_options options;
    struct service *log = NULL;
    struct service_topic *topic = NULL;
    OK(walrus_options_init(&options, NULL));
    options.data_dir = dir;
    OK(service_open_local(&options, &log, NULL));
    OK(service_undo_configure(log, &(struct walrus_undo_settings){86400000, 1 << 30}, NULL));
    OK(service_topic_open(log, "a", WALRUS_CREATE, NULL, &topic, NULL));
    OK(service_append(topic, "x", 1, 0, NULL, NULL));
    service_topic_close(topic);
    if (!has_topic)
        OK(service_topic_delete(log, "a", NULL));
    OK(service_close(log, NULL));
}

/* A log that was made by hand has the ids of the first shard. Its deleted topics prove nothing. */
static void a_part_without_a_label_is_judged_by_its_ids(void **state)
{
    char dir[] = "/tmp/walrus-mock-node.XXXXXX";
    char command[64];
    struct backup_part part;
    (void)state;
    (void)mock_end(NULL);
    assert_non_null(mkdtemp(dir));
    fill_log(dir, false);
    OK(backup_part_check(dir, 2, &part, &mock.error));
    fill_log(dir, true);
    OK(backup_part_check(dir, FIRST_SHARD, &part, &mock.error));
    assert_int_equal(backup_part_check(dir, 2, &part, &mock.error), WALRUS_E_DAMAGED);
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
}

int run_stored_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_field_of_a_layout_is_stored_and_marks_the_log_as_a_directory),
        cmocka_unit_test(a_label_names_the_last_group_only_for_its_own_backup),
        cmocka_unit_test(a_label_of_another_shard_refuses_a_part),
        cmocka_unit_test(a_part_without_a_label_is_judged_by_its_ids),
    };
    return cmocka_run_group_tests_name("stored", tests, NULL, mock_end);
}
