/* api_append.c - appending: the limits, then one call down. */
#include <walrus/walrus_calls.h>
#include <walrus/walrus_lines.h>
#include <walrus/walrus_logged.h>
#include <walrus/walrus_metadata.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/api_check.h"
#include "api/api_room.h"
#include "base/array.h"
#include "base/error.h"
#include "base/probes.h"
#include "base/stamp.h"
#include "store/read/logged_index.h"
#include "store/topic/eras.h"
#include "store/write/append.h"
#include "store/write/batch.h"
#include "store/write/copy_place.h"
#include "store/write/copy_run.h"
#include "store/log/log.h"
#include "store/write/shared_batch.h"
#include "store/topic/sync.h"
#include "store/topic/topic_faults.h"
#include "store/topic/watch.h"

#define FLAGS ((unsigned)WALRUS_DURABLE | (unsigned)WALRUS_NONBLOCK)
#define BATCH_FLAGS (FLAGS | (unsigned)WALRUS_USE_RING)

static enum walrus_code check_count(const struct walrus_log *log, size_t entry_count, struct walrus_error *error)
{
    uint32_t most = log->options.batch_entries_max;
    if (entry_count > most)
        return error_set(error, WALRUS_E_TOO_MANY, 0,
                         "a batch of %zu entries is over the limit of %u; split it, or raise batch_entries_max",
                         entry_count, most);
    return WALRUS_OK;
}

static enum walrus_code check_list(const void *entries, size_t entry_count, struct walrus_error *error)
{
    return entries || entry_count == 0
               ? WALRUS_OK
               : error_set(error, WALRUS_E_INVALID, 0, "the list of %zu entries is NULL", entry_count);
}

static enum walrus_code check_bytes(uint64_t bytes, struct walrus_error *error)
{
    if (bytes > WALRUS_BATCH_BYTES_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, EFBIG, "the batch is over the limit of 10 GiB; split it");
    return WALRUS_OK;
}

static enum walrus_code check_entry(const void *data, size_t length, struct walrus_error *error)
{
    if (!data && length > 0)
        return error_set(error, WALRUS_E_INVALID, 0, "the data of an entry of %zu bytes is NULL", length);
    if (length > WALRUS_ENTRY_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE, "an entry of %zu bytes is over the limit of 1 GiB",
                         length);
    return WALRUS_OK;
}

/* Adds the metadata's length to *bytes. */
static enum walrus_code check_metadata(const struct walrus_log *log, struct walrus_slice metadata, size_t payload_bytes,
                                       uint64_t *bytes, struct walrus_error *error)
{
    uint64_t due_ns = 0;
    enum walrus_code code = walrus_metadata_check(metadata, payload_bytes, error);
    /* Before level 4, the other replicas do not know the mark. */
    if (code == WALRUS_OK && metadata_has_mark(metadata) && !log_steers_jobs(log))
        code = error_set(error, WALRUS_E_INVALID, 0, "the metadata of an entry is invalid: its bytes are malformed");
    if (code == WALRUS_OK && metadata_may_have_not_before(metadata) && log_schedules_jobs(log))
        code = walrus_metadata_not_before(metadata, stamp_time_ns(), &due_ns, error);
    if (code == WALRUS_OK && metadata_may_have_header(metadata, sizeof WALRUS_EXPIRES - 1) && log_has_level(log, 8))
        code = walrus_metadata_check_expiry(metadata, stamp_time_ns(), error);
    *bytes += metadata.length;
    return code == WALRUS_OK ? check_entry("", payload_bytes + metadata.length, error) : code;
}

enum walrus_code api_check_results(const struct walrus_log *log, const struct walrus_result *results, size_t count,
                                   uint64_t *bytes, struct walrus_error *error)
{
    enum walrus_code code = check_count(log, count, error);
    if (code == WALRUS_OK)
        code = check_list(results, count, error);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        code = check_entry(results[i].payload.data, results[i].payload.length, error);
        *bytes += results[i].payload.length;
        if (code == WALRUS_OK && results[i].metadata.length > 0)
            code = check_metadata(log, results[i].metadata, results[i].payload.length, bytes, error);
    }
    return code == WALRUS_OK ? check_bytes(*bytes, error) : code;
}

