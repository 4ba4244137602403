/* After a kill, the repeat of a change gets a reply that is true, and the change has been applied once. */
#include "tests/network/gateway/single_server.h"

/* ---- names ---- */

static uint64_t id_of(const char *name)
{
    struct walrus_node node;
    return service_lookup(server.service, name, &node, NULL) == WALRUS_OK ? node.id : 0;
}

static uint64_t unlink_locally(const char *name)
{
    const uint64_t id = id_of(name);
    bool is_restorable = false;
    OK(service_topic_unlink(server.service, name, &is_restorable, &server.error));
    assert_true(is_restorable);
    return id;
}

/* The repeat must get the reply that the kill has swallowed. */
static void repeat_after_kill(uint64_t serial, struct mutation change)
{
    OK(server_change(serial, NULL, change));
    struct buffer first = server.reply;
    server.reply = (struct buffer){0};
    server_kill_before_result();
    server_return();
    enum walrus_code code = server_change(serial, NULL, change);
    bool is_same = server.reply.length == first.length &&
                   (first.length == 0 || memcmp(server.reply.bytes, first.bytes, first.length) == 0);
    buffer_free(&first);
    OK(code);
    assert_true(is_same);
}

static void a_restore_or_rename_is_applied_once(void **state)
{
    (void)state;
    local_append("a", 0);
    const uint64_t older = unlink_locally("a");
    local_append("a", 0);
    const uint64_t newer = unlink_locally("a");
    repeat_after_kill(1, (struct mutation){MUTATION_TOPIC_RESTORE, .name = "a", .other_name = "c"});
    assert_int_equal(id_of("c"), newer);
    repeat_after_kill(2, (struct mutation){MUTATION_TOPIC_RESTORE, .name = "a"});
    assert_int_equal(id_of("a"), older);
    repeat_after_kill(3, (struct mutation){MUTATION_TOPIC_RENAME, .name = "a", .other_name = "d"});
    assert_int_equal(id_of("d"), older);
    repeat_after_kill(4, (struct mutation){MUTATION_TOPIC_REPLACE, .name = "d", .other_name = "c"});
    assert_int_equal(id_of("c"), older);
}

static void a_restore_by_id_is_applied_once(void **state)
{
    (void)state;
    local_append("a", 0);
    local_append("b", 0);
    const uint64_t first = unlink_locally("a");
    const uint64_t second = unlink_locally("b");
    repeat_after_kill(1, (struct mutation){MUTATION_TOPIC_RESTORE, .id = second});
    assert_int_equal(id_of("b"), second);
    repeat_after_kill(2, (struct mutation){MUTATION_TOPIC_RESTORE, .id = first, .other_name = "c"});
    assert_int_equal(id_of("c"), first);
}

static void a_split_is_applied_once(void **state)
{
    (void)state;
    repeat_after_kill(1, (struct mutation){MUTATION_TOPIC_SPLIT, .name = "a", .partitions = 2});
    repeat_after_kill(2, (struct mutation){MUTATION_TOPIC_SPLIT, .name = "b", .partitions = 2});
}

static void a_repeat_tells_the_id_and_whether_a_topic_can_be_restored(void **state)
{
    (void)state;
    repeat_after_kill(1,
                      (struct mutation){MUTATION_TOPIC_CREATE, .name = "c", .flags = WALRUS_CREATE | WALRUS_EXCLUSIVE});
    local_append("a", 0);
    local_append("b", 0);
    local_append("c", 0);
    (void)unlink_locally("c");
    repeat_after_kill(2, (struct mutation){MUTATION_TOPIC_UNLINK, .name = "a"});
    OK(service_undo_configure(server.service, &(struct walrus_undo_settings){0}, &server.error));
    repeat_after_kill(3, (struct mutation){MUTATION_TOPIC_UNLINK, .name = "b"});
}

