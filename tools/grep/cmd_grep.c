/*
 * walrus grep - prints the lines of topics that match a pattern. It changes nothing, and so it catches no signal: with
 * back references, one call of the matcher can take minutes.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tools/cli/time_options.h"
#include "tools/cmd/commands.h"
#include "tools/grep/grep.h"

enum { KEY_SINCE = CLI_KEY_PRIVATE, KEY_UNTIL, KEY_MERGE, KEY_COLOUR, KEY_LAST, KEY_RECORDS, KEY_IGNORED };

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

static void check_records(const struct grep *grep, struct argp_state *state)
{
    const struct results *results = &grep->search.results;

    if (results->kind == RESULTS_MATCHES || results->has_context)
        argp_error(state, "--records prints whole records, so it cannot be combined with -o, -A, -B or -C");
    if (results->kind == RESULTS_RECORDS && grep->search.selection.is_of_entries)
        argp_error(state, "--records cannot be combined with --json or --format, which print single entries");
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
    grep->tail.has_until = grep->until_ns != UNSET;
    grep->tail.wants_times = grep->merges || grep->last != UNSET || grep->until_ns != UNSET;

    if (grep->tail.follow && (results->kind == RESULTS_COUNTS || grep->until_ns != UNSET))
        argp_error(state, "--follow has no end, so it cannot be combined with -c or --until");
    if (grep->last != UNSET && (results->kind > RESULTS_MATCHES || results->selected_max != UNSET))
        argp_error(state, "--last cannot be combined with -c, -l, -q or -m");
    if (selection->is_of_entries && (results->kind == RESULTS_MATCHES || results->has_numbers))
        argp_error(state, "-o and -n cannot be combined with --json or --format, which print whole entries");
    if (selection->joins_lines) {
        check_records(grep, state);
        selection->is_of_entries = false; /* --json then prints only counts or names */
    }
    if (!grep->has_pattern)
        argp_error(state, "missing argument: expected a pattern");
    if (grep->tail.has_since && !grep->tail.follow)
        time_option_note_future(grep->tail.cli, grep->tail.since_ns);
    results->has_numbers &= results->kind <= RESULTS_MATCHES;
    /* The lines of the log may end with a carriage return too. */
    for (size_t at = 0; selection->pattern.program.is_line && at < grep->returned.length; at++) {
        if (grep->returned.chars[at] == '\n')
            buffer_append(&selection->pattern.texts, "\r", 1);
        buffer_append(&selection->pattern.texts, grep->returned.chars + at, 1);
    }
    selection->pattern.texts.failed |= grep->returned.failed;
    buffer_free(&grep->returned);
    const char *fault = pattern_compile(&selection->pattern);
    if (fault != NULL)
        argp_error(state, "invalid pattern: %s", fault);
}

/* A carriage return ends a pattern as a newline does. A blank line is none, because it would select nearly all. */
static void add_listed_patterns(struct buffer *texts, const char *at, const char *end)
{
    for (const char *next; at < end; at = next + 1) {
        for (next = at; next < end && *next != '\r' && *next != '\n';)
            next++;
        if (at + strspn(at, " \t") < next) {
            buffer_append(texts, at, (size_t)(next - at));
            buffer_append(texts, "\n", 1);
        }
    }
}

static void read_patterns(struct grep *grep, const char *path, struct argp_state *state)
{
    static const char order_mark[] = "\xef\xbb\xbf";
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;

    for (ssize_t length; file != NULL && (length = getline(&line, &capacity, file)) > 0;) {
        const size_t start = strncmp(line, order_mark, strlen(order_mark)) == 0 ? strlen(order_mark) : 0;

        if (strncmp(line, "\xff\xfe", 2) == 0 || strncmp(line, "\xfe\xff", 2) == 0)
            argp_failure(state, CLI_DATA, 0, "the patterns in '%s' are in UTF-16; save them as UTF-8", path);
        add_listed_patterns(&grep->search.selection.pattern.texts, line + start, line + length);
        if (memchr(line, '\r', (size_t)length) != NULL)
            add_listed_patterns(&grep->returned, line + start, line + length);
    }
    if (file == NULL || !feof(file))
        argp_failure(state, CLI_NO_INPUT, errno, "cannot read the patterns in '%s' (-f is not --follow here)", path);
    else if (file != stdin)
        (void)fclose(file);
    free(line);
}

