/* inspect_blocks.c - the items of one block or pack: its header, its records, and the gaps between them. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/line_run.h"
#include "format/metadata.h"
#include "store/block/block_scan.h"
#include "store/check/block_map.h"
#include "store/check/inspection.h"

static void show_extent(struct inspection *inspection, const struct placed_block *placed, const char *file,
                        struct file_extent extent, uint64_t sequence, enum walrus_verdict verdict, const char *note)
{
    const struct found_block *block = placed->block;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = verdict,
                               .file = file,
                               .file_offset = extent.offset,
                               .file_bytes = extent.bytes,
                               .segment = block->segment->id,
                               .topic_id = placed->node->id,
                               .topic_name = placed->node->record.name,
                               .block_index = block->index,
                               .sequence = sequence};
    inspection_note(&item, "%s", note);
    inspection_show(inspection, &item);
}

static void show_gap(struct inspection *inspection, const struct placed_block *placed, const char *file, uint64_t place,
                     uint64_t bytes, uint64_t sequence, enum walrus_verdict verdict, const char *note)
{
    show_extent(inspection, placed, file, block_map_extent(&inspection->map, place, bytes), sequence, verdict, note);
}

/* Entries from `sequence` on and before `upto` (the same: a mark) are not there. */
static void show_damaged(struct inspection *inspection, const struct placed_block *placed, const char *file,
                         uint64_t place, uint64_t bytes, uint64_t sequence, uint64_t upto)
{
    char note[120];
    if (sequence < placed->node->begin.sequence && upto > placed->node->begin.sequence)
        sequence = placed->node->begin.sequence;
    const struct entry_gap *gap = gaps_at(&placed->node->gaps, sequence);
    enum walrus_verdict verdict = WALRUS_VERDICT_DAMAGED;
    if (gap && gap->next_sequence >= upto)
        verdict = WALRUS_VERDICT_GONE;
    else if (gap)
        sequence = gap->next_sequence;
    if (upto > sequence && upto <= placed->node->begin.sequence)
        verdict = WALRUS_VERDICT_TRIMMED;
    const char *state = verdict == WALRUS_VERDICT_GONE ? "gone" : "damaged";
    if (upto > sequence)
        snprintf(note, sizeof(note), "entries %" PRIu64 " to %" PRIu64 " are %s", sequence, upto - 1, state);
    else
        snprintf(note, sizeof(note), "a commit mark or durable mark is %s", state);
    show_gap(inspection, placed, file, place, bytes, sequence, verdict, note);
}

/* Where a topic comes to the next block, and that does not follow this one, another one was between them. */
static void show_lost_between(struct inspection *inspection, const struct placed_block *placed, const char *file,
                              uint64_t place, uint64_t sequence)
{
    const struct found_node *node = placed->node;
    size_t i = (size_t)(placed->block - node->blocks);
    if (sequence != placed->limit || i >= node->end.walked.block || node->end.empty ||
        placed->block[1].previous_index == placed->block->index)
        return;
    show_gap(inspection, placed, file, place, 0, sequence,
             gaps_at(&node->gaps, sequence) ? WALRUS_VERDICT_GONE : WALRUS_VERDICT_DAMAGED,
             "the block after this one is lost");
}

static enum walrus_verdict verdict_of_entry(const struct placed_block *placed, uint64_t sequence)
{
    if (placed->block->superseded || sequence >= placed->limit)
        return WALRUS_VERDICT_SUPERSEDED;
    if (sequence < placed->node->begin.sequence)
        return WALRUS_VERDICT_TRIMMED;
    const struct entry_gap *gap = gaps_at(&placed->node->gaps, sequence);
    if (gap && gap->next_sequence > sequence)
        return WALRUS_VERDICT_GONE;
    if (sequence < placed->end)
        return WALRUS_VERDICT_OK;
    return placed->node->end.batch_uncommitted && sequence < placed->node->end.uncommitted_end
               ? WALRUS_VERDICT_UNCOMMITTED
               : WALRUS_VERDICT_TORN;
}

