/*
 * walrus grep - prints the lines of topics that match a pattern. It changes nothing, and so it catches no signal: with
 * back references, one call of the matcher can take minutes.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "service/parse/binary.h"
#include "tools/cli/time_options.h"
#include "tools/cmd/commands.h"
#include "tools/grep/gzip.h"
#include "tools/grep/merge.h"
#include "tools/report/tail.h"

#define UNSET UINT64_MAX

/* --last searches ranges of entries from the end, each twice as long as the one before. */
#define RANGE_ENTRIES_MIN 2048U
#define RANGE_ENTRIES_MAX (1U << 19)

enum { KEY_SINCE = CLI_KEY_PRIVATE, KEY_UNTIL, KEY_MERGE, KEY_COLOUR, KEY_LAST };

struct named_source {
    UT_hash_handle hh;
    struct source source;
    uint64_t searched; /* up to this sequence */
    char name[];
};

struct grep {
    struct tail tail; /* the first member, so that search_topic() finds the rest */
    struct search search;
    uint64_t context; /* of -C, which -A and -B override */
    uint64_t until_ns;
    uint64_t last;
    uint64_t last_found; /* at most `last` for each topic */
    bool has_pattern;
    bool is_following; /* the entries that were there at the start are done */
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
    if (grep->last != UNSET && (results->kind > RESULTS_MATCHES || results->selected_max != UNSET))
        argp_error(state, "--last cannot be combined with -c, -l, -q or -m");
    if (selection->is_of_entries && (results->kind == RESULTS_MATCHES || results->has_numbers))
        argp_error(state, "-o and -n cannot be combined with --json or --format, which print whole entries");
    if (!grep->has_pattern)
        argp_error(state, "missing argument: expected a pattern");
    results->has_numbers &= results->kind <= RESULTS_MATCHES;
    const char *fault = pattern_compile(&selection->pattern);
    if (fault != NULL)
        argp_error(state, "invalid pattern: %s", fault);
}

/* Editors add a byte order mark or carriage returns, which no line of a log would match. */
static void read_patterns(struct grep *grep, const char *path, struct argp_state *state)
{
    static const char order_mark[] = "\xef\xbb\xbf";
    struct buffer *texts = &grep->search.selection.pattern.texts;
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;

    for (ssize_t length; file != NULL && (length = getline(&line, &capacity, file)) > 0;) {
        const size_t start = strncmp(line, order_mark, strlen(order_mark)) == 0 ? strlen(order_mark) : 0;

        if (strncmp(line, "\xff\xfe", 2) == 0 || strncmp(line, "\xfe\xff", 2) == 0)
            argp_failure(state, CLI_DATA, 0, "the patterns in '%s' are in UTF-16; save them as UTF-8", path);
        length -= line[length - 1] == '\n';
        length -= length > 0 && line[length - 1] == '\r';
        if ((size_t)length == start) /* a blank line would select everything */
            continue;
        buffer_append(texts, line + start, (size_t)length - start);
        buffer_append(texts, "\n", 1);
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
    else if (key == 'E' || key == 'F')
        program->syntax = key == 'E' ? SYNTAX_EXTENDED : SYNTAX_FIXED;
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
        return parse_pattern_option(grep, key, argument, state);
    }
}

/* ---- topics ---- */

/* A partition has its own name, as its file on the mount has. Returns NULL without memory. */
static struct named_source *find_source(struct grep *grep, const struct entry_printer *printer, bool is_one_of_several)
{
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
    found->source.shows_name = grep->names == NAMES_ALWAYS || (grep->names == NAMES_IF_SEVERAL && is_one_of_several);
    return found;
}

static bool has_compressed_name(const char *name)
{
    const char *end = strrchr(name, '.');

    return end != NULL && (strcmp(end, ".gz") == 0 || strcmp(end, ".xz") == 0 || strcmp(end, ".zst") == 0 ||
                           strcmp(end, ".bz2") == 0 || strcmp(end, ".lz4") == 0);
}

