/* The directory and the reconciler of shard 1, in states that a conversion, a crash or a recovery leaves. */
#include <string.h>

#include "races.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/reconciler.h"
#include "service/core/broker.h"

static uint64_t old_ticket;

static enum walrus_code check_names(bool converts)
{
    return reconciler_check_names(&near->node, &near->copies[1].replica, converts, &old_ticket, &error);
}

static void first_round(bool converts)
{
    old_ticket = 0;
    OK(check_names(converts));
}

static void plant_deleted(const char *name, char letter)
{
    plant_topic(copy_of(far, 1), name, letter);
    unlink_topic(copy_of(far, 1), name);
}

/* ---- names without an assignment, and assignments without a name ---- */

static void set_up_unassigned_topic(void)
{
    old_ticket = 0;
    plant_topic(copy_of(far, 1), "a", 'a');
}

static void register_names(struct lagging_node *node)
{
    (void)node;
    /* A conversion ends after the first round that succeeds. */
    if (check_names(true) == WALRUS_OK)
        assert_int_equal(assigned_shard("a"), 1);
}

static void judge_registered(void)
{
    OK(check_names(true));
    assert_string_equal(read_letters(far->router, "a"), "a");
}

static void delete_topic(struct lagging_node *node)
{
    unlink_topic(copy_of(node, 1), "a");
}

static void set_up_deleted_topic(void)
{
    set_up_unassigned_topic();
    delete_topic(far);
}

static void restore_topic(struct lagging_node *node)
{
    struct mutation restore = {MUTATION_TOPIC_RESTORE, .name = "a", .ticket = TICKET_MAX - 1};
    OK(service_submit(copy_of(node, 1), &restore, &error));
}

static void judge_deleted(void)
{
    OK(service_topic_restore(far->router, "a", 0, NULL, &error));
    judge_registered();
}

void test_a_round_that_succeeds_has_registered_its_names(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_unassigned_topic, register_names, do_nothing, judge_registered});
    race_run((struct race){MISHAP_PAUSE, set_up_unassigned_topic, register_names, delete_topic, judge_deleted});
    race_run((struct race){MISHAP_PAUSE, set_up_deleted_topic, register_names, restore_topic, judge_registered});
}

/* One name for each round, because the reconciler registers several with threads. */
void test_the_reconciler_registers_every_kind_of_name(void **state)
{
    struct service *shard = copy_of(far, 1);
    (void)state;
    plant_namespace(shard, "orders", 2);
    first_round(true);
    assert_true(has_name(far->router, "orders"));

    plant_topic(shard, "orders/1", 'p');
    first_round(false);
    assert_int_equal(assigned_shard("orders/1"), 1);

    plant_deleted("n/t", 'd');
    OK(service_namespace_remove(shard, "n", &error));
    first_round(false);
    assert_int_equal(assigned_shard("n/t"), 0); /* it is no partition */
    OK(service_topic_restore(far->router, "n/t", 0, NULL, &error));
    assert_string_equal(read_letters(far->router, "n/t"), "d");
}

void test_an_unused_assignment_lasts_for_one_round(void **state)
{
    (void)state;
    assign_unit("orders", 2);
    plant_namespace(copy_of(far, 2), "orders", 2);
    assign_unit("elsewhere", 2);
    assign_unit("orders/0", 1);
    plant_namespace(copy_of(far, 1), "orders", 2);
    assign_unit("unused", 1);
    first_round(false);
    assert_true(assigned_shard("unused") == 1 && assigned_shard("orders/0") == 1);
    assert_true(has_name(copy_of(far, 1), "orders"));

    assign_unit("new", 1);
    OK(check_names(false));
    assert_true(assigned_shard("unused") == 0 && assigned_shard("orders/0") == 0);
    assert_false(has_name(copy_of(far, 1), "orders"));
    assert_true(assigned_shard("new") == 1 && assigned_shard("elsewhere") == 2 && assigned_shard("orders") == 2);
}

/* ---- names that the directory gives to the other shard ---- */

static void create_on_second(const char *name)
{
    assert_true(put_letter(far, name, '2'));
}

static void set_strays_aside(void)
{
    struct walrus_undo_info undo;
    (void)lagging_open(NULL);
    OK(service_undo_configure(near->router, &(struct walrus_undo_settings){0}, &error));
    create_on_second("n/t");
    create_on_second("n.recovered");
    assert_true(put_letter(near, "n.recovered-2/mine", 'm'));
    plant_topic(copy_of(near, 1), "n/t", 't');
    plant_topic(copy_of(near, 1), "n/deep/u", 'u');
    first_round(false);

    assert_string_equal(read_letters(near->router, "n/t"), "2");
    assert_string_equal(read_letters(near->router, "n.recovered-3/t"), "t");
    assert_string_equal(read_letters(near->router, "n.recovered-3/deep/u"), "u");
    assert_false(has_name(copy_of(near, 1), "n"));
    OK(service_undo_info(copy_of(near, 1), &undo, &error));
    assert_true(undo.settings.time_ms == 0 && undo.settings.bytes == 0);
    assert_int_equal(lagging_close(NULL), 0);
}

void test_strays_get_a_free_name_even_without_undo(void **state)
{
    (void)state;
    set_strays_aside();
}

void test_a_stray_keeps_a_name_that_nobody_else_uses(void **state)
{
    (void)state;
    assign_unit("a", 2);
    plant_topic(copy_of(far, 1), "a", 'a');
    lagging_hide_shard(near, 2);
    old_ticket = 0;
    FAILS(WALRUS_E_IO, check_names(false));
    lagging_show_shard(near, 2);
    first_round(false);
    assert_string_equal(read_letters(far->router, "a"), "a");
}

