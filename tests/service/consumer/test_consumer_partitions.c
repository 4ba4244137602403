/* Partitioned topics through the service. Each whole-topic call is interrupted at each of its steps, and repeated. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "service/consumer/partitions.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "service/consumer/consumer_rig.h"
#include "service/sample_settings.h"

static struct walrus_error error;
static int steps_left = -1; /* mutations until all fail, as after a kill; -1: no limit */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
enum walrus_code __real_mutation_apply(struct service *service, struct mutation *mutation);
enum walrus_code __wrap_mutation_apply(struct service *service, struct mutation *mutation);

enum walrus_code __wrap_mutation_apply(struct service *service, struct mutation *mutation)
{
    if (steps_left == 0)
        return service_fail(mutation->result.error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "interrupted");
    steps_left -= steps_left > 0;
    return __real_mutation_apply(service, mutation);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static const struct walrus_topic_settings settings = {
    .attributes = {.mode = 0640}, .framing = WALRUS_FRAMING_NUL, .retention = {.mode = WALRUS_RETAIN_ALL}};

static void keep_for_undo(uint64_t bytes)
{
    OK(service_undo_configure(rig_log, &(struct walrus_undo_settings){.time_ms = 3600000, .bytes = bytes}, &error));
}

static struct walrus_topic_info info_of(const char *name, uint32_t index, unsigned flags)
{
    struct partitions found;
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;