/* Sets the source's `gzip_ns`, and then the range to all of the topic or none of it. Returns an exit code. */
static int check_compression(struct grep *grep, struct source *source, uint64_t *to)
{
    struct tail *tail = &grep->tail;
    struct replay replay = {.cli = tail->cli, .topic = tail->replay.topic, .position = {tail->info.first_sequence}};
    const char *name = source->printer.topic;
    const char *format = NULL;

    if (replay_try_read(&replay, tail->info.next_sequence, 1, &(struct walrus_error){0}) == WALRUS_OK &&
        replay.entries.count > 0)
        format = binary_format_of(replay.entries.items->data, replay.entries.items->length);
    source->gzip_ns = format != NULL ? gzip_time_ns(replay.entries.items) : 0;
    replay_free(&replay);
    if (format == NULL)
        return CLI_OK;
    /* A file that is compressed while it is followed has been searched already. */
    *to = grep->is_following || (tail->has_since && tail->since_ns > source->gzip_ns) ? 0 : tail->info.next_sequence;
    tail->replay.position = (struct walrus_position){.sequence = tail->info.first_sequence};
    if (*to == 0)
        return CLI_OK;
    if (strcmp(format, "gzip") != 0 || source->printer.framing != WALRUS_FRAMING_WRITE)
        return cli_error(tail->cli, CLI_DATA, "cannot search '%s': it is compressed with %s; decompress it into grep",
                         name, format);
    if (grep->search.selection.is_of_entries && grep->search.results.kind == RESULTS_RECORDS)
        return cli_error(tail->cli, CLI_DATA, "cannot search '%s' with --json or --format: its lines are gzipped",
                         name);
    if (tail->has_since || grep->until_ns <= source->gzip_ns)
        cli_note(tail->cli, "gzipped lines have no times, so all of them are searched");
    return CLI_OK;
}

/* Counts the lines and the selected records of a range, and prints nothing. Returns an exit code. */
static int count_range(struct grep *grep, const struct source *source, uint64_t from, uint64_t to, struct source *sums)
{
    struct replay replay = {.cli = grep->tail.cli,
                            .topic = grep->tail.replay.topic,
                            .skip_damage = grep->tail.replay.skip_damage,
                            .position = {.sequence = from}};
    struct results *results = &grep->search.results;
    const uint64_t selected_max = results->selected_max;

    *sums = (struct source){.printer = source->printer, .only_counts = true, .gzip_ns = source->gzip_ns};
    sums->pieces = source->pieces;
    results->selected_max = UNSET;
    const int status = from < to ? search_range(&grep->search, sums, &replay, to, UINT64_MAX) : CLI_OK;
    results->selected_max = selected_max;
    replay_free(&replay);
    return status;
}

/* Moves the start of the search to shortly before the last selected records and their context. */
static int skip_to_last(struct grep *grep, struct source *source, uint64_t to)
{
    const uint64_t from = grep->tail.replay.position.sequence;
    uint64_t size = source->gzip_ns != 0 ? UINT64_MAX : RANGE_ENTRIES_MIN;
    uint64_t start = to;
    uint64_t found = 0;
    struct source sums;
    int status = CLI_OK;

    for (uint64_t end = to; status == CLI_OK && end > from && found < grep->last;) {
        const uint64_t range = end - MIN(size, end - from);

        status = count_range(grep, source, range, end, &sums);
        found += sums.selected;
        start = sums.selected > 0 ? range : start;
        end = range;
        size = MIN(2 * size, RANGE_ENTRIES_MAX);
    }
    const uint64_t context = source->gzip_ns == 0 ? start - MIN(grep->search.results.before, start - from) : start;
    if (status == CLI_OK)
        status = count_range(grep, source, context, start, &sums);
    if (status != CLI_OK)
        return status;
    grep->last_found += MIN(found, grep->last);
    source->unwanted = found + sums.selected - MIN(found, grep->last);
    grep->tail.replay.position = (struct walrus_position){.sequence = context};
    return CLI_OK;
}

/* Decides which entries are searched, and numbers the first line. Returns an exit code. */
static int choose_range(struct grep *grep, struct named_source *named, uint64_t *to)
{
    const struct walrus_topic_info *info = &grep->tail.info;
    struct replay *replay = &grep->tail.replay;
    struct source *source = &named->source;
    const struct period period = {grep->tail.period.since_ns, grep->until_ns};
    struct walrus_error error = {0};
    struct source sums = {0};
    size_t count;

    if (period_find(replay->topic, period, replay->position.sequence, *to, &source->pieces, &error) != WALRUS_OK)
        return cli_fail(replay->cli, &error, NULL);
    const struct period_piece *pieces = period_pieces(&source->pieces, &count);
    *to = count > 0 ? pieces[count - 1].to : MIN(*to, replay->position.sequence);
    if (count > 0 && pieces->from > replay->position.sequence)
        replay->position = (struct walrus_position){.sequence = pieces->from};
    if (count < 2)
        buffer_free(&source->pieces);
    int status = has_compressed_name(named->name) ? check_compression(grep, source, to) : CLI_OK;
    if (status == CLI_OK && grep->last != UNSET && !grep->is_following && replay->position.sequence < *to)
        status = skip_to_last(grep, source, *to);
    const uint64_t from = replay->position.sequence;
    if (source->topic_id != info->id || named->searched != from) {
        sums.lines = from - MIN(from, info->first_sequence);
        if (status == CLI_OK && grep->search.results.has_numbers && source->gzip_ns == 0 &&
            source->printer.framing != WALRUS_FRAMING_LINE)
            status = count_range(grep, source, info->first_sequence, from, &sums);
        source->lines = sums.lines;
    }
    source->topic_id = info->id;
    return status;
}

