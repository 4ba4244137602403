/* cases_broker.c - conformance of the calls of broker.h. */
#include "cases.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "service/core/broker.h"

#define HOUR_MS 3600000U
#define TEXT_BYTES 200

static int add_partitions(const struct walrus_node *node, void *sum)
{
    *(uint32_t *)sum += node->partitions;
    return 0;
}

static uint32_t partitions_of(const char *name)
{
    struct walrus_node node;
    OK(service_lookup_current(service, name, &node, &error));
    return node.partitions;
}

void test_partitions(void **state)
{
    struct service_topic *refused = NULL;
    uint32_t sum = 0;
    (void)state;
    FAILS(WALRUS_E_INVALID, service_partitions_create(service, "p", NULL, 0, &error));
    FAILS(WALRUS_E_INVALID, service_partitions_create(service, "p", NULL, WALRUS_PARTITIONS_MAX + 1, &error));
    OK(service_partitions_create(service, "p", NULL, 2, &error));
    FAILS(WALRUS_E_EXISTS, service_partitions_create(service, "p", NULL, 3, &error));
    service_topic_close(open_topic("p/1", WALRUS_CREATE));
    FAILS(WALRUS_E_INVALID, service_topic_open(service, "p/2", WALRUS_CREATE, NULL, &refused, &error));
    FAILS(WALRUS_E_INVALID, service_topic_open(service, "p/01", WALRUS_CREATE, NULL, &refused, &error));
    FAILS(WALRUS_E_INVALID, service_namespace_create(service, "p/0", NULL, &error));
    FAILS(WALRUS_E_INVALID, service_partitions_grow(service, "p", 1, &error));
    FAILS(WALRUS_E_NOT_NAMESPACE, service_partitions_grow(service, "t", 2, &error));
    OK(service_partitions_grow(service, "p", 3, &error));
    OK(service_partitions_grow(service, "p", 3, &error));
    OK(service_set_attributes(service, "p", &(struct walrus_attributes){.mode = 0777}, &error));
    service_topic_close(open_topic("plain/x", WALRUS_CREATE | WALRUS_CREATE_PARENTS));
    FAILS(WALRUS_E_NOT_EMPTY, service_partitions_grow(service, "plain", 2, &error));
    OK(service_partitions_create(service, "gone", NULL, 7, &error));
    OK(service_namespace_remove(service, "gone", &error));
    OK(service_namespace_create(service, "gone", NULL, &error));
    reopen();
    assert_int_equal(partitions_of("p"), 3);
    assert_int_equal(partitions_of("gone"), 0);
    OK(service_list(service, "", add_partitions, &sum, &error));
    assert_int_equal(sum, 3);
}

void test_split(void **state)
{
    struct service_topic *other = NULL;
    (void)state;
    append_letters(topic, "ab");
    FAILS(WALRUS_E_NOT_FOUND, service_topic_split(service, "missing", 2, &error));
    FAILS(WALRUS_E_INVALID, service_topic_split(service, "t", WALRUS_PARTITIONS_MAX + 1, &error));
    OK(service_topic_split(service, "t", 2, &error));
    FAILS(WALRUS_E_NOT_TOPIC, service_topic_split(service, "t", 3, &error));
    FAILS(WALRUS_E_INVALID, service_topic_split(service, "t/0", 2, &error));
    FAILS(WALRUS_E_NOT_TOPIC, service_topic_open(service, "t", WALRUS_CREATE, NULL, &other, &error));
    append_letters(topic, "c"); /* through the handle with the old name */
    OK(service_topic_reopen(holder_service(), &(struct topic_identity){info_of(topic).id, .name = "t"}, &other,
                            READ_FRESH, &error));
    assert_string_equal(service_topic_name(other), "t/0");
    assert_int_equal(info_of(other).id, info_of(topic).id);
    assert_int_equal(info_of(other).next_sequence, 3);
    assert_int_equal(partitions_of("t"), 2);
    service_topic_close(other);
}

