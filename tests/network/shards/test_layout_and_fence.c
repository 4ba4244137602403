/* The stored layout, the fence and the folders of replicas, on plain logs. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/core/backend.h"
#include "network/cluster/machine/fence.h"
#include "network/cluster/placement/layout.h"
#include "network/cluster/replica/replica_files.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)
#define WRITERS 4
#define UPDATES 25

static char directory[64];
static struct service *service;
static struct walrus_error error;

static void shell(const char *command)
{
    char line[600];
    (void)snprintf(line, sizeof line, "cd %s && %s", directory, command);
    assert_int_equal(system(line), 0); /* NOLINT(cert-env33-c) */
}

static int open_log(void **state)
{
    struct walrus_options options;
    (void)state;
    (void)snprintf(directory, sizeof directory, "/tmp/walrus-shards.XXXXXX");
    assert_non_null(mkdtemp(directory));
    OK(walrus_options_init(&options, &error));
    options.data_dir = directory;
    OK(service_open_local(&options, &service, &error));
    return 0;
}

static int close_log(void **state)
{
    (void)state;
    OK(service_close(service, &error));
    shell("rm -r \"$PWD\"");
    return 0;
}

/* ---- the layout ---- */

static enum walrus_code count_up(struct layout *layout, void *context, struct walrus_error *unused)
{
    (void)context, (void)unused;
    layout->shard_count = 1;
    layout->shards[1].bytes++;
    return WALRUS_OK;
}

static void *update_often(void *successes)
{
    for (unsigned i = 0; i < UPDATES; i++)
        *(_Atomic uint64_t *)successes += layout_update(service, count_up, NULL, NULL) == WALRUS_OK;
    return NULL;
}

static void test_concurrent_updates_lose_none(void **state)
{
    static struct layout layout;
    _Atomic uint64_t successes = 0;
    pthread_t threads[WRITERS];
    (void)state;
    OK(layout_read(service, READ_FRESH, &layout, &error));
    assert_int_equal(layout.version, 0);
    for (unsigned i = 0; i < WRITERS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, update_often, &successes), 0);
    for (unsigned i = 0; i < WRITERS; i++)
        pthread_join(threads[i], NULL);
    OK(layout_read(service, READ_FRESH, &layout, &error));
    assert_true(successes >= UPDATES);
    assert_int_equal(layout.shards[1].bytes, successes);
}

static enum walrus_code be_overtaken(struct layout *layout, void *calls, struct walrus_error *failure)
{
    if ((*(unsigned *)calls)++ > 0)
        return WALRUS_E_EXISTS;
    layout->copies = 5;
    return layout_update(service, count_up, NULL, failure);
}

static void test_an_overtaken_update_has_no_effect(void **state)
{
    static struct layout layout;
    unsigned calls = 0;
    (void)state;
    OK(layout_update(service, be_overtaken, &calls, &error));
    OK(layout_read(service, READ_FRESH, &layout, &error));
    assert_int_equal(calls, 2);
    assert_int_equal(layout.copies, 0);
    assert_int_equal(layout.shards[1].bytes, 1);
}

/* ---- the fence ---- */

static struct fence fence;

static enum walrus_code command(enum fence_verb verb, uint64_t id)
{
    uint8_t body[16];
    wire_store64(body, verb);
    wire_store64(body + 8, id);
    return fence_command(&fence, body, sizeof body, &error);
}

static bool admits(enum mutation_kind kind, const char *name, uint64_t ticket)
{
    const struct mutation mutation = {kind, .name = name, .other_name = name, .ticket = ticket, .result.error = &error};
    enum walrus_code code = fence_check(&fence, service->log, &mutation);
    assert_true(code == WALRUS_OK || (code == WALRUS_E_DELETED && error.system_errno == EREMCHG));
    return code == WALRUS_OK;
}

static enum walrus_code retire(const char *unit, uint64_t ticket)
{
    return fence_retire(&fence, service->log, &(struct mutation){MUTATION_RETIRE, .name = unit, .ticket = ticket});
}

static void make_topic(const char *name)
{
    struct service_topic *topic = NULL;
    OK(service_topic_open(service, name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &error));
    OK(service_append(topic, "x", 1, 0, NULL, &error));
    service_topic_close(topic);
}

