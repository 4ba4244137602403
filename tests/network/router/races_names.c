/* Races of routers and reconcilers over one name. Every node must find each acknowledged entry under that name. */
#include <string.h>

#include "races.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/reconciler.h"
#include "network/cluster/runner/reconciler_rounds.h"
#include "service/core/broker.h"

static const char *name;
static const char *top; /* its first component */
static char acknowledged[8];
static bool is_removed;

/* ---- users and reconcilers ---- */

static void begin(const char *topic_name, const char *top_name)
{
    name = topic_name;
    top = top_name;
    memset(acknowledged, 0, sizeof acknowledged);
    is_removed = false;
}

static void write_entry(struct lagging_node *node)
{
    const size_t count = strlen(acknowledged);
    const char letter = (char)((node == near ? 'a' : 'A') + count);
    if (put_letter(node, name, letter))
        acknowledged[strlen(acknowledged)] = letter;
}

/* The round takes every ticket for old, as it does when a router is slow. */
static void tidy_shard(struct lagging_node *node, uint64_t shard)
{
    uint64_t old_ticket = TICKET_MAX;
    struct walrus_error ignored;
    (void)reconciler_check_names(&node->node, &node->copies[shard].replica, false, &old_ticket, &ignored);
}

static void tidy_first(struct lagging_node *node)
{
    tidy_shard(node, 1);
}

static void tidy_second(struct lagging_node *node)
{
    tidy_shard(node, 2);
}

static void tidy(struct lagging_node *node)
{
    tidy_first(node);
    tidy_second(node);
}

static void tidy_and_write(struct lagging_node *node)
{
    tidy(node);
    write_entry(node);
}

static void remove_top(struct lagging_node *node)
{
    is_removed = service_namespace_remove(node->router, top, NULL) == WALRUS_OK;
}

/* ---- the rules ---- */

static int count_top(const struct walrus_node *found, void *count)
{
    *(unsigned *)count += strcmp(found->name, top) == 0;
    return 0;
}

static unsigned count_listed(const struct lagging_node *node)
{
    unsigned count = 0;
    OK(service_list(node->router, "", count_top, &count, &error));
    return count;
}

static void expect_acknowledged(const struct lagging_node *node)
{
    const char *letters = read_letters(node->router, name);
    if (strspn(acknowledged, letters) != strlen(acknowledged))
        fail_msg("'%s' has \"%s\", and \"%s\" were acknowledged", name, letters, acknowledged);
    if (acknowledged[0] != '\0') {
        assert_true(has_name(node->router, top));
        assert_int_equal(count_listed(node), 1);
    }
}

static void judge_entries(void)
{
    expect_acknowledged(near);
    assert_false(has_name(copy_of(far, 1), name) && has_name(copy_of(far, 2), name));
    assert_int_equal(has_name(copy_of(far, 1), name) || has_name(copy_of(far, 2), name), has_name(far->router, name));
    tidy(far);
    expect_acknowledged(far);
}

/* ---- topics ---- */

static void set_up_nothing(void)
{
    begin("a", "a");
}

void test_two_nodes_create_one_name(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_nothing, write_entry, write_entry, judge_entries});
    race_run((struct race){MISHAP_ANY, set_up_nothing, write_entry, tidy_and_write, judge_entries});
}

static void set_up_old_topic(void)
{
    begin("a", "a");
    assert_true(put_letter(near, name, '0'));
    assert_string_equal(read_letters(near->router, name), "0");
}

static void set_up_unused_name(void)
{
    set_up_old_topic();
    OK(service_topic_delete(far->router, name, &error));
}

/* The retirement of another name raises the shard's floor above the ticket of this one. */
static void set_up_outdated_ticket(void)
{
    struct assignment other;
    set_up_unused_name();
    OK(directory_settle(&far->node, &(struct assignment_wish){"other", 1}, &other, &error));
    OK(directory_retire(copy_of(far, DIRECTORY_SHARD), copy_of(far, 1), "other", other.ticket, NULL, &error));
}

void test_the_reconciler_retires_only_unused_names(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_unused_name, tidy_first, write_entry, judge_entries});
    race_run_both_ways((struct race){MISHAP_PAUSE, set_up_unused_name, tidy_first, tidy_and_write, judge_entries});
    race_run((struct race){MISHAP_ANY, set_up_outdated_ticket, write_entry, tidy_and_write, judge_entries});
}

