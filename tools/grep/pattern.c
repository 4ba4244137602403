#include "tools/grep/pattern.h"

#include <ctype.h>
#include <langinfo.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/escape.h"

#define CLUE_BYTES_MAX 32
#define RUN_BYTES_MIN 4 /* shorter runs are everywhere */
#define STRIDE_VECTORS 4
#define STRIDE_BYTES (STRIDE_VECTORS * sizeof(byte_vector))

/* ---- clues ---- */

/* With -i in UTF-8, I and S also match letters beyond ASCII. */
static bool is_plain(const struct program *program, const struct step *step)
{
    return step->kind == STEP_CHARACTER && (!program->ignores_case || (step->value < 0x80 && step->value != 'I' &&
                                                                       (!program->is_utf8 || step->value != 'S')));
}

/* Uses the longest plain text of an alternative. Returns false if it has none. */
static bool add_clue(struct pattern *pattern, const struct step *step)
{
    const struct program *program = &pattern->program;
    struct clue *clue = &pattern->clues[pattern->clue_count++];
    size_t longest = 0;
    bool is_first = false;

    while (step->kind == STEP_TEST)
        step++;
    for (const struct step *first = step; step->kind != STEP_MATCH;) {
        const struct step *start = step;
        char text[CLUE_BYTES_MAX];
        size_t length = 0;

        while (is_plain(program, step) && length + 4 <= sizeof(text))
            length += program_encode(program, step++->value, text + length);
        if (length == 0)
            step += step->kind == STEP_PASS ? step->value : 1;
        if (length <= longest)
            continue;
        longest = length;
        is_first = start == first;
        for (size_t i = 0; i < CLUE_PROBES; i++) {
            const size_t offset = (length - 1) * i / (CLUE_PROBES - 1);
            const uint8_t case_bit = program->ignores_case && isalpha((unsigned char)text[offset]) ? 'a' - 'A' : 0;

            clue->offsets[i] = offset;
            clue->case_bits[i] = (byte_vector){0} | case_bit;
            clue->bytes[i] = clue->case_bits[i] | (uint8_t)text[offset];
        }
    }
    pattern->begins_with_clues &= is_first;
    return longest > 0;
}

static void find_clues(struct pattern *pattern)
{
    const size_t *starts = (const void *)pattern->program.alternatives.bytes;
    const size_t count = pattern->program.alternatives.length / sizeof(*starts);
    bool has_all = count <= CLUES_MAX;

    pattern->begins_with_clues = true;
    for (size_t i = 0; has_all && i < count; i++)
        has_all = add_clue(pattern, program_steps(&pattern->program) + starts[i]);
    pattern->clue_count = has_all ? count : 0;
}

/* The fewest characters of a match, up to UINT8_MAX. Only a repetition leads backwards, and that shortens no way. */
static size_t shortest_match(const struct program *program)
{
    const size_t length = program_length(program);
    uint8_t *fewest = malloc(length + 1);
    size_t shortest = UINT8_MAX;

    if (fewest == NULL)
        return 0;
    memset(fewest, UINT8_MAX, length + 1);
    fewest[0] = 0;
    for (size_t i = 0; i < length; i++) {
        const struct step *step = program_steps(program) + i;

        if (step->other > 0)
            fewest[i + (size_t)step->other] = MIN(fewest[i + (size_t)step->other], fewest[i]);
        if (step->kind == STEP_MATCH)
            shortest = MIN(shortest, fewest[i]);
        else if (step->kind != STEP_STOP)
            fewest[i + 1] = (uint8_t)MIN(fewest[i + 1], fewest[i] + (step->kind <= STEP_ANY));
    }
    free(fewest);
    return shortest;
}

/* This serves patterns such as [0-9]{9}, and lists of addresses. With a blank among its bytes, a run says too little.
 */
static void find_run(struct pattern *pattern)
{
    const struct program *program = &pattern->program;
    bool is_named[256] = {0};

    for (size_t i = 0; i < program_length(program); i++) {
        if (program_steps(program)[i].kind == STEP_CHARACTER)
            is_named[program_steps(program)[i].value % 256] = true;
    }
    for (uint32_t byte = 0; byte < 256; byte++) {
        bool is_usable = (program->is_utf8 && byte >= 0x80) || is_named[program_fold(program, byte) % 256];

        for (uint32_t set = 0; !is_usable && set < program->sets.length / sizeof(struct set *); set++)
            is_usable = program_set_has(program, set, byte);
        pattern->usable[byte] = is_usable && byte != '\n';
    }
    const size_t shortest = pattern->usable[' '] ? 0 : shortest_match(program);
    pattern->run_bytes = shortest >= RUN_BYTES_MIN ? shortest : 0;
    pattern->begins_with_clues = true;
}

