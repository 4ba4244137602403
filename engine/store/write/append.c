#include "store/queue/queue_file.h"
#include "store/topic/eras.h"
#include "store/write/append.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/record_header.h"
#include "store/state/log_state.h"
#include "store/write/announce.h"
#include "store/write/copy_place.h"
#include "store/write/derived.h"
#include "store/block/prewrite.h"
#include "store/topic/remains.h"
#include "store/topic/sync.h"
#include "store/topic/watch.h"

/* Up to here, copying header and payload into one buffer beats handing two to the kernel. */
#define COPY_MAX 2048u

static const uint8_t padding[RECORD_ALIGNMENT];

/* How often, and how far apart, lock_soon() looks: some microseconds in all. */
#define LOOKS 32u
#define LOOK_PAUSES 8u

/* Whether a segment has failed that had something which the topic depends on and which was not durable. */
static bool depends_on_failed(struct walrus_topic *topic)
{
    bool failed = false;
    pthread_mutex_lock(&topic->lock);
    for (size_t i = 0; !failed && i < topic->dirty.count; i++) {
        struct sync_point *sync = &topic->dirty.items[i].segment->sync;
        failed = atomic_load(&sync->failed) != 0 && !sync_point_is_durable(sync, topic->dirty.items[i].ticket);
    }
    pthread_mutex_unlock(&topic->lock);
    return failed;
}

static enum walrus_code check_topic(struct walrus_topic *topic, struct walrus_error *error)
{
    if (atomic_load(&topic->deleted))
        return error_set(error, WALRUS_E_DELETED, 0, "append to '%s': the topic was deleted", topic->name);
    if (atomic_load(&topic->log->syncs.broken))
        atomic_store(&topic->refuses, true);
    /* A block in a segment whose sync failed is not written any more. What the topic has in there that was never
     * durable may be lost already, so then the topic itself stops. */
    if (topic->writer.tail && sync_point_failed(&topic->writer.tail->segment->sync)) {
        if (topic->durable_sequence < topic->writer.next_sequence)
            atomic_store(&topic->refuses, true);
        topic->writer.tail = NULL;
    }
    /* So may be what it has in an earlier segment, and other topics' parts of a batch: without them a crash drops all
     * that follows, durable or not. */
    if (atomic_load(&topic->log->syncs.any_failed) && depends_on_failed(topic))
        atomic_store(&topic->refuses, true);
    if (atomic_load(&topic->refuses))
        return error_set(error, WALRUS_E_REFUSED, 0, "append to '%s': %s", topic->name,
                         sync_figures_refusal(&topic->log->syncs));
    return log_check_writable(topic->log, error);
}

/* Waits for appends, not for batches: false when one has the lock. */
static bool lock_unless_batch(struct walrus_topic *topic)
{
    while (pthread_mutex_trylock(&topic->append_lock) != 0) {
        if (atomic_load(&topic->batch_running))
            return false;
        /* Not for long: after this append it may be a batch's turn. */
        struct timespec soon;
        clock_gettime(CLOCK_REALTIME, &soon);
        soon.tv_nsec += 1000000;
        soon.tv_sec += soon.tv_nsec / 1000000000;
        soon.tv_nsec %= 1000000000;
        if (pthread_mutex_timedlock(&topic->append_lock, &soon) == 0)
            break;
    }
    return true;
}

static void pause_briefly(void)
{
#if defined(__x86_64__)
    for (unsigned i = 0; i < LOOK_PAUSES; i++)
        __builtin_ia32_pause();
#endif
}

/*
 * For those who must not wait: an append has the lock for less time than it takes them to hand their work to another
 * thread, so they look again for a moment. A batch has it for longer.
 */
static bool lock_soon(struct walrus_topic *topic)
{
    for (unsigned look = 1; pthread_mutex_trylock(&topic->append_lock) != 0; look++) {
        if (look == LOOKS || atomic_load(&topic->batch_running))
            return false;
        pause_briefly();
    }
    return true;
}

