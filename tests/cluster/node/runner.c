/* runner.c - the runner's thread with its files: what it opens, serves, deletes and keeps. */
#include "network/cluster/runner/replica_runner.h"

#include "network/cluster/replica/replica_files.h"
#include "network/cluster/runner/own_copies.h"
#include "tests/cluster/node/mock_node.h"

#define SHARD 2
#define WAIT_COUNT 12

static struct mock_copy *const directory = &mock.copies[DIRECTORY_SHARD];
static struct mock_copy *const copy = &mock.copies[SHARD];
static struct layout_shard *const place = &mock.layout.shards[SHARD];

static void begin_empty(const char *wanted)
{
    mock_begin_sharded();
    mock_want(SHARD, wanted);
    OK(own_copies_begin(mock.dir, NULL));
}

static void begin_as_member(const char *wanted)
{
    begin_empty(wanted);
    mock_make_member(SHARD, GROUP_OF(SHARD));
    OK(own_copies_note(mock.dir, SHARD, GROUP_OF(SHARD), NULL));
}

static void begin_as_leader(void)
{
    begin_as_member("123");
    mock_lead(SHARD);
}

static void run_runner(void)
{
    mock_publish_layout();
    mock_forget_steps();
    OK(runner_create(mock.node, SHARD, NULL));
    OK(runner_start(mock.node->runners[SHARD], NULL));
    mock_run_last_thread(WAIT_COUNT);
    assert_false(copy->is_open);
    assert_int_equal(mock.node->replica_count, 0);
}

static uint64_t listed_group(void)
{
    struct own_copy own;
    OK(own_copies_read(mock.dir, SHARD, &own, NULL));
    return own.group_id;
}

/* ---- joining and founding ---- */

static void check_join(void)
{
    assert_int_equal(listed_group(), GROUP_OF(SHARD));
    assert_int_equal(copy->config.order.group_id, GROUP_OF(SHARD));
    assert_true(copy->config.seed_count == 3 && !copy->config.order.founds);
    assert_false(copy->config.is_cancelled(copy->config.context));
    mock_want(SHARD, "23");
    assert_true(copy->config.is_cancelled(copy->config.context));
    mock_want(SHARD, "123");
    mock.node->stopping = true;
    assert_true(copy->config.is_cancelled(copy->config.context));
    mock.node->stopping = false;
}

static void a_copy_is_listed_durably_before_it_joins(void **state)
{
    (void)state;
    begin_empty("123");
    mock_before("open 2", check_join);
    run_runner();
    assert_true(mock_in_order("fsync", "open 2") && mock.node->has_tried_copy[SHARD]);

    begin_empty("123");
    mock_fail("fsync");
    run_runner();
    assert_true(mock_in_order("wait", "open 2") || mock_count("open 2") == 0);
}

static void a_shard_takes_no_recovery_or_retention_from_the_command_line(void **state)
{
    (void)state;
    begin_as_member("123");
    mock.node->config.recover_from = GROUP_OF(SHARD);
    mock.node->config.log.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    mock.node->config.must_join = mock.node->config.lists_self = true;
    run_runner();
    assert_true(copy->config.recover_from == 0 && !copy->config.must_join && !copy->config.lists_self);
    assert_int_equal(copy->config.log.retention.mode, WALRUS_RETAIN_INHERIT);
}

static void check_founder_is_recognizable(void)
{
    struct replica_files files;
    replica_files_examine(mock.dir, SHARD, &files);
    assert_true(files.identity.is_founder && files.was_member && !files.identity.joined);
    assert_true(listed_group() == OWN_COPY_FOUNDING);
}