/* Tests each window from its end, so that one byte which is not usable rules out several places. */
static const char *skip_to_run(const struct pattern *pattern, const char *at, const char *end)
{
    for (size_t left; (size_t)(end - at) > pattern->run_bytes; at += left) {
        for (left = pattern->run_bytes; pattern->usable[(uint8_t)at[left - 1]];) {
            if (--left == 0)
                return at;
        }
    }
    return at;
}

static inline byte_vector probe(const struct clue *clue, size_t index, const char *at, bool ignores_case)
{
    byte_vector text;

    memcpy(&text, at + clue->offsets[index], sizeof(text));
    return (byte_vector)((ignores_case ? text | clue->case_bits[index] : text) == clue->bytes[index]);
}

/* Most strides fail on the first and the last probe, so only the others get the middle one. */
__attribute__((always_inline)) static inline const char *scan(const struct clue *clues, size_t count, bool ignores_case,
                                                              const char *at, const char *end)
{
    for (; (size_t)(end - at) > STRIDE_BYTES + CLUE_BYTES_MAX; at += STRIDE_BYTES) {
        byte_vector any = {0};
        uint64_t halves[2];

        for (const struct clue *clue = clues; clue < clues + count; clue++) {
#pragma GCC unroll 4
            for (size_t i = 0; i < STRIDE_BYTES; i += sizeof(byte_vector))
                any |= probe(clue, 0, at + i, ignores_case) & probe(clue, 2, at + i, ignores_case);
        }
        memcpy(halves, &any, sizeof(halves));
        if (__builtin_expect((halves[0] | halves[1]) == 0, 1))
            continue;
        for (const char *part = at; part < at + STRIDE_BYTES; part += sizeof(byte_vector)) {
            byte_vector hits = {0};

            for (const struct clue *clue = clues; clue < clues + count; clue++)
                hits |= probe(clue, 0, part, true) & probe(clue, 1, part, true) & probe(clue, 2, part, true);
            memcpy(halves, &hits, sizeof(halves));
            if ((halves[0] | halves[1]) != 0)
                return part + ((const char *)memchr(halves, 0xff, sizeof(halves)) - (const char *)halves);
        }
    }
    return at;
}

/* Returns the first place where a clue may begin. Near the end, that is any place. One exact clue stays in registers.
 */
static const char *skip_to_clue(const struct pattern *pattern, const char *at, const char *end)
{
    if (pattern->clue_count == 0)
        return skip_to_run(pattern, at, end);
    if (pattern->clue_count == 1 && !pattern->program.ignores_case)
        return scan(pattern->clues, 1, false, at, end);
    return scan(pattern->clues, pattern->clue_count, true, at, end);
}

/* ---- patterns ---- */

/* As in GNU grep, a plain text that is not UTF-8 is also found within characters. */
static bool stands_for_bytes(const struct pattern *pattern)
{
    const struct program *program = &pattern->program;
    const struct buffer *texts = &pattern->texts;
    bool is_plain_text = !program->ignores_case && !program->is_word;

    for (size_t i = 0; i < texts->length && program->syntax != SYNTAX_FIXED; i++)
        is_plain_text &= strchr(".[\\*+?{", texts->chars[i]) == NULL;
    return is_plain_text && !utf8_is_valid(texts->bytes, texts->length);
}

const char *pattern_compile(struct pattern *pattern)
{
    struct program *program = &pattern->program;
    const char *fault = pattern->texts.failed ? "out of memory" : NULL;
    const char *texts = pattern->texts.chars;

    program->is_utf8 =
        setlocale(LC_CTYPE, "") != NULL && strcmp(nl_langinfo(CODESET), "UTF-8") == 0 && !stands_for_bytes(pattern);
    if (program->is_utf8 || MB_CUR_MAX == 1)
        (void)setlocale(LC_COLLATE, "");
    else
        (void)setlocale(LC_CTYPE, "C");
    for (size_t at = 0, length = 0; fault == NULL && at < pattern->texts.length; at += length + 1) {
        length = (size_t)((const char *)rawmemchr(texts + at, '\n') - texts) - at;
        fault = program_add(program, texts + at, length);
    }
    for (size_t at = 0, length = 0; fault == NULL && program->has_back_references && at < pattern->texts.length;
         at += length + 1) {
        regex_t *compiled = buffer_extend(&pattern->in_libc, sizeof(*compiled));

        length = (size_t)((const char *)rawmemchr(texts + at, '\n') - texts) - at;
        fault = compiled != NULL ? program_compile_in_libc(program, texts + at, length, compiled) : "out of memory";
    }
    if (fault == NULL)
        find_clues(pattern);
    if (fault == NULL && pattern->clue_count == 0)
        find_run(pattern);
    return fault;
}

void pattern_free(struct pattern *pattern)
{
    for (size_t at = 0; at < pattern->in_libc.length; at += sizeof(regex_t))
        regfree((regex_t *)(pattern->in_libc.bytes + at));
    buffer_free(&pattern->in_libc);
    buffer_free(&pattern->texts);
    program_free(&pattern->program);
}

