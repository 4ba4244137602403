/* Which lookups share a node, and what the table keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/state/node_table.h"
#include "service/core/handover.h"

static struct node *look_up(struct node_table *table, uint64_t id, pid_t caller)
{
    const struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = id, .name = "a/topic"};
    struct node *node = node_table_look_up(table, &place, caller);
    assert_non_null(node);
    return node;
}

static uint64_t test_now_ns;

static uint64_t test_clock(void)
{
    return test_now_ns;
}

static void table_init(struct node_table *table)
{
    assert_int_equal(node_table_init(table), 0);
    table->clock_ns = test_clock;
}

static void wait_until_nobody_is_about_to_open(void)
{
    test_now_ns += 1000000000;
}

static void test_writers_have_nodes_of_their_own(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    struct node *first = look_up(&table, 7, 1);
    uint64_t first_id = first->node_id;
    node_table_add_opener(&table, first_id, true);
    /* Even the same thread: it may write through both. */
    struct node *second = look_up(&table, 7, 1);
    uint64_t second_id = second->node_id;
    assert_int_not_equal(second_id, first_id);
    assert_int_equal(second->inode_number, first->inode_number);
    assert_string_equal(second->name, "a/topic");
    node_table_add_opener(&table, second_id, true);
    struct node *third = look_up(&table, 7, 2);
    assert_int_not_equal(third->node_id, first_id);
    assert_int_not_equal(third->node_id, second_id);
    /* The third is only looked at: the next one shares it. */
    wait_until_nobody_is_about_to_open();
    assert_ptr_equal(look_up(&table, 7, 3), third);
    /* Another topic is another file. */
    struct node *other = look_up(&table, 8, 1);
    assert_int_not_equal(other->inode_number, first->inode_number);
    /* Of those that nobody writes through, the oldest. */
    node_table_remove_opener(&table, second_id, true);
    node_table_remove_opener(&table, first_id, true);
    wait_until_nobody_is_about_to_open();
    assert_ptr_equal(look_up(&table, 7, 4), first);
    node_table_fini(&table);
}

static void test_one_node_for_one_after_the_other(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    struct node *node = look_up(&table, 7, 1);
    for (int i = 0; i < 100; i++) {
        assert_ptr_equal(look_up(&table, 7, 1), node);
        node_table_add_opener(&table, node->node_id, true);
        node_table_remove_opener(&table, node->node_id, true);
    }
    /* The writer has used its lookup, so another thread need not wait for the time to pass. */
    assert_ptr_equal(look_up(&table, 7, 3), node);
    /* Two threads that look at the same moment, and then open. */
    assert_ptr_not_equal(look_up(&table, 7, 2), node);
    node_table_fini(&table);
}

static void test_a_renamed_topic_keeps_its_node(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = 7, .created_ns = 100, .name = "first"};
    struct node *node = node_table_look_up(&table, &place, 1);
    place.name = "renamed";
    assert_ptr_equal(node_table_look_up(&table, &place, 1), node);
    assert_string_equal(node->name, "renamed");
    place.created_ns++; /* a restored log has given the id out again */
    place.name = "another";
    assert_ptr_not_equal(node_table_look_up(&table, &place, 1), node);
    assert_string_equal(node->name, "renamed");
    node_table_fini(&table);
}

