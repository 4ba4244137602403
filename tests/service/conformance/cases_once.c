/* cases_once.c - conformance of unique topics, and of results. */
#include "tests/service/short_calls.h"
#include "cases.h"

#include <stdatomic.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "service/base/wire.h"
#include "service/consumer/consumer.h"
#include "service/partitions/partitions.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "service/core/result_list.h"
#include "support/comes_true.h"

#define HOUR_MS 3600000U
#define ID_BYTES 64

/* ---- unique topics ---- */

static void set_unique(struct service_topic *of, uint32_t time_ms)
{
    OK(service_topic_set_rules(of, &(struct topic_rules){.unique_ms = time_ms}, RULE_BIT(TOPIC_RULE_UNIQUE), &error));
}

static uint32_t unique_ms_of(struct service_topic *of)
{
    const struct walrus_topic_info info = info_of(of);
    struct topic_rules rules;
    OK(service_topic_get_rules(of, &info, &rules, &error));
    assert_int_equal(info.is_unique, rules.unique_ms != 0);
    return rules.unique_ms;
}

static void expect_counts(struct service_topic *of, uint64_t ids, uint64_t repeats)
{
    const struct walrus_topic_info info = info_of(of);
    struct walrus_unique_info unique;
    OK(service_topic_unique_info(of, &info, &unique, &error));
    assert_int_equal(unique.ids, ids);
    assert_int_equal(unique.repeats, repeats);
}

static struct walrus_slice with_id(const char *id, uint8_t room[ID_BYTES])
{
    const struct walrus_field field = {WALRUS_FIELD_HEADER, {WALRUS_ID, strlen(WALRUS_ID)}, {id, strlen(id)}};
    size_t length = 0;
    OK(walrus_metadata_add(room, ID_BYTES, &length, &field, &error));
    return (struct walrus_slice){room, length};
}

static void keep_report(const char *name, const struct service_topic_report *report, void *kept)
{
    (void)name;
    *(struct service_topic_report *)kept = *report;
}

void test_unique_topic(void **state)
{
    struct service_topic_report report = {0};
    struct walrus_receipt receipt;
    (void)state;
    append_letters(topic, "a");
    set_unique(topic, HOUR_MS);
    append_letters(topic, "aba");
    OK(service_append(topic, "b", 1, WALRUS_DURABLE, &receipt, &error));
    assert_int_equal(receipt.sequence, WALRUS_REPEATED);
    expect_stream(topic, "a\na\nb\n");
    expect_counts(topic, 2, 2);
    OK(service_topic_reports(service, (char *[]){"t"}, 1,
                             &(struct service_report_reader){.topic = keep_report, .context = &report}, &error));
    assert_true(report.info.is_unique && report.unique.ids == 2 && report.unique.repeats == 2);

    OK(service_topic_trim(topic, 3, &error));
    reopen();
    assert_int_equal(unique_ms_of(topic), HOUR_MS);
    append_letters(topic, "abc");
    expect_stream(topic, "c\n");

    set_unique(topic, 0);
    assert_int_equal(unique_ms_of(topic), 0);
    append_letters(topic, "c");
    set_unique(topic, HOUR_MS);
    append_letters(topic, "aa");
    expect_stream(topic, "c\nc\na\n");

    struct mutation set = {MUTATION_TOPIC_SET_RULE, .topic = topic, .id = TOPIC_RULE_COUNT};
    FAILS(WALRUS_E_VERSION, service_submit(service, &set, &error));
    set = (struct mutation){MUTATION_TOPIC_SET_RULE, .topic = topic, .id = TOPIC_RULE_UNIQUE, .sequence = UINT64_MAX};
    FAILS(WALRUS_E_INVALID, service_submit(service, &set, &error));
}