static error_t parse_pattern_option(struct grep *grep, int key, const char *argument, struct argp_state *state)
{
    struct selection *selection = &grep->search.selection;
    struct program *program = &selection->pattern.program;

    if (key == ARGP_KEY_ARG && !grep->has_pattern)
        key = 'e';
    grep->has_pattern |= key == 'e' || key == 'f';
    if (key == 'e')
        buffer_printf(&selection->pattern.texts, "%s\n", argument);
    else if (key == 'f')
        read_patterns(grep, argument, state);
    else if (key == 'E' || key == 'F' || key == 'G')
        program->syntax = key == 'E' ? SYNTAX_EXTENDED : key == 'F' ? SYNTAX_FIXED : SYNTAX_BASIC;
    else if (key == 'i')
        program->ignores_case = true;
    else if (key == 'w')
        program->is_word = true;
    else if (key == 'x')
        program->is_line = true;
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
    case 'n':
        results->has_numbers = true;
        return 0;
    case KEY_LAST:
        grep->last = parse_count(argument, state);
        return 0;
    case 'H':
    case 'h':
        grep->names = key == 'H' ? NAMES_ALWAYS : NAMES_NEVER;
        return 0;
    case 'a':
    case 'r':
    case 'R':
    case KEY_IGNORED:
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
    case KEY_RECORDS:
        grep->search.selection.joins_lines = true;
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
        return parse_pattern_option(grep, key, argument, state);
    }
}

static int run_grep(struct cli *cli, int argc, char **argv)
{
    static struct grep grep; /* too large for the stack */
    struct results *results = &grep.search.results;

    grep.tail = (struct tail){
        .cli = cli, .printing = {.count = UINT64_MAX}, .print = grep_topic, .print_excerpt = grep_excerpt};
    grep.last = grep.context = grep.until_ns = results->before = results->after = results->selected_max = UNSET;
    results->selection = &grep.search.selection;
    results->matcher = &grep.search.pool.matcher;
    results->has_colour = wants_colour(NULL, NULL);
    cli_parse(cli, argc, argv, &grep);
    pool_begin(&grep.search.pool, &grep.search.selection);

    int status = tail_begin(&grep.tail);
    grep.merge.unwanted = grep.last_found - MIN(grep.last_found, grep.last);
    const int merged = merge_print(&grep.merge, &grep.search);
    merge_free(&grep.merge);
    grep.is_following = true; /* new entries are printed as they arrive */
    status = status == CLI_OK ? merged : status;
    if (status == CLI_OK && grep.tail.follow && out_flush(&std_out))
        status = tail_follow(&grep.tail);
    status = tail_end(&grep.tail, status);

    pool_end(&grep.search.pool);
    pattern_free(&grep.search.selection.pattern);
    buffer_free(&grep.pieces);
    buffer_free(&grep.excerpt_entries);
    grep.excerpt.entries = (struct walrus_entries){0};
    chunk_free(&grep.excerpt);
    const bool has_selected = grep_free_sources(&grep);
    if (has_selected && results->kind == RESULTS_NOTHING) /* as in grep, even if another topic has failed */
        return CLI_OK;
    return status == CLI_OK && !has_selected ? CLI_NOTHING : status;
}