static bool take_lock(struct walrus_topic *topic, unsigned flags)
{
    if (flags & WALRUS_NONBLOCK)
        return lock_soon(topic);
    if (topic->log->options.fail_fast)
        return lock_unless_batch(topic);
    pthread_mutex_lock(&topic->append_lock);
    return true;
}

enum walrus_code append_begin(struct walrus_topic *topic, unsigned flags, bool is_batch, struct append_turn *turn,
                              struct walrus_error *error)
{
    bool is_replica = topic->log->is_replica;
    enum walrus_sync_mode mode = is_replica ? WALRUS_SYNC_NONE : topic_sync_policy(topic).mode;
    turn->wait_durable = mode == WALRUS_SYNC_EACH || ((flags & WALRUS_DURABLE) != 0 && !is_replica);
    turn->wake_flusher = mode == WALRUS_SYNC_EVERY;
    turn->prewrite = prewrite_for(mode, topic->log->io);
    turn->is_batch = is_batch;
    turn->witness = NULL;
    bool must_not_wait = (flags & WALRUS_NONBLOCK) != 0 && (flags & APPEND_DEFERRED) == 0;
    if ((turn->wait_durable && must_not_wait) || !take_lock(topic, flags))
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "append to '%s' would wait", topic->name);
    if (is_batch)
        atomic_store(&topic->batch_running, true);
    topic->writer.must_not_wait = (flags & WALRUS_NONBLOCK) != 0;
    topic->writer.may_draw = (flags & APPEND_MAY_DRAW) != 0;
    enum walrus_code code = check_topic(topic, error);
    if (code == WALRUS_OK && copy_place_is_at_stake(topic))
        code = copy_place_admit(topic, (flags & APPEND_COPIES) != 0, error);
    turn->behind = topic->writer.last_shared;
    if (code == WALRUS_OK && turn->behind != 0) {
        if (batch_order_is_settled(&topic->log->batch_order, turn->behind))
            turn->behind = 0;
        else if (must_not_wait)
            code = error_set(error, WALRUS_E_WOULD_BLOCK, 0, "append to '%s' would wait for a batch", topic->name);
        else
            turn->wait_durable = true;
    }
    if (code != WALRUS_OK)
        append_end(topic, turn);
    else
        topic_probe_durable(topic);
    return code;
}

void append_end(struct walrus_topic *topic, const struct append_turn *turn)
{
    if (topic->unique.ids)
        unique_settle(topic);
    if (turn->witness && turn->witness->withdraw && topic->writer.next_sequence == turn->announced_sequence)
        turn->witness->withdraw(topic, turn->witness->context);
    else if (append_has_preview(turn))
        turn->witness->confirm(turn->witness->context);
    if (turn->is_batch)
        atomic_store(&topic->batch_running, false);
    pthread_mutex_unlock(&topic->append_lock);
}

void append_note_probe(struct walrus_topic *topic, const struct append_result *result)
{
    if (!topic->writer.probe.segment)
        topic->writer.probe = (struct durable_probe){result->segment, result->ticket, result->end.sequence};
    topic->writer.appended = true;
}

static void tell(struct walrus_topic *topic)
{
    topic_wake(topic);
    marker_poll(&topic->log->marker);
}

enum walrus_code append_complete(struct walrus_topic *topic, const struct walrus_pending *pending,
                                 struct walrus_error *error)
{
    const struct topic_end_of_stream end = {pending->sequence, pending->offset, pending->time_ns};
    enum walrus_code code = topic_make_durable(topic, end.sequence, pending->segment, pending->ticket, error);
    if (code != WALRUS_OK)
        return code;
    batch_order_wait(&topic->log->batch_order, pending->behind);
    if (!topic_publish(topic, &end))
        return sync_was_late(topic, error);
    tell(topic);
    return WALRUS_OK;
}

