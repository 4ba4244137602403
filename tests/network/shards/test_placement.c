/* placement.h on a model of a cluster, in which a move takes one round. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "network/cluster/placement/placement.h"

#define GIB ((uint64_t)1 << 30)
#define ROUNDS_MAX 500

static struct layout layout;
static struct facts facts;
static unsigned copied;

static struct node_facts *node_of(uint64_t id)
{
    for (unsigned i = 0; i < facts.node_count; i++) {
        if (facts.nodes[i].id == id)
            return &facts.nodes[i];
    }
    abort();
}

static void add_node(uint64_t id, unsigned zones)
{
    struct node_facts *node = &facts.nodes[facts.node_count++];
    *node = (struct node_facts){.id = id, .answers = true, .room_bytes = 1000 * GIB};
    if (zones > 0)
        (void)snprintf(node->zone, sizeof node->zone, "z%u", (unsigned)(id % zones));
}

static void remove_node(uint64_t id)
{
    struct node_facts *node = node_of(id);
    *node = facts.nodes[--facts.node_count];
}

static void set_duty(uint64_t id, enum node_duty duty)
{
    ((struct layout_node *)layout_find_node(&layout, id))->duty = duty;
}

static bool has_copy(unsigned shard, uint64_t node)
{
    for (unsigned i = 0; i < facts.shards[shard].voter_count; i++) {
        if (facts.shards[shard].voters[i] == node)
            return true;
    }
    return false;
}

static void complete_moves(void)
{
    unsigned received[64] = {0};
    for (unsigned id = 1; id <= layout.shard_count; id++) {
        struct layout_shard *place = &layout.shards[id];
        if (place->wanted_count == 0 || (place->group_id != 0 && facts.shards[id].leader == 0))
            continue;
        for (unsigned i = 0; place->takes_names && i < place->wanted_count; i++) {
            if (!has_copy(id, place->wanted[i])) {
                copied++;
                assert_int_equal(++received[place->wanted[i]], 1);
            }
        }
        place->group_id = id;
        place->takes_names = true;
        facts.shards[id].leader = place->wanted[0];
        facts.shards[id].voter_count = place->wanted_count;
        memcpy(facts.shards[id].voters, place->wanted, sizeof place->wanted);
    }
}

/* Returns the number of copies that it took. */
static unsigned settle(void)
{
    unsigned round = 0;
    copied = 0;
    for (; (void)placement_note_facts(&layout, &facts), placement_step(&layout, &facts); round++) {
        assert_true(round < ROUNDS_MAX);
        complete_moves();
    }
    return copied;
}

static void convert(unsigned nodes, unsigned zones, unsigned shards)
{
    layout = (struct layout){.is_ready = true, .copies = 3, .shard_count = shards};
    facts = (struct facts){0};
    layout.shards[1] = (struct layout_shard){.group_id = 1, .takes_names = true};
    facts.shards[1].leader = 1;
    for (uint64_t id = 1; id <= nodes; id++) {
        add_node(id, zones);
        facts.shards[1].voters[facts.shards[1].voter_count++] = id;
    }
    (void)settle();
}

static unsigned count_on(uint64_t node)
{
    unsigned count = 0;
    for (unsigned id = 1; id <= layout.shard_count; id++)
        count += layout_wants(&layout.shards[id], node);
    return count;
}

static unsigned count_zones(unsigned id)
{
    const struct layout_shard *place = &layout.shards[id];
    unsigned count = 0;
    for (unsigned i = 0; i < place->wanted_count; i++) {
        bool is_new = true;
        for (unsigned k = 0; k < i; k++) {
            assert_int_not_equal(place->wanted[i], place->wanted[k]);
            is_new &= strcmp(node_of(place->wanted[i])->zone, node_of(place->wanted[k])->zone) != 0;
        }
        count += is_new;
    }
    return count;
}

static void assert_spread(unsigned copies, unsigned zones)
{
    for (unsigned id = 1; id <= layout.shard_count; id++) {
        assert_int_equal(layout.shards[id].wanted_count, copies);
        assert_int_equal(count_zones(id), zones);
    }
}

