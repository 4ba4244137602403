/* When a size must be delivered, and when a short page is safe. Each test is one order of the threads' steps. */
#include "node_size_rig.h"

static void test_a_lone_reader_needs_no_delivery(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(ask(FIRST, 120, SIZE_FOR_SEEK), SIZE_ARRIVES);
}

static void test_a_size_is_unsure_until_its_delivery_ends(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 100), SIZE_ARRIVES);
    assert_int_equal(tell(FIRST, 110), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(node_size_tell(&table, node_id, 110, SIZE_FOR_STAT, SECOND, false, &delivery), SIZE_MUST_WAIT);
    assert_int_equal(tell(SECOND, 120), SIZE_MUST_BE_DELIVERED);
    node_size_end_delivery(&table, node_id, 110);
    assert_int_equal(tell(SECOND, 120), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(delivery.sure_size, 110);
    node_size_end_delivery(&table, node_id, 120);
    assert_int_equal(tell(SECOND, 120), SIZE_ARRIVES);
}

/* The first thread's answer is still on its way, and the older size would overtake it. */
static void test_an_older_size_delivers_the_newest(void **state)
{
    (void)state;
    uint64_t size = 100;
    node_size_add_reader(&table, node_id, &uses, FIRST);
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(tell(SECOND, 100), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(delivery.size, 110);
    assert_true(tell_lookup(&size, SECOND));
    assert_int_equal(size, 110);
}

/* The open of `echo >>` must stay as fast as without a reader, once that has called read(2). */
static void test_a_stat_needs_a_delivery_while_a_reader_may_use_the_cache(void **state)
{
    (void)state;
    uint64_t size = 130;
    assert_int_equal(tell_by_name(SECOND, 110), SIZE_MUST_BE_DELIVERED);
    assert_false(tell_lookup(&size, SECOND));
    node_size_note_plain_read(&table, node_id, &uses);
    assert_true(tell_lookup(&size, SECOND));
    assert_int_equal(tell_by_name(SECOND, 130), SIZE_ARRIVES);
    node_table_add_opener(&table, node_id, NODE_READS);
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_int_equal(tell_by_name(SECOND, 140), SIZE_MUST_BE_DELIVERED);
    assert_false(tell_lookup(&size, SECOND));
}

static void expect_lookup(pid_t thread, uint64_t size, bool must_withdraw, bool may_cache)
{
    const struct lookup_answer answer = node_size_tell_lookup(&table, node_id, size, thread);
    assert_int_equal(answer.must_withdraw, must_withdraw);
    assert_int_equal(answer.may_cache, may_cache);
}

static void test_a_new_size_withdraws_the_cached_lookup_of_another_thread(void **state)
{
    (void)state;
    expect_lookup(FIRST, 100, false, false); /* the node is open */
    node_table_remove_opener(&table, node_id, uses);
    expect_lookup(FIRST, 110, false, true);
    expect_lookup(FIRST, 120, false, true);
    expect_lookup(SECOND, 120, false, true);
    expect_lookup(SECOND, 130, true, false); /* the first thread's answer may still be on its way */
    expect_lookup(FIRST, 140, false, false);
    expect_lookup(SECOND, 150, false, false);
    now_ms += 1000;
    expect_lookup(FIRST, 140, false, false); /* it could overtake the larger size */
    expect_lookup(FIRST, 145, false, false);
    expect_lookup(THIRD, 160, false, true);
    node_table_add_opener(&table, node_id, NODE_WRITES);
    node_table_remove_opener(&table, node_id, NODE_WRITES);
    expect_lookup(0, 170, false, true);
    expect_lookup(0, 180, true, false); /* all threads of another PID namespace are 0 */
}

/* All threads share the node of .absolute/t, and node_table_look_up() lowers `told_size` while it is not open. */
static bool may_cache_absolute(pid_t thread, uint64_t size)
{
    struct node_place absolute = place;
    absolute.view = VIEW_ABSOLUTE;
    absolute.size = size;
    const uint64_t id = node_table_look_up(&table, &absolute, thread)->node_id;
    return node_size_tell_lookup(&table, id, size, thread).may_cache;
}

static void test_a_late_lookup_is_not_cached(void **state)
{
    (void)state;
    assert_true(may_cache_absolute(FIRST, 120));
    assert_false(may_cache_absolute(SECOND, 150));
    now_ms += 1000;
    assert_false(may_cache_absolute(FIRST, 140));
    assert_false(may_cache_absolute(THIRD, 145));
    assert_true(may_cache_absolute(SECOND, 150));
}

/* tail -f */
static void test_readers_that_call_read_need_a_delivery_only_for_a_seek(void **state)
{
    (void)state;
    node_size_note_plain_read(&table, node_id, &uses);
    node_size_note_plain_read(&table, node_id, &uses);
    assert_int_equal(tell(SECOND, 110), SIZE_ARRIVES);
    assert_int_equal(ask(SECOND, 110, SIZE_FOR_SETATTR), SIZE_ARRIVES);
    node_size_answer_setattr(&table, node_id, SECOND);
    assert_int_equal(ask(SECOND, 110, SIZE_FOR_SEEK), SIZE_MUST_BE_DELIVERED);
    node_table_add_opener(&table, node_id, NODE_READS);
    assert_int_equal(tell(SECOND, 120), SIZE_MUST_BE_DELIVERED);
    node_table_remove_opener(&table, node_id, NODE_READS);
    assert_int_equal(tell(SECOND, 130), SIZE_ARRIVES);
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_int_equal(tell(SECOND, 140), SIZE_MUST_BE_DELIVERED);
    assert_int_not_equal(node_table_look_up(&table, &place, SECOND)->node_id, node_id);
}

static void test_a_reader_of_the_cache_does_not_keep_the_name(void **state)
{
    (void)state;
    (void)node_size_use_cache(&table, node_id, &uses);
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_int_not_equal(node_table_look_up(&table, &place, SECOND)->node_id, node_id);
}

static void test_a_page_that_ends_before_a_told_size_is_read_again(void **state)
{
    (void)state;
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_equal(end_page(SECOND, 100), SHORT_PAGE_IS_OLD);
    assert_int_equal(end_page(SECOND, 110), SHORT_PAGE_IS_SAFE);
}

static void expect_delivery_to_wait(pid_t thread, uint64_t size, bool waits)
{
    const uint64_t began_ms = now_ms;
    step_ms = 20;
    assert_int_equal(tell(thread, size), SIZE_MUST_BE_DELIVERED);
    step_ms = 0;
    assert_int_equal(now_ms - began_ms >= 100, waits);
}

static void test_a_delivery_waits_for_the_answers_of_other_threads(void **state)
{
    (void)state;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    expect_delivery_to_wait(SECOND, 110, true);
    assert_int_equal(end_page(FIRST, 110), SHORT_PAGE_IS_SAFE);
    expect_delivery_to_wait(FIRST, 120, false);
    expect_delivery_to_wait(SECOND, 130, false);
    assert_int_equal(ask(FIRST, 130, SIZE_FOR_SETATTR), SIZE_MUST_BE_DELIVERED);
    node_size_answer_setattr(&table, node_id, FIRST);
    expect_delivery_to_wait(SECOND, 140, true);
}

static void test_a_delivery_waits_for_a_slow_setattr(void **state)
{
    (void)state;
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_int_equal(ask(FIRST, 110, SIZE_FOR_SETATTR), SIZE_MUST_BE_DELIVERED);
    step_ms = 1000;
    assert_int_equal(tell(SECOND, 120), SIZE_MUST_BE_DELIVERED);
    assert_true(now_ms > 6000);
    step_ms = 0;
    node_size_answer_setattr(&table, node_id, FIRST);
    expect_delivery_to_wait(SECOND, 130, true);
}

/* The third thread finds the first one's page in the cache, so the daemon sees no read. */
static void test_a_delivery_waits_for_a_reader_that_may_have_the_cached_page(void **state)
{
    (void)state;
    unsigned other_uses = NODE_READS;
    node_table_add_opener(&table, node_id, other_uses);
    node_size_add_reader(&table, node_id, &other_uses, THIRD);
    expect_delivery_to_wait(SECOND, 110, false); /* no page is cached */
    (void)tell(THIRD, 110);
    assert_int_equal(end_page(FIRST, 110), SHORT_PAGE_IS_SAFE);
    expect_delivery_to_wait(FIRST, 120, true);
    (void)tell(THIRD, 120);
    node_size_remove_reader(&table, node_id, &other_uses);
    expect_delivery_to_wait(FIRST, 130, false);

    node_size_add_reader(&table, node_id, &other_uses, THIRD);
    expect_delivery_to_wait(FIRST, 140, true);
    node_size_note_plain_read(&table, node_id, &other_uses);
    (void)tell(THIRD, 140);
    expect_delivery_to_wait(FIRST, 150, false);
}

/* Returns for how long the open's delivery waits. Each step of the clock can cost a real wait. */
static uint64_t time_open(pid_t thread, uint64_t size, unsigned clock_step_ms)
{
    const uint64_t began_ms = now_ms;
    step_ms = clock_step_ms;
    assert_true(node_size_tell_open(&table, node_id, size, thread, &delivery));
    step_ms = 0;
    return now_ms - began_ms;
}

static void test_an_open_waits_like_a_stat_and_may_then_splice(void **state)
{
    (void)state;
    unsigned other_uses = NODE_READS;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    (void)node_size_tell_lookup(&table, node_id, 105, THIRD);
    node_table_add_opener(&table, node_id, other_uses);
    node_size_add_reader(&table, node_id, &other_uses, THIRD);
    assert_true(time_open(THIRD, 105, 20) >= 100);
    expect_delivery_to_wait(SECOND, 110, true);
    assert_int_equal(ask(FIRST, 120, SIZE_FOR_SETATTR), SIZE_MUST_BE_DELIVERED);
    assert_true(time_open(THIRD, 120, 500) >= 5000 + 3 * 500); /* three looks at the clock are not the wait */
}

static uint64_t other_open_ms;

/* An open first looks at the clock when it begins to wait, and that wait unlocks the table. */
static uint64_t let_the_third_thread_open(void)
{
    table.clock_ns = test_clock;
    pthread_mutex_unlock(&table.mutex);
    other_open_ms = time_open(THIRD, 105, 20);
    pthread_mutex_lock(&table.mutex);
    return test_clock();
}

/* Neither can splice before its open is answered. */
static void test_an_open_does_not_wait_for_an_opener_that_waits(void **state)
{
    (void)state;
    const unsigned other_uses[] = {NODE_READS, NODE_READS};
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    now_ms += 1000; /* the page stays cached, but is no longer in use */
    for (pid_t thread = SECOND; thread <= THIRD; thread++) {
        (void)node_size_tell_lookup(&table, node_id, 105, thread);
        node_table_add_opener(&table, node_id, NODE_READS);
        node_size_add_reader(&table, node_id, &other_uses[thread - SECOND], thread);
    }
    table.clock_ns = let_the_third_thread_open;
    (void)time_open(SECOND, 105, 20);
    assert_in_range(other_open_ms, 1, 99);
}

static void test_an_answer_from_before_the_last_close_may_still_overtake(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 100), SIZE_ARRIVES);
    node_table_remove_opener(&table, node_id, uses);
    node_table_add_opener(&table, node_id, uses);
    assert_int_equal(tell(FIRST, 110), SIZE_MUST_BE_DELIVERED);
    now_ms += 1000;
    assert_int_equal(tell(FIRST, 120), SIZE_ARRIVES);
}

