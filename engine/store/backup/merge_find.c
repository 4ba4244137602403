/* merge_find.c - the inputs of a merge: the wanted topics, and the blocks that the directory and the donor have. */
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_compress.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/block_header.h"
#include "format/cursor_slot.h"
#include "format/pack_index.h"
#include "store/backup/merge_state.h"
#include "store/files/segment_set.h"

#define HEADERS_AHEAD_BYTES ((size_t)64 << 10)

void *array_add(struct array *array, size_t item_bytes)
{
    if (!array_reserve(&array->items, &array->capacity, array->count + 1, item_bytes))
        return NULL;
    return memset((uint8_t *)array->items + array->count++ * item_bytes, 0, item_bytes);
}

enum walrus_code merge_no_memory(struct merge *merge)
{
    return error_system(merge->error, -ENOMEM, "merge a point");
}

enum walrus_code merge_report(struct merge *merge)
{
    const struct walrus_copy *copy = &merge->request->copy;
    return copy->progress ? copy->progress(copy->context, &merge->progress, merge->error) : WALRUS_OK;
}

/* ---- the wanted state ---- */

static struct merge_topic *find_topic(const struct merge *merge, uint64_t id)
{
    const struct manifest_topic *found = manifest_find_topic(&merge->wanted, id);
    return found ? &merge->topics[found - merge->wanted.topics] : NULL;
}

static bool read_catalog(struct merge *merge, const struct manifest_file *file)
{
    struct catalog_record record;
    struct file_header header;
    merge->may_pack = file->size >= FILE_HEADER_BYTES &&
                      file_header_decode(file->bytes, FILE_CATALOG, &header) == FILE_HEADER_OK &&
                      (header.incompatible & FORMAT_PACKS) != 0;
    merge->stores_steps = merge->may_pack && (header.incompatible & FORMAT_LOGGED_TIMES) != 0;
    for (uint64_t at = FILE_HEADER_BYTES; at < file->size;) {
        size_t size = catalog_record_decode(file->bytes + at, file->size - at, merge->wanted.log_id, &record);
        struct merge_topic *topic = size > 0 ? find_topic(merge, record.node_id) : NULL;
        at += max_u64(size, 8);
        if (size > 0 && record.type == CATALOG_LOG_CHANGED && record.compression != 0)
            merge->compresses = merge->may_pack && record.compression == WALRUS_COMPRESSION_ON;
        if (topic && record.type == CATALOG_ENTRIES_GONE && !gaps_add(&topic->gaps, &record.gap))
            return false;
        if (topic && (record.type == CATALOG_TOPIC_CREATED || record.type == CATALOG_TOPIC_RESTORED)) {
            free(topic->name);
            topic->name = strdup(record.name);
            if (!topic->name)
                return false;
        }
    }
    return true;
}

static void read_heads(struct merge *merge, const struct manifest_file *file)
{
    for (uint64_t slot = 0; cursor_slot_place(slot + 1) <= file->size; slot++) {
        struct cursor_slot content;
        cursor_slot_decode(file->bytes + cursor_slot_place(slot), merge->wanted.log_id, slot, &content);
        const struct cursor_record *head = &content.record;
        bool counts = content.state != CURSOR_SLOT_BLANK && content.state != CURSOR_SLOT_DAMAGED;
        struct merge_topic *topic =
            counts && head->group_id == CURSOR_GROUP_RETAINED ? find_topic(merge, head->topic_id) : NULL;
        if (topic && head->sequence > topic->first_sequence) {
            topic->first_sequence = head->sequence;
            topic->first_offset = head->offset;
            topic->trimmed_ns = head->trimmed_ns;
        }
    }
}

