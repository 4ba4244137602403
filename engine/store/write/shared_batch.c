#include "store/write/shared_batch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/record_header.h"
#include "store/write/batch.h"
#include "store/write/batch_plan.h"
#include "store/state/log_state.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/topic/sync.h"
#include "store/topic/watch.h"

/* A segment that all of the topics depend on from now on. */
struct need {
    struct segment *segment;
    uint64_t ticket;
    bool written; /* the batch itself writes to it */
};

struct shared_batch {
    struct walrus_log *log;
    size_t *order;               /* of the entries: by topic, and within one as they were given. NULL: they came so */
    struct walrus_slice *slices; /* in that order, and then their metadata */
    struct batch_part *parts;    /* by growing topic id */
    size_t part_count;
    struct batch_part *repeated; /* the parts that had only repeats, and have left `parts`; NULL until there is one */
    size_t repeated_count;
    const struct append_witness *witness; /* may be NULL */
    struct need *needs; /* each segment once */
    size_t need_count;
    uint64_t catalog_ticket;
    const struct walrus_topic *lines_topic; /* whose entries are text, or NULL */
};

static enum walrus_code out_of_memory(struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "batch: out of memory");
}

/* ---- which entries go where ---- */

static int by_topic(const void *a, const void *b, void *context)
{
    const struct walrus_batch_entry *entries = context;
    size_t x = *(const size_t *)a, y = *(const size_t *)b;
    uint64_t left = entries[x].topic->id, right = entries[y].topic->id;
    if (left != right)
        return left < right ? -1 : 1;
    return (x > y) - (x < y);
}

static size_t given_index(const struct shared_batch *batch, size_t sorted_index)
{
    return batch->order ? batch->order[sorted_index] : sorted_index;
}

/* Neighbors with one topic are sorted as one, because the results of a job are mostly a long run and a few others. */
static void sort_runs(size_t *order, const struct walrus_batch_entry *entries, size_t count)
{
    size_t run_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || entries[i].topic != entries[i - 1].topic)
            order[run_count++] = i;
    }
    qsort_r(order, run_count, sizeof(*order), by_topic, (void *)(uintptr_t)entries);
    /* The last run first, so that none overwrites the start of another. */
    for (size_t at = count; run_count-- > 0;) {
        const size_t first = order[run_count];
        size_t end = first + 1;
        while (end < count && entries[end].topic == entries[first].topic)
            end++;
        while (end > first)
            order[--at] = --end;
    }
}

static bool find_order(struct shared_batch *batch, const struct walrus_batch_entry *entries, size_t count)
{
    size_t sorted = 1;
    while (sorted < count && entries[sorted - 1].topic->id <= entries[sorted].topic->id)
        sorted++;
    if (sorted >= count)
        return true;
    batch->order = malloc(count * sizeof(*batch->order));
    if (!batch->order)
        return false;
    sort_runs(batch->order, entries, count);
    return true;
}

static void sort_entries(struct shared_batch *batch, const struct walrus_batch_entry *entries, size_t count)
{
    for (size_t first = 0, end = 0; first < count; first = end) {
        struct walrus_topic *topic = entries[given_index(batch, first)].topic;
        for (const struct walrus_batch_entry *entry;
             end < count && (entry = &entries[given_index(batch, end)])->topic == topic; end++)
            batch->slices[end] = (struct walrus_slice){entry->data, entry->length};
        batch->parts[batch->part_count++] = (struct batch_part){
            .topic = topic, .entries = &batch->slices[first], .entry_count = end - first, .first_index = first};
    }
}

/* A part without any keeps NULL, so that its share of the memory is never touched. */
static void sort_metadata(struct shared_batch *batch, const struct walrus_slice *metadata, size_t count)
{
    for (struct batch_part *part = batch->parts; part < batch->parts + batch->part_count; part++) {
        const size_t end = part->first_index + part->entry_count;
        size_t empty_end = part->first_index;
        while (empty_end < end && metadata[given_index(batch, empty_end)].length == 0)
            empty_end++;
        if (empty_end == end)
            continue;
        for (size_t i = part->first_index; i < end; i++)
            batch->slices[count + i] = metadata[given_index(batch, i)];
        part->metadata = part->entries + count;
    }
}

