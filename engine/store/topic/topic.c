#include "store/topic/topic.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/random.h"
#include "base/stamp.h"
#include "format/record_header.h"
#include "store/files/must.h"
#include "store/state/log_state.h"
#include "store/topic/block_size.h"
#include "store/topic/directory_space.h"
#include "store/topic/linger.h"
#include "store/topic/retention_notes.h"
#include "store/topic/topic_faults.h"

#define DRAWN_BLOCK_BYTES ((uint64_t)64 << 10) /* smaller blocks would waste the ballast, and pack poorly */
#define FIRST_BLOCK_BYTES 4096u
#define BATCH_BLOCK_MAX ((uint64_t)64 << 20)
/* Of a topic whose space is limited: what is freed is whole blocks, and the last one stays. */
#define LIMITED_BLOCKS_MIN 8u

struct topic_name *topic_name_create(const char *text)
{
    size_t size = strlen(text) + 1;
    struct topic_name *name = malloc(sizeof(*name) + size);
    if (name)
        memcpy(name->text, text, size);
    return name;
}

void topic_rename(struct walrus_topic *topic, struct topic_name *name)
{
    /* A topic that moves back and forth must not collect names. */
    for (const struct topic_name *known = topic->names; known; known = known->former) {
        if (strcmp(known->text, name->text) == 0) {
            free(name);
            atomic_store(&topic->name, known->text);
            return;
        }
    }
    name->former = topic->names;
    topic->names = name;
    atomic_store(&topic->name, name->text);
}

struct walrus_topic *topic_create(struct walrus_log *log, uint64_t id, const char *name, enum walrus_framing framing)
{
    struct walrus_topic *topic = calloc(1, sizeof(*topic));
    if (!topic)
        return NULL;
    struct topic_name *copy = topic_name_create(name);
    if (!copy) {
        free(topic);
        return NULL;
    }
    topic_rename(topic, copy);
    topic->log = log;
    topic->id = id;
    topic_set_framing(topic, framing);
    topic->blotted_from = UINT64_MAX;
    atomic_init(&topic->references, 1);
    pthread_mutex_init(&topic->trim_lock, NULL);
    pthread_mutex_init(&topic->append_lock, NULL);
    pthread_mutex_init(&topic->lock, NULL);
    return topic;
}

void topic_raise_catalog_ticket(struct walrus_topic *topic, uint64_t ticket)
{
    uint64_t before = atomic_load(&topic->catalog_ticket);
    while (before < ticket && !atomic_compare_exchange_weak(&topic->catalog_ticket, &before, ticket))
        ;
}

void topic_acquire(struct walrus_topic *topic)
{
    atomic_fetch_add(&topic->references, 1);
}

bool topic_try_acquire(struct walrus_topic *topic)
{
    uint32_t references = atomic_load(&topic->references);
    while (references > 0) {
        if (atomic_compare_exchange_weak(&topic->references, &references, references + 1))
            return true;
    }
    return false;
}

void topic_release(struct walrus_topic *topic)
{
    if (atomic_fetch_sub(&topic->references, 1) != 1)
        return;
    janitor_forget_topic(&topic->log->janitor, topic);
    packer_forget_topic(&topic->log->packer, topic);
    if (topic->log->hooks.detach_topic)
        topic->log->hooks.detach_topic(topic);
    linger_expire(topic, true);
    free(topic->linger.blocks.items);
    bool deleted = atomic_load(&topic->deleted);
    if (deleted && topic->head.has_slot)
        cursor_file_free_slot(&topic->log->cursors, topic->head.slot, topic->head.generation);
    for (size_t i = 0; i < topic->blocks.count; i++) {
        topic_count_block_locked(topic, topic->blocks.items[i], false);
        (void)retention_unmark_locked(topic, topic->blocks.items[i]); /* nobody else knows the topic */
        if (deleted)
            topic_block_release(topic, topic->blocks.items[i]);
        else
            free(topic->blocks.items[i]);
    }
    free(topic->blocks.items);
    while (topic->writer.dropped) { /* the next open finds them again */
        struct block *block = topic->writer.dropped;
        topic->writer.dropped = block->next_gone;
        free(block);
    }
    free(topic->dirty.items);
    free(topic->annotation);
    free(topic->queue.dead_letter);
    topic_faults_free(topic->faults);
    gaps_free(&topic->gaps);
    pthread_mutex_destroy(&topic->lock);
    pthread_mutex_destroy(&topic->append_lock);
    pthread_mutex_destroy(&topic->trim_lock);
    while (topic->names) {
        struct topic_name *name = topic->names;
        topic->names = name->former;
        free(name);
    }
    free(topic->eras.items);
    free(topic);
}

