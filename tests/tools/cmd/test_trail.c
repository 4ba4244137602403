/* test_trail.c - how far a follower goes back, against a made-up log whose new entries look older than the lost ones.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/core/backend.h"
#include "tools/report/trail.h"

#define COUNT 100000

static uint64_t first_new;

static struct walrus_entry entry_at(uint64_t sequence)
{
    return (struct walrus_entry){.sequence = sequence, .time_ns = 10 * sequence + (sequence < first_new ? 2 : 1)};
}

static enum walrus_code read_entry(struct service *service, struct query *query, struct walrus_error *error)
{
    (void)service, (void)error;
    query->entries->items = malloc(sizeof *query->entries->items);
    assert_non_null(query->entries->items);
    query->entries->items[0] = entry_at(query->position->sequence);
    query->entries->count = 1;
    return WALRUS_OK;
}

static const struct service_reads reads = {read_entry};
static const struct service_backend backend = {.reads = &reads, .forwards_reads = true};
static struct service service = {.backend = &backend};
static struct service_topic topic = {.service = &service, .name = "t"};
static struct trail trail;

static void pass(uint64_t from, uint64_t to)
{
    for (; from < to; from++) {
        struct walrus_entry entry = entry_at(from);
        trail_add(&trail, &(struct walrus_entries){.items = &entry, .count = 1});
    }
}

static void follow(uint64_t from, uint64_t to)
{
    first_new = UINT64_MAX;
    pass(from, to);
    trail_confirm(&trail, (struct topic_mark){.sequence = to, .time_ns = entry_at(to - 1).time_ns}, to);
}

static uint64_t go_back(uint64_t first_retained)
{
    const struct walrus_topic_info info = {.first_sequence = first_retained, .next_sequence = COUNT};
    struct walrus_error error;
    uint64_t sequence = 0;
    assert_int_equal(trail_go_back(&trail, &topic, &info, &sequence, &error), WALRUS_OK);
    trail_free(&trail);
    return sequence;
}

static void it_skips_nothing_and_repeats_little(void **state)
{
    (void)state;
    for (uint64_t lost = 0; lost < COUNT; lost += lost / 2 + 1) {
        follow(0, COUNT);
        assert_in_range(trail.steps.length, 1, 32768);
        first_new = COUNT - lost;
        assert_in_range(go_back(0), first_new - lost / 16, first_new);
    }
}

static void entries_from_the_new_history_prove_nothing(void **state)
{
    (void)state;
    follow(0, 10);
    first_new = 5;
    pass(10, 100);
    assert_int_equal(go_back(0), 5);

    follow(0, 10);
    first_new = 10;
    pass(10, COUNT); /* enough to thin the trail */
    assert_int_equal(go_back(0), 10);
}

static void without_proof_it_goes_to_the_first_retained_entry(void **state)
{
    (void)state;
    follow(50, 60);
    first_new = 40;
    assert_int_equal(go_back(7), 7);
}

static void the_end_at_which_it_began_is_a_place(void **state)
{
    (void)state;
    follow(50, 50);
    follow(50, 60);
    first_new = 50;
    assert_int_equal(go_back(0), 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_skips_nothing_and_repeats_little),
        cmocka_unit_test(entries_from_the_new_history_prove_nothing),
        cmocka_unit_test(without_proof_it_goes_to_the_first_retained_entry),
        cmocka_unit_test(the_end_at_which_it_began_is_a_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