static void a_change_that_has_failed_does_not_succeed_after_a_kill(void **state)
{
    static const struct mutation changes[] = {
        {MUTATION_TOPIC_RESTORE, .name = "missing"},
        {MUTATION_TOPIC_RESTORE, .id = 1000},
        {MUTATION_TOPIC_RESTORE, .name = "a", .other_name = "b"},
        {MUTATION_TOPIC_SPLIT, .name = "missing", .partitions = 2},
        {MUTATION_TOPIC_CREATE, .name = "b", .flags = WALRUS_CREATE | WALRUS_EXCLUSIVE},
        {MUTATION_NAMESPACE_REMOVE, .name = "b"},
        {MUTATION_GROUP_DELETE, .name = "b"}};
    (void)state;
    local_append("a", 0);
    (void)unlink_locally("a");
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        const enum walrus_code code = server_change(1 + i, NULL, changes[i]);
        assert_int_not_equal(code, WALRUS_OK);
        server_kill_before_result();
        server_return();
        assert_int_equal(server_change(1 + i, NULL, changes[i]), code);
    }
}

static void a_kept_refusal_counts_more_than_the_state_of_the_name(void **state)
{
    const struct mutation restore = {MUTATION_TOPIC_RESTORE, .name = "c"};
    (void)state;
    assert_int_equal(server_change(1, NULL, restore), WALRUS_E_NOT_FOUND);
    server_kill();
    local_append("c", 0);
    server_return();
    assert_int_equal(server_change(1, NULL, restore), WALRUS_E_NOT_FOUND);
}

/* ---- appends ---- */

static enum walrus_code append_to_both(uint64_t serial)
{
    const struct service_batch_entry batch[] = {{local_open("a"), &serial, sizeof serial},
                                                {local_open("b"), &serial, sizeof serial}};
    enum walrus_code code =
        server_change(serial, NULL, (struct mutation){MUTATION_APPEND_TOPICS, .batch = batch, .count = 2});
    service_topic_close(batch[0].topic);
    service_topic_close(batch[1].topic);
    return code;
}

static void lose_topic_of_batch(const char *lost, const char *kept, bool has_successor)
{
    OK(append_to_both(1));
    server_kill_before_result();
    OK(service_topic_delete(server.service, lost, &server.error));
    if (has_successor)
        service_topic_close(local_open(lost));
    server_return();
    assert_int_equal(append_to_both(1), WALRUS_E_IO);
    assert_int_equal(local_count(kept, 1), 1);
    assert_int_equal(local_count(lost, 1), 0);
}

static void a_batch_is_not_repeated_after_its_topic_was_deleted(void **state)
{
    (void)state;
    lose_topic_of_batch("a", "b", false);
}

static void a_batch_is_not_repeated_after_its_first_topic_was_replaced(void **state)
{
    (void)state;
    lose_topic_of_batch("a", "b", true);
}

static void a_batch_is_not_repeated_after_its_last_topic_was_replaced(void **state)
{
    (void)state;
    lose_topic_of_batch("b", "a", true);
}

static void make_unique(const char *name)
{
    struct service_topic *topic = local_open(name);
    OK(service_topic_set_rules(topic, &(struct topic_rules){.unique_ms = 3600000}, RULE_BIT(TOPIC_RULE_UNIQUE),
                               &server.error));
    service_topic_close(topic);
}

/* The unique topic gets a repeat from the first batch, and a new entry from the second. */
static void repeat_batches_with(const char *unique, const char *plain)
{
    make_unique(unique);
    local_append(unique, 1);
    for (uint64_t serial = 1; serial <= 2; serial++) {
        OK(append_to_both(serial));
        const size_t reply_bytes = server.reply.length;
        server_kill_before_result();
        server_return();
        OK(append_to_both(serial));
        assert_int_equal(server.reply.length, reply_bytes);
        assert_int_equal(local_count(unique, serial), 1);
        assert_int_equal(local_count(plain, serial), 1);
    }
}