static void test_namespaces_have_one(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    struct node_place place = {.kind = WALRUS_NODE_NAMESPACE, .id = 5, .name = "space"};
    struct node *node = node_table_look_up(&table, &place, 1);
    assert_ptr_equal(node_table_look_up(&table, &place, 2), node);
    place.view = 1;
    struct node *viewed = node_table_look_up(&table, &place, 2);
    assert_ptr_not_equal(viewed, node);
    assert_null(viewed->group);
    /* Each group has a tree of its own, the default group, whose id is 0, too. */
    place.group = "default";
    struct node *of_default = node_table_look_up(&table, &place, 2);
    assert_ptr_not_equal(of_default, viewed);
    place.group = "billing";
    place.group_id = 9;
    struct node *of_billing = node_table_look_up(&table, &place, 2);
    assert_ptr_not_equal(of_billing, of_default);
    assert_string_equal(of_billing->group, "billing");
    assert_string_equal(of_billing->name, "space");
    assert_int_not_equal(of_billing->inode_number, of_default->inode_number);
    assert_int_not_equal(of_default->inode_number, viewed->inode_number);
    assert_int_not_equal(viewed->inode_number, node->inode_number);
    assert_ptr_equal(node_table_look_up(&table, &place, 2), of_billing);
    node_table_fini(&table);
}

static void restart(struct node_table *table)
{
    struct handover *saved = handover_create();
    assert_non_null(saved);
    node_table_save(table, saved);
    assert_int_equal(handover_seal(saved), 0);
    node_table_fini(table);
    table_init(table);
    assert_int_equal(node_table_restore(table, saved, 1), 0);
    handover_free(saved);
}

static void test_a_removed_directory_is_not_handed_out_again(void **state)
{
    (void)state;
    struct node_table table;
    struct node_ids found = {0};
    table_init(&table);
    struct node_place place = {.kind = WALRUS_NODE_NAMESPACE, .id = 5, .name = "space"};
    uint64_t removed_id = node_table_look_up(&table, &place, 1)->node_id;
    node_table_note_removed(&table, &place);
    restart(&table);
    assert_non_null(node_table_find(&table, removed_id));
    assert_null(node_table_look_up_directory(&table, &place));
    struct node *returned = node_table_look_up(&table, &place, 1);
    assert_int_not_equal(returned->node_id, removed_id);
    assert_ptr_equal(node_table_look_up(&table, &place, 2), returned);
    node_table_find_namespace(&table, place.id, place.name, &found);
    assert_int_equal(found.count, 1);
    assert_int_equal(found.items[0], returned->node_id);
    free(found.items);

    /* The kernel removes the node that it has looked up, even if the name has another directory by then. */
    removed_id = returned->node_id;
    node_table_note_removed(&table, &(struct node_place){.id = place.id + 1, .name = place.name});
    assert_int_not_equal(node_table_look_up(&table, &place, 1)->node_id, removed_id);
    node_table_fini(&table);
}

static void test_nor_is_one_that_was_replaced_before_its_removal(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const struct node_place former = {.kind = WALRUS_NODE_NAMESPACE, .id = 5, .name = "space"};
    const struct node_place other = {.kind = WALRUS_NODE_NAMESPACE, .id = 6, .name = "other"};
    uint64_t removed_id = node_table_look_up(&table, &former, 1)->node_id;
    uint64_t other_id = node_table_look_up(&table, &other, 1)->node_id;
    node_table_note_removed(&table, &(struct node_place){.id = 7, .name = "space"});
    assert_int_not_equal(node_table_look_up(&table, &former, 1)->node_id, removed_id);
    assert_int_equal(node_table_look_up(&table, &other, 1)->node_id, other_id);
    node_table_fini(&table);
}

static void test_forgetting(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    uint64_t id = look_up(&table, 7, 1)->node_id;
    assert_int_equal(look_up(&table, 7, 1)->node_id, id);
    node_table_add_opener(&table, id, true);
    node_table_forget(&table, id, 1);
    assert_non_null(node_table_find(&table, id));
    node_table_forget(&table, id, 1);
    assert_null(node_table_find(&table, id));
    /* RELEASE may come after FORGET; node ids never come back. */
    node_table_remove_opener(&table, id, true);
    node_table_forget(&table, id, 1);
    assert_int_not_equal(look_up(&table, 7, 1)->node_id, id);
    node_table_forget(&table, 1, UINT64_MAX);
    assert_non_null(node_table_find(&table, 1));
    node_table_fini(&table);
}

/* A hundred thousand writers of one topic: each lookup, open, close and forget takes constant time and little memory.
 */
