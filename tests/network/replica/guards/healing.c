/* A load that fails leads to a peer's copy if that can help, and otherwise stops the replica with its files intact. */
#include "network/cluster/replica/heal.h"

#include <errno.h>

#include "rig.h"
#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/space.h"

#define HEAL_CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

static const struct {
    enum walrus_code code;
    bool is_fatal;
} failures[] = {{WALRUS_E_DAMAGED, false},  {WALRUS_E_NOT_FOUND, false}, {WALRUS_E_IO, false},
                {WALRUS_E_RANGE, false},    {WALRUS_E_NO_SPACE, false},  {WALRUS_E_PERMISSION, true},
                {WALRUS_E_NO_MEMORY, true}, {WALRUS_E_VERSION, true}};

static struct healer healer;

static struct planted {
    enum walrus_code load_code;
    enum walrus_code fetch_code;
    unsigned load_count;
    unsigned fetch_count;
} planted;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
__typeof__(heal_begin) __real_heal_begin;
__typeof__(heal_roll_back) __real_heal_roll_back;
__typeof__(heal_work) __real_heal_work;
__typeof__(heal_after_apply) __real_heal_after_apply;
__typeof__(heal_end) __real_heal_end;

static enum walrus_code fail_load(struct walrus_error *failure)
{
    planted.load_count++;
    return service_fail(failure, planted.load_code, EIO, "a planted failure");
}

REPLACE(enum walrus_code, machine_load, struct machine *own, struct image *image, uint64_t now_ms,
        struct walrus_error *failure)
{
    return planted.load_code != WALRUS_OK ? fail_load(failure) : REAL(machine_load)(own, image, now_ms, failure);
}

REPLACE(enum walrus_code, machine_load_log, struct machine *own, struct image *image, struct walrus_error *failure)
{
    return planted.load_code != WALRUS_OK ? fail_load(failure) : REAL(machine_load_log)(own, image, failure);
}

/* The replica stops after a few attempts, so that a healer which never gives up fails its test. */
REPLACE(enum walrus_code, fetch_image, struct replica *own, const struct fetch_order *order, struct image **image,
        struct walrus_error *failure)
{
    if (planted.fetch_code == WALRUS_OK)
        return REAL(fetch_image)(own, order, image, failure);
    if (++planted.fetch_count == 2)
        replica_begin_stop(own);
    return service_fail(failure, planted.fetch_code, EIO, "a planted failure");
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static int set_up(void **state)
{
    (void)rig_set_up(state);
    OK(saver_write(replica, replica->image, &error));
    set_voters(1);
    healer = (struct healer){.replica = replica, .saver.replica = replica};
    cross_check_init(&healer.cross_check, replica);
    return 0;
}

static int tear_down(void **state)
{
    planted = (struct planted){0};
    REAL(heal_end)(&healer);
    return rig_tear_down(state);
}

static void begin_again(void)
{
    assert_int_equal(tear_down(NULL), 0);
    assert_int_equal(set_up(NULL), 0);
}

static void a_copy_whose_rollback_fails_is_not_served(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(failures); i++) {
        begin_again();
        planted.load_code = failures[i].code;
        replica->keeps_files = true;
        REAL(heal_roll_back)(&healer);
        assert_false(replica_is_loaded(replica) || replica->keeps_files);
        assert_int_equal(rig.failure_count, failures[i].is_fatal);
        assert_int_equal(replica->repair.required_index, machine->applied_index);
        assert_null(replica->image);
        assert_non_null(healer.own); /* it may be the newest image that any node has */
    }
}

static bool stop_while_waiting(struct replica *own)
{
    replica_begin_stop(own);
    return false;
}

static void a_copy_that_may_be_the_last_one_is_not_rolled_back(void **state)
{
    (void)state;
    planted.load_code = WALRUS_E_PERMISSION;
    replica->keeps_files = true;
    set_voters(3);
    report_of(2)->answers = report_of(3)->answers = false;
    health_report_damage(replica, &(struct walrus_error){.segment = WALRUS_NOWHERE});
    REAL(heal_work)(&healer);
    assert_true(replica->keeps_files && replica->repair_pending);

    set_voters(5);
    report_of(2)->answers = report_of(4)->answers = report_of(5)->answers = false;
    REAL(heal_work)(&healer); /* two of five could not commit the newest entries again */
    assert_true(replica->keeps_files && replica->repair_pending);

    report_of(4)->answers = true;
    replica->may_roll_back = stop_while_waiting;
    REAL(heal_work)(&healer);
    assert_true(replica_is_stopping(replica) && replica->keeps_files && replica->repair_pending);
    assert_int_equal(planted.load_count, 0);
}

