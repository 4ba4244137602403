/* The transitions of a replica's state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/replica/replica.h"
#include "tests/support/aborts.h"

static struct replica replica;

static int reset(void **state)
{
    (void)state;
    memset(&replica, 0, sizeof replica);
    return 0;
}

static void a_start_does_not_undo_a_stop(void **state)
{
    (void)state;
    assert_true(replica_note(&replica, PHASE_STOP_BEGAN));
    assert_false(replica_note(&replica, PHASE_STARTED));
    assert_true(replica_is_stopping(&replica));
    assert_false(replica_is_running(&replica));
}

static void only_the_first_failure_counts(void **state)
{
    (void)state;
    assert_true(replica_note(&replica, PHASE_STARTED));
    assert_true(replica_note(&replica, PHASE_GAVE_UP));
    assert_false(replica_note(&replica, PHASE_STOP_BEGAN));
    assert_false(replica_note(&replica, PHASE_GAVE_UP));
    assert_true(replica_has_failed(&replica) && replica_is_stopping(&replica));
}

static void only_an_image_makes_a_lost_copy_usable(void **state)
{
    static const enum replica_event others[] = {COPY_REPAIR_BEGAN, COPY_REPAIR_ENDED, COPY_STUCK, COPY_UNSTUCK};
    (void)state;
    assert_true(replica_note(&replica, COPY_LOADED));
    assert_true(replica_note(&replica, COPY_STUCK));
    assert_true(replica_note(&replica, COPY_LOST));
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        assert_false(replica_note(&replica, others[i]));
    assert_false(replica_is_loaded(&replica));
    assert_true(replica_note(&replica, COPY_LOADED));
    assert_int_equal(replica.state.copy, COPY_SERVING);
}

/* Otherwise each report of a peer would depose the winner again. */
static void a_winner_that_is_doubted_again_still_hears_its_followers(void **state)
{
    (void)state;
    assert_true(replica_note(&replica, VOTE_DOUBTED));
    assert_true(replica_note(&replica, VOTE_TERM_KNOWN));
    assert_true(replica_in_doubt(&replica));
    assert_true(replica_note(&replica, VOTE_WON));
    assert_false(replica_in_doubt(&replica));
    assert_true(replica_note(&replica, VOTE_DOUBTED));
    assert_int_equal(replica.state.vote, VOTE_CATCHING_UP);
}

static void win_without_abstaining(void)
{
    (void)replica_note(&replica, VOTE_DOUBTED);
    (void)replica_note(&replica, VOTE_WON);
}

static void an_illegal_transition_logs_the_state_and_stops(void **state)
{
    struct invariant_subject subject = {.describe = replica_describe, .context = &replica};
    (void)state;
    invariant_watch(&subject);
    assert_aborts(win_without_abstaining, "opening, copy absent, vote in doubt");
    invariant_unwatch(&subject);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_start_does_not_undo_a_stop, reset),
        cmocka_unit_test_setup(only_the_first_failure_counts, reset),
        cmocka_unit_test_setup(only_an_image_makes_a_lost_copy_usable, reset),
        cmocka_unit_test_setup(a_winner_that_is_doubted_again_still_hears_its_followers, reset),
        cmocka_unit_test_setup(an_illegal_transition_logs_the_state_and_stops, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