static bool prepare(struct shared_batch *batch, const struct walrus_batch_entry *entries,
                    const struct walrus_slice *metadata, size_t count)
{
    size_t run_count = 1; /* there are no more topics than that */
    for (size_t i = 1; i < count; i++)
        run_count += entries[i].topic != entries[i - 1].topic;
    batch->slices = malloc((metadata ? 2 : 1) * count * sizeof(*batch->slices));
    batch->parts = malloc(run_count * sizeof(*batch->parts));
    if (!batch->slices || !batch->parts || !find_order(batch, entries, count))
        return false;
    sort_entries(batch, entries, count);
    if (metadata)
        sort_metadata(batch, metadata, count);
    return true;
}

static void dispose(struct shared_batch *batch)
{
    for (size_t p = 0; p < batch->part_count; p++)
        batch_part_free(&batch->parts[p]);
    for (size_t p = 0; p < batch->repeated_count; p++)
        batch_part_free(&batch->repeated[p]);
    free(batch->repeated);
    free(batch->order);
    free(batch->slices);
    free(batch->parts);
    free(batch->needs);
}

/* ---- locks ---- */

/* The first turn ends first, because its witness needs all the locks. */
static void end_all(struct shared_batch *batch, size_t count)
{
    for (size_t p = 0; p < count; p++)
        append_end(batch->parts[p].topic, &batch->parts[p].turn);
}

static enum walrus_code begin_all(struct shared_batch *batch, unsigned flags, struct walrus_error *error)
{
    for (size_t p = 0; p < batch->part_count; p++) {
        struct batch_part *part = &batch->parts[p];
        enum walrus_code code = append_begin(part->topic, flags, true, &part->turn, error);
        if (code == WALRUS_OK && part->topic->writer.leaving) {
            code =
                error_set(error, WALRUS_E_DELETED, 0, "append to '%s': the topic is being deleted", part->topic->name);
            append_end(part->topic, &part->turn);
        }
        if (code != WALRUS_OK) {
            end_all(batch, p);
            return code;
        }
    }
    return WALRUS_OK;
}

static void lock_all(struct shared_batch *batch)
{
    for (size_t p = 0; p < batch->part_count; p++)
        pthread_mutex_lock(&batch->parts[p].topic->lock);
}

static void unlock_all(struct shared_batch *batch)
{
    for (size_t p = batch->part_count; p-- > 0;)
        pthread_mutex_unlock(&batch->parts[p].topic->lock);
}

/* ---- unique topics ---- */

/* Ends the turns of the parts that have become empty, and moves them from `parts` to `repeated`. */
static void set_empty_parts_aside(struct shared_batch *batch)
{
    size_t kept = 0;
    for (size_t p = 0; p < batch->part_count; p++) {
        struct batch_part *part = &batch->parts[p];
        if (part->entry_count > 0) {
            batch->parts[kept++] = *part;
            continue;
        }
        append_end(part->topic, &part->turn);
        batch->repeated[batch->repeated_count++] = *part;
    }
    batch->part_count = kept;
}

/*
 * A part with only repeats has no mark that could tie it to the batch. So if the batch is to be durable, the first
 * entries with those ids become durable before it is written.
 */
static enum walrus_code drop_repeats(struct shared_batch *batch, unsigned flags, bool waits, struct walrus_error *error)
{
    bool has_empty_part = false;
    for (size_t p = 0; p < batch->part_count; p++) {
        struct batch_part *part = &batch->parts[p];
        enum walrus_code code = part->topic == batch->lines_topic ? batch_part_cut_lines(part, flags, error) : WALRUS_OK;
        if (code == WALRUS_OK)
            code = batch_part_drop_repeats(part, (struct append_terms){.witness = batch->witness}, error);
        if (code == WALRUS_OK && part->entry_count == 0 && waits)
            code = topic_await_writes(part->topic, NULL, 0, error);
        if (code != WALRUS_OK)
            return error_prefix(error, code, "append to '%s'", part->topic->name);
        has_empty_part |= part->entry_count == 0;
    }
    if (!has_empty_part)
        return WALRUS_OK;
    batch->repeated = malloc(batch->part_count * sizeof(*batch->repeated));
    if (!batch->repeated)
        return out_of_memory(error);
    set_empty_parts_aside(batch);
    return WALRUS_OK;
}