enum walrus_code append_finish(struct walrus_topic *topic, const struct append_turn *turn,
                               const struct append_result *result, struct walrus_pending *pending,
                               struct walrus_error *error)
{
    const bool is_copy = topic->writer.copy_version != 0; /* readers are woken once, after all its appends */
    append_note_probe(topic, result);
    append_end(topic, turn);
    if (turn->wake_flusher)
        flusher_note_write(&topic->log->flusher);
    if (!turn->wait_durable) {
        if (pending)
            *pending = (struct walrus_pending){0};
        if (is_copy)
            marker_poll(&topic->log->marker);
        else
            tell(topic);
        return WALRUS_OK;
    }
    gathering_arrive(&result->segment->sync.appenders);
    struct walrus_pending own = {.waits = true,
                                 .segment = result->segment,
                                 .ticket = result->ticket,
                                 .sequence = result->end.sequence,
                                 .offset = result->end.offset,
                                 .time_ns = result->end.time_ns,
                                 .behind = turn->behind};
    if (!pending)
        return append_complete(topic, &own, error);
    *pending = own;
    return WALRUS_OK;
}

void append_give_up_tail(struct walrus_topic *topic, struct block *block, uint64_t place)
{
    static const uint8_t nothing[RECORD_HEADER_BYTES];
    /* Best effort: what the failed write left there must not be taken for an entry if no later block says otherwise. */
    (void)io_full_write_bytes(block->segment->file, nothing, sizeof(nothing), block->segment_offset + place);
    sync_point_note_write(&block->segment->sync);
    topic->writer.tail = NULL;
    topic->writer.may_have_remains = true;
}

enum walrus_code append_allow_metadata(struct walrus_log *log, unsigned flags, struct walrus_error *error)
{
    if (catalog_has(&log->catalog, FORMAT_METADATA))
        return WALRUS_OK;
    if (flags & WALRUS_NONBLOCK)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "the log's first entry with metadata would wait for a sync");
    enum walrus_code code = catalog_require(&log->catalog, FORMAT_METADATA, error);
    /* Jobs with a key or a due time finish out of order, and may fill the disk before their first worker comes. */
    if (code == WALRUS_OK && log->queue)
        queue_file_keep_room(log->queue);
    return code;
}

enum walrus_code append_admit(struct walrus_topic *topic, const struct append_turn *turn, struct producer_turn *producer,
                              struct walrus_error *error)
{
    if (!producer)
        return WALRUS_OK;
    producer->must_be_durable = turn->wait_durable;
    enum walrus_code code = producers_admit(topic, producer, error);
    return code == WALRUS_OK ? derived_include(topic, error) : code;
}

enum walrus_code append_find_repeats(struct walrus_topic *topic, struct append_terms terms, struct unique_offer *offer,
                                     struct walrus_error *error)
{
    enum walrus_code code = derived_include(topic, error);
    if (code != WALRUS_OK)
        return code;
    if (offer->time_ns == 0 && !topic->log->is_replica)
        offer->time_ns = topic_tick(topic);
    offer->keeps_repeats =
        (terms.witness && terms.witness->keeps_repeats) || (terms.producer && terms.producer->is_letter);
    offer->finishes_jobs = terms.witness != NULL;
    return unique_admit(topic, offer, error);
}

enum walrus_code append_announce(struct walrus_topic *topic, struct append_turn *turn,
                                 const struct append_witness *witness, uint64_t time_ns, struct walrus_error *error)
{
    if (!witness)
        return WALRUS_OK;
    turn->announced_sequence = topic->writer.next_sequence;
    enum walrus_code code = witness->announce(topic, turn->announced_sequence, eras_to_clock_locked(topic, time_ns),
                                              witness->context, error);
    turn->witness = code == WALRUS_OK ? witness : NULL;
    return code;
}

enum walrus_code append_prepare(struct append_turn *turn, struct walrus_error *error)
{
    bool is_durable = false;
    enum walrus_code code = turn->witness->prepare(turn->witness->context, &is_durable, error);
    if (is_durable)
        turn->wait_durable = false;
    return code;
}

enum walrus_code append_finish_repeats(struct walrus_topic *topic, const struct append_turn *turn, size_t count,
                                       struct walrus_pending *pending, struct walrus_error *error)
{
    /* The first entries with these ids may still wait for their sync, or may not have asked for one. */
    const uint64_t end = topic->writer.next_sequence;
    const bool waits = turn->wait_durable && atomic_load(&topic->durable_sequence) < end;
    const bool must_not_wait = topic->writer.must_not_wait;
    append_end(topic, turn);
    if (waits && must_not_wait)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "append to '%s' would wait", topic->name);
    enum walrus_code code = waits ? topic_make_durable(topic, end, NULL, 0, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    atomic_fetch_add(&topic->unique.repeat_count, count);
    if (pending)
        *pending = (struct walrus_pending){0};
    return WALRUS_OK;
}