static void test_a_delivery_waits_for_a_touch_from_before_the_open(void **state)
{
    (void)state;
    node_table_remove_opener(&table, node_id, uses);
    assert_int_equal(ask(SECOND, 100, SIZE_FOR_SETATTR), SIZE_ARRIVES);
    node_size_answer_setattr(&table, node_id, SECOND);
    node_table_add_opener(&table, node_id, uses);
    expect_delivery_to_wait(FIRST, 110, false); /* chmod, and then cat */

    node_table_remove_opener(&table, node_id, uses);
    assert_int_equal(ask(SECOND, 110, SIZE_FOR_TOUCH), SIZE_ARRIVES);
    node_size_answer_setattr(&table, node_id, SECOND);
    node_table_add_opener(&table, node_id, uses);
    expect_delivery_to_wait(FIRST, 120, true);
}

static void test_a_delivery_drops_pages_only_if_some_may_be_cached(void **state)
{
    (void)state;
    const uint64_t page_start = 1 << 20;
    assert_int_equal(tell(SECOND, page_start + 1), SIZE_MUST_BE_DELIVERED);
    assert_false(delivery.must_drop);
    assert_int_equal(tell(FIRST, page_start + 2), SIZE_MUST_BE_DELIVERED);
    assert_true(delivery.must_drop);
}

