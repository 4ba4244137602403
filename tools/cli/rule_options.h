/* rule_options.h - the flags for the settings of topics and groups. They follow from the tables in service/rules. */
#ifndef WALRUS_TOOLS_RULE_OPTIONS_H
#define WALRUS_TOOLS_RULE_OPTIONS_H

#include "service/rules/rule.h"
#include "tools/cli/command.h"

/* The key of a row's flag. The flag that turns a switch off has the next one. */
#define RULE_KEY(row) (CLI_KEY_RULES + 2 * (row))

/* The command's own options, and the flags of its table. The result stays valid until the next call. */
const struct argp_option *command_options(const struct command *command);

/* The long option of these with this name, or NULL. */
const struct argp_option *command_find_option(const struct command *command, const char *name);

/*
 * Takes the flag of a row: sets its member of `rules`, and its bit in `which`. ARGP_ERR_UNKNOWN for any other key. An
 * invalid value ends the process. For a switch, `argument` is NULL, "yes" or "no".
 */
error_t rule_options_parse(const struct rule_table *table, int key, const char *argument, struct argp_state *state,
                           void *rules, unsigned *which);

#endif
