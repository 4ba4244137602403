#include "format/manifest.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"

#define VERSION 1U
#define HEAD_BYTES 72U
#define SEGMENT_BYTES (16U + FILE_HEADER_BYTES)
#define RANGE_BYTES 40U
#define TOPIC_BYTES 16U
#define FILE_BYTES (MANIFEST_NAME_BYTES + 8U)
#define SEGMENT_SIZE_MAX ((uint64_t)1 << 42)

static const uint8_t magic[8] = {'w', 'a', 'l', 'r', 'u', 's', 'P', 'T'};

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* Segments and topics both begin with their id. */
static int by_id(const void *a, const void *b)
{
    return compare(*(const uint64_t *)a, *(const uint64_t *)b);
}

static int by_place(const void *a, const void *b)
{
    const struct manifest_range *x = a, *y = b;
    return x->segment != y->segment ? compare(x->segment, y->segment) : compare(x->offset, y->offset);
}

static void sort(void *items, size_t count, size_t size, int (*order)(const void *, const void *))
{
    if (count > 1)
        qsort(items, count, size, order);
}

static void put(uint8_t **at, uint64_t value)
{
    store_le64(*at, value);
    *at += 8;
}

static void put_bytes(uint8_t **at, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy(*at, bytes, size);
    *at += size;
}

static uint64_t get(const uint8_t **at)
{
    *at += 8;
    return load_le64(*at - 8);
}

uint8_t *manifest_encode(struct manifest *manifest, size_t *size)
{
    sort(manifest->segments, manifest->segment_count, sizeof(*manifest->segments), by_id);
    sort(manifest->ranges, manifest->range_count, sizeof(*manifest->ranges), by_place);
    sort(manifest->topics, manifest->topic_count, sizeof(*manifest->topics), by_id);
    *size = HEAD_BYTES + manifest->segment_count * SEGMENT_BYTES + manifest->range_count * RANGE_BYTES +
            manifest->topic_count * TOPIC_BYTES;
    for (size_t i = 0; i < manifest->file_count; i++)
        *size += FILE_BYTES + manifest->files[i].size;
    uint8_t *bytes = malloc(*size), *at = bytes;
    if (!bytes)
        return NULL;
    put_bytes(&at, magic, sizeof(magic));
    put(&at, VERSION);
    put(&at, manifest->log_id);
    put(&at, manifest->point_id);
    put(&at, manifest->next_id);
    put(&at, manifest->segment_count);
    put(&at, manifest->range_count);
    put(&at, manifest->topic_count);
    put(&at, manifest->file_count);
    for (size_t i = 0; i < manifest->segment_count; i++) {
        put(&at, manifest->segments[i].id);
        put(&at, manifest->segments[i].size);
        put_bytes(&at, manifest->segments[i].header, FILE_HEADER_BYTES);
    }
    for (size_t i = 0; i < manifest->range_count; i++) {
        const struct manifest_range *range = &manifest->ranges[i];
        put(&at, range->segment);
        put(&at, range->offset);
        put(&at, range->length);
        put(&at, range->block);
        put(&at, range->successor);
    }
    for (size_t i = 0; i < manifest->topic_count; i++) {
        put(&at, manifest->topics[i].id);
        put(&at, manifest->topics[i].next_sequence);
    }
    for (size_t i = 0; i < manifest->file_count; i++) {
        put_bytes(&at, manifest->files[i].name, MANIFEST_NAME_BYTES);
        put(&at, manifest->files[i].size);
        put_bytes(&at, manifest->files[i].bytes, manifest->files[i].size);
    }
    store_le32(bytes + 12, crc32c(0, bytes + 16, *size - 16));
    return bytes;
}

static bool decode_segments(const uint8_t **at, struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->segment_count; i++) {
        struct manifest_segment *segment = &manifest->segments[i];
        segment->id = get(at);
        segment->size = get(at);
        memcpy(segment->header, *at, FILE_HEADER_BYTES);
        *at += FILE_HEADER_BYTES;
        if (segment->size < FILE_HEADER_BYTES || segment->size > SEGMENT_SIZE_MAX ||
            (i > 0 && segment[-1].id >= segment->id))
            return false;
    }
    return true;
}

static bool decode_ranges(const uint8_t **at, struct manifest *manifest)
{
    uint64_t last_segment = 0, last_end = 0;
    for (size_t i = 0; i < manifest->range_count; i++) {
        struct manifest_range *range = &manifest->ranges[i];
        range->segment = get(at);
        range->offset = get(at);
        range->length = get(at);
        range->block = get(at);
        range->successor = get(at);
        const struct manifest_segment *segment = manifest_find_segment(manifest, range->segment);
        uint64_t earliest = i > 0 && range->segment == last_segment ? last_end : FILE_HEADER_BYTES;
        if (!segment || range->segment < last_segment || range->offset < earliest || range->offset > segment->size ||
            range->length > segment->size - range->offset)
            return false;
        last_segment = range->segment;
        last_end = range->offset + range->length;
    }
    return true;
}