/* ---- what the topics depend on ---- */

static struct need *need_of(struct shared_batch *batch, const struct segment *segment)
{
    for (size_t i = 0; i < batch->need_count; i++) {
        if (batch->needs[i].segment == segment)
            return &batch->needs[i];
    }
    return NULL;
}

static struct need *add_need(struct shared_batch *batch, struct segment *segment, uint64_t ticket)
{
    struct need *need = need_of(batch, segment);
    if (!need) {
        need = &batch->needs[batch->need_count++];
        *need = (struct need){.segment = segment};
    }
    need->ticket = max_u64(need->ticket, ticket);
    return need;
}

/*
 * All that the topics depend on now, and the segments that the plan writes to. Nothing joins it before the batch is
 * written, since that takes append_lock.
 */
static enum walrus_code gather_needs(struct shared_batch *batch, const struct batch_plan *plan,
                                     struct walrus_error *error)
{
    size_t most = plan->run_count;
    lock_all(batch);
    for (size_t p = 0; p < batch->part_count; p++)
        most += batch->parts[p].topic->dirty.count;
    batch->needs = malloc(most * sizeof(*batch->needs));
    for (size_t p = 0; batch->needs && p < batch->part_count; p++) {
        struct walrus_topic *topic = batch->parts[p].topic;
        for (size_t i = 0; i < topic->dirty.count; i++)
            (void)add_need(batch, topic->dirty.items[i].segment, topic->dirty.items[i].ticket);
        batch->catalog_ticket = max_u64(batch->catalog_ticket, atomic_load(&topic->catalog_ticket));
    }
    unlock_all(batch);
    if (!batch->needs)
        return out_of_memory(error);
    for (size_t i = 0; i < plan->run_count; i++)
        add_need(batch, plan->runs[i].block->segment, 0)->written = true;
    return WALRUS_OK;
}

/* Notes what was written, once for all that went into a segment. */
static void take_tickets(struct shared_batch *batch)
{
    for (size_t i = 0; i < batch->need_count; i++) {
        struct need *need = &batch->needs[i];
        if (need->written)
            need->ticket = sync_point_note_write(&need->segment->sync);
    }
}

/* The journal takes no block's header, and a part in several pieces has payloads that are too large for it. */
static bool fits_journal(const struct batch_plan *plan)
{
    bool fits = plan->run_count == plan->part_count && plan->staging_used <= JOURNAL_FRAME_MAX / 2;
    for (size_t i = 0; fits && i < plan->run_count; i++)
        fits = !plan->runs[i].made && plan->runs[i].iov_count == 1;
    return fits;
}

/* As take_tickets(), but record by record, so that the journal can spare the sync a page for each topic. */
static void take_journal_tickets(struct shared_batch *batch, const struct batch_plan *plan)
{
    for (const struct batch_part *part = batch->parts; part < batch->parts + batch->part_count; part++) {
        const struct batch_run *run = &plan->runs[part->first_run];
        const struct iovec *piece = &run->first_piece;
        struct need *need = need_of(batch, run->block->segment);
        size_t at = 0;
        for (size_t i = 0; i <= part->entry_count; i++) {
            size_t length = SHARED_COMMIT_BYTES;
            if (i < part->entry_count)
                length = part->entries[i].length + (part->metadata ? metadata_extension_bytes(part->metadata[i]) : 0);
            const struct written_bytes record = {run->block->segment_offset + run->start_place + at,
                                                 {{(uint8_t *)piece->iov_base + at, RECORD_HEADER_BYTES + length}}};
            at += record_bytes(length);
            MUST(at <= piece->iov_len && (at == piece->iov_len) == (i == part->entry_count));
            need->ticket = sync_point_note_bytes(&need->segment->sync, &record);
        }
    }
}

