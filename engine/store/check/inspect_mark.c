/*
 * inspect_mark.c - inspecting the clean mark: whether every record of it holds, and whether it agrees with the log as a
 * walk without it finds it.
 */
#include "store/queue/queue_open.h"
#include "store/check/inspection.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "store/queue/queue_file.h"

#define COSTS_NO_DATA "; no data is lost: the next open scans the log instead"

struct mark_walk {
    struct inspection *inspection;
    const uint8_t *bytes;
    uint64_t size;
    uint64_t log_id;
    struct mark_summary summary;
    bool clean;
    bool holds; /* nothing was found that an open would not believe */
    int failed; /* negated errno: of the last look at a segment file that the disk did not allow */
};

static void show(struct mark_walk *walk, enum walrus_verdict verdict, uint64_t at, uint64_t bytes,
                 const struct found_node *node, uint64_t sequence, const char *note)
{
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = verdict,
                               .file = MARK_NAME,
                               .file_offset = at,
                               .file_bytes = bytes,
                               .segment = WALRUS_NOWHERE,
                               .topic_id = node ? node->id : 0,
                               .topic_name = node ? node->record.name : NULL,
                               .sequence = sequence};
    inspection_note(&item, "%s", note);
    inspection_show(walk->inspection, &item);
}

static void show_damage(struct mark_walk *walk, uint64_t at, uint64_t bytes, const char *note)
{
    walk->holds = false;
    show(walk, WALRUS_VERDICT_DAMAGED, at, bytes, NULL, 0, note);
}

/* ---- whether it holds ---- */

/* False: what follows cannot be told apart. */
static bool inspect_head(struct mark_walk *walk)
{
    struct file_header header;
    struct mark_state state;
    enum file_header_verdict verdict = file_header_decode(walk->bytes, FILE_MARK, &header);
    if (verdict == FILE_HEADER_VERSION) {
        walk->holds = false;
        show(walk, WALRUS_VERDICT_UNKNOWN, 0, FILE_HEADER_BYTES, NULL, 0, "clean mark written by a newer version");
        return false;
    }
    if (verdict != FILE_HEADER_OK || header.log_id != walk->log_id)
        show_damage(walk, 0, FILE_HEADER_BYTES, "file header of the clean mark" COSTS_NO_DATA);
    if (!mark_state_decode(walk->bytes + MARK_STATE_PLACE, walk->log_id, &state))
        show(walk, WALRUS_VERDICT_TORN, MARK_STATE_PLACE, MARK_STATE_BYTES, NULL, 0,
             "state of the clean mark (treated as `in use`)");
    if (!mark_summary_decode(walk->bytes + MARK_SUMMARY_PLACE, walk->log_id, &walk->summary)) {
        show_damage(walk, MARK_SUMMARY_PLACE, MARK_SUMMARY_BYTES, "summary of the clean mark" COSTS_NO_DATA);
        return false;
    }
    if (walk->size != MARK_BODY_PLACE + walk->summary.body_bytes) {
        show_damage(walk, min_u64(walk->size, MARK_BODY_PLACE + walk->summary.body_bytes), 0,
                    "the clean mark has the wrong length" COSTS_NO_DATA);
        return walk->size > MARK_BODY_PLACE + walk->summary.body_bytes;
    }
    return true;
}

/* The records of topics up to the first that does not hold: where the next begins is told by that one. */
static void inspect_topics(struct mark_walk *walk, uint64_t end)
{
    uint64_t at = MARK_BODY_PLACE;
    for (uint64_t i = 0; i < walk->summary.topic_count; i++) {
        struct mark_topic topic;
        struct mark_block block;
        if (at > end || !mark_topic_decode(walk->bytes + at, end - at, walk->log_id, &topic)) {
            show_damage(walk, at, MARK_TOPIC_BYTES, "record of a topic in the clean mark" COSTS_NO_DATA);
            return;
        }
        at += MARK_TOPIC_BYTES;
        for (uint32_t b = 0; b < topic.block_count; b++, at += MARK_BLOCK_BYTES) {
            if (!mark_block_decode(walk->bytes + at, &block))
                show_damage(walk, at, MARK_BLOCK_BYTES, "record of a block in the clean mark" COSTS_NO_DATA);
        }
    }
}

static void inspect_body(struct mark_walk *walk)
{
    uint64_t end = MARK_BODY_PLACE + walk->summary.body_bytes;
    uint64_t segments = end - walk->summary.segment_count * MARK_SEGMENT_BYTES;
    inspect_topics(walk, segments);
    for (uint64_t at = segments; at < end; at += MARK_SEGMENT_BYTES) {
        struct mark_segment segment;
        if (!mark_segment_decode(walk->bytes + at, walk->log_id, &segment))
            show_damage(walk, at, MARK_SEGMENT_BYTES, "record of a segment file in the clean mark" COSTS_NO_DATA);
    }
    uint32_t sum = crc32c(0, walk->bytes + MARK_BODY_PLACE, (size_t)walk->summary.body_bytes);
    if (walk->holds && sum != walk->summary.body_crc)
        show_damage(walk, MARK_BODY_PLACE, walk->summary.body_bytes, "body of the clean mark" COSTS_NO_DATA);
}

