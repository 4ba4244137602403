/* What the commands of a chunk do to the state machine. */
#include "rig.h"
#include "network/cluster/machine/digest.h"
#include "network/cluster/machine/rename.h"
#include "service/core/mutation_codec.h"

static const struct holder_id worker = {2005, 1}; /* on the peer */
static const struct holder_id rival = {9, 1};

/* ---- chunks ---- */

static bool is_applied(struct origin origin, uint64_t serial)
{
    struct buffer stream = {0};
    uint64_t before = info_of("a").next_sequence;
    put_mutation(&stream, append_of(1));
    OK(commit_chunk(origin, serial, &stream));
    assert_int_equal(machine->applied_index, rig.index);
    return info_of("a").next_sequence > before;
}

static void only_the_next_chunk_of_the_latest_run_is_applied(void **state)
{
    const struct origin first = {4, 10, 41};
    const struct origin twin = {4, 10, 42};
    const struct origin later = {4, 11, 43};
    const struct {
        struct origin origin;
        uint64_t serial;
        bool is_applied;
    } chunks[] = {{first, 2, false}, {first, 1, true},  {first, 1, false}, {first, 3, false},
                  {twin, 1, false},  {twin, 2, false},  {later, 2, false}, {first, 2, true},
                  {later, 1, true},  {first, 2, false}, {first, 1, false}, {later, 2, true}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(chunks); i++) {
        if (is_applied(chunks[i].origin, chunks[i].serial) != chunks[i].is_applied)
            fail_msg("chunk %zu is judged wrongly", i);
    }
}

static void a_new_run_drops_the_half_command_of_the_earlier_one(void **state)
{
    struct buffer stream = {0};
    (void)state;
    put_mutation(&stream, append_of(2));
    stream.length -= 3;
    OK(commit_of_peer(&stream));
    assert_true(machine->partial_bytes > 0);
    assert_true(is_applied((struct origin){PEER_ID, peer_origin.epoch + 1, 77}, 1));
    assert_int_equal(info_of("a").next_sequence, 1);
    assert_int_equal(machine->partial_bytes, 0);
}

static void an_entry_that_the_state_includes_changes_nothing(void **state)
{
    const uint64_t time_ns = machine->time_ns;
    const uint64_t input_sum = machine->input_sum;
    (void)state;
    rig.index--;
    OK(mutation_of_peer(append_of(1)));
    assert_int_equal(info_of("a").next_sequence, 0);
    assert_int_equal(machine->time_ns, time_ns);
    assert_int_equal(machine->input_sum, input_sum);
}

static void a_node_skips_nothing_that_it_does_not_understand(void **state)
{
    const uint8_t other_version[CHUNK_HEADER_BYTES] = {CHUNK_VERSION_RESUMING + 1};
    const uint64_t applied_index = machine->applied_index;
    (void)state;
    FAILS(WALRUS_E_VERSION, machine_apply(machine, ++rig.index, other_version, sizeof other_version, 0, &error));
    FAILS(WALRUS_E_VERSION, command_of_peer(COMMAND_LEVEL, LEVEL_NEWEST + 1));
    FAILS(WALRUS_E_VERSION, command_of_peer((enum command_type)100, 0));
    assert_int_equal(machine->applied_index, applied_index);
    assert_int_equal(machine->level, LEVEL_NEWEST);
}

static void a_late_upgrade_does_not_lower_the_level(void **state)
{
    (void)state;
    OK(command_of_peer(COMMAND_LEVEL, LEVEL_2));
    assert_int_equal(machine->level, LEVEL_NEWEST);
}

/* ---- time ---- */

static void the_time_goes_back_only_by_a_large_step_from_level_2_on(void **state)
{
    (void)state;
    for (uint64_t level = LEVEL_1; level <= LEVEL_2; level++) {
        rig_found(level);
        uint64_t before_ns = machine->time_ns;
        rig.time_ns = before_ns - TIME_STEP_NS + SECOND_NS;
        OK(command_of_peer(COMMAND_BARRIER, 0));
        assert_int_equal(machine->time_ns, before_ns + 1);
        rig.time_ns = before_ns - TIME_STEP_NS - SECOND_NS;
        OK(command_of_peer(COMMAND_BARRIER, 0));
        assert_int_equal(machine->time_ns, level == LEVEL_1 ? before_ns + 2 : rig.time_ns);
    }
}