void test_unique_batches(void **state)
{
    uint8_t room[3][ID_BYTES];
    const struct walrus_slice ids[] = {with_id("1", room[0]), with_id("2", room[1]), with_id("1", room[2])};
    struct walrus_receipt receipts[4];
    (void)state;
    struct service_topic *unique = open_topic("n/unique", WALRUS_CREATE | WALRUS_CREATE_PARENTS);
    struct service_topic *plain = open_topic("n/plain", WALRUS_CREATE);
    set_unique(unique, HOUR_MS);
    OK(service_append_with_metadata(unique, (struct walrus_slice[]){{"a", 1}, {"a", 1}, {"b", 1}}, ids, 3, 0, receipts,
                                    &error));
    assert_int_equal(receipts[0].sequence, WALRUS_REPEATED);

    const struct service_batch_entry batch[] = {{unique, "c", 1}, {plain, "c", 1}, {unique, "c", 1}, {unique, "d", 1}};
    const uint64_t sequences[] = {2, 0, WALRUS_REPEATED, 3};
    OK(service_append_batch_topics(service, batch, 4, 0, receipts, &error));
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(receipts[i].sequence, sequences[i]);

    /* A producer's numbers go on after a batch that has stored nothing. */
    for (uint32_t number = 0; number < 3; number++) {
        struct service_batch numbered = {.topic = unique,
                                         .entries = &(struct walrus_slice){&"edf"[number], 1},
                                         .count = 1,
                                         .has_producer = true,
                                         .producer = {7, 0, number}};
        OK(service_batch_start(&numbered, &error));
        OK(service_batch_complete(&numbered, &error));
        assert_int_equal(numbered.receipt.sequence == WALRUS_REPEATED, number == 1);
    }
    /* An empty id would make repeats of different entries. Other topics store the header. */
    const struct walrus_slice empty[] = {{0}, with_id("", room[0]), with_id("", room[1])};
    const struct service_batch_entry mixed[] = {{unique, "g", 1}, {plain, "g", 1}, {unique, "h", 1}};
    FAILS(WALRUS_E_INVALID,
          service_append_with_metadata(unique, &(struct walrus_slice){"g", 1}, empty + 1, 1, 0, receipts, &error));
    FAILS(WALRUS_E_INVALID, service_append_topics_with_metadata(service, mixed, empty, 3, 0, receipts, &error));
    OK(service_append_topics_with_metadata(service, mixed, empty, 2, 0, receipts, &error));
    expect_stream(unique, "a\na\nc\nd\ne\nf\ng\n");
    expect_stream(plain, "c\ng\n");
    service_topic_close(unique);
    service_topic_close(plain);
}

void test_unique_partitions(void **state)
{
    const struct topic_template template = {.attributes.mode = 0600, .rules.unique_ms = HOUR_MS};
    const char *const names[] = {"p/0", "p/1", "p/2", "t/0", "t/1"};
    (void)state;
    OK(partitions_create_from(service, "p", 2, &template, &error));
    OK(partitions_grow(service, "p", 3, &error));
    set_unique(topic, HOUR_MS);
    append_letters(topic, "a");
    OK(partitions_grow(service, "t", 2, &error));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct service_topic *partition = open_topic(names[i], 0);
        assert_int_equal(unique_ms_of(partition), HOUR_MS);
        append_letters(partition, "aa");
        expect_stream(partition, "a\n");
        service_topic_close(partition);
    }
}

/* ---- results ---- */

/* One namespace keeps the topics on one shard. The cursor holds the jobs 0 to 3. */
struct stage {
    struct service_topic *jobs;
    struct service_topic *plain;
    struct service_topic *unique;
    struct service_cursor *cursor;
};

static void expect_take(const struct stage *stage, const char *wanted)
{
    struct walrus_entries entries = {0};
    OK(service_cursor_take(stage->cursor, &(struct walrus_read_limits){.max_bytes = 100}, 0, 0, &entries, &error));
    expect_entries(&entries, wanted);
    walrus_entries_free(&entries);
}

