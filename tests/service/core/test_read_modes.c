/* What each mode of a read asks of the back end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "service/core/backend.h"

static enum barrier_reason passed;
static struct query answered;

static enum walrus_code note_barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    (void)service, (void)error;
    passed = reason;
    return WALRUS_OK;
}

static enum walrus_code note_query(struct service *service, struct query *query, struct walrus_error *error)
{
    (void)service, (void)error;
    answered = *query;
    return WALRUS_OK;
}

static void expect_lookup(enum read_mode mode, enum barrier_reason barrier, bool may_block)
{
    static const struct service_reads reads = {.query = note_query};
    static const struct service_backend backend = {.reads = &reads, .barrier = note_barrier};
    struct service *service;
    struct walrus_node node;
    passed = BARRIER_NONE;
    assert_int_equal(service_create(&backend, NULL, NULL, 1, &service, NULL), WALRUS_OK);
    assert_int_equal(service_lookup_with(service, "t", &node, mode, NULL), WALRUS_OK);
    assert_int_equal(passed, barrier);
    assert_int_equal(answered.freshness, barrier);
    assert_int_equal(answered.may_block, may_block);
    assert_int_equal(service_close(service, NULL), WALRUS_OK);
}

static void each_mode_has_its_waits(void **state)
{
    (void)state;
    expect_lookup(READ_FRESH, BARRIER_NAMES, true);
    expect_lookup(READ_STALE, BARRIER_NONE, true);
    expect_lookup(READ_NO_WAIT, BARRIER_NONE, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_mode_has_its_waits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