    OK(partitions_find(rig_log, name, &found, &error));
    OK(partitions_open(&found, index, flags, &topic, &error));
    OK(service_topic_info(topic, &info, &error));
    service_topic_close(topic);
    return info;
}

static void append(const char *name, uint32_t entries, size_t length)
{
    static const char payload[1 << 20];
    struct service_topic *topic = NULL;

    OK(service_topic_open(rig_log, name, 0, NULL, &topic, &error));
    for (uint32_t i = 0; i < entries; i++)
        OK(service_append(topic, payload, length, 0, NULL, &error));
    service_topic_close(topic);
}

/* Partition i gets i + 1 entries. */
static void create_filled(const char *name, uint32_t count)
{
    const struct partitions wanted = {.name = name, .is_directory = true};
    char partition[WALRUS_NAME_MAX + 1];

    OK(partitions_create(rig_log, name, count, &settings, &error));
    for (uint32_t i = 0; i < count; i++)
        append(partitions_name(&wanted, i, partition), i + 1, 1);
}

static void assert_whole(const char *name, uint32_t count, bool is_filled)
{
    struct partitions found;

    OK(partitions_find(rig_log, name, &found, &error));
    assert_true(found.is_directory);
    assert_int_equal(found.count, count);
    for (uint32_t i = 0; i < count; i++) {
        struct walrus_topic_info info = info_of(name, i, 0);

        assert_int_equal(info.settings.framing, WALRUS_FRAMING_NUL);
        assert_int_equal(info.settings.retention.mode, WALRUS_RETAIN_ALL);
        assert_int_equal(info.settings.attributes.mode, 0640);
        assert_true(info.sync_inherited);
        assert_int_equal(info.next_sequence, is_filled ? i + 1 : 0);
    }
}

static bool exists(const char *name)
{
    return service_lookup(rig_log, name, &(struct walrus_node){0}, NULL) == WALRUS_OK;
}

/* True if the call was interrupted. */
static bool ends_early(enum walrus_code code)
{
    steps_left = -1;
    assert_true(code == WALRUS_OK || code == WALRUS_E_TIMED_OUT);
    return code != WALRUS_OK;
}

static void test_names(void **state)
{
    static const char *const others[] = {"3", "/3", "o/", "o/03", "o/3x", "o/-1", "o/1024", "o/4294967296", "o/3/x"};
    struct partitions found;
    size_t length;
    uint32_t index;

    (void)state;
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        assert_false(partitions_parse_name(others[i], &length, &index));
    assert_true(partitions_parse_name("a/b/1023", &length, &index) && length == 3 && index == 1023);
    OK(partitions_find(rig_log, "t", &found, &error));
    assert_true(found.count == 1 && !found.is_directory);
    assert_int_equal(info_of("t", 0, 0).next_sequence, RIG_ENTRIES);
    assert_int_equal(partitions_open(&found, 1, WALRUS_CREATE, &(struct service_topic *){NULL}, &error),
                     WALRUS_E_RANGE);
    assert_int_equal(partitions_grow(rig_log, "t", 0, &error), WALRUS_E_INVALID);
    OK(partitions_grow(rig_log, "t", 1, &error));
    assert_int_equal(partitions_create(rig_log, "t", 2, NULL, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_create(rig_log, "o", 0, NULL, &error), WALRUS_E_INVALID);
    assert_int_equal(partitions_create(rig_log, "o", PARTITIONS_MAX + 1, NULL, &error), WALRUS_E_INVALID);
    OK(partitions_create(rig_log, "a/o", 2, NULL, &error));
    assert_int_equal(partitions_create(rig_log, "a/o", 2, NULL, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_create(rig_log, "a/o", 3, NULL, &error), WALRUS_E_EXISTS);
    assert_int_equal(partitions_grow(rig_log, "a/o", 1, &error), WALRUS_E_INVALID);
    assert_int_equal(partitions_find(rig_log, "a", &found, &error), WALRUS_E_NOT_TOPIC);
    assert_int_equal(partitions_delete(rig_log, "a", &error), WALRUS_E_NOT_TOPIC);
    assert_int_equal(partitions_find(rig_log, "b", &found, &error), WALRUS_E_NOT_FOUND);
}

static void test_interrupted_create_grow_and_delete(void **state)
{
    bool interrupted = true;
    int steps = 0;

    (void)state;
    for (; interrupted; steps++) {
        steps_left = steps;
        if (ends_early(partitions_create(rig_log, "o", 3, &settings, &error)))
            OK(partitions_create(rig_log, "o", 3, &settings, &error));
        assert_whole("o", 3, false);
        steps_left = steps;
        if (ends_early(partitions_grow(rig_log, "o", 5, &error)))
            OK(partitions_grow(rig_log, "o", 5, &error));
        assert_whole("o", 5, false);
        steps_left = steps;
        interrupted = ends_early(partitions_delete(rig_log, "o", &error));
        if (interrupted)
            OK(partitions_delete(rig_log, "o", &error));
        assert_false(exists("o"));
    }
    assert_true(steps > 6);
}

static struct topic_rules rules_of(const char *name)
{
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    struct topic_rules rules;

    OK(service_topic_open(rig_log, name, 0, NULL, &topic, &error));
    OK(service_topic_info(topic, &info, &error));
    OK(service_topic_get_rules(topic, &info, &rules, &error));
    service_topic_close(topic);
    return rules;
}

static void reset_rules(const char *name, unsigned which)
{
    struct service_topic *topic = NULL;

    OK(service_topic_open(rig_log, name, 0, NULL, &topic, &error));
    OK(service_topic_set_rules(topic, &(struct topic_rules){0}, which, &error));
    service_topic_close(topic);
}

static unsigned differences(const char *name, const struct topic_rules *wanted)
{
    const struct topic_rules present = rules_of(name);

    return rules_differing(&topic_rule_table, &present, wanted);
}

static void test_a_repeated_grow_completes_every_setting(void **state)
{
    struct topic_template template = {.attributes.mode = 0600};
    bool interrupted = true;

    (void)state;
    fill_with_samples(&topic_rule_table, &template.rules);
    for (int steps = 0; interrupted; steps++) {
        OK(service_topic_create(rig_log, "o", 0, &template, &error));
        steps_left = steps;
        interrupted = ends_early(partitions_grow(rig_log, "o", 3, &error));
        if (exists("o/1"))
            append("o/1", 1, 1); /* a producer does not wait for the repetition */
        OK(partitions_grow(rig_log, "o", 3, &error));
        assert_int_equal(differences("o/1", &template.rules), 0);
        assert_int_equal(differences("o/2", &template.rules), 0);
        OK(partitions_delete(rig_log, "o", &error));
    }
}

static void test_a_grow_keeps_what_was_set_on_purpose(void **state)
{
    struct topic_template template = {.attributes.mode = 0600};

    (void)state;
    fill_with_samples(&topic_rule_table, &template.rules);
    OK(partitions_create_from(rig_log, "o", 2, &template, &error));
    reset_rules("o/1", TOPIC_RULES_ALL);
    OK(partitions_grow(rig_log, "o", 3, &error));
    assert_int_equal(differences("o/1", &template.rules), TOPIC_RULES_ALL);
    OK(partitions_grow(rig_log, "o", 3, &error));
    assert_int_equal(differences("o/1", &template.rules), TOPIC_RULES_AT_CREATION);

    reset_rules("o/0", TOPIC_RULES_ALL);
    OK(partitions_grow(rig_log, "o", 3, &error));
    assert_int_equal(differences("o/2", &template.rules), 0);
}

static void test_a_writer_completes_the_creation(void **state)
{
    struct partitions found;

    (void)state;
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "o", 2, &settings, &error)));
    OK(partitions_find(rig_log, "o", &found, &error));
    assert_int_equal(partitions_open(&found, 1, 0, &(struct service_topic *){NULL}, &error), WALRUS_E_NOT_FOUND);
    (void)info_of("o", 1, WALRUS_CREATE);
    assert_whole("o", 2, false);
}

