/* A thread that runs an event loop never waits for a replica. This replica has no Raft loop, so nothing commits. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "network/cluster/machine/image.h"
#include "tests/support/aborts.h"

#define HOLD_MS 60000

static char directory[200];
static struct machine machine;
static struct outbox *outbox;
static struct service *service;
static struct service_topic *topic;

static void on_stop(void *context)
{
    (void)context;
    outbox_stop(outbox);
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes, (void)type, (void)walk;
    return remove(path);
}

static int set_up(void **state)
{
    const struct replica_rules rules = {{WALRUS_AT_LEAST_ONCE, 100}, WALRUS_BATCH_ENTRIES_MAX};
    const char *parent = getenv("TMPDIR");
    struct walrus_topic *created = NULL;
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s/walrus-waiting.XXXXXX", parent != NULL ? parent : "/tmp");
    assert_non_null(mkdtemp(directory));
    outbox = outbox_create(&(struct outbox_config){.origin = {1, 1, 1}});
    struct replicated_config config = {.outbox = outbox, .stop = on_stop};
    walrus_options_defaults(&config.options);
    config.options.data_dir = directory;
    assert_int_equal(replicated_create(&config, &service, NULL), WALRUS_OK);
    machine_init(&machine, service, outbox);
    assert_int_equal(machine_found(&machine, &rules, 100, LEVEL_NEWEST, NULL), WALRUS_OK);
    assert_int_equal(walrus_topic_open(service->log, "t", WALRUS_CREATE, NULL, &created, NULL), WALRUS_OK);
    walrus_topic_close(created);
    assert_int_equal(service_topic_open_with(service, "t", 0, NULL, &topic, READ_NO_WAIT, NULL), WALRUS_OK);
    static struct wait_scope loop = {.is_unlimited = true, .is_loop = true};
    (void)wait_scope_enter(&loop);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    (void)wait_scope_enter(NULL);
    service_topic_close(topic);
    (void)service_close(service, NULL);
    machine_fini(&machine);
    outbox_destroy(outbox);
    return nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

static void append_and_wait(void)
{
    (void)service_append(topic, "x", 1, 0, NULL, NULL);
}

static void send_barrier(void)
{
    (void)replicated_command(service, COMMAND_BARRIER, NULL, 0, NULL);
}

static void a_wait_for_a_commit_stops_the_process(void **state)
{
    (void)state;
    assert_aborts(append_and_wait, "wait_scope_is_loop()");
    assert_aborts(send_barrier, "wait_scope_is_loop()");
}

/* The router takes WALRUS_NONBLOCK off an append that completes later. */
static void an_append_during_the_hold_of_a_backup_is_left_to_a_worker(void **state)
{
    const struct walrus_slice entry = {"x", 1};
    struct walrus_pending pending;
    (void)state;
    outbox_hold(outbox, monotonic_ms() + HOLD_MS);
    assert_int_equal(service_append_start(topic, &entry, 1, 0, &pending, NULL, NULL), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(outbox_pending_bytes(outbox), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_wait_for_a_commit_stops_the_process),
        cmocka_unit_test(an_append_during_the_hold_of_a_backup_is_left_to_a_worker),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
