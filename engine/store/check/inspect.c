/*
 * inspect.c - every item of a log with a verdict, in the order of the bytes.
 *
 * Where each topic ends is decided by recovery's own walk, so that inspection and recovery never differ about what is
 * torn and what is damaged.
 */
#include "store/check/inspect.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/metadata.h"
#include "store/consume/acknowledged_file.h"
#include "store/block/block_scan.h"
#include "store/check/inspection.h"

/* One block with what its topic says about it. */
struct placed_block {
    const struct found_block *block;
    struct found_node *node;
    uint64_t limit; /* sequence at which the topic's next block goes on */
    bool first;
    uint64_t end; /* entries from here on are not part of the topic */
};

void inspection_show(struct inspection *inspection, const struct walrus_item *item)
{
    struct walrus_inspect_summary *summary = &inspection->summary;
    uint64_t *counters[] = {
        [WALRUS_VERDICT_TORN] = &summary->torn,
        [WALRUS_VERDICT_UNCOMMITTED] = &summary->uncommitted,
        [WALRUS_VERDICT_SUPERSEDED] = &summary->superseded,
        [WALRUS_VERDICT_DAMAGED] = &summary->damaged,
        [WALRUS_VERDICT_MISSING] = &summary->missing,
        [WALRUS_VERDICT_UNKNOWN] = &summary->unknown,
        [WALRUS_VERDICT_TRIMMED] = &summary->trimmed,
        [WALRUS_VERDICT_GONE] = &summary->gone,
    };
    if (item->verdict != WALRUS_VERDICT_OK)
        (*counters[item->verdict])++;
    summary->segments += item->kind == WALRUS_ITEM_SEGMENT;
    summary->blocks += item->kind == WALRUS_ITEM_BLOCK;
    summary->cursors += item->kind == WALRUS_ITEM_CURSOR;
    if (item->kind == WALRUS_ITEM_ENTRY && item->verdict == WALRUS_VERDICT_OK) {
        summary->entries++;
        summary->payload_bytes += item->payload_bytes;
    }
    if (inspection->visit && !inspection->stopped)
        inspection->stopped = inspection->visit(item, inspection->context) != 0;
}

void inspection_note(struct walrus_item *item, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(item->note, sizeof(item->note), format, args);
    va_end(args);
}

/* A file that is on record and not there. */
void inspection_show_missing(struct inspection *inspection, const char *file, uint64_t segment)
{
    struct walrus_item item = {
        .kind = WALRUS_ITEM_GAP, .verdict = WALRUS_VERDICT_MISSING, .file = file, .segment = segment};
    inspection_note(&item, "the file is missing");
    inspection_show(inspection, &item);
}

/* ---- blocks and records ---- */

