/* What test_sequences.c does not reach: long lines, other framings, more writers, and the records of version 0.2.4. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "mock_handover.h"
#include "mock_topic.h"
#include "support/random.h"

#define LONG_BYTES 100000U

static const struct line_writer ann = {.lock_owner = 1, .thread = 100};
static const struct line_writer bob = {.lock_owner = 2, .thread = 200};
static const struct line_writer heir = {.lock_owner = 1, .thread = 300};

static void open_with(struct mock_topic setup)
{
    mock = setup;
    mock_open();
}

static void close_with(const char *wanted)
{
    mock_last_close();
    assert_string_equal(mock.stored, wanted);
}

static int attempt(struct line_writer writer, const char *text)
{
    return mock_write(writer, text, strlen(text));
}

static void put(struct line_writer writer, const char *text)
{
    assert_int_equal(attempt(writer, text), 0);
}

static void put_long_start(struct line_writer writer)
{
    static char start[LONG_BYTES];
    memset(start, 'x', sizeof start);
    assert_int_equal(mock_write(writer, start, sizeof start), 0);
}

static void refuse(struct line_writer writer, const char *text)
{
    mock.fails = mock.fails_early = true;
    assert_int_not_equal(attempt(writer, text), 0);
    mock.fails = mock.fails_early = false;
}

static void whole_lines_take_the_short_path(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 4; bits++) {
        open_with((struct mock_topic){.is_cluster = (bits & 1) != 0, .closes_late = (bits & 2) != 0});
        for (size_t i = 0; i < 3; i++) {
            const struct line_writer writer = (const struct line_writer[]){ann, bob, heir}[i];
            put(writer, "a\n\n");
            assert_false(mock.has_changed_ledger);
            assert_int_equal(mock_close(writer), 0);
            assert_false(mock.has_changed_ledger);
        }
        assert_int_equal(mock.proc_reads, 0);
        close_with("a||a||a||");
    }
}

static void threads_and_processes_continue_a_line_without_proc(void **state)
{
    (void)state;
    open_with((struct mock_topic){.is_cluster = true});
    put(ann, "one\nt");
    put((struct line_writer){.lock_owner = 1, .thread = 101}, "wo\nt");
    put(bob, "hree\nfour");
    assert_int_equal(mock_close(ann), 0);
    assert_int_equal(mock.proc_reads, 0);
    close_with("one|two|three|four|");
}

static void only_the_last_close_ends_a_line(void **state)
{
    (void)state;
    for (int drops = 0; drops < 2; drops++) {
        open_with((struct mock_topic){.drops_unfinished = drops});
        put(ann, "o");
        assert_int_equal(mock_close(ann), 0);
        assert_int_equal(mock_sync(ann), 0);
        put(bob, "n");
        mock.exiting = bob.thread;
        assert_int_equal(mock_close(bob), 0);
        mock_revive();
        put(heir, "e\ntwo");
        assert_int_equal(mock_close(heir), 0);
        assert_string_equal(mock.stored, "one|");
        close_with(drops ? "one|" : "one|two|");
        assert_false(mock.was_durable);
    }
}

static void a_last_line_that_was_synced_is_durable(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put(ann, "one\ntwo");
    assert_int_equal(mock_sync(bob), 0);
    mock_revive();
    close_with("one|two|");
    assert_true(mock.was_durable);
}

static void a_line_whose_close_has_failed_is_stored_only_if_it_goes_on(void **state)
{
    (void)state;
    for (int goes_on = 0; goes_on < 2; goes_on++) {
        open_with((struct mock_topic){0});
        put(ann, "sta");
        mock.fails = true;
        assert_int_equal(mock_close(ann), ENOSPC);
        mock.fails = false;
        mock_restart();
        if (goes_on) {
            put(bob, "rt");
        }
        close_with(goes_on ? "start|" : "");
    }
}

static void any_pieces_give_the_same_entries(void **state)
{
    struct random_source random = {.state = 20260704};
    (void)state;
    for (unsigned round = 0; round < 2000; round++) {
        char text[200];
        char wanted[sizeof text + 1] = "";
        for (size_t i = 0; i < sizeof text; i++) {
            bool ends_line = random_percent(&random, 10) || i % 30 == 0 || i + 1 == sizeof text;
            text[i] = ends_line ? '\n' : (char)random_between(&random, 'a', 'z');
            wanted[i] = ends_line ? '|' : text[i];
        }
        open_with((struct mock_topic){.is_cluster = round % 2 != 0});
        for (size_t at = 0; at < sizeof text;) {
            size_t length = (size_t)random_between(&random, 1, sizeof text - at < 50 ? sizeof text - at : 50);
            char *piece = malloc(length); /* so that a sanitizer sees a read past its end */
            assert_non_null(piece);
            memcpy(piece, text + at, length);
            mock.fails = random_percent(&random, 30);
            int status = mock_write(ann, piece, length);
            mock.fails = false;
            assert_int_equal(status != 0 ? mock_write(ann, piece, length) : 0, 0);
            free(piece);
            at += length;
        }
        close_with(wanted);
    }
}