static void remove_marks(struct walrus_slice *metadata, size_t entry_count)
{
    for (size_t i = 0; i < entry_count; i++)
        metadata[i] = metadata_without_mark(metadata[i]);
}

/*
 * A program may pass on the metadata that it has read, and the new entry is then for all groups. If an entry has the
 * mark of a redriven job, this points `*metadata` to a list without marks. The caller frees `*copy`.
 */
static enum walrus_code leave_marks_out(const struct walrus_slice **metadata, size_t entry_count,
                                        struct walrus_slice **copy, struct walrus_error *error)
{
    bool has_mark = false;
    for (size_t i = 0; *metadata && i < entry_count; i++)
        has_mark |= metadata_has_mark((*metadata)[i]);
    if (!has_mark)
        return WALRUS_OK;
    *copy = malloc(entry_count * sizeof(**copy));
    if (!*copy)
        return error_system(error, -ENOMEM, "append a redriven job");
    memcpy(*copy, *metadata, entry_count * sizeof(**copy));
    remove_marks(*copy, entry_count);
    *metadata = *copy;
    return WALRUS_OK;
}

enum walrus_code walrus_append(struct walrus_topic *topic, const void *data, size_t length, unsigned flags,
                               struct walrus_receipt *receipt, struct walrus_error *error)
{
    enum walrus_code code = api_check_flags(flags, FLAGS, error);
    if (code == WALRUS_OK)
        code = check_entry(data, length, error);
    if (code != WALRUS_OK)
        return code;
    struct walrus_error own;
    struct room_wanted wanted = {.bytes = length, .flags = flags};
    PROBE3(append_begin, topic->id, topic->name, length);
    do
        code = topic_append(topic, (struct walrus_slice){data, length}, NO_METADATA, flags, NULL, receipt, &own);
    while (api_retry_append(topic->log, &wanted, &code, &own));
    PROBE3(append_end, topic->id, length, code);
    return topic_note_fault(topic, code, &own, error);
}

static bool are_equal(struct walrus_slice one, struct walrus_slice other)
{
    return one.length == other.length &&
           (one.data == other.data || (one.data && other.data && memcmp(one.data, other.data, one.length) == 0));
}

/* Sets *total to the bytes of the payloads and the metadata. */
static enum walrus_code check_entries(const struct walrus_log *log, const struct walrus_slice *entries,
                                      const struct walrus_slice *metadata, size_t entry_count, uint64_t *total,
                                      struct walrus_error *error)
{
    uint64_t bytes = 0;
    enum walrus_code code = check_count(log, entry_count, error);
    if (code == WALRUS_OK)
        code = check_list(entries, entry_count, error);
    for (size_t i = 0; code == WALRUS_OK && i < entry_count; i++) {
        code = check_entry(entries[i].data, entries[i].length, error);
        bytes += entries[i].length;
    }
    for (size_t i = 0; metadata && code == WALRUS_OK && i < entry_count; i++) {
        /* Fields that suit an entry with a payload suit any entry, so only the size is left to check. */
        if (i > 0 && entries[i - 1].length > 0 && are_equal(metadata[i], metadata[i - 1])) {
            bytes += metadata[i].length;
            code = check_entry("", entries[i].length + metadata[i].length, error);
        } else {
            code = check_metadata(log, metadata[i], entries[i].length, &bytes, error);
        }
    }
    *total = bytes;
    return code == WALRUS_OK ? check_bytes(bytes, error) : code;
}

