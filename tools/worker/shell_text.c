#include "tools/worker/shell_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BLANKS " \t"
#define OPERATORS ";&|()<>\n"
#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

/* Whether `text` has `word`, and not as a part of a longer name. */
static bool has_word(const char *text, const char *word)
{
    if (word[0] == '\0')
        return false;
    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        if ((at == text || strchr(NAME_LETTERS, at[-1]) == NULL) && strspn(at + strlen(word), NAME_LETTERS) == 0)
            return true;
    }
    return false;
}

/* ---- quoting ---- */

enum letter_kind { LETTER_PLAIN, LETTER_LITERAL, LETTER_SYNTAX };

/* Reads one character, which must not be the end. */
static enum letter_kind next_letter(struct shell_scan *scan, char *letter)
{
    *letter = *scan->at++;
    if (scan->quote != 0 && *letter == scan->quote) {
        scan->quote = 0;
        return LETTER_SYNTAX;
    }
    if (scan->quote == '\'')
        return LETTER_LITERAL;
    if (*letter == '\\' && *scan->at != '\0' && (scan->quote == 0 || strchr("$`\"\\\n", *scan->at) != NULL)) {
        *letter = *scan->at++;
        return *letter == '\n' ? LETTER_SYNTAX : LETTER_LITERAL;
    }
    if (scan->quote == 0 && (*letter == '\'' || *letter == '"')) {
        scan->quote = *letter;
        return LETTER_SYNTAX;
    }
    bool substitutes = *letter == '$' && *scan->at == '(';
    if (substitutes || (*letter == '(' && scan->quote == 0 && scan->depth > 0)) {
        scan->at += substitutes;
        scan->quoted = scan->quoted << 1 | (scan->quote != 0);
        scan->quote = 0;
        scan->depth++;
    } else if (*letter == ')' && scan->quote == 0 && scan->depth > 0) {
        scan->quote = (scan->quoted & 1) != 0 ? '"' : 0;
        scan->quoted >>= 1;
        scan->depth--;
    }
    return LETTER_PLAIN;
}

const char *shell_next_plain(const char *script, struct shell_scan *scan)
{
    char letter;

    for (scan->at = scan->at != nullptr ? scan->at : script; *scan->at != '\0';) {
        const char *at = scan->at;

        if (*at == '#' && scan->quote == 0 && (at == script || strchr(BLANKS OPERATORS, at[-1]) != nullptr))
            scan->at += strcspn(at, "\n");
        else if (next_letter(scan, &letter) == LETTER_PLAIN)
            return at;
    }
    return nullptr;
}

/* ---- the main call ---- */

static bool is_in_word(const struct shell_scan *scan)
{
    return *scan->at != '\0' && (scan->quote != 0 || scan->depth > 0 || strchr(BLANKS OPERATORS, *scan->at) == NULL);
}

static void read_word(struct shell_scan *scan, char word[PATH_MAX])
{
    const char *home = getenv("HOME");
    bool is_fixed = true;
    size_t length = 0;
    char letter;

    if (strncmp(scan->at, "~/", 2) == 0 && home != NULL && strlen(home) < PATH_MAX) {
        length = (size_t)snprintf(word, PATH_MAX, "%s", home);
        scan->at++;
    }
    while (is_in_word(scan)) {
        enum letter_kind kind = next_letter(scan, &letter);

        if (length == PATH_MAX - 1 || (kind == LETTER_PLAIN && strchr("$*?[{~", letter) != NULL))
            is_fixed = false;
        else if (kind != LETTER_SYNTAX)
            word[length++] = letter;
    }
    word[is_fixed ? length : 0] = '\0';
}

static bool skip_redirection(struct shell_scan *scan)
{
    const char *sign = scan->at + strspn(scan->at, "0123456789");
    char target[PATH_MAX];

    if (*sign != '<' && *sign != '>')
        return false;
    scan->at = sign + strspn(sign, "<>&|");
    scan->at += strspn(scan->at, BLANKS);
    read_word(scan, target);
    return true;
}

/* Reads up to the next operator, and returns the number of words, without assignments and a leading `exec`. */
static unsigned read_call(struct shell_scan *scan, struct shell_call *call)
{
    char word[PATH_MAX];
    unsigned count = 0;

    call->words[0][0] = call->words[1][0] = '\0';
    for (;;) {
        scan->at += strspn(scan->at, BLANKS);
        if (*scan->at == '#')
            scan->at += strcspn(scan->at, "\n");
        if (skip_redirection(scan))
            continue;
        if (!is_in_word(scan))
            return count;
        bool is_assignment = scan->at[strspn(scan->at, NAME_LETTERS)] == '=';
        read_word(scan, word);
        if (count == 0 && (is_assignment || strcmp(word, "exec") == 0))
            continue;
        if (count < SHELL_CALL_WORDS)
            memcpy(call->words[count], word, strlen(word) + 1);
        count++;
    }
}

static bool is_beyond_us(const char *script)
{
    return strchr(script, '`') != NULL || strstr(script, "||") != NULL || strstr(script, "<<") != NULL ||
           strstr(script, "\\\n") != NULL || has_word(script, "PATH");
}

bool shell_find_main_call(const char *script, struct shell_call *call)
{
    struct shell_scan scan = {.at = script};

    if (is_beyond_us(script))
        return false;
    for (;;) {
        unsigned count = read_call(&scan, call);
        const char *name = call->words[0];
        bool is_harmless = count == 0 || strcmp(name, "read") == 0 || strcmp(name, "set") == 0;
        bool is_last = scan.at[strspn(scan.at, BLANKS ";\n")] == '\0';
        bool is_condition = strncmp(scan.at, "&&", 2) == 0;

        /* After a keyword or `{`, the operators belong to a compound command. */
        if (count > 0 && (name[0] == '\0' || name[0] == '-' || has_word("! case for if until while", name)))
            return false;
        if (!is_harmless && (is_last || is_condition))
            return true;
        if (is_last || !(*scan.at == '|' || (is_harmless && (is_condition || *scan.at == ';' || *scan.at == '\n'))))
            return false;
        scan.at += is_condition ? 2 : 1;
    }
}
