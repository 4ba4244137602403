/* test_topic_history.c - a reader's mark, against a made-up remote log whose entries have one byte each. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/core/backend.h"
#include "service/core/topic_history.h"

#define ENTRIES_MAX 16
#define TICK 10

static struct {
    uint64_t times[ENTRIES_MAX];
    uint64_t clock;
    uint64_t first; /* earlier entries were freed */
    uint64_t end;
    uint64_t pushed_end; /* what an info shows */
    uint64_t restore_to; /* after the next read of bytes; 0: never */
    unsigned seek_count;
} made_up;

static void append(unsigned count)
{
    for (; count > 0; count--)
        made_up.times[made_up.end++] = made_up.clock += TICK;
    made_up.pushed_end = made_up.end;
}

static void restore(uint64_t end, unsigned new_count)
{
    made_up.end = end;
    append(new_count);
    topic_history_announce_change();
}

/* The first `early_count` new entries are older than every lost one, and the others are newer. */
static void restore_with_clock_behind(uint64_t end, unsigned early_count, unsigned late_count)
{
    for (made_up.end = end; early_count > 0; early_count--)
        made_up.times[made_up.end++] = made_up.times[end - 1] + 1;
    restore(made_up.end, late_count);
}

static void read_bytes(const struct query *query)
{
    *query->got = 0;
    for (uint64_t at = query->start; at < made_up.end && *query->got < query->count; at++)
        ((uint8_t *)query->bytes)[(*query->got)++] = (uint8_t)made_up.times[at];
    if (made_up.restore_to != 0)
        restore(made_up.restore_to, 2);
    made_up.restore_to = 0;
}

static void seek_time(const struct query *query)
{
    uint64_t at = made_up.first;
    while (at < made_up.end && made_up.times[at] < query->start)
        at++;
    *query->position = (struct walrus_position){.sequence = at, .offset = at};
    made_up.seek_count++;
}

static void read_entry(const struct query *query)
{
    const uint64_t at = query->position->sequence;
    if (at == made_up.end)
        return;
    query->entries->items = realloc(query->entries->items, sizeof *query->entries->items);
    assert_non_null(query->entries->items);
    query->entries->items[0] = (struct walrus_entry){.sequence = at, .time_ns = made_up.times[at]};
    query->entries->count = 1;
}

static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    (void)service, (void)error;
    const uint64_t end = made_up.pushed_end;
    if (query->kind == QUERY_TOPIC_INFO)
        *(struct walrus_topic_info *)query->row =
            (struct walrus_topic_info){.next_sequence = end, .next_offset = end, .appended_ns = made_up.times[end - 1]};
    else if (query->kind == QUERY_TOPIC_WAIT)
        made_up.pushed_end = made_up.end;
    else if (query->kind == QUERY_STREAM)
        read_bytes(query);
    else if (query->kind == QUERY_SEEK_TIME)
        seek_time(query);
    else
        read_entry(query);
    return WALRUS_OK;
}

static const struct service_reads reads = {answer};
static struct service_backend backend = {.reads = &reads, .forwards_reads = true};
static struct service service = {.backend = &backend};
static struct service_topic topic = {.service = &service, .name = "t"};
static struct topic_history history;
static uint8_t bytes[ENTRIES_MAX];

static enum walrus_code ask_info(void)
{
    struct walrus_topic_info info;
    return topic_history_info(&history, &topic, (struct walrus_position){0}, &info, READ_FRESH, NULL);
}

static size_t read_from(uint64_t offset)
{
    size_t got = 0;
    assert_int_equal(topic_history_read_stream(&history, &topic, &(struct walrus_position){0}, offset, bytes,
                                               sizeof bytes, &got, false, READ_FRESH, NULL),
                     WALRUS_OK);
    return got;
}

static void read_one(uint64_t offset)
{
    size_t got = 0;
    assert_int_equal(topic_history_read_stream(&history, &topic, &(struct walrus_position){0}, offset, bytes, 1, &got,
                                               false, READ_FRESH, NULL),
                     WALRUS_OK);
    assert_int_equal(got, 1);
}

static bool is_stale_at(uint64_t offset)
{
    struct walrus_error error = {0};
    size_t got = 0;
    if (topic_history_read_stream(&history, &topic, &(struct walrus_position){0}, offset, bytes, sizeof bytes, &got,
                                  false, READ_FRESH, &error) == WALRUS_OK)
        return false;
    assert_int_equal(error.system_errno, ESTALE);
    return true;
}

static int begin_with_two_entries(void **state)
{
    struct walrus_topic_info info;
    (void)state;
    made_up = (typeof(made_up)){0};
    backend.is_remote = true;
    append(2);
    assert_int_equal(service_topic_info(&topic, &info, NULL), WALRUS_OK);
    topic_history_begin(&history, &info);
    return 0;
}

static void nothing_is_compared_without_an_announcement(void **state)
{
    (void)state;
    append(2);
    assert_int_equal(read_from(0), 4);
    assert_int_equal(made_up.seek_count, 0);
    restore(4, 1);
    assert_int_equal(ask_info(), WALRUS_OK);
    append(1);
    assert_int_equal(read_from(4), 2);
    assert_int_equal(made_up.seek_count, 2);
}

