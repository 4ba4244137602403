/*
 * setting_words.h - takes an argument NAME=VALUE as the flag --NAME=VALUE, if NAME is a setting of topics or groups.
 *
 * `topic config` and `group ls` print settings in this form, so users type it wherever a flag would do. A name may
 * contain '=' too. So any other word stays an argument, and so does the first one of a command that would have none.
 */
#ifndef WALRUS_TOOLS_SETTING_WORDS_H
#define WALRUS_TOOLS_SETTING_WORDS_H

#include "tools/cli/cli.h"

/*
 * Call it before argp reorders `argv`. Returns the number of words after `--`, if they may be a command to run. It
 * turns a flag of the wrong table, such as --retention for a group, into a word, so that it gets the same advice.
 */
unsigned setting_words_prepare(const struct command *command, int argc, char **argv);

/*
 * Gives the settings to the command's parser, whose input must be in `state`, and removes them from cli->arguments. A
 * setting that belongs to another command ends the process, with a message that names that command.
 */
void setting_words_take(struct cli *cli, unsigned quoted, struct argp_state *state);

#endif
