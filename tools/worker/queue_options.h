/* queue_options.h - the settings of a group that `consume`, `group create` and `group config` were given. */
#ifndef WALRUS_TOOLS_QUEUE_OPTIONS_H
#define WALRUS_TOOLS_QUEUE_OPTIONS_H

#include "service/rules/group_rules.h"
#include "tools/cli/rule_options.h"

/* Zero-initialize. */
struct queue_options {
    struct group_rules rules;
    unsigned given;               /* the rows that have a value */
    const char *dead_letter_path; /* until queue_options_resolve(); or NULL */
};

static inline bool queue_options_have(const struct queue_options *options, enum group_rule row)
{
    return (options->given & RULE_BIT(row)) != 0;
}

/* Parses the flag with the key RULE_KEY() of a row, or returns ARGP_ERR_UNKNOWN. Exits if it is invalid. */
error_t queue_options_parse(int key, const char *argument, struct argp_state *state, struct queue_options *options);

/* After cli_parse(): finds the dead-letter topic if it is a path. Returns an exit code, having printed the reason. */
int queue_options_resolve(const struct cli *cli, struct queue_options *options);

/* Overwrites the settings for which an option was given. */
void queue_options_apply(const struct queue_options *options, struct group_rules *rules);

#endif