/* ---- whether it agrees with the log ---- */

static bool is_same_block(const struct mark_walk *walk, const struct found_block *block, const struct mark_block *said)
{
    if (block->first_sequence != said->first_sequence || block->first_offset != said->first_offset ||
        block->seed != said->seed)
        return false;
    /* The mark may list a twin that has been freed since. But after a clean mark, an open looks for no other twin. */
    if (!walk->clean && (block->is_pack || said->plain_bytes != 0))
        return true;
    return block->segment->id == said->segment_id && block->segment_offset == said->segment_offset &&
           block->disk_bytes == said->bytes;
}

static bool is_there(const struct mark_walk *walk, const struct found_node *node, const struct mark_block *said)
{
    for (size_t i = 0, low = 0, high = node->block_count; low < high;) {
        i = low + (high - low) / 2;
        const struct found_block *block = &node->blocks[i];
        if (block->index == said->index)
            return is_same_block(walk, block, said);
        if (block->index < said->index)
            low = i + 1;
        else
            high = i;
    }
    return false;
}

/* The place of the block's own header, damaged or in a file that is gone, is told already. */
static bool is_told(const struct recovery *recovery, const struct mark_block *said)
{
    if (recovery_misses_segment(recovery, said->segment_id))
        return true;
    for (size_t i = 0; i < recovery->bad_place_count; i++) {
        if (recovery->bad_places[i].segment_id == said->segment_id &&
            recovery->bad_places[i].segment_offset == said->segment_offset)
            return true;
    }
    return false;
}

/* Whether some block's header stands there. */
static bool has_header(struct mark_walk *walk, struct segment *segment, uint64_t place)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    struct block_header header;
    int rc = segment ? io_read_padded(segment->file, bytes, sizeof(bytes), place) : -ENOENT;
    walk->failed = segment && rc < 0 ? rc : walk->failed;
    return rc == 0 && block_header_decode(bytes, sizeof(bytes), &header) && header.log_id == walk->log_id;
}

/* The block that the mark's record at `at` names is not there, or is another. */
static void show_lost_block(struct mark_walk *walk, const struct found_node *node, const struct mark_block *said,
                            uint64_t at)
{
    char file[SEGMENT_NAME_BYTES];
    struct segment *segment = segment_set_find(&walk->inspection->log->segments, said->segment_id);
    if (has_header(walk, segment, said->segment_offset)) {
        show(walk, WALRUS_VERDICT_MISSING, at, MARK_BLOCK_BYTES, node, said->first_sequence,
             "the clean mark and a block header disagree");
        return;
    }
    segment_name(said->segment_id, file);
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = file,
                               .file_offset = said->segment_offset,
                               .file_bytes = said->bytes,
                               .segment = said->segment_id,
                               .topic_id = node->id,
                               .topic_name = node->record.name,
                               .block_index = said->index,
                               .sequence = said->first_sequence};
    inspection_note(&item, "the header of a block listed in the clean mark is missing");
    inspection_show(walk->inspection, &item);
}

/*
 * All that the mark knows of the topic was trimmed. Its last block may be gone with that; but where the topic had gone
 * on in it, it may also have lost its header.
 */
static bool lost_its_header(struct mark_walk *walk, const struct mark_topic *topic, const struct mark_block *said)
{
    struct segment *segment = segment_set_find(&walk->inspection->log->segments, said->segment_id);
    if (!segment)
        return false;
    struct found_block block = recovery_block_of_mark(segment, said, topic->framing);
    if (block.is_pack)
        return false; /* it took no more entries */
    int failed;
    bool broken = recovery_look_at_block(&walk->inspection->recovery, &block, &failed) == BLOCK_BROKEN;
    walk->failed = failed < 0 ? failed : walk->failed;
    return broken;
}

static void compare_blocks(struct mark_walk *walk, const struct found_node *node, const struct mark_topic *topic,
                           uint64_t at)
{
    for (uint32_t b = 0; b < topic->block_count; b++, at += MARK_BLOCK_BYTES) {
        struct mark_block said, next = {.first_sequence = topic->end_sequence};
        if (!mark_block_decode(walk->bytes + at, &said))
            return;
        if (b + 1 < topic->block_count)
            (void)mark_block_decode(walk->bytes + at + MARK_BLOCK_BYTES, &next);
        /* What may have been freed since: before the head, and where no entry of the mark's time is. */
        bool trimmed = next.first_sequence <= node->begin.sequence;
        if ((trimmed && b + 1 < topic->block_count) || said.first_sequence >= topic->end_sequence)
            continue;
        if (!is_there(walk, node, &said) && !is_told(&walk->inspection->recovery, &said) &&
            (!trimmed || lost_its_header(walk, topic, &said)))
            show_lost_block(walk, node, &said, at);
    }
}