static void a_start_fails_unless_a_peer_can_help(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(failures); i++) {
        begin_again();
        set_voters(3);
        planted.load_code = failures[i].code;
        replica->keeps_files = true;
        FAILS(failures[i].is_fatal ? failures[i].code : WALRUS_OK, REAL(heal_begin)(&healer, replica, &error));
        assert_true(failures[i].is_fatal || !replica_is_loaded(replica));
        assert_false(replica->keeps_files);
        assert_true(exists(".shard-1/image"));

        /* The second load would roll the files back, and only then meet the same refusal. */
        assert_int_equal(planted.load_count, failures[i].code == WALRUS_E_PERMISSION ? 1 : 2);
    }
}

static void an_only_node_does_not_take_a_full_disk_for_damage(void **state)
{
    (void)state;
    set_voters(1);
    planted.load_code = WALRUS_E_NO_SPACE;
    FAILS(WALRUS_E_NO_SPACE, REAL(heal_begin)(&healer, replica, &error));
}

static void an_outvoted_state_is_not_loaded_again(void **state)
{
    (void)state;
    replica->identity.keeps_nothing = true;
    OK(REAL(heal_begin)(&healer, replica, &error));
    assert_false(replica_is_loaded(replica) || exists(".shard-1/image"));
}

static void a_half_applied_chunk_needs_a_state_that_includes_it(void **state)
{
    (void)state;
    healer.applying_index = machine->applied_index + 5;
    REAL(heal_after_apply)(&healer, service_fail(&error, WALRUS_E_IO, EIO, "a planted failure"), &error);
    assert_false(replica_is_loaded(replica) || replica_is_stopping(replica));
    assert_int_equal(replica->repair.required_index, healer.applying_index);
}

static void a_chunk_or_an_image_of_a_later_version_stops_the_replica(void **state)
{
    (void)state;
    healer.applying_index = machine->applied_index + 1;
    REAL(heal_after_apply)(&healer, service_fail(&error, WALRUS_E_VERSION, EPROTO, "a planted failure"), &error);
    assert_int_equal(replica->failure.code, WALRUS_E_VERSION);

    begin_again();
    set_voters(3);
    planted.fetch_code = WALRUS_E_VERSION;
    health_lose_state(replica, 0, NULL);
    REAL(heal_work)(&healer);
    assert_int_equal(replica->failure.code, WALRUS_E_VERSION);
    assert_int_equal(planted.fetch_count, 1);
}

static void a_damaged_copy_without_peers_stops(void **state)
{
    (void)state;
    set_voters(1);
    health_lose_state(replica, 0, NULL);
    REAL(heal_work)(&healer);
    assert_int_equal(replica->failure.code, WALRUS_E_DAMAGED);
}

static void the_ballast_makes_room_for_a_load_and_for_a_copy(void **state)
{
    (void)state;
    replica->space.ballast_bytes = 4096;
    space_change_ballast(replica, BALLAST_CREATE);
    planted.load_code = planted.fetch_code = WALRUS_E_NO_SPACE;
    replica->keeps_files = true;
    REAL(heal_roll_back)(&healer);
    assert_int_equal(planted.load_count, 2);

    space_change_ballast(replica, BALLAST_CREATE);
    set_voters(3);
    REAL(heal_work)(&healer);
    assert_false(exists(".shard-1/ballast"));
}

int run_healing_tests(void)
{
    const struct CMUnitTest tests[] = {
        HEAL_CASE(a_copy_whose_rollback_fails_is_not_served),
        HEAL_CASE(a_copy_that_may_be_the_last_one_is_not_rolled_back),
        HEAL_CASE(a_start_fails_unless_a_peer_can_help),
        HEAL_CASE(an_only_node_does_not_take_a_full_disk_for_damage),
        HEAL_CASE(an_outvoted_state_is_not_loaded_again),
        HEAL_CASE(a_half_applied_chunk_needs_a_state_that_includes_it),
        HEAL_CASE(a_chunk_or_an_image_of_a_later_version_stops_the_replica),
        HEAL_CASE(a_damaged_copy_without_peers_stops),
        HEAL_CASE(the_ballast_makes_room_for_a_load_and_for_a_copy),
    };
    return cmocka_run_group_tests_name("healing", tests, NULL, NULL);
}
