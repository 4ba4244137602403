/* Consumers with a fixed buffer: replies on their way, entries in pieces, and what the consumers of a group share. */
#include "service/consumer/consumer_rig.h"

#include "service/consumer/cursor_move.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "service/core/mutation.h"
#include "tests/service/sample_settings.h"
#include "tests/service/watched_thread.h"
#include "tests/support/comes_true.h"

static const struct consumer_room large = {.bytes = 100, .delimiter_length = 1};
static const struct consumer_room small = {.bytes = 7, .delimiter_length = 1}; /* only the delimiter does not fit */

/* ---- replies on their way ---- */

static unsigned looks_left; /* until the last reply arrives */

static struct consumer_answer last_answer(void)
{
    looks_left = 5;
    return (struct consumer_answer){.entry = &looks_left};
}

static bool has_arrived(struct consumer_answer answer)
{
    (void)answer;
    return looks_left == 0 || --looks_left == 0;
}

static struct consumer *open_with_late_replies(const char *group, uint64_t group_id)
{
    static const struct consumer_transport transport = {last_answer, has_arrived};
    struct consumer_config config = rig_config(CONSUMER_SHARES);
    struct consumer *reader = NULL;
    config.group = group;
    config.group_id = group_id;
    config.transport = &transport;
    OK(consumer_open(&config, &reader, NULL));
    return reader;
}

static void send_and_reply(struct consumer *reader, struct consumer_room room)
{
    OK(consumer_send_one(reader, room, true, &rig_entries, NULL));
    consumer_sent(reader, true);
    assert_int_not_equal(looks_left, 0);
}

static void every_call_that_may_sync_waits_for_replies(void **state)
{
    (void)state;
    struct consumer *holder = rig_open(CONSUMER_HOLDS); /* before the reader, which must still find it */
    struct consumer *reader = open_with_late_replies(NULL, 0);
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    struct mutation take = {.kind = MUTATION_CURSOR_TAKE, .result.entries = &rig_entries};
    for (unsigned call = 0; call < 9; call++) {
        send_and_reply(reader, call % 2 == 0 ? large : small);
        if (call == 0)
            (void)rig_take(holder);
        else if (call == 1)
            OK(consumer_settle(holder, CONSUMER_ACKNOWLEDGE, NULL, &(struct consumer_tally){0}, NULL));
        else if (call == 2)
            OK(consumer_read(holder, &(struct walrus_read_limits){0}, 0, &rig_entries, NULL));
        else if (call == 3)
            OK(consumer_submit(client, &take, NULL));
        else if (call == 4)
            OK(consumer_confirm(client, NULL));
        else if (call == 5)
            consumers_await_answers();
        else if (call == 6)
            OK(consumer_close(holder, NULL));
        else
            OK(consumer_close(call == 7 ? client : reader, NULL));
        assert_int_equal(looks_left, 0);
    }
}

static void only_the_same_group_and_topic_wait(void **state)
{
    (void)state;
    struct walrus_group_info group;
    struct consumer_config config = {.service = rig_log, .topic = rig_topic, .group = "g"};
    struct consumer *same = NULL;
    struct consumer *other_topic = NULL;
    struct consumer *other_group = rig_open(CONSUMER_HOLDS);
    OK(service_group_create(rig_log, "g", NULL, NULL));
    OK(service_group_find(rig_log, "g", &group, NULL));
    struct consumer *reader = open_with_late_replies("g", group.id);
    OK(consumer_open(&config, &same, NULL));
    OK(service_topic_open(rig_log, "other", WALRUS_CREATE, NULL, &config.topic, NULL));
    OK(consumer_open(&config, &other_topic, NULL));
    service_topic_close(config.topic);
    send_and_reply(reader, large);
    OK(consumer_close(other_group, NULL));
    OK(consumer_close(other_topic, NULL));
    assert_int_not_equal(looks_left, 0);
    OK(consumer_close(same, NULL));
    assert_int_equal(looks_left, 0);
    OK(consumer_close(reader, NULL));
}

static struct watched_thread remote_reader;
static atomic_bool has_read;

