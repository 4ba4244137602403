#include "tools/grep/pattern.h"

#include <string.h>

#define WORKSPACE_INTS 60000 /* bounds the states that the matcher without backtracking follows at once */

/* The inner loop has a fixed length, so that the compiler makes vector code of it. */
static bool is_ascii(const char *text, size_t length)
{
    enum { RUN_BYTES = 256 };
    unsigned char bits = 0;

    for (; length >= RUN_BYTES && bits < 0x80; length -= RUN_BYTES, text += RUN_BYTES) {
        for (size_t i = 0; i < RUN_BYTES; i++)
            bits |= (unsigned char)text[i];
    }
    for (size_t i = 0; i < length && bits < 0x80; i++)
        bits |= (unsigned char)text[i];
    return bits < 0x80;
}

/* Plain ASCII words match the same bytes in any locale, so the text needs no check for UTF-8. */
static bool depends_on_locale(const struct pattern *pattern)
{
    const struct buffer *texts = &pattern->texts;
    bool depends = pattern->syntax.ignores_case || pattern->is_word || !is_ascii(texts->chars, texts->length);

    for (size_t i = 0; i < texts->length && pattern->syntax.kind != SYNTAX_FIXED; i++)
        depends |= strchr(".[\\", texts->chars[i]) != NULL;
    return depends;
}

/* With (?| each pattern numbers its groups from 1, as its back references expect. */
static const char *translate(struct pattern *pattern, struct buffer *result, struct clues *clues)
{
    const char *before = pattern->is_word ? "(?<!\\w)" : "";
    const char *after = pattern->is_word ? "(?!\\w)" : "";
    const char *fault = NULL;

    buffer_printf(result, "(*LF)%s(?|", pattern->is_line ? "^" : before);
    for (size_t at = 0; fault == NULL && at < pattern->texts.length;) {
        char *text = pattern->texts.chars + at;
        char *end = memchr(text, '\n', pattern->texts.length - at);

        *end = '\0';
        buffer_printf(result, "%s", at > 0 ? "|" : "");
        fault = syntax_translate(&pattern->syntax, text, result, clues);
        at += (size_t)(end - text) + 1;
    }
    buffer_printf(result, ")%s", pattern->is_line ? "$" : after);
    return pattern->texts.failed || result->failed || clues->text.failed ? "out of memory" : fault;
}

/* Where the JIT is not available, PCRE2 interprets the pattern. */
static pcre2_code *compile(const struct pattern *pattern, const struct buffer *text, uint32_t flags, int *error)
{
    PCRE2_SIZE place;
    pcre2_code *code = pcre2_compile(text->bytes, text->length,
                                     flags | PCRE2_MULTILINE | PCRE2_NO_AUTO_POSSESS |
                                         (pattern->syntax.ignores_case ? PCRE2_CASELESS : 0),
                                     error, &place, NULL);
    if (code != NULL)
        (void)pcre2_jit_compile(code, PCRE2_JIT_COMPLETE);
    return code;
}

const char *pattern_compile(struct pattern *pattern)
{
    static PCRE2_UCHAR message[120];
    const uint32_t any_utf8 = PCRE2_UTF | PCRE2_UCP | PCRE2_MATCH_INVALID_UTF;
    const bool needs_utf8 = pattern->syntax.is_utf8 && depends_on_locale(pattern);
    struct buffer text = {0};
    struct clues clues = {0};
    const char *fault = translate(pattern, &text, &clues);
    int error = 0;

    if (fault == NULL && clues.may_backtrack && !clues.are_useless) {
        pattern->clues_for_bytes = compile(pattern, &clues.text, 0, &error);
        pattern->clues_for_utf8 = needs_utf8 ? compile(pattern, &clues.text, any_utf8, &error) : NULL;
    }
    if (fault == NULL && needs_utf8) {
        pattern->for_utf8 = compile(pattern, &text, any_utf8, &error);
        pattern->for_valid_utf8 = compile(pattern, &text, PCRE2_UTF | PCRE2_UCP, &error);
    }
    /* A pattern that is no valid UTF-8 stands for its bytes. */
    if (fault == NULL && (pattern->for_utf8 == NULL || is_ascii(text.chars, text.length)))
        pattern->for_bytes = compile(pattern, &text, 0, &error);
    buffer_free(&text);
    buffer_free(&clues.text);
    if (fault != NULL || pattern->for_bytes != NULL || pattern->for_utf8 != NULL)
        return fault;
    (void)pcre2_get_error_message(error, message, sizeof(message));
    return (const char *)message;
}

