/*
 * walrus grep - prints the lines of topics that match a pattern. It changes nothing, and so it catches no signal: one
 * call of the matcher can take minutes.
 */
#include <langinfo.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "tools/cli/time_options.h"
#include "tools/cmd/commands.h"
#include "tools/grep/merge.h"
#include "tools/report/tail.h"

#define UNSET UINT64_MAX

enum { KEY_SINCE = CLI_KEY_PRIVATE, KEY_UNTIL, KEY_MERGE, KEY_COLOUR };

struct named_source {
    UT_hash_handle hh;
    struct source source;
    char name[];
};

struct grep {
    struct tail tail; /* the first member, so that search_topic() finds the rest */
    struct search search;
    uint64_t context; /* of -C, which -A and -B override */
    uint64_t until_ns;
    enum { NAMES_IF_SEVERAL, NAMES_ALWAYS, NAMES_NEVER } names;
    bool merges;
    struct merge merge;
    struct named_source *sources;
};

/* ---- options ---- */

static uint64_t parse_count(const char *text, struct argp_state *state)
{
    uint64_t count = 0;

    if (!cli_parse_u64(text, &count) || count == UNSET)
        argp_error(state, "invalid number '%s'", text);
    return count;
}

static bool wants_colour(const char *when, struct argp_state *state)
{
    const char *terminal = getenv("TERM");
    const char *refusal = getenv("NO_COLOR");

    if (when == NULL || strcmp(when, "auto") == 0)
        return std_out.is_terminal && terminal != NULL && strcmp(terminal, "dumb") != 0 &&
               (refusal == NULL || refusal[0] == '\0');
    if (strcmp(when, "always") != 0 && strcmp(when, "never") != 0)
        argp_error(state, "invalid value '%s' for --color: expected auto, always or never", when);
    return strcmp(when, "always") == 0;
}

static void finish_options(struct grep *grep, struct argp_state *state)
{
    struct results *results = &grep->search.results;
    struct selection *selection = &grep->search.selection;
    const uint64_t context = grep->context != UNSET ? grep->context : 0;

    selection->is_of_entries = grep->tail.cli->json || grep->tail.printing.format != NULL;
    results->has_context = results->kind <= RESULTS_MATCHES &&
                           (grep->context != UNSET || results->before != UNSET || results->after != UNSET);
    results->before = results->before != UNSET ? results->before : context;
    results->after = results->after != UNSET ? results->after : context;
    if (results->kind >= RESULTS_NAMES)
        results->selected_max = MIN(results->selected_max, 1);
    grep->merges &= results->kind <= RESULTS_MATCHES;

    if (grep->tail.follow && (results->kind == RESULTS_COUNTS || grep->until_ns != UNSET))
        argp_error(state, "--follow has no end, so it cannot be combined with -c or --until");
    if (grep->merges && results->has_context)
        argp_error(state, "--merge cannot be combined with -A, -B or -C");
    if (selection->is_of_entries && results->kind == RESULTS_MATCHES)
        argp_error(state, "-o cannot be combined with --json or --format, which print whole entries");
    selection->pattern.syntax.is_utf8 = setlocale(LC_CTYPE, "") != NULL && strcmp(nl_langinfo(CODESET), "UTF-8") == 0;
    const char *fault = pattern_compile(&selection->pattern);
    if (fault != NULL)
        argp_error(state, "invalid pattern: %s", fault);
}

