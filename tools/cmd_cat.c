/* walrus cat - replays a topic; consumes nothing. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "offsets.h"
#include "replay.h"
#include "shared_options.h"

#define STREAM_BYTES ((size_t)1 << 20) /* each run costs a seek; the control socket gives no more at a time */

struct cat {
    struct cli *cli;
    bool has_range;
    struct offset_range range;
    struct printing printing;
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct cat *cat = state->input;

    switch (key) {
    case 'o':
        if (!offset_range_parse(argument, &cat->range))
            argp_error(state, "'%s' is no range A[:B] of %s", argument, OFFSET_RANGE_HELP);
        cat->has_range = true;
        return 0;
    case 'g':
        cat->range.group = argument;
        return 0;
    default:
        return printing_parse(key, argument, state, &cat->printing);
    }
}

/*
 * The short cut for a whole topic as it is: runs of whole entries straight from the engine to write(2). Returns the
 * sequence that it came to. It ends before whatever is out of the ordinary (damage, a gap, a huge entry, entries that
 * were freed meanwhile), which replay_print() deals with.
 */
static uint64_t stream_plain_part(struct client_topic *topic, const struct walrus_topic_info *info)
{
    struct walrus_position done = {.sequence = info->first_sequence, .offset = info->first_offset};
    struct walrus_position hints = {0};
    struct walrus_error error = {0};
    char *buffer = malloc(STREAM_BYTES);

    while (buffer != NULL && done.offset < info->next_offset) {
        struct walrus_position next = {.sequence = info->next_sequence, .offset = info->next_offset};
        size_t got = 0;

        if (next.offset - done.offset > STREAM_BYTES &&
            client_seek_offset(topic, done.offset + STREAM_BYTES, &next, &error) != WALRUS_OK)
            break;
        uint64_t size = next.offset - done.offset;
        if (size == 0 || size > STREAM_BYTES ||
            client_read_stream(topic, &hints, done.offset, buffer, (size_t)size, &got, &error) != WALRUS_OK ||
            got < size || !out_write(&std_out, buffer, got))
            break;
        done = next;
    }
    free(buffer);
    return done.sequence;
}

static int cat_topic(struct client_log *log, struct client_topic *topic, void *args)
{
    const struct cat *cat = args;
    const struct printing *printing = &cat->printing;
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    int status = CLI_OK;

    (void)log;
    if (client_topic_info(topic, &info, &error) != WALRUS_OK)
        return cli_fail(cat->cli, &error, NULL);
    struct replay replay = {.cli = cat->cli,
                            .topic = topic,
                            .printer = {.topic = client_topic_name(topic),
                                        .json = cat->cli->json,
                                        .format = printing->format,
                                        .framing = info.settings.framing},
                            .skip_damage = printing->skip_damage};
    uint64_t to = info.next_sequence;
    if (!cat->has_range && printing->count == UINT64_MAX && printing->format == NULL && !cat->cli->json)
        replay.position.sequence = stream_plain_part(topic, &info);
    else
        status = offset_range_resolve(cat->cli, topic, &cat->range, &replay.position.sequence, &to);
    if (status == CLI_OK)
        status = replay_print(&replay, to, printing->count);
    replay_free(&replay);
    return status;
}

static int run_cat(struct cli *cli, int argc, char **argv)
{
    struct cat cat = {.cli = cli, .range = {.to = {.kind = OFFSET_END}}, .printing = {.count = UINT64_MAX}};

    cli_parse(cli, argc, argv, &cat);
    return cli_on_topic(cli, cli->arguments[0], cat_topic, &cat);
}

static const struct argp_option cat_options[] = {
    {"offset", 'o', "A[:B]", 0, "from A up to, but without, B; each is one of: " OFFSET_RANGE_HELP, 0},
    {"group", 'g', "GROUP", 0, "the group that `stored` in -o means (default: default)", 0},
    FORMAT_OPTION('f'),
    COUNT_OPTION("N entries at most"),
    SKIP_DAMAGE_OPTION,
    {0},
};

const struct command cmd_cat = {
    .name = "cat",
    .summary = "replay a topic without consuming it",
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Replays a topic: every retained entry and its delimiter. Consumes nothing. Where retention overtakes it, "
           "it says how many entries are missing, and goes on.\v"
           "--json: one object per entry: sequence, offset, time_ns, length, and data (text) or base64.",
    .options = cat_options,
    .run = run_cat,
};