/* Small for small topics, growing with them; exactly as large as needed for what is larger than growth allows. */
static uint64_t block_size(const struct walrus_topic *topic, uint64_t need, uint64_t want, uint64_t grown)
{
    uint64_t most = topic->log->options.block_bytes_max;
    if (topic->log->options.topic_bytes_max > 0)
        most = min_u64(most, topic->log->options.topic_bytes_max / LIMITED_BLOCKS_MIN);
    uint64_t size = max_u64(min_u64(grown, most), FIRST_BLOCK_BYTES);
    size = max_u64(size, min_u64(want, BATCH_BLOCK_MAX));
    return round_up(max_u64(size, need), BLOCK_ALIGNMENT);
}

/* Under an age limit, an entry of `now_ns` would keep the block's older entries for too long. */
static bool is_too_old(const struct walrus_topic *topic, const struct block *block, uint64_t now_ns)
{
    uint64_t span_ns = atomic_load_explicit(&topic->block_span_ns, memory_order_relaxed);
    return span_ns != 0 && now_ns > block->created_ns && now_ns - block->created_ns > span_ns;
}

static bool tail_takes_at(const struct walrus_topic *topic, uint64_t need, uint64_t now_ns)
{
    const struct block *tail = topic->writer.tail;
    if (!tail || atomic_load_explicit(&tail->closed, memory_order_relaxed))
        return false;
    if (topic->writer.tail_place + need + BLOCK_RESERVE_BYTES > tail->bytes)
        return false;
    return !is_too_old(topic, tail, now_ns) || tail->first_sequence == topic->writer.next_sequence;
}

bool topic_tail_takes(const struct walrus_topic *topic, uint64_t need)
{
    return tail_takes_at(topic, need, topic->writer.append_ns);
}

/* What a new block takes over from the one it follows. */
struct predecessor {
    bool exists;
    uint64_t index;
    uint64_t grown_bytes; /* the size of the new block, before any limit */
};

/* `last` is the block that the new one follows. NULL: the last one that stays when one from `sequence` on is added. */
static struct predecessor block_before(struct walrus_topic *topic, const struct block *last, uint64_t sequence)
{
    struct predecessor before = {0};
    pthread_mutex_lock(&topic->lock);
    for (size_t i = topic->blocks.count; !last && i > 0; i--) {
        if (topic->blocks.items[i - 1]->first_sequence < sequence)
            last = topic->blocks.items[i - 1];
    }
    if (last) {
        bool is_full = !atomic_load(&last->closed) && !is_too_old(topic, last, topic->writer.append_ns);
        before = (struct predecessor){true, last->index, block_size_after_locked(topic, last, is_full)};
    }
    pthread_mutex_unlock(&topic->lock);
    return before;
}

/*
 * What a topic's limit leaves for the blocks of an append that has made none yet; `from_tail`: it begins in the last
 * block. What the first new block supersedes, or lets go, does not count: else a topic that one block fills would never
 * take an entry again, though all of them are consumed.
 */
static uint64_t room_for_append(struct walrus_topic *topic, bool from_tail)
{
    uint64_t most = topic->log->options.topic_bytes_max;
    pthread_mutex_lock(&topic->lock);
    uint64_t used = topic->blocks.bytes;
    size_t i = topic->blocks.count;
    while (!from_tail && i > 0 && topic->blocks.items[i - 1]->first_sequence >= topic->writer.next_sequence)
        used -= topic->blocks.items[--i]->disk_bytes;
    if (!from_tail && i > 0 && retention_wants_none_locked(topic))
        used -= topic->blocks.items[i - 1]->disk_bytes;
    pthread_mutex_unlock(&topic->lock);
    return used < most ? most - used : 0;
}