static void test_many_writers(void **state)
{
    (void)state;
    enum { COUNT = 100000 };
    struct node_table table;
    table_init(&table);
    uint64_t *ids = malloc(COUNT * sizeof *ids);
    assert_non_null(ids);
    for (int i = 0; i < COUNT; i++) {
        ids[i] = look_up(&table, 7, i)->node_id;
        node_table_add_opener(&table, ids[i], true);
    }
    for (int i = 0; i < COUNT; i++) {
        uint64_t at = (uint64_t)i * 48271u % COUNT;
        node_table_remove_opener(&table, ids[at], true);
        assert_non_null(node_table_find(&table, ids[at]));
        node_table_forget(&table, ids[at], 1);
        assert_null(node_table_find(&table, ids[at]));
    }
    free(ids);
    node_table_fini(&table);
}

/* Who has a file open keeps its numbering, and who comes later has that of what is left. */
static void test_a_trimmed_topic_has_a_further_node(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = 7, .name = "a/topic"};
    struct node *whole = node_table_look_up(&table, &place, 100);
    assert_ptr_equal(node_table_look_up(&table, &place, 100), whole);
    place.base_offset = 50;
    struct node *trimmed = node_table_look_up(&table, &place, 100);
    assert_ptr_not_equal(trimmed, whole);
    assert_int_equal(trimmed->inode_number, whole->inode_number);
    assert_int_equal(whole->base_offset, 0);
    assert_int_equal(trimmed->base_offset, 50);
    wait_until_nobody_is_about_to_open();
    assert_ptr_equal(node_table_look_up(&table, &place, 101), trimmed);
    node_table_fini(&table);
}

static size_t watchable(struct node_table *table, bool settled)
{
    struct node_ids ids = {0};
    node_table_find_watchable(table, VIEW_TOPICS, 7, settled, &ids);
    free(ids.items);
    return ids.count;
}

static uint64_t stopped_clock(void)
{
    return 1;
}

static void test_writers_are_not_watchers(void **state)
{
    (void)state;
    const struct node_place place = {.kind = WALRUS_NODE_TOPIC, .id = 7, .name = "t"};
    struct node_table table;
    assert_int_equal(node_table_init(&table), 0);
    table.clock_ns = stopped_clock;
    for (size_t watches = 0; watches < 2; watches++) {
        uint64_t node_id = node_table_look_up(&table, &place, 1)->node_id;
        assert_int_equal(watchable(&table, false), 1);
        assert_int_equal(watchable(&table, true), watches);
        node_table_add_opener(&table, node_id, true);
        node_table_remove_opener(&table, node_id, true);
        assert_int_equal(watchable(&table, false), watches);
        assert_int_equal(watchable(&table, true), watches);
        assert_non_null(node_table_look_up(&table, &place, 1)); /* as inotify_add_watch(2) does */
    }
    node_table_fini(&table);
}

/* The view decides, because only the files of two views can be followed by their size. */
static void test_a_plain_reader_keeps_the_name(void **state)
{
    (void)state;
    for (unsigned view = 0; view <= VIEW_ABSOLUTE; view++) {
        struct node_table table;
        table_init(&table);
        const struct node_place place = {.view = view, .kind = WALRUS_NODE_TOPIC, .id = 7, .name = "t"};
        struct node *node = node_table_look_up(&table, &place, 1);
        node_table_add_opener(&table, node->node_id, NODE_READS);
        assert_int_equal(node_table_look_up(&table, &place, 2) == node, view == VIEW_TOPICS || view == VIEW_ABSOLUTE);
        node_table_fini(&table);
    }
}

