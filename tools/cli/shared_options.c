#include "tools/cli/shared_options.h"

#include <stdio.h>
#include <string.h>

#include "tools/cli/time_options.h"

error_t printing_parse(int key, char *argument, struct argp_state *state, struct printing *printing)
{
    const char *bad;

    switch (key) {
    case 'n':
        if (!cli_parse_u64(argument, &printing->count))
            argp_error(state, "invalid value '%s' for -n: expected a whole number", argument);
        return 0;
    case 'f':
    case CLI_KEY_FORMAT:
        if (!format_check(argument, &bad))
            argp_error(state, "invalid token '%.2s' in --format: expected %s", bad, FORMAT_HELP);
        /* Most likely a topic, behind an -f that was meant as that of `walrus tail`. */
        if (argument[0] != '\0' && strpbrk(argument, "%\\") == NULL)
            argp_error(state,
                       "the format '%s' contains no %% token; to wait for new entries, use `walrus tail -f` or `walrus "
                       "consume --follow`",
                       argument);
        printing->format = argument;
        return 0;
    case CLI_KEY_SKIP_DAMAGE:
        printing->skip_damage = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void take_place(const struct cli *cli, const char *text, struct argp_state *state, struct place *place)
{
    const struct time_context context = time_option_context();
    const char *reason = offset_target_from_text(text, strlen(text), &context, &place->at.from);

    if (place->is_given)
        argp_error(state, "more than one offset was given");
    if (reason != NULL)
        argp_error(state, "invalid offset '%s': %s", text, reason);
    time_option_note(cli, place->at.from.value, place->at.from.doubt);
    place->at.to.kind = OFFSET_END;
    place->is_given = true;
}

error_t place_parse(int key, char *argument, struct argp_state *state, const struct cli *cli, const char *wanted,
                    struct place *place)
{
    char text[OFFSET_TEXT_MAX + 2];

    if (key == 'o') {
        time_option_check_quotes(cli, state, argument, state->argv[state->next]);
        take_place(cli, argument, state, place);
    } else if (key >= '0' && key <= '9') {
        snprintf(text, sizeof(text), "-%c%s", key, argument != NULL ? argument : "");
        take_place(cli, text, state, place);
    } else if (key == ARGP_KEY_END) {
        if (cli->argument_count > 1)
            take_place(cli, cli->arguments[1], state, place);
        if (!place->is_given)
            argp_error(state, "%s. An offset is %s", wanted, OFFSETS_HELP);
    } else {
        return ARGP_ERR_UNKNOWN;
    }
    return 0;
}

void shared_parse_framing(const char *argument, struct argp_state *state, enum walrus_framing *framing)
{
    if (walrus_framing_parse(argument, framing, NULL) != WALRUS_OK)
        argp_error(state, "invalid value '%s' for --framing: expected line, write or nul", argument);
}

void shared_parse_consistency(const char *argument, struct argp_state *state, struct walrus_consistency *consistency)
{
    struct walrus_error error = {0};

    if (walrus_consistency_parse(argument, consistency, &error) != WALRUS_OK)
        argp_error(state, "--consistency: %s", error.message);
}
