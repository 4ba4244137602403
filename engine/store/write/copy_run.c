#include "store/write/copy_run.h"

#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_logged.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "format/metadata.h"
#include "format/record_header.h"
#include "store/state/log_state.h"
#include "store/topic/eras.h"

#define RUN_BYTES_MAX (120U << 10) /* malloc() would map more anew for each run */

/* An empty tail takes entries of any age, so the first entry of a block goes the other way. Needs append_lock. */
static bool takes_runs(const struct walrus_topic *topic, const struct walrus_copies *copies)
{
    const struct block *tail = topic->writer.tail;
    return topic->writer.next_sequence == copies->stored.end && topic->writer.copy_version == copies->version && tail &&
           tail->first_sequence != topic->writer.next_sequence && !topic->writer.may_have_remains &&
           eras_last(topic) == 0 && !append_checks_ids(topic);
}

/* Any other metadata can matter to jobs, and the log's first must be announced in its catalog. */
static bool fits_run(const struct walrus_copies *copies, size_t i, bool log_has_metadata)
{
    return copies->metadata[i].length == 0 || (copies->has_logged_times && log_has_metadata &&
                                               walrus_logged_field_read(copies->metadata[i], &(uint64_t){}));
}

/* As metadata_store(), and returns the checksum. It does not read back what it has written, which would stall. */
static inline uint32_t store_logged_time(const uint8_t *field, uint8_t *extension)
{
    const uint64_t words[] = {load_le64(field) << 8 * (LOGGED_EXTENSION_BYTES - LOGGED_FIELD_BYTES),
                              load_le64(field + LOGGED_HEAD_BYTES)};
    uint32_t crc = 0;
    for (size_t i = 0; i < 2; i++) {
        store_le64(extension + 8 * i, words[i]);
        crc = crc32c_4(crc32c_4(crc, (uint32_t)words[i]), (uint32_t)(words[i] >> 32));
    }
    return crc;
}

/* Returns the size of the records, and moves `end` past them. It moves the topic's time too. Needs append_lock. */
static size_t encode(struct walrus_topic *topic, const struct walrus_copies *copies, size_t first, uint8_t *records,
                     struct topic_end_of_stream *end)
{
    const struct block *block = topic->writer.tail;
    const bool has_metadata = catalog_has(&topic->log->catalog, FORMAT_METADATA);
    size_t size = 0;
    for (size_t i = first; i < copies->count && fits_run(copies, i, has_metadata); i++) {
        const struct walrus_slice entry = copies->entries[i];
        const size_t extension = metadata_extension_bytes(copies->metadata[i]);
        const size_t need = record_bytes(extension + entry.length);
        topic->writer.append_ns = copies->times_ns[i];
        if (copies->times_ns[i] < end->time_ns || size + need > RUN_BYTES_MAX || !topic_tail_takes(topic, size + need))
            break;
        uint8_t *body = records + size + RECORD_HEADER_BYTES;
        store_le64(records + size + need - RECORD_ALIGNMENT, 0); /* the padding */
        const uint32_t crc = extension > 0 ? store_logged_time(copies->metadata[i].data, body) : 0;
        const struct record_header header = {
            .payload_crc = crc32c_copy(crc, body + extension, entry.data, entry.length),
            .payload_bytes = (uint32_t)entry.length,
            .index = (uint32_t)(end->sequence - block->first_sequence),
            .stream_offset = (uint32_t)(end->offset - block->first_offset),
            .kind = RECORD_ENTRY,
            .flags = extension > 0 ? RECORD_HAS_METADATA : 0,
            .extension_words = (uint16_t)(extension / 8),
            .durable_lag = record_lag_encode(end->sequence, topic->durable_sequence),
            .time_ns = copies->times_ns[i],
        };
        record_header_encode(&header, block->seed, records + size);
        size += need;
        *end = (struct topic_end_of_stream){end->sequence + 1, end->offset + entry.length + topic->delimiter_bytes,
                                            header.time_ns};
    }
    return size;
}

static enum walrus_code write_run(struct walrus_topic *topic, const struct append_turn *turn, const uint8_t *records,
                                  size_t size, struct append_result *result, struct walrus_error *error)
{
    struct block *block = topic->writer.tail;
    const uint64_t place = topic->writer.tail_place;
    const int rc = io_full_write_bytes(block->segment->file, records, size, block->segment_offset + place);
    enum walrus_code code = rc < 0 ? error_system(error, rc, "copy to '%s'", topic->name) : WALRUS_OK;
    if (code == WALRUS_OK) {
        atomic_store(&block->end_place, place + size);
        result->segment = block->segment;
        code = topic_note_write(topic, block->segment, NULL, turn->wait_durable ? NULL : &result->end, &result->ticket,
                                error);
    }
    if (code != WALRUS_OK) {
        append_give_up_tail(topic, block, place);
        return code;
    }
    topic->writer.tail_place = place + size;
    topic->writer.next_sequence = result->end.sequence;
    topic->writer.next_offset = result->end.offset;
    return WALRUS_OK;
}

enum walrus_code copy_run_append(struct walrus_topic *topic, struct walrus_copies *copies, size_t first,
                                 uint64_t floor_ns, struct walrus_pending *pending, struct walrus_error *error)
{
    struct append_turn turn;
    *pending = (struct walrus_pending){0};
    if (first + 1 == copies->count || !fits_run(copies, first, true))
        return WALRUS_OK;
    enum walrus_code code = marker_await(&topic->log->marker, 0, error);
    if (code != WALRUS_OK || (code = append_begin(topic, APPEND_COPIES, true, &turn, error)) != WALRUS_OK)
        return code;

    const uint64_t before_ns = topic->writer.append_ns;
    struct append_result result = {
        .end = {topic->writer.next_sequence, topic->writer.next_offset, max_u64(before_ns, floor_ns)}};
    uint8_t *records = takes_runs(topic, copies) ? malloc(RUN_BYTES_MAX) : NULL;
    const size_t size = records ? encode(topic, copies, first, records, &result.end) : 0;
    if (size > 0)
        code = write_run(topic, &turn, records, size, &result, error);
    free(records);
    if (size == 0 || code != WALRUS_OK) {
        topic->writer.append_ns = before_ns;
        append_end(topic, &turn);
        return code;
    }
    topic->writer.append_ns = result.end.time_ns;
    copies->stored.end = result.end.sequence;
    return append_finish(topic, &turn, &result, pending, error);
}
