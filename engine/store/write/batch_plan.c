#include "store/write/batch_plan.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "base/random.h"
#include "format/line_run.h"
#include "format/record_run.h"
#include "store/state/log_state.h"
#include "store/topic/remains.h"
#include "store/write/announce.h"

/* Larger payloads are written from where they lie; smaller ones are copied, so that a run is one piece. */
#define COPY_MAX 32768u

static enum walrus_code out_of_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "batch: out of memory");
}

/* ---- layout ---- */

/* The last run of a part that is being laid out, or NULL. */
static struct batch_run *current_run(struct batch_plan *plan, const struct batch_part *part)
{
    return part->run_count > 0 ? &plan->runs[plan->run_count - 1] : NULL;
}

static enum walrus_code begin_run(struct batch_plan *plan, struct batch_part *part, struct block *block, bool made,
                                  uint64_t place, struct walrus_error *error)
{
    if (!ARRAY_RESERVE(&plan->runs, &plan->run_capacity, plan->run_count + 1))
        return out_of_memory(error);
    plan->runs[plan->run_count++] = (struct batch_run){
        .block = block, .made = made, .start_place = place, .end_place = place, .first_iov = plan->iov_count};
    part->run_count++;
    return WALRUS_OK;
}

/* Whether the rest of the tail block takes the beginning of the part. */
static bool tail_takes(const struct batch_plan *plan, const struct walrus_topic *topic, uint64_t need)
{
    if (!topic_tail_takes(topic, need))
        return false;
    /* A reader that knows no shared batches must find none in a file which does not say that it has some. */
    return plan->part_count == 1 || topic->writer.tail->segment->shared_batches;
}

