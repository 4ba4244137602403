/* The CSV files of the reference's benchmarks, field for field, and pictures of them. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "tools/bench/common/gnuplot.h"
#include "tools/bench/reference/reference.h"

const char *const reference_names[REFERENCE_SCENARIOS] = {"writes", "reads", "scaling", "batch", "batch-scaling"};
const char *const reference_files[REFERENCE_SCENARIOS] = {"benchmark_throughput", "read_benchmark_throughput",
                                                          "scaling_results", "batch_benchmark_throughput",
                                                          "batch_scaling_results"};

static const char *const first_lines[REFERENCE_SCENARIOS] = {
    [REF_WRITES] =
        "timestamp,elapsed_seconds,writes_per_second,bytes_per_second,total_writes,total_bytes,dirty_pages_kb,"
        "dirty_ratio_percent",
    [REF_READS] = "timestamp,elapsed_seconds,phase,write_mb_per_sec,read_mb_per_sec,total_write_mb,total_read_mb,"
                  "dirty_pages_kb,dirty_ratio_percent",
    [REF_SCALING] = "threads,throughput",
    [REF_BATCH] = "timestamp,elapsed_seconds,batches_per_second,entries_per_second,bytes_per_second,total_batches,"
                  "total_entries,total_bytes,dirty_pages_kb,dirty_ratio_percent",
    [REF_BATCH_SCALING] = "threads,entries_per_second,mb_per_second,batches_per_second",
};

FILE *reference_csv_begin(const struct cli *cli, const char *dir, enum reference_scenario scenario)
{
    char path[BENCH_PATH_BYTES];
    FILE *csv;

    snprintf(path, sizeof(path), "%s/%s.csv", dir, reference_files[scenario]);
    csv = fopen(path, "we");
    if (csv == NULL) {
        cli_error(cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
        return NULL;
    }
    fprintf(csv, "%s\n", first_lines[scenario]);
    return csv;
}

/* How many a second since the last tick. */
static double rate(uint64_t now, uint64_t before)
{
    return (double)(now - before) / ((double)BENCH_TICK_NS / 1e9);
}

/* As the reference has it: a row where something happened, and every two seconds. */
static bool is_wanted(struct reference_rows *rows, uint64_t entries)
{
    return ++rows->ticks % 4 == 0 || entries != rows->entries;
}

static uint64_t note_dirty(struct reference_rows *rows, double *percent)
{
    uint64_t dirty = bench_dirty_kilobytes(percent);

    if (*percent > rows->dirty_percent_max)
        rows->dirty_percent_max = *percent;
    return dirty;
}

/* The end of a row. */
static void write_dirty(struct reference_rows *rows, double elapsed_s)
{
    double percent;
    uint64_t dirty = note_dirty(rows, &percent);

    fprintf(rows->csv, "%" PRIu64 ",%.2f\n", dirty, percent);
    fflush(rows->csv); /* for those that watch the file */
    progress_update(rows->progress, rows->done_ms + (uint64_t)(elapsed_s * 1000));
}

void reference_tick_scaling(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes)
{
    struct reference_rows *rows = bench->context;
    double percent;

    (void)entries;
    (void)bytes;
    note_dirty(rows, &percent);
    progress_update(rows->progress, rows->done_ms + (uint64_t)(elapsed_s * 1000));
}

void reference_tick_writes(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes)
{
    struct reference_rows *rows = bench->context;

    if (is_wanted(rows, entries)) {
        fprintf(rows->csv, "%lld,%.2f,%.0f,%.0f,%" PRIu64 ",%" PRIu64 ",", (long long)time(NULL), elapsed_s,
                rate(entries, rows->entries), rate(bytes, rows->bytes), entries, bytes);
        write_dirty(rows, elapsed_s);
    }
    rows->entries = entries;
    rows->bytes = bytes;
}

void reference_tick_batch(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes)
{
    struct reference_rows *rows = bench->context;
    uint64_t batches = entries / rows->batch_entries;

    if (is_wanted(rows, entries)) {
        fprintf(rows->csv, "%lld,%.2f,%.0f,%.0f,%.0f,%" PRIu64 ",%" PRIu64 ",%" PRIu64 ",", (long long)time(NULL),
                elapsed_s, rate(batches, rows->entries / rows->batch_entries), rate(entries, rows->entries),
                rate(bytes, rows->bytes), batches, entries, bytes);
        write_dirty(rows, elapsed_s);
    }
    rows->entries = entries;
    rows->bytes = bytes;
}