static void a_batch_is_found_although_its_first_topic_is_unique(void **state)
{
    (void)state;
    repeat_batches_with("a", "b");
}

static void a_batch_is_found_although_its_last_topic_is_unique(void **state)
{
    (void)state;
    repeat_batches_with("b", "a");
}

static void an_append_without_a_result_is_found_behind_a_new_connection(void **state)
{
    (void)state;
    disk_fault = (struct disk_fault){EIO, .good_count = 1, .passes = true};
    OK(server_append(1, "a"));
    assert_true(disk_fault.has_struck);
    OK(server_attach(SESSION_RESUME));
    server_kill();
    server_return();
    OK(server_append(1, "a"));
    assert_int_equal(local_count("a", 1), 1);
}

/* ---- claims ---- */

static struct mutation on_handle(enum mutation_kind kind, uint64_t handle)
{
    struct mutation change = {kind, .holder = {SESSION, handle}};
    if (kind == MUTATION_CURSOR_OPEN)
        change.name = "default";
    if ((operation_of(kind)->fields & FIELD_LIMITS) != 0)
        change.limits.max_entries = 1;
    if ((operation_of(kind)->fields & FIELD_COUNT) != 0)
        change.count = 1;
    return change;
}

static bool rival_gets_job(void)
{
    struct service_topic *topic = local_open("a");
    struct service_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    OK(service_cursor_open(topic, "default", NULL, &cursor, &server.error));
    OK(service_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &entries, &server.error));
    const bool gets_job = entries.count > 0;
    walrus_entries_free(&entries);
    OK(service_cursor_close(cursor, &server.error));
    service_topic_close(topic);
    return gets_job;
}

/* A revocation writes the whole table anew. */
static void rewrite_session_file(void)
{
    OK(server_command((struct session_command){SESSION_REVOKE, .text = "other"}));
}

static void repeat_claim(enum mutation_kind kind, bool is_in_table)
{
    const uint64_t serial = 3 * GATEWAY_SLOTS + 1;
    local_append("a", 0);
    OK(server_change(1, "a", on_handle(MUTATION_CURSOR_OPEN, 1)));
    if (kind == MUTATION_EXTEND)
        OK(server_change(2, NULL, on_handle(MUTATION_CURSOR_TAKE, 1)));
    OK(server_append(serial - GATEWAY_SLOTS, "b"));
    OK(server_change(serial, NULL, on_handle(kind, 1)));
    if (is_in_table)
        rewrite_session_file();
    server_kill();
    server_return();

    (void)server_append(serial - GATEWAY_SLOTS, "b");
    assert_int_equal(local_count("b", serial - GATEWAY_SLOTS), 1);
    const enum walrus_code code = server_change(serial, NULL, on_handle(kind, 1));
    assert_int_equal(code, kind == MUTATION_EXTEND ? WALRUS_E_RANGE : WALRUS_OK);
    assert_int_equal(rival_gets_job(), code != WALRUS_OK);
}

static void a_repeat_succeeds_only_if_the_client_then_holds_the_job(void **state)
{
    static const enum mutation_kind kinds[] = {MUTATION_CURSOR_TAKE, MUTATION_TAKE_JOBS, MUTATION_CLAIM,
                                               MUTATION_EXTEND};
    for (size_t i = 0; i < 2 * (sizeof kinds / sizeof kinds[0]); i++) {
        repeat_claim(kinds[i / 2], i % 2 != 0);
        assert_int_equal(server_tear_down(state), 0);
        assert_int_equal(server_set_up(state), 0);
    }
}

static bool has_handle(const char *name)
{
    struct service_topic *topic = local_open(name);
    enum walrus_code code = service_cursor_delete(topic, "default", &server.error);
    service_topic_close(topic);
    return code == WALRUS_E_BUSY;
}