static enum walrus_code over_quota(const struct walrus_topic *topic, uint64_t need, uint64_t room,
                                   struct walrus_error *error)
{
    enum walrus_code code = error_set(error, WALRUS_E_NO_SPACE, EDQUOT,
                                      "it needs %" PRIu64 " bytes, but only %" PRIu64 " of the topic's %" PRIu64
                                      " are left; consume or trim entries, or raise topic_bytes_max",
                                      need, room, topic->log->options.topic_bytes_max);
    return log_quota_error(error, code, topic->writer.next_sequence);
}

enum walrus_code topic_check_quota(struct walrus_topic *topic, uint64_t need, uint64_t *block_bytes,
                                   struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t overhead = block_header_bytes(strlen(topic->name)) + BLOCK_RESERVE_BYTES;
    pthread_mutex_lock(&topic->append_lock);
    uint64_t now_ns = max_u64(topic->writer.append_ns, stamp_time_ns());
    *block_bytes = tail_takes_at(topic, need, now_ns) ? 0 : round_up(need + overhead, BLOCK_ALIGNMENT);
    uint64_t room = topic->log->options.topic_bytes_max > 0 ? room_for_append(topic, false) : UINT64_MAX;
    if (*block_bytes > room)
        code = over_quota(topic, *block_bytes, room, error);
    pthread_mutex_unlock(&topic->append_lock);
    return code;
}

/* Narrows a new block to what options.topic_bytes_max allows; `least` is what the append needs in any case. */
static enum walrus_code keep_to_limit(struct walrus_topic *topic, const struct block *previous, uint64_t least,
                                      uint64_t *bytes, struct walrus_error *error)
{
    if (!previous || previous == topic->writer.tail)
        topic->writer.room_bytes = room_for_append(topic, previous != NULL);
    least = round_up(least, BLOCK_ALIGNMENT);
    if (least > topic->writer.room_bytes) {
        if (retention_expire_undo(topic, least - topic->writer.room_bytes) && topic->writer.must_not_wait)
            return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "entries kept for undo must be freed first");
        return over_quota(topic, least, topic->writer.room_bytes, error);
    }
    *bytes = min_u64(*bytes, topic->writer.room_bytes / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT);
    return WALRUS_OK;
}

/* Narrows a new block to what the topic's budgets allow. A writer that has got far ahead of them must be able to wait. */
static enum walrus_code keep_to_budgets(struct walrus_topic *topic, uint64_t least, uint64_t *bytes,
                                        struct walrus_error *error)
{
    pthread_mutex_lock(&topic->lock);
    const uint64_t most = directory_space_block_bytes_locked(topic);
    const bool is_overrun = !topic->log->is_replica && directory_space_level_locked(topic) == SPACE_OVERRUN;
    pthread_mutex_unlock(&topic->lock);
    if (is_overrun && topic->writer.must_not_wait)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "older entries must be packed or freed first");
    if (is_overrun)
        directory_space_note_overrun(topic->log);
    *bytes = round_up(max_u64(min_u64(*bytes, most), least), BLOCK_ALIGNMENT);
    return WALRUS_OK;
}