static void other_framings_have_their_own_ends(void **state)
{
    (void)state;
    open_with((struct mock_topic){.framing = WALRUS_FRAMING_NUL});
    assert_int_equal(mock_write(ann, "a\nb\0c", 5), 0);
    close_with("a\nb|c|");

    open_with((struct mock_topic){.framing = WALRUS_FRAMING_WRITE});
    put(ann, "a\nb");
    refuse(ann, "refused");
    put(ann, "c");
    close_with("a\nb|c|");
}

static void a_start_is_an_entry_of_its_own_after_a_change_to_framing_write(void **state)
{
    struct cutter cutter = {0};
    struct line_start start = {0};
    (void)state;
    assert_true(cutter_restore(&cutter, &start, (struct walrus_slice){"begun", 5}));
    assert_int_equal(cutter_prepare(&cutter, &start, (struct walrus_slice){"a\nb", 3}, WALRUS_FRAMING_WRITE, false), 0);
    assert_int_equal(cutter.entry_count, 2);
    assert_memory_equal(cutter.entries[0].data, "begun", 5);
    assert_int_equal(cutter.entries[1].length, 3);
    cutter_commit(&cutter, &start);
    assert_int_equal(start.length, 0);
    cutter_free_start(&cutter, &start);
    cutter_fini(&cutter);
}

static void no_entry_exceeds_the_limit(void **state)
{
    struct cutter cutter = {0};
    struct line_start start = {.length = WALRUS_ENTRY_MAX}; /* a refusal must not touch the bytes */
    (void)state;
    for (size_t length = 1; length <= 2; length++) {
        const struct walrus_slice data = {"x\n", length};
        assert_int_equal(cutter_prepare(&cutter, &start, data, WALRUS_FRAMING_LINE, false), EMSGSIZE);
        assert_int_equal(start.length, WALRUS_ENTRY_MAX);
    }
    cutter_fini(&cutter);
}

static void a_long_start_outlasts_a_late_failure(void **state)
{
    (void)state;
    open_with((struct mock_topic){.is_cluster = true});
    put_long_start(ann);
    mock.fails = true;
    assert_int_equal(attempt(ann, "end\nnext"), ETIMEDOUT);
    mock.fails = false;
    put(ann, "end\nnext");
    assert_int_equal(mock.longest_entry, LONG_BYTES + 3);
    mock_last_close();
}

static void a_node_that_is_behind_keeps_a_last_line(void **state)
{
    (void)state;
    open_with((struct mock_topic){.is_cluster = true});
    put(ann, "whole\nhalf");
    mock.is_behind = true;
    close_with("whole|half|");
}

static void a_repeat_fails_if_the_long_start_is_gone(void **state)
{
    (void)state;
    for (int crashes = 0; crashes < 2; crashes++) {
        open_with((struct mock_topic){0});
        put_long_start(ann);
        refuse(ann, "end\n");
        if (crashes) {
            mock_revive();
        } else {
            assert_int_equal(mock_close(ann), 0);
        }
        assert_int_equal(attempt(ann, "end\n"), EIO);
        mock_restart();
        assert_int_equal(attempt(ann, "end\n"), EIO);
        put(ann, "next\n");
        close_with("next|");
    }
}

static void whoever_continues_a_lost_line_is_told(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put_long_start(ann);
    mock_revive();
    assert_int_equal(attempt(bob, "middle"), EIO);
    put(bob, "end\nnext\n");
    close_with("next|");
}

static void a_command_that_runs_again_continues_the_line(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put(ann, "time ");
    refuse(bob, "12:00\n");
    assert_int_equal(mock_close(bob), 0);
    mock.exited = 1U << bob.thread / MOCK_THREADS;
    put((struct line_writer){.lock_owner = 2, .thread = 400}, "12:00\n");
    close_with("time 12:00|");
}

static void equal_bytes_of_a_living_writer_are_no_repeat(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put(ann, "refund ");
    refuse(ann, "done\n");
    put(bob, "done\n");
    put(ann, "done\n");
    close_with("done|refund done|");
}