static void a_restart_opens_exactly_the_open_handles(void **state)
{
    (void)state;
    OK(server_change(1, "a", on_handle(MUTATION_CURSOR_OPEN, 1)));
    OK(server_change(2, "b", on_handle(MUTATION_CURSOR_OPEN, 2)));
    rewrite_session_file();
    OK(server_change(3, "c", on_handle(MUTATION_CURSOR_OPEN, 3)));
    OK(server_change(4, NULL, on_handle(MUTATION_CURSOR_CLOSE, 1)));
    struct mutation refused = on_handle(MUTATION_CURSOR_OPEN, 5);
    refused.name = "later";
    assert_int_not_equal(server_change(5, "d", refused), WALRUS_OK);
    OK(service_group_create(server.service, "later", NULL, &server.error));
    server_kill();
    server_return();
    assert_true(!has_handle("a") && has_handle("b") && has_handle("c"));
    assert_int_not_equal(server_change(6, NULL, on_handle(MUTATION_CURSOR_TAKE, 5)), WALRUS_OK);
}

static void a_silent_client_loses_its_job_and_later_its_session(void **state)
{
    struct session_command due;
    (void)state;
    local_append("a", 0);
    OK(server_change(1, "a", on_handle(MUTATION_CURSOR_OPEN, 1)));
    OK(server_change(2, NULL, on_handle(MUTATION_CURSOR_TAKE, 1)));
    sessions_tick(session_file_sessions(server.session_file), SESSION_EXPIRY_FACTOR);
    assert_true(sessions_find_due(session_file_sessions(server.session_file), 1, 0, &due));
    OK(server_command(due));
    assert_true(rival_gets_job() && has_handle("a"));

    assert_true(sessions_find_due(session_file_sessions(server.session_file), 1, 0, &due));
    OK(server_command(due));
    server_kill();
    server_start();
    assert_false(has_handle("a"));
    assert_int_equal(server_attach(SESSION_RESUME), WALRUS_E_DELETED);
}

static void a_refused_release_has_no_effect_after_a_restart(void **state)
{
    struct session_command due;
    (void)state;
    sessions_tick(session_file_sessions(server.session_file), 1);
    assert_true(sessions_find_due(session_file_sessions(server.session_file), 1, 0, &due));
    OK(server_append(1, "a"));
    assert_int_equal(server_command(due), WALRUS_E_BUSY);
    OK(server_append(2, "a"));
    server_kill();
    server_return();
    OK(server_append(2, "a"));
    assert_int_equal(local_count("a", 2), 1);
}

int run_intent_tests(void)
{
    const struct CMUnitTest intents[] = {
        SERVER_TEST(a_restore_or_rename_is_applied_once),
        SERVER_TEST(a_restore_by_id_is_applied_once),
        SERVER_TEST(a_split_is_applied_once),
        SERVER_TEST(a_repeat_tells_the_id_and_whether_a_topic_can_be_restored),
        SERVER_TEST(a_change_that_has_failed_does_not_succeed_after_a_kill),
        SERVER_TEST(a_kept_refusal_counts_more_than_the_state_of_the_name),
        SERVER_TEST(a_batch_is_not_repeated_after_its_topic_was_deleted),
        SERVER_TEST(a_batch_is_not_repeated_after_its_first_topic_was_replaced),
        SERVER_TEST(a_batch_is_not_repeated_after_its_last_topic_was_replaced),
        SERVER_TEST(a_batch_is_found_although_its_first_topic_is_unique),
        SERVER_TEST(a_batch_is_found_although_its_last_topic_is_unique),
        SERVER_TEST(an_append_without_a_result_is_found_behind_a_new_connection),
        SERVER_TEST(a_repeat_succeeds_only_if_the_client_then_holds_the_job),
        SERVER_TEST(a_restart_opens_exactly_the_open_handles),
        SERVER_TEST(a_silent_client_loses_its_job_and_later_its_session),
        SERVER_TEST(a_refused_release_has_no_effect_after_a_restart),
    };
    return cmocka_run_group_tests(intents, NULL, NULL);
}