static struct stage open_stage(void)
{
    struct stage stage = {open_topic("n/jobs", WALRUS_CREATE | WALRUS_CREATE_PARENTS)};
    stage.plain = open_topic("n/plain", WALRUS_CREATE);
    stage.unique = open_topic("n/unique", WALRUS_CREATE);
    set_unique(stage.unique, HOUR_MS);
    append_letters(stage.jobs, "abcd");
    OK(service_cursor_open(stage.jobs, NULL, NULL, &stage.cursor, &error));
    expect_take(&stage, "abcd");
    return stage;
}

/* Checks which jobs come again. */
static void close_stage(struct stage *stage, const char *unfinished)
{
    OK(service_cursor_close(stage->cursor, &error));
    OK(service_cursor_open(stage->jobs, NULL, NULL, &stage->cursor, &error));
    expect_take(stage, unfinished);
    OK(service_cursor_close(stage->cursor, &error));
    service_topic_close(stage->jobs);
    service_topic_close(stage->plain);
    service_topic_close(stage->unique);
}

static void note_wake(void *is_woken)
{
    *(atomic_bool *)is_woken = true;
}

void test_results(void **state)
{
    static atomic_bool is_woken;
    uint8_t room[ID_BYTES];
    const struct walrus_slice id = with_id("1", room);
    const struct walrus_result results[] = {
        {"n/unique", {"u", 1}, id}, {"n/plain", {"p", 1}}, {"n/unique", {"v", 1}, id}, {"n/plain"}};
    struct stage stage = open_stage();
    struct service_watch *watch = NULL;
    (void)state;
    is_woken = false;
    OK(service_watch_create(stage.plain, note_wake, &is_woken, &watch, &error));
    OK(service_cursor_finish(stage.cursor, (struct walrus_run[]){{0, 1}, {2, 3}}, 2, results, 4, &error));
    assert_true(COMES_TRUE(is_woken));
    service_watch_destroy(watch);
    FAILS(WALRUS_E_RANGE, service_cursor_finish(stage.cursor, &(struct walrus_run){0, 1}, 1, results, 4, &error));
    /* A job is finished although its only result is a repeat. */
    OK(service_cursor_finish(stage.cursor, &(struct walrus_run){3, 4}, 1, results, 1, &error));
    expect_stream(stage.plain, "p\n\n");
    expect_stream(stage.unique, "u\n");
    expect_counts(stage.unique, 1, 2);
    close_stage(&stage, "b");

    reopen();
    stage = (struct stage){open_topic("n/jobs", 0)};
    OK(service_cursor_open(stage.jobs, NULL, NULL, &stage.cursor, &error));
    expect_take(&stage, "b");
    OK(service_cursor_finish(stage.cursor, &(struct walrus_run){1, 2}, 1, NULL, 0, &error));
    close_stage(&stage, "");
}

void test_refused_results(void **state)
{
    const struct walrus_run first = {0, 1};
    struct walrus_result results[] = {{"n/plain", {"p", 1}}, {"n/missing", {"q", 1}}};
    struct stage stage = open_stage();
    (void)state;
    FAILS(WALRUS_E_NOT_FOUND, service_cursor_finish(stage.cursor, &first, 1, results, 2, &error));
    results[1] = (struct walrus_result){"n/plain", {"q", 1}, {"\xff\xff\xff", 3}};
    FAILS(WALRUS_E_INVALID, service_cursor_finish(stage.cursor, &first, 1, results, 2, &error));
    FAILS(WALRUS_E_INVALID, service_cursor_finish(stage.cursor, NULL, 0, results, 1, &error));
    FAILS(WALRUS_E_INVALID,
          service_cursor_finish(stage.cursor, (struct walrus_run[]){{0, 2}, {1, 3}}, 2, results, 1, &error));
    OK(service_cursor_give_back(stage.cursor, 1, 1, &error));
    FAILS(WALRUS_E_RANGE, service_cursor_finish(stage.cursor, &(struct walrus_run){0, 2}, 1, results, 1, &error));
    expect_stream(stage.plain, "");
    OK(service_cursor_finish(stage.cursor, &first, 1, results, 1, &error));
    expect_stream(stage.plain, "p\n");
    close_stage(&stage, "bcd");
}

