/* One pass of the scrub, on the test's thread. The stand-in for its waits plays the loop and the applier. */
#include "network/cluster/replica/identity_store.h"
#include "tests/cluster/promises/rig.h"

#include <unistd.h>

#include "network/cluster/machine/replicated.h"
#include "network/cluster/raft/scrub.h"
#include "network/cluster/raft_log/raft_check.h"
#include "service/core/backend.h"
#include "tests/cluster/scripted_node.h"

#define STEPS 3
#define DAMAGED_SEGMENT 4

static struct replica *const replica = &rig.replica;

static struct pass {
    unsigned damaged_step;  /* of the log, from 1; or 0 */
    uint64_t damaged_index; /* of the Raft log, or 0 */
    unsigned step_count;
    bool uses_log;
    bool has_renewed; /* the loop has taken a snapshot for the scrub */
    uint64_t dropped_index;
} pass;

STAND_IN(void, points_use_log, struct points *points)
{
    (void)points;
    pass.uses_log = true;
}

/* From here on a repair may replace the log, and a late finding would be held against the new one. */
STAND_IN(void, points_leave_log, struct points *points)
{
    (void)points;
    pass.uses_log = false;
    if (pass.step_count == pass.damaged_step)
        assert_true(suspects_include(&replica->repair.suspects, DAMAGED_SEGMENT));
}

STAND_IN(enum walrus_code, walrus_log_info, struct walrus_log *log, struct walrus_log_info *info,
         struct walrus_error *error)
{
    (void)log, (void)error;
    info->block_bytes = STEPS;
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, walrus_scrub_step, struct walrus_log *log, struct walrus_scrub *scrub, uint64_t bytes,
         struct walrus_error *error)
{
    (void)log, (void)bytes;
    assert_true(pass.uses_log);
    assert_int_equal(replica->scrub.ended_count, 0);
    scrub->done_bytes = ++pass.step_count;
    scrub->complete = pass.step_count == STEPS;
    if (pass.step_count != pass.damaged_step)
        return WALRUS_OK;
    (void)service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "an entry is damaged");
    error->segment = DAMAGED_SEGMENT;
    return WALRUS_E_DAMAGED;
}

STAND_IN(uint64_t, raft_check_closed, const char *path, char finding[RAFT_FINDING_MAX])
{
    (void)path;
    (void)snprintf(finding, RAFT_FINDING_MAX, "a segment is damaged");
    return pass.damaged_index;
}

/* The scrub rests only after the pass that was requested. */
STAND_IN(int, pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
         const struct timespec *end)
{
    (void)condition, (void)mutex, (void)clock, (void)end;
    replica->state.phase = PHASE_STOPPING;
    return ETIMEDOUT;
}

/* A snapshot needs a new entry, which the barrier supplies. */
static bool serve_as_loop(void)
{
    pass.has_renewed |= atomic_exchange(&replica->scrub.renews_raft_files, 0) != 0;
    if (rig.barrier_count > 0)
        pass.dropped_index = atomic_exchange(&replica->scrub.drops_raft_until, 0);
    return false;
}

static void begin_sound(void)
{
    static struct image image;
    static struct service service;
    pass = (struct pass){0};
    service.log = (struct walrus_log *)&pass; /* only the stand-ins get it */
    replica->service = &service;
    replica->image = &image;
    replica->config.scrub_interval_ms = 1;
    replica->identity.has_witness = true;
    rig.on_wait = serve_as_loop;
    const struct buffer bytes = {.bytes = (uint8_t *)&pass, .length = 1};
    assert_int_equal(node_files_write_image(&replica->files, &bytes, NULL), WALRUS_OK);
    assert_int_equal(replica_store_identity(replica, NULL), WALRUS_OK);
}

static void run_pass(void)
{
    assert_int_equal(scrub_request(replica), 1);
    (void)scrub_run(replica);
    assert_int_equal(replica->scrub.ended_count, 1);
    assert_int_equal(pass.step_count, STEPS);
}

static void a_pass_over_sound_files_finds_nothing(void **state)
{
    (void)state;
    begin_sound();
    run_pass();
    assert_true(pass.has_renewed);
    assert_int_equal(replica->repair.damages + script.save_count, 0);
    assert_true(rig_has_file(rig.dir, REPLICA_MARKER));
}

/* The running pass may have read a file before the damage that the operator asks about. */
static void a_request_waits_for_a_pass_that_begins_after_it(void **state)
{
    (void)state;
    replica->scrub.begun_count = 1;
    assert_int_equal(scrub_request(replica), 2);
}

static void a_pass_reports_a_damaged_entry_and_goes_on(void **state)
{
    (void)state;
    begin_sound();
    pass.damaged_step = 2;
    run_pass();
    assert_true(replica->repair_pending);
}

static void a_pass_restores_the_identity(void **state)
{
    (void)state;
    for (unsigned loses_both = 0; loses_both < 2; loses_both++) {
        rig_reset();
        begin_sound();
        assert_int_equal(unlinkat(replica->files.shard_fd, "identity.copy", 0), 0);
        if (loses_both)
            assert_int_equal(unlinkat(replica->files.shard_fd, "identity", 0), 0);
        run_pass();
        assert_int_equal(rig_read_identity().group_id, RIG_GROUP);
        assert_int_equal(replica->repair.repairs, 1);
    }
}

/* A snapshot would roll back the files of a copy that may be the last one with its newest entries. */
static void a_pass_repairs_by_a_snapshot_unless_the_files_must_stay(void **state)
{
    (void)state;
    for (unsigned repairs = 0; repairs < 2; repairs++) {
        rig_reset();
        begin_sound();
        replica->keeps_files = !repairs;
        pass.damaged_index = 9;
        rig_put_file(rig.dir, ".shard-1/image", "a damaged image");
        run_pass();
        assert_int_equal(script.save_count, repairs);
        assert_int_equal(pass.has_renewed, repairs);
        assert_int_equal(pass.dropped_index, repairs ? 9 : 0);
        assert_int_equal(replica->repair.repairs, 2 * repairs);
    }
}

static void damage_that_the_loop_has_not_removed_counts_as_no_repair(void **state)
{
    (void)state;
    begin_sound();
    rig.on_wait = NULL;
    pass.damaged_index = 9;
    run_pass();
    assert_int_equal(replica->repair.repairs, 0);
    assert_int_equal(replica->scrub.drops_raft_until, 9);
}

int test_scrubbing(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_pass_over_sound_files_finds_nothing),
        RIG_TEST(a_request_waits_for_a_pass_that_begins_after_it),
        RIG_TEST(a_pass_reports_a_damaged_entry_and_goes_on),
        RIG_TEST(a_pass_restores_the_identity),
        RIG_TEST(a_pass_repairs_by_a_snapshot_unless_the_files_must_stay),
        RIG_TEST(damage_that_the_loop_has_not_removed_counts_as_no_repair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
