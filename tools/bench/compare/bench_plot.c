#include "tools/bench/compare/bench_plot.h"

#include <stdlib.h>

#include "tools/bench/common/bars.h"
#include "tools/bench/common/gnuplot.h"

#define SAMPLES_MAX 2000u /* of a side: 100 seconds; what comes later is not drawn */

void bench_plot_sample(struct bench *bench, unsigned side, double elapsed_s, double entries_per_second)
{
    struct bench_plot *plot = bench->plot;

    if (plot == NULL || bench->run != 0)
        return;
    if (plot->samples == NULL)
        plot->samples = calloc((size_t)BENCH_SIDES_MAX * SAMPLES_MAX, sizeof(*plot->samples));
    if (plot->samples == NULL || plot->sample_counts[side] == SAMPLES_MAX)
        return;
    plot->samples[side * SAMPLES_MAX + plot->sample_counts[side]++] =
        (struct bench_sample){elapsed_s, entries_per_second};
}

static void add_line(struct bench *bench, const struct bench_scenario *scenario, unsigned number)
{
    struct bench_plot *plot = bench->plot;
    const struct bench_side *side = &scenario->sides[number];
    struct bench_line *grown = realloc(plot->lines, (plot->line_count + 1) * sizeof(*grown));
    size_t count = plot->sample_counts[number];
    bool many = bench->options->kind == BENCH_READS; /* scenarios */
    char sync[TIME_TEXT_MAX];
    double low;
    double high;
    double rate = bench_median(side->rates, bench->options->runs, &low, &high);

    if (grown == NULL)
        return;
    plot->lines = grown;
    grown += plot->line_count++;
    *grown = (struct bench_line){.threads = bench->threads,
                                 .side = side->name,
                                 .rate = rate,
                                 .rate_low = low,
                                 .rate_high = high,
                                 .p50_ns = histogram_quantile(&side->latency, 0.5),
                                 .p99_ns = histogram_quantile(&side->latency, 0.99),
                                 .p999_ns = histogram_quantile(&side->latency, 0.999),
                                 .max_ns = side->latency.max_ns};
    snprintf(grown->group, sizeof(grown->group), "%s%s%s, sync %s", many ? scenario->name : "", many ? ", " : "",
             side->name, walrus_sync_policy_text(&bench->sync, sync));
    snprintf(grown->title, sizeof(grown->title), "%s, %u thread%s", grown->group, bench->threads,
             bench->threads == 1 ? "" : "s");
    char policy[TIME_TEXT_MAX];
    snprintf(grown->heading, sizeof(grown->heading), "%s, %s (sync=%s), %u thread%s",
             strstr(scenario->name, "one at") != NULL ? "Single appends" : "Batches",
             bench->sync.mode == WALRUS_SYNC_EACH ? "each synced to disk" : "not waiting for the disk",
             walrus_sync_policy_text(&bench->sync, policy), bench->threads,
             bench->threads == 1 ? "" : "s");
    grown->samples = calloc(count + 1, sizeof(*grown->samples));
    if (grown->samples != NULL && count > 0) {
        memcpy(grown->samples, plot->samples + number * SAMPLES_MAX, count * sizeof(*grown->samples));
        grown->sample_count = count;
    }
}

void bench_plot_add(struct bench *bench, const struct bench_scenario *scenario)
{
    struct bench_plot *plot = bench->plot;

    if (plot == NULL)
        return;
    for (unsigned i = 0; i < scenario->side_count; i++)
        add_line(bench, scenario, i);
    memset(plot->sample_counts, 0, sizeof(plot->sample_counts));
}

/* Only what most threads did: a line for each number of them would leave room for nothing but their names. */
static void plot_blocks(FILE *script, const char *name, const struct bench_plot *plot, const char *style)
{
    const char *separator = "plot ";
    unsigned most = 0;

    for (size_t i = 0; i < plot->line_count; i++)
        most = plot->lines[i].threads > most ? plot->lines[i].threads : most;
    for (size_t i = 0; i < plot->line_count; i++) {
        if (plot->lines[i].threads != most)
            continue;
        fprintf(script, "%s$%s%zu %s title '%s'", separator, name, i, style, plot->lines[i].title);
        separator = ", ";
    }
    fputs("\n", script);
}

static void write_time(FILE *script, const struct bench_plot *plot)
{
    for (size_t i = 0; i < plot->line_count; i++) {
        fprintf(script, "$time%zu << EOD\n", i);
        for (size_t j = 0; j < plot->lines[i].sample_count; j++)
            fprintf(script, "%.3f %.1f\n", plot->lines[i].samples[j].elapsed_s,
                    plot->lines[i].samples[j].entries_per_second);
        if (plot->lines[i].sample_count == 0)
            fprintf(script, "0 %.1f\n", plot->lines[i].rate);
        fputs("EOD\n", script);
    }
    fputs("set title 'throughput over time'\nset xlabel 'seconds' offset 0,0.5\nset ylabel 'entries per "
          "second'\n"
          "set yrange [0:*]\n",
          script);
    plot_blocks(script, "time", plot, "with lines");
}

