/* cases_consume.c - conformance of groups, cursors, work queues and reports. */
#include "tests/service/short_calls.h"
#include "cases.h"

#include <stdatomic.h>
#include <string.h>

#include "service/core/mutation.h"
#include "tests/service/sample_settings.h"

static const struct walrus_read_limits one = {.max_entries = 1};
static const struct walrus_read_limits two = {.max_bytes = 100, .max_entries = 2};

static struct service_cursor *open_cursor(struct service_topic *on, const char *group)
{
    struct service_cursor *cursor = NULL;
    OK(service_cursor_open(on, group, NULL, &cursor, &error));
    return cursor;
}

static uint64_t position_of(struct service_cursor *cursor)
{
    uint64_t sequence;
    OK(service_cursor_get(cursor, &sequence, &error));
    return sequence;
}

static int count_group(const struct walrus_group_info *group, void *context)
{
    assert_string_equal(group->name, (*(unsigned *)context)++ == 0 ? "default" : "g");
    return 0;
}

static int note_use(const struct walrus_group_info *group, void *was_used)
{
    if (strcmp(group->name, "former") == 0)
        *(bool *)was_used = group->was_used;
    return 0;
}

static void expect_use_to_outlast_the_cursor(void)
{
    bool was_used = true;
    OK(service_group_create(service, "former", NULL, &error));
    OK(service_group_list(service, note_use, &was_used, &error));
    assert_false(was_used);
    struct service_cursor *cursor = open_cursor(topic, "former");
    OK(service_cursor_set(cursor, 0, &error));
    OK(service_cursor_close(cursor, &error));
    OK(service_cursor_delete(topic, "former", &error));
    OK(service_group_list(service, note_use, &was_used, &error));
    assert_true(was_used);
    OK(service_group_delete(service, "former", &error));
}

void test_groups(void **state)
{
    const struct walrus_consistency loose = {WALRUS_AT_LEAST_ONCE, 7};
    struct walrus_group_info info;
    struct service_cursor *cursor;
    unsigned count = 0;
    uint64_t forgotten = 1;
    (void)state;
    FAILS(WALRUS_E_NOT_FOUND, service_cursor_open(topic, "g", NULL, &cursor, &error));
    OK(service_group_create(service, "g", &loose, &error));
    FAILS(WALRUS_E_EXISTS, service_group_create(service, "g", NULL, &error));
    OK(service_group_find(service, "g", &info, &error));
    assert_int_equal(info.consistency.interval_entries, 7);
    assert_null(info.name);
    OK(set_group_consistency(service, "g", NULL, &error));
    OK(service_group_find(service, "g", &info, &error));
    assert_true(info.consistency_inherited);
    OK(service_group_list(service, count_group, &count, &error));
    assert_int_equal(count, 2);
    cursor = open_cursor(topic, "g");
    FAILS(WALRUS_E_INVALID, service_group_delete(service, "default", &error));
    OK(service_group_delete(service, "g", &error));
    FAILS(WALRUS_E_DELETED, service_cursor_set(cursor, 0, &error));
    OK(service_cursor_close(cursor, &error));
    OK(service_cursors_forget_damaged(service, &forgotten, &error));
    assert_int_equal(forgotten, 0);
    expect_use_to_outlast_the_cursor();
}

void test_group_rules(void **state)
{
    const struct group_rules defaults = {0};
    struct group_rules samples = {0};
    struct group_rules got;
    (void)state;
    fill_with_samples(&group_rule_table, &samples);
    FAILS(WALRUS_E_NOT_FOUND, service_group_get_rules(service, "g", GROUP_RULES_ALL, &got, READ_FRESH, &error));
    OK(service_group_create(service, "g", NULL, &error));
    for (unsigned row = 0; row < GROUP_RULE_COUNT; row++) {
        unsigned which = group_rules_with_companions(RULE_BIT(row));
        OK(service_group_set_rules(service, "g", &samples, which, &error));
        OK(service_group_get_rules(service, "g", GROUP_RULES_ALL, &got, READ_FRESH, &error));
        assert_int_equal(rules_not_default(&group_rule_table, &got), which);
        assert_int_equal(rules_differing(&group_rule_table, &got, &samples) & which, 0);
        OK(service_group_set_rules(service, "g", &defaults, which, &error));
    }
}

