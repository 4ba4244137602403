#include "tools/cli/advice.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/buffer.h"
#include "service/base/shell_word.h"
#include "service/net/log_url.h"
#include "tools/cli/remote_log.h"

#define OPENING "`walrus "

/* `words` is the advised command, without the program's name. */
static bool lacks_log(const char *words, size_t length)
{
    /* A space means that more must follow. Without it, the message only mentions the command. */
    static const char *const users[] = {"topic ",   "group ", "job ",  "cursor ", "produce ", "cat ",     "tail ",
                                        "consume ", "peek ",  "trim ", "stat",    "check",    "compress", "dump"};

    if (memmem(words, length, " -D ", 4) != NULL)
        return false;
    for (size_t i = 0; i < sizeof(users) / sizeof(users[0]); i++) {
        if (strncmp(words, users[i], strlen(users[i])) == 0)
            return true;
    }
    return false;
}

/* `walrus check` reads the log's files, so it refuses the address of a server. */
static bool must_run_on_server(const char *words, const char *dir)
{
    const char *log = dir != nullptr ? dir : getenv("WALRUS_DATA_DIR");

    return log != nullptr && client_is_url(log) && strncmp(words, "check", strlen("check")) == 0;
}

static void add_option(struct buffer *line, const char *option, const char *value)
{
    if (value != NULL)
        buffer_printf(line, " %s %s", option, SHELL_WORD(value));
}

void advice_print(const char *dir, const char *key, const char *prefix, const char *text)
{
    struct buffer line = {0};
    const char *rest = text;

    for (const char *words; (words = strstr(rest, OPENING)) != NULL;) {
        words += strlen(OPENING);
        size_t length = strcspn(words, "`");
        const char *operands = memmem(words, length, " -- ", 4); /* the options go before them */

        length = operands != NULL ? (size_t)(operands - words) : length;
        buffer_append(&line, rest, (size_t)(words - rest) + length);
        rest = words + length;
        if (!lacks_log(words, length))
            continue;
        if (*rest == '`' && must_run_on_server(words, dir)) {
            buffer_printf(&line, " -D DATA_DIRECTORY` on the server");
            rest++;
            continue;
        }
        add_option(&line, "-D", dir);
        add_option(&line, "-k", key);
        if (remote_log_credential() != getenv("WALRUS_CREDENTIAL"))
            add_option(&line, "--credential", remote_log_credential());
    }
    buffer_append(&line, rest, strlen(rest) + 1);
    (void)fprintf(stderr, "%s%s\n", prefix, line.failed ? text : line.chars);
    buffer_free(&line);
}