static void compare_end(struct mark_walk *walk, const struct found_node *node, const struct mark_topic *topic,
                        uint64_t at)
{
    char note[160];
    uint64_t end = max_u64(inspection_end_sequence(node), node->begin.sequence);
    if (end < topic->end_sequence) {
        snprintf(note, sizeof(note),
                 "entries %" PRIu64 " to %" PRIu64 " are missing; the clean mark says they were durable", end,
                 topic->end_sequence - 1);
        show(walk, WALRUS_VERDICT_MISSING, at, MARK_TOPIC_BYTES, node, end, note);
    } else if (walk->clean && end > topic->end_sequence) {
        snprintf(note, sizeof(note),
                 "the clean mark is out of date: the topic continues after its recorded end, entry %" PRIu64,
                 topic->end_sequence);
        show(walk, WALRUS_VERDICT_DAMAGED, at, MARK_TOPIC_BYTES, node, topic->end_sequence, note);
    }
}

/* No file gets shorter. */
static void compare_segments(struct mark_walk *walk)
{
    const struct recovery_mark *mark = &walk->inspection->recovery.mark;
    for (size_t i = 0; i < mark->segment_count; i++) {
        const struct mark_segment *said = &mark->segments[i].record;
        struct segment *segment = segment_set_find(&walk->inspection->log->segments, said->segment_id);
        uint64_t size = 0;
        char file[SEGMENT_NAME_BYTES];
        segment_name(said->segment_id, file);
        int rc = segment ? segment->file->ops->size(segment->file, &size) : -ENOENT;
        walk->failed = segment && rc < 0 ? rc : walk->failed;
        if (rc < 0 || size >= said->size)
            continue;
        struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                                   .verdict = WALRUS_VERDICT_DAMAGED,
                                   .file = file,
                                   .file_offset = size,
                                   .file_bytes = said->size - size,
                                   .segment = said->segment_id};
        inspection_note(&item, "the file is truncated: the clean mark says it had %" PRIu64 " bytes", said->size);
        inspection_show(walk->inspection, &item);
    }
}

/* A clean mark names every topic that has entries. */
static void compare_names(struct mark_walk *walk)
{
    const struct recovery *recovery = &walk->inspection->recovery;
    for (const struct found_node *node = recovery->nodes.first; node; node = node->next) {
        if (node->topic && !node->deleted && node->block_count > 0 && !node->end.empty &&
            node->end.at.sequence > node->begin.sequence && !recovery_marked_topic(recovery, node->id))
            show(walk, WALRUS_VERDICT_DAMAGED, MARK_SUMMARY_PLACE, MARK_SUMMARY_BYTES, node, node->begin.sequence,
                 "the clean mark is out of date: it does not list the topic");
    }
}

/* The catalogue is as long as it says, or longer if the log went on. */
static void compare_catalog(struct mark_walk *walk)
{
    const struct inspection *inspection = walk->inspection;
    char note[160];
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = WALRUS_VERDICT_MISSING,
                               .file = CATALOG_NAME,
                               .file_offset = inspection->catalog_end,
                               .file_bytes = walk->summary.catalog_bytes - inspection->catalog_end,
                               .segment = WALRUS_NOWHERE};
    bool same_file = walk->clean || inspection->catalog_durable > 0;
    if (same_file && inspection->catalog_end < walk->summary.catalog_bytes) {
        inspection_note(&item, "the clean mark says the catalog continued to byte %" PRIu64,
                        walk->summary.catalog_bytes);
        inspection_show(walk->inspection, &item);
    } else if (walk->clean && (inspection->catalog_end > walk->summary.catalog_bytes ||
                               inspection->catalog_number != walk->summary.catalog_number)) {
        snprintf(note, sizeof(note),
                 "the clean mark is out of date: it has the catalog end at %" PRIu64 " with record %" PRIu64
                 ", not at %" PRIu64 " with record %" PRIu64,
                 walk->summary.catalog_bytes, walk->summary.catalog_number - 1, inspection->catalog_end,
                 inspection->catalog_number - 1);
        show(walk, WALRUS_VERDICT_DAMAGED, MARK_SUMMARY_PLACE, MARK_SUMMARY_BYTES, NULL, 0, note);
    }
}