static bool decode_files(const uint8_t *at, const uint8_t *end, struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->file_count; i++) {
        struct manifest_file *file = &manifest->files[i];
        if ((size_t)(end - at) < FILE_BYTES)
            return false;
        memcpy(file->name, at, MANIFEST_NAME_BYTES);
        at += MANIFEST_NAME_BYTES;
        file->size = get(&at);
        file->bytes = at;
        if (file->name[MANIFEST_NAME_BYTES - 1] != '\0' || file->size > (size_t)(end - at))
            return false;
        at += file->size;
    }
    return at == end;
}

int manifest_decode(const uint8_t *bytes, size_t size, struct manifest *manifest)
{
    *manifest = (struct manifest){0};
    if (size < HEAD_BYTES || memcmp(bytes, magic, sizeof(magic)) != 0 ||
        load_le32(bytes + 12) != crc32c(0, bytes + 16, size - 16))
        return -EBADMSG;
    if (load_le32(bytes + 8) != VERSION)
        return -ENOTSUP;
    const uint8_t *at = bytes + 16;
    manifest->log_id = get(&at);
    manifest->point_id = get(&at);
    manifest->next_id = get(&at);
    uint64_t segments = get(&at), ranges = get(&at), topics = get(&at), files = get(&at);
    if (segments > size || ranges > size || topics > size || files > MANIFEST_FILES_MAX ||
        segments * SEGMENT_BYTES + ranges * RANGE_BYTES + topics * TOPIC_BYTES > size - HEAD_BYTES)
        return -EBADMSG;
    manifest->segments = calloc(segments + 1, sizeof(*manifest->segments));
    manifest->ranges = calloc(ranges + 1, sizeof(*manifest->ranges));
    manifest->topics = calloc(topics + 1, sizeof(*manifest->topics));
    if (!manifest->segments || !manifest->ranges || !manifest->topics)
        return -ENOMEM;
    manifest->segment_count = segments;
    manifest->range_count = ranges;
    manifest->topic_count = topics;
    manifest->file_count = files;
    if (!decode_segments(&at, manifest) || !decode_ranges(&at, manifest))
        return -EBADMSG;
    for (size_t i = 0; i < topics; i++) {
        manifest->topics[i].id = get(&at);
        manifest->topics[i].next_sequence = get(&at);
    }
    return decode_files(at, bytes + size, manifest) ? 0 : -EBADMSG;
}

void manifest_free(struct manifest *manifest)
{
    free(manifest->segments);
    free(manifest->ranges);
    free(manifest->topics);
    *manifest = (struct manifest){0};
}

const struct manifest_segment *manifest_find_segment(const struct manifest *manifest, uint64_t id)
{
    if (manifest->segment_count == 0)
        return NULL;
    return bsearch(&id, manifest->segments, manifest->segment_count, sizeof(*manifest->segments), by_id);
}

const struct manifest_topic *manifest_find_topic(const struct manifest *manifest, uint64_t id)
{
    if (manifest->topic_count == 0)
        return NULL;
    return bsearch(&id, manifest->topics, manifest->topic_count, sizeof(*manifest->topics), by_id);
}

const struct manifest_range *manifest_ranges_of(const struct manifest *manifest, uint64_t segment, size_t *count)
{
    size_t low = LOWER_BOUND(i, manifest->range_count, manifest->ranges[i].segment < segment);
    size_t high = low;
    while (high < manifest->range_count && manifest->ranges[high].segment == segment)
        high++;
    *count = high - low;
    return *count > 0 ? &manifest->ranges[low] : NULL;
}

bool manifest_header_is_valid(const struct manifest_segment *segment, uint64_t log_id)
{
    struct file_header header;
    return file_header_decode(segment->header, FILE_SEGMENT, &header) == FILE_HEADER_OK && header.log_id == log_id &&
           header.file_id == segment->id;
}

void manifest_make_header(struct manifest_segment *segment, uint64_t log_id, bool holds_packs, uint64_t now_ns)
{
    const struct file_header header = {.kind = FILE_SEGMENT,
                                       .compatible = FORMAT_COMPATIBLE,
                                       .incompatible = FORMAT_INCOMPATIBLE | (holds_packs ? FORMAT_PACKS : 0),
                                       .log_id = log_id,
                                       .file_id = segment->id,
                                       .created_ns = now_ns};
    file_header_encode(&header, segment->header);
}