static void a_new_shard_has_the_rules_of_the_directory(void **state)
{
    struct machine *model = &directory->replica.machine;
    (void)state;
    begin_empty("1");
    *place = (struct layout_shard){.wanted_count = 1, .wanted = {1}};
    model->level = LEVEL_2;
    model->rules.consistency.mode = WALRUS_AT_LEAST_ONCE;
    model->rules.batch_entries_max = 77;
    model->segments.size = 55;
    mock_before("open 2", check_founder_is_recognizable);
    run_runner();
    assert_true(place->group_id == NEW_GROUP && listed_group() == NEW_GROUP);
    assert_true(copy->config.level == LEVEL_2 && copy->config.segment_entries == 55);
    assert_true(copy->config.log.batch_entries_max == 77 && copy->config.log.consistency.mode == WALRUS_AT_LEAST_ONCE);
    assert_true(mock_in_order("update layout", "serve 2"));
}

/* ---- restoring ---- */

static void begin_with_part(void)
{
    begin_empty("23");
    mock_make_folder(SHARD, NULL);
    mock.shards[SHARD].voters = "";
}

static void a_part_serves_only_after_every_step_of_its_restore(void **state)
{
    static const char *const steps[] = {"check part", "update layout", "prepare part", "open 2", "raise floor"};
    (void)state;
    for (size_t i = 0; i <= COUNT_OF(steps); i++) {
        const bool succeeds = i == COUNT_OF(steps);
        begin_with_part();
        mock_fail(succeeds ? NULL : steps[i]);
        run_runner();
        assert_int_equal(mock_count("serve 2"), succeeds);
        assert_int_equal(place->group_id == NEW_GROUP, succeeds);
        assert_true(mock_has_file(".shard-2/log/catalog") && mock_count("skip ids") <= 1);
        /* A part of another shard or cluster must not make this one missing. */
        assert_true(i > 0 || place->group_id == GROUP_OF(SHARD));
    }
    assert_true(!place->awaits_restore && place->backup_id == 0);
}

static void a_part_that_waits_for_its_restore_stays_a_part(void **state)
{
    struct replica_files files;
    (void)state;
    begin_with_part();
    mock_fail("prepare part");
    run_runner();
    replica_files_examine(mock.dir, SHARD, &files);
    assert_true(files.has_log && !files.was_member);
    assert_true(mock_count("prepare part") > 1 && mock_count("prepare empty log") == 0);
}

/* The shard is founded elsewhere, and then lost again. */
static void lose_shard_again(void)
{
    layout_give_up_copies(place);
    mock_publish_layout();
}

static void restore_elsewhere(void)
{
    *place = (struct layout_shard){.group_id = OTHER_GROUP, .takes_names = true};
    mock_publish_layout();
    mock_before("check part", lose_shard_again);
}

static void each_restore_skips_ids_anew(void **state)
{
    (void)state;
    begin_with_part();
    layout_give_up_copies(place);
    mock_fail("prepare part");
    mock_before("wait", restore_elsewhere);
    run_runner();
    assert_int_equal(mock_count("skip ids"), 2);
}

/* ---- serving and leaving ---- */

static void a_copy_serves_only_when_it_answers_every_request(void **state)
{
    static const char *const steps[] = {"offer points 2", "offer retention 2", "serve 2"};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        begin_as_member("123");
        mock_fail(steps[i]);
        run_runner();
        assert_true(mock_count(steps[i]) > 1 && mock_count("attach 2") == 0);
    }
    begin_as_member("123");
    mock_fail("attach 2");
    run_runner();
    assert_true(mock_count("attach 2") > 1 && mock_count("serve 2") == 1);

    begin_as_member("123");
    copy->has_begun = false;
    run_runner();
    assert_int_equal(mock_count("serve 2"), 0);
}

static void move_shard_away(void)
{
    mock_want(SHARD, "23");
}