static void a_lease_keeps_its_length_when_the_time_goes_back(void **state)
{
    (void)state;
    OK(change(append_of(1)));
    OK(change(open_of(worker)));
    OK(change(open_of(rival)));
    assert_int_equal(take_one(worker, 5000), 1);
    rig.time_ns -= 3600 * SECOND_NS;
    assert_int_equal(take_one(rival, 0), 0);
    rig.time_ns += 4 * SECOND_NS;
    assert_int_equal(take_one(rival, 0), 0);
    rig.time_ns += 2 * SECOND_NS;
    assert_int_equal(take_one(rival, 0), 1);
}

/* ---- backups ---- */

static void the_hold_of_a_backup_always_ends(void **state)
{
    (void)state;
    rig.now_ms = 50000;
    OK(command_of_peer(COMMAND_HOLD, 300));
    assert_int_equal(outbox_held_until_ms(replica->outbox), 50300);
    OK(command_of_peer(COMMAND_HOLD, 0));
    assert_int_equal(outbox_held_until_ms(replica->outbox), 0);
    OK(command_of_peer(COMMAND_HOLD, HOUR_MS));
    assert_in_range(outbox_held_until_ms(replica->outbox), 50001, 60000);
    outbox_stop(replica->outbox);
    assert_int_equal(outbox_held_until_ms(replica->outbox), 0);
}

static enum walrus_code rename_topic(uint64_t id, uint64_t ticket, const char *name, const char *new_name)
{
    struct buffer body = {0};
    rename_encode(&(struct renaming){id, ticket, name, new_name}, &body);
    enum walrus_code code = replicated_command(replica->service, COMMAND_RENAME, body.bytes, body.length, NULL);
    buffer_free(&body);
    return code;
}

static void expire(uint64_t policy_version, struct mutation mutation)
{
    struct buffer body = {0};
    wire_put_number(&body, policy_version);
    (void)mutation_encode(&mutation, buffer_extend(&body, mutation_encoded_size(&mutation)));
    OK(replicated_command(replica->service, COMMAND_EXPIRY, body.bytes, body.length, &error));
    buffer_free(&body);
}

/* A backup repeats its points if the count has changed, and could never end if the leader's upkeep counted. */
static void a_backup_sees_each_change_but_no_upkeep(void **state)
{
    const uint64_t before = machine->mutation_count;
    (void)state;
    OK(change(append_of(2)));
    assert_int_equal(machine->mutation_count, before + 1);
    expire(machine->policy_version, (struct mutation){MUTATION_TOPIC_TRIM, .topic = &rig.topic, .sequence = 1});
    OK(change((struct mutation){.kind = MUTATION_EXPIRE}));
    assert_int_equal(machine->mutation_count, before + 1);
    OK(change((struct mutation){MUTATION_TOPIC_TRIM, .topic = &rig.topic, .sequence = 2}));
    OK(rename_topic(rig.topic.id, 0, "a", "b"));
    assert_int_equal(machine->mutation_count, before + 3);
}

/* ---- renames and deletions ---- */

static void set_undo(bool is_on)
{
    const struct walrus_undo_settings on = {HOUR_MS, MIB};
    const struct walrus_undo_settings off = {0};
    OK(change((struct mutation){MUTATION_UNDO_CONFIGURE, .undo = is_on ? on : off}));
}

/* Nodes of 0.2.4 refuse this append, so all nodes must. */
static void a_change_follows_its_topic_to_another_name_only_from_level_5_on(void **state)
{
    const struct walrus_slice entry = {"x", 1};
    (void)state;
    for (uint64_t level = LEVEL_4; level <= LEVEL_5; level++) {
        rig_found(level);
        set_undo(true);
        struct service_topic topic = create_topic("old");
        OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "old"}));
        OK(change((struct mutation){MUTATION_TOPIC_RESTORE, .name = "old", .other_name = "new"}));
        FAILS(level == LEVEL_4 ? WALRUS_E_DELETED : WALRUS_OK,
              change((struct mutation){MUTATION_APPEND, .topic = &topic, .slices = &entry, .count = 1}));
    }
}

static void a_rename_keeps_the_topic_and_the_undo_settings(void **state)
{
    const struct walrus_undo_settings settings[] = {{0, 0}, {HOUR_MS, 0}, {0, MIB}, {HOUR_MS, MIB}};
    struct walrus_undo_info undo;
    (void)state;
    OK(change(append_of(2)));
    (void)create_topic("taken");
    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        OK(change((struct mutation){MUTATION_UNDO_CONFIGURE, .undo = settings[i]}));
        OK(walrus_undo_info(replica->service->log, &undo, &error));
        const struct walrus_undo_settings before = undo.settings;
        FAILS(WALRUS_E_EXISTS, rename_topic(id_of("a"), 0, "a", "taken"));
        assert_int_equal(info_of("a").next_sequence, 2);
        OK(rename_topic(id_of("a"), 0, "a", "b"));
        assert_int_equal(info_of("b").next_sequence, 2);
        OK(rename_topic(id_of("b"), 0, "b", "a"));
        OK(walrus_undo_info(replica->service->log, &undo, &error));
        assert_memory_equal(&undo.settings, &before, sizeof before);
    }
}

