/* races.h - what the files of the races share. Each race is judged by what its users were told. */
#ifndef WALRUS_TESTS_RACES_H
#define WALRUS_TESTS_RACES_H

#include "lagging_cluster.h"

/* Opens or creates the topic with its parents, and appends one letter. True if that was acknowledged. */
bool put_letter(struct lagging_node *node, const char *name, char letter);

/* These create a name in one log, whatever the directory says. The topic gets one entry. */
void plant_topic(struct service *log, const char *name, char letter);
void plant_namespace(struct service *log, const char *name, uint32_t partitions);

/* Deletes the topic so that it can be restored for a day. It may be a single partition. */
void unlink_topic(struct service *where, const char *name);

/* These use the directory of `far`. A unit without an assignment has the shard 0. */
void assign_unit(const char *unit, uint64_t shard);
uint64_t assigned_shard(const char *unit);

bool has_name(struct service *where, const char *name);

/* The rival of a race that has only failures. */
void do_nothing(struct lagging_node *node);

/* The first byte of each entry of the topic, or "" if there is no such topic. Valid until the next call. */
const char *read_letters(struct service *from, const char *name);

/* races_names.c */
void test_two_nodes_create_one_name(void **state);
void test_the_reconciler_retires_only_unused_names(void **state);
void test_a_name_moves_to_another_shard(void **state);
void test_a_deleted_topic_keeps_its_shard(void **state);
void test_a_namespace_goes_while_it_gets_a_topic(void **state);
void test_a_partition_comes_while_its_topic_goes(void **state);
void test_the_reconciler_spares_new_partitions(void **state);
void test_a_removed_topic_stays_removed(void **state);
void test_a_stray_keeps_its_entries(void **state);
void test_a_recovered_directory_waits_for_the_names(void **state);
void test_a_new_ticket_keeps_the_shard(void **state);
void test_a_namespace_gets_partitions_while_it_gets_a_topic(void **state);
void test_a_deleted_topic_stays_at_its_home(void **state);

/* races_settings.c */
void test_the_reconciler_undoes_no_setting(void **state);
void test_the_reconciler_revives_no_group(void **state);
void test_the_reconciler_keeps_a_group_that_is_created(void **state);
void test_a_late_conversion_undoes_no_setting(void **state);
void test_a_recovered_shard_gives_the_directory_only_what_it_lacks(void **state);
void test_the_reconciler_copies_each_log_setting(void **state);
void test_the_reconciler_copies_each_group_setting(void **state);

/* races_directory.c */
void test_a_round_that_succeeds_has_registered_its_names(void **state);
void test_the_reconciler_registers_every_kind_of_name(void **state);
void test_an_unused_assignment_lasts_for_one_round(void **state);
void test_strays_get_a_free_name_even_without_undo(void **state);
void test_a_stray_keeps_a_name_that_nobody_else_uses(void **state);
void test_a_partition_at_home_is_no_stray(void **state);
void test_a_new_ticket_is_above_the_floor_of_its_shard(void **state);
void test_an_unfinished_conversion_calls_no_name_missing(void **state);
void test_the_directory_assigns_only_valid_units(void **state);
void test_a_recovered_directory_calls_no_partition_missing(void **state);
void test_new_names_go_to_a_shard_that_can_take_them(void **state);

/* races_routing.c */
void test_a_listing_has_what_another_node_has_created(void **state);
void test_a_change_finds_what_another_node_has_created(void **state);
void test_a_restore_takes_the_last_topic_with_entries(void **state);
void test_a_purge_that_succeeds_has_reached_every_owner(void **state);
void test_a_copy_catches_up_with_its_home(void **state);
void test_a_new_copy_is_as_private_as_its_home(void **state);
void test_a_topic_stays_while_a_partition_may_exist(void **state);
void test_only_a_partition_gets_a_shard_of_its_own(void **state);
void test_partitions_are_kept_together_with_other_names(void **state);
void test_a_new_shard_gets_the_changes_of_groups(void **state);
void test_a_setting_makes_a_temporary_group_last(void **state);
void test_a_temporary_group_lacks_only_its_cursor_on_other_shards(void **state);
void test_a_change_that_the_directory_lacks_reaches_no_shard(void **state);
void test_a_group_is_reserved_on_all_shards_or_on_none(void **state);
void test_a_new_coordinator_shuts_the_old_one_out_of_every_shard(void **state);
void test_a_list_of_offsets_is_complete_or_fails(void **state);
void test_reports_and_repairs_admit_an_unavailable_shard(void **state);
void test_handles_and_watches_outlast_the_absence_of_their_shard(void **state);
void test_a_position_loses_its_hints_when_its_shard_moves(void **state);