enum walrus_code merge_find_topics(struct merge *merge)
{
    const struct manifest *wanted = &merge->wanted;
    merge->topics = calloc(wanted->topic_count + 1, sizeof(*merge->topics));
    if (!merge->topics)
        return merge_no_memory(merge);
    for (size_t i = 0; i < wanted->topic_count; i++)
        merge->topics[i] =
            (struct merge_topic){.id = wanted->topics[i].id, .next_sequence = wanted->topics[i].next_sequence};
    for (size_t i = 0; i < wanted->file_count; i++) {
        if (strcmp(wanted->files[i].name, "cursors") == 0)
            read_heads(merge, &wanted->files[i]);
        if (strcmp(wanted->files[i].name, "catalog") == 0 && !read_catalog(merge, &wanted->files[i]))
            return merge_no_memory(merge);
    }
    for (size_t i = 0; i < wanted->topic_count; i++) {
        if (!merge->topics[i].name || merge->topics[i].first_sequence > merge->topics[i].next_sequence)
            return error_set(merge->error, WALRUS_E_DAMAGED, 0, "the catalog or the cursors of the point are damaged");
    }
    return WALRUS_OK;
}

/* ---- blocks ---- */

static int by_topic_and_index(const void *a, const void *b)
{
    const struct merge_block *x = a, *y = b;
    if (x->topic_id != y->topic_id)
        return x->topic_id < y->topic_id ? -1 : 1;
    if (x->index != y->index)
        return x->index < y->index ? -1 : 1;
    if (x->seed != y->seed)
        return x->seed < y->seed ? -1 : 1;
    return (x->pack.entry_count > y->pack.entry_count) - (x->pack.entry_count < y->pack.entry_count);
}

static void put_in_order(struct array *blocks)
{
    struct merge_block *all = blocks->items;
    uint64_t lowest = UINT64_MAX; /* first sequence of the topic's later blocks */
    if (blocks->count > 0)
        qsort(all, blocks->count, sizeof(*all), by_topic_and_index);
    for (size_t i = blocks->count; i-- > 0;) {
        if (i + 1 == blocks->count || all[i + 1].topic_id != all[i].topic_id)
            lowest = UINT64_MAX;
        all[i].superseded = all[i].first_sequence >= lowest;
        lowest = min_u64(lowest, all[i].first_sequence);
    }
}

struct merge_blocks merge_blocks_of(const struct array *blocks, uint64_t topic_id)
{
    struct merge_block *all = blocks->items;
    size_t low = LOWER_BOUND(i, blocks->count, all[i].topic_id < topic_id);
    size_t high = low;
    while (high < blocks->count && all[high].topic_id == topic_id)
        high++;
    return (struct merge_blocks){high > low ? all + low : NULL, high - low};
}

struct merge_block *merge_next_block(struct merge_blocks blocks, const struct merge_block *block)
{
    for (size_t i = block ? (size_t)(block - blocks.items) + 1 : 0; i < blocks.count; i++) {
        if (!blocks.items[i].superseded)
            return &blocks.items[i];
    }
    return NULL;
}

/* Adds the block that begins here, if its header is valid. `*bytes` is its size then. Returns 1, 0 or a negated errno.
 */
static int take_block(struct merge *merge, struct array *blocks, struct io_file *file,
                      const struct manifest_range *place, uint64_t *bytes)
{
    struct block_header header;
    const uint8_t *seen = NULL;
    int rc = scan_window_look(&merge->window, file, place->offset, BLOCK_HEADER_MAX, BLOCK_HEADER_MAX, &seen);
    if (rc < 0)
        return rc;
    bool is_known = block_header_decode(seen, BLOCK_HEADER_MAX, &header);
    if (!is_known || header.log_id != merge->wanted.log_id || header.segment_id != place->segment ||
        header.segment_offset != place->offset)
        return rc;
    struct merge_block *block = array_add(blocks, sizeof(*block));
    if (!block)
        return -ENOMEM;
    *block = (struct merge_block){.topic_id = header.topic_id,
                                  .index = header.block_index,
                                  .previous_index = header.previous_index,
                                  .first_sequence = header.first_sequence,
                                  .first_offset = header.first_offset,
                                  .durable_sequence = header.durable_sequence,
                                  .created_ns = header.created_ns,
                                  .segment = place->segment,
                                  .segment_offset = place->offset,
                                  .bytes = header.block_bytes,
                                  .length = min_u64(header.block_bytes, place->length),
                                  .pack = header.pack,
                                  .first_place = block_header_bytes(header.name_bytes),
                                  .seed = record_seed(header.salt),
                                  .framing = header.framing};
    *bytes = header.block_bytes;
    return 1;
}