static void *read_remotely(void *client)
{
    struct walrus_entries entries = {0};
    watched_thread_enter(&remote_reader);
    has_read = consumer_read(client, &(struct walrus_read_limits){0}, 0, &entries, NULL) == WALRUS_OK;
    remote_reader.has_returned = true;
    walrus_entries_free(&entries);
    return NULL;
}

static void the_group_is_locked_until_the_reply(void **state)
{
    (void)state;
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    struct consumer *other = rig_open(CONSUMER_SHARES);
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    pthread_t thread;
    OK(consumer_send_one(reader, large, true, &rig_entries, NULL));
    assert_true(consumer_is_sending(reader));
    assert_int_equal(pthread_create(&thread, NULL, read_remotely, client), 0);
    assert_int_equal(consumer_send_one(other, large, false, &rig_entries, NULL), WALRUS_E_WOULD_BLOCK);
    assert_true(COMES_TRUE(watched_thread_sleeps_or_has_returned(&remote_reader)));
    assert_false(remote_reader.has_returned);
    consumer_sent(reader, true);
    pthread_join(thread, NULL);
    assert_true(has_read);
    OK(consumer_close(client, NULL));
    OK(consumer_close(other, NULL));
    OK(consumer_close(reader, NULL));
}

/* ---- entries in pieces ---- */

static uint64_t lag_when_settled(struct consumer *consumer)
{
    consumer_lock(consumer);
    consumer_unlock(consumer);
    return rig_report().cursor.lag_entries;
}

static void a_part_is_consumed_with_its_last_piece(void **state)
{
    (void)state;
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    OK(consumer_send_one(reader, small, true, &rig_entries, NULL));
    consumer_sent(reader, false);
    assert_int_equal(lag_when_settled(reader), RIG_ENTRIES);
    reader = rig_restart(reader, CONSUMER_SHARES, NULL);
    assert_int_equal(lag_when_settled(reader), RIG_ENTRIES);
    assert_int_equal(rig_report().queue.in_flight, 1);
    consumer_sent(reader, true);
    rig_failing_sequence = 0;
    assert_int_equal(lag_when_settled(reader), RIG_ENTRIES);
    assert_int_equal(lag_when_settled(reader), RIG_ENTRIES - 1);

    /* Reading on and closing end a part too. */
    OK(consumer_send_one(reader, small, true, &rig_entries, NULL));
    OK(consumer_send_one(reader, small, true, &rig_entries, NULL));
    assert_int_equal(rig_first(), 2);
    OK(consumer_close(reader, NULL));
    assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES - 3);
}

static unsigned wakes;

static void *open_list(struct service_topic *topic, void *context)
{
    (void)topic;
    return context;
}

static void wake_list(void *list)
{
    ++*(unsigned *)list;
}

static void close_list(void *list)
{
    *(unsigned *)list = 0;
}

static void a_claim_keeps_the_entry_from_others(void **state)
{
    (void)state;
    static const struct consumer_waiters waiters = {open_list, wake_list, close_list};
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    struct consumer *other = rig_open(CONSUMER_SHARES);
    struct consumer *holder = rig_open(CONSUMER_HOLDS);
    void *list = NULL;
    bool found = true;
    OK(consumer_join_waiters(holder, &waiters, &wakes, &list, NULL));
    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    assert_false(consumer_is_sending(reader));
    OK(consumer_send_one(other, large, true, &rig_entries, NULL));
    assert_int_equal(rig_first(), NONE);
    OK(consumer_send_fitting(other, rig_topic, large, &rig_entries, NULL));
    assert_int_equal(rig_first(), NONE);
    OK(consumer_has_next(other, &found, NULL));
    assert_false(found);
    reader = rig_restart(reader, CONSUMER_SHARES, NULL);
    assert_int_equal(rig_take(holder), NONE);

    wakes = 0;
    OK(consumer_send_claimed(reader, NULL));
    assert_true(consumer_is_sending(reader));
    consumer_sent(reader, true);
    assert_int_equal(wakes, 1);
    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    OK(consumer_close(reader, NULL));
    assert_int_equal(wakes, 2);
    assert_int_equal(rig_take(holder), 1);
    OK(consumer_close(holder, NULL));
    assert_int_equal(wakes, 0);
    OK(consumer_close(other, NULL));
}

