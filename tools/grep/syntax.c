#include "tools/grep/syntax.h"

#include <ctype.h>
#include <regex.h>
#include <string.h>

#define GROUP_DEPTH_MAX 100
#define CLUE_BYTES_MIN 3
#define DIGITS "0123456789"

struct translation {
    const struct syntax *syntax;
    const char *at;
    struct buffer *result;
    enum {
        LAST_NOTHING, /* at the start of the pattern, a group or an alternative */
        LAST_ANCHOR,  /* there are only anchors since then */
        LAST_ATOM,
        LAST_COMPOUND, /* PCRE2 can repeat it only as a group */
    } last;
    size_t last_start; /* in the result */
    size_t group_starts[GROUP_DEPTH_MAX];
    unsigned depth;
    struct clues *clues;
    struct {
        size_t start; /* in the result */
        size_t end;
    } plain, clue; /* the last run of plain characters in this alternative, and the longest */
};

static void add(struct translation *state, const char *text)
{
    buffer_append(state->result, text, strlen(text));
}

/* Copies one character, which stands for itself. */
static void copy_character(struct translation *state)
{
    const unsigned char first = (unsigned char)*state->at;

    if (first < 0x80 && !isalnum(first))
        add(state, "\\");
    do
        buffer_append(state->result, state->at++, 1);
    while (state->syntax->is_utf8 && first >= 0xc0 && (*state->at & 0xc0) == 0x80);
}

/* The length of the operator at `text`, or 0. A basic expression puts a backslash before most operators. */
static size_t operator_at(const struct translation *state, const char *text, char name)
{
    if (state->syntax->kind == SYNTAX_EXTENDED || name == '*')
        return text[0] == name;
    return text[0] == '\\' && text[1] == name ? 2 : 0;
}

static bool take_operator(struct translation *state, char name)
{
    const size_t length = operator_at(state, state->at, name);

    state->at += length;
    return length > 0;
}

/* Call it after a plain character. One in a group or before a repetition may be missing from a match. */
static void extend_clue(struct translation *state)
{
    bool is_optional = state->depth > 0;

    for (const char *name = "*+?{"; *name != '\0'; name++)
        is_optional |= operator_at(state, state->at, *name) > 0;
    if (is_optional)
        return;
    if (state->plain.end != state->last_start)
        state->plain.start = state->last_start;
    state->plain.end = state->result->length;
    if (state->plain.end - state->plain.start > state->clue.end - state->clue.start)
        state->clue = state->plain;
}

static void end_alternative(struct translation *state)
{
    const size_t length = state->clue.end - state->clue.start;

    state->clues->are_useless |= length < CLUE_BYTES_MIN;
    if (state->clues->text.length > 0)
        buffer_append(&state->clues->text, "|", 1);
    buffer_append(&state->clues->text, state->result->chars + state->clue.start, length);
    state->clue.end = state->clue.start;
}

/* One [:class:], [=a=] or [.a.] */
static void translate_bracketed_item(struct translation *state)
{
    const char *end = strstr(state->at + 2, (const char[]){state->at[1], ']', '\0'}) + 2;
    const bool has_case = strncmp(state->at, "[:upper", 7) == 0 || strncmp(state->at, "[:lower", 7) == 0;

    if (state->at[1] != ':') {
        state->at += 2;
        copy_character(state);
    } else if (has_case && state->syntax->ignores_case) {
        add(state, "[:alpha:]");
    } else {
        buffer_append(state->result, state->at, (size_t)(end - state->at));
    }
    state->at = end;
}

static void translate_brackets(struct translation *state)
{
    const bool is_negated = state->at[1] == '^';
    const char *first = state->at + 1 + is_negated;
    bool may_have_newline = false;

    add(state, is_negated ? "[^\\n" : "[");
    for (state->at = first; *state->at != ']' || state->at == first;) {
        may_have_newline |= (unsigned char)*state->at < '\n' || strncmp(state->at, "[:space", 7) == 0 ||
                            strncmp(state->at, "[:cntrl", 7) == 0;
        if (state->at[0] == '[' && strchr(":=.", state->at[1]) != NULL)
            translate_bracketed_item(state);
        else if (state->at[0] == '-' && state->at != first && state->at[1] != ']' && *(state->at - 1) != '-')
            buffer_append(state->result, state->at++, 1);
        else
            copy_character(state);
    }
    state->at++;
    add(state, "]");
    if (may_have_newline && !is_negated) {
        add(state, "(?<!\\n)");
        state->last = LAST_COMPOUND;
    }
}

/* Takes *, +, ? or {M,N}, and appends it to `text`. A brace that begins no interval is an ordinary character. */
static bool take_repetition(struct translation *state, struct buffer *text)
{
    for (const char *name = "*+?"; *name != '\0'; name++) {
        if (take_operator(state, *name)) {
            buffer_append(text, name, 1);
            return true;
        }
    }
    const char *start = state->at + operator_at(state, state->at, '{');
    const char *end = start + strspn(start, DIGITS);
    if (*end == ',')
        end += 1 + strspn(end + 1, DIGITS);
    if (start == state->at || end == start || operator_at(state, end, '}') == 0)
        return false;
    buffer_printf(text, "{%s%.*s}", *start == ',' ? "0" : "", (int)(end - start), start);
    state->at = end + operator_at(state, end, '}');
    return true;
}