static error_t parse_pattern_option(struct selection *selection, int key, const char *argument)
{
    struct pattern *pattern = &selection->pattern;

    if (key == 'e' || (key == ARGP_KEY_ARG && pattern->texts.length == 0))
        buffer_printf(&pattern->texts, "%s\n", argument);
    else if (key == 'E' || key == 'F')
        pattern->syntax.kind = key == 'E' ? SYNTAX_EXTENDED : SYNTAX_FIXED;
    else if (key == 'i')
        pattern->syntax.ignores_case = true;
    else if (key == 'w')
        pattern->is_word = true;
    else if (key == 'x')
        pattern->is_line = true;
    else if (key == 'v')
        selection->is_inverted = true;
    else
        return ARGP_ERR_UNKNOWN;
    return 0;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    static const char kinds[] = {
        [RESULTS_MATCHES] = 'o', [RESULTS_COUNTS] = 'c', [RESULTS_NAMES] = 'l', [RESULTS_NOTHING] = 'q'};
    struct grep *grep = state->input;
    struct results *results = &grep->search.results;

    switch (key) {
    case 'o':
    case 'c':
    case 'l':
    case 'q': /* the option that prints least wins */
        results->kind = MAX(results->kind, (const char *)memchr(kinds, key, sizeof(kinds)) - kinds);
        return 0;
    case 'A':
        results->after = parse_count(argument, state);
        return 0;
    case 'B':
        results->before = parse_count(argument, state);
        return 0;
    case 'C':
        grep->context = parse_count(argument, state);
        return 0;
    case 'm':
        results->selected_max = parse_count(argument, state);
        return 0;
    case 'H':
    case 'h':
        grep->names = key == 'H' ? NAMES_ALWAYS : NAMES_NEVER;
        return 0;
    case 'a':
    case 'r':
        return 0;
    case KEY_COLOUR:
        results->has_colour = wants_colour(argument, state);
        return 0;
    case KEY_SINCE:
        grep->tail.since_ns = time_option_parse_past(grep->tail.cli, state, "--since", argument);
        grep->tail.has_since = true;
        return 0;
    case KEY_UNTIL:
        grep->until_ns = time_option_parse_past(grep->tail.cli, state, "--until", argument);
        return 0;
    case KEY_MERGE:
        grep->merges = true;
        return 0;
    case CLI_KEY_FOLLOW:
        grep->tail.follow = true;
        return 0;
    case CLI_KEY_FORMAT:
    case CLI_KEY_SKIP_DAMAGE:
        return printing_parse(key, argument, state, &grep->tail.printing);
    case ARGP_KEY_END:
        finish_options(grep, state);
        return 0;
    default:
        return parse_pattern_option(&grep->search.selection, key, argument);
    }
}

/* ---- topics ---- */

/* A partition has its own name, as its file on the mount has. Returns NULL without memory. */
static struct source *find_source(struct grep *grep, const struct topic_part *part)
{
    const struct entry_printer *printer = &grep->tail.replay.printer;
    const size_t size = strlen(printer->topic) + 1;
    struct named_source *found;

    HASH_FIND_STR(grep->sources, printer->topic, found);
    if (found == NULL && (found = calloc(1, sizeof(*found) + size)) != NULL) {
        memcpy(found->name, printer->topic, size);
        HASH_ADD_STR(grep->sources, name, found);
        if (found->hh.tbl == NULL) {
            free(found);
            return NULL;
        }
    }
    if (found == NULL)
        return NULL;
    found->source.printer = *printer;
    found->source.printer.topic = found->name;
    found->source.shows_name = grep->names == NAMES_ALWAYS ||
                               (grep->names == NAMES_IF_SEVERAL && (part->is_one_of_several || part->is_partition));
    return &found->source;
}

static int search_topic(struct tail *tail, const struct topic_part *part, uint64_t to)
{
    struct grep *grep = (struct grep *)tail;
    const struct results *results = &grep->search.results;
    struct source *source = find_source(grep, part);
    struct walrus_position until = {.sequence = to};
    struct walrus_error error = {0};
    int status;

    if (source == NULL)
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    if (grep->until_ns != UNSET && service_seek_time(part->topic, grep->until_ns, &until, &error) != WALRUS_OK)
        return cli_fail(tail->cli, &error, NULL);
    to = MIN(to, until.sequence);
    if (grep->merges) {
        status = merge_add(&grep->merge, source, part->log, &tail->replay, to);
        tail->replay.position.sequence = to;
        return status;
    }
    const bool was_complete = results_are_complete(results, source);
    status = search_range(&grep->search, source, &tail->replay, to, UINT64_MAX);
    if (status == CLI_OK && !was_complete && !out_is_stopped(&std_out))
        results_summarize(results, source);
    if (results_are_complete(results, source)) {
        tail->replay.position.sequence = to;
        tail->is_done = results->kind == RESULTS_NOTHING || (!part->is_one_of_several && !part->is_partition);
    }
    return status;
}

/* Returns whether a record was selected. */
static bool free_sources(struct grep *grep)
{
    struct named_source *named = grep->sources;
    bool has_selected = false;

    HASH_CLEAR(hh, grep->sources);
    while (named != NULL) {
        struct named_source *next = named->hh.next;

        has_selected |= named->source.selected > 0;
        buffer_free(&named->source.context.bytes);
        free(named);
        named = next;
    }
    return has_selected;
}