static void a_copy_is_deleted_only_after_its_consumers_and_its_vote_are_gone(void **state)
{
    static const char *const steps[] = {"hand over 2", "remove 1 from 2"};
    (void)state;
    for (size_t i = 0; i <= COUNT_OF(steps); i++) {
        const bool succeeds = i == COUNT_OF(steps);
        begin_as_leader();
        mock_before("wait", move_shard_away);
        mock_fail(succeeds ? NULL : steps[i]);
        run_runner();
        assert_int_equal(mock_has_file(".shard-2"), !succeeds);
        assert_int_equal(listed_group(), succeeds ? 0 : GROUP_OF(SHARD));
        assert_int_equal(mock_count("remove 1 from 2") > 0, i > 0);
    }
}

static void a_copy_stays_until_the_wanted_ones_are_sound(void **state)
{
    enum { SILENT, IN_DOUBT, UNSOUND, TOO_FEW, NO_LEADER, CASE_COUNT };
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        struct report *report = &copy->replica.reports[3];
        begin_as_member("23");
        report->answers = i != SILENT;
        report->in_doubt = i == IN_DOUBT;
        report->is_sound = i != UNSOUND;
        mock.layout.copies = i == TOO_FEW ? 3 : 2;
        copy->replica.view.leader = i == NO_LEADER ? 0 : 2;
        for (uint64_t id = 2; id <= 3; id++)
            directory->replica.reports[id].answers = false;
        run_runner();
        assert_true(mock_count("remove 1 from 2") == 0 && mock_count("attach 2") == 1);
    }
}

static void fail_replica(void)
{
    copy->config.failed(copy->config.context, &mock.error);
}

static void a_failed_copy_opens_again_with_its_files(void **state)
{
    (void)state;
    begin_as_leader();
    mock_before("wait", fail_replica);
    run_runner();
    assert_true(mock_count("open 2") == 2 && mock_count("attach 2") == 2 && mock_has_file(".shard-2/log/catalog"));
    assert_int_equal(mock_count("node fails"), 0);
    /* The copy may have gone back in time, so the reconciler begins anew. */
    assert_true(mock_count("old ticket 0") == 2 && mock_count("copy settings to 2") == 2);
}

static void a_second_founder_deletes_only_an_empty_copy(void **state)
{
    enum { EMPTY, HAS_TOPIC, HAS_DELETED_TOPIC, TOPICS_UNKNOWN, DELETED_UNKNOWN, CASE_COUNT };
    static const char *const failures[CASE_COUNT] = {
        [TOPICS_UNKNOWN] = "count topics 2", [DELETED_UNKNOWN] = "count deleted 2"};
    (void)state;
    for (unsigned i = 0; i < CASE_COUNT; i++) {
        begin_as_member("23");
        place->group_id = OTHER_GROUP;
        mock_set_members(SHARD, "1");
        copy->replica.identity.is_founder = true;
        copy->topic_count = i == HAS_TOPIC;
        copy->deleted_count = i == HAS_DELETED_TOPIC;
        mock_fail(failures[i]);
        run_runner();
        assert_true(!mock_has_file(".shard-2") && listed_group() == 0 && mock_count("serve 2") == 0);
        assert_int_equal(mock_has_file(".shard-2.0000000000000102/log/catalog"), i != EMPTY);
    }
}

static void a_copy_that_others_may_need_outlasts_an_unknown_group(void **state)
{
    (void)state;
    begin_as_member("23");
    place->group_id = OTHER_GROUP;
    copy->replica.identity.is_founder = true;
    run_runner();
    assert_true(mock_has_file(".shard-2") && mock_count("serve 2") == 0);
}

static void a_stranger_stays_closed_without_a_layout(void **state)
{
    (void)state;
    begin_empty("123");
    mock_make_member(SHARD, OTHER_GROUP);
    mock.layout.shard_count = 1;
    run_runner();
    assert_true(mock_count("open 2") == 0 && mock_has_file(".shard-2"));
    assert_true(mock.node->has_tried_copy[SHARD] && mock.node->awaits_layout[SHARD]);
}

/* ---- a cluster without shards ---- */

static void remove_from_first_shard(void)
{
    const struct cluster_config *config = &mock.copies[FIRST_SHARD].config;
    config->failed(config->context, NULL);
}