/* The other shard keeps the assignment for a deleted partition of an earlier topic. */
void test_a_partition_at_home_is_no_stray(void **state)
{
    (void)state;
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    create_on_second("orders/0");
    lagging_catch_up(near);
    unlink_topic(far->router, "orders/0");
    plant_topic(copy_of(far, 1), "orders/0", 'h');
    first_round(false);
    assert_string_equal(read_letters(far->router, "orders/0"), "h");

    lagging_hide_shard(near, 2);
    near->node.layout.shards[2].awaits_restore = true;
    first_round(false);
    assert_string_equal(read_letters(far->router, "orders/0"), "h");
}

/* ---- the directory's answers ---- */

/* A recovered directory gives out tickets that the shard has retired long ago. */
void test_a_new_ticket_is_above_the_floor_of_its_shard(void **state)
{
    (void)state;
    OK(service_submit(copy_of(far, 1), &(struct mutation){MUTATION_RETIRE, .name = "x", .ticket = 100000}, &error));
    assert_true(put_letter(near, "a", 'a'));
}

void test_an_unfinished_conversion_calls_no_name_missing(void **state)
{
    struct service *directory = copy_of(near, DIRECTORY_SHARD);
    struct assignment assignment;
    (void)state;
    plant_topic(copy_of(far, 1), "a", 'a');
    near->node.is_ready = false;
    near->node.layout.is_ready = false;
    FAILS(WALRUS_E_WOULD_BLOCK, directory_find(directory, "a", true, &assignment, &error));
    FAILS(WALRUS_E_WOULD_BLOCK, directory_assign(directory, &(struct assignment_wish){"a", 2}, &assignment, &error));
    assert_string_equal(read_letters(near->router, "a"), "a");

    near->node.layout.is_ready = true; /* the node itself has not noticed that yet */
    OK(directory_assign(directory, &(struct assignment_wish){"b", 2}, &assignment, &error));
}

void test_the_directory_assigns_only_valid_units(void **state)
{
    static const struct assignment_wish wishes[] = {{""}, {"a/b/c"}, {".."}, {"a", LAGGING_SHARDS + 1}};
    struct assignment assignment;
    (void)state;
    OK(service_partitions_create(near->router, "a", NULL, 2, &error));
    for (size_t i = 0; i < sizeof wishes / sizeof *wishes; i++)
        assert_int_not_equal(directory_assign(copy_of(near, DIRECTORY_SHARD), &wishes[i], &assignment, &error),
                             WALRUS_OK);
}

/* The recovered directory has the home, but not the partition on shard 2, which has not registered its names yet. */
void test_a_recovered_directory_calls_no_partition_missing(void **state)
{
    struct walrus_node found;
    struct assignment assignment;
    (void)state;
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    assert_true(put_letter(near, "moved", '1') && put_letter(near, "plain", '1'));
    OK(service_topic_delete(far->router, "moved", &error));
    plant_topic(copy_of(far, 2), "moved", '2');
    plant_namespace(copy_of(far, 2), "orders", 2);
    plant_topic(copy_of(far, 2), "orders/1", '2');
    near->node.directory->recovery.generation_id = 7;
    near->node.layout.shards[2].group_id = 2;
    near->node.config.write_timeout_ms = 0;

    FAILS(WALRUS_E_IO, directory_find(copy_of(near, DIRECTORY_SHARD), "moved", true, &assignment, &error));
    assert_false(put_letter(near, "moved", 'x'));
    FAILS(WALRUS_E_IO, service_lookup(near->router, "moved", &found, &error));
    FAILS(WALRUS_E_IO, service_lookup(near->router, "orders/1", &found, &error));
    assert_false(put_letter(near, "orders/1", 'x'));
    assert_true(put_letter(near, "plain", 'x'));
}

static uint64_t shard_of_new(const char *name)
{
    assert_true(put_letter(near, name, 'x'));
    return assigned_shard(name);
}

/* Shard 1 is on the nodes 1 and 2, and shard 2 on node 3. */
void test_new_names_go_to_a_shard_that_can_take_them(void **state)
{
    struct layout_shard *shards = near->node.layout.shards;
    (void)state;
    shards[1] = (struct layout_shard){.takes_names = true, .wanted_count = 2, .wanted = {1, 2}};
    shards[2] = (struct layout_shard){.takes_names = true, .wanted_count = 1, .wanted = {3}};
    lagging_neighbors = (struct neighbors){{.count = 3, .members = {{1}, {2}, {3}}}, {true, true, true}, {1, 1, 1}};
    assert_int_not_equal(shard_of_new("a"), shard_of_new("b"));

    shards[2].bytes = (uint64_t)1 << 40;
    assert_true(shard_of_new("c") == 1 && shard_of_new("d") == 1);
    OK(service_partitions_create(near->router, "orders", NULL, 2, &error));
    assert_int_not_equal(shard_of_new("orders/0"), shard_of_new("orders/1"));

    shards[2].bytes = (uint64_t)1 << 50;
    lagging_neighbors.answers[0] = false;
    assert_int_equal(shard_of_new("e"), 2);
    lagging_neighbors.answers[0] = true;
    lagging_neighbors.room_bytes[1] = 0;
    assert_int_equal(shard_of_new("f"), 2);
    shards[2].takes_names = false;
    assert_int_equal(shard_of_new("g"), 1);
}
