/* shell_word.h - quotes a name or a path for a command that a message advises, so that it works when it is pasted. */
#ifndef WALRUS_SERVICE_SHELL_WORD_H
#define WALRUS_SERVICE_SHELL_WORD_H

#include <limits.h>
#include <stdbool.h>

#define SHELL_WORD_BYTES PATH_MAX

/*
 * Returns `text`, which has the word with the quotes that it needs. An operand that begins with a dash gets `-- `
 * before it. The quoted text has no backtick and no " -", so a message can be searched for the command's end and its
 * options. A word that does not fit is cut before its closing quote, so that no shell runs it.
 */
const char *shell_word(const char *word, bool is_operand, char text[SHELL_WORD_BYTES]);

/* The result lasts until the end of the enclosing block. */
#define SHELL_WORD(word) shell_word((word), false, (char[SHELL_WORD_BYTES]){0})
#define SHELL_OPERAND(word) shell_word((word), true, (char[SHELL_WORD_BYTES]){0})

#endif
