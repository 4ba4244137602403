/* The work that spans shards, interrupted before each of its calls. An argument selects tests by a pattern. */
#include "races.h"
#include "network/cluster/shards/directory.h"

#define ENTRIES_MAX 64

bool put_letter(struct lagging_node *node, const char *name, char letter)
{
    struct service_topic *opened = NULL;
    if (service_topic_open(node->router, name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &opened, NULL) != WALRUS_OK)
        return false;

    const bool is_stored = service_append(opened, &letter, 1, 0, NULL, NULL) == WALRUS_OK;
    service_topic_close(opened);
    return is_stored;
}

void plant_topic(struct service *log, const char *name, char letter)
{
    struct service_topic *made = NULL;
    struct mutation create = {MUTATION_TOPIC_CREATE, .name = name, .flags = WALRUS_CREATE | WALRUS_CREATE_PARENTS,
                              .ticket = TICKET_MAX - 1, .result.topic = &made};
    OK(service_submit(log, &create, &error));
    OK(service_append(made, &letter, 1, 0, NULL, &error));
    service_topic_close(made);
}

void plant_namespace(struct service *log, const char *name, uint32_t partitions)
{
    struct mutation create = {MUTATION_NAMESPACE_CREATE, .name = name, .partitions = partitions,
                              .ticket = TICKET_MAX - 1};
    OK(service_submit(log, &create, &error));
}

void unlink_topic(struct service *where, const char *name)
{
    struct mutation keep = {MUTATION_UNDO_CONFIGURE, .undo = {86400000, 1 << 30}, .ticket = TICKET_FOR_SETTINGS};
    OK(service_submit(where, &keep, &error));
    OK(service_submit(where, &(struct mutation){MUTATION_TOPIC_UNLINK, .name = name}, &error));
}

void assign_unit(const char *unit, uint64_t shard)
{
    OK(directory_put(copy_of(far, DIRECTORY_SHARD), unit, shard, 0, &error));
}

uint64_t assigned_shard(const char *unit)
{
    struct assignment assignment = {0};
    (void)directory_get(copy_of(far, DIRECTORY_SHARD), unit, &assignment, READ_FRESH, NULL);
    return assignment.shard;
}

bool has_name(struct service *where, const char *name)
{
    struct walrus_node found;
    return service_lookup(where, name, &found, NULL) == WALRUS_OK;
}

void do_nothing(struct lagging_node *node)
{
    (void)node;
}

const char *read_letters(struct service *from, const char *name)
{
    static char letters[ENTRIES_MAX + 1];
    const struct walrus_read_limits limits = {.max_bytes = 1 << 16, .max_entries = ENTRIES_MAX};
    struct service_topic *opened = NULL;
    struct walrus_entries entries = {0};
    struct walrus_position position;
    enum walrus_code code = service_topic_open(from, name, 0, NULL, &opened, &error);
    if (code == WALRUS_E_NOT_FOUND)
        return "";

    OK(code);
    OK(service_seek_sequence(opened, info_of(opened).first_sequence, &position, &error));
    OK(service_read_entries(opened, &position, &limits, &entries, &error));
    for (size_t i = 0; i < entries.count; i++)
        letters[i] = *(const char *)entries.items[i].data;
    letters[entries.count] = '\0';
    walrus_entries_free(&entries);
    service_topic_close(opened);
    return letters;
}

/* The other tests open a cluster for each of their trials. */
#define IN_CLUSTER(test) cmocka_unit_test_setup_teardown(test, lagging_open, lagging_close)