/* Gives the item its payload, with its metadata before it as a read has it. */
static int load_payload(struct inspection *inspection, struct block_scan *scan, uint64_t body_place,
                        const struct record_header *header, struct walrus_item *item)
{
    size_t extension = record_extension_bytes(header);
    size_t needed = METADATA_LENGTH_BYTES + extension + header->payload_bytes;
    if (!array_reserve(&inspection->payload, &inspection->payload_capacity, needed, 1))
        return -ENOMEM;
    uint8_t *payload = (uint8_t *)inspection->payload + METADATA_LENGTH_BYTES + extension;
    int rc = block_scan_copy(scan, body_place, payload - extension, extension + header->payload_bytes);
    if (rc < 0)
        return rc;
    (void)metadata_unpack(payload, (header->flags & RECORD_HAS_METADATA) ? extension : 0);
    struct walrus_producer producer;
    uint32_t entry_count = 0;
    if (item->note[0] == '\0' && metadata_producer(metadata_before(payload), &producer, &entry_count))
        inspection_note(item, "producer %" PRIu64 ", epoch %" PRIu32 ", number %" PRIu32 ", batch of %" PRIu32,
                        producer.id, producer.epoch, producer.first_number, entry_count);
    (void)metadata_hide_producer(payload);
    item->payload = payload;
    return 0;
}

static void describe_mark(struct walrus_item *item, struct block_scan *scan, uint64_t place,
                          const struct record_header *header)
{
    uint8_t bytes[SHARED_COMMIT_BYTES];
    struct shared_commit shared;
    if (header->kind == RECORD_DURABLE_MARK) {
        inspection_note(item, "durable up to here");
    } else if (header->kind == RECORD_SHARED_COMMIT &&
               block_scan_copy(scan, place + RECORD_HEADER_BYTES, bytes, sizeof(bytes)) == 0) {
        shared_commit_decode(bytes, &shared);
        inspection_note(item, "batch commit, part %" PRIu32 " of %" PRIu32 " of batch %016" PRIx64, shared.part + 1,
                        shared.part_count, shared.batch_id);
    } else {
        inspection_note(item, "batch commit");
    }
}

/* `header` describes the record, or one line of it if that is a run. */
static int show_item(struct inspection *inspection, const struct placed_block *placed, const char *file,
                     struct block_scan *scan, uint64_t place, const struct record_header *record,
                     const struct record_header *header)
{
    const struct found_block *block = placed->block;
    bool is_entry = header->kind == RECORD_ENTRY;
    uint64_t sequence = block->first_sequence + header->index;
    const struct file_extent extent = block_map_extent(&inspection->map, place, record_total_bytes(record));
    struct walrus_item item = {
        .kind = is_entry ? WALRUS_ITEM_ENTRY : WALRUS_ITEM_MARK,
        .file = file,
        .file_offset = extent.offset,
        .file_bytes = extent.bytes,
        .segment = block->segment->id,
        .topic_id = placed->node->id,
        .topic_name = placed->node->record.name,
        .block_index = block->index,
        .sequence = sequence,
        .offset = block->first_offset + header->stream_offset,
        .time_ns = header->time_ns,
        .payload_bytes = is_entry ? header->payload_bytes : 0,
        .in_batch = is_entry && (header->flags & RECORD_IN_BATCH),
    };
    item.verdict = is_entry ? verdict_of_entry(placed, sequence) : WALRUS_VERDICT_OK;
    if (!is_entry)
        describe_mark(&item, scan, place, header);
    else if (item.verdict == WALRUS_VERDICT_SUPERSEDED)
        inspection_note(&item, "failed append; a later block reuses this sequence");
    else if (item.verdict == WALRUS_VERDICT_UNCOMMITTED)
        inspection_note(&item, "%s",
                        placed->node->cut_sequence == UINT64_MAX ? "batch without its commit mark"
                                                                 : "incomplete batch over several topics");
    else if (item.verdict == WALRUS_VERDICT_TORN)
        inspection_note(&item, "after a torn tail");
    if (is_entry && inspection->visit) {
        const uint64_t body_place = place + RECORD_HEADER_BYTES + (header->stream_offset - record->stream_offset);
        int rc = load_payload(inspection, scan, body_place, header, &item);
        if (rc < 0)
            return rc;
    }
    inspection_show(inspection, &item);
    return 0;
}

static int show_record(struct inspection *inspection, const struct placed_block *placed, const char *file,
                       struct block_scan *scan, uint64_t place, const struct record_header *header)
{
    if (header->more_entries == 0)
        return show_item(inspection, placed, file, scan, place, header, header);
    const uint8_t *payload = nullptr;
    int rc = block_scan_run(scan, place, header, &payload);
    if (rc <= 0)
        return rc < 0 ? rc : -EIO; /* it held a moment ago */
    struct splitter splitter = splitter_of(payload, header->payload_bytes, '\n');
    struct record_header line = *header;
    line.more_entries = 0;
    for (const char *start = splitter.at; rc >= 0 && line.index < record_end_index(header); line.index++) {
        const char *end = line.index + 1 < record_end_index(header) ? splitter_next(&splitter) : splitter.end;
        line.payload_bytes = (uint32_t)(end - start);
        rc = inspection->stopped ? 0 : show_item(inspection, placed, file, scan, place, header, &line);
        line.stream_offset += line.payload_bytes + 1;
        start = end + 1;
    }
    return rc;
}

