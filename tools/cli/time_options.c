#include "tools/cli/time_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/parse/offset_text.h"

struct time_context time_option_context(void)
{
    return (struct time_context){.now_ns = realtime_ns(), .knows_local_zone = true};
}

static void note(const struct cli *cli, const char *prefix, uint64_t time_ns, enum time_doubt doubt)
{
    char text[TIME_TEXT_MAX];

    if (!time_doubt_needs_note(time_ns, doubt))
        return;
    time_text(time_ns, text);
    switch (doubt) {
    case TIME_CERTAIN:
        break;
    case TIME_LACKS_ZONE:
        cli_note(cli, "%sthe time was read as %.19sZ (times without a zone are UTC); add `local` for your own zone",
                 prefix, text);
        break;
    case TIME_SKIPPED:
        cli_note(cli, "%sthe local clock skips that time, so it was read as the moment of the change, %.19sZ", prefix,
                 text);
        break;
    case TIME_REPEATED:
        cli_note(cli, "%sthe local clock shows that time twice, so it was read as the first, %.19sZ", prefix, text);
        break;
    }
}

void time_option_note(const struct cli *cli, uint64_t time_ns, enum time_doubt doubt)
{
    note(cli, "", time_ns, doubt);
}

void time_option_note_line(const struct cli *cli, uint64_t line, const struct typed_time *time)
{
    char prefix[32];

    snprintf(prefix, sizeof(prefix), "line %" PRIu64 ": ", line);
    note(cli, prefix, time->time_ns, time->doubt);
}

void time_option_check_quotes(const struct cli *cli, struct argp_state *state, const char *text, const char *argument)
{
    const struct time_context context = time_option_context();
    struct typed_time time;
    char joined[128];

    if (text == NULL || argument == NULL || !time_text_starts_with_clock(argument))
        return;
    if (time_text_is_day_word(text))
        argp_error(state, "'%s' looks like a time of day; quote the whole time, as in '%s %s'", argument, text,
                   argument);
    if ((size_t)snprintf(joined, sizeof(joined), "%s %s", text, argument) < sizeof(joined) &&
        time_text_parse(joined, &context, &time) == NULL)
        cli_note(cli, "'%s' was not read as part of the time; for that, quote the whole time, as in '%s'", argument,
                 joined);
}

static uint64_t parse(const struct cli *cli, struct argp_state *state, const char *option, const char *text,
                      const struct time_context *context)
{
    struct typed_time time;
    const char *problem = time_text_parse(text, context, &time);

    if (problem != NULL) {
        argp_error(state, "invalid value '%s' for %s: %s", text, option, problem);
        return 0;
    }
    time_option_note(cli, time.time_ns, time.doubt);
    return time.time_ns;
}

uint64_t time_option_parse(const struct cli *cli, struct argp_state *state, const char *option, const char *text)
{
    const struct time_context context = time_option_context();

    return parse(cli, state, option, text, &context);
}

uint64_t time_option_parse_past(const struct cli *cli, struct argp_state *state, const char *option, const char *text)
{
    const struct time_context context = time_option_context();
    const uint64_t now_ns = realtime_ns();
    struct offset past = {.kind = OFFSET_AGO};

    time_option_check_quotes(cli, state, text, state->argv[state->next]);
    if (!cli_parse_duration_ns(text, &past.value) && (offset_from_text(text, strlen(text), &context, &past) != NULL ||
                                                      (past.kind != OFFSET_TIME && past.kind != OFFSET_AGO)))
        argp_error(state, "invalid value '%s' for %s: expected " PAST_TIME_HELP, text, option);
    if (past.kind == OFFSET_AGO)
        return past.value < now_ns ? now_ns - past.value : 0;
    time_option_note(cli, past.value, past.doubt);
    return past.value;
}

uint64_t time_option_parse_due(const struct cli *cli, struct argp_state *state, const char *option, const char *text)
{
    const struct time_context context = time_option_context();
    uint64_t due_ns = parse(cli, state, option, text, &context);
    char due[TIME_TEXT_MAX];
    char now[TIME_TEXT_MAX];

    if (due_ns < context.now_ns)
        cli_note(cli, "%s %.19sZ is in the past (it is now %.19sZ), so the jobs are due at once", option,
                 time_text(due_ns, due), time_text(context.now_ns, now));
    return due_ns;
}

void time_option_check_retention(const struct cli *cli, const char *topic, const struct walrus_topic_info *info,
                                 uint64_t due_ns)
{
    const struct walrus_retention *retention = &info->settings.retention;
    uint64_t now_ns = realtime_ns();

    if (due_ns <= now_ns)
        return;
    if (retention->mode == WALRUS_RETAIN_AGE && (due_ns - now_ns) / 1000000U >= retention->limit)
        cli_note(cli,
                 "the age limit of '%s' ends before these jobs are due, so they may never run; raise it, or use the "
                 "retention `consumed`",
                 topic);
    else if (retention->mode == WALRUS_RETAIN_BYTES || info->has_size_limit)
        cli_note(
            cli,
            "the size limit of '%s' can remove these jobs before they are due; the retention `consumed` keeps them",
            topic);
}
