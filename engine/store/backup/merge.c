#include "store/backup/merge.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "store/backup/merge_state.h"
#include "store/files/must.h"
#include "store/files/rollback.h"

/* For the small files and their copies. */
#define SPARE_BYTES ((uint64_t)1 << 20)

/* ---- the plan ---- */

/* How far the kept blocks of one topic reach. */
struct plan {
    struct merge_hole hole; /* after them */
    struct merge_block *last;
    bool needs_proof; /* a batch at the end counts only if a later block says that it was durable */
};

static enum walrus_code add_hole(struct merge *merge, struct plan *plan, uint64_t until, uint64_t last_index)
{
    struct merge_hole *hole = array_add(&merge->holes, sizeof(*hole));
    if (!hole)
        return merge_no_memory(merge);
    *hole = plan->hole;
    hole->until = until;
    hole->last_index = last_index;
    hole->previous_index = plan->last ? plan->last->index : hole->first_index;
    return WALRUS_OK;
}

/* Whether new blocks can be numbered so that `block` follows them. A gap would need a block of its own. */
static bool can_precede(const struct plan *plan, const struct merge_block *block)
{
    return block->first_sequence > plan->hole.from && block->previous_index != block->index &&
           block->previous_index >= plan->hole.first_index && plan->hole.topic->gaps.count == 0;
}

/* A pack cannot be cut, so it is kept only if all of it is good. */
static bool read_pack(struct io_file *file, const struct merge_block *block, bool linked, struct entry_walk *walk)
{
    struct block_header header;
    if (!pack_read_header(file, block->segment_offset, &header))
        return false;
    enum pack_state state = pack_check(file, block->segment_offset, &header);
    return state != PACK_FLAWED && (entry_walk_verify(walk) || (state == PACK_INTACT && !linked));
}

/* Reads the block up to the sequence at which `walk` stands. Returns whether it can be kept as far as the walk gets. */
static bool read_block(struct merge *merge, const struct merge_topic *topic, struct merge_block *block, bool linked,
                       struct entry_walk *walk)
{
    struct io_file *file = merge_own_file(merge, block->segment);
    if (!file)
        return false;
    merge_walk(merge, file, block, topic, topic->first_sequence, walk->sequence, walk);
    if (merge_block_is_pack(block))
        return read_pack(file, block, linked, walk);
    return entry_walk_verify(walk) || !linked;
}

/* Whether the block must be read even if the next one says that it has all entries below `end`. */
static bool is_doubtful(const struct merge *merge, const struct merge_block *block, uint64_t end)
{
    const struct walrus_merge *request = merge->request;
    if (merge_block_is_pack(block) && block->first_sequence + block->pack.entry_count < end)
        return true;
    /* A twin that has given way to its pack may be partly freed. */
    return block->superseded || block->length < block->bytes ||
           (request->distrusts && request->distrusts(request->copy.context, block->segment));
}

/*
 * A block with a successor is kept whole or replaced, because its index is the only one for its entries. Any other
 * block is read to find its end, and is kept that far.
 */