/* For WALRUS_LINES. There are no more lines than bytes and slices, so the daemon's high limit spares the count. */
static enum walrus_code check_lines(const struct walrus_log *log, const struct walrus_slice *slices, size_t count,
                                    uint64_t bytes, struct walrus_error *error)
{
    size_t line_count = count;
    for (size_t i = 0; bytes + count > log->options.batch_entries_max && i < count; i++)
        line_count += count_delimiters(slices[i].data, slices[i].length, '\n');
    return check_count(log, line_count, error);
}

static enum walrus_code append_entries(struct walrus_topic *topic, const struct walrus_slice *entries,
                                       const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                       struct walrus_pending *pending, struct walrus_receipt *receipt, struct walrus_error *error)
{
    uint64_t bytes = 0;
    const unsigned lines = !metadata && log_has_level(topic->log, 8) ? WALRUS_LINES : 0;
    enum walrus_code code = api_check_flags(flags, BATCH_FLAGS | lines, error);
    if (pending)
        flags |= APPEND_DEFERRED;
    if (code == WALRUS_OK)
        code = check_entries(topic->log, entries, metadata, entry_count, &bytes, error);
    if (code == WALRUS_OK && (flags & WALRUS_LINES))
        code = check_lines(topic->log, entries, entry_count, bytes, error);
    struct walrus_slice *unmarked = NULL;
    if (code == WALRUS_OK)
        code = leave_marks_out(&metadata, entry_count, &unmarked, error);
    if (code != WALRUS_OK)
        return code;
    struct walrus_error own;
    struct room_wanted wanted = {.bytes = bytes, .flags = flags};
    if (entry_count == 1 && !(flags & (WALRUS_USE_RING | WALRUS_LINES))) {
        PROBE3(append_begin, topic->id, topic->name, bytes);
        do
            code = topic_append(topic, entries[0], metadata ? metadata[0] : NO_METADATA, flags, pending, receipt, &own);
        while (api_retry_append(topic->log, &wanted, &code, &own));
        PROBE3(append_end, topic->id, bytes, code);
    } else if (entry_count > 0) {
        PROBE4(batch_begin, topic->id, topic->name, entry_count, bytes);
        do
            code = topic_append_batch(topic, entries, metadata, entry_count, (struct append_terms){0}, flags, pending,
                                      receipt, &own);
        while (api_retry_append(topic->log, &wanted, &code, &own));
        PROBE4(batch_end, topic->id, entry_count, bytes, code);
    }
    free(unmarked);
    if (entry_count > 0)
        return topic_note_fault(topic, code, &own, error);
    if (receipt) {
        struct topic_view view;
        topic_view(topic, &view);
        *receipt = (struct walrus_receipt){.sequence = view.end_sequence, .offset = view.end_offset};
    }
    return WALRUS_OK;
}

enum walrus_code walrus_append_batch(struct walrus_topic *topic, const struct walrus_slice *entries, size_t entry_count,
                                     unsigned flags, struct walrus_receipt *receipt, struct walrus_error *error)
{
    return append_entries(topic, entries, NULL, entry_count, flags, NULL, receipt, error);
}

enum walrus_code walrus_append_with_metadata(struct walrus_topic *topic, const struct walrus_slice *entries,
                                             const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                             struct walrus_pending *pending, struct walrus_receipt *receipt,
                                             struct walrus_error *error)
{
    struct walrus_pending got = {0};
    enum walrus_code code =
        append_entries(topic, entries, metadata, entry_count, flags, pending ? &got : NULL, receipt, error);
    if (code == WALRUS_OK && pending)
        *pending = got;
    return code;
}

enum walrus_code walrus_append_start(struct walrus_topic *topic, const struct walrus_slice *entries, size_t entry_count,
                                     unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                                     struct walrus_error *error)
{
    if (!pending)
        return error_set(error, WALRUS_E_INVALID, 0, "the argument 'pending' is NULL");
    return walrus_append_with_metadata(topic, entries, NULL, entry_count, flags, pending, receipt, error);
}