static void a_lost_claim_consumes_nothing(void **state)
{
    (void)state;
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    struct consumer *client = rig_open(CONSUMER_HOLDS);
    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    OK(consumer_read(client, &(struct walrus_read_limits){0}, 0, &rig_entries, NULL));
    assert_int_equal(rig_first(), 0);
    OK(consumer_send_claimed(reader, NULL));
    assert_false(consumer_is_sending(reader));

    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    assert_int_equal(rig_first(), 1);
    consumer_lock(client);
    OK(consumer_move_locked(client, &(struct cursor_move){.topic = rig_topic, .to = 1}, NULL));
    consumer_unlock(client);
    OK(consumer_send_claimed(reader, NULL));
    assert_int_equal(rig_take(client), 1);

    /* A client's move ends the claim too. */
    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    OK(consumer_submit(client, &(struct mutation){.kind = MUTATION_CURSOR_SET, .sequence = 0}, NULL));
    OK(consumer_send_claimed(reader, NULL));
    assert_false(consumer_is_sending(reader));
    assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES);
    OK(consumer_close(client, NULL));
    OK(consumer_close(reader, NULL));
}

/* An entry that can still be given back holds back retention, and the reader may never read again. */
static void a_consumed_claim_is_not_kept(void **state)
{
    (void)state;
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
    OK(consumer_send_claimed(reader, NULL));
    consumer_sent(reader, true);
    assert_int_equal(service_cursor_give_back(consumer_cursor(reader), 0, 1, NULL), WALRUS_E_RANGE);
    assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES - 1);
    OK(consumer_close(reader, NULL));
}

static void an_empty_read_notes_the_entries_that_are_due_later(void **state)
{
    (void)state;
    uint8_t bytes[64];
    char due[24];
    struct walrus_slice metadata = {bytes, 0};
    const struct walrus_field header = {
        .kind = WALRUS_FIELD_HEADER,
        .name = {WALRUS_NOT_BEFORE, strlen(WALRUS_NOT_BEFORE)},
        .value = {due, (size_t)snprintf(due, sizeof due, "@%lld", (long long)time(NULL) + 86400)}};
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    OK(walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &header, NULL));
    OK(service_append_with_metadata(rig_topic, &(struct walrus_slice){"later", 5}, &metadata, 1, 0, NULL, NULL));
    OK(service_cursor_set(consumer_cursor(reader), RIG_ENTRIES, NULL));
    OK(consumer_send_fitting(reader, rig_topic, large, &rig_entries, NULL));
    assert_int_equal(rig_first(), NONE);
    assert_int_equal(rig_report().schedule.due_later, 1);
    OK(consumer_close(reader, NULL));
}

/* ---- changes between two calls of the library ---- */

static bool trims;                  /* the first entry, right after it was looked at */
static struct consumer *gives_back; /* entry 0, likewise */
static bool close_is_slow;
static bool close_was_let_go;
static sem_t close_began;
static sem_t close_may_end;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
enum walrus_code __real_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error);
enum walrus_code __wrap_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error);

enum walrus_code __wrap_walrus_cursor_read(struct walrus_cursor *cursor, const struct walrus_read_limits *limits,
                                           unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    enum walrus_code code = __real_walrus_cursor_read(cursor, limits, flags, entries, error);
    if (trims && (flags & WALRUS_PEEK) != 0) {
        trims = false;
        assert_int_equal(service_topic_trim(rig_topic, RIG_ENTRIES, NULL), WALRUS_OK);
    }
    if (gives_back != NULL && (flags & WALRUS_PEEK) != 0) {
        OK(service_cursor_give_back(consumer_cursor(gives_back), 0, 1, NULL));
        gives_back = NULL;
    }
    return code;
}

enum walrus_code __real_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);
enum walrus_code __wrap_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error);