/* ---- back references ---- */

static bool is_word_at(const struct program *program, const char *at)
{
    return program_side(program, program_decode(program, &at)) == SIDE_WORD;
}

/* The end of the longest match that begins at `start` and suits -w and -x, or -1. */
static regoff_t match_in_libc(struct matcher *matcher, const regex_t *shared, const char *line, regoff_t length,
                              regoff_t start)
{
    const struct program *program = &matcher->pattern->program;
    regex_t compiled = *shared; /* a copy shares the automaton and its lock, but has its own flags */

    for (regoff_t limit = length; limit >= start;) {
        compiled.not_eol = limit < length;
        const regoff_t found = re_match(&compiled, line, limit, start, NULL);

        matcher->has_failed |= found < -1;
        if (found < 0 || (program->is_line && found < length))
            break;
        if (!program->is_word || !is_word_at(program, line + start + found))
            return start + found;
        limit = start + found - 1;
    }
    return -1;
}

/* Lists the matches that are not empty. With `stops_early`, it only says whether there is any match. */
static bool list_in_libc(struct matcher *matcher, const char *line, size_t length, bool stops_early)
{
    const struct pattern *pattern = matcher->pattern;
    const struct program *program = &pattern->program;
    const char *done = line;
    bool may_begin = true;

    for (const char *at = line; at <= line + length && !matcher->has_failed;) {
        regoff_t end = -1;

        for (size_t i = 0; may_begin && at >= done && i < pattern->in_libc.length; i += sizeof(regex_t)) {
            const regoff_t own = match_in_libc(matcher, (const regex_t *)(pattern->in_libc.bytes + i), line,
                                               (regoff_t)length, (regoff_t)(at - line));
            end = MAX(end, own);
        }
        if (end >= 0 && stops_early)
            return true;
        if (end > at - line) {
            buffer_append(&matcher->matches, &(struct match){(size_t)(at - line), (size_t)end}, sizeof(struct match));
            done = line + end;
        }
        may_begin = !program->is_line && !(program->is_word && is_word_at(program, at));
        (void)program_decode(program, &at);
    }
    return false;
}

/* ---- matchers ---- */

/* Returns false if nothing can match. */
static bool prepare(struct matcher *matcher)
{
    if (matcher->automaton == NULL && matcher->pattern->texts.length > 0) {
        matcher->automaton = automaton_create(&matcher->pattern->program);
        matcher->has_failed |= matcher->automaton == NULL;
    }
    return matcher->automaton != NULL && !matcher->has_failed;
}

void matcher_free(struct matcher *matcher)
{
    automaton_destroy(matcher->automaton);
    buffer_free(&matcher->matches);
}

static const char *line_start(const char *from, const char *place)
{
    const char *newline = memrchr(from, '\n', (size_t)(place - from));

    return newline != NULL ? newline + 1 : from;
}

static const char *find_with_clues(struct matcher *matcher, const char *from, const char *end)
{
    const struct pattern *pattern = matcher->pattern;

    while (from < end) {
        const char *clue = skip_to_clue(pattern, from, end);
        const char *next = (const char *)rawmemchr(clue, '\n') + 1;
        const bool begins_here = pattern->begins_with_clues && clue > from && (uint8_t)clue[-1] < 0x80;
        const char *found = begins_here ? automaton_find(matcher->automaton, (uint8_t)clue[-1], clue, next)
                                        : automaton_find(matcher->automaton, '\n', line_start(from, clue), next);
        if (found < next)
            return found;
        from = next;
    }
    return end;
}

const char *matcher_find_line(struct matcher *matcher, const char *from, const char *end)
{
    while (prepare(matcher)) {
        const char *found = matcher->pattern->clue_count > 0 || matcher->pattern->run_bytes > 0
                                ? find_with_clues(matcher, from, end)
                                : automaton_find(matcher->automaton, '\n', from, end);
        if (found == end || !matcher->pattern->program.has_back_references)
            return found;
        const char *line = line_start(from, found);
        from = (const char *)rawmemchr(found, '\n') + 1;
        if (list_in_libc(matcher, line, (size_t)(from - line) - 1, true))
            return found;
    }
    return end;
}

const struct match *matcher_list(struct matcher *matcher, const char *line, size_t length, size_t *count)
{
    buffer_clear(&matcher->matches);
    if (matcher->pattern->program.has_back_references)
        (void)list_in_libc(matcher, line, length, false);
    else if (prepare(matcher))
        automaton_list(matcher->automaton, line, &matcher->matches);
    matcher->has_failed |= matcher->matches.failed;
    *count = matcher->matches.length / sizeof(struct match);
    return (const void *)matcher->matches.bytes;
}