static void open_first_shard(void)
{
    mock_begin();
    OK(runner_create(mock.node, FIRST_SHARD, NULL));
    OK(runner_open_first(mock.node->runners[FIRST_SHARD], NULL));
    OK(runner_start(mock.node->runners[FIRST_SHARD], NULL));
}

static void a_node_without_shards_ends_with_its_replica(void **state)
{
    const struct cluster_config *config = &mock.copies[FIRST_SHARD].config;
    (void)state;
    open_first_shard();
    remove_from_first_shard();
    assert_int_equal(mock_count("node leaves"), 1);
    mock.node->has_directory = true;
    config->failed(config->context, &mock.error);
    assert_int_equal(mock_count("node fails"), 1);
}

/* The first shard may only have moved away, in a conversion that this node has missed. */
static void a_converting_node_waits_for_its_mark_before_it_stops(void **state)
{
    (void)state;
    open_first_shard();
    mock.node->has_directory = true;
    remove_from_first_shard();
    mock_run_last_thread(WAIT_COUNT);
    assert_int_equal(mock_count("node leaves"), 0);

    open_first_shard();
    mock.node->has_directory = true;
    remove_from_first_shard();
    mock_run_last_thread(100);
    assert_true(mock_count("node leaves") > 0 && mock_count("close 1") == 0);
}

/* ---- the leader's duties ---- */

static void change_setting(void)
{
    directory->replica.machine.policy_version++;
}

static void change_setting_twice(void)
{
    change_setting();
    mock_before("copy settings to 2", change_setting);
}

static void each_change_of_a_setting_reaches_the_shard(void **state)
{
    (void)state;
    begin_as_leader();
    mock_before("wait", change_setting_twice);
    run_runner();
    assert_true(mock_count("copy settings to 2") == 3 && mock_count("check names") == 1);
    assert_true(mock_count("send letters") > 1 && mock_count("tend retention") > 1);
}

static void end_failure(void)
{
    mock_fail(NULL);
}

static void fail_once(const char *step)
{
    mock_fail(step);
    mock_before("wait", end_failure);
}

static void change_setting_and_fail(void)
{
    change_setting();
    fail_once("copy settings to 2");
}

static void a_duty_that_fails_is_repeated_soon(void **state)
{
    (void)state;
    begin_as_leader();
    mock_before("wait", change_setting_and_fail);
    run_runner();
    assert_int_equal(mock_count("copy settings to 2"), 3);

    begin_as_leader();
    fail_once("check names");
    run_runner();
    assert_int_equal(mock_count("check names"), 2);

    begin_as_leader();
    place->takes_names = false;
    fail_once("copy settings to 2");
    run_runner();
    assert_true(mock_in_order("wait", "check names") && mock_in_order("wait", "update layout") && place->takes_names);
}

static void recover_directory(void)
{
    directory->replica.recovery.generation_id = 7;
}

static void recover_shard(void)
{
    copy->replica.recovery.generation_id = 7;
}

static void the_names_are_compared_at_once_after_a_recovery(void **state)
{
    (void)state;
    for (int is_of_shard = 0; is_of_shard <= 1; is_of_shard++) {
        begin_as_leader();
        mock_before("wait", is_of_shard ? recover_shard : recover_directory);
        run_runner();
        assert_true(mock_count("check names") == 2 && mock_count("create registered/2-0000000000000007") == 1);
        assert_int_equal(mock_count("skip ids"), is_of_shard);
    }
}

static void no_shard_follows_a_stalled_or_unfinished_directory(void **state)
{
    (void)state;
    begin_as_leader();
    directory->is_stalled = true;
    run_runner();
    assert_int_equal(mock_count("copy settings to 2") + mock_count("check names"), 0);

    begin_as_leader();
    mock.layout.is_ready = false;
    mock_fail("convert names");
    run_runner();
    assert_int_equal(mock_count("copy settings to 2") + mock_count("send letters"), 0);
}

