/*
 * test_acknowledge.c - taking, acknowledging, giving back: what was acknowledged is not handed out again, what was
 * given back is, and leases, retention and damage between.
 */
#include "acknowledging.h"

/* ---- one after the other ---- */

static void taken_entries_are_the_handles(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 30);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    uint64_t sequence;
    take_expect(a, 5, 0, 0, 5);
    take_expect(b, 3, 0, 5, 3);
    take_expect(a, 2, 0, 8, 2);
    OK(walrus_cursor_get(a, &sequence, &failure));
    assert_int_equal(sequence, 10);
    assert_int_equal(durable(topic), 0);

    /* All or nothing, and only one's own. */
    refused(a, 4, 2);
    refused(a, 9, 2);
    refused(a, 10, 1);
    refused(b, 4, 2);
    refused(b, 0, 1);
    refused(b, 5, UINT64_MAX);
    refused(b, UINT64_MAX, 1);
    acknowledge(a, 0, 0);
    acknowledge(a, 100, 0);
    assert_int_equal(state_of(topic).taken_entries, 10);

    acknowledge(a, 3, 2); /* out of turn: nothing moves */
    assert_int_equal(durable(topic), 0);
    refused(a, 3, 2);
    acknowledge(a, 0, 2);
    assert_int_equal(durable(topic), 2);
    acknowledge(b, 6, 2);
    assert_int_equal(durable(topic), 2);
    acknowledge(a, 2, 1); /* up to what b holds */
    assert_int_equal(durable(topic), 5);
    acknowledge(b, 5, 1);
    assert_int_equal(durable(topic), 8);
    acknowledge(a, 8, 2);
    assert_int_equal(durable(topic), 10);
    assert_int_equal(state_of(topic).taken_entries, 0);
    take_expect(b, 100, 0, 10, 20);
    take_expect(a, 100, 0, 0, 0); /* nothing there */
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

static void set_back_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    (void)context;
    REQUIRE(walrus_topic_open(temp->log, "t", 0, NULL, &topic, &failure) == WALRUS_OK);
    REQUIRE(walrus_cursor_open(topic, NULL, &strict, &cursor, &failure) == WALRUS_OK);
    REQUIRE(walrus_cursor_set(cursor, 40, &failure) == WALRUS_OK);
}

static void what_is_given_back_comes_first(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 40);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    take_expect(a, 10, 0, 0, 10);
    take_expect(b, 10, 0, 10, 10);
    OK(walrus_cursor_give_back(b, 15, 2, &failure));
    OK(walrus_cursor_give_back(a, 4, 3, &failure));
    refused(a, 4, 1);
    take_expect(b, 2, 0, 4, 2);
    take_expect(b, 100, 0, 6, 1);
    take_expect(a, 100, 0, 15, 2);
    take_expect(a, 5, 0, 20, 5);
    close_cursor(b); /* 4..6, 10..14, 17..19 come back */
    assert_int_equal(state_of(topic).lag_entries, 40);
    take_expect(a, 2, 0, 4, 2);
    take_expect(a, 100, 0, 6, 1);
    take_expect(a, 100, 0, 10, 5);
    take_expect(a, 100, 0, 17, 3);
    take_expect(a, 100, 0, 25, 15);
    acknowledge(a, 0, 40);
    assert_int_equal(durable(topic), 40);
    close_cursor(a);

    /* The last handle is closed: the next one has it all again. */
    append_keyed(topic, 10, 10);
    a = open_cursor(topic, &strict);
    take_expect(a, 10, 0, 40, 10);
    acknowledge(a, 43, 2);
    close_cursor(a);
    assert_int_equal(state_of(topic).handle_count, 0);
    b = open_cursor(topic, &strict);
    take_expect(b, 100, 0, 40, 3);
    take_expect(b, 100, 0, 45, 5);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);

    /* What was acknowledged out of turn stays so, after a close and after a crash. */
    for (int round = 0; round < 3; round++) {
        temp_log_open(temp);
        topic = line_topic(temp, "t");
        a = open_cursor(topic, &strict);
        assert_int_equal(state_of(topic).lag_entries, 8);
        take_expect(a, 100, 0, 40, 3);
        take_expect(a, 100, 0, 45, 5);
        close_cursor(a);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
    in_child(temp, open_and_die, NULL);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    a = open_cursor(topic, &strict);
    take_expect(a, 100, 0, 40, 3);
    take_expect(a, 100, 0, 45, 5);
    close_cursor(a);

    /* Who sets the group back gets all of it, whatever was acknowledged before. */
    a = open_cursor(topic, &strict);
    OK(walrus_cursor_set(a, 40, &failure));
    take_expect(a, 100, 0, 40, 10);
    acknowledge(a, 41, 9);
    close_cursor(a);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, set_back_and_die, NULL);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    a = open_cursor(topic, &strict);
    take_expect(a, 100, 0, 40, 10);
    close_cursor(a);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void reading_hands_out_what_was_given_back(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    take_expect(a, 8, 0, 0, 8);
    OK(walrus_cursor_give_back(a, 2, 4, &failure));
    OK(walrus_cursor_read(b, &one, WALRUS_PEEK, &entries, &failure));
    assert_int_equal(entries.items[0].sequence, 2);
    read_expect(b, 3, 2, 3);
    read_expect(b, 3, 5, 1);
    read_expect(b, 3, 8, 3);
    assert_int_equal(durable(topic), 0);
    acknowledge(a, 0, 2);
    assert_int_equal(durable(topic), 6);
    acknowledge(a, 6, 2);
    assert_int_equal(durable(topic), 11);
    take_expect(a, 2, 0, 11, 2);
    OK(walrus_cursor_give_back(a, 11, 2, &failure));
    read_expect(b, 1, 11, 1);
    assert_int_equal(durable(topic), 12);
    read_expect(b, 10, 12, 1);
    assert_int_equal(durable(topic), 13);
    read_expect(b, 10, 13, 7);
    assert_int_equal(durable(topic), 20);
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    walrus_entries_free(&entries);
    temp_log_close(temp);
}

