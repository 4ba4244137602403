/* The pace of a cat, against a model of its pipe and with a clock of the test's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#include "fs/consuming/read_pace.h"

#define LINE_BYTES UINT64_C(100)
#define BUFFER_BYTES (UINT64_C(128) << 10)
#define PIPE_BYTES (UINT64_C(64) << 10)
#define MS UINT64_C(1000000)

struct cat {
    struct read_pace pace;
    uint64_t now_ns;
    uint64_t take_ns; /* of a sync or a commit */
    uint64_t total_bytes;
    uint64_t reads;
    bool writes_to_file;
};

static struct cat new_cat(uint64_t take_ns)
{
    return (struct cat){.now_ns = 1, .take_ns = take_ns};
}

/* Reads once, and writes without a wait. Returns the bytes. */
static uint64_t pass_on(struct cat *cat)
{
    uint64_t allowed = read_pace_allow(&cat->pace, !cat->writes_to_file, cat->now_ns);
    uint64_t bytes = MAX(MIN(allowed, BUFFER_BYTES) / LINE_BYTES, 1) * LINE_BYTES;
    cat->now_ns += cat->take_ns;
    read_pace_took(&cat->pace, bytes, !cat->writes_to_file, cat->now_ns);
    cat->now_ns += 20000 + bytes;
    cat->total_bytes += bytes;
    cat->reads++;
    return bytes;
}

/* Returns the size of the last read. */
static uint64_t pass_on_beyond(struct cat *cat, uint64_t total_bytes)
{
    uint64_t bytes = 0;
    while (cat->total_bytes <= total_bytes) {
        bytes = pass_on(cat);
    }
    return bytes;
}

static void the_first_reads_take_one_entry(void **state)
{
    (void)state;
    struct cat cat = new_cat(10000);
    while (cat.now_ns < 20 * MS) {
        assert_int_equal(pass_on(&cat), LINE_BYTES);
    }
}

static void a_fast_reader_soon_fills_its_buffer_on_any_disk(void **state)
{
    (void)state;
    for (uint64_t take_ns = 200000; take_ns <= 200 * MS; take_ns *= 10) {
        struct cat cat = new_cat(take_ns);
        assert_true(pass_on_beyond(&cat, 5000000) > BUFFER_BYTES - LINE_BYTES);
        assert_in_range(cat.reads, 1, 300);
    }
}

static void a_reader_into_a_file_gets_batches_at_once_unless_it_is_slow(void **state)
{
    (void)state;
    struct cat cat = new_cat(10000);
    cat.writes_to_file = true;
    assert_int_equal(pass_on_beyond(&cat, 4000), LINE_BYTES);
    assert_true(pass_on_beyond(&cat, 1000000) > BUFFER_BYTES - LINE_BYTES);
    assert_in_range(cat.now_ns, 0, 5 * MS);
    cat.now_ns += MS * 1000 * 3600;
    assert_int_equal(pass_on(&cat), LINE_BYTES);
}

static void waits_for_a_cpu_do_not_shrink_batches(void **state)
{
    (void)state;
    struct cat cat = new_cat(200000);
    while (cat.total_bytes < 5000000) {
        (void)pass_on(&cat);
        cat.now_ns += 8 * MS;
    }
    assert_in_range(cat.reads, 1, 300);
}

static void a_pipe_that_nobody_reads_costs_its_size_and_one_entry(void **state)
{
    (void)state;
    for (uint64_t size = PIPE_BYTES; size <= 16 * PIPE_BYTES; size *= 2) {
        struct cat cat = new_cat(200000);
        (void)pass_on_beyond(&cat, size);
        assert_in_range(cat.total_bytes, size, size + LINE_BYTES);
    }
}

/* The pipeline takes 100 lines a second, in blocks of a page or of a stdio buffer. */
static void a_slow_pipeline_stays_at_one_entry(void **state)
{
    (void)state;
    for (uint64_t size = PIPE_BYTES; size <= 16 * PIPE_BYTES; size *= 2) {
        for (uint64_t block = 4096; block <= 16384; block *= 2) {
            struct cat cat = new_cat(200000);
            (void)pass_on_beyond(&cat, size);
            for (uint64_t room = size + block; room < 3 * size; room += block) {
                cat.now_ns += block / LINE_BYTES * 10 * MS;
                uint64_t reads = cat.reads;
                uint64_t before = cat.total_bytes;
                (void)pass_on_beyond(&cat, room);
                assert_int_equal(cat.total_bytes - before, (cat.reads - reads) * LINE_BYTES);
            }
        }
    }
}

static void batches_shrink_after_a_stall_and_grow_again(void **state)
{
    (void)state;
    struct cat cat = new_cat(200000);
    (void)pass_on_beyond(&cat, 5000000);
    cat.now_ns += MS * 1000 * 3600;
    assert_int_equal(pass_on(&cat), LINE_BYTES);
    assert_true(pass_on_beyond(&cat, 15000000) > BUFFER_BYTES - LINE_BYTES);
}

static void a_reader_that_found_nothing_starts_again(void **state)
{
    (void)state;
    struct cat cat = new_cat(200000);
    (void)pass_on_beyond(&cat, 5000000);
    (void)read_pace_allow(&cat.pace, true, cat.now_ns);
    read_pace_found_none(&cat.pace);
    cat.now_ns += MS * 1000 * 3600;
    cat.total_bytes = cat.reads = 0;
    assert_int_equal(pass_on(&cat), LINE_BYTES);
    assert_int_equal(pass_on_beyond(&cat, PIPE_BYTES), LINE_BYTES);
    /* The wait for an entry was not the reader's time. */
    (void)pass_on_beyond(&cat, 5000000);
    assert_in_range(cat.reads, 1, 300);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_reads_take_one_entry),
        cmocka_unit_test(a_fast_reader_soon_fills_its_buffer_on_any_disk),
        cmocka_unit_test(a_reader_into_a_file_gets_batches_at_once_unless_it_is_slow),
        cmocka_unit_test(waits_for_a_cpu_do_not_shrink_batches),
        cmocka_unit_test(a_pipe_that_nobody_reads_costs_its_size_and_one_entry),
        cmocka_unit_test(a_slow_pipeline_stays_at_one_entry),
        cmocka_unit_test(batches_shrink_after_a_stall_and_grow_again),
        cmocka_unit_test(a_reader_that_found_nothing_starts_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