static void write_latency(FILE *script, const struct bench_plot *plot)
{
    for (size_t i = 0; i < plot->line_count; i++) {
        const struct bench_line *line = &plot->lines[i];

        fprintf(script, "$latency%zu << EOD\n1 %.4g\n2 %.4g\n3 %.4g\n4 %.4g\nEOD\n", i, (double)line->p50_ns / 1e9,
                (double)line->p99_ns / 1e9, (double)line->p999_ns / 1e9, (double)line->max_ns / 1e9);
    }
    fputs("set title 'latency of one call (logarithmic, lower is better)'\nset xlabel ''\nset ylabel ''\nset format y "
          "'%.0s %cs'\nset yrange [*:*]\nset logscale y\n"
          "set xrange [0.8:4.2]\nset xtics ('median' 1, '99 in 100 (p99)' 2, '999 in 1,000 (p99.9)' 3, 'slowest' 4)\n",
          script);
    plot_blocks(script, "latency", plot, "with linespoints");
    fputs("unset logscale y\nset format y '%.0s%c'\nset xrange [*:*]\nset xtics autofreq\n", script);
}

static bool is_first_of_group(const struct bench_plot *plot, size_t i)
{
    for (size_t j = 0; j < i; j++) {
        if (strcmp(plot->lines[j].group, plot->lines[i].group) == 0)
            return false;
    }
    return true;
}

static void write_scaling(FILE *script, const struct bench_plot *plot)
{
    const char *separator = "plot ";

    for (size_t i = 0; i < plot->line_count; i++) {
        if (!is_first_of_group(plot, i))
            continue;
        fprintf(script, "$threads%zu << EOD\n", i);
        for (size_t j = i; j < plot->line_count; j++) {
            if (strcmp(plot->lines[j].group, plot->lines[i].group) == 0)
                fprintf(script, "%u %.1f\n", plot->lines[j].threads, plot->lines[j].rate);
        }
        fputs("EOD\n", script);
    }
    fputs("set title 'scaling with the number of threads (logarithmic)'\nset xlabel 'threads' offset 0,0.5\nset ylabel "
          "'entries per second'\nset yrange "
          "[*:*]\nset logscale "
          "y\n",
          script);
    for (size_t i = 0; i < plot->line_count; i++) {
        if (!is_first_of_group(plot, i))
            continue;
        fprintf(script, "%s$threads%zu using 1:2:xtic(1) with linespoints title '%s'", separator, i, plot->lines[i].group);
        separator = ", ";
    }
    fputs("\n", script);
}

/* Sides that differ by much in few numbers: bars say more than lines. */
static int draw_peers(struct bench *bench)
{
    const struct bench_plot *plot = bench->plot;
    struct bars bars = {0};

    for (size_t i = 0; i < plot->line_count; i++) {
        const struct bench_line *line = &plot->lines[i];

        bars_add(&bars, line->heading, line->side, "entries per second", line->rate, line->rate_low, line->rate_high);
    }
    return bars_end(bench->cli, CLI_OK, &(struct bench_shared){.plot_path = bench->options->shared.plot_path},
                    "Appends per second: walrus with retention=all, and other logs (longer is better)", &bars);
}

int bench_plot_draw(struct bench *bench)
{
    struct bench_plot *plot = bench->plot;
    const char *path = bench->options->shared.plot_path;
    bool scales = bench->options->threads_count > 1;

    if (plot == NULL || plot->line_count == 0)
        return CLI_OK;
    if (bench->options->kind == BENCH_PEERS)
        return draw_peers(bench);
    FILE *script = gnuplot_begin(bench->cli, path, 900, scales ? 1050 : 700);
    if (script == NULL)
        return CLI_UNAVAILABLE;
    fprintf(script,
            "set multiplot layout %d,1 title 'walrus with retention=all'\nset grid\nset lmargin 12\n"
            "set key outside below noenhanced\nset format y "
            "'%%.0s%%c'\n",
            scales ? 3 : 2);
    write_time(script, plot);
    write_latency(script, plot);
    if (scales)
        write_scaling(script, plot);
    fputs("unset multiplot\n", script);
    return gnuplot_end(bench->cli, path, script);
}

void bench_plot_free(struct bench *bench)
{
    struct bench_plot *plot = bench->plot;

    if (plot == NULL)
        return;
    for (size_t i = 0; i < plot->line_count; i++)
        free(plot->lines[i].samples);
    free(plot->lines);
    free(plot->samples);
}
