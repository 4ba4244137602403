#include "store/topic/sync.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/probes.h"
#include "store/block/block_scan.h"
#include "store/state/log_state.h"
#include "store/files/journal_round.h"
#include "store/files/sabotage.h"

#define DIRTY_ON_STACK 8
/* With more bytes to copy, a sync of the file is as cheap, and it serves the following rounds too. */
#define ROUND_BYTES_MAX 32768U

/* Segments whose noted writes are all durable leave the list; what waits for them knows already. */
static void forget_durable_locked(struct walrus_topic *topic)
{
    size_t done = 0;
    while (done < topic->dirty.count &&
           sync_point_is_durable(&topic->dirty.items[done].segment->sync, topic->dirty.items[done].ticket))
        done++;
    if (done > 0) {
        topic->dirty.count -= done;
        memmove(topic->dirty.items, topic->dirty.items + done, topic->dirty.count * sizeof(*topic->dirty.items));
    }
}

bool sync_blames_lost_files(const struct walrus_log *log, struct walrus_error *error)
{
    if (!atomic_load(&log->syncs.has_lost_files))
        return false;
    (void)error_set(error, WALRUS_E_IO, 0, "sync: %s", sync_figures_refusal(&log->syncs));
    return true;
}

static enum walrus_code fail(struct walrus_topic *topic, int rc, uint64_t segment_id, struct walrus_error *error)
{
    atomic_store(&topic->refuses, true);
    if (sync_blames_lost_files(topic->log, error))
        return WALRUS_E_IO;
    enum walrus_code code = error_system(error, rc, "sync of '%s': segment %" PRIu64, topic->name, segment_id);
    error_place(error, segment_id, WALRUS_NOWHERE, WALRUS_NOWHERE);
    return code == WALRUS_E_NO_SPACE ? code : WALRUS_E_IO;
}

static enum walrus_code sync_names(struct walrus_topic *topic, struct walrus_error *error)
{
    int rc = sync_point_wait(&topic->log->catalog.sync, atomic_load(&topic->catalog_ticket));
    if (rc == 0)
        return WALRUS_OK;
    atomic_store(&topic->refuses, true);
    if (sync_blames_lost_files(topic->log, error))
        return WALRUS_E_IO;
    return error_system(error, rc, "sync of '%s': catalog", topic->name);
}

void topic_set_durable_locked(struct walrus_topic *topic, uint64_t sequence)
{
    topic->durable_sequence = max_u64(topic->durable_sequence, sequence);
    forget_durable_locked(topic);
}

enum walrus_code sync_was_late(struct walrus_topic *topic, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_IO, 0,
                     "sync of '%s': the entries were discarded because another sync of the topic failed", topic->name);
}

enum walrus_code topic_await_writes(struct walrus_topic *topic, struct segment *segment, uint64_t ticket,
                                    struct walrus_error *error)
{
    struct dirty_segment on_stack[DIRTY_ON_STACK];
    struct dirty_segment *dirty = on_stack;

    enum walrus_code code = sync_names(topic, error);
    pthread_mutex_lock(&topic->lock);
    size_t count = topic->dirty.count;
    if (count > DIRTY_ON_STACK) {
        dirty = malloc(count * sizeof(*dirty));
        if (!dirty) {
            pthread_mutex_unlock(&topic->lock);
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "sync of '%s': out of memory", topic->name);
        }
    }
    if (count > 0)
        memcpy(dirty, topic->dirty.items, count * sizeof(*dirty));
    pthread_mutex_unlock(&topic->lock);

    /* Oldest first: an entry must not be durable while one before it is not. */
    for (size_t i = SABOTAGED(newer_segment_only) && count > 0 ? count - 1 : 0; code == WALRUS_OK && i < count; i++) {
        /* A topic may come back to a segment: only the write's own visit there ends the list, not an earlier one. */
        bool last = dirty[i].segment == segment && dirty[i].ticket >= ticket;
        int rc = sync_point_wait(&dirty[i].segment->sync, last ? min_u64(ticket, dirty[i].ticket) : dirty[i].ticket);
        if (rc < 0)
            code = fail(topic, rc, dirty[i].segment->id, error);
        if (last)
            break;
    }
    if (dirty != on_stack)
        free(dirty);
    return code;
}

