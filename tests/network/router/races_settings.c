/* Races of a user who changes settings with the reconciler who copies them to shard 1. */
#include "races.h"
#include "network/cluster/shards/reconciler.h"
#include "network/cluster/runner/reconciler_rounds.h"
#include "tests/service/sample_settings.h"

#define GROUP "g"
#define MODE 0711
#define LIMIT 123456789
#define ALL_CHANGES 15U /* of find_changes() */

static bool is_acknowledged;

static void copy_settings(struct lagging_node *node)
{
    struct walrus_error ignored;
    (void)reconciler_copy_settings(copy_of(node, DIRECTORY_SHARD), copy_of(node, 1), &ignored);
}

static bool has_group(uint64_t shard)
{
    struct walrus_group_info group;
    return service_group_find(copy_of(far, shard), GROUP, &group, NULL) == WALRUS_OK;
}

/* ---- changes ---- */

static void set_up_group(void)
{
    is_acknowledged = false;
    OK(service_group_create(near->router, GROUP, NULL, &error));
}

static enum walrus_code pause_group(struct lagging_node *node)
{
    const struct group_rules paused = {.is_paused = true};
    return service_group_set_rules(node->router, GROUP, &paused, RULE_BIT(GROUP_PAUSED), NULL);
}

static void change_settings(struct lagging_node *node)
{
    const struct walrus_retention retention = {WALRUS_RETAIN_BYTES, LIMIT};
    const struct walrus_undo_settings undo = {3600000, LIMIT};
    const struct walrus_attributes attributes = {.mode = MODE};
    is_acknowledged = pause_group(node) == WALRUS_OK &&
                      service_log_configure(node->router, NULL, &retention, NULL) == WALRUS_OK &&
                      service_undo_configure(node->router, &undo, NULL) == WALRUS_OK &&
                      service_change_attributes(node->router, "", 0, &attributes, WALRUS_SET_MODE, NULL) == WALRUS_OK &&
                      !node->copies[1].is_cut_off;
}

/* One bit for each of those changes that the shard has. */
static unsigned find_changes(uint64_t shard)
{
    struct service *copy = copy_of(far, shard);
    struct group_rules rules;
    struct walrus_log_info info;
    struct walrus_undo_info undo;
    struct walrus_node root;
    OK(service_group_get_rules(copy, GROUP, GROUP_RULES_ALL, &rules, READ_FRESH, &error));
    OK(service_log_info(copy, &info, &error));
    OK(service_undo_info(copy, &undo, &error));
    OK(service_lookup(copy, "", &root, &error));
    return (rules.is_paused ? 1U : 0U) | (info.retention.limit == LIMIT ? 2U : 0U) |
           (undo.settings.bytes == LIMIT ? 4U : 0U) | (root.attributes.mode == MODE ? 8U : 0U);
}

static void judge_settings(void)
{
    if (is_acknowledged)
        assert_int_equal(find_changes(1), ALL_CHANGES);
    /* The next round would take back what only the shard has. */
    assert_int_equal(find_changes(1) & ~find_changes(DIRECTORY_SHARD), 0);
    copy_settings(far);
    assert_int_equal(find_changes(1), find_changes(DIRECTORY_SHARD));
}

void test_the_reconciler_undoes_no_setting(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_group, copy_settings, change_settings, judge_settings});
    race_run((struct race){MISHAP_ANY, set_up_group, change_settings, copy_settings, judge_settings});
}

/* ---- groups that come and go ---- */

static void set_up_missed_group(void)
{
    is_acknowledged = false;
    far->copies[1].is_cut_off = true;
    OK(service_group_create(far->router, GROUP, NULL, &error));
    far->copies[1].is_cut_off = false;
}

static void delete_group(struct lagging_node *node)
{
    is_acknowledged = service_group_delete(node->router, GROUP, NULL) == WALRUS_OK;
}

/* A group that only a shard has would keep entries for ever. */
static void judge_deletion(void)
{
    assert_false(is_acknowledged && has_group(DIRECTORY_SHARD));
    for (uint64_t shard = FIRST_SHARD; shard <= LAGGING_SHARDS; shard++)
        assert_true(has_group(DIRECTORY_SHARD) || !has_group(shard));
}

void test_the_reconciler_revives_no_group(void **state)
{
    (void)state;
    race_run_both_ways((struct race){MISHAP_ANY, set_up_missed_group, copy_settings, delete_group, judge_deletion});
}

static void judge_creation(void)
{
    copy_settings(far);
    assert_true(has_group(1));
    assert_int_equal(find_changes(1), find_changes(DIRECTORY_SHARD));
}

void test_the_reconciler_keeps_a_group_that_is_created(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY, set_up_missed_group, copy_settings, change_settings, judge_creation});
}

/* The first shard's leader still takes the conversion for unfinished, and its shard has missed a later change. */
void test_a_late_conversion_undoes_no_setting(void **state)
{
    uint64_t old_ticket = 0;
    (void)state;
    set_up_group();
    far->copies[1].is_cut_off = true;
    change_settings(far);
    OK(reconciler_end_conversion(&near->node, &near->copies[1].replica, &old_ticket, &error));
    assert_int_equal(find_changes(DIRECTORY_SHARD), ALL_CHANGES);
}