static void show_gap(struct inspection *inspection, const struct placed_block *placed, const char *file, uint64_t place,
                     uint64_t bytes, uint64_t sequence, enum walrus_verdict verdict, const char *note)
{
    const struct found_block *block = placed->block;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = verdict,
                               .file = file,
                               .file_offset = block->segment_offset + place,
                               .file_bytes = bytes,
                               .segment = block->segment->id,
                               .topic_id = placed->node->id,
                               .topic_name = placed->node->record.name,
                               .block_index = block->index,
                               .sequence = sequence};
    inspection_note(&item, "%s", note);
    inspection_show(inspection, &item);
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
static int load_payload(struct inspection *inspection, struct block_scan *scan, uint64_t place,
                        const struct record_header *header, struct walrus_item *item)
{
    size_t extension = record_extension_bytes(header);
    size_t needed = METADATA_LENGTH_BYTES + extension + header->payload_bytes;
    if (inspection->payload_capacity < needed) {
        uint8_t *grown = realloc(inspection->payload, needed);
        if (!grown)
            return -ENOMEM;
        inspection->payload = grown;
        inspection->payload_capacity = needed;
    }
    uint8_t *payload = (uint8_t *)inspection->payload + METADATA_LENGTH_BYTES + extension;
    int rc = block_scan_copy(scan, place + RECORD_HEADER_BYTES, payload - extension, extension + header->payload_bytes);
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

static int show_record(struct inspection *inspection, const struct placed_block *placed, const char *file,
                       struct block_scan *scan, uint64_t place, const struct record_header *header)
{
    const struct found_block *block = placed->block;
    bool is_entry = header->kind == RECORD_ENTRY;
    uint64_t sequence = block->first_sequence + header->index;
    struct walrus_item item = {
        .kind = is_entry ? WALRUS_ITEM_ENTRY : WALRUS_ITEM_MARK,
        .file = file,
        .file_offset = block->segment_offset + place,
        .file_bytes = record_total_bytes(header),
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
        int rc = load_payload(inspection, scan, place, header, &item);
        if (rc < 0)
            return rc;
    }
    inspection_show(inspection, &item);
    return 0;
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
    if (!block->superseded && sequence < placed->limit && inside) {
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
    block_scan_init(&scan, block->segment->file, block->segment_offset, block->bytes, block->seed, &inspection->window);
    scan.delimiter_bytes = block->framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    scan.has_metadata = catalog_has(&inspection->log->catalog, FORMAT_METADATA);
    while (!inspection->stopped) {
        uint64_t place = expected.place;
        int rc = block_scan_header(&scan, place, &header);
        if (rc > 0)
            rc = block_scan_payload(&scan, place, &header);
        if (rc > 0 && header.index != expected.index)
            rc = 0;
        if (rc < 0)
            return rc;
        if (rc == 0) {
            show_lost_between(inspection, placed, file, place, block->first_sequence + expected.index);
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

static enum walrus_code inspect_block(struct inspection *inspection, const struct placed_block *placed,
                                      const char *file, struct walrus_error *error)
{
    const struct found_block *block = placed->block;
    struct walrus_item item = {.kind = WALRUS_ITEM_BLOCK,
                               .file = file,
                               .file_offset = block->segment_offset,
                               .file_bytes = block->bytes,
                               .segment = block->segment->id,
                               .topic_id = placed->node->id,
                               .topic_name = placed->node->record.name,
                               .block_index = block->index,
                               .sequence = block->first_sequence,
                               .offset = block->first_offset};
    bool deleted = placed->node->deleted;
    item.verdict = deleted || block->superseded ? WALRUS_VERDICT_SUPERSEDED : WALRUS_VERDICT_OK;
    if (block->trimmed)
        item.verdict = WALRUS_VERDICT_TRIMMED;
    inspection_note(&item, "%s",
                    deleted             ? "belongs to a deleted topic, not freed yet"
                    : block->superseded ? "replaced by a later block"
                    : block->trimmed    ? "before the first retained entry, not freed yet"
                                        : "");
    if (block->mended && item.verdict == WALRUS_VERDICT_OK) {
        item.verdict = WALRUS_VERDICT_DAMAGED;
        inspection_note(&item, "one bit of its header is wrong and was corrected for reading");
    }
    inspection_show(inspection, &item);
    if (deleted || block->trimmed)
        return WALRUS_OK;
    uint64_t begin = placed->node->begin.sequence, offset;
    bool gone = gaps_pass(&placed->node->gaps, &begin, &offset);
    if (placed->first && block->first_sequence > begin && !placed->node->end.empty)
        show_gap(inspection, placed, file, 0, 0, begin, WALRUS_VERDICT_MISSING,
                 "the blocks before this one are missing");
    else if (placed->first && gone && block->first_sequence > placed->node->begin.sequence)
        show_gap(inspection, placed, file, 0, 0, placed->node->begin.sequence, WALRUS_VERDICT_GONE,
                 "the blocks before this one are gone");
    int rc = inspect_records(inspection, placed, file);
    return rc < 0 ? error_system(error, rc, "read %s", file) : WALRUS_OK;
}

static int by_place(const void *a, const void *b)
{
    const struct placed_block *x = a, *y = b;
    if (x->block->segment->id != y->block->segment->id)
        return x->block->segment->id < y->block->segment->id ? -1 : 1;
    return (x->block->segment_offset > y->block->segment_offset) -
           (x->block->segment_offset < y->block->segment_offset);
}

/* A cursor never passes what is durable: where it stands behind its topic's end, entries are gone. */
static void check_cursors(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    const struct found_cursor *farthest = recovery_farthest_cursor(node);
    if (!farthest || farthest->record.sequence <= end)
        return;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = CURSOR_FILE_NAME,
                               .file_offset = cursor_slot_place(farthest->slot),
                               .segment = WALRUS_NOWHERE,
                               .topic_id = node->id,
                               .topic_name = node->record.name,
                               .sequence = end};
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " were %s but are missing", end,
                    farthest->record.sequence - 1,
                    farthest->record.group_id == CURSOR_GROUP_RETAINED ? "trimmed" : "consumed");
    inspection_show(inspection, &item);
}

static void check_batches(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    if (node->lost_part_end <= end)
        return;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = CATALOG_NAME,
                               .segment = WALRUS_NOWHERE,
                               .topic_id = node->id,
                               .topic_name = node->record.name,
                               .sequence = end};
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " are missing; other topics have the rest of their batches",
                    end, node->lost_part_end - 1);
    inspection_show(inspection, &item);
}

static void show_lost_begin(struct inspection *inspection, const struct found_node *node)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_HEAD,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = CURSOR_FILE_NAME,
                               .segment = WALRUS_NOWHERE,
                               .topic_id = node->id,
                               .topic_name = node->record.name,
                               .sequence = node->begin.sequence};
    inspection_note(&item, "the topic's first sequence is lost; trimmed entries may reappear");
    inspection_show(inspection, &item);
}

