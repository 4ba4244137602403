/* walrus cat - replays a topic; consumes nothing. */
#include <inttypes.h>
#include <string.h>

#include "tools/cmd/commands.h"
#include "tools/cli/offsets.h"
#include "tools/report/replay.h"
#include "tools/cli/shared_options.h"
#include "tools/cli/time_options.h"
#include "tools/cli/topic_choice.h"

enum { KEY_SINCE = CLI_KEY_PRIVATE, KEY_UNTIL };

struct cat {
    struct cli *cli;
    bool has_range;
    bool has_period; /* the range comes from --since or --until */
    struct offset_range range;
    struct printing printing;
};

static void take_range(struct cat *cat, const char *text, struct argp_state *state)
{
    const struct time_context context = time_option_context();
    const struct offset *from = &cat->range.from;
    const struct offset *to = &cat->range.to;
    const char *reason = offset_range_from_text(text, &context, &cat->range.from, &cat->range.to);

    if (reason != NULL)
        argp_error(state, "invalid offset or range '%s': %s", text, reason);
    /* 10:20 is the usual way to write two sequences, but nobody writes a sequence with a 0 in front. */
    if (from->kind == OFFSET_SEQUENCE && offset_range_resembles_clock(text) &&
        (text[0] == '0' || strstr(text, ":0") != NULL))
        argp_error(state, "'%s' would be a range of sequences; for the time of day, write -o 'today %s'", text, text);
    if (from->kind == OFFSET_SEQUENCE && offset_range_resembles_clock(text))
        cli_note(cat->cli, "'%s' was read as a range of sequences; for the time of day, write -o 'today %s'", text,
                 text);
    if (from->kind == OFFSET_TIME && to->kind == OFFSET_SEQUENCE && offset_range_ends_in_two_clocks(text))
        argp_error(state,
                   "'%s' would end at the sequence %" PRIu64
                   "; a time at the end needs its day too, as in -o 'today 09:00:today 10:30'",
                   text, to->value);
    time_option_note(cat->cli, from->value, from->doubt);
    time_option_note(cat->cli, to->value, to->doubt);
    cat->has_range = true;
}

/* --since and --until are the two ends of a range of times. */
static void take_time(struct cat *cat, struct offset *end, const char *option, const char *text,
                      struct argp_state *state)
{
    *end = (struct offset){.kind = OFFSET_TIME, .value = time_option_parse_past(cat->cli, state, option, text)};
    cat->has_period = true;
}

static void finish_options(struct cat *cat, struct argp_state *state)
{
    if (cat->has_period && cat->has_range)
        argp_error(state, "-o cannot be combined with --since or --until; it takes times too, as in -o 17:yesterday");
    if (cat->has_period && cat->range.from.kind == OFFSET_TIME)
        time_option_note_future(cat->cli, cat->range.from.value);
    cat->has_range |= cat->has_period;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct cat *cat = state->input;

    switch (key) {
    case 'o':
        time_option_check_quotes(cat->cli, state, argument, state->argv[state->next]);
        take_range(cat, argument, state);
        return 0;
    case 'g':
        cat->range.group = argument;
        return 0;
    case KEY_SINCE:
        take_time(cat, &cat->range.from, "--since", argument, state);
        return 0;
    case KEY_UNTIL:
        take_time(cat, &cat->range.to, "--until", argument, state);
        return 0;
    case ARGP_KEY_END:
        finish_options(cat, state);
        return 0;
    default:
        return printing_parse(key, argument, state, &cat->printing);
    }
}

/* The output may have come from two histories if a restore or a recovery has overtaken it. */
static int check_history(const struct replay *replay, struct topic_history *history)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    if (std_out.error != 0 || cli_stop_signal() != 0)
        return CLI_OK;
    (void)topic_history_info(history, replay->topic, replay->position, &info, READ_NO_WAIT, &error);
    if (!topic_history_is_lost(history))
        return CLI_OK;
    out_flush(&std_out);
    return cli_fail(replay->cli, &error, NULL);
}

