/* Who waits for a thread whose answer changes the kernel's size. Each test is one order of the threads' steps. */
#include "node_size_rig.h"

#include "fs/cache/page_cache.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"

/* The first thread is alone, so the answer to its fstat(2) changes the kernel's size. */
static uint64_t add_resizer(void)
{
    node_size_add_reader(&table, node_id, &uses, FIRST);
    assert_int_equal(tell(FIRST, 110), SIZE_ARRIVES);
    assert_int_not_equal(delivery.resize_number, 0);
    return delivery.resize_number;
}

static void test_a_lookup_repeats_the_size_of_a_lone_reader(void **state)
{
    (void)state;
    uint64_t size = 120;
    (void)add_resizer();
    assert_true(tell_lookup(&size, THIRD));
    assert_int_equal(size, 110);
    assert_int_not_equal(resize_number, 0);
    node_size_note_open(&table, node_id, FIRST); /* only the lookup is left */
    size = 130;
    assert_false(tell_lookup(&size, SECOND));
    assert_int_equal(resize_number, 0);
}

static void test_a_lookup_does_not_undo_a_write(void **state)
{
    (void)state;
    uint64_t size = 120;
    (void)add_resizer();
    node_table_add_opener(&table, node_id, NODE_WRITES);
    assert_int_equal(begin_write(SECOND, 120, false), WRITE_MAY_START);
    assert_false(tell_lookup(&size, THIRD));
}

/* A busy grep must not hold up the next reader. */
static void test_a_reader_has_used_its_size_by_its_first_read(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    node_size_note_plain_read(&table, node_id, &uses);
    node_table_add_opener(&table, node_id, NODE_READS);
    (void)begin_delivery(120);
    assert_int_equal(awaited_threads, 0);
}

static void test_a_seek_waits_for_no_resizer_if_all_readers_have_read(void **state)
{
    (void)state;
    node_size_add_reader(&table, node_id, &uses, FIRST);
    node_size_note_plain_read(&table, node_id, &uses);
    assert_int_equal(tell(SECOND, 110), SIZE_ARRIVES);
    node_size_note_sent(&table, node_id, delivery.resize_number);
    (void)begin_delivery(120);
    assert_int_equal(awaited_threads, 0);
}

/* Takes the place of libfuse's. */
const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
    static const struct fuse_ctx context = {.pid = THIRD};
    (void)req;
    return &context;
}

/* The resizer has outlasted the delivery for a seek, so the open has no delivery of its own that would wait. */
static void test_a_readers_open_waits_for_a_resizer(void **state)
{
    (void)state;
    static struct fs fs;
    struct node_table *nodes = &fs.nodes;
    assert_int_equal(node_table_init(nodes), 0);
    nodes->clock_ns = test_clock;
    nodes->await_progress = test_await_progress;
    const struct node *node = node_table_look_up(nodes, &place, FIRST);
    const uint64_t id = node->node_id;
    node_table_add_opener(nodes, id, uses);
    node_size_add_reader(nodes, id, &uses, FIRST);
    node_size_note_plain_read(nodes, id, &uses);
    assert_int_equal(node_size_tell(nodes, id, 110, SIZE_FOR_STAT, SECOND, true, &delivery), SIZE_ARRIVES);
    node_size_note_sent(nodes, id, delivery.resize_number);
    assert_int_equal(node_size_tell(nodes, id, 120, SIZE_FOR_SEEK, FIRST, true, &delivery), SIZE_MUST_BE_DELIVERED);
    node_size_begin_delivery(nodes, id, &delivery);
    node_size_end_delivery(nodes, id, 120);
    assert_int_equal(awaited_threads, 0);

    assert_true(node_size_note_open(nodes, id, THIRD));
    node_table_add_opener(nodes, id, NODE_READS);
    page_cache_prepare_reader(&(struct request){.fs = &fs}, node, NULL,
                              &(struct walrus_topic_info){.next_offset = 120});
    assert_int_equal(awaited_threads, 1U << SECOND);
    node_table_fini(nodes);
}

static atomic_bool has_begun;
static atomic_bool is_page_free;

static void *begin_a_delivery(void *must_drop)
{
    *(bool *)must_drop = begin_delivery(120);
    has_begun = true;
    return NULL;
}

static enum progress be_blocked_until_told(pid_t thread, uint64_t end_ms)
{
    (void)end_ms;
    awaited_threads |= 1U << thread;
    return is_page_free ? PROGRESS_AWAITED : PROGRESS_BLOCKED;
}