static void test_interrupted_unlink_and_restore(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 6); /* an older and larger topic of the name must not get in the way */
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    create_filled("o", 3);
    for (int steps = 2; interrupted; steps++) {
        steps_left = steps;
        interrupted = ends_early(partitions_unlink(rig_log, "o", NULL, &error));
        if (interrupted) {
            struct partitions found;

            OK(partitions_find(rig_log, "o", &found, &error));
            assert_int_equal(partitions_open(&found, 0, WALRUS_CREATE, &(struct service_topic *){NULL}, &error),
                             WALRUS_E_DELETED);
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
            assert_whole("o", 3, true);
            OK(partitions_unlink(rig_log, "o", NULL, &error));
        }
        assert_false(exists("o"));
        steps_left = steps - 2;
        if (ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)))
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_whole("o", 3, true);
        assert_int_equal(lost, 0);
    }
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    OK(partitions_restore(rig_log, "o", "x/old", &lost, &error));
    assert_whole("x/old", 6, true);
}

/* A `count` of 0 means a plain topic. Only `filled` gets an entry, if it is not NULL. */
static void create_and_unlink(uint32_t count, const char *filled)
{
    struct service_topic *topic = NULL;

    if (count == 0)
        OK(service_topic_open(rig_log, "o", WALRUS_CREATE, &settings, &topic, &error));
    else
        OK(partitions_create(rig_log, "o", count, &settings, &error));
    service_topic_close(topic);
    if (filled != NULL)
        append(filled, 1, 1);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
}

/* Restores and deletes a topic, which must be what create_and_unlink() makes of these arguments. */
static void assert_restores(uint32_t count, const char *filled)
{
    char name[WALRUS_NAME_MAX + 1];
    struct partitions found;
    uint32_t lost;

    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 0);
    OK(partitions_find(rig_log, "o", &found, &error));
    assert_int_equal(found.is_directory ? found.count : 0, count);
    for (uint32_t i = 0; i < found.count; i++)
        assert_int_equal(info_of("o", i, 0).next_sequence,
                         filled != NULL && strcmp(partitions_name(&found, i, name), filled) == 0);
    OK(partitions_delete(rig_log, "o", &error));
}

static void test_a_restore_prefers_a_topic_with_entries(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(0, "o");
    create_and_unlink(4, NULL);
    create_and_unlink(3, "o/1");
    create_and_unlink(0, "o");
    create_and_unlink(2, "o/0");
    create_and_unlink(0, NULL);

    assert_restores(2, "o/0");
    assert_restores(0, "o");
    assert_restores(3, "o/1");
    assert_restores(0, "o");
    assert_restores(0, NULL);
    assert_restores(4, NULL);
}

