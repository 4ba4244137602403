/* Reads of a copy that is behind, damaged or replaced. */
#include "rig.h"
#include "network/cluster/replica/current.h"
#include "network/cluster/replica/entry_sums.h"
#include "service/core/topic_history.h"

static _Thread_local unsigned failing_reads;
static _Thread_local enum walrus_code read_failure;
static _Thread_local void (*on_wait)(unsigned count); /* runs in place of each timed wait, with its mutex held */
static _Thread_local unsigned wait_count;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(enum walrus_code, walrus_read_entries, struct walrus_topic *topic, struct walrus_position *position,
        const struct walrus_read_limits *limits, struct walrus_entries *entries, struct walrus_error *failure)
{
    if (failing_reads == 0)
        return REAL(walrus_read_entries)(topic, position, limits, entries, failure);
    failing_reads--;
    return service_fail(failure, read_failure, EIO, "a planted failure");
}

REPLACE(int, pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
        const struct timespec *until)
{
    if (on_wait == NULL)
        return REAL(pthread_cond_clockwait)(condition, mutex, clock, until);
    on_wait(++wait_count);
    return ETIMEDOUT;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static struct service_topic *open_topic(void)
{
    struct service_topic *topic = NULL;
    OK(service_topic_open_with(replica->service, "a", 0, NULL, &topic, READ_NO_WAIT, &error));
    return topic;
}

static void append_text(const char *text)
{
    const struct walrus_slice entry = {text, strlen(text)};
    OK(mutation_of_peer((struct mutation){MUTATION_APPEND, .topic = &rig.topic, .slices = &entry, .count = 1}));
}

static enum walrus_code read_one(struct service_topic *topic, struct walrus_position *position, enum read_mode mode)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    return service_read_entries_with(topic, position, &one, &rig.entries, mode, &error);
}

/* ---- handles across a replacement of the log ---- */

static void count_wake(void *count)
{
    ++*(atomic_uint *)count;
}

static void count_reload(const struct mutation *mutation, void *count)
{
    (void)mutation;
    count_wake(count);
}

static void a_follower_misses_nothing_when_the_log_is_replaced(void **state)
{
    struct service_topic *topic = open_topic();
    struct service_watch *watch = NULL;
    atomic_uint wake_count = 0;
    atomic_uint reload_count = 0;
    (void)state;
    OK(service_watch_create(topic, count_wake, &wake_count, &watch, &error));
    OK(service_listen(replica->service, CHANGE_RELOAD, count_reload, &reload_count, &error));
    service_topic_close(topic);
    OK(rig_replace_state());
    assert_true(atomic_exchange(&wake_count, 0) > 0);
    assert_int_equal(reload_count, 1);
    append_text("new");
    assert_true(wake_count > 0);
    service_unlisten(replica->service, count_reload, &reload_count);
    service_watch_destroy(watch);
}

static void readers_compare_their_marks_when_the_log_is_replaced(void **state)
{
    const struct walrus_position end = {.sequence = 1};
    struct service_topic *reader = NULL;
    struct topic_history same, other;
    (void)state;
    OK(mutation_of_peer(append_of(1)));
    rig_save();
    OK(service_topic_open_with(replica->service, "a", 0, NULL, &reader, READ_NO_WAIT, &error));
    struct walrus_topic_info info = info_of("a");
    topic_history_begin(&same, &info);
    info.appended_ns--; /* as if the entry were of another history */
    topic_history_begin(&other, &info);
    OK(rig_replace_state());
    OK(topic_history_info(&same, reader, end, &info, READ_NO_WAIT, &error));
    FAILS(WALRUS_E_IO, topic_history_info(&other, reader, end, &info, READ_NO_WAIT, &error));
    service_topic_close(reader);
}

