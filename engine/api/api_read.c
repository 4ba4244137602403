/* api_read.c - reading by position. */
#include <walrus/walrus.h>

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_era.h>

#include "base/error.h"
#include "base/probes.h"
#include "store/read/read.h"
#include "store/read/seek.h"
#include "store/topic/topic_faults.h"

void walrus_entries_free(struct walrus_entries *entries)
{
    if (!entries)
        return;
    free(entries->items);
    free(entries->buffer);
    memset(entries, 0, sizeof(*entries));
}

enum walrus_code walrus_seek_sequence(struct walrus_topic *topic, uint64_t sequence, struct walrus_position *position,
                                      struct walrus_error *error)
{
    struct walrus_error own;
    return topic_note_fault(topic, topic_seek_sequence(topic, sequence, position, &own), &own, error);
}

enum walrus_code walrus_seek_offset(struct walrus_topic *topic, uint64_t offset, struct walrus_position *position,
                                    struct walrus_error *error)
{
    struct walrus_error own;
    return topic_note_fault(topic, topic_seek_offset(topic, offset, false, position, &own), &own, error);
}

enum walrus_code walrus_seek_time(struct walrus_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                  struct walrus_error *error)
{
    struct walrus_error own;
    return topic_note_fault(topic, topic_seek_clock(topic, NULL, time_ns, position, &own), &own, error);
}

enum walrus_code walrus_seek_in_era(struct walrus_topic *topic, uint64_t sequence, uint64_t time_ns,
                                    struct walrus_position *position, struct walrus_error *error)
{
    struct walrus_error own;
    return topic_note_fault(topic, topic_seek_clock(topic, &sequence, time_ns, position, &own), &own, error);
}

static enum walrus_code read_with(typeof(topic_read_entries) *read, struct walrus_topic *topic,
                                  struct walrus_position *position, const struct walrus_read_limits *limits,
                                  struct walrus_entries *entries, struct walrus_error *error)
{
    if (!position || !limits || !entries)
        return entries_outcome(
            entries, error_set(error, WALRUS_E_INVALID, 0, "the position, the limits or the entries are NULL"));
    struct walrus_read_limits bounded = *limits;
    if (bounded.max_bytes == 0)
        bounded.max_entries = 1;
    struct walrus_error own;
    PROBE3(read_begin, topic->id, topic->name, PROBE_READ_POSITION);
    enum walrus_code code = entries_outcome(entries, read(topic, position, &bounded, entries, &own));
    PROBE4(read_end, topic->id, count_entries(entries), entries_stream_bytes(entries), code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_read_entries(struct walrus_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error)
{
    return read_with(topic_read_entries, topic, position, limits, entries, error);
}

enum walrus_code walrus_read_lines(struct walrus_topic *topic, struct walrus_position *position,
                                   const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    return read_with(topic_read_lines, topic, position, limits, entries, error);
}

enum walrus_code walrus_skip_damage(struct walrus_topic *topic, struct walrus_position *position,
                                    uint64_t *skipped_entries, struct walrus_error *error)
{
    uint64_t unwanted;
    struct walrus_error own;
    return topic_note_fault(
        topic, topic_skip_damage(topic, position, skipped_entries ? skipped_entries : &unwanted, &own), &own, error);
}

static enum walrus_code read_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, bool cached, size_t *got, struct walrus_error *error)
{
    if (!position || !got || (!buffer && size > 0))
        return error_set(error, WALRUS_E_INVALID, 0, "the position, the buffer or the pointer for the count is NULL");
    struct walrus_error own;
    PROBE3(read_begin, topic->id, topic->name, PROBE_READ_STREAM);
    enum walrus_code code = topic_read_stream(topic, position, offset, buffer, size, cached, got, &own);
    PROBE4(read_end, topic->id, (size_t)0, code == WALRUS_OK ? *got : 0, code);
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_read_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, struct walrus_error *error)
{
    return read_stream(topic, position, offset, buffer, size, false, got, error);
}

enum walrus_code walrus_read_stream_cached(struct walrus_topic *topic, struct walrus_position *position,
                                           uint64_t offset, void *buffer, size_t size, size_t *got,
                                           struct walrus_error *error)
{
    return read_stream(topic, position, offset, buffer, size, true, got, error);
}

uint64_t walrus_stream_after(const struct walrus_topic *topic, uint64_t offset, uint64_t bytes)
{
    return gaps_advance(&topic->gaps, offset, bytes);
}

uint64_t walrus_stream_gone(const struct walrus_topic *topic, uint64_t from, uint64_t to)
{
    return gaps_bytes_between(&topic->gaps, from, to);
}
