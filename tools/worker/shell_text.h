/*
 * shell_text.h - what can be told about a shell command without running it. It knows only the common part of the
 * language, and claims nothing about the rest.
 */
#ifndef WALRUS_TOOLS_SHELL_TEXT_H
#define WALRUS_TOOLS_SHELL_TEXT_H

#include <limits.h>
#include <stdint.h>

#define SHELL_CALL_WORDS 2

struct shell_scan {
    const char *at;
    char quote;      /* the open quotation mark, or 0 */
    unsigned depth;  /* of $( ) */
    uint64_t quoted; /* a bit for each depth: it began inside double quotes */
};

/* The first words of a simple command, without their quotes. A word is "" if it is missing or has an expansion. */
struct shell_call {
    char words[SHELL_CALL_WORDS][PATH_MAX];
};

/*
 * Finds the program that every run of `script` calls, and whose failure is then that of the script. False if there is
 * none, or if an earlier command might create that program or change where it is searched.
 */
bool shell_find_main_call(const char *script, struct shell_call *call);

/*
 * Returns the next character of `script` that the shell interprets, beginning with the first if `*scan` is zeroed.
 * NULL at the end. It skips comments, escaped characters and single quotes, but not double quotes.
 */
const char *shell_next_plain(const char *script, struct shell_scan *scan);

#endif
