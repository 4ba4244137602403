/* walrus check - verifies a log that nobody has open, and says where exactly it is damaged. */
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/cmd/commands.h"
#include "tools/report/items.h"
#include "tools/cli/progress.h"
#include "tools/report/repair.h"

struct check {
    struct cli *cli;
    bool verbose;
    bool repair;
    bool dry_run;
    uint64_t flaws; /* damaged items that cost no entry */

    struct progress progress;
    uint64_t done_bytes;   /* of the blocks before the one that is being looked at */
    uint64_t block_offset; /* where that one begins */
    uint64_t block_bytes;
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct check *check = state->input;

    (void)argument;
    switch (key) {
    case 'v':
        check->verbose = true;
        return 0;
    case 'r':
        check->repair = true;
        return 0;
    case 'n':
        check->dry_run = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* What a crash may leave behind (recovery drops it and nothing acknowledged is in it), and what was trimmed. */
static bool is_note(enum walrus_verdict verdict)
{
    return verdict == WALRUS_VERDICT_TORN || verdict == WALRUS_VERDICT_UNCOMMITTED ||
           verdict == WALRUS_VERDICT_SUPERSEDED || verdict == WALRUS_VERDICT_TRIMMED || verdict == WALRUS_VERDICT_GONE;
}

/* The blocks are most of a log. Each is shown as a whole before what is in it. */
static void note_progress(struct check *check, const struct walrus_item *item)
{
    if (!check->progress.visible || item->segment == WALRUS_NOWHERE)
        return;
    if (item->kind == WALRUS_ITEM_BLOCK) {
        check->done_bytes += check->block_bytes;
        check->block_offset = item->file_offset;
        check->block_bytes = item->file_bytes;
    } else if (item->file_offset > check->block_offset &&
               item->file_offset - check->block_offset < check->block_bytes) {
        progress_update(&check->progress, check->done_bytes + item->file_offset - check->block_offset);
    }
}

static bool is_flaw(const struct walrus_item *item)
{
    if (item->verdict != WALRUS_VERDICT_DAMAGED)
        return false;
    if (item->kind == WALRUS_ITEM_BLOCK) /* its header was corrected for reading */
        return true;
    return item->kind == WALRUS_ITEM_GAP && strstr(item->note, WALRUS_NOTE_NO_LOSS) != NULL;
}

static int visit(const struct walrus_item *item, void *context)
{
    struct check *check = context;

    note_progress(check, item);
    if (item->verdict == WALRUS_VERDICT_OK || (is_note(item->verdict) && !check->verbose))
        return 0;
    progress_hide(&check->progress);
    if (check->cli->json) {
        out_json(&std_out, item_json(item, false));
        return std_out.error != 0;
    }
    const char *kind = item_kind_name(item->kind);
    check->flaws += is_flaw(item);
    if (is_flaw(item) && item->kind == WALRUS_ITEM_GAP)
        kind = "pack"; /* "gap" would suggest that entries are missing */
    out_printf(&std_out, "%s: %s at %s:%" PRIu64 ", %" PRIu64 " bytes", item_verdict_name(item->verdict),
               kind, item->file, item->file_offset, item->file_bytes);
    if (item->topic_name != NULL)
        out_printf(&std_out, ", topic '%s'", item->topic_name);
    else if (item->topic_id != 0)
        out_printf(&std_out, ", topic id %" PRIu64, item->topic_id);
    if (item->topic_id != 0 && item->sequence != WALRUS_NOWHERE)
        out_printf(&std_out, ", sequence %" PRIu64, item->sequence);
    if (item->note[0] != '\0')
        out_printf(&std_out, ": %s", item->note);
    out_text(&std_out, "\n");
    return std_out.error != 0;
}

static void print_summary(const struct check *check, const struct walrus_inspect_summary *summary, bool clean)
{
    if (check->cli->json) {
        out_json(&std_out, json_pack("{s:s, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}",
                                     "type", "summary", "clean", (int)clean, "topics", json_u64(summary->topics),
                                     "segments", json_u64(summary->segments), "blocks", json_u64(summary->blocks),
                                     "entries", json_u64(summary->entries), "payload_bytes",
                                     json_u64(summary->payload_bytes), "cursors", json_u64(summary->cursors), "torn",
                                     json_u64(summary->torn), "uncommitted", json_u64(summary->uncommitted),
                                     "superseded", json_u64(summary->superseded), "trimmed", json_u64(summary->trimmed),
                                     "damaged", json_u64(summary->damaged), "missing", json_u64(summary->missing),
                                     "unknown", json_u64(summary->unknown), "gone", json_u64(summary->gone)));
        return;
    }
    char size[SIZE_TEXT_MAX];
    out_printf(&std_out,
               "%s: %" PRIu64 " %s, %" PRIu64 " %s, %" PRIu64 " %s, %" PRIu64 " %s, %s payload bytes, %" PRIu64 " %s\n",
               clean ? "clean" : "damaged", summary->topics, noun_for(summary->topics, "topic", "topics"),
               summary->segments, noun_for(summary->segments, "segment", "segments"), summary->blocks,
               noun_for(summary->blocks, "block", "blocks"), summary->entries,
               noun_for(summary->entries, "entry", "entries"), size_text(summary->payload_bytes, size),
               summary->cursors, noun_for(summary->cursors, "cursor", "cursors"));
    if (!clean)
        out_printf(&std_out, "damaged: %" PRIu64 " damaged, %" PRIu64 " missing, %" PRIu64 " unknown\n",
                   summary->damaged, summary->missing, summary->unknown);
    if (!clean && check->flaws == summary->damaged + summary->missing + summary->unknown)
        out_text(&std_out, WALRUS_NOTE_NO_LOSS "; `walrus check --repair` corrects all of this damage\n");
    if (summary->torn + summary->uncommitted + summary->superseded > 0)
        out_printf(&std_out,
                   "notes: %" PRIu64 " torn, %" PRIu64 " uncommitted, %" PRIu64
                   " superseded; these are normal after a crash and hold no acknowledged entries%s\n",
                   summary->torn, summary->uncommitted, summary->superseded, check->verbose ? "" : " (-v lists them)");
    if (summary->gone > 0)
        out_printf(&std_out, "gone: %" PRIu64 " items that an earlier repair dropped%s\n", summary->gone,
                   check->verbose ? "" : " (-v lists them)");
    if (summary->trimmed > 0)
        out_printf(&std_out, "trimmed: %" PRIu64 " items whose space is not freed yet; this is normal\n",
                   summary->trimmed);
}

/* Of the files of the log, as far as they can be seen. */
static uint64_t log_bytes(const struct walrus_options *options)
{
    const char *key = options->instance_key != NULL ? options->instance_key : "";
    char path[PATH_MAX];
    uint64_t total = 0;
    struct dirent *entry;
    struct stat attributes;

    snprintf(path, sizeof(path), "%s/%s", options->data_dir, key);
    DIR *directory = opendir(path);
    while (directory != NULL && (entry = readdir(directory)) != NULL) {
        if (fstatat(dirfd(directory), entry->d_name, &attributes, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(attributes.st_mode))
            total += (uint64_t)attributes.st_size;
    }
    if (directory != NULL)
        closedir(directory);
    return total;
}

static int run_check(struct cli *cli, int argc, char **argv)
{
    struct check check = {.cli = cli};
    struct walrus_options log_options;
    struct walrus_inspect_summary summary = {0};
    struct walrus_error error = {0};
    enum walrus_code code;
    bool clean;
    int status;

    cli_parse(cli, argc, argv, &check);
    status = cli_options(cli, &log_options);
    if (status != CLI_OK)
        return status;
    if (check.repair || check.dry_run) {
        status = repair_log(cli, &std_out, &log_options, check.dry_run);
        if (status != CLI_OK)
            return status;
    }
    progress_begin(&check.progress, "check", true, log_bytes(&log_options));
    code = walrus_inspect(log_options.data_dir, log_options.instance_key, 0, visit, &check, &summary, &error);
    progress_end(&check.progress);
    if (code != WALRUS_OK) {
        out_flush(&std_out);
        return cli_fail_log(
            cli, &error,
            error.code == WALRUS_E_DAMAGED
                ? "`walrus check --dry-run` shows what a repair would do, and `walrus check --repair` does it"
                : NULL);
    }
    clean = summary.damaged == 0 && summary.missing == 0 && summary.unknown == 0;
    print_summary(&check, &summary, clean);
    return clean ? CLI_OK : CLI_DATA;
}

static const struct argp_option check_options[] = {
    {"verbose", 'v', NULL, 0,
     "also list harmless remains of crashes (torn tails, uncommitted batches), trimmed items, and items that a repair "
     "dropped",
     0},
    {"repair", 'r', NULL, 0,
     "repair the log: keep everything that is intact, record what is lost, and save the dropped bytes in the data "
     "directory",
     0},
    {"dry-run", 'n', NULL, 0, "report what --repair would do, but change nothing", 0},
    {0}};

const struct command cmd_check = {
    .name = "check",
    .summary = "verify or repair a log",
    .parse = parse,
    .arguments = "[LOG]",
    .arguments_max = 1,
    .doc = "Verifies the checksum of every header, record and entry. The log must not be mounted or in use. Nothing is "
           "changed without --repair. The exit code is 0 if the log is clean and 65 if it is damaged.\v" CLI_LOG_HELP "\n"
           "Each finding is "
           "one line: the problem, the kind of item, its file and byte offset, and its topic and sequence. In a "
           "compressed log, one wrong bit or a damaged header of a pack is reported too, but loses no "
           "entry.\n\n--repair "
           "prints one line per step and then checks the result. Lost entries keep their sequence numbers, and readers "
           "skip them. The files repair-N.report and repair-N.bytes in the data directory hold what was "
           "dropped.\n--json prints one object of type item per finding and one of type summary. With --repair, "
           "objects of type repair and repair_summary come first. walrus-json(7) lists the fields.",
    .options = check_options,
    .run = run_check,
};