static void a_close_leaves_a_write_in_flight_alone(void **state)
{
    (void)state;
    open_with((struct mock_topic){.is_cluster = true, .holds_outcome = true});
    put(ann, "o");
    assert_int_equal(attempt(ann, "ne\ntwo"), LINE_IN_FLIGHT);
    assert_int_equal(mock_close((struct line_writer){.lock_owner = 1, .thread = 101}), 0);
    assert_int_equal(mock_complete(), 0);
    mock.holds_outcome = false;
    put(bob, "three\n");
    close_with("one|twothree|");
}

static void a_crash_after_a_write_cannot_store_its_first_line_in_part(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put(ann, "o");
    put(ann, "ne\ntw");
    mock_revive();
    mock_note_crash(LINE_CRASHED_LATE_WRITE, ann, "ne\ntw");
    put(ann, "ne\ntw");
    put(ann, "o\n");
    close_with("one|two|");
}

static void a_crashed_write_leaves_the_line_with_its_writer(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    put(ann, "sta");
    mock_revive();
    mock_note_crash(LINE_CRASHED_WRITE, bob, "rt and ");
    assert_int_equal(mock_close(bob), 0);
    put(ann, "end\nnext\n");
    close_with("next|");
}

static void a_crash_in_the_last_close_stores_its_line_once(void **state)
{
    (void)state;
    for (enum mock_kill kill = MOCK_KILL_BEFORE_APPEND; kill <= MOCK_KILL_AFTER_APPEND; kill++) {
        open_with((struct mock_topic){0});
        put(ann, "same");
        mock_append_elsewhere("same");
        mock_killed_last_close(kill);
        mock_append_elsewhere("same");
        close_with("same|same|same|");
        assert_int_equal(mock.note_count, 0);
    }
}

static void closed_lines_share_a_producer(void **state)
{
    (void)state;
    mock = (struct mock_topic){};
    for (unsigned i = 0; i < 3; i++) {
        mock_open();
        put(ann, "same");
        mock_last_close();
    }
    assert_string_equal(mock.stored, "same|same|same|");
    assert_int_equal(mock.producers[1].producer, 0);
}

static void the_line_of_a_killed_writer_is_dropped(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 8; bits++) {
        const bool is_unique = (bits & 1) != 0;
        const bool is_killed = (bits & 2) != 0;
        open_with((struct mock_topic){.is_cluster = true, .is_unique = is_unique, .is_killed = is_killed});
        put(ann, "one\nhal");
        mock.exiting = ann.thread;
        mock.is_behind = (bits & 4) != 0; /* the line is then left for the last close */
        (void)mock_close(ann);
        mock.is_behind = false;
        close_with(is_killed || is_unique ? "one|" : "one|hal|");
        assert_true(!is_killed || strstr(mock.last_note, "the line: hal") != NULL);
    }
}

static void a_unique_topic_drops_an_unfinished_line_after_whole_ones(void **state)
{
    (void)state;
    for (int closes_late = 0; closes_late < 2; closes_late++) {
        open_with((struct mock_topic){.is_cluster = true, .is_unique = true, .closes_late = closes_late});
        put(ann, "one\n");
        mock_revive();
        put(ann, "hal");
        assert_int_equal(mock_close(ann), closes_late ? 0 : ECANCELED);
        close_with("one|");
        assert_non_null(strstr(mock.last_note, "the line: hal"));
    }
    /* A single line needs no end, and a command that writes a part for its script does not fail. */
    for (int is_single = 0; is_single < 2; is_single++) {
        open_with((struct mock_topic){.is_unique = true});
        if (!is_single) {
            put(ann, "one\n");
        }
        put(bob, "two");
        assert_int_equal(mock_close(bob), 0);
        if (!is_single) {
            put(ann, "\n");
        }
        close_with(is_single ? "two|" : "one|two|");
    }
}

static void an_exit_that_is_no_event_leaves_the_line_to_the_next_writer(void **state)
{
    (void)state;
    open_with((struct mock_topic){.is_cluster = true, .closes_late = true});
    refuse(ann, "refused ");
    put(bob, "left");
    put(ann, "line\n");
    mock.exited = 1U << bob.thread / MOCK_THREADS;
    put(ann, "next\n");
    close_with("leftnext|");
}

static void without_proc_a_closed_line_does_not_wait_for_its_lock_owner(void **state)
{
    (void)state;
    for (pid_t thread = 0; thread <= 100; thread += 100) {
        open_with((struct mock_topic){.drops_unfinished = true, .hides_processes = true});
        refuse((struct line_writer){.lock_owner = 1, .thread = thread}, "refused ");
        assert_int_equal(mock_close((struct line_writer){.lock_owner = 1, .thread = thread}), 0);
        put((struct line_writer){.lock_owner = 2, .thread = 2 * thread}, "one\n");
        put((struct line_writer){.lock_owner = 1, .thread = 3 * thread}, "two\n");
        close_with("one|two|");
    }
}