static void test_a_write_drops_a_short_page_first(void **state)
{
    (void)state;
    assert_false(node_size_watches_writes(&table));
    node_table_add_opener(&table, node_id, NODE_WRITES);
    assert_true(node_size_watches_writes(&table));
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    assert_int_equal(begin_write(FIRST, 110, false), WRITE_MUST_WAIT);
    assert_int_equal(begin_write(FIRST, 110, true), WRITE_MUST_DROP);
    assert_int_equal(begin_write(FIRST, 110, true), WRITE_MAY_START);
    node_size_end_write(&table, node_id);
    assert_int_equal(begin_write(FIRST, 120, false), WRITE_MAY_START);
    node_table_remove_opener(&table, node_id, NODE_WRITES);
    assert_false(node_size_watches_writes(&table));
}

static void test_a_read_that_overlaps_an_unfinished_line_fails_once(void **state)
{
    (void)state;
    node_table_add_opener(&table, node_id, NODE_WRITES);
    assert_int_equal(begin_write(SECOND, 110, false), WRITE_MAY_START);
    node_size_end_write(&table, node_id);
    step_ms = 5;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
    step_ms = 0;
    assert_int_equal(begin_write(SECOND, 120, false), WRITE_MUST_WAIT);
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
}

static void end_unfinished_line_long_ago(void)
{
    assert_int_equal(begin_write(SECOND, 110, false), WRITE_MAY_START);
    node_size_end_write(&table, node_id);
    now_ms += 1000;
}

