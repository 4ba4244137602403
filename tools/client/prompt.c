#include "tools/client/prompt.h"

#include <ctype.h>
#include <limits.h>
#include <locale.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include "build_features.h"

#ifdef WALRUS_LINE_EDITING
#include <editline/readline.h>
#endif

#include "service/base/signals.h"
#include "service/parse/words.h"

#define PROMPT "walrus> "
#define HISTORY_LINES 1000

static bool at_terminal;
static struct termios terminal_modes;

static char *read_plain(void)
{
    char *line = NULL;
    size_t size = 0;
    if (getline(&line, &size, stdin) >= 0)
        return line;
    free(line);
    return NULL;
}

#ifdef WALRUS_LINE_EDITING

static char history_path[PATH_MAX];

static void begin_editing(void)
{
    const char *home = getenv("HOME");
    (void)setlocale(LC_CTYPE, "");
    umask(077);           /* the history holds payloads */
    rl_catch_signals = 0; /* libedit would pass a signal on to the whole process group */
    using_history();
    stifle_history(HISTORY_LINES);
    if (home == NULL)
        return;
    (void)snprintf(history_path, sizeof history_path, "%s/.walrus_history", home);
    (void)read_history(history_path);
}

static char *read_edited(void)
{
    char *line = readline(PROMPT);
    if (line != NULL && line[0] != '\0') {
        add_history(line);
        if (history_path[0] != '\0')
            (void)write_history(history_path);
    }
    return line;
}

#else

static void begin_editing(void)
{
}

static char *read_edited(void)
{
    (void)fputs(PROMPT, stderr);
    return read_plain();
}

#endif

static void on_interrupt(int number)
{
    (void)number;
    if (at_terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &terminal_modes);
        (void)!write(STDERR_FILENO, "\n", 1);
    }
    _exit(EXIT_SUCCESS);
}

void prompt_begin(const char *address)
{
    at_terminal = tcgetattr(STDIN_FILENO, &terminal_modes) == 0;
    signal_set_unless_ignored(SIGINT, &(struct sigaction){.sa_handler = on_interrupt});
    if (!at_terminal)
        return;
    (void)fprintf(stderr, "Server: %s. Type REGISTER, PUT, GET, STATE or METRICS requests, or exit.\n", address);
    begin_editing();
}

char *prompt_read(void)
{
    for (char *line; (line = at_terminal ? read_edited() : read_plain()) != NULL; free(line)) {
        size_t end = strlen(line);
        size_t start = word_bom_length(line, end);
        while (end > start && isspace((unsigned char)line[end - 1]))
            end--;
        while (start < end && isspace((unsigned char)line[start]))
            start++;
        line[end] = '\0';
        if (start < end)
            return memmove(line, line + start, end - start + 1);
    }
    return NULL;
}
