#include "tools/grep/syntax.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <wchar.h>
#include <wctype.h>

#include "service/base/escape.h"

#define GROUP_DEPTH_MAX 100
#define STEPS_MAX (1U << 24)
#define UNBOUNDED SIZE_MAX
#define NO_MEMORY "out of memory"

/* Values of STEP_TEST. */
#define AFTER(side) (0xfU << ((side)*SIDE_COUNT))
#define BEFORE(side) (0x1111U << (side))
#define AFTER_WORD (AFTER(SIDE_WORD) | AFTER(SIDE_STRAY_LETTER))
#define BEFORE_WORD (BEFORE(SIDE_WORD) | BEFORE(SIDE_STRAY_LETTER))

/* ---- characters ---- */

uint32_t program_decode(const struct program *program, const char **text)
{
    const uint8_t *at = (const uint8_t *)(*text)++;
    size_t length = 1;

    if (at[0] < 0x80 || !program->is_utf8)
        return at[0];
    while (length < 4 && (at[length] & 0xc0) == 0x80)
        length++;
    length = utf8_character_length(at, length);
    if (length == 0)
        return STRAY_BYTES + at[0];
    uint32_t character = at[0] & (0x7fU >> length);
    for (size_t i = 1; i < length; i++)
        character = character << 6 | (at[i] & 0x3fU);
    *text += length - 1;
    return character;
}

size_t program_encode(const struct program *program, uint32_t character, char bytes[4])
{
    if (program->is_utf8 && character < STRAY_BYTES)
        return wcrtomb(bytes, (wchar_t)character, &(mbstate_t){0});
    bytes[0] = (char)character;
    return 1;
}

uint32_t program_fold(const struct program *program, uint32_t character)
{
    if (!program->ignores_case)
        return character;
    return program->is_utf8 ? towupper(character) : (uint32_t)toupper((int)character);
}

enum side program_side(const struct program *program, uint32_t character)
{
    if (character == '\n')
        return SIDE_EDGE;
    if (character >= STRAY_BYTES)
        return iswalnum(character - STRAY_BYTES) ? SIDE_STRAY_LETTER : SIDE_OTHER;
    const int is_letter = program->is_utf8 ? iswalnum(character) : isalnum((int)character);
    return is_letter || character == '_' ? SIDE_WORD : SIDE_OTHER;
}

static struct set **sets_of(const struct program *program, size_t *count)
{
    *count = program->sets.length / sizeof(struct set *);
    return (void *)program->sets.bytes;
}

bool program_set_has(const struct program *program, uint32_t index, uint32_t character)
{
    struct set *set = sets_of(program, &(size_t){0})[index];
    char bytes[4];

    if (set->answers[character] == 0) {
        const regoff_t length = (regoff_t)program_encode(program, character, bytes);

        set->answers[character] =
            1 + (character < STRAY_BYTES && re_match(&set->compiled, bytes, length, 0, NULL) == length);
    }
    return set->answers[character] == 2;
}

const char *program_compile_in_libc(const struct program *program, const char *pattern, size_t length,
                                    regex_t *compiled)
{
    *compiled = (regex_t){0};
    re_set_syntax((program->syntax == SYNTAX_BASIC ? RE_SYNTAX_GREP : RE_SYNTAX_EGREP) |
                  (program->ignores_case ? RE_ICASE : 0));
    return re_compile_pattern(pattern, length, compiled);
}

/* ---- one pattern ---- */

struct parser {
    struct program *program;
    const char *at;
    const char *fault;
    enum {
        LAST_NOTHING, /* at the start of the pattern, a group or an alternative */
        LAST_ANCHOR,  /* there are only anchors since then */
        LAST_ATOM,
    } last;
    size_t last_start; /* the first step of what a repetition would repeat */
    struct group {
        size_t start;
        size_t alternative;        /* its first step */
        size_t exit;               /* the step that ends the alternative before, or 0 */
    } groups[GROUP_DEPTH_MAX + 1]; /* the first is the whole pattern */
    unsigned depth;
};

static size_t add(struct parser *parser, struct step step)
{
    struct program *program = parser->program;

    buffer_append(&program->steps, &step, sizeof(step));
    if (program->steps.failed)
        parser->fault = NO_MEMORY;
    return program_length(program) - 1;
}