void test_consuming(void **state)
{
    struct service_cursor *cursor = open_cursor(topic, NULL);
    struct walrus_entries entries = {0};
    uint64_t skipped = 1;
    (void)state;
    append_letters(topic, "abcd");
    OK(service_cursor_read(cursor, &two, WALRUS_PEEK, &entries, &error));
    expect_entries(&entries, "ab");
    assert_int_equal(position_of(cursor), 0);
    FAILS(WALRUS_E_WOULD_BLOCK, service_cursor_read(cursor, &one, WALRUS_NONBLOCK, &entries, &error));
    expect_entries(&entries, "");
    OK(service_cursor_read(cursor, &two, 0, &entries, &error));
    expect_entries(&entries, "ab");
    OK(service_cursor_skip_damage(cursor, &skipped, &error));
    assert_int_equal(skipped, 0);
    FAILS(WALRUS_E_RANGE, service_cursor_set(cursor, 5, &error));
    OK(service_cursor_set(cursor, 3, &error));
    FAILS(WALRUS_E_BUSY, service_cursor_delete(topic, NULL, &error));
    OK(service_cursor_close(cursor, &error));
    reopen();
    cursor = open_cursor(topic, "default");
    OK(service_cursor_read(cursor, &two, 0, &entries, &error));
    expect_entries(&entries, "d");
    OK(service_cursor_close(cursor, &error));
    OK(service_cursor_delete(topic, NULL, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_cursor_delete(topic, NULL, &error));
    walrus_entries_free(&entries);
}

void test_taking(void **state)
{
    struct service_cursor *first = open_cursor(topic, NULL);
    struct service_cursor *second = open_cursor(topic, NULL);
    struct walrus_entries entries = {0};
    (void)state;
    append_letters(topic, "abcd");
    OK(service_cursor_take(first, &two, 0, 0, &entries, &error));
    expect_entries(&entries, "ab");
    OK(service_cursor_take(second, &two, 0, 3600000, &entries, &error));
    expect_entries(&entries, "cd");
    FAILS(WALRUS_E_RANGE, service_cursor_acknowledge(first, 2, 1, &error));
    OK(service_cursor_acknowledge(second, 2, 1, &error));
    OK(service_cursor_give_back(second, 3, 1, &error));
    OK(service_cursor_acknowledge(first, 0, 1, &error));
    OK(service_cursor_close(first, &error));
    assert_int_equal(position_of(second), 1);
    OK(service_cursor_claim(second, 3, 1, 0, &error));
    OK(service_cursor_take(second, &two, 0, 0, &entries, &error));
    expect_entries(&entries, "b");
    OK(service_cursor_acknowledge(second, 3, 1, &error));
    OK(service_cursor_close(second, &error));
    walrus_entries_free(&entries);
}

static void count_dead_letters(const struct mutation *mutation, void *context)
{
    if (strcmp(service_topic_name(mutation->topic), "dead") == 0)
        ++*(atomic_uint *)context;
}

static void take_job(struct service_cursor *cursor, const char *wanted, uint32_t wanted_deliveries)
{
    struct walrus_entries entries = {0};
    uint32_t deliveries = 0;
    OK(service_cursor_take_jobs(cursor, &one, 0, NULL, &entries, NULL, &error));
    expect_entries(&entries, wanted);
    OK(service_cursor_deliveries(cursor, entries.items[0].sequence, &deliveries, &error));
    assert_int_equal(deliveries, wanted_deliveries);
    walrus_entries_free(&entries);
}

void test_work_queue(void **state)
{
    static atomic_uint heard;
    const struct walrus_queue_settings wanted = {.job_timeout_ms = 3600000, .max_deliveries = 2, .dead_letter = "dead"};
    struct walrus_queue_settings settings = {.max_deliveries = 2};
    struct service_cursor *cursor = open_cursor(topic, NULL);
    struct service_cursor_report report;
    uint64_t moved = 1;
    uint32_t deliveries;
    (void)state;
    heard = 0;
    OK(service_listen(holder_service(), CHANGE_APPEND, count_dead_letters, &heard, &error));
    FAILS(WALRUS_E_INVALID, set_group_queue(service, NULL, &settings, &error));
    OK(set_group_queue(service, NULL, &wanted, &error));
    OK(service_group_get_queue(service, "default", &settings, &error));
    assert_int_equal(settings.job_timeout_ms, wanted.job_timeout_ms);
    assert_string_equal(settings.dead_letter, "dead");
    append_letters(topic, "ab");
    take_job(cursor, "a", 1);
    OK(service_cursor_release(cursor, 0, 1, &error));
    take_job(cursor, "a", 1);
    OK(service_cursor_reject(cursor, 0, 1, NULL, &moved, &error));
    assert_int_equal(moved, 0);
    FAILS(WALRUS_E_RANGE, service_cursor_deliveries(cursor, 0, &deliveries, &error));
    take_job(cursor, "a", 2);
    OK(service_cursor_reject(cursor, 0, 1, NULL, &moved, &error));
    assert_int_equal(moved, 1);
    take_job(cursor, "b", 1);
    OK(service_cursor_dead_letter(cursor, 1, "dead", &error));
    assert_int_equal(heard, 2);
    OK(service_cursor_find(topic, NULL, &report, &error));
    assert_int_equal(report.queue.dead_letters, 2);
    OK(service_cursor_close(cursor, &error));
    struct service_topic *dead = open_topic("dead", 0);
    expect_stream(dead, "a\nb\n");
    service_topic_close(dead);
}

static void add_missed(const struct mutation *mutation, void *context)
{
    bool is_named = strcmp(service_topic_name(mutation->topic), "t") == 0 && strcmp(mutation->name, "default") == 0;
    *(_Atomic uint64_t *)context += is_named && mutation->count > 0 ? mutation->count : 100;
}

void test_missed_entries(void **state)
{
    static _Atomic uint64_t heard;
    struct service_cursor *cursor = open_cursor(topic, NULL);
    struct walrus_entries entries = {0};
    uint64_t missed = 1;
    (void)state;
    heard = 0;
    OK(service_listen(holder_service(), CHANGE_MISSED, add_missed, (void *)&heard, &error));
    append_letters(topic, "abcd");
    OK(service_cursor_read(cursor, &one, 0, &entries, &error));
    OK(service_topic_trim(topic, 3, &error));
    OK(service_cursor_read(cursor, &one, 0, &entries, &error));
    expect_entries(&entries, "d");
    OK(service_cursor_missed(cursor, &missed, &error));
    assert_int_equal(missed, 2);
    OK(service_cursor_missed(cursor, &missed, &error));
    assert_int_equal(missed, 0);
    assert_int_equal(heard, 2);
    OK(service_cursor_close(cursor, &error));
    walrus_entries_free(&entries);
}

struct tally {
    unsigned topics;
    unsigned cursors;
    uint64_t sequences;
    uint32_t pids;
};

static void tally_topic(const char *name, const struct service_topic_report *report, void *context)
{
    assert_int_equal(report->info.next_sequence, strcmp(name, "t") == 0 ? 3 : 2);
    assert_int_equal(report->space.disk_bytes, report->info.block_bytes);
    ((struct tally *)context)->topics++;
}

static int tally_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct tally *tally = context;
    tally->cursors++;
    tally->sequences += cursor->sequence;
    return 0;
}