static enum walrus_code consider(struct merge *merge, struct plan *plan, struct merge_block *block,
                                 const struct merge_block *next)
{
    const struct merge_topic *topic = plan->hole.topic;
    bool has_next = next && next->first_sequence < topic->next_sequence;
    bool linked = has_next && next->previous_index == block->index;
    bool follows =
        block->first_sequence <= plan->hole.from && (!plan->last || block->previous_index == plan->last->index);
    uint64_t start = max_u64(plan->hole.from, block->first_sequence);
    struct entry_walk walk = {.sequence = has_next ? next->first_sequence : topic->next_sequence};
    if (walk.sequence <= start || (!follows && !can_precede(plan, block)))
        return WALRUS_OK;
    /* A topic never ends before the end of a pack. */
    if (merge_block_is_pack(block) &&
        (!merge->may_pack || block->first_sequence + block->pack.entry_count > walk.sequence))
        return WALRUS_OK;
    if (!linked || is_doubtful(merge, block, walk.sequence)) {
        bool is_good = read_block(merge, topic, block, linked, &walk);
        enum walrus_code code = merge_report(merge);
        if (code != WALRUS_OK || !is_good || walk.sequence <= start)
            return code;
        if (!merge_block_is_pack(block))
            block->length = walk.place;
    }
    enum walrus_code code = follows ? WALRUS_OK : add_hole(merge, plan, block->first_sequence, block->previous_index);
    block->kept = true;
    plan->last = block;
    plan->needs_proof = walk.in_batch || walk.has_shared || block->durable_sequence < block->first_sequence;
    plan->hole.from = walk.sequence;
    plan->hole.from_offset = linked ? next->first_offset : walk.offset;
    plan->hole.time_ns = max_u64(walk.time_ns, block->created_ns); /* a gap may cover all its entries */
    plan->hole.first_index = block->index + 1;
    return code == WALRUS_OK ? merge_add_range(merge, block) : code;
}

/* Keeps at most one of the block and its twins, which stand before it. */
static enum walrus_code consider_twins(struct merge *merge, struct plan *plan, struct merge_blocks blocks,
                                       const struct merge_block *block, const struct merge_block *next)
{
    for (size_t i = (size_t)(block - blocks.items) + 1; i-- > 0;) {
        struct merge_block *twin = &blocks.items[i];
        if (twin->index != block->index || twin->seed != block->seed)
            break;
        enum walrus_code code = consider(merge, plan, twin, next);
        if (code != WALRUS_OK || twin->kept)
            return code;
    }
    return WALRUS_OK;
}

static enum walrus_code plan_topic(struct merge *merge, const struct merge_topic *topic)
{
    struct merge_blocks blocks = merge_blocks_of(&merge->own, topic->id);
    struct plan plan = {.hole = {.topic = topic, .from = topic->first_sequence, .from_offset = topic->first_offset}};
    enum walrus_code code = WALRUS_OK;
    struct merge_block *block = merge->request->keeps_nothing ? NULL : merge_next_block(blocks, NULL);
    while (code == WALRUS_OK && block) {
        struct merge_block *next = merge_next_block(blocks, block);
        code = consider_twins(merge, &plan, blocks, block, next);
        plan.hole.model = block;
        block = next;
    }
    bool is_complete = plan.hole.from >= topic->next_sequence && (plan.last ? !plan.needs_proof : plan.hole.from == 0);
    return code != WALRUS_OK || is_complete ? code : add_hole(merge, &plan, topic->next_sequence, UINT64_MAX);
}

static bool needs_donor(const struct merge *merge)
{
    const struct merge_hole *holes = merge->holes.items;
    for (size_t i = 0; i < merge->holes.count; i++) {
        if (holes[i].from < holes[i].until || !holes[i].model)
            return true;
    }
    return false;
}

/* ---- space ---- */

/* If the new blocks fit only in the place of blocks that are not kept, those go first. */
static enum walrus_code make_room(struct merge *merge)
{
    const struct walrus_merge *request = merge->request;
    const struct merge_block *own = merge->own.items;
    uint64_t needed =
        merge->progress.total_bytes + merge_working_bytes(merge) + 3 * request->state.length + SPARE_BYTES;
    uint64_t free_bytes = 0, unwanted = 0;
    if (merge->io->ops->free_bytes(merge->io, &free_bytes) < 0 || needed <= free_bytes)
        return WALRUS_OK;
    for (size_t i = 0; i < merge->own.count; i++)
        unwanted += own[i].kept ? 0 : own[i].length;
    /*
     * Freeing blocks destroys the directory's present state. So it happens only if the copy then fits, and only after
     * the caller has given that state up.
     */
    if (needed > free_bytes + unwanted || !request->gives_up || !request->gives_up(request->copy.context))
        return error_set(merge->error, WALRUS_E_NO_SPACE, ENOSPC,
                         "the copy needs %" PRIu64 " bytes, but only %" PRIu64 " are free", needed, free_bytes);
    for (size_t i = 0; i < merge->own.count; i++) {
        struct io_file *file = own[i].kept ? NULL : merge_own_file(merge, own[i].segment);
        if (!file)
            continue;
        MUST(own[i].segment_offset >= SEGMENT_FIRST_BLOCK && own[i].length <= own[i].bytes);
        (void)file->ops->punch(file, own[i].segment_offset, own[i].length);
    }
    return WALRUS_OK;
}