static void depend_locked(struct shared_batch *batch)
{
    for (size_t p = 0; p < batch->part_count && !SABOTAGED(shared_parts_alone); p++) {
        struct walrus_topic *topic = batch->parts[p].topic;
        for (size_t i = 0; i < batch->need_count; i++)
            topic_depend_locked(topic, batch->needs[i].segment, batch->needs[i].ticket);
        topic_raise_catalog_ticket(topic, batch->catalog_ticket);
    }
}

/* ---- writing ---- */

/* Which runs a topic has written to, in their order; then its own durable horizon is told by the last of them. */
static void note_part_locked(struct shared_batch *batch, const struct batch_plan *plan, const struct batch_part *part)
{
    struct append_result result = {.end = batch_end(plan, part)};
    for (size_t i = 0; i < part->run_count; i++) {
        result.segment = plan->runs[part->first_run + i].block->segment;
        result.ticket = need_of(batch, result.segment)->ticket;
        topic_note_dirty_locked(part->topic, result.segment, result.ticket);
    }
    append_note_probe(part->topic, &result);
}

/* The parts are written: they become their topics' newest entries, and if nobody waits for the sync, visible. */
static void adopt(struct shared_batch *batch, struct batch_plan *plan, bool publish)
{
    const bool uses_journal = !publish && batch->part_count > 1 && fits_journal(plan);
    for (size_t p = 0; p < batch->part_count; p++) {
        batch_adopt(plan, &batch->parts[p]);
        batch->parts[p].topic->writer.shared_end = batch->parts[p].sequence;
    }
    if (uses_journal)
        take_journal_tickets(batch, plan);
    else
        take_tickets(batch);
    lock_all(batch);
    for (size_t p = 0; p < batch->part_count; p++)
        note_part_locked(batch, plan, &batch->parts[p]);
    depend_locked(batch);
    for (size_t p = 0; publish && p < batch->part_count; p++) {
        struct topic_end_of_stream end = batch_end(plan, &batch->parts[p]);
        topic_publish_locked(batch->parts[p].topic, &end);
    }
    unlock_all(batch);
}

static void give_up(struct shared_batch *batch, struct batch_plan *plan)
{
    batch_give_up(plan);
    take_tickets(batch);
    lock_all(batch);
    depend_locked(batch);
    unlock_all(batch);
}

static enum walrus_code write_parts(struct shared_batch *batch, struct batch_plan *plan, struct walrus_error *error)
{
    enum walrus_code code = batch_lay_out(plan, error);
    if (code == WALRUS_OK)
        code = gather_needs(batch, plan, error);
    if (code == WALRUS_OK)
        code = batch_reserve(plan, batch->need_count, error);
    if (code == WALRUS_OK)
        code = append_announce(batch->parts->topic, &batch->parts->turn, batch->witness, plan->time_ns, error);
    if (code != WALRUS_OK) {
        batch_withdraw(plan);
        return code;
    }
    for (size_t p = 0; p < batch->part_count; p++)
        batch->parts[p].topic->writer.shared = true;
    code = batch_write(plan, error);
    if (code != WALRUS_OK)
        give_up(batch, plan);
    return code;
}

static void fill_receipts_of(const struct shared_batch *batch, const struct batch_part *part,
                             struct walrus_receipt *receipts)
{
    struct walrus_receipt next = {.sequence = part->first_sequence, .offset = part->first_offset};
    for (size_t i = 0; i < part->entry_count + part->repeat_count; i++) {
        const size_t at = part->first_index + i;
        if (part->is_repeat && part->is_repeat[i]) {
            receipts[given_index(batch, at)] = RECEIPT_OF_REPEAT;
            continue;
        }
        receipts[given_index(batch, at)] = next;
        next.sequence++;
        next.offset += batch->slices[at].length + part->topic->delimiter_bytes;
    }
}

