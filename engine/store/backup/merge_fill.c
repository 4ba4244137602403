/*
 * merge_fill.c - copies the entries of the holes from the donor into new blocks.
 *
 * Every entry is verified on its way. It is written without its batch, because all of a point's batches are complete.
 * Each new block says that everything before it is durable, so a batch that runs into it or out of it still counts.
 *
 * A block becomes a pack if compression is on, or if the donor has its entries in packs. It is first written as a plain
 * block, whose place the next block then takes. So at most one block exists in both forms.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "format/block_header.h"
#include "format/line_run.h"
#include "store/backup/merge_state.h"
#include "store/pack/pack_builder.h"
#include "store/files/rollback.h"

#define PIECE_BYTES ((size_t)1 << 20)
#define BLOCK_TARGET_BYTES ((uint64_t)4 << 20)
#define SEGMENT_TARGET_BYTES ((uint64_t)128 << 20)

/* An incoming segment file. */
struct output {
    bool holds_packs;
    struct io_file *file; /* NULL: none is open */
    struct manifest_segment segment;
};

struct filler {
    struct merge *merge;
    struct output blocks;
    struct output packs;
    struct pack_builder *builder; /* NULL until it is needed */
    uint8_t *piece;               /* bytes that belong at `piece_offset` */
    size_t piece_bytes;
    uint64_t piece_offset;
    /* The hole that is being filled. */
    const struct merge_hole *hole;
    uint64_t target_bytes;
    uint64_t next_index;
    uint64_t previous_index;
    bool has_block;
    bool wants_pack;
    struct block_header header;
    uint32_t seed;
    uint64_t place;
    uint64_t next_sequence;
};

static enum walrus_code written(struct merge *merge, const struct output *output, int rc)
{
    return rc < 0 ? error_system(merge->error, rc, "write segment %" PRIu64, output->segment.id) : WALRUS_OK;
}

static enum walrus_code flush(struct filler *filler)
{
    struct io_file *file = filler->blocks.file;
    size_t size = filler->piece_bytes;
    int rc = size > 0 ? io_full_write_bytes(file, filler->piece, size, filler->piece_offset) : 0;
    if (size == PIECE_BYTES && !filler->wants_pack && file->ops->write_back)
        file->ops->write_back(file, filler->piece_offset, size);
    filler->piece_offset += size;
    filler->piece_bytes = 0;
    return rc < 0 ? written(filler->merge, &filler->blocks, rc) : merge_report(filler->merge);
}

/* NULL adds zeros. */
static enum walrus_code put(struct filler *filler, const uint8_t *bytes, size_t size)
{
    enum walrus_code code = WALRUS_OK;
    filler->place += size;
    for (size_t at = 0, part = 0; code == WALRUS_OK && at < size; at += part) {
        part = min_u64(size - at, PIECE_BYTES - filler->piece_bytes);
        if (bytes)
            memcpy(filler->piece + filler->piece_bytes, bytes + at, part);
        else
            memset(filler->piece + filler->piece_bytes, 0, part);
        filler->piece_bytes += part;
        if (filler->piece_bytes == PIECE_BYTES)
            code = flush(filler);
    }
    return code;
}

/* ---- segment files and blocks ---- */

static void close_output(struct output *output)
{
    if (output->file)
        output->file->ops->close(output->file);
    output->file = NULL;
}

static enum walrus_code end_segment(struct merge *merge, struct output *output)
{
    char name[INCOMING_NAME_BYTES];
    struct io_file *file = output->file;
    uint64_t size = 0;
    if (!file)
        return WALRUS_OK;
    if (output->segment.size == SEGMENT_FIRST_BLOCK) { /* all its blocks have become packs */
        close_output(output);
        rollback_incoming_name(merge->point_id, output->segment.id, name);
        return written(merge, output, merge->io->ops->unlink(merge->io, name));
    }
    int rc = file->ops->size(file, &size);
    if (rc == 0 && size > output->segment.size)
        rc = file->ops->truncate(file, output->segment.size);
    if (rc == 0)
        rc = file->ops->sync(file);
    close_output(output);
    struct manifest_segment *added = array_add(&merge->segments, sizeof(*added));
    if (!added)
        return merge_no_memory(merge);
    *added = output->segment;
    return written(merge, output, rc);
}