/* One entry for each letter. */
static enum walrus_code produce(struct service_producer producer, const char *letters, uint64_t *sequence)
{
    struct walrus_slice entries[8];
    struct service_batch batch = {.topic = topic,
                                  .entries = entries,
                                  .count = strlen(letters),
                                  .flags = WALRUS_DURABLE,
                                  .has_producer = true,
                                  .producer = producer};
    for (size_t i = 0; i < batch.count; i++)
        entries[i] = (struct walrus_slice){letters + i, 1};
    enum walrus_code code = service_batch_start(&batch, &error);
    if (code == WALRUS_OK)
        code = service_batch_complete(&batch, &error);
    *sequence = batch.receipt.sequence;
    return code;
}

void test_producers(void **state)
{
    uint64_t id = 0;
    uint64_t other = 0;
    uint64_t sequence = 0;
    (void)state;
    OK(service_producer_id(&id, &error));
    OK(service_producer_id(&other, &error));
    assert_true(id != other && id <= INT64_MAX);
    append_letters(topic, "a");
    OK(produce((struct service_producer){id, 1, 10}, "bc", &sequence));
    OK(produce((struct service_producer){id, 1, 12}, "d", &sequence));
    for (int round = 0; round < 2; round++) {
        OK(produce((struct service_producer){id, 1, 10}, "bc", &sequence));
        assert_true(service_producer_is_known(topic, id));
        assert_false(service_producer_is_known(topic, other));
        assert_int_equal(sequence, 1);
        FAILS(SERVICE_E_OUT_OF_ORDER, produce((struct service_producer){id, 1, 14}, "x", &sequence));
        FAILS(SERVICE_E_FENCED, produce((struct service_producer){id, 0, 13}, "x", &sequence));
        reopen();
    }
    OK(produce((struct service_producer){id, 2, 0}, "e", &sequence));
    expect_stream(topic, "a\nb\nc\nd\ne\n");
}

void test_pipelined_batches(void **state)
{
    enum { BATCHES = 5 };
    uint8_t bytes[16];
    struct walrus_slice metadata = {bytes, 0};
    struct service_batch batches[BATCHES];
    struct walrus_topic_info info;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    (void)state;
    OK(walrus_metadata_add(bytes, sizeof bytes, &metadata.length,
                           &(struct walrus_field){.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = 7}, &error));
    for (uint32_t i = 0; i < BATCHES; i++) {
        batches[i] = (struct service_batch){.topic = topic,
                                            .entries = &(struct walrus_slice){&"abcde"[i], 1},
                                            .metadata = &metadata,
                                            .count = 1,
                                            .flags = WALRUS_DURABLE,
                                            .has_producer = true,
                                            .producer = {.id = 5, .first_number = i}};
        OK(service_batch_start(&batches[i], &error));
    }
    for (uint32_t i = 0; i < BATCHES; i++) {
        OK(service_batch_complete(&batches[i], &error));
        assert_int_equal(batches[i].receipt.sequence, i);
    }
    OK(service_topic_info_current(topic, &info, &error));
    assert_int_equal(info.next_sequence, BATCHES);
    OK(service_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 100}, &entries, &error));
    expect_entries(&entries, "abcde");
    assert_int_equal(walrus_entry_metadata(&entries.items[0]).length, metadata.length);
    walrus_entries_free(&entries);
}

static int describe_offset(const struct service_offset *offset, void *text)
{
    size_t used = strlen(text);
    (void)snprintf((char *)text + used, TEXT_BYTES - used, "%s=%" PRId64 "(%s)", offset->topic, offset->offset,
                   offset->text);
    return 0;
}

static void expect_offsets(const char *group, struct service_topic *of, const char *wanted)
{
    char text[TEXT_BYTES] = "";
    OK(service_offsets_list(service, group, of, describe_offset, text, &error));
    assert_string_equal(text, wanted);
}

static enum walrus_code commit(uint64_t epoch, int64_t offset, const char *text)
{
    return service_offsets_commit(service, "g", epoch, &(struct service_commit){topic, offset, text}, 1, &error);
}