static void test_a_conversion_is_even_and_copies_nothing(void **state)
{
    (void)state;
    for (unsigned nodes = 3; nodes <= MEMBERS_MAX; nodes++) {
        convert(nodes, 0, 12);
        assert_int_equal(copied, 0);
        assert_spread(3, 1);
        for (uint64_t node = 1; node <= nodes; node++)
            assert_in_range(count_on(node), 36 / nodes, (36 + nodes - 1) / nodes);
    }
}

static void test_copies_are_in_as_many_zones_as_there_are(void **state)
{
    (void)state;
    for (unsigned zones = 1; zones <= 5; zones++) {
        for (unsigned nodes = 5; nodes <= MEMBERS_MAX; nodes++) {
            convert(nodes, zones, 12);
            assert_spread(3, zones < 3 ? zones : 3);
        }
    }
}

static void test_zones_that_are_named_later_move_copies(void **state)
{
    (void)state;
    convert(6, 0, 12);
    for (uint64_t id = 1; id <= 6; id++)
        (void)snprintf(node_of(id)->zone, ZONE_MAX, "z%u", (unsigned)(id - 1) / 2);
    assert_true(settle() > 0);
    assert_spread(3, 3);
}

static void test_new_nodes_get_their_share_and_no_more_moves(void **state)
{
    (void)state;
    convert(3, 0, 12);
    for (uint64_t id = 4; id <= 6; id++)
        add_node(id, 0);
    assert_int_equal(settle(), 18);
    for (uint64_t node = 1; node <= 6; node++)
        assert_int_equal(count_on(node), 6);
}

static void test_a_drained_node_is_emptied_and_refilled(void **state)
{
    (void)state;
    convert(6, 3, 12);
    set_duty(2, DUTY_DRAINING);
    (void)settle();
    assert_false(placement_uses_node(&layout, &facts, 2));
    assert_spread(3, 3);
    set_duty(2, DUTY_SERVING);
    (void)settle();
    assert_int_equal(count_on(2), 6);
}

static void test_a_drain_without_room_keeps_the_copies(void **state)
{
    (void)state;
    convert(4, 0, 4);
    for (unsigned id = 1; id <= 4; id++) {
        facts.shards[id].bytes = 10 * GIB;
        node_of(id)->room_bytes = 10 * GIB;
    }
    set_duty(2, DUTY_DRAINING);
    assert_int_equal(settle(), 0);
    assert_int_equal(count_on(2), 3);
}

/* A node that refuses appends can still have a little room, and the Raft log of an empty shard needs more. */
static void test_a_nearly_full_node_is_the_last_choice(void **state)
{
    (void)state;
    convert(6, 0, 2);
    for (uint64_t id = 1; id <= 3; id++)
        node_of(id)->room_bytes = 100000;
    layout.shard_count = 6;
    assert_int_equal(settle(), 0);
    for (uint64_t id = 1; id <= 6; id++)
        assert_int_equal(count_on(id), id <= 3 ? 1 : 5);

    set_duty(6, DUTY_DRAINING);
    assert_int_equal(settle(), 5);
    assert_int_equal(count_on(6), 0);
}

static void test_each_new_copy_counts_against_the_room_of_a_large_disk(void **state)
{
    (void)state;
    convert(2, 0, 1);
    layout.copies = 1;
    (void)settle();
    const uint64_t other = count_on(1) == 0 ? 1 : 2;
    node_of(other)->total_bytes = 100 * GIB;
    node_of(other)->room_bytes = 50 << 20; /* for one copy */
    layout.shard_count = 5;
    (void)placement_note_facts(&layout, &facts);
    assert_true(placement_step(&layout, &facts));
    assert_int_equal(count_on(other), 1);
}

static void test_a_node_that_is_down_keeps_its_shards_until_it_is_removed(void **state)
{
    (void)state;
    convert(6, 0, 12);
    node_of(4)->answers = false;
    assert_int_equal(settle(), 0);
    assert_int_equal(count_on(4), 6);
    remove_node(4);
    assert_true(settle() >= 6);
    assert_int_equal(count_on(4), 0);
    assert_spread(3, 1);
}

static void test_a_move_to_a_node_that_dies_goes_elsewhere(void **state)
{
    (void)state;
    convert(3, 0, 4);
    add_node(4, 0);
    (void)placement_note_facts(&layout, &facts);
    assert_true(placement_step(&layout, &facts));
    assert_int_equal(count_on(4), 1);
    assert_false(placement_step(&layout, &facts));
    node_of(4)->answers = false;
    assert_int_equal(settle(), 0);
    assert_int_equal(count_on(4), 0);
    assert_spread(3, 1);
}

