#include "service/host/log_features.h"

#include <endian.h>
#include <fcntl.h>
#include <stddef.h>
#include <unistd.h>

/* See docs/internals/format.md. */
#define FEATURES_OFFSET 16
#define FEATURE_METADATA 0x8U
#define FEATURE_PARTITIONS 0x10U
#define FEATURE_PACKS 0x20U
#define LOCKED_OUT "; versions before 0.2.2 cannot open it"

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