static void test_a_delivery_waits_for_a_resizer_and_the_page_that_it_zeroes(void **state)
{
    (void)state;
    pthread_t deliverer;
    bool must_drop = false;
    const uint64_t number = add_resizer();
    table.await_progress = be_blocked_until_told;
    has_begun = false;
    is_page_free = true;
    assert_int_equal(pthread_create(&deliverer, NULL, begin_a_delivery, &must_drop), 0);
    sleep_ms(20);
    assert_false(has_begun); /* the resizer sleeps, but its answer is not sent yet */
    (void)node_size_use_cache(&table, node_id, &uses);
    is_page_free = false;
    node_size_note_sent(&table, node_id, number);
    sleep_ms(20);
    assert_false(has_begun);
    is_page_free = true;
    assert_int_equal(pthread_join(deliverer, NULL), 0);
    assert_int_equal(awaited_threads, 1U << FIRST);
    assert_true(must_drop);
    assert_int_equal(node_size_count_short_pages(&table, node_id), 1); /* although the read may have been full */
}

static enum size_answer stat_from_afar(pid_t thread, uint64_t size)
{
    assert_int_equal(node_table_look_up(&table, &place, thread)->node_id, node_id);
    return ask(thread, size, SIZE_FOR_FAR_STAT);
}

static void test_one_far_stat_at_a_time_needs_no_delivery(void **state)
{
    (void)state;
    node_size_add_reader(&table, node_id, &uses, FIRST);
    assert_int_equal(stat_from_afar(SECOND, 110), SIZE_ARRIVES);
    assert_int_equal(stat_from_afar(SECOND, 120), SIZE_ARRIVES);
    assert_int_equal(stat_from_afar(THIRD, 130), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(ask(SECOND, 140, SIZE_FOR_FAR_STAT), SIZE_MUST_BE_DELIVERED); /* fstat(2) */
}

static void test_a_loop_of_far_stats_does_not_starve_a_delivery(void **state)
{
    (void)state;
    pthread_t deliverer;
    bool must_drop = false;
    node_size_note_sent(&table, node_id, add_resizer());
    assert_true(node_size_begin_read(&table, node_id, 4096));
    table.await_progress = be_blocked_until_told;
    is_page_free = false;
    assert_int_equal(pthread_create(&deliverer, NULL, begin_a_delivery, &must_drop), 0);
    while (awaited_threads == 0) {
        sleep_ms(1);
    }
    assert_int_equal(tell(THIRD, 110), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(stat_from_afar(FIRST, 130), SIZE_MUST_BE_DELIVERED);
    assert_int_equal(pthread_join(deliverer, NULL), 0);
}

/* How long a delivery waits for a resizer that stays blocked. */
static uint64_t time_blocked_resizer(void)
{
    progress = PROGRESS_BLOCKED;
    step_ms = 5;
    const uint64_t began_ms = now_ms;
    (void)begin_delivery(120);
    return now_ms - began_ms;
}

/* It may be waiting for the inode's lock, which the caller holds. */
static void test_a_blocked_resizer_counts_as_done_while_no_page_is_cached(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    progress = PROGRESS_BLOCKED;
    (void)begin_delivery(120); /* the clock stands still */
    assert_int_equal(awaited_threads, 1U << FIRST);
}

static void test_a_blocked_resizer_gets_a_short_time_after_a_read(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_in_range(time_blocked_resizer(), 25, 80);
}

static void test_a_blocked_resizer_gets_a_long_time_during_a_read(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    assert_true(node_size_begin_read(&table, node_id, 4096));
    assert_in_range(time_blocked_resizer(), 4500, 5500);
}

static void test_a_write_waits_for_a_resizer_once_the_cache_is_used(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    node_table_add_opener(&table, node_id, NODE_WRITES);
    assert_int_equal(begin_write(THIRD, 120, true), WRITE_MAY_START);
    node_size_end_write(&table, node_id);
    assert_int_equal(awaited_threads, 0);
    (void)node_size_use_cache(&table, node_id, &uses);
    now_ms += 1000;
    assert_int_equal(begin_write(THIRD, 130, false), WRITE_MUST_WAIT);
    assert_int_equal(begin_write(THIRD, 130, true), WRITE_MUST_DROP);
    assert_int_equal(awaited_threads, 1U << FIRST);
}

static void test_a_lookup_is_withdrawn_once_the_cache_is_used(void **state)
{
    (void)state;
    uint64_t size = 120;
    (void)add_resizer();
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_false(tell_lookup(&size, THIRD));
}

static enum progress end_the_read_after_100_ms(pid_t thread, uint64_t end_ms)
{
    (void)thread;
    (void)end_ms;
    now_ms += 10;
    if (now_ms == 1100) {
        node_size_end_read(&table, node_id);
    }
    return PROGRESS_BLOCKED;
}

static void test_the_short_time_begins_when_a_long_read_ends(void **state)
{
    (void)state;
    node_size_note_sent(&table, node_id, add_resizer());
    (void)node_size_use_cache(&table, node_id, &uses);
    assert_true(node_size_begin_read(&table, node_id, 4096));
    table.await_progress = end_the_read_after_100_ms;
    (void)begin_delivery(120);
    assert_int_equal(now_ms, 1120);
}

static void test_an_open_delivers_a_size_that_another_thread_may_have_overtaken(void **state)
{
    (void)state;
    assert_false(node_size_tell_open(&table, node_id, 200, FIRST, &delivery)); /* it is alone */
    node_table_remove_opener(&table, node_id, uses);
    uint64_t size = 110;
    assert_true(tell_lookup(&size, FIRST));
    assert_false(node_size_note_open(&table, node_id, FIRST));
    assert_true(node_size_note_open(&table, node_id, SECOND));
    node_table_add_opener(&table, node_id, uses);
    assert_true(node_size_tell_open(&table, node_id, 200, SECOND, &delivery));
    assert_int_equal(delivery.size, 110);
    (void)begin_delivery(110);
    node_size_end_delivery(&table, node_id, 110);
    assert_false(node_size_note_open(&table, node_id, THIRD));
}

static void test_another_open_file_is_enough_for_a_delivery_at_an_open(void **state)
{
    (void)state;
    uint64_t size = 110;
    node_size_note_plain_read(&table, node_id, &uses);
    assert_true(tell_lookup(&size, FIRST));
    assert_true(node_size_note_open(&table, node_id, FIRST));
    node_table_add_opener(&table, node_id, NODE_READS);
    assert_true(node_size_tell_open(&table, node_id, 200, FIRST, &delivery));
}

static void test_an_open_delivers_soon_after_the_close_of_a_shared_node(void **state)
{
    (void)state;
    uint64_t size = 110;
    assert_int_equal(tell(SECOND, 100), SIZE_ARRIVES);
    node_table_remove_opener(&table, node_id, uses);
    assert_true(tell_lookup(&size, FIRST));
    assert_true(node_size_note_open(&table, node_id, FIRST));
    now_ms += 1000;
    assert_false(node_size_note_open(&table, node_id, FIRST));
}

static void test_a_late_lookup_does_not_lower_the_size_for_an_open(void **state)
{
    (void)state;
    assert_int_equal(tell(SECOND, 150), SIZE_MUST_BE_DELIVERED);
    node_size_end_delivery(&table, node_id, 100);
    node_table_remove_opener(&table, node_id, uses);
    assert_int_equal(node_table_look_up(&table, &place, FIRST)->node_id, node_id); /* with the size 100 */
    assert_true(node_size_note_open(&table, node_id, SECOND));
    node_table_add_opener(&table, node_id, uses);
    assert_false(node_size_tell_open(&table, node_id, 100, SECOND, &delivery)); /* the topic has really shrunk */
    assert_true(node_size_tell_open(&table, node_id, 200, SECOND, &delivery));
    assert_int_equal(delivery.size, 150);
}

static void test_an_opener_without_a_thread_id_is_never_alone(void **state)
{
    (void)state;
    uint64_t size = 110;
    node_table_remove_opener(&table, node_id, uses);
    assert_true(tell_lookup(&size, 0));
    assert_true(node_size_note_open(&table, node_id, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_FILE(test_an_open_delivers_a_size_that_another_thread_may_have_overtaken),
        WITH_FILE(test_another_open_file_is_enough_for_a_delivery_at_an_open),
        WITH_FILE(test_an_open_delivers_soon_after_the_close_of_a_shared_node),
        WITH_FILE(test_a_late_lookup_does_not_lower_the_size_for_an_open),
        WITH_FILE(test_an_opener_without_a_thread_id_is_never_alone),
        WITH_FILE(test_a_lookup_repeats_the_size_of_a_lone_reader),
        WITH_FILE(test_a_lookup_does_not_undo_a_write),
        WITH_FILE(test_a_reader_has_used_its_size_by_its_first_read),
        WITH_FILE(test_a_seek_waits_for_no_resizer_if_all_readers_have_read),
        WITH_FILE(test_a_readers_open_waits_for_a_resizer),
        WITH_FILE(test_a_delivery_waits_for_a_resizer_and_the_page_that_it_zeroes),
        WITH_FILE(test_one_far_stat_at_a_time_needs_no_delivery),
        WITH_FILE(test_a_loop_of_far_stats_does_not_starve_a_delivery),
        WITH_FILE(test_a_blocked_resizer_counts_as_done_while_no_page_is_cached),
        WITH_FILE(test_a_blocked_resizer_gets_a_short_time_after_a_read),
        WITH_FILE(test_a_blocked_resizer_gets_a_long_time_during_a_read),
        WITH_FILE(test_a_write_waits_for_a_resizer_once_the_cache_is_used),
        WITH_FILE(test_a_lookup_is_withdrawn_once_the_cache_is_used),
        WITH_FILE(test_the_short_time_begins_when_a_long_read_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