void test_commits(void **state)
{
    struct service_topic *other = open_topic("u", WALRUS_CREATE);
    struct service_topic *deleted = open_topic("v", WALRUS_CREATE);
    struct service_commit commits[] = {{topic, 1, "one"}, {deleted, 0}, {other, 9}};
    struct service_cursor *cursor = NULL;
    struct walrus_group_info group;
    uint64_t sequence = 0;
    (void)state;
    append_letters(topic, "abc");
    expect_offsets("g", NULL, "");
    OK(service_topic_delete(service, "v", &error));
    FAILS(WALRUS_E_DELETED, service_offsets_commit(service, "g", 5, commits, 3, &error));
    assert_true(commits[0].code == WALRUS_OK && commits[1].code == WALRUS_E_DELETED && commits[2].code == WALRUS_OK);
    expect_offsets("g", other, "u=9()");
    OK(service_cursor_delete(other, "g", &error));
    service_topic_close(other);
    service_topic_close(deleted);
    reopen();
    OK(service_group_find(service, "g", &group, &error));
    assert_true(group.is_temporary);
    FAILS(SERVICE_E_FENCED, commit(4, 0, NULL));
    expect_offsets("g", NULL, "t=1(one)");
    OK(service_offsets_fence(topic, 6, &error));
    FAILS(SERVICE_E_FENCED, commit(5, 0, NULL));

    OK(service_cursor_open(topic, "g", NULL, &cursor, &error));
    OK(service_cursor_get(cursor, &sequence, &error));
    assert_int_equal(sequence, 1);
    FAILS(WALRUS_E_BUSY, commit(6, 0, NULL));
    OK(service_cursor_set(cursor, 2, &error));
    OK(service_cursor_close(cursor, &error));
    expect_offsets("g", topic, "t=2()");
    OK(commit(0, -1, NULL));
    expect_offsets("g", topic, "t=-1()");
}

void test_reservations(void **state)
{
    struct service_cursor *cursor = NULL;
    struct walrus_group_info group;
    uint64_t deleted = 0;
    (void)state;
    OK(service_group_reserve(service, "g", 3, HOUR_MS, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(service, "g", &group, &error));
    FAILS(SERVICE_E_FENCED, service_group_reserve(service, "g", 2, 0, &error));
    OK(commit(3, 0, NULL));
    FAILS(WALRUS_E_BUSY, service_cursor_open(topic, "g", NULL, &cursor, &error));
    FAILS(WALRUS_E_BUSY, service_group_delete(service, "g", &error));
    OK(service_group_create(service, "kept", NULL, &error));
    OK(service_groups_expire(service, 0, &deleted, &error));
    assert_int_equal(deleted, 0);
    OK(service_group_reserve(service, "g", 3, 0, &error));
    OK(service_cursor_open(topic, "g", NULL, &cursor, &error));
    FAILS(WALRUS_E_BUSY, service_group_reserve(service, "g", 3, HOUR_MS, &error));
    OK(service_group_reserve(service, "g", 3, 0, &error));
    OK(service_cursor_close(cursor, &error));
    OK(service_groups_expire(service, HOUR_MS, &deleted, &error));
    assert_int_equal(deleted, 0);
    OK(service_groups_expire(service, 0, &deleted, &error));
    assert_int_equal(deleted, 1);
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(service, "g", &group, &error));
}

static int describe_broker(const struct service_broker *broker, void *text)
{
    (void)snprintf((char *)text + 4 * (broker->node - 1), 4, "%s%c", broker->address, broker->epoch != 0 ? '*' : '-');
    return 0;
}

void test_brokers(void **state)
{
    char text[2][4] = {""};
    uint64_t first = 0;
    uint64_t epoch = 0;
    (void)state;
    OK(service_broker_announce(service, 1, "a", HOUR_MS, &first, &error));
    OK(service_broker_announce(service, 2, "b", HOUR_MS, &epoch, &error));
    assert_true(first > 0 && epoch == 0);
    OK(service_broker_announce(service, 1, "a", HOUR_MS, &epoch, &error));
    assert_int_equal(epoch, first);
    OK(service_broker_list(service, describe_broker, text, READ_FRESH, &error));
    assert_string_equal(text[0], "a*");
    assert_string_equal(text[1], "b-");
    OK(service_broker_announce(service, 1, "a", 0, &epoch, &error));
    OK(service_broker_announce(service, 2, "b", HOUR_MS, &epoch, &error));
    assert_true(epoch > first);
    FAILS(SERVICE_E_FENCED, commit(first, 0, NULL));
}