static int run_grep(struct cli *cli, int argc, char **argv)
{
    static struct grep grep; /* too large for the stack */
    struct results *results = &grep.search.results;

    grep.tail = (struct tail){.cli = cli, .printing = {.count = UINT64_MAX}, .print = search_topic};
    grep.context = grep.until_ns = results->before = results->after = results->selected_max = UNSET;
    results->selection = &grep.search.selection;
    results->has_colour = wants_colour(NULL, NULL);
    cli_parse(cli, argc, argv, &grep);
    pool_begin(&grep.search.pool, &grep.search.selection);

    int status = tail_begin(&grep.tail);
    const int merged = merge_print(&grep.merge, &grep.search);
    merge_free(&grep.merge);
    grep.merges = false; /* new entries are printed as they arrive */
    status = status == CLI_OK ? merged : status;
    if (status == CLI_OK && grep.tail.follow && out_flush(&std_out))
        status = tail_follow(&grep.tail);
    status = tail_end(&grep.tail, status);

    pool_end(&grep.search.pool);
    pattern_free(&grep.search.selection.pattern);
    const bool has_selected = free_sources(&grep);
    return status == CLI_OK && !has_selected ? CLI_NOTHING : status;
}

static const struct argp_option grep_options[] = {
    {NULL, 0, NULL, 0, "Patterns:", 1},
    {"regexp", 'e', "PATTERN", 0, "search for PATTERN, which is then no argument; may be repeated", 0},
    {"extended-regexp", 'E', NULL, 0, "patterns are extended regular expressions (default: basic)", 0},
    {"fixed-strings", 'F', NULL, 0, "patterns are plain strings", 0},
    {"ignore-case", 'i', NULL, 0, "ignore the case of letters", 0},
    {"word-regexp", 'w', NULL, 0, "match only whole words", 0},
    {"line-regexp", 'x', NULL, 0, "match only whole lines", 0},
    {"invert-match", 'v', NULL, 0, "select the lines that do not match", 0},
    {NULL, 0, NULL, 0, "Entries:", 2},
    {"since", KEY_SINCE, "DATE", 0, "search the entries from this time on. DATE is " PAST_TIME_HELP, 0},
    {"until", KEY_UNTIL, "DATE", 0, "search the entries before this time", 0},
    {"follow", CLI_KEY_FOLLOW, NULL, 0, "keep searching new entries until interrupted", 0},
    {"max-count", 'm', "N", 0, "stop after N selected lines of each topic", 0},
    SKIP_DAMAGE_OPTION,
    {NULL, 0, NULL, 0, "Output:", 3},
    {"count", 'c', NULL, 0, "print only the number of selected lines of each topic", 0},
    {"files-with-matches", 'l', NULL, 0, "print only the names of the topics that have a selected line", 0},
    {"only-matching", 'o', NULL, 0, "print only the matching parts of lines", 0},
    {"quiet", 'q', NULL, 0, "print nothing, and stop at the first selected line", 0},
    {"with-filename", 'H', NULL, 0, "print the topic's name before each line (default with several topics)", 0},
    {"no-filename", 'h', NULL, 0, "print no name before a line", 0},
    {"after-context", 'A', "N", 0, "also print N lines after each selected line", 0},
    {"before-context", 'B', "N", 0, "also print N lines before each selected line", 0},
    {"context", 'C', "N", 0, "also print N lines before and after", 0},
    {"merge", KEY_MERGE, NULL, 0, "print the lines of all topics in the order of their times", 0},
    {"color", KEY_COLOUR, "auto|always|never", OPTION_ARG_OPTIONAL, "highlight matches (default: on a terminal)", 0},
    FORMAT_OPTION(CLI_KEY_FORMAT),
    {NULL, 'a', NULL, OPTION_HIDDEN, NULL, 0}, /* habits from grep; both are always in effect */
    {NULL, 'r', NULL, OPTION_HIDDEN, NULL, 0},
    {0},
};

const struct command cmd_grep = {
    .name = "grep",
    .summary = "print the lines of topics that match a pattern",
    .parse = parse,
    .arguments = "PATTERN TOPIC...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Searches each TOPIC on all cores, and prints what `grep -a` prints. A directory stands for all topics below "
        "it. Consumes nothing.\vExample: walrus grep --since 1h -i timeout logs\nThe exit code is 0 if a line was "
        "selected, and 1 if none was. Each partition counts as a topic. The end of an entry also ends a "
        "line.\n--json and --format print each entry that has a match, as `walrus cat` does. With -c or -l, --json "
        "prints topic, and with -c also count.",
    .options = grep_options,
    .run = run_grep,
};
