/* Limits of the processor, the page cache and the system call. */
#include <errno.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <liburing.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/compare/bench.h"
#include "tools/bench/compare/populated.h"
#include "tools/bench/limits/limits.h"

#define STAGE_BYTES ((size_t)256 << 10)
#define GATHERED 64u
#define RING_BATCH 1000u
#define SAMPLED(run) (((run)->count & 15) == 0)

static int create(const struct limit_run *run)
{
    return open(run->path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
}

static uint8_t *payload_of(size_t bytes)
{
    uint8_t *payload = malloc(bytes);

    if (payload != NULL)
        memset(payload, 'x', bytes);
    return payload;
}

static void note(struct limit_run *run, uint64_t begin_ns)
{
    histogram_add(&run->latency, monotonic_ns() - begin_ns);
}

int limit_pwritev(struct limit_run *run)
{
    uint8_t header[BENCH_HEADER_BYTES];
    uint8_t *payload = payload_of(run->bytes);
    struct iovec parts[2] = {{header, sizeof(header)}, {payload, run->bytes}};
    ssize_t total = (ssize_t)(sizeof(header) + run->bytes);
    uint64_t offset = 0;
    int fd = create(run);
    int error = fd < 0 || payload == NULL ? errno : 0;

    limit_begin(run);
    while (error == 0 && limit_goes_on(run, offset)) {
        uint64_t begin_ns = SAMPLED(run) ? monotonic_ns() : 0;

        bench_put_header(header, run->count, run->bytes);
        if (pwritev(fd, parts, 2, (off_t)offset) != total)
            error = errno;
        if (begin_ns != 0)
            note(run, begin_ns);
        offset += (uint64_t)total;
        run->count++;
    }
    limit_end(run);
    close(fd);
    free(payload);
    return error;
}

/* Header and payload gathered in a buffer of `stage` bytes, which goes out when the next would not fit. */
static int staged(struct limit_run *run, size_t stage)
{
    uint8_t *payload = payload_of(run->bytes);
    uint8_t *buffer = malloc(stage);
    size_t entry = BENCH_HEADER_BYTES + run->bytes;
    size_t used = 0;
    uint64_t offset = 0;
    int fd = create(run);
    int error = fd < 0 || payload == NULL || buffer == NULL ? errno : 0;

    limit_begin(run);
    while (error == 0 && limit_goes_on(run, offset)) {
        uint64_t begin_ns = SAMPLED(run) ? monotonic_ns() : 0;

        bench_put_header(buffer + used, run->count, run->bytes);
        memcpy(buffer + used + BENCH_HEADER_BYTES, payload, run->bytes);
        used += entry;
        if (used + entry > stage) {
            if (pwrite(fd, buffer, used, (off_t)offset) != (ssize_t)used)
                error = errno;
            offset += used;
            used = 0;
        }
        if (begin_ns != 0)
            note(run, begin_ns);
        run->count++;
    }
    limit_end(run);
    close(fd);
    free(payload);
    free(buffer);
    return error;
}

int limit_pwrite(struct limit_run *run)
{
    return staged(run, BENCH_HEADER_BYTES + run->bytes);
}

int limit_staged(struct limit_run *run)
{
    return staged(run, STAGE_BYTES);
}

/* Into a mapping; `warm`: all its pages are there, and it goes round and round. */
static int mapped(struct limit_run *run, bool warm)
{
    uint8_t *payload = payload_of(run->bytes);
    size_t entry = BENCH_HEADER_BYTES + run->bytes;
    size_t size = LIMIT_FILE_BYTES;
    uint8_t *memory = MAP_FAILED;
    size_t offset = 0;
    int fd = create(run);

    if (fd >= 0 && payload != NULL && fallocate(fd, 0, 0, (off_t)size) == 0)
        memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    int error = memory == MAP_FAILED ? errno : 0;
    if (error == 0 && warm)
        memset(memory, 1, size);
    limit_begin(run);
    while (error == 0 && limit_goes_on(run, 0)) {
        uint64_t begin_ns = SAMPLED(run) ? monotonic_ns() : 0;

        if (offset + entry > size && !warm)
            break;
        offset = offset + entry > size ? 0 : offset;
        bench_put_header(memory + offset, run->count, run->bytes);
        memcpy(memory + offset + BENCH_HEADER_BYTES, payload, run->bytes);
        offset += entry;
        if (begin_ns != 0)
            note(run, begin_ns);
        run->count++;
    }
    limit_end(run);
    if (memory != MAP_FAILED)
        munmap(memory, size);
    close(fd);
    free(payload);
    return error;
}

int limit_mapped_warm(struct limit_run *run)
{
    return mapped(run, true);
}

int limit_mapped_cold(struct limit_run *run)
{
    return mapped(run, false);
}

int limit_populated(struct limit_run *run)
{
    uint8_t *payload = payload_of(run->bytes);
    struct populated *mapping = NULL;
    int fd = create(run);
    int error = fd < 0 || payload == NULL ? errno : populated_open(fd, LIMIT_WRITES_BYTES, &mapping);
    bool room = error == 0;

    limit_begin(run);
    while (room && limit_goes_on(run, 0)) {
        uint64_t begin_ns = SAMPLED(run) ? monotonic_ns() : 0;

        room = populated_append(mapping, run->count, payload, run->bytes);
        if (begin_ns != 0)
            note(run, begin_ns);
        run->count += room;
    }
    limit_end(run);
    populated_close(mapping);
    close(fd);
    free(payload);
    return error == ENOSYS ? LIMIT_MISSING : error;
}

/* 64 entries a pwritev, header and payload a part each. */
static int gathered(struct limit_run *run, bool over)
{
    static uint8_t headers[GATHERED][BENCH_HEADER_BYTES];
    uint8_t *payload = payload_of(run->bytes);
    ssize_t total = (ssize_t)(GATHERED * (BENCH_HEADER_BYTES + run->bytes));
    struct iovec parts[2 * GATHERED];
    uint64_t offset = 0;
    int fd = over ? limit_prewrite(run, 0) : create(run);
    int error = fd < 0 || payload == NULL ? errno : 0;

    for (unsigned i = 0; i < GATHERED; i++) {
        parts[2 * i] = (struct iovec){headers[i], BENCH_HEADER_BYTES};
        parts[2 * i + 1] = (struct iovec){payload, run->bytes};
    }
    limit_begin(run);
    while (error == 0 && limit_goes_on(run, over ? 0 : offset)) {
        uint64_t begin_ns = monotonic_ns();

        if (over && offset + (uint64_t)total > LIMIT_FILE_BYTES)
            offset = 0;
        for (unsigned i = 0; i < GATHERED; i++)
            bench_put_header(headers[i], run->count + i, run->bytes);
        if (pwritev(fd, parts, 2 * GATHERED, (off_t)offset) != total)
            error = errno;
        note(run, begin_ns);
        offset += (uint64_t)total;
        run->count += GATHERED;
    }
    limit_end(run);
    close(fd);
    free(payload);
    return error;
}

int limit_gathered(struct limit_run *run)
{
    return gathered(run, false);
}

int limit_gathered_over(struct limit_run *run)
{
    return gathered(run, true);
}

/* Submits RING_BATCH writes, one for each entry, and waits for all. */
static int ring_batch(struct io_uring *ring, int fd, const uint8_t *entries, size_t entry, uint64_t offset)
{
    int error = 0;

    for (unsigned i = 0; i < RING_BATCH; i++)
        io_uring_prep_write(io_uring_get_sqe(ring), fd, entries + i * entry, (unsigned)entry, offset + i * entry);
    int submitted = io_uring_submit_and_wait(ring, RING_BATCH);
    if (submitted != (int)RING_BATCH)
        return submitted < 0 ? -submitted : EIO;
    for (unsigned i = 0; i < RING_BATCH; i++) {
        struct io_uring_cqe *answer;

        if (io_uring_wait_cqe(ring, &answer) != 0)
            return EIO;
        if (answer->res != (int)entry)
            error = answer->res < 0 ? -answer->res : EIO;
        io_uring_cqe_seen(ring, answer);
    }
    return error;
}

static int ring_writes(struct limit_run *run, bool kept)
{
    size_t entry = BENCH_HEADER_BYTES + run->bytes;
    uint8_t *entries = payload_of(RING_BATCH * entry);
    struct io_uring ring;
    uint64_t offset = 0;
    int fd = create(run);
    int error = fd < 0 || entries == NULL ? errno : 0;

    if (error == 0 && io_uring_queue_init(1024, &ring, 0) != 0)
        error = LIMIT_MISSING;
    limit_begin(run);
    while (error == 0 && limit_goes_on(run, offset)) {
        uint64_t begin_ns = monotonic_ns();

        error = ring_batch(&ring, fd, entries, entry, offset);
        if (!kept && error == 0) {
            io_uring_queue_exit(&ring);
            error = io_uring_queue_init(1024, &ring, 0) != 0 ? EIO : 0;
        }
        note(run, begin_ns);
        offset += RING_BATCH * entry;
        run->count += RING_BATCH;
    }
    limit_end(run);
    if (error != LIMIT_MISSING)
        io_uring_queue_exit(&ring);
    close(fd);
    free(entries);
    return error;
}

int limit_uring_kept(struct limit_run *run)
{
    return ring_writes(run, true);
}

int limit_uring_new(struct limit_run *run)
{
    return ring_writes(run, false);
}

/* ---- checksums --------------------------------------------------------------------------------------------------- */

#define CRC_ROUNDS 1000u

static volatile unsigned crc_result; /* so that the compiler does not leave it out */

int limit_crc_isal(struct limit_run *run)
{
    uint8_t *payload = payload_of(run->bytes);

    if (payload == NULL)
        return errno;
    limit_begin(run);
    while (limit_goes_on(run, 0)) {
        uint64_t begin_ns = monotonic_ns();

        for (unsigned i = 0; i < CRC_ROUNDS; i++) /* independent of each other, as entries are */
            crc_result = crc32_iscsi(payload, (int)run->bytes, i);
        histogram_add(&run->latency, (monotonic_ns() - begin_ns) / CRC_ROUNDS);
        run->count += CRC_ROUNDS;
    }
    limit_end(run);
    free(payload);
    return 0;
}

#ifdef __x86_64__
__attribute__((target("sse4.2"))) static uint64_t crc_words(const uint8_t *data, size_t bytes, uint64_t crc)
{
    for (size_t i = 0; i + 8 <= bytes; i += 8) {
        uint64_t word;

        memcpy(&word, data + i, sizeof(word));
        crc = __builtin_ia32_crc32di(crc, word);
    }
    return crc;
}

int limit_crc_sse42(struct limit_run *run)
{
    uint8_t *payload = payload_of(run->bytes);

    if (payload == NULL)
        return errno;
    if (!__builtin_cpu_supports("sse4.2")) {
        free(payload);
        return LIMIT_MISSING;
    }
    limit_begin(run);
    while (limit_goes_on(run, 0)) {
        uint64_t begin_ns = monotonic_ns();

        for (unsigned i = 0; i < CRC_ROUNDS; i++)
            crc_result = (unsigned)crc_words(payload, run->bytes, i);
        histogram_add(&run->latency, (monotonic_ns() - begin_ns) / CRC_ROUNDS);
        run->count += CRC_ROUNDS;
    }
    limit_end(run);
    free(payload);
    return 0;
}
#else
int limit_crc_sse42(struct limit_run *run)
{
    (void)run;
    return LIMIT_MISSING;
}
#endif
