/* The table of sessions by itself: lost changes, time, limits, and saving. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/remote/protocol/protocol.h"
#include "network/remote/protocol/sessions.h"

#define TOKEN(n) ((uint64_t)(n) * (SESSION_COUNT_MASK + 1))
#define TIMEOUT_MS UINT64_C(1000)

static struct client_sessions table;
static struct walrus_error failure;
static enum walrus_code outcome;
static unsigned applied, released, ended;

static enum walrus_code apply(void *context, struct mutation *mutation)
{
    (void)context;
    *mutation->result.number = ++applied;
    return outcome == WALRUS_OK ? WALRUS_OK : service_fail(mutation->result.error, outcome, 0, "refused");
}

static enum walrus_code let_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error)
{
    (void)context, (void)id, (void)error;
    ++*(keeps_handles ? &released : &ended);
    return WALRUS_OK;
}

static const struct session_effects effects = {apply, let_go, .is_replica = true};

static enum walrus_code command(enum session_verb verb, uint64_t id, uint64_t number)
{
    return sessions_command(&table, &(struct session_command){verb, id, number, "app"}, &effects, &failure);
}

static enum walrus_code change(uint64_t token, uint64_t serial)
{
    const struct mutation mutation = {.kind = MUTATION_FORGET_DAMAGED, .session = token, .serial = serial};
    return sessions_change(&table, &mutation, &effects, &failure);
}

static int set_up(void **state)
{
    (void)state;
    applied = released = ended = 0;
    outcome = WALRUS_OK;
    sessions_init(&table);
    return command(SESSION_CREATE, 1, TOKEN(1)) != WALRUS_OK;
}

static int tear_down(void **state)
{
    (void)state;
    sessions_fini(&table);
    return 0;
}

static void nothing_follows_a_lost_change_or_a_new_connection(void **state)
{
    (void)state;
    change(TOKEN(1), 1);
    change(TOKEN(1) + 2, 3);
    assert_int_equal(applied, 1);
    assert_int_equal(command(SESSION_RESUME, 1, TOKEN(2)), WALRUS_OK);
    change(TOKEN(1) + 1, 2);
    change(TOKEN(2), 1);
    assert_int_equal(applied, 1);
    for (uint64_t count = 1; count <= SESSION_COUNT_MASK + 2; count++)
        change(TOKEN(2) + (count & SESSION_COUNT_MASK), 1 + count);
    assert_int_equal(applied, SESSION_COUNT_MASK + 3);
}

static void a_refusal_is_kept_and_a_failure_of_the_node_is_not(void **state)
{
    enum walrus_code code = WALRUS_OK;
    (void)state;
    outcome = WALRUS_E_EXISTS;
    assert_int_equal(change(TOKEN(1), 1), WALRUS_OK);
    assert_int_equal(sessions_recall(&table, TOKEN(1), 1, &code, NULL), RECALL_KEPT);
    assert_int_equal(code, WALRUS_E_EXISTS);
    outcome = WALRUS_E_NO_SPACE;
    assert_int_equal(change(TOKEN(1) + 1, 2), WALRUS_E_NO_SPACE);
    assert_int_equal(sessions_recall(&table, TOKEN(1), 2, NULL, NULL), RECALL_NEW);
}

static void a_silent_session_is_released_and_then_expires(void **state)
{
    struct session_command due;
    (void)state;
    sessions_tick(&table, TIMEOUT_MS - 1);
    assert_false(sessions_find_due(&table, TIMEOUT_MS, 0, &due));
    sessions_tick(&table, 1);
    assert_true(sessions_find_due(&table, TIMEOUT_MS, 0, &due));
    change(TOKEN(1), 1);
    assert_int_equal(sessions_command(&table, &due, &effects, &failure), WALRUS_E_BUSY);
    sessions_tick(&table, TIMEOUT_MS);
    assert_true(sessions_find_due(&table, TIMEOUT_MS, 0, &due));
    assert_int_equal(sessions_command(&table, &due, &effects, &failure), WALRUS_OK);
    assert_true(released == 1 && ended == 0 && !sessions_find_due(&table, TIMEOUT_MS, 0, &due));
    sessions_tick(&table, TIMEOUT_MS * SESSION_EXPIRY_FACTOR);
    assert_true(sessions_find_due(&table, TIMEOUT_MS, 0, &due));
    assert_int_equal(sessions_command(&table, &due, &effects, &failure), WALRUS_OK);
    assert_int_equal(ended, 1);
    assert_int_equal(command(SESSION_RESUME, 1, TOKEN(2)), WALRUS_E_DELETED);
}

static void a_credential_has_a_limit_on_sessions(void **state)
{
    const uint64_t further = SESSIONS_PER_CREDENTIAL + 1;
    (void)state;
    for (uint64_t id = 2; id < further; id++)
        assert_int_equal(command(SESSION_CREATE, id, TOKEN(id)), WALRUS_OK);
    assert_int_equal(command(SESSION_CREATE, further, TOKEN(further)), WALRUS_E_TOO_MANY);
    assert_int_equal(command(SESSION_RELEASE, 7, 0), WALRUS_OK);
    assert_int_equal(command(SESSION_CREATE, further, TOKEN(further)), WALRUS_OK);
    assert_int_equal(command(SESSION_RESUME, 7, TOKEN(7)), WALRUS_E_DELETED);
}

static void a_silent_session_ends_only_if_that_makes_enough_room(void **state)
{
    struct session_command end;
    (void)state;
    assert_int_equal(command(SESSION_CREATE, 2, TOKEN(2)), WALRUS_OK);
    change(TOKEN(1), 1); /* each result has 8 bytes */
    change(TOKEN(2), 1);
    change(TOKEN(2) + 1, 2);
    sessions_tick(&table, TIMEOUT_MS);
    assert_int_equal(command(SESSION_RELEASE, 1, 0), WALRUS_OK);
    assert_false(sessions_find_largest_silent(&table, "app", 9, TIMEOUT_MS, &end));
    assert_true(sessions_find_largest_silent(&table, "app", 8, TIMEOUT_MS, &end) && end.id == 1);
    assert_int_equal(command(SESSION_RELEASE, 2, 0), WALRUS_OK);
    assert_true(sessions_find_largest_silent(&table, "app", 24, TIMEOUT_MS, &end) && end.id == 2);
    assert_false(sessions_find_largest_silent(&table, "other", 1, TIMEOUT_MS, &end));
}