static void setting_the_cursor_takes_all_away(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    take_expect(a, 8, 0, 0, 8);
    take_expect(b, 4, 0, 8, 4);
    OK(walrus_cursor_set(b, 5, &failure));
    refused(a, 0, 1);
    refused(a, 5, 1);
    refused(b, 8, 1);
    assert_int_equal(durable(topic), 5);
    assert_int_equal(state_of(topic).taken_entries, 0);
    take_expect(b, 4, 0, 5, 4);
    acknowledge(b, 5, 4);
    FAILS(WALRUS_E_RANGE, walrus_cursor_set(a, 21, &failure));
    close_cursor(a);
    close_cursor(b);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void at_least_once_acknowledges_in_bulk(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency ten = at_least_once(10);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 100);
    struct walrus_cursor *cursor = open_cursor(topic, &ten);
    take_expect(cursor, 100, 0, 0, 100);
    uint64_t before = log_info_of(temp).checkpoints;
    for (uint64_t i = 0; i < 95; i++) {
        acknowledge(cursor, i, 1);
        assert_true(durable(topic) <= i + 1 && durable(topic) + 10 >= i + 1);
    }
    assert_true(log_info_of(temp).checkpoints - before <= 9);
    close_cursor(cursor);
    assert_int_equal(durable(topic), 95);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void flags_and_limits_are_those_of_reading(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 100, 50);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    FAILS(WALRUS_E_INVALID, walrus_cursor_take(cursor, &one, WALRUS_PEEK, 0, &entries, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_take(cursor, NULL, 0, 0, &entries, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_take(cursor, &one, 0, 0, NULL, &failure));
    FAILS(WALRUS_E_WOULD_BLOCK,
          walrus_cursor_take(cursor, &one, WALRUS_NONBLOCK, 0, &entries, &failure)); /* makes it */
    take_expect(cursor, 1, 0, 0, 1);
    OK(walrus_cursor_take(cursor, &one, WALRUS_NONBLOCK, 0, &entries, &failure));
    assert_int_equal(entries.items[0].sequence, 1);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, 1);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_bytes = 350}, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, 3);
    assert_int_equal(entries.items[0].sequence, 3);
    OK(walrus_cursor_give_back(cursor, 3, 3, &failure));
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_bytes = 250}, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, 2);
    assert_int_equal(entries.items[0].sequence, 3);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- leases ---- */