static void a_late_rename_changes_nothing(void **state)
{
    (void)state;
    FAILS(WALRUS_E_DELETED, rename_topic(rig.topic.id + 1, 0, "a", "b"));
    machine->fence.floor = 5;
    FAILS(WALRUS_E_DELETED, rename_topic(rig.topic.id, 4, "a", "b"));
    assert_int_equal(id_of("a"), rig.topic.id);
    OK(rename_topic(rig.topic.id, 5, "a", "b"));
}

static void a_rename_cancels_the_trims_before_it(void **state)
{
    const uint64_t policy_version = machine->policy_version;
    (void)state;
    OK(rename_topic(rig.topic.id, 0, "a", "b"));
    assert_true(machine->policy_version > policy_version);
}

static void one_expiry_does_not_cancel_the_next(void **state)
{
    (void)state;
    set_undo(true);
    OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "a"}));
    const uint64_t policy_version = machine->policy_version;
    expire(policy_version, (struct mutation){MUTATION_TOPIC_PURGE, .id = rig.topic.id});
    assert_int_equal(machine->policy_version, policy_version);
}

static void a_recovered_shard_gives_out_no_id_twice(void **state)
{
    (void)state;
    machine->first_id = 5000;
    assert_true(create_topic("b").id >= 5000);
}

/* ---- the fence ---- */

static void a_shard_takes_settings_only_through_the_directory(void **state)
{
    struct mutation settings[] = {{MUTATION_GROUP_CREATE, .name = "g"},
                                  {MUTATION_SET_ATTRIBUTES, .name = "", .flags = WALRUS_SET_MODE, .has_settings = true,
                                   .settings.attributes.mode = 0700}};
    (void)state;
    machine->fence.floor = 5;
    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        FAILS(WALRUS_E_DELETED, change(settings[i]));
        settings[i].ticket = 1;
        OK(change(settings[i]));
    }
}

static struct mutation creation_of(const char *name, uint64_t ticket)
{
    return (struct mutation){MUTATION_TOPIC_CREATE, .name = name, .flags = WALRUS_CREATE, .ticket = ticket};
}

static void an_old_ticket_serves_only_a_unit_that_the_shard_still_holds(void **state)
{
    (void)state;
    set_undo(true);
    (void)create_topic("gone");
    OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "gone"}));
    OK(change((struct mutation){MUTATION_NAMESPACE_CREATE, .name = "plain"}));
    OK(change((struct mutation){MUTATION_NAMESPACE_CREATE, .name = "parts", .partitions = 2}));
    machine->fence.floor = 5;
    FAILS(WALRUS_E_DELETED, change(creation_of("go", 4)));
    FAILS(WALRUS_E_DELETED, change(creation_of("parts/1", 4)));
    FAILS(WALRUS_E_DELETED, change(creation_of("gone", 0)));
    FAILS(WALRUS_E_DELETED, change((struct mutation){MUTATION_NAMESPACE_CREATE, .name = "new", .ticket = 4}));
    FAILS(WALRUS_E_DELETED,
          change((struct mutation){MUTATION_TOPIC_RESTORE, .name = "gone", .other_name = "new", .ticket = 4}));
    FAILS(WALRUS_E_BUSY, change((struct mutation){MUTATION_RETIRE, .name = "gone", .ticket = 4}));
    OK(change(creation_of("plain/topic", 4)));
    FAILS(WALRUS_E_DELETED,
          change((struct mutation){MUTATION_TOPIC_RENAME, .name = "plain/topic", .other_name = "new", .ticket = 4}));
    OK(change((struct mutation){MUTATION_TOPIC_RENAME, .name = "plain/topic", .other_name = "plain/moved"}));
    OK(change(creation_of("gone", 4)));
    OK(change((struct mutation){MUTATION_RETIRE, .name = "other", .ticket = 2}));
    assert_int_equal(rig.number, 5);
}

/* ---- topic segments ---- */

/* Whether the first segment is known to be sealed by the leader. Otherwise it counts as the founder's. */
static bool knows_sealer(uint64_t topic_id)
{
    struct buffer json = {0};
    segments_describe(&machine->segments, topic_id, SEGMENT_ENTRIES, OWN_ID, &json);
    buffer_append(&json, "", 1);
    bool knows = strstr((const char *)json.bytes, "\"segment_leaders\":{\"1\":3") != NULL;
    buffer_free(&json);
    return knows;
}