void reference_tick_reads(struct bench *bench, double elapsed_s, uint64_t entries, uint64_t bytes)
{
    struct reference_rows *rows = bench->context;
    double now = rate(bytes, rows->bytes) / REFERENCE_MIB;
    uint64_t written = rows->reading ? rows->written_bytes : bytes;
    uint64_t read = rows->reading ? bytes : 0;

    fprintf(rows->csv, "%lld,%.2f,%s,%.3f,%.3f,%.3f,%.3f,", (long long)time(NULL), elapsed_s,
            rows->reading ? "read" : "write", rows->reading ? 0 : now, rows->reading ? now : 0,
            (double)written / REFERENCE_MIB, (double)read / REFERENCE_MIB);
    write_dirty(rows, elapsed_s);
    rows->entries = entries;
    rows->bytes = bytes;
}

void reference_csv_zero(struct bench *bench, enum reference_scenario scenario)
{
    struct reference_rows *rows = bench->context;

    rows->entries = rows->bytes = 0;
    rows->ticks = 3; /* so that this one is wanted, and every fourth after it */
    if (scenario == REF_READS)
        reference_tick_reads(bench, 0, 0, 0);
    else if (scenario == REF_BATCH)
        reference_tick_batch(bench, 0, 0, 0);
    else
        reference_tick_writes(bench, 0, 0, 0);
}

/* ---- pictures ---------------------------------------------------------------------------------------------------- */

static const char *const plots[REFERENCE_SCENARIOS] = {
    [REF_WRITES] =
        "set multiplot layout 3,1 title 'writes'\nset xlabel 'seconds'\nset ylabel 'entries per second'\n"
        "plot $rows using 2:3 with lines lw 2 notitle\nset ylabel 'MB per second'\nplot $rows using 2:($4/1e6) with "
        "lines lw 2 notitle\nset ylabel 'dirty pages, % of memory'\nplot $rows using 2:8 with lines lw 2 notitle\n",
    [REF_READS] =
        "set multiplot layout 2,1 title 'reads after a write phase'\nset xlabel 'seconds of the phase'\n"
        "set ylabel 'MiB per second'\nplot $rows using (strcol(3) eq 'write' ? $2 : 1/0):4 with lines lw 2 title "
        "'written', $rows using (strcol(3) eq 'read' ? $2 : 1/0):5 with lines lw 2 title 'read'\n"
        "set ylabel 'dirty pages, % of memory'\nplot $rows using (strcol(3) eq 'write' ? $2 : 1/0):9 with lines lw "
        "2 title 'written', $rows using (strcol(3) eq 'read' ? $2 : 1/0):9 with lines lw 2 title 'read'\n",
    [REF_SCALING] = "set multiplot layout 1,1 title 'writes by number of threads'\nset xlabel 'threads'\nset ylabel "
                    "'entries per second'\nplot $rows using 1:2 with linespoints lw 2 pt 7 notitle\n",
    [REF_BATCH] =
        "set multiplot layout 3,1 title 'batches'\nset xlabel 'seconds'\nset ylabel 'entries per second'\n"
        "plot $rows using 2:4 with lines lw 2 notitle\nset ylabel 'MB per second'\nplot $rows using 2:($5/1e6) with "
        "lines lw 2 notitle\nset ylabel 'dirty pages, % of memory'\nplot $rows using 2:10 with lines lw 2 notitle\n",
    [REF_BATCH_SCALING] = "set multiplot layout 2,1 title 'batches by number of threads'\nset xlabel 'threads'\n"
                          "set ylabel 'entries per second'\nplot $rows using 1:2 with linespoints lw 2 pt 7 notitle\n"
                          "set ylabel 'MiB per second'\nplot $rows using 1:3 with linespoints lw 2 pt 7 notitle\n",
};

int reference_draw(const struct cli *cli, const char *dir, enum reference_scenario scenario, const char *format)
{
    char path[BENCH_PATH_BYTES + 64];
    char line[512];

    snprintf(path, sizeof(path), "%s/%s.csv", dir, reference_files[scenario]);
    FILE *csv = fopen(path, "re");
    if (csv == NULL)
        return cli_error(cli, CLI_IO, "cannot read %s: %s", path, strerror(errno));
    snprintf(path, sizeof(path), "%s/%s.%s", dir, reference_files[scenario], format);
    FILE *script = gnuplot_begin(cli, path, 900, scenario == REF_SCALING ? 400 : 800);
    if (script == NULL) {
        fclose(csv);
        return CLI_UNAVAILABLE;
    }
    fputs("$rows << EOD\n", script);
    while (fgets(line, sizeof(line), csv) != NULL)
        fputs(line, script);
    fclose(csv);
    fprintf(script,
            "EOD\nset datafile separator ','\nset key autotitle columnheader\nset grid\nset yrange [0:*]\n"
            "set format y '%%.0s%%c'\n%sunset multiplot\n",
            plots[scenario]);
    return gnuplot_end(cli, path, script);
}