static void test_an_interrupted_restore_mixes_no_topics(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(4, "o/2");
    create_and_unlink(0, "o");
    for (int steps = 0;; steps++) {
        create_and_unlink(3, "o/0");
        create_and_unlink(0, NULL);
        steps_left = steps;
        if (!ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)))
            break;
        assert_restores(3, "o/0");
    }
    assert_int_equal(info_of("o", 0, 0).next_sequence, 1);
    OK(partitions_delete(rig_log, "o", &error));
    assert_restores(0, "o");
    assert_restores(4, "o/2");
}

static void test_an_interrupted_unlink_gets_its_empty_partition_back(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    create_and_unlink(2, "o/0");
    create_and_unlink(0, "o");
    OK(partitions_create(rig_log, "o", 2, &settings, &error));
    append("o/1", 1, 1);
    steps_left = 2;
    assert_true(ends_early(partitions_unlink(rig_log, "o", NULL, &error)));
    assert_true(!exists("o/0") && exists("o/1"));
    assert_restores(2, "o/1");
}

/* Tries a restore when the deletion of a new topic has ended after `gone` of its three partitions. */
static void assert_gaps_stay(int gone)
{
    uint32_t lost;

    create_filled("o", 3);
    steps_left = 1 + gone;
    assert_true(ends_early(partitions_delete(rig_log, "o", &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    assert_false(exists("o/0"));
    OK(partitions_delete(rig_log, "o", &error));
}

static void test_a_restore_fills_no_gaps_of_an_interrupted_deletion(void **state)
{
    (void)state;
    keep_for_undo(1U << 30);
    for (uint32_t count = 2; count <= 4; count++) {
        /* An empty directory with room for all partitions may be the kept topic's own. */
        for (int gone = 1; gone <= (count <= 3 ? 2 : 3); gone++) {
            create_and_unlink(count, "o/0");
            assert_gaps_stay(gone);
            assert_restores(count, "o/0");
        }
    }

    create_and_unlink(3, "o/2");
    create_and_unlink(2, "o/0");
    assert_gaps_stay(3);

    keep_for_undo(4U << 20);
    for (int gone = 1; gone <= 2; gone++) {
        create_filled("o", 3);
        append(gone == 1 ? "o/0" : "o/2", 6, 1 << 20); /* too large to be kept */
        OK(partitions_unlink(rig_log, "o", NULL, &error));
        assert_gaps_stay(gone);
    }
}

static void test_a_restore_fills_no_gaps_of_an_interrupted_creation(void **state)
{
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_create(rig_log, "o", 3, &settings, &error)));
    assert_int_equal(partitions_restore(rig_log, "o", NULL, &lost, &error), WALRUS_E_EXISTS);
    assert_true(exists("o/0") && !exists("o/1"));

    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", "old", &lost, &error)));
    assert_true(exists("old/0"));
    OK(partitions_restore(rig_log, "o", "old", &lost, &error));
    assert_whole("old", 3, true);
}

static void test_an_interrupted_restore_replaces_no_lost_partition_with_an_older_one(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    for (int steps = 0; interrupted; steps++) {
        create_and_unlink(2, "o/0");
        create_filled("o", 2);
        append("o/0", 6, 1 << 20);
        OK(partitions_unlink(rig_log, "o", NULL, &error));
        steps_left = steps;
        interrupted = ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error));
        if (interrupted && !exists("o/0"))
            OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_int_equal(info_of("o", 0, 0).next_sequence, 0);
        assert_int_equal(info_of("o", 1, 0).next_sequence, 2);
        OK(partitions_delete(rig_log, "o", &error));
        OK(partitions_purge(rig_log, "o", &(uint64_t){0}, &error));
    }
}

static void test_interruptions_with_partitions_that_undo_cannot_keep(void **state)
{
    bool interrupted = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    for (int steps = 2; interrupted; steps++) {
        create_filled("o", 2);
        append("o/1", 6, 1 << 20);
        steps_left = steps;
        interrupted = ends_early(partitions_unlink(rig_log, "o", NULL, &error));
        OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
        assert_int_equal(info_of("o", 0, 0).next_sequence, 1);
        assert_true(exists("o/1"));
        OK(partitions_delete(rig_log, "o", &error));
    }

    create_filled("o", 2);
    append("o/0", 6, 1 << 20);
    append("o/1", 6, 1 << 20);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    steps_left = 2;
    assert_true(ends_early(partitions_restore(rig_log, "o", NULL, &lost, &error)));
    assert_true(exists("o/0") && !exists("o/1"));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_true(exists("o/1"));
}