static enum walrus_code make_durable(struct walrus_topic *topic, uint64_t sequence, struct segment *segment,
                                     uint64_t ticket, struct walrus_error *error)
{
    enum walrus_code code = topic_await_writes(topic, segment, ticket, error);
    if (code != WALRUS_OK && code != WALRUS_E_NO_MEMORY)
        append_blot_unacknowledged(topic, UINT64_MAX);
    if (code != WALRUS_OK)
        return code;
    pthread_mutex_lock(&topic->lock);
    /* A sync for later entries may have failed meanwhile, and what nobody had called durable yet is gone with them. */
    bool blotted = sequence > topic->blotted_from;
    if (!blotted)
        topic_set_durable_locked(topic, sequence);
    pthread_mutex_unlock(&topic->lock);
    return blotted ? sync_was_late(topic, error) : WALRUS_OK;
}

enum walrus_code topic_make_durable(struct walrus_topic *topic, uint64_t sequence, struct segment *segment,
                                    uint64_t ticket, struct walrus_error *error)
{
    PROBE3(durable_begin, topic->id, topic->name, sequence);
    enum walrus_code code = make_durable(topic, sequence, segment, ticket, error);
    PROBE3(durable_end, topic->id, sequence, code);
    return code;
}

enum walrus_code topic_sync_all(struct walrus_topic *topic, struct walrus_error *error)
{
    /* A batch under way holds the append lock: its entries are not before this call, but waiting for it is simple and
     * right. */
    pthread_mutex_lock(&topic->append_lock);
    uint64_t sequence = topic->writer.next_sequence;
    pthread_mutex_unlock(&topic->append_lock);
    if (atomic_load(&topic->refuses) || atomic_load(&topic->log->syncs.broken))
        return error_set(error, WALRUS_E_REFUSED, 0, "sync of '%s': %s", topic->name,
                         sync_figures_refusal(&topic->log->syncs));
    return topic_make_durable(topic, sequence, NULL, 0, error);
}

uint64_t topic_durable_sequence_locked(const struct walrus_topic *topic)
{
    uint64_t told = atomic_load(&topic->durable_sequence);
    if (told >= topic->visible.sequence || atomic_load(&topic->refuses) ||
        !sync_point_is_durable(&topic->log->catalog.sync, atomic_load(&topic->catalog_ticket)))
        return told;
    /* Writes are noted before, or as, their entries become visible. */
    for (size_t i = 0; i < topic->dirty.count; i++)
        if (!sync_point_is_durable(&topic->dirty.items[i].segment->sync, topic->dirty.items[i].ticket))
            return told;
    return topic->visible.sequence;
}

struct topic_reach topic_reach(struct walrus_topic *topic)
{
    const struct block *tail = topic->writer.tail;
    struct topic_reach reach = {.sequence = topic->writer.next_sequence};
    /* Only a durable entry proves that the header of its block is durable. */
    if (tail && tail->first_sequence < reach.sequence)
        reach.place = (struct topic_place){tail->index, topic->writer.tail_place};
    pthread_mutex_lock(&topic->lock);
    reach.is_visible = topic->visible.sequence == reach.sequence;
    pthread_mutex_unlock(&topic->lock);
    return reach;
}

void topic_note_durable_reach(struct walrus_topic *topic, const struct topic_reach *reach)
{
    pthread_mutex_lock(&topic->lock);
    topic_set_durable_locked(topic, reach->sequence);
    const struct topic_place known = topic->durable_place;
    if (reach->place.block_index > known.block_index ||
        (reach->place.block_index == known.block_index && reach->place.place > known.place))
        topic->durable_place = reach->place;
    pthread_mutex_unlock(&topic->lock);
}

/* The records are checked, because the cache may have dropped a page that it could not write. */
static bool copy_tail(struct walrus_topic *topic, uint64_t from, struct journal_round *round)
{
    const struct block *tail = topic->writer.tail;
    struct segment *segment = tail->segment;
    const struct journal_range range = {.offset = tail->segment_offset + from,
                                        .length = (uint32_t)(topic->writer.tail_place - from),
                                        .file_id = segment->id};
    uint8_t *bytes = journal_round_add(round, segment->sync.home, &range);
    return bytes && io_full_read(segment->file, bytes, range.length, range.offset) == 0 &&
           journal_range_holds_records(bytes, range.length);
}