static void a_released_session_is_not_silent_at_once(void **state)
{
    struct session_command end;
    (void)state;
    change(TOKEN(1), 1);
    assert_int_equal(command(SESSION_RELEASE, 1, 0), WALRUS_OK);
    sessions_tick(&table, TIMEOUT_MS - 1);
    assert_false(sessions_end_if_silent(&table, 1, TIMEOUT_MS, &end));
    assert_false(sessions_find_largest_silent(&table, "app", 8, TIMEOUT_MS, &end));
    sessions_tick(&table, 1);
    assert_true(sessions_end_if_silent(&table, 1, TIMEOUT_MS, &end));
}

static void resume_in(uint64_t history, uint64_t token)
{
    const struct session_command resume = {SESSION_RESUME, 1, token, "app", .history = history};
    assert_int_equal(sessions_command(&table, &resume, &effects, &failure), WALRUS_OK);
}

static void claims_end_once_in_a_new_history(void **state)
{
    struct session_command due;
    (void)state;
    resume_in(5, TOKEN(2));
    assert_false(sessions_find_due(&table, TIMEOUT_MS, 5, &due));
    assert_true(sessions_find_due(&table, TIMEOUT_MS, 6, &due) && due.verb == SESSION_RELEASE);
    assert_int_equal(released, 0);
    resume_in(6, TOKEN(3)); /* the client is faster than the leader */
    assert_int_equal(released, 1);
    assert_int_equal(sessions_command(&table, &due, &effects, &failure), WALRUS_E_BUSY);
    assert_false(sessions_find_due(&table, TIMEOUT_MS, 6, &due));
    resume_in(6, TOKEN(4));
    assert_int_equal(released, 1);
}

static void a_session_from_level_2_gets_a_history_and_keeps_it_in_an_image(void **state)
{
    struct session_command due;
    struct buffer saved = {0};
    uint8_t id[8];
    (void)state;
    wire_store64(id, 1);
    assert_false(sessions_find_due(&table, TIMEOUT_MS, 6, &due));
    const struct session_command touch = {SESSION_TOUCH, .ids = {id, sizeof id}, .history = 5};
    assert_int_equal(sessions_command(&table, &touch, &effects, &failure), WALRUS_OK);
    sessions_save(&table, &saved);
    sessions_save_histories(&table, &saved);
    struct wire_reader from = {.at = saved.bytes, .left = saved.length};
    assert_true(sessions_load(&table, &from) && sessions_load_histories(&table, &from));
    assert_false(sessions_find_due(&table, TIMEOUT_MS, 5, &due));
    assert_true(sessions_find_due(&table, TIMEOUT_MS, 6, &due));
    buffer_free(&saved);
}

static void a_loaded_table_goes_on_as_the_saved_one(void **state)
{
    struct buffer saved = {0};
    (void)state;
    uint64_t before = sessions_digest(&table);
    change(TOKEN(1), 1);
    assert_int_equal(sessions_kept_bytes(&table, TOKEN(1), 2), 8);
    assert_int_equal(sessions_kept_bytes(&table, TOKEN(1), 1 + GATEWAY_SLOTS), 0);
    sessions_command(&table, &(struct session_command){SESSION_REVOKE, .text = "old"}, &effects, &failure);
    uint64_t digest = sessions_digest(&table);
    assert_int_not_equal(digest, before);
    sessions_save(&table, &saved);
    for (size_t length = 1; length < saved.length; length++)
        assert_false(sessions_load(&table, &(struct wire_reader){.at = saved.bytes, .left = length}));
    assert_true(sessions_load(&table, &(struct wire_reader){.at = saved.bytes, .left = saved.length}));
    assert_int_equal(sessions_digest(&table), digest);
    assert_true(sessions_is_revoked(&table, "old"));
    change(TOKEN(1) + 1, 1);
    change(TOKEN(1) + 2, 2);
    assert_int_equal(applied, 2);
    buffer_free(&saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(nothing_follows_a_lost_change_or_a_new_connection, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refusal_is_kept_and_a_failure_of_the_node_is_not, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_silent_session_is_released_and_then_expires, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_credential_has_a_limit_on_sessions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_silent_session_ends_only_if_that_makes_enough_room, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_released_session_is_not_silent_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(claims_end_once_in_a_new_history, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_session_from_level_2_gets_a_history_and_keeps_it_in_an_image, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_loaded_table_goes_on_as_the_saved_one, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
