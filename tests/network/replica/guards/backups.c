/* A replica's part in a backup of shards. */
#include "rig.h"
#include "network/cluster/shards/backup_points.h"

static enum walrus_code ask(struct service_caller *caller, const char *request, uint64_t number, size_t size)
{
    struct service_reply reply = {0};
    uint8_t bytes[8];
    wire_store64(bytes, number);
    enum walrus_code code =
        service_answer(replica->service, caller, request, &(struct walrus_slice){bytes, size}, &reply, &error);
    free(reply.data);
    return code;
}

static void a_hold_is_committed_and_can_be_ended(void **state)
{
    struct service_caller caller = {0};
    (void)state;
    OK(backup_points_offer(replica, &error));
    FAILS(WALRUS_E_INVALID, ask(&caller, POINT_HOLD_REQUEST, 500, 7));
    OK(ask(&caller, POINT_HOLD_REQUEST, 500, 8));
    assert_int_equal(outbox_held_until_ms(replica->outbox), rig.now_ms + 500);
    OK(ask(&caller, POINT_HOLD_REQUEST, 0, 8));
    assert_int_equal(outbox_held_until_ms(replica->outbox), 0);
    rig.is_cut_off = true;
    FAILS(WALRUS_E_TIMED_OUT, ask(&caller, POINT_HOLD_REQUEST, 500, 8));
    service_caller_end(&caller);
}

static void a_point_that_was_lost_during_the_copy_is_not_confirmed(void **state)
{
    struct service_caller caller = {0};
    (void)state;
    OK(backup_points_offer(replica, &error));
    FAILS(WALRUS_E_DELETED, ask(&caller, POINT_CONFIRM_REQUEST, 0, 0));
    OK(ask(&caller, POINT_TAKE_REQUEST, 0, 0));
    OK(ask(&caller, POINT_CONFIRM_REQUEST, 0, 0));
    rig_save();
    OK(rig_replace_state());
    assert_int_not_equal(ask(&caller, POINT_CONFIRM_REQUEST, 0, 0), WALRUS_OK);
    FAILS(WALRUS_E_BUSY, ask(&caller, POINT_COMPARE_REQUEST, 0, 0));
    service_caller_end(&caller);
}

int run_backup_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_hold_is_committed_and_can_be_ended),
        CASE(a_point_that_was_lost_during_the_copy_is_not_confirmed),
    };
    return cmocka_run_group_tests_name("backups", tests, NULL, NULL);
}