static int search_topic(struct tail *tail, const struct topic_part *part, uint64_t end)
{
    struct grep *grep = (struct grep *)tail;
    const struct results *results = &grep->search.results;
    const bool is_one_of_several = part->is_one_of_several || part->is_partition;
    struct named_source *named = find_source(grep, &tail->replay.printer, is_one_of_several);
    uint64_t to = end;

    if (named == NULL)
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    if (grep->is_following && tail->replay.position.sequence >= end)
        return CLI_OK;
    struct source *source = &named->source;
    const bool was_complete = results_are_complete(results, source);
    const bool merges = !grep->is_following && (grep->merges || (grep->last != UNSET && is_one_of_several));
    int status = choose_range(grep, named, &to);

    if (status == CLI_OK && tail->replay.position.sequence < to)
        status = merges ? merge_add(&grep->merge, source, part->log, &tail->replay, to)
                        : search_range(&grep->search, source, &tail->replay, to, UINT64_MAX);
    if (status == CLI_OK && !was_complete && !out_is_stopped(&std_out))
        results_summarize(results, source);
    if (merges || source->gzip_ns != 0 || results_are_complete(results, source))
        tail->replay.position.sequence = end;
    named->searched = tail->replay.position.sequence;
    tail->is_done = results_are_complete(results, source) && (results->kind == RESULTS_NOTHING || !is_one_of_several);
    return status;
}

/* Times need single entries. But most topics have no match, which their text shows. */
static bool search_excerpt(struct tail *tail, const char *name, const struct topic_excerpt *excerpt)
{
    struct grep *grep = (struct grep *)tail;
    struct results *results = &grep->search.results;
    const struct entry_printer printer = {.topic = name, .json = tail->cli->json};

    if (excerpt->framing != WALRUS_FRAMING_LINE || has_compressed_name(name))
        return false;
    struct chunk *chunk = excerpt->text.length > 0 ? search_text(&grep->search, excerpt->text) : NULL;
    if (chunk != NULL && (chunk->fault != CHUNK_SOUND ||
                          (chunk->spans.length > 0 && (grep->merges || grep->last != UNSET || grep->until_ns != UNSET ||
                                                       grep->search.selection.is_of_entries))))
        return false;
    struct named_source *named = find_source(grep, &printer, true);
    if (named == NULL)
        return false;
    named->source.lines = excerpt->skipped;
    if (chunk != NULL && chunk->spans.length > 0)
        results_add(results, &named->source, chunk);
    if (chunk != NULL && chunk->fault != CHUNK_SOUND)
        std_out.error = ENOMEM;
    if (results->selected_max > 0)
        results_summarize(results, &named->source);
    buffer_free(&named->source.context.bytes);
    tail->is_done = results->kind == RESULTS_NOTHING && named->source.selected > 0;
    return true;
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
        buffer_free(&named->source.pieces);
        free(named);
        named = next;
    }
    return has_selected;
}

static int run_grep(struct cli *cli, int argc, char **argv)
{
    static struct grep grep; /* too large for the stack */
    struct results *results = &grep.search.results;

    grep.tail = (struct tail){
        .cli = cli, .printing = {.count = UINT64_MAX}, .print = search_topic, .print_excerpt = search_excerpt};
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
    const bool has_selected = free_sources(&grep);
    return status == CLI_OK && !has_selected ? CLI_NOTHING : status;
}

static const struct argp_option grep_options[] = {
    {NULL, 0, NULL, 0, "Patterns:", 1},
    {"regexp", 'e', "PATTERN", 0, "search for PATTERN, which is then no argument; may be repeated", 0},
    {"file", 'f', "FILE", 0, "search for each line of FILE that is not empty; - is standard input", 0},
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
    {NULL, 'a', NULL, OPTION_HIDDEN, NULL, 0}, /* habits from grep; both are always in effect */
    {NULL, 'r', NULL, OPTION_HIDDEN, NULL, 0},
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