void pattern_free(struct pattern *pattern)
{
    buffer_free(&pattern->texts);
    pcre2_code_free(pattern->for_bytes);
    pcre2_code_free(pattern->for_utf8);
    pcre2_code_free(pattern->for_valid_utf8);
    pcre2_code_free(pattern->clues_for_bytes);
    pcre2_code_free(pattern->clues_for_utf8);
}

void matcher_choose(struct matcher *matcher, const struct pattern *pattern, const char *text, size_t length)
{
    const bool needs_utf8 = pattern->for_bytes == NULL || (pattern->for_utf8 != NULL && !is_ascii(text, length));

    matcher->code = needs_utf8 ? pattern->for_utf8 : pattern->for_bytes;
    matcher->plain_code = needs_utf8 ? pattern->for_valid_utf8 : pattern->for_bytes;
    matcher->clues = needs_utf8 ? pattern->clues_for_utf8 : pattern->clues_for_bytes;
    matcher->is_hard = false;
    if (matcher->data == NULL)
        matcher->data = pcre2_match_data_create(1, NULL);
    matcher->has_failed = matcher->data == NULL;
}

void matcher_free(struct matcher *matcher)
{
    pcre2_match_data_free(matcher->data);
}

static int match(struct matcher *matcher, const char *text, size_t length, size_t start, uint32_t flags)
{
    return pcre2_match(matcher->code, (PCRE2_SPTR)text, length, start, flags, matcher->data, NULL);
}

/* It is slow, but never exponential, and finds the longest match. It fails on back references and invalid UTF-8. */
static int match_without_backtracking(struct matcher *matcher, const char *text, size_t length, size_t start,
                                      uint32_t flags)
{
    int workspace[WORKSPACE_INTS];

    return pcre2_dfa_match(matcher->plain_code, (PCRE2_SPTR)text, length, start, flags, matcher->data, NULL, workspace,
                           WORKSPACE_INTS);
}

/* The JIT gives up when a line needs too much backtracking, or too much of its stack. */
static bool line_matches(struct matcher *matcher, const char *line, size_t length)
{
    int found = matcher->is_hard ? PCRE2_ERROR_MATCHLIMIT : match(matcher, line, length, 0, 0);

    matcher->is_hard = found < PCRE2_ERROR_NOMATCH;
    if (found < PCRE2_ERROR_NOMATCH)
        found = match_without_backtracking(matcher, line, length, 0, PCRE2_DFA_SHORTEST);
    if (found < PCRE2_ERROR_NOMATCH) {
        matcher->is_hard = false;
        found = match(matcher, line, length, 0, PCRE2_NO_JIT);
    }
    matcher->has_failed = found < PCRE2_ERROR_NOMATCH;
    return found >= 0;
}

/* Moves *at into the first line that matches, or to `end`. Returns false if the JIT gives up. */
static bool find(struct matcher *matcher, const pcre2_code *code, const char **at, const char *end)
{
    const int found = pcre2_match(code, (PCRE2_SPTR)*at, (size_t)(end - *at), 0, PCRE2_NOTEOL, matcher->data, NULL);

    if (found < PCRE2_ERROR_NOMATCH)
        return false;
    *at = found >= 0 ? *at + pcre2_get_ovector_pointer(matcher->data)[0] : end;
    return true;
}

const char *matcher_find_line(struct matcher *matcher, const char *from, const char *end)
{
    if (from == end || matcher->has_failed)
        return end;
    if (matcher->clues == NULL && !matcher->is_hard && find(matcher, matcher->code, &from, end))
        return from;
    while (from < end && !matcher->has_failed) {
        const char *clue = from;

        if (matcher->clues != NULL && find(matcher, matcher->clues, &clue, end) && clue == end)
            break;
        const char *before = memrchr(from, '\n', (size_t)(clue - from));
        const char *line = before != NULL ? before + 1 : from;

        from = (const char *)rawmemchr(line, '\n') + 1;
        if (line_matches(matcher, line, (size_t)(from - line) - 1))
            return line;
    }
    return end;
}

bool matcher_find_text(struct matcher *matcher, const char *line, size_t length, size_t *start, size_t *end)
{
    if (matcher->has_failed)
        return false;
    const PCRE2_SIZE *found = pcre2_get_ovector_pointer(matcher->data);
    const int first = match(matcher, line, length, *start, PCRE2_NOTEMPTY);
    if (first == PCRE2_ERROR_NOMATCH)
        return false;
    if (first >= 0) {
        *start = found[0];
        *end = found[1];
    }
    if (match_without_backtracking(matcher, line, length, *start, PCRE2_NOTEMPTY) < 0)
        return first >= 0;
    *start = found[0];
    *end = found[1];
    return true;
}