/* A run with room for a record of `need` bytes: the current one, the rest of the tail block, or a new block. */
static enum walrus_code ready_run(struct batch_plan *plan, struct batch_part *part, uint64_t need,
                                  struct walrus_error *error)
{
    struct walrus_topic *topic = part->topic;
    struct batch_run *run = current_run(plan, part);
    const struct block *previous = NULL;
    enum walrus_code code =
        topic->writer.may_have_remains ? topic_erase_remains(topic, need, part->remaining_bytes, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    if (run) {
        if (run->end_place + need + BLOCK_RESERVE_BYTES <= run->block->bytes)
            return WALRUS_OK;
        previous = run->block;
    } else if (tail_takes(plan, topic, need)) {
        return begin_run(plan, part, topic->writer.tail, false, topic->writer.tail_place, error);
    }
    struct block *block = NULL;
    code = topic_block_create(topic, need, part->remaining_bytes, previous, part->sequence, part->offset, NULL, &block,
                              error);
    if (code != WALRUS_OK)
        return code;
    code = begin_run(plan, part, block, true, block->first_place, error);
    if (code != WALRUS_OK)
        topic_block_withdraw(topic, block);
    return code;
}

/* Adds bytes to the run. Staged pieces that follow each other become one; the staging area never moves (it was sized
 * before). */
static enum walrus_code add_piece(struct batch_plan *plan, struct batch_run *run, const void *data, size_t size,
                                  struct walrus_error *error)
{
    if (run->iov_count > 0) {
        struct iovec *last = &plan->iov[plan->iov_count - 1];
        if ((const uint8_t *)last->iov_base + last->iov_len == (const uint8_t *)data &&
            (const uint8_t *)data > plan->staging && (const uint8_t *)data <= plan->staging + plan->staging_capacity) {
            last->iov_len += size;
            return WALRUS_OK;
        }
    }
    if (!ARRAY_RESERVE(&plan->iov, &plan->iov_capacity, plan->iov_count + 1))
        return out_of_memory(error);
    plan->iov[plan->iov_count++] = (struct iovec){.iov_base = (void *)(uintptr_t)data, .iov_len = size};
    run->iov_count++;
    return WALRUS_OK;
}

static uint8_t *stage(struct batch_plan *plan, size_t size)
{
    uint8_t *at = plan->staging + plan->staging_used;
    plan->staging_used += size;
    return at;
}

static uint8_t entry_flags(const struct batch_plan *plan)
{
    return plan->part_count > 1 ? RECORD_IN_BATCH | RECORD_IN_SHARED_BATCH : RECORD_IN_BATCH;
}

/* `reserve`: bytes that must be left in the block after the record. */
static enum walrus_code add_record(struct batch_plan *plan, struct batch_part *part, enum record_kind kind,
                                   struct walrus_slice payload, struct walrus_slice metadata, uint64_t reserve,
                                   struct walrus_error *error)
{
    const void *data = payload.data;
    const size_t length = payload.length, extension = metadata_extension_bytes(metadata);
    const size_t head_bytes = RECORD_HEADER_BYTES + extension;
    uint64_t total = record_bytes(extension + length);
    enum walrus_code code = ready_run(plan, part, total + reserve, error);
    if (code != WALRUS_OK)
        return code;
    struct batch_run *run = current_run(plan, part);
    struct block *block = run->block;
    size_t padding = (size_t)(total - head_bytes - length);
    bool copied = length <= COPY_MAX;
    uint8_t *bytes = stage(plan, head_bytes + (copied ? length + padding : 0));
    uint8_t flags = kind == RECORD_ENTRY ? entry_flags(plan) : 0;
    uint32_t crc = 0;
    if (extension > 0) {
        metadata_store(metadata, bytes + RECORD_HEADER_BYTES);
        crc = crc32c(0, bytes + RECORD_HEADER_BYTES, extension);
        flags |= RECORD_HAS_METADATA;
    }
    struct record_header header = {
        .payload_crc = copied ? crc32c_copy(crc, bytes + head_bytes, data, length) : crc32c(crc, data, length),
        .payload_bytes = (uint32_t)length,
        .index = (uint32_t)(part->sequence - block->first_sequence),
        .stream_offset = (uint32_t)(part->offset - block->first_offset),
        .kind = (uint8_t)kind,
        .flags = flags,
        .extension_words = (uint16_t)(extension / 8),
        .durable_lag = record_lag_encode(part->sequence, part->topic->durable_sequence),
        .time_ns = plan->time_ns,
    };
    if (part->has_runs && kind == RECORD_ENTRY && length <= LINE_RUN_BYTES)
        header.more_entries = (uint16_t)count_delimiters(bytes + head_bytes, length, '\n');
    uint32_t header_crc = record_header_encode(&header, block->seed, bytes);
    if (copied) {
        memset(bytes + head_bytes + length, 0, padding);
        code = add_piece(plan, run, bytes, (size_t)total, error);
    } else {
        static const uint8_t zeros[RECORD_ALIGNMENT];
        code = add_piece(plan, run, bytes, head_bytes, error);
        if (code == WALRUS_OK)
            code = add_piece(plan, run, data, length, error);
        if (code == WALRUS_OK && padding > 0)
            code = add_piece(plan, run, zeros, padding, error);
    }
    if (code != WALRUS_OK)
        return code;
    run->end_place += total;
    part->remaining_bytes -= total;
    if (kind == RECORD_ENTRY) {
        part->headers_crc = crc32c_4(part->headers_crc, header_crc);
        part->sequence += record_entry_count(&header);
        part->offset += length + part->topic->delimiter_bytes;
    }
    return WALRUS_OK;
}

static size_t mark_bytes(const struct batch_plan *plan)
{
    return plan->part_count > 1 ? SHARED_COMMIT_BYTES : BATCH_COMMIT_BYTES;
}

/* Sizes everything first, so that the staging area need not grow under the pieces that point into it. */
static enum walrus_code size_plan(struct batch_plan *plan, struct walrus_error *error)
{
    size_t mark = record_bytes(mark_bytes(plan));
    size_t staged = 0;
    bool has_metadata = false;
    for (size_t p = 0; p < plan->part_count; p++) {
        struct batch_part *part = &plan->parts[p];
        part->first_sequence = part->sequence = part->topic->writer.next_sequence;
        part->first_offset = part->offset = part->topic->writer.next_offset;
        part->remaining_bytes = mark;
        staged += mark;
        for (size_t i = 0; i < part->entry_count; i++) {
            uint64_t total = record_bytes(part->entries[i].length);
            part->remaining_bytes += total;
            staged += part->entries[i].length <= COPY_MAX ? (size_t)total : RECORD_HEADER_BYTES;
        }
        for (size_t i = 0; part->metadata && i < part->entry_count; i++) {
            part->remaining_bytes += metadata_extension_bytes(part->metadata[i]);
            staged += metadata_extension_bytes(part->metadata[i]);
            has_metadata |= part->metadata[i].length > 0;
            if (metadata_is_dead_letter(part->metadata[i]))
                atomic_store(&part->topic->letters.was_appended, true);
        }
    }
    enum walrus_code code = has_metadata ? append_allow_metadata(plan->log, plan->flags, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    plan->staging = log_take_buffer(plan->log, staged, &plan->staging_capacity);
    return plan->staging ? WALRUS_OK : out_of_memory(error);
}

static enum walrus_code add_mark(struct batch_plan *plan, struct batch_part *part, uint64_t payload_bytes,
                                 struct walrus_error *error)
{
    struct batch_commit commit = {.first_sequence = part->first_sequence,
                                  .entry_count = (uint32_t)(part->sequence - part->first_sequence),
                                  .headers_crc = part->headers_crc,
                                  .payload_bytes = payload_bytes};
    uint8_t mark[SHARED_COMMIT_BYTES];
    if (plan->part_count == 1) {
        batch_commit_encode(&commit, mark);
        return add_record(plan, part, RECORD_BATCH_COMMIT, (struct walrus_slice){mark, BATCH_COMMIT_BYTES}, NO_METADATA,
                          0, error);
    }
    size_t number = (size_t)(part - plan->parts);
    const struct walrus_topic *next = plan->parts[(number + 1) % plan->part_count].topic;
    shared_commit_encode(&commit,
                         &(struct shared_commit){.batch_id = plan->batch_id,
                                                 .part_count = (uint32_t)plan->part_count,
                                                 .part = (uint32_t)number,
                                                 .next_topic_id = next->id,
                                                 .next_sequence = next->writer.next_sequence},
                         mark);
    return add_record(plan, part, RECORD_SHARED_COMMIT, (struct walrus_slice){mark, SHARED_COMMIT_BYTES}, NO_METADATA, 0,
                      error);
}

/*
 * The common case made short: entries that are copied, one behind the other, as long as the run goes on in the staging
 * area and its block has room. Returns the first that is something else, which add_record() sees to.
 */
static size_t add_small_entries(struct batch_plan *plan, struct batch_part *part, size_t from, size_t to)
{
    struct batch_run *run = current_run(plan, part);
    uint8_t *start = plan->staging + plan->staging_used;
    struct iovec *piece = run && run->iov_count > 0 && start > plan->staging ? &plan->iov[plan->iov_count - 1] : NULL;
    if (!piece || (uint8_t *)piece->iov_base + piece->iov_len != start)
        return from;
    const struct block *block = run->block;
    struct record_run records = {.seed = block->seed,
                                 .delimiter_bytes = part->topic->delimiter_bytes,
                                 .index = part->sequence - block->first_sequence,
                                 .stream_offset = part->offset - block->first_offset};
    struct record_run_batch batch = {.flags = entry_flags(plan),
                                     .time_ns = plan->time_ns,
                                     .first_sequence = block->first_sequence,
                                     .durable_sequence = part->topic->durable_sequence,
                                     .length_max = COPY_MAX,
                                     .headers_crc = part->headers_crc,
                                     .metadata = part->metadata ? part->metadata + from : NULL};
    size_t added = record_run_encode(&records, &batch, part->entries + from, to - from, start,
                                     block->bytes - BLOCK_RESERVE_BYTES - run->end_place);
    size_t count = (size_t)(block->first_sequence + records.index - part->sequence);
    piece->iov_len += added;
    plan->staging_used += added;
    run->end_place += added;
    part->remaining_bytes -= added;
    part->sequence += count;
    part->offset = block->first_offset + records.stream_offset;
    part->headers_crc = batch.headers_crc;
    return from + count;
}

static enum walrus_code lay_out_part(struct batch_plan *plan, struct batch_part *part, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    const size_t last = part->entry_count - 1;
    part->first_run = plan->run_count;
    for (size_t i = 0; code == WALRUS_OK && i <= last; i++) {
        i = part->has_runs ? i : add_small_entries(plan, part, i, last);
        /* The mark stands in the block of the last entry: a block without entries may be superseded and freed later. */
        uint64_t reserve = i == last ? record_bytes(mark_bytes(plan)) : 0;
        code = add_record(plan, part, RECORD_ENTRY, part->entries[i], part->metadata ? part->metadata[i] : NO_METADATA,
                          reserve, error);
    }
    uint64_t payload_bytes =
        part->offset - part->first_offset - (part->sequence - part->first_sequence) * part->topic->delimiter_bytes;
    return code == WALRUS_OK ? add_mark(plan, part, payload_bytes, error) : code;
}

enum walrus_code batch_part_drop_repeats(struct batch_part *part, struct append_terms terms, struct walrus_error *error)
{
    const size_t count = part->entry_count;
    if (part->has_runs || !append_checks_ids(part->topic))
        return WALRUS_OK;
    part->is_repeat = malloc(count * sizeof(*part->is_repeat));
    if (!part->is_repeat)
        return out_of_memory(error);
    struct unique_offer offer = {part->entries, part->metadata, count, .is_repeat = part->is_repeat};
    enum walrus_code code = append_find_repeats(part->topic, terms, &offer, error);
    if (code != WALRUS_OK || offer.repeat_count == 0)
        return code;