/* A place for the block, which may be shortened to `least` bytes. `enough` would hold the whole append. */
static enum walrus_code find_space(struct walrus_topic *topic, uint64_t least, uint64_t enough, uint64_t spare_bytes,
                                   struct block *made, struct walrus_error *error)
{
    struct segment_set *segments = &topic->log->segments;
    bool synced = topic_sync_policy(topic).mode == WALRUS_SYNC_EACH;
    unsigned lane = synced ? SEGMENT_LANE_SYNCED : 1 + (unsigned)(topic->id % (SEGMENT_PLAIN_LANES - 1));
    bool may_wait = !topic->writer.must_not_wait;
    if (topic->log->before_growth)
        topic->log->before_growth(topic->log, made->bytes);
    enum walrus_code code = segment_set_allocate(segments, lane, made->bytes, spare_bytes, may_wait, &made->segment,
                                                 &made->segment_offset, error);
    struct ballast_draw draw = {&topic->log->room.ballast, BALLAST_FOR_RESULTS, 0, 0};
    if (code == WALRUS_E_NO_SPACE && topic->writer.may_draw) {
        uint64_t offered = ballast_offers(draw.ballast, draw.use) / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT;
        made->bytes = min_u64(made->bytes, max_u64(enough, DRAWN_BLOCK_BYTES));
        made->bytes = draw.bytes = max_u64(min_u64(made->bytes, offered), least);
        /* The block takes only what the ballast has released, so it needs no check of the spare bytes. */
        while (ballast_retry(&draw, code == WALRUS_E_NO_SPACE && offered >= least))
            code = segment_set_allocate(segments, lane, made->bytes, 0, may_wait, &made->segment, &made->segment_offset,
                                        error);
    }
    if (code == WALRUS_E_NO_SPACE && made->bytes > least) {
        /* Fill the disk to its end with small blocks before refusing. */
        made->bytes = least;
        code = segment_set_allocate(segments, lane, made->bytes, spare_bytes, may_wait, &made->segment,
                                    &made->segment_offset, error);
    }
    return code;
}

/* Numbers and header of a block that has its place. */
static void give_identity(struct walrus_topic *topic, struct block *made, const char *name,
                          const struct predecessor *before, uint64_t sequence, uint64_t offset,
                          uint8_t bytes[BLOCK_HEADER_MAX])
{
    size_t name_bytes = strlen(name);
    struct block_header header = {
        .log_id = topic->log->log_id,
        .segment_id = made->segment->id,
        .segment_offset = made->segment_offset,
        .block_bytes = made->bytes,
        .topic_id = topic->id,
        .block_index = topic->writer.next_block_index,
        .previous_index = before->exists ? before->index : topic->writer.next_block_index,
        .first_sequence = sequence,
        .first_offset = offset,
        .durable_sequence = min_u64(topic->durable_sequence, sequence),
        .created_ns = topic->writer.append_ns,
        .salt = random_mix(atomic_fetch_add(&topic->log->salts, RANDOM_STEP)),
        .framing = (uint8_t)topic->framing,
        .name_bytes = (uint16_t)name_bytes,
    };
    topic->writer.next_block_index++;
    memcpy(header.name, name, name_bytes + 1);
    made->disk_bytes = made->bytes;
    made->index = header.block_index;
    made->previous_index = header.previous_index;
    made->first_sequence = sequence;
    made->first_offset = offset;
    made->created_ns = header.created_ns;
    made->first_place = block_header_encode(&header, bytes);
    made->seed = record_seed(header.salt);
    atomic_init(&made->references, 1);
    atomic_init(&made->end_place, made->first_place);
}

/*
 * Whether a block that begins at `sequence` supersedes the last one. The one that the head stands at stays until the
 * head moves on, which makes durable what comes then: a power cut that took both could leave the topic ending before
 * its head.
 */
static bool supersedes_last_locked(const struct walrus_topic *topic, uint64_t sequence)
{
    if (topic->blocks.count == 0)
        return false;
    uint64_t last = topic->blocks.items[topic->blocks.count - 1]->first_sequence;
    return last >= sequence && (last == 0 || (last != topic->first.sequence && last != topic->first.planned));
}

/* A last block without entries may be the only proof that those before it were durable (remains.h). */
static bool replaces_proof(struct walrus_topic *topic, uint64_t sequence)
{
    pthread_mutex_lock(&topic->lock);
    bool replaces = sequence > 0 && supersedes_last_locked(topic, sequence);
    pthread_mutex_unlock(&topic->lock);
    return replaces;
}

