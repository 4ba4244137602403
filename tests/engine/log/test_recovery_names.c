/* test_recovery_names.c - names and settings after an open that lacks memory, or meets odd records in the catalog. */
#include "checking.h"
#include "troubled_opens.h"

#include <walrus/walrus_broker.h>
#include <walrus/walrus_compress.h>
#include <walrus/walrus_undo.h>

#include "base/bytes.h"
#include "format/catalog_record.h"
#include "format/file_header.h"
#include "store/log/log.h"
#include "store/log/recovery.h"
#include "../../support/short_calls.h"

#define ENTRIES 5U
#define TOO_FAR (UINT64_C(1) << 62)

static void add_topic(struct temp_log *temp, const char *name, const char *annotation)
{
    struct walrus_topic_extras extras = {0};
    struct walrus_topic *topic = line_topic(temp, name);
    (void)snprintf(extras.annotation, sizeof(extras.annotation), "%s", annotation);
    OK(configure_with_extras(topic, &(struct walrus_topic_settings){0}, &extras, WALRUS_SET_ANNOTATION, &failure));
    append_keyed(topic, 100, ENTRIES);
    walrus_topic_close(topic);
}

static void assert_topic(struct temp_log *temp, const char *name, const char *annotation)
{
    struct walrus_topic_extras extras;
    assert_topic_has(temp, name, ENTRIES);
    struct walrus_topic *topic = line_topic(temp, name);
    OK(walrus_topic_get_extras(topic, &extras, &failure));
    assert_string_equal(extras.annotation, annotation);
    walrus_topic_close(topic);
}

static void make_log(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    add_topic(temp, "old", "renamed");
    add_topic(temp, "wide", "split");
    OK(walrus_topic_rename(temp->log, "old", "new", 0, NULL, &failure));
    OK(walrus_topic_split(temp->log, "wide", 2, &failure));
    temp_log_close(temp);
}

static void assert_names(struct temp_log *temp)
{
    struct walrus_topic *topic = NULL;
    assert_topic(temp, "new", "renamed");
    assert_topic(temp, "wide/0", "split");
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_open(temp->log, "old", 0, NULL, &topic, &failure));
    FAILS(WALRUS_E_NOT_TOPIC, walrus_topic_open(temp->log, "wide", 0, NULL, &topic, &failure));
}

static void lack_of_memory_loses_no_name_or_annotation(void **state)
{
    struct temp_log *temp = *state;
    make_log(temp);
    sweep_opens(temp, NO_MEMORY, assert_names);
    temp_log_open(temp); /* it rewrites the catalog, so each annotation is now in the record that creates its topic */
    temp_log_close(temp);
    sweep_opens(temp, NO_MEMORY, assert_names);
}

static void assert_names_and_compression(struct temp_log *temp)
{
    struct walrus_compression_info info;
    assert_names(temp);
    walrus_compression_info(temp->log, &info);
    assert_int_equal(info.setting, WALRUS_COMPRESSION_ON);
}

/* The open after a rename rewrites the catalog. */
static void a_failed_rewrite_keeps_the_settings_of_the_log(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
    temp_log_close(temp);
    make_log(temp);
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_WRITE}, assert_names_and_compression);
}

/* ---- odd records ---- */

struct catalog_facts {
    uint64_t log_id;
    uint64_t next_number;
    struct catalog_record rename;
    struct catalog_record split;
};

static void read_catalog(struct temp_log *temp, struct catalog_facts *facts)
{
    static uint8_t bytes[8192];
    struct file_header header;
    struct catalog_record record;
    const size_t end = catalog_end(temp);
    assert_true(end <= sizeof(bytes));
    file_read(temp, "catalog", bytes, end, 0);
    assert_int_equal(file_header_decode(bytes, FILE_CATALOG, &header), FILE_HEADER_OK);
    *facts = (struct catalog_facts){.log_id = header.log_id};
    for (size_t at = FILE_HEADER_BYTES; at < end;) {
        const size_t size = catalog_record_decode(bytes + at, end - at, header.log_id, &record);
        assert_true(size > 0);
        at += size;
        facts->next_number = record.number + 1;
        if (record.type == CATALOG_TOPIC_RESTORED)
            *(record.namespace_id != 0 ? &facts->split : &facts->rename) = record;
    }
}

static void write_record(struct temp_log *temp, const struct catalog_facts *facts, const struct catalog_record *record)
{
    uint8_t bytes[CATALOG_RECORD_MAX];
    const size_t size = catalog_record_encode(record, facts->log_id, bytes);
    file_write(temp, "catalog", bytes, size, catalog_end(temp));
}

static void add_record(struct temp_log *temp, struct catalog_facts *facts, struct catalog_record record)
{
    record.number = facts->next_number++;
    write_record(temp, facts, &record);
}

static void make_unmarked_log(struct temp_log *temp, struct catalog_facts *facts)
{
    make_log(temp);
    file_remove(temp, "mark");
    read_catalog(temp, facts);
}

static void assert_opens_with_names(struct temp_log *temp)
{
    temp_log_open(temp);
    assert_names(temp);
    assert_int_equal(log_info_of(temp).topic_count, 2);
    temp_log_close(temp);
}

static void an_impossible_gap_hides_no_entry(void **state)
{
    static const struct entry_gap gaps[] = {
        {3, 0, 1, 101}, {1, 303, 3, 101}, {1, 101, TOO_FAR, 303}, {1, 101, 3, TOO_FAR}};
    struct temp_log *temp = *state;
    struct catalog_facts facts;
    make_unmarked_log(temp, &facts);
    for (size_t i = 0; i < sizeof(gaps) / sizeof(*gaps); i++)
        add_record(
            temp, &facts,
            (struct catalog_record){.type = CATALOG_ENTRIES_GONE, .node_id = facts.rename.node_id, .gap = gaps[i]});
    assert_opens_with_names(temp);
}

