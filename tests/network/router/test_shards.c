/* The router over three shards and a directory: names, partitions, groups, unavailable shards, and moves. */
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/service/short_calls.h"
#include "fake_cluster.h"
#include "moved_jobs.h"
#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/consumer/consumer.h"
#include "service/partitions/partitions.h"
#include "service/core/topic_history.h"
#include "network/remote/router/router_state.h"
#include "service/report/prometheus.h"

#include "tests/service/conformance/cases.h"
#include "tests/service/sample_settings.h"
#include "tests/service/watched_thread.h"
#include "tests/support/comes_true.h"

#define EVENTUALLY(condition) assert_true(COMES_TRUE(condition))

#define FAILS_WITH(code, number, call)                                                                                 \
    do {                                                                                                               \
        enum walrus_code got = call;                                                                                   \
        assert_int_equal(error.system_errno, number);                                                                  \
        FAILS(code, got);                                                                                              \
    } while (0)

static char directory[64];
static struct walrus_node node;

static int set_up_unsharded(void **state)
{
    struct walrus_options options;
    (void)state;
    (void)snprintf(directory, sizeof directory, "/tmp/walrus-router-XXXXXX");
    assert_non_null(mkdtemp(directory));
    OK(walrus_options_init(&options, &error));
    options.data_dir = directory;
    options.sync.mode = WALRUS_SYNC_NONE;
    service = fake_open(&options, false);
    return 0;
}

static int set_up(void **state)
{
    (void)set_up_unsharded(state);
    fake_convert();
    OK(service_undo_configure(service, &(struct walrus_undo_settings){3600000, 1 << 30}, &error));
    return 0;
}