/* Makes sure that the output has a file which takes another block. */
static enum walrus_code prepare_segment(struct merge *merge, struct output *output)
{
    char name[INCOMING_NAME_BYTES];
    enum walrus_code code = output->segment.size >= SEGMENT_TARGET_BYTES ? end_segment(merge, output) : WALRUS_OK;
    if (code != WALRUS_OK || output->file)
        return code;
    output->segment = (struct manifest_segment){.id = merge->next_segment++, .size = SEGMENT_FIRST_BLOCK};
    manifest_make_header(&output->segment, merge->wanted.log_id, output->holds_packs, clock_realtime_ns());
    rollback_incoming_name(merge->point_id, output->segment.id, name);
    return written(merge, output, merge->io->ops->open(merge->io, name, IO_CREATE, &output->file));
}

static enum walrus_code begin_block(struct filler *filler, uint8_t framing, uint64_t sequence, uint64_t offset,
                                    uint64_t time_ns)
{
    const struct merge_topic *topic = filler->hole->topic;
    enum walrus_code code = prepare_segment(filler->merge, &filler->blocks);
    if (code != WALRUS_OK)
        return code;
    filler->header = (struct block_header){.log_id = filler->merge->wanted.log_id,
                                           .segment_id = filler->blocks.segment.id,
                                           .segment_offset = filler->blocks.segment.size,
                                           .topic_id = topic->id,
                                           .first_sequence = sequence,
                                           .first_offset = offset,
                                           .durable_sequence = sequence,
                                           .created_ns = time_ns,
                                           .salt = random_id(),
                                           .framing = framing,
                                           .name_bytes = (uint16_t)strlen(topic->name)};
    memcpy(filler->header.name, topic->name, filler->header.name_bytes + 1U);
    filler->seed = record_seed(filler->header.salt);
    filler->has_block = true;
    filler->wants_pack = false;
    filler->next_sequence = sequence;
    filler->piece_offset = filler->blocks.segment.size;
    filler->place = 0;
    return put(filler, NULL, block_header_bytes(filler->header.name_bytes));
}

static enum walrus_code add_block(struct merge *merge, struct output *output, const struct block_header *header,
                                  uint64_t length)
{
    const struct merge_block block = {.segment = header->segment_id,
                                      .segment_offset = header->segment_offset,
                                      .bytes = header->block_bytes,
                                      .length = length,
                                      .pack = header->pack,
                                      .created_ns = header->created_ns,
                                      .seed = record_seed(header->salt)};
    output->segment.size += header->block_bytes;
    return merge_add_range(merge, &block);
}

static int write_header(const struct output *output, const struct block_header *header)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    return io_full_write_bytes(output->file, bytes, block_header_encode(header, bytes), header->segment_offset);
}

/* Encodes the block that was just written. Returns an outcome of the builder or a negated errno. */
static int encode_block(struct filler *filler, uint64_t used_bytes)
{
    const struct pack_source source = {.file = filler->blocks.file,
                                       .segment_offset = filler->header.segment_offset,
                                       .seed = filler->seed,
                                       .end_sequence = filler->next_sequence,
                                       .used_bytes = used_bytes,
                                       .level = PACK_LEVEL,
                                       .stores_steps = filler->merge->stores_steps};
    if (!filler->wants_pack || filler->header.block_bytes == BLOCK_ALIGNMENT)
        return PACK_SAVES_LITTLE;
    if (!filler->builder)
        filler->builder = pack_builder_create();
    int outcome = filler->builder ? pack_builder_encode(filler->builder, &source) : -ENOMEM;
    return outcome == PACK_UNSOUND ? -EIO : outcome;
}

/* The header needs no sync of its own, because an incoming file counts only once all of it is durable. */
static enum walrus_code write_pack(struct filler *filler)
{
    struct output *output = &filler->packs;
    const struct block_header *header = pack_builder_header(filler->builder);
    enum walrus_code code = prepare_segment(filler->merge, output);
    if (code != WALRUS_OK)
        return code;
    int rc = pack_builder_write(filler->builder, output->file, output->segment.id, output->segment.size);
    if (rc == 0)
        rc = write_header(output, header);
    if (rc < 0)
        return written(filler->merge, output, rc);
    if (output->file->ops->write_back)
        output->file->ops->write_back(output->file, header->segment_offset, header->block_bytes);
    return add_block(filler->merge, output, header, header->block_bytes);
}

