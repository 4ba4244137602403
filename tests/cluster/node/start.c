/* start.c - what a node opens, founds or refuses, by the folders that it finds at its start. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "network/cluster/node/cluster_node.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/shards/conversion.h"
#include "network/cluster/shards/node_calls.h"
#include "tests/cluster/node/mock_node.h"

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];

/* Starts a second node with the settings of the mock's, and stops it. */
static enum walrus_code start_and_stop(void)
{
    struct cluster_node *node = NULL;
    struct service *service = NULL;
    enum walrus_code code =
        cluster_node_open(&mock.node->config, &(struct gateway_config){0}, &service, &node, &mock.error);
    if (code == WALRUS_OK)
        code = service_close(service, &mock.error);
    cluster_node_free(node);
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++)
        assert_false(mock.copies[id].is_open);
    return code;
}

static void make_folder(const char *name)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", mock.dir, name);
    assert_int_equal(mkdir(path, 0700), 0);
}

/* A first shard from before any conversion has its log in the data directory. */
static void make_old_first_shard(const struct identity *identity)
{
    make_folder(".shard-1");
    mock_make_folder(FIRST_SHARD, identity);
}

static void begin_as_unsharded_member(void)
{
    mock_begin();
    make_old_first_shard(&(struct identity){.group_id = GROUP_OF(FIRST_SHARD), .node_id = 1, .joined = true});
}

static void begin_as_sharded_member(void)
{
    mock_begin();
    OK(replica_files_mark(mock.dir, NULL));
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++)
        mock_make_member(id, GROUP_OF(id));
}

static void a_node_without_a_key_serves_no_remote_client(void **state)
{
    (void)state;
    begin_as_unsharded_member();
    OK(start_and_stop());
    assert_true(mock_count("start gateway without key") == 1 && mock_count("attach 1") == 1);
    assert_int_equal(mock_count("serve 1"), 0);
    assert_false(replica_files_are_marked(mock.dir));
}

static void a_stop_reports_a_copy_that_could_not_be_closed(void **state)
{
    (void)state;
    begin_as_unsharded_member();
    mock_fail("close 1");
    FAILS(start_and_stop());
    assert_non_null(strstr(mock.error.message, "close 1"));
}

static void a_stop_without_a_majority_gives_the_requests_of_every_replica_up(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock.copies[2].is_open = true;
    mock.node->port = (struct peer_port *)&mock;
    OK(node_connect(mock.node, FIRST_SHARD, NULL, NULL));
    assert_int_equal(mock.client.gives_up(mock.client.context, 0, true), 0);
    cluster_node_begin_stop(mock.node);
    assert_int_equal(pthread_join(mock.node->stop_limit, NULL), 0);
    mock_run_last_thread(10);
    assert_true(mock_in_order("wait", "stop outbox 0") && mock_count("stop outbox 2") == 1);
    assert_true(directory->is_stalled && mock.copies[2].is_stalled);
    assert_int_equal(mock.client.gives_up(mock.client.context, 0, true), EINTR);
}

static void a_stray_folder_marks_no_node(void **state)
{
    (void)state;
    begin_as_unsharded_member();
    mock_make_member(2, OTHER_GROUP);
    assert_int_equal(start_and_stop(), WALRUS_E_NOT_EMPTY);
    assert_false(replica_files_are_marked(mock.dir));

    begin_as_unsharded_member();
    mock_make_member(DIRECTORY_SHARD, OTHER_GROUP);
    OK(start_and_stop());
    assert_false(replica_files_are_marked(mock.dir));
}

/* Such a node would otherwise found a second cluster. */
static void a_node_that_has_lost_its_mark_is_still_sharded(void **state)
{
    (void)state;
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++) {
        mock_begin();
        mock_make_member(id, GROUP_OF(id));
        OK(start_and_stop());
        assert_true(replica_files_are_marked(mock.dir) && mock_in_order("fsync", "open 0"));
        assert_int_equal(mock_count("open 1"), 0);
    }
    mock_begin();
    OK(replica_files_mark(mock.dir, NULL));
    OK(start_and_stop());
    assert_true(mock_count("open 0") == 1 && mock_count("open 1") == 0 && !directory->config.order.founds);
}

