#include "tools/bench/common/bars.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tools/cli/output.h"
#include "tools/bench/common/gnuplot.h"

#define WIDTH 900u
#define LINE_HEIGHT 24u /* of a bar, or of a group's name */
#define GROUP_GAP 0.5   /* lines */
#define TITLE_HEIGHT 60u

struct bar *bars_add(struct bars *bars, const char *group, const char *name, const char *unit, double value, double low,
                     double high)
{
    struct bar *grown = value > 0 ? realloc(bars->list, (bars->count + 1) * sizeof(*grown)) : NULL;

    if (grown == NULL)
        return NULL;
    bars->list = grown;
    grown += bars->count++;
    *grown = (struct bar){.value = value, .low = low, .high = high};
    snprintf(grown->group, sizeof(grown->group), "%s", group);
    snprintf(grown->name, sizeof(grown->name), "%s", name);
    snprintf(grown->unit, sizeof(grown->unit), "%s", unit);
    return grown;
}

static int write_csv(const struct cli *cli, const char *path, const struct bars *bars)
{
    FILE *csv = fopen(path, "we");

    if (csv == NULL)
        return cli_error(cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
    fputs("group,name,unit,value,low,high\n", csv);
    for (size_t i = 0; i < bars->count; i++) {
        const struct bar *bar = &bars->list[i];

        fprintf(csv, "\"%s\",\"%s\",%s,%.3f,%.3f,%.3f\n", bar->group, bar->name, bar->unit, bar->value, bar->low,
                bar->high);
    }
    return fclose(csv) == 0 ? CLI_OK : cli_error(cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
}

static bool is_ours(const struct bar *bar)
{
    return bar->is_ours || strncmp(bar->name, "walrus", 6) == 0 || strcmp(bar->group, "walrus") == 0;
}

static const char *value_text(double value, char text[NUMBER_TEXT_MAX])
{
    if (value >= 100)
        return number_text(value, text);
    snprintf(text, NUMBER_TEXT_MAX, "%.3g", value);
    return text;
}

static bool is_shown(const struct bar *bar)
{
    return bar->label == NULL || bar->label[0] != '\0';
}

static bool share_group(const struct bar *one, const struct bar *other)
{
    return is_shown(other) && strcmp(one->group, other->group) == 0 && strcmp(one->unit, other->unit) == 0;
}

static bool begins_group(const struct bars *bars, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (share_group(&bars->list[index], &bars->list[i]))
            return false;
    }
    return is_shown(&bars->list[index]);
}

/* All bars of a unit have one scale, because a reader compares their lengths across groups too. */
static double longest_of(const struct bars *bars, const char *unit)
{
    double longest = 0;

    for (size_t i = 0; i < bars->count; i++) {
        const struct bar *bar = &bars->list[i];

        if (is_shown(bar) && strcmp(bar->unit, unit) == 0 && bar->value > longest)
            longest = bar->value;
    }
    return longest;
}

/* Writes the heading and the bars that share a group with `first`, from `line` down. Returns the next free line. */
static double write_group(FILE *script, const struct bars *bars, const struct bar *first, double line)
{
    const struct bar *end = bars->list + bars->count;
    double longest = longest_of(bars, first->unit);

    if (first->heading != NULL)
        fprintf(script, "set label '%s'", first->heading);
    else
        fprintf(script, "set label '%s (%s)'", first->group, first->unit);
    fprintf(script, " at screen 0.02, first %.1f font 'sans:Bold'\n", line++);
    for (const struct bar *bar = first; bar < end; bar++) {
        char text[NUMBER_TEXT_MAX];

        if (!share_group(first, bar))
            continue;
        fprintf(script, "set label '%s' at -0.015,%.1f right noenhanced\n", bar->label != NULL ? bar->label : bar->name,
                line);
        fprintf(script, "set object rect from 0,%.2f to %.4f,%.2f fc rgb '%s' fs solid 1 noborder\n", line - 0.38,
                bar->value / longest, line + 0.38, is_ours(bar) ? "#1b6ca8" : "#b8c4cc");
        fprintf(script, "set label '%s' at %.4f,%.1f noenhanced\n", value_text(bar->value, text),
                bar->value / longest + 0.015, line++);
    }
    return line + GROUP_GAP;
}

static int draw(const struct cli *cli, const char *path, const char *title, const struct bars *bars)
{
    double lines = 0;
    double line = 0.5;

    for (size_t i = 0; i < bars->count; i++)
        lines += is_shown(&bars->list[i]) + (begins_group(bars, i) ? 1 + GROUP_GAP : 0);
    if (lines == 0)
        return CLI_OK;
    unsigned height = TITLE_HEIGHT + (unsigned)(lines * LINE_HEIGHT);
    FILE *script = gnuplot_begin(cli, path, WIDTH, height);
    if (script == NULL)
        return CLI_UNAVAILABLE;
    for (size_t i = 0; i < bars->count; i++) {
        if (begins_group(bars, i))
            line = write_group(script, bars, &bars->list[i], line);
    }
    fprintf(
        script,
        "set label '%s' at screen 0.02,%.4f font 'sans:Bold' textcolor rgb '#1b6ca8'\n"
        "unset key\nunset border\nunset tics\nset margins at screen 0.38, at screen 0.98, at screen 0, at screen %.4f\n"
        "plot [0:1.14][%.1f:0] -1 lt nodraw\n",
        title, 1 - 0.45 * TITLE_HEIGHT / height, 1 - (double)TITLE_HEIGHT / height, lines);
    return gnuplot_end(cli, path, script);
}

int bars_end(const struct cli *cli, int status, const struct bench_shared *shared, const char *title, struct bars *bars)
{
    if (status == CLI_OK && shared->csv_path != NULL)
        status = write_csv(cli, shared->csv_path, bars);
    if (status == CLI_OK && shared->plot_path != NULL)
        status = draw(cli, shared->plot_path, title, bars);
    free(bars->list);
    *bars = (struct bars){0};
    return status;
}