static void replace_topic(struct lagging_node *node)
{
    OK(service_topic_delete(node->router, name, &error));
    tidy_and_write(node);
}

static void judge_replacement(void)
{
    assert_string_equal(read_letters(near->router, name), "A");
    assert_false(has_name(far->router, "a.recovered"));
    judge_entries();
}

void test_a_name_moves_to_another_shard(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_old_topic, tidy_first, replace_topic, judge_replacement});
}

static void set_up_deleted_topic(void)
{
    begin("a", "a");
    OK(service_undo_configure(near->router, &(struct walrus_undo_settings){3600000, 1 << 30}, &error));
    write_entry(near);
    OK(service_topic_unlink(near->router, name, NULL, &error));
}

static void restore_topic(struct lagging_node *node)
{
    (void)service_topic_restore(node->router, name, 0, NULL, NULL);
}

static void judge_restored(void)
{
    restore_topic(far);
    judge_entries();
}

void test_a_deleted_topic_keeps_its_shard(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_deleted_topic, restore_topic, tidy_first, judge_restored});
    race_run((struct race){MISHAP_PAUSE, set_up_deleted_topic, tidy_first, restore_topic, judge_restored});
}

/* ---- namespaces and partitions ---- */

static void set_up_namespace(void)
{
    begin("n/t", "n");
    OK(service_namespace_create(near->router, top, NULL, &error));
}

static void remove_and_write(struct lagging_node *node)
{
    remove_top(node);
    tidy_and_write(node);
}

void test_a_namespace_goes_while_it_gets_a_topic(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_namespace, write_entry, remove_and_write, judge_entries});
}

/* The home is on shard 1, and new partitions go to shard 2. */
static void set_up_home(void)
{
    begin("orders/0", "orders");
    OK(service_partitions_create(near->router, top, NULL, 2, &error));
    lagging_choose_shard(near, 2);
}

/* As a router leaves it that dies before it has created the partition. */
static void set_up_empty_copy(void)
{
    struct assignment assignment;
    set_up_home();
    OK(directory_settle(&far->node, &(struct assignment_wish){name, 2}, &assignment, &error));
    struct mutation copy = {MUTATION_NAMESPACE_CREATE, .name = top, .partitions = 2, .ticket = assignment.ticket};
    OK(service_submit(copy_of(far, 2), &copy, &error));
}

void test_a_partition_comes_while_its_topic_goes(void **state)
{
    (void)state;
    race_run_both_ways((struct race){MISHAP_ANY, set_up_home, write_entry, remove_top, judge_entries});
    race_run_both_ways((struct race){MISHAP_PAUSE, set_up_empty_copy, write_entry, remove_top, judge_entries});
}

static void judge_partition(void)
{
    struct walrus_node home;
    judge_entries();
    OK(service_lookup(near->router, top, &home, &error));
    assert_int_equal(home.partitions, 2);
    assert_string_not_equal(acknowledged, "");
}

void test_the_reconciler_spares_new_partitions(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_home, write_entry, tidy, judge_partition});
    race_run((struct race){MISHAP_ANY, set_up_empty_copy, tidy_second, write_entry, judge_partition});
}

static void judge_removal(void)
{
    if (!is_removed)
        remove_top(far);
    for (unsigned round = 0; round < 2; round++) {
        assert_false(has_name(near->router, top));
        assert_int_equal(count_listed(near), 0);
        tidy_second(far);
        tidy_first(far);
    }
    assert_false(has_name(copy_of(far, 2), top));
}

void test_a_removed_topic_stays_removed(void **state)
{
    (void)state;
    race_run_both_ways((struct race){MISHAP_ANY, set_up_empty_copy, tidy_second, remove_top, judge_removal});
}

/* ---- after a recovery ---- */

/* Shard 1 holds the name, and the directory gives it to shard 2. */
static void set_up_stray(void)
{
    struct assignment assignment;
    set_up_old_topic();
    OK(service_namespace_remove(copy_of(far, DIRECTORY_SHARD), "names/a", &error));
    OK(directory_settle(&far->node, &(struct assignment_wish){name, 2}, &assignment, &error));
}

