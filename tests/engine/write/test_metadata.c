/* Keys, headers and producers' times: limits, reading, the format's feature bit, damage and dead letters. */
#include "checking.h"
#include "queueing.h"

#include <walrus/walrus_broker.h>
#include <walrus/walrus_calls.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#include "format/file_header.h"
#include "store/state/log_state.h"
#include "../../support/short_calls.h"

#define TEXT(string) ((struct walrus_slice){(string), strlen(string)})

static uint8_t filler[WALRUS_METADATA_BUFFER_BYTES];

struct built {
    uint8_t bytes[WALRUS_METADATA_BUFFER_BYTES];
    size_t length;
};

static struct walrus_slice add(struct built *built, struct walrus_field field)
{
    OK(walrus_metadata_add(built->bytes, sizeof(built->bytes), &built->length, &field, &failure));
    return (struct walrus_slice){built->bytes, built->length};
}

static struct walrus_field header(const char *name, const char *value)
{
    return (struct walrus_field){.kind = WALRUS_FIELD_HEADER, .name = TEXT(name), .value = TEXT(value)};
}

/* Metadata of exactly `length` bytes, at least 3: a key that follows from the sequence. */
static struct walrus_slice sized(struct built *built, size_t length, uint64_t sequence)
{
    built->length = 0;
    payload_fill(filler, length - 3, ~sequence);
    return add(built, (struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {filler, length - 3}});
}

static void append_sized(struct walrus_topic *topic, size_t payload_bytes, size_t metadata_bytes)
{
    static struct built built;
    static uint8_t data[300000];
    uint64_t sequence = info_of(topic).next_sequence;
    struct walrus_slice metadata = sized(&built, metadata_bytes, sequence);
    payload_fill(data, payload_bytes, sequence);
    OK(walrus_append_with_metadata(topic, &(struct walrus_slice){data, payload_bytes}, &metadata, 1, 0, NULL, NULL,
                                   &failure));
}

static void assert_sized(const struct walrus_entry *entry, size_t metadata_bytes)
{
    struct walrus_field key;
    assert_int_equal(walrus_entry_metadata(entry).length, metadata_bytes);
    assert_true(walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_KEY, NULL, &key));
    assert_true(payload_is(key.value.data, key.value.length, ~entry->sequence));
}

static void assert_header(const struct walrus_entry *entry, const char *name, const char *value)
{
    struct walrus_field field;
    assert_true(walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, name, &field));
    assert_int_equal(field.value.length, strlen(value));
    assert_memory_equal(field.value.data, value, strlen(value));
}

static void read_one(struct walrus_topic *topic, uint64_t sequence, struct walrus_entries *entries)
{
    struct walrus_position position;
    OK(walrus_seek_sequence(topic, sequence, &position, &failure));
    OK(walrus_read_entries(topic, &position, &one, entries, &failure));
    assert_int_equal(entries->count, 1);
}

static bool has_feature(const struct temp_log *temp)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header decoded;
    file_read(temp, "catalog", bytes, sizeof(bytes), 0);
    assert_int_equal(file_header_decode(bytes, FILE_CATALOG, &decoded), FILE_HEADER_OK);
    return (decoded.incompatible & FORMAT_METADATA) != 0;
}

static void test_bytes_of_the_fields(void **state)
{
    static const uint8_t golden[] = "\1\1\0k"
                                    "\2\4\0\1\0ab"
                                    "\3\3\0\1\0n"
                                    "\2\3\0\1\0a"
                                    "\4\10\0\1\2\0\0\0\0\0\0"
                                    "\5\0\0";
    static struct built built;
    struct walrus_field field;
    (void)state;
    (void)add(&built, (struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = TEXT("k")});
    (void)add(&built, header("a", "b"));
    (void)add(&built, (struct walrus_field){.kind = WALRUS_FIELD_HEADER, .name = TEXT("n")});
    (void)add(&built, header("a", ""));
    (void)add(&built, (struct walrus_field){.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = 0x201});
    struct walrus_slice all = add(&built, (struct walrus_field){.kind = WALRUS_FIELD_NULL});
    assert_int_equal(all.length, sizeof(golden) - 1);
    assert_memory_equal(all.data, golden, all.length);
    OK(walrus_metadata_check(all, 0, &failure));
    FAILS(WALRUS_E_INVALID, walrus_metadata_check(all, 1, &failure));
    FAILS(WALRUS_E_INVALID, walrus_metadata_check((struct walrus_slice){golden, 3}, 0, &failure));

    assert_true(walrus_metadata_find(all, WALRUS_FIELD_HEADER, "a", &field));
    assert_true(field.value.data != NULL && field.value.length == 0);
    assert_true(walrus_metadata_find(all, WALRUS_FIELD_HEADER, "n", &field));
    assert_null(field.value.data);
    assert_false(walrus_metadata_find(all, WALRUS_FIELD_HEADER, "ab", &field));

    struct walrus_slice later = {"\77\1\0x\1\1\0k", 8};
    FAILS(WALRUS_E_INVALID, walrus_metadata_check(later, 0, &failure));
    assert_true(walrus_metadata_next(&later, &field) && field.kind == WALRUS_FIELD_KEY);
}

