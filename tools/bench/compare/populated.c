#include "tools/bench/compare/populated.h"

#include <errno.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tools/bench/compare/bench.h"

#define STEP_BYTES ((size_t)2 << 20)
#define AHEAD_BYTES ((size_t)16 << 20)

struct populated {
    uint8_t *base;
    size_t bytes;
    pthread_t thread;
    _Atomic size_t written;
    _Atomic bool closing;
};

bool populated_works(void)
{
    return madvise(NULL, 0, MADV_POPULATE_WRITE) == 0;
}

static void *populate(void *argument)
{
    struct populated *mapping = argument;
    size_t end = 0;

    while (!atomic_load(&mapping->closing)) {
        size_t written = atomic_load_explicit(&mapping->written, memory_order_relaxed);

        if (end < written)
            end = written - written % STEP_BYTES + STEP_BYTES;
        if (end >= written + AHEAD_BYTES || end + STEP_BYTES > mapping->bytes) {
            usleep(200);
            continue;
        }
        (void)madvise(mapping->base + end, STEP_BYTES, MADV_POPULATE_WRITE);
        end += STEP_BYTES;
    }
    return NULL;
}

int populated_open(int fd, size_t bytes, struct populated **made)
{
    if (!populated_works())
        return ENOSYS;
    if (fallocate(fd, 0, 0, (off_t)bytes) != 0)
        return errno;
    uint8_t *base = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (base == MAP_FAILED)
        return errno;
    struct populated *mapping = malloc(sizeof(*mapping));
    int error = ENOMEM;
    if (mapping != NULL) {
        *mapping = (struct populated){.base = base, .bytes = bytes};
        error = pthread_create(&mapping->thread, NULL, populate, mapping);
    }
    if (error != 0) {
        munmap(base, bytes);
        free(mapping);
        return error;
    }
    *made = mapping;
    return 0;
}

bool populated_append(struct populated *mapping, uint64_t number, uint8_t *payload, size_t length)
{
    size_t at = atomic_load_explicit(&mapping->written, memory_order_relaxed);

    if (BENCH_HEADER_BYTES + length > mapping->bytes - at)
        return false;
    bench_put_header(mapping->base + at, number << 32 | crc32_iscsi(payload, (int)length, 0), length);
    memcpy(mapping->base + at + BENCH_HEADER_BYTES, payload, length);
    atomic_store_explicit(&mapping->written, at + BENCH_HEADER_BYTES + length, memory_order_relaxed);
    return true;
}

void populated_close(struct populated *mapping)
{
    if (mapping == NULL)
        return;
    atomic_store(&mapping->closing, true);
    pthread_join(mapping->thread, NULL);
    munmap(mapping->base, mapping->bytes);
    free(mapping);
}