static enum walrus_code check_numbered(const struct walrus_log *log, const struct walrus_numbered_batch *batch,
                                       uint64_t *bytes, struct walrus_error *error)
{
    const struct walrus_producer *producer = &batch->producer;
    if (batch->entry_count == 0)
        return error_set(error, WALRUS_E_INVALID, 0, "a producer's batch needs at least one entry");
    if (producer->id > INT64_MAX || producer->epoch > INT32_MAX || producer->first_number > PRODUCER_NUMBER_MASK)
        return error_set(error, WALRUS_E_INVALID, 0, "a producer's id, epoch or number is negative or too large");
    enum walrus_code code = check_entries(log, batch->entries, batch->metadata, batch->entry_count, bytes, error);
    if (code != WALRUS_OK)
        return code;
    size_t first_bytes = METADATA_PRODUCER_BYTES + (batch->metadata ? batch->metadata[0].length : 0);
    if (first_bytes > WALRUS_METADATA_BUFFER_BYTES)
        return error_set(error, WALRUS_E_TOO_LARGE, EMSGSIZE, "the first entry's metadata leaves no room for a producer");
    return check_entry("", batch->entries[0].length + first_bytes, error);
}

/* The metadata of all entries, with the producer's field in the first. End it with free(). NULL without memory. */
static struct walrus_slice *metadata_with_producer(const struct walrus_numbered_batch *batch, size_t entry_count,
                                                   bool keeps_marks)
{
    struct walrus_slice first = batch->metadata ? batch->metadata[0] : NO_METADATA;
    size_t list_bytes = batch->entry_count * sizeof(struct walrus_slice);
    struct walrus_slice *list = malloc(list_bytes + METADATA_PRODUCER_BYTES + first.length);
    if (!list)
        return NULL;
    uint8_t *bytes = (uint8_t *)list + list_bytes;
    if (batch->metadata)
        memcpy(list, batch->metadata, list_bytes);
    else
        memset(list, 0, list_bytes);
    if (!keeps_marks)
        remove_marks(list, batch->entry_count);
    first = list[0];
    metadata_put_producer(&batch->producer, (uint32_t)entry_count, bytes);
    if (first.length > 0)
        memcpy(bytes + METADATA_PRODUCER_BYTES, first.data, first.length);
    list[0] = (struct walrus_slice){bytes, METADATA_PRODUCER_BYTES + first.length};
    return list;
}