void test_a_recovered_shard_gives_the_directory_only_what_it_lacks(void **state)
{
    const struct walrus_consistency own = {WALRUS_AT_LEAST_ONCE, 7};
    struct service *directory = copy_of(far, DIRECTORY_SHARD);
    struct walrus_group_info group;
    (void)state;
    set_up_group();
    OK(service_group_create(near->router, "lost", &own, &error));
    OK(service_submit(copy_of(near, 1), &(struct mutation){MUTATION_OFFSETS_COMMIT, .name = "temporary"}, &error));
    OK(service_group_delete(directory, "lost", &error));
    far->copies[1].is_cut_off = true;
    change_settings(far);
    OK(reconciler_copy_missing_groups(copy_of(near, 1), copy_of(near, DIRECTORY_SHARD), &error));

    assert_int_equal(find_changes(DIRECTORY_SHARD), ALL_CHANGES);
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(directory, "temporary", &group, &error));
    OK(service_group_find(directory, "lost", &group, &error));
    assert_true(!group.consistency_inherited && group.consistency.interval_entries == own.interval_entries);
}

/* ---- a shard that has missed the change of a single value ---- */

static void expect_same_log(struct service *directory, struct service *shard)
{
    struct service *const copies[] = {directory, shard};
    struct walrus_node roots[2];
    struct walrus_log_info logs[2];
    struct walrus_undo_info undos[2];
    for (size_t i = 0; i < 2; i++) {
        OK(service_lookup(copies[i], "", &roots[i], &error));
        OK(service_log_info(copies[i], &logs[i], &error));
        OK(service_undo_info(copies[i], &undos[i], &error));
    }

    assert_int_equal(logs[1].retention.mode, logs[0].retention.mode);
    assert_int_equal(logs[1].retention.limit, logs[0].retention.limit);
    assert_int_equal(undos[1].default_retention, undos[0].default_retention);
    assert_int_equal(undos[1].configured, undos[0].configured);
    assert_memory_equal(&undos[1].settings, &undos[0].settings, sizeof undos[0].settings);
    assert_memory_equal(&roots[1].attributes, &roots[0].attributes, sizeof roots[0].attributes);
}

static void expect_reconciler_to_copy(void)
{
    struct service *directory = copy_of(far, DIRECTORY_SHARD);
    struct group_rules wanted;
    struct group_rules has;
    OK(reconciler_copy_settings(copy_of(near, DIRECTORY_SHARD), copy_of(near, 1), &error));
    expect_same_log(directory, copy_of(far, 1));
    OK(service_group_get_rules(directory, GROUP, GROUP_RULES_ALL, &wanted, READ_FRESH, &error));
    OK(service_group_get_rules(copy_of(far, 1), GROUP, GROUP_RULES_ALL, &has, READ_FRESH, &error));
    assert_int_equal(rules_differing(&group_rule_table, &has, &wanted), 0);
}

/* In each list, an item differs from the one before it in a single member, where that is possible. */
void test_the_reconciler_copies_each_log_setting(void **state)
{
    static const struct walrus_retention retentions[] = {
        {WALRUS_RETAIN_CONSUMED},     {WALRUS_RETAIN_DEFAULT},          {WALRUS_RETAIN_ALL},
        {WALRUS_RETAIN_BYTES, LIMIT}, {WALRUS_RETAIN_BYTES, LIMIT + 1}, {WALRUS_RETAIN_AGE, LIMIT + 1},
        {WALRUS_RETAIN_AGE, LIMIT}};
    static const struct walrus_undo_settings undos[] = {{0, 0}, {1000, LIMIT}, {2000, LIMIT}, {2000, LIMIT + 1}};
    static const struct walrus_attributes owners[] = {{MODE, 1, 1}, {0700, 1, 1}, {0700, 2, 1}, {0700, 2, 2}};
    struct service *directory = copy_of(far, DIRECTORY_SHARD);
    (void)state;
    set_up_group();
    for (size_t i = 0; i < sizeof retentions / sizeof *retentions; i++) {
        OK(service_log_configure(directory, NULL, &retentions[i], &error));
        expect_reconciler_to_copy();
    }
    for (size_t i = 0; i < sizeof undos / sizeof *undos; i++) {
        OK(service_undo_configure(directory, &undos[i], &error));
        expect_reconciler_to_copy();
    }
    for (size_t i = 0; i < sizeof owners / sizeof *owners; i++) {
        OK(service_change_attributes(directory, "", 0, &owners[i], WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID,
                                     &error));
        expect_reconciler_to_copy();
    }
}

void test_the_reconciler_copies_each_group_setting(void **state)
{
    struct service *directory = copy_of(far, DIRECTORY_SHARD);
    struct group_rules rules = {0};
    (void)state;
    set_up_group();
    /* Backwards, because a limit on deliveries needs the dead-letter topic of a later row. */
    for (unsigned row = group_rule_table.count; row-- > 0;) {
        const struct rule *rule = &group_rule_table.rows[row];
        OK(rule_parse(rule, rule->name, sample_text(rule), &rules, &error));
        OK(service_group_set_rules(directory, GROUP, &rules, group_rules_with_companions(RULE_BIT(row)), &error));
        expect_reconciler_to_copy();
    }

    OK(service_group_set_rules(directory, GROUP, &(struct group_rules){0}, GROUP_RULES_ALL, &error));
    expect_reconciler_to_copy();
}