enum walrus_code __wrap_walrus_cursor_close(struct walrus_cursor *cursor, struct walrus_error *error)
{
    if (close_is_slow) {
        struct timespec limit = {.tv_sec = time(NULL) + 60};
        close_is_slow = false;
        sem_post(&close_began);
        close_was_let_go = sem_timedwait(&close_may_end, &limit) == 0;
    }
    return __real_walrus_cursor_close(cursor, error);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void a_trim_can_bring_an_entry_that_is_too_large(void **state)
{
    (void)state;
    static const char huge[1000];
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    OK(service_append(rig_topic, huge, sizeof huge, 0, NULL, NULL));
    OK(service_append(rig_topic, "last", 4, 0, NULL, NULL));
    trims = true;
    OK(consumer_send_fitting(reader, rig_topic, large, &rig_entries, NULL));
    assert_false(trims);
    assert_int_equal(rig_entries.count, 1);
    assert_int_equal(rig_entries.items[0].length, sizeof huge);
    assert_true(consumer_is_sending(reader));
    OK(consumer_send_claimed(reader, NULL));
    OK(consumer_close(reader, NULL));
    assert_int_equal(rig_report().cursor.lag_entries, 1);
}

/* Entry 0 becomes ready while entry 1 leaves in pieces, as one does that was due later. */
static void an_earlier_job_does_not_disturb_a_claim(void **state)
{
    (void)state;
    const struct walrus_consistency strict = {.mode = WALRUS_STRICTLY_AT_ONCE};
    struct consumer *reader = rig_open(CONSUMER_SHARES);
    struct consumer *holder = rig_open(CONSUMER_HOLDS);
    for (unsigned variant = 0; variant < 4; variant++) {
        bool is_strict = variant >= 2;
        if (is_strict)
            OK(set_group_consistency(rig_log, "default", &strict, NULL));
        OK(service_cursor_set(consumer_cursor(reader), 0, NULL));
        assert_int_equal(rig_take(holder), 0);
        OK(consumer_send_fitting(reader, rig_topic, small, &rig_entries, NULL));
        assert_int_equal(rig_first(), 1);
        if (variant % 2 == 0)
            OK(service_cursor_give_back(consumer_cursor(holder), 0, 1, NULL));
        else
            gives_back = holder;
        OK(consumer_send_claimed(reader, NULL));
        assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES - is_strict);
        consumer_sent(reader, true);
        assert_int_equal(rig_take(holder), 0);
        assert_int_equal(rig_take(holder), 2);
    }
    OK(consumer_close(holder, NULL));
    OK(consumer_close(reader, NULL));
}

static void *close_consumer(void *consumer)
{
    (void)consumer_close(consumer, NULL);
    return NULL;
}

static void a_slow_close_blocks_no_other_topic(void **state)
{
    (void)state;
    struct consumer_config config = rig_config(CONSUMER_SHARES);
    struct consumer *slow = rig_open(CONSUMER_SHARES);
    struct consumer *other = NULL;
    pthread_t thread;
    sem_init(&close_began, 0, 0);
    sem_init(&close_may_end, 0, 0);
    close_is_slow = true;
    assert_int_equal(pthread_create(&thread, NULL, close_consumer, slow), 0);
    sem_wait(&close_began);
    OK(service_topic_open(rig_log, "other", WALRUS_CREATE, NULL, &config.topic, NULL));
    OK(consumer_open(&config, &other, NULL));
    service_topic_close(config.topic);
    OK(consumer_close(other, NULL));
    sem_post(&close_may_end);
    OK(consumer_close(rig_open(CONSUMER_SHARES), NULL));
    pthread_join(thread, NULL);
    assert_true(close_was_let_go);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(an_earlier_job_does_not_disturb_a_claim),
        RIG_TEST(a_consumed_claim_is_not_kept),
        RIG_TEST(an_empty_read_notes_the_entries_that_are_due_later),
        RIG_TEST(every_call_that_may_sync_waits_for_replies),
        RIG_TEST(only_the_same_group_and_topic_wait),
        RIG_TEST(the_group_is_locked_until_the_reply),
        RIG_TEST(a_part_is_consumed_with_its_last_piece),
        RIG_TEST(a_claim_keeps_the_entry_from_others),
        RIG_TEST(a_lost_claim_consumes_nothing),
        RIG_TEST(a_trim_can_bring_an_entry_that_is_too_large),
        RIG_TEST(a_slow_close_blocks_no_other_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
