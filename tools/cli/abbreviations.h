/*
 * abbreviations.h - keeps an abbreviated option working when a later version adds another option that begins alike.
 *
 * argp accepts any beginning of a long option that is unique, and scripts rely on that. Here an abbreviation keeps the
 * meaning that it had in the first version in which it matched an option of the command.
 */
#ifndef WALRUS_TOOLS_ABBREVIATIONS_H
#define WALRUS_TOOLS_ABBREVIATIONS_H

#include <argp.h>
#include <stddef.h>

struct added_options {
    const char *version;
    const char *command; /* "*": every command; "walrus": what stands before the command. Its first row dates it. */
    const char *names;   /* separated by spaces */
};

extern const struct added_options option_history[];
extern const size_t option_history_count;

/* As argp_parse(), after it has replaced such abbreviations in `argv` by the whole names. */
error_t abbreviations_parse(const char *command, const struct argp *argp, int argc, char **argv, unsigned flags,
                            void *input);

#endif