enum walrus_code walrus_append_once(struct walrus_topic *topic, struct walrus_numbered_batch *batch, unsigned flags,
                                    struct walrus_pending *pending, struct walrus_receipt *receipt,
                                    struct walrus_error *error)
{
    if (!batch)
        return error_set(error, WALRUS_E_INVALID, 0, "the argument 'batch' is NULL");
    struct room_wanted wanted = {.flags = flags};
    const unsigned redriven = log_steers_jobs(topic->log) ? WALRUS_REDRIVEN : 0;
    const unsigned lines = !batch->metadata && log_has_level(topic->log, 8) ? WALRUS_LINES : 0;
    const unsigned nonblock = topic->log->is_replica ? 0 : WALRUS_NONBLOCK;
    enum walrus_code code =
        api_check_flags(flags, WALRUS_DURABLE | WALRUS_KEEP_REPEATS | redriven | lines | nonblock, error);
    if (code == WALRUS_OK)
        code = check_numbered(topic->log, batch, &wanted.bytes, error);
    if (code != WALRUS_OK)
        return code;
    size_t entry_count = batch->entry_count;
    for (size_t i = 0; (flags & WALRUS_LINES) && i < batch->entry_count; i++)
        entry_count += count_delimiters(batch->entries[i].data, batch->entries[i].length, '\n');
    if ((code = check_count(topic->log, entry_count, error)) != WALRUS_OK)
        return code;
    struct walrus_slice *metadata = metadata_with_producer(batch, entry_count, (flags & WALRUS_REDRIVEN) != 0);
    const bool is_letter = (flags & (WALRUS_REDRIVEN | WALRUS_KEEP_REPEATS)) != 0;
    flags &= ~(WALRUS_REDRIVEN | WALRUS_KEEP_REPEATS);
    if (!metadata)
        return error_system(error, -ENOMEM, "append to '%s'", topic->name);
    struct producer_turn turn = {batch->producer, (uint32_t)entry_count, is_letter};
    struct walrus_pending got = {0}, *later = pending ? &got : NULL;
    struct walrus_error own;
    flags |= pending ? APPEND_DEFERRED : 0;
    PROBE4(batch_begin, topic->id, topic->name, batch->entry_count, wanted.bytes);
    do
        code = topic_append_some(topic, batch->entries, metadata, batch->entry_count,
                                 (struct append_terms){.producer = &turn}, flags, later, receipt, &own);
    while (api_retry_append(topic->log, &wanted, &code, &own));
    /* The first batch may still wait for its sync, or may not have asked for one. */
    if (turn.is_repeat && turn.must_be_durable && (flags & WALRUS_NONBLOCK))
        code = error_set(&own, WALRUS_E_WOULD_BLOCK, 0, "append to '%s' would wait", topic->name);
    else if (turn.is_repeat)
        code = turn.must_be_durable ? topic_sync_all(topic, &own) : WALRUS_OK;
    PROBE4(batch_end, topic->id, batch->entry_count, wanted.bytes, code);
    free(turn.spare);
    free(metadata);
    batch->is_repeat = turn.is_repeat;
    if (code == WALRUS_OK && turn.is_repeat && receipt)
        *receipt = turn.receipt;
    if (code == WALRUS_OK && pending)
        *pending = got;
    return topic_note_fault(topic, code, &own, error);
}

enum walrus_code walrus_append_complete(struct walrus_topic *topic, const struct walrus_pending *pending,
                                        struct walrus_error *error)
{
    if (!pending)
        return error_set(error, WALRUS_E_INVALID, 0, "the argument 'pending' is NULL");
    if (!pending->waits)
        return WALRUS_OK;
    struct walrus_error own;
    return topic_note_fault(topic, append_complete(topic, pending, &own), &own, error);
}

static enum walrus_code check_topic_of(const struct walrus_log *log, const struct walrus_topic *topic, size_t i,
                                       struct walrus_error *error)
{
    if (!topic)
        return error_set(error, WALRUS_E_INVALID, 0, "entry %zu of the batch has no topic", i);
    if (topic->log != log)
        return error_set(error, WALRUS_E_INVALID, 0, "entry %zu of the batch: topic '%s' belongs to another log", i,
                         topic->name);
    return WALRUS_OK;
}

static enum walrus_code append_to_topics(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                         const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                         struct walrus_receipt *receipts, struct walrus_error *error)
{
    uint64_t bytes = 0;
    enum walrus_code code = api_check_flags(flags, BATCH_FLAGS, error);
    if (code == WALRUS_OK)
        code = check_count(log, entry_count, error);
    if (code == WALRUS_OK)
        code = check_list(entries, entry_count, error);
    for (size_t i = 0; code == WALRUS_OK && i < entry_count; i++) {
        code = check_topic_of(log, entries[i].topic, i, error);
        if (code == WALRUS_OK)
            code = check_entry(entries[i].data, entries[i].length, error);
        bytes += entries[i].length;
    }
    for (size_t i = 0; metadata && code == WALRUS_OK && i < entry_count; i++)
        code = check_metadata(log, metadata[i], entries[i].length, &bytes, error);
    if (code == WALRUS_OK)
        code = check_bytes(bytes, error);
    struct walrus_slice *unmarked = NULL;
    if (code == WALRUS_OK)
        code = leave_marks_out(&metadata, entry_count, &unmarked, error);
    if (code != WALRUS_OK || entry_count == 0)
        return code;
    struct walrus_error own;
    struct room_wanted wanted = {.bytes = bytes, .flags = flags};
    PROBE4(batch_begin, (uint64_t)0, "", entry_count, bytes);
    do
        code = log_append_batch(log, entries, metadata, entry_count, NULL, flags, receipts, &own);
    while (api_retry_append(log, &wanted, &code, &own));
    PROBE4(batch_end, (uint64_t)0, entry_count, bytes, code);
    free(unmarked);
    for (size_t i = 0; code != WALRUS_OK && i < entry_count; i++)
        topic_keep_fault(entries[i].topic, &own);
    return error_pass(error, code, &own);
}

