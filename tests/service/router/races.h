/* races.h - what the files of the races share. Each race is judged by what its users were told. */
#ifndef WALRUS_TESTS_RACES_H
#define WALRUS_TESTS_RACES_H

#include "lagging_cluster.h"

/* Opens or creates the topic with its parents, and appends one letter. True if that was acknowledged. */
bool put_letter(struct lagging_node *node, const char *name, char letter);

/* The first byte of each entry of the topic, or "" if there is no such topic. Valid until the next call. */
const char *read_letters(struct service *from, const char *name);

/* races_names.c */
void test_two_nodes_create_one_name(void **state);
void test_the_janitor_retires_only_unused_names(void **state);
void test_a_name_moves_to_another_shard(void **state);
void test_a_deleted_topic_keeps_its_shard(void **state);
void test_a_namespace_goes_while_it_gets_a_topic(void **state);
void test_a_partition_comes_while_its_topic_goes(void **state);
void test_the_janitor_spares_new_partitions(void **state);
void test_a_removed_topic_stays_removed(void **state);
void test_a_stray_keeps_its_entries(void **state);
void test_a_recovered_directory_waits_for_the_names(void **state);
void test_a_new_ticket_keeps_the_shard(void **state);
void test_a_deleted_topic_stays_at_its_home(void **state);
void test_a_namespace_gets_partitions_while_it_gets_a_topic(void **state);

/* races_settings.c */
void test_the_janitor_undoes_no_setting(void **state);
void test_the_janitor_revives_no_group(void **state);
void test_the_janitor_keeps_a_group_that_is_created(void **state);
void test_a_late_conversion_undoes_no_setting(void **state);
void test_the_janitor_copies_each_log_setting(void **state);
void test_the_janitor_copies_each_group_setting(void **state);

/* races_letters.c */
void test_each_letter_arrives_once(void **state);
void test_old_letters_arrive_once(void **state);
void test_letters_outlast_a_recovery_of_their_shard(void **state);

/* races_retention.c */
void test_partitions_wait_for_every_group(void **state);
void test_partitions_wait_for_a_group_in_a_new_one(void **state);
void test_a_new_group_is_not_taken_for_used(void **state);

/* races_restores.c */
void test_a_recovered_shard_gives_no_id_again(void **state);
void test_a_restored_shard_refuses_retired_tickets(void **state);
void test_restored_revocations_outlast_a_timeout(void **state);

/* races_backups.c */
void test_a_backup_has_one_moment_of_all_shards(void **state);
void test_a_backup_needs_every_shard(void **state);
void test_a_point_that_lacks_a_change_is_outdated(void **state);

#endif
