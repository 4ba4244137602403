/* The pages of /metrics that clients have not read: the limit on their memory, and who is cut off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/daemon/metrics_pages.h"

#define CLIENTS 20

static struct metrics_page *request(struct metrics_pages *pages, size_t bytes, uint64_t now_ms)
{
    struct buffer text = {0};
    struct metrics_page *page = metrics_pages_share(pages, now_ms);
    if (page != NULL)
        return page;
    memset(buffer_extend(&text, bytes), 'x', bytes);
    return metrics_pages_add(pages, &text, now_ms);
}

static bool is_readable(const struct metrics_page *page)
{
    char byte = 0;
    return metrics_page_read(page, 0, &byte, 1) == 1 && byte == 'x';
}

static void run(size_t bytes, uint64_t step_ms, unsigned distinct, unsigned readable)
{
    struct metrics_pages pages = {0};
    struct metrics_page *clients[CLIENTS];
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i] = request(&pages, bytes, i * step_ms);
        distinct -= i == 0 || clients[i] != clients[i - 1];
        assert_true(pages.bytes <= METRICS_PAGES_BYTES + 2 * bytes);
    }
    assert_int_equal(distinct, 0);
    for (unsigned i = 0; i < CLIENTS; i++) {
        assert_int_equal(is_readable(clients[i]), i >= CLIENTS - readable);
        metrics_page_release(clients[i]);
    }
    assert_null(pages.list);
    assert_int_equal(pages.bytes, 0);
}

static void small_pages_are_always_new(void **state)
{
    (void)state;
    run(1000, 0, CLIENTS, CLIENTS);
}

static void a_crowd_shares_a_page(void **state)
{
    (void)state;
    run(METRICS_PAGES_BYTES / 2, 1, 2, CLIENTS);
}

static void later_clients_get_a_new_page_and_drop_the_oldest(void **state)
{
    (void)state;
    run(METRICS_PAGES_BYTES / 4, METRICS_PAGE_RECENT_MS + 1, CLIENTS, 5);
}

static void two_pages_over_the_limit_stay(void **state)
{
    (void)state;
    run(METRICS_PAGES_BYTES + 1, METRICS_PAGE_RECENT_MS + 1, CLIENTS, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_pages_are_always_new),
        cmocka_unit_test(a_crowd_shares_a_page),
        cmocka_unit_test(later_clients_get_a_new_page_and_drop_the_oldest),
        cmocka_unit_test(two_pages_over_the_limit_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