enum walrus_code topic_block_create(struct walrus_topic *topic, uint64_t need, uint64_t want,
                                    const struct block *previous, uint64_t sequence, uint64_t offset,
                                    uint8_t header[BLOCK_HEADER_MAX], struct block **block, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    const char *name = topic->name;
    uint64_t overhead = block_header_bytes(strlen(name)) + BLOCK_RESERVE_BYTES;
    const bool must_sync = replaces_proof(topic, sequence);
    if (must_sync && topic->writer.must_not_wait)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "it would wait for a sync");
    struct block *made = calloc(1, sizeof(*made));
    if (!made)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "block: out of memory");
    struct predecessor before = block_before(topic, previous, sequence);
    made->bytes = block_size(topic, need + overhead, want + overhead, before.grown_bytes);
    /* An empty block is made so that others can go: no limit is in its way. */
    bool limited = need > 0 && !log->is_replica;
    enum walrus_code code = WALRUS_OK;
    if (need > 0 && atomic_load(&log->names.budget_count) > 0)
        code = keep_to_budgets(topic, need + overhead, &made->bytes, error);
    if (code == WALRUS_OK && limited && log->options.topic_bytes_max > 0)
        code = keep_to_limit(topic, previous, max_u64(need, want) + overhead, &made->bytes, error);
    if (code == WALRUS_OK)
        code = find_space(topic, round_up(need + overhead, BLOCK_ALIGNMENT), round_up(want + overhead, BLOCK_ALIGNMENT),
                          limited ? log->options.free_bytes_min : 0, made, error);
    if (code != WALRUS_OK) {
        free(made);
        return code;
    }
    if (limited && !topic->writer.may_draw)
        atomic_store(&log->room.refused_ns, 0);
    topic->writer.room_bytes -= min_u64(made->bytes, topic->writer.room_bytes);

    uint8_t own_header[BLOCK_HEADER_MAX];
    uint8_t *bytes = header ? header : own_header;
    give_identity(topic, made, name, &before, sequence, offset, bytes);
    int rc = 0;
    if (!header || must_sync)
        rc = io_full_write_bytes(made->segment->file, bytes, made->first_place, made->segment_offset);
    if (rc >= 0 && must_sync)
        rc = sync_point_wait(&made->segment->sync, sync_point_note_write(&made->segment->sync));
    if (rc < 0) {
        code = error_system(error, rc, "write block header at byte %" PRIu64 " of segment %" PRIu64,
                            made->segment_offset, made->segment->id);
        error_place(error, made->segment->id, made->segment_offset, sequence);
        topic_block_withdraw(topic, made);
        return code;
    }
    *block = made;
    return WALRUS_OK;
}

void topic_block_discard(struct walrus_topic *topic, struct block *block)
{
    (void)segment_set_release(&topic->log->segments, block->segment, block->segment_offset, block->bytes);
    free(block);
}

void topic_block_withdraw(struct walrus_topic *topic, struct block *block)
{
    struct segment *segment = block->segment;
    MUST(block != topic->writer.tail && atomic_load(&block->references) == 1);
    MUST(block->first_sequence >= topic->writer.next_sequence);
    int rc = segment->file->ops->punch(segment->file, block->segment_offset, block->bytes);
    if (rc >= 0)
        rc = sync_point_wait(&segment->sync, sync_point_note_write(&segment->sync));
    /* Should a crash bring its header back, entries that went on in the tail would count as superseded by it. */
    if (rc < 0)
        topic->writer.tail = NULL;
    topic_block_discard(topic, block);
}

static bool reserve_dirty_locked(struct walrus_topic *topic, size_t more)
{
    if (topic->dirty.count + more <= topic->dirty.capacity)
        return true;
    size_t capacity = (topic->dirty.capacity ? topic->dirty.capacity * 2 : 2) + more - 1;
    struct dirty_segment *grown = realloc(topic->dirty.items, capacity * sizeof(*grown));
    if (!grown)
        return false;
    topic->dirty.items = grown;
    topic->dirty.capacity = capacity;
    return true;
}

enum walrus_code topic_reserve(struct walrus_topic *topic, size_t more_blocks, size_t more_dirty,
                               struct walrus_error *error)
{
    pthread_mutex_lock(&topic->lock);
    bool reserved = topic_blocks_reserve(&topic->blocks, more_blocks) && reserve_dirty_locked(topic, more_dirty);
    pthread_mutex_unlock(&topic->lock);
    return reserved ? WALRUS_OK : error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
}