static void link_steps(const struct parser *parser, size_t from, size_t to)
{
    if (parser->fault == NULL)
        program_steps(parser->program)[from].other = (int32_t)to - (int32_t)from;
}

/* Call it after the last step of a group or a repetition. */
static void end_compound(struct parser *parser, size_t start)
{
    if (parser->fault == NULL)
        program_steps(parser->program)[start].value = (uint32_t)(program_length(parser->program) - start);
    parser->last_start = start;
    parser->last = LAST_ATOM;
}

static void repeat(struct parser *parser, size_t least, size_t most)
{
    struct buffer *steps = &parser->program->steps;
    const size_t start = parser->last == LAST_NOTHING ? program_length(parser->program) : parser->last_start;
    const size_t length = program_length(parser->program) - start;
    const size_t copies = most == UNBOUNDED ? MAX(least, 1) : most;
    const size_t end = start + 1 + copies * length + (copies - least) + (most == UNBOUNDED);
    struct buffer once = {0};

    buffer_append(&once, program_steps(parser->program) + start, length * sizeof(struct step));
    if (once.failed || end > STEPS_MAX)
        parser->fault = once.failed ? NO_MEMORY : "it is too large";
    steps->length -= once.length;
    add(parser, (struct step){STEP_PASS});
    for (size_t i = 0; i < copies && parser->fault == NULL; i++) {
        if (i >= least)
            link_steps(parser, add(parser, (struct step){STEP_PASS}), end);
        buffer_append(steps, once.bytes, once.length);
    }
    if (most == UNBOUNDED)
        add(parser, (struct step){STEP_PASS, .other = -(int32_t)length});
    if (steps->failed)
        parser->fault = NO_MEMORY;
    buffer_free(&once);
    end_compound(parser, start);
}

/* The length of the operator at `text`, or 0. A basic expression puts a backslash before most operators. */
static size_t operator_at(const struct parser *parser, const char *text, char name)
{
    if (parser->program->syntax == SYNTAX_EXTENDED || name == '*')
        return text[0] == name;
    return text[0] == '\\' && text[1] == name ? 2 : 0;
}

static bool take_operator(struct parser *parser, char name)
{
    const size_t length = operator_at(parser, parser->at, name);

    parser->at += length;
    return length > 0;
}

static size_t take_number(const char **text, size_t if_missing)
{
    size_t number = isdigit((unsigned char)**text) ? 0 : if_missing;

    for (; isdigit((unsigned char)**text); (*text)++)
        number = MIN(number * 10 + (size_t)(**text - '0'), STEPS_MAX);
    return number;
}

/* Takes *, +, ? or {M,N}. A brace that begins no interval is an ordinary character. */
static bool parse_repetition(struct parser *parser)
{
    if (parser->program->syntax == SYNTAX_BASIC && parser->last <= LAST_ANCHOR)
        return false;
    for (const char *name = "*+?"; *name != '\0'; name++) {
        if (take_operator(parser, *name)) {
            repeat(parser, *name == '+', *name == '?' ? 1 : UNBOUNDED);
            return true;
        }
    }
    const char *start = parser->at + operator_at(parser, parser->at, '{');
    const char *end = start;
    const size_t least = take_number(&end, 0);
    size_t most = least;
    if (*end == ',') {
        end++;
        most = take_number(&end, UNBOUNDED);
    }
    if (start == parser->at || end == start || operator_at(parser, end, '}') == 0 || most < least)
        return false;
    parser->at = end + operator_at(parser, end, '}');
    repeat(parser, least, most);
    return true;
}