static void test_a_partition_that_undo_cannot_keep(void **state)
{
    bool restorable = true;
    uint32_t lost;

    (void)state;
    keep_for_undo(4U << 20);
    create_filled("o", 3);
    append("o/2", 6, 1 << 20);
    OK(partitions_unlink(rig_log, "o", &restorable, &error));
    assert_false(restorable);
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    assert_int_equal(lost, 1);
    assert_int_equal(info_of("o", 1, 0).next_sequence, 2);
    assert_int_equal(info_of("o", 2, 0).next_sequence, 0);
    assert_int_equal(info_of("o", 2, 0).settings.attributes.mode, 0640);
}

static void test_a_restore_gives_no_more_access(void **state)
{
    struct walrus_node node;
    uint32_t lost;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 2);
    OK(service_set_attributes(rig_log, "o", &(struct walrus_attributes){.mode = 0700}, &error));
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    OK(partitions_restore(rig_log, "o", NULL, &lost, &error));
    OK(service_lookup(rig_log, "o", &node, &error));
    assert_int_equal(node.attributes.mode, 0700);
}

static void test_purge_spares_an_ordinary_namespace(void **state)
{
    struct service_topic *topic = NULL;
    uint64_t purged;

    (void)state;
    keep_for_undo(1U << 30);
    create_filled("o", 3);
    OK(partitions_unlink(rig_log, "o", NULL, &error));
    OK(service_topic_open(rig_log, "n/0", WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topic, &error));
    service_topic_close(topic);
    OK(partitions_unlink(rig_log, "n/0", NULL, &error));
    assert_int_equal(partitions_purge(rig_log, "n", &purged, &error), WALRUS_E_NOT_FOUND);
    OK(partitions_purge(rig_log, "o", &purged, &error));
    assert_int_equal(purged, 3);
}

/* The values are those of kafka-python's murmur2(), which follows the Java client. */
static void test_keys(void **state)
{
    static const struct {
        const char *key;
        uint32_t hash;
    } known[] = {
        {"", 0x106e08d9U},
        {"a", 0xa2d0b27cU},
        {"21", 0xc5f2f8ecU},
        {"abc", 0x1c94221bU},
        {"four", 0x11dc003eU},
        {"customer-7", 0xb37a4cf7U},
        {"\xff\xfe\xfd\xfc\xfb\xfa\xf9", 0xf6176f45U},
    };

    (void)state;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        assert_int_equal(partitions_of_key(known[i].key, strlen(known[i].key), 1000003),
                         (known[i].hash & 0x7fffffff) % 1000003);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(test_names),
        RIG_TEST(test_interrupted_create_grow_and_delete),
        RIG_TEST(test_a_repeated_grow_completes_every_setting),
        RIG_TEST(test_a_grow_keeps_what_was_set_on_purpose),
        RIG_TEST(test_a_writer_completes_the_creation),
        RIG_TEST(test_interrupted_unlink_and_restore),
        RIG_TEST(test_a_restore_prefers_a_topic_with_entries),
        RIG_TEST(test_an_interrupted_restore_mixes_no_topics),
        RIG_TEST(test_an_interrupted_unlink_gets_its_empty_partition_back),
        RIG_TEST(test_a_restore_fills_no_gaps_of_an_interrupted_deletion),
        RIG_TEST(test_a_restore_fills_no_gaps_of_an_interrupted_creation),
        RIG_TEST(test_an_interrupted_restore_replaces_no_lost_partition_with_an_older_one),
        RIG_TEST(test_interruptions_with_partitions_that_undo_cannot_keep),
        RIG_TEST(test_a_partition_that_undo_cannot_keep),
        RIG_TEST(test_a_restore_gives_no_more_access),
        RIG_TEST(test_purge_spares_an_ordinary_namespace),
        cmocka_unit_test(test_keys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
