/* test_undo.c - consumed entries and unlinked topics are kept while there is room, and freed oldest first. */
#include <walrus/walrus_inspect.h>
#include <walrus/walrus_repair.h>

#include "store/retain/undo.h"
#include "undoing.h"

#define MIB (UINT64_C(1) << 20)
#define BLOCK UINT64_C(4096)

static void time_alone_frees_no_consumed_entry(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_topic *topic = filled_topic(temp, "t", 30);
    consume_to(topic, 30);
    look_after_hours(temp, 0);
    assert_keyed(topic, 0, 30);
    assert_int_equal(undo_of(temp).consumed_bytes, 9 * BLOCK);

    topic = reopen_topic(temp, topic, "t");
    assert_int_equal(undo_of(temp).consumed_bytes, 9 * BLOCK);
    consume_to(topic, 6); /* a rewind makes the rest unconsumed again */
    set_undo(temp, HOUR_MS, 1);
    look_after_hours(temp, 1000);
    assert_keyed(topic, 0, 30);
    assert_int_equal(undo_of(temp).consumed_bytes, 2 * BLOCK);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void the_janitor_expires_unlinked_topics_by_itself(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_topic *topic = filled_topic(temp, "t", 30);
    walrus_topic_close(filled_topic(temp, "gone", 3));
    consume_to(topic, 30);
    assert_true(unlink_topic(temp, "gone"));
    set_undo(temp, 150, MIB);
    EVENTUALLY(undo_of(temp).deleted_topics == 0);
    assert_keyed(topic, 0, 30);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void an_explicit_retention_or_trim_keeps_nothing(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_topic *topic = filled_topic(temp, "t", 30);
    consume_to(topic, 30);
    OK(walrus_topic_trim(topic, 6, &failure));
    assert_int_equal(info_of(topic).block_count, 8);
    walrus_topic_close(topic);

    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    reopen(temp);
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    reopen(temp);
    assert_false(undo_of(temp).default_retention);
    topic = line_topic(temp, "t");
    EVENTUALLY(info_of(topic).first_sequence == 27);

    OK(walrus_log_configure(temp->log, NULL, &(struct walrus_retention){WALRUS_RETAIN_DEFAULT, 0}, &failure));
    topic = reopen_topic(temp, topic, "t");
    assert_true(undo_of(temp).default_retention);
    append_keyed(topic, ENTRY_BYTES, 9);
    consume_to(topic, 39);
    look_after_hours(temp, 0);
    assert_int_equal(info_of(topic).first_sequence, 27);

    struct walrus_topic_settings all = {.retention.mode = WALRUS_RETAIN_ALL};
    OK(walrus_topic_configure(topic, &all, WALRUS_SET_RETENTION, &failure));
    look_after_hours(temp, 2);
    assert_int_equal(info_of(topic).first_sequence, 27);
    assert_int_equal(undo_of(temp).consumed_bytes, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void deleted_topics_are_limited_in_number(void **state)
{
    ONLY_IF(((struct temp_log *)*state)->disk, "a real disk takes too long for so many syncs");
    struct temp_log *temp = undo_log(state, 2048 * MIB);
    struct walrus_topic *consumed = filled_topic(temp, "consumed", 30);
    consume_to(consumed, 30);
    look_after_hours(temp, 0);
    churn_topics(temp, DELETED_TOPICS_DEFAULT + 1);
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, DELETED_TOPICS_DEFAULT + 1);

    set_undo(temp, HOUR_MS, WALRUS_UNDO_BYTES_DEFAULT);
    look_after_hours(temp, 0);
    assert_oldest_were_purged(temp, DELETED_TOPICS_DEFAULT + 1);
    assert_keyed(consumed, 0, 30); /* older, but no burden on memory */
    walrus_topic_close(consumed);
    temp_log_close(temp);
}

static void a_topic_returns_with_settings_and_cursors(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_node node;
    OK(walrus_namespace_create(temp->log, "dir", &(struct walrus_attributes){0750, 5, 6}, &failure));
    struct walrus_topic *topic = open_topic(temp, "dir/t", WALRUS_FRAMING_NUL, WALRUS_SYNC_EVERY);
    append_keyed(topic, ENTRY_BYTES, 10);
    consume_to(topic, 4);
    assert_true(unlink_topic(temp, "dir/t"));
    FAILS(WALRUS_E_DELETED, walrus_append(topic, "x", 1, 0, NULL, &failure));
    walrus_topic_close(topic);
    walrus_topic_close(line_topic(temp, "dir/t")); /* an empty successor must not hide it */
    assert_true(unlink_topic(temp, "dir/t"));
    OK(walrus_namespace_remove(temp->log, "dir", &failure));
    reopen(temp);
    FAILS(WALRUS_E_NOT_FOUND, walrus_lookup(temp->log, "dir", &node, &failure));

    OK(walrus_topic_restore(temp->log, "dir/t", 0, NULL, &failure));
    FAILS(WALRUS_E_EXISTS, walrus_topic_restore(temp->log, "dir/t", 0, NULL, &failure));
    reopen(temp);
    OK(walrus_lookup(temp->log, "dir", &node, &failure));
    assert_memory_equal(&node.attributes, (&(struct walrus_attributes){0750, 5, 6}), sizeof(node.attributes));
    topic = line_topic(temp, "dir/t");
    assert_keyed(topic, 0, 10);
    assert_int_equal(info_of(topic).settings.framing, WALRUS_FRAMING_NUL);
    assert_int_equal(info_of(topic).settings.sync.interval_ms, 50);
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    assert_int_equal(cursor_position(cursor), 4);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static uint32_t catalog_features(const struct temp_log *temp)
{
    uint8_t features;
    file_read(temp, "catalog", &features, 1, 16);
    return features;
}

static void restore_as_and_purge(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    uint64_t purged = 0;
    struct walrus_topic *topic = filled_topic(temp, "t", 10);
    assert_int_equal(catalog_features(temp), FORMAT_INCOMPATIBLE);
    assert_true(unlink_topic(temp, "t"));
    assert_true(catalog_features(temp) & FORMAT_UNLINKED);
    walrus_topic_close(filled_topic(temp, "t", 2));
    OK(walrus_topic_restore(temp->log, NULL, info_of(topic).id, "a/much/longer/name", &failure));
    assert_string_equal(walrus_topic_name(topic), "a/much/longer/name");
    append_keyed(topic, ENTRY_BYTES, 10);
    walrus_topic_close(topic);

    assert_true(unlink_topic(temp, "t"));
    OK(walrus_topic_purge(temp->log, "t", 0, &purged, &failure));
    assert_int_equal(purged, 1);
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_purge(temp->log, "t", 0, NULL, &failure));
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_restore(temp->log, "t", 0, NULL, &failure));
    run_janitor(temp); /* it may still hold the purged topic */
    assert_int_equal(log_info_of(temp).block_count, 7);
    add_obsolete_records(temp);
    reopen(temp);
    assert_int_equal(catalog_features(temp), FORMAT_INCOMPATIBLE);
    reopen(temp);
    assert_int_equal(undo_of(temp).settings.time_ms, HOUR_MS);
    topic = line_topic(temp, "a/much/longer/name");
    assert_keyed(topic, 0, 20);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* An open for writing would rewrite the catalog. This log is too small to have a ballast. */
static void a_reader_becomes_a_writer_on_a_full_disk_after_a_purge(void **state)
{
    NEEDS_FAULTS((struct temp_log *)*state);
    struct temp_log *temp = undo_log(state, MIB);
    walrus_topic_close(filled_topic(temp, "t", 10));
    walrus_topic_close(filled_topic(temp, "gone", 1));
    assert_true(unlink_topic(temp, "gone"));
    OK(walrus_topic_purge(temp->log, "gone", 0, NULL, &failure));
    add_obsolete_records(temp);
    temp_log_close(temp);

    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    temp_limit_disk(temp, 1);
    OK(walrus_topic_trim(topic, 5, &failure));
    temp_limit_disk(temp, 0);
    walrus_topic_close(topic);

    temp->options.access = WALRUS_READ_WRITE;
    reopen(temp);
    assert_int_equal(catalog_features(temp), FORMAT_INCOMPATIBLE);
    topic = line_topic(temp, "t");
    assert_keyed(topic, 5, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Appends and consumes 900 entries on a disk that has room for fewer than 400. */
static struct walrus_topic *overfill_with_undo(void **state)
{
    temp_limit_disk(*state, MIB / 2);
    struct temp_log *temp = undo_log(state, 100 * MIB);
    walrus_topic_close(filled_topic(temp, "old", 60));
    assert_true(unlink_topic(temp, "old"));
    struct walrus_topic *topic = line_topic(temp, "t");
    for (uint64_t end = 30; end <= 900; end += 30) {
        append_keyed(topic, ENTRY_BYTES, 27);
        OK(append_even_batch(topic, ENTRY_BYTES, 3));
        consume_to(topic, end);
    }
    assert_int_equal(undo_of(temp).deleted_topics, 1); /* finished jobs have made all the room */
    return topic;
}

/* The janitor's thread would free more whenever it happens to see the disk full. */
static void an_append_takes_little_more_than_it_needs(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    struct walrus_topic *topic = overfill_with_undo(state);
    assert_in_range(info_of(topic).first_sequence, 500, 750);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_janitor_that_first_looks_at_a_full_disk_spares_a_deleted_topic(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    struct walrus_topic *topic = overfill_with_undo(state);
    temp_limit_disk(temp, 1);
    run_janitor(temp);
    temp_limit_disk(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_full_disk_takes_what_undo_keeps(void **state)
{
    static const char data[ENTRY_BYTES];
    struct temp_log *temp = *state;
    struct walrus_topic *topic = overfill_with_undo(state);
    enum walrus_code code;
    while ((code = walrus_append(topic, data, sizeof(data), 0, NULL, NULL)) != WALRUS_E_NO_SPACE)
        assert_int_equal(code, WALRUS_OK);
    assert_int_equal(undo_of(temp).consumed_bytes + undo_of(temp).deleted_topics, 0);
    assert_in_range(info_of(topic).first_sequence, 900 - BLOCK_ENTRIES, 900);
    walrus_topic_close(topic);
    (void)unlink_topic(temp, "t");
    walrus_topic_close(filled_topic(temp, "next", 200));
    temp_log_close(temp);
}

/* The entries are in undo before the disk fills. test_room_after_consuming.c has the opposite order. */
static void the_janitor_makes_room_for_an_append_that_cannot_wait(void **state)
{
    static const char data[ENTRY_BYTES];
    temp_limit_disk(*state, MIB / 2);
    struct temp_log *temp = undo_log(state, 100 * MIB);
    struct walrus_topic *topic = filled_topic(temp, "t", 90);
    consume_to(topic, 90);
    run_janitor(temp);
    assert_int_equal(undo_of(temp).consumed_bytes, 29 * BLOCK);
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK)
        EVENTUALLY((code = walrus_append(topic, data, sizeof(data), WALRUS_NONBLOCK, NULL, NULL)) !=
                   WALRUS_E_WOULD_BLOCK);
    assert_int_equal(code, WALRUS_E_NO_SPACE);
    assert_int_equal(undo_of(temp).consumed_bytes, 0);
    assert_in_range(info_of(topic).first_sequence, 90 - BLOCK_ENTRIES, 90);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void nothing_is_kept_while_room_is_made_on_a_full_disk(void **state)
{
    static const char data[ENTRY_BYTES];
    temp_limit_disk(*state, MIB);
    struct temp_log *temp = undo_log(state, 100 * MIB);
    struct walrus_topic *topic = filled_topic(temp, "consumed", 60), *filler = line_topic(temp, "filler");
    walrus_topic_close(filled_topic(temp, "first", 60));
    walrus_topic_close(filled_topic(temp, "second", 60));
    walrus_topic_close(line_topic(temp, "earlier"));
    assert_true(unlink_topic(temp, "earlier")); /* the catalog needs no rewrite for the next one */
    while (walrus_append(filler, data, sizeof(data), 0, NULL, NULL) == WALRUS_OK)
        ;
    assert_false(unlink_topic(temp, "first"));
    EVENTUALLY(log_info_of(temp).freed_blocks >= 20);
    assert_false(unlink_topic(temp, "second"));
    consume_to(topic, 60);
    look_after_hours(temp, 0);
    assert_int_equal(info_of(topic).first_sequence, 60 - BLOCK_ENTRIES);
    walrus_topic_close(topic);
    walrus_topic_close(filler);
    temp_log_close(temp);
}

/* A busy queue keeps a small disk full. */
static void consumed_entries_make_room_for_a_deleted_topic(void **state)
{
    static const char data[ENTRY_BYTES];
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_limit_disk(temp, MIB);
    (void)undo_log(state, 100 * MIB);
    struct walrus_topic *queue = filled_topic(temp, "queue", 120);
    walrus_topic_close(filled_topic(temp, "mistyped", 9));
    consume_to(queue, 120);
    look_after_hours(temp, 0);
    while (!undo_disk_is_tight(temp->log))
        OK(walrus_append(queue, data, sizeof(data), 0, NULL, &failure));
    while (info_of(queue).first_sequence == 0)
        OK(walrus_append(queue, data, sizeof(data), 0, NULL, &failure));
    assert_true(undo_disk_is_tight(temp->log));
    assert_true(unlink_topic(temp, "mistyped"));
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).deleted_topics, 1);
    walrus_topic_close(queue);
    temp_log_close(temp);
}

/* A refused append may be the first to find the blocks consumed, and takes only what it needs. */
static void a_full_disk_frees_what_undo_has_gained_between_two_rounds(void **state)
{
    static const char data[ENTRY_BYTES];
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_limit_disk(temp, MIB);
    (void)undo_log(state, 100 * MIB);
    struct walrus_topic *topic = filled_topic(temp, "consumed", 60), *filler = line_topic(temp, "filler");
    while (walrus_append(filler, data, sizeof(data), 0, NULL, NULL) == WALRUS_OK)
        ;
    consume_to(topic, 60);
    janitor_free_now(&temp->log->janitor, &(struct janitor_errand){0});
    assert_true(undo_of(temp).consumed_bytes > 0);
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).consumed_bytes, 0);
    walrus_topic_close(topic);
    walrus_topic_close(filler);
    temp_log_close(temp);
}

static void a_name_restores_the_newest_topic_that_had_entries(void **state)
{
    static const size_t counts[] = {3, 0, 5, 4, 0}, restored[] = {4, 5, 3, 0, 0};
    struct temp_log *temp = undo_log(state, MIB);
    uint64_t ids[5];
    for (int reopens = 0; reopens < 2; reopens++) {
        for (size_t i = 0; i < 5; i++) {
            struct walrus_topic *topic = filled_topic(temp, "t", counts[i]);
            ids[i] = info_of(topic).id;
            walrus_topic_close(topic);
            assert_true(unlink_topic(temp, "t"));
        }
        /* The order of the deletions counts, not that of the ids. */
        OK(walrus_topic_restore(temp->log, NULL, ids[3], NULL, &failure));
        assert_true(unlink_topic(temp, "t"));
        OK(walrus_topic_restore(temp->log, NULL, ids[1], NULL, &failure));
        assert_true(unlink_topic(temp, "t"));
        if (reopens)
            reopen(temp);
        for (size_t i = 0; i < 5; i++) {
            OK(walrus_topic_restore(temp->log, "t", 0, NULL, &failure));
            struct walrus_topic *topic = line_topic(temp, "t");
            assert_int_equal(info_of(topic).next_sequence, restored[i]);
            if (i >= 3)
                assert_int_equal(info_of(topic).id, ids[i == 3 ? 1 : 4]);
            walrus_topic_close(topic);
            OK(walrus_topic_delete(temp->log, "t", &failure));
        }
    }
    temp_log_close(temp);
}

static void a_quota_takes_only_from_its_own_topic(void **state)
{
    static const char data[ENTRY_BYTES];
    ((struct temp_log *)*state)->options.topic_bytes_max = 16 * BLOCK;
    struct temp_log *temp = undo_log(state, MIB);
    walrus_topic_close(filled_topic(temp, "old", 6));
    assert_true(unlink_topic(temp, "old"));
    struct walrus_topic *topic = line_topic(temp, "t");
    for (uint64_t end = 20; end <= 200; end += 20) {
        append_keyed(topic, ENTRY_BYTES, 20);
        consume_to(topic, end);
    }
    assert_in_range(info_of(topic).block_count, 15, 17);
    while (walrus_append(topic, data, sizeof(data), 0, NULL, &failure) == WALRUS_OK)
        ;
    assert_int_equal(failure.system_errno, EDQUOT);
    assert_int_equal(info_of(topic).first_sequence, 198);
    assert_int_equal(undo_of(temp).deleted_topics, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

struct writer {
    struct walrus_topic *topic;
    _Atomic bool stop;
    uint64_t appended;
};

static void *append_until_stopped(void *context)
{
    struct writer *writer = context;
    uint8_t data[100];
    while (!atomic_load(&writer->stop) && writer->appended < 20000) {
        struct walrus_error error;
        payload_fill(data, sizeof(data), writer->appended);
        enum walrus_code code = walrus_append(writer->topic, data, sizeof(data), 0, NULL, &error);
        REQUIRE(code == WALRUS_OK || code == WALRUS_E_DELETED);
        writer->appended += code == WALRUS_OK;
        sched_yield();
    }
    return NULL;
}

static void an_open_writer_survives_unlinks_and_restores(void **state)
{
    static const char *const names[] = {"t", "a/name/that/needs/a/larger/header"};
    struct temp_log *temp = undo_log(state, 100 * MIB);
    struct writer writer = {.topic = line_topic(temp, names[0])};
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, append_until_stopped, &writer), 0);
    for (unsigned i = 0; i < 20; i++) {
        assert_true(unlink_topic(temp, names[i % 2]));
        OK(walrus_topic_restore(temp->log, names[i % 2], 0, names[(i + 1) % 2], &failure));
    }
    atomic_store(&writer.stop, true);
    pthread_join(thread, NULL);
    struct walrus_topic *topic = reopen_topic(temp, writer.topic, names[0]);
    assert_keyed(topic, 0, writer.appended);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_lost_restore_record_loses_no_topic(void **state)
{
    NEEDS_FILES((struct temp_log *)*state, "repair works on a directory");
    struct temp_log *temp = undo_log(state, MIB);
    walrus_topic_close(filled_topic(temp, "t", 10));
    assert_true(unlink_topic(temp, "t"));
    OK(walrus_topic_restore(temp->log, "t", 0, "restored", &failure));
    walrus_topic_close(filled_topic(temp, "later", 1));
    temp_log_close(temp);
    file_flip(temp, "catalog", file_find(temp, "catalog", "restored", 8), 1);
    for (int repaired = 0; repaired < 2; repaired++) {
        if (repaired)
            OK(walrus_repair(temp->options.data_dir, NULL, 0, NULL, NULL, NULL, &failure));
        temp_log_open(temp);
        look_after_hours(temp, 2);
        assert_int_equal(undo_of(temp).deleted_topics, 1);
        temp_log_close(temp);
    }
    assert_true(catalog_features(temp) & FORMAT_UNLINKED);
}

static void repair_rebuilds_a_header_with_the_former_name(void **state)
{
    NEEDS_FILES((struct temp_log *)*state, "repair works on a directory");
    struct temp_log *temp = undo_log(state, MIB);
    walrus_topic_close(filled_topic(temp, "t", 10));
    assert_true(unlink_topic(temp, "t"));
    OK(walrus_topic_restore(temp->log, "t", 0, "a-much-longer-name", &failure));
    temp_log_close(temp);
    file_write(temp, "segment-0000000000000001", "overwritten", 11, 2 * BLOCK + 20);
    OK(walrus_repair(temp->options.data_dir, NULL, 0, NULL, NULL, NULL, &failure));
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "a-much-longer-name");
    assert_keyed(topic, 0, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static int join_topic_names(enum walrus_name_kind kind, const char *name, void *context)
{
    size_t used = strlen(context);
    if (kind == WALRUS_NAME_TOPIC)
        snprintf((char *)context + used, 100 - used, "%s ", name);
    return 0;
}

static void offline_names_follow_unlink_restore_and_rename(void **state)
{
    NEEDS_FILES((struct temp_log *)*state, "the names are read from a directory");
    struct temp_log *temp = undo_log(state, MIB);
    char names[100] = "";
    walrus_topic_close(line_topic(temp, "a"));
    walrus_topic_close(line_topic(temp, "b"));
    assert_true(unlink_topic(temp, "a") && unlink_topic(temp, "b"));
    OK(walrus_topic_restore(temp->log, "a", 0, "c", &failure));
    walrus_topic_close(line_topic(temp, "d"));
    OK(walrus_topic_rename(temp->log, "d", "e", 0, NULL, &failure));
    OK(walrus_topic_rename(temp->log, "e", "f", 0, NULL, &failure));
    temp_log_close(temp);
    OK(walrus_inspect_names(temp->options.data_dir, NULL, join_topic_names, names, &failure));
    assert_string_equal(names, "c f ");
}

static int copy_details(const struct walrus_deleted_topic *details, void *copy)
{
    *(struct walrus_deleted_topic *)copy = *details;
    return 0;
}

static void a_partition_remembers_its_namespace(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_node directory, partition;
    OK(walrus_partitions_create(temp->log, "o", &(struct walrus_attributes){.mode = 0700}, 5, &failure));
    walrus_topic_close(line_topic(temp, "o/1"));
    walrus_topic_close(line_topic(temp, "t"));
    OK(walrus_lookup(temp->log, "o", &directory, &failure));
    OK(walrus_lookup(temp->log, "o/1", &partition, &failure));
    assert_true(unlink_topic(temp, "o/1"));
    OK(walrus_namespace_remove(temp->log, "o", &failure));
    /* The next open rewrites the catalog, because its records are mostly obsolete. */
    for (unsigned i = 0; i < 1100; i++)
        OK(walrus_set_attributes(temp->log, "t", &(struct walrus_attributes){0600, i, 0}, WALRUS_SET_ALL_ATTRIBUTES,
                                 &failure));
    for (int opens = 0; opens < 3; opens++) {
        struct walrus_deleted_topic details = {0};
        OK(walrus_deleted_list(temp->log, copy_details, &details, &failure));
        assert_int_equal(details.id, partition.id);
        assert_int_equal(details.named_ns, partition.created_ns);
        assert_int_equal(details.namespace_ns, directory.created_ns);
        assert_int_equal(details.partitions, 5);
        reopen(temp);
    }
    temp_log_close(temp);
}

static void a_restored_partition_changes_the_namespace_above_its_topic(void **state)
{
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_node before, after;
    OK(walrus_partitions_create(temp->log, "o", NULL, 2, &failure));
    walrus_topic_close(line_topic(temp, "o/1"));
    assert_true(unlink_topic(temp, "o/1"));
    OK(walrus_lookup(temp->log, "", &before, &failure));
    OK(walrus_topic_restore(temp->log, "o/1", 0, NULL, &failure));
    OK(walrus_lookup(temp->log, "", &after, &failure));
    assert_true(after.changed_ns > before.changed_ns);
    temp_log_close(temp);
}

static void a_repair_keeps_the_namespace_of_a_partition(void **state)
{
    NEEDS_FILES((struct temp_log *)*state, "repair works on a directory");
    struct temp_log *temp = undo_log(state, MIB);
    struct walrus_deleted_topic details = {0};
    struct walrus_node directory;
    OK(walrus_partitions_create(temp->log, "o", &(struct walrus_attributes){.mode = 0700}, 5, &failure));
    OK(walrus_lookup(temp->log, "o", &directory, &failure));
    walrus_topic_close(filled_topic(temp, "o/1", 1));
    assert_true(unlink_topic(temp, "o/1"));
    OK(walrus_topic_restore(temp->log, "o/1", 0, "restored", &failure));
    walrus_topic_close(filled_topic(temp, "later", 1));
    temp_log_close(temp);
    file_flip(temp, "catalog", file_find(temp, "catalog", "restored", 8), 1);
    OK(walrus_repair(temp->options.data_dir, NULL, 0, NULL, NULL, NULL, &failure));
    temp_log_open(temp);
    OK(walrus_deleted_list(temp->log, copy_details, &details, &failure));
    assert_int_equal(details.namespace_ns, directory.created_ns);
    assert_int_equal(details.partitions, 5);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(time_alone_frees_no_consumed_entry),
        LOG_TEST(the_janitor_expires_unlinked_topics_by_itself),
        LOG_TEST(an_explicit_retention_or_trim_keeps_nothing),
        LOG_TEST(deleted_topics_are_limited_in_number),
        LOG_TEST(a_topic_returns_with_settings_and_cursors),
        LOG_TEST(restore_as_and_purge),
        LOG_TEST(an_append_takes_little_more_than_it_needs),
        LOG_TEST(a_janitor_that_first_looks_at_a_full_disk_spares_a_deleted_topic),
        LOG_TEST(a_full_disk_takes_what_undo_keeps),
        LOG_TEST(the_janitor_makes_room_for_an_append_that_cannot_wait),
        LOG_TEST(nothing_is_kept_while_room_is_made_on_a_full_disk),
        LOG_TEST(consumed_entries_make_room_for_a_deleted_topic),
        LOG_TEST(a_full_disk_frees_what_undo_has_gained_between_two_rounds),
        LOG_TEST(a_name_restores_the_newest_topic_that_had_entries),
        LOG_TEST(a_quota_takes_only_from_its_own_topic),
        LOG_TEST(an_open_writer_survives_unlinks_and_restores),
        LOG_TEST(a_lost_restore_record_loses_no_topic),
        LOG_TEST(a_repair_keeps_the_namespace_of_a_partition),
        LOG_TEST(repair_rebuilds_a_header_with_the_former_name),
        LOG_TEST(a_reader_becomes_a_writer_on_a_full_disk_after_a_purge),
        LOG_TEST(offline_names_follow_unlink_restore_and_rename),
        LOG_TEST(a_partition_remembers_its_namespace),
        LOG_TEST(a_restored_partition_changes_the_namespace_above_its_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