enum walrus_code walrus_append_batch_topics(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                            size_t entry_count, unsigned flags, struct walrus_receipt *receipts,
                                            struct walrus_error *error)
{
    struct walrus_slice *metadata = NULL;
    if ((flags & WALRUS_WITH_METADATA) && entries && entry_count > 0 &&
        check_count(log, entry_count, NULL) == WALRUS_OK) {
        metadata = calloc(entry_count, sizeof(*metadata));
        if (!metadata)
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "append a batch: out of memory");
        for (size_t i = 0; i < entry_count; i++)
            metadata[i] = entries[i].metadata;
    }
    enum walrus_code code =
        append_to_topics(log, entries, metadata, entry_count, flags & ~(unsigned)WALRUS_WITH_METADATA, receipts, error);
    free(metadata);
    return code;
}

/* ---- copies ---- */

void walrus_copy_find(struct walrus_topic *topic, struct walrus_copy_place *place)
{
    copy_place_find(topic, place);
}

enum walrus_code walrus_copy_move(struct walrus_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                  struct walrus_error *error)
{
    if (strlen(text) > WALRUS_COPY_TEXT_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, 0, "the place of a copy is too long");
    return copy_place_move(topic, version, copied, text, error);
}

/* Another copier, or any other writer, may have come between two appends of one call. */
static enum walrus_code check_copy_turn(struct walrus_topic *topic, uint64_t sequence, uint64_t time_ns, void *context,
                                        struct walrus_error *error)
{
    const struct walrus_copies *copies = context;
    (void)time_ns;
    return sequence == copies->stored.end && topic->writer.copy_version == copies->version
               ? WALRUS_OK
               : copy_place_refuse(topic, error);
}

static enum walrus_code check_copies(const struct walrus_log *log, const struct walrus_copies *copies,
                                     struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t bytes = 0;
    for (size_t i = 0; code == WALRUS_OK && i < copies->count; i++) {
        if (copies->times_ns[i] > INT64_MAX || metadata_has_mark(copies->metadata[i]))
            return error_set(error, WALRUS_E_INVALID, 0, "a copied entry has an invalid time or invalid metadata");
        const struct walrus_slice entry = copies->entries[i];
        code = copies->metadata[i].length > 0 && !walrus_logged_field_read(copies->metadata[i], &(uint64_t){})
                   ? check_metadata(log, copies->metadata[i], entry.length, &bytes, error)
                   : check_entry(entry.length > 0 ? entry.data : "", entry.length + copies->metadata[i].length, error);
    }
    return code;
}

/* Appends `count` entries from `first` on, as one batch with this time. */
static enum walrus_code append_copies(struct walrus_topic *topic, struct walrus_copies *copies, size_t first,
                                      size_t count, uint64_t time_ns, struct walrus_pending *pending,
                                      struct walrus_error *error)
{
    const struct append_witness witness = {check_copy_turn, .context = copies, .keeps_repeats = true};
    const struct walrus_stamp stamp = {.time_ns = time_ns};
    struct room_wanted wanted = {0};
    enum walrus_code code;
    for (size_t i = first; i < first + count; i++)
        wanted.bytes += copies->entries[i].length + copies->metadata[i].length;
    do {
        const struct walrus_stamp *before = walrus_stamp_use(&stamp);
        code = topic_append_some(topic, copies->entries + first, copies->metadata + first, count,
                                 (struct append_terms){.witness = &witness}, APPEND_COPIES | APPEND_DEFERRED, pending,
                                 NULL, error);
        (void)walrus_stamp_use(before);
    } while (api_retry_append(topic->log, &wanted, &code, error));
    copies->stored.end += code == WALRUS_OK ? count : 0;
    return code;
}