static int tally_report(const struct service_cursor_report *report, void *context)
{
    assert_int_equal(report->next_sequence, strcmp(report->topic, "t") == 0 ? 3 : 2);
    ((struct tally *)context)->pids += report->last_consumer.pid;
    return tally_cursor(&report->cursor, context);
}

static void expect_tally(struct tally *tally, struct tally wanted)
{
    assert_int_equal(tally->topics, wanted.topics);
    assert_int_equal(tally->cursors, wanted.cursors);
    assert_int_equal(tally->sequences, wanted.sequences);
    assert_int_equal(tally->pids, wanted.pids);
    *tally = (struct tally){0};
}

static void place_cursor(struct service_topic *on, const char *group, uint64_t sequence)
{
    struct service_cursor *cursor = open_cursor(on, group);
    OK(service_cursor_set(cursor, sequence, &error));
    OK(service_cursor_close(cursor, &error));
}

void test_reports(void **state)
{
    char *const names[] = {"t", "missing", "t/below", "u"};
    struct service_topic *other = open_topic("u", WALRUS_CREATE);
    struct service_cursor_report report;
    struct tally tally = {0};
    struct service_report_reader reader = {.topic = tally_topic, .cursor = tally_cursor, .context = &tally};
    (void)state;
    append_letters(topic, "abc");
    append_letters(other, "ab");
    OK(service_group_create(service, "g", NULL, &error));
    place_cursor(topic, NULL, 1);
    place_cursor(topic, "g", 3);
    place_cursor(other, "g", 2);
    service_note_consumer(topic, "g",
                          &(struct service_last_consumer){.program = "scp", .pid = 77, .first_sequence = 2});
    OK(service_cursor_list(topic, tally_cursor, &tally, &error));
    expect_tally(&tally, (struct tally){0, 2, 4, 0});
    OK(service_topic_reports(service, names, 4, &reader, &error));
    expect_tally(&tally, (struct tally){2, 3, 6, 0});
    reader.report = tally_report;
    OK(service_topic_reports(service, names, 4, &reader, &error));
    expect_tally(&tally, (struct tally){2, 3, 6, 77});
    OK(service_cursor_reports(service, NULL, tally_report, &tally, &error));
    expect_tally(&tally, (struct tally){0, 3, 6, 77});
    OK(service_cursor_reports(service, "g", tally_report, &tally, &error));
    expect_tally(&tally, (struct tally){0, 2, 5, 77});
    OK(service_topic_cursor_reports(other, tally_report, &tally, &error));
    expect_tally(&tally, (struct tally){0, 1, 2, 0});
    FAILS(WALRUS_E_NOT_FOUND, service_cursor_find(other, NULL, &report, &error));
    OK(service_cursor_find(topic, "g", &report, &error));
    assert_string_equal(report.last_consumer.program, "scp");
    assert_int_equal(report.last_consumer.first_sequence, 2);
    /* A new group of the same name has had no consumer. */
    OK(service_group_delete(service, "g", &error));
    OK(service_group_create(service, "g", NULL, &error));
    place_cursor(topic, "g", 3);
    OK(service_cursor_find(topic, "g", &report, &error));
    assert_int_equal(report.last_consumer.pid, 0);
    service_topic_close(other);
}