static void a_handle_does_not_pass_to_a_new_topic_of_its_name(void **state)
{
    struct service_topic *topic = open_topic();
    struct walrus_topic_info info;
    (void)state;
    OK(rig_replace_state());
    OK(service_topic_info_with(topic, &info, READ_NO_WAIT, &error));
    OK(mutation_of_peer((struct mutation){MUTATION_TOPIC_DELETE, .name = "a"}));
    (void)create_topic("a");
    rig_save();
    OK(rig_replace_state());
    FAILS(WALRUS_E_DELETED, service_topic_info_with(topic, &info, READ_NO_WAIT, NULL));
    service_topic_close(topic);
}

static void a_handle_finds_its_renamed_topic_in_another_log(void **state)
{
    struct service_topic *topic = open_topic();
    struct walrus_topic_info info;
    (void)state;
    OK(mutation_of_peer((struct mutation){MUTATION_TOPIC_RENAME, .name = "a", .other_name = "b"}));
    (void)create_topic("a");
    rig_save();
    OK(rig_replace_state());
    OK(service_topic_info_with(topic, &info, READ_NO_WAIT, &error));
    assert_int_equal(info.id, service_topic_id(topic));
    service_topic_close(topic);
}

/* The other time of creation stands for a log that has gone back, and has given the id out again. */
static void a_handle_changes_no_other_topic_with_its_id(void **state)
{
    struct service_topic *topic = open_topic();
    (void)state;
    topic->created_ns++;
    OK(rig_replace_state());
    FAILS(WALRUS_E_DELETED, service_append(topic, "x", 1, 0, NULL, &error));
    service_topic_close(topic);
}

/* The same entries lie elsewhere in a peer's blocks. Entries of other lengths stand for that here. */
static void a_position_forgets_its_place_in_the_old_blocks(void **state)
{
    struct service_topic *topic = open_topic();
    struct walrus_position position = {0};
    (void)state;
    append_text("a first entry that is rather long");
    append_text("second");
    OK(service_seek_sequence(topic, 0, &position, &error));
    OK(read_one(topic, &position, READ_STALE));
    OK(rig_replace_state());
    append_text("first");
    append_text("a second entry that is longer than the first one was");
    OK(read_one(topic, &position, READ_STALE));
    assert_int_equal(rig.entries.count, 1);
    assert_memory_equal(rig.entries.items[0].data, "a second", 8);
    service_topic_close(topic);
}

static void what_is_applied_is_reported_as_durable(void **state)
{
    struct service_topic *topic = open_topic();
    struct walrus_topic_info info;
    (void)state;
    append_text("entry");
    OK(service_topic_info_with(topic, &info, READ_NO_WAIT, &error));
    assert_int_equal(info.durable_sequence, 1);
    service_topic_close(topic);
}

/* ---- damage ---- */

static unsigned report_count;

static bool heal_if_waited_for(void *context, const struct walrus_error *failure, bool waits)
{
    (void)context, (void)failure;
    report_count++;
    return waits;
}

static void a_read_has_damage_healed_and_waits_if_it_may(void **state)
{
    const struct {
        enum walrus_code failure;
        unsigned failing_reads;
        enum read_mode mode;
        enum walrus_code code;
        unsigned report_count;
    } cases[] = {{WALRUS_E_DAMAGED, 2, READ_STALE, WALRUS_OK, 2},
                 {WALRUS_E_IO, 1, READ_STALE, WALRUS_OK, 1},
                 {WALRUS_E_DAMAGED, 100, READ_STALE, WALRUS_E_DAMAGED, 3},
                 {WALRUS_E_DAMAGED, 1, READ_NO_WAIT, WALRUS_E_DAMAGED, 1},
                 {WALRUS_E_RANGE, 1, READ_STALE, WALRUS_E_RANGE, 0}};
    (void)state;
    rig.config.report_damage = heal_if_waited_for;
    OK(rig_restart());
    append_text("entry");
    struct service_topic *topic = open_topic();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct walrus_position position = {0};
        report_count = 0;
        read_failure = cases[i].failure;
        failing_reads = cases[i].failing_reads;
        enum walrus_code code = read_one(topic, &position, cases[i].mode);
        failing_reads = 0;
        assert_int_equal(code, cases[i].code);
        assert_int_equal(report_count, cases[i].report_count);
    }
    service_topic_close(topic);
}