struct new_entry {
    struct walrus_slice payload;
    uint8_t *head; /* room for the record's header, and after it the extension */
    size_t extension_bytes;
    struct walrus_slice metadata;
    struct append_terms terms;
};

/* Where an entry goes. A block that is made for it is written together with it, and in the topic only then. */
struct append_place {
    struct block *block;
    uint64_t place;
    bool made;
    uint8_t block_header[BLOCK_HEADER_MAX]; /* of a made block */
};

/* A block with room for `need` bytes of records. */
static enum walrus_code find_place(struct walrus_topic *topic, uint64_t need, struct append_place *at,
                                   struct walrus_error *error)
{
    enum walrus_code code = topic->writer.may_have_remains ? topic_erase_remains(topic, need, 0, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    at->block = topic->writer.tail;
    at->place = topic->writer.tail_place;
    at->made = !topic_tail_takes(topic, need);
    if (!at->made)
        return WALRUS_OK;
    code = topic_block_create(topic, need, 0, NULL, topic->writer.next_sequence, topic->writer.next_offset,
                              at->block_header, &at->block, error);
    if (code == WALRUS_OK)
        at->place = at->block->first_place;
    return code;
}

static int write_record(const struct append_place *at, const struct new_entry *entry, size_t total)
{
    const void *data = entry->payload.data;
    size_t length = entry->payload.length, head_bytes = RECORD_HEADER_BYTES + entry->extension_bytes;
    struct io_file *file = at->block->segment->file;
    size_t before = at->made ? at->block->first_place : 0;
    uint64_t offset = at->block->segment_offset + at->place - before;
    if (before + total <= COPY_MAX) {
        uint8_t copy[COPY_MAX];
        uint8_t *record = copy + before;
        if (before > 0)
            memcpy(copy, at->block_header, before);
        store_le64(record + total - RECORD_ALIGNMENT, 0); /* the padding, before what may lie over it */
        memcpy(record, entry->head, RECORD_HEADER_BYTES);
        if (entry->extension_bytes > 0)
            memcpy(record + RECORD_HEADER_BYTES, entry->head + RECORD_HEADER_BYTES, entry->extension_bytes);
        if (length > 0)
            memcpy(record + head_bytes, data, length);
        return io_full_write_bytes(file, copy, before + total, offset);
    }
    struct iovec iov[4] = {
        {.iov_base = (void *)(uintptr_t)at->block_header, .iov_len = before},
        {.iov_base = entry->head, .iov_len = head_bytes},
        {.iov_base = (void *)(uintptr_t)data, .iov_len = length},
        {.iov_base = (void *)(uintptr_t)padding, .iov_len = total - head_bytes - length},
    };
    return io_full_write(file, iov, iov[3].iov_len > 0 ? 4 : 3, offset);
}

static enum walrus_code show_record(struct walrus_topic *topic, struct append_turn *turn, const struct append_place *at,
                                    const struct new_entry *entry, size_t total, struct walrus_error *error)
{
    const size_t head_bytes = RECORD_HEADER_BYTES + entry->extension_bytes;
    const struct iovec iov[] = {
        {.iov_base = entry->head, .iov_len = head_bytes},
        {.iov_base = (void *)(uintptr_t)entry->payload.data, .iov_len = entry->payload.length},
        {.iov_base = (void *)(uintptr_t)padding, .iov_len = total - head_bytes - entry->payload.length},
    };
    turn->witness->preview(&(struct append_run){topic, at->block, at->place, total, iov, 3}, turn->witness->context);
    return append_prepare(turn, error);
}

/* The record is written, up to end_place: it becomes the topic's newest. */
static enum walrus_code adopt_record(struct walrus_topic *topic, struct append_place *at, uint64_t end_place,
                                     const struct written_bytes *written, const struct append_turn *turn,
                                     struct append_result *result, struct walrus_error *error)
{
    /* What else there is, a new block's header or what nobody waits for, a sync of the file itself makes durable. */
    if (at->made || !turn->wait_durable)
        written = NULL;
    atomic_store(&at->block->end_place, end_place);
    if (at->made) {
        enum walrus_code code = topic_block_attach(topic, at->block, error);
        if (code != WALRUS_OK)
            return code;
        at->made = false;
        topic->writer.tail = at->block;
    }
    return topic_note_write(topic, at->block->segment, written, turn->wait_durable ? NULL : &result->end,
                            &result->ticket, error);
}

static void give_up_record(struct walrus_topic *topic, const struct append_place *at)
{
    if (at->made)
        topic_block_withdraw(topic, at->block);
    else
        append_give_up_tail(topic, at->block, at->place);
}

static enum walrus_code check_id(struct walrus_topic *topic, const struct new_entry *entry, uint64_t time_ns,
                                 bool *is_repeat, struct walrus_error *error)
{
    struct unique_offer offer = {&entry->payload, &entry->metadata, .count = 1, .time_ns = time_ns};
    offer.is_repeat = is_repeat;
    return append_find_repeats(topic, entry->terms, &offer, error);
}

static enum walrus_code finish_repeat(struct walrus_topic *topic, const struct new_entry *entry,
                                      const struct append_turn *turn, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error)
{
    if (entry->terms.producer)
        producers_note(topic, entry->terms.producer, RECEIPT_OF_REPEAT);
    enum walrus_code code = append_finish_repeats(topic, turn, 1, pending, error);
    if (code == WALRUS_OK && receipt)
        *receipt = RECEIPT_OF_REPEAT;
    return code;
}

static enum walrus_code append_one(struct walrus_topic *topic, const struct new_entry *entry, unsigned flags,
                                   struct walrus_pending *pending, struct walrus_receipt *receipt,
                                   struct walrus_error *error)
{
    struct append_turn turn;
    const size_t length = entry->payload.length, extension = entry->extension_bytes;
    /* Before the lock: others append meanwhile. */
    uint32_t payload_crc = extension > 0 ? crc32c(0, entry->head + RECORD_HEADER_BYTES, extension) : 0;
    payload_crc = crc32c(payload_crc, entry->payload.data, length);
    enum walrus_code code = marker_await(&topic->log->marker, flags, error);
    if (code == WALRUS_OK)
        code = append_begin(topic, flags, false, &turn, error);
    if (code != WALRUS_OK)
        return code;