/* Bytes where a record should begin. Returns 1 with the place to go on at, 0 at the end of what is in the block, or an
 * errno. */
static int inspect_gap(struct inspection *inspection, const struct placed_block *placed, const char *file,
                       struct block_scan *scan, const struct expected_record *expected, uint64_t *place)
{
    struct record_header header;
    uint64_t next = 0, from = expected->place;
    const struct found_block *block = placed->block;
    uint64_t sequence = block->first_sequence + expected->index;
    const struct entry_gap *gap = gaps_at(&placed->node->gaps, max_u64(sequence, placed->node->begin.sequence));
    uint64_t least = max_u64(sequence, gap ? gap->next_sequence : 0) - block->first_sequence;
    int found = block_scan_search_behind(scan, expected, (uint32_t)min_u64(least, UINT32_MAX), &next, &header);
    if (found < 0)
        return found;
    uint64_t to = found > 0 ? next : scan->bytes;
    const struct record_place *walked = &placed->node->end.walked;
    uint64_t last_index = placed->node->blocks[walked->block].index;
    bool inside =
        !placed->node->end.empty && (block->index < last_index || (block->index == last_index && from < walked->place));
    int is_unused = block->is_pack ? block_scan_is_zero(scan, from) : 1;
    if (is_unused < 0)
        return is_unused;
    if (!is_unused && !block->superseded) {
        /* A bad frame is never a torn tail. It may have had only marks. */
        uint64_t upto = found > 0 ? block->first_sequence + header.index : block->end_sequence;
        if (upto > sequence || !pack_is_spent(placed->node, block))
            show_damaged(inspection, placed, file, from, to - from, sequence, upto);
    } else if (!block->superseded && sequence < placed->limit && inside) {
        uint64_t upto = found > 0 ? block->first_sequence + header.index : min_u64(placed->limit, placed->end);
        show_damaged(inspection, placed, file, from, to - from, sequence, upto);
    } else if (!block->superseded && sequence < placed->limit) {
        /* At the very end zeros are just room; before a later block they are entries that a power cut took. */
        int room = found == 0 && placed->limit == UINT64_MAX ? block_scan_is_zero(scan, from) : 0;
        if (room < 0)
            return room;
        if (!room)
            show_gap(inspection, placed, file, from, to - from, sequence, WALRUS_VERDICT_TORN,
                     "no valid record: an unfinished write");
    }
    *place = next;
    return found > 0;
}

static int inspect_records(struct inspection *inspection, const struct placed_block *placed, const char *file)
{
    const struct found_block *block = placed->block;
    struct block_scan scan;
    struct record_header header;
    struct expected_record expected = {.place = block->first_place};
    block_scan_init(&scan, found_block_file(block), block->segment_offset, block->bytes, block->seed,
                    &inspection->window);
    scan.delimiter_bytes = block->framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    scan.features = inspection->log->catalog.features;
    while (!inspection->stopped) {
        uint64_t place = expected.place;
        int rc = block_scan_header(&scan, place, &header);
        if (rc > 0)
            rc = block_scan_payload(&scan, place, &header);
        if (rc > 0 && header.index != expected.index)
            rc = 0;
        if (rc < 0)
            return rc;
        if (rc == 0 || header.kind == RECORD_ENTRY) /* a superseded entry ends the block too */
            show_lost_between(inspection, placed, file, place, block->first_sequence + expected.index);
        if (rc == 0) {
            rc = inspect_gap(inspection, placed, file, &scan, &expected, &place);
            if (rc <= 0)
                return rc;
            rc = block_scan_header(&scan, place, &header);
            if (rc < 0)
                return rc;
        }
        rc = show_record(inspection, placed, file, &scan, place, &header);
        if (rc < 0)
            return rc;
        expected = block_scan_behind(&scan, place, &header);
    }
    return 0;
}

struct shown_pack {
    struct inspection *inspection;
    const struct placed_block *placed;
    const char *file;
};

static bool are_entries_given_up(const struct placed_block *placed)
{
    const struct found_node *node = placed->node;
    const struct entry_gap *gap = gaps_at(&node->gaps, max_u64(placed->block->first_sequence, node->begin.sequence));
    return gap && gap->next_sequence >= placed->block->end_sequence;
}