static void report_success(const struct shared_batch *batch, struct walrus_receipt *receipts)
{
    for (size_t p = 0; receipts && p < batch->part_count; p++)
        fill_receipts_of(batch, &batch->parts[p], receipts);
    for (size_t p = 0; p < batch->repeated_count; p++) {
        const struct batch_part *part = &batch->repeated[p];
        atomic_fetch_add(&part->topic->unique.repeat_count, part->repeat_count);
        if (receipts)
            fill_receipts_of(batch, part, receipts);
    }
}

/* ---- the sync ---- */

static enum walrus_code wait_durable(struct shared_batch *batch, struct walrus_error *error)
{
    int rc = sync_point_wait(&batch->log->catalog.sync, batch->catalog_ticket);
    if (rc < 0 && sync_blames_lost_files(batch->log, error))
        return WALRUS_E_IO;
    if (rc < 0)
        return error_system(error, rc, "sync of a batch: catalog");
    for (size_t i = 0; i < batch->need_count; i++) {
        const struct segment *segment = batch->needs[i].segment;
        rc = sync_point_wait(&batch->needs[i].segment->sync, batch->needs[i].ticket);
        if (rc < 0 && sync_blames_lost_files(batch->log, error))
            return WALRUS_E_IO;
        if (rc < 0) {
            enum walrus_code code = error_system(error, rc, "sync of a batch: segment %" PRIu64, segment->id);
            error_place(error, segment->id, WALRUS_NOWHERE, WALRUS_NOWHERE);
            return code == WALRUS_E_NO_SPACE ? code : WALRUS_E_IO;
        }
    }
    return WALRUS_OK;
}

/* All parts are durable and shown from one moment on, or none. */
static enum walrus_code show_durable(struct shared_batch *batch, const struct batch_plan *plan,
                                     struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    lock_all(batch);
    for (size_t p = 0; code == WALRUS_OK && p < batch->part_count; p++) {
        if (batch->parts[p].sequence > batch->parts[p].topic->blotted_from)
            code = sync_was_late(batch->parts[p].topic, error);
    }
    for (size_t p = 0; code == WALRUS_OK && p < batch->part_count; p++) {
        struct topic_end_of_stream end = batch_end(plan, &batch->parts[p]);
        topic_set_durable_locked(batch->parts[p].topic, end.sequence);
        topic_publish_locked(batch->parts[p].topic, &end);
    }
    unlock_all(batch);
    return code;
}

static enum walrus_code settle(struct shared_batch *batch, const struct batch_plan *plan, struct batch_ticket *ticket,
                               struct walrus_error *error)
{
    struct batch_order *order = &batch->log->batch_order;
    enum walrus_code code = wait_durable(batch, error);
    for (size_t p = 0; p < batch->part_count; p++)
        batch_order_wait(order, batch->parts[p].turn.behind);
    if (code == WALRUS_OK)
        code = show_durable(batch, plan, error);
    for (size_t p = 0; code != WALRUS_OK && p < batch->part_count; p++)
        atomic_store(&batch->parts[p].topic->refuses, true);
    for (size_t p = 0; code != WALRUS_OK && p < batch->part_count; p++)
        append_blot_unacknowledged(batch->parts[p].topic, ticket->number);
    batch_order_settle(order, ticket);
    return code;
}

/* ---- the call ---- */

static enum walrus_code append_parts(struct shared_batch *batch, unsigned flags, struct walrus_receipt *receipts,
                                     struct walrus_error *error)
{
    struct batch_plan plan = {.log = batch->log, .parts = batch->parts, .flags = flags};
    struct batch_ticket ticket;
    bool wait = false, wake_flusher = false;
    enum walrus_code code = begin_all(batch, flags, error);
    if (code != WALRUS_OK)
        return code;
    for (size_t p = 0; p < batch->part_count; p++) {
        wait = wait || batch->parts[p].turn.wait_durable;
        wake_flusher = wake_flusher || batch->parts[p].turn.wake_flusher;
    }
    code = drop_repeats(batch, flags, wait, error);
    plan.part_count = batch->part_count;
    if (code == WALRUS_OK && batch->part_count == 0) {
        report_success(batch, receipts);
        return WALRUS_OK;
    }
    if (code == WALRUS_OK)
        code = write_parts(batch, &plan, error);
    if (code != WALRUS_OK) {
        batch_free(&plan);
        end_all(batch, batch->part_count);
        return code;
    }
    if (batch->witness) /* which may have made the batch durable already */
        wait = batch->parts->turn.wait_durable;
    adopt(batch, &plan, !wait);
    if (wait)
        batch_order_enter(&batch->log->batch_order, &ticket);
    for (size_t p = 0; wait && p < batch->part_count; p++)
        batch->parts[p].topic->writer.last_shared = ticket.number;
    end_all(batch, batch->part_count);

