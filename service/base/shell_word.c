#include "service/base/shell_word.h"

#include <stdio.h>
#include <string.h>

#include "service/base/escape.h"

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:@+,%"

const char *shell_word(const char *word, bool is_operand, char text[SHELL_WORD_BYTES])
{
    const char *dashes = is_operand && word[0] == '-' ? "-- " : "";
    const size_t length = strlen(word);

    if (length > 0 && length < SHELL_WORD_BYTES - sizeof("-- ") && strspn(word, PLAIN) == length) {
        (void)snprintf(text, SHELL_WORD_BYTES, "%s%s", dashes, word);
    } else if (escape_plain_length(word, length) == length && strpbrk(word, "'\\`") == NULL &&
               strstr(word, " -") == NULL) {
        (void)snprintf(text, SHELL_WORD_BYTES, "%s'%s'", dashes, word);
    } else {
        int used = snprintf(text, SHELL_WORD_BYTES, "%s$'", dashes);

        for (; *word != '\0' && used < SHELL_WORD_BYTES - (int)sizeof("\\xHH'"); word++)
            used += sprintf(text + used, strchr(PLAIN, *word) != NULL ? "%c" : "\\x%02x", (unsigned char)*word);
        (void)sprintf(text + used, "%s", *word == '\0' ? "'" : "");
    }
    return text;
}