/* A replica closes the cursors of a deleted topic, and a local log keeps them. Neither may leave the job unanswered. */
void test_results_of_a_deleted_topic(void **state)
{
    const struct consumer_config config = {.service = service, .topic = topic, .style = CONSUMER_HOLDS};
    struct consumer *consumer = NULL;
    struct consumer_tally tally = {0};
    struct walrus_entries entries = {0};
    (void)state;
    append_letters(topic, "a");
    OK(consumer_open(&config, &consumer, &error));
    OK(consumer_take(consumer, &(struct consumer_rules){0}, &entries, &tally, &error));
    expect_entries(&entries, "a");
    OK(service_topic_delete(service, "t", &error));
    const enum walrus_code code = consumer_finish(consumer, NULL, NULL, 0, &tally, &error);
    assert_true(code == WALRUS_OK || code == WALRUS_E_DELETED);
    assert_false(consumer_has_unsettled(consumer));
    (void)consumer_close(consumer, &error);
    walrus_entries_free(&entries);
}

static enum walrus_code submit_list(const struct stage *stage, const void *bytes, size_t length)
{
    struct mutation finish = {MUTATION_FINISH, .slices = &(struct walrus_slice){bytes, length}, .count = 1};
    return service_submit_held(stage->cursor, &finish, &error);
}

#define SUBMIT_TEXT(stage, text) submit_list(stage, text, sizeof(text) - 1)

void test_malformed_results(void **state)
{
    static const char valid[] = "\1\0\1\2\1n/plain\0\0\1p\0\0\1q";
    struct stage stage = open_stage();
    struct buffer many = {0};
    (void)state;
    for (size_t length = 0; length < sizeof valid - 1; length++)
        FAILS(WALRUS_E_INVALID, submit_list(&stage, valid, length));
    FAILS(WALRUS_E_INVALID, submit_list(&stage, valid, sizeof valid));
    FAILS(WALRUS_E_INVALID, SUBMIT_TEXT(&stage, "\1\0\1\1\0\0\1p"));    /* the first result has no topic */
    FAILS(WALRUS_E_INVALID, SUBMIT_TEXT(&stage, "\1\0\0\0"));           /* an empty run */
    FAILS(WALRUS_E_INVALID, SUBMIT_TEXT(&stage, "\xff\xff\x0f\0\1\0")); /* more runs than bytes */
    FAILS(WALRUS_E_INVALID, SUBMIT_TEXT(&stage, "\1\2\xff\xff\xff\xff\xff\xff\xff\xff\xff\1\0")); /* its end wraps */
    FAILS(WALRUS_E_TOO_MANY, SUBMIT_TEXT(&stage, "\1\0\1\xff\xff\xff\xff\x0f"));

    /* A run of two bytes takes sixteen in the memory of every replica. */
    wire_put_varint(&many, RESULT_RUNS_MAX + 1);
    FAILS(WALRUS_E_TOO_MANY, submit_list(&stage, many.bytes, many.length));
    buffer_clear(&many);

    /* Each name is searched for among the earlier ones. */
    buffer_append(&many, "\1\0\1", 3);
    wire_put_varint(&many, WALRUS_BATCH_ENTRIES_MAX + 1);
    for (unsigned i = 0; i <= WALRUS_BATCH_ENTRIES_MAX; i++)
        buffer_printf(&many, "\1n/%u%c%c%c", i, 0, 0, 0);
    FAILS(WALRUS_E_INVALID, submit_list(&stage, many.bytes, many.length));
    buffer_free(&many);

    expect_stream(stage.plain, "");
    OK(SUBMIT_TEXT(&stage, valid));
    expect_stream(stage.plain, "p\nq\n");
    close_stage(&stage, "bcd");
}