static void the_directory_asks_its_nodes_before_it_follows_a_shard_to_a_level(void **state)
{
    (void)state;
    begin_as_leader();
    directory->replica.machine.level = LEVEL_2;
    run_runner();
    assert_true(mock_count("upgrade 0") > 0 && mock_count("commit level 0") + mock_count("commit level 2") == 0);

    begin_as_leader();
    directory->replica.machine.level = LEVEL_2 + 1;
    copy->replica.machine.level = LEVEL_2;
    run_runner();
    assert_true(copy->replica.machine.level == LEVEL_2 + 1 && mock_count("upgrade 0") == 0);
}

static void a_silent_member_gets_the_address_that_the_directory_has(void **state)
{
    struct member *member = &copy->replica.view.members[2];
    (void)state;
    for (int is_silent = 0; is_silent <= 1; is_silent++) {
        begin_as_leader();
        member->address[0] = 'x';
        member->silent_ms = is_silent ? 10000 : 100;
        run_runner();
        assert_int_equal(mock_count("move 3 to node3:1") > 0, is_silent);
    }
}

/* ---- the list of own copies ---- */

static void the_list_counts_as_stored_only_after_a_sync(void **state)
{
    (void)state;
    mock_begin_sharded();
    mock_make_member(SHARD, OTHER_GROUP);
    mock_fail("fsync");
    for (unsigned attempt = 0; attempt < 2; attempt++)
        FAILS(own_copies_begin(mock.dir, NULL));
    for (unsigned attempt = 0; attempt < 2; attempt++)
        FAILS(own_copies_note(mock.dir, SHARD, GROUP_OF(SHARD), NULL));

    mock_fail(NULL);
    OK(own_copies_note(mock.dir, SHARD, GROUP_OF(SHARD), NULL));
    OK(own_copies_begin(mock.dir, NULL));
    assert_int_equal(listed_group(), GROUP_OF(SHARD));
}

int run_runner_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_copy_is_listed_durably_before_it_joins),
        cmocka_unit_test(a_shard_takes_no_recovery_or_retention_from_the_command_line),
        cmocka_unit_test(a_new_shard_has_the_rules_of_the_directory),
        cmocka_unit_test(a_part_serves_only_after_every_step_of_its_restore),
        cmocka_unit_test(a_part_that_waits_for_its_restore_stays_a_part),
        cmocka_unit_test(each_restore_skips_ids_anew),
        cmocka_unit_test(a_copy_serves_only_when_it_answers_every_request),
        cmocka_unit_test(a_copy_is_deleted_only_after_its_consumers_and_its_vote_are_gone),
        cmocka_unit_test(a_copy_stays_until_the_wanted_ones_are_sound),
        cmocka_unit_test(a_failed_copy_opens_again_with_its_files),
        cmocka_unit_test(a_second_founder_deletes_only_an_empty_copy),
        cmocka_unit_test(a_copy_that_others_may_need_outlasts_an_unknown_group),
        cmocka_unit_test(a_stranger_stays_closed_without_a_layout),
        cmocka_unit_test(a_node_without_shards_ends_with_its_replica),
        cmocka_unit_test(a_converting_node_waits_for_its_mark_before_it_stops),
        cmocka_unit_test(each_change_of_a_setting_reaches_the_shard),
        cmocka_unit_test(a_duty_that_fails_is_repeated_soon),
        cmocka_unit_test(the_names_are_compared_at_once_after_a_recovery),
        cmocka_unit_test(no_shard_follows_a_stalled_or_unfinished_directory),
        cmocka_unit_test(the_directory_asks_its_nodes_before_it_follows_a_shard_to_a_level),
        cmocka_unit_test(a_silent_member_gets_the_address_that_the_directory_has),
        cmocka_unit_test(the_list_counts_as_stored_only_after_a_sync),
    };
    return cmocka_run_group_tests_name("runner", tests, NULL, mock_end);
}