    part->kept = malloc(2 * count * sizeof(*part->kept));
    if (!part->kept)
        return out_of_memory(error);
    struct walrus_slice *kept_metadata = part->kept + count;
    part->entry_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (part->is_repeat[i])
            continue;
        part->kept[part->entry_count] = part->entries[i];
        kept_metadata[part->entry_count++] = part->metadata ? part->metadata[i] : NO_METADATA;
    }
    part->entries = part->kept;
    part->metadata = part->metadata ? kept_metadata : NULL;
    part->repeat_count = offer.repeat_count;
    return WALRUS_OK;
}

void batch_part_free(struct batch_part *part)
{
    free(part->cut);
    free(part->is_repeat);
    free(part->kept);
}

enum walrus_code batch_lay_out(struct batch_plan *plan, struct walrus_error *error)
{
    /* One time for all of it, and in no topic before what is there. */
    for (size_t p = 0; p < plan->part_count; p++)
        plan->time_ns = max_u64(plan->time_ns, announce_tick(plan->parts[p].topic));
    for (size_t p = 0; p < plan->part_count; p++)
        topic_share_tick(plan->parts[p].topic, plan->time_ns);
    plan->batch_id = plan->part_count > 1 ? random_id() : 0;
    enum walrus_code code = size_plan(plan, error);
    for (size_t p = 0; code == WALRUS_OK && p < plan->part_count; p++)
        code = announce_place(plan->parts[p].topic, plan->time_ns, p + 1 == plan->part_count, error);
    for (size_t p = 0; code == WALRUS_OK && p < plan->part_count; p++)
        code = lay_out_part(plan, &plan->parts[p], error);
    return code;
}

enum walrus_code batch_reserve(struct batch_plan *plan, size_t more_dirty, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t p = 0; code == WALRUS_OK && p < plan->part_count; p++) {
        const struct batch_part *part = &plan->parts[p];
        code = topic_reserve(part->topic, part->run_count, part->run_count + more_dirty, error);
    }
    return code;
}