static int cat_topic(const struct topic_part *part, void *args)
{
    struct cat *cat = args;
    struct service_topic *topic = part->topic;
    struct printing *printing = &cat->printing;
    struct topic_history history;
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (service_topic_info(topic, &info, &error) != WALRUS_OK)
        return cli_fail(cat->cli, &error, NULL);
    struct replay replay = {.cli = cat->cli,
                            .topic = topic,
                            .printer = topic_part_printer(part, cat->cli, printing->format, &info),
                            .skip_damage = printing->skip_damage};
    uint64_t to = info.next_sequence;
    topic_history_begin(&history, &info);
    if (!cat->has_range)
        replay.position.sequence = info.first_sequence;
    else
        status = offset_range_resolve(cat->cli, part, &cat->range, &replay.position.sequence, &to);
    if (status == CLI_OK)
        status = replay_check_empty(cat->cli, topic, &info);
    const struct period period = offset_range_period(&cat->range);
    if (period.until_ns < UINT64_MAX)
        to = info.next_sequence;
    if (status == CLI_OK)
        status = replay_print_period(&replay, period, to, printing->count);
    if (status == CLI_OK)
        status = check_history(&replay, &history);
    if (printing->count != UINT64_MAX)
        printing->count -= replay.printed;
    replay_free(&replay);
    return status;
}

/* Sequences, counts and a cursor belong to one topic, but a time means the same in each. */
static bool is_search_by_time(const struct offset_range *range)
{
    const struct period period = offset_range_period(range);
    const bool has_since = period.since_ns > 0;
    const bool has_until = period.until_ns < UINT64_MAX;

    return (has_since || has_until) && (has_since || range->from.kind == OFFSET_START) &&
           (has_until || range->to.kind == OFFSET_END);
}

static int run_cat(struct cli *cli, int argc, char **argv)
{
    struct cat cat = {.cli = cli, .range = {.to = {.kind = OFFSET_END}}, .printing = {.count = UINT64_MAX}};

    cli_parse(cli, argc, argv, &cat);
    cli->only_reads = true;
    if (!cat.has_range && !cli->json && cat.printing.format == NULL && cat.printing.count == UINT64_MAX)
        return cli_on_streams(cli, cat_topic, &cat);
    if (cat.has_period || (cat.has_range && is_search_by_time(&cat.range)))
        return cli_on_histories(cli, cat_topic, &cat);
    return cli_on_topics(cli, cat_topic, &cat);
}

static const struct argp_option cat_options[] = {
    {"since", KEY_SINCE, "DATE", 0, "print the entries from this time on. DATE is " PAST_TIME_HELP, 0},
    {"until", KEY_UNTIL, "DATE", 0, "print the entries before this time", 0},
    {"offset", 'o', "A[:B]", 0, "print from A up to, but not including, B. Each is " OFFSET_RANGE_HELP, 0},
    {"group", 'g', "GROUP", 0, "the group whose cursor `-o stored` uses (default: default)", 0},
    FORMAT_OPTION('f'),
    COUNT_OPTION("print at most N entries"),
    SKIP_DAMAGE_OPTION,
    {0},
};

const struct command cmd_cat = {
    .name = "cat",
    .summary = "print the entries of topics without consuming them",
    .parse = parse,
    .arguments = "TOPIC...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Prints every retained entry of each TOPIC, followed by its delimiter. A directory stands for all topics "
           "below it, sorted by name. Consumes nothing.\vTopics and partitions are printed one after another. An "
           "offset applies to each of them, and -n to all together. A range of times also covers the rotated topics of "
           "a TOPIC.\nIf "
           "retention removes entries before they are printed, cat reports how many are missing and continues. "
           "Entries over 1 MiB are printed in pieces; cat fails if one is removed halfway.\n--json prints one object "
           "per entry: sequence, offset, time_ns, length, and data (text) or base64. With several topics or a "
           "directory, also topic.",
    .options = cat_options,
    .run = run_cat,
};