static enum walrus_code end_block(struct filler *filler, bool is_last)
{
    struct block_header *header = &filler->header;
    const struct merge_hole *hole = filler->hole;
    uint64_t used_bytes = filler->place;
    header->block_bytes = round_up(used_bytes + BLOCK_RESERVE_BYTES, BLOCK_ALIGNMENT);
    header->block_index = is_last && hole->last_index != UINT64_MAX ? hole->last_index : filler->next_index++;
    header->previous_index = filler->previous_index;
    filler->previous_index = header->block_index;
    filler->has_block = false;
    if (header->block_bytes > BLOCK_BYTES_MAX)
        return error_set(filler->merge->error, WALRUS_E_TOO_LARGE, 0, "the entries of '%s' do not fit their place",
                         hole->topic->name);
    enum walrus_code code = put(filler, NULL, header->block_bytes - used_bytes);
    if (code == WALRUS_OK)
        code = flush(filler);
    if (code != WALRUS_OK)
        return code;
    int rc = write_header(&filler->blocks, header);
    if (rc == 0)
        rc = encode_block(filler, used_bytes);
    if (rc < 0)
        return written(filler->merge, &filler->blocks, rc);
    return rc == PACK_READY ? write_pack(filler) : add_block(filler->merge, &filler->blocks, header, used_bytes);
}

/* ---- entries ---- */

static enum walrus_code donor_lacks(const struct filler *filler, const struct merge_block *block, uint64_t sequence)
{
    struct merge *merge = filler->merge;
    if (merge->source_code != WALRUS_OK)
        return merge->source_code;
    enum walrus_code code = error_set(merge->error, block ? WALRUS_E_DAMAGED : WALRUS_E_RANGE, 0,
                                      "entry %" PRIu64 " of '%s' is %s in the source", sequence,
                                      filler->hole->topic->name, block ? "damaged" : "missing");
    error_place(merge->error, block ? block->segment : WALRUS_NOWHERE, WALRUS_NOWHERE, sequence);
    return code;
}

static bool becomes_pack(const struct merge *merge, const struct merge_block *donated)
{
    return merge->compresses || (merge->may_pack && merge_block_is_pack(donated));
}

/* Leaves the lines that the walk has just passed in the header, and moves *body to them. False: the run is damaged. */
static bool clip_run(struct entry_walk *walk, uint64_t place, struct record_header *header, uint64_t *body)
{
    const uint8_t *payload = nullptr;
    if (block_scan_run(&walk->scan, place, header, &payload) <= 0)
        return false;
    const uint8_t *lines =
        line_run_clip(header, payload, walk->passed_from - walk->first_sequence, walk->sequence - walk->first_sequence);
    header->payload_crc = crc32c(0, lines, header->payload_bytes);
    *body += (uint64_t)(lines - payload);
    return true;
}