enum walrus_code topic_block_attach(struct walrus_topic *topic, struct block *block, struct walrus_error *error)
{
    struct block *superseded[8];
    size_t superseded_count = 0;
    pthread_mutex_lock(&topic->lock);
    if (!topic_blocks_reserve(&topic->blocks, 1)) {
        pthread_mutex_unlock(&topic->lock);
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "block list: out of memory");
    }
    while (superseded_count < 8 && supersedes_last_locked(topic, block->first_sequence)) {
        struct block *last = topic->blocks.items[--topic->blocks.count];
        MUST(last->index < block->index);
        topic_count_block_locked(topic, last, false);
        (void)retention_unmark_locked(topic, last);
        superseded[superseded_count++] = last;
    }
    topic->blocks.items[topic->blocks.count++] = block;
    topic_count_block_locked(topic, block, true);
    directory_space_recount_locked(topic);
    if (topic->packing.waiting_bytes > 0)
        packer_note_topic(&topic->log->packer, topic);
    retention_note_growth_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    while (superseded_count > 0)
        topic_block_release(topic, superseded[--superseded_count]);
    return WALRUS_OK;
}

void topic_begin_at(struct walrus_topic *topic, uint64_t sequence, uint64_t offset, enum walrus_linger cause)
{
    struct block *gone = NULL, **next = &gone;
    size_t count = 0;
    pthread_mutex_lock(&topic->lock);
    MUST(sequence >= topic->first.sequence && sequence <= topic->visible.sequence);
    while (count + 1 < topic->blocks.count && topic->blocks.items[count + 1]->first_sequence <= sequence) {
        struct block *block = topic->blocks.items[count++];
        topic_count_block_locked(topic, block, false);
        if (retention_unmark_locked(topic, block)) {
            log_note_leaving(topic->log, block);
            atomic_fetch_add(&topic->log->undo.releases, 1);
        }
        block->next_gone = NULL;
        *next = block;
        next = &block->next_gone;
    }
    topic->blocks.count -= count;
    if (count > 0)
        memmove(topic->blocks.items, topic->blocks.items + count, topic->blocks.count * sizeof(struct block *));
    directory_space_recount_locked(topic);
    gone = linger_take_locked(topic, gone, cause);
    topic->first.sequence = sequence;
    topic->first.offset = offset;
    pthread_mutex_unlock(&topic->lock);
    topic_blocks_release(topic, gone);
}

void topic_publish_locked(struct walrus_topic *topic, const struct topic_end_of_stream *end)
{
    if (end->sequence > topic->visible.sequence) {
        log_count_entries(topic->log, topic->id, end->sequence - topic->visible.sequence,
                          end->offset - topic->visible.offset);
        topic->visible.sequence = end->sequence;
        topic->visible.offset = end->offset;
        topic->visible.time_ns = end->time_ns;
        if (end->offset >= topic->due_offset) {
            topic->due_offset = UINT64_MAX;
            retention_note_growth_locked(topic);
        }
    }
}

void topic_note_dirty_locked(struct walrus_topic *topic, struct segment *segment, uint64_t ticket)
{
    if (topic->dirty.count == 0 || topic->dirty.items[topic->dirty.count - 1].segment != segment)
        topic->dirty.items[topic->dirty.count++] = (struct dirty_segment){.segment = segment};
    topic->dirty.items[topic->dirty.count - 1].ticket = ticket;
}

void topic_depend_locked(struct walrus_topic *topic, struct segment *segment, uint64_t ticket)
{
    /* The last visit to the segment: who waits for a write of an earlier one must not stop there (sync.c). */
    size_t i = topic->dirty.count;
    while (i > 0 && topic->dirty.items[i - 1].segment != segment)
        i--;
    if (i == 0)
        topic->dirty.items[topic->dirty.count++] = (struct dirty_segment){segment, ticket};
    else
        topic->dirty.items[i - 1].ticket = max_u64(topic->dirty.items[i - 1].ticket, ticket);
}

enum walrus_code topic_note_write(struct walrus_topic *topic, struct segment *segment,
                                  const struct written_bytes *written, const struct topic_end_of_stream *visible,
                                  uint64_t *ticket, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&topic->lock);
    if (!reserve_dirty_locked(topic, 1)) {
        code = error_set(error, WALRUS_E_NO_MEMORY, 0, "out of memory");
    } else {
        *ticket = written ? sync_point_note_bytes(&segment->sync, written) : sync_point_note_write(&segment->sync);
        topic_note_dirty_locked(topic, segment, *ticket);
    }
    if (code == WALRUS_OK && visible)
        topic_publish_locked(topic, visible);
    pthread_mutex_unlock(&topic->lock);
    return code;
}