/* ---- the directory ---- */

struct io_file *merge_own_file(struct merge *merge, uint64_t segment)
{
    char name[SEGMENT_NAME_BYTES];
    if (merge->own_file && merge->own_segment == segment)
        return merge->own_file;
    if (merge->own_file)
        merge->own_file->ops->close(merge->own_file);
    merge->own_file = NULL;
    merge->own_segment = segment;
    scan_window_forget(&merge->window);
    segment_name(segment, name);
    return merge->io->ops->open(merge->io, name, 0, &merge->own_file) == 0 ? merge->own_file : NULL;
}

struct listing {
    struct array ids;
    bool failed;
};

static void note_segment(const char *name, void *context)
{
    struct listing *listing = context;
    uint64_t id = 0;
    if (!segment_name_parse(name, &id))
        return;
    uint64_t *added = array_add(&listing->ids, sizeof(id));
    listing->failed |= !added;
    if (added)
        *added = id;
}

/* Returns 0 or -ENOMEM. */
static int search_blocks(struct merge *merge, struct io_file *file, uint64_t segment, uint64_t size)
{
    for (uint64_t at = SEGMENT_FIRST_BLOCK, step = 0, data = 0; at < size; at += step) {
        const struct manifest_range place = {.segment = segment, .offset = at, .length = size - at};
        int rc = take_block(merge, &merge->own, file, &place, &step);
        if (rc == -ENOMEM)
            return rc;
        if (rc <= 0 && file->ops->next_data(file, at + BLOCK_ALIGNMENT, &data) < 0)
            break;
        if (rc <= 0)
            step = data / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT - at;
    }
    return 0;
}

/* What cannot be synced or read is left out, and so comes from the donor. */
static enum walrus_code find_in_segment(struct merge *merge, uint64_t segment)
{
    const struct walrus_merge *request = merge->request;
    struct io_file *file = merge_own_file(merge, segment);
    size_t earlier_count = merge->own.count;
    uint64_t size = 0;
    if (!file || file->ops->sync(file) < 0 || file->ops->size(file, &size) < 0)
        return WALRUS_OK;
    if (request->distrusts && request->distrusts(request->copy.context, segment))
        (void)file->ops->drop_cache(file, 0, 0);
    int rc = search_blocks(merge, file, segment, size);
    if (rc < 0)
        return merge_no_memory(merge);
    /* An open log goes on packing, and may have written a header since the first sync. */
    if (merge->may_pack && file->ops->sync(file) < 0)
        merge->own.count = earlier_count;
    return merge_report(merge);
}

enum walrus_code merge_find_own(struct merge *merge)
{
    struct listing listing = {0};
    int rc = merge->io->ops->list(merge->io, note_segment, &listing);
    enum walrus_code code = rc < 0 ? error_system(merge->error, rc, "list the log's directory") : WALRUS_OK;
    if (listing.failed)
        code = merge_no_memory(merge);
    merge->next_segment = 1;
    for (size_t i = 0; code == WALRUS_OK && i < listing.ids.count; i++) {
        uint64_t id = ((const uint64_t *)listing.ids.items)[i];
        merge->next_segment = max_u64(merge->next_segment, id + 1);
        code = find_in_segment(merge, id);
    }
    free(listing.ids.items);
    put_in_order(&merge->own);
    return code;
}

/* ---- the donor ---- */

