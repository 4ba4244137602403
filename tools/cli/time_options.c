#include "tools/cli/time_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/parse/words.h"

struct time_context time_option_context(void)
{
    return (struct time_context){.now_ns = realtime_ns()};
}

static void note(const struct cli *cli, const char *prefix, uint64_t time_ns, enum time_doubt doubt)
{
    char text[TIME_TEXT_MAX];

    time_text(time_ns, text);
    switch (doubt) {
    case TIME_CERTAIN:
    case TIME_MAY_MEAN_MONTHS:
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
    struct typed_time time;
    char age[128];
    size_t length = strlen(text);
    const char *word = word_trim(text, &length);
    const bool is_number = length > 0 && strspn(word, "0123456789") == length;

    time_option_check_quotes(cli, state, text, state->argv[state->next]);
    /* Four digits may be a year or a time of day, and ten are rather seconds since 1970. Dates have 8, 12 or 14. */
    if (is_number && (length == 4 || length == 10))
        argp_error(state,
                   "'%s' is ambiguous for %s; write an age with a unit, such as %.*ss, a time such as 11:15 or "
                   "2026-01-31, or @SECONDS since 1970",
                   text, option, (int)length, word);
    (void)snprintf(age, sizeof(age), "-%.*s%s", (int)length, word, is_number && length < 8 ? "s" : "");
    if (word[0] != '+' && time_text_parse(age, &context, &time) == NULL)
        return time.time_ns;
    return parse(cli, state, option, age + 1, &context);
}

void time_option_note_future(const struct cli *cli, uint64_t since_ns)
{
    if (since_ns > realtime_ns())
        cli_note(cli, "the time of --since is in the future; for one before midnight, write 'yesterday 23:50'");
}

uint64_t time_option_parse_due(const struct cli *cli, struct argp_state *state, const char *option, const char *text)
{
    const struct time_context context = {.now_ns = realtime_ns(), .looks_ahead = true};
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
