/* walrus metrics - figures of a log, its topics and the groups on them, in the text format of Prometheus. */
#include "service/report/prometheus.h"
#include "tools/cli/output.h"
#include "tools/cmd/commands.h"

static int print_metrics(struct service *log, void *args)
{
    struct buffer text = {0};
    struct walrus_error error = {0};
    int status = prometheus_add_all(&text, log, NULL, &error) == WALRUS_OK ? CLI_OK : cli_fail(args, &error, NULL);

    if (status == CLI_OK)
        out_write(&std_out, text.bytes, text.length);
    buffer_free(&text);
    return status;
}

static int run_metrics(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    cli->only_reads = true;
    return cli_on_log(cli, false, print_metrics, cli);
}

const struct command cmd_metrics = {
    .name = "metrics",
    .summary = "print metrics for Prometheus",
    .arguments = "[LOG]",
    .arguments_max = 1,
    .doc = "Prints the metrics of the log, its topics and its groups in the Prometheus text format, for example for "
           "the node exporter's textfile collector. A mount provides the same metrics in .walrus/metrics.\v" CLI_LOG_HELP "\n"
           "Most "
           "counters restart at 0 when the log is opened. For JSON, use `walrus stat --json`.",
    .run = run_metrics,
};