static ssize_t read_donor(struct io_file *base, void *buffer, size_t size, uint64_t offset)
{
    struct donor_file *file = (struct donor_file *)base;
    struct merge *merge = file->merge;
    const struct walrus_point_source *source = &merge->request->copy.source;
    if (merge->source_code != WALRUS_OK) /* a view tries the trailer after a failure, and must not hide it */
        return -EIO;
    size = offset < file->size ? min_u64(min_u64(size, SCAN_WINDOW_BYTES), file->size - offset) : 0;
    if (size > 0)
        merge->source_code = source->read(source->context, file->segment, offset, buffer, size, merge->error);
    merge->progress.copied_bytes += size;
    return merge->source_code == WALRUS_OK ? (ssize_t)size : -EIO;
}

/* The source does not tell where its holes are. */
static int next_donor_data(struct io_file *base, uint64_t offset, uint64_t *data)
{
    *data = offset;
    return offset < ((struct donor_file *)base)->size ? 0 : -ENXIO;
}

static struct io_file *donor_file(struct merge *merge, uint64_t segment)
{
    static const struct io_ops ops = {.read = read_donor, .next_data = next_donor_data};
    size_t count = 0;
    if (merge->donor_file.merge && merge->donor_file.segment == segment)
        return &merge->donor_file.file;
    const struct manifest_range *ranges = manifest_ranges_of(&merge->donor, segment, &count);
    scan_window_forget(&merge->window);
    merge->donor_file =
        (struct donor_file){.file.ops = &ops,
                            .merge = merge,
                            .segment = segment,
                            .size = count > 0 ? ranges[count - 1].offset + ranges[count - 1].length : 0};
    return &merge->donor_file.file;
}

enum walrus_code merge_find_donated(struct merge *merge)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t bytes = 0;
    merge->window.ahead_max = HEADERS_AHEAD_BYTES;
    for (size_t i = 0; code == WALRUS_OK && i < merge->donor.range_count; i++) {
        const struct manifest_range *range = &merge->donor.ranges[i];
        int rc = take_block(merge, &merge->donated, donor_file(merge, range->segment), range, &bytes);
        if (rc == -ENOMEM)
            code = merge_no_memory(merge);
        else if (rc < 0)
            code = merge->source_code;
        else
            code = merge_report(merge);
    }
    merge->window.ahead_max = 0;
    put_in_order(&merge->donated);
    return code;
}

static struct io_file *open_pack(struct merge *merge, struct io_file *file, const struct merge_block *block)
{
    const struct pack_place place = {.file = file,
                                     .log_id = merge->wanted.log_id,
                                     .segment_id = block->segment,
                                     .segment_offset = block->segment_offset,
                                     .disk_bytes = block->bytes,
                                     .plain_bytes = block->pack.plain_bytes,
                                     .seed = block->seed};
    scan_window_forget(&merge->window);
    return pack_reader_open(&merge->pack, &place);
}

void merge_walk(struct merge *merge, struct io_file *file, const struct merge_block *block,
                const struct merge_topic *topic, uint64_t from, uint64_t until, struct entry_walk *walk)
{
    *walk = (struct entry_walk){.gaps = &topic->gaps,
                                .first_sequence = block->first_sequence,
                                .first_offset = block->first_offset,
                                .from = from,
                                .until = until};
    if (!file)
        file = donor_file(merge, block->segment);
    if (merge_block_is_pack(block))
        file = open_pack(merge, file, block);
    block_scan_init(&walk->scan, file, block->segment_offset, merge_block_plain_bytes(block), block->seed,
                    &merge->window);
    walk->scan.delimiter_bytes = block->framing != WALRUS_FRAMING_WRITE;
    entry_walk_begin(walk, block->first_place);
}

enum walrus_code merge_add_range(struct merge *merge, const struct merge_block *block)
{
    struct manifest_range *range = array_add(&merge->ranges, sizeof(*range));
    if (!range)
        return merge_no_memory(merge);
    *range = (struct manifest_range){.segment = block->segment,
                                     .offset = block->segment_offset,
                                     .length = block->length,
                                     .block = manifest_block_identity(block->created_ns, block->seed)};
    if (merge_block_is_pack(block))
        range->block = manifest_pack_identity(block->created_ns, block->seed, block->bytes);
    return WALRUS_OK;
}
