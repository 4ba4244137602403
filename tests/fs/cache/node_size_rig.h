/* A node table with one open file, a clock that the test moves, and threads whose progress it decides. */
#ifndef TESTS_NODE_SIZE_RIG_H
#define TESTS_NODE_SIZE_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>

#include "fs/process/workers.h"
#include "fs/cache/node_size.h"
#include "fs/state/node_base.h"
#include "service/base/clock.h"

enum { FIRST = 1, SECOND = 2, THIRD = 3 };

#define PADDED_SIZE ((1 << 20) + 1) /* the last byte is the first of its page */

static const struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = 7, .name = "topic", .size = 100};

static struct node_table table;
static uint64_t node_id;
static unsigned uses;
static struct size_delivery delivery;
static uint64_t resize_number;
static uint64_t now_ms;
static uint64_t step_ms; /* by which each look at the clock advances it */
static enum progress progress;
static atomic_uint awaited_threads; /* a bit for each */

static inline uint64_t test_clock(void)
{
    now_ms += step_ms;
    return now_ms * 1000000;
}

static inline enum progress test_await_progress(pid_t thread, uint64_t end_ms)
{
    (void)end_ms;
    awaited_threads |= 1U << thread;
    return progress;
}

static inline enum size_answer ask(pid_t thread, uint64_t size, enum size_question question)
{
    return node_size_tell(&table, node_id, size, question, thread, true, &delivery);
}

static inline enum size_answer tell(pid_t thread, uint64_t size)
{
    return ask(thread, size, SIZE_FOR_STAT);
}

/* Returns whether the delivery has found that it must drop pages. */
static inline bool begin_delivery(uint64_t size)
{
    struct size_delivery begun = {.size = size};
    node_size_begin_delivery(&table, node_id, &begun);
    return begun.must_drop;
}

/* False: the lookup's size is withdrawn. */
static inline bool tell_lookup(uint64_t *size, pid_t thread)
{
    const struct lookup_answer answer = node_size_tell_lookup(&table, node_id, *size, thread);
    *size = answer.size;
    resize_number = answer.resize_number;
    return !answer.must_withdraw;
}

static inline enum size_answer tell_by_name(pid_t thread, uint64_t size)
{
    assert_int_equal(node_table_look_up(&table, &place, thread)->node_id, node_id);
    return tell(thread, size);
}

static inline enum write_start begin_write(pid_t thread, uint64_t end, bool may_wait)
{
    uint64_t sure_size = 0;
    return node_size_begin_write(&table, node_id, end, thread, may_wait, &sure_size);
}

static inline enum short_page end_page(pid_t thread, uint64_t end)
{
    (void)node_size_use_cache(&table, node_id, &uses);
    return node_size_end_page(&table, node_id, end, thread, now_ms);
}

/* A file of 100 bytes, which the first thread has opened for reading. */
static inline int open_file(void **state)
{
    (void)state;
    assert_int_equal(node_table_init(&table), 0);
    table.clock_ns = test_clock;
    table.await_progress = test_await_progress;
    progress = PROGRESS_NOT_NEEDED;
    awaited_threads = 0;
    now_ms = 1000;
    step_ms = 0;
    node_id = node_table_look_up(&table, &place, FIRST)->node_id;
    uses = NODE_READS;
    node_table_add_opener(&table, node_id, uses);
    assert_int_equal(tell(FIRST, 100), SIZE_ARRIVES);
    return 0;
}

static inline int close_file(void **state)
{
    (void)state;
    node_table_fini(&table);
    return 0;
}

#define WITH_FILE(test) cmocka_unit_test_setup_teardown(test, open_file, close_file)

#endif
