/* space_sizes.c - the rows that measure disk space and memory. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "tools/bench/cluster/clients.h"
#include "tools/bench/kafka/server.h"
#include "tools/bench/space/space.h"

#define TOPIC_LINES 200U
#define FEW_TOPICS 4U
#define MEMORY_BYTES_PER_S 64e6 /* by default, several times what the cache of frames holds */

int space_measure_directory(struct space *space, const char *path, uint64_t *bytes)
{
    if (!bench_disk_bytes(path, bytes))
        return cli_error(space->bench.cli, CLI_IO, "cannot measure %s: %s", path, strerror(errno));
    return CLI_OK;
}

static int close_and_measure(struct space *space, struct server *server, uint64_t *bytes)
{
    int status = space_stop(space, server);

    return status == CLI_OK ? space_measure_directory(space, server->dir, bytes) : status;
}

int space_measure_gzip(struct space *space, const char *input_path, uint64_t *bytes)
{
    char path[sizeof(space->servers.dir) + sizeof("/input.gz")];
    struct stat attributes;

    (void)snprintf(path, sizeof(path), "%s/input.gz", space->servers.dir);
    int status = clients_run(&space->bench, "gzip -6 <\"$1\" >\"$2\"", (const char *[4]){input_path, path}, NULL);
    if (status != CLI_OK)
        return status;
    if (stat(path, &attributes) != 0)
        return cli_error(space->bench.cli, CLI_IO, "cannot measure %s: %s", path, strerror(errno));
    *bytes = (uint64_t)attributes.st_size;
    return CLI_OK;
}

/* Packs the server's log, checks that it has the input, and compares its size with gzip's. */
static int report_size(struct space *space, struct server *server, const char *what)
{
    char detail[160];
    uint64_t bytes = 0;
    int status = space_compress(space, server);

    if (status == CLI_OK)
        status = clients_run(&space->bench, "\"$1\" -D \"$2\" cat " SPACE_TOPIC " | cmp - \"$3\"",
                             (const char *[4]){space->walrus, server->dir, space->input_path}, NULL);
    if (status == CLI_OK)
        status = close_and_measure(space, server, &bytes);
    if (status == CLI_OK && space->gzip_bytes == 0)
        status = space_measure_gzip(space, space->input_path, &space->gzip_bytes);
    if (status != CLI_OK)
        return status;
    double lines = (double)(space->repeats * space->line_count);
    (void)snprintf(detail, sizeof(detail), "%" PRIu64 " bytes against %" PRIu64 "; %.1f against %.1f for each line",
                   bytes, space->gzip_bytes, (double)bytes / lines, (double)space->gzip_bytes / lines);
    bench_report_figure(&space->bench, what, (double)bytes / (double)space->gzip_bytes, "x gzip -6", detail);
    return CLI_OK;
}

int space_row_bulk(struct space *space)
{
    struct server *server = &space->servers.list[0];
    int status = space_fill(space, server, true, space->repeats, true);

    return status == CLI_OK ? report_size(space, server, "size, bulk") : status;
}

int space_row_lines(struct space *space)
{
    struct server *server = &space->servers.list[0];
    int status = space_fill(space, server, true, space->repeats, false);

    return status == CLI_OK ? report_size(space, server, "size, line by line") : status;
}

int space_row_kafka(struct space *space)
{
    struct server *server = kafka_server(&space->bench);

    (void)setenv("WALRUS_COMPRESS", "on", 1);
    int status = kafka_server_launch(&space->bench, 1);
    (void)unsetenv("WALRUS_COMPRESS");
    if (status == CLI_OK)
        status = space_produce(space, server);
    return status == CLI_OK ? report_size(space, server, "size, Kafka port") : status;
}

/* Mounts the log, gives each topic the next lines of the file, and packs them if the log is compressed. */
static int fill_topics(struct space *space, struct server *server, bool is_compressed, uint64_t topic_count,
                       uint64_t lines_each)
{
    char path[sizeof(server->mount) + 32];
    size_t place = 0;
    int status = space_mount(space, server, is_compressed);

    for (uint64_t i = 0; status == CLI_OK && i < topic_count; i++) {
        (void)snprintf(path, sizeof(path), "%s/topic-%" PRIu64, server->mount, i);
        status = space_write_lines(space, path, &place, lines_each, true);
    }
    return status == CLI_OK && is_compressed ? space_compress(space, server) : status;
}

int space_row_topics(struct space *space)
{
    char detail[128];
    uint64_t bytes[2] = {0};

    for (unsigned is_compressed = 0; is_compressed < 2; is_compressed++) {
        struct server *server = &space->servers.list[is_compressed];
        int status = fill_topics(space, server, is_compressed, space->topic_count, TOPIC_LINES);

        if (status == CLI_OK)
            status = close_and_measure(space, server, &bytes[is_compressed]);
        if (status != CLI_OK)
            return status;
    }
    (void)snprintf(detail, sizeof(detail), "%" PRIu64 " topics of %u lines; %.2f MB without compression",
                   space->topic_count, TOPIC_LINES, (double)bytes[0] / SPACE_MB);
    bench_report_figure(&space->bench, "size, many topics", (double)bytes[1] / SPACE_MB, "MB", detail);
    return CLI_OK;
}

/* The daemon's peak while it takes the lines, packs them, and serves eight readers at once. */
static int measure_memory(struct space *space, struct server *server, bool is_compressed, uint64_t topic_count,
                          double *peak_mib)
{
    uint64_t lines = space_copies_for(space, MEMORY_BYTES_PER_S * space_seconds(space)) * space->line_count;
    int status = fill_topics(space, server, is_compressed, topic_count, lines / topic_count + 1);

    if (status == CLI_OK)
        status = clients_run(&space->bench, "cd \"$1\"; ls | xargs -P 8 -n $(($(ls | wc -l) / 8 + 1)) cat >/dev/null",
                             (const char *[4]){server->mount}, NULL);
    if (status != CLI_OK)
        return status;
    *peak_mib = (double)server_statistic(server, "status", "VmHWM:") / 1024;
    return space_stop(space, server);
}

static int compare_memory(struct space *space, struct server servers[2], const char *what, uint64_t topic_count)
{
    char detail[128];
    double plain_mib = 0;
    double packed_mib = 0;
    int status = measure_memory(space, &servers[0], false, topic_count, &plain_mib);

    if (status == CLI_OK)
        status = measure_memory(space, &servers[1], true, topic_count, &packed_mib);
    if (status != CLI_OK)
        return status;
    (void)snprintf(detail, sizeof(detail), "%" PRIu64 " topics; a peak of %.1f MiB against %.1f", topic_count,
                   packed_mib, plain_mib);
    bench_report_figure(&space->bench, what, packed_mib - plain_mib, "MiB more", detail);
    return CLI_OK;
}

int space_row_memory(struct space *space)
{
    int status = compare_memory(space, &space->servers.list[0], "memory, few topics", FEW_TOPICS);

    if (status != CLI_OK)
        return status;
    return compare_memory(space, &space->servers.list[2], "memory, many topics", space->topic_count);
}