/* ---- writing ---- */

static size_t count_requests(const struct batch_plan *plan)
{
    size_t count = 0;
    for (size_t i = 0; i < plan->run_count; i++)
        count += (plan->runs[i].iov_count + IOV_MAX - 1) / IOV_MAX;
    return count;
}

static enum walrus_code write_failed(const struct batch_plan *plan, int rc, struct walrus_error *error)
{
    const struct batch_run *run = &plan->runs[0];
    uint64_t at = run->block->segment_offset + run->start_place;
    enum walrus_code code =
        error_system(error, rc, "write batch at byte %" PRIu64 " of segment %" PRIu64, at, run->block->segment->id);
    error_place(error, run->block->segment->id, at, plan->parts[0].first_sequence);
    return code;
}

/* The witness belongs to the turn of the first part. */
static enum walrus_code show_runs(struct batch_plan *plan, struct walrus_error *error)
{
    struct append_turn *turn = &plan->parts->turn;
    for (const struct batch_part *part = plan->parts; part < plan->parts + plan->part_count; part++) {
        for (const struct batch_run *run = batch_first_run(plan, part); run <= batch_last_run(plan, part); run++) {
            const struct append_run shown = {.topic = part->topic,
                                             .block = run->block,
                                             .place = run->start_place,
                                             .bytes = run->end_place - run->start_place,
                                             .iov = plan->iov + run->first_iov,
                                             .iov_count = run->iov_count};
            turn->witness->preview(&shown, turn->witness->context);
        }
    }
    return append_prepare(turn, error);
}