/* ---- the result ---- */

static int by_place(const void *a, const void *b)
{
    const struct merge_block *x = a, *y = b;
    if (x->segment != y->segment)
        return x->segment < y->segment ? -1 : 1;
    return (x->segment_offset > y->segment_offset) - (x->segment_offset < y->segment_offset);
}

/* `block` is a kept block of the segment. Packs and plain blocks never share a file. */
static void read_segment_header(struct merge *merge, const struct merge_block *block, struct manifest_segment *segment)
{
    struct io_file *file = merge_own_file(merge, segment->id);
    if (file)
        (void)io_read_padded(file, segment->header, FILE_HEADER_BYTES, 0);
    if (!manifest_header_is_valid(segment, merge->wanted.log_id))
        manifest_make_header(segment, merge->wanted.log_id, merge_block_is_pack(block), clock_realtime_ns());
}

/* Reorders the directory's blocks, so this comes after the holes are filled. */
static enum walrus_code add_kept_segments(struct merge *merge)
{
    struct merge_block *own = merge->own.items;
    struct manifest_segment *segment = NULL;
    if (merge->own.count > 0)
        qsort(own, merge->own.count, sizeof(*own), by_place);
    for (size_t i = 0; i < merge->own.count; i++) {
        if (!own[i].kept)
            continue;
        if (!segment || segment->id != own[i].segment) {
            segment = array_add(&merge->segments, sizeof(*segment));
            if (!segment)
                return merge_no_memory(merge);
            segment->id = own[i].segment;
            read_segment_header(merge, &own[i], segment);
        }
        segment->size = own[i].segment_offset + own[i].bytes;
    }
    return WALRUS_OK;
}

/* Returns whether the result needs the record in another form, which is never longer. */
static bool adapt_record(struct catalog_record *record)
{
    if (record->type == CATALOG_SEGMENT_CREATED) {
        record->type = CATALOG_SEGMENT_REMOVED;
        return true;
    }
    return false;
}

/*
 * The wanted catalog's segment files count as removed, and ours as created. All other bytes before the end of its last
 * record are copied, so that the open still finds any damage.
 */
static uint8_t *adapt_catalog(const struct merge *merge, struct manifest_file *file)
{
    const struct manifest_segment *segments = merge->segments.items;
    struct catalog_record record;
    uint8_t encoded[CATALOG_RECORD_MAX];
    uint64_t log_id = merge->wanted.log_id;
    uint64_t number = 0;
    uint64_t written = min_u64(FILE_HEADER_BYTES, file->size);
    uint64_t end = written; /* of the last record in `bytes` */
    size_t record_size =
        catalog_record_encode(&(struct catalog_record){.type = CATALOG_SEGMENT_CREATED}, log_id, encoded);
    uint8_t *bytes = malloc(file->size + merge->segments.count * record_size + 1);
    if (!bytes)
        return NULL;
    memcpy(bytes, file->bytes, written);
    for (uint64_t at = written; at < file->size;) {
        const uint8_t *piece = file->bytes + at;
        size_t valid_bytes = catalog_record_decode(piece, file->size - at, log_id, &record);
        size_t size = valid_bytes > 0 ? valid_bytes : min_u64(8, file->size - at);
        at += size;
        if (valid_bytes > 0 && adapt_record(&record)) {
            size = min_u64(size, catalog_record_encode(&record, log_id, encoded));
            piece = encoded;
        }
        memcpy(bytes + written, piece, size);
        written += size;
        if (valid_bytes > 0) {
            end = written;
            number = record.number;
        }
    }
    for (size_t i = 0; i < merge->segments.count; i++, end += record_size) {
        record =
            (struct catalog_record){.type = CATALOG_SEGMENT_CREATED, .number = ++number, .node_id = segments[i].id};
        memcpy(bytes + end, encoded, catalog_record_encode(&record, log_id, encoded));
    }
    file->bytes = bytes;
    file->size = end;
    return bytes;
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct manifest_segment *)a)->id, y = ((const struct manifest_segment *)b)->id;
    return (x > y) - (x < y);
}

