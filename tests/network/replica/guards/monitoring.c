/* The threads of the monitor and of its work on files. A script stands in for the monitor's decisions. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rig.h"
#include "service/base/clock.h"
#include "network/cluster/monitor/disk_worker.h"
#include "network/cluster/monitor/monitor_thread.h"
#include "network/cluster/monitor/status.h"
#include "tests/support/comes_true.h"

#define OBSTACLE ".shard-1/identity.copy.new"

static const struct monitor_actions round_of_files = {.checks_files = true};
static const struct monitor_actions giving_up = {.gives_up = true, .given_up_by = 30};

/* ---- the disk worker ---- */

static struct disk_worker *start_worker(const struct monitor_actions *work)
{
    struct disk_worker *worker = NULL;
    OK(disk_worker_start(replica, &worker, &error));
    disk_worker_take(worker, work);
    return worker;
}

static void await(bool (*is_reached_locked)(void))
{
    pthread_mutex_lock(&replica->mutex);
    while (!is_reached_locked())
        wait_ms(&replica->changed, &replica->mutex, 1);
    pthread_mutex_unlock(&replica->mutex);
}

static bool has_complained(void)
{
    return replica->complaints[0].hash != 0;
}

static bool is_given_up(void)
{
    return replica->identity.given_up_by != 0;
}

static void a_replica_whose_files_were_deleted_stops(void **state)
{
    (void)state;
    replica->config.log.data_dir = rig.directory;
    disk_worker_stop(start_worker(&round_of_files));
    assert_int_equal(rig.failure_count, 0);
    assert_int_equal(rmdir(replica->files.raft_path), 0);
    disk_worker_stop(start_worker(&round_of_files));
    assert_int_equal(rig.failure_count, 1);
}

static void a_lost_file_of_the_log_is_damage(void **state)
{
    (void)state;
    assert_int_equal(unlink(path_of("catalog")), 0);
    disk_worker_stop(start_worker(&round_of_files));
    assert_int_equal(rig.failure_count, 0);
    assert_true(replica->repair_pending);
}

static void a_replica_whose_directory_was_replaced_stops(void **state)
{
    (void)state;
    char aside[sizeof rig.directory + 8];
    (void)snprintf(aside, sizeof aside, "%s.aside", rig.directory);
    replica->config.log.data_dir = rig.directory;
    assert_int_equal(rename(rig.directory, aside), 0);
    assert_int_equal(mkdir(rig.directory, 0700), 0);
    assert_int_equal(mknod(path_of("catalog"), S_IFREG | 0600, 0), 0);
    assert_int_equal(rename(aside, path_of("former")), 0);
    disk_worker_stop(start_worker(&round_of_files));
    assert_int_equal(rig.failure_count, 1);
    replica_unload(replica->service); /* its close would fail */
}

static void an_identity_that_could_not_be_stored_is_stored_at_the_stop(void **state)
{
    (void)state;
    replica->identity.epoch = 9;
    assert_int_equal(mkdir(path_of(OBSTACLE), 0700), 0);
    struct disk_worker *worker = start_worker(&round_of_files);
    await(has_complained);
    assert_false(replica_identity_is_stored(replica));
    assert_int_equal(rmdir(path_of(OBSTACLE)), 0);
    disk_worker_stop(worker);
    assert_int_equal(replica->stored_identity.epoch, 9);
}

static void a_generation_is_owed_until_it_is_stored(void **state)
{
    (void)state;
    pthread_mutex_lock(&replica->identity_mutex); /* the disk stalls */
    struct disk_worker *worker = start_worker(&giving_up);
    const bool is_owed_at_once = disk_worker_owes_generation(worker);
    await(is_given_up);
    const bool is_owed_meanwhile = disk_worker_owes_generation(worker);
    pthread_mutex_unlock(&replica->identity_mutex);
    assert_true(COMES_TRUE(!disk_worker_owes_generation(worker)));
    disk_worker_stop(worker);
    assert_true(is_owed_at_once && is_owed_meanwhile);
    assert_int_equal(replica->stored_identity.given_up_by, giving_up.given_up_by);
}