static void test_a_read_fails_once_if_the_writer_still_waited_for_a_cpu(void **state)
{
    (void)state;
    node_table_add_opener(&table, node_id, NODE_WRITES);
    end_unfinished_line_long_ago();
    progress = PROGRESS_AWAITED;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    assert_int_equal(begin_write(FIRST, 110, true), WRITE_MUST_DROP);
    end_unfinished_line_long_ago();
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
}

/* The writer may be waiting for the page of the first attempt, and raise the size during the second. */
static void test_a_read_fails_twice_if_the_writer_is_blocked(void **state)
{
    (void)state;
    node_table_add_opener(&table, node_id, NODE_WRITES);
    end_unfinished_line_long_ago();
    progress = PROGRESS_BLOCKED;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
    progress = PROGRESS_NOT_NEEDED;
    step_ms = 5;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
}

static void test_a_read_does_not_fail_if_the_writer_sleeps(void **state)
{
    (void)state;
    node_table_add_opener(&table, node_id, NODE_WRITES);
    end_unfinished_line_long_ago();
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_OLD);
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
}

static void test_a_short_page_may_be_held_until_the_readers_have_run(void **state)
{
    (void)state;
    uint64_t readers[] = {FIRST, SECOND, THIRD};
    const struct node_ids threads = {.items = readers, .count = 3};
    assert_int_equal(node_size_count_short_pages(&table, node_id), 0);
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_IS_SAFE);
    const uint64_t dropped_count = node_size_count_short_pages(&table, node_id);
    assert_int_equal(end_page(FIRST, 110), SHORT_PAGE_IS_SAFE); /* after the drop */
    node_size_await_splices(&table, node_id, dropped_count, &threads, SECOND, now_ms);
    assert_int_equal(awaited_threads, 1U << FIRST | 1U << THIRD);
    assert_int_equal(node_size_count_short_pages(&table, node_id), 2);
    node_size_await_splices(&table, node_id, 2, &threads, SECOND, now_ms);
    assert_int_equal(node_size_count_short_pages(&table, node_id), 0);

    assert_int_equal(end_page(FIRST, 110), SHORT_PAGE_IS_SAFE);
    node_table_remove_opener(&table, node_id, uses);
    assert_int_equal(node_size_count_short_pages(&table, node_id), 0);
}

