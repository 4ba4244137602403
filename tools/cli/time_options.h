/* time_options.h - reads the times that users give to commands, and tells them when a time may not be what they meant.
 */
#ifndef WALRUS_TOOLS_TIME_OPTIONS_H
#define WALRUS_TOOLS_TIME_OPTIONS_H

#include "service/parse/time_text.h"
#include "tools/cli/cli.h"

/* For a time that is rather in the past. */
struct time_context time_option_context(void);

/* Says on standard error how a time was read, if its user may have meant another. */
void time_option_note(const struct cli *cli, uint64_t time_ns, enum time_doubt doubt);

/* The same for a time in a line of the input. */
void time_option_note_line(const struct cli *cli, uint64_t line, const struct typed_time *time);

/*
 * Finds a time that the shell has split into `text` and `argument`, as in --at tomorrow 09:00. After a word for a day,
 * that exits with a usage error. After a date it is only a note, because scripts may rely on it. Either may be NULL.
 */
void time_option_check_quotes(const struct cli *cli, struct argp_state *state, const char *text, const char *argument);

/* The value of an option, with that note. An invalid time exits with a usage error. */
uint64_t time_option_parse(const struct cli *cli, struct argp_state *state, const char *option, const char *text);

#define PAST_TIME_HELP "an age such as 10m or 2h, or a time such as 11:15, 'yesterday 09:30', 'Jan 5' or 2026-01-31"

/* The same for a time in the past, which may be an age. The age may have a minus, as in `cat -o`, or none. */
uint64_t time_option_parse_past(const struct cli *cli, struct argp_state *state, const char *option, const char *text);

/* Warns if the time of --since is in the future, for a command that does not wait for new entries. */
void time_option_note_future(const struct cli *cli, uint64_t since_ns);

/* Like time_option_parse(), for the time at which jobs are due. It also warns about a time in the past. */
uint64_t time_option_parse_due(const struct cli *cli, struct argp_state *state, const char *option, const char *text);

/* Retention by age or size does not wait for a job. Warns if it can remove a job that is due then. */
void time_option_check_retention(const struct cli *cli, const char *topic, const struct walrus_topic_info *info,
                                 uint64_t due_ns);

#endif