static int remove_file(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

static int tear_down(void **state)
{
    (void)state;
    fake_close(service);
    return nftw(directory, remove_file, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---- helpers ---- */

static void create_on(uint64_t shard, const char *name, const char *letters)
{
    fake.next_shard = shard;
    struct service_topic *made = open_topic(name, WALRUS_CREATE | WALRUS_CREATE_PARENTS);
    fake.next_shard = 0;
    assert_int_equal(service_topic_shard(made), shard);
    append_letters(made, letters);
    service_topic_close(made);
}

static void expect_topic(const char *name, uint64_t shard, const char *stream)
{
    struct service_topic *opened = open_topic(name, 0);
    assert_int_equal(service_topic_shard(opened), shard);
    expect_stream(opened, stream);
    service_topic_close(opened);
}

static bool shard_has(uint64_t shard, const char *name)
{
    return walrus_lookup(fake.shards[shard].service->log, name, &node, NULL) == WALRUS_OK;
}

static struct {
    char items[32][64];
    size_t count;
} seen;

static int see(const char *name)
{
    (void)snprintf(seen.items[seen.count++], sizeof seen.items[0], "%s", name);
    return 0;
}

static int see_node(const struct walrus_node *found, void *context)
{
    (void)context;
    return see(found->name);
}

static int see_group(const struct walrus_group_info *group, void *context)
{
    (void)context;
    return see(group->name);
}

static int see_deleted(const struct walrus_deleted_topic *deleted, void *context)
{
    (void)context;
    return see(deleted->name);
}

static void see_topic(const char *name, const struct service_topic_report *report, void *context)
{
    (void)report, (void)context;
    (void)see(name);
}

static int see_report(const struct service_cursor_report *report, void *context)
{
    (void)context;
    return see(report->cursor.group);
}

static void expect_in_order(const char *wanted)
{
    char text[512] = "";
    for (size_t i = 0, used = 0; i < seen.count; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s%s", i > 0 ? " " : "", seen.items[i]);
    seen.count = 0;
    assert_string_equal(text, wanted);
}

static int compare_texts(const void *left, const void *right)
{
    return strcmp(left, right);
}

static void expect_seen(const char *wanted)
{
    qsort(seen.items, seen.count, sizeof seen.items[0], compare_texts);
    expect_in_order(wanted);
}

static void expect_listing(const char *name, const char *wanted)
{
    OK(service_list(service, name, see_node, NULL, &error));
    expect_seen(wanted);
}

/* The home is on shard 1, and the partitions are on 2, 3 and 1. */
static void create_orders(void)
{
    OK(partitions_create(service, "orders", 3, NULL, &error));
}

/* ---- names ---- */

static void test_names_spread(void **state)
{
    struct walrus_log_info info;
    (void)state;
    create_on(1, "a", "x");
    create_on(2, "b", "y");
    create_on(3, "n/deep/c", "z");
    create_on(3, "n/d", "");
    expect_listing("", "a b n");
    expect_listing("n", "d deep");
    OK(service_list_topics(service, see_node, NULL, &error));
    expect_seen("a b n/d n/deep/c");
    OK(service_log_info(service, &info, &error));
    assert_int_equal(info.topic_count, 4);

    fake.stale_shard = 1;
    expect_topic("b", 2, "y\n");
    FAILS(WALRUS_E_NOT_FOUND, service_lookup(service, "none", &node, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_open(service, "none/t", WALRUS_CREATE, NULL, &topic, &error));
    FAILS(WALRUS_E_INVALID, service_topic_open(service, "a//b", WALRUS_CREATE, NULL, &topic, &error));
    FAILS(WALRUS_E_EXISTS, service_namespace_create(service, "b", NULL, &error));

    /* The router remembers where it last found the name. */
    OK(service_topic_delete(service, "b", &error));
    fake_retire("b");
    create_on(3, "b", "w");
    expect_topic("b", 3, "w\n");
}

static void test_reports_keep_the_order_of_names(void **state)
{
    struct service_cursor *cursor;
    char *names[] = {"c", "none", "a", "b"};
    (void)state;
    create_on(1, "a", "x");
    create_on(2, "b", "x");
    create_on(3, "c", "x");
    topic = open_topic("a", 0);
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));
    OK(service_cursor_set(cursor, 1, &error));
    const struct service_report_reader reader = {.topic = see_topic, .report = see_report};
    OK(service_topic_reports(service, names, 4, &reader, &error));
    expect_in_order("c a default b");
    OK(service_topic_reports(service, names + 3, 1, &reader, &error));
    OK(service_topic_reports(service, names + 1, 1, &reader, &error));
    expect_in_order("b");
    OK(service_cursor_close(cursor, &error));
    service_topic_close(topic);
}

static void retire_new(void)
{
    fake_retire("new");
    fake.next_shard = 3;
}

static void test_an_outdated_ticket_is_replaced(void **state)
{
    (void)state;
    fake.next_shard = 2;
    fake.shards[2].hook = retire_new;
    fake.shards[2].hooked_kind = MUTATION_TOPIC_CREATE;
    service_topic_close(open_topic("new", WALRUS_CREATE));
    assert_false(shard_has(2, "new"));
    assert_true(shard_has(3, "new"));
}

static void *create_late(void *code)
{
    *(_Atomic enum walrus_code *)code = service_namespace_create(service, "late", NULL, NULL);
    return NULL;
}

static void begin_conversion(void)
{
    fake.is_converting = true;
    fake_convert();
}

static void test_conversion(void **state)
{
    _Atomic enum walrus_code code = WALRUS_E_BUSY;
    pthread_t thread;
    (void)state;
    topic = open_topic("old", WALRUS_CREATE);
    fake.next_shard = 2;
    fake.shards[1].hook = begin_conversion;
    fake.shards[1].hooked_kind = MUTATION_NAMESPACE_CREATE;
    assert_int_equal(pthread_create(&thread, NULL, create_late, (void *)&code), 0);
    EVENTUALLY(fake.is_sharded);
    append_letters(topic, "a");
    expect_topic("old", 1, "a\n");
    expect_listing("", "old");
    assert_int_equal(code, WALRUS_E_BUSY);
    fake.is_converting = false;
    pthread_join(thread, NULL);
    assert_int_equal(code, WALRUS_OK);
    assert_true(shard_has(2, "late"));
    expect_listing("", "late old");
    FAILS_WITH(WALRUS_E_VERSION, EOPNOTSUPP,
               service_request(service, "backup.begin", NULL, &(struct service_reply){0}, &error));
    service_topic_close(topic);
}

static void test_a_group_outlasts_the_conversion(void **state)
{
    struct walrus_group_info group;
    struct consumer *consumer = NULL;
    (void)state;
    topic = open_topic("t", WALRUS_CREATE);
    struct consumer_config config = {.service = service, .topic = topic, .style = CONSUMER_HOLDS, .group = "g"};
    OK(service_group_create(service, "g", NULL, &error));
    OK(service_group_find(service, "g", &group, &error));
    config.group_id = group.id;
    fake_convert();
    for (int round = 0; round < 2; round++) { /* before the directory has the group, and after */
        OK(consumer_open(&config, &consumer, &error));
        OK(consumer_close(consumer, &error));
        OK(set_group_consistency(service, "g", NULL, &error));
    }
    OK(service_group_find(service, "g", &group, &error));
    config.group_id = group.id;
    OK(service_group_delete(service, "g", &error));
    OK(service_group_create(service, "g", NULL, &error));
    FAILS(WALRUS_E_NOT_FOUND, consumer_open(&config, &consumer, &error));
    service_topic_close(topic);
}

static void test_batches(void **state)
{
    (void)state;
    create_on(1, "a", "");
    create_on(2, "b", "");
    OK(service_keep_together(service, (char *[]){"new", "b", "n/new"}, 3, &error));
    FAILS_WITH(WALRUS_E_INVALID, EXDEV, service_keep_together(service, (char *[]){"a", "other", "b"}, 3, &error));
    struct service_batch_entry batch[] = {{open_topic("b", 0), "1", 1},
                                          {open_topic("new", WALRUS_CREATE), "2", 1},
                                          {open_topic("n/new", WALRUS_CREATE | WALRUS_CREATE_PARENTS), "3", 1},
                                          {open_topic("a", 0), "4", 1}};
    FAILS_WITH(WALRUS_E_INVALID, EXDEV, service_append_batch_topics(service, batch, 4, 0, NULL, &error));
    OK(service_append_batch_topics(service, batch, 3, 0, NULL, &error));
    expect_topic("b", 2, "1\n");
    expect_topic("n/new", 2, "3\n");
    expect_topic("a", 1, "");
    for (size_t i = 0; i < 4; i++)
        service_topic_close(batch[i].topic);
}

static void test_undo_stays_on_the_shard(void **state)
{
    uint64_t purged = 0;
    (void)state;
    create_on(3, "a", "x");
    create_on(2, "b", "y");
    create_on(1, "n/t", "");
    OK(service_lookup(service, "b", &node, &error));
    uint64_t id = node.id;
    OK(service_topic_unlink(service, "a", NULL, &error));
    OK(service_topic_unlink(service, "b", NULL, &error));
    OK(service_deleted_list(service, see_deleted, NULL, &error));
    expect_in_order("a b");
    FAILS_WITH(WALRUS_E_INVALID, EXDEV, service_topic_restore(service, "a", 0, "n/a", &error));
    FAILS(WALRUS_E_EXISTS, service_topic_restore(service, "a", 0, "n/t", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_restore(service, NULL, (uint64_t)77 << SHARD_ID_BITS, NULL, &error));
    OK(service_topic_restore(service, "a", 0, "renamed", &error));
    OK(service_topic_restore(service, NULL, id, NULL, &error));
    expect_topic("renamed", 3, "x\n");
    expect_topic("b", 2, "y\n");
    OK(service_topic_unlink(service, "renamed", NULL, &error));
    OK(service_topic_unlink(service, "b", NULL, &error));
    OK(service_topic_unlink(service, "n/t", NULL, &error));
    OK(service_topic_purge(service, "renamed", 0, &purged, &error));
    assert_int_equal(purged, 1);
    OK(service_topic_purge(service, NULL, 0, &purged, &error));
    assert_int_equal(purged, 2);
}

/* ---- partitions ---- */

static void test_partitions_spread(void **state)
{
    uint32_t lost = 0;
    (void)state;
    create_orders();
    topic = open_topic("orders/1", 0);
    append_letters(topic, "x");
    service_topic_close(topic);
    expect_topic("orders/0", 2, "");
    expect_listing("", "orders");
    expect_listing("orders", "0 1 2");
    FAILS_WITH(WALRUS_E_INVALID, EPERM, service_topic_open(service, "orders/3", WALRUS_CREATE, NULL, &topic, &error));
    FAILS(WALRUS_E_NOT_EMPTY, service_namespace_remove(service, "orders", &error));

    fake.stale_shard = 2;
    OK(service_lookup(service, "orders", &node, &error));
    assert_true(node.id >> SHARD_ID_BITS == 0);
    OK(service_change_attributes(service, "orders", node.id, &(struct walrus_attributes){0711}, WALRUS_SET_MODE,
                                 &error));
    OK(partitions_grow(service, "orders", 5, &error));
    assert_true(shard_has(3, "orders") && node.partitions == 5 && node.attributes.mode == 0711);

    fake.shards[2].clock_lead_ns = 1000000000;
    OK(partitions_unlink(service, "orders", NULL, &error));
    for (uint64_t shard = 1; shard <= FAKE_SHARDS; shard++)
        assert_false(shard_has(shard, "orders"));
    OK(partitions_restore(service, "orders", "again", &lost, &error));
    expect_listing("", "again");
    expect_listing("again", "0 1 2 3 4");
    expect_topic("again/1", 3, "x\n");

    /* The assignments of the partitions are still there. */
    create_on(1, "orders/1", "p");
    expect_topic("orders/1", 1, "p\n");
    OK(service_topic_delete(service, "orders/1", &error));
}

static void create_partition(void)
{
    service_topic_close(open_topic("orders/0", WALRUS_CREATE));
}

static void remove_orders(void)
{
    OK(service_submit(fake.shards[1].service, &(struct mutation){.kind = MUTATION_NAMESPACE_REMOVE, .name = "orders"},
                      &error));
}

static void test_a_partition_keeps_its_topic(void **state)
{
    (void)state;
    OK(service_partitions_create(service, "orders", NULL, 2, &error));
    fake.shards[1].hook = create_partition;
    fake.shards[1].hooked_kind = MUTATION_NAMESPACE_REMOVE;
    FAILS(WALRUS_E_NOT_EMPTY, service_namespace_remove(service, "orders", &error));
    expect_listing("orders", "0");

    fake.shards[3].hook = remove_orders;
    fake.shards[3].hooked_kind = MUTATION_TOPIC_CREATE;
    create_on(3, "orders/1", "");
    expect_listing("orders", "0 1");
}

/* ---- groups ---- */

static void test_groups_reach_every_shard(void **state)
{
    struct walrus_group_info group;
    struct service_cursor *cursor;
    struct group_rules samples = {0};
    struct group_rules copy;
    (void)state;
    fill_with_samples(&group_rule_table, &samples);
    OK(service_group_create(service, "g", NULL, &error));
    OK(service_group_set_rules(service, "g", &samples, GROUP_RULES_ALL, &error));
    samples.backoff_ms = 7;
    OK(service_submit(
        service, &(struct mutation){MUTATION_GROUP_SET_RULE, .name = "g", .id = GROUP_BACKOFF, .sequence = 7}, &error));
    for (size_t shard = 0; shard <= FAKE_SHARDS; shard++) {
        OK(service_group_get_rules(fake.shards[shard].service, "g", GROUP_RULES_ALL, &copy, READ_FRESH, &error));
        assert_int_equal(rules_differing(&group_rule_table, &copy, &samples), 0);
    }

    create_on(2, "a", "x");
    create_on(3, "b", "x");
    struct service_commit commits[] = {{open_topic("a", 0), 1}};
    OK(service_offsets_commit(service, "kafka", 0, commits, 1, &error));
    OK(service_group_list(service, see_group, NULL, &error));
    expect_seen("default g kafka");
    FAILS(WALRUS_E_EXISTS, service_group_create(service, "kafka", NULL, &error));
    topic = open_topic("b", 0);
    OK(service_cursor_open(topic, "kafka", NULL, &cursor, &error));
    FAILS(WALRUS_E_BUSY, service_group_reserve(service, "kafka", 0, 60000, &error));
    OK(service_cursor_close(cursor, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_cursor_open(topic, "none", NULL, &cursor, &error));
    OK(service_group_delete(service, "kafka", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(service, "kafka", &group, &error));

    fake.shards[3].is_down = true;
    FAILS(WALRUS_E_IO, service_group_delete(service, "g", &error));
    OK(service_group_find(fake.shards[2].service, "g", &group, &error));
    OK(service_group_create(service, "h", NULL, &error));
    OK(set_group_number(service, "g", GROUP_ORDERED, false, &error));
    assert_int_equal(set_group_number(service, "default", GROUP_ORDERED, true, &error), WALRUS_E_IO);
    assert_non_null(strstr(error.message, "is ordered, but shard 3 is unavailable"));
    fake.shards[3].is_down = false;
    OK(set_group_number(service, "default", GROUP_ORDERED, true, &error));
    OK(service_group_delete(service, "g", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_group_delete(service, "g", &error));
    service_topic_close(commits[0].topic);
    service_topic_close(topic);
}

/* ---- an unavailable shard ---- */

static void expect_only_first_shard_to_fail(void)
{
    struct walrus_log_info info;
    expect_listing("", "a b orders");
    expect_listing("orders", "0 1 2");
    FAILS_WITH(WALRUS_E_IO, EIO, service_lookup(service, "a", &node, &error));
    FAILS_WITH(WALRUS_E_IO, EIO, service_topic_open(service, "orders/2", WALRUS_CREATE, NULL, &topic, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_lookup(service, "none", &node, &error));
    OK(service_lookup(service, "", &node, &error));
    OK(service_lookup(service, "orders", &node, &error));
    expect_topic("b", 2, "y\n");
    expect_topic("orders/0", 2, "");
    FAILS_WITH(WALRUS_E_IO, SERVICE_INCOMPLETE, service_list_topics(service, see_node, NULL, &error));
    expect_seen("b orders/0 orders/1");
    FAILS_WITH(WALRUS_E_IO, SERVICE_INCOMPLETE, service_deleted_list(service, see_deleted, NULL, &error));
    OK(service_log_info(service, &info, &error));
    assert_int_equal(info.topic_count, 3);
}

static void test_an_unavailable_shard(void **state)
{
    (void)state;
    create_orders();
    create_on(1, "a", "x");
    create_on(2, "b", "y");
    fake.shards[1].is_down = true;
    OK(partitions_unlink(service, "b", NULL, &error));
    OK(partitions_restore(service, "b", NULL, &(uint32_t){0}, &error));
    expect_only_first_shard_to_fail();
    router_detach(service, 1);
    expect_only_first_shard_to_fail();
    fake.shards[1].is_down = false;
    OK(router_attach(service, 1, fake.shards[1].service, &error));
    expect_topic("a", 1, "x\n");
}

static void test_metrics_need_no_other_node(void **state)
{
    (void)state;
    create_orders();
    create_on(2, "b", "");
    router_detach(service, 2);
    for (size_t shard = 0; shard <= FAKE_SHARDS; shard++)
        fake.shards[shard].is_down = true;
    struct wait_scope scope = {.is_unlimited = true, .stays_local = true};
    (void)wait_scope_enter(&scope);
    OK(service_lookup(service, "", &node, &error));
    expect_listing("", "orders");
    expect_listing("orders", "1 2");
    OK(service_list_topics(service, see_node, NULL, &error));
    expect_seen("orders/1 orders/2");
    OK(service_topic_reports(service, (char *[]){"orders/1"}, 1, &(struct service_report_reader){see_topic}, &error));
    expect_seen("orders/1");
    (void)wait_scope_enter(NULL);
    assert_int_equal(fake.shards[2].connections, 0);
}

/* The home of the topic is on another node, and a group has a cursor in one of this node's two partitions. */
static void test_holds_need_no_other_node(void **state)
{
    struct buffer page = {0};
    (void)state;
    create_orders();
    OK(service_group_create(service, "left", NULL, &error));
    struct service_topic *unread = open_topic("orders/0", 0);
    append_letters(unread, "xy");
    service_topic_close(unread);
    struct service_topic *read = open_topic("orders/1", 0);
    struct service_cursor *cursor = NULL;
    OK(service_cursor_open(read, "left", NULL, &cursor, &error));
    OK(service_cursor_set(cursor, 0, &error));
    OK(service_cursor_close(cursor, &error));
    service_topic_close(read);
    router_detach(service, 1);

    struct wait_scope scope = {.is_unlimited = true, .stays_local = true};
    (void)wait_scope_enter(&scope);
    OK(prometheus_add_all(&page, service, &(struct prometheus_options){.mode = READ_NO_WAIT}, &error));
    (void)wait_scope_enter(NULL);
    buffer_append(&page, "", 1);
    assert_non_null(strstr(page.chars, "walrus_group_lag_entries{topic=\"orders/0\",group=\"left\"} 2\n"));
    assert_int_equal(fake.shards[1].connections, 0);
    buffer_free(&page);
}

/* ---- moves ---- */

/* Takes a job, lets the exchange of a switch time out, and expects the job to be held as before. */
static void interrupt_switch(struct service_cursor *cursor, bool attaches, enum fake_exchange exchange)
{
    struct walrus_entries taken = {0};
    uint32_t deliveries = 0;
    OK(service_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &taken, &error));
    assert_int_equal(taken.count, 1);
    const uint64_t sequence = taken.items[0].sequence;
    walrus_entries_free(&taken);
    fake.exchange = exchange;
    if (attaches)
        OK(router_attach(service, 2, fake.shards[2].service, &error));
    else
        FAILS(WALRUS_E_TIMED_OUT, router_hand_over(service, 2, &error));
    FAILS(WALRUS_E_TIMED_OUT, service_cursor_acknowledge(cursor, sequence, 1, &error));
    fake.exchange = EXCHANGE_WORKS;
    if (!attaches)
        OK(router_hand_over(service, 2, &error));
    OK(service_cursor_deliveries(cursor, sequence, &deliveries, &error));
    assert_int_equal(deliveries, 1);
    OK(service_cursor_acknowledge(cursor, sequence, 1, &error));
}

static void test_jobs_outlast_an_outage_in_a_switch(void **state)
{
    struct service_cursor *cursor = NULL;
    (void)state;
    create_on(2, "jobs", "abcdef");
    struct service_topic *jobs = open_topic("jobs", 0);
    OK(service_cursor_open(jobs, "default", NULL, &cursor, &error));
    interrupt_switch(cursor, false, EXCHANGE_IS_LOST);
    interrupt_switch(cursor, true, EXCHANGE_IS_LOST);
    interrupt_switch(cursor, false, EXCHANGE_IS_UNANSWERED);
    interrupt_switch(cursor, true, EXCHANGE_IS_UNANSWERED);
    interrupt_switch(cursor, false, EXCHANGE_IS_LATE);
    interrupt_switch(cursor, true, EXCHANGE_IS_LATE);
    EVENTUALLY(fake.shards[2].connections == 0);
    OK(service_cursor_close(cursor, &error));
    service_topic_close(jobs);
}

/* As on a real replica, an acknowledgement that has started gets its result only later. */
static void acknowledge_in_two_steps(struct service_cursor *cursor, uint64_t sequence)
{
    fake.shards[2].parks = true;
    const enum ack_start start = service_cursor_ack_start(cursor, (struct walrus_run){sequence, sequence + 1}, NULL, 0);
    fake.shards[2].parks = false;
    if (start == ACK_PENDING) {
        fake_complete(&fake.shards[2]);
        OK(service_cursor_ack_complete(cursor, &error));
    } else {
        assert_int_equal(start, ACK_NOT_STARTED);
        OK(service_cursor_acknowledge(cursor, sequence, 1, &error));
    }
}

/* The acknowledgement is the cursor's first call after the outage, so nothing has settled the switch. */
static void acknowledge_after_switch(struct service_cursor *cursor, bool attaches, enum fake_exchange exchange)
{
    struct walrus_entries taken = {0};
    uint64_t next = 0;
    OK(service_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &taken, &error));
    assert_int_equal(taken.count, 1);
    const uint64_t sequence = taken.items[0].sequence;
    walrus_entries_free(&taken);

    fake.exchange = exchange;
    if (attaches)
        OK(router_attach(service, 2, fake.shards[2].service, &error));
    else
        FAILS(WALRUS_E_TIMED_OUT, router_hand_over(service, 2, &error));
    fake.exchange = EXCHANGE_WORKS;

    acknowledge_in_two_steps(cursor, sequence);
    OK(service_cursor_get(cursor, &next, &error));
    assert_int_equal(next, sequence + 1);
    if (!attaches)
        OK(router_hand_over(service, 2, &error));
}

static void test_a_deferred_acknowledgement_finds_its_job(void **state)
{
    struct service_cursor *cursor = NULL;
    (void)state;
    create_on(2, "jobs", "abcdef");
    struct service_topic *jobs = open_topic("jobs", 0);
    OK(service_cursor_open(jobs, "default", NULL, &cursor, &error));
    for (enum fake_exchange exchange = EXCHANGE_IS_LOST; exchange <= EXCHANGE_IS_LATE; exchange++) {
        acknowledge_after_switch(cursor, false, exchange);
        acknowledge_after_switch(cursor, true, exchange);
    }
    OK(service_cursor_close(cursor, &error));
    service_topic_close(jobs);
}

/* The figures of a topic pass no barrier, so a new copy must first get what the client has shown. */
static void test_a_new_copy_catches_up_in_the_switch(void **state)
{
    (void)state;
    router_detach(service, 2);
    create_on(2, "t", "a");
    topic = open_topic("t", 0);
    fake.shards[2].may_lag = true;
    OK(router_attach(service, 2, fake.shards[2].service, &error));
    assert_false(fake.shards[2].may_lag);
    service_topic_close(topic);
}

/* The thread that takes a daemon's signals makes this call, so it must not wait for a majority. */
static void test_releasing_memory_passes_no_barrier(void **state)
{
    struct routed_shard *shard = &((struct router *)service->own)->shards[2];
    (void)state;
    shard->routes[shard->side].may_lag = true;
    fake.shards[2].may_lag = true;
    service_log_release_memory(service);
    shard->routes[shard->side].may_lag = false;
    assert_true(fake.shards[2].may_lag);
}

static void count_wake(void *count)
{
    ++*(atomic_uint *)count;
}

static void move_shard(bool is_here)
{
    if (is_here)
        OK(router_attach(service, 2, fake.shards[2].service, &error));
    else
        router_detach(service, 2);
}

static void test_readers_compare_their_marks_after_a_move(void **state)
{
    const struct walrus_position end = {.sequence = 1};
    struct topic_history same, other;
    struct walrus_topic_info info;
    (void)state;
    create_on(2, "t", "a");
    topic = open_topic("t", 0);
    for (unsigned round = 0; round < 2; round++) {
        OK(service_topic_info(topic, &info, &error));
        topic_history_begin(&same, &info);
        info.appended_ns--; /* as if the entry were of another history */
        topic_history_begin(&other, &info);
        move_shard(round != 0);
        OK(topic_history_info(&same, topic, end, &info, READ_FRESH, &error));
        FAILS_WITH(WALRUS_E_IO, ESTALE, topic_history_info(&other, topic, end, &info, READ_FRESH, &error));
    }
    service_topic_close(topic);
}

static void test_handles_survive_moves(void **state)
{
    const struct walrus_read_limits one = {0};
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct service_cursor *cursor;
    struct service_watch *watch;
    struct walrus_topic_info info;
    atomic_uint wakes = 0;
    (void)state;
    create_on(2, "t", "abcd");
    create_on(2, "replaced", "");
    topic = open_topic("t", 0);
    struct service_topic *replaced = open_topic("replaced", 0);
    OK(service_topic_delete(service, "replaced", &error));
    create_on(2, "replaced", "new");
    OK(service_watch_create(topic, count_wake, &wakes, &watch, &error));
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));
    for (unsigned round = 0; round < 4; round++) {
        const char letter[] = {(char)('a' + round), '\0'};
        OK(service_cursor_take(cursor, &one, 0, 0, &entries, &error));
        expect_entries(&entries, letter);
        move_shard(round % 2 != 0);
        OK(service_cursor_acknowledge(cursor, round, 1, &error));
        OK(service_read_entries(topic, &position, &one, &entries, &error));
        expect_entries(&entries, letter);
        FAILS(WALRUS_E_DELETED, service_topic_info(replaced, &info, &error));
        unsigned before = wakes;
        append_letters(topic, "z");
        EVENTUALLY(atomic_load(&wakes) > before);
    }
    walrus_entries_free(&entries);
    service_watch_destroy(watch);
    OK(service_cursor_close(cursor, &error));
    service_topic_close(replaced);
    service_topic_close(topic);
}

/* As after a recovery from a copy that lacked the topic. */
static void test_a_handle_reaches_no_successor_with_its_id(void **state)
{
    struct walrus_options options;
    struct service *recovered;
    struct walrus_topic_info info;
    char path[sizeof directory + 16];
    (void)state;
    create_on(2, "t", "a");
    topic = open_topic("t", 0);
    (void)snprintf(path, sizeof path, "%s/recovered", directory);
    OK(walrus_options_init(&options, &error));
    options.data_dir = path;
    OK(service_open_local(&options, &recovered, &error));
    struct service_topic *successor = NULL;
    struct mutation create = {MUTATION_TOPIC_CREATE, .name = "t", .flags = WALRUS_CREATE,
                              .stamp = {.time_ns = realtime_ns() + 1, .first_id = topic->id},
                              .result.topic = &successor};
    OK(service_submit(recovered, &create, &error));
    assert_int_equal(successor->id, topic->id);
    service_topic_close(successor);
    router_detach(service, 2);
    OK(router_attach(service, 2, recovered, &error));
    FAILS(WALRUS_E_DELETED, service_topic_info(topic, &info, &error));
    service_topic_close(topic);
    router_detach(service, 2);
    OK(service_close(recovered, &error));
}

static atomic_bool has_left_replica;

static void note_route(void)
{
    has_left_replica = !shard_is_local(&((struct router *)service->own)->shards[2]);
}

static void test_reads_leave_a_failed_replica_before_its_cursors(void **state)
{
    struct service_cursor *cursor;
    (void)state;
    create_on(2, "t", "a");
    topic = open_topic("t", 0);
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));
    fake.shards[2].hooked_kind = MUTATION_CURSOR_OPEN;
    fake.shards[2].hook = note_route;
    router_detach(service, 2);
    assert_true(has_left_replica);
    OK(service_cursor_close(cursor, &error));
    service_topic_close(topic);
}

static void *detach(void *context)
{
    struct watched_thread *thread = context;
    watched_thread_enter(thread);
    router_detach(service, 2);
    thread->has_returned = true;
    return NULL;
}

static bool holds_changes(uint64_t id)
{
    struct routed_shard *shard = &((struct router *)service->own)->shards[id];
    pthread_mutex_lock(&shard->mutex);
    bool holds = shard->holds_changes;
    pthread_mutex_unlock(&shard->mutex);
    return holds;
}

static void *append_second(void *context)
{
    struct watched_thread *thread = context;
    watched_thread_enter(thread);
    (void)service_append(topic, "2", 1, 0, NULL, NULL);
    thread->has_returned = true;
    return NULL;
}

static void test_a_move_waits_for_pending_appends(void **state)
{
    const struct walrus_slice first = {"1", 1};
    struct walrus_pending pending;
    pthread_t writer;
    pthread_t mover;
    struct watched_thread writing = {0};
    struct watched_thread moving = {0};
    (void)state;
    create_on(2, "t", "");
    topic = open_topic("t", 0);
    fake.shards[2].parks = true;
    OK(service_append_start(topic, &first, 1, 0, &pending, NULL, &error));
    assert_true(pending.waits);
    assert_int_equal(pthread_create(&mover, NULL, detach, &moving), 0);
    EVENTUALLY(holds_changes(2));
    assert_int_equal(pthread_create(&writer, NULL, append_second, &writing), 0);
    EVENTUALLY(watched_thread_sleeps_or_has_returned(&writing) && watched_thread_sleeps_or_has_returned(&moving));
    expect_stream(topic, ""); /* reads go on */
    assert_false(moving.has_returned);
    assert_false(writing.has_returned);
    fake_complete(&fake.shards[2]);
    pthread_join(writer, NULL);
    OK(service_append_complete(topic, &pending, &error));
    pthread_join(mover, NULL);
    expect_stream(topic, "1\n2\n");
    service_topic_close(topic);
}

static void *move_repeatedly(void *is_done)
{
    for (bool is_here = false; !*(atomic_bool *)is_done; is_here = !is_here) {
        if (is_here)
            (void)router_attach(service, 2, fake.shards[2].service, NULL);
        else
            router_detach(service, 2);
        sleep_ms(2);
    }
    return NULL;
}

static void test_work_goes_on_during_moves(void **state)
{
    const struct walrus_read_limits one = {0};
    struct walrus_entries entries = {0};
    struct service_cursor *cursor;
    struct service_watch *watch;
    atomic_bool is_done = false;
    atomic_uint wakes = 0;
    pthread_t mover;
    (void)state;
    create_on(2, "t", "");
    topic = open_topic("t", 0);
    OK(service_cursor_open(topic, NULL, NULL, &cursor, &error));
    assert_int_equal(pthread_create(&mover, NULL, move_repeatedly, &is_done), 0);
    for (uint64_t i = 0; i < 1000; i++) {
        struct service_topic *again = open_topic("t", 0);
        OK(service_watch_create(again, count_wake, &wakes, &watch, &error));
        OK(service_append(again, &i, sizeof i, 0, NULL, &error));
        service_topic_close(again);
        OK(service_cursor_take(cursor, &one, 0, 0, &entries, &error));
        assert_true(entries.count == 1 && entries.items[0].sequence == i);
        assert_memory_equal(entries.items[0].data, &i, sizeof i);
        OK(service_cursor_acknowledge(cursor, i, 1, &error));
        assert_int_equal(info_of(topic).next_sequence, i + 1);
        service_watch_destroy(watch);
    }
    is_done = true;
    pthread_join(mover, NULL);
    walrus_entries_free(&entries);
    OK(service_cursor_close(cursor, &error));
    service_topic_close(topic);
}

static void test_clients(void **state)
{
    struct service *directory_client;
    (void)state;
    router_detach(service, 2);
    router_detach(service, DIRECTORY_SHARD);
    assert_int_equal(fake.shards[2].connections, 0);
    create_on(2, "t", "x");
    OK(service_group_create(service, "g", NULL, &error));
    EVENTUALLY(fake.shards[2].connections == 0);
    expect_topic("t", 2, "x\n");

    OK(router_enter(service, DIRECTORY_SHARD, &directory_client, &error));
    FAILS(WALRUS_E_PERMISSION, service_list(directory_client, "", see_node, NULL, &error));
    FAILS(WALRUS_E_PERMISSION, service_namespace_create(directory_client, "n", NULL, &error));
    FAILS(WALRUS_E_PERMISSION,
          service_request(directory_client, "directory.other", NULL, &(struct service_reply){0}, &error));
    router_leave(service, DIRECTORY_SHARD, directory_client);
}

#define SHARDED(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SHARDED(test_names_spread),
        SHARDED(test_reports_keep_the_order_of_names),
        SHARDED(test_an_outdated_ticket_is_replaced),
        SHARDED(test_jobs_outlast_an_outage_in_a_switch),
        SHARDED(test_a_deferred_acknowledgement_finds_its_job),
        cmocka_unit_test_setup_teardown(test_conversion, set_up_unsharded, tear_down),
        cmocka_unit_test_setup_teardown(test_a_group_outlasts_the_conversion, set_up_unsharded, tear_down),
        SHARDED(test_batches),
        SHARDED(test_undo_stays_on_the_shard),
        SHARDED(test_partitions_spread),
        SHARDED(test_a_partition_keeps_its_topic),
        SHARDED(test_groups_reach_every_shard),
        SHARDED(test_an_unavailable_shard),
        SHARDED(test_metrics_need_no_other_node),
        SHARDED(test_holds_need_no_other_node),
        SHARDED(test_a_new_copy_catches_up_in_the_switch),
        SHARDED(test_releasing_memory_passes_no_barrier),
        SHARDED(test_readers_compare_their_marks_after_a_move),
        SHARDED(test_handles_survive_moves),
        SHARDED(test_a_handle_reaches_no_successor_with_its_id),
        SHARDED(test_reads_leave_a_failed_replica_before_its_cursors),
        SHARDED(test_a_move_waits_for_pending_appends),
        SHARDED(test_work_goes_on_during_moves),
        SHARDED(test_a_forced_move_keeps_every_job_and_its_worker),
        SHARDED(test_a_forced_move_keeps_the_timeout_of_a_job),
        SHARDED(test_a_move_without_a_majority_changes_nothing),
        SHARDED(test_a_dead_cursor_does_not_stop_a_move),
        SHARDED(test_a_cursor_that_closes_in_an_interrupted_move_frees_its_job),
        SHARDED(test_a_topic_is_not_taken_for_deleted_in_an_outage),
        SHARDED(test_a_pending_append_reports_its_failure),
        SHARDED(test_clients),
    };
    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