    atomic_fetch_add(&batch->log->batches, 1);
    if (wake_flusher)
        flusher_note_write(&batch->log->flusher);
    if (wait)
        code = settle(batch, &plan, &ticket, error);
    batch_free(&plan);
    if (code == WALRUS_OK)
        report_success(batch, receipts);
    for (size_t p = 0; code == WALRUS_OK && p < batch->part_count; p++)
        topic_wake(batch->parts[p].topic);
    return code;
}

static enum walrus_code append_one_topic(struct shared_batch *batch, size_t count, unsigned flags,
                                         struct walrus_receipt *receipts, struct walrus_error *error)
{
    struct walrus_topic *topic = batch->parts[0].topic;
    const struct append_terms terms = {.witness = batch->witness};
    struct walrus_receipt first;
    enum walrus_code code = ((flags & (WALRUS_USE_RING | WALRUS_LINES)) ? topic_append_batch : topic_append_some)(
        topic, batch->slices, batch->parts[0].metadata, count, terms, flags, NULL, &first, error);
    if (code != WALRUS_OK || !receipts)
        return code;
    uint64_t offset = first.offset;
    for (size_t i = 0; i < count; i++) { /* one topic: the order is the caller's */
        receipts[i] = first.sequence == WALRUS_REPEATED ? first : (struct walrus_receipt){first.sequence + i, offset};
        offset += batch->slices[i].length + topic->delimiter_bytes;
    }
    return WALRUS_OK;
}

enum walrus_code log_append_batch(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                  const struct walrus_slice *metadata, size_t entry_count,
                                  const struct append_witness *witness, unsigned flags, struct walrus_receipt *receipts,
                                  struct walrus_error *error)
{
    struct shared_batch batch = {.log = log, .witness = witness};
    enum walrus_code code;
    batch.lines_topic = flags & WALRUS_LINES ? entries->topic : nullptr;
    MUST(!batch.lines_topic || !receipts);
    if (!prepare(&batch, entries, metadata, entry_count)) {
        code = out_of_memory(error);
    } else if (batch.part_count == 1 && !(receipts && entry_count > 1 && append_checks_ids(entries->topic))) {
        code = append_one_topic(&batch, entry_count, flags, receipts, error);
    } else {
        const size_t topic_count = batch.part_count;
        code = marker_await(&log->marker, flags, error);
        if (code == WALRUS_OK)
            code = append_parts(&batch, flags, receipts, error);
        marker_poll(&log->marker);
        if (topic_count > 1)
            code = error_prefix(error, code, "batch over %zu topics", topic_count);
    }
    dispose(&batch);
    return code;
}

/* ---- before entries go ---- */

enum walrus_code topic_settle_batches(struct walrus_topic *topic, bool leaving, struct walrus_error *error)
{
    pthread_mutex_lock(&topic->append_lock);
    bool shared = topic->writer.shared;
    topic->writer.leaving = topic->writer.leaving || leaving;
    uint64_t sequence = topic->writer.next_sequence;
    pthread_mutex_unlock(&topic->append_lock);
    return shared ? topic_make_durable(topic, sequence, NULL, 0, error) : WALRUS_OK;
}

void topic_stays(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->append_lock);
    topic->writer.leaving = false;
    pthread_mutex_unlock(&topic->append_lock);
}