static void the_mark_follows_a_read_that_overtakes_the_push(void **state)
{
    (void)state;
    append(2);
    made_up.pushed_end = 2;
    assert_int_equal(read_from(2), 2);
    restore(3, 3);
    assert_int_equal(ask_info(), WALRUS_E_IO);
}

static void a_read_is_repeated_if_a_restore_follows_at_once(void **state)
{
    (void)state;
    append(2);
    made_up.restore_to = 3;
    assert_int_equal(read_from(2), 3);
    assert_int_equal(bytes[1], made_up.times[3]);
}

static void a_reader_before_the_fork_goes_on_in_the_new_history(void **state)
{
    (void)state;
    assert_int_equal(read_from(0), 2);
    append(3);
    assert_int_equal(ask_info(), WALRUS_OK);
    restore(2, 2);
    assert_int_equal(read_from(2), 2);
    restore(4, 0);
    assert_int_equal(ask_info(), WALRUS_OK);
    restore(3, 0);
    assert_int_equal(ask_info(), WALRUS_E_IO);
}

static void a_copy_that_is_behind_has_lost_nothing_yet(void **state)
{
    (void)state;
    backend.is_remote = false;
    restore(1, 0);
    assert_int_equal(ask_info(), WALRUS_OK);
    assert_int_equal(read_from(2), 0);
    append(3);
    assert_int_equal(ask_info(), WALRUS_E_IO);
}

static void a_reader_among_the_lost_entries_fails_if_the_clock_is_behind(void **state)
{
    (void)state;
    append(4);
    read_one(2);
    restore_with_clock_behind(2, 2, 1);
    assert_true(is_stale_at(3));
}

/* The reader has read `reach` of 6 entries, and has seen the topic end after each of them, or only after 2 and 6. */
static void check_restore(uint64_t reach, bool has_seen_each, uint64_t fork, unsigned early_count, unsigned late_count)
{
    begin_with_two_entries(NULL);
    append(has_seen_each ? 0 : 4);
    for (uint64_t at = 0; at < reach; at++) {
        append(at == made_up.end);
        read_one(at);
    }
    append((unsigned)(6 - made_up.end));
    assert_int_equal(ask_info(), WALRUS_OK);
    restore_with_clock_behind(fork, early_count, late_count);

    const bool is_stale = is_stale_at(reach);
    const bool must_go_on = reach == 0 || (reach <= fork && fork >= 2 && (has_seen_each || reach <= 2 || fork == 6));
    if (is_stale ? must_go_on : reach > fork)
        fail_msg("the reader at %d %s after a fork at %d with %u early and %u late entries", (int)reach,
                 is_stale ? "fails" : "goes on", (int)fork, early_count, late_count);
}

static void no_clock_lets_a_reader_skip_entries(void **state)
{
    (void)state;
    for (uint64_t reach = 0; reach <= 6; reach++)
        for (uint64_t fork = 1; fork <= 6; fork++)
            for (unsigned early_count = 0; early_count <= 6; early_count++)
                for (unsigned late_count = 0; late_count <= 2; late_count++) {
                    check_restore(reach, false, fork, early_count, late_count);
                    check_restore(reach, true, fork, early_count, late_count);
                }
}

static void a_reader_at_the_first_retained_entry_goes_on(void **state)
{
    (void)state;
    append(4);
    read_one(2);
    restore_with_clock_behind(4, 1, 0);
    made_up.first = 3;
    assert_int_equal(read_from(3), 2);
}

static void a_trim_past_the_anchor_is_no_loss(void **state)
{
    (void)state;
    assert_int_equal(read_from(0), 2);
    append(4);
    assert_int_equal(ask_info(), WALRUS_OK);
    backend.is_remote = false;
    restore(5, 0);
    made_up.first = 3;
    assert_int_equal(ask_info(), WALRUS_OK);
    made_up.end = made_up.pushed_end = 6;
    assert_int_equal(read_from(3), 3);
}

static void a_copy_that_may_be_behind_is_judged_by_the_anchor(void **state)
{
    (void)state;
    backend.is_remote = false;
    append(1);
    assert_int_equal(read_from(0), 3);
    append(3);
    assert_int_equal(ask_info(), WALRUS_OK);
    restore(4, 0);
    assert_int_equal(ask_info(), WALRUS_OK);
    restore_with_clock_behind(2, 2, 0);
    assert_true(is_stale_at(3));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(nothing_is_compared_without_an_announcement, begin_with_two_entries),
        cmocka_unit_test_setup(the_mark_follows_a_read_that_overtakes_the_push, begin_with_two_entries),
        cmocka_unit_test_setup(a_read_is_repeated_if_a_restore_follows_at_once, begin_with_two_entries),
        cmocka_unit_test_setup(a_reader_before_the_fork_goes_on_in_the_new_history, begin_with_two_entries),
        cmocka_unit_test_setup(a_copy_that_is_behind_has_lost_nothing_yet, begin_with_two_entries),
        cmocka_unit_test_setup(a_reader_among_the_lost_entries_fails_if_the_clock_is_behind, begin_with_two_entries),
        cmocka_unit_test(no_clock_lets_a_reader_skip_entries),
        cmocka_unit_test_setup(a_reader_at_the_first_retained_entry_goes_on, begin_with_two_entries),
        cmocka_unit_test_setup(a_trim_past_the_anchor_is_no_loss, begin_with_two_entries),
        cmocka_unit_test_setup(a_copy_that_may_be_behind_is_judged_by_the_anchor, begin_with_two_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
