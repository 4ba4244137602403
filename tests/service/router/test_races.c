/* The work that spans shards, interrupted before each of its calls. An argument selects tests by a pattern. */
#include "races.h"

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

int main(int count, char **arguments)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_nodes_create_one_name),
        cmocka_unit_test(test_the_janitor_retires_only_unused_names),
        cmocka_unit_test(test_a_name_moves_to_another_shard),
        cmocka_unit_test(test_a_deleted_topic_keeps_its_shard),
        cmocka_unit_test(test_a_namespace_goes_while_it_gets_a_topic),
        cmocka_unit_test(test_a_partition_comes_while_its_topic_goes),
        cmocka_unit_test(test_the_janitor_spares_new_partitions),
        cmocka_unit_test(test_a_removed_topic_stays_removed),
        cmocka_unit_test(test_a_stray_keeps_its_entries),
        cmocka_unit_test(test_a_recovered_directory_waits_for_the_names),
        cmocka_unit_test_setup_teardown(test_a_new_ticket_keeps_the_shard, lagging_open, lagging_close),
        cmocka_unit_test(test_a_namespace_gets_partitions_while_it_gets_a_topic),
        cmocka_unit_test_setup_teardown(test_a_deleted_topic_stays_at_its_home, lagging_open, lagging_close),
        cmocka_unit_test(test_the_janitor_undoes_no_setting),
        cmocka_unit_test(test_the_janitor_revives_no_group),
        cmocka_unit_test(test_the_janitor_keeps_a_group_that_is_created),
        cmocka_unit_test_setup_teardown(test_a_late_conversion_undoes_no_setting, lagging_open, lagging_close),
        cmocka_unit_test_setup_teardown(test_the_janitor_copies_each_log_setting, lagging_open, lagging_close),
        cmocka_unit_test_setup_teardown(test_the_janitor_copies_each_group_setting, lagging_open, lagging_close),
        cmocka_unit_test(test_each_letter_arrives_once),
        cmocka_unit_test(test_old_letters_arrive_once),
        cmocka_unit_test(test_letters_outlast_a_recovery_of_their_shard),
        cmocka_unit_test(test_partitions_wait_for_every_group),
        cmocka_unit_test(test_partitions_wait_for_a_group_in_a_new_one),
        cmocka_unit_test_setup_teardown(test_a_new_group_is_not_taken_for_used, lagging_open, lagging_close),
        cmocka_unit_test(test_a_recovered_shard_gives_no_id_again),
        cmocka_unit_test_setup_teardown(test_a_restored_shard_refuses_retired_tickets, lagging_open, lagging_close),
        cmocka_unit_test_setup_teardown(test_restored_revocations_outlast_a_timeout, lagging_open, lagging_close),
        cmocka_unit_test(test_a_backup_has_one_moment_of_all_shards),
        cmocka_unit_test_setup_teardown(test_a_backup_needs_every_shard, lagging_open, lagging_close),
        cmocka_unit_test_setup_teardown(test_a_point_that_lacks_a_change_is_outdated, lagging_open, lagging_close),
    };
    if (count > 1)
        cmocka_set_test_filter(arguments[1]);
    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