    struct append_place at;
    uint64_t need = record_bytes(extension + length);
    uint64_t time_ns = announce_tick(topic);
    bool is_repeat = false;
    if (extension > 0 && (code = append_admit(topic, &turn, entry->terms.producer, error)) == WALRUS_OK)
        code = append_allow_metadata(topic->log, flags, error);
    if (code == WALRUS_OK && append_checks_ids(topic))
        code = check_id(topic, entry, time_ns, &is_repeat, error);
    if (code == WALRUS_OK && is_repeat)
        return finish_repeat(topic, entry, &turn, pending, receipt, error);
    if (code == WALRUS_OK)
        code = append_announce(topic, &turn, entry->terms.witness, time_ns, error);
    if (code == WALRUS_OK)
        code = announce_place(topic, time_ns, true, error);
    if (code == WALRUS_OK)
        code = find_place(topic, need, &at, error);
    if (code != WALRUS_OK) {
        append_end(topic, &turn);
        return error_prefix(error, code, "append to '%s'", topic->name);
    }

    struct block *block = at.block;
    struct record_header header = {
        .payload_crc = payload_crc,
        .payload_bytes = (uint32_t)length,
        .index = (uint32_t)(topic->writer.next_sequence - block->first_sequence),
        .stream_offset = (uint32_t)(topic->writer.next_offset - block->first_offset),
        .kind = RECORD_ENTRY,
        .flags = extension > 0 ? RECORD_HAS_METADATA : 0,
        .extension_words = (uint16_t)(extension / 8),
        .durable_lag = record_lag_encode(topic->writer.next_sequence, topic->durable_sequence),
        .time_ns = time_ns,
    };
    record_header_encode(&header, block->seed, entry->head);