/* Likewise where entries that are on record as gone stand behind it. */
static void check_end(struct inspection *inspection, const struct found_node *node, uint64_t end)
{
    const struct entry_gap *last = node->gaps.count > 0 ? &node->gaps.items[node->gaps.count - 1] : NULL;
    check_cursors(inspection, node, end);
    check_batches(inspection, node, end);
    if (!last || last->next_sequence <= end)
        return;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = CATALOG_NAME,
                               .segment = WALRUS_NOWHERE,
                               .topic_id = node->id,
                               .topic_name = node->record.name,
                               .sequence = end};
    inspection_note(&item, "entries %" PRIu64 " to %" PRIu64 " are missing, before entries that a repair gave up", end,
                    last->first_sequence - 1);
    inspection_show(inspection, &item);
}

/* Decides where each topic begins and ends, as recovery does. */
enum walrus_code inspection_find_ends(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        bool unknown = node->block_count == 0 && node->cursor_count == 0 && node->gaps.count == 0 &&
                       !recovery_marked_topic(&inspection->recovery, node->id);
        if (!node->is_topic || node->record.name[0] == '\0')
            continue; /* neither its creation nor a block of it is left */
        if (code != WALRUS_OK || node->deleted || (unknown && !node->trimmed))
            continue;
        uint8_t framing = node->record.framing <= WALRUS_FRAMING_NUL ? node->record.framing : 0;
        node->topic = topic_create(inspection->log, node->id, node->record.name, (enum walrus_framing)framing);
        if (!node->topic)
            return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
        code = recovery_walk(&inspection->recovery, node, error);
    }
    return code == WALRUS_OK ? recovery_settle_batches(&inspection->recovery, error) : code;
}

