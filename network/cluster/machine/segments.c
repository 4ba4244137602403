#include "network/cluster/machine/segments.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define RUN_BYTES 16

/* `runs` holds pairs of numbers: a segment, and the leader that sealed it and those after it, up to the next pair. */
struct topic_segments {
    uint64_t id;
    struct buffer runs;
    UT_hash_handle hh;
};

static struct topic_segments *find(const struct segments *segments, uint64_t id)
{
    struct topic_segments *topic = NULL;
    HASH_FIND(hh, segments->topics, &id, sizeof id, topic);
    return topic;
}

static struct topic_segments *find_or_add(struct segments *segments, uint64_t id)
{
    struct topic_segments *topic = find(segments, id);
    if (topic != NULL)
        return topic;
    topic = calloc(1, sizeof *topic);
    if (topic == NULL)
        return NULL;
    topic->id = id;
    HASH_ADD(hh, segments->topics, id, sizeof id, topic);
    if (topic->hh.tbl != NULL)
        return topic;
    free(topic);
    return NULL;
}

int segments_note(struct segments *segments, uint64_t topic_id, uint64_t first, uint64_t end, uint64_t leader)
{
    if (first / segments->size == end / segments->size)
        return 0;
    struct topic_segments *topic = find_or_add(segments, topic_id);
    if (topic == NULL)
        return -1;
    struct buffer *runs = &topic->runs;
    if (runs->length == 0 || wire_load64(runs->bytes + runs->length - 8) != leader) {
        wire_put_number(runs, first / segments->size + 1);
        wire_put_number(runs, leader);
    }
    return runs->failed ? -1 : 1;
}

static void free_topic(struct topic_segments *topic)
{
    buffer_free(&topic->runs);
    free(topic);
}

void segments_forget(struct segments *segments, uint64_t topic_id)
{
    struct topic_segments *topic = find(segments, topic_id);
    if (topic == NULL)
        return;
    HASH_DEL(segments->topics, topic);
    free_topic(topic);
}

void segments_clear(struct segments *segments)
{
    struct topic_segments *topic = segments->topics;
    HASH_CLEAR(hh, segments->topics);
    while (topic != NULL) {
        struct topic_segments *next = topic->hh.next;
        free_topic(topic);
        topic = next;
    }
}

static void put_pair(struct buffer *json, const char *before, uint64_t key, uint64_t value)
{
    char text[64];
    buffer_append(json, text, (size_t)snprintf(text, sizeof text, "%s\"%" PRIu64 "\":%" PRIu64, before, key, value));
}

/* Not built with jansson: a topic can have millions of segments, and a tree of them would take ten times the memory. */
void segments_describe(const struct segments *segments, uint64_t topic_id, uint64_t next_sequence, uint64_t leader,
                       struct buffer *json)
{
    static const char middle[] = "},\"segment_leaders\":{";
    const struct topic_segments *topic = find(segments, topic_id);
    uint64_t sealed = next_sequence / segments->size;
    uint64_t sealer = segments->founder;
    size_t run = 0;
    char head[200];
    buffer_append(json, head,
                  (size_t)snprintf(head, sizeof head,
                                   "{\"current_segment\":%" PRIu64 ",\"leader_node\":%" PRIu64
                                   ",\"last_sealed_entry_offset\":%" PRIu64 ",\"sealed_segments\":{",
                                   sealed + 1, leader, sealed * segments->size));
    for (uint64_t k = 1; k <= sealed; k++)
        put_pair(json, k > 1 ? "," : "", k, segments->size);
    buffer_append(json, middle, sizeof middle - 1);
    for (uint64_t k = 1; k <= sealed; k++) {
        for (; topic != NULL && run < topic->runs.length && wire_load64(topic->runs.bytes + run) <= k; run += RUN_BYTES)
            sealer = wire_load64(topic->runs.bytes + run + 8);
        put_pair(json, k > 1 ? "," : "", k, sealer);
    }
    put_pair(json, sealed > 0 ? "," : "", sealed + 1, leader);
    buffer_append(json, "}}", 2);
}

void segments_save(const struct segments *segments, struct buffer *to)
{
    wire_put_number(to, segments->size);
    wire_put_number(to, segments->founder);
    wire_put_number(to, HASH_COUNT(segments->topics));
    for (const struct topic_segments *topic = segments->topics; topic != NULL; topic = topic->hh.next) {
        wire_put_number(to, topic->id);
        wire_put_block(to, topic->runs.bytes, topic->runs.length);
    }
}

bool segments_load(struct segments *segments, struct wire_reader *from)
{
    segments->size = wire_number(from);
    segments->founder = wire_number(from);
    for (uint64_t left = wire_number(from); left > 0 && !from->failed; left--) {
        struct topic_segments *topic = find_or_add(segments, wire_number(from));
        struct walrus_slice runs = wire_block(from);
        if (topic == NULL || runs.length % RUN_BYTES != 0)
            return false;
        buffer_append(&topic->runs, runs.data, runs.length);
        if (topic->runs.failed)
            return false;
    }
    return !from->failed && segments->size > 0;
}
