/* walrus compress - packs a log or a topic at once, and turns compression on and off. */
#include <stdio.h>

#include "service/partitions/partitions.h"
#include "service/core/compression.h"
#include "tools/cli/log_notes.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/cmd/commands.h"
#include "tools/report/topics.h"

enum { KEY_ON = CLI_KEY_PRIVATE, KEY_OFF };

/* Nearly every topic has a small block that stays plain. Less than this is not worth a line. */
#define NOTABLE_BYTES (UINT64_C(64) << 10)

struct compress {
    struct cli *cli;
    const char *topic;               /* NULL: the whole log */
    enum walrus_compression setting; /* to store first */
    struct progress progress;
    uint64_t done_bytes;
    uint64_t saved_bytes;
    uint64_t entry_bytes; /* the size of the topics as files */
    bool has_damage;
};

static error_t parse(int key, char *argument, struct argp_state *state) /* NOLINT(readability-non-const-parameter) */
{
    struct compress *compress = state->input;
    enum walrus_compression setting = key == KEY_ON ? WALRUS_COMPRESSION_ON : WALRUS_COMPRESSION_OFF;
    (void)argument;
    switch (key) {
    case KEY_ON:
    case KEY_OFF:
        if (compress->setting != WALRUS_COMPRESSION_UNSET && compress->setting != setting)
            argp_error(state, "give either --on or --off");
        compress->setting = setting;
        return 0;
    case ARGP_KEY_END:
        if (compress->setting != WALRUS_COMPRESSION_UNSET && compress->cli->argument_count > 0)
            argp_error(state, "--on and --off apply to the whole log, so leave out the topic");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* ---- packing ---- */

static enum walrus_code pack(struct compress *compress, struct service *log, const char *topic,
                             struct walrus_error *error)
{
    struct service_packing packing = {0};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && !packing.progress.complete) {
        code = service_compress_step(log, topic, &packing, error);
        progress_update(&compress->progress, compress->done_bytes + packing.progress.done_bytes);
    }
    compress->done_bytes += packing.progress.done_bytes;
    compress->saved_bytes += packing.progress.saved_bytes;
    return code;
}

/* A partition may not have been created yet. A node's copy has all partitions of a topic or none. */
static enum walrus_code pack_partitions(struct compress *compress, struct service *log, struct walrus_error *error)
{
    struct partitions found;
    char name[WALRUS_NAME_MAX + 1];
    enum walrus_code code = partitions_find(log, compress->topic, &found, error);
    for (uint32_t i = 0; code == WALRUS_OK && i < found.count; i++) {
        code = pack(compress, log, partitions_name(&found, i, name), error);
        if (code == WALRUS_E_NOT_FOUND && i > 0)
            code = WALRUS_OK;
    }
    return code;
}

static enum walrus_code read_space(const struct compress *compress, struct service *log, struct walrus_space *space,
                                   struct walrus_error *error)
{
    enum walrus_code code;
    if (compress->topic == NULL) {
        struct service_space of_log = {0};
        code = service_space_info(log, &of_log, error);
        *space = of_log.blocks;
    } else {
        struct topic_report report;
        code = topic_report_read(log, compress->topic, &report, error);
        *space = report.space;
        topic_report_free(&report);
    }
    return code;
}

static enum walrus_code pack_all(struct compress *compress, struct service *log, struct walrus_error *error)
{
    struct walrus_space space;
    enum walrus_code code = read_space(compress, log, &space, error);
    if (code != WALRUS_OK)
        return code;
    progress_begin(&compress->progress, "compress", true, space.waiting_bytes);
    code = compress->topic != NULL ? pack_partitions(compress, log, error) : pack(compress, log, NULL, error);
    progress_end(&compress->progress);
    return code;
}

/* ---- the command ---- */

static int add_topic(const char *name, struct topic_report *report, void *context)
{
    struct compress *compress = context;
    compress->entry_bytes += report->info.next_offset - report->info.first_offset;
    if (report->info.damages > 0) {
        cli_note(compress->cli, "'%s' is damaged, and damaged blocks are not packed (run `walrus check` for details)",
                 name);
        compress->has_damage = true;
    }
    return 0;
}

/* The figures are totals, because the steps also count unused room and blocks that they leave plain. */
static void print_space(const struct compress *compress, const struct walrus_space *space)
{
    char texts[2][NUMBER_TEXT_MAX];
    out_printf(&std_out, "the %s now takes %s bytes on disk for %s bytes of entries\n",
               compress->topic != NULL ? "topic" : "log", bytes_text((double)space->disk_bytes, texts[0]),
               bytes_text((double)compress->entry_bytes, texts[1]));
    uint64_t explained = space->packed_bytes + space->waiting_bytes;
    uint64_t plain = space->disk_bytes > explained ? space->disk_bytes - explained : 0;
    if (plain < NOTABLE_BYTES || plain < space->disk_bytes / 10)
        return;
    out_printf(&std_out, "%s bytes stay uncompressed", bytes_text((double)plain, texts[0]));
    /* A block is tried only once, so the damage that an earlier process has met is not known here. */
    if (!compress->has_damage)
        out_text(&std_out, "; the usual causes are small topics and data that does not shrink, and `walrus check` "
                           "finds any other");
    out_text(&std_out, "\n");
}

static void print_summary(const struct compress *compress, bool is_on, const struct walrus_space *space)
{
    if (compress->cli->json) {
        out_json(&std_out, json_pack("{s:o, s:b, s:o, s:o, s:o, s:o}", "topic",
                                     compress->topic != NULL ? json_name(compress->topic) : json_null(), "compress",
                                     (int)is_on, "done_bytes", json_u64(compress->done_bytes), "saved_bytes",
                                     json_u64(compress->saved_bytes), "disk_bytes", json_u64(space->disk_bytes),
                                     "pack_waiting_bytes", json_u64(space->waiting_bytes)));
    } else if (is_on) {
        if (compress->setting == WALRUS_COMPRESSION_ON)
            out_text(&std_out, "compression is on\n");
        print_space(compress, space);
    } else {
        out_text(&std_out, "compression is off\n");
    }
}

static int refuse_while_off(const struct cli *cli)
{
    (void)cli_error(cli, 0, "compression is off for this log");
    (void)fputs("  hint: `walrus compress --on` turns it on\n", stderr);
    return CLI_UNAVAILABLE;
}

static int compress_log(struct service *log, void *args)
{
    struct compress *compress = args;
    const struct cli *cli = compress->cli;
    const struct compression_options options = {.setting = compress->setting};
    struct walrus_error error = {0};
    struct service_space before;
    struct walrus_space space;
    bool changed = false;
    if (service_space_info(log, &before, &error) != WALRUS_OK ||
        service_compression_apply(log, &options, &changed, &error) != WALRUS_OK)
        return cli_fail(cli, &error, NULL);
    bool is_on = (before.compression == WALRUS_COMPRESSION_ON) != changed;
    if (!is_on && compress->setting == WALRUS_COMPRESSION_UNSET)
        return refuse_while_off(cli);
    if ((is_on && pack_all(compress, log, &error) != WALRUS_OK) ||
        read_space(compress, log, &space, &error) != WALRUS_OK)
        return cli_fail(cli, &error, NULL);
    if (is_on && !cli->json) {
        int status = topics_for_each(cli, log, compress->topic, add_topic, compress);
        if (status != CLI_OK)
            return status;
    }
    print_summary(compress, is_on, &space);
    if (is_on && log_wants_notes() && cli_log_is_replica(cli, log))
        cli_note(cli, "only one server's copy was packed now; other nodes of a cluster pack theirs in the background");
    return CLI_OK;
}

static int run_compress(struct cli *cli, int argc, char **argv)
{
    struct compress compress = {.cli = cli};
    cli_parse(cli, argc, argv, &compress);
    if (cli->argument_count > 0) {
        compress.topic = cli->arguments[0];
        if (cli_check_topic_name(cli, compress.topic) != CLI_OK)
            return CLI_USAGE;
    }
    return cli_on_log(cli, false, compress_log, &compress);
}

static const struct argp_option compress_options[] = {
    {"on", KEY_ON, NULL, 0, "turn compression on first", 0},
    {"off", KEY_OFF, NULL, 0, "turn compression off, and pack nothing; packs stay as they are", 0},
    {0},
};

const struct command cmd_compress = {
    .name = "compress",
    .summary = "pack the log or a topic now, or turn compression on or off",
    .parse = parse,
    .arguments = "[TOPIC]",
    .arguments_max = 1,
    .doc = "Packs all entries of the log, or of TOPIC, without waiting for the background work. Entries stay the same "
           "and take less space. Others can use the log meanwhile if a daemon serves it, and it is safe to interrupt "
           "the command.\vIf compression is off, the exit code is 69. In a cluster, the setting applies to all nodes, "
           "but only the node that is asked packs at once.\n"
           "--json prints one object: topic, compress, done_bytes, saved_bytes, disk_bytes, pack_waiting_bytes.",
    .options = compress_options,
    .run = run_compress,
};