/* The entries are those that the walk has just passed. */
static enum walrus_code copy_entry(struct filler *filler, const struct merge_block *block, struct entry_walk *walk,
                                   struct record_header header, uint64_t place)
{
    uint64_t body = place + RECORD_HEADER_BYTES;
    if (header.more_entries > 0 && !clip_run(walk, place, &header, &body))
        return donor_lacks(filler, block, walk->passed_from);
    uint64_t sequence = walk->passed_from, offset = walk->first_offset + header.stream_offset;
    uint64_t left = (uint64_t)header.extension_words * 8 + header.payload_bytes;
    uint64_t padding = record_total_bytes(&header) - RECORD_HEADER_BYTES - left;
    uint8_t bytes[RECORD_HEADER_BYTES];
    uint32_t crc = 0;
    enum walrus_code code = WALRUS_OK;
    bool is_full = filler->place >= filler->target_bytes && filler->next_index < filler->hole->last_index;
    if (filler->has_block && (is_full || sequence != filler->next_sequence))
        code = end_block(filler, false);
    if (code == WALRUS_OK && !filler->has_block)
        code = begin_block(filler, block->framing, sequence, offset, header.time_ns);
    filler->wants_pack |= becomes_pack(filler->merge, block);
    header.index = (uint32_t)(sequence - filler->header.first_sequence);
    header.stream_offset = (uint32_t)(offset - filler->header.first_offset);
    header.flags &= (uint8_t) ~(RECORD_IN_BATCH | RECORD_IN_SHARED_BATCH);
    header.durable_lag = 0;
    (void)record_header_encode(&header, filler->seed, bytes);
    if (code == WALRUS_OK)
        code = put(filler, bytes, sizeof(bytes));
    for (uint64_t at = body, part = 0; code == WALRUS_OK && left > 0; at += part, left -= part) {
        const uint8_t *payload = NULL;
        part = min_u64(left, SCAN_WINDOW_BYTES);
        if (scan_window_look(walk->scan.window, walk->scan.file, block->segment_offset + at, part,
                             min_u64(walk->scan.bytes - at, SCAN_WINDOW_BYTES), &payload) < 0)
            return donor_lacks(filler, block, sequence);
        crc = crc32c(crc, payload, part);
        code = put(filler, payload, part);
    }
    filler->next_sequence = walk->sequence;
    if (code == WALRUS_OK && crc != header.payload_crc)
        return donor_lacks(filler, block, sequence);
    return code == WALRUS_OK ? put(filler, NULL, padding) : code;
}

/* ---- estimates ---- */

/* Where the entries of a donor's block end. */
static uint64_t end_of(const struct merge *merge, struct merge_blocks blocks, const struct merge_block *block)
{
    const struct merge_block *next = merge_next_block(blocks, block);
    const struct manifest_topic *topic = manifest_find_topic(&merge->donor, block->topic_id);
    if (next)
        return next->first_sequence;
    return topic ? topic->next_sequence : 0;
}

/* The fraction of a donor's block that belongs in the hole. */
static double share_of(const struct merge *merge, struct merge_blocks blocks, const struct merge_block *block,
                       const struct merge_hole *hole)
{
    uint64_t end = end_of(merge, blocks, block);
    uint64_t from = max_u64(block->first_sequence, hole->from);
    uint64_t until = min_u64(end, hole->until);
    return from < until ? (double)(until - from) / (double)(end - block->first_sequence) : 0;
}

/* The space that all entries of a donor's block take here. Nothing tells how far a plain one will shrink. */
static uint64_t needed_bytes(const struct merge *merge, const struct merge_block *block)
{
    return merge->may_pack ? block->length : merge_block_plain_bytes(block);
}

struct estimate {
    uint64_t disk_bytes;
    uint64_t target_bytes; /* the plain size of the new blocks; it is larger if the hole has few indexes */
    uint64_t working_bytes;
};

static struct estimate estimate_hole(const struct merge *merge, const struct merge_hole *hole)
{
    struct merge_blocks blocks = merge_blocks_of(&merge->donated, hole->topic->id);
    struct estimate estimate = {.disk_bytes = BLOCK_ALIGNMENT, .target_bytes = BLOCK_TARGET_BYTES};
    uint64_t plain_bytes = BLOCK_ALIGNMENT;
    uint64_t largest_bytes = 0; /* of the blocks to pack; a new block ends at most one entry after its target */
    for (struct merge_block *block = merge_next_block(blocks, NULL); block; block = merge_next_block(blocks, block)) {
        double share = share_of(merge, blocks, block, hole);
        estimate.disk_bytes += (uint64_t)(share * (double)needed_bytes(merge, block));
        plain_bytes += (uint64_t)(share * (double)merge_block_plain_bytes(block));
        if (share > 0 && becomes_pack(merge, block))
            largest_bytes = max_u64(largest_bytes, merge_block_plain_bytes(block));
    }
    if (hole->last_index != UINT64_MAX)
        estimate.target_bytes = max_u64(BLOCK_TARGET_BYTES, plain_bytes / (hole->last_index - hole->first_index + 1));
    if (largest_bytes > 0)
        estimate.working_bytes = min_u64(plain_bytes, estimate.target_bytes + largest_bytes);
    return estimate;
}