static void test_who_does_not_get_a_readers_node(void **state)
{
    (void)state;
    const struct node_place place = {
        .kind = WALRUS_NODE_TOPIC, .id = 7, .name = "t", .rights = {.mode = 0644}, .rights_may_change = true};
    struct node_place changed = place;
    changed.rights.mode = 0600;
    for (int round = 0; round < 3; round++) {
        struct node_table table;
        table_init(&table);
        struct node *node = node_table_look_up(&table, &place, 1);
        node_table_add_opener(&table, node->node_id, NODE_READS);
        assert_ptr_equal(node_table_look_up(&table, &changed, 0), node);
        assert_ptr_equal(node_table_look_up(&table, &place, 0), node);
        node_table_add_opener(&table, node->node_id, NODE_WRITES);
        assert_ptr_equal(node_table_look_up(&table, &place, 2), node);
        assert_true(round != 0 || node_table_retire(&table, node->node_id));
        assert_ptr_not_equal(node_table_look_up(&table, round == 1 ? &changed : &place, round == 2 ? 0 : 2), node);
        node_table_fini(&table);
    }
}

static void test_a_restart_keeps_the_name_with_its_node(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const uint64_t older_id = look_up(&table, 7, 1)->node_id;
    const uint64_t newer_id = look_up(&table, 7, 2)->node_id;
    node_table_add_opener(&table, newer_id, NODE_WRITES);
    assert_int_equal(look_up(&table, 7, 1)->node_id, older_id);
    restart(&table);
    node_table_add_opener(&table, older_id, NODE_READS);
    node_table_add_opener(&table, newer_id, NODE_READS);
    assert_int_equal(look_up(&table, 7, 3)->node_id, older_id);
    node_table_fini(&table);
}

static void test_the_name_returns_to_a_crowded_node(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const uint64_t home_id = look_up(&table, 7, 1)->node_id;
    node_table_add_opener(&table, home_id, NODE_READS);
    node_table_add_opener(&table, look_up(&table, 7, 2)->node_id, NODE_WRITES);
    node_table_note_crowd(&table, home_id);
    assert_int_not_equal(look_up(&table, 7, 3)->node_id, home_id);
    node_table_remove_opener(&table, home_id, NODE_WRITES);
    /* Not for an open that could not leave again. */
    const struct node_place repeat = {.kind = WALRUS_NODE_TOPIC, .id = 7, .name = "a/topic", .is_repeat = true};
    assert_int_not_equal(node_table_look_up(&table, &repeat, 4)->node_id, home_id);
    assert_int_not_equal(look_up(&table, 7, 0)->node_id, home_id);
    /* One at a time, so that concurrent writers need not repeat their opens. */
    assert_int_equal(look_up(&table, 7, 5)->node_id, home_id);
    assert_int_not_equal(look_up(&table, 7, 6)->node_id, home_id);
    /* A watched node is preferred, but only while it exists. */
    const uint64_t watched_id = look_up(&table, 7, 8)->node_id;
    (void)look_up(&table, 7, 9);
    wait_until_nobody_is_about_to_open();
    node_table_note_pinned(&table, watched_id);
    assert_int_equal(look_up(&table, 7, 8)->node_id, watched_id);
    node_table_forget(&table, watched_id, 2);
    node_table_note_pinned(&table, home_id);
    restart(&table);
    node_table_add_opener(&table, home_id, NODE_READS);
    assert_int_equal(look_up(&table, 7, 7)->node_id, home_id);
    node_table_fini(&table);
}

static void test_only_a_watch_takes_the_name_from_a_reader(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const uint64_t older_id = look_up(&table, 7, 1)->node_id;
    node_table_note_pinned(&table, older_id); /* by its name */
    node_table_add_opener(&table, older_id, NODE_READS);
    node_table_note_crowd(&table, older_id);
    const uint64_t newer_id = look_up(&table, 7, 2)->node_id;
    node_table_add_opener(&table, newer_id, NODE_READS);
    node_table_note_pinned(&table, older_id); /* by its reader */
    wait_until_nobody_is_about_to_open();
    assert_int_equal(look_up(&table, 7, 3)->node_id, newer_id);
    node_table_remove_opener(&table, older_id, NODE_READS);
    assert_int_equal(look_up(&table, 7, 3)->node_id, newer_id);
    node_table_note_pinned(&table, older_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, older_id);
    node_table_forget(&table, older_id, 2);
    assert_int_not_equal(look_up(&table, 7, 3)->node_id, older_id);
    node_table_fini(&table);
}