static void each_kind_of_append_seals_segments(void **state)
{
    struct service_topic other = create_topic("b");
    struct service_batch_entry batch[SEGMENT_ENTRIES];
    (void)state;
    for (size_t i = 0; i < COUNT_OF(batch); i++)
        batch[i] = (struct service_batch_entry){&other, "x", 1};
    OK(mutation_of_peer((struct mutation){MUTATION_APPEND_TOPICS, .batch = batch, .count = COUNT_OF(batch)}));
    assert_true(knows_sealer(other.id));

    struct mutation once = append_of(SEGMENT_ENTRIES);
    once.has_producer = true;
    once.producer.id = 7;
    OK(change(once));
    assert_int_equal(machine->sealed_by, LEADER_ID);
    OK(change(once));
    assert_int_equal(machine->sealed_by, 0);

    OK(change(open_of(worker)));
    for (uint64_t i = 0; i < SEGMENT_ENTRIES; i++) {
        assert_int_equal(take_one(worker, 0), 1);
        OK(change((struct mutation){MUTATION_DEAD_LETTER, .holder = worker, .other_name = "dead", .sequence = i}));
    }
    assert_true(knows_sealer(id_of("dead")));
}

static void a_topic_keeps_its_segments_while_it_can_be_restored(void **state)
{
    const struct service_topic topics[] = {create_topic("b"), create_topic("c"), create_topic("d")};
    (void)state;
    set_undo(true);
    for (size_t i = 0; i < COUNT_OF(topics); i++) {
        rig.topic = topics[i];
        OK(change(append_of(SEGMENT_ENTRIES)));
    }
    OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "b"}));
    OK(change((struct mutation){MUTATION_TOPIC_UNLINK, .name = "c"}));
    OK(change((struct mutation){MUTATION_TOPIC_DELETE, .name = "d"}));
    assert_true(knows_sealer(topics[0].id) && !knows_sealer(topics[2].id));
    OK(change((struct mutation){MUTATION_TOPIC_PURGE, .name = "b"}));
    assert_true(!knows_sealer(topics[0].id) && knows_sealer(topics[1].id));
    OK(change((struct mutation){MUTATION_TOPIC_PURGE, .id = topics[1].id}));
    assert_false(knows_sealer(topics[1].id));
}

/* ---- digests ---- */

static void the_digest_of_a_log_shows_each_kind_of_change(void **state)
{
    const uint8_t offset[COMMIT_OFFSET_BYTES + 1] = {1, [COMMIT_OFFSET_BYTES] = 't'};
    const struct service_batch_entry commit = {&rig.topic, offset, sizeof offset};
    const struct walrus_topic_settings settings = {.attributes = {0604, 11, 12}, .retention = {WALRUS_RETAIN_ALL}};
    const struct mutation attributes = {MUTATION_SET_ATTRIBUTES, .name = "a", .has_settings = true,
                                        .settings = settings};
    struct mutation changes[] = {
        attributes,
        attributes,
        attributes,
        append_of(4),
        {MUTATION_TOPIC_TRIM, .topic = &rig.topic, .sequence = 1},
        {MUTATION_TOPIC_CONFIGURE, .topic = &rig.topic, .has_settings = true, .settings = settings,
         .flags = WALRUS_SET_RETENTION},
        {MUTATION_TOPIC_SET_RULE, .topic = &rig.topic, .id = TOPIC_RULE_UNIQUE, .sequence = 1000},
        {MUTATION_TOPIC_SET_RULE, .topic = &rig.topic, .id = TOPIC_RULE_UNIQUE, .sequence = 2000},
        {MUTATION_CURSOR_TAKE, .holder = worker, .limits = {.max_bytes = MIB, .max_entries = 2}},
        {MUTATION_ACKNOWLEDGE, .holder = worker, .sequence = 1, .count = 1},
        {MUTATION_DELAY, .holder = worker, .sequence = 2, .count = 1, .delay_ms = 9000},
        {MUTATION_GROUP_CREATE, .name = "g"},
        {MUTATION_GROUP_SET_QUEUE, .name = "g", .has_queue = true, .lease_ms = 100, .other_name = ""},
        {MUTATION_GROUP_SET_BACKOFF, .name = "g", .delay_ms = 100},
        {MUTATION_GROUP_SET_RULE, .name = "g", .id = GROUP_FIRST_TAGGED_RULE, .sequence = 1},
        {MUTATION_NAMESPACE_CREATE, .name = "parts", .partitions = 2},
        {MUTATION_PARTITIONS_GROW, .name = "parts", .partitions = 3},
        {MUTATION_OFFSETS_COMMIT, .name = "kafka", .batch = &commit, .count = 1},
        {MUTATION_FENCE, .topic = &rig.topic, .sequence = 9},
        {MUTATION_TOPIC_UNLINK, .name = "a"},
        {MUTATION_TOPIC_PURGE, .name = "a"},
    };
    uint64_t before = 0;
    uint64_t after = 0;
    (void)state;
    changes[0].flags = WALRUS_SET_MODE;
    changes[1].flags = WALRUS_SET_UID;
    changes[2].flags = WALRUS_SET_GID;
    set_undo(true);
    OK(change(open_of(worker)));
    OK(digest_log(replica->service->log, NULL, &before, &error));
    for (size_t i = 0; i < COUNT_OF(changes); i++, before = after) {
        OK(change(changes[i]));
        OK(digest_log(replica->service->log, NULL, &after, &error));
        if (after == before)
            fail_msg("the digest does not show change %zu: %s", i, mutation_name(changes[i].kind));
    }
}

