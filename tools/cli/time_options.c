#include "tools/cli/time_options.h"

#include "service/base/clock.h"
#include "service/parse/local_zone.h"

struct time_context time_option_context(void)
{
    return (struct time_context){.now_ns = realtime_ns(), .knows_local_zone = true};
}

bool time_option_note(const struct cli *cli, uint64_t time_ns, enum time_doubt doubt)
{
    char text[TIME_TEXT_MAX];

    switch (doubt) {
    case TIME_CERTAIN:
        break;
    case TIME_LACKS_ZONE:
        if (local_zone_seconds_east((int64_t)(time_ns / UINT64_C(1000000000))) == 0)
            break;
        cli_note(cli, "the time was read as %.19sZ (times without a zone are UTC); add `local` for your own zone",
                 time_text(time_ns, text));
        return true;
    case TIME_SKIPPED:
        cli_note(cli, "the local clock skips that time, so it was read as the moment of the change, %.19sZ",
                 time_text(time_ns, text));
        return true;
    case TIME_REPEATED:
        cli_note(cli, "the local clock shows that time twice, so it was read as the first, %.19sZ",
                 time_text(time_ns, text));
        return true;
    }
    return false;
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
    (void)time_option_note(cli, time.time_ns, time.doubt);
    return time.time_ns;
}

uint64_t time_option_parse(const struct cli *cli, struct argp_state *state, const char *option, const char *text)
{
    const struct time_context context = time_option_context();

    return parse(cli, state, option, text, &context);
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