int main(int count, char **arguments)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_nodes_create_one_name),
        cmocka_unit_test(test_the_reconciler_retires_only_unused_names),
        cmocka_unit_test(test_a_name_moves_to_another_shard),
        cmocka_unit_test(test_a_deleted_topic_keeps_its_shard),
        cmocka_unit_test(test_a_namespace_goes_while_it_gets_a_topic),
        cmocka_unit_test(test_a_partition_comes_while_its_topic_goes),
        cmocka_unit_test(test_the_reconciler_spares_new_partitions),
        cmocka_unit_test(test_a_removed_topic_stays_removed),
        cmocka_unit_test(test_a_stray_keeps_its_entries),
        cmocka_unit_test(test_a_recovered_directory_waits_for_the_names),
        IN_CLUSTER(test_a_new_ticket_keeps_the_shard),
        cmocka_unit_test(test_a_namespace_gets_partitions_while_it_gets_a_topic),
        IN_CLUSTER(test_a_deleted_topic_stays_at_its_home),
        cmocka_unit_test(test_the_reconciler_undoes_no_setting),
        cmocka_unit_test(test_the_reconciler_revives_no_group),
        cmocka_unit_test(test_the_reconciler_keeps_a_group_that_is_created),
        IN_CLUSTER(test_a_late_conversion_undoes_no_setting),
        IN_CLUSTER(test_a_recovered_shard_gives_the_directory_only_what_it_lacks),
        IN_CLUSTER(test_the_reconciler_copies_each_log_setting),
        IN_CLUSTER(test_the_reconciler_copies_each_group_setting),
        cmocka_unit_test(test_a_round_that_succeeds_has_registered_its_names),
        IN_CLUSTER(test_the_reconciler_registers_every_kind_of_name),
        IN_CLUSTER(test_an_unused_assignment_lasts_for_one_round),
        cmocka_unit_test(test_strays_get_a_free_name_even_without_undo),
        IN_CLUSTER(test_a_stray_keeps_a_name_that_nobody_else_uses),
        IN_CLUSTER(test_a_partition_at_home_is_no_stray),
        IN_CLUSTER(test_a_new_ticket_is_above_the_floor_of_its_shard),
        IN_CLUSTER(test_an_unfinished_conversion_calls_no_name_missing),
        IN_CLUSTER(test_the_directory_assigns_only_valid_units),
        IN_CLUSTER(test_a_recovered_directory_calls_no_partition_missing),
        IN_CLUSTER(test_new_names_go_to_a_shard_that_can_take_them),
        IN_CLUSTER(test_a_listing_has_what_another_node_has_created),
        IN_CLUSTER(test_a_change_finds_what_another_node_has_created),
        IN_CLUSTER(test_a_restore_takes_the_last_topic_with_entries),
        IN_CLUSTER(test_a_purge_that_succeeds_has_reached_every_owner),
        IN_CLUSTER(test_a_copy_catches_up_with_its_home),
        IN_CLUSTER(test_a_new_copy_is_as_private_as_its_home),
        IN_CLUSTER(test_a_topic_stays_while_a_partition_may_exist),
        IN_CLUSTER(test_only_a_partition_gets_a_shard_of_its_own),
        IN_CLUSTER(test_partitions_are_kept_together_with_other_names),
        IN_CLUSTER(test_a_new_shard_gets_the_changes_of_groups),
        IN_CLUSTER(test_a_setting_makes_a_temporary_group_last),
        IN_CLUSTER(test_a_temporary_group_lacks_only_its_cursor_on_other_shards),
        IN_CLUSTER(test_a_change_that_the_directory_lacks_reaches_no_shard),
        IN_CLUSTER(test_a_group_is_reserved_on_all_shards_or_on_none),
        IN_CLUSTER(test_a_new_coordinator_shuts_the_old_one_out_of_every_shard),
        IN_CLUSTER(test_a_list_of_offsets_is_complete_or_fails),
        IN_CLUSTER(test_reports_and_repairs_admit_an_unavailable_shard),
        IN_CLUSTER(test_handles_and_watches_outlast_the_absence_of_their_shard),
        IN_CLUSTER(test_a_position_loses_its_hints_when_its_shard_moves),
        cmocka_unit_test(test_each_letter_arrives_once),
        cmocka_unit_test(test_old_letters_arrive_once),
        cmocka_unit_test(test_the_search_for_an_old_letter_finds_only_its_copy),
        cmocka_unit_test(test_letters_outlast_a_recovery_of_their_shard),
        IN_CLUSTER(test_a_letter_with_the_headers_of_a_lost_one_arrives),
        IN_CLUSTER(test_letters_go_on_after_a_recovery_of_their_target),
        IN_CLUSTER(test_a_letter_gets_no_more_readers_than_its_job),
        cmocka_unit_test(test_an_old_mode_of_the_target_admits_no_letter),
        IN_CLUSTER(test_a_private_namespace_protects_its_letters),
        IN_CLUSTER(test_letters_follow_a_split_and_no_other_partitions),
        IN_CLUSTER(test_a_redriven_job_creates_no_topic),
        IN_CLUSTER(test_the_courier_knows_every_kind_of_setback),
        cmocka_unit_test(test_a_unique_target_leaves_no_letter_out),
        cmocka_unit_test(test_each_result_arrives_once),
        cmocka_unit_test(test_results_outlast_a_recovery_of_their_shard),
        cmocka_unit_test(test_results_that_begin_like_lost_ones_arrive),
        cmocka_unit_test(test_results_for_a_unique_topic_outlast_a_recovery),
        IN_CLUSTER(test_results_create_no_topic),
        IN_CLUSTER(test_letters_arrive_after_their_transit_topic_was_deleted),
        cmocka_unit_test(test_partitions_wait_for_every_group),
        cmocka_unit_test(test_partitions_wait_for_one_that_seems_missing),
        cmocka_unit_test(test_partitions_wait_for_a_group_in_a_new_one),
        IN_CLUSTER(test_a_new_group_is_not_taken_for_used),
        IN_CLUSTER(test_a_group_stays_new_until_some_shard_has_seen_it),
        cmocka_unit_test(test_a_recovered_shard_gives_no_id_again),
        IN_CLUSTER(test_a_second_recovery_gives_no_id_again),
        IN_CLUSTER(test_a_restored_shard_refuses_retired_tickets),
        IN_CLUSTER(test_restored_revocations_outlast_a_timeout),
        cmocka_unit_test(test_a_restore_lacks_no_partition_of_a_slow_shard),
        cmocka_unit_test(test_a_restore_takes_no_partition_of_an_older_topic),
        cmocka_unit_test(test_a_restore_takes_the_topic_that_was_deleted_last),
        cmocka_unit_test(test_a_restore_fills_no_gap_of_a_newer_topic),
        IN_CLUSTER(test_a_restore_reports_a_taken_place_on_a_slow_shard),
        IN_CLUSTER(test_no_partition_is_unlinked_without_its_home),
        cmocka_unit_test(test_the_repeat_of_a_restore_finishes_its_topic),
        cmocka_unit_test(test_a_topic_that_is_unlinked_in_two_attempts_comes_back_whole),
        cmocka_unit_test(test_a_backup_has_one_moment_of_all_shards),
        IN_CLUSTER(test_a_backup_explains_a_large_point),
        IN_CLUSTER(test_a_backup_needs_every_shard),
        cmocka_unit_test(test_a_failed_backup_holds_no_writes),
        IN_CLUSTER(test_a_backup_fails_if_writes_never_pause),
        IN_CLUSTER(test_a_backup_has_a_shard_that_is_added_meanwhile),
        IN_CLUSTER(test_a_backup_copies_the_last_points),
        IN_CLUSTER(test_a_point_that_lacks_a_change_is_outdated),
        IN_CLUSTER(test_each_restored_name_gets_its_place),
        IN_CLUSTER(test_a_restore_waits_for_an_unavailable_shard),
        IN_CLUSTER(test_two_lost_shards_do_not_wait_for_each_other),
        IN_CLUSTER(test_a_restore_keeps_letters_in_transit),
        cmocka_unit_test(test_an_interrupted_restore_loses_no_topic),
        IN_CLUSTER(test_a_restore_waits_for_a_recovered_directory),
        IN_CLUSTER(test_a_restore_refuses_a_foreign_part),
        IN_CLUSTER(test_a_restore_revives_no_cursor_of_a_deleted_group),
        cmocka_unit_test(test_no_restore_gives_an_id_again),
    };
    if (count > 1)
        cmocka_set_test_filter(arguments[1]);
    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