/* ---- current reads ---- */

#define WAITS_MAX 20

static void stop_at_last(unsigned count)
{
    if (count == WAITS_MAX)
        (void)replica_note(replica, PHASE_STOP_BEGAN);
}

static void apply_at_third_wait(unsigned count)
{
    if (count == 3)
        machine->applied_index = replica->last_change_index;
    stop_at_last(count);
}

static void lose_the_change_in_a_new_term(unsigned count)
{
    replica->term = replica->leading_term = 3;
    replica->last_change_index = machine->applied_index;
    stop_at_last(count);
}

/* The replica leads alone, and has not applied its last change yet. Returns whether a read becomes current. */
static bool read_behind_the_log(void (*meanwhile)(unsigned count))
{
    set_voters(1);
    replica->view.leader = OWN_ID;
    replica->term = replica->leading_term = 2;
    replica->last_change_index = machine->applied_index + 1;
    replica->config.write_timeout_ms = HOUR_MS;
    OK(current_create(replica, &error));
    wait_count = 0;
    on_wait = meanwhile;
    const bool has_ended = current_await(replica);
    on_wait = NULL;
    current_destroy(replica->current);
    assert_true(has_ended);
    assert_int_equal(replica->reader_count, 0);
    return !outbox_is_stalled(replica->outbox);
}

static void a_read_waits_for_the_last_change(void **state)
{
    (void)state;
    assert_true(read_behind_the_log(apply_at_third_wait));
    assert_int_equal(wait_count, 3);
    assert_false(read_behind_the_log(stop_at_last));
}

static void a_read_does_not_wait_for_an_entry_that_a_new_term_has_dropped(void **state)
{
    (void)state;
    assert_true(read_behind_the_log(lose_the_change_in_a_new_term));
}

static void an_old_copy_is_not_served_while_the_others_go_on(void **state)
{
    enum { NONE, FULL, STARVED, BLOCKED, STALLED, IN_DOUBT, CAUSE_COUNT };
    (void)state;
    set_voters(3);
    replica->view.leader = LEADER_ID;
    OK(current_create(replica, &error));
    for (unsigned cause = NONE; cause < CAUSE_COUNT; cause++) {
        replica->is_full = cause == FULL;
        replica->space.is_starved = cause == STARVED;
        replica->state.copy = cause == BLOCKED ? COPY_BLOCKED : COPY_SERVING;
        replica->state.progress.is_stalled = cause == STALLED;
        replica->state.vote = cause == IN_DOUBT ? VOTE_CATCHING_UP : VOTE_TRUSTED;
        for (unsigned i = 0; i < 8; i++) {
            struct report *leader = report_of(LEADER_ID);
            leader->answers = i & 1;
            leader->is_leader = i & 2;
            leader->room_bytes = i & 4;
            const bool go_on = leader->answers && leader->is_leader && (leader->room_bytes > 0 || cause >= STALLED);
            assert_int_equal(current_check_stale(replica, NULL) != WALRUS_OK, cause != NONE && go_on);
        }
    }
    current_destroy(replica->current);
}

/* ---- the sums by which nodes compare their entries ---- */

static enum walrus_code answer_sum(uint64_t topic_id, uint64_t from, uint64_t until, uint64_t *sum)
{
    struct topic_list topics = {0};
    struct buffer reply = {0};
    const struct peer_call call = {CALL_SUM, {topic_id, from, until}};
    enum walrus_code code = entry_sums_answer(replica, &topics, &call, &reply, &error);
    if (code == WALRUS_OK && sum != NULL)
        *sum = wire_load64(reply.bytes);
    buffer_free(&reply);
    topic_list_free(&topics);
    return code;
}