/* In a basic expression, ^ and $ are ordinary characters except at the ends of an alternative. */
static bool parse_anchor(struct parser *parser)
{
    static const struct {
        char text[3];
        uint32_t test;
    } anchors[] = {{"^", AFTER(SIDE_EDGE)},
                   {"\\`", AFTER(SIDE_EDGE)},
                   {"$", BEFORE(SIDE_EDGE)},
                   {"\\'", BEFORE(SIDE_EDGE)},
                   {"\\b", AFTER_WORD ^ BEFORE_WORD},
                   {"\\B", ~(AFTER_WORD ^ BEFORE_WORD)},
                   {"\\<", BEFORE_WORD & ~AFTER_WORD},
                   {"\\>", AFTER_WORD & ~BEFORE_WORD}};
    const char *next = parser->at + 1;

    if (parser->program->syntax == SYNTAX_BASIC &&
        ((*parser->at == '^' && parser->last != LAST_NOTHING) ||
         (*parser->at == '$' && *next != '\n' && !operator_at(parser, next, ')') && !operator_at(parser, next, '|'))))
        return false;
    for (size_t i = 0; i < sizeof(anchors) / sizeof(anchors[0]); i++) {
        if (strncmp(parser->at, anchors[i].text, strlen(anchors[i].text)) == 0) {
            parser->at += strlen(anchors[i].text);
            add(parser, (struct step){STEP_TEST, anchors[i].test});
            parser->last = parser->last <= LAST_ANCHOR ? LAST_ANCHOR : LAST_ATOM;
            return true;
        }
    }
    return false;
}

/* Copies [...]. Unless it is negated, a range of digits has only ASCII digits, whatever the locale sorts between them.
 */
static void take_brackets(struct parser *parser, struct buffer *text)
{
    const bool is_negated = parser->at[1] == '^';
    const char *first = parser->at + 1 + is_negated;
    const char *at = first;

    buffer_append(text, parser->at, 1 + is_negated);
    for (const char *end; *at != ']' || at == first; at = end) {
        end = at + 1;
        if (at[0] == '[' && (at[1] == ':' || at[1] == '=' || at[1] == '.')) {
            for (end = at + 4; end[-2] != at[1] || end[-1] != ']';)
                end++;
        }
        if (!is_negated && isdigit((unsigned char)at[0]) && at[1] == '-' && isdigit((unsigned char)at[2])) {
            buffer_append(text, &"0123456789"[at[0] - '0'], (size_t)(at[2] - at[0]) + 1);
            end = at + 3;
        } else {
            buffer_append(text, at, (size_t)(end - at));
        }
    }
    buffer_append(text, "]", 1);
    if (first[0] == ':' && at[-1] == ':' && at > first + 2)
        parser->fault = "a class needs two pairs of brackets, as in [[:space:]]";
    parser->at = at + 1;
}

static void parse_set(struct parser *parser)
{
    struct buffer text = {0};
    size_t count;
    struct set **sets = sets_of(parser->program, &count);
    size_t index = 0;

    if (*parser->at == '[') {
        take_brackets(parser, &text);
    } else {
        buffer_append(&text, parser->at, *parser->at == '.' ? 1 : 2);
        parser->at += text.length;
    }
    buffer_append(&text, "", 1);
    while (!text.failed && index < count && strcmp(sets[index]->text, text.chars) != 0)
        index++;
    add(parser, (struct step){STEP_SET, (uint32_t)index});
    struct set **place = index == count ? buffer_reserve(&parser->program->sets, sizeof(struct set *)) : NULL;
    if (text.failed || place == NULL || (*place = calloc(1, sizeof(**place))) == NULL) {
        parser->fault = text.failed || index == count ? NO_MEMORY : parser->fault;
        buffer_free(&text);
        return;
    }
    parser->program->sets.length += sizeof(struct set *);
    **place = (struct set){.text = text.chars, .answers = calloc(CHARACTERS_END, 1)};
    if (parser->fault == NULL)
        parser->fault = (*place)->answers == NULL ? NO_MEMORY
                                                  : program_compile_in_libc(parser->program, text.chars,
                                                                            text.length - 1, &(*place)->compiled);
}

static void parse_character(struct parser *parser)
{
    const uint32_t character = program_decode(parser->program, &parser->at);

    add(parser, (struct step){STEP_CHARACTER, program_fold(parser->program, character)});
}

static void parse_atom(struct parser *parser)
{
    const int escaped = parser->at[0] == '\\' ? parser->at[1] : '\0';

    parser->last = LAST_ATOM;
    if (parser->at[0] == '[' || parser->at[0] == '.' || (escaped != '\0' && strchr("wWsS", escaped) != NULL)) {
        parse_set(parser);
    } else if (escaped >= '1' && escaped <= '9') {
        parser->program->has_back_references = true;
        parser->at += 2;
        add(parser, (struct step){STEP_ANY});
        repeat(parser, 0, UNBOUNDED);
    } else {
        parser->at += parser->at[0] == '\\';
        parse_character(parser);
    }
}

