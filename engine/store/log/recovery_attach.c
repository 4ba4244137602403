/*
 * recovery_attach.c - a topic comes to life with the blocks up to its end.
 *
 * What lies behind the end stays on disk: the next append begins a new block, which supersedes everything from its
 * first sequence on, and may then erase it (remains.h).
 */
#include "store/log/recovery.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/record_header.h"
#include "store/block/block_scan.h"
#include "store/files/must.h"

static struct block *make_block(struct walrus_log *log, const struct found_block *found)
{
    const struct block fields = {
        .segment = found->segment,
        .segment_offset = found->segment_offset,
        .bytes = found->bytes,
        .disk_bytes = found->disk_bytes,
        .index = found->index,
        .previous_index = found->previous_index,
        .first_sequence = found->first_sequence,
        .first_offset = found->first_offset,
        .created_ns = found->created_ns,
        .first_place = found->first_place,
        .seed = found->seed,
        .closed = found->is_pack,
        .stays_plain = found->stays_plain,
    };
    if (found->is_pack)
        return block_create_pack(&fields, &log->frames, log->log_id);
    struct block *block = malloc(sizeof(*block));
    if (block)
        *block = fields;
    return block;
}

static enum walrus_code add_blocks(const struct found_node *node, struct walrus_error *error)
{
    const struct record_place *end = &node->end.at;
    for (size_t i = 0; i <= end->block; i++) {
        const struct found_block *found = &node->blocks[i];
        struct block *block = make_block(node->topic->log, found);
        if (!block)
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
        atomic_init(&block->references, 1);
        atomic_init(&block->end_place, i < end->block ? found->bytes : end->place);
        enum walrus_code code = topic_block_attach(node->topic, block, error);
        if (code != WALRUS_OK) {
            free(block);
            return code;
        }
    }
    return WALRUS_OK;
}

static bool is_header_of(const struct block_header *header, const struct recovery *recovery,
                         const struct found_block *block)
{
    return header->log_id == recovery->log->log_id && header->segment_id == block->segment->id &&
           header->segment_offset == block->segment_offset && header->block_bytes == block->disk_bytes &&
           header->block_index == block->index && record_seed(header->salt) == block->seed;
}

/* What was cleared holds none: no other block's record can pass for one. 1, 0 or a negated errno. */
static int has_a_record(struct recovery *recovery, const struct found_block *block)
{
    struct block_scan scan;
    struct record_header header;
    uint64_t place;
    recovery_scan(recovery, &scan, block);
    return block_scan_search(&scan, block->first_place, 0, &place, &header);
}

enum block_state recovery_look_at_block(struct recovery *recovery, const struct found_block *block, int *failed)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    struct block_header header;
    int rc = io_read_padded(block->segment->file, bytes, sizeof(bytes), block->segment_offset);
    *failed = rc;
    if (rc < 0)
        return BLOCK_GONE;
    if (block_header_decode(bytes, sizeof(bytes), &header))
        return is_header_of(&header, recovery, block) ? BLOCK_THERE : BLOCK_GONE;
    if (bytes_are_zero(bytes, BLOCK_HEADER_FIXED))
        return BLOCK_GONE;
    uint64_t created_ns, salt;
    block_header_identity(bytes, &created_ns, &salt);
    bool known = created_ns == block->created_ns || record_seed(salt) == block->seed;
    int found = known ? 1 : has_a_record(recovery, block);
    *failed = found < 0 ? found : 0;
    return found > 0 ? BLOCK_BROKEN : BLOCK_GONE;
}

int recovery_block_is_there(struct recovery *recovery, const struct found_block *block)
{
    int failed;
    enum block_state state = recovery_look_at_block(recovery, block, &failed);
    return failed < 0 ? failed : state == BLOCK_THERE;
}

bool recovery_may_clear(const struct recovery *recovery, const struct segment *segment, uint64_t from, uint64_t to)
{
    if (recovery->read_only || from < SEGMENT_FIRST_BLOCK)
        return false;
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        for (size_t i = 0; !node->deleted && i < node->block_count; i++) {
            const struct found_block *block = &node->blocks[i];
            uint64_t end = block->segment_offset + block->disk_bytes;
            if (block->segment == segment && block->segment_offset < to && from < end)
                return false;
        }
    }
    return true;
}

