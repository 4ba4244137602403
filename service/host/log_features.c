#include "service/host/log_features.h"

#include <endian.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include "service/base/wire.h"

/* See docs/internals/format.md. */
#define FEATURES_OFFSET 16
#define FEATURE_METADATA 0x8U
#define FEATURE_PARTITIONS 0x10U
#define FEATURE_PACKS 0x20U
#define LOCKED_OUT "; versions before 0.2.2 cannot open it"

/* See docs/internals/format-point.md. */
#define POINT_COUNTS_OFFSET 40U
#define POINT_FILE_NAME_BYTES 24U
#define POINT_LISTS 3U /* before that of the files */

uint32_t log_features_read(int directory_fd, const char *path)
{
    uint32_t features = 0;
    int fd = openat(directory_fd, path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return 0;
    ssize_t got = pread(fd, &features, sizeof features, FEATURES_OFFSET);
    close(fd);
    return got == sizeof features ? le32toh(features) : 0;
}

bool log_features_point_has_packs(const void *manifest, size_t size)
{
    static const size_t item_bytes[POINT_LISTS] = {80, 40, 16}; /* of a segment, a range and a topic */
    struct wire_reader from = {.at = manifest, .left = size};
    uint64_t counts[POINT_LISTS];
    (void)wire_take(&from, POINT_COUNTS_OFFSET);
    for (size_t list = 0; list < POINT_LISTS; list++)
        counts[list] = wire_number(&from);
    uint64_t file_count = wire_number(&from);
    for (size_t list = 0; list < POINT_LISTS; list++)
        (void)wire_take(&from, counts[list] <= size ? counts[list] * item_bytes[list] : SIZE_MAX);

    for (; file_count > 0 && !from.failed; file_count--) {
        const void *name = wire_take(&from, POINT_FILE_NAME_BYTES);
        uint64_t file_bytes = wire_number(&from);
        const uint8_t *file = wire_take(&from, file_bytes);
        if (!from.failed && memcmp(name, "catalog", sizeof "catalog") == 0 &&
            file_bytes >= FEATURES_OFFSET + sizeof(uint32_t))
            return (wire_load32(file + FEATURES_OFFSET) & FEATURE_PACKS) != 0;
    }
    return false;
}

bool log_features_may_change(uint32_t features)
{
    return features != 0 && (features & FEATURE_PACKS) == 0;
}

const char *log_features_change(uint32_t before, uint32_t after)
{
    if (!log_features_may_change(before))
        return NULL;
    if ((after & FEATURE_PACKS) != 0)
        return LOG_FEATURES_COMPRESSED;
    if ((before & (FEATURE_METADATA | FEATURE_PARTITIONS)) != 0)
        return NULL;
    if ((after & FEATURE_METADATA) != 0)
        return "the log now has keys, headers or dead letters" LOCKED_OUT;
    return (after & FEATURE_PARTITIONS) != 0 ? "the log now has a partitioned topic" LOCKED_OUT : NULL;
}