static const struct argp_option grep_options[] = {
    {NULL, 0, NULL, 0, "Patterns:", 1},
    {"regexp", 'e', "PATTERN", 0, "search for PATTERN, which is then no argument; may be repeated", 0},
    {"file", 'f', "FILE", 0, "search for each line of FILE that is not blank; - is standard input", 0},
    {"extended-regexp", 'E', NULL, 0, "patterns are extended regular expressions (default: basic)", 0},
    {"fixed-strings", 'F', NULL, 0, "patterns are plain strings", 0},
    {"ignore-case", 'i', NULL, 0, "ignore the case of letters", 0},
    {"word-regexp", 'w', NULL, 0, "match only whole words", 0},
    {"line-regexp", 'x', NULL, 0, "match only whole lines", 0},
    {"invert-match", 'v', NULL, 0, "select the lines that do not match", 0},
    {"records", KEY_RECORDS, NULL, 0,
     "select and count whole records, such as stack traces: a line with a time, and the lines without one after it", 0},
    {NULL, 0, NULL, 0, "Entries:", 2},
    {"since", KEY_SINCE, "DATE", 0, "search the entries from this time on. DATE is " PAST_TIME_HELP, 0},
    {"until", KEY_UNTIL, "DATE", 0, "search the entries before this time", 0},
    {"follow", CLI_KEY_FOLLOW, NULL, 0, "keep searching new entries until interrupted", 0},
    {"max-count", 'm', "N", 0, "stop after N selected lines of each topic", 0},
    {"last", KEY_LAST, "N", 0,
     "print only the newest N selected lines of all topics together, in the order of their times", 0},
    SKIP_DAMAGE_OPTION,
    {NULL, 0, NULL, 0, "Output:", 3},
    {"count", 'c', NULL, 0, "print only the number of selected lines of each topic", 0},
    {"files-with-matches", 'l', NULL, 0, "print only the names of the topics that have a selected line", 0},
    {"only-matching", 'o', NULL, 0, "print only the matching parts of lines", 0},
    {"quiet", 'q', NULL, 0, "print nothing, and stop at the first selected line", 0},
    {"line-number", 'n', NULL, 0, "print each line's number before it; the oldest retained line is 1", 0},
    {"with-filename", 'H', NULL, 0, "print the topic's name before each line (default with several topics)", 0},
    {"no-filename", 'h', NULL, 0, "print no name before a line", 0},
    {"after-context", 'A', "N", 0, "also print N lines after each selected line", 0},
    {"before-context", 'B', "N", 0, "also print N lines before each selected line", 0},
    {"context", 'C', "N", 0, "also print N lines before and after", 0},
    {"merge", KEY_MERGE, NULL, 0, "print the lines of all topics in the order of their times", 0},
    {"color", KEY_COLOUR, "auto|always|never", OPTION_ARG_OPTIONAL, "highlight matches (default: on a terminal)", 0},
    FORMAT_OPTION(CLI_KEY_FORMAT),
    {"colour", KEY_COLOUR, "WHEN", OPTION_ARG_OPTIONAL | OPTION_HIDDEN, NULL, 0},
    /* Habits from grep, which ask for what is in effect anyway. */
    {"basic-regexp", 'G', NULL, OPTION_HIDDEN, NULL, 0},
    {"text", 'a', NULL, OPTION_HIDDEN, NULL, 0},
    {"recursive", 'r', NULL, OPTION_HIDDEN, NULL, 0},
    {NULL, 'R', NULL, OPTION_HIDDEN, NULL, 0},
    {"line-buffered", KEY_IGNORED, NULL, OPTION_HIDDEN, NULL, 0},
    {0},
};

const struct command cmd_grep = {
    .name = "grep",
    .summary = "print the lines of topics that match a pattern",
    .parse = parse,
    .arguments = "PATTERN [TOPIC...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Searches each TOPIC on all cores, and prints what `grep -a` prints. A directory stands for all topics below "
        "it, and no TOPIC for the whole log. Consumes nothing.\vExample: walrus grep --since 1h -i timeout logs\nThe "
        "exit code is 0 if a line was "
        "selected, and 1 if none was. Each partition counts as a topic. The end of an entry also ends a "
        "line.\n--json and --format print each entry that has a match, as `walrus cat` does. With -c or -l, --json "
        "prints topic, and with -c also count.",
    .options = grep_options,
    .run = run_grep,
};
