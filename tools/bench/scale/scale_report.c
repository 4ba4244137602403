/* The table, the CSV file and the picture of `walrus bench scale`. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "tools/bench/common/gnuplot.h"
#include "tools/bench/scale/scale.h"

const char *scale_axis_name(enum scale_axis axis)
{
    static const char *const names[SCALE_AXES] = {
        [SCALE_BYTES] = "bytes", [SCALE_TOPICS] = "topics", [SCALE_GROUPS] = "groups"};

    return names[axis];
}

void scale_add(struct scale *scale, enum scale_axis axis, uint64_t size, const char *operation, uint64_t elapsed_ns,
               uint64_t count)
{
    if (scale->point_count < SCALE_POINTS_MAX)
        scale->points[scale->point_count++] = (struct scale_point){
            .axis = axis, .size = size, .operation = operation, .ns = (double)elapsed_ns / (double)(count ? count : 1)};
}

static bool is_first(const struct scale *scale, unsigned i)
{
    for (unsigned j = 0; j < i; j++) {
        if (scale->points[j].axis == scale->points[i].axis &&
            strcmp(scale->points[j].operation, scale->points[i].operation) == 0)
            return false;
    }
    return true;
}

/* Calls visit for every point of the line that point `first` begins. */
#define EACH_OF_LINE(scale, first, i)                                                                                  \
    for (unsigned i = (first); i < (scale)->point_count; i++)                                                          \
        if ((scale)->points[i].axis == (scale)->points[first].axis &&                                                  \
            strcmp((scale)->points[i].operation, (scale)->points[first].operation) == 0)

static void print_line(struct scale *scale, unsigned first)
{
    double base = scale->points[first].ns;

    out_printf(&std_out, "%s, as %s grow:\n", scale->points[first].operation,
               scale_axis_name(scale->points[first].axis));
    EACH_OF_LINE(scale, first, i)
    {
        const struct scale_point *point = &scale->points[i];

        if (scale->cli->json)
            continue;
        out_printf(&std_out, "  %16" PRIu64 " %14.0f ns   x %.2f\n", point->size, point->ns,
                   base > 0 ? point->ns / base : 0);
    }
}

static int write_csv(struct scale *scale)
{
    FILE *csv = fopen(scale->options->shared.csv_path, "we");

    if (csv == NULL)
        return cli_error(scale->cli, CLI_IO, "cannot write %s: %s", scale->options->shared.csv_path, strerror(errno));
    fprintf(csv, "axis,size,operation,ns\n");
    for (unsigned i = 0; i < scale->point_count; i++)
        fprintf(csv, "%s,%" PRIu64 ",\"%s\",%.1f\n", scale_axis_name(scale->points[i].axis), scale->points[i].size,
                scale->points[i].operation, scale->points[i].ns);
    return fclose(csv) == 0
               ? CLI_OK
               : cli_error(scale->cli, CLI_IO, "cannot write %s: %s", scale->options->shared.csv_path, strerror(errno));
}

/* One graph for each axis: cost against size, both logarithmic; a flat line is the aim. */
static void write_script(const struct scale *scale, FILE *script)
{
    /* Lines can coincide, as those of the seeks do. Hollow points of different shapes leave each one visible. */
    static const unsigned point_types[] = {6, 12, 4, 2, 8, 10, 1};

    for (unsigned i = 0; i < scale->point_count; i++) {
        if (!is_first(scale, i))
            continue;
        fprintf(script, "$line%u << EOD\n", i);
        EACH_OF_LINE(scale, i, j)
        {
            fprintf(script, "%" PRIu64 " %.4g\n", scale->points[j].size, scale->points[j].ns / 1e9);
        }
        fprintf(script, "EOD\n");
    }
    fprintf(script,
            "set multiplot layout 3,1 title 'walrus with sync=none and at-least-once:1000: "
            "time of one operation (flat is best)'\nset logscale xy\n"
            "set grid\nset key at graph 1.02,1 left top Left reverse\nset lmargin 10\nset rmargin 42\nset format x "
            "'%%.0s%%c'\nset format y '%%.0s %%cs'\n");
    for (unsigned axis = 0; axis < SCALE_AXES; axis++) {
        const char *separator = "plot ";
        unsigned line = 0;

        fprintf(script, "set xlabel '%s %s'\n", axis == SCALE_BYTES ? "size of the log in" : "number of",
                scale_axis_name(axis));
        for (unsigned i = 0; i < scale->point_count; i++) {
            if (scale->points[i].axis != axis || !is_first(scale, i))
                continue;
            fprintf(script, "%s$line%u with linespoints pointtype %u pointsize 1.5 title '%s'", separator, i,
                    point_types[line++ % (sizeof(point_types) / sizeof(point_types[0]))], scale->points[i].operation);
            separator = ", ";
        }
        fprintf(script, "\n");
    }
    fprintf(script, "unset multiplot\n");
}

static int draw(struct scale *scale)
{
    FILE *script = gnuplot_begin(scale->cli, scale->options->shared.plot_path, 900, 1100);

    if (script == NULL)
        return CLI_UNAVAILABLE;
    write_script(scale, script);
    return gnuplot_end(scale->cli, scale->options->shared.plot_path, script);
}

int scale_report(struct scale *scale)
{
    int status = CLI_OK;

    for (unsigned i = 0; i < scale->point_count; i++) {
        const struct scale_point *point = &scale->points[i];

        if (scale->cli->json)
            out_json(&std_out, json_pack("{s:s, s:I, s:s, s:f}", "axis", scale_axis_name(point->axis), "size",
                                         (json_int_t)point->size, "operation", point->operation, "ns", point->ns));
        else if (is_first(scale, i))
            print_line(scale, i);
    }
    if (scale->options->shared.csv_path != NULL)
        status = write_csv(scale);
    if (status == CLI_OK && scale->options->shared.plot_path != NULL)
        status = draw(scale);
    return status;
}
