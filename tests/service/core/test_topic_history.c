/* test_topic_history.c - a reader's mark, against a made-up remote log whose entries have one byte each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/core/backend.h"
#include "service/core/topic_history.h"

#define ENTRIES_MAX 16

static struct {
    uint64_t times[ENTRIES_MAX];
    uint64_t clock;
    uint64_t end;
    uint64_t pushed_end; /* what an info shows */
    uint64_t restore_to; /* after the next read of bytes; 0: never */
    unsigned seek_count;
} made_up;

static void append(unsigned count)
{
    for (; count > 0; count--)
        made_up.times[made_up.end++] = ++made_up.clock;
    made_up.pushed_end = made_up.end;
}

static void restore(uint64_t end, unsigned new_count)
{
    made_up.end = end;
    append(new_count);
    topic_history_announce_change();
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
    uint64_t at = 0;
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
    query->entries->items = malloc(sizeof *query->entries->items);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(nothing_is_compared_without_an_announcement, begin_with_two_entries),
        cmocka_unit_test_setup(the_mark_follows_a_read_that_overtakes_the_push, begin_with_two_entries),
        cmocka_unit_test_setup(a_read_is_repeated_if_a_restore_follows_at_once, begin_with_two_entries),
        cmocka_unit_test_setup(a_reader_before_the_fork_goes_on_in_the_new_history, begin_with_two_entries),
        cmocka_unit_test_setup(a_copy_that_is_behind_has_lost_nothing_yet, begin_with_two_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
