#include "tools/report/repair.h"

#include <inttypes.h>

#include <walrus/walrus_repair.h>

struct repairing {
    const struct cli *cli;
    struct out *out;
    bool dry_run;
    bool restores_blocks; /* a step changes a block or a pack */
};

static const char *kind_name(enum walrus_repair_kind kind)
{
    switch (kind) {
    case WALRUS_REPAIR_FILE_MOVED:
        return "file-moved";
    case WALRUS_REPAIR_FILE_HEADER:
        return "file-header";
    case WALRUS_REPAIR_FILE_GONE:
        return "file-gone";
    case WALRUS_REPAIR_BLOCK_HEADER:
        return "block-header";
    case WALRUS_REPAIR_BLOCK_DROPPED:
        return "block-dropped";
    case WALRUS_REPAIR_TAIL_CLEARED:
        return "tail-cleared";
    case WALRUS_REPAIR_FILE_LENGTHENED:
        return "file-lengthened";
    case WALRUS_REPAIR_ENTRIES_GONE:
        return "entries-gone";
    case WALRUS_REPAIR_CATALOG:
        return "catalog";
    case WALRUS_REPAIR_CURSOR:
        return "cursor";
    case WALRUS_REPAIR_PACK:
        return "pack";
    case WALRUS_REPAIR_MARK:
        return "mark";
    case WALRUS_REPAIR_NOTES:
        return "notes";
    }
    return "unknown";
}

static int print_step(const struct walrus_repair_step *step, void *context)
{
    struct repairing *repairing = context;
    struct out *out = repairing->out;

    repairing->restores_blocks |= step->kind == WALRUS_REPAIR_PACK || step->kind == WALRUS_REPAIR_BLOCK_HEADER ||
                                  step->kind == WALRUS_REPAIR_BLOCK_DROPPED;
    if (repairing->cli->json) {
        out_json(out, json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "type", "repair", "kind",
                                kind_name(step->kind), "file", json_name(step->file), "file_offset",
                                json_u64(step->file_offset), "file_bytes", json_u64(step->file_bytes), "topic",
                                step->topic_name != NULL ? json_name(step->topic_name) : json_null(), "first_sequence",
                                json_u64(step->first_sequence), "next_sequence", json_u64(step->next_sequence), "note",
                                json_name(step->note)));
        return out->error != 0;
    }
    out_printf(out, "%s: %s at %s:%" PRIu64 ", %" PRIu64 " bytes", repairing->dry_run ? "would repair" : "repaired",
               kind_name(step->kind), step->file, step->file_offset, step->file_bytes);
    if (step->topic_name != NULL)
        out_printf(out, ", topic '%s'", step->topic_name);
    out_printf(out, ": %s\n", step->note);
    return out->error != 0;
}

static void print_summary(const struct repairing *repairing, const struct walrus_repair_summary *summary)
{
    struct out *out = repairing->out;

    if (repairing->cli->json) {
        out_json(out, json_pack("{s:s, s:b, s:b, s:o, s:o, s:o, s:o}", "type", "repair_summary", "dry_run",
                                (int)repairing->dry_run, "more_may_follow", (int)summary->looked_on, "steps",
                                json_u64(summary->steps), "gone_entries", json_u64(summary->gone_entries),
                                "dropped_bytes", json_u64(summary->dropped_bytes), "report",
                                summary->report[0] != '\0' ? json_name(summary->report) : json_null()));
        return;
    }
    if (summary->steps == 0)
        out_text(out, "nothing to repair\n");
    else
        out_printf(out, "%s: %" PRIu64 " %s, %" PRIu64 " %s gone\n", repairing->dry_run ? "would repair" : "repaired",
                   summary->steps, noun_for(summary->steps, "step", "steps"), summary->gone_entries,
                   noun_for(summary->gone_entries, "entry", "entries"));
    if (summary->report[0] != '\0')
        out_printf(out, "dropped %" PRIu64 " bytes; see %s in the data directory\n", summary->dropped_bytes,
                   summary->report);
    if (summary->looked_on && repairing->restores_blocks)
        out_text(out, "some blocks must be restored first; the real repair may then find more to do\n");
    else if (summary->looked_on)
        out_text(out, "some files must be renamed first; the real repair may then find more to do\n");
}

int repair_log(const struct cli *cli, struct out *out, const struct walrus_options *options, bool dry_run)
{
    struct repairing repairing = {.cli = cli, .out = out, .dry_run = dry_run};
    struct walrus_repair_summary summary = {0};
    struct walrus_error error = {0};

    if (walrus_repair(options->data_dir, options->instance_key, dry_run ? WALRUS_REPAIR_DRY_RUN : 0, print_step,
                      &repairing, &summary, &error) != WALRUS_OK) {
        out_flush(out);
        return cli_fail_log(cli, &error, NULL);
    }
    print_summary(&repairing, &summary);
    return CLI_OK;
}
