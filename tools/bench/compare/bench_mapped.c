/* The loop that the mmap backend is judged against: memory copied into a mapped file all of whose pages are there. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/compare/bench.h"
#include "tools/bench/compare/populated.h"

#define MAPPED_BYTES_MAX ((size_t)128 << 20) /* of a thread's file; too large for the processor's cache */
#define MAPPED_BYTES_ALL ((size_t)1 << 30)
#define COLD_BYTES_ALL ((size_t)1 << 30)

static size_t share(const struct bench *bench, size_t all)
{
    return all / bench->threads & ~(size_t)4095;
}

static int map_files(struct bench *bench, size_t size, bool faulted)
{
    int status = bench_files_prepare(bench);

    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        void *mapped = MAP_FAILED;

        if (fallocate(bench->files[i], 0, 0, (off_t)size) == 0)
            mapped = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, bench->files[i], 0);
        if (mapped == MAP_FAILED)
            return cli_error(bench->cli, CLI_IO, "cannot map the comparison file: %s", strerror(errno));
        bench->loads[i].mapped = mapped;
        bench->loads[i].mapped_bytes = size;
        if (faulted)
            memset(mapped, 1, size);
    }
    return status;
}

int bench_files_prepare_mapped(struct bench *bench)
{
    size_t size = share(bench, MAPPED_BYTES_ALL);

    return map_files(bench, size < MAPPED_BYTES_MAX ? size : MAPPED_BYTES_MAX, true);
}

int bench_files_prepare_mapped_cold(struct bench *bench)
{
    return map_files(bench, share(bench, COLD_BYTES_ALL), false);
}

int bench_files_prepare_populated(struct bench *bench)
{
    int status = bench_files_prepare(bench);

    for (unsigned i = 0; status == CLI_OK && i < bench->threads; i++) {
        int error = populated_open(bench->files[i], share(bench, COLD_BYTES_ALL), &bench->loads[i].populated);

        if (error != 0)
            status = cli_error(bench->cli, CLI_IO, "cannot map the comparison file: %s", strerror(error));
    }
    return status;
}

int bench_peer_populated(struct bench_load *load)
{
    uint64_t entries = 0;
    uint64_t bytes = 0;

    while (entries < load->limit && !bench_stopped(load)) {
        bool sampled = (entries & load->sample_mask) == 0;
        uint64_t begin_ns = sampled ? monotonic_ns() : 0;
        size_t length = bench_next_size(load);

        memcpy(load->payload, &entries, sizeof(entries));
        if (!populated_append(load->populated, entries, load->payload, length))
            break;
        bytes += length;
        bench_count(load, ++entries, bytes);
        if (sampled)
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    return CLI_OK;
}

int bench_files_finish_mapped(struct bench *bench)
{
    for (unsigned i = 0; i < bench->threads; i++) {
        if (bench->loads[i].mapped != NULL)
            munmap(bench->loads[i].mapped, bench->loads[i].mapped_bytes);
        bench->loads[i].mapped = NULL;
        populated_close(bench->loads[i].populated);
        bench->loads[i].populated = NULL;
    }
    return bench_files_finish(bench);
}

/* Round and round, or to the end of the file. */
static int copy_entries(struct bench_load *load, bool once)
{
    size_t size = load->mapped_bytes;
    uint64_t entries = 0;
    uint64_t bytes = 0;
    size_t offset = 0;

    while (entries < load->limit && !bench_stopped(load)) {
        bool sampled = (entries & load->sample_mask) == 0;
        uint64_t begin_ns = sampled ? monotonic_ns() : 0;
        size_t length = bench_next_size(load);

        if (offset + BENCH_HEADER_BYTES + length > size) {
            if (once)
                break;
            offset = 0;
        }
        memcpy(load->payload, &entries, sizeof(entries));
        bench_put_header(load->mapped + offset, entries, length);
        memcpy(load->mapped + offset + BENCH_HEADER_BYTES, load->payload, length);
        offset += BENCH_HEADER_BYTES + length;
        bytes += length;
        bench_count(load, ++entries, bytes);
        if (sampled)
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    return CLI_OK;
}

int bench_peer_mapped(struct bench_load *load)
{
    return copy_entries(load, false);
}

int bench_peer_mapped_cold(struct bench_load *load)
{
    return copy_entries(load, true);
}
