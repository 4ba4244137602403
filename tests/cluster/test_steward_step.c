/* The steward's decisions about real files that the simulation cannot produce. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "service/cluster/steward/steward_step.h"

#define SHARD 2
#define GROUP_ID 77

static const struct cluster_config config = {.node_id = 1};
static struct steward_event event;
static char dir[64];

/* The folder of a replica, which the layout wants on another node. */
static void make_folder(const struct identity *identity)
{
    char log_dir[PATH_MAX];
    struct node_files files;
    (void)snprintf(dir, sizeof dir, "/tmp/walrus-steward.XXXXXX");
    assert_non_null(mkdtemp(dir));
    replica_files_log_dir(dir, SHARD, log_dir);
    assert_int_equal(node_files_open(&files, dir, SHARD, log_dir, NULL), WALRUS_OK);
    if (identity != NULL)
        assert_int_equal(node_files_write_identity(&files, identity, NULL), WALRUS_OK);
    node_files_close(&files);
    event.facts = (struct steward_facts){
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

static enum steward_verb first_verb(void)
{
    struct steward_state state;
    steward_state_init(&state, &config, SHARD, false);
    return steward_step(&state, &event, 1)->verb;
}

static void a_lack_of_descriptors_deletes_no_member(void **state)
{
    (void)state;
    make_folder(&(struct identity){.group_id = GROUP_ID, .node_id = 1, .joined = true});
    for (unsigned count = 0; count < 4; count++) {
        examine_with_free_descriptors(count);
        assert_int_not_equal(first_verb(), STEWARD_DELETE);
    }
    replica_files_examine(dir, SHARD, &event.facts.files);
    assert_int_equal(first_verb(), STEWARD_RESUME);
}

static void an_empty_folder_is_deleted(void **state)
{
    (void)state;
    make_folder(NULL);
    replica_files_examine(dir, SHARD, &event.facts.files);
    assert_int_equal(first_verb(), STEWARD_DELETE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_lack_of_descriptors_deletes_no_member, remove_folder),
        cmocka_unit_test_teardown(an_empty_folder_is_deleted, remove_folder),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