/* A block that only the mark names may be freed already, perhaps in part. Any other bytes there are not its own. */
static bool owns_its_place(struct recovery *recovery, const struct found_block *block)
{
    uint8_t bytes[BLOCK_HEADER_FIXED];
    if (!block->marked || recovery_block_is_there(recovery, block) > 0)
        return true;
    if (io_read_padded(block->segment->file, bytes, sizeof(bytes), block->segment_offset) < 0)
        return false;
    return bytes_are_zero(bytes, sizeof(bytes));
}

bool recovery_release_block(struct recovery *recovery, const struct found_block *block)
{
    if (block->lost)
        return true;
    if (!owns_its_place(recovery, block))
        return false;
    uint64_t end = block->segment_offset + block->disk_bytes;
    MUST(recovery_may_clear(recovery, block->segment, block->segment_offset, end));
    return segment_set_release(&recovery->log->segments, block->segment, block->segment_offset, block->disk_bytes);
}

enum tail {
    TAIL_OPEN = 1, /* appends go on in the last block */
    TAIL_CLOSED,
    TAIL_TORN, /* something lies behind its last record */
};

/* What is appended to a block must be found without the mark, too. */
static int judge_marked_tail(struct recovery *recovery, struct found_node *node, const struct found_block *block)
{
    const struct marked_segment *said = recovery_marked_segment(recovery, block->segment->id);
    uint64_t size = 0;
    int rc = block->segment->file->ops->size(block->segment->file, &size);
    if (rc < 0)
        return rc;
    if (said && size < said->record.size && size < block->segment_offset + block->bytes)
        return TAIL_CLOSED; /* the file was cut off, which is known by now */
    rc = recovery_block_is_there(recovery, block);
    if (rc < 0)
        return rc;
    if (rc > 0)
        return TAIL_OPEN;
    if (node->end.at.sequence <= node->begin.sequence)
        return TAIL_CLOSED; /* all that was in it was trimmed, and its place cleared */
    node->topic->damages++;
    recovery_note(recovery, &recovery->log->findings.damages,
                  "'%s': the header of a block is damaged at byte %" PRIu64 " of segment %" PRIu64, node->topic->name,
                  block->segment_offset, block->segment->id);
    return TAIL_CLOSED;
}

/* An enum tail or a negated errno. */
static int judge_tail(struct recovery *recovery, struct found_node *node)
{
    const struct record_place *end = &node->end.at;
    if (end->block + 1 == node->block_count && node->blocks[end->block].is_pack)
        return TAIL_CLOSED;
    if (node->end.from_mark)
        return node->marked->record.tail_open ? TAIL_OPEN : TAIL_CLOSED;
    if (end->block + 1 != node->block_count)
        return TAIL_TORN;
    const struct found_block *block = &node->blocks[end->block];
    struct block_scan scan;
    recovery_scan(recovery, &scan, block);
    int zero = node->end.clear_behind ? 1 : block_scan_is_zero(&scan, end->place);
    if (zero < 0)
        return zero;
    if (zero == 0)
        return TAIL_TORN;
    if (block->had_twin)
        return TAIL_CLOSED;
    return block->marked ? judge_marked_tail(recovery, node, block) : TAIL_OPEN;
}

static enum walrus_code settle_tail(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    struct walrus_topic *topic = node->topic;
    const struct record_place *end = &node->end.at;
    int tail = judge_tail(recovery, node);
    if (tail < 0) {
        const struct found_block *block = &node->blocks[end->block];
        enum walrus_code code = error_system(error, tail, "recover '%s': read segment %" PRIu64 " at %" PRIu64,
                                             topic->name, block->segment->id, block->segment_offset + end->place);
        error_place(error, block->segment->id, block->segment_offset + end->place, end->sequence);
        return code;
    }
    if (tail == TAIL_OPEN) {
        topic->writer.tail = topic->blocks.items[topic->blocks.count - 1];
        topic->writer.tail_place = end->place;
    } else if (tail == TAIL_TORN && !node->end.batch_uncommitted) {
        recovery_note(recovery, &recovery->log->findings.torn_tails,
                      "'%s': an unfinished write at entry %" PRIu64 " was dropped", topic->name, end->sequence);
    }
    return WALRUS_OK;
}

/* Not every proof of an end has its offset. New entries must still come after each offset that is stored. */
static void go_on_at(const struct found_node *node, uint64_t sequence, uint64_t offset)
{
    struct walrus_topic *topic = node->topic;
    offset = max_u64(offset, recovery_passed_offset(node));
    topic->writer.next_sequence = topic->visible.sequence = topic->recovered_sequence = sequence;
    topic->writer.next_offset = topic->visible.offset = max_u64(topic->writer.next_offset, offset);
    atomic_store(&topic->durable_sequence, sequence);
    topic->writer.tail = NULL;
}

