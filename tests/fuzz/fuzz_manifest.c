/*
 * fuzz_manifest.c - the manifest of a point, which a cluster node gets from a peer. The input is a manifest whose
 * checksum is corrected first. Whatever decodes must stay inside its bounds and encode to the same bytes.
 */
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/manifest.h"
#include "fuzz.h"

static void check_ranges(const struct manifest *manifest)
{
    size_t total = 0;
    for (size_t i = 0; i < manifest->segment_count; i++) {
        const struct manifest_segment *segment = &manifest->segments[i];
        size_t count;
        const struct manifest_range *ranges = manifest_ranges_of(manifest, segment->id, &count);
        uint64_t end = FILE_HEADER_BYTES;
        MUST(manifest_find_segment(manifest, segment->id) == segment);
        for (size_t r = 0; r < count; r++) {
            MUST(ranges[r].offset >= end && ranges[r].length <= segment->size);
            end = ranges[r].offset + ranges[r].length;
            MUST(end >= ranges[r].offset && end <= segment->size);
        }
        total += count;
    }
    MUST(total == manifest->range_count);
}

static bool has_sorted_topics(const struct manifest *manifest)
{
    for (size_t i = 1; i < manifest->topic_count; i++) {
        if (manifest->topics[i - 1].id >= manifest->topics[i].id)
            return false;
    }
    return true;
}

static bool has_empty_range(const struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->range_count; i++) {
        if (manifest->ranges[i].length == 0)
            return true;
    }
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 16)
        return 0;
    struct manifest manifest;
    uint8_t *bytes = malloc(size);
    MUST(bytes);
    memcpy(bytes, data, size);
    store_le32(bytes + 12, crc32c(0, bytes + 16, size - 16));
    if (manifest_decode(bytes, size, &manifest) == 0) {
        check_ranges(&manifest);
        /* Encoding sorts, so only a manifest in strict order keeps its bytes. */
        bool ordered = has_sorted_topics(&manifest) && !has_empty_range(&manifest);
        size_t again_size;
        uint8_t *again = manifest_encode(&manifest, &again_size);
        MUST(again && again_size == size && (!ordered || memcmp(again, bytes, size) == 0));
        free(again);
    }
    manifest_free(&manifest);
    free(bytes);
    return 0;
}
