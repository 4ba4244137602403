/*
 * command.h - what there is to know of a subcommand. The table of all of them (commands.c) is what main() runs, what
 * the list of `walrus help` shows, and what shells complete from.
 */
#ifndef WALRUS_TOOLS_COMMAND_H
#define WALRUS_TOOLS_COMMAND_H

#include <argp.h>
#include <stdbool.h>
#include <stddef.h>

struct cli;
struct rule_table;

#define COMMAND_ARGUMENTS_ANY (~0u)

/* The first key of the flags of a table of settings. cli.h has the other ranges. */
#define CLI_KEY_RULES 0x10c0

struct command {
    const char *name;    /* one or two words */
    const char *summary; /* a line of `walrus help` */
    bool hidden;         /* not shown there: programs use it */
    bool waits_for_mount; /* it calls cli_resolve_paths() itself, since the mount may not be there yet */
    bool ends_options_early; /* at the first argument, because the arguments include another program's options */
    /* What follows the options, as the usage line shows it ("TOPIC [FILE...]"); each form on a line of its own. NULL:
     * nothing. The words are those that completion knows: TOPIC, GROUP, NAMESPACE, FILE, MOUNTPOINT, COMMAND.
     * The first word decides what cli_resolve_paths() does. A command that uses a log and needs nothing else has
     * "[LOG]". */
    const char *arguments;
    unsigned arguments_min;
    unsigned arguments_max;
    const char *doc; /* what it does; after a \v what else there is to know, and the fields of --json */
    const struct argp_option *options; /* its own, or NULL */
    const struct rule_table *rules;    /* each of these settings adds a flag (rule_options.h); or NULL */
    bool creates;                      /* the flags set up something new, which their help mentions */
    bool parses_settings;              /* it takes NAME=VALUE of its table itself, instead of cli_take_settings() */
    const char *missing_topic_hint;    /* replaces the usual hint if cli_on_topic() finds no such topic; or NULL */
    /* Takes an option of its own; with ARGP_KEY_END says (argp_error) which of them do not go together. state->input is
     * what cli_parse() was given. NULL: there is nothing to take. */
    error_t (*parse)(int key, char *argument, struct argp_state *state);
    int (*run)(struct cli *cli, int argc, char **argv); /* returns an exit code, having printed the reason */
};

/* In the order of `walrus help`; those with the same first word stand together. */
extern const struct command *const commands[];
extern const size_t command_count;

#endif