/* The mark holds: every record decodes. */
static void compare_topics(struct mark_walk *walk)
{
    uint64_t at = MARK_BODY_PLACE, end = MARK_BODY_PLACE + walk->summary.body_bytes;
    for (uint64_t i = 0; i < walk->summary.topic_count; i++) {
        struct mark_topic topic;
        if (!mark_topic_decode(walk->bytes + at, end - at, walk->log_id, &topic))
            return;
        struct found_node *node = recovery_find_node(&walk->inspection->recovery, topic.topic_id);
        /* Of a mark that is not clean the topic, and the record that it was deleted, may be gone since. */
        if (walk->clean && (!node || !node->is_topic)) {
            struct found_node unknown = {.id = topic.topic_id, .record.name = NULL};
            show(walk, WALRUS_VERDICT_MISSING, at, MARK_TOPIC_BYTES, &unknown, topic.first_sequence,
                 "the clean mark lists a topic that does not exist");
        }
        if (node && node->topic && !node->deleted && !node->begin.lost) {
            compare_end(walk, node, &topic, at);
            compare_blocks(walk, node, &topic, at + MARK_TOPIC_BYTES);
        }
        at += MARK_TOPIC_BYTES + (uint64_t)topic.block_count * MARK_BLOCK_BYTES;
    }
}

static void inspect_bytes(struct mark_walk *walk)
{
    struct recovery *recovery = &walk->inspection->recovery;
    if (inspect_head(walk))
        inspect_body(walk);
    if (!walk->holds)
        return;
    walk->clean = walk->inspection->mark_clean;
    if (recovery->mark.present) {
        compare_topics(walk);
        compare_segments(walk);
        compare_catalog(walk);
        if (walk->clean)
            compare_names(walk);
        return;
    }
    show_damage(walk, MARK_BODY_PLACE, walk->summary.body_bytes,
                "the clean mark has duplicate records or impossible block positions" COSTS_NO_DATA);
}

enum walrus_code inspection_load_witness(struct inspection *inspection, struct walrus_error *error)
{
    struct recovery_mark *mark = &inspection->recovery.mark;
    enum walrus_code code = recovery_load_mark(&inspection->recovery, error);
    inspection->mark_clean = mark->present && mark->clean;
    mark->clean = false; /* but not in mark->state, which is as it was read */
    for (size_t i = 0; i < mark->topic_count; i++)
        mark->topics[i].record.damaged = true; /* so that all of it is walked */
    return code;
}

/* Only a clean mark tells damage from a torn write here. */
static enum walrus_code inspect_queue_file(struct inspection *inspection, struct walrus_error *error)
{
    uint64_t invalid;
    enum walrus_code code = queue_file_inspect(inspection->io, inspection->log->log_id, &invalid, error);
    if (code != WALRUS_OK || invalid == 0)
        return code;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = inspection->mark_clean ? WALRUS_VERDICT_DAMAGED : WALRUS_VERDICT_TORN,
                               .file = QUEUE_FILE_NAME,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item, "invalid records: %" PRIu64 "; the next open removes them, and acknowledged entries may be "
                           "delivered again", invalid);
    inspection_show(inspection, &item);
    return WALRUS_OK;
}

/* Likewise for the notes. */
static enum walrus_code inspect_notes(struct inspection *inspection, struct walrus_error *error)
{
    uint64_t invalid = 0;
    enum walrus_code code = notes_inspect(inspection->io, inspection->log->log_id, &invalid, error);
    if (code != WALRUS_OK || invalid == 0)
        return code;
    struct walrus_item item = {.kind = WALRUS_ITEM_GAP,
                               .verdict = inspection->mark_clean ? WALRUS_VERDICT_DAMAGED : WALRUS_VERDICT_TORN,
                               .file = NOTES_NAME,
                               .segment = WALRUS_NOWHERE};
    inspection_note(&item, "invalid places: %" PRIu64 "; the next open removes them, and may forget producers, "
                           "revocations, the texts of commits and the ids of unique topics, so repeats may be stored "
                           "again", invalid);
    inspection_show(inspection, &item);
    return WALRUS_OK;
}

enum walrus_code inspect_mark(struct inspection *inspection, struct walrus_error *error)
{
    struct mark_walk walk = {.inspection = inspection, .log_id = inspection->log->log_id, .holds = true};
    uint8_t *bytes;
    enum walrus_code code = inspection_read_file(inspection, MARK_NAME, MARK_BODY_PLACE, &bytes, &walk.size, error);
    if (code == WALRUS_OK && bytes) {
        walk.bytes = bytes;
        inspect_bytes(&walk);
    }
    free(bytes);
    if (code == WALRUS_OK)
        code = inspect_queue_file(inspection, error);
    if (code == WALRUS_OK)
        code = inspect_notes(inspection, error);
    return walk.failed < 0 ? error_system(error, walk.failed, "compare the segment files with %s", MARK_NAME) : code;
}
