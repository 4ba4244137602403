/* The runner's decisions about real files that the simulation cannot produce. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/runner/runner_step.h"

#define SHARD 2
#define GROUP_ID 77

static const struct cluster_config config = {.node_id = 1};
static struct runner_event event;
static char dir[64];

/* The folder of a replica, which the layout wants on another node. */
static void make_folder(const struct identity *identity)
{
    char log_dir[PATH_MAX];
    struct node_files files;
    (void)snprintf(dir, sizeof dir, "/tmp/walrus-runner.XXXXXX");
    assert_non_null(mkdtemp(dir));
    replica_files_log_dir(dir, SHARD, log_dir);
    assert_int_equal(node_files_open(&files, dir, SHARD, log_dir, NULL), WALRUS_OK);
    if (identity != NULL)
        assert_int_equal(node_files_write_identity(&files, identity, NULL), WALRUS_OK);
    node_files_close(&files);
    event.facts = (struct runner_facts){
        .is_marked = true, .has_place = true, .place = {.group_id = GROUP_ID, .wanted_count = 1, .wanted = {2}}};
}

static int remove_folder(void **state)
{
    (void)state;
    return replica_files_delete(dir, SHARD, NULL) == WALRUS_OK ? rmdir(dir) : -1;
}

static void examine_with_free_descriptors(unsigned count)
{
    struct rlimit before;
    int lowest_free = open("/", O_RDONLY | O_CLOEXEC);
    close(lowest_free);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)lowest_free + count, before.rlim_max}), 0);
    replica_files_examine(dir, SHARD, &event.facts.files);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
}

static enum runner_verb first_verb(void)
{
    struct runner_state state;
    runner_state_init(&state, &config, SHARD, false);
    return runner_step(&state, &event, 1)->verb;
}

static void a_lack_of_descriptors_deletes_no_member(void **state)
{
    (void)state;
    make_folder(&(struct identity){.group_id = GROUP_ID, .node_id = 1, .joined = true});
    for (unsigned count = 0; count < 4; count++) {
        examine_with_free_descriptors(count);
        assert_int_not_equal(first_verb(), RUNNER_DELETE);
    }
    replica_files_examine(dir, SHARD, &event.facts.files);
    assert_int_equal(first_verb(), RUNNER_RESUME);
}

static void an_empty_folder_is_deleted(void **state)
{
    (void)state;
    make_folder(NULL);
    replica_files_examine(dir, SHARD, &event.facts.files);
    assert_int_equal(first_verb(), RUNNER_DELETE);
}

/* Version 0.2.3 does not update the list, so it can lack a copy. */
static void a_recovered_copy_opens_with_a_stale_list(void **state)
{
    (void)state;
    make_folder(&(struct identity){.group_id = GROUP_ID + 1, .former_id = GROUP_ID, .node_id = 1, .joined = true});
    replica_files_examine(dir, SHARD, &event.facts.files);
    event.facts.own = (struct own_copy){.has_list = true};
    assert_int_equal(first_verb(), RUNNER_RESUME);
    event.facts.place.group_id = GROUP_ID + 2;
    assert_int_equal(first_verb(), RUNNER_SET_ASIDE);
}

static void the_layout_stands_in_for_an_unreadable_list(void **state)
{
    (void)state;
    make_folder(&(struct identity){.group_id = GROUP_ID, .node_id = 1, .joined = true});
    replica_files_examine(dir, SHARD, &event.facts.files);
    event.facts.own = (struct own_copy){.is_unknown = true};
    assert_int_equal(first_verb(), RUNNER_RESUME);
    event.facts.place.group_id = GROUP_ID + 1;
    assert_int_equal(first_verb(), RUNNER_WAIT);
    event.facts.has_place = false;
    event.facts.place = (struct layout_shard){0};
    assert_int_equal(first_verb(), RUNNER_WAIT);
}

static void create_file(int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    close(fd);
}

static bool has_first_log_at_top(void)
{
    char log_dir[PATH_MAX];
    replica_files_log_dir(dir, FIRST_SHARD, log_dir);
    return strcmp(log_dir, dir) == 0;
}

/* A crash has left `.shard-1` without its folder `log`, which a copy from before the conversion lacks too. */
static void an_unfinished_first_folder_is_no_old_copy(void **state)
{
    static const char *const signs[] = {"catalog", ".shard-1/identity", ".shard-1/identity.copy", ".shard-1/image"};
    struct replica_files files;
    (void)state;
    make_folder(NULL);
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(mkdirat(fd, ".shard-1", 0700), 0);
    assert_int_equal(mkdirat(fd, ".shard-1/raft", 0700), 0);
    assert_true(has_first_log_at_top());
    assert_int_equal(replica_files_mark(dir, NULL), WALRUS_OK);
    assert_false(has_first_log_at_top());
    replica_files_examine(dir, FIRST_SHARD, &files);
    assert_false(files.was_member || files.is_unreadable);
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        create_file(fd, signs[i]);
        assert_true(has_first_log_at_top());
        assert_int_equal(unlinkat(fd, signs[i], 0), 0);
    }
    assert_int_equal(replica_files_delete(dir, FIRST_SHARD, NULL), WALRUS_OK);
    assert_int_equal(unlinkat(fd, ".sharded", 0), 0);
    assert_int_equal(unlinkat(fd, "replica", 0), 0);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_lack_of_descriptors_deletes_no_member, remove_folder),
        cmocka_unit_test_teardown(an_empty_folder_is_deleted, remove_folder),
        cmocka_unit_test_teardown(a_recovered_copy_opens_with_a_stale_list, remove_folder),
        cmocka_unit_test_teardown(the_layout_stands_in_for_an_unreadable_list, remove_folder),
        cmocka_unit_test_teardown(an_unfinished_first_folder_is_no_old_copy, remove_folder),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