static void many_refused_writers_cost_only_the_oldest(void **state)
{
    enum { WRITERS = LINES_MAX + 3 };
    (void)state;
    open_with((struct mock_topic){0});
    for (pid_t i = 1; i <= WRITERS; i++) {
        refuse((struct line_writer){.lock_owner = (uint64_t)i, .thread = i * MOCK_THREADS}, "refused ");
    }
    mock_revive();
    for (pid_t i = WRITERS; i > WRITERS - (pid_t)LINES_MAX; i--) {
        put((struct line_writer){.lock_owner = (uint64_t)i, .thread = i * MOCK_THREADS}, "rest\n.\n");
    }
    close_with(".|.|.|.|.|.|.|.|");
}

static struct handover *state_of_0_2_4(const char *line, bool was_left)
{
    static struct handover *old;
    if (old == NULL) {
        old = mock_handover_create();
    }
    mock_handover_reset(old, false);
    handover_put_number(old, "last_writer", ann.lock_owner);
    handover_put_number(old, "last_thread", (uint64_t)ann.thread);
    handover_put_number(old, "line_was_left", was_left);
    handover_put_bytes(old, "line", line, strlen(line));
    return old;
}

static void put_refusal_of_a(struct handover *old)
{
    handover_put_number(old, "refusal_errno", ENOSPC);
    handover_put_number(old, "refusal_length", 1);
    handover_put_number(old, "refusal_fnv1a", UINT64_C(0xaf63dc4c8601ec8c));
}

static void the_records_of_0_2_4_keep_their_meaning(void **state)
{
    (void)state;
    open_with((struct mock_topic){0});
    mock_restore(state_of_0_2_4("he", false));
    put(bob, "ld\n");

    struct handover *old = state_of_0_2_4("st", false);
    put_refusal_of_a(old);
    mock_restore(old);
    put(ann, "art\n");

    old = state_of_0_2_4("left", true);
    handover_begin(old, "next_writer");
    handover_put_number(old, "lock_owner", bob.lock_owner);
    put_refusal_of_a(old);
    mock_restore(old);
    put(bob, "rest\nnext\n");
    put(bob, "\n");

    old = state_of_0_2_4("", false);
    handover_put_number(old, "line_skips", true);
    handover_put_number(old, "line_is_lost", true);
    mock_restore(old);
    assert_int_equal(attempt(ann, "lost"), EIO);
    put(ann, "rest\nlast\n");
    close_with("held|start|next|left|last|");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whole_lines_take_the_short_path),
        cmocka_unit_test(threads_and_processes_continue_a_line_without_proc),
        cmocka_unit_test(any_pieces_give_the_same_entries),
        cmocka_unit_test(other_framings_have_their_own_ends),
        cmocka_unit_test(a_start_is_an_entry_of_its_own_after_a_change_to_framing_write),
        cmocka_unit_test(no_entry_exceeds_the_limit),
        cmocka_unit_test(a_long_start_outlasts_a_late_failure),
        cmocka_unit_test(a_node_that_is_behind_keeps_a_last_line),
        cmocka_unit_test(a_repeat_fails_if_the_long_start_is_gone),
        cmocka_unit_test(whoever_continues_a_lost_line_is_told),
        cmocka_unit_test(a_command_that_runs_again_continues_the_line),
        cmocka_unit_test(equal_bytes_of_a_living_writer_are_no_repeat),
        cmocka_unit_test(a_close_leaves_a_write_in_flight_alone),
        cmocka_unit_test(a_crash_after_a_write_cannot_store_its_first_line_in_part),
        cmocka_unit_test(a_crashed_write_leaves_the_line_with_its_writer),
        cmocka_unit_test(only_the_last_close_ends_a_line),
        cmocka_unit_test(a_last_line_that_was_synced_is_durable),
        cmocka_unit_test(a_line_whose_close_has_failed_is_stored_only_if_it_goes_on),
        cmocka_unit_test(a_crash_in_the_last_close_stores_its_line_once),
        cmocka_unit_test(closed_lines_share_a_producer),
        cmocka_unit_test(the_line_of_a_killed_writer_is_dropped),
        cmocka_unit_test(a_unique_topic_drops_an_unfinished_line_after_whole_ones),
        cmocka_unit_test(an_exit_that_is_no_event_leaves_the_line_to_the_next_writer),
        cmocka_unit_test(without_proc_a_closed_line_does_not_wait_for_its_lock_owner),
        cmocka_unit_test(many_refused_writers_cost_only_the_oldest),
        cmocka_unit_test(the_records_of_0_2_4_keep_their_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