void recovery_raise_end(struct recovery *recovery, struct found_node *node, uint64_t sequence, uint64_t offset,
                        const char *why)
{
    struct walrus_topic *topic = node->topic;
    if (sequence <= topic->writer.next_sequence)
        return;
    topic->damages++;
    recovery_note(recovery, &recovery->log->findings.damages, "'%s': %s %" PRIu64 ", past its end at %" PRIu64,
                  topic->name, why, sequence, topic->writer.next_sequence);
    go_on_at(node, sequence, offset);
}

/* Where the topic's last entries are on record as gone, it goes on behind them. (A record of a mark moves nothing.) */
static void take_over_gaps(struct recovery *recovery, struct found_node *node)
{
    struct walrus_topic *topic = node->topic;
    if (node->gaps.count == 0)
        return;
    struct walrus_position end = recovery_end(node);
    topic->gaps = node->gaps;
    node->gaps = (struct gap_list){0};
    if (end.sequence > topic->writer.next_sequence)
        go_on_at(node, end.sequence, end.offset);
    const struct entry_gap *last = &topic->gaps.items[topic->gaps.count - 1];
    recovery_raise_end(recovery, node, last->next_sequence, last->next_offset,
                       "the entries that a repair gave up end at");
}

/* While a topic is empty its framing may change: then the catalogue knows, and not a block that was made before. */
static void settle_framing(struct walrus_topic *topic, uint8_t in_catalog)
{
    if (topic->writer.next_sequence > 0 || topic->framing == in_catalog || in_catalog > WALRUS_FRAMING_NUL)
        return;
    topic_set_framing(topic, (enum walrus_framing)in_catalog);
    topic->writer.tail = NULL;
}

/*
 * The walk meets no entry if it begins in an empty last block. No retained entry is newer than the newest block. After
 * 0.2.4, the topic may end in another one: before a torn block, or in one that a merge has left without a time.
 */
static uint64_t newest_time_ns(const struct found_node *node)
{
    const struct topic_end *end = &node->end;
    uint64_t time_ns = end->last_ns;
    if (time_ns == node->topic->created_ns && !end->empty && end->at.sequence > 0) {
        for (size_t i = 0; i < node->block_count; i++)
            time_ns = max_u64(time_ns, node->blocks[i].created_ns);
    }
    const struct found_cursor *head = recovery_cursor_of(node, CURSOR_GROUP_RETAINED);
    return head ? max_u64(time_ns, head->record.trimmed_ns) : time_ns;
}

static enum walrus_code attach_blocks(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    struct walrus_topic *topic = node->topic;
    const struct topic_end *end = &node->end;
    topic->visible.time_ns = topic->writer.append_ns = newest_time_ns(node);
    for (size_t i = 0; i < node->block_count + node->aside_count; i++) {
        const struct found_block *block = &node->blocks[i];
        topic->writer.next_block_index = max_u64(topic->writer.next_block_index, block->index + 1);
        topic->writer.append_ns = max_u64(topic->writer.append_ns, block->created_ns);
        if (i >= node->block_count)
            (void)recovery_release_block(recovery, block);
    }
    topic->damages = end->damages;
    topic->first.sequence = node->begin.sequence;
    topic->first.offset = node->begin.offset;
    topic->writer.next_sequence = topic->visible.sequence = end->at.sequence;
    topic->writer.next_offset = topic->visible.offset = end->at.offset;
    if (topic->first.offset > topic->writer.next_offset && topic->first.sequence <= topic->writer.next_sequence) {
        /* Its checksum holds, so no disk did that; but what is read goes by a stream that has a length. */
        recovery_note(recovery, &recovery->log->findings.damages, "'%s': its stored first offset is past its end",
                      topic->name);
        topic->first.offset = topic->writer.next_offset;
    }
    topic->recovered_sequence = end->at.sequence;
    atomic_store(&topic->durable_sequence, end->at.sequence); /* true before the open returns: recovery.c, step 5 */
    if (node->block_count == 0)
        return WALRUS_OK;
    if (end->empty) {
        recovery_note(recovery, &recovery->log->findings.torn_tails, "'%s': its first block was lost", topic->name);
        settle_framing(topic, node->record.framing);
        return WALRUS_OK;
    }
    if (end->batch_uncommitted)
        recovery_note(recovery, &recovery->log->findings.batches_dropped,
                      "'%s': an unfinished batch at entry %" PRIu64 " was dropped", topic->name, end->at.sequence);
    enum walrus_code code = add_blocks(node, error);
    if (code == WALRUS_OK)
        code = settle_tail(recovery, node, error);
    if (code == WALRUS_OK)
        settle_framing(topic, node->record.framing);
    return code;
}