    struct append_result result = {
        .segment = block->segment,
        .end = {topic->writer.next_sequence + 1, topic->writer.next_offset + length + topic->delimiter_bytes,
                header.time_ns},
    };
    if (turn.prewrite.piece_bytes > 0 && at.place + need > block->prewritten_end)
        prewrite_ahead(block, at.place, at.place + need, &turn.prewrite);
    if (append_has_preview(&turn))
        code = show_record(topic, &turn, &at, entry, (size_t)need, error);
    int rc = code == WALRUS_OK ? write_record(&at, entry, (size_t)need) : 0;
    if (rc < 0) {
        code = error_system(error, rc, "append to '%s': write at byte %" PRIu64 " of segment %" PRIu64, topic->name,
                            block->segment_offset + at.place, block->segment->id);
        error_place(error, block->segment->id, block->segment_offset + at.place, topic->writer.next_sequence);
    } else if (code == WALRUS_OK) {
        const struct written_bytes written = {
            block->segment_offset + at.place,
            {{entry->head, RECORD_HEADER_BYTES + extension}, {(void *)(uintptr_t)entry->payload.data, length}}};
        code = adopt_record(topic, &at, at.place + need, &written, &turn, &result, error);
    }
    if (code != WALRUS_OK) {
        give_up_record(topic, &at);
        append_end(topic, &turn);
        return code;
    }

    struct walrus_receipt got = {.sequence = topic->writer.next_sequence, .offset = topic->writer.next_offset};
    if (entry->terms.producer)
        producers_note(topic, entry->terms.producer, got);
    topic->writer.tail_place = at.place + need;
    topic->writer.next_sequence = result.end.sequence;
    topic->writer.next_offset = result.end.offset;
    code = append_finish(topic, &turn, &result, pending, error);
    if (code == WALRUS_OK && receipt)
        *receipt = got;
    return code;
}

/* Not inlined, so that an append without metadata does not pay for the buffer. */
__attribute__((noinline)) static enum walrus_code
append_with_metadata(struct walrus_topic *topic, struct new_entry *entry, struct walrus_slice metadata, unsigned flags,
                     struct walrus_pending *pending, struct walrus_receipt *receipt, struct walrus_error *error)
{
    uint8_t small[COPY_MAX];
    entry->metadata = metadata;
    entry->extension_bytes = metadata_extension_bytes(metadata);
    size_t head_bytes = RECORD_HEADER_BYTES + entry->extension_bytes;
    entry->head = head_bytes <= sizeof(small) ? small : malloc(head_bytes);
    if (!entry->head)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "append to '%s': out of memory", topic->name);
    metadata_store(metadata, entry->head + RECORD_HEADER_BYTES);
    if (metadata_is_dead_letter(metadata))
        atomic_store(&topic->letters.was_appended, true);
    enum walrus_code code = append_one(topic, entry, flags, pending, receipt, error);
    if (entry->head != small)
        free(entry->head);
    entry->head = NULL;
    return code;
}

enum walrus_code topic_append(struct walrus_topic *topic, struct walrus_slice payload, struct walrus_slice metadata,
                              unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                              struct walrus_error *error)
{
    uint8_t head[RECORD_HEADER_BYTES];
    struct new_entry entry = {.payload = payload, .head = head};
    return metadata.length > 0 ? append_with_metadata(topic, &entry, metadata, flags, pending, receipt, error)
                               : append_one(topic, &entry, flags, pending, receipt, error);
}

enum walrus_code topic_append_on_terms(struct walrus_topic *topic, struct walrus_slice payload,
                                       struct walrus_slice metadata, struct append_terms terms, unsigned flags,
                                       struct walrus_pending *pending, struct walrus_receipt *receipt,
                                       struct walrus_error *error)
{
    struct new_entry entry = {.payload = payload, .terms = terms};
    return append_with_metadata(topic, &entry, metadata, flags, pending, receipt, error);
}