static void an_invalid_or_repeated_split_changes_no_name(void **state)
{
    static const char *const names[] = {"", "../0"};
    struct temp_log *temp = *state;
    struct catalog_facts facts;
    make_unmarked_log(temp, &facts);
    add_record(temp, &facts, facts.split);
    for (size_t i = 0; i < 2; i++) {
        struct catalog_record record = facts.split;
        record.namespace_id += 100;
        (void)snprintf(record.name, sizeof(record.name), "%s", names[i]);
        add_record(temp, &facts, record);
    }
    assert_opens_with_names(temp);
}

static void a_stray_copy_of_a_rename_does_not_undo_an_unlink(void **state)
{
    struct temp_log *temp = *state;
    struct catalog_facts facts;
    struct walrus_topic *topic = NULL;
    make_unmarked_log(temp, &facts);
    add_record(temp, &facts,
               (struct catalog_record){
                   .type = CATALOG_TOPIC_UNLINKED, .node_id = facts.rename.node_id, .mode = 0755, .held = 1});
    write_record(temp, &facts, &facts.rename);
    temp_log_open(temp);
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_open(temp->log, "new", 0, NULL, &topic, &failure));
    OK(walrus_topic_restore(temp->log, "new", 0, NULL, &failure));
    assert_names(temp);
    temp_log_close(temp);
}

/* ---- a repaired topic ---- */

static void assert_second_entry_is_gone(struct temp_log *temp)
{
    bool is_there[ENTRIES];
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    read_keyed(topic, is_there, ENTRIES);
    for (unsigned i = 0; i < ENTRIES; i++)
        assert_int_equal(is_there[i], i != 1);
    walrus_topic_close(topic);
}

static void lack_of_memory_does_not_undo_a_repair(void **state)
{
    struct temp_log *temp = *state;
    uint8_t payload[100];
    char file[SEGMENT_NAME_BYTES];
    temp_log_open(temp);
    add_topic(temp, "t", "");
    temp_log_close(temp);
    segment_name(1, file);
    payload_fill(payload, sizeof(payload), 1);
    const uint64_t place = file_find(temp, file, payload, sizeof(payload));
    payload_fill(payload, sizeof(payload), 99);
    file_write(temp, file, payload, sizeof(payload), place);
    assert_true(repair_log(temp) > 0);
    sweep_opens(temp, NO_MEMORY, assert_second_entry_is_gone);
    temp_log_open(temp); /* the repair has left no mark, and this close writes one */
    temp_log_close(temp);
    sweep_opens(temp, NO_MEMORY, assert_second_entry_is_gone);
    sweep_opens(temp, (struct trouble){EIO, MEMORY_DISK_READ}, assert_second_entry_is_gone);
}

/* ---- many topics ---- */

/* With so many, the table of recovery grows, and the mark is written in several pieces. */
static void many_topics_keep_their_entries(void **state)
{
    enum { COUNT = 1600 };
    struct temp_log *temp = *state;
    char name[16];
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    for (unsigned i = 0; i < COUNT; i++) {
        (void)snprintf(name, sizeof(name), "%u", i);
        struct walrus_topic *topic = line_topic(temp, name);
        append_keyed(topic, 10, 1 + i % 3);
        walrus_topic_close(topic);
    }
    OK(walrus_sync(temp->log, &failure));
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    (void)walrus_close(temp->log, NULL); /* it cannot write the first piece */
    temp->log = NULL;
    assert_false(file_exists(temp, "mark"));
    memory_disk_clear_faults(temp->disk);
    temp_log_open(temp);
    temp_log_close(temp);
    assert_true(file_size(temp, "mark") > 256U << 10);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_int_equal(log_info_of(temp).topic_count, COUNT);
    for (unsigned i = 0; i < COUNT; i++) {
        (void)snprintf(name, sizeof(name), "%u", i);
        assert_topic_has(temp, name, 1 + i % 3);
    }
    temp_log_close(temp);
}

/* The table is called directly, because a sweep over the open of so many topics takes too long. */
static void a_table_that_cannot_grow_keeps_its_topics(void **state)
{
    enum { COUNT = 20000 };
    static struct recovery recovery;
    unsigned refusals = 0;
    (void)state;
    for (uint64_t id = 1; id <= COUNT; id++) {
        allocation_faults_arm(2, false); /* the first allocation is the node itself */
        const struct found_node *node = recovery_node(&recovery, id);
        (void)allocation_faults_disarm();
        if (node)
            continue;
        refusals++;
        assert_null(recovery_find_node(&recovery, id));
        assert_non_null(recovery_node(&recovery, id));
    }
    assert_true(refusals > 1);
    const struct found_node *node = recovery.nodes.first;
    for (uint64_t id = 1; id <= COUNT; id++, node = node->next) {
        assert_non_null(node);
        assert_ptr_equal(recovery_find_node(&recovery, id), node);
    }
    assert_null(node);
    recovery_free_nodes(&recovery);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(lack_of_memory_loses_no_name_or_annotation),
        LOG_TEST(a_failed_rewrite_keeps_the_settings_of_the_log),
        LOG_TEST(an_impossible_gap_hides_no_entry),
        LOG_TEST(an_invalid_or_repeated_split_changes_no_name),
        LOG_TEST(a_stray_copy_of_a_rename_does_not_undo_an_unlink),
        LOG_TEST(lack_of_memory_does_not_undo_a_repair),
        LOG_TEST(many_topics_keep_their_entries),
        cmocka_unit_test(a_table_that_cannot_grow_keeps_its_topics),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
