/* partitions_rig.h - for tests that interrupt a call on a partitioned topic. Link with --wrap=mutation_apply. */
#ifndef WALRUS_TESTS_PARTITIONS_RIG_H
#define WALRUS_TESTS_PARTITIONS_RIG_H

#include <errno.h>

#include "service/consumer/consumer_rig.h"
#include "service/partitions/partitions.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "tests/service/short_calls.h"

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

static inline void keep_for_undo(uint64_t bytes)
{
    OK(service_undo_configure(rig_log, &(struct walrus_undo_settings){.time_ms = 3600000, .bytes = bytes}, &error));
}

static inline struct walrus_topic_info info_of(const char *name, uint32_t index, unsigned flags)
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

static inline void append(const char *name, uint32_t entries, size_t length)
{
    static const char payload[1 << 20];
    struct service_topic *topic = NULL;

    OK(service_topic_open(rig_log, name, 0, NULL, &topic, &error));
    for (uint32_t i = 0; i < entries; i++)
        OK(service_append(topic, payload, length, 0, NULL, &error));
    service_topic_close(topic);
}

/* Partition i gets i + 1 entries. */
static inline void create_filled(const char *name, uint32_t count)
{
    const struct partitions wanted = {.name = name, .is_directory = true};
    char partition[WALRUS_NAME_MAX + 1];

    OK(partitions_create(rig_log, name, count, &settings, &error));
    for (uint32_t i = 0; i < count; i++)
        append(partitions_name(&wanted, i, partition), i + 1, 1);
}

static inline void assert_settings(const char *name, uint32_t index)
{
    struct walrus_topic_info info = info_of(name, index, 0);

    assert_int_equal(info.settings.framing, WALRUS_FRAMING_NUL);
    assert_int_equal(info.settings.retention.mode, WALRUS_RETAIN_ALL);
    assert_int_equal(info.settings.attributes.mode, 0640);
    assert_true(info.sync_inherited);
}

static inline void assert_whole(const char *name, uint32_t count, bool is_filled)
{
    struct partitions found;

    OK(partitions_find(rig_log, name, &found, &error));
    assert_true(found.is_directory);
    assert_int_equal(found.count, count);
    for (uint32_t i = 0; i < count; i++) {
        assert_settings(name, i);
        assert_int_equal(info_of(name, i, 0).next_sequence, is_filled ? i + 1 : 0);
    }
}

static inline bool exists(const char *name)
{
    return service_lookup(rig_log, name, &(struct walrus_node){0}, NULL) == WALRUS_OK;
}

/* True if the call was interrupted. */
static inline bool ends_early(enum walrus_code code)
{
    steps_left = -1;
    assert_true(code == WALRUS_OK || code == WALRUS_E_TIMED_OUT);
    return code != WALRUS_OK;
}

#endif
