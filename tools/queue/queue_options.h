/* queue_options.h - the work queue options that `consume`, `group create` and `group config` share. */
#ifndef WALRUS_TOOLS_QUEUE_OPTIONS_H
#define WALRUS_TOOLS_QUEUE_OPTIONS_H

#include <argp.h>
#include <stdbool.h>

#include "tools/cli/cli.h"

enum { KEY_JOB_TIMEOUT = CLI_KEY_PRIVATE, KEY_MAX_DELIVERIES, KEY_DEAD_LETTER, KEY_BACKOFF, KEY_AFTER_QUEUE_OPTIONS };

/* Zero-initialize. */
struct queue_options {
    struct walrus_queue_settings settings;
    bool has_job_timeout;
    bool has_max_deliveries;
    bool has_dead_letter;
};

/* Parses --job-timeout, --max-deliveries or --dead-letter, or returns ARGP_ERR_UNKNOWN. Exits if it is invalid. */
error_t queue_options_parse(int key, const char *argument, struct argp_state *state, struct queue_options *options);

/* Parses the value of an option that takes a time or "none". The result is rounded up; none is 0. */
uint32_t queue_options_time_ms(const char *option, const char *argument, struct argp_state *state);

bool queue_options_any(const struct queue_options *options);

/* Overwrites the settings for which an option was given. */
void queue_options_apply(const struct queue_options *options, struct walrus_queue_settings *settings);

#endif
