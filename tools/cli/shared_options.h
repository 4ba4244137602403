/*
 * shared_options.h - options that several subcommands have: one word, one letter and one meaning each.
 *
 * The name of a value tells completion what to offer: TOPIC, GROUP, DIR, FILE, or the words themselves (`a|b`).
 */
#ifndef WALRUS_TOOLS_SHARED_OPTIONS_H
#define WALRUS_TOOLS_SHARED_OPTIONS_H

#include "tools/cli/cli.h"
#include "tools/cli/format.h"
#include "tools/cli/offsets.h"

/* Keys of long options without a letter. */
enum {
    CLI_KEY_FORMAT = CLI_KEY_SHARED,
    CLI_KEY_FOLLOW,
    CLI_KEY_SKIP_DAMAGE,
    CLI_KEY_DRY_RUN,
    CLI_KEY_CONSISTENCY,
    CLI_KEY_FRAMING,
};

#define GROUP_OPTION                                                                                                   \
    {                                                                                                                  \
        "group", 'g', "GROUP", 0, "consumer group (default: default)", 0                                               \
    }
#define COUNT_OPTION(help)                                                                                             \
    {                                                                                                                  \
        "count", 'n', "N", 0, help, 0                                                                                  \
    }
/* -f is taken where it means --follow. */
#define FORMAT_OPTION(key)                                                                                             \
    {                                                                                                                  \
        "format", key, "FMT", 0, "print each entry in this format: " FORMAT_HELP, 0                                    \
    }
#define SKIP_DAMAGE_OPTION                                                                                             \
    {                                                                                                                  \
        "skip-damage", CLI_KEY_SKIP_DAMAGE, NULL, 0, "skip damaged entries and report them on standard error", 0       \
    }
#define DRY_RUN_OPTION(help)                                                                                           \
    {                                                                                                                  \
        "dry-run", CLI_KEY_DRY_RUN, NULL, 0, help, 0                                                                   \
    }
#define CONSISTENCY_OPTION(help)                                                                                       \
    {                                                                                                                  \
        "consistency", CLI_KEY_CONSISTENCY, "HOW", 0, help, 0                                                          \
    }
#define FRAMING_OPTION(when)                                                                                           \
    {                                                                                                                  \
        "framing", CLI_KEY_FRAMING, "line|write|nul", 0, "how a mount splits writes into entries" when, 0              \
    }

/* -5 and -1h are places, too, though they begin as options. */
#define PLACE_DIGIT(digit)                                                                                             \
    {                                                                                                                  \
        NULL, digit, "", OPTION_ARG_OPTIONAL | OPTION_HIDDEN, NULL, 0                                                  \
    }
#define PLACE_OPTIONS                                                                                                  \
    {"offset", 'o', "OFFSET", 0, "same as the OFFSET argument", 0}, PLACE_DIGIT('0'), PLACE_DIGIT('1'),                \
        PLACE_DIGIT('2'), PLACE_DIGIT('3'), PLACE_DIGIT('4'), PLACE_DIGIT('5'), PLACE_DIGIT('6'), PLACE_DIGIT('7'),    \
        PLACE_DIGIT('8'), PLACE_DIGIT('9')

/* The place in a topic that a command wants, as its second argument or by PLACE_OPTIONS. */
struct place {
    struct offset_range at; /* its `to` is the end */
    bool is_given;
};

/* Takes PLACE_OPTIONS and the end of the arguments, where a place must have come: `wanted` says what for. */
error_t place_parse(int key, char *argument, struct argp_state *state, const struct cli *cli, const char *wanted,
                    struct place *place);

/* Of what prints entries. */
struct printing {
    const char *format; /* NULL: payload and delimiter */
    uint64_t count;     /* entries at most; UINT64_MAX: all */
    bool skip_damage;
};

/* Takes COUNT_OPTION, FORMAT_OPTION('f' or CLI_KEY_FORMAT) and SKIP_DAMAGE_OPTION; ARGP_ERR_UNKNOWN for others. */
error_t printing_parse(int key, char *argument, struct argp_state *state, struct printing *printing);

/* Each takes the value of the option with its name, and ends the process when it is none. */
void shared_parse_framing(const char *argument, struct argp_state *state, enum walrus_framing *framing);
void shared_parse_consistency(const char *argument, struct argp_state *state, struct walrus_consistency *consistency);

#endif