static void test_shared_metadata_must_suit_each_entry(void **state)
{
    static struct built built;
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_slice entries[2] = {TEXT(""), TEXT("b")};
    struct walrus_slice null = add(&built, (struct walrus_field){.kind = WALRUS_FIELD_NULL});
    struct walrus_slice metadata[2] = {null, null};
    FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));

    entries[0] = TEXT("a");
    metadata[0] = metadata[1] = sized(&built, 10, 0);
    metadata[1].length--;
    FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    metadata[1].length++;
    entries[1].length = WALRUS_ENTRY_MAX; /* refused before it is read */
    FAILS(WALRUS_E_TOO_LARGE, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    entries[1] = TEXT("b");
    OK(walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    assert_int_equal(info_of(topic).next_sequence, 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A daemon gets a copy for each entry, and checks only those that differ from the one before. */
static void test_metadata_of_the_same_length_is_checked_if_it_differs(void **state)
{
    static struct built built[4];
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    const struct walrus_slice entries[2] = {TEXT("a"), TEXT("b")};
    const char *const names[] = {WALRUS_NOT_BEFORE, WALRUS_EXPIRES};
    for (size_t i = 0; i < 2; i++) {
        struct walrus_slice metadata[2] = {add(&built[2 * i], header(names[i], "@15")),
                                           add(&built[2 * i + 1], header(names[i], "@1x"))};
        FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
        memcpy(built[2 * i + 1].bytes, metadata[0].data, metadata[0].length);
        OK(walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
        metadata[1].data = NULL;
        FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    }
    assert_int_equal(info_of(topic).next_sequence, 4);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void test_only_stored_metadata_sets_the_feature(void **state)
{
    static struct built built;
    struct temp_log *temp = *state;
    const struct walrus_slice entries[2] = {TEXT("a"), TEXT("b")};
    struct walrus_slice metadata[2] = {{0}};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    OK(walrus_append_with_metadata(topic, entries, metadata, 1, 0, NULL, NULL, &failure));
    metadata[1] = sized(&built, WALRUS_METADATA_MAX + 1, 0);
    FAILS(WALRUS_E_TOO_LARGE, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    (void)sized(&built, 10, 0);
    metadata[1] = add(&built, (struct walrus_field){.kind = WALRUS_FIELD_KEY});
    FAILS(WALRUS_E_INVALID, walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    metadata[1] = sized(&built, 10, 0);
    FAILS(WALRUS_E_WOULD_BLOCK,
          walrus_append_with_metadata(topic, entries, metadata, 2, WALRUS_NONBLOCK, NULL, NULL, &failure));
    assert_int_equal(info_of(topic).next_sequence, 3);
    assert_false(has_feature(temp));

    OK(walrus_append_with_metadata(topic, entries, metadata, 2, 0, NULL, NULL, &failure));
    assert_true(has_feature(temp));
    walrus_topic_close(topic);

    /* So many dead records make the next open rewrite the catalog. */
    for (unsigned i = 0; i < 700; i++) {
        walrus_topic_close(line_topic(temp, "brief"));
        OK(walrus_topic_delete(temp->log, "brief", &failure));
    }
    temp_log_close(temp);
    uint64_t before = catalog_end(temp);
    temp_log_open(temp);
    temp_log_close(temp);
    assert_true(catalog_end(temp) < before);
    assert_true(has_feature(temp));
}

/* The sizes lie around the edges of the length's two parts, and of the buffers that reads and writes use. */
static void test_every_read_leaves_it_out_of_the_stream(void **state)
{
    static const size_t sizes[] = {3, 8, 9, 2008, 2040, 2041, 2048, 4096, WALRUS_METADATA_MAX};
    static const size_t payloads[] = {0, 5, 290000};
    static uint8_t stream[290001];
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct walrus_position hint = {0};
    struct walrus_position position;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (size_t i = 0; i < 27; i++)
        append_sized(topic, payloads[i / 9], sizes[i % 9]);
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_keyed(topic, 0, 27);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    for (size_t i = 0, offset = 0, got = 0; i < 27; offset += payloads[i++ / 9] + 1) {
        OK(walrus_cursor_read(cursor, &one, 0, &entries, &failure));
        assert_sized(entries.items, sizes[i % 9]);
        OK(walrus_seek_offset(topic, offset, &position, &failure));
        assert_int_equal(position.sequence, i);
        OK(walrus_read_stream(topic, &hint, offset, stream, payloads[i / 9] + 1, &got, &failure));
        assert_true(got == payloads[i / 9] + 1 && payload_is(stream, got - 1, i) && stream[got - 1] == '\n');
    }
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void open_as_replica(struct temp_log *temp)
{
    temp_log_open(temp);
    temp->log->is_replica = true;
}

/* A replica takes a read that is shorter than its limits for a failure of the disk. */
static void test_a_read_has_bounded_metadata(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    open_as_replica(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned i = 0; i < 30; i++)
        append_sized(topic, 1, 60000);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    OK(walrus_cursor_read(cursor, &(struct walrus_read_limits){.max_bytes = 1000}, 0, &entries, &failure));
    assert_int_equal(entries.count, (1 << 20) / 60000 + 1);
    assert_sized(&entries.items[entries.count - 1], 60000);
    walrus_entries_free(&entries);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Nothing in the block says how long a record with a broken header was. */
static void test_entries_after_a_broken_header_are_found(void **state)
{
    static struct checked checked;
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    bool there[40];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (unsigned i = 0; i < 40; i++)
        append_sized(topic, 10, 3000);
    walrus_topic_close(topic);
    temp_log_close(temp);
    check_log(temp, &checked);
    for (const struct walrus_item *item = checked.items; item < checked.items + checked.count; item++) {
        if (item->kind == WALRUS_ITEM_ENTRY && item->sequence == 36)
            file_flip(temp, item->file, item->file_offset + 9, 1);
    }
    file_remove(temp, "mark");
    for (unsigned round = 0; round < 3; round++) {
        if (round == 2)
            file_flip(temp, "catalog", 17, 1);
        if (round > 0)
            assert_true(repair_log(temp) > 0);
        assert_true(has_feature(temp));
        temp_log_open(temp);
        topic = line_topic(temp, "t");
        read_keyed(topic, there, 40);
        for (unsigned i = 0; i < 40; i++)
            assert_int_equal(there[i], i != 36);
        read_one(topic, 37, &entries);
        assert_sized(entries.items, 3000);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
    walrus_entries_free(&entries);
}

static void test_a_new_catalog_has_the_feature(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_sized(topic, 10, 20);
    append_keyed(topic, 10, 3);
    walrus_topic_close(topic);
    temp_log_close(temp);
    file_remove(temp, "catalog");
    assert_true(repair_log(temp) > 0);
    assert_true(has_feature(temp));
}

static void test_a_dead_letter_says_where_it_came_from(void **state)
{
    const struct walrus_queue_settings twice = {.max_deliveries = 2, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct walrus_cursor *again;
    struct jobs jobs = open_jobs(temp, 1);
    append_sized(jobs.topic, 10, WALRUS_METADATA_MAX);
    (void)take_job(jobs.cursor, &twice, 0, 1);
    for (uint32_t delivery = 1; delivery <= 2; delivery++) {
        (void)take_job(jobs.cursor, &twice, 1, delivery);
        OK(walrus_cursor_reject(jobs.cursor, 1, 1, &twice, NULL, &failure));
    }
    struct walrus_topic *dead = line_topic(temp, "dead");
    read_one(dead, 0, &entries);
    assert_header(entries.items, "walrus.topic", "jobs");
    assert_header(entries.items, "walrus.group", "default");
    assert_header(entries.items, "walrus.sequence", "1");
    assert_header(entries.items, "walrus.deliveries", "2");
    assert_header(entries.items, "walrus.reason", "max-deliveries");
    struct walrus_slice metadata = walrus_entry_metadata(entries.items);
    OK(walrus_metadata_check(metadata, 10, &failure));

    /* A second move replaces the headers. */
    OK(walrus_group_create(temp->log, "again", NULL, &failure));
    OK(walrus_cursor_open(dead, "again", NULL, &again, &failure));
    OK(walrus_cursor_take_jobs(again, &one, 0, &no_settings, &entries, NULL, &failure));
    OK(walrus_cursor_dead_letter(again, 0, "jobs", NULL, &failure));
    read_one(jobs.topic, 2, &entries);
    assert_header(entries.items, "walrus.topic", "dead");
    assert_header(entries.items, "walrus.group", "again");
    assert_header(entries.items, "walrus.reason", "rejected");
    struct walrus_field field;
    unsigned count = 0;
    for (metadata = walrus_entry_metadata(entries.items); walrus_metadata_next(&metadata, &field); count++)
        assert_true(count > 0 || payload_is(field.value.data, WALRUS_METADATA_MAX - 3, ~UINT64_C(1)));
    assert_int_equal(count, 6);
    walrus_entries_free(&entries);
    close_cursor(again);
    walrus_topic_close(dead);
    close_jobs(temp, jobs);
}

static void test_a_replica_adds_headers_only_when_told(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    open_as_replica(temp);
    struct jobs jobs = open_jobs(temp, 2);
    struct walrus_topic *dead = line_topic(temp, "dead");
    for (uint64_t told = 0; told < 2; told++) {
        if (told)
            walrus_replica_set_level(temp->log, 2);
        (void)take_job(jobs.cursor, &no_settings, told, 1);
        OK(walrus_cursor_dead_letter(jobs.cursor, told, "dead", NULL, &failure));
        read_one(dead, told, &entries);
        assert_int_equal(walrus_entry_metadata(entries.items).length > 0, told);
        assert_int_equal(has_feature(temp), told);
    }
    walrus_entries_free(&entries);
    walrus_topic_close(dead);
    close_jobs(temp, jobs);
}

/* The metadata of a job that was redriven to the group "mail", as a plain reader gets it. */
static struct walrus_slice marked(struct built *built)
{
    static const uint8_t mark[11] = {7, 8};
    memcpy(built->bytes, mark, sizeof(mark));
    built->length = sizeof(mark);
    return add(built, header(WALRUS_REDRIVE, "mail/dead/0"));
}

static void test_only_a_job_in_transit_keeps_its_mark(void **state)
{
    static struct built built;
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_entries entries = {0};
    const struct walrus_slice metadata = marked(&built);
    const struct walrus_slice payload = TEXT("job");
    const struct walrus_batch_entry entry = {.topic = topic, .data = "job", .length = 3};
    struct walrus_numbered_batch batch = {.entries = &payload, .metadata = &metadata, .entry_count = 1};
    OK(walrus_append_with_metadata(topic, &payload, &metadata, 1, 0, NULL, NULL, &failure));
    OK(append_topics_with_metadata(temp->log, &entry, &metadata, 1, 0, NULL, &failure));
    OK(walrus_append_once(topic, &batch, 0, NULL, NULL, &failure));
    batch.producer.first_number++;
    OK(walrus_append_once(topic, &batch, WALRUS_REDRIVEN, NULL, NULL, &failure));
    for (uint64_t sequence = 0; sequence < 4; sequence++) {
        read_one(topic, sequence, &entries);
        assert_header(entries.items, WALRUS_REDRIVE, "mail/dead/0");
        assert_int_equal(walrus_metadata_is_redriven(walrus_entry_metadata(entries.items)), sequence == 3);
    }
    /* An older version keeps the mark when it makes a dead letter. */
    assert_false(walrus_metadata_is_redriven(add(&built, header("walrus.reason", "rejected"))));
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void test_a_replica_before_level_4_refuses_the_mark(void **state)
{
    static struct built built;
    struct temp_log *temp = *state;
    open_as_replica(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    const struct walrus_slice metadata = marked(&built);
    const struct walrus_slice payload = TEXT("job");
    struct walrus_numbered_batch batch = {.entries = &payload, .metadata = &metadata, .entry_count = 1};
    assert_int_equal(walrus_append_once(topic, &batch, WALRUS_REDRIVEN, NULL, NULL, NULL), WALRUS_E_INVALID);
    assert_int_equal(walrus_append_with_metadata(topic, &payload, &metadata, 1, 0, NULL, NULL, NULL), WALRUS_E_INVALID);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bytes_of_the_fields),
        LOG_TEST(test_shared_metadata_must_suit_each_entry),
        LOG_TEST(test_metadata_of_the_same_length_is_checked_if_it_differs),
        LOG_TEST(test_only_stored_metadata_sets_the_feature),
        LOG_TEST(test_every_read_leaves_it_out_of_the_stream),
        LOG_TEST(test_a_read_has_bounded_metadata),
        LOG_TEST(test_entries_after_a_broken_header_are_found),
        LOG_TEST(test_a_new_catalog_has_the_feature),
        LOG_TEST(test_a_dead_letter_says_where_it_came_from),
        LOG_TEST(test_a_replica_adds_headers_only_when_told),
        LOG_TEST(test_only_a_job_in_transit_keeps_its_mark),
        LOG_TEST(test_a_replica_before_level_4_refuses_the_mark),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
