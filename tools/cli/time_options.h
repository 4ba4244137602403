/* time_options.h - reads the times that users give to commands, and tells them when a time may not be what they meant.
 */
#ifndef WALRUS_TOOLS_TIME_OPTIONS_H
#define WALRUS_TOOLS_TIME_OPTIONS_H

#include "service/parse/time_text.h"
#include "tools/cli/cli.h"

/* A command runs in its user's zone, so it accepts every form of a time. */
struct time_context time_option_context(void);

/* Says on standard error how a time was read, if its user may have meant another. Returns true if it said so. */
bool time_option_note(const struct cli *cli, uint64_t time_ns, enum time_doubt doubt);

/* The value of an option, with that note. An invalid time exits with a usage error. */
uint64_t time_option_parse(const struct cli *cli, struct argp_state *state, const char *option, const char *text);

/* The same for the time at which jobs are due. It also warns about a time in the past. */
uint64_t time_option_parse_due(const struct cli *cli, struct argp_state *state, const char *option, const char *text);

#endif