enum walrus_code batch_write(struct batch_plan *plan, struct walrus_error *error)
{
    enum walrus_code code = append_has_preview(&plan->parts->turn) ? show_runs(plan, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    size_t request_count = count_requests(plan);
    struct io_request *requests = calloc(request_count, sizeof(*requests));
    if (!requests)
        return out_of_memory(error);
    size_t next = 0;
    for (size_t i = 0; i < plan->run_count; i++) {
        struct batch_run *run = &plan->runs[i];
        uint64_t at = run->block->segment_offset + run->start_place;
        if (run->iov_count > 0)
            run->first_piece = plan->iov[run->first_iov];
        for (size_t done = 0; done < run->iov_count;) {
            size_t part = run->iov_count - done < IOV_MAX ? run->iov_count - done : IOV_MAX;
            requests[next++] = (struct io_request){.file = run->block->segment->file,
                                                   .use_ring = (plan->flags & WALRUS_USE_RING) != 0,
                                                   .iov = plan->iov + run->first_iov + done,
                                                   .iov_count = (int)part,
                                                   .offset = at};
            for (size_t j = 0; j < part; j++)
                at += plan->iov[run->first_iov + done + j].iov_len;
            done += part;
        }
    }
    int rc = io_full_submit(plan->log->io, requests, request_count);
    free(requests);
    return rc < 0 ? write_failed(plan, rc, error) : WALRUS_OK;
}

/* ---- the outcome ---- */

void batch_adopt(struct batch_plan *plan, struct batch_part *part)
{
    struct walrus_topic *topic = part->topic;
    for (size_t i = 0; i < part->run_count; i++) {
        struct batch_run *run = batch_first_run(plan, part) + i;
        atomic_store(&run->block->end_place, run->end_place);
        if (run->made)
            (void)topic_block_attach(topic, run->block, NULL); /* has room: batch_reserve() */
        run->made = false;
    }
    struct batch_run *last = batch_last_run(plan, part);
    topic->writer.tail = last->block;
    topic->writer.tail_place = last->end_place;
    topic->writer.next_sequence = part->sequence;
    topic->writer.next_offset = part->offset;
    if (part->repeat_count > 0)
        atomic_fetch_add(&topic->unique.repeat_count, part->repeat_count);
}

void batch_withdraw(struct batch_plan *plan)
{
    for (size_t p = 0; p < plan->part_count; p++) {
        struct batch_part *part = &plan->parts[p];
        for (size_t i = 0; i < part->run_count; i++) {
            struct batch_run *run = batch_first_run(plan, part) + i;
            if (run->made)
                topic_block_withdraw(part->topic, run->block);
            run->made = false;
        }
    }
}

void batch_give_up(struct batch_plan *plan)
{
    for (size_t p = 0; p < plan->part_count; p++) {
        struct batch_part *part = &plan->parts[p];
        struct batch_run *first = batch_first_run(plan, part);
        /* The record after the last good one is in the first run, whichever block the failure was in. */
        if (!first->made)
            append_give_up_tail(part->topic, first->block, first->start_place);
        part->topic->writer.tail = NULL;
        for (size_t i = 0; i < part->run_count; i++) {
            if (first[i].made)
                topic_block_withdraw(part->topic, first[i].block);
            first[i].made = false;
        }
    }
}

void batch_free(struct batch_plan *plan)
{
    if (plan->staging)
        log_give_buffer(plan->log, plan->staging);
    free(plan->iov);
    free(plan->runs);
}