static enum walrus_code encode(struct merge *merge, void **manifest, size_t *size)
{
    struct manifest result = merge->wanted;
    uint8_t *catalog = NULL;
    result.point_id = merge->point_id;
    result.segments = merge->segments.items;
    result.segment_count = merge->segments.count;
    result.ranges = merge->ranges.items;
    result.range_count = merge->ranges.count;
    if (result.segment_count > 0)
        qsort(result.segments, result.segment_count, sizeof(*result.segments), by_id);
    for (size_t i = 0; !catalog && i < result.file_count; i++) {
        if (strcmp(result.files[i].name, "catalog") == 0)
            catalog = adapt_catalog(merge, &result.files[i]);
    }
    *manifest = catalog ? manifest_encode(&result, size) : NULL;
    free(catalog);
    return *manifest ? WALRUS_OK : merge_no_memory(merge);
}

static enum walrus_code run(struct merge *merge, void **manifest, size_t *size)
{
    const struct walrus_merge *request = merge->request;
    enum walrus_code code = rollback_decode(request->state, &merge->wanted, merge->error);
    if (code == WALRUS_OK && request->copy.manifest.length > 0)
        code = rollback_decode(request->copy.manifest, &merge->donor, merge->error);
    if (code == WALRUS_OK)
        code = merge_find_topics(merge);
    if (code == WALRUS_OK)
        code = merge_find_own(merge);
    for (size_t i = 0; code == WALRUS_OK && i < merge->wanted.topic_count; i++)
        code = plan_topic(merge, &merge->topics[i]);
    if (code == WALRUS_OK && needs_donor(merge))
        code = merge_find_donated(merge);
    if (code != WALRUS_OK)
        return code;
    merge->progress.total_bytes = merge_hole_bytes(merge);
    code = make_room(merge);
    if (code == WALRUS_OK)
        code = merge_fill(merge);
    if (code == WALRUS_OK)
        code = add_kept_segments(merge);
    int rc = code == WALRUS_OK ? merge->io->ops->sync_directory(merge->io) : 0;
    if (rc < 0)
        code = error_system(merge->error, rc, "sync the directory");
    merge->progress.done_bytes = merge->progress.total_bytes;
    merge->progress.complete = true;
    if (code == WALRUS_OK)
        code = merge_report(merge);
    return code == WALRUS_OK ? encode(merge, manifest, size) : code;
}

enum walrus_code merge_point(struct io *io, const struct walrus_merge *request, void **manifest, size_t *size,
                             struct walrus_error *error)
{
    struct merge merge = {.request = request, .error = error, .io = io, .point_id = random_id()};
    (void)rollback_remove_incoming(io, 0);
    enum walrus_code code = run(&merge, manifest, size);
    if (code != WALRUS_OK)
        (void)rollback_remove_incoming(io, 0);
    if (merge.own_file)
        merge.own_file->ops->close(merge.own_file);
    for (size_t i = 0; merge.topics && i < merge.wanted.topic_count; i++) {
        gaps_free(&merge.topics[i].gaps);
        free(merge.topics[i].name);
    }
    free(merge.topics);
    free(merge.own.items);
    free(merge.donated.items);
    free(merge.holes.items);
    free(merge.segments.items);
    free(merge.ranges.items);
    free(merge.window.bytes);
    pack_reader_close(&merge.pack);
    manifest_free(&merge.donor);
    manifest_free(&merge.wanted);
    return code;
}