/* races_letters.c */
void test_each_letter_arrives_once(void **state);
void test_old_letters_arrive_once(void **state);
void test_the_search_for_an_old_letter_finds_only_its_copy(void **state);
void test_letters_outlast_a_recovery_of_their_shard(void **state);
void test_a_letter_with_the_headers_of_a_lost_one_arrives(void **state);
void test_letters_go_on_after_a_recovery_of_their_target(void **state);
void test_a_letter_gets_no_more_readers_than_its_job(void **state);
void test_an_old_mode_of_the_target_admits_no_letter(void **state);
void test_a_private_namespace_protects_its_letters(void **state);
void test_letters_follow_a_split_and_no_other_partitions(void **state);
void test_a_redriven_job_creates_no_topic(void **state);
void test_the_courier_knows_every_kind_of_setback(void **state);
void test_a_unique_target_leaves_no_letter_out(void **state);
void test_letters_arrive_after_their_transit_topic_was_deleted(void **state);

/* races_results.c */
void test_each_result_arrives_once(void **state);
void test_results_outlast_a_recovery_of_their_shard(void **state);
void test_results_that_begin_like_lost_ones_arrive(void **state);
void test_results_for_a_unique_topic_outlast_a_recovery(void **state);
void test_results_create_no_topic(void **state);

/* races_retention.c */
void test_partitions_wait_for_every_group(void **state);
void test_partitions_wait_for_one_that_seems_missing(void **state);
void test_partitions_wait_for_a_group_in_a_new_one(void **state);
void test_a_new_group_is_not_taken_for_used(void **state);
void test_a_group_stays_new_until_some_shard_has_seen_it(void **state);

/* races_restores.c */
void test_a_recovered_shard_gives_no_id_again(void **state);
void test_a_second_recovery_gives_no_id_again(void **state);
void test_a_restored_shard_refuses_retired_tickets(void **state);
void test_restored_revocations_outlast_a_timeout(void **state);

/* races_partitions.c */
void test_a_restore_lacks_no_partition_of_a_slow_shard(void **state);
void test_a_restore_takes_no_partition_of_an_older_topic(void **state);
void test_a_restore_takes_the_topic_that_was_deleted_last(void **state);
void test_a_restore_fills_no_gap_of_a_newer_topic(void **state);
void test_a_restore_reports_a_taken_place_on_a_slow_shard(void **state);
void test_no_partition_is_unlinked_without_its_home(void **state);
void test_the_repeat_of_a_restore_finishes_its_topic(void **state);
void test_a_topic_that_is_unlinked_in_two_attempts_comes_back_whole(void **state);

/* races_backups.c */
void test_a_backup_has_one_moment_of_all_shards(void **state);
void test_a_backup_explains_a_large_point(void **state);
void test_a_backup_needs_every_shard(void **state);
void test_a_failed_backup_holds_no_writes(void **state);
void test_a_backup_fails_if_writes_never_pause(void **state);
void test_a_backup_has_a_shard_that_is_added_meanwhile(void **state);
void test_a_backup_copies_the_last_points(void **state);
void test_a_point_that_lacks_a_change_is_outdated(void **state);

/* races_backup_parts.c */
void test_each_restored_name_gets_its_place(void **state);
void test_a_restore_waits_for_an_unavailable_shard(void **state);
void test_two_lost_shards_do_not_wait_for_each_other(void **state);
void test_a_restore_keeps_letters_in_transit(void **state);
void test_an_interrupted_restore_loses_no_topic(void **state);
void test_a_restore_waits_for_a_recovered_directory(void **state);
void test_a_restore_refuses_a_foreign_part(void **state);
void test_a_restore_revives_no_cursor_of_a_deleted_group(void **state);
void test_no_restore_gives_an_id_again(void **state);

#endif
