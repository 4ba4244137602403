/* walrus dump - what is in the files of a log, one line per item, in the order of the bytes. Works on a log in use. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "tools/cli/format.h"
#include "tools/cmd/commands.h"
#include "tools/report/items.h"

struct dump {
    struct cli *cli;
    bool payload;
    const char *topic;
    bool found; /* something of it */
};

enum { KEY_PAYLOAD = CLI_KEY_PRIVATE, KEY_TOPIC };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct dump *dump = state->input;

    switch (key) {
    case KEY_PAYLOAD:
        dump->payload = true;
        return 0;
    case KEY_TOPIC:
        dump->topic = argument;
        return 0;
    case ARGP_KEY_END:
        if (cli_has_stray_argument(dump->cli))
            argp_error(state, "unexpected argument '%s'; for one topic, use --topic=%s", dump->cli->arguments[0],
                       dump->cli->arguments[0]);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const char *place_text(uint64_t number, char text[24])
{
    if (number == WALRUS_NOWHERE)
        return strcpy(text, "-");
    snprintf(text, 24, "%" PRIu64, number);
    return text;
}

static void print_metadata(struct walrus_slice metadata)
{
    struct walrus_field field;
    char time[TIME_TEXT_MAX];

    if (walrus_metadata_find(metadata, WALRUS_FIELD_KEY, NULL, &field)) {
        out_text(&std_out, " key=\"");
        out_escaped(&std_out, field.value.data, field.value.length);
        out_text(&std_out, "\"");
    }
    for (struct walrus_slice rest = metadata; walrus_metadata_next(&rest, &field);) {
        if (field.kind != WALRUS_FIELD_HEADER)
            continue;
        out_text(&std_out, " headers=\"");
        print_headers(&std_out, metadata);
        out_text(&std_out, "\"");
        break;
    }
    if (walrus_metadata_find(metadata, WALRUS_FIELD_PRODUCER_TIME, NULL, &field))
        out_printf(&std_out, " producer_time=%s", time_text(field.time_ns, time));
    if (walrus_metadata_find(metadata, WALRUS_FIELD_NULL, NULL, &field))
        out_text(&std_out, " null=1");
}

static int visit(const struct walrus_item *item, void *context)
{
    struct dump *dump = context;
    char numbers[4][24];
    char place[300];
    char time[TIME_TEXT_MAX];

    if (dump->topic != NULL && (item->topic_name == NULL || strcmp(item->topic_name, dump->topic) != 0))
        return 0;
    dump->found = true;
    if (dump->cli->json) {
        out_json(&std_out, item_json(item, dump->payload));
        return std_out.error != 0;
    }
    snprintf(place, sizeof(place), "%s:%" PRIu64, item->file != NULL ? item->file : "-", item->file_offset);
    out_printf(&std_out, "%-7s %-11s %-32s %10" PRIu64 " topic=%s id=%" PRIu64 " block=%s seq=%s off=%s",
               item_kind_name(item->kind), item_verdict_name(item->verdict), place, item->file_bytes,
               item->topic_name != NULL ? item->topic_name : "-", item->topic_id,
               place_text(item->block_index, numbers[0]), place_text(item->sequence, numbers[1]),
               place_text(item->offset, numbers[2]));
    if (item->kind == WALRUS_ITEM_ENTRY)
        out_printf(&std_out, " len=%s batch=%d", place_text(item->payload_bytes, numbers[3]), (int)item->in_batch);
    if (item->time_ns != 0 && item->time_ns != WALRUS_NOWHERE)
        out_printf(&std_out, " time=%s", time_text(item->time_ns, time));
    if (dump->payload)
        print_metadata(walrus_item_metadata(item));
    if (item->note[0] != '\0')
        out_printf(&std_out, " # %s", item->note);
    if (dump->payload && item->kind == WALRUS_ITEM_ENTRY && item->payload != NULL) {
        out_text(&std_out, " \"");
        out_escaped(&std_out, item->payload, (size_t)item->payload_bytes);
        out_text(&std_out, "\"");
    }
    out_text(&std_out, "\n");
    return std_out.error != 0;
}

static int run_dump(struct cli *cli, int argc, char **argv)
{
    struct dump dump = {.cli = cli};
    struct walrus_options log_options;
    struct walrus_error error = {0};
    int status;

    cli_parse(cli, argc, argv, &dump);
    status = cli_resolve_option(cli, &dump.topic);
    if (status == CLI_OK)
        status = cli_options(cli, &log_options);
    if (status == CLI_OK && walrus_inspect(log_options.data_dir, log_options.instance_key, WALRUS_INSPECT_UNLOCKED,
                                           visit, &dump, NULL, &error) != WALRUS_OK)
        status = cli_fail_log(cli, &error, NULL);
    if (status == CLI_OK && dump.topic != NULL && !dump.found)
        status = cli_error(cli, CLI_NO_INPUT, "the log has no items of topic '%s'; `walrus topic ls` lists the topics",
                           dump.topic);
    return status;
}

static const struct argp_option dump_options[] = {
    {"payload", KEY_PAYLOAD, NULL, 0, "also print payloads, with C escapes (in JSON: data or base64)", 0},
    {"topic", KEY_TOPIC, "TOPIC", 0, "print only the items of TOPIC", 0},
    {0},
};

const struct command cmd_dump = {
    .name = "dump",
    .summary = "print the on-disk structure of a log",
    .parse = parse,
    .arguments = "[LOG]",
    .arguments_max = 1,
    .doc = "Prints one line for each item in the log's files: kind, verdict, file:offset, size, and NAME=VALUE "
           "details. It takes no lock, so the newest items of a log in use may look torn, and a block that is being "
           "freed may look damaged.\v" CLI_LOG_HELP "\n"
           "In a pack, the offset and size of an entry are those of the compressed frames "
           "that hold it.\n\n--json prints one object "
           "per item: " ITEM_JSON_HELP ".",
    .options = dump_options,
    .run = run_dump,
};