static void test_a_watch_takes_the_name_from_a_node_that_only_seemed_watched(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const uint64_t busy_id = look_up(&table, 7, 1)->node_id;
    const uint64_t watched_id = look_up(&table, 7, 2)->node_id;
    node_table_note_pinned(&table, busy_id); /* by a writer that is about to open it */
    wait_until_nobody_is_about_to_open();
    assert_int_equal(look_up(&table, 7, 3)->node_id, busy_id);
    /* Right after a close, the pin proves too little to take the name from a home. */
    node_table_add_opener(&table, watched_id, NODE_WRITES);
    node_table_remove_opener(&table, watched_id, NODE_WRITES);
    node_table_note_pinned(&table, watched_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, busy_id);
    wait_until_nobody_is_about_to_open();
    node_table_note_pinned(&table, watched_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, watched_id);
    /* Of two watched nodes the first stays, unless a reader may be all that keeps it. */
    node_table_note_pinned(&table, busy_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, watched_id);
    node_table_add_opener(&table, watched_id, NODE_READS);
    node_table_note_pinned(&table, busy_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, busy_id);
    node_table_fini(&table);
}

static void test_the_name_returns_to_a_reader_when_the_home_has_gone(void **state)
{
    (void)state;
    struct node_table table;
    table_init(&table);
    const uint64_t busy_id = look_up(&table, 7, 1)->node_id;
    const uint64_t read_id = look_up(&table, 7, 2)->node_id;
    node_table_add_opener(&table, read_id, NODE_READS);
    node_table_note_pinned(&table, busy_id); /* by a writer that is about to open it */
    wait_until_nobody_is_about_to_open();
    assert_int_equal(look_up(&table, 7, 3)->node_id, busy_id);
    for (int writer = 0; writer < 2; writer++) {
        node_table_add_opener(&table, busy_id, NODE_WRITES);
        node_table_remove_opener(&table, busy_id, NODE_WRITES);
    }
    /* Only the nodes in this list are pruned. */
    struct node_ids watchable = {0};
    node_table_find_watchable(&table, VIEW_TOPICS, 7, false, &watchable);
    assert_int_equal(watchable.count, 2);
    free(watchable.items);
    node_table_forget(&table, busy_id, 2);
    node_table_note_pinned(&table, read_id);
    assert_int_equal(look_up(&table, 7, 3)->node_id, read_id);
    node_table_fini(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_writers_are_not_watchers),
        cmocka_unit_test(test_writers_have_nodes_of_their_own),
        cmocka_unit_test(test_a_trimmed_topic_has_a_further_node),
        cmocka_unit_test(test_one_node_for_one_after_the_other),
        cmocka_unit_test(test_a_renamed_topic_keeps_its_node),
        cmocka_unit_test(test_namespaces_have_one),
        cmocka_unit_test(test_a_removed_directory_is_not_handed_out_again),
        cmocka_unit_test(test_nor_is_one_that_was_replaced_before_its_removal),
        cmocka_unit_test(test_a_plain_reader_keeps_the_name),
        cmocka_unit_test(test_who_does_not_get_a_readers_node),
        cmocka_unit_test(test_a_restart_keeps_the_name_with_its_node),
        cmocka_unit_test(test_the_name_returns_to_a_crowded_node),
        cmocka_unit_test(test_only_a_watch_takes_the_name_from_a_reader),
        cmocka_unit_test(test_a_watch_takes_the_name_from_a_node_that_only_seemed_watched),
        cmocka_unit_test(test_the_name_returns_to_a_reader_when_the_home_has_gone),
        cmocka_unit_test(test_forgetting),
        cmocka_unit_test(test_many_writers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