static void *count_pages_in_a_delivery(void *page_count)
{
    begin_delivery(0);
    *(uint64_t *)page_count = node_size_count_short_pages(&table, node_id);
    node_size_end_delivery(&table, node_id, 0);
    return NULL;
}

static void test_a_delivery_sees_the_short_page_that_an_earlier_one_stores(void **state)
{
    (void)state;
    pthread_t later;
    uint64_t page_count = 0;
    begin_delivery(PADDED_SIZE);
    assert_int_equal(pthread_create(&later, NULL, count_pages_in_a_delivery, &page_count), 0);
    sleep_ms(20);
    node_size_end_delivery(&table, node_id, PADDED_SIZE);
    assert_int_equal(pthread_join(later, NULL), 0);
    assert_int_equal(page_count, 1);
}

static void *begin_write_past_padding(void *start)
{
    *(enum write_start *)start = begin_write(SECOND, PADDED_SIZE + 10, true);
    return NULL;
}

static void test_a_write_waits_for_a_store_that_pads_a_page(void **state)
{
    (void)state;
    pthread_t writer;
    enum write_start start = WRITE_MAY_START;
    begin_delivery(PADDED_SIZE);
    assert_int_equal(begin_write(SECOND, PADDED_SIZE + 10, false), WRITE_MUST_WAIT);
    assert_int_equal(pthread_create(&writer, NULL, begin_write_past_padding, &start), 0);
    sleep_ms(20);
    node_size_end_delivery(&table, node_id, PADDED_SIZE);
    assert_int_equal(pthread_join(writer, NULL), 0);
    assert_int_equal(start, WRITE_MUST_DROP);
}

static void *end_write_later(void *has_ended)
{
    sleep_ms(20);
    *(atomic_bool *)has_ended = true;
    node_size_end_write(&table, node_id);
    return NULL;
}

static void test_a_store_that_pads_a_page_waits_for_a_write_and_its_thread(void **state)
{
    (void)state;
    pthread_t writer;
    atomic_bool has_ended = false;
    assert_int_equal(begin_write(SECOND, PADDED_SIZE + 10, false), WRITE_MAY_START);
    table.clock_ns = monotonic_ns;
    assert_int_equal(pthread_create(&writer, NULL, end_write_later, &has_ended), 0);
    begin_delivery(PADDED_SIZE);
    const bool has_waited = has_ended;
    assert_int_equal(pthread_join(writer, NULL), 0);
    assert_true(has_waited);
    assert_int_equal(awaited_threads, 1U << SECOND);
}

static void test_other_stores_and_writes_do_not_wait_for_each_other(void **state)
{
    (void)state;
    begin_delivery(110);
    assert_int_equal(begin_write(SECOND, 130, false), WRITE_MAY_START);
    node_size_end_delivery(&table, node_id, 110);
    begin_delivery(120);
    assert_int_equal(awaited_threads, 0);
}

static atomic_bool has_other_work_run;

static void deliver(struct work *work)
{
    (void)work;
    begin_delivery(0);
    node_size_end_delivery(&table, node_id, 0);
}

static void do_other_work(struct work *work)
{
    (void)work;
    has_other_work_run = true;
}

static void test_a_waiting_delivery_does_not_hold_up_other_work(void **state)
{
    (void)state;
    struct workers pool;
    struct work waiting = {.run = deliver};
    struct work other = {.run = do_other_work};
    assert_int_equal(workers_start(&pool, 1), 0);
    begin_delivery(0);
    workers_submit(&pool, &waiting);
    workers_submit(&pool, &other);
    for (const uint64_t end_ms = monotonic_ms() + 20000; !has_other_work_run && monotonic_ms() < end_ms;) {
        sleep_ms(1);
    }
    const bool has_run = has_other_work_run;
    node_size_end_delivery(&table, node_id, 0);
    workers_stop(&pool);
    assert_true(has_run);
}