bool topic_publish(struct walrus_topic *topic, const struct topic_end_of_stream *end)
{
    pthread_mutex_lock(&topic->lock);
    bool whole = end->sequence <= topic->blotted_from;
    if (whole)
        topic_publish_locked(topic, end);
    pthread_mutex_unlock(&topic->lock);
    return whole;
}

bool topic_find_block(struct walrus_topic *topic, uint64_t sequence, struct block **block, uint64_t *block_end)
{
    bool found = false;
    pthread_mutex_lock(&topic->lock);
    bool lingers = topic->linger.blocks.count > 0 && sequence < topic->blocks.items[0]->first_sequence;
    const struct topic_blocks *blocks = lingers ? &topic->linger.blocks : &topic->blocks;
    uint64_t list_end = lingers ? topic->blocks.items[0]->first_sequence : UINT64_MAX;
    size_t low = LOWER_BOUND(i, blocks->count, blocks->items[i]->first_sequence <= sequence);
    if (low > 0) {
        *block = blocks->items[low - 1];
        atomic_fetch_add_explicit(&(*block)->references, 1, memory_order_relaxed);
        *block_end = low < blocks->count ? blocks->items[low]->first_sequence : list_end;
        found = true;
    }
    pthread_mutex_unlock(&topic->lock);
    return found;
}

uint64_t topic_first_in_blocks(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    uint64_t first = topic->blocks.count > 0 ? topic->blocks.items[0]->first_sequence : UINT64_MAX;
    pthread_mutex_unlock(&topic->lock);
    return first;
}

bool topic_find_block_by_offset(struct walrus_topic *topic, uint64_t offset, struct block **block)
{
    pthread_mutex_lock(&topic->lock);
    bool lingers = topic->linger.blocks.count > 0 && offset < topic->blocks.items[0]->first_offset;
    const struct topic_blocks *blocks = lingers ? &topic->linger.blocks : &topic->blocks;
    size_t low = LOWER_BOUND(i, blocks->count, blocks->items[i]->first_offset <= offset);
    if (low > 0) {
        *block = blocks->items[low - 1];
        atomic_fetch_add_explicit(&(*block)->references, 1, memory_order_relaxed);
    }
    pthread_mutex_unlock(&topic->lock);
    return low > 0;
}

bool topic_find_block_by_time(struct walrus_topic *topic, uint64_t time_ns, struct block **block,
                              struct topic_end_of_stream *end)
{
    pthread_mutex_lock(&topic->lock);
    struct block *const *items = topic->blocks.items;
    /* A merge of 0.2.4 can have left a block without a time. */
    size_t low = LOWER_BOUND(i, topic->blocks.count,
                             max_u64(i > 0 ? items[i - 1]->created_ns : 0, items[i]->created_ns) < time_ns);
    if (low > 0) {
        *block = topic->blocks.items[low - 1];
        atomic_fetch_add_explicit(&(*block)->references, 1, memory_order_relaxed);
        *end = (struct topic_end_of_stream){.sequence = topic->visible.sequence, .offset = topic->visible.offset};
    }
    if (low > 0 && low < topic->blocks.count && topic->blocks.items[low]->first_sequence < end->sequence) {
        end->sequence = topic->blocks.items[low]->first_sequence;
        end->offset = topic->blocks.items[low]->first_offset;
    }
    pthread_mutex_unlock(&topic->lock);
    return low > 0;
}

void topic_view_as(struct walrus_topic *topic, bool with_lingering, struct topic_view *view)
{
    pthread_mutex_lock(&topic->lock);
    bool lingers = with_lingering && topic->linger.freed_ns != 0;
    view->first_sequence = lingers ? topic->linger.first_sequence : topic->first.sequence;
    view->first_offset = lingers ? topic->linger.first_offset : topic->first.offset;
    view->end_sequence = topic->visible.sequence;
    view->end_offset = topic->visible.offset;
    pthread_mutex_unlock(&topic->lock);
}