/* Alternatives share the steps that they begin with, so that a list of thousands costs no more than one of them. */
static void join_alternative(const struct parser *parser, size_t own)
{
    const struct step *steps = program_steps(parser->program);

    for (size_t at = 1; steps[at].kind != STEP_MATCH || steps[own].kind != STEP_MATCH;) {
        if (steps[at].kind == steps[own].kind && steps[at].value == steps[own].value && steps[at].kind != STEP_PASS) {
            at++;
            own++;
        } else if (steps[at].other != 0) {
            at += (size_t)steps[at].other;
        } else {
            link_steps(parser, at, own);
            return;
        }
    }
}

static void begin_alternative(struct parser *parser)
{
    parser->groups[parser->depth].alternative = program_length(parser->program);
    if (parser->depth > 0)
        add(parser, (struct step){STEP_PASS});
    parser->last = LAST_NOTHING;
}

static void end_alternative(struct parser *parser, bool is_last)
{
    struct program *program = parser->program;
    struct group *group = &parser->groups[parser->depth];

    if (parser->depth > 0) {
        if (group->exit != 0)
            link_steps(parser, group->exit, program_length(program));
        if (!is_last) {
            group->exit = add(parser, (struct step){STEP_STOP});
            link_steps(parser, group->alternative, group->exit + 1);
        }
        return;
    }
    if (program->is_line || program->is_word)
        add(parser, (struct step){STEP_TEST, program->is_line ? BEFORE(SIDE_EDGE) : ~BEFORE(SIDE_WORD)});
    add(parser, (struct step){STEP_MATCH});
    buffer_append(&program->alternatives, &group->alternative, sizeof(size_t));
    if (parser->fault == NULL)
        join_alternative(parser, group->alternative);
}

static void parse_next(struct parser *parser)
{
    if (parse_repetition(parser))
        return;
    parser->last_start = program_length(parser->program);
    if (take_operator(parser, '(')) {
        if (parser->depth == GROUP_DEPTH_MAX) {
            parser->fault = "its groups are nested too deeply";
            return;
        }
        parser->groups[++parser->depth] = (struct group){.start = add(parser, (struct step){STEP_PASS})};
        begin_alternative(parser);
    } else if (parser->depth > 0 && take_operator(parser, ')')) {
        end_alternative(parser, true);
        end_compound(parser, parser->groups[parser->depth--].start);
    } else if (take_operator(parser, '|')) {
        end_alternative(parser, false);
        begin_alternative(parser);
    } else if (!parse_anchor(parser)) {
        parse_atom(parser);
    }
}

const char *program_add(struct program *program, const char *pattern, size_t length)
{
    struct parser parser = {.program = program, .at = pattern};

    if (program->steps.length == 0) {
        add(&parser, (struct step){STEP_TEST, program->is_line   ? AFTER(SIDE_EDGE)
                                              : program->is_word ? ~AFTER(SIDE_WORD)
                                                                 : ~0U});
        add(&parser, (struct step){STEP_STOP});
    }
    /* After this check, each bracket, group and backslash is known to be complete. */
    if (parser.fault == NULL && program->syntax != SYNTAX_FIXED && strcspn(pattern, "[\\({\n") < length) {
        regex_t compiled;

        parser.fault = program_compile_in_libc(program, pattern, length, &compiled);
        regfree(&compiled);
    }
    begin_alternative(&parser);
    while (parser.fault == NULL && *parser.at != '\n')
        (program->syntax == SYNTAX_FIXED ? parse_character : parse_next)(&parser);
    if (parser.fault == NULL && parser.depth > 0)
        parser.fault = "a group is not closed";
    end_alternative(&parser, true);
    if (program_length(program) > STEPS_MAX)
        return "the patterns together may have about 16 million characters";
    return program->alternatives.failed ? NO_MEMORY : parser.fault;
}

void program_free(struct program *program)
{
    size_t count;
    struct set **sets = sets_of(program, &count);

    for (size_t i = 0; i < count; i++) {
        regfree(&sets[i]->compiled);
        free(sets[i]->text);
        free((void *)sets[i]->answers);
        free(sets[i]);
    }
    buffer_free(&program->sets);
    buffer_free(&program->steps);
    buffer_free(&program->alternatives);
}