static uint64_t digest_after_append(const char *payload)
{
    const struct walrus_slice entry = {payload, strlen(payload)};
    rig_found(LEVEL_NEWEST);
    OK(mutation_of_peer((struct mutation){MUTATION_APPEND, .topic = &rig.topic, .slices = &entry, .count = 1}));
    OK(command_of_peer(COMMAND_DIGEST, 0));
    return machine->digests[0].sum;
}

static void a_digest_shows_a_wrong_payload(void **state)
{
    const uint64_t right = digest_after_append("right");
    (void)state;
    assert_int_equal(digest_after_append("right"), right);
    assert_int_not_equal(digest_after_append("wrong"), right);
}

/* Otherwise a node could be outvoted for a digest that all nodes had for a moment. */
static void peers_get_one_digest_for_each_index(void **state)
{
    struct digest digests[DIGESTS_KEPT];
    struct buffer stream = {0};
    (void)state;
    put_command(&stream, COMMAND_DIGEST, NULL, 0);
    put_mutation(&stream, append_of(1));
    put_command(&stream, COMMAND_DIGEST, NULL, 0);
    OK(commit_of_peer(&stream));
    machine_final_digests(machine, digests);
    assert_int_equal(digests[0].index, rig.index);
    assert_true(digests[1].index != digests[0].index || digests[1].sum == digests[0].sum);

    put_command(&stream, COMMAND_DIGEST, NULL, 0);
    put_command(&stream, (enum command_type)100, NULL, 0);
    FAILS(WALRUS_E_VERSION, commit_of_peer(&stream));
    machine_final_digests(machine, digests);
    assert_int_equal(digests[0].index, rig.index - 1);

    OK(rig_replace_state());
    machine_final_digests(machine, digests);
    assert_int_equal(digests[0].index, 0);
}

int run_command_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(only_the_next_chunk_of_the_latest_run_is_applied),
        CASE(a_new_run_drops_the_half_command_of_the_earlier_one),
        CASE(an_entry_that_the_state_includes_changes_nothing),
        CASE(a_node_skips_nothing_that_it_does_not_understand),
        CASE(a_late_upgrade_does_not_lower_the_level),
        CASE(the_time_goes_back_only_by_a_large_step_from_level_2_on),
        CASE(a_lease_keeps_its_length_when_the_time_goes_back),
        CASE(the_hold_of_a_backup_always_ends),
        CASE(a_backup_sees_each_change_but_no_upkeep),
        CASE(a_rename_keeps_the_topic_and_the_undo_settings),
        CASE(a_change_follows_its_topic_to_another_name_only_from_level_5_on),
        CASE(a_late_rename_changes_nothing),
        CASE(a_rename_cancels_the_trims_before_it),
        CASE(one_expiry_does_not_cancel_the_next),
        CASE(a_recovered_shard_gives_out_no_id_twice),
        CASE(a_shard_takes_settings_only_through_the_directory),
        CASE(an_old_ticket_serves_only_a_unit_that_the_shard_still_holds),
        CASE(each_kind_of_append_seals_segments),
        CASE(a_topic_keeps_its_segments_while_it_can_be_restored),
        CASE(the_digest_of_a_log_shows_each_kind_of_change),
        CASE(a_digest_shows_a_wrong_payload),
        CASE(peers_get_one_digest_for_each_index),
    };
    return cmocka_run_group_tests_name("commands", tests, NULL, NULL);
}
