/* Limits of reading what the page cache holds: copied by the kernel, and looked at in a mapping. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/limits/limits.h"

#define WINDOW_BYTES ((size_t)2 << 20) /* of the mapping: so much is there at a time */

#ifndef MADV_POPULATE_READ
#define MADV_POPULATE_READ 22
#endif

/* What is at `offset`, in a buffer: 0 or an errno. `mapped`: the whole file, or NULL. */
static int read_at(int fd, uint8_t *mapped, uint8_t *buffer, size_t bytes, size_t offset)
{
    if (mapped == NULL)
        return pread(fd, buffer, bytes, (off_t)offset) == (ssize_t)bytes ? 0 : errno;
    if (offset % WINDOW_BYTES == 0) {
        size_t before = (offset == 0 ? LIMIT_FILE_BYTES : offset) - WINDOW_BYTES;

        if (madvise(mapped + before, WINDOW_BYTES, MADV_DONTNEED) != 0 ||
            madvise(mapped + offset, WINDOW_BYTES, MADV_POPULATE_READ) != 0)
            return errno == EINVAL ? LIMIT_MISSING : errno;
    }
    memcpy(buffer, mapped + offset, bytes);
    return 0;
}

static int read_round(struct limit_run *run, int fd, uint8_t *mapped)
{
    uint8_t *buffer = malloc(run->bytes);
    size_t offset = 0;
    int error = buffer == NULL ? errno : 0;

    limit_begin(run);
    while (error == 0 && limit_goes_on(run, 0)) {
        uint64_t begin_ns = monotonic_ns();

        error = read_at(fd, mapped, buffer, run->bytes, offset);
        histogram_add(&run->latency, monotonic_ns() - begin_ns);
        offset = (offset + run->bytes) % LIMIT_FILE_BYTES;
        run->count++;
    }
    limit_end(run);
    free(buffer);
    return error;
}

int limit_read_call(struct limit_run *run)
{
    int fd = limit_prewrite(run, 0);
    int error = fd < 0 ? errno : read_round(run, fd, NULL);

    close(fd);
    return error;
}

int limit_read_mapped(struct limit_run *run)
{
    int fd = limit_prewrite(run, 0);
    uint8_t *mapped = fd < 0 ? MAP_FAILED : mmap(NULL, LIMIT_FILE_BYTES, PROT_READ, MAP_SHARED, fd, 0);
    int error = mapped == MAP_FAILED ? errno : read_round(run, fd, mapped);

    if (mapped != MAP_FAILED)
        munmap(mapped, LIMIT_FILE_BYTES);
    close(fd);
    return error;
}