static void a_node_that_meets_a_sharded_cluster_keeps_its_log(void **state)
{
    (void)state;
    begin_as_unsharded_member();
    mock_fail_with("open 1", WALRUS_E_INVALID, EXDEV);
    OK(start_and_stop());
    assert_true(replica_files_are_marked(mock.dir) && mock_has_file("catalog") && mock_has_file(".shard-1"));

    mock_begin();
    make_old_first_shard(NULL);
    mock_fail_with("open 1", WALRUS_E_INVALID, EXDEV);
    assert_int_equal(start_and_stop(), WALRUS_E_NOT_EMPTY);
    assert_true(!replica_files_are_marked(mock.dir) && mock_has_file("catalog"));

    begin_as_unsharded_member();
    mock_fail("open 1");
    FAILS(start_and_stop());
    assert_false(replica_files_are_marked(mock.dir));
}

static void finish_replay(void)
{
    mock.copies[FIRST_SHARD].has_begun = true;
}

static void a_node_that_was_down_during_a_conversion_catches_up_first(void **state)
{
    (void)state;
    begin_as_unsharded_member();
    mock_make_member(DIRECTORY_SHARD, GROUP_OF(DIRECTORY_SHARD));
    mock.copies[FIRST_SHARD].has_begun = false;
    mock_before("wait", finish_replay);
    OK(start_and_stop());
    assert_int_equal(mock_count("has begun 1"), 2);
}

static void a_start_finishes_an_interrupted_deletion(void **state)
{
    (void)state;
    begin_as_sharded_member();
    make_folder(".shard-2.deleted");
    mock_fail("open 0"); /* as if another process had the directory's lock */
    FAILS(start_and_stop());
    assert_true(mock_has_file(".shard-2.deleted"));
    mock_fail(NULL);
    OK(start_and_stop());
    assert_false(mock_has_file(".shard-2.deleted"));
}

static void a_recovery_refounds_only_the_named_group(void **state)
{
    (void)state;
    for (uint64_t named = 0; named <= MOCK_SHARDS + 1; named++) {
        begin_as_sharded_member();
        mock.node->config.recover_from = GROUP_OF(named);
        OK(start_and_stop());
        for (uint64_t id = 0; id <= MOCK_SHARDS; id++)
            assert_int_equal(mock.copies[id].config.recover_from, id == named ? GROUP_OF(id) : 0);
    }
}

static void a_directory_serves_only_when_it_is_complete(void **state)
{
    static const char *const steps[] = {"listen 0", "offer directory", "offer points 0", "revoke again"};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        mock_begin();
        mock_fail(steps[i]);
        FAILS(conversion_resume(mock.node, &mock.error));
        assert_false(directory->is_open || mock.node->is_marked || mock_count("serve 0") > 0);
        assert_int_equal(mock.node->replica_count, 0);
    }
}

static void only_a_backup_of_the_directory_founds_one(void **state)
{
    (void)state;
    begin_as_sharded_member();
    OK(start_and_stop());
    assert_false(directory->config.order.founds);

    mock_begin();
    mock_make_folder(DIRECTORY_SHARD, NULL);
    mock.node->config.must_join = true;
    assert_int_equal(start_and_stop(), WALRUS_E_NOT_EMPTY);
    mock.node->config.must_join = false;
    mock_write_file(".shard-0/log/.backup-part", "1 2 1 0\n");
    assert_int_equal(start_and_stop(), WALRUS_E_DAMAGED);
    assert_non_null(strstr(mock.error.message, "holds the part of shard 1"));
    assert_int_equal(mock_count("open 0"), 0);

    mock.has_sound_backup = true;
    mock.node->config.segment_entries = 50;
    OK(start_and_stop());
    assert_true(directory->config.order.founds && directory->config.segment_entries == 50);
}

int run_start_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_without_a_key_serves_no_remote_client),
        cmocka_unit_test(a_stop_reports_a_copy_that_could_not_be_closed),
        cmocka_unit_test(a_stop_without_a_majority_gives_the_requests_of_every_replica_up),
        cmocka_unit_test(a_stray_folder_marks_no_node),
        cmocka_unit_test(a_node_that_has_lost_its_mark_is_still_sharded),
        cmocka_unit_test(a_node_that_meets_a_sharded_cluster_keeps_its_log),
        cmocka_unit_test(a_node_that_was_down_during_a_conversion_catches_up_first),
        cmocka_unit_test(a_start_finishes_an_interrupted_deletion),
        cmocka_unit_test(a_recovery_refounds_only_the_named_group),
        cmocka_unit_test(a_directory_serves_only_when_it_is_complete),
        cmocka_unit_test(only_a_backup_of_the_directory_founds_one),
    };
    return cmocka_run_group_tests_name("start", tests, NULL, mock_end);
}
