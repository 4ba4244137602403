#include "tools/copy/file_part.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/crc.h"

constexpr uint64_t SECOND_NS = 1'000'000'000;

static uint64_t ns_of(struct statx_timestamp time)
{
    return time.tv_sec > 0 ? (uint64_t)time.tv_sec * SECOND_NS + time.tv_nsec : 1;
}

int file_part_stat(struct file_part *part, int fd, const char *path)
{
    struct statx status;

    *part = (struct file_part){.fd = -1};
    if (statx(fd, path, AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &status) != 0)
        return errno;
    part->born_ns = (status.stx_mask & STATX_BTIME) != 0 ? ns_of(status.stx_btime) : 0;
    /* A device can have another number after a reboot, so that is left out. */
    part->id = crc64_sum(status.stx_ino, &part->born_ns, sizeof part->born_ns);
    part->size = status.stx_size;
    part->modified_ns = ns_of(status.stx_mtime);
    part->changed_ns = ns_of(status.stx_ctime);
    part->attributes = (struct walrus_attributes){status.stx_mode & DEFFILEMODE, status.stx_uid, status.stx_gid};
    return S_ISREG(status.stx_mode) ? 0 : S_ISDIR(status.stx_mode) ? EISDIR : ENODEV;
}

bool file_part_open(struct file_part *part)
{
    struct file_part now;

    if (part->fd < 0 && part->reader.error == 0) {
        part->fd = open(part->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
        if (part->fd < 0)
            part->reader.error = errno == ENOENT ? ESTALE : errno;
        else if (file_part_stat(&now, part->fd, "") != 0 || now.id != part->id)
            part->reader.error = ESTALE;
        else
            file_reader_init(&part->reader, part->fd, part->size);
    }
    return part->reader.error == 0;
}

void file_part_close(struct file_part *part)
{
    file_reader_free(&part->reader);
    if (part->fd >= 0)
        close(part->fd);
}

void file_parts_free(struct file_parts *parts)
{
    for (struct file_part *part = parts->items; parts->count > 0; part++, parts->count--) {
        file_part_close(part);
        free(part->path);
    }
    free(parts->items);
    *parts = (struct file_parts){};
}
