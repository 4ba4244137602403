/* The outbox: how it packs commands into chunks, sends them again, and fails their waiters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/machine/outbox.h"

#define TIMEOUT_MS 1000
#define WINDOW 4

struct waiter {
    struct mutation mutation; /* first, so that complete() finds the rest */
    struct walrus_error error;
    unsigned completions;
};

static struct outbox *outbox;
static struct buffer bytes;
static struct chunk chunk;
static struct waiter waiters[4];

static int set_up(void **state)
{
    (void)state;
    memset(waiters, 0, sizeof waiters);
    outbox = outbox_create(&(struct outbox_config){.origin = {1, 2, 3}, .timeout_ms = TIMEOUT_MS});
    return outbox == NULL;
}

static int tear_down(void **state)
{
    (void)state;
    outbox_destroy(outbox);
    buffer_free(&bytes);
    return 0;
}

static void complete(struct mutation *mutation)
{
    ((struct waiter *)mutation)->completions++;
}

static void add(struct waiter *waiter, size_t size, bool must_apply, uint64_t now_ms)
{
    struct proposal *proposal = proposal_create(COMMAND_MUTATION, size);
    assert_non_null(proposal);
    memset(proposal_body(proposal), 'x', size);
    waiter->mutation.complete = complete;
    waiter->mutation.result.error = &waiter->error;
    outbox_add(outbox, proposal, &waiter->mutation, must_apply, now_ms);
}

/* The serial of the next chunk, or 0. */
static uint64_t next(uint64_t term)
{
    if (!outbox_next(outbox, term, &bytes))
        return 0;
    assert_true(chunk_decode(bytes.bytes, bytes.length, &chunk));
    assert_int_equal(chunk.origin.session, 3);
    return chunk.serial;
}

static void expect_failure(const struct waiter *waiter, const char *words)
{
    assert_int_equal(waiter->completions, 1);
    assert_int_equal(waiter->mutation.result.code, WALRUS_E_TIMED_OUT);
    assert_non_null(strstr(waiter->error.message, words));
}

static void test_small_commands_share_a_chunk(void **state)
{
    (void)state;
    assert_int_equal(next(1), 0);
    add(&waiters[0], 1, false, 0);
    add(&waiters[1], 2, false, 0);
    assert_int_equal(next(1), 1);
    assert_int_equal(chunk.payload.length, 19);
    assert_memory_equal(chunk.payload.data, "\1\0\0\0\2\0\0\0x\2\0\0\0\2\0\0\0xx", 19);
    assert_int_equal(bytes.length % 8, 0);
    assert_ptr_equal(outbox_claim(outbox), &waiters[0]);
    assert_ptr_equal(outbox_claim(outbox), &waiters[1]);
    outbox_passed(outbox, 1, 2, 0);
    assert_int_equal(next(2), 0);
    assert_int_equal(waiters[0].completions + waiters[1].completions, 0);
}

static void test_large_command_moves_through_the_window(void **state)
{
    (void)state;
    add(&waiters[0], WINDOW * CHUNK_PAYLOAD_MAX, false, 0);
    for (uint64_t serial = 1; serial <= WINDOW; serial++)
        assert_int_equal(next(1), serial);
    assert_int_equal(next(1), 0);
    /* Progress keeps a slow command from timing out. */
    outbox_passed(outbox, 1, 0, TIMEOUT_MS);
    outbox_expire(outbox, TIMEOUT_MS + 1);
    assert_int_equal(waiters[0].completions, 0);
    assert_int_equal(next(1), WINDOW + 1);
    assert_int_equal(chunk.payload.length, COMMAND_HEADER_BYTES);
    assert_ptr_equal(outbox_claim(outbox), &waiters[0]);
}

static void test_chunks_are_sent_again(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 2; i++) {
        add(&waiters[i], 1, false, 0);
        assert_int_equal(next(1), i + 1);
    }
    assert_int_equal(next(1), 0);
    assert_int_equal(next(2), 1); /* a new leader */
    assert_ptr_equal(outbox_claim(outbox), &waiters[0]);
    outbox_passed(outbox, 1, 1, 0);
    assert_int_equal(next(2), 2);
    outbox_rewind(outbox);
    assert_int_equal(next(2), 2);
}

static void test_timeout_tells_what_may_still_happen(void **state)
{
    (void)state;
    add(&waiters[0], 1, false, 0);
    assert_int_equal(next(1), 1);
    add(&waiters[1], 2, false, 0);
    add(&waiters[2], 3, true, 0);
    add(&waiters[3], 4, false, 1);
    outbox_expire(outbox, TIMEOUT_MS - 1);
    assert_false(outbox_is_stalled(outbox));
    outbox_expire(outbox, TIMEOUT_MS);
    assert_true(outbox_is_stalled(outbox));
    expect_failure(&waiters[0], "unknown");
    expect_failure(&waiters[1], "not applied");
    expect_failure(&waiters[2], "unknown");
    assert_int_equal(next(1), 2); /* a timeout repeats nothing */
    assert_int_equal(chunk.payload.length, 2 * COMMAND_HEADER_BYTES + 3 + 4);
    assert_null(outbox_claim(outbox));
    assert_false(outbox_is_stalled(outbox));
    assert_null(outbox_claim(outbox));
    assert_ptr_equal(outbox_claim(outbox), &waiters[3]);
}

static void test_results_are_lost_with_a_copied_image(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 2; i++) {
        add(&waiters[i], 1, false, 0);
        assert_int_equal(next(1), i + 1);
    }
    outbox_passed(outbox, 1, 1, 0);
    expect_failure(&waiters[0], "unknown");
    assert_ptr_equal(outbox_claim(outbox), &waiters[1]);
}

static void test_stop_fails_everybody(void **state)
{
    (void)state;
    add(&waiters[0], 1, false, 0);
    assert_int_equal(next(1), 1);
    add(&waiters[1], 1, false, 0);
    outbox_stop(outbox);
    add(&waiters[2], 1, false, 0);
    expect_failure(&waiters[0], "unknown");
    expect_failure(&waiters[1], "not applied");
    expect_failure(&waiters[2], "not applied");
}

static void test_a_stopped_outbox_is_stalled(void **state)
{
    (void)state;
    outbox_stop(outbox);
    assert_true(outbox_is_stalled(outbox));
    (void)outbox_claim(outbox); /* the applier may still be at work */
    assert_true(outbox_is_stalled(outbox));
}

/* With a new epoch, the state machine would take the session's chunks for those of a new run. */
static void test_only_a_session_that_has_not_begun_changes_its_epoch(void **state)
{
    (void)state;
    add(&waiters[0], 1, false, 0);
    assert_int_equal(next(1), 1);
    outbox_pass_epoch(outbox, 5);
    assert_int_equal(next(1), 1);
    assert_int_equal(chunk.origin.epoch, 6);
    outbox_passed(outbox, 1, 1, 0);
    outbox_pass_epoch(outbox, 9);
    assert_int_equal(outbox_origin(outbox)->epoch, 6);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(test_small_commands_share_a_chunk),
        CASE(test_large_command_moves_through_the_window),
        CASE(test_chunks_are_sent_again),
        CASE(test_timeout_tells_what_may_still_happen),
        CASE(test_results_are_lost_with_a_copied_image),
        CASE(test_only_a_session_that_has_not_begun_changes_its_epoch),
        CASE(test_stop_fails_everybody),
        CASE(test_a_stopped_outbox_is_stalled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