static uint64_t sum_of_first_two(const char *first, const char *second, const char *third)
{
    uint64_t sum = 0;
    OK(rig_replace_state());
    append_text(first);
    append_text(second);
    append_text(third);
    OK(answer_sum(rig.topic.id, 0, 2, &sum));
    return sum;
}

static void a_sum_covers_exactly_its_entries(void **state)
{
    const uint64_t sum = sum_of_first_two("ab", "cd", "ef");
    (void)state;
    assert_int_equal(sum_of_first_two("ab", "cd", "other"), sum);
    assert_int_not_equal(sum_of_first_two("aX", "cd", "ef"), sum);
    assert_int_not_equal(sum_of_first_two("ab", "cX", "ef"), sum);
    assert_int_not_equal(sum_of_first_two("a", "bcd", "ef"), sum);
}

/* A sum of fewer entries would look like a difference, and could outvote a sound node. */
static void a_peer_gets_a_sum_only_of_the_whole_range(void **state)
{
    const uint64_t id = rig.topic.id;
    (void)state;
    OK(change(append_of(3)));
    OK(change((struct mutation){MUTATION_TOPIC_TRIM, .topic = &rig.topic, .sequence = 1}));
    OK(answer_sum(id, 1, 3, NULL));
    FAILS(WALRUS_E_RANGE, answer_sum(id, 0, 3, NULL));
    FAILS(WALRUS_E_RANGE, answer_sum(id, 1, 4, NULL));
    read_failure = WALRUS_E_IO;
    failing_reads = 1;
    FAILS(WALRUS_E_IO, answer_sum(id, 1, 3, NULL));
    assert_true(suspects_exist(&replica->repair.suspects));
    OK(change((struct mutation){MUTATION_UNDO_CONFIGURE, .undo = {HOUR_MS, MIB}}));
    OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "a"}));
    FAILS(WALRUS_E_DELETED, answer_sum(id, 1, 3, NULL));
    OK(change((struct mutation){.kind = MUTATION_TOPIC_PURGE}));
    FAILS(WALRUS_E_NOT_FOUND, answer_sum(id, 1, 3, NULL));
}

static void an_old_list_does_not_lead_to_a_new_topic_of_the_same_name(void **state)
{
    struct topic_list topics = {0};
    struct entry_sum sum;
    (void)state;
    OK(topic_list_renew(&topics, replica, &error));
    topics.renew_at_ms = UINT64_MAX;
    OK(change((struct mutation){MUTATION_TOPIC_DELETE, .name = "a"}));
    const uint64_t new_id = create_topic("a").id;
    FAILS(WALRUS_E_WOULD_BLOCK, entry_sums_read(replica, &topics, (struct entry_range){rig.topic.id}, 1, &sum, &error));
    topics.renew_at_ms = 0;
    OK(entry_sums_read(replica, &topics, (struct entry_range){new_id}, 1, &sum, &error));
    topic_list_free(&topics);
}

int run_read_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_follower_misses_nothing_when_the_log_is_replaced),
        CASE(readers_compare_their_marks_when_the_log_is_replaced),
        CASE(a_handle_does_not_pass_to_a_new_topic_of_its_name),
        CASE(a_handle_finds_its_renamed_topic_in_another_log),
        CASE(a_handle_changes_no_other_topic_with_its_id),
        CASE(a_position_forgets_its_place_in_the_old_blocks),
        CASE(what_is_applied_is_reported_as_durable),
        CASE(a_read_has_damage_healed_and_waits_if_it_may),
        CASE(a_read_waits_for_the_last_change),
        CASE(a_read_does_not_wait_for_an_entry_that_a_new_term_has_dropped),
        CASE(an_old_copy_is_not_served_while_the_others_go_on),
        CASE(a_sum_covers_exactly_its_entries),
        CASE(a_peer_gets_a_sum_only_of_the_whole_range),
        CASE(an_old_list_does_not_lead_to_a_new_topic_of_the_same_name),
    };
    return cmocka_run_group_tests_name("reads", tests, NULL, NULL);
}