static void count_wake(void *context)
{
    atomic_fetch_add((_Atomic unsigned *)context, 1);
}

static void a_lease_ends(void **state)
{
    struct temp_log *temp = *state;
    _Atomic unsigned wakes = 0;
    struct walrus_watch *watch = NULL;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    OK(walrus_watch_create(topic, count_wake, &wakes, &watch, &failure));
    take_expect(a, 6, 3600000, 0, 6);
    take_expect(a, 2, 3600000, 6, 2);
    take_expect(b, 12, 0, 8, 12);
    take_expect(b, 10, 0, 0, 0); /* nothing yet */
    OK(walrus_cursor_give_back(a, 0, 6, &failure));
    unsigned before = atomic_load(&wakes);
    take_expect(a, 6, 20, 0, 6);
    EVENTUALLY(atomic_load(&wakes) > before);
    take_expect(b, 2, 0, 0, 2);
    refused(a, 0, 2);
    refused(a, 1, 5);
    acknowledge(a, 2, 1);             /* nobody took it meanwhile */
    take_expect(a, 1, 3600000, 3, 1); /* its own again */
    acknowledge(a, 3, 1);
    before = atomic_load(&wakes);
    take_expect(b, 10, 20, 4, 2);
    refused(a, 4, 1);
    EVENTUALLY(atomic_load(&wakes) > before);
    acknowledge(b, 0, 2);
    acknowledge(b, 4, 1);
    assert_int_equal(durable(topic), 5);
    take_expect(a, 10, 0, 5, 1);
    acknowledge(a, 5, 3); /* 6 and 7 have an hour */
    acknowledge(b, 8, 12);
    assert_int_equal(durable(topic), 20);

    before = atomic_load(&wakes);
    append_keyed(topic, 10, 3);
    take_expect(a, 3, 0, 20, 3);
    before = atomic_load(&wakes);
    OK(walrus_cursor_give_back(a, 20, 1, &failure));
    assert_true(atomic_load(&wakes) > before);
    before = atomic_load(&wakes);
    close_cursor(a);
    assert_true(atomic_load(&wakes) > before);
    before = atomic_load(&wakes);
    OK(walrus_cursor_set(b, 3, &failure));
    assert_true(atomic_load(&wakes) > before);
    /* Closing with a lease that runs leaves nothing behind that would look at the cursor. */
    take_expect(b, 3, 1, 3, 3);
    close_cursor(b);
    walrus_watch_destroy(watch);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/*
 * The worker is kept from looking at a lease that has ended until its entries have gone to somebody else, and the topic
 * is no more.
 */
static void a_lease_of_what_is_gone_is_not_looked_at(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *other = line_topic(temp, "other"), *topic = line_topic(temp, "t");
    append_keyed(other, 10, 1);
    append_keyed(topic, 10, 5);
    struct walrus_cursor *busy = open_cursor(other, &strict);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    struct group_cursor *in_use = occupy_worker(busy);
    take_expect(a, 5, 1, 0, 5);
    usleep(2000);
    take_expect(b, 5, 0, 0, 5);
    acknowledge(b, 0, 5);
    close_cursor(a);
    close_cursor(b);
    OK(walrus_topic_delete(temp->log, "t", &failure));
    walrus_topic_close(topic);
    pthread_mutex_unlock(&in_use->lock);
    take_expect(busy, 1, 0, 0, 1);
    close_cursor(busy);
    walrus_topic_close(other);
    temp_log_close(temp);
}

/* Whoever finds first that a lease has ended, others are told: here the worker is kept from it. */
static void whoever_finds_the_end_of_a_lease_tells_others(void **state)
{
    struct temp_log *temp = *state;
    _Atomic unsigned wakes = 0;
    struct walrus_entries entries = {0};
    uint64_t sequence;
    temp_log_open(temp);
    struct walrus_topic *other = line_topic(temp, "other"), *topic = line_topic(temp, "t");
    append_keyed(other, 10, 1);
    append_keyed(topic, 10, 5);
    struct walrus_cursor *busy = open_cursor(other, &strict);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    struct group_cursor *in_use = occupy_worker(busy);
    struct walrus_watch *watching = watch(topic, count_wake, &wakes);
    for (unsigned way = 0; way < 4; way++) {
        take_expect(a, 1, 1, 0, 1);
        usleep(2000);
        unsigned before = atomic_load(&wakes);
        if (way == 0)
            OK(walrus_cursor_get(b, &sequence, &failure));
        else if (way == 1)
            (void)state_of(topic);
        else if (way == 2)
            OK(walrus_cursor_read(b, &one, WALRUS_PEEK, &entries, &failure));
        else
            take_expect(b, 1, 0, 0, 1);
        assert_int_equal(atomic_load(&wakes), before + 1);
    }
    walrus_entries_free(&entries);
    walrus_watch_destroy(watching);
    close_cursor(a);
    close_cursor(b);
    pthread_mutex_unlock(&in_use->lock);
    close_cursor(busy);
    walrus_topic_close(topic);
    walrus_topic_close(other);
    temp_log_close(temp);
}

/* ---- retention ---- */

/* As retention does it, but the blocks stay. */
static void retain_from(struct walrus_topic *topic, uint64_t sequence)
{
    struct walrus_position position = {0};
    OK(walrus_seek_sequence(topic, sequence, &position, &failure));
    pthread_mutex_lock(&topic->lock);
    topic->first.sequence = sequence;
    topic->first.offset = position.offset;
    pthread_mutex_unlock(&topic->lock);
}

static void retention_overtakes_what_waits(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 9, 60);
    struct walrus_cursor *a = open_cursor(topic, &strict), *b = open_cursor(topic, &strict);
    take_expect(a, 10, 0, 0, 10);
    take_expect(b, 10, 0, 10, 10);
    OK(walrus_cursor_give_back(a, 3, 4, &failure));
    OK(walrus_cursor_give_back(b, 14, 4, &failure));
    retain_from(topic, 16);
    assert_int_equal(state_of(topic).overtaken_entries, 4 + 2);
    take_expect(a, 100, 0, 16, 2);
    acknowledge(a, 0, 3); /* what is held is held */
    acknowledge(a, 7, 3);
    acknowledge(b, 10, 4);
    assert_int_equal(durable(topic), 16);
    acknowledge(a, 16, 2);
    assert_int_equal(durable(topic), 18);
    take_expect(a, 5, 0, 20, 5);
    retain_from(topic, 40);
    OK(walrus_cursor_give_back(a, 20, 3, &failure)); /* too late for anybody else */
    take_expect(b, 5, 0, 40, 5);
    struct walrus_cursor_info info = state_of(topic);
    assert_int_equal(info.overtaken_entries, 6 + 15 + 3);
    assert_int_equal(info.taken_entries, 2 + 2 + 5); /* 18, 19; 23, 24; 40 to 44 */
    assert_int_equal(info.lag_entries, 5 + 15);      /* what is gone is nobody's arrears */
    assert_int_equal(info.lag_bytes, 20 * 10);
    acknowledge(a, 23, 2);
    close_cursor(a);
    close_cursor(b);
    a = open_cursor(topic, &strict);
    retain_from(topic, 50); /* overtakes what waits and what is new */
    take_expect(a, 100, 0, 50, 10);
    acknowledge(a, 50, 10);
    assert_int_equal(durable(topic), 60);
    close_cursor(a);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- damage ---- */

/* An entry that nobody acknowledged before it was trimmed away: it must not bring back those behind it. */
static void what_is_trimmed_holds_no_cursor_back(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_consistency kinds[] = {strict, at_least_once(1)};
    for (size_t k = 0; k < 2; k++) {
        for (int held = 0; held < 2; held++) {
            char name[16];
            snprintf(name, sizeof(name), "t%zu%d", k, held);
            temp_log_open(temp);
            struct walrus_topic *topic = line_topic(temp, name);
            append_keyed(topic, 10, 10);
            struct walrus_cursor *cursor = open_cursor(topic, &kinds[k]);
            take_expect(cursor, 8, 0, 0, 8);
            acknowledge(cursor, 2, 3);
            if (!held)
                OK(walrus_cursor_give_back(cursor, 0, 2, &failure));
            OK(walrus_topic_trim(topic, 3, &failure));
            acknowledge(cursor, 5, 1);
            assert_int_equal(state_of(topic).durable_sequence, 6);
            acknowledge(cursor, 7, 1);
            OK(walrus_topic_trim(topic, 7,
                                 &failure)); /* over the 6: only 7 is left before the new ones, and done with */
            close_cursor(cursor);
            assert_int_equal(state_of(topic).durable_sequence, 8);
            walrus_topic_close(topic);
            temp_log_close(temp);
            temp_log_open(temp);
            topic = line_topic(temp, name);
            cursor = open_cursor(topic, &kinds[k]);
            take_expect(cursor, 8, 0, 8, 2);
            close_cursor(cursor);
            walrus_topic_close(topic);
            temp_log_close(temp);
        }
    }
}

/* Nor must it have what is read meanwhile handed out twice. */
static void what_is_trimmed_keeps_no_read_from_being_durable(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 20);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    take_expect(cursor, 5, 0, 0, 5);
    read_expect(cursor, 2, 5, 2);
    assert_int_equal(durable(topic), 0); /* what was taken may still come back */
    OK(walrus_topic_trim(topic, 7, &failure));
    read_expect(cursor, 3, 7, 3);
    assert_int_equal(durable(topic), 10);
    acknowledge(cursor, 0, 5); /* held all the same */
    assert_int_equal(durable(topic), 10);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void all_that_was_given_back_comes_at_once(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 10, 8);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    take_expect(cursor, 6, 0, 0, 6);
    OK(walrus_cursor_give_back(cursor, 1, 4, &failure));
    take_expect(cursor, SIZE_MAX, 0, 1, 4);
    take_expect(cursor, SIZE_MAX, 0, 6, 2);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void damage_is_skipped_in_what_was_given_back(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    uint64_t skipped = 0;
    uint8_t payload[200];
    const char *segment = "segment-0000000000000001";
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, 200, 20);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    take_expect(cursor, 6, 0, 0, 6);
    payload_fill(payload, 200, 3);
    file_flip(temp, segment, file_find(temp, segment, payload, 200) + 20, 1);
    payload_fill(payload, 200, 10);
    file_flip(temp, segment, file_find(temp, segment, payload, 200) + 20, 1);
    OK(walrus_cursor_give_back(cursor, 2, 4, &failure));
    take_expect(cursor, 10, 0, 2, 1);
    FAILS(WALRUS_E_DAMAGED, walrus_cursor_take(cursor, &one, 0, 0, &entries, &failure));
    assert_int_equal(failure.sequence, 3);
    OK(walrus_cursor_skip_damage(cursor, &skipped, &failure));
    assert_int_equal(skipped, 1);
    take_expect(cursor, 10, 0, 4, 2);
    acknowledge(cursor, 0, 3);
    assert_int_equal(durable(topic), 4);
    take_expect(cursor, 10, 0, 6, 4);
    FAILS(WALRUS_E_DAMAGED, walrus_cursor_take(cursor, &one, 0, 0, &entries, &failure));
    OK(walrus_cursor_skip_damage(cursor, &skipped, &failure));
    assert_int_equal(skipped, 1);
    take_expect(cursor, 10, 0, 11, 9);
    acknowledge(cursor, 4, 6);
    assert_int_equal(durable(topic), 11);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(taken_entries_are_the_handles),
        LOG_TEST(what_is_given_back_comes_first),
        LOG_TEST(reading_hands_out_what_was_given_back),
        LOG_TEST(setting_the_cursor_takes_all_away),
        LOG_TEST(at_least_once_acknowledges_in_bulk),
        LOG_TEST(flags_and_limits_are_those_of_reading),
        LOG_TEST(a_lease_ends),
        LOG_TEST(whoever_finds_the_end_of_a_lease_tells_others),
        LOG_TEST(a_lease_of_what_is_gone_is_not_looked_at),
        LOG_TEST(retention_overtakes_what_waits),
        LOG_TEST(what_is_trimmed_holds_no_cursor_back),
        LOG_TEST(what_is_trimmed_keeps_no_read_from_being_durable),
        LOG_TEST(all_that_was_given_back_comes_at_once),
        LOG_TEST(damage_is_skipped_in_what_was_given_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