static void show_fault(const struct pack_fault *fault, void *context)
{
    static const char *const notes[] = {
        [PACK_FAULT_HEADER] = "the header of a pack is damaged; its copy is used, so " WALRUS_NOTE_NO_LOSS,
        [PACK_FAULT_INDEX] = "the index of a pack is damaged; its copy is used, so " WALRUS_NOTE_NO_LOSS,
        [PACK_FAULT_BIT] = "one bit of a pack is wrong and was corrected for reading, so " WALRUS_NOTE_NO_LOSS,
        [PACK_FAULT_INDEX_COPY] = "the copy of a pack's index is damaged; " WALRUS_NOTE_NO_LOSS,
        [PACK_FAULT_HEADER_COPY] = "the copy of a pack's header is damaged; " WALRUS_NOTE_NO_LOSS,
    };
    const struct shown_pack *pack = context;
    const struct placed_block *placed = pack->placed;
    enum walrus_verdict verdict = WALRUS_VERDICT_DAMAGED;
    if (!fault->right_bytes && are_entries_given_up(placed))
        verdict = WALRUS_VERDICT_GONE;
    show_extent(pack->inspection, placed, pack->file, fault->extent, placed->block->first_sequence, verdict,
                fault->right_bytes ? notes[fault->kind] : "both copies of a pack's index are damaged");
}

/* 0 or a negated errno. */
static int inspect_contents(struct inspection *inspection, const struct placed_block *placed, const char *file)
{
    const struct found_block *block = placed->block;
    uint64_t begin = placed->node->begin.sequence;
    uint64_t offset;
    bool gone = gaps_pass(&placed->node->gaps, &begin, &offset);
    bool has_entries = placed->node->topic && !placed->node->end.empty; /* a false header can name a namespace */
    if (placed->first && block->first_sequence > begin && has_entries)
        show_gap(inspection, placed, file, 0, 0, begin, WALRUS_VERDICT_MISSING,
                 "the blocks before this one are missing");
    else if (placed->first && gone && block->first_sequence > placed->node->begin.sequence)
        show_gap(inspection, placed, file, 0, 0, placed->node->begin.sequence, WALRUS_VERDICT_GONE,
                 "the blocks before this one are gone");
    int rc = 0;
    if (block->is_pack && !block->superseded && !pack_is_spent(placed->node, block))
        rc = block_map_find_faults(&inspection->map, &inspection->log->frames, show_fault,
                                   &(struct shown_pack){inspection, placed, file});
    return rc < 0 ? rc : inspect_records(inspection, placed, file);
}

static void judge_block(const struct placed_block *placed, struct walrus_item *item)
{
    const struct found_block *block = placed->block;
    item->verdict = WALRUS_VERDICT_SUPERSEDED;
    if (placed->node->deleted) {
        inspection_note(item, "belongs to a deleted topic, not freed yet");
    } else if (placed->is_twin) {
        inspection_note(item, "%s that another copy replaces, not freed yet", block->is_pack ? "a pack" : "a block");
    } else if (block->superseded) {
        inspection_note(item, "replaced by a later block");
    } else if (block->trimmed) {
        item->verdict = WALRUS_VERDICT_TRIMMED;
        inspection_note(item, "before the first retained entry, not freed yet");
    } else if (block->mended) {
        /* Check and backup rely on this being the only damage that a block's own item shows: it costs no entry. */
        item->verdict = WALRUS_VERDICT_DAMAGED;
        inspection_note(item, "one bit of its header is wrong and was corrected for reading");
    } else {
        item->verdict = WALRUS_VERDICT_OK;
        if (block->is_pack)
            inspection_note(item, "pack of %" PRIu64 " entries, %" PRIu64 " bytes as a plain block",
                            block->end_sequence - block->first_sequence, block->bytes);
    }
}

enum walrus_code inspect_block(struct inspection *inspection, const struct placed_block *placed, const char *file,
                               struct walrus_error *error)
{
    const struct found_block *block = placed->block;
    struct walrus_item item = {.kind = WALRUS_ITEM_BLOCK,
                               .file = file,
                               .file_offset = block->segment_offset,
                               .file_bytes = block->disk_bytes,
                               .segment = block->segment->id,
                               .topic_id = placed->node->id,
                               .topic_name = placed->node->record.name,
                               .block_index = block->index,
                               .sequence = block->first_sequence,
                               .offset = block->first_offset};
    judge_block(placed, &item);
    inspection_show(inspection, &item);
    if (placed->node->deleted || placed->is_twin || block->trimmed)
        return WALRUS_OK;
    int rc = block_map_load(&inspection->map, block, inspection->log->log_id);
    if (rc == 0)
        rc = inspect_contents(inspection, placed, file);
    else if (rc == -EAGAIN && inspection->unlocked)
        rc = 0;
    block_map_free(&inspection->map);
    return rc < 0 ? error_system(error, rc, "read %s", file) : WALRUS_OK;
}