uint64_t merge_hole_bytes(const struct merge *merge)
{
    const struct merge_hole *holes = merge->holes.items;
    uint64_t bytes = 0;
    for (size_t i = 0; i < merge->holes.count; i++)
        bytes += estimate_hole(merge, &holes[i]).disk_bytes;
    return bytes;
}

uint64_t merge_working_bytes(const struct merge *merge)
{
    const struct merge_hole *holes = merge->holes.items;
    uint64_t bytes = 0;
    for (size_t i = 0; i < merge->holes.count; i++)
        bytes = max_u64(bytes, estimate_hole(merge, &holes[i]).working_bytes);
    return bytes;
}

static void count_progress(struct merge *merge, double bytes)
{
    merge->progress.done_bytes = min_u64(merge->progress.done_bytes + (uint64_t)bytes, merge->progress.total_bytes);
}

/* ---- holes ---- */

/*
 * The time of an empty block at the end of a topic. No later entry can be older than its block, so a block that the
 * donor began after the wanted state must not count.
 */
static uint64_t time_before(struct merge_blocks donated, const struct merge_hole *hole)
{
    uint64_t time_ns = max_u64(hole->time_ns, hole->topic->trimmed_ns);
    for (size_t i = 0; i < donated.count; i++) {
        if (donated.items[i].first_sequence < hole->until)
            time_ns = max_u64(time_ns, donated.items[i].created_ns);
    }
    return time_ns;
}

static enum walrus_code fill_hole(struct filler *filler, const struct merge_hole *hole)
{
    struct merge *merge = filler->merge;
    struct merge_blocks blocks = merge_blocks_of(&merge->donated, hole->topic->id);
    const struct merge_block *model = blocks.count > 0 ? &blocks.items[blocks.count - 1] : hole->model;
    uint64_t sequence = hole->from, offset = hole->from_offset;
    enum walrus_code code = WALRUS_OK;
    filler->hole = hole;
    filler->next_index = hole->first_index;
    filler->previous_index = hole->previous_index;
    filler->target_bytes = estimate_hole(merge, hole).target_bytes;
    for (struct merge_block *block = merge_next_block(blocks, NULL); block; block = merge_next_block(blocks, block)) {
        struct entry_walk walk;
        struct record_header header;
        uint64_t place = 0, until = min_u64(end_of(merge, blocks, block), hole->until);
        (void)gaps_pass(&hole->topic->gaps, &sequence, &offset);
        if (sequence >= until || block->first_sequence > sequence)
            continue;
        merge_walk(merge, NULL, block, hole->topic, sequence, until, &walk);
        while (code == WALRUS_OK && entry_walk_next(&walk, &header, &place) > 0)
            code = copy_entry(filler, block, &walk, header, place);
        if (code != WALRUS_OK || walk.sequence < until)
            return code != WALRUS_OK ? code : donor_lacks(filler, block, walk.sequence);
        count_progress(merge, share_of(merge, blocks, block, hole) * (double)needed_bytes(merge, block));
        sequence = until;
    }
    (void)gaps_pass(&hole->topic->gaps, &sequence, &offset);
    if (sequence < hole->until)
        return donor_lacks(filler, NULL, sequence);
    /* A topic that has lost all its blocks needs none, because the record of the repair says where it ends. */
    if (!model)
        return gaps_at(&hole->topic->gaps, hole->until) ? WALRUS_OK : donor_lacks(filler, NULL, sequence);
    if (!filler->has_block)
        code = begin_block(filler, model->framing, hole->until, offset, time_before(blocks, hole));
    return code == WALRUS_OK ? end_block(filler, true) : code;
}

enum walrus_code merge_fill(struct merge *merge)
{
    struct filler filler = {.merge = merge, .packs.holds_packs = true, .piece = malloc(PIECE_BYTES)};
    if (!filler.piece)
        return merge_no_memory(merge);
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < merge->holes.count; i++)
        code = fill_hole(&filler, (const struct merge_hole *)merge->holes.items + i);
    if (code == WALRUS_OK)
        code = end_segment(merge, &filler.blocks);
    if (code == WALRUS_OK)
        code = end_segment(merge, &filler.packs);
    close_output(&filler.blocks);
    close_output(&filler.packs);
    pack_builder_destroy(filler.builder);
    free(filler.piece);
    return code;
}