/* Lists all blocks with what their topics' ends mean for them. */
static void place_blocks(struct inspection *inspection, struct placed_block *placed, size_t *count)
{
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        if (node->is_topic && !node->deleted)
            inspection->summary.topics++;
        uint64_t end = node->topic ? recovery_end(node).sequence : 0;
        if (node->begin.lost)
            show_lost_begin(inspection, node);
        if (!node->deleted)
            check_end(inspection, node, end);
        for (size_t i = 0; i < node->block_count + node->aside_count; i++)
            placed[(*count)++] = (struct placed_block){
                .block = &node->blocks[i],
                .node = node,
                .limit = i + 1 < node->block_count ? node->blocks[i + 1].first_sequence : UINT64_MAX,
                .first = i == 0,
                .end = end,
            };
    }
}

static void show_bad_places(struct inspection *inspection, const struct segment *segment, const char *file)
{
    for (size_t i = 0; i < inspection->recovery.bad_place_count; i++) {
        const struct bad_place *bad = &inspection->recovery.bad_places[i];
        if (bad->segment_id != segment->id)
            continue;
        struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                                   .verdict = WALRUS_VERDICT_DAMAGED,
                                   .file = file,
                                   .file_offset = bad->segment_offset,
                                   .segment = segment->id};
        inspection_note(&item, "%s",
                        bad->segment_offset == 0 ? "damaged file header"
                                                 : "damaged block header: its entries cannot be found");
        inspection_show(inspection, &item);
    }
}

static enum walrus_code inspect_segments(struct inspection *inspection, struct walrus_error *error)
{
    struct segment_set *segments = &inspection->log->segments;
    size_t total = 0, count = 0;
    enum walrus_code code = inspection_find_ends(inspection, error);
    if (code != WALRUS_OK)
        return code;
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        total += node->block_count + node->aside_count;
    }
    struct placed_block *placed = calloc(total + 1, sizeof(*placed));
    if (!placed)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
    place_blocks(inspection, placed, &count);
    qsort(placed, count, sizeof(*placed), by_place);
    size_t at = 0;
    for (size_t i = 0; code == WALRUS_OK && i < segments->count && !inspection->stopped; i++) {
        struct segment *segment = segments->segments[i];
        char file[SEGMENT_NAME_BYTES];
        segment_name(segment->id, file);
        struct walrus_item item = {.kind = WALRUS_ITEM_SEGMENT, .file = file, .segment = segment->id};
        (void)segment->file->ops->size(segment->file, &item.file_bytes);
        inspection_show(inspection, &item);
        show_bad_places(inspection, segment, file);
        for (; code == WALRUS_OK && at < count && placed[at].block->segment == segment && !inspection->stopped; at++)
            code = inspect_block(inspection, &placed[at], file, error);
    }
    free(placed);
    for (size_t i = 0; i < inspection->recovery.expected_segment_count; i++) {
        const struct expected_segment *expected = &inspection->recovery.expected_segments[i];
        char file[SEGMENT_NAME_BYTES];
        if (expected->settled)
            continue;
        segment_name(expected->id, file);
        inspection_show_missing(inspection, file, expected->id);
    }
    return code;
}

enum walrus_code inspection_read_journal(struct inspection *inspection, struct walrus_error *error)
{
    struct journal_contents *journal = &inspection->recovery.journal;
    int rc = inspection->unlocked ? 0 : journal_contents_read(inspection->io, journal);
    if (rc == -ENOTSUP)
        return error_set(error, WALRUS_E_VERSION, 0,
                         "%s was written by a newer version of walrus; upgrade to use this log", JOURNAL_NAME);
    if (rc < 0)
        return error_system(error, rc, "read %s", JOURNAL_NAME);
    if (journal->damage.what) {
        struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                                   .verdict = WALRUS_VERDICT_DAMAGED,
                                   .file = JOURNAL_NAME,
                                   .file_offset = journal->damage.at,
                                   .segment = WALRUS_NOWHERE};
        inspection_note(&item, "%s", journal->damage.what);
        inspection_show(inspection, &item);
    }
    return WALRUS_OK;
}