/* A slightly older entry gets the time of the one before it. A much older one begins an era. */
static bool takes_time(uint64_t own_ns, uint64_t before_ns)
{
    return own_ns <= before_ns && (before_ns - own_ns <= ERA_STEP_NS || own_ns < ERA_PLAUSIBLE_NS);
}

enum walrus_code walrus_copy_begin_logged(struct walrus_topic *topic, struct walrus_error *error)
{
    struct room_wanted wanted = {0};
    enum walrus_code code = log_check_writable(topic->log, error);
    if (code != WALRUS_OK)
        return code;
    if (!log_has_level(topic->log, 9))
        return error_set(error, WALRUS_E_INVALID, 0, "logged times need cluster level 9");
    do
        code = logged_index_begin(topic, error);
    while (api_retry_append(topic->log, &wanted, &code, error));
    return code;
}

enum walrus_code walrus_copy_append(struct walrus_topic *topic, struct walrus_copies *copies,
                                    struct walrus_error *error)
{
    struct copy_progress at = {0};
    struct walrus_error own;
    enum walrus_code code = check_copies(topic->log, copies, error);
    if (code == WALRUS_OK)
        code = copy_place_progress(topic, copies->version, copies->copied, &at, error);
    copies->stored = (struct walrus_run){at.sequence, at.sequence};
    if (code != WALRUS_OK)
        return code;
    if (copies->has_logged_times && (code = walrus_copy_begin_logged(topic, &own)) != WALRUS_OK)
        return topic_note_fault(topic, code, &own, error);
    /* With sync=each, all appends of the call share one sync. */
    struct walrus_pending *waiting = nullptr;
    size_t waiting_count = 0;
    size_t waiting_capacity = 0;
    uint64_t time_ns = max_u64(at.floor_ns, 1);
    for (uint64_t first = at.copied - copies->copied, end; code == WALRUS_OK && first < copies->count; first = end) {
        if (!ARRAY_RESERVE(&waiting, &waiting_capacity, waiting_count + 1)) {
            code = error_system(&own, -ENOMEM, "copy to '%s'", topic->name);
            break;
        }
        const uint64_t before = copies->stored.end;
        struct room_wanted wanted = {0};
        do
            code = copy_run_append(topic, copies, first, time_ns, &waiting[waiting_count], &own);
        while (api_retry_append(topic->log, &wanted, &code, &own));
        end = first + (copies->stored.end - before);
        if (end > first) {
            time_ns = copies->times_ns[end - 1];
        } else if (code == WALRUS_OK) {
            time_ns = takes_time(copies->times_ns[first], time_ns) ? time_ns : copies->times_ns[first];
            for (end++; end < copies->count && takes_time(copies->times_ns[end], time_ns);)
                end++;
            code = append_copies(topic, copies, first, end - first, time_ns, &waiting[waiting_count], &own);
        }
        waiting_count += code == WALRUS_OK && waiting[waiting_count].waits;
    }
    for (size_t i = 0; i < waiting_count; i++) {
        enum walrus_code completed = append_complete(topic, &waiting[i], code == WALRUS_OK ? &own : NULL);
        code = code == WALRUS_OK ? completed : code;
    }
    free(waiting);
    topic_wake(topic);
    if (code == WALRUS_OK)
        logged_index_add(topic, copies, at.copied - copies->copied);
    return topic_note_fault(topic, code, &own, error);
}