static void judge_stray(void)
{
    tidy(far);
    judge_entries();
    assert_true(read_letters(far->router, name)[0] == '0' || read_letters(far->router, "a.recovered")[0] == '0');
}

void test_a_stray_keeps_its_entries(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_stray, tidy_first, write_entry, judge_stray});
}

/* The recovered directory lacks the name and the group that shard 1 has. Shard 2 has already told it its names. */
static const uint64_t generation_ids[2] = {7, 0};

static void register_shard(struct lagging_node *node, uint64_t shard)
{
    uint64_t old_ticket = 0;
    struct walrus_error ignored;
    (void)reconciler_run_round(&node->node, &node->copies[shard].replica, generation_ids, &old_ticket, &ignored);
}

static void register_first(struct lagging_node *node)
{
    register_shard(node, 1);
}

static void note_recovery(struct lagging_node *node)
{
    node->node.directory->recovery.generation_id = generation_ids[0];
    node->node.config.write_timeout_ms = 0;
    for (uint64_t shard = FIRST_SHARD; shard <= LAGGING_SHARDS; shard++)
        node->node.layout.shards[shard].group_id = shard;
    lagging_choose_shard(node, 2);
}

static void set_up_recovered_directory(void)
{
    begin("a", "a");
    lagging_choose_shard(far, 1);
    write_entry(far);
    OK(service_group_create(far->router, "g", NULL, &error));
    OK(service_namespace_remove(copy_of(far, DIRECTORY_SHARD), "names/a", &error));
    OK(service_group_delete(copy_of(far, DIRECTORY_SHARD), "g", &error));
    note_recovery(near);
    note_recovery(far);
    register_shard(far, 2);
}

static void look_and_write(struct lagging_node *node)
{
    struct walrus_node found;
    assert_int_not_equal(service_lookup(node->router, name, &found, NULL), WALRUS_E_NOT_FOUND);
    write_entry(node);
}

static void judge_registration(void)
{
    struct walrus_group_info group;
    /* Users come before the next round can make up for one that has failed. */
    look_and_write(far);
    register_first(far);
    judge_entries();
    OK(service_group_find(copy_of(far, DIRECTORY_SHARD), "g", &group, &error));
}

void test_a_recovered_directory_waits_for_the_names(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_recovered_directory, register_first, look_and_write, judge_registration});
    race_run(
        (struct race){MISHAP_PAUSE, set_up_recovered_directory, look_and_write, register_first, judge_registration});
}

/* ---- names that stay where they are ---- */

/* A batch may rely on the shard that service_keep_together() has chosen. */
void test_a_new_ticket_keeps_the_shard(void **state)
{
    (void)state;
    set_up_outdated_ticket();
    write_entry(far);
    assert_true(has_name(copy_of(far, 1), name));
}

static void set_up_plain_namespace(void)
{
    begin("orders/0", "orders");
    OK(service_namespace_create(near->router, top, NULL, &error));
}

static void count_and_write(struct lagging_node *node)
{
    struct mutation grow = {MUTATION_PARTITIONS_GROW, .name = top, .partitions = 2};
    OK(service_submit(node->router, &grow, &error));
    write_entry(node);
}

void test_a_namespace_gets_partitions_while_it_gets_a_topic(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_plain_namespace, write_entry, count_and_write, judge_entries});
    race_run((struct race){MISHAP_PAUSE, set_up_plain_namespace, count_and_write, write_entry, judge_entries});
}

/* The topic was deleted before its namespace got a count, so it has no assignment that leads to its shard. */
void test_a_deleted_topic_stays_at_its_home(void **state)
{
    struct assignment assignment;
    (void)state;
    set_up_plain_namespace();
    OK(service_undo_configure(near->router, &(struct walrus_undo_settings){3600000, 1 << 30}, &error));
    write_entry(near);
    OK(service_topic_unlink(near->router, name, NULL, &error));
    OK(service_submit(near->router, &(struct mutation){MUTATION_PARTITIONS_GROW, .name = top, .partitions = 2},
                      &error));
    OK(directory_settle(&far->node, &(struct assignment_wish){name}, &assignment, &error));
    judge_restored();
}
