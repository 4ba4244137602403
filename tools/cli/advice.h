/* advice.h - completes the commands that a message advises, so that they work when they are pasted. */
#ifndef WALRUS_TOOLS_ADVICE_H
#define WALRUS_TOOLS_ADVICE_H

/*
 * Prints `prefix` and `text` as a line on stderr. Each `walrus ...` in the text that needs a log gets -D `dir` and
 * -k `key`, unless they are NULL. Without them it would use the default log. If the log is remote, the line says
 * that `walrus check` must run on the server.
 */
void advice_print(const char *dir, const char *key, const char *prefix, const char *text);

#endif
