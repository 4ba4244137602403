#include "tools/queue/queue_options.h"

#include <stdio.h>
#include <string.h>

#include "service/parse/words.h"

static bool is_off(const char *argument)
{
    return word_is(argument, strlen(argument), "none") || word_is(argument, strlen(argument), "off");
}

uint32_t queue_options_time_ms(const char *option, const char *argument, struct argp_state *state)
{
    if (is_off(argument))
        return 0;
    uint64_t timeout_ns = cli_duration_option(state, option, argument, 0, UINT32_MAX * UINT64_C(1000000) - 1,
                                              "a time such as 30s or 2h, at most 49d, or none");
    return (uint32_t)((timeout_ns + 999999U) / 1000000U);
}

static uint32_t parse_max_deliveries(const char *argument, struct argp_state *state)
{
    uint64_t count = 0;

    if (!is_off(argument) && (!cli_parse_u64(argument, &count) || count > UINT32_MAX))
        argp_error(state, "invalid value '%s' for --max-deliveries (expected a number up to 4294967295, or none)",
                   argument);
    return (uint32_t)count;
}

error_t queue_options_parse(int key, const char *argument, struct argp_state *state, struct queue_options *options)
{
    switch (key) {
    case KEY_JOB_TIMEOUT:
        options->settings.job_timeout_ms = queue_options_time_ms("--job-timeout", argument, state);
        options->has_job_timeout = true;
        return 0;
    case KEY_MAX_DELIVERIES:
        options->settings.max_deliveries = parse_max_deliveries(argument, state);
        options->has_max_deliveries = true;
        return 0;
    case KEY_DEAD_LETTER:
        if (argument[0] != '\0' && !walrus_name_is_valid(argument))
            argp_error(state,
                       "invalid topic name '%s' for --dead-letter (at most %d bytes, 1 to %d between slashes; no "
                       "control characters; no leading '.' or '@')",
                       argument, (int)WALRUS_NAME_MAX, (int)WALRUS_NAME_COMPONENT_MAX);
        snprintf(options->settings.dead_letter, sizeof(options->settings.dead_letter), "%s", argument);
        options->has_dead_letter = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

bool queue_options_any(const struct queue_options *options)
{
    return options->has_job_timeout || options->has_max_deliveries || options->has_dead_letter;
}

void queue_options_apply(const struct queue_options *options, struct walrus_queue_settings *settings)
{
    if (options->has_job_timeout)
        settings->job_timeout_ms = options->settings.job_timeout_ms;
    if (options->has_max_deliveries)
        settings->max_deliveries = options->settings.max_deliveries;
    if (options->has_dead_letter)
        memcpy(settings->dead_letter, options->settings.dead_letter, sizeof(settings->dead_letter));
    /* Removing the dead-letter topic removes the limit that depends on it. */
    if (options->has_dead_letter && settings->dead_letter[0] == '\0' && !options->has_max_deliveries)
        settings->max_deliveries = 0;
}