static bool add_to_round(struct walrus_topic *topic, struct journal_round *round)
{
    const struct topic_reach reach = topic_reach(topic);
    pthread_mutex_lock(&topic->lock);
    const uint64_t durable = topic_durable_sequence_locked(topic);
    const struct topic_place from = topic->durable_place;
    pthread_mutex_unlock(&topic->lock);
    /* Entries that are not visible may yet be blotted, which a replay of their range would undo. */
    if (!reach.is_visible || reach.place.place == 0 || atomic_load(&topic->writer.tail->closed) ||
        atomic_load(&topic->refuses) || sync_point_failed(&topic->writer.tail->segment->sync) != 0)
        return false;
    if (durable >= reach.sequence)
        return true;
    /* A durable place in this block shows that the topic's name and its earlier blocks are durable. */
    return from.place != 0 && from.block_index == reach.place.block_index && durable >= topic->writer.shared_end &&
           sync_point_is_durable(&topic->log->catalog.sync, atomic_load(&topic->catalog_ticket)) &&
           reach.place.place - from.place <= ROUND_BYTES_MAX && copy_tail(topic, from.place, round);
}

void topic_add_to_round(struct walrus_topic *topic, struct journal_round *round)
{
    if (round->state == ROUND_OPEN && !add_to_round(topic, round))
        round->state = ROUND_UNFIT;
}

void topic_probe_durable(struct walrus_topic *topic)
{
    struct durable_probe *probe = &topic->writer.probe;
    if (!probe->segment || !sync_point_is_durable(&probe->segment->sync, probe->ticket))
        return;
    pthread_mutex_lock(&topic->lock);
    /* Only the newest segment says something about all entries, and only when no older one is outstanding. */
    bool alone =
        topic->dirty.count == 0 || (topic->dirty.count == 1 && topic->dirty.items[0].segment == probe->segment);
    if (alone)
        topic->durable_sequence = max_u64(topic->durable_sequence, probe->sequence);
    else
        forget_durable_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    if (alone)
        probe->segment = NULL;
}

static void blot(struct block *block, uint64_t place)
{
    uint8_t bytes[RECORD_HEADER_BYTES];
    struct segment *segment = block->segment;
    memset(bytes, RECORD_BLOT_BYTE, sizeof(bytes));
    if (io_full_write_bytes(segment->file, bytes, sizeof(bytes), block->segment_offset + place) < 0)
        return;
    uint64_t ticket = sync_point_note_write(&segment->sync);
    if (sync_point_failed(&segment->sync))
        (void)segment->file->ops->sync(segment->file); /* claims nothing: the segment stays failed */
    else
        (void)sync_point_wait(&segment->sync, ticket);
}

/* The topic refuses appends, so no batch comes along any more. */
static void lock_behind_batches(struct walrus_topic *topic, uint64_t batch)
{
    struct batch_order *order = &topic->log->batch_order;
    pthread_mutex_lock(&topic->append_lock);
    while (topic->writer.last_shared < batch && !batch_order_is_settled(order, topic->writer.last_shared)) {
        uint64_t number = topic->writer.last_shared;
        pthread_mutex_unlock(&topic->append_lock);
        batch_order_wait(order, number);
        pthread_mutex_lock(&topic->append_lock);
    }
}

void append_blot_unacknowledged(struct walrus_topic *topic, uint64_t batch)
{
    lock_behind_batches(topic, batch);
    /* Whatever is visible or durable was acknowledged, with the meaning of its policy, or will be; what is not, was not
     * and, from now on, will not. */
    struct block *block;
    uint64_t block_end;
    pthread_mutex_lock(&topic->lock);
    uint64_t first = max_u64(topic->visible.sequence, topic->durable_sequence);
    topic->blotted_from = min_u64(topic->blotted_from, first);
    pthread_mutex_unlock(&topic->lock);
    if (first < topic->writer.next_sequence && topic_find_block(topic, first, &block, &block_end)) {
        uint64_t place;
        if (block_scan_find_index(block, (uint32_t)(first - block->first_sequence), &place) == 0)
            blot(block, place);
        topic_block_release(topic, block);
    }
    topic->writer.tail = NULL;
    pthread_mutex_unlock(&topic->append_lock);
}