static void test_a_seek_after_an_unfinished_line_lowers_the_size(void **state)
{
    (void)state;
    node_table_add_opener(&table, node_id, NODE_WRITES);
    assert_int_equal(begin_write(SECOND, 115, false), WRITE_MAY_START);
    node_size_end_write(&table, node_id);
    assert_int_equal(ask(FIRST, 110, SIZE_FOR_SEEK), SIZE_ARRIVES);
}

/* The node has only a writer, whose append of an unfinished line has arrived. */
static struct last_write *write_without_a_reader(void)
{
    node_table_remove_opener(&table, node_id, uses);
    node_table_add_opener(&table, node_id, NODE_WRITES);
    struct last_write *write = &node_table_find(&table, node_id)->last_write;
    write->end = 103;
    write->thread = SECOND;
    return write;
}

static void test_the_first_reader_waits_for_an_unanswered_write(void **state)
{
    (void)state;
    write_without_a_reader()->is_unanswered = true;
    node_table_add_opener(&table, node_id, uses);
    step_ms = 2000;
    assert_int_equal(end_page(FIRST, 100), SHORT_PAGE_MUST_FAIL);
}

static void test_a_move_to_the_head_forgets_the_last_write(void **state)
{
    (void)state;
    (void)write_without_a_reader();
    node_base_follow_head(&table, node_id);
    node_base_move(&table, node_id, 90);
    node_table_add_opener(&table, node_id, uses);
    assert_int_equal(end_page(FIRST, 10), SHORT_PAGE_IS_SAFE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_FILE(test_a_lone_reader_needs_no_delivery),
        WITH_FILE(test_a_size_is_unsure_until_its_delivery_ends),
        WITH_FILE(test_an_older_size_delivers_the_newest),
        WITH_FILE(test_a_stat_needs_a_delivery_while_a_reader_may_use_the_cache),
        WITH_FILE(test_a_late_lookup_is_not_cached),
        WITH_FILE(test_a_new_size_withdraws_the_cached_lookup_of_another_thread),
        WITH_FILE(test_readers_that_call_read_need_a_delivery_only_for_a_seek),
        WITH_FILE(test_a_reader_of_the_cache_does_not_keep_the_name),
        WITH_FILE(test_a_page_that_ends_before_a_told_size_is_read_again),
        WITH_FILE(test_a_delivery_waits_for_the_answers_of_other_threads),
        WITH_FILE(test_a_delivery_waits_for_a_slow_setattr),
        WITH_FILE(test_a_delivery_waits_for_a_reader_that_may_have_the_cached_page),
        WITH_FILE(test_an_open_waits_like_a_stat_and_may_then_splice),
        WITH_FILE(test_an_open_does_not_wait_for_an_opener_that_waits),
        WITH_FILE(test_an_answer_from_before_the_last_close_may_still_overtake),
        WITH_FILE(test_a_delivery_waits_for_a_touch_from_before_the_open),
        WITH_FILE(test_a_delivery_drops_pages_only_if_some_may_be_cached),
        WITH_FILE(test_a_write_drops_a_short_page_first),
        WITH_FILE(test_a_read_that_overlaps_an_unfinished_line_fails_once),
        WITH_FILE(test_a_read_fails_once_if_the_writer_still_waited_for_a_cpu),
        WITH_FILE(test_a_read_fails_twice_if_the_writer_is_blocked),
        WITH_FILE(test_a_read_does_not_fail_if_the_writer_sleeps),
        WITH_FILE(test_a_short_page_may_be_held_until_the_readers_have_run),
        WITH_FILE(test_a_delivery_sees_the_short_page_that_an_earlier_one_stores),
        WITH_FILE(test_a_write_waits_for_a_store_that_pads_a_page),
        WITH_FILE(test_a_store_that_pads_a_page_waits_for_a_write_and_its_thread),
        WITH_FILE(test_other_stores_and_writes_do_not_wait_for_each_other),
        WITH_FILE(test_a_waiting_delivery_does_not_hold_up_other_work),
        WITH_FILE(test_a_seek_after_an_unfinished_line_lowers_the_size),
        WITH_FILE(test_the_first_reader_waits_for_an_unanswered_write),
        WITH_FILE(test_a_move_to_the_head_forgets_the_last_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