static void test_a_shard_without_a_leader_stays(void **state)
{
    (void)state;
    convert(6, 0, 12);
    const struct layout_shard before = layout.shards[5];
    facts.shards[5].leader = 0;
    remove_node(before.wanted[0]);
    set_duty(before.wanted[1], DUTY_DRAINING);
    (void)settle();
    assert_memory_equal(layout.shards[5].wanted, before.wanted, sizeof before.wanted);
}

/* As after a recovery. The nodes of a shard without a copy stay in the layout, so that an operator must give them up.
 */
static void test_nodes_that_vanish_are_dropped_only_where_a_copy_leads(void **state)
{
    (void)state;
    convert(5, 0, 2);
    layout.shards[1] =
        (struct layout_shard){.group_id = 1, .takes_names = true, .wanted_count = 3, .wanted = {1, 3, 4}};
    layout.shards[2] =
        (struct layout_shard){.group_id = 2, .takes_names = true, .wanted_count = 3, .wanted = {3, 4, 5}};
    facts.shards[1] = (struct shard_facts){.leader = 1, .voter_count = 1, .voters = {1}};
    facts.shards[2] = (struct shard_facts){0};
    for (uint64_t id = 3; id <= 5; id++)
        remove_node(id);
    assert_int_equal(settle(), 1);
    assert_int_equal(layout.shards[1].wanted_count, 2);
    assert_true(layout_wants(&layout.shards[1], 1) && layout_wants(&layout.shards[1], 2));
    assert_int_equal(layout.shards[2].wanted_count, 3);
    assert_int_equal(count_on(1) + count_on(2), 2);
    layout_give_up_copies(&layout.shards[2]);
    assert_int_equal(settle(), 0);
    assert_int_equal(layout.shards[2].wanted_count, 0);
}

static void test_the_number_of_copies_can_change(void **state)
{
    (void)state;
    convert(6, 6, 12);
    layout.copies = 5;
    (void)settle();
    assert_spread(5, 5);
    layout.copies = 2;
    (void)settle();
    assert_spread(2, 2);
}

static void test_uneven_shards_come_to_rest_evenly(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 50; seed++) {
        unsigned random = seed;
        uint64_t most = 0;
        uint64_t least = UINT64_MAX;
        convert(4 + seed % 8, 0, 24);
        for (unsigned id = 1; id <= 24; id++)
            facts.shards[id].bytes = (uint64_t)(rand_r(&random) % 20) * GIB;
        (void)settle();
        for (uint64_t node = 1; node <= facts.node_count; node++) {
            uint64_t bytes = 0;
            for (unsigned id = 1; id <= 24; id++)
                bytes += has_copy(id, node) ? facts.shards[id].bytes : 0;
            most = bytes > most ? bytes : most;
            least = bytes < least ? bytes : least;
        }
        assert_true(most - least <= 30 * GIB);
        assert_spread(3, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_conversion_is_even_and_copies_nothing),
        cmocka_unit_test(test_copies_are_in_as_many_zones_as_there_are),
        cmocka_unit_test(test_zones_that_are_named_later_move_copies),
        cmocka_unit_test(test_new_nodes_get_their_share_and_no_more_moves),
        cmocka_unit_test(test_a_drained_node_is_emptied_and_refilled),
        cmocka_unit_test(test_a_drain_without_room_keeps_the_copies),
        cmocka_unit_test(test_a_nearly_full_node_is_the_last_choice),
        cmocka_unit_test(test_each_new_copy_counts_against_the_room_of_a_large_disk),
        cmocka_unit_test(test_a_node_that_is_down_keeps_its_shards_until_it_is_removed),
        cmocka_unit_test(test_a_move_to_a_node_that_dies_goes_elsewhere),
        cmocka_unit_test(test_a_shard_without_a_leader_stays),
        cmocka_unit_test(test_nodes_that_vanish_are_dropped_only_where_a_copy_leads),
        cmocka_unit_test(test_the_number_of_copies_can_change),
        cmocka_unit_test(test_uneven_shards_come_to_rest_evenly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
