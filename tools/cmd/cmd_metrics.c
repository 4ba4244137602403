/* walrus metrics - figures of a log, its topics and the groups on them, in the text format of Prometheus. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/text/metrics.h"
#include "tools/cmd/commands.h"
#include "tools/report/topics.h"

/* All lines of one metric stand together, so those of the topics are collected, a text for each metric. */
struct lines {
    FILE *file;
    char *text;
    size_t length;
};

struct metrics {
    struct lines lines[METRIC_COUNT];
};

/* A label's value: names have no control characters, and what is not UTF-8 is shown as \xHH. */
static void put_label(FILE *file, const char *label, const char *name)
{
    json_t *shown = json_name(name);
    const char *text = shown != NULL ? json_string_value(shown) : name;

    fprintf(file, "%s=\"", label);
    for (; *text != '\0'; text++) {
        if (*text == '"' || *text == '\\')
            putc('\\', file);
        putc(*text, file);
    }
    putc('"', file);
    json_decref(shown);
}

static void add_line(struct metrics *metrics, int metric, const char *topic, const char *group, uint64_t value)
{
    FILE *file = metrics->lines[metric].file;

    fprintf(file, "%s{", metrics_of_topics[metric].name);
    put_label(file, "topic", topic);
    if (group != NULL) {
        putc(',', file);
        put_label(file, "group", group);
    }
    fprintf(file, "} %" PRIu64 "\n", value);
}

static int add_topic(const char *name, struct topic_report *report, void *context)
{
    uint64_t values[METRIC_COUNT];

    metrics_of_topic(&report->info, values);
    for (int i = 0; i < METRIC_FIRST_OF_GROUPS; i++)
        add_line(context, i, name, NULL, values[i]);
    for (size_t j = 0; j < report->group_count; j++) {
        metrics_of_cursor(&report->groups[j].cursor, values);
        for (int i = METRIC_FIRST_OF_GROUPS; i < METRIC_COUNT; i++)
            add_line(context, i, name, report->groups[j].name, values[i]);
    }
    return 0;
}

static void print_head(const char *name, const char *type, const char *help)
{
    out_printf(&std_out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void print_log(const struct walrus_log_info *info)
{
    struct log_metric figures[LOG_METRICS_MAX];
    size_t count = metrics_of_log(info, figures);

    print_head("walrus_info", "gauge", "What runs.");
    out_printf(&std_out, "walrus_info{version=\"%s\",backend=\"%s\"} 1\n", walrus_version(),
               info->backend == WALRUS_BACKEND_MMAP ? "mmap" : "fd");
    for (size_t i = 0; i < count; i++) {
        char value[METRIC_VALUE_MAX];

        print_head(figures[i].metric, figures[i].type, figures[i].help);
        out_printf(&std_out, "%s %s\n", figures[i].metric, metric_value(&figures[i], value));
    }
}

static int collect(const struct cli *cli, struct service *log, struct metrics *metrics)
{
    int status = CLI_OK;

    for (int i = 0; i < METRIC_COUNT && status == CLI_OK; i++) {
        metrics->lines[i].file = open_memstream(&metrics->lines[i].text, &metrics->lines[i].length);
        if (metrics->lines[i].file == NULL)
            status = cli_error(cli, CLI_UNAVAILABLE, "out of memory");
    }
    if (status == CLI_OK)
        status = topics_for_each(cli, log, NULL, add_topic, metrics);
    for (int i = 0; i < METRIC_COUNT; i++) {
        struct lines *lines = &metrics->lines[i];

        if (lines->file != NULL && fclose(lines->file) != 0 && status == CLI_OK)
            status = cli_error(cli, CLI_UNAVAILABLE, "out of memory");
        if (status == CLI_OK && lines->length > 0) {
            print_head(metrics_of_topics[i].name, metrics_of_topics[i].type, metrics_of_topics[i].help);
            out_write(&std_out, lines->text, lines->length);
        }
        free(lines->text);
    }
    return status;
}

static int print_metrics(struct service *log, void *args)
{
    static struct metrics metrics;
    const struct cli *cli = args;
    struct walrus_log_info info;
    struct walrus_error error = {0};

    if (service_log_info(log, &info, &error) != WALRUS_OK)
        return cli_fail(cli, &error, NULL);
    print_log(&info);
    return collect(cli, log, &metrics);
}

static int run_metrics(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    return cli_on_log(cli, false, print_metrics, cli);
}

const struct command cmd_metrics = {
    .name = "metrics",
    .summary = "print metrics for Prometheus",
    .doc = "Prints the metrics of the log, its topics and its groups in the Prometheus text format, for example for "
           "the node exporter's textfile collector. A mount provides the same metrics in .walrus/metrics.\vMost "
           "counters restart at 0 when the log is opened. For JSON, use `walrus stat --json`.",
    .run = run_metrics,
};