static void a_stop_does_not_drop_a_generation(void **state)
{
    const struct monitor_actions following = {.follows = true, .generation = {1, 30, 4, 2, {OWN_ID, PEER_ID}}};
    (void)state;
    replica->identity.promised = 1;
    replica_begin_stop(replica);
    struct disk_worker *worker = start_worker(&following);
    disk_worker_take(worker, &round_of_files);
    disk_worker_stop(worker);
    assert_int_equal(replica->stored_identity.generation.id, 30);
}

/* ---- probes ---- */

/* The test uses these only while the threads of the monitor do not exist. */
static struct script {
    bool is_running;
    bool has_probed;
    struct monitor_actions first;
    struct buffer answer;
    enum walrus_code call_code;
    enum monitor_event_kind outcome;
} script;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(void, monitor_step, struct monitor *monitor, const struct monitor_event *event, struct clock_pair now,
        struct monitor_actions *actions)
{
    *actions = (struct monitor_actions){0};
    if (!script.is_running) {
        REAL(monitor_step)(monitor, event, now, actions);
    } else if (!script.has_probed) {
        script.has_probed = true;
        *actions = script.first;
        actions->probed_slots = 1;
        monitor->peers[0].probe = (struct probe){PEER_ID, "node2:1"};
    } else if (event->kind != MONITOR_WAKE) {
        script.outcome = event->kind;
        replica_begin_stop(replica);
    }
}

REPLACE(enum walrus_code, status_call, struct peer *peer, struct walrus_slice *answer, struct walrus_error *failure)
{
    (void)peer, (void)failure;
    *answer = (struct walrus_slice){script.answer.bytes, script.answer.length};
    return script.call_code;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static void only_a_whole_answer_that_may_count_reaches_the_monitor(void **state)
{
    enum { ANSWERS, MALFORMED, CALL_FAILS, REFUSES, OWES_GENERATION, IS_REPLACED, CASE_COUNT };
    static const struct status status = {.report = {.id = PEER_ID, .level = LEVEL_NEWEST}, .client_address = ""};
    (void)state;
    for (unsigned i = ANSWERS; i < CASE_COUNT; i++) {
        struct monitor_thread *thread = NULL;
        enum monitor_event_kind expected = i == ANSWERS ? MONITOR_ANSWER : MONITOR_SILENCE;
        OK(rig_restart());
        script = (struct script){.is_running = true, .call_code = i == CALL_FAILS ? WALRUS_E_IO : WALRUS_OK};
        status_encode(&status, &script.answer);
        script.answer.length /= i == MALFORMED ? 2 : 1;
        rig.dial_errno = i == REFUSES ? ECONNREFUSED : 0;
        if (i == OWES_GENERATION)
            script.first = giving_up;
        if (i == IS_REPLACED) {
            rig.dial_errno = PEER_REPLACED;
            expected = MONITOR_REPLACED;
        }

        pthread_mutex_lock(&replica->identity_mutex); /* the disk stalls */
        OK(monitor_start(replica, &thread, &error));
        while (replica_wait(replica, HOUR_MS)) {
        }
        pthread_mutex_unlock(&replica->identity_mutex);
        monitor_stop(thread);
        script.is_running = false;
        buffer_free(&script.answer);
        assert_int_equal(script.outcome, expected);
    }
}

int run_monitoring_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_replica_whose_files_were_deleted_stops),
        CASE(a_lost_file_of_the_log_is_damage),
        CASE(a_replica_whose_directory_was_replaced_stops),
        CASE(an_identity_that_could_not_be_stored_is_stored_at_the_stop),
        CASE(a_generation_is_owed_until_it_is_stored),
        CASE(a_stop_does_not_drop_a_generation),
        CASE(only_a_whole_answer_that_may_count_reaches_the_monitor),
    };
    return cmocka_run_group_tests_name("monitoring", tests, NULL, NULL);
}
