#include "tools/bench/common/bars.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "tools/cli/output.h"
#include "tools/bench/common/gnuplot.h"

#define WIDTH 1000u
#define LINE_HEIGHT 22u  /* of a bar, or of a group's name */
#define FRAME_HEIGHT 70u /* of a graph, beside its bars */
#define TITLE_HEIGHT 40u

void bars_add(struct bars *bars, const char *group, const char *name, const char *unit, double value, double low,
              double high)
{
    struct bar *grown = value > 0 ? realloc(bars->list, (bars->count + 1) * sizeof(*grown)) : NULL;

    if (grown == NULL)
        return;
    bars->list = grown;
    grown += bars->count++;
    *grown = (struct bar){.value = value, .low = low, .high = high};
    snprintf(grown->group, sizeof(grown->group), "%s", group);
    snprintf(grown->name, sizeof(grown->name), "%s", name);
    snprintf(grown->unit, sizeof(grown->unit), "%s", unit);
}

void bars_free(struct bars *bars)
{
    free(bars->list);
    *bars = (struct bars){0};
}

int bars_write_csv(const struct cli *cli, const char *path, const struct bars *bars)
{
    FILE *csv = path != NULL ? fopen(path, "we") : NULL;

    if (path == NULL)
        return CLI_OK;
    if (csv == NULL)
        return cli_error(cli, CLI_IO, "%s: %s", path, strerror(errno));
    fputs("group,name,unit,value,low,high\n", csv);
    for (size_t i = 0; i < bars->count; i++) {
        const struct bar *bar = &bars->list[i];

        fprintf(csv, "\"%s\",\"%s\",%s,%.3f,%.3f,%.3f\n", bar->group, bar->name, bar->unit, bar->value, bar->low,
                bar->high);
    }
    return fclose(csv) == 0 ? CLI_OK : cli_error(cli, CLI_IO, "%s: %s", path, strerror(errno));
}

static bool is_first_of_unit(const struct bars *bars, size_t i)
{
    for (size_t j = 0; j < i; j++) {
        if (strcmp(bars->list[j].unit, bars->list[i].unit) == 0)
            return false;
    }
    return true;
}

/* Of a graph: the bars of one unit, in their order, with a line for each group's name. */
struct graph {
    const char *unit;
    unsigned lines;
    double low; /* of all that is shown */
    double high;
};

static bool is_ours(const struct bar *bar)
{
    return strncmp(bar->name, "walrus", 6) == 0 || strcmp(bar->group, "walrus") == 0;
}

static const char *value_text(double value, char text[NUMBER_TEXT_MAX])
{
    if (value >= 100)
        return number_text(value, text);
    snprintf(text, NUMBER_TEXT_MAX, "%.3g", value);
    return text;
}

/* Visits what belongs to a unit; writes rows for gnuplot unless script is NULL. */
static void lay_out(const struct bars *bars, struct graph *graph, FILE *script)
{
    const char *group = "walrus";
    unsigned line = 0;

    for (size_t i = 0; i < bars->count; i++) {
        const struct bar *bar = &bars->list[i];
        char text[NUMBER_TEXT_MAX];

        if (strcmp(bar->unit, graph->unit) != 0)
            continue;
        if (strcmp(bar->group, group) != 0) {
            group = bar->group;
            line++;
            if (script != NULL)
                fprintf(script, "0 %u \"\" 0 \"%s\"\n", line, group);
        }
        line++;
        if (graph->low == 0 || bar->value < graph->low)
            graph->low = bar->value;
        if (bar->value > graph->high)
            graph->high = bar->value;
        if (script != NULL)
            fprintf(script, "%.6g %u \"%s\" %d \"%s\"\n", bar->value, line, bar->name,
                    is_ours(bar) ? 0x1b6ca8 : 0xb8c4cc, value_text(bar->value, text));
    }
    graph->lines = line;
}

/* Bars begin at a power of ten below the shortest. */
static void draw_graph(FILE *script, const struct bars *bars, struct graph *graph, double top, double height)
{
    double from = pow(10, floor(log10(graph->low) - 0.3));
    double to = graph->high * pow(graph->high / from, 0.12);

    fprintf(script, "$rows << EOD\n");
    lay_out(bars, graph, script);
    fprintf(script, "EOD\n");
    fprintf(script,
            "set size 1,%.4f\nset origin 0,%.4f\nset logscale x\nset xrange [%g:%g]\nset yrange [%u.7:0.3]\n"
            "set xlabel '%s' offset 0,0.5\nset lmargin 42\nset format x '%%.0s%%c'\nunset key\nset grid x\n"
            "set ytics scale 0 noenhanced\nset style fill solid 1.0 noborder\n"
            "plot $rows using (%g):2:(%g):($1 > 0 ? $1 : %g):($2-0.38):($2+0.38):4:ytic(3) with boxxyerror lc rgb "
            "variable, $rows using ($1 > 0 ? $1 : %g):2:5 with labels left offset 0.6,0 noenhanced\n",
            height, top - height, from, to, graph->lines, graph->unit, from, from, from,
            from * 1.0001); /* inside: drawn */
}

int bars_draw(const struct cli *cli, const char *path, const char *title, const struct bars *bars)
{
    unsigned height = TITLE_HEIGHT;
    FILE *script;
    double top;

    if (path == NULL || bars->count == 0)
        return CLI_OK;
    for (size_t i = 0; i < bars->count; i++) {
        struct graph graph = {.unit = bars->list[i].unit};

        if (!is_first_of_unit(bars, i))
            continue;
        lay_out(bars, &graph, NULL);
        height += graph.lines * LINE_HEIGHT + FRAME_HEIGHT;
    }
    script = gnuplot_begin(cli, path, WIDTH, height);
    if (script == NULL)
        return CLI_UNAVAILABLE;
    fprintf(script, "set multiplot title '%s'\n", title);
    top = 1 - (double)TITLE_HEIGHT / height;
    for (size_t i = 0; i < bars->count; i++) {
        struct graph graph = {.unit = bars->list[i].unit};
        double share;

        if (!is_first_of_unit(bars, i))
            continue;
        lay_out(bars, &graph, NULL);
        share = (double)(graph.lines * LINE_HEIGHT + FRAME_HEIGHT) / height;
        draw_graph(script, bars, &graph, top, share);
        top -= share;
    }
    fputs("unset multiplot\n", script);
    return gnuplot_end(cli, path, script);
}

int bars_end(const struct cli *cli, int status, const char *csv_path, const char *plot_path, const char *title,
             struct bars *bars)
{
    if (status == CLI_OK)
        status = bars_write_csv(cli, csv_path, bars);
    if (status == CLI_OK)
        status = bars_draw(cli, plot_path, title, bars);
    bars_free(bars);
    return status;
}