bool inspection_misses_journal(const struct inspection *inspection)
{
    return inspection->recovery.journal_on_record && !inspection->recovery.journal.there && !inspection->mark_clean &&
           !inspection->unlocked;
}

enum walrus_code inspection_gather(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = inspection_read_journal(inspection, error);
    if (code == WALRUS_OK)
        code = inspect_catalog(inspection, error);
    /* The blocks before the cursors: a topic may be known by its blocks only. */
    if (code == WALRUS_OK)
        code = recovery_find_blocks(&inspection->recovery, error);
    /* Of a live log the mark may be newer than what was read. */
    if (code == WALRUS_OK && !inspection->unlocked)
        code = inspection_load_witness(inspection, error);
    if (code == WALRUS_OK && inspection_misses_journal(inspection))
        inspection_show_missing(inspection, JOURNAL_NAME, WALRUS_NOWHERE);
    return code == WALRUS_OK ? inspect_cursors(inspection, error) : code;
}

static enum walrus_code run(struct inspection *inspection, struct walrus_error *error)
{
    enum walrus_code code = inspection_gather(inspection, error);
    if (code == WALRUS_OK)
        code = acknowledged_file_check(inspection->io, error);
    if (code == WALRUS_OK)
        code = inspect_segments(inspection, error);
    return code == WALRUS_OK && !inspection->unlocked ? inspect_mark(inspection, error) : code;
}

#define LOCK_WAIT_MS                                                                                                   \
    1000u /* as walrus_open() does unless told: whoever unmounts and then checks meets a daemon that ends */

enum walrus_code inspection_lock(struct io *io, struct walrus_error *error)
{
    return log_lock(io, false, LOCK_WAIT_MS, error);
}

enum walrus_code inspection_begin(struct inspection *inspection, struct io *io, struct walrus_error *error)
{
    *inspection = (struct inspection){.io = io};
    struct walrus_log *log = log_allocate();
    inspection->recovery = (struct recovery){.log = log, .read_only = true};
    recovery_init_windows(&inspection->recovery);
    if (!log)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "inspection: out of memory");
    log->io = log->small_io = io;
    segment_set_init(&log->segments, io, UINT64_MAX, &log->syncs, NULL);
    enum walrus_code code = group_table_init(log_groups(log), error);
    if (code == WALRUS_OK) {
        frame_cache_init(&log->frames);
        inspection->log = log;
        return WALRUS_OK;
    }
    segment_set_fini(&log->segments);
    free(log);
    return code;
}

void inspection_end(struct inspection *inspection)
{
    for (struct found_node *node = inspection->recovery.nodes.first; node; node = node->next) {
        if (node->topic)
            topic_release(node->topic);
    }
    if (inspection->log) {
        group_table_fini(log_groups(inspection->log));
        segment_set_fini(&inspection->log->segments);
        frame_cache_fini(&inspection->log->frames);
    }
    free(inspection->payload);
    recovery_fini(&inspection->recovery);
    free(inspection->window.bytes);
    free(inspection->log);
}

enum walrus_code inspect_on(struct io *io, unsigned flags, int (*visit)(const struct walrus_item *item, void *context),
                            void *context, struct walrus_inspect_summary *summary, struct walrus_error *error)
{
    struct inspection inspection;
    bool held = (flags & INSPECT_LOCK_HELD) != 0, unlocked = (flags & WALRUS_INSPECT_UNLOCKED) != 0 && !held;
    enum walrus_code code = held || unlocked ? WALRUS_OK : inspection_lock(io, error);
    if (code != WALRUS_OK)
        return code;
    code = inspection_begin(&inspection, io, error);
    inspection.visit = visit;
    inspection.context = context;
    inspection.unlocked = unlocked;
    if (code == WALRUS_OK)
        code = run(&inspection, error);
    inspection_end(&inspection);
    if (code == WALRUS_OK && summary)
        *summary = inspection.summary;
    return code;
}