/* The trailer replaces the header, so no entry is lost. */
static void note_lost_headers(struct recovery *recovery, const struct found_node *node)
{
    for (size_t i = 0; i < node->block_count; i++) {
        const struct found_block *block = &node->blocks[i];
        bool is_retained = block->end_sequence > node->begin.sequence; /* else it may have been freed in part */
        if (block->lacks_header && is_retained && !block->segment->holds_damage)
            recovery_note(recovery, &recovery->log->findings.damages,
                          "'%s': the header of a pack is lost at byte %" PRIu64 " of segment %" PRIu64,
                          node->topic->name, block->segment_offset, block->segment->id);
    }
}

/*
 * The newest time can be that of a dropped batch, or of a block whose first append was lost. A reader would take it for
 * the time of an entry that the log has lost. So it stays only if the last entry is trimmed, missing or unreadable.
 */
static void date_by_last_entry(struct recovery *recovery, const struct found_node *node)
{
    const struct topic_end *end = &node->end;
    struct walrus_topic *topic = node->topic;
    const bool is_exact = topic->visible.time_ns == end->last_ns && !end->batch_uncommitted;
    if (is_exact || end->at.sequence <= node->begin.sequence || end->at.sequence != topic->visible.sequence)
        return;
    const struct found_block *block = &node->blocks[end->at.block];
    while (block > node->blocks && block->first_sequence >= end->at.sequence)
        block--;
    struct block_scan scan;
    struct record_header header;
    recovery_scan(recovery, &scan, block);
    for (uint64_t at = block->first_place; block_scan_header(&scan, at, &header) > 0;
         at += record_total_bytes(&header)) {
        if (header.kind == RECORD_ENTRY && block->first_sequence + record_end_index(&header) == end->at.sequence) {
            topic->visible.time_ns = header.time_ns;
            return;
        }
    }
}

bool recovery_ends_at_hole(const struct found_node *node)
{
    const struct topic_end *end = &node->end;
    if (end->empty)
        return node->block_count > 0;
    const uint64_t reached = end->batch_uncommitted ? end->uncommitted_end : end->at.sequence;
    for (size_t i = end->at.block + 1; i < node->block_count; i++) {
        if (node->blocks[i].previous_index != node->blocks[i - 1].index || node->blocks[i].first_sequence > reached)
            return true;
    }
    return false;
}

/* Leaves it to the next append to erase what may lie after the topic's end, unless that may still count. */
static enum walrus_code hand_over_remains(struct recovery *recovery, const struct found_node *node,
                                          struct walrus_error *error)
{
    struct topic_writer *writer = &node->topic->writer;
    if (recovery->may_lack_data || node->block_count == 0 || writer->tail)
        return WALRUS_OK;
    for (size_t i = node->end.at.block + 1; i < node->block_count; i++) {
        if (node->blocks[i].is_pack || !owns_its_place(recovery, &node->blocks[i]))
            continue;
        struct block *block = make_block(recovery->log, &node->blocks[i]);
        if (!block)
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "recovery: out of memory");
        block->next_gone = writer->dropped;
        writer->dropped = block;
    }
    writer->may_have_remains = true;
    return WALRUS_OK;
}

enum walrus_code recovery_attach(struct recovery *recovery, struct found_node *node, struct walrus_error *error)
{
    const struct mark_topic *marked = node->marked ? &node->marked->record : NULL;
    enum walrus_code code = attach_blocks(recovery, node, error);
    if (code != WALRUS_OK)
        return code;
    take_over_gaps(recovery, node);
    note_lost_headers(recovery, node);
    struct walrus_position packed = recovery_packed_end(node);
    recovery_raise_end(recovery, node, packed.sequence, packed.offset, "its last pack says that it ends at");
    if (marked) {
        struct walrus_topic *topic = node->topic;
        topic->writer.next_block_index = max_u64(topic->writer.next_block_index, marked->next_block_index);
        recovery_raise_end(recovery, node, marked->end_sequence, marked->end_offset,
                           "the clean mark says that it ends at");
    }
    recovery_raise_end(recovery, node, node->lost_part_end, 0, "a durable batch in another topic says that it reaches");
    date_by_last_entry(recovery, node);
    return hand_over_remains(recovery, node, error);
}