static void test_the_fence_closes_only_for_the_chosen_directory(void **state)
{
    (void)state;
    fence.floor = fence.directory_id = 0;
    assert_int_equal(command(FENCE_CLOSE, 0), WALRUS_E_INVALID);
    OK(command(FENCE_CHOOSE, 7));
    OK(command(FENCE_CHOOSE, 8));
    assert_int_equal(command(FENCE_CLOSE, 7), WALRUS_E_INVALID);
    assert_true(admits(MUTATION_TOPIC_CREATE, "t", 0));
    OK(command(FENCE_CLOSE, 8));
    assert_int_equal(command(FENCE_CHOOSE, 0), WALRUS_E_EXISTS);
    make_topic("old/a");
    assert_true(admits(MUTATION_TOPIC_CREATE, "old/b", 0));
    assert_false(admits(MUTATION_TOPIC_CREATE, "t", 0));
    assert_false(admits(MUTATION_TOPIC_CREATE, "new/a", 0));
    assert_false(admits(MUTATION_NAMESPACE_CREATE, "t", 0));
    assert_false(admits(MUTATION_TOPIC_RESTORE, "t", 0));
    assert_false(admits(MUTATION_GROUP_CREATE, "g", 0));
    assert_false(admits(MUTATION_SET_ATTRIBUTES, "", 0));
    assert_true(admits(MUTATION_SET_ATTRIBUTES, "old", 0));
}

static void test_a_retired_ticket_creates_nothing(void **state)
{
    (void)state;
    fence.floor = 1;
    OK(service_undo_configure(service, &(struct walrus_undo_settings){3600000, 1 << 30}, &error));
    OK(service_partitions_create(service, "orders", NULL, 4, &error));
    make_topic("orders/0");
    make_topic("kept/a");
    OK(service_topic_unlink(service, "kept/a", NULL, &error));
    OK(service_namespace_remove(service, "kept", &error));
    assert_int_equal(retire("orders/0", 20), WALRUS_E_BUSY);
    assert_int_equal(retire("kept", 20), WALRUS_E_BUSY);
    assert_true(admits(MUTATION_TOPIC_CREATE, "ke", 10));
    OK(retire("ke", 10));
    OK(retire("other", 5));
    assert_false(admits(MUTATION_TOPIC_CREATE, "ke", 10));
    assert_false(admits(MUTATION_TOPIC_CREATE, "orders/1", 9));
    assert_true(admits(MUTATION_TOPIC_CREATE, "orders/1", 11));
    assert_true(admits(MUTATION_TOPIC_CREATE, "kept/b", 3));
    assert_true(admits(MUTATION_GROUP_CREATE, "g", TICKET_FOR_SETTINGS));
}

/* ---- folders ---- */

static void test_the_first_shard_takes_only_its_own_files_along(void **state)
{
    (void)state;
    make_topic("t");
    shell("mkdir .shard-1 && touch .shard-1/image notes.txt my-catalog marks");
    OK(replica_files_set_aside(directory, 1, 0xab, &error));
    shell("test -e .shard-1.00000000000000ab/image -a -e .shard-1.00000000000000ab/log/catalog");
    shell("test \"$(LC_ALL=C ls | xargs)\" = 'lock marks my-catalog notes.txt'");
}

static void test_an_interrupted_removal_is_completed(void **state)
{
    (void)state;
    shell("mkdir -p .shard-1.gathering/log .shard-3.deleted/log .shard-4/log && mv cursors .shard-1.gathering/log");
    OK(replica_files_tidy(directory, &error));
    shell("test -e .shard-1/log/catalog -a -e .shard-1/log/cursors -a ! -e .shard-3.deleted -a -d .shard-4");
    OK(replica_files_delete(directory, 1, &error));
    shell("test \"$(ls -d .shard-*)\" = .shard-4");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_concurrent_updates_lose_none, open_log, close_log),
        cmocka_unit_test_setup_teardown(test_an_overtaken_update_has_no_effect, open_log, close_log),
        cmocka_unit_test_setup_teardown(test_the_fence_closes_only_for_the_chosen_directory, open_log, close_log),
        cmocka_unit_test_setup_teardown(test_a_retired_ticket_creates_nothing, open_log, close_log),
        cmocka_unit_test_setup_teardown(test_the_first_shard_takes_only_its_own_files_along, open_log, close_log),
        cmocka_unit_test_setup_teardown(test_an_interrupted_removal_is_completed, open_log, close_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