static bool translate_repetition(struct translation *state)
{
    struct buffer *result = state->result;
    const size_t end = result->length;

    if (state->syntax->kind == SYNTAX_BASIC && state->last <= LAST_ANCHOR)
        return false;
    if (!take_repetition(state, result))
        return false;
    if (state->last != LAST_ATOM && buffer_extend(result, strlen("(?:)")) != NULL) {
        const size_t start = state->last == LAST_NOTHING ? end : state->last_start;

        memmove(result->chars + end + 4, result->chars + end, result->length - 4 - end);
        memmove(result->chars + start + 3, result->chars + start, end - start);
        memcpy(result->chars + start, (const char[]){'(', '?', ':'}, 3);
        result->chars[end + 3] = ')';
        state->last_start = start;
    }
    state->last = LAST_COMPOUND;
    state->clues->may_backtrack |= state->at[-1] != '?' && state->at[0] != '\0';
    return true;
}

/* In a basic expression, ^ and $ are ordinary characters except at the ends of an alternative. */
static bool translate_anchor(struct translation *state)
{
    static const char *const anchors[][2] = {
        {"^", "^"},     {"$", "$"},     {"\\`", "^"},          {"\\'", "$"},
        {"\\b", "\\b"}, {"\\B", "\\B"}, {"\\<", "\\b(?=\\w)"}, {"\\>", "\\b(?<=\\w)"}};
    const char *next = state->at + 1;

    if (state->syntax->kind == SYNTAX_BASIC &&
        ((*state->at == '^' && state->last != LAST_NOTHING) ||
         (*state->at == '$' && *next != '\0' && !operator_at(state, next, ')') && !operator_at(state, next, '|'))))
        return false;
    for (size_t i = 0; i < sizeof(anchors) / sizeof(anchors[0]); i++) {
        if (strncmp(state->at, anchors[i][0], strlen(anchors[i][0])) == 0) {
            state->at += strlen(anchors[i][0]);
            add(state, anchors[i][1]);
            state->last = state->last <= LAST_ANCHOR ? LAST_ANCHOR : LAST_COMPOUND;
            return true;
        }
    }
    return false;
}

static void translate_atom(struct translation *state)
{
    static const char *const classes[][2] = {
        {".", "."}, {"\\w", "\\w"}, {"\\W", "[^\\w\\n]"}, {"\\s", "[^\\S\\n]"}, {"\\S", "\\S"}};

    state->last = LAST_ATOM;
    for (size_t i = 0; i < sizeof(classes) / sizeof(classes[0]); i++) {
        if (strncmp(state->at, classes[i][0], strlen(classes[i][0])) == 0) {
            state->at += strlen(classes[i][0]);
            add(state, classes[i][1]);
            return;
        }
    }
    if (state->at[0] == '[') {
        translate_brackets(state);
    } else if (state->at[0] == '\\' && state->at[1] >= '1' && state->at[1] <= '9') {
        buffer_printf(state->result, "\\g{%c}", state->at[1]);
        state->at += 2;
    } else {
        state->at += state->at[0] == '\\';
        copy_character(state);
        extend_clue(state);
    }
}

/* Returns false if the groups are nested too deeply. */
static bool translate_next(struct translation *state)
{
    if (translate_repetition(state))
        return true;
    state->last_start = state->result->length;
    if (take_operator(state, '(')) {
        if (state->depth == GROUP_DEPTH_MAX)
            return false;
        state->group_starts[state->depth++] = state->last_start;
        add(state, "(");
        state->last = LAST_NOTHING;
    } else if (state->depth > 0 && take_operator(state, ')')) {
        state->last_start = state->group_starts[--state->depth];
        add(state, ")");
        state->last = LAST_ATOM;
    } else if (take_operator(state, '|')) {
        if (state->depth == 0)
            end_alternative(state);
        add(state, "|");
        state->last = LAST_NOTHING;
    } else if (!translate_anchor(state)) {
        translate_atom(state);
    }
    return true;
}

/* GNU grep leaves this check to the C library too. After it, each bracket and backslash is known to be complete. */
static const char *find_fault(const struct syntax *syntax, const char *pattern)
{
    struct re_pattern_buffer compiled = {0};

    re_set_syntax(syntax->kind == SYNTAX_BASIC ? RE_SYNTAX_GREP : RE_SYNTAX_EGREP);
    const char *fault = re_compile_pattern(pattern, strlen(pattern), &compiled);
    regfree(&compiled);
    if (fault == NULL && strncmp(pattern, "[:", 2) == 0 && strstr(pattern + 2, ":]") != NULL)
        return "a class needs two pairs of brackets, as in [[:space:]]";
    return fault;
}

const char *syntax_translate(const struct syntax *syntax, const char *pattern, struct buffer *result,
                             struct clues *clues)
{
    struct translation state = {.syntax = syntax, .at = pattern, .result = result, .clues = clues};
    const char *fault = syntax->kind == SYNTAX_FIXED ? NULL : find_fault(syntax, pattern);

    while (fault == NULL && *state.at != '\0') {
        if (syntax->kind == SYNTAX_FIXED)
            copy_character(&state);
        else if (!translate_next(&state))
            fault = "its groups are nested too deeply";
    }
    end_alternative(&state);
    return fault;
}
