/* scheduling.h - entries with a key or a due time, whose payloads are payload_fill(key = sequence). */
#ifndef WALRUS_TESTS_SCHEDULING_H
#define WALRUS_TESTS_SCHEDULING_H

#include "queueing.h"

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#define MS_NS UINT64_C(1000000)
#define HOUR_NS (3600000 * MS_NS)

struct job_metadata {
    uint8_t bytes[128];
    size_t length;
};

HELPER void add_header(struct job_metadata *metadata, const char *name, const char *value)
{
    const struct walrus_field field = {
        .kind = WALRUS_FIELD_HEADER, .name = {name, strlen(name)}, .value = {value, value ? strlen(value) : 0}};
    REQUIRE(walrus_metadata_add(metadata->bytes, sizeof metadata->bytes, &metadata->length, &field, NULL) == WALRUS_OK);
}

/* NULL: no key. 0: no time. */
HELPER struct job_metadata metadata_of(const char *key, uint64_t due_ns)
{
    struct job_metadata metadata = {0};
    char time[32];
    const struct walrus_field field = {.kind = WALRUS_FIELD_KEY, .value = {key, key ? strlen(key) : 0}};
    REQUIRE(!key ||
            walrus_metadata_add(metadata.bytes, sizeof metadata.bytes, &metadata.length, &field, NULL) == WALRUS_OK);
    if (due_ns != 0) {
        (void)snprintf(time, sizeof time, "@%" PRIu64 ".%09" PRIu64, due_ns / (1000 * MS_NS), due_ns % (1000 * MS_NS));
        add_header(&metadata, WALRUS_NOT_BEFORE, time);
    }
    return metadata;
}

HELPER enum walrus_code append_with(struct walrus_topic *topic, struct job_metadata metadata, size_t length,
                                    struct walrus_error *error)
{
    struct walrus_topic_info info;
    uint8_t *payload = malloc(length + 1);
    REQUIRE(payload && walrus_topic_info(topic, &info, NULL) == WALRUS_OK);
    payload_fill(payload, length, info.next_sequence);
    enum walrus_code code =
        walrus_append_with_metadata(topic, &(struct walrus_slice){payload, length},
                                    &(struct walrus_slice){metadata.bytes, metadata.length}, 1, 0, NULL, NULL, error);
    free(payload);
    return code;
}

HELPER void append_job(struct walrus_topic *topic, const char *key, uint64_t due_ns)
{
    REQUIRE(append_with(topic, metadata_of(key, due_ns), 10, NULL) == WALRUS_OK);
}

/* One entry for each letter, which is its key. '-' has none. */
HELPER void append_keys(struct walrus_topic *topic, const char *keys)
{
    for (; *keys != '\0'; keys++)
        append_job(topic, *keys == '-' ? NULL : (char[]){*keys, '\0'}, 0);
}

HELPER struct walrus_schedule_info schedule_of(struct walrus_topic *topic)
{
    struct walrus_schedule_info schedule = {0};
    OK(walrus_cursor_find(topic, NULL, NULL, &(struct walrus_cursor_parts){.schedule = &schedule}, &failure));
    return schedule;
}

HELPER void take_none(struct walrus_cursor *cursor)
{
    take_expect(cursor, 1, 0, 0, 0);
}

HELPER void count_wake(void *wakes)
{
    atomic_fetch_add((_Atomic unsigned *)wakes, 1);
}

/* Replaces the log with what a power cut leaves of it. */
HELPER struct jobs cut_power(struct temp_log *temp, struct jobs jobs, uint64_t seed)
{
    struct memory_disk *left = memory_disk_crash(temp->disk, seed);
    close_jobs(temp, jobs);
    memory_disk_destroy(temp->disk);
    temp->disk = left;
    return open_jobs(temp, 0);
}

#endif
